#!/usr/bin/env python3
"""The members record the names of the nodes that formed the cluster.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_founders.py [part of a test's name ...]"""
import shutil

from harness import Cluster, run_tests, wait_for
from operations import LONG, wait_role


def named(*names, room=0):
    c = Cluster(len(names), room=room)
    for node, name in zip(c.nodes, names):
        node.extra += ["--name", name]
    return c


def roles(c):
    """Each member as another node knows it, because a node lists itself under its own name."""
    leader, follower = c.leader(), c.followers()[0]
    own = leader.info()["raft_node_id"]
    rows = [row for row in leader.member_rows() if str(row["id"]) != own]
    rows += [row for row in follower.member_rows() if str(row["id"]) == own]
    return sorted((row["name"], "spare" if row["spare"] else row["role"]) for row in rows)


def wait_roles(c, /, **wanted):
    wait_for(f"the members {wanted}", lambda: roles(c) == sorted(wanted.items()), every=0.1)


def replace_by_spare(c, node):
    c.add("extra", extra=["--join-as-learner", "yes"]).wait_ready()
    wait_role(c, "extra", "learner")
    c.leader().call("HF.MEMBER", "SPARE", "extra")
    c.leader().call("CONFIG", "SET", "spare-after", "1")
    node.kill()
    wait_role(c, "extra", "voter")
    c.leader().call("CONFIG", "SET", "spare-after", "0")
    shutil.rmtree(node.dir)


def test_a_founder_is_replaced_and_returns_under_its_name():
    with named("a", "b", "c", room=2) as c:
        wait_roles(c, a="voter", b="voter", c="voter")
        replace_by_spare(c, c.node(3))
        c.node(3).start().wait_ready()
        assert c.node(3).info("members")["member_spare"] == "1"

        c.node(2).kill()
        c.add("new", extra=["--replaces", "b"]).wait_ready()
        wait_roles(c, a="voter", extra="voter", new="voter", c="spare")

        c.node(1).kill()
        shutil.rmtree(c.node(1).dir)
        c.node(1).extra = []  # its id and address identify it
        c.node(1).start().wait_ready()
        wait_roles(c, **{"1": "voter"}, extra="voter", new="voter", c="spare")


def test_a_name_that_is_not_unique_is_not_recorded():
    with named("a", "same", "same", room=1) as c:
        wait_roles(c, **{"a": "voter", "2": "voter", "3": "voter"})
        wait_for("the warning", lambda: any("its name is not unique" in node.log_text() for node in c.nodes))
        replace_by_spare(c, c.node(3))
        c.node(3).start().wait_ready()
        assert c.node(3).info("members")["member_spare"] == "1"
        if LONG:  # the leader removes the former member after five seconds
            wait_roles(c, **{"a": "voter", "2": "voter", "extra": "voter", "same": "spare"})


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
