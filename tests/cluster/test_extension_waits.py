#!/usr/bin/env python3
"""The waits of the SQLite extension: busy handlers that do not return, interrupts, and the messages about locks (R886
to R888). NEWER_SQLITE is the path of a current libsqlite3.so.0.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_extension_waits.py [part of a test's name ...]"""
import os
import re
import socket
import sqlite3
import subprocess
import threading

import tenants
from extension import Program, uri
from extension_scenes import ABORTED, C_API, TABLE, UNKNOWN, Scene, failure, fill, scene
from harness import Cluster, run_tests, shared, wait_for
from relay import Relay

HERE = os.path.dirname(os.path.abspath(__file__))
HOUR_MS = 3600000  # a wait that no interrupt ends outlasts the test's patience
INTERRUPT, STEP = "SQLITE_INTERRUPT", "UPDATE t SET n = n + 1"
PLAIN = "the database is locked by another transaction"
REMEDY = "HOLDFAST_SQLITE_BEGIN=immediate"


class Gate(Relay):
    """Counts a word in the requests. If it `stalls`, no reply passes from then on, as with a frozen node."""

    def __init__(self, node):
        super().__init__(node.port)
        self.is_open = threading.Event()
        self.watch(None)

    def __exit__(self, *_):
        self.is_open.set()
        super().__exit__()

    def watch(self, word, stalls=True):
        self.word, self.stalls, self.n_seen = word and f"\r\n{word}\r\n".encode(), stalls, 0
        self.is_open.set()

    def forward(self, conn, is_reply, data):
        if is_reply:
            self.is_open.wait()
        elif self.word and self.word in data:
            if self.stalls:
                self.is_open.clear()
            self.n_seen += 1
        return data


def error_text(db):
    return db.value("PRAGMA holdfast_error")


# ---- busy handlers ----


def asks_for_lock(node, program):
    return re.search(rf"\[{program.proc.pid}\]@.* cmd=sql.pages\|lock ", node.call("CLIENT", "LIST").decode())


@scene
def test_r886_a_busy_handler_that_does_not_return(s, holder):
    """The comment hides the write, so that SQLite takes its shared lock first."""
    subprocess.run(["cc", "-shared", "-fPIC", "-o", f"{s.dir}/jump.so", f"{HERE}/extension_jump.c", "-lsqlite3"],
                   check=True)
    p = s.program()
    other = s.connect(p)
    p.run(C_API)
    p.run("""
        jump, NO_MUTEX = ctypes.CDLL("./jump.so"), 0x8000
        assert lib.sqlite3_open_v2(path.encode(), ctypes.byref(handle), 0x42 | NO_MUTEX, None) == 0""",
          path=uri(s.name))
    for n, (sql, n_calls) in enumerate((sql, n_calls) for sql in (STEP, f"/**/ {STEP}") for n_calls in (0, 3)):
        other.script(f"BEGIN; {STEP}")
        assert p.run("jump.abandon(handle, sql.encode(), n), db1.commit(), run(check)", sql=sql, n=n_calls,
                     check=f"SELECT iif(n = {2 * n + 1}, 1, json('outdated')) FROM t") == (1, None, 0)
        holder.script(f"BEGIN; {STEP}")
        assert p.run("jump.abandon(handle, sql.encode(), n)")
        assert other.value("SELECT n FROM t") == 2 * n + 1
        wait_for("the end of the request", lambda: not asks_for_lock(s.node, p))
        holder.execute("COMMIT")
    assert p.run("run(sql), lib.sqlite3_close(handle)", sql=STEP) == (0, 0)
    assert s.value("SELECT n FROM t") == 9 and p.stderr() == ""


@scene
def test_a_handler_that_outlasts_its_socket_gets_the_writer(s, holder):
    p = s.program()
    p.run(C_API)
    p.run("""
        import time
        @ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int)
        def handler(_, count):
            if count == 1:
                open("queued", "w").close()
                while not os.path.exists("resume"):
                    time.sleep(0.01)
            return 1
        assert lib.sqlite3_open_v2(path.encode(), ctypes.byref(handle), 0x42, None) == 0
        lib.sqlite3_busy_handler(handle, handler, None)""", path=uri(s.name))
    holder.script(f"BEGIN; {STEP}")
    p.send("run(sql)", sql=STEP)
    wait_for("the handler", lambda: os.path.exists(f"{s.dir}/queued"))
    wait_for("the end of the request", lambda: not asks_for_lock(s.node, p))
    holder.execute("COMMIT")
    open(f"{s.dir}/resume", "w").close()
    assert p.read() == 0 and s.value("SELECT n FROM t") == 2


# ---- interrupts ----


def interrupted(db, sql, condition):
    """Interrupts the statement once the condition holds, and returns the name of its error."""
    pipe = db.program.run("os.pipe()")
    db.program.run(f"import threading; threading.Thread(target=lambda: os.read({pipe[0]}, 1) and "
                   f"{db.name}.interrupt()).start()")
    db.send(sql)
    wait_for("the wait", condition)
    with open(f"/proc/{db.program.proc.pid}/fd/{pipe[1]}", "wb") as f:
        f.write(b"!")
    try:
        db.read()
    except sqlite3.Error as e:
        return e.sqlite_errorname
    raise AssertionError(f"{sql} succeeded")


def with_each_sqlite(test):
    """The test gets a Scene, a Gate, and a connection through that. Debian's SQLite lacks sqlite3_is_interrupted."""
    def run():
        for folder in (None, os.path.dirname(os.environ["NEWER_SQLITE"])):
            with shared(1) as c, Scene(c.node(1)) as s:
                gate = s.enter_context(Gate(s.node))
                p = s.program(gate, LD_LIBRARY_PATH=folder)
                assert folder is None or p.run("sqlite3.sqlite_version_info") >= (3, 41)
                test(s, gate, p.connect(uri(s.name, timeout=HOUR_MS), timeout=HOUR_MS / 1000))
    run.__name__ = test.__name__
    return run


@with_each_sqlite
def test_an_interrupt_ends_the_wait_for_a_reply(s, gate, db):
    s.write(fill(100))
    first = "SELECT n FROM t WHERE id = 1"
    for word, sql in [("BEGIN", first),  # while SQLite loads the schema, no statement is running
                      ("OPEN", STEP), ("BEGIN", first), ("READ", "SELECT sum(n) FROM t"), ("LOCK", STEP)]:
        gate.watch(word)
        assert interrupted(db, sql, lambda: gate.n_seen) == INTERRUPT, word
        assert re.fullmatch("the transaction had no effect: .*it was interrupted", error_text(db))
        gate.watch(None)
        assert db.value(first) == 0
    db.execute(STEP)
    assert s.value("SELECT sum(n) FROM t") == 101


@with_each_sqlite
def test_an_interrupt_ends_connecting_and_the_queue(s, gate, db):
    db.execute(STEP)
    gate.cut()
    gate.watch("NODES")
    assert interrupted(db, STEP, lambda: gate.n_seen) == INTERRUPT
    gate.watch(None)
    attempts = []
    gate.admit = attempts.append
    assert interrupted(db, STEP, lambda: len(attempts) > 2) == INTERRUPT
    del gate.admit

    holder = s.connect()
    for sql in (STEP, f"/**/ {STEP}", "BEGIN IMMEDIATE"):
        holder.execute("BEGIN IMMEDIATE")
        gate.watch("60000", stalls=False)  # a LOCK that waits
        assert interrupted(db, sql, lambda: gate.n_seen) == INTERRUPT
        holder.execute("COMMIT")
    db.execute(STEP)
    assert s.value("SELECT n FROM t") == 2


@with_each_sqlite
def test_r887_an_interrupted_commit_is_unknown_once_it_is_sent(s, gate, db):
    db.execute(STEP)
    for before, sql in (("", STEP), (f"BEGIN; {STEP}", "COMMIT")):
        db.script(before)
        gate.watch("COMMIT")
        assert interrupted(db, sql, lambda: gate.n_seen) == UNKNOWN
        assert error_text(db) == "the transaction may have been committed: it was interrupted"
        gate.watch(None)
    wait_for("both commits", lambda: db.value("SELECT n FROM t") == 3)

    db.script(f"BEGIN; {fill(2000)}")
    gate.watch("WRITE")
    assert interrupted(db, "COMMIT", lambda: gate.n_seen) == ABORTED
    assert error_text(db) == "the transaction had no effect: it was interrupted"
    gate.watch("COMMIT", stalls=False)
    db.program.run("db1.create_function('interrupt', 0, db1.interrupt)")
    assert failure(db, "INSERT INTO t(n) VALUES (interrupt())") == ABORTED and gate.n_seen == 0
    db.execute(STEP)
    assert db.execute("SELECT n FROM t") == [(4,)]


@with_each_sqlite
def test_an_earlier_interrupt_does_not_end_a_backup(s, gate, db):
    """The wait is long enough once the library has repeated its attempt to connect."""
    db.execute(STEP)
    attempts = []
    gate.admit = lambda client: client if len(attempts) > 2 else attempts.append(client)
    gate.cut()
    db.program.run("copy = sqlite3.connect(':memory:'); db1.interrupt(); db1.backup(copy)")
    assert db.program.run("copy.execute('SELECT n FROM t')") == [(1,)]


def test_interrupted_statements_leave_a_frozen_leader_and_end_without_one():
    with Cluster(3) as c, Scene(leader := c.leader()) as s, Program(leader) as p:
        db = p.connect(uri(s.name, timeout=HOUR_MS))
        db.execute(STEP)
        p.run("""
            import threading
            def attempt(sql):
                timer = threading.Timer(0.3, db1.interrupt)
                timer.start()
                try:
                    return db1.execute(sql).fetchall()
                except sqlite3.Error as e:
                    return e.sqlite_errorname
                finally:
                    timer.cancel()
                    timer.join()""")
        others = c.followers()
        leader.pause()
        wait_for("the next leader", lambda: p.run("attempt('SELECT n FROM t')") == [(1,)])
        leader.kill()
        others[0].kill()
        assert p.run("attempt(sql)", sql=STEP) == INTERRUPT


# ---- messages ----


def blocked(db):
    assert failure(db, STEP) == "SQLITE_BUSY"
    return error_text(db)


@scene
def test_the_first_failure_after_a_read_names_the_remedy(s, db):
    for program, other in ((s.p, STEP), (s.program(), "BEGIN IMMEDIATE")):
        db, writer = s.connect(program), s.connect(s.program())
        for _ in range(2):
            db.script("BEGIN; SELECT n FROM t")
            writer.execute(other)
            assert failure(db, STEP).startswith("SQLITE_BUSY") and REMEDY in error_text(db)
            db.execute("ROLLBACK")
            writer.script("SAVEPOINT s; ROLLBACK")
        assert program.stderr().count(REMEDY) == 1
    writer.execute("BEGIN IMMEDIATE")
    for program in (s.program(), s.program(HOLDFAST_SQLITE_BEGIN="immediate")):
        db = s.connect(program, timeout=0.01)
        db.execute("BEGIN")
        assert REMEDY not in blocked(db) + blocked(db)
        assert program.stderr().count(PLAIN) == 1


@scene
def test_the_holder_and_the_program_are_named(s, _):
    """The C library keeps a pointer to the program's name, which the program can change."""
    p = s.program()
    p.run("""
        import ctypes
        name = ctypes.create_string_buffer("a b\\r\\n%s=\\u00e4".encode() + b"x" * 300)
        ctypes.c_void_p.in_dll(ctypes.CDLL(None), "program_invocation_short_name").value = ctypes.addressof(name)""")
    s.connect(p).execute("BEGIN IMMEDIATE")
    name = f"name=a?b??%s=??{'x' * 54}[{p.proc.pid}]@{socket.gethostname()}"
    client = re.search(rf"(id=\d+ addr=\S+ laddr=\S+) fd=\S+ {re.escape(name)} ",
                       s.node.call("CLIENT", "LIST").decode())
    for timeout in (0, 0.02):
        assert re.fullmatch(rf"{PLAIN}, which began \d+ ms ago: user=default {client[1]} {re.escape(name)}",
                            blocked(s.connect(timeout=timeout)))
    p.kill()

    conn = s.node.conn()
    conn.call("CLIENT", "SETNAME", "batch")
    conn.send("SQL.EXEC", "DATABASE", s.name, "UPDATE t SET n = (WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL "
              "SELECT x + 1 FROM c) SELECT count(*) FROM c)")
    db = s.connect(timeout=0)

    def is_named():
        try:
            db.script("BEGIN IMMEDIATE; ROLLBACK")
        except sqlite3.OperationalError:
            return error_text(db).endswith("name=batch")
        return False
    wait_for("the statement", is_named)
    conn.close()


def test_r888_the_holder_is_named_only_to_those_who_may_list_it():
    with Cluster(2) as c, Program(leader := c.leader(), HOLDFAST_SQLITE_NODES="given") as p:
        tenants.create(leader, "acme")
        tenants.login(leader, "acme").call("SQL.EXEC", TABLE)
        leader.call("SQL.EXEC", TABLE)
        leader.call("ACL", "SETUSER", "web", "on", ">secret", "~*", "+sql.pages", "+sql.exec", "+hf.session")
        tenant, operator = uri(user="acme", password=tenants.password_of("acme")), uri(tenant="acme")
        web = uri(user="web", password="secret")
        for holder, waiter, user in [(tenant, tenant, "acme"), (tenant, operator, "acme"), (operator, tenant, None),
                                     (web, uri(), "web"), (uri(), web, None), (web, web, None)]:
            holder = p.connect(holder)
            holder.execute("BEGIN IMMEDIATE")
            message = blocked(p.connect(waiter, timeout=0))
            assert message == PLAIN if user is None else f"user={user} " in message and f"[{p.proc.pid}]" in message
            holder.close()
        assert re.search(rf"\[{p.proc.pid}\]@.* user=web ", leader.call("CLIENT", "LIST").decode())

        with Program(c.followers()[0], HOLDFAST_SQLITE_NODES="given") as remote:
            remote.connect().execute("BEGIN IMMEDIATE")
            assert blocked(p.connect(timeout=0)).endswith("user=default, connected to another node")


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
