#!/usr/bin/env python3
"""SQL tables as files: import and export of SQLite databases, backups, copies and repair.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_files.py [part of a test's name ...]"""
import os
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from archives import Directory, moment, start_archive, wait_archived  # noqa: E402
from harness import (CLEAN, HOLDFAST, PATIENCE, Cluster, ReplyError, at, need_crash_points, run_tests,  # noqa: E402
                     tool, wait_for)
from replies import rows  # noqa: E402

LARGE = """
    PRAGMA page_size = 16384; PRAGMA auto_vacuum = FULL; PRAGMA journal_mode = WAL; PRAGMA user_version = 7;
    CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, data BLOB);
    WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 1300)
    INSERT INTO t SELECT i, 'name' || i, randomblob(5000) FROM n;
    UPDATE t SET data = 'a mark to find' WHERE id = 700;
    CREATE TABLE plain(a); INSERT INTO plain(rowid, a) VALUES (40, 1.5);
    CREATE VIRTUAL TABLE words USING fts5(text); INSERT INTO words VALUES ('hello world');
    CREATE TRIGGER capture AFTER INSERT ON plain BEGIN
        INSERT INTO hf_commands(words) VALUES (json_array('INCR', 'captured')); END"""


def create(c, name, script):
    """The connection stays open, so a WAL is not checkpointed."""
    path = os.path.join(c.dir, name)
    db = sqlite3.connect(path)
    db.executescript(script)
    return path, db


def contents(db):
    assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    schema = db.execute("SELECT name, type, sql FROM sqlite_schema ORDER BY name").fetchall()
    return db.execute("PRAGMA user_version").fetchall(), schema, [
        db.execute(f"SELECT * FROM {name}").fetchall() for name, kind, _ in schema if kind == "table"]


def exported(c, *source):
    path = os.path.join(c.dir, "exported.db")
    code, _, err = tool("export", *source, "--sqlite", path, "--force", "--quiet")
    assert code == 0, err
    with closing(sqlite3.connect(path)) as db:
        return contents(db)


def start_paused_import(path, *args):
    process = subprocess.Popen([HOLDFAST, "import", path, "--quiet", *args], stdout=subprocess.PIPE,
                               stderr=subprocess.PIPE, text=True, env={**CLEAN, "HOLDFAST_PAUSE_AT": "import-pages:2"})
    assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1]), process.communicate()
    return process


def finish(process):
    process.send_signal(signal.SIGCONT)
    err = process.communicate(timeout=PATIENCE * 4)[1]
    return process.returncode, err


def test_an_import_leaves_no_files_beside_its_source():
    with Cluster(1) as c:
        path, source = create(c, "wal.db", "PRAGMA journal_mode = WAL; CREATE TABLE t(a); INSERT INTO t VALUES (1)")
        source.close()
        before = sorted(os.listdir(c.dir)), os.stat(path).st_mtime_ns
        for options in ["--add"], ["--existing", "replace"]:
            code, _, err = tool("import", path, *options, *at(c.nodes[0]))
            assert code == 0, err
            assert (sorted(os.listdir(c.dir)), os.stat(path).st_mtime_ns) == before, options


def test_an_import_survives_a_failover_and_a_damaged_node_is_repaired():
    """The database is three times as large as state-memory."""
    need_crash_points()
    with Cluster(3, extra=["--state-memory", "2mb"]) as c:
        path, source = create(c, "large.db", LARGE)
        old, other = c.leader(), c.followers()[0]
        process = start_paused_import(path, *at(other))
        assert rows(other, "SELECT name FROM sqlite_schema") == []
        old.kill()
        code, err = finish(process)
        assert code == 0, err
        assert not [name for name in os.listdir(c.dir) if "import" in name]
        assert exported(c, *at(other)) == contents(source)
        assert rows(other, "SELECT sum(length(data)) FROM t") == [[1299 * 5000 + 14]]
        assert other.counter("sql_cache_bytes") <= 2 << 20
        assert rows(other, "SELECT plain.rowid, text FROM plain, words('hello')") == [[40, b"hello world"]]
        other.call("SQL.EXEC", "INSERT INTO plain VALUES (2)")
        assert other.call("GET", "captured") == b"1"
        writers = [other.conn() for _ in range(4)]  # each replaces more pages than the writer's snapshot may keep
        for i, conn in enumerate(writers):
            conn.send("SQL.EXEC", "UPDATE t SET data = randomblob(5000) WHERE (id - 1) / 100 = CAST(? AS INT)", i)
        for conn in writers:
            reply = conn.read()
            assert isinstance(reply, list) and reply[reply.index(b"changes") + 1] == 100, reply
        assert other.call("FLUSHALL") == "OK"

        old.start().wait_ready()
        c.same_digest()
        assert old.stop() == 0
        assert exported(c, old.state_file()) == exported(c, *at(other))
        with open(old.state_file(), "r+b") as f:
            f.seek(f.read().index(b"a mark to find"))
            f.write(b"A")
        old.start().wait_ready()

        def is_repaired():
            try:
                reply = old.call("HF.READ", "EVENTUAL", "SQL.QUERY", "SELECT data FROM t WHERE id = 700")
            except ReplyError:
                return False
            assert [[b"a mark to find"]] in reply, reply
            return old.counter('repairs_total{kind="state"}') == 1
        wait_for("the repair", is_repaired)
        c.same_digest()


def test_an_import_replaces_tables_only_on_request_and_refuses_unusable_files():
    need_crash_points()
    with Cluster(1) as c:
        node, backup = c.leader(), os.path.join(c.dir, "backup.zst")
        large, _ = create(c, "large.db", LARGE)
        small, source = create(c, "a 'small?.db", "CREATE TABLE s(a); INSERT INTO s VALUES (1)")
        assert exported(c, *at(node)) == ([(0,)], [], [])

        def refuses(message, *args):
            code, _, err = tool("import", *args, *at(node), "--quiet")
            assert code in (1, 2) and message in err, (code, err)

        for i, (message, script) in enumerate([
                ("only UTF-8", "PRAGMA encoding = 'UTF-16'; CREATE TABLE t(a)"),
                ("virtual table old", "CREATE VIRTUAL TABLE old USING fts5(a); UPDATE old_config SET v = 99"),
                ("named hf_commands", "CREATE TABLE hf_commands(words)"),
                ("Holdfast node", "PRAGMA application_id = 0x48467374"),
                ("it is damaged", "CREATE TABLE t(a, b); CREATE INDEX i ON t(a); INSERT INTO t VALUES (1, 2);"
                 "PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, 't(a)', 't(b)')")]):
            refuses(message, create(c, f"bad{i}.db", script)[0])
        refuses("as a whole", small, "--match", "a*")
        for name, rules in ("writer", ["~*", "+@write", "+@connection"]), ("confined", ["~app:*", "+@all"]):
            assert node.call("ACL", "SETUSER", name, "on", ">secret", *rules) == "OK"
            refuses("NOPERM", small, "--user", name, "--password", "secret")
        assert tool("import", small, "--dry-run", *at(node))[0] == 0
        assert rows(node, "SELECT name FROM sqlite_schema") == []

        process = start_paused_import(large, *at(node))
        node.call("SQL.EXEC", "CREATE TABLE meanwhile(a)")
        code, err = finish(process)
        assert code == 1 and "--existing replace" in err and "unchanged" in err, err
        refuses("--existing replace", small)

        process = start_paused_import(large, *at(node), "--existing", "replace")
        assert tool("import", small, *at(node), "--existing", "replace")[0] == 0
        code, err = finish(process)
        assert code == 1 and "another import" in err, err
        assert tool("backup", "--out", backup, *at(node))[0] == 0
        assert exported(c, backup) == contents(source)

        node.call("SQL.EXEC", "DROP TABLE s")
        code, _, err = tool("import", backup, "--tables", *at(node))
        assert code == 0, err
        node.call("SQL.EXEC", "INSERT INTO s VALUES (2)")
        assert rows(node, "SELECT a FROM s") == [[1], [2]]


def test_the_tables_of_a_moment_are_exported_and_imported():
    with Directory() as store, Cluster(1) as c:
        node = c.nodes[0]
        start_archive(c, store)
        empty = moment(node)[0]
        path, source = create(c, "first.db", "CREATE TABLE t(v); INSERT INTO t VALUES (1)")
        assert tool("import", path, *at(node))[0] == 0
        imported = moment(node)[0]
        node.call("SQL.EXEC", "INSERT INTO t VALUES (zeroblob(1500000))")  # its pages are sent ahead
        assert node.counter("sql_pages_ahead_total") > 0
        node.call("SQL.EXEC", "UPDATE t SET v = 2 WHERE rowid = 1")
        node.call("SQL.EXEC", "DROP TABLE t")
        wait_archived(c)
        log = store.run("log", store.url).splitlines()
        large, update, drop = (next(line.split()[0] for line in log if text in line)
                               for text in ("zeroblob", "UPDATE t", "DROP TABLE"))

        def values(*options):
            return exported(c, store.url, "--tmp", store.scratch, *options)[2]
        assert values("--index", empty) == values() == []
        assert values("--index", imported) == values("--before", large) == contents(source)[2]
        assert values("--before", update) == [[(1,), (bytes(1500000),)]]
        assert store.run("sql", store.url, "--index", update, "SELECT v FROM t LIMIT 1") == "2\n"

        assert "no SQL tables" in store.refused("import", store.url, "--tables", "--index", empty, *at(node))
        store.run("import", "--tables", "--before", drop, *at(node))
        node.call("SQL.EXEC", "INSERT INTO t VALUES (3)")
        assert exported(c, *at(node))[2] == [[(2,), (bytes(1500000),), (3,)]]
        store.run("import", store.url, "--tables", "--before", large, "--existing", "replace", *at(node))
        assert exported(c, *at(node)) == contents(source)


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
