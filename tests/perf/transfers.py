#!/usr/bin/env python3
"""Measure the ways to run a transfer on three nodes, beside PostgreSQL with a synchronous standby.

  tests/perf/transfers.py [--build DIR] [--short] [PART ...]     about six minutes, or three with --short

ways      A transaction like that of TPC-B reads a balance, refuses an overdraft, updates an account, a teller and a
          branch, and inserts a row of history. On hot rows, all transactions use the same branch. It is sent as a CALL,
          as a batch whose read decides nothing, as an interactive transaction of three requests, and by pgbench as a
          PL/pgSQL function or as a script. Each client has one request in flight. It needs the package postgresql.
failures  The same call also queues a command, which fails in 1 % of the calls, or in none.
writer    Pipelined calls move an amount between two accounts. The result is the processor time of the thread hf-sql.

Each figure is the median of turns that alternate between the ways. Processor times are those of the servers. The
sums of the tables are verified at the end. Exit status 1: a target was missed."""
import argparse
import contextlib
import os
import random
import re
import selectors
import statistics
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any, NamedTuple

import measure
from machine import thread_ns
from page import FIGURES_HEAD, Table, number, show, verdict
from sqlite_extension import postgres_server, postgres_uri, psql

ACCOUNTS, BALANCE, AMOUNT_MAX = 100_000, 1_000_000, 5000
BRANCHES = {"hot": 1, "many": 1000}  # each has ten tellers
TRANSFERS = Table("Rows", "Clients", "`CALL`", "Batch", "Interactive", "PL/pgSQL", "pgbench script")
FIGURES = Table(*FIGURES_HEAD)
AIMS = Table()

TABLES = {"accounts": (ACCOUNTS, BALANCE), "tellers": (10 * BRANCHES["many"], 0), "branches": (BRANCHES["many"], 0)}
SCHEMA = ["CREATE TABLE history(account INTEGER, teller INTEGER, branch INTEGER, amount INTEGER, at TIMESTAMP)",
          *(sql for name, (n, balance) in TABLES.items() for sql in (
              f"CREATE TABLE {name}(id INTEGER PRIMARY KEY, balance BIGINT NOT NULL, filler TEXT)",
              f"WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < {n - 1}) "
              f"INSERT INTO {name} SELECT i, {balance}, '{'.' * 84}' FROM n"))]
SUMS = "SELECT (SELECT coalesce(sum(amount), 0) FROM history), " + ", ".join(
    f"(SELECT sum(balance - {balance}) FROM {name})" for name, (_, balance) in TABLES.items())

READ = "SELECT balance FROM accounts WHERE id = {a}"
WRITES = ["UPDATE accounts SET balance = balance + {n} WHERE id = {a}",
          "UPDATE tellers SET balance = balance + {n} WHERE id = {t}",
          "UPDATE branches SET balance = balance + {n} WHERE id = {b}",
          "INSERT INTO history VALUES ({a}, {t}, {b}, {n}, CURRENT_TIMESTAMP)"]


def bound(template: str) -> tuple[str, list[str]]:
    """Returns the statement with question marks, and the names of its arguments."""
    return re.sub("{.}", "?", template), re.findall("{(.)}", template)


def in_lua(template: str) -> str:
    sql, names = bound(template)
    return f"('{sql}', {', '.join(names)})"


LUA = f"""local app = {{}}
function app.transfer(a, t, b, n)
  local balance = sql.row{in_lua(READ)}.balance + n
  if balance < 0 then sql.fail('overdraft') end
  {' '.join('sql.exec' + in_lua(template) for template in WRITES)}
  return balance
end
function app.counted(a, t, b, n, key)
  sql.command('INCR', 'count:' .. key)
  return app.transfer(a, t, b, n)
end
function app.move(from, to, n)
  if sql.exec('UPDATE accounts SET balance = balance - ?1 WHERE id = ?2 AND balance >= ?1', n, from) == 0 then
    sql.fail('overdraft')
  end
  sql.exec('UPDATE accounts SET balance = balance + ? WHERE id = ?', n, to)
end
return app"""
PLPGSQL = ("CREATE FUNCTION transfer(a int, t int, b int, n int) RETURNS bigint LANGUAGE plpgsql AS $$ "
           "DECLARE result bigint; BEGIN SELECT balance + n INTO result FROM accounts WHERE id = a FOR UPDATE; "
           "IF result < 0 THEN RAISE 'overdraft'; END IF; {}; RETURN result; END $$").format(
               "; ".join(WRITES).format(a="a", t="t", b="b", n="n"))
PGBENCH = {"PL/pgSQL": ["SELECT transfer({a}, {t}, {b}, {n});"],
           "script": ["BEGIN;", READ + r" FOR UPDATE \gset", r"\if :balance + :n >= 0",
                      *(template + ";" for template in WRITES), r"\endif", "COMMIT;"]}


class Turn(NamedTuple):
    per_s: float
    processor_us: float

    def __str__(self) -> str:
        return f"{number(self.per_s)}/s, {number(self.processor_us)} µs"


def processor_ns(pids: Iterable[int], thread: str = "") -> dict[int, int]:
    """Omits the processes that have ended."""
    found = {}
    for pid in pids:
        with contextlib.suppress(FileNotFoundError):
            found[pid] = sum(ns for name, ns in thread_ns(pid) if thread in ("", name))
    return found


def spent_us(before: dict[int, int], thread: str = "") -> float:
    return sum(ns - before[pid] for pid, ns in processor_ns(before, thread).items()) / 1000


class Request:
    """Statements with integer arguments as SQL.RUN (src/common/pipeline/pipeline.c). One call of struct.pack encodes
    it, so that the client leaves the processor to the servers."""
    STREAM_BYTES = 50

    def __init__(self, *templates: str, closes: bool = True) -> None:
        self.names, texts, pending = [], [], b""
        for template in templates:
            sql, names = bound(template)
            pending += struct.pack(f"<6xI{len(sql)}sI", len(sql), sql.encode(), 13 * len(names))
            for name in names:
                texts.append(pending + b"\0\0\0\0\1")
                self.names.append(name)
                pending = b""
        size = 2 + self.STREAM_BYTES + sum(len(text) + 8 for text in texts) + len(pending)
        head = b"*2\r\n$7\r\nSQL.RUN\r\n$%d\r\n\1%c" % (size, closes)
        self.fields: list[Any] = [head, b"", *(field for text in texts for field in (text, 0)), pending + b"\r\n"]
        self.layout = struct.Struct(f"<{len(head)}s{self.STREAM_BYTES}s" + "".join(f"{len(text)}sq" for text in texts) +
                                    f"{len(pending) + 2}s")

    def encode(self, values: dict[str, int], stream: bytes = b"") -> bytes:
        self.fields[1], self.fields[3::2] = stream, [values[name] for name in self.names]
        return self.layout.pack(*self.fields)


CALL, COUNTED = Request("CALL transfer({a}, {t}, {b}, {n})"), Request("CALL counted({a}, {t}, {b}, {n}, {k})")
BATCH = Request("BEGIN IMMEDIATE", READ, *WRITES, "COMMIT")
BEGIN, UPDATES = Request("BEGIN IMMEDIATE", READ, closes=False), Request(*WRITES, closes=False)
COMMIT = Request("COMMIT")
# A way yields the requests of one transaction, and receives the payload or the error of each reply.
Exchange = Generator[bytes, bytes, None]
Way = Callable[[dict[str, int]], Exchange]


def single(request: Request, failures: float = 0) -> Way:
    def way(values: dict[str, int]) -> Exchange:
        values["k"] = random.random() < failures
        reply = yield request.encode(values)
        assert (b"not an integer" in reply) == values["k"], reply
    return way


def interactive(values: dict[str, int]) -> Exchange:
    reply = yield BEGIN.encode(values)
    assert struct.unpack("<q", reply[-8:])[0] + values["n"] >= 0, reply
    reply = yield UPDATES.encode(values, reply[1:])
    yield COMMIT.encode(values, reply[1:])


class Holdfast:
    def __init__(self, cluster: Any) -> None:
        self.cluster, self.leader, self.acknowledged = cluster, cluster.leader(), 0
        for sql in SCHEMA:
            self.leader.call("SQL.EXEC", sql)
        self.leader.call("SQL.EXEC", "CALL hf_deploy('transfers', ?)", LUA)
        self.leader.call("SET", "count:1", "text")

    def client(self, way: Way, branches: int, end: float) -> Exchange:
        while time.monotonic() < end:
            bits = random.getrandbits(96)
            values = {"a": bits % ACCOUNTS, "t": (bits >> 24) % (10 * branches), "b": (bits >> 48) % branches,
                      "n": (bits >> 72) % (2 * AMOUNT_MAX + 1) - AMOUNT_MAX, "k": 0}
            yield from way(values)
            self.acknowledged += not values["k"]

    def turn(self, way: Way, branches: int, clients: int, seconds: float) -> Turn:
        with selectors.DefaultSelector() as selector, contextlib.ExitStack() as stack:
            conns = [stack.enter_context(contextlib.closing(self.leader.conn())) for _ in range(clients)]
            assert all(conn.call("PING") == "PONG" for conn in conns)
            before, n = processor_ns(node.proc.pid for node in self.cluster.nodes), self.acknowledged
            began = time.monotonic()
            for conn in conns:
                conn.sock.settimeout(None)  # which would poll before each call
                exchange = self.client(way, branches, began + seconds)
                if request := next(exchange, None):
                    selector.register(conn.sock, selectors.EVENT_READ, (conn, exchange))
                    conn.raw(request)
            while selector.get_map():
                events = selector.select(60)
                assert events, "no reply for a minute"
                for key, _ in events:
                    conn, exchange = key.data
                    reply = conn.read()
                    try:
                        conn.raw(exchange.send(reply if isinstance(reply, bytes) else str(reply).encode()))
                    except StopIteration:
                        selector.unregister(conn.sock)
            n = self.acknowledged - n
            return Turn(n / (time.monotonic() - began), spent_us(before) / n)

    def pipelined(self, accounts: int, seconds: float) -> Turn:
        before = processor_ns([self.leader.proc.pid], "hf-sql")
        got = measure.load([self.leader.port], "SQL.EXEC", "TYPES", "iii", "CALL move(?, ?, ?)",
                           *[f"{{below:{accounts}}}"] * 2, "1", clients=8, pipeline=64, seconds=seconds)
        return Turn(got["per_s"], spent_us(before, "hf-sql") / got["ok"])

    def verify(self) -> None:
        sums, = self.leader.call("SQL.QUERY", SUMS + ", (SELECT count(*) FROM history)")[3]
        assert len(set(sums[:-1])) == 1 and sums[-1] == self.acknowledged, (sums, self.acknowledged)
        self.cluster.same_digest()


class PostgreSQL:
    def __init__(self, port: int) -> None:
        self.port = port
        self.pgbench = subprocess.check_output(["pg_config", "--bindir"], text=True).strip() + "/pgbench"
        for sql in *SCHEMA, PLPGSQL, "VACUUM ANALYZE":
            psql(port, sql)

    def progress(self) -> tuple[float, int]:
        now, n = psql(self.port, "SELECT extract(epoch FROM now()), count(*) FROM history").split("|")
        return float(now), int(n)

    def pids(self) -> list[int]:
        return [int(pid) for port in (self.port, self.port + 1)
                for pid in psql(port, "SELECT pid FROM pg_stat_activity").split()]

    def turn(self, way: str, branches: int, clients: int, seconds: float) -> Turn:
        """A connection plans its first five executions anew, so these are not measured."""
        from harness import wait_for
        ranges = {"a": (0, ACCOUNTS - 1), "t": (0, 10 * branches - 1), "b": (0, branches - 1),
                  "n": (-AMOUNT_MAX, AMOUNT_MAX)}
        lines = [*(f"\\set {name} random{limits}" for name, limits in ranges.items()),
                 *(line.format(**{name: f":{name}" for name in ranges}) for line in PGBENCH[way])]
        psql(self.port, "VACUUM tellers, branches")
        warm = self.progress()[1] + 6 * clients
        with subprocess.Popen([self.pgbench, "-n", "-M", "prepared", "-f", "-", "-c", str(clients), "-T", "3600",
                               postgres_uri(self.port)], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as pgbench:
            try:
                with pgbench.stdin:
                    pgbench.stdin.write("\n".join([*lines, ""]).encode())
                wait_for("pgbench to warm up", lambda: self.progress()[1] >= warm, patience=300, every=0.2)
                pids = self.pids()
                (began, n_before), before, clock = self.progress(), processor_ns(pids), time.monotonic()
                time.sleep(seconds)
                busy = spent_us(before) / (time.monotonic() - clock)
                ended, n_after = self.progress()
                assert pgbench.poll() is None, "pgbench has failed"
            finally:
                pgbench.kill()
        wait_for("the backends of pgbench to end", every=0.1, condition=lambda: psql(
            self.port, "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'") == "0")
        per_s = (n_after - n_before) / (ended - began)
        return Turn(per_s, busy / per_s)

    def verify(self) -> None:
        assert len(set(psql(self.port, SUMS).split("|"))) == 1


def in_turns(options: argparse.Namespace, *ways: Callable[[float], Turn]) -> list[Turn]:
    seen: list[list[Turn]] = [[] for _ in ways]
    for turn in range(options.turns):
        for way, turns in list(zip(ways, seen))[::-1 if turn % 2 else 1]:
            turns.append(way(options.seconds))
    return [Turn(*map(statistics.median, zip(*turns))) for turns in seen]


def compare_ways(holdfast: Holdfast, options: argparse.Namespace) -> None:
    def turns(server: Any, ways: Iterable[Any], *load: int) -> Iterator[Callable[[float], Turn]]:
        return (lambda seconds, way=way: server.turn(way, *load, seconds) for way in ways)

    settings = f"--max_connections={max(options.clients) + 20} --shared_buffers=256MB --max_wal_size=4GB"
    with postgres_server(has_standby=True, settings=settings) as port:
        postgres = PostgreSQL(port)
        for (rows, branches), factor in zip(BRANCHES.items(), (10, 2)):
            results = []
            for clients in options.clients:
                results.append(in_turns(
                    options, *turns(holdfast, (single(CALL), single(BATCH), interactive), branches, clients),
                    *turns(postgres, PGBENCH, branches, clients)))
                TRANSFERS.add(rows, str(clients), *map(str, results[-1]))
            ours, theirs = (max(got[way].per_s for got in results) for way in (0, 3))
            ratio = ours / theirs
            FIGURES.add(f"Transfers a second by a function, {rows} rows", number(ours), "", "", number(theirs))
            cost = results[-1][0].processor_us / results[-1][1].processor_us
            AIMS.add(f"Best rate of `CALL` against that of PL/pgSQL, {rows} rows", f"{ratio:.1f} ×",
                     verdict(f"{factor} ×", ratio >= factor))
            AIMS.add(f"Processor time of `CALL` against the batch, {rows} rows, {options.clients[-1]} clients",
                     f"{cost:.2f} ×", verdict("1.2 ×", cost <= 1.2))
        postgres.verify()


def compare_failures(holdfast: Holdfast, options: argparse.Namespace) -> None:
    clients = options.clients[-1]
    none, some = in_turns(options, *(lambda seconds, way=single(COUNTED, share): holdfast.turn(way, 1, clients, seconds)
                                     for share in (0, 0.01)))
    AIMS.add(f"Calls with a queued command, of which 1 % fail, {clients} clients",
             f"{number(some.per_s)}/s; without failures {number(none.per_s)}/s")


def measure_writer(holdfast: Holdfast, options: argparse.Namespace) -> None:
    counts = 2, ACCOUNTS
    results = in_turns(options, *(lambda seconds, n=n: holdfast.pipelined(n, seconds) for n in counts))
    for n, got in zip(counts, results):
        AIMS.add(f"Pipelined transfers among {n:,} accounts",
                 f"{number(got.per_s)}/s; {number(1e6 / got.processor_us)} a second of the writer's thread",
                 verdict("100,000", got.processor_us <= 10))


PARTS = {"ways": compare_ways, "failures": compare_failures, "writer": measure_writer}


def run(argv: list[str]) -> dict[str, Table]:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("parts", nargs="*", metavar="PART", help=", ".join(PARTS))
    p.add_argument("--build", default="build", help="release build folder")
    p.add_argument("--clients", type=lambda text: sorted(map(int, text.split(","))), default=[1, 16, 256])
    p.add_argument("--turns", type=int, default=3, help="of each way")
    p.add_argument("--seconds", type=float, default=3, help="of one turn")
    p.add_argument("--short", dest="seconds", action="store_const", const=1, help="the same as --seconds 1")
    options = measure.OPTIONS = p.parse_args(argv)
    options.bench = os.path.join(options.build, "holdfast")
    os.environ["HOLDFASTD"] = os.path.join(options.build, "holdfastd")
    for name in set(options.parts) - set(PARTS):
        p.error(f"there is no part {name}")
    from harness import Cluster
    with Cluster(3) as cluster:
        holdfast = Holdfast(cluster.prevent_elections())
        holdfast.turn(single(CALL), BRANCHES["many"], 16, options.seconds)  # fills the caches
        for name in options.parts or PARTS:
            PARTS[name](holdfast, options)
        holdfast.verify()
    return {"transfers": TRANSFERS, "figures": FIGURES, "calls": AIMS}


if __name__ == "__main__":
    sys.exit(show(run(sys.argv[1:])))
