#!/usr/bin/env python3
"""restore, sql, export and archive verify on an archive: moments, topics, tokens, and resuming after a break.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_replay.py [part of a test's name ...]"""
import contextlib
import glob
import json
import os
import sqlite3

import tiers
from archives import Directory, moment, start_archive, take_base, wait_archived
from harness import Cluster, Node, need_crash_points, run_tests, tool, wait_for
from replies import pipeline


def start_restored(store, trial, *options):
    node = Node(trial, 1)
    out = store.run("restore", store.url, "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}", *options)
    node.is_alone = True
    trial.nodes.append(node)
    return node, out


def send_batch(node, commands):
    with contextlib.closing(node.conn()) as conn:
        return pipeline(conn, *commands)


def work_folders(store):
    return glob.glob(f"{store.scratch}/holdfast-replay-*")


def test_a_moment_inside_an_entry():
    with Directory() as store, Cluster(1) as c, Cluster(0, room=1) as trial:
        node = c.nodes[0]
        start_archive(c, store)
        node.call("SET", "old", 1)
        send_batch(node, [("SET", "a", 1), ("SET", "b", 2), ("FLUSHALL",), ("SET", "c", 3)])
        index, position = divmod(node.call("HF.GETV", "c")[1], 1 << 16)
        assert position == 3, "the pipeline is one entry"
        wait_archived(c)
        token = node.call("HF.LOCK", "lock", 1000)

        def keys(*options):
            return store.run("sql", store.url, "SELECT key FROM strings ORDER BY key", *options).split()
        assert keys("--before", index) == ["old"]
        assert keys("--before", f"{index}.3") == ["a", "b", "old"]
        assert keys() == ["c"]
        store.run("export", store.url, "--index", f"{index}.1", "--out", f"{store.scratch}/plain.db")
        with contextlib.closing(sqlite3.connect(f"{store.scratch}/plain.db")) as db:
            assert sorted(db.execute("SELECT key FROM keys")) == [("a",), ("old",)]
        assert not work_folders(store)
        code, _, errors = tool("sql", f"{store.scratch}/plain.db", "SELECT 1", "--at", "now")
        assert code == 2 and "not an archive" in errors, errors

        restored, out = start_restored(store, trial, "--before", f"{index}.3")
        assert f"Continued to index {index}" in out, out
        restored.start().wait_ready()
        assert restored.call("MGET", "old", "b", "c") == [b"1", b"2", None]
        assert restored.call("HF.LOCK", "lock", 1000) > token + (10**8 << 16)


def test_topics_are_restored_without_the_tier():
    with Directory() as store, Cluster(1, extra=tiers.QUICK + ["--tier-url", store.scratch]) as c, \
            Cluster(0, room=1, extra=["--topics-dir", f"{store.scratch}/records"]) as trial:
        node = c.nodes[0]
        tiers.create_tiered(c, "local.retention.bytes", 16000)
        tiers.produce(node, 0, 25)
        tiers.wait_states(node, "remote", "remote", "uploaded")
        start_archive(c, store)
        tiers.produce(node, 25, 49)
        tiers.wait_states(node, *["remote"] * 5, "uploaded")
        index = moment(node)[0]
        node.call("HF.TOPIC", "DELETE", "t")
        wait_for("the segments to go", lambda: not tiers.objects_in(store.scratch) and not tiers.files_of(node))
        wait_archived(c)

        store.run("restore", store.url, "--dir", f"{store.scratch}/latest")
        assert not glob.glob(f"{store.scratch}/latest/topics/*")
        restored, _ = start_restored(store, trial, "--index", index, *trial.extra)
        assert "has the files of a node" in store.refused("restore", store.url, "--dir", f"{store.scratch}/second",
                                                          *trial.extra)
        restored.start().wait_ready()
        tiers.check(restored, 0, 49)


def test_a_killed_restore_resumes():
    need_crash_points()
    with Directory() as store, Cluster(1) as c:
        node, folder = c.nodes[0], f"{store.scratch}/restored"
        tiers.create(c)
        start_archive(c, store)
        for n in range(12):
            send_batch(node, [("SET", f"{n}:{i}", "x" * 2000) for i in range(100)])
            tiers.produce(node, 3 * n, 3 * n + 3)
        index, digest = wait_archived(c)
        node.stop()

        restore = ("restore", store.url, "--dir", folder, "--memory", 1, "--index", index)
        for point in "replay-part-written", "replay-committed:2":
            assert tool(*restore, env={"HOLDFAST_CRASH_AT": point})[0] == -9
        code, out, errors = tool(*restore)
        assert code == 0 and "resuming at index" in errors and digest in out, out + errors
        assert not glob.glob(f"{folder}/restore.db*")
        assert tool("inspect", "--dir", folder)[0] == 0

        # The folder of a later moment is of no use for an earlier one.
        query = ("sql", store.url, "SELECT count(*) FROM keys", "--tmp", store.scratch)
        assert tool(*query, env={"HOLDFAST_CRASH_AT": "replay-committed"})[0] == -9 and work_folders(store)
        assert store.run(*query, "--index", index - 10) != "1200\n" and not work_folders(store)


def test_verify_names_every_damaged_object():
    with Directory() as store, Cluster(1) as c:
        history = start_archive(c, store)
        for n in range(6):
            c.nodes[0].call("SET", n, os.urandom(200))
            wait_archived(c)
            if n == 2:
                take_base(c)
        c.nodes[0].stop()
        assert store.run("archive", "verify", store.url, "--quiet") == ""
        result, = json.loads(store.run("archive", "verify", store.url, "--json"))["histories"]
        assert result["ok"] and result["bases"] == 2 and result["entries"] >= 6, result

        damaged = store.names(f"{history}/log/")[-3:-1] + store.names(f"{history}/parts/")[:1]
        for name in damaged:
            store.put(name, store.get(name)[:-20] + bytes(20))
        said = store.refused("archive", "verify", store.url, "--quiet")
        assert all(said.count(name) == 1 for name in damaged) and "errors 3" in said, said
        assert not work_folders(store)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
