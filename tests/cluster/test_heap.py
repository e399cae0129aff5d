#!/usr/bin/env python3
"""A node knows its heap. Near its memory, the largest holder waits and then loses connections, and the node lives.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_heap.py [part of a test's name ...]"""
import contextlib
import select

import tenants
from clusters import MIB, cap
from harness import Cluster, run_tests, wait_for
from replies import outcome

NODE_MIB = 256
ENDED = "heap_ended_clients_total"


@contextlib.contextmanager
def small_cluster(n):
    cluster = Cluster(n)
    for node in cluster.nodes:
        cap(node, NODE_MIB)
    with cluster as c:
        for name in ("busy", "quiet"):
            tenants.create(c.leader(), name)
        c.settle()
        yield c
        assert all(node.alive() for node in c.nodes)


def memory(node, field):
    return int(node.info("memory")["used_memory_" + field])


def block(node, n):
    """Each of the n connections waits for 5,000 keys of its own, which takes about 1 MB."""
    pool = [tenants.login(node, "busy") for _ in range(n)]
    for i, conn in enumerate(pool):
        with contextlib.suppress(ConnectionError):
            conn.send("BLPOP", *[f"{i}:{k}" for k in range(5000)], 0)
    return pool


def readable(pool):
    ready = select.select([conn.sock for conn in pool], [], [], 0)[0]
    return [conn for conn in pool if conn.sock in ready]


def test_the_count_follows_the_resident_memory_and_names_the_connection():
    with small_cluster(1) as c:
        node = c.nodes[0]
        conn = tenants.login(node, "busy")
        wait_for("a survey after the start", lambda: memory(node, "clients") > 0)
        heap, rss = memory(node, "heap"), node.rss()
        pool = block(node, 50)
        wait_for("the waiters", lambda: node.info("clients")["blocked_clients"] == "50")
        wait_for("the survey", lambda: 0.8 < (memory(node, "heap") - heap) / (node.rss() - rss) < 1.25)
        assert memory(node, "clients") > 0.9 * (memory(node, "heap") - heap)
        sizes = sorted(int(line.split(b"tot-mem=")[1].split()[0]) for line in conn.call("CLIENT", "LIST").splitlines())
        assert sizes[0] < MIB // 8 and sizes[1] > MIB // 2, sizes
        for waiter in pool:
            waiter.close()
        wait_for("the memory to return", lambda: memory(node, "heap") < heap + 4 * MIB)
        assert node.counter("heap_waits_total") == node.counter(ENDED) == 0


def test_the_largest_tenant_waits_and_then_loses_its_largest_connections():
    with small_cluster(1) as c:
        node = c.nodes[0]
        quiet, modest = tenants.login(node, "quiet"), tenants.login(node, "busy")
        waiting = tenants.login(node, "quiet")
        waiting.send("BLPOP", *range(10000), 0)  # the largest connection of all
        pool = block(node, 500)
        wait_for("a waiting tenant", lambda: node.counter("heap_waits_total") > 0)
        assert quiet.call("SET", "order", 1) == "OK"
        wait_for("all to be blocked or closed", lambda: node.counter("dispatch_waiting") + len(readable(pool)) == 501)
        assert modest.call("SET", "order", 1) == "OK"
        assert 50 < len(pool) - len(readable(pool)) < 400 and node.counter(ENDED) > 0
        assert "the memory of the node is short" in node.log_text() and "tenant=quiet" not in node.log_text()
        assert quiet.call("RPUSH", 7, "job") == 1 and waiting.read() == [b"7", b"job"]
        for conn in pool:
            conn.close()
        wait_for("the system to get the memory back", lambda: node.rss() < NODE_MIB * MIB // 2)


def test_the_leader_fails_the_commands_that_other_nodes_leave_with_it():
    with small_cluster(3) as c:
        leader = c.leader()
        pool = [conn for node in c.followers() for conn in block(node, 150)]
        quiet = tenants.login(c.followers()[0], "quiet")
        refused = wait_for("a refusal", lambda: readable(pool))[0]
        assert quiet.call("SET", "order", 1) == "OK" and leader.counter(ENDED) > 0
        assert str(refused.read()).startswith("OVERLOADED The clients of this user hold too much")
        assert outcome(refused, "PING") == "PONG"


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_") and callable(v)])
