#!/usr/bin/env python3
"""Compare the processor time of single commands on large collections with that of Redis.

  HOLDFASTD=build/holdfastd REDIS_8=build-conda/redis/bin/redis-server tests/perf/bulk.py [part of a row's name ...]

Each figure is the least of several runs, in milliseconds of the thread that runs commands. Holdfast writes the
change to its database later, on another thread."""
import argparse
import os
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

from harness import Cluster, Conn, free_ports, wait_for  # noqa: E402
from machine import thread_ns  # noqa: E402

PATIENCE = 600
BATCH = 10000
SMALL_SETS = 5000
ADD = {"zset": ("ZADD", lambda i: (i, f"m{i:07}")), "lex": ("ZADD", lambda i: (0, f"m{i:07}")),
       "hash": ("HSET", lambda i: (f"m{i:07}", i)), "set": ("SADD", lambda i: (f"m{i:07}",)),
       "list": ("RPUSH", lambda i: (f"m{i:07}",))}


def cases(n):
    """The name, the source and the command, which finds a copy of the source in `k`."""
    small = [f"small{i}" for i in range(SMALL_SETS)]
    return [*((f"COPY {kind}", kind, ("COPY", "k", "to")) for kind in ("zset", "hash", "set", "list")),
            *((f"ZREMRANGEBYSCORE {share} %", "zset", ("ZREMRANGEBYSCORE", "k", 1, n * share // 100))
              for share in (1, 10, 50, 99)),
            ("ZREMRANGEBYRANK 50 %", "zset", ("ZREMRANGEBYRANK", "k", n // 4, n * 3 // 4)),
            ("ZREMRANGEBYLEX 50 %", "lex", ("ZREMRANGEBYLEX", "k", "-", f"[m{n // 2:07}")),
            ("ZPOPMIN 10 %", "zset", ("ZPOPMIN", "k", n // 10)),
            ("LTRIM 50 %", "list", ("LTRIM", "k", 0, n // 2)),
            (f"SDIFFSTORE with {SMALL_SETS} small sets", "set", ("SDIFFSTORE", "to", "k", *small))]


def fill(conn, kind, n):
    command, words = ADD[kind]
    for first in range(0, n, BATCH):
        conn.call(command, kind, *(word for i in range(first, min(first + BATCH, n)) for word in words(i)))
    for i in range(SMALL_SETS if kind == "set" else 0):
        conn.call("SADD", f"small{i}", f"m{i:07}", f"other{i}")


def measure(conn, pid, thread, settle, kind, command):
    conn.call("DEL", "k", "to")
    conn.call("COPY", kind, "k")
    settle()
    before = dict(thread_ns(pid))[thread]
    conn.call(*command)
    return (dict(thread_ns(pid))[thread] - before) / 1e6


def compare(servers, options):
    print("| Command | Redis | Holdfast | Ratio |\n| --- | ---: | ---: | ---: |")
    for name, kind, command in cases(options.elements):
        if options.names and not any(part in name for part in options.names):
            continue
        for conn, *_ in servers:
            if not conn.call("EXISTS", kind):
                fill(conn, kind, options.elements)
        redis, ours = (min(measure(*server, kind, command) for _ in range(options.runs)) for server in servers)
        print(f"| {name} | {redis:.1f} | {ours:.1f} | {ours / redis:.1f} |", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*")
    parser.add_argument("--elements", type=int, default=1000000)
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    with Cluster(1, extra=["--commit-interval", "100"]) as c, tempfile.TemporaryDirectory() as folder:
        node, port = c.leader(), free_ports(1)

        def settle():
            index = int(node.info()["raft_applied_index"])
            wait_for("the commit", lambda: node.counter("state_durable_index") >= index, PATIENCE)
        with subprocess.Popen([os.environ.get("REDIS_8", "redis-server"), "--port", str(port), "--dir", folder,
                               "--bind", "127.0.0.1", "--save", ""], stdout=subprocess.DEVNULL) as redis:
            try:
                conn = wait_for("Redis", lambda: Conn(port, PATIENCE))
                compare([(conn, redis.pid, "loop", lambda: None),
                         (Conn(node.port, PATIENCE), node.proc.pid, "hf-state", settle)], options)
            finally:
                redis.kill()


if __name__ == "__main__":
    main()
