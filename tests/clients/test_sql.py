#!/usr/bin/env python3
"""@libsql/client, Drizzle, Kysely and Prisma, unmodified, on three nodes and through the death of the leader; the
commands of Prisma and Drizzle that push a schema; libSQL's Rust core through each kind of failure; and further drivers.
Needs node and (once) `npm ci --ignore-scripts` in the folder sql.
Run: HOLDFASTD=build/holdfastd tests/clients/test_sql.py"""
import contextlib
import functools
import json
import os
import re
import select
import subprocess
import sys
import threading

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
import in_tenant  # noqa: E402
from harness import CLEAN, Cluster, PATIENCE, run_tests, wait_for  # noqa: E402
from hrana_wire import ENDLESS, Stream, refusal  # noqa: E402
from relay import Relay  # noqa: E402
from releases import level  # noqa: E402
from shards import SLOTS, Sharded  # noqa: E402
from tenants import create, info, name_with_slot, password_of  # noqa: E402

FOLDER = os.path.join(HERE, "sql")
# With these variables Prisma neither downloads an engine nor reports its use.
OFFLINE = {**CLEAN, "PRISMA_SCHEMA_ENGINE_BINARY": "/bin/false", "PRISMA_QUERY_ENGINE_LIBRARY": "/bin/false",
           "CHECKPOINT_DISABLE": "1"}


@functools.cache
def generate_prisma_client():
    subprocess.run(["node", "node_modules/prisma/build/index.js", "generate"], cwd=FOLDER, check=True,
                   stdout=subprocess.DEVNULL, env=OFFLINE)


def test_the_stock_clients_through_a_killed_leader():
    generate_prisma_client()
    with Cluster(3).with_sql() as c:
        with subprocess.Popen(["node", "main.js", *(str(n.sql_port) for n in c.nodes)], stdout=subprocess.PIPE,
                              text=True, cwd=FOLDER, env=CLEAN) as program:
            watchdog = threading.Timer(PATIENCE * 4, program.kill)
            watchdog.start()
            try:
                assert program.stdout.readline() == "READY\n"
                killed = c.leader()
                killed.kill()
                summary = program.stdout.read()
                assert program.wait() == 0, summary
            finally:
                watchdog.cancel()
                program.kill()
        print("     " + summary.strip())
        killed.start()
        c.settle()
        c.same_digest()


def test_drizzle_in_two_tenants_through_a_split():
    with Sharded(1, 1, room=1).with_sql() as c:
        node = c.settle()
        names = name_with_slot(range(SLOTS // 2)), name_with_slot(range(SLOTS // 2, SLOTS))
        for name in names:
            create(node, name)
        learner = c.add_idle("a")
        c.assign([learner], 0)
        words = [f"http://127.0.0.1:{node.sql_port}", *(f"{name}:{password_of(name)}" for name in names)]
        with subprocess.Popen(["node", "realms.js", *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                              cwd=FOLDER, env=CLEAN) as program:
            try:
                assert select.select([program.stdout], [], [], PATIENCE * 4)[0]
                assert program.stdout.readline() == "READY\n"
                c.retry("HF.SHARD", "SPLIT", 0, f"{SLOTS // 2}-{SLOTS - 1}", learner.name)
                c.settle_shards(2)
                summary = program.communicate(timeout=PATIENCE * 4)[0]
                assert program.returncode == 0, summary
            finally:
                program.kill()
        print("     " + summary.strip())
        assert [info(node, name)["shard"] for name in names] == [0, 1]
        assert node.call("SQL.QUERY", "SELECT * FROM sqlite_schema")[3] == []


def test_prisma_and_kysely_with_deferred_transactions():
    generate_prisma_client()
    with Cluster(2, ["--sql-begin", "deferred"]).with_sql() as c:
        wait_for("the feature level", lambda: all(level(node) >= 6 for node in c.nodes))
        subprocess.run(["node", "deferred.js", *(str(n.sql_port) for n in c.nodes)], cwd=FOLDER, env=CLEAN, check=True,
                       timeout=PATIENCE * 4)
        assert int(c.leader().info("sql")["sql_conflicts_total"]) >= 1


def test_a_push_that_rebuilds_a_table_keeps_the_rows_that_refer_to_it():
    with Cluster(2).with_sql() as c:
        node = c.followers()[0]
        url = f"http://127.0.0.1:{node.sql_port}"
        for program, *words in (["prisma-6/build/index.js", "db", "push", "--skip-generate"],
                                ["drizzle-kit/bin.cjs", "push", "--dialect=sqlite", "--schema=drizzle.js",
                                 f"--url={url}"]):
            for statement in ("CREATE TABLE users(id INTEGER PRIMARY KEY NOT NULL, name TEXT NOT NULL DEFAULT 'old')",
                              "CREATE TABLE posts(id INTEGER PRIMARY KEY NOT NULL, author INTEGER NOT NULL, "
                              "FOREIGN KEY (author) REFERENCES users(id) ON DELETE CASCADE)",
                              "CREATE TRIGGER capture AFTER INSERT ON users BEGIN SELECT 1; END",
                              "INSERT INTO users VALUES (1, 'ada')", "INSERT INTO posts VALUES (1, 1), (2, 1)"):
                node.call("SQL.EXEC", statement)
            push = subprocess.run(["node", os.path.join(FOLDER, "node_modules", program), *words], text=True,
                                  cwd=os.path.join(FOLDER, "push"), env={**OFFLINE, "DATABASE_URL": url},
                                  stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE * 4, check=False)
            assert push.returncode == 0, push
            assert node.call("SQL.EXEC", "INSERT INTO users(id) VALUES (2) RETURNING name")[3] == [[b"new"]], push
            assert node.call("SQL.QUERY", "SELECT * FROM posts")[3] == [[1, 1], [2, 1]], push
            assert node.call("SQL.DATABASE", "DISMISS", "default", "capture") == 1, "the lost trigger has a notice"
            node.call("SQL.EXEC", "DELETE FROM users")
            assert node.call("SQL.QUERY", "SELECT * FROM posts")[3] == []
            node.call("SQL.EXEC", "DROP TABLE users")
            node.call("SQL.EXEC", "DROP TABLE posts")


class Native:
    """A connection of libSQL's Rust core, for use in `with`. See native.js."""

    def __init__(self, url):
        token = [f"{in_tenant.NAME}:{in_tenant.PASSWORD}"] if in_tenant.NAME else []  # an empty one means `default`
        self.program = subprocess.Popen(["node", "native.js", url, *token], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True, bufsize=1, cwd=FOLDER, env=CLEAN)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with self.program:
            self.program.kill()

    def send(self, method, sql=""):
        self.program.stdin.write(json.dumps([method, sql]) + "\n")

    def receive(self):
        """Returns the rows, or the text of the error."""
        assert select.select([self.program.stdout], [], [], PATIENCE * 2)[0], "the driver does not answer"
        reply = json.loads(self.program.stdout.readline())
        return reply["result"] if "result" in reply else reply["error"]

    def call(self, method, sql=""):
        self.send(method, sql)
        return self.receive()

    def begin(self, cursor_sql="INSERT INTO t VALUES ('lost') RETURNING x"):
        """Opens a transaction that has written, and prepares the statement for a cursor."""
        for request in (("exec", "BEGIN"), ("exec", "INSERT INTO t VALUES ('lost')"), ("prepare", cursor_sql)):
            reply = self.call(*request)
            assert reply == [], reply

    def assert_fails(self, code):
        for error in (self.call("all"), self.call("run")):
            assert code in error and "status=" not in error, error

    def assert_aborted_until_rollback(self):
        self.assert_fails("TRANSACTION_ABORTED")
        assert "until ROLLBACK" in self.call("exec", "INSERT INTO t VALUES ('lost')")  # this method drops the code
        assert self.call("exec", "ROLLBACK") == []
        assert self.call("exec", "BEGIN; INSERT INTO t VALUES ('kept'); COMMIT") == []
        assert self.call("prepare", "SELECT DISTINCT x FROM t") == [] and self.call("all") == [["kept"]]


class LossyRelay(Relay):
    """Also keeps the client from reusing connections, which the test would close under its next request."""
    loses_replies = False

    def forward(self, conn, is_reply, data):
        if is_reply and self.loses_replies:
            return b""
        return data.replace(b" 200 OK\r\n", b" 200 OK\r\nConnection: close\r\n")


def test_the_rust_core_through_each_kind_of_failure():
    def wait_for_writer():
        wait_for("the statement to run", lambda: leader.counter("sql_write_queue") == 1)

    def kill(*members):
        """Allows elections again, which are otherwise prevented because they would end a transaction."""
        node.call("CONFIG", "SET", "election-timeout", 600)
        c.settle()
        for member in members:
            member.kill()

    def recover():
        for member in c.nodes:
            if not member.alive():
                member.start()
        c.settle()
        c.prevent_elections()
        if c.leader() is node:
            node.call("HF.TRANSFER")
            wait_for("another leader", lambda: c.leader() is not node)
        return c.settle()

    endless = f"INSERT INTO t {ENDLESS} RETURNING x"
    with contextlib.ExitStack() as stack:
        c = stack.enter_context(Cluster(3, extra=["--no-leader-disconnect", "0"]).with_sql())
        node = c.prevent_elections().followers()[0]
        node.call("CONFIG", "SET", "sql-idle-timeout", "60000")
        node.call("SQL.EXEC", "CREATE TABLE t(x)")
        relay = stack.enter_context(LossyRelay(node.sql_port))
        db = stack.enter_context(Native(f"http://{relay.address}"))

        # The driver closes its stream after a statement that was prepared before BEGIN.
        assert db.call("prepare", "INSERT INTO t VALUES ('lost')") == [] and db.call("exec", "BEGIN") == []
        assert "prepare statements after BEGIN" in db.call("run")
        db.assert_aborted_until_rollback()

        # The node drops the session of a transaction in the same way after a long pause.
        db.begin()
        node.call("CLIENT", "KILL", "USER", "default")
        db.assert_aborted_until_rollback()

        db.begin()
        node.kill()
        node.extra += ["--no-leader-timeout", "1500"]
        assert "Http(" in db.call("exec", "INSERT INTO t VALUES ('lost')")
        leader = recover()
        db.assert_aborted_until_rollback()

        # A change of the leader between two statements.
        db.begin()
        kill(leader)
        leader = recover()
        db.assert_aborted_until_rollback()

        # A change of the leader during a statement.
        db.begin(endless)
        db.send("all")
        wait_for_writer()
        kill(leader)
        assert 'code: "TRANSACTION_ABORTED"' in db.receive()
        leader = recover()
        db.assert_aborted_until_rollback()

        # An unknown outcome: in a cursor, in a pipeline, and in a request without a stream.
        db.begin(endless)
        db.send("all")
        wait_for_writer()
        node.call("CLIENT", "KILL", "USER", "default")
        assert 'code: "UNKNOWN"' in db.receive()
        db.assert_aborted_until_rollback()
        db.begin()
        db.send("exec", endless)
        wait_for_writer()
        node.call("CLIENT", "KILL", "USER", "default")
        assert 'code: "UNKNOWN"' in db.receive()
        db.assert_aborted_until_rollback()
        s = Stream(node)
        s.http.request("POST", "/v1/execute", json.dumps({"stmt": {"sql": endless}}))
        wait_for_writer()
        node.call("CLIENT", "KILL", "USER", "default")
        assert refusal(s.body) == (500, "UNKNOWN")

        # The response to a statement is lost.
        db.begin()
        relay.loses_replies = True
        assert "Http(" in db.call("exec", "INSERT INTO t VALUES ('lost')")
        relay.loses_replies = False
        node.call("CONFIG", "SET", "sql-idle-timeout", "200")  # frees the writer
        wait_for("the end of the transaction", lambda: leader.counter("sql_write_transactions") == 0)
        node.call("CONFIG", "SET", "sql-idle-timeout", "60000")
        db.assert_aborted_until_rollback()

        db.begin()
        kill(*(other for other in c.nodes if other is not node))
        wait_for("the node to miss the leader", lambda: not node.is_ready())
        db.assert_fails("NOLEADER")
        assert Stream(node).fetch("/", {"statements": ["SELECT 1"]})[0] == 503
        recover()
        db.assert_aborted_until_rollback()


def test_drizzle_kit_changes_columns_with_alter_column():
    folder = os.path.join(FOLDER, "push")
    columns = "SELECT group_concat(type || \"notnull\" || ifnull(dflt_value, ''), ' ') FROM pragma_table_info('users')"
    for commands in ["push"], ["generate", "migrate"]:
        with Cluster(1).with_sql() as c:
            node = c.node(1)
            env = {**OFFLINE, "DATABASE_URL": f"http://127.0.0.1:{node.sql_port}",
                   "OUT": os.path.relpath(os.path.join(c.dir, "migrations"), folder)}

            def migrate(**variables):
                for command in commands:
                    done = subprocess.run(["node", "../node_modules/drizzle-kit/bin.cjs", command,
                                           "--config=turso.config.js"], text=True, cwd=folder, env={**env, **variables},
                                          stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE * 4,
                                          check=False)
                    assert done.returncode == 0, done
                return [node.call("SQL.QUERY", query)[3] for query in (
                    columns, "SELECT on_delete FROM pragma_foreign_key_list('posts')",
                    "SELECT name, role, age FROM users JOIN posts ON author = users.id", "PRAGMA integrity_check")]

            before = migrate()
            node.call("SQL.EXEC", "INSERT INTO users VALUES (1, 'ada', NULL, 36)")
            node.call("SQL.EXEC", "INSERT INTO posts VALUES (1, 1)")
            found = migrate(CHANGED="1")
            assert found == [[[b"INTEGER1 TEXT1'x' TEXT0'a;b' INTEGER0"]], [[b"CASCADE"]], [[b"ada", None, 36]],
                             [[b"ok"]]], found
            found = migrate()
            assert found == [before[0], [], [[b"ada", None, b"36"]], [[b"ok"]]], found


def test_each_driver_reaches_a_named_database_with_a_password():
    with Cluster(1).with_sql() as c:
        node = c.node(1)
        node.call("SQL.DATABASE", "CREATE", "acme")
        node.call("ACL", "SETUSER", "acme", "on", ">secret", "~{acme}:*", "+@read", "+@write")
        admin = node.conn()
        admin.call("ACL", "SETUSER", "default", "resetpass", ">admin")
        subprocess.run(["node", "tenant.js", f"http://127.0.0.1:{node.sql_port}/db/acme", "acme:secret"], cwd=FOLDER,
                       env=CLEAN, check=True, timeout=PATIENCE * 4)
        for table in ("client", "drizzle", "prisma", "native", "serverless", "knex", "typeorm"):
            assert admin.call("SQL.QUERY", "DATABASE", "acme", f"SELECT n FROM {table}")[3] == [[1]], table
        assert admin.call("SQL.QUERY", "DATABASE", "acme", "SELECT name FROM user")[3] == [[b"Ada"]]
        assert admin.call("SQL.QUERY", "SELECT name FROM sqlite_schema")[3] == []


def test_the_example_of_the_manual():
    with open(os.path.join(HERE, "..", "..", "docs", "use", "sql.md"), encoding="utf-8") as f:
        page = f.read()
    example, = re.findall(r"^```js\n(.*?)^```", page, re.M | re.S)
    assert "127.0.0.1:10379" in example
    with Cluster(1).with_sql() as c:
        node = c.node(1)
        for statement in re.findall(r'^\$ holdfast sql "(.*)"$', page[:page.index(example)], re.M):
            node.call("SQL.EXEC", statement)
        subprocess.run(["node", "--input-type=module"], input=example.replace("10379", str(node.sql_port)), text=True,
                       cwd=FOLDER, env=CLEAN, check=True, timeout=PATIENCE)
        assert [[b"ada", b"12.5"], [b"bob", b"7"]] in node.call("SQL.QUERY", "SELECT customer, total FROM orders")


if __name__ == "__main__":
    run_tests([test_the_stock_clients_through_a_killed_leader, test_prisma_and_kysely_with_deferred_transactions,
               test_a_push_that_rebuilds_a_table_keeps_the_rows_that_refer_to_it,
               test_drizzle_kit_changes_columns_with_alter_column, test_drizzle_in_two_tenants_through_a_split,
               test_the_rust_core_through_each_kind_of_failure,
               test_each_driver_reaches_a_named_database_with_a_password, test_the_example_of_the_manual])
