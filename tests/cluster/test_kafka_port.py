#!/usr/bin/env python3
"""The port for Kafka's clients: versions, addresses, invalid requests, limits, TLS, a node that is cut off, and a full
disk. Real clients are in tests/clients/test_kafka.py.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_kafka_port.py [part of a test's name ...]"""
import contextlib
import os
import random
import select
import socket
import struct

import certificates
from clusters import ShimCluster
from harness import Cluster, free_ports, run_tests, wait_for
from kafka_wire import (API_VERSIONS, FETCH, FIND_COORDINATOR, INIT_PRODUCER_ID, LAYOUTS, METADATA, PRODUCE, Kafka,
                        batch, encode, fields_of, frame, request)
from relay import Relays

LIST_OFFSETS, OFFSET_COMMIT, OFFSET_FETCH, JOIN_GROUP, DESCRIBE_GROUPS = 2, 8, 9, 11, 15
DELETE_TOPICS, DELETE_RECORDS, GROUP_HEARTBEAT = 20, 21, 68
NO_TOPIC, NO_LEADER, NOT_LEADER, BAD_NAME, DENIED, BAD_VERSION, INVALID, STORAGE_ERROR = 3, 5, 6, 17, 29, 35, 42, 56
MIB = 1 << 20
LONG = "x" * 5000


def addresses(nodes):
    return {n.number: ("127.0.0.1", n.kafka_port) for n in nodes}


def metadata(node, *topics, create=False):
    with contextlib.closing(Kafka(node.kafka_port)) as kafka:
        return kafka.metadata(*topics, create=create)


def test_versions():
    with Cluster(1).with_kafka() as c:
        kafka = Kafka(c.node(1).kafka_port)
        error, apis, _ = kafka.ask(API_VERSIONS, 3, "a library", "1.0")
        assert error == 0 and {(k, v) for k, first, last in apis for v in range(first, last + 1)} == set(LAYOUTS)
        assert kafka.call(API_VERSIONS, 99, "", (), "h[hhh]") == (BAD_VERSION, [(API_VERSIONS, 0, 3)])
        assert kafka.ask(API_VERSIONS, 0) == (0, apis)


def test_every_node_names_the_leader_by_the_listener_of_the_client():
    c = Cluster(3).with_kafka()
    second = {n.number: free_ports(1) for n in c.nodes}
    for n in c.nodes:
        n.extra += ["--kafka-second-listen", f"127.0.0.1:{second[n.number]}"]
        n.extra += ["--kafka-second-advertise", f"node{n.number}.example:9092"]
    with c:
        leader = c.leader()
        assert metadata(leader, "t")[2] == {"t": (NO_TOPIC, [])}
        assert metadata(c.followers()[0], "t", "t", "no/name", create=True)[2] == {"t": (0, [leader.number]),
                                                                                   "no/name": (BAD_NAME, [])}
        for n in c.nodes:
            assert metadata(n) == (addresses(c.nodes), leader.number, {"t": (0, [leader.number])})
            outside = Kafka(second[n.number])
            assert outside.metadata()[0] == {i: (f"node{i}.example", 9092) for i in second}
            assert outside.ask(FIND_COORDINATOR, 0, "g") == (0, leader.number, f"node{leader.number}.example", 9092)
        kafka = Kafka(leader.kafka_port)
        topic, = kafka.ask(METADATA, 12, None, False, False)[4]
        assert kafka.ask(METADATA, 12, [(topic[2], None)], False, False)[4] == [topic]
        assert kafka.ask(METADATA, 12, [], False, False)[4] == []
        leader.kill()
        leader = c.leader()
        for n in c.up():
            assert metadata(n)[1:] == (leader.number, {"t": (0, [leader.number])})
        for n in c.up():
            wait_for("the failed node to leave the list", lambda: len(metadata(n)[0]) == 2, every=0.5)
            assert metadata(n) == (addresses(c.up()), leader.number, {"t": (0, [leader.number])})


def test_a_leader_without_a_port_is_represented_by_another_node():
    with Cluster(3).with_kafka(without=[1]) as c:
        wait_for("node 1 to lead", lambda: c.leader() is c.node(1) or c.leader().call("HF.TRANSFER", 1) and False)
        assert metadata(c.node(3), "t", create=True) == (addresses(c.nodes[1:]), 2, {"t": (0, [2])})
        assert Kafka(c.node(2).kafka_port).produce("t", 0, batch([b"v"])) == (0, 0)
        assert Kafka(c.node(2).kafka_port).fetch("t", 0, 0) == (0, 1, [(0, None, b"v")])


def test_metadata_shows_only_what_the_user_may_see():
    with Cluster(1).with_kafka() as c:
        node = c.node(1)
        kafka = Kafka(node.kafka_port)
        kafka.metadata("read", "secret", create=True)
        secret = kafka.ask(METADATA, 12, [(bytes(16), "secret")], False, False)[4][0][2]
        node.call("ACL", "SETUSER", "default", "resetkeys", "%R~topic:read*", "%W~topic:write*")
        assert kafka.metadata()[2] == {"read": (0, [1])}
        assert kafka.metadata("read", "read2", "secret", "secret2", "write", create=True)[2] == {
            "read": (0, [1]), "read2": (NO_TOPIC, []), "secret": (DENIED, []), "secret2": (DENIED, []),
            "write": (0, [1])}
        assert kafka.ask(METADATA, 12, [(secret, None)], False, False)[4][0][:5] == (DENIED, None, secret, False, [])
        node.call("CONFIG", "SET", "requirepass", "password")
        stranger = Kafka(node.kafka_port)
        assert stranger.ask(API_VERSIONS, 0)[0] == 0
        stranger.send(METADATA, 0, "{s}", ([],))
        assert stranger.is_closed()


def test_a_lagging_node_lists_the_new_topic_of_a_confined_user():
    """R639."""
    with ShimCluster().with_kafka() as c:
        c.prevent_elections()
        leader, node = c.leader(), c.followers()[0]
        leader.call("ACL", "SETUSER", "default", "resetkeys", "~topic:own*")
        kafka = Kafka(node.kafka_port)
        assert len(kafka.metadata()[2]) == 0
        node.stop_applying(leader)
        leader.call("HF.TOPIC", "CREATE", "own")
        kafka.send(METADATA, 4, "{s}?", (None, False))
        select.select([kafka.sock], [], [], 0.3)  # the time for a wrong reply from the old state
        node.rules()
        assert len(kafka.receive(LAYOUTS[METADATA, 4][2])[-1]) == 1


def test_an_invalid_request_closes_only_its_connection():
    invalid = [frame(b""), frame(b"\0\3\0"), struct.pack(">i", -1), struct.pack(">i", 100 * MIB + 1),
               b"*1\r\n$4\r\nPING\r\n", b"GET / HTTP/1.1\r\n\r\n", request(4, 0, 1, b""),
               request(-1, 0, 1, b""), request(METADATA, 13, 1, b""),
               request(METADATA, -1, 1, b""), request(METADATA, 1, 1, b"\x7f\xff\xff\xff"),
               request(METADATA, 1, 1, b"\0\0\0\1\0\5abc"), request(METADATA, 9, 1, b"\xff" * 20),
               request(METADATA, 1, 1, encode("{s}", ([""] * 250001,), False))]
    with Cluster(1).with_kafka() as c:
        node = c.node(1)
        bystander = Kafka(node.kafka_port)
        for data in invalid:
            kafka = Kafka(node.kafka_port)
            kafka.send(API_VERSIONS, 0, "", ())
            assert kafka.receive("h[hhh]")[0] == 0
            kafka.sock.sendall(data)
            assert kafka.is_closed(), data[:40]
        assert node.counter("kafka_protocol_errors_total") == len(invalid)
        assert bystander.metadata()[1] == 1
        for byte in request(METADATA, 1, 7, b"\0\0\0\0" + b"extra"):
            bystander.sock.sendall(bytes([byte]))
        assert bystander.read_frame().startswith(b"\0\0\0\7")


def test_repetitions_do_not_multiply_a_response():
    with Cluster(1).with_kafka() as c:
        kafka = Kafka(c.node(1).kafka_port)
        kafka.metadata("t", create=True)
        kafka.produce("t", 0, batch([b"v"], timestamp=5))
        kafka.ask(OFFSET_COMMIT, 2, "g", -1, "", -1, [("t", [(0, 1, "text")])])
        assert kafka.ask(OFFSET_FETCH, 1, "g", [("t", [0, 0, 1]), ("t", [1, 0])]) == (
            [("t", [(0, 1, "text", 0), (1, -1, "", 0)]), ("t", [])],)
        assert [group[1] for group in kafka.ask(DESCRIBE_GROUPS, 0, ["g", "h", "g"])[0]] == ["g", "h"]
        assert kafka.ask(LIST_OFFSETS, 1, -1, [("t", [(0, 1)] * 2)]) == ([("t", [(0, 0, 5, 0), (0, INVALID, -1, -1)])],)
        (_, results), = kafka.ask(LIST_OFFSETS, 1, -1, [("t" * 32000, [(i, 1) for i in range(2000)])])[0]
        assert {error for _, error, _, _ in results} == {INVALID}


def test_the_versions_of_older_sarama():
    with Cluster(1).with_kafka() as c:
        kafka = Kafka(c.node(1).kafka_port)
        kafka.metadata("t", create=True)
        for timestamp in 10, 20, 30:
            kafka.produce("t", 0, batch([b"v"], timestamp=timestamp))
        assert kafka.ask(OFFSET_COMMIT, 1, "g", -1, "", [("t", [(0, 2, 1234, "text")])]) == ([("t", [(0, 0)])],)
        assert kafka.ask(OFFSET_FETCH, 1, "g", [("t", [0])]) == ([("t", [(0, 2, "text", 0)])],)
        for time, most, error, offsets in ((-2, 1, 0, [0]), (-1, 5, 0, [3]), (15, 1, 0, [1]), (31, 1, 0, [3]),
                                           (-1, 0, 0, []), (-3, 1, BAD_VERSION, [])):
            assert kafka.ask(LIST_OFFSETS, 0, -1, [("t", [(0, time, most), (1, 15, 1)])]) == (
                [("t", [(0, error, offsets), (1, NO_TOPIC, [])])],)


def random_value(field, rng):
    if field[0] in "[{":
        element = random_values if field[0] == "[" else random_value
        return [element(field[1:-1], rng) for _ in range(rng.choice((0, 1, 1, 1, 2, 3)))]
    return rng.choice({
        "?": (False, True), "b": (0, 0, 1, 2, 2, 4, -1), "h": (0, 1, 1, -1, 32767), "u": (bytes(16), b"\1" * 16),
        "i": (0, 0, 0, 1, 1, 2, -1, 10000, -2 ** 31, 2 ** 31 - 1), "q": (0, 0, 1, -1, -2, -3, -2 ** 63, 2 ** 63 - 1),
        "s": ("t",) * 8 + ("u", "", "1", "retention.ms", "a \r\n\0b", LONG),
        "y": (b"", b"\0", batch([b"v"]), batch([(b"k", None)], 1, 0, 0), batch([b"v"], 1, 0, 0, 0x10))}[field])


def random_values(layout, rng):
    return [random_value(field, rng) for field in fields_of(layout)]


def test_every_version_answers_requests_with_odd_values():
    """HF_TEST_ROUNDS=N repeats this with other values."""
    with Cluster(3).with_kafka() as c:
        leader = c.leader()
        for seed in range(int(os.environ.get("HF_TEST_ROUNDS", "2"))):
            rng = random.Random(seed)
            for (key, version), (_, layout, _) in LAYOUTS.items():
                values = random_values(layout, rng)
                if key == PRODUCE:
                    values[-3] = values[-3] or 1  # acks
                elif key == FETCH:
                    values[1] = min(values[1], 1)  # the wait
                elif key == JOIN_GROUP:
                    values[0] = f"{seed}-{version}"  # another member would delay the response
                with contextlib.closing(Kafka(rng.choice(c.nodes).kafka_port)) as kafka:
                    kafka.metadata("t", create=True)
                    try:
                        kafka.ask(key, version, *values)
                    except Exception as e:
                        raise AssertionError(f"API {key}, version {version}: {values}".replace(LONG, "LONG")) from e
        assert c.leader() is leader
        c.same_digest()


def test_responses_keep_their_order_and_wait_for_a_slow_client():
    with Cluster(1).with_kafka() as c:
        node = c.node(1)
        kafka = Kafka(node.kafka_port)
        kafka.metadata("t", create=True)
        for i in range(600):
            kafka.send_produce("t" if i % 3 else "absent", 0, batch([b"%0500d" % i]))
            if i % 50 == 0:
                kafka.send(API_VERSIONS, 0, "", ())
        for i in range(600):
            assert kafka.receive_produce() == ((0, i - i // 3 - 1) if i % 3 else (NO_TOPIC, -1))
            if i % 50 == 0:
                kafka.receive("h[hhh]")

        _, layout, response_layout = LAYOUTS[FETCH, 4]
        for _ in range(300):  # 60 MiB of responses
            kafka.send(FETCH, 4, layout, (-1, 0, 1, MIB, 0, [("t", [(0, 0, MIB)])]))

        def unread():
            line, = (line for line in node.call("CLIENT", "LIST").decode().splitlines() if "name=test " in line)
            return int(dict(field.split("=", 1) for field in line.split())["omem"])
        # The node stops at 256 KiB until all is sent, and the kernel may meanwhile take any part of that.
        wait_for("the unsent responses to stop growing", lambda: 0 < unread() == unread())
        for _ in range(300):
            assert unread() < MIB
            assert len(kafka.receive(response_layout)[1][0][1][0][5]) > 200000


def test_io_threads_keep_the_order_and_the_limits():
    with Cluster(1, extra=["--io-threads", "2"]).with_kafka() as c:
        node = c.node(1)
        kafka, large = Kafka(node.kafka_port), b"v" * 300000
        kafka.metadata("t", create=True)
        for i in range(600):  # more than the codec decodes ahead
            kafka.send_produce("t", 0, batch([large if i == 300 else b"v"]))
        kafka.sock.sendall(frame(b""))
        assert [kafka.receive_produce() for _ in range(600)] == [(0, i) for i in range(600)] and kafka.is_closed()
        assert Kafka(node.kafka_port).fetch("t", 0, 300)[2][0] == (300, None, large)

        admin, hoarder = node.conn(), Kafka(node.kafka_port)
        admin.call("CONFIG", "SET", "maxmemory-clients", "1mb")
        hoarder.sock.sendall(struct.pack(">i", 4 * MIB) + bytes(MIB + 1))
        assert hoarder.is_closed()
        admin.call("CONFIG", "SET", "requirepass", "password")
        stranger = Kafka(node.kafka_port)
        stranger.sock.sendall(struct.pack(">i", 65537))
        assert stranger.is_closed() and node.stop() == 0


def test_a_producer_without_acknowledgements_may_close_at_once():
    with Cluster(1).with_kafka() as c:
        reader, writer = (Kafka(c.node(1).kafka_port) for _ in range(2))
        reader.metadata("t", create=True)
        for _ in range(500):
            writer.send_produce("t", 0, batch([b"v"]), acks=0)
        writer.close()
        wait_for("all records", lambda: reader.fetch("t", 0, 0)[1] == 500)


def test_a_node_that_stops_answers_the_appends_that_it_has_started():
    with Cluster(3).with_kafka() as c:
        node = c.leader()
        kafka, n_answered = Kafka(node.kafka_port), 0
        kafka.metadata("t", create=True)
        with contextlib.suppress(ConnectionError):
            while True:
                with contextlib.suppress(ConnectionError):  # responses may still be unread
                    while len(kafka.pending) < 5:
                        kafka.send_produce("t", 0, batch([b"v"]))
                if not kafka.pending:
                    break
                assert kafka.receive_produce() == (0, n_answered)
                n_answered += 1
                if n_answered == 20:
                    node.proc.terminate()
        assert node.wait_end() == 0
        assert Kafka(c.leader().kafka_port).fetch("t", 0, 0)[1] == n_answered >= 20


def test_clients_are_listed_counted_and_killed():
    with Cluster(1).with_kafka() as c:
        node = c.node(1)
        redis, kafka = node.conn(), Kafka(node.kafka_port)
        kafka.ask(API_VERSIONS, 3, "a\nlibrary", "1.0")
        kafka.metadata("t", create=True)
        kafka.send(FETCH, 4, LAYOUTS[FETCH, 4][1], (-1, 600000, 1, MIB, 0, [("t", [(0, 0, MIB)])]))
        line, = wait_for("the fetch", lambda: [line for line in redis.call("CLIENT", "LIST").decode().splitlines()
                                               if "cmd=Fetch" in line and "flags=b" in line])
        assert " name=test " in line and " lib-name=a_library lib-ver=1.0" in line, line
        redis.call("CONFIG", "SET", "maxclients", 2)
        assert Kafka(node.kafka_port).is_closed()
        assert redis.call("CLIENT", "KILL", "ID", line.split()[0][3:]) == 1
        assert kafka.is_closed()

        waiting = wait_for("room", lambda: (k := Kafka(node.kafka_port)).metadata() and k)
        waiting.send(FETCH, 4, LAYOUTS[FETCH, 4][1], (-1, 600000, 1, MIB, 0, [("t", [(0, 0, MIB)])]))
        waiting.sock.sendall(b"\0\0\1\0half a request")
        assert node.stop() == 0


def test_tls():
    def secure(certificate):
        return lambda sock: certificates.context(certificate).wrap_socket(sock, server_hostname="127.0.0.1")
    with Cluster(1, extra=[*certificates.settings(0), "--kafka-tls", "yes"]).with_kafka() as c:
        port = c.node(1).kafka_port
        kafka = Kafka(port, wrap=secure("alice"))
        kafka.metadata("t", create=True)
        assert kafka.produce("t", 0, batch([b"v" * 100000])) == (0, 0)
        assert kafka.fetch("t", 0, 0)[2] == [(0, None, b"v" * 100000)]
        for wrap in (secure("stranger"), secure(None), lambda sock: sock):
            try:
                Kafka(port, wrap=wrap).metadata()
            except (OSError, AssertionError, struct.error) as e:
                assert not isinstance(e, socket.timeout)
            else:
                raise AssertionError("a client without a valid certificate was served")


def test_a_node_that_is_cut_off_closes_its_connections():
    c = Cluster(3, extra=["--no-leader-disconnect", "1", "--no-leader-timeout", "500", "--unknown-timeout", "1000"])
    with Relays(c) as relays, c.with_kafka():
        old = c.leader()
        idle, asking = Kafka(old.kafka_port), Kafka(old.kafka_port)
        assert idle.metadata("t", create=True)[1] == asking.metadata()[1] == old.number
        others = [n for n in c.nodes if n is not old]
        relays.isolate(old)
        leader = c.leader(others)
        with contextlib.suppress(ConnectionError):  # it may have been closed as idle
            assert asking.metadata("t")[1:] == (-1, {"t": (NO_LEADER, [])})
        assert asking.is_closed() and idle.is_closed()
        assert metadata(leader, "t")[1:] == (leader.number, {"t": (0, [leader.number])})


def test_a_full_disk_refuses_appends_and_lets_the_rest_pass():
    with ShimCluster(1, ["--min-free-disk", "64mb"]).with_kafka() as c:
        node = c.node(1)
        kafka = Kafka(node.kafka_port)
        kafka.metadata("t", "u", create=True)
        _, _, producer, _ = kafka.ask(INIT_PRODUCER_ID, 0, None, 0)
        assert kafka.produce("t", 0, batch([b"a", b"b"], producer, 0, 0)) == (0, 0)
        node.rules(f"free * {60 * MIB}")
        wait_for("a refusal", lambda: kafka.produce("u", 0, batch([b"v"])) == (STORAGE_ERROR, -1))
        assert kafka.produce("t", 0, batch([b"c"], producer, 0, 2)) == (STORAGE_ERROR, -1)
        assert kafka.metadata("t", "new", create=True)[2] == {"t": (0, [1]), "new": (STORAGE_ERROR, [])}
        assert kafka.fetch("t", 0, 0) == (0, 2, [(0, None, b"a"), (1, None, b"b")])
        assert kafka.ask(JOIN_GROUP, 0, "readers", 10000, "", "consumer", [("range", b"")])[0] == 0
        for epoch in 0, 1, -1:
            assert kafka.ask(GROUP_HEARTBEAT, 0, "new", "x", epoch, None, None, 60000, ["t"], None, [])[1] == 0
        assert kafka.ask(OFFSET_COMMIT, 2, "g", -1, "", -1, [("t", [(0, 1, "")])]) == ([("t", [(0, 0)])],)
        assert kafka.ask(DELETE_RECORDS, 0, [("t", [(0, 1)])], 1000)[1] == [("t", [(0, 1, 0)])]
        assert kafka.ask(DELETE_TOPICS, 0, ["u"], 1000) == ([("u", 0)],)
        node.rules()
        wait_for("space", lambda: kafka.produce("t", 0, batch([b"c"], producer, 0, 2)) == (0, 2))


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
