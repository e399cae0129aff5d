#!/usr/bin/env python3
"""The pool for replies: a node with little memory survives commands whose replies are far larger than their data.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_reply_memory.py [part of a test's name ...]"""
import concurrent.futures
import contextlib

import tenants
from clusters import MIB, cap
from harness import PATIENCE, Cluster, ReplyError, run_tests
from replies import outcome, outcomes, pipeline
from shards import Sharded, slot_of

NODE_MIB = 512
TOO_LARGE = "ERR the reply needs more memory than the 67108864 bytes"
DISCARDED = "UNKNOWN outcome: the reply was discarded"


def small(cluster):
    for node in cluster.nodes:
        node.extra += ["--maxmemory-clients", "64mb"]
        cap(node, NODE_MIB)
    return cluster


def sparse(conn, key, mib):
    conn.call("SETBIT", key, 8 * mib * MIB - 1, 1)


def exec_reply(conn, commands):
    return pipeline(conn, ("MULTI",), *commands, ("EXEC",))[-1]


def test_no_read_ends_the_node():
    with small(Cluster(1)) as c:
        node = c.nodes[0]
        tenants.create(node, "clumsy", "MAX-BYTES", "50mb")
        for conn in (node.conn(), tenants.login(node, "clumsy")):
            sparse(conn, "seen", 512)
            conn.call("SET", "one", b"x" * MIB)
            conn.call("SADD", "set", b"x" * 4096)
            conn.call("HSET", "hash", "f", b"x" * MIB)
            conn.call("RPUSH", "list", "en")
            conn.call("XADD", "stream", "*", "f", b"x" * MIB)
            for read in (("GET", "seen"), ("GETRANGE", "seen", 0, -1), ("DUMP", "seen"), ("HF.GETV", "seen"),
                         ("MGET", "one", "seen"), ("MGET", *["one"] * 900), ("SRANDMEMBER", "set", -1000000),
                         ("HMGET", "hash", *["f"] * 900), ("HRANDFIELD", "hash", -900, "WITHVALUES"),
                         ("SORT", "list", "BY", "nosort", "GET", "se*"),
                         ("XREAD", "STREAMS", *["stream"] * 900, *[0] * 900),
                         ("EVAL_RO", "return #redis.pcall('GET', 'seen')", 0)):
                before, refusal, after = outcomes(conn, ("STRLEN", "one"), read, ("STRLEN", "seen"))
                assert (before, after) == (MIB, 512 * MIB) and refusal.startswith(TOO_LARGE), (read[:4], refusal)
            assert "apply-memory" in outcome(conn, "SORT", "list", "BY", "se*", "ALPHA")
        assert node.counter("reply_memory_refusals_total") == 24


def test_a_large_reply_is_built_once_and_copied_by_no_node():
    with Cluster(2, extra=["--maxmemory-clients", "200mb"]) as c:
        leader, follower = c.leader(), c.followers()[0]
        conn = follower.conn()
        sparse(conn, "seen", 96)
        peaks = [node.rss(is_peak=True) for node in (leader, follower)]
        for command in ("GET", "GETDEL"):
            assert conn.call(command, "seen") == bytes(96 * MIB - 1) + b"\1"
        grown = [node.rss(is_peak=True) - peak for node, peak in zip((leader, follower), peaks)]
        assert max(grown) < 144 * MIB, grown


def test_r836_a_discarded_reply_changes_no_result():
    with small(Cluster(2)) as c:
        c.prevent_elections()
        tenants.create(c.leader(), "metered")
        for conn in (*(node.conn() for node in c.nodes), tenants.login(c.leader(), "metered")):
            session = conn.call("HF.SESSION", "OPEN", 600000)
            for key in "abcde":
                sparse(conn, key, 70)
            assert outcome(conn, "GETDEL", "a").startswith(DISCARDED)
            assert outcome(conn, "SET", "b", 1, "GET").startswith(DISCARDED)
            assert str(exec_reply(conn, [("GET", "c"), ("DEL", "c")])).startswith(DISCARDED)
            assert "RESPONSE_TOO_LARGE" in str(exec_reply(conn, [("HF.ATOMIC",), ("GETDEL", "d"), ("DEL", "b")]))
            assert outcome(conn, "HF.ONCE", session, 1, "GETDEL", "e").startswith(DISCARDED)
            assert outcome(conn, "HF.ONCE", session, 1, "GETDEL", "e").startswith("ONCEDONE")
            assert [conn.call("STRLEN", key) for key in "abcde"] == [0, 1, 0, 70 * MIB, 0]
            conn.call("DEL", "b")
        c.leader().call("HF.TENANT", "LIMIT", "metered", "MAX-STEPS", 5000000)
        sparse(conn, "e", 135)  # the steps suffice for reading it, but not also for copying it into the reply
        reply = exec_reply(conn, [("SET", "b", 1), ("GETRANGE", "d", 0, 40 * MIB), ("GET", "e")])
        assert "max-steps" in str(reply) and conn.call("GET", "b") is None, reply
        c.same_digest()


def test_many_connections_leave_room_for_another_tenant():
    with small(Cluster(2)) as c:
        c.prevent_elections()
        for name in ("clumsy", "quiet"):
            tenants.create(c.leader(), name)
        quiet = tenants.login(c.followers()[0], "quiet")
        quiet.call("SET", "own", b"x" * 100000)
        sparse(tenants.login(c.leader(), "clumsy"), "seen", 24)
        conns = [tenants.login(node, "clumsy") for node in c.nodes for _ in range(12)]
        for i, conn in enumerate(conns):
            conn.send(*(("GET", "seen"), ("SET", "seen", 1, "NX", "GET"))[i % 2])
        for _ in range(10):
            assert pipeline(quiet, ("GET", "own"), ("SET", "own", 1, "NX", "GET")) == [b"x" * 100000] * 2
        for conn in conns:
            with contextlib.suppress(ConnectionError):  # by maxmemory-clients
                reply = conn.read()
                assert str(reply).startswith(DISCARDED) if isinstance(reply, ReplyError) else len(reply) == 24 * MIB
        assert all(node.alive() for node in c.nodes)


def test_fetches_reserve_their_records():
    with small(Cluster(1)) as c:
        node = c.nodes[0]
        node.call("HF.TOPIC", "CREATE", "events")
        for _ in range(30):
            node.call("HF.PRODUCE", "events", "VALUE", b"x" * 500000)

        def fetch(_):
            with contextlib.closing(node.conn(4 * PATIENCE)) as conn, contextlib.suppress(ConnectionError):
                assert len(conn.call("HF.FETCH", "events", 0, 0)[0][2]) == 30

        with concurrent.futures.ThreadPoolExecutor(40) as pool:
            list(pool.map(fetch, range(40)))
        assert node.counter("reply_memory_waits_total") > 0 == node.counter("reply_memory_refusals_total")


def test_the_parts_of_a_reply_from_several_shards_count_together():
    with small(Sharded(2, voters=1)) as c:
        conn = c.nodes[0].conn()
        conn.call("CONFIG", "SET", "cross-slot", "parts")
        keys = list({slot_of(f"k{i}"): f"k{i}" for i in range(300)}.values())
        for key in keys:
            sparse(conn, key, 2)
        assert outcome(conn, "MGET", *keys).startswith((TOO_LARGE, "OVERLOADED"))
        assert [len(value) for value in conn.call("MGET", *keys[:8])] == [2 * MIB] * 8


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
