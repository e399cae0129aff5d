#!/usr/bin/env python3
"""holdfast import --follow as a replica: snapshots, resynchronizations, errors and shards. test_moving.py moves random
commands. Run: HOLDFASTD=build/holdfastd tests/cluster/test_follow.py [part of a test's name ...]"""
import json
import os

from commands_dump import content
from harness import Cluster, at, run_tests, tool, wait_for
from relay import Relay
from replies import pipeline
from sources import LIBRARY, Follower, Source, SourceCluster, available, fill


def syncs(source):
    stats = source.info("stats")
    return int(stats["sync_full"]), int(stats["sync_partial_ok"])


def keyspace(server):
    conn, found = server.conn(), {}
    for database in 0, 3:
        conn.call("SELECT", database)
        for key in (key.decode() for key in conn.call("KEYS", "*")):
            is_stream = conn.call("TYPE", key) == "stream"
            value = conn.call("XRANGE", key, "-", "+") if is_stream else content(conn, key)
            found[database, key] = value, conn.call("PEXPIRETIME", key)
    return found


def check_snapshots(node):
    for kind in available()[1:][-1:]:  # one whose fields can expire
        with Source(kind) as source:
            fill(source.conn())
            source.call("FUNCTION", "LOAD", LIBRARY)
            with Follower(node, source.url, "--replace", "--json") as follower:
                follower.wait_until("the load", lambda: '"following"' in follower.text(follower.out))
                assert json.loads(follower.text(follower.out).splitlines()[-1])["keys"] == 14
                assert keyspace(node) == keyspace(source) and node.call("FCALL", "price", 0) == 7
                assert node.call("XPENDING", "stream-large", "g") == source.call("XPENDING", "stream-large", "g")
                assert pipeline(source.conn(), ("SET", "waited", kind), ("WAIT", 1, 0))[1] == 1
                assert node.call("GET", "waited") == kind.encode()
                follower.stop()


def check_refusals(c, node):
    password = os.path.join(c.dir, "password")
    with open(password, "wb") as f:
        f.write(b"\xef\xbb\xbfs3cret@\r\n\r\n")
    with Source(extra=["--rename-command", "PSYNC", ""]) as source:
        code, _, err = tool("import", "--follow", source.url, "--replace", *at(node))
        assert code == 1 and "has no command PSYNC" in err and node.call("EXISTS", "own") == 1, err
    with Source(extra=["--requirepass", "other"], user=["other"]) as source:
        source.call("ACL", "SETUSER", "mover", "on", ">s3cret@", "+replconf")
        with_user = source.url.replace("//", "//mover:s3cret%40@")
        for status, text, *args in (
                (2, "exactly one of", with_user), (2, "do not apply", "--follow", with_user, "--match", "a*"),
                (2, "must be redis://", "--follow", with_user + "/3"), (2, "does not accept", "--follow=" + with_user),
                (3, "requires a password", "--follow", source.url),
                (3, "refuses the password", "--follow", with_user.replace("%40", "")),
                (1, "choose another directory", "--follow", with_user, "--tmp", password),
                (1, "+psync", "--follow", source.url.replace("//", "//mover@"), "--source-password-file", password)):
            code, _, err = tool("import", *args, *at(node))
            assert code == status and text in err and "s3cret" not in err, (args, code, err)
        source.call("ACL", "SETUSER", "mover", "+psync")
        code, _, err = tool("import", "--follow", with_user, *at(node))
        assert code == 1 and "--replace" in err and node.call("EXISTS", "own") == 1, err
        with Follower(node, with_user, "--replace") as follower:
            follower.wait_text("caught up")
            with open(f"/proc/{follower.process.pid}/cmdline", "rb") as f:
                assert b"s3cret" not in f.read()
            assert node.call("DBSIZE") == 0
            assert tool("import", "--abandon", *at(node))[0] == 0
            follower.wait_end(0, "no longer follows")


def test_snapshots_and_refusals():
    with Cluster(1) as c:
        c.leader().call("SET", "own", 1)
        check_refusals(c, c.leader())
        check_snapshots(c.leader())


def test_large_deletions_are_sent_in_parts():
    keys = [f"k{i}" for i in range(70000)]
    with Cluster(1) as c, Source() as source:
        node, conn = c.leader(), source.conn()
        pipeline(conn, *[("SET", key, 1) for key in keys[::100]], ("SET", keys[-1], 1))
        with Follower(node, source.url) as follower:
            follower.wait_text("caught up")
            node.call("CONFIG", "SET", "apply-memory", "1mb")
            pipeline(conn, ("DEL", *keys), ("INCR", "n"))
            follower.wait_value(node, "n", b"1")
            assert node.call("DBSIZE") == 1
            pipeline(conn, ("MULTI",), *[("SET", "k0", 1), ("UNLINK", *keys[:1000])] * 70, ("INCR", "n"), ("EXEC",))
            follower.wait_value(node, "n", b"2")
            assert node.call("DBSIZE") == 1
            follower.stop()


def test_resynchronizations():
    settings = ["--repl-backlog-size", 16384, "--repl-diskless-sync", "no"]
    with Cluster(1) as c, Source(extra=settings) as source, Relay(source.port) as relay, \
            Source(extra=["--replicaof", "127.0.0.1", source.port]) as replica:
        node, conn = c.leader(), source.conn()
        wait_for("the replica", lambda: replica.info("replication")["master_link_status"] == "up")
        pipeline(conn, ("SET", "gone", os.urandom(5000)), ("INCR", "n"))
        relay.cut_after(3000)  # inside the snapshot
        with Follower(node, relay.url) as follower:
            follower.wait_value(node, "n", b"1")
            assert syncs(source) == (3, 0)
            relay.cut_after(2000)  # inside a transaction
            pipeline(conn, ("MULTI",), ("INCR", "n"), ("SET", "long", "x" * 4000), ("EXEC",))
            follower.wait_value(node, "n", b"2")
            assert syncs(source) == (3, 1)

            relay.refuses = True
            relay.cut()
            pipeline(conn, ("DEL", "gone"), *[("SET", "long", "x" * 4000)] * 100, ("INCR", "n"), ("WAIT", 1, 0))
            pipeline(conn, *[("SET", "long", "x" * 4000)] * 20)  # the backlog is trimmed when it grows
            relay.refuses = False
            follower.wait_value(node, "n", b"3")
            follower.wait_text("loaded ", 2)
            assert node.call("EXISTS", "gone") == 0 and "repl-backlog-size" in follower.text()
            follower.stop()

        # A replica forwards the stream without a SELECT after its snapshot.
        pipeline(conn, ("SELECT", 3), ("INCR", "n"), ("WAIT", 1, 0))
        with Follower(node, replica.url, "--restart") as follower:
            follower.wait_text("caught up")
            pipeline(conn, ("INCR", "n"), ("SELECT", 0), ("INCR", "n"))
            follower.wait_value(node, "n", b"4")
            replica.call("REPLICAOF", "NO", "ONE")
            replica.call("INCR", "n")
            follower.wait_value(node, "n", b"5")
            follower.stop()
        replica.call("INCR", "n")
        with Follower(node, replica.url) as follower:
            follower.wait_value(node, "n", b"6")
            assert syncs(replica) == (1, 2) and keyspace(node) == keyspace(replica)
            replica.stop()
            for name in os.listdir(replica.dir):
                os.remove(os.path.join(replica.dir, name))
            replica.extra = []
            replica.start()
            follower.wait_end(1, "is empty and has a new replication id")
        assert node.call("GET", "n") == b"6"


def test_a_failover_to_the_tool_is_aborted():
    with Cluster(1) as c, Source() as source:
        source.call("ACL", "SETUSER", "mover", "on", ">secret", "+ping", "+info", "+psync", "+replconf")
        with Follower(c.leader(), source.url.replace("//", "//mover:secret@")) as follower:
            follower.wait_text("caught up")
            assert "FAILOVER TO HOST PORT" in follower.text()
            source.call("FAILOVER")
            follower.wait_text("run FAILOVER ABORT there (NOPERM")
            source.call("ACL", "SETUSER", "mover", "+failover")
            follower.wait_text("aborted a FAILOVER")
            source.call("SET", "after", 1)
            follower.wait_value(c.leader(), "after", b"1")


def test_shards():
    with Cluster(1) as c, SourceCluster(shards=2, has_replicas=True) as source:
        node, (one, two), heir = c.leader(), source.primaries, source.replicas[0]
        a, b = source.tag(one), source.tag(two)
        source.call("INCR", a)
        source.call("INCR", b)
        with Follower(node, source.url) as follower:
            follower.wait_text("caught up")
            pipeline(two.conn(), ("FLUSHALL",), ("SET", b + "after", 1))
            follower.wait_value(node, b + "after", b"1")
            assert node.call("MGET", a, b) == [b"1", None]

            wait_for("the same offset", lambda: heir.info("replication")["master_repl_offset"] ==
                     one.info("replication")["master_repl_offset"])
            one.stop()
            heir.call("CLUSTER", "FAILOVER", "TAKEOVER")
            wait_for("a write", lambda: heir.call("INCR", a))
            follower.wait_value(node, a, b"2")
            assert syncs(heir) == (0, 1)

            slot = heir.call("CLUSTER", "KEYSLOT", a)
            two.call("CLUSTER", "SETSLOT", slot, "IMPORTING", heir.call("CLUSTER", "MYID"))
            heir.call("MIGRATE", "127.0.0.1", two.port, a, 0, 30000)
            follower.wait_end(1, "a resharding cannot be followed")
        code, _, err = tool("import", "--follow", two.url, *at(node))
        assert code == 1 and "let the resharding finish" in err, err
        for shard in two, heir:
            shard.call("CLUSTER", "SETSLOT", slot, "NODE", two.call("CLUSTER", "MYID"))
        code, _, err = tool("import", "--follow", two.url, "--replace", *at(node))
        assert code == 1 and "before a resharding" in err, err
        assert tool("import", "--abandon", *at(node))[0] == 0
        with Follower(node, two.url, "--replace") as follower:
            follower.wait_text("caught up")
            assert node.call("MGET", a, b + "after") == [b"2", b"1"] and node.call("DBSIZE") == 2


if __name__ == "__main__":
    run_tests([test_snapshots_and_refusals, test_resynchronizations, test_a_failover_to_the_tool_is_aborted,
               test_shards, test_large_deletions_are_sent_in_parts])
