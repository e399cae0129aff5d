#!/usr/bin/env python3
"""Measure clusters of several shards. It needs root, because each simulated machine is a cgroup with a processor quota.

  HOLDFASTD=build/holdfastd tests/perf/scaling.py [rates] [space] [split] [point] [idle]

rates  SET and records on 3, 4 and 8 machines, beside separate clusters whose replicas and leaders are on the same
       machines; and the rates that the processor times of a leader and a follower predict
space  the state that each of 8 machines stores after `holdfast rebalance`
split  the longest wait of clients while a shard is split under load
point  the pause of writes for the restore points of the archive
idle   the disk of an empty replica, and the processor time of nodes without load"""
import argparse
import collections
import contextlib
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from page import Table, number, show, verdict
from quota import Machines, busy_s

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

from harness import HOLDFAST, Cluster, Node, at, tool, wait_for  # noqa: E402
from shards import MACHINES, SLOTS, Sharded, parse_slots, slot_of  # noqa: E402

MACHINES_MAX = 8
CORES = (os.cpu_count() or 1) / 2 / MACHINES_MAX  # of each machine; the other half of the host runs the clients
LONGEST_S = 1200  # of a rebalance
CLIENTS = 64  # for each shard
# A throttled process must not be mistaken for a failed one.
PATIENT = ["--election-timeout", "5000", "--io-threads", "0"]
Leaders = list[tuple[Node, str]]  # each with a tag of its shard, which is also the name of a topic there


class Turn(NamedTuple):
    rate: float  # of all shards together
    quota: float  # the share that the busiest machine has used
    leader_us: float  # the processor time of a leader for each write of its shard
    follower_us: float


def start_load(node: Node, key: str, *options: object) -> subprocess.Popen[str]:
    command = [HOLDFAST, "bench", "--json", *at(node), *map(str, options), "SET", key, "__data__"]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)


def result(load: subprocess.Popen[str], may_fail: bool = False) -> dict[str, Any]:
    figures: dict[str, Any] = json.loads(load.communicate()[0].splitlines()[-1])
    assert may_fail or not (load.returncode or figures.get("errors")), figures
    return figures


def fill(node: Node, keys: int) -> None:
    result(start_load(node, "key:{scattered}", "-P", 16, "-r", keys, "-n", keys, "--time", LONGEST_S))


def rebalance(c: Sharded, n: int) -> None:
    code, out, err = tool("rebalance", "--shards", n, *at(c.node(1)), patience=LONGEST_S)
    assert code == 0, out + err


def grow(c: Sharded, n: int) -> None:
    """Grows the cluster to n shards on n machines."""
    for machine in MACHINES[:n]:
        while sum(node.machine == machine for node in c.nodes) < 5:
            c.add_idle(machine)
    wait_for("the idle nodes", lambda: len(c.listing()["idle"]) == len(c.nodes) - 3)
    rebalance(c, n)


def with_topics(leaders: Leaders) -> Leaders:
    for node, tag in leaders:
        node.call("HF.TOPIC", "CREATE", tag, "PARTITIONS", 8, "SET", "placement.tag", tag)
    return leaders


@contextlib.contextmanager
def separate_clusters(shards: list[dict[str, Any]]) -> Iterator[tuple[dict[Node, str], Leaders]]:
    """Clusters in the layout of these shards: the machine of each node, and the leaders."""
    with contextlib.ExitStack() as stack:
        places, leaders = {}, []
        for shard in shards:
            c = stack.enter_context(Cluster(3, PATIENT).with_kafka())
            rows = sorted(shard["nodes"], key=lambda row: row["name"] != shard["leader"])
            places.update(zip([c.leader(), *c.followers()], (row["machine"] for row in rows)))
            leaders.append((c.leader(), "tag0"))
        yield places, with_topics(leaders)


def layout(c: Sharded) -> tuple[dict[Node, str], Leaders]:
    shards = c.listing()["shards"]
    return ({c.named(row["name"]): row["machine"] for shard in shards for row in shard["nodes"]},
            with_topics([(c.named(shard["leader"]), c.key_in(shard["id"], "tag")) for shard in shards]))


def start_sets(node: Node, tag: str, seconds: float) -> subprocess.Popen[str]:
    return start_load(node, "{%s}{key}" % tag, "-c", CLIENTS, "--time", seconds)


def start_records(node: Node, tag: str, seconds: float) -> subprocess.Popen[str]:
    command = [HOLDFAST, "bench", "topic", "--json", *at(node), "--topic", tag, "--time", str(seconds)]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)


Load = Callable[[Node, str, float], subprocess.Popen[str]]
LOADS: dict[str, Load] = {"`SET`": start_sets, "records of 100 B": start_records}


def turn(places: dict[Node, str], leaders: Leaders, start: Load, seconds: float) -> Turn:
    with Machines(CORES) as machines:
        for node, machine in places.items():
            machines.add(machine, node.proc.pid)
        before, busy = machines.used(), {node: busy_s(node.proc.pid) for node in places}
        figures = [result(load) for load in [start(node, tag, seconds) for node, tag in leaders]]
        quota, spent = machines.busiest_since(before), {node: busy_s(node.proc.pid) - busy[node] for node in places}
    writes, led = sum(f["per_s"] * f["seconds"] for f in figures), sum(spent[node] for node, _ in leaders)
    return Turn(sum(f["per_s"] for f in figures), quota, 1e6 * led / writes,
                1e6 * (sum(spent.values()) - led) / 2 / writes)


def median(turns: list[Turn]) -> Turn:
    return Turn(*map(statistics.median, zip(*turns)))


def ratio(turns: list[Turn], others: list[Turn]) -> float:
    return statistics.median(a.rate / b.rate for a, b in zip(turns, others))


def sizing(singles: dict[str, Turn]) -> Table:
    """Each of n machines leads one of n shards, and follows two."""
    sizes = 4, 8, 16, 64
    rows = Table("Write", "L, measured", "F, measured", *(f"{n} machines, calculated" for n in sizes))
    for name, t in singles.items():
        gains = (n * t.leader_us / (t.leader_us + 2 * t.follower_us) for n in sizes)
        rows.add(name, f"{t.leader_us:.3g} µs", f"{t.follower_us:.3g} µs", *(f"{gain:.1f} times" for gain in gains))
    return rows


def rates(options: argparse.Namespace) -> dict[str, Table]:
    turns: dict[tuple[str, int], list[list[Turn]]] = {}
    with Sharded(1, extra=PATIENT).with_kafka() as single:
        alone = layout(single)
        for n in 4, 8:
            with Sharded(1, extra=PATIENT, room=5 * n).with_kafka() as c:
                grow(c, n)
                with separate_clusters(c.listing()["shards"]) as separate:
                    ways = alone, layout(c), separate
                    for name, start in LOADS.items():
                        got = [[turn(*way, start, options.seconds) for way in ways] for _ in range(options.turns)]
                        turns[name, n] = [list(of_way) for of_way in zip(*got)]
    rows = Table("Write", "Machines", "Shards", "Rate per second", "Against one shard", "Against separate clusters",
                 "Quota used by the busiest machine", "Target")
    singles = {name: median(turns[name, 4][0] + turns[name, 8][0]) for name in LOADS}
    for name, t in singles.items():
        rows.add(name, "3", "1", number(t.rate), "", "", f"{100 * t.quota:.0f} %")
        for n in 4, 8:
            one, sharded, bound = turns[name, n]
            share = ratio(sharded, bound)
            rows.add("", str(n), str(n), number(median(sharded).rate), f"{ratio(sharded, one):.1f} times",
                     f"{100 * share:.0f} %", f"{100 * median(sharded).quota:.0f} %", verdict("80 %", share >= 0.8))
    return {"scaling": rows, "sizing": sizing(singles)}


def disk_mb(node: Node, pattern: str) -> float:
    return sum(path.stat().st_blocks for path in pathlib.Path(node.dir).glob(pattern)) * 512 / 1e6


def space(options: argparse.Namespace, rows: Table) -> None:
    with Sharded(1, room=5 * MACHINES_MAX) as c:
        fill(c.leader(), options.stored_keys)
        assert tool("compact", *at(c.leader()), patience=LONGEST_S)[0] == 0
        share = disk_mb(c.leader(), "state-*.db") * 3 / MACHINES_MAX
        began = time.monotonic()
        grow(c, MACHINES_MAX)
        rows.add(f"Rebalancing {options.stored_keys:,} keys from 3 to 8 machines", f"{time.monotonic() - began:.0f} s")
        states, files = ([sum(disk_mb(node, pattern) for node in c.nodes if node.machine == machine)
                          for machine in MACHINES[:MACHINES_MAX]] for pattern in ("state-*.db", "**/*"))
    least, most = min(states) / share, max(states) / share
    rows.add(f"State on each machine afterwards, against the calculated {share:.0f} MB",
             f"{100 * least:.0f} to {100 * most:.0f} %", verdict("80 to 120 %", 0.8 <= least and most <= 1.2))
    rows.add("All files on each machine, with journals and reserved space", f"{min(files):.0f} to {max(files):.0f} MB")


def split(options: argparse.Namespace, rows: Table) -> None:
    """Shard 1 has nearly all slots, and is split while its keys are written at a fixed rate. Three further clients each
    write one key. Their pipelines are deep enough that a request is always sent when it is due."""
    with Sharded(1, room=6) as c:
        c.split(0, f"16-{SLOTS - 1}")
        idle = [c.add_idle(machine) for machine in MACHINES[:3]]
        first, parent = c.leader_of(0)[0], c.leader_of(1)[0]
        fill(parent, options.keys)
        probes = {"a slot that moves": (parent, "a", 2), "a slot that stays": (parent, "b", 1),
                  "another shard": (first, c.key_in(0), 0)}
        endless = "-P", 1000, "--time", LONGEST_S, "--timeout", 1000 * LONGEST_S
        loads = [start_load(node, key, "-c", 1, "--rate", 100, *endless) for node, key, _ in probes.values()]
        loads.append(start_load(parent, "key:{key}", "-r", options.keys, "--rate", options.rate, *endless))
        began = time.monotonic()
        try:
            if options.skip_cleanup:
                c.assign(idle, 1)
                wait_for("the split", lambda: c.call("HF.SHARD", "SPLIT", 1, f"8192-{SLOTS - 1}",
                                                     *(node.name for node in idle)), LONGEST_S, 0.5)
                parent.call("SET", "a", 1)
                time.sleep(1)  # for the writes that have queued
            else:
                rebalance(c, 3)
        finally:
            for load in loads:
                load.send_signal(signal.SIGINT)
        rows.add(f"Splitting {options.keys:,} keys under {options.rate:,} writes/s, "
                 f"{'without' if options.skip_cleanup else 'with'} the cleanup", f"{time.monotonic() - began:.0f} s")
        figures = [result(load, may_fail=True) for load in loads]
        shards = c.listing()["shards"]
    for (name, (_, key, shard)), probe in zip(probes.items(), figures):
        assert slot_of(key) in parse_slots(shards[shard]["slots"]), shards
        wait = probe["max_ms"] / 1000
        rows.add(f"Longest write meanwhile: {name}", f"{wait:.2f} s, p99 {probe['p99_ms']:.0f} ms",
                 verdict("3 s", wait <= 3) if shard == 2 else "")
    errors = sum((collections.Counter(load["errors"]) for load in figures), collections.Counter[str]())
    rows.add("Failed writes meanwhile", ", ".join(f"{n:,} `{code}`" for code, n in errors.items()) or "none",
             verdict("none", not errors))


def point(options: argparse.Namespace, rows: Table) -> None:
    """Four shards of three voters, each of which receives 100 writes a second."""
    with Sharded(4) as c:
        first, seconds = c.leader_of(0)[0], 4 * options.seconds

        def figures() -> list[float]:
            metrics = dict(line.rsplit(" ", 1) for line in first.http("/metrics")[1].splitlines())
            return [float(metrics[f"holdfast_archive_point_pause_seconds_{part}"]) for part in ("count", "sum")]

        os.mkdir(f"{c.dir}/archive")
        c.call("CONFIG", "SET", "archive", f"{c.dir}/archive", "archive-interval", 1000)
        wait_for("the first restore point", lambda: first.call("HF.ARCHIVE", "SYNC"))
        before = figures()
        for load in [start_load(c.leader_of(shard)[0], c.key_in(shard), "-c", 1, "--rate", 100, "--time", seconds)
                     for shard in range(4)]:
            result(load)
        first.call("HF.ARCHIVE", "SYNC")
        busy = figures()
        time.sleep(seconds)
        n, n_idle = busy[0] - before[0], figures()[0] - busy[0]
    ms = 1000 * (busy[1] - before[1]) / n
    rows.add("Pause of writes for a restore point of 4 shards", f"{ms:.1f} ms, the mean of {n:.0f}",
             verdict("20 ms", ms <= 20))
    rows.add(f"Restore points in {seconds:.0f} intervals without writes", f"{n_idle:.0f}", verdict("none", not n_idle))


def idle(options: argparse.Namespace, rows: Table) -> None:
    with Sharded(2, room=1) as c:
        members, spare = list(c.nodes), c.add_idle("a")
        wait_for("the idle node", lambda: c.listing()["idle"])
        size = max(disk_mb(node, "**/*") for node in members)
        before = {node: busy_s(node.proc.pid) for node in c.nodes}
        time.sleep(2 * options.seconds)
        share = {node: 100 * (busy_s(node.proc.pid) - then) / (2 * options.seconds) for node, then in before.items()}
    mean = statistics.mean(share[node] for node in members)
    rows.add("Disk of an empty replica", f"{size:.0f} MB", verdict("30 MB", size <= 30))
    rows.add("Processor time of a member without load", f"{mean:.2f} % of a core", verdict("0.2 %", mean <= 0.2))
    rows.add("Processor time of an idle node", f"{share[spare]:.2f} % of a core", verdict("0.2 %", share[spare] <= 0.2))


def run(argv: list[str]) -> dict[str, Table]:
    costs = {"space": space, "split": split, "point": point, "idle": idle}
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("what", nargs="*", default=["rates", *costs])
    p.add_argument("--turns", type=int, default=3)
    p.add_argument("--seconds", type=float, default=5, help="of each turn")
    p.add_argument("--keys", type=int, default=1000000, help="of the shard that is split")
    p.add_argument("--stored-keys", type=int, default=400000, help="of the cluster that grows to 8 machines")
    p.add_argument("--rate", type=int, default=5000, help="writes a second during the split")
    p.add_argument("--skip-cleanup", action="store_true", help="end the measurement when the new shard serves")
    options = p.parse_args(argv)
    blocks = rates(options) if "rates" in options.what else {}
    for name, measure in costs.items():
        if name in options.what:
            measure(options, blocks.setdefault("shards", Table()))
    return blocks


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
