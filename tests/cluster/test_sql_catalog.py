#!/usr/bin/env python3
"""SQL.DATABASE on real processes: the catalog, permissions, size limits and copies, with failovers, a lagging member
and a backup.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_catalog.py [part of a test's name ...]"""
import json
import os
import shutil
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from harness import Cluster, Node, at, need_crash_points, run_tests, shared, tool, wait_for
from node_files import generation
from operations import SMALL, cut_journals
from replies import as_map, error_of, execute_in, new_user, outcome, pipeline, write_all

NUMBERS = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {}) "
GROW = "INSERT INTO t(data) VALUES (randomblob(3000))"


def manage(conn, *words):
    return outcome(conn, "SQL.DATABASE", *words)


def query(conn, database, statement):
    return conn.call("SQL.QUERY", "DATABASE", database, statement)[3]


def create(conn, name, n_rows, *options):
    """Each row fills a page."""
    assert manage(conn, "CREATE", name, *options) == "OK"
    execute_in(conn, name, "CREATE TABLE t(id INTEGER PRIMARY KEY, n DEFAULT 0, data)")
    execute_in(conn, name, NUMBERS.format(n_rows) + "INSERT INTO t(data) SELECT randomblob(3000) FROM n")


def listing(conn, *options):
    found, after = [], []
    while True:
        following, page = conn.call("SQL.DATABASE", "LIST", *options, *after)
        found += map(as_map, page)
        if following is None:
            return {db["name"]: db for db in found} if len({db["name"] for db in found}) == len(found) else found
        after = ["AFTER", following]


def drop_all(conn):
    drops = [["SQL.DATABASE", "DROP", name] for name in listing(conn) if name != "default"]
    assert pipeline(conn, *drops) == ["OK"] * len(drops)


def grow_until_refused(conn, database):
    for _ in range(200):
        reply = outcome(conn, "SQL.EXEC", "DATABASE", database, GROW)
        if isinstance(reply, str):
            return reply
    raise AssertionError("the database has no limit")


def test_databases_are_created_listed_and_dropped():
    with shared(1) as c, closing(c.leader().conn()) as conn:
        names = [f"t-{i}" for i in range(300)] + ["T-1", "a" * 128, "0._-"]
        write_all(c.leader(), (("SQL.DATABASE", "CREATE", name) for name in names))
        assert list(listing(conn, "COUNT", 7)) == sorted(names + ["default"])
        assert list(listing(conn, "MATCH", "t-2?", "COUNT", 3)) == [f"t-{i}" for i in range(20, 30)]
        assert list(listing(conn, "MATCH", "*-1")) == ["T-1", "t-1"]
        assert list(listing(conn, "MATCH", "t-1")) == ["t-1"] and list(listing(conn, "MATCH", "d*")) == ["default"]
        assert listing(conn, "MATCH", "") == listing(conn, "AFTER", "u") == {}
        for name in "t-1", "default":
            assert manage(conn, "CREATE", name).startswith("EXISTS")
        for name in "", "a" * 129, "a b", "é", "{a}", ".a", b"a\0":
            assert manage(conn, "CREATE", name).startswith("ERR the name of an SQL database")
        for words in "DROP x", "ALTER x MAXBYTES 1", "CREATE y FROM x", "CREATE x FROM x":
            assert manage(conn, *words.split()) == "NODATABASE there is no SQL database 'x'"
        assert "EXECABORT" in str(pipeline(conn, ["MULTI"], ["SQL.DATABASE", "DROP", "t-1"], ["EXEC"])[2])
        assert error_of(conn, "EVAL", "return redis.call('SQL.DATABASE', 'DROP', 't-1')", 0).startswith("ERR")

        execute_in(conn, "t-1", "CREATE TABLE t(a)")
        conn.call("FLUSHALL")
        assert listing(conn)["t-1"] == {"name": "t-1", "bytes": 8192, "max-bytes": 0}
        assert manage(conn, "DROP", "t-1") == manage(conn, "CREATE", "t-1") == "OK"
        assert query(conn, "t-1", "SELECT * FROM sqlite_schema") == []
        assert c.leader().info("sql")["sql_databases"] == str(len(names) + 1)
        drop_all(conn)


def test_a_tenant_manages_no_database():
    with shared(1) as c, closing(c.leader().conn()) as admin:
        create(admin, "acme", 1, "MAXBYTES", "1mb")
        create(admin, "other", 2)
        tenant = new_user(admin, c.leader(), "tenant", "+@all", "~{acme}:*")
        for words in "CREATE new", "DROP other", "DROP acme", "ALTER acme MAXBYTES 0", "LIST", "LIST MATCH other":
            assert manage(tenant, *words.split()).startswith("NOPERM"), words
        assert error_of(tenant, "SQL.IMPORT", "PAGES", 1, 1, "", "DATABASE", "other").startswith("NOPERM")
        assert error_of(tenant, "SQL.IMPORT", "PAGES", 1, 1, "").startswith("NOPERM")
        assert tenant.call("SQL.IMPORT", "PAGES", 1, 1, "", "DATABASE", "acme") == "OK"
        wait_for("the sizes", lambda: len(as_map(admin.call("HF.SPACE"))["largest-sql-databases"]) == 3)
        assert [name for name, _ in as_map(tenant.call("HF.SPACE"))["largest-sql-databases"]] == [b"acme"]

        writer = new_user(admin, c.leader(), "writer", "+@read", "+@write", "~*")
        assert manage(writer, "DROP", "acme").startswith("NOPERM")

        copier = new_user(admin, c.leader(), "copier", "+sql.database", "~database:test-*", "%R~{acme}:*",
                          "%R~{other}:database", "%R~{other}:table:t")
        assert manage(copier, "CREATE", "test-1", "FROM", "acme") == "OK"
        for source in "other", "default":
            assert manage(copier, "CREATE", "test-2", "FROM", source).startswith("NOPERM")
        assert list(listing(copier, "MATCH", "test-*")) == ["test-1"]
        assert manage(copier, "LIST", "MATCH", "te*").startswith("NOPERM")
        admin.call("ACL", "DELUSER", "tenant", "writer", "copier")
        drop_all(admin)


def test_size_limits_and_a_full_disk():
    with Cluster(1) as c, closing(c.leader().conn()) as conn:
        node = c.leader()
        create(conn, "small", 1, "MAXBYTES", "100kb")
        create(conn, "free", 50)
        assert grow_until_refused(conn, "small").startswith("SQLITE_FULL the database cannot grow beyond its MAXBYTES")
        assert listing(conn)["small"] == {"name": "small", "bytes": 102400, "max-bytes": 102400}
        execute_in(conn, "free", GROW)
        series = 'holdfast_space_sql_database_bytes{database="small"} 102400'
        wait_for("the final size", lambda: series in node.http("/metrics")[1])  # the warning begins a page earlier
        assert "warning: SQL database 'small' cannot grow" in tool("status", *at(node))[1]
        shown = json.loads(tool("status", *at(node), "--json")[1])["space"]
        assert shown["sql_databases"] == 3 and shown["tables_bytes"] == sum(d["bytes"] for d in listing(conn).values())
        assert [db["name"] for db in shown["largest_sql_databases"]] == ["free", "small", "default"]
        assert node.counter("space_full_sql_databases") == 1
        assert manage(conn, "CREATE", "copy", "FROM", "free", "MAXBYTES", "100kb").startswith("SQLITE_FULL")
        page = b"\0" * 4000
        assert error_of(conn, "SQL.IMPORT", "PAGES", 1, 26, page, "DATABASE", "small").startswith("SQLITE_FULL")

        assert manage(conn, "ALTER", "small", "MAXBYTES", 1) == "OK"
        execute_in(conn, "small", "DELETE FROM t WHERE id > 5")
        execute_in(conn, "small", GROW)
        assert manage(conn, "ALTER", "small", "MAXBYTES", "100kb") == "OK"
        wait_for("the end of the warning", lambda: node.counter("space_full_sql_databases") == 0)
        execute_in(conn, "small", "CREATE TRIGGER grow AFTER DELETE ON t BEGIN UPDATE t SET n = zeroblob(5e6); END")
        assert error_of(conn, "SQL.EXEC", "DATABASE", "small", "DELETE FROM t WHERE id = 1").startswith("SQLITE_FULL")
        execute_in(conn, "small", "DROP TRIGGER grow")

        conn.call("CONFIG", "SET", "sql-max-bytes", "400kb")
        assert manage(conn, "ALTER", "small", "MAXBYTES", 0) == "OK"
        assert "sql-max-bytes" in grow_until_refused(conn, "small")
        assert sum(db["bytes"] for db in listing(conn).values()) == 400 << 10
        assert "sql-max-bytes" in error_of(conn, "SQL.EXEC", "CREATE TABLE t(a)")
        assert manage(conn, "CREATE", "copy", "FROM", "small").startswith("NOSPACE the tables cannot grow beyond")
        assert error_of(conn, "SQL.IMPORT", "PAGES", 1, 60, page, "DATABASE", "small").startswith("NOSPACE")
        conn.call("CONFIG", "SET", "sql-max-bytes", 0)

        conn.call("CONFIG", "SET", "min-free-disk", min(2 * shutil.disk_usage(node.dir).free, 1 << 40))
        wait_for("a full disk", lambda: manage(conn, "CREATE", "small").startswith("NOSPACE"))
        assert "nearly full" in grow_until_refused(conn, "free")
        assert manage(conn, "ALTER", "free", "MAXBYTES", 1) == manage(conn, "DROP", "free") == "OK"


def test_imports_into_two_databases_run_at_the_same_time():
    with shared(1) as c, closing(c.leader().conn()) as conn:
        path = os.path.join(c.dir, "source.db")
        with closing(sqlite3.connect(path)) as db:
            db.executescript("CREATE TABLE t AS " + NUMBERS.format(300) + "SELECT randomblob(3000) FROM n")
        for name in "ab":
            manage(conn, "CREATE", name)
        first_page = b"SQLite format 3\0\x10\0\1\1\x60".ljust(4000, b"\0")
        assert conn.call("SQL.IMPORT", "PAGES", 7, 1, first_page, "DATABASE", "a") == "OK"
        code, _, err = tool("import", path, *at(c.leader()), "--sql-database", "b", "--quiet")
        assert code == 0, err
        assert conn.call("SQL.IMPORT", "PAGES", 7, 2, first_page, "DATABASE", "a") == "OK"
        assert error_of(conn, "SQL.IMPORT", "PAGES", 7, 3, first_page, "DATABASE", "c").startswith("NODATABASE")
        assert query(conn, "b", "SELECT count(*) FROM t") == [[300]] and listing(conn)["a"]["bytes"] == 0
        drop_all(conn)


def copy_beside_transfers(node, source, name):
    """Each transfer changes two distant pages of the source, and keeps the sum."""
    is_over = threading.Event()

    def transfer():
        with closing(node.conn()) as conn:
            for i in range(1 << 30):
                ids = 1 + i % 400, 900 - i % 400
                execute_in(conn, source, f"UPDATE t SET n = n + iif(id < 500, 1, -1) WHERE id IN {ids}")
                if is_over.is_set():
                    return
    with ThreadPoolExecutor(2) as pool, closing(node.conn()) as conn:
        writers = [pool.submit(transfer) for _ in range(2)]
        try:
            before = wait_for("transfers", lambda: query(conn, source, "SELECT sum(abs(n)) FROM t")[0][0])
            replies = pipeline(conn, ["SQL.DATABASE", "CREATE", name, "FROM", source],
                               ["SQL.DATABASE", "ALTER", name, "MAXBYTES", "1gb"],
                               ["SQL.QUERY", "DATABASE", name, "SELECT count(*), sum(n), sum(abs(n)) FROM t"])
        finally:
            is_over.set()
        for writer in writers:
            writer.result()
    assert replies[:2] == ["OK", "OK"] and replies[2][3][0][:2] == [900, 0] and replies[2][3][0][2] >= before, replies


def make_leader(c, node):
    wait_for("the transfer", lambda: c.settle() is node or not outcome(c.leader(), "HF.TRANSFER", node.name))


def test_copies_survive_a_failover_and_reach_a_lagging_member_and_a_backup():
    need_crash_points()
    with Cluster(3, SMALL + ["--state-memory", "4mb"]) as c, Cluster(0, room=1) as trial:
        c.leader().call("CONFIG", "SET", "election-timeout", 5000)  # above a busy node's silence; a vote may split
        c.settle()
        doomed, survivor = c.followers()
        create(survivor, "source", 900)
        copy_beside_transfers(survivor, "source", "first")
        assert query(doomed, "first", "PRAGMA integrity_check") == [[b"ok"]]

        assert doomed.stop() == 0
        doomed.start(env={"HOLDFAST_CRASH_AT": "sql-copy-step:2"}).wait_ready()
        make_leader(c, doomed)
        client = doomed.conn()  # another node would begin the copy again
        client.send("SQL.DATABASE", "CREATE", "second", "FROM", "source")
        assert doomed.wait_end() != 0
        client.close()
        c.settle()
        assert list(listing(survivor)) == ["default", "first", "source"]
        assert error_of(survivor, "SQL.QUERY", "DATABASE", "second", "SELECT 1").startswith("NODATABASE")
        execute_in(survivor, "source", GROW)
        assert manage(survivor, "CREATE", "second", "FROM", "source") == manage(survivor, "DROP", "source") == "OK"

        before = generation(doomed)
        cut_journals(c)
        doomed.start()
        wait_for("a copy of the state", lambda: doomed.is_ready() and generation(doomed) > before)
        c.same_digest()
        assert query(doomed, "second", "SELECT count(*), sum(n) FROM t") == [[901, 0]]
        assert tool("check", *at(survivor), "--quiet")[0] == 0

        backup, restored = os.path.join(c.dir, "backup.zst"), Node(trial, 1)
        survivor.call("FLUSHALL")
        assert manage(survivor, "DROP", "first") == "OK"
        assert tool("backup", *at(survivor), "--out", backup, "--quiet")[0] == 0
        address = f"127.0.0.1:{restored.peer_port}"
        code, _, err = tool("restore", backup, "--dir", restored.dir, "--peer-address", address)
        assert code == 0, err
        restored.is_alone = True
        trial.nodes.append(restored)
        restored.start().wait_ready()
        assert listing(restored) == listing(survivor)
        assert query(restored, "second", "PRAGMA integrity_check") == [[b"ok"]]

        assert manage(survivor, "DROP", "second") == "OK"
        assert tool("compact", *at(survivor), "--node", f"127.0.0.1:{survivor.port}", "--quiet")[0] == 0
        assert os.path.getsize(survivor.state_file()) < 1 << 20


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
