#!/usr/bin/env python3
"""Measure what real programs cost Holdfast and Redis. Their traffic depends on the replies and on the time, so the
programs themselves run, instead of a recording.

  HOLDFASTD=build/holdfastd tests/perf/applications.py [ROW ...]     all rows take about a minute

The figures are for one job, page or command. The wall time is mostly that of the programs. They need `npm ci` in
tests/clients, and Debian's python3-celery and python3-django-redis. Redis comes from conda-forge unless $NEWEST_REDIS
names it. Exit status 1: a program failed, or with --baseline, a rate is below 0.97 of that build's."""
import contextlib
import itertools
import os
import pathlib
import subprocess
import sys

from sides import Row, Side, Turns, compare, timed

from extension import PYTHON
from harness import CLEAN, PATIENCE, Skip

HERE = pathlib.Path(__file__).resolve().parent
ENV = {**CLEAN, "NODE_PATH": str(HERE.parent / "clients/node_modules")}


def program(name: str, library: str, *arguments: str, processes: int = 1) -> Row:
    """A program gets the port. It works for each number of seconds that it reads, and prints its operations."""
    interpreter, check = (PYTHON, ["-c", f"import {library}"]) if name.endswith(".py") else \
        ("node", ["-e", f"require.resolve('{library}')"])

    def load(side: Side, seconds: float) -> Turns:
        def turn() -> int:
            for p in running:
                print(seconds, file=p.stdin, flush=True)
            lines = [p.stdout.readline() for p in running if p.stdout]
            assert all(lines), f"{name} has ended: {log.read_text()[-300:]}"
            return sum(map(int, lines))

        if subprocess.run(["env", interpreter, *check], env=ENV, capture_output=True).returncode != 0:
            raise Skip(f"{os.path.basename(interpreter)} lacks {library}")
        side.call("FLUSHALL")
        with contextlib.ExitStack() as stack:
            running, log = [], pathlib.Path(side.folder, "log")
            for _ in range(processes):
                running.append(stack.enter_context(subprocess.Popen(
                    [interpreter, name, str(side.port), *arguments], cwd=HERE / "programs", env=ENV, text=True,
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stack.enter_context(log.open("a")))))
                stack.callback(running[-1].communicate, timeout=PATIENCE)  # it ends with its input
            turn()  # connects, and loads the scripts
            yield from itertools.repeat(timed(turn))
    return Row(load)


ROWS = {"bullmq-1": program("bullmq_jobs.js", "bullmq", "1"),
        "bullmq-50": program("bullmq_jobs.js", "bullmq", "50"),
        "celery": program("celery_jobs.py", "celery, redis"),
        "django": program("django_site.py", "django_redis", processes=4),
        "ioredis": program("shared_connection.js", "ioredis")}

if __name__ == "__main__":
    sys.exit(compare(__doc__, ROWS))
