#!/usr/bin/env python3
"""The SQLite extension's database file: locks, pragmas, counters, errors, the cache and read-ahead (R720 to R728).
Run: HOLDFASTD=build/holdfastd tests/cluster/test_extension_file.py [part of a test's name ...]"""
import contextlib
import itertools
import os

import tenants
from extension import uri
from extension_scenes import ABORTED, C_API, INCR, TABLE, UNKNOWN, Scene, failure, fill, raised, scene, stats
from harness import Cluster, only_in_full, run_tests, wait_for
from relay import Relay, Relays
from replies import error_of
from shards import SLOTS, Sharded


class Tap(Relay):
    """Records the requests. Once it has passed on `last`, the server is unreachable."""

    def __init__(self, node):
        super().__init__(node.port)
        self.sent, self.last = b"", None

    def forward(self, conn, is_reply, data):
        if self.refuses:
            return b""
        if not is_reply:
            self.sent += data
            self.refuses = self.last is not None and self.last in data
        return data

    def count(self, word):
        return self.sent.count(b"\r\n%s\r\n" % word.encode())


# ---- pragmas and parameters ----


@scene
def test_pragmas_of_frameworks_have_no_effect(s, db):
    def by_name(name, rest=""):
        return s.p.run("sqlite3.Row(c := db1.execute(sql), c.fetchone())[name]", sql=f"PRAGMA {name}{rest}", name=name)

    assert by_name("locking_mode", " = EXCLUSIVE") == db.value("PRAGMA main.locking_mode") == "normal"
    for pragma in ("synchronous = OFF", "page_size = 8192", "auto_vacuum = FULL", "encoding = 'UTF-16'",
                   "cache_size = 5"):
        assert db.execute(f"PRAGMA {pragma}") == []
    assert db.value("PRAGMA mmap_size = 1000000") == 0
    for i, mode in enumerate(("wal", "off", "memory", "persist", "truncate", "delete"), 1):
        assert db.value(f"PRAGMA journal_mode = {mode.upper()}") == ("delete" if mode == "off" else mode)
        assert by_name("journal_mode") == ("delete" if mode in ("wal", "off") else mode)
        db.script(f"BEGIN; {fill(100)}; ROLLBACK; BEGIN; UPDATE t SET n = n + 1; SAVEPOINT a; {fill(100)};"
                  "UPDATE t SET n = -1; ROLLBACK TO a; COMMIT")
        assert s.value("SELECT sum(n) FROM t") == 2 * i - 1
        s.write("UPDATE t SET n = n + 1")
        assert db.execute("SELECT n FROM t") == [(2 * i,)]
    assert by_name("journal_mode", " = o") == "delete"
    assert db.value("PRAGMA wal_checkpoint(TRUNCATE)") == 0
    db.execute("VACUUM")
    assert [db.value(f"PRAGMA {name}") for name in ("page_size", "auto_vacuum", "encoding")] == [4096, 0, "UTF-8"]
    assert os.listdir(s.dir) == [] and s.p.stderr() == ""


@scene
def test_pragmas_that_an_attached_database_inherits(s, _):
    attach = f"ATTACH '{uri(s.name)}' AS h"
    db = s.p.connect(":memory:")
    db.execute("PRAGMA locking_mode = EXCLUSIVE")
    db.error(attach)
    assert "locking_mode=EXCLUSIVE was inherited" in s.p.stderr()
    db.script(f"PRAGMA locking_mode = NORMAL; {attach}; PRAGMA journal_mode = WAL; UPDATE t SET n = 1")
    db.execute("PRAGMA locking_mode = EXCLUSIVE")
    assert failure(db, "SELECT n FROM t") == "SQLITE_IOERR_LOCK"
    db.script("PRAGMA locking_mode = NORMAL; PRAGMA journal_mode = OFF")
    assert failure(db, "UPDATE t SET n = 2") == "SQLITE_IOERR_WRITE"
    assert db.value("SELECT n FROM t") == s.value("SELECT n FROM t") == 1
    db.script("PRAGMA journal_mode = DELETE; BEGIN; UPDATE t SET n = 3; PRAGMA locking_mode = EXCLUSIVE; COMMIT")
    s.write("UPDATE t SET n = n + 1")
    assert failure(db, "SELECT n FROM t") == failure(db, "UPDATE t SET n = 5") == "SQLITE_IOERR_LOCK"
    db.script("PRAGMA locking_mode = NORMAL; PRAGMA journal_mode = PERSIST; BEGIN IMMEDIATE;"
              f"{INCR % s.name}; PRAGMA locking_mode = EXCLUSIVE; COMMIT")
    assert s.value("SELECT n FROM t") == 4 and s.node.call("GET", s.name) == b"1"


@scene
def test_parameters_of_the_uri(s, db):
    for name in ("nolock", "immutable"):
        assert raised(s.p, f"sqlite3.connect('{uri(s.name)}&{name}=1', uri=True)") == "SQLITE_CANTOPEN"
    assert "use mode=ro" in s.p.stderr()
    reader = s.p.connect(uri(s.name, mode="ro"))
    assert failure(reader, "UPDATE t SET n = 1") == "SQLITE_READONLY"
    a, b = (s.p.connect(uri(s.name, cache="shared")) for _ in range(2))
    a.script("BEGIN; SELECT n FROM t")
    db.execute("UPDATE t SET n = 1")
    b.execute("UPDATE t SET n = n + 1")
    assert [each.value("SELECT n FROM t") for each in (a, b, reader)] == [0, 2, 2]
    p = s.program(HOLDFAST_CACHE_MB="1gb")
    assert raised(p, f"sqlite3.connect('{uri(s.name)}', uri=True)") == "SQLITE_CANTOPEN"
    assert "HOLDFAST_CACHE_MB must be" in p.stderr()


# ---- locks ----


@scene
def test_a_cursor_stays_open_across_commits(s, db):
    s.write(fill(2999))
    s.p.run("""
        cursor = db1.execute("SELECT id, n FROM t")
        for _ in range(100):
            db1.execute("UPDATE t SET n = 1 WHERE id = ?", (cursor.fetchone()[0] + 200,))""")
    assert s.value("SELECT sum(n) FROM t") == 100
    s.write("UPDATE t SET n = 7, pad = randomblob(900) WHERE id > 2000")  # more than the history of changes keeps
    assert failure(db, "UPDATE t SET n = 2") == "SQLITE_BUSY_SNAPSHOT"
    assert s.p.run("sum(n for _, n in cursor)") == 100
    assert db.value("SELECT sum(n) FROM t") == 7100


def test_r725_a_cursor_does_not_read_the_new_pages_of_a_moved_commit_as_zeros():
    with Cluster(1, ["--sql-transaction-bytes", "512kb"]) as c, Scene(c.leader()) as s:
        s.write(fill(2000))
        s.write("CREATE TABLE notes AS SELECT 'first' AS text UNION ALL SELECT 'second'")
        db = s.connect()
        s.p.run("cursor = db1.execute('SELECT text FROM notes')")
        db.script("BEGIN; INSERT INTO notes VALUES (printf('%.5000c', 'x')); PRAGMA cache_size = 10;"
                  "UPDATE t SET pad = randomblob(900); SELECT count(*) FROM notes; COMMIT")
        assert raised(s.p, "cursor.fetchall()") == ABORTED
        assert db.value("SELECT max(text) FROM notes") == "x" * 5000


@scene
def test_r786_a_failed_write_to_fts5_leaves_no_outdated_pages_on_the_server(s, db):
    db.script("CREATE VIRTUAL TABLE f USING fts5(a);"
              "CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO f VALUES (new.id); END")
    write = ("SQL.EXEC", "DATABASE", s.name)
    duplicate = (*write, "INSERT INTO t(id) VALUES (2), (1)")
    assert "UNIQUE" in error_of(s.node, *duplicate)
    db.execute("UPDATE t SET n = 10")
    s.write("UPDATE t SET n = n + 1")
    assert s.value("SELECT n FROM t") == 11

    with contextlib.closing(s.node.conn()) as conn:
        for words in ["MULTI"], ["HF.ATOMIC"], [*write, "UPDATE t SET n = 1000"], duplicate:
            conn.call(*words)
        assert "UNIQUE" in error_of(conn, "EXEC")
    s.write("UPDATE t SET n = n + 1")
    assert s.value("SELECT n FROM t") == 12


@scene
def test_a_transaction_that_has_read_can_be_stale(s, db):
    other = s.connect(timeout=0)
    db.script("BEGIN; SELECT n FROM t")
    other.execute("UPDATE t SET n = 1")
    assert failure(db, "UPDATE t SET n = n + 10") == "SQLITE_BUSY_SNAPSHOT"
    assert "BEGIN IMMEDIATE" in db.value("PRAGMA holdfast_error")
    other.execute("UPDATE t SET n = 2")  # no turn was kept
    assert db.value("SELECT n FROM t") == 0
    db.execute("ROLLBACK")
    db.script("BEGIN; SELECT n FROM t; UPDATE t SET n = n + 10; COMMIT")
    assert s.value("SELECT n FROM t") == 12


@scene
def test_writers_never_fail_because_of_each_other(s, _):
    """A comment or a temporary table hides the write, so that SQLite has to retry."""
    step = "UPDATE t SET n = n + 1"
    scripts = [step, f"/**/ {step}", f"BEGIN IMMEDIATE; SELECT n FROM t; {step}; COMMIT", f"BEGIN; {step}; COMMIT",
               f"CREATE TEMP TABLE IF NOT EXISTS x(a); BEGIN EXCLUSIVE; {step}; COMMIT"]
    dbs = [s.connect(s.program()) for _ in scripts]
    for db, script in zip(dbs, scripts):
        db.program.send("for _ in range(40): db1.executescript(script)", script=script)
    for _ in range(40):
        s.write(step)
    for db in dbs:
        db.read()
        assert stats(db)["locks"] <= 40  # no second retry
    assert s.value("SELECT n FROM t") == 240


@scene
def test_the_busy_timeout_ends_the_wait(s, db):
    db.execute("BEGIN IMMEDIATE")
    others = [s.connect(timeout=timeout) for timeout in (0, 0.03)]
    for other in others:
        for sql in ("BEGIN IMMEDIATE", "UPDATE t SET n = 1", "CREATE TABLE u(a)"):
            assert failure(other, sql) == "SQLITE_BUSY"
        other.script("CREATE TEMP TABLE x(a); INSERT INTO x SELECT n FROM t; VACUUM INTO ''")
    db.execute("ROLLBACK")
    db.execute("UPDATE t SET n = 1")
    db.script("BEGIN IMMEDIATE; ROLLBACK")
    others[0].execute("UPDATE t SET n = n + 1")
    assert s.value("SELECT n FROM t") == 2


@scene
def test_a_custom_busy_handler_runs_during_the_wait(s, db):
    """As in Ruby, the holder of the writer continues only inside the handler."""
    s.p.run(C_API)
    s.p.run("""
        @ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int)
        def handler(_, count):
            counts.append(count)
            if count == 5:
                db1.execute("COMMIT")
            return count != limit
        assert lib.sqlite3_open_v2(path.encode(), ctypes.byref(handle), 0x42, None) == 0
        lib.sqlite3_busy_handler(handle, handler, None)""", path=uri(s.name))
    for sql in ("UPDATE t SET n = n + 1", "CREATE TABLE u(x)"):  # only the first is known to write when it begins
        db.script("BEGIN; UPDATE t SET n = n + 1")
        assert s.p.run("run(sql), counts", sql=sql, counts=[], limit=3) == (5, [0, 1, 2, 3])
        assert s.p.run("run(sql)", limit=-1) == 0
    assert s.value("SELECT n FROM t") == 3 and s.value("SELECT count(*) FROM u") == 0


# ---- errors ----


@scene
def test_a_refused_commit_leaves_nothing(s, db):
    s.node.call("SET", "text", "x")
    refused = INCR % "text"
    assert db.value("PRAGMA holdfast_error") == ""
    db.script(f"BEGIN; UPDATE t SET n = 1; CREATE TABLE u(mine); {refused}")
    assert failure(db, "COMMIT") == "SQLITE_IOERR_WRITE"
    assert "no transaction is active" in str(db.error("COMMIT"))
    assert db.value("SELECT n FROM t") == 0
    message = db.value("PRAGMA holdfast_error")
    assert "had no effect" in message and "not an integer" in message and message in s.p.stderr()
    s.write("CREATE TABLE u(theirs)")
    assert db.execute("SELECT theirs FROM u") == []

    db.execute(fill(20))
    s.p.run("cursor = db1.execute('SELECT n FROM t')")
    db.script(f"BEGIN; UPDATE t SET n = 1; {refused}")
    db.error("COMMIT")
    raised(s.p, "cursor.fetchall()")
    assert db.value("SELECT sum(n) FROM t") == 0

    s.node.call("SQL.DATABASE", "ALTER", s.name, "MAXBYTES", "100kb")
    for rows in (200, 2000):
        assert failure(db, fill(rows)) == "SQLITE_FULL"
    db.execute("UPDATE t SET n = 1")
    assert db.value("SELECT sum(n) FROM t") == s.value("SELECT sum(n) FROM t") == 21


@scene
def test_messages_reach_the_log_of_sqlite(s, _):
    p = s.program(HOLDFAST_QUIET=1)
    p.run(C_API)
    p.run("""
        log = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_int, ctypes.c_char_p)(lambda *a: lines.append(a[1:]))
        assert lib.sqlite3_shutdown() == lib.sqlite3_config(16, log, None) == 0""", lines=[])
    assert raised(p, f"sqlite3.connect('{uri('absent')}', uri=True)") == "SQLITE_CANTOPEN"
    assert any(code == 14 and b"database absent" in line for code, line in p.run("lines")) and p.stderr() == ""


@scene
def test_an_unknown_outcome_has_its_own_code(s, _):
    tap = s.enter_context(Tap(s.node))
    db = s.program(tap).connect(uri(s.name, timeout=2000))
    tap.last = b"COMMIT"
    assert failure(db, "UPDATE t SET n = 1") == UNKNOWN
    assert "may have been committed" in db.value("PRAGMA holdfast_error")
    assert failure(db, "UPDATE t SET n = 2") == ABORTED
    assert "had no effect" in db.value("PRAGMA holdfast_error")
    tap.last, tap.refuses = None, False
    db.execute("UPDATE t SET n = n + 10")
    assert db.value("SELECT n FROM t") == s.value("SELECT n FROM t") in (10, 11)


@scene
def test_a_failed_query_or_lock_leaves_the_transaction_open(s, _):
    s.write(fill(2000))
    tap = s.enter_context(Tap(s.node))
    db = s.program(tap).connect(uri(s.name, timeout=2000))
    db.script("BEGIN; UPDATE t SET n = 1 WHERE id = 1")
    tap.refuses = True
    assert failure(db, "SELECT sum(n) FROM t") == "SQLITE_ABORT"
    tap.refuses = False
    db.execute("UPDATE t SET n = 1 WHERE id = 2")
    assert failure(db, "COMMIT") == ABORTED and "could not read" in db.value("PRAGMA holdfast_error")
    db.execute("UPDATE t SET n = 5 WHERE id = 3")
    assert s.value("SELECT sum(n) FROM t") == 5

    db.execute("BEGIN")
    s.node.call("SQL.DATABASE", "DROP", s.name)
    assert failure(db, "DELETE FROM t") == "SQLITE_ABORT"
    db.execute("ROLLBACK")
    s.create()


@scene
def test_a_failed_write_leaves_the_transaction_open_and_read_only(s, _):
    s.write(fill(2000))
    tap = s.enter_context(Tap(s.node))
    for n, end in enumerate(("ROLLBACK", "COMMIT", "close")):
        db = s.program(tap).connect(uri(s.name, timeout=2000))
        db.script("BEGIN; UPDATE t SET n = 100 WHERE id = 1")
        tap.refuses = True
        assert failure(db, "UPDATE t SET n = 100") == "SQLITE_ABORT"
        tap.refuses = False
        assert failure(db, "DELETE FROM t") == "SQLITE_READONLY"
        if end == "ROLLBACK":
            db.execute(end)
        elif end == "COMMIT":
            assert failure(db, end) == ABORTED
        else:
            db.close()
            db = s.connect(db.program)
        db.execute("UPDATE t SET n = n + 1 WHERE id = 2")
        assert db.value("SELECT sum(n) FROM t") == s.value("SELECT sum(n) FROM t") == n + 1


@scene
def test_a_setting_makes_a_plain_begin_immediate(s, _):
    p, other = s.program(HOLDFAST_SQLITE_BEGIN="immediate"), s.connect(timeout=0)
    db = s.connect(p)
    for end in ("COMMIT", "ROLLBACK", "UPDATE t SET n = 1"):
        db.script("BEGIN; SELECT * FROM t")
        assert failure(other, "DELETE FROM t") == "SQLITE_BUSY"
        db.execute(end)
    db.execute("COMMIT")
    for parameters in ({"begin": "deferred"}, {"mode": "ro"}):
        reader = p.connect(uri(s.name, **parameters))
        reader.script("BEGIN; SELECT * FROM t")
        other.execute("UPDATE t SET n = n + 1")
    assert db.value("SELECT n FROM t") == 3
    assert raised(p, f"sqlite3.connect('{uri(s.name, begin='now')}', uri=True)") == "SQLITE_CANTOPEN"


# ---- counters ----


@scene
def test_another_database_with_equal_counters(s, db):
    for column in "abc":
        s.replace(f"CREATE TABLE t({column}, {column}2 DEFAULT '{column}')", f"INSERT INTO t({column}) VALUES (0)")
        assert s.p.run("db1.execute('SELECT * FROM t').description[0][0]") == column
        assert db.execute("SELECT * FROM t") == [(0, column)]
    stored = s.connect().value("PRAGMA schema_version")
    assert db.value("PRAGMA schema_version") != stored
    db.script("UPDATE t SET c = 1; CREATE TABLE u(a)")
    assert s.connect(s.program()).value("PRAGMA schema_version") == stored + 1


@scene
def test_a_foreign_commit_keeps_the_schema_and_the_cache(s, db):
    s.write(fill(400))
    s.p.run("db1.set_authorizer(lambda *a: compiled.append(a) or 0)", compiled=[])
    versions, other = {db.value("PRAGMA data_version")}, s.connect(s.program())
    db.execute("UPDATE t SET n = 1 WHERE id = 1")
    assert db.value("SELECT sum(n) FROM t") == 1 and db.value("PRAGMA data_version") in versions
    before = stats(db)
    for n, write in enumerate([s.write, other.execute] * 3, 2):
        write(f"UPDATE t SET n = {n} WHERE id = 1")
        s.p.run("compiled.clear()")
        assert db.value("SELECT sum(n) FROM t") == n and s.p.run("compiled") == []
        versions.add(db.value("PRAGMA data_version"))
    assert len(versions) == 7 and stats(db)["pages_fetched"] - before["pages_fetched"] <= 12


@scene
def test_a_direct_change_of_the_schema_reaches_others(s, db):
    other = s.connect(s.program())
    other.execute("SELECT * FROM t")
    db.script("PRAGMA writable_schema = 1; DELETE FROM sqlite_master; PRAGMA writable_schema = 0")
    assert "no such table" in str(other.error("SELECT * FROM t"))
    db.script(f"VACUUM; {TABLE}")


# ---- the format ----


@scene
def test_an_empty_database(s, db):
    s.replace()
    fresh = s.connect()
    fresh.script("PRAGMA encoding = 'UTF-16'; PRAGMA page_size = 512; PRAGMA auto_vacuum = 1")
    assert db.value("PRAGMA integrity_check") == "ok" and db.value("PRAGMA page_count") == 1
    fresh.script(f"BEGIN IMMEDIATE; COMMIT; BEGIN; {TABLE}; ROLLBACK; {TABLE}; INSERT INTO t(n) VALUES ('é')")
    assert db.value("SELECT n FROM t") == s.value("SELECT n FROM t").decode() == "é"


@scene
def test_vacuum_and_backups(s, db):
    db.script(f"{fill(600)}; DELETE FROM t WHERE id % 3")
    before = db.value("PRAGMA page_count")
    db.script("VACUUM; VACUUM INTO 'into.db'")
    assert db.value("PRAGMA page_count") < before
    s.p.run("db1.backup(sqlite3.connect('copy.db'), pages=7)")
    for name in ("into.db", "copy.db"):
        db.execute("DROP TABLE t")
        s.p.run("sqlite3.connect(name).backup(db1, pages=7)", name=name)
        assert s.value("SELECT count(*) FROM t") == 200
    for name, setup in (("a.db", ""), ("b.db", "PRAGMA page_size = 1024"), ("c.db", "PRAGMA page_size = 16384"),
                        ("d.db", "PRAGMA encoding = 'UTF-16'"), ("into.db", "PRAGMA journal_mode = WAL"),
                        ("copy.db", "PRAGMA auto_vacuum = 1; VACUUM")):
        source = s.p.connect(name)
        source.script(f"PRAGMA synchronous = OFF; {setup}; CREATE TABLE other(a)")
        assert raised(s.p, f"{source.name}.backup(db1)").startswith("SQLITE_IOERR"), setup
        assert "had no effect" in db.value("PRAGMA holdfast_error")
        assert db.execute("SELECT name FROM sqlite_master") == [("t",)]
        assert db.value("PRAGMA integrity_check") == "ok"


@scene
def test_a_transaction_writes_to_one_file(s, db):
    s.node.call("SET", "text", "x")
    local = s.p.connect("local.db")
    local.script(f"CREATE TABLE l(n); INSERT INTO l VALUES (0); ATTACH '{uri(s.name)}' AS h")
    db.execute("ATTACH 'local.db' AS l")
    # SQLite uses a super-journal only with the first setting.
    for each, synchronous in itertools.product((db, local), ("FULL", "OFF")):
        each.execute(f"PRAGMA synchronous = {synchronous}")
        for script in ("BEGIN; UPDATE l SET n = 9; UPDATE t SET n = 9", f"BEGIN; UPDATE l SET n = 9; {INCR % 'k'}",
                       f"BEGIN IMMEDIATE; UPDATE t SET n = 9; {INCR % 'text'}",
                       f"BEGIN IMMEDIATE; {INCR % 'text'}")[:4 if each is db else 1]:
            each.script(script)
            assert failure(each, "COMMIT") == "SQLITE_IOERR_WRITE", script
            assert each.execute("SELECT t.n, l.n FROM t, l") == [(0, 0)]
        each.script("BEGIN IMMEDIATE; UPDATE t SET n = 1 + (SELECT n FROM l); CREATE TEMP TABLE x(a); COMMIT")
        assert s.value("SELECT n FROM t") == 1
        each.script("DROP TABLE x; UPDATE t SET n = 0; BEGIN IMMEDIATE; REPLACE INTO l(rowid, n) VALUES (1, 0); COMMIT")
    assert s.node.call("GET", "k") is None and os.listdir(s.dir) == ["local.db"]
    db.script(f"DETACH l; ATTACH '{uri()}' AS d; BEGIN; CREATE TABLE d.u(a); UPDATE t SET n = 9")
    assert failure(db, "COMMIT") == "SQLITE_IOERR_WRITE" and "another attached" in db.value("PRAGMA holdfast_error")


@scene
def test_an_attached_file_hides_no_failed_commit(s, db):
    s.node.call("SET", "text", "x")
    db.script(f"{fill(5)}; ATTACH 'local.db' AS l; CREATE TABLE l.l(n)")
    for mode in ("PERSIST", "TRUNCATE"):
        db.execute(f"PRAGMA main.journal_mode = {mode}")
        s.p.run("cursor = db1.execute('SELECT n FROM t')")  # keeps the journal open
        db.script(f"BEGIN IMMEDIATE; UPDATE t SET n = n + 1; {INCR % s.name}; COMMIT; BEGIN IMMEDIATE; {INCR % 'text'}")
        assert failure(db, "COMMIT") == "SQLITE_IOERR_WRITE"
        s.p.run("cursor.close()")
    db.script(f"PRAGMA l.journal_mode = OFF; BEGIN; INSERT INTO l VALUES (1); UPDATE t SET n = 9; {INCR % 'text'}")
    assert failure(db, "COMMIT") == "SQLITE_IOERR_WRITE"
    assert db.value("SELECT max(n) FROM t") == 2 and s.node.call("GET", s.name) == b"2"


@scene
def test_a_full_temporary_directory(s, _):
    s.write(fill(2999))
    s.p.run(C_API)
    s.p.run("""
        class Vfs(ctypes.Structure):
            _fields_ = [("numbers", ctypes.c_int * 3), ("pointers", ctypes.c_void_p * 16),
                        ("set_call", ctypes.CFUNCTYPE(ctypes.c_int, *[ctypes.c_void_p] * 3))]
        lib.sqlite3_vfs_find.restype = ctypes.POINTER(Vfs)
        vfs, write_nothing = lib.sqlite3_vfs_find(b"unix"), ctypes.CFUNCTYPE(ctypes.c_ssize_t)(lambda: 0)
        for name in (b"write", b"pwrite", b"pwrite64"):
            assert vfs.contents.set_call(vfs, name, write_nothing) == 0""")
    # The journal fails, or the written pages do, during the statement or its commit.
    for n, (sql, cache) in enumerate(itertools.product(("UPDATE t SET n = 9", fill(3000)), (10, 10000)), 1):
        db = s.connect()
        db.execute(f"PRAGMA cache_size = {cache}")
        assert failure(db, sql) == "SQLITE_FULL" and "SQLITE_TMPDIR" in db.value("PRAGMA holdfast_error")
        db.execute("UPDATE t SET n = n + 1 WHERE id = 1")
        assert db.execute("SELECT count(*), sum(n) FROM t") == [(3000, n)]


@scene
def test_a_large_transaction_spills_and_survives_fork(s, db):
    """The child's rollback must not write into the temporary files of its parent."""
    db.execute(fill(6000))
    db.script("BEGIN; UPDATE t SET n = 1; SAVEPOINT a; DELETE FROM t WHERE id % 2; ROLLBACK TO a")
    s.p.run("""
        def in_child(sql, after=""):
            gate = os.pipe()
            if os.fork() == 0:
                try:
                    os.read(gate[0], 1)
                    os._exit(db1.execute(sql) is None)
                finally:
                    os._exit(1)
            db1.execute(after)
            os.write(gate[1], b"x")
            return os.wait()[1] == 0""")
    assert not s.p.run("in_child('COMMIT')")
    s.p.run("in_child('ROLLBACK')")
    assert s.value("SELECT sum(n) FROM t") == 0
    db.execute("COMMIT")
    assert s.value("SELECT sum(n) FROM t") == 6001
    db.script("BEGIN; DELETE FROM t; ROLLBACK; BEGIN; UPDATE t SET n = 100 WHERE id = 1")
    assert not s.p.run("in_child('COMMIT')")
    assert not s.p.run("in_child('COMMIT', after='ROLLBACK')")  # the writer is free, and the version is current
    assert "before fork()" in s.p.stderr()
    assert s.p.run("in_child('UPDATE t SET n = n + 1 WHERE id = 1')")
    assert db.value("SELECT sum(n) FROM t") == 6002


# ---- the cache ----


@scene
def test_requests_of_a_warm_process(s, _):
    tap = s.enter_context(Tap(s.node))
    p = s.program(tap)
    first = s.connect(p)
    first.execute("UPDATE t SET n = 1")
    first.close()
    tap.sent, sockets = b"", tap.n_accepted
    db = s.connect(p)
    db.script("PRAGMA foreign_keys = ON; PRAGMA journal_mode = WAL")
    assert db.value("SELECT n FROM t") == 1
    assert (tap.count("BEGIN"), stats(db)["fetches"], tap.n_accepted) == (2, 0, sockets)
    db.script("BEGIN;" + "SELECT n FROM t;" * 20 + "COMMIT")
    assert tap.count("BEGIN") == 3
    db.script("UPDATE t SET n = 2; UPDATE t SET n = 2")
    assert tap.count("COMMIT") == 1 and stats(db)["locks"] == 0 and stats(db)["bytes_sent"] < 100


@scene
def test_threads_at_different_versions_share_the_cache(s, db):
    s.write(fill(199))
    db.execute("BEGIN")
    db.execute("SELECT n FROM t WHERE id = 1")
    programs = s.p, s.program()
    for p in programs:
        p.send("""
            import concurrent.futures, random
            def work(seed):
                db, rng = sqlite3.connect(path, uri=True, isolation_level=None, timeout=60), random.Random(seed)
                for _ in range(40):
                    db.execute("UPDATE t SET n = n + iif(id = ?1, 1, -1) WHERE id IN (?1, ?2)",
                               rng.sample(range(1, 201), 2))
                    assert db.execute("SELECT sum(n) FROM t").fetchone() == (0,)
            list(concurrent.futures.ThreadPoolExecutor(3).map(work, range(3)))""", path=uri(s.name))
    for p in programs:
        p.read()
    assert db.value("SELECT sum(abs(n)) FROM t") == 0
    assert s.connect().value("SELECT sum(abs(n)) FROM t") == s.value("SELECT sum(abs(n)) FROM t") > 0


@scene
def test_scans_read_ahead(s, _):
    """The pages of the table and the index alternate, and those of the index are in random order."""
    for sql in ("CREATE INDEX i ON t(pad)", fill(25000, 200), "CREATE TABLE b AS SELECT randomblob(3000000) x"):
        s.write(sql)
    for sql in ("SELECT sum(n) FROM t", "SELECT n FROM t WHERE n ORDER BY id DESC",
                "SELECT count(pad) FROM t INDEXED BY i", "SELECT length(hex(x)) FROM b"):
        db = s.connect(s.program(HOLDFAST_CACHE_MB=4))
        db.execute(sql)
        seen = stats(db)
        assert seen["fetches"] * (5 if "INDEXED" in sql else 25) < seen["pages_read"], (sql, seen)
        assert seen["pages_fetched"] < 1.2 * seen["pages_read"] and seen["cache_bytes"] <= 4 << 20, (sql, seen)
    for i in range(50):
        db.execute("SELECT n FROM t WHERE id = ?", i * 7919 % 25000)
    assert stats(db)["pages_fetched"] - seen["pages_fetched"] < 70


def test_a_commit_whose_pages_the_leader_moves():
    only_in_full()
    rewrite_under_a_cursor()


@scene
def rewrite_under_a_cursor(s, db):
    db.execute(fill(50000))
    s.p.run("cursor = db1.execute('SELECT n FROM t')")
    db.execute("UPDATE t SET n = 1, pad = randomblob(900)")
    assert raised(s.p, "cursor.fetchall()") == ABORTED
    db.script("DELETE FROM t WHERE id % 10 = 0; VACUUM")
    assert db.value("SELECT sum(n) FROM t") == 45001 and db.value("PRAGMA integrity_check") == "ok"


# ---- several nodes ----


def test_a_stale_reader_sees_the_writes_of_its_process():
    c = Cluster(3)
    with Relays(c) as relays, c, Scene(c.prevent_elections().leader()) as s:
        behind = c.followers()[0]
        c.settle()
        tap = s.enter_context(Tap(s.node))
        p = s.program(tap)
        reader = p.connect(uri(s.name, consistency="eventual"))
        relays.stalled.add((s.node.number, behind.number))
        s.connect(p).execute("UPDATE t SET n = 1")
        tap.to_port, tap.sent = behind.port, b""
        tap.cut()
        reader.send("SELECT n FROM t")
        wait_for("a linearizable snapshot", lambda: b"linearizable" in tap.sent.lower() or p.has_reply())
        relays.heal()
        assert reader.read() == [(1,)]


def test_a_snapshot_continues_elsewhere_or_fails():
    with Cluster(3) as c, Scene(c.prevent_elections().leader()) as s:
        first, second = c.followers()
        s.write(fill(400))
        tap = s.enter_context(Tap(first))
        db = s.connect(s.program(tap))
        db.script("UPDATE t SET n = 1 WHERE id = 1; BEGIN; SELECT n FROM t WHERE id = 1")
        s.write("UPDATE t SET n = 5 WHERE id < 20")
        c.settle()
        tap.to_port = second.port
        first.kill()
        assert db.value("SELECT sum(n) FROM t WHERE id < 20") == 1
        first.start()
        s.replace(TABLE, fill(401))
        c.settle()
        tap.to_port = first.port
        tap.cut()
        assert failure(db, "SELECT sum(n) FROM t") == "SQLITE_ABORT"
        db.execute("ROLLBACK")
        assert db.value("SELECT sum(n) FROM t") == 0


def test_a_slot_moves_during_a_snapshot():
    with Sharded(1, voters=1, extra=["--sql-transaction-timeout", "600000"], room=1) as c:
        names = [tenants.name_with_slot(range(SLOTS // 2, SLOTS), prefix) for prefix in ("same", "changed")]
        with Scene(c.nodes[0], names[0]) as same, Scene(c.nodes[0], names[1]) as changed:
            for s in (same, changed):
                s.write(fill(400))
            continues, fails = same.connect(), changed.connect()
            for db in (continues, fails):
                db.script("BEGIN; SELECT n FROM t WHERE id = 1")
            changed.write("UPDATE t SET n = 1, pad = randomblob(900)")
            c.split()
            assert continues.value("SELECT sum(n) FROM t") == 0
            continues.execute("UPDATE t SET n = 1")
            continues.execute("COMMIT")
            assert failure(fails, "SELECT sum(n) FROM t") == "SQLITE_ABORT"
            fails.execute("ROLLBACK")
            assert fails.value("SELECT sum(n) FROM t") == same.value("SELECT sum(n) FROM t") == 401


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
