#!/usr/bin/env python3
"""holdfast rebalance, holdfast shard, and holdfast status with several shards, on real nodes.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_rebalance.py [part of a test's name ...]"""
import collections
import concurrent.futures
import json
import os
import re
import signal
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import PATIENCE, Cluster, Load, at, free_ports, run_tests, tool, wait_for  # noqa: E402
from replies import checked_pipeline  # noqa: E402
from shards import Machines, slot_of  # noqa: E402
from tool_runs import refuse, running, succeed  # noqa: E402


def machines_of(shard):
    return sorted(node["machine"] for node in shard["nodes"])


def check_balanced(c, n_shards, machines):
    """Returns the listing."""
    now = c.listing()
    assert len(now["shards"]) == n_shards and now["split"] is None and now["operator"] is None, now
    for shard in now["shards"]:
        assert shard["state"] == "serving" and shard["leader"] == shard["preferred"] and not shard["staged"], shard
        assert [node["role"] for node in shard["nodes"]] == ["voter"] * 3 and len(set(machines_of(shard))) == 3, shard
    replicas = collections.Counter(m for shard in now["shards"] for m in machines_of(shard))
    leaders = collections.Counter(c.named(shard["leader"]).machine for shard in now["shards"])
    assert sorted(replicas) == list(machines), replicas
    for counts in (replicas, leaders):
        assert max(counts.values()) - min(counts[m] for m in machines) <= 1, counts
    return now


def test_invalid_command_lines_are_refused():
    nowhere = ("--server", f"127.0.0.1:{free_ports(1)}")
    for words in (["rebalance", "--shards", 0], ["rebalance", "--shards", 65], ["rebalance", "--without", "a b"],
                  ["rebalance", "--without", "a,"], ["rebalance", "now"], ["shard"], ["shard", "find"],
                  ["shard", "list", "--dry-run"], ["shard", "unpin", 1, "--dry-run"], ["shard", "split", "--tag", "x"],
                  ["shard", "split", "--tag", "{}", "--to", "a,b,c"], ["shard", "split", "--tag", "x", "--to", "a,b,a"],
                  ["shard", "split", "--tag", "x", "--to", "a,b,c", "--without", "c"]):
        code, out, err = tool(*words, *nowhere)
        assert (code, out) == (2, "") and err, (words, code, err)
    assert tool("rebalance", *nowhere)[0] == tool("shard", "list", *nowhere)[0] == 3


def test_a_split_is_near_the_median():
    """Keys, a database and a partition of 10 MB each have low slots, and every slot counts with 2 KB more."""
    tags = [tag for tag in map("t{}".format, range(2000)) if slot_of(tag) < 500]
    with Machines() as c:
        def first_moved():
            return int(re.search(r"gets slots (\d+)-16383", succeed("rebalance", "--shards", 2, "--dry-run",
                                                                    *at(c.nodes[0])))[1])
        assert first_moved() == 8192
        c.call("MSET", *(word for i in range(2500) for word in (f"{{{tags[0]}}}{i}", "x" * 4000)))
        c.call("SQL.DATABASE", "CREATE", tags[1])
        c.call("SQL.EXEC", "DATABASE", tags[1], "CREATE TABLE t AS SELECT zeroblob(10000000)")
        c.call("HF.TOPIC", "CREATE", "topic", "SET", "placement.tag", tags[2])
        for _ in range(10):
            c.call("HF.PRODUCE", "topic", "VALUE", "x" * 1000000)
        assert 500 < first_moved() < 1000


def test_one_shard_without_idle_nodes_is_shown_as_before():
    with Cluster(1) as c:
        s = at(c.node(1))
        assert "shard" not in succeed("status", *s).lower()
        assert "shards" not in json.loads(succeed("status", "--json", *s))
        refuse("each shard needs 3 machines, but only 1 can be used", "rebalance", "--shards", 2, *s)


def check_refusals(c, s):
    assert "The first split requires --shards" in succeed("rebalance", *s)
    assert "idle nodes: " in succeed("status", *s)
    for dry in ((), ("--dry-run",)):
        refuse("1 more on a, 1 more on b, 1 more on c", "rebalance", "--shards", 4, *s, *dry)
        refuse("only 2 can be used", "rebalance", "--without", "a", *s, *dry)
        refuse("no node on a machine called x", "rebalance", "--without", "x", *s, *dry)
    for name in "abb":
        c.named(name).call("MGET", "x", "y")
    assert "cannot be merged" in refuse("mget: 3", "rebalance", "--shards", 2, *s)
    plan = json.loads(succeed("rebalance", "--shards", 2, "--force", "--dry-run", "--json", *s))
    assert [step["kind"] for step in plan["steps"]] == ["split", "lead", "lead"], plan
    assert (plan["steps"][0]["slots"], plan["steps"][0]["to"]) == ("8192-16383", ["a-1", "b-1", "c-1"]), plan
    assert c.listing()["version"] == 0


def check_interrupted_split(c, s):
    command = ("rebalance", "--shards", 2, "--force", *s)
    with running(*command) as first:
        wait_for("an assignment", lambda: len(c.listing()["shards"][0]["nodes"]) > 3)
        first.kill()
    with running(*command) as second:
        wait_for("the lock to pass", lambda: f":{second.pid}:" in (c.listing()["operator"] or ""))
        c.named(wait_for("a leader", lambda: c.listing()["shards"][0]["leader"])).kill()
        out, err = second.communicate(timeout=4 * PATIENCE)
        assert second.returncode == 0 and "Done: 2 shards of 3 voters" in out, (out, err)
    check_balanced(c, 2, "abc")
    refuse("cannot be merged", "rebalance", "--shards", 1, *s)


def check_reads_of_a_follower(c, shard):
    follower = c.named(next(node["name"] for node in shard["nodes"] if node["name"] != shard["leader"]))
    conn, reads = follower.conn(), [("GET", c.key_in(shard["id"]))] * 100

    def rate():
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            listing = pool.submit(succeed, "shard", "list", "--json", *at(follower))
            while not listing.done():
                checked_pipeline(conn, reads)
        return json.loads(listing.result())["shards"][shard["id"]]["reads_per_second"] or 0
    wait_for("the follower's reads in the rate", lambda: rate() >= 100)


def check_view(c):
    s = at(c.named("b-1"))
    now = c.listing()
    status = json.loads(succeed("status", "--json", *s))
    assert [shard["slots"] for shard in status["shards"]] == [shard["slots"] for shard in now["shards"]], status
    assert sorted(node["name"] for node in status["idle"]) == sorted(node["name"] for node in now["idle"])
    for shard, listed in zip(status["shards"], now["shards"]):
        assert shard["healthy"] and shard["keys"] > 0 and shard["writes_per_second"] is not None, shard
        assert {node["name"] for node in shard["status"]["nodes"]} == {node["name"] for node in listed["nodes"]}, shard
    check_reads_of_a_follower(c, now["shards"][1])
    text = succeed("status", *s)
    assert "shard 1\n" in text and "8192-16383" in text, text
    found = json.loads(succeed("shard", "find", c.key_in(1), "--json", *s))
    assert (found["shard"], found["slot"]) == (1, slot_of(c.key_in(1))), found
    other = next(node["name"] for node in now["shards"][0]["nodes"] if node["name"] != now["shards"][0]["leader"])
    succeed("transfer", other, *s)
    wait_for("the transfer", lambda: c.listing()["shards"][0]["leader"] == other)
    refuse("a-2 is idle", "member", "remove", "a-2", *s)
    assert "only shard 1" in tool("member", "list", *s)[2]


def test_a_cluster_grows_and_shrinks_under_load():
    n_shards = 3 if os.environ.get("HOLDFAST_LONG") else 2
    with Machines(3, processes=3, room=1) as c:
        s = at(c.named("a"))
        c.wait_idle(6)
        check_refusals(c, s)
        load = Load(c, writers=2).start()
        try:
            load.wait_acks(100)
            check_interrupted_split(c, s)
            check_view(c)

            c.add_machine()
            c.wait_idle(6)
            succeed("rebalance", "--shards", n_shards, *s)
            check_balanced(c, n_shards, "abcd")
            # The tool loses the node to which it is connected.
            out = succeed("rebalance", "--without", "a", *s)
            assert " from a to " in [line for line in out.splitlines() if " move " in line][-1], out
            check_balanced(c, n_shards, "bcd")

            s = at(c.named("c"))
            c.wait_idle(12 - 3 * n_shards)
            c.machine("b").kill()
            wait_for("status to fail", lambda: tool("status", *s)[0] == 1)
            succeed("rebalance", "--without", "b", *s)
            version = check_balanced(c, n_shards, "acd")["version"]
            assert "Nothing to do" in succeed("rebalance", "--shards", n_shards, *s)
            assert c.listing()["version"] == version
            load.wait_acks(20)
        finally:
            load.stop()
        for key, acked in load.acked.items():
            assert acked <= int(c.call("GET", key)) <= load.attempted[key], key


def check_undone(c):
    """Also resumes the node that has made the split fail."""
    shard, = c.listing()["shards"]
    assert machines_of(shard) == list("abc") and not shard["staged"], shard
    c.named("f").resume()
    c.wait_idle(3)


def test_a_tenant_gets_its_own_machines():
    with Machines(3, processes=1, room=3) as c:
        for _ in range(3):
            c.add_machine()
        c.wait_idle(3)
        c.call("MSET", "{acme}:a", 1, "{acme}:b", 2)
        c.call("SET", "other", 3)
        c.call("ACL", "SETUSER", "operator", "on", ">secret", "~*", "+@all")
        c.call("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read", "+@connection")
        s = (*at(c.named("a")), "--user", "operator", "-a", "secret")
        command = ("shard", "split", "--tag", "{acme}", "--to", "d,e,f", *s)
        refuse("NOPERM", *command, "--user", "reader")
        refuse("no node on a machine called g", "shard", "split", "--tag", "acme", "--to", "d,e,g", *s)

        # While a new node hangs, the first run keeps the lock, and fails with the cause in the end.
        with running(*command, "--patience", 9) as first:
            wait_for("the first step", lambda: c.listing()["operator"])
            c.named("f").pause()
            refuse(f":{first.pid}:", "rebalance", *s)
            err = first.communicate(timeout=4 * PATIENCE)[1]
            assert first.returncode == 1 and "no progress for 9 s" in err and " f " in err, err
        check_undone(c)
        with running(*command) as second:
            wait_for("the lock", lambda: c.listing()["operator"])
            c.named("f").pause()
            wait_for("an assignment", lambda: len(c.listing()["shards"][0]["nodes"]) > 3)
            second.send_signal(signal.SIGINT)
            assert second.wait(PATIENCE) == 1 and c.listing()["operator"] is None
        check_undone(c)
        succeed(*command)

        ordinary, tenant = check_balanced(c, 2, "abcdef")["shards"]
        assert tenant["slots"] == str(slot_of("acme")) and tenant["machines"] == machines_of(tenant) == list("def")
        assert (ordinary["keys"], tenant["keys"]) == (1, 2)
        assert c.call("MGET", "{acme}:a", "{acme}:b") == [b"1", b"2"]
        assert "Nothing to do" in succeed(*command)
        refuse("holdfast shard unpin 1", "rebalance", "--without", "f", *s)
        succeed("shard", "unpin", 1, *s)
        assert c.listing()["shards"][1]["machines"] == []

        c.machine("d").kill()
        c.machine("e").kill()
        wait_for("shard 1 to lose its leader", lambda: c.listing()["shards"][1]["state"] == "unreachable")
        code, out, _ = tool("status", *s)
        assert code == 1 and "warning: shard 1 has no leader" in out, out


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
