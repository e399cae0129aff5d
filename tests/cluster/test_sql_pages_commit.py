#!/usr/bin/env python3
"""The writes of SQL.PAGES, with a raw client. tests/schedules/test_sql_pages.c has the failovers and time limits.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_pages_commit.py [part of a test's name ...]"""
import concurrent.futures
import contextlib
import itertools
import sqlite3
import struct

import restores
import tenants
from harness import Cluster, ReplyError, only_in_full, run_tests, wait_for
from hrana_wire import Stream, execute
from replies import checked_pipeline, error_of, new_user, outcome, pipeline, rows
from shards import Sharded
from sql_pages import PAGE_BYTES, Pages, differences, file_of, from_image, to_image

PATIENT = [word for name in ("idle", "transaction", "queue") for word in (f"--sql-{name}-timeout", "3600000")]
HOUR = 3600000
INSERT = "INSERT INTO t VALUES (1)"
GROW = "INSERT INTO t VALUES (randomblob(300000))"
PART_BYTES = 256 * (PAGE_BYTES + 10)
EMPTY = (b"SQLite format 3\0\x10\0\1\1\x60\x40\x20\x20" + struct.pack(">II", 0, 1)).ljust(100, b"\0") + \
    struct.pack(">BHHH", 13, 0, 0, PAGE_BYTES)


def encode(commands):
    return b"".join(struct.pack("<I", len(words)) + b"".join(struct.pack("<I", len(w)) + w for w in words)
                    for words in (command.encode().split() for command in commands))


class Writer(Pages):
    def __init__(self, conn, database="default"):
        super().__init__(conn, database)
        self.session, self.numbers = conn.call("HF.SESSION", "OPEN"), itertools.count(1)

    def prepare(self, script, *commands):
        """Locks, runs the script in a local SQLite, and sends all parts but the last. Returns the words of COMMIT."""
        version = self.call("LOCK", self.begin().version, HOUR, HOUR)[1]
        before = self.read_all(version)
        with contextlib.closing(sqlite3.connect(":memory:")) as db:
            db.deserialize(to_image(before or [EMPTY]))
            db.executescript(script)
            after = from_image(db.serialize()) if script else before
        diffs = differences(before, after)
        *parts, last = [diffs[at:at + PART_BYTES] for at in range(0, len(diffs) or 1, PART_BYTES)]
        for part in parts:
            self.write(part)
        seq = next(self.numbers)
        return ["SQL.PAGES", "COMMIT", self.database, version, len(after), len(parts), last, encode(commands),
                self.session, seq, seq]

    def run(self, script, *commands):
        return self.conn.call(*self.prepare(script, *commands))

    def fails(self, code, script, *commands):
        words = self.prepare(script, *commands)
        error = error_of(self.conn, *words)
        assert error.startswith("ROLLEDBACK " + code), error
        assert self.begin().version == words[3] and error_of(self.conn, *words) == error
        return words


def with_table(conn, database="default"):
    writer = Writer(conn, database)
    assert writer.run("CREATE TABLE t(v)") == [writer.begin().version, 1, 1]
    return writer


def count(conn):
    return rows(conn, "SELECT count(*) FROM t")[0][0]


def wait_queue(leader, n):
    wait_for(f"{n} waiting writes", lambda: leader.counter("sql_write_queue") == n)


def check_commands_and_sessions(leader, w):
    conn = w.conn
    conn.call("SET", "text", "a")
    words = w.prepare(INSERT, "INCR n", "HF.PRODUCE events VALUE a")
    assert conn.call(*words) == leader.call(*words) == [w.begin().version, 1, 0]
    assert error_of(conn, *words[:7], b"", *words[8:]).startswith("ONCEMISMATCH")
    assert "above the sequence" in error_of(conn, *words[:-1], 99)
    only_key = w.prepare("", "INCR n")
    assert conn.call(*only_key) == leader.call(*only_key) == [only_key[3], 1, 0]
    assert error_of(conn, *words).startswith("ONCEGONE")

    w.fails("SQLITE_", INSERT, "FLUSHALL")
    failed = w.fails("ERR value is not an integer", INSERT, "INCR n", "INCR text")
    conn.call("DEL", "text")
    assert error_of(conn, *failed).startswith("ROLLEDBACK ERR")
    assert (count(conn), conn.call("GET", "n")) == (1, b"2")
    counts = [leader.counter(f'sql_pages_commits_total{{result="{r}"}}') for r in ("committed", "repeated", "refused")]
    assert counts == [3, 2, 7], counts


def check_pipelines_and_disconnects(leader, w, follower):
    version = w.begin().version
    lock, write = ("SQL.PAGES", "LOCK", "default", version, HOUR), ("SQL.PAGES", "WRITE", "default")
    replies = pipeline(w.conn, lock, (*write, b""), lock, (*write, b"malformed"), (*write, b""))
    assert [str(reply).split()[0] for reply in replies] == ["[1,", "OK", "[1,", "SQLITE_CORRUPT", "LOCKLOST"], replies
    assert error_of(w.conn, "SQL.PAGES", "LOCK", "absent", version, 0).startswith("NODATABASE")
    assert w.call("LOCK", bytes(24), 0, 0)[:2] == [0, version] and leader.counter("sql_write_transactions") == 0
    for node in leader, follower:
        holder, waiter = node.conn(), node.conn()
        holder.call(*lock)
        assert w.unlock() == "OK" and error_of(w.conn, *lock[:-1], 1).startswith("SQLITE_BUSY")
        waiter.send(*lock)
        wait_queue(leader, 1)
        waiter.close()
        wait_queue(leader, 0)
        holder.close()
        assert w.lock(version)[0] and w.unlock() == "OK"


def check_contention(c, w):
    def increment(i):
        writer = Writer(c.nodes[i % 3].conn())
        for _ in range(15):
            writer.run(statement)

    statement, n = "UPDATE t SET v = v + 1", 1 + 8 * 15
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        futures = [pool.submit(increment, i) for i in range(8)]
        while not all(future.done() for future in futures):
            n += len(checked_pipeline(w.conn, [("SQL.EXEC", statement)] * 20))
    for future in futures:
        future.result()
    assert rows(w.conn, "SELECT v FROM t") == [[n]]


def check_large_transactions(leader, w, megabytes):
    fill = f"""WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT {megabytes * 10})
        INSERT INTO t SELECT randomblob(100000) FROM c"""
    w.conn.call("SQL.EXEC", "DELETE FROM t")
    for script, n in (fill, 10), ("UPDATE t SET v = randomblob(100000)", 10), ("DELETE FROM t", 0), (fill, 10), \
            ("DELETE FROM t WHERE rowid % 10; VACUUM", 1):
        words = w.prepare("PRAGMA secure_delete = OFF;" + script, "INCR large")
        assert w.conn.call(*words) == leader.call(*words)
        assert count(w.conn) == n * megabytes and rows(w.conn, "PRAGMA integrity_check") == [[b"ok"]]
    assert w.conn.call("GET", "large") == b"5" and leader.counter("sql_pages_ahead_total") >= 500 * megabytes - 256
    assert len(w.read_all(w.begin().version)) < 27 * megabytes


def test_commits_through_a_follower():
    with Cluster(3, PATIENT) as c:
        c.prevent_elections()
        leader, follower = c.leader(), c.followers()[0]
        w = with_table(follower.conn())
        check_commands_and_sessions(leader, w)
        check_pipelines_and_disconnects(leader, w, follower)
        check_contention(c, w)
        check_large_transactions(leader, w, 6)
        c.same_digest()


def test_a_transaction_beyond_the_size_of_an_entry():
    only_in_full()
    with Cluster(1, [*PATIENT, "--sql-transaction-bytes", "16mb"]) as c:
        node = c.settle()
        check_large_transactions(node, with_table(node.conn(600)), 50)


def test_permissions_and_pauses():
    with Cluster(1, PATIENT) as c:
        node = c.settle()
        admin = with_table(node.conn())
        w = Writer(new_user(admin.conn, node, "app", "+sql.pages", "+sql.exec", "+hf.session", "+incr", "~table:*",
                            "~schema:*", "~own"))
        w.run(INSERT, "INCR own")
        w.fails("NOPERM", INSERT, "INCR own", "INCR other")
        assert error_of(w.conn, *w.prepare(INSERT)[:8], admin.session, 2, 0).startswith("NOPERM")

        words = admin.prepare(INSERT)
        w.conn.send("SQL.PAGES", "LOCK", "default", words[3], HOUR)
        wait_queue(node, 1)
        node.call("ACL", "SETUSER", "app", "resetkeys")
        node.call("CLIENT", "PAUSE", HOUR, "WRITE")
        admin.conn.send(*words)
        assert count(node) == 1
        node.call("CLIENT", "UNPAUSE")
        assert not isinstance(admin.conn.read(), ReplyError) and str(w.conn.read()).startswith("NOPERM")
        assert (count(node), node.call("GET", "own")) == (2, b"1")


def queue_writes(leader, connect):
    """The estimated growth of the waiting writes exceeds the room that is left. Returns their connections."""
    *lockers, other = [connect() for _ in range(41)]
    for conn in lockers:
        conn.send("SQL.PAGES", "LOCK", "default", bytes(24), HOUR, 0)
    wait_queue(leader, len(lockers))
    other.raw(other.encode("SQL.EXEC", "DELETE FROM t WHERE 0") * 100)
    wait_for("waiting statements", lambda: leader.counter("sql_write_queue") > len(lockers))
    return [*lockers, other]


def commit_before_others(leader, w, words, connect):
    others = queue_writes(leader, connect)
    reply = w.conn.call(*words)
    assert others[0].read()[0] == 0
    return reply


def test_a_transaction_of_libsql_also_commits_before_others():
    with Cluster(1, PATIENT).with_sql() as c:
        node = c.settle()
        node.call("SQL.EXEC", "CREATE TABLE t(v)")
        stream = Stream(node)
        stream.call(execute("BEGIN IMMEDIATE"), execute(INSERT))
        node.call("CONFIG", "SET", "maxmemory", 10)
        others = queue_writes(node, node.conn)
        stream.sql("COMMIT")
        assert others[0].read()[0] == 0 and count(node) == 1


def test_a_user_with_many_locks_leaves_some_for_others():
    with Cluster(1, PATIENT) as c:
        node = c.settle()
        w, names = with_table(node.conn()), [f"d{i}" for i in range(1030)]
        checked_pipeline(w.conn, [("SQL.DATABASE", "CREATE", name) for name in names])
        greedy = new_user(w.conn, node, "greedy", "+@all", "~*")
        begun = checked_pipeline(greedy, [("SQL.PAGES", "BEGIN", name) for name in names])
        replies = pipeline(greedy, *(("SQL.PAGES", "LOCK", name, b[0], 0) for name, b in zip(names, begun)))
        assert [str(reply).split()[0] for reply in replies] == ["[1,"] * 1024 + ["OVERLOADED"] * 6
        w.run(INSERT)
        greedy.close()
        wait_for("the end of the locks", lambda: node.counter("sql_write_transactions") == 0)


def test_the_holder_commits_before_its_node_is_removed():
    with Cluster(3, PATIENT) as c:
        c.prevent_elections()
        leader, old = c.leader(), c.followers()[0]
        w, blocked, operator = with_table(old.conn()), old.conn(), leader.conn()
        words = w.prepare(INSERT)
        blocked.send("BLPOP", "q", 0)
        wait_for("the client to block", lambda: old.info("clients")["blocked_clients"] == "1")
        operator.send("HF.MEMBER", "REMOVE", old.number)
        assert blocked.read() is None  # the commands of other clients no longer start
        assert count(w.conn) == 0 and w.conn.call("HF.SESSION", "LIST") == [w.session]
        w.conn.call(*words[:8], w.conn.call("HF.SESSION", "OPEN"), 1, 0)
        assert not isinstance(operator.read(), ReplyError) and count(leader) == 1
        old.wait_end()
        c.forget(old)


def test_limits_on_space_and_memory():
    with Cluster(1, PATIENT) as c:
        node = c.settle()
        node.call("SQL.DATABASE", "CREATE", "small", "MAXBYTES", "100kb")
        with_table(node.conn(), "small").fails("SQLITE_FULL", GROW)
        w = with_table(node.conn())
        w.run(GROW, "SET key a")
        node.call("CONFIG", "SET", "sql-max-bytes", "500kb")
        wait_for("the limit", lambda: "sql-max-bytes" in str(outcome(node, "SQL.EXEC", GROW)))
        assert "sql-max-bytes" in error_of(w.conn, *w.fails("", GROW))
        node.call("CONFIG", "SET", "sql-max-bytes", 0)

        node.call("CONFIG", "SET", "maxmemory", 1)
        wait_for("the limit", lambda: outcome(node, "SET", "key", 1).startswith("OOM"))
        w = Writer(node.conn())
        w.fails("OOM", INSERT, "SET key b")
        w.run(INSERT, "DEL key")

        node.call("CONFIG", "SET", "maxmemory", 10)
        words = w.prepare("", "INCR n")
        reply = commit_before_others(node, w, words, node.conn)

        node.call("CONFIG", "SET", "maxmemory", 0, "min-free-disk", "1024gb")
        wait_for("the full disk", lambda: outcome(node, "SET", "key", 1).startswith("NOSPACE"))
        assert w.conn.call(*words) == reply
        w = Writer(node.conn())
        w.fails("SQLITE_FULL", GROW)
        w.fails("NOSPACE", "", "SET key b")
        w.run("DELETE FROM t", "DEL key")


def test_tenants_in_another_shard():
    with Sharded(2, 1, PATIENT) as c:
        (node,), (child,) = c.members_of(0), c.members_of(1)
        name, other = tenants.name_in(c, 1), tenants.name_in(c, 1, "other")
        tenants.create(node, name, "max-bytes", "500kb")
        tenants.create(node, other)
        w, neighbor = Writer(tenants.login(node, name)), Writer(tenants.login(node, other))
        absent = w.begin().version
        is_current, created = w.lock(absent)
        assert is_current and file_of(created.version) != file_of(absent)
        neighbor.run("", "SET n 7")
        words = w.prepare("CREATE TABLE t(v)", "INCR n")
        words[3] = absent
        assert w.conn.call(*words) == w.conn.call(*words) == [w.begin().version, 1, 1]
        assert error_of(neighbor.conn, *words).startswith("SESSIONEXPIRED")
        assert [conn.call("GET", "n") for conn in (w.conn, neighbor.conn, node)] == [b"1", b"7", None]
        w.run(GROW)
        w.fails("NOSPACE", GROW)
        node.call("HF.TENANT", "LIMIT", name, "MAX-BYTES", "100kb")
        assert outcome(w.conn, "SET", "key", 1).startswith(("OOM", "NOSPACE"))
        Writer(tenants.login(node, name)).run("DELETE FROM t")
        node.call("HF.TENANT", "LIMIT", name, "MAX-BYTES", "500kb", "EVICTION", "allkeys-lru")
        commit_before_others(child, w, w.prepare(INSERT), lambda: tenants.login(child, name))

        assert w.lock(w.begin().version)[0]
        w.conn.close()
        wait_for("the end of the lock", lambda: child.counter("sql_write_transactions") == 0)


def test_a_restore_keeps_outcomes_with_their_commits():
    with Cluster(1, PATIENT) as c:
        node = c.settle()
        w = with_table(node.conn())
        kept = w.prepare(INSERT, "INCR n")
        reply = w.conn.call(*kept)
        restore = restores.backup(c)
        w.run(INSERT, "INCR n")
        lost = w.prepare(INSERT, "INCR n")
        w.conn.call(*lost)
        restore()
        node = c.settle()
        assert node.call(*kept) == reply and error_of(node, *lost).startswith("ROLLEDBACK LOCKLOST")
        assert (count(node), node.call("GET", "n")) == (1, b"1")


def test_an_insert_needs_no_more_of_the_log_than_a_statement():
    def least_bytes(write):
        """Other entries can only add to a sample."""
        totals = [write() and node.counter("journal_bytes_total") for _ in range(10)]
        return min(b - a for a, b in itertools.pairwise(totals))

    with Cluster(1, PATIENT) as c:
        node = c.settle()
        w = with_table(node.conn())
        sizes = least_bytes(lambda: w.run(INSERT)), least_bytes(lambda: node.call("SQL.EXEC", INSERT))
        assert sizes[0] <= sizes[1], sizes


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
