#!/usr/bin/env python3
"""Messages, keyspace events and changes of keys on real nodes: the same ones in the same order everywhere, none twice
and none missing while nodes are killed, and slow readers that disturb nobody.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_listening.py [part of a test's name ...]"""
import random
import threading
import time

from harness import Cluster, ReplyError, run_tests, wait_for
from replies import subscribe


def test_all_nodes_hand_out_the_same_messages_in_the_same_order():
    with Cluster(3) as c:
        listeners = [subscribe(n, "SUBSCRIBE", "news") for n in c.nodes]
        patterns = [subscribe(n, "PSUBSCRIBE", "n?ws") for n in c.nodes]
        shards = [subscribe(n, "SSUBSCRIBE", "news") for n in c.nodes]
        wait_for("all nodes to know all of them", lambda: all(
            n.call("PUBSUB", "NUMSUB", "news") == [b"news", 3] and n.call("PUBSUB", "NUMPAT") == 1 and
            n.call("PUBSUB", "SHARDNUMSUB", "news") == [b"news", 3] for n in c.nodes))

        def publish(node, first):
            client = node.conn()
            for i in range(first, first + 200):
                assert client.call("PUBLISH", "news", i) == 6
        threads = [threading.Thread(target=publish, args=(n, 1000 * n.number)) for n in c.nodes]
        for t in threads:
            t.start()
        seen = [[x.read() for _ in range(600)] for x in listeners]
        for t in threads:
            t.join()
        assert seen[0] == seen[1] == seen[2]
        numbers = [int(m[2]) for m in seen[0]]
        assert all([n for n in numbers if n // 1000 == k] == list(range(1000 * k, 1000 * k + 200)) for k in (1, 2, 3))
        assert [[x.read() for _ in range(600)] for x in patterns] == [
            [[b"pmessage", b"n?ws", b"news", m[2]] for m in seen[0]]] * 3
        assert c.leader().call("SPUBLISH", "news", "x") == 3
        assert [x.read() for x in shards] == [[b"smessage", b"news", b"x"]] * 3
        listeners[0].close()
        wait_for("the other nodes to know that one has left", lambda: all(
            n.call("PUBSUB", "NUMSUB", "news") == [b"news", 2] for n in c.nodes))


def test_info_counts_what_clients_of_the_node_listen_to():
    def counts(node):
        info = node.info("stats")
        return [int(info[name]) for name in ("pubsub_channels", "pubsub_patterns", "pubsubshard_channels")]

    with Cluster(2) as c:
        here, other = c.nodes
        clients = [subscribe(here, *words.split()) for words in (
            "SUBSCRIBE a", "SUBSCRIBE a", "SUBSCRIBE b", "SUBSCRIBE c", "PSUBSCRIBE a*", "PSUBSCRIBE b*",
            "SSUBSCRIBE a", "HF.WATCH a")]
        wait_for("the other node to know of them", lambda: other.call("PUBSUB", "NUMSUB", "a") == [b"a", 2])
        assert counts(here) == [3, 2, 1] and counts(other) == [0, 0, 0]
        clients[0].call("UNSUBSCRIBE")
        clients[2].call("UNSUBSCRIBE")
        assert counts(here) == [2, 2, 1]
        for client in clients:
            client.close()
        wait_for("the end of all", lambda: counts(here) == [0, 0, 0])


def test_a_slow_reader_is_closed_and_disturbs_nobody():
    with Cluster(3, extra=["--client-output-buffer-limit", "pubsub 1mb 0 0"]) as c:
        node = c.followers()[0]
        slow, quick = subscribe(node, "SUBSCRIBE", "big"), subscribe(node, "SUBSCRIBE", "big")
        publisher, text = c.leader().conn(), b"x" * 100000

        def is_closed():
            publisher.call("PUBLISH", "big", text)
            assert quick.read()[2] == text
            return node.call("PUBSUB", "NUMSUB", "big") == [b"big", 1]
        wait_for("the slow one to be closed", is_closed)
        node.wait_log("client closed: it does not read its replies")
        slow.close()


def test_keyspace_events_come_in_order_on_every_node():
    with Cluster(3) as c:
        client = c.leader().conn()
        client.call("CONFIG", "SET", "notify-keyspace-events", "KEA")
        wait_for("the setting on all nodes", lambda: all(
            n.call("CONFIG", "GET", "notify-keyspace-events")[1] for n in c.nodes))
        listeners = [subscribe(n, "PSUBSCRIBE", "__key*__:*") for n in c.nodes]
        client.call("SET", "a", 1, "PX", 30)
        client.call("RPUSH", "l", 1, 2)
        client.call("LPOP", "l")
        client.call("SELECT", 2)
        client.call("HSET", "h", "f", 1)
        client.call("HSETEX", "h", "EX", 1000, "FIELDS", 1, "f", 2)
        client.call("RENAME", "h", "g")
        client.call("DEL", "g")
        events = [("a", "set", 0), ("a", "expire", 0), ("l", "rpush", 0), ("l", "lpop", 0), ("h", "hset", 2),
                  ("h", "hset", 2), ("h", "hexpire", 2), ("h", "rename_from", 2), ("g", "rename_to", 2),
                  ("g", "del", 2), ("a", "expired", 0)]
        for x in listeners:
            got = [x.read()[2:] for _ in range(2 * len(events))]
            want = [[word.encode() for word in m] for key, event, n in events for m in (
                (f"__keyspace@{n}__:{key}", event), (f"__keyevent@{n}__:{event}", key))]
            # The time of "a" may be up before the last of the others.
            assert sorted(got) == sorted(want)
            assert [m for m in got if m[1] != b"expired" and b"expired" not in m[0]] == want[:-2]


class Watcher:
    """Follows a prefix up to the key k:end, and goes on at another node whenever its own is gone."""

    def __init__(self, cluster, index):
        self.cluster, self.index, self.seen, self.moves = cluster, index, [], 0
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        rng = random.Random(1)
        while not self.seen or [b"k:end", b"string"] not in self.seen[-1][3]:
            try:
                client = rng.choice(self.cluster.up()).conn()
                client.call("HF.WATCH", "k:", "PREFIX", "FROM", self.index)
                self.moves += 1
                while not self.seen or [b"k:end", b"string"] not in self.seen[-1][3]:
                    message = client.read()
                    assert message[2] > self.index, "told twice, or out of order"
                    self.index = message[2]
                    self.seen.append(message)
            except (OSError, ReplyError):  # also NOHISTORY, from one that has just started
                time.sleep(0.01)


def write(cluster, rng, n):
    """Sets, deletes and renames through any nodes; some fail while there is no leader."""
    client = None
    for i in range(n):
        key = f"k:{rng.randrange(50)}"
        try:
            client = client or rng.choice(cluster.up()).conn()
            client.call(*rng.choice((("SET", key, i), ("DEL", key), ("LPUSH", key, i), ("COPY", key, key + "x"))))
        except ReplyError:
            pass
        except OSError:
            client = None


def test_a_watch_goes_on_at_any_node_and_misses_nothing():
    with Cluster(3) as c:
        rng = random.Random(7)
        index = c.leader().call("HF.WATCH", "k:", "PREFIX")
        watchers = [Watcher(c, index) for _ in range(4)]
        for round_ in range(4):
            writer = threading.Thread(target=write, args=(c, random.Random(round_), 600))
            writer.start()
            victim = rng.choice(c.nodes)
            victim.kill()
            writer.join()
            victim.start().wait_ready()
        c.leader().call("SET", "k:end", 1)
        wait_for("all watchers to be at the end", lambda: not any(w.thread.is_alive() for w in watchers))
        assert all(w.seen == watchers[0].seen for w in watchers)
        assert sum(w.moves for w in watchers) > 4, "no watcher has moved"
        keys = {}
        for message in watchers[0].seen:
            keys.update({key: kind for key, kind in message[3]})
        there = {key: c.leader().call("TYPE", key).encode() for key in c.leader().call("KEYS", "k:*")}
        assert {k: v for k, v in keys.items() if v != b"none"} == there


def test_a_list_and_what_comes_behind_it_are_the_state():
    with Cluster(3) as c:
        writer = threading.Thread(target=write, args=(c, random.Random(3), 3000))
        writer.start()
        clients = [n.conn() for n in c.nodes]
        states = []
        for client in clients:
            index, keys = client.call("HF.WATCH", "k:", "PREFIX", "LIST")
            states.append([index, dict(keys)])
        writer.join()
        c.leader().call("SET", "k:end", 1)
        for client, state in zip(clients, states):
            while b"k:end" not in state[1]:
                message = client.read()
                assert message[2] > state[0]
                state[0] = message[2]
                state[1].update({key: kind for key, kind in message[3]})
        states = [{k: v for k, v in state[1].items() if v != b"none"} for state in states]
        assert states[0] == states[1] == states[2]
        assert set(states[0]) == set(c.leader().call("KEYS", "k:*"))


def test_history_ends_and_says_so():
    with Cluster(1, extra=["--watch-history", "128kb"]) as c:
        client, quiet = c.leader().conn(), c.leader().conn()
        index = quiet.call("HF.WATCH", "quiet")
        for i in range(4000):
            client.send("SET", f"{i:0100}", 1)
        for i in range(4000):
            client.read()
        other = c.leader().conn()

        def resumes(after):
            try:
                assert other.call("HF.WATCH", "quiet", "FROM", after) == after
                return True
            except ReplyError as e:
                assert str(e).startswith("NOHISTORY"), e
                return False
        assert not resumes(index)
        # A watch receives an empty report while its index is older than the middle of the history. Early reports may
        # be outdated, and the last one need not have the latest index.
        while not resumes(index):
            name, key, index, changes = quiet.read()
            assert (name, key, changes) == (b"hf.watch", b"quiet", [])
        client.call("FLUSHALL")
        assert (other.read()[3] or other.read()[3]) == [[None, None]]  # one more report may precede it


if __name__ == "__main__":
    run_tests([test_all_nodes_hand_out_the_same_messages_in_the_same_order,
               test_info_counts_what_clients_of_the_node_listen_to,
               test_a_slow_reader_is_closed_and_disturbs_nobody, test_keyspace_events_come_in_order_on_every_node,
               test_a_watch_goes_on_at_any_node_and_misses_nothing, test_a_list_and_what_comes_behind_it_are_the_state,
               test_history_ends_and_says_so])
