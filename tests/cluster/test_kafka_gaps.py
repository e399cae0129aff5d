#!/usr/bin/env python3
"""What Fetch returns in place of batches without records. Real clients are in tests/clients/test_kafka.py.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_kafka_gaps.py [part of a test's name ...]"""
import contextlib
import functools
import itertools
import struct

from harness import Cluster, run_tests, wait_for
from kafka_wire import FETCH, INIT_PRODUCER_ID, Kafka, batch, batch_at, crc32c

ADD_PARTITIONS, END_TXN = 24, 26
MIB = 1 << 20
DATA, MARKER, NO_PRODUCER = "data", "marker", "commit marker without a producer"
servers = contextlib.ExitStack()


@functools.cache
def server():
    node = servers.enter_context(Cluster(1).with_kafka()).node(1)
    node.call("CONFIG", "SET", "topic-block-bytes", "16kb")
    return node, Kafka(node.kafka_port)


def store(topic, *batches):
    node, _ = server()
    node.call("HF.TOPIC", "CREATE", topic)
    node.call("HF.TOPIC", "RESTORE", topic, 0, 0, b"".join(batches))


def fetch(topic, offset, version=11, is_committed=False, limit=MIB, total=50 * MIB, has_session=False):
    """[(kind, base offset, last offset)], for version 4, or from 9 on."""
    if version == 4:
        rest = [[(topic, [(0, offset, limit)])]]
    else:
        rest = [0, has_session - 1, [(topic, [(0, -1, offset, -1, limit)])], []] + [""] * (version == 11)
    (_, [(_, error, *_, data)]), = server()[1].ask(FETCH, version, -1, 0, 1, total, is_committed, *rest)[-1]
    assert error == 0
    found = []
    while data:
        base, length, crc, attributes, delta, producer, count = struct.unpack_from(">qi5xIhi16xq6xi", data)
        assert count > 0 and crc == crc32c(data[21:12 + length])
        kind = DATA if not attributes & 0x20 else MARKER if producer >= 0 else NO_PRODUCER
        if kind == NO_PRODUCER:
            assert data[61:12 + length] == batch([(b"\0\0\0\1", bytes(6))])[61:]
        found.append((kind, base, base + delta))
        data = data[12 + length:]
    return found


def test_only_the_last_empty_batch_is_replaced():
    """R447"""
    for topic, value in ("tail", b"v"), ("block", bytes(20000)):
        store(topic, batch_at(0), batch_at(1), batch_at(2, [value]), batch_at(3), batch_at(4), batch_at(5, [b"w"]),
              batch_at(6), batch_at(10, span=5))
        for is_committed, has_session in itertools.product((False, True), repeat=2):
            read = functools.partial(fetch, topic, is_committed=is_committed, has_session=has_session)
            assert read(0) == [(DATA, 2, 2), (DATA, 5, 5), (NO_PRODUCER, 14, 14)]
            assert all(read(offset) == [(NO_PRODUCER, 14, 14)] for offset in range(6, 15))
            assert read(15) == []
            assert read(3, limit=1) == [(NO_PRODUCER, 3, 3)]
        assert server()[0].call("HF.FETCH", topic, 0, 6) == [[0, 15, []]]


def test_the_marker_precedes_the_position_of_clients_that_would_deliver_it():
    """R448"""
    store("hidden", batch_at(0), batch_at(1, [b"v"]), batch_at(2), batch_at(10, span=5))
    store("far", batch_at(10**12))
    kafka_python, kafka_go, sarama = {"version": 4}, {"version": 10, "total": MIB}, {"version": 10}
    for client in kafka_python, kafka_go, {**kafka_go, "has_session": True}:
        assert fetch("hidden", 0, **client) == [(DATA, 1, 14)]
        assert all(fetch("hidden", offset, **client) == [(NO_PRODUCER, offset - 1, 14)] for offset in range(2, 15))
        assert fetch("far", 0, **client) == [(NO_PRODUCER, -1, 2**31 - 2)]
        assert fetch("far", 10**12 - 5, **client) == [(NO_PRODUCER, 10**12 - 6, 10**12)]
    assert fetch("far", 0, **sarama) == fetch("far", 0, total=MIB) == [(NO_PRODUCER, 10**12, 10**12)]


def begin_transaction(topic, records):
    """Returns a function that aborts it."""
    _, kafka = server()
    _, _, *producer = kafka.ask(INIT_PRODUCER_ID, 0, topic, 600000)
    kafka.ask(ADD_PARTITIONS, 0, topic, *producer, [(topic, [0])])
    assert kafka.produce(topic, 0, batch(records, *producer, 0, 0x10), topic)[0] == 0
    return lambda: kafka.ask(END_TXN, 0, topic, *producer, False)[1]


def test_an_empty_batch_before_an_open_transaction():
    store("open", batch_at(3))
    begin_transaction("open", [b"v"])
    assert fetch("open", 0, is_committed=True) == [(NO_PRODUCER, 3, 3)]
    assert fetch("open", 0) == [(DATA, 4, 4)]


def test_a_transactional_batch_is_not_extended():
    """R449"""
    store("within", batch_at(0))
    begin_transaction("within", [b"v"])
    server()[0].call("HF.TOPIC", "RESTORE", "within", 0, 2, batch_at(5))
    assert fetch("within", 0, version=4) == [(DATA, 1, 1)]
    assert fetch("within", 0) == [(DATA, 1, 1), (NO_PRODUCER, 5, 5)]


def test_compaction_empties_a_batch_of_an_aborted_transaction():
    """The batch fills a segment, so the pass ends before the transaction's marker."""
    server()[0].call("HF.TOPIC", "CREATE", "aborted", "SET", "cleanup.policy", "compact", "SET", "segment.bytes", 20000,
                     "SET", "min.cleanable.dirty.ratio", 0)
    assert begin_transaction("aborted", [(b"k", bytes(10000))] * 3)() == 0
    wait_for("compaction", lambda: fetch("aborted", 0) == [(MARKER, 3, 3)], every=0.2)
    for is_committed in False, True:
        assert fetch("aborted", 1, is_committed=is_committed, limit=1) == [(NO_PRODUCER, 2, 2)]


if __name__ == "__main__":
    with contextlib.closing(servers):
        run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
