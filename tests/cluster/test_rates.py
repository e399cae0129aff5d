#!/usr/bin/env python3
"""The rate limits of users on real nodes. A test makes a debt of hours, so that the speed of the machine does not
matter, and ends it by lifting the limit. tests/unit/redis/test_rates.c checks the arithmetic.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_rates.py [part of a test's name ...]"""
import concurrent.futures
import os
import pathlib

from browser import Page
from harness import Cluster, at, run_tests, tool, wait_for
from hrana_wire import Stream
from kafka_clients import HEARTBEAT, Login, fetch_values, offsets_of
from kafka_wire import FETCH, PRODUCE, batch

BULK = b"x" * 20000
LIMITED = "user app on nopass sanitize-payload request-rate=1000 byte-rate=1048576 ~* resetchannels +@all"


def limit(node, *rules):
    assert node.call("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", *rules) == "OK"
    node.call("GET", "any")  # a follower has applied the change when a linearizable read returns


def redis(node):
    conn = node.conn()
    conn.call("AUTH", "app", "pw")
    return conn


def kafka(node):
    return Login(node, "PLAIN").enter("app", "pw")


def produce(client, value):
    """(error, throttle time)"""
    topics, throttle_ms = client.ask(PRODUCE, 9, None, -1, 30000, [("t", [(0, batch([value]))])])
    return topics[0][1][0][1], throttle_ms


def wait_throttled(node, n):
    wait_for(f"{n} throttled clients", lambda: node.counter("throttled_clients") == n)


def text(value):
    return value.decode() if isinstance(value, bytes) else value


def users(node):
    return [text(line) for line in node.call("ACL", "LIST")]


def test_all_ports_of_a_node_share_the_limit():
    with Cluster(2).with_kafka().with_sql() as c, concurrent.futures.ThreadPoolExecutor() as pool:
        leader, node = c.prevent_elections().leader(), c.followers()[0]
        node.call("HF.TOPIC", "CREATE", "t")
        node.call("SQL.EXEC", "CREATE TABLE t (v)")
        limit(node)
        producer = kafka(node)
        assert produce(producer, BULK) == (0, 0)
        limit(node, "byte-rate=1")
        error, throttle_ms = produce(producer, BULK)
        assert error == 0 and 19_000_000 < throttle_ms < 21_000_000, throttle_ms

        writer, gone = redis(node), redis(node)
        writer.send("SET", "k", "limited")
        gone.send("SET", "gone", 1)
        producer.send_produce("t", 0, batch([b"late"]))
        row = pool.submit(Stream(node, "app:pw").sql, "INSERT INTO t VALUES (1) RETURNING v")
        pong = pool.submit(Page(node).login("app", "pw").one, "INCR n")
        wait_throttled(node, 5)
        node.wait_log("user=app rule=byte-rate")

        # Other users, other nodes, heartbeats and administration are not affected.
        assert node.call("EXISTS", "k", "n") == 0
        assert redis(leader).call("SET", "other", 1) == "OK"
        holder = redis(node)
        assert holder.call("PING") == "PONG"
        assert holder.call("HF.LOCK", "l", 600000, "OWNER", "me") == holder.call("HF.LOCK", "l", 600000, "OWNER", "me")
        assert holder.call("HF.LEASE", "KEEPALIVE", node.call("HF.LEASE", "GRANT", 600000))
        assert kafka(node).ask(HEARTBEAT, 4, "g", 1, "unknown", None) == (0, 25)
        node.call("CLIENT", "KILL", "ADDR", "%s:%d" % gone.sock.getsockname())
        wait_throttled(node, 4)
        assert holder.call("ACL", "SETUSER", "app", "byte-rate=0") == "OK"

        assert writer.read() == "OK" and producer.receive_produce() == (0, 2)
        assert row.result() == [["1"]] and pong.result() == 1
        assert node.counter("throttle_delay_seconds_count") == 4 and node.call("EXISTS", "gone") == 0

        # Replies count, and a fetch is cut to the first batch.
        limit(node, "byte-rate=2")
        response = producer.call(FETCH, 4, "iiiib[s[iqi]]", fetch_values([("t", 0, 0, 1 << 20)]), "i[s[ihqq[qq]y]]")
        assert offsets_of(response) == [(0, [0])] and response[0] > 9_000_000, response[0]

        # A transaction that holds the writer runs to its end.
        limit(node, "byte-rate=3")
        stream = Stream(node, "app:pw")
        for statement in "BEGIN", f"INSERT INTO t VALUES ('{BULK.decode()}')", "COMMIT":
            stream.sql(statement)
        late = pool.submit(stream.sql, "SELECT 1")
        producer.send_produce("t", 0, batch([b"never"]))
        wait_throttled(node, 2)
        node.call("ACL", "DELUSER", "app")
        assert producer.is_closed() and late.exception() is not None
        wait_throttled(node, 0)

        limit(node, "byte-rate=1")
        writer = redis(node)
        writer.call("SET", "k", BULK)
        writer.send("GET", "k")
        wait_throttled(node, 1)
        assert node.stop() == 0


def test_limits_survive_the_acl_file_and_a_restore():
    c = Cluster(1)
    node, acl, backup = c.nodes[0], pathlib.Path(c.dir, "users.acl"), os.path.join(c.dir, "backup")
    acl.write_text("user app on nopass ~* +@all Byte-Rate=1MB request-rate=1000\r\n")
    node.extra += ["--aclfile", str(acl)]
    with c:
        assert LIMITED in users(node)
        shown = node.call("ACL", "GETUSER", "app")[12:]
        assert [text(value) for value in shown] == ["request-rate", 1000, "byte-rate", 1 << 20]
        assert len(node.call("ACL", "GETUSER", "default")) == 12
        node.call("ACL", "SAVE")
        node.call("ACL", "SETUSER", "app", "reset")
        node.call("ACL", "LOAD")
        assert LIMITED in users(node) and LIMITED in acl.read_text()

        assert tool("backup", "--out", backup, *at(node))[0] == 0
        node.stop()
        node.dir, node.is_alone, node.extra = os.path.join(c.dir, "restored"), True, []
        assert tool("restore", backup, "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}")[0] == 0
        assert LIMITED in users(node.start().wait_ready())


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
