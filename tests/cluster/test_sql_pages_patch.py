#!/usr/bin/env python3
"""What the leader makes of a client's pages: limits, VACUUM, lost triggers and malformed databases.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_pages_patch.py [part of a test's name ...]"""
import http.client
import os
import struct

import tenants
from extension import Program, uri
from harness import Cluster, at, only_in_full, run_tests, tool, wait_for
from hrana_wire import Stream
from replies import error_of
from sql_pages import PAGE_BYTES, Pages, differences, size_of
from tool_runs import succeed

FILL = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?) INSERT INTO t(v) SELECT randomblob(3900) FROM n"


def size(node, database="default"):
    return size_of(Pages(node, database).begin().version)


def make_endless(conn, roots):
    """Commits tables of which each interior page has one page as all of its 201 children."""
    client = Pages(conn)
    version = client.begin().version
    before = client.read_all(version)
    pages = list(before)
    for root in roots * 8:
        pages.append(pages[root - 1])
        start = PAGE_BYTES - 200 * 5
        header = struct.pack(">BHHHBI200H", 5, 0, 200, start, 0, len(pages), *range(start, PAGE_BYTES, 5))
        pages[root - 1] = header.ljust(start, b"\0") + struct.pack(">IB", len(pages), 100) * 200
    pages[0] = pages[0][:28] + struct.pack(">I", len(pages)) + pages[0][32:]
    assert client.lock(version)[0]
    client.commit(version, len(pages), differences(before, pages), conn.call("HF.SESSION", "OPEN"), 1)
    client.conn.close()


def test_a_malformed_database_affects_nothing_else():
    with Cluster(3).with_sql() as cluster:
        node = cluster.leader()
        sound, broken, backup = (os.path.join(cluster.dir, name) for name in ("sound.db", "broken.db", "backup.zst"))
        rows = ", ".join(f"({i})" for i in range(90))
        for sql in "CREATE TABLE t(v UNIQUE)", f"INSERT INTO t VALUES {rows}", "ANALYZE":
            node.call("SQL.EXEC", sql)
        succeed("export", *at(node), "--sqlite", sound)
        make_endless(node.conn(), [2])

        try:
            raise AssertionError(Stream(node).fetch("/dump"))
        except http.client.IncompleteRead as e:
            assert b"repeats its rows" in e.partial, e.partial[-300:]
        code, out, _ = tool("check", *at(node))
        assert code != 0 and "table t: damaged" in out, out
        succeed("export", *at(node), "--sqlite", broken)
        succeed("database", "create", "copy", "--from", "default", *at(node))
        make_endless(node.conn(), [4])  # sqlite_stat1
        succeed("backup", *at(node), "--out", backup)
        succeed("backup", "verify", backup)
        succeed("sql", backup, "SELECT 1")

        node.call("CONFIG", "SET", "sql-statement-timeout", 100)
        query = "SELECT sum(v) FROM t NOT INDEXED"
        assert error_of(node, "SQL.QUERY", "DATABASE", "copy", query).startswith(("SQLITE_INTERRUPT", "SQLITE_CORRUPT"))
        succeed("database", "drop", "copy", "--yes", *at(node))
        succeed("import", sound, "--existing", "replace", *at(node))
        node.call("CONFIG", "SET", "sql-statement-timeout", 30000)
        assert node.call("SQL.QUERY", query)[3] == [[sum(range(90))]]
        cluster.same_digest()


def test_a_malformed_database_is_copied_whole_but_not_by_rows():
    with Cluster(1) as cluster:
        node = cluster.leader()
        export, backup = (os.path.join(cluster.dir, name) for name in ("export.zst", "backup.zst"))
        tenants.create(node, "broken")
        for conn in node.conn(), tenants.login(node, "broken"):
            conn.call("SQL.EXEC", "CREATE TABLE t AS SELECT 1 AS v")
            make_endless(conn, [2])
        succeed("tenant", "export", "broken", "--out", export, *at(node))
        succeed("backup", "verify", export)
        tenants.create(node, "copy")
        succeed("tenant", "import", "copy", export, "--yes", *at(node))
        broken, copy = (Pages(tenants.login(node, name)) for name in ("broken", "copy"))
        assert broken.read_all(broken.begin().version)[1:] == copy.read_all(copy.begin().version)[1:]
        succeed("check", "--node", f"127.0.0.1:{node.port}", *at(node))

        succeed("backup", *at(node), "--out", backup)
        node.call("SQL.EXEC", "ALTER TABLE t RENAME TO former")
        code, _, errors = tool("import", backup, "--table", "t", *at(node))
        assert code != 0 and "malformed" in errors, errors


def test_a_rebuild_gives_notice_of_a_lost_trigger():
    with Cluster(1) as cluster, Program(cluster) as program:
        db, node = program.connect(), cluster.leader()
        trigger = "CREATE TRIGGER tally INSERT ON t BEGIN SELECT 1; END;"
        rebuild = "CREATE TABLE new(v, w); DROP TABLE t; ALTER TABLE new RENAME TO t;"
        db.script("CREATE TABLE t(v);" + trigger)
        for script, is_lost in ((f"BEGIN; {rebuild} COMMIT", True), (trigger, False),
                                (f"BEGIN; {rebuild} {trigger} COMMIT", False), (rebuild, True),
                                (f"{trigger} DROP TRIGGER tally; {rebuild}", False)):
            db.script(script)
            assert ("its trigger tally" in tool("database", "notices", *at(node))[1]) == is_lost, script


def fill_delete_and_vacuum(rows, *options):
    with Cluster(1, options) as cluster, Program(cluster) as program:
        node = cluster.leader()
        node.call("SQL.DATABASE", "CREATE", "shop")
        db = program.connect(uri("shop"))
        db.script("PRAGMA secure_delete = ON; CREATE TABLE t(k INTEGER PRIMARY KEY, v)")
        db.execute(FILL, rows)
        node.call("SQL.DATABASE", "ALTER", "shop", "MAXBYTES", size(node, "shop") * 4096)
        assert db.error(FILL, 2).sqlite_errorname == "SQLITE_FULL"
        db.execute("DELETE FROM t WHERE k <= ?", rows * 5 // 6)
        db.execute("VACUUM")
        wait_for("the smaller file", lambda: size(node, "shop") < rows // 5)
        db.execute(FILL, 2)
        assert (db.value("SELECT count(*) FROM t"), db.value("PRAGMA integrity_check")) == (rows // 6 + 2, "ok")

        program.run("copy = sqlite3.connect(path); db1.backup(copy)", path=os.path.join(cluster.dir, "copy.db"))
        program.run("copy.executescript('UPDATE t SET v = randomblob(3800)'); copy.backup(db1)")
        wait_for("the restored file", lambda: size(node, "shop") < rows // 5)
        assert node.call("SQL.QUERY", "DATABASE", "shop", "SELECT max(length(v)) FROM t")[3] == [[3800]]
        assert db.value("PRAGMA integrity_check") == "ok"


def test_a_full_database_can_delete_vacuum_and_be_restored():
    fill_delete_and_vacuum(2400, "--sql-transaction-bytes", "1mb")


def test_a_database_grows_and_shrinks_by_more_than_one_entry_can():
    only_in_full()
    fill_delete_and_vacuum(81000)


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_") and callable(v)])
