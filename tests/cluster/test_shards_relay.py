#!/usr/bin/env python3
"""Subscriber counts, keyspace events, shard channels and tracking on the ordinary port of several shards.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_relay.py [part of a test's name ...]"""
import contextlib
import functools
import time

from harness import SUITE, Conn, run_tests, wait_for
from replies import error_of
from shard_clients import (EVENTS, HIGH, LOW, SETS, clients, cluster_conn, eventually_set, invalidation, leader_of,
                           read_to_end, tracking)
from shards import Sharded

EVERYTHING = [b"invalidate", None]


@functools.cache
def cluster():
    return SUITE.enter_context(Sharded(2, voters=1, extra=EVENTS))


@contextlib.contextmanager
def frozen(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


def wait_count(node, channel, n):
    wait_for(f"{n} subscribers", lambda: node.call("PUBSUB", "NUMSUB", channel)[1] == n)


def test_nothing_is_relayed_without_listeners():
    first, second = cluster().nodes

    def is_relayed():
        before = second.counter("shard_relayed_bytes_total")
        first.call("SET", HIGH, 1)
        return second.counter("shard_relayed_bytes_total") != before

    with clients() as connect:
        connect(first, ("SUBSCRIBE", "plain"), ("PSUBSCRIBE", "plain*"), ("SSUBSCRIBE", HIGH))
        connect(cluster_conn(first), ("SUBSCRIBE", SETS), tracking())
        assert not is_relayed()
        for command in (tracking(), ("SUBSCRIBE", SETS), ("PSUBSCRIBE", "*")):
            conn = connect(first, command)
            assert is_relayed()
            conn.close()
            wait_for("the relay to end", lambda: not is_relayed())


def test_counts_cover_all_shards():
    nodes, began = cluster().nodes, time.monotonic()

    def allow_for_stall(subcommand, channel, n):
        """A reply waits for another shard only until a request, possibly an earlier one, has taken a second."""
        if time.monotonic() - began > 0.5:
            wait_for("the reports", lambda: all(node.call("PUBSUB", subcommand, channel)[1] == n for node in nodes))

    with clients() as connect:
        conns = [connect(n, ("SUBSCRIBE", "room"), ("SUBSCRIBE", f"room{i}"), ("PSUBSCRIBE", "ro*"),
                         ("SSUBSCRIBE", "hall")) for i, n in enumerate(nodes)]
        allow_for_stall("SHARDNUMSUB", "hall", 2)
        for node in nodes:
            assert node.call("PUBSUB", "NUMSUB", "room", "room1") == [b"room", 2, b"room1", 1]
            assert node.call("PUBSUB", "CHANNELS", "ro*") == [b"room", b"room0", b"room1"]
            assert node.call("PUBSUB", "NUMPAT") == 1
            assert node.call("PUBSUB", "SHARDNUMSUB", "hall")[1] == 2
            assert connect(cluster_conn(node)).call("PUBSUB", "NUMSUB", "room")[1] == 1
        conns[1].call("UNSUBSCRIBE", "room")
        allow_for_stall("NUMSUB", "room", 1)
        for node in nodes:
            assert node.call("PUBLISH", "room", 1) == 3 and node.call("SPUBLISH", "hall", 1) == 2
            assert node.call("EVAL", "return redis.call('PUBLISH', 'room', 1)", 1, HIGH) == 3


def test_events_and_shard_channels():
    for node in cluster().nodes:
        with clients() as connect:
            events = connect(node, ("PSUBSCRIBE", "__keyspace@3__:*"))
            channels, writer = connect(node, ("SSUBSCRIBE", LOW, HIGH)), connect(node, ("SELECT", 3))
            assert channels.read() == [b"ssubscribe", HIGH.encode(), 2]
            for key in LOW, HIGH:
                writer.call("SET", key, 1, "PX", 1)
                assert [events.read()[2:] for _ in range(3)] == [
                    [f"__keyspace@3__:{key}".encode(), event] for event in (b"set", b"expire", b"expired")]
                for message in b"short", b"long" * 100000:
                    writer.call("SPUBLISH", key, message)
                    assert channels.read() == [b"smessage", key.encode(), message]
            assert events.call("PING") == channels.call("PING") == "PONG"


def test_tracking_modes():
    first, second = cluster().nodes
    first.call("ACL", "SETUSER", "narrow", "on", ">secret", f"~{LOW}", "+@all")
    with clients() as connect:
        read = "GET", HIGH
        plain, noloop = connect(first, tracking(), read), connect(first, tracking("NOLOOP"), read)
        script = connect(first, tracking(), ("EVAL", "return redis.call('GET', KEYS[1])", 1, HIGH))
        broadcast, target = connect(first, tracking("BCAST")), connect(first)
        connect(first, tracking("REDIRECT", target.call("CLIENT", "ID")), ("MULTI",), read, ("EXEC",))
        narrow = connect(first, ("AUTH", "narrow", "secret"), tracking("BCAST"))
        assert error_of(narrow, "SUBSCRIBE", SETS).startswith("NOPERM")
        silent = [noloop, narrow, connect(cluster_conn(first), tracking("BCAST"))]
        assert all(conn.call("PING") == "PONG" for conn in (plain, script, target))
        assert noloop.call("SET", HIGH, 2) == "OK"
        assert [conn.read() for conn in (plain, script, broadcast, target)] == [invalidation(HIGH)] * 4
        assert all(conn.call("PING") == "PONG" for conn in silent)
        assert plain.call(*read) == b"2" and plain.call("SET", HIGH, 3) == "OK"
        assert plain.read() == noloop.read() == invalidation(HIGH)
        connect(cluster_conn(second), ("FLUSHALL",))
        assert plain.read() == EVERYTHING and silent[-1].call("PING") == "PONG"


def test_invalidation_follows_a_delayed_reply():
    """R523. The reply waits for a long one that the client does not read, while its key changes."""
    first, second = cluster().nodes
    key = f"{{{HIGH}}}delayed"
    first.call("SET", LOW, b"x" * (16 << 20))
    with clients() as connect:
        witness, cache = connect(first, tracking("BCAST")), connect(first, tracking())
        cache.raw(Conn.encode("GET", LOW) + Conn.encode("GET", key) + Conn.encode("INCR", HIGH))
        assert witness.read() == invalidation(HIGH)
        second.call("SET", key, 1)
        assert witness.read() == invalidation(key)
        assert [cache.read() for _ in range(3)][1] is None
        assert cache.read() == invalidation(key)
    first.call("DEL", LOW)


def test_healthy_shards_keep_caches_and_counts():
    nodes = cluster().nodes
    with clients() as connect:
        caches = [connect(node, tracking(), ("SUBSCRIBE", "calm"), ("GET", LOW), ("GET", HIGH)) for node in nodes]
        for node in nodes:
            wait_count(node, "calm", 2)
        until = time.monotonic() + 5  # the bound for a stale cache
        while time.monotonic() < until:
            assert [cache.call("PUBSUB", "NUMSUB", "calm") for cache in caches] == [[b"calm", 2]] * 2
            time.sleep(0.1)


def test_silent_shard():
    """R521, R522, R524."""
    first, second = cluster().nodes
    with clients() as connect:
        cache, events = connect(first, tracking(), ("GET", HIGH)), connect(first, ("SUBSCRIBE", SETS))
        connect(second, ("SUBSCRIBE", "far"))
        with frozen(second):
            plain, late = connect(first, ("SUBSCRIBE", "near")), connect(first, ("SSUBSCRIBE", HIGH))
            healthy = connect(first, ("SSUBSCRIBE", LOW))
            assert first.call("PUBLISH", "near", 1) == 1 and plain.read()[2] == b"1"
            assert cache.read() == EVERYTHING
            cache.call("GET", LOW)
            wait_count(first, "far", 0)
            first.call("SET", LOW, 1)
            assert cache.read() == invalidation(LOW) and events.read()[2] == LOW.encode()
        assert read_to_end(late) == [], "its shard had not confirmed the subscription"
        wait_count(first, "far", 1)
        wait_count(second, "near", 1)
        eventually_set(second, HIGH, 1)
        assert events.read()[2] == HIGH.encode() and healthy.call("PING") == "PONG"


def test_slow_node_has_a_gap():
    first, second = cluster().nodes
    with clients() as connect:
        cache, plain = connect(first, tracking(), ("GET", HIGH)), connect(first, ("SUBSCRIBE", "plain"))
        lost = [connect(first, command) for command in (("SSUBSCRIBE", HIGH), ("SUBSCRIBE", SETS))]
        before = second.counter("shard_relayed_bytes_total")
        with frozen(first):
            for _ in range(48):
                second.call("SPUBLISH", f"{{{HIGH}}}flood", b"x" * (1 << 20))
        assert [read_to_end(conn) for conn in lost] == [[], []] and cache.read() == EVERYTHING
        assert second.counter("shard_relayed_bytes_total") - before < 40 << 20 and plain.call("PING") == "PONG"


def test_splits_and_failovers_lose_nothing():
    """R520. The node of the listeners is frozen during the second split and the failover, so it must resume."""
    with Sharded(1, voters=1, extra=EVENTS, room=5) as c, clients() as connect:
        def write(node, name):
            keys = [f"{{{tag}}}{name}".encode() for tag in (LOW, HIGH)]
            for key in keys:
                node.call("SET", key, 1)
            node.call("SPUBLISH", HIGH, name)
            return keys, name.encode()

        def listen(node):
            return connect(node, ("SUBSCRIBE", SETS)), connect(node, ("SSUBSCRIBE", HIGH))

        def check(keys, message):
            for events, channels in listeners:
                assert {events.read()[2] for _ in keys} == set(keys) and channels.read()[2] == message

        first = c.nodes[0]
        listeners, cache = [listen(first)], connect(first, tracking(), ("GET", HIGH))
        check(*write(first, "before"))
        c.split(slots="8192-9000")
        second = leader_of(c, 1)
        assert cache.read() == EVERYTHING
        listeners.append(listen(second))
        members = [c.add_idle(machine) for machine in "abc"]
        c.assign(members, 0)
        check(*write(first, "assigned"))
        c.retry("HF.SHARD", "SPLIT", 0, "9001-16383", *(node.name for node in members))
        with frozen(second):
            wait_for("the child", lambda: first.call("EXISTS", HIGH) == 0)
            written = write(first, "split")
        check(*written)
        c.settle_shards(3)
        leader = leader_of(c, 2)
        with frozen(second):
            leader.kill()
            wait_for("a new leader", lambda: first.call("EXISTS", HIGH) == 0)
            written = write(first, "failover")
        check(*written)
        wait_for("the counts", lambda: all(node.call("PUBSUB", "NUMSUB", SETS)[1] == 2 for node in c.up()))
        assert all(conn.call("PING") == "PONG" for pair in listeners for conn in pair)


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
