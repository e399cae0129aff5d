#!/usr/bin/env python3
"""Tenants in `holdfast log`, in the procedures that undo a mistake, and in the tools that read a stored state."""
import contextlib
import functools
import json
import os
import pathlib
import sqlite3

from archives import Directory, start_archive
from harness import SUITE, Cluster, at, run_tests, tool, wait_for
from kafka_clients import Login
from kafka_wire import batch
from replies import pipeline
from shard_restores import backup, served
from shards import Sharded, slot_of
from tenant_sample import Sample
from tenants import create, login, name_in, name_with_slot, password_of, staged, switch
from tool_runs import refuse, succeed


@functools.cache
def archived():
    """Two shards. c.near and c.far precede the archive, and the split has moved the latter."""
    store = SUITE.enter_context(Directory())
    c = SUITE.enter_context(Sharded(1, voters=1, room=1).with_kafka())
    c.store, node = store, c.nodes[0]
    c.near, c.far = (Sample(node, name_with_slot(slots)) for slots in (range(8192), range(8192, 16384)))
    assert os.listdir(f"{node.dir}/topics"), "no records were sealed"
    start_archive(c, store)
    c.far.step(node)
    c.split()
    served(node, "HF.ARCHIVE", "SYNC")
    return c, node


def log(*options):
    c, node = archived()
    return [json.loads(line) for line in c.store.run("log", *at(node), "--json", *options).splitlines()]


def undo(*options):
    c, node = archived()
    c.store.run("import", *at(node), *options)


def test_the_log_names_the_tenant_of_every_sender():
    """R675"""
    c, node = archived()
    name, long_name = name_in(c, 1, "logged"), "u" * 255
    twin = name_with_slot({slot_of(name)}, "twin")
    for tenant in name, twin:
        create(node, tenant)
    own, other, admin = login(node, name), node.conn(), node.conn()
    node.call("ACL", "SETUSER", long_name, "on", "nopass", "~*", "+@all", f"tenant={name}")
    other.call("AUTH", long_name, "any")
    admin.call("HF.TENANT", "USE", name)
    realm, importer = staged(node, name)
    importer.call("DBSIZE")
    for conn in own, other, admin, importer, login(node, twin), node:
        conn.call("RPUSH", "a", "x")
    own.call("BLPOP", "a", 0)
    own.call("SQL.EXEC", "CREATE TABLE t(a)")
    pipeline(admin, ("MULTI",), ("SQL.EXEC", "INSERT INTO t VALUES (1)"), ("INCR", "n"), ("EXEC",))
    own.call("SQL.EXEC", "INSERT INTO hf_commands(words) VALUES (json_array('DEL', 'a'))")
    admin.call("SQL.DATABASE", "ALTER", "default", "RECURSIVETRIGGERS", "ON")
    own.call("HF.TOPIC", "CREATE", "events")
    assert Login(c.nodes[1], "PLAIN").enter(name, password_of(name)).produce("events", 0, batch([b"x"]))[0] == 0
    own.call("SET", "b", 1, "PX", 1)  # in the root, this key would belong to the other shard
    wait_for("the expiry", lambda: own.call("DBSIZE") == 1)
    own.call("FLUSHALL")
    switch(node, name, realm, importer)
    node.call("HF.TENANT", "DROP", name)

    assert [(line["user"], line.get("tenant")) for line in log("--key", "a", "--command", "rpush")] == [
        (name, name), (long_name[:254 - len(name)], name), ("default", name), ("default", name), (twin, twin),
        ("default", None)]
    lines = log("--tenant", name)
    assert [line["command"][1] for line in lines if "tenant" not in line] == ["CREATE", "STAGE", "SWITCH", "DROP"]
    assert [line["command"][0] for line in lines if line.get("tenant") == name] == [
        *["RPUSH"] * 4, "BLPOP", "SQL", "SQL", "INCR", "SQL", "DEL", "SQL.DATABASE", "HF.TOPIC", "HF.PRODUCE", "SET",
        "FLUSHALL", "HF.TENANT"], lines
    assert "~" not in str(lines) and twin not in str(lines), lines
    assert [line["command"][1] for line in log("--tenant", name, "--topic", "events")] == [
        "CREATE", "events", "SWITCH", "DROP"]
    assert [line["command"] for line in log("--root", "--key", "a", "--from", lines[0]["position"])] == [
        ["RPUSH", "a", "x"]]
    assert f' {name} {name}/db0 SQL "CREATE TABLE t(a)"' in c.store.run("log", c.store.url, "--sql-database", "default")
    assert [(line["tenant"], line["effect"]) for line in log("--tenant", name, "--effects", "--key", "b")][:3] == [
        (name, "created"), (name, "expired"), (name, "flushed")]
    assert [line["key"] for line in log("--root", "--effects", "--from", lines[0]["position"])] == ["a"]
    assert tool("log", c.store.url, "--root", "--tenant", name)[0] == 2


def test_each_mistake_is_undone_in_one_tenant():
    c, node = archived()
    conn, within = login(node, c.far.name), ("--tenant", c.far.name)
    conn.call("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)")
    for mistake, *options in [
            (("FLUSHALL",),),
            (("SET", "step1", "wrong"), "--match", "step?", "--existing", "replace"),
            (("FUNCTION", "FLUSH"), "--functions"),
            (("SQL.EXEC", "DROP TABLE steps"), "--table", "steps"),
            (("SQL.EXEC", "DELETE FROM steps WHERE n = 1"), "--table", "steps"),
            (("SQL.EXEC", "UPDATE steps SET note = n"), "--table", "steps", "--existing", "replace"),
            (("SQL.EXEC", "INSERT INTO steps VALUES (99, '')"), "--tables", "--existing", "replace"),
            (("HF.GROUP", "RESET", "group", "steps", "FIRST"), "--group", "group"),
            (("HF.TOPIC", "DELETE", "steps"), "--topic", "steps")]:
        conn.call(*mistake)
        before = ("--before", log(*within, "--command", mistake[0])[-1]["position"])
        undo(*within, *before, *options)
        c.far.check(node)
    assert conn.call("FCALL", "seven", 0) == 7
    undo(*within, *before, "--topic", "steps", "--topic-prefix", "old.", "--table", "steps", "--table-prefix", "old_")
    assert conn.call("SQL.QUERY", "SELECT count(*) FROM old_steps")[3] == [[c.far.steps]]
    assert conn.call("HF.FETCH", "old.steps", 0, 0)[0][2][0][3] == c.far.record(0)

    errors = c.store.tool("import", *at(node), *before, "--keys", "--functions", "--topic", "*", "--table", "*")[2]
    assert "the source has no such topic" in errors and "the source has no such table" in errors, errors
    assert node.call("KEYS", "step*") == node.call("HF.TOPIC", "LIST") == node.call("FUNCTION", "LIST") == []
    assert node.call("SQL.QUERY", "SELECT name FROM sqlite_schema")[3] == []
    c.near.check(node)


def test_a_drop_is_undone_from_its_position_in_shard_0():
    c, node = archived()
    sample = Sample(node, name_in(c, 1, "dropped"))
    node.call("HF.TENANT", "DROP", sample.name)
    position = log("--tenant", sample.name, "--command", "hf.tenant drop")[0]["position"]
    create(node, sample.name)
    c.store.run("tenant", "restore", sample.name, "--before", position, "--yes", *at(node))
    sample.check_writable(node)


def test_the_flush_of_a_tenant_is_no_part_of_that_of_the_root():
    """R676. Both shards have two flushes in quick succession, but the root's is the second in only one."""
    c, node = archived()
    names, key = [name_in(c, shard, "flushed") for shard in (0, 1)], c.key_in(1)
    for name in names:
        create(node, name)
    near, far = (login(node, name) for name in names)
    node.call("SET", key, "kept")
    for conn in near, node, far:
        conn.call("FLUSHDB")
    undo("--keys", "--before", log("--root", "--shard", 0, "--command", "flushdb")[-1]["position"])
    assert node.call("GET", key) == b"kept"


def test_sql_and_export_read_one_tenant():
    """R677"""
    c, node = archived()
    saved, own, out = backup(c, "saved"), f"{c.dir}/own", f"{c.dir}/out"
    within, note = ("--tenant", c.far.name), c.far.note(1).decode()
    succeed("tenant", "export", c.far.name, "--out", own, *at(node))
    before_split, files = ("--before", log(*within)[0]["position"]), os.listdir(c.store.scratch)
    query = "SELECT value, (SELECT count(*) FROM steps) FROM strings WHERE key = 'step1'"
    for source in c.store.url, saved, f"{saved}/shard-1.zst", own:
        assert c.store.run("sql", source, *within, query) == f"{note}|3\n"
    assert c.store.run("sql", c.store.url, *within, *before_split, query) == f"{note}|2\n"
    assert c.store.run("sql", saved, "--tenant", c.near.name, query) == f"{c.near.name} 1|2\n"
    assert c.store.run("sql", c.store.url, *before_split, "SELECT count(*) FROM keys") == "0\n"
    for option in "--rdb", "--out", "--sqlite":
        for source in (c.store.url, *before_split), (saved,):
            c.store.run("export", *source, *within, option, out, "--force", *["--allow-loss"] * (option == "--rdb"))
            content = pathlib.Path(out).read_bytes()
            assert c.far.note(1) in content and c.near.note(1) not in content, (option, source)
    with contextlib.closing(sqlite3.connect(out)) as db:
        assert db.execute("SELECT count(*) FROM steps").fetchall() == [(3,)]
    assert "no such tenant" in c.store.refused("sql", saved, "--tenant", "absent", query)
    assert "not in shard 0" in c.store.refused("sql", f"{saved}/shard-0.zst", *within, query)
    assert "no SQL database" in c.store.refused("sql", saved, *within, "--sql-database", "other", query)
    assert os.listdir(c.store.scratch) == files and "~" not in succeed("database", "list", "*", saved)
    c.store.run("archive", "verify", c.store.url)


def test_the_tools_for_whole_states_refuse_the_option():
    c, node = archived()
    url, absent = c.store.url, f"{c.dir}/absent"
    for words in [("backup", "--out", absent, *at(node)), ("backup", "verify", absent), ("check", *at(node)),
                  ("archive", "verify", url), ("archive", "list", url), ("database", "list", "*", url),
                  ("restore", url, "--dir", absent), ("inspect", "--dir", absent), ("recover", "--dir", absent),
                  ("recover", "--shard", 1, "--from", url, "--dir", absent, *at(node)), ("repair", "--dir", absent),
                  ("import", url, "--users", *at(node))]:
        code, _, errors = tool(*words, "--tenant", c.far.name)
        assert code == 2 and "--tenant" in errors, (words, code, errors)


def test_the_status_is_refused_with_the_login_of_a_tenant():
    c, node = archived()
    name = name_in(c, 0, "status")
    create(node, name)
    for words in ["status"], ["archive", "status"]:
        code, _, errors = tool(*words, "--user", name, "-a", password_of(name), *at(node))
        assert code != 0 and "belongs to a tenant" in errors, (words, code, errors)


def test_the_entries_of_a_stopped_node_are_read_and_discarded():
    with Cluster(1, extra=["--commit-interval", "60000"]) as c:
        node = c.nodes[0]
        sample = Sample(node, "acme")
        node.stop()
        assert json.loads(succeed("inspect", "--dir", node.dir, "--json"))["state"]["tenants"] == 1
        query = ("sql", node.state_file(), "--tmp", c.dir, "SELECT count(*) FROM steps")
        assert succeed(*query, "--tenant", "acme") == "2\n"
        refuse("no such table", *query)
        login(node.start().wait_ready(), "acme").call("FLUSHALL")
        node.kill()
        line = succeed("log", "--dir", node.dir, "--tenant", "acme", "--command", "flushall")
        assert line.endswith(" acme acme/db0 FLUSHALL\n"), line
        index = line.split(".")[0]
        assert line in succeed("recover", "--dir", node.dir, "--before", index, "--yes")
        assert succeed("log", f"{node.dir}/discarded-{index}", "--tenant", "acme") == line
        node.is_alone = True
        sample.check_writable(node.start().wait_ready())


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
