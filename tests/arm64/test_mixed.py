#!/usr/bin/env python3
"""Clusters of $HOLDFASTD and of a build of the same source for arm64. Neither may have AddressSanitizer, which moves
the memory of scripts."""
import os
import random
import shlex
import sys

os.environ.setdefault("HF_TEST_PATIENCE", "150")  # an emulated script can occupy its node for many seconds
sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
from emulator import BUILD, QEMU  # noqa: E402
from extension import Program, uri  # noqa: E402
from harness import Cluster, ReplyError, run_tests, wait_for  # noqa: E402
from lua_scripts import store_golden_results  # noqa: E402
from shards import SLOTS, Sharded  # noqa: E402
from tenant_sample import Sample  # noqa: E402
from tenants import info, name_with_slot  # noqa: E402

STORE_SCAN = """local found = redis.call('SCAN', ARGV[1], 'COUNT', 50)
    redis.call('RPUSH', 'order', found[1], redis.call('RANDOMKEY'), unpack(found[2]))
    return found[1]"""


def other_build(c):
    path = os.path.join(c.dir, "other")
    with open(path, "w", encoding="utf-8") as f:
        f.write(f'#!/bin/sh\nexec {shlex.join([*QEMU, str(BUILD / "holdfastd")])} "$@"\n')
    os.chmod(path, 0o755)
    return path


def calculations(rng, tag):
    """Commands that store the result of floating-point arithmetic."""
    def number():
        return repr(rng.uniform(-1, 1) * 10 ** rng.randrange(-12, 13))

    for i in range(200):
        yield "INCRBYFLOAT", f"{tag}:float{i % 7}", number()
        yield "HINCRBYFLOAT", f"{tag}:hash", i % 7, number()
        yield "ZINCRBY", f"{tag}:scores{i % 2}", number(), rng.randrange(30)
        yield "GEOADD", f"{tag}:places", rng.uniform(-180, 180), rng.uniform(-85, 85), i
        yield "PFADD", f"{tag}:seen", *(rng.randbytes(9) for _ in range(i))
        yield "EVAL", "redis.call('SET', KEYS[1], redis.call('PFCOUNT', KEYS[2]))", 2, f"{tag}:n{i}", f"{tag}:seen"
        yield "EVAL", "redis.call('SET', KEYS[1], ARGV[1] % ARGV[2])", 1, f"{tag}:rest{i}", number(), number()
    for i in range(20):
        yield "ZUNIONSTORE", f"{tag}:sum{i}", 2, f"{tag}:scores0", f"{tag}:scores1", "WEIGHTS", number(), number()
        shape = ("BYRADIUS", rng.uniform(0, 2e4)) if i % 2 else ("BYBOX", rng.uniform(0, 2e4), rng.uniform(0, 2e4))
        yield "GEOSEARCHSTORE", f"{tag}:near{i}", f"{tag}:places", "FROMMEMBER", i, *shape, "km", "STOREDIST"
    yield "SORT", f"{tag}:places", "ALPHA", "STORE", f"{tag}:sorted"


def work(node, tag):
    store_golden_results(node, tag)
    conn = node.conn()
    commands = list(calculations(random.Random(tag), tag))
    conn.raw(b"".join(conn.encode(*command) for command in commands))
    for command in commands:
        assert not isinstance(reply := conn.read(), ReplyError), (command, reply)
    conn.close()


def scan_and_expire(node, tenant):
    """The keys divide the buckets of the tenant's directory, and their expiry merges them."""
    keys = [f"é{i}".encode() for i in range(600)]
    with tenant.connect(node) as conn:
        conn.call("SELECT", 1)
        conn.call("MSET", *(word for key in keys for word in (key, 1)))
        cursor = conn.call("EVAL", STORE_SCAN, 0, 0)
        while cursor != b"0":
            cursor = conn.call("EVAL", STORE_SCAN, 0, cursor)
        assert set(conn.call("LRANGE", "order", 0, -1)) >= set(keys)
        conn.call("EVAL", "for i, key in ipairs(KEYS) do redis.call('PEXPIRE', key, i) end", 500, *keys[100:])
        wait_for("the keys to expire", lambda: conn.call("DBSIZE") == 101)
        node.cluster.same_digest()
        conn.call("FLUSHDB")


def commit_pages(c, table, **parameters):
    """The extension commits through each node, and each node then serves its pages."""
    for node in c.nodes:
        with Program(node) as p:
            db = p.connect(uri(nodes="given", **parameters))
            db.script(f"""BEGIN; CREATE TABLE IF NOT EXISTS {table}(n, v UNIQUE);
                WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 200)
                    INSERT INTO {table} SELECT n, randomblob(100 + n) FROM c;
                DELETE FROM {table} WHERE n % 2;
                INSERT INTO hf_commands VALUES (json_array('INCRBYFLOAT', '{table}', 0.1)); COMMIT""")
    for node in c.nodes:
        with Program(node) as p:
            db = p.connect(uri(nodes="given", **parameters))
            assert db.value(f"SELECT count(*) FROM {table}") == 300 and db.value("PRAGMA integrity_check") == "ok"


def test_both_builds_compute_the_same_state():
    c = Cluster(3, extra=["--auto-repair", "no"])  # a repair would hide a difference
    c.node(3).binary = other_build(c)
    with c:
        c.prevent_elections()
        for node in (c.node(1), c.node(3)):  # the leader plans the commands
            if c.leader() is not node:
                c.leader().call("HF.TRANSFER", node.number)
                wait_for("the handover", lambda: c.leader() is node)
            work(node, f"led by {node.number}")
            tenant = Sample(node, f"tenant{node.number}")
            scan_and_expire(node, tenant)
            for reader in c.nodes:
                tenant.check(reader)
            commit_pages(c, f"pages{node.number}")
            commit_pages(c, "pages", tenant=tenant.name)
            c.same_digest()
            node.call("HF.TENANT", "DROP", tenant.name)
        c.same_digest()


def test_a_node_of_the_other_build_joins():
    with Cluster(1, room=1) as c:
        c.node(1).call("SET", "k", "v")
        other = c.add("other", start=False)
        other.binary = other_build(c)
        other.start().wait_ready()
        assert other.call("GET", "k") == b"v"
        c.same_digest()


def test_a_split_moves_a_tenant_from_the_other_build():
    """The child's node restarts with exec, which qemu-user does not emulate."""
    c = Sharded(1, voters=1, room=1)
    c.node(1).binary = other_build(c)
    with c:
        tenant = Sample(c.node(1), name_with_slot(range(SLOTS // 2, SLOTS)))
        assert c.split() == info(c, tenant.name)["shard"]
        for node in c.nodes:
            tenant.check_writable(node)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
