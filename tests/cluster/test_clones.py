#!/usr/bin/env python3
"""Copies of a running node, files that vanish under one, and the names of nodes in messages.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_clones.py [part of a test's name ...]"""
import glob
import os
import shutil

from harness import Cluster, Node, at, only_in_full, run_tests, tool, wait_for
from shards import Sharded

IS_COPY = "is a copy of the data directory of another running node"


def clone_of(c, node):
    """It has the settings of the original, and ports of its own."""
    clone = Node(c, c.n + c.room, node.name, node.join, ["--name", node.name])
    clone.number, clone.binary = node.number, node.binary
    node.pause()
    shutil.copytree(node.dir, clone.dir, ignore=shutil.ignore_patterns("ballast"))
    node.resume()
    c.former.append(clone)
    return clone


def warnings(nodes):
    return [text for text in (node.info()["raft_warning"] for node in nodes) if "a clone of" in text]


def test_a_clone_of_the_leader_stops_and_the_members_warn():
    c = Cluster(3, room=1)
    for node in c.nodes:
        node.name = f"web{node.number}"
        node.extra += ["--name", node.name]
    with c:
        leader = c.prevent_elections().leader()
        others, label = c.followers(), f"{leader.number} ({leader.name})"
        wait_for("the names", lambda: all(leader.name in node.members() for node in others))
        clone, size = clone_of(c, leader), leader.log_size()
        code, said = clone.run("--peer-advertise", f"127.0.0.1:{clone.peer_port}")
        assert code == 70 and IS_COPY in said, said
        assert leader.call("SET", "k", 1) == "OK" and "link down" not in leader.log_since(size)
        warning = f"a clone of node {label} on 127.0.0.1 was refused"
        witness = next(node for node in others if warning in node.info()["raft_warning"])
        witness.wait_log("two processes run as one node")
        assert witness.counter("peer_clones_refused_total") > 0
        code, out, _ = tool("status", *at(leader))
        assert code == 0 and f"warning: node {witness.number} ({witness.name}): {warning}" in out, out
        assert f"node {leader.number} leads" in out, out

        leader.call("CONFIG", "SET", "election-timeout", 1000)
        c.same_digest()
        leader.kill()
        witness.wait_log(f"member={leader.number} channel=0 dialed=1 member_name={leader.name}")
        code, said = clone.run()
        assert code == 78 and IS_COPY in said, said

        c.forget(leader)
        code, _, errors = tool("repair", "--dir", clone.dir, "--from-peers", "--yes")
        assert code == 0, errors
        clone.start("--peer-advertise", f"127.0.0.1:{clone.peer_port}").wait_ready()
        assert clone.call("GET", "k") == b"1"


def test_a_node_that_has_moved_is_no_clone():
    with Cluster(3, room=1) as c:
        node = c.followers()[0]
        node.pause()  # its connections stay open, as after a power loss
        moved = Node(c, 4)
        moved.number = node.number
        shutil.copytree(node.dir, moved.dir, ignore=shutil.ignore_patterns("ballast"))
        c.forget(node)
        c.nodes.append(moved)
        moved.start("--peer-advertise", f"127.0.0.1:{moved.peer_port}").wait_ready()
        assert moved.call("SET", "k", 1) == "OK" and not warnings(c.nodes)
        node.kill()


def test_a_clone_in_another_shard_stops():
    only_in_full()
    with Sharded(2, room=1) as c:
        node = c.members_of(1)[0]
        code, said = clone_of(c, node).run("--machine", node.machine)
        assert code == 70 and IS_COPY in said, said
        assert warnings(c.members_of(1)) and node.call("SET", c.key_in(0), 1) == "OK"


def delete(pattern):
    def act(directory):
        path = sorted(glob.glob(f"{directory}/{pattern}"))[0]
        (shutil.rmtree if os.path.isdir(path) else os.remove)(path)
    return act


def put_copy_in_place(directory):
    os.rename(directory, directory + ".moved")
    shutil.copytree(directory + ".moved", directory, ignore=shutil.ignore_patterns("ballast"))


def wait_at_rest(node):
    """A node that creates or opens a file may find the loss by itself, and report it in other words."""
    index = int(node.wait_ready().info()["raft_applied_index"])
    wait_for("a commit", lambda: node.counter("state_durable_index") >= index)
    wait_for("the next segment", lambda: not os.path.exists(f"{node.dir}/journal/spare.tmp"))


def test_a_node_stops_when_its_files_vanish():
    with Cluster(1) as c:
        node, saved = c.node(1), f"{c.dir}/saved"
        node.call("HF.TOPIC", "CREATE", "t")
        for _ in range(4):
            node.call("HF.PRODUCE", "t", "VALUE", os.urandom(200000))
        assert node.stop() == 0
        os.rename(node.dir, saved)
        harms = [(delete(""), "was deleted"), (put_copy_in_place, " was "),
                 (delete("journal/*.seg"), "journal/0"), (delete("state-*.db"), ".db was deleted"),
                 (delete("state-*.db-wal"), "-wal was "), (delete("topics/*.seg"), "topics/0")]
        for harm, text in harms:
            shutil.rmtree(node.dir, ignore_errors=True)
            shutil.copytree(saved, node.dir, ignore=shutil.ignore_patterns("ballast"))
            wait_at_rest(node.start())
            harm(node.dir)
            assert node.wait_end() == 70
            said = node.log_since(node.log_start).splitlines()[-1]
            assert text in said and "while this node was running" in said, said


def test_a_member_whose_directory_was_deleted_is_repaired_at_its_start():
    with Cluster(3) as c:
        node = c.followers()[0]
        node.call("SET", "k", 1)
        wait_at_rest(node)
        shutil.rmtree(node.dir)
        assert node.wait_end() == 70
        assert node.start().wait_ready().call("GET", "k") == b"1"


def test_a_single_node_does_not_start_where_its_directory_was():
    with Cluster(1) as c:
        node, moved = c.node(1), f"{c.dir}/moved"
        node.call("SET", "k", 1)
        wait_at_rest(node)
        os.rename(node.dir, moved)
        assert node.wait_end() == 70
        code, said = node.run()
        assert code == 78 and f"delete {node.dir}.guard" in said, said
        shutil.rmtree(node.dir)
        os.rename(moved, node.dir)
        assert node.start().wait_ready().call("GET", "k") == b"1" and not os.path.exists(f"{node.dir}.guard")

        os.mkdir(f"{node.dir}.guard.tmp")  # the guard cannot be written, so no supervisor may restart the node
        os.rename(node.dir, moved)
        assert node.wait_end() == 78
        code, said = node.run("--guard-file", f"{c.dir}/missing/guard")
        assert code == 78 and "guard-file must be in an existing directory" in said, said


def test_the_first_node_of_a_grown_cluster_serves_no_second_one():
    with Cluster(1, room=2) as c:
        first = c.nodes[0]
        others = [c.add(name) for name in "bc"]
        wait_for("three voters", lambda: first.counter("raft_voters") == 3)
        assert first.call("SET", "k", "v") == "OK"
        first.kill()
        shutil.rmtree(first.dir)
        for _ in range(2):
            code, said = first.run()
            assert code != 0 and "has started a second cluster" in said and f"{first.dir}/second-cluster" in said, said
        shutil.rmtree(first.dir)
        first.join = f"127.0.0.1:{others[0].peer_port}"
        first.start().wait_ready()
        assert first.call("GET", "k") == b"v"


def test_founders_without_their_volumes_form_no_cluster():
    with Cluster(3) as c:
        guarded, guard = c.node(1), f"{c.dir}/guard"
        c.leader().call("SET", "k", 1)
        guarded.stop()
        guarded.extra += ["--guard-file", guard]
        guarded.start().wait_ready()
        for node in c.nodes:
            node.kill()
            os.rename(node.dir, node.dir + ".volume")
        for node in c.nodes:
            node.start()
        wait_for("the remedy", lambda: f"delete {guard}" in guarded.info()["raft_problem"])
        for node in c.nodes[1:]:
            wait_for("the refusal", lambda: "node 1 has had data" in node.info()["raft_problem"])
            assert node.info()["raft_last_index"] == "0" and not node.is_ready()
        guarded.stop()
        os.remove(guard)
        guarded.start()
        assert c.leader().call("GET", "k") is None
        wait_for("the guard of the new cluster", lambda: os.path.exists(guard))


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
