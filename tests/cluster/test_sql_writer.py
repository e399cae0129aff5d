#!/usr/bin/env python3
"""SQL writes on real processes: a leader's death under load, and statements that do not end.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_writer.py [part of a test's name ...]"""
import itertools
import json
import os
import threading
import urllib.request

from harness import PATIENCE, Cluster, ReplyError, run_tests, wait_for
from replies import error_of, rows

ENDLESS = "INSERT INTO t WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x FROM c) SELECT x, x FROM c WHERE x = 0"


class Inserts(threading.Thread):
    """Pipelines inserts, and records which were acknowledged and which were reported as not executed."""

    def __init__(self, node, first):
        super().__init__(daemon=True)
        self.conn, self.first = node.conn(), first
        self.done, self.refused, self.stops = set(), set(), False

    def run(self):
        for base in itertools.count(self.first, 8):
            if self.stops:
                return
            for n in range(base, base + 8):
                self.conn.send("SQL.EXEC", "INSERT INTO t VALUES (?, randomblob(300))", n)
            for n in range(base, base + 8):
                reply = self.conn.read()
                if not isinstance(reply, ReplyError):
                    self.done.add(n)
                elif not str(reply).startswith("UNKNOWN"):
                    self.refused.add(n)


def test_inserts_and_their_commands_survive_the_death_of_the_leader():
    with Cluster(3) as c:
        leader, followers = c.leader(), c.followers()
        leader.call("SQL.EXEC", "CREATE TABLE t(n INTEGER, filler)")
        leader.call("SQL.EXEC", "CREATE TRIGGER count AFTER INSERT ON t BEGIN "
                                "INSERT INTO hf_commands(words) VALUES (json_array('INCR', 'rows')); END")
        clients = [Inserts(followers[i % 2], i * 10**6) for i in range(4)]

        def wait_progress():
            goals = [len(client.done) + 50 for client in clients]
            wait_for("inserts", lambda: all(len(client.done) >= goal for client, goal in zip(clients, goals)))

        for client in clients:
            client.start()
        wait_progress()
        leader.kill()
        wait_progress()
        for client in clients:
            client.stops = True
            client.join()
        leader.start().wait_ready()
        numbers = [row[0] for row in rows(leader, "SELECT n FROM t ORDER BY rowid")]
        assert int(leader.call("GET", "rows")) == len(numbers) == len(set(numbers))
        for client in clients:
            own = [n for n in numbers if client.first <= n < client.first + 10**6]
            assert own == sorted(own) and client.done <= set(own) and not client.refused & set(own)
        assert rows(leader, "PRAGMA integrity_check") == [[b"ok"]]
        c.same_digest()


def test_an_endless_write_ends_with_its_client_and_does_not_delay_a_shutdown():
    with Cluster(3, extra=["--sql-statement-timeout", "3600000"]) as c:
        leader, follower = c.leader(), c.followers()[0]

        def begin_endless():
            conn = follower.conn()
            conn.send("SQL.EXEC", ENDLESS)
            wait_for("the statement", lambda: leader.counter("sql_write_queue") == 1)
            return conn

        leader.call("SQL.EXEC", "CREATE TABLE t(n, filler)")
        conn = begin_endless()
        assert follower.call("SET", "k", "v") == "OK" and rows(follower, "SELECT count(*) FROM t") == [[0]]
        conn.close()
        follower.call("SQL.EXEC", "INSERT INTO t VALUES (1, 1)")
        conn = begin_endless()
        assert leader.stop() == 0
        conn.close()
        follower.call("SQL.EXEC", "INSERT INTO t VALUES (2, 2)")
        assert rows(follower, "SELECT n FROM t") == [[1], [2]]


def test_a_timeout_in_a_transaction_on_a_virtual_table_ends_only_the_transaction():
    with Cluster(1).with_sql() as c:
        node = c.leader()
        node.call("SQL.EXEC", "CREATE VIRTUAL TABLE notes USING fts5(body)")
        node.call("SQL.EXEC", "CREATE TABLE files AS SELECT hex(randomblob(3000000)) AS body FROM json_each('[1, 2]')")
        node.call("CONFIG", "SET", "sql-statement-timeout", 500)
        slow = ("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "
                "SELECT max(length(body)) FROM n CROSS JOIN files")
        steps = [{"type": "execute", "stmt": {"sql": sql}}
                 for sql in ("BEGIN", "INSERT INTO notes VALUES ('lost')", slow)]
        request = urllib.request.Request(f"http://127.0.0.1:{node.sql_port}/v2/pipeline",
                                         json.dumps({"requests": steps + [{"type": "close"}]}).encode())
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE) as response:
            assert json.load(response)["results"][2]["error"]["code"] == "SQLITE_INTERRUPT"
        node.call("CONFIG", "SET", "sql-statement-timeout", 30000)
        node.call("SQL.EXEC", "INSERT INTO notes VALUES ('kept')")
        assert rows(node, "SELECT body FROM notes('lost OR kept')") == [[b"kept"]]


def test_one_call_of_a_function_obeys_the_timeout():
    like = "SELECT printf('%.*c', 30000000, 'a') LIKE '%' || printf('%.990c', 'a') || 'b'"  # about ten minutes
    newer = os.environ.get("NEWER_SQLITE")
    for env in [{}] + ([{"LD_LIBRARY_PATH": os.path.dirname(newer)}] if newer else []):
        c = Cluster(1)
        c.nodes[0].env = env
        with c:
            node = c.leader()
            conn = node.conn()
            conn.call("SQL.EXEC", "CREATE TABLE t(v TEXT PRIMARY KEY COLLATE NOCASE)")
            conn.call("CONFIG", "SET", "sql-statement-timeout", 500)
            assert "sql-statement-timeout" in error_of(conn, "SQL.QUERY", like)
            assert "sql-statement-timeout" in error_of(conn, "SQL.EXEC", "INSERT INTO t " + like)
            conn.call("CONFIG", "SET", "sql-statement-timeout", 30000)
            conn.call("SQL.EXEC", "INSERT INTO t VALUES ('abc')")
            assert rows(node, "SELECT v FROM t WHERE v LIKE 'A%'") == [[b"abc"]]
            assert rows(node, "EXPLAIN QUERY PLAN SELECT v FROM t WHERE v LIKE 'A%'")[0][3].startswith(b"SEARCH")
            assert node.stop() == 0


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
