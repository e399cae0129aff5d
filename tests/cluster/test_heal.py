#!/usr/bin/env python3
"""A node whose state is damaged or outvoted replaces it with a copy from another member, and forwards meanwhile.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_heal.py [part of a test's name ...]"""
import glob
import os

from harness import Cluster, Load, need_crash_points, run_tests, wait_for, wait_level

NO_REPAIR = ["--auto-repair", "no"]


def cluster(n=3, extra=(), **options):
    """Node N applies a command that contains `wrong-on-N.` wrongly."""
    need_crash_points()
    c = Cluster(n, extra=extra, **options)
    for node in c.nodes:
        node.env["HOLDFAST_WRONG_APPLY"] = f"wrong-on-{node.number}."
    return c


def status(node):
    return node.info("integrity")["integrity_status"]


def files(node, pattern):
    return sorted(os.path.basename(p) for p in glob.glob(os.path.join(node.dir, pattern)))


def outvote(c, node):
    c.leader().call("SET", "victim", f"wrong-on-{node.number}.")


def damage_header(node):
    with open(os.path.join(node.dir, files(node, "state-*.db")[0]), "r+b") as f:
        f.write(bytes(100))
    for name in files(node, "state-*.db-wal"):
        os.unlink(os.path.join(node.dir, name))


def wait_healed(node, times=1):
    wait_for(f"node {node.number} to serve again",
             lambda: node.log_text().count("serves from its state again") >= times and node.is_ready())


def test_an_outvoted_follower_heals_and_no_command_fails():
    with cluster() as c:
        wait_level(c)
        bad = c.followers()[0]
        term = bad.info()["raft_term"]
        load = Load(c, writers=6).start()
        try:
            load.wait_acks(100)
            outvote(c, bad)
            wait_healed(bad)
            load.wait_acks(100)
        finally:
            load.stop()
        load.verify()
        assert (load.unknown, load.refused) == (0, 0)
        c.same_digest()
        assert bad.info()["raft_term"] == term
        assert bad.info("integrity")["integrity_last_status"] == "outvoted"
        assert "installing a copy" not in bad.log_text(), "the journal was reset"
        wait_for("the old files to go", lambda: files(bad, "state-1.*") == [])
        assert files(bad, "*.db") == ["damaged-1.db", "state-2.db"]


def test_an_outvoted_leader_hands_over_and_heals():
    with cluster() as c:
        wait_level(c)
        bad = c.leader()
        load = Load(c, writers=6).start()
        try:
            load.wait_acks(100)
            outvote(c, bad)
            wait_healed(bad)
            load.wait_acks(100)
        finally:
            load.stop()
        load.verify()
        assert c.leader() is not bad and load.refused == 0
        c.same_digest()


def test_a_database_that_does_not_open_is_replaced():
    with Cluster(3) as c:
        wait_level(c)
        bad = c.followers()[0]
        c.leader().call("SET", "key", "value")
        assert bad.stop() == 0
        damage_header(bad)
        bad.start()
        wait_healed(bad)
        assert bad.call("GET", "key") == b"value"
        c.same_digest()


if __name__ == "__main__":
    run_tests([f for name, f in sorted(globals().items()) if name.startswith("test_") and callable(f)])
