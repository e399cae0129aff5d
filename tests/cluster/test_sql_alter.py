#!/usr/bin/env python3
"""ALTER COLUMN and copies of large tables on real nodes. drizzle-kit is in tests/clients/test_sql.py.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_alter.py [part of a test's name ...]"""
from archives import Directory, start_archive, wait_archived
from harness import Cluster, at, run_tests, tool
from hrana_wire import CLOSE, Stream, execute
from replies import error_of, new_user, pipeline, rows

OPTIONS = ["--sql-idle-timeout", "600000", "--sql-transaction-timeout", "600000"]
ALTER = 'ALTER TABLE `t` ALTER COLUMN "c" TO "c" '
COPY = ["CREATE TABLE copy(id INTEGER PRIMARY KEY, k, v)", "INSERT INTO copy SELECT * FROM large", "DROP TABLE large",
        "ALTER TABLE copy RENAME TO large", "CREATE INDEX by_k ON large(k)"]
CONTENT = "SELECT count(*), sum(unicode(v) * id) FROM large WHERE k > ''"


def test_alter_column_in_every_kind_of_request():
    with Directory() as store, Cluster(2, OPTIONS).with_sql() as c:
        node = c.followers()[0]
        start_archive(c, store)
        stream = Stream(node)

        def default():
            return rows(node, "SELECT dflt_value FROM pragma_table_info('t')")[0][0]

        stream.call(execute("CREATE TABLE t(c text)"), execute("INSERT INTO t VALUES ('7')"))
        assert stream.call({"type": "describe", "sql": ALTER + "int"})[0]["result"]["is_readonly"] is False
        stream.call({"type": "sequence", "sql": ALTER + "int DEFAULT 1; INSERT INTO t DEFAULT VALUES"})
        assert rows(node, "SELECT c FROM t") == [[7], [1]]
        for end, expected in ("ROLLBACK", b"1"), ("COMMIT", b"2"):
            for statement in "BEGIN", ALTER + "int DEFAULT 2", end:
                stream.sql(statement)
            assert default() == expected
        assert tool("sql", *at(node), ALTER + "int DEFAULT ';'; SELECT 5")[:2] == (0, "5\n")
        node.call("SQL.EXEC", ALTER + "int DEFAULT 3")
        assert error_of(node, "SQL.QUERY", ALTER).startswith("SQLITE_READONLY")
        replies = pipeline(node.conn(), ["MULTI"], ["HF.ATOMIC"], ["SQL.EXEC", ALTER + "int NOT NULL"],
                           ["SQL.EXEC", "INSERT INTO t DEFAULT VALUES"], ["EXEC"])
        assert "NOT NULL" in str(replies[-1]) and default() == b"3", replies

        for name, pattern in ("rows", "~table:t"), ("schema", "~schema:t"):
            assert error_of(new_user(node, node, name, pattern, "+@all"), "SQL.EXEC", ALTER).startswith("SQLITE_AUTH")
        owner = new_user(node, node, "owner", "%R~table:t", "~schema:t", "+@all")
        owner.call("SQL.EXEC", ALTER + "text DEFAULT 4 CHECK (c <> '')")
        assert error_of(owner, "SQL.EXEC", "UPDATE t SET c = c").startswith("SQLITE_AUTH")
        assert rows(node, "SELECT c FROM t") == [[b"7"], [b"1"]]

        node.call("SQL.DATABASE", "CREATE", "acme", "FROM", "default")
        node.call("SQL.EXEC", "DATABASE", "acme", ALTER + "real")
        assert node.call("SQL.QUERY", "DATABASE", "acme", "SELECT typeof(c) FROM t")[3] == [[b"real"]] * 2
        assert default() == b"4"
        wait_archived(c)
        log = store.run("log", store.url)
        assert log.count("ALTER COLUMN") == 7 and "RENAME" not in log, log
        c.same_digest()


def test_a_large_table_is_copied_repeatedly_within_a_size_limit():
    with Directory() as store, Cluster(2, OPTIONS).with_sql() as c:
        node = c.followers()[0]
        node.call("CONFIG", "SET", "sql-transaction-bytes", "64kb")
        node.call("SQL.DATABASE", "CREATE", "acme", "MAXBYTES", 6 << 20)
        start_archive(c, store)
        stream = Stream(node, prefix="/db/acme")
        stream.sql("CREATE TABLE large(id INTEGER PRIMARY KEY, k, v)")
        stream.sql("WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1500) "
                   "INSERT INTO large SELECT i, hex(randomblob(100)), hex(randomblob(500)) FROM n")
        content = stream.sql(CONTENT)
        stream.call(*map(execute, ["BEGIN", *COPY, "COMMIT"]))
        for statement in "BEGIN", *COPY, "COMMIT":
            stream.sql(statement)
        for statement in COPY:
            Stream(node, prefix="/db/acme").call(execute(statement), CLOSE)
        reader = Stream(node, prefix="/db/acme")
        reader.call(execute("BEGIN TRANSACTION READONLY"), execute("SELECT 1 FROM large LIMIT 1"))
        stream.call(*map(execute, ["BEGIN", *COPY, "DELETE FROM large WHERE id = 1", "COMMIT"]))
        stream.call({"type": "sequence", "sql": ";".join(COPY)})
        assert reader.sql(CONTENT) == content != stream.sql(CONTENT)
        reader.call(CLOSE)
        assert stream.sql("PRAGMA integrity_check") == [["ok"]]
        assert int(stream.sql("PRAGMA page_count")[0][0]) * 4096 <= 6 << 20
        stream.sql("CREATE TABLE filler AS SELECT zeroblob(((SELECT * FROM pragma_freelist_count) - 5) * 3996)")
        node.call("SQL.DATABASE", "ALTER", "acme", "MAXBYTES", int(stream.sql("PRAGMA page_count")[0][0]) * 4096)
        error = error_of(node, "SQL.EXEC", "DATABASE", "acme", "UPDATE large SET v = lower(v)")
        assert error.startswith("SQLITE_TOOBIG") and "no room" in error, error
        wait_archived(c)
        log = store.run("log", store.url)
        assert log.count("DROP TABLE large") == 5 and 'SQL ""' not in log, log
        c.same_digest()


if __name__ == "__main__":
    run_tests([v for k, v in globals().items() if k.startswith("test_") and callable(v)])
