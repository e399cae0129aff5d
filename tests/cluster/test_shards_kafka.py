#!/usr/bin/env python3
"""Kafka's protocol with several shards: every API on every node, a shard without a leader, and a split.

Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_kafka.py [part of a test's name ...]"""
import contextlib
import functools
import hashlib
import select
import socket
import struct
import time

from harness import PATIENCE, SUITE, Skip, free_ports, need_crash_points, run_tests, wait_for
from kafka_clients import (ALTER, CLUSTER, COMMIT, DELETE, DESCRIBE, GROW, HEARTBEAT, JOIN, OFFSET_FETCH, SYNC, TOPIC,
                           TRANSACTIONAL, TRIM, Login, Producer, create, new, receive_fetch, send_fetch)
from kafka_wire import (FETCH, FIND_COORDINATOR, INIT_PRODUCER_ID, LAYOUTS, LIST_OFFSETS, METADATA, PRODUCE, Kafka,
                        batch, records_of)
from operations import LONG
from shards import Machines, Sharded

LEAVE, DESCRIBE_GROUPS, LIST_GROUPS, EPOCH_END, DESCRIBE_ACLS, CREATE_ACLS, LOG_DIRS = 13, 15, 16, 23, 29, 30, 35
DELETE_GROUPS, ELECT, REASSIGN, OFFSET_DELETE, DESCRIBE_QUOTAS, ALTER_QUOTAS, ALTER_SCRAM = 42, 43, 45, 47, 48, 49, 51
PRODUCERS, DESCRIBE_TRANSACTIONS, LIST_TRANSACTIONS, CONSUMER_HEARTBEAT, CONSUMER_DESCRIBE = 61, 65, 66, 68, 69
NO_LEADER, NOT_LEADER, NO_COORDINATOR, NOT_COORDINATOR, INVALID_GROUP = 5, 6, 15, 16, 24
GROUP = 32
PATIENT = ["--no-leader-timeout", "60000", "--no-leader-disconnect", "0"]
STACK = SUITE.enter_context(contextlib.ExitStack())


@functools.cache
def three_shards():
    """Each shard has one voter, in the zone z0, z1 or z2. Shard 2 also has a learner, in the zone far."""
    c = Sharded(1, voters=1, extra=PATIENT, room=3).with_kafka()
    c.second_ports = [free_ports(1) for _ in range(3)]
    extra = [["--zone", f"z{i}", "--kafka-second-listen", f"127.0.0.1:{port}"] for i, port in enumerate(c.second_ports)]
    c.nodes[0].extra += extra[0]
    STACK.enter_context(c)
    idle = [c.add_idle("a", extra[1]), c.add_idle("a", extra[2]), c.add_idle("b", ["--zone", "far"])]
    c.split(nodes=idle[:1])
    c.split(nodes=idle[1:2])
    c.assign(idle[2:], 2)
    c.of, c.learner = c.nodes[:3], idle[2]
    c.id_of = {node: number for number, node in c.brokers().items()}
    c.ids = [c.id_of[node] for node in c.of]
    c.tags = [c.key_in(shard) for shard in range(3)]
    wait_for_brokers(c)
    return c


def shared(test):
    @functools.wraps(test)
    def run():
        try:
            test(three_shards())
        except BaseException as e:
            three_shards.cache_clear()
            STACK.__exit__(type(e), e, e.__traceback__)
            raise
    return run


def ask(node, key, version, *values):
    with contextlib.closing(Kafka(node.kafka_port)) as k:
        return k.ask(key, version, *values)


def metadata(node, *topics, create=False):
    with contextlib.closing(Kafka(node.kafka_port)) as k:
        return k.metadata(*topics, create=create)


def wait_for_brokers(c):
    wanted = {number: ("127.0.0.1", node.kafka_port) for number, node in c.brokers().items()}
    for node in c.brokers().values():
        wait_for(f"{node.name} to list all brokers", lambda: metadata(node, "none")[0] == wanted)


def make_topic(c, name, n=8):
    """Returns a partition of each shard."""
    assert create(Kafka(c.nodes[0].kafka_port), new(name, n)) == [0]
    shards = c.shards_of(name, n)
    return [shards.index(shard) for shard in range(max(shards) + 1)]


def values_of(node, topic, partition):
    error, _, records = Kafka(node.kafka_port).fetch(topic, partition, 0)
    assert error == 0, error
    return [value for _, _, value in records]


def send(k, key, version, *values):
    k.send(key, version, LAYOUTS[key, version][1], values)


def receive(k):
    return k.receive(LAYOUTS[k.pending[0][1:]][2])


def send_commit(k, group, topic, offset):
    send(k, COMMIT, 2, group, -1, "", -1, [(topic, [(0, offset, "")])])


def receive_commit(k):
    return receive(k)[0][0][1][0][1]


def commit(node, group, topic, offset):
    with contextlib.closing(Kafka(node.kafka_port)) as k:
        send_commit(k, group, topic, offset)
        return receive_commit(k)


def committed(node, group, topic):
    return ask(node, OFFSET_FETCH, 1, group, [(topic, [0])])[0][0][1][0][1]


def fetch_as(k, topic, partitions, rack="", session=(0, -1), wait_ms=0):
    send(k, FETCH, 11, -1, wait_ms, 1, 1 << 20, 0, *session, [(topic, [(p, -1, 0, -1, 1 << 20) for p in partitions])]
         if partitions else [], [], rack)


def fetched(k):
    """(session, {partition: (error, preferred replica, values)})"""
    _, error, session, topics = receive(k)
    assert error == 0, error
    return session, {p[0]: (p[1], p[6], [r[2] for r in records_of(p[7])]) for t in topics for p in t[1]}


def is_unanswered(*clients):
    """Long enough for the node to count the request as delayed."""
    return not select.select([k.sock for k in clients], [], [], 0.7)[0]


# ---- every API on every node

@shared
def test_every_node_describes_the_whole_cluster(c):
    make_topic(c, "spread")
    assert create(Kafka(c.learner.kafka_port), new("tagged", 3, settings=[("placement.tag", c.tags[1])])) == [0]
    zones = {c.of[0]: "z0", c.of[1]: "z1", c.of[2]: "z2", c.learner: "far"}
    brokers = sorted((c.id_of[node], "127.0.0.1", node.kafka_port, zone) for node, zone in zones.items())
    assert [number // 1000000 for number in c.ids] == [0, 1, 2]
    cluster_id = c.of[0].info()["raft_cluster_id"]
    for node in c.nodes:
        _, listed, name, controller, topics = ask(node, METADATA, 7, [("spread",), ("tagged",)], False)
        assert (sorted(listed), name, controller) == (brokers, cluster_id, c.ids[0]), listed
        for (error, _, _, partitions), shards in zip(topics, (c.shards_of("spread", 8), [1] * 3), strict=True):
            leaders = [c.ids[shard] for shard in shards]
            assert (error, partitions) == (0, [(0, i, n, -1, [n], [n], []) for i, n in enumerate(leaders)]), partitions
        _, error, _, name, controller, listed, _ = ask(node, CLUSTER, 0, False)
        assert (error, name, controller, sorted(listed)) == (0, cluster_id, c.ids[0], brokers)
    for port in c.second_ports:
        assert Kafka(port).metadata("none")[0] == {n: ("127.0.0.1", p) for n, p in zip(c.ids, c.second_ports)}


@shared
def test_a_broker_serves_the_partitions_of_its_shard(c):
    parts = make_topic(c, "parts")
    for shard, node in enumerate(c.of):
        k, errors = Kafka(node.kafka_port), [0 if i == shard else NOT_LEADER for i in range(3)]

        def column(topics, i):
            return [row[i] for row in topics[0][1]]
        batches = [(p, batch([b"x", b"y"])) for p in parts]
        assert column(k.ask(PRODUCE, 7, None, -1, 1000, [("parts", batches)])[0], 1) == errors
        send_fetch(k, *[("parts", p, 0, 1000) for p in parts])
        assert receive_fetch(k) == [(e, [] if e else [0, 1]) for e in errors]
        found = k.ask(LIST_OFFSETS, 1, -1, [("parts", [(p, -1) for p in parts])])[0]
        assert (column(found, 1), column(found, 3)) == (errors, [-1 if e else 2 for e in errors])
        assert column(k.ask(EPOCH_END, 1, [("parts", [(p, 0) for p in parts])])[0], 0) == errors
        assert column(k.ask(PRODUCERS, 0, [("parts", parts)])[1], 1) == errors
        assert column(k.ask(TRIM, 1, [("parts", [(p, 1) for p in parts])], 1000)[1], 2) == errors
        sizes = {row[0]: row[1] for name, rows in k.ask(LOG_DIRS, 1, None)[1][0][2] if name == "parts" for row in rows}
        assert list(sizes) == [p for p, s in enumerate(c.shards_of("parts", 8)) if s == shard] and sizes[parts[shard]]


@shared
def test_a_consumer_with_a_rack_finds_a_replica_of_each_shard(c):
    parts = make_topic(c, "racks")
    assert Kafka(c.of[2].kafka_port).produce("racks", parts[2], batch([b"x"])) == (0, 0)

    def fetch(node, partitions):
        with contextlib.closing(Kafka(node.kafka_port)) as k:
            fetch_as(k, "racks", partitions, "far")
            return fetched(k)[1]
    wait_for("a redirection", lambda: fetch(c.of[2], parts[2:]) == {parts[2]: (0, c.id_of[c.learner], [])})
    wait_for("the learner to serve", lambda: fetch(c.learner, parts) == {
        parts[0]: (0, c.ids[0], []), parts[1]: (0, c.ids[1], []), parts[2]: (0, -1, [b"x"])})


@shared
def test_groups_of_all_shards_are_served_by_every_node(c):
    make_topic(c, "read")
    groups = ["plain", "{%s}a" % c.tags[1], "{%s}b" % c.tags[1], "{%s}" % c.tags[2], "other", "{%s}" % c.tags[0]]
    owners = [0, 1, 1, 2, 0, 0]
    for n, node in enumerate(c.nodes):
        assert [row[:2] + row[3:5] for row in ask(node, FIND_COORDINATOR, 4, 0, groups)[1]] == [
            (group, c.ids[shard], c.of[shard].kafka_port, 0) for group, shard in zip(groups, owners)]
        assert ask(node, FIND_COORDINATOR, 1, groups[3], 0)[3] == c.ids[2]
        assert ask(node, FIND_COORDINATOR, 1, groups[3], 1)[3] == c.ids[0]
        assert [commit(node, group, "read", n + i) for i, group in enumerate(groups)] == [0] * 6
        found = ask(c.nodes[n - 1], OFFSET_FETCH, 8, [(group, None) for group in groups], False)[1]
        assert [(name, topics[0][1][0][1]) for name, topics, _ in found] == [(g, n + i) for i, g in enumerate(groups)]
        assert [row[:3] for row in ask(node, DESCRIBE_GROUPS, 0, groups)[0]] == [(0, g, "Empty") for g in groups]
        assert [row[0] for row in ask(node, CONSUMER_DESCRIBE, 0, groups, False)[1]] == [69] * 6
        changes = [(GROUP, g, [("consumer.session.timeout.ms", 0, str(50000 + n + i))]) for i, g in enumerate(groups)]
        assert [row[0] for row in ask(node, ALTER, 0, changes + [(TOPIC, "read", [])], False)[1]] == [0] * 7
        found = ask(node, DESCRIBE, 0, [(GROUP, g, ["consumer.session.timeout.ms"]) for g in groups])[1]
        assert [int(row[4][0][1]) for row in found] == [50000 + n + i for i in range(6)]
    listed = [sorted(name for name, _ in ask(node, LIST_GROUPS, 0)[1] if name in groups) for node in c.nodes]
    assert listed == [sorted(g for g, owner in zip(groups, owners) if owner == shard) for shard in range(4)], listed
    assert ask(c.of[0], OFFSET_DELETE, 0, groups[3], [("read", [(0,)])]) == (0, 0, [("read", [(0, 0)])])
    assert committed(c.of[1], groups[3], "read") == -1
    deleted = groups[:3] + ["{%s}none" % c.tags[2]] + groups[4:]
    assert [error for _, error in ask(c.learner, DELETE_GROUPS, 0, deleted)[1]] == [0, 0, 0, 69, 0, 0]


@shared
def test_members_use_a_coordinator_in_another_shard(c):
    make_topic(c, "joined")
    group, first, second = "{%s}members" % c.tags[1], Kafka(c.of[0].kafka_port), Kafka(c.learner.kafka_port)

    def join(k, member=""):
        send(k, JOIN, 1, group, 60000, 60000, member, "test", [("p", b"")])
    join(first)
    error, generation, _, _, one, _ = receive(first)
    assert error == 0 and first.ask(SYNC, 0, group, generation, one, [(one, b"1")]) == (0, b"1")
    assert first.ask(HEARTBEAT, 0, group, generation, one) == (0,)
    join(second)
    wait_for("a rebalance", lambda: first.ask(HEARTBEAT, 0, group, generation, one) == (27,))
    join(first, one)
    assert receive(first)[:2] == (0, generation + 1)
    two = receive(second)[4]
    send(second, SYNC, 0, group, generation + 1, two, [])
    assert first.ask(SYNC, 0, group, generation + 1, one, [(one, b"1"), (two, b"2")]) == (0, b"1")
    assert receive(second) == (0, b"2") and second.ask(LEAVE, 0, group, two) == (0,)

    def beat(epoch):
        return first.ask(CONSUMER_HEARTBEAT, 0, group + "2", "m", epoch, None, None, 60000, ["joined"], None, [])
    _, error, _, _, _, _, _, assignment, _ = beat(0)
    assert (error, [partitions for _, partitions in assignment]) == (0, [list(range(8))])
    assert [row[0] for row in second.ask(CONSUMER_DESCRIBE, 0, ["none", group + "2"], False)[1]] == [69, 0]


@shared
def test_transactions_have_their_coordinator_in_shard_0(c):
    parts = make_topic(c, "txn")
    names = ["{%s}" % tag for tag in c.tags]
    for name in names:
        p = Producer(c.of[0], name)
        assert p.init() == 0
    assert p.add(("txn", parts)) == [0] * 3
    data = batch([b"x"], p.id, p.epoch, 0, TRANSACTIONAL)
    for node, partition in zip(c.of, parts):
        assert Kafka(node.kafka_port).produce("txn", partition, data, name) == (0, 0)
    coordinator, p.kafka = p.kafka, Kafka(c.of[2].kafka_port)
    assert [p.init(), *p.add(("txn", [0])), p.add_group(), *p.pend(1, ["txn"]), p.end(False)] == [NOT_COORDINATOR] * 5
    assert p.kafka.ask(28, 0, name, name, p.id, p.epoch, [("txn", [(0, 1, "")])])[1] == [("txn", [(0, INVALID_GROUP)])]
    for node in c.nodes:
        assert [row[2] for row in ask(node, DESCRIBE_TRANSACTIONS, 0, names)[1]] == ["Empty", "Empty", "Ongoing"]
        _, error, _, listed = ask(node, LIST_TRANSACTIONS, 0, [], [])
        assert (error, sorted(row[0] for row in listed)) == (0, sorted(names) if node is c.of[0] else [])
    p.kafka = coordinator
    assert p.end(True) == 0
    for node, partition in zip(c.of, parts):
        assert Kafka(node.kafka_port).fetch("txn", partition, 0, is_committed=True) == (0, 2, [(0, None, b"x")])
    _, error, producer, epoch = ask(c.learner, INIT_PRODUCER_ID, 0, None, 0)
    assert Kafka(c.of[1].kafka_port).produce("txn", parts[1], batch([b"y"], producer, epoch, 0)) == (error, 2) == (0, 2)


@shared
def test_any_node_administers_the_cluster(c):
    for n, node in enumerate(c.nodes[1:]):
        k, name = Kafka(node.kafka_port), f"admin{n}"
        assert create(k, new(name, 4)) == [0] and k.ask(GROW, 0, [(name, 8, None)], 1000, False)[1] == [(name, 0, None)]
        for partition, shard in enumerate(c.shards_of(name, 8)):
            assert Kafka(c.of[shard].kafka_port).produce(name, partition, batch([b"x"])) == (0, 0)
        assert k.ask(ALTER, 0, [(TOPIC, name, [("retention.ms", 0, "12345678")])], False)[1][0][0] == 0
        assert [row[1] for row in k.ask(ELECT, 1, 0, [(name, range(9))], 1000)[2][0][1]] == [84] * 8 + [3]
        found = k.ask(REASSIGN, 0, 1000, [(name, [(0, c.ids), (1, [77])])])[3]
        assert [row[1] for row in found[0][1]] == [0, 39]

        salted = hashlib.pbkdf2_hmac("sha256", b"secret", b"salt", 4096)
        assert k.ask(ALTER_SCRAM, 0, [], [(name, 1, 4096, b"salt", salted)])[1] == [(name, 0, None)]
        assert k.ask(CREATE_ACLS, 1, [(TOPIC, name, 3, f"User:{name}", "*", 3, 3)])[1] == [(0, None)]
        rate, = struct.unpack(">q", struct.pack(">d", 1e6))
        assert k.ask(ALTER_QUOTAS, 0, [([("user", name)], [("producer_byte_rate", rate, False)])], False)[1][0][0] == 0
        for other in c.nodes:
            assert ask(other, DESCRIBE, 0, [(TOPIC, name, ["retention.ms"])])[1][0][4][0][1] == "12345678"
            assert ask(other, DESCRIBE_ACLS, 1, TOPIC, None, 1, f"User:{name}", None, 1, 1)[3][0][1] == name
            assert ask(other, DESCRIBE_QUOTAS, 0, [("user", 0, name)], False)[3][0][1][0][1] == rate
        assert list(Login(c.nodes[n - 1], "SCRAM-SHA-256").enter(name, "secret").metadata()[2]) == [name]

        assert k.ask(DELETE, 1, [name], 1000)[1] == [(name, 0)]
        assert all(metadata(other, name)[2] == {name: (3, [])} for other in c.nodes)
        assert k.metadata(name, create=True)[2] == {name: (0, [c.ids[c.shards_of(name, 1)[0]]])}


# ---- failures

@shared
def test_a_shard_without_a_leader_affects_only_its_own(c):
    parts, shards = make_topic(c, "down"), c.shards_of("down", 8)
    groups = ["plain", "{%s}" % c.tags[1], "{%s}" % c.tags[2]]
    for lost in 2, 0:
        c.of[lost].kill()
        leaders = [-1 if shard == lost else c.ids[shard] for shard in range(3)]
        for node in reversed(c.up()):  # the learner hears no leader first
            wait_for(f"{node.name} to miss only this leader", lambda: [
                (row[1], row[4]) for row in ask(node, FIND_COORDINATOR, 4, 0, groups)[1]] == [
                (leader, NO_COORDINATOR if leader < 0 else 0) for leader in leaders])
            wait_for(f"the metadata of {node.name}", lambda: metadata(node, "down")[1:] == (
                leaders[0], {"down": (0, [leaders[shard] for shard in shards])}))
        k = Kafka(c.of[1].kafka_port)
        assert k.produce("down", parts[1], batch([b"x"]))[0] == 0
        assert commit(c.of[2 - lost], groups[1], "down", 1) == 0
        if lost == 0:
            found = k.metadata("down", "absent", create=True)[2]
            assert (found["down"][0], found["absent"]) == (0, (NO_LEADER, []))

        send_commit(k, groups[lost], "down", 10)  # its client may have repeated it at the new leader
        assert is_unanswered(k)
        c.of[lost].start().wait_ready()
        assert receive_commit(k) == NOT_COORDINATOR and k.is_closed()
        assert committed(c.of[lost], groups[lost], "down") == -1
        for node in c.nodes:
            wait_for(f"{node.name} to find the leader", lambda: -1 not in metadata(node, "down")[2]["down"][1])


@shared
def test_a_follower_forwards_no_records_before_a_removal(c):
    partition, follower = make_topic(c, "leaving")[2], c.learner
    c.call("HF.SHARD", "STAGE", 2, 1, follower.name)
    k = Kafka(follower.kafka_port)
    assert k.produce("leaving", partition, batch([b"1"])) == (0, 0)
    c.of[2].call("HF.MEMBER", "PROMOTE", follower.name)
    wait_for("the promotion", lambda: follower.members()[follower.name]["role"] == "voter")
    k.send_produce("leaving", partition, batch([b"2"]), acks=0)
    assert k.produce("leaving", partition, batch([b"x"]))[0] == NOT_LEADER and k.is_closed()
    assert Kafka(c.of[2].kafka_port).produce("leaving", partition, batch([b"3"])) == (0, 2)
    c.call("HF.SHARD", "STAGE", 2)
    assert Kafka(follower.kafka_port).produce("leaving", partition, batch([b"4"])) == (0, 3)


def begin_stuck_split(c):
    """Returns a learner, and a function that begins its split. The learner then ends, so the split remains pending."""
    need_crash_points()
    child = c.add("b", ["--machine", "b"], start=False).start(env={"HOLDFAST_CRASH_AT": "fork-halted"})
    c.assign([child], 0)
    wait_for_brokers(c)
    return child, lambda: (c.retry("HF.SHARD", "SPLIT", 0, "8192-16383", "b"), child.wait_end())


def send_both(k, topic, n, acks=-1, timeout_ms=120000):
    """One record for each of the partitions 0 and 1."""
    values = (None, acks, timeout_ms, [(topic, [(p, batch([b"%d" % n])) for p in (0, 1)])])
    k.send(PRODUCE, 7, LAYOUTS[PRODUCE, 7][1], values, acks != 0)


def results_of_both(k):
    return [row[1:3] for row in receive(k)[0][0][1]]


def test_clients_of_the_parent_follow_a_split():
    """The names of the topics are in the lower half of the slots, so partition 1 and the tag {a} move."""
    with Sharded(1, voters=1, extra=PATIENT, room=1).with_kafka() as c:
        parent, numbers = c.nodes[0], [b"%d" % n for n in range(20)]
        plain, silent, hasty, polls, session, member, gone = clients = [Kafka(parent.kafka_port) for _ in range(7)]
        assert create(plain, *(new(name, 2) for name in "bcfg")) == [0] * 4
        producer = ask(parent, INIT_PRODUCER_ID, 0, None, 0)[2:]
        assert plain.produce("g", 1, batch([b"0"], *producer, 0)) == (0, 0) and commit(parent, "{a}gone", "b", 1) == 0
        child, split = begin_stuck_split(c)
        send_fetch(polls, ("f", 1, 0, 1000), wait_ms=600000)
        fetch_as(session, "f", [0, 1], session=(0, 0))
        fetch_as(session, "f", [], session=(fetched(session)[0], 1), wait_ms=600000)
        wait_for("the fetches to wait", lambda: parent.info("clients")["blocked_clients"] == "2")
        split()

        assert receive_fetch(polls) == [(NOT_LEADER, [])] and fetched(session)[1] == {1: (NOT_LEADER, -1, [])}
        assert metadata(parent, "b")[2] == {"b": (0, [1, 1])}
        idempotent = Kafka(parent.kafka_port)
        for n in 1, 2:
            send(idempotent, PRODUCE, 7, None, -1, 120000, [("g", [(1, batch([b"%d" % n], *producer, n))])])
        for n in range(20):
            send_both(plain, "b", n)
            send_both(silent, "c", n, acks=0)
        silent.close()
        send_commit(member, "{a}", "b", 7)
        send_commit(gone, "{a}gone", "b", 7)
        gone.sock.shutdown(socket.SHUT_WR)
        for n in range(2):  # the second must not overtake the first
            send_both(hasty, "f", n, timeout_ms=1)
        assert results_of_both(hasty) == [(0, 0), (NOT_LEADER, -1)] and results_of_both(hasty) == [(NOT_LEADER, -1)] * 2
        assert hasty.is_closed() and is_unanswered(plain, member, idempotent)

        child.start()
        assert [results_of_both(idempotent) for _ in range(2)] == [[(0, 1)], [(0, 2)]]
        assert [results_of_both(plain) for _ in range(20)] == [[(0, n), (0, n)] for n in range(20)]
        assert receive_commit(member) == 0
        with contextlib.suppress(ConnectionError):  # after 10 s, the node closes such a connection
            assert receive_commit(gone) == NOT_COORDINATOR
        brokers, _, topics = metadata(parent, "b")
        assert list(brokers.values()).count(("127.0.0.1", child.kafka_port)) == 1, brokers
        assert [brokers[leader][1] for leader in topics["b"][1]] == [parent.kafka_port, child.kafka_port]
        assert values_of(child, "b", 1) == numbers and values_of(child, "f", 1) == []
        wait_for("the records of acks 0", lambda: values_of(parent, "c", 0) == values_of(child, "c", 1) == numbers)
        assert [committed(child, group, "b") for group in ("{a}", "{a}gone")] == [7, 1]
        for n in range(4):  # all but the last are repetitions
            assert Kafka(child.kafka_port).produce("g", 1, batch([b"%d" % n], *producer, n)) == (0, n)

        c.settle_shards(2)
        wait_for("the producer to be sent to the child",
                 lambda: idempotent.produce("g", 1, batch([b"3"], *producer, 3))[0] == NOT_LEADER)
        send_both(plain, "b", 20)
        assert results_of_both(plain) == [(0, 20), (0, 20)]
        fresh = Kafka(parent.kafka_port)
        assert fresh.produce("b", 1, batch([b"x"]))[0] == NOT_LEADER
        fresh.send_produce("b", 1, batch([b"x"]), acks=0)
        assert fresh.is_closed()
        for k in clients:
            k.close()


def test_batches_keep_their_order_when_a_split_is_canceled():
    if not LONG:
        raise Skip("HOLDFAST_LONG is not set")
    with Sharded(1, voters=1, extra=PATIENT, room=1).with_kafka() as c:
        k = Kafka(c.nodes[0].kafka_port, 2 * PATIENCE)
        assert create(k, new("b", 2)) == [0]
        begin_stuck_split(c)[1]()
        time.sleep(15)  # a request waits for 30 s at most, and the split is canceled after as long
        n = 0
        while c.listing()["split"] is not None or n % 100 != 0:
            send_both(k, "b", n)
            n += 1
            time.sleep(0.02)
        assert [results_of_both(k) for _ in range(n)] == [[(0, i), (0, i)] for i in range(n)]


def test_each_process_advertises_its_own_port():
    c = Machines(1, processes=2, shards=2).with_kafka()
    c.machines[0].extra += ["--kafka-advertise", "broker.example:19092"]
    with c:
        wanted = {number: ("broker.example", 19092 + node.index) for number, node in c.brokers().items()}
        for node in c.nodes:
            wait_for("both brokers", lambda: metadata(node, "none")[0] == wanted and len(wanted) == 2)


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
