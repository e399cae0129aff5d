#!/usr/bin/env python3
"""maxmemory-clients as a pool: all input counts, and the tenant or user that holds the most waits or pays.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_buffers.py [part of a test's name ...]"""
import concurrent.futures
import contextlib
import json
import socket
import struct

import kafka_wire
import tenants
from harness import HAS_LEAK_SANITIZER, PATIENCE, Cluster, Conn, run_tests, wait_for
from hrana_wire import Stream, execute, refusal
from operations import LEAN
from replies import connect_as, outcomes

MIB = 1 << 20
LIMIT = 16 * MIB
CLOSED, WAITS = "client_output_limit_disconnections_total", "client_buffer_waits_total"


@contextlib.contextmanager
def small_pool(*extra):
    cluster = Cluster(1, extra=["--maxmemory-clients", str(LIMIT), *extra]).with_sql().with_kafka()
    cluster.nodes[0].env = LEAN
    with cluster as c:
        yield c.nodes[0]
        assert c.nodes[0].stop() == 0


@contextlib.contextmanager
def growth_below(node, mib):
    """AddressSanitizer does not reuse memory for another size, so a growing buffer leaves as much again behind."""
    mib *= 2 if HAS_LEAK_SANITIZER else 1
    before = node.rss(is_peak=True)
    yield
    assert node.rss(is_peak=True) - before < mib * MIB, (node.rss(is_peak=True) - before) // MIB


def tenant(node, name, *limits):
    tenants.create(node, name, *limits)
    return tenants.login(node, name)


def queue(conn, value, n):
    """Reports whether the open transaction has accepted n more commands."""
    try:
        return outcomes(conn, *[("SET", "k", value)] * n) == ["QUEUED"] * n
    except ConnectionError:
        return False


def send_set(conn, mib, *options):
    """Does not have the value in memory."""
    conn.raw(b"*%d\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n" % (3 + len(options), mib * MIB))
    for _ in range(mib):
        conn.raw(bytes(MIB))
    conn.raw(b"\r\n" + Conn.encode(*options).split(b"\r\n", 1)[1])
    return str(conn.read())


def test_the_largest_owner_pays_although_another_has_the_largest_connection():
    for payer, names, rules in (("tenant=greedy", [f"greedy.{i}" for i in range(40)], ["tenant=greedy"]),
                                ("user=worker", ["worker"], [])):
        with small_pool() as node:
            admin, quiet = node.conn(), tenant(node, "quiet")
            tenants.create(node, "greedy")
            for name in names:
                admin.call("ACL", "SETUSER", name, "on", ">password", "~*", "+@all", *rules)
            quiet.call("MULTI")
            assert queue(quiet, bytes(MIB), 4)
            conns = [connect_as(node, names[i % len(names)], "password") for i in range(40)]
            with growth_below(node, 40):
                for conn in conns:
                    conn.call("MULTI")
                    queue(conn, bytes(100000), 20)
            wait_for("the metric", lambda: 4 * MIB < node.counter("client_buffer_bytes") <= LIMIT)
            wait_for("the payer in the log", lambda: f"maxmemory-clients node=1 {payer}" in node.log_text())
            assert quiet.call("EXEC") == ["OK"] * 4


def test_a_transaction_that_outgrows_the_pool_is_aborted():
    with small_pool() as node:
        conn = node.conn()
        replies = outcomes(conn, ("MULTI",), *[("APPEND", "k", bytes(MIB))] * 20, ("EXEC",), ("EXISTS", "k"))
        assert [r.split()[0] for r in replies[1:-1] if r != "QUEUED"] == ["OVERLOADED", "EXECABORT"]
        assert replies[-1] == 0
        assert outcomes(conn, ("MULTI",), ("APPEND", "k", bytes(15 * MIB)), ("EXEC",))[-1] == [15 * MIB]


def test_a_small_owner_does_not_wait_for_the_reservations_of_a_large_one():
    with small_pool() as node:
        quiet, _ = tenant(node, "quiet"), tenant(node, "greedy")
        greedy = tenants.login(node, "greedy")
        greedy.raw(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n" % (15 * MIB))
        wait_for("the reservation", lambda: node.counter("client_buffer_bytes") >= 15 * MIB)
        assert send_set(quiet, 4) == "OK" and greedy.sock.recv(1) == b""
        assert (node.counter(WAITS), node.counter(CLOSED)) == (0, 1)


def test_strangers_do_not_count_as_the_default_user():
    with small_pool("--requirepass", "password", "--maxmemory-clients", "4mb") as node:
        conn, strangers = Conn(node.port), [Conn(node.port) for _ in range(60)]
        assert outcomes(conn, ("AUTH", "password"), ("MULTI",)) == ["OK"] * 2 and queue(conn, bytes(MIB), 1)
        for stranger in strangers:
            with contextlib.suppress(ConnectionError):
                stranger.raw(Conn.encode(*[bytes(16000)] * 10)[:-1])
        wait_for("strangers to be closed", lambda: node.counter(CLOSED) >= 30)
        assert conn.call("EXEC") == ["OK"]


def test_a_request_that_cannot_fit_is_refused_before_it_is_buffered():
    with small_pool() as node:
        conn, small = node.conn(), tenant(node, "small", "MAX-BYTES", "1mb")
        with growth_below(node, 40):
            assert "maxmemory-clients" in send_set(conn, 80, "EX", 100) and conn.call("EXISTS", "k") == 0
            assert "maxmemory-clients" in outcomes(conn, ("RPUSH", "k", *[bytes(1000)] * 80000))[0]
            assert outcomes(conn, ("MULTI",), ("SET", "k", bytes(LIMIT)), ("EXEC",))[-1].startswith("EXECABORT")
            assert refusal(Stream(node).sql, "SELECT 1" + " " * 9 * MIB) == (413, "REQUEST_TOO_LARGE")
            assert post_in_chunks(node, 80).status == 413
            kafka = kafka_wire.Kafka(node.kafka_port)
            kafka.sock.sendall(struct.pack(">i", LIMIT + 1))
            assert kafka.is_closed()
            conn.call("CONFIG", "SET", "maxmemory-clients", 0)
            assert send_set(small, 80).startswith("OOM") and small.call("EXISTS", "k") == 0
        assert small.call("PUBLISH", "c", bytes(70 * MIB)) == 0 and send_set(small, 2) == "OK"


def post_in_chunks(node, mib):
    http = Stream(node).http
    body = json.dumps({"requests": [execute("SELECT 1")]}).encode()
    http.request("POST", "/v2/pipeline", iter([*[b" " * (MIB // 8)] * 8 * mib, body]))
    return http.getresponse()


def test_large_requests_of_one_user_take_turns_on_all_ports():
    def produce():
        return kafka_wire.Kafka(node.kafka_port).produce("t", 0, records)[0] == 0

    def set_many():
        return outcomes(node.conn(), *[("SET", "k", bytes(100000))] * 100) == ["OK"] * 100

    records = kafka_wire.batch([bytes(100000)])
    requests = [lambda: send_set(node.conn(), 6, "EX", 100) == "OK", produce, set_many,
                lambda: Stream(node).sql("SELECT length(?)", {"type": "text", "value": "x" * 3 * MIB}),
                lambda: node.call("RPUSH", "l", *[bytes(1000)] * 1000)]
    for threads in ("0", "2"):
        with small_pool("--io-threads", threads) as node:
            kafka_wire.Kafka(node.kafka_port).metadata("t", create=True)
            assert post_in_chunks(node, 4).status == 200
            with concurrent.futures.ThreadPoolExecutor(20) as pool:
                assert all(pool.map(lambda request: request(), requests * 4))
            assert node.counter(CLOSED) == 0


def narrow_conn(node):
    """As on a real network, the kernel accepts little output that the client has not read."""
    conn = Conn.__new__(Conn)
    conn.sock = socket.socket()
    conn.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1000)
    conn.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
    conn.sock.settimeout(PATIENCE)
    conn.sock.connect(("127.0.0.1", node.port))
    conn.file = conn.sock.makefile("rb")
    return conn


def slow_subscriber(node, name):
    conn = narrow_conn(node)
    conn.call("AUTH", name, tenants.password_of(name))
    conn.call("SUBSCRIBE", "c")
    return conn


def test_slow_subscribers_cost_their_own_tenant():
    with small_pool("--io-threads", "2") as node:
        quiet, publisher = tenant(node, "quiet"), tenant(node, "greedy")
        quiet.call("MULTI")
        assert queue(quiet, bytes(MIB), 4)
        slow = [slow_subscriber(node, "greedy") for _ in range(20)]
        messages = [bytes([i]) * MIB for i in range(5)]
        with growth_below(node, 64):
            for message in messages:
                assert publisher.call("PUBLISH", "c", message) == len(slow)
            assert all([conn.read()[2] for _ in messages] == messages for conn in slow)
            for i in range(30):
                publisher.call("PUBLISH", "c", bytes([i]) * MIB)
            wait_for("the end of the subscribers", lambda: node.counter(CLOSED) == len(slow))
        assert quiet.call("EXEC") == ["OK"] * 4


def test_short_messages_of_one_entry_do_not_exceed_the_pool():
    with small_pool() as node:
        publisher = tenant(node, "greedy")
        slow = [slow_subscriber(node, "greedy") for _ in range(200)]
        with growth_below(node, 40):
            publisher.call("EVAL", "for i = 1, 2000 do redis.call('PUBLISH', 'c', ARGV[1]) end", 0, bytes(4000))
            wait_for("subscribers to be closed", lambda: node.counter(CLOSED) > len(slow) // 2)


def test_many_subscribers_do_not_take_the_room_of_evicted_ones_before_it_is_free():
    with small_pool("--maxmemory-clients", "4mb") as node:
        publisher = tenant(node, "greedy")
        slow = [slow_subscriber(node, "greedy") for _ in range(900)]
        with growth_below(node, 24):
            publisher.call("PUBLISH", "c", bytes(MIB))
            wait_for("subscribers to be closed", lambda: node.counter(CLOSED) > len(slow) * 3 // 4)


def test_idle_connections_keep_little_of_their_replies():
    with small_pool() as node:
        node.call("SET", "k", bytes(200000))
        conns = [narrow_conn(node) for _ in range(500)]
        with growth_below(node, 40):
            assert all(len(conn.call("GET", "k")) == 200000 for conn in conns)


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_") and callable(v)])
