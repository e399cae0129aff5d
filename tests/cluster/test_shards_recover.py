#!/usr/bin/env python3
"""Disasters with several shards: holdfast recover, holdfast check, and the repair of a damaged node."""
import shutil

from harness import at, need_crash_points, run_tests, tool, wait_for
from kafka_clients import TRANSACTIONAL, Producer
from kafka_wire import Kafka, batch
from node_files import flip
from replies import error_of, pipeline
from shards import Sharded
from tenant_sample import Sample
from tenants import name_in
from tool_runs import succeed

QUICK = ["--no-leader-timeout", "1000"]
N_KEYS = 60
INVALID_GROUP_ID, INVALID_MAPPING = 24, 49


def served(node, *words):
    """The reply, as soon as the shard of the command serves."""
    return wait_for(f"a reply to {words}", lambda: [node.call(*words)])[0]


def is_refused(node, *words):
    node.wait_listening()
    return error_of(node.conn(), *words).startswith("NOLEADER")


def save(node):
    """Keeps the state of a member that falls behind now."""
    node.stop()
    shutil.copytree(node.dir, node.dir + "-saved")
    node.start().wait_ready()


def recover_saved(node, *options):
    node.kill()
    node.dir += "-saved"
    node.is_alone = True
    return succeed("recover", "--dir", node.dir, "--yes", *options)


def test_survivors_that_have_missed_splits_take_no_slot_back():
    with Sharded(1, voters=1, extra=QUICK, room=2) as c:
        first = c.nodes[0]
        pipeline(first.conn(), *(("SET", f"key{i}", "old") for i in range(N_KEYS)))
        c.call("ACL", "SETUSER", "revoked", "on", "nopass")
        save(first)
        second = c.members_of(c.split())[0]
        save(second)
        third = c.members_of(c.split(parent=1))[0]
        keys = [c.key_in(shard) for shard in range(3)]
        c.call("SET", keys[2], "new")
        c.call("ACL", "DELUSER", "revoked")
        c.call("ACL", "SETUSER", "late")
        lease, session = c.call("HF.LEASE", "GRANT", 600000), c.call("HF.SESSION", "OPEN", 600000)
        assert c.call("HF.LEASE", "ATTACH", lease, keys[2]) == 1

        def check_all():
            c.settle_shards(3)
            for node in c.nodes:
                assert [served(node, "GET", key) for key in keys] == [b"old", b"old", b"new"]
                assert sorted(node.call("ACL", "USERS")) == [b"default", b"late"]
                assert node.call("DBSIZE") == N_KEYS

        first.kill()
        third.kill()
        assert "Shard 1 serves when" in recover_saved(second)
        assert is_refused(second.start(), "GET", keys[2])
        first.start()
        third.start()
        assert served(second, "GET", keys[1]) == b"old"
        check_all()

        third.kill()
        assert "It knows 3 of them" in recover_saved(first, "--shards", 3)
        first.start().wait_log("serves nothing until another shard responds")
        assert is_refused(first, "SET", keys[2], "lost") and is_refused(first, "ACL", "SETUSER", "early")
        third.start()
        assert served(first, "HF.LEASE", "KEEPALIVE", lease) == 600000
        check_all()
        assert c.call("HF.ONCE", session, 1, "APPEND", keys[1], "er") == 5
        assert c.call("HF.LEASE", "GRANT", 1000) > session
        assert c.call("HF.LEASE", "REVOKE", lease) == 1
        wait_for("the key of the lease to be deleted", lambda: c.call("GET", keys[2]) is None)


def test_a_recovered_shard_ends_transactions_as_the_other_did():
    with Sharded(1, voters=1, extra=QUICK, room=1).with_kafka() as c:
        first = c.nodes[0]
        for topic, tag in ("t", "b"), ("far", "a"):
            c.call("HF.TOPIC", "CREATE", topic, "SET", "placement.tag", tag)
        tagged = Producer(first, "tagged")
        assert tagged.init() == 0 and tagged.add_group("{a}g") == 0
        assert first.info("shards")["cross_slot_AddOffsetsToTxn"] == "1"
        second = c.members_of(c.split())[0]
        assert tagged.init() == 0 and tagged.add_group("{a}g") == INVALID_GROUP_ID

        def begin(name):
            p = Producer(first, name)
            assert p.init() == 0 and p.add(("t", [0]), ("far", [0])) == [0, 0] and p.produce(name.encode()) == 0
            data = batch([name.encode()], p.id, p.epoch, 0, TRANSACTIONAL)
            assert Kafka(second.kafka_port).produce("far", 0, data, name)[0] == 0
            return p

        def end(p):
            p.kafka = Producer(first, p.name).kafka
            return p.end(True)

        committed = []
        for node, options in (second, ()), (first, ("--shards", 2)):
            unfinished, finished = begin(f"open-{node.name}"), begin(f"committed-{node.name}")
            save(node)
            wait_for("the commit", lambda: end(finished) == 0)
            committed.append(finished.name.encode())
            recover_saved(node, *options)
            node.start()
            for topic in "t", "far":
                wait_for(topic, lambda: [r[3] for r in first.call("HF.FETCH", topic, 0, 0)[0][2]] == committed)
            assert end(unfinished) == INVALID_MAPPING
            c.settle_shards(2)


def test_a_recovered_shard_0_waits_for_a_pending_child():
    need_crash_points()
    with Sharded(1, voters=1, extra=QUICK, room=1) as c:
        first, child = c.nodes[0], c.add("a-1", ["--machine", "a"], start=False)
        first.call("SET", "a", "kept")
        c.begin_split(nodes=[child.start(env={"HOLDFAST_CRASH_AT": "split-before-finish"})])
        child.wait_end()
        first.kill()
        code, _, errors = tool("recover", "--dir", child.dir, "--yes")
        assert code == 1 and "does not know whether that has finished" in errors, errors
        succeed("recover", "--dir", first.dir, "--yes")
        first.is_alone = True
        first.start().wait_log("waits for the child of a split")
        child.start()
        assert served(first, "GET", "a") == b"kept"
        c.settle_shards(2)


def check_and_repair(c):
    """Damages a follower of shard 1."""
    leader = c.leader_of(1)[0]
    victim = next(node for node in c.members_of(1) if node is not leader)
    key = c.key_in(1)
    pipeline(leader.conn(), *(("SET", f"{{{key}}}{i}", "x" * 2000) for i in range(500)))
    succeed("compact", "--quiet", "--node", f"127.0.0.1:{victim.port}")
    flip(victim.state_file(), 0.5, 20000)
    code, out, errors = tool("check", "--quiet", *at(c.nodes[0]))
    results = {line.split()[1]: line.split(": ")[1] for line in out.splitlines()}
    assert code == 1 and results.pop(victim.name) != "ok", (out, errors)
    assert results == {node.name: "ok" for node in c.nodes if node is not victim}, out
    wait_for("the repair", lambda: tool("check", "--quiet", *at(victim))[0] == 0, every=0.5)
    assert victim.info("shards")["shard"] == "1"
    c.same_digests()


def test_two_of_three_machines_are_lost():
    with Sharded(2, extra=QUICK, room=2) as c:
        samples = [Sample(c.nodes[0], name_in(c, shard)) for shard in range(2)]
        check_and_repair(c)
        keys = [c.key_in(shard) for shard in range(2)]
        for key in keys:
            c.call("SET", key, "kept")
        c.settle_shards()
        survivors, lost = [[node for node in c.nodes if (node.machine == "a") == is_a] for is_a in (True, False)]
        for node in c.up():
            node.kill()
        for node in lost:
            c.forget(node)
        survivors[1].peer_port = survivors[1].port + 11500
        for node in survivors:
            succeed("recover", "--dir", node.dir, "--yes", "--peer-address", f"127.0.0.1:{node.peer_port}")
            node.is_alone = True
            node.start()
        for node in survivors:
            assert [served(node, "GET", key) for key in keys] == [b"kept"] * 2

        # The lost members of shard 1 are a majority of their incarnation.
        returned = [node.start() for node in lost if node.name.endswith("-1")]
        wait_for("the report", lambda: all(node.counter("raft_recovered_elsewhere") for node in returned))
        assert is_refused(returned[0], "SET", keys[1], "former") and is_refused(returned[0], "ACL", "SETUSER", "former")
        assert survivors[0].call("GET", keys[1]) == b"kept"
        for node in returned:
            node.kill()

        c.settle_shards(2)
        for node, survivor in zip([node for node in lost if node.machine == "b"], survivors):
            node.join = f"127.0.0.1:{survivor.peer_port}"
            succeed("repair", "--dir", node.dir, "--from-peers", "--yes", "--join", node.join)
            c.former.remove(node)
            c.nodes.append(node.start())
        for _ in range(2):
            c.add_idle("d")
        wait_for("the idle nodes", lambda: len(c.listing()["idle"]) == 2)
        wait_for("the repaired nodes to vote", lambda: all(
            [row["role"] for row in shard["nodes"]] == ["voter"] * 2 for shard in c.listing()["shards"]), every=0.1)
        succeed("rebalance", *at(survivors[0]))
        for shard in c.listing()["shards"]:
            assert sorted((row["machine"], row["role"]) for row in shard["nodes"]) == [(m, "voter") for m in "abd"]
        for node in survivors:
            node.kill()
        assert [served(c.named("b"), "GET", key) for key in keys] == [b"kept"] * 2
        for sample in samples:
            sample.check_writable(c.named("b"))


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
