#!/usr/bin/env python3
"""Measure what a SET costs one node as its state grows: bytes written, pages read and instructions.

  tests/perf/states.py [--build DIR] [--sizes N,...]

Bytes written are those that the whole disk receives, so nothing else may run. The database's share is the kernel's
write_bytes of its thread, and pages read are those of the system calls. Cachegrind counts the instructions of all
threads, in a process that starts with an empty cache. A writer that lacks processor time writes larger generations,
and redo files with them."""
import argparse
import collections
import os
import pathlib
import re
import sys
from typing import Any

import measure
import plot
from machine import thread_files, written_bytes
from page import Table, number, show

PAGE_BYTES = 4096
PATIENCE = 600
DISTRIBUTIONS = {"uniform": "uniform", "zipf": "Zipf"}
SETTINGS = ["--state-memory", "1280mb", "--scrub-period", "0"]
EXPIRY = ("EX", "86400")
SETTLING_MAX = 10000000  # sorted runs have fewer entries with this state-memory


def transferred(node: Any) -> collections.Counter[str]:
    """The main thread is omitted, because it has the sockets."""
    total: collections.Counter[str] = collections.Counter()
    for thread, text in thread_files(node.proc.pid, "io"):
        read, written = map(int, re.findall(r"^(?:rchar|write_bytes): (\d+)", text, re.M))
        if thread != "loop":
            total.update(read=read, written=written)
        if thread == "hf-writer":
            total.update(database=written)
    return total


def write(node: Any, keys: int, n: int, *command: str) -> None:
    measure.fill(node.port, keys, "--timeout", str(1000 * PATIENCE), *command, requests=n)
    measure.wait_written(node.cluster)


def load_and_settle(cluster: Any, keys: int, *expiry: str) -> None:
    """Random overwrites follow the load, so that the cache and the sorted runs are those of the steady state."""
    write(cluster.leader(), keys, keys, *measure.FILL, *expiry)
    write(cluster.leader(), keys, min(keys // 2, SETTLING_MAX), *measure.SET, *expiry)


def restart(node: Any, binary: str) -> None:
    from harness import wait_for
    node.proc.terminate()
    node.wait_end(PATIENCE)
    node.binary = binary
    node.start().is_starting = False
    wait_for("a write", lambda: not node.alive() or node.call("SET", "started", "1"), PATIENCE)
    assert node.alive(), node.log_text()


def count_instructions(node: Any, keys: int, n: int, distribution: str) -> int:
    """Includes the start and the stop. lockstep.py explains the address and the tunables."""
    from lockstep import TUNABLES
    binary, wrapper, counts = node.binary, *(pathlib.Path(node.cluster.dir, name) for name in ("counted", "counts"))
    wrapper.write_text('#!/bin/sh\nexec valgrind -q --tool=cachegrind --cache-sim=no --fair-sched=yes --vgdb=no '
                       '--aspace-minaddr=0x200000000 --cachegrind-out-file="$COUNTS" "$SERVER" "$@"\n')
    wrapper.chmod(0o755)
    node.env = {"COUNTS": str(counts), "SERVER": binary, "GLIBC_TUNABLES": TUNABLES}
    restart(node, str(wrapper))
    write(node, keys, n, "--distribution", distribution, *measure.SET)
    restart(node, binary)
    return int(re.findall(r"summary: (\d+)", counts.read_text())[0])


def measure_size(node: Any, keys: int, args: argparse.Namespace, table: Table) -> None:
    load_and_settle(node.cluster, keys)
    costs = {}
    for distribution in DISTRIBUTIONS:
        before, disk_before = transferred(node), written_bytes()
        write(node, keys, args.requests, "--distribution", distribution, *measure.SET)
        cost, received = transferred(node) - before, written_bytes() - disk_before
        costs[distribution] = [number(received / args.requests), number(cost["database"] / args.requests),
                               f"{cost['read'] / PAGE_BYTES / args.requests:.2f}"]
    idle = count_instructions(node, keys, 1, "uniform") if args.counted else 0
    for distribution, name in DISTRIBUTIONS.items():
        if args.counted:
            total = count_instructions(node, keys, args.counted, distribution)
            costs[distribution].append(number((total - idle) / args.counted))
        table.add(plot.short(keys), name, *costs[distribution])


def run(argv: list[str]) -> dict[str, Table]:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--sizes", default="1000000,10000000,50000000", help="numbers of keys")
    p.add_argument("--requests", type=int, default=10000000, help="SETs for the bytes and pages")
    p.add_argument("--counted", type=int, default=500000, help="SETs for the instructions; 0 = none")
    measure.OPTIONS = args = p.parse_args(argv)
    args.bench = os.path.join(args.build, "holdfast")
    os.environ["HOLDFASTD"] = os.path.join(args.build, "holdfastd")  # the harness reads it when it is imported
    from harness import Cluster
    table = Table("Keys", "Distribution", "Bytes written", "To the database", "Pages read", "Instructions")
    for keys in map(int, args.sizes.split(",")):
        with Cluster(1, SETTINGS) as cluster:
            measure_size(cluster.nodes[0], keys, args, table)
    return {"costs": table}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
