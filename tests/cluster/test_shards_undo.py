#!/usr/bin/env python3
"""The tools for the archive of a cluster with several shards: restore, log, import, sql, export and archive. The tests
share one cluster, which had one shard, then two, and now has three."""
import contextlib
import functools
import glob
import json
import os
import re
import shutil
import sqlite3
import types

from harness import SUITE, Cluster, Conn, ReplyError, at, run_tests, tool, wait_for
from replies import as_map, pipeline
from shards import Machines, Sharded, slot_of
from tool_runs import refuse, succeed

KEYS = [f"user:{i}" for i in range(60)]
PARTITIONS = 4


def run(*args):
    """A subcommand that asks the shared cluster, through a node of its last shard."""
    return succeed(*args, *at(cluster().nodes[-1]))


def log(*words):
    return [json.loads(line) for line in run("log", "--json", *words).splitlines()]


def values(node, keys=KEYS):
    return pipeline(node.conn(), *(("GET", key) for key in keys))


def records(node, topic):
    """For each partition: (offset, value)."""
    return [[(r[0], r[3]) for r in node.call("HF.FETCH", topic, p, "FIRST", "COUNT", 1000)[0][2]]
            for p in range(as_map(node.call("HF.TOPIC", "DESCRIBE", topic))["partitions"])]


def offsets(node, group):
    rows = map(as_map, node.call("HF.GROUP", "OFFSETS", group))
    return [(row["topic"], row["partition"], row["offset"]) for row in rows]


def produce(node, topic, n_partitions, label):
    """The values fill blocks, so that the partitions have segments."""
    pipeline(node.conn(), *(("HF.PRODUCE", topic, "PARTITION", p, "VALUE", f"{label} {p} {i}".ljust(2000))
                            for p in range(n_partitions) for i in range(4)))


def write_era(c, name):
    """Writes all keys and partitions, and returns what the cluster has then, with a time at which it is archived."""
    node = c.nodes[0]
    pipeline(node.conn(), *(("SET", key, name) for key in KEYS))
    produce(node, "events", PARTITIONS, name)
    node.call("SQL.EXEC", "DATABASE", c.tenant, f"INSERT INTO t VALUES ('{name}')")
    index = wait_for("the archive", lambda: node.call("HF.ARCHIVE", "SYNC"))
    wait_for("a base", lambda: as_map(node.call("HF.ARCHIVE", "STATUS"))["newest-index"] >= index)
    first = json.loads(succeed("archive", "list", c.archive, "--json"))["histories"][0]
    time = first["points"]["last_time"] if "points" in first else first["ranges"][-1]["last_time"]
    return types.SimpleNamespace(time=time, values=values(node), records=records(node, "events"))


@functools.cache
def cluster():
    c = SUITE.enter_context(Sharded(1, voters=1, room=2).with_kafka())
    c.archive = os.path.join(c.dir, "archive")
    c.tenant = next(name for name in (f"tenant{i}" for i in range(100)) if slot_of(name) >= 12288)  # ends in shard 2
    os.mkdir(c.archive)
    c.call("CONFIG", "SET", "archive-interval", 200, "topic-block-bytes", 4096)
    c.call("CONFIG", "SET", "archive", c.archive)
    c.call("HF.TOPIC", "CREATE", "events", "PARTITIONS", PARTITIONS)
    c.call("SQL.DATABASE", "CREATE", c.tenant)
    c.call("SQL.EXEC", "DATABASE", c.tenant, "CREATE TABLE t (era)")
    c.eras = [write_era(c, "one")]
    for parent, name in (0, "two"), (1, "three"):
        c.split(parent)
        c.eras.append(write_era(c, name))
    assert set(c.shards_of("events", PARTITIONS)) == {0, 1, 2}
    c.histories = [h["history"] for h in json.loads(succeed("archive", "list", c.archive, "--json"))["histories"]]
    return c


def copy_of_archive(name):
    """The heads go first, so that they name no object that the copy lacks."""
    c = cluster()
    path = os.path.join(c.dir, name)
    c.call("HF.ARCHIVE", "SYNC")
    for history in c.histories:
        os.makedirs(f"{path}/{history}")
        shutil.copy(f"{c.archive}/{history}/head", f"{path}/{history}")
    shutil.copytree(c.archive, path, ignore=shutil.ignore_patterns("head", ".partial"), dirs_exist_ok=True)
    return path


def restore(machine, source, *words):
    return succeed("restore", source, "--keep-archive", "--dir", machine.dir, "--name", machine.name, "--peer-address",
                   f"127.0.0.1:{machine.peer_port}", *words)


# ---- restore


def test_a_moment_between_two_splits_is_restored():
    old, new = cluster(), Machines(1, processes=2)
    era, archive = old.eras[1], copy_of_archive("for-restore")
    tokens = [old.call("HF.LOCK", old.key_in(shard, "lock"), 1000) for shard in range(3)]
    out = restore(new.machines[0], archive, "--at", era.time)
    assert "restored 2 of 2 shards" in out and f"restore point of {era.time}" in out, out
    with new:
        new.settle_shards(2)
        assert values(new.nodes[1]) == era.values
        assert records(new.nodes[0], "events") == era.records
        assert all(new.call("HF.LOCK", old.key_in(shard, "lock"), 1000) > tokens[shard] for shard in range(3))
        wait_for("its own point", lambda: new.call("HF.ARCHIVE", "SYNC"))
        # Both clusters now write to one destination.
        refuse("select one with --history", "restore", old.archive, "--dir", os.path.join(new.dir, "none"))
        new.call("SET", KEYS[0], "restored")
        new.call("DEL", KEYS[0])
        position = succeed("log", "--command", "del", *at(new.nodes[1])).split()[0]
        succeed("import", "--before", position, "--match", KEYS[0], *at(new.nodes[1]))
        assert new.call("GET", KEYS[0]) == b"restored" and not log("--key", KEYS[0], "--command", "del")
        own = [as_map(node.call("HF.ARCHIVE", "STATUS"))["history"] for node in new.nodes]
    for history, words, text in [(own[1], ["--force"], "--all-shards"), (own[0], ["--force"], "--all-shards"),
                                 (own[0], ["--all-shards"], "may still be running"),
                                 (old.histories[1], ["--all-shards", "--force"], "a shard of this cluster")]:
        refuse(text, "archive", "delete", "--history", history, *words, *at(old.nodes[0]))
    run("archive", "delete", "--history", own[1], "--all-shards", "--force")
    assert sorted(os.listdir(old.archive)) == sorted(old.histories)


def test_a_moment_before_the_first_split_is_one_shard():
    old, new = cluster(), Machines(1, processes=1)
    assert "restored the state at index" in restore(new.machines[0], old.archive, "--at", old.eras[0].time)
    assert not glob.glob(f"{new.machines[0].dir}/node-*")
    state, = glob.glob(f"{new.machines[0].dir}/state-*.db")
    assert succeed("sql", state, "SELECT count(*) FROM strings WHERE value = 'one'").split() == [str(len(KEYS))]
    refuse("had one at that moment", "restore", old.archive, "--at", old.eras[0].time, "--only", 0,
           "--dir", f"{new.dir}/none", code=2)
    shutil.rmtree(new.dir)


def test_machines_restore_the_same_point():
    c, archive = cluster(), copy_of_archive("for-machines")
    words = re.search(r"holdfast restore \S+ (--history \S+ --index \S+) .*(--join .*)",
                      succeed("restore", archive, "--only", 0, "--dir", f"{c.dir}/first"))
    out = succeed("restore", archive, "--only", "1-2", "--dir", f"{c.dir}/second", "--name", "b", "--peer-address",
                  "127.0.0.1:17400", "--topics-dir", f"{c.dir}/topics", *words[1].split(), *words[2].split())
    assert "restored 2 of 3 shards" in out
    assert glob.glob(f"{c.dir}/topics/*.seg") and glob.glob(f"{c.dir}/topics/node-1/*.seg")
    assert not glob.glob(f"{c.dir}/second/restore.db*")


# ---- reading


def test_the_log_merges_the_shards():
    c = cluster()
    keys = [c.key_in(shard, "logged") for shard in (2, 0, 1, 2)]
    for i, key in enumerate(keys):
        c.call("SET", key, i)
        c.call("HF.ARCHIVE", "SYNC")  # so that the times differ
    c.call("ACL", "SETUSER", "logged")
    lines = log("--key", "logged*")
    assert [(line["shard"], line["command"][2]) for line in lines] == [(2, "0"), (0, "1"), (1, "2"), (2, "3")]
    assert all(line["position"].startswith(f"{line['shard']}:{line['index']}.") for line in lines)
    assert run("log", "--key", "logged*").split()[0] == lines[0]["position"]
    assert log("--key", "logged*", "--shard", 2) == [lines[0], lines[3]]
    assert log("--key", "logged*", "--history", c.histories[2]) == [lines[0], lines[3]]
    assert log("--key", "logged*", "--from", lines[1]["position"], "--to", lines[2]["position"]) == lines[1:3]
    assert [(e["position"], e["effect"]) for e in log("--key", "logged*", "--effects")] == [
        (line["position"], "changed" if line is lines[3] else "created") for line in lines]
    assert [line["shard"] for line in log("--command", "acl setuser") if "logged" in line["command"]] == [0]
    assert {line["shard"] for line in log("--topic", "events")} == {0, 1, 2}
    refuse("no history of shard 3", "log", c.archive, "--shard", 3)


def test_sql_and_export_choose_their_shards():
    c = cluster()
    query = "SELECT count(*) FROM strings WHERE key LIKE 'user:%'"
    refuse("shard 2  slots 12288-16383", "sql", c.archive, "--at", c.eras[2].time, query, code=2)
    refuse("did not exist", "sql", c.archive, "--at", c.eras[1].time, "--shard", 2, query)
    assert succeed("sql", c.archive, "--at", c.eras[0].time, query).split() == [str(len(KEYS))]
    rows = succeed("sql", c.archive, "--at", c.eras[1].time, "--sql-database", c.tenant, "SELECT era FROM t")
    assert rows.split() == ["one", "two"]
    # At the fork, the parent still has all keys.
    fork = json.loads(run("archive", "list", "--json", "--shard", 1))["histories"][0]["fork_index"]
    counts = [int(succeed("sql", c.archive, "--index", f"0:{fork}", "--shard", shard, query)) for shard in (0, 1)]
    assert counts == [sum((slot_of(key) >= 8192) == upper for key in KEYS) for upper in (False, True)]
    result = succeed("export", c.archive, "--at", c.eras[2].time, "--rdb", f"{c.dir}/all.rdb", "--allow-loss", "--json")
    assert json.loads(result)["keys"] == len(KEYS)
    succeed("export", c.archive, "--at", c.eras[2].time, "--sqlite", f"{c.dir}/tenant.db", "--sql-database", c.tenant)
    with contextlib.closing(sqlite3.connect(f"{c.dir}/tenant.db")) as db:
        assert db.execute("SELECT count(*) FROM t").fetchone() == (3,)
    assert succeed("database", "list", "tenant*", c.archive, "--index", f"0:{fork}").count(c.tenant) == 1


def test_the_archive_is_verified():
    c, archive = cluster(), copy_of_archive("damaged")
    result = json.loads(succeed("archive", "verify", archive, "--json"))["histories"]
    assert [h["shard"] for h in result] == [0, 1, 2] and result[0]["points"] >= 2
    shutil.rmtree(f"{archive}/{c.histories[2]}")
    refuse("of shard 2, which is missing", "archive", "verify", archive, "--shard", 0)
    refuse("lacks the history", "import", archive, "--at", c.eras[2].time, "--dry-run", *at(c.nodes[0]))
    code, out, errors = tool("restore", archive, "--dir", f"{c.dir}/older")
    assert code == 0 and "restored 2 of 2 shards" in out and "later restore points cannot be used" in errors, errors


# ---- undo


def test_a_flush_is_undone():
    c = cluster()
    late = c.key_in(1, "late")
    for node in c.nodes[0], c.nodes[2]:  # as a cluster client does, with a write in between
        assert Conn(node.cluster_port).call("FLUSHALL") == "OK"
    c.call("SET", late, "acknowledged")
    Conn(c.nodes[1].cluster_port).call("FLUSHALL")
    c.call("SET", KEYS[0], "newer")
    parts = log("--command", "flushall")
    assert sorted(part["shard"] for part in parts) == [0, 1, 2]
    run("import", "--keys", "--before", parts[0]["position"])
    assert values(c.nodes[0], [*KEYS, late]) == [b"newer", *c.eras[2].values[1:], b"acknowledged"]
    for era in c.eras:
        run("import", "--at", era.time, "--match", "user:*", "--existing", "replace")
        assert values(c.nodes[0]) == era.values


def test_tables_users_and_functions_are_put_back():
    c = cluster()
    c.call("ACL", "SETUSER", "ada", "on", ">secret", "~*", "+get")
    c.call("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
    run("sql", "CREATE TABLE customers (name); INSERT INTO customers VALUES ('ada')")
    c.call("ACL", "DELUSER", "ada")
    c.call("FUNCTION", "FLUSH")
    c.call("SQL.EXEC", "DROP TABLE customers")
    c.call("SQL.DATABASE", "DROP", c.tenant)
    run("import", "--users", "--functions", "--before", log("--command", "acl deluser")[-1]["position"])
    assert c.nodes[2].call("AUTH", "ada", "secret") == "OK" and c.nodes[1].call("FCALL", "one", 0) == 1
    run("import", "--table", "customers", "--before", log("--sql-database", "default")[-1]["position"])
    run("import", "--sql-database", c.tenant, "--before", log("--sql-database", c.tenant)[-1]["position"])
    run("database", "create", "early", "--from", c.tenant, "--at", c.eras[0].time)
    assert run("sql", "SELECT name FROM customers").split() == ["ada"]
    assert run("sql", "--sql-database", c.tenant, "SELECT era FROM t").split() == ["one", "two", "three"]
    assert run("sql", "--sql-database", "early", "SELECT era FROM t").split() == ["one"]


def delete_in_one_batch(c, topics):
    """Shard 1 receives the deletions late, and after another change of the same batch."""
    steps = [("CREATE", "filler"), ("DELETE", "filler"), *(("DELETE", topic) for topic in topics)]
    conns = [c.nodes[0].conn() for _ in steps]
    c.nodes[1].pause()
    try:
        for conn, (step, topic) in zip(conns, steps):
            conn.send("HF.TOPIC", step, topic)
            wait_for(step, lambda: (topic.encode() in c.nodes[0].call("HF.TOPIC", "LIST")) == (step == "CREATE"))
    finally:
        c.nodes[1].resume()
    assert not any(isinstance(conn.read(), ReplyError) for conn in conns)
    wait_for("a restore point", lambda: c.call("HF.ARCHIVE", "SYNC"))


def test_topics_and_groups_are_put_back():
    c, node = cluster(), cluster().nodes[0]
    tag = c.key_in(1, "tag")
    groups, topics = ["billing", f"{{{c.key_in(2)}}}audit"], {"orders": PARTITIONS, "orders-tagged": 2}
    c.call("HF.TOPIC", "CREATE", "orders", "PARTITIONS", PARTITIONS)
    c.call("HF.TOPIC", "CREATE", "orders-tagged", "PARTITIONS", 2, "SET", "placement.tag", tag)
    for topic, n in topics.items():
        produce(node, topic, n, topic)
        pipeline(node.conn(), *(("HF.GROUP", "COMMIT", group, topic, p, p + 1) for group in groups for p in range(n)))

    def contents():
        return [records(node, topic) for topic in topics], [sorted(offsets(node, group)) for group in groups]

    before = contents()
    run("backup", "--out", f"{c.dir}/backup")
    c.call("HF.GROUP", "DELETE", groups[1])
    position = log("--command", "hf.group delete")[-1]["position"]
    c.call("HF.GROUP", "COMMIT", groups[0], "orders", 1, 4)
    run("import", "--group", "*", "--before", position)
    assert contents() == before
    for source in ["--before"], [f"{c.dir}/backup/"]:
        delete_in_one_batch(c, topics)
        if source == ["--before"]:
            source.append(log("--topic", "orders", "--command", "hf.topic delete")[-1]["position"])
        run("import", "--topic", "orders*", *source)
        assert contents() == before
        assert as_map(as_map(c.call("HF.TOPIC", "DESCRIBE", "orders-tagged"))["settings"])["placement.tag"] == tag
    run("import", "--topic", "events", "--topic-prefix", "old.", "--at", c.eras[0].time)
    assert records(node, "old.events") == c.eras[0].records
    refuse("shards that the source lacks", "import", f"{c.dir}/backup/shard-1.zst", "--topic", "events",
           "--topic-prefix", "part.", *at(node))
    assert run("sql", f"{c.dir}/backup", "--sql-database", c.tenant, "SELECT count(*) FROM t").split() == ["3"]
    refuse("select one with --shard", "sql", f"{c.dir}/backup", "SELECT 1", code=2)

    new = Machines(1, processes=3)
    restore(new.machines[0], f"{c.dir}/backup", "--keep-offsets")
    with new:
        new.call("CONFIG", "SET", "archive", "")
        new.settle_shards(3)
        assert [records(new.nodes[2], topic) for topic in topics] == before[0]
        assert [sorted(offsets(new.nodes[1], group)) for group in groups] == before[1]


def test_topics_are_moved_from_kafka():
    c, tag = cluster(), cluster().key_in(2, "tag")
    with Cluster(1).with_kafka() as old:
        source, groups = old.leader(), ["moved", f"{{{tag}}}moved"]
        url, topics = f"kafka://127.0.0.1:{source.kafka_port}", {"moved": PARTITIONS, "moved-tagged": 2}
        source.call("HF.TOPIC", "CREATE", "moved", "PARTITIONS", PARTITIONS)
        source.call("HF.TOPIC", "CREATE", "moved-tagged", "PARTITIONS", 2, "SET", "placement.tag", tag)
        for topic, n in topics.items():
            produce(source, topic, n, topic)
            pipeline(source.conn(), *(("HF.GROUP", "COMMIT", group, topic, p, 2) for group in groups for p in range(n)))
        source.call("HF.TOPIC", "TRIM", "moved", 1, 1)
        run("import", url, "--cut-over", "--quiet")
        assert json.loads(run("import", url, "--verify", "--json", "--quiet"))["differences"] == 0
        assert all(records(c.nodes[0], topic) == records(source, topic) for topic in topics)
        assert all(sorted(offsets(c.nodes[0], group)) == sorted(offsets(source, group)) for group in groups)
    assert {as_map(p)["shard"] for p in c.call("HF.TOPIC", "OFFSETS", "moved-tagged")} == {2}
    produce(c.nodes[0], "moved", PARTITIONS, "open")
    assert [len(rs) for rs in records(c.nodes[0], "moved")] == [8, 7, 8, 8]


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
