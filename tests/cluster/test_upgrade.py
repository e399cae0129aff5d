#!/usr/bin/env python3
"""From the last release to this one and back, on real processes under load.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_upgrade.py [part of a test's name ...]"""
import contextlib
import os
import subprocess
import time

from harness import HOLDFASTD, Cluster, run_tests, wait_for
from load import INCR, SET, Load
from releases import ELECTION_TIMEOUT_MS, LAST_LEVEL, PATIENT, finalize, level, old_server
from replies import error_of


def is_new(node):
    return node.binary == HOLDFASTD


@contextlib.contextmanager
def patient_cluster():
    with Cluster(3, binary=old_server(), extra=PATIENT) as c:
        set_election_timeout(c, ELECTION_TIMEOUT_MS)
        yield c


def set_election_timeout(c, ms):
    c.leader().call("CONFIG", "SET", "election-timeout", ms)
    c.settle()


def works_through_all(c, word):
    """Every node takes writes, and every node reads them at once."""
    for writer in c.nodes:
        key = f"{word}:{writer.number}"
        assert writer.call("SET", key, word) == "OK"
        assert writer.call("INCR", f"{key}:count") == 1
        length = writer.call("APPEND", "long", word)
        for reader in c.nodes:
            assert reader.call("STRLEN", "long") == length, (key, reader.number)
            assert reader.call("GETRANGE", "long", -len(word), -1) == word.encode(), (key, reader.number)
            assert reader.call("GET", key) == word.encode(), (key, reader.number)
            if is_new(reader):
                session_works(reader, key, word)


def session_works(node, key, word):
    """A level below linearizable, whatever the other nodes are: not less than was promised."""
    conn = node.conn()
    assert conn.call("HF.CONSISTENCY", "session") == "OK"
    for i in range(5):
        assert conn.call("SET", f"{key}:own:{node.number}", f"{word}{i}") == "OK"
        assert conn.call("GET", f"{key}:own:{node.number}") == f"{word}{i}".encode()
    conn.close()


def transaction(conn, *command):
    conn.call("MULTI")
    conn.call(*command)
    return conn.call("EXEC")[0]


def change_release(c, node, binary, load):
    """Stop the node cleanly, start it with the other release, under load. Clients on the other nodes see no failure:
    the times to look at are returned. A leader of the old release leaves without an answer to the last commands of
    other nodes: it hands over first."""
    begin = time.monotonic()
    others = [n for n in c.nodes if n is not node]
    if not is_new(node) and c.leader() is node:
        node.call("HF.TRANSFER")
        wait_for("the others to know another leader",
                 lambda: all(n.info()["raft_leader_id"] not in ("0", node.info()["raft_node_id"]) for n in others))
    assert node.stop() == 0
    node.binary = binary
    node.start()
    c.settle()
    end = time.monotonic()
    load.wait(150)  # what was under way then is answered before anything else happens
    return begin, end, [n.port for n in others]


def nobody_else_failed(ledger, changes):
    for begin, end, ports in changes:
        failed = ledger.failures(begin=begin, end=end, nodes=ports)
        assert not failed, f"{len(failed)} commands through nodes that stayed failed: {ledger.describe(failed)}; " \
                           f"{[e for e in ledger.errors if begin <= e[0] <= end][:5]}"


def lead_by(c, wanted):
    """Kill leaders until one of the wanted kind leads; the cluster is whole then."""
    for _ in range(20):
        leader = c.leader()
        if wanted(leader):
            return leader
        leader.kill()
        c.leader()
        leader.start()
        c.settle()
    raise AssertionError("no node of the wanted release came to lead")


def test_rolling_upgrade_and_no_way_back_after_it():
    with patient_cluster() as c, Load(c.nodes, rate=400, clients=24, failover=False) as load:
        load.wait(200)
        assert c.nodes[0].call("SETRANGE", "long", 99999, "x") == 100000
        works_through_all(c, "old")
        changes = []
        for done, node in enumerate(c.nodes, 1):
            changes.append(change_release(c, node, HOLDFASTD, load))
            works_through_all(c, f"mixed{done}")
            if done == len(c.nodes):
                break
            # Failover between releases, in both directions.
            lead_by(c, is_new)
            works_through_all(c, f"new leads{done}")
            lead_by(c, lambda n: not is_new(n))
            works_through_all(c, f"old leads{done}")
            load.wait(100)
            levels = [level(n) for n in c.nodes]
            assert levels == [LAST_LEVEL] * 3, f"levels {levels} while an old node is a member"
        assert [level(n) for n in c.nodes] == [LAST_LEVEL] * 3
        works_through_all(c, "all new")
        begin = time.monotonic()
        finalize(c.nodes)
        changes.append((begin, time.monotonic(), [n.port for n in c.nodes]))
        works_through_all(c, "finalized")
        load.wait(100)
        ledger = load.stop()
        ledger.verify(*c.nodes)
        c.same_digest()
        nobody_else_failed(ledger, changes)
        print(f"     {ledger.summary()}")

        # The old release can not read this any more, says so, and touches nothing.
        node = c.followers()[0]
        assert node.stop() == 0
        node.binary = old_server()
        before = fingerprint(node.dir)
        try:
            code, said = node.run(patience=10)
        except subprocess.TimeoutExpired:
            raise AssertionError("the old release runs on a state that is beyond it") from None
        assert code > 0, f"the old release ended with {code}: {said}"
        assert "newer release" in said, said
        assert fingerprint(node.dir) == before, "the old release changed the data directory"
        node.binary = HOLDFASTD
        node.start().wait_ready()
        ledger.verify(*c.nodes)
        c.same_digest()


def fingerprint(top):
    """What is in the files that hold data."""
    found = {}
    for folder, _, names in os.walk(top):
        for name in names:
            if name in ("lock", "ballast") or name.endswith("-shm"):
                continue
            with open(os.path.join(folder, name), "rb") as f:
                found[os.path.relpath(os.path.join(folder, name), top)] = hash(f.read())
    return found


def test_back_to_the_old_release_before_the_level_rose():
    with patient_cluster() as c, Load(c.nodes, rate=300, clients=24, failover=False) as load:
        load.wait(200)
        changes = [change_release(c, node, HOLDFASTD, load) for node in c.nodes[:2]]
        lead_by(c, is_new)
        works_through_all(c, "new leads")
        load.wait(200)
        changes += [change_release(c, node, old_server(), load) for node in c.nodes[:2]]
        works_through_all(c, "old again")
        lead_by(c, lambda n: n in c.nodes[:2])
        set_election_timeout(c, 600)
        load.wait(100)
        for node in c.nodes:
            node.kill()
        for node in c.nodes:
            node.start()
        ledger = load.stop()
        c.settle()
        ledger.verify(*c.nodes)
        c.same_digest()
        nobody_else_failed(ledger, changes)


def test_old_node_that_never_comes_back_is_replaced():
    """It cannot say that it knows the new level, and must not keep the others from it."""
    with Cluster(3, binary=old_server(), room=1) as c, Load(c.nodes, rate=200, clients=24) as load:
        load.wait(100)
        for node in c.nodes[:2]:
            change_release(c, node, HOLDFASTD, load)
        gone = c.nodes[2]
        gone.kill()
        rest = c.nodes[:2]
        c.leader(among=rest)
        load.set_nodes(rest)
        load.wait(50)
        # Noticed as gone after a moment; until then the request is refused.
        wait_for("the dead node to be removed", lambda: rest[0].call("HF.MEMBER", "REMOVE", gone.name))
        c.forget(gone)
        c.settle()
        assert [level(n) for n in rest] == [LAST_LEVEL] * 2
        c.binary = HOLDFASTD
        c.add("fresh")
        assert c.settle().members()["fresh"]["role"] == "voter"
        finalize(c.nodes)
        load.wait(50)
        ledger = load.stop()
        ledger.verify(*c.nodes)
        c.same_digest()


def test_whole_cluster_changes_at_once():
    """All nodes are stopped and started with the new release: what the old one wrote is all there."""
    with Cluster(3, binary=old_server()) as c:
        load = Load(c.nodes, rate=1000, clients=24).start()
        load.wait(1000)
        for node in c.nodes[:2]:
            node.kill()  # a crash: the journal is replayed by the new release
        c.nodes[2].stop()
        ledger = load.stop()
        assert ledger.latency(kinds=(SET, INCR))["n"] > 0
        for node in c.nodes:
            node.binary = HOLDFASTD
            node.start()
        c.settle()
        assert [level(n) for n in c.nodes] == [LAST_LEVEL] * 3
        ledger.verify(*c.nodes)
        finalize(c.nodes)
        ledger.verify(c.leader())
        c.same_digest()


def context_arrives(follower, leader, key):
    """The database, the user and the origin of a forwarded command."""
    conn, direct = follower.conn(), leader.conn()
    conn.call("HELLO", 3, "AUTH", "ann", "secret")
    for each in (conn, direct):
        each.call("SELECT", 3)
    assert conn.call("SET", key, "v") == "OK"
    assert transaction(conn, "APPEND", key, "w") == 2
    assert direct.call("GET", key) == b"vw" and leader.call("GET", key) is None
    conn.raw(conn.encode("SET", key, "x") + conn.encode("GET", key))  # a read after a write is forwarded too
    assert [conn.read(), conn.read()] == ["OK", b"x"]
    assert "No permissions" in error_of(conn, "EVAL", "return redis.call('SET', 'forbidden', 1)", 0)
    # The prefix excludes the writes above, which the follower may not have applied yet.
    assert conn.call("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", f"{key}:", "NOLOOP") == "OK"
    assert conn.call("SET", f"{key}:own", 1) == "OK"
    direct.call("SET", f"{key}:other", 1)
    message = conn.read()
    assert message == [b"invalidate", [f"{key}:other".encode()]], message


def wait_arrives(follower, leader, key):
    """A blocking command waits on the leader, and leaves it with CLIENT UNBLOCK."""
    conn, direct = follower.conn(), leader.conn()
    for each in (conn, direct):
        each.call("SELECT", 3)
    client = conn.call("CLIENT", "ID")
    for release, reply in ((lambda: direct.call("RPUSH", key, "e"), [key.encode(), b"e"]),
                           (lambda: follower.call("CLIENT", "UNBLOCK", client), None)):
        conn.send("BLPOP", key, 0)
        wait_for("the command to wait on the leader", lambda: leader.counter("dispatch_waiting") == 1)
        assert release() == 1
        assert conn.read() == reply


def messages_arrive(asking, other, channel):
    """HF.NODE, and the counts of subscribers."""
    node_id = other.info()["raft_node_id"]
    assert f"raft_node_id:{node_id}\r\n".encode() in asking.call("HF.NODE", node_id, "INFO", "raft")
    subscriber = other.conn()
    subscriber.call("SUBSCRIBE", channel)
    wait_for("the subscriber to be counted", lambda: asking.call("PUBLISH", channel, "m") == 1)
    subscriber.close()


def test_requests_cross_releases():
    with patient_cluster() as c:
        c.leader().call("ACL", "SETUSER", "ann", "on", ">secret", "~key*", "+@all")
        new, earlier = c.followers()
        assert new.stop() == 0
        new.binary = HOLDFASTD
        new.start()
        for leader, follower in ((new, earlier), (earlier, new)):
            if c.settle() is not leader:
                c.leader().call("HF.TRANSFER", leader.info()["raft_node_id"])
            wait_for("the new leader", lambda leader=leader: c.leader() is leader)
            context_arrives(follower, leader, f"key{leader.number}")
            wait_arrives(follower, leader, f"key{leader.number}:list")
            messages_arrive(follower, leader, f"channel{leader.number}")
        c.same_digest()


if __name__ == "__main__":
    run_tests([test for name, test in sorted(globals().items()) if name.startswith("test_")])
