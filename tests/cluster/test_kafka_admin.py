#!/usr/bin/env python3
"""Kafka's administrative requests, sent to a follower: topics, partitions, settings and trims, with their errors.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_kafka_admin.py [part of a test's name ...]"""
from harness import HOLDFASTD, Cluster, run_tests
from kafka_clients import (ALTER, BROKER, CLUSTER, CREATE, DELETE, DESCRIBE, GROW, LOGGER, REPLACE, TOPIC, TRIM, create,
                           new)
from kafka_wire import Kafka, batch

SET, RESET, APPEND = 0, 1, 2


def overrides(k, topic):
    (error, _, _, _, settings), = k.ask(DESCRIBE, 1, [(TOPIC, topic, None)], False)[1]
    assert error == 0 and len(settings) > 20
    return {name: value for name, value, _, source, _, _ in settings if source == 1}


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


def test_topics_are_managed_through_a_follower():
    with Cluster().with_kafka() as c:
        k = Kafka(c.followers()[0].kafka_port)
        check_creation(k)
        check_settings(k)
        check_removal(k)
        _, error, _, cluster_id, controller, brokers, _ = k.ask(CLUSTER, 0, False)
        assert (error, controller) == (0, c.leader().number) and cluster_id
        assert sorted(b[2] for b in brokers) == sorted(n.kafka_port for n in c.nodes)
        k.close()
        c.same_digest()


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")], programs=(HOLDFASTD,))
