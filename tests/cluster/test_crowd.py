#!/usr/bin/env python3
"""Clients of all protocols at once on I/O threads, with and without TLS, while they disconnect, are killed and lose
their node. tests/run also runs this with ThreadSanitizer. HF_TEST_ROUNDS makes each phase longer.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_crowd.py"""
import contextlib
import http.client
import os
import random
import socket
import struct
import threading

import certificates
from harness import HOLDFASTD, PATIENCE, Cluster, Conn, ReplyError, free_ports, run_tests, wait_for
from hrana_wire import ENDLESS, Refused, Stream, execute
from kafka_clients import create, new
from kafka_wire import Kafka, batch

ROUNDS = int(os.environ.get("HF_TEST_ROUNDS", "3"))
PARKED_S = 30.5  # the lifetime of an SQL stream whose client has left with an open transaction
LARGE = os.urandom(300000)
INTERRUPTIONS = (OSError, EOFError, ReplyError, Refused, http.client.HTTPException)
cluster = Cluster(3, extra=["--io-threads", "2"]).with_kafka().with_sql()
tls_ports = {node: free_ports(1) for node in cluster.nodes}
all_tls = cluster.node(1)  # also its Kafka and SQL ports use TLS


@contextlib.contextmanager
def leaving(conn, sock):
    """Half of the connections end with a reset."""
    try:
        if random.random() < 0.5:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        yield conn
    finally:
        conn.close()


def connect(node):
    conn = certificates.SecureConn(tls_ports[node], "alice") if random.random() < 0.5 else node.conn()
    return leaving(conn, conn.sock)


def replies(conn, *commands):
    conn.raw(b"".join(Conn.encode(*command) for command in commands))
    found = [conn.read() for _ in commands]
    for reply in found:
        if isinstance(reply, ReplyError):
            raise reply
    return found


def pipelines(node):
    key = f"key:{random.random()}"
    with connect(node) as conn:
        commands = [command for i in range(3) for command in (("INCR", key), ("ECHO", i), ("GET", key))]
        assert replies(conn, *commands) == [x for i in range(3) for x in (i + 1, b"%d" % i, b"%d" % (i + 1))]
        assert replies(conn, ("SET", key, LARGE), ("GETDEL", key)) == ["OK", LARGE]
        conn.raw(Conn.encode("ECHO", LARGE) + Conn.encode("SET", key, LARGE)[:random.randrange(len(LARGE))])


def listeners(node):
    name = f"name:{random.random()}"
    with connect(node) as conn, connect(node) as other:
        number = conn.call("CLIENT", "ID")
        conn.send("BLPOP", name, 0)
        other.call("RPUSH", name, "x")
        assert replies(conn, ("SUBSCRIBE", name)) == [[name.encode(), b"x"]]
        assert conn.read()[0] == b"subscribe"
        other.call("PUBLISH", name, LARGE)
        assert other.call("CLIENT", "KILL", "ID", number) == 1
        other.send("BLPOP", name, 0)


def handshakes(node):
    """One that is abandoned after its first message, and one without TLS."""
    with socket.create_connection(("127.0.0.1", tls_ports[node]), PATIENCE) as sock:
        sock.setblocking(False)
        with certificates.context().wrap_socket(sock, server_hostname="localhost",
                                                do_handshake_on_connect=False) as tls:
            with contextlib.suppress(OSError):
                tls.do_handshake()
    with contextlib.closing(Conn(tls_ports[node])) as conn:
        conn.send("PING")
        assert "TLS" in str(conn.read())
    with connect(node) as conn:
        assert b"addr=" in conn.call("CLIENT", "LIST") and conn.call("INFO")


def topics(node):
    def wrap(sock):
        return certificates.context("alice").wrap_socket(sock, server_hostname="localhost") if node is all_tls else sock
    k, value = Kafka(node.kafka_port, wrap=wrap), os.urandom(500)
    with leaving(k, k.sock):
        error, offset = k.produce("t", 0, batch([value]))
        if error == 0:
            error, _, records = k.fetch("t", 0, offset, wait_ms=1000)
        if error != 0 or not records:
            raise ReplyError(error)
        assert records[0] == (offset, None, value)
        k.send_produce("t", 0, batch([value]))


def hrana(node):
    s, number = Stream(node, tls=certificates.context("alice") if node is all_tls else None), random.getrandbits(60)
    s.http.connect()
    with leaving(s.http, s.http.sock):
        s.call(execute("BEGIN IMMEDIATE"), execute(f"INSERT INTO t VALUES ({number}, randomblob(2000))"))
        s.sql("COMMIT")
        assert s.sql(f"SELECT length(filler) FROM t WHERE n = {number}") == [["2000"]]
        s.send(execute(random.choice((ENDLESS, "BEGIN IMMEDIATE", "BEGIN TRANSACTION READONLY"))))


def statements(node):
    number = random.getrandbits(60)
    with connect(node) as conn:
        found = replies(conn, ("SQL.EXEC", f"INSERT INTO t VALUES ({number}, 'found')"),
                        ("SQL.QUERY", f"SELECT filler FROM t WHERE n = {number}"),
                        ("SQL.EXEC", f"CREATE TABLE t{number}(n)"), ("SQL.EXEC", f"DROP TABLE t{number}"),
                        ("SQL.QUERY", "SELECT sum(length(filler)) FROM t"))
        assert "found" in str(found[1])
        conn.send("SQL.QUERY", ENDLESS)


VISITS = (pipelines, listeners, handshakes, topics, hrana, statements)


class Crowd:
    """A thread for each kind of client, which repeats its visit at random nodes."""

    def __init__(self, *visits):
        self.counts, self.failures, self.stopping = dict.fromkeys(visits, 0), [], threading.Event()
        self.last_errors = {}
        self.threads = [threading.Thread(target=self.run, args=(visit,), daemon=True) for visit in visits]

    def run(self, visit):
        while not self.stopping.is_set():
            try:
                visit(random.choice(cluster.up() or cluster.nodes))
                self.counts[visit] += 1
            except INTERRUPTIONS as e:
                self.last_errors[visit.__name__] = repr(e)
                self.stopping.wait(0.02)
            except Exception as e:
                self.failures.append(e)
                return

    def progress(self):
        goals = {visit: n + ROUNDS for visit, n in self.counts.items()}
        for visit, goal in goals.items():
            wait_for(f"visits of {visit.__name__}", lambda: self.failures or self.counts[visit] >= goal, 3 * PATIENCE)
        if self.failures:
            raise self.failures[0]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, value, trace):
        self.stopping.set()
        if kind is not None:
            print("the last errors:", self.last_errors)
            return
        for thread in self.threads:
            thread.join(2 * PATIENCE)
            assert not thread.is_alive(), "a client hangs"
        if self.failures:
            raise self.failures[0]


def test_all_protocols_through_renewals_a_kill_and_a_shutdown():
    for node, port in tls_ports.items():
        node.extra += certificates.settings(port) + ["--sql-idle-timeout", "500", "--sql-transaction-timeout", "30000"]
    all_tls.extra += ["--kafka-tls", "yes", "--sql-tls", "yes"]
    with cluster as c:
        c.leader().call("SQL.EXEC", "CREATE TABLE t(n INTEGER PRIMARY KEY, filler)")
        with contextlib.closing(Kafka(c.node(2).kafka_port)) as k:
            assert create(k, new("t")) == [0]
        with Crowd(*VISITS) as crowd:
            crowd.progress()
            for node in c.nodes:
                node.call("CONFIG", "SET", "tls-cert-file", certificates.path("renewed.pem"), "tls-key-file",
                          certificates.path("renewed.key"))
                with contextlib.closing(certificates.SecureConn(tls_ports[node], "alice")) as conn:
                    assert conn.serial() == certificates.serial_of("renewed.pem")
            crowd.progress()
            c.leader().kill()
            crowd.progress()
        for node in c.up():
            wait_for("the connections to be freed", lambda: all(
                line.endswith(" 0") for line in node.http("/metrics")[1].splitlines()
                if line.startswith(("holdfast_tls_connections", "holdfast_connected_clients"))), PARKED_S + PATIENCE)
        c.same_digest(c.up())
        with Crowd(*VISITS) as crowd:
            crowd.progress()
            for node in c.up():
                assert node.stop() == 0


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_") and callable(f)], (HOLDFASTD,))
