#!/usr/bin/env python3
"""Measure the archive of a three-node cluster against its targets.

  HOLDFASTD=build/holdfastd [MINIO=path] tests/perf/archive.py [--s3] [--encrypt] [cost] [replay]

cost    the SET rate with and without an archive, in alternating turns on one cluster. The processor time includes the
        last upload and commit of a turn; bases are taken between the turns
replay  the time of `holdfast restore` against the time that the writes took at full load, and the peak memory of the
        leader and of the tool, for a log of --requests writes and for one of ten times that length

Exit status 1: the archive costs more than 5 % of a rate, a replay is less than 3 times as fast as the writes, or memory
grew by more than a quarter. With --s3, minio competes with the nodes for the processor."""
import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

from archives import Bucket, Directory, moment, status  # noqa: E402
from harness import CLEAN, HOLDFAST, Cluster, at, tool, wait_checksums, wait_for  # noqa: E402

KEYS = 100000
LOADS = {"50 clients, pipeline 16": ("-c", 50, "-P", 16), "256 clients": ("-c", 256)}
PATIENCE = 3600


def write(node, *options):
    """Returns the number of SETs and their rate."""
    code, out, errors = tool("bench", "--json", *at(node), "-r", KEYS, "-d", 100, *options, "SET", "key:__rand_int__",
                             "__data__", patience=PATIENCE)
    assert code == 0, out + errors
    result = json.loads(out.splitlines()[-1])
    return result["ok"], result["per_s"]


def wait_restorable(node):
    index = moment(node)[0]
    wait_for("the upload", lambda: node.call("HF.ARCHIVE", "SYNC"), PATIENCE)
    wait_for("a base", lambda: status(node)["newest-index"] >= index, PATIENCE)
    return index


def settle(c, is_archiving):
    """Both kinds of turn begin and end with nothing left to write."""
    index = wait_restorable(c.leader()) if is_archiving else moment(c.leader())[0]
    wait_for("the commits", lambda: all(n.counter("state_durable_index") >= index for n in c.nodes), PATIENCE, 0.2)


def busy_seconds(nodes, name=""):
    """The processor time of the threads whose name begins with `name`."""
    total = 0
    for task in (f"/proc/{n.proc.pid}/task/{t}" for n in nodes for t in os.listdir(f"/proc/{n.proc.pid}/task")):
        with open(f"{task}/comm", encoding="ascii") as comm, open(f"{task}/schedstat", encoding="ascii") as stat:
            total += int(stat.read().split()[0]) if comm.read().startswith(name) else 0
    return total / 1e9


def turn(c, url, load, seconds):
    """Returns the rate, the nodes' microseconds of processor time for a SET, and those of the archive's threads."""
    leader = c.leader()
    leader.call("CONFIG", "SET", "archive", url)
    settle(c, bool(url))
    before = busy_seconds(c.nodes), busy_seconds(c.nodes, "hf-archive")
    n, rate = write(leader, *load, "--time", seconds)
    settle(c, bool(url))
    after = busy_seconds(c.nodes), busy_seconds(c.nodes, "hf-archive")
    return rate, *((end - begin) * 1e6 / n for begin, end in zip(before, after))


def cost(c, store, options):
    is_met = True
    for name, load in LOADS.items():
        pairs = []
        for i in range(options.turns):
            order = ("", store.url) if i % 2 else (store.url, "")  # neither is always the first
            results = {url: turn(c, url, load, options.seconds) for url in order}
            pairs.append((results[""], results[store.url]))
        plain, archived = ([statistics.median(x) for x in zip(*way)] for way in zip(*pairs))
        low, ratio, high = statistics.quantiles((b[0] / a[0] for a, b in pairs), n=4)
        print(f"{name}: {plain[0]:,.0f} SET/s without, {archived[0]:,.0f} with the archive; median ratio {ratio:.3f} "
              f"(quartiles {low:.3f} and {high:.3f}); processor {plain[1]:.2f} and {archived[1]:.2f} us for a SET, "
              f"{archived[2]:.2f} of them in the archive's threads", flush=True)
        is_met &= ratio >= 0.95
    return is_met


def restore(store, index):
    """Returns the seconds and the peak memory in MB."""
    folder, began = os.path.join(store.scratch, "restored"), time.monotonic()
    process = subprocess.Popen([HOLDFAST, "restore", store.url, "--index", str(index), "--dir", folder, "--quiet",
                                *store.tool_options], env={**CLEAN, **store.env}, stdout=subprocess.DEVNULL)
    _, code, usage = os.wait4(process.pid, 0)
    seconds = time.monotonic() - began
    assert code == 0
    shutil.rmtree(folder)
    return seconds, usage.ru_maxrss / 1000


def replay(c, store, options):
    leader, total, writing, rows = c.leader(), 0, 0.0, []
    leader.call("CONFIG", "SET", "archive", store.url)
    wait_restorable(leader)
    for requests in options.requests, 9 * options.requests:
        n, rate = write(leader, *LOADS["50 clients, pipeline 16"], "-n", requests, "--time", PATIENCE)
        total, writing = total + n, writing + n / rate
        seconds, tool_mb = restore(store, wait_restorable(leader))
        assert status(leader)["bases"] == 1, "a later base has shortened the replay"
        rows.append((writing / seconds, leader.rss(is_peak=True) / 1e6, tool_mb))
        size = sum(history["bytes"] for history in store.histories().values())
        print(f"{total:,} SETs written in {writing:.1f} s, restored in {seconds:.1f} s ({rows[-1][0]:.1f} times as "
              f"fast); archive {size / 1e6:.0f} MB; peak memory: leader {rows[-1][1]:.0f} MB, tool {tool_mb:.0f} MB",
              flush=True)
    short, long = rows
    return long[0] >= 3 and long[1] <= 1.25 * short[1] and long[2] <= 1.25 * short[2]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", default=["cost", "replay"], help="cost, replay; by default both")
    parser.add_argument("--s3", action="store_true", help="use minio instead of a directory")
    parser.add_argument("--encrypt", action="store_true")
    parser.add_argument("--turns", type=int, default=8, help="pairs of turns for each load")
    parser.add_argument("--seconds", type=int, default=3, help="of a turn")
    parser.add_argument("--requests", type=int, default=2000000, help="in the shorter log")
    options = parser.parse_args()
    is_met = True
    for part in [{"cost": cost, "replay": replay}[name] for name in options.parts]:
        with Bucket(has_proxy=False) if options.s3 else Directory() as store:
            if options.encrypt:
                store.encrypt()
            with Cluster(3, extra=store.node_options) as c:
                wait_checksums(c.nodes)
                write(c.leader(), "-c", 50, "-P", 16, "-n", 3 * KEYS)
                is_met &= part(c, store, options)
    return int(not is_met)


if __name__ == "__main__":
    sys.exit(main())
