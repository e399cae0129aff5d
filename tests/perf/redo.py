#!/usr/bin/env python3
"""Measure what redo files save of the start of one node after kill -9.

  tests/perf/redo.py [--build DIR] [--sizes MILLIONS,...] [--state-memory SIZE] [CASE ...]

Clients overwrite random keys or fields, and the node is killed shortly before a commit, when its database lacks the
most writes. Copies of its directory are then started with and without the redo files, until the node answers a write.
On a busy machine, compare the processor time of the state thread, which both loads redo files and applies the
journal."""
import argparse
import bisect
import os
import pathlib
import re
import shutil
import sys
import time
from typing import Any

import measure
import plot
from page import Table, number, show

PATIENCE = 1800
PART_KEYS = 1000000  # each part has its own prefix, so that a state can grow without rewriting its keys
WRITES_MIN = 3000000  # more than two generations of 192 MiB of log entries
CASES = {"expiring": "SET key:%s __data__ EX 86400", "hash": "HSET one f:%s __data__", "keys": "SET key:%s __data__"}
TIMEOUT = ("--timeout", str(1000 * PATIENCE))


def wait_for_backlog(node: Any) -> tuple[int, int]:
    """Waits until the database lacks nearly as many commands as before the last two commits. Returns both numbers."""
    from harness import wait_for
    indexes: list[int] = []
    counts: list[int] = []
    peaks: dict[int, int] = {}  # by the index of the database

    def is_time() -> tuple[int, int] | None:
        metrics = dict(re.findall(r"^holdfast_(\w+) (\d+)$", node.http("/metrics")[1], re.M))
        indexes.append(int(metrics["applied_index"]))
        counts.append(int(metrics["commands_processed_total"]))
        durable = int(metrics["state_durable_index"])
        peaks[durable] = backlog = counts[-1] - counts[min(bisect.bisect_left(indexes, durable), len(counts) - 1)]
        if len(peaks) < 3 or counts[-1] - counts[0] < WRITES_MIN:
            return None
        largest = max(list(peaks.values())[-3:-1])
        return (backlog, largest) if backlog >= 0.9 * largest else None

    return wait_for("the moment before a commit", is_time, PATIENCE, 0.25)


def processor_seconds(node: Any) -> tuple[float, float]:
    """Of the process, and of its state thread."""
    process = pathlib.Path(f"/proc/{node.proc.pid}")
    state = next(task for task in (process / "task").iterdir() if (task / "comm").read_text() == "hf-state\n")
    whole, thread = (sum(map(int, (path / "stat").read_text().rsplit(")", 1)[1].split()[11:13]))
                     for path in (process, state))
    return whole / os.sysconf("SC_CLK_TCK"), thread / os.sysconf("SC_CLK_TCK")


def copy_synced(source: str, target: str) -> None:
    shutil.copy2(source, target)
    with open(target, "rb") as f:
        os.fsync(f.fileno())


def start_copy(node: Any, source: str, *omitted: str) -> list[str]:
    from harness import wait_for
    shutil.rmtree(node.dir, ignore_errors=True)
    shutil.copytree(source, node.dir, ignore=shutil.ignore_patterns(*omitted), copy_function=copy_synced)
    began = time.monotonic()
    node.start().is_starting = False
    wait_for("a write", lambda: not node.alive() or node.call("SET", "started", "1"), PATIENCE, 0.1)
    assert node.alive(), node.log_text()
    return [f"{seconds:.1f} s" for seconds in (time.monotonic() - began, *processor_seconds(node))]


def measure_starts(node: Any, case: str, parts: int, table: Table) -> None:
    """Leaves the node running."""
    command = (CASES[case] % f"{{below:{parts}}}:__rand_int__").split()
    writes = measure.start_load([node.port], *TIMEOUT, *command, clients=50, pipeline=16, keys=PART_KEYS,
                                seconds=PATIENCE)
    try:
        backlog, largest = wait_for_backlog(node)
        node.kill()
    finally:
        writes.kill()
        writes.communicate()
    killed = f"{node.dir}-killed"
    os.rename(node.dir, killed)
    redo_bytes = sum(path.stat().st_size for path in pathlib.Path(killed).glob("*-redo-*"))
    labels = (case, plot.short(parts * PART_KEYS), number(backlog), number(largest))
    table.add(*labels, "deleted", *start_copy(node, killed, "*-redo-*"))
    node.kill()
    table.add(*labels, f"{redo_bytes >> 20} MiB", *start_copy(node, killed))
    shutil.rmtree(killed)


def run(argv: list[str]) -> dict[str, Table]:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("cases", nargs="*", metavar="CASE", help=f"{', '.join(CASES)} (default: all)")
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--sizes", default="1,3,10", help="millions of keys or fields, at most 10")
    p.add_argument("--state-memory", default="1280mb", help="that setting, which limits the uncommitted writes")
    measure.OPTIONS = args = p.parse_args(argv)
    if unknown := set(args.cases) - set(CASES):
        p.error(f"unknown case {min(unknown)}")
    sizes = sorted(map(int, args.sizes.split(",")))
    if sizes[0] < 1 or sizes[-1] > 10:  # the prefix of a part is one digit
        p.error("sizes must be between 1 and 10")
    args.bench, args.seconds = os.path.join(args.build, "holdfast"), PATIENCE
    os.environ["HOLDFASTD"] = os.path.join(args.build, "holdfastd")  # the harness reads it when it is imported
    from harness import Cluster
    table = Table("Case", "Size", "Uncommitted writes", "Earlier maximum", "Redo files", "Elapsed", "Processor",
                  "State thread")
    for case in args.cases or CASES:
        with Cluster(1, ["--state-memory", args.state_memory, "--scrub-period", "0"]) as cluster:
            node, filled = cluster.nodes[0], 0
            for parts in sizes:
                for part in range(filled, parts):
                    measure.fill(node.port, PART_KEYS, *TIMEOUT, *(CASES[case] % f"{part}:{{scattered}}").split())
                filled = parts
                measure.wait_written(cluster)
                measure_starts(node, case, parts, table)
    return {"redo": table}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
