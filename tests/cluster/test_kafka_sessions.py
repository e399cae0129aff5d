#!/usr/bin/env python3
"""Fetch sessions: their protocol, their cost, their memory, and their agreement with full fetches.
Run: HOLDFASTD=build/holdfastd [KAFKA_PYTHON=...] tests/cluster/test_kafka_sessions.py [part of a test's name ...]
KAFKA_PYTHON is a Python that has kafka-python 2.1 or later. HOLDFAST_SEED selects other random operations."""
import contextlib
import os
import random
import subprocess
import tempfile

import tenants
import tiers
from clusters import ShimCluster
from fetch_sessions import BAD_EPOCH, MIB, NOT_FOUND, Session, from_start, offsets_in
from harness import HOLDFASTD, PATIENCE, Cluster, Skip, at, run_tests, tool, wait_for
from kafka_clients import Login, Producer
from kafka_wire import FETCH, Kafka
from operations import SMALL
from relay import Relays
from tenants import password_of

OUT_OF_RANGE, NO_TOPIC, NOT_LEADER, DENIED = 1, 3, 6, 29
FOREVER_MS = 3600000
READ = "kafka_fetch_partitions_read_total"


def produce(node, topic, index, value="v"):
    return node.call("HF.PRODUCE", topic, "PARTITION", index, "VALUE", value)[1]


def create(node, topic, n):
    node.call("HF.TOPIC", "CREATE", topic, "PARTITIONS", n)
    return from_start(topic, n)


def errors_of(results):
    return {key: result.error for key, result in results.items()}


def wait_blocked(node, n=1):
    wait_for(f"{n} waiting fetches", lambda: int(node.info("clients")["blocked_clients"]) == n)


def wait_sessions(node, n):
    wait_for(f"{n} sessions", lambda: node.counter("kafka_fetch_sessions") == n)


@contextlib.contextmanager
def reading(node, n_max):
    before = node.counter(READ)
    yield
    assert node.counter(READ) - before <= n_max


def check_only_changes_are_read(node):
    positions = create(node, "wide", 200)
    for version in range(7, 13):
        s = Session(node, positions, version)
        assert len(s.fetch()) == 200 and s.id > 0
        with reading(node, 0):
            assert s.fetch() == {} and s.fetch(wait_ms=1) == {}
        with reading(node, 3):
            produce(node, "wide", version)
            first = s.fetch()
            assert list(first) == [("wide", version)] and s.fetch() == first  # until the position moves
            assert s.consume(first) == {("wide", version): [0]} and s.fetch() == {}
        positions = s.positions
    s = Session(node, positions, is_full=True)
    assert s.poll() == {}
    with reading(node, 1):
        s.send(wait_ms=FOREVER_MS)
        wait_blocked(node)
        produce(node, "wide", 100)
        assert s.consume(s.receive()) == {("wide", 100): [0]}


def check_epochs_and_ids(node):
    s = Session(node, create(node, "epochs", 2))
    s.fetch()
    for epoch in 2, 2 ** 31 - 1:
        s.epoch = epoch
        assert s.fetch() == {} and s.error == BAD_EPOCH
    s.epoch = 1
    produce(node, "epochs", 0)
    s.fetch()  # the client loses this response, and repeats its request
    s.epoch = 1
    assert s.fetch() == {} and s.error == BAD_EPOCH
    old = s.id
    assert s.poll() == {("epochs", 0): [0]} and s.id not in (0, old)

    def error_for(kafka, session, epoch):
        return kafka.ask(FETCH, 7, -1, 0, 1, MIB, 0, session, epoch, [], [])[1]
    other = Kafka(node.kafka_port)
    assert [error_for(s.kafka, session, 1) for session in (old, 0, -1)] == [NOT_FOUND] * 3
    assert [error_for(other, s.id, epoch) for epoch in (1, 0, -1)] == [NOT_FOUND, 0, 0]
    assert s.poll() == {}  # the other connection has not closed it
    assert error_for(s.kafka, s.id, -1) == 0 and s.fetch() == {} and s.error == NOT_FOUND


def check_unusual_requests(node):
    s = Session(node, create(node, "odd", 2))
    twice = [("odd", [(0, 0, -1, MIB)] * 2)]
    _, error, session, topics = s.kafka.ask(FETCH, 7, -1, 0, 1, MIB, 0, 0, 0, twice, [])
    assert (error, session, len(topics[0][1])) == (0, 0, 2)
    s.fetch()
    s.sent["never", 0] = s.sent["x" * 30000, 0] = 0
    assert s.fetch(wait_ms=-5) == {} and s.fetch(wait_ms=FOREVER_MS, bytes_min=0) == {}
    s.positions.update({("odd", -1): 0, ("absent", 0): 0, ("odd", 1): 7})
    for _ in range(2):
        assert errors_of(s.fetch(wait_ms=FOREVER_MS)) == {("odd", -1): NO_TOPIC, ("absent", 0): NO_TOPIC,
                                                          ("odd", 1): OUT_OF_RANGE}
    s.positions = {}
    assert s.fetch(wait_ms=FOREVER_MS) == {} and s.error == 0
    s.positions = {("x" * 30000, 0): 0}
    assert s.fetch() == {} and s.error == NOT_FOUND
    assert list(errors_of(s.fetch()).values()) == [NO_TOPIC] and s.id == 0


def check_fairness(node):
    s = Session(node, {**create(node, "fair1", 2), **create(node, "fair2", 2)})
    keys = list(s.positions)
    for key in keys * 3:
        produce(node, *key)
    assert [s.poll(bytes_max=1) for _ in range(13)] == [{key: [n]} for n in range(3) for key in keys] + [{}]


def check_waiting(node):
    s = Session(node, create(node, "waits", 4))
    s.fetch()
    s.send(wait_ms=FOREVER_MS, bytes_min=2500)
    fetched = node.counter("topic_fetched_records_total")
    for index in range(3):
        wait_blocked(node)
        produce(node, "waits", index, "x" * 1000)
    assert s.consume(s.receive()) == {("waits", index): [0] for index in range(3)}
    assert node.counter("topic_fetched_records_total") == fetched + 3
    produce(node, "waits", 3)
    assert s.poll(wait_ms=20, bytes_min=2500) == {("waits", 3): [0]}

    s.positions = create(node, "t", 1)
    p = Producer(node, "x")
    assert p.init() == 0 and p.add(("t", [0])) == [0] and p.produce(b"v") == 0
    assert s.fetch(is_committed=True)["t", 0][:3] == (0, 1, 0)
    s.send(wait_ms=FOREVER_MS, is_committed=True)
    wait_blocked(node)
    assert p.end(True) == 0 and offsets_in(s.receive()["t", 0]) == [0]
    s.positions["t", 0] = 2
    s.send(wait_ms=FOREVER_MS)
    wait_blocked(node)
    node.call("HF.TOPIC", "DELETE", "t")
    assert errors_of(s.receive()) == {("t", 0): NO_TOPIC}

    s.positions = {("waits", 0): 1}
    s.send(wait_ms=FOREVER_MS)
    wait_blocked(node)
    s.kafka.close()
    wait_blocked(node, 0)


def check_permissions(node):
    positions = {**create(node, "open", 20), **create(node, "secret", 20)}
    for is_full in False, True:
        node.call("ACL", "SETUSER", "u", "reset", "on", ">pw", "+@all", "~topic:open", "~topic:secret")
        s = Session(Login(node, "PLAIN").enter("u", "pw"), positions, is_full=is_full)
        s.poll()
        node.call("ACL", "SETUSER", "u", "resetkeys", "~topic:open")
        offset = produce(node, "open", 0)
        results = s.fetch(wait_ms=FOREVER_MS)
        assert s.consume(results) == {("open", 0): [offset]}
        assert {key: r[:4] for key, r in results.items() if r.error} == {
            key: (DENIED, -1, -1, -1) for key in from_start("secret", 20)}
        node.call("ACL", "SETUSER", "u", "~topic:secret")
        assert s.poll() == {}
        s.send(wait_ms=FOREVER_MS)
        wait_blocked(node)
        node.call("ACL", "SETUSER", "u", "resetkeys", "~topic:open")
        offset = produce(node, "secret", 0)
        assert s.receive()["secret", 0] == (DENIED, -1, -1, -1, None, b"")
        node.call("ACL", "SETUSER", "u", "allkeys", "-hf.fetch")
        assert errors_of(s.fetch()) == dict.fromkeys(positions, DENIED)
        node.call("ACL", "SETUSER", "u", "+hf.fetch")
        assert s.poll() == {("secret", 0): [offset]}
        positions = s.positions


def test_requests():
    with Cluster(1).with_kafka() as c:
        for check in (check_only_changes_are_read, check_epochs_and_ids, check_unusual_requests, check_fairness,
                      check_waiting, check_permissions):
            check(c.leader())
        s = Session(c.leader(), from_start("open", 1))
        s.send(wait_ms=FOREVER_MS, bytes_min=MIB)
        wait_blocked(c.leader())
        assert c.leader().stop() == 0


def test_memory_is_limited():
    with Cluster(1, extra=["--kafka-fetch-session-memory", "64kb"]).with_kafka() as c:
        node = c.leader()
        create(node, "t", 1000)
        waiting, idle, late = (Session(node, from_start("t", 100)) for _ in range(3))
        assert waiting.poll() == idle.poll() == {} and waiting.id != 0 and idle.id != 0
        waiting.send(wait_ms=FOREVER_MS)
        wait_blocked(node)
        large = Session(node, from_start("t", 1000))
        assert large.poll() == {} and large.id == 0 and node.counter("kafka_fetch_sessions_refused_total") == 1
        wait_for("the eviction of the idle session", lambda: late.poll() == {} and late.id != 0, every=0.2)
        assert idle.fetch() == {} and idle.error == NOT_FOUND
        assert node.counter("kafka_fetch_sessions_evicted_total") == 1
        assert 32000 < node.counter("kafka_fetch_session_bytes") <= 65536

        late.positions = from_start("t", 1000)
        assert late.fetch() == {} and late.error == NOT_FOUND
        node.call("CONFIG", "SET", "kafka-fetch-session-memory", 0)
        produce(node, "t", 0)
        assert waiting.consume(waiting.receive()) == {("t", 0): [0]}
        wait_sessions(node, 0)
        assert idle.poll() == {("t", 0): [0]} and idle.id == 0

        node.call("CONFIG", "SET", "kafka-fetch-session-memory", "1mb")
        for _ in range(20):
            Session(idle.kafka, from_start("t", 1)).fetch()
        assert node.counter("kafka_fetch_sessions") == 8
        idle.kafka.close()
        wait_sessions(node, 0)
        assert node.counter("kafka_fetch_session_bytes") == 0


def test_the_largest_account_pays():
    """R859. An account is a tenant with all of its users, or a user outside tenants."""
    with Cluster(1, extra=["--kafka-fetch-session-memory", "128kb"]).with_kafka() as c:
        node = c.leader()
        create(node, "t", 100)
        node.call("ACL", "SETUSER", "alone", "on", ">" + password_of("alone"), "~*", "+@all")
        for name in "busy", "quiet":
            tenants.create(node, name)
            create(tenants.login(node, name), "t", 100)

        def opened(name, n, **options):
            session = Session(Login(node, "PLAIN").enter(name, password_of(name)), from_start("t", n), **options)
            assert session.poll() == {}
            return session

        early, busy = opened("quiet", 1), [opened("busy", 100)]
        while busy[-1].id != 0:
            busy.append(opened("busy", 100))
        while busy[-1].sent != from_start("t", 1) or busy[-1].id != 0:  # leaves no room at all
            busy.append(opened("busy", max(1, len(busy[-1].sent) // (1 if busy[-1].id else 2))))
        busy = [session for session in busy if session.id != 0]
        for session in busy:
            session.send(wait_ms=FOREVER_MS)
        wait_blocked(node, len(busy))
        late = [opened("quiet", 50), opened("alone", 50)]
        assert all(session.id != 0 for session in late)
        assert busy[0].receive() == {} and busy[0].fetch() == {} and busy[0].error == NOT_FOUND
        assert busy[0].poll() == {} and busy[0].id == 0
        hidden = opened("alone", 40, is_full=True)
        with reading(node, 0):
            assert all(session.poll() == {} for session in (early, hidden, *late))
        wait_for("the end of evicted sessions", lambda: node.counter("kafka_fetch_session_bytes") <= 128 << 10)


class Compared:
    """A session, and what its client knows of each partition after all responses."""

    def __init__(self, node, is_full):
        self.session, self.reference, self.view = Session(node, is_full=is_full), Kafka(node.kafka_port), {}

    def read_separately(self, is_committed):
        """Requests of a few partitions use no hidden session."""
        items, results = list(self.session.positions.items()), {}
        for i in range(0, len(items), 30):
            results.update(Session(self.reference, items[i:i + 30], is_full=True).fetch(is_committed=is_committed))
        return results

    def check(self, rng):
        s, is_committed = self.session, rng.random() < 0.7
        results = s.fetch(is_committed=is_committed, wait_ms=rng.choice([0, 2]), bytes_min=rng.choice([1, 1, 300]))
        assert s.error == 0
        self.view = {key: results.get(key) or self.view[key]._replace(aborted=[], data=b"") for key in s.positions}
        expected = self.read_separately(is_committed)
        assert self.view == expected, [(key, self.view[key], r) for key, r in expected.items() if self.view[key] != r]
        for key, result in results.items():
            if result.error == OUT_OF_RANGE:
                s.positions[key] = result.first
            elif result.data and rng.random() < 0.9:
                s.positions[key] = result.stable if is_committed else result.end


def compare_at_random(c, n_steps):
    seed = int(os.environ.get("HOLDFAST_SEED", 1))
    rng, sizes, producer = random.Random(seed), {"t": 2, "u": 4, "wide": 36}, None
    keys = [key for topic, n in sizes.items() for key in create(c.leader(), topic, n)]
    consumers = [Compared(node, is_full) for node in c.nodes if node.binary == HOLDFASTD for is_full in (False, True)]
    for consumer in consumers:
        consumer.session.positions = dict.fromkeys(keys, 0)
    leader, has_u = c.leader(), True
    for step in range(n_steps):
        consumer, what = rng.choice(consumers), rng.random()
        key = rng.choice([key for key in keys[:10] if has_u or key[0] != "u"])
        if step == n_steps // 2:
            leader = next(node for node in c.followers() if node.binary == HOLDFASTD)
            assert tool("transfer", leader.number, *at(c.leader()))[0] == 0 and c.leader([leader])
            c.settle()
        elif what < 0.45:
            produce(leader, *key)
        elif what < 0.55:
            leader.call("HF.TOPIC", "TRIM", *key, produce(leader, *key) + rng.randrange(2) if what < 0.5 else
                        leader.call("HF.FETCH", *key, "END")[0][1])
        elif what < 0.7 and producer is None:
            producer = Producer(leader, "x")
            assert producer.init() == 0 and producer.add(("t", [0])) == [0] and producer.produce(b"v") == 0
        elif what < 0.7:
            producer.kafka = Kafka(leader.kafka_port)
            assert producer.end(rng.random() < 0.5) == 0
            producer = None
        elif what < 0.8:
            if has_u:
                leader.call("HF.TOPIC", "DELETE", "u")
            if has_u := rng.random() < 0.8:
                create(leader, "u", rng.choice([4, 5]))
        elif what < 0.9:
            consumer.session.positions.pop(key, None)
        else:
            consumer.session.positions[key] = rng.randrange(3)
        consumer.check(rng)


def check_redirection(leader, follower):
    def is_redirected():  # a busy follower can become unusable between two fetches
        s, rack = Session(leader, from_start("wide", 1)), f"zone{follower.number}"
        with contextlib.closing(s.kafka):
            s.fetch()
            return (s.fetch(rack=rack) == {} and s.error == NOT_FOUND and
                    s.fetch(rack=rack)["wide", 0].end == -1 and s.id == 0)
    wait_for("a redirection", is_redirected)


def check_stalled_follower(leader, follower):
    """It applies nothing, so its feed reports nothing, and it forwards its reads."""
    s = Session(follower, create(leader, "stalled", 3))
    assert s.poll() == {}
    follower.stop_applying(leader)
    try:
        produce(leader, "stalled", 1)
        assert s.poll() == {("stalled", 1): [0]} and s.fetch(wait_ms=1) == {}
        s.send(wait_ms=FOREVER_MS)
        wait_blocked(follower)
        produce(leader, "stalled", 2)
        assert s.consume(s.receive()) == {("stalled", 2): [0]}
    finally:
        follower.rules()
    produce(leader, "stalled", 0)
    assert s.poll() == {("stalled", 0): [0]}


def test_a_session_agrees_with_full_fetches_on_every_node():
    c = ShimCluster(3).with_kafka()
    for node in c.nodes:
        node.extra += ["--zone", f"zone{node.number}"]
    with c:
        compare_at_random(c.prevent_elections(), 200)
        check_redirection(c.leader(), c.followers()[0])
        check_stalled_follower(c.leader(), c.followers()[0])


def test_a_follower_that_was_cut_off():
    c = Cluster(3, extra=[*SMALL, "--no-leader-timeout", "500", "--no-leader-disconnect", "0"]).with_kafka()
    with Relays(c) as relays, c:
        leader, node = c.prevent_elections().leader(), c.followers()[0]
        positions = create(leader, "t", 40)
        waiting, idle, refused = (Session(node, positions) for _ in range(3))
        assert waiting.poll() == idle.poll() == refused.poll() == {}
        waiting.send(wait_ms=FOREVER_MS)
        wait_blocked(node)
        node.call("GET", "k")  # the fetch has passed its gate too
        relays.broken = {way for other in c.nodes for way in ((other.number, node.number), (node.number, other.number))}
        produce(leader, "t", 7)
        refused.send()
        first_index = leader.counter("raft_commit_index")

        def fill():
            leader.call("SET", "filler", os.urandom(256 << 10))
            return int(leader.info()["raft_first_index"]) > first_index
        wait_for("the journal to be truncated", fill)
        installs = node.counter("raft_state_installs_total")
        relays.heal()
        results = refused.receive()
        assert errors_of(results) == dict.fromkeys(positions, NOT_LEADER) or refused.consume(results)
        assert waiting.consume(waiting.receive()) == {("t", 7): [0]}
        c.settle()
        assert node.counter("raft_state_installs_total") > installs
        assert idle.poll() == {("t", 7): [0]}


def test_records_of_the_tier():
    with tempfile.TemporaryDirectory() as tier, Cluster(1, extra=[*tiers.QUICK, "--tier-url", tier]).with_kafka() as c:
        node, got = c.leader(), []
        tiers.create_tiered(c, "local.retention.bytes", 16000)
        tiers.produce(node, 0, 24)
        tiers.wait_states(node, "remote", "remote", "uploaded")
        wait_for("the files to be deleted", lambda: tiers.files_of(node) == {3})
        s = Session(node, {**create(node, "quiet", 40), ("t", 0): 0})
        while len(got) < 24:
            got += s.poll(wait_ms=FOREVER_MS, bytes_max=5000).get(("t", 0), [])
        assert got == list(range(24))


CONSUMER = """
import sys
from kafka import KafkaConsumer, TopicPartition
consumer = KafkaConsumer(bootstrap_servers=sys.argv[1], auto_offset_reset="earliest", fetch_max_wait_ms=100)
consumer.assign([TopicPartition("t", index) for index in range(100)])
for _ in sys.stdin:
    while not (got := [m for records in consumer.poll(100).values() for m in records]):
        pass
    print(*(f"{m.partition}:{m.offset}" for m in got), flush=True)
"""


def test_kafka_python():
    if not os.environ.get("KAFKA_PYTHON"):
        raise Skip("KAFKA_PYTHON does not name an interpreter with kafka-python")
    with Cluster(1).with_kafka() as c:
        node = c.leader()
        create(node, "t", 100)
        command = ["timeout", str(int(4 * PATIENCE)), os.environ["KAFKA_PYTHON"], "-c", CONSUMER, c.bootstrap()]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as consumer:
            def deliver(index):
                offset = produce(node, "t", index)
                print(file=consumer.stdin, flush=True)
                assert consumer.stdout.readline() == f"{index}:{offset}\n"
            deliver(0)
            sent = node.counter("net_output_bytes_total")
            with reading(node, 500):
                for index in range(20):
                    deliver(index % 10)
            assert node.counter("kafka_fetch_sessions") == 1
            assert node.counter("net_output_bytes_total") - sent < 20 * 1000  # a full response has 3,000 bytes
            node.call("CONFIG", "SET", "kafka-fetch-session-memory", 0)
            wait_sessions(node, 0)
            deliver(1)
            node.call("CONFIG", "SET", "kafka-fetch-session-memory", "1mb")
            deliver(2)
            deliver(3)
            assert node.counter("kafka_fetch_sessions") == 1


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
