#!/usr/bin/env python3
"""Text that Holdfast reads from files as people save them, and text that it writes for spreadsheets and logs.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_text_files.py [part of a test's name ...]"""
import csv
import io
import json
import os
import re
import subprocess
import tempfile

from harness import HOLDFAST, HOLDFASTD, PATIENCE, Cluster, at, run_tests, tool, wait_for
from replies import outcome
from tool_runs import succeed

SECRET = "of-all-nodes-and-nobody-else"


def forms(text):
    return {"CR": text.replace("\n", "\r").encode(), "CRLF": text.replace("\n", "\r\n").encode("utf-8-sig"),
            "blank lines": ("\n" + text.replace("\n", " \n\n")).encode()}


def write(folder, name, data):
    with open(os.path.join(folder, name), "wb") as f:
        f.write(data)
    return f.name


def test_an_acl_file_in_each_form():
    with tempfile.TemporaryDirectory() as folder:
        for name, data in forms("# who's in\nuser default on nopass +info +get ~*\nuser ann on >äpfel +ping\n").items():
            with Cluster(1, extra=["--aclfile", write(folder, "users", data)]) as c:
                conn = c.nodes[0].conn()
                assert outcome(conn, "SET", "a", 1).startswith("NOPERM"), name
                assert conn.call("AUTH", "ann", "äpfel") == "OK", name
        code, said = Cluster(1, dir=folder, extra=["--aclfile", write(folder, "users", b"# a\n\0\0")]).nodes[0].run()
        assert code == 78 and "line 2 has a zero byte" in said, said


def test_a_secret_file_in_each_form():
    c = Cluster(4)
    for node, data in zip(c.nodes[1:], forms(SECRET + "\n").values()):
        node.extra = ["--peer-secret-file", write(c.dir, f"secret{node.number}", data)]
    c.nodes[0].extra = ["--peer-secret", SECRET]
    with c:
        assert c.leader().call("SET", "a", 1) == "OK"  # a cluster forms only with all of its members


def test_acl_load_reads_the_binary_names_that_acl_save_writes():
    with tempfile.TemporaryDirectory() as folder, Cluster(1, extra=["--aclfile", write(folder, "users", b"")]) as c:
        assert c.leader().call("ACL", "SETUSER", b"ann\xe9", b"~\xff*") == "OK"
        assert [c.leader().call("ACL", word) for word in ("SAVE", "LOAD")] == ["OK", "OK"]
        assert b"ann\xe9" in c.leader().call("ACL", "USERS")


def test_check_advises_a_conversion_that_keeps_the_meaning():
    def check(option, path):
        return subprocess.run([HOLDFASTD, "--check", "--dir", c.dir, option, path], capture_output=True, text=True,
                              timeout=PATIENCE)

    key = "# klíč\r\n" + "5a" * 32 + "\r\n"
    with Cluster(1) as c:
        backup = os.path.join(c.dir, "backup")
        succeed("backup", *at(c.leader()), "--out", backup, "--key-file", write(c.dir, "key", key.encode()))
        for option, text, encodings in (("--archive-key-file", key, ("utf-16", "utf-16-le", "utf-16-be")),
                                        ("--config", "maxclients 9\n", ["utf-16"]),
                                        ("--peer-secret-file", SECRET, ["utf-16"]),
                                        ("--aclfile", "user ann on\n", ["utf-16"]),
                                        ("--archive-credentials", "[default]\n", ["utf-16"])):
            for encoding in encodings:
                old = write(c.dir, "old", text.encode(encoding))
                p = check(option, old)
                advice = re.search(r"/old: line 1 .*`(iconv .*) FILE >NEW`", p.stderr)
                assert p.returncode == 78 and advice, p
                new = write(c.dir, "new", subprocess.check_output([*advice[1].split(), old]))
                assert check(option, new).returncode == 0, option
                if text == key:
                    succeed("backup", "verify", backup, "--key-file", new)


def test_check_reports_all_wrong_lines():
    def check(data):
        with tempfile.TemporaryDirectory() as folder:
            p = subprocess.run([HOLDFASTD, "--check", "--config", write(folder, "redis.conf", data)],
                               capture_output=True, text=True, timeout=PATIENCE)
        assert p.returncode == 78, p
        return [line.split("redis.conf:")[-1] for line in p.stderr.splitlines()]

    said = check(b"bind 127.0.0.1 -::1\ntimeout 0\nPORT 6379\nmaxclients many\nhz 10\nmasterauth tulip\n")
    assert said.pop(2).startswith("4: maxclients must be")
    assert said == ["1: unknown setting 'bind': use listen HOST:PORT",
                    "3: unknown setting 'PORT': use listen HOST:PORT",
                    "5: unknown setting 'hz'", "6: unknown setting 'masterauth': use peer-secret"], said
    said = check(b"bogus 1\n" * 20000)
    assert said[-1] == f"further invalid lines: {20000 - len(said) + 1}", said[-1]


def test_sql_guards_formulas_in_csv():
    formulas = ["=1+1", "+1+1", "-1+1", "@SUM(A1)", "\t=1", "\rx", " =1", "\uff1d1+1", '=A1&"x"', "-"]
    others = ["-5", "-0.25", "a=1", "a;=1", "", "it's"]
    with Cluster(1) as c:
        node, path = c.leader(), os.path.join(c.dir, "b.zst")
        node.call("RPUSH", "l", *formulas, *others, b"=\xff")
        assert tool("backup", *at(node), "--quiet", "--out", path)[0] == 0

        def names(*options):
            statement = '-- a comment\rSELECT value AS "=name", -1 AS n FROM lists ORDER BY position\r'
            out = subprocess.run([HOLDFAST, "sql", path, "--csv", "--header", "--quiet", *options], check=True,
                                 input=statement.encode("utf-8-sig"), capture_output=True, timeout=PATIENCE).stdout
            found = list(csv.reader(io.StringIO(out.decode(errors="replace"), newline="")))
            assert {row[1] for row in found[1:]} == {"-1"}
            return [row[0] for row in found]

        assert names() == ["'=name", *("'" + f for f in formulas), *others, "x'3dff'"]
        assert names("--raw") == ["=name", *formulas, *others, "=\ufffd"]


def test_json_keeps_different_bytes_apart():
    with Cluster(1) as c:
        server, both = at(c.leader()), ["é", {"hex": "e9"}]
        c.leader().call("RPUSH", b"\xe9", "é", b"\xe9")
        assert json.loads(succeed("cli", *server, "--json", "--quoted-input", "LRANGE", '"\\xe9"', 0, -1)) == both
        assert json.loads(succeed("cli", *server, "--json", "--scan")) == both[1]
        code, _, err = tool("sql", *server, "--json", 'SELECT 1 AS "\udce9"')
        assert code == 1 and "not UTF-8" in err, err


def test_logs_escape_bidirectional_controls():
    name = "ann\u202e\u2066"
    with tempfile.TemporaryDirectory() as folder:
        audit = os.path.join(folder, "audit")
        with Cluster(1, extra=["--audit-log", audit]) as c:
            node = c.leader()
            node.call("ACL", "SETUSER", name)
            node.call("EVAL", "redis.log(redis.LOG_WARNING, ARGV[1]) redis.call('set', 'a', 1)", 0, name)
            wait_for("the line of the script", lambda: "ann\\u202e\\u2066" in node.log_text())
            node.stop()
        with open(audit, encoding="ascii") as f:
            assert [name] in [json.loads(line).get("objects") for line in f]


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
