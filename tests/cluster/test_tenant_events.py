#!/usr/bin/env python3
"""Blocking commands, Pub/Sub, keyspace events, tracking and HF.WATCH in tenants, on the owner and in another shard.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_tenant_events.py [part of a test's name ...]"""
import contextlib
import functools
import itertools
import select

from harness import SUITE, Cluster, Conn, only_in_full, run_tests, wait_for
from operations import SMALL, fill
from replies import error_of
from shard_clients import SETS, clients, invalidation, leader_of, read_to_end, tracking
from shards import Sharded
from tenants import create, login, name_with_slot, password_of

EVERYTHING = [b"invalidate", None]
SETTING = "notify-keyspace-events"
NUMBERS = itertools.count()


@functools.cache
def cluster():
    return SUITE.enter_context(Sharded(2, voters=1))


def new_tenant(c, slots=range(12288, 16384)):
    """By default, it is in the last shard."""
    name = name_with_slot(slots, f"t{next(NUMBERS)}-")
    create(c, name)
    return name


@contextlib.contextmanager
def logins():
    """Yields a function that connects to a node as a tenant, or with None in the root, and runs commands."""
    with clients() as connect:
        yield lambda node, name, *commands: connect(login(node, name) if name else node, *commands)


@contextlib.contextmanager
def frozen(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


def on_each_node(test):
    """The test receives connect(name, *commands), and two new tenants of the second shard."""
    @functools.wraps(test)
    def run():
        for node in cluster().nodes:
            with logins() as connect:
                test(functools.partial(connect, node), new_tenant(cluster()), new_tenant(cluster()))
    return run


def are_silent(*conns):
    """The read passes through the owner, so it follows everything that was relayed before."""
    return all(conn.call("EXISTS", "absent") == 0 and conn.call("PING") == "PONG" for conn in conns)


def changed(watcher):
    return [key for key, _ in watcher.read()[3]]


@on_each_node
def test_blocked_clients(connect, a, b):
    """R605. In a shared line, the first waiter would receive the only call."""
    root, names = connect(None), (None, a, b)
    for wait, wake in ((("BLPOP", "a", 0), ("RPUSH", "a")), (("BZPOPMIN", "a", "b{a}", 0), ("ZADD", "a", 1)),
                       (("XREAD", "BLOCK", 0, "STREAMS", "a", 0), ("XADD", "a", "*", "f"))):
        waiters = [connect(name) for name in names]
        for n, conn in enumerate(waiters, 1):
            conn.raw(Conn.encode(*wait))
            wait_for("the waiter", lambda: b"blocked_clients:%d\r" % n in root.call("INFO", "clients"))
        for name, conn in reversed(list(zip(names, waiters))):
            connect(name, (*wake, f"for {name}"))
            assert f"for {name}" in repr(conn.read())
    root.call("DEL", "a")


@on_each_node
def test_blocked_fetches(connect, a, b):
    waiters = {name: connect(name, ("HF.TOPIC", "CREATE", "jobs", "PARTITIONS", 1)) for name in (a, b)}
    for conn in waiters.values():
        conn.send("HF.FETCH", "jobs", 0, 0, "BLOCK", 0)
    for name, conn in reversed(waiters.items()):
        connect(name, ("EXISTS", "a"), ("HF.PRODUCE", "jobs", "VALUE", name))
        assert name in repr(conn.read())


def test_element_of_a_departed_client_returns_to_its_realm():
    (first, second), a = cluster().nodes, new_tenant(cluster())
    with logins() as connect:
        waiter, writer = connect(first, a), connect(second, a)
        waiter.send("BLPOP", "b", 0)
        wait_for("the waiter", lambda: int(first.info("clients")["blocked_clients"]))
        connect(first, a, ("SET", "later", 1))
        with frozen(first):
            waiter.close()
            writer.call("RPUSH", "b", "job")
            wait_for("the pop", lambda: writer.call("LLEN", "b") == 0)
        wait_for("the element", lambda: writer.call("LRANGE", "b", 0, -1) == [b"job"])


@on_each_node
def test_drop_ends_listeners(connect, a, _):
    old = [connect(a, command) for command in (("SUBSCRIBE", "a"), ("HF.WATCH", "a"), tracking("BCAST"))]
    connect(None, ("HF.TENANT", "DROP", a))
    create(cluster(), a)
    assert connect(a, ("SET", "a", 1)).call("PUBLISH", "a", 1) == 0
    assert [read_to_end(conn) for conn in old] == [[], [], []]


@on_each_node
def test_messages_and_counts(connect, a, b):
    """R606."""
    listeners = {name: connect(name, ("SUBSCRIBE", "a"), ("PSUBSCRIBE", "a*"), ("SSUBSCRIBE", "a"))
                 for name in (None, a, b)}
    extra = connect(a, ("SUBSCRIBE", "extra"), ("PSUBSCRIBE", "e*"))
    for name, conn in listeners.items():
        writer, text = connect(name), str(name).encode()
        wait_for("the root's earlier clients to end", lambda: name or writer.call("PUBSUB", "NUMSUB", "a")[1] == 1)
        assert writer.call("PUBSUB", "CHANNELS") == [b"a"] + [b"extra"] * (name == a)
        assert writer.call("PUBSUB", "NUMPAT") == 1 + (name == a)
        assert writer.call("EVAL", "return redis.call('PUBLISH', 'a', ARGV[1])", 0, text) == 2
        assert [conn.read(), conn.read()] == [[b"message", b"a", text], [b"pmessage", b"a*", b"a", text]]
        assert writer.call("SPUBLISH", "a", text) == 1 and conn.read() == [b"smessage", b"a", text]
        assert are_silent(*listeners.values())
    assert extra.call("UNSUBSCRIBE") and extra.call("PUBSUB", "NUMSUB", "extra", "a") == [b"extra", 0, b"a", 1]


def test_limit_of_subscriptions():
    node, a, b = cluster().nodes[1], new_tenant(cluster()), new_tenant(cluster())
    with logins() as connect:
        one, two = (letter * (8 << 20) for letter in "xy")
        connect(node, a, ("HF.WATCH", one))
        assert "a tenant as many distinct ones" in error_of(connect(node, a), "SUBSCRIBE", two)
        connect(node, b, ("HF.WATCH", two))


@on_each_node
def test_keyspace_events(connect, a, b):
    writers = [connect(name) for name in (a, b, None)]
    own, *others = [connect(name, ("PSUBSCRIBE", "__keyspace*")) for name in (a, b, None)]
    assert "Invalid event class" in error_of(writers[0], "CONFIG", "SET", SETTING, "?")
    for pairs in ("maxclients", 5), (SETTING, "KA", "maxclients", 5):
        assert error_of(writers[0], "CONFIG", "SET", *pairs).startswith("NOPERM")
    writers[0].call("CONFIG", "SET", SETTING, "Kx$x")
    writers[2].call("HF.TENANT", "LIMIT", a, "MAX-BYTES", "1gb")
    assert [conn.call("CONFIG", "GET", SETTING)[SETTING.encode()] for conn in writers] == [b"$xK", b"", b""]
    for conn in reversed(writers):
        conn.call("SET", "a", 1, "PX", 1)
    assert [own.read()[2:] for _ in range(2)] == [[b"__keyspace@0__:a", event] for event in (b"set", b"expired")]
    writers[0].call("CONFIG", "SET", SETTING, "")
    writers[2].call("CONFIG", "SET", SETTING, "K$")
    writers[0].call("SET", "a", 1)
    assert are_silent(own, *others)
    writers[2].call("CONFIG", "SET", SETTING, "")


@on_each_node
def test_tracking(connect, a, b):
    read, writer, target = ("GET", "a"), connect(a), connect(a)
    redirect = tracking("REDIRECT", target.call("CLIENT", "ID"))
    connect(a, redirect, read)
    caches = [target, connect(a, tracking(), read), connect(a, tracking("BCAST")),
              connect(a, tracking(), ("EVAL", "return redis.call('GET', 'a')", 0))]
    for name in b, None:
        assert "does not exist" in error_of(connect(name, ("SET", "a", 1), ("FLUSHALL",)), *redirect)
    others = [connect(name, tracking(*mode), read) for name in (b, None) for mode in ((), ("BCAST",))]
    assert are_silent(*caches)
    writer.call("SET", "a", 1)
    assert [conn.read() for conn in caches] == [invalidation("a")] * 4
    assert caches[1].call(*read) == b"1" and caches[1].call("SET", "a", 2) == "OK"
    assert caches[1].read() == caches[2].read() == invalidation("a")
    writer.call("FLUSHALL")
    assert [conn.read() for conn in caches] == [EVERYTHING] * 4 and are_silent(*others)


@on_each_node
def test_watch(connect, a, b):
    def write(key):
        for name in None, b, a:
            connect(name, ("SET", key if name == a else "k-other", 1))

    write("k1")
    with logins() as elsewhere:
        index, keys = elsewhere(cluster().nodes[1], a).call("HF.WATCH", "k", "PREFIX", "LIST")
    write("k2")
    resumed, fresh = connect(a, ("HF.WATCH", "k", "PREFIX", "FROM", index)), connect(a, ("HF.WATCH", "k3"))
    write("k3")
    assert keys == [[b"k1", b"string"]] and changed(resumed) == [b"k2"]
    assert changed(resumed) == changed(fresh) == [b"k3"] and are_silent(resumed, fresh)
    assert error_of(fresh, "HF.WATCH", "k", "FROM", 1).startswith("NOHISTORY")


def flood(writer, n):
    for i in range(n):
        writer.call("SET", str(i % 2).ljust(60000), 1)


def test_the_largest_history_loses_its_oldest_changes():
    """R858. The flood exceeds both watch-history and the recent feed that a shard keeps for the others."""
    with Sharded(2, voters=1, extra=["--watch-history", "1mb"]) as c, logins() as connect:
        owner, (quiet, idle, busy) = c.nodes[1], (new_tenant(c) for _ in range(3))
        index, writer = connect(owner, idle).call("HF.WATCH", "k"), connect(owner, quiet, ("SET", "k1", 1))
        writer.call("MSET", *(word for i in range(100) for word in (f"k{i}", 1)))
        flood(connect(owner, busy), 150)
        writer.call("DEL", "k2")
        for node in c.nodes:
            resumed = connect(node, quiet, ("HF.WATCH", "k", "PREFIX", "FROM", index))
            assert changed(resumed) == [b"k1"] and len(changed(resumed)) == 100
            assert resumed.read()[3] == [[b"k2", b"none"]]
            assert connect(node, idle).call("HF.WATCH", "k", "FROM", index) == index
            assert error_of(connect(node, busy), "HF.WATCH", "k", "FROM", index).startswith("NOHISTORY")


def test_the_root_and_tenants_share_the_history():
    with Cluster(1, extra=["--watch-history", "1mb"]) as c, logins() as connect:
        node = c.leader()
        for small, large in itertools.permutations((None, new_tenant(node))):
            def resumes(name):
                return connect(node, name).call("HF.WATCH", "k", "FROM", index) == index

            index = connect(node, small).call("HF.WATCH", "k")
            connect(node, small, ("SET", "other", 1))
            flood(connect(node, large), 7)
            assert resumes(large)
            flood(connect(node, large), 30)
            assert resumes(small)
            assert error_of(connect(node, large), "HF.WATCH", "k", "FROM", index).startswith("NOHISTORY")


def test_a_forgotten_history_is_not_taken_for_an_empty_one():
    """R858. This node has room for the histories of three tenants."""
    with Cluster(1, extra=["--watch-history", "1kb"]) as c, logins() as connect:
        first, *others = (connect(c.leader(), new_tenant(c.leader())) for _ in range(4))
        index = first.call("HF.WATCH", "other")
        for conn in first, *others:
            conn.call("SET", "k", 1)
        assert error_of(first, "HF.WATCH", "k", "FROM", index).startswith("NOHISTORY")
        assert others[0].call("HF.WATCH", "k", "FROM", index + 1) and changed(others[0]) == [b"k"]


@on_each_node
def test_quiet_watch_outlasts_the_changes_of_its_tenant(connect, a, b):
    watcher, writer = connect(a), connect(a)
    index = watcher.call("HF.WATCH", "quiet")
    flood(writer, 20)
    _, _, reminded, changes = watcher.read()
    assert reminded > index and changes == []
    writer.call("SET", "quiet", 1)
    assert wait_for("the change", lambda: changed(watcher)) == [b"quiet"]


def test_limit_of_tracked_keys():
    node, a, b = cluster().nodes[1], new_tenant(cluster()), new_tenant(cluster())
    with logins() as connect:
        others, target = [connect(node, name, tracking(), ("GET", "a")) for name in (b, None)], connect(node, a)
        reader = connect(node, a, tracking("REDIRECT", target.call("CLIENT", "ID")))
        for i in range(520):
            assert i != 500 or are_silent(target)
            reader.call("GET", str(i).ljust(65000))
        assert target.read()[0] == b"invalidate" and are_silent(*others)


@on_each_node
def test_another_login_ends_listening(connect, a, b):
    """R606."""
    as_b = "AUTH", b, password_of(b)
    for before, change, after in (a, [as_b], b), (None, [as_b], b), (a, [("RESET",), as_b], b):
        conn = connect(before, ("SUBSCRIBE", "old"), tracking(), ("GET", "b"))
        redirecting = connect(before, tracking("BCAST", "REDIRECT", conn.call("CLIENT", "ID")))
        commands = [("SUBSCRIBE", "held"), *change, ("HELLO", 3), tracking(), ("SUBSCRIBE", "new")]
        conn.raw(b"".join(Conn.encode(*command) for command in commands))
        assert [conn.read() for _ in commands][-1] == [b"subscribe", b"new", 1]
        assert redirecting.read()[0] == b"tracking-redir-broken"
        for name in before, after:
            connect(name, ("SET", "b", 1), ("PUBLISH", "old", 1), ("PUBLISH", "new", str(name)))
        assert conn.read() == [b"message", b"new", str(after).encode()] and are_silent(conn)


def test_only_realms_with_listeners_are_relayed():
    (first, second), a, b = cluster().nodes, new_tenant(cluster()), new_tenant(cluster())

    def is_relayed(writer):
        before = second.counter("shard_relayed_bytes_total")
        writer.call("PUBLISH", "other", "x" * 50000)
        return second.counter("shard_relayed_bytes_total") - before > 50000

    with logins() as connect:
        writer, listener = connect(first, a), connect(first, a, ("SUBSCRIBE", "a"))
        assert is_relayed(writer) and not is_relayed(connect(first, b))
        listener.close()
        wait_for("the relay to end", lambda: not is_relayed(writer), every=0.1)


def test_replies_wait_for_the_owner():
    """R607. A tenant of another shard does not wait."""
    first, second = cluster().nodes
    a, b, near = new_tenant(cluster()), new_tenant(cluster()), new_tenant(cluster(), range(8192))
    with logins() as connect:
        subscriber, cache, neighbor = connect(first, a), connect(first, a), connect(first, near)
        with frozen(second):
            subscriber.raw(Conn.encode("SUBSCRIBE", "a"))
            cache.raw(Conn.encode(*tracking("BCAST")))
            neighbor.call("SUBSCRIBE", "a")
            assert not select.select([subscriber.sock, cache.sock], [], [], 0)[0]
        assert subscriber.read()[0] == b"subscribe" and cache.read() == "OK"
        connect(second, a, ("SET", "a", 1), ("PUBLISH", "a", 1))
        assert subscriber.read()[2] == b"1" and cache.read() == invalidation("a")
        late = connect(first, b)
        with frozen(second):
            late.call("SUBSCRIBE", "a")
            assert cache.read() == EVERYTHING
        assert read_to_end(late) == [] and subscriber.call("PING") == "PONG"


def test_gap_closes_listeners():
    """R608."""
    (first, second), a = cluster().nodes, new_tenant(cluster())
    with logins() as connect:
        writer, cache = connect(second, a), connect(first, a, tracking(), ("GET", "a"))
        lost = [connect(first, a, (command, "a")) for command in ("SUBSCRIBE", "HF.WATCH")]
        with frozen(first):
            for _ in range(48):
                writer.call("PUBLISH", "flood", b"x" * (1 << 20))
        assert read_to_end(lost[0]) == [] and cache.read() == EVERYTHING
        assert all(message[3] == [] for message in read_to_end(lost[1]))
        watcher = connect(first, a, ("HF.WATCH", "a"))
        assert writer.call("SET", "a", 1) and changed(watcher) == [b"a"]


def test_new_leader_and_installed_copy():
    """Sentinel's events go to the patterns that match them, also in a tenant. A copy of the state is a gap."""
    only_in_full()
    with Cluster(3, extra=SMALL) as c, logins() as connect:
        a, (node, successor) = new_tenant(c.leader()), c.followers()
        wildcards = [connect(node, name, ("PSUBSCRIBE", "*")) for name in (None, a)]
        subscriber = connect(node, a, ("PSUBSCRIBE", "a*"))
        c.leader().call("HF.TRANSFER", successor.number)
        assert [conn.read()[2] for conn in wildcards] == [b"+switch-master"] * 2
        assert are_silent(subscriber)
        watcher = connect(node, a)
        index = watcher.call("HF.WATCH", "a")
        with frozen(node):
            fill(successor, 400, 100000)  # more than the link holds
            last = int(successor.info()["raft_last_index"])
            wait_for("a shorter journal",
                     lambda: (fill(successor, 50, 20000), int(successor.info()["raft_first_index"]))[1] > last)
        assert read_to_end(subscriber) == read_to_end(watcher) == []
        assert error_of(connect(node.wait_ready(), a), "HF.WATCH", "a", "FROM", index).startswith("NOHISTORY")


def test_splits_and_failovers():
    """R608, R609. The tenant leaves the shard of its listeners, moves again, and loses its leader."""
    with Sharded(1, voters=1, room=4) as c, logins() as connect:
        first, a, stays = c.nodes[0], new_tenant(c), new_tenant(c, range(8192))
        writer = connect(first, a, ("CONFIG", "SET", SETTING, "E$"))
        listener = connect(first, a, ("SUBSCRIBE", "a"), ("SUBSCRIBE", SETS))
        unmoved, blocked = connect(first, stays, ("HF.WATCH", "a")), connect(first, a)
        blocked.raw(Conn.encode("BLPOP", "list", 0))

        def write(conn, key):
            wait_for("a leader", lambda: conn.call("EXISTS", key) == 0)
            conn.call("SET", key, 1)
            conn.call("PUBLISH", "a", key)

        def check(key):
            assert [listener.read()[1:] for _ in range(2)] == [[SETS.encode(), key], [b"a", key]]
            wait_for("the count", lambda: writer.call("PUBSUB", "NUMSUB", "a")[1] == 1)

        for parent, (slots, machines) in enumerate((("8192-16383", "a"), ("12288-16383", "abc"))):
            watcher, cache = connect(first, a, ("HF.WATCH", "a")), connect(first, a, tracking(), ("GET", "a"))
            c.begin_split(parent, slots, [c.add_idle(machine) for machine in machines])
            assert read_to_end(watcher) == []
            write(writer, slots)
            check(slots.encode())
            assert cache.read() == EVERYTHING
            c.settle_shards(parent + 2)
        leader, watcher = leader_of(c, 2), connect(first, a, ("HF.WATCH", "failover"))
        other = connect(leader_of(c, 1), a)
        with frozen(first):
            leader.kill()
            write(other, "failover")
        check(b"failover")
        assert changed(watcher) == [b"failover"]
        assert writer.call("RPUSH", "list", 1) and blocked.read() == [b"list", b"1"]
        assert connect(first, stays).call("SET", "a", 1) and changed(unmoved) == [b"a"]
        leader.start()
        c.same_digests()
        leader.stop()
        leader.start()  # loads the counts from its database
        c.same_digests()


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
