#!/usr/bin/env python3
"""Backups, exports, imports, recovery and repair in clusters that have a map."""
import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import sqlite3
import threading
import time

from harness import SUITE, Cluster, at, run_tests, tool, wait_for
from replies import error_of, pipeline
from shards import Machines, Sharded
from tenant_sample import Sample
from tenants import name_in
from tool_runs import refuse, succeed


@functools.cache
def two_shards():
    return SUITE.enter_context(Sharded(2, voters=1, room=1))


def test_a_copy_of_one_shard_is_refused():
    c = two_shards()
    out = os.path.join(c.dir, "refused")
    for node in c.up():
        assert "several shards" in error_of(node.conn(), "HF.BACKUP", "START", "STALE", "RECORDS", "ALL")
        for words in ("backup", "--stale", "--out"), ("export", "--stale", "--rdb"), ("export", "--out"):
            refuse("several shards", *words, out, *at(node))
    assert not [name for name in os.listdir(c.dir) if name.startswith("refused")]


def test_keys_are_imported():
    c = two_shards()
    large = [c.key_in(shard, "large") for shard in (0, 1)] + ["a}{b", "{tag}large"]
    saved, rdb = (os.path.join(c.dir, name) for name in ("saved", "dump.rdb"))
    with Cluster(1) as old:
        source = old.leader().conn()
        pipeline(source, *(("SET", f"small{i}", i) for i in range(300)), *(("RPUSH", k, *range(9000)) for k in large))
        succeed("backup", "--out", saved, *at(old.leader()))
        succeed("export", saved, "--rdb", rdb)
    for path, node in zip((saved, rdb), c.up()):
        c.call("FLUSHALL")
        succeed("import", path, *at(node))
        assert c.call("DBSIZE") == 304 and c.call("GET", "small299") == b"299"
        assert [(c.call("LLEN", key), c.call("TTL", key)) for key in large] == [(9000, -1)] * 4
    c.call("FLUSHALL")


def test_an_append_only_file_is_imported():
    c = two_shards()
    aof, tmp = pathlib.Path(c.dir, "appendonly.aof"), pathlib.Path(c.dir, "scratch")
    tmp.mkdir()
    a, b, kept = c.key_in(0, "a"), c.key_in(1, "b"), c.key_in(1, "kept")
    encode, now_ms = c.nodes[0].conn().encode, int(time.time() * 1000)
    commands = [("SET", "flushed", 1), ("FLUSHALL",), ("MULTI",), ("RPUSH", a, *range(9000)), ("RENAME", a, b),
                ("SET", a, 1, "PXAT", now_ms - 1000), ("EXEC",), *[("INCR", a)] * 3000,
                ("PEXPIREAT", a, now_ms + 3600_000), ("SET", "expired", 1, "PXAT", now_ms - 1000),
                *(("SET", f"small{i}", i) for i in range(300)),
                ("FUNCTION", "LOAD", "#!lua name=moved\nredis.register_function('seven', function() return 7 end)")]
    c.call("SET", kept, 1)
    c.call("SET", b, "replaced")
    aof.write_bytes(b"".join(encode(*words) for words in [*commands, ("INCR", b)]))
    refuse("cannot apply INCR", "import", str(aof), "--tmp", str(tmp), *at(c.nodes[0]))
    assert c.call("DBSIZE") == 2 and c.call("GET", b) == b"replaced"
    aof.write_bytes(b"".join(encode(*words) for words in commands))
    refuse("already exists", "import", str(aof), "--tmp", str(tmp), *at(c.nodes[0]))
    succeed("import", str(aof), "--existing", "replace", "--tmp", str(tmp), *at(c.nodes[0]))
    assert (c.call("DBSIZE"), c.call("LLEN", b), c.call("GET", kept)) == (303, 9000, b"1")
    assert (c.call("GET", a), c.call("PEXPIRETIME", a)) == (b"3001", now_ms + 3600_000)
    assert c.call("FCALL", "seven", 1, b) == 7
    assert not list(tmp.iterdir())
    c.call("FLUSHALL")


def test_an_sql_database_is_imported_and_exported():
    c = two_shards()
    name, source, copy = c.key_in(1, "tenant"), os.path.join(c.dir, "in.db"), os.path.join(c.dir, "out.db")
    with contextlib.closing(sqlite3.connect(source)) as db:
        db.executescript("CREATE TABLE t (n); INSERT INTO t VALUES (17)")
    c.call("SQL.DATABASE", "CREATE", name)
    succeed("import", source, "--sql-database", name, *at(c.nodes[0]))
    succeed("export", "--sqlite", copy, "--sql-database", name, *at(c.nodes[0]))
    with contextlib.closing(sqlite3.connect(copy)) as db:
        assert db.execute("SELECT n FROM t").fetchall() == [(17,)]
    other, empty = c.key_in(0, "tenant"), c.key_in(1, "empty")
    refuse("more than --max-bytes", "database", "create", other, "--from", name, "--max-bytes", 4096, *at(c.nodes[0]))
    refuse("absent", "database", "create", other, "--from", "absent", *at(c.nodes[0]))
    succeed("database", "create", other, "--from", name, *at(c.nodes[0]))
    assert succeed("sql", "--sql-database", other, "SELECT n FROM t", *at(c.nodes[1])).split() == ["17"]
    refuse("exists", "database", "create", other, "--from", name, *at(c.nodes[0]))
    c.call("SQL.DATABASE", "CREATE", empty)
    succeed("database", "create", "empty-too", "--from", empty, *at(c.nodes[0]))


def test_a_repaired_node_rejoins_its_shard():
    c = two_shards()
    key, learner = c.key_in(1), c.add_idle("b")
    c.call("SET", key, 1)
    c.assign([learner], 1)
    learner.kill()
    succeed("repair", "--dir", learner.dir, "--from-peers", "--yes")
    learner.start().wait_ready()
    assert learner.info("shards")["shard"] == "1" and learner.call("GET", key) == b"1"


def count_in_turn(node, keys, stop):
    """At any instant, the first counter equals the second or exceeds it by one."""
    conn = node.conn()
    while not stop.is_set():
        for key in keys:
            conn.call("INCR", key)


def saved_number(path, key):
    return int(succeed("sql", path, "--raw", f"SELECT value FROM strings WHERE key = '{key}'").split()[-1])


@functools.cache
def backups():
    """Three backups that were made during writes, with the counters before each."""
    c, stop, made = two_shards(), threading.Event(), []
    c.counters = [c.key_in(shard, "counter") for shard in (0, 1)]
    c.lease, c.leased = c.call("HF.LEASE", "GRANT", 600000), c.key_in(1, "leased")
    c.samples = [Sample(c.nodes[0], name_in(c, shard)) for shard in (0, 1)]
    c.call("SET", c.leased, 1)
    c.call("HF.LEASE", "ATTACH", c.lease, c.leased)
    c.call("ACL", "SETUSER", "saved", "on", ">p", "~*", "+@all")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(count_in_turn, c.nodes[0], c.counters, stop)
        try:
            for i in range(3):
                before = int(wait_for("a write", lambda: c.call("GET", c.counters[1])))
                path = os.path.join(c.dir, f"backup{i}")
                assert len(json.loads(succeed("backup", "--out", path, "--json", *at(c.nodes[i % 2])))["shards"]) == 2
                made.append((path, before))
        finally:
            stop.set()
        writer.result()
    return made


def test_a_backup_is_one_instant():
    c = two_shards()
    for path, before in backups():
        assert sorted(os.listdir(path)) == ["manifest", "shard-0.zst", "shard-1.zst"]
        assert "is sound" in succeed("backup", "verify", path)
        first, second = (saved_number(f"{path}/shard-{shard}.zst", key) for shard, key in enumerate(c.counters))
        assert before <= second <= first <= second + 1, (before, first, second)
    refuse("backup0", "backup", "--out", backups()[0][0], "--force", *at(c.nodes[0]))


def test_all_shards_are_exported():
    c, (path, _) = two_shards(), backups()[-1]
    folder = os.path.join(c.dir, "exports")
    os.mkdir(folder)
    with Cluster(1) as single:
        for name, words in ("saved", [path]), ("running", at(c.nodes[1])):
            result = json.loads(succeed("export", *words, "--rdb", f"{folder}/{name}", "--allow-loss", "--json"))
            assert (result["keys"], result["losses"]["leases"]) == (c.call("DBSIZE"), 1), result
            single.leader().call("FLUSHALL")
            succeed("import", f"{folder}/{name}", "--keys", *at(single.leader()))
            assert [int(single.leader().call("GET", key)) for key in c.counters] == [
                saved_number(f"{path}/shard-{shard}.zst", key) if name == "saved" else int(c.call("GET", key))
                for shard, key in enumerate(c.counters)]
    assert sorted(os.listdir(folder)) == ["running", "saved"] and len(os.listdir(path)) == 3


def test_a_backup_is_restored_on_one_machine():
    old, (path, _) = two_shards(), backups()[-1]
    c = Machines(1, processes=3)
    machine = c.machines[0]
    succeed("restore", path, "--dir", machine.dir, "--name", "a", "--peer-address", f"127.0.0.1:{machine.peer_port}")
    with c:
        c.settle_shards(2)
        assert [[row["name"] for row in shard["nodes"]] for shard in c.listing()["shards"]] == [["a"], ["a-1"]]
        for shard, key in enumerate(old.counters):
            assert c.nodes[1 - shard].call("INCR", key) == saved_number(f"{path}/shard-{shard}.zst", key) + 1
        assert c.nodes[1].call("AUTH", "saved", "p") == "OK" and c.call("GET", old.leased) == b"1"
        c.call("HF.LEASE", "REVOKE", old.lease)
        wait_for("the leased key to be deleted", lambda: c.call("GET", old.leased) is None)
        c.split(parent=1)
        for sample in old.samples:
            sample.check_writable(c.nodes[2])
        succeed("backup", "--out", os.path.join(c.dir, "again"), *at(c.nodes[2]))
        succeed("backup", "verify", os.path.join(c.dir, "again"))


def test_a_backup_is_divided_among_machines():
    old, (path, _) = two_shards(), backups()[-1]
    c = Machines(1, processes=1, room=2, extra=["--no-leader-timeout", "300"])

    def restore(machine, shards, *words):
        return succeed("restore", path, "--only", shards, "--dir", machine.dir, "--name", machine.name,
                       "--peer-address", f"127.0.0.1:{machine.peer_port}", *words)

    first, key = c.machines[0], old.counters[1]
    os.makedirs(os.path.join(first.dir, "restore.db", "node-0"))  # as after a kill
    join = re.search(r"--join \S+ --restore-id \S+", restore(first, 0))[0].split()
    with c:
        assert [shard["state"] for shard in c.listing()["shards"]] == ["serving", "unreachable"]
        second, again = c.add_machine(start=False), c.add_machine(start=False)
        again.name = "a"
        again.extra += ["--name", "a"]
        for machine in second, again:
            restore(machine, 1, *join)
        again.start().nodes[0].wait_log("already has a node called a")
        again.kill()
        second.start()
        wait_for("the second shard", lambda: c.listing()["shards"][1]["leader"] == "b")
        value = wait_for("its slots", lambda: int(second.call("GET", key)))
        assert first.call("INCR", key) == value + 1 == saved_number(f"{path}/shard-1.zst", key) + 1
        assert second.call("GET", old.counters[0]) and first.call("ACL", "SETUSER", "later") == "OK"
        again.start().nodes[0].wait_log("shard 1 has already been restored")
        assert error_of(again.conn(), "INCR", key).startswith("NOLEADER")
        assert [row["name"] for row in c.listing()["shards"][1]["nodes"]] == ["b"]
    target = os.path.join(old.dir, "target")
    for text, words in [("shards 0 to 1", ["--only", "0-2"]), ("shards 0 to 1", ["--only", "x"]),
                        ("without shard 0, which", join), ("needs --name", ["--only", "1", *join]),
                        ("needs --name", ["--only", "1", "--name", "b", *join[:2]]),
                        ("hexadecimal", ["--restore-id", "monday"]), ("id 1", ["--only", "0", "--id", "2"]),
                        ("another one", ["--only", "1", "--name", "b", "--peer-address", join[1], *join])]:
        code, _, errors = tool("restore", path, "--dir", target, *words)
        assert code == 2 and text in errors and not os.path.exists(target), (words, code, errors)


def test_files_that_do_not_belong_together_are_refused():
    c, ((first, _), (second, _), _) = two_shards(), backups()
    mixed, target = os.path.join(c.dir, "mixed"), os.path.join(c.dir, "target")
    with open(f"{first}/manifest", "rb") as f:
        manifest = f.read()
    for name, source, text in [("shard-1.zst", f"{second}/shard-1.zst", "not at the restore point"),
                               ("shard-1.zst", f"{first}/shard-0.zst", "another shard"),
                               ("shard-1.zst", None, "shard-1.zst"), ("manifest", None, "incomplete"),
                               ("manifest", manifest[:-1], "damaged"), ("manifest", b"\xff" * 500, "damaged"),
                               ("manifest", manifest + b"partial, without shards 0,1\n", "damaged"),
                               ("manifest", manifest + b"partial, without shards 2\n", "damaged"),
                               ("manifest", manifest.replace(b"shards 2", b"shards 3"), "number of shards")]:
        shutil.copytree(first, mixed, dirs_exist_ok=True)
        os.remove(f"{mixed}/{name}")
        if isinstance(source, bytes):
            pathlib.Path(mixed, name).write_bytes(source)
        elif source:
            shutil.copy(source, f"{mixed}/{name}")
        refuse(text, "backup", "verify", mixed)
        refuse(text, "restore", mixed, "--dir", target)
        assert not os.path.exists(target)
    refuse("only shard 1", "restore", f"{first}/shard-1.zst", "--dir", target)
    refuse("not empty", "restore", first, "--dir", mixed)


def test_a_node_keeps_only_the_point_for_which_it_is_prepared():
    c = two_shards()
    first = c.nodes[0]
    assert "not kept" in error_of(first.conn(), "HF.BACKUP", "POINT", "START", 16, "RECORDS", "ALL")
    assert first.call("HF.BACKUP", "POINT", "PREPARE", 17) == "OK"
    assert "another backup" in error_of(first.conn(), "HF.BACKUP", "POINT", "PREPARE", 18)
    for shards in [], [2], [0, 1], [64], [-1], ["x"]:
        assert error_of(first.conn(), "HF.BACKUP", "POINT", "MAKE", 17, "WITHOUT", *shards).startswith("ERR")
    first.call("HF.BACKUP", "POINT", "CANCEL", 17)
    assert first.call("HF.BACKUP", "POINT", "MAKE", 17) == "OK"
    assert "not kept" in error_of(first.conn(), "HF.BACKUP", "POINT", "START", 17, "RECORDS", "ALL")


def test_a_backup_needs_all_shards():
    c = two_shards()
    path = os.path.join(c.dir, "partial")
    c.nodes[1].kill()
    refuse("shard 1 is unreachable", "backup", "--out", path, *at(c.nodes[0]))
    assert not os.path.exists(path)
    assert "shard 1 is unreachable" in error_of(c.nodes[0].conn(), "HF.BACKUP", "POINT", "MAKE", 19)
    c.nodes[1].start().wait_ready()


def check_partial_backup(c, dead):
    shards = [shard for shard in range(3) if shard != dead]
    node, keys = c.nodes[shards[0]], [c.counters[shard] for shard in shards]
    path, out, stop = os.path.join(c.dir, f"without{dead}"), os.path.join(c.dir, f"out{dead}"), threading.Event()
    pipeline(node.conn(), *(("SET", key, 1) for key in keys))
    c.nodes[dead].kill()
    refuse("--partial", "backup", "--out", path, *at(node))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(count_in_turn, node, keys, stop)
        try:
            result = json.loads(succeed("backup", "--partial", "--out", path, "--json", *at(node)))
        finally:
            stop.set()
        writer.result()
    assert result["partial"] and result["missing_shards"] == [dead]
    first, second = (saved_number(f"{path}/shard-{shard}.zst", key) for shard, key in zip(shards, keys))
    assert 1 <= second <= first <= second + 1, (first, second)
    assert [c.nodes[shard].counter("backup_last_seconds") for shard in shards] == [0, 0]
    c.nodes[dead].start().wait_ready()
    c.settle_shards(3)
    mark = f"partial backup, without shard {dead}"
    for words in [("backup", "verify", path), ("restore", path, "--dir", out), ("export", path, "--rdb", out),
                  ("import", path, *at(node)), ("import", path, "--shard", dead, *at(node))]:
        refuse(mark, *words)
    assert not os.path.exists(out) and mark in succeed("backup", "verify", "--partial", path)
    result = succeed("export", path, "--shard", shards[1], "--rdb", out, "--allow-loss", "--json")
    assert json.loads(result)["keys"] == 1
    node.call("DEL", keys[1])
    succeed("import", path, "--shard", shards[1], "--keys", *at(node))
    assert int(node.call("GET", keys[1])) == second


def test_a_partial_backup_is_one_instant_and_never_counts_as_whole():
    with Sharded(3, voters=1) as c:
        c.counters, whole = [c.key_in(shard) for shard in range(3)], os.path.join(c.dir, "whole")
        sample, untouched = (Sample(c.nodes[0], name_in(c, 2, prefix)) for prefix in "tu")
        for dead in 1, 0:
            check_partial_backup(c, dead)
        assert not json.loads(succeed("backup", "--partial", "--out", whole, "--json", *at(c.nodes[0])))["partial"]
        assert "is sound" in succeed("backup", "verify", whole) and c.nodes[2].counter("backup_last_seconds") > 0
        lost, saved = c.nodes[2], os.path.join(c.dir, "without0")
        assert succeed("sql", saved, "--shard", 2, "--tenant", sample.name, "--tmp", c.dir,
                       "SELECT count(*) FROM steps") == "2\n"
        succeed("tenant", "import", sample.name, saved, "--shard", 2, "--yes", *at(c.nodes[0]))
        sample.check(lost)
        lost.call("DEL", c.counters[2])
        lost.kill()
        shutil.rmtree(lost.dir)
        succeed("recover", "--shard", 2, "--from", saved, "--dir", lost.dir, "--name", lost.name, "--yes",
                "--peer-address", f"127.0.0.1:{lost.peer_port}", *at(c.nodes[0]))
        lost.start().wait_ready()
        assert int(wait_for("its slots", lambda: lost.call("GET", c.counters[2]))) == saved_number(
            f"{saved}/shard-2.zst", c.counters[2])
        untouched.check_writable(lost)


def test_one_shard_with_a_map_is_restored_and_recovered():
    with Sharded(1, voters=1, room=3) as c:
        first, learner, saved = c.nodes[0], c.add_idle("b"), os.path.join(c.dir, "saved")
        c.assign([learner], 0)
        c.retry("HF.SHARD", "PREFER", 0, "a")
        pipeline(first.conn(), *(("SET", f"key{i}", i) for i in range(20)))
        succeed("backup", "--out", saved, *at(first))
        learner.kill()
        first.kill()
        c.forget(learner)
        first.is_alone = True
        for words in ("recover", "--yes"), ("restore", saved, "--name", "a"):
            first.dir += "" if words[0] == "recover" else "-restored"
            succeed(*words, "--dir", first.dir, "--peer-address", f"127.0.0.1:{first.peer_port}")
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
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
