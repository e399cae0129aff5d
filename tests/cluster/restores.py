"""The ways in which a single node returns to an earlier moment. Each function takes that moment now, and returns a
function that kills the node and starts it at the moment, on the same ports. Its arguments are options of the tool."""
import os
import shutil
import subprocess
import tempfile
import time

from archives import wait_archived
import in_tenant
from harness import CLEAN, HOLDFASTD, at, tool


def is_recent(number):
    """Whether an offset or a token continues at the time of a restore, in microseconds."""
    return time.time() - 600 < number / 10 ** 6 <= time.time()


def go_back(c, prepare):
    def run(*options):
        node = c.nodes[0]
        node.kill()
        node.binary, node.is_alone, node.dir = HOLDFASTD, True, os.path.join(tempfile.mkdtemp(dir=c.dir), "node")
        code, out, errors = tool(*prepare(node), "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}",
                                 *options)
        assert code == 0, errors
        node.start().wait_ready()
        return out
    return run


def backup(c, *options):
    """The tool is that of the node's release."""
    node, path = c.nodes[0], os.path.join(tempfile.mkdtemp(dir=c.dir), "backup.zst")
    words = [node.binary[:-1], "backup", *at(node), "--out", path, *options]
    subprocess.run(words + in_tenant.options_of_tool(words), check=True, capture_output=True, env=CLEAN)
    return go_back(c, lambda _: ("restore", path))


def backup_of_shards(c):
    """For a single machine with a process for each shard."""
    machine, path = c.machines[0], os.path.join(tempfile.mkdtemp(dir=c.dir), "backup")
    code, _, errors = tool("backup", *at(machine), "--out", path)
    assert code == 0, errors

    def run(*options):
        machine.kill()
        shutil.rmtree(machine.dir)
        code, _, errors = tool("restore", path, "--dir", machine.dir, "--name", machine.name,
                               "--peer-address", f"127.0.0.1:{machine.peer_port}", *options)
        assert code == 0, errors
        machine.start()
        c.settle_shards(c.first_shards)
    return run


def archive(c):
    """The cluster must have an archive in a directory."""
    index, _ = wait_archived(c)
    url = c.nodes[0].call("CONFIG", "GET", "archive")[1].decode()
    return go_back(c, lambda _: ("restore", url, "--index", index))


def survivor(c):
    """A copy of the data directory stands for a member that has missed the later writes."""
    saved = os.path.join(tempfile.mkdtemp(dir=c.dir), "saved")
    c.nodes[0].pause()
    subprocess.run(["cp", "-a", "--sparse=always", c.nodes[0].dir, saved], check=True)
    c.nodes[0].resume()

    def prepare(node):
        shutil.move(saved, node.dir)
        return "recover", "--yes"
    return go_back(c, prepare)
