"""Celery with its defaults, and a worker with four processes. The client sends 20 jobs, and waits for their results.
Usage: celery_jobs.py PORT"""
import multiprocessing
import sys
import time

from celery import Celery

URL, JOBS = f"redis://127.0.0.1:{sys.argv[1]}", 20
app = Celery("jobs", broker=URL, backend=URL)


@app.task(name="add")
def add(a: int, b: int) -> int:
    return a + b


def main() -> None:
    worker = multiprocessing.Process(target=app.worker_main, args=(["--quiet", "worker", "--concurrency", "4"],))
    worker.start()
    try:
        for line in sys.stdin:
            end, n = time.monotonic() + float(line), 0
            while n == 0 or time.monotonic() < end:
                results = [add.delay(n, i) for i in range(JOBS)]
                assert [result.get(timeout=120) for result in results] == list(range(n, n + JOBS))
                n += JOBS
            print(n, flush=True)
    finally:
        worker.terminate()


if __name__ == "__main__":
    main()
