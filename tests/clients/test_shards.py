#!/usr/bin/env python3
"""Redis Cluster clients work through a split and through moves: redis-py, ioredis, node-redis and redis-cli.
Needs what test_clients.py needs. Run: HOLDFASTD=build/holdfastd tests/clients/test_shards.py"""
import contextlib
import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
from harness import PATIENCE, run_tests, wait_for  # noqa: E402
from programs import debian_python  # noqa: E402
from shards import Sharded  # noqa: E402


def test_split_and_moves():
    with Sharded(1, room=4) as c, contextlib.ExitStack() as stack:
        ports = [str(node.cluster_port) for node in c.nodes]

        def start(*command):
            p = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                 text=True, cwd=HERE)
            stack.callback(p.kill)
            return p

        programs = [start("node", "shards_test.js", kind, *ports) for kind in ("ioredis", "node-redis")]
        programs.append(start(debian_python("redis", "python3-redis"), "shards_test.py", *ports))
        cli = start("redis-cli", "-c", "-p", ports[0])
        for p in programs:
            assert p.stdout.readline() == "READY\n", (p.args, p.stderr.read())

        def serve(leader, rounds):
            """Waits until every client has written further keys."""
            def count():
                return [len(leader.call("KEYS", f"{name}:*")) for name in ("ioredis", "node-redis", "python")]
            before = count()
            wait_for("the clients to write", lambda: any(p.poll() is not None for p in programs) or all(
                now >= then + 20 for now, then in zip(count(), before)), every=0.1)
            for key in "ab":  # one in each shard
                print("INCR", key, file=cli.stdin, flush=True)
                assert next(line for line in cli.stdout if "Redirected" not in line) == f"{rounds}\n"

        c.split()
        members = c.members_of(1)
        old = c.leader(members)
        serve(old, 1)

        new = c.add_idle("d")
        c.assign([new], 1)
        old.call("HF.MEMBER", "PROMOTE", new.name)
        old.call("HF.TRANSFER", new.name)
        wait_for("the transfer", lambda: c.leader([*members, new]) is new)
        serve(new, 2)
        new.call("HF.MEMBER", "REMOVE", old.name)
        wait_for("the node to be idle", lambda: old.name in [row["name"] for row in c.listing()["idle"]], every=0.1)
        serve(new, 3)

        for p in programs:
            said, errors = p.communicate("\n", PATIENCE)
            assert p.returncode == 0, (p.args, errors)
            assert said.split() == [str(c.leader(c.members_of(shard)).cluster_port) for shard in (0, 1)], (p.args, said)


def test_socket_io_on_ordinary_ports():
    with Sharded(2, voters=1) as c:
        ports = [str(c.nodes[i].port) for i in (0, 1, 1)]
        subprocess.run(["node", "frameworks/socket_io.js", *ports], check=True, timeout=4 * PATIENCE, cwd=HERE)


def test_scripts_of_ioredis_on_the_ordinary_port():
    with Sharded(2, voters=1) as c:
        subprocess.run(["node", "shards_scripts.js", str(c.nodes[0].port), c.key_in(0), c.key_in(1)], cwd=HERE,
                       check=True, timeout=2 * PATIENCE)


if __name__ == "__main__":
    run_tests([test_split_and_moves, test_socket_io_on_ordinary_ports, test_scripts_of_ioredis_on_the_ordinary_port])
