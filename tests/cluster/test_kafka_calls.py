#!/usr/bin/env python3
"""The calls with which Kafka's tools inspect a cluster: sizes, producers, transactions and reassignments, the
deletion of offsets, and Kafka's version.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_kafka_calls.py [part of a test's name ...]"""
import tempfile
import time

from harness import HOLDFASTD, Cluster, run_tests
from kafka_clients import BROKER, COMMIT, DELETE, DESCRIBE, JOIN, OFFSET_FETCH, SYNC, Producer
from kafka_wire import API_VERSIONS, FIND_COORDINATOR, INIT_PRODUCER_ID, METADATA, PRODUCE, Kafka, batch, encode
from replies import as_map
from tiers import QUICK, create_tiered, produce, wait_states

MOVE, LOG_DIRS, ELECT, REASSIGN, REASSIGNMENTS, OFFSET_DELETE = 34, 35, 43, 45, 46, 47
EPOCHS, TOKENS, PRODUCERS, TRANSACTIONS, LIST_TRANSACTIONS = 23, 41, 61, 65, 66
NO_TOPIC, TOPIC_DENIED, GROUP_DENIED, UNSUPPORTED, BAD_REPLICAS, ID_DENIED, SUBSCRIBED = 3, 29, 30, 35, 39, 53, 86
# The newest version of each API of Kafka 3.0, without those for brokers and for changing features.
KAFKA_3_0 = {0: 9, 1: 12, 2: 7, 3: 11, 8: 8, 9: 8, 10: 4, 11: 7, 12: 4, 13: 4, 14: 5, 15: 5, 16: 4, 17: 1, 18: 3, 19: 7,
             20: 6, 21: 2, 22: 4, 23: 4, 24: 3, 25: 3, 26: 3, 28: 3, 29: 2, 30: 2, 31: 2, 32: 4, 33: 2, 34: 2, 35: 2,
             36: 2, 37: 3, 38: 2, 39: 2, 40: 2, 41: 2, 42: 2, 43: 2, 44: 1, 45: 0, 46: 0, 47: 0, 48: 1, 49: 1, 50: 0,
             51: 0, 60: 0, 61: 0, 65: 0, 66: 0}


def sizes(k, topics=None):
    _, error, ((directory_error, _, found, _, _),) = k.ask(LOG_DIRS, 4, topics)
    assert error == directory_error == 0
    return {name: {p[0]: p[1] for p in partitions} for name, partitions in found}


def stored(node, topic):
    return {p["partition"]: p["bytes"] for p in map(as_map, node.call("HF.TOPIC", "OFFSETS", topic))}


def producers(k, topic, partition):
    """The error, or {id: (epoch, last sequence, first offset of the open transaction)}."""
    (_, ((_, error, _, found),)), = k.ask(PRODUCERS, 0, [(topic, [partition, partition])])[1]
    assert len({p[0] for p in found}) == len(found) and all(abs(p[3] / 1000 - time.time()) < 3600 for p in found)
    return error or {p[0]: (p[1], p[2], p[5]) for p in found}


def listed(k, states=(), ids=(), duration_ms=-1):
    _, error, _, found = k.ask(LIST_TRANSACTIONS, 1, states, ids, duration_ms)
    assert error == 0
    return {name: state for name, _, state in found}


def delete_offsets(k, group, *partitions):
    error, _, topics = k.ask(OFFSET_DELETE, 0, group, [(topic, [(index,)]) for topic, index in partitions])
    return error or [p[1] for _, results in topics for p in results]


def commit(k, group, *partitions):
    k.ask(COMMIT, 2, group, -1, "", -1, [(topic, [(index, 1, "")]) for topic, index in partitions])


def committed(k, group):
    return {(topic, p[0]) for topic, partitions in k.ask(OFFSET_FETCH, 2, group, None)[0] for p in partitions}


def reassign(k, topic, *targets):
    _, error, _, ((_, results),) = k.ask(REASSIGN, 0, 1000, [(topic, targets)])
    return error or [r[1] for r in results]


def check_sizes(c, k):
    assert k.produce("wide", 1499, batch([b"v" * 1000]))[0] == k.produce("t", 1, batch([b"v"]))[0] == 0
    expected = {topic: stored(c.leader(), topic) for topic in ("t", "u", "wide")}
    assert expected["wide"][1499] > 1000
    for node in c.nodes:
        assert sizes(Kafka(node.kafka_port)) == expected
    assert sizes(k, [("absent", [0]), ("u", []), ("t", [1, 2, -1])]) == {"t": {1: expected["t"][1]}}
    assert sizes(k, []) == {}
    (_, path, _), = k.ask(LOG_DIRS, 0, [])[1]
    assert k.ask(MOVE, 2, [(path, [("t", [0])]), ("/other", [("u", [0])])])[1] == [("t", [(0, 0)]), ("u", [(0, 57)])]


def check_reassignments(k):
    before = k.ask(METADATA, 4, ["t"], False)[4]
    assert reassign(k, "t", (0, [2]), (1, [3, 1]), (2, [1]), (0, []), (0, [1, 1]), (0, [9]), (0, None)) == [
        0, 0, NO_TOPIC, BAD_REPLICAS, BAD_REPLICAS, BAD_REPLICAS, 85]
    assert reassign(k, "absent", (0, [1])) == [NO_TOPIC]
    assert k.ask(REASSIGNMENTS, 0, 1000, [("t", [0, 1])]) == k.ask(REASSIGNMENTS, 0, 1000, None) == (0, 0, None, [])
    assert k.ask(ELECT, 2, 0, [("t", [0, 2])], 1000) == (0, 0, [("t", [(0, 84, None), (2, NO_TOPIC, None)])])
    assert k.ask(METADATA, 4, ["t"], False)[4] == before


def check_transactions(c, k):
    at_leader = Kafka(c.leader().kafka_port)
    plain = k.ask(INIT_PRODUCER_ID, 0, None, -1)[2]
    assert k.produce("t", 0, batch([b"a", b"b", b"c"], plain, 0, 0)) == (0, 0)
    idle, done, aborted, busy = (Producer(c.leader(), name) for name in ("idle", "done", "aborted", "busy"))
    assert idle.init() == done.init() == aborted.init() == busy.init() == busy.init(500000) == 0
    for p in done, aborted:
        assert p.add(("t", [0])) == [0] and p.produce(b"v") == p.end(p is done) == 0
    assert busy.add(("u", [0]), ("t", [1, 0])) == [0] * 3 and busy.add_group() == busy.produce(b"v") == 0
    assert producers(k, "t", 0) == {plain: (0, 2, -1), done.id: (0, 0, -1), aborted.id: (0, 0, -1), busy.id: (1, 0, 7)}
    assert (producers(k, "t", 1), producers(k, "t", 2), producers(k, "absent", 0)) == ({}, NO_TOPIC, NO_TOPIC)

    ongoing, complete, absent = k.ask(TRANSACTIONS, 0, ["busy", "done", "busy", "absent"])[1]
    assert ongoing[:4] == (0, "busy", "Ongoing", 500000) and abs(ongoing[4] / 1000 - time.time()) < 300
    assert ongoing[5:] == (busy.id, 1, [("t", [0, 1]), ("u", [0])])
    assert complete == (0, "done", "CompleteCommit", 600000, -1, done.id, 0, []) and absent[:2] == (105, "absent")

    assert listed(at_leader) == {"idle": "Empty", "done": "CompleteCommit", "aborted": "CompleteAbort",
                                 "busy": "Ongoing"}
    assert listed(k) == {}  # clients add up the lists of all brokers
    assert listed(at_leader, ["Ongoing"], list(producers(k, "t", 0))) == {"busy": "Ongoing"}  # as Flink asks
    assert set(listed(at_leader, ids=[idle.id, 1, done.id])) == {"idle", "done"}
    assert set(listed(at_leader, ["Empty", "Ongoing", "Dead"])) == {"idle", "busy"}
    assert set(listed(at_leader, duration_ms=0)) == {"busy"} and listed(at_leader, duration_ms=499999) == {}
    assert at_leader.ask(LIST_TRANSACTIONS, 0, ["ongoing", "PrepareAbort"], []) == (0, 0, ["ongoing"], [])


def check_deletion_of_offsets(k):
    def join(group, kind, metadata):
        commit(k, group, ("t", 0), ("t", 1), ("u", 0))
        error, generation, _, _, member, _ = k.ask(JOIN, 0, group, 600000, "", kind, [("range", metadata)])
        assert error == k.ask(SYNC, 0, group, generation, member, [])[0] == 0
    commit(k, "empty", ("t", 0), ("t", 1))
    assert delete_offsets(k, "empty", ("t", 1), ("u", 0), ("t", 2), ("absent", 0)) == [0, 0, NO_TOPIC, NO_TOPIC]
    assert committed(k, "empty") == {("t", 0)}
    assert (delete_offsets(k, "absent", ("t", 0)), delete_offsets(k, "", ("t", 0))) == (69, 24)
    join("active", "consumer", encode("h{s}y", (0, ["other", "t"], None), False))
    assert delete_offsets(k, "active", ("t", 0), ("u", 0), ("t", 1)) == [SUBSCRIBED, 0, SUBSCRIBED]
    assert committed(k, "active") == {("t", 0), ("t", 1)}
    join("odd", "consumer", b"\0\0\0\0\0\1\0\5ab")
    assert delete_offsets(k, "odd", ("u", 0)) == [SUBSCRIBED]
    join("workers", "connect", b"")
    assert delete_offsets(k, "workers", ("u", 0)) == 68


def check_version(c, k):
    offered = {key: range(first, last + 1) for key, first, last in k.ask(API_VERSIONS, 0)[1]}
    assert [key for key, version in KAFKA_3_0.items() if version not in offered.get(key, ())] == []
    (error, _, _, _, settings), = k.ask(DESCRIBE, 1, [(BROKER, "1", ["inter.broker.protocol.version"])], False)[1]
    assert (error, [s[1] for s in settings]) == (0, ["3.0-IV1"])
    feature = encode("[shh]", ([("metadata.version", 1, 1)],), True)[:-1]
    tags = [(0, feature), (1, bytes(8)), (2, feature)]
    asker = Kafka(c.leader().kafka_port)
    asker.send(API_VERSIONS, 3, "ss", ("test", "1"))
    assert asker.read_frame().endswith(b"\3" + b"".join(bytes([tag, len(value)]) + value for tag, value in tags))

    address = c.leader().number, "127.0.0.1", c.leader().kafka_port, 0, None
    assert k.ask(FIND_COORDINATOR, 4, 0, ["a", "b"])[1] == [("a", *address), ("b", *address)]
    assert [found[:5] for found in k.ask(FIND_COORDINATOR, 4, 9, ["a"])[1]] == [("a", -1, "", -1, 42)]
    assert k.ask(EPOCHS, 4, -1, [("t", [(1, -1, 7), (2, -1, 7)])])[1] == [("t", [(0, 1, 7, 1), (NO_TOPIC, 2, -1, -1)])]
    assert k.ask(TOKENS, 2, None) == (61, [], 0)
    uuid = k.ask(METADATA, 12, [(bytes(16), "wide")], False, False)[4][0][2]
    assert [t[:3] for t in k.ask(DELETE, 6, [(None, uuid)], 1000)[1]] == [(None, uuid, UNSUPPORTED)]
    assert k.ask(DELETE, 6, [("wide", bytes(16))], 1000)[1] == [("wide", bytes(16), 0, None)]


def check_permissions(leader, k):
    leader.call("ACL", "SETUSER", "default", "resetkeys", "%R~topic:u", "%W~txn:busy", "~group:empty")
    assert list(sizes(k)) == ["u"] and sizes(k, [("t", [0])]) == {}
    assert (producers(k, "t", 0), producers(k, "u", 0)) == (TOPIC_DENIED, {})
    assert [(t[0], t[7]) for t in k.ask(TRANSACTIONS, 0, ["done", "busy"])[1]] == [(ID_DENIED, []), (0, [("u", [0])])]
    assert list(listed(Kafka(leader.kafka_port))) == ["busy"]
    assert reassign(k, "u", (0, [1])) == reassign(k, "absent", (0, [1])) == [TOPIC_DENIED]
    assert k.ask(EPOCHS, 0, [("t", [(0, 1)])]) == ([("t", [(TOPIC_DENIED, 0, -1)])],)
    assert delete_offsets(k, "active", ("u", 0)) == GROUP_DENIED
    assert delete_offsets(k, "empty", ("t", 0), ("u", 0)) == [TOPIC_DENIED, 0]
    leader.call("ACL", "SETUSER", "default", "allkeys", "-hf.group|delete")
    assert delete_offsets(k, "empty", ("t", 0)) == GROUP_DENIED and committed(k, "empty") == {("t", 0)}


def test_tools_ask_a_follower():
    with Cluster(3).with_kafka() as c:
        c.prevent_elections()
        for topic, partitions in ("t", 2), ("u", 1), ("wide", 1500):
            c.leader().call("HF.TOPIC", "CREATE", topic, "PARTITIONS", partitions)
        k = Kafka(c.followers()[0].kafka_port)
        check_sizes(c, k)
        check_reassignments(k)
        check_transactions(c, k)
        check_deletion_of_offsets(k)
        check_version(c, k)
        check_permissions(c.leader(), k)
        c.same_digest()


def test_an_open_transaction_is_found_among_many_later_producers():
    with Cluster(1).with_kafka() as c:
        k, early = Kafka(c.node(1).kafka_port), Producer(c.node(1), "early")
        c.node(1).call("HF.TOPIC", "CREATE", "t")
        assert early.init() == 0 and early.add(("t", [0])) == [0] and early.produce(b"v") == 0
        for first in range(0, 10200, 200):  # an unknown producer is registered by its first batch
            batches = [(0, batch([b"v"], first + i, 0, 0)) for i in range(200)]
            assert {p[1] for p in k.ask(PRODUCE, 3, None, -1, 30000, [("t", batches)])[0][0][1]} == {0}
        found = producers(k, "t", 0)
        assert found[early.id] == (0, 0, 0) and 10000 <= len(found) <= 10001 and 10199 in found


def test_sizes_omit_the_tier():
    with tempfile.TemporaryDirectory() as tier, Cluster(1, extra=QUICK + ["--tier-url", tier]).with_kafka() as c:
        create_tiered(c, "local.retention.bytes", 16000)
        produce(c.node(1), 0, 24)
        wait_states(c.node(1), "remote", "remote", "uploaded")
        assert abs(3 * sizes(Kafka(c.node(1).kafka_port))["t"][0] - stored(c.node(1), "t")[0]) < 100


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")], programs=(HOLDFASTD,))
