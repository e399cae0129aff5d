#!/usr/bin/env python3
"""SQL statements in named databases: their writers, transactions, permissions and logs, and a failover.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_named.py [part of a test's name ...]"""
import json
import os
import struct
import threading

from harness import Cluster, ReplyError, run_tests, wait_for
from replies import checked_pipeline, error_of, new_user, pipeline, write_all

ENDLESS = "INSERT INTO t WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x FROM c) SELECT x FROM c WHERE x = 0"
# No time limit ends a wait that a test does not expect.
PATIENT = [word for name in ("statement", "idle", "transaction", "queue")
           for word in (f"--sql-{name}-timeout", "3600000")]
THREADS_MAX = 64


def write(database, *words):
    return "SQL.EXEC", "DATABASE", database, *words


def query(database, *words):
    return "SQL.QUERY", "DATABASE", database, *words


def value(conn, database, statement):
    return conn.call(*query(database, statement))[3][0][0]


def write_in_parallel(node, commands):
    """One connection writes to one database at a time."""
    conns = [node.conn() for _ in commands[:16]]
    for i, words in enumerate(commands):
        conns[i % len(conns)].send(*words)
    for i in range(len(commands)):
        reply = conns[i % len(conns)].read()
        assert not isinstance(reply, ReplyError), reply
    for conn in conns:
        conn.close()


def create(node, names, schema="CREATE TABLE t(n)"):
    write_all(node, [("SQL.DATABASE", "CREATE", name) for name in names])
    write_in_parallel(node, [write(name, schema) for name in names])


def multi(conn, *commands):
    return pipeline(conn, ("MULTI",), *commands, ("EXEC",))[-1]


class Stream:
    """SQL.RUN on a connection of its own."""

    def __init__(self, node, database):
        self.conn, self.database, self.state = node.conn(), database, bytes(50)

    def run(self, *statements):
        steps = b"".join(b"\0\0" + struct.pack("<II", 0, len(sql)) + sql.encode() + bytes(4) for sql in statements)
        results = self.conn.call("SQL.RUN", "DATABASE", self.database, b"\1\0" + self.state + steps)
        self.state = results[1:51]
        return results[51:]


def test_the_option_and_transactions_with_keys():
    with Cluster(1) as c:
        node = c.leader()
        conn = node.conn()
        create(node, ["a", "b"])
        conn.call("SQL.EXEC", "CREATE TABLE t(n)")
        conn.call(*write("a", "CHANGES", 1, "TYPES", "i", "INSERT INTO t VALUES (?)", 1))
        conn.call(*write("default", "INSERT INTO t VALUES (?), (?)", "DATABASE", "a"))
        assert conn.call("SQL.QUERY", "SELECT ?, ?, ?", "DATABASE", "a", "b")[3] == [[b"DATABASE", b"a", b"b"]]
        assert conn.call("SQL.QUERY", "TYPES", "tt", "SELECT ?, ?", "DATABASE", "a")[3] == [[b"DATABASE", b"a"]]
        assert "directly follow" in error_of(conn, "SQL.QUERY", "TYPES", "", "DATABASE", "a", "SELECT 1")
        assert "wrong number" in error_of(conn, "SQL.RUN", "a", "b")
        counts = pipeline(conn, *(query(name, "SELECT count(*) FROM t") for name in ["a", "b", "default"] * 2))
        assert [reply[3][0][0] for reply in counts] == [1, 0, 2] * 2
        for name in "A", "absent", "", "a\0", "x" * 100000:
            for words in query(name, "SELECT 1"), write(name, "SELECT 1"):
                assert error_of(conn, *words).startswith("NODATABASE")
            assert str(multi(conn, ("INCR", "n"), write(name, "SELECT 1"))).startswith("NODATABASE")

        insert = write("b", "INSERT INTO t VALUES (1)")
        assert multi(conn, insert, ("INCR", "n"), query("b", "SELECT count(*) FROM t"))[2][3] == [[1]]
        assert str(multi(conn, ("HF.ATOMIC",), insert, ("LPOP", "n"))).startswith("EXECABORT")
        conn.call("HF.TXN", "THEN", 1, 4, *insert)
        session = conn.call("HF.SESSION", "OPEN")
        assert conn.call("HF.ONCE", session, 1, *insert) == conn.call("HF.ONCE", session, 1, *insert)
        token = conn.call("HF.LOCK", "lock", 600000)
        conn.call("HF.FENCED", "lock", token, *insert)
        conn.call(*write("b", """INSERT INTO hf_commands(words) VALUES ('["INCR", "n"]')"""))
        for other in write("a", "DELETE FROM t"), ("SQL.QUERY", "SELECT 1"):
            assert "only one SQL database" in str(multi(conn, ("INCR", "n"), insert, other))
            assert "only one SQL database" in error_of(conn, "HF.TXN", "THEN", 1, 4, *insert,
                                                       "ELSE", 1, len(other), *other)
        assert [value(conn, name, "SELECT count(*) FROM t") for name in ("a", "b", "default")] == [1, 4, 2]
        assert conn.call("GET", "n") == b"2"

        # The pragma is remembered for one database.
        for name in "a", "b":
            checked_pipeline(conn, [write(name, sql) for sql in (
                "CREATE TABLE parent(id INTEGER PRIMARY KEY)",
                "CREATE TABLE child(id REFERENCES parent ON DELETE CASCADE)",
                "INSERT INTO parent VALUES (1)", "INSERT INTO child VALUES (1)")])
        conn.call(*write("a", "PRAGMA foreign_keys = OFF"))
        assert "DROP TABLE would delete" in error_of(conn, *write("b", "DROP TABLE parent"))
        checked_pipeline(conn, [write("b", "DELETE FROM parent"), *(write(name, "DROP TABLE parent") for name in "ba")])
        assert [value(conn, name, "SELECT count(*) FROM child") for name in ("a", "b")] == [1, 0]

        # A migration keeps its rows although the pragmas of other databases have displaced its own.
        checked_pipeline(conn, [write("b", sql) for sql in (
            "CREATE TABLE parent(id INTEGER PRIMARY KEY)", "INSERT INTO parent VALUES (1)",
            "INSERT INTO child VALUES (1)", "PRAGMA foreign_keys = OFF", "CREATE TABLE copy(id INTEGER PRIMARY KEY)")])
        create(node, [f"t{i}" for i in range(180)], "PRAGMA foreign_keys = OFF")
        conn.call(*write("b", "DROP TABLE parent"))
        assert value(conn, "b", "SELECT count(*) FROM child") == 1


def test_permissions_and_logs_name_the_database():
    c = Cluster(1)
    audit = os.path.join(c.dir, "audit.log")
    c.extra += ["--audit-log", audit]
    with c:
        node = c.leader()
        admin = node.conn()
        create(node, ["acme", "ACME", "other"])
        admin.call("SQL.EXEC", "CREATE TABLE t(n)")

        def user(name, *patterns):
            return new_user(admin, node, name, "+@read", "+@write", "+@transaction", *patterns)

        def code(conn, words):
            return error_of(conn, *words).split()[0]

        tenant = user("tenant", "~{acme}:*")
        checked_pipeline(tenant, [write("acme", sql) for sql in (
            "CREATE TABLE Orders(n)", "CREATE INDEX by_n ON orders(n)", "INSERT INTO orders VALUES (1)", "VACUUM",
            "CREATE VIRTUAL TABLE notes USING fts5(body)", "INSERT INTO notes VALUES ('a')", "PRAGMA user_version = 2",
            """INSERT INTO hf_commands(words) VALUES ('["INCR", "{acme}:n"]')""")])
        assert code(tenant, write("acme", """INSERT INTO hf_commands(words) VALUES ('["INCR", "n"]')""")) == "NOPERM"
        for name in "other", "ACME", "absent":
            for words in query(name, "SELECT 1"), write(name, "SELECT 1"), ("SQL.RUN", "DATABASE", name, ""):
                assert code(tenant, words) == "NOPERM"
        assert isinstance(multi(tenant, query("other", "SELECT * FROM sqlite_master")), ReplyError)
        assert code(tenant, ("SQL.QUERY", "SELECT * FROM t")) == "SQLITE_AUTH"
        assert code(tenant, write("default", "CREATE TABLE u(n)")) == "SQLITE_AUTH"

        old = user("old", "~table:*", "~schema:*")
        assert value(old, "default", "SELECT count(*) FROM t") == 0
        assert code(old, query("acme", "SELECT 1")) == "NOPERM"
        admin.call("ACL", "SETUSER", "old", "%R~{acme}:database")
        assert value(old, "acme", "SELECT 1") == 1
        assert code(old, query("acme", "SELECT * FROM t")) == "SQLITE_AUTH"
        assert code(old, write("acme", "CREATE TABLE u(n)")) == "SQLITE_AUTH"
        admin.call("ACL", "SETUSER", "old", "%R~{acme}:table:ORD*", "~{ACME}:*")
        assert value(old, "acme", "SELECT count(*) FROM orders") == 1
        assert code(old, query("acme", "SELECT * FROM t")) == "SQLITE_AUTH"
        assert code(old, write("acme", "DELETE FROM orders")) == "SQLITE_AUTH"
        assert code(user("tables", "~{acme}:table:*"), query("acme", "SELECT * FROM t")) == "NOPERM"

        # The name of an index cannot be taken from the user who owns it in this database.
        clerk = user("clerk", "~{other}:database", "~{other}:table:t", "~{other}:schema:t")
        user("owner", "~{other}:schema:bills")
        assert code(clerk, write("other", "CREATE INDEX bills ON t(n)")) == "SQLITE_AUTH"
        clerk.call(*write("other", "CREATE INDEX by_n ON t(n)"))

        admin.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        Stream(node, "other").run("CREATE TABLE last(n)")
        assert [b"SQL.RUN", b"DATABASE", b"other", b"CREATE TABLE last(n)"] in [
            entry[3] for entry in admin.call("SLOWLOG", "GET")]

        def events():
            with open(audit, encoding="utf-8") as f:
                lines = [json.loads(line) for line in f if line.endswith("\n")]
            return [(e["event"], e.get("database"), *e.get("objects", ())) for e in lines]

        wait_for("the audit log", lambda: ("schema", "other", "last") in events())
        assert {("schema", "acme", "Orders"), ("schema", None, "t"), ("denied", "acme", "t"),
                ("denied", None, "{other}:database")} <= set(events())


def test_a_busy_database_does_not_delay_the_others():
    with Cluster(1, PATIENT) as c:
        node = c.leader()
        conn = node.conn()
        names = [f"t{i}" for i in range(300)]
        create(node, names + ["free", "large1", "large2"])

        def writer_threads():
            tasks = f"/proc/{node.proc.pid}/task"
            count = 0
            for task in os.listdir(tasks):
                try:
                    with open(f"{tasks}/{task}/comm", encoding="ascii") as f:
                        count += f.read() == "hf-sql\n"
                except OSError:  # another thread has ended
                    pass
            return count

        # Open transactions occupy no thread, so there can be more of them.
        streams = [Stream(node, name) for name in names[:THREADS_MAX + 10]]
        for stream in streams:
            stream.run("BEGIN", "INSERT INTO t VALUES (1)")
        assert node.counter("sql_write_transactions") == len(streams)
        waiting = node.conn()
        waiting.send(*write(names[0], "INSERT INTO t SELECT count(*) + 1 FROM t"))
        conn.call(*write("free", "INSERT INTO t VALUES (1)"))
        for stream in streams:
            stream.run("COMMIT")
        assert waiting.read()[5] == 1 and value(conn, names[0], "SELECT max(n) FROM t") == 2

        # Large transactions and VACUUM run side by side, beside an endless statement.
        endless = [node.conn() for _ in range(THREADS_MAX)]
        endless[0].send(*write(names[0], ENDLESS))
        large = {name: node.conn() for name in ("large1", "large2")}
        for name, other in large.items():
            for sql in ("INSERT INTO t SELECT randomblob(1500000) FROM json_each('[1, 2]')",
                        "DELETE FROM t WHERE rowid = 1", "VACUUM"):
                other.send(*write(name, sql))
        for name, other in large.items():
            assert not any(isinstance(other.read(), ReplyError) for _ in range(3))
            assert value(conn, name, "PRAGMA freelist_count") == 0
            assert value(conn, name, "PRAGMA integrity_check") == b"ok"

        # With all threads in use, a write waits until one is free. These statements wait for memory, without computing.
        node.call("CONFIG", "SET", "sql-total-memory", "64mb")
        for n in range(1, THREADS_MAX):  # under TSan, threads that start together starve the loop, and /metrics fails
            endless[n].send(*write(names[n], ENDLESS.replace("SELECT 1", "SELECT zeroblob(9000000) || ''")))
            wait_for("a statement", lambda n=n: node.counter("sql_write_queue") == n + 1)
        wait_for("the statements", lambda: node.counter("sql_write_queue") == THREADS_MAX == writer_threads())
        waiting.send(*write("free", "INSERT INTO t VALUES (2)"))
        wait_for("the write", lambda: node.counter("sql_write_queue") == THREADS_MAX + 1)
        endless[0].close()
        assert waiting.read()[5] == 1
        for other in endless:
            other.close()
        wait_for("the end of the statements", lambda: node.counter("sql_write_queue") == 0)
        assert writer_threads() == THREADS_MAX

        # More databases than there are idle writers and pooled connections.
        write_in_parallel(node, [write(name, "INSERT INTO t VALUES (?)", name) for name in names])
        replies = checked_pipeline(conn, [query(name, "SELECT max(n) FROM t") for name in names])
        assert [reply[3][0][0].decode() for reply in replies] == names


def test_open_transactions_have_a_share_of_the_memory():
    with Cluster(1, [*PATIENT, "--sql-total-memory", "32mb"]) as c:
        node = c.leader()
        names = [f"t{i}" for i in range(8)]
        create(node, names)
        accepted = []
        for name in names:
            stream = Stream(node, name)
            try:
                stream.run("BEGIN", "INSERT INTO t VALUES (randomblob(2000000))")
                accepted.append(stream)
            except ReplyError as e:
                assert str(e).startswith("OVERLOADED"), e
        assert 2 <= len(accepted) < len(names)
        node.call(*write(names[-1], "INSERT INTO t VALUES (1)"))
        for stream in accepted:
            stream.run("COMMIT")
        assert sum(value(node, name, "SELECT count(*) FROM t") for name in names) == len(accepted) + 1


class Inserts(threading.Thread):
    """Inserts increasing numbers into two databases in turn."""

    def __init__(self, node, names, first):
        super().__init__(daemon=True)
        self.conn, self.names, self.first = node.conn(), names, first
        self.done, self.refused, self.stops = set(), set(), False

    def run(self):
        n = self.first
        while not self.stops:
            numbers = range(n, n + 4)
            commands = [write(self.names[i // 2 % 2], "TYPES", "i", "INSERT INTO t VALUES (?)", i) for i in numbers]
            for i, reply in zip(numbers, pipeline(self.conn, *commands)):
                if not isinstance(reply, ReplyError):
                    self.done.add(i)
                elif not str(reply).startswith("UNKNOWN"):
                    self.refused.add(i)
            n += 4


def test_writes_to_named_databases_survive_a_failover():
    with Cluster(3) as c:
        leader, followers = c.leader(), c.followers()
        names = ["a", "b", "c", "held"]
        create(leader, names)
        held = Stream(followers[0], "held")
        clients = [Inserts(followers[i % 2], (names[i], names[(i + 1) % 3]), i * 10**6) for i in range(3)]

        def wait_progress():
            goals = [len(client.done) + 30 for client in clients]
            wait_for("inserts", lambda: all(len(client.done) >= goal for client, goal in zip(clients, goals)))

        held.run("BEGIN", "INSERT INTO t VALUES (1)")
        for client in clients:
            client.start()
        wait_progress()
        leader.kill()
        wait_progress()
        for client in clients:
            client.stops = True
            client.join()
        assert b"TRANSACTION_" in held.run("COMMIT")
        leader.start().wait_ready()
        stored = {name: [row[0] for row in leader.call(*query(name, "SELECT n FROM t"))[3]] for name in names}
        assert stored["held"] == []
        for client in clients:
            found = set()
            for position, name in enumerate(client.names):
                own = [n for n in stored[name] if client.first <= n < client.first + 10**6]
                assert own == sorted(set(own)) and all(n // 2 % 2 == position for n in own)
                found.update(own)
            assert client.done <= found and not client.refused & found
        c.same_digest()


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
