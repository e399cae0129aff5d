#!/usr/bin/env python3
"""Unchanged Node.js programs under `holdfast exec`, with better-sqlite3 and node:sqlite.
Run: HOLDFASTD=build/holdfastd tests/clients/test_exec_node.py [a driver, or part of a test's name ...]"""
import dataclasses
import functools
import pathlib
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cluster"))
from extension import LIBRARY, environment, link, sanitizers  # noqa: E402
from harness import HOLDFAST, PATIENCE, SUITE, Cluster, run_tests  # noqa: E402

SCRIPT = pathlib.Path(LIBRARY).with_name("holdfast-sqlite.cjs")
INSERT = """const insert = (item) =>
    new Database('app.db', { timeout: 30000 }).prepare('INSERT INTO t VALUES (?)').run(item);"""


@dataclasses.dataclass(frozen=True)
class Driver:
    name: str
    modules: str
    required: str = "const Database = require('better-sqlite3');"
    imported: str = "import Database from 'better-sqlite3';"


DRIVERS = [
    Driver("better_sqlite3_12", "node"),
    Driver("better_sqlite3_13", "node-current"),
    Driver("node_sqlite", "node-current", "const Database = require('node:sqlite').DatabaseSync;",
           "import { DatabaseSync as Database } from 'node:sqlite';"),
]


@functools.cache
def cluster():
    return SUITE.enter_context(Cluster(1))


class App:
    def __init__(self, driver):
        self.driver = driver
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="app", dir=cluster().dir)).resolve()
        (self.dir / "node_modules").symlink_to(HERE / "extension" / driver.modules / "node_modules")
        cluster().node(1).call("SQL.DATABASE", "CREATE", self.dir.name)
        cluster().node(1).call("SQL.EXEC", "DATABASE", self.dir.name, "CREATE TABLE t(item)")
        link(self.dir, self.dir.name, "app.db")

    def write(self, name, source):
        """The file can call insert()."""
        head = self.driver.imported if name.endswith(".mjs") else self.driver.required
        (self.dir / name).write_text(f"{head}\n{INSERT}\n{source}")
        return name

    def run(self, *words, tool=HOLDFAST, preloads=True, status=0, **variables):
        """Some builds of Node.js share their SQLite. Without preloading, they behave like those that contain it."""
        before = [] if preloads else ["env", "LD_PRELOAD=" + ":".join(sanitizers())]
        done = subprocess.run([tool, "exec", "--", *before, "node", *words], cwd=self.dir, text=True,
                              env=environment(cluster(), preload=False, HOLDFAST_LINKS=None, **variables),
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=4 * PATIENCE)
        assert done.returncode == status and (status != 0 or "holdfast" not in done.stderr), done
        return done

    def stored(self):
        found = cluster().node(1).call("SQL.QUERY", "DATABASE", self.dir.name, "SELECT item FROM t ORDER BY 1")[3]
        return [item.decode() for item, in found]

    def install(self, folder, *files):
        """Returns the path of the tool."""
        (self.dir / folder).mkdir()
        return [shutil.copy(path, self.dir / folder) for path in (HOLDFAST, *files)][0]


def each_kind_of_module(app):
    for preloads in True, False:
        for name in "a.cjs", "a.mjs":
            app.run(app.write(name, f"insert('{name}');"), preloads=preloads)
    assert app.stored() == ["a.cjs", "a.cjs", "a.mjs", "a.mjs"]


def each_worker_and_child(app):
    """The main thread does not load the driver, so the end of a worker unloads an addon and its SQLite."""
    app.write("task.mjs", "insert(process.argv[2]);")
    (app.dir / "main.mjs").write_text("""
        import { fork } from 'node:child_process';
        import { once } from 'node:events';
        import { Worker } from 'node:worker_threads';
        const work = (item) => once(new Worker('./task.mjs', { argv: [item] }), 'exit');
        for (const item of 'abc') await work(item);
        await Promise.all([...'defg'].map(work));
        await once(fork('task.mjs', ['h']), 'exit');""")
    for preloads in True, False:
        app.run("main.mjs", preloads=preloads)
    assert app.stored() == sorted(2 * "abcdefgh")


def each_option_of_the_user_is_kept(app):
    app.write("first.cjs", "insert(process.title);")
    app.run("-e", "", preloads=False, NODE_OPTIONS="--title=mine --require ./first.cjs")
    assert app.stored() == ["mine"]


def each_option_of_an_env_file_is_kept(app):
    app.write("first.cjs", "insert(process.title);")
    (app.dir / "a.env").write_text("NODE_OPTIONS=--title=replaced\n")
    (app.dir / "b.env").write_text('NODE_OPTIONS="--title=file --require ./first.cjs"\n')
    words = "--env-file=a.env", "--env-file", "b.env", "--env-file-if-exists=absent"
    assert app.run(*words, "-p", "process.argv[1]", "--", "-x", preloads=False).stdout == "-x\n"
    assert app.stored() == ["file"]
    assert app.run(*words[:3], "-p", "process.title", NODE_OPTIONS="--title=mine").stdout == "mine\n"
    (app.dir / "child.cjs").write_text("process.exitCode = 3;")
    done = app.run("-e", "child_process.fork('child.cjs', { execArgv: ['--env-file=b.env'] })"
                   ".on('exit', process.exit)", status=3)
    assert "ignores the NODE_OPTIONS of --env-file" in done.stderr, done


def each_preload_reaches_the_workers_of_next(app):
    """Next.js keeps one value for each option. Other programs find their preloads in the variable."""
    app.write("an agent.cjs", "if (process.argv[1].endsWith('worker.cjs')) insert(process.title);")
    (app.dir / "worker.cjs").write_text("")
    for name in "next", "other":
        (app.dir / name).write_text("""
            console.log(process.env.NODE_OPTIONS.match(/--require/g).length);
            require('node:child_process').fork('worker.cjs');""")
    for name, count in ("next", 1), ("other", 2):
        done = app.run(name, preloads=False, NODE_OPTIONS=f'--require "./an agent.cjs" --title={name}')
        assert done.stdout == f"{count}\n", done
    assert app.stored() == ["next", "other"]


def each_path_of_the_installation(app):
    (app.dir / "package.json").write_text('{"type": "module"}')
    folders = ["a b", 'a"b', "a\\b", "it's \"a\\\" $b\\"]
    for folder in folders:
        app.run(app.write("a.cjs", "insert(process.argv[2]);"), folder, tool=app.install(folder, LIBRARY, SCRIPT),
                preloads=False)
    assert app.stored() == sorted(folders)


def each_local_file_stays_local(app):
    """The options of the first connection must not affect the one that loads the extension."""
    app.run(app.write("a.cjs", "new Database('local.db').exec('CREATE TABLE t(n); INSERT INTO t VALUES (7)');"))
    assert (app.dir / "local.db").read_bytes().startswith(b"SQLite format 3")
    only = "readOnly: true" if app.driver.name == "node_sqlite" else "readonly: true, verbose: console.log"
    done = app.run(app.write("b.cjs", f"""
        const db = new Database('local.db', {{ {only} }});
        console.log(db.prepare('SELECT n FROM t').get().n, db.constructor === Database);
        insert('a');"""), preloads=False)
    assert done.stdout.removeprefix("SELECT n FROM t\n") == "7 true\n" and app.stored() == ["a"], done


def each_program_without_sqlite_is_undisturbed(app):
    done = app.run("-e", "process.emitWarning('mine'); console.log(process.execArgv.length)")
    assert done.stdout == "2\n" and done.stderr.count("Warning: ") == 1 and "mine" in done.stderr, done
    done = app.run("-p", "7", tool=app.install("earlier", LIBRARY))
    assert (done.stdout, done.stderr) == ("7\n", ""), done
    restrict = "--permission" if "--permission" in app.run("--help").stdout.split() else "--experimental-permission"
    assert app.run(restrict, "-p", "7").stdout == app.run("-p", "7", NODE_OPTIONS=restrict).stdout == "7\n"


def each_returned_row_is_stored(app):
    """R875. The SQLite of better-sqlite3 cannot commit early, so it needs the script."""
    name = app.write("a.cjs", """
        if (process.argv[2]) new Database(':memory:').loadExtension(process.argv[2]).close();
        const db = new Database('app.db'), write = db.prepare('INSERT INTO t VALUES (?) RETURNING item');
        for (const row of write.iterate('a')) {
            console.log(row.item, new Database('app.db').prepare('SELECT count(*) AS n FROM t').get().n);
            break;
        }
        console.log(write.get('b').item);""")
    assert app.run(name).stdout == "a 1\nb\n" and app.stored() == ["a", "b"]
    if app.driver.name != "node_sqlite":
        done = app.run(name, LIBRARY, status=1, tool=app.install("earlier", LIBRARY))
        assert "use RETURNING only in a transaction" in done.stderr and app.stored() == ["a", "b"], done


def better_sqlite3_names_a_library_that_does_not_load(app):
    app.install("broken", SCRIPT)
    done = app.run(app.write("a.cjs", "new Database('local.db').exec('CREATE TABLE t(n)'); insert('a');"), status=1,
                   preloads=False, tool=app.install("earlier", LIBRARY),
                   NODE_OPTIONS=f"--require ./broken/{SCRIPT.name}")
    assert "cannot load the extension" in done.stderr and "file is not a database" in done.stderr, done
    assert (app.dir / "local.db").exists()


def case(driver, name, check):
    def test():
        check(App(driver))
    test.__name__ = f"test_{driver.name}_{name.removeprefix('each_').removeprefix('better_sqlite3_')}"
    return test


if __name__ == "__main__":
    run_tests([case(driver, name, check) for driver in DRIVERS for name, check in list(globals().items())
               if name.startswith("each_") or name.startswith("better_") and driver.name.startswith("better_")])
