#!/usr/bin/env python3
"""Compare the processor time that records cost with that of the last release, in paired turns on three nodes each.

  tests/perf/records.py [--build DIR] [--baseline DIR] [ROW ...]     measure the rows that contain these words, or all

The time is that of all three nodes, until their files are written, for a megabyte of values. The leader's busiest
thread is the limit if each node has its own machine. Compressed batches come from kcat, and all other load from
`holdfast bench topic`.

Exit status 1: a target was missed."""
import argparse
import contextlib
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from page import Table, show, verdict
from threads import thread_times

OPTIONS = argparse.Namespace()
LARGE = ("--batch", 1000000, "--batches", 1, "-c", 2)  # as librdkafka sends them
PAUSE_S = 4
Load = Callable[[Any], float]  # returns its megabytes


class Turn(NamedTuple):
    us: float  # of all nodes, for a megabyte
    busiest_us: float
    mb_per_s: float


class Row(NamedTuple):
    load: Load
    target: float = 0  # for the ratio of megabytes per second of processor time
    before: Callable[[Any], object] = lambda c: None


def bench(c: Any, *words: object) -> dict[str, Any]:
    done = subprocess.run([os.path.join(OPTIONS.build, "holdfast"), "bench", "topic", "--json", "--server",
                           f"127.0.0.1:{c.leader().port}", "--time", str(OPTIONS.seconds), *map(str, words)],
                          stdout=subprocess.PIPE, text=True, check=True)
    return json.loads(done.stdout.splitlines()[-1])


def produce(size: int, *words: object) -> Load:
    return lambda c: bench(c, "--topic", "turn", "-d", size, *words)["records"] * size / 1e6


def consume(c: Any) -> float:
    return bench(c, "--topic", "turn", "-c", 0, "--groups", 3)["records"] * 3 * 1000 / 1e6


def compress(codec: str) -> Load:
    def load(c: Any) -> float:
        subprocess.run(["kcat", "-b", c.bootstrap(), "-P", "-t", "turn", "-z", codec, "-X", "enable.idempotence=true",
                        "-X", "linger.ms=20", "-l", OPTIONS.lines], check=True)
        return os.path.getsize(OPTIONS.lines) / 1e6
    return load


def create(partitions: int) -> Callable[[Any], object]:
    return lambda c: c.leader().call("HF.TOPIC", "CREATE", "turn", "PARTITIONS", partitions)


ROWS = {
    "Records of 1 KB": Row(produce(1000, *LARGE), 2),
    "Records of 100 KB": Row(produce(100000, *LARGE), 2),
    f"1 KB, after a pause of {PAUSE_S} s": Row(produce(1000, *LARGE), before=lambda c: time.sleep(PAUSE_S)),
    "100 B, batches of 16 KiB": Row(produce(100), 0.97),
    "1 KB, 1,000 partitions": Row(produce(1000), before=create(1000)),
    "1 KB, compressed by lz4": Row(compress("lz4"), before=create(8)),
    "1 KB, compressed by zstd": Row(compress("zstd"), before=create(8)),
    "Consumers of 1 KB": Row(consume, 2.5, produce(1000, *LARGE)),
}


def settle(c: Any) -> None:
    from harness import wait_for
    index = int(c.leader().info()["raft_commit_index"])
    wait_for("the files", lambda: all(int(n.info()["raft_applied_index"]) >= index and
                                      n.counter("segment_unwritten_bytes") == 0 for n in c.nodes), every=0.02)


def take_turn(c: Any, row: Row) -> Turn:
    pids = [n.proc.pid for n in (c.leader(), *c.followers())]
    row.before(c)
    settle(c)
    os.sync()
    before, began = [thread_times(pid) for pid in pids], time.monotonic()
    megabytes = row.load(c)
    seconds = time.monotonic() - began
    settle(c)
    used = [thread_times(pid) - earlier for pid, earlier in zip(pids, before)]
    c.leader().call("HF.TOPIC", "DELETE", "turn")
    if OPTIONS.verbose:
        print(c.nodes[0].binary, *({k: round(ns / 1000 / megabytes) for k, ns in u.most_common(6)} for u in used[:2]))
    return Turn(sum(sum(u.values()) for u in used) / 1000 / megabytes, max(used[0].values()) / 1000 / megabytes,
                megabytes / seconds)


def write_lines(file: Any) -> None:
    """JSON of about 1 KB, which compresses to a third."""
    rng = random.Random(1)
    words = [rng.randbytes(4).hex() for _ in range(500)]
    lines = [json.dumps({f"field{i}": rng.choice(words) for i in range(43)}) + "\n" for _ in range(10000)]
    for _ in range(max(1, int(OPTIONS.seconds * 15))):
        file.writelines(lines)
    file.flush()


def measure(baseline: str) -> Table:
    from harness import Cluster
    table = Table("", "µs for a MB", "Gain", "Leader's busiest thread, µs for a MB", "Its gain", "MB/s", "Their gain",
                  "Target")
    with contextlib.ExitStack() as stack:
        file = stack.enter_context(tempfile.NamedTemporaryFile("w"))
        write_lines(file)
        OPTIONS.lines = file.name
        clusters = [stack.enter_context(Cluster(3, binary=os.path.join(folder, "holdfastd")).with_kafka())
                    for folder in (baseline, OPTIONS.build)]
        for name, row in ROWS.items():
            if OPTIONS.rows and not any(word in name for word in OPTIONS.rows):
                continue
            old: list[Turn] = []
            new: list[Turn] = []
            for turn in range(OPTIONS.turns):
                for c, seen in list(zip(clusters, (old, new)))[::-1 if turn % 2 else 1]:
                    seen.append(take_turn(c, row))
            us, busiest_us, mb_per_s = (statistics.median(turn[i] for turn in new) for i in range(3))
            gain, busiest, slower = (statistics.median(a[i] / b[i] for a, b in zip(old, new)) for i in range(3))
            table.add(name, f"{us:,.0f}", f"{gain:.2f}", f"{busiest_us:,.0f}", f"{busiest:.2f}", f"{mb_per_s:,.0f}",
                      f"{1 / slower:.2f}", verdict(row.target, gain >= row.target) if row.target else "")
    return table


def run(argv: Sequence[str]) -> dict[str, Table]:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("rows", nargs="*", metavar="ROW")
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--baseline", metavar="DIR", help="folder with another holdfastd than that of the last release")
    p.add_argument("--turns", type=int, default=5, help="turns of each cluster for each row")
    p.add_argument("--seconds", type=float, default=2, help="length of a turn")
    p.add_argument("--verbose", action="store_true", help="print the threads of the leader and a follower in each turn")
    p.parse_args(argv, namespace=OPTIONS)
    os.environ["HOLDFASTD"] = os.path.join(OPTIONS.build, "holdfastd")  # the harness reads it when it is imported
    import releases
    return {"records": measure(OPTIONS.baseline or os.path.dirname(releases.old_server(is_optimized=True)))}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
