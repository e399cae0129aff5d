#!/usr/bin/env python3
"""The SQLite extension reports no write before its commit, and keeps a driver in step after a failure (R723, R875,
R876). tests/clients has the same with real drivers."""
import signal

import tenants
from extension import Program, uri
from extension_scenes import C_API, INCR, Scene, failure, fill, raised, scene
from harness import Cluster, run_tests, wait_for
from shards import Sharded

RETURNING = "INSERT INTO t(pad) VALUES (zeroblob(3000)) RETURNING id"
# Runs a statement as a driver does that fetches one row, and ignores the result of sqlite3_finalize.
FIRST_ROW = C_API + """
statements = []
def start(sql):
    statements.append(ctypes.c_void_p())
    assert lib.sqlite3_prepare_v2(handle, sql.encode(), -1, ctypes.byref(statements[-1]), None) == 0
    return lib.sqlite3_step(statements[-1]) and lib.sqlite3_extended_errcode(handle)
def first_row(sql):
    code = start(sql)
    lib.sqlite3_finalize(statements.pop())
    return code
assert lib.sqlite3_open_v2(path.encode(), ctypes.byref(handle), 0x42, None) == 0
"""
FULL, ROW, DONE, IOERR_WRITE, FOREIGN_KEY, UNIQUE_ROWID = 13, 100, 101, 778, 787, 1555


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
        assert failure(db, RETURNING) == "SQLITE_IOERR_AUTH" and "NOPERM" in db.value("PRAGMA holdfast_error")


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
def test_r875_the_first_row_follows_the_commit(s, db):
    s.node.call("SET", "word", "x")
    s.write(f"CREATE TRIGGER counted AFTER INSERT ON t BEGIN {INCR % 'word'}; END")
    s.p.run(FIRST_ROW, path=uri(s.name))
    assert s.p.run("first_row(sql)", sql=RETURNING) == IOERR_WRITE
    assert "not an integer" in s.p.stderr().splitlines()[-1] and s.value("SELECT count(*) FROM t") == 1

    s.node.call("SET", "word", 0)
    assert s.p.run("start(sql)", sql=fill(3) + " RETURNING id") == ROW
    assert s.value("SELECT count(*) FROM t") == 4 and s.node.call("GET", "word") == b"3"
    s.write("UPDATE t SET n = 1")  # the writer is free
    assert s.p.run("[(lib.sqlite3_column_int(statements[0], 0), lib.sqlite3_step(statements[0])) for _ in 'abc']") == [
        (2, ROW), (3, ROW), (4, DONE)]
    assert s.p.run("lib.sqlite3_changes(handle), lib.sqlite3_last_insert_rowid(handle)") == (3, 4)
    assert s.value("SELECT count(*) FROM t") == 4


@scene
def test_r875_an_unfinished_statement_delays_no_later_commit(s, _):
    s.node.call("SET", "word", "x")
    s.p.run(FIRST_ROW, path=uri(s.name))
    assert s.p.run("start(sql), start(sql), first_row('UPDATE t SET n = 1')", sql=RETURNING) == (ROW, ROW, DONE)
    assert s.value("SELECT sum(n) FROM t") == 3
    assert s.p.run("first_row('INSERT INTO t(id) VALUES (9), (1)')") == UNIQUE_ROWID
    assert s.p.run("first_row('UPDATE t SET n = n + 1')") == DONE
    assert s.p.run("first_row(sql)", sql=INCR % "word") == IOERR_WRITE
    assert s.value("SELECT sum(n) FROM t") == 6
    assert s.p.run("[lib.sqlite3_finalize(statement) for statement in statements]") == [0, 0]


@scene
def test_r875_the_early_commit_is_that_of_sqlite(s, db):
    db.script("CREATE TABLE child(id REFERENCES t DEFERRABLE INITIALLY DEFERRED); CREATE VIRTUAL TABLE words USING "
              "fts5(a); CREATE TRIGGER found AFTER INSERT ON child BEGIN INSERT INTO words VALUES ('tea'); END")
    s.p.run(FIRST_ROW, path=uri(s.name))
    for attach in "", "ATTACH ':memory:' AS other":
        assert s.p.run("run(sql), run('PRAGMA foreign_keys = 1')", sql=attach) == (0, 0)
        assert s.p.run("first_row('INSERT INTO child VALUES (7) RETURNING id')") == FOREIGN_KEY
        assert s.p.run("start('INSERT INTO child VALUES (1) RETURNING id')") == ROW
        assert s.value("SELECT count(*) FROM words('tea')") == 1 + bool(attach)
        assert s.p.run("lib.sqlite3_finalize(statements.pop())") == 0


@scene
def test_returning_keeps_the_callbacks_of_the_program(s, db):
    s.node.call("SET", "word", "x")
    s.p.run("traced, steps = [], []; db1.set_trace_callback(traced.append)\n"
            "db1.set_progress_handler(lambda: steps.append(1), 1)")
    assert db.value(RETURNING) == 2
    s.write(f"CREATE TRIGGER counted AFTER INSERT ON t BEGIN {INCR % 'word'}; END")
    assert failure(db, RETURNING) == "SQLITE_IOERR_WRITE"
    assert s.p.run("traced") == [RETURNING] * 2
    s.p.run("steps.clear()")
    assert db.value("SELECT count(*) FROM t") == 2
    assert s.p.run("traced[-1], bool(steps)") == ("SELECT count(*) FROM t", True)


@scene
def test_r876_a_blob_is_written_only_in_a_transaction(s, db):
    """Python ignores the result of sqlite3_blob_close."""
    s.write("UPDATE t SET pad = zeroblob(1)")
    patch = "with db1.blobopen('t', 'pad', 1) as blob: blob.write(b'x')"
    assert raised(s.p, patch) == "SQLITE_ABORT" and "in a transaction" in db.value("PRAGMA holdfast_error")
    s.p.run(f"db1.execute('BEGIN')\n{patch}\ndb1.execute('COMMIT')")
    assert s.p.run("db1.blobopen('t', 'pad', 1, readonly=True).read()") == b"x"


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
