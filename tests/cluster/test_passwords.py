#!/usr/bin/env python3
"""The passwords of `default` and the users of ACL files are replicated, and a node's configuration only changes them.
Also nodes that do not know yet whether a password is required.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_passwords.py [part of a test's name ...]"""
import contextlib
import json
import os
import pathlib
import shutil
import tempfile
import urllib.request

from harness import PATIENCE, Cluster, Node, at, run_tests, wait_for
from operations import SMALL, cut_journals
from passwords import OLD, accepts, digest, is_open, restart, shown, valid
from replies import connect_as, outcome
from shards import Sharded
from tool_runs import succeed

NOT_VALID = "is not a password of the cluster"


def warning_of(node, password):
    return node.info("raft", password).get("raft_warning", "")


def test_both_settings_replace_the_passwords_on_all_nodes():
    with Cluster(3, room=1) as c:
        conn, away = c.followers()[0].conn(), c.followers()[1]
        away.kill()
        for setting in ("requirepass", "cluster-requirepass"):
            assert conn.call("ACL", "SETUSER", "default", ">of-user") == "OK"
            assert conn.call("CONFIG", "SET", setting, setting) == "OK"
            assert valid(c.up(), "of-user", "requirepass", "cluster-requirepass") == {setting}
            assert conn.call("CONFIG", "GET", "*requirepass")[1::2] == [b"#" + digest(setting).encode()] * 2
        assert conn.call("ACL", "SETUSER", "default", ">new") == "OK"
        assert valid(c.up(), "cluster-requirepass", "new") == {"cluster-requirepass", "new"}
        assert conn.call("ACL", "SETUSER", "default", "<cluster-requirepass") == "OK"
        away.start().wait_ready(), c.add("late").wait_ready()
        assert valid(c.nodes, "cluster-requirepass", "new") == {"new"}
        assert conn.call("CONFIG", "SET", "requirepass", "") == "OK" and shown(conn) == {"nopass"}
        wait_for("all nodes to be open", lambda: all(map(is_open, c.nodes)))


def test_only_a_changed_value_has_an_effect_and_none_revives_a_password():
    everything = ("old", "set", "edited", "stranger", "rescue")
    with Cluster(3, room=1) as c:
        one, two, three = c.nodes
        restart(one, *OLD)
        assert valid(c.nodes, *everything) == {"old"}
        restart(two, *OLD)
        assert connect_as(three, "old").call("CONFIG", "SET", "requirepass", "set") == "OK"
        restart(one, *OLD).wait_log(NOT_VALID)
        assert valid(c.nodes, *everything) == {"set"} and warning_of(one, "set") == ""

        restart(one, "--requirepass", "edited")
        assert valid(c.nodes, *everything) == {"edited"} and warning_of(one, "edited") == ""
        for node, password in (one, "old"), (three, "set"):  # one that it has had, and one that only the cluster knows
            restart(node, "--requirepass", password)
            assert valid(c.nodes, *everything) == {"edited"} and NOT_VALID in warning_of(node, "edited")
        restart(two).wait_log("the cluster keeps its passwords")

        late = c.add("late", ["--requirepass", "stranger"]).wait_ready()
        assert valid(c.nodes, *everything) == {"edited"} and NOT_VALID in warning_of(late, "edited")
        wait_for("its record", lambda: os.path.exists(os.path.join(late.dir, "configured")))
        restart(late, *late.extra)
        assert valid(c.nodes, *everything) == {"edited"}

        restart(one, "--requirepass", "stranger", "--rescue-password", "rescue")
        wait_for("the rescue", lambda: accepts(one, "rescue"))
        assert valid(c.nodes, *everything) == {"rescue"}


def test_a_node_that_gets_the_new_password_does_not_end_a_rotation():
    with Cluster(1, extra=OLD) as c:
        node = c.nodes[0]
        assert connect_as(node, "old").call("ACL", "SETUSER", "default", ">new") == "OK"
        assert valid([restart(node, "--requirepass", "new")], "old", "new") == {"old", "new"}


def test_a_replaced_password_outlasts_many_rotations():
    with Cluster(1, extra=OLD) as c:
        conn = connect_as(restart(c.nodes[0], "--requirepass", "edited"), "edited")
        for i in range(300):
            conn.send("ACL", "SETUSER", "default", "resetpass", f">new-{i}")
        assert [conn.read() for _ in range(300)] == ["OK"] * 300
        for password in "edited", "old":
            restart(c.nodes[0], "--requirepass", password)
            assert valid(c.nodes, "old", "edited", "new-299") == {"new-299"}


def test_a_changed_value_reaches_all_shards():
    with Sharded(2, 1, OLD) as c:
        second = c.nodes[1]
        restart(second, *second.extra, "--requirepass", "new")
        assert valid(c.nodes, "old", "new") == {"new"}


def test_a_follower_changes_the_password_although_default_may_do_nothing():
    with Sharded(2, 3) as c:
        c.call("ACL", "SETUSER", "boss", "on", ">boss", "+@all")
        c.call("ACL", "SETUSER", "default", "-@all")
        for node in c.nodes:
            assert connect_as(node, "boss", "boss").call("CONFIG", "SET", "requirepass", f"of-{node.number}") == "OK"
            assert accepts(node, f"of-{node.number}")
        node = next(node for node in c.nodes if not node.may_lead())
        restart(node, *node.extra, "--rescue-password", "rescue")
        wait_for("the rescue", lambda: connect_as(node, "rescue").call("ACL", "WHOAMI"))


def test_logins_work_without_a_leader():
    with Cluster(3, extra=OLD) as c:
        node = c.nodes[0]
        assert connect_as(node, "old").call("CONFIG", "SET", "requirepass", "new") == "OK"
        assert not c.stop_cleanly()
        conn = wait_for("a login", lambda: connect_as(node.start() if not node.alive() else node, "new"))
        assert conn.call("PING") == "PONG" and outcome(node.conn(), "AUTH", "old").startswith("LOADING")
        assert outcome(conn, "CONFIG", "SET", "requirepass", "lost").startswith(("NOLEADER", "UNKNOWN"))
        c.nodes[1].start().wait_ready()
        assert node.wait_ready() and conn.call("GET", "a") is None, "the login is still valid"


def test_the_configured_password_guards_a_node_until_it_has_the_state():
    with Cluster(3, extra=OLD) as c:
        node = c.nodes[0]
        assert not c.stop_cleanly()
        shutil.rmtree(node.dir)
        conn = wait_for("the client port", node.start().conn)
        assert outcome(conn, "INFO").startswith("NOAUTH") and conn.call("AUTH", "old") == "OK"
        assert outcome(node.conn(), "AUTH", "other") != "OK"


def test_the_first_write_waits_until_a_new_cluster_has_stored_its_password():
    with Cluster(0, extra=OLD, room=3) as c:
        c.peers = ",".join(f"{i + 1}=127.0.0.1:{c.base + 10000 + i}" for i in range(3))
        c.nodes = [Node(c, i) for i in (1, 2, 3)]
        conns = [wait_for("a login", lambda: connect_as(node, "old")) for node in [n.start() for n in c.nodes[:2]]]
        c.nodes[2].start()
        wait_for("a leader", lambda: b"raft_leader_id:0" not in conns[0].call("INFO", "raft"), every=0.001)
        for conn in conns:
            conn.send("INCR", "n")
        assert {conn.read() for conn in conns} == {1, 2}


def test_a_login_without_a_leader_ends_if_the_password_was_replaced():
    with Cluster(3, extra=OLD) as c:
        leader = c.settle(password="old")
        node, other = (n for n in c.nodes if n is not leader)
        node.stop()
        assert connect_as(leader, "old").call("CONFIG", "SET", "requirepass", "new") == "OK"
        leader.pause(), other.pause()
        conn = wait_for("the client port", node.start().conn)
        assert conn.call("AUTH", "old") == "OK"
        leader.resume(), other.resume()
        wait_for("the end of the login", lambda: outcome(conn, "PING").startswith("NOAUTH"))
        assert conn.call("AUTH", "new") == "OK"


def test_a_restored_cluster_has_the_passwords_of_the_backup():
    with Cluster(1, extra=OLD) as c:
        node, backup = c.nodes[0], os.path.join(c.dir, "backup")
        assert connect_as(node, "old").call("CONFIG", "SET", "requirepass", "new") == "OK"
        succeed("backup", "--out", backup, "-a", "new", *at(node))
        c.extra = []
        for configured, expected in ("", "new"), ("old", "new"), ("own", "own"):
            node.kill()
            node.dir = os.path.join(c.dir, f"restored-{configured}")
            succeed("restore", backup, "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}")
            assert valid([restart(node, "--requirepass", configured)], "old", "new", "own") == {expected}


@contextlib.contextmanager
def with_acl_file(n, text, *extra):
    """Yields the cluster, and a function that writes the file."""
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "users.acl")
        path.write_text(text, encoding="ascii")
        with Cluster(n, extra=[*OLD, "--aclfile", str(path), *extra]) as c:
            yield c, path


def logs_in(node, *login):
    return outcome(node.conn(), "AUTH", *login) == "OK"


def test_a_changed_acl_file_takes_effect_once():
    lines = {name: f"user {name} on >{name} +get\n" for name in ("ann", "bob", "cid", "dan")}
    with with_acl_file(3, "".join(lines.values())) as (c, path):
        one, two, three = c.nodes
        conn = connect_as(three, "old")
        assert conn.call("ACL", "SETUSER", "by-command", "on", ">x") == "OK"
        assert conn.call("ACL", "SETUSER", "bob", "resetpass", ">rotated") == "OK"
        assert conn.call("ACL", "DELUSER", "cid") == 1
        restart(one)
        assert conn.call("ACL", "USERS") == [b"ann", b"bob", b"by-command", b"dan", b"default"]

        before = path.read_text(encoding="ascii")
        path.write_text(f"user bob on >bob +get +set\n{lines['cid']}user dan on >edited\nuser eve on >eve", "ascii")
        restart(one).wait_log("a user was removed from this node's configuration node=1 user=ann")
        assert conn.call("ACL", "USERS") == [b"bob", b"by-command", b"dan", b"default", b"eve"]
        assert b"+set" in conn.call("ACL", "GETUSER", "bob")[5]
        assert [logs_in(two, *login.split()) for login in ("bob rotated", "bob bob", "dan edited", "dan dan",
                                                           "ann ann")] == [True, False, True, False, False]

        assert conn.call("ACL", "SETUSER", "ann", "on", ">again") == "OK" and conn.call("ACL", "DELUSER", "eve") == 1
        restart(two)  # the same change arrives from another node
        assert conn.call("ACL", "USERS") == [b"ann", b"bob", b"by-command", b"dan", b"default"]
        assert conn.call("ACL", "SETUSER", "eve", "on") == "OK"
        path.write_text(before, encoding="ascii")
        restart(two)
        assert b"eve" not in conn.call("ACL", "USERS") and valid(c.nodes, "old") == {"old"}


def test_a_refused_acl_file_is_reported_and_changes_nothing():
    with with_acl_file(1, "user ann on >ann\n") as (c, path):
        path.write_text("user bob on tenant=absent\n", encoding="ascii")
        node = restart(c.nodes[0], "--requirepass", "new")
        node.wait_log("tenant 'absent' does not exist")
        assert "are not in effect" in warning_of(node, "new") and logs_in(node, "ann", "ann")
        path.write_text("user bob on\n", encoding="ascii")
        assert connect_as(restart(node, *node.extra), "new").call("ACL", "USERS") == [b"bob", b"default"]


def test_acl_load_and_save():
    with with_acl_file(1, "user default on >listed ~* +@all\n") as (c, path):
        def load(text):
            path.write_text(text, encoding="ascii")
            return outcome(conn, "ACL", "LOAD")

        node = c.nodes[0]
        conn = connect_as(node, "old")
        for text in ("user ann on", "user default on nopass ~* +@all"):  # neither opens the cluster
            assert valid(c.nodes, "old", "listed") == {"old", "listed"} and load(text) == "OK"
        assert load("user default on >new ~* +@all") == "OK" and valid(c.nodes, "old", "listed", "new") == {"new"}
        assert "a password that was replaced" in load("user default on >listed ~* +@all\nuser eve on")
        restart(node).wait_log("a password that was replaced")
        assert valid(c.nodes, "old", "listed", "new") == {"new"}

        conn = connect_as(node, "new")
        assert conn.call("ACL", "SETUSER", "saved", "on") == "OK" and conn.call("ACL", "SAVE") == "OK"
        assert digest("new") in path.read_text(encoding="ascii") and conn.call("ACL", "DELUSER", "saved") == 1
        assert connect_as(restart(node), "new").call("ACL", "USERS") == [b"default"]


def test_followers_refuse_a_revoked_password_at_once():
    def verdict(conn, password):
        """A follower that lags returns LOADING, which accepts nothing either."""
        reply = outcome(conn, "AUTH", "ann", password)
        return not reply.startswith("LOADING") and reply

    with Cluster(3) as c:
        leader, followers = c.leader().conn(), [node.conn() for node in c.followers()]
        for i in range(50):
            assert leader.call("ACL", "SETUSER", "ann", "on", "resetpass", f">{i + 1}") == "OK"
            for conn in followers:
                reply = wait_for("a follower to apply the revocation", lambda: verdict(conn, i))
                assert reply.startswith("WRONGPASS"), reply


def run_in_page(node, *words):
    def post(path, body, token=""):
        request = urllib.request.Request(f"http://127.0.0.1:{node.http_port}/ui/{path}", json.dumps(body).encode(),
                                         {"Content-Type": "application/json", "Authorization": f"Bearer {token}"})
        with urllib.request.urlopen(request, timeout=PATIENCE) as reply:
            return json.load(reply)

    return post("run", {"commands": [words]}, post("login", {})["token"])["replies"][0]


def test_a_node_that_was_not_admitted_changes_nothing():
    with Cluster(3, extra=["--no-leader-timeout", "300", "--auto-repair", "no"]) as c:
        leader, node = c.leader(), c.followers()[0]
        node.stop()
        assert leader.call("CONFIG", "SET", "cluster-requirepass", "tulip") == "OK"
        shutil.rmtree(node.dir)
        conn = wait_for("the client port", node.start().conn)
        for words in ("CONFIG SET requirepass x", "CONFIG SET loglevel debug", "SET a 1", "PUBLISH a b", "ACL SAVE",
                      "ACL SETUSER eve on", "ACL LOG RESET", "CONFIG RESETSTAT", "CLIENT KILL ID 1", "HF.TRANSFER",
                      "HF.MEMBER REMOVE 1", "HF.BACKUP START STALE", "SHUTDOWN"):
            assert outcome(conn, *words.split()).startswith("NOLEADER No leader has reported"), words
        assert run_in_page(node, "CONFIG", "SET", "requirepass", "x")["error"].startswith("NOLEADER")
        assert not os.path.exists(os.path.join(node.dir, "settings"))
        assert conn.call("PING") == "PONG" and node.info()["raft_applied_index"] == "0"


def test_a_node_that_catches_up_does_not_go_by_its_old_users():
    with Cluster(3, extra=SMALL) as c:
        leader, node = c.leader(), c.followers()[0]
        conn = leader.conn()
        assert conn.call("ACL", "SETUSER", "ann", "on", ">old", "+@all") == "OK"
        assert node.call("GET", "a") is None
        node.stop()
        for other in c.up():
            assert other.call("CONFIG", "SET", "transfer-rate", "1kb") == "OK"
        cut_journals(c)
        cut_journals(c)
        assert conn.call("ACL", "SETUSER", "default", ">tulip") == "OK"
        assert conn.call("ACL", "SETUSER", "ann", "resetpass", ">new") == "OK"
        stranger = wait_for("the client port", node.start().conn)
        for words in ("CONFIG SET requirepass x", "SET a 1", "GET a", "AUTH ann old"):
            said = wait_for("a leader", lambda w=words: str(outcome(stranger, *w.split())).split("NOLEADER")[0])
            assert said.startswith("LOADING"), (words, said)


def test_a_node_that_missed_the_password_changes_nothing():
    with Cluster(3, extra=["--no-leader-timeout", "300"]) as c:
        leader, (node, other) = c.leader(), c.followers()
        node.stop()
        assert leader.call("CONFIG", "SET", "cluster-requirepass", "tulip") == "OK"
        leader.pause(), other.pause()
        conn, listener = wait_for("the client port", node.start().conn), node.conn()
        assert outcome(conn, "CONFIG", "SET", "requirepass", "x").startswith("NOLEADER")
        assert listener.call("SUBSCRIBE", "news")[0] == b"subscribe"
        waiting = node.conn()
        waiting.send("SET", "a", 1)
        leader.resume(), other.resume()
        reply = waiting.read()
        assert str(reply).startswith(("NOLEADER", "NOAUTH")), reply
        assert listener.file.read() == b"", "the subscriber is disconnected"
        assert outcome(conn, "GET", "a").startswith("NOAUTH")
        # The resumed nodes may hold an election that outlasts the short timeout.
        conn = wait_for("the login", lambda: connect_as(node, "tulip"))
        assert wait_for("a leader", lambda: [conn.call("GET", "a")]) == [None]


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
