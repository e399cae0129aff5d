#!/usr/bin/env python3
"""Zones on real processes: the settings, and what the tool, INFO and the metrics show. tests/schedules has the rules.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_zones.py [part of a test's name ...]"""
import json
import re

from harness import Cluster, ReplyError, at, run_tests, tool, wait_for

WARNING = "warning: the loss of zone east would leave the voters without a majority\n"


def lag(leader, member, unit):
    return float(re.search(rf'(?m)^holdfast_member_lag_{unit}{{member="{member.name}"}} (\S+)$',
                           leader.http("/metrics")[1])[1])


def test_zones_and_lag_are_shown():
    c = Cluster(3)
    for node, zone in zip(c.nodes, ("east", "east", "west")):
        node.extra += ["--zone", zone]
    with c:
        east, dead, west = c.nodes
        for wrong in ("east, west", "east,", ",east", "east,,west", "x" * 65, ",".join("abcdefghijklmnopq")):
            try:
                east.call("CONFIG", "SET", "leader-zones", wrong)
                assert False, wrong
            except ReplyError as e:
                assert "separated by commas without spaces" in str(e), e
        east.call("CONFIG", "SET", "leader-zones", "east,west")
        wait_for("the setting", lambda: all(n.info("members")["leader_zones"] == "east,west" for n in c.nodes))
        assert "leader-zones prefers another voter" in east.call("HF.TRANSFER", west.name)
        wait_for("the new leader", lambda: c.leader() is west)
        dead.kill()
        west.call("SET", "k", "v")

        status = tool(*at(west), "status")[1]
        assert re.findall(r"(?m)^ +\d .*  (\w+)$", status) == ["east", "east", "west"], status
        assert WARNING in status and "an operator has chosen this leader" in status, status
        report = json.loads(tool(*at(east), "status", "--json")[1])
        assert report["critical_zone"] == "east" and [n["zone"] for n in report["nodes"]] == ["east", "east", "west"]
        members = tool(*at(east), "member", "list")[1]
        assert re.findall(r"(?m)^ +\d .*  (\w+)$", members) == ["east", "east", "west"] and WARNING in members, members
        assert east.counter("zone_critical") == 1
        assert (west.counter("leader_misplaced"), east.counter("leader_misplaced")) == (1, 0)
        assert lag(west, dead, "entries") >= 1 and lag(west, dead, "seconds") > 0
        wait_for("no lag", lambda: lag(west, east, "entries") == lag(west, east, "seconds") == 0)
        assert "holdfast_member_lag_entries{" not in east.http("/metrics")[1]

        # The next leader has never heard from the dead member, and counts only from its election.
        before = int(west.info("raft")["raft_last_index"])
        west.call("HF.TRANSFER", east.name)
        wait_for("the next leader", lambda: c.leader() is east)
        east.call("SET", "k", "v")
        line = east.info("members")[f"member{dead.number}"]
        lags = lag(east, dead, "entries"), east.members()[dead.name]["lag"], int(re.search(r",lag=(\d+)", line)[1])
        assert 1 <= min(lags) and max(lags) <= int(east.info("raft")["raft_last_index"]) - before + 1, lags


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
