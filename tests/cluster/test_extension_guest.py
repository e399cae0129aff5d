#!/usr/bin/env python3
"""The SQLite extension in other programs: loading, links, URIs, hf_commands, `holdfast exec` and `database link`.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_extension_guest.py [part of a test's name ...]"""
import functools
import os
import random
import shutil
import sqlite3
import struct
import subprocess
import tempfile
from pathlib import Path

from extension import LIBRARY, PYTHON, Program, environment, link, python, sanitizers, servers, uri
from harness import HOLDFAST, PATIENCE, SUITE, Cluster, Remote, free_ports, run_tests, server_contains
from releases import old_library
from stored import unpacked

HERE = Path(__file__).resolve().parent
PUSH = "INSERT INTO hf_commands VALUES (json_array('RPUSH', ?, ?))"
# For what Python's driver cannot do.
C_API = """
import ctypes, os, sys
CONFIG_URI = 17
def connect(lib, path, vfs=None):
    db = ctypes.c_void_p()
    return db if lib.sqlite3_open_v2(path.encode(), ctypes.byref(db), 6, vfs) == 0 else None
def execute(lib, db, sql):
    rows, row = [], ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int, ctypes.POINTER(ctypes.c_char_p))
    return lib.sqlite3_exec(db, sql.encode(), row(lambda _, n, v: rows.append(v[0].decode()) or 0), None, None) or rows
def works(lib, path="app.db", vfs=None):
    db = connect(lib, path, vfs)
    rows = db and execute(lib, db, "SELECT n FROM t UNION ALL SELECT words FROM hf_commands")
    lib.sqlite3_close(db)
    return rows == ["7"]
"""


@functools.cache
def cluster():
    return SUITE.enter_context(Cluster(1))


def call(*words):
    return cluster().node(1).call(*words)


class App:
    """A database with one row, and a directory with its link."""

    def __init__(self):
        self.dir = Path(tempfile.mkdtemp(prefix="app ", dir=cluster().dir)).resolve()
        self.name = self.dir.name.replace(" ", "")
        call("SQL.DATABASE", "CREATE", self.name)
        self.sql("CREATE TABLE t(n UNIQUE)")
        self.sql("INSERT INTO t VALUES (7)")
        self.link = link(self.dir, self.name, "app.db")

    def sql(self, *words):
        return call("SQL.EXEC", "DATABASE", self.name, *words)

    def program(self, **variables):
        return Program(cluster(), cwd=self.dir, **{"HOLDFAST_LINKS": self.dir, **variables})

    def run(self, *words, status=0, preload=True, **variables):
        env = environment(cluster(), preload, **{"HOLDFAST_LINKS": self.dir, **variables})
        done = subprocess.run(words, cwd=self.dir, env=env, capture_output=True, text=True, timeout=PATIENCE,
                              stdin=subprocess.DEVNULL)
        assert done.returncode == status, done
        return done

    def c_api(self, source, *args, **variables):
        return self.run(PYTHON, "-S", "-c", f"{C_API}if True:{source}", *args, **variables)

    def tool(self, *words, program=HOLDFAST, **variables):
        return self.run(program, *words, preload=False, **{"HOLDFAST_LINKS": None, **variables})

    def write(self, name, content, mode=0o644):
        (self.dir / name).parent.mkdir(exist_ok=True)
        (self.dir / name).write_bytes(content if isinstance(content, bytes) else content.encode())
        (self.dir / name).chmod(mode)
        return f"./{name}"

    def files(self):
        return sorted(os.listdir(self.dir))

    def pushed(self):
        return call("LPOP", self.name, 1000) or []


def read_or_error(program, path):
    try:
        return program.connect(str(path)).value("SELECT n FROM t")
    except sqlite3.Error as e:
        return e.sqlite_errorname


def output(*words):
    return subprocess.run(words, stdout=subprocess.PIPE, text=True, check=True).stdout


# ---- loading -------------------------------------------------------------------------------------------------


def test_symbols_and_dependencies():
    def symbols(*options):
        return {line.split()[-1].split("@")[0] for line in output("nm", *options).splitlines() if " " in line}

    entry = "sqlite3_holdfastsqlite_init"
    assert symbols("-Dg", "--defined-only", LIBRARY) == {entry, "sqlite3_os_init", "__gmon_start__"}
    assert symbols("-g", "--defined-only", LIBRARY[:-2] + "a") == {entry}
    if not server_contains(b".gcda"):
        assert not symbols("-Du", LIBRARY) & {"exit", "_exit", "abort", "__assert_fail", "signal", "sigaction", "raise"}
    needed = [line.split("[")[1] for line in output("readelf", "-d", LIBRARY).splitlines() if "(NEEDED)" in line]
    assert all(name.startswith(("libc.", "ld-")) or "san." in name for name in needed), needed


def test_a_program_without_sqlite_loads_nothing_else():
    """Preloading must neither slow every child process nor replace a program's SQLite."""
    maps = App().run("cat", "/proc/self/maps").stdout
    assert "libholdfast-sqlite" in maps and "libsqlite3" not in maps and "libssl" not in maps


def test_a_linked_sqlite_is_preloaded():
    """The shell prints a warning if SQLite is initialized too early."""
    app = App()
    done = app.run("sqlite3", "app.db", "SELECT n FROM t", "PRAGMA busy_timeout")
    assert (done.stdout, done.stderr) == ("7\n5000\n", ""), done
    assert app.run("sqlite3", "local.db", "PRAGMA busy_timeout").stdout == "0\n"
    assert "not a database" in app.run("sqlite3", "app.db", "CREATE TABLE u(n)", preload=False, status=26).stderr


def test_a_later_sqlite_can_be_configured_and_restarted():
    """The preloaded library registers during sqlite3_initialize, so sqlite3_config still succeeds before it."""
    App().c_api("""
        lib = ctypes.CDLL("libsqlite3.so.0")
        for threading_mode in 1, 2, 3:
            assert lib.sqlite3_config(threading_mode) == 0
            assert works(lib)
            assert lib.sqlite3_shutdown() == 0""")
    if not sanitizers():  # which refuse this flag
        App().c_api("\n assert works(ctypes.CDLL('libsqlite3.so.0', os.RTLD_DEEPBIND))")


def test_load_extension_can_be_repeated():
    app = App()
    other = shutil.copy(LIBRARY, app.dir)
    for preload in False, True:
        with app.program(preload=preload) as p:
            for path in LIBRARY, LIBRARY.removesuffix(".so"), other:
                p.run("c = sqlite3.connect(':memory:'); c.enable_load_extension(True); c.load_extension(path)",
                      path=path)
                p.run("c.close()")
                assert read_or_error(p, "app.db") == 7
                p.connect(uri(app.name)).execute(PUSH, app.name, "once")
                assert app.pushed() == [b"once"]
    late = app.run("sqlite3", "app.db", f".load '{LIBRARY}'", preload=False)
    assert "opened before the extension was loaded" in late.stderr


def test_each_copy_of_sqlite_is_separate():
    app = App()
    shutil.copy(output("cc", "-print-file-name=libsqlite3.so.0").strip(), app.dir / "private.so")
    app.c_api("""
        system, private = ctypes.CDLL("libsqlite3.so.0"), ctypes.CDLL("./private.so")
        assert works(system) and not works(private)
        db = connect(private, ":memory:")
        private.sqlite3_enable_load_extension(db, 1)
        assert private.sqlite3_load_extension(db, sys.argv[1].encode(), None, None) == 0
        private.sqlite3_close(db)
        for lib, other in (system, private), (private, system):
            db = connect(lib, "app.db")
            other.sqlite3_memory_highwater(1)
            before = other.sqlite3_memory_used()
            assert execute(lib, db, "INSERT INTO hf_commands VALUES ('wrong')") == 1
            assert execute(lib, db, f"INSERT INTO hf_commands SELECT json_array('RPUSH', '{sys.argv[2]}', 7)") == []
            assert other.sqlite3_memory_highwater(0) == before""", LIBRARY, app.name)
    assert app.pushed() == [b"7", b"7"]


def test_static_linking():
    app = App()
    flags = ["-fsanitize=thread" if "tsan" in path else "-fsanitize=address,undefined" for path in sanitizers()]
    flags += ["--coverage"] * server_contains(b".gcda")
    for sqlite in "-lsqlite3", "-l:libsqlite3.a":
        output("cc", *flags, "-Wall", "-Wextra", "-Werror", f"-I{HERE}/../../include", HERE / "extension_linked.c",
               LIBRARY[:-2] + "a", sqlite, "-lm", "-o", app.dir / "linked")
        sql = f"INSERT INTO hf_commands VALUES (json_array('RPUSH', '{app.name}', 1)); SELECT n FROM t"
        for preload in False, True:
            assert app.run("./linked", "app.db", sql, preload=preload).stdout == "7\n"
            assert app.pushed() == [b"1"]


def test_threads_open_links_around_forks():
    """SQLite's own mutexes do not survive fork, so the threads pause outside it."""
    app = App()
    python(cluster(), """
        import threading
        def handlers():
            return [int(line.split()[1], 16) & 0x7fffffff for line in open("/proc/self/status") if "SigCgt" in line]
        def work():
            for _ in range(10):
                db = sqlite3.connect(sys.argv[1], isolation_level=None, timeout=100)
                db.execute(sys.argv[2], (sys.argv[3], 1))
                db.close()
        def work_in_threads():
            threads = [threading.Thread(target=work) for _ in range(4)]
            [t.start() for t in threads], [t.join() for t in threads]
        before = handlers()
        work_in_threads()
        child = os.fork()
        work_in_threads()
        assert handlers() == before and (child == 0 or os.wait()[1] == 0)
        """, app.link, PUSH, app.name, HOLDFAST_LINKS=app.dir)
    assert len(app.pushed()) == 120


# ---- local files, URIs and links -----------------------------------------------------------------------------


def test_local_files_keep_their_locks():
    """R731"""
    app = App()
    with app.program() as p, app.program(preload=False) as other:
        p.connect("local.db").script("CREATE TABLE t(n); BEGIN EXCLUSIVE")
        lock = "import fcntl; f = open('lock', 'a'); fcntl.lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB)"
        app.write("lock", "x" * 100)
        p.run(lock)
        p.run("os.environ['HOLDFAST_LINKS'] = '.'")  # causes another search
        p.connect("local.db").close()
        assert other.connect("local.db", timeout=0).error("SELECT * FROM t").sqlite_errorname == "SQLITE_BUSY"
        other.run(f"try: {lock}\nexcept BlockingIOError: pass\nelse: assert False")


def test_local_files_behave_as_before():
    app = App()
    with app.program() as p:
        db = p.connect("local.db")
        assert db.value("PRAGMA journal_mode=WAL") == "wal"
        assert "no such table" in str(db.error(PUSH, "a", "b"))
        db.script("DROP TABLE IF EXISTS hf_commands; CREATE TABLE hf_commands(words)")
        assert "local.db-wal" in app.files()
        for n, path in enumerate(("app.db", uri(app.name))):
            db = p.connect(path)
            db.script(f"VACUUM INTO 'copy{n}.db'; ATTACH 'copy{n}.db' AS a; ATTACH 'new{n}.db' AS b;"
                      "BEGIN; CREATE TABLE b.u AS SELECT * FROM a.t; INSERT INTO a.t VALUES (8); COMMIT")
            assert app.run("sqlite3", f"new{n}.db", "SELECT * FROM u", preload=False).stdout == "7\n"
        assert not p.stderr()


def test_a_uri_is_never_a_local_file():
    app = App()
    call("ACL", "SETUSER", app.name, "on", ">se&/cret", "+@all", "~*")
    app.c_api("""
        lib, name = ctypes.CDLL("libsqlite3.so.0"), sys.argv[1]
        for has_uris in 0, 1:
            assert lib.sqlite3_shutdown() == 0 and lib.sqlite3_config(CONFIG_URI, has_uris) == 0
            uri, login = f"file:{name}?vfs=holdfast", f"file:{name}?user={name}&password=se%26/cret&vfs=holdfast"
            for path in uri, login, uri + "#x", os.path.abspath(uri), uri.removeprefix("file:"):
                assert works(lib, path), path
            for wrong in "", "absent", "a/b", "/" + name, "x" * 129, "x" * 600:
                assert not connect(lib, f"file:{wrong}?vfs=holdfast"), wrong
            assert not connect(lib, login.replace("cret", "cond"))
            for path, is_writable in (uri + "&mode=ro", False), (login, True):
                db = connect(lib, path)
                assert execute(lib, db, "UPDATE t SET n = 7") == ([] if is_writable else 8)
                shown, = execute(lib, db, "SELECT file FROM pragma_database_list WHERE name = 'main'")
                assert "cret" not in shown and works(lib, shown) == (path != login), shown
                lib.sqlite3_close(db)
        assert works(lib, name, b"holdfast") and works(lib, "app.db", b"holdfast")
        assert not connect(lib, "absent", b"holdfast") and not connect(lib, "absent.db", b"holdfast")""", app.name)
    assert app.files() == ["app.db"], app.files()


def test_a_shared_cache_does_not_share_a_login():
    """R735"""
    app = App()
    with app.program() as p:
        for path in "file:app.db?cache=shared", uri(app.name, cache="shared"):
            assert read_or_error(p, path) == 7
            assert read_or_error(p, path + "&user=nobody&password=wrong") == "SQLITE_CANTOPEN"
        assert p.connect("app.db").execute("PRAGMA database_list")[0][2] == app.link


def test_the_text_of_a_link():
    app = App()
    line = f"holdfast database {app.name}"
    with app.program() as p:
        for n, text in enumerate((line, f"\ufeff{line}\r\n", f"\n\r\n {line} \t\r\r\n\n")):
            assert read_or_error(p, app.write(f"good{n}", text)) == 7, text
        for n, text in enumerate((f"{line}\n{line}", f"{line}\0", f"{line}?user=a", line + "x" * 129, line[:18])):
            assert read_or_error(p, app.write(f"bad{n}", text)) == "SQLITE_NOTADB", text


def test_links_count_only_in_their_directories():
    """R732"""
    app = App()
    text = Path(app.link).read_text()
    for name in "uploads/a.db", "shared/b.db", "release1/c.db", "release2/c.db":
        app.write(name, text)
    os.symlink("release1", app.dir / "current")
    with app.program(HOLDFAST_LINKS="absent::.:current/") as p:
        assert read_or_error(p, "uploads/a.db") == "SQLITE_NOTADB" and "HOLDFAST_LINKS" in p.stderr()
        os.symlink("shared/b.db", app.dir / "b.db")
        os.symlink("release2", app.dir / "next")
        os.rename(app.dir / "next", app.dir / "current")
        for path in "b.db", "current/c.db", "release1/c.db", "uploads/../app.db":
            assert read_or_error(p, path) == 7, path
        p.run("os.chdir('uploads')")
        assert read_or_error(p, "a.db") == "SQLITE_NOTADB" and read_or_error(p, app.link) == 7
    with app.program(HOLDFAST_LINKS=None) as p:
        assert read_or_error(p, "app.db") == "SQLITE_NOTADB"
        p.run("os.environ['HOLDFAST_LINKS'] = '.'")
        assert read_or_error(p, "app.db") == 7


def test_a_lost_link_does_not_become_a_database():
    """R733"""
    app = App()
    emptied = link(app.dir, app.name, "emptied.db")
    os.symlink(App().link, app.dir / "symbolic.db")
    with app.program() as p:
        p.run("os.remove('app.db'); os.remove('symbolic.db'); open('emptied.db', 'w').close()")
        assert read_or_error(p, link(app.dir, app.name, "later.db")) == 7
        os.remove(app.dir / "later.db")
        for path in "app.db", "emptied.db", "symbolic.db", "later.db":
            assert read_or_error(p, path) == "SQLITE_CANTOPEN" and f"{path} was deleted" in p.stderr(), path
            p.connect(":memory:").error("VACUUM INTO ?", path)
        assert app.files() == ["emptied.db"] and os.path.getsize(emptied) == 0
        assert read_or_error(p, link(app.dir, app.name, "app.db")) == 7
    done = app.tool("exec", "sh", "-c", "rm app.db; sqlite3 app.db 'CREATE TABLE t(n)'", status=1)
    assert "was deleted" in done.stderr and app.files() == [".app.db.holdfast", "emptied.db"]
    assert "there is no link in" in app.tool("exec", "true", status=1).stderr
    app.tool("exec", "--links", "", "true")


def test_a_later_process_notices_a_lost_link():
    """R733"""
    app, create = App(), ("sqlite3", "lost.db", "CREATE TABLE u(n)")
    app.tool("database", "link", app.name, "lost.db")
    os.remove(app.dir / "lost.db")
    assert "was deleted" in app.tool("exec", *create, status=1).stderr and "lost.db" not in app.files()
    app.write("lost.db", "")
    assert ".lost.db.holdfast" in app.run(*create, status=1, HOLDFAST_LINKS=None).stderr
    os.remove(app.dir / ".lost.db.holdfast")
    app.tool("exec", *create)


def test_a_name_that_misses_its_link_does_not_become_a_database():
    """R733"""
    app = App()
    app.c_api("""
        lib = ctypes.CDLL("libsqlite3.so.0")
        assert lib.sqlite3_config(CONFIG_URI, 0) == 0
        for path in "file:app.db?timeout=1", "app.db?timeout=1", os.path.abspath("file:app.db"):
            assert not connect(lib, path), path
        os.mkdir("other"), os.chdir("other")
        assert not connect(lib, "app.db") and not connect(lib, "./app.db") and not os.listdir()
        assert connect(lib, "pp.db") and connect(lib, os.path.abspath("app.db")) and connect(lib, "app.db")""")
    assert app.files() == ["app.db", "other"]


def test_a_copy_of_a_link_is_refused():
    """R881"""
    app, query = App(), "SELECT n FROM t"
    app.tool("database", "link", app.name, "shop.db")
    os.symlink("shop.db", app.dir / "symbolic.db")
    os.mkdir(app.dir / "release")
    os.symlink("../shop.db", app.dir / "release/shop.db")
    app.tool("database", "link", "default", "staging.db")
    copies = "trial.db", "release/trial.db", "staging.db"
    for copy in copies:
        app.run("cp", "shop.db", copy)
    os.symlink("trial.db", app.dir / "to-copy.db")
    app.tool("database", "link", app.name, "shop.db")
    app.tool("database", "link", app.name, "second.db")
    for copy in *copies, "to-copy.db":
        said = app.tool("exec", "--links", ".:release", "sqlite3", copy, "DELETE FROM t", status=1).stderr
        assert "is a copy of a link" in said and f"export --sqlite FILE --sql-database {app.name}" in said, said
    with app.program(HOLDFAST_LINKS=".:release") as p:
        for path in "shop.db", "second.db", "symbolic.db", "release/shop.db", app.link:
            assert read_or_error(p, path) == 7, path
        assert read_or_error(p, link(app.dir, App().name, "unrelated.db")) == 7
        os.remove(app.dir / "trial.db")
        app.tool("export", "--sqlite", "trial.db", "--sql-database", app.name)
        p.connect("trial.db").execute("UPDATE t SET n = 8")
        app.tool("database", "link", app.name, "staging.db")
        assert read_or_error(p, "staging.db") == 7
    app.run("sqlite3", "shop.db", ".backup saved.db")
    assert app.run("sqlite3", "saved.db", query, preload=False).stdout == "7\n"


def test_a_link_of_release_0_5_0_works_also_as_a_copy():
    app = App()
    call("SQL.DATABASE", "CREATE", "shop", "FROM", app.name)
    with unpacked("0.5.0/cluster"):
        for path in "shop.db", "copied.db":
            shutil.copy("link.db", app.dir / path)
    for path in "shop.db", "copied.db":
        assert app.run("sqlite3", path, "SELECT n FROM t").stdout == "7\n"


def test_a_writable_link_is_not_replaced_by_its_application():
    """R733"""
    app = App()
    path = app.dir / "shop.db"
    app.run("sh", "-c", 'umask 077; exec "$@"', "sh", HOLDFAST, "database", "link", app.name, path, preload=False)
    assert [p.stat().st_mode & 0o777 for p in (path, app.dir / ".shop.db.holdfast")] == [0o644] * 2
    app.run("sqlite3", path, "PRAGMA journal_mode=WAL", preload=False, status=26)
    app.run("sqlite3", path, ".backup local.db", "SELECT n FROM t")
    for content in (app.dir / "local.db").read_bytes(), b"":
        path.write_bytes(content)
        assert "overwritten" in app.tool("exec", "sqlite3", path, "CREATE TABLE u(n)", status=1).stderr
        assert path.read_bytes() == content
    owner = (65534, 65534) if os.getuid() == 0 else (os.getuid(), os.getgid())
    os.chown(path, *owner)
    for before, after in (0o444, 0o644), (0o664, 0o664):
        path.chmod(before)
        app.tool("database", "link", app.name, path)
        assert (path.stat().st_uid, path.stat().st_gid, path.stat().st_mode & 0o777) == (*owner, after)
    assert app.run("sqlite3", path, "SELECT n FROM t").stdout == "7\n"


# ---- the environment -----------------------------------------------------------------------------------------

# As a worker of PHP-FPM starts: its title overwrites the original variables, and it gets only those of its pool.
BECOME_WORKER = """
    import ctypes
    libc = ctypes.CDLL(None)
    libc.getenv.restype = ctypes.c_void_p
    originals = [(libc.getenv(name), len(value)) for name, value in os.environb.items()]
    os.environ.clear()
    for address, size in originals:
        ctypes.memset(address, ord("x"), size)
    os.environ.update(pool)
"""


@functools.cache
def tenant_login():
    """The table `t` has 1 in the tenant's default database, and 0 in the root's."""
    call("HF.TENANT", "CREATE", "pool", "a-long-password")
    login = {"HOLDFAST_USER": "pool", "HOLDFAST_PASSWORD": "a-long-password"}
    for n, variables in enumerate(({}, login)):
        python(cluster(), f"sqlite3.connect('{uri()}', uri=True).execute('CREATE TABLE t AS SELECT {n} AS n')",
               **variables)
    return login


def test_a_cleared_environment_keeps_its_server_and_login():
    """R880"""
    app, login, server = App(), tenant_login(), servers(cluster())
    link(app.dir, "default", "own.db")
    for pool in {}, {"HOLDFAST_SQLITE_TIMEOUT": "9000", "HOLDFAST_LINKS": "."}, {"HOLDFAST_SERVER": server}, login:
        with app.program(**login) as p:
            p.run(BECOME_WORKER, pool=pool)
            assert [read_or_error(p, path) for path in (uri(), "own.db")] == [1, 1], pool
    with app.program(preload=False, HOLDFAST_SQLITE_TENANT="pool") as p:
        p.run("c = sqlite3.connect(':memory:'); c.enable_load_extension(True); c.load_extension(path)", path=LIBRARY)
        p.run(BECOME_WORKER, pool={})
        assert read_or_error(p, "own.db") == 1


def test_a_cleared_environment_keeps_the_other_settings():
    app = App()
    for name, wrong, right in (("TLS", "perhaps", "no"), ("SQLITE_TIMEOUT", "0", "9000"),
                               ("SQLITE_BEGIN", "soon", "deferred"), ("CACHE_MB", "1", "8")):
        with app.program(HOLDFAST_QUIET=1, **{f"HOLDFAST_{name}": wrong}) as p:
            p.run(BECOME_WORKER, pool={})
            assert read_or_error(p, "app.db") == "SQLITE_CANTOPEN" and not p.stderr(), name
            p.run("os.environ['HOLDFAST_QUIET'] = '0'")
            assert read_or_error(p, "app.db") == "SQLITE_CANTOPEN" and f"HOLDFAST_{name}" in p.stderr()
            p.run("os.environ[name] = value", name=f"HOLDFAST_{name}", value=right)
            assert read_or_error(p, "app.db") == 7


def test_a_server_and_a_login_come_from_one_environment():
    """R880"""
    app, login = App(), tenant_login()
    with app.program(**login) as p:
        p.run("del os.environ['HOLDFAST_USER'], os.environ['HOLDFAST_PASSWORD']")
        assert read_or_error(p, uri()) == 0
    with app.program(HOLDFAST_SERVER=servers(Remote(free_ports(1))), **login) as p:
        p.run(BECOME_WORKER, pool={"HOLDFAST_SERVER": servers(cluster())})
        assert read_or_error(p, uri()) == 0 and read_or_error(p, "app.db") == "SQLITE_NOTADB"
    with app.program(**login) as p:
        p.run(BECOME_WORKER, pool={"HOLDFAST_PASSWORD": "another"})
        assert read_or_error(p, uri()) == "SQLITE_CANTOPEN" and "only a part of a login" in p.stderr()


# ---- hf_commands ---------------------------------------------------------------------------------------------


def test_words_are_those_of_the_server():
    app = App()
    head = f"json_array('RPUSH', '{app.name}'"
    with app.program() as p:
        db = p.connect("app.db")
        for values in (f"VALUES ({head}, 1, 2.5, NULL, 'é', json_object('a', 1)))",
                       f"(words, arg1, arg3) VALUES ({head}), x'00ff', x'')",
                       f"(words, arg1, arg2) VALUES ({head}), 0.1 + 0.2, 1e20)",
                       f"(arg1, arg2, arg16) VALUES ('RPUSH', '{app.name}', 16)"):
            app.sql(f"INSERT INTO hf_commands {values}")
            expected = app.pushed()
            db.execute(f"INSERT INTO hf_commands {values}")
            assert app.pushed() == expected != []
        for words, cause in (None, "JSON array"), ("[", "malformed"), ("[]", "one word"), ('["\\u0000"]', "zero byte"):
            assert cause in str(db.error("INSERT INTO hf_commands VALUES (?)", words))
        many = ("WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT ?) "
                "INSERT INTO hf_commands(arg1, arg2) SELECT 'INCR', 'n' FROM c")
        db.execute("BEGIN")
        db.execute(many, 100000)
        assert "at most 100000 commands" in str(db.error(many, 1))
        assert db.execute("SELECT * FROM hf_commands") == []


def test_commands_follow_savepoints_like_rows():
    """Triggers push what is inserted, so the list must equal the table."""
    app, rng = App(), random.Random(1)
    with app.program() as p:
        db = p.connect("app.db")
        db.script("PRAGMA trusted_schema=OFF; DELETE FROM t; CREATE TRIGGER push AFTER INSERT ON t BEGIN "
                  f"INSERT INTO hf_commands(arg1, arg2, arg3) VALUES ('RPUSH', '{app.name}', new.n); END")
        for n in range(600):
            point = rng.choice("ab")
            conflict = f"INSERT OR {rng.choice(['ABORT', 'FAIL', 'IGNORE', 'ROLLBACK'])} INTO t VALUES ({n}), ({n})"
            rare = ["BEGIN", "COMMIT", "ROLLBACK", f"RELEASE {point}", f"CREATE TABLE u{n}(n)"]
            frequent = [f"SAVEPOINT {point}", f"ROLLBACK TO {point}", f"INSERT INTO t VALUES ({n})", conflict]
            try:
                db.execute(rng.choice(rare + 3 * frequent))
            except sqlite3.Error as e:
                assert any(word in str(e) for word in ("UNIQUE", "savepoint", "transaction")), e
        db.close()
        rows = p.connect("app.db").execute("SELECT n FROM t ORDER BY n")
        assert len(rows) > 30 and [(int(n),) for n in app.pushed()] == rows


def test_commands_commit_with_the_rows_or_alone():
    app = App()
    with app.program() as p:
        db = p.connect("app.db")
        db.script("PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=PERSIST")
        db.execute(PUSH, app.name, "alone")
        for wrong in f'["INCR", "{app.name}"]', '["FLUSHALL"]', '["NOSUCH"]':
            db.script("BEGIN; INSERT INTO t VALUES (8)")
            for _ in range(1 if "INCR" in wrong else 16):  # later rows are checked only at the commit
                db.execute(PUSH, app.name, "undone")
            db.execute("INSERT INTO hf_commands VALUES (?)", wrong)
            assert db.value("SELECT last_insert_rowid()") == 2
            db.error("COMMIT")
            assert db.execute("SELECT n FROM t") == [(7,)]
        db.execute("INSERT INTO t VALUES (9)")
        assert app.pushed() == [b"alone"]


def test_rows_do_not_commit_after_closing_has_discarded_their_commands():
    """R734"""
    app = App()
    app.sql("CREATE TRIGGER push AFTER INSERT ON t BEGIN "
            f"INSERT INTO hf_commands VALUES (json_array('RPUSH', '{app.name}', new.n)); END")
    app.c_api("""
        lib, kept = ctypes.CDLL("libsqlite3.so.0"), ctypes.c_void_p()
        ERROR, BUSY, IOERR, ROW = 1, 5, 10, 100
        db = connect(lib, "app.db")
        assert lib.sqlite3_prepare_v2(db, b"INSERT INTO t VALUES (1) RETURNING n", -1, ctypes.byref(kept), None) == 0
        for rest in "COMMIT", "INSERT INTO t VALUES (3); COMMIT":
            assert execute(lib, db, "BEGIN; INSERT INTO t VALUES (2)") == [] and lib.sqlite3_close(db) == BUSY
            assert execute(lib, db, rest) == IOERR
        assert execute(lib, db, "BEGIN; INSERT INTO t VALUES (4)") == [] and lib.sqlite3_step(kept) == ERROR
        assert execute(lib, db, "COMMIT") == []
        assert lib.sqlite3_step(kept) == ROW and lib.sqlite3_close_v2(db) == 0
        assert lib.sqlite3_finalize(kept) == 0""")
    assert app.pushed() == [b"4", b"1"]
    assert app.run("sqlite3", "app.db", "SELECT n FROM t ORDER BY n").stdout == "1\n4\n7\n"


def test_commands_with_attached_databases():
    """R734"""
    app, other = App(), App()
    app.sql("CREATE TRIGGER push AFTER INSERT ON t BEGIN "
            f"INSERT INTO hf_commands VALUES (json_array('RPUSH', '{app.name}', new.n)); END")
    with app.program() as p:
        for n, main in enumerate((":memory:", "local.db")):
            db = p.connect(main)
            db.script("CREATE TABLE own(n); ATTACH 'app.db' AS app")
            assert "no Holdfast database" in str(db.error(PUSH, app.name, "refused"))
            db.script(f"BEGIN; INSERT INTO app.t VALUES ({n}); ATTACH '{uri(other.name, mode='ro')}' AS other")
            db.execute(PUSH, app.name, "second")
            db.execute("COMMIT")
            assert app.pushed() == [b"%d" % n, b"second"]
        db = p.connect(uri(other.name))
        db.script("ATTACH 'app.db' AS app; ATTACH 'local.db' AS local")
        assert "two Holdfast databases" in str(db.error("INSERT INTO app.t VALUES (3)"))
        db.script("BEGIN; INSERT INTO own VALUES (1)")
        db.execute(PUSH, app.name, "refused")
        db.error("COMMIT")
        assert app.pushed() == [] == db.execute("SELECT * FROM own")


# ---- the tool ------------------------------------------------------------------------------------------------


def test_the_server_and_the_tool_work_under_the_library():
    for library in LIBRARY, old_library():
        app, preload = App(), ":".join([*sanitizers(), library])
        tool = functools.partial(app.tool, LD_PRELOAD=preload, HOLDFAST_LINKS=app.dir)
        tool("backup", "--out", "all.backup")
        tool("backup", "verify", "all.backup")
        assert tool("sql", "all.backup", "--sql-database", app.name, "--list", "SELECT n FROM t").stdout == "7\n"
        app.write(".was-a-link.db.holdfast", "")
        tool("export", "--sqlite", "was-a-link.db", "--sql-database", app.name)
        tool("import", "was-a-link.db", "--sql-database", app.name, "--existing", "replace")
        tool("restore", "all.backup", "--dir", "restored")
        try:
            tool("dev", "up", "1", "--free-ports", "--dir", "dev")
        finally:
            tool("dev", "wipe", "--dir", "dev")


def test_link_overwrites_no_data():
    app = App()
    for path in "new.db", app.write("empty.db", ""), link(app.dir, "another"):
        app.tool("database", "link", app.name, path)
        assert (app.dir / path).read_text() == Path(app.link).read_text()
        assert (app.dir / path).stat().st_mode & 0o777 == 0o644
    app.run("sqlite3", "local.db", "CREATE TABLE t AS SELECT 1")
    os.symlink("local.db", app.dir / "symbolic.db")
    app.write("moved.db-wal", "x")
    before = app.files()
    for path, cause in (("local.db", "not a link"), ("symbolic.db", "not a link"), (".", "not a regular file"),
                        ("moved.db", "moved.db-wal"), ("absent/a.db", "No such file")):
        assert cause in app.tool("database", "link", app.name, path, status=1).stderr
    assert "absent" in app.tool("database", "link", "absent", "a.db", status=1).stderr
    app.tool("database", "link", "a/b", "a.db", status=2)
    assert app.files() == before and app.run("sqlite3", "local.db", "SELECT * FROM t").stdout == "1\n"
    nowhere = servers(Remote(free_ports(1)))
    app.tool("database", "link", "later", "a.db", "--server", nowhere, "--timeout", "50", status=3)
    app.tool("database", "link", "later", "a.db", "--server", nowhere, "--no-check")


def test_exec_becomes_the_program():
    app = App()
    script = "echo $PPID; grep -E 'SigIgn|SigBlk' /proc/self/status; ls /proc/self/fd; echo \"$@\"; exit 9"
    words = "sh", "-c", script, "sh", "--help", "-p"
    assert app.tool("exec", *words, status=9).stdout == app.run(*words, preload=False, status=9).stdout
    done = app.tool("exec", "--", "sh", "-c", 'cd /; sqlite3 "$0" "SELECT n FROM t"', app.link)
    assert (done.stdout, done.stderr) == ("7\n", ""), done
    other = App()
    assert "--links" in app.tool("exec", "sqlite3", other.link, "SELECT n FROM t", status=26).stderr
    app.tool("exec", "--links", other.dir, "--links", ".", "sqlite3", other.link, "ATTACH 'app.db' AS a")
    for words, status in ([], 2), (["--"], 2), (["--links", "no", "true"], 2), (["absent"], 127), (["./app.db"], 126):
        assert app.tool("exec", *words, status=status).stderr


def test_exec_finds_the_library_in_a_path_with_spaces():
    app = App()
    shutil.copy(LIBRARY, app.dir)
    done = app.tool("exec", "sh", "-c", "sqlite3 app.db 'SELECT n FROM t'; echo $HOLDFAST_SQLITE_LIBRARY",
                    program=shutil.copy(HOLDFAST, app.dir))
    assert (done.stdout, done.stderr) == (f"7\n{app.dir}/libholdfast-sqlite.so\n", ""), done


def test_exec_passes_the_login_and_the_tenant():
    app = App()
    call("HF.TENANT", "CREATE", "acme", "a-long-password")
    login = "--server", servers(cluster()), "--user", "acme", "-a", "a-long-password"
    app.tool("database", "link", "default", "app.db", *login)
    app.tool(*login, "exec", "sqlite3", "app.db", "CREATE TABLE mine AS SELECT 5", HOLDFAST_SERVER=None)
    assert app.tool("exec", "--tenant", "acme", "sqlite3", "app.db", "SELECT * FROM mine").stdout == "5\n"
    assert "no such table" in app.tool("exec", "sqlite3", "app.db", "SELECT * FROM mine", status=1).stderr
    assert "absent" in app.tool("exec", "--tenant", "absent", "true", status=1).stderr


def test_exec_passes_tls_and_the_other_members():
    app, c = App(), Cluster(3)
    link(app.dir, "default", "app.db")
    app.tool("certificates", "tls", "1=127.0.0.1", "--client", "app")
    port, tls = free_ports(1), app.dir / "tls/node-1"
    c.node(1).extra += ["--tls-listen", f"127.0.0.1:{port}", "--tls-cert-file", f"{tls}/node.crt", "--tls-key-file",
                        f"{tls}/node.key", "--tls-ca-cert-file", f"{tls}/ca.crt", "--tls-auth-clients", "yes"]
    with c:
        listed = app.tool("exec", "--server", servers(c.node(2)), "printenv", "HOLDFAST_SERVER").stdout.strip()
        assert sorted(listed.split(",")) == servers(c).split(",") and listed.startswith(servers(c.node(2))), listed
        app.tool("exec", "--server", f"127.0.0.1:{port}", "--tls", "--cacert", "tls/ca.crt",
                 "--cert", "tls/client-app/client.crt", "--key", "tls/client-app/client.key",
                 "sh", "-c", 'cd /; sqlite3 "$0" "CREATE TABLE t(n)"', app.link, HOLDFAST_SQLITE_NODES="given")


def test_exec_names_the_cause():
    app = App()
    done = app.tool("exec", "--user", "nobody", "-a", "wrong", "--links", "", "echo", "started", status=1)
    assert "password" in done.stderr and not done.stdout
    nowhere = servers(Remote(free_ports(1)))
    done = app.tool("exec", "--server", nowhere, "--timeout", "50", "echo", "started")
    assert nowhere in done.stderr and done.stdout == "started\n"
    link(app.dir, "absent")
    assert "database absent" in app.tool("exec", "true").stderr
    os.remove(app.link)
    assert "database absent" in app.tool("exec", "true", status=1).stderr
    assert not app.tool("exec", "--no-check", "true").stderr and "app.db" not in app.files()


def test_exec_refuses_what_cannot_be_preloaded():
    app, true = App(), Path(shutil.which("true")).read_bytes()
    without_segments = true[:56] + struct.pack("H", 0) + true[58:]
    cases = [(app.write("static", without_segments, 0o755), "statically linked"),
             (app.write("foreign", true[:18] + struct.pack("H", 22) + true[20:], 0o755), "another architecture"),
             (app.write("alpine", true.replace(b"ld-linux", b"ld-musl-"), 0o755), "musl"),
             (app.write("script", "#! ./static -x\n", 0o755), "interpreter ./static is statically"),
             (app.write("nested", "#!/usr/bin/env -S A=1 script\n", 0o755), "interpreter ./static is statically")]
    if os.getuid() == 0 and not os.statvfs(app.dir).f_flag & os.ST_NOSUID and \
            "NoNewPrivs:\t1" not in Path("/proc/self/status").read_text():
        os.chown(app.dir / app.write("other", true), 65534, 65534)
        cases.append((app.write("other", true, 0o4755), "setuid"))
    for path, cause in cases:
        assert cause in app.tool("exec", path, status=126, PATH=f".:{os.environ['PATH']}").stderr, path
    app.tool("exec", app.write("loop", "#!./loop\n", 0o755), status=126)
    app.tool("exec", app.write("good", "#!/usr/bin/env sh\n", 0o755))


def test_exec_warns_of_a_program_with_its_own_sqlite():
    """A program with the bytes of the system's library appended stands for one that was linked with them."""
    app, echo = App(), Path(shutil.which("echo")).read_bytes()
    sqlite = Path(output("sh", "-c", "ldd $(command -v sqlite3) | grep -o '/.*libsqlite3[.so0]*'").strip()).read_bytes()
    own, script = app.write("own", echo + sqlite, 0o755), app.write("script", "#!./own\n", 0o755)
    static = echo[:56] + struct.pack("H", 0) + echo[58:]
    for words in [own], [script], ["env", "A=1", own], ["nice", "-n", "1", "timeout", "100", script]:
        done = app.tool("exec", *words, "started")
        assert "warning: ./own has its own copy" in done.stderr and "libsqlite3" in done.stderr, done
        assert done.stdout.endswith("started\n"), done
    assert "-tags libsqlite3" in app.tool("exec", app.write("static", static + sqlite, 0o755), status=126).stderr
    for words in (["--no-check", own], ["sh", "-c", ":", own], ["env", "echo", own], ["env"], [PYTHON, "-c", ""],
                  ["sqlite3", "app.db", "SELECT 1"], [HOLDFAST, "--version"],
                  [app.write("recognizes", echo + b"SQLite format 3\0", 0o755)],
                  [app.write("loads", echo + sqlite + b"libholdfast-sqlite", 0o755)],
                  [app.write("node", echo + sqlite + b"%s is not allowed in NODE_OPTIONS", 0o755)]):
        assert not app.tool("exec", *words).stderr, words


def test_exec_adds_its_script_to_the_options_of_node():
    app = App()
    tool = shutil.copy(HOLDFAST, app.dir)
    shutil.copy(LIBRARY, app.dir)
    words = "exec", "printenv", "NODE_OPTIONS"
    assert app.tool(*words, program=tool, NODE_OPTIONS="--mine").stdout == "--mine\n"
    script = shutil.copy(Path(LIBRARY).with_name("holdfast-sqlite.cjs"), app.dir)
    assert app.tool(*words, program=tool, NODE_OPTIONS="--mine").stdout == f'--require "{script}" --mine\n'


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
