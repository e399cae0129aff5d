#!/usr/bin/env python3
"""The SQLite extension for arm64 in Debian's programs, with $HOLDFASTD as the server. Its hooks depend on the startup
code and the dynamic linker of the architecture."""
import functools
import os
import shutil
import subprocess
import sys
import textwrap

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
from emulator import BUILD, QEMU, ROOT, TOP  # noqa: E402
from extension import environment, link  # noqa: E402
from harness import PATIENCE, SUITE, Cluster, run_tests  # noqa: E402

LIBRARY, SHELL = BUILD / "libholdfast-sqlite.so", ROOT / "usr/bin/sqlite3"
C_API = """
import ctypes, os, sys
def connect(lib, path):
    db = ctypes.c_void_p()
    assert lib.sqlite3_open(path, ctypes.byref(db)) == 0
    return db
def works(lib):
    db = connect(lib, b"app.db")
    status = lib.sqlite3_exec(db, b"SELECT n FROM t UNION ALL SELECT words FROM hf_commands", None, None, None)
    lib.sqlite3_close(db)
    return status == 0
"""


@functools.cache
def cluster():
    c = SUITE.enter_context(Cluster(1))
    c.node(1).call("SQL.EXEC", "CREATE TABLE t AS SELECT 7 AS n")
    link(c.dir, name="app.db")
    return c


def run(*words, preload=True, status=0):
    """Returns the output and the errors. -E keeps the library out of the emulator itself."""
    done = subprocess.run([*QEMU, *["-E", f"LD_PRELOAD={LIBRARY}"] * preload, *words], cwd=cluster().dir,
                          env=environment(cluster(), preload=False), stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=4 * PATIENCE)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def python(source):
    assert run(ROOT / "usr/bin/python3", "-S", "-c", C_API + textwrap.dedent(source), LIBRARY) == ""


def check_commit(name, *words, **options):
    """The program runs its last argument."""
    sql = f"""BEGIN; CREATE TABLE {name}(n UNIQUE, v);
        WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 1000)
            INSERT INTO {name} SELECT n, randomblob(n) FROM c;
        INSERT INTO hf_commands VALUES (json_array('SET', '{name}', 'é')); COMMIT; PRAGMA integrity_check"""
    assert run(*words, sql, **options) == "ok\n"
    assert cluster().node(1).call("SQL.QUERY", f"SELECT sum(length(v)) FROM {name}")[3] == [[500500]]
    assert cluster().node(1).call("GET", name) == "é".encode()


def test_the_shell_loads_the_library():
    assert "not a database" in run(SHELL, "app.db", "SELECT n FROM t", preload=False, status=26)
    check_commit("loaded", SHELL, ":memory:", f".load '{LIBRARY}'", ".open app.db", preload=False)


def test_a_linked_sqlite_is_preloaded():
    """The shell prints a warning if SQLite has stayed initialized."""
    check_commit("preloaded", SHELL, "app.db")


def test_a_later_sqlite_can_be_configured_and_restarted():
    python("""
        assert "libsqlite3" not in open("/proc/self/maps").read()
        lib = ctypes.CDLL("libsqlite3.so.0")
        for threading_mode in 1, 2, 3:
            assert lib.sqlite3_config(threading_mode) == 0
            assert works(lib)
            assert lib.sqlite3_shutdown() == 0""")
    python("assert works(ctypes.CDLL('libsqlite3.so.0', os.RTLD_DEEPBIND))")
    python("import sqlite3; assert sqlite3.connect('app.db').execute('SELECT n FROM t').fetchall() == [(7,)]")


def test_each_copy_of_sqlite_is_separate():
    shutil.copy(ROOT / "usr/lib/aarch64-linux-gnu/libsqlite3.so.0", f"{cluster().dir}/private.so")
    python("""
        system, private = ctypes.CDLL("libsqlite3.so.0"), ctypes.CDLL("./private.so")
        assert works(system) and not works(private)
        db = connect(private, b":memory:")
        private.sqlite3_enable_load_extension(db, 1)
        assert private.sqlite3_load_extension(db, sys.argv[1].encode(), None, None) == 0
        assert works(system) and works(private)""")


def test_static_linking():
    subprocess.run(["aarch64-linux-gnu-gcc", f"--sysroot={ROOT}", f"-I{TOP}/include",
                    TOP / "tests/cluster/extension_linked.c", LIBRARY.with_suffix(".a"), "-l:libsqlite3.a", "-lm",
                    "-o", "linked"], cwd=cluster().dir, check=True)
    for preload in False, True:
        check_commit(f"linked{preload:d}", "./linked", "app.db", preload=preload)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
