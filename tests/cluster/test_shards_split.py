#!/usr/bin/env python3
"""HF.SHARD: the checks of each step, the end of a split under failures, the cleanup, and what excludes several shards.

Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_split.py [part of a test's name ...]"""
import itertools

from harness import PATIENCE, need_crash_points, run_tests, wait_for
from operations import LONG
from replies import error_of, write_all
from shards import SLOTS, Sharded, slot_of

UPPER = "8192-16383"
HALT = {"HOLDFAST_CRASH_AT": "fork-halted"}


def refused(c, start, part, *args):
    """The step fails with this error, and leaves the map as it is."""
    version = c.listing()["version"]
    error = error_of(c, "HF.SHARD", *args)
    assert error.startswith(start + " ") and part in error, (args, error)
    assert c.listing()["version"] == version, args


def roles(c, shard):
    return {node["name"]: node["role"] for node in c.listing()["shards"][shard]["nodes"]}


def is_upper(name):
    return slot_of(name) >= SLOTS // 2


def local_keys(node):
    """The number of keys in each database of the node's own state."""
    return {name: int(text.split(",")[0].split("=")[1]) for name, text in node.info("keyspace").items()}


def start_halting(c, machines):
    """Idle nodes that end when they have applied the entry of a split."""
    need_crash_points()
    nodes = [c.add_idle(machine) for machine in machines]
    for node in nodes:
        node.kill()
        node.start(env=HALT)
    return nodes


def test_a_bad_step_changes_nothing():
    with Sharded(1, voters=1, room=3) as c:
        first = c.nodes[0]
        now = c.listing()
        assert (now["version"], now["operator"], now["split"], now["idle"]) == (0, None, None, []), now
        assert [(s["slots"], s["state"], s["leader"]) for s in now["shards"]] == [("0-16383", "serving", "a")], now

        assert c.call("HF.SHARD", "LOCK", "one", 60000) == c.call("HF.SHARD", "LOCK", "one", 60000) == 1
        assert c.call("HF.SHARD", "LOCK", "two", 60000) == c.call("HF.SHARD", "UNLOCK", "two") == 0
        assert c.listing()["operator"] == "one"
        assert c.call("HF.SHARD", "LOCK", "one", 1) == 1
        wait_for("the end of the lock", lambda: c.listing()["operator"] is None)
        for ttl in (0, -1, 3600001):
            refused(c, "ERR", "time to live", "LOCK", "one", ttl)

        b, d = c.add_idle("b"), c.add_idle("d")
        wait_for("idle nodes", lambda: [n["name"] for n in c.listing()["idle"]] == ["b", "d"])
        wait_for("all idle nodes", lambda: error_of(c, "HF.SHARD", "ASSIGN", "x", 0).startswith("ERR there is no idle"))
        refused(c, "ERR", "there is no shard 1", "ASSIGN", "b", 1)
        refused(c, "ERR", "from 0 to 63", "ASSIGN", "b", 64)
        refused(c, "ERR", "letters", "ASSIGN", "b c", 0)
        refused(c, "ERR", "no map", "PREFER", 0, "a")
        refused(c, "ERR", "assigned", "UNASSIGN", "b")
        refused(c, "ERR", "must first be assigned", "SPLIT", 0, UPPER, "b")
        before = first.call("CONFIG", "GET", "min-free-disk")[1]
        first.call("CONFIG", "SET", "min-free-disk", c.listing()["idle"][0]["free-bytes"] + 2**33)
        assert error_of(first, "HF.SHARD", "ASSIGN", "b", 0).startswith("ERR the disk of b has")
        first.call("CONFIG", "SET", "min-free-disk", before)
        assert c.listing()["version"] == 0

        d.pause()
        c.call("HF.SHARD", "ASSIGN", "d", 0)
        assert roles(c, 0) == {"a": "voter", "d": "assigned"}
        refused(c, "TRYAGAIN", "has not joined", "SPLIT", 0, UPPER, "d")
        c.call("HF.SHARD", "UNASSIGN", "d")
        d.kill()
        c.assign([b], 0)
        version = c.listing()["version"]
        c.call("HF.SHARD", "ASSIGN", "b", 0)
        c.call("HF.SHARD", "PIN", 0, "a", "b")
        now = c.listing()
        assert now["version"] == version + 1 and now["shards"][0]["machines"] == ["a", "b"], now
        assert [(n["name"], n["machine"], n["role"]) for n in now["shards"][0]["nodes"]] == [
            ("a", "a", "voter"), ("b", "b", "learner")], now
        refused(c, "ERR", "named twice", "PIN", 0, "a", "a")
        refused(c, "ERR", "no node called", "PREFER", 0, "d")
        refused(c, "ERR", "slot 0", "SPLIT", 0, "0-100", "b")
        refused(c, "ERR", "ranges", "SPLIT", 0, "100-16384", "b")
        refused(c, "ERR", "there is no shard 1", "SPLIT", 1, UPPER, "b")
        refused(c, "ERR", "named twice", "SPLIT", 0, UPPER, "b", "b")
        refused(c, "ERR", "but a voter", "SPLIT", 0, UPPER, "a")
        refused(c, "ERR", "assign it first", "SPLIT", 0, UPPER, "d")

        wait_for("room on the disk", lambda: c.call("HF.TOPIC", "CREATE", "orders"))
        c.call("HF.FOLLOW", "CLAIM", "source", 1, 0)
        refused(c, "ERR", "follows a Redis server", "SPLIT", 0, UPPER, "b")
        c.call("HF.FOLLOW", "END", "source", 1)
        b.kill()
        wait_for("the lost learner", lambda: not c.listing()["shards"][0]["nodes"][1]["connected"])
        refused(c, "TRYAGAIN", "not connected", "SPLIT", 0, UPPER, "b")
        b.start()
        assert c.retry("HF.SHARD", "SPLIT", 0, UPPER, "b") == 1
        c.settle_shards(2)

        refused(c, "ERR", "belongs to shard 1", "SPLIT", 0, "8000-9000", "d")
        refused(c, "ERR", "keep at least one", "SPLIT", 1, UPPER, "d")
        refused(c, "ERR", "belongs to shard 1", "ASSIGN", "b", 0)
        for node in (first, b):
            for words in (("SWAPDB", 0, 1), ("HF.FOLLOW", "CLAIM", "source", 1, 0)):
                assert "shard" in error_of(node, *words), words
            conn = node.conn()
            conn.call("REPLCONF", "rdb-only", 1)
            conn.send("SYNC")
            assert b"several shards" in next(line for line in conn.file if line != b"\n")  # those are keepalives

        b.pause()
        assert [s["state"] for s in c.listing()["shards"]] == ["serving", "unreachable"]
        assert error_of(c, "HF.SHARD", "SPLIT", 1, "9000", "d").startswith("TRYAGAIN the leader of shard 1")


def test_each_side_deletes_the_data_of_the_other():
    n_keys, n_databases = (300000, 10000) if LONG else (6000, 300)
    keys = [f"key{i}" for i in range(n_keys)]
    databases = [f"db{i}" for i in range(n_databases)]
    with Sharded(1, voters=1, room=1) as c:
        parent, child = c.nodes[0], c.add_idle("b")
        write_all(parent, itertools.chain(
            (("SET", key, "value") for key in keys), (("SQL.DATABASE", "CREATE", name) for name in databases),
            (("HF.LOCK", "{%s}lock" % key, 3600000) for key in keys[:20]),
            (("SELECT", 15),), (("HSET", key, "a", 1, "b", 2) for key in keys[:100])))
        parent.call("SQL.EXEC", "CREATE TABLE t AS SELECT 'in default' AS v")
        # All keys fit, but not if both sides counted them.
        limit = int(int(parent.call("MEMORY", "STATS")[9]) * 1.3)
        parent.call("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-random")
        c.assign([child], 0)
        parent.call("CLIENT", "PAUSE", 600000, "WRITE")
        c.call("HF.SHARD", "LOCK", "test", 600000)
        patience = 10 * PATIENCE if LONG else PATIENCE
        wait_for("the learner's commit", lambda: c.call("HF.SHARD", "SPLIT", 0, UPPER, "b"), patience, 0.1)
        wait_for("the cleanup", lambda: [s["state"] for s in c.listing()["shards"]] == ["serving"] * 2, patience, 0.1)
        parent.call("CLIENT", "UNPAUSE")
        c.settle_shards(2)

        for shard, node in enumerate((parent, child)):
            def n_own(names):
                return sum(is_upper(name) == shard for name in names)
            assert local_keys(node) == {"db0": n_own(keys) + n_own(keys[:20]), "db15": n_own(keys[:100])}
            assert c.listing()["shards"][shard]["databases"] == n_own(databases + ["default"])
            assert int(node.info("stats")["evicted_keys"]) == 0
            assert int(node.info("memory")["maxmemory"]) == limit
            assert "compaction completed" in node.log_text()
            with open(node.state_file(), "rb") as f:
                assert (b"in default" in f.read()) == (is_upper("default") == shard)
        assert roles(c, 0) == {"a": "voter"} and roles(c, 1) == {"b": "voter"}
        assert len(parent.members()) == 1


def test_a_split_ends_under_a_new_leader():
    with Sharded(1, room=4) as c:
        new = start_halting(c, "abc")
        spare = c.add_idle("d")
        c.assign(new, 0)
        refused(c, "ERR", "as many nodes", "SPLIT", 0, UPPER, "a-1", "b-1")
        assert c.retry("HF.SHARD", "SPLIT", 0, UPPER, "a-1", "b-1", "c-1") == 1
        for node in new:
            node.wait_end()

        now = c.listing()
        assert now["split"] == {"parent": 0, "child": 1, "slots": UPPER, "nodes": ["a-1", "b-1", "c-1"]}, now
        assert [s["state"] for s in now["shards"]] == ["splitting"], now
        refused(c, "TRYAGAIN", "in progress", "SPLIT", 0, "100", "d")
        refused(c, "TRYAGAIN", "being split", "ASSIGN", "d", 0)
        assert "being split" in error_of(c, "HF.MEMBER", "REMOVE", "a-1")
        assert "shard" in error_of(c, "SWAPDB", 0, 1)

        lost = c.named(now["shards"][0]["leader"])
        lost.kill()
        for node in new:
            node.start()
        c.settle_shards(2)
        assert roles(c, 0) == dict.fromkeys("abc", "voter"), roles(c, 0)
        assert roles(c, 1) == dict.fromkeys(("a-1", "b-1", "c-1"), "voter"), roles(c, 1)

        # The map follows the members of any shard, and leadership returns to the preferred node.
        lost.start()
        c.call("HF.SHARD", "PREFER", 0, lost.name)
        c.assign([spare], 1)
        assert "has joined shard 1" in error_of(c, "HF.SHARD", "UNASSIGN", "d")
        c.call("HF.SHARD", "PREFER", 1, "d")
        new[0].call("HF.MEMBER", "REMOVE", "d")
        wait_for("the removed node to be idle", lambda: [n["name"] for n in c.listing()["idle"]] == ["d"])
        assert c.listing()["shards"][1]["preferred"] is None
        wait_for("the preferred leader", lambda: c.listing()["shards"][0]["leader"] == lost.name, 2 * PATIENCE, 0.2)
        c.same_digests()


def long_test_a_split_without_its_child_is_canceled():
    with Sharded(1, voters=1, room=1) as c:
        key = next(key for key in map(str, itertools.count()) if is_upper(key))
        c.call("SET", key, "kept")
        late, = start_halting(c, "b")
        assert c.begin_split(0, UPPER, [late]) == 1
        late.wait_end()
        wait_for("the cancellation", lambda: c.listing()["split"] is None, 30 + PATIENCE, 0.5)
        c.settle_shards(1)
        assert roles(c, 0) == {"a": "voter"} and c.call("GET", key) == b"kept"

        late.start()  # it forks, and learns that it is too late
        wait_for("the node to be idle", lambda: [n["name"] for n in c.listing()["idle"]] == ["b"])
        assert c.split(0, UPPER, [late]) == 1
        assert local_keys(late) == {"db0": 1}


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items())
               if name.startswith("test_") or (LONG and name.startswith("long_test_"))])
