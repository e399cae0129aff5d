#!/usr/bin/env python3
"""The former members of a recovered cluster return: they refuse clients and keep their data, until one command.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_supersede.py [part of a test's name ...]"""
import os
import pathlib
import subprocess

from harness import (CLEAN, HOLDFAST, HOLDFASTD, Cluster, ReplyError, at, need_crash_points, only_in_full, run_tests,
                     tool, wait_for)
from hrana_wire import Stream, refusal
from kafka_wire import Kafka, batch
from releases import NEW_LEVEL, finalize, level, old_server
from replies import as_map, connect_as, error_if_any, error_of, outcomes
from sites import Sites, Wan

REFUSED = "NOLEADER This cluster was recovered elsewhere"
PROBLEM = "this cluster was recovered elsewhere, so this copy refuses reads and writes"
NOT_LEADER_OR_FOLLOWER = 6
GAUGE = "raft_recovered_elsewhere"


def holdfast(*args):
    code, out, errors = tool(*args)
    assert code == 0, out + errors
    return out + errors


def add_learner(c, name):
    node = c.add(name, ["--join-as-learner", "yes"])
    node.wait_ready()
    assert node.call("SET", name, 1) == "OK"
    c.same_digest()
    return node


def kill(nodes):
    for node in nodes:
        node.kill()


def recover(node, *options):
    holdfast("recover", "--dir", node.dir, "--yes", *options)


def rejoin(node, through, *options):
    holdfast("repair", "--dir", node.dir, "--from-peers", "--yes", "--join", f"127.0.0.1:{through.peer_port}", *options)


def expect_refusal(nodes):
    for node in nodes:
        wait_for("the report", lambda: node.counter(GAUGE) == 1)
        assert error_of(node, "SET", "k", "old").startswith(REFUSED) and error_of(node, "GET", "k").startswith(REFUSED)


def wait_leaders(nodes, n=1):
    def are_known():
        listing = as_map(nodes[0].call("HF.SHARD", "LIST"))
        return (sum(node.info()["raft_state"] == "leader" for node in nodes) == n
                and all(as_map(s)["state"] == "serving" for s in listing["shards"]))
    wait_for("the leaders", are_known)


def resume(nodes):
    holdfast("member", "accept-loss", "--all", *at(nodes[0]))
    for node in nodes:
        wait_for("the node to resume", lambda: node.counter(GAUGE) == 0)
        assert node.wait_ready().call("SET", "k", "resumed") == "OK"
    if level(nodes[0]) < NEW_LEVEL:  # the fence follows the end of the hold, which needs every member
        holdfast("member", "remove", "west", *at(nodes[0]))
        finalize(nodes)
    assert nodes[0].call("HF.LOCK", "resumed", 1000) > 10 ** 15, "the recovered cluster may have issued this token"


def test_the_old_site_refuses_clients_and_keeps_its_data():
    with Cluster(3, room=1).with_sql().with_kafka() as c:
        east, west = list(c.nodes), add_learner(c, "west")
        east[0].call("HF.TOPIC", "CREATE", "t", "PARTITIONS", "1")
        east[0].call("HF.TENANT", "CREATE", "acme", "pw")
        Stream(east[0]).sql("CREATE TABLE t (a)")
        west.stop()
        assert c.leader(east).call("SET", "last", "write") == "OK"
        begun, waiting = Stream(c.leader(east)), east[1].conn()
        begun.sql("BEGIN IMMEDIATE")
        begun.sql("INSERT INTO t VALUES (1)")
        waiting.call("HF.CONSISTENCY", "EVENTUAL")
        recover(west)
        west.start().wait_ready()
        expect_refusal(east)
        assert refusal(begun.sql, "COMMIT") and error_of(waiting, "GET", "last").startswith(REFUSED)
        for node in east:
            for command in (("HF.LOCK", "job", 60000, "OWNER", "old"), ("SQL.QUERY", "SELECT * FROM t"),
                            ("HF.FETCH", "t", 0, 0), ("EVAL_RO", "return 1", 0), ("BLPOP", "list", 0)):
                assert error_of(node, *command).startswith(REFUSED), command
            assert REFUSED in str(outcomes(node.conn(), ("MULTI",), ("GET", "last"), ("EXEC",))[-1])
            assert error_of(connect_as(node, "acme", "pw"), "GET", "k").startswith(REFUSED)
            assert refusal(Stream(node).sql, "SELECT * FROM t")[1] == "NOLEADER"
            assert Kafka(node.kafka_port).produce("t", 0, batch([b"v"]))[0] == NOT_LEADER_OR_FOLLOWER
            assert Kafka(node.kafka_port).fetch("t", 0, 0)[0] == NOT_LEADER_OR_FOLLOWER
            code, text = node.http("/readyz?any-shard")[:2]
            assert code == 503 and PROBLEM in text and PROBLEM in node.info()["raft_problem"], text
        code, output, _ = tool("status", *at(east[0]))
        assert code == 1 and PROBLEM in output, output
        assert west.counter(GAUGE) == 0 and west.call("GET", "last") is None

        west.stop()
        kill(east)
        for node in east:
            node.start()
        expect_refusal(east)
        wait_leaders(east)
        saved = os.path.join(c.dir, "saved")
        holdfast("backup", *at(east[0]), "--out", saved)
        assert holdfast("sql", saved, "SELECT value FROM strings WHERE key = 'last'") == "write\n"
        holdfast("export", *at(east[0]), "--rdb", saved + ".rdb", "--allow-loss")
        holdfast("tenant", "export", "acme", *at(east[0]), "--out", saved + ".acme")

        west.start().wait_ready()
        east[0].stop()
        rejoin(east[0], west)
        assert east[0].start().wait_ready().call("SET", "k", 2) == "OK" and east[0].counter(GAUGE) == 0
        assert [row["role"] for row in west.member_rows()] == ["voter", "learner"], west.members()


def test_one_command_resumes_until_the_next_recovery():
    with Cluster(2, room=1, extra=["--requirepass", "pw"]) as c:
        login = {"HOLDFAST_PASSWORD": "pw"}
        east, west = list(c.nodes), c.add("west", ["--join-as-learner", "yes"]).wait_ready()
        west.stop()
        recover(west)

        def write(node):
            return error_if_any(lambda: node.call("SET", "k", 1, password="pw"))

        def restart_east():
            kill(east)
            for node in east:
                node.start()
        west.start().wait_ready()
        wait_for("the refusal", lambda: all(write(node).startswith(REFUSED) for node in east))
        restart_east()
        wait_for("a leader", lambda: east[0].info(password="pw")["raft_leader_id"] != "0")
        code, output, errors = tool("member", "accept-loss", "--all", *at(east[0]), env=login)
        assert code == 0, output + errors
        wait_for("the writes", lambda: not any(map(write, east)))
        restart_east()
        for node in east:
            wait_for("the same report", lambda: "it refused us: superseded" in node.log_since(node.log_start))
            assert not write(node.wait_ready())
        west.stop()
        recover(west)
        west.start()
        wait_for("the next refusal", lambda: all(write(node).startswith(REFUSED) for node in east))


def test_an_unreadable_list_of_ancestors_is_an_error():
    with Cluster(1, room=1) as c:
        east, west = c.nodes[0], add_learner(c, "west")
        kill(c.nodes)
        recover(west)
        path = pathlib.Path(west.dir, "ancestors")
        intact = path.read_bytes()
        path.write_bytes(intact[:-1] + bytes([intact[-1] ^ 1]))
        assert f"cannot read {path}" in tool("recover", "--dir", west.dir, "--yes")[2]
        assert f"cannot read {path}" in tool("repair", "--dir", west.dir, "--from-peers", "--yes", "--join",
                                             f"127.0.0.1:{east.peer_port}")[2]
        code, said = west.run()
        assert code == 78 and f"cannot read {path}" in said, said
        path.write_bytes(intact)
        west.start().wait_ready()
        expect_refusal([east.start()])


def test_a_refusing_node_tells_those_that_are_cut_off():
    with Wan() as wan, Cluster(3, room=1) as c:
        east, west = list(c.nodes), add_learner(c, "west")
        kill(c.nodes)
        wan.divide(east[1:], [west], 0)
        wan.cut(east[1:])
        for node in c.nodes:
            node.env["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        recover(west)
        west.start().wait_ready()
        c.settle([node.start() for node in east[1:]])
        assert east[1].call("SET", "k", 1) == "OK"
        east[0].start()
        expect_refusal(east)


def test_the_mark_outlasts_the_recovered_node_and_another_recovery():
    with Cluster(1, room=2) as c:
        east, first, second = c.nodes[0], add_learner(c, "west1"), add_learner(c, "west2")
        kill(c.nodes)
        recover(first)
        first.start().wait_ready()
        rejoin(second, first)
        second.start().wait_ready()
        wait_for("the list", lambda: os.path.exists(os.path.join(second.dir, "ancestors")))
        c.same_digest([first, second])
        kill([first, second])
        recover(second)
        second.start().wait_ready()
        expect_refusal([east.start()])

        expect_refusal([first.start()])
        assert second.call("SET", "k", 2) == "OK"


def test_an_interrupted_recovery_supersedes_and_a_sibling_is_not_stopped():
    only_in_full()
    need_crash_points()
    with Cluster(1, room=1) as c:
        east, west = c.nodes[0], add_learner(c, "west")
        kill(c.nodes)
        crashed = subprocess.run([HOLDFAST, "recover", "--dir", west.dir, "--yes"], capture_output=True,
                                 env={**CLEAN, "HOLDFAST_CRASH_AT": "offline-recover-begun"})
        assert crashed.returncode != 0
        recover(west)
        west.start().wait_ready()
        expect_refusal([east.start()])

        east.stop()
        recover(east)  # the operator prefers the old site's data after all
        east.start().wait_ready()
        assert east.call("SET", "k", 1) == "OK" and west.call("SET", "k", 2) == "OK"


def test_a_node_without_the_secret_stops_nobody():
    with Cluster(1, room=1, extra=["--peer-secret", "the secret of the old site"]) as c:
        east, west = c.nodes[0], add_learner(c, "west")
        west.stop()
        recover(west)
        c.extra.clear()
        east.extra += ["--peer-secret", "the secret of the old site"]
        west.start().wait_ready()
        east.wait_log("it refused us: superseded")
        assert east.call("SET", "k", 1) == "OK" and east.counter(GAUGE) == 0

        west.stop()
        west.start("--peer-secret", "the secret of the old site")
        expect_refusal([east])


def test_voters_of_the_previous_release_exit_and_can_resume_when_upgraded():
    only_in_full()
    with Cluster(1, room=1, binary=old_server()) as c:
        east, west = c.nodes[0], add_learner(c, "west")
        west.stop()
        recover(west)
        west.binary = HOLDFASTD
        c.expects_fatal = True
        west.start().wait_ready()
        assert east.wait_end() == 70
        west.stop()
        east.binary = HOLDFASTD
        expect_refusal([east.start()])
        wait_leaders([east])
        resume([east])


def test_two_shards_refuse_resume_and_rejoin_as_learners():
    only_in_full()
    with Sites(shards=2) as c:
        c.wait_current()
        assert not any(node.counter(GAUGE) for node in c.nodes)
        kill(c.machines)
        west = c.west[0]
        for node in west.nodes:
            recover(node)
        west.start()
        for node in west.nodes:
            node.wait_ready()
        for machine in c.east:
            machine.start(wait=False)
        for node in c.nodes_of(c.east):
            node.wait_listening()
        expect_refusal(c.nodes_of(c.east))
        wait_leaders(c.nodes_of(c.east), 2)
        holdfast("backup", *at(c.east[0]), "--out", os.path.join(c.dir, "backup"))
        holdfast("backup", "verify", os.path.join(c.dir, "backup"))
        west.kill()
        c.east[0].kill()
        wait_leaders(c.nodes_of(c.east[1:]), 2)
        resume(c.nodes_of(c.east[1:]))
        kill(c.east[1:])
        west.start()
        for node in west.nodes:
            node.wait_ready()
        old = c.east[0]
        for i, node in enumerate(old.nodes):
            rejoin(node, west, "--save", os.path.join(c.dir, f"saved{i}"))
        old.start()

        def has_rejoined():
            try:
                return c.roles() == [c.layout([west], [old])] * 2
            except ReplyError:
                return False
        wait_for("the learners", has_rejoined)
        for node in old.nodes:
            node.wait_ready()


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
