#!/usr/bin/env python3
"""HF.PRODUCE, HF.FETCH, HF.TOPIC, HF.GROUP and the subcommands for topics with several shards, before, during and after
splits. The tests share one cluster with a node for each shard, and run in order.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_topic_commands.py [part of a test's name ...]"""
import contextlib
import itertools
import json
import os
import subprocess
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import HOLDFAST, PATIENCE, Remote, at, run_tests, tool, wait_for  # noqa: E402
from replies import outcomes  # noqa: E402
from shards import Sharded, decoded, partition_slot, slot_of  # noqa: E402

RANGES = ((1, 8191), (8192, 12287), (12288, 16383))  # of each shard after both splits
TRIGGER = ("CREATE TRIGGER {0} AFTER INSERT ON {0} BEGIN "
           "INSERT INTO hf_commands(words) VALUES (json_array('HF.PRODUCE', '{1}', 'VALUE', 'trigger')); END")
SCRIPT = "redis.call('INCR', KEYS[1]) return redis.pcall('HF.PRODUCE', ARGV[1], 'VALUE', 'script')"


def name_in(shard, prefix):
    names = (f"{prefix}{i}" for i in itertools.count())
    return next(name for name in names if RANGES[shard][0] <= slot_of(name) <= RANGES[shard][1])


def shard_of(topic, partition):
    return next(shard for shard, (_, last) in enumerate(RANGES) if partition_slot(topic, partition) <= last)


def converse(server, *commands):
    with contextlib.closing(server.conn()) as conn:
        return outcomes(conn, *commands)


def ask(server, *command):
    """The reply in RESP3, or the text of the error."""
    return decoded(converse(server, ("HELLO", 3), command)[1])


def ends(node, topic):
    return [row["end"] for row in ask(node, "HF.TOPIC", "OFFSETS", topic)]


def crossings(node):
    return {name[len("cross_slot_"):]: int(n) for name, n in node.info("shards").items() if name.startswith("cross_")}


def run(node, *args, text=None):
    done = subprocess.run([HOLDFAST, args[0], *at(node), *map(str, args[1:])], input=text, capture_output=True,
                          text=True, timeout=4 * PATIENCE, check=False)
    assert done.returncode == 0, (args, done.stderr)
    return done.stdout


def assert_in_order(lines, n):
    """Lines of `consume --json`, whose values are the numbers below n."""
    rows = [json.loads(line) for line in lines]
    assert sorted(int(row["value"]) for row in rows) == list(range(n))
    for partition in {row["partition"] for row in rows}:
        numbers = [int(row["value"]) for row in rows if row["partition"] == partition]
        assert numbers == sorted(numbers), partition


class Repeater(threading.Thread):
    """Calls step(0), step(1) and so on until finish(), which returns their number."""

    def __init__(self, step):
        super().__init__(daemon=True)
        self.step, self.rounds, self.is_over, self.failure = step, 0, False, None
        self.start()

    def run(self):
        try:
            while not self.is_over:
                self.step(self.rounds)
                self.rounds += 1
        except (AssertionError, OSError) as e:
            self.failure = e

    def finish(self):
        rounds = self.rounds
        wait_for("two more rounds", lambda: self.rounds > rounds + 1 or self.failure)
        self.is_over = True
        self.join()
        assert self.failure is None, self.failure
        return self.rounds


class World:
    """The cluster, which a test can ask to have at least some number of shards."""

    def __init__(self, stack):
        self.c = stack.enter_context(Sharded(1, 1, ["--no-leader-timeout", "30000"], 2).with_kafka())
        self.nodes = [self.c.nodes[0]]

    def learner(self):
        node = self.c.add_idle("bc"[len(self.nodes) - 1])
        self.c.assign([node], len(self.nodes) - 1)
        return node

    def split(self, child):
        parent = len(self.nodes) - 1
        self.c.retry("HF.SHARD", "SPLIT", parent, ("8192-16383", "12288-16383")[parent], child.name)
        self.c.settle_shards(parent + 2)
        self.nodes.append(child)
        for node in self.nodes:
            wait_for("the new map", lambda node=node: int(node.info("shards")["shards"]) == len(self.nodes))

    def with_shards(self, n):
        while len(self.nodes) < n:
            self.split(self.learner())
        return self.nodes


def test_one_shard_counts_the_commands_that_would_cross_slots():
    node = world.nodes[0]
    outbox = (("MULTI",), ("INCR", "{t}n"), ("HF.PRODUCE", "outbox", "VALUE", 1), ("EXEC",))
    node.call("HF.TOPIC", "CREATE", "outbox", "PARTITIONS", 4)
    node.call("SQL.DATABASE", "CREATE", "t")
    for statement in ("CREATE TABLE a(x)", TRIGGER.format("a", "outbox")):
        node.call("SQL.EXEC", "DATABASE", "t", statement)
    others = (("EVAL", SCRIPT, 1, "{t}n", "outbox"), ("SQL.EXEC", "DATABASE", "t", "INSERT INTO a VALUES (1)"),
              ("HF.FETCH", "outbox", 0, 0, 1, 0))
    harmless = (("HF.PRODUCE", "outbox", "VALUE", 1), ("HF.FETCH", "outbox", 1, 0), ("HF.TOPIC", "OFFSETS", "outbox"),
                ("HF.GROUP", "RESET", "counted", "outbox", "END"), ("HF.GROUP", "LIST"))
    converse(node, *outbox, *others, *harmless)
    run(node, "produce", "-K", ":", "outbox", text="".join(f"k{i}:v\n" for i in range(20)))
    assert len(run(node, "consume", "outbox").splitlines()) == 24
    expected = {"exec": 1, "script": 1, "trigger": 1, "hf.fetch": 1}
    assert crossings(node) == expected, crossings(node)
    node.call("HF.TOPIC", "ALTER", "outbox", "SET", "placement.tag", "t")
    converse(node, *outbox, *others)
    assert sum(ends(node, "outbox")) == 27 and crossings(node) == expected
    assert "slots" not in ask(node, "HF.TOPIC", "DESCRIBE", "outbox")
    node.call("HF.GROUP", "DELETE", "counted")


def live_through_a_split(prefix):
    """The clients use node 0, and the tenant moves to the new shard."""
    node, child = world.nodes[0], world.learner()
    tenant, spread, quiet, typed = name_in(len(world.nodes), prefix), f"{prefix}-spread", f"{prefix}-quiet", prefix
    for topic in (spread, typed):
        node.call("HF.TOPIC", "CREATE", topic, "PARTITIONS", 8)
    for topic in (tenant, quiet):
        node.call("HF.TOPIC", "CREATE", topic, "SET", "placement.tag", tenant)
    node.call("SQL.DATABASE", "CREATE", tenant)
    for statement in ("CREATE TABLE a(x)", TRIGGER.format("a", tenant)):
        node.call("SQL.EXEC", "DATABASE", tenant, statement)
    node.call("HF.PRODUCE", quiet, "VALUE", "old")
    producer, atomic, waiter = (node.conn(4 * PATIENCE) for _ in range(3))

    def produce(n):
        replies = outcomes(producer, *(("HF.PRODUCE", spread, *(("KEY", i) if i % 2 else ()), "VALUE", 16 * n + i)
                                       for i in range(16)))
        assert all(isinstance(reply, list) for reply in replies), replies
        assert ask(node, "HF.TOPIC", "DESCRIBE", spread)["partitions"] == 8
        typist.stdin.write("".join(f"k{i}:{16 * n + i}\n" for i in range(16)))
        typist.stdin.flush()

    def transact(n):
        replies = outcomes(atomic, ("MULTI",), ("INCR", tenant),
                           ("SQL.EXEC", "DATABASE", tenant, "INSERT INTO a VALUES (1)"),
                           ("HF.PRODUCE", tenant, "VALUE", n), ("EXEC",), ("EVAL", SCRIPT, 1, tenant, tenant))
        assert replies[4][0::2] == [2 * n + 1, [0, 3 * n + 1]] and replies[5] == [0, 3 * n + 2], replies

    waiter.send("HF.FETCH", quiet, 0, "END", "BLOCK", 0)
    wait_for("the fetch to block", lambda: int(node.info("clients")["blocked_clients"]) == 1)
    followed = []
    with subprocess.Popen([HOLDFAST, "produce", *at(node), "--timeout", "60000", "-K", ":", typed],
                          stdin=subprocess.PIPE, text=True) as typist, \
            subprocess.Popen([HOLDFAST, "consume", *at(node), "--timeout", "60000", "--json", "-f", typed],
                             stdout=subprocess.PIPE, text=True) as follower:
        try:
            threading.Thread(target=lambda: followed.extend(follower.stdout), daemon=True).start()
            loads = Repeater(produce), Repeater(transact)
            world.split(child)
            n_produced, n_transactions = (load.finish() for load in loads)
            typist.stdin.close()
            assert typist.wait(PATIENCE) == 0
            wait_for("the follower", lambda: len(followed) >= 16 * n_produced or follower.poll() is not None)
        finally:
            typist.kill()
            follower.kill()
    assert_in_order(followed, 16 * n_produced)
    assert_in_order(run(child, "consume", "--json", spread).splitlines(), 16 * n_produced)
    assert ends(child, tenant) == [3 * n_transactions] and child.call("GET", tenant) == b"%d" % (2 * n_transactions)
    child.call("HF.PRODUCE", quiet, "VALUE", "new")
    assert [record[3] for record in waiter.read()[0][2]] == [b"new"]
    for conn in (producer, atomic, waiter):
        conn.close()


def test_clients_live_through_the_first_split():
    live_through_a_split("first")


def test_clients_live_through_the_split_of_another_shard():
    world.with_shards(2)
    live_through_a_split("second")


def test_every_port_serves_every_partition():
    nodes = world.with_shards(3)
    servers = nodes + [Remote(node.cluster_port) for node in nodes]
    assert "creates no topic" in ask(nodes[1], "HF.PRODUCE", "wide", "VALUE", 1)
    replies = converse(nodes[1], ("HF.TOPIC", "CREATE", "wide", "PARTITIONS", 8),
                       ("HF.PRODUCE", "wide", "KEY", "foobar", "VALUE", 1))
    assert replies[1] == [6, 0]  # as Kafka's Java client
    assert ask(nodes[0], "HF.TOPIC", "TRIM", "wide", 6, "END") == 1
    for i, server in enumerate(servers):
        replies = converse(server, *(command for p in range(8) for command in (
            ("HF.PRODUCE", "wide", "PARTITION", p, "TIMESTAMP", 1000 + i, "VALUE", i),
            ("HF.FETCH", "wide", p, i + (p == 6)))))
        assert [reply[0][2][0][3] for reply in replies[1::2]] == [b"%d" % i] * 8
    for server in servers:
        rows = ask(server, "HF.TOPIC", "OFFSETS", "wide")
        assert [(r["partition"], r["end"] - r["first"], r["slot"], r["shard"]) for r in rows] == [
            (p, 6, partition_slot("wide", p), shard_of("wide", p)) for p in range(8)]
        topic = ask(server, "HF.TOPIC", "DESCRIBE", "wide")
        assert topic["bytes"] == sum(r["bytes"] for r in rows) and topic["slots"] == [r["slot"] for r in rows]
        assert ask(server, "HF.TOPIC", "SEEK", "wide", 1002) == [2 + (p == 6) for p in range(8)]
        assert "wide" in ask(server, "HF.TOPIC", "LIST")
        assert ask(server, "HF.FETCH", "wide", 0, 0, 4, 0).startswith("CROSSSLOT")
        assert ask(server, "HF.FETCH", "wide", 3, "END", "BLOCK", 5) == [[3, 6, []]]
        for command in (("HF.PRODUCE", "wide", "PARTITION", 8, "VALUE", 1), ("HF.FETCH", "absent", 0, 0),
                        ("HF.TOPIC", "OFFSETS", "absent")):
            assert ask(server, *command).startswith("NOTOPIC"), command
        assert ask(server, "HF.PRODUCE", "wide", "KEY").startswith("ERR syntax")
        assert ask(server, "HF.PRODUCE", "no topic", "VALUE", 1).startswith("ERR")
    assert {reply[0] for reply in converse(nodes[0], *[("HF.PRODUCE", "wide", "VALUE", 1)] * 300)} == set(range(8))
    nodes[0].call("HF.TOPIC", "CREATE", "copy", "PARTITIONS", 4)
    restored = [ask(nodes[0], "HF.TOPIC", "RESTORE", "copy", p, 10 + p) for p in range(4)]
    assert restored == ends(nodes[2], "copy") == [10, 11, 12, 13]

    with contextlib.closing(nodes[0].conn()) as conn:
        client = conn.call("CLIENT", "ID")
        conn.send("HF.FETCH", "copy", next(p for p in range(4) if shard_of("copy", p) == 2), "END", "BLOCK", 0)
        wait_for("the fetch to block", lambda: nodes[0].call("CLIENT", "UNBLOCK", client))
        reply = conn.read()
        assert reply is None or reply[0][2] == []  # nil if it had not left the node


def test_a_topic_that_changes_is_routed_by_its_new_definition():
    nodes = world.with_shards(3)
    for shard in (1, 2, 0):
        tag = name_in(shard, "tag")
        converse(nodes[0], ("HF.TOPIC", "DELETE", "again"),
                 ("HF.TOPIC", "CREATE", "again", "SET", "placement.tag", tag))
        for i, node in enumerate(nodes):
            replies = converse(node, ("MULTI",), ("INCR", tag), ("HF.PRODUCE", "again", "VALUE", i), ("EXEC",))
            assert replies[3] == [i + 1, [0, i]]
        assert ask(nodes[0], "HF.TOPIC", "OFFSETS", "again")[0]["shard"] == shard
    nodes[0].call("HF.TOPIC", "CREATE", "grown", "PARTITIONS", 2)
    assert nodes[1].call("HF.PRODUCE", "grown", "KEY", "foobar", "VALUE", 1) == [0, 0]
    assert converse(nodes[1], ("HF.TOPIC", "ALTER", "grown", "PARTITIONS", 8),
                    ("HF.PRODUCE", "grown", "KEY", "foobar", "VALUE", 1))[1] == [6, 0]


def test_a_tag_keeps_records_with_keys_and_rows():
    nodes = world.with_shards(3)
    for command in ("SQL.DATABASE CREATE acme", "HF.TOPIC CREATE acme-orders SET placement.tag acme",
                    "ACL SETUSER acme on >secret ~{acme}:* ~topic:acme-* +@read +@write +@transaction",
                    "HF.TOPIC CREATE acme-spread PARTITIONS 4"):
        nodes[1].call(*command.split())
    near = next(f"n{i}" for i in itertools.count() if 0 < abs(slot_of(f"n{i}") - slot_of("acme")) < 9)
    nodes[1].call("HF.TOPIC", "CREATE", "acme-near", "SET", "placement.tag", near)
    for statement in ("CREATE TABLE orders(x)", "CREATE TABLE far(x)", TRIGGER.format("far", "acme-near")):
        nodes[0].call("SQL.EXEC", "DATABASE", "acme", statement)

    def order(topic):
        return (("MULTI",), ("INCR", "{acme}:orders"),
                ("SQL.EXEC", "DATABASE", "acme", "INSERT INTO orders VALUES (17)"),
                ("HF.PRODUCE", topic, "VALUE", 17), ("EXEC",))
    for i, node in enumerate(nodes):
        assert converse(node, ("AUTH", "acme", "secret"), *order("acme-orders"))[-1][0::2] == [i + 1, [0, i]]
        for topic in ("acme-near", "acme-spread"):
            assert converse(node, *order(topic))[-1].startswith("CROSSSLOT")
            assert "CROSSSLOT" in ask(node, "EVAL", SCRIPT, 1, "{acme}:orders", topic)
        assert "CROSSSLOT" in ask(node, "SQL.EXEC", "DATABASE", "acme", "INSERT INTO far VALUES (1)")
        assert [reply[:6] for reply in converse(
            node, ("AUTH", "acme", "secret"), ("HF.PRODUCE", "outbox", "VALUE", 1), ("HF.TOPIC", "OFFSETS", "wide"),
            ("HF.GROUP", "OFFSETS", "g"), ("HF.GROUP", "RESET", "g", "acme-spread", "END"))[1:]] == ["NOPERM"] * 4
    assert nodes[0].call("GET", "{acme}:orders") == b"3"
    assert sum(ends(nodes[0], "acme-spread") + ends(nodes[0], "acme-near")) == 0
    assert ask(nodes[0], "SQL.QUERY", "DATABASE", "acme", "SELECT count(*) FROM orders")["rows"] == [[3]]

    produce = ("HF.PRODUCE", "acme-orders", "VALUE", "x")
    session, token = nodes[0].call("HF.SESSION", "OPEN"), nodes[0].call("HF.LOCK", "{acme}:lock", 60000)
    assert ask(nodes[0], "HF.FENCED", "{acme}:lock", token, *produce) == [0, 3]
    assert ask(nodes[1], "HF.TXN", "IF", 1, "EXISTS", "{acme}:orders", "THEN", 2, 4, *produce,
               6, "HF.GROUP", "COMMIT", "{acme}:billing", "acme-spread", 1, 0)[1] == [[0, 4], "OK"]
    untagged = ("HF.GROUP", "COMMIT", "billing", "acme-orders", 0, 0)
    assert ask(nodes[1], "HF.TXN", "THEN", 2, 4, *produce, 6, *untagged).startswith("CROSSSLOT")
    nodes[0].call("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('emit', function(keys, args) "
                  "return redis.call('HF.PRODUCE', args[1], 'VALUE', 'f') end)")
    assert ask(nodes[2], "FCALL", "emit", 1, "{acme}", "acme-orders") == [0, 5]
    for seq in range(1, 9):  # every node chooses the same partition
        once = ("HF.ONCE", session, seq, "HF.PRODUCE", "acme-spread", "VALUE", seq)
        assert len({tuple(node.call(*once)) for node in nodes}) == 1
    assert sum(ends(nodes[0], "acme-spread")) == 8
    other = Remote(nodes[0 if slot_of("acme") > RANGES[0][1] else 1].cluster_port)
    assert ask(other, "HF.TXN", "IF", 1, "EXISTS", "{acme}:orders", "THEN", 1, 4, *produce).startswith("MOVED")
    assert ask(other, "HF.TXN", "THEN", 1, 4, *produce)[1] == [[0, 6]]
    nodes[0].call("HF.GROUP", "DELETE", "{acme}:billing")


def test_lags_and_resets_cover_all_shards():
    nodes = world.with_shards(3)
    groups = sorted(["plain", "{%s}g" % name_in(1, "g"), "{%s}g" % name_in(2, "g")])
    nodes[0].call("HF.TOPIC", "CREATE", "lagging", "PARTITIONS", 4)
    converse(nodes[0], *(("HF.PRODUCE", "lagging", "PARTITION", p, "TIMESTAMP", 1000 * i, "VALUE", i)
                         for p in range(4) for i in range(3 + p)))
    nodes[0].call("HF.TOPIC", "TRIM", "lagging", 3, 2)
    for group, server in zip(groups, (nodes[2], Remote(nodes[0].cluster_port), nodes[1])):
        assert ask(server, "HF.GROUP", "RESET", group, "lagging", "END") == [3, 4, 5, 6]
        assert ask(server, "HF.GROUP", "RESET", group, "lagging", "SHIFT", -5) == [0, 0, 0, 2]
        assert ask(server, "HF.GROUP", "RESET", group, "lagging", "PARTITION", 1, "OFFSET", 99) == [4]
        assert ask(server, "HF.GROUP", "COMMIT", group, "lagging", 3, 0) == "OK"
        rows = ask(server, "HF.GROUP", "OFFSETS", group)
        assert [(r["end"], r["lag"]) for r in rows] == [(3, 3), (4, 0), (5, 5), (6, 4)]
        assert ask(server, "HF.GROUP", "DESCRIBE", group)["lag"] == 12
        assert ask(server, "HF.GROUP", "OFFSET", group, "lagging", 1) == 4
        assert ask(server, "HF.GROUP", "RESET", group, "lagging", "PARTITION", 4, "END").startswith("NOTOPIC")
        assert ask(server, "HF.GROUP", "RESET", group, "lagging", "SOON").startswith("ERR syntax")
    for server in (*nodes, Remote(nodes[1].cluster_port)):
        assert [(r["name"], r["lag"]) for r in ask(server, "HF.GROUP", "LIST")] == [(group, 12) for group in groups]
    rows = json.loads(run(nodes[1], "group", "--json", "reset", "plain", "lagging", "--since", 1000))
    assert [(row["offset"], row["lag"]) for row in rows] == [(1, 2), (1, 3), (1, 4), (2, 4)]
    assert len(run(nodes[2], "consume", "--group", "plain", "lagging").splitlines()) == 13
    assert ask(nodes[0], "HF.GROUP", "DESCRIBE", "plain")["lag"] == 0

    nodes[0].call("HF.GROUP", "COMMIT", "begun", "lagging", 1, 1)
    rows = ask(nodes[1], "HF.GROUP", "OFFSETS", "begun", "*", "ALL")
    assert [(row["offset"], row["end"], row["lag"]) for row in rows] == [(-1, 3, 3), (1, 4, 3), (-1, 5, 5), (-1, 6, 4)]
    assert ask(nodes[2], "HF.GROUP", "DESCRIBE", "begun")["lag"] == 15
    nodes[0].call("ACL", "SETUSER", "watcher", "on", ">pw", "~group:*", "+hf.group")
    for words in ("DESCRIBE", "begun"), ("LIST", "begun"):
        reply = decoded(converse(nodes[0], ("HELLO", 3, "AUTH", "watcher", "pw"), ("HF.GROUP", *words))[1])
        assert (reply[0] if words[0] == "LIST" else reply)["lag"] == 3, reply
    nodes[0].call("ACL", "DELUSER", "watcher")
    nodes[0].call("HF.GROUP", "DELETE", "begun")

    nodes[2].pause()
    resetter = nodes[1].conn()
    try:
        resetter.send("HF.GROUP", "RESET", "plain", "lagging", "FIRST")
        rows = json.loads(run(nodes[0], "group", "--json", "--timeout", 60000, "lag", "plain"))
        assert [row["lag"] for row in rows] == [None if shard_of("lagging", p) == 2 else 0 for p in range(4)]
        assert str(resetter.read()).startswith("TRYAGAIN nothing was reset")
    finally:
        resetter.close()
        nodes[2].resume()
    assert [row["offset"] for row in ask(nodes[0], "HF.GROUP", "OFFSETS", "plain")] == [3, 4, 5, 6]


def test_the_tools_handle_thousands_of_partitions():
    nodes = world.with_shards(3)
    text = "".join(f"key{i % 700}:{i}\n" for i in range(1400))
    run(nodes[1], "topic", "create", "many", "--partitions", 2000)
    run(nodes[1], "produce", "-K", ":", "many", text=text)
    lines = run(nodes[2], "consume", "--json", "many").splitlines()
    assert_in_order(lines, 1400)
    for row in map(json.loads, lines[:20]):
        assert nodes[0].call("HF.PRODUCE", "many", "KEY", row["key"], "VALUE", "")[0] == row["partition"]
    described = json.loads(run(nodes[0], "topic", "--json", "describe", "many"))
    assert [row["shard"] for row in described["partitions"]] == [shard_of("many", p) for p in range(2000)]
    listed = json.loads(run(nodes[1], "topic", "--json", "list"))
    assert {"name": "many", "partitions": 2000, "bytes": described["bytes"]} in listed

    nodes[0].call("HF.TOPIC", "CREATE", "blind", "PARTITIONS", 4)
    nodes[0].call("ACL", "SETUSER", "writer", "on", "nopass", "%W~topic:blind", "+@all")
    run(nodes[1], "produce", "--user", "writer", "-a", "x", "-K", ":", "blind",
        text="".join(f"k{i // 2}:{i}\n" for i in range(20)))
    assert_in_order(run(nodes[0], "consume", "--json", "blind").splitlines(), 20)


def test_bench_reaches_the_leader_of_each_partition():
    nodes = world.with_shards(3)
    code, out, err = tool("bench", "topic", *at(nodes[1]), "--json", "--topic", "measured", "-c", 1, "--groups", 1,
                          "--rate", 300, "--time", 1)
    assert code == 0 and [json.loads(line)["test"] for line in out.splitlines()] == ["produce", "group 1"], err
    assert {row["shard"] for row in ask(nodes[0], "HF.TOPIC", "OFFSETS", "measured") if row["end"]} == {0, 1, 2}


if __name__ == "__main__":
    with contextlib.ExitStack() as exits:
        world = World(exits)
        try:
            run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
        except SystemExit as end:  # after a success, the cluster checks the logs of its nodes
            if end.code != 0:
                raise
