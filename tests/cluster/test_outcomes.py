#!/usr/bin/env python3
"""A client whose own node stays up receives the true reply to each write, whatever happens to the leader.
Run: HOLDFASTD=build/holdfastd KAFKA_PYTHON=... tests/cluster/test_outcomes.py [part of a test's name ...]"""
import contextlib
import os
import subprocess
import sys
import threading

import certificates
import tenants
from failovers import (PATIENT, Counter, Script, Writing, by_label, counters, fail_over, faults, frozen,
                       isolated, killed, verify)
from harness import PATIENCE, Cluster, ReplyError, Skip, free_ports, only_in_full, run_tests, wait_for
from hrana_wire import Stream
from relay import Relays
from replies import outcome
from shards import Sharded

N_CLIENTS = 50
EACH_FAULT = 3  # rounds
TABLE = "CREATE TABLE counts(name TEXT PRIMARY KEY, n INTEGER)"
UPSERT = "INSERT INTO counts VALUES (?, 1) ON CONFLICT DO UPDATE SET n = n + 1 RETURNING n"


@contextlib.contextmanager
def relayed(c):
    with Relays(c) as relays, c:
        yield c, relays
        c.same_digest()


def at_followers(c, relays, clients, rounds=EACH_FAULT, connect=lambda node: node.conn()):
    for leader, fault in faults(c, relays, rounds):
        fail_over(Writing(clients, [node for node in c.nodes if node is not leader], connect), fault)


def leaders_fail(rounds):
    with relayed(Cluster(3, PATIENT)) as (c, relays):
        clients = counters(N_CLIENTS)
        at_followers(c, relays, clients, rounds)
        verify(clients, c.leader().conn())
        assert any(by_label(node, "resolved_calls_total") for node in c.nodes)
        assert not any(by_label(node, "unknown_replies_total") for node in c.nodes)
        print(f"     {sum(client.value for client in clients)} increments")


def test_killed_frozen_and_isolated_leaders():
    leaders_fail(EACH_FAULT)


def slow_a_hundred_leaders():
    leaders_fail(100)


def test_broken_links():
    """A command that was not executed cannot be resent if a later one of its connection was."""
    with relayed(Cluster(3, PATIENT)) as (c, relays):
        c.prevent_elections()
        term, clients = c.leader().status()["term"], counters(N_CLIENTS, tolerated=["NOLEADER"])
        with Writing(clients, c.followers()) as writing:
            for _ in range(5 if "HF_TEST_SHORT" in os.environ else 30):
                writing.wait_progress()
                relays.cut()
            writing.wait_progress()
        assert c.settle().status()["term"] == term
        verify(clients, c.leader().conn())
        alone = [client.key for client in clients if client.n_errors and not client.is_pipelined]
        assert not alone, f"NOLEADER without a later command: {alone}"


def test_the_clients_of_a_deposed_leader():
    with relayed(Cluster(3, PATIENT)) as (c, relays):
        clients = counters(N_CLIENTS)
        for fault in (frozen, lambda node: isolated(relays, node)):
            leader = c.settle()
            with Writing(clients, [leader]) as writing:
                writing.wait_progress()
                with fault(leader):
                    c.leader([node for node in c.nodes if node is not leader]).call("INCR", "successors")
                writing.wait_progress()
        c.settle()
        verify(clients, c.leader().conn())


def test_the_metric_counts_what_an_isolated_node_cannot_know():
    only_in_full()
    with relayed(Cluster(3, ["--unknown-timeout", "1000"])) as (c, relays):
        c.prevent_elections()
        for node, cause in ((c.followers()[0], "timeout"), (c.leader(), "uncommitted")):
            script = ("EVAL", "return redis.error_reply('UNKNOWN to the script')", 0)
            assert str(outcome(node, *script)).startswith("UNKNOWN to the script")
            with isolated(relays, node):
                assert str(outcome(node, "INCR", cause)).startswith("UNKNOWN")
            c.settle()
            assert by_label(node, "unknown_replies_total") == {cause: 1}
            assert node.call("GET", cause) in (None, b"1")


class Row(Counter):
    def step(self, conn):
        reply, = self.exchange(conn, ("SQL.EXEC", UPSERT, self.key))
        self.count(reply if isinstance(reply, ReplyError) else reply[3][0][0])

    def stored(self, conn):
        return conn.call("SQL.QUERY", "SELECT n FROM counts WHERE name = ?", self.key)[3][0][0]


class DatabaseRow(Counter):
    """Its key is also the name of its database."""

    def step(self, conn):
        reply, = self.exchange(conn, ("SQL.EXEC", "DATABASE", self.key, UPSERT, "n"))
        self.count(reply if isinstance(reply, ReplyError) else reply[3][0][0])

    def stored(self, conn):
        return conn.call("SQL.QUERY", "DATABASE", self.key, "SELECT n FROM counts")[3][0][0]


class LibsqlRow(Row):
    def step(self, conn):
        self.count(int(conn.sql(UPSERT, {"type": "text", "value": self.key})[0][0]))


class ClosingStream(Stream):
    def close(self):
        self.http.close()


def test_sql_and_libsql():
    with relayed(Cluster(3, PATIENT).with_sql()) as (c, relays):
        c.leader().call("SQL.EXEC", TABLE)
        rows, streams = counters(10, [Row]), counters(10, [LibsqlRow])
        for leader, fault in faults(c, relays, EACH_FAULT):
            followers = [node for node in c.nodes if node is not leader]
            with Writing(rows, followers) as beside:
                beside.wait_progress()
                fail_over(Writing(streams, followers, ClosingStream), fault)
        verify(rows + streams, c.leader().conn())


def test_a_tenant():
    only_in_full()
    with relayed(Cluster(3, PATIENT)) as (c, relays):
        tenants.create(c.leader(), "acme")
        clients = counters(20) + counters(4, [Row])
        with contextlib.closing(tenants.login(c.leader(), "acme")) as conn:
            conn.call("SQL.EXEC", TABLE)
        at_followers(c, relays, clients, connect=lambda node: tenants.login(node, "acme"))
        verify(clients, tenants.login(c.leader(), "acme"))
        assert c.leader().call("DBSIZE") == 0


def test_a_learner():
    only_in_full()
    with relayed(Cluster(3, PATIENT, room=1)) as (c, relays):
        learner, clients = c.add("far", ["--join-as-learner", "yes"]).wait_ready(), counters(20)
        for _, fault in faults(c, relays, EACH_FAULT):
            fail_over(Writing(clients, [learner]), fault)
        verify(clients, learner.conn())


def test_tls():
    only_in_full()
    c = Cluster(3, PATIENT)
    home = certificates.make_certificates(c, *(f"{node.number}=127.0.0.1" for node in c.nodes))
    ports = {node: free_ports(1) for node in c.nodes}
    for node in c.nodes:
        node.extra += certificates.certified(home, f"node-{node.number}", "--tls-port", str(ports[node]),
                                             "--tls-auth-clients", "no")
    with relayed(c) as (_, relays):
        clients = counters(20)
        at_followers(c, relays, clients,
                     connect=lambda node: certificates.SecureConn(ports[node], authority=f"{home}/node-1/ca.crt"))
        assert not any(node.counter("peer_links_plain") for node in c.nodes)
        verify(clients, c.leader().conn())


PRODUCER = """
import select, sys
from confluent_kafka import Producer
producer = Producer({"bootstrap.servers": sys.argv[1], "enable.idempotence": False, "linger.ms": 0, "log_level": 0,
                     "batch.num.messages": 4, "reconnect.backoff.max.ms": 200})
n = 0
while not select.select([sys.stdin], [], [], 0)[0]:
    while len(producer) < 64:
        producer.produce("t", str(n), partition=0,
                         on_delivery=lambda error, m: print(error or m.offset(), m.value().decode(), flush=True))
        n += 1
    producer.poll(0.1)
producer.flush()
"""


def test_a_kafka_producer_without_idempotence():
    """The producer repeats a batch after any error, so an unknown outcome would store records twice. Only one node
    has a Kafka port, and it forwards all writes."""
    only_in_full()
    if not os.environ.get("KAFKA_PYTHON"):
        raise Skip("KAFKA_PYTHON is not set")

    def wait_deliveries():
        goal = len(lines) + 200
        wait_for("deliveries", lambda: len(lines) >= goal)

    with relayed(Cluster(3, PATIENT).with_kafka(without=(2, 3))) as (c, relays), contextlib.ExitStack() as stack:
        c.leader().call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 1)
        producer = stack.enter_context(subprocess.Popen([os.environ["KAFKA_PYTHON"], "-c", PRODUCER, c.bootstrap()],
                                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        stack.callback(producer.kill)
        lines = []
        reader = threading.Thread(target=lines.extend, args=(producer.stdout,), daemon=True)
        reader.start()
        for _, fault in faults(c, relays, 3 * EACH_FAULT, spared=c.node(1)):
            wait_deliveries()
            with fault:
                wait_deliveries()
        producer.stdin.close()
        assert producer.wait(PATIENCE) == 0
        reader.join()
        offsets, values = zip(*(map(int, line.split()) for line in lines))
        assert sorted(values) == list(range(len(lines)))
        assert sorted(offsets) == list(range(len(lines))), "a record is stored twice"
        assert c.leader().call("HF.PRODUCE", "t", "VALUE", "last") == [0, len(lines)]


def leaders_of_shards_fail(rounds):
    """The clients are at all other nodes, and write to all shards. A script in shard 0 has no spare reply, because its
    reply may have to wait for the other shards."""
    c = Sharded(1, extra=PATIENT, room=6)
    with Relays(c) as relays, c:
        for nodes in [[c.add_idle(machine, relays=relays) for machine in "abc"] for _ in range(2)]:
            c.split(nodes=nodes)
        members = [c.members_of(shard) for shard in range(3)]
        clients = counters(N_CLIENTS - 6) + counters(6, [DatabaseRow])
        for i, client in enumerate(clients):
            client.key = c.key_in(1 + i % 2 if isinstance(client, Script) else i % 3, f"{client.key}-")
            if isinstance(client, DatabaseRow):
                c.call("SQL.DATABASE", "CREATE", client.key)
                c.call("SQL.EXEC", "DATABASE", client.key, TABLE)
        kinds = (killed, frozen, lambda node: isolated(relays, node))
        for n in range(rounds):
            leader = [c.settle(nodes) for nodes in members][(n + n // 3) % 3]
            fail_over(Writing(clients, [node for node in c.nodes if node is not leader]), kinds[n % 3](leader))
        verify(clients, c.settle(members[0]).conn())
        assert not any(by_label(node, "unknown_replies_total") for node in c.nodes)
        c.same_digests()
        print(f"     {sum(client.value for client in clients)} increments")


def test_the_leaders_of_three_shards():
    leaders_of_shards_fail(EACH_FAULT)


def slow_a_hundred_leaders_of_three_shards():
    leaders_of_shards_fail(100)


if __name__ == "__main__":
    prefixes = ("test_", "slow_") if sys.argv[1:] else "test_"
    run_tests([f for name, f in list(globals().items()) if name.startswith(prefixes)])
