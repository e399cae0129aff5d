"""The systems that wide.py and applications.py compare, and their measurement in paired turns.

A turn costs the processor time of all threads of the servers until they are idle again. Programs that do a server's
work count too: the tool, and a process that runs SQLite. Holdfast commits to its database at the end of each turn,
instead of every second, so that this cost is included, and does not depend on how busy the machine is. Redis has
`appendfsync always`, and never rewrites its file. SQLite has a WAL and synchronous=FULL. A ratio is the median of the
pairs of turns; above 1, Holdfast needs more."""
import argparse
import contextlib
import ctypes
import fnmatch
import json
import os
import pathlib
import resource
import shutil
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from statistics import median
from typing import Any, NamedTuple

from page import Table, number, show, verdict
from pairs import RELEASE_SHARE, installed
from sqlite_extension import postgres_server, psql

import extension
from harness import CLEAN, HOLDFAST, HOLDFASTD, PATIENCE, Cluster, Conn, Remote, Skip, at, wait_for
from hrana_wire import CLOSE, execute
from real_redis import redis_server

RATIO_LISTED = 3
IDLE_S, IDLE_SHARE = 0.02, 0.05  # an idle server uses less than this share of a processor for so long
WARM_MB = 300  # until a node has journal files to reuse, it fills each new one with zeros


def processor_s(pid: int) -> float:
    """Of all threads, also those that have ended, and of the running children."""
    clock = ctypes.c_int()
    with contextlib.suppress(OSError):  # a child may end meanwhile
        if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0:
            children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
            return time.clock_gettime(clock.value) + sum(processor_s(int(child)) for child in children)
    return 0


class Session(Conn):
    """Runs SQL. The clients of both servers are equally small, because their time delays a transaction's commit."""

    def execute(self, sql: str) -> None:
        raise NotImplementedError

    def transact(self, statements: Sequence[str]) -> None:
        """Waits for the reply to each statement, as an ORM does."""
        raise NotImplementedError


class HranaSession(Session):
    baton = None

    def post(self, *requests: dict[str, Any]) -> None:
        body = json.dumps({"baton": self.baton, "requests": requests}).encode()
        self.raw(b"POST /v3/pipeline HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
        head = b"".join(iter(lambda: self.file.readline() or b"\r\n", b"\r\n")).lower()
        assert head, "the connection was closed"
        answer = json.loads(self.file.read(int(head.split(b"content-length:")[1].split()[0])))
        assert "results" in answer and all(result["type"] == "ok" for result in answer["results"]), answer
        self.baton = answer["baton"]

    def execute(self, sql: str) -> None:
        self.post(execute(sql), CLOSE)

    def transact(self, statements: Sequence[str]) -> None:
        for sql in "BEGIN IMMEDIATE", *statements:
            self.post(execute(sql))
        self.execute("COMMIT")


class PostgresSession(Session):
    def __init__(self, port: int) -> None:
        super().__init__(port)
        self.ask(b"", struct.pack("!HH", 3, 0) + b"user\0postgres\0\0")

    def ask(self, kind: bytes, body: bytes) -> None:
        self.raw(kind + struct.pack("!I", 4 + len(body)) + body)
        while kind != b"Z":
            kind, size = struct.unpack("!cI", self.file.read(5))
            body = self.file.read(size - 4)
            assert kind != b"E", body

    def execute(self, sql: str) -> None:
        self.ask(b"Q", sql.encode() + b"\0")

    def transact(self, statements: Sequence[str]) -> None:
        for sql in "BEGIN", *statements, "COMMIT":
            self.execute(sql)


class Side(contextlib.ExitStack):
    """A system. Each one has only the methods of the rows in which it takes part."""
    port = 0  # for Redis' protocol

    def __init__(self) -> None:
        super().__init__()
        self.folder = self.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-perf-"))
        self.pids: list[int] = []
        self.tools_s = 0.0
        self.data: Any = ()  # what wide.py has loaded

    def start(self) -> None:
        pass

    def call(self, *words: Any) -> Any:
        return Remote(self.port).call(*words)

    def bench(self, commands: str, *options: Any) -> dict[str, Any]:
        """A request is all lines of `commands`."""
        run = subprocess.run([HOLDFAST, "bench", "--json", "--server", f"127.0.0.1:{self.port}", *map(str, options),
                              "--define", f"row={commands}", "-t", "row"], capture_output=True, text=True, env=CLEAN)
        assert run.returncode == 0, run.stderr + run.stdout
        return dict(json.loads(run.stdout))

    def processor_s(self) -> float:
        return self.tools_s + sum(map(processor_s, self.pids))

    def log_size(self) -> tuple[int, int]:
        """Entries and bytes so far."""
        return 0, 0

    def settle(self) -> None:
        def is_idle() -> bool:
            before = self.processor_s()
            time.sleep(IDLE_S)
            return self.processor_s() - before < IDLE_SHARE * IDLE_S
        wait_for("the servers to be idle", is_idle, 4 * PATIENCE, every=0)

    @contextlib.contextmanager
    def counted(self, program: extension.Program) -> Iterator[extension.Program]:
        self.pids.append(program.proc.pid)
        try:
            yield program
        finally:
            self.pids.remove(program.proc.pid)
            program.__exit__(None, None, None)  # the end of a load is an exception, for which it would print its log


class Holdfast(Side):
    def __init__(self, build: str, nodes: int, is_forwarded: bool) -> None:
        super().__init__()
        self.build, self.is_forwarded = os.path.abspath(build), is_forwarded
        self.cluster = Cluster(nodes, binary=f"{self.build}/holdfastd").with_sql()
        self.settled_index = ""

    def start(self) -> None:
        self.leader = self.enter_context(self.cluster).prevent_elections().leader()
        self.node = self.cluster.followers()[0] if self.is_forwarded else self.leader
        self.port, self.pids = self.node.port, [node.proc.pid for node in self.cluster.nodes]
        self.bench("SET warm __data__", "-d", 50000, "-c", 8, "-n", 20 * WARM_MB, "--time", 600)
        self.call("DEL", "warm")

    def log_size(self) -> tuple[int, int]:
        return self.leader.status()["last_index"], self.leader.counter("journal_bytes_total")

    def settle(self) -> None:
        super().settle()
        if self.leader.info()["raft_applied_index"] != self.settled_index:
            self.leader.call("CONFIG", "SET", "commit-interval", 10)
            for node in self.cluster.nodes:
                wait_for("the commit", lambda: node.info("persistence")["rdb_changes_since_last_save"] == "0",
                         4 * PATIENCE)
            self.leader.call("CONFIG", "SET", "commit-interval", 60000)
            self.settled_index = self.leader.info()["raft_applied_index"]
            super().settle()

    def tool(self, *words: str) -> None:
        def children_s() -> float:
            return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

        before = children_s()
        run = subprocess.run([f"{self.build}/holdfast", *words, *at(self.node), "--quiet"], cwd=self.folder, env=CLEAN,
                             stdin=subprocess.DEVNULL, capture_output=True, text=True)
        self.tools_s += children_s() - before
        assert run.returncode == 0, run.stderr

    def session(self) -> Session:
        return HranaSession(self.node.sql_port)

    @contextlib.contextmanager
    def sqlite(self) -> Iterator[extension.Connection]:
        """A process with the extension, connected to a new database."""
        library = f"{self.build}/libholdfast-sqlite.so"
        if not os.path.exists(library):
            raise Skip(f"there is no {library}")
        self.call("SQL.DATABASE", "CREATE", "scratch")
        try:
            with self.counted(extension.Program(self.node, LD_PRELOAD=library, HOLDFAST_SQLITE_NODES="given")) as p:
                yield p.connect(extension.uri("scratch"))
        finally:
            self.call("SQL.DATABASE", "DROP", "scratch")


class Redis(Side):
    def start(self) -> None:
        conn = self.enter_context(redis_server(installed("redis-newest"), [
            "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0",
            "--enable-debug-command", "local"]))
        self.port = conn.sock.getpeername()[1]
        self.pids = [int(Remote(self.port).info("server")["process_id"])]


class PostgreSQL(Side):
    def start(self) -> None:
        if not shutil.which("pg_config") or not shutil.which("psql"):
            raise Skip("it needs the packages postgresql and libpq-dev")
        self.sql_port = self.enter_context(postgres_server(has_standby=False))
        self.pids = [int(psql(self.sql_port, "SELECT pg_read_file('postmaster.pid')").split()[0])]

    def session(self) -> Session:
        return PostgresSession(self.sql_port)


class SQLite(Side):
    @contextlib.contextmanager
    def sqlite(self) -> Iterator[extension.Connection]:
        if not os.path.exists(extension.LIBRARY):
            raise Skip(f"there is no {extension.LIBRARY}")
        with tempfile.TemporaryDirectory(dir=self.folder) as folder, \
                self.counted(extension.Program([], preload=False)) as program:
            db = program.connect(f"{folder}/local.db")
            db.script("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")
            yield db


class Work(NamedTuple):
    operations: int
    seconds: float


# For a side and the greatest length of a turn, it yields each turn as a function. Only that function is measured.
Turns = Generator[Callable[[], Work], None, None]
Load = Callable[[Any, float], Turns]


class Row(NamedTuple):
    load: Load
    peer: type[Side] = Redis


class Cost(NamedTuple):
    """Of one operation."""
    processor_us: float
    wall_us: float
    entries: float
    log_bytes: float


def timed(action: Callable[[], int]) -> Callable[[], Work]:
    """`action` returns its number of operations."""
    def turn() -> Work:
        began = time.monotonic()
        return Work(action(), time.monotonic() - began)
    return turn


def take_turn(side: Side, turns: Turns) -> Cost:
    turn = next(turns)
    side.settle()
    log, before_s = side.log_size(), side.processor_s()
    n, seconds = turn()
    used_s = side.processor_s() - before_s
    growth = [(new - old) / n for new, old in zip(side.log_size(), log)]  # without the entries of `settle`
    before_s = side.processor_s()
    side.settle()
    return Cost(1e6 * (used_s + side.processor_s() - before_s) / n, 1e6 * seconds / n, *growth)


def in_turns(load: Load, sides: Sequence[Side], options: argparse.Namespace) -> list[list[Cost]]:
    seen: list[list[Cost]] = [[] for _ in sides]
    with contextlib.ExitStack() as stack:
        turns = [stack.enter_context(contextlib.closing(load(side, options.seconds))) for side in sides]
        for turn in range(options.turns):
            for i in range(len(sides))[::-1 if turn % 2 else 1]:
                seen[i].append(take_turn(sides[i], turns[i]))
    return seen


def figure(value: float) -> str:
    return number(value) if value >= 100 else f"{value:.3g}" if value >= 0.001 else "0"


def summary(ratios: dict[str, tuple[float, float]], is_baseline: bool) -> Table:
    rows = Table("", "Processor time", "Wall time")
    measures = [{name: pair[i] for name, pair in ratios.items()} for i in range(2)]

    def above(limit: float, of: dict[str, float]) -> str:
        return ", ".join(f"{name} {figure(of[name])}" for name in sorted(of, key=lambda n: -of[n]) if of[name] > limit)

    rows.add(f"Median of {len(ratios)} ratios", *(f"{median(of.values()):.2f}" for of in measures))
    if is_baseline:
        slower = [above(1 / RELEASE_SHARE, of) for of in measures]
        rows.add(verdict(f"No rate below {RELEASE_SHARE}", not slower[1]), *slower)
    else:
        rows.add(f"Above {RATIO_LISTED}", *(above(RATIO_LISTED, of) for of in measures))
    return rows


def parse(doc: str, rows: dict[str, Row]) -> argparse.Namespace:
    p = argparse.ArgumentParser(description=f"{doc}\n\n{__doc__}", formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("names", nargs="*", metavar="ROW", default=["*"], help=f"names or patterns: {', '.join(rows)}")
    p.add_argument("--baseline", metavar="DIR", help="folder of another release build, which is then every row's peer")
    p.add_argument("--nodes", type=int, default=1, help="of Holdfast; the processor time is that of all")
    p.add_argument("--follower", action="store_true", help="the clients use a follower of at least three nodes")
    p.add_argument("--turns", type=int, default=3, help="of each side for each row")
    p.add_argument("--seconds", type=float, default=1, help="greatest length of a turn")
    options = p.parse_args()
    if options.nodes < 1 or options.turns < 1 or options.seconds < 0.1:
        p.error("--nodes and --turns must be positive, and --seconds at least 0.1")
    for program in HOLDFASTD, HOLDFAST, *([f"{options.baseline}/holdfastd"] if options.baseline else []):
        if not os.access(program, os.X_OK):
            p.error(f"there is no program {program}")
    for pattern in options.names:
        if not fnmatch.filter(rows, pattern):
            p.error(f"no row matches {pattern}; --help lists them")
    options.names = [name for name in rows if any(fnmatch.fnmatch(name, pattern) for pattern in options.names)]
    options.nodes = max(options.nodes, 3 * options.follower)
    return options


def compare(doc: str, rows: dict[str, Row]) -> int:
    """The main function of a script. Returns 1 if a row failed, or if a rate fell below that of the baseline."""
    options, ratios, failed = parse(doc, rows), {}, []
    table = Table("Row", "Peer", "Processor µs", "Peer's", "Ratio", "Wall µs", "Peer's", "Ratio", "Log entries",
                  "Log bytes")
    with contextlib.ExitStack() as stack:
        def start(side: Side) -> Side:
            stack.enter_context(side).start()
            return side

        def holdfast(build: str) -> Side:
            return start(Holdfast(build, options.nodes, options.follower))

        ours, peers = holdfast(os.path.dirname(HOLDFASTD)), {}
        for name in options.names:
            kind = Holdfast if options.baseline else rows[name].peer
            try:
                if kind not in peers:
                    peers[kind] = holdfast(options.baseline) if options.baseline else start(rows[name].peer())
                these, those = in_turns(rows[name].load, [ours, peers[kind]], options)
            except Skip as e:
                table.add(name, f"skipped: {e}")
                continue
            except Exception as e:  # noqa: BLE001 - each client has its own errors
                failed.append(name)
                table.add(name, f"FAILED: {' '.join(repr(e).split())[:400]}")
                continue
            cpu, wall = ratios[name] = tuple(median(a[i] / b[i] for a, b in zip(these, those)) for i in range(2))
            a, b = (Cost(*map(median, zip(*costs))) for costs in (these, those))
            table.add(name, kind.__name__, figure(a.processor_us), figure(b.processor_us), f"{cpu:.2f}",
                      figure(a.wall_us), figure(b.wall_us), f"{wall:.2f}", figure(a.entries), figure(a.log_bytes))
    status = show({"rows": table, "summary": summary(ratios, bool(options.baseline)) if ratios else ""})
    if failed:
        print(f"these rows failed: {' '.join(failed)}", file=sys.stderr)
    return status or int(bool(failed))
