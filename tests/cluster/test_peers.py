#!/usr/bin/env python3
"""Who may be a node: nodes that prove to each other that they belong to the cluster, and how a running cluster comes to
demand that, one restarted node after the other, without a failed command.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_peers.py [part of a test's name ...]"""
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time

import harness
from certificates import certified, make_certificates, shown_by
from harness import CLEAN, HOLDFASTD, Cluster, at, free_ports, run_tests, tool, wait_for
from kafka_wire import Kafka, batch
from load import Load
from relay import Relay

SECRET = "the nodes of this cluster know it"
OTHER = "and this one is known elsewhere"


def restart_each(c, load, extra):
    """All nodes, one after the other, with the settings that extra(node) gives. When each was away, by its port."""
    away = []
    for node in c.nodes:
        node.extra = extra(node)
        begin = time.monotonic()
        assert node.stop() == 0
        node.start().wait_ready()
        away.append((node.port, begin, time.monotonic()))
        wait_for("links", lambda: all(row["connected"] for n in c.nodes for row in n.member_rows()))
    return away


def only_restarts_were_felt(ledger, away):
    """Clients lose the connection to a node that stops, and nobody else loses anything."""
    failed = [i for i in ledger.failures()
              if not any(ledger.nodes[ledger.node[i]][1] == port and begin <= ledger.end[i] <= end
                         for port, begin, end in away)]
    assert not failed, f"{len(failed)} commands failed: {ledger.describe(failed)}; {ledger.errors[:5]}"


def test_running_cluster_gets_a_secret():
    with Cluster(3, room=1) as c, Load(c.nodes, rate=400, clients=24, failover=False) as load:
        load.wait(50)
        away = restart_each(c, load, lambda n: ["--peer-secret", SECRET, "--peer-auth", "optional"])
        away += restart_each(c, load, lambda n: ["--peer-secret", SECRET])
        ledger = load.stop()
        ledger.verify(*c.nodes)
        only_restarts_were_felt(ledger, away)
        stranger = c.add("stranger")
        wait_for("the stranger to say why", lambda: "all nodes need the same peer-secret" in stranger.log_text())
        assert "it refused us: no proof of the cluster's secret" in stranger.info()["raft_problem"]
        assert "stranger" not in c.leader().members()
        stranger.kill()
        stranger.extra = ["--peer-secret", SECRET]
        stranger.start()
        wait_for("the node that knows the secret to vote",
                 lambda: c.leader().members().get("stranger", {}).get("role") == "voter")


def test_wrong_secret_is_named():
    c = Cluster(2)
    path = os.path.join(c.dir, "secret")
    with open(path, "w", encoding="ascii") as f:
        f.write(f"{OTHER}\n")
    c.nodes[0].extra = ["--peer-secret", SECRET]
    c.nodes[1].extra = ["--peer-secret-file", path]
    for node in c.nodes:
        node.start()
    for node in c.nodes:
        wait_for("a node to say what is wrong", lambda n=node: "peer-secret differs" in n.info()["raft_problem"])
        node.wait_log("peer-secret differs")
        assert node.call("CONFIG", "GET", "peer-secret*") == [b"peer-secret-file", path.encode() if node.number == 2
                                                              else b""]
    c.nodes[1].kill()
    with open(path, "w", encoding="ascii") as f:
        f.write(f"{OTHER}\n{SECRET}\n")  # the second is the former one
    c.nodes[1].start()
    c.leader()
    c.__exit__(None, None, None)


class Tap(Relay):
    """Records what the first connection sends."""
    first, said = None, b""

    def forward(self, conn, is_reply, data):
        self.first = self.first or conn
        if conn is self.first and not is_reply:
            self.said += data
        return data


def test_recorded_connection_proves_nothing():
    c = Cluster(2, extra=["--peer-secret", SECRET])
    node = c.nodes[1]
    with Tap(node.peer_port) as tap:
        c.peers = c.peers.replace(str(node.peer_port), str(tap.port))
        node.start()  # before the other, whose first connection is to be a good one
        wait_for("the node to listen", lambda: socket.create_connection(("127.0.0.1", node.peer_port)).close() is None)
        c.nodes[0].start()
        c.leader()

    def repeat():
        with socket.create_connection(("127.0.0.1", node.peer_port)) as again:
            again.sendall(tap.said)
            while again.recv(65536):
                pass
        return "or it replays a recorded handshake" in node.log_text()

    wait_for("the log to tell", repeat, every=0.3)  # of strangers it has one line a second
    c.__exit__(None, None, None)


def encrypted_links(node):
    return int(re.search(r'^holdfast_tls_connections{version="1.3"} (\d+)', node.http("/metrics")[1], re.M)[1])


def test_running_cluster_moves_to_tls():
    with Cluster(3, room=1) as c, Load(c.nodes, rate=400, clients=24, failover=False) as load:
        path = make_certificates(c, *(f"{n.number}=127.0.0.1" for n in c.nodes), "late=127.0.0.1")
        load.wait(50)
        away = restart_each(c, load, lambda n: certified(path, f"node-{n.number}", "--tls-replication", "optional"))
        wait_for("all links to be encrypted", lambda: [encrypted_links(n) for n in c.nodes] == [8] * 3)
        assert not any(n.counter("peer_links_plain") for n in c.nodes)
        away += restart_each(c, load, lambda n: certified(path, f"node-{n.number}"))
        ledger = load.stop()
        ledger.verify(*c.nodes)
        only_restarts_were_felt(ledger, away)
        # A new certificate is taken up without a restart, by the links that come after it.
        node, path_1 = c.nodes[0], os.path.join(path, "node-1")
        shutil.rmtree(path_1)
        make_certificates(c, "1=127.0.0.1")
        with open(f"{path_1}/node.crt", encoding="ascii") as f:
            renewed = ssl.PEM_cert_to_DER_cert(f.read())
        node.proc.send_signal(signal.SIGHUP)
        wait_for("the new certificate", lambda: shown_by(node, path) == renewed)
        # A node joins by the name in its certificate, and by no other.
        late = c.add("early", extra=certified(path, "node-late"))
        wait_for("a refusal", lambda: "the certificate of this node is not for early" in late.log_text())
        late.kill()
        late.name = "late"
        late.start()
        wait_for("the node to vote", lambda: c.leader().members().get("late", {}).get("role") == "voter")


def test_large_batches_cross_encrypted_links_and_a_failover():
    """The sizes lie around those at which an entry is shared, is a block, has several frames, and is large."""
    values = [os.urandom(size) for size in (100, 32600, 32800, 200000, 262100, 262200, 1000000, 1048400)]
    batches, c = [batch([value]) for value in values], Cluster(3).with_kafka()
    path = make_certificates(c, *(f"{n.number}=127.0.0.1" for n in c.nodes))
    for node in c.nodes:
        node.extra += certified(path, f"node-{node.number}")
    with c:
        c.leader().call("HF.TOPIC", "CREATE", "t")
        for first in range(0, 3 * len(values), len(values)):
            producer, leader = Kafka(c.followers()[0].kafka_port), c.leader()
            for data in batches:
                producer.send_produce("t", 0, data)
            assert [producer.receive_produce() for _ in batches] == [(0, first + i) for i in range(len(batches))]
            leader.kill()
            leader.start().wait_ready()
        c.same_digest()
        for node in c.nodes:
            assert not node.counter("peer_links_plain")
            [[_, _, records]] = node.call("HF.FETCH", "t", 0, 0, "COUNT", 100)
            assert [record[3] for record in records] == values * 3


def test_another_certificate_where_a_node_connects():
    with Cluster(3) as c:
        path = make_certificates(c, *(f"{n.number}=127.0.0.1" for n in c.nodes), "--client", "shop")
        for node in c.nodes:
            node.stop()
            # The certificates of the first two serve both ways; that of the third is for no node where it connects.
            shown = f"{path}/{'client-shop/client' if node.number == 3 else f'node-{node.number}/node'}"
            node.extra = certified(path, f"node-{node.number}", "--tls-client-cert-file", f"{shown}.crt",
                                   "--tls-client-key-file", f"{shown}.key")
            node.start()
        wait_for("a refusal", lambda: "not for node 3 of this cluster" in c.nodes[0].log_text())
        assert c.leader() is not None


def test_certificates_are_made_once():
    with tempfile.TemporaryDirectory() as home:
        path = os.path.join(home, "tls")
        assert tool("certificates", path, "1=10.0.0.1,n1.example", "--client", "app")[0] == 0
        modes = {os.path.relpath(os.path.join(at, name), path): os.stat(os.path.join(at, name)).st_mode & 0o777
                 for at, dirs, names in os.walk(path) for name in dirs + names}
        assert modes == {"ca.crt": 0o644, "ca.key": 0o600, "node-1": 0o700, "client-app": 0o700,
                         "node-1/ca.crt": 0o644, "node-1/node.crt": 0o644, "node-1/node.key": 0o600,
                         "client-app/ca.crt": 0o644, "client-app/client.crt": 0o644, "client-app/client.key": 0o600}
        code, _, err = tool("certificates", path, "2=10.0.0.2", "1=10.0.0.1")
        assert code == 1 and "node-1 exists" in err and not os.path.exists(f"{path}/node-2"), err
        os.rename(f"{path}/ca.key", f"{path}/elsewhere")
        code, _, err = tool("certificates", path, "2=10.0.0.2")
        assert code == 1 and "ca.crt without ca.key" in err, err
        for words, reason in ((["1"], "must be given as"), (["1="], "must be given as"), ([], "usage"),
                              (["--client", "a b"], "a client's name"), (["--days", "0", "1=a"], "--days"),
                              (["--domain", "a b", "1=a"], "--domain")):
            code, _, err = tool("certificates", os.path.join(home, "new"), *words)
            assert code == 2 and reason in err, (words, err)
        assert not os.path.exists(os.path.join(home, "new"))


def test_wrong_certificate_is_named():
    c = Cluster(2)
    path = make_certificates(c, "1=127.0.0.1", "2=127.0.0.1", "--client", "app")
    foreign = make_certificates(c, "2=127.0.0.1", name="foreign")
    client = [word.replace("node.", "client.") for word in certified(path, "client-app")]
    c.nodes[0].extra = certified(path, "node-1")
    c.nodes[0].start()
    for extra, cause in ((client, "the certificate is not for node 2 of this cluster, 2.holdfast"),
                         (certified(foreign, "node-2"), "certificate is refused")):
        size = c.nodes[0].log_size()
        c.nodes[1].extra = extra
        c.nodes[1].start()
        wait_for(f"the log to say: {cause}", lambda s=size, t=cause: t in c.nodes[0].log_since(s))
        wait_for("the status to say why", lambda: "waiting for member 1" in c.nodes[1].info()["raft_problem"])
        c.nodes[1].kill()
    c.nodes[1].extra = certified(path, "node-2")
    c.nodes[1].start()
    c.leader()
    c.__exit__(None, None, None)


def test_local_cluster_with_certificates():
    c = Cluster(3, room=1)  # for its ports and directory
    script = os.path.join(os.path.dirname(os.path.abspath(harness.__file__)), "..", "..", "deploy", "cluster")

    def run(*words):
        p = subprocess.run([script, "--base-port", str(c.base), "--dir", c.dir, *words], capture_output=True, text=True,
                           env={**CLEAN, "HOLDFASTD": os.path.abspath(HOLDFASTD)}, stdin=subprocess.DEVNULL)
        assert p.returncode == 0, p.stdout + p.stderr
        return p.stdout

    try:
        run("up", "--tls")
        run("add")
        wait_for("encrypted links to all", lambda: encrypted_links(c.nodes[0]) == 12)
        tls = ssl.create_default_context(cafile=f"{c.dir}/tls/ca.crt")
        tls.load_cert_chain(f"{c.dir}/tls/client-local/client.crt", f"{c.dir}/tls/client-local/client.key")
        with socket.create_connection(("127.0.0.1", c.base + 250)) as plain, \
                tls.wrap_socket(plain, server_hostname="127.0.0.1") as s:
            s.sendall(b"PING\r\n")
            assert s.recv(100) == b"+PONG\r\n"
    finally:
        run("wipe")


def test_an_open_port_is_refused():
    c = Cluster(1)
    node = c.nodes[0]
    open_port = ["--peer-listen", f"0.0.0.0:{node.peer_port}", "--peer-advertise", f"127.0.0.1:{node.peer_port}"]

    def assert_refused():
        for check in [], ["--check"]:
            code, said = node.run(*open_port, *check)
            assert code == 78 and "--peer-secret-file FILE" in said and "--peer-auth none" in said, (code, said)

    assert_refused()
    node.join = f"127.0.0.1:{free_ports(1)}"
    assert_refused()
    node.join = None
    assert not os.path.exists(node.dir)
    for settings, warning in ((["--peer-secret", SECRET], ""), (["--peer-auth", "none"], "any host can join")):
        node.start(*open_port, *settings).wait_ready()
        assert warning in node.info()["raft_warning"] and bool(warning) == bool(node.info()["raft_warning"])
        assert node.counter("peer_port_open") == bool(warning)
        assert node.stop() == 0
    assert_refused()  # now with a cluster in its directory
    node.start(*open_port, "--peer-auth", "optional").wait_ready()
    node.wait_log("the peer port is open")
    assert "warning: node 1: any host can join as a node" in tool("status", *at(node))[1]
    c.__exit__(None, None, None)


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_")])
