#!/usr/bin/env python3
"""holdfastd --processes: the settings of its nodes, and the supervisor."""
import os
import re
import signal
import socket
import subprocess
import tempfile

from harness import CLEAN, HOLDFASTD, PATIENCE, Cluster, Remote, run_tests, wait_for
from shards import Machines, shard_list


def check(*args, env=None):
    """holdfastd --check: (exit code, {setting: value}, errors)."""
    with tempfile.TemporaryDirectory() as empty:
        p = subprocess.run([os.path.abspath(HOLDFASTD), *map(str, args), "--check"], capture_output=True, text=True,
                           timeout=PATIENCE, env={**CLEAN, **(env or {})}, cwd=empty)
        assert os.listdir(empty) == []
    return p.returncode, dict(line.split()[:2] for line in p.stdout.splitlines() if line[0] != "#"), p.stderr


def test_settings_of_a_node_are_derived():
    given = {"name": "a", "id": 2, "peers": "1=10.0.0.1:17379,2=10.0.0.2:17379,3=10.0.0.3:17379", "zone": "z",
             "listen": "*:7379", "advertise": "a.example:7000", "peer-listen": "*:17379", "http-listen": "[::1]:8379",
             "cluster-listen": "*:6379", "cluster-advertise": "a.example:6000", "sql-listen": "*:0",
             "kafka-listen": "*:9092", "sentinel-listen": "*:26379", "dir": "data", "topics-dir": "topics",
             "unixsocket": "/run/h/socket", "log-file": "h.log", "audit-log": "stderr", "peer-auth": "none"}
    args = [word for name, value in given.items() for word in (f"--{name}", value)]
    env = {"HOLDFAST_PROCESSES": "3", "HOLDFAST_IO_THREADS": "2"}
    same = {"processes": "3", "io-threads": "2", "machine": "a", "peer-auth": "none"}
    assert check(*args, "--process", 0, env=env)[:2] == (0, {**given, **same, "id": "2"})
    assert check(*args, "--process", 2, env=env)[:2] == (0, {
        **same, "name": "a-2", "zone": "z", "join": "127.0.0.1:17379,10.0.0.1:17379,10.0.0.3:17379",
        "listen": "*:7381", "advertise": "a.example:7002", "peer-listen": "*:17381", "peer-advertise": "10.0.0.2:17381",
        "http-listen": "[::1]:8381", "cluster-listen": "*:6381", "cluster-advertise": "a.example:6002",
        "sql-listen": "*:0", "kafka-listen": "*:9094", "sentinel-listen": "*:26381", "dir": "data/node-2",
        "topics-dir": "topics/node-2", "unixsocket": "/run/h/node-2/socket", "log-file": "node-2/h.log",
        "audit-log": "stderr"})
    _, node, _ = check("--processes", 2, "--process", 1, "--name", "d", "--machine", "m", "--join", "10.0.0.1:17379",
                       "--replaces", "c", "--join-as-learner", "yes", "--log-file", "/dev/stdout")
    assert (node["machine"], node["join"], node["log-file"]) == ("m", "127.0.0.1:17379,10.0.0.1:17379", "/dev/stdout")
    assert "replaces" not in node and "join-as-learner" not in node, node
    _, node, _ = check("--processes", 2, "--process", 1, "--id", 7)
    assert (node["name"], node["machine"]) == ("7-1", "7") and "id" not in node, node


def test_invalid_settings_are_refused():
    for args, problem in [
            (["--processes", 0], "from 1 to 16"),
            (["--processes", 17], "from 1 to 16"),
            (["--process", 0], "requires processes"),
            (["--processes", 2, "--process", 2], "requires processes 3"),
            (["--processes", 2, "--process", "x"], "from 0 to 15"),
            (["--processes", 3, "--cluster-listen", "*:7381"], "listen (7379 to 7381) and cluster-listen (7381 to"),
            (["--processes", 3, "--sql-listen", "localhost:8377"], "overlap"),
            (["--processes", 2, "--tls-port", 7380], "and tls-port (7380 to 7381) overlap"),
            (["--processes", 2, "--advertise", "h:1", "--kafka-advertise", "h:2"], "overlap"),
            (["--processes", 2, "--peers", "1=127.0.0.1:17379,2=127.0.0.1:17380"], "overlap with 127.0.0.1:17380"),
            (["--processes", 3, "--listen", "127.0.0.1:65534"], "highest port is 65535"),
            (["--processes", 2, "--peer-advertise", "h:65535"], "highest port is 65535"),
            (["--processes", 2, "--peer-listen", "127.0.0.1:0"], "other than 0"),
            (["--processes", 11, "--name", "n" * 62], "longer than 64"),
            (["--processes", 2, "--unixsocket", "/" + "s" * 100], "longer than 107"),
            (["--processes", 2, "--join", "127.0.0.1:1"], "requires a name")]:
        code, _, errors = check(*args)
        assert code == 78 and problem in errors, (args, code, errors)
    for args in (["--processes", 16], ["--processes", 3, "--cluster-listen", "*:7382"],
                 ["--processes", 3, "--cluster-listen", "127.0.0.2:7379"],
                 ["--processes", 2, "--listen", "127.0.0.1:65534"], ["--processes", 10, "--name", "n" * 62]):
        assert check(*args)[0] == 0, args


def pauses(machine, index):
    return [int(ms) for ms in re.findall(rf"restarted.* process={index} .*pause_ms=(\d+)", machine.nodes[0].log_text())]


def wait_started(machine):
    """Until the nodes have installed their signal handlers."""
    for node in machine.nodes:
        wait_for(f"the ports of {node.name}", lambda node=node: node.http("/healthz"))


def test_supervisor_restarts_nodes_and_passes_signals():
    with Machines(1, processes=3) as c:
        a = c.machine("a")
        wait_started(a)
        a.call("SET", "k", "v")
        code, output = a.run()
        assert code == 70 and "another supervisor" in output, output

        others = [node.proc.pid for node in a.nodes[1:]]
        a.nodes[0].kill()
        assert a.nodes[0].start().wait_ready().call("GET", "k") == b"v"

        for node in a.nodes:
            os.rename(node.log, node.log + ".1")
        a.proc.send_signal(signal.SIGHUP)
        wait_for("new log files", lambda: all(os.path.exists(node.log) for node in a.nodes))
        assert [node.proc.pid for node in a.nodes[1:]] == others

        a.nodes[1].pause()
        processes = [node.proc for node in a.nodes]
        assert a.stop() == 0
        assert all(process.poll() is not None for process in processes)
        assert all("reason=SIGTERM" in node.log_text() for node in a.nodes)

        a.start().wait_ready()
        processes = [node.proc for node in a.nodes]
        a.proc.kill()
        for process in processes:
            process.wait()


def test_failing_nodes_do_not_stop_the_others():
    with Machines(1, processes=3) as c:
        a = c.machine("a")
        wait_started(a)
        assert a.stop() == 0
        settings = os.path.join(a.nodes[2].dir, "settings")
        with open(settings, "w", encoding="ascii") as f:
            f.write("damaged")
        with socket.create_server(("127.0.0.1", a.nodes[1].peer_port)):
            a.start(wait=False).wait_ready()
            wait_for("three restarts", lambda: pauses(a, 1)[:3] == [100, 200, 400])
            a.nodes[0].wait_log("configuration error")
        wait_for("node 1 to start", lambda: a.nodes[1].http("/healthz"))
        assert pauses(a, 0) == pauses(a, 2) == [] and not a.nodes[2].alive()
        assert "node-2/settings" in a.log_text()

        os.remove(settings)
        a.proc.send_signal(signal.SIGHUP)
        wait_started(a)
        assert a.stop() == 0
        code, output = a.run("--aclfile", os.path.join(c.dir, "missing"))
        assert code == 78 and output.count("cannot read the ACL file") == 3, output


def test_a_node_becomes_the_first_of_several():
    """It has only an id. Its second node then takes a shard, so that processes cannot be lowered any more."""
    with Cluster(1, room=1) as c:
        node = c.node(1)
        node.call("SET", "a", "kept")
        assert node.stop() == 0
        topics, path = os.path.join(c.dir, "topics"), os.path.join(c.dir, "socket")
        node.extra += ["--topics-dir", topics, "--unixsocket", path, "--audit-log", os.path.join(c.dir, "audit")]
        node.start(env={"HOLDFAST_PROCESSES": "2"}).wait_ready()
        idle = wait_for("an idle node", lambda: shard_list(node)["idle"])
        assert [(row["name"], row["machine"]) for row in idle] == [("1-1", "1")]
        assert node.run("--processes", "1", "--check")[0] == 0
        for command in ("ASSIGN", "1-1", 0), ("SPLIT", 0, "8192-16383", "1-1"):
            wait_for(command[0], lambda command=command: node.call("HF.SHARD", *command), every=0.1)
        second = Remote(node.port + 1)
        wait_for("the second shard", lambda: second.info("shards")["shard"] == "1" and second.is_ready())
        assert second.call("GET", "a") == b"kept"
        assert sorted(os.listdir(os.path.join(c.dir, "node-1"))) == ["audit", "socket"]
        assert os.path.exists(os.path.join(topics, "node-1", "owner"))
        assert node.stop() == 0

        for extra in (), ("--check",):
            code, output = node.run("--processes", "1", *extra)
            assert code == 78 and "node-1 contains a member" in output, output
        node.start().wait_log("processes is not set")


def test_machines_split_and_survive_a_crash():
    with Machines(3, processes=2, shards=2) as c:
        keys = [c.key_in(shard) for shard in range(2)]
        for key in keys:
            c.call("SET", key, key)
        c.machine("a").kill()
        for key in keys:
            assert wait_for("a read", lambda key=key: c.named("b-1").call("GET", key)) == key.encode()
        c.machine("a").start()
        c.settle_shards(2)
        c.same_digests()


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
