#!/usr/bin/env python3
"""Protected mode on every client port, and the root of a cluster that has tenants.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_protected.py [part of a test's name ...]"""
import contextlib
import ctypes
import functools
import os
import socket
import subprocess
import unittest.mock

import certificates
from harness import Cluster, Conn, Skip, free_ports, run_tests, tool
from hrana_wire import Refused, Stream
from kafka_clients import Login
from kafka_clients import Refused as KafkaRefused
from kafka_wire import Kafka
from replies import connect_as, outcome, outcomes, subscribe
from tenants import create, password_of

FAR = "10.0.0.9"
CLONE_NEWNET = 0x40000000
TOPIC_AUTHORIZATION_FAILED = 29
REMEDY = "CONFIG SET requirepass"


@functools.cache
def own_network():
    if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
        raise Skip("only root can have a network of its own")
    for words in ("link set lo up", f"address add {FAR}/32 dev lo"):
        subprocess.run(["ip", *words.split()], check=True)


def far():
    """Within this context, new connections come from an address that is not a loopback address."""
    connect = socket.create_connection
    return unittest.mock.patch("socket.create_connection", lambda to, timeout, *_: connect(to, timeout, (FAR, 0)))


def exposed(*extra):
    own_network()
    c = Cluster(1, extra).with_kafka().with_sql()
    node = c.nodes[0]
    node.sentinel_port = free_ports(1)
    node.extra += ["--cluster-listen", f"0.0.0.0:{node.cluster_port}", "--cluster-advertise",
                   f"127.0.0.1:{node.cluster_port}", "--sentinel-listen", f"127.0.0.1:{node.sentinel_port}"]
    return c


def is_denied(conn, *words):
    said = str(outcome(conn, *words))
    return said.startswith("DENIED") and conn.file.read() == b""


def test_every_port_refuses_another_machine_and_names_the_remedy():
    with exposed() as c:
        node = c.nodes[0]
        assert node.call("HF.TOPIC", "CREATE", "orders") is not None
        with far():
            for port in node.port, node.cluster_port, node.sentinel_port:
                for words in ("PING", "FLUSHALL", "HELLO 3", "AUTH any", "AUTH default any", "HELLO 3 AUTH default a"):
                    assert is_denied(Conn(port), *words.split()), (port, words)
                assert REMEDY in outcome(Conn(port), "INFO")
            for token in None, "default:any":
                for path, body in ("/dump", None), ("/v3/pipeline", {"requests": []}):
                    status, error = Stream(node, token).fetch(path, body)
                    assert (status, error["code"]) == (403, "DENIED") and REMEDY in error["message"], error
            kafka = Kafka(node.kafka_port)
            assert kafka.metadata("orders")[2] == {"orders": (TOPIC_AUTHORIZATION_FAILED, [])} and kafka.is_closed()
            try:
                Login(node, "PLAIN").enter("default", "any")
                raise AssertionError("Kafka's login was accepted")
            except KafkaRefused as e:
                assert REMEDY in str(e)
        proxied = Stream(node)
        proxied.headers["X-Forwarded-For"] = FAR
        assert proxied.fetch("/dump")[0] == 403 and Stream(node).fetch("/dump")[0] == 200
        node.wait_log(REMEDY)


def test_the_tool_reports_the_refusal():
    with exposed() as c:
        for words in ["status"], ["top"], ["sql", "SELECT 1"], ["member", "list"], ["topic", "list"]:
            code, _, err = tool(*words, "--server", f"{FAR}:{c.nodes[0].cluster_port}")
            assert code != 0 and "without a password can connect only to a loopback address" in err, (words, err)


def test_a_password_or_the_setting_admits_another_machine():
    with exposed() as c:
        node, admin = c.nodes[0], c.nodes[0].conn()
        admin.call("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all")
        admin.call("ACL", "SETUSER", "guest", "on", "nopass", "~*", "+@all")
        with far():
            conn = connect_as(node, "ann", "secret")
            assert conn.call("SET", "a", 1) == "OK" and Stream(node, "ann:secret").sql("SELECT 1") == [["1"]]
            assert outcome(node.conn(), "AUTH", "ann", "wrong").startswith("WRONGPASS")
            assert conn.call("RESET") == "RESET" and is_denied(conn, "GET", "a")

            assert admin.call("CONFIG", "SET", "protected-mode", "no") == "OK"
            conn, listener = node.conn(), subscribe(node, "SUBSCRIBE", "news")
            assert conn.call("GET", "a") == connect_as(node, "guest", "any").call("GET", "a") == b"1"
            assert admin.call("CONFIG", "SET", "protected-mode", "yes") == "OK"
            with contextlib.suppress(ConnectionError):  # the node also closes it unasked
                assert is_denied(conn, "GET", "a")
            assert listener.file.read() == b""

            assert admin.call("CONFIG", "SET", "requirepass", "root") == "OK"
            assert outcome(node.conn(), "PING").startswith("NOAUTH") and connect_as(node, "root").call("DBSIZE") == 1
            assert is_denied(node.conn(), "AUTH", "guest", "any")
        assert connect_as(node, "guest", "any").call("GET", "a") == b"1"


def test_a_certificate_and_the_unix_socket_need_no_password():
    own_network()
    c, port = Cluster(1), free_ports(1)
    path = os.path.join(c.dir, "socket")
    c.extra += [*certificates.settings(port, auth="optional"), "--unixsocket", path]
    with c, socket.socket(socket.AF_UNIX) as local:
        local.connect(path)
        local.sendall(b"PING\r\n")
        assert local.recv(7) == b"+PONG\r\n"
        with far():
            assert certificates.SecureConn(port, "alice").call("PING") == "PONG"
            assert outcome(certificates.SecureConn(port), "PING").startswith("DENIED")
        create(c.nodes[0], "acme")
        with far():
            assert "has tenants" in outcome(certificates.SecureConn(port, "alice"), "PING")


def test_tenants_and_a_root_that_other_machines_reach_exclude_each_other():
    with exposed("--protected-mode", "no") as c:
        node, admin = c.nodes[0], c.nodes[0].conn()
        assert REMEDY in outcome(admin, "HF.TENANT", "CREATE", "acme", password_of("acme"))
        assert admin.call("CONFIG", "SET", "requirepass", "root") == "OK"
        create(admin, "acme")
        assert admin.call("CONFIG", "SET", "requirepass", "") == "OK"
        with far():
            assert "has tenants" in outcome(node.conn(), "HF.TENANT", "USE", "acme")
            assert connect_as(node, "acme", password_of("acme")).call("SET", "a", 1) == "OK"
            try:
                Stream(node).sql("SELECT 1")
                raise AssertionError("the root is open")
            except Refused as e:
                assert e.args[:2] == (403, "DENIED")
        assert "needs a password first" in outcome(admin, "CONFIG", "SET", "protected-mode", "no")


def test_a_connection_that_has_named_a_tenant_is_never_default():
    with exposed() as c:
        node = c.nodes[0]
        create(node, "acme"), create(node, "bolt")
        login = ("AUTH", "bolt", password_of("bolt"))
        for before in ([("AUTH", "bolt", "wrong")], [("HELLO", 2, "AUTH", "bolt", "wrong")], [("AUTH", "dropped", "a")],
                       [login, ("RESET",)], [("AUTH", "bolt", "wrong"), ("RESET",)]):
            conn = node.conn()
            replies = outcomes(conn, *before, ("INCR", "n"), ("HF.TENANT", "USE", "acme"), login, ("DBSIZE",))
            assert [str(r)[:6] for r in replies[len(before):]] == ["NOAUTH", "NOAUTH", "OK", "0"], replies
            assert "has named a tenant" in outcome(conn, "AUTH", "default", "any") and conn.file.read() == b""
        assert node.call("DBSIZE") == 0

        assert node.call("CONFIG", "SET", "requirepass", "root") == "OK"
        conn = connect_as(node, "root")
        assert outcome(conn, "AUTH", "bolt", "wrong").startswith("WRONGPASS")
        assert outcome(conn, "INCR", "n").startswith("NOAUTH") and conn.call("AUTH", "root") == "OK"
        assert conn.call("INCR", "n") == 1


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
