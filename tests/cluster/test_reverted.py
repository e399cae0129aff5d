#!/usr/bin/env python3
"""A majority returns from disk snapshots. The intact node keeps its data, and writes stop until an operator decides.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_reverted.py [part of a test's name ...]"""
import os
import shutil

import extension
from harness import Cluster, ReplyError, at, only_in_full, run_tests, stop_together, tool, wait_for
from hrana_wire import Stream, refusal
from kafka_wire import Kafka, batch
from replies import connect_as, error_if_any, error_of

NOT_LEADER_OR_FOLLOWER = 6


def revert(c, intact, others, elections=1, meanwhile=lambda: None):
    """The others lose the key `late`, and elect a leader before the intact node returns."""
    for node in others:
        node.kill()
        shutil.copytree(node.dir, node.dir + ".snapshot")
    for node in others:
        node.start()
    for _ in range(30):
        c.leader().call("SET", "late", "1")
    meanwhile()
    c.same_digest()
    applied = int(intact.info()["raft_applied_index"])
    intact.pause()
    for node in others:
        node.kill()
        shutil.rmtree(node.dir)
        shutil.move(node.dir + ".snapshot", node.dir)
    for _ in range(elections):
        for node in others:
            if node.alive():
                node.kill()
        for node in others:
            node.start()
        assert c.leader(others).call("GET", "late") is None
    intact.resume()
    wait_for("the conflict", lambda: int(intact.info()["raft_conflict_index"]) >= applied)
    wait_for("its record", lambda: os.path.exists(f"{intact.dir}/conflict"))
    return applied


def write(node):
    try:
        return node.call("SET", "new", "1")
    except ReplyError as e:
        return str(e)


def restart(intact, applied):
    intact.kill()
    intact.start().wait_listening()
    wait_for("the applied entries", lambda: int(intact.info()["raft_applied_index"]) >= applied)
    assert "the leader lacks some of them" in intact.info()["raft_problem"] and not intact.is_ready()


def test_a_node_in_conflict_treats_users_as_if_it_were_cut_off():
    only_in_full()
    with Cluster(3, ["--users-age", "1", "--no-leader-timeout", "500"]) as c:
        intact, *others = c.nodes
        intact.call("ACL", "SETUSER", "known", "on", ">pw", "~*", "+@all")
        c.same_digest()
        revert(c, intact, others)
        conn = connect_as(intact, "known", "pw")
        conn.call("HF.CONSISTENCY", "EVENTUAL")
        wait_for("the end of stale reads", lambda: error_if_any(conn.call, "GET", "late").startswith("NOLEADER"))
        assert error_of(conn, "SET", "k", "v").startswith("NOLEADER")
        assert error_of(intact, "AUTH", "known", "new").startswith("LOADING")


def test_writes_stop_until_the_loss_is_accepted():
    with Cluster(3).with_sql().with_kafka() as c:
        intact, *others = c.nodes
        assert "not stopped" in "".join(tool("member", *at(intact), "accept-loss")[1:])
        intact.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", "1")
        Stream(intact).sql("CREATE TABLE t (a)")
        c.same_digest()
        applied = revert(c, intact, others)
        leader = c.leader(others)
        wait_for("the stop", lambda: leader.info()["raft_writes_stopped_by"] == intact.name)
        for node in others:
            assert write(node).startswith("REVERTED ")
            assert refusal(Stream(node).sql, "INSERT INTO t VALUES (1)")[1] == "REVERTED"
            assert Kafka(node.kafka_port).produce("t", 0, batch([b"v"]))[0] == NOT_LEADER_OR_FOLLOWER
            assert error_of(node, "GET", "late").startswith("REVERTED ")
            assert refusal(Stream(node).sql, "SELECT count(*) FROM t")[1] == "REVERTED"
            stale = node.conn()
            stale.call("HF.CONSISTENCY", "EVENTUAL")
            assert stale.call("GET", "late") is None and node.is_ready()
        code, output, errors = tool("backup", *at(leader), "--out", f"{c.dir}/reverted.zst")
        assert code == 0, (output, errors)
        run = extension.python(others, f"""
            try:
                sqlite3.connect("{extension.uri()}", uri=True, isolation_level=None).execute("INSERT INTO t VALUES (1)")
            except sqlite3.Error as e:
                print(e.sqlite_errorname)""")
        assert run.stdout.strip() == "SQLITE_CANTOPEN" and "REVERTED" in run.stderr, run
        code, output, _ = tool("status", *at(leader))
        assert code == 1 and f"holdfast member accept-loss {intact.name}" in output, output
        assert "holdfast_raft_writes_stopped 1" in leader.http("/metrics")[1]
        assert f"holdfast_raft_conflict_index {intact.info()['raft_conflict_index']}" in intact.http("/metrics")[1]

        intact.kill()
        for node in others:
            node.stop()
        for node in others:
            node.start()
        assert write(c.leader(others)).startswith("REVERTED ")
        follower = next(node for node in others if node is not c.leader(others))
        assert tool("member", *at(follower), "accept-loss", intact.name)[0] == 0
        assert write(follower) == "OK"
        intact.start()
        restart(intact, applied)
        assert write(follower) == "OK" and Stream(follower).sql("SELECT count(*) FROM t") == [["0"]]

        for node in c.nodes:
            node.stop()
        code, output, errors = tool("recover", "--dir", intact.dir, "--yes")
        assert code == 0, (output, errors)
        intact.start().wait_ready()
        assert intact.call("GET", "late") == b"1"
        assert intact.info()["raft_conflict_index"] == "0" and write(intact) == "OK"


def test_an_accepted_loss_repeats_no_number():
    def issue(node):
        return [(node.call("HF.LOCK", f"lock{len(lost)}-{i}", 600000), node.call("HF.PRODUCE", "t", "VALUE", "v")[1],
                 node.call("HF.LEASE", "GRANT", 600000), node.call("HF.SESSION", "OPEN", 600000)) for i in range(20)]
    with Cluster(3) as c:
        intact, *others = c.nodes
        lost = []
        intact.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", "1")
        c.same_digest()
        revert(c, intact, others, meanwhile=lambda: lost.extend(issue(c.leader())))
        wait_for("the stop", lambda: c.leader(others).info()["raft_writes_stopped_by"] == intact.name)
        intact.kill()

        def elect():
            assert not stop_together(others)
            for node in others:
                node.start()
            return c.leader(others)
        assert tool("member", *at(c.leader(others)), "accept-loss")[0] == 0
        new = issue(elect())  # the leader that has accepted the loss has written nothing
        assert new[0][0] > lost[-1][0] and new[0][1] > lost[-1][1]
        assert all(number & 0xffff for row in new for number in row[2:])
        assert not {n for row in new for n in row} & {n for row in lost for n in row}
        assert elect().call("HF.PRODUCE", "t", "VALUE", "v")[1] == new[-1][1] + 1, "there is only one gap"


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
