#!/usr/bin/env python3
"""Flushes, expiry and the deletion of segments proceed in steps whose memory does not follow the size of the data.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_steps.py [part of a test's name ...]"""
import glob

from harness import Cluster, only_in_full, run_tests, wait_for
from replies import checked_pipeline, error_if_any, error_of, outcomes

MIB = 1 << 20
MANY = 30000  # keys: far more than an entry may delete at once with SMALL_BUDGET
SMALL_BUDGET = ("CONFIG", "SET", "apply-memory", "1mb")
LONG = "n" * (MIB // 4)
N_LONG = 40
SEGMENTS_AN_ENTRY = 2048


def applied(node):
    return int(node.info()["raft_applied_index"])


def fill(conn, n):
    for start in range(0, n, 1000):
        conn.call("MSET", *(x for key in range(start, start + 1000) for x in (key, 1)))


def use(conn, databases):
    checked_pipeline(conn, [*(w for i in databases for w in (("SELECT", i), ("SET", "k", i))), ("SELECT", 0)])


def stored_keys(node):
    return node.counter("keyspace_keys")


def test_a_flush_without_spare_databases_is_limited_by_apply_memory():
    with Cluster(1) as c:
        node = c.nodes[0]
        conn = node.conn()
        fill(conn, MANY)
        use(conn, range(1, 15))
        checked_pipeline(conn, [("SELECT", 2), *(("SET", f"{i}{LONG}", 1) for i in range(8)), ("SELECT", 0)])
        conn.call(*SMALL_BUDGET)
        for database, size in (0, MANY), (2, 9):
            conn.call("SELECT", database)
            assert error_of(conn, "FLUSHDB").startswith("ERR nothing was deleted"), database
            assert conn.call("DBSIZE") == size
        checked_pipeline(conn, [("SELECT", 1), ("FLUSHDB",), ("SELECT", 0)])
        before = applied(node)
        conn.call("FLUSHDB")
        wait_for("the last deletion", lambda: stored_keys(node) == 13 + 8)
        assert applied(node) - before >= MANY // 256


def test_no_write_deletes_all_keys_of_a_flushed_database():
    """Databases 13 to 15 are unused. The flushed keys take one place, and the first write another."""
    refused = {
        "SET": [("SELECT", 14), ("SET", "k", 1)],
        "the number with the flushed keys": [("SELECT", 15), ("SET", "k", 1)],
        "MOVE": [("SELECT", 1), ("MOVE", "k", 14)],
        "COPY": [("SELECT", 1), ("COPY", "k", "k", "DB", 14)],
        "SWAPDB": [("SELECT", 0), ("SET", "stays", 1), ("SWAPDB", 0, 14)],
        "script": [("EVAL", "redis.call('SET', 'a', 1) redis.pcall('SELECT', 14) redis.call('SET', 'b', 1)", 0)],
        "MULTI": [("MULTI",), ("SET", "a", 1), ("SELECT", 14), ("SET", "b", 1), ("EXEC",)],
    }
    with Cluster(3) as c:
        node = c.leader()
        conn = node.conn()
        fill(conn, MANY)
        use(conn, range(1, 13))
        conn.call(*SMALL_BUDGET)
        own_flush = outcomes(conn, ("MULTI",), ("FLUSHDB",), ("SELECT", 13), ("SET", "k", 1), ("SELECT", 14),
                             ("SET", "k", 1), ("EXEC",), ("SELECT", 0), ("DBSIZE",))
        assert "apply-memory" in str(own_flush[-3]) and own_flush[-1] == MANY, own_flush
        first = [("FLUSHDB",), ("SELECT", 13), ("SET", "k", 1), ("SELECT", 14), ("DEL", "k")]
        replies = outcomes(conn, *first, *(words for commands in refused.values() for words in commands))
        assert replies[len(first) - 1] == 0, replies
        at = len(first)
        for name, commands in refused.items():
            at += len(commands)
            assert "nothing was executed" in str(replies[at - 1]), (name, replies[at - 1])
        assert str(replies[len(first) + 1]).startswith("TRYAGAIN") and "TRYAGAIN" in str(replies[-1]), replies
        conn.call("SELECT", 14)
        wait_for("a place", lambda: not error_if_any(conn.call, "SET", "k", 1))
        wait_for("the last deletion", lambda: stored_keys(node) == 15)
        c.same_digest()


def test_keys_with_long_names_are_deleted_a_megabyte_at_a_time():
    keys = [f"{i}{LONG}" for i in range(N_LONG)]
    with Cluster(1) as c:
        node = c.nodes[0]
        conn = node.conn()
        use(conn, [1])
        conn.call(*SMALL_BUDGET)
        lease = conn.call("HF.LEASE", "GRANT", 3600000)
        kinds = {
            "FLUSHDB": (lambda key: [("SET", key, 1)], ("FLUSHDB",)),
            "lease": (lambda key: [("SET", key, 1), ("HF.LEASE", "ATTACH", lease, key)], ("HF.LEASE", "REVOKE", lease)),
        }
        for name, (create, end) in kinds.items():
            for key in keys:
                checked_pipeline(conn, create(key))
            before = applied(node)
            conn.call(*end)
            wait_for("the last deletion", lambda: stored_keys(node) == 1)
            assert applied(node) - before >= N_LONG // 5, name


def test_the_reaper_drops_the_segments_that_an_entry_leaves():
    only_in_full()
    n = SEGMENTS_AN_ENTRY + 600
    with Cluster(1) as c:
        node = c.nodes[0]
        conn = node.conn()

        def files():
            return len(glob.glob(f"{node.dir}/topics/**/*.seg", recursive=True))

        conn.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", n, "SET", "segment.ms", 1)
        checked_pipeline(conn, [("HF.PRODUCE", "t", "PARTITION", i, "VALUE", "v") for i in range(n)])
        wait_for("the segments", lambda: files() == n)
        before = applied(node)
        assert conn.call("HF.TOPIC", "DELETE", "t") == 1
        wait_for("the deletion of the files", lambda: files() == 0)
        assert applied(node) - before >= 1 + 3


if __name__ == "__main__":
    run_tests([test_a_flush_without_spare_databases_is_limited_by_apply_memory,
               test_no_write_deletes_all_keys_of_a_flushed_database,
               test_keys_with_long_names_are_deleted_a_megabyte_at_a_time,
               test_the_reaper_drops_the_segments_that_an_entry_leaves])
