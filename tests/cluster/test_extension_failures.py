#!/usr/bin/env python3
"""The SQLite extension refuses writes whose commit would fail, and keeps a driver in step after a failure (R723, R875,
R876). tests/clients has the same with real drivers."""
import signal

import tenants
from extension import Program, uri
from extension_scenes import C_API, INCR, Scene, failure, fill, scene
from harness import Cluster, run_tests, wait_for
from shards import Sharded

RETURNING = "INSERT INTO t(pad) VALUES (zeroblob(3000)) RETURNING id"
# Runs a statement as a driver does that fetches one row, and ignores the result of sqlite3_finalize.
FIRST_ROW = C_API + """
def first_row(sql):
    statement = ctypes.c_void_p()
    assert lib.sqlite3_prepare_v2(handle, sql.encode(), -1, ctypes.byref(statement), None) == 0
    code = lib.sqlite3_step(statement)
    lib.sqlite3_finalize(statement)
    return code
assert lib.sqlite3_open_v2(path.encode(), ctypes.byref(handle), 0x42, None) == 0
"""
ABORT, FULL, ROW = 4, 13, 100


def command(*words):
    return "INSERT INTO hf_commands(words) VALUES (json_array(%s))" % ", ".join(f"'{word}'" for word in words)


def insert_until_full(program, path):
    """Returns the number of rows that the program has received."""
    program.run(FIRST_ROW, path=path)
    codes = program.run("[first_row(sql) for _ in range(60)]", sql=RETURNING)
    assert set(codes) == {ROW, FULL}
    return codes.count(ROW)


@scene
def test_r875_a_returned_row_is_stored_at_a_size_limit(s, db):
    s.node.call("SQL.DATABASE", "ALTER", s.name, "MAXBYTES", "100kb")
    assert insert_until_full(s.p, uri(s.name)) == s.value("SELECT count(pad) FROM t")
    s.node.call("SQL.DATABASE", "ALTER", s.name, "MAXBYTES", "1mb")
    s.write("CREATE TABLE changes_the_schema(a)")
    assert s.p.run("first_row(sql)") == ROW
    s.node.call("SQL.DATABASE", "ALTER", s.name, "MAXBYTES", 0)
    assert s.p.run("first_row(sql)", sql=fill(2000) + " RETURNING id") == ROW

    db.execute("PRAGMA max_page_count = 700")
    for limit in "100mb", 0:
        s.node.call("SQL.DATABASE", "ALTER", s.name, "MAXBYTES", limit)
        assert failure(db, fill(2000)) == "SQLITE_FULL"


@scene
def test_a_full_database_may_grow_in_a_transaction_that_frees_more(s, db):
    s.write(fill(100))
    s.node.call("SQL.DATABASE", "ALTER", s.name, "MAXBYTES", "50kb")
    db.script(f"BEGIN; {fill(20)}; DELETE FROM t WHERE id < 60; COMMIT")
    huge = "INSERT INTO t(pad) VALUES (zeroblob(30000000))"
    db.execute("BEGIN")
    assert failure(db, huge) == "SQLITE_ABORT" and "size limit" in db.value("PRAGMA holdfast_error")
    assert failure(db, "DELETE FROM t") == "SQLITE_READONLY"
    db.execute("ROLLBACK")
    assert failure(db, huge) == "SQLITE_FULL"
    assert s.value("SELECT count(*) FROM t") == 62


def test_r875_a_returned_row_is_stored_in_a_full_tenant():
    with Cluster(1) as c:
        node = c.settle()
        tenants.create(node, "acme", "MAX-BYTES", 100000)
        conn = tenants.login(node, "acme")
        conn.call("SQL.EXEC", "CREATE TABLE t(id INTEGER PRIMARY KEY, pad)")
        with Program(node, HOLDFAST_SQLITE_TENANT="acme") as program:
            assert insert_until_full(program, uri()) == conn.call("SQL.QUERY", "SELECT count(*) FROM t")[3][0][0]


def test_r875_an_invalid_row_fails_its_own_statement():
    with Sharded(2, voters=1) as c, Scene(c.leader(0)) as s:
        mine, other = "{%s}:mine" % s.name, "{%s}:other" % s.name
        s.node.call("ACL", "SETUSER", "web", "on", ">secret", "+@all", f"~{mine}", "~elsewhere",
                    *(f"~{{{s.name}}}:{name}" for name in ("database", "table:*", "schema:*")))
        db = s.program(HOLDFAST_USER="web", HOLDFAST_PASSWORD="secret").connect(uri(s.name))
        db.script("BEGIN; UPDATE t SET n = 1")
        for words, text in ((["NOSUCH"], "unknown command"), (["INCRBY", mine, "x"], "not an integer"),
                            (["INCR", other], "NOPERM"), (["INCR", "elsewhere"], "CROSSSLOT")):
            assert text in str(db.error(command(*words))), words
        db.execute(command("INCR", mine))
        db.execute("COMMIT")
        assert s.node.call("GET", mine) == b"1"

        s.write(f"CREATE TRIGGER counted AFTER INSERT ON t BEGIN {command('INCR', other)}; END")
        assert "NOPERM" in str(db.error(RETURNING))


@scene
def test_r875_a_transaction_that_has_lost_the_writer_fails_early(s, _):
    s.write(fill(2000))
    s.node.call("CONFIG", "SET", "sql-idle-timeout", 300)
    try:
        for sql in "UPDATE t SET n = n + 1 WHERE id = 1000 + ?", fill(4000) + " WHERE ? IS NOT NULL":
            program = s.program()
            db = s.connect(program)
            db.script("BEGIN; UPDATE t SET n = 1 WHERE id = 1")
            program.proc.send_signal(signal.SIGSTOP)
            s.write("UPDATE t SET pad = random() WHERE id = 1")
            program.proc.send_signal(signal.SIGCONT)
            program.run("""
                def attempt(rows=iter(range(0, 10**9, 4))):
                    try:
                        db1.execute(sql, [next(rows) % 1000])
                    except sqlite3.Error as e:
                        return e.sqlite_errorname""", sql=sql)
            assert wait_for("the loss to be known", lambda: program.run("attempt()")) == "SQLITE_ABORT"
            assert "lost the writer" in db.value("PRAGMA holdfast_error")
            db.execute("ROLLBACK")
            assert db.value("SELECT sum(n) FROM t") == 0
            db.execute("UPDATE t SET pad = 1 WHERE id = 1")
    finally:
        s.node.call("CONFIG", "SET", "sql-idle-timeout", 5000)


@scene
def test_r723_a_rollback_succeeds_after_that_of_sqlite(s, db):
    s.node.call("SET", "word", "x")
    for end in "COMMIT", "end transaction":
        db.script(f"BEGIN; UPDATE t SET n = 1; {INCR % 'word'}")
        assert failure(db, end) == "SQLITE_IOERR_WRITE"
        assert not s.p.run("db1.in_transaction")
        db.execute("UPDATE t SET n = n + 10")
        assert "no such savepoint" in str(db.error("ROLLBACK TO absent")) and not s.p.run("db1.in_transaction")
        db.execute("rollback")
        assert "no transaction is active" in str(db.error("ROLLBACK"))
    assert s.value("SELECT n FROM t") == 20


@scene
def test_r876_the_next_write_reports_an_ignored_commit(s, db):
    s.node.call("SET", "word", "x")
    s.write(f"CREATE TRIGGER counted AFTER INSERT ON t BEGIN {INCR % 'word'}; END")
    s.p.run(FIRST_ROW, path=uri(s.name))
    assert s.p.run("first_row(sql), run('SELECT * FROM t')", sql=RETURNING) == (ROW, 0)
    assert s.p.run("[run('UPDATE t SET n = n + 1') for _ in range(2)]") == [ABORT, 0]
    assert "earlier statement" in s.p.stderr().splitlines()[-1] and "not an integer" in s.p.stderr().splitlines()[-1]

    assert failure(db, RETURNING) == "SQLITE_IOERR_WRITE"  # it fetches all rows, and so receives the error
    db.execute("UPDATE t SET n = n + 1")
    assert s.value("SELECT sum(n) FROM t") == 2


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
