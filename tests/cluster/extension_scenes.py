"""A database and a program with the SQLite extension, for one test."""
import contextlib
import functools
import itertools
import json
import sqlite3
import tempfile

from extension import Program, uri
from harness import shared

ABORTED, UNKNOWN = "SQLITE_IOERR_ROLLBACK_ATOMIC", "SQLITE_IOERR_COMMIT_ATOMIC"
TABLE = "CREATE TABLE t(id INTEGER PRIMARY KEY, n, pad)"
INCR = "INSERT INTO hf_commands(words) VALUES (json_array('INCR', '%s'))"
# The C interface, for what Python's module lacks.
C_API = """
import ctypes
lib, handle = ctypes.CDLL("libsqlite3.so.0"), ctypes.c_void_p()
def run(sql):
    return lib.sqlite3_exec(handle, sql.encode(), None, None, None)
"""
numbers = itertools.count()


def fill(rows, pad=900):
    return (f"INSERT INTO t(n, pad) WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT {rows}) "
            f"SELECT 0, randomblob({pad}) FROM c")


def stats(db):
    return json.loads(db.value("PRAGMA holdfast_stats"))


def failure(db, sql):
    return db.error(sql).sqlite_errorname


def raised(program, source):
    try:
        program.run(source)
    except sqlite3.Error as e:
        return e.sqlite_errorname
    raise AssertionError(f"{source} succeeded")


class Scene(contextlib.ExitStack):
    """A new database with the table t and one row, and a program."""

    def __init__(self, node, name=None):
        super().__init__()
        self.node, self.name = node, name or f"file{next(numbers)}"
        self.dir = self.enter_context(tempfile.TemporaryDirectory())
        self.create(TABLE, "INSERT INTO t(n) VALUES (0)")
        self.p = self.program()

    def create(self, *statements):
        self.node.call("SQL.DATABASE", "CREATE", self.name)
        for sql in statements:
            self.write(sql)

    def replace(self, *statements):
        self.node.call("SQL.DATABASE", "DROP", self.name)
        self.create(*statements)

    def write(self, sql):
        self.node.call("SQL.EXEC", "DATABASE", self.name, sql)

    def value(self, sql):
        return self.node.call("SQL.QUERY", "DATABASE", self.name, sql)[3][0][0]

    def program(self, where=None, **variables):
        return self.enter_context(Program(where or self.node, cwd=self.dir, HOLDFAST_SQLITE_NODES="given", **variables))

    def connect(self, program=None, **options):
        return (program or self.p).connect(uri(self.name), **options)


def scene(test):
    """The test gets a Scene, and the connection db1 of its program."""
    @functools.wraps(test)
    def run():
        with shared(1) as c, Scene(c.node(1)) as s:
            test(s, s.connect())
            assert s.value("PRAGMA integrity_check") == b"ok"
            s.node.call("SQL.DATABASE", "DROP", s.name)
    return run
