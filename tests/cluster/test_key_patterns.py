#!/usr/bin/env python3
"""A key pattern reaches tables, topics and other objects only if it is `*` or spells out their prefix.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_key_patterns.py [part of a test's name ...]"""
import re

from harness import HOLDFASTD, Cluster, at, run_tests, tool, wait_for
from kafka_clients import MECHANISMS, Login
from releases import LAST_LEVEL, finalize, level, old_server
from replies import connect_as, error_if_any, new_user

METADATA, DESCRIBE_ACLS, DELETE_ACLS, ANY, TOPIC = 3, 29, 31, 1, 2
PRODUCE = "HF.PRODUCE", "cache", "VALUE", "v"
SCRIPT = "EVAL", "redis.call('HF.PRODUCE', 'cache', 'VALUE', 'v')", 0
TRIGGER = "SQL.EXEC", "INSERT INTO events VALUES (1)"
USES = {
    "table": ("SQL.QUERY", "SELECT * FROM cache"),
    "schema": ("SQL.EXEC", "ANALYZE cache"),
    "pages": ("SQL.EXPORT", 1),
    "database": ("SQL.DATABASE", "ALTER", "cache", "MAXBYTES", 0),
    "in-database": ("SQL.QUERY", "DATABASE", "cache", "SELECT * FROM cache"),
    "topic": PRODUCE,
    "script": SCRIPT,
    "group": ("HF.GROUP", "OFFSETS", "cache"),
}
TOPICS = {"topic", "script", "listed", "dryrun", "kafka", "acl"}


def prepare(node):
    node.call("HF.TOPIC", "CREATE", "cache")
    node.call("SQL.DATABASE", "CREATE", "cache")
    for place in (), ("DATABASE", "cache"):
        node.call("SQL.EXEC", *place, "CREATE TABLE cache(n)")


def acls_of(name):
    return TOPIC, None, ANY, f"User:{name}", None, ANY, ANY


def is_allowed(conn, words):
    error = error_if_any(conn.call, *words)
    assert not error or re.search("NOPERM|SQLITE_AUTH", error), (words, error)
    return not error


class User:
    """Its connections stay open while its permissions change."""

    def __init__(self, node, name):
        self.node, self.name = node, name
        self.conn = connect_as(node, name, "password")
        self.kafka = Login(node, MECHANISMS[0]).enter(name, "password")
        self.admin = Login(node, MECHANISMS[0]).enter("admin", "password")

    def reached(self):
        found = {kind: is_allowed(self.conn, words) for kind, words in USES.items()}
        found["listed"] = bool(self.conn.call("HF.TOPIC", "LIST"))
        found["dryrun"] = self.node.call("ACL", "DRYRUN", self.name, *PRODUCE) == "OK"
        found["kafka"] = bool(self.kafka.ask(METADATA, 1, None)[-1])
        found["acl"] = bool(self.admin.ask(DESCRIBE_ACLS, 3, *acls_of(self.name))[3])
        return {kind for kind, is_reached in found.items() if is_reached}


def test_only_patterns_with_the_prefix_reach_objects():
    with Cluster(1).with_kafka() as c:
        node = c.node(1)
        prepare(node)
        for name in "admin", "u":
            new_user(node, node, name, "~*", "+@all")
        user, everything = User(node, "u"), set(USES) | TOPICS
        for patterns, expected in [
                ("~*", everything), ("%R~* %W~*", everything),
                ("~t* ~s* ~d* ~g* ~{* ~**", set()), ("~*:cache ~*:* ~*:database", set()),
                ("~table* ~topic* ~t?pic:* ~[t]able:* ~TOPIC:* ~{cache}* ~{cache}?*", set()),
                ("~topic:c*", TOPICS), ("~group:*", {"group"}), ("~database:c?che", {"database"}),
                ("~TABLE:C*", {"table"}), ("~table:* ~schema:*", {"table", "schema", "pages"}),
                ("~{cache}:*", {"in-database"}), ("~{c*}:database ~{*}:table:CACHE", {"in-database"}),
                ("~{CACHE}:*", set()), ("~{cache}:database ~*:table:cache", set())]:
            node.call("ACL", "SETUSER", "u", "resetkeys", *patterns.split())
            assert user.reached() == expected, patterns

        node.call("ACL", "SETUSER", "u", "resetkeys", "~{*}:database", "~{*}:table:*")
        assert not is_allowed(user.conn, ("SQL.EXEC", "DATABASE", "cache", 'CREATE TABLE "a}:table:b"(n)'))


def test_keys_with_such_names_match_as_in_redis():
    with Cluster(1) as c:
        conn = new_user(c.node(1), c.node(1), "u", "~t*", "~{acme}*", "+@all")
        for key in "topic:x", "table:x", "{acme}:database":
            conn.call("WATCH", key)
            conn.call("MULTI")
            conn.call("SET", key, 1)
            assert conn.call("EXEC") == ["OK"]
            assert conn.call("EVAL", "return redis.call('GET', KEYS[1])", 1, key) == b"1"
        conn.call("RPUSH", "todo", "x")
        assert conn.call("SORT", "todo", "BY", "nosort", "GET", "topic:*") == [b"1"]


def losses(node):
    """What `holdfast upgrade finalize` reports before it asks. Without a terminal, it then fails."""
    code, _, errors = tool("upgrade", "finalize", *at(node))
    assert code != 0 and level(node) == LAST_LEVEL and "first add a pattern" in errors, errors
    return set(re.findall(r"pattern (\S+) of user (\S+) will no longer reach (.*)", errors))


def test_the_rule_begins_when_the_upgrade_is_finalized():
    c = Cluster(1).with_kafka()
    node = c.node(1)
    c.binary = node.binary = old_server()
    with c:
        wait_for("the level of the release", lambda: level(node) == LAST_LEVEL)
        prepare(node)
        node.call("SQL.EXEC", "CREATE TABLE events(n)")
        node.call("SQL.EXEC", "CREATE TRIGGER publish AFTER INSERT ON events BEGIN INSERT INTO hf_commands(words) "
                              "VALUES (json_array('HF.PRODUCE', 'cache', 'VALUE', 'v')); END")
        for name, rules in {"admin": "~* +@all", "old": "~t* ~{cache}* ~table:events ~table:hf_commands +@all",
                            "keys": "~t* +get", "tags": "~{user}.* ~t:* ~{acme}:* +@all", "reader": "%R~s* +@all",
                            "ready": "~g* ~group:* ~{a}* ~{a}:* +@all", "wide": "~*:cache +sql.query"}.items():
            new_user(node, node, name, *rules.split())
        assert node.stop() == 0
        node.binary = HOLDFASTD
        node.start().wait_ready()

        user = User(node, "old")
        assert user.reached() == TOPICS | {"table", "pages", "in-database"} and is_allowed(user.conn, TRIGGER)
        assert user.admin.ask(DELETE_ACLS, 3, [acls_of("old")])[1][0][2]
        assert losses(node) == {("~t*", "old", "table: topic: txn:"), ("~{cache}*", "old", "{cache}:"),
                                ("~*:cache", "wide", "table: {DATABASE}:")}
        finalize([node])
        assert user.reached() == set() and not is_allowed(user.conn, TRIGGER)
        assert not user.admin.ask(DELETE_ACLS, 3, [acls_of("old")])[1][0][2]
        user.conn.call("SET", "topic:cache", 1)

        node.kill()
        node.start().wait_ready()
        assert User(node, "old").reached() == set()
        assert node.call(*PRODUCE)[1] == 3, "the log has the records of the command, the script and the trigger"


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
