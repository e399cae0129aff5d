#!/usr/bin/env python3
"""Random statements give the same results through the extension as on a local file in WAL mode, while the server
writes, both sides run VACUUM, and leaders and programs are killed. Each connection has a twin on the local file, where
hf_commands is an ordinary table.
Run: HOLDFASTD=build/holdfastd [SEEDS=FIRST..LAST] tests/cluster/test_extension_random.py"""
import collections
import contextlib
import os
import random
import sqlite3
import sys
import tempfile

import random_sql
from extension import Program, uri
from harness import PATIENCE, Cluster, ReplyError, run_tests
from random_sql import TABLES, compare, expand, first_schema

STEPS = 1200
PATIENT = [word for name in ("idle", "transaction", "queue", "statement")
           for word in (f"--sql-{name}-timeout", "600000")]
NO_EFFECT = ("SQLITE_ABORT", "SQLITE_IOERR_ROLLBACK_ATOMIC")
NO_EFFECT_IN_FTS5 = ("SQLITE_IOERR", "vtable constructor failed: notes")  # it drops the extended code
TICK = "UPDATE clock SET n = n + 1"
PUSH = "INSERT INTO hf_commands(arg1, arg2, arg3)"


def filler(units):
    """About 40 bytes for each unit, which differ between rows and statements."""
    return f"replace(hex(zeroblob({units})), '0', printf('%7d %12d', id, @@@))"


SCHEMA = ["CREATE TABLE big(id INTEGER PRIMARY KEY, n CHECK (n IS NOT 'bad'), v)",
          "CREATE TABLE clock AS SELECT 0 AS n"]
# The table exceeds the library's cache, and these statements its memory for a transaction.
BULK = [
    f"WITH n(id) AS (SELECT @ UNION ALL SELECT id + 1 FROM n LIMIT 500) REPLACE INTO big SELECT id, @, "
    f"{filler(230)} FROM n",
    f"UPDATE big SET v = {filler(230)} WHERE id > @0",
    f"UPDATE big SET v = {filler(240)}, n = iif(id > 400, 'bad', n)",
    f"REPLACE INTO big SELECT id, @, {filler('@000')} FROM (SELECT # AS id)",
    "DELETE FROM big WHERE id > @0",
]
WRITES = [
    *random_sql.WRITES,
    f"REPLACE INTO big SELECT id, @, {filler('@0')} FROM (SELECT @# AS id)",
    "UPDATE big SET n = @ WHERE id BETWEEN @# AND 600 AND id % 60 = @",
    "DELETE FROM big WHERE id IN (@#, @#, @#)",
    f"{PUSH} VALUES ('RPUSH', 'log', @)",
    f"{PUSH} SELECT 'RPUSH', 'log', json(iif(id = @, 'bad', id)) FROM a# ORDER BY id",
]
DEFINITIONS = [
    *TABLES,
    *TABLES,
    "DROP TABLE a#",
    "DROP INDEX i@",
    "DROP TRIGGER p#",
    "ALTER TABLE a# DROP COLUMN c#",
    "ALTER TABLE a# RENAME COLUMN c# TO c#",
    "CREATE INDEX i@ ON a#(length(v)) WHERE k > @",
    "CREATE INDEX i@ ON big(n)",
    f"CREATE TRIGGER p# BEFORE INSERT ON a# BEGIN {PUSH} VALUES ('RPUSH', 'log', new.id); END",
    "PRAGMA user_version = @",
]
READS = [
    *random_sql.READS,
    "SELECT * FROM big WHERE id > @0 ORDER BY id LIMIT 9",
    "SELECT count(*), sum(n) FROM big WHERE id < @#",
    "SELECT * FROM clock, pragma_user_version",
]
SCANS = ["SELECT * FROM big WHERE id > @0 ORDER BY id", "SELECT * FROM big ORDER BY id DESC",
         "SELECT * FROM a# ORDER BY id"]
BEGINS = ["BEGIN", "BEGIN IMMEDIATE", "BEGIN EXCLUSIVE", "SAVEPOINT s#"]
CONTROLS = ["SAVEPOINT s#", "ROLLBACK TO s#"] * 3 + ["RELEASE s#", "COMMIT", "COMMIT", "ROLLBACK"]
# The shadow tables of FTS5 depend on the size of a page.
OBJECTS = "SELECT name, type, sql FROM sqlite_master WHERE name != 'hf_commands' AND name NOT LIKE 'notes_%' ORDER BY 1"

SESSION = """
import zlib
sessions = {}

class Session:
    def __init__(self, path, options, pragmas):
        self.db, self.cursor = sqlite3.connect(path, uri=True, isolation_level=None, **options), None
        for pragma in pragmas:
            self.db.execute(f"PRAGMA {pragma}")

    def execute(self, sql):
        # SQLite 3.40, also on a local file, reports a table with two FTS5 triggers as missing if the cached schema is
        # outdated. The twins reload it at different times, because only one of them sees the server's VACUUM.
        try:
            return self.db.execute(sql).fetchall()
        except sqlite3.OperationalError as e:
            if e.sqlite_errorname != "SQLITE_SCHEMA":
                raise
        return self.db.execute(sql).fetchall()

    def scan(self, sql):
        self.end_scan()
        self.cursor = self.db.execute(sql)

    def fetch(self, n):
        return self.cursor and self.cursor.fetchmany(n)

    def end_scan(self):
        self.cursor = self.cursor and self.cursor.close()

    def patch(self, row, fraction):
        with self.db.blobopen("big", "v", row) as blob:
            blob.seek(int(len(blob) * fraction))
            blob.write(b"p" * min(5000, len(blob) - blob.tell()))

    def reset(self):
        self.end_scan()
        self.db.rollback()

    def step(self, timeout_ms, method, *args):
        self.db.execute(f"PRAGMA busy_timeout = {timeout_ms}").fetchall()
        try:
            error, result = None, [[zlib.crc32(v.encode()) if isinstance(v, str) and len(v) > 200 else v for v in row]
                                   for row in getattr(self, method)(*args) or []]
        except sqlite3.Error as e:
            error, result = e.sqlite_errorname, str(e)
            # SQLite 3.40 can keep the snapshot after its own rollback, depending on what FTS5 has cached.
            if isinstance(e, sqlite3.IntegrityError) and not self.db.in_transaction:
                self.db.execute("SELECT 1 FROM sqlite_master LIMIT 0")
        return error, result, self.db.in_transaction, self.cursor is not None
"""


class Client:
    """The state of a connection and its twin."""

    def __init__(self, number):
        self.number = number
        self.in_transaction = self.has_cursor = self.has_attached = False
        self.may_be_stale = False  # another connection may have committed during its snapshot
        self.may_abort = False

    def is_active(self):
        return self.in_transaction or self.has_cursor


class History:
    """The run of one seed, on a cluster of its own."""

    def __init__(self, cluster, seed, stack, totals):
        self.cluster, self.rng, self.stack, self.totals = cluster, random.Random(seed), stack, totals
        self.trace = collections.deque(maxlen=60)
        self.moves_pages = seed % 2 == 1
        cluster.leader().call("CONFIG", "SET", "sql-transaction-bytes", "512kb" if self.moves_pages else "256mb")
        self.conns = {node: node.conn() for node in cluster.nodes}
        self.path = os.path.join(stack.enter_context(tempfile.TemporaryDirectory()), "local.db")
        self.plain = sqlite3.connect(self.path, isolation_level=None, cached_statements=0, timeout=0)
        stack.callback(self.plain.close)
        self.plain.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF; PRAGMA foreign_keys = ON;"
                                 "CREATE TABLE hf_commands(arg1, arg2, arg3)")
        self.local = self.start_program(preload=False)
        self.programs = [self.start_program(HOLDFAST_CACHE_MB=mb) for mb in (4, 32)]
        self.clients = [Client(number) for number in range(4)]
        self.writer = None
        for client in self.clients:
            self.connect(client)

    def start_program(self, **variables):
        program = self.stack.enter_context(Program(self.rng.sample(self.cluster.nodes, 3), **variables,
                                                   HOLDFAST_SQLITE_TIMEOUT=int(PATIENCE * 1000)))
        program.run(SESSION)
        return program

    def program(self, client):
        return self.programs[client.number % 2]

    def pick(self, templates):
        return expand(self.rng, self.rng.choice(templates))

    def pick_write(self):
        return self.pick(self.rng.choices([WRITES, DEFINITIONS, BULK], [82, 14, 4])[0])

    def connect(self, client):
        choice = self.rng.choice
        options = {"cached_statements": choice([0, 100])}
        common = ["foreign_keys = ON", f"cache_size = {choice([1, 30, 2000])}", f"secure_delete = {choice([0, 1])}"]
        own = [f"journal_mode = {choice(['DELETE', 'TRUNCATE', 'PERSIST', 'MEMORY', 'WAL', 'OFF'])}",
               f"locking_mode = {choice(['NORMAL', 'EXCLUSIVE'])}", f"synchronous = {choice(['OFF', 'FULL'])}"]
        remote = (uri(nodes=choice(["leader", "any"])), options, common + own)
        self.trace.append((client.number, "connect", remote))
        for program, args in ((self.program(client), remote),
                              (self.local, (self.path, options, [*common, "synchronous = OFF"]))):
            program.run("sessions[n] = Session(*args)", n=client.number, args=args)
        # With other files, SQLite locks and commits differently (R724).
        other = choice([None, "temp", "attached"])
        client.has_attached = other == "attached"
        if other:
            sql = f"ATTACH '{self.path}.{client.number}' AS other" if client.has_attached else "CREATE TEMP TABLE t(a)"
            self.trace.append((client.number, sql))
            for program, text in ((self.program(client), sql), (self.local, sql.replace("local.db", "twin.db"))):
                program.run("sessions[n].execute(sql)", n=client.number, sql=text)
                if client.has_attached:
                    program.run("sessions[n].execute('PRAGMA other.user_version = 1')")

    # ---- comparisons

    def is_locked(self):
        try:
            self.plain.executescript("BEGIN IMMEDIATE; ROLLBACK")
        except sqlite3.OperationalError as e:
            assert e.sqlite_errorname == "SQLITE_BUSY", e
            return True
        return False

    def send(self, program, client, *args):
        timeout_ms = 0 if self.writer or program is self.local else int(PATIENCE * 1000)
        program.send("sessions[n].step(*args)", n=client.number, args=(timeout_ms, *args))
        return program

    def run_twin(self, client, *args):
        result = self.send(self.local, client, *args).read()
        client.in_transaction, client.has_cursor = result[2:]
        if not client.is_active():
            client.may_abort = client.may_be_stale = False
        self.writer = (self.writer or client) if self.is_locked() else None
        return result

    def both(self, client, *args, meanwhile=lambda: None):
        program = self.send(self.program(client), client, *args)
        meanwhile()
        result = program.read()
        self.trace.append((client.number, *args, result[0]))
        self.totals[result[0] or "ok"] += 1
        if (result[0] in NO_EFFECT or result[:2] == NO_EFFECT_IN_FTS5) and client.may_abort:
            client.may_abort = False
            self.both(client, "reset")
        else:
            expected = self.run_twin(client, *args)
            assert result == expected, f"{args}: {result!s:.600} instead of {expected!s:.600}"

    def on_server(self, command, sql):
        self.trace.append((command, sql))
        self.totals[command] += 1
        self.plain.execute("SELECT 1 FROM sqlite_master").fetchall()  # the server never has an outdated schema
        compare(self.plain, self.conns[self.rng.choice(self.cluster.nodes)], [(command, sql)])

    def tick(self):
        """Makes all snapshots stale on both sides, which disagree about commits that change no byte of a page."""
        if not self.writer:
            self.on_server("SQL.EXEC", TICK)
            for client in self.clients:
                client.may_be_stale = False

    def note_write(self, author=None):
        for client in self.clients:
            client.may_be_stale |= client is not author and client.is_active()

    def check_commands(self):
        expected = [str(row[0]).encode() for row in self.plain.execute("SELECT arg3 FROM hf_commands ORDER BY rowid")]
        found = self.conns[self.cluster.nodes[0]].call("LRANGE", "log", 0, -1)
        assert found == expected, (len(found), len(expected), found[-20:], expected[-20:])

    def check_contents(self):
        for client in self.clients:
            self.both(client, "reset")
        assert self.plain.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        tables = [name for name, kind, _ in self.plain.execute(OBJECTS) if kind == "table"]
        for sql in [OBJECTS, "PRAGMA integrity_check", *(f"SELECT * FROM {name} ORDER BY 1" for name in tables)]:
            self.on_server("SQL.QUERY", sql)
            for client in self.clients:
                self.both(client, "execute", sql)
        self.check_commands()

    # ---- steps

    def change(self, client, *args):
        if client.may_be_stale:
            self.tick()
        self.both(client, *args)
        self.note_write(client)
        if self.moves_pages and client.has_cursor and not client.in_transaction:  # R725
            client.may_abort = True
            self.both(client, "fetch", 100)
            self.both(client, "end_scan")

    def write(self, client, sql=None):
        self.change(client, "execute", sql or self.pick_write())

    def patch(self, client):
        if client.in_transaction:  # R876
            self.change(client, "patch", self.rng.randrange(300), self.rng.random())

    def control(self, client):
        sql = self.pick(CONTROLS if client.in_transaction else BEGINS)
        self.write(client, sql)
        if client.has_attached and client is self.writer and sql.startswith("BEGIN"):
            self.write(client, TICK)  # a commit of only hf_commands would be refused

    def read(self, client):
        self.both(client, "execute", self.pick(READS))

    def scan(self, client):
        if not client.has_cursor:
            self.both(client, "scan", self.pick(SCANS))
        else:
            self.both(client, "fetch", self.rng.choice([1, 10, 60]))
            if self.rng.random() < 0.5:
                self.both(client, "end_scan")

    def reset(self, client):
        if client is not self.writer:
            self.both(client, "fetch", 30)
            self.both(client, "reset")

    def vacuum(self, client):
        self.end_writer()
        self.both(client, "reset")
        self.write(client, "VACUUM")

    def end_writer(self):
        if self.writer:
            self.write(self.writer, "COMMIT")

    def refuse_commit(self, _):
        if client := self.writer:
            self.trace.append((client.number, "a refused commit"))
            for sql in (f"{PUSH} VALUES ('RPUSH', 'log', 0), ('INCRBY', 'log', 1)", "COMMIT"):
                result = self.send(self.program(client), client, "execute", sql).read()
            assert result[0] == "SQLITE_IOERR_WRITE" and not result[2], result
            self.totals[result[0]] += 1
            self.note_write(client)  # free pages that were sent ahead have changed the version
            self.both(client, "reset")

    def reconnect(self, client):
        self.program(client).run("sessions[n].end_scan(); sessions[n].db.close()", n=client.number)
        self.run_twin(client, "reset")
        self.connect(client)

    def kill_program(self, client):
        self.program(client).kill()
        self.programs[client.number % 2] = self.start_program(HOLDFAST_CACHE_MB=4)
        for victim in self.clients[client.number % 2::2]:
            self.run_twin(victim, "reset")
            self.connect(victim)
        self.tick()  # waits until the node has released the lock

    def server_write(self, _):
        if not self.writer:
            self.on_server("SQL.EXEC", self.pick_write())
            self.note_write()

    def server_read(self, _):
        self.on_server("SQL.QUERY", self.pick(READS))
        self.check_commands()

    def server_vacuum(self, client):
        """The client writes and reads between its steps."""
        self.end_writer()
        self.both(client, "reset")
        self.write(client, expand(self.rng, "DELETE FROM big WHERE id < 1@"))
        self.trace.append(("SQL.EXEC", "VACUUM"))
        conn = self.conns[self.rng.choice(self.cluster.nodes)]
        conn.send("SQL.EXEC", "VACUUM")
        for step in [self.read, self.write] * 4:
            step(client)
        reply = conn.read()
        assert not isinstance(reply, ReplyError), reply

    def fail_over(self, client):
        """The leader dies before or during a commit. The other connections keep their snapshots."""
        if not self.writer:
            self.both(client, "reset")
            self.write(client, "BEGIN IMMEDIATE")
        client, leader = self.writer, self.cluster.leader()
        self.write(client, expand(self.rng, f"{PUSH} VALUES ('RPUSH', 'log', @)"))
        self.write(client, TICK)
        if self.rng.random() < 0.5:
            self.write(client, self.pick(BULK))
        for each in self.clients:
            each.may_abort = each.is_active()
        leader.call("CONFIG", "SET", "election-timeout", 600)
        self.cluster.settle()
        self.trace.append(("kill node", leader.number))
        if self.rng.random() < 0.5:
            self.both(client, "execute", "COMMIT", meanwhile=leader.kill)
        else:
            leader.kill()
            self.read(client)
            self.both(client, "execute", "COMMIT")
        self.both(client, "fetch", 30)
        self.both(client, "reset")
        leader.start()
        self.cluster.prevent_elections()
        self.conns[leader] = leader.conn()
        self.tick()

    def run(self):
        weights = {self.write: 400, self.control: 170, self.read: 130, self.scan: 80, self.reset: 80, self.patch: 20,
                   self.server_write: 70, self.server_read: 30, self.refuse_commit: 10, self.reconnect: 10}
        steps = self.rng.choices(list(weights), list(weights.values()), k=STEPS)
        steps += [self.vacuum, self.server_vacuum, self.fail_over] * 2 + [self.kill_program]
        self.rng.shuffle(steps)
        client = self.clients[0]
        for sql in [*first_schema(self.rng), *SCHEMA, expand(self.rng, BULK[0])]:
            self.write(client, sql)
        for step in steps:
            if self.rng.random() < 0.3:
                client = self.rng.choice(self.clients)
            needs_writer = step in (self.write, self.control) and self.rng.random() < 0.9
            step(self.writer if self.writer and needs_writer else client)
        self.end_writer()
        self.check_contents()
        self.cluster.same_digest()


def test_random_statements_answer_as_on_a_local_file():
    bounds, totals = os.environ.get("SEEDS", "1").split(".."), collections.Counter()
    for seed in range(int(bounds[0]), int(bounds[-1]) + 1):
        with Cluster(3, PATIENT) as c, contextlib.ExitStack() as stack:
            history = History(c.prevent_elections(), seed, stack, totals)
            try:
                history.run()
            except Exception:
                print(f"--- the last steps of SEEDS={seed}", *history.trace, sep="\n", file=sys.stderr)
                raise
    print(dict(totals.most_common()))


if __name__ == "__main__":
    run_tests([test_random_statements_answer_as_on_a_local_file])
