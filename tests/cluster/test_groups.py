#!/usr/bin/env python3
"""Consumer groups over Kafka's protocol: every version of their APIs, permissions, and librdkafka's consumers.
Run: HOLDFASTD=build/holdfastd [KAFKA_PYTHON=...] tests/cluster/test_groups.py [part of a test's name ...]
KAFKA_PYTHON is a Python that has confluent-kafka."""
import json
import os
import re
import subprocess

from harness import PATIENCE, Cluster, Skip, at, run_tests, tool, wait_for
from kafka_clients import COMMIT, HEARTBEAT, JOIN, SYNC, ask
from kafka_wire import Kafka
from replies import as_map, checked_pipeline, in_multi, new_user, txn_branch

OFFSETS, LEAVE, DESCRIBE, LIST, DELETE = 9, 13, 15, 16, 42


def since(first, version, *values):
    return values if version >= first else ()


def join(kafka, v, group, member=""):
    return ask(kafka, JOIN, v, 2, group, 30000, *since(1, v, 60000), member, *since(5, v, None), "consumer",
               [("range", b"m")], *since(8, v, "reason"))


def live_a_life(kafka, leader, n):
    """A member joins, commits and leaves, with version n of each API or the nearest one."""
    group, response = f"g{n}", join(kafka, n, f"g{n}")
    if n >= 4:
        assert response[:2] == (79, -1)
        response = join(kafka, n, group, response[-2])
    me = response[-2]
    assert response == (0, 1, *since(7, n, "consumer"), "range", me, *since(9, n, False), me,
                        [(me, *since(5, n, None), b"m")])
    v = min(n, 5)
    assert ask(kafka, SYNC, v, 1, group, 1, me, *since(3, v, None), *since(5, v, "consumer", "range"),
               [(me, b"a")]) == (0, *since(5, v, "consumer", "range"), b"a")
    assert ask(kafka, DESCRIBE, v, 1, [group], *since(3, v, False)) == ([
        (0, group, "Stable", "consumer", "range", [(me, *since(4, v, None), "test", "/127.0.0.1", b"m", b"a")],
         *since(3, v, -2**31))],)
    v = min(n, 4)
    assert [ask(kafka, HEARTBEAT, v, 1, group, g, me, *since(3, v, None)) for g in (1, 2)] == [(0,), (22,)]
    assert ask(leader, LIST, v, 1, *since(4, v, ["stable"])) == (0, [(group, "consumer", *since(4, v, "Stable"))])
    assert ask(kafka, LIST, v, 1, *since(4, v, [])) == (0, [])

    v = max(2, min(n, 8))
    epoch = 3 if v >= 6 else -1
    topics = [("t", [(p, 7, *since(6, v, epoch), "note") for p in (1, 2)]), ("u", [(0, 8, *since(6, v, -1), None)])]
    assert ask(kafka, COMMIT, v, 3, group, 1, me, *since(7, v, None), *([-1] if v <= 4 else []), topics) == (
        [("t", [(1, 0), (2, 3)]), ("u", [(0, 0)])],)
    v = max(1, min(n, 7))
    stored = (1, 7, *since(5, v, epoch), "note", 0)
    assert ask(kafka, OFFSETS, v, 3, group, [("t", [1, 0])], *since(7, v, True)) == (
        [("t", [stored, (0, -1, *since(5, v, -1), "", 0)])], *since(2, v, 0))
    if v >= 2:
        assert ask(kafka, OFFSETS, v, 3, group, None, *since(7, v, False)) == (
            [("t", [stored]), ("u", [(0, 8, *since(5, v, -1), "", 0)])], 0)

    assert ask(kafka, DELETE, min(n, 2), 0, [group, "none"]) == ([(group, 68), ("none", 69)],)
    v = min(n, 5)
    for error in 0, 25:
        assert ask(kafka, LEAVE, v, 1, group, [(me, None, *since(5, v, None))] if v >= 3 else me) == (
            (0, [(me, None, error)]) if v >= 3 else (error,))
    assert ask(kafka, DELETE, min(n, 2), 0, [group]) == ([(group, 0)],)


def check_permissions(cluster):
    kafka, leader = Kafka(cluster.followers()[0].kafka_port), cluster.leader()
    for group in "ours", "seen", "theirs":
        for topic in "t", "u":
            leader.call("HF.GROUP", "COMMIT", group, topic, 0, 5)
    leader.call("ACL", "SETUSER", "default", "resetkeys", "~group:ours", "%R~group:seen", "%R~topic:t")
    topics = [("u", [(0, 6, None)]), ("t", [(0, 6, None)])]
    assert ask(kafka, COMMIT, 5, 3, "ours", -1, "", topics) == ([("u", [(0, 29)]), ("t", [(0, 0)])],)
    assert ask(kafka, COMMIT, 5, 3, "seen", -1, "", topics) == ([("u", [(0, 30)]), ("t", [(0, 30)])],)
    assert ask(kafka, OFFSETS, 3, 3, "seen", [("u", [0]), ("t", [0])]) == (
        [("u", [(0, -1, "", 29)]), ("t", [(0, 5, "", 0)])], 0)
    assert ask(kafka, OFFSETS, 3, 3, "ours", None) == ([("t", [(0, 6, "", 0)])], 0)
    assert ask(kafka, OFFSETS, 3, 3, "theirs", None) == ([], 30)
    assert join(kafka, 0, "seen")[0] == 30
    assert [g[:3] for g in ask(kafka, DESCRIBE, 0, 1, ["theirs", "seen"])[0]] == [
        (30, "theirs", ""), (0, "seen", "Empty")]
    read, delete, describe = 1 << 3, 1 << 6, 1 << 8
    described = ask(kafka, DESCRIBE, 3, 1, ["ours", "seen"], True)[0]
    assert [g[-1] for g in described] == [read | delete | describe, describe]
    assert ask(Kafka(leader.kafka_port), LIST, 0, 1) == (0, [("ours", ""), ("seen", "")])
    assert ask(kafka, DELETE, 0, 0, ["seen", "ours"]) == ([("seen", 30), ("ours", 0)],)


def test_every_version_through_a_follower():
    with Cluster(3).with_kafka() as cluster:
        leader = cluster.leader()
        leader.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 2)
        leader.call("HF.TOPIC", "CREATE", "u")
        for n in range(10):
            live_a_life(Kafka(cluster.followers()[0].kafka_port), Kafka(leader.kafka_port), n)
        check_permissions(cluster)


def test_the_lag_includes_partitions_without_a_commit():
    """Of the topics with a commit or a subscription, as far as the user may read them."""
    with Cluster(1).with_kafka() as cluster:
        node = cluster.leader()
        conn = node.conn()
        for topic, n in ("a", 1), ("b", 3), ("c", 2), ("unread", 1):
            node.call("HF.TOPIC", "CREATE", topic, "PARTITIONS", n)
            checked_pipeline(conn, [("HF.PRODUCE", topic, "PARTITION", p, "VALUE", "v") for p in range(n)] * 10)
        node.call("HF.TOPIC", "TRIM", "b", 2, 4)
        node.call("HF.GROUP", "COMMIT", "g", "b", 1, 7)

        def partitions(who, *words):
            found = map(as_map, who.call("HF.GROUP", "OFFSETS", *words))
            return [(row["topic"], row["partition"], row["offset"], row["lag"]) for row in found]

        def lags(who):
            nested = who.call("HF.TXN", "THEN", *txn_branch([("SET", "k", "v"), ("HF.GROUP", "DESCRIBE", "g")]))[1][1]
            script = who.call("EVAL", "return redis.call('HF.GROUP', 'DESCRIBE', 'g')", 0)
            queued = in_multi(who, ("HF.GROUP", "DESCRIBE", "g"))[0]
            plain = who.call("HF.GROUP", "DESCRIBE", "g"), who.call("HF.GROUP", "LIST", "g")[0]
            return [as_map(reply)["lag"] for reply in (*plain, nested, script, queued)]

        of_b = [("b", 0, -1, 10), ("b", 1, 7, 3), ("b", 2, -1, 6)]
        assert partitions(conn, "g") == of_b[1:2] and partitions(conn, "g", "*", "ALL") == of_b
        assert lags(conn) == [19] * 5
        topics = b"\0\0\0\0\0\4" + b"".join(len(t).to_bytes(2) + t for t in (b"c", b"none", b"a", b"c"))
        assert Kafka(node.kafka_port).ask(JOIN, 2, "g", 60000, 60000, "", "consumer", [("range", topics)])[1] == 0
        assert partitions(conn, "g", "*", "ALL") == [("a", 0, -1, 10), *of_b, ("c", 0, -1, 10), ("c", 1, -1, 10)]
        assert partitions(conn, "g", "b", "ALL") == of_b and lags(conn) == [49] * 5
        ann = new_user(node, node, "ann", "~k", "~group:*", "%R~topic:a", "+@all")
        assert partitions(ann, "g", "*", "ALL") == [("a", 0, -1, 10), of_b[1]] and lags(ann) == [13] * 5
        shown = json.loads(tool("group", "lag", "g", "b", "--json", *at(node))[1])
        assert [(row["offset"], row["lag"]) for row in shown] == [(None, 10), (7, 3), (None, 6)]
        assert re.search(r"(?m)^c +1 +- +10 +10$", tool("group", "describe", "g", *at(node))[1])
        for lag in 49, 50:
            wait_for("the metric", lambda: f'consumer_group_lag{{group="g"}} {lag}\n' in node.http("/metrics")[1])
            node.call("HF.PRODUCE", "c", "VALUE", "v")


CONSUMER = """
import select, sys
from confluent_kafka import Consumer
servers, instance = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": servers, "group.id": "g", "group.instance.id": instance, "log_level": 0,
                     "partition.assignment.strategy": "cooperative-sticky", "heartbeat.interval.ms": 300,
                     "auto.offset.reset": "earliest", "auto.commit.interval.ms": 200})
consumer.subscribe(["t"])
while not select.select([sys.stdin], [], [], 0)[0]:
    consumer.poll(0.1)
consumer.close()
"""


def test_cooperative_static_members_keep_their_partitions():
    """Neither the death of the leader nor the restart of a member starts a generation."""
    python = os.environ.get("KAFKA_PYTHON")
    if not python:
        raise Skip("KAFKA_PYTHON is not set")
    with Cluster(3).with_kafka() as cluster:
        node, consumers = cluster.followers()[0], []

        def start(instance):
            consumers.append(subprocess.Popen([python, "-c", CONSUMER, cluster.bootstrap(), instance],
                                              stdin=subprocess.PIPE))

        def group():
            """(generation, {instance: partitions}, member ids) of the stable group."""
            found = dict(zip(*[iter(node.call("HF.GROUP", "DESCRIBE", "g") or ())] * 2))
            members = [dict(zip(*[iter(m)] * 2)) for m in found.get(b"members", ())]
            owned = {m[b"instance"]: sorted(sum(m[b"assignment"][1::2], [])) for m in members}
            return (found[b"generation"], owned, {m[b"id"] for m in members}) if found.get(b"state") == b"Stable" \
                else (0, {}, set())

        def consume_all(end):
            for partition in range(4):
                node.call("HF.PRODUCE", "t", "PARTITION", partition, "VALUE", end)
            wait_for("the commits", lambda: all(node.call("HF.GROUP", "OFFSET", "g", "t", p) == end for p in range(4)))

        try:
            node.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 4)
            start("one")
            consume_all(1)
            start("two")
            wait_for("two partitions each", lambda: [len(p) for p in group()[1].values()] == [2, 2])
            before = group()
            assert "t:" + ",".join(map(str, before[1][b"two"])) in tool("group", "describe", "g", *at(node))[1]
            cluster.leader().kill()
            cluster.leader()
            consume_all(2)
            assert group() == before
            consumers[1].kill()
            start("two")
            consume_all(3)
            assert group()[:2] == before[:2] and len(group()[2] & before[2]) == 1
        finally:
            for consumer in consumers:
                consumer.kill()
                consumer.wait(PATIENCE)


if __name__ == "__main__":
    run_tests([test_every_version_through_a_follower, test_the_lag_includes_partitions_without_a_commit,
               test_cooperative_static_members_keep_their_partitions])
