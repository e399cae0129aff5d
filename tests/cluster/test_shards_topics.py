#!/usr/bin/env python3
"""The files of topics and their objects in the tier, across a split and a restore. The tests share one cluster."""
import functools
import os
import tempfile

from harness import SUITE, at, run_tests, tool, wait_for
from replies import as_map, error_of
from shards import Machines, Sharded
from tiers import QUICK, files_of, key_options, keys, objects_in, status, value
from tool_runs import succeed

RECORDS = 24
# The child gets partition 0 of `a`, and the tag `d`.
PARTITIONS = [("a", 0), ("a", 1), ("tagged", 0), ("tagged", 1)]


def segments(node, topic, partition):
    return [as_map(s) for s in node.call("HF.TIER", "SEGMENTS", topic, partition)]


def local_segments(node, *partitions):
    return {s["id"] for p in partitions for s in segments(node, *p) if s["state"] != "remote"}


def check(node, partitions):
    for topic, partition in partitions:
        values = []
        while len(values) < RECORDS:
            (_, _, records), = node.call("HF.FETCH", topic, partition, len(values))
            assert records, (topic, partition, len(values))
            values += [r[3] for r in records]
        assert values == [value(offset) for offset in range(RECORDS)], (topic, partition)


@functools.cache
def split_cluster():
    """`a` is in the encrypted tier, except for open segments. `tagged` is in files, and in a backup of one shard."""
    tier = SUITE.enter_context(tempfile.TemporaryDirectory())
    c = SUITE.enter_context(Sharded(1, voters=1, room=2, extra=[*QUICK, "--tier-url", tier, *key_options(tier)]))
    c.tier, node = tier, c.nodes[0]
    wait_for("the tier", lambda: status(node)["configured"])
    node.call("CONFIG", "SET", "topic-block-bytes", 4000, "topic-segment-bytes", 16000, "topic-partitions", 2)
    node.call("HF.TOPIC", "CREATE", "a", "SET", "remote.storage.enable", "true", "SET", "local.retention.bytes", 0)
    node.call("HF.TOPIC", "CREATE", "tagged", "SET", "placement.tag", "d")
    conn = node.conn()
    for topic, partition in PARTITIONS:
        for offset in range(RECORDS):
            assert conn.call("HF.PRODUCE", topic, "PARTITION", partition, "VALUE", value(offset)) == [partition, offset]
    wait_for("remote segments", lambda: {s["state"] for p in (0, 1) for s in segments(node, "a", p)} - {"open"}
             == {"remote"})
    succeed("backup", "--out", os.path.join(c.dir, "single"), *at(node))
    c.objects = objects_in(tier)
    c.split()
    return c


def test_each_shard_keeps_the_files_of_its_partitions():
    c = split_cluster()
    parent, child = c.nodes[:2]
    learner = c.add_idle("b")
    c.assign([learner], 1)
    theirs = local_segments(parent, ("a", 0), ("tagged", 0), ("tagged", 1))
    wait_for("the foreign files to be deleted", lambda: files_of(parent) == local_segments(child, ("a", 1))
             and files_of(child) == files_of(learner) == theirs)
    c.same_digests()
    for node in parent, child, learner:
        check(node, PARTITIONS)
    succeed("check", *at(parent))
    assert len(c.objects) >= 4 and objects_in(c.tier) == c.objects
    for node, partition in (parent, 1), (child, 0):
        key, = map(as_map, keys(node)["keys"])
        assert (key["objects"], key["unused-objects"]) == (sum(s["state"] == "remote"
                                                               for s in segments(node, "a", partition)), 0)
    assert succeed("status", *at(parent)).count(f"tier: key {key['id']} is needed") == 2


def test_an_imported_topic_keeps_its_tag():
    c = split_cluster()
    assert "cannot be changed" in error_of(c, "HF.TOPIC", "ALTER", "tagged", "RESET", "placement.tag")
    assert c.call("HF.TOPIC", "DELETE", "tagged") == 1
    succeed("import", os.path.join(c.dir, "single"), "--topic", "tagged", *at(c.nodes[0]))
    assert as_map(as_map(c.call("HF.TOPIC", "DESCRIBE", "tagged"))["settings"])["placement.tag"] == "d"
    assert [as_map(p)["shard"] for p in c.call("HF.TOPIC", "OFFSETS", "tagged")] == [1, 1]
    check(c, PARTITIONS)


def test_a_restored_cluster_deletes_objects_only_after_adoption():
    live = split_cluster()
    path, c = os.path.join(live.dir, "sharded"), Machines(1, processes=2, extra=live.extra)
    machine = c.machines[0]
    succeed("backup", "--out", path + ".all", *at(live.nodes[0]))
    assert "is sound" in succeed("backup", "verify", path + ".all")
    succeed("backup", "--records", "local", "--out", path, *at(live.nodes[0]))
    assert "it only names" in tool("backup", "verify", path)[2]
    assert "without the records in the tier" in succeed("backup", "verify", path, "--partial")
    succeed("restore", path, "--dir", machine.dir, "--name", "a", "--peer-address", f"127.0.0.1:{machine.peer_port}")
    with c:
        c.settle_shards(2)
        check(c, PARTITIONS)
        assert c.call("HF.TOPIC", "DELETE", "a") == 1
        wait_for("the unused objects", lambda: status(c)["unused-objects"] == len(live.objects))
        assert not status(c)["adopted"]
        check(live, PARTITIONS)
        assert objects_in(live.tier) == live.objects
        assert c.retry("HF.TIER", "ADOPT") == "OK"
        wait_for("the adopted objects to be deleted", lambda: not objects_in(live.tier))
        assert status(c)["adopted"]


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
