#!/usr/bin/env python3
"""CONFIG SET kafka-advertise. test_containers.py uses it with a real client.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_kafka_advertise.py [part of a test's name ...]"""
import contextlib

from harness import Cluster, free_ports, only_in_full, run_tests, wait_for
from kafka_wire import FIND_COORDINATOR, Kafka
from replies import error_of
from shards import Machines, Sharded

DESCRIBE_CLUSTER = 60


def advertised(port):
    """The addresses in Metadata, in DescribeCluster, and in FindCoordinator."""
    with contextlib.closing(Kafka(port)) as k:
        return (set(k.metadata("none", create=False)[0].values()),
                {tuple(broker[1:3]) for broker in k.ask(DESCRIBE_CLUSTER, 0, False)[5]},
                {tuple(found[2:4]) for found in k.ask(FIND_COORDINATOR, 4, 0, ["g"])[1]})


def wait_for_addresses(nodes, wanted):
    def is_current(node):
        metadata, described, coordinators = advertised(node.kafka_port)
        return metadata == described == wanted >= coordinators

    for node in nodes:
        wait_for(f"node {node.number} to report {wanted}", lambda: is_current(node))


def move(nodes, host):
    for node in nodes:
        assert node.call("CONFIG", "SET", "kafka-advertise", f"{host}:{node.kafka_port}" if host else "") == "OK"
    return {(host or "127.0.0.1", node.kafka_port) for node in nodes}


def test_every_node_reports_the_last_change():
    with Cluster(3).with_kafka() as c:
        for i in range(10):
            wanted = move(c.nodes, f"host{i}.example")
        wait_for_addresses(c.nodes, wanted)
        absent, *others = c.nodes
        absent.kill()
        wanted = move(others, "later.example") | {("host9.example", absent.kafka_port)}
        absent.start().wait_ready()
        wait_for_addresses(c.nodes, wanted)
        wait_for_addresses(c.nodes, move(c.nodes, ""))


def test_every_shard_reports_it():
    with Sharded(1, voters=1, room=2).with_kafka() as c:
        c.split(nodes=[c.add_idle("a")])
        c.assign([c.add_idle("b")], 1)
        wait_for_addresses(c.nodes, move(c.nodes, "mapped.example"))


def test_each_process_keeps_its_own_address():
    only_in_full()
    with Machines(3, processes=2, shards=2).with_kafka() as c:
        first, second = c.machine("a").nodes
        assert first.call("CONFIG", "SET", "kafka-advertise", "mapped.example:65535") == "OK"
        assert first.call("CONFIG", "REWRITE") == "OK"
        assert c.machine("a").stop() == 0
        c.machine("a").start()
        others = {("127.0.0.1", node.kafka_port) for node in c.nodes if node is not first}
        wait_for_addresses([first, second], others | {("mapped.example", 65535)})


def test_the_second_port_and_refusals():
    name, port = "kafka-second-advertise", free_ports(1)
    with Cluster(1, extra=["--kafka-second-listen", f"127.0.0.1:{port}"]) as c:
        node = c.leader()
        wait_for("the level", lambda: int(node.info("members")["feature_level"]) >= 7)
        conn = node.conn()
        assert conn.call("CONFIG", "SET", name, "[::1]:9") == "OK"
        assert advertised(port) == ({("::1", 9)},) * 3
        for value in ("host", "host:0", "host:65536", ":1", "a:1,b:2", "a b:1", "a" * 300 + ":1"):
            assert "must be host:port" in error_of(conn, "CONFIG", "SET", name, value)
        assert "cannot be a URL" in error_of(conn, "CONFIG", "SET", name, "PLAINTEXT://a:1")
        for value in ("0.0.0.0:1", "[::]:1", "*:1"):
            assert "wildcard" in error_of(conn, "CONFIG", "SET", name, value)
        assert "has no kafka-listen" in error_of(conn, "CONFIG", "SET", "KAFKA-ADVERTISE", "a:1")
        conn.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-@admin")
        conn.call("HF.TENANT", "CREATE", "acme", "secret")
        for user in ("app", "acme"):
            assert conn.call("AUTH", user, "secret") == "OK"
            assert "NOPERM" in error_of(conn, "CONFIG", "SET", name, "a:1")
        assert advertised(port) == ({("::1", 9)},) * 3


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
