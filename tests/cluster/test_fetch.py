#!/usr/bin/env python3
"""The path of records through a cluster: Produce, Fetch and ListOffsets, HF.FETCH, waiting, and blocks in files.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_fetch.py [part of a test's name ...]"""
import contextlib
import glob
import gzip
import json
import struct
import time

from harness import Cluster, at, run_tests, tool, wait_for
from kafka_clients import fetch_values, receive_fetch, send_fetch
from kafka_wire import FETCH, INIT_PRODUCER_ID, LIST_OFFSETS, PRODUCE, Kafka, batch, crc32c
from replies import error_of

ADD_PARTITIONS, END_TRANSACTION = 24, 26
LONG_MS = 600000
shared = contextlib.ExitStack()
clusters = []


def cluster():
    """One cluster with blocks of 1 KiB, for the tests that leave it intact."""
    if not clusters:
        clusters.append(shared.enter_context(Cluster().with_kafka()))
        clusters[0].leader().call("CONFIG", "SET", "topic-block-bytes", 1024)
    return clusters[0]


def create(c, topic, partitions=1, *settings):
    c.leader().call("HF.TOPIC", "CREATE", topic, "PARTITIONS", partitions, *settings)


def with_body(original, attributes, body):
    data = struct.pack(">h", attributes) + original[23:61] + body
    return struct.pack(">qiibI", 0, len(data) + 9, -1, 2, crc32c(data)) + data


def compressed(original):
    return with_body(original, 1, gzip.compress(original[61:]))


def list_offset(client, topic, when, partition=0):
    """(error, timestamp, offset)"""
    return client.ask(LIST_OFFSETS, 7, -1, 0, [(topic, [(partition, -1, when)])])[1][0][1][0][1:4]


def wait_blocked(node, n):
    wait_for(f"{n} blocked clients", lambda: int(node.info("clients")["blocked_clients"]) == n, every=0.005)
    node.call("GET", "barrier")  # their reads have run once a later one has


def test_every_offset_is_found_in_blocks_and_tail():
    c = cluster()
    create(c, "all")
    producer, values = Kafka(c.followers()[0].kafka_port), [b"%03d" % i * 40 for i in range(63)]
    for i in range(0, len(values), 3):
        producer.send_produce("all", 0, batch(values[i:i + 3]))
    assert [producer.receive_produce() for _ in range(21)] == [(0, i) for i in range(0, 63, 3)]
    for node in c.nodes:
        kafka, redis = Kafka(node.kafka_port), node.conn()
        assert kafka.fetch("all", 0, 0) == (0, 63, [(i, None, v) for i, v in enumerate(values)])
        assert [kafka.fetch("all", 0, offset)[:2] for offset in (63, 64, -1)] == [(0, 63), (1, 63), (1, 63)]
        assert kafka.fetch("all", 1, 0)[0] == kafka.fetch("none", 0, 0)[0] == 3
        for offset in range(node.number, 63, 4):
            assert [r[0] for r in kafka.fetch("all", 0, offset, max_bytes=1)[2]] == \
                [offset // 3 * 3 + i for i in range(3)], "exactly the first batch exceeds a limit"
            redis.send("HF.FETCH", "all", 0, offset, "COUNT", 2)
        for offset in range(node.number, 63, 4):  # pipelined replies stay in order
            [[_, following, records]] = redis.read()
            assert (following, [r[3] for r in records]) == (min(offset + 2, 63), values[offset:offset + 2])
        wait_for("the segment file", lambda node=node: glob.glob(f"{node.dir}/topics/*.seg"))


def test_limits_apply_to_whole_batches():
    c = cluster()
    create(c, "limits", 3)
    client, one = Kafka(c.leader().kafka_port), batch([b"x" * 100])
    for i in range(15):
        assert client.produce("limits", i % 3, one) == (0, i // 3)
    send_fetch(client, *(("limits", p, 0, 2 * len(one) + 10) for p in range(3)), bytes_max=3 * len(one))
    assert receive_fetch(client) == [(0, [0, 1]), (0, [0]), (0, [])]
    send_fetch(client, ("limits", 0, 5, 1), ("limits", 1, 4, 1), ("limits", 2, 0, 1))
    assert receive_fetch(client) == [(0, []), (0, [4]), (0, [])]


def test_fetch_waits_for_records():
    c = cluster()
    create(c, "wait", 2)
    producer = Kafka(c.leader().kafka_port)
    for end, node in enumerate(c.nodes):
        kafka, redis = Kafka(node.kafka_port), node.conn()
        redis.call("SELECT", end)
        began = time.monotonic()
        assert kafka.fetch("wait", 1, end, wait_ms=50) == (0, end, [])
        assert redis.call("HF.FETCH", "wait", 1, "END", "BLOCK", 50) == [[1, end, []]]
        assert time.monotonic() - began >= 0.098
        send_fetch(kafka, ("wait", 0, 0, 1000), ("wait", 1, end, 1000), wait_ms=LONG_MS)
        redis.send("HF.FETCH", "wait", 0, "END", 1, "END", "BLOCK", 0)
        wait_blocked(node, 2)
        producer.produce("wait", 1, batch([(b"k", b"v")], timestamp=5))
        assert receive_fetch(kafka) == [(0, []), (0, [end])]
        assert redis.read() == [[0, 0, []], [1, end + 1, [[end, 5, b"k", b"v", []]]]]


def test_wait_ends():
    c = cluster()
    create(c, "ends")
    node = c.followers()[0]
    kafka, redis, one = Kafka(node.kafka_port), node.conn(), batch([b"v"])
    send_fetch(kafka, ("ends", 0, 0, 1000), wait_ms=LONG_MS, bytes_min=2 * len(one))
    wait_blocked(node, 1)
    for _ in range(2):
        Kafka(c.leader().kafka_port).produce("ends", 0, one)
    assert receive_fetch(kafka) == [(0, [0, 1])]

    number = redis.call("CLIENT", "ID")
    for how, expected in (("TIMEOUT", "[[0, 2, []]]"), ("ERROR", "UNBLOCKED")):
        redis.send("HF.FETCH", "ends", 0, 2, "BLOCK", 0)
        wait_blocked(node, 1)
        assert node.call("CLIENT", "UNBLOCK", number, how) == 1
        assert str(redis.read()).startswith(expected)
    redis.send("HF.FETCH", "ends", 0, 2, "BLOCK", 0)
    wait_blocked(node, 1)
    redis.close()
    wait_blocked(node, 0)

    send_fetch(kafka, ("ends", 0, 2, 1000), wait_ms=LONG_MS)
    wait_blocked(node, 1)
    node.call("HF.TOPIC", "DELETE", "ends")
    assert receive_fetch(kafka) == [(3, [])]


def test_bad_batches_never_reach_the_log():
    c = cluster()
    create(c, "bad", 2)
    client, good = Kafka(c.followers()[0].kafka_port), batch([b"a", b"b"])
    bad = [(good[:-1] + b"\1", 2), (good[:30], 2), (None, 2), (good + good, 87), (with_body(good, 0, good[61:-1]), 87),
           (with_body(good, 1, gzip.compress(good[61:-1])), 87), (with_body(good, 0x20, good[61:]), 87),
           (with_body(good, 5, good[61:]), 76), (batch([b"a"], 1, 0, 0, attributes=0x10), 53)]
    for i, (data, error) in enumerate(bad):
        results = client.ask(PRODUCE, 11, None, -1, 1000, [("bad", [(0, data), (1, compressed(good))])])[0][0][1]
        assert [r[:3] for r in results] == [(0, error, -1), (1, 0, 2 * i)], (i, results)
    assert list_offset(client, "bad", -1) == (0, -1, 0)
    assert [r[3] for r in c.leader().call("HF.FETCH", "bad", 1, 1, "COUNT", 2)[0][2]] == [b"b", b"a"]
    assert client.ask(PRODUCE, 2, -1, 1000, [("bad", [(0, good)])])[0][0][1] == [(0, 35, -1, -1)]
    create(c, "keyed", 1, "SET", "cleanup.policy", "compact")
    mixed = compressed(batch([b"a", (b"k", b"b"), b"c"]))
    result = client.ask(PRODUCE, 8, None, -1, 1000, [("keyed", [(0, mixed)])])[0][0][1][0]
    assert (result[1], [index for index, _ in result[5]]) == (87, [0, 2])
    client.send_produce("bad", 0, good, acks=2)
    assert client.receive_produce() == (21, -1)
    client.send_produce("bad", 0, good, acks=0)
    assert client.produce("bad", 0, good) == (0, 2)
    client.send_produce("bad", 7, good, acks=0)
    assert client.is_closed()


def test_linked_lz4_blocks_are_served_as_independent_ones():
    """Java's consumers cannot read them. The frame has one block that is stored without compression."""
    c = cluster()
    create(c, "linked")
    client, plain = Kafka(c.followers()[0].kafka_port), batch([b"value"])
    block = struct.pack("<I", 1 << 31 | len(plain) - 61) + plain[61:] + bytes(4)
    linked, independent = (with_body(plain, 3, b"\x04\x22\x4d\x18" + flags + block)
                           for flags in (b"\x40\x40\xc0", b"\x60\x40\x82"))
    assert client.produce("linked", 0, linked) == (0, 0)
    assert c.leader().call("HF.TOPIC", "RESTORE", "linked", 0, 1, struct.pack(">q", 1) + linked[8:]) == 2
    assert client.produce("linked", 0, independent) == (0, 2)
    expected = [struct.pack(">q", offset) + independent[8:] for offset in range(3)]
    for n in 1, 2, 3:
        values = fetch_values([("linked", 0, 0, n * len(linked))])
        assert client.ask(FETCH, 4, *values)[1][0][1][0][5] == b"".join(expected[:n])


def test_batch_after_a_refused_one_is_not_out_of_order():
    c = cluster()
    create(c, "order")
    client = Kafka(c.leader().kafka_port)
    producer = client.ask(INIT_PRODUCER_ID, 0, None, 1000)[2]
    first, second, third = (batch([b"v"], producer, 0, sequence) for sequence in range(3))
    assert client.produce("order", 0, first) == (0, 0)
    assert client.produce("order", 0, third) == (45, -1)
    for data in (second[:-1] + b"\1", third):
        client.send_produce("order", 0, data)
    assert [client.receive_produce() for _ in range(2)] == [(2, -1), (2, -1)]
    assert [client.produce("order", 0, data) for data in (second, third, first)] == [(0, 1), (0, 2), (0, 0)]


def test_offsets_by_time():
    c = cluster()
    create(c, "time", 2)
    client, times = Kafka(c.followers()[0].kafka_port), [100, 300, 200, 900, 400, 900, 500]
    for i, when in enumerate(times):
        data = batch([bytes(range(256)), b"x"], timestamp=when)
        client.produce("time", 0, compressed(data) if i % 2 else data)
    assert [list_offset(client, "time", when) for when in (0, 101, 301, 901, -1, -2, -3)] == \
        [(0, 100, 0), (0, 300, 2), (0, 900, 6), (0, -1, -1), (0, -1, 14), (0, -1, 0), (0, 900, 6)]
    assert c.leader().call("HF.TOPIC", "TRIM", "time", 0, 7) == 7
    assert [list_offset(client, "time", when) for when in (0, -2, -3)] == [(0, 900, 7), (0, -1, 7), (0, 900, 7)]
    assert list_offset(client, "time", -3, partition=1) == (0, -1, -1)
    assert list_offset(client, "none", -1) == (3, -1, -1)
    assert [c.leader().call("HF.TOPIC", "SEEK", "time", when) for when in (1, 901)] == [[7, 0], [14, 0]]


def test_redis_clients_skip_aborted_transactions():
    c = cluster()
    create(c, "txn")
    client, redis = Kafka(c.leader().kafka_port), c.leader().conn()
    producer, epoch = client.ask(INIT_PRODUCER_ID, 0, "id", 60000)[2:]
    for sequence, commits in enumerate((False, True, False, None)):
        client.ask(ADD_PARTITIONS, 0, "id", producer, epoch, [("txn", [0])])
        data = batch([b"%d" % sequence * 600], producer, epoch, sequence, attributes=0x10)
        assert client.produce("txn", 0, data, "id") == (0, 3 * sequence)
        redis.call("HF.PRODUCE", "txn", "HEADER", "h", "", "TOMBSTONE")
        if commits is not None:
            assert client.ask(END_TRANSACTION, 0, "id", producer, epoch, commits)[1] == 0
    for start in range(9):
        [[_, following, records]] = redis.call("HF.FETCH", "txn", 0, start)
        assert (following, [r[0] for r in records]) == (9, [o for o in (1, 3, 4, 7) if o >= start])
    [[_, following, records]] = redis.call("HF.FETCH", "txn", 0, 0, "UNCOMMITTED")
    assert (following, [r[0] for r in records]) == (11, [0, 1, 3, 4, 6, 7, 9, 10])
    assert records[1][2:] == [None, None, [b"h", b""]]
    partition = client.ask(FETCH, 4, -1, 0, 1, 10000, 1, [("txn", [(0, 1, 10000)])])[1][0][1][0]
    assert partition[1:5] == (0, 11, 9, [(producer, 0), (producer, 6)])


def test_leader_applies_retention():
    c = cluster()
    create(c, "short", 1, "SET", "retention.ms", 100)
    client = Kafka(c.leader().kafka_port)
    client.produce("short", 0, batch([b"v"]))
    wait_for("the trim", lambda: list_offset(client, "short", -2) == (0, -1, 1))


def test_metrics():
    c = cluster()
    create(c, "counted", 2)
    leader, node = c.leader(), c.followers()[0]
    node.call("GET", "barrier")
    before = {name: node.counter(f"topic_{name}_total") for name in ("appended_records", "fetched_records")}
    client = Kafka(node.kafka_port)
    client.produce("counted", 0, batch([b"a", b"b", b"c"]))
    produce = "redis.call('HF.PRODUCE', 'counted', 'PARTITION', 1, 'VALUE', 'v')"
    node.call("EVAL", produce, 0)
    assert error_of(node, "EVAL", produce + " error('undone')", 0).startswith("ERR")
    assert len(client.fetch("counted", 0, 0)[2]) == 3
    assert {name: node.counter(f"topic_{name}_total") - n for name, n in before.items()} == \
        {"appended_records": 4, "fetched_records": 3}
    assert int(node.info("topics")["topic_appended_records"]) == before["appended_records"] + 4

    node.call("HF.GROUP", "COMMIT", 'a "b"\n', "counted", 0, 1)
    series = 'holdfast_consumer_group_lag{group="a %22b%22%0A"} 3\n'
    wait_for("the lag", lambda: series in leader.http("/metrics")[1], every=0.2)
    leader.call("HF.TRANSFER", node.name)
    wait_for("the lag to move", lambda: [series in n.http("/metrics")[1] for n in (leader, node)] == [False, True])


def test_bench():
    c = cluster()
    node = c.followers()[0]
    code, out, err = tool("bench", "topic", *at(node), "--json", "--time", "1.5", "--rate", "500", "--groups", "2")
    rows = [json.loads(line) for line in out.splitlines()]
    assert code == 0 and [r["test"] for r in rows] == ["produce", "group 1", "group 2"], err
    assert all(0 < r["records"] <= 751 and r["p50_ms"] > 0 for r in rows), rows
    assert not [name for name in node.call("HF.TOPIC", "LIST") if name.startswith(b"bench")]
    assert tool("bench", "topic", *at(node), "--topic", "kept", "--time", "0.1", "-c", "1", "--batch", "500")[0] == 0
    total = sum(dict(zip(p[::2], p[1::2]))[b"end"] for p in node.call("HF.TOPIC", "OFFSETS", "kept"))
    code, out, _ = tool("bench", "topic", *at(node), *"--json --topic kept -c 0 --groups 1 --time 60".split())
    assert (code, json.loads(out)["records"]) == (0, total)
    code, _, err = tool("bench", "topic", *at(node), "-d", "1100000", "-c", "1", "-P", "1", "--batches", "1")
    assert code == 1 and "error 10" in err, err


def test_unknown_outcome_is_a_timeout():
    c = cluster()
    create(c, "unknown")
    leader, followers = c.leader(), c.followers()
    client = Kafka(leader.kafka_port)
    data = batch([b"v"], client.ask(INIT_PRODUCER_ID, 0, None, 1000)[2], 0, 0)
    for node in followers:
        node.pause()
    try:
        assert client.produce("unknown", 0, data) == (7, -1)
        assert client.fetch("unknown", 0, 5) == (6, -1, []), "without a majority, no offset is out of range"
    finally:
        for node in followers:
            node.resume()
    client = Kafka(c.leader().kafka_port)
    assert client.produce("unknown", 0, data) == (0, 0)
    assert client.fetch("unknown", 0, 0) == (0, 1, [(0, None, b"v")])


def test_waiting_survives_the_leader():
    with shared:
        c = cluster()
        create(c, "failover")
        leader, node = c.leader(), c.followers()[0]
        waiting, stopped = Kafka(node.kafka_port), Kafka(leader.kafka_port)
        for client in (waiting, stopped):
            send_fetch(client, ("failover", 0, 0, 1000), wait_ms=LONG_MS)
        wait_blocked(node, 1)
        wait_blocked(leader, 1)
        leader.stop()
        assert stopped.is_closed()
        c.leader().call("HF.PRODUCE", "failover", "VALUE", "v")
        assert receive_fetch(waiting) == [(0, [0])]
    clusters.clear()


def test_damaged_block_is_an_error():
    with Cluster(1).with_kafka() as c:
        node = c.leader()
        node.call("CONFIG", "SET", "topic-block-bytes", 1024)
        for i in range(3):
            node.call("HF.PRODUCE", "damaged", "VALUE", str(i) * 1100)
        node.stop()
        [path] = glob.glob(f"{node.dir}/topics/*.seg")
        with open(path, "r+b") as f:
            f.seek(1500)
            f.write(b"x")
        node.start()
        client, redis = Kafka(c.leader().kafka_port), node.conn()
        assert [(r[0], len(r[2])) for r in (client.fetch("damaged", 0, offset) for offset in range(3))] == \
            [(0, 1), (6, 0), (0, 1)]  # version 4 has no error for storage
        assert client.ask(FETCH, 6, -1, 0, 1, 10000, 0, [("damaged", [(0, 1, 0, 10000)])])[1][0][1][0][1] == 56
        assert redis.call("HF.FETCH", "damaged", 0, 0)[0][1] == 1
        assert error_of(redis, "HF.FETCH", "damaged", 0, 1).startswith("TRYAGAIN")


if __name__ == "__main__":
    try:
        run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
    finally:
        shared.close()
