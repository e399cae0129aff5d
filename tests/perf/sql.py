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
from concurrent.futures import ThreadPoolExecutor

import measure
from measure import GET, SET, fill, load
from page import Table, number, show, verdict

ROWS = {}
RATES = Table("Measurement", "By RESP", "By HTTP", "Relative to", "Rates", "Target")
LIMITS = Table()
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"


def row(f):
    ROWS[f.__name__] = f
    return f


@contextlib.contextmanager
def cluster(*extra):
    """Three nodes with SQL ports, and their leader."""
    from harness import Cluster
    with Cluster(3, extra).with_sql() as c:
        yield c, c.leader()
        c.same_digest()


def in_turns(c, ways, **options):
    """ways: the arguments of `holdfast bench` by name. Returns the medians of each."""
    port, seen = c.leader().port, {name: [] for name in ways}
    for words in ways.values():
        load([port], *words, requests=2000)  # creates the tables, the threads and the connections
    for turn in range(measure.OPTIONS.runs):
        for name in list(ways)[::-1 if turn % 2 else 1]:
            seen[name].append(load([port], "--no-prepare", *ways[name], **options))
    return {name: {k: statistics.median(g[k] for g in got) for k in ("per_s", "p50_ms")}
            for name, got in seen.items()}


def compare_rates(title, got, baseline, targets):
    """targets: the least share of the baseline's rate, by protocol."""
    shares = {name: got[name]["per_s"] / got[baseline]["per_s"] for name in ("RESP", "HTTP")}
    RATES.add(title, *(f"{share:.2f} ×" for share in shares.values()), f"`{baseline}`",
              ", ".join(f"{name} {number(way['per_s'])}/s" for name, way in got.items()),
              "; ".join(verdict(f"{least} × by {name}", shares[name] >= least) for name, least in targets.items()))


@row
def inserts():
    """Single-row inserts by 256 clients, beside SET."""
    with cluster() as (c, _):
        ways = {"SET": SET, "RESP": ("-t", "sqlinsert"), "HTTP": ("-t", "sqlinsert", "--hrana")}
        compare_rates("Single-row inserts, 256 clients", in_turns(c, ways, clients=256), "SET",
                      {"RESP": 0.4, "HTTP": 0.2})


@row
def reads():
    """Reads by primary key by 256 clients, beside GET."""
    with cluster() as (c, leader):
        fill(leader.port, 100000)
        ways = {"GET": GET, "RESP": ("-t", "sqlselect"), "HTTP": ("-t", "sqlselect", "--hrana")}
        compare_rates("Reads by primary key, 256 clients", in_turns(c, ways, clients=256), "GET", {"RESP": 0.5})


@row
def latency():
    """The median latency of one client's inserts, beside SET."""
    with cluster() as (c, _):
        got = in_turns(c, {"SET": SET, "RESP": ("-t", "sqlinsert"), "HTTP": ("-t", "sqlinsert", "--hrana")}, clients=1,
                       seconds=measure.OPTIONS.seconds / 2)
    base, resp, http = (g["p50_ms"] for g in got.values())
    RATES.add("Median latency of an insert, 1 client", *(f"{ms / base:.2f} ×" for ms in (resp, http)), "`SET`",
              f"SET {base:.2f} ms", verdict("1.3 × by RESP", resp <= 1.3 * base))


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
    rates = list(map(statistics.median, zip(*ours)))
    RATES.add("Inserts by 32 writers", *(f"{number(per_s)}/s" for per_s in rates),
              f'dqlite: {number(rate)}/s, and {100 * locked:.0f} % of its attempts fail as "locked"', "",
              verdict('10 ×, and no "locked"', min(rates) >= 10 * rate))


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
    """The p99 of 5,000 GETs and SETs a second beside CREATE INDEX, and beside an endless query."""
    with cluster() as (c, leader):
        add_rows(leader, "large", measure.OPTIONS.index_rows, 16)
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
    usual, indexing, querying = map(statistics.median, seen.values())
    LIMITS.add(f"p99 of 5,000 key commands a second beside `CREATE INDEX` on {measure.OPTIONS.index_rows:,} rows, "
               f"which takes {statistics.median(took_s):.1f} s", f"{indexing:.1f} ms; alone {usual:.1f} ms",
               verdict("3 times", indexing < 3 * usual))
    LIMITS.add("The same beside an endless query", f"{querying:.1f} ms", verdict("3 times", querying < 3 * usual))


@row
def memory():
    """A database of three times state-memory: random reads and updates, and a scan on every node. The bound
    is state-memory above what a node needs for the same requests on a database of 19 MB."""
    megabytes, size = measure.OPTIONS.megabytes, 900
    peaks = []
    for n in 20000, 3 * (megabytes << 20) // 1000:
        with cluster("--state-memory", f"{megabytes}mb") as (c, leader):
            add_rows(leader, "bench_rows", n, size, step=4000)
            selects, updates = (load([leader.port], "-t", name, "--no-prepare", keys=n, size=size)["per_s"]
                                for name in ("sqlselect", "sqlupdate"))
            for node in c.nodes:
                node.call("SQL.QUERY", "SELECT sum(length(data)) FROM bench_rows")
            peaks.append(max(node.rss(is_peak=True) for node in c.nodes) >> 20)
    LIMITS.add(f"A database of {n * 1000 >> 20} MB with a `state-memory` of {megabytes} MB",
               f"{number(selects)} random reads or {number(updates)} updates a second. Peak memory of a node: "
               f"{peaks[1]} MB; with a database of 19 MB, {peaks[0]} MB",
               verdict("grows by less than `state-memory`", peaks[1] - peaks[0] <= megabytes))


def median_ms(conn, commands):
    took = []
    for words in commands:
        began = time.monotonic()
        conn.call(*words)
        took.append(time.monotonic() - began)
    return 1000 * statistics.median(took)


def start_ms(c, node):
    """The median time from the start of a follower until it answers a query."""
    took = []
    for _ in range(measure.OPTIONS.runs):
        node.stop()
        began = time.monotonic()
        node.start().wait_listening()
        node.call("SQL.QUERY", "DATABASE", "template", "SELECT * FROM notes")
        took.append(time.monotonic() - began)
        c.settle()
    return 1000 * statistics.median(took)


@row
def databases():
    """Many named databases with one table each: the times to create one and to start a node, and the memory."""
    from replies import write_all
    n, megabytes = measure.OPTIONS.databases, measure.OPTIONS.megabytes
    names = [f"tenant-{i * 7919 % n}" for i in range(n)]
    with cluster("--state-memory", f"{megabytes}mb") as (c, leader), contextlib.closing(leader.conn()) as conn:
        follower = c.prevent_elections().followers()[0]
        conn.call("SQL.DATABASE", "CREATE", "template")
        conn.call("SQL.EXEC", "DATABASE", "template", "CREATE TABLE notes AS SELECT 'hello' AS text")
        start_before, rss_before = start_ms(c, follower), leader.rss()
        with ThreadPoolExecutor(128) as pool:
            list(pool.map(lambda part: write_all(leader, (("SQL.DATABASE", "CREATE", name, "FROM", "template")
                                                          for name in names[part::128])), range(128)))
        write_all(leader, (("SQL.QUERY", "DATABASE", name, "SELECT * FROM notes") for name in names))
        write_all(leader, (("SQL.EXEC", "DATABASE", name, "INSERT INTO notes VALUES ('x')") for name in names[::20]))
        grown = leader.rss(is_peak=True) - rss_before >> 20
        set_ms = median_ms(conn, (("SET", i, "v") for i in range(500)))
        create_ms = median_ms(conn, (("SQL.DATABASE", "CREATE", f"{name}.new") for name in names[:500]))
        start_after = start_ms(c, follower)
    LIMITS.add(f"`SQL.DATABASE CREATE` beside {n:,} databases", f"{create_ms:.2f} ms; `SET` {set_ms:.2f} ms",
               verdict("3 times", create_ms < 3 * set_ms))
    LIMITS.add(f"Start of a node with {n:,} databases, until its first query",
               f"{start_after:.0f} ms; with one, {start_before:.0f} ms",
               verdict("100 ms more", start_after < start_before + 100))
    LIMITS.add(f"Creating and reading {n:,} databases with a `state-memory` of {megabytes} MB",
               f"the peak memory of the leader grows by {grown} MB",
               verdict("`state-memory` plus 64 MB", grown <= megabytes + 64))


@contextlib.contextmanager
def copying(node, took_s):
    def work():
        while not is_over.is_set():
            began = time.monotonic()
            node.call("SQL.DATABASE", "CREATE", "copy", "FROM", "default")
            took_s.append(time.monotonic() - began)
            node.call("SQL.DATABASE", "DROP", "copy")
    is_over = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        worker = pool.submit(work)
        try:
            yield
        finally:
            is_over.set()
        worker.result()


@row
def copies():
    """The p99 of 5,000 GETs and SETs a second while a database of twice state-memory is copied and dropped."""
    megabytes, took_s, seen = measure.OPTIONS.megabytes, [], ([], [])
    with cluster("--state-memory", f"{megabytes}mb") as (c, leader):
        add_rows(leader, "large", 2 * (megabytes << 20) // 1000, 900, step=4000)
        load([leader.port], "-t", "get", requests=1)
        for background, p99s in zip((contextlib.nullcontext(), copying(leader, took_s)), seen):
            c.same_digest()
            with background:
                p99s += [load([leader.port], "--mix", "get,set", "--no-prepare", rate=5000)["p99_ms"]
                         for _ in range(measure.OPTIONS.runs)]
    usual, beside_copy = map(statistics.median, seen)
    LIMITS.add(f"p99 of 5,000 key commands a second while a database of {2 * megabytes} MB is copied, which takes "
               f"{statistics.median(took_s):.1f} s", f"{beside_copy:.1f} ms; alone {usual:.1f} ms",
               verdict("100 ms", beside_copy < 100))


def run(argv):
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("rows", nargs="*", metavar="ROW", help=", ".join(ROWS))
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--runs", type=int, default=3, help="turns of each load")
    p.add_argument("--seconds", type=float, default=2, help="of one turn")
    p.add_argument("--megabytes", type=int, default=128, help="state-memory of the rows memory, databases and copies")
    p.add_argument("--databases", type=int, default=100000, help="of the row databases")
    p.add_argument("--index-rows", type=int, default=1000000, help="of the table in the row beside")
    options = measure.OPTIONS = p.parse_args(argv)
    options.bench = os.path.join(options.build, "holdfast")
    os.environ["HOLDFASTD"] = os.path.join(options.build, "holdfastd")
    for name in set(options.rows) - set(ROWS):
        p.error(f"no row {name}")
    for name in options.rows or ROWS:
        ROWS[name]()
    return {"sql": RATES, "sql-limits": LIMITS}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
