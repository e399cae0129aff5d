"""Steps of tests that back up, lose and restore a shard."""
import os
import shutil

from harness import at, tool, wait_for
from tool_runs import succeed


def served(node, *words):
    return wait_for(f"a reply to {words}", lambda: [node.call(*words)])[0]


def lose(*nodes):
    for node in nodes:
        node.kill()
        shutil.rmtree(node.dir)


def recover(node, shard, source, through, *options):
    return tool("recover", "--shard", shard, "--from", source, "--dir", node.dir, "--name", node.name,
                "--peer-address", f"127.0.0.1:{node.peer_port}", *at(through), *options)


def restore(node, *args):
    result = recover(node, *args, "--yes")
    assert result[0] == 0, result
    return node


def backup(c, name):
    path = os.path.join(c.dir, name)
    succeed("backup", "--out", path, *at(c.nodes[0]))
    return path
