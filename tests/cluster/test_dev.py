#!/usr/bin/env python3
"""holdfast dev, the cluster on one machine, also by its old name deploy/cluster.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_dev.py [part of a test's name ...]"""
import concurrent.futures
import contextlib
import json
import os
import pty
import re
import select
import shutil
import signal
import socket
import subprocess
import tempfile
import time

from harness import CLEAN, HOLDFAST, HOLDFASTD, PATIENCE, Conn, Skip, free_ports, run_tests, tool, wait_for
from releases import TOP
from shells import Shell

SERVER = os.path.abspath(HOLDFASTD)
DEV = [os.path.abspath(HOLDFAST), "dev"]
SCRIPT = [os.path.join(TOP, "deploy", "cluster")]


class Deploy:
    """A cluster in a directory, by the commands that `program` takes."""

    def __init__(self, base, directory, program=None, env=None):
        self.base, self.dir, self.program = base, directory, program or DEV
        # The ports for Kafka's clients would lie in the range of another suite.
        self.env = {**CLEAN, "HOLDFASTD": SERVER, "HOLDFAST_KAFKA_LISTEN": "", **(env or {})}

    def command(self, *words, base=True):
        ports = ["--base-port", str(self.base)] if base and self.base is not None else []
        return [*self.program, "--dir", self.dir, *ports, *words]

    def __call__(self, *words, **options):
        p = subprocess.run(self.command(*words, **options), capture_output=True, text=True, timeout=PATIENCE * 3,
                           env=self.env, stdin=subprocess.DEVNULL)
        return p.returncode, p.stdout, p.stderr

    def ok(self, *words, **options):
        code, out, err = self(*words, **options)
        assert code == 0, f"{words}: exit {code}: {out}{err}"
        return out

    def refused(self, text, *words, **options):
        code, out, err = self(*words, **options)
        assert code != 0 and text in err, f"{words}: exit {code}, no '{text}' in: {out}{err}"

    def pid(self, n):
        with open(os.path.join(self.dir, f"node{n}", "pid"), encoding="ascii") as f:
            return int(f.read())

    def process(self, n):
        """The third word of the node's line in the table of status: how its process is."""
        return next(line.split()[2] for line in self.ok("status").split("\n") if line.startswith(str(n)))

    def call(self, n, *args):
        c = Conn(self.base + n - 1)
        try:
            return c.call(*args)
        finally:
            c.close()


class deployed:
    def __init__(self, nodes=5, **options):
        self.dir = tempfile.mkdtemp(prefix="holdfast test ")
        self.deploy = Deploy(free_ports(nodes), os.path.join(self.dir, "c"), **options)

    def __enter__(self):
        return self.deploy

    def __exit__(self, kind, value, trace):
        self.deploy.program = DEV
        code, out, err = self.deploy("wipe")
        shutil.rmtree(self.dir, ignore_errors=True)
        assert code == 0 or kind is not None, out + err


def test_secret_flags_do_not_become_arguments():
    with deployed(env={"HOLDFASTD_FLAGS": "--requirepass s3cret --maxclients 99", "HOLDFAST_PASSWORD": "s3cret"}) as d:
        d.ok("up")
        for n in (1, 3):
            with open(f"/proc/{d.pid(n)}/cmdline", "rb") as f:
                words = f.read().split(b"\0")
            assert b"--maxclients" in words and b"--requirepass" not in words and b"s3cret" not in words, words
            assert d.call(n, "AUTH", "s3cret") == "OK"


def test_it_does_what_it_says():
    with deployed() as d:
        out = d.ok("up")
        assert re.search(r"^ready: node \d leads$", out, re.M), out
        for n in (1, 2, 3):
            assert d.call(n, "SET", f"k{n}", n) == "OK"
            os.kill(d.pid(n), 0)
            assert "CLUSTER" in d.call(n, "INFO").decode().upper()
            assert d.call(n, "CONFIG", "GET", "state-memory-shares")[1] == b"3"
        d.ok("up")  # again: nothing to do
        pid = d.pid(2)
        d.ok("kill", "2")
        assert d.process(2) == "stopped"
        d.refused("not running", "kill", "2")
        d.ok("start", "2")
        assert d.pid(2) != pid and d.process(2) == "running"
        d.refused("is already running", "start", "2")
        wait_for("node 2 to serve", lambda: d.call(2, "GET", "k1") == b"1")
        d.ok("pause", "3")
        assert d.process(3) == "paused"
        d.ok("resume", "3")
        assert d.process(3) == "running"
        pid = d.pid(1)
        d.ok("restart", "1")
        assert d.pid(1) != pid
        wait_for("node 1 to serve", lambda: d.call(1, "GET", "k3") == b"3")
        assert "ready for clients" in d.ok("logs", "1")
        d.ok("pause", "2")
        d.ok("down")  # a paused node as well
        assert [d.process(n) for n in (1, 2, 3)] == ["stopped"] * 3
        d.ok("up", base=False)  # the ports are remembered
        assert d.call(1, "GET", "k2") == b"2"
        d.ok("wipe")
        assert not os.path.exists(d.dir)
        d.ok("down")
        d.ok("wipe")


def test_it_adds_a_node():
    with deployed() as d:
        d.ok("up")
        assert d.call(1, "SET", "k", "v") == "OK"
        out = d.ok("add")
        assert "node 4 (name node4) joined" in out, out
        assert d.call(4, "GET", "k") == b"v"
        code, out, _ = tool("member", "list", "--server", f"127.0.0.1:{d.base}", "--json")
        assert code == 0 and [r["role"] for r in json.loads(out)] == ["voter"] * 4, out
        d.ok("down")
        d.ok("up")  # all four
        assert [d.process(n) for n in (1, 2, 3, 4)] == ["running"] * 4
        wait_for("node 4 to serve", lambda: d.call(4, "GET", "k") == b"v")
        # One that was removed holds up nothing afterwards.
        code, out, err = tool("member", "remove", "node4", "--server", f"127.0.0.1:{d.base}")
        assert code == 0, (out, err)
        wait_for("node 4 to stop", lambda: d.process(4) == "removed")
        wait_for("the others to be ready",
                 lambda: all(b"raft_ready:1" in d.call(n, "INFO", "raft") for n in (1, 2, 3)))
        out = d.ok("rolling-restart")
        assert "all nodes restarted" in out and "node 4" not in out, out
        d.ok("down")
        assert "node 4 was removed" in d.ok("up")


def test_it_adds_a_far_learner():
    with deployed() as d:
        d.refused("--learner applies only to add", "up", "--learner")
        d.refused("--delay applies only to add --learner", "add", "--delay", "100")
        for delay in ("1001", "-1", "1s", ""):
            d.refused("from 0 to 1000", "add", "--learner", "--delay", delay)
        d.ok("up")
        for n in (1, 2, 3):
            level, newest = re.findall(rb"feature_level(?:_max)?:(\d+)", d.call(n, "INFO", "members"))
            assert level == newest
        assert "joined as a learner" in d.ok("add", "--learner", "--delay", "100")
        d.ok("restart", "4")  # the role and the delay are remembered
        assert d.call(4, "GET", "k") is None and b"member_role:learner" in d.call(4, "INFO", "members")
        began = time.monotonic()
        assert d.call(1, "SET", "k", "v") == "OK"
        wait_for("the write to arrive", lambda: d.call(4, "HF.READ", "eventual", "GET", "k") == b"v", every=0.002)
        assert time.monotonic() - began > 0.098
        d.ok("kill", "4")
        wait_for("the relay to end", lambda: socket.create_server(("127.0.0.1", d.base + 753)).close() is None)


def test_it_restarts_one_by_one():
    with tempfile.TemporaryDirectory() as home:
        server = os.path.join(home, "holdfastd")
        shutil.copy(SERVER, server)
        with deployed(env={"HOLDFASTD": server}) as d:
            d.ok("up")
            assert d.call(1, "SET", "k", "v") == "OK"
            pids = [d.pid(n) for n in (1, 2, 3)]
            assert "a build other than" not in d.ok("up")
            shutil.copy(SERVER, server + ".new")
            os.replace(server + ".new", server)  # as a build does
            assert "a build other than" in d.ok("up") and d.process(2) == "outdated"
            leader = next(n for n in (1, 2, 3) if b"raft_state:leader" in d.call(n, "INFO", "raft"))
            out = d.ok("rolling-restart")
            restarted = [int(n) for n in re.findall(r"^node (\d) restarted", out, re.M)]
            assert sorted(restarted) == [1, 2, 3] and restarted[-1] == leader, out
            assert not set(pids) & {d.pid(n) for n in (1, 2, 3)}
            assert "a build other than" not in d.ok("up") and d.call(3, "GET", "k") == b"v"
            # One that is away already: no other is taken away.
            d.ok("kill", "2")
            pids = [d.pid(n) for n in (1, 3)]
            d.refused("node 2 is not running", "rolling-restart")
            assert pids == [d.pid(n) for n in (1, 3)]
            d.ok("start", "2")
            # One that does not come back ends it.
            with open(server + ".new", "w", encoding="ascii") as f:
                f.write("#!/bin/sh\nexit 1\n")
            os.chmod(server + ".new", 0o755)
            os.replace(server + ".new", server)
            wait_for("all nodes to be ready", lambda: b"raft_ready:1" in d.call(2, "INFO", "raft"))
            d.refused("has exited", "rolling-restart")
            assert sorted(d.process(n) for n in (1, 2, 3)) == ["outdated", "outdated", "stopped"]


def test_five_and_a_neighbour():
    """By the old name."""
    with deployed(program=SCRIPT) as five, deployed(program=SCRIPT) as three:
        five.ok("up", "5")
        three.ok("up", "3")
        assert five.call(5, "SET", "k", "five") == "OK" and three.call(3, "SET", "k", "three") == "OK"
        assert (five.call(1, "GET", "k"), three.call(1, "GET", "k")) == (b"five", b"three")
        three.ok("down")
        assert five.call(2, "GET", "k") == b"five"
        five.refused("deploy/cluster: the cluster in", "up", "3")
        five.refused("was created with 5 nodes", "up", "3")


def test_nodes_outlive_the_terminal():
    with deployed(env={"HOLDFAST_REQUIREPASS": "long and secret"}) as d:
        pid, terminal = pty.fork()
        if pid == 0:
            os.execve(d.program[0], d.command("up"), d.env)
        said = b""
        while b"ready: node" not in said:
            assert select.select([terminal], [], [], PATIENCE * 3)[0], said
            said += os.read(terminal, 4096)
        os.close(terminal)  # the kernel sends SIGHUP to whom it controls
        os.waitpid(pid, 0)
        assert [d.process(n) for n in (1, 2, 3)] == ["running"] * 3
        assert [os.stat(os.path.join(d.dir, name)).st_mode & 0o077 for name in ("", "node1")] == [0, 0]
        del d.env["HOLDFAST_REQUIREPASS"]
        code, out, err = d("status")
        assert code == 0 and "NOAUTH" in err and "HOLDFAST_PASSWORD" in err, (out, err)


def test_it_starts_from_a_backup():
    with deployed() as one, deployed() as two:
        one.ok("up")
        assert one.call(1, "SET", "k", "v") == "OK"
        file, archive = (os.path.join(os.path.dirname(one.dir), name) for name in ("backup", "archive"))
        os.mkdir(archive)
        assert one.call(1, "CONFIG", "SET", "archive", archive) == "OK"
        code, out, err = tool("backup", "--server", f"127.0.0.1:{one.base}", "--out", file)
        assert code == 0, (out, err)
        one.ok("wipe")
        two.refused("was not restored", "restore", "/no/such/backup")
        out = two.ok("restore", file)
        assert "node 3 (name node3) joined" in out and two.call(3, "GET", "k") == b"v", out
        assert two.call(1, "INFO", "archive").split()[2:] == [b"archive_enabled:0"]
        two.refused("wipe it first", "restore", file)


def test_it_refuses():
    with deployed() as d:
        code, out, err = d()
        assert (code, out) == (2, "") and err.startswith("usage: holdfast dev "), err
        assert d.ok("--help") == err
        d.refused("there is no cluster", "status")
        d.refused("there is no cluster", "kill", "1")
        d.refused("3 or 5", "up", "4")
        d.refused("unknown subcommand 'fly'", "fly")
        for base in (0, 55534, 65535, 70000):
            d.base, saved = base, d.base
            d.refused("is out of range", "up")
            d.base = saved
        d.base, saved = "many", d.base
        d.refused("must be a number", "up")
        d.base = saved
        with socket.create_server(("127.0.0.1", d.base + 1)):
            d.refused(f"port {d.base + 1} is in use by another program", "up")
        assert not os.path.exists(d.dir)
        d.base += 1  # another place may be chosen then
        d.ok("up")
        neighbour = Deploy(d.base + 2, d.dir + "2")
        neighbour.refused(f"port {d.base + 2} is in use by the cluster in {d.dir} ", "up")
        neighbour.refused("A cluster is running in /", "status")
        d.refused("number of a node, 1 to 3", "kill", "4")
        d.refused("number of a node, 1 to 3", "kill")
        d.base += 1
        d.refused("has base port", "status")
        d.base -= 1
    with deployed(env={"HOLDFASTD": "/no/such/holdfastd"}) as d:
        d.refused("cannot find the program", "up")
    with deployed(env={"HOLDFASTD_FLAGS": "--no-such-flag 1"}) as d:
        d.refused("unknown option", "up")


def test_it_ignores_clusters_in_other_networks():
    alone = ["unshare", "--net"]
    if os.geteuid() != 0 or subprocess.run([*alone, "true"], capture_output=True).returncode != 0:
        raise Skip("needs root and network namespaces")
    with deployed() as d:
        d.ok("up", "1")
        Deploy(d.base, d.dir + "2").refused("A cluster is running", "status")
        _, _, err = Deploy(d.base, d.dir + "2", [*alone, *DEV])("status")
        assert "there is no cluster" in err and "A cluster is running" not in err, err


def test_it_chooses_peer_ports():
    """None that the kernel gives to outgoing connections; a cluster that was saved without a choice keeps P+10000."""
    # In a network of its own, where no outgoing connection has one of these ports just now.
    alone = ["unshare", *([] if os.geteuid() == 0 else ["--map-root-user"]), "--net"]
    p = subprocess.run([*alone, "cat", "/proc/sys/net/ipv4/ip_local_port_range"], capture_output=True, text=True)
    if p.returncode != 0:
        raise Skip(f"no network namespace can be made here: {p.stderr.strip()}")
    low, high = map(int, p.stdout.split())
    if low < 20000:
        raise Skip("nearly all ports are for outgoing connections")
    with deployed(program=[*alone, *DEV], env={"HOLDFASTD": "/bin/echo"}) as d:  # it logs how it was started, and ends
        d.base = low - 9000
        port = int(re.search(r"--peer-listen 127.0.0.1:(\d+)", d("up")[2])[1])
        assert not low <= port <= high, port
        with open(os.path.join(d.dir, "cluster.conf"), "w", encoding="ascii") as f:
            f.write(f"base_port={d.base}\nnodes=3\nadded=0\n")
        d.refused(f"--peer-listen 127.0.0.1:{d.base + 10000}", "up")


def test_it_finds_ports_beside_the_service():
    """Where the package is installed, its service has the default ports. The old name goes with these ports only."""
    shell = Shell()
    try:
        shell.run("holdfastd --dir \"$PWD/service\" --kafka-listen 127.0.0.1:9480 >log 2>&1 &"
                  "until holdfast cli PING; do sleep 0.02; done")
        assert "port 7379 is in use" in shell.run("deploy/cluster up")
        out = shell.run("holdfast dev up")
        assert out.startswith("port 7379 is in use") and "HOLDFAST_SERVER=127.0.0.1:7479,127.0.0.1:7480," in out, out
        assert "node 2 does not serve Kafka clients: port 9480 is in use" in out, out
        assert "for Kafka clients: 127.0.0.1:9479,127.0.0.1:9481\n" in out, out
        assert "for libSQL clients: http://127.0.0.1:10479 http://127.0.0.1:10480 http://127.0.0.1:10481\n" in out, out
        assert "running" in shell.run("deploy/cluster status")
        out = shell.run("mkdir other; cd other; holdfast dev up")
        assert "HOLDFAST_SERVER=127.0.0.1:7579," in out, out
    finally:
        shell.close()


def free(directory):
    """A cluster without a base port, and with the Kafka port."""
    d = Deploy(None, directory)
    del d.env["HOLDFAST_KAFKA_LISTEN"]
    return d


def ports_of(status):
    return [int(status[name].rpartition(":")[2]) for name in ("redis", "cluster", "kafka", "sql", "http")]


def test_free_ports_for_simultaneous_runs():
    up = ("up", "1", "--free-ports", "--json")
    with tempfile.TemporaryDirectory(prefix='holdfast "test" ') as home, contextlib.ExitStack() as stack:
        late, *runs = [free(f"{home}/{i}") for i in range(7)]
        for d in (late, *runs):
            stack.callback(d, "wipe")
        with concurrent.futures.ThreadPoolExecutor(len(runs)) as pool:
            started = list(pool.map(lambda d: json.loads(d.ok(*up)), runs))
        ports = {port for status in started for port in ports_of(status)}
        assert len(ports) == 5 * len(runs), started
        for port in ports:
            socket.create_connection(("127.0.0.1", port)).close()

        d, first = min(zip(runs, started), key=lambda run: ports_of(run[1]))
        assert (first["dir"], first["leader"], first["tls"]) == (os.path.realpath(d.dir), 1, None), first
        assert [(n["pid"], n["role"], ports_of(n)) for n in first["nodes"]] == [(d.pid(1), "leader", ports_of(first))]
        assert tool("tenant", "create", "a", "--server", first["redis"])[0] == 0
        assert d.ok("kill", "leader") == "node 1 killed\n"
        d.refused("no running node is the leader", "kill", "leader")
        stopped = json.loads(d.ok("status", "--json"))
        assert (stopped["leader"], stopped["nodes"][0]["pid"], ports_of(stopped)) == (None, None, ports_of(first))
        assert not ports & set(ports_of(json.loads(late.ok(*up))))
        with socket.create_server(("127.0.0.1", ports_of(first)[2])):
            d.refused("is in use", "start", "1")
        d.ok("start", "1")
        assert ports_of(json.loads(d.ok(*up))) == ports_of(first)
        d.ok("add")
        grown = json.loads(d.ok("status", "--json"))
        assert grown["kafka"] == f"{first['kafka']},{grown['nodes'][1]['kafka']}" and grown["sql"] == first["sql"]


def test_each_network_namespace_has_its_own_reservations():
    with contextlib.closing(Shell()) as one, contextlib.closing(Shell()) as other:
        for shell in (one, other):
            status = json.loads(shell.run("holdfast dev up 1 --free-ports --json"))
            link = f"/tmp/holdfast-dev-ports-{ports_of(status)[0]}-$(stat -Lc %i /proc/self/ns/net)"
            assert shell.run(f"link={link}; readlink $link") == f"{status['dir']}/cluster.conf"
        for shell in (one, other):
            assert shell.run("holdfast dev wipe > /dev/null; readlink $link") == ""


def test_one_node():
    with deployed() as d:
        d.refused("cannot be combined", "up", "1", "--free-ports")
        d.refused("at least 3 nodes", "up", "1", "--shards", "2")
        d.refused("--json applies only to", "down", "--json")
        assert "ready: node 1 leads" in d.ok("up", "1")
        d.refused("created without --free-ports", "up", "--free-ports", base=False)
        d.refused("was created with 1 node;", "up", "3")
        assert d.call(1, "SET", "k", "v") == "OK"
        d.ok("rolling-restart")
        d.ok("add")
        assert d.call(2, "GET", "k") == b"v"
        status = json.loads(d.ok("status", "--json"))
        assert (status["redis"], status["kafka"]) == (f"127.0.0.1:{d.base},127.0.0.1:{d.base + 1}", None), status


def test_it_leaves_processes_of_others_alone():
    """A pid file that outlived its process names a stranger: no command may touch it."""
    with deployed() as d:
        d.ok("up")
        d.ok("kill", "1")
        stranger = subprocess.Popen(["sleep", "1000"])
        try:
            with open(os.path.join(d.dir, "node1", "pid"), "w", encoding="ascii") as f:
                f.write(f"{stranger.pid}\n")
            assert d.process(1) == "stopped"
            d.refused("not running", "kill", "1")
            d.ok("down")
            assert stranger.poll() is None
        finally:
            stranger.send_signal(signal.SIGKILL)
            stranger.wait()


def test_shards():
    def table():
        """(role, shard, machine) of each node."""
        return [(row[5], *row[9:]) for row in map(str.split, d.ok("status").splitlines()[1:])]

    with deployed(8) as d:
        d.refused("from 1 to 16", "up", "--shards", "17")
        d.refused("only to up", "add", "--shards", "2")
        assert "ready: holdfast status" in d.ok("up", "--shards", "2")
        assert [row[1:] for row in table()] == [(shard, machine) for shard in "01" for machine in "123"]
        for key in "ab":  # in different halves of the slots
            assert d.call(1, "SET", key, key) == "OK"
        d.refused("cannot be merged", "up", "--shards", "1")
        d.refused("one shard", "add", "--learner")
        assert "machine node7 has 2 idle nodes" in d.ok("add")
        assert table()[6:] == [("idle", "-", "node7")] * 2
        nodes = json.loads(d.ok("status", "--json"))["nodes"]
        assert [n["shard"] for n in nodes] == [0, 0, 0, 1, 1, 1, None, None] and nodes[7]["redis"] is None, nodes
        d.ok("kill", "4")
        d.ok("start", "4")
        d.ok("down")
        d.ok("up")
        assert d.ok("rolling-restart").count("restarted") == 9
        assert [d.call(5, "GET", key) for key in "ab"] == [b"a", b"b"]

        saved = os.path.join(os.path.dirname(d.dir), "saved")
        code, out, err = tool("backup", "--server", f"127.0.0.1:{d.base}", "--out", saved)
        assert code == 0, (out, err)
        d.ok("wipe")
        os.rename(f"{saved}/shard-1.zst", f"{saved}/away")
        d.refused("was not restored", "restore", saved)
        assert not os.path.exists(d.dir)
        os.rename(f"{saved}/away", f"{saved}/shard-1.zst")
        d.ok("restore", saved)
        assert sorted(row[1:] for row in table()) == [(shard, m) for shard in "01" for m in ("1", "node3", "node5")]
        assert [d.call(6, "GET", key) for key in "ab"] == [b"a", b"b"]


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
