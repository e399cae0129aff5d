#!/usr/bin/env python3
"""The life of a node among shards: it is idle, joins by the map, forks, and is removed.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_fork.py [part of a test's name]..."""
import concurrent.futures
import contextlib
import glob
import json
import os
import shutil
import signal
import threading

from harness import PATIENCE, need_crash_points, run_tests, same_digest, tool, wait_for
from operations import LONG
from shards import Sharded

SMALL = ["--min-free-disk", "0", "--journal-segment-bytes", "256kb"]


def crash_at(point):
    return {"HOLDFAST_CRASH_AT": point}


def crashes(node, point):
    assert node.wait_end(2 * PATIENCE) == -signal.SIGKILL, f"{node.name} did not reach {point}"


def inspect(node):
    code, out, err = tool("inspect", "--dir", node.dir, "--json")
    assert code == 0, err
    return json.loads(out)


def store_id(node):
    with open(f"{node.dir}/identity", "rb") as f:
        return f.read()[16:24]


def wait_idle(c, *nodes):
    wait_for("the nodes to be idle", lambda: all(n.status()["role"] == "idle" for n in nodes) and
             {n.name for n in nodes} <= {row["name"] for row in c.listing()["idle"]}, every=0.05)


def roles(c, shard):
    return sorted((row["name"], row["role"]) for row in c.listing()["shards"][shard]["nodes"])


def wait_voters(c, shard, nodes):
    wait_for(f"the voters of shard {shard}", lambda: all(n.is_ready() for n in nodes) and
             roles(c, shard) == sorted((n.name, "voter") for n in nodes), 2 * PATIENCE, 0.1)


def disk_bytes(node):
    return sum(os.path.getsize(path) for path in glob.glob(f"{node.dir}/**", recursive=True) if os.path.isfile(path))


def change(node, *args):
    wait_for(f"{args} to succeed", lambda: node.call("HF.MEMBER", *args), every=0.1)


@contextlib.contextmanager
def writing(node, key):
    stop, conn = threading.Event(), node.conn()

    def write():
        while not stop.is_set():
            conn.call("INCR", key)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
        writer.result()
    conn.close()


def test_an_idle_node_serves_only_its_status():
    with Sharded(1, voters=1, room=4) as c:
        first = c.add_idle("b")
        second = c.add("b-1", ["--machine", "b", "--zone", "west"], through=[first])
        wait_idle(c, first, second)
        row = c.listing()["idle"][1]
        assert (row["machine"], row["zone"], row["peer-address"]) == ("b", "west", f"127.0.0.1:{second.peer_port}"), row
        assert row["free-bytes"] > 0 and len(c.node(1).members()) == 1
        assert first.http("/healthz")[0] == 200 and first.http("/leader")[0] == first.http("/readyz?voter")[0] == 503
        assert first.http("/readyz") == (503, "idle: no shard is assigned to this node\n")
        assert first.counter("idle") == 1 and c.node(1).counter("idle") == 0
        try:
            first.conn()
            raise AssertionError("an idle node accepts clients")
        except ConnectionRefusedError:
            pass
        assert disk_bytes(first) < 4096

        twins = [c.add(name, ["--machine", "x"], through=[c.node(1)]) for name in ("b", "a")]
        for twin in twins:
            wait_for("the refusal", lambda twin=twin: "choose another --name" in twin.status()["problem"])
            assert twin.stop() == 0
        assert [row["machine"] for row in c.listing()["idle"]] == ["b", "b"] and len(c.node(1).members()) == 1

        assert first.stop() == second.stop() == 0
        assert inspect(first)["idle"] and "is idle" in tool("inspect", "--dir", first.dir)[1]
        wait_for("the nodes to be forgotten", lambda: not c.listing()["idle"])
        wait_idle(c, second.start())  # its --join is down


def test_old_flows_with_one_shard_ignore_the_machine():
    with Sharded(1, voters=1, extra=SMALL, room=3) as c:
        a = c.node(1)
        b, reserved = c.add("b", through=[a]), c.add("c", ["--machine", "c"], through=[a], start=False)
        wait_voters(c, 0, [a, b])
        change(a, "ADD", "c", f"127.0.0.1:{reserved.peer_port}")
        wait_voters(c, 0, [a, b, reserved.start()])
        reserved.kill()
        shutil.rmtree(reserved.dir)
        reserved.start()
        wait_voters(c, 0, [a, b, reserved])
        successor = c.add("d", ["--machine", "d", "--replaces", "b"], through=[a])
        assert b.wait_end(2 * PATIENCE) == 0
        wait_voters(c, 0, [a, reserved, successor])
        assert c.listing()["version"] == 0 and inspect(b)["removed"]


def test_a_node_survives_a_kill_at_each_step():
    need_crash_points()
    with Sharded(1, voters=1, extra=SMALL, room=2) as c:
        a, node = c.node(1), c.add_idle("b")
        keys = [f"key{i}" for i in range(20)]
        for key in keys:
            a.call("SET", key, key)
        wait_idle(c, node)
        node.stop()
        node.start(env=crash_at("idle-admitted"))
        c.retry("HF.SHARD", "ASSIGN", "b", 0)
        crashes(node, "idle-admitted")
        crashes(node.start(env=crash_at("idle-joined")), "idle-joined")
        node.start(env=crash_at("fork-halted"))
        wait_for("the learner", lambda: all(row["ready"] for row in c.listing()["shards"][0]["nodes"]), every=0.1)
        assert roles(c, 0) == [("a", "voter"), ("b", "learner")]
        c.retry("HF.SHARD", "SPLIT", 0, "8192-16383", "b")
        crashes(node, "fork-halted")
        for point in ("before-mark", "marked", "truncated", "appended", "finished"):
            crashes(node.start(env=crash_at(f"fork-{point}")), point)
            is_unfinished = "new shard" in tool("inspect", "--dir", node.dir)[2]
            assert is_unfinished == (point in ("marked", "truncated", "appended")), point
        found = inspect(node)
        assert found["shard"] == 1 and found["last_index"] == found["configuration_index"] + 1, found
        node.start()
        c.settle_shards(2)
        assert [a.call("GET", key) for key in keys] == [key.encode() for key in keys]
        assert node.status()["term"] > found["last_term"] > 1

        # A grandchild's parent receives the split through the common log, at an index of its own.
        last = c.add_idle("c")
        assert c.split(1, nodes=[last]) == 2
        assert [last.call("GET", key) for key in keys] == [key.encode() for key in keys]


def test_a_removed_node_is_idle_and_can_join_again():
    need_crash_points()
    with Sharded(2, voters=1, extra=SMALL, room=2) as c:
        founder, child = c.nodes
        key = c.key_in(0)
        founder.call("SET", key, "kept")
        plain = c.add("plain", through=[child])
        wait_idle(c, plain)
        assert disk_bytes(plain) < 4096

        c.assign([plain], 0)
        change(founder, "PROMOTE", "plain")
        assert founder.stop() == 0
        old = store_id(founder)
        founder.start(env=crash_at("idle-before-mark"))
        wait_voters(c, 0, [founder, plain])
        change(plain, "REMOVE", "a")
        crashes(founder, "idle-before-mark")
        for point in ("idle-marked", "offline-journal-wiped"):
            crashes(founder.start(env=crash_at(point)), point)
        wait_idle(c, founder.start())
        assert disk_bytes(founder) < 4096 and store_id(founder) != old and founder.stop() == 0

        # It is down while its shard moves, so that no address that it knows is a member of that shard.
        founder.start()
        c.assign([founder], 1)
        founder.kill()
        change(child, "REMOVE", "a")
        other = c.add("other", ["--machine", "o"], through=[plain])
        c.assign([other], 1)
        change(child, "PROMOTE", "other")
        change(other, "REMOVE", child.name)
        wait_idle(c, child)
        wait_idle(c, founder.start())
        assert other.call("GET", key) == b"kept"


def test_a_node_that_cannot_fork_joins_the_child_later():
    need_crash_points()
    with Sharded(1, voters=1, extra=SMALL, room=4) as c:
        a = c.node(1)
        nodes = [c.add(m, ["--machine", m], through=[a], start=False).start(env=crash_at("fork-halted")) for m in "bcd"]
        a.call("SET", "a", "in the child")
        c.assign(nodes, 0)
        nodes[2].wait_log("the database is rewritten")  # until then, it can rebuild its state from its journal
        with writing(a, "{b}counter"):  # the learners receive entries after the split
            c.retry("HF.SHARD", "SPLIT", 0, "8192-16383", *(node.name for node in nodes))
            for node in nodes:
                crashes(node, "fork-halted")
        a.call("SET", "b", "after the split")

        # It repairs its state with a copy from after the split.
        late = nodes[2]
        for path in glob.glob(f"{late.dir}/state-*"):
            os.remove(path)
        late.start().wait_log("its state is a copy from after the split")
        wait_for("it to be idle", lambda: "split that is in progress" in late.status()["problem"])
        for node in nodes[:2]:
            node.start()
        wait_voters(c, 1, nodes)
        c.settle_shards(2)
        same_digest(nodes)
        assert a.call("GET", "a") == b"in the child" and roles(c, 0) == [("a", "voter")]

        # All of them ask shard 0, which sends them on.
        lost, repaired, replaced = nodes
        lost.kill()
        shutil.rmtree(lost.dir)
        wait_voters(c, 1, [lost.start(), repaired, replaced])
        repaired.kill()
        assert tool("repair", "--dir", repaired.dir, "--from-peers", "--yes", "--join", repaired.join)[0] == 0
        wait_voters(c, 1, [lost, repaired.start(), replaced])

        # Its service has started on the new disk, so the directory does not know its former ID.
        repaired.kill()
        shutil.rmtree(repaired.dir)
        good, repaired.join = repaired.join, f"127.0.0.1:{repaired.peer_port}"
        repaired.start()
        wait_for("its identity", lambda: os.path.exists(f"{repaired.dir}/identity"))
        repaired.kill()
        assert tool("repair", "--dir", repaired.dir, "--from-peers", "--yes", "--join", good)[0] == 0
        wait_voters(c, 1, [lost, repaired.start(), replaced])
        assert [node.counter('repairs_total{kind="rejoin"}') for node in (lost, repaired)] == [1, 0]
        successor = c.add("e", ["--replaces", replaced.name], through=[a])
        wait_voters(c, 1, [lost, repaired, successor])
        wait_idle(c, replaced)
        assert successor.call("GET", "a") == b"in the child"


def test_the_nodes_of_a_canceled_split_become_idle():
    need_crash_points()
    with Sharded(1, voters=1, extra=SMALL, room=4) as c:
        a = c.node(1)
        a.call("SET", "a", "stays")
        nodes = [c.add(m, ["--machine", m], through=[a], start=False) for m in "bcd"]
        for node, point in zip(nodes, ("none", "fork-halted", "fork-finished")):
            node.start(env=crash_at(point))
        c.begin_split(nodes=nodes)
        wait_for("the split to be canceled", lambda: c.listing()["split"] is None, 60, 0.2)
        wait_idle(c, nodes[0])
        assert a.call("GET", "a") == b"stays"
        wait_for("the parent to remove its learners", lambda: roles(c, 0) == [("a", "voter")])
        assert c.split(nodes=nodes[:1]) == 1  # the same id
        wait_idle(c, nodes[1].start(), nodes[2].start())
        assert all(disk_bytes(node) < 4096 for node in nodes[1:]) and a.call("GET", "a") == b"stays"


if __name__ == "__main__":
    run_tests([test_an_idle_node_serves_only_its_status,
               test_old_flows_with_one_shard_ignore_the_machine,
               test_a_node_survives_a_kill_at_each_step,
               test_a_removed_node_is_idle_and_can_join_again,
               test_a_node_that_cannot_fork_joins_the_child_later,
               *[test_the_nodes_of_a_canceled_split_become_idle] * LONG])
