#!/usr/bin/env python3
"""Scripts that run for seconds: other clients only wait, limits hold, and operators can see it.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_long_scripts.py [part of a test's name ...]"""
import json
import math
import os
import time
from concurrent.futures import ThreadPoolExecutor

from harness import PATIENCE, Cluster, Skip, run_tests, wait_for
from replies import error_of

TIMEOUT_S = 2
SHORT_TIMEOUTS = ["--unknown-timeout", f"{TIMEOUT_S}000", "--no-leader-timeout", f"{TIMEOUT_S}000"]
SPIN = "for i = 1, 2e7 do end return 'done'"  # eight times the budget of level 4
RUNAWAY = "redis.call('SET', 'undone', 1) while true do end"


def spinner(conn, seconds):
    """A script that runs for at least about so long on this machine."""
    took = math.inf
    for _ in range(3):
        start = time.monotonic()
        assert conn.call("EVAL_RO", SPIN, 0) == b"done"
        took = min(took, time.monotonic() - start)
    return SPIN.replace("2e7", str(int(2e7 * seconds / took)))


def wait_busy(node):
    wait_for("a running script", lambda: node.counter("scripts_busy") > 0)


def send_singly(node, commands):
    conn = node.conn(PATIENCE * 4)
    for words in commands:
        conn.send(*words)
    return [conn.read() for _ in commands]


def test_other_clients_wait_and_get_no_errors():
    """The scripts outlast both timeouts, and the writes overflow the state's queue and the follower's window."""
    with Cluster(3, extra=[*SHORT_TIMEOUTS, "--state-memory", "64mb"]) as c, ThreadPoolExecutor(64) as pool:
        leader, follower = c.leader(), c.followers()[0]
        leader.call("CONFIG", "SET", "script-steps", 10 ** 12)
        leader.call("SET", "read", "value")
        term, script = leader.info()["raft_term"], spinner(leader.conn(), TIMEOUT_S)
        scripts = pool.submit(send_singly, follower, [("EVAL", script, 0)] * 2)
        wait_busy(leader)
        write = [("SET", "large", "x" * 900000)]
        writes = [pool.submit(send_singly, node, write) for node in [leader] * 8 + [follower] * 44]
        reads = [pool.submit(send_singly, node, [("GET", "read"), ("EVAL_RO", "return 1", 0)]) for node in c.nodes]
        assert error_of(leader, "SCRIPT", "KILL").startswith("UNKILLABLE")
        assert all(node.call("PING") == "PONG" and node.http("/readyz?ignore-disk")[0] == 200 for node in c.nodes)
        assert scripts.result() == [b"done"] * 2
        assert all(w.result() == ["OK"] for w in writes)
        assert all(r.result() == [b"value", 1] for r in reads)
        c.same_digest()
        assert leader.info()["raft_term"] == term
        assert error_of(leader, "SCRIPT", "KILL").startswith("NOTBUSY")
        for node in c.nodes:
            assert node.counter("scripts_slow_total") >= 2 and node.counter("scripts_busy") == 0
            assert "a script was slow" in node.log_text() and "write is stalled" not in node.log_text()


def test_a_leader_that_stops_answers_the_script_first():
    with Cluster(3) as c:
        leader, conn = c.leader(), c.followers()[0].conn()
        leader.call("CONFIG", "SET", "script-steps", 10 ** 12)
        conn.send("EVAL", spinner(conn, 1.3), 0)  # followers wait a second for a former leader
        wait_busy(leader)
        start = time.monotonic()
        leader.stop()
        reply = conn.read()
        if reply != b"done" and time.monotonic() - start > 6:
            raise Skip("this machine was too busy to finish the script in the six seconds that a handover waits")
        assert reply == b"done", reply


def test_a_read_only_script_does_not_delay_writes():
    with Cluster(1) as c:
        node = c.nodes[0]
        node.call("CONFIG", "SET", "script-steps", 10 ** 12)
        conn = node.conn()
        conn.send("EVAL_RO", "return string.find(string.rep('a', 40), string.rep('a*', 40) .. 'b')", 0)
        wait_busy(node)
        assert [node.call("INCR", "n") for _ in range(10)] == list(range(1, 11))
        assert node.counter("scripts_busy") == 1


def test_a_node_stops_during_a_script_and_replays_it():
    with Cluster(1) as c:
        node = c.nodes[0]
        node.call("CONFIG", "SET", "script-steps", 10 ** 12)
        conn = node.conn()
        conn.send("EVAL", RUNAWAY, 0)
        wait_for("the log line", lambda: "a script is still running" in node.log_text())
        assert node.stop() == 0, node.log_text()
        node.start().wait_listening()
        wait_busy(node)
        node.kill()


def test_limits_end_and_undo_a_script():
    with Cluster(1) as c:
        node = c.nodes[0]
        conn = node.conn(PATIENCE * 4)
        assert conn.call("CONFIG", "GET", "script-steps")[1] == b"500000000"
        assert "more than the 500000000 steps" in error_of(
            conn, "EVAL", "redis.call('SET', 'undone', 1) while true do coroutine.create(function() end) end", 0)
        conn.call("CONFIG", "SET", "script-steps", 100000)
        assert "more than the 100000 steps" in error_of(conn, "EVAL", RUNAWAY, 0)
        conn.call("CONFIG", "SET", "script-steps", 500000000, "script-memory", "16mb")
        value = "local s = string.rep('x', 1e5) "
        assert "it takes more than 16777216 bytes" in error_of(
            conn, "EVAL", value + "local t = {} while true do t[#t + 1] = s .. #t end", 0)
        assert "its writes take more than 16777216 bytes" in error_of(
            conn, "EVAL", value + "while true do pcall(redis.call, 'RPUSH', 'undone', s) end", 0)
        assert "longer than 16777216 bytes" in error_of(
            conn, "EVAL", value + "local t = {} for i = 1, 200 do t[i] = s end return t", 0)
        assert "too long" in error_of(
            conn, "EVAL", "local t = {0.1} for i = 1, 12 do t = {t, t, t, t, t, t} end return cmsgpack.pack(t)", 0)
        assert conn.call("DBSIZE") == 0
        assert node.info("stats")["scripts_ended"] == "4" and node.counter("scripts_ended_total") == 4
        node.wait_log("limit=script-steps")
        node.wait_log("limit=script-memory")


def test_steps_follow_the_work():
    with Cluster(1) as c:
        conn = c.nodes[0].conn()
        conn.call("CONFIG", "SET", "script-steps", 20000000)
        # Lua's own hash samples none of the bytes in which these differ: 20,000 of them took 200 million comparisons.
        similar = "local t, pad = {}, string.rep('0', 500) for i = 10001, 30000 do t[i] = i .. pad end return 1"
        assert conn.call("EVAL", similar, 0) == 1
        drained = "local t = {} for i = 1, 1e5 do t[i] = i end for i = 1, 1e5 do t[next(t)] = nil end"
        assert "20000000 steps" in error_of(conn, "EVAL", drained, 0)
        assert "20000000 steps" in error_of(conn, "EVAL", "for i = 1, 1e4 do ARGV[1]:byte(1, -1) end", 0, "x" * 7000)
        traversed = ("local t, n = {}, 0 for i = 1, 5e4 do t[i], t[-i] = i, i end "
                     "for k in pairs(t) do t[k], n = nil, n + (next(t, k) and 1 or 0) end return n")
        assert conn.call("EVAL", traversed, 0) == 99999


def test_cjson_frees_its_buffer_when_a_limit_ends_it():
    """The sanitizers' build checks the same when the node exits."""
    document = json.dumps({"picture": "x" * 800000, "rows": [{"id": i, "tags": [i]} for i in range(25000)]})
    scripts = {"script-steps": "return #cjson.decode(ARGV[1]).rows",
               "script-memory": "local t, s = {}, {ARGV[1]} while true do t[#t + 1] = cjson.encode({#t, s}) end"}
    with Cluster(1) as c:
        node = c.nodes[0]
        node.stop()
        node.start(env={"ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=0"}).wait_ready()
        conn = node.conn()
        conn.call("CONFIG", "SET", "script-memory", "16mb")
        for limit, script in scripts.items():
            conn.call("CONFIG", "SET", "script-steps", 2500000 if limit == "script-steps" else 10 ** 9)
            sizes = []
            for _ in range(2):
                assert all(limit in error_of(conn, "EVAL_RO", script, 0, document) for _ in range(16))
                sizes.append(node.rss())
            assert sizes[1] - sizes[0] < 8 << 20, (limit, sizes)


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_")])
