#!/usr/bin/env python3
"""Subscriber counts on real nodes: PUBLISH and PUBSUB in scripts and transactions, with dead, restarted and old nodes
and without a leader; Sentinel's channels; and what connection settings do to subscribers.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_subscribers.py [part of a test's name ...]"""
import os
import threading

from harness import Cluster, Conn, at, run_tests, tool, wait_for
from node_files import generation
from operations import SMALL, cut_journals
from replies import error_of, pipeline, subscribe

PUBLISH = "return redis.call(ARGV[1], ARGV[2], 'text')"
PUBSUB = "return redis.call('PUBSUB', unpack(ARGV))"
RESERVED = "this channel is reserved for Sentinel events"


def in_transaction(node, *words):
    return pipeline(node.conn(), ["MULTI"], words, ["EXEC"])[-1]


def count(node, channel="news"):
    """According to the replicated state."""
    return node.call("EVAL", PUBSUB, 0, "NUMSUB", channel)[1]


def test_scripts_and_transactions_count_the_subscribers_of_all_nodes():
    with Cluster(3) as c:
        clients = [subscribe(n, *words.split()) for n in c.nodes for words in ("SUBSCRIBE news", "PSUBSCRIBE n*")]
        clients += [subscribe(c.node(2), *words.split()) for words in (
            "SSUBSCRIBE news", "PSUBSCRIBE x*", "SUBSCRIBE b", "SUBSCRIBE a")]
        c.leader().call("FLUSHALL")
        for node in c.nodes:
            for command, n in (("PUBLISH", 6), ("SPUBLISH", 1)):
                assert node.call(command, "news", "text") == n
                assert node.call("EVAL", PUBLISH, 0, command, "news") == n
                assert in_transaction(node, command, "news", "text") == [n]
            for words, want in ((["NUMSUB", "news", "none"], [b"news", 3, b"none", 0]), (["NUMPAT"], 2),
                                (["CHANNELS"], [b"a", b"b", b"news"]), (["CHANNELS", "?"], [b"a", b"b"]),
                                (["SHARDCHANNELS"], [b"news"]), (["SHARDNUMSUB", "news"], [b"news", 1])):
                assert node.call("PUBSUB", *words) == want
                assert node.call("EVAL", PUBSUB, 0, *words) == node.call("EVAL_RO", PUBSUB, 0, *words) == want
                assert in_transaction(node, "PUBSUB", *words) == [want]
        c.node(1).call("EVAL", "redis.call('SET', 'n', redis.call('PUBLISH', 'news', 'text'))", 0)
        assert c.node(2).call("GET", "n") == b"6"
        c.same_digest()


def test_a_confirmed_subscription_is_counted_everywhere():
    with Cluster(3) as c:
        listeners, others = [n.conn() for n in c.nodes], [n.conn() for n in c.nodes]
        for i in range(90):
            listener, other, name = listeners[i % 3], others[i // 3 % 3], b"channel:%d" % i
            assert listener.call("SUBSCRIBE", name) == [b"subscribe", name, 1]
            assert other.call("PUBSUB", "NUMSUB", name) == [name, 1]
            assert other.call("PUBLISH", name, i) == 1
            assert listener.read() == [b"message", name, b"%d" % i]
            listener.call(*(["UNSUBSCRIBE"] if i % 2 else ["RESET"]))
            assert other.call("PUBLISH", name, i) == 0
        # A command in the same pipeline sees it, too.
        client = c.followers()[0].conn()
        client.call("HELLO", 3)
        assert pipeline(client, ["SUBSCRIBE", "own"], ["PUBSUB", "NUMSUB", "own"])[1] == [b"own", 1]


def test_no_message_precedes_the_confirmation():
    with Cluster(3) as c:
        is_over = threading.Event()

        def publish():
            client = c.leader().conn()
            while not is_over.is_set():
                pipeline(client, *[["PUBLISH", "news", "text"]] * 10)
        publisher = threading.Thread(target=publish)
        publisher.start()
        try:
            for i in range(30):
                client = c.nodes[i % 3].conn()
                assert client.call("SUBSCRIBE", "news")[0] == b"subscribe"
                assert client.read()[0] == b"message"
                client.close()
        finally:
            is_over.set()
            publisher.join()
        wait_for("all subscribers to be gone", lambda: count(c.leader()) == 0)


def test_counts_follow_nodes_that_die_restart_and_pause():
    with Cluster(3) as c:
        clients = {n: subscribe(n, "SUBSCRIBE", "news") for n in c.nodes}
        node = c.followers()[0]
        node.kill()
        node.start().wait_ready()
        wait_for("the counts of the earlier run to go", lambda: count(c.leader()) == 2)
        clients[node] = subscribe(node, "SUBSCRIBE", "news")
        assert count(c.leader()) == 3
        node.pause()
        others = [n for n in c.nodes if n is not node]
        wait_for("the silent node not to count", lambda: count(c.leader(others)) == 2)
        node.resume()
        wait_for("it to count again", lambda: count(c.leader()) == 3)
        leader = c.leader()
        leader.kill()
        wait_for("the dead leader not to count", lambda: count(c.leader()) == 2)
        leader.start().wait_ready()
        c.same_digest()
        for n in c.nodes:
            n.stop()
        for n in c.nodes:
            n.start()
        wait_for("no counts after a restart of all", lambda: count(c.leader()) == 0)
        c.same_digest()


def test_subscribing_needs_no_leader():
    with Cluster(3) as c:
        leader, (node, other) = c.leader(), c.followers()
        for gone in (leader, other):
            gone.pause()
        client = subscribe(node, "SUBSCRIBE", "news")  # the node still believes in its leader
        wait_for("the node to have no leader", lambda: not node.is_ready())
        assert client.call("PSUBSCRIBE", "*") == [b"psubscribe", b"*", 2]
        assert node.call("PUBSUB", "NUMSUB", "news") == [b"news", 1]
        for gone in (leader, other):
            gone.resume()
        wait_for("the subscriptions to count", lambda: c.leader().call("EVAL", PUBLISH, 0, "PUBLISH", "news") == 2)


def test_subscribing_works_when_disk_space_is_low():
    with Cluster(1) as c:
        node = c.leader()
        node.call("CONFIG", "SET", "min-free-disk", "1024gb")
        wait_for("writes to be refused", lambda: "NOSPACE" in str(pipeline(node.conn(), ["SET", "k", 1])[0]))
        client = subscribe(node, "SUBSCRIBE", "news")
        assert node.call("PUBLISH", "news", "text") == 1
        assert client.read() == [b"message", b"news", b"text"]


def test_many_channels_take_few_entries_and_idle_subscribers_none():
    with Cluster(3) as c:
        leader, node = c.leader(), c.followers()[0]

        def index():
            return int(leader.info()["raft_applied_index"])
        before, clients = index(), [node.conn(), node.conn()]
        for first in range(0, 100000, 1000):
            pipeline(clients[first // 50000], *(["SUBSCRIBE", f"channel:{i}"] for i in range(first, first + 1000)))
        assert len(leader.call("PUBSUB", "CHANNELS")) == 100000
        assert index() - before < 5000
        before, uptime = index(), int(leader.info("server")["uptime_in_seconds"])
        wait_for("three ticks", lambda: int(leader.info("server")["uptime_in_seconds"]) >= uptime + 3)
        assert index() == before
        clients[0].close()
        wait_for("half of them to be gone", lambda: len(leader.call("PUBSUB", "CHANNELS")) == 50000, every=0.2)
        c.same_digest()


def test_counts_are_in_copies_and_do_not_outlive_a_restore():
    with Cluster(3, extra=SMALL) as c:
        clients = [subscribe(n, "SUBSCRIBE", "news") for n in c.nodes]
        backup = os.path.join(c.dir, "backup")
        code, _, errors = tool("backup", *at(c.leader()), "--out", backup)
        assert code == 0, errors
        behind = c.followers()[0]
        behind.kill()
        before = generation(behind)
        cut_journals(c)
        behind.start()
        wait_for("a copy to be installed", lambda: behind.is_ready() and generation(behind) > before)
        wait_for("the counts of its earlier run to go", lambda: count(c.leader()) == 2)
        clients.append(subscribe(behind, "SUBSCRIBE", "news"))
        assert behind.call("HF.READ", "SESSION", "PUBSUB", "CHANNELS") == [b"news"] and count(behind) == 3
        c.same_digest()
        restored = Cluster(1)
        node = restored.node(1)
        node.is_alone = True
        code, _, errors = tool("restore", backup, "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}")
        assert code == 0, errors
        with restored:
            wait_for("the counts of the other cluster to go", lambda: count(restored.leader()) == 0)


def test_the_cluster_port_counts_its_own_node():
    with Cluster(3).with_cluster_ports() as c:
        clients = [Conn(n.cluster_port) for n in c.nodes[:2] for _ in range(3)]
        for client, command in zip(clients, ("SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE") * 2):
            client.call(command, "a")
        for node, n in zip(c.nodes, (1, 1, 0)):
            assert pipeline(Conn(node.cluster_port), *(["PUBSUB", *words.split()] for words in (
                "NUMSUB a", "SHARDNUMSUB a", "NUMPAT", "CHANNELS", "SHARDCHANNELS"))) == [
                    [b"a", n], [b"a", n], n, [b"a"] * n, [b"a"] * n]
            assert node.call("PUBSUB", "NUMSUB", "a") == [b"a", 2]


def test_clients_cannot_publish_sentinel_events():
    with Cluster(1) as c:
        node = c.leader()
        listener = subscribe(node, "PSUBSCRIBE", "*")
        for channel in ("+switch-master", "+SWITCH-master", "+slave", "-sdown", "+sentinel", "+replica-reconf-done"):
            assert RESERVED in error_of(node, "PUBLISH", channel, "holdfast 127.0.0.1 1 127.0.0.1 2")
            assert RESERVED in error_of(node, "EVAL", PUBLISH, 0, "PUBLISH", channel)
            assert "EXECABORT" in str(in_transaction(node, "PUBLISH", channel, "text"))
            assert RESERVED in error_of(node, "HF.ONCE", node.call("HF.SESSION", "OPEN"), 1, "PUBLISH", channel, "x")
        for channel in (b"+15550100", b"-1001", b"+", b"switch-master"):
            assert node.call("PUBLISH", channel, "text") == 1
            assert listener.read() == [b"pmessage", b"*", channel, b"text"]


def test_the_sentinel_port_neither_counts_nor_gets_messages():
    c = Cluster(1, room=1)
    node = c.node(1)
    node.extra += ["--sentinel-listen", f"127.0.0.1:{node.port + 1}"]
    with c:
        sentinel, listener = Conn(node.port + 1), subscribe(node, "PSUBSCRIBE", "*")
        sentinel.call("PSUBSCRIBE", "*")
        assert node.call("PUBLISH", "news", "text") == 1 and listener.read()[-1] == b"text"
        assert sentinel.call("PING") == [b"pong", b""]


def test_timeout_closes_only_idle_clients():
    with Cluster(1, extra=["--timeout", "2"]) as c:
        node = c.leader()
        listeners = [subscribe(node, command, "news") for command in ("SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE")]
        watcher, blocked = subscribe(node, "HF.WATCH", "jobs"), node.conn()
        blocked.send("BLPOP", "jobs", 0)
        assert subscribe(node, "PING").file.read() == b""
        node.call("RPUSH", "jobs", "job")
        assert blocked.read() == [b"jobs", b"job"] and watcher.read()[0] == b"hf.watch"
        # The idle time of a client that was blocked begins with its reply.
        assert node.call("BLPOP", "none", 1.1) is None
        assert blocked.call("PING") == "PONG"
        assert pipeline(node.conn(), ["PUBLISH", "news", "text"], ["SPUBLISH", "news", "text"]) == [2, 1]
        assert [x.read()[-1] for x in listeners] == [b"text"] * 3


def test_client_reply_does_not_suppress_pushes():
    with Cluster(1) as c:
        for mode in ("OFF", "SKIP"):
            client = subscribe(c.leader(), "HELLO", 3)
            client.send("CLIENT", "REPLY", mode)
            assert client.call("SUBSCRIBE", mode) == [b"subscribe", mode.encode(), 1]
            c.leader().call("PUBLISH", mode, "text")
            assert client.read() == [b"message", mode.encode(), b"text"]
            assert client.call("UNSUBSCRIBE") == [b"unsubscribe", mode.encode(), 0]
            client.send("ECHO", "text")
            assert client.call("CLIENT", "REPLY", "ON") == ("OK" if mode == "OFF" else b"text")


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
