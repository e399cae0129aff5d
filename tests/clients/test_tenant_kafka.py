#!/usr/bin/env python3
"""kafkajs and kcat in two tenants with the same names, while a split moves one of them.
Needs kcat, node and (once) npm install in this folder.
Run: HOLDFASTD=build/holdfastd tests/clients/test_tenant_kafka.py"""
import contextlib
import os
import pathlib
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))
import tenants  # noqa: E402
from harness import HOLDFASTD, PATIENCE, run_tests, wait_for  # noqa: E402
from shards import Sharded  # noqa: E402


@contextlib.contextmanager
def application(c, name, mechanism):
    """Yields the process and the file with its output."""
    output = pathlib.Path(c.dir, f"{name}.out")
    command = ["node", "tenant_kafka.js", f"127.0.0.1:{c.nodes[0].kafka_port}", mechanism, name,
               tenants.password_of(name)]
    with output.open("w") as f, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=f, stderr=f, cwd=HERE) as p:
        try:
            yield p, output
        except BaseException:
            print(output.read_text()[-4000:])
            raise
        finally:
            p.kill()


def kcat(c, name, *args, text=None):
    settings = ("security.protocol=SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-256", f"sasl.username={name}",
                f"sasl.password={tenants.password_of(name)}")
    p = subprocess.run(["kcat", "-b", f"127.0.0.1:{c.nodes[0].kafka_port}", *(f"-X{s}" for s in settings), *args],
                       input=text, capture_output=True, text=True, timeout=PATIENCE * 2)
    assert p.returncode == 0, p.stderr
    return p.stdout.splitlines()


def test_two_tenants_run_side_by_side_through_a_split():
    with Sharded(1, voters=1, room=1).with_kafka() as c:
        names = [tenants.name_with_slot(slots) for slots in (range(8192), range(8192, 16384))]
        child = c.add_idle("a")
        for name in names:
            tenants.create(c.nodes[0], name)
        with application(c, names[0], "plain") as staying, application(c, names[1], "scram-sha-512") as moving:
            for _, output in staying, moving:
                wait_for("the first copies", lambda: "RUNNING" in output.read_text(), PATIENCE * 2)
            c.split(nodes=[child])
            for process, _ in staying, moving:
                process.stdin.close()
            assert [process.wait(PATIENCE * 2) for process, _ in (staying, moving)] == [0, 0]
        for shard, (name, (_, output)) in enumerate(zip(names, (staying, moving))):
            assert tenants.info(child, name)["shard"] == shard
            wanted = [f"{name} {i}" for i in range(int(output.read_text().split("COPIED")[1].split()[0]) + 1)]
            kcat(c, name, "-P", "-Xtransactional.id=copier", "-t", "copies", text=wanted[-1] + "\n")
            assert sorted(kcat(c, name, "-Xauto.offset.reset=earliest", "-e", "-G", "kcat", "copies")) == sorted(wanted)
        assert c.call("HF.TOPIC", "LIST") == c.call("HF.GROUP", "LIST") == []


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")], programs=(HOLDFASTD,))
