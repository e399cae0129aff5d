#!/usr/bin/env python3
"""Deferred SQL transactions on real nodes: over HTTP, in the shell, and in a named database.
tests/schedules/test_sql_deferred.c has the anomalies, limits and failures.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_deferred.py [part of a test's name ...]"""
import json
import subprocess

from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, at, run_tests, wait_for
from hrana_wire import Stream, execute, refusal
from releases import level
from replies import error_of

CONFLICT = (200, "SQLITE_BUSY")
# It exceeds the budget of a short query, so it is stopped and runs again.
LONG_SUM = ("WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 50000) "
            "SELECT (SELECT sum(v) FROM t), count(*) FROM n")
LONG_LIMITS = ["--sql-transaction-timeout", "600000"]


def metric(node, name):
    return int(node.info("sql")[name])


def set_for_all(c, name, value):
    c.leader().call("CONFIG", "SET", name, value)
    wait_for(name, lambda: all(node.call("CONFIG", "GET", name)[1] == value.encode() for node in c.nodes))


def check_isolation(c, node, prefix):
    """Without the setting, each write of `other` waits until the transaction has released the writer."""
    s, other = Stream(node, prefix=prefix), Stream(c.leader(), prefix=prefix)
    conflicts = metric(c.leader(), "sql_conflicts_total")
    other.call(execute("DELETE FROM t"), execute("INSERT INTO t VALUES (1, 10), (2, 20)"))
    s.call(execute("BEGIN"), execute("SELECT v FROM t WHERE k = ?", {"type": "integer", "value": "1"}))
    other.sql("UPDATE t SET v = 21 WHERE k = 2")
    s.call(execute("SAVEPOINT a"), execute(LONG_SUM.replace("sum(v)", "min(v)")))
    s.sql("RELEASE a")
    assert s.sql("SELECT v FROM t WHERE k = 1") == [["10"]]
    s.call(execute("UPDATE t SET v = 11 WHERE k = 1"), execute("COMMIT"))

    s.call(execute("BEGIN"), execute("SELECT sum(v) FROM t"))
    other.sql("INSERT INTO t VALUES (3, 30)")
    assert s.sql(LONG_SUM) == [["32", "50000"]]
    s.send(execute("INSERT INTO t VALUES (4, 32)"))
    answer = json.loads(s.body())
    s.baton, error = answer["baton"], answer["results"][0]["error"]
    assert error["extended_code"] == "SQLITE_BUSY_SNAPSHOT" and error["message"].startswith("database is locked"), error
    assert refusal(s.sql, "INSERT INTO t VALUES (5, 0)") == CONFLICT
    s.sql("ROLLBACK")
    assert s.sql("SELECT v FROM t") == [["11"], ["21"], ["30"]]
    assert metric(c.leader(), "sql_conflicts_total") == conflicts + 1


def check_shell(node):
    with subprocess.Popen([HOLDFAST, "sql", *at(node)], env=CLEAN, text=True, bufsize=1, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as shell:
        shell.stdin.write("BEGIN; SELECT count(*) FROM t;\n")
        assert shell.stdout.readline() == "3\n"
        node.call("SQL.EXEC", "DELETE FROM t")
        err = shell.communicate(".bail off\nINSERT INTO t VALUES (6, 0);\nINSERT INTO t VALUES (7, 0);\nCOMMIT;\n",
                                PATIENCE)[1]
    assert shell.returncode == 1 and err.count("database is locked") == 3, err
    assert node.call("SQL.QUERY", "SELECT * FROM t")[3] == []


def test_both_modes_on_the_leader_and_on_a_follower():
    with Cluster(2, LONG_LIMITS).with_sql() as c:
        leader, follower = c.prevent_elections().leader(), c.followers()[0]
        wait_for("the feature level", lambda: level(leader) == level(follower) >= 6)
        leader.call("SQL.DATABASE", "CREATE", "acme")
        for name in "default", "acme":
            leader.call("SQL.EXEC", "DATABASE", name, "CREATE TABLE t(k INTEGER PRIMARY KEY, v)")
        assert "must be one of" in error_of(leader, "CONFIG", "SET", "sql-begin", "later")
        for mode in "deferred", "immediate":
            set_for_all(c, "sql-begin", mode)
            set_for_all(c, "sql-idle-timeout", "600000" if mode == "deferred" else "100")
            # A lagging follower forwards BEGIN, which counts as a deferral in either mode.
            deferrals = metric(leader, "sql_deferrals_total")
            check_isolation(c, leader, "")
            assert (metric(leader, "sql_deferrals_total") == deferrals) == (mode == "deferred")
            for prefix in "/db/acme", "":
                check_isolation(c, follower, prefix)
            check_shell(follower)
        assert metric(leader, "sql_transaction_timeouts_total") == 0
        wait_for("the end of all transactions", lambda: not any(metric(n, "sql_read_transactions") for n in c.nodes))


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
