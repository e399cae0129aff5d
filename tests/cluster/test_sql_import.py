#!/usr/bin/env python3
"""CSV files, SQL dumps and compressed files as sources of `holdfast import` and of the shell's .import.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_import.py [part of a test's name ...]"""
import bz2
import contextlib
import fcntl
import gzip
import json
import lzma
import os
import signal
import sqlite3
import subprocess
import sys
import zipfile

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, at, need_crash_points, run_tests  # noqa: E402
from tool_runs import refuse, succeed  # noqa: E402

SCHEMA = """
    CREATE TABLE "child rows"(id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES parent(id), note TEXT,
                              twice AS (id * 2));
    CREATE TABLE parent(id INTEGER PRIMARY KEY, name TEXT UNIQUE, size REAL);
    CREATE TABLE pairs(a, b, PRIMARY KEY(b, a)) WITHOUT ROWID; CREATE TABLE plain(text);
    INSERT INTO parent VALUES (1, 'a' || char(13, 10) || 'b\\n;', 9e999), (2, 'Inf', -9e999);
    INSERT INTO "child rows"(id, parent, note) VALUES (1, 2, x'00ff'), (9, 1, NULL);
    DELETE FROM "child rows" WHERE id = 9;
    INSERT INTO pairs VALUES (1, 2.0); INSERT INTO plain(rowid, text) VALUES (1, 'outer words');
    CREATE INDEX by_note ON "child rows"(note); CREATE VIEW names AS SELECT name FROM parent;
    CREATE TRIGGER counted AFTER INSERT ON parent BEGIN INSERT INTO pairs VALUES (new.id, 'fired'); END;
    CREATE VIRTUAL TABLE words USING fts5(text); INSERT INTO words(rowid, text) VALUES (7, 'hello world');
    CREATE VIRTUAL TABLE external USING fts5(text, content = plain); INSERT INTO external(external) VALUES ('rebuild');
    CREATE VIRTUAL TABLE boxes USING rtree(id, low, high, +label); INSERT INTO boxes VALUES (3, 1, 2, 'x');
    ANALYZE;"""
QUERIES = ['SELECT id, parent, hex(note), twice FROM "child rows"', "SELECT id, hex(name), size > 0 FROM parent",
           "SELECT a, typeof(b) FROM pairs", "SELECT rowid, text FROM words('hello')", "SELECT count(*) FROM names",
           "SELECT rowid FROM external('outer')", "SELECT id, label FROM boxes WHERE low < 1.5",
           "SELECT name, seq FROM sqlite_sequence", "PRAGMA integrity_check",
           "SELECT type, name FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' AND name <> 'mine' ORDER BY name"]
D1 = """PRAGMA defer_foreign_keys=TRUE;
CREATE TABLE account(u REFERENCES user(id));
INSERT INTO "account" VALUES(1);
CREATE TABLE user(id integer PRIMARY KEY);
INSERT INTO "user" VALUES(1);
"""


class User:
    """Runs the tool in a directory that holds its files, with a directory of its own for temporary ones."""

    def __init__(self, c, *options):
        self.node, self.options = c.nodes[0], options
        self.dir, self.tmp = os.path.join(c.dir, "files"), os.path.join(c.dir, "tmp")
        for folder in self.dir, self.tmp:
            os.makedirs(folder, exist_ok=True)

    def save(self, name, data):
        with open(os.path.join(self.dir, name), "wb") as f:
            f.write(data.encode() if isinstance(data, str) else data)
        return name

    def read(self, name):
        with open(os.path.join(self.dir, name), "rb") as f:
            return f.read()

    def create(self, name, script):
        with contextlib.closing(sqlite3.connect(os.path.join(self.dir, name))) as db:
            db.executescript(script)
            return [[list(row) for row in db.execute(query)] for query in QUERIES] if script.endswith(SCHEMA) else None

    def start(self, command, *args, **env):
        return subprocess.Popen([os.path.abspath(HOLDFAST), command, *at(self.node), *self.options, *args],
                                cwd=self.dir, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                env={**CLEAN, "TMPDIR": self.tmp, **env})

    def finish(self, process, code=0, stdin=b""):
        out, err = process.communicate(stdin.encode() if isinstance(stdin, str) else stdin, timeout=PATIENCE * 4)
        assert process.returncode == code, (process.args, process.returncode, out, err)
        assert not os.listdir(self.tmp)
        return (out + err).decode()

    def run(self, *args, code=0, stdin=b""):
        return self.finish(self.start(*args), code, stdin)

    def query(self, sql, command="SQL.QUERY"):
        def decode(value):
            return value.decode() if isinstance(value, bytes) else value
        reply = self.node.call(command, *(("DATABASE", self.options[1]) if self.options else ()), sql)
        return [[decode(value) for value in row] for row in reply[reply.index(b"rows") + 1]]

    def execute(self, *statements):
        for sql in statements:
            self.query(sql, "SQL.EXEC")

    def table(self, name="t"):
        """The columns and the rows, as SQL."""
        columns = self.query(f"SELECT name, type FROM pragma_table_info('{name}')")
        values = " || ',' || ".join('quote("%s")' % column.replace('"', '""') for column, _ in columns)
        return [",".join(" ".join(c) for c in columns)] + [r[0] for r in self.query(f"SELECT {values} FROM {name}")]

    def load(self, data, *options):
        self.execute("DROP TABLE IF EXISTS t")
        self.output = self.run("import", self.save("t.csv", data), *options)
        return self.table()

    def refused(self, data, *options):
        return self.run("import", self.save("t.csv", data), *options, code=1)


def zstd(data):
    return subprocess.run(["zstd", "-c"], input=data, capture_output=True, check=True).stdout


def check_spreadsheets(u):
    text = 'id,name,price\n1,"Zoë, ""Z""",1234.5\n2,€ 5\' 3",\n'
    german = 'id;name;price\n1;"Zoë, ""Z""";1.234,5\n2;€ 5\' 3";\n'
    expected = ["id INTEGER,name TEXT,price REAL", "1,'Zoë, \"Z\"',1234.5", "2,'€ 5'' 3\"',NULL"]
    for data in (text, "\ufeff" + text.replace("\n", "\r\n"), text.replace("\n", "\r")[:-1],
                 "\ufeff" + german.replace(";", "\t"), german,
                 "sep=;\r\n" + german, text.replace("\n", ",,\n\n , ,\n") + "\x1a", gzip.compress(text.encode())):
        assert u.load(data) == expected, data
    for title, data in ("Report,,\n,,\n", text), ("Sales, 2024\n", german), ("From,Ada\nTo,Bob\n\n", text):
        lines = str(title.count("\n"))
        u.execute("DROP TABLE t")
        assert f"or --skip {lines};" in u.refused(title + data)
        assert u.load(title + data, "--skip", lines) == expected
    assert u.load(",\n,\n1,2\n,\n", "--skip", "1", "--no-header")[1:] == ["NULL,NULL", "1,2", "NULL,NULL"]
    assert u.load("a,b\n1,2\n,\n", "--omit-empty")[1:] == ["1,2"]
    assert u.load('a,a,,A_2, b ,"x"");--"\n"1\r\n2",=1+1,x, y ,"",\n', "--header") == [
        'a TEXT,a_2_2 TEXT,column3 TEXT,A_2 TEXT,b TEXT,x");-- TEXT', "'1\r\n2','=1+1','x',' y ','',NULL"]
    assert u.load("a,b,\nx,y\nz,z,3\n")[1:] == ["'x','y',NULL", "'z','z',3"]
    texts = "01234,12345678901234567890,+4930123,1E5,100.200.100.200,0.1234567890123456789"
    assert u.load(f"a,b,c,d,e,f,g,h\n{texts},-9223372036854775808,1e-05\n")[1] == ",".join(
        f"'{value}'" for value in texts.split(",")) + ",-9223372036854775808,1.0e-05"
    members = gzip.compress(b"a\n") + gzip.compress(b"1\n")
    assert u.load(members + bytes(9))[1:] == ["1"] and "followed by other data" in u.refused(members + b"2\n")
    assert u.load("a\n1\n2\nn/a\n")[0] == "a TEXT" and 'line 4: "n/a"' in u.output
    assert u.load("a\n$1\n2 kg\n")[0] == "a TEXT" and 'line 2: "$1"' in u.output


def check_ambiguous_files(u):
    for data, message, options, last_row in [
            ("a;b,c\nx;y,z\n", "line 1: the separator may be", ["--separator", ";"], "'x','y,z'"),
            ("a;b\nx;1\ny;1.234\n", "line 3: the '.' of \"1.234\"", ["--decimal", ","], "'y',1234"),
            ('a,b\nx,"1,234"\n', "line 2: the ',' of", ["--text"], "'x','1,234'"),
            ("a,A\nx,y\n", 'line 1: the name "A" is repeated', ["--header"], "'x','y'"),
            ("1,x\n2,y\n", "line 1: the first row contains a number", ["--no-header"], "2,'y'"),
            ("land,2024\nx,1\n", "line 1: the first row contains a number", ["--header"], "'x',1"),
            ("name\nDoe,J\nRoe,M\n", "line 1: the table may begin here, or on line 2", ["--skip", "1"], "'Roe','M'"),
            ("a,b,\nx,y,\n,,\nv,w,note\nz,z,\n", "or on line 4", ["--skip", "0"], "'z','z',NULL"),
            ("a,b,\n1,y,\n,,\n2,w,note\n3,z,more\n", "or on line 4", ["--skip", "0"], "3,'z','more'"),
            ("a,,\nx,,\nu,v,w\n", "or on line 3", ["--skip", "0"], "'u','v','w'"),
            ("a\nDvořák\n".encode("cp1250"), "line 2: the text is not UTF-8", ["--encoding", "cp1250"], "'Dvořák'"),
            ("a\nZoë\n".encode("utf-16"), "line 1: the text is not UTF-8", ["--encoding", "utf-16"], "'Zoë'"),
            ("a\nx\n".encode("utf-16-be"), "line 1: the text is not UTF-8", ["--encoding", "utf-16be"], "'x'"),
            ("a\ncafé\n".encode("mac_roman"), "line 2: the text is not", ["--encoding", "macintosh"], "'café'"),
            ('a,b\n"x\ny",1\nz\n', "line 4: the row has only 1 of the 2", ["--fill"], "'z',NULL"),
            ('a\tb\nx\t1\n"y\t2\n', "line 3: a quote is not closed", ["--no-quotes"], "'\"y',2"),
            ("a\nx\nпривет\n".encode("cp1251"), "line 3: the text is not UTF-8", ["--encoding", "cp1251"], "'привет'")]:
        u.execute("DROP TABLE IF EXISTS t")
        error = u.refused(data)
        assert message in error and options[0] in error, error
        assert u.query("SELECT name FROM sqlite_schema") == []
        assert u.load(data, *options)[-1] == last_row, data
    assert "line 3: the row has 3 fields" in u.refused("a\tb\n1\t2\n3\t4\t5\n", "--table", "other")
    assert "line 2: the text is not valid utf-16" in u.refused("a\n".encode("utf-16") + b"\x00\xd8",
                                                               "--encoding", "utf-16")


def check_existing_tables(u):
    u.execute("DROP TABLE t", "CREATE TABLE t(id INTEGER PRIMARY KEY, zip TEXT NOT NULL, price REAL DEFAULT 9, "
                              "boss INT REFERENCES t, twice AS (id * 2))")
    assert "or --skip 2;" in u.refused("Staff\n\nZIP;Boss;ID;twice\n007;2;1;0\n;;2;0\n")
    u.run("import", "t.csv", "--skip", "2")
    u.run("sql", f".import --csv -skip 1 {u.save('more.txt', 'w;x;y;z' + chr(10) + '3;1,5;1,5;')} t")
    u.run("sql", stdin=f".separator ;\n.import {u.save('tie.txt', '4;a,b,c,d;;')} t\n")
    before = u.table()
    assert before[1:] == ["1,'007',9.0,2", "2,'',9.0,NULL", "3,'1,5',1.5,NULL", "4,'a,b,c,d',NULL,NULL"]
    for data, message in [("id,zip\n5,a\n1,b\n", "t.csv, line 3: UNIQUE constraint failed"),
                          ("id,zip,boss\n5,a,6\n", "FOREIGN KEY"), ("id,zip,tax\n5,a,1\n", 'no column "tax"'),
                          ("id,zip,boss\n5,a,001\n", 'line 2: "001" in the column "boss" would lose digits'),
                          ("id,zip,price\n5,a,12345678901234567.89\n", "would lose digits"),
                          ("a,b,c,d\n5,a,1,1\n", "--skip 1")]:
        assert message in u.refused(data), data
    assert "already exists" in u.refused("id,zip\n5,a\n", "--existing", "fail")
    assert "1 rows would be imported" in u.run("import", "t.csv", "--dry-run")
    assert u.table() == before
    assert json.loads(u.run("import", u.save("t.csv", "id,zip\n1,new\n5,a\n"), "--existing", "keep", "--json")) == {
        "table": "t", "created": False, "rows": 1, "kept": 1, "dry_run": False}
    u.run("import", "-", "--table", "t", "--existing", "replace", "--omit-unknown", stdin="id,zip,tax\n1,new,0\n")
    assert u.table()[1] == "1,'new',9.0,2"
    script = (f".bail off\nBEGIN; DELETE FROM t;\n.import {u.save('good.csv', '8,a,,')} t\n"
              f".import {u.save('bad.csv', '9,a,,' + chr(10) + '8,a,,')} t\nCOMMIT;\n")
    assert "bad.csv, line 2: UNIQUE" in u.run("sql", stdin=script, code=1)
    assert u.query("SELECT id FROM t") == [[8]]


def check_inferred_types(u):
    for values, expected in (("1.10 2.50 3", "REAL 1.1 2.5 3.0"), ("1.0 2.25 Inf", "REAL 1.0 2.25 Inf"),
                             ("1.1 1.10", "TEXT '1.1' '1.10'"), ("1.10 1.9", "TEXT '1.10' '1.9'"),
                             ("1 1.0", "TEXT '1' '1.0'"), ('"1.5" "2"', "TEXT '1.5' '2'"), ("+1 -1", "TEXT '+1' '-1'")):
        assert " ".join(u.load("\n".join(["a", *values.split()]))).replace("9.0e+999", "Inf") == "a " + expected
        assert ("stored as TEXT" in u.output) == ("TEXT" in expected), u.output
    assert u.load('a\n1.1\n"1.10"\n', "--decimal", ".") == ["a REAL", "1.1", "1.1"]
    assert u.load('"a","b"\n"1.5",""\n"","2"\n') == ["a REAL,b INTEGER", "1.5,NULL", "NULL,2"]
    u.run("import", u.save("t.csv", 'a,b\n"","3"\n"4",""\n'))
    assert u.table()[3:] == ["NULL,3", "4.0,NULL"]


def check_round_trips(u):
    texts = ["'%s'" % text.replace("'", "''") for text in (
        "+49 30", "'+49 30", "''=1", "'", "'tis", "@ada", "-", "-5", "'-5", "\t", " ", "", "NULL", "007", "1.10", "1,5",
        "Inf", "x'00'", 'a"b', "a|b", "a;b", "a\r\nb", "\uff1d1")]
    numbers = ["2.0", "1.234", "-0.1", "0.30000000000000004", "1e300", "-9e999"]

    def copy(definition, rows, *options, is_new=False, header=("--header",), raw=()):
        u.execute("DROP TABLE IF EXISTS t", f"CREATE TABLE t({definition})",
                  "INSERT INTO t VALUES " + ",".join(f"({row})" for row in rows))
        before = u.table()
        u.save("t.csv", u.run("sql", "--csv", *header, *raw, "SELECT * FROM t"))
        u.execute("DROP TABLE t" if is_new else "DELETE FROM t")
        u.run("import", "t.csv", *options, *raw)
        assert u.table() == before, (definition, u.read("t.csv"), u.table())

    for is_new in False, True:
        copy('"=a" TEXT', ["NULL", *texts, "x'00ff'", "x''", "NULL"], is_new=is_new)
        copy("a TEXT, b TEXT", ["NULL, NULL", "'', ''", "' ', NULL", "'1.10', '12'"], is_new=is_new)
        copy("a REAL, b INTEGER", [f"{n}, -9223372036854775808" for n in numbers] + ["NULL, NULL"], is_new=is_new)
    copy("a", [*texts, *numbers, "2", "9007199254740993", "NULL", "x'41'"])
    copy("a INTEGER, b TEXT", ["NULL, NULL", "1, '=1'", "'', ''"], "--no-header", header=())
    copy("a TEXT", texts, "--separator", ",", raw=["--raw"])


def test_csv_keeps_every_value():
    with Cluster(1) as c:
        check_inferred_types(User(c))
        check_round_trips(User(c))


def test_csv_files():
    with Cluster(1) as c:
        check_spreadsheets(User(c))
        check_ambiguous_files(User(c))
        c.nodes[0].call("SQL.DATABASE", "CREATE", "acme")
        u = User(c, "--sql-database", "acme")
        u.load("a\nx\n")
        check_existing_tables(u)


def test_an_import_is_whole_after_a_failover_and_absent_after_an_interruption():
    need_crash_points()

    def pause(*args):
        process = u.start(*args, HOLDFAST_PAUSE_AT="import-batch")
        assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1]), process.communicate()
        return process

    def resume(process, *signals, code=0):
        for number in *signals, signal.SIGCONT:
            process.send_signal(number)
        return u.finish(process, code)

    with Cluster(3) as c:
        u = User(c)
        u.save("t.csv", "n\n" + "".join(f"{i}\n" for i in range(5000)))
        u.save("d.sql", "CREATE TABLE d(n);" + "INSERT INTO d VALUES (1);" * 5000)
        for args in ("import", "t.csv"), ("sql", ".import t.csv t"), ("import", "d.sql", "--add"):
            assert "interrupted; nothing was imported" in resume(pause(*args), signal.SIGINT, code=1)
            assert u.query("SELECT name FROM sqlite_schema") == []
        process = u.start("import", "-")
        process.stdin.write(b"x" * (fcntl.fcntl(process.stdin, fcntl.F_SETPIPE_SZ, 4096) + 1))
        process.stdin.flush()  # more than the pipe holds, so the tool is reading
        resume(process, signal.SIGTERM, code=-signal.SIGTERM)
        u.execute("CREATE TABLE t(n INT CHECK (n <> 4999))")
        assert "line 5001: CHECK" in u.run("import", "t.csv", code=1)
        assert u.query("SELECT count(*) FROM t") == [[0]]
        u.execute("DROP TABLE t")
        u.node = c.followers()[0]
        process = pause("import", "t.csv")
        c.leader().kill()
        assert "the import starts again" in resume(process)
        assert u.query("SELECT count(*), count(DISTINCT n) FROM t") == [[5000, 5000]]


def check_dumps(u, expected):
    dump = subprocess.run(["sqlite3", "app.db", ".dump"], cwd=u.dir, capture_output=True, check=True).stdout
    # What sqlite3 3.53 writes in addition.
    newer = dump.replace(b"1e999", b"Inf").replace(b"'outer words'", b"unistr('outer\\u000awords')")
    newer = b"/* WARNING */\n" + newer.replace(b"DELETE FROM sqlite_sequence;", b"""
        INSERT INTO sqlite_stat4 VALUES('t','i','1','0','0',x'00');
        CREATE TABLE IF NOT EXISTS sqlite_sequence(name,seq); DELETE FROM sqlite_sequence;""")
    for args, stdin in (([u.save("app.sql", dump)], b""), (["-"], zstd(newer)),
                        ([u.save("saved", dump.decode().replace("\n", "\r\n").encode("utf-16")), "--encoding=utf-16"],
                         b"")):
        u.run("import", *args, "--existing", "replace", stdin=stdin)
        assert [u.query(query) for query in QUERIES] == expected
    assert "--add" in u.run("import", "app.sql", code=1)
    assert "holdfast import" in u.run("sql", stdin="PRAGMA writable_schema=ON;", code=1)
    assert "holdfast import" in u.run("sql", f".read {u.save('d1.sql', D1)}", code=1)
    assert "line 6: the text is not UTF-8" in u.run("import", "-", code=1, stdin=(D1 + "-- é").encode("cp1252"))
    table = "CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO t VALUES (1);"
    counter = "CREATE TABLE sqlite_sequence(name,seq); INSERT INTO sqlite_sequence VALUES ('t', 7);"
    for text in (table + counter, counter + table + "CREATE TABLE sqlite_stat1(tbl,idx,stat);",
                 table + "DROP TABLE IF EXISTS sqlite_sequence;" + counter):
        u.run("import", "-", "--format", "sql", "--existing", "replace", stdin=text)
        assert u.query("INSERT INTO t VALUES (NULL) RETURNING id", "SQL.EXEC") == [[8]], text
    u.run("import", "d1.sql", "--existing", "replace")
    files = sorted(os.listdir(u.dir))
    for data, message in [(D1 + "\nINSERT INTO user\nVALUES(1);", "bad.sql, line 7: UNIQUE"),
                          (dump[:dump.index(b"COMMIT")], "may be truncated"), ("-- nothing\n", "creates no table"),
                          ("ATTACH 'app.db' AS a; CREATE TABLE t AS SELECT * FROM a.parent;", "line 1: a dump may not"),
                          (D1 + "VACUUM INTO 'copy.db';", "line 6: a dump may not"),
                          (D1 + ".output copy.txt\n", "line 6: a dump may not"),
                          ("SELECT load_extension('./app.db');", "line 1: a dump may not"),
                          ("SELECT writefile('copy.txt', 'x');", "no such function")]:
        assert message in u.run("import", u.save("bad.sql", data), "--existing", "replace", code=1), data
    assert sorted(os.listdir(u.dir)) == sorted(files + ["bad.sql"])
    assert u.query("SELECT count(*) FROM account JOIN user ON u = id") == [[1]]


def check_compressions(u, expected):
    database = u.read("app.db")
    for args, stdin in (([u.save("app.db.gz", gzip.compress(database))], b""), (["-"], database),
                        ([u.save("app.db.zst", zstd(database[:99]) + zstd(database[99:]))], b"")):
        u.execute("DROP TABLE IF EXISTS pairs")
        u.run("import", *args, "--existing", "replace", stdin=stdin)
        assert [u.query(query) for query in QUERIES] == expected
    with zipfile.ZipFile(os.path.join(u.dir, "a.zip"), "w") as archive:
        archive.writestr("a.csv", "a\n")
    for name, data, message in [("a.zst", zstd(database)[:-5], "truncated"), ("a.xlsx", u.read("a.zip"), "as CSV"),
                                ("a.csv.xz", lzma.compress(b"a\n"), "xz -dc"), ("a.sql", bz2.compress(b";"), "bzip2"),
                                ("a.zip", u.read("a.zip"), "zip file"), ("a.txt", "a,b\n", "--format csv")]:
        assert message in u.run("import", u.save(name, data), code=1), name
    u.node.call("SET", "key", "value")
    u.run("export", "--rdb", "dump.rdb", "--allow-loss")
    u.run("backup", "--out", "backup.zst")
    for stdin in zstd(u.read("dump.rdb")), gzip.compress(u.read("backup.zst")):
        u.node.call("FLUSHALL")
        assert "1 keys imported" in u.run("import", "-", "--keys", stdin=stdin)


def check_additions(c, expected):
    for i, source in enumerate(["app.sql", "app.db.gz"]):
        c.nodes[0].call("SQL.DATABASE", "CREATE", f"d{i}")
        u = User(c, "--sql-database", f"d{i}")
        u.execute("CREATE TABLE mine(a)", "INSERT INTO mine VALUES (1)", "CREATE INDEX By_Note ON mine(a)",
                  "CREATE TABLE words_data(a)", "CREATE TRIGGER parent AFTER DELETE ON mine BEGIN SELECT 1; END")
        error = u.run("import", source, "--add", code=1)
        assert 'index "by_note"' in error and '"words_data"' in error and "2 names" in error, error
        u.execute("DROP INDEX by_note", "DROP TABLE words_data", "DROP TRIGGER parent")
        assert 'create table "boxes"' in u.run("import", source, "--add", "--dry-run")
        assert u.query("SELECT name FROM sqlite_schema") == [["mine"]]
        u.run("import", source, "--add")
        assert [u.query(query) for query in QUERIES] == expected and u.query("SELECT a FROM mine") == [[1]]
    u.create("late.db", "PRAGMA encoding = 'UTF-16'; CREATE TABLE a(x); INSERT INTO a(rowid, x) VALUES (5, 'é');"
                        "CREATE TABLE z(x CHECK (x)); PRAGMA ignore_check_constraints = ON; INSERT INTO z VALUES (0)")
    assert "z: CHECK" in u.run("import", "late.db", "--add", code=1)
    u.run("import", "late.db", "--add", "--table", "a")
    u.execute("UPDATE a SET rowid = 6")
    assert "1 rows" in u.run("import", "late.db", "--table", "a")
    assert u.query("SELECT rowid, x FROM a") == [[5, "é"], [6, "é"]]


def test_dumps_compressed_files_and_added_tables():
    with Cluster(1) as c:
        u = User(c)
        expected = u.create("app.db", SCHEMA)
        check_dumps(u, expected)
        check_compressions(u, expected)
        check_additions(c, expected)


def test_a_file_of_zero_bytes_is_a_new_database_and_replaces_nothing():
    with Cluster(1) as c:
        u = User(c)
        c.settle()
        for name in "new.db", "new.SQLite3", "data", "appendonly.aof", "backup.zst", "cut.db", "cut.db-wal":
            u.save(name, "")
        u.create("header", "PRAGMA journal_mode = WAL")
        for i, name in enumerate(["new.db", "data", "header"]):
            assert "imported a SQL database" in u.run("import", name, "--sql-database", f"d{i}")
            u.node.call("SQL.EXEC", "DATABASE", f"d{i}", "CREATE TABLE t(a)")
        for args in ["new.SQLite3"], ["data", "--tables", "--existing", "replace"], ["header"]:
            assert "imported a SQL database" in u.run("import", *args)
        assert "has no SQL tables" in u.run("import", "data", "--add", code=1)
        assert "is empty" in u.run("import", "data", code=1)
        for name in "appendonly.aof", "backup.zst", "cut.db", "-", u.save("new.db.gz", gzip.compress(b"")):
            assert "is empty" in u.run("import", name, "--sql-database", "other", code=1), name
        assert u.read("new.db") == u.read("cut.db-wal") == b""

        u.execute("CREATE TABLE t(a)")
        assert "never replaces" in u.run("import", "new.db", "--existing", "replace", code=1)
        assert u.query("SELECT name FROM sqlite_schema") == [["t"]]
        command = "tenant", "import", "acme", os.path.join(u.dir, "new.db"), "--yes", *at(u.node)
        succeed(*command)
        refuse("never replaces", *command)


if __name__ == "__main__":
    # A background job inherits an ignored SIGINT, and the shell would then ignore it too.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
