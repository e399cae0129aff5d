#!/usr/bin/env python3
"""Limits on space and rates, HF.SPACE and the lag of groups cover all shards. The tests share one cluster with a node
for each shard, and run in order.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_limits.py [part of a test's name ...]"""
import contextlib
import functools

from harness import SUITE, run_tests, wait_for
from replies import error_if_any
from shards import Sharded, decoded, partition_slot

KB = 1000


@functools.cache
def cluster():
    c = SUITE.enter_context(Sharded(2, voters=1))
    for topic in "spread", "other":
        c.call("HF.TOPIC", "CREATE", topic, "PARTITIONS", 2)
    return c


def node_of(shard):
    return cluster().named("a-1" if shard else "a")


def partition_in(shard, topic):
    return next(p for p in range(2) if partition_slot(topic, p) // 8192 == shard)


def produce(shard, topic, size):
    return node_of(shard).call("HF.PRODUCE", topic, "PARTITION", partition_in(shard, topic), "VALUE", "x" * size)


def space(node, *login):
    conn = node.conn()
    conn.call("HELLO", 3, *login)
    with contextlib.closing(conn):
        return decoded(conn.call("HF.SPACE"))


def limited_bytes(shard, setting):
    return node_of(shard).counter(f'space_limited_bytes{{setting="{setting}"}}')


def fill(shard, name, n, *options):
    """Writes n keys of 10 KB, and returns the first error."""
    conn = node_of(shard).conn()
    with contextlib.closing(conn):
        errors = (error_if_any(conn.call, "SET", f"{{{'ba'[shard]}}}{name}{i}", "x" * 10 * KB, *options)
                  for i in range(n))
        return next(filter(None, errors), "")


def await_sizes(*ranges):
    def sizes():
        return [int(node_of(shard).info("memory")["used_memory"]) // KB for shard in range(2)]
    wait_for(f"sizes of {ranges} KB", lambda: all(low <= kb <= high for kb, (low, high) in zip(sizes(), ranges)))


def test_maxmemory_limits_the_keys_of_all_shards():
    """R550"""
    c = cluster()
    c.call("CONFIG", "SET", "maxmemory", 1000 * KB)
    assert fill(0, "k", 80) == "" and fill(1, "k", 10) == ""
    c.call("CONFIG", "SET", "maxmemory", 850 * KB)
    for shard in range(2):
        wait_for("the refusal", lambda shard=shard: fill(shard, "k", 1).startswith("OOM"))

    c.call("CONFIG", "SET", "maxmemory", 600 * KB, "maxmemory-policy", "allkeys-lru")
    await_sizes((480, 500), (100, 105))
    assert int(node_of(1).info("stats")["evicted_keys"]) == 0
    assert fill(1, "more", 50) == ""
    await_sizes((280, 315), (280, 315))
    c.call("FLUSHALL")


def test_other_shards_make_room_for_one_that_cannot_evict():
    c = cluster()
    c.call("CONFIG", "SET", "maxmemory", 1000 * KB, "maxmemory-policy", "volatile-lru")
    assert fill(0, "k", 90, "EX", 3600) == "" and fill(1, "k", 80) == ""
    await_sizes((170, 200), (800, 820))
    assert fill(1, "more", 40).startswith("OOM")
    c.call("CONFIG", "SET", "maxmemory", 0)
    c.call("FLUSHALL")


def test_the_size_of_a_topic_is_that_of_all_its_partitions():
    c = cluster()
    c.call("CONFIG", "SET", "topic-max-bytes", 100 * KB)
    for shard in range(2):
        produce(shard, "spread", 60 * KB)
    for shard in range(2):
        wait_for("the sum", lambda shard=shard: limited_bytes(shard, "topic-max-bytes") > 120 * KB)
        assert error_if_any(produce, shard, "spread", 1).startswith(
            "NOSPACE topic 'spread' has reached topic-max-bytes")
        produce(shard, "other", 1)

    node_of(1).stop()
    assert error_if_any(produce, 0, "spread", 1).startswith("NOSPACE"), "a shard that is down must still count"
    wait_for("the warning", lambda: any("shard 1 is unreachable" in r for r in space(node_of(0))["refusals"]))
    node_of(1).start()
    wait_for("a new leader to learn the sum", lambda: error_if_any(produce, 1, "spread", 1).startswith("NOSPACE"))

    c.call("HF.TOPIC", "TRIM", "spread", partition_in(0, "spread"), "END")
    wait_for("room in the other shard", lambda: not error_if_any(produce, 1, "spread", 1))
    c.call("CONFIG", "SET", "topic-max-bytes", 0)


def test_the_total_covers_the_topics_of_all_shards():
    c = cluster()
    c.call("CONFIG", "SET", "topic-total-max-bytes", 100 * KB)
    produce(0, "other", 60 * KB)
    for shard in range(2):
        wait_for("the sum", lambda shard=shard: limited_bytes(shard, "topic-total-max-bytes") > 120 * KB)
        assert "topic-total-max-bytes" in error_if_any(produce, shard, "other", 1)
    assert sum("topic-total-max-bytes" in r for r in space(node_of(1))["refusals"]) == 1
    c.call("CONFIG", "SET", "topic-total-max-bytes", 0)
    produce(0, "spread", 30 * KB)


def test_the_tables_of_all_shards_share_their_limit():
    c = cluster()
    names = [c.key_in(shard, "db") for shard in range(2)]

    def insert(shard, size):
        return c.call("SQL.EXEC", "DATABASE", names[shard], f"INSERT INTO t VALUES (zeroblob({size}))")

    c.call("CONFIG", "SET", "sql-max-bytes", 1000 * KB)
    for name in names:
        c.call("SQL.DATABASE", "CREATE", name)
        c.call("SQL.EXEC", "DATABASE", name, "CREATE TABLE t(v)")
    insert(0, 600 * KB)
    wait_for("the sum", lambda: limited_bytes(1, "sql-max-bytes") > 600 * KB)
    assert "sql-max-bytes" in error_if_any(insert, 1, 600 * KB)
    insert(1, 100 * KB)
    c.call("SQL.DATABASE", "DROP", names[0])
    wait_for("room in the other shard", lambda: not error_if_any(insert, 1, 600 * KB))
    c.call("CONFIG", "SET", "sql-max-bytes", 0)


def test_the_report_on_space_adds_up_the_shards():
    c = cluster()
    c.call("ACL", "SETUSER", "reader", "on", ">pw", "~topic:other", "+@all")
    sizes = [[topic, decoded(c.call("HF.TOPIC", "DESCRIBE", topic))] for topic in ("spread", "other")]
    sizes = [[topic, fields[fields.index("bytes") + 1]] for topic, fields in sizes]
    for shard in range(2):
        wait_for("the sizes", lambda shard=shard: space(node_of(shard))["largest-topics"] == sizes)
        report = space(node_of(shard))
        assert report["topics"] == sizes[0][1] + sizes[1][1] and report["sql-databases"] == 2, report
        assert space(node_of(shard), "AUTH", "reader", "pw")["largest-topics"] == sizes[1:]


def test_the_lag_of_a_group_includes_partitions_of_other_shards():
    c = cluster()
    c.call("HF.TOPIC", "CREATE", "lagging", "PARTITIONS", 2)
    groups = ["plain", "{%s}" % c.key_in(1)]
    for shard in 0, 0, 1, 1, 1:
        produce(shard, "lagging", 1)
    for group in groups:
        for partition in range(2):
            c.call("HF.GROUP", "COMMIT", group, "lagging", partition, 1)
    for shard, group in enumerate(groups):
        line = f'holdfast_consumer_group_lag{{group="{group}"}} 3'
        wait_for("the lag", lambda node=node_of(shard), line=line: line in node.http("/metrics")[1].splitlines())
        assert node_of(shard).counter("consumer_groups") == 1


def test_a_users_rate_is_shared_by_all_nodes():
    """The debt lasts for hours, so the speed of the machine does not matter."""
    c = cluster()
    for spender, other in (0, 1), (1, 0):
        c.call("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "byte-rate=1000")
        first, second = (node_of(shard).conn() for shard in (spender, other))
        for conn in first, second:
            conn.call("AUTH", "app", "pw")
        first.call("SET", c.key_in(spender), "x" * 10_000 * KB)
        key, sent = c.key_in(other), []

        def is_throttled(conn=second, node=node_of(other), key=key, sent=sent):
            assert len(sent) < 100, "these requests would reach the limit by themselves"
            sent.append(conn.send("GET", key))
            return node.counter("throttled_clients") == 1

        c.call("DEL", key)
        wait_for("the debt to reach the other node", is_throttled, every=0.1)
        c.call("ACL", "SETUSER", "app", "byte-rate=0")
        assert [second.read() for _ in sent] == [None] * len(sent)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
