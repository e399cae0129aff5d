#!/usr/bin/env python3
"""Measure key commands on a three-node cluster.

  [REDIS_SERVER=path] tests/perf/keys.py [--build DIR] rates       beside Redis and etcd; read levels, sessions, TLS
  [REDIS_SERVER=path] tests/perf/keys.py [--build DIR] pipelines   only the rows of `rates` with a pipeline
  tests/perf/keys.py [--build DIR] [--nodes N] sizes               with more keys
  tests/perf/keys.py [--build DIR] [--nodes N] memory              with larger machines' default state-memory"""
import argparse
import contextlib
import functools
import os
import statistics
import sys
import time

import measure
import plot
import states
from machine import written_bytes
from measure import GET, SET, fill, load
from page import FIGURES_HEAD, Table, number, show, table
from wan import Wan

CLIENTS = (1, 16, 64, 256)
COMMANDS = {"incr": "`INCR`", "mset": "`MSET` of 10 keys", "hset": "`HSET`", "hgetall": "`HGETALL` of 10 fields",
            "lpush": "`LPUSH`", "sadd": "`SADD`", "zadd": "`ZADD`", "xadd": "`XADD`",
            "exec": "`MULTI`, `SET`, `INCR`, `EXEC`", "eval": "a short script"}
RATES_HEAD = ["", "Holdfast, 3 nodes", "p50 / p99", "Redis, 1 node", "p50 / p99", "etcd, 3 nodes", "p50 / p99"]


def rate(result):
    return number(result["per_s"])


def milliseconds(value):
    return f"{value:.2g}" if value < 10 else f"{value:.0f}"


def latency(result):
    return f"{milliseconds(result['p50_ms'])} / {milliseconds(result['p99_ms'])}"


def percent(share):
    return f"{100 * share:.0f} %"


def in_turns(ways):
    """Runs each way once a turn. Returns the medians, and as `share` the median of its ratios to the first way."""
    turns = []
    for turn in range(measure.OPTIONS.runs):
        order = list(ways) if turn % 2 == 0 else reversed(ways)
        turns.append({name: ways[name]() for name in order})
    first = next(iter(ways))
    return {name: {"share": statistics.median(t[name]["per_s"] / t[first]["per_s"] for t in turns),
                   **{k: statistics.median(t[name][k] for t in turns) for k in ("per_s", "p50_ms", "p99_ms")}}
            for name in ways}


def cells_of(results):
    return ([cell for result in results.values() for cell in (rate(result), latency(result))] + ["", ""])[:6]


def pipelines(ours, redis):
    """Their rows in the table of rates."""
    def pure(command, port):
        return load([port], *command, clients=50, pipeline=16)

    def mixed(port):
        """`holdfast bench` counts the pair as one request."""
        result = load([port], "--define", f"pair={' '.join(SET)}\n{' '.join(GET)}", test="pair", clients=50, pipeline=8)
        return {**result, "per_s": 2 * result["per_s"]}

    loads = {"`SET`": functools.partial(pure, SET), "`GET`": functools.partial(pure, GET),
             "`SET` and `GET` alternating": mixed}
    return [[f"{name}, 50 clients, pipeline 16",
             *cells_of(in_turns({port: functools.partial(way, port) for port in (ours, redis)}))]
            for name, way in loads.items()]


def rates(ours, redis, etcd):
    """SET and GET on the three systems: the table, the results of SET by number of clients, the mixed row."""
    rows, sets = [], {}
    for command, op, cases in ((SET, "put", CLIENTS), (GET, "get", (1, 256))):
        for clients in cases:
            results = in_turns({"Holdfast": lambda: load([ours], *command, clients=clients),
                                "Redis": lambda: load([redis], *command, clients=clients),
                                "etcd": lambda: etcd.load(op, clients, measure.OPTIONS.seconds)})
            if command is SET:
                sets[clients] = results
            if clients not in CLIENTS[1:-1]:
                rows.append([f"`{command[0]}`, {clients} client{'s' * (clients > 1)}", *cells_of(results)])
    rows += pipelines(ours, redis)
    return table(RATES_HEAD, *rows), sets, rows[-1]


def commands(ours, redis):
    rows = [["", "Without a pipeline", "Pipeline 16"]]
    for test, name in COMMANDS.items():
        shares = [in_turns({port: lambda port=port: load([port], test=test, clients=50, pipeline=pipeline,
                                                         seconds=measure.OPTIONS.seconds / 2)
                            for port in (redis, ours)})[ours]["share"] for pipeline in (1, 16)]
        rows.append([name, *map(percent, shares)])
    return table(*rows)


def options(cluster, tls_ports):
    """What read levels, TLS and sessions cost, relative to the plain command at the leader."""
    leader = cluster.leader()
    followers = [node.port for node in cluster.followers()]

    def leased(**how):
        for ms in (300, 0):
            for node in cluster.nodes:
                node.call("CONFIG", "SET", "lease-ms", ms)
            if ms:
                result = load([leader.port], *GET, **how)
        return result

    def way(ports, *command, **fixed):
        return lambda **how: load(ports, *command, **fixed, **how)

    tls = [tls_ports + leader.number]
    groups = [{"": way([leader.port], *GET), "`GET` with `lease-ms 300`": leased,
               "`GET` at followers, linearizable": way(followers, *GET),
               "`GET` at followers, session level": way(followers, *GET, level="session"),
               "`GET` over TLS": way(tls, *GET, is_secure=True)},
              {"": way([leader.port], test="set"), "`SET` at followers": way(followers, test="set"),
               "`SET` in `HF.ONCE`": way([leader.port], test="once"),
               "`SET` over TLS": way(tls, test="set", is_secure=True)}]
    rows = [["Share of the plain command's rate", "1 client", "256 clients"]]
    for ways in groups:
        results = [in_turns({name: lambda f=f: f(clients=clients, seconds=measure.OPTIONS.seconds / 2)
                             for name, f in ways.items()}) for clients in (1, 256)]
        rows += [[name, *(percent(result[name]["share"]) for result in results)] for name in ways if name]
    return table(*rows)


def restart_seconds(cluster):
    from harness import wait_for
    for node in cluster.nodes:
        node.kill()
    began = time.monotonic()
    for node in cluster.nodes:
        node.start()
    wait_for("an answer", lambda: cluster.nodes[0].call("GET", "key:000000000001"), 300)
    return time.monotonic() - began


def measure_size(nodes, keys, expiry, settings=states.SETTINGS, env=()):
    """The result of the load, and the other cells of its row. A long load covers several generations."""
    from harness import Cluster
    cluster = Cluster(nodes, settings)
    for node in cluster.nodes:
        node.env.update(env)
    with cluster:
        states.load_and_settle(cluster, keys, *expiry)
        leader = cluster.leader()
        before, n = states.transferred(leader), leader.counter("commands_processed_total")
        disk_before = written_bytes()
        result = load([leader.port], *SET, *expiry, clients=256, keys=keys,
                      seconds=(40 if keys > 1000000 else 10) * measure.OPTIONS.seconds)
        n = leader.counter("commands_processed_total") - n
        counted, received = (states.transferred(leader) - before)["written"], (written_bytes() - disk_before) / nodes
        cells = [f"{number(received / n)} ({number(counted / n)})", f"{measure.most_mb(cluster):,} MB",
                 f"{max(map(measure.disk_mb, cluster.nodes)):,.0f} MB", f"{restart_seconds(cluster):.1f} s"]
        cluster.same_digest()
    return result, cells


def sizes():
    rows = Table("Keys", "Rate", "p99", "Bytes for a `SET`", "Peak memory", "Disk", "Restart after `kill -9`")
    counts = list(map(int, measure.OPTIONS.sizes.split(",")))
    base = None
    for keys in counts:
        result, cells = measure_size(measure.OPTIONS.nodes, keys, states.EXPIRY if measure.OPTIONS.expiry else ())
        base = base or result
        rows.add(plot.short(keys), percent(result["per_s"] / base["per_s"]),
                 f"{result['p99_ms'] / base['p99_ms']:.1f} ×", *cells)
    return rows


def memory():
    """The nodes find the given memory, whatever the machine has. With 10 GB, the default is 1280 MB."""
    rows = Table("Machine", "Keys", "Rate", "p99", "Bytes for a `SET`", "Peak memory", "Disk",
                 "Restart after `kill -9`")
    counts = list(map(int, measure.OPTIONS.sizes.split(",")))
    machines = measure.OPTIONS.machines.split(",")
    with Wan() as wan:
        shim, base = wan.build("machine_shim", "-shared", "-fPIC"), None
        for turn in range(measure.OPTIONS.runs):
            for gb, keys in [(machines[0], counts[0]), *((gb, counts[-1]) for gb in machines[::-1 if turn % 2 else 1])]:
                result, cells = measure_size(measure.OPTIONS.nodes, keys, (), ["--scrub-period", "0"],
                                             {"LD_PRELOAD": shim, "HF_MACHINE_GB": gb})
                base = result if keys == counts[0] else base
                rows.add(f"{gb} GB", plot.short(keys), percent(result["per_s"] / base["per_s"]),
                         f"{result['p99_ms'] / base['p99_ms']:.1f} ×", *cells)
    return rows


def comparison():
    from etcd import Etcd
    from harness import Cluster, free_ports
    from certificates import settings

    blocks, tls_ports = {}, free_ports(4)
    cluster = Cluster(3)
    for node in cluster.nodes:
        node.extra = settings(tls_ports + node.number, auth="no")
    with contextlib.closing(measure.Redis()) as redis, cluster, Etcd(measure.OPTIONS.keys) as etcd:
        ours = cluster.leader().port
        for port in (ours, redis.port):
            fill(port, measure.OPTIONS.keys)
        etcd.load("fill", 256, 0)
        blocks["rates"], sets, mixed = rates(ours, redis.port, etcd)
        blocks["options"] = options(cluster, tls_ports)
        blocks["commands"] = commands(cluster.leader().port, redis.port)
        cluster.same_digest()
    if measure.OPTIONS.plot:
        curves = [{name: [(n, sets[n][name][figure]) for n in sets] for name in sets[1]}
                  for figure in ("per_s", "p99_ms")]
        plot.write(measure.OPTIONS.plot, *curves, "clients")
    blocks["figures"] = table(
        FIGURES_HEAD,
        ["`SET`s a second, 256 clients", *map(rate, sets[256].values()), ""],
        ["Median latency of `SET`, 1 client", *(f"{milliseconds(r['p50_ms'])} ms" for r in sets[1].values()), ""],
        ["`SET`s and `GET`s a second, alternating in pipelines", *mixed[1::2], ""])
    return blocks


def only_pipelines():
    from harness import Cluster
    with contextlib.closing(measure.Redis()) as redis, Cluster(3) as cluster:
        ports = cluster.leader().port, redis.port
        for port in ports:
            fill(port, measure.OPTIONS.keys)
        return table(RATES_HEAD, *pipelines(*ports))


def run(argv):
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("what", choices=["rates", "pipelines", "sizes", "memory"])
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--runs", type=int, default=3, help="turns for each figure")
    p.add_argument("--seconds", type=float, default=2, help="length of a turn")
    p.add_argument("--keys", type=int, default=100000, help="written before the rates are measured")
    p.add_argument("--sizes", default="100000,1000000,10000000", help="numbers of keys")
    p.add_argument("--machines", default="10,40", help="for memory: their sizes in GB")
    p.add_argument("--nodes", type=int, default=3, help="for sizes and memory")
    p.add_argument("--expiry", action="store_true", help="for sizes: every SET renews an expiry of one day")
    p.add_argument("--plot", metavar="FILE.svg", help="draw the rate and p99 of SET against the number of clients")
    measure.OPTIONS = args = p.parse_args(argv)
    args.bench = os.path.join(args.build, "holdfast")
    os.environ["HOLDFASTD"] = os.path.join(args.build, "holdfastd")  # the harness reads it when it is imported
    if args.what == "rates":
        return comparison()
    return {args.what: {"pipelines": only_pipelines, "sizes": sizes, "memory": memory}[args.what]()}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
