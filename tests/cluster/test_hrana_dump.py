#!/usr/bin/env python3
"""GET /dump on the SQL port. Needs the program sqlite3.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_hrana_dump.py [part of a test's name ...]"""
import contextlib
import http.client
import math
import os
import random
import socket
import sqlite3
import struct
import subprocess
import tempfile

from harness import PATIENCE, Cluster, at, run_tests, tool, wait_for
from hrana_wire import Stream

cluster = Cluster(1).with_sql()
node = cluster.nodes[0]

SCHEMA = """
PRAGMA user_version = 7;
CREATE TABLE child(parent REFERENCES counted);
CREATE TABLE counted(id INTEGER PRIMARY KEY AUTOINCREMENT, a, twice AS (a * 2), b, sum AS (a + b) STORED);
INSERT INTO counted(a, b) VALUES (1, 2), (3, 4), (5, 6);
DELETE FROM counted WHERE id <> 2;
INSERT INTO child VALUES (2);
CREATE TABLE `odd "name";
'--`("select", "a b", rowid, oid);
INSERT INTO `odd "name";
'--`(_rowid_, "select", rowid) VALUES (-9223372036854775808, 1, 2), (-1, 3, 4), (0, 5, 6), (9223372036854775807, 7, 8);
CREATE TABLE no_alias(id INTEGER PRIMARY KEY DESC, virtual AS (id + 1), x);
INSERT INTO no_alias(rowid, id) VALUES (5, 5), (9, 1);
CREATE VIEW numbers AS WITH RECURSIVE c(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM c LIMIT 500) SELECT n FROM c;
CREATE TABLE hidden(rowid, _rowid_, oid);
INSERT INTO hidden SELECT n % 3, n % 5, n FROM numbers;
CREATE TABLE keyed(a, b, c, d, PRIMARY KEY(c DESC, a COLLATE NOCASE, b DESC)) WITHOUT ROWID;
INSERT INTO keyed SELECT char(65 + n % 7 + n % 2 * 32), iif(n % 2, n, CAST(n AS BLOB)), n % 3, n FROM numbers;
CREATE TABLE empty(x);
CREATE TABLE value(x);
INSERT INTO value VALUES (NULL), (-9223372036854775808), (''), (x''), (x'00ff'), ('it''s
.quit
/
COMMIT;'), (char(97, 13, 10, 98, 0, 99)), (CAST(x'61ff' AS TEXT)), ('é😀'), (randomblob(600000)),
    (printf('%.*c', 300000, ''''));
CREATE TABLE note(body);
INSERT INTO note(rowid, body) VALUES (3, 'red fox'), (8, 'blue whale');
CREATE VIRTUAL TABLE plain USING fts5(body);
CREATE VIRTUAL TABLE external USING fts5(body, content=note);
CREATE VIRTUAL TABLE contentless USING fts5(body, content='');
INSERT INTO plain(rowid, body) SELECT rowid, body FROM note;
INSERT INTO external(external) VALUES ('rebuild');
INSERT INTO contentless(rowid, body) SELECT rowid, body FROM note;
CREATE VIRTUAL TABLE box USING rtree(id, low, high, +label);
INSERT INTO box SELECT n, n, n + 0.1, 'b' || n FROM numbers;
CREATE TRIGGER add_note INSTEAD OF INSERT ON numbers BEGIN INSERT INTO note VALUES (new.n); END;
CREATE TRIGGER index_note AFTER INSERT ON note
    BEGIN INSERT INTO external(rowid, body) VALUES (new.rowid, new.body); END;
CREATE UNIQUE INDEX by_d ON keyed(d);
ANALYZE keyed;
CREATE VIEW commented AS SELECT 1 -- to the end"""


@contextlib.contextmanager
def loaded(dump, succeeds=True):
    """The database that SQLite's shell makes of a dump."""
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "loaded.db")
        shell = subprocess.run(["sqlite3", "-bail", path], input=dump, capture_output=True, check=False)
        assert (shell.returncode == 0 and not shell.stderr) == succeeds, shell.stderr[:1000]
        with contextlib.closing(sqlite3.connect(path)) as db:
            db.text_factory = bytes
            yield db


def exact(value):
    return struct.pack("d", value) if isinstance(value, float) else value


def test_sqlite_loads_equal_content():
    s = Stream(node)
    assert s.fetch("/dump") == (200, b"PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCOMMIT;\n")
    s.call({"type": "sequence", "sql": SCHEMA})
    seeded = random.Random(1)
    floats = [0.0, -0.0, 1.0, 0.1, 1e15, 1e19, 5e-324, 2.2250738585072014e-308, 1.7976931348623157e308,
              *(round(seeded.uniform(-1000, 1000), seeded.randrange(12)) for _ in range(4000)),
              *(seeded.random() * 10 ** seeded.randrange(-70, 70) for _ in range(2000)),
              *filter(math.isfinite, struct.unpack("2000d", seeded.randbytes(16000)))]
    s.sql("CREATE TABLE float AS SELECT 1e999 AS x UNION ALL SELECT -1e999")
    s.sql("INSERT INTO float VALUES " + ",".join(["(?)"] * len(floats)),
          *({"type": "float", "value": x} for x in floats))
    status, dump = s.fetch("/dump")
    assert status == 200 and b'INSERT INTO "float" VALUES(0.1);' in dump and dump.endswith(b"\nCOMMIT;\n")
    assert node.counter("sql_read_transactions") == 0
    with loaded(dump) as db:
        assert [exact(x) for x, in db.execute("SELECT x FROM float")] == [*map(exact, [math.inf, -math.inf, *floats])]
        for query in ("SELECT type, name, iif(name = 'commented', '', sql) FROM sqlite_schema "
                      "WHERE name <> 'sqlite_stat4' ORDER BY 2",
                      "PRAGMA user_version", "SELECT * FROM sqlite_sequence", "SELECT * FROM sqlite_stat1",
                      "SELECT * FROM counted, child, commented", 'SELECT _rowid_, * FROM `odd "name";\n\'--`',
                      "SELECT rowid, * FROM no_alias", "SELECT * FROM hidden", "SELECT * FROM keyed NOT INDEXED",
                      "SELECT typeof(x), x FROM value", "SELECT rowid, * FROM plain('whale')",
                      "SELECT rowid, * FROM external('whale')", "SELECT rowid FROM contentless('fox')",
                      "SELECT id, label FROM box WHERE low > 400 AND high < 410 ORDER BY 1", "PRAGMA integrity_check"):
            rows = node.call("SQL.QUERY", query)[3]
            assert rows and [*map(list, db.execute(query))] == rows, query
        db.execute("INSERT INTO numbers VALUES ('grey seal')")
        assert db.execute("SELECT rowid FROM external('seal')").fetchall() == [(9,)]

    node.call("SQL.DATABASE", "CREATE", "copy")
    with tempfile.NamedTemporaryFile(suffix=".sql") as file:
        file.write(dump)
        file.flush()
        code, _, errors = tool(*at(node), "import", "--sql-database", "copy", file.name)
        assert code == 0, errors
    assert sorted(Stream(node, prefix="/db/copy").fetch("/dump")[1].splitlines()) == sorted(dump.splitlines())

    node.call("ACL", "SETUSER", "reader", "on", ">secret", "%R~table:*", "+@read")
    node.call("ACL", "SETUSER", "limited", "on", ">secret", "%R~table:c*", "+@read")
    assert Stream(node, "reader:secret").fetch("/dump") == (200, dump)
    status, error = Stream(node, "limited:secret").fetch("/dump")
    assert (status, error["code"]) == (403, "SQLITE_AUTH") and node.counter("sql_read_transactions") == 0
    with socket.create_connection(("127.0.0.1", node.sql_port), PATIENCE) as raw:
        raw.sendall(b"GET /dump HTTP/1.0\r\n\r\n")
        assert raw.makefile("rb").read().partition(b"\r\n\r\n")[2] == dump


def test_the_shell_runs_no_line_of_a_definition_as_a_command():
    node.call("SQL.DATABASE", "CREATE", "lines")
    s = Stream(node, prefix="/db/lines")
    s.sql("CREATE TABLE go AS SELECT 3 AS print")
    s.sql("CREATE VIEW v AS SELECT\n Go -- table\n.print\n/\r\n.5 FROM go")
    with loaded(s.fetch("/dump")[1]) as db:
        assert db.execute("SELECT * FROM v").fetchall() == [(6,)]


def test_a_domain_name_needs_a_password():
    """A web page that uses DNS rebinding sends no Origin with a GET."""
    node.call("SQL.DATABASE", "CREATE", "web")
    node.call("ACL", "SETUSER", "web", "on", ">secret", "~*", "+@read")
    s = Stream(node, prefix="/db/web")
    for host in ("10.0.0.1:10379", "[::1]:10379", "localhost", "holdfast:10379"):
        s.headers["Host"] = host
        assert s.fetch("/dump")[0] == 200, host
    for token, is_allowed in ((None, False), ("default:any", False), ("web:secret", True)):
        s = Stream(node, token, "/db/web")
        s.headers["Host"] = "1.example.com:10379"
        assert s.sql("SELECT 1") == [["1"]]
        status = s.fetch("/dump")[0]
        assert status in ((200,) if is_allowed else (401, 403)), (token, status)


def begin_download():
    """Returns a response that the node cannot complete before it is read."""
    if not node.call("SQL.QUERY", "PRAGMA table_info(large)")[3]:
        node.call("SQL.EXEC", "CREATE TABLE large AS WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c "
                  "LIMIT 1200) SELECT n, zeroblob(iif(n > 1000, 50000, 1)) AS data FROM c")
    s = Stream(node)
    s.http.connect()
    s.http.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
    s.http.request("GET", "/dump")
    response = s.http.getresponse()
    assert response.status == 200
    return s, response


def test_a_slow_download_is_one_snapshot_beyond_the_limits_of_a_transaction():
    node.call("CONFIG", "SET", "sql-result-bytes", "1mb", "sql-transaction-timeout", "5000")
    try:
        _, response = begin_download()
        node.call("SQL.EXEC", "UPDATE large SET n = -n")
        Stream(node).sql("BEGIN TRANSACTION READONLY")
        wait_for("a later transaction to expire", lambda: node.counter("sql_read_timeouts_total") > 0)
        with loaded(response.read()) as db:
            assert db.execute("SELECT count(*), min(n), sum(length(data)) FROM large").fetchall() == [
                (1200, 1, 10001000)]
    finally:
        node.call("CONFIG", "SET", "sql-result-bytes", "128mb", "sql-transaction-timeout", "60000")


def test_a_dump_that_breaks_off_is_not_mistaken_for_complete():
    s, response = begin_download()
    response.close()
    s.http.close()
    _, response = begin_download()
    node.call("CLIENT", "KILL", "USER", "default")
    try:
        response.read()
        raise AssertionError("the response is complete")
    except http.client.IncompleteRead as e:
        assert b"\nROLLBACK; -- " in e.partial
        with loaded(e.partial, succeeds=False) as db:
            assert db.execute("SELECT * FROM sqlite_schema").fetchall() == []
    _, response = begin_download()
    assert node.stop() == 0


if __name__ == "__main__":
    with cluster:
        try:
            run_tests([v for k, v in list(globals().items()) if k.startswith("test_") and callable(v)])
        except SystemExit as end:
            if end.code != 0:
                raise
