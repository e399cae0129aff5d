#!/usr/bin/env python3
"""Fetching from followers: racks, the leader's choice, and consumers whose follower fails.
Run: HOLDFASTD=build/holdfastd KAFKA_PYTHON=... tests/cluster/test_kafka_followers.py [part of a test's name ...]

A busy machine can make any follower unusable for a moment, so the tests wait for each direction."""
import collections
import contextlib
import itertools
import os
import re
import subprocess
import threading

from clusters import ShimCluster
from harness import Cluster, Skip, free_ports, run_tests, wait_for
from kafka_clients import CLUSTER, Producer
from kafka_wire import FETCH, LAYOUTS, METADATA, Kafka, encode, records_of, request
from relay import Relays

HERE, NO_SESSION = -1, 70
Fetched = collections.namedtuple("Fetched", "error session partition_error end aborted preferred records")


def in_zones(c):
    for node in c.nodes:
        node.extra += ["--zone", zone(node)]
    return c.with_kafka()


def zone(node):
    return f"zone{node.number}"


def transfer(c, to):
    if c.leader() is not to:
        c.leader().call("HF.TRANSFER", to.name)
        wait_for("the transfer", lambda: c.leader() is to)


def send_fetch(k, rack, offset=0, client="test", session=(0, -1), wait_ms=0, replica=-1):
    """A committed fetch of partition 0 of the topic t. An incremental one names no partition."""
    topics = [] if session[1] > 0 else [("t", [(0, -1, offset, -1, 8 << 20)])]
    body = encode(LAYOUTS[FETCH, 11][1], (replica, wait_ms, 1, 8 << 20, 1, *session, topics, [], rack), False)
    k.correlation += 1
    k.pending.append((k.correlation, FETCH, 11))
    k.sock.sendall(request(FETCH, 11, k.correlation, body, client))


def fetch(k, *args, **options):
    send_fetch(k, *args, **options)
    _, error, session, topics = k.receive(LAYOUTS[FETCH, 11][2])
    _, partition_error, end, _, _, aborted, preferred, data = topics[0][1][0] if topics else (None,) * 8
    return Fetched(error, session, partition_error, end, aborted, preferred, data)


def fetch_once(port, *args, **options):
    """The leader remembers its directions for each connection, so this uses a new one."""
    with contextlib.closing(Kafka(port)) as k:
        return fetch(k, *args, **options)


def route(leader, rack, **options):
    return fetch_once(leader.kafka_port, rack, **options).preferred


def wait_usable(leader, *nodes):
    for node in nodes:
        wait_for(f"the direction to node {node.number}", lambda: route(leader, zone(node)) == node.number)


def fetches(node, result):
    return node.counter(f'kafka_fetches_total{{result="{result}"}}')


def sent_to_peers(node):
    return sum(map(int, re.findall(r"(?m)^holdfast_peer_bytes_sent_total\S* (\d+)$", node.http("/metrics")[1])))


def check_racks(c, leader, near):
    k = Kafka(near.kafka_port)
    racks = {node.number: zone(node) for node in c.nodes}
    assert {b[0]: b[3] for b in k.ask(METADATA, 1, [])[0]} == racks
    assert {b[0]: b[3] for b in k.ask(CLUSTER, 0, False)[5]} == racks
    assert route(leader, zone(leader)) == route(leader, "elsewhere") == route(leader, zone(near).upper()) == HERE
    assert route(leader, "") == route(leader, zone(near), replica=7) == HERE
    wait_for("a fetch at a follower of another zone", lambda: route(near, zone(leader)) == HERE)


def check_source_of_bytes(c, leader, near):
    for _ in range(4):
        leader.call("HF.PRODUCE", "t", "VALUE", b"x" * 300000)
    c.same_digest()

    def measure():
        return (sent_to_peers(leader), leader.counter("topic_fetched_bytes_total"),
                near.counter("segment_read_bytes_total"), fetches(near, "served"))

    def fetch_at_follower():
        before, fetched = measure(), fetch_once(near.kafka_port, zone(near))
        sent, leader_read, read, served = (b - a for a, b in zip(before, measure()))
        return served == 1 and (len(fetched.records), sent, leader_read, read)

    size, sent, leader_read, read = wait_for("a fetch that is not forwarded", fetch_at_follower)
    assert size > 1200000 and read > 1200000 and leader_read == 0 and sent < size / 2, (size, sent, leader_read, read)


def check_consumer_that_does_not_follow(leader, near):
    def fetch_twice():
        with contextlib.closing(Kafka(leader.kafka_port)) as k:
            first, second = fetch(k, zone(near)), fetch(k, zone(near))
            return first.preferred == near.number and (first, second, fetch(k, zone(near), 1))

    first, *later = wait_for("a direction", fetch_twice)
    assert (first.partition_error, first.records) == (0, b"")
    assert all(f.preferred == HERE and f.records for f in later)


def check_spreading(c, leader):
    def routes(at):
        return [{HERE: at.number}.get(r, r) for r in (route(at, "", offset=4, client=f"c{i}") for i in range(24))]

    assert set(routes(leader)) == {leader.number}
    leader.call("CONFIG", "SET", "kafka-spread-consumers", "yes")
    chosen = wait_for("the use of all nodes", lambda: len(set(r := routes(leader))) == 3 and r == routes(leader) and r)
    assert route(leader, "elsewhere") == HERE
    successor = c.followers()[0]
    transfer(c, successor)
    wait_for("the same choice by the next leader", lambda: routes(successor) == chosen)


def check_sessions(leader, rack, follower):
    """A session at the leader ends when its consumer is to move, and the follower grants another."""
    def open_session(node):
        k = Kafka(node.kafka_port)
        return k, fetch(k, rack, 4, session=(0, 0))

    assert follower.stop() == 0
    wait_for("the end of the direction", lambda: route(leader, rack) == HERE)
    k, fetched = open_session(leader)
    assert fetched.preferred == HERE and fetched.session != 0
    epochs = itertools.count(1)
    assert fetch(k, rack, session=(fetched.session, next(epochs)))[:3] == (0, fetched.session, None)
    follower.start()
    wait_for("the session's end", lambda: fetch(k, rack, session=(fetched.session, next(epochs))).error == NO_SESSION)
    wait_for("the direction", lambda: open_session(leader)[1].preferred == follower.number)

    def fetch_new_record():
        k, first = open_session(follower)
        leader.call("HF.PRODUCE", "t", "VALUE", "new")
        second = fetch(k, rack, session=(first.session, 1))
        return first.preferred == HERE and second.error == 0 and (first, second)

    first, second = wait_for("a session at the follower", fetch_new_record)
    assert second.end == first.end + 1 and records_of(second.records)[-1][2] == b"new"


def test_the_leader_directs_consumers():
    c = in_zones(Cluster(3, room=1))
    second_ports = free_ports(2)
    for node in c.nodes[:2]:
        node.extra += ["--kafka-second-listen", f"127.0.0.1:{second_ports + node.number - 1}"]
    with c:
        leader, near, other = c.nodes
        transfer(c.prevent_elections(), leader)
        leader.call("HF.TOPIC", "CREATE", "t")
        wait_usable(leader, near, other)
        check_racks(c, leader, near)
        wait_for("the second port", lambda: fetch_once(second_ports, zone(near)).preferred == near.number)
        assert fetch_once(second_ports, zone(other)).preferred == HERE
        check_source_of_bytes(c, leader, near)
        check_consumer_that_does_not_follow(leader, near)
        check_sessions(leader, zone(other), other)
        check_spreading(c, leader)

        learner = c.add("far", extra=["--join-as-learner", "yes", "--zone", "far"])
        wait_for("the direction to the learner", lambda: route(c.leader(), "far", offset=4) == learner.number)
        assert learner.number not in {route(c.leader(), "", offset=4, client=f"c{i}") for i in range(24)}


CONSUMER = """
import select, sys
from confluent_kafka import Consumer, TopicPartition
consumer = Consumer({"bootstrap.servers": sys.argv[1], "client.rack": sys.argv[2], "group.id": "g", "log_level": 0,
                     "auto.offset.reset": "error", "enable.auto.commit": False, "fetch.error.backoff.ms": 50,
                     "fetch.wait.max.ms": 100})
consumer.assign([TopicPartition("t", 0, 0)])
while not select.select([sys.stdin], [], [], 0)[0]:
    if (message := consumer.poll(0.1)) is not None:
        print(message.error() or message.value().decode(), flush=True)
"""


class Consumer(contextlib.AbstractContextManager):
    """librdkafka's consumer, which must receive exactly the values of `append`."""

    def __init__(self, leader, rack):
        if not os.environ.get("KAFKA_PYTHON"):
            raise Skip("KAFKA_PYTHON is not set")
        self.leader, self.expected, self.lines = leader, [], []
        self.process = subprocess.Popen([os.environ["KAFKA_PYTHON"], "-c", CONSUMER, f"127.0.0.1:{leader.kafka_port}",
                                         rack], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self.lines.extend, args=(self.process.stdout,), daemon=True).start()

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def append(self):
        self.expected.append(f"{len(self.expected)}\n")
        self.leader.call("HF.PRODUCE", "t", "VALUE", self.expected[-1].strip())

    def receive(self):
        wait_for("the records", lambda: len(self.lines) >= len(self.expected))
        assert self.lines == self.expected

    def wait_served_by(self, node):
        def is_served():
            before = node.counter("topic_fetched_records_total")
            self.append()
            self.receive()
            return node.counter("topic_fetched_records_total") > before

        wait_for(f"records from node {node.number}", is_served, patience=90, every=0.1)  # above the first holds


def check_transactions(leader, near, consumer):
    producer = Producer(leader, "x")
    assert producer.init() == 0 and producer.add(("t", [0])) == [0] and producer.produce(b"aborted") == 0
    consumer.append()
    values = [r[2] for r in records_of(wait_for("records", lambda: fetch_once(near.kafka_port, zone(near)).records))]
    assert values == [line.strip().encode() for line in consumer.expected[:-1]]
    assert producer.end(False) == 0
    consumer.wait_served_by(near)


def is_returned(node, leader, offset):
    """The offset is beyond what the node has, but it is in range."""
    with contextlib.suppress(ConnectionError):
        fetched = fetch_once(node.kafka_port, zone(node), offset)
        assert (fetched.partition_error, fetched.preferred, fetched.records) == (0, leader.number, b""), fetched
        return True
    return False


def test_librdkafka_returns_from_a_follower_that_fails():
    # Neither of these timeouts may be needed for the return.
    c = in_zones(ShimCluster(3, extra=["--no-leader-timeout", "60000", "--no-leader-disconnect", "0"]))
    with Relays(c) as relays, c:
        leader, near = c.prevent_elections().leader(), c.followers()[0]
        leader.call("HF.TOPIC", "CREATE", "t")
        with Consumer(leader, zone(near)) as consumer, contextlib.closing(Kafka(near.kafka_port)) as k:
            consumer.wait_served_by(near)
            check_transactions(leader, near, consumer)

            end = Kafka(leader.kafka_port).fetch("t", 0, 0)[1]
            session = wait_for("a session", lambda: fetch(k, zone(near), end, session=(0, 0)).session)
            relays.isolate(near)
            consumer.wait_served_by(leader)
            wait_for("the return", lambda: is_returned(near, leader, end + 1))
            wait_for("the end of the direction", lambda: route(leader, zone(near)) == HERE)
            assert fetch(k, zone(near), session=(session, 1)).error == NO_SESSION
            assert fetch(k, zone(near), end, session=(0, 0)).preferred == leader.number
            relays.heal()
            consumer.wait_served_by(near)

            near.stop_applying(leader)
            consumer.append()
            wait_for("the end of the direction", lambda: route(leader, zone(near)) == HERE)
            consumer.wait_served_by(leader)
            end = Kafka(leader.kafka_port).fetch("t", 0, 0)[1]
            assert Kafka(near.kafka_port).fetch("t", 0, end) == (0, end, []) and fetches(near, "forwarded") > 0
            wait_for("the return", lambda: route(near, zone(near)) == leader.number and fetches(near, "returned"))
            near.rules()

        other = c.followers()[1]
        with Consumer(leader, zone(other)) as second:
            second.expected = consumer.expected
            second.wait_served_by(other)
            other.kill()
            second.wait_served_by(leader)
            assert route(leader, zone(other)) == HERE


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
