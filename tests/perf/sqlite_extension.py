#!/usr/bin/env python3
"""Measure the SQLite extension on three nodes, beside keys, SQL.EXEC, PostgreSQL and a local file in the same run.

  tests/perf/sqlite_extension.py [--build DIR] [PART ...]     measure these parts, or all (about four minutes)

docs/internals/tuning.md describes the method. Any error of a client ends the run. Exit status 1: an aim was missed."""
import argparse
import contextlib
import functools
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from statistics import median
from typing import Any

from page import Table, number, show, verdict
from wan import Wan

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cluster"))

ROWS = 10000  # as in sqlite_load.c
AIMS = Table("Measurement", "Extension", "Compared with", "Ratio", "Target")
DJANGO = Table("Django page", "Extension", "Local SQLite file", "PostgreSQL with a standby")
Turn = list[list[float]]  # by process: the milliseconds of each operation


class Clients:
    """Processes that repeat one operation at the same time."""

    def __init__(self, command: Sequence[str], env: dict[str, str], n: int = 1) -> None:
        self.command, self.env, self.operations = command, env, 0
        self.turns: list[Turn] = []
        self.processes: list[Any] = [
            subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            for _ in range(n)]

    def close(self) -> None:
        while self.processes:
            self.processes.pop().communicate()

    def run(self, seconds: float = 0) -> Turn:
        """Each process executes at least one operation."""
        for process in self.processes:
            print(seconds, file=process.stdin, flush=True)
        turn = [[int(ns) / 1e6 for ns in process.stdout.readline().split()] for process in self.processes]
        assert all(turn), f"{self.command} failed"
        self.operations += sum(map(len, turn))
        return turn

    def latencies(self) -> list[float]:
        return [median(ms for process in turn for ms in process) for turn in self.turns]

    def rates(self) -> list[float]:
        """Counts until the first process stops, because the others may then sleep in their busy handlers."""
        rates = []
        for turn in self.turns:
            ends = [list(itertools.accumulate(process)) for process in turn]
            until_ms = min(process[-1] for process in ends)
            rates.append(1000 * sum(ms <= until_ms for process in ends for ms in process) / until_ms)
        return rates

    def latency(self) -> str:
        ms = median(self.latencies())
        return f"{ms * 1000:.0f} µs" if ms < 1 else f"{ms:.3g} ms"

    def rate(self) -> str:
        return f"{number(median(self.rates()))}/s"

    def longest_ms(self) -> float:
        return max(max(process) for turn in self.turns for process in turn)

    def peak_mb(self) -> float:
        status = pathlib.Path(f"/proc/{self.processes[0].pid}/status").read_text()
        return int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) * 1024 / 1e6


def ratio(ours: list[float], theirs: list[float]) -> float:
    return median(a / b for a, b in zip(ours, theirs))


def psql(port: int, sql: str) -> str:
    return subprocess.check_output(["psql", "-XAtq", postgres_uri(port), "-c", sql], text=True).strip()


def postgres_uri(port: int) -> str:
    return f"postgresql://postgres@127.0.0.1:{port}/postgres"


@contextlib.contextmanager
def postgres_server(has_standby: bool, settings: str = "") -> Iterator[int]:
    """Yields the port of a primary whose commits are synced on it, and on its standby."""
    from harness import free_ports, wait_for
    programs, port = subprocess.check_output(["pg_config", "--bindir"], text=True).strip(), free_ports(2)
    user = "postgres" if os.getuid() == 0 else None  # PostgreSQL does not run as root
    with tempfile.TemporaryDirectory(prefix="holdfast-perf-postgres-") as folder, contextlib.ExitStack() as stack:
        def start(line: str) -> "subprocess.Popen[bytes]":
            return subprocess.Popen(f"{programs}/{line}".split(), user=user, cwd=folder, stdout=subprocess.DEVNULL)

        def serve(name: str, at: int) -> None:
            server = stack.enter_context(start(
                f"postgres -D {name} -h 127.0.0.1 -p {at} --unix_socket_directories= --log_min_messages=panic "
                f"--fsync=on --synchronous_commit=on --synchronous_standby_names={'*' * has_standby} {settings}"))
            stack.callback(server.send_signal, signal.SIGQUIT)
            wait_for(name, lambda: start(f"pg_isready -d {postgres_uri(at)}").wait() == 0)

        if user:
            shutil.chown(folder, user)
        assert start("initdb -A trust -U postgres -E UTF8 --no-locale primary").wait() == 0
        serve("primary", port)
        if has_standby:
            assert start(f"pg_basebackup -d {postgres_uri(port)} -c fast -R -D standby").wait() == 0
            serve("standby", port + 1)
            wait_for("replication", lambda: psql(port, "SELECT sync_state FROM pg_stat_replication") == "sync")
        yield port


class Bench(contextlib.ExitStack):
    """The servers and clients of a run. All clients of Holdfast use the leader."""

    def start(self, options: argparse.Namespace) -> None:
        from extension import environment
        from harness import Cluster
        self.options, self.cluster = options, self.enter_context(Cluster(3))
        self.leader = self.cluster.leader()
        self.preloaded = environment(self.leader, HOLDFAST_LINKS=self.cluster.dir)
        self.plain = environment(self.leader, preload=False)
        self.program = f"{self.cluster.dir}/sqlite_load"
        subprocess.run(["cc", "-O2", "-o", self.program, HERE / "sqlite_load.c", "-lsqlite3", "-lhiredis", "-lpq"],
                       check=True)

    @functools.cached_property
    def postgres(self) -> int:
        return self.enter_context(postgres_server(has_standby=True))

    def clients(self, command: Sequence[str], env: dict[str, str], n: int = 1) -> Clients:
        return self.enter_context(contextlib.closing(Clients(command, env, n)))

    def extension(self, operation: str, database: str, n: int = 1) -> Clients:
        return self.clients([self.program, operation, f"file:{database}?vfs=holdfast"], self.preloaded, n)

    def baseline(self, operation: str, target: object) -> Clients:
        return self.clients([self.program, operation, str(target)], self.plain)

    def create(self, database: str, rows: int = ROWS, size: int = 100, step: int = 2000) -> str:
        self.leader.call("SQL.DATABASE", "CREATE", database)
        self.leader.call("SQL.EXEC", "DATABASE", database, "CREATE TABLE items(id INTEGER PRIMARY KEY, data TEXT)")
        for first in range(0, rows, step):
            self.leader.call("SQL.EXEC", "DATABASE", database,
                             f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n LIMIT {step}) "
                             f"INSERT INTO items SELECT i, hex(randomblob({size // 2})) FROM n")
        return database

    def alternate(self, *ways: Clients) -> None:
        for way in ways:
            way.run(2 * self.options.seconds)  # fills the caches
        for turn in range(self.options.turns):
            for way in ways[::-1 if turn % 2 else 1]:
                way.turns.append(way.run(self.options.seconds))
        print("longest operations:", ", ".join(f"{way.longest_ms():.0f} ms" for way in ways), file=sys.stderr)

    def round_trips(self, way: Clients) -> float:
        """Counts in a further turn how often the process connects, or receives after it has sent."""
        log = pathlib.Path(self.cluster.dir, "calls")
        with subprocess.Popen(["strace", "-o", log, "-s0", "-e", "trace=connect,sendto,recvfrom", "-p",
                               str(way.processes[0].pid)], stderr=subprocess.PIPE, text=True) as tracer:
            try:
                assert tracer.stderr and "attached" in tracer.stderr.readline(), "strace cannot attach"
                n = len(way.run(self.options.seconds)[0])
            finally:
                tracer.terminate()
                tracer.communicate()
        calls = "".join(line[0] for line in log.read_text().splitlines() if "EAGAIN" not in line)
        return round((calls.count("c") + calls.count("sr")) / n, 1)

    def describe(self, way: Clients) -> str:
        n = self.round_trips(way)
        return f"{way.latency()}, {n:g} round trip{'s' * (n != 1)}"

    def log_bytes(self, way: Clients) -> float:
        before: int = self.leader.counter("journal_bytes_total")
        n = len(way.run(4 * self.options.seconds)[0])
        return (int(self.leader.counter("journal_bytes_total")) - before) / n


def add_latency(b: Bench, title: str, ours: Clients, theirs: Clients, baseline: str, aim: float) -> None:
    times = ratio(ours.latencies(), theirs.latencies())
    AIMS.add(title, b.describe(ours), baseline, f"{times:.2f} ×", verdict(f"{aim} ×", times <= aim))


def read(b: Bench) -> None:
    b.leader.call("MSET", *(word for i in range(ROWS) for word in (f"key:{i}", os.urandom(100))))
    ours, theirs = b.extension("read", b.create("one")), b.baseline("redis-get", b.leader.port)
    b.alternate(ours, theirs)
    add_latency(b, "A cached read by primary key", ours, theirs, f"`GET`: {theirs.latency()}", 1.2)


def reads(b: Bench) -> None:
    psql(b.postgres, "CREATE TABLE items(id integer PRIMARY KEY, data text); "
                     f"INSERT INTO items SELECT generate_series(0, {ROWS - 1}), repeat('x', 100)")
    psql(b.postgres, "VACUUM ANALYZE items")
    ours, theirs = b.extension("reads", b.create("twenty")), b.baseline("postgres-reads", postgres_uri(b.postgres))
    b.alternate(ours, theirs)
    add_latency(b, "20 such reads in one transaction", ours, theirs, f"PostgreSQL: {b.describe(theirs)}", 0.2)


def insert(b: Bench) -> None:
    b.create("statements")  # the names have equal lengths, because they are in the log
    ours, theirs = b.extension("insert", b.create("page-diffs")), b.baseline("redis-insert", b.leader.port)
    b.alternate(ours, theirs)
    add_latency(b, "One insert", ours, theirs, f"`SQL.EXEC`: {theirs.latency()}", 1.5)
    size, base = b.log_bytes(ours), b.log_bytes(theirs)
    AIMS.add("Its size in the log", f"{size:.0f} bytes", f"`SQL.EXEC`: {base:.0f} bytes", f"{size / base:.2f} ×",
             verdict("1 ×", size <= base))


def writers(b: Bench) -> None:
    b.leader.call("SQL.EXEC", "CREATE TABLE counter AS SELECT 0 AS n")
    eight, one = b.extension("increment", "default", 8), b.extension("increment", "default")
    b.alternate(eight, one)
    stored = b.leader.call("SQL.QUERY", "SELECT n FROM counter")
    assert stored[stored.index(b"rows") + 1] == [[eight.operations + one.operations]], stored
    commits = [sum(map(len, process)) for process in zip(*eight.turns)]
    times = ratio(eight.rates(), one.rates())
    AIMS.add("Immediate transactions of 8 processes on one row",
             f"{eight.rate()}, no error, {min(commits):,} to {max(commits):,} commits each",
             f"one process: {one.rate()}", f"{times:.2f} ×",
             f"{verdict('0.5 ×', times >= 0.5)}; {verdict('shares within 5 %', max(commits) <= 1.05 * min(commits))}")


def connect(b: Bench) -> None:
    ours = b.extension("reopen", b.create("opened"))
    b.alternate(ours)
    n = b.round_trips(ours)
    AIMS.add("A new connection and its first query, in a warm process", f"{ours.latency()}, {n:g} round trips", "", "",
             verdict("2 round trips", n <= 2))


def django(b: Bench) -> None:
    from extension import PYTHON, link

    def sqlite(path: str) -> dict[str, object]:
        # psycopg2 prepares no statements either.
        return {"ENGINE": "django.db.backends.sqlite3", "NAME": path,
                "OPTIONS": {"timeout": 30, "cached_statements": 0}}

    def start(mode: str, n: int = 1) -> list[Clients]:
        return [b.clients([PYTHON, str(HERE / "sqlite_django.py"), mode, json.dumps(database)], env, n)
                for database, env in databases]

    b.leader.call("SQL.DATABASE", "CREATE", "blog")
    databases = [(sqlite(link(b.cluster.dir, "blog")), b.preloaded), (sqlite(f"{b.cluster.dir}/local.db"), b.plain),
                 ({"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres",
                   "HOST": "127.0.0.1", "PORT": b.postgres}, b.plain)]
    for way in start("create"):
        way.run()
    for mode, title in ("autocommit", "Autocommit"), ("atomic", "`ATOMIC_REQUESTS`"):
        ours, local, postgres = start(mode)
        b.alternate(ours, local, postgres)
        DJANGO.add(f"{title}, 1 process", b.describe(ours), local.latency(), b.describe(postgres))
        ways = start(mode, 4)
        b.alternate(*ways)
        DJANGO.add(f"{title}, 4 processes", *(way.rate() for way in ways))


def bounded(b: Bench) -> None:
    """The Django page on another cluster, whose nodes and clients are all 0.5 ms apart."""
    from extension import PYTHON, environment, link
    from harness import Cluster, free_ports

    def start(mode: str, level: str) -> Clients:
        database = {"ENGINE": "django.db.backends.sqlite3", "NAME": path, "OPTIONS": {"timeout": 30}}
        return stack.enter_context(contextlib.closing(Clients(
            [PYTHON, str(HERE / "sqlite_django.py"), mode, json.dumps(database)],
            environment(cluster, HOLDFAST_SERVER=f"127.0.0.1:{port}", HOLDFAST_SQLITE_NODES="given",
                        HOLDFAST_SQLITE_CONSISTENCY=level))))

    with contextlib.ExitStack() as stack:
        wan, cluster = stack.enter_context(Wan()), Cluster(3)
        wan.place(cluster.nodes, 0.5)
        leader, port = stack.enter_context(cluster).leader(), free_ports(1)
        wan.start_relay(leader, None, 0.5, [f"{port}:{leader.port}"])
        leader.call("SQL.DATABASE", "CREATE", "blog")
        path = link(cluster.dir, "blog")
        start("create", "linearizable").run()
        ours, theirs = start("autocommit", "bounded:50"), start("autocommit", "linearizable")
        b.alternate(ours, theirs)
        add_latency(b, "The Django page with `bounded:50`, at round trips of 0.5 ms", ours, theirs,
                    f"linearizable: {b.describe(theirs)}", 0.6)


def scan(b: Bench) -> None:
    b.create("large", b.options.megabytes * 1000, 980)  # four rows fill a page of 4,000 bytes
    rates, peaks = [], []
    for _ in range(3):
        client = b.extension("scan", "large")
        rates.append(1000 * b.options.megabytes / client.run()[0][0])
        peaks.append(client.peak_mb())
        client.close()
    AIMS.add(f"A scan of {b.options.megabytes:,} MB by a new process",
             f"{median(rates):.0f} MB/s (slowest: {min(rates):.0f}), peak memory {max(peaks):.0f} MB", "", "",
             f"{verdict('100 MB/s', median(rates) >= 100)}; {verdict('100 MB', max(peaks) <= 100)}")


PARTS: dict[str, Callable[[Bench], None]] = {
    part.__name__: part for part in (read, reads, insert, writers, connect, django, bounded, scan)}


def run(argv: Sequence[str]) -> dict[str, Table]:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("parts", nargs="*", metavar="PART", help=", ".join(PARTS))
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--turns", type=int, default=10, help="of each load")
    p.add_argument("--seconds", type=float, default=0.4, help="of one turn")
    p.add_argument("--megabytes", type=int, default=1000, help="of the scan")
    p.add_argument("--smoke", action="store_true", help="test the script with tiny lengths and sizes")
    options = p.parse_args(argv)
    if options.smoke:
        options.turns, options.seconds, options.megabytes = 1, 0.05, 4
    os.environ["HOLDFASTD"] = os.path.join(options.build, "holdfastd")  # the harness reads it when it is imported
    for name in set(options.parts) - set(PARTS):
        p.error(f"there is no part {name}")
    with Bench() as b:
        b.start(options)
        for name, part in PARTS.items():
            if name in options.parts or not options.parts:
                part(b)
        assert b.cluster.leader() is b.leader, "the leader has changed"
    return {"extension": AIMS, "django": DJANGO}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
