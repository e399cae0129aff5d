#!/usr/bin/env python3
"""Operating a cluster, on real processes under load: members that lag, join, leave, move and are replaced; planned
changes of the leader; settings at run time. Every answered write is verified at the end, and the nodes are the same.
What is done to data directories is in test_recovery.py.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_operate.py [--long] [part of a test's name ...]"""
import datetime
import glob
import json
import os
import re
import select
import shutil
import subprocess
import tempfile
import time

from harness import (CLEAN, HOLDFASTD, Cluster, Conn, Remote, ReplyError, at, free_ports, only_in_full, run_tests,
                     same_digest, tool, wait_for)
from load import Load
from node_files import files_with, generation, one_database
from operations import LEAN, LONG, SMALL, cut_journals, fill, finish, role, wait_caught_up, wait_role
from relay import Relays
from releases import TOP
from replies import done


# ---- what the tests share ----------------------------------------------------------------------------------


def refused(node, *words, why):
    """The request is refused for this reason (a pattern), and changes nothing."""
    before = sorted((m["id"], m["role"]) for m in node.members().values())
    try:
        answer = node.call(*words)
    except ReplyError as e:
        assert str(e).startswith("ERR "), f"{' '.join(words)} was refused as '{e}'"
        assert re.search(why, str(e)), f"{' '.join(words)} was refused because '{e}'"
    else:
        raise AssertionError(f"{' '.join(words)} was done: {answer}")
    after = sorted((m["id"], m["role"]) for m in node.members().values())
    assert before == after, f"a refused request changed the members: {before} {after}"


def ends_removed(c, node):
    """It stops by itself, cleanly, and does not start again as what it was."""
    code = node.wait_end()
    assert code == 0, f"a removed node ended with {code}"
    assert "removed" in node.log_text()
    c.forget(node)
    code, said = node.run()
    assert code > 0 and "removed" in said and "repair" in said, (code, said)


def copies(node):
    """Copies of the state on their way from or to this node."""
    return {k: dict(pair.split("=", 1) for pair in v.split(","))
            for k, v in node.info("copies").items() if re.fullmatch(r"copy\d+", k)}


def unharmed(ledger, begin, end, nodes, what):
    """No command failed for clients of these nodes."""
    failed = ledger.failures(begin=begin, end=end, nodes=[n.port for n in nodes])
    assert not failed, f"{what}: {len(failed)} commands failed through nodes that stayed: {ledger.describe(failed)}; " \
                       f"{[e for e in ledger.errors if begin <= e[0] <= end + 5][:5]}"


# ---- members that lag ---------------------------------------------------------------------------------------

def test_member_that_is_far_behind_gets_the_state():
    """The journal stays short however long a member is away, and what is away longer gets a copy of everything."""
    with Cluster(3, extra=SMALL) as c, Load(c.nodes, rate=300) as load:
        load.wait(200)
        behind = c.followers()[0]
        behind.kill()
        cut_journals(c)
        fill(c.leader(), 200, 50000)
        for n in c.up():
            info = n.info("everything")
            size, limit = int(info["journal_bytes"]), int(info["journal_bytes_max"])
            assert size <= limit <= 16 << 20, f"node {n.number}: journal of {size}, it may have {limit}"
            assert int(info["journal_tail_bytes"]) <= 9 << 20
        before = generation(behind)
        behind.start().wait_ready()
        wait_for("the new database", lambda: generation(behind) > before)
        finish(c, load)
        # The copy, and what came after it, is what a restart finds, in good order or not.
        behind.kill()
        behind.start().wait_ready()
        assert behind.stop() == 0
        behind.start().wait_ready()
        one_database(behind)
        load.ledger.verify(behind)
        c.same_digest()


def test_state_travels_while_everything_breaks():
    """The copy is on its way slowly; its source stops for a while, dies, leads no more; its target dies. It always ends
    well, and nothing else suffers."""
    slow = ["--transfer-rate", "4mb"]
    with Cluster(3, extra=SMALL + slow) as c, Load(c.nodes, rate=200) as load:
        fill(c.leader(), 150, 100000)
        for trouble in ("pause", "kill source", "kill target", "transfer"):
            load.wait(50)
            behind = c.followers()[0]
            behind.kill()
            cut_journals(c)
            before = generation(behind)
            behind.start()

            def under_way():
                rows = copies(behind).values()
                return any(int(r["done_bytes"]) > 2 << 20 for r in rows)
            wait_for(f"some of the copy to be there ({trouble})", under_way)
            source = c.leader(among=[n for n in c.up() if n is not behind])
            other = next(n for n in c.nodes if n not in (source, behind))
            if trouble == "pause":
                source.pause()
                c.leader(among=[other, behind] if behind.is_ready() else [other])
                source.resume()
            elif trouble == "kill source":
                source.kill()
                source.start()
            elif trouble == "kill target":
                behind.kill()
                behind.start()
            else:
                done(source, "HF.TRANSFER", other.name)
            wait_for(f"the copy to be installed ({trouble})", lambda: behind.is_ready() and generation(behind) > before,
                     90)
            load.wait(50)
            with load.held():
                c.same_digest()
        finish(c, load)


def test_broken_stream_goes_on_where_it_stood():
    c = Cluster(3, extra=SMALL + ["--transfer-rate", "4mb"])
    with Relays(c) as relays, c, Load(c.nodes, rate=100) as load:
        fill(c.leader(), 150, 100000)
        load.wait(50)
        behind = c.followers()[0]
        behind.kill()
        cut_journals(c)
        before = generation(behind)
        behind.start()
        wait_for("the copy to begin", lambda: any(int(r["done_bytes"]) for r in copies(behind).values()))
        source = c.leader()
        shown = tool("status", *at(source))[1]
        line = rf"copy of the state from node {source.number} to node {behind.number}: \w+, \d+ %"
        assert re.search(line, shown), shown
        shown = json.loads(tool("status", *at(source), "--json")[1])
        assert any(copy["member"] == source.number and copy["direction"] == "in"
                   for n in shown["nodes"] if n["id"] == behind.number for copy in n["copies"]), shown
        # The break follows at once, because the source may replace its copy with a newer one.
        wait_for("some of the copy to be there",
                 lambda: any(int(r["done_bytes"]) > 4 << 20 for r in copies(behind).values()))
        said = source.log_size()
        relays.broken = {(source.number, behind.number), (behind.number, source.number)}
        wait_for("the streams to break", lambda: "transfer interrupted" in source.log_since(said))
        relays.heal()
        wait_for("the copy to be installed", lambda: behind.is_ready() and generation(behind) > before)
        starts = [int(n) for n in re.findall(rf"snapshot: sending .*member={behind.number} .*from=(\d+)",
                                             source.log_since(said))]
        assert starts and max(starts) > 4 << 20, f"it began again at {starts}"
        load.wait(50)
        finish(c, load)


def transfer_of(megabytes):
    """A new node gets this much: (most memory either side took beyond what it had, seconds, bytes of the database)."""
    with Cluster(1, extra=["--min-free-disk", "0"], room=1) as c:
        leader = c.nodes[0]
        leader.kill()
        leader.env = LEAN
        leader.start()
        c.leader()
        fill(leader, megabytes * 10, 100000)
        target = c.add("n2", extra=["--join-as-learner", "yes"], start=False)
        target.env = LEAN
        wait_for("the state to be in the database",
                 lambda: leader.info()["raft_durable_index"] == leader.info()["raft_applied_index"])
        before = {leader: leader.rss()}
        peak = {leader: 0, target: 0}
        began = time.monotonic()
        target.start()
        # What it has when it has just started, before anything came.
        wait_for("the new node", lambda: target.call("PING"))
        before[target] = target.rss()
        while not (target.is_ready() and target.info()["raft_applied_index"] == leader.info()["raft_applied_index"]):
            for n in peak:
                peak[n] = max(peak[n], n.rss())
            assert time.monotonic() - began < 600, "the copy does not arrive"
            time.sleep(0.02)
        took = time.monotonic() - began
        c.same_digest()
        size = os.path.getsize(glob.glob(os.path.join(target.dir, "state-*.db"))[0])
        return {n.number: peak[n] - before[n] for n in peak}, took, size


def test_memory_stays_flat_while_the_state_travels():
    only_in_full()
    megabytes = 4096 if LONG else 200
    grown, took, size = transfer_of(megabytes)
    print(f"     {size >> 20} MB in {took:.1f} s; beyond what they had: leader {grown[1] >> 20} MB, "
          f"new node {grown[2] >> 20} MB")
    assert max(grown.values()) < 64 << 20, grown


# ---- members that come and go -------------------------------------------------------------------------------

def test_members_come_and_go():
    with Cluster(3, extra=SMALL, room=3) as c, Load(c.nodes, rate=300) as load:
        load.wait(200)
        cut_journals(c, 1)  # who joins now needs the state itself
        n4 = c.add("n4")
        wait_role(c, "n4", "voter")
        n4.wait_ready()
        assert n4.call("SET", "through", "n4") == "OK"
        load.set_nodes(c.nodes)
        load.wait(100)

        n5 = c.add("n5", extra=["--join-as-learner", "yes"])
        wait_role(c, "n5", "learner")
        n5.wait_ready()
        wait_caught_up(c, "n5")
        load.wait(100)
        assert role(c, "n5") == "learner", "it was to stay a learner"
        number = str(c.leader().members()["n5"]["id"])
        assert number not in c.leader().info()["raft_voters"].split(",")
        assert n5.call("GET", "through") == b"n4", "a learner serves clients"
        with load.held():
            c.same_digest()

        # Any node takes the request; names and ids are the same.
        done(n5, "HF.MEMBER", "PROMOTE", "n5")
        wait_role(c, "n5", "voter")
        code, out, err = tool("member", "demote", *at(c.nodes[0]), number)
        assert code == 0, (out, err)
        wait_role(c, "n5", "learner")
        done(c.nodes[1], "HF.MEMBER", "DEMOTE", "n5")  # once more is not an error
        done(n4, "HF.MEMBER", "PROMOTE", number)
        c.settle()
        load.set_nodes(c.nodes)
        load.wait(100)

        # Restarted with the same command line they are what they were.
        for n in (n4, n5):
            assert n.stop() == 0
            n.start()
            c.settle()
        assert [role(c, n.name) for n in c.nodes] == ["voter"] * 5

        # A voter and a learner that follow.
        done(c.leader(), "HF.MEMBER", "DEMOTE", n5.name) if c.leader() is not n5 else None
        for gone in [n5, next(n for n in c.followers() if n is not n5)]:
            load.set_nodes([n for n in c.nodes if n is not gone])
            load.wait(50)
            begin = time.monotonic()
            done(c.nodes[0] if c.nodes[0] is not gone else c.nodes[1], "HF.MEMBER", "REMOVE", gone.name)
            ends_removed(c, gone)
            load.wait(100)
            assert role(c, gone.name) is None
        # And the leader, asked by way of another: it hands over first.
        gone = c.leader()
        rest = [n for n in c.nodes if n is not gone]
        begin = time.monotonic()
        code, out, err = tool("member", "remove", *at(rest[0]), gone.name)
        assert code == 0, (out, err)
        end = time.monotonic()
        ends_removed(c, gone)
        load.wait(100)
        c.settle()
        assert len(c.nodes) == 2 and [role(c, n.name) for n in c.nodes] == ["voter"] * 2
        ledger = finish(c, load)
        unharmed(ledger, begin, end, rest, "removing the leader")


def test_unsafe_changes_are_refused():
    with Cluster(3, extra=SMALL, room=2) as c, Load(c.nodes, rate=200) as load:
        one = c.nodes[0]
        refused(one, "HF.MEMBER", "REMOVE", "nobody", why="no member called nobody")
        refused(one, "HF.MEMBER", "PROMOTE", "nobody", why="no member")
        refused(one, "HF.MEMBER", "REPLACE", "1", "nobody", why="no other member called nobody")
        refused(one, "HF.MEMBER", "ADD", "n9", "nonsense", why="address")
        refused(one, "HF.MEMBER", "ADD", "7", "127.0.0.1:1", why="digits")
        refused(one, "HF.TRANSFER", "nobody", why="no member|not a connected voter")

        # A learner that lags is no voter.
        learner = c.add("late", extra=["--join-as-learner", "yes"])
        wait_role(c, "late", "learner")
        learner.wait_ready()
        learner.pause()
        fill(c.leader(), 120, 100000)
        refused(one, "HF.MEMBER", "PROMOTE", "late", why="late lags|late is not connected")
        learner.resume()
        wait_caught_up(c, "late")

        # A name is one node's.
        twin = c.add("late2", start=False)
        twin.name = "late"
        twin.start()
        wait_for("the second node of this name to be told", lambda: "already" in twin.log_text())
        assert len(c.leader().members()) == 4
        twin.kill()
        shutil.rmtree(twin.dir)
        c.nodes.remove(twin)

        # One change at a time: two followers are frozen, so the first cannot end.
        wait_caught_up(c, "late")
        leader = c.leader()
        others = [n for n in c.nodes if n not in (leader, learner)]
        first, second = leader.conn(), leader.conn()
        for n in others:
            n.pause()
        first.send("HF.MEMBER", "REMOVE", "late")
        second.send("HF.MEMBER", "PROMOTE", "late")
        # Whichever was taken first; the leader may lose its place before its followers go on, then that one is unknown.
        wait_for("one of them to be refused", lambda: select.select([first.sock, second.sock], [], [], 0)[0])
        for n in others:
            n.resume()
        answers = [str(conn.read()) for conn in (first, second)]
        assert sum(a.startswith("ERR ") and "in progress" in a for a in answers) == 1, answers
        assert sum(a.startswith(("OK", "UNKNOWN")) for a in answers) == 1, answers
        for conn in (first, second):
            conn.close()
        c.settle([leader, *others])
        wait_for("the end of the change", lambda: role(c, "late") is not None or not learner.alive())
        if role(c, "late") is not None:
            done(one, "HF.MEMBER", "REMOVE", "late")
        ends_removed(c, learner)

        # Two of three are needed.
        dead = c.followers()[0]
        dead.kill()
        alive = [n for n in c.nodes if n is not dead]
        load.set_nodes(alive)
        load.wait(50)
        for n in alive:
            refused(alive[0], "HF.MEMBER", "REMOVE", n.name, why="no quorum would remain")
            refused(alive[1], "HF.MEMBER", "DEMOTE", n.name, why="no quorum would remain")
        done(alive[0], "HF.MEMBER", "REMOVE", dead.name)
        c.forget(dead)
        done(alive[0], "HF.MEMBER", "REMOVE", c.leader().name)
        last = c.leader()
        ends_removed(c, next(n for n in c.nodes if n is not last))
        refused(last, "HF.MEMBER", "REMOVE", last.name, why="no voter would remain")
        refused(last, "HF.MEMBER", "DEMOTE", last.name, why="no voter would remain")
        load.set_nodes(c.nodes)
        load.wait(50)
        finish(c, load)


def test_dead_node_is_replaced():
    with Cluster(3, extra=SMALL, room=2) as c, Load(c.nodes, rate=200) as load:
        load.wait(100)
        # In one command: the new node takes the dead one's place.
        dead = c.followers()[0]
        dead.kill()
        n4 = c.add("n4", extra=["--replaces", dead.name])
        wait_role(c, "n4", "voter")
        assert role(c, dead.name) is None
        c.forget(dead)
        n4.wait_ready()
        # It comes back as what it was: it is told, and stops without disturbing anyone.
        term = c.leader().info()["raft_term"]
        dead.start()
        assert dead.wait_end() == 0 and "removed" in dead.log_text()
        load.wait(100)
        assert c.leader().info()["raft_term"] == term, "a removed node disturbed the cluster"
        # Or with the tool, after the new one has joined.
        dead = next(n for n in c.followers() if n is not n4)
        dead.kill()
        n5 = c.add("n5", extra=["--join-as-learner", "yes"])
        wait_role(c, "n5", "learner")
        wait_caught_up(c, "n5")
        code, out, err = tool("member", "replace", *at(n4), dead.name, "n5")
        assert code == 0, (out, err)
        assert role(c, "n5") == "voter" and role(c, dead.name) is None
        c.forget(dead)
        load.set_nodes(c.nodes)
        load.wait(100)
        n5.wait_ready()
        finish(c, load)


def test_address_of_a_member_changes():
    with Cluster(3, room=2) as c, Load(c.nodes, rate=200) as load:
        load.wait(50)
        for moving, port in ((c.followers()[0], c.base + 10003), (c.leader(), c.base + 10004)):
            assert moving.stop() == 0
            moving.peer_port = port
            moving.extra = ["--peer-advertise", f"127.0.0.1:{port}"]
            moving.start().wait_ready()
            rest = [n for n in c.nodes if n is not moving]
            wait_for("the new address everywhere", lambda: all(
                n.members()[moving.name]["address"] == f"127.0.0.1:{port}" for n in c.nodes))
            # The others reach it there: it is needed for a quorum, and it can lead.
            rest[0].kill()
            load.wait(50)
            rest[0].start()
            c.settle()
            done(c.nodes[0], "HF.TRANSFER", moving.name)
            wait_for("the moved node to lead", lambda: c.leader() is moving)
            load.wait(50)
        finish(c, load)


# ---- planned changes of the leader --------------------------------------------------------------------------

# A leader that goes without handing over is missed for at least this long, many times what a slow disk takes.
SILENCE_MS = 10000


def handed_over(ledger, baseline, begin, end, what, nodes=None):
    """No time passed in which followers waited for a leader that was gone. Says what the clients noticed."""
    ports = None if nodes is None else [n.port for n in nodes]
    before, during = ledger.latency(begin=baseline[0], end=baseline[1]), ledger.latency(begin=begin, end=end,
                                                                                       nodes=ports)
    print(f"     {what}: p99 {during['p99']:.1f} ms, {before['p99']:.1f} ms without; longest {during['max']:.0f} ms, "
          f"{during['failed']} failed, no write for at most {ledger.longest_gap(begin, end) * 1e3:.0f} ms")
    longest = max(ledger.longest_wait(begin=begin, end=end, nodes=ports), ledger.longest_gap(begin, end))
    assert longest * 1e3 < SILENCE_MS / 2, f"{what}: no leader for a while"


def test_planned_leader_changes_hurt_nobody():
    with Cluster(3) as c, Load(c.nodes, rate=400, clients=24, failover=False) as load:
        done(c.leader(), "CONFIG", "SET", "election-timeout", SILENCE_MS)
        load.wait(200)
        calm = (time.monotonic(), time.monotonic() + 3)
        wait_for("a calm stretch", lambda: time.monotonic() > calm[1])

        begin = time.monotonic()
        for i in range(4):
            leader = c.leader()
            target = next(n for n in c.nodes if n is not leader)
            if i == 0:
                code, out, err = tool("transfer", *at(target), target.name)
                assert code == 0, (out, err)
            elif i == 1:
                done(target, "HF.TRANSFER")
            else:
                done(leader, "HF.TRANSFER", target.name)
            new = c.leader()
            assert new is not leader and (i == 1 or new is target)
            load.wait(200)
        done(c.nodes[0], "HF.TRANSFER", c.leader().name)  # leads already
        transfers = (begin, time.monotonic())
        load.wait(150)  # or the next stop could end a command that was sent during the transfers

        restarts = []
        for node in sorted(c.nodes, key=lambda n: n is c.leader()):
            begin = time.monotonic()
            assert node.stop() == 0
            node.start()
            c.settle()
            end = time.monotonic()
            load.wait(150)
            restarts.append((begin, end, [n for n in c.nodes if n is not node]))
        ledger = finish(c, load)
        unharmed(ledger, *transfers, c.nodes, "transfers")
        handed_over(ledger, calm, *transfers, "four transfers")
        for begin, end, rest in restarts:
            unharmed(ledger, begin, end, rest, "a rolling restart")
            handed_over(ledger, calm, begin, end, "restart of a node", rest)


def restart_times(log):
    """From when to when a node did not serve, by its own log: whoever watches from outside notices late."""
    with open(log, encoding="utf-8") as f:
        text = f.read()
    passed = time.time() - time.monotonic()
    stopping, ready = (datetime.datetime.fromisoformat(re.findall(rf"^(\S+) INFO main: {what} ", text, re.M)[-1])
                       for what in ("stopping", "ready for clients"))
    assert stopping < ready
    return stopping.timestamp() - passed, ready.timestamp() - passed


def test_rolling_restart_of_a_whole_cluster():
    """deploy/cluster does it, while clients are served; a node was added before."""
    place = tempfile.mkdtemp(prefix="holdfast-test-")
    base = free_ports(4)

    env = {**CLEAN, "HOLDFASTD": os.path.abspath(HOLDFASTD)}

    def command(*args):
        return [os.path.join(TOP, "deploy", "cluster"), "--base-port", str(base), "--dir", place, *args]

    def cluster(*args):
        p = subprocess.run(command(*args), capture_output=True, text=True, timeout=300, stdin=subprocess.DEVNULL,
                           env=env)
        assert p.returncode == 0, (args, p.stdout, p.stderr)
        return p.stdout

    cluster("up", "3")
    try:
        cluster("add")
        nodes = [Remote(base + i) for i in range(4)]
        done(nodes[0], "CONFIG", "SET", "election-timeout", SILENCE_MS)
        with Load(nodes, rate=400, clients=24, failover=False) as load:
            began = time.monotonic()
            load.wait(500)
            calm = (began, time.monotonic())
            assert len(re.findall(r"^node \d restarted", cluster("rolling-restart"), re.M)) == 4
            load.wait(200)
            ledger = load.stop()
        ledger.verify(*nodes)
        same_digest(nodes)
        for i, n in enumerate(nodes):
            begin, end = restart_times(os.path.join(place, f"node{i + 1}", "log"))
            rest = [other for other in nodes if other is not n]
            wrong = [j for j in ledger.failures(nodes=[n.port]) if ledger.end[j] < begin or ledger.due[j] > end + 0.001]
            assert not wrong, f"failed while their node served: {ledger.describe(wrong)}; {ledger.errors[:9]}"
            handed_over(ledger, calm, begin, end, "restart of a node", rest)
        cluster("down")
    finally:
        subprocess.run(command("wipe"), capture_output=True, timeout=300, check=False, env=env)
    shutil.rmtree(place, ignore_errors=True)


# ---- settings ------------------------------------------------------------------------------------------------

def config(node, name):
    reply = node.call("CONFIG", "GET", name)
    return reply[1].decode() if reply else None


def test_settings_at_run_time():
    with Cluster(3, extra=SMALL, room=1) as c, Load(c.nodes, rate=100) as load:
        load.wait(20)
        one, two, three = c.nodes
        # Of this node alone, kept over a restart, also one that is not clean.
        assert one.call("CONFIG", "SET", "maxclients", "777", "loglevel", "debug") == "OK"
        assert config(one, "maxclients") == "777" and config(two, "maxclients") == "10000"
        one.kill()
        one.start().wait_ready()
        assert config(one, "maxclients") == "777" and config(one, "log-level") == "debug"
        # All or nothing.
        for words in (("maxclients", "500", "no-such-setting", "1"), ("maxclients", "500", "heartbeat", "never"),
                      ("maxclients", "500", "dir", "/elsewhere")):
            try:
                one.call("CONFIG", "SET", *words)
                raise AssertionError(f"{words} was taken")
            except ReplyError as e:
                assert str(e).startswith("ERR"), e
        assert config(one, "maxclients") == "777"

        # The cluster's: set by way of any node, the same everywhere, also after a restart and for who comes later.
        follower = c.followers()[0]
        assert follower.call("CONFIG", "SET", "heartbeat", "120", "election-timeout", "900") == "OK"
        wait_for("the setting on all nodes", lambda: [config(n, "heartbeat") for n in c.nodes] == ["120"] * 3)
        for n in c.nodes:
            n.kill()
        for n in c.nodes:
            n.start()
        c.settle()
        wait_for("the setting on all nodes", lambda: [config(n, "election-timeout") for n in c.nodes] == ["900"] * 3)
        cut_journals(c)
        late = c.add("late")
        wait_role(c, "late", "voter")
        wait_for("the setting on the new node", lambda: config(late, "heartbeat") == "120")
        # Set again while a node is away.
        away = c.followers()[0]
        away.kill()
        assert c.leader().call("CONFIG", "SET", "heartbeat", "110") == "OK"
        away.start().wait_ready()
        wait_for("the setting on all nodes", lambda: [config(n, "heartbeat") for n in c.nodes] == ["110"] * 4)
        finish(c, load)


def first_answer(node):
    """What the very first client of a node that starts hears, without a password; then it gives the right one."""
    conn = wait_for("the client port", lambda: Conn(node.port))
    conn.send("PING")
    answer = conn.read()
    conn.send("AUTH", "tulip")
    second = conn.read()
    assert second == "OK", (answer, second)
    assert conn.call("GET", "k") == b"v"
    conn.close()
    return str(answer)


def test_a_password_for_all_nodes():
    with Cluster(3, room=1) as c:
        leader, (away, other) = c.leader(), c.followers()
        leader.call("SET", "k", "v")
        away.kill()
        # Only its digest is in the log and the states.
        assert other.call("CONFIG", "SET", "cluster-requirepass", "tulip") == "OK"
        assert first_answer(leader).startswith("NOAUTH") and first_answer(other).startswith("NOAUTH")
        assert first_answer(away.start()).startswith("NOAUTH"), "it was away when the password was set"
        assert first_answer(c.add("late")).startswith("NOAUTH"), "it is new"
        other.kill()
        assert first_answer(other.start()).startswith("NOAUTH"), "it knew the password"
        for node in c.nodes:
            assert not files_with(node.dir, "tulip") and "tulip" not in node.log_text()
        # Who lost it gets in through a node with a password of its own.
        other.kill()
        other.start("--requirepass", "rose")
        conn = wait_for("the client port", lambda: Conn(other.port))
        assert conn.call("AUTH", "rose") == "OK"
        assert conn.call("CONFIG", "SET", "cluster-requirepass", "") == "OK"
        wait_for("no password", lambda: Conn(away.port).call("PING") == "PONG")


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
