#!/usr/bin/env python3
"""What people hold in their hands: the command-line tool, the HTTP pages, the settings, on real nodes.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_tools.py [part of a test's name ...]
The tool is the program `holdfast` beside the server."""
import fcntl
import json
import os
import pty
import re
import shutil
import signal
import socket
import sqlite3
import stat
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import PATIENCE, Cluster, Conn, ReplyError, at, free_ports, run_tests, wait_for  # noqa: E402
from relay import Relay  # noqa: E402
from shells import CLEAN, SERVER, TOOL, Shell, Terminal, tool  # noqa: E402


def dead_port():
    """A port where nobody listens."""
    return free_ports(1)


# ---- holdfast cli ---------------------------------------------------------------------------------------------

def test_cli_prints_replies_and_tells_by_its_exit_status():
    with Cluster(1) as c:
        s = at(c.node(1))
        assert tool("cli", *s, "SET", "k", "a b") == (0, "OK\n", "")
        assert tool(*s, "cli", "GET", "k") == (0, "a b\n", "")
        assert tool("cli", *s, "--no-raw", "GET", "k")[1] == '"a b"\n'
        assert tool("cli", *s, "--no-raw", "GET", "none")[1] == "(nil)\n"
        assert tool("cli", *s, "--no-raw", "INCR", "n")[1] == "(integer) 1\n"
        assert tool("cli", *s, "--no-raw", "MGET", "k", "none")[1] == '1) "a b"\n2) (nil)\n'
        assert tool("cli", *s, "--no-raw", "KEYS", "nothing*")[1] == "(empty array)\n"
        assert tool("cli", *s, "--json", "MGET", "k", "none", "n")[1] == '["a b",null,"1"]\n'
        code, out, _ = tool("cli", *s, "INCR", "k")
        assert (code, out) == (1, "ERR value is not an integer or out of range\n")
        code, out, _ = tool("cli", *s, "--json", "INCR", "k")
        assert code == 1 and json.loads(out) == {"error": "ERR value is not an integer or out of range"}
        assert tool("cli", *s, "--no-raw", "INFO", "raft")[1].startswith("# Raft\r\n"), "reports are shown as they are"
        code, out, err = tool("cli", *s, "HELLO", "3")
        assert code == 2 and "RESP2" in err


def test_cli_takes_the_first_server_that_answers():
    with Cluster(1) as c:
        code, out, err = tool("cli", "--server", f"127.0.0.1:{dead_port()}", *at(c.node(1)), "PING")
        assert (code, out) == (0, "PONG\n") and "cannot connect" in err
        code, out, err = tool("cli", "--server", f"127.0.0.1:{dead_port()}", "PING")
        assert (code, out) == (3, "") and "Connection refused" in err
        # A list as people write it, in the environment or behind one option.
        servers = f"127.0.0.1:{dead_port()}, 127.0.0.1:{c.node(1).port}"
        assert tool("cli", "PING", env={"HOLDFAST_SERVER": servers})[:2] == (0, "PONG\n")
        assert tool("cli", "--server", servers, "PING")[:2] == (0, "PONG\n")
        code, _, err = tool("cli", "PING", env={"HOLDFAST_SERVER": "127.0.0.1"})
        assert code == 2 and "HOLDFAST_SERVER must be HOST:PORT" in err


def test_tools_pass_by_a_server_that_hangs():
    with Cluster(3) as c:
        c.node(1).pause()
        env = {"HOLDFAST_SERVER": ",".join(f"127.0.0.1:{n.port}" for n in c.nodes)}
        assert tool("cli", "--timeout", "2000", "PING", env=env)[:2] == (0, "PONG\n")
        assert tool("cli", "--timeout", "2000", "-a", "x", "PING", env=env)[:2] == (0, "PONG\n")


def test_tools_find_the_first_cluster_of_a_machine_through_any_node():
    """What the README tells to try: nobody names a server, and node 1 is killed."""
    sh = Shell()
    try:
        sh.run("deploy/cluster up; holdfast cli SET k v; deploy/cluster kill 1")
        assert "2 of 3 nodes answer" in sh.run("holdfast status")
        assert sh.run("holdfast cli GET k 2>&-") == "v"
        assert sh.run("holdfast cli -p 7379 GET k 2>&-; echo $?") == "3", "one that was named is the one that is meant"
        # What concerns one node is for the one that was meant.
        assert sh.run("holdfast cli SHUTDOWN 2>&-; echo $?") == "2"
        # Another cluster on the same ports is never taken for the one that is down.
        sh.run("deploy/cluster down")
        sh.run("holdfastd --listen 127.0.0.1:7380 --dir other >log 2>&1 & until redis-cli -p 7380 PING; do :; done")
        out = sh.run("holdfast cli SET k v; echo $?")
        assert out.endswith("\n3") and "127.0.0.1:7380 responds, but its cluster has no member" in out, out
    finally:
        sh.close()


def test_the_password_reaches_only_servers_that_were_meant():
    """Another server is on a neighbouring port, which is also the address that a remote member advertises."""
    sh = Shell()
    try:
        sh.run("""ip address add 10.0.0.1/32 dev lo
            node() { holdfastd --http-listen '' "$@" >>log 2>&1 & }
            node --dir other --listen 127.0.0.1:7380 --requirepass other
            for i in 1 2; do
                node --id $i --dir $i --peers 1=127.0.0.1:17401,2=127.0.0.1:17402 --peer-listen 127.0.0.1:1740$i \
                    --listen 10.0.0.1:740$i --advertise 127.0.0.1:7380 --requirepass secret
            done
            export HOLDFAST_PASSWORD=secret""")
        wait_for("the other server", lambda: sh.run("holdfast cli -p 7380 -a other SET k v") == "OK")
        wait_for("the cluster", lambda: sh.run("holdfast cli --server 10.0.0.1:7401 SET k v") == "OK")
        wait_for("the members", lambda: sh.run("holdfast member list --server 10.0.0.1:7401").count(":7380") == 2)
        assert "127.0.0.1:7380 responds, but requires a password" in sh.run("holdfast cli PING")
        said = sh.run("""for i in 1 2; do for command in status 'member list' "backup --out $i.zst" \
            'bench --all -n 1 -c 1 PING'; do holdfast $command --server 10.0.0.1:740$i; done; done; ls""")
        assert "the password is not sent to 127.0.0.1:7380" in said and {"1.zst", "2.zst"} <= set(said.split()), said
        assert "AUTH" not in sh.run("holdfast cli -p 7380 -a other ACL LOG")
        sh.run("holdfast status --server 10.0.0.1:7401,127.0.0.1:7380")
        assert "AUTH" in sh.run("holdfast cli -p 7380 -a other ACL LOG")
    finally:
        sh.close()


def test_tools_take_the_options_of_redis_cli():
    with Cluster(1) as c:
        c.node(1).call("CONFIG", "SET", "requirepass", "p@ss word")
        port = str(c.node(1).port)
        to = ("-h", "127.0.0.1", "-p", port)
        for args in ((*to, "-a", "p@ss word"), ("-p", port, "--pass", "p@ss word", "--no-auth-warning"),
                     (*to, "--user", "default", "-a", "p@ss word"),
                     ("-u", f"redis://default:p%40ss%20word@127.0.0.1:{port}/0"),
                     ("-u", f"redis://:p%40ss%20word@localhost:{port}")):
            assert tool("cli", *args, "PING") == (0, "PONG\n", ""), args
            assert tool(*args, "status")[0] == 0, args
            assert tool("status", *args)[0] == 0, args
        assert tool("cli", *to, "PING", env={"REDISCLI_AUTH": "p@ss word"})[:2] == (0, "PONG\n")
        for args in (["-h"], ["-h", "--json"], ["-h", "localhost:7379"], ["-p"], ["-p", "x"], ["-p", "0"],
                     ["-u", "localhost"], ["-u", "redis://localhost:x"], ["-u", "redisss://localhost"],
                     ["-u", "redis://localhost/1"], ["-u", "redis://%4@localhost"]):
            code, out, err = tool("status", *to, *args)
            assert (code, out) == (2, "") and err, (args, code, out, err)


def test_cli_refuses_nonsense():
    for args in (["--bogus"], ["cli", "--bogus"], ["bogus"], ["cli", "--server"],
                 ["cli", "--server", "nowhere", "PING"], ["cli", "--server", "host:0", "PING"],
                 ["cli", "--timeout", "soon", "PING"], ["status", "more"], [],
                 ["member"], ["member", "fly"], ["member", "list", "more"], ["member", "add", "name"],
                 ["member", "remove"], ["member", "replace", "a"], ["member", "promote", "a", "b"],
                 ["transfer", "a", "b"], ["backup"], ["backup", "--out"], ["backup", "verify"], ["backup", "fly"],
                 ["backup", "--out", "f", "--level", "20"], ["backup", "--out", "f", "--level", "0"],
                 ["backup", "--out", "f", "--bogus"], ["restore"], ["restore", "f"], ["restore", "--dir", "d"],
                 ["sql", "--at", "now"], ["sql", "f", "--bogus"], ["sql", "f", "SELECT", "1"], ["export"],
                 ["export", "f"], ["export", "f", "g", "--out", "h"],
                 ["restore", "f", "--dir", "d", "--id", "0"], ["restore", "f", "g", "--dir", "d"],
                 ["backup", "--out", "f", "-h"], ["restore", "f", "--dir", "d", "-h", "n1"], ["-h", "n1"],
                 ["help", "x"], ["status", "--js"], ["cli", "-xe", "ping"], ["status", "-p1"], ["status", "--json=1"],
                 ["--server", "n1:1", "restore", "f", "--dir", "d"], ["recover", "--dir", "d", "-h"],
                 ["inspect"], ["inspect", "d"], ["recover"], ["recover", "--dir"], ["recover", "--dir", "d", "--bogus"],
                 ["repair"], ["repair", "--dir", "d"], ["repair", "--from-peers"]):
        code, out, err = tool(*args)
        assert code == 2 and out == "" and err, (args, code, out, err)
    for args in (["--help"], ["-h"], ["help"], ["help", "status"], ["--version"],
                 *([name, option] for option in ("--help", "-h") for name in
                 ("cli", "status", "member", "transfer", "backup", "restore", "inspect", "recover", "repair", "sql",
                  "export"))):
        code, out, err = tool(*args)
        assert code == 0 and out and err == "", (args, code, out, err)


def help_of(program, flag="--help"):
    return subprocess.run([program, flag], env=CLEAN, capture_output=True, text=True, timeout=PATIENCE,
                          check=True).stdout


def test_help_fits_in_70_lines():
    for program in (SERVER, TOOL):
        lines = help_of(program).splitlines()
        assert len(lines) <= 70 and max(map(len, lines)) <= 120, (program, len(lines), max(lines, key=len))


def test_help_of_the_server_shows_the_common_settings():
    common, every = ({*re.findall(r"(?m)^  --([a-z-]+) ", help_of(SERVER, flag))} for flag in ("--help", "--help-all"))
    sample = help_of(SERVER, "--print-config").partition("\nquoting redis\n")[2]
    assert every == set(re.findall(r"(?m)^# ([a-z-]+) .*\n(?=\n|\Z)", sample))
    assert {"listen", "peers", "join", "dir", "requirepass", "tls-cert-file"} <= common < every
    assert 25 <= len(common) <= 35, common


def test_help_of_the_tool_has_each_subcommand_in_one_group():
    blocks = [block.split("\n") for block in help_of(TOOL).split("\n\nOptions")[0].split("\n\n")[1:]]
    assert [block[0] for block in blocks] == ["Everyday", "Data", "Cluster", "Recovery", "Shards"]
    rows = [line.split(maxsplit=1) for block in blocks for line in block[1:]]
    assert sorted(name for name, _ in rows) == """archive backup bench certificates check cli compact consume database
        dev exec export group import inspect log member produce rebalance recover repair restore setup shard sql status
        tenant timer top topic transfer upgrade""".split()
    assert {name for name, text in rows if text.startswith("when ")} == {"restore", "recover", "repair", "import"}


def test_misspelled_subcommand_gets_a_suggestion():
    for word, meant in (("stauts", "'status'"), ("STATUS", "'status'"), ("members", "'member'"), ("bakup", "'backup'"),
                        ("resotr", "'restore'"), ("cert", "'certificates'"), ("slq", "'sql'"),
                        ("emport", "'import' or 'export'"), ("x", ""), ("", ""), ("get", ""), ("frobnicate", ""),
                        ("é" * 40, "")):
        code, out, err = tool(word)
        hint = f"; did you mean {meant}?" if meant else ""
        assert (code, out) == (2, "") and err.endswith(f"unknown subcommand '{word}'{hint} (try --help)\n"), (word, err)


def test_misspelled_subcommand_of_a_subcommand_gets_a_suggestion():
    for line, meant in (("archive verfy", "verify"), ("backup verfy file", "verify"), ("database migarte a", "migrate"),
                        ("dev wpie", "wipe"), ("group desc g", "describe"), ("member lsit", "list"),
                        ("member accept", "accept-loss"), ("shard spilt --tag a --to b", "split"),
                        ("tenant LIST", "list"), ("timer cancle t", "cancel"), ("upgrade finalise", "finalize"),
                        ("topic craete t --partitions 2", "create")):
        parent, word, *rest = line.split()
        end = f" (try holdfast {parent} --help)\n"
        code, out, err = tool(parent, word, *rest)
        assert (code, out, err) == (2, "", f"holdfast: unknown subcommand '{word}'; did you mean '{meant}'?{end}"), err
        code, _, err = tool(parent, "frobnicate", *rest)
        assert code == 2 and f"'frobnicate'; {parent} takes " in err and meant in err and err.endswith(end), err
    code, _, err = tool("timer")
    assert code == 2 and "a subcommand is missing; timer takes list, get, cancel or resume (try" in err, err
    for line in ("member list 1", "member accept-loss 1 2", "shard find", "backup file"):
        code, _, err = tool(*line.split())
        assert code == 2 and f"usage: holdfast {line.split()[0]} " in err, err


def test_cli_runs_the_lines_of_its_input():
    with Cluster(1) as c:
        lines = b'SET "k x" "a\\nb\\x00\\"c"\n\nGET "k x"\n'
        lines += b'SET \'it\\\'s\' 1\nEXISTS it\'s\nGET it"\'"s\nINCR "k x"\nPING\n'
        code, out, err = tool("cli", *at(c.node(1)), "--no-raw", stdin=lines)
        assert out.split("\n")[:3] == ["OK", '"a\\nb\\x00\\"c"', "OK"], out
        assert "(error) ERR value is not an integer" in out and out.endswith("PONG\n"), "an error does not end the run"
        assert "a quote is not closed" in err
        assert code == 2, "the worst of all lines"


def test_cli_reads_lines_however_they_were_saved():
    with Cluster(1) as c:
        text = "SET city 'München 世界 🎉'\nGET city\n3 INCR n\nDEL n\n"
        want = (0, "OK\nMünchen 世界 🎉\n1\n2\n3\n1\n", "")
        mark = "\ufeff"
        for name, data in {
                "plain": text.encode(), "without a last line end": text.rstrip().encode(),
                "CRLF": text.replace("\n", "\r\n").encode(), "CR": text.replace("\n", "\r").encode(),
                "a mark": (mark + text).encode(), "two files": text.replace("GET", mark + "GET").encode(),
                "DOS": text.replace("\n", "\r\n").encode() + b"\x1a"}.items():
            assert tool("cli", *at(c.node(1)), stdin=data) == want, name
        # A CR between quotes is text, but not where lines end with one.
        assert tool("cli", *at(c.node(1)), stdin=b"SET a 'x\ry'\nSTRLEN a\n") == (0, "OK\n3\n", "")
        code, out, err = tool("cli", *at(c.node(1)), stdin=b"PING\rSET a 'x\rSET b 'x\rPING\r")
        assert (code, out) == (2, "PONG\nPONG\n") and "line 2: a quote" in err and "line 3: a quote" in err
        # What cannot be read is refused, with the cause.
        for data, cause in ((text.encode("utf-16"), "iconv -f UTF-16 "), (b"\nSET a caf\xe9\n", "line 2 is not UTF-8")):
            code, out, err = tool("cli", *at(c.node(1)), stdin=data)
            assert (code, out) == (2, "") and cause in err, err


def test_cli_sends_commands_of_any_length():
    with Cluster(1) as c:
        keys = [f"cache:{i}" for i in range(80000)]
        assert tool("cli", *at(c.node(1)), stdin=f"MSET {' v '.join(keys)} v\n".encode())[:2] == (0, "OK\n")
        assert tool("cli", *at(c.node(1)), stdin=f"DEL {' '.join(keys)}\n".encode())[:2] == (0, "80000\n")


def test_cli_does_what_redis_cli_does():
    """The same outputs, byte for byte, where redis-cli is installed; else what it printed once."""
    with Cluster(1) as c:
        to = ("-p", str(c.node(1).port))
        formulas = tool("cli", *to, "--csv", "EVAL", "return ARGV", "0", " =1+1", 'a",=1;@b', "-1.5")[1]
        assert formulas == '" \\x3d1+1","a\\x22,=1;\\x40b","-1.5"\n', "redis-cli does not escape these"
        resp = b"*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$1\r\nx\r\n*2\r\n$4\r\nINCR\r\n$1\r\nb\r\n"
        done = "All data transferred. Waiting for the last reply...\nLast reply received from server.\n"
        for args, stdin, want in (
                (["-x", "SET", "a"], "ä\n\0b".encode(), "OK\n"), (["GET", "a"], b"", "ä\n\0b\n"),
                (["-D", "", "GET", "a"], b"", "ä\n\0b"), (["-d", "|", "MGET", "a", "c", "a"], b"", "ä\n\0b||ä\n\0b\n"),
                (["--csv", "MGET", "a", "c"], b"", '"\\xc3\\xa4\\n\\x00b",NULL\n'),
                (["-X", "T", "SET", "d", "T"], b"tag", "OK\n"), (["-n", "0", "-2", "GET", "d"], b"", "tag\n"),
                (["--quoted-input", "SET", '"q\\n"', "1"], b"", "OK\n"),
                (["-r", "2", "-i", "0.01", "GET", "d"], b"", "tag\n" * 2),
                (["--scan", "--pattern", "q*"], b"", "q\n\n"),
                (["--scan", "--no-raw", "--pattern", "q*"], b"", '"q\\n"\n'),
                (["--pipe"], b"SET b 1\r\nINCR b\r\n", done + "errors: 0, replies: 2\n"),
                (["--pipe"], resp, done + "errors: 1, replies: 2\n"), (["-e", "INCR", "d"], b"", "")):
            assert tool("cli", *to, *args, stdin=stdin)[1] == want, args
            if shutil.which("redis-cli"):
                p = subprocess.run(["redis-cli", *to, *args], input=stdin, capture_output=True, timeout=PATIENCE)
                assert p.stdout.decode() == want, args
        assert tool("cli", *to, "--pipe", stdin=resp)[0] == 1
        code, out, err = tool("cli", *to, "--pipe", stdin=resp[:-5])
        assert code == 2 and "replies: 1" in out and "ends inside command 2, which was not sent" in err
        many = b"".join(Conn.encode("SET", f"k{i}", "v" * 100) for i in range(5000))
        assert tool("cli", *to, "--pipe", stdin=many)[1] == done + "errors: 0, replies: 5000\n"
        names = tool("cli", *to, "--scan", "--count", "1000")[1].split()
        assert len([n for n in names if n.startswith("k")]) == len(set(names) - {"a", "b", "d", "q"}) == 5000
        for args in (["-n", "1", "PING"], ["-3", "PING"], ["-r", "x", "PING"], ["-i", "x", "PING"],
                     ["--scan", "PING"], ["--pattern", "x", "PING"], ["-x"], ["--latency"], ["-s", "/x", "PING"]):
            code, out, err = tool("cli", *to, *args)
            assert (code, out) == (2, "") and err, (args, code, out, err)


def test_cli_never_repeats_a_command():
    """A server that takes a command and dies: the user is told that it may have run, and no one else is asked."""
    listener = socket.create_server(("127.0.0.1", 0))
    second = socket.create_server(("127.0.0.1", 0))

    def serve():
        conn, _ = listener.accept()
        assert b"PING" in conn.recv(1000)
        conn.sendall(b"+PONG\r\n")  # alive, as far as anybody can tell
        conn.recv(1000)
        conn.close()

    threading.Thread(target=serve, daemon=True).start()
    code, out, err = tool("cli", "--server", f"127.0.0.1:{listener.getsockname()[1]}",
                          "--server", f"127.0.0.1:{second.getsockname()[1]}", "INCR", "n")
    assert code == 4 and out == "" and "may or may not have run" in err, (code, out, err)
    second.setblocking(False)
    try:
        second.accept()
        raise AssertionError("the command went to another server as well")
    except BlockingIOError:
        pass


def test_cli_waits_no_longer_than_told():
    with Cluster(1) as c:
        c.node(1).pause()
        began = time.monotonic()
        code, _, err = tool("cli", *at(c.node(1)), "--timeout", "300", "PING")
        assert code == 4 and time.monotonic() - began < 30, err  # the default timeout


def test_cli_gives_the_password():
    with Cluster(1, extra=["--enable-debug-command", "yes"]) as c:
        c.node(1).call("CONFIG", "SET", "requirepass", "secret")
        s = at(c.node(1))
        code, out, _ = tool("cli", *s, "GET", "k")
        assert code == 1 and out.startswith("NOAUTH")
        assert tool("cli", *s, "--password", "secret", "SET", "k", "v")[0] == 0
        assert tool("cli", *s, "GET", "k", env={"HOLDFAST_PASSWORD": "secret"})[1] == "v\n"
        application = {"HOLDFAST_USER": "absent", "HOLDFAST_PASSWORD": "secret"}
        assert "WRONGPASS" in tool("cli", *s, "GET", "k", env=application)[2]
        assert "WRONGPASS" in tool("cli", *s, "-a", "secret", "GET", "k", env=application)[2]
        assert tool("cli", *s, "--user", "default", "GET", "k", env=application)[1] == "v\n"
        code, _, err = tool("cli", *s, "GET", "k", env={"HOLDFAST_USER": "absent"})
        assert code == 2 and "without a password" in err, err
        code, _, err = tool("cli", *s, "--password", "wrong", "GET", "k")
        assert code == 3 and "WRONGPASS" in err, err
        assert tool("status", *s)[0] == 3
        assert tool("status", *s, "--password", "secret")[0] == 0
    with Cluster(3) as c:
        code, out, err = tool("status", *at(c.node(2)), "--password", "secret")
        assert code == 0 and "3 of 3 nodes answer" in out and "has no password yet" in err, (code, out, err)


def test_shell_completes_and_remembers():
    with Cluster(1) as c, tempfile.TemporaryDirectory() as home:
        prompt = f"127.0.0.1:{c.node(1).port}> "
        t = Terminal(["cli", *at(c.node(1))], {"HOME": home})
        t.expect(prompt)
        t.type("incrbyf\t")
        t.expect("incrbyfloat ")
        t.type("pi 3.5\r")
        t.expect('"3.5"')
        t.expect(prompt)
        t.type("CLIENT SETN\t")
        t.expect("SETNAME ")
        t.type("me\r")
        t.expect("OK")
        t.expect(prompt)
        t.type("help hf.cas\r")
        assert "HF.CAS" in t.expect(prompt)
        t.type("auth secret\r")
        t.expect("(error)")
        t.expect(prompt)
        t.type("get pi\r")
        t.expect('"3.5"')
        t.expect(prompt)
        t.type("\x04")
        assert t.end() == 0
        path = os.path.join(home, ".holdfast_history")
        assert stat.S_IMODE(os.stat(path).st_mode) == 0o600
        with open(path, encoding="utf-8") as f:
            history = f.read()
        assert "incrbyfloat" in history and "secret" not in history
        t = Terminal(["cli", *at(c.node(1))], {"HOME": home})
        t.expect(prompt)
        t.type("\x10\r")  # the line before
        t.expect("get pi")
        t.expect('"3.5"')
        t.expect(prompt)
        t.type("quit\r")
        assert t.end() == 0


def test_shell_keeps_text_whole_and_passwords_to_itself():
    text = "Grüße 世界 🎉"
    with Cluster(1) as c, tempfile.TemporaryDirectory() as home:
        prompt = f"127.0.0.1:{c.node(1).port}> "
        for locale in ({"LC_ALL": "C.UTF-8"}, {"LC_ALL": "C"}, {}):
            c.node(1).call("DEL", "x")
            t = Terminal(["cli", *at(c.node(1))], {"HOME": home, "LANG": "", "LC_ALL": "", "LC_CTYPE": "", **locale})
            t.expect(prompt)
            t.type(f"SET x '{text}'\r")
            t.expect("OK")
            t.expect(prompt)
            assert c.node(1).call("GET", "x").decode() == text, locale
            t.type(b"SET x '\xfc\xff'\r")  # from a terminal or a file that speaks something else
            t.expect("OK")
            t.expect(prompt)
            assert c.node(1).call("GET", "x") == b"\xfc\xff", locale
            t.type("\x04")
            assert t.end() == 0
        t = Terminal(["cli", *at(c.node(1))], {"HOME": home})
        t.expect(prompt)
        for line in ("auth 'secret", "hello 2 auth default secret", "2 hello auth x secret", "acl setuser a >secret",
                     "CONFIG SET requirepass secret", "migrate h 1 k 0 1 auth secret", "get author",
                     "set auth:1 token"):
            t.type(line + "\r")
            t.expect(prompt if line != "get author" else "(nil)")
        t.type("quit\r")
        assert t.end() == 0
        with open(os.path.join(home, ".holdfast_history"), encoding="utf-8") as f:
            history = f.read().replace("\\040", " ")
        assert "secret" not in history and "get author" in history and "set auth:1 token" in history, history
        assert history.count(text) == 3


def test_shell_goes_on_without_a_server():
    with Cluster(1) as c, tempfile.TemporaryDirectory() as home:
        prompt = f"127.0.0.1:{c.node(1).port}> "
        t = Terminal(["cli", *at(c.node(1))], {"HOME": home})
        t.expect(prompt)
        c.node(1).kill()
        t.type("ping\r")
        t.expect("may or may not have run")
        t.expect("not connected> ")
        t.type("ping\r")
        t.expect("cannot connect")
        t.expect("not connected> ")
        c.node(1).start()
        c.settle()
        t.type("ping\r")
        t.expect("PONG")
        t.expect(prompt)
        t.type("exit\r")
        assert t.end() == 0


# ---- holdfast status ------------------------------------------------------------------------------------------

def test_status_finds_all_nodes_through_any():
    with Cluster(3) as c:
        leader = c.leader()

        def whole(node):
            code, out, _ = tool("status", *at(node), "--json")
            return code == 0 and json.loads(out)

        for node in c.nodes:
            # A follower learns the leader's address, and the leader the followers', with the first messages.
            s = wait_for(f"the whole table from node {node.number}", lambda: whole(node))
            assert s["leader_id"] == leader.number
            assert [n["id"] for n in s["nodes"]] == [1, 2, 3]
            assert [n["address"] for n in s["nodes"]] == [f"127.0.0.1:{n.port}" for n in c.nodes]
            assert sorted(n["role"] for n in s["nodes"]) == ["follower", "follower", "leader"]
            assert len({n["term"] for n in s["nodes"]}) == 1 and len({n["cluster_id"] for n in s["nodes"]}) == 1
        code, out, _ = tool("status", *at(leader))
        assert code == 0 and "3 of 3 nodes answer" in out and f"node {leader.number} leads" in out, out
        # The same node by two names is one node.
        code, out, _ = tool("status", *at(leader), "--server", f"localhost:{leader.port}")
        assert "3 of 3 nodes answer" in out, out


def test_status_shows_what_is_missing():
    with Cluster(3) as c:
        dead = next(n for n in c.nodes if n is not c.leader())
        dead.kill()
        alive = c.leader()

        def shown():
            code, out, _ = tool("status", *at(alive), "--json")
            nodes = {n["id"]: n for n in json.loads(out)["nodes"]}
            return code == 1 and len(nodes) == 3 and not nodes[dead.number]["answers"]
        wait_for("the dead node in the table", shown)
        paused = next(n for n in c.nodes if n.alive() and n is not alive)
        paused.pause()
        code, out, err = tool("status", *at(alive), *at(paused))
        assert code == 1 and re.search(rf"127\.0\.0\.1:{paused.port} +no answer", out), out
        paused.resume()
        code, out, err = tool("status", *at(dead))
        assert code == 3 and "cannot connect" in err


def test_status_without_a_leader_shows_who_is_left():
    """When the majority is gone, that is what an operator has to know first."""
    with Cluster(5) as c:
        wait_for("all to know each other",
                 lambda: all(len(json.loads(tool("status", *at(n), "--json")[1])["nodes"]) == 5 for n in c.nodes))
        left, other, dead = c.nodes[0], c.nodes[1], c.nodes[2:]
        for n in dead:
            n.kill()

        def no_leader():
            code, out, _ = tool("status", *at(left), "--json")
            s = json.loads(out)
            return code == 1 and s["leader_id"] == 0 and s
        s = wait_for("the leader to be missed", no_leader)
        for n in s["nodes"]:
            assert n["answers"] == (n["id"] in (left.number, other.number)), s
            assert n["name"] == str(n["id"]), s
            assert n["address"] == f"127.0.0.1:{c.node(n['id']).port}", s
            assert n["peer_address"] == f"127.0.0.1:{c.node(n['id']).peer_port}", s
        assert "2 of 5 nodes answer; none of them leads" in tool("status", *at(other))[1]


# ---- members and leadership -----------------------------------------------------------------------------------

def member_list(node):
    code, out, err = tool("member", *at(node), "list", "--json")
    assert code == 0 and err == "", (code, out, err)
    return json.loads(out)


def test_member_list_is_the_leaders_from_any_node():
    with Cluster(3) as c:
        c.leader().call("SET", "k", "v")

        def complete(node):
            rows = member_list(node)
            return len(rows) == 3 and all(r["connected"] and r["lag"] == 0 and r["level"] for r in rows) and rows

        for node in c.nodes:
            rows = wait_for(f"the whole list from node {node.number}", lambda: complete(node))
            assert [r["id"] for r in rows] == [1, 2, 3] and {r["role"] for r in rows} == {"voter"}
            assert [r["address"] for r in rows] == [f"127.0.0.1:{n.peer_port}" for n in c.nodes]
            assert [r["client_address"] for r in rows] == [f"127.0.0.1:{n.port}" for n in c.nodes]
            assert [r["id"] for r in rows if r["leader"]] == [c.leader().number]
        code, out, _ = tool("member", *at(c.node(1)), "list")
        lines = out.strip().split("\n")
        assert code == 0 and len(lines) == 4 and lines[0].split()[:4] == ["ID", "NAME", "ROLE", "LEADER"], out
        # Without a leader, what the node itself knows.
        alive = c.followers()[0]
        for n in c.nodes:
            if n is not alive:
                n.kill()
        wait_for("the leader to be forgotten", lambda: not any(r["leader"] for r in member_list(alive)))
        rows = {r["id"]: r for r in member_list(alive)}
        others = [r for r in rows.values() if r["id"] != alive.number]
        assert len(others) == 2 and all(r["match_index"] is None and r["lag"] is None for r in others), rows
        assert "no leader" in tool("member", *at(alive), "list")[1]


def test_members_are_changed_one_by_one():
    with Cluster(3) as c:
        c.leader().call("SET", "k", "v")
        follower = c.followers()[0]
        name = str(follower.number)
        # Any node takes it.
        asked = c.followers()[1]
        code, out, err = tool("member", *at(asked), "demote", name)
        assert code == 0 and out.startswith("OK") and err == "", (code, out, err)
        wait_for("the learner in the list",
                 lambda: {str(r["id"]): r["role"] for r in member_list(asked)}[name] == "learner")
        code, out, err = tool("member", *at(asked), "promote", name)
        assert code == 0, (code, out, err)
        wait_for("the voter in the list",
                 lambda: {str(r["id"]): r["role"] for r in member_list(asked)}[name] == "voter")
        # What makes no sense, or is not safe, is refused with a reason, and nothing happens.
        for args in (["remove", "nobody"], ["promote", "nobody"], ["replace", name, "nobody"], ["add", "7", "h:1"],
                     ["add", "n", "nowhere"]):
            code, out, err = tool("member", *at(asked), *args)
            assert code == 1 and out == "" and err.startswith("ERR "), (args, code, out, err)
        code, out, err = tool("member", *at(asked), "remove", "nobody", "--json")
        assert code == 1 and json.loads(out)["error"].startswith("ERR "), (code, out, err)
        assert len(member_list(asked)) == 3
        code, out, err = tool("member", "--server", f"127.0.0.1:{dead_port()}", "remove", "1")
        assert code == 3 and out == "", (code, out, err)


def test_leadership_is_handed_over():
    with Cluster(3) as c:
        for target in c.followers():
            code, out, err = tool("transfer", *at(c.followers()[0]), str(target.number))
            assert code == 0, (code, out, err)
            wait_for(f"node {target.number} to lead", lambda: target.info()["raft_state"] == "leader")
        before = c.leader()
        code, out, err = tool("transfer", *at(before))
        assert code == 0, (code, out, err)
        wait_for("another leader", lambda: c.leader() is not before)
        code, out, err = tool("transfer", *at(c.leader()), "nobody")
        assert code == 1 and err.startswith("ERR"), (code, out, err)
    with Cluster(1) as c:
        code, out, err = tool("transfer", *at(c.node(1)))
        assert code == 1 and err.startswith("ERR"), (code, out, err)


def test_status_tells_of_names_journals_and_problems():
    with Cluster(3) as c:
        def whole():
            code, out, _ = tool("status", *at(c.node(1)), "--json")
            return code == 0 and json.loads(out)
        s = wait_for("a sound cluster", whole)
        for n in s["nodes"]:
            assert n["name"] == str(n["id"]) and n["member_role"] == "voter" and n["problem"] == "", n
            assert 0 < n["journal_bytes"] <= n["journal_bytes_max"] and n["level"] >= 1 and n["copies"] == [], n
        code, out, _ = tool("status", *at(c.node(1)))
        assert code == 0 and "JOURNAL" in out and re.search(r"[kM]B of [0-9.]+ [MG]B", out), out
        alive = c.node(1)
        c.node(2).kill()
        c.node(3).kill()
        wait_for("the problem", lambda: "leader" in next(
            n for n in json.loads(tool("status", *at(alive), "--json")[1])["nodes"] if n["id"] == 1)["problem"])
        code, out, _ = tool("status", *at(alive))
        assert code == 1 and re.search(r"^node 1: .*leader", out, re.M), out


# ---- backups --------------------------------------------------------------------------------------------------

def fill_some(node, n=300, size=20000):
    with_conn = node.conn()
    for i in range(n):
        with_conn.send("SET", f"key:{i}", (b"%d:" % i) + os.urandom(size))
    for _ in range(n):
        assert with_conn.read() == "OK"
    with_conn.close()


def committed(node):
    """Waits until everything applied is in the database file: a backup shows the last commit."""
    def is_durable():
        info = node.info()
        return info["raft_durable_index"] == info["raft_applied_index"]
    wait_for(f"node {node.number} to have committed", is_durable)


def test_backup_is_a_database_and_verify_knows_it():
    with Cluster(3) as c:
        fill_some(c.leader())
        c.same_digest()
        for n in c.nodes:
            committed(n)
        path = os.path.join(c.dir, "a backup.zst")
        code, out, err = tool("backup", *at(c.leader()), "--out", path)
        assert code == 0 and err == "", (code, out, err)
        source = re.search(r" from (127\.0\.0\.1:\d+),", out).group(1)
        assert source in [f"127.0.0.1:{n.port}" for n in c.followers()], "a follower gives it"
        assert not os.path.exists(path + ".part") and stat.S_IMODE(os.stat(path).st_mode) == 0o600
        code, out, err = tool("backup", "verify", path, "--json")
        assert code == 0 and err == "", (code, out, err)
        told, info = json.loads(out), c.leader().info()
        assert (told["index"], told["digest"]) == (int(info["raft_applied_index"]), info["raft_digest"])
        assert told["cluster_id"] == info["raft_cluster_id"] and told["sound"] is True
        assert tool("backup", "verify", path, "--tmp", c.dir)[0] == 0
        assert sorted(os.listdir(c.dir)) == sorted(["a backup.zst", *(x for n in c.nodes for x in (
            os.path.basename(n.dir), os.path.basename(n.log)))]), "verify cleans up"
        if shutil.which("zstd"):
            plain = os.path.join(c.dir, "plain.db")
            with open(plain, "wb") as f:
                subprocess.run(["zstd", "-dc", path], check=True, stdout=f)
            db = sqlite3.connect(plain)
            assert db.execute("SELECT count(*) FROM keys").fetchone() == (300,)
            db.close()
        # Damage anywhere is noticed: the description in front, the database, the sums at the end, a missing end.
        with open(path, "rb") as f:
            whole = f.read()
        bad = os.path.join(c.dir, "bad.zst")
        digest_at = whole.index(told["digest"].encode())
        for what, data in [(at, bytes([*whole[:at], whole[at] ^ 1, *whole[at + 1:]])) for at in (
                1, digest_at, whole.index(b"created_at") + 14, len(whole) // 2, len(whole) - 20)] + [
                    ("short", whole[:-1]), ("half", whole[:len(whole) // 2]), ("empty", b""), ("long", whole + b"x")]:
            with open(bad, "wb") as f:
                f.write(data)
            code, out, err = tool("backup", "verify", bad)
            assert code == 1 and out == "" and bad in err, (what, code, out, err)
        code, out, err = tool("backup", "verify", bad, "--json")
        assert code == 1 and json.loads(out)["sound"] is False and json.loads(out)["error"] in err, (code, out, err)
        os.remove(bad)
        # An existing file stays, unless told otherwise; nothing is left of an attempt that failed.
        code, out, err = tool("backup", *at(c.leader()), "--out", path)
        assert code == 1 and "--force" in err, (code, out, err)
        assert tool("backup", *at(c.leader()), "--out", path, "--force", "--level", "1", "--quiet")[0] == 0
        code, out, err = tool("backup", *at(c.leader()), "--out", c.dir, "--force")
        assert code == 1 and "is a directory" in err, (code, out, err)
        missing = os.path.join(c.dir, "no such folder", "b")
        code, out, err = tool("backup", *at(c.leader()), "--out", missing)
        assert code == 1 and missing in err, (code, out, err)
        code, out, err = tool("backup", "--server", f"127.0.0.1:{dead_port()}", "--out", path + "2")
        assert code == 3 and not os.path.exists(path + "2.part"), (code, out, err)
        # One of a file that another process writes.
        with open(path + "3.part", "wb") as f:
            fcntl.flock(f, fcntl.LOCK_EX)
            code, out, err = tool("backup", *at(c.leader()), "--out", path + "3")
            assert code == 1 and "another process" in err, (code, out, err)


def test_sql_and_export_show_what_the_cluster_answers():
    with Cluster(1) as c:
        node, path = c.node(1), os.path.join(c.dir, "b.zst")
        fill_some(node)
        node.call("HSET", "hash", *(x for i in range(2000) for x in (f"f{i}", f"v{i}" * (1 + i % 300))))
        node.call("HPEXPIRE", "hash", "1", "FIELDS", "2", "f7", "f8")
        node.call("SET", b"\x00\xff", b"\xfe", "PX", "100000")
        node.call("SET", "evil", "\x1b[2J")
        wait_for("fields to expire", lambda: node.call("HLEN", "hash") == 1998)
        assert tool("backup", *at(node), "--quiet", "--out", path)[0] == 0

        def run_sql(statement, *options, code=0):
            done = tool("sql", path, statement, *options, "--quiet")
            assert done[0] == code and bool(done[2]) == (code != 0), done
            return done[2] if code else done[1]

        def json_rows(statement):
            return json.loads(run_sql(statement, "--json"))
        keys = json_rows("SELECT * FROM keys")
        assert len(keys) == node.call("DBSIZE") == 303
        for key in keys:
            name = bytes.fromhex(key["key"]["hex"]) if isinstance(key["key"], dict) else key["key"]
            assert node.call("TYPE", name) == key["type"]
            ends = node.call("PEXPIRETIME", name)
            assert ends == (-1 if key["expires_at"] is None else key["expires_at"]), key
            assert key["type"] == "hash" or key["size"] == node.call("STRLEN", name)
        answer = [x.decode() for x in node.call("HGETALL", "hash")]
        assert {r["field"]: r["value"] for r in json_rows("SELECT * FROM hashes")} == \
            dict(zip(answer[::2], answer[1::2]))
        assert run_sql("SELECT value FROM hashes WHERE key = 'hash' AND field = 'f1999'") == "v1999" * 200 + "\n"
        assert json_rows("SELECT value FROM strings WHERE key = x'00ff'") == [{"value": {"hex": "fe"}}]
        assert run_sql("SELECT char(155, 127) AS x", "--json") == '[{"x":"\\u009b\\u007f"}]\n'
        assert "no such table: nope" in run_sql("SELECT * FROM nope", code=1)
        assert "only read-only statements" in run_sql("DROP TABLE main.keys", code=1)
        # A plain database for others, with the same tables.
        plain = os.path.join(c.dir, "plain.db")
        code, out, err = tool("export", path, "--out", plain)
        assert code == 0 and out.startswith(f"{plain}: the state at index ") and err == "", (code, out, err)
        db = sqlite3.connect(plain)
        for table in "keys", "strings", "hashes", "locks":
            count = f"SELECT count(*) FROM {table}"
            assert db.execute(count).fetchone()[0] == int(run_sql(count))
        db.close()
        code, _, err = tool("export", path, "--out", plain)
        assert code == 1 and "--force" in err
        # Text stays text, and an end that was asked for is quiet.
        master, slave = pty.openpty()
        subprocess.run([TOOL, "sql", path, "SELECT value FROM strings WHERE key = 'evil'"], stdout=slave, check=True)
        assert os.read(master, 100) == b"\\x1b[2J\r\n"
        os.close(master)
        os.close(slave)
        endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n"
        for end in signal.SIGPIPE, signal.SIGINT:
            p = subprocess.Popen([TOOL, "sql", path, endless], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            assert p.stdout.readline() == b"1\n"
            if end == signal.SIGINT:
                p.send_signal(end)
            p.stdout.close()
            assert p.wait(PATIENCE) == -end and p.stderr.read() == b""
            p.stderr.close()
        # The file of a node: not while it runs, and unchanged afterwards.
        state = node.state_file()
        code, _, err = tool("sql", state, "SELECT 1")
        assert code == 1 and "running node" in err, err
        node.stop()
        before = {f: os.stat(os.path.join(node.dir, f)).st_mtime_ns for f in os.listdir(node.dir)}
        assert tool("sql", state, "SELECT count(*) FROM keys") == (0, "303\n", "")
        assert before == {f: os.stat(os.path.join(node.dir, f)).st_mtime_ns for f in os.listdir(node.dir)}
        assert sorted(os.listdir(c.dir)) == sorted(["b.zst", "plain.db", *map(os.path.basename, (node.dir, node.log))])


def test_sql_and_export_show_streams():
    with Cluster(1) as c:
        node, path, plain = c.node(1), os.path.join(c.dir, "b.zst"), os.path.join(c.dir, "plain.db")
        conn = Conn(node.port)
        conn.raw(b"".join(conn.encode("XADD", "s", f"{i}-1", "n", i, "size", "x" * (i % 40 * 100))
                          for i in range(1, 3001)))
        assert [conn.read() for _ in range(3000)][-1] == b"3000-1"
        for words in (["XADD", "s", "3000-2", b"\xff", "", "n", "0", "n", "1"], ["XDEL", "s", "2-1", "1500-1"],
                      ["XGROUP", "CREATE", "s", "new", "$"], ["XGROUP", "CREATE", "s", "old", "0"],
                      ["XREADGROUP", "GROUP", "old", "ann", "COUNT", 5, "STREAMS", "s", ">"],
                      ["XREADGROUP", "GROUP", "old", "", "COUNT", 5, "STREAMS", "s", ">"],
                      ["XNACK", "s", "old", "FAIL", "IDS", 1, "3-1"], ["XGROUP", "CREATECONSUMER", "s", "new", "bob"],
                      ["XGROUP", "CREATE", "empty", "old", 0, "MKSTREAM", "ENTRIESREAD", 7],
                      ["XADD", "t", "1-1", "other", "stream"]):
            conn.call(*words)
        assert tool("backup", *at(node), "--quiet", "--out", path)[0] == 0
        assert tool("export", path, "--out", plain, "--quiet")[0] == 0
        db = sqlite3.connect(plain)

        def json_rows(statement):
            found = [tuple(row.values()) for row in json.loads(tool("sql", path, statement, "--json", "--quiet")[1])]
            assert found == [tuple({"hex": v.hex()} if isinstance(v, bytes) else v for v in row)
                             for row in db.execute(statement + " ORDER BY rowid" * ("ORDER" not in statement))]
            return found

        def text(word):
            return {"hex": "ff"} if word == b"\xff" else word.decode()
        assert json_rows("SELECT key, elements FROM keys ORDER BY key") == [("empty", 0), ("s", 2999), ("t", 1)]
        assert json_rows("SELECT id, position, field, value FROM streams WHERE key = 's'") == [
            (entry.decode(), i // 2, text(words[i]), text(words[i + 1]))
            for entry, words in conn.call("XRANGE", "s", "-", "+") for i in range(0, len(words), 2)]
        assert json_rows("SELECT * FROM streams WHERE key = 't'") == [("t", "1-1", 0, "other", "stream", 0)]
        assert json_rows("SELECT value FROM streams WHERE id = '77-1' AND field = 'n'") == [("77",)]
        assert json_rows("SELECT * FROM stream_groups ORDER BY key, name") == [
            ("empty", "old", "0-0", 7, 0), ("s", "new", "3000-2", None, 0), ("s", "old", "11-1", None, 0)]
        names = [(group, *[c[1] for c in conn.call("XINFO", "CONSUMERS", "s", group)]) for group in ("new", "old")]
        assert names == [("new", b"bob"), ("old", b"", b"ann")]
        found = json_rows("SELECT group_name, name, pending, active_at = seen_at FROM stream_consumers ORDER BY 1, 2")
        assert found == [("new", "bob", 0, None), ("old", "", 5, 1), ("old", "ann", 4, 1)], found
        times = {p[0].decode(): p[2] for p in stream_of(conn, "s")["old"]}
        assert json_rows("SELECT * FROM stream_pending") == [
            ("s", "old", id.decode(), who.decode() if idle >= 0 else None, times[id.decode()] or None, n, 0)
            for id, who, idle, n in conn.call("XPENDING", "s", "old", "-", "+", 100)]
        db.close()


def stream_of(conn, key):
    """The pending entries of each group, with the times of their delivery."""
    about = conn.call("XINFO", "STREAM", key, "FULL", "COUNT", 0)
    groups = [dict(zip(g[::2], g[1::2])) for g in about[about.index(b"groups") + 1]]
    return {g[b"name"].decode(): g[b"pending"] for g in groups}


def test_backup_holds_what_was_answered_before():
    with Cluster(3) as c:
        path, leader, follower = os.path.join(c.dir, "b.zst"), c.leader(), c.followers()[0]
        from_follower = ("--node", f"127.0.0.1:{follower.port}", "--json", "--quiet", "--force", "--out", path)
        for i in range(3):
            follower.pause()
            leader.call("SET", "order", str(i))
            version = leader.call("HF.GETV", "order")[1] >> 16
            follower.resume()
            code, out, err = tool("backup", *from_follower)
            assert code == 0 and json.loads(out)["index"] >= version, (code, out, err, version)
        # When nobody can say any more what was answered, there is still what a node has.
        for n in c.nodes:
            if n is not follower:
                n.kill()
        code, out, err = tool("backup", *from_follower, "--stale")
        assert code == 0 and "are missing" in err, (code, out, err)


def test_backup_time_and_database_size_survive_a_restart():
    with Cluster(3) as c:
        node, started = c.followers()[0], int(time.time())
        assert node.info("persistence")["backup_last_seconds"] == "0"
        code, out, err = tool("backup", "--node", f"127.0.0.1:{node.port}", "--out", os.path.join(c.dir, "b.zst"))
        assert code == 0, (out, err)
        taken = node.info("persistence")["backup_last_seconds"]
        assert started <= int(taken) <= time.time()
        node.stop()
        node.start().wait_ready()
        assert node.info("persistence")["backup_last_seconds"] == taken
        assert int(node.info("store")["store_file_bytes"]) > 0


def test_backup_of_one_node_comes_from_its_leader_and_says_so():
    with Cluster(1) as c:
        fill_some(c.node(1), 10)
        committed(c.node(1))
        path = os.path.join(c.dir, "b.zst")
        code, out, err = tool("backup", *at(c.node(1)), "--out", path)
        assert code == 0 and "the leader" in err, (code, out, err)
        code, out, err = tool("backup", "--node", f"127.0.0.1:{c.node(1).port}", "--out", path, "--force")
        assert code == 0 and err == "", (code, out, err)


class Cutter(Relay):
    """Breaks every connection after so many bytes from the node. After `times` cuts, it stops listening."""

    def __init__(self, port, after, times=None):
        super().__init__(port)
        self.after, self.times, self.cuts, self.passed = after, times, 0, {}

    def forward(self, conn, is_reply, data):
        if not is_reply:
            return data
        left = self.after - self.passed.get(conn, 0)
        self.passed[conn] = self.passed.get(conn, 0) + len(data)
        if len(data) > left:
            self.cuts += 1
            if self.cuts == self.times:
                self.stop_listening()
        return data[:left]


class Liar:
    """A server that answers the first word or two of a command with what `answers` has, and else with OK. An answer
    of None closes the connection. A list has the answers to successive commands, and its last one is repeated."""

    def __init__(self, answers):
        self.answers, self.received = answers, []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            s, _ = self.listener.accept()
            threading.Thread(target=self.serve, args=(s,), daemon=True).start()

    def serve(self, s):
        with s, s.makefile("rb") as lines:
            while (head := lines.readline()).startswith(b"*"):
                words = [lines.read(int(lines.readline()[1:]) + 2)[:-2].decode("latin-1")
                         for _ in range(int(head[1:]))]
                name = " ".join(words[:2]).upper()
                name = name if name in self.answers or words[0] not in self.answers else words[0]
                self.received.append(name)
                answer = self.answers.get(name, b"+OK\r\n")
                if isinstance(answer, list):
                    answer = answer.pop(0) if len(answer) > 1 else answer[0]
                if answer is None:
                    return
                s.sendall(answer)


def bulk(text):
    return f"${len(text)}\r\n{text}\r\n".encode()


def lying_members(command, failure, answer=b"*0\r\n"):
    """A node that fails the command, and the two members that it lists. The first one belongs to another cluster."""
    first, stranger, second = (
        Liar({"INFO RAFT": bulk(f"raft_cluster_id:{cluster}\r\n"), "INFO KEYSPACE": bulk(""), command: reply,
              "SCAN 0": b"*2\r\n" + bulk("0") + b"*0\r\n", "FUNCTION LIST": b"*0\r\n"})
        for cluster, reply in (("a1", failure), ("b2", answer), ("a1", answer)))
    first.answers["HF.MEMBER LIST"] = b"*3\r\n" + b"".join(
        b"*2\r\n" + bulk("client-address") + bulk(n.address) for n in (first, stranger, second))
    return first, stranger, second


def test_subcommands_move_to_a_member_of_the_same_cluster():
    source = lying_members("-", None)[0]
    source.answers["INFO REPLICATION"] = bulk("role:master\r\n")
    refusals = [f"-{code} not now\r\n".encode() for code in ("UNKNOWN", "NOLEADER", "LOADING", "TRYAGAIN")]
    with tempfile.NamedTemporaryFile(suffix=".rdb") as rdb:
        rdb.write(b"REDIS0009\x00\x01k\x01v\xff" + bytes(8))
        rdb.flush()
        for words, command, answer, wanted in (
                (("topic", "list"), "HF.TOPIC LIST", b"*0\r\n", 0),
                (("import", rdb.name, "--existing", "replace"), "RESTORE", b"+OK\r\n", 0),
                (("import", "--abandon"), "HF.FOLLOW LIST", b"*0\r\n", 0),
                (("import", f"redis://{source.address}", "--verify"), "HF.FOLLOW LIST", b"*0\r\n", 0),
                (("sql", "SELECT 1"), "SQL.RUN", b"-ERR final\r\n", 1)):
            for failure in None, *refusals:
                first, stranger, second = lying_members(command, failure, answer)
                code, _, err = tool(words[0], "--server", first.address, *words[1:])
                assert code == wanted and f"now connected to {second.address}" in err, (words, failure, code, err)
                assert stranger.received == ["PING", "INFO RAFT"] and command in second.received, (words, failure)


def test_a_write_is_repeated_only_if_it_is_safe():
    for words, command in (("topic", "create", "t"), "HF.TOPIC CREATE"), (("sql", "DELETE FROM t"), "SQL.RUN"):
        for failure in None, b"-UNKNOWN outcome\r\n":
            first, _, second = lying_members(command, failure)
            code, _, err = tool(words[0], "--server", first.address, *words[1:])
            assert code == 4 and first.received.count(command) == 1 and not second.received, (words, code, err)
    first, _, second = lying_members("SQL.RUN", b"-NOLEADER not now\r\n", b"-ERR final\r\n")
    assert "ERR final" in tool("sql", "--server", first.address, "DELETE FROM t")[2]


def test_members_are_not_used_without_the_id_or_for_one_node():
    for info in b"-NOPERM not for this user\r\n", bulk(""):
        first, stranger, second = lying_members("HF.TOPIC LIST", [b"-NOLEADER not now\r\n", b"*0\r\n"] * 2)
        first.answers["INFO RAFT"] = info
        code, _, err = tool("topic", "list", "--server", first.address)
        assert code == 0 and first.received.count("HF.TOPIC LIST") == 2 and not stranger.received + second.received, err
        assert tool("topic", "list", "--server", first.address, "--server", second.address)[0] == 0
        assert "HF.TOPIC LIST" in second.received

    first, stranger, second = lying_members("GET K", None)
    first.answers["INFO RAFT"] = [first.answers["INFO RAFT"], stranger.answers["INFO RAFT"]]
    code, _, err = tool("cli", "--server", first.address, "--server", stranger.address, stdin=b"GET k\nSHUTDOWN\n")
    assert "not a node of the same cluster" in err and not second.received, (code, err)
    assert "SHUTDOWN" not in first.received + stranger.received


def test_a_release_before_the_floor_is_refused():
    for release, nowait in ("0.4.0", False), ("0.5.0", True), ("0.6.0", True), ("0.10.0", True):
        info = bulk(f"holdfast_version:{release}\r\nraft_state:leader\r\n")
        for words in ("topic", "list"), ("member", "list"), ("status",), ("upgrade", "finalize"), ("cli", "GET", "k"):
            server = Liar({"INFO": info, "INFO NOWAIT": info if nowait else bulk("")})
            code, _, err = tool(words[0], "--server", server.address, *words[1:])
            if release in ("0.4.0", "0.5.0") and words[0] != "cli":
                assert code == 3 and err.count("\n") == 1, (release, words, code, err)
                assert f"runs Holdfast {release}" in err and "upgrade all nodes to 0.6.0" in err, err
                assert set(server.received) <= {"PING", "INFO", "INFO NOWAIT"}, server.received
            else:
                assert "runs Holdfast" not in err and code != 3, (release, words, code, err)
        assert server.received == ["GET K"]


def test_finalize_raises_a_cluster_of_the_previous_release_to_the_floor():
    def resp(value):
        if isinstance(value, dict):
            value = [item for pair in value.items() for item in pair]
        if isinstance(value, list):
            return b"*%d\r\n" % len(value) + b"".join(map(resp, value))
        return b":%d\r\n" % value if isinstance(value, int) else bulk(value)

    server = Liar({"HF.ARCHIVE STATUS": resp([]), "HF.UPGRADE FINALIZE": resp(8)})
    node = {"name": "a", "role": "voter", "connected": 1, "ready": 1, "level": 8, "address": server.address}
    server.answers["HF.SHARD LIST"] = [
        resp({"shards": [{"id": 0, "leader": "a", "level": level, "slots": "0-16383", "nodes": [node]}]})
        for level in (7, 8)]
    code, out, err = tool("upgrade", "finalize", "--yes", "--server", server.address)
    assert code == 0 and "finalized; the cluster has feature level 8" in out and not err, (code, out, err)


def test_tools_do_not_believe_everything():
    start = b"*6\r\n$2\r\nid\r\n:1\r\n$5\r\nbytes\r\n:%d\r\n$5\r\nindex\r\n:7\r\n"
    with tempfile.TemporaryDirectory() as place:
        path = os.path.join(place, "b.zst")
        for answers, why in (({}, "cannot back up"),
                             ({"HF.BACKUP START": b"-ERR no\r\n"}, ": ERR no"),
                             ({"HF.BACKUP START": b"what?\r\n"}, "cannot back up"),
                             ({"HF.BACKUP START": start % 9}, "returned 2 bytes at offset 0 instead of 9"),
                             ({"HF.BACKUP START": start % 9, "HF.BACKUP READ": b"$3\r\nabc\r\n"}, "returned 3 bytes"),
                             ({"HF.BACKUP START": start % 9, "HF.BACKUP READ": b"-ERR gone\r\n"}, "ERR gone"),
                             ({"HF.BACKUP START": start % 9, "HF.BACKUP READ": b"*1\r\n:9\r\n"}, "0 instead of 9")):
            code, out, err = tool("backup", "--node", Liar(answers).address, "--out", path)
            assert code == 1 and out == "" and why in err, (answers, code, out, err)
            assert not os.listdir(place)
        for answer in b"+OK\r\n", b"-ERR no\r\n", b"*1\r\n:1\r\n", b"*0\r\n":
            server = ("--server", Liar({"HF.MEMBER LIST": answer}).address)
            for words in ("backup", "--out", path), ("member", "list"), ("status",):
                code, out, err = tool(words[0], *server, *words[1:])
                # Members without what is asked of them are shown as such: they may be of a later release.
                assert code in (1, 3) or answer.startswith(b"*") and code == 0, (answer, words, code, out, err)


def test_backup_goes_on_after_a_broken_connection():
    with Cluster(1) as c:
        node = c.node(1)
        fill_some(node, 600)
        committed(node)
        path = os.path.join(c.dir, "b.zst")
        with Cutter(node.port, 3500000) as cutter:
            code, out, err = tool("backup", "--node", cutter.address, "--out", path)
        assert code == 0 and cutter.cuts >= 3 and "resuming at byte" in err, (code, out, err, cutter.cuts)
        assert json.loads(tool("backup", "verify", path, "--json")[1])["digest"] == node.info()["raft_digest"]


def test_backup_of_a_node_that_dies_fails_and_leaves_nothing():
    with Cluster(1) as c:
        node = c.node(1)
        fill_some(node, 600)
        committed(node)
        path = os.path.join(c.dir, "b.zst")
        with Cutter(node.port, 2500000, times=2) as cutter:
            code, out, err = tool("backup", "--node", cutter.address, "--out", path)
        assert code == 1 and "could not be restored" in err and cutter.cuts == 2, (code, out, err)
        assert not os.path.exists(path) and not os.path.exists(path + ".part")


def test_restore_begins_again_where_it_was_killed():
    with Cluster(1) as c:
        node = c.node(1)
        fill_some(node, 50)
        committed(node)
        path, directory = os.path.join(c.dir, "b.zst"), os.path.join(c.dir, "new")
        assert tool("backup", *at(node), "--out", path)[0] == 0
        digest = node.info()["raft_digest"]
        node.stop()
        # What a restore leaves that was killed while it unpacked.
        os.mkdir(directory)
        with open(os.path.join(directory, "restore.db"), "wb") as f:
            f.write(b"half")
        is_root, owner = os.geteuid() == 0, 54321
        if is_root:
            os.chown(directory, owner, owner)
        code, out, err = tool("restore", path, "--dir", directory + "/", "--id", "5", "--peer-address",
                              f"127.0.0.1:{node.peer_port}")
        assert code == 0 and f"--id 5 --dir {directory}" in out and "--join 127.0.0.1:" in out, (code, out, err)
        code, out, err = tool("inspect", "--dir", directory, "--json")
        seen = json.loads(out)
        assert code == 0 and seen["node_id"] == 5 and seen["state"]["keys"] == 50, (code, out, err)
        assert [(m["id"], m["role"], m["address"]) for m in seen["members"]] == [
            (5, "voter", f"127.0.0.1:{node.peer_port}")]
        if is_root:  # the node is not: it must be able to read what root restored for it
            assert {os.stat(os.path.join(at_, name)).st_uid for at_, folders, names in os.walk(directory)
                    for name in folders + names} == {owner}
        # With the member list of old it would be a cluster of its own among others.
        old = subprocess.run([SERVER, "--id", "5", "--dir", directory, "--listen", f"127.0.0.1:{node.port}", "--peers",
                              f"5=127.0.0.1:{node.peer_port},6=127.0.0.1:{dead_port()}"], env=CLEAN, check=False,
                             capture_output=True, text=True, timeout=30)
        assert old.returncode == 78 and f"--join 127.0.0.1:{node.peer_port} in place of --peers" in old.stderr, old
        p = subprocess.Popen([SERVER, "--id", "5", "--dir", directory, "--listen", f"127.0.0.1:{node.port}",
                              "--peer-listen", f"127.0.0.1:{node.peer_port}",
                              "--http-listen", f"127.0.0.1:{node.http_port}"], env=CLEAN,
                             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            wait_for("the restored node to serve", lambda: node.call("GET", "key:7").startswith(b"7:"))
            assert node.call("SET", "new", "1") == "OK"
            assert node.call("DBSIZE") == 51 and node.info()["raft_digest"] != digest
        finally:
            p.kill()
            p.wait()
        # Not over anything that is there already.
        code, out, err = tool("restore", path, "--dir", directory)
        assert code == 1 and "not empty" in err, (code, out, err)


# ---- directories at rest --------------------------------------------------------------------------------------

def test_inspect_tells_what_a_directory_holds():
    with Cluster(3) as c:
        c.leader().call("SET", "k", "v")
        c.same_digest()
        node = c.followers()[0]
        code, out, err = tool("inspect", "--dir", node.dir)
        assert code == 1 and "run" in err, "not while the node runs: " + err
        info = node.info()
        node.stop()
        code, out, err = tool("inspect", "--dir", node.dir, "--json")
        seen = json.loads(out)
        assert code == 0 and err == "" and seen["problem"] == "", (code, out, err)
        assert (seen["node_id"], seen["cluster_id"]) == (node.number, info["raft_cluster_id"])
        assert seen["state"]["applied_index"] >= int(info["raft_applied_index"])
        assert seen["last_index"] >= seen["state"]["applied_index"]
        assert [m["id"] for m in seen["members"]] == [1, 2, 3]
        code, out, _ = tool("inspect", "--dir", node.dir)
        assert code == 0 and "this node" in out and "member of a cluster" in out, out
        code, out, err = tool("inspect", "--dir", os.path.join(c.dir, "nowhere"))
        assert code == 1 and "nowhere" in err, (code, out, err)


def test_recover_wants_to_be_sure():
    with Cluster(3) as c:
        c.leader().call("SET", "k", "v")
        c.same_digest()
        survivor = c.node(1)
        for n in c.nodes:
            n.stop()
        cluster_id = json.loads(tool("inspect", "--dir", survivor.dir, "--json")[1])["cluster_id"]
        code, out, err = tool("recover", "--dir", survivor.dir)
        assert code == 1 and "--yes" in err and "WARNING" in err, (code, out, err)
        code, out, err = tool("recover", "--dir", survivor.dir, "--dry-run")
        assert code == 0 and "Nothing was changed" in err, (code, out, err)
        for answer, wanted in (("yes", 1), (cluster_id[:8], 0)):
            t = Terminal(["recover", "--dir", survivor.dir], {})
            t.expect("to confirm:")
            os.write(t.fd, answer.encode() + b"\n")
            assert t.end() == wanted, t.seen
        survivor.start()
        wait_for("the survivor to serve alone", lambda: survivor.call("GET", "k") == b"v")
        wait_for("the list of one", lambda: [r["id"] for r in member_list(survivor)] == [1])


def test_repair_wipes_and_joins_again():
    with Cluster(3) as c:
        fill_some(c.leader(), 20)
        c.same_digest()
        node = c.followers()[0]
        code, out, err = tool("repair", "--dir", node.dir, "--from-peers", "--yes")
        assert code == 1 and "run" in err, "not while the node runs: " + err
        node.stop()
        code, out, err = tool("repair", "--dir", node.dir, "--from-peers")
        assert code == 1 and "--yes" in err, (code, out, err)
        assert os.path.exists(os.path.join(node.dir, "CURRENT"))
        code, out, err = tool("repair", "--dir", node.dir, "--from-peers", "--yes")
        assert code == 0 and "start the node" in out, (code, out, err)
        assert not os.path.exists(os.path.join(node.dir, "CURRENT"))
        node.start()
        wait_for("three voters again", lambda: sorted(
            r["role"] for r in member_list(c.leader()) if r["connected"]) == ["voter"] * 3)
        c.same_digest()


# ---- holdfast bench -------------------------------------------------------------------------------------------

def test_bench_refuses_nonsense():
    nowhere = ("--server", f"127.0.0.1:{dead_port()}")
    for args in (("-c", "0"), ("-c", "20001"), ("-P", "0"), ("-n", "0"), ("-n", "-5"), ("-r", "0"), ("-d", "-1"),
                 ("--rate", "0"), ("--rate", "fast"), ("--rate", "1e99"), ("--time", "0"), ("--time", "nan"),
                 ("--time", "5x"), ("-t", "set,nosuch"), ("-t", ""), ("-t", "set", "GET", "k"), ("--interval", "--csv"),
                 ("-c", "10000", "-P", "10000"), ("-c",), ("--nosuch",)):
        code, out, err = tool("bench", *nowhere, *args)
        assert (code, out) == (2, "") and err.startswith("holdfast: "), (args, code, err)
    assert tool("bench", *nowhere)[0] == 3


def test_bench_touches_the_keys_that_it_names():
    with Cluster(1) as c:
        def bench(*args):
            code, out, err = tool("bench", *at(c.node(1)), "--json", *args)
            assert err == "", err
            return code, [json.loads(line) for line in out.splitlines()]

        code, (got,) = bench("-n", "500", "-r", "250", "-P", "3", "SET", "a:{scattered}", "__data__")
        assert code == 0 and (got["ok"], got["errors"]) == (500, {}), got
        assert c.node(1).call("DBSIZE") == 250
        assert len(c.node(1).call("GET", "a:000000000249")) == 100
        code, got = bench("-n", "300", "-r", "20", "-t", "set,get,exec,once")
        assert code == 0 and [g["test"] for g in got] == ["set", "get", "exec", "once"], got
        assert all((g["ok"], g["errors"]) == (300, {}) for g in got), got
        assert c.node(1).call("DBSIZE") <= 250 + 20 + 1, "bench:counter is one more"
        code, (got,) = bench("-n", "10", "INCR", "a:000000000000")
        assert code == 1 and (got["ok"], got["errors"]) == (0, {"ERR": 10}), got


def test_bench_counts_from_when_a_request_was_due():
    """One client at a fixed rate, a server that stands still for a second, dies and comes back, and Ctrl-C."""
    with Cluster(1) as c:
        node = c.node(1)
        p = subprocess.Popen([TOOL, "bench", *at(node), "--json", "--interval", "-c", "1", "--rate", "100", "--time",
                              "100", "--no-prepare", "-t", "get"], stdout=subprocess.PIPE, text=True, env=CLEAN)

        def next_second(condition):
            while True:
                got = json.loads(p.stdout.readline())
                if condition(got):
                    return got

        try:
            next_second(lambda g: g["ok"] > 0)
            node.pause()
            next_second(lambda g: g["ok"] == 0)
            node.resume()
            # All that fell due meanwhile was late, not only the one request that was under way.
            assert next_second(lambda g: g["ok"] > 110)["p99_ms"] > 500
            node.kill()
            next_second(lambda g: g["ok"] == 0)
            node.start()
            next_second(lambda g: g["ok"] > 110)
            p.send_signal(signal.SIGINT)
            got = next_second(lambda g: "seconds" in g)
            assert got["reconnects"] == 1 and got["errors"] in ({}, {"DISCONNECTED": 1}), got  # {}: it was idle
            assert p.wait(PATIENCE) == (1 if got["errors"] else 0)
            assert got["ok"] + got["unanswered"] + got["unsent"] + 1 >= 100 * got["seconds"] - 1, got
        finally:
            p.kill()
            p.communicate()


# ---- the server's own face ------------------------------------------------------------------------------------

def test_server_without_arguments_is_a_cluster_of_one():
    for port in (7379, 17379, 8379):
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            print(f"     port {port} is in use here; not run")
            return
    with tempfile.TemporaryDirectory() as where:
        p = subprocess.Popen([SERVER], cwd=where, env=CLEAN, stderr=subprocess.DEVNULL)
        try:
            wait_for("an answer", lambda: Conn(7379).call("SET", "k", "v") == "OK")
            assert os.path.isdir(os.path.join(where, "holdfast-data"))
            assert tool("cli", "GET", "k") == (0, "v\n", "")
            code, out, _ = tool("status")
            assert code == 0 and "1 of 1 nodes answer" in out
        finally:
            p.terminate()
            assert p.wait(PATIENCE) == 0


METRIC = re.compile(r'^[a-zA-Z_:][a-zA-Z0-9_:]*(\{[a-z_]+="(?:[^"\\\n]|\\.)*"(,[a-z_]+="(?:[^"\\\n]|\\.)*")*\})? '
                    r'(-?[0-9.]+(e[+-]?[0-9]+)?|[+-]Inf|NaN)$')


def test_http_pages_of_a_node():
    with Cluster(3) as c:
        leader = c.leader()
        leader.call("SET", "k", "v")
        for n in c.nodes:
            assert n.http("/healthz") == (200, "ok\n")
            wait_for(f"node {n.number} to be ready", lambda: n.http("/readyz") == (200, "ready\n"))
            code, text = n.http("/metrics")
            assert code == 200
            typed = set()
            for line in text.rstrip("\n").split("\n"):
                if line.startswith("# TYPE "):
                    name, kind = line.split(" ")[2:]
                    assert name not in typed, f"{name} is declared twice"
                    assert kind in ("counter", "gauge", "histogram", "summary"), line
                    typed.add(name)
                elif not line.startswith("#"):
                    assert METRIC.match(line), f"not Prometheus text: {line!r}"
                    name = re.split(r"[{ ]", line)[0]
                    assert name.startswith("holdfast_"), line
                    assert name in typed or re.sub(r"_(bucket|sum|count)$", "", name) in typed, f"no TYPE for {line}"
            assert len(typed) > 20, text
            code, text = n.http("/status")
            status = json.loads(text)
            assert code == 200 and status["role"] == ("leader" if n is leader else "follower"), text
            assert status["leader_id"] == leader.number and len(status["peers"]) == 2, text
            assert n.http("/nothing")[0] == 404
        for n in c.nodes:
            if n is not leader:
                n.kill()
        wait_for("a leader without followers to be unready", lambda: leader.http("/readyz")[0] == 503)
        assert leader.http("/healthz") == (200, "ok\n")


def test_settings_come_from_flags_file_and_environment():
    with tempfile.TemporaryDirectory() as where:
        path = os.path.join(where, "holdfast.conf")
        with open(path, "w", encoding="ascii") as f:
            f.write("# three sources\nmaxclients 222\ntimeout 22\n")
        with Cluster(1, extra=["--config", path, "--timeout", "33"]) as c:
            n = c.node(1)
            n.kill()
            n.start(env={"HOLDFAST_MAX_ARGS": "1111", "HOLDFAST_MAXCLIENTS": "111"})
            c.settle()
            assert n.call("CONFIG", "GET", "max-args") == [b"max-args", b"1111"]
            assert n.call("CONFIG", "GET", "maxclients") == [b"maxclients", b"222"]
            assert n.call("CONFIG", "GET", "timeout") == [b"timeout", b"33"]
            assert n.info("server")["config_file"] == path
            # Live settings take effect: one connection more than allowed is turned away.
            first, second = n.conn(), n.conn()
            wait_for("earlier connections to be gone",
                     lambda: b"connected_clients:2\r" in first.call("INFO", "clients"))
            assert first.call("CONFIG", "SET", "maxclients", "2") == "OK" and second.call("PING") == "PONG"
            third = n.conn()
            third.send("GET", "k")
            reply = third.read()
            assert isinstance(reply, ReplyError) and "max number of clients" in str(reply), reply
            for conn in (first, second, third):
                conn.close()


def test_wrong_settings_end_the_start_and_name_the_place():
    def refused(text, *args, env=None):
        p = subprocess.run([SERVER, *args], capture_output=True, text=True, timeout=PATIENCE,
                           env={**CLEAN, **(env or {})}, stdin=subprocess.DEVNULL)
        assert p.returncode == 78 and text in p.stderr, (p.returncode, p.stderr)

    refused("--bogus", "--bogus", "1")
    refused("--id needs a value", "--id")
    refused("--id must be from 1", "--id", "0")
    refused("HOLDFAST_ID", env={"HOLDFAST_ID": "x"})
    for text, problem in (("id 1\nlisten\n", ":2: listen has no value"),
                          ("id 1\nrequirepass \"\"\n\nbogus 2\n", ":4: unknown setting 'bogus'")):
        with tempfile.NamedTemporaryFile("w", suffix=".conf") as f:
            f.write(text)
            f.flush()
            refused(f.name + problem, "--config", f.name)


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
