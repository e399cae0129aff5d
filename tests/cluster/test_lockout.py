#!/usr/bin/env python3
"""`holdfastd --check` beside a running node of release 0.6.0 reports the clients that an upgrade would lock out.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_lockout.py [part of a test's name ...]"""
import contextlib
import subprocess

import certificates
from harness import CLEAN, HOLDFASTD, PATIENCE, Cluster, Remote, free_ports, run_tests, wait_for
from releases import LAST_LEVEL, old_server

REFUSED = 78


def exposed():
    return ["--sql-listen", f"0.0.0.0:{free_ports(2)}"]


def check(node, *options):
    """(exit code, messages) of the new release for the node's settings."""
    p = subprocess.run([HOLDFASTD, *node.command("--check", *options)[1:]], capture_output=True, text=True,
                       timeout=PATIENCE, env=CLEAN)
    return p.returncode, p.stderr


def expect(node, code, *texts, options=()):
    """One text for each line of the messages."""
    status, said = check(node, *options)
    lines = said.splitlines()
    assert status == code and len(lines) == len(texts) and all(t in s for t, s in zip(texts, lines)), (status, said)
    return said


@contextlib.contextmanager
def started(*options, room=0):
    """For a node that the harness cannot reach at its usual ports."""
    c = Cluster(1, options, room=room, binary=old_server())
    with contextlib.ExitStack() as stack:
        stack.push(c)
        stack.callback(c.node(1).stop)
        yield c.node(1).start()


def test_clients_without_a_password():
    with Cluster(1, exposed(), binary=old_server()) as c:
        node = c.node(1)
        said = expect(node, REFUSED, "would refuse clients that connect from other machines without a password")
        assert "CONFIG SET cluster-requirepass" in said and "protected-mode no" in said
        expect(node, REFUSED, "would refuse clients", options=["--dir", f"{c.dir}/none"])
        for options in ["--protected-mode", "no"], ["--protected-mode", "yes"], ["--sql-listen", "127.0.0.1:1"]:
            expect(node, 0, options=options)
        expect(node, 0, "because the cluster has a password, Prometheus", options=["--requirepass", "new"])

        conn = node.conn()
        conn.call("CONFIG", "SET", "cluster-requirepass", "secret")
        conn.call("AUTH", "secret")
        expect(node, 0, "because the cluster has a password, Prometheus")
        conn.call("ACL", "SETUSER", "guest", "on", "nopass")
        for options in [], ["--requirepass", "new"]:
            expect(node, REFUSED, "would refuse the users with the rule nopass", options=options)
        expect(node, 0, "Prometheus", options=["--protected-mode", "no"])
        assert conn.call("ACL", "LOG") == []


def test_no_node_answers():
    with Cluster(1, exposed(), binary=old_server()) as c:
        node = c.node(1)
        doubts = "no running node can be asked", "if the cluster has tenants", "if the cluster has a password"
        node.pause()
        expect(node, 0, *doubts)
        node.resume()
        assert node.stop() == 0
        expect(node, 0, *doubts)
        expect(node, 0, *doubts[1:], options=["--protected-mode", "no"])
        expect(node, 0, "because the cluster has a password", options=["--requirepass", "new"])
        expect(node, 0, doubts[0], options=["--dir", f"{c.dir}/none"])
        expect(node, 0, options=["--dir", f"{c.dir}/none", "--requirepass", "new"])


def test_this_release_locks_nobody_out():
    with Cluster(1, exposed()) as c:
        expect(c.node(1), 0)
        expect(c.node(1), 0, options=["--requirepass", "new"])


def test_tenants_beside_an_open_root():
    with Cluster(1, exposed(), binary=old_server()) as c:
        node = c.node(1)
        node.call("HF.TENANT", "CREATE", "acme", "secret")
        wait_for("the gauge", lambda: node.counter("tenants") == 1)
        for options in [], ["--protected-mode", "no"]:
            expect(node, REFUSED, "because the cluster has tenants", options=options)
        expect(node, 0, options=["--sql-listen", "127.0.0.1:1"])
        node.call("CONFIG", "SET", "cluster-requirepass", "secret")
        expect(node, 0, "Prometheus", options=["--protected-mode", "no"])


def test_only_ports_with_tls():
    port = free_ports(1)
    with started(*certificates.settings(port), *exposed(), "--sql-tls", "yes", "--http-tls", "yes", "--listen",
                 "127.0.0.1:0") as node:
        def connect():
            return certificates.SecureConn(port, "alice")

        wait_for("the level", lambda: f"feature_level:{LAST_LEVEL}".encode() in connect().call("INFO", "members"))
        expect(node, 0)
        connect().call("HF.TENANT", "CREATE", "acme", "secret")
        wait_for("the gauge", lambda: check(node)[0] != 0)
        expect(node, REFUSED, "because the cluster has tenants")
        connect().call("CONFIG", "SET", "cluster-requirepass", "secret")
        expect(node, 0, "because the cluster has a password")


def test_each_of_the_processes_is_asked():
    with started(*exposed(), "--processes", "2", room=1) as node:
        second = Remote(node.port + 1)
        wait_for("an idle node", lambda: second.status()["role"] == "idle")
        expect(node.wait_ready(), REFUSED, "would refuse clients")
        wait_for("the assignment", lambda: node.call("HF.SHARD", "ASSIGN", "1-1", 0))
        wait_for("a second shard", lambda: node.call("HF.SHARD", "SPLIT", 0, "8192-16383", "1-1"))
        wait_for("its leader", lambda: second.status()["role"] == "leader" and second.is_ready())
        node.call("CONFIG", "SET", "requirepass", "of the first")
        expect(node, 0, "Prometheus", options=["--process", "0"])
        expect(node, REFUSED, "would refuse clients")


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_")])
