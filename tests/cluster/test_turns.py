#!/usr/bin/env python3
"""Calls of an endless script wait outside the log, where an operator can end them. The shares of users are tested on
virtual time, in tests/unit/dispatch/test_turns.c."""
from harness import Cluster, run_tests, wait_for
from replies import pipeline

CALLS = 1000


def end_calls(leader, node, *remedy):
    """Sends the calls to `node`, and then the remedy. Returns the connection, and the number of calls that have run."""
    leader.call("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all")
    conn = node.conn()
    conn.call("AUTH", "app", "pw")
    for _ in range(100):  # a node reads a long pipeline only from a client whose replies are short
        conn.call("GET", "other")
    ended = leader.counter("scripts_ended_total")
    conn.raw(conn.encode("EVAL", "while redis.call('LLEN', KEYS[1]) == 0 do end", 1, "jobs") * CALLS)
    wait_for("the first call to end", lambda: leader.counter("scripts_ended_total") > ended)
    assert node.call("SET", "other", 1) == "OK"
    node.call(*remedy)
    wait_for("an empty log", lambda: leader.counter("propose_queue_bytes") == 0)
    return conn, leader.counter("scripts_ended_total") - ended


def test_waiting_calls_end_without_effect():
    with Cluster(3) as c:
        c.prevent_elections()
        leader = c.leader()
        leader.call("CONFIG", "SET", "script-steps", 3000000)
        for node in leader, c.followers()[0]:
            conn, n = end_calls(leader, node, "CLIENT", "KILL", "USER", "app")
            assert 0 < n < CALLS / 2, n
            conn.close()
            conn, n = end_calls(leader, node, "ACL", "SETUSER", "app", "-eval")
            assert 0 < n < CALLS / 2, n
            assert [str(conn.read()).startswith("NOPERM") for _ in range(CALLS)] == [False] * n + [True] * (CALLS - n)
            conn.close()
        c.same_digest()


def test_an_entry_runs_an_endless_script_once():
    """Each collection costs many steps and little time."""
    script = "local s = string.rep('x', 4e6) while true do collectgarbage() end"
    calls = [("EVAL", f"{script} -- {i}", 0) for i in range(20)]
    with Cluster(2) as c:
        c.prevent_elections()
        refusal = str(pipeline(c.leader().conn(), ("MULTI",), ("INCR", "n"), *calls, ("EXEC",))[-1])
        assert refusal.startswith("EXECABORT") and "not run, because an earlier call has exceeded" in refusal, refusal
        assert c.leader().call("GET", "n") is None
        assert c.leader().call("EVAL", "return 1", 0) == 1
        c.same_digest()


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
