#!/usr/bin/env python3
"""The pragmas of migrations, also in different streams. The real tools are in tests/clients/test_sql.py.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_migrations.py [part of a test's name ...]"""
import itertools

from harness import Cluster, at, run_tests, tool
from hrana_wire import CLOSE, Refused, Stream, execute, refusal
from replies import checked_pipeline, error_of, new_user, rows

OFF, ON = "PRAGMA foreign_keys = OFF", "PRAGMA foreign_keys = ON"
CASCADE = "DROP TABLE would delete"
numbers = itertools.count()


def send(node, *statements, token=None):
    """One stream."""
    Stream(node, token).call(*map(execute, statements), CLOSE)


def family(node, action="ON DELETE CASCADE"):
    """Returns the name of a new table, to which one row of NAME_child refers."""
    name = f"t{next(numbers)}"
    send(node, f"CREATE TABLE {name}(id INTEGER PRIMARY KEY)", f"INSERT INTO {name} VALUES (1)",
         f"CREATE TABLE {name}_child(id INTEGER PRIMARY KEY, up REFERENCES {name} {action})",
         f"INSERT INTO {name}_child VALUES (1, 1)")
    return name


def is_kept(node, name):
    return rows(node, f"SELECT up FROM {name}_child") == [[1]]


def drop_keeps_rows(node, *before, token=None):
    name = family(node)
    try:
        send(node, *before, f"DROP TABLE {name}", token=token)
    except Refused as e:
        assert CASCADE in e.args[2] and is_kept(node, name), e
        return False
    return is_kept(node, name)


def rebuild(name, columns="id INTEGER PRIMARY KEY, a DEFAULT 1"):
    return [f"CREATE TABLE copy({columns})", f"INSERT INTO copy(id) SELECT id FROM {name}",
            f'/* the original */ DROP TABLE IF EXISTS main."{name.upper()}"', f"ALTER TABLE copy RENAME TO {name}"]


def test_the_pragma_outlasts_its_stream_its_node_and_the_leader():
    with Cluster(3).with_sql() as c:
        nodes = itertools.cycle(c.nodes)
        for action in "ON DELETE CASCADE", "ON DELETE SET NULL", "ON DELETE RESTRICT", "":
            name = family(c.node(1), action)
            for statement in OFF, *rebuild(name), ON:
                send(next(nodes), statement)
            assert is_kept(next(nodes), name), action
            assert not drop_keeps_rows(next(nodes))

        send(c.followers()[0], OFF)
        c.leader().kill()
        assert drop_keeps_rows(c.leader())
        for node in c.up():
            node.kill()
        for node in c.nodes:
            node.start()
        assert drop_keeps_rows(c.settle())
        c.same_digest()


def test_only_drop_table_of_the_same_user_is_affected():
    with Cluster(1).with_sql() as c:
        node = c.node(1)
        new_user(node, node, "other", "~*", "+@all")
        reader = new_user(node, node, "reader", "%R~*", "+@all")
        name = family(node)
        send(node, OFF)
        assert refusal(send, node, f"INSERT INTO {name}_child VALUES (2, 2)")[1] == "SQLITE_CONSTRAINT"
        assert rows(node, "PRAGMA foreign_keys") == [[1]]
        send(node, "BEGIN", f"DROP TABLE {family(node)}", f"DELETE FROM {name}", "COMMIT")
        assert not is_kept(node, name)
        assert drop_keeps_rows(node)
        assert not drop_keeps_rows(node, token="other:password")
        assert error_of(reader, "SQL.EXEC", f"DROP TABLE {family(node)}").startswith(("SQLITE_AUTH", "NOPERM"))
        assert not drop_keeps_rows(node, ON)
        name = family(node)
        send(node, f"UPDATE {name}_child SET up = NULL", f"DROP TABLE {name.upper()}")

        # A pragma that its own stream has used does not last.
        name = family(node)
        send(node, OFF, f"INSERT INTO {name}_child VALUES (2, 2)")
        assert not drop_keeps_rows(node)
        stream = Stream(node)
        stream.sql(OFF)
        stream.sql(f"INSERT INTO {name}_child VALUES (3, 3)")
        assert not drop_keeps_rows(node)

        # These need no entry in the log.
        before = node.counter("sql_writes_total")
        send(node, ON)
        send(node, OFF, token="reader:password")
        reader.call("SQL.QUERY", OFF)
        assert node.counter("sql_writes_total") == before > 0


def test_another_client_does_not_end_a_rebuild():
    """Many programs send ON whenever they connect."""
    with Cluster(1).with_sql() as c:
        node = c.node(1)
        name = family(node)
        send(node, OFF, *rebuild(name)[:2])
        send(node, *rebuild(name)[2:])
        assert is_kept(node, name)
        unrelated = family(node)
        for statement in OFF, *rebuild(name):
            send(node, statement)
            send(node, ON)
        assert is_kept(node, name)
        assert CASCADE in refusal(send, node, f"DROP TABLE {unrelated}", part=2)

        columns = "id INTEGER PRIMARY KEY, up DEFAULT 1 REFERENCES tree ON DELETE CASCADE"
        send(node, f"CREATE TABLE tree({columns})", "INSERT INTO tree(id) VALUES (1), (2)")
        send(node, *rebuild("tree", columns))
        assert rows(node, "SELECT count(*) FROM tree") == [[2]]


def test_the_same_through_redis_commands_and_the_shell():
    with Cluster(2).with_sql() as c:
        for node in c.nodes:
            conn = node.conn()
            first, second = family(node), family(node)
            statements = [OFF, f"DROP TABLE {first}", ON, f"DROP TABLE {second}"]
            for statement in statements:
                conn.send("SQL.EXEC", statement)
            assert all(isinstance(conn.read(), list) for _ in statements[1:])
            assert CASCADE in str(conn.read()) and is_kept(node, first)
        assert error_of(node, "SQL.QUERY", OFF).endswith("use SQL.EXEC")
        node.call("HF.TXN", "THEN", 1, 2, "SQL.EXEC", OFF)
        assert drop_keeps_rows(node)
        for statement, keeps in (ON, False), (OFF, True):
            assert tool("sql", *at(node), statement)[0] == 0
            assert drop_keeps_rows(node) == keeps

        # As in SQLite, this pragma ends with the transaction. It must not reach another stream.
        name = family(node)
        node.call("SQL.EXEC", "PRAGMA defer_foreign_keys = ON")
        send(node, "PRAGMA defer_foreign_keys = ON", "PRAGMA user_version = 1", "PRAGMA defer_foreign_keys = ON")
        statements = ["BEGIN", f"INSERT INTO {name}_child VALUES (2, 2)", f"INSERT INTO {name} VALUES (2)", "ROLLBACK"]
        assert refusal(send, node, *statements)[1] == "SQLITE_CONSTRAINT"
        send(node, "BEGIN", "PRAGMA defer_foreign_keys = ON", *statements[1:])


def test_a_rebuild_that_was_written_for_sqlite():
    with Cluster(2).with_sql() as c:
        node = c.followers()[0]
        for action in "ON DELETE CASCADE", "ON DELETE SET NULL":
            name = family(node, action)
            code, _, errors = tool("sql", *at(node), "; ".join(["BEGIN", OFF, *rebuild(name), "COMMIT"]))
            assert code == 1 and CASCADE in errors and is_kept(node, name), errors
            send(node, f"DELETE FROM {name}", f"DROP TABLE {name}")

        legacy, stream, other = "PRAGMA legacy_alter_table", Stream(node), Stream(node)
        send(node, "CREATE TABLE t(id)", "INSERT INTO t VALUES (1)", "CREATE VIEW v AS SELECT id FROM t")
        for statement in f"{legacy} = ON", "BEGIN", *rebuild("t"), "COMMIT":
            stream.sql(statement)
        other.call({"type": "describe", "sql": f"{legacy} = ON"})
        assert [each.sql(legacy) for each in (stream, other)] == [[["1"]], [["0"]]]
        assert "error in view v" in refusal(other.call, *map(execute, ["BEGIN", *rebuild("t")]), part=2)
        other.sql("ROLLBACK")
        assert "would have no effect" in error_of(node, "SQL.EXEC", f"{legacy} = ON")
        node.call("SQL.EXEC", f"{legacy} = OFF")
        statements = f"{legacy} = 1", *rebuild("t", "id, a DEFAULT 2")
        checked_pipeline(node.conn(), [["MULTI"], *(["SQL.EXEC", s] for s in statements), ["EXEC"]])
        assert rows(node, "SELECT * FROM v, t") == [[1, 1, 2]]

        # This mode does not rewrite the name in the constraint.
        send(node, "CREATE TABLE checked(a CHECK (checked.a > 0))")
        assert "after rename" in refusal(stream.sql, "ALTER TABLE checked RENAME TO broken", part=2)
        assert rows(node, "SELECT * FROM checked") == []


def test_optimize_renews_outdated_statistics():
    with Cluster(2).with_sql() as c:
        node = c.followers()[0]
        reader, app = (new_user(node, node, name, keys, "+@all") for name, keys in (("r", "%R~*"), ("w", "~table:*")))
        statistics = "SELECT tbl, stat FROM sqlite_stat1 ORDER BY 1"
        send(node, "CREATE TABLE t(a)", "CREATE INDEX i ON t(a)", "CREATE TABLE empty(a UNIQUE)",
             "CREATE TABLE w(a PRIMARY KEY) WITHOUT ROWID", "INSERT INTO w VALUES (1)", "INSERT INTO t VALUES (1), (1)")
        reader.call("SQL.EXEC", "PRAGMA optimize")
        send(node, "PRAGMA optimize(0)", "EXPLAIN PRAGMA optimize", "BEGIN", "PRAGMA optimize", "ROLLBACK")
        assert "no such table" in error_of(node, "SQL.QUERY", statistics)
        assert error_of(node, "SQL.QUERY", "PRAGMA optimize").startswith("SQLITE_READONLY")
        for n_doublings, expected in (0, b"2 2"), (3, b"2 2"), (1, b"32 32"):
            send(node, *["INSERT INTO t SELECT * FROM t"] * n_doublings, "SELECT 1")
            app.call("SQL.EXEC", "PRAGMA optimize = 0x10002")
            assert rows(node, statistics) == [[b"t", expected], [b"w", b"1 1"]]
            node.call("SQL.QUERY", "PRAGMA optimize")
        for statement in "PRAGMA optimize(-1)", "SELECT * FROM pragma_optimize":
            assert "not supported" in error_of(node, "SQL.EXEC", statement)
        c.same_digest()


if __name__ == "__main__":
    run_tests([v for k, v in globals().items() if k.startswith("test_") and callable(v)])
