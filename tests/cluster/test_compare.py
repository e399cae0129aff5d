#!/usr/bin/env python3
"""Replicas compare their states, and every view of an operator shows a difference.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_compare.py [part of a test's name ...]"""
import glob
import json
import re

from harness import Cluster, Load, at, need_crash_points, run_tests, tool, wait_for

NO_REPAIR = ["--auto-repair", "no"]


def cluster(n, extra=(), **options):
    """Node N applies a command that contains `wrong-on-N.` wrongly."""
    need_crash_points()
    c = Cluster(n, extra=extra, **options)
    for node in c.nodes:
        node.env["HOLDFAST_WRONG_APPLY"] = f"wrong-on-{node.number}."
    return c


def go_wrong(c, *nodes):
    """Returns the lowest and the highest index that the entry can have."""
    leader = c.leader()
    before = int(leader.info()["raft_applied_index"])
    leader.call("SET", "victim", "".join(f"wrong-on-{node.number}." for node in nodes))
    return before + 1, int(leader.info()["raft_applied_index"])


def status(node):
    return node.info("integrity")["integrity_status"]


def wait_status(node, wanted):
    wait_for(f"node {node.number} to be {wanted}", lambda: status(node) == wanted)
    return node.info("integrity")


def wait_confirmed(c, nodes=None):
    index = int(c.leader().info()["raft_applied_index"])
    for node in nodes or c.up():
        wait_for(f"index {index} of node {node.number} to be confirmed",
                 lambda: int(node.info("integrity")["integrity_confirmed_index"]) >= index)
    return index


def range_of(info, prefix="integrity"):
    return int(info[f"{prefix}_suspect_from_index"]), int(info[f"{prefix}_suspect_to_index"])


def assert_no_alarm(nodes):
    for node in nodes:
        assert "fault detected" not in node.log_text(), f"node {node.number} raised an alarm"


def test_an_outvoted_node_is_shown_everywhere():
    with cluster(3, NO_REPAIR) as c:
        bad, good = c.followers()
        confirmed = wait_confirmed(c)
        low, high = go_wrong(c, bad)
        first, last = range_of(wait_status(bad, "outvoted"))
        assert confirmed < first <= high and low <= last
        words = f"answers from index {first} to {last} may have been wrong"

        code, out, _ = tool("status", *at(good))
        assert code == 1 and re.search(f"node {bad.number}: the state has diverged: 2 of 3 voters .*{words}", out), out
        code, out, _ = tool("status", "--json", *at(good))
        faults = {n["id"]: n["fault"] for n in json.loads(out)["nodes"] if n["fault"]}
        assert code == 1 and list(faults) == [bad.number], out
        fault = faults[bad.number]
        assert (fault["kind"], fault["suspect_from_index"], fault["suspect_to_index"]) == ("outvoted", first, last)
        for path in ("/readyz", "/readyz?ignore-disk", "/readyz?voter"):
            code, text = bad.http(path)
            assert code == 503 and words in text, text
        assert words in json.loads(bad.http("/status")[1])["problem"]
        assert bad.counter('integrity_fault{kind="outvoted"}') == 1
        assert bad.counter('integrity_faults_total{kind="outvoted"}') == 1
        assert (bad.counter("integrity_suspect_from_index"), bad.counter("integrity_suspect_to_index")) == (first, last)
        line = f"fault detected node={bad.number} kind=outvoted suspect_from_index={first} suspect_to_index={last}"
        wait_for("the log line", lambda: line in bad.log_text())

        # The others remember what it reported.
        wait_for("the report", lambda: "outvoted" in good.info("integrity")[f"integrity_member{bad.number}"])
        bad.kill()
        code, out, _ = tool("status", *at(good))
        assert code == 1 and f"node {bad.number}: last reported as outvoted; {words}" in out, out
        assert good.is_ready()
        assert_no_alarm(c.up())


def test_a_repaired_fault_remains_visible_across_restarts():
    with cluster(3, NO_REPAIR) as c:
        bad = c.followers()[0]
        wait_confirmed(c)
        for i in range(3):  # entries that are not confirmed yet widen the range
            c.leader().call("SET", "other", i)
        go_wrong(c, bad)
        suspect = range_of(wait_status(bad, "outvoted"))
        wait_for("the stored verdict", lambda: glob.glob(f"{bad.dir}/*-verdict"))
        bad.kill()
        bad.start()
        assert range_of(wait_status(bad, "outvoted")) == suspect
        bad.call("CONFIG", "SET", "auto-repair", "yes")
        for is_restarted in (False, True):
            if is_restarted:
                bad.kill()
                bad.start()
            bad.wait_ready()
            info = bad.info("integrity")
            assert info["integrity_last_status"] == "outvoted" and range_of(info, "integrity_last") == suspect
            assert bad.counter('repairs_total{kind="state"}') == 1 and bad.counter("integrity_last_resolved_seconds")
            assert (bad.counter("integrity_suspect_from_index"), bad.counter("integrity_suspect_to_index")) == suspect
            wait_for("exit status 0", lambda: tool("status", *at(bad))[0] == 0)
            out = tool("status", *at(bad))[1]
            assert re.search(f"note: node {bad.number}, resolved at .*index {suspect[0]} to {suspect[1]} .*: 1\n", out)
            nodes = json.loads(tool("status", "--json", *at(bad))[1])["nodes"]
            assert [(n["id"], n["last_fault"]["kind"]) for n in nodes if n["repairs"]] == [(bad.number, "outvoted")]


def test_without_a_majority_nothing_is_replaced_until_the_operator_decides():
    """The steps are those that the alarm names. The operator trusts the follower."""
    with cluster(2) as c:
        bad, good = c.leader(), c.followers()[0]
        wait_confirmed(c)
        go_wrong(c, bad)
        for node in c.nodes:
            wait_status(node, "undecided")
        code, out, _ = tool("status", *at(good))
        assert code == 1 and out.count("nothing is replaced without a majority") == 2, out
        assert bad.call("GET", "victim") != good.call("GET", "victim")
        assert all(node.info("integrity")["integrity_state_repairs"] == "0" for node in c.nodes)

        code, _, err = tool("member", "demote", bad.name, *at(good))
        assert code == 0, err
        wait_for("the repair", lambda: bad.info("integrity").get("integrity_last_status") == "outvoted")
        wait_for("exit status 0", lambda: tool("status", *at(good))[0] == 0)
        code, _, err = tool("member", "promote", bad.name, *at(good))
        assert code == 0, err
        wait_confirmed(c)
        assert bad.call("GET", "victim") == f"wrong-on-{bad.number}.".encode()


def test_a_wrong_value_that_is_overwritten_under_load_is_noticed():
    with cluster(3, NO_REPAIR) as c:
        bad = c.followers()[0]
        load = Load(c, writers=4).start()
        try:
            wait_confirmed(c)
            low, high = go_wrong(c, bad)
            c.leader().call("SET", "victim", "right")
            first, last = range_of(wait_status(bad, "outvoted"))
        finally:
            load.stop()
        assert 1 < first <= high and low <= last
        assert_no_alarm(n for n in c.nodes if n is not bad)


def test_a_voter_that_returns_decides():
    with cluster(3, NO_REPAIR) as c:
        bad, absent = c.followers()
        leader = c.leader()
        wait_confirmed(c)
        absent.kill()
        low, high = go_wrong(c, bad)
        for node in (bad, leader):
            first, last = range_of(wait_status(node, "undecided"))
            assert first <= high and low <= last
            code, text = node.http("/readyz")
            assert code == 503 and "Start the voters that are down" in text, text
            assert node.http("/readyz?voter")[0] == 200 and node.http("/readyz?ignore-disk")[0] == 503
        leader.call("SET", "still", "serving")
        absent.start()
        wait_status(bad, "outvoted")
        assert wait_status(leader, "ok")["integrity_last_status"] == "undecided"
        assert_no_alarm([absent])


def test_restarts_and_changes_of_members_raise_no_alarm():
    with Cluster(3, room=1) as c:
        load = Load(c, writers=2).start()
        try:
            for node in c.nodes[:2]:
                node.kill()
                load.wait_acks(100)
                node.start().wait_ready()
            learner = c.add("learner", extra=["--join-as-learner", "yes"])
            c.settle()
            wait_confirmed(c)
            c.leader().call("HF.MEMBER", "PROMOTE", learner.name)
            c.leader().call("HF.MEMBER", "DEMOTE", c.followers()[0].name)
            load.wait_acks(100)
        finally:
            load.stop()
        wait_confirmed(c)
        assert_no_alarm(c.nodes)


if __name__ == "__main__":
    run_tests([f for name, f in sorted(globals().items()) if name.startswith("test_") and callable(f)])
