#!/usr/bin/env python3
"""Named SQL databases in the tool: `holdfast database`, and --sql-database in the other subcommands.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_tenants.py [part of a test's name ...]"""
import contextlib
import json
import os
import pathlib
import sqlite3
import subprocess
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from archives import Directory, start_archive  # noqa: E402
from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, at, run_tests, tool, wait_for  # noqa: E402


def run(node, *args):
    code, out, err = tool(*at(node), *args)
    assert code == 0, (args, code, out, err)
    return out


def refused(node, *args, code=1):
    """Returns all that the tool prints."""
    found, out, err = tool(*at(node), *args)
    assert found == code and "Sanitizer" not in err, (args, found, out, err)
    return out + err


def execute(node, database, *statements):
    for statement in statements:
        node.call("SQL.EXEC", "DATABASE", database, statement)


def select(node, database, query):
    found = node.call("SQL.QUERY", "DATABASE", database, query)[3]
    return [tuple(v.decode() if isinstance(v, bytes) else v for v in row) for row in found]


def create(node, *names):
    conn = node.conn()
    for name in names:
        conn.send("SQL.DATABASE", "CREATE", name)
    assert all(conn.read() in ("OK", b"OK") for _ in names)
    conn.close()


def listed(node, *args):
    return {each["name"]: each["max-bytes"] for each in json.loads(run(node, "database", "list", "--json", *args))}


def write(folder, name, text):
    path = pathlib.Path(folder, name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(text.encode())
    return path


def file_rows(path, query):
    with contextlib.closing(sqlite3.connect(path)) as db:
        assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        return db.execute(query).fetchall()


# ---- one node ------------------------------------------------------------------------------------------------------

def check_management(node):
    run(node, "database", "create", "acme", "--max-bytes", "1mb")
    run(node, "database", "create", "bolt")
    assert "EXISTS" in refused(node, "database", "create", "acme")
    assert listed(node) == {"acme": 1 << 20, "bolt": None, "default": None}
    run(node, "database", "alter", "acme", "--max-bytes", "0")
    assert listed(node, "a*") == {"acme": None}
    assert "--yes" in refused(node, "database", "drop", "acme", code=2)
    assert "NODATABASE" in refused(node, "database", "drop", "absent", "--yes")
    for words in ([], ["create"], ["create", "a b"], ["alter", "acme"], ["drop", "acme", "--dry-run", "--yes"],
                  ["create", "x", "--max-bytes", "much"], ["create", "x", "--at", "1h ago"], ["migrate", "*"],
                  ["list", "--at", "1h ago"]):
        refused(node, "database", *words, code=2)
    create(node, *(f"many-{i:04}" for i in range(1100)))  # more than one page of the list
    assert list(listed(node, "many-*")) == [f"many-{i:04}" for i in range(1100)]


def check_shell(node):
    run(node, "sql", "--sql-database", "acme", "CREATE TABLE t(v); INSERT INTO t VALUES ('of acme')")
    assert run(node, "sql", ".databases [ab]*\n.use\n.use acme\n.use\nSELECT v FROM t;\n.use bolt\n.tables") == \
        "acme\nbolt\ndefault\nacme\nof acme\n"
    assert "NODATABASE" in refused(node, "sql", "--sql-database", "absent", "SELECT 1")
    assert "NODATABASE" in refused(node, "sql", ".bail off\n.use absent\nCREATE TABLE misplaced(v);")
    assert "inside a transaction" in refused(node, "sql", "BEGIN;\n.use acme\nCREATE TABLE misplaced(v); COMMIT;")
    assert run(node, "sql", ".tables") == ""
    refused(node, "sql", "--sql-database", "a/b", "SELECT 1", code=2)


def check_bench(node):
    run(node, "bench", "--sql-database", "bolt", "-t", "sql", "-n", 5, "-c", 1, "-r", 10)
    run(node, "bench", "--sql-database", "bolt", "-t", "sqlinsert", "-n", 5, "-c", 1, "--hrana")
    run(node, "bench", "--sql-database", "bolt", "-n", 1, "-c", 1, "SQL.QUERY", "DATABASE", "acme", "SELECT * FROM t")
    assert select(node, "bolt", "SELECT count(*) FROM bench_inserts") == [(10,)] and run(node, "sql", ".tables") == ""


def check_compact(node):
    def free_pages():
        return [select(node, name, "PRAGMA freelist_count") != [(0,)] for name in ("acme", "bolt", "default")]

    for name in ("acme", "bolt", "default"):
        execute(node, name, "CREATE TABLE junk AS SELECT randomblob(50000)", "DROP TABLE junk")
    run(node, "compact", "--sql-database", "bolt")
    assert free_pages() == [True, False, True]
    assert json.loads(run(node, "compact", "--json"))["vacuum"] == "ok" and free_pages() == [False] * 3


def check_files(node, folder):
    out, own = f"{folder}/out.db", ("--user", "tenant", "-a", "word")
    execute(node, "acme", "CREATE TABLE large AS SELECT randomblob(2500000) AS v")  # several parts
    node.call("ACL", "SETUSER", "tenant", "on", ">word", "~{acme}:*", "+@read", "+@write")
    assert "NOPERM" in refused(node, *own, "export", "--sqlite", out, "--sql-database", "acme")
    node.call("ACL", "SETUSER", "tenant", "+sql.export")
    assert "NOPERM" in refused(node, *own, "export", "--sqlite", out, "--sql-database", "bolt")
    assert "NODATABASE" in refused(node, "export", "--sqlite", out, "--sql-database", "absent")
    assert not os.path.exists(out) and not os.path.exists(f"{out}.part")
    run(node, *own, "export", "--sqlite", out, "--sql-database", "acme")  # this user cannot take a backup
    assert file_rows(out, "SELECT t.v, length(large.v) FROM t, large") == [("of acme", 2500000)]

    damaged = write(folder, "damaged.db", "SQLite format 3\0" + "x" * 5000)
    assert "nothing was imported" in refused(node, "import", damaged, "--sql-database", "absent")
    assert "NODATABASE" in refused(node, "import", out, "--sql-database", "absent", "--add")
    assert "would create the database absent" in run(node, "import", out, "--sql-database", "absent", "--dry-run")
    assert listed(node, "absent") == {}
    assert "created the database absent" in run(node, "import", out, "--sql-database", "absent")
    assert select(node, "absent", "SELECT v FROM t") == [("of acme",)]
    node.call("SQL.DATABASE", "DROP", "absent")
    assert "--existing replace" in refused(node, "import", out, "--sql-database", "bolt")
    run(node, "import", out, "--sql-database", "bolt", "--existing", "replace")
    assert select(node, "bolt", "SELECT v FROM t") == [("of acme",)] and run(node, "sql", ".tables") == ""
    refused(node, "export", "--rdb", out, "--sql-database", "acme", code=2)

    for options in ([], ["--stale"]):  # a database without pages, read directly and from a copy of the state
        run(node, "export", "--sqlite", out, "--force", "--sql-database", "many-0000", *options)
        run(node, "import", out, "--sql-database", "bolt", "--existing", "replace")
        assert file_rows(out, "SELECT * FROM sqlite_schema") == \
            select(node, "bolt", "SELECT * FROM sqlite_schema") == []


def check_export_during_writes(node, folder):
    out, is_done = f"{folder}/busy.db", threading.Event()
    execute(node, "acme", "CREATE TABLE last(n)", "INSERT INTO last VALUES (0)", "UPDATE t SET v = 0",
            "CREATE TRIGGER same AFTER UPDATE ON last BEGIN UPDATE t SET v = new.n; END")

    def keep_writing():
        while not is_done.is_set():
            execute(node, "acme", "UPDATE last SET n = n + 1")

    writer = threading.Thread(target=keep_writing)
    writer.start()
    try:
        run(node, "export", "--sqlite", out, "--sql-database", "acme")
    finally:
        is_done.set()
        writer.join()
    assert file_rows(out, "SELECT n = v FROM last, t") == [(1,)]


def test_subcommands_select_a_database():
    with Cluster(1).with_sql() as c:
        node = c.leader()
        check_management(node)
        check_shell(node)
        check_bench(node)
        check_compact(node)
        check_files(node, c.dir)
        check_export_during_writes(node, c.dir)
        node.stop()
        code, out, err = tool("inspect", "--dir", node.dir, "--json")
        state = json.loads(out)["state"]
        assert code == 0 and state["named_sql_databases"] == 1102 and state["sql_bytes"] > 2_500_000, (out, err)


def position_of(node, database, text):
    lines = map(json.loads, run(node, "log", "--sql-database", database, "--json", "-q").splitlines())
    return next(line["position"] for line in lines if text in " ".join(map(str, line["command"])))


def check_log(node):
    conn = node.conn()
    insert = ["SQL.EXEC", "DATABASE", "bolt", "INSERT INTO t VALUES (3)"]
    for command in (["MULTI"], ["SET", "key", 1], insert, ["EXEC"]):
        conn.call(*command)
    conn.close()
    out = run(node, "log", "--sql-database", "b*")
    lines = [line.split(" db0 ")[1].split(" PAGES")[0] for line in out.splitlines()]
    assert lines == ["SQL.DATABASE CREATE bolt", 'SQL DATABASE bolt "CREATE TABLE t(v)"',
                     *(f'SQL DATABASE bolt "INSERT INTO t VALUES ({v})"' for v in (1, 3))], lines
    assert [line.split(" db0 ")[1][:9] for line in run(node, "log", "--sql-database", "default").splitlines()] == \
        ['SQL "CREA', 'SQL "INSE']


def check_backup(node, folder):
    backup, out = f"{folder}/backup.zst", f"{folder}/out.db"
    run(node, "backup", "--out", backup)
    execute(node, "bolt", "DELETE FROM t", "INSERT INTO t(rowid, v) VALUES (9, 9)")
    assert listed(node, "*", backup) == {"acme": 1 << 20, "bolt": None, "default": None}
    assert run(node, "sql", backup, "--sql-database", "bolt", "SELECT sum(v) FROM t") == "4\n"
    run(node, "export", backup, "--sqlite", out, "--sql-database", "bolt")
    assert file_rows(out, "SELECT sum(v) FROM t") == [(4,)]
    run(node, "import", backup, "--sql-database", "bolt", "--table", "t")
    assert select(node, "bolt", "SELECT sum(v) FROM t") == [(13,)]
    run(node, "database", "create", "saved", backup, "--from", "bolt")
    assert select(node, "saved", "SELECT sum(v) FROM t") == [(4,)]
    for words in (["sql", backup, "SELECT 1"], ["export", backup, "--sqlite", out, "--force"], ["import", backup],
                  ["import", backup, "--table", "t"]):
        assert "no SQL database 'absent'" in refused(node, *words, "--sql-database", "absent")
    assert "--max-bytes" in refused(node, "database", "create", "small", backup, "--from", "bolt", "--max-bytes", 5000)
    node.call("ACL", "SETUSER", "unlisting", "on", ">word", "~*", "+@all", "-sql.database|list")
    assert "'default' exists" in refused(node, "--user", "unlisting", "-a", "word", "database", "create", "default",
                                         backup, "--from", "bolt")
    assert not {"absent", "small"} & set(listed(node))
    refused(node, "import", backup, "--sql-database", "bolt", "--keys", code=2)

    for words, notice in ((["import", backup, "--keys", "--dry-run"], "2 named SQL databases"),
                          (["import", backup, "--tables", "--dry-run"], "2 named SQL databases"),
                          (["export", backup, "--sqlite", out, "--force"], "2 others"),
                          (["export", backup, "--rdb", out, "--force", "--allow-loss"], "3 SQL databases")):
        code, _, err = tool(*at(node), *words)
        assert code == 0 and notice in err, (words, err)


def check_moments(node):
    execute(node, "acme", "INSERT INTO t VALUES (2)")
    second = position_of(node, "acme", "(2)")
    run(node, "database", "create", "now", "--from", "acme")
    run(node, "database", "create", "then", "--from", "acme", "--before", second, "--max-bytes", "2mb")
    assert "exists" in refused(node, "database", "create", "then", "--from", "acme", "--before", second)
    assert [select(node, name, "SELECT sum(v) FROM t") for name in ("now", "then")] == [[(3,)], [(1,)]]
    assert listed(node, "then") == {"then": 2 << 20}

    assert "--existing replace" in refused(node, "import", "--sql-database", "acme", "--before", second)
    run(node, "import", "--sql-database", "acme", "--before", second, "--existing", "replace")
    assert [select(node, name, "SELECT sum(v) FROM t") for name in ("acme", "now", "bolt")] == [[(1,)], [(3,)], [(13,)]]

    run(node, "database", "drop", "acme", "--yes")
    dropped = position_of(node, "acme", "DROP acme")
    run(node, "import", "--sql-database", "acme", "--before", dropped, "--dry-run")
    assert listed(node, "acme") == {}
    run(node, "import", "--sql-database", "acme", "--before", dropped)
    assert select(node, "acme", "SELECT v FROM t") == [(1,)] and listed(node, "acme") == {"acme": 1 << 20}

    before_any_page = position_of(node, "acme", "CREATE TABLE")
    run(node, "import", "--sql-database", "acme", "--before", before_any_page, "--existing", "replace")
    execute(node, "acme", "CREATE TABLE t AS SELECT 'é' AS v")
    assert select(node, "acme", "SELECT * FROM t, pragma_integrity_check") == [("é", "ok")]


def test_one_database_is_restored_and_copied():
    with Directory() as store, Cluster(1) as c:
        node = c.leader()
        start_archive(c, store)
        node.call("SQL.DATABASE", "CREATE", "acme", "MAXBYTES", 1 << 20)
        create(node, "bolt")
        for name in ("acme", "bolt", "default"):
            execute(node, name, "CREATE TABLE t(v)", "INSERT INTO t VALUES (1)")
        check_log(node)
        check_backup(node, c.dir)
        check_moments(node)
        assert select(node, "default", "SELECT v FROM t") == [(1,)]


# ---- migrations ----------------------------------------------------------------------------------------------------

FIRST = """-- CreateTable
CREATE TABLE "User" ("id" INTEGER NOT NULL PRIMARY KEY, "email" TEXT);
CREATE TABLE "Post" ("id" INTEGER PRIMARY KEY, "author" INTEGER REFERENCES "User" ("id") ON DELETE CASCADE);
CREATE TRIGGER welcome AFTER INSERT ON "User" BEGIN
    INSERT INTO "Post" ("author") VALUES (new.id);
END;
INSERT INTO "User" VALUES (1, 'a;b')
"""
AS_PRISMA = """/*
  Warnings: it's required now;
*/
PRAGMA defer_foreign_keys=ON;
PRAGMA foreign_keys=OFF; DROP TRIGGER welcome;
CREATE TABLE "new_User" ("id" INTEGER NOT NULL PRIMARY KEY, "email" TEXT NOT NULL);
INSERT INTO "new_User" SELECT * FROM "User";
DROP TABLE "User";
ALTER TABLE "new_User" RENAME TO "User";
PRAGMA foreign_key_check;
PRAGMA foreign_keys=ON;
PRAGMA defer_foreign_keys=OFF;
"""
AS_DRIZZLE = """PRAGMA foreign_keys=OFF;--> statement-breakpoint
BEGIN TRANSACTION;
CREATE TABLE `__new_User` (`id` integer PRIMARY KEY NOT NULL, `email` text, `age` integer);
--> statement-breakpoint
INSERT INTO `__new_User`("id", "email") SELECT "id", "email" FROM `User`;--> statement-breakpoint
DROP TABLE `User`;--> statement-breakpoint
ALTER TABLE `__new_User` RENAME TO `User`;--> statement-breakpoint
COMMIT;
PRAGMA foreign_keys=ON;"""


def migrate(node, *args, code=0):
    found, out, err = tool(*at(node), "database", "migrate", "--json", *args)
    assert found == code and "Sanitizer" not in err, (found, out, err)
    return json.loads(out)


def applied(node, database):
    return [name for name, in select(node, database, "SELECT name FROM holdfast_migrations ORDER BY name")]


def check_failures_and_reruns(node, folder):
    create(node, "m-a", "m-b", "m-c", "other")
    write(folder, "prisma/migration_lock.toml", 'provider = "sqlite"')
    first = write(folder, "prisma/20260101_init/migration.sql", FIRST)
    report = migrate(node, "m-*", f"{folder}/prisma", "--dry-run")
    assert sorted(p["database"] for p in report["pending"] if p["migrations"] == ["20260101_init"]) == \
        ["m-a", "m-b", "m-c"]
    assert select(node, "m-a", "SELECT name FROM sqlite_schema") == []
    assert migrate(node, "m-*", first)["migrated"] == 3

    execute(node, "m-b", "INSERT INTO User VALUES (2, NULL)")
    first.write_bytes(b"\xef\xbb\xbf-- saved again\r\n" + FIRST.replace("\n", "\r\n").encode())
    write(folder, "prisma/20260202_required/migration.sql", AS_PRISMA)
    report = migrate(node, "m-*", f"{folder}/prisma", "--jobs", 1, code=1)
    (failure,) = report["failures"]
    assert (report["migrated"], failure["database"], failure["migration"], failure["line"]) == \
        (2, "m-b", "20260202_required", 7), report
    assert applied(node, "m-b") == ["20260101_init"]
    assert select(node, "m-b", "SELECT name FROM sqlite_schema WHERE name = 'new_User'") == []
    execute(node, "m-b", "DELETE FROM User WHERE id = 2")
    assert run(node, "database", "migrate", "m-*", f"{folder}/prisma") == "3 databases: 1 migrated, 2 up to date\n"

    write(folder, "drizzle/meta/_journal.json", "{}")
    write(folder, "drizzle/9_age.sql", AS_DRIZZLE)
    write(folder, "drizzle/9_age.down.sql", "DROP TABLE Post;")
    write(folder, "drizzle/10_adult.sql", "-- migrate:up\nUPDATE User SET age = 18;\n-- migrate:down\nDROP TABLE Post;")
    assert migrate(node, "m-*", f"{folder}/drizzle")["migrated"] == 3
    for name in ("m-a", "m-b", "m-c"):
        assert select(node, name, "SELECT email, age FROM Post JOIN User ON author = User.id") == [("a;b", 18)]
    assert select(node, "other", "SELECT name FROM sqlite_schema") == []

    first.write_text(FIRST.replace("a;b", "c"))
    new = write(folder, "new.sql", "CREATE TABLE new(v)")
    assert refused(node, "database", "migrate", "m-*", first, new).count("20260101_init: the file has changed") == 3
    assert "new" not in applied(node, "m-a")


def check_order(node, folder):
    names = ["0_a", "0001_a", "2_a", "09_a", "9_b", "010_a", "10_b", "100", "v1_2", "v1_010"]
    for name in names:
        write(folder, f"order/{name}.sql", "")
    assert migrate(node, "other", f"{folder}/order", "--dry-run")["pending"][0]["migrations"] == names


def check_foreign_keys(node, folder):
    orphans = write(folder, "orphans.sql", "pragma main.Foreign_Keys /* ! */ = '0'; DELETE FROM User;")
    assert "violate a foreign key" in refused(node, "database", "migrate", "m-a", orphans)
    assert select(node, "m-a", "SELECT count(*) FROM User") == [(1,)]
    run(node, "sql", "--sql-database", "m-a", "PRAGMA foreign_keys = OFF; INSERT INTO Post VALUES (7, 7)")
    migrate(node, "m-a", write(folder, "tolerant.sql", "PRAGMA foreign_keys = OFF; UPDATE User SET age = 19;"))
    rebuild = "CREATE TABLE new(id INTEGER PRIMARY KEY); INSERT INTO new SELECT id FROM User; DROP TABLE User;" \
              "ALTER TABLE new RENAME TO User;"
    on = "PRAGMA foreign_keys = ON;"
    for i, text in enumerate((rebuild, rebuild + on, f"BEGIN; {on} {rebuild} COMMIT", "REPLACE INTO User VALUES (1)")):
        migrate(node, "m-b", write(folder, f"keeps{i}.sql", text))
        assert select(node, "m-b", "SELECT author FROM Post") == [(1,)], text
    for database, text in ("m-b", "DELETE FROM User;"), ("m-c", "DROP TABLE User;"):
        assert "foreign_keys = ON" in refused(node, "database", "migrate", database, write(folder, "cascade.sql", text))
        migrate(node, database, write(folder, "cascade.sql", on + text))
        assert select(node, database, "SELECT count(*) FROM Post") == [(0,)]


def check_reversals(node, folder):
    create(node, "r")
    for name in "1_a.rollback", "1_a.DOWN", "1.undo.a", "U1__a", "revert":
        write(folder, f"reversals/{name}.sql", "DROP TABLE a;")
    assert "revert migrations" in refused(node, "database", "migrate", "r", f"{folder}/reversals/U1__a.sql")
    write(folder, "reversals/1_a.sql", "-- Up\nCREATE TABLE a(v,\n-- Down\nw);\n-- Down\nDROP TABLE a;")
    write(folder, "reversals/2_shut_down.sql", "-- Down\nINSERT INTO a VALUES (1, 2);\n-- //@UNDO\nDROP TABLE a;")
    migrate(node, "r", *sorted(pathlib.Path(folder, "reversals").iterdir()))
    assert applied(node, "r") == ["1_a", "2_shut_down"] and select(node, "r", "SELECT * FROM a") == [(1, 2)]
    write(folder, "reversals/1_a-down.sql", "DELETE FROM a;")
    assert "1_a-down may revert 1_a" in refused(node, "database", "migrate", "r", f"{folder}/reversals")
    write(folder, "reversals/1_a-down.sql", "-- migrate:up\nDELETE FROM a;")
    assert migrate(node, "r", f"{folder}/reversals")["migrated"] == 1


def check_literals(node, folder):
    text = "a\rb\r\nc\n\ufeffd"
    for i, (end, expected) in enumerate((("\n", text), ("\r\n", text.replace("\r\n", "\n")))):
        file = write(folder, f"literal{i}.sql", f"DROP TABLE IF EXISTS l;{end}"
                     f"CREATE TABLE l AS SELECT '{text}' AS \"{text}\";{end}")
        for args in ("database", "migrate", "r", file), ("sql", "--sql-database", "r", f".read {file}"):
            run(node, *args)
            assert select(node, "r", "SELECT * FROM l, (SELECT name FROM pragma_table_info('l'))") == [(expected,) * 2]


def check_bad_input(node, folder):
    good = write(folder, "good.sql", "CREATE TABLE good(v);")
    for text, message in (("SELECT 1;\nROLLBACK;", "line 2: a migration cannot contain ROLLBACK"),
                          ("vacuum", "cannot contain VACUUM"), ("SELECT 1;\n\nSELECT 'a;\n", "line 3: a quote"),
                          ("SELECT 1;\0", "cannot read")):
        assert message in refused(node, "database", "migrate", "other", good, write(folder, "bad.sql", text))
    assert "two migrations are named good" in refused(node, "database", "migrate", "other", good, good)
    assert "has no migrations" in refused(node, "database", "migrate", "other", f"{folder}/drizzle/meta")
    assert "cannot read" in refused(node, "database", "migrate", "other", f"{folder}/absent.sql")
    assert "no database matches" in refused(node, "database", "migrate", "absent-*", good)
    assert "NODATABASE" in refused(node, "database", "migrate", "absent", good)
    deferred = write(folder, "deferred.sql", """PRAGMA foreign_keys=1; CREATE TABLE p(id INTEGER PRIMARY KEY); COMMIT;
        CREATE TABLE c(p REFERENCES p DEFERRABLE INITIALLY DEFERRED); INSERT INTO c VALUES (1);""")
    assert "FOREIGN KEY constraint failed" in refused(node, "database", "migrate", "other", deferred)
    assert select(node, "other", "SELECT name FROM sqlite_schema") == []

    node.call("ACL", "SETUSER", "tenant", "on", ">word", "~{other}:*", "+sql.query", "+sql.exec")
    own = ("--user", "tenant", "-a", "word")
    migrate(node, *own, "other", good, "--record-only")
    migrate(node, *own, "other", good, write(folder, "mine.sql", "PRAGMA foreign_keys = OFF; CREATE TABLE mine(v);"))
    assert run(node, "sql", *own, "--sql-database", "other", ".tables") == "holdfast_migrations\nmine\n"
    assert "NOPERM" in refused(node, *own, "database", "migrate", "m-*", good)


def test_migrations_are_atomic_and_run_once():
    with Cluster(1) as c:
        check_failures_and_reruns(c.leader(), c.dir)
        check_order(c.leader(), c.dir)
        check_foreign_keys(c.leader(), c.dir)
        check_reversals(c.leader(), c.dir)
        check_literals(c.leader(), c.dir)
        check_bad_input(c.leader(), c.dir)


def test_two_runs_of_a_migration_continue_after_a_failover():
    with Cluster(3) as c:
        leader, names = c.leader(), [f"t-{i:02}" for i in range(30)]
        create(leader, *names)
        for i in range(3):
            write(c.dir, f"steps/{i}.sql", f"CREATE TABLE IF NOT EXISTS runs(step); INSERT INTO runs VALUES ({i});")
        servers = ",".join(f"127.0.0.1:{node.port}" for node in [leader, *c.followers()])
        # The open transaction keeps both runs from ending before the failover.
        leader.call("CONFIG", "SET", "sql-idle-timeout", 600000, "sql-transaction-timeout", 600000)
        with contextlib.ExitStack() as stack:
            def start(*args, **options):
                process = stack.enter_context(subprocess.Popen([HOLDFAST, *args], env=CLEAN, text=True,
                                                               stdout=subprocess.PIPE, **options))
                stack.callback(process.kill)
                return process

            shell = start("sql", *at(leader), "--sql-database", names[0], stdin=subprocess.PIPE)
            shell.stdin.write("BEGIN; CREATE TABLE held(v); SELECT 1;\n")
            shell.stdin.flush()
            assert shell.stdout.readline() == "1\n"
            runs = [start("database", "migrate", "t-*", f"{c.dir}/steps", "--json", "--jobs", "4", "--server", servers,
                          "--timeout", str(int(PATIENCE * 1000)), stderr=subprocess.PIPE) for _ in range(2)]
            wait_for("a part of the work", lambda: select(leader, names[5], "SELECT name FROM sqlite_schema"))
            leader.kill()
            for process in runs:
                out, err = process.communicate(timeout=4 * PATIENCE)
                assert process.returncode == 0 and "Sanitizer" not in err, (out, err)
        survivor = c.leader()
        for name in names:
            assert select(survivor, name, "SELECT step FROM runs ORDER BY rowid") == [(0,), (1,), (2,)], name


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
