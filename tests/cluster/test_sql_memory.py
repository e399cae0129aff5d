#!/usr/bin/env python3
"""What SQL keeps for one user would exceed the memory of a node. The node survives, and counts all of it.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_memory.py [part of a test's name ...]"""
import concurrent.futures
import contextlib

from clusters import MIB, cap
from harness import Cluster, run_tests, wait_for
from hrana_wire import CLOSE, ENDLESS, Refused, Stream, execute, refusal
from replies import connect_as, write_all

NODE_MIB = 320
UNACCOUNTED_BYTES_MAX = 8 * MIB
PATIENT = [word for name in ("statement", "idle", "transaction", "queue")
           for word in (f"--sql-{name}-timeout", "3600000")]
# 220 KB of text, and 11 MB when it is parsed.
SCHEMA = "CREATE TABLE t(n); CREATE VIEW wide AS SELECT 1 IN (" + "1," * 110000 + "1)"
FILL = "CREATE TABLE large AS SELECT zeroblob(4000) AS v FROM json_each('[" + "1," * 2899 + "1]')"
ENDED = "the transaction was rolled back because the memory of the node is short"


@contextlib.contextmanager
def capped(n, databases, *extra, schema=SCHEMA):
    cluster = Cluster(n, [*PATIENT, "--election-timeout", "3000", "--unknown-timeout", "60000", *extra]).with_sql()
    for node in cluster.nodes:
        cap(node, NODE_MIB)
    with cluster as c:
        leader = c.settle()
        write_all(leader, [("ACL", "SETUSER", user, "on", ">pw", "~*", "+@all") for user in ("busy", "quiet")] +
                  [("SQL.DATABASE", "CREATE", name) for name in databases])
        for name in databases:
            stream_of(leader, name).call({"type": "sequence", "sql": schema}, CLOSE)
        leader.call("SQL.EXEC", "CREATE TABLE t(n)")
        yield leader, c.followers()[0] if n > 1 else None


def names(n):
    return [f"d{i}" for i in range(n)]


def stream_of(node, database, user="busy"):
    return Stream(node, f"{user}:pw", f"/db/{database}")


def burst(streams, *statements):
    """Returns the streams whose statements have succeeded."""
    def run(stream):
        try:
            return stream.call(*map(execute, statements))
        except Refused as e:
            assert "memory" in e.args[2] or e.args[1] == "UNKNOWN", e
        except ConnectionError:  # it was waiting while the node ended holders
            pass
        return None
    with concurrent.futures.ThreadPoolExecutor(len(streams)) as pool:
        return [stream for stream, result in zip(streams, list(pool.map(run, streams))) if result]


def check_account(node, clients_mib):
    """The gauges follow once a second."""
    wait_for("the survey", lambda: node.counter("heap_clients_bytes") // MIB in clients_mib and
             node.counter("heap_unaccounted_bytes") < UNACCOUNTED_BYTES_MAX)


def test_read_transactions_with_large_schemas():
    with capped(1, ["d0"]) as (node, _):
        streams = [stream_of(node, "d0") for _ in range(24)]
        begun = burst(streams, "BEGIN TRANSACTION READONLY", "SELECT * FROM t")
        assert 4 < len(begun) < len(streams)
        for stream in begun:  # a transaction outlives its connection
            stream.http.close()
        check_account(node, range(50, NODE_MIB // 2))
        quiet = stream_of(node, "d0", "quiet")
        quiet.call(execute("BEGIN TRANSACTION READONLY"), execute("SELECT * FROM t"))
        assert len(burst(begun, "SELECT * FROM t", "COMMIT")) > 4
        quiet.sql("COMMIT")
        check_account(node, range(4))


def test_idle_connections_of_many_databases():
    databases = names(10)
    with capped(1, databases) as (node, _):
        for name in databases:
            node.call("SQL.QUERY", "DATABASE", name, "SELECT * FROM t")
        check_account(node, range(4))
        assert node.counter("heap_bytes") < NODE_MIB * MIB // 4
        assert burst([stream_of(node, name) for name in databases], "INSERT INTO t VALUES (1)")
        check_account(node, range(4))


def test_commits_that_grow_together():
    """The changes of a commit are copied after its statement has returned its share of sql-total-memory."""
    databases = names(10)
    with capped(1, databases, schema=FILL) as (node, _):
        streams = [stream_of(node, name) for name in databases]
        updated = burst(streams, "UPDATE large SET v = randomblob(4000)")
        assert updated
        for name, stream in zip(databases, streams):
            changed = node.call("SQL.QUERY", "DATABASE", name, "SELECT count(*) FROM large WHERE v > zeroblob(4000)")
            assert changed[3] == [[2900 if stream in updated else 0]]
        check_account(node, range(4))


def test_write_transactions_through_a_follower():
    databases = names(20)
    with capped(3, databases, "--sql-total-memory", "4gb", schema="CREATE TABLE t(n)") as (leader, follower):
        quiet = stream_of(follower, "default", "quiet")
        quiet.call(execute("BEGIN"), execute("INSERT INTO t VALUES (1)"))
        begun = {}
        for name in databases:
            stream = stream_of(follower, name)
            if burst([stream], "BEGIN", "INSERT INTO t VALUES (1)", "SAVEPOINT large", FILL):
                begun[name] = stream
        wait_for("an end", lambda: leader.counter("sql_write_transactions") <= len(begun))
        check_account(leader, range(50, NODE_MIB // 2))
        quiet.sql("COMMIT")
        ended = set()
        for name, stream in begun.items():
            try:
                stream.call(execute("ROLLBACK TO large"), execute("INSERT INTO t VALUES (2)"))
                stream.sql("COMMIT")
            except Refused as e:
                assert ENDED in e.args[2], e
                ended.add(name)
                for statement in "INSERT INTO t VALUES (3)", "COMMIT":
                    refusal(stream.sql, statement)
            rows = leader.call("SQL.QUERY", "DATABASE", name, "SELECT n FROM t")[3]
            assert rows == ([] if name in ended else [[1], [2]])
        assert 0 < len(ended) < len(begun)
        check_account(leader, range(4))


def test_a_transaction_ends_while_other_requests_of_its_user_wait():
    with capped(1, [], "--sql-total-memory", "4gb") as (node, _):
        stream, waiting, large = stream_of(node, "default"), stream_of(node, "default"), connect_as(node, "busy", "pw")
        stream.call(execute("BEGIN"), execute("INSERT INTO t VALUES (1)"))
        large.send("SQL.QUERY", f"SELECT max(randomblob(60e6), randomblob(60e6), randomblob(60e6), ({ENDLESS}))")
        check_account(node, range(NODE_MIB // 2, NODE_MIB))
        waiting.send(execute("SELECT count(*) FROM t"))
        wait_for("the wait", lambda: node.counter("heap_waits_total") > 0)
        stream.sql("COMMIT")
        large.close()
        assert waiting.receive()[0]["result"]["rows"][0][0]["value"] == "1"


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
