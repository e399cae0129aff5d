#!/usr/bin/env python3
"""A shard without a leader: its commands do not wait, and its nodes keep serving the other shards.

Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_outage.py [part of a test's name ...]"""
import select
import time

from harness import PATIENCE, ReplyError, run_tests, wait_for
from hrana_wire import Stream, refusal
from kafka_wire import METADATA, Kafka, batch
from relay import Relays
from shards import Sharded, shard_list

TIMEOUT_S, DISCONNECT_S = 2, 4
TIMES = ["--no-leader-timeout", f"{TIMEOUT_S}000", "--no-leader-disconnect", str(DISCONNECT_S)]
PROBES = ("/readyz?", "/readyz?ignore-disk&", "/readyz?voter&", "/readyz?voter&idle&")


def status_of(conn, *command):
    try:
        conn.call(*command)
    except ReplyError as e:
        return str(e).split()[0]
    return "OK"


def assert_no_wait(what, attempt):
    """An attempt that waits for a leader takes the whole timeout, so one shorter attempt is proof."""
    def is_short():
        began = time.monotonic()
        attempt()
        return time.monotonic() - began < 0.9 * TIMEOUT_S
    wait_for(f"{what} to end without waiting", is_short)


def assert_refused_at_once(conn, *commands):
    for command in commands:
        def attempt():
            assert status_of(conn, *command) == "NOLEADER", command
        assert_no_wait(command, attempt)


def is_closed(conn, patience=0):
    return bool(select.select([conn.sock], [], [], patience)[0]) and conn.sock.recv(1) == b""


def check_a_cut_off_node(c, relays):
    """Its shard has a leader that it cannot reach, so its clients are better off elsewhere."""
    node = next(n for n in c.first if n is not c.leader_of(0))
    conn = node.conn()
    conn.call("SET", c.keys[1], "v")
    relays.stalled = {way for other in c.first for way in ((other.number, node.number), (node.number, other.number))}
    assert is_closed(conn, PATIENCE)
    assert node.call("GET", c.keys[1]) == b"v" and node.http("/readyz?voter&any-shard")[0] == 503
    relays.heal()
    c.settle_shards()


def check_a_frozen_shard(c):
    conn, tenant, kafka = c.first[0].conn(), c.first[0].conn(), Kafka(c.first[0].kafka_port)
    lease = conn.call("HF.LEASE", "GRANT", 3600000)
    wait_for("the user", lambda: conn.call("ACL", "SETUSER", "shop", "on", "nopass", "~shop:*", "+@all"))
    tenant.call("AUTH", "shop", "any")
    for node in c.second:
        node.pause()
    assert status_of(conn, "SET", c.keys[1], "v") in ("UNKNOWN", "NOLEADER")
    assert_refused_at_once(conn, ("SET", c.keys[1], "v"), ("HF.PRODUCE", "t1", "VALUE", "v"))
    assert_refused_at_once(tenant, ("HF.LEASE", "REVOKE", lease))

    def produce():
        assert kafka.produce("t1", 0, batch([b"v"]))[0] != 0
    assert_no_wait("Produce", produce)
    for node in c.second:
        node.resume()
    wait_for("the shard to serve", lambda: conn.call("GET", c.keys[1]))


def check_the_loss_of_shard_0(c):
    survivor, dead, healthy = c.first[0], *c.keys
    shared, subscriber, only_dead, kafka = survivor.conn(), survivor.conn(), survivor.conn(), Kafka(survivor.kafka_port)
    shared.call("SET", healthy, "v")
    subscriber.call("SUBSCRIBE", "news")
    for node in c.first[1:]:
        node.kill()
    wait_for("the outage", lambda: "ready for other shards" in survivor.http("/readyz?any-shard")[1])
    for probe in PROBES:
        assert [survivor.http(probe + more)[0] for more in ("", "any-shard")] == [503, 200], probe
    assert survivor.http("/readyz?leader&any-shard")[0] == 503

    for node, conn in (survivor, shared), (c.second[0], c.second[0].conn()):
        assert_refused_at_once(conn, ("GET", dead), ("SET", dead, "v"), ("BLPOP", dead, 0), ("DBSIZE",),
                               ("HF.LEASE", "GRANT", 1000), ("HF.PRODUCE", "t0", "VALUE", "v"),
                               ("SQL.EXEC", "CREATE TABLE t(a)"), ("ACL", "SETUSER", "u"),
                               ("CONFIG", "SET", "maxmemory", "1gb"))
        tenant = node.conn()
        tenant.call("AUTH", "shop", "any")
        tenant.call("GET", "shop:{%s}" % healthy)
        assert_refused_at_once(tenant, ("HF.LEASE", "LIST"))
        assert_no_wait("HF.SHARD LIST", lambda: shard_list(node))
    assert_no_wait("a request of libSQL", lambda: refusal(Stream(survivor).sql, "SELECT 1"))

    def is_dismissed():
        try:
            return status_of(only_dead, "GET", dead) != "NOLEADER"
        except OSError:
            return True
    wait_for("no-leader-disconnect", is_dismissed, every=0.2)
    assert not is_closed(shared, 2)  # idle connections are examined once a second
    assert status_of(shared, "GET", dead) == "NOLEADER" and shared.call("GET", healthy) == b"v"
    shared.call("HF.PRODUCE", "t1", "VALUE", "v")
    assert status_of(shared, "HF.PRODUCE", "absent", "VALUE", "v") == "NOTOPIC"
    assert shared.call("EVAL", "return 7", 0) == 7
    shared.call("PUBLISH", "news", "still here")
    assert subscriber.read() == [b"message", b"news", b"still here"]
    assert kafka.ask(METADATA, 4, [("t1",)], False)[4]

    survivor.kill()
    survivor.start()
    wait_for("the restarted node", lambda: survivor.http("/readyz?voter&any-shard")[0] == 200)
    shared = survivor.conn()
    assert shared.call("GET", healthy) == b"v"
    for node in c.second:
        node.kill()
    assert is_closed(shared, PATIENCE) and survivor.http("/readyz?any-shard")[0] == 503
    for node in c.first[1:] + c.second:
        node.start()
    for node in c.nodes:
        wait_for("both shards to serve", lambda: all(node.call("SET", key, "again") for key in c.keys))


def test_the_trouble_of_a_shard_stays_there():
    c = Sharded(1, extra=TIMES, room=3).with_kafka().with_sql()
    with Relays(c) as relays, c:
        c.first, c.second = c.nodes[:], [c.add_idle(machine) for machine in "def"]
        c.split(nodes=c.second)
        c.keys = [c.key_in(shard) for shard in range(2)]
        for shard, key in enumerate(c.keys):
            c.call("HF.TOPIC", "CREATE", f"t{shard}", "SET", "placement.tag", key)
        check_a_cut_off_node(c, relays)
        check_a_frozen_shard(c)
        check_the_loss_of_shard_0(c)


if __name__ == "__main__":
    run_tests([test_the_trouble_of_a_shard_stays_there])
