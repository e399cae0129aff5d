#!/usr/bin/env python3
"""Frameworks and drivers on the SQLite extension, with the lines of docs/use/frameworks.md.
Run: HOLDFASTD=build/holdfastd tests/clients/test_extension.py [a framework, or part of a test's name ...]

An application is a copy of a folder in extension/. Each block of its section of the page is appended to the file that
the block's first line names. Its program orders each item of its input, and prints `ok`, `failed` or `unknown`. An
order reads the table, appends to the list `sold`, and inserts a row. An empty line is the item NULL."""
import contextlib
import dataclasses
import functools
import os
import pathlib
import re
import select
import shutil
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cluster"))
import manual  # noqa: E402
from extension import LIBRARY, environment, exports  # noqa: E402
from harness import CLEAN, PATIENCE, SUITE, Cluster, ReplyError, run_tests, wait_for  # noqa: E402
from relay import Tripwire  # noqa: E402

PAGE = (HERE.parents[1] / "docs/use/frameworks.md").read_text()
BUILD = os.path.dirname(LIBRARY)
MANAGE = "holdfast exec -- python3 manage.py"
ALEMBIC = "holdfast exec -- python3 -m alembic"
RAKE = "holdfast exec --links db -- rake"
ARTISAN = "holdfast exec --links database -- php artisan"
JAVA = "java -XX:TieredStopAtLevel=1 -cp .:/usr/share/java/sqlite-jdbc.jar Main"
NODE = "holdfast exec -- node main.js"


@dataclasses.dataclass(frozen=True)
class Framework:
    folder: str
    heading: str
    serve: str
    up: str
    down: str  # reverts the second migration
    build: str = ":"


FRAMEWORKS = [
    Framework("django", "Django", f"{MANAGE} serve", f"{MANAGE} migrate", f"{MANAGE} migrate shop 0001"),
    Framework("sqlalchemy", "SQLAlchemy", "holdfast exec -- python3 main.py", f"{ALEMBIC} upgrade head",
              f"{ALEMBIC} downgrade -1"),
    Framework("rails", "Rails", f"{RAKE} serve", f"{RAKE} db:migrate", f"{RAKE} db:rollback"),
    Framework("laravel", "Laravel", f"{ARTISAN} serve-orders", f"{ARTISAN} migrate",
              f"{ARTISAN} migrate:rollback --step=1"),
    Framework("jdbc", "JDBC", JAVA, f"{JAVA} up.sql", f"{JAVA} down.sql",
              "javac -J-XX:TieredStopAtLevel=1 -cp /usr/share/java/sqlite-jdbc.jar Main.java"),
    Framework("go", "Go", "./main", "./main up.sql", "./main down.sql",
              "GO111MODULE=off GOPATH=/usr/share/gocode go build -tags libsqlite3 main.go"),
    Framework("node", "better-sqlite3", NODE, f"{NODE} up.sql", f"{NODE} down.sql",
              f"ln -s '{HERE}/extension/node/node_modules' ."),
]


@functools.cache
def cluster():
    return SUITE.enter_context(Cluster(3))


def call(*words):
    return cluster().leader().call(*words)


def query(statement):
    return call("SQL.QUERY", "DATABASE", "shop", statement)[3]


def schema():
    return query("SELECT sql FROM sqlite_schema WHERE tbl_name = 'orders' ORDER BY name")


def sold():
    """The items, after a check that no update was lost and that the rows agree with the key."""
    rows = query("SELECT number, item FROM orders ORDER BY id")
    assert rows == [list(row) for row in enumerate(call("LRANGE", "sold", 0, -1), 1)], rows
    return [item.decode() for _, item in rows]


class Application:
    def __init__(self, framework, edit=str):
        self.framework, self.setup = framework, framework.up
        self.dir = pathlib.Path(SUITE.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-test-")))
        shutil.copytree(HERE / "extension" / framework.folder, self.dir, dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns("node_modules"))
        for script in HERE.glob("extension/*.sql"):
            shutil.copy(script, self.dir)
        section = PAGE.split(f"\n## {framework.heading}\n")[1].split("\n## ")[0]
        self.exported = dict(re.findall(r"(?m)^export (\w+)=(\w+)", edit(section)))
        for language, block in re.findall(r"(?s)```(\w+)\n(.*?)```", section):
            if language == "sh":
                self.setup = block
                continue
            path = self.dir / block.split()[1].rstrip(",")
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text((path.read_text() if path.exists() else "<?php\n" * (language == "php")) + edit(block))
        subprocess.run(framework.build, shell=True, cwd=self.dir, env=CLEAN, check=True)

    def options(self, where=None, **variables):
        # Debian's libraries need Debian's interpreters, but an addon needs the Node.js that has built it.
        debian = "" if self.framework.folder == "node" else "/usr/bin:"
        return {"cwd": self.dir, "text": True, "env": environment(
            where or cluster(), preload=False, HOLDFAST_LINKS=None, LD_LIBRARY_PATH=BUILD,
            PATH=f"{BUILD}:{debian}{CLEAN['PATH']}", **self.exported, **variables)}

    def run(self, script, fails=False):
        done = subprocess.run(["sh", "-ec", script], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=4 * PATIENCE, **self.options())
        assert (done.returncode != 0) == fails, f"{script}: status {done.returncode}\n{done.stdout}"
        return done.stdout

    @contextlib.contextmanager
    def process(self, where=None, **variables):
        """Yields a function that orders an item, and returns the program's line."""
        def order(item):
            print(item, file=program.stdin, flush=True)
            assert select.select([program.stdout], [], [], 4 * PATIENCE)[0], "the program does not reply"
            return program.stdout.readline().strip()

        with subprocess.Popen(f"exec {self.framework.serve}", shell=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              **self.options(where, **variables)) as program:
            try:
                yield order
                program.stdin.close()
                assert program.wait(PATIENCE) == 0
            finally:
                program.kill()


@functools.lru_cache(maxsize=1)
def installed(framework):
    with contextlib.suppress(ReplyError):
        call("SQL.DATABASE", "DROP", "shop")
    app = Application(framework)
    app.run(f"holdfast database create shop\n{app.setup}")
    return app


@contextlib.contextmanager
def relayed(app, **variables):
    with (Tripwire(cluster().followers()[0].port) as relay,
          app.process(relay, HOLDFAST_SQLITE_NODES="given", **variables) as order):
        expect(order("first"), "ok")
        yield relay, order


def expect(line, pattern):
    assert re.match(pattern, line), f"{line!r} instead of {pattern!r}"


def order_on_the_server():
    call("SQL.EXEC", "DATABASE", "shop", "INSERT INTO orders(number, item) SELECT count(*) + 1, 'other' FROM orders")
    call("RPUSH", "sold", "other")


def each_migrates_while_another_process_runs(app):
    with app.process() as order:
        expect(order("a"), "ok")
        latest = schema()
        app.run(app.framework.down)
        assert schema() != latest
        expect(order("b"), "ok")
        app.run(app.framework.up)
        expect(order(""), "failed.*NOT NULL")
        expect(order("c"), "ok")
    assert sold() == ["a", "b", "c"]
    assert query("PRAGMA integrity_check") == [[b"ok"]]


def each_reports_whether_a_failed_transaction_may_have_committed(app):
    with relayed(app, HOLDFAST_SQLITE_TIMEOUT=3000) as (relay, order):
        call("RENAME", "sold", "kept")
        call("SET", "sold", "no list")
        expect(order("refused"), "failed.*I/O error")
        call("RENAME", "kept", "sold")
        expect(order("a"), "ok")

        relay.arm("LOCK", instead_of_reply=relay.disconnect)
        expect(order("unsent"), "failed")
        relay.refuses = False
        expect(order("b"), "ok")

        relay.arm("COMMIT", instead_of_reply=relay.disconnect)
        expect(order("in doubt"), "unknown.*I/O error")
        relay.refuses = False
        expect(order(""), "failed.*NOT NULL")
        expect(order("c"), "ok")
        assert sold() == ["first", "a", "b", "in doubt", "c"]


def each_recovers_from_a_failed_read_in_a_transaction(app):
    """The server changes more pages than the reply to BEGIN carries, so the order must read some."""
    with relayed(app, HOLDFAST_SQLITE_TIMEOUT=3000) as (relay, order):
        call("SQL.EXEC", "DATABASE", "shop", "WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 200) "
             "INSERT INTO orders(number, item) SELECT 0, hex(randomblob(400)) FROM n")
        relay.arm("READ", before=relay.disconnect)
        expect(order("unread"), "failed")
        relay.refuses = False
        call("SQL.EXEC", "DATABASE", "shop", "DELETE FROM orders WHERE number = 0")
        expect(order(""), "failed.*NOT NULL")
        expect(order("a"), "ok")
        assert sold() == ["first", "a"]


def edited(app, edit):
    variant = Application(app.framework, edit)
    for link in app.dir.glob("**/shop.db"):
        shutil.copy(link, variant.dir / link.relative_to(app.dir))
    return variant


def check_missed_rollbacks(app):
    """R723. Only the order's INSERT reads the table `wide`."""
    def write(statement):
        call("SQL.EXEC", "DATABASE", "shop", statement)

    write("CREATE TABLE wide AS WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 900) "
          "SELECT i, randomblob(900) FROM n")
    write("CREATE TRIGGER scan AFTER INSERT ON orders WHEN new.item = 'unread' BEGIN SELECT sum(i) FROM wide; END")
    with relayed(app, HOLDFAST_SQLITE_TIMEOUT=3000) as (relay, order):
        relay.arm("READ", before=relay.disconnect)
        lines = [order("unread")]
        relay.refuses = False
        lines += [order(""), order("a")]
    write("DROP TRIGGER scan")
    write("DROP TABLE wide")
    with app.process() as order:
        call("RENAME", "sold", "kept")
        call("SET", "sold", "no list")
        lines.append(order("refused"))
        call("RENAME", "kept", "sold")
        lines += [order(""), order("b")]
    assert sold() == ["first", "a"] + ["b"] * (lines[-1] == "ok"), lines
    assert [line.split()[0] for line in lines[:-1]] == ["failed", "failed", "ok", "failed", "failed"], lines
    assert "cannot rollback" not in lines[0]


def rails_misses_no_rollback_without_the_initializer(app):
    check_missed_rollbacks(edited(app, lambda block: "" if block.startswith("# config/initializers") else block))


def laravel_misses_no_rollback_without_the_class(app):
    check_missed_rollbacks(edited(app, lambda block: "" if block.startswith("// bootstrap") else re.sub(
        r"(?s)DB::transaction.*?{(.*?)}\);",
        r"DB::beginTransaction(); try {\1 DB::commit(); } catch (Throwable $e) { DB::rollBack(); throw $e; }", block)))


def laravel_reports_an_unknown_outcome_in_fetch_all(app):
    """DB::select repeats its statement if the message of an error suggests a lost connection."""
    returning = edited(app, lambda block: re.sub(
        r"(?s)DB::transaction.*?}\);",
        "DB::select('INSERT INTO orders(number, item) VALUES (0, ?) RETURNING id', [$item]);", block))
    with relayed(returning, HOLDFAST_SQLITE_TIMEOUT=3000) as (relay, order):
        relay.arm("COMMIT", instead_of_reply=relay.disconnect)
        expect(order("in doubt"), "unknown.*I/O error")
        relay.refuses = False
        expect(order("a"), "ok")
    assert query("SELECT item FROM orders ORDER BY id") == [[b"first"], [b"in doubt"], [b"a"]]


def with_one_connection(block):
    return (block.replace("class Shop {", "class Shop { static Connection db;")
            .replace("try (Connection db = connect()) {", "if (db == null) db = connect(); try {")
            .replace("insert.execute();", "count.close(); insert.execute();")
            .replace("db.commit();", "db.commit(); } catch (SQLException e) { db.rollback(); throw e;"))


def jdbc_misses_no_rollback_on_a_reused_connection(app):
    check_missed_rollbacks(edited(app, with_one_connection))


def jdbc_commits_nothing_after_a_failed_begin(app):
    eager = edited(app, lambda block: with_one_connection(block).replace("&begin=", "&transaction_mode="))
    with relayed(eager, HOLDFAST_SQLITE_TIMEOUT=3000) as (relay, order):
        relay.disconnect()
        expect(order(""), "failed")
        relay.refuses = False
        expect(order("a"), "failed")
    assert sold() == ["first"]


def each_needs_its_setting_for_immediate_transactions(app):
    deferred = edited(app, lambda block: re.sub("(?i)immediate", "deferred", block))
    for variant, outcome in ((app, "ok"), (deferred, "failed.*database is locked")):
        with relayed(variant) as (relay, order):
            relay.arm("LOCK", before=order_on_the_server)
            expect(order("a"), outcome)
    assert sold() == ["first", "other", "a", "first", "other"]


def each_commits_once_in_two_processes_during_a_failover(app):
    placed, failures, is_done = {"a": [], "b": []}, [], threading.Event()

    def keep_ordering(name, order):
        while not is_done.is_set():
            item = f"{name}{len(placed[name])}"
            line = order(item)
            expect(line, "ok|failed")
            placed[name].append(item) if line == "ok" else failures.append(line)

    def wait_for_more():
        goals = {name: len(items) + 10 for name, items in placed.items()}
        wait_for("more orders", lambda: any(writer.done() for writer in writers) or
                 all(len(placed[name]) >= goal for name, goal in goals.items()))

    with relayed(app) as (relay, through_relay), app.process() as direct, ThreadPoolExecutor() as pool:
        expect(direct("second"), "ok")
        writers = [pool.submit(keep_ordering, *pair) for pair in zip(placed, (through_relay, direct))]
        try:
            wait_for_more()
            assert not failures, failures
            leader = cluster().leader()
            relay.to_port = cluster().followers()[0].port
            relay.arm("COMMIT", instead_of_reply=leader.kill)
            wait_for("the end of the leader", lambda: not leader.alive())
            wait_for_more()
        finally:
            is_done.set()
        for writer in writers:
            writer.result()
    assert sorted(sold()) == sorted(["first", "second", *placed["a"], *placed["b"]])


def check_resets(app, *commands):
    for command in commands:
        order_on_the_server()
        app.run(command)
        assert query("SELECT * FROM orders") == [], command


def check_lost_link(app, link, command, fails):
    """R733: the command or the next one reports the loss, and neither changes the database nor creates a local one."""
    order_on_the_server()
    rows, path = query("SELECT * FROM orders"), app.dir / link
    output = app.run(command, fails)
    if not fails:
        output = app.run(app.framework.up, fails=True)
    assert "holdfast database link" in output, output
    assert not path.exists() or path.read_bytes() == b""
    assert query("SELECT * FROM orders") == rows
    app.run(f"holdfast database link shop {link}")


def django_reset_and_test_commands(app):
    order_on_the_server()
    assert app.run(f"{MANAGE} dbshell 'SELECT item FROM orders'") == "other\n"
    for options in ("", "--settings linked_tests --keepdb"):
        assert "Ran 2 tests" in app.run(f"{MANAGE} test {options}")
    assert sold() == ["other"]
    check_lost_link(app, "shop.db", f"{MANAGE} test --settings linked_tests --no-input", fails=True)
    check_resets(app, f"{MANAGE} flush --no-input", f"{MANAGE} migrate shop zero; {MANAGE} migrate")


def sqlalchemy_reset_and_failed_migration(app):
    check_resets(app, f"{ALEMBIC} downgrade base; {ALEMBIC} upgrade +1")
    call("SQL.EXEC", "DATABASE", "shop", "INSERT INTO orders(item) VALUES (NULL)")
    before = query("SELECT sql FROM sqlite_schema")
    assert "NOT NULL" in app.run(app.framework.up, fails=True)
    assert query("SELECT sql FROM sqlite_schema") == before


def rails_reset_and_test_commands(app):
    order_on_the_server()
    app.run(f"{RAKE} db:prepare db:test:prepare")
    assert (app.dir / "tmp/test.sqlite3").read_bytes().startswith(b"SQLite") and sold() == ["other"]
    check_lost_link(app, "db/shop.db", f"{RAKE} db:drop", fails=False)
    check_lost_link(app, "db/shop.db", f"{RAKE} db:reset", fails=True)
    check_resets(app, f"{RAKE} db:schema:load", f"{RAKE} db:seed:replant")
    linked_tests = "RAILS_ENV=test DATABASE_URL=sqlite3:db/shop.db DISABLE_DATABASE_ENVIRONMENT_CHECK=1"
    check_lost_link(app, "db/shop.db", f"{linked_tests} {RAKE} db:test:prepare", fails=True)


def rails_threads_take_turns_and_survive_a_timeout(app):
    """The holder's transaction stays open until the other thread has waited, or has failed."""
    app.run("holdfast exec --links db -- ruby threads.rb")
    assert sold() == ["first", "waited", "second", "after"]
    bare = edited(app, lambda block: "" if block.startswith("# config/init") else block.replace("30000", "3600000"))
    assert "use a busy_handler" in bare.run("holdfast exec --links db -- ruby threads.rb", fails=True)


def go_context_ends_a_wait_in_an_outage(app):
    app.run(app.framework.build.replace("main.go", "-o canceled main.go cancel.go"))
    for word, line, n_rows in ("LOCK", "false context canceled", 0), ("COMMIT", "true disk I/O error", 1):
        with Tripwire(cluster().followers()[0].port) as relay:
            relay.arm(word, instead_of_reply=lambda: (relay.disconnect(), (app.dir / "cancel").touch()))
            output = subprocess.check_output("./canceled", timeout=PATIENCE, **app.options(
                relay, HOLDFAST_SQLITE_NODES="given", HOLDFAST_SQLITE_TIMEOUT=3600000))
        assert output.strip() == line and query("SELECT count(*) FROM orders") == [[n_rows]], output


def laravel_reset_commands(app):
    link, as_a_user = "database/shop.db", "setpriv --bounding-set=-dac_override " * (os.geteuid() == 0)
    check_resets(app, f"{ARTISAN} migrate:refresh", f"{ARTISAN} migrate:reset; {ARTISAN} migrate")
    check_lost_link(app, link, f"{as_a_user}{ARTISAN} migrate:fresh", fails=True)
    check_lost_link(app, link, f"{as_a_user}{ARTISAN} db:wipe", fails=False)


def check_throwing_function(app, command, name, source):
    """The script replaces `lower` with a function that throws for NULL, and inserts a row that is not NULL (R741)."""
    (app.dir / name).write_text(source)
    for statement in "CREATE TABLE names(a TEXT)", "CREATE INDEX low ON names(lower(a))":
        call("SQL.EXEC", "DATABASE", "shop", statement)
    output = app.run(f"{command} {name}")
    assert "throws an exception" in output and query("SELECT a FROM names") == [[b"after"]], output
    call("SQL.EXEC", "DATABASE", "shop", "DROP TABLE names")
    return output


def rails_function_that_throws_or_is_direct_only(app):
    assert "refused in this connection" in check_throwing_function(app, "holdfast exec --links db -- ruby", "f.rb", """
        require 'sqlite3'
        db, other = Array.new(2) { SQLite3::Database.new('db/shop.db') }
        db.define_function_with_flags('lower', 0x801) { |a| a.downcase(:ascii) }
        db.execute("INSERT INTO names VALUES ('thrown')") rescue nil
        other.execute('SELECT 1 FROM orders')
        other.define_function_with_flags('lower', 0x80801) { |a| exit!(1) }
        other.execute('DELETE FROM names') rescue nil
        other.execute('DROP INDEX low')
        Thread.new { db.execute("INSERT INTO names VALUES ('after')") }.join
        db.close""")


def node_function_that_throws(app):
    check_throwing_function(app, "holdfast exec -- node", "f.js", """
        import { db } from './orders.js';
        db.function('lower', { deterministic: true }, (a) => a.replace(/[A-Z]/g, (c) => c.toLowerCase()));
        try { db.exec("INSERT INTO names VALUES ('thrown')"); } catch {}
        db.exec("DROP INDEX low; INSERT INTO names VALUES ('after')");""")


def case(framework, name, check):
    def test():
        for node in cluster().nodes:
            node.alive() or node.start()
        cluster().settle()
        app = installed(framework)
        call("SQL.EXEC", "DATABASE", "shop", "DELETE FROM orders")
        call("DEL", "sold")
        check(app)
    test.__name__ = f"test_{framework.folder}_{name.partition('_')[2]}"
    return test


def test_the_page():
    manual.check("use/extension.md", before=f"ln -s '{LIBRARY}' build/; holdfast dev up; {exports()}", is_exact=True)


if __name__ == "__main__":
    run_tests([case(framework, name, check) for framework in FRAMEWORKS for name, check in list(globals().items())
               if name.startswith(("each_", f"{framework.folder}_"))] + [test_the_page])
