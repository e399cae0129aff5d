#!/usr/bin/env python3
"""Large values, and refusals that must reach a client and the log: for size, and for TLS on one side only.
HOLDFAST_LONG=1 stores 512 MiB instead of 70.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sizes.py [part of a test's name ...]"""
import os
import ssl

import certificates
from harness import PATIENCE, Cluster, Conn, ReplyError, free_ports, run_tests, wait_for
from replies import answer

MB = 1 << 20


def wait_logged(node, text):
    wait_for(f"'{text}' in the log", lambda: text in node.log_text())


def test_a_large_value_by_default_whatever_the_limits_of_the_other_nodes():
    value = os.urandom(MB) * (512 if os.environ.get("HOLDFAST_LONG") else 70)
    c = Cluster(3, extra=["--unknown-timeout", "60000"])
    for node in c.nodes[1:]:
        node.extra += ["--proto-max-bulk-len", "1mb", "--client-query-buffer-limit", "1mb"]
    with c:
        if c.leader() is c.node(1):
            c.node(1).call("HF.TRANSFER", "2")
        # On a busy machine a value of this size takes longer than followers may be silent.
        c.prevent_elections()
        conn = c.node(1).conn(PATIENCE * 4)
        assert conn.call("CONFIG", "GET", "proto-max-bulk-len")[1] == b"%d" % (512 * MB)
        assert conn.call("SET", "k", value) == "OK"
        c.same_digest()
        assert c.node(3).conn(PATIENCE * 4).call("GET", "k") == value


def test_refusals_for_size_reach_the_client_and_the_log():
    """The client reads only when it has sent everything, which is far more than the sockets hold."""
    with Cluster(1, extra=["--proto-max-bulk-len", "1mb", "--client-query-buffer-limit", "2mb", "--max-args",
                           "100"]) as c:
        node, conn = c.nodes[0], c.nodes[0].conn()
        for setting, words in (("proto-max-bulk-len", ["SET", "k", b"x" * (30 * MB), "EX", "10"]),
                               ("client-query-buffer-limit", ["RPUSH", "k", *[b"x" * MB] * 30]),
                               ("max-args", ["RPUSH", "k", *[b"x" * 1000] * 30000])):
            conn.raw(conn.encode("ECHO", "before") + conn.encode(*words) * 2 + conn.encode("EXISTS", "k"))
            before, first, second, exists = (conn.read() for _ in range(4))
            assert (before, exists) == (b"before", 0) and setting in str(first) and setting in str(second), first
            wait_logged(node, f"setting={setting} ")
        conn.raw(b"SET k " + b"x" * (30 * MB) + b"\r\n")
        assert "too big inline request" in str(conn.read())
        wait_logged(node, "too big inline request")

        assert [conn.call("MULTI"), conn.call("SET", "k", "v")] == ["OK", "QUEUED"]
        assert isinstance(answer(conn, "SET", "large", b"x" * (2 * MB)), ReplyError)
        assert str(answer(conn, "EXEC")).startswith("EXECABORT") and conn.call("EXISTS", "k") == 0

        conn.call("CONFIG", "SET", "client-output-buffer-limit", "normal 1mb 0 0")
        for _ in range(3):
            conn.call("RPUSH", "list", b"x" * (MB // 2))
        assert "client-output-buffer-limit" in str(answer(conn, "LRANGE", "list", 0, -1))
        wait_logged(node, "setting=client-output-buffer-limit ")

        conn.call("CONFIG", "SET", "requirepass", "word")
        assert "before AUTH" in str(answer(node.conn(), "SET", "k", b"x" * (30 * MB)))
        wait_logged(node, "before AUTH")


def test_tls_on_one_side_only_is_explained():
    port = free_ports(1)
    with Cluster(1, extra=certificates.settings(port, auth="no")) as c:
        node = c.nodes[0]
        assert str(answer(Conn(port), "PING")) == "ERR this port requires TLS: connect with --tls or rediss://"
        wait_logged(node, "this port requires TLS")
        try:
            certificates.SecureConn(node.port)
            raise AssertionError("a handshake on the plain port")
        except ssl.SSLError:
            wait_logged(node, "the client uses TLS, and this port does not")


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
