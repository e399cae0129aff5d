#!/usr/bin/env python3
"""Kafka's administrative requests, sent to a follower: topics, partitions, settings and trims, with their errors.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_kafka_admin.py [part of a test's name ...]"""
import os
import tempfile

from clusters import Audited
from harness import HOLDFAST, HOLDFASTD, Cluster, at, run_tests, tool, wait_for
from kafka_clients import (ALTER, BROKER, CLUSTER, CREATE, DELETE, DESCRIBE, GROW, LOGGER, REPLACE, TOPIC, TRIM, Login,
                           Producer, create, new)
from kafka_wire import Kafka, batch
from replies import as_map, error_of

SET, RESET, APPEND = 0, 1, 2
OF_TOPIC, OF_CLUSTER, OF_STARTUP, BUILT_IN = 1, 3, 4, 5  # the sources of a value
INTERNAL = "__consumer_offsets", "__transaction_state", "__cluster_metadata", "__share_group_state"
# A value for each topic setting of Kafka 3.0 to 4.4.
ALL_SETTINGS = dict(pair.split("=") for pair in """
    cleanup.policy=delete,compact compression.gzip.level=5 compression.lz4.level=17 compression.type=lz4
    compression.zstd.level=-3 delete.retention.ms=0 errors.deadletterqueue.group.enable=true file.delete.delay.ms=1
    flush.messages=9223372036854775807 flush.ms=9223372036854775807 follower.replication.throttled.replicas=*
    index.interval.bytes=0 leader.replication.throttled.replicas=0:1,1:2 local.retention.bytes=-1 local.retention.ms=-1
    max.compaction.lag.ms=9 max.decompressed.message.bytes=2147483639 max.message.bytes=2147483647
    message.downconversion.enable=true message.format.version=2.8-IV1 message.timestamp.after.max.ms=3600000
    message.timestamp.before.max.ms=86400000 message.timestamp.difference.max.ms=5 message.timestamp.type=CreateTime
    min.cleanable.dirty.ratio=0.010 min.compaction.lag.ms=9 min.insync.replicas=2 preallocate=true
    remote.copy.lag.bytes=0 remote.copy.lag.ms=-1 remote.log.copy.disable=true remote.log.delete.on.disable=true
    remote.storage.enable=false retention.bytes=-1 retention.ms=-1 segment.bytes=1073741824 segment.index.bytes=1024
    segment.jitter.ms=1 segment.ms=1000 unclean.leader.election.enable=true""".split())


def overrides(k, topic):
    (error, _, _, _, settings), = k.ask(DESCRIBE, 1, [(TOPIC, topic, None)], False)[1]
    assert error == 0 and len(settings) > 20
    return {name: value for name, value, _, source, _, _ in settings if source == 1}


def described(k, name, setting, kind=TOPIC):
    """The value, its source, and the synonyms."""
    (error, _, _, _, ((_, value, _, source, _, synonyms),)), = k.ask(DESCRIBE, 1, [(kind, name, [setting])], True)[1]
    assert error == 0
    return value, source, synonyms


def alter(k, topic, *changes, only_validates=False, kind=TOPIC):
    return k.ask(ALTER, 1, [(kind, topic, changes)], only_validates)[1][0][0]


def check_creation(k):
    (_, uuid, error, message, partitions, replicas, settings), = k.ask(
        CREATE, 7, [new("orders", 3, 1, settings=[("retention.ms", "86400000")])], 1000, False)[1]
    assert (error, message, partitions, replicas) == (0, None, 3, 3) and any(uuid)
    assert ("retention.ms", "86400000", False, 1, False) in settings
    assert create(k, new("orders"), new("a b"), new("none", 0), new("many", 10001), new("copies", replicas=0),
                  new("placed", -1, -1, [(1, [1])]), new("odd", settings=[("retention.ms", "soon")]),
                  new("null", settings=[("retention.ms", None)]), new("twice"), new("plain", -1), new("twice")
                  ) == [36, 17, 37, 37, 38, 39, 40, 40, 42, 0, 42]
    assert create(k, new("trial"), new("orders"), only_validates=True) == [0, 36]
    assert set(create(k, *(new(f"t{i}") for i in range(10001)))) == {44}
    assert create(k) == []
    assert sorted(k.metadata()[2]) == ["orders", "plain"]

    wanted = [("orders", 5, None), ("plain", 1, None), ("absent", 2, None), ("x", 2, [([],)])]
    assert [t[1] for t in k.ask(GROW, 2, wanted, 1000, False)[1]] == [0, 37, 3, 39]
    assert k.ask(GROW, 0, [("orders", 9, None)], 1000, True)[1] == [("orders", 0, None)]
    assert len(k.metadata("orders")[2]["orders"][1]) == 5


def check_settings(k):
    assert alter(k, "orders", ("cleanup.policy", APPEND, "compact"), ("retention.ms", RESET, None)) == 0
    assert overrides(k, "orders") == {"cleanup.policy": "compact,delete"}
    assert alter(k, "orders", ("segment.ms", SET, "5000"), ("no.such", SET, "1")) == 40
    assert alter(k, "orders", ("segment.ms", SET, "5000"), only_validates=True) == 0
    assert alter(k, "orders", ("segment.ms", SET, None)) == alter(k, "orders", ("segment.ms", 9, "1")) == 42
    assert alter(k, "1", ("node.id", SET, "2"), kind=BROKER) == 40
    assert alter(k, "absent") == 3
    assert overrides(k, "orders") == {"cleanup.policy": "compact,delete"}
    assert k.ask(REPLACE, 0, [(TOPIC, "orders", [("segment.ms", "900000")])], False)[1] == [(0, None, TOPIC, "orders")]
    assert overrides(k, "orders") == {"segment.ms": "900000"}

    wanted = [(BROKER, "2", ["num.partitions", "auto.create.topics.enable"]), (TOPIC, "absent", None),
              (TOPIC, "orders", ["segment.ms", "no.such"]), (LOGGER, "2", None), (BROKER, "", None),
              (BROKER, "x", None)]
    found = k.ask(DESCRIBE, 4, wanted, True, True)[1]
    assert [r[0] for r in found] == [0, 3, 0, 42, 0, 42]
    assert [s[:3] for s in found[0][4]] == [("auto.create.topics.enable", "true", False),
                                            ("num.partitions", "1", False)]
    (*setting, text), = found[2][4]
    assert setting == ["segment.ms", "900000", False, 1, False, [("segment.ms", "900000", 1)], 5] and text
    assert k.ask(DESCRIBE, 0, [(TOPIC, "plain", ["segment.ms"])])[1][0][4][0][3] is True  # is the default


def check_removal(k):
    assert k.produce("orders", 1, batch([b"a", b"b", b"c"])) == (0, 0)
    trims = [("orders", [(1, 2), (0, 1), (7, 0)]), ("plain", []), ("absent", [(0, 0)]), ("orders", [(1, -1)])]
    assert k.ask(TRIM, 2, trims, 1000)[1] == [
        ("orders", [(1, 2, 0), (0, -1, 1), (7, -1, 3)]), ("plain", []), ("absent", [(0, -1, 3)]),
        ("orders", [(1, 3, 0)])]
    assert [t[:2] for t in k.ask(DELETE, 5, ["orders", "absent"], 1000)[1]] == [("orders", 0), ("absent", 3)]
    assert list(k.metadata()[2]) == ["plain"]


def check_moving_in(k):
    assert create(k, new("mirror", settings=list(ALL_SETTINGS.items()))) == [0]
    assert overrides(k, "mirror") == ALL_SETTINGS
    assert k.produce("mirror", 0, batch([(b"k", b"too old")]))[0] == 32
    # MirrorMaker 2 resets each setting that has its default at the source, and sends that value along.
    resets = [(name, RESET, value) for name, value in ALL_SETTINGS.items() if name != "retention.ms"]
    assert alter(k, "mirror", ("confluent.tier.enable", RESET, "false"), *resets, ("retention.ms", SET, "77")) == 0
    assert overrides(k, "mirror") == {"retention.ms": "77"}

    assert create(k, new("placed", -1, -1, [(1, [7, 8]), (0, [0, 1])]), new("twice", -1, -1, [(0, [1]), (0, [2])]),
                  new("both", 2, -1, [(0, [1])]), new("five", replicas=5)) == [0, 39, 42, 0]
    assert k.ask(GROW, 2, [("placed", 3, [([9],)])], 1000, False)[1] == [("placed", 0, None)]
    assert len(k.metadata("placed")[2]["placed"][1]) == 3

    assert [error for error, _ in k.metadata(*INTERNAL, create=True)[2].values()] == [3] * len(INTERNAL)
    assert not set(INTERNAL) & set(k.metadata()[2])


def check_defaults(c, node, k):
    assert alter(k, "", ("log.retention.hours", SET, "2"), ("transaction.max.timeout.ms", SET, "7200000"),
                 ("log.cleaner.threads", RESET, None), kind=BROKER) == 0
    default = "log.retention.ms", "7200000", OF_CLUSTER
    assert described(k, "1", default[0], BROKER) == (*default[1:], [default, (default[0], "604800000", BUILT_IN)])
    assert described(k, "", "log.retention.hours", BROKER)[:2] == ("2", OF_CLUSTER)
    wait_for("the setting", lambda: node.call("CONFIG", "GET", "topic-retention-ms")[1] == b"7200000")
    assert [Producer(node, "x").init(ms) for ms in (7200000, 7200001)] == [0, 50]

    assert k.metadata("used", create=True)[2]["used"][0] == 0
    assert described(k, "used", "retention.ms") == (*default[1:], [default])
    assert described(k, "plain", "retention.ms")[:2] == ("604800000", BUILT_IN)
    assert described(k, "mirror", "retention.ms")[2] == [("retention.ms", "77", OF_TOPIC), default]

    node.call("CONFIG", "SET", "NUM.partitions", "2", "message.max.bytes", "2mb", "auto.create.topics.enable", "true")
    assert node.call("CONFIG", "GET", "message.max.bytes") == [b"message.max.bytes", b"2097152"]
    assert "from -1" in error_of(node, "CONFIG", "SET", "log.retention.hours", "1h")
    assert "duplicate" in error_of(node, "CONFIG", "SET", "log.retention.hours", "1", "topic-retention-ms", "1")
    assert len(k.metadata("two", create=True)[2]["two"][1]) == 2

    # Only the broker without a name resets what AlterConfigs omits, and only the defaults of topic settings.
    both = [(BROKER, "2", [("log.roll.hours", "1")]), (TOPIC, "two", [("segment.ms", "5")]), (LOGGER, "2", [])]
    assert [r[0] for r in k.ask(REPLACE, 1, both, False)[1]] == [0, 0, 42]
    assert described(k, "1", "message.max.bytes", BROKER)[0] == "2097152"
    assert k.ask(REPLACE, 1, [(BROKER, "", [])], False)[1][0][0] == 0
    assert [s[0] for s in k.ask(DESCRIBE, 1, [(BROKER, "", None)], False)[1][0][4]] == [
        "auto.create.topics.enable", "num.partitions", "transaction.max.timeout.ms"]
    assert described(k, "two", "max.message.bytes")[0] == "2097152"

    node.call("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all", "-config|set")
    ann = Login(node, "PLAIN").enter("ann", "secret")
    assert alter(ann, "", ("num.partitions", SET, "9"), kind=BROKER) == 31
    assert described(ann, "1", "num.partitions", BROKER)[0] == "2"
    ann.close()
    wait_for("the audit log", lambda: any(line["event"] == "settings" and line.get("objects") == ["log.roll.hours"]
                                          for line in c.lines(node)))


def test_topics_are_managed_through_a_follower():
    with Audited().with_kafka() as c:
        node = c.followers()[0]
        k = Kafka(node.kafka_port)
        check_creation(k)
        check_settings(k)
        check_removal(k)
        check_moving_in(k)
        check_defaults(c, node, k)
        _, error, _, cluster_id, controller, brokers, _ = k.ask(CLUSTER, 0, False)
        assert (error, controller) == (0, c.leader().number) and cluster_id
        assert sorted(b[2] for b in brokers) == sorted(n.kafka_port for n in c.nodes)
        k.close()
        c.same_digest()


def settings_of(node, topic):
    return as_map(as_map(node.call("HF.TOPIC", "DESCRIBE", topic))["settings"])


def first_offset(node, topic):
    return as_map(node.call("HF.TOPIC", "OFFSETS", topic)[0])["first"]


def test_defaults_from_the_file_never_shorten_a_retention():
    with tempfile.TemporaryDirectory() as scratch:
        path, backup = os.path.join(scratch, "conf"), os.path.join(scratch, "backup")
        with open(path, "w", encoding="ascii") as f:
            f.write("log.retention.ms -1\nlog.retention.hours 168\ntopic-max-message-bytes 2mb\n")
        c = Cluster(1).with_kafka()
        node, = c.nodes
        node.extra += ["--config", path]
        with c:
            node.call("HF.PRODUCE", "kept", "VALUE", "v")
            k = Kafka(node.kafka_port)
            assert described(k, "1", "log.retention.ms", BROKER)[:2] == ("-1", OF_STARTUP)
            k.close()
            assert node.stop() == 0
            del node.extra[-2:]
            node.start()
            c.settle()
            assert node.call("CONFIG", "GET", "log.retention.hours")[1] == b"-1"
            assert node.stop() == 0
            node.start("--log.retention.hours", "1")
            node.wait_log("name=topic-retention-ms from=-1 to=3600000")
            c.settle()

            node.call("CONFIG", "SET", "log.retention.ms", "1")
            node.call("HF.TOPIC", "CREATE", "raised")
            node.call("HF.PRODUCE", "brief", "VALUE", "v")
            wait_for("the short retention", lambda: first_offset(node, "brief") == 1)
            node.call("CONFIG", "SET", "log.retention.hours", "1")
            node.call("HF.PRODUCE", "raised", "VALUE", "v")
            node.call("HF.TOPIC", "CREATE", "last", "SET", "retention.ms", "1")
            node.call("HF.PRODUCE", "last", "VALUE", "v")
            wait_for("a pass over all topics", lambda: first_offset(node, "last") == 1)
            assert first_offset(node, "kept") == first_offset(node, "raised") == 0

            before = settings_of(node, "kept")
            assert (before["retention.ms"], before["max.message.bytes"]) == ("-1", "2097152")
            assert tool("backup", "--out", backup, *at(node))[0] == 0
            node.call("CONFIG", "SET", "message.max.bytes", "1000", "log.cleanup.policy", "compact")
            status, _, err = tool("import", backup, "--topic", "kept", "--topic-prefix", "old.", *at(node))
            assert status == 0, err
            assert settings_of(node, "old.kept") == before


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")], programs=(HOLDFASTD, HOLDFAST))
