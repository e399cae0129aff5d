#!/usr/bin/env python3
"""Undoing a mistake: holdfast log, and holdfast import with --table, --group and --topic.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_undo.py [part of a test's name ...]"""
import json
import os
import signal
import subprocess

import restores
from archives import Directory, start_archive
from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, at, need_crash_points, run_tests, tool, wait_for
from hrana_wire import Stream, execute, refusal
from kafka_clients import JOIN, ask
from kafka_wire import Kafka
from replies import as_map, pipeline, rows

CAPTURE = "BEGIN INSERT INTO hf_commands(words) VALUES (json_array('INCR', 'fired')); END"
SCHEMA = "SELECT type, name, sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite_%' ORDER BY name"


class Operator:
    def __init__(self, c):
        self.node = c.leader()
        self.conn = self.node.conn()
        self.saved = os.path.join(c.dir, "saved")

    def run(self, *args, code=0):
        status, out, err = tool(*args, *at(self.node))
        assert status == code, (args, status, out, err)
        return out, err

    def sql(self, script):
        self.run("sql", script)

    def rows(self, statement):
        return rows(self.conn, statement)

    def back_up(self):
        self.run("backup", "--out", self.saved, "--force")

    def load(self, *args, code=0):
        """Returns the counts that are not 0, and the messages."""
        out, err = self.run("import", *args, "--json", code=code)
        return {name: n for name, n in json.loads(out or "{}").items() if n}, err

    def table(self, name, *args, code=0):
        return self.load(self.saved, "--table", name, *args, code=code)

    def log(self, *args):
        return [json.loads(line) for line in self.run("log", "--json", *args)[0].splitlines()]


def test_the_log_shows_a_migration_and_its_table_comes_back():
    with Directory() as store, Cluster(1).with_sql() as c:
        o = Operator(c)
        start_archive(c, store)
        o.sql(f"""CREATE TABLE customers(id INTEGER PRIMARY KEY AUTOINCREMENT, mail TEXT, upper AS (upper(mail)));
                  CREATE UNIQUE INDEX by_mail ON customers(mail); CREATE TABLE steps(v UNIQUE);
                  CREATE TABLE orders(id INTEGER PRIMARY KEY, customer REFERENCES customers ON DELETE CASCADE);
                  INSERT INTO customers(mail) VALUES ('a'), ('b'), ('c'); INSERT INTO orders VALUES (1, 1), (2, 2);
                  DELETE FROM customers WHERE id = 3;
                  CREATE TRIGGER capture AFTER INSERT ON customers {CAPTURE};
                  CREATE TRIGGER capture_order AFTER INSERT ON orders {CAPTURE}""")
        schema, first = o.rows(SCHEMA), o.conn.call("HF.TOKEN") + 1
        stream = Stream(o.node)
        stream.call(execute("BEGIN"), execute("INSERT INTO steps VALUES (?)", {"type": "integer", "value": "0"}))
        refusal(stream.call, execute("INSERT INTO steps VALUES (?)", {"type": "integer", "value": "1"}),
                execute("INSERT INTO steps VALUES (0)"), execute("DELETE FROM customers"), execute("SELECT 1"),
                {"type": "sequence", "sql": f"""/* {'-' * 5000} */ DROP\n  TABLE customers; COMMIT;
                    BEGIN; DROP TABLE orders; ROLLBACK; INSERT OR FAIL INTO steps VALUES (2), (1)"""})
        pipeline(o.conn, ("MULTI",), ("SQL.EXEC", f"-- {'-' * 5000}\nDELETE FROM steps"), ("SET", "k", 1), ("EXEC",))
        lines = o.log("--command", "sql", "--from", first)
        assert [line["command"][1] for line in lines] == [
            "INSERT INTO steps VALUES (?)", "DELETE FROM customers", "DROP TABLE customers",
            "INSERT OR FAIL INTO steps VALUES (2), (1)", "DELETE FROM steps"], lines
        assert lines[0]["command"][4:] == ["TIMES", "2"] and lines[0]["position"] == lines[1]["position"]
        assert o.log("--command", "sql.exec", "--from", first) == lines

        moment = "--before", lines[1]["position"], "--tmp", store.scratch
        o.sql("INSERT INTO steps VALUES ('later')")
        counts, err = o.load("--table", "orders", *moment, code=1)
        assert counts == {"rows": 2, "foreign_key_violations": 2} and "missing in customers" in err, (counts, err)
        counts, err = o.load("--table", "CUSTOMERS", *moment, "--dry-run")
        assert counts == {"changes": [{"action": "create", "kind": "table", "name": "customers"}], "tables": 1,
                          "rows": 2} and "orders refers to it with ON DELETE CASCADE" in err, (counts, err)
        assert o.load("--table", "customers", "--table", "orders", *moment)[0] == {"tables": 1, "rows": 2, "kept": 2}
        assert o.rows(SCHEMA) == schema and o.rows("SELECT * FROM steps") == [[b"later"]]
        assert o.conn.call("GET", "fired") is None
        o.sql("INSERT INTO customers(mail) VALUES ('d'); INSERT INTO orders VALUES (3, 4)")
        assert o.rows("SELECT id, upper FROM customers ORDER BY id") == [[1, b"A"], [2, b"B"], [4, b"D"]]
        assert o.conn.call("GET", "fired") == b"2"


def check_keys_and_values(o):
    tables = {"plain": "rowid, *", "named": "*", "clustered": "*", '"odd `name""["': "_rowid_, *", "boxes": "*",
              "words": "rowid, *"}
    o.sql(f"""CREATE TABLE plain(a, b); INSERT INTO plain(rowid, a, b) VALUES
                  (5, 0.1, x''), (7, '', NULL), (9, CAST(x'610062ff' AS TEXT), -9223372036854775808), (11, '', NULL);
              CREATE TABLE named(k TEXT PRIMARY KEY, v ANY) STRICT; INSERT INTO named VALUES ('a', '01'), ('b', 2);
              CREATE TABLE clustered(a, b, c AS (a || b) STORED, PRIMARY KEY (b DESC, a COLLATE NOCASE)) WITHOUT ROWID;
              INSERT INTO clustered VALUES ('x', 1), ('y', 1);
              CREATE TABLE "odd `name""["(rowid PRIMARY KEY, "a'b");
              INSERT INTO "odd `name""[" VALUES (NULL, 1), (NULL, 2), (1, 3);
              CREATE VIRTUAL TABLE boxes USING rtree(id, low, high, +note);
              INSERT INTO boxes VALUES (3, 0.1, 0.7, 'n'), (4, 1, 2, NULL);
              CREATE VIRTUAL TABLE words USING fts5(content); INSERT INTO words(rowid, content) VALUES (8, 'green tea');
              INSERT INTO words(words, rank) VALUES ('rank', 'bm25(2)');
              CREATE VIEW seen AS SELECT a FROM plain; CREATE TRIGGER view INSTEAD OF INSERT ON seen {CAPTURE}""")

    def state():
        return [o.rows(f"SELECT {what} FROM {name} ORDER BY 1, 2") for name, what in tables.items()]

    original, schema = state(), o.rows(SCHEMA)
    o.back_up()
    o.sql("DROP VIEW seen; " + "; ".join(f"DROP TABLE {name}" for name in tables))
    assert o.table("*")[0] == {"tables": 7, "rows": 14}
    assert state() == original and o.rows(SCHEMA) == schema
    assert o.rows("SELECT v FROM words_config WHERE k = 'rank'") == [[b"bm25(2)"]]
    counts, err = o.table("*")
    assert counts == {"kept": 15} and "other values" not in err, (counts, err)
    o.sql("; ".join(f"DELETE FROM {name}" for name in tables))
    assert o.table("*")[0] == {"rows": 14, "kept": 1} and state() == original
    assert o.rows("SELECT rowid FROM words('tea')") == [[8]]

    counts, err = o.table("*", "--table-prefix", "old_", code=1)
    assert counts == {"tables": 6, "rows": 14, "failed": 1} and "no rows of its own" in err, (counts, err)
    for name in "plain", "named", "clustered", "boxes", "words":
        assert o.rows(f"SELECT {tables[name]} FROM old_{name} ORDER BY 1, 2") == original[list(tables).index(name)]
    assert o.table("*d", "--table-prefix", "old_")[0] == {"kept": 4}

    o.sql("""DELETE FROM named; INSERT INTO named VALUES ('later', 0), ('b', 'changed');
             UPDATE clustered SET a = 'X' WHERE a = 'x'; UPDATE boxes SET high = 9; UPDATE words SET content = 'no'""")
    counts, err = o.table("named")
    assert counts == {"rows": 1, "kept": 1} and '1 rows have other values now and are kept, such as "named b"' in err
    assert o.table("named", "--existing", "fail", code=1)[0] == {"conflicts": 1}
    assert o.table("named", "--existing", "replace", "--dry-run")[0]["changes"] == [
        {"action": "replace", "kind": "row", "name": "named b"}]
    assert o.table("*", "--existing", "replace")[0] == {"rows": 5, "kept": 10}
    original[1].append([b"later", 0])
    assert state() == original


def check_later_changes(o):
    o.sql(f"""CREATE TABLE t(id INTEGER PRIMARY KEY, mail UNIQUE ON CONFLICT REPLACE, note);
              INSERT INTO t VALUES (1, 'a', 'x'), (2, 'b', 'y'); CREATE INDEX by_note ON t(note);
              CREATE TRIGGER one AFTER INSERT ON t {CAPTURE}; CREATE TRIGGER another BEFORE UPDATE ON t {CAPTURE}""")
    o.back_up()
    o.sql("DELETE FROM t; INSERT INTO t VALUES (3, 'b', 'later'); ALTER TABLE t ADD COLUMN added DEFAULT 7")
    triggers = "SELECT sql FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = 't' ORDER BY rowid"
    before = o.rows(triggers)

    o.conn.call("ACL", "SETUSER", "shop", "on", ">secret", "~table:*", "+@read", "+@write", "+@connection")
    assert "no permission to change the schema" in o.table("t", "--user", "shop", "--password", "secret", code=1)[1]
    assert o.rows("SELECT id FROM t") == [[3]]

    counts, err = o.table("t", code=1)
    assert counts == {"rows": 1, "failed": 1} and 'row "t 2": UNIQUE constraint failed: t.mail' in err, (counts, err)
    assert o.rows("SELECT id, note, added FROM t ORDER BY id") == [[1, b"x", 7], [3, b"later", 7]]
    assert o.rows(triggers) == before and o.conn.call("GET", "fired") == b"1"

    o.sql("DELETE FROM t; ALTER TABLE t RENAME note TO remark")
    assert "may have been renamed" in o.table("t", code=1)[1] and o.rows("SELECT id FROM t") == []
    o.sql("ALTER TABLE t RENAME TO moved")
    counts, err = o.table("t", code=1)
    assert counts == {"tables": 1, "rows": 2, "failed": 3} and "the table moved uses that name" in err, (counts, err)
    o.sql("DROP TABLE t; CREATE TABLE t(mail, id INTEGER PRIMARY KEY)")
    assert "--allow-loss" in o.table("t", code=1)[1] and o.rows("SELECT id FROM t") == []
    counts, err = o.table("t", "--allow-loss")
    assert counts == {"rows": 2} and "no longer has the column note" in err and "CREATE INDEX by_note" in err, err
    o.sql("DROP TABLE t; CREATE TABLE t(id, mail, note)")
    assert "no longer has a primary key" in o.table("t", code=1)[1]
    assert "no such table" in o.table("absent", code=1)[1]
    o.load(o.saved, "--table", "t", "--tables", code=2)


def check_replaced_rows(o):
    o.sql("CREATE TABLE parent(id INTEGER PRIMARY KEY, code UNIQUE, v); INSERT INTO parent VALUES (1, 'a', 1.0)")
    o.back_up()
    o.sql("""UPDATE parent SET v = 1; CREATE TABLE child(code REFERENCES parent(code) ON DELETE CASCADE);
             INSERT INTO child VALUES ('a')""")
    assert o.table("parent", "--existing", "replace")[0] == {"rows": 1}
    assert o.rows("SELECT typeof(v), child.code FROM parent, child") == [[b"real", b"a"]]
    o.sql("DELETE FROM parent; INSERT INTO parent VALUES (1, 'b', 1.0); INSERT INTO child VALUES ('b')")
    counts, err = o.table("parent", "--existing", "replace", code=1)
    assert counts == {"rows": 1, "foreign_key_violations": 1} and 'table "child"' in err, (counts, err)


def check_full_text_indexes(o):
    o.sql("""CREATE TABLE docs(id INTEGER PRIMARY KEY, body);
             CREATE VIRTUAL TABLE docs_index USING fts5(body, content = 'docs', content_rowid = id);
             CREATE VIRTUAL TABLE bare USING fts5(body, content = '');
             CREATE TRIGGER docs_new AFTER INSERT ON docs BEGIN
                 INSERT INTO docs_index(rowid, body) VALUES (new.id, new.body); END;
             CREATE TRIGGER docs_old AFTER DELETE ON docs BEGIN
                 INSERT INTO docs_index(docs_index, rowid, body) VALUES ('delete', old.id, old.body); END;
             INSERT INTO docs VALUES (1, 'tea'), (2, 'cake')""")
    o.back_up()
    for mistake, name in ("DELETE FROM docs WHERE id = 1", "docs"), ("DROP TABLE docs_index", "docs_index"):
        o.sql(mistake)
        o.table(name)
        assert o.rows("SELECT rowid FROM docs_index('tea')") == [[1]]
    o.sql("INSERT INTO docs_index(docs_index, rank) VALUES ('integrity-check', 1)")
    assert "contentless" in o.table("bare", code=1)[1]


def test_every_kind_of_table():
    with Cluster(1) as c:
        o = Operator(c)
        o.back_up()
        assert "no such table" in o.table("t", code=1)[1]
        check_keys_and_values(o)
        check_later_changes(o)
        check_replaced_rows(o)
        check_full_text_indexes(o)
        assert o.rows("PRAGMA integrity_check") == [[b"ok"]]


def test_a_large_table_despite_interruptions():
    need_crash_points()
    n = 6500
    with Cluster(3) as c:
        o, follower = Operator(c), c.followers()[0]
        o.sql(f"""CREATE TABLE t(v); WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < {n})
                  INSERT INTO t SELECT i FROM n; CREATE TRIGGER capture AFTER INSERT ON t {CAPTURE}""")
        o.back_up()
        o.sql("DROP TABLE t")
        command = "import", o.saved, "--table", "t", "--quiet", *at(o.node)
        assert tool(*command, env={"HOLDFAST_CRASH_AT": "import-rows"})[0] == -signal.SIGKILL
        assert o.conn.call("SQL.EXEC", "INSERT INTO t VALUES (0)")[-1] == n + 1 and o.conn.call("GET", "fired") == b"1"

        wait_for("all client addresses", lambda: all(m["client-address"] for m in o.node.member_rows()))
        process = subprocess.Popen([HOLDFAST, *command], text=True, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                                   env={**CLEAN, "HOLDFAST_PAUSE_AT": "import-rows"})
        try:
            assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1])
            o.sql(f"CREATE TRIGGER new AFTER INSERT ON t {CAPTURE}")
            o.node.kill()
            process.send_signal(signal.SIGCONT)
            err = process.communicate(timeout=PATIENCE * 4)[1]
        finally:
            process.kill()
        assert process.returncode == 0, err
        conn = follower.conn()
        assert rows(conn, "SELECT count(*), sum(v = rowid) FROM t") == [[n + 1, n]]
        assert conn.call("GET", "fired") == b"1"


def test_offsets_and_a_topic_that_was_created_again():
    with Directory() as store, Cluster(1).with_kafka() as c:
        o = Operator(c)
        call = o.conn.call
        start_archive(c, store)
        call("HF.TOPIC", "CREATE", "orders", "PARTITIONS", 3)
        pipeline(o.conn, *[("HF.PRODUCE", "orders", "PARTITION", i % 3, "VALUE", i) for i in range(15)],
                 ("HF.PRODUCE", "mails", "VALUE", "old"), ("HF.GROUP", "COMMIT", "billing", "mails", 0, 1),
                 ("HF.GROUP", "COMMIT", "billing", "orders", 0, 2, "METADATA", "note"),
                 ("HF.GROUP", "COMMIT", "billing", "orders", 1, 1))

        def offsets(topic="orders"):
            return [(row[3], row[5], row[13]) for row in call("HF.GROUP", "OFFSETS", "billing", topic)]

        o.run("group", "reset", "billing", "orders", "--to", "end")
        call("HF.GROUP", "COMMIT", "billing", "mails", 0, 0)
        call("HF.TOPIC", "TRIM", "orders", 1, 3)
        moment = "--before", o.log("--command", "hf.group reset")[0]["position"], "--tmp", store.scratch
        group = "--group", "billing", *moment
        assert [change["name"] for change in o.load(*group, "--dry-run")[0]["changes"]] == [
            "billing mails 0 1", "billing orders 0 2", "billing orders 1 3", "billing orders 2 none"]
        assert o.load(*group, "--keep")[0] == {"kept": 4} and offsets() == [(i, 5, b"") for i in range(3)]
        counts, err = o.load(*group, "--group-topic", "orders")
        assert counts == {"group_offsets": 3} and "partition 0: from 5 to 2\n" in err and "were deleted" in err, err
        assert offsets() == [(0, 2, b"note"), (1, 3, b"")] and offsets("mails") == [(0, 0, b"")]
        assert "no such group" in o.load("--group", "absent", *moment, code=1)[1]
        o.load(*group, "--keys", code=2)

        assert o.load("--topic", "mails", *moment)[0] == {"kept": 1}
        call("HF.TOPIC", "DELETE", "mails")
        call("HF.TOPIC", "CREATE", "old.mails")
        call("HF.TOPIC", "CREATE", "mails")
        for _ in "with fewer records", "with as many":
            counts, err = o.load("--topic", "mails", *moment, code=1)
            assert counts == {"failed": 1} and "created again" in err and "--topic-prefix old2. " in err, err
            call("HF.PRODUCE", "mails", "VALUE", "new")
        assert "created again" in o.load(*group, code=1)[1] and offsets("mails") == []
        assert o.load("--topic", "mails", "--topic-prefix", "old2.", *moment)[0]["records"] == 1
        assert o.load("--topic", "mails", "--topic-prefix", "old2.", *moment)[0] == {"kept": 1}

        o.run("group", "reset", "billing", "orders", "--to", "end")
        assert ask(Kafka(o.node.kafka_port), JOIN, 3, 2, "billing", 600000, 600000, "", "consumer",
                   [("range", b"m")])[0] == 0
        assert "has members" in o.run("group", "reset", "billing", "orders", "--to", "first", "--dry-run")[1]
        counts, err = o.load(*group, "--group-topic", "orders", code=1)
        assert counts == {"failed": 1} and "GROUPBUSY" in err and offsets() == [(i, 5, b"") for i in range(3)], err


def test_lag_omits_the_gap_of_a_restore():
    with Cluster(1) as c:
        c.leader().call("HF.PRODUCE", "t", "VALUE", "old")
        restores.backup(c)()
        o = Operator(c)
        assert restores.is_recent(o.conn.call("HF.PRODUCE", "t", "VALUE", "new")[1])
        for options in ("--dry-run",), ():
            out, _ = o.run("group", "reset", "g", "t", "--to", "first", "--json", *options)
            assert json.loads(out)[0]["lag"] == 2, out
        o.back_up()
        assert o.load(o.saved, "--topic", "t", "--topic-prefix", "old.")[0]["records"] == 2
        assert as_map(o.conn.call("HF.GROUP", "OFFSETS", "g", "old.t")[0])["lag"] == 2


if __name__ == "__main__":
    run_tests([test_the_log_shows_a_migration_and_its_table_comes_back, test_every_kind_of_table,
               test_a_large_table_despite_interruptions, test_offsets_and_a_topic_that_was_created_again,
               test_lag_omits_the_gap_of_a_restore])
