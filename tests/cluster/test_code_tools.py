#!/usr/bin/env python3
"""The code of a database in the tool: `database migrate --code`, `database code`, the shell, and every kind of copy."""
import contextlib
import json
import pathlib
import sqlite3
import subprocess

import tenants
from extension import Program
from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, at, only_in_full, run_tests, tool, wait_for
from hrana_wire import Stream
from replies import error_of, execute_in, new_user
from tool_runs import refuse, running, succeed

SCHEMA = "CREATE TABLE counts(n); INSERT INTO counts VALUES (0);"
TRIGGER = "CREATE TRIGGER keep AFTER INSERT ON counts BEGIN SELECT 1; END;"
REBUILD = "CREATE TABLE copy AS SELECT * FROM counts; DROP TABLE counts; ALTER TABLE copy RENAME TO counts;"


def program(step):
    return f"""local app = {{}}
local NOTE = [[it's "größer";
.quit
]]
local function broken(x) return x.missing.field end
function app.add() return sql.row('UPDATE counts SET n = n + {step} RETURNING n').n end
function app.step() return {step} end
function app.note() return NOTE end
function app.crash() local x = broken({{}}) return x end
function app.refuse() sql.fail('too low\\nholdfast: OK') end
function app.announce() sql.command('INCR', 'announced') end
return app
"""


def write(c, name, text):
    path = pathlib.Path(c.dir, name)
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(text.encode())
    return path


def database(node, *args):
    return succeed("database", *at(node), *args)


def report(node, *args):
    return json.loads(database(node, *args, "--json"))


def call(conn, name, function):
    return execute_in(conn, name, f"CALL {function}()")[0][0]


def tables(node, name):
    return {row[0].decode() for row in execute_in(node, name, "SELECT name FROM sqlite_schema")}


def versions(node, name, *options):
    return [(v["version"], v["label"]) for v in report(node, "code", name, *options)]


def deploy_twice(c, *options, name="default"):
    node = c.node(1)
    database(node, "migrate", name, write(c, "0.sql", SCHEMA), "--code", write(c, "one.lua", program(1)), *options)
    database(node, "migrate", name, "--code", write(c, "two.lua", program(2)), *options)
    return node


def test_code_and_migrations_are_one_transaction():
    with Cluster(1) as c:
        node = c.node(1)
        for name in "a-1", "a-2":
            node.call("SQL.DATABASE", "CREATE", name)
        folder = write(c, "m/1.sql", SCHEMA + TRIGGER).parent
        code = write(c, "app.lua", "local app = {}\n\nlocal = 1\n")
        write(c, "m/2.sql", REBUILD + TRIGGER)
        migrate = "database", *at(node), "migrate", "a-*", folder, "--code", code

        status, out, err = tool(*migrate, "--json")
        failure = json.loads(out)["failures"][0]
        assert status == 1 and f"a-1: {code}, line 3: '<name>' expected near '=' (FUNCTION_ERROR)\n" in err, err
        assert (failure["migration"], failure["line"], failure["unknown"]) == (str(code), 3, False), failure
        write(c, "app.lua", "return 1")
        refuse(f"a-1: {code}: the program must return a table", *migrate)
        write(c, "app.lua", program(1))
        for text, cause in (("SELECT 1;\nINSERT INTO absent VALUES (1);", "a-2: 3, line 2: no such table"),
                            (REBUILD, "a-2: 3: the table counts was rebuilt without its trigger keep"),
                            ("PRAGMA foreign_keys = ON; DELETE FROM counts;", "a-2: 3: it needs foreign keys, and 2"),
                            ("CREATE TABLE c(id PRIMARY KEY, up REFERENCES c); INSERT INTO c VALUES (1, 2)",
                             "a-2: 3: it would leave rows that violate a foreign key")):
            write(c, "m/3.sql", text)
            refuse(cause, *migrate)
            assert tables(node, "a-1") == tables(node, "a-2") == set()

        write(c, "m/3.sql", "DROP TRIGGER keep;" + REBUILD)
        assert succeed(*migrate, "--dry-run", "--jobs", 1).startswith(f"a-1: 1, 2, 3, code {code}\n")
        assert json.loads(succeed(*migrate, "--dry-run", "--json"))["pending"][0]["code"] == str(code)
        assert tables(node, "a-1") == set()
        database(node, "migrate", "a-2", folder / "1.sql")
        assert succeed(*migrate) == "2 databases: 2 migrated, 0 up to date, code version 1\n"
        assert call(node, "a-1", "add") == call(node, "a-2", "add") == 1
        assert execute_in(node, "a-2", "SELECT name FROM holdfast_migrations") == [[b"1"], [b"2"], [b"3"]]

        write(c, "app.lua", "\ufeff" + program(1).replace("\n", "\r\n"))
        assert succeed(*migrate, "--label", "other") == "2 databases: 0 migrated, 2 up to date, code version 1\n"
        write(c, "m/4.sql", "CREATE TABLE later(v)")
        assert json.loads(succeed(*migrate, "--dry-run", "--json", "--jobs", 1))["pending"][0] == \
            {"database": "a-1", "migrations": ["4"]}
        assert succeed(*migrate) == "2 databases: 2 migrated, 0 up to date, code version 1\n"

        write(c, "app.lua", "\ufeff" + program(5).replace("\n", "\r\n"))
        database(node, "migrate", "a-2", "--code", code, "--label", "abc123")
        assert (call(node, "a-1", "step"), call(node, "a-2", "step")) == (1, 5)
        assert versions(node, "a-2") == [(1, "app.lua"), (2, "abc123")]
        assert database(node, "migrate", "*", "--code", code) == \
            "3 databases: 2 migrated, 1 up to date, code versions 1 to 2\n"

        refuse("cannot read", "database", *at(node), "migrate", "a-1", "--code", folder / "absent.lua")
        refuse("usage", "database", *at(node), "migrate", "a-1", folder, "--label", "x", code=2)
        new_user(node, node, "narrow", "+@all", "%R~*", "%W~table:counts")
        refuse("a-1", *migrate[:4], "a-1", "--code", write(c, "new.lua", program(9)), "--user", "narrow", "-a",
               "password")
        assert call(node, "a-1", "step") == 5


def test_concurrent_runs_deploy_once_through_a_failover():
    only_in_full()
    with Cluster(3) as c, contextlib.ExitStack() as stack:
        leader, names = c.leader(), [f"t-{i:02}" for i in range(30)]
        for name in names:
            leader.call("SQL.DATABASE", "CREATE", name)
        folder = write(c, "m/1.sql", SCHEMA + TRIGGER).parent
        write(c, "m/2.sql", REBUILD + TRIGGER + "UPDATE counts SET n = n + 10")
        # The open transaction keeps the runs from ending before the failover.
        leader.call("CONFIG", "SET", "sql-idle-timeout", 600000, "sql-transaction-timeout", 600000)
        shell = stack.enter_context(subprocess.Popen([HOLDFAST, "sql", *at(leader), "--sql-database", names[0]],
                                                     env=CLEAN, text=True, stdin=subprocess.PIPE,
                                                     stdout=subprocess.PIPE))
        stack.callback(shell.kill)
        print("BEGIN; CREATE TABLE held(v); SELECT 1;", file=shell.stdin, flush=True)
        assert shell.stdout.readline() == "1\n"
        migrate = "database", "migrate", "t-*", *at(leader), "--timeout", int(PATIENCE * 1000), "--jobs", 4
        code = "--code", write(c, "app.lua", program(1))
        runs = [stack.enter_context(running(*migrate, *args))
                for args in ((folder, *code), (folder, *code), (folder / "1.sql",))]
        wait_for("a part of the work", lambda: "hf_code" in tables(leader, names[5]))
        leader.kill()
        for process in runs:
            out, err = process.communicate(timeout=4 * PATIENCE)
            assert process.returncode == 0, (out, err)
        for name in names:
            assert execute_in(c.leader(), name, "SELECT n, version FROM counts, hf_code") == [[10, 1]], name


def test_versions_are_listed_shown_and_deployed_again():
    with Cluster(1) as c:
        node = c.node(1)
        assert versions(node, "default") == []
        refuse("has no code", "database", *at(node), "code", "default", "--show", "current")
        refuse("NODATABASE", "database", *at(node), "code", "absent")
        for name in "t1", "t2":
            tenants.create(node, name)
        deploy_twice(c, "--tenants", "--label", "a\tb\x1b", name="t*")
        assert versions(node, "default") == []
        code = "code", "default", "--tenant", "t1"
        lines = database(node, *code).splitlines()
        assert len(lines) == 3 and lines[2].split()[2:] == ["default", str(len(program(2).encode())), r"a\x09b\x1b"]
        assert database(node, *code, "--show", 1) == program(1)
        assert report(node, *code, "--show", "current")["source"] == program(2)
        for _ in range(2):
            assert database(node, *code, "--deploy", 1) == "the current version is 3, with the source of version 1\n"
        assert [call(tenants.login(node, name), "default", "step") for name in ("t1", "t2")] == [1, 2]
        refuse("has no version 4", "database", *at(node), *code, "--deploy", 4)
        for options in ("--show", "0"), ("--show", 1, "--deploy", 1), ("--code", "x"):
            assert tool("database", *at(node), *code, *options)[0] == 2


def test_the_shell_prints_results_and_stacks():
    with Cluster(1) as c:
        node = deploy_twice(c)
        assert succeed("sql", *at(node), "CALL add(); BEGIN; CALL add(); ROLLBACK; call add()") == "2\n4\n4\n"
        error = refuse("(stack: broken:5, crash:9) (FUNCTION_ERROR)\n", "sql", *at(node), "CALL crash()")
        assert error.startswith("holdfast: crash v2 line 5: "), error
        assert len(refuse("(REFUSED)", "sql", *at(node), "CALL refuse()").splitlines()) == 1


def test_whole_copies_have_all_versions():
    with Cluster(1).with_sql() as c:
        node = deploy_twice(c)
        backup, file = f"{c.dir}/backup.zst", f"{c.dir}/plain.db"
        succeed("backup", *at(node), "--out", backup)
        succeed("export", *at(node), "--sqlite", file)
        status, text = Stream(node).fetch("/dump")
        dump = write(c, "dump.sql", text.decode())
        with contextlib.closing(sqlite3.connect(":memory:")) as db:
            db.executescript(text.decode())
            assert status == 200, text
            assert db.execute("SELECT source FROM hf_code").fetchall() == [(program(n),) for n in (1, 2)]

        for name, args in (("live", ("database", "create", "live", "--from", "default")),
                           ("past", ("database", "create", "past", "--from", "default", backup)),
                           ("file", ("import", file, "--sql-database", "file")),
                           ("dump", ("import", dump, "--sql-database", "dump"))):
            status, _, err = tool(*args, *at(node))
            assert status == 0 and f"holdfast database alter {name} --commands" in err, err
            assert versions(node, name) == [(1, "one.lua"), (2, "two.lua")]
            assert call(node, name, "add") == 2 and call(node, name, "note") == call(node, "default", "note")
            assert "refuses" in error_of(node, "SQL.EXEC", "DATABASE", name, "CALL announce()")
            assert "hf_code" in error_of(node, "SQL.EXEC", "DATABASE", name, "DELETE FROM hf_code")
        assert node.call("GET", "announced") is None

        node.call("SQL.DATABASE", "CREATE", "shell")
        refuse("holdfast import FILE.sql", "sql", *at(node), "--sql-database", "shell", f".read {dump}")
        assert tables(node, "shell") == set()

        # The number of the version repeats, with another source.
        succeed("import", backup, "--tables", "--existing", "replace", *at(node))
        for step in 3, 4:
            database(node, "migrate", "default", "--code", write(c, "next.lua", program(step)))
            assert call(node, "default", "step") == step and versions(node, "default")[-1][0] == 3
            succeed("import", backup, "--tables", "--existing", "replace", *at(node))
            assert call(node, "default", "step") == 2
        succeed("check", *at(node))


def test_imports_of_single_tables_deploy_the_current_version():
    with Cluster(1) as c:
        node = deploy_twice(c)
        file = f"{c.dir}/plain.db"
        succeed("export", *at(node), "--sqlite", file)
        for name, options in ("added", ["--add"]), ("merged", ["--table", "*"]):
            node.call("SQL.DATABASE", "CREATE", name)
            load = "import", file, *at(node), "--sql-database", name, *options
            assert 'create table "hf_code"' in succeed(*load, "--dry-run") and tables(node, name) == set()
            succeed(*load)
            assert versions(node, name) == [(1, "two.lua")]
            assert call(node, name, "add") == 2 and call(node, name, "note") == call(node, "default", "note")

        database(node, "migrate", "default", "--code", write(c, "three.lua", program(3)))
        load = "import", file, *at(node), "--table", "hf_code"
        refuse("already in use", *load, "--add")
        refuse("already exists", *load, "--existing", "fail")
        assert "1 kept" in succeed(*load) and call(node, "default", "step") == 3
        succeed(*load, "--table-prefix", "old_")
        assert execute_in(node, "default", "SELECT count(*) FROM old_hf_code") == [[2]]
        succeed(*load, "--existing", "replace")
        assert call(node, "default", "step") == 2
        assert versions(node, "default")[2:] == [(3, "three.lua"), (4, "two.lua")]


def test_commits_of_the_extension_keep_the_code_current():
    with Cluster(1) as c:
        node = deploy_twice(c)
        with Program(node) as process:
            db = process.connect(isolation_level=None)
            db.script("UPDATE counts SET n = 40; VACUUM")
            assert call(node, "default", "add") == 42
            db.execute("UPDATE hf_code SET source = ? WHERE version = 2", program(7))
            assert call(node, "default", "step") == 7
            db.execute("UPDATE hf_code SET source = x'1b4c7561', label = 5, deployed_ms = 'x' WHERE version = 2")
            assert error_of(node, "SQL.EXEC", "CALL step()") and len(versions(node, "default")) == 2
            database(node, "code", "default", "--deploy", 1)
            assert call(node, "default", "step") == 1


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
