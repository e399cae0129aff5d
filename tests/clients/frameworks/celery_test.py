"""Celery with a worker at each node, and clients at all of them. Usage: celery_test.py PORT..."""
import os
import subprocess
import sys
import tempfile
import time

from celery import Celery, chord, signature

HERE = os.path.dirname(os.path.abspath(__file__))


def check(nodes, notes):
    sent = [nodes[n % len(nodes)].send_task("celery_app.double", (n,)) for n in range(60)]
    asked = time.time()
    late = nodes[1].send_task("celery_app.now", countdown=0.5)
    weak = [nodes[2].send_task("celery_app.weak", (until,)) for until in (1, 9)]
    double = [signature("celery_app.double", (n,), app=nodes[0]) for n in range(100, 110)]
    summed = chord(double, app=nodes[0])(signature("celery_app.total", app=nodes[0]))

    assert [result.get(timeout=60) for result in sent] == [2 * n for n in range(60)]
    assert summed.get(timeout=60) == sum(2 * n for n in range(100, 110))
    assert late.get(timeout=60) >= asked + 0.5, "a task came early"
    assert weak[0].get(timeout=60) == 1
    assert isinstance(weak[1].get(timeout=60, propagate=False), ValueError)
    with open(notes, encoding="ascii") as f:
        assert sorted(int(line) for line in f) == [*range(60), *range(100, 110)], "not once each"


def main():
    urls = [f"redis://{os.environ.get('LOGIN', '')}127.0.0.1:{port}" for port in sys.argv[1:]]
    with tempfile.TemporaryDirectory(prefix="holdfast-celery-") as folder:
        notes, log = os.path.join(folder, "notes"), os.path.join(folder, "log")
        workers = []
        try:
            for i, url in enumerate(urls):
                command = ["-m", "celery", "-A", "celery_app", "worker", "-n", f"worker{i}", "-P", "threads", "-c", "4"]
                with open(log, "ab") as out:
                    workers.append(subprocess.Popen([sys.executable, *command], stdout=out, stderr=out, cwd=HERE,
                                                    env={**os.environ, "BROKER": url, "NOTES": notes}))
            check([Celery(broker=url, backend=url) for url in urls], notes)
        except BaseException:
            with open(log, encoding="utf-8", errors="replace") as f:
                print("--- the workers, last lines\n" + "".join(f.readlines()[-40:]), file=sys.stderr)
            raise
        finally:
            for worker in workers:
                worker.kill()
            for worker in workers:
                worker.wait()
    print("Celery: 70 tasks once each with results, a late one, one that is tried again, a chord")


if __name__ == "__main__":
    main()
