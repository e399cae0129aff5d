#!/usr/bin/env python3
"""Tenants on a low disk: the largest is refused first, and can still be exported and deleted."""
import glob
import os
import pathlib

from clusters import MIB, SHIM, ShimCluster
from harness import Cluster, at, run_tests, tool, wait_for
from replies import as_map, checked_pipeline, error_of, new_user, outcome, pipeline, rows
from shards import Sharded
from tenants import create, info, login, name_in
from tool_runs import succeed

OPTIONS = ["--min-free-disk", "64mb"]
LIMIT = "space_holder_limit_bytes"
SCHEMA = ("CREATE TABLE t(v)", "CREATE TABLE orders(item)",
          "CREATE TRIGGER announce AFTER INSERT ON orders BEGIN INSERT INTO hf_commands(words) VALUES "
          "(json_array('INCR', 'count')), (json_array('HF.PRODUCE', 'events', 'VALUE', new.item)); END")
KEYS = [("SET", "k", "v"), ("EVAL", "return redis.call('SET', 'k', 'v')", 0)]
TOPICS = [("HF.PRODUCE", "events", "VALUE", "v"), ("EVAL", "return redis.call('HF.PRODUCE', 'events', 'VALUE', 1)", 0),
          ("SQL.EXEC", "INSERT INTO orders VALUES ('item')")]
TABLES = [("SQL.EXEC", "INSERT INTO t VALUES (zeroblob(5000))")]
WRITES = KEYS + TOPICS + TABLES


def fill(conn, mib):
    conn.call("HF.TOPIC", "CREATE", "events")
    for statement in SCHEMA:
        conn.call("SQL.EXEC", statement)
    conn.call("SET", "large", os.urandom(int(mib * MIB)))
    return conn


def tenant(node, name, mib):
    create(node, name)
    return fill(login(node, name), mib)


def leave(node, mib, leader, limit):
    node.rules(f"free * {mib * MIB}")
    wait_for("the limit for holders", lambda: leader.counter(LIMIT) == limit)
    leader.call("DEL", "nothing")  # it follows the leader's decision in the log


def accepts(conn, writes):
    for words in writes:
        conn.call(*words)


def refuses(conn, writes):
    for words in writes:
        error = error_of(conn, *words)
        assert "NOSPACE" in error or error.startswith("SQLITE_FULL"), (words, error)


def test_the_largest_is_refused_first():
    """R845"""
    with ShimCluster(2, OPTIONS) as c:
        leader, follower = c.settle(), c.followers()[0]
        large, medium, small = (tenant(follower, *each) for each in (("large", 5), ("medium", 2), ("small", 0)))
        root = fill(leader.conn(), 0.5)
        reader = new_user(root, leader, "reader", "+hf.space")

        leave(follower, 52, leader, 4 * MIB)
        refuses(large, WRITES + [("EVAL", "#!lua flags=allow-oom\nreturn redis.call('SET', 'k', 'v')", 0)])
        for conn in medium, small, root:
            accepts(conn, WRITES)
        error = error_of(small, "SET", "k", "v" * 4 * MIB)
        assert f"node {follower.number} is nearly full" in error and "more than 4.0 MiB" in error, error
        assert "large" not in error + str(as_map(reader.call("HF.SPACE"))["refusals"])
        status = tool("status", *at(leader))[1]
        assert "the tenant 'large' has 5.0 MiB" in status and "the tenant 'medium'" not in status, status

        leave(follower, 44, leader, MIB)
        refuses(medium, WRITES)
        accepts(root, WRITES)
        leave(follower, 36, leader, 65536)
        refuses(root, WRITES)
        assert b"the root has" in as_map(root.call("HF.SPACE"))["refusals"][1]
        accepts(small, KEYS + TOPICS)
        large.call("DEL", "large")
        wait_for("room for the tenant", lambda: outcome(large, *KEYS[0]) == "OK")

        leave(follower, 28, leader, 0)
        refuses(small, WRITES)
        leave(follower, 1000, leader, -1)
        for conn in medium, small, root:
            accepts(conn, WRITES)
        c.same_digest()


def test_a_minority_limits_no_tenant():
    with ShimCluster(3, OPTIONS) as c:
        leader, (first, second) = c.settle(), c.followers()
        large = tenant(leader, "large", 5)
        first.rules(f"free * {36 * MIB}")
        wait_for("the node to stop following", lambda: first.counter("disk_stopped_following") == 1)
        accepts(large, WRITES)
        leave(second, 76, leader, 256 * MIB)


def test_a_stopped_member_receives_the_deletions_of_a_tenant():
    """R932."""
    with ShimCluster(3, OPTIONS) as c:
        leader, (full, _) = c.settle(), c.followers()
        large = tenant(leader, "large", 5)
        for i in range(3):
            large.call("COPY", "large", f"copy{i}")
        wait_for("the sizes", lambda: all(node.counter("tenants_bytes") > 20 * MIB for node in (leader, full)))
        full.rules(f"free * {36 * MIB}")
        wait_for("the node to stop following", lambda: full.counter("disk_stopped_following") == 1)
        large.call("DEL", "large", "copy0", "copy1", "copy2")
        wait_for("the deletions", lambda: full.counter("tenants_bytes") < MIB)


def test_a_small_tenant_cannot_take_the_room_of_the_others():
    """R846"""
    with ShimCluster(1, OPTIONS) as c:
        node = c.settle()
        conn = tenant(node, "greedy", 0)
        leave(node, 44, node, MIB)
        replies = pipeline(conn, *[("SET", i, "v" * 50000) for i in range(200)])
        assert str(replies[-1]).startswith("NOSPACE") and 0.9 * MIB < info(node, "greedy")["bytes"] < 2.2 * MIB


def test_small_holders_may_use_the_reserve_for_keys():
    with ShimCluster(1, OPTIONS + ["--disk-reserve-for-keys", "128mb"]) as c:
        node = c.settle()
        large, small = tenant(node, "large", 3), tenant(node, "small", 0)
        node.rules(f"free * {160 * MIB}")
        wait_for("the reserve", lambda: node.counter("space_reserve_reached") == 1)
        refuses(large, TOPICS + TABLES)
        accepts(large, KEYS)
        accepts(small, WRITES)


def test_a_cluster_without_tenants_has_one_threshold():
    with ShimCluster(1, ["--min-free-disk", "8mb"]) as c:
        node = c.settle()
        root = fill(node.conn(), 9)
        node.rules(f"free * {8 * MIB + 300000}")
        wait_for("the warning", lambda: node.counter("disk_space_level") == 1)
        accepts(root, KEYS)
        create(node, "first")
        wait_for("the refusal", lambda: outcome(root, *KEYS[0]).startswith("NOSPACE"))


def test_tiny_segments_do_not_multiply_the_use_of_the_disk():
    """R848"""
    with Cluster(1) as c:
        node = c.settle()

        def count_files():
            return len(glob.glob(f"{node.dir}/**/*.seg", recursive=True))

        create(node, "bytes", "MAX-BYTES", 200000)
        conn = login(node, "bytes")
        conn.call("HF.TOPIC", "CREATE", "t", "SET", "segment.bytes", 14)
        conn.call("EVAL", "for i = 1, 1000 do redis.call('HF.PRODUCE', 't', 'VALUE', i) end", 0)
        n = 0
        while not str(outcome(conn, "HF.PRODUCE", "t", "VALUE", n)).startswith("NOSPACE"):
            n += 1
        assert 0 < n < 50 and 0 < wait_for("the files", count_files) <= 50

        create(node, "ms", "MAX-BYTES", 200000)
        conn = login(node, "ms")
        conn.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 300, "SET", "cleanup.policy", "compact")
        checked_pipeline(conn, [("HF.PRODUCE", "t", "PARTITION", i, "KEY", "k", "VALUE", "v") for i in range(300)])
        conn.call("HF.TOPIC", "ALTER", "t", "SET", "segment.ms", 1)
        wait_for("the margin", lambda: info(node, "ms")["bytes"] > 480000)
        assert info(node, "ms")["bytes"] < 500000


def contents(conn):
    return (conn.call("GET", "large"), rows(conn, "SELECT * FROM orders"),
            [conn.call("HF.FETCH", "blocks", 0, offset, "COUNT", 1)[0][2][0][2:] for offset in range(4)])


def test_an_export_needs_no_room_on_the_node():
    with Sharded(2, voters=1) as c:
        node, member = c.nodes
        name, other = name_in(c, 1, "a"), name_in(c, 1, "b")
        conns = [tenant(node, each, 1) for each in (name, other)]
        for conn in conns:
            accepts(conn, WRITES + [("HF.TOPIC", "CREATE", "blocks", "SET", "segment.bytes", 1000)])
        for conn in conns * 4:  # their segments alternate
            conn.call("HF.PRODUCE", "blocks", "VALUE", os.urandom(5000))
        path = os.path.join(c.dir, "export")
        expected, rules = contents(conns[0]), pathlib.Path(c.dir, "rules")
        rules.write_text(f"free * {MIB}\n")
        assert member.stop() == 0
        member.start(env={"LD_PRELOAD": SHIM, "HF_SHIM_CONTROL": str(rules),
                          "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"})
        wait_for("the shortage", lambda: outcome(login(node, name), *KEYS[0]).startswith("NOSPACE"))
        assert error_of(member, "HF.BACKUP", "START", "TENANT", name).startswith("NOSPACE")

        succeed("tenant", "export", name, "--out", path, *at(node))
        succeed("backup", "verify", path)
        imported, copied = name_in(c, 0, "i"), name_in(c, 0, "c")
        succeed("tenant", "import", imported, path, *at(node))
        succeed("tenant", "create", copied, "--from", name, *at(node))
        for each in imported, copied:
            conn = node.conn()
            conn.call("HF.TENANT", "USE", each)
            assert contents(conn) == expected
        succeed("export", "--tenant", name, "--out", os.path.join(c.dir, "keys"), *at(node))
        assert login(node, name).call("FLUSHALL") == "OK" and node.call("HF.TENANT", "DROP", name) == 1


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
