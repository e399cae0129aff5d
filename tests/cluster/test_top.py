#!/usr/bin/env python3
"""`holdfast top`, HF.TOP and the metrics name the sources of the load. Most tests share one cluster with two shards,
and run in order. The figures are samples of the last minute, so a test repeats its load until they show it.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_top.py [part of a test's name ...]"""
import contextlib
import functools
import json
import re

from harness import SUITE, ReplyError, at, run_tests, tool, wait_for
from hrana_wire import Stream
from kafka_wire import FETCH, Kafka, batch
from replies import pipeline
from shards import Sharded, decoded, slot_of

COUNT_TO = "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < {}) "
LOOP = "for i = 1, 3e6 do end "


@functools.cache
def cluster():
    """Shard 1 has a learner, to which the node of shard 0 has no link."""
    c = SUITE.enter_context(Sharded(2, voters=1, room=1).with_kafka().with_sql())
    c.assign([c.add_idle("b")], 1)
    c.named("b").wait_ready()
    return c


def login(node, user, *rules):
    node.call("ACL", "SETUSER", user, "on", ">pw", "~*", "+@all", "-@admin", *rules)
    conn = SUITE.enter_context(contextlib.closing(node.conn()))
    conn.call("HELLO", 3, "AUTH", user, "pw")
    return conn


def top(node, *options, code=0):
    status, out, err = tool("top", *at(node), "--json", "--count", 100, *options)
    assert status == code, (out, err)
    return json.loads(out)


def rate(report, kind, name, field):
    return sum(row[field] for row in report[kind] if row["name"] == name)


def until_shown(load, *wanted):
    """Returns a report in which each (kind, name, field) is positive."""
    def attempt():
        load()
        report = top(cluster().named("a"))
        return all(rate(report, *each) > 0 for each in wanted) and report
    return wait_for(f"{wanted} in the report", attempt, every=0.2)


def test_few_large_or_slow_requests_show_among_many_small_ones():
    c = cluster()
    many, large, slow = login(c.named("a"), "many"), login(c.named("b"), "large"), login(c.named("b"), "slow")

    def is_ranked():
        large.call("SET", "blob", "x" * 2000000)
        slow.send("EVAL", LOOP * 5 + "redis.call('INCR', KEYS[1])", 1, "computed")
        pipeline(many, *[("GET", f"cold{i}" if i % 4 else "hot") for i in range(3000)])
        slow.read()
        reports = [top(c.named("a-1"), "--sort", order) for order in ("requests", "bytes", "busy")]
        return [(r["users"][0]["name"], r["keys"][0]["name"]) for r in reports] == [
            ("many", "hot"), ("large", "blob"), ("slow", "computed")]
    wait_for("each user to lead in its quantity", is_ranked)
    assert {row["name"] for row in top(c.named("b"), "--count", 3)["keys"]} == {"hot", "blob", "computed"}


def test_a_forwarded_request_counts_once_and_its_time_where_it_runs():
    c = cluster()
    conn, key = login(c.named("a"), "far"), c.key_in(1)
    until_shown(lambda: conn.call("EVAL_RO", LOOP, 1, key), ("users", "far", "reads"), ("keys", key, "busy"))
    admin = login(c.named("a"), "admin", "+@admin")
    here, there = decoded(admin.call("HF.TOP", 100)), decoded(admin.call("HF.NODE", "1/a-1", "HF.TOP", 100))
    assert rate(here, "keys", key, "busy") == 0 == rate(there, "keys", key, "reads"), (here, there)


def test_sql_counts_for_its_database_and_the_rows_of_hf_commands_for_their_keys():
    c = cluster()
    conn = login(c.named("a"), "tenant")
    c.call("SQL.DATABASE", "CREATE", "acme")
    c.call("HF.TOPIC", "CREATE", "changes", "SET", "placement.tag", "acme")
    insert = "INSERT INTO hf_commands(words, arg1) VALUES (json_array({}), zeroblob(500000))"
    stream = Stream(c.named("a"), "tenant:pw", "/db/acme")

    def load():
        stream.sql(insert.format("'SET', '{acme}:plain'"))
        stream.sql(insert.format("'HF.PRODUCE', 'changes', 'VALUE'"))
        nested = "SQL.EXEC", "DATABASE", "acme", insert.format("'SET', '{acme}:nested'")
        pipeline(conn, ("MULTI",), ("SELECT", 3), ("INCR", "{acme}:n"), nested, ("EXEC",))
    report = until_shown(load, ("keys", "{acme}:plain", "writes"), ("keys", "{acme}:nested", "writes"),
                         ("keys", "{acme}:n", "writes"), ("topics", "changes", "bytes"),
                         ("databases", "acme", "writes"))
    assert {row["name"]: row["database"] for row in report["keys"] if "acme" in row["name"]} == {
        "{acme}:plain": 0, "{acme}:nested": 0, "{acme}:n": 3}
    for kind, name in ("users", "tenant"), ("databases", "acme"):
        assert rate(report, kind, name, "bytes") > rate(report, "keys", "{acme}:plain", "bytes") > 5000, report
    query = COUNT_TO.format(100000) + "SELECT count(*) FROM c"
    until_shown(lambda: conn.call("SQL.QUERY", query), ("databases", "default", "busy"))


def test_each_topic_of_a_kafka_request_has_its_own_bytes():
    c = cluster()
    for topic in "full", "empty":
        c.call("HF.TOPIC", "CREATE", topic, "SET", "placement.tag", c.key_in(0))
    login(c.named("a"), "streamer")
    kafka = Kafka(c.named("a").kafka_port)
    kafka.ask(17, 1, "PLAIN")
    assert kafka.ask(36, 0, b"\0streamer\0pw")[0] == 0

    def load():
        kafka.produce("full", 0, batch([b"x" * 300000]))
        kafka.ask(FETCH, 4, -1, 0, 1, 1 << 20, 0, [(topic, [(0, 0, 1 << 20)]) for topic in ("empty", "full")])
    report = until_shown(load, ("topics", "full", "writes"), ("topics", "empty", "reads"))
    for kind, name in ("users", "streamer"), ("topics", "full"):
        assert rate(report, kind, name, "bytes") > 100 * rate(report, "topics", "empty", "bytes"), report


def test_names_stay_text_and_the_metrics_are_bounded_and_have_no_keys():
    node, key = cluster().named("a"), b"secret\x1b[2J\xff"
    conns = [login(node, f'u"{i}') for i in range(12)]

    def load():
        for conn in conns:
            conn.call("HGET", key, "x" * 400000)
    until_shown(load, ("keys", {"hex": key.hex()}, "bytes"))
    assert r"secret\x1b[2J\xff" in tool("top", *at(node))[1]
    text = node.http("/metrics")[1]
    assert len(re.findall(r"(?m)^holdfast_top_user_bytes{", text)) == 10 and '{user="u%22' in text
    assert f'holdfast_top_slot_bytes{{slot="{slot_of(key)}"}}' in text and "secret%" not in text


def test_malformed_commands_are_counted():
    conn = login(cluster().named("a"), "careless")
    commands = [("HF.FENCED", "lock", 1) * 3000 + ("GET", "k"), ("EVAL", "", 9, "k"), ("SQL.EXEC", "DATABASE"),
                ("HF.FENCED", "lock", 1, "_in", "x", "_exec", 7), ("HF.TXN", 5, "x", "y", "z")]

    def load():
        assert all(isinstance(reply, ReplyError) for reply in pipeline(conn, *commands))
    until_shown(load, ("keys", "lock", "bytes"))


def test_only_administrators_see_the_load():
    node = cluster().named("a")
    commands = [("HF.TOP",), ("HF.TOP", "NODES"), ("HF.NODE", "1/b", "HF.TOP")]
    assert all(str(reply).startswith("NOPERM") for reply in pipeline(login(node, "plain"), *commands))
    code, out, err = tool("top", *at(node), "--user", "plain", "-a", "pw")
    assert (code, out) == (1, "") and "NOPERM" in err, err
    login(node, "watcher", "-@all", "+hf.top")
    assert top(node, "--user", "watcher", "-a", "pw")["ok"]


def test_hf_node_reaches_other_shards():
    conn = login(cluster().named("a"), "admin", "+@admin")
    for name in "1/b", "1/a-1", "0/a":
        assert f"member_name:{name[2:]}\r" in decoded(conn.call("HF.NODE", name, "INFO"))
    for reply in pipeline(conn, *[("HF.NODE", name, "INFO") for name in ("b", "0/b", "2/a", "-1/a", "1/", "/", "")]):
        assert "no member" in str(reply), reply
    assert "not a status command" in str(pipeline(conn, ("HF.NODE", "1/b", "DBSIZE"))[0])


def test_a_shard_without_a_leader_is_included_except_for_its_dead_node():
    c = cluster()
    c.named("a-1").stop()
    results = {node["name"]: node["result"] for node in top(c.named("a"), code=1)["nodes"]}
    assert results == {"a": "ok", "a-1": "unreachable", "b": "ok"}
    assert "node a-1 is not included" in tool("top", *at(c.named("b")))[1]


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
