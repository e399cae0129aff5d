#!/usr/bin/env python3
"""SQL queries on a real cluster: read levels, long queries, read-only transactions, and how they are monitored.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_reads.py [part of a test's name ...]"""
import json
import socket
import struct

from harness import Cluster, ReplyError, at, run_tests, tool, wait_for
from hrana_wire import ENDLESS

COUNTING = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 50000) SELECT count(*) FROM c"
AUTOCOMMIT, OPEN_READ, ABORTED = 0, 2, 3
NEW_STREAM = bytes(50)


def request_of(stream, *statements):
    steps = (b"\0\0" + struct.pack("<II", 0, len(sql)) + sql.encode() + bytes(4) for sql in statements)
    return b"\1\0" + stream + b"".join(steps)


def parse(results):
    """The stream, and for each step its error code, or the integer that is its last value."""
    stream, rest, values = results[1:51], results[51:], []
    while rest:
        if rest[0] == 0:
            end = 38 + struct.unpack_from("<I", rest, 34)[0]
            values.append(struct.unpack_from("<q", rest, end - 8)[0] if end > 38 else None)
        else:
            n = struct.unpack_from("<I", rest, 1)[0]
            values.append(rest[5:5 + n].decode())
            end = 13 + n + struct.unpack_from("<I", rest, 9 + n)[0]
        rest = rest[end:]
    return stream, values


def run(conn, stream, *statements):
    return parse(conn.call("SQL.RUN", request_of(stream, *statements)))


def value(reply):
    return reply if isinstance(reply, ReplyError) else reply[3][0][0]


def metric(node, name):
    return int(node.info("sql")[name])


def test_queries_run_on_any_node_at_every_level():
    with Cluster(3, room=1) as c:
        leader, follower = c.leader(), c.followers()[0]
        writer, reader = leader.conn(), follower.conn()
        writer.call("SQL.EXEC", "CREATE TABLE t(n)")
        for n in range(1, 11):
            writer.call("SQL.EXEC", "INSERT INTO t VALUES (1)")
            assert value(reader.call("SQL.QUERY", "SELECT count(*) FROM t")) == n
        assert leader.counter("sql_read_us_count") == 0

        # A request that turns out to write keeps its place between the reads around it.
        count = ("SQL.QUERY", "SELECT count(*) FROM t")
        hidden_write = request_of(NEW_STREAM, "WITH v AS (SELECT 1) INSERT INTO t SELECT * FROM v")
        commands = [count, ("SQL.QUERY", COUNTING), count, ("SQL.RUN", hidden_write), count, ("GET", "k"), count]
        reader.raw(b"".join(reader.encode(*command) for command in commands))
        replies = [reader.read() for _ in commands]
        assert [value(replies[i]) for i in (0, 1, 2, 4, 6)] == [10, 50000, 10, 11, 11], replies
        reader.send("SQL.QUERY", "DELETE FROM t")
        assert str(reader.read()).startswith("SQLITE_READONLY")

        learner = c.add("learner", extra=["--join-as-learner", "yes"]).wait_ready()
        session = learner.conn()
        writer.call("SQL.EXEC", "INSERT INTO t VALUES (1)")
        session.call("HF.WAIT", writer.call("HF.TOKEN"), 20000)
        assert value(session.call("HF.READ", "SESSION", *count)) == 12
        assert value(session.call("HF.READ", "BOUNDED", 60000, *count)) == 12
        assert learner.counter("sql_read_us_count") == 2

        assert value(reader.call(*count)) == 12
        for node in c.nodes[:3]:
            if node is not follower:
                node.kill()
        assert value(reader.call("HF.READ", "EVENTUAL", *count)) == 12


def test_endless_queries_delay_no_other_and_end_with_their_client():
    with Cluster(1, extra=["--sql-readers", "3"]) as c:
        node = c.leader()
        conn, endless = node.conn(), [node.conn() for _ in range(3)]
        conn.call("CONFIG", "SET", "sql-statement-timeout", 3600000)
        for each in endless:
            each.send("SQL.QUERY", ENDLESS)
        wait_for("the endless queries to leave the first tier", lambda: metric(node, "sql_reads_long_total") == 3)
        assert value(conn.call("SQL.QUERY", "SELECT 7")) == 7
        assert value(conn.call("SQL.QUERY", COUNTING.replace("50000", "20000"))) == 20000

        # One of them runs; the others wait for its thread.
        conn.call("CONFIG", "SET", "sql-queue-timeout", 100)
        wait_for("the waiting queries to be refused", lambda: metric(node, "sql_reads_pending") == 1)
        for each in endless:
            each.sock.shutdown(socket.SHUT_WR)
        wait_for("the query of a closed connection to end", lambda: metric(node, "sql_reads_canceled_total") == 1)
        assert sorted(each.file.read().split(b" ")[0] for each in endless) == [b"", b"-OVERLOADED", b"-OVERLOADED"]

        conn.call("CONFIG", "SET", "sql-statement-timeout", 50, "sql-queue-timeout", 60000)
        conn.send("SQL.QUERY", ENDLESS)
        assert "sql-statement-timeout" in str(conn.read())

        conn.call("CONFIG", "SET", "sql-statement-timeout", 3600000)
        conn.send("SQL.QUERY", ENDLESS)
        wait_for("the query to run", lambda: metric(node, "sql_reads_long") == 1)
        assert node.stop() == 0


def test_a_deferred_transaction_cannot_renew_itself_as_a_dump_does():
    with Cluster(1, ["--sql-begin", "deferred", "--sql-transaction-timeout", "1000"]) as c:
        conn = c.settle().conn()
        stream, _ = run(conn, NEW_STREAM, "BEGIN", "SELECT count(*) FROM sqlite_schema")
        assert stream[0] == OPEN_READ

        def has_ended():
            nonlocal stream
            stream, _ = parse(conn.call("SQL.RUN", b"\1\2" + stream))
            return stream[0] == ABORTED
        wait_for("the time limit", has_ended)


def test_a_read_only_transaction_keeps_its_snapshot():
    with Cluster(1) as c:
        node = c.leader()
        conn, other, count = node.conn(), node.conn(), "SELECT count(*) FROM t"
        conn.call("CONFIG", "SET", "sql-idle-timeout", 600000)
        conn.call("SQL.EXEC", "CREATE TABLE t(n)")
        first, _ = run(conn, NEW_STREAM, "BEGIN TRANSACTION READONLY")
        assert first[0] == OPEN_READ and metric(node, "sql_read_transactions") == 1
        other.call("SQL.EXEC", "INSERT INTO t VALUES (1)")
        stream, values = run(conn, first, count, "DELETE FROM t", count)
        assert stream[0] == OPEN_READ and values == [0, "SQLITE_READONLY", 0], values

        # Neither an outdated state nor another user reaches the transaction.
        assert run(conn, first, count)[0][0] == ABORTED
        other.call("ACL", "SETUSER", "ada", "on", ">pw", "~*", "+@all")
        other.call("AUTH", "ada", "pw")
        assert run(other, stream, count)[0][0] == ABORTED

        stream, values = run(conn, stream, count, "COMMIT", count)
        assert stream[0] == AUTOCOMMIT and values == [0, None, 1], values
        assert metric(node, "sql_read_transactions") == 0

        # A transaction that begins in the request that ends the former one has a snapshot of its own.
        stream, _ = run(conn, stream, "BEGIN TRANSACTION READONLY", count)
        other.call("SQL.EXEC", "INSERT INTO t VALUES (2)")
        stream, _ = run(conn, stream, "COMMIT", "BEGIN TRANSACTION READONLY")
        other.call("SQL.EXEC", "INSERT INTO t VALUES (3)")
        stream, values = run(conn, stream, count)
        assert stream[0] == OPEN_READ and values == [2], values
        conn.call("CONFIG", "SET", "sql-idle-timeout", 10)
        wait_for("the idle transaction to end", lambda: metric(node, "sql_read_transactions") == 0)
        stream, values = run(conn, stream, count)
        assert stream[0] == ABORTED and values == ["TRANSACTION_TIMEOUT"], values


def test_statements_are_readable_in_the_slow_log_and_monitor():
    with Cluster(1) as c:
        node = c.leader()
        conn, monitor, long = node.conn(), node.conn(), "SELECT 1" + " + 1" * 100
        assert "SQL tables" not in tool("status", *at(node))[1]
        conn.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        monitor.call("MONITOR")
        conn.call("SQL.RUN", request_of(NEW_STREAM, "CREATE TABLE t(n)", long))
        assert monitor.read().endswith(f'"SQL.RUN" "CREATE TABLE t(n)" "{long}"')
        assert conn.call("SLOWLOG", "GET", 1)[0][3] == [b"SQL.RUN", b"CREATE TABLE t(n)", long.encode()]
        assert metric(node, "sql_database_bytes") == 2 * 4096
        assert "SQL tables: 8.2 kB" in tool("status", *at(node))[1]
        assert json.loads(tool("status", "--json", *at(node))[1])["sql"]["database_bytes"] == 2 * 4096


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
