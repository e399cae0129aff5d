#!/usr/bin/env python3
"""Readiness in each state of a node, on every route and port that reports it. test_compare.py covers diverged states.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_readiness.py [part of a test's name ...]"""
import http.client
import shutil

from harness import PATIENCE, Cluster, free_ports, run_tests, wait_for
from hrana_wire import Stream, refusal
from kafka_clients import create, new
from kafka_wire import Kafka, batch
from operations import SMALL, cut_journals, fill, wait_role
from replies import error_if_any, error_of

STRICT = {"/readyz", "/status", "INFO", "/metrics"}
LEARNER = STRICT | {"/readyz?ignore-disk", "/health"}
FOLLOWER = LEARNER | {"/readyz?voter"}
LEADER = FOLLOWER | {"/leader", "/readyz?leader", "/readyz?leader&ignore-disk"}
NOT_LEADER_OR_FOLLOWER = 6


def sql_status(node, path):
    link = http.client.HTTPConnection("127.0.0.1", node.sql_port, timeout=PATIENCE)
    try:
        link.request("GET", path)
        return link.getresponse().status
    finally:
        link.close()


def passed(node):
    """The checks that succeed on this node."""
    results = {"/status": node.status()["ready"], "INFO": node.info()["raft_ready"] == "1",
               "/metrics": node.counter("ready") == 1, "/health": sql_status(node, "/health") == 200}
    results.update({path: node.http(path)[0] == 200 for path in LEADER - set(results)})
    return {name for name, result in results.items() if result}


def reaches(node, checks, reason):
    wait_for(f"node {node.number} to pass {sorted(checks)} and report '{reason}'",
             lambda: reason in node.http("/readyz")[1] and passed(node) == checks, every=0.1)


def test_from_forming_to_the_loss_of_all_voters():
    c = Cluster(3, room=1).with_sql()
    first, *others = c.nodes
    c.nodes = []
    with c:
        c.nodes += [first, *others]
        reaches(first.start(), set(), "waiting for member")
        assert sql_status(first, "/v2") == 200, "clients use this route to find the protocol's version"
        for node in others:
            node.start()
        port = free_ports(1)
        learner = c.add("d", extra=["--join-as-learner", "yes", "--sql-listen", f"127.0.0.1:{port}"])
        learner.sql_port = port
        reaches(learner, LEARNER, "ready")
        leader = c.leader()
        follower, other = [node for node in c.nodes[:3] if node is not leader]
        reaches(leader, LEADER, "ready")
        reaches(follower, FOLLOWER, "ready")

        c.settle()
        if shutil.disk_usage(c.dir).free < 1000 << 30:
            leader.call("CONFIG", "SET", "min-free-disk", "1024gb")
            reaches(leader, LEADER - STRICT - {"/readyz?leader"}, "disk space is low")
            reaches(follower, FOLLOWER - STRICT, "disk space is low")
            reaches(learner, set(), "stopped following")
            leader.call("CONFIG", "SET", "min-free-disk", "0")
            reaches(learner, LEARNER, "ready")

        follower.kill()
        other.kill()
        reaches(leader, set(), "no leader")
        reaches(learner, set(), "leader")
        leader.kill()
        assert passed(learner) == set()

        follower.start()
        other.start()
        reaches(learner, LEARNER, "ready")
        stopping = c.prevent_elections().leader()
        (other if stopping is follower else follower).pause()  # so that the transfer of leadership takes time
        stopping.proc.terminate()
        wait_for("the stop", lambda: stopping.http("/readyz?ignore-disk") == (503, "the node is stopping\n"))


def check_commands_during_a_copy(node):
    for words in (("SQL.QUERY", "SELECT 1"), ("SQL.EXEC", "INSERT INTO t VALUES (1)"), ("HF.TOPIC", "CREATE", "u"),
                  ("HF.PRODUCE", "t", "VALUE", "v"), ("GET", "fill:0"), ("SET", "k", "v"), ("RPUSH", "l", "v"),
                  ("CONFIG", "SET", "spare-after", 9)):
        assert error_of(node, *words).startswith("LOADING "), (words, error_of(node, *words))
    for sql in ("SELECT 1", "INSERT INTO t VALUES (1)"):
        assert refusal(Stream(node).sql, sql)[1] == "LOADING"
    assert Kafka(node.kafka_port).produce("t", 0, batch([b"v"]))[0] == NOT_LEADER_OR_FOLLOWER
    try:
        topics = Kafka(node.kafka_port).metadata()[2]
    except ConnectionError:  # the only way to refuse a request for all topics
        return
    assert "t" in topics, "an empty list would end subscriptions by pattern"


def test_a_node_that_returns_is_ready_only_with_the_data_and_its_vote():
    with Cluster(3, extra=SMALL).with_sql().with_kafka() as c:
        leader, (node, other) = c.leader(), c.followers()
        leader.call("SQL.EXEC", "CREATE TABLE t (a)")
        leader.call("HF.TOPIC", "CREATE", "t")
        node.kill()
        fill(leader, 40, 20000)
        committed = int(leader.info()["raft_commit_index"])
        node.start()
        status = wait_for("readiness", lambda: (s := node.status())["ready"] and s, every=0.002)
        assert status["applied_index"] >= committed

        node.kill()
        shutil.rmtree(node.dir)
        cut_journals(c)
        leader.call("CONFIG", "SET", "transfer-rate", "10kb")
        reaches(node.start(), set(), "receiving a copy")
        check_commands_during_a_copy(node)
        assert passed(node) == set()

        leader.call("CONFIG", "SET", "transfer-rate", "0")
        wait_for("readiness", node.is_ready, every=0.002)
        other.kill()  # the next step of a rolling restart
        wait_role(c, node.name, "voter")
        node.call("SQL.EXEC", "INSERT INTO t VALUES (2)")
        assert Stream(node).sql("SELECT a FROM t") == [["2"]]


def test_writes_are_refused_while_a_majority_has_too_few_replicas():
    def check(is_refused):
        conn, kafka = node.conn(), Kafka(node.kafka_port)
        for words in ("SET", "k", 1), ("EVAL", "return 1", 0), ("SQL.EXEC", "CREATE TABLE IF NOT EXISTS t(a)"):
            assert error_if_any(conn.call, *words).startswith("NOREPLICAS") == is_refused, words
        assert conn.call("PUBLISH", "news", 1) == 0 and conn.call("GET", "none") is None
        assert ("min-replicas-to-write" in node.http("/readyz")[1]) == is_refused
        conn.call("CONFIG", "SET", "min-replicas-to-write", 0)
        assert error_if_any(conn.call, "HF.PRODUCE", "safe", "VALUE", 1).startswith("NOREPLICAS") == is_refused
        assert kafka.produce("safe", 0, batch([b"a"]))[0] == (19 if is_refused else 0)
        assert kafka.produce("plain", 0, batch([b"a"]))[0] == 0
        conn.call("CONFIG", "SET", "min-slaves-to-write", 1)

    with Cluster(1, room=2).with_kafka() as c:
        node = c.leader()
        topics = new("safe", settings=[("min.insync.replicas", "2")]), new("plain")
        assert create(Kafka(node.kafka_port), *topics) == [0, 0]
        node.call("CONFIG", "SET", "min-replicas-to-write", 1)
        check(True)
        others = [c.add(name) for name in ("second", "third")]
        c.settle()
        check(False)
        # Redis and Kafka would write with these, but a majority is two nodes.
        assert "only for a majority" in error_of(node.conn(), "CONFIG", "SET", "min-replicas-to-write", 2)
        assert create(Kafka(node.kafka_port), new("all", settings=[("min.insync.replicas", "3")])) == [40]

        for other in others:
            node.call("HF.MEMBER", "DEMOTE", other.name)
        c.same_digest()
        assert others[0].call("WAIT", 1, 1) == 0, "learners are no part of a majority"
        check(True)
        c.same_digest()
        node.kill()
        node.start().wait_ready()
        check(True)


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
