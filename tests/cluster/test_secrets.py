#!/usr/bin/env python3
"""Passwords and other secrets stay out of `ps`, the histories, the slow log, MONITOR, the log and --check.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_secrets.py [part of a test's name ...]"""
import contextlib
import os
import socket
import subprocess
import tempfile

from browser import Page
from harness import CLEAN, HOLDFAST, HOLDFASTD, PATIENCE, Cluster, Conn, at, free_ports, run_tests, tool, wait_for
from replies import error_of
from shards import Sharded
from shells import Terminal

SECRET = "s3cret-of-16-characters"
# Each has a secret word.
LINES = [line.replace("%", SECRET) for line in (
    "AUTH %", "AUTH me %", "HELLO 2 AUTH me %", "ACL SETUSER me >%", "ACL SETUSER >%", "ACL SETUSR me >%",
    "HF.TENANT CREATE a %", "hf.tenant create b % MAX-BYTES 1mb", "HF.TENANT SWITCH c 0 1 1 %",
    "CONFIG SET maxclients 99 tls-key-file-pass %", "CONFIG SET peer-secret %", "CONFIG SET archive-secret-key %",
    "CONFIG SET otlp-headers key=%", "CONFIG SET masterauth %", "CONFIG SET maxclients requirepass %",
    "CONFIG SET archive https://me:%@127.0.0.1/bucket", "CONFIG SET otlp-endpoint http://127.0.0.1/?token=%",
    "MIGRATE h 1 k 0 1 AUTH2 me %", "ATUH %", "ACL DRYRUN default AUTH %", "COMMAND GETKEYS HF.TENANT CREATE d %",
    "HF.ONCE 1 1 HF.TENANT CREATE e %", "HF.TXN IF 0 THEN 1 4 HF.TENANT CREATE f %", "HF.NODE 1 CONFIG SET x %",
    "HF.FOLLOW APPLY s 1 1 id 0 0 0 0 2 AUTH %")]
HARMLESS = ["SET auth hello", "CONFIG SET maxclients 99 slowlog-max-len 999", "ACL GETUSER me", "HF.TENANT INFO a",
            "HF.TXN IF 0 THEN 2 3 SET k hello 2 GET k", "CONFIG GET requirepass"]


def command_line(pid):
    with open(f"/proc/{pid}/cmdline", "rb") as f:
        return f.read().decode().replace("\0", " ")


def test_the_slow_log_and_monitor_agree_with_the_page():
    with Cluster(1) as c:
        node = c.nodes[0]
        conn, monitor, page = node.conn(), node.conn(), Page(node)
        conn.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
        monitor.call("MONITOR")
        for line in LINES + HARMLESS:
            conn.send(*line.split())
            conn.read()
        conn.call("ECHO", "end")
        shown = [monitor.read()]
        while '"end"' not in shown[-1]:
            shown.append(monitor.read())
        assert SECRET not in str(shown) and any('"SET" "k" "hello" "2" "GET" "k"' in line for line in shown), shown
        slow = [b" ".join(entry[3]).decode() for entry in conn.call("SLOWLOG", "GET", -1)]
        assert SECRET not in str(slow) and "HF.TENANT CREATE a (redacted)" in slow and set(HARMLESS) <= set(slow), slow
        page.login()
        commands = [line.split() for line in LINES + HARMLESS + ["SET never run"]]
        replies = page.post("/ui/secret", {"commands": commands})["replies"]
        assert replies == [True] * len(LINES) + [False] * (len(HARMLESS) + 1), replies
        assert conn.call("EXISTS", "never") == 0


def test_the_history_of_the_shell_omits_secrets():
    with Cluster(1) as c, tempfile.TemporaryDirectory() as home:
        prompt = f"127.0.0.1:{c.node(1).port}> "
        t = Terminal(["cli", *at(c.node(1))], {"HOME": home})
        t.expect(prompt)
        for line in [*LINES, f"2 HF.TENANT CREATE g {SECRET}", f"HF.TENANT CREATE h '{SECRET}",
                     f"CONFIG SET archive 'https://me:{SECRET}@h", *HARMLESS, "help set",
                     f"connect redis://me:{SECRET}@127.0.0.1"]:
            t.type(f"{line}\r")
            t.expect("\n")
            t.expect("> ")
        t.type("quit\r")
        assert t.end() == 0
        with open(os.path.join(home, ".holdfast_history"), encoding="utf-8") as f:
            history = f.read().replace("\\040", " ").splitlines()
        assert history[1:] == [*HARMLESS, "help set", "quit"], history


def test_the_tool_removes_secrets_from_its_command_line():
    """A server that never answers keeps each tool waiting. It must still receive the secret."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(PATIENCE)
        address = "127.0.0.1:%d" % server.getsockname()[1]
        here = ["--server", address]
        for words in (["-a", SECRET, "status", *here], ["status", f"--password={SECRET}", *here],
                      ["cli", "--pass", SECRET, *here, "PING"], ["cli", "-u", f"redis://me:{SECRET}@{address}", "PING"],
                      *(["cli", *here, *line.split()] for line in LINES)):
            with subprocess.Popen([HOLDFAST, *words], env=CLEAN, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                  stderr=subprocess.DEVNULL) as process:
                try:
                    link = server.accept()[0]
                    link.settimeout(PATIENCE)
                    shown = command_line(process.pid)
                    assert SECRET not in shown and address in shown, shown
                    assert SECRET.encode() in link.recv(4096), words
                finally:
                    process.kill()
                link.close()
        with subprocess.Popen([HOLDFAST, "tenant", "create", "a", "--password", SECRET, *here], env=CLEAN) as process:
            try:
                with server.accept()[0]:
                    shown = command_line(process.pid)
                    process.kill()
                assert SECRET not in shown and "tenant create a" in shown, shown
            finally:
                process.kill()
    for words in ([f"--pasword={SECRET}"], ["status", f"--pasword={SECRET}"], [f"--password={SECRET}", "dev"],
                  [f"redis://:{SECRET}@127.0.0.1"]):
        code, _, err = tool(*words)
        assert code == 2 and SECRET not in err, err
    err = tool("backup", "verify", f"https://me:{SECRET}@127.0.0.1/file")[2]
    assert "*@127.0.0.1/file" in err and SECRET not in err, err


def test_a_node_shows_no_secret():
    closed = f"127.0.0.1:{free_ports(1)}"
    with Cluster(1, extra=["--peer-secret", SECRET, f"--otlp-headers=key={SECRET}",
                           "--otlp-endpoint", f"http://me:{SECRET}@{closed}/v1/traces?token={SECRET}"]) as c:
        node = c.nodes[0]
        shown = command_line(node.proc.pid)
        assert SECRET not in shown and f"@{closed}/v1/traces?" in shown, shown
        assert closed.encode() in node.call("CONFIG", "GET", "otlp-endpoint")[1]
        assert SECRET not in str(node.call("CONFIG", "GET", "*")) + str(node.call("INFO", "everything"))


def test_a_node_keeps_its_secret_when_it_restarts_itself():
    """An idle node does that when it joins a shard, and again when it forks. Its peers demand the secret."""
    with Sharded(2, voters=1, extra=["--peer-secret", SECRET]) as c:
        shown = [command_line(node.proc.pid) for node in c.nodes]
        assert SECRET not in str(shown) and "--peer-secret" not in shown[-1], shown
        assert c.call("SET", c.key_in(1), "v") == "OK"


def test_check_prints_no_secret():
    def check(*words):
        p = subprocess.run([HOLDFASTD, "--check", f"--dir={home}/data", *words], env=CLEAN, capture_output=True,
                           text=True, timeout=PATIENCE, check=False)
        assert SECRET not in p.stdout + p.stderr, p
        return p.stdout + p.stderr

    with tempfile.TemporaryDirectory() as home:
        path = f"{home}/holdfast.conf"
        for name in ("otlp-endpoint", "tier-url", "tier-endpoint", "archive-endpoint"):
            for url in (f"https://me:{SECRET}@127.0.0.1/b", f"https://me:a/b?@{SECRET}@127.0.0.1",
                        f"me:{SECRET}@127.0.0.1", f"https://127.0.0.1/b?token={SECRET}"):
                with open(path, "w", encoding="ascii") as f:
                    f.write(f"{name} {url}\n")
                assert f"{name} " in check(f"--{name}", url) and f"{name} " in check("--config", path)
        assert "https://127.0.0.1/b " in check("--tier-url", "https://127.0.0.1/b")
        assert "/srv/a@b?c " in check("--tier-url", "/srv/a@b?c")
        assert "cannot be a URL" in check("--join", f"redis://me:{SECRET}@127.0.0.1:1")
        assert "unknown option '--requirepas'" in check(f"--requirepas={SECRET}")
        # The last flag counts, and overrides the file.
        with open(path, "w", encoding="ascii") as f:
            f.write("requirepass other\n")
        out = check("--config", path, "--requirepass", "x", "--requirepass", SECRET)
        assert f"requirepass ({len(SECRET)} characters, not shown)" in out and "# --requirepass" in out, out
        out = check("--otlp-endpoint=http://a@127.0.0.1", "--otlp-endpoint=http://127.0.0.1:2")
        assert "http://127.0.0.1:2 " in out, out


def accepts_only_the_secret(port):
    with contextlib.suppress(OSError), contextlib.closing(Conn(port)) as conn:
        assert "WRONGPASS" in error_of(conn, "AUTH", "other")
        return conn.call("AUTH", SECRET) == "OK"
    return False


def test_the_nodes_of_a_supervisor_get_secrets_outside_their_arguments():
    with tempfile.TemporaryDirectory() as home:
        port = free_ports(3)
        peer, http = port + 1, port + 2
        with open(f"{home}/conf", "w", encoding="ascii") as f:
            f.write("requirepass other\n")
        with subprocess.Popen([HOLDFASTD, "--config", f"{home}/conf", "--processes", "1", "--machine", "a",
                               "--dir", f"{home}/data", "--listen", f"127.0.0.1:{port}", "--requirepass", SECRET,
                               "--peer-listen", f"127.0.0.1:{peer}", "--http-listen", f"127.0.0.1:{http}",
                               f"--peer-secret={SECRET}", "--log-file", f"{home}/log"], env=CLEAN) as supervisor:
            try:
                wait_for("the node", lambda: accepts_only_the_secret(port))
                with open(f"/proc/{supervisor.pid}/task/{supervisor.pid}/children", encoding="ascii") as f:
                    shown = command_line(int(f.read()))
                assert "--process 0" in shown and "requirepass" not in shown and "peer-secret" not in shown, shown
                assert SECRET not in command_line(supervisor.pid)
            finally:
                supervisor.terminate()


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
