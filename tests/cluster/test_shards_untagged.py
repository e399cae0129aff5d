#!/usr/bin/env python3
"""The first split: its check, the setting shard-rules, and untagged keys that stay together. The tests with together()
share one cluster, which has a node for each of two shards.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_untagged.py [part of a test's name ...]"""
import contextlib
import functools
import json
import os

from harness import SUITE, Cluster, Conn, at, run_tests, tool, wait_for
from replies import as_map, error_of, pipeline
from shard_clients import EVENTS, SETS, clients, invalidation, tracking
from shard_restores import backup, lose, restore, served
from shards import Machines, Sharded, parse_slots, slot_of
from tool_runs import refuse, succeed

KEYS = [f"user:{i}" for i in range(20)]
FAR = next(key for key in KEYS if slot_of(key) >= 8192)
TENANT = next(name for name in (f"tenant{i}" for i in range(100)) if slot_of(name) >= 8192)
TAGGED = f"{{{TENANT}}}:x"
UNDECLARED = "redis.call('SET', 'a', 1) return redis.call('SET', ARGV[1], 1)"


def add_trigger(node, database, name, words):
    node.call("SQL.EXEC", "DATABASE", database, f"CREATE TABLE {name}(id)")
    node.call("SQL.EXEC", "DATABASE", database, f"CREATE TRIGGER {name} AFTER INSERT ON {name} BEGIN "
              f"INSERT INTO hf_commands(words) VALUES ({words}); END")


def transaction(node, *commands):
    with contextlib.closing(node.conn()) as conn:
        return pipeline(conn, ("MULTI",), *commands, ("EXEC",))[-1]


def recorded(node, choice):
    """{command: [(user, text)]} of what fails under this choice."""
    found = {}
    for row in map(as_map, node.call("HF.SHARD", "CHECK")):
        if row[f"fails-{choice}"]:
            found.setdefault(row["command"], []).extend((e[1].decode(), e[3].decode()) for e in row["examples"])
    return found


def measured_slots(node, choice):
    cursor, slots = b"", set()
    while True:
        cursor, pairs = node.call("HF.SHARD", "SIZES", cursor, choice)
        slots.update(pairs[::2])
        if not cursor:
            return slots


def prepare(node):
    node.call("HF.TOPIC", "CREATE", "near", "SET", "placement.tag", "default")
    node.call("HF.TOPIC", "CREATE", "wide", "PARTITIONS", 2)
    add_trigger(node, "default", "orders", "json_array('INCR', 'orders:' || new.id)")


def check_rules_of_together(node):
    assert node.call("MSET", "a", 1, "b", 2, "{default}c", 3) == "OK"
    assert node.call("EVAL", UNDECLARED, 0, "b") == node.call("EVAL", UNDECLARED, 1, "c", "{default}c") == "OK"
    replies = transaction(node, ("INCR", "a"), ("INCR", "b"), ("SQL.EXEC", "INSERT INTO orders VALUES (1)"),
                          ("HF.PRODUCE", "near", "VALUE", 1), ("HF.GROUP", "COMMIT", "billing", "near", 0, 1),
                          ("EVAL", "return redis.call('HF.PRODUCE', 'near', 'VALUE', 2)", 0))
    assert isinstance(replies, list) and not any(isinstance(r, Exception) for r in replies), replies
    for words in ("MGET", "a", "{a}"), ("EVAL", UNDECLARED, 0, TAGGED), ("HF.FETCH", "wide", 0, 0, 1, 0):
        assert error_of(node, *words).startswith("CROSSSLOT"), words
    assert "CROSSSLOT" in str(transaction(node, ("INCR", "a"), ("HF.PRODUCE", "wide", "VALUE", 1)))
    assert node.call("GET", "a") == b"2"
    assert error_of(node, "HF.PRODUCE", "absent", "VALUE", 1).startswith("NOTOPIC")
    for words in ("SWAPDB", 0, 1), ("HF.WATCH", "a"):
        assert "several shards" in error_of(node, *words)
    assert as_map(node.call("HF.TOPIC", "DESCRIBE", "wide"))["partitions"] == 2


# ---- one shard

def test_one_shard_enforces_the_rules_of_several():
    with Cluster(1) as c:
        node = c.node(1)
        prepare(node)
        node.call("CONFIG", "SET", "shard-rules", "together")
        check_rules_of_together(node)
        node.call("CONFIG", "SET", "shard-rules", "spread")
        node.stop()
        node.start().wait_ready()
        commands = ("MGET", "a", "b"), ("EVAL", UNDECLARED, 0, "b"), ("SQL.EXEC", "INSERT INTO orders VALUES (1)")
        for words in commands:
            assert error_of(node, *words).startswith("CROSSSLOT"), words
        assert node.call("MGET", "a", "{a}") == [b"2", None]
        node.call("CONFIG", "SET", "shard-rules", "off")
        for words in commands:
            node.call(*words)


def test_one_shard_divides_commands_under_the_rules():
    with Cluster(1) as c, contextlib.closing(c.node(1).conn()) as conn:
        conn.call("CONFIG", "SET", "cross-slot", "parts")
        session = conn.call("HF.SESSION", "OPEN")
        for number, choice in enumerate(("spread", "together"), 1):
            conn.call("CONFIG", "SET", "shard-rules", choice)
            assert pipeline(conn, ("MSET", "a", 1, TAGGED, 2), ("MGET", TAGGED, "b", "a"), ("DEL", "a", TAGGED),
                            ("GET", "a")) == ["OK", [b"2", None, b"1"], 2, None]
            assert error_of(conn, "MSETNX", "a", 1, TAGGED, 2).startswith("CROSSSLOT")
            assert conn.call("HF.ONCE", session, number, "INCR", "n") == number
            assert conn.call("EVALSHA", conn.call("SCRIPT", "LOAD", "return 1"), 1, TAGGED) == 1
            with clients() as connect:
                connect(c.node(1), ("SSUBSCRIBE", "a", TAGGED))
                cache = connect(c.node(1), tracking(), ("MGET", "a", TAGGED))
                conn.call("SET", TAGGED, 1)
                assert cache.read() == invalidation(TAGGED)
        assert {row["command"]: row["divisible"] for row in map(as_map, conn.call("HF.SHARD", "CHECK"))} == {
            "mset": 1, "mget": 1, "del": 1, "msetnx": 0}


def test_the_record_survives_a_restart_with_processes():
    c = Machines(1, processes=2)
    machine = c.machines[0]
    with c:
        machine.stop()
        extra, machine.extra = machine.extra, ["--name", machine.name]
        machine.start(wait=False).wait_ready()
        for command in "mget", "del":  # the first restart adds the setting
            machine.call(command, "x", "y")
            machine.stop()
            machine.extra = extra
            machine.start().wait_ready()
        assert recorded(machine, "spread") == dict.fromkeys(("mget", "del"), [("default", "key x and key y")])


def test_the_record_is_bounded_and_survives_a_crash():
    with Cluster(1) as c:
        node = c.node(1)
        prepare(node)
        for i in range(6):
            node.call("ACL", "SETUSER", f"u{i}", "on", ">pw", "~*", "+@all")
            pipeline(node.conn(), ("AUTH", f"u{i}", "pw"), ("DEL", "a", "k" * 1000))
        node.call("MGET", "a", "{a}")
        node.call("EVAL", UNDECLARED, 0, "{t}")
        node.call("SQL.EXEC", "INSERT INTO orders VALUES (1)")
        transaction(node, ("INCR", "a"), ("INCR", "b"), ("HF.PRODUCE", "wide", "VALUE", 1))
        wait_for("the topic's definition", lambda: "exec" in recorded(node, "together"))
        node.call("SWAPDB", 1, 2)

        def is_saved():
            with open(os.path.join(node.dir, "split-check"), "rb") as f:
                return b"swapdb" in f.read()
        wait_for("the file", is_saved)
        node.kill()
        node.start().wait_ready()
        assert recorded(node, "spread") == {
            "del": [(f"u{i}", "key a and key " + "k" * 64) for i in range(4)],
            "script": [("default", "key a (declared: none)")], "exec": [("default", "key a and key b")],
            "trigger": [("default", "key orders:1 (database: default)")], "swapdb": [("default", "command swapdb")]}
        assert recorded(node, "together") == {
            "mget": [("default", "key a and key {a}")], "script": [("default", "key {t} (declared: none)")],
            "exec": [("default", "key a and topic wide")], "swapdb": [("default", "command swapdb")]}
        with contextlib.closing(node.conn()) as watcher:
            watcher.call("HF.WATCH", "config")
            assert recorded(node, "together")["hf.watch"] == [("default", "config")]
            node.call("CONFIG", "RESETSTAT")
        node.stop()
        node.start().wait_ready()
        assert recorded(node, "spread") == {"hf.watch": [("default", "an open connection")]}


def test_the_tool_reports_what_fails_under_the_chosen_option():
    with Machines(3, processes=2) as c:
        node, s = c.named("a"), at(c.named("a"))
        c.wait_idle(3)
        prepare(node)
        node.call("SQL.DATABASE", "CREATE", TENANT)
        add_trigger(node, TENANT, "good", f"json_array('INCR', '{TAGGED}' || max(new.id, 0))")
        add_trigger(node, TENANT, "vague", "json_array('INCR', '{' || new.id || '}')")
        add_trigger(node, TENANT, "bad", """'["INCR", "total"]'""")
        add_trigger(node, "default", "good", "json_array('HF.PRODUCE', 'near', 'VALUE', new.id)")
        add_trigger(node, "default", "bad", "json_array('HF.PRODUCE', 'wide', 'VALUE', new.id)")
        c.named("b").call("MGET", "x", "y")
        errors = refuse("", "rebalance", "--shards", 2, *s)
        for text in "user default: key x and key y", "default.orders: key orders:?", "Add --untagged together":
            assert text in errors, errors
        errors = refuse("", "rebalance", "--shards", 2, "--untagged", "together", *s)
        for text in f"{TENANT}.bad: key total", "default.bad: topic wide", f"{TENANT}.vague":
            assert text in errors, errors
        assert not any(text in errors for text in ("mget", "orders", "good")), errors
        refuse("requires --shards", "rebalance", "--untagged", "together", *s)
        assert tool("rebalance", "--untagged", "apart", *s)[0] == 2
        for database in "default", TENANT:
            node.call("SQL.EXEC", "DATABASE", database, "DROP TRIGGER bad")
        split = ("shard", "split", "--tag", "default", "--to", "a,b,c", "--untagged", "together", *s)
        succeed(*split, "--dry-run")
        assert c.listing()["untagged"] == "spread"
        succeed(*split)
        assert parse_slots(c.listing()["shards"][0]["slots"]) == [0, slot_of("default")]
        assert "Nothing to do" in succeed(*split)
        refuse("cannot be changed", "rebalance", "--untagged", "spread", *s)
        assert [json.loads(succeed("shard", "find", key, "--json", *s))["shard"] for key in (FAR, TAGGED)] == [0, 1]
        for member in c.nodes:  # also followers, whose MOVED would name a slot of the other shard
            assert Conn(member.cluster_port).call("MGET", FAR, "x") == [None, None]
        check_rules_of_together(c.named("b-1"))
        c.same_digests()


def test_rebalance_keeps_untagged_keys_together_and_accepts_divided_commands():
    with Machines(3, processes=2) as c:
        node = c.named("a")
        split = ("rebalance", "--shards", 2, "--untagged", "together", *at(node))
        c.wait_idle(3)
        prepare(node)
        node.call("CONFIG", "SET", "cross-slot", "parts")
        node.call("MSET", *(word for key in (*KEYS, TAGGED) for word in (key, "old")))
        node.call("CONFIG", "SET", "cross-slot", "refuse")
        refuse("Run CONFIG SET cross-slot parts", *split)
        node.call("CONFIG", "SET", "cross-slot", "parts")
        assert {slot_of(FAR), slot_of("default")} <= measured_slots(node, "spread")
        assert measured_slots(node, "together") & {0, slot_of(FAR), slot_of("default")} == {0}
        assert "spread or together" in error_of(node, "HF.SHARD", "SIZES", "", "apart")
        code, out, errors = tool(*split)
        assert code == 0 and "spread evenly" not in errors, (out, errors)
        assert [shard["keys"] for shard in c.listing()["shards"]] == [len(KEYS), 1]
        assert c.named("b-1").call("MGET", *KEYS, TAGGED) == [b"old"] * (len(KEYS) + 1)


# ---- two shards

@functools.cache
def together():
    c = SUITE.enter_context(Sharded(1, voters=1, room=1, extra=EVENTS))
    c.archive = os.path.join(c.dir, "archive")
    os.mkdir(c.archive)
    c.call("CONFIG", "SET", "archive-interval", 200, "archive", c.archive)
    prepare(c)
    c.call("SQL.DATABASE", "CREATE", TENANT)
    c.call("SQL.EXEC", "DATABASE", TENANT, "CREATE TABLE t AS SELECT 7")
    c.call("MSET", *(word for key in (*KEYS, TAGGED) for word in (key, "old")))
    c.call("HF.SHARD", "UNTAGGED", "TOGETHER")
    assert "stays with the untagged keys" in error_of(c, "HF.SHARD", "SPLIT", 0, "4096-8191", "a-1")
    with contextlib.closing(c.nodes[0].conn()) as worker:
        worker.send("BLPOP", "high", "low", 0)
        c.split()
        c.nodes[1].call("RPUSH", "low", "job")
        assert worker.read() == [b"low", b"job"]
    assert [shard["keys"] for shard in c.listing()["shards"]] == [len(KEYS), 1]
    return c


def check_data(node):
    assert node.call("MGET", *KEYS) == [b"old"] * len(KEYS) and node.call("GET", TAGGED) == b"old"
    assert len(node.call("KEYS", "user:*")) == len(KEYS)
    assert len(node.call("SCAN", 0, "MATCH", "user:*", "COUNT", 1000)[1]) == len(KEYS)
    assert node.call("SQL.QUERY", "DATABASE", TENANT, "SELECT * FROM t")[3] == [[7]]


def test_untagged_keys_share_a_slot_after_the_split():
    c = together()
    for node in c.nodes:
        check_data(node)
        check_rules_of_together(node)
    assert "cannot change" in error_of(c, "HF.SHARD", "UNTAGGED", "SPREAD")
    assert "one shard" in error_of(c, "CONFIG", "SET", "shard-rules", "spread")


def test_the_cluster_port_forwards_untagged_keys():
    first, second = (Conn(node.cluster_port) for node in together().nodes)
    assert first.call("GET", FAR) == second.call("GET", FAR) == b"old"
    assert pipeline(second, ("WATCH", FAR), ("MULTI",), ("SET", FAR, "old"), ("EXEC",))[-1] == ["OK"]
    assert error_of(first, "GET", TAGGED).startswith(f"MOVED {slot_of(TAGGED)} ")
    assert second.call("CLUSTER", "KEYSLOT", FAR) == slot_of(FAR)
    pipeline(second, ("HELLO", 3))
    for command in "SSUBSCRIBE", "HF.WATCH":
        assert error_of(second, command, FAR).startswith("MOVED 0 ")
    second.call("CLIENT", "TRACKING", "ON")
    assert error_of(second, "GET", FAR).startswith("MOVED 0 ")


def test_events_and_tracking_follow_untagged_keys_and_parts():
    c = together()
    c.call("CONFIG", "SET", "cross-slot", "parts")
    for node in c.nodes:
        with clients() as connect:
            events = connect(node, ("SUBSCRIBE", SETS))
            single = connect(node, tracking(), ("GET", FAR), ("GET", TAGGED))
            divided = connect(node, tracking(), ("MGET", FAR, TAGGED, KEYS[-1]))
            for key in FAR, TAGGED:
                node.call("SET", key, "old")
                assert events.read()[2] == key.encode()
                assert single.read() == divided.read() == invalidation(key)
            assert all(conn.call("PING") == "PONG" for conn in (events, single, divided))
    c.call("CONFIG", "SET", "cross-slot", "refuse")


def test_a_deleted_key_is_put_back_from_the_archive():
    c = together()
    s = at(c.nodes[1])
    wait_for("a restore point", lambda: c.call("HF.ARCHIVE", "SYNC"))
    c.call("DEL", FAR)
    position = succeed("log", "--key", FAR, "--command", "del", *s).split()[0]
    succeed("import", "--before", position, "--match", FAR, *s)
    check_data(c.nodes[1])


def test_backups_and_recoveries_keep_the_choice():
    c = together()
    s, path, large = at(c.nodes[1]), f"{c.dir}/backup", ("large", TAGGED + "large")
    for key in large:  # such a value is imported under a temporary name
        c.call("SET", key, os.urandom(1100_000))
    n_keys = c.call("DBSIZE")
    succeed("backup", "--out", path, *s)
    assert json.loads(succeed("export", path, "--rdb", f"{c.dir}/all.rdb", "--allow-loss", "--json"))["keys"] == n_keys
    c.nodes[1].call("FLUSHDB")
    succeed("import", path, "--match", FAR, *s)
    assert c.call("KEYS", "*") == [FAR.encode()]
    succeed("import", path, "--match", "*", *s)
    assert c.call("DBSIZE") == n_keys
    new = Machines(1, processes=2)
    machine = new.machines[0]
    succeed("restore", path, "--dir", machine.dir, "--name", machine.name, "--peer-address",
            f"127.0.0.1:{machine.peer_port}")
    with new:
        new.settle_shards(2)
        check_data(new.nodes[1])
    c.nodes[0].stop()
    succeed("recover", "--dir", c.nodes[0].dir, "--shards", 2, "--yes")
    c.nodes[0].start()
    wait_for("shard 0 to serve", lambda: c.nodes[1].call("GET", FAR))
    c.settle_shards(2)
    check_data(c.nodes[1])


def test_one_shard_is_restored_with_the_choice():
    with Sharded(1, voters=1, room=1) as c:
        c.call("SQL.DATABASE", "CREATE", TENANT)
        c.call("SQL.EXEC", "DATABASE", TENANT, "CREATE TABLE t AS SELECT 7")
        c.call("MSET", *(word for key in (*KEYS, TAGGED) for word in (key, "old")))
        before_choice = backup(c, "single")
        c.call("HF.SHARD", "UNTAGGED", "TOGETHER")
        c.split()
        for source in backup(c, "both"), before_choice:
            for shard, node in enumerate(c.nodes):
                lose(node)
                restore(node, shard, source, c.nodes[1 - shard]).start()
                assert [served(node, "GET", key) for key in (FAR, TAGGED)] == [b"old"] * 2
                c.settle_shards(2)
                assert [row["keys"] for row in c.listing()["shards"]] == [len(KEYS), 1]
                check_data(node)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
