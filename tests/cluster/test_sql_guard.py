#!/usr/bin/env python3
"""Permissions on SQL tables, their audit log, and a cluster whose members have different versions of SQLite.

NEWER_SQLITE is the path of a libsqlite3.so.0 that is newer than the system's."""
import json
import os
import resource
import urllib.request

from harness import PATIENCE, Cluster, ReplyError, Skip, run_tests, wait_for
from replies import error_of, new_user, rows

# RAISE with an expression needs SQLite 3.47.
NEW_SYNTAX = "CREATE TRIGGER modern AFTER DELETE ON t BEGIN SELECT RAISE(ABORT, 'row ' || old.x); END"


def over_http(node, user, *requests):
    """Returns the error code of each request, or None."""
    request = urllib.request.Request(f"http://127.0.0.1:{node.sql_port}/v2/pipeline",
                                     json.dumps({"requests": requests}).encode(),
                                     {"Authorization": f"Bearer {user}:password", "Content-Type": "application/json"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE) as response:
        return [result.get("error", {}).get("code") for result in json.load(response)["results"]]


def execute(sql):
    return {"type": "execute", "stmt": {"sql": sql}}


def test_permissions_and_audit_log():
    c = Cluster(2).with_sql()
    for node in c.nodes:
        node.extra += ["--audit-log", os.path.join(c.dir, f"audit{node.number}")]
    with c:
        follower = c.followers()[0]
        admin = follower.conn()
        admin.call("SQL.EXEC", "CREATE TABLE Orders (item TEXT DEFAULT 'private')")
        admin.call("SQL.EXEC", "CREATE TABLE salaries (amount)")
        assert admin.call("SQL.EXEC", "PRAGMA journal_mode = WAL")[3] == [[b"delete"]]

        keys_only = new_user(admin, follower, "keys", "~shop:*", "+@all")
        assert error_of(keys_only, "SQL.QUERY", "SELECT * FROM orders") == 'SQLITE_AUTH no permission to read "Orders"'
        assert "change the schema" in error_of(keys_only, "SQL.EXEC", "CREATE TABLE shop (a)")

        shop = new_user(admin, follower, "shop", "~table:orders", "+@read", "+@write", "+@transaction")
        insert = "INSERT INTO orders VALUES ('private')"
        shop.call("SQL.EXEC", insert)
        assert rows(shop, "SELECT count(*) FROM orders") == [[1]]
        assert "change the schema" in error_of(shop, "SQL.EXEC", "DROP TABLE orders")
        assert "salaries" in error_of(shop, "SQL.EXEC", "INSERT INTO orders SELECT * FROM salaries")
        assert "NOPERM" in error_of(shop, "SQL.EXEC",
                                    "INSERT INTO hf_commands(words) VALUES (json_array('SET', 'k', 1))")
        assert "ATTACH" in error_of(admin, "SQL.EXEC", "ATTACH ':memory:' AS private")

        admin.call("ACL", "SETUSER", "shop", "resetkeys", "%R~table:orders", "~table:shop_*", "~schema:shop_*")
        assert error_of(shop, "SQL.EXEC", insert) == 'SQLITE_AUTH no permission to write to "Orders"'
        new_user(admin, follower, "reports", "%R~table:*", "+@read")
        assert over_http(follower, "reports", execute("SELECT * FROM salaries"), execute("DELETE FROM orders")) == [
            None, "SQLITE_AUTH"]
        script = "CREATE VIEW shop_view AS SELECT 'private; DROP TABLE x'; DROP VIEW shop_view"
        assert over_http(follower, "shop", {"type": "sequence", "sql": script}) == [None]
        shop.call("MULTI")
        shop.call("SQL.EXEC", "CREATE TABLE shop_a AS SELECT * FROM orders")
        shop.call("SQL.EXEC", "ALTER TABLE shop_a RENAME TO shop_b")
        shop.call("EXEC")
        assert rows(shop, "SELECT * FROM shop_b") == [[b"private"]]

        def events():
            with open(os.path.join(c.dir, f"audit{follower.number}"), encoding="utf-8") as log:
                text = log.read()
            return "shop_b" in text and text.endswith("\n") and text
        text = wait_for("the audit log", events)
        assert "private" not in text
        seen = [(e["event"], e.get("user"), e.get("reason"), e.get("objects"), e["result"])
                for e in map(json.loads, text.splitlines())]
        for event in [("schema", "default", "create table", ["Orders"], "ok"),
                      ("denied", "keys", "table", ["Orders"], "refused"),
                      ("denied", "shop", "table", ["salaries"], "refused"),
                      ("denied", "reports", "table", ["Orders"], "refused"),
                      ("schema", "shop", "drop view", ["shop_view"], "ok"),
                      ("schema", "shop", "alter table", ["shop_a", "shop_b"], "ok")]:
            assert event in seen, (event, seen)
        assert sum(e[0] == "schema" for e in seen) == 6, seen


def test_indexes_and_triggers_cannot_take_the_names_of_other_users():
    with Cluster(1) as c:
        node = c.node(1)
        new_user(node, node, "migrations", "~table:*", "~schema:*", "+@all")
        app = new_user(node, node, "app", "~table:own", "~schema:own", "~schema:orders_old", "+@all")
        shop = new_user(node, node, "shop", "~table:orders", "~schema:orders", "+@all")
        app.call("SQL.EXEC", "CREATE TABLE own (a UNIQUE)")
        for name in "orders", "Orders_item_key":
            for sql in f"CREATE INDEX {name} ON own (a)", f"CREATE TRIGGER {name} DELETE ON own BEGIN SELECT 1; END":
                assert error_of(app, "SQL.EXEC", sql).endswith("is reserved for the tables of another user")
        assert "no permission" in error_of(app, "SQL.EXEC", "CREATE VIEW orders AS SELECT 1")
        for name in "i", "own_a", "idx_orders", "orders_old_a":
            app.call("SQL.EXEC", f"CREATE INDEX {name} ON own (a)")
        shop.call("SQL.EXEC", "CREATE TABLE orders (item)")
        shop.call("SQL.EXEC", "CREATE INDEX orders_item_key ON orders (item)")
        node.call("ACL", "DELUSER", "shop")
        app.call("SQL.EXEC", "CREATE INDEX orders_a ON own (a)")


def test_a_deep_full_text_query_does_not_overflow_the_stack():
    """With the usual stack of 8 MiB it takes 100,000 terms, which is slow."""
    usual = resource.getrlimit(resource.RLIMIT_STACK)
    resource.setrlimit(resource.RLIMIT_STACK, (1 << 20, usual[1]))
    with Cluster(1) as c:
        resource.setrlimit(resource.RLIMIT_STACK, usual)
        node = c.node(1)
        node.call("SQL.EXEC", "CREATE VIRTUAL TABLE f USING fts5(body)")
        node.call("SQL.EXEC", "INSERT INTO f VALUES ('a')")
        assert error_of(node, "SQL.QUERY", "SELECT * FROM f(?)", "a" + " NOT b" * 20_000).startswith("SQLITE_")
        assert rows(node, "SELECT * FROM f('a NOT b')") == [[b"a"]]


def lead(c, node):
    if c.leader() is not node:
        c.leader().call("HF.TRANSFER", node.number)
    wait_for("the new leader", lambda: c.leader() is node)


def version(node):
    return tuple(map(int, rows(node, "SELECT sqlite_version()")[0][0].split(b".")))


def test_members_with_different_versions_of_sqlite():
    if not os.environ.get("NEWER_SQLITE"):
        raise Skip("NEWER_SQLITE is not set")
    c = Cluster(3)
    old, new, other = c.nodes
    for node in new, other:
        node.env = {"LD_LIBRARY_PATH": os.path.dirname(os.environ["NEWER_SQLITE"])}
    with c:
        if not version(old) < (3, 47) <= version(new):
            raise Skip("the two versions of SQLite have the same syntax")

        # Either version writes, and all members have the same pages, although the versions compute different values.
        lead(c, new)
        new.call("SQL.EXEC", "CREATE TABLE t (x INTEGER PRIMARY KEY, y UNIQUE)")
        new.call("SQL.EXEC", "CREATE VIRTUAL TABLE f USING fts5(body)")
        for node in new, old, new:
            lead(c, node)
            node.call("SQL.EXEC", "INSERT INTO t (y) VALUES (round(2.675, 2) || ' ' || random())")
            node.call("SQL.EXEC", "INSERT INTO f VALUES ('SQLite ' || sqlite_version())")
        for node in c.nodes:
            assert rows(node, "SELECT * FROM t") == rows(old, "SELECT * FROM t")
            assert rows(node, "SELECT count(*) FROM f('sqlite')") == [[3]]
            assert rows(node, "PRAGMA integrity_check") == [[b"ok"]]
            assert "TYPES tiiit " in error_of(node, "SQL.QUERY", "SELECT max(x, ? + 1, ?) FROM t WHERE y IN (?) "
                                              "GROUP BY x HAVING count(*) > ? LIMIT ?", 1, 2, 3, 4, 5)
        c.same_digest()

        # The oldest member checks a new schema. While it is down, only rows can change.
        assert "cannot read the new schema" in error_of(old, "SQL.EXEC", NEW_SYNTAX)
        assert "cannot read the new schema" in error_of(new, "HF.TXN", "THEN", 1, 2, "SQL.EXEC", NEW_SYNTAX)
        assert rows(old, "SELECT count(*) FROM sqlite_master WHERE name = 'modern'") == [[0]]
        old.kill()
        assert "member 1 has the oldest SQLite" in error_of(new, "SQL.EXEC", NEW_SYNTAX)
        new.call("SQL.EXEC", "INSERT INTO t (y) VALUES (4)")

        # Members that have restarted do not know its version. It then forwards queries, and does not remain the leader.
        for node in new, other:
            node.kill()
            node.start()
        c.leader().call("SQL.EXEC", NEW_SYNTAX)
        old.start().wait_ready()
        assert rows(old, "SELECT count(*) FROM t") == [[4]]
        lead(c, old)
        old.call("SQL.EXEC", "INSERT INTO t (y) VALUES (5)")
        assert c.leader() is not old
        lead(c, old)
        wait_for("a leader that can read", lambda: can_count(old))
        assert c.leader() is not old
        c.same_digest()


def can_count(node):
    try:
        return rows(node, "SELECT count(*) FROM t") == [[5]]
    except ReplyError as e:
        assert "cannot read the schema" in str(e), e
        return False


if __name__ == "__main__":
    run_tests([test_permissions_and_audit_log, test_indexes_and_triggers_cannot_take_the_names_of_other_users,
               test_a_deep_full_text_query_does_not_overflow_the_stack,
               test_members_with_different_versions_of_sqlite])
