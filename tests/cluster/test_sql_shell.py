#!/usr/bin/env python3
"""`holdfast sql` on a cluster and on the tables of a backup, and the SQL tests of `holdfast bench`.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_shell.py [part of a test's name ...]"""
import contextlib
import json
import os
import re
import signal
import sqlite3
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import PATIENCE, Cluster, ReplyError, at, free_ports, run_tests, wait_for  # noqa: E402
from shells import CLEAN, TOOL, Terminal, tool  # noqa: E402

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"


def run_sql(node, *args, stdin=None):
    """The output of a run that must succeed."""
    code, out, err = tool("sql", *at(node), *args, stdin=stdin)
    assert (code, err) == (0, ""), (code, out, err)
    return out


def check_formats(node):
    query = "SELECT 1 AS n, 0.1 + 0.2 AS r, 1e20 AS e, NULL AS z, x'00ff' AS b, '=A1' AS f, '日本' || char(27, 10) AS t"
    assert json.loads(run_sql(node, "--json", query)) == [
        {"n": 1, "r": 0.1 + 0.2, "e": 1e20, "z": None, "b": {"hex": "00ff"}, "f": "=A1", "t": "日本\x1b\n"}]
    assert run_sql(node, "--csv", "--header", "SELECT -1 AS a, '=A1' AS b, 'x,\"' AS c") == 'a,b,c\n-1,"\'=A1","x,"""\n'
    assert run_sql(node, "--table", query).splitlines()[1:4:2] == [
        "| n | r                   | e       | z    | b       | f   | t          |",
        "| 1 | 0.30000000000000004 | 1.0e+20 | NULL | x'00ff' | =A1 | 日本\\x1b\\n |"]
    assert run_sql(node, ".mode json\nSELECT 1 WHERE 0;\n.mode list\n.head on\nSELECT 2.0 AS a") == "[]\na\n2.0\n"


def check_dump(node):
    """A dump of plain SQLite, in several batches, gives the same rows and schema."""
    db = sqlite3.connect(":memory:")
    db.executescript("""CREATE TABLE "a;b"(id INTEGER PRIMARY KEY AUTOINCREMENT, v); CREATE TABLE log(v);
        CREATE INDEX by_v ON "a;b"(v); CREATE VIEW few AS SELECT * FROM log;
        CREATE TRIGGER copy AFTER INSERT ON "a;b" BEGIN\n\tINSERT INTO log VALUES(';'); END""")
    values = ["it's;\n.quit\n-- x", "a\rb", None, 1.5, b"\x00;", *range(2500)]
    db.executemany('INSERT INTO "a;b"(v) VALUES(?)', [(v,) for v in values])
    run_sql(node, stdin=b"\xef\xbb\xbf" + "\r\n".join(db.iterdump()).encode())
    assert [r["v"] for r in json.loads(run_sql(node, "--json", 'SELECT v FROM "a;b" ORDER BY id'))] == [
        {"hex": v.hex()} if isinstance(v, bytes) else v for v in values]
    assert run_sql(node, ".tables") == "a;b\nfew\nlog\n" and run_sql(node, ".indexes A%") == "by_v\n"
    assert run_sql(node, ".schema a;b").endswith("BEGIN\n\tINSERT INTO log VALUES(';'); END;\n")
    assert run_sql(node, stdin="SELECT count(*)\r\nFROM log".encode("utf-8-sig")) == f"{len(values)}\n"


def check_saved_files(node, folder):
    script = """-- it's a comment
.headers off
CREATE TABLE saved(v); /* two;
lines */

CREATE TRIGGER twice AFTER INSERT ON saved BEGIN
    INSERT INTO saved VALUES('é');
END;
INSERT INTO saved VALUES('a');
SELECT hex(v) FROM saved;
DROP TABLE saved"""
    path, rows = os.path.join(folder, "saved as.sql"), "61\nC3A9\n"
    parts = ["\ufeff" + part for part in re.split(r"(?=CREATE TRIGGER)", script)]  # cat, without final newlines
    files = [script.encode(), (script + "; -- end").replace("\n", "\r").encode(),
             (script + ";\n.quit").replace("\n", "\r\n").encode("utf-8-sig"),
             (script + ";\n\x1a").replace("\n", "\r\n").encode(),
             (parts[0].rstrip() + parts[1]).encode()]
    for content in files:
        assert run_sql(node, stdin=content) == rows, content
    with open(path, "wb") as f:
        f.write(files[2])
    assert run_sql(node, stdin=f'.read "{path}"\r\n'.encode()) == rows
    assert run_sql(node, "\n".join(parts).replace("\n", "\r\n")) == rows
    code, _, err = tool("sql", *at(node), stdin=b"\xef\xbb\xbf\r\nSELECT 'a\r\nb';\r\n\r\nSELECT nothing_here")
    assert code == 1 and "line 5: no such column" in err, err


def check_time_limits(node):
    """The time of a whole request is limited only while another write waits."""
    assert node.call("CONFIG", "SET", "sql-transaction-timeout", 1) == "OK"
    assert node.call("CONFIG", "SET", "sql-statement-timeout", 50) == "OK"
    slow = f"INSERT INTO u {ENDLESS};"
    assert tool("sql", *at(node), ".bail off\n" + slow * 4)[2].count("exceeded sql-statement-timeout") == 4
    script = subprocess.Popen([TOOL, "sql", *at(node), ".bail off\n" + slow * 1000], env=CLEAN, text=True,
                              stderr=subprocess.PIPE)
    wait_for("the request", lambda: node.counter("sql_write_queue") == 1)
    with contextlib.suppress(ReplyError):  # it may itself exceed sql-statement-timeout
        node.call("SQL.EXEC", "DELETE FROM u")
    assert "the statement was canceled" in script.communicate(timeout=PATIENCE)[1]


def check_errors(node, folder):
    def fails(script, message):
        code, _, err = tool("sql", *at(node), stdin=script.encode())
        assert code == 1 and message in err and "\x1b" not in err, (script, code, err)
        return run_sql(node, "SELECT group_concat(n) FROM u; DELETE FROM u").strip()
    run_sql(node, "CREATE TABLE u(n INTEGER PRIMARY KEY)")
    twice = "INSERT INTO u VALUES(1);\n-- again\nINSERT INTO u\nVALUES(1); INSERT INTO u VALUES(2);\n"
    assert fails(twice, "line 3: UNIQUE constraint failed: u.n (SQLITE_CONSTRAINT) in: INSERT INTO u") == "1"
    assert fails(".bail off\n" + twice, "line 4: UNIQUE") == "1,2"
    assert fails("BEGIN;\n" + twice + "COMMIT;", "line 4: UNIQUE") == ""
    assert fails("BEGIN; INSERT INTO u VALUES(1);", "not committed") == ""
    assert fails("INSERT INTO u VALUES(1);\n\0\nINSERT INTO u VALUES(2);", "line 2 has a zero byte") == "1"
    code, _, err = tool("sql", *at(node), stdin=b"INSERT INTO u VALUES(1);\nDELETE FROM u\nWHERE n = 'caf\xe9';")
    assert code == 1 and "line 3 is not UTF-8" in err and run_sql(node, "DELETE FROM u RETURNING n") == "1\n", err
    assert fails('SELECT * FROM "\x1b[2J";', "no such table") == fails(".mode fancy", "usage: .mode") == ""
    path = os.path.join(folder, "itself.sql")
    with open(path, "w", encoding="ascii") as f:
        f.write(f"\n.read {path}\n")
    assert fails(f".read {path}", f"{path}, line 2: .read is nested too deeply") == ""
    assert tool("sql", *at(node), "missing.zst")[2].startswith("holdfast: cannot open missing.zst")
    assert tool("sql", *at(node), "--level", "fresh", "SELECT 1")[0] == 2
    assert tool("sql", "--server", f"127.0.0.1:{free_ports(1)}", "SELECT 1")[0] == 3


def check_terminal(node, home):
    t = Terminal(["sql", *at(node)], {"HOME": home})
    t.expect("sql> ")
    for line, shown in (("SELECT\t'a", "  '> "), ("b' AS x", "...> "), (";", "| a\\nb |"), ("BEGIN;", "sql(TX)> "),
                        ("INSERT INTO u VALUES(7);", "sql(TX)> "), ("SELECT 'discarded", "  '> ")):
        t.type(line + "\r")
        t.expect(shown)
    t.type("\x03")
    t.expect("sql(TX)> ")
    t.type("COMMIT; SELECT n * 6 FROM u;\r")
    t.expect("42 |")
    t.expect("sql> ")
    t.type(f"BEGIN; DELETE FROM u; SELECT 6 * 9; {ENDLESS};\r")
    t.expect("54 |")
    t.type("\x03")
    t.expect("interrupted")
    t.type("ROLLBACK; SELECT n * 7 FROM u;\r")
    t.expect("49 |")
    t.type(".q\r")
    assert t.end() == 0
    t = Terminal(["sql", *at(node)], {"HOME": home})
    t.expect("sql> ")
    t.type("\x10\r")  # the previous line is .q
    assert t.end() == 0


def check_backup(node, folder):
    path = os.path.join(folder, "b.zst")
    run_sql(node, "CREATE TABLE keys(name); INSERT INTO keys VALUES('k'); CREATE VIRTUAL TABLE notes USING fts5(body);"
            "INSERT INTO notes VALUES('red fox')")
    node.call("SET", "k", "v")
    assert tool("backup", *at(node), "--quiet", "--out", path)[0] == 0
    assert tool("sql", path, "--quiet", "SELECT value FROM tables.keys JOIN strings ON key = name;"
                "SELECT type FROM keys; SELECT count(*) FROM \"a;b\"; SELECT * FROM notes('fox');"
                "PRAGMA tables.integrity_check") == (0, "v\nstring\n2505\nred fox\nok\n", "")
    assert "only read-only statements" in tool("sql", path, "--quiet", "DELETE FROM log")[2]
    assert "CALL needs a cluster" in tool("sql", path, "--quiet", "CALL f()")[2]


def check_bench(node):
    for way in (), ("--hrana",), ("--hrana", "--level", "bounded 5000", "-P", "2"):
        code, out, err = tool("bench", *at(node), "--json", "-t", "sql", "-n", "20", "-c", "2", "-r", "50", *way)
        assert code == 0 and [json.loads(line)["ok"] for line in out.splitlines()] == [20] * 3, (out, err)
    assert run_sql(node, "SELECT count(*), min(length(data)) FROM bench_inserts;"
                   "SELECT count(*), max(data GLOB '*[g-z]*') FROM bench_rows") == "60|100\n50|1\n"
    code, out, _ = tool("bench", *at(node), "--hrana", "-n", "3", "-c", "1", "SQL.QUERY", 'SELECT * FROM "no{n}"')
    assert code == 1 and "3 errors SQLITE_ERROR, the first: SQLITE_ERROR no such table: no000" in out, out
    assert tool("bench", *at(node), "--hrana", "-t", "get")[0] == 2


def test_scripts_terminal_backup_and_benchmark():
    with Cluster(1, ["--sql-idle-timeout", "60000"]).with_sql() as c:
        node = c.node(1)
        check_formats(node)
        check_dump(node)
        check_saved_files(node, c.dir)
        check_errors(node, c.dir)
        check_terminal(node, c.dir)
        check_backup(node, c.dir)
        check_bench(node)
        check_time_limits(node)


class Script:
    """The tool, with statements that arrive one by one."""

    def __init__(self, node):
        self.proc = subprocess.Popen([TOOL, "sql", *at(node)], env=CLEAN, text=True, bufsize=1, stdin=subprocess.PIPE,
                                     stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.run("")

    def run(self, statements):
        self.proc.stdin.write(statements + "SELECT 'done';\n")
        assert self.proc.stdout.readline() == "done\n", self.end()

    def end(self, statements=""):
        err = self.proc.communicate(statements, PATIENCE)[1]
        return self.proc.returncode, err


def has_unread_input(node):
    with open("/proc/net/tcp", encoding="ascii") as f:
        rows = [line.split() for line in f]
    return sum(r[1].endswith(f":{node.port:04X}") and r[3] == "01" and not r[4].endswith(":00000000") for r in rows)


def test_a_failover_is_survived_or_reported():
    with Cluster(3, ["--sql-idle-timeout", "60000"]) as c:
        leader, other = c.leader(), c.followers()[0]
        wait_for("all client addresses", lambda: all(m["client-address"] for m in leader.member_rows()))
        idle, reading, writing, canceled, holding = (Script(leader) for _ in range(5))
        idle.run("CREATE TABLE t(v);")
        holding.run("BEGIN; INSERT INTO t VALUES('lost');")
        leader.pause()
        wait_for("the pause", leader.is_paused)
        reading.proc.stdin.write("SELECT count(*) FROM t;\n")
        writing.proc.stdin.write("INSERT INTO t VALUES('unknown');\n")
        canceled.proc.stdin.write("INSERT INTO t VALUES('canceled');\n")
        wait_for("the requests", lambda: has_unread_input(leader) == 3)
        canceled.proc.send_signal(signal.SIGINT)
        assert canceled.end() == (4, "holdfast: line 2: interrupted; the statement may or may not have taken effect\n")
        leader.kill()
        code, err = writing.end("INSERT INTO t VALUES('after a gap');")
        assert code == 4 and "line 2: no answer from" in err and "may or may not have taken effect" in err, err
        assert reading.proc.stdout.readline() == "0\n" and reading.end()[0] == 0
        code, err = holding.end(".bail off\nINSERT INTO t VALUES('half'); COMMIT;")
        assert code == 1 and "TRANSACTION_ABORTED" in err, err
        code, err = idle.end("INSERT INTO t VALUES('kept');")
        assert code == 0 and "now connected to" in err, err
        assert run_sql(other, "SELECT * FROM t") == "kept\n"


if __name__ == "__main__":
    # A background job inherits an ignored SIGINT, and the shell would then ignore it too.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    run_tests([f for name, f in sorted(globals().items()) if name.startswith("test_") and callable(f)])
