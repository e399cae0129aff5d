#!/usr/bin/env python3
"""What clients see that live through a restore or a recovery. tests/clients/test_kafka.py has Kafka's real clients.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_fencing.py [part of a test's name ...]"""
import os
import shutil
import time

import restores
import tenants
from archives import Directory, start_archive
from harness import Cluster, at, only_in_full, run_tests, tool, wait_for
from hrana_wire import Stream, refusal
from kafka_clients import COMMIT, HEARTBEAT, JOIN, SYNC, Producer, ask
from kafka_wire import INIT_PRODUCER_ID, Kafka, batch, encode
from releases import old_server
from replies import as_map, error_of, pipeline

STEP = 10 ** 12  # HF_OFFSET_STEP
OUT_OF_RANGE, UNKNOWN_MEMBER, OUT_OF_ORDER, INVALID_TXN_STATE, INVALID_MAPPING = 1, 25, 45, 48, 49


def is_closed(conn):
    try:
        while True:
            conn.read()
    except (OSError, EOFError):
        return True


def produce(node, topic, *values):
    return [node.call("HF.PRODUCE", topic, "PARTITION", 0, "VALUE", value)[1] for value in values]


def fetch(node, topic, offset):
    return [record[3] for record in node.call("HF.FETCH", topic, 0, offset)[0][2]]


def end_of_gap(node):
    """The first offset after the restore in the topics that it has found. `gap` is one of them."""
    produce(node, "gap", "x")
    first = node.call("HF.FETCH", "gap", 0, 1)[0][2][0][0]
    assert restores.is_recent(first) or first == STEP  # below feature level 9
    return first


# Each client is a generator. It yields at the moment that will be restored, and again before the restore.

def holder_of_locks(node):
    kept = node.call("HF.LOCK", "kept", 600000)
    yield
    token = node.call("HF.LOCK", "lock", 600000)
    lease, version = node.call("HF.LEASE", "GRANT", 600000), node.call("HF.CAS", "versioned", "VERSION", 0, "lost")
    yield
    assert error_of(node, "HF.FENCED", "lock", token, "SET", "k", 1).split()[0] == "FENCED"
    assert error_of(node, "HF.LEASE", "KEEPALIVE", lease).split()[0] == "LEASEEXPIRED"
    assert node.call("HF.FENCED", "kept", kept, "SET", "k", 1) == "OK"
    for issued in (node.call("HF.LOCK", "lock", 600000), node.call("HF.LEASE", "GRANT", 600000),
                   node.call("HF.CAS", "versioned", "VERSION", 0, "new")):
        assert version + 2 ** 40 < issued < 2 ** 53


def session(node):
    early = node.call("HF.SESSION", "OPEN", 600000)
    assert node.call("HF.ONCE", early, 1, "INCR", "counter") == 1
    yield
    late = node.call("HF.SESSION", "OPEN", 600000)
    assert node.call("HF.ONCE", early, 2, "INCR", "counter") == 2
    yield
    assert node.call("HF.SESSION", "OPEN", 600000) > late
    assert error_of(node, "HF.ONCE", late, 1, "INCR", "counter").split()[0] == "SESSIONEXPIRED"
    assert node.call("HF.ONCE", early, 1, "INCR", "counter") == 1
    assert node.call("HF.ONCE", early, 3, "ACK", 3, "INCR", "counter") == 2


def watcher(node):
    conn = node.conn()
    first = conn.call("HF.WATCH", "watched", "LIST")[0]
    yield
    node.call("SET", "watched", "lost")
    last = conn.read()[2]
    yield
    assert is_closed(conn)
    for _ in range(last - first + 10):  # a log that had not skipped would reach the position
        node.call("SET", "other", 1)
    for position in first, last:
        assert error_of(node, "HF.WATCH", "watched", "FROM", position).split()[0] == "NOHISTORY"
    assert node.call("HF.WATCH", "watched", "LIST")[1] == []


def waiting_pop(node):
    def wait(key):
        conn = node.conn()
        conn.send("BLPOP", key, 0)
        wait_for("the client to wait", lambda: b"cmd=blpop" in node.call("CLIENT", "LIST"))
        return conn
    conn = wait("queue")
    node.call("RPUSH", "jobs", "twice")
    yield
    assert node.call("BLPOP", "jobs", 0) == [b"jobs", b"twice"]
    yield
    assert is_closed(conn) and node.call("BLPOP", "jobs", 0) == [b"jobs", b"twice"]
    assert node.call("RPUSH", "queue", "first") == 1 and node.call("LPOP", "queue") == b"first"
    conn = wait("queue")
    node.call("RPUSH", "queue", "second")
    assert conn.read() == [b"queue", b"second"]


def reader_of_a_stream(node):
    node.call("XGROUP", "CREATE", "stream", "workers", 0, "MKSTREAM")
    kept = node.call("XADD", "stream", "*", "n", 1)
    yield
    lost = node.call("XADD", "stream", "*", "n", 2)
    node.call("XREADGROUP", "GROUP", "workers", "w", "STREAMS", "stream", ">")
    yield
    new = node.call("XADD", "stream", "*", "n", 3)
    assert [i for i, _ in node.call("XREAD", "STREAMS", "stream", lost)[0][1]] == [new]
    entries = node.call("XREADGROUP", "GROUP", "workers", "w", "STREAMS", "stream", ">")[0][1]
    assert [i for i, _ in entries] == [kept, new]


def cache_and_subscriber(node):
    def track():
        conn = node.conn()
        conn.call("HELLO", 3)
        conn.call("CLIENT", "TRACKING", "ON")
        return conn
    subscriber = node.conn()
    subscriber.call("SUBSCRIBE", "news")
    node.call("SET", "cached", "old")
    yield
    node.call("SET", "cached", "lost")
    conn = track()
    assert conn.call("GET", "cached") == b"lost"
    yield
    assert is_closed(conn) and is_closed(subscriber)
    conn = track()
    assert conn.call("GET", "cached") == b"old"
    node.call("SET", "cached", "new")
    assert conn.read() == [b"invalidate", [b"cached"]]
    wait_for("the old subscriber to be forgotten", lambda: node.call("PUBLISH", "news", "x") == 0)


def sql_streams(node):
    idle, busy = Stream(node), Stream(node)
    idle.sql("CREATE TABLE t(n)")
    idle.sql("INSERT INTO t VALUES ('kept')")
    yield
    idle.sql("INSERT INTO t VALUES ('lost')")
    busy.sql("BEGIN")
    busy.sql("INSERT INTO t VALUES ('open')")
    yield
    idle, busy = Stream(node, baton=idle.baton), Stream(node, baton=busy.baton)
    idle.sql("INSERT INTO t VALUES ('new')")
    assert refusal(busy.sql, "COMMIT") == (200, "TRANSACTION_ABORTED")
    assert idle.sql("SELECT n FROM t") == [["kept"], ["new"]]


def consumer_without_a_group(node):
    produce(node, "early", "kept")
    produce(node, "late", "kept")
    yield
    produce(node, "early", "lost", "lost")
    produce(node, "late", "lost", "lost")
    yield
    kafka, floor = Kafka(node.kafka_port), end_of_gap(node)
    assert kafka.fetch("early", 0, 3) == (0, 1, []) and fetch(node, "early", 3) == []
    assert kafka.fetch("early", 0, floor + 1)[0] == OUT_OF_RANGE
    for topic in "early", "late":
        assert produce(node, topic, *"abcd") == [floor + i for i in range(4)]
        assert [record[2] for record in kafka.fetch(topic, 0, 3)[2]] == fetch(node, topic, 3) == b"a b c d".split()
        assert tool("consume", topic, *at(node))[1].split() == ["kept", *"abcd"]
    assert produce(node, "new", "first") == [0]


def member_of_a_group(node):
    assignment = encode("h[s{i}]", (0, [("orders", [0, 1, 2, 9]), ("absent", [0])]), False)

    def join(kafka):
        error, generation, _, _, member, _ = ask(kafka, JOIN, 3, 2, "readers", 600000, 600000, "", "consumer",
                                                 [("range", b"m")])
        assert error == 0 and ask(kafka, SYNC, 2, 1, "readers", generation, member, [(member, assignment)])[0] == 0
        return generation, member

    def commit(kafka, sender, offset):
        return ask(kafka, COMMIT, 5, 3, "readers", *sender, [("orders", [(0, offset, None)])])[0][0][1][0][1]

    def lag():
        return as_map(node.call("HF.GROUP", "OFFSETS", "readers")[0])["lag"]
    kafka = Kafka(node.kafka_port)
    old = join(kafka)
    node.call("HF.TOPIC", "CREATE", "orders", "PARTITIONS", 3)
    node.call("HF.PRODUCE", "orders", "PARTITION", 2, "VALUE", "unread")
    produce(node, "orders", "a", "b", "c")
    assert commit(kafka, old, 1) == 0
    yield
    produce(node, "orders", "lost", "lost")
    assert commit(kafka, old, 5) == 0
    yield
    kafka = Kafka(node.kafka_port)
    assert ask(kafka, HEARTBEAT, 2, 1, "readers", *old) == (UNKNOWN_MEMBER,)
    assert commit(kafka, old, 5) == UNKNOWN_MEMBER and lag() == 2
    assert [node.call("HF.GROUP", "OFFSET", "readers", "orders", i) for i in range(3)] == [1, 0, None]
    produce(node, "orders", "d")
    assert lag() == 3
    assert commit(kafka, (-1, ""), 5) == 0 and lag() == 1  # a stale commit without a member hides no new record
    assert join(kafka)[0] > old[0]


def idempotent_producer(node):
    def send(producer, partition, sequence, epoch=0):
        return Kafka(node.kafka_port).produce("once", partition, batch([b"%d" % sequence], producer, epoch, sequence))

    def init():
        return Kafka(node.kafka_port).call(INIT_PRODUCER_ID, 0, "si", (None, 60000), "ihqh")[2]
    node.call("HF.TOPIC", "CREATE", "once", "PARTITIONS", 4)
    early = init()
    assert [send(early, 0, n)[0] for n in range(7)] == [0] * 7 and send(early, 1, 0) == send(early, 2, 0) == (0, 0)
    yield
    late = init()
    assert send(early, 0, 7) == (0, 7) and send(late, 0, 0) == (0, 8)
    yield
    floor = end_of_gap(node)
    assert send(early, 0, 6) == (0, 6), "a repetition is still recognized"
    assert send(early, 0, 0)[0] == OUT_OF_ORDER
    assert send(early, 0, 8) == send(early, 0, 8) == (0, floor)
    assert send(early, 0, 10)[0] == OUT_OF_ORDER, "it may skip only once"
    assert send(early, 1, 1) == (0, floor) and send(early, 1, 3)[0] == OUT_OF_ORDER
    assert send(early, 2, 5, epoch=1) == send(early, 3, 5) == (0, floor)
    assert send(late, 0, 1) == (0, floor + 1)
    new = init()
    assert new not in (early, late) and send(new, 0, 1)[0] == OUT_OF_ORDER


def transactional_producers(node):
    node.call("HF.TOPIC", "CREATE", "t")
    spanning, later = Producer(node, "spanning"), Producer(node, "later")
    for p in later, spanning:
        assert p.init() == 0 and p.add(("t", [0])) == [0] and p.produce(p.name.encode()) == 0
    assert later.end(True) == 0 and spanning.add_group() == 0 and spanning.pend(1) == [0]
    yield
    assert spanning.produce(b"lost") == 0 and later.add(("t", [0])) == [0] and later.produce(b"lost") == 0
    yield
    for p in spanning, later:
        p.kafka, old = Producer(node, p.name).kafka, p.id
        assert p.produce(b"refused") == INVALID_TXN_STATE and p.end(True) == INVALID_MAPPING
        assert p.init() == 0 and p.id != old
    assert node.call("HF.GROUP", "OFFSET", "g", "t", 0) is None
    node.call("CONFIG", "SET", "topic-block-bytes", 4000)
    new = b"new" * 2000  # fills a block that spans the gap
    assert later.add(("t", [0])) == [0] and later.produce(new) == 0
    assert tool("consume", "t", *at(node))[:2] == (0, "later\n")
    floor, began = end_of_gap(node), time.monotonic()
    assert later.kafka.fetch("t", 0, 10, wait_ms=100, is_committed=True) == (0, floor + 1, [])
    assert time.monotonic() - began > 0.05, "a fetch without a result must wait"
    assert later.end(True) == 0 and fetch(node, "t", 0) == [b"later", new]


CLIENTS = (holder_of_locks, session, watcher, waiting_pop, reader_of_a_stream, cache_and_subscriber, sql_streams,
           consumer_without_a_group, member_of_a_group, idempotent_producer, transactional_producers)


def single(binary=None):
    return Cluster(1, binary=binary).with_kafka().with_sql()


def live_through(c, take_moment):
    produce(c.nodes[0], "gap", "kept")
    clients = [client(c.nodes[0]) for client in CLIENTS]
    for client in clients:
        next(client)
    go_back = take_moment(c)
    for client in clients:
        next(client)
    go_back()
    for client in clients:
        next(client, None)


def test_clients_live_through_the_restore_of_a_backup():
    with single() as c:
        live_through(c, restores.backup)


def test_clients_live_through_the_restore_of_a_backup_of_the_last_release():
    only_in_full()
    with single(old_server()) as c:
        live_through(c, restores.backup)


def test_clients_live_through_the_restore_of_an_archive():
    with Directory() as store, single() as c:
        start_archive(c, store)
        live_through(c, restores.archive)


def test_clients_live_through_a_recovery():
    with single() as c:
        live_through(c, restores.survivor)


def issue(node):
    """The numbers that must rise, and those that must differ."""
    tenant = tenants.login(node, "acme")
    rising = [conn.call("HF.LOCK", os.urandom(8), 1000) for conn in (node, tenant)]
    rising += [produce(conn, "t", "x")[0] for conn in (node, tenant)]
    return rising, {node.call("HF.LEASE", "GRANT", 1000), node.call("HF.SESSION", "OPEN", 1000),
                    node.call("HF.CAS", os.urandom(8), "VERSION", 0, "v")}


def test_no_restore_repeats_the_numbers_of_an_earlier_one():
    """The order includes the same file twice, an older one after a newer one, and a backup of a restored cluster."""
    with Cluster(1, room=1) as c:
        node = c.nodes[0]
        tenants.create(node, "acme")
        issue(node)
        sources = [restores.backup(c)]
        last, seen = issue(node)
        for source in 0, 0, 2, 0, 1:
            sources[source]()
            for i in range(3):
                if i == 2:  # the tenant's own restore leaves a gap too
                    tenants.switch(node, "acme", *tenants.staged(node, "acme"))
                rising, ids = issue(node)
                assert all(old < new < 2 ** 53 for old, new in zip(last, rising)) and not ids & seen, (last, rising)
                last, seen = rising, seen | ids
            sources.append(restores.backup(c))
        node.kill()
        node.start().wait_ready()
        token = node.call("HF.LOCK", "lock", 60000, "OWNER", "me")
        assert token > max(last[:2]) and node.call("HF.LOCK", "lock", 60000, "OWNER", "me") == token
        assert node.call("HF.FENCED", "lock", token, "SET", "k", 1) == "OK"
        conn = node.conn()
        conn.call("HF.UNLOCK", "lock", token)
        assert pipeline(conn, ("WATCH", "lock"), ("MULTI",), ("DEL", "k"), ("EXEC",))[-1] == [1], "a token is no index"
        c.add("other").wait_ready()
        c.same_digest()


def test_options_and_repeated_restores():
    with single() as c:
        node = c.nodes[0]
        produce(node, "t", "kept")
        go_back = restores.backup(c)
        assert go_back().split("\n\n")[1] == go_back().split("\n\n")[1], "the same file gives the same index"

        # The first restored cluster is lost too.
        token = node.call("HF.LOCK", "lock", 1000)
        lost, = produce(node, "t", "lost")
        go_back("--min-token", token)
        assert node.call("HF.LOCK", "lock", 1000) > token + 2 ** 40 and produce(node, "t", "new")[0] > lost

        node.call("HF.GROUP", "COMMIT", "g", "t", 0, 0)
        restores.survivor(c)("--min-token", 8 * 10 ** 15)
        assert 8 * 10 ** 15 < node.call("HF.LOCK", "other", 1000) < 2 ** 53
        assert produce(node, "t", "last")[0] > lost
        assert as_map(node.call("HF.GROUP", "OFFSETS", "g")[0])["lag"] == 3

        assert "gap" not in go_back("--keep-offsets") and produce(node, "t", "new") == [1]
        for wrong in 0, -1, 2 ** 53, "many":
            assert tool("recover", "--dir", node.dir, "--min-token", wrong)[0] == 2


def test_recover_writes_the_blocks_of_its_journal_to_the_topics_dir():
    with Cluster(1, ["--commit-interval", "60000"], room=1) as c:
        node, topics = c.nodes[0], os.path.join(c.dir, "topics")
        node.stop()
        node.extra += ["--topics-dir", topics]
        node.start().wait_ready()
        values = [b"%d" % n * 50000 for n in range(10)]
        produce(node, "t", *values)
        node.call("EVAL", "return redis.call('SET', 'script', 1)", 0)
        node.kill()
        for name in os.listdir(topics):  # as if they had not been synced
            if name not in ("lock", "owner"):
                os.unlink(os.path.join(topics, name))
        copy = shutil.copytree(node.dir, node.dir + "-copy", ignore=shutil.ignore_patterns("ballast"))
        for options in ("--dir", copy), ("--dir", node.dir, "--topics-dir", c.dir):
            code, _, errors = tool("recover", "--yes", *options)
            assert code == 1 and "--topics-dir" in errors, errors
        assert tool("recover", "--dir", copy, "--dry-run", "--topics-dir", topics)[0] == 0
        code, _, errors = tool("recover", "--dir", node.dir, "--yes")
        assert code == 0 and tool("inspect", "--dir", node.dir, "--topics-dir", topics)[0] == 0, errors
        node.start().wait_ready()
        assert restores.is_recent(produce(node, "t", "new")[0]) and node.call("GET", "script") == b"1"
        other = c.add("other").wait_ready()
        c.same_digest()
        assert fetch(other, "t", 0) == [*values, b"new"]


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
