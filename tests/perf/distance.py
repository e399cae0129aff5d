#!/usr/bin/env python3
"""Measure the latency of three nodes with a round trip between them and disks that take time to sync.

The floor of a write is one round trip plus one sync; that of a linearizable read at the leader is one round trip. A
request to a follower needs one more round trip. The load comes from `holdfast bench` and has no distance to its node.
With --baseline, two builds take turns. Exit status 1: a target was missed."""
import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
from typing import NamedTuple

from page import Table, show, verdict
from wan import Wan

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

KEYS = 100000
COMMANDS = {"SET": ("SET", "key:__rand_int__", "__data__"), "GET": ("GET", "key:__rand_int__")}


class Row(NamedTuple):
    command: str
    clients: int
    pipeline: int = 1
    at_follower: bool = False

    def name(self) -> str:
        return (f"`{self.command}`, {self.clients} client{'s' if self.clients > 1 else ''}"
                + (f", pipeline {self.pipeline}" if self.pipeline > 1 else "")
                + (", at a follower" if self.at_follower else ""))

    def floor_ms(self, rtt_ms: float, sync_ms: float) -> float:
        return rtt_ms * (2 if self.at_follower else 1) + (sync_ms if self.command == "SET" else 0)


ROWS = [Row("SET", 1), Row("SET", 16), Row("SET", 256), Row("SET", 256, pipeline=64), Row("GET", 1), Row("GET", 16),
        Row("GET", 256), Row("GET", 256, at_follower=True)]
# With these round trips and syncs, only the loads that show the share of the processor in the latency are measured.
CONTROLS = {(0, 0): [Row("SET", 256), Row("GET", 256)], (4, 0): [Row("SET", 256)]}
# By round trip, sync and load: the percentile, and its limit as a multiple of the floor.
TARGETS = {(2, 2, Row("SET", 16)): (50, 1.5),
           **{(30, 2, row): (99, 1.4) for row in ROWS if row.pipeline == 1}}


def load(options: argparse.Namespace, port: int, row: Row) -> dict[str, float]:
    words = [os.path.join(options.build, "holdfast"), "bench", "--json", "--server", f"127.0.0.1:{port}", "-c",
             row.clients, "-P", row.pipeline, "-r", KEYS, "--time", options.seconds, *COMMANDS[row.command]]
    output = subprocess.run([str(word) for word in words], check=True, stdout=subprocess.PIPE, text=True).stdout
    figures: dict[str, float] = json.loads(output.splitlines()[-1])
    return figures


def cells(runs: list[dict[str, float]], floor_ms: float) -> list[str]:
    rate, *latencies = (statistics.median(got[name] for got in runs) for name in ("per_s", "p50_ms", "p99_ms"))
    return [f"{rate:,.0f}", *(f"{ms:.1f} ms" + (f" ({ms / floor_ms:.2f} ×)" if floor_ms else "") for ms in latencies)]


def judge(runs: list[dict[str, float]], row: Row, rtt_ms: float, sync_ms: float) -> str:
    if (rtt_ms, sync_ms, row) not in TARGETS:
        return ""
    percentile, factor = TARGETS[rtt_ms, sync_ms, row]
    ms = statistics.median(got[f"p{percentile}_ms"] for got in runs)
    return verdict(f"{'median' if percentile == 50 else f'p{percentile}'} {factor} ×",
                   ms <= factor * row.floor_ms(rtt_ms, sync_ms))


def measure(options: argparse.Namespace, builds: list[str], rtt_ms: float, sync_ms: float, rows: Table) -> None:
    from harness import Cluster
    with contextlib.ExitStack() as stack:
        wan = stack.enter_context(Wan())
        clusters = [Cluster(3, binary=os.path.join(build, "holdfastd")) for build in builds]
        for cluster in clusters:
            if rtt_ms or sync_ms:
                wan.place(cluster.nodes, rtt_ms, sync_ms)
            stack.enter_context(cluster)
        for row in CONTROLS.get((rtt_ms, sync_ms), ROWS):
            runs: list[list[dict[str, float]]] = [[] for _ in clusters]
            for _ in range(options.runs):
                for cluster, seen in zip(clusters, runs):
                    node = cluster.followers()[0] if row.at_follower else cluster.leader()
                    seen.append(load(options, node.port, row))
            figures = [cell for seen in runs for cell in cells(seen, row.floor_ms(rtt_ms, sync_ms))]
            rows.add(f"{rtt_ms:g} ms", f"{sync_ms:g} ms", row.name(), *figures, judge(runs[0], row, rtt_ms, sync_ms))


def layout(text: str) -> tuple[float, float]:
    rtt_ms, sync_ms = text.split(",")
    return float(rtt_ms), float(sync_ms)


def run(argv: list[str]) -> dict[str, Table]:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("layouts", nargs="*", type=layout, default=[*CONTROLS, (2, 2), (30, 2)], metavar="RTT_MS,SYNC_MS",
                   help="default: 0,0 4,0 2,2 30,2; 0,0 is plain loopback")
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--baseline", help="folder of another holdfastd to compare with")
    p.add_argument("--runs", type=int, default=3, help="of each row; the table shows the median")
    p.add_argument("--seconds", type=float, default=1.5, help="of each run")
    options = p.parse_args(argv)
    os.environ["HOLDFASTD"] = os.path.join(options.build, "holdfastd")
    header = ["Round trip", "Sync", "Load", "Requests/s", "Median (× floor)", "p99 (× floor)"]
    if options.baseline:
        header += ["Baseline: requests/s", "Median", "p99"]
    rows = Table(*header, "Target")
    for rtt_ms, sync_ms in options.layouts:
        measure(options, [options.build, *filter(None, [options.baseline])], rtt_ms, sync_ms, rows)
    return {"distance": rows}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
