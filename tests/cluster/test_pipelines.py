#!/usr/bin/env python3
"""A pipeline that mixes reads and writes needs one commit, and a write that changes nothing needs none.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_pipelines.py [part of a test's name ...]"""
from harness import run_tests, shared
from replies import connect_as, error_of, in_multi, outcomes, pipeline

READER = "return redis.call('GET', KEYS[1])"
LIBRARY = f"#!lua name=l\nredis.register_function('f', function(KEYS) {READER} end)"
COUNTER = "if redis.call('GET', KEYS[1]) then return redis.pcall('INCR', KEYS[1]) end return 0"


class Counts:
    """Of the leader. Other entries, such as those for expiry, make the number of entries an upper bound."""

    def __init__(self, c):
        self.leader = c.leader()
        self.began = self.now()

    def now(self):
        return [self.leader.counter(name) for name in ("propose_entries_total", "propose_commands_total",
                                                       "dispatch_inline_reads_total")]

    def since(self):
        return [now - then for now, then in zip(self.now(), self.began)]


def connections(c):
    """At the leader and a follower, in the root and in a tenant, and in another database."""
    c.leader().call("HF.TENANT", "CREATE", name := f"t{c.leader().counter('propose_entries_total')}", "password")
    c.settle()
    for node in c.leader(), c.followers()[0]:
        for conn in node.conn(), connect_as(node, name, "password"):
            for database in 0, 3:
                conn.call("SELECT", database)
                conn.call("FLUSHDB")
                yield conn


def test_reads_run_between_the_writes_of_one_entry():
    with shared() as c:
        for conn in connections(c):
            commands = [words for i in range(25) for words in (("INCR", "n"), ("GET", "n"), ("HSET", "h", i, i),
                                                               ("HVALS", "h"), ("DBSIZE",))]
            counts = Counts(c)
            replies = pipeline(conn, *commands)
            entries, logged, inlined = counts.since()
            assert replies[1::5] == [b"%d" % (i + 1) for i in range(25)]
            assert [len(values) for values in replies[3::5]] == list(range(1, 26)) and set(replies[4::5]) == {2}
            assert entries <= 5 and logged <= 52 and inlined >= 70, (entries, logged, inlined)
        c.same_digest()


def test_an_inline_scan_sees_the_keys_that_its_entry_has_created():
    with shared() as c:
        for conn in connections(c):
            replies = pipeline(conn, *(words for i in range(10) for words in (("SET", i, i), ("KEYS", "*"))))
            assert [len(keys) for keys in replies[1::2]] == list(range(1, 11))
        c.same_digest()


def test_an_inline_read_of_a_flushed_database_changes_no_state():
    with shared() as c:
        conn = c.leader().conn()
        conn.call("SELECT", 5)
        conn.call("MSET", *(word for i in range(50000) for word in (i, i)))
        counts = Counts(c)
        reads = [words for n in range(16) for words in (("SELECT", n), ("GET", "none"))]
        replies = pipeline(conn, ("FLUSHDB",), *reads, ("SELECT", 5), ("DBSIZE",), ("SET", "k", 1))
        assert replies[-2:] == [0, "OK"] and counts.since()[2] == 17, counts.since()
        c.same_digest()


def test_a_long_read_waits_for_the_writes_before_it():
    with shared() as c:
        conn = c.leader().conn()
        conn.call("DEL", "list")
        conn.call("RPUSH", "list", *range(100000))
        counts = Counts(c)
        replies = pipeline(conn, ("RPUSH", "list", "a"), ("LRANGE", "list", -1, -1), ("LRANGE", "list", 0, -1),
                           ("RPUSH", "list", "b"), ("LRANGE", "list", -1, -1), ("RPUSH", "list", "c"))
        assert (replies[1], len(replies[2]), replies[4]) == ([b"a"], 100001, [b"b"])
        assert counts.since()[2] == 2


def test_a_read_that_becomes_long_has_the_limit_of_its_tenant():
    with shared() as c:
        c.leader().call("HF.TENANT", "CREATE", "limited", "password", "MAX-STEPS", 5000000)
        conn = connect_as(c.leader(), "limited", "password")
        for _ in range(30):
            conn.call("RPUSH", "list", *range(1000))
        replies = outcomes(conn, ("RENAME", "list", "k"), *[("LRANGE", "k", 0, -1)] * 100, ("RENAME", "k", "list"))
        assert len(replies[1]) == 30000 and "TRYAGAIN" in str(replies[-2]) and replies[-1] == "OK"
        c.same_digest()


def test_a_read_is_not_refused_for_a_later_change_of_its_user():
    with shared() as c:
        c.leader().call("ACL", "SETUSER", "own", "on", ">password", "~*", "+@all")
        conn = connect_as(c.leader(), "own", "password")
        assert pipeline(conn, ("SET", "k", 1), ("GET", "k"), ("ACL", "SETUSER", "own", "-get")) == ["OK", b"1", "OK"]


def test_a_cache_learns_of_a_write_later_in_the_same_entry():
    with shared() as c:
        for node in c.leader(), c.followers()[0]:
            conn = node.conn()
            conn.call("HELLO", 3)
            conn.call("CLIENT", "TRACKING", "ON")
            conn.raw(b"SET other 1\r\nGET cached\r\nINCR cached\r\nGET other\r\n")
            assert conn.read() == "OK" and not isinstance(conn.read(), list)
            while conn.read() != [b"invalidate", [b"cached"]]:  # or else the read times out
                pass


def test_an_empty_pop_needs_no_entry():
    pops = [line.split() for line in (
        "LPOP q", "RPOP q 2", "LMPOP 2 q r LEFT COUNT 2", "LMOVE q r LEFT RIGHT", "RPOPLPUSH q r", "SPOP q", "SPOP q 2",
        "ZPOPMIN q", "ZPOPMAX q 2", "ZMPOP 1 q MIN")]
    with shared() as c:
        for conn in connections(c):
            conn.call("HELLO", 3)
            expected, counts = in_multi(conn, *pops), Counts(c)
            assert [conn.call(*words) for words in pops] == expected
            assert counts.since()[1] <= 1, counts.since()
        for words in ("LPOP", "bad", -1), ("LMOVE", "bad", "r", "UP", "LEFT"), ("ZMPOP", 1, "bad", "MIDDLE"):
            assert error_of(conn, *words).startswith("ERR"), words


def test_a_script_that_only_reads_needs_no_entry():
    with shared() as c:
        for conn in connections(c):
            sha = conn.call("SCRIPT", "LOAD", READER)
            conn.call("FUNCTION", "LOAD", "REPLACE", LIBRARY)
            conn.call("SET", "k", "v")
            counts = Counts(c)
            for _ in range(5):
                for words in ("EVAL", READER), ("EVALSHA", sha), ("FCALL", "f"):
                    assert conn.call(*words, 1, "k") == b"v"
            assert counts.since()[1] <= 1, counts.since()


def test_a_script_that_writes_after_all_runs_once():
    with shared() as c:
        for conn in connections(c):
            assert [conn.call("EVAL", COUNTER, 1, "n") for _ in range(70)] == [0] * 70
            conn.call("SET", "n", 0)
            reads = c.leader().counter("state_reads_total")
            assert [conn.call("EVAL", COUNTER, 1, "n") for _ in range(100)] == list(range(1, 101))
            assert c.leader().counter("state_reads_total") - reads < 20


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
