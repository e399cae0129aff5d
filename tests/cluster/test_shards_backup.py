#!/usr/bin/env python3
"""Backups, exports, imports, recovery and repair in clusters that have a map."""
import contextlib
import functools
import os
import sqlite3

from harness import Cluster, at, run_tests, tool, wait_for
from replies import error_of, pipeline
from shards import Sharded

STACK = contextlib.ExitStack()


def succeeds(*args):
    code, out, errors = tool(*args)
    assert code == 0, (args, code, out, errors)
    return out


def fails(text, *args):
    code, out, errors = tool(*args)
    assert code == 1 and text in errors, (args, code, out, errors)


def files_of(directory):
    paths = [os.path.join(folder, name) for folder, _, names in os.walk(directory) for name in names]
    return {path: (os.path.getsize(path), os.stat(path).st_mtime_ns) for path in paths}


@functools.cache
def two_shards():
    return STACK.enter_context(Sharded(2, voters=1, room=1))


def test_a_copy_of_one_shard_is_refused():
    c = two_shards()
    out = os.path.join(c.dir, "refused")
    for node in c.up():
        assert "several shards" in error_of(node.conn(), "HF.BACKUP", "START", "STALE")
        for words in ("backup", "--out"), ("export", "--rdb"), ("export", "--out"):
            fails("several shards", *words, out, *at(node))
    assert not [name for name in os.listdir(c.dir) if name.startswith("refused")]


def test_keys_are_imported():
    c = two_shards()
    large = [c.key_in(shard, "large") for shard in (0, 1)] + ["a}{b", "{tag}large"]
    saved, rdb, aof = (os.path.join(c.dir, name) for name in ("saved", "dump.rdb", "appendonly.aof"))
    with Cluster(1) as old:
        source = old.leader().conn()
        pipeline(source, *(("SET", f"small{i}", i) for i in range(300)), *(("RPUSH", k, *range(9000)) for k in large))
        succeeds("backup", "--out", saved, *at(old.leader()))
        succeeds("export", saved, "--rdb", rdb)
    for path, node in zip((saved, rdb), c.up()):
        c.call("FLUSHALL")
        succeeds("import", path, *at(node))
        assert c.call("DBSIZE") == 304 and c.call("GET", "small299") == b"299"
        assert [(c.call("LLEN", key), c.call("TTL", key)) for key in large] == [(9000, -1)] * 4
    c.call("FLUSHALL")
    with open(aof, "wb") as f:
        f.write(source.encode("SET", "a", 1))
    fails("several shards", "import", aof, *at(c.nodes[0]))
    assert c.call("DBSIZE") == 0


def test_an_sql_database_is_imported_and_exported():
    c = two_shards()
    name, source, copy = c.key_in(1, "tenant"), os.path.join(c.dir, "in.db"), os.path.join(c.dir, "out.db")
    with contextlib.closing(sqlite3.connect(source)) as db:
        db.executescript("CREATE TABLE t (n); INSERT INTO t VALUES (17)")
    c.call("SQL.DATABASE", "CREATE", name)
    succeeds("import", source, "--sql-database", name, *at(c.nodes[0]))
    succeeds("export", "--sqlite", copy, "--sql-database", name, *at(c.nodes[0]))
    with contextlib.closing(sqlite3.connect(copy)) as db:
        assert db.execute("SELECT n FROM t").fetchall() == [(17,)]


def test_a_shard_is_not_recovered():
    c = two_shards()
    for node, end in (c.nodes[0], "kill"), (c.nodes[1], "kill"), (c.nodes[0], "stop"):
        getattr(node, end)()
        before = files_of(node.dir)
        fails("several shards", "recover", "--dir", node.dir, "--yes")
        assert files_of(node.dir) == before
        node.start().wait_ready()


def test_a_repaired_node_rejoins_its_shard():
    c = two_shards()
    key, learner = c.key_in(1), c.add_idle("b")
    c.call("SET", key, 1)
    c.assign([learner], 1)
    learner.kill()
    succeeds("repair", "--dir", learner.dir, "--from-peers", "--yes")
    learner.start().wait_ready()
    assert learner.info("shards")["shard"] == "1" and learner.call("GET", key) == b"1"


def test_one_shard_with_a_map_is_restored_and_recovered():
    with Sharded(1, voters=1, room=3) as c:
        first, learner, saved = c.nodes[0], c.add_idle("b"), os.path.join(c.dir, "saved")
        c.assign([learner], 0)
        c.retry("HF.SHARD", "PREFER", 0, "a")
        pipeline(first.conn(), *(("SET", f"key{i}", i) for i in range(20)))
        succeeds("backup", "--out", saved, *at(first))
        learner.kill()
        first.kill()
        c.forget(learner)
        first.is_alone = True
        for words in ("recover", "--yes"), ("restore", saved, "--name", "a"):
            first.dir += "" if words[0] == "recover" else "-restored"
            succeeds(*words, "--dir", first.dir, "--peer-address", f"127.0.0.1:{first.peer_port}")
            first.start().wait_ready()
            wait_for("the new map", lambda: [row["name"] for row in c.listing()["shards"][0]["nodes"]] == ["a"])
            child = c.add_idle("c")
            c.split(nodes=[child])
            assert [child.call("GET", f"key{i}") for i in range(20)] == [b"%d" % i for i in range(20)]
            child.call("ACL", "SETUSER", "new")
            child.kill()
            first.kill()
            c.forget(child)


if __name__ == "__main__":
    with STACK:
        run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
