#!/usr/bin/env python3
"""Measure SQL on a three-node cluster on this machine, beside keys and beside dqlite in the same run.

  tests/perf/sql.py [--build DIR] [ROW ...]     measure these rows, or all (about three minutes)

Each figure is the median of turns that alternate with those of its baseline. All nodes and the load share the machine.
The row `writers` needs dqlite-benchmark (Debian: go-dqlite). Exit status 1: a target was missed."""
import argparse
import contextlib
import glob
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time

import measure
from measure import GET, SET, busy_us, fill, load, note

ROWS = {}
MISSED = []
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"


def row(f):
    ROWS[f.__name__] = f
    return f


def judge(name, target, is_met, **figures):
    note(name, **figures, target=target, met="yes" if is_met else "NO")
    if not is_met:
        MISSED.append(name)


@contextlib.contextmanager
def cluster(*extra):
    """Three nodes with SQL ports, and their leader."""
    from harness import Cluster, wait_level
    with Cluster(3, extra).with_sql() as c:
        wait_level(c)
        yield c, c.leader()
        c.same_digest()


def in_turns(c, ways, **options):
    """ways: the arguments of `holdfast bench` by name. Returns the medians of each, with the nodes' processor time."""
    port, seen = c.leader().port, {name: [] for name in ways}
    for words in ways.values():
        load([port], *words, requests=2000)  # creates the tables, the threads and the connections
    for turn in range(measure.OPTIONS.runs):
        for name in list(ways)[::-1 if turn % 2 else 1]:
            before = sum(busy_us(node.proc) for node in c.nodes)
            got = load([port], "--no-prepare", *ways[name], **options)
            seen[name].append({**got, "us": (sum(busy_us(node.proc) for node in c.nodes) - before) / got["ok"]})
    return {name: {k: statistics.median(g[k] for g in got) for k in ("per_s", "p50_ms", "p99_ms", "us")}
            for name, got in seen.items()}


def compare_rates(title, got, targets):
    base = next(iter(got.values()))
    for name, g in got.items():
        figures = {"per_s": int(g["per_s"]), "p99_ms": g["p99_ms"], "nodes_us": round(g["us"], 1),
                   "ratio": round(g["per_s"] / base["per_s"], 2)}
        if name in targets:
            judge(f"{title}: {name}", f">= {targets[name]}", figures["ratio"] >= targets[name], **figures)
        else:
            note(f"{title}: {name}", **figures)


@row
def inserts():
    """Single-row inserts by 256 clients, beside SET."""
    with cluster() as (c, _):
        ways = {"SET": SET, "RESP": ("-t", "sqlinsert"), "HTTP": ("-t", "sqlinsert", "--hrana")}
        compare_rates("inserts", in_turns(c, ways, clients=256), {"RESP": 0.4, "HTTP": 0.2})


@row
def reads():
    """Reads by primary key by 256 clients, beside GET."""
    with cluster() as (c, leader):
        fill(leader.port, 100000)
        ways = {"GET": GET, "RESP": ("-t", "sqlselect"), "HTTP": ("-t", "sqlselect", "--hrana")}
        compare_rates("reads", in_turns(c, ways, clients=256), {"RESP": 0.5})


@row
def latency():
    """The median latency of one client's inserts, beside SET."""
    with cluster() as (c, _):
        got = in_turns(c, {"SET": SET, "RESP": ("-t", "sqlinsert"), "HTTP": ("-t", "sqlinsert", "--hrana")}, clients=1,
                       seconds=measure.OPTIONS.seconds / 2)
        ratios = {name: round(g["p50_ms"] / got["SET"]["p50_ms"], 2) for name, g in got.items()}
        note("one client: SET", p50_ms=got["SET"]["p50_ms"])
        judge("one client: RESP", "<= 1.3", ratios["RESP"] <= 1.3, p50_ms=got["RESP"]["p50_ms"], ratio=ratios["RESP"])
        note("one client: HTTP", p50_ms=got["HTTP"]["p50_ms"], ratio=ratios["HTTP"])


def run_dqlite(workers, seconds):
    """The writes a second of three dqlite nodes, and the share of attempts that failed with "database is locked"."""
    from harness import PATIENCE, Conn, free_ports, wait_for
    port = free_ports(3)
    first, *others = addresses = [f"127.0.0.1:{port + i}" for i in range(3)]
    with tempfile.TemporaryDirectory(prefix="holdfast-perf-dqlite-") as folder, contextlib.ExitStack() as stack:
        def start(address, *words):
            process = subprocess.Popen(["dqlite-benchmark", "-D", folder, "--db", address, *words],
                                       stdout=subprocess.DEVNULL)
            stack.callback(process.wait)
            stack.callback(process.kill)
            return process
        driver = start(first, "--driver", "--cluster", ",".join(addresses), "--duration", str(seconds), "--workers",
                       str(workers), "--value-size", "100")
        wait_for("dqlite", lambda: Conn(port).close() or True)
        for address in others:
            start(address, "--join", first)
        assert driver.wait(seconds + 2 * PATIENCE) == 0
        done = locked = 0
        for path in glob.glob(f"{folder}/{first}/results/*"):
            with open(path, encoding="utf-8") as f:
                done += int(f.readline().split()[1])
                locked += sum("database is locked" in line for line in f)
    return done / seconds, locked / (done + locked)


@row
def writers():
    """32 writers, beside dqlite. Any error of Holdfast ends the measurement."""
    if not shutil.which("dqlite-benchmark"):
        print("writers: dqlite-benchmark is not installed")
        return
    seconds, theirs, ours = max(1, round(measure.OPTIONS.seconds)), [], []
    with cluster() as (_, leader):
        for _ in range(measure.OPTIONS.runs):
            theirs.append(run_dqlite(32, seconds))
            ours.append([load([leader.port], "-t", "sqlinsert", *way, clients=32)["per_s"]
                         for way in ([], ["--hrana"])])
    rate, locked = map(statistics.median, zip(*theirs))
    note("32 writers: dqlite", per_s=int(rate), locked_percent=round(locked * 100))
    for name, per_s in zip(("RESP", "HTTP"), map(statistics.median, zip(*ours))):
        judge(f"32 writers: {name}", ">= 10", per_s >= 10 * rate, per_s=int(per_s), locked_percent=0,
              ratio=round(per_s / rate, 1))


def add_rows(node, table, n, size, step=20000):
    node.call("SQL.EXEC", f"CREATE TABLE {table}(id INTEGER PRIMARY KEY, data TEXT)")
    for first in range(0, n, step):
        node.call("SQL.EXEC", f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n LIMIT {step}) "
                              f"INSERT INTO {table} SELECT i, hex(randomblob({size // 2})) FROM n")


@contextlib.contextmanager
def creating_indexes(node, took_s):
    is_over = threading.Event()

    def work():
        while not is_over.is_set():
            began = time.monotonic()
            node.call("SQL.EXEC", "CREATE INDEX by_data ON large(data)")
            took_s.append(time.monotonic() - began)
            node.call("SQL.EXEC", "DROP INDEX by_data")
    worker = threading.Thread(target=work)
    worker.start()
    try:
        yield
    finally:
        is_over.set()
        worker.join()


@contextlib.contextmanager
def querying_endlessly(node):
    with contextlib.closing(node.conn()) as conn:
        conn.send("SQL.QUERY", ENDLESS)
        yield


@row
def beside():
    """The p99 of 5,000 GETs and SETs a second beside CREATE INDEX on 1 M rows, and beside an endless query."""
    with cluster() as (c, leader):
        add_rows(leader, "large", 1000000, 16)
        load([leader.port], "-t", "get", requests=1)
        took_s = []
        ways = {"usual": contextlib.nullcontext, "CREATE INDEX": lambda: creating_indexes(leader, took_s),
                "endless query": lambda: querying_endlessly(leader)}
        seen = {name: [] for name in ways}
        for _ in range(measure.OPTIONS.runs):
            for name, background in ways.items():
                c.same_digest()
                with background():
                    seen[name].append(load([leader.port], "--mix", "get,set", "--no-prepare", rate=5000)["p99_ms"])
        usual = statistics.median(seen.pop("usual"))
        note("keys: usual", p99_ms=usual)
        for name, got in seen.items():
            p99 = statistics.median(got)
            judge(f"keys beside {name}", "< 3", p99 < 3 * usual, p99_ms=p99, ratio=round(p99 / usual, 2))
        note("CREATE INDEX on 1 M rows", seconds=round(statistics.median(took_s), 2))


@row
def memory():
    """A database of three times state-memory: its load, random reads and updates, and a scan on every node. The bound
    is state-memory above what a node needs for the same requests on a database of 20 MB."""
    megabytes, size = measure.OPTIONS.megabytes, 900
    peaks = []
    for n in 20000, 3 * (megabytes << 20) // 1000:
        with cluster("--state-memory", f"{megabytes}mb") as (c, leader):
            began = time.monotonic()
            add_rows(leader, "bench_rows", n, size, step=4000)
            load_s = time.monotonic() - began
            rates = {name: int(load([leader.port], "-t", name, "--no-prepare", keys=n, size=size)["per_s"])
                     for name in ("sqlselect", "sqlupdate")}
            for node in c.nodes:
                node.call("SQL.QUERY", "SELECT sum(length(data)) FROM bench_rows")
            peaks.append(max(node.rss(is_peak=True) for node in c.nodes) >> 20)
            note(f"memory: {n * 1000 >> 20} MB of rows", load_mb_per_s=round(n / 1000 / load_s), **rates,
                 peak_rss_mb=peaks[-1])
    judge("memory: growth", f"<= {megabytes}", peaks[1] - peaks[0] <= megabytes, mb=peaks[1] - peaks[0])


def main():
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("rows", nargs="*", metavar="ROW", help=", ".join(ROWS))
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--runs", type=int, default=3, help="turns of each load")
    p.add_argument("--seconds", type=float, default=2, help="of one turn")
    p.add_argument("--megabytes", type=int, default=128, help="state-memory of the row memory")
    p.add_argument("--json", metavar="FILE", help="also append every figure as a JSON line")
    options = measure.OPTIONS = p.parse_args()
    options.bench = os.path.join(options.build, "holdfast")
    os.environ["HOLDFASTD"] = os.path.join(options.build, "holdfastd")
    for name in set(options.rows) - set(ROWS):
        p.error(f"no row {name}")
    for name in options.rows or ROWS:
        ROWS[name]()
    sys.exit(f"missed: {'; '.join(MISSED)}" if MISSED else 0)


if __name__ == "__main__":
    main()
