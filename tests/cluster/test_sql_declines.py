#!/usr/bin/env python3
"""The work of the SQL writer when apply declines some of its pipelined writes, counted in entries and reruns.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_declines.py [part of a test's name ...]"""
import collections

from harness import run_tests, shared
from replies import answer, outcomes, rows, txn_branch

WRITES, IN_FLIGHT = 2000, 200
Work = collections.namedtuple("Work", "entries reruns")


def work_of(leader, write, period):
    """One write in `period` increments a key that is not a number. Without pipelining, each one needs an entry."""
    def counts():
        return int(leader.info()["raft_applied_index"]), leader.counter("sql_reruns_total")

    keys = ["text" if period and i % period == 0 else "number" for i in range(WRITES)]
    conn, before = leader.conn(), counts()
    for i in range(WRITES + IN_FLIGHT):
        if i >= IN_FLIGHT:
            reply = conn.read()
            assert ("not an integer" in str(reply)) == (keys[i - IN_FLIGHT] == "text"), (i, reply)
        if i < WRITES:
            conn.send(*write(keys[i]))
    return Work(*(after - earlier for after, earlier in zip(counts(), before)))


def check_declines(c, write):
    leader = c.leader()
    conn = leader.conn()
    conn.call("MSET", "text", "text", "number", 0)
    rare, again, often, never = (work_of(leader, write, period) for period in (100, 100, 10, 0))
    assert again.entries < WRITES / 2 and never.entries < WRITES / 2, (again, never)
    # The writer may waste half of the writes, and twice its largest window before that has adapted.
    assert rare.reruns + again.reruns + often.reruns < 3 * WRITES and never.reruns == 0, (rare, again, often, never)
    applied = 4 * WRITES - 2 * WRITES // 100 - WRITES // 10
    assert answer(conn, "GET", "number") == b"%d" % applied and rows(conn, "SELECT count(*) FROM t") == [[applied]]
    conn.call("SQL.EXEC", "DROP TABLE t")
    c.same_digest()


def test_failed_rows_of_hf_commands():
    with shared(3) as c:
        c.leader().call("SQL.EXEC", "CREATE TABLE t(name)")
        c.leader().call("SQL.EXEC", "CREATE TRIGGER count AFTER INSERT ON t BEGIN "
                                    "INSERT INTO hf_commands VALUES (json_array('INCR', new.name)); END")
        check_declines(c, lambda key: ("SQL.EXEC", "INSERT INTO t VALUES (?)", key))


def test_undone_atomic_transactions():
    """A timer fires in this form."""
    with shared(3) as c:
        c.leader().call("SQL.EXEC", "CREATE TABLE t(name)")
        check_declines(c, lambda key: ("HF.TXN", "ATOMIC", "THEN",
                                       *txn_branch([("INCR", key), ("SQL.EXEC", "INSERT INTO t VALUES (?)", key)])))


def test_later_writes_are_not_built_on_the_rows_of_an_undone_statement():
    with shared(3) as c:
        conn = c.leader().conn()
        conn.call("SQL.EXEC", "CREATE TABLE t(n UNIQUE)")
        partial = "HF.TXN", "ATOMIC", "THEN", *txn_branch([("SQL.EXEC", "INSERT OR FAIL INTO t VALUES (1), (1)")])
        first, second = outcomes(conn, partial, ("SQL.EXEC", "INSERT INTO t VALUES (1)"))
        assert first.startswith("EXECABORT") and not isinstance(second, str), (first, second)
        assert rows(conn, "SELECT n FROM t") == [[1]]
        conn.call("SQL.EXEC", "DROP TABLE t")


if __name__ == "__main__":
    run_tests([test_failed_rows_of_hf_commands, test_undone_atomic_transactions,
               test_later_writes_are_not_built_on_the_rows_of_an_undone_statement])
