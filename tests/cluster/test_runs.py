#!/usr/bin/env python3
"""Sorted runs on real processes, whose memory is small for their keys: crashes, repair and tools.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_runs.py [part of a test's name ...]"""
import contextlib
import json
import pathlib
import random
import sqlite3
import subprocess

from archives import Directory, start_archive, wait_archived
from harness import Cluster, at, need_crash_points, run_tests, tool, wait_for
from replies import write_all
from shards import Sharded
from tool_runs import succeed

OPTIONS = ["--state-memory", "2mb", "--commit-interval", "50"]
KEYS = 8000


class Keys:
    """The expected content of a cluster."""

    def __init__(self, cluster):
        self.cluster, self.random, self.values, self.n_changes = cluster, random.Random(1), {}, 0
        self.write(range(KEYS))

    def write(self, numbers, deleted=()):
        """One entry has enough keys for a run. Some of them expire, after the test."""
        self.n_changes += 1
        pairs = [(b"key:%d" % n, b"value %d of %d.%80s" % (self.n_changes, n, b"")) for n in numbers]
        commands = [("MSET", *sum(pairs[i:i + 500], ())) for i in range(0, len(pairs), 500)]
        commands += [("EXPIRE", key, 86400) for key, _ in pairs[::20]]
        write_all(self.cluster.leader(), [*commands, ("DEL", "none", *deleted)])
        self.values.update(pairs)
        for key in deleted:
            del self.values[key]
        return pairs[0]

    def change(self):
        return self.write(self.random.sample(range(KEYS), 500), self.random.sample(sorted(self.values), 10))

    def change_until(self, what, condition):
        wait_for(what, lambda: self.change() and condition())

    def check(self, node):
        keys = node.call("KEYS", "*")
        assert sorted(zip(keys, node.call("MGET", *keys))) == sorted(self.values.items())


def has_runs(node):
    index = int(node.cluster.leader().info()["raft_applied_index"])
    wait_for("a commit", lambda: node.counter("state_durable_index") >= index)
    return node.counter("store_run_bytes") > 0


def table_of(path):
    with contextlib.closing(sqlite3.connect(f"file:{path}?immutable=1", uri=True)) as db:
        return dict(db.execute("SELECT key, value FROM keys WHERE slot > 0"))


def stops_with_runs(node, keys):
    """A merge continues in the background, and may take the last run before the stop. The node then starts again."""
    if not has_runs(node):
        return False
    assert node.stop() == 0
    if table_of(node.state_file()) != keys.values:
        return True
    node.start().wait_ready()
    return False


def test_crashes_while_runs_are_written_and_merged():
    need_crash_points()
    with Cluster(3, OPTIONS) as c:
        keys, node = Keys(c), c.followers()[0]
        for point in ("indexes-writing", "runs-writing", "runs-merging", "state-committed"):
            node.kill()
            node.start(env={"HOLDFAST_CRASH_AT": point})
            keys.change_until(point, lambda: not node.alive())
            node.start().wait_ready()
            keys.check(node)
        succeed("check", *at(node))
        c.same_digest()


def test_a_damaged_run_is_replaced_by_a_copy_with_runs():
    with Cluster(3, OPTIONS) as c:
        keys, node = Keys(c), c.followers()[0]
        wait_for("page checksums", lambda: all(n.is_past_first_rewrite() for n in c.nodes))
        keys.change_until("runs", lambda: all(map(has_runs, c.nodes)))
        key, value = keys.write(range(500))
        assert has_runs(node) and node.stop() == 0
        path = pathlib.Path(node.state_file())
        assert table_of(path).get(key) != value
        path.write_bytes(path.read_bytes().replace(value, value.upper()))
        node.start().wait_ready()
        tool("check", *at(node))
        wait_for("the repair", lambda: node.counter('repairs_total{kind="state"}') == 1 and node.is_ready())
        assert has_runs(node)
        keys.check(node)
        c.same_digest()


def test_backups_queries_and_compaction_include_the_runs():
    with Cluster(1, OPTIONS) as c:
        keys, node = Keys(c), c.nodes[0]
        wait_for("page checksums", node.is_past_first_rewrite)
        node.call("SQL.EXEC", "CREATE TABLE current_keys (x)")  # has the name of the view
        keys.change_until("a merge", lambda: has_runs(node) and node.counter("store_rows_merged_total") > 0)
        succeed("backup", *at(node), "--out", f"{c.dir}/backup.zst")
        subprocess.run(["zstd", "-qd", f"{c.dir}/backup.zst"], check=True)
        assert table_of(f"{c.dir}/backup") == keys.values

        keys.change_until("a file with runs", lambda: stops_with_runs(node, keys))
        rows = succeed("sql", node.state_file(), "--json", "SELECT key, value FROM keys JOIN strings USING (key)")
        assert {row["key"].encode(): row["value"].encode() for row in json.loads(rows)} == keys.values
        succeed("inspect", "--dir", node.dir)

        node.start().wait_ready()
        succeed("compact", *at(node))
        assert not has_runs(node)
        keys.check(node)


def test_a_base_backup_includes_the_runs():
    with Directory() as store, Cluster(1, OPTIONS) as c:
        keys, node = Keys(c), c.nodes[0]
        wait_for("page checksums", node.is_past_first_rewrite)
        keys.change_until("runs", lambda: has_runs(node))
        start_archive(c, store)
        keys.change()
        wait_archived(c)
        store.run("restore", store.url, "--dir", f"{c.dir}/restored", "--peer-address", "127.0.0.1:1")
        assert table_of(*pathlib.Path(c.dir, "restored").glob("state-*.db")) == keys.values


def test_a_split_divides_the_keys_in_runs():
    with Sharded(1, voters=1, extra=OPTIONS, room=1) as c:
        keys, node = Keys(c), c.nodes[0]
        wait_for("page checksums", node.is_past_first_rewrite)
        keys.change_until("runs", lambda: has_runs(node))
        c.split()
        wait_for("the rewrites", lambda: not any(n.counter("store_run_bytes") for n in c.nodes))
        assert all(n.stop() == 0 for n in c.nodes)
        parent, child = (table_of(n.state_file()) for n in c.nodes)
        assert parent and child and sorted([*parent.items(), *child.items()]) == sorted(keys.values.items())


def test_runs_are_merged_when_the_disk_is_short():
    with Cluster(1, OPTIONS) as c:
        keys, node = Keys(c), c.nodes[0]
        wait_for("page checksums", node.is_past_first_rewrite)
        keys.change_until("runs", lambda: has_runs(node))
        node.call("CONFIG", "SET", "min-free-disk", "1024gb")
        node.call("DEL", keys.values.popitem()[0])
        wait_for("the merge", lambda: not has_runs(node))
        keys.check(node)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
