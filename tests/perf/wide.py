#!/usr/bin/env python3
"""Measure many kinds of requests beside Redis, PostgreSQL and SQLite, to find those that cost far more than there.

  HOLDFASTD=build/holdfastd tests/perf/wide.py [ROW ...]     all rows take about three minutes

A turn has the row's number of operations, unless --seconds ends it first. The figures are for one operation, which is
all lines of the row's commands. A row whose name ends in a number also exists with another size, to show the growth.
Redis comes from conda-forge unless $NEWEST_REDIS names it.

Exit status 1: a row had an error reply, or with --baseline, a rate is below 0.97 of that build's."""
import concurrent.futures
import contextlib
import itertools
import random
import selectors
import sys
import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from sides import Holdfast, PostgreSQL, Redis, Row, Session, Side, SQLite, Turns, Work, compare, timed

from harness import PATIENCE, Conn, ReplyError

KEYS, ACCOUNTS = 100_000, 10_000
VALUE = "v" * 100


class Fill(NamedTuple):
    """Commands with the placeholders of `holdfast bench`, in which {n} counts from 0 to n - 1."""
    commands: str
    n: int = 1
    size: int = 100  # of __data__


Data = tuple[Fill, ...]


def fill(side: Side, data: Data) -> None:
    """Consecutive rows with the same data share it."""
    if side.data is not data:
        side.data = None
        side.call("FLUSHALL")
        side.call("FUNCTION", "FLUSH")
        for commands, n, size in data:
            side.bench(commands, "-n", n, "-r", n, "-d", size, "-c", min(n, 8), "-P", 64, "--time", 600)
        side.data = data


def repeat(n: int, seconds: float, operation: Callable[[], Any]) -> int:
    end, done = time.monotonic() + seconds, 0
    while done == 0 or done < n and time.monotonic() < end:
        operation()
        done += 1
    return done


def commands(n: int, data: Data, lines: str, clients: int = 8, pipeline: int = 32, keys: int = KEYS,
             size: int = 100) -> Row:
    def load(side: Side, seconds: float) -> Turns:
        def turn() -> Work:
            result = side.bench(lines, "-c", clients, "-P", pipeline, "-r", keys, "-d", size, "-n", n,
                                "--time", seconds)
            return Work(result["ok"], result["ok"] / result["per_s"] if result["per_s"] else result["seconds"])

        fill(side, data)
        yield from itertools.repeat(turn)
    return Row(load)


def alone(n: int, data: Data, lines: str, **options: int) -> Row:
    return commands(n, data, lines, clients=1, pipeline=1, **options)


def jobs(n: int, data: Data, push: str, wait: str, workers: int) -> Row:
    """One job at a time goes to one of the blocked workers. {} in `wait` is the worker's number."""
    def load(side: Side, seconds: float) -> Turns:
        def job() -> None:
            producer.call(*push.split())
            (key, _), = selector.select(PATIENCE)
            worker, request = key.data
            reply = worker.read()
            assert isinstance(reply, list), reply
            worker.raw(request)

        fill(side, data)
        with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
            producer, *conns = (stack.enter_context(contextlib.closing(Conn(side.port))) for _ in range(1 + workers))
            for i, conn in enumerate(conns):
                selector.register(conn.sock, selectors.EVENT_READ, (conn, Conn.encode(*wait.format(i).split())))
                conn.send(*wait.format(i).split())
            yield from itertools.repeat(timed(lambda: repeat(n, seconds, job)))
    return Row(load)


# ---- SQL ----------------------------------------------------------------------------------------------------------


def numbers(n: int) -> str:
    return f"WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < {n - 1})"


def sessions(n: int, clients: int, operation: Callable[[Session, int], None]) -> Row:
    """Holdfast's clients use HTTP. The operation gets a random account."""
    def load(side: Holdfast | PostgreSQL, seconds: float) -> Turns:
        def work(session: Session) -> int:
            return repeat(n // clients, seconds, lambda: operation(session, random.randrange(ACCOUNTS)))

        with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(clients) as threads:
            conns = [stack.enter_context(contextlib.closing(side.session())) for _ in range(clients)]
            for table in "accounts", "history":
                conns[0].execute(f"DROP TABLE IF EXISTS {table}")
            conns[0].execute("CREATE TABLE accounts(id INTEGER PRIMARY KEY, balance INTEGER, note TEXT)")
            conns[0].execute("CREATE TABLE history(account INTEGER, note TEXT)")
            conns[0].execute(f"{numbers(ACCOUNTS)} INSERT INTO accounts SELECT i, 0, '{VALUE}' FROM n")
            yield from itertools.repeat(timed(lambda: sum(threads.map(work, conns))))
    return Row(load, PostgreSQL)


def pay(session: Session, account: int) -> None:
    """All transactions change account 0, as those of TPC-B change their branch."""
    session.transact([f"SELECT balance FROM accounts WHERE id = {account}",
                      f"UPDATE accounts SET balance = balance - 1 WHERE id = {account or 1}",
                      "UPDATE accounts SET balance = balance + 1 WHERE id = 0",
                      f"INSERT INTO history VALUES ({account}, '{VALUE}')"])


def inserts_in_multi(n: int) -> Row:
    """An operation is one insert. SQLite has one transaction."""
    create = "CREATE TABLE lines(id INTEGER PRIMARY KEY, text TEXT)"
    insert = "INSERT INTO lines(text) VALUES (?)"

    def by_multi(conn: Conn, request: bytes) -> int:
        """Parsing the replies would take longer than the server does."""
        conn.raw(request)
        replies = bytearray()
        while not replies.endswith(b"+PONG\r\n"):
            replies += (part := conn.sock.recv(1 << 20))
            assert part, "the connection was closed"
        if b"\r\n-" in replies:
            raise ReplyError(replies.split(b"\r\n-")[1][:200])
        return n

    def locally(db: Any) -> int:
        db.execute("BEGIN")
        db.program.run(f"{db.name}.executemany(sql, [(value,)] * {n})", sql=insert, value=VALUE)
        db.execute("COMMIT")
        return n

    def load(side: Holdfast | SQLite, _seconds: float) -> Turns:
        if isinstance(side, SQLite):
            with side.sqlite() as db:
                db.execute(create)
                yield from itertools.repeat(timed(lambda: locally(db)))
        with contextlib.closing(Conn(side.port)) as conn:
            conn.call("SQL.EXEC", "DROP TABLE IF EXISTS lines")
            conn.call("SQL.EXEC", create)
            request = b"".join([conn.encode("MULTI"), conn.encode("SQL.EXEC", insert, VALUE) * n, conn.encode("EXEC"),
                                conn.encode("PING")])
            yield from itertools.repeat(timed(lambda: by_multi(conn, request)))
    return Row(load, SQLite)


def new_tables(n: int) -> Row:
    """An operation is one table, in its own transaction."""
    script = "".join(f"CREATE TABLE t{i}(id INTEGER PRIMARY KEY, name TEXT UNIQUE);" for i in range(n))

    def load(side: Holdfast | SQLite, _seconds: float) -> Turns:
        while True:
            with side.sqlite() as db:
                yield timed(lambda: db.script(script) or n)
    return Row(load, SQLite)


def lookups(n: int, megabytes: int) -> Row:
    """An operation reads 100 random rows, in a process that has read them all before."""
    rows, step = 1000 * megabytes, 10_000

    def load(side: Holdfast | SQLite, seconds: float) -> Turns:
        def read() -> None:
            ids = ",".join(map(str, random.sample(range(rows), 100)))
            assert db.value(f"SELECT count(data) FROM items WHERE id IN ({ids})") == 100

        with side.sqlite() as db:
            db.execute("CREATE TABLE items(id INTEGER PRIMARY KEY, data BLOB)")
            for first in range(0, rows, step):
                db.execute(f"{numbers(step)} INSERT INTO items SELECT {first} + i, randomblob(980) FROM n")
            db.execute("SELECT count(data) FROM items")
            yield from itertools.repeat(timed(lambda: repeat(n, seconds, read)))
    return Row(load, SQLite)


# ---- imports ------------------------------------------------------------------------------------------------------


def imported(data: Data, measured: str, before: Sequence[str] = (), tenant: str = "") -> Row:
    """Commands of the tool, beside Redis loading the same keys from its dump. An operation is one key."""
    def load(side: Holdfast | Redis, _seconds: float) -> Turns:
        def run() -> int:
            side.call("DEBUG", "RELOAD", "NOSAVE") if isinstance(side, Redis) else side.tool(*measured.split())
            return int(n)

        fill(side, data)
        n, side.data = side.call("DBSIZE"), None
        if isinstance(side, Redis):
            side.call("SAVE")
        else:
            for line in "export --rdb dump.rdb --force --allow-loss", *before:
                side.tool(*line.split())
        while True:
            side.call("FLUSHALL")
            if tenant and isinstance(side, Holdfast):
                side.call("HF.TENANT", "DROP", tenant)
            yield timed(run)
    return Row(load)


# ---- the rows -----------------------------------------------------------------------------------------------------

SET, GET = "SET key:{key} __data__", "GET key:{key}"
PAIRS = f"{SET}\n{GET}\n" * 25
LIMITER = "ZREMRANGEBYSCORE u:{n} 0 {below:1000}\nZADD u:{n} {below:1000} {key}\nZCARD u:{n}\nEXPIRE u:{n} 600"
TEN_FIELDS = "".join(f" f{i} __data__" for i in range(10))
JOB, READER = f"XADD stream * data {VALUE}", "XREADGROUP GROUP g worker{} COUNT 1 BLOCK 0"
COUNTER = "if redis.call('INCR', KEYS[1]) == 1 then redis.call('EXPIRE', KEYS[1], 600) end"
LIBRARY = "#!lua name=many\\n" + "".join(
    f"redis.register_function('f{i}', function(keys) return redis.call('INCRBY', keys[1], {i}) end) "
    for i in range(100))


def elements(n: int) -> str:
    return " {below:1000000000}" * n


NOTHING: Data = (Fill("PING"),)
STRINGS = (Fill("SET key:{n} __data__", KEYS),)
LARGE = (Fill("SET large:{n} __data__", 100, 100_000),)
HASHES = (Fill("HSET hash:{n}" + TEN_FIELDS, 10_000, 20),)
LIST = (Fill("RPUSH list __data__", 10_000),)
SETS = (Fill("SADD large m{n}", KEYS), Fill("SADD small m{n}", 100))
BOARD = (Fill("ZADD board {below:1000000} m{n}", KEYS),)
STREAM = (Fill("XADD stream * data __data__", KEYS, 20), Fill("XGROUP CREATE stream g $"))
GROUP = (Fill("XGROUP CREATE stream g $ MKSTREAM"),)
# The consumer `slow` holds all but the last ten entries.
PENDING = (STREAM[0], Fill("XGROUP CREATE stream g 0"), Fill("XGROUP CREATECONSUMER stream g idle{n}", 2000),
           Fill("XREADGROUP GROUP g slow COUNT 10 STREAMS stream >", KEYS // 10 - 1),
           Fill("XREADGROUP GROUP g last STREAMS stream >"))
SKETCHES = (Fill("PFADD sparse:{n}" + elements(100), 1000),
            Fill(f"PFADD a{elements(100)}\nPFADD b{elements(100)}", 200))
BITMAPS = (Fill("SET a __data__\nSET b __data__", size=1_000_000),)
PLACES = (Fill("GEOADD places 13.{below:100000} 52.{below:100000} m{n}", 20_000),)
SCRIPTS = (Fill("SET key:{n} __data__", 1000), Fill(f'FUNCTION LOAD "{LIBRARY}"'))
DUMP = (Fill("SET key:{n} __data__", 50_000), Fill("HSET hash:{n}" + TEN_FIELDS, 2500, 20),
        Fill("ZADD board {below:1000000} m{n}", 25_000))

ROWS = {
    "get": commands(150_000, STRINGS, GET),
    "get-alone": alone(4000, STRINGS, GET),
    "mget": commands(10_000, STRINGS, "MGET" + " key:{key}" * 20, pipeline=4),
    "scan": alone(300, STRINGS, "SCAN 0 COUNT 1000 MATCH key:*7"),
    "randomkey": commands(50_000, STRINGS, "RANDOMKEY", clients=1),
    "info": commands(4000, STRINGS, "INFO", clients=1),
    "set": commands(100_000, STRINGS, SET),
    "set-alone": alone(600, STRINGS, SET),
    "mset": commands(5000, STRINGS, "MSET" + " key:{key} __data__" * 20, pipeline=4),
    "multi": commands(20_000, STRINGS, f"MULTI\n{SET}\nINCR count:{{below:1000}}\n{GET}\nEXEC", pipeline=8),
    "mixed": commands(2000, STRINGS, PAIRS, clients=50, pipeline=1),
    "mixed-alone": alone(300, STRINGS, PAIRS),
    # 100 tasks share a connection, as with ioredis, which applications.py runs.
    "mixed-shared": commands(2500, STRINGS, f"{GET}\n" * 9 + SET, clients=1, pipeline=10),
    "set-expiring": commands(60_000, STRINGS, SET + " EX 3600"),
    "mixed-limiter": commands(15_000, NOTHING, LIMITER, pipeline=8, keys=1000),
    "incr": commands(60_000, NOTHING, "INCR count:{key}", keys=10_000),
    "publish": commands(100_000, NOTHING, "PUBLISH news __data__"),
    "rpop-empty": alone(4000, NOTHING, "RPOP queue"),
    "blpop": jobs(300, NOTHING, f"RPUSH queue {VALUE}", "BLPOP queue 0", 20),
    "get-large": commands(3000, LARGE, "GET large:{key}", pipeline=1, keys=100),
    "set-large": commands(600, LARGE, "SET large:{key} __data__", pipeline=1, keys=100, size=100_000),
    "hget": commands(150_000, HASHES, "HGET hash:{key/10} f{below:10}"),
    "hgetall": commands(80_000, HASHES, "HGETALL hash:{key/10}"),
    "hset": commands(60_000, HASHES, "HSET hash:{key/10} f{below:10} __data__", size=20),
    "lrange": commands(15_000, LIST, "LRANGE list 0 99", pipeline=4),
    "lpush-rpop": commands(40_000, LIST, "LPUSH list __data__\nRPOP list", pipeline=16),
    "sismember": commands(150_000, SETS, "SISMEMBER large m{key}", keys=2 * KEYS),
    "sinter": commands(8000, SETS, "SINTER small large", pipeline=4),
    "sadd-srem": commands(30_000, SETS, "SADD large m{key}\nSREM large m{key}", pipeline=16),
    "zrank": commands(80_000, BOARD, "ZRANK board m{key}"),
    "zrange": commands(40_000, BOARD, "ZRANGE board {below:1000000} +inf BYSCORE LIMIT 0 10 WITHSCORES"),
    "zadd": commands(40_000, BOARD, "ZADD board {below:1000000} m{key}"),
    "xrange": commands(6000, STREAM, "XRANGE stream - + COUNT 100", pipeline=4),
    "xadd-acked": commands(3000, STREAM, f"XADD stream MAXLEN {KEYS} ACKED * data __data__\n"
                                         "XREADGROUP GROUP g c NOACK STREAMS stream >", clients=1, pipeline=8, size=20),
    "xadd": commands(50_000, STREAM, f"XADD stream MAXLEN ~ {KEYS} * data __data__", size=20),
    "xreadgroup-3": jobs(300, GROUP, JOB, READER + " STREAMS stream >", 3),
    "xreadgroup-300": jobs(300, GROUP, JOB, READER + " STREAMS stream >", 300),
    "xpending-consumer": commands(20_000, PENDING, "XPENDING stream g - + 10 last", clients=1, pipeline=8),
    "xinfo-groups": commands(50_000, PENDING, "XINFO GROUPS stream", clients=1),
    "xreadgroup-claim": jobs(300, PENDING, JOB, READER + " CLAIM 3600000 STREAMS stream >", 3),
    "pfcount": commands(100_000, SKETCHES, "PFCOUNT a", clients=1),
    "pfmerge": commands(8000, SKETCHES, "PFMERGE both a b", clients=1),
    "pfadd-sparse": commands(40_000, SKETCHES, "PFADD sparse:{key}" + elements(1), keys=1000),
    "bitcount": alone(2000, BITMAPS, "BITCOUNT a"),
    "bitop": alone(300, BITMAPS, "BITOP AND both a b"),
    "geosearch": commands(5000, PLACES, "GEOSEARCH places FROMLONLAT 13.{below:99} 52.{below:99} BYRADIUS 2 km"),
    "eval": commands(25_000, SCRIPTS, f'EVAL "{COUNTER}" 1 count:{{key}}', keys=1000),
    "eval-reading": alone(4000, SCRIPTS, "EVAL \"return redis.call('GET', KEYS[1])\" 1 key:{key}", keys=1000),
    "fcall": commands(25_000, SCRIPTS, "FCALL f1 1 count:{key}", keys=1000),
    "sql-select": sessions(3200, 16, lambda db, i: db.execute(f"SELECT * FROM accounts WHERE id = {i}")),
    "sql-insert": sessions(1600, 16, lambda db, i: db.execute(f"INSERT INTO history VALUES ({i}, '{VALUE}')")),
    "sql-interactive": sessions(320, 16, pay),
    "sql-interactive-alone": sessions(200, 1, pay),
    "sql-multi-4000": inserts_in_multi(4000),
    "sql-multi-40000": inserts_in_multi(40_000),
    "extension-tables-40": new_tables(40),
    "extension-tables-400": new_tables(400),
    "extension-lookups": lookups(200, 100),
    "import-rdb": imported(DUMP, "import dump.rdb"),
    "tenant-import": imported(DUMP, "tenant import new dump.rdb --yes", tenant="new"),
    "tenant-copy": imported(DUMP, "tenant create new --from old", ["tenant import old dump.rdb --yes"], tenant="new")}

if __name__ == "__main__":
    sys.exit(compare(__doc__, ROWS))
