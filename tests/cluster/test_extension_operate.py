#!/usr/bin/env python3
"""A database that a program writes through the extension is an ordinary one for the operator: the log, undo, restores,
tenants, imports and the page at /ui."""
import json
import os
import sqlite3
import statistics
import subprocess
from contextlib import closing

import restores
import tenants
from archives import Directory, start_archive, wait_archived
from browser import Page
from extension import PYTHON, Program, environment, uri
from harness import HOLDFAST, PATIENCE, Cluster, at, run_tests
from replies import rows
from tool_runs import succeed

SHOP = """
    CREATE TABLE orders(id INTEGER PRIMARY KEY AUTOINCREMENT, mail TEXT); CREATE INDEX by_mail ON orders(lower(mail));
    CREATE TABLE items(id INTEGER PRIMARY KEY, note); CREATE TABLE notes(text);
    WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000) INSERT INTO orders SELECT i, 'Mail' || i FROM n;
    INSERT INTO items SELECT id, zeroblob(100) FROM orders;
"""
COUNT = "SELECT count(*) FROM orders INDEXED BY by_mail WHERE lower(mail) > ''"


def log(node, *filters):
    return [json.loads(line) for line in succeed("log", "--json", *filters, *at(node)).splitlines()]


def test_the_log_names_the_tables_and_a_mistake_is_undone():
    with Directory() as store, Cluster(1) as c, Program(c) as p:
        node = c.leader()
        start_archive(c, store)
        node.call("SQL.DATABASE", "CREATE", "shop")
        node.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all")
        db = p.connect(uri("shop", user="app", password="secret"))
        db.script(SHOP)
        since = "--from", wait_archived(c)[0] + 1
        db.script("""BEGIN; INSERT INTO orders(mail) VALUES ('new'); UPDATE items SET note = 1 WHERE id = 500;
                     INSERT INTO hf_commands(words) VALUES (json_array('INCR', '{shop}sold')); COMMIT;
                     DELETE FROM orders WHERE id > 10; DROP TABLE items; INSERT INTO notes VALUES ('later')""")
        found = log(node, "--command", "sql", *since)
        lines = [line for line in found if line["command"][0] == "SQL"]
        assert [line["command"][3] for line in lines] == [
            "-- pages of orders, items", "-- pages of orders", "-- pages", 'DROP TABLE "items"',
            "-- pages of notes"], lines
        assert lines[-1]["command"] == ["SQL", "DATABASE", "shop", "-- pages of notes", "PAGES", "2"]
        assert {(line["user"], line["sql_database"]) for line in lines} == {("app", "shop")}
        sold, = log(node, "--key", "*sold")
        assert sold["position"] == lines[0]["position"] and sold["command"] == ["INCR", "{shop}sold"]
        assert log(node, "--sql-database", "shop", "--by", "app", *since) == [lines[0], sold, *lines[1:]]
        assert log(node, "--command", "sql.pages", *since) == found and log(node, "--sql-database", "other") == []
        assert "{shop}sold" in succeed("log", "--effects", "--tmp", store.scratch, *since, *at(node))

        undo = "import", "--sql-database", "shop", "--before", lines[1]["position"], "--tmp", store.scratch, *at(node)
        succeed(*undo, "--table", "orders", "--table", "items")
        assert db.execute(f"SELECT ({COUNT}), note, text FROM items, notes WHERE id = 500") == [(1001, 1, "later")]
        succeed(*undo, "--tables", "--existing", "replace")
        assert db.value(COUNT) == 1001 and db.execute("SELECT * FROM notes") == []
        db.execute("INSERT INTO notes VALUES ('again')")
        assert log(node, "--command", "sql")[-1]["command"] == lines[-1]["command"]
        assert node.call("GET", "{shop}sold") == b"1"


def test_the_log_names_a_table_without_rowids_or_shows_that_it_may_be_missing():
    with Directory() as store, Cluster(1) as c, Program(c) as p:
        start_archive(c, store)
        db = p.connect()
        db.script(SHOP)
        for name, width, expected in ("narrow", 100, "narrow"), ("wide", 900, "orders ..."):
            db.script(f"""CREATE TABLE {name}(k PRIMARY KEY, v, padding) WITHOUT ROWID;
                          INSERT INTO {name} SELECT id, 2, zeroblob({width}) FROM orders;
                          INSERT INTO {name} SELECT -k, v, padding FROM {name}""")
            db.execute("DELETE FROM orders WHERE id = 1" if name == "wide" else "UPDATE narrow SET v = 3 WHERE k = 500")
            assert log(c.leader(), "--command", "sql")[-1]["command"][1] == f"-- pages of {expected}"


def test_an_insert_needs_no_more_of_the_log_than_on_the_server():
    with Cluster(1) as c, Program(c) as p:
        node, db = c.leader(), p.connect()
        db.script("CREATE TABLE a(x); CREATE TABLE b(x)")

        def size(run, *words):
            before = int(node.info("everything")["journal_tail_bytes"])
            run(*words, "text")
            return int(node.info("everything")["journal_tail_bytes"]) - before

        pages, statement = (statistics.median(size(*way) for _ in range(21)) for way in (
            (db.execute, "INSERT INTO a VALUES (?)"), (node.call, "SQL.EXEC", "INSERT INTO b VALUES (?)")))
        assert 0 < pages <= statement, (pages, statement)
        db.execute("INSERT INTO a VALUES (randomblob(200000))")
        assert size(db.execute, "DELETE FROM a WHERE x != ?") < 20000  # freed pages are not overwritten (R134)


def test_a_restored_cluster_has_the_commits_and_refuses_a_program_of_the_former_one():
    for way in restores.archive, restores.backup:
        with Directory() as store, Cluster(1) as c, Program(c) as p, Program(c) as restarted:
            node = c.leader()
            start_archive(c, store)
            db = p.connect()
            db.script(SHOP + "INSERT INTO items VALUES (0, randomblob(1500000))")  # its pages are sent ahead
            large = db.value("SELECT note FROM items WHERE id = 0")
            go_back = way(c)
            db.execute("DELETE FROM orders")
            assert db.value(COUNT) == 0
            go_back()
            db.error(COUNT)
            assert "restart the program" in db.value("PRAGMA holdfast_error")
            db = restarted.connect()
            assert db.value(COUNT) == 1000 and db.value("SELECT note FROM items WHERE id = 0") == large
            db.execute("INSERT INTO notes VALUES (1)")
            assert rows(node, "SELECT count(*) FROM notes") == [[1]]


def test_a_tenant_is_copied_exported_and_restored():
    with Directory() as store, Cluster(1) as c, Program(c) as p:
        node, saved = c.leader(), os.path.join(c.dir, "acme.zst")
        start_archive(c, store)
        tenants.create(node, "acme")
        db = p.connect(uri(user="acme", password=tenants.password_of("acme")))
        db.script(SHOP)
        succeed("tenant", "export", "acme", "--out", saved, *at(node))
        db.execute("DELETE FROM orders WHERE id > 100")
        succeed(*at(node), "tenant", "create", "copy", "--from", "acme", "--password", "other")
        copy = p.connect(uri(user="copy", password="other"))
        copy.execute("INSERT INTO orders(mail) VALUES ('copy')")
        db.execute("DELETE FROM orders")
        wait_archived(c)
        mistake = log(node, "--tenant", "acme", "--command", "sql")[-1]
        assert (mistake["user"], mistake["command"][1]) == ("acme", "-- pages of orders")
        assert log(node, "--root", "--command", "sql") == []
        for words, count in ((["restore", "acme", "--before", mistake["position"]], 100),
                             (["import", "acme", saved], 1000)):
            succeed("tenant", *words, "--yes", "--tmp", store.scratch, *at(node))
            db.execute("INSERT INTO notes VALUES (?)", count)
            assert db.value(COUNT) == count and copy.value(COUNT) == 101
            assert rows(tenants.login(node, "acme"), "SELECT * FROM notes") == [[count]]


def test_the_console_of_the_ui_shares_the_database():
    with Cluster(1) as c, Program(c) as p:
        page, db = Page(c.leader()).login(), p.connect()
        db.script(SHOP)
        assert dict(page.one(["SQL.QUERY", COUNT])["map"])["rows"] == [[1000]]
        page.one(["SQL.EXEC", "DELETE FROM orders WHERE id > 1"])
        assert db.value(COUNT) == 1


APPLICATION = f"""
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.executescript("PRAGMA journal_mode = WAL; PRAGMA auto_vacuum = FULL; INSERT INTO orders(mail) VALUES ('new')")
print(*(db.execute(query).fetchone()[0] for query in (
    "PRAGMA user_version", "PRAGMA application_id", "SELECT max(id) FROM orders", "{COUNT}", "PRAGMA integrity_check")))
"""


def test_the_file_of_an_application_is_imported_linked_and_used():
    with Cluster(1) as c:
        node = c.leader()
        for size, vacuum, more in ((512, "FULL", ""),
                                   (65536, "INCREMENTAL", "CREATE TABLE t(a CHECK (a), b AS (a + 1) UNIQUE);")):
            name, path = f"shop{size}", os.path.join(c.dir, f"{size}.sqlite3")
            with closing(sqlite3.connect(path)) as local:  # it stays open, so the rows are only in the WAL
                local.executescript(f"""PRAGMA page_size = {size}; PRAGMA auto_vacuum = {vacuum};
                    PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 0; {SHOP} {more} PRAGMA user_version = 17;
                    PRAGMA application_id = -5; DELETE FROM orders WHERE id > 900""")
                succeed("import", path, "--sql-database", name, *at(node))
            os.rename(path, path + ".old")
            succeed("database", "link", name, path, *at(node))
            run = subprocess.run([HOLDFAST, "exec", "--", PYTHON, "-S", "-c", APPLICATION, path], cwd=c.dir, text=True,
                                 env=environment(c, preload=False), capture_output=True, timeout=PATIENCE)
            assert run.stdout == "17 -5 1001 901 ok\n", run
            assert rows(node, "DATABASE", name, COUNT) == [[901]]


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
