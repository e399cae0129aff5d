#!/usr/bin/env python3
"""One user takes all of a resource of SQL, and another still gets its turn. The first user's statements are endless and
have no time limit, so the other's would otherwise never be answered.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_shares.py [part of a test's name ...]"""
import concurrent.futures

from clusters import MIB, ShimCluster
from harness import Cluster, only_in_full, run_tests, wait_for
from hrana_wire import ENDLESS, Refused, Stream, execute, refusal
from replies import error_of, write_all

PATIENT = [word for name in ("statement", "idle", "transaction", "queue")
           for word in (f"--sql-{name}-timeout", "3600000")]
READ_ONLY = "BEGIN TRANSACTION READONLY"
TRANSACTIONS_MAX, THREADS_MAX = 256, 64


def numbers(n):
    return f"WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT {n}) "


def prepare(cluster, databases=()):
    node = cluster.settle()
    write_all(node, [("ACL", "SETUSER", user, "on", ">pw", "~*", "+@all") for user in ("busy", "quiet")] +
              [("SQL.DATABASE", "CREATE", name) for name in databases])
    node.call("SQL.EXEC", "CREATE TABLE t(n)")
    return node


def connect(node, user):
    conn = node.conn()
    conn.call("AUTH", user, "pw")
    return conn


def begin(node, user, *statements, database="default"):
    stream = Stream(node, f"{user}:pw", f"/db/{database}")
    stream.call(*map(execute, statements))
    return stream


def wait_count(node, name, n):
    wait_for(f"{name} to be {n}", lambda: node.counter(name) == n)


def limit_further_queries(node):
    """Only a query that gets a thread for long ones reaches this limit. Those that are running keep theirs."""
    wait_count(node, "sql_reads_long", 2)
    node.call("CONFIG", "SET", "sql-statement-timeout", 600)


def test_a_query_gets_a_thread_beside_endless_ones():
    with Cluster(1, [*PATIENT, "--sql-readers", "4"]) as c:
        node = prepare(c)
        busy = [connect(node, "busy") for _ in range(4)]
        for n, conn in enumerate(busy, 1):
            conn.send("SQL.QUERY", ENDLESS)
            wait_count(node, "sql_reads_long_total", n)
        limit_further_queries(node)
        assert error_of(connect(node, "quiet"), "SQL.QUERY", ENDLESS).startswith("SQLITE_INTERRUPT")
        assert node.counter("sql_reads_displaced_total") <= 1
        assert node.stop() == 0


def test_a_read_only_transaction_is_stopped_and_keeps_its_state():
    with Cluster(1, [*PATIENT, "--sql-readers", "4"]).with_sql() as c:
        node = prepare(c)
        busy = [begin(node, "busy", READ_ONLY) for _ in range(3)]
        begin(node, "quiet", READ_ONLY)
        for stream in busy:
            stream.send(execute(ENDLESS))
        wait_count(node, "sql_reads_pending", len(busy))
        wait_count(node, "sql_reads_long", 2)

        # A transaction whose request waits for a thread is not idle.
        node.call("CONFIG", "SET", "sql-idle-timeout", 1)
        wait_for("the idle transaction to end", lambda: node.counter("sql_read_timeouts_total"))
        assert node.counter("sql_read_transactions") == len(busy)
        node.call("CONFIG", "SET", "sql-idle-timeout", 3600000)

        quiet = begin(node, "quiet", READ_ONLY)
        quiet.sql("SAVEPOINT s")
        node.call("SQL.EXEC", "INSERT INTO t VALUES (1)")
        limit_further_queries(node)
        assert refusal(quiet.call, execute("RELEASE s"), execute(ENDLESS)) == (200, "SQLITE_INTERRUPT")
        node.call("CONFIG", "SET", "sql-statement-timeout", 3600000)
        assert quiet.sql("SELECT count(*) FROM t") == [["0"]]
        assert refusal(quiet.sql, "DELETE FROM t") == (200, "SQLITE_READONLY")
        assert Stream(node, "quiet:pw").fetch("/dump")[1].endswith(b"COMMIT;\n")


def test_many_slow_statements_do_not_keep_the_only_thread():
    only_in_full()
    with Cluster(1, ["--sql-readers", "2", "--sql-statement-timeout", "3000"]).with_sql() as c:
        node = prepare(c)
        quiet, busy = Stream(node, "quiet:pw"), Stream(node, "busy:pw")
        busy.send(*[execute(ENDLESS)] * 1000)
        wait_count(node, "sql_reads_long", 1)
        assert quiet.sql(numbers(200000) + "SELECT count(*) FROM c") == [["200000"]]
        assert refusal(busy.receive)[1] == "OVERLOADED"


def test_read_only_transactions_are_divided_equally():
    with Cluster(1, PATIENT).with_sql() as c:
        node = prepare(c)
        busy = [begin(node, "busy", READ_ONLY) for _ in range(TRANSACTIONS_MAX)]
        assert refusal(begin, node, "busy", READ_ONLY)[1] == "OVERLOADED"
        assert Stream(node, "quiet:pw").fetch("/dump")[1].endswith(b"COMMIT;\n")
        quiet = [begin(node, "quiet", READ_ONLY) for _ in range(TRANSACTIONS_MAX // 2)]
        for user in ("quiet", "busy"):
            assert refusal(begin, node, user, READ_ONLY)[1] == "OVERLOADED"
        assert node.counter("sql_reads_displaced_total") == len(quiet)
        for stream in busy[len(quiet):]:
            assert refusal(stream.sql, "SELECT 1") == (200, "TRANSACTION_TIMEOUT")
        for stream in busy[:len(quiet)] + quiet:
            stream.sql("COMMIT")


def test_the_users_of_a_tenant_have_one_share():
    with Cluster(1, PATIENT).with_sql() as c:
        node = c.settle()
        write_all(node, [("HF.TENANT", "CREATE", name, "pw") for name in ("busy", "quiet")])
        node.call("ACL", "SETUSER", "second", "tenant=busy", "on", ">pw", "~*", "+@all")
        busy = [begin(node, "busy", READ_ONLY) for _ in range(TRANSACTIONS_MAX)]
        assert refusal(begin, node, "second", READ_ONLY)[1] == "OVERLOADED"
        begin(node, "quiet", READ_ONLY)
        assert refusal(busy[-1].sql, "SELECT 1") == (200, "TRANSACTION_TIMEOUT")


def test_large_responses_of_several_users_arrive_whole():
    def select(user):
        return Stream(node, f"{user}:pw").sql(numbers(30) + f"SELECT printf('%100000s', '{user}') FROM c")

    with Cluster(1).with_sql() as c, concurrent.futures.ThreadPoolExecutor(8) as pool:
        node, users = prepare(c), ["busy"] * 7 + ["quiet"]
        assert list(pool.map(select, users)) == [[[user.rjust(100000)]] * 30 for user in users]


def test_users_take_turns_at_the_writer_of_one_database():
    with Cluster(1, PATIENT) as c:
        node = prepare(c)
        busy, quiet = [connect(node, "busy") for _ in range(3)], connect(node, "quiet")
        for i, conn in enumerate(busy):
            conn.send("SQL.EXEC", "INSERT INTO t " + ENDLESS)
            wait_count(node, "sql_write_queue", i + 1)

        # R401: a write does not overtake one that its connection has sent as another user.
        both = connect(node, "busy")
        both.raw(both.encode("SQL.EXEC", "INSERT INTO t VALUES (2)") + both.encode("AUTH", "quiet", "pw") +
                 both.encode("SQL.EXEC", "INSERT INTO t VALUES (3)"))
        wait_count(node, "sql_write_queue", 4)
        quiet.send("SQL.EXEC", "INSERT INTO t VALUES (1)")
        wait_count(node, "sql_write_queue", 5)
        busy[0].close()
        assert quiet.read()[5] == 1
        for conn in busy:
            conn.close()
        assert [both.read() for _ in range(3)][1] == "OK"
        assert node.call("SQL.QUERY", "SELECT n FROM t ORDER BY rowid")[3] == [[1], [2], [3]]


def test_a_write_gets_a_thread_beside_a_user_with_many_databases():
    with Cluster(1, [*PATIENT, "--sql-total-memory", "64mb"]) as c:
        names = [f"d{i}" for i in range(THREADS_MAX + 2)]
        node = prepare(c, names)
        busy = [connect(node, "busy") for _ in names]
        for name, conn in zip(names, busy):  # most of them wait for memory, without computing
            conn.send("SQL.EXEC", "DATABASE", name, "CREATE TABLE t AS WITH RECURSIVE c(x) AS "
                      "(SELECT zeroblob(7000000) || '' UNION ALL SELECT x FROM c) SELECT x FROM c WHERE x = 0")
        wait_count(node, "sql_write_queue", len(names))
        connect(node, "quiet").call("SQL.EXEC", "INSERT INTO t VALUES (1)")
        assert node.counter("sql_write_queue") == len(names)
        assert node.stop() == 0


def test_a_transaction_stays_open_beside_those_that_fill_the_memory():
    with Cluster(1, [*PATIENT, "--sql-total-memory", "32mb"]).with_sql() as c:
        names = [f"d{i}" for i in range(8)]
        node = prepare(c, names)
        try:
            for name in names:
                begin(node, "busy", "BEGIN", "CREATE TABLE t AS SELECT randomblob(2000000)", database=name)
            raise AssertionError("no transaction was refused")
        except Refused as e:
            assert e.args[1] == "OVERLOADED", e
        quiet = begin(node, "quiet", "BEGIN")
        quiet.sql("INSERT INTO t VALUES (1)")
        quiet.sql("COMMIT")


def test_temporary_files_follow_the_settings_for_the_disk():
    sort = numbers(400) + "SELECT count(*) FROM (SELECT 1 FROM c GROUP BY printf('%100000d', x))"
    with ShimCluster(1, ["--min-free-disk", "1gb", "--disk-reserve-for-keys", "1gb"]) as c:
        node = c.settle()
        node.rules(f"free * {2070 * MIB}")
        node.call("SQL.EXEC", "CREATE TABLE t(n)")
        for words in (("SQL.QUERY", sort), ("SQL.EXEC", "INSERT INTO t " + sort)):
            assert error_of(node, *words).startswith("SQLITE_FULL not enough disk space for temporary files")
        node.call("CONFIG", "SET", "disk-reserve-for-keys", "800mb")
        assert node.call("SQL.QUERY", sort)[3] == [[400]]


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
