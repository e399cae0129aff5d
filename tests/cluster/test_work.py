#!/usr/bin/env python3
"""apply-steps and max-steps: a request that takes too much work has no effect, on any node and in a replay.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_work.py [part of a test's name ...]"""
import itertools

from harness import PATIENCE, Cluster, ReplyError, only_in_full, run_tests, wait_for
from replies import error_of, outcome, pipeline, rows
from shards import Sharded
from tenants import create, login, name_in
from tool_runs import succeed

LOWEST, DEFAULT = 5000000, 100000000
JOBS = 20000  # a pass over them takes 100,000 steps
CANCEL = ("LREM", "jobs", 0, "absent")
LOOP = "for i = 1, ARGV[1] do end return 1"
# The keys are numbers whose halves have the same sum.
COLLIDE = "local t = {} for i = 1, ARGV[1] do t[2^52 + i * (2^32 - 1)] = true end "
# These keys collide only when the table has grown to 2^16 nodes.
COLLIDE_LATER = "local t = {} for i = 1, 2^15 + 1 do t[2^52 + i * (2^16 - 1)] = true end return 1"


def multi(conn, *commands):
    return pipeline(conn, ("MULTI",), *commands, ("EXEC",))[-1]


def is_refused(reply, limit="the tenant's max-steps"):
    return isinstance(reply, ReplyError) and f"takes more steps than {limit} allows" in str(reply)


def add_all(conn, command, key, words):
    words = iter(words)
    while part := list(itertools.islice(words, 18000)):
        conn.call(command, key, *part)


def with_jobs(node, name, *limits):
    create(node, name, *limits)
    conn = login(node, name)
    add_all(conn, "RPUSH", "jobs", range(JOBS))
    return conn


def stat(node, name):
    return int(node.info("stats")[name])


def test_a_refused_request_has_no_effect_on_any_node_or_in_a_replay():
    cluster = Cluster(3)
    cluster.node(1).extra += ["--state-memory", "1mb"]
    for node in cluster.nodes[1:]:
        node.extra += ["--commit-interval", "60000"]
    with cluster as c:
        c.prevent_elections()
        conn = with_jobs(c.leader(), "acme", "MAX-STEPS", LOWEST)
        add_all(conn, "SADD", "set", range(JOBS))
        conn.call("MSET", "text", "ab" * 8000, "a" * 20000, 1, "sparse", "")
        conn.call("SETBIT", "sparse", 2**32 - 1, 1)
        conn.call("SQL.EXEC", "CREATE TABLE canceled(job)")
        conn.call("SQL.EXEC", "CREATE TRIGGER cancel AFTER INSERT ON canceled BEGIN "
                  "INSERT INTO hf_commands(words) VALUES (json_array('LREM', 'jobs', 0, new.job)); END")
        session = conn.call("HF.SESSION", "OPEN", 600000)
        slow_library = "#!lua name=slow\nfor i = 1, 1e7 do end redis.register_function('f', function() end)"
        hundred = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100)"
        requests = [("EVAL", LOOP, 0, 10**9), ("EVAL", "while true do redis.pcall('LREM', 'jobs', 0, 'x') end", 0),
                    ("EVAL", COLLIDE, 0, 200000), ("EVAL", COLLIDE_LATER, 0),
                    ("EVAL", COLLIDE + "local x for i = 1, 1e5 do x = t[2^52] end", 0, 1000),
                    ("FUNCTION", "LOAD", slow_library), ("BITOP", "AND", "to", "sparse", "text"),
                    ("ZUNIONSTORE", "to", 100, *["set"] * 100),
                    ("SORT", "jobs", *["GET", "absent:*"] * 20, "STORE", "to"),
                    ("HF.TXN", "THEN", 100, *[len(CANCEL), *CANCEL] * 100),
                    ("SQL.EXEC", f"{hundred} INSERT INTO canceled SELECT i FROM n")]
        lists = [[CANCEL] * 100, [("LINSERT", "jobs", "AFTER", "absent", 1)] * 100, [("LCS", "text", "text")] * 5,
                 [("LPOS", "jobs", "absent")] * 100, [("KEYS", "*" + "a" * 10000 + "b")],
                 [("EVAL_RO", LOOP, 0, 10**6)] * 10, *([request] for request in requests)]
        for request in requests:
            assert is_refused(reply := pipeline(conn, request)[0]), (request[:2], str(reply)[:300])
        for commands in lists:
            reply = multi(conn, ("INCR", "n"), *commands, ("DEL", "jobs"))
            assert is_refused(reply), (commands[0][:2], str(reply)[:300])
        assert f"({LOWEST})" in str(reply)
        once = ("HF.ONCE", session, 1, "EVAL", LOOP, 0, 10**7)
        assert is_refused(pipeline(conn, once)[0])
        assert pipeline(conn, ("LLEN", "jobs"), ("EXISTS", "n", "to"), ("FUNCTION", "LIST")) == [JOBS, 0, []]
        assert rows(conn, "SELECT * FROM canceled") == []
        c.settle()
        assert {stat(node, "work_refusals") for node in c.nodes} == {len(requests) + len(lists) + 1}

        assert multi(conn, *[CANCEL] * 20, *[("LPOS", "jobs", JOBS - 1)] * 20, ("INCR", "n"))[-2:] == [JOBS - 1, 1]
        c.leader().call("HF.TENANT", "LIMIT", "acme", "MAX-STEPS", 0)
        assert conn.call(*once) == 1
        replaying = c.node(3 if c.leader() is c.node(2) else 2)
        replaying.kill()
        replaying.start()
        c.settle()
        c.same_digest()


def test_the_setting_limits_the_root_and_tenants_without_a_limit_of_their_own():
    with Sharded(2, voters=1) as c:
        node = c.nodes[0]
        names = name_in(c, 1, "usual"), name_in(c, 1, "large")
        usual, large, root = with_jobs(node, names[0]), with_jobs(node, names[1]), node.conn()
        succeed("tenant", "limit", names[1], "--max-steps", 4 * LOWEST, "--server", f"127.0.0.1:{node.port}")
        assert f"max-steps={4 * LOWEST}" in succeed("tenant", "list", "--server", f"127.0.0.1:{node.port}")
        assert stat(node, "apply_steps") == DEFAULT
        assert "apply-steps" not in succeed("status", "--server", f"127.0.0.1:{node.port}")
        assert f"({DEFAULT})" in error_of(usual, "EVAL", LOOP, 0, DEFAULT)
        assert usual.call("EVAL", LOOP, 0, DEFAULT * 3 // 4) == root.call("EVAL", LOOP, 1, "k", DEFAULT) == 1

        for value in LOWEST - 1, -1, "soon":
            assert "apply-steps must be" in error_of(root, "CONFIG", "SET", "apply-steps", value)
            assert "max-steps must be 0 or" in error_of(root, "HF.TENANT", "LIMIT", names[0], "MAX-STEPS", value)
        root.call("CONFIG", "SET", "apply-steps", LOWEST)
        wait_for("the setting", lambda: all(stat(each, "apply_steps") == LOWEST for each in c.nodes))
        assert is_refused(pipeline(usual, ("EVAL", LOOP, 0, LOWEST))[0])
        assert is_refused(pipeline(root, ("EVAL", LOOP, 1, "k", LOWEST))[0], "apply-steps")
        assert large.call("EVAL", LOOP, 0, LOWEST) == 1
        assert is_refused(pipeline(large, ("EVAL", LOOP, 0, 4 * LOWEST))[0])


def test_the_limit_ends_a_restore_of_several_keys_midway():
    with Cluster(1) as c:
        conn = with_jobs(c.leader(), "acme", "MAX-STEPS", LOWEST)
        dump = conn.call("DUMP", "jobs")
        restore = ("HF.MRESTORE", "KEEP", *(word for n in range(60) for word in (f"copy{n}", 0, dump)))
        for request in restore, ("EVAL", "return redis.call(unpack(ARGV))", 0, *restore):
            assert is_refused(pipeline(conn, request)[0])
            assert conn.call("KEYS", "*") == [b"jobs"]


def test_a_deletion_has_the_limit_too_but_a_flush_has_none():
    with Cluster(1) as c:
        conn = with_jobs(c.leader(), "acme", "MAX-STEPS", LOWEST)
        keys = range(100000)
        for first in keys[::10000]:
            conn.call("MSET", *(word for key in range(first, first + 10000) for word in (key, 1)))
        assert is_refused(multi(conn, ("DEL", *keys)))
        assert is_refused(reply := pipeline(conn, ("DEL", *keys))[0]) and "parts" in str(reply)
        before = stat(c.leader(), "work_steps_total")
        assert conn.call("DEL", *keys[:80000]) == 80000
        wait_for("the count", lambda: stat(c.leader(), "work_steps_total") - before > LOWEST * 0.9)
        assert stat(c.leader(), "work_steps_total") - before <= LOWEST
        assert conn.call("FLUSHDB") == conn.call("FLUSHALL") == "OK"


def test_the_default_admits_linear_commands_on_250000_elements():
    only_in_full()
    n = 250000
    with Cluster(1) as c:
        create(c.leader(), "acme")
        conn = login(c.leader(), "acme")
        conn.sock.settimeout(10 * PATIENCE)
        members = [f"member:{i:013}" for i in range(n)]
        pairs = [word for pair in enumerate(members) for word in pair]
        for command, key, words in ("RPUSH", "list", members), ("SADD", "set", members), ("ZADD", "zset", pairs), \
                ("HSET", "hash", pairs):
            add_all(conn, command, key, words)
        add_all(conn, "GEOADD", "geo", (word for i, name in enumerate(members) for word in (i / n, 1, name)))
        commands = [
            ("MSET", *pairs),
            *(("COPY", key, "to", "REPLACE") for key in ("list", "set", "zset", "hash")),
            ("SUNIONSTORE", "to", "set"), ("SINTERSTORE", "to", "set", "set"), ("SDIFFSTORE", "to", "set", "absent"),
            ("ZUNIONSTORE", "to", 2, "zset", "set"), ("ZINTERSTORE", "to", 2, "zset", "set"),
            ("ZDIFFSTORE", "to", 2, "zset", "absent"), ("ZRANGESTORE", "to", "zset", 0, -1),
            ("SORT", "list", "ALPHA", "STORE", "to"), ("SORT", "set", "BY", "w*", "GET", "v*", "STORE", "to"),
            ("GEOSEARCHSTORE", "to", "geo", "FROMLONLAT", 0, 1, "BYRADIUS", 1000, "km", "ASC"),
            ("ZPOPMIN", "to", n), ("LREM", "list", 0, "absent"), ("KEYS", "*9"), ("HGETALL", "hash"), ("DUMP", "zset"),
            ("LPOP", "list", n), ("SPOP", "set", n - 1), ("ZREMRANGEBYSCORE", "zset", 1, "inf")]
        for command in commands:
            reply = multi(conn, command)
            assert not isinstance(reply, ReplyError) and not isinstance(reply[0], ReplyError), (command[:2], reply)
        assert outcome(conn, "ZCARD", "zset") == 1


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_") and callable(v)])
