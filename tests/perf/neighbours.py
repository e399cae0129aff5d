#!/usr/bin/env python3
"""Measure the latency of a quiet user's SET beside a busy user, and what that costs the busy user.

Each row has a new cluster of three nodes with default settings. The busy user first runs alone, and then beside the
quiet one, who pauses for 5 ms after each reply. With --baseline, two builds take turns. Needs cc, kcat and
redis-benchmark. Exit status 1: a target was missed."""
import argparse
import contextlib
import os
import signal
import statistics
import subprocess
import sys
import time
from typing import Any, Iterator, NamedTuple

from distance import layout
from page import Table, number, show, verdict
from wan import Wan

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

BENCH = "redis-benchmark -p {port} -n 2000000000 "
LOADS = {
    "pipelines": ("pipelined `SET`", BENCH + "-t set -c 50 -P 200 -r 100000 -d 100"),
    "values": ("values of 1 MB", BENCH + "-t set -c 20 -r 20 -d 1000000"),
    "scripts": ("scripts of 200,000 rounds",
                BENCH + "-c 50 EVAL 'for i = 1, 200000 do end return redis.call(\"INCR\", KEYS[1])' 1 n"),
    "records": ("a Kafka producer", f"yes {'r' * 1000} | kcat -P -b {{brokers}} -t bulk"),
    "reads": ("pipelined read-only scripts", BENCH + "-c 50 -P 16 EVAL_RO 'for i = 1, 10000 do end' 0")}
LATENCY_FACTOR, SHARED_PERCENT, ALONE_PERCENT = 6, 80, 97


class Figures(NamedTuple):
    idle_ms: float
    median_ms: float
    p99_ms: float
    alone_per_s: float
    shared_per_s: float


@contextlib.contextmanager
def loading(command: str) -> Iterator[None]:
    with subprocess.Popen(["nice", "sh", "-c", command], preexec_fn=os.setpgrp, stdout=subprocess.DEVNULL) as process:
        try:
            yield
            assert process.poll() is None, "the load has ended"
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def probe(conn: Any, seconds: float) -> list[float]:
    """The sorted latencies in milliseconds."""
    took, end = [], time.monotonic() + seconds
    while (began := time.monotonic()) < end:
        conn.call("SET", "quiet", len(took))
        took.append(1000 * (time.monotonic() - began))
        time.sleep(0.005)
    return sorted(took)


def progress(node: Any, load: str) -> tuple[float, float]:
    """The finished requests or records, and the time."""
    name = {"records": "topic_appended_records_total", "reads": "state_reads_total"}.get(load, "apply_replies_total")
    return node.counter(name), time.monotonic()


def measure(options: argparse.Namespace, wan: Wan, build: str, load: str, place: tuple[float, float]) -> Figures:
    from harness import Cluster
    cluster = Cluster(3, binary=os.path.join(build, "holdfastd")).with_kafka()
    if place[0]:
        wan.place(cluster.nodes, *place)
    elif place[1]:
        for node in cluster.nodes:
            wan.slow(node, place[1])
    settle_s = 0.4 + 10 * sum(place) / 1000
    with cluster:
        leader = cluster.leader()
        node = cluster.followers()[0] if options.follower else leader
        counted = node if load == "reads" else leader
        node.call("ACL", "SETUSER", "quiet", "on", ">pw", "~quiet", "+set")
        node.call("HF.TOPIC", "CREATE", "bulk", "PARTITIONS", 8)
        with contextlib.closing(node.conn()) as conn:
            idle = probe(conn, 0.3)  # as the busy user, who would otherwise not count as alone
            conn.call("AUTH", "quiet", "pw")
            with loading(LOADS[load][1].format(port=node.port, brokers=cluster.bootstrap())):
                time.sleep(settle_s)
                marks = [progress(counted, load)]
                time.sleep(options.seconds)
                marks.append(progress(counted, load))
                probe(conn, settle_s)
                marks.append(progress(counted, load))
                took = probe(conn, options.seconds)
                marks.append(progress(counted, load))
        for node in cluster.nodes:
            node.kill()
    (n0, t0), (n1, t1), (n2, t2), (n3, t3) = marks
    n_quiet = 0 if load in ("records", "reads") else len(took)
    return Figures(statistics.median(idle), statistics.median(took), took[len(took) * 99 // 100],
                   (n1 - n0) / (t1 - t0), (n3 - n2 - n_quiet) / (t3 - t2))


def cells(runs: list[Figures], baseline: list[Figures]) -> list[str]:
    f = Figures(*map(statistics.median, zip(*runs)))
    kept = statistics.median(100 * run.shared_per_s / run.alone_per_s for run in runs)
    row = [f"{f.idle_ms:.1f} ms", f"{f.median_ms:.1f} ms", f"{f.p99_ms:.0f} ms", f"{number(f.alone_per_s)}/s",
           f"{kept:.0f} %"]
    targets = [verdict(f"{LATENCY_FACTOR} ×", f.median_ms <= LATENCY_FACTOR * f.idle_ms),
               verdict(f"{SHARED_PERCENT} %", kept >= SHARED_PERCENT)]
    if baseline:
        alone = statistics.median(100 * new.alone_per_s / old.alone_per_s for new, old in zip(runs, baseline))
        shared = statistics.median(100 * new.shared_per_s / old.shared_per_s for new, old in zip(runs, baseline))
        row += [f"{statistics.median(old.median_ms for old in baseline):.1f} ms", f"{alone:.0f} %", f"{shared:.0f} %"]
        targets.append(verdict(f"{ALONE_PERCENT} %", alone >= ALONE_PERCENT))
    return [*row, "; ".join(targets)]


def run(argv: list[str]) -> dict[str, Table]:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("layouts", nargs="*", type=layout, default=[(0, 0), (0, 10), (60, 2)], metavar="RTT_MS,SYNC_MS",
                   help="default: 0,0 0,10 60,2; 0,0 is plain loopback")
    p.add_argument("--load", action="append", choices=LOADS, help="repeatable; default: all except reads")
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--baseline", help="folder of another holdfastd to compare with")
    p.add_argument("--follower", action="store_true", help="connect the Redis clients to a follower")
    p.add_argument("--runs", type=int, default=1, help="of each row; the table shows the median")
    p.add_argument("--seconds", type=float, default=2.2, help="alone, and again beside the quiet user")
    options = p.parse_args(argv)
    os.environ["HOLDFASTD"] = os.path.join(options.build, "holdfastd")
    header = ["Round trip", "Sync", "Busy user", "Idle median", "Median", "p99", "Busy rate alone", "Rate kept"]
    if options.baseline:
        header += ["Baseline's median", "Of its rate alone", "Of its shared rate"]
    rows = Table(*header, "Target")
    with Wan() as wan:
        for place in options.layouts:
            for load in options.load or [name for name in LOADS if name != "reads"]:
                seen: list[list[Figures]] = [[], []]
                builds = list(zip(filter(None, (options.build, options.baseline)), seen))
                for turn in range(options.runs):
                    for build, runs in builds[::-1 if turn % 2 else 1]:
                        runs.append(measure(options, wan, build, load, place))
                rows.add(f"{place[0]:g} ms", f"{place[1]:g} ms", LOADS[load][0], *cells(*seen))
    return {"neighbours": rows}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
