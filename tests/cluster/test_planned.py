#!/usr/bin/env python3
"""What clients see of planned changes: a node that joins, one that is removed or stopped, and the restart of a fork.

Run: HOLDFASTD=build/holdfastd tests/cluster/test_planned.py [part of a test's name ...]"""
import concurrent.futures
import contextlib
import os
import threading

from harness import Cluster, Conn, ReplyError, need_crash_points, run_tests, wait_for
from hrana_wire import Stream, execute
from kafka_clients import CLUSTER, Producer, create, new
from kafka_wire import LAYOUTS, METADATA, Kafka, batch
from shards import Sharded

NOT_LEADER, NOT_COORDINATOR = 6, 16
DRAINING = "sends its clients away"


def transact(conn, key):
    """Returns the reply to EXEC, or the first error."""
    conn.raw(Conn.encode("MULTI") + Conn.encode("INCR", key) + Conn.encode("EXEC"))
    replies = []
    for _ in range(3):
        try:
            replies.append(conn.read())
        except ReplyError as e:
            replies.append(e)
    return next((reply for reply in replies if isinstance(reply, ReplyError)), replies[2])


def test_a_leader_that_is_removed_leaves_no_write_in_doubt():
    with Cluster().with_cluster_ports().with_kafka() as c:
        old, other = c.leader(), c.followers()[0]
        assert create(Kafka(old.kafka_port), new("t", 1)) == [0]
        wait_for("all brokers", lambda: len(Kafka(other.kafka_port).metadata("t")[0]) == 3)
        plain, redirected, records = old.conn(), Conn(old.cluster_port), Kafka(old.kafka_port)
        producer = Producer(old, "p")
        assert producer.init() == 0
        started = threading.Barrier(5)

        def repeat(attempt):
            """Returns the number of successes, and the first error."""
            n, error = 0, attempt()
            started.wait()
            while not error:
                n, error = n + 1, attempt()
            return n, error

        def increment():
            try:
                plain.call("INCR", "plain")
            except ConnectionError:
                return "closed"
            return None

        def run_transaction():
            reply = transact(redirected, "cluster")
            return isinstance(reply, ReplyError) and str(reply).split()[0]

        pool = concurrent.futures.ThreadPoolExecutor(4)
        clients = [pool.submit(repeat, attempt) for attempt in (
            increment, run_transaction, lambda: records.produce("t", 0, batch([b"x"]))[0], producer.add_group)]
        started.wait()
        old.call("HF.MEMBER", "REMOVE", old.number)
        wait_for("the removal", lambda: len(other.members()) == 2)
        assert old.number in Kafka(other.kafka_port).metadata("t")[0]
        counts, errors = zip(*(client.result() for client in clients))
        assert errors == ("closed", "MOVED", NOT_LEADER, NOT_COORDINATOR), errors
        assert [int(n) for n in other.call("MGET", "plain", "cluster")] == list(counts[:2])
        assert Kafka(other.kafka_port).produce("t", 0, batch([b"x"])) == (0, counts[2])
        old.wait_end()
        c.forget(old)
        k = Kafka(other.kafka_port)
        wait_for("the broker to disappear", lambda: old.number not in k.metadata("t")[0], every=0.3)


def test_waiting_clients_and_an_sql_transaction_end_before_the_removal():
    with Cluster(extra=["--sql-idle-timeout", "60000"]).with_cluster_ports().with_sql() as c:
        old, other = c.followers()[0], c.leader()
        plain, reader = old.conn(), Conn(old.cluster_port)
        old.call("SQL.EXEC", "CREATE TABLE t (n)")
        plain.call("HIMPORT", "PREPARE", "fields", "f")
        reader.call("READONLY")
        assert reader.call("GET", "k") is None
        plain.send("BLPOP", "q", 0)
        reader.send("XREAD", "BLOCK", 0, "STREAMS", "s", "$")
        wait_for("the clients to block", lambda: old.info("clients")["blocked_clients"] == "2")
        first, second, operator = Stream(old), Stream(old), other.conn()
        first.call(execute("BEGIN IMMEDIATE"), execute("INSERT INTO t VALUES (1)"))
        second.send(execute("INSERT INTO t VALUES (2)"))
        operator.send("HF.MEMBER", "REMOVE", old.number)

        assert reader.read() is None
        reader.send("GET", "k")
        assert str(reader.read()).startswith("MOVED")
        assert plain.read() is None  # no further command starts
        plain.send("HIMPORT", "SET", "h", "fields", 1)
        first.sql("COMMIT")
        second.receive()
        assert not isinstance(operator.read(), ReplyError)
        with contextlib.suppress(ConnectionError):
            raise AssertionError(plain.read())
        old.wait_end()
        c.forget(old)
        assert Stream(other).sql("SELECT n FROM t") == [["1"], ["2"]] and other.call("EXISTS", "h") == 0
        assert other.call("RPUSH", "q", "job") == other.call("LLEN", "q") == 1


def test_a_blocking_command_that_has_not_started_does_not_report_an_empty_list():
    with Cluster() as c:
        old, other = c.followers()[0], c.leader()
        started, queued, operator = old.conn(), old.conn(), other.conn()
        old.call("RPUSH", "q", "job")
        started.send("XREAD", "BLOCK", 0, "STREAMS", "s", "$")
        old.call("CLIENT", "PAUSE", 60000, "WRITE")
        queued.send("BLPOP", "q", 0)
        wait_for("the clients to block", lambda: old.info("clients")["blocked_clients"] == "2")
        operator.send("HF.MEMBER", "REMOVE", old.number)
        assert started.read() is None
        with contextlib.suppress(ConnectionError):
            assert isinstance(reply := queued.read(), ReplyError), reply
        assert not isinstance(operator.read(), ReplyError)
        old.wait_end()
        c.forget(old)
        assert other.call("LLEN", "q") == 1


def test_a_node_serves_again_if_it_is_not_removed():
    need_crash_points()
    with Cluster(1, room=1) as c:
        leader, learner = c.nodes[0], c.add("b", ["--join-as-learner", "yes"])
        learner.wait_ready()
        leader.stop()
        leader.start(env={"HOLDFAST_CRASH_AT": "member-drained"}).wait_ready()
        conn = learner.conn()
        wait_for("the learner to find the leader", lambda: conn.call("SET", "k", 1) and conn.call("GET", "k"))
        conn.call("HF.CONSISTENCY", "EVENTUAL")
        wait_for("the leader to know its level", lambda: leader.members()["b"]["level"] >= 7)
        operator = leader.conn()
        operator.send("HF.MEMBER", "REMOVE", "b")
        leader.wait_end()
        learner.wait_log(DRAINING)
        assert conn.call("GET", "k") == b"1"
        leader.start()
        learner.wait_ready()
        assert learner.call("INCR", "k") == 2


def test_a_leader_stops_in_order_although_its_successor_hangs():
    """The election timeout is longer than the limit of a stop."""
    with Cluster(3) as c:
        leader = c.prevent_elections().leader()
        for follower in c.followers():
            follower.pause()
        assert leader.stop() == 0
        assert "cannot transfer leadership" in leader.log_text() and "took too long" not in leader.log_text()


def test_a_node_that_knows_no_broker_does_not_answer():
    with Cluster(1, room=1).with_kafka() as c:
        c.nodes[0].pause()
        joining = c.add("b")
        joining.wait_log("ready for clients")
        k = Kafka(joining.kafka_port)
        k.send(METADATA, 1, LAYOUTS[METADATA, 1][1], [[("t",)]])
        assert k.is_closed()
        assert Kafka(joining.kafka_port).ask(CLUSTER, 0, False)[1] != 0
        c.nodes[0].resume()
        joining.wait_ready()
        assert len(Kafka(joining.kafka_port).metadata("t")[0]) == 2


def test_a_fork_reads_a_short_journal():
    with Sharded(1, voters=1, extra=["--journal-segment-bytes", "1mb"], room=1) as c:
        parent, child = c.nodes[0], c.add_idle("b")
        c.assign([child], 0)
        for _ in range(40):
            parent.call("SET", "a", os.urandom(200000))
        written = int(parent.info()["raft_last_index"])
        wait_for("the learner to cut its journal", lambda: parent.call("INCR", "{a}n") and int(
            child.info()["raft_first_index"]) > written - 15, every=0.1)
        n = parent.call("INCR", "{a}n")
        c.retry("HF.SHARD", "SPLIT", 0, "8192-16383", child.name)
        c.settle_shards(2)
        assert child.call("INCR", "{a}n") == n + 1


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
