#!/usr/bin/env python3
"""Background duties visit only what has changed or is due, and miss nothing.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_quiet.py [part of a test's name ...]"""
import functools

from harness import PATIENCE, SUITE, Cluster, run_tests, wait_for
from kafka_clients import Login
from replies import as_map
from shards import Sharded

N = 600  # more than one step of a scan
LIST_GROUPS = 16


@functools.cache
def crowded():
    """A node with quiet topics, groups and SQL databases, which it has found by its scans."""
    c = SUITE.enter_context(Cluster(1).with_kafka())
    node = c.leader()
    conn = node.conn()
    for i in range(N):
        conn.send("HF.PRODUCE", f"t{i}", "VALUE", "v")
        conn.send("HF.GROUP", "COMMIT", f"g{i}", f"t{i}", 0, 0)
        conn.send("SQL.DATABASE", "CREATE", f"d{i}")
    for _ in range(3 * N):
        conn.read()
    node.stop()
    node.start()
    c.leader()
    scanned = {"retention": 2 * N, "compaction": N, "groups": N, "lags": N, "sizes": N, "databases": N}
    wait_for("the scans", lambda: all(visits(node).get(duty, 0) >= n for duty, n in scanned.items()))
    return node


def series(node, name):
    lines = node.http("/metrics")[1].splitlines()
    return {line.split('"')[1]: int(line.split()[-1]) for line in lines if line.startswith(f"holdfast_{name}{{")}


def visits(node):
    return series(node, "duty_visits_total")


def first_offset(node, topic):
    return as_map(node.call("HF.TOPIC", "OFFSETS", topic)[0])["first"]


def test_changes_cause_no_visits_of_quiet_data():
    node = crowded()
    wait_for("the lags", lambda: series(node, "consumer_group_lag") == {f"g{i}": 1 for i in range(N)})
    before = visits(node)
    node.call("HF.PRODUCE", "t1", "VALUE", "v")
    node.call("HF.GROUP", "COMMIT", "g2", "t2", 0, 1)
    node.call("HF.GROUP", "DELETE", "g3")
    node.call("HF.TOPIC", "DELETE", "t4")
    node.call("HF.TOPIC", "CREATE", "brief", "SET", "retention.ms", 2000)
    node.call("HF.PRODUCE", "brief", "VALUE", "v" * 1000)
    node.call("SQL.EXEC", "DATABASE", "d599", "CREATE TABLE t (a)")
    wait_for("the database", lambda: series(node, "space_sql_database_bytes").get("d599"), every=0.1)
    node.call("SQL.DATABASE", "DROP", "d599")
    wait_for("retention", lambda: first_offset(node, "brief") == 1, every=0.1)
    wait_for("the lags", lambda: [series(node, "consumer_group_lag").get(f"g{i}") for i in range(5)]
             == [1, 2, 0, None, 0], every=0.2)
    wait_for("the sizes", lambda: next(iter(series(node, "space_topic_bytes")), None) == "t1"
             and "d599" not in series(node, "space_sql_database_bytes"), every=0.1)
    assert sum(visits(node).values()) - sum(before.values()) < N / 4, (before, visits(node))


def test_another_database_takes_the_place_of_one_of_the_largest():
    node, names = crowded(), [f"a{i:04}".encode() for i in range(1001)]
    conn = node.conn()

    def largest():
        return [name for name, _ in as_map(conn.call("HF.SPACE", 1000))["largest-sql-databases"]]

    conn.raw(b"".join(conn.encode("SQL.DATABASE", "CREATE", name) for name in names))
    for _ in names:
        conn.read()
    wait_for("the new databases", lambda: largest() == names[:-1], every=0.2)
    conn.call("SQL.DATABASE", "DROP", names[0])
    wait_for("the next database", lambda: largest() == names[1:], patience=2 * PATIENCE, every=0.2)


def test_r639_lists_have_exactly_what_the_permissions_match():
    node = crowded()

    def listed(*patterns):
        rules = [f"~{kind}:{pattern.replace('@', kind[0])}" for kind in ("topic", "group") for pattern in patterns]
        node.call("ACL", "SETUSER", "u", "reset", "on", ">pw", "+@all", *rules)
        kafka = Login(node, "PLAIN").enter("u", "pw")
        topics, groups = list(kafka.metadata()[2]), [group for group, _ in kafka.ask(LIST_GROUPS, 0)[1]]
        assert [name[1:] for name in topics] == [name[1:] for name in groups]
        conn = node.conn()
        conn.call("AUTH", "u", "pw")
        assert [name.decode() for name in conn.call("HF.TOPIC", "LIST")] == topics
        return " ".join(name[1:] for name in topics)

    assert listed() == ""
    assert listed("@7", "@10", "@absent", "@/", "@" * 2000) == "10 7"
    assert "names" not in visits(node)
    assert listed("@5?1", "@511") == "501 511 521 531 541 551 561 571 581 591"
    wait_for("the names", lambda: visits(node).get("names", 0) > 2 * N - 2)
    assert listed("@5[12]1", "@511", "@\\77") == "511 521 77"
    assert listed("*599") == "599"
    for _ in range(3):
        node.call("HF.PRODUCE", "t77x", "VALUE", "v")
        node.call("HF.GROUP", "COMMIT", "g77x", "t77x", 0, 0)
        assert listed("@77*") == "77 77x"
        node.call("HF.GROUP", "DELETE", "g77x")
        node.call("HF.TOPIC", "DELETE", "t77x")
        assert listed("@77*") == "77"


def test_a_lower_default_retention_reaches_a_quiet_topic():
    node = crowded()
    node.call("CONFIG", "SET", "topic-retention-ms", 1)
    node.call("HF.TOPIC", "CREATE", "inherits")
    node.call("HF.TOPIC", "CREATE", "own", "SET", "retention.ms", 1500)
    node.call("CONFIG", "SET", "topic-retention-ms", -1)
    for topic in "inherits", "own":
        node.call("HF.PRODUCE", topic, "VALUE", "v")
    wait_for("the visits", lambda: first_offset(node, "own") == 1, every=0.1)
    assert first_offset(node, "inherits") == 0
    node.call("CONFIG", "SET", "topic-retention-ms", 1)
    wait_for("retention", lambda: first_offset(node, "inherits") == 1, every=0.1)


def test_a_group_is_visited_only_if_its_topic_changes_in_another_shard():
    with Sharded(2, voters=1) as c:
        home, other = c.named("a"), c.named("a-1")
        groups = [f"{{{c.key_in(0)}}}{i}" for i in range(50)]
        for topic in "quiet", "busy":
            c.call("HF.TOPIC", "CREATE", topic, "SET", "placement.tag", c.key_in(1))
        for group in groups:
            home.call("HF.GROUP", "COMMIT", group, "busy" if group == groups[0] else "quiet", 0, 0)

        def visits_for_an_append():
            before, (_, offset) = visits(home)["lags"], other.call("HF.PRODUCE", "busy", "VALUE", "v")
            wait_for("the lag", lambda: series(home, "consumer_group_lag").get(groups[0]) == offset + 1,
                     2 * PATIENCE, every=0.2)
            return visits(home)["lags"] - before

        wait_for("an append that causes few visits", lambda: visits_for_an_append() < 10, 6 * PATIENCE)
        other.call("HF.PRODUCE", "quiet", "VALUE", "v")
        other.kill()  # before it has reported the change
        other.start()
        wait_for("the lag", lambda: series(home, "consumer_group_lag").get(groups[1]) == 1, 2 * PATIENCE, every=0.2)


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
