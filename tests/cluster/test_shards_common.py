#!/usr/bin/env python3
"""The common state of several shards: users, settings, scripts, leases and sessions."""
import contextlib
import functools
import json
import os
import time

from harness import SUITE, Conn, at, run_tests, tool, wait_for
from kafka_clients import ALTER, DELETE, TOPIC, Login, create, new
from kafka_wire import Kafka
from replies import as_map, error_of, error_raised_by, pipeline
from shards import Sharded, decoded

LIBRARY = "#!lua name=lib\nredis.register_function('get', function(keys) return redis.call('GET', keys[1]) end)"
TIMED_OUT, INVALID_CONFIG = 7, 40
SLOT_0 = "t10790"
INSERT = "INSERT INTO hf_commands(words) VALUES (?)"
STACK = SUITE.enter_context(contextlib.ExitStack())


@functools.cache
def three_shards():
    """Shard 2 is a child of shard 1, and has inherited a user, a lease and a session."""
    c = STACK.enter_context(Sharded(1, voters=1, room=2).with_kafka())
    c.call("ACL", "SETUSER", "old", "on", ">p", "~*", "+@all")
    c.lease, c.session = c.call("HF.LEASE", "GRANT", 600000), c.call("HF.SESSION", "OPEN")
    c.aclfile = os.path.join(c.dir, "users.acl")
    c.split()
    with open(c.aclfile, "w", encoding="ascii") as f:
        f.write("user filed on >p ~* +@all\n")
    c.split(parent=1, nodes=[c.add_idle("a", ["--aclfile", c.aclfile])])
    c.of = [c.members_of(shard)[0] for shard in range(3)]
    c.keys = [c.key_in(shard) for shard in range(3)]
    return c


def shared(test):
    @functools.wraps(test)
    def run():
        try:
            test(three_shards())
        except BaseException as e:
            three_shards.cache_clear()
            STACK.__exit__(type(e), e, e.__traceback__)
            raise
    return run


def call_as(node, user, password, *words):
    with contextlib.closing(node.conn()) as conn:
        conn.call("AUTH", user, password)
        return conn.call(*words)


def info_of(node, kind, *words):
    reply = decoded(node.call(kind, "INFO", *words))
    return reply and dict(zip(reply[::2], reply[1::2]))


@shared
def test_children_inherit_users_leases_and_sessions(c):
    for node, key in zip(c.of, c.keys):
        assert call_as(node, "old", "p", "HF.ONCE", c.session, 1, "HF.LOCK", "{%s}old" % key, "LEASE", c.lease) > 0
    assert c.of[2].call("HF.LEASE", "REVOKE", c.lease) == 1
    assert [c.call("EXISTS", "{%s}old" % key) for key in c.keys] == [0, 0, 0]


@shared
def test_a_permission_is_revoked_everywhere_before_the_reply(c):
    c.of[2].call("ACL", "SETUSER", "app", "on", ">p", "~*", "+@all")
    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(contextlib.closing(node.conn())) for node in c.of]
        for conn in conns:
            conn.call("AUTH", "app", "p")
        for i in range(12):
            c.of[i % 3].call("ACL", "SETUSER", "app", "-set")
            assert all(error_of(conn, "SET", key, 1).startswith("NOPERM") for conn, key in zip(conns, c.keys))
            c.of[i % 3].call("ACL", "SETUSER", "app", "+set")
            assert all(conn.call("SET", key, 1) for conn, key in zip(conns, c.keys))
    c.of[1].call("ACL", "DELUSER", "app")
    assert all(error_raised_by(call_as, node, "app", "p", "PING").startswith("WRONGPASS") for node in c.of)


@shared
def test_scram_verifiers_reach_every_shard(c):
    c.of[1].call("ACL", "SETUSER", "scram", "on", ">p", "~*", "+@all")
    for node in c.of:
        Login(node, "SCRAM-SHA-256").enter("scram", "p").close()


@shared
def test_a_shard_without_room_applies_changes(c):
    c.call("SET", c.keys[1], "x" * (1 << 20))
    c.call("CONFIG", "SET", "maxmemory", "1mb")
    assert error_of(c, "SET", c.keys[1], 1).startswith("OOM")
    sha = c.call("SCRIPT", "LOAD", "return 'loaded'")
    assert c.call("EVALSHA_RO", sha, 1, c.keys[1]) == b"loaded"
    c.call("CONFIG", "SET", "maxmemory", 0)
    assert c.call("SET", c.keys[1], 1)


@shared
def test_any_node_changes_settings_and_loads_its_acl_file(c):
    for i, node in enumerate(c.of):
        node.call("CONFIG", "SET", "maxmemory", f"{i + 1}gb")
        assert [int(n.call("CONFIG", "GET", "maxmemory")[1]) for n in c.of] == [(i + 1) << 30] * 3
    c.of[1].call("CONFIG", "SET", "maxmemory", 0)
    c.of[2].call("ACL", "LOAD")
    assert [decoded(node.call("ACL", "USERS")) for node in c.of] == [["default", "filed"]] * 3


@shared
def test_the_password_is_replaced_through_any_shard(c):
    c.of[2].call("CONFIG", "SET", "requirepass", "first")
    assert all(error_raised_by(node.call, "PING").startswith("NOAUTH") for node in c.of)
    c.of[1].call("ACL", "SETUSER", "default", "resetpass", ">new", password="first")
    assert error_raised_by(call_as, c.of[2], "default", "first", "PING").startswith("WRONGPASS")
    c.of[2].call("CONFIG", "SET", "requirepass", "second", password="new")  # its indexes differ from those of shard 0
    assert all(node.call("PING", password="second") for node in c.of)
    c.of[2].call("CONFIG", "SET", "requirepass", "", password="second")
    assert all(node.call("PING") for node in c.of)


@shared
def test_scripts_and_functions_run_in_every_shard(c):
    for key in c.keys:
        c.call("SET", key, key)
    sha = c.of[1].call("SCRIPT", "LOAD", "return redis.call('GET', KEYS[1])")
    for node in c.of:
        assert node.call("FUNCTION", "LOAD", LIBRARY) == b"lib"
    for key in c.keys:
        assert c.call("EVALSHA", sha, 1, key) == c.call("FCALL", "get", 1, key) == key.encode()
    with contextlib.closing(c.of[2].conn()) as conn:
        pipeline(conn, ["MULTI"], ["FUNCTION", "FLUSH"], ["SCRIPT", "FLUSH"], ["EXEC"])
    for key in c.keys:
        assert error_of(c, "EVALSHA", sha, 1, key).startswith("NOSCRIPT")
        assert error_of(c, "FCALL", "get", 1, key) == "ERR Function not found"


@shared
def test_a_cluster_client_deletes_a_library_on_every_master(c):
    c.call("FUNCTION", "LOAD", LIBRARY)
    for node in reversed(c.of):
        with contextlib.closing(Conn(node.cluster_port)) as conn:
            assert conn.call("FUNCTION", "DELETE", "lib") == "OK"
            assert conn.call("FUNCTION", "LIST") == []
            assert error_of(conn, "FUNCTION", "DELETE").startswith("ERR wrong number")
        assert error_of(node, "FUNCTION", "DELETE", "lib") == "ERR Library not found"


@shared
def test_a_lease_has_keys_in_every_shard(c):
    session = c.of[1].call("HF.SESSION", "OPEN")
    lease = c.of[2].call("HF.ONCE", session, 1, "HF.LEASE", "GRANT", 60000)
    for i, key in enumerate(c.keys):
        c.call("SET", key, 1)
        assert c.call("HF.ONCE", session, 2 + i, "HF.LEASE", "ATTACH", lease, key) == 1
        assert 30000 < c.call("PTTL", key) <= 60000
    for node in c.of:
        about = info_of(node, "HF.LEASE", lease)
        assert about["keys"] == sorted(c.keys) and 30000 < about["remaining-ms"] <= about["ttl-ms"] == 60000, about
        assert info_of(node, "HF.LEASE", lease, "COUNT", 2)["keys"] == sorted(c.keys)[:2]
        about = info_of(node, "HF.SESSION", session)
        assert about["results"] == 4 and 0 < about["remaining-ms"] <= about["ttl-ms"], about
    c.of[1].call("HF.SESSION", "CLOSE", session)
    assert all(error_of(c, "HF.ONCE", session, 9, "DEL", key).startswith("SESSIONEXPIRED") for key in c.keys)
    assert info_of(c.of[1], "HF.SESSION", session) is None


@shared
def test_replies_keep_their_order_in_a_pipeline(c):
    key = "{%s}n" % c.keys[0]
    with contextlib.closing(c.of[1].conn()) as conn:
        pairs = [(["SCRIPT", "LOAD", f"return {i}"], ["INCR", key]) for i in range(10)]
        replies = pipeline(conn, *[words for pair in pairs for words in pair])
    assert replies[1::2] == list(range(1, 11)) and len(set(replies[::2])) == 10, replies


@shared
def test_a_pause_holds_the_writes_of_every_shard(c):
    c.of[1].call("CLIENT", "PAUSE", 600000, "WRITE")
    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(contextlib.closing(node.conn())) for node in c.of]
        for conn, key in zip(conns, c.keys):
            conn.send("SET", "{%s}paused" % key, 1)
        c.of[2].call("ACL", "SETUSER", "meanwhile")
        assert [c.call("EXISTS", "{%s}paused" % key) for key in c.keys] == [0, 0, 0]
        c.of[2].call("CLIENT", "UNPAUSE")
        assert all(conn.read() for conn in conns)


@shared
def test_a_topic_without_records_gets_a_tag(c):
    def shards_of(topic):
        return {as_map(row)["shard"] for row in c.call("HF.TOPIC", "OFFSETS", topic)}

    for topic in ("fresh", "other", "used"):
        c.call("HF.TOPIC", "CREATE", topic, "PARTITIONS", 4)
        assert shards_of(topic) == {0, 1, 2}
    c.call("HF.PRODUCE", "used", "PARTITION", c.shards_of("used", 4).index(2), "VALUE", 1)
    change = ("HF.TOPIC", "ALTER", "fresh", "SET", "placement.tag", c.keys[1], "PARTITIONS", 5)
    assert "inside a transaction" in error_of(c.of[0], "HF.ONCE", c.call("HF.SESSION", "OPEN"), 1, *change)
    assert c.of[2].call(*change) == "OK"
    assert shards_of("fresh") == {1}
    for offset, node in enumerate(c.of):
        assert node.call("HF.PRODUCE", "fresh", "PARTITION", 4, "VALUE", 1) == [4, offset]
    tag = [("placement.tag", 0, c.keys[0])]
    changes = [(TOPIC, "used", tag), (TOPIC, "fresh", [("retention.ms", 0, "-1")]), (TOPIC, "other", tag)]
    assert [r[0] for r in Kafka(c.of[1].kafka_port).ask(ALTER, 1, changes, False)[1]] == [INVALID_CONFIG, 0, 0]
    assert (shards_of("used"), shards_of("other")) == ({0, 1, 2}, {0})


@shared
def test_a_dead_shard_prevents_success_but_does_not_fill_the_log(c):
    node, k, session = c.of[0], Kafka(c.of[1].kafka_port), c.call("HF.SESSION", "OPEN")
    c.call("HF.TOPIC", "CREATE", "far", "SET", "placement.tag", c.keys[2])
    c.call("SQL.DATABASE", "CREATE", SLOT_0)
    c.of[2].kill()
    for _ in range(2):
        assert k.ask(DELETE, 1, ["far"], 1000)[1][0][1] == TIMED_OUT
        assert error_of(node, "HF.SESSION", "CLOSE", session).startswith("UNKNOWN")
        assert error_of(node, "FUNCTION", "DELETE", "lib").startswith("UNKNOWN")
    row = json.dumps(["EVAL", "return redis.call('HF.TOPIC', 'DELETE', 'far')", "1", SLOT_0])
    assert error_of(node, "SQL.EXEC", "DATABASE", SLOT_0, INSERT, row).startswith("UNKNOWN")
    assert [create(k, new(name, settings=[("placement.tag", c.keys[1])])) for name in ("far", "near")] == \
        [[TIMED_OUT], [0]]
    code, _, errors = tool("topic", "create", "far", *at(node))
    assert code != 0 and "shard 2 has not confirmed" in errors, errors
    for i in range(72):
        assert error_of(node, "FUNCTION", "LOAD", "REPLACE", f"{LIBRARY} --{i}{' ' * 1000000}").startswith("UNKNOWN")
    wait_for("a short backlog", lambda: node.counter("common_backlog_bytes") < 2 << 20)
    c.of[2].start().wait_ready()
    wait_for("no lag", lambda: node.counter("common_lag_changes") == 0)
    assert c.of[2].call("HF.PRODUCE", "far", "VALUE", 1) == [0, 0]
    wait_for("the deletion", lambda: node.call("FUNCTION", "FLUSH"))


@shared
def test_a_shard_that_is_down_is_skipped_and_catches_up(c):
    c.of[2].kill()
    assert error_of(c.of[1], "ACL", "SETUSER", "late", "on", ">p", "~*", "+@all").startswith("UNKNOWN")
    assert "shard 2" in error_of(c.of[0], "ACL", "SETUSER", "late", "on")
    assert error_of(c.of[1], "CONFIG", "SET", "maxmemory", "5gb").startswith("UNKNOWN")
    session = c.of[1].call("HF.SESSION", "OPEN")
    assert c.of[1].call("HF.ONCE", session, 1, "SET", c.keys[1], 1)
    assert c.of[0].counter("common_lag_changes") >= 3
    c.of[0].kill()  # the next leader knows no positions
    c.of[2].start().wait_ready()
    assert error_of(c.of[2], "HF.ONCE", session, 2, "SET", c.keys[2], 1).startswith("TRYAGAIN")
    c.of[0].start().wait_ready()
    wait_for("the user in shard 2", lambda: call_as(c.of[2], "late", "p", "HF.ONCE", session, 2, "SET", c.keys[2], 1))
    assert int(c.of[2].call("CONFIG", "GET", "maxmemory")[1]) == 5 << 30
    wait_for("no lag", lambda: c.of[0].counter("common_lag_changes") == 0)


@shared
def test_other_shards_serve_and_keep_leases_while_shard_0_is_down(c):
    lock = "{%s}lock" % c.keys[1]
    wait_for("a user", lambda: c.of[1].call("ACL", "SETUSER", "steady", "on", ">p", "~*", "+@all"))
    lease = c.of[1].call("HF.LEASE", "GRANT", 2000)
    c.of[1].call("HF.LOCK", lock, "LEASE", lease)
    c.of[0].kill()
    ends = time.monotonic() + 2
    c.of[1].kill()
    c.of[1].start().wait_ready()
    wait_for("the time of the lease to pass", lambda: time.monotonic() > ends and c.of[1].call("PTTL", lock) <= 1)
    assert call_as(c.of[1], "steady", "p", "HF.LOCK", lock, 1000) is None
    assert c.of[1].call("EXISTS", lock) == 1
    c.of[0].start().wait_ready()
    wait_for("the lease to end", lambda: c.of[1].call("EXISTS", lock) == 0)


def test_a_new_leader_of_shard_0_continues_the_log():
    STACK.close()
    with Sharded(2) as c:
        other, key = c.members_of(1)[0], c.key_in(1)
        c.leader_of(0)[0].kill()
        wait_for("a new leader", lambda: other.call("ACL", "SETUSER", "u", "on", ">p", "~*", "+@all"))
        assert call_as(other, "u", "p", "INCR", key) == 1


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
