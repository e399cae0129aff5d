#!/usr/bin/env python3
"""The options of SQL databases, PRAGMA recursive_triggers, and the triggers that a rebuilt table loses.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_triggers.py [part of a test's name ...]"""
import functools
import itertools
import json
import pathlib
import sqlite3
import tempfile
from contextlib import closing

from harness import HOLDFASTD, SUITE, Cluster, at, run_tests, tool, wait_for
from hrana_wire import Stream, refusal
from releases import old_server
from replies import as_map, checked_pipeline, error_of, new_user, pipeline
from shards import Sharded

TABLE = "CREATE TABLE orders(id INTEGER PRIMARY KEY, data)"
REPLACE = "INSERT OR REPLACE INTO orders VALUES (1, 0)"
REBUILD = [TABLE.replace("orders", "`__new`"), "INSERT INTO __new SELECT * FROM orders", 'DROP TABLE main."ORDERS"',
           "ALTER TABLE `__new` RENAME TO `orders`"]
RENAME = "ALTER TABLE orders RENAME TO old"
ON = "PRAGMA recursive_triggers = ON"
ALLOW = "-- migrate:allow-lost-triggers"
BOTH = {"commands": "discard", "recursive-triggers": "on"}
names = (f"db{i}" for i in itertools.count())


def trigger(key="events", event="INSERT", name="capture"):
    return (f"CREATE TRIGGER IF NOT EXISTS {name} AFTER {event} ON main.[Orders] BEGIN "
            f"INSERT INTO hf_commands(words) VALUES (json_array('INCR', '{key}')); END")


# The statements, and whether they lose the trigger.
MIGRATIONS = [
    (REBUILD, True),
    ([RENAME, TABLE, "DROP TABLE old"], True),
    ([RENAME, TABLE, trigger()], True),  # the old table still has the name of the trigger
    (["DROP TABLE orders", "CREATE VIEW orders AS SELECT 1"], True),
    ([*REBUILD, *REBUILD], True),
    ([*REBUILD, trigger(), *REBUILD], True),
    ([*REBUILD, "DROP TRIGGER IF EXISTS capture"], True),
    (["DROP TRIGGER capture", trigger(), *REBUILD], True),
    ([RENAME, "DROP TABLE old", "CREATE TABLE old(v)"], True),
    (["CREATE TABLE json_each(v)", *REBUILD], True),
    ([*REBUILD, trigger(name="CAPTURE")], False),
    (["DROP TRIGGER capture", *REBUILD], False),
    ([RENAME, TABLE, "DROP TRIGGER capture"], False),
    ([*REBUILD, "DROP TABLE orders"], False),
    ([RENAME], False),
    ([RENAME, "ALTER TABLE old RENAME TO orders"], False),
]


@functools.cache
def shared_node():
    return SUITE.enter_context(Cluster(1).with_sql()).node(1)


def run(node, *args, code=0):
    """Returns all that the tool prints."""
    found, out, err = tool(*at(node), *args)
    assert found == code, (args, found, out, err)
    return out + err


def commands(database, statements):
    return [("SQL.EXEC", "DATABASE", database, statement) for statement in statements]


def execute(node, database, *statements):
    for command in commands(database, statements):
        node.call(*command)


def create(node, *options, event="INSERT", name=None):
    """Returns the name of a new database, whose trigger increments the key of that name."""
    name = name or next(names)
    if name != "default":
        node.call("SQL.DATABASE", "CREATE", name, *options)
    execute(node, name, TABLE, trigger(name, event))
    return name


def described(node, name):
    found = as_map(node.call("SQL.DATABASE", "LIST", "MATCH", name)[1][0])
    return {field: value for field, value in found.items() if field not in ("name", "bytes", "max-bytes")}


def lost(node, name):
    return [each.decode() for _, each in described(node, name).get("lost-triggers", [])]


def test_a_database_can_discard_its_commands():
    node = shared_node()
    name = create(node, "RECURSIVETRIGGERS", "ON")
    execute(node, name, "INSERT INTO orders VALUES (2, zeroblob(3000000))")  # the copy takes several steps
    assert run(node, "database", "create", "safe", "--from", name, "--commands", "discard", "--max-bytes",
               "1gb") == "OK\n"
    execute(node, "safe", REPLACE)
    assert node.call("SQL.QUERY", "DATABASE", "safe", "SELECT count(*) FROM orders")[3] == [[2]]
    checked_pipeline(node.conn(), [["MULTI"], *commands("safe", [REPLACE]), ["INCR", "beside"], ["EXEC"]])
    assert node.call("MGET", name, "beside") == [b"1", b"1"]

    node.call("SQL.DATABASE", "CREATE", "tenant", "FROM", name, "COMMANDS", "RUN")
    execute(node, "tenant", REPLACE, "DROP TRIGGER capture")
    assert run(node, "database", "create", "plain", "--from", "tenant") == "OK\n"
    run(node, "database", "alter", "safe", "--commands", "run")
    execute(node, "safe", REPLACE)
    assert node.call("GET", name) == b"3"
    assert run(node, "database", "list", "safe").split()[-2:] == [str(1 << 30), "recursive-triggers=on"]

    for words in "COMMANDS ON", "COMMANDS RUN COMMANDS RUN", "COMMANDS RUN MAXBYTES", "OTHER 1":
        for verb in "CREATE", "ALTER":
            assert error_of(node, "SQL.DATABASE", verb, "safe", *words.split()) == "ERR syntax error"
    assert error_of(node, "SQL.DATABASE", "ALTER", "absent", "COMMANDS", "RUN").startswith("NODATABASE")
    assert "run or discard" in run(node, "database", "alter", "safe", "--commands", "off", code=2)


def test_a_copy_refuses_commands_until_its_owner_chooses():
    node = shared_node()
    name = create(node)
    execute(node, name, "INSERT INTO orders VALUES (2, zeroblob(3000000))")
    copies = [f"{name}-{way}" for way in ("command", "tool", "backup", "file", "existing", "of-rehearsal")]
    node.call("SQL.DATABASE", "CREATE", copies[0], "FROM", name)
    node.call("SQL.DATABASE", "CREATE", copies[4])
    with tempfile.TemporaryDirectory() as folder:
        backup, file = f"{folder}/backup.zst", f"{folder}/export.db"
        run(node, "backup", "--out", backup)
        run(node, "export", "--sqlite", file, "--sql-database", name)
        run(node, "database", "create", f"{name}-rehearsal", backup, "--from", name, "--commands", "discard")
        for args in (("database", "create", copies[1], "--from", name),
                     ("database", "create", copies[2], backup, "--from", name),
                     *(("import", file, "--sql-database", copy) for copy in copies[3:5]),
                     ("database", "create", copies[5], "--from", f"{name}-rehearsal")):
            assert "writes that do so fail" in run(node, *args), args
        assert "hf_commands" not in run(node, "import", file, "--sql-database", name, "--existing", "replace")
    assert described(node, name) == {} and run(node, "database", "list", copies[0]).endswith("commands=refuse\n")
    for copy in copies:
        assert described(node, copy) == {"commands": "refuse"}, copy
        assert "COMMANDS RUN|DISCARD" in error_of(node, *commands(copy, [REPLACE])[0])
        assert "COMMANDS RUN|DISCARD" in str(pipeline(node.conn(), ["MULTI"], *commands(copy, [REPLACE]), ["EXEC"]))
        execute(node, copy, "UPDATE orders SET data = 7")
        assert node.call("SQL.QUERY", "DATABASE", copy, "SELECT * FROM orders")[3] == [[2, 7]]
    for choice, expected in ("DISCARD", b"1"), ("REFUSE", b"1"), ("RUN", b"2"):
        node.call("SQL.DATABASE", "ALTER", copies[0], "COMMANDS", choice)
        assert described(node, copies[0]).get("commands", "run") == choice.lower()
        assert choice == "REFUSE" or node.call(*commands(copies[0], [REPLACE])[0])
        assert node.call("GET", name) == expected


def test_the_pragma_belongs_to_its_stream_and_the_switch_acts_at_the_commit():
    node = shared_node()
    create(node, event="DELETE", name="default")
    first, second = Stream(node), Stream(node)

    def fires(stream):
        stream.sql(REPLACE)
        return node.call("DEL", "default") == 1

    assert not fires(first) and not fires(first)
    first.sql(ON)
    assert [fires(s) for s in (first, second, first, second)] == [True, False, True, False]
    assert [s.sql("PRAGMA recursive_triggers") for s in (first, second)] == [[["1"]], [["0"]]]
    second.sql("BEGIN IMMEDIATE")
    second.call({"type": "describe", "sql": ON})
    assert refusal(second.sql, f"{ON}; SELECT 1")[1] == "SQL_MANY_STATEMENTS"
    uncompiled = REPLACE.lower()
    for statement in uncompiled, ON, REPLACE, "PRAGMA recursive_triggers = 0", REPLACE, "COMMIT":
        second.sql(statement)
    assert node.call("GETDEL", "default") == b"1"
    assert "would have no effect" in error_of(node, "SQL.EXEC", ON)
    checked_pipeline(node.conn(), [["MULTI"], *commands("default", [ON, REPLACE]), ["EXEC"]])
    run(node, "sql", f"{ON}; {REPLACE}")
    execute(node, "default", REPLACE)
    assert node.call("GETDEL", "default") == b"2"

    node.call("SQL.DATABASE", "ALTER", "default", "RECURSIVETRIGGERS", "ON")
    assert fires(Stream(node)) and not fires(second)
    assert node.call("SQL.QUERY", "PRAGMA recursive_triggers")[3] == [[1]]
    for choice, expected in ("DISCARD", None), ("RUN", b"1"):
        first.sql("BEGIN")
        first.sql(REPLACE)
        node.call("SQL.DATABASE", "ALTER", "default", "COMMANDS", choice)
        first.sql("COMMIT")
        assert node.call("GET", "default") == expected
    execute(node, "default", "CREATE TRIGGER endless AFTER UPDATE ON orders BEGIN UPDATE orders SET data = 1; END")
    assert "levels of trigger recursion" in error_of(node, "SQL.EXEC", "UPDATE orders SET data = 1")


def migrate(node, pattern, statements, *options, code=0, pragma="foreign_keys=OFF"):
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "1.sql").write_text(";\n".join([f"PRAGMA {pragma}", *statements]))
        return run(node, "database", "migrate", pattern, folder, *options, code=code)


def test_the_server_and_the_tool_find_the_same_losses():
    node = shared_node()
    conn = node.conn()
    for statements, loses in MIGRATIONS:
        apart, nested, whole = (create(node) for _ in range(3))
        execute(node, apart, *statements)
        checked_pipeline(conn, [["MULTI"], *commands(nested, statements), ["EXEC"]])
        said = migrate(node, whole, statements, code=int(loses))
        if loses:
            assert "its trigger capture; the migration was undone" in said and not lost(node, whole), said
            execute(node, whole, REPLACE)
            assert node.call("GET", whole) == b"1"
            migrate(node, whole, [ALLOW, *statements])
        assert [lost(node, name) for name in (apart, nested, whole)] == [["capture"] * loses] * 3, statements
        assert node.call("SQL.QUERY", "DATABASE", whole, "SELECT name FROM holdfast_migrations")[3] == [[b"1"]]


def test_a_loss_is_logged():
    """The log limits the rate of this message, so the node must have reported no other loss."""
    with Cluster(1) as c:
        name = create(c.leader())
        execute(c.leader(), name, *REBUILD)
        c.leader().wait_log(f"database={name} table=")


def test_the_tool_follows_savepoints():
    node = shared_node()
    for undone, kept, loses in (["DROP TRIGGER capture"], REBUILD, True), (REBUILD, [], False):
        statements = ["SAVEPOINT s", *undone, "ROLLBACK TO s", *kept, "RELEASE s"]
        said = migrate(node, create(node), statements, code=int(loses))
        assert ("its trigger capture" in said) == loses, said


def test_a_migration_does_not_notice_the_statements_of_the_tool():
    node = shared_node()
    setup = [TABLE, "INSERT INTO orders VALUES (5, 0), (6, 0), (7, 0)", "CREATE VIEW v AS SELECT 1",
             "CREATE TABLE seen(changes, total, id, objects, temporary, records)",
             *(f"CREATE TRIGGER {name} AFTER DELETE ON orders BEGIN SELECT 1; END" for name in "abc")]
    observe = ("INSERT INTO seen SELECT changes(), total_changes(), last_insert_rowid(),"
               "(SELECT count(*) FROM sqlite_schema), (SELECT count(*) FROM sqlite_temp_schema),"
               "(SELECT group_concat(name || applied_at) FROM holdfast_migrations)")
    statements = [observe]
    for change in "DROP TRIGGER a", RENAME, "ALTER TABLE old RENAME TO orders", "DROP VIEW v", "DROP TABLE orders":
        statements += ["UPDATE seen SET id = id", "INSERT INTO seen(id) VALUES (0), (0), (0), (0)", change, observe]
    for pragma, record in ("foreign_keys=ON", "1"), ("foreign_keys=OFF", "10"):
        name = next(names)
        node.call("SQL.DATABASE", "CREATE", name)
        execute(node, name, *setup)
        migrate(node, name, statements, pragma=pragma)
        with tempfile.NamedTemporaryFile() as file:
            for script in ([*setup, f"CREATE TABLE holdfast_migrations AS SELECT '{record}' name, '' applied_at"],
                           [f"PRAGMA {pragma}", *statements]):
                with closing(sqlite3.connect(file.name)) as db:
                    db.text_factory = bytes
                    expected = [list(row) for row in db.executescript(";".join(script)).execute("SELECT * FROM seen")]
        assert node.call("SQL.QUERY", "DATABASE", name, "SELECT * FROM seen")[3] == expected


def test_what_is_rolled_back_changes_no_notice():
    node = shared_node()
    name, rebuild = create(node), "; ".join(REBUILD)
    failing = "INSERT INTO hf_commands(words) VALUES (json_array('RENAME', 'absent', 'key'))"
    for script, code, expected in [
            (f"BEGIN; {rebuild}; ROLLBACK; CREATE TABLE a(v)", 0, []),
            (f"BEGIN; SAVEPOINT s; {rebuild}; ROLLBACK TO s; CREATE TABLE b(v); COMMIT", 0, []),
            (f"SAVEPOINT s; {rebuild}; ROLLBACK TO s; RELEASE s", 0, []),
            (f"BEGIN; {rebuild}; {failing}; COMMIT", 1, []),
            (f"BEGIN; {REPLACE}; {rebuild}; SAVEPOINT s; {trigger()}; ROLLBACK TO s; COMMIT", 0, ["capture"])]:
        run(node, "sql", "--sql-database", name, script, code=code)
        assert lost(node, name) == expected, script
    assert node.call("GET", name) == b"1"
    replies = pipeline(node.conn(), ["MULTI"], ["HF.ATOMIC"], *commands(name, [trigger()]), ["RENAME", "absent", "key"],
                       ["EXEC"])
    assert "no such key" in str(replies[-1]) and lost(node, name) == ["capture"], replies


def test_notices_are_bounded_private_and_can_be_dismissed():
    node = shared_node()
    run(node, "database", "dismiss", "*")
    template = create(node)
    checked_pipeline(node.conn(), [["SQL.DATABASE", "CREATE", f"shop-{i}", "FROM", template] for i in range(120)])
    migrate(node, "shop-*", [ALLOW, *REBUILD])
    said = run(node, "status")
    assert said.count("its trigger capture") == 5 and "120 triggers were lost" in said, said
    assert json.loads(run(node, "status", "--json"))["lost_triggers"] == node.counter("sql_lost_triggers") == 120
    assert len(json.loads(run(node, "database", "notices", "--json"))) == 120

    tenant = new_user(node, node, "tenant", "~{shop-7}:*", "+@all")
    assert as_map(tenant.call("HF.SPACE"))["first-lost-triggers"] == [[b"shop-7", b"ORDERS", b"capture"]]
    assert error_of(tenant, "SQL.DATABASE", "DISMISS", "shop-7").startswith("NOPERM")
    assert [node.call("SQL.DATABASE", "DISMISS", "shop-7", each) for each in ("other", "", "Capture")] == [0, 0, 1]
    node.call("SQL.DATABASE", "DROP", "shop-1")
    node.call("SQL.DATABASE", "CREATE", "shop-1")
    assert run(node, "database", "dismiss", "shop-*", "capture") == "118 notices dismissed\n"
    assert "trigger" not in run(node, "status")

    many = [trigger(name=f'"\x1b{"é" * 100}{i}"') for i in range(600)]
    assert "\x1b" not in migrate(node, template, many + REBUILD, code=1)
    migrate(node, template, [ALLOW, *many, *REBUILD])
    assert "\x1b" not in run(node, "status")
    assert len(lost(node, template)) == 512


def test_options_and_notices_outlast_the_leader_and_a_restart():
    with Cluster(3) as c:
        def restart():
            for node in c.up():
                assert node.stop() == 0
            for node in c.nodes:
                node.start()
            return c.settle()

        create(c.leader(), name="default")
        run(c.leader(), "database", "alter", "default", "--commands", "discard", "--recursive-triggers", "on")
        execute(c.leader(), "default", *REBUILD[:-1])
        c.leader().kill()
        execute(c.leader(), "default", REBUILD[-1])
        leader = restart()
        assert described(leader, "default") == {**BOTH, "lost-triggers": [[b"ORDERS", b"capture"]]}
        c.same_digest()
        execute(leader, "default", trigger())
        leader.call("SQL.DATABASE", "ALTER", "default", "COMMANDS", "RUN", "RECURSIVETRIGGERS", "OFF")
        assert described(restart(), "default") == {}
        c.same_digest()


def test_options_return_from_a_backup():
    node = shared_node()
    name = create(node, "COMMANDS", "DISCARD", "RECURSIVETRIGGERS", "ON")
    with tempfile.TemporaryDirectory() as folder:
        backup = f"{folder}/backup.zst"
        run(node, "backup", "--out", backup)
        assert BOTH.items() <= json.loads(run(node, "database", "list", name, backup, "--json", "--quiet"))[0].items()
        run(node, "database", "create", "saved", backup, "--from", name, "--recursive-triggers", "off")
        assert described(node, "saved") == {"commands": "refuse"}
        node.call("SQL.DATABASE", "DROP", name)
        run(node, "import", backup, "--sql-database", name)
        assert described(node, name) == BOTH
        node.call("SQL.DATABASE", "ALTER", name, "RECURSIVETRIGGERS", "OFF")
        execute(node, name, *REBUILD)
        assert "RECURSIVETRIGGERS ON" in run(node, "import", backup, "--sql-database", name, "--existing", "replace")
        assert described(node, name) == {"commands": "discard"}


def test_options_and_notices_follow_a_split():
    with Sharded(1, voters=1, room=1) as c:
        node = c.node(1)
        for name in "a", "b":  # in the upper and the lower half of the slots
            create(node, "COMMANDS", "DISCARD", "RECURSIVETRIGGERS", "ON", name=name)
            execute(node, name, *REBUILD)
        c.split()
        wait_for("both notices", lambda: as_map(node.call("HF.SPACE"))["lost-triggers"] == 2)
        assert [each.counter("sql_lost_triggers") for each in c.nodes] == [1, 1]
        execute(node, "a", trigger())
        assert "hf_commands" in run(node, "database", "create", "c", "--from", "a")
        assert described(node, "a") == BOTH and described(node, "c") == {**BOTH, "commands": "refuse"}
        c.members_of(1)[0].kill()
        wait_for("the remaining notice", lambda: "SQL database b: the table" in tool(*at(node), "status")[1])


def test_copies_and_checksums_of_level_8():
    with Cluster(1, binary=old_server()).with_sql() as c, tempfile.TemporaryDirectory() as folder:
        node = c.leader()
        name = create(node)
        pathlib.Path(folder, "1.sql").write_bytes(b"SELECT 'a\rb\r\r\n\xef\xbb\xbf';\r\n-- Up\n-- Down\nSELECT 2;")
        # The checksum is that of release 0.6.0.
        execute(node, name, "CREATE TABLE holdfast_migrations AS SELECT '1' name, '3fb94f076ff2cac1' checksum")
        assert node.stop() == 0
        node.binary = HOLDFASTD
        node.start()
        c.settle()
        assert "1 up to date" in run(node, "database", "migrate", name, folder)
        run(node, "backup", "--out", f"{folder}/backup")
        for copy, *source in ("now",), ("saved", f"{folder}/backup"):
            assert "can change the keys" in run(node, "database", "create", copy, *source, "--from", name)
            assert described(node, copy) == {}
        assert "feature level 9" in error_of(node, "SQL.DATABASE", "ALTER", name, "COMMANDS", "REFUSE")
        assert "feature level 9" in refusal(Stream(node).sql, "PRAGMA legacy_alter_table = ON", part=2)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
