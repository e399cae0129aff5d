#!/usr/bin/env python3
"""While an upgrade is held, each node has a password of its own, as in the last release. `finalize` keeps all of them.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_passwords_held.py [part of a test's name ...]"""
import contextlib
import os
import pathlib
import tempfile

from harness import HOLDFASTD, Cluster, at, run_tests, wait_for
from passwords import OLD, accepts, digest, is_open, restart, shown, valid
from releases import old_server
from replies import connect_as, outcome
from shards import Sharded
from tool_runs import succeed

REVOKED = "the requirepass of this node was revoked"


@contextlib.contextmanager
def held(c):
    """The last release forms this cluster, and this one runs it."""
    c.binary = old_server()
    for node in c.nodes:
        node.binary = c.binary
    with c:
        c.binary = HOLDFASTD
        for node in c.nodes:
            assert node.stop() == 0
            node.binary = HOLDFASTD
            node.start().wait_ready()
        c.settle_shards() if isinstance(c, Sharded) else c.settle(password=c.password)
        yield c


def finalize(node, password):
    succeed("upgrade", "finalize", "--yes", "-a", password, *at(node))


def test_a_reset_revokes_on_every_node_and_after_restarts():
    with held(Cluster(3, room=1)) as c:
        one, two, three = c.nodes
        restart(one, *OLD), restart(two, *OLD), restart(three, "--requirepass", "only-three")
        conn = connect_as(one, "old")
        assert conn.call("CONFIG", "SET", "cluster-requirepass", "of-all") == "OK"
        wait_for("the three passwords", lambda: conn.call("ACL", "LIST")[0].count(b"#") == 3)
        assert shown(conn) == {digest(p) for p in ("old", "only-three", "of-all")}
        three.kill()
        wait_for("a leader", lambda: outcome(conn, "SET", "a", 1) == "OK")
        assert conn.call("ACL", "SETUSER", "default", "resetpass", ">new") == "OK"
        for node in (two, one):
            assert not accepts(node, "old") and not accepts(node, "of-all") and accepts(node, "new")
        assert shown(conn) == {digest("new")}
        assert conn.call("CONFIG", "GET", "cluster-requirepass")[1] == b""
        assert not accepts(three.start().wait_ready(), "only-three"), "it was down during the reset"
        assert not accepts(restart(two, *OLD), "old") and not is_open(two)
        wait_for("the warning", lambda: REVOKED in two.log_text())
        late = c.add("late", ["--requirepass", "never-registered"]).wait_ready()
        assert not accepts(late, "never-registered") and accepts(late, "new")
        # A password that is given after the reset is valid.
        assert accepts(restart(three, "--requirepass", "fresh"), "fresh")
        assert connect_as(two, "new").call("CONFIG", "SET", "requirepass", "old") == "OK" and accepts(two, "old")
        conn = connect_as(one, "new")
        wait_for("the new passwords", lambda: conn.call("ACL", "LIST")[0].count(b"#") == 3)
        assert shown(conn) == {digest(p) for p in ("new", "old", "fresh")}
        conn.call("HF.MEMBER", "REMOVE", "3")
        three.wait_end()
        c.forget(three)
        wait_for("the former member's password to go", lambda: digest("fresh") not in str(conn.call("ACL", "LIST")))


def test_each_rule_revokes_each_setting():
    rules = (["resetpass"], ["<old"], ["!" + digest("old")], ["reset", "on", "~*", "+@all"])
    with held(Cluster(1)) as c:
        node, conn = c.leader(), c.leader().conn()
        for setting in ("requirepass", "cluster-requirepass"):
            for rule in rules:
                assert conn.call("CONFIG", "SET", setting, "old") == "OK"
                assert shown(conn) == {digest("old")} and accepts(node, "old")
                assert outcome(conn, "ACL", "SETUSER", "default", *rule, "<none").endswith("does not exist")
                assert accepts(node, "old"), "all rules or none"
                assert conn.call("ACL", "SETUSER", "default", *rule) == "OK"
                assert shown(conn) == set() and not accepts(node, "old") and not is_open(node), (setting, rule)
                assert outcome(conn, "ACL", "SETUSER", "default", "<old").endswith("does not exist")
                assert conn.call("CONFIG", "SET", setting, "") == "OK"
                assert conn.call("ACL", "SETUSER", "default", "nopass") == "OK" and is_open(node)
        # One password goes and the other stays; nopass is never accepted without effect.
        assert conn.call("CONFIG", "SET", "requirepass", "old", "cluster-requirepass", "new") == "OK"
        assert conn.call("ACL", "SETUSER", "default", "<old", "-keys") == "OK"
        assert not accepts(node, "old") and accepts(node, "new")
        assert "node 1, which has a requirepass" in outcome(conn, "ACL", "SETUSER", "default", "nopass")
        assert conn.call("CONFIG", "SET", "requirepass", "") == "OK"
        assert conn.call("ACL", "SETUSER", "default", "nopass") == "OK" and is_open(node) and shown(conn) == {"nopass"}


def test_a_password_set_without_a_leader_does_not_undo_a_later_reset():
    with held(Cluster(3)) as c:
        leader, (node, other) = c.leader(), c.followers()
        conn = node.conn()
        assert conn.call("GET", "a") is None
        leader.pause(), other.pause()
        wait_for("the loss of the leader", lambda: node.info()["raft_leader_id"] == "0")
        assert conn.call("CONFIG", "SET", "requirepass", "old") == "OK" and accepts(node, "old")
        conn.send("ACL", "SETUSER", "default", "resetpass", ">new")
        leader.resume(), other.resume()
        said = conn.read()
        wait_for("the reset", lambda: said == "OK" or conn.call("ACL", "SETUSER", "default", "resetpass", ">new"))
        assert not accepts(node, "old")
        wait_for("the warning", lambda: REVOKED in node.log_text())
        assert not accepts(node, "old")


def test_acl_load_revokes_and_acl_save_shows_all_passwords():
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "users.acl")

        def load(text):
            with open(path, "w", encoding="ascii") as f:
                f.write(text)
            return outcome(conn, "ACL", "LOAD")

        with open(path, "w", encoding="ascii") as f:
            f.write("# nobody yet\n")
        with held(Cluster(1, extra=[*OLD, "--aclfile", path])) as c:
            node, extra = c.nodes[0], c.nodes[0].extra
            conn = connect_as(node, "old")
            wait_for("the warning", lambda: "the ACL file has no users" in node.log_text())
            assert conn.call("CONFIG", "SET", "cluster-requirepass", "of-all") == "OK"
            for text in ("user ann on", "user default on nopass ~* +@all"):  # neither opens the cluster
                assert load(text) == "OK" and accepts(node, "old") and accepts(node, "of-all") and not is_open(node)
            assert conn.call("ACL", "SAVE") == "OK"
            with open(path, encoding="ascii") as f:
                saved = f.read()
            assert digest("old") in saved and digest("of-all") in saved and "nopass" not in saved
            conn = connect_as(restart(node, *extra), "old")
            assert load("user default on >new ~* +@all") == "OK"
            assert not accepts(node, "old") and not accepts(node, "of-all") and shown(conn) == {digest("new")}
            assert "no password would be valid there" in load("user ann on") and accepts(node, "new")
            assert "differ from those of the cluster" not in node.log_text()
            assert not accepts(restart(node, *extra), "old")
            wait_for("the warning", lambda: "differ from those of the cluster" in node.log_text())


def test_finalize_keeps_every_valid_password():
    everything = ("file", "stored", "two", "revoked", "of-all", "of-user", "later")
    with held(Cluster(3)) as c:
        one, two, three = c.nodes
        restart(one, "--requirepass", "file"), restart(two, "--requirepass", "two")
        restart(three, "--requirepass", "revoked")
        conn = connect_as(one, "file")
        assert conn.call("CONFIG", "SET", "requirepass", "stored", "cluster-requirepass", "of-all") == "OK"
        assert conn.call("ACL", "SETUSER", "default", ">of-user", "<revoked") == "OK"
        assert valid([one], *everything) == {"stored", "of-all", "of-user"}
        c.settle(password="of-all")
        finalize(one, "of-all")
        kept = {"stored", "two", "of-all", "of-user"}
        assert valid(c.nodes, *everything) == kept and shown(conn) == set(map(digest, kept))
        for node in c.nodes:  # "file" is neither valid nor revoked, but it is no change
            restart(node, *node.extra)
        assert valid(c.nodes, *everything) == kept

        settings = pathlib.Path(one.dir, "settings")
        assert b"stored" in settings.read_bytes(), "the tool on that machine still needs it"
        restart(one, "--requirepass", "later")
        assert valid(c.nodes, *everything) == {"later"}
        wait_for("the stored password to be deleted", lambda: b"stored" not in settings.read_bytes())
        restart(one, "--requirepass", "file")
        assert valid(c.nodes, *everything) == {"later"}


def test_finalize_reaches_all_shards():
    with held(Sharded(2, 1, OLD)) as c:
        first, second = c.nodes
        assert connect_as(second, "old").call("CONFIG", "SET", "requirepass", "second") == "OK"
        assert connect_as(second, "second").call("ACL", "SETUSER", "default", ">all") == "OK"
        assert not accepts(first, "second") and not accepts(second, "old")
        finalize(first, "all")
        wait_for("the other shard", lambda: accepts(second, "old"))
        assert valid(c.nodes, "old", "second", "all") == {"old", "second", "all"}
        assert connect_as(second, "all").call("CONFIG", "SET", "requirepass", "new") == "OK"
        assert valid(c.nodes, "old", "second", "all", "new") == {"new"}


def test_finalize_does_not_apply_an_acl_file_again():
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "users.acl")
        path.write_text("user ann on >a\nuser bob on >b\n", encoding="ascii")
        with held(Cluster(1, extra=[*OLD, "--aclfile", str(path)])) as c:
            node = c.nodes[0]
            assert connect_as(node, "old").call("ACL", "DELUSER", "ann") == 1
            finalize(node, "old")
            assert connect_as(restart(node), "old").call("ACL", "USERS") == [b"bob", b"default"]
            path.write_text("user ann on >a\n", encoding="ascii")
            assert connect_as(restart(node), "old").call("ACL", "USERS") == [b"default"]


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
