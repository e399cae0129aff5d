#!/usr/bin/env python3
"""Indexes whose entries depend on the library: after an upgrade, with mixed members, in imports, and in
`holdfast check`. NEWER_SQLITE is the path of a current libsqlite3.so.0."""
import ctypes
import itertools
import json
import os
import sqlite3
import struct
from contextlib import closing

import tenants
from archives import Directory, start_archive, wait_archived
from clusters import ShimCluster
from harness import Cluster, Node, at, run_tests, tool, wait_for
from hrana_wire import Stream, execute
from newer_sqlite import newer_environment
from operations import lead
from replies import checked_pipeline, error_of, new_user, rows, write_all
from shards import Sharded
from tool_runs import sql, succeed

# The text of this number is 0.3 with the SQLite of Debian 12 or 13, and has 17 digits with a current one.
ODD = "(0.1 + 0.2)"
OK = [[b"ok"]]
SCHEMA = f"""
    CREATE TABLE e(x, note); CREATE UNIQUE INDEX e_text ON e(x || '');
    CREATE TABLE p(x, note); CREATE INDEX p_short ON p(note) WHERE length(x) = 3;
    CREATE TABLE "1 ""v'"(x PRIMARY KEY, g AS (x || '') UNIQUE) WITHOUT ROWID;
    CREATE TABLE plain(x UNIQUE); CREATE VIEW broken AS SELECT * FROM absent; CREATE VIRTUAL TABLE f USING fts5(x);
    CREATE TABLE pragma_index_list(a); CREATE TABLE pragma_index_xinfo(a); CREATE TABLE pragma_integrity_check(a);
    CREATE VIEW pragma_table_xinfo AS SELECT 1; CREATE VIEW pragma_index_info AS SELECT 1;
    CREATE TABLE same(x); CREATE INDEX same_odd ON same(-x) WHERE same.x % 2;
    WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 3000) INSERT INTO same SELECT i FROM n;
    INSERT INTO e VALUES ({ODD}, 1); INSERT INTO p VALUES ({ODD}, 1); INSERT INTO "1 ""v'" VALUES ({ODD});
"""
MISTYPE = b"number     ", b"number TEXT"
FIND = f"SELECT count(*) FROM e INDEXED BY e_text WHERE x || '' = {ODD} || ''"
transfers = itertools.count(1)


def metric(node, name):
    return int(node.info("sql")["sql_" + name])


def restart(node, is_newer):
    assert node.stop() == 0
    node.env = newer_environment() if is_newer else {}
    node.start().wait_ready()


def check(node):
    code, out, err = tool("check", "--json", *at(node))
    faults = json.loads(out).get("indexes", [])
    assert code == (1 if faults else 0) and "not checked" not in err, (out, err)
    return [(fault["database"], fault["table"], fault["detail"]) for fault in faults]


def test_the_first_use_after_a_change_of_the_library_is_right():
    with Cluster(1) as c:
        node = c.leader()
        sql(node, SCHEMA)
        for name in "query", "insert", "multi", "idle":
            node.call("SQL.DATABASE", "CREATE", name, "FROM", "default")
        schema = rows(node, "SELECT * FROM sqlite_master")
        restart(node, True)
        assert rows(node, "SELECT count(*) FROM plain") == [[0]] and metric(node, "index_verifications_total") == 0
        reader = new_user(node, node, "reader", "+sql.query", "%R~*")
        assert rows(reader, "DATABASE", "query", FIND) == [[1]]
        assert metric(node, "index_rebuilds_total") == 3
        assert "UNIQUE" in error_of(node, "SQL.EXEC", "DATABASE", "insert", f"INSERT INTO e VALUES ({ODD}, 2)")
        checked_pipeline(node.conn(), [["MULTI"], ["SQL.EXEC", "DATABASE", "multi", "DELETE FROM e WHERE x"], ["EXEC"]])
        assert rows(node, "DATABASE", "multi", FIND) == [[0]]
        assert check(node) == [] and metric(node, "index_rebuilds_total") == 15
        assert rows(node, "SELECT * FROM sqlite_master") == schema
        assert rows(node, "SELECT note FROM p INDEXED BY p_short WHERE length(x) = 3") == []

        # The record survives writes, VACUUM, a copy and a restart, and is not exported.
        sql(node, "INSERT INTO plain VALUES (zeroblob(50000)); DELETE FROM plain; VACUUM")
        node.call("SQL.DATABASE", "CREATE", "copy", "FROM", "default")
        restart(node, True)
        assert check(node) == [] and metric(node, "index_verifications_total") == 0
        for i, options in enumerate([[], ["--sql-database", "copy"]]):
            path = os.path.join(c.dir, f"{i}.db")
            assert tool("export", "--sqlite", path, *options, *at(node))[0] == 0
            with open(path, "rb") as file:
                assert file.read(92)[72:] == bytes(20)

        # The tool and the node now compute differently from the library that wrote the file.
        restart(node, False)
        sql(node, "DELETE FROM e")
        code, _, err = tool("import", path, "--existing", "replace", *at(node))
        assert code == 0, err
        assert rows(node, FIND) == [[1]] and rows(node, "PRAGMA integrity_check") == OK


def test_a_member_that_computes_differently_forwards():
    c = Cluster(2, ["--sql-idle-timeout", "600000", "--sql-transaction-timeout", "600000"]).with_sql()
    c.nodes[1].env = newer_environment()
    with c:
        c.prevent_elections()
        sql(c.leader(), SCHEMA)
        c.leader().call("CONFIG", "SET", "sql-begin", "deferred")
        for leader, follower in c.nodes, c.nodes[::-1], c.nodes:
            lead(c, leader)
            # The first query waits for the leader's verification, and keeps its place.
            query = ["SQL.QUERY", f"SELECT ({FIND}), max(note) FROM e"]
            replies = checked_pipeline(leader.conn(), [query, query, ["SQL.EXEC", "UPDATE e SET note = 2"], query,
                                                       ["SQL.EXEC", "UPDATE e SET note = 1"]])
            assert [reply[3] for reply in replies] == [[[1, 1]], [[1, 1]], [], [[1, 2]], []]
            own, leaders = (rows(node, "SELECT sqlite_version()")[0][0] for node in (follower, leader))
            writes = metric(leader, "writes_total")
            assert rows(follower, "SELECT sqlite_version() FROM e NOT INDEXED") == [[own]]
            for prefix in [], ["HF.READ", "EVENTUAL"]:
                assert follower.call(*prefix, "SQL.QUERY", f"SELECT ({FIND}), sqlite_version()")[3] == [[1, leaders]]
            assert metric(leader, "writes_total") == writes
            assert Stream(follower).sql(FIND) == [["1"]]
            for begin in "BEGIN TRANSACTION READONLY", "BEGIN":
                s = Stream(follower)
                s.sql(begin)
                before = s.sql("SELECT count(*) FROM plain")
                assert s.sql(FIND) == [["1"]]
                sql(leader, "INSERT INTO plain VALUES (random())")  # the transaction does not hold the writer
                assert s.sql("SELECT count(*) FROM plain") == before
                s.call(execute(FIND), execute("COMMIT"))
            assert Stream(follower).fetch("/dump")[1].endswith(b"COMMIT;\n")
            assert rows(follower, "PRAGMA integrity_check") == OK


def test_a_query_from_another_shard_waits_for_the_verification():
    with Sharded(2, 1) as c:
        first, second, name = c.members_of(0)[0], c.members_of(1)[0], c.key_in(1)
        first.call("SQL.DATABASE", "CREATE", name)
        sql(first, SCHEMA, "--sql-database", name)
        restart(second, True)
        c.settle_shards(2)
        assert rows(first, "DATABASE", name, FIND) == [[1]]
        assert check(first) == [] and metric(second, "index_rebuilds_total") == 3


def test_duplicates_are_kept_reported_and_deletable():
    c = Cluster(1)
    c.nodes[0].env = newer_environment()
    with c:
        node = c.leader()
        sql(node, "CREATE TABLE e(x); CREATE UNIQUE INDEX \"on\" ON e(x || '' DESC) WHERE x > 0;"
                  "CREATE TABLE v(x, g AS (x || '') NOT NULL UNIQUE);"
                  f"INSERT INTO e VALUES (0.3), ({ODD}); INSERT INTO v SELECT x FROM e")
        schema = rows(node, "SELECT name, sql FROM sqlite_master")
        restart(node, False)
        assert rows(node, "SELECT rowid FROM e WHERE x || '' = '0.3' AND x > 0") == [[1], [2]]
        assert rows(node, "SELECT name, sql FROM sqlite_master") == schema
        assert check(node) == [("default", "e", "non-unique entry in index on"),
                               ("default", "v", "non-unique entry in index sqlite_autoindex_v_1")]
        assert "duplicates in a unique index" in tool("status", *at(node))[1]
        node.wait_log("have become equal in a unique index")
        checked_pipeline(node.conn(), [["SQL.DATABASE", "CREATE", f"d{i}"] for i in range(254)])  # a step of the scan
        for name in "copy", "dropped":
            node.call("SQL.DATABASE", "CREATE", name, "FROM", "default")
        restart(node, False)
        wait_for("the reports without any use", lambda: metric(node, "index_faults") == 3)
        for name in "default", "copy", "dropped":
            for table in "ev":
                assert "UNIQUE" in error_of(node, "SQL.EXEC", "DATABASE", name, f"INSERT INTO {table} VALUES (0.3)")
        sql(node, "BEGIN; DELETE FROM e WHERE rowid = 1; DELETE FROM v WHERE rowid = 1; ROLLBACK")
        wait_for("the reports", lambda: metric(node, "index_faults") == 3)
        node.call("SQL.DATABASE", "DROP", "dropped")
        for name, rowid in ("default", 1), ("copy", 2):
            out = sql(node, f"BEGIN; DELETE FROM e WHERE rowid = {rowid}; DELETE FROM v WHERE rowid = {rowid};"
                            "SELECT rowid FROM v WHERE g = '0.3'; COMMIT", "--sql-database", name)
            assert int(out) == 3 - rowid
        wait_for("the end of the reports", lambda: metric(node, "index_faults") == 0)
        assert check(node) == []


def test_duplicates_of_a_tenant_are_reported_with_its_name():
    c = Cluster(1)
    c.nodes[0].env = newer_environment()
    with c:
        node = c.settle()
        tenants.create(node, "acme")
        sql(node, f"CREATE TABLE e(x); CREATE UNIQUE INDEX i ON e(x || ''); INSERT INTO e VALUES (0.3), ({ODD})",
            "--tenant", "acme")
        restart(node, False)
        code, out, err = tool("check", *at(node))
        assert code == 1 and "indexes of the tenant acme, table e: damaged" in out + err, (out, err)
        node.wait_log("tenant=acme fault=")
        write_all(node, (("SQL.DATABASE", "CREATE", f"d{i}") for i in range(300)))  # more than one step of the scan
        restart(node, False)
        wait_for("the scan after the election", lambda: metric(node, "index_faults") == 1)
        node.call("HF.TENANT", "DROP", "acme")
        wait_for("the end of the fault", lambda: metric(node, "index_faults") == 0)


def test_stored_values_are_kept_and_their_indexes_stay_right():
    with Cluster(1) as c:
        node = c.leader()
        for table, option in ("s", ""), ("w", "WITHOUT ROWID"):
            sql(node, f"CREATE TABLE {table}(id INTEGER PRIMARY KEY, x, n, [g h] TEXT AS (CAST(x AS TEXT)) STORED)"
                      f"{option}; CREATE INDEX {table}_g ON {table}([g h]);"
                      f"INSERT INTO {table} VALUES (1, {ODD}, 0), (2, {ODD}, 0), (3, {ODD}, 0), (4, 5, 0)")
        restart(node, True)
        for table in "sw":
            assert rows(node, f"SELECT count(*) FROM {table} WHERE [g h] = '0.3'") == [[3]]
        assert metric(node, "index_rebuilds_total") == 0
        restart(node, True)
        for table in "sw":
            assert sql(node, f"BEGIN; UPDATE {table} SET n = 1 WHERE id = 1; PRAGMA integrity_check;"
                             f"ALTER TABLE {table} RENAME TO {table}2; UPDATE {table}2 SET n = 1 WHERE id = 2; COMMIT;"
                             f"PRAGMA integrity_check; SELECT [g h] FROM {table}2 WHERE id = 3") == "ok\nok\n0.3\n"


def test_a_rebuild_is_exempt_from_the_limits():
    with Cluster(1) as c:
        node = c.leader()
        node.call("SQL.DATABASE", "CREATE", "big", "MAXBYTES", 6 << 20)
        sql(node, "CREATE TABLE e(x); CREATE INDEX e_text ON e(x || '', x || 'a', x || 'b');"
                  f"WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) INSERT INTO e SELECT {ODD} "
                  "FROM n", "--sql-database", "big")
        restart(node, True)
        node.call("CONFIG", "SET", "sql-statement-timeout", 10, "sql-transaction-bytes", 1 << 20)
        error_of(node, "SQL.EXEC", "DATABASE", "big", "DELETE FROM absent")  # it starts the rebuild
        assert check(node) == []
        query = "DATABASE", "big", "PRAGMA integrity_check(e)"
        assert rows(new_user(node, node, "checker", "+sql.query", "+hf.check", "%R~*"), *query) == OK
        assert "timeout" in error_of(new_user(node, node, "reader", "+sql.query", "%R~*"), "SQL.QUERY", *query)
        node.call("CONFIG", "SET", "sql-statement-timeout", 600000)
        assert metric(node, "index_rebuilds_total") == 1
        assert rows(node, "DATABASE", "big", FIND) == [[100000]]
        assert rows(node, "DATABASE", "big", "PRAGMA page_count")[0][0] > (6 << 20) // 4096


def test_an_index_that_cannot_be_rebuilt_is_refused_until_it_is_dropped():
    c = Cluster(1)
    c.nodes[0].env = newer_environment()
    with c:
        node = c.leader()
        sql(node, SCHEMA + "CREATE TABLE j(x CHECK (x > 0)); CREATE INDEX j_a ON j(json(iif(length(x) = 3, '{', 1)));"
                           f"INSERT INTO j VALUES ({ODD})")
        restart(node, False)
        assert "table j cannot be rebuilt" in error_of(node, "SQL.EXEC", "INSERT INTO j VALUES (1)")
        assert rows(node, FIND) == [[1]]
        assert any(table == "j" for _, table, _ in check(node)) and metric(node, "index_faults") == 1
        sql(node, "INSERT INTO e VALUES (1, 1); DROP INDEX j_a; INSERT INTO j VALUES (1)")
        assert "CHECK" in error_of(node, "SQL.EXEC", "INSERT INTO j VALUES (0)")
        assert check(node) == [] and metric(node, "index_faults") == 0


def sum_of(pages):
    """The argument of SQL.IMPORT FINISH."""
    class Hash(ctypes.Structure):
        _fields_ = [("low", ctypes.c_uint64), ("high", ctypes.c_uint64)]
    xxh = ctypes.CFUNCTYPE(Hash, ctypes.c_char_p, ctypes.c_size_t)(("XXH3_128bits", ctypes.CDLL("libxxhash.so.0")))
    hashes = [xxh(bytes(xxh(pages[i * 4000:], 4000)) + struct.pack("<I", i + 1), 20) for i in range(len(pages) // 4000)]
    return struct.pack("<QQ", sum(h.low for h in hashes) % 2**64, sum(h.high for h in hashes) % 2**64)


def edit_pages(node, *replacements):
    """Changes the stored text of the schema, which leaves the rows and the entries of indexes as they are."""
    pages = node.call("SQL.EXPORT", 1, "DATABASE", "default")[3]
    for old, new in replacements:
        assert old in pages and len(old) == len(new), old
        pages = pages.replace(old, new)
    transfer = next(transfers)
    node.call("SQL.IMPORT", "PAGES", transfer, 1, pages, "REPLACE")
    node.call("SQL.IMPORT", "FINISH", transfer, len(pages) // 4000, sum_of(pages), "REPLACE")


def test_check_finds_surplus_entries_despite_a_valid_record():
    with Cluster(1) as c:
        node = c.leader()
        restart(node, True)
        sql(node, "CREATE TABLE [p'](x); CREATE INDEX i ON [p'](x) WHERE x > 0; INSERT INTO [p'] VALUES (1), (2)")
        edit_pages(node, (b"x > 0", b"x > 1"))
        (_, table, detail), = check(node)
        assert table == "p'" and "wrong # of entries" in detail
        sql(node, "REINDEX")
        assert check(node) == []


def mistyped(table, n):
    """After MISTYPE, every library complains about a type in each row. Only the last row has `last`, and b <> a."""
    return f"""CREATE TABLE [{table}](a, b, last, number     ); WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n
               LIMIT {n}) INSERT INTO [{table}] SELECT i, i + (i = {n}), i = {n}, i FROM n;"""


def test_a_complaint_about_a_type_is_not_damage():
    with Cluster(1) as c:
        node, path = c.leader(), os.path.join(c.dir, "export.db")
        sql(node, "CREATE TABLE users(mail UNIQUE); INSERT INTO users VALUES ('ada');"
                  "ALTER TABLE users ADD COLUMN active TEXT DEFAULT false;"
                  "CREATE TABLE docs(body TEXT UNIQUE, a INT AS (body ->> 'n'), b INTEGER AS (a), c BLOB AS (a), "
                  "d REAL AS (body), e TEXT AS (x'00')) STRICT; INSERT INTO docs VALUES (json_object('n', 1.5));"
                  "CREATE INDEX computed ON docs(length(body));"
                  "CREATE TABLE texts(a UNIQUE, b    , c     ); INSERT INTO texts VALUES (1, '2', 3)")
        edit_pages(node, (b"b    , c     ", b"b INT, c TEXT"))
        complaints = {row[0].split()[0] for row in rows(node, "PRAGMA integrity_check")}
        assert complaints == {b"NUMERIC", b"TEXT", b"non-INT", b"non-INTEGER", b"non-BLOB", b"non-REAL", b"non-TEXT"}
        assert check(node) == []
        sql(node, mistyped("many", 20000) + "CREATE INDEX many_a ON many(a)")
        edit_pages(node, MISTYPE)
        node.call("CONFIG", "SET", "sql-result-bytes", 1 << 16)
        assert len(rows(node, "PRAGMA integrity_check(1000)")) == 1000 and check(node) == []
        succeed("export", "--sqlite", path, *at(node))
        succeed("import", path, "--existing", "replace", *at(node))
        assert rows(node, "SELECT count(*) FROM many") == [[20000]] and check(node) == []
        assert metric(node, "index_verifications_total") == 1 and metric(node, "index_rebuilds_total") == 0


def test_a_type_that_a_current_library_refuses_to_read_is_not_damage():
    with Cluster(1) as c:
        node = c.leader()
        sql(node, "CREATE TABLE docs(body TEXT, n INT AS (body ->> 'n')) STRICT; CREATE INDEX i ON docs(length(body));"
                  "INSERT INTO docs VALUES (json_object('n', 1.5))")
        restart(node, True)
        assert rows(node, "SELECT rowid FROM docs INDEXED BY i WHERE length(body) = 9") == [[1]]
        code, out, err = tool("check", *at(node))
        assert code == 0 and "table docs: not checked: SQLITE_CONSTRAINT cannot store" in err, (out, err)


def finds_damage_behind_complaints(is_newer):
    with Cluster(1) as c:
        node = c.leader()
        sql(node, "".join(mistyped(table, 150) for table in ("sound", "missing", "1", "nulls")))
        sql(node, mistyped("few", 3) + """
            CREATE INDEX i ON sound(a); CREATE INDEX [x index i] ON missing(a); CREATE INDEX one ON [1](a);
            CREATE INDEX k ON nulls(a); CREATE INDEX partial ON few(a) WHERE a > 0;
            ALTER TABLE nulls ADD COLUMN [TEXT value in] /*NULL*/ AS (iif(last, NULL, 0));
            CREATE TABLE equal(a); CREATE INDEX [INT value in t.c] ON equal(a       );
            INSERT INTO equal VALUES (1), (1)
        """)
        edit_pages(node, MISTYPE)
        restart(node, is_newer)
        assert check(node) == []
        edit_pages(node, (b"[1](a)", b"[1](b)"))  # older versions take this name for a limit
        assert check(node) == [("default", "1", "row 150 missing from index one")]
        sql(node, "DROP TABLE [1]")
        edit_pages(node, (b"missing(a)", b"missing(b)"), (b"a > 0", b"a > 1"),
                   (b"/*NULL*/", b"NOT NULL"),
                   (b"INDEX [INT value in t.c] ON equal(a       )", b"UNIQUE INDEX [INT value in t.c] ON equal(a)"))
        found = {table: detail for _, table, detail in check(node)}
        assert found == {"missing": "row 150 missing from index x index i",
                         "nulls": "NULL value in nulls.TEXT value in",
                         "few": "wrong # of entries in a partial index",
                         "equal": "non-unique entry in index INT value in t.c"}, found

        # Another table makes the check of the whole database fail.
        sql(node, "CREATE TABLE other(a, b INT AS (json(a || ''))); INSERT INTO other VALUES (1)")
        edit_pages(node, (b"a || ''", b"a ||'{'"))
        _, out, err = tool("check", *at(node))
        assert "table sound: not checked: too many complaints" in err and "table sound" not in out, (out, err)


def test_harmless_complaints_hide_no_damage():
    finds_damage_behind_complaints(False)


def test_harmless_complaints_of_a_current_library_hide_no_damage():
    finds_damage_behind_complaints(True)


def test_an_import_is_not_misled_by_harmless_complaints():
    def import_file(name, script, old="", new=""):
        path = os.path.join(c.dir, name)
        with closing(sqlite3.connect(path)) as db:
            db.create_function("own", 1, abs, deterministic=True)
            db.executescript(f"{mistyped('t', 150)} CREATE INDEX i ON t(a); {script};"
                             "PRAGMA writable_schema = ON; UPDATE sqlite_master SET sql = "
                             f"replace(replace(sql, 'number ', 'number TEXT'), '{old}', '{new}')")
        code, _, err = tool("import", path, "--existing", "replace", *at(c.leader()))
        return code, err

    with Cluster(1) as c:
        code, err = import_file("hidden.db", "", "t(a)", "t(b)")
        assert code == 1 and "row 150 missing from index i" in err, err
        code, err = import_file("imitated.db", "CREATE TABLE u([x index c] ANY); CREATE INDEX c ON u(1 + 1);"
                                               "INSERT INTO u VALUES (NULL)", "ANY", "NOT NULL")
        assert code == 1 and "NULL value in u.x index c" in err, err
        code, err = import_file("program.db", "CREATE TABLE u(a); CREATE INDEX c ON u(own(a))")
        assert code == 0 and "the table t was checked only in part" in err, err


def test_restores_and_imported_tables_get_the_indexes_of_their_new_library():
    with Cluster(1) as c:
        node, store, backup = c.leader(), Directory(), os.path.join(c.dir, "backup.zst")
        start_archive(c, store)
        sql(node, f"CREATE TABLE e(x); CREATE INDEX e_text ON e(x || ''); INSERT INTO e VALUES ({ODD})")
        wait_archived(c)
        store.run("backup", "--out", backup, *at(node))
        for source in store.url, backup:
            with Cluster(0) as trial:
                new = Node(trial, 1)
                store.run("restore", source, "--dir", new.dir, "--peer-address", f"127.0.0.1:{new.peer_port}")
                new.is_alone, new.env = True, newer_environment()
                trial.nodes.append(new)
                new.start().wait_ready()
                assert rows(new, FIND) == [[1]] and metric(new, "index_rebuilds_total") == 1
                sql(new, "DROP TABLE e")
                store.run("import", backup, "--table", "e", *at(new))
                assert rows(new, FIND) == [[1]] and check(new) == []


def test_a_split_moves_a_database_to_another_library():
    with Sharded(1, 1, room=1) as c:
        first = c.members_of(0)[0]
        first.call("SQL.DATABASE", "CREATE", "a")  # its slot is in the upper half
        sql(first, SCHEMA, "--sql-database", "a")
        second = c.add_idle("b")
        second.kill()
        second.env = newer_environment()
        second.start()
        c.split(nodes=[second])
        assert rows(first, "DATABASE", "a", FIND) == [[1]]
        assert check(first) == [] and metric(second, "index_rebuilds_total") == 3


def test_a_rebuild_that_lacks_disk_space_is_repeated():
    with ShimCluster(1, ["--min-free-disk", "1gb"]) as c:
        node = c.leader()
        sql(node, "CREATE TABLE e(x); CREATE INDEX e_text ON e(x || '');"
                  f"WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20000) INSERT INTO e SELECT {ODD} "
                  "FROM n")
        restart(node, True)

        def is_full():
            return tool("cli", *at(node), "SET", "a", "1")[0] != 0
        node.rules(f"free * {500 << 20}")
        wait_for("a full disk", is_full)
        assert "cannot be rebuilt" in error_of(node, "SQL.QUERY", FIND)
        assert rows(node, "SELECT count(x) FROM e NOT INDEXED") == [[20000]]
        node.rules(f"free * {100 << 30}")
        wait_for("free space", lambda: not is_full())
        assert rows(node, FIND) == [[20000]]
        assert check(node) == [] and metric(node, "index_faults") == 0


def test_an_import_with_either_library_accepts_differences_only_in_computed_indexes():
    """The differences in the computed index precede the damage, and exceed SQLite's default limit of 100 messages."""
    with Cluster(1) as c:
        for i, env in enumerate([None, newer_environment()]):
            for is_damaged in False, True:
                path = os.path.join(c.dir, f"{i}-{is_damaged}.db")
                with closing(sqlite3.connect(path)) as db:
                    db.executescript(
                        "CREATE TABLE t(a, b); CREATE INDEX i ON t(a); CREATE INDEX computed ON t(a + 1);"
                        "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300) INSERT INTO t "
                        f"SELECT i, i + (i = 300 AND {is_damaged}) FROM n; PRAGMA writable_schema = ON;"
                        "UPDATE sqlite_master SET sql = replace(replace(sql, '(a)', '(b)'), '+ 1', '+ 2')")
                code, _, err = tool("import", path, "--existing", "replace", *at(c.leader()), env=env)
                assert code == is_damaged and ("row 300 missing from index i" in err) == is_damaged, err
                assert rows(c.leader(), "SELECT b FROM t WHERE a + 2 = 302") == [[300]]


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
