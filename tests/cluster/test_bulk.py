#!/usr/bin/env python3
"""Commands that choose their algorithm by the sizes: differences, removals of ranges, and copies of collections."""
import random

from harness import Cluster, run_tests, same_digest
from tenants import create, info, login


def add(conn, key, members):
    if members:
        conn.call("SADD", key, *members)


def test_differences_of_any_sizes():
    rng = random.Random(1)
    with Cluster(1) as c:
        conn = c.leader().conn()
        sets = {f"s{i}": {b"%d" % n for n in rng.sample(range(12000), size)}
                for i, size in enumerate([700, 9000, 9000, 600, 0, *(rng.randrange(6) for _ in range(300))])}
        for key, members in sets.items():
            add(conn, key, members)
        order = conn.call("SMEMBERS", "s0")
        conn.call("ZUNIONSTORE", "z", 1, "s0", "WEIGHTS", 3)
        for n in (0, 1, 5, 40, 300, 300, 300):
            others = [*rng.choices(list(sets)[4:], k=n), *rng.sample(list(sets)[1:4], rng.randrange(4))]
            rng.shuffle(others)
            left = sets["s0"].difference(*(sets[key] for key in others))
            assert conn.call("SDIFF", "s0", *others) == [member for member in order if member in left]
            assert conn.call("ZDIFFSTORE", "to", 1 + len(others), "z", *others) == len(left)
            assert conn.call("ZRANGEBYSCORE", "to", 3, 3) == sorted(left)
            assert conn.call("SDIFFSTORE", "to", "s0", *others, "s0") == 0


def steps_of(node, *command):
    before = node.counter("work_steps_total")
    node.call(*command)
    return node.counter("work_steps_total") - before


def test_the_work_is_linear():
    n = 10000
    with Cluster(1) as c:
        node = c.leader()
        add(node, "large", range(n))
        node.call("EVAL", "for i = 1, 2000 do redis.call('SADD', i, 'x' .. i) end", 0)
        for command in (("SDIFFSTORE", "to"), ("ZDIFFSTORE", "z", 2001), ("SINTERSTORE", "none")):
            assert steps_of(node, *command, "large", *range(1, 2001)) < 500 * n, command
        assert steps_of(node, "COPY", "z", "y") < 30 * n
        assert steps_of(node, "ZREMRANGEBYRANK", "y", 1, -2) < 30 * n


def test_ranges_and_copies_in_a_tenant():
    with Cluster(3) as c:
        node = c.leader()
        create(node, "acme")
        conn = login(node, "acme")
        members = [b"%05d" % i + b"x" * (1200 if i % 500 == 0 else 0) for i in range(6000)]
        conn.call("ZADD", "z", *(word for i, member in enumerate(members) for word in (i // 10, member)))
        conn.call("EXPIRE", "z", 9000)
        before = info(node, "acme")["bytes"]
        assert conn.call("COPY", "z", "y") == 1 and conn.call("COPY", "z", "z", "DB", 1) == 1
        assert info(node, "acme")["bytes"] == 3 * before and conn.call("TTL", "y") > 0
        assert conn.call("ZREMRANGEBYSCORE", "y", "(99", 299) == 2000
        assert conn.call("ZREMRANGEBYRANK", "y", 495, 514) == 20
        left = members[:495] + members[515:1000] + members[3000:]
        assert conn.call("ZPOPMIN", "y", 100)[::2] == left[:100]
        assert conn.call("ZPOPMAX", "y", 1000)[::2] == left[:-1001:-1]
        assert conn.call("ZRANGE", "y", 0, -1) == left[100:-1000]
        assert conn.call("ZMSCORE", "y", *members).count(None) == len(members) - len(left) + 1100
        assert len(conn.call("ZPOPMIN", "y", 9000)) == 2 * (len(left) - 1100) and conn.call("EXISTS", "y") == 0
        assert conn.call("ZRANGE", "z", 0, -1) == members and info(node, "acme")["bytes"] == 2 * before
        same_digest(c.nodes)


if __name__ == "__main__":
    run_tests([test_differences_of_any_sizes, test_the_work_is_linear, test_ranges_and_copies_in_a_tenant])
