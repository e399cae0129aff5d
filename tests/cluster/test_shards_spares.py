#!/usr/bin/env python3
"""Spare machines, and a rebalance that meets a low disk, a dead shard or its own end, on real nodes.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_spares.py [part of a test's name ...]"""
import os
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from clusters import MIB  # noqa: E402
from harness import PATIENCE, at, only_in_full, run_tests, tool, wait_for  # noqa: E402
from shards import Machines, Sharded  # noqa: E402
from small_disks import fill, small_disk  # noqa: E402
from tool_runs import refuse, running, succeed  # noqa: E402

SHORT_JOURNAL = ("--journal-segment-bytes", "256kb", "--journal-retain-bytes", "64kb",
                 "--snapshot-journal-bytes", "64kb")


def await_voters(c, *wanted):
    """Each argument has the machines of one shard, which must have no other member. None matches any."""
    def matches(shard, machines):
        return sorted((n["machine"], n["role"]) for n in shard["nodes"]) == [(m, "voter") for m in machines]
    wait_for(f"voters on {wanted}", lambda: all(
        machines is None or matches(shard, machines) for shard, machines in zip(c.listing()["shards"], wanted)),
        3 * PATIENCE, 0.3)


def await_idle(c, *names):
    wait_for(f"{names} to be idle", lambda: sorted(n["name"] for n in c.listing()["idle"]) == list(names), every=0.2)


def await_warning(text, s):
    wait_for(text, lambda: text in tool("status", *s)[1], 2 * PATIENCE, 0.3)


def test_a_spare_replaces_a_lost_machine_which_returns_as_a_spare():
    with Machines(3, processes=2, shards=2, room=1) as c:
        s = at(c.named("a"))
        keys = [c.key_in(0), c.key_in(1)]
        for key in keys:
            c.call("SET", key, 1)
        c.add_machine()
        await_idle(c, "d", "d-1")
        assert tool("member", "spare", "x", *s)[0] == 1
        succeed("member", "spare", "d-1", *s)
        assert "spare machine d has 2 idle nodes" in succeed("shard", "list", *s)
        assert " to d" not in succeed("rebalance", "--dry-run", *s)
        wait_for("the metric", lambda: c.leader_of(0)[0].counter("shard_spare_nodes") == 2)
        succeed("member", "demote", "d", *s)
        assert " to d" in succeed("rebalance", "--dry-run", *s)

        c.call("CONFIG", "SET", "spare-after", 2)
        c.machine("c").kill()
        await_warning("no spare machine has a suitable idle node", s)
        c.retry("HF.SHARD", "SPARE", "d")
        await_voters(c, "abd", "abd")
        c.machine("c").start()
        await_idle(c, "c", "c-1")
        assert "c" in c.listing()["spares"]
        c.machine("b").kill()
        await_voters(c, "acd", "acd")
        assert [c.call("INCR", key) for key in keys] == [2, 2]


def test_shards_get_their_voters_back_while_another_is_down():
    only_in_full()
    with Sharded(3, room=2) as c:
        s = at(c.named("a"))
        c.add_idle("d")
        c.add_idle("d")
        await_idle(c, "d", "d-1")
        c.call("HF.SHARD", "SPARE", "d")
        for name in "b-2", "c-2", "c-1", "c":
            c.named(name).kill()
        err = refuse("The available shards have their voters", "rebalance", "--without", "c", *s)
        assert "shard 2 has no leader" in err, err
        await_voters(c, "abd", "abd")

        c.named("c").start()
        await_idle(c, "c")
        c.retry("HF.SHARD", "SPARE", "c")
        tool("cli", *s, "CONFIG", "SET", "spare-after", 2)  # UNKNOWN, because of shard 2
        c.named("b-1").kill()
        await_voters(c, "abd", "acd")


def test_a_node_replaces_a_voter_by_name_while_shard_0_is_down():
    only_in_full()
    with Sharded(2, room=1) as c:
        for name in "b", "c", "c-1":
            c.named(name).kill()
        c.add("d", ["--machine", "d", "--replaces", "c-1"], [c.named("a-1")])
        wait_for("the replacement", lambda: {name: m["role"] for name, m in c.named("a-1").members().items()} ==
                 dict.fromkeys(("a-1", "b-1", "d"), "voter"))


def test_a_recruit_leaves_if_the_voter_returns_and_one_shard_needs_no_map():
    only_in_full()
    with Sharded(1, room=1) as c:
        s = at(c.named("a"))
        d = c.add_idle("d")
        await_idle(c, "d")
        succeed("member", "spare", "d", *s)
        c.call("CONFIG", "SET", "spare-after", 2)
        c.named("c").kill()
        wait_for("the assignment", lambda: len(c.listing()["shards"][0]["nodes"]) == 4)
        d.pause()
        await_warning("is receiving its copy", s)
        c.named("c").start()
        await_voters(c, "abc")
        d.resume()
        await_idle(c, "d")


def test_a_staged_learner_with_a_low_disk_stops_no_write_and_is_removed():
    with Sharded(1, voters=1, extra=("--min-free-disk", "32mb", *SHORT_JOURNAL), room=1) as c:
        c.call("SET", "large", os.urandom(8 * MIB))
        wait_for("the journal to be truncated", lambda: c.call("SET", "k", os.urandom(100000)) and
                 c.named("a").status()["first_index"] > 1, every=0.1)
        c.call("CONFIG", "SET", "transfer-rate", "256kb")
        d = c.add("d", ["--machine", "d"], start=False)
        problem = small_disk(d.dir, 200)
        assert problem is None, problem
        try:
            d.start()
            c.call("HF.SHARD", "STAGE", 0, 1, "d")
            c.call("HF.SHARD", "LOCK", "test", 3600000)
            await_idle(c, "d")
            c.retry("HF.SHARD", "ASSIGN", "d", 0)
            wait_for("the copy to be listed", lambda: c.listing()["shards"][0]["nodes"][1]["copy-bytes"], every=0.1)
            fill(d.dir, 12 * MIB)

            def is_removed():
                assert tool("cli", *at(c.named("a")), "SET", "k", "v")[1] == "OK\n"
                return len(c.listing()["shards"][0]["nodes"]) == 1
            wait_for("the removal", is_removed, every=0.1)
            await_idle(c, "d")
        finally:
            d.kill()
            subprocess.run(["umount", "-l", d.dir], check=True)


def test_the_size_includes_records_and_what_is_still_in_memory():
    with Sharded(1, voters=1) as c:
        c.call("SET", "k", os.urandom(2 * MIB))
        assert c.listing()["shards"][0]["bytes"] >= 2 * MIB
        c.call("HF.TOPIC", "CREATE", "t")
        for _ in range(12):
            c.call("HF.PRODUCE", "t", "VALUE", os.urandom(MIB // 2))
        assert c.listing()["shards"][0]["bytes"] >= 8 * MIB


def test_a_node_needs_room_for_the_records_in_its_topics_dir():
    with Sharded(1, voters=1, extra=("--min-free-disk", "32mb"), room=1) as c:
        c.call("HF.TOPIC", "CREATE", "t")
        for _ in range(12):
            c.call("HF.PRODUCE", "t", "VALUE", os.urandom(MIB // 2))
        disk = c.named("a").dir + "-disk"
        problem = small_disk(disk, 100)
        assert problem is None, problem
        try:
            fill(disk, 35 * MIB)
            c.add_idle("d", ["--topics-dir", disk + "/topics"])
            await_idle(c, "d")
            assign = "cli", *at(c.named("a")), "HF.SHARD", "ASSIGN", "d", 0
            assert "the topics-dir of d has too little space" in str(said := tool(*assign)), said
            os.remove(disk + "/filler")
            wait_for("the assignment", lambda: tool(*assign)[1] == "OK\n", every=0.5)
            c.named("d").kill()
        finally:
            subprocess.run(["umount", "-l", disk], check=True)


def test_the_cluster_undoes_the_step_of_a_killed_tool():
    only_in_full()
    with Machines(3, processes=2) as c:
        await_idle(c, "a-1", "b-1", "c-1")
        with running("rebalance", "--shards", 2, *at(c.named("a"))):
            wait_for("the lock", lambda: c.listing()["operator"])
            c.named("c-1").pause()
            wait_for("an assignment", lambda: len(c.listing()["shards"][0]["nodes"]) > 3)
        c.named("c-1").resume()
        time.sleep(35)  # a running tool is silent for this long if its node hangs
        assert len(c.listing()["shards"][0]["nodes"]) > 3
        wait_for("the removal", lambda: len(c.listing()["shards"][0]["nodes"]) == 3, 120 + 3 * PATIENCE, 1)
        await_voters(c, "abc")
        await_idle(c, "a-1", "b-1", "c-1")
        wait_for("the stage to be cleared", lambda: not c.listing()["shards"][0]["staged"])


def test_voters_on_one_machine_are_separated_and_remain_ready():
    c = Sharded(1, room=4)
    c.named("c").extra[c.named("c").extra.index("--machine") + 1] = "a"
    with c:
        s, founders = at(c.named("b")), list(c.nodes)
        await_idle(c, *[c.add_idle(machine).name for machine in "abdd"])
        assert all(node.http("/readyz?voter")[0] == 200 for node in founders)
        assert "are on the same machine" in succeed("shard", "list", *s)
        refuse("would become idle", "rebalance", *s)
        succeed("rebalance", "--shards", 2, *s)
        await_voters(c, "abd", "abd")
        wait_for("all probes to pass", lambda: all(node.http("/readyz?voter")[0] == 200 for node in founders))


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
