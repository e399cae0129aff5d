#!/usr/bin/env python3
"""VACUUM on real processes: space comes back and deleted rows are erased, beside other clients and across a failover.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_vacuum.py [part of a test's name ...]"""
import json
import os
import shutil
import sqlite3
import subprocess
from contextlib import closing, suppress

from archives import Directory, start_archive, wait_archived
from harness import Cluster, ReplyError, at, run_tests, tool, wait_for
from hrana_wire import Stream, execute, refusal
from replies import error_of, pipeline, rows

OPTIONS = ["--journal-segment-bytes", "256kb", "--sql-idle-timeout", "600000", "--sql-transaction-timeout", "600000"]
NUMBERS = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {}) "
KEPT = "SELECT count(*), sum(length(v)) FROM kept"


def load(node, n_dropped):
    """Leaves SECRET in free pages, in pages that are in use, and in the unused end of overflow pages."""
    for statement in (
            "CREATE TABLE gone AS " + NUMBERS.format(n_dropped) + "SELECT printf('SECRET-%.3900c', 'x') FROM n",
            "CREATE TABLE kept(id INTEGER PRIMARY KEY, v UNIQUE)",
            "CREATE VIRTUAL TABLE notes USING fts5(text)",
            NUMBERS.format(300) + "INSERT INTO kept SELECT i, printf('%s-%d-%.*c', iif(i % 5, 'kept', 'SECRET'), i, "
                                  "i % 7 * i * 3, 'y') FROM n",
            "INSERT INTO notes VALUES ('kept'), ('SECRET')",
            "DELETE FROM kept WHERE v LIKE 'SECRET%'",
            "DELETE FROM notes WHERE text = 'SECRET'",
            "INSERT INTO notes(notes) VALUES ('optimize')",
            "DROP TABLE gone"):
        node.call("SQL.EXEC", statement)
    return rows(node, KEPT)


def pragma(node, name):
    return rows(node, f"PRAGMA {name}")[0][0]


def files_with_secrets(node):
    found = []
    for folder, _, names in os.walk(node.dir):
        for name in names:
            with suppress(FileNotFoundError), open(os.path.join(folder, name), "rb") as f:
                found += [name] if b"secret-" in f.read().lower() else []
    return found


def check_export(c, kept, *source):
    path = os.path.join(c.dir, "exported.db")
    code, _, err = tool("export", *source, "--sqlite", path, "--force", "--quiet")
    assert code == 0, err
    with closing(sqlite3.connect(path)) as db:
        assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        assert [list(row) for row in db.execute(KEPT)] == kept


def compact(node, *options):
    code, out, err = tool("compact", *at(node), "--json", "--quiet", *options)
    assert code == 0, (out, err)
    return json.loads(out)["vacuum"], err


def test_vacuum_shrinks_and_erases_while_writes_are_refused():
    with Directory() as store, Cluster(1, OPTIONS).with_sql() as c:
        node, backup = c.leader(), os.path.join(c.dir, "backup.zst")
        start_archive(c, store)
        kept = load(node, 1200)
        before, _ = wait_archived(c)
        snapshot = Stream(node)
        snapshot.sql("BEGIN TRANSACTION READONLY")
        n_pages = snapshot.sql("PRAGMA page_count")
        node.call("CONFIG", "SET", "min-free-disk", min(2 * shutil.disk_usage(node.dir).free, 1 << 40))
        wait_for("a full disk", lambda: node.counter("disk_space_level") >= 2)

        assert tool("sql", *at(node), "VACUUM; PRAGMA freelist_count")[:2] == (0, "0\n")
        assert pragma(node, "page_count") < 400
        wait_for("the metric", lambda: node.counter("sql_database_bytes") == 4096 * pragma(node, "page_count"))
        assert snapshot.sql("PRAGMA page_count") == n_pages and snapshot.sql("PRAGMA integrity_check") == [["ok"]]
        snapshot.sql("COMMIT")
        node.call("CONFIG", "SET", "min-free-disk", "1mb")
        wait_for("a free disk", lambda: node.counter("disk_space_level") < 2)

        assert tool("backup", *at(node), "--out", backup, "--quiet")[0] == 0
        copy = subprocess.run(["zstd", "-dc", backup], check=True, capture_output=True).stdout
        assert b"kept-" in copy and b"secret" not in copy.lower()
        after, _ = wait_archived(c)
        for index in before, (before + after + 1) // 2, after:
            check_export(c, kept, store.url, "--tmp", store.scratch, "--index", index)

        node.call("SQL.EXEC", "UPDATE kept SET v = 'SECRET-later' WHERE id = 1")
        node.call("SQL.EXEC", "DELETE FROM kept WHERE id = 1")
        wait_archived(c)
        assert files_with_secrets(node)
        assert compact(node) == ("ok", "")
        assert files_with_secrets(node) == [] and os.path.getsize(node.state_file()) < 2_000_000
        assert tool("check", *at(node), "--quiet")[0] == 0


def test_vacuum_is_refused_where_it_cannot_run():
    with Cluster(1, OPTIONS).with_sql() as c:
        node = c.leader()
        load(node, 10)
        assert error_of(node, "SQL.QUERY", "VACUUM").startswith("SQLITE_READONLY")
        assert "holdfast export" in error_of(node, "SQL.EXEC", "VACUUM INTO 'copy.db'")
        assert "inside MULTI" in str(pipeline(node.conn(), ["MULTI"], ["SQL.EXEC", "VACUUM"], ["EXEC"])[2])
        stream = Stream(node)
        assert refusal(stream.call, execute("BEGIN"), execute("VACUUM"), execute("COMMIT")) == (200, "SQLITE_ERROR")
        assert refusal(stream.call, *map(execute, ["DELETE FROM kept", "VACUUM", "BEGIN"])) == (200, "SQLITE_ERROR")
        assert rows(node, KEPT)[0][0] == 240

        node.call("ACL", "SETUSER", "app", "on", ">pw", "~table:*", "~schema:kept", "+@read", "+@write")
        node.call("ACL", "SETUSER", "admin", "on", ">pw", "~*", "+@all", "-sql.exec")
        assert refusal(Stream(node, "app:pw").sql, "VACUUM") == (200, "SQLITE_AUTH")
        result, err = compact(node, "--user", "admin", "--password", "pw")
        assert result == "skipped" and "may remain: NOPERM" in err, err
        assert pragma(node, "freelist_count") > 0

        # A user's cached statement still reads the right table, and not the one that takes the place of its root.
        node.call("ACL", "SETUSER", "app", "resetkeys", "~table:kept", "%W~schema:vacuum")
        app = Stream(node, "app:pw")
        kept = app.sql(KEPT)
        app.sql("VACUUM")
        assert pragma(node, "freelist_count") == 0 and app.sql(KEPT) == kept
        assert refusal(app.sql, "SELECT * FROM notes_content") == (200, "SQLITE_AUTH")


class Turns:
    """Holds the leader's writer with an open transaction, so that a VACUUM advances only in pass_one()."""

    def __init__(self, leader):
        self.leader, self.holder = leader, Stream(leader)
        self.holder.sql("BEGIN")

    def wait_queued(self, n):
        wait_for(f"{n} waiting writes", lambda: self.leader.counter("sql_write_queue") == n)

    def pass_one(self, n_vacuums=1):
        following = Stream(self.leader)
        self.wait_queued(n_vacuums)
        following.send(execute("BEGIN"))
        self.wait_queued(n_vacuums + 1)
        self.holder.call(execute("INSERT INTO log VALUES (randomblob(5000))"), execute("COMMIT"))
        following.receive()
        self.holder = following


def test_vacuum_takes_turns_with_writes_and_survives_a_failover():
    with Cluster(3, OPTIONS).with_sql() as c:
        leader, (follower, other) = c.leader(), c.followers()
        c.prevent_elections()
        kept = load(leader, 4000)
        leader.call("SQL.EXEC", "CREATE TABLE log(v)")
        n_pages = pragma(leader, "page_count")

        turns, gone = Turns(leader), leader.conn()
        gone_id = gone.call("CLIENT", "ID")
        gone.send("SQL.EXEC", "VACUUM")
        for _ in range(3):
            turns.pass_one()
        assert n_pages > pragma(follower, "page_count") > 2000 and rows(follower, KEPT) == kept
        leader.call("CLIENT", "KILL", "ID", gone_id)
        wait_for("the end of the client", lambda: f"id={gone_id} ".encode() not in leader.call("CLIENT", "LIST"))
        turns.pass_one()
        turns.wait_queued(0)

        alone, mixed = follower.conn(), Stream(leader)
        alone.send("SQL.EXEC", "VACUUM")
        mixed.send({"type": "sequence", "sql": "INSERT INTO log VALUES ('once'); VACUUM"})
        turns.pass_one(2)
        assert pragma(leader, "freelist_count") > 0
        leader.call("HF.TRANSFER", other.name)
        assert not isinstance(alone.read(), ReplyError) and pragma(follower, "freelist_count") == 0
        assert refusal(mixed.receive) == (200, "UNKNOWN") and mixed.baton is None
        assert rows(follower, "SELECT count(*) FROM log WHERE v = 'once'") == [[1]]

        leader = c.leader()
        leader.call("SQL.EXEC", "CREATE TABLE gone AS " + NUMBERS.format(1200) + "SELECT zeroblob(3900) FROM n")
        leader.call("SQL.EXEC", "DROP TABLE gone")
        turns = Turns(leader)
        alone.send("SQL.EXEC", "VACUUM")
        for _ in range(2):
            turns.pass_one()
        leader.call("CONFIG", "SET", "election-timeout", 1000)
        c.settle()
        leader.kill()
        assert not isinstance(alone.read(), ReplyError) and pragma(follower, "freelist_count") == 0
        leader.start()
        c.settle()
        Stream(follower).call({"type": "sequence", "sql": "DELETE FROM log; VACUUM"})
        assert pragma(leader, "page_count") < 400
        c.same_digest()
        check_export(c, kept, *at(leader))


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
