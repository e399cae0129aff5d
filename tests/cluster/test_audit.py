#!/usr/bin/env python3
"""The audit log: each event is one line at the node of the client, with the place of the change in the log of the
cluster, and nowhere a value or a password.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_audit.py [part of a test's name ...]"""
import os
import shutil
import ssl
import tempfile

from clusters import Audited
from harness import Cluster, Conn, at, free_ports, run_tests, tool, wait_for
from replies import error_of

SECRET = "s3cret"  # stands in every value, password and script of these tests


def end_of_log(conn):
    """Last index and term, by a connection to the leader that stays logged in."""
    figures = dict(line.split(":", 1) for line in conn.call("INFO", "raft").decode().splitlines() if ":" in line)
    return int(figures["raft_last_index"]), int(figures["raft_term"])


class Watch:
    """Does one thing after another, and finds the line that each leaves: exactly one, in the log of the right node."""

    def __init__(self, c):
        self.c, self.leader = c, c.leader().conn()
        self.seen = {n.number: len(c.lines(n)) for n in c.nodes}

    def expect(self, node, event, result="ok", is_logged=False, before=0, **members):
        """is_logged: the line names an entry behind the index `before`; None: either will do."""
        lines = []

        def has_come():
            lines[:] = self.c.lines(node)[self.seen[node.number]:]
            return lines

        wait_for(f"a line of {event}", has_come)
        assert len(lines) == 1, lines
        line = lines[0]
        self.seen[node.number] += 1
        assert line["time"].endswith("Z") and line["node"] == node.name and line["event"] == event, line
        assert line.get("result") == result, line
        assert line["client"].startswith("127.0.0.1:") and line["client_id"] > 0, line
        for name, value in members.items():
            assert line.get(name) == value, (name, value, line)
        if is_logged:
            last, term = end_of_log(self.leader)
            assert before < line["index"] <= last and line["term"] == term, (before, line, last, term)
        elif is_logged is False:
            assert "index" not in line and "term" not in line, line
        return line

    def nothing_else(self):
        for node in self.c.nodes:
            assert len(self.c.lines(node)) == self.seen[node.number], self.c.lines(node)[self.seen[node.number]:]


def test_each_event_is_a_line():
    with Audited() as c:
        leader, other = c.leader(), c.followers()[0]
        watch = Watch(c)
        admin, near = other.conn(), leader.conn()

        def change(*words, conn=admin, node=other, event=None, is_logged=True, **members):
            before = end_of_log(watch.leader)[0]
            reply = conn.call(*words)
            watch.expect(node, event, is_logged=is_logged, before=before, user="default", **members)
            return reply

        admin.call("SET", "k", SECRET)  # is no event
        change("CONFIG", "SET", "timeout", "1000", "maxclients", "777", event="settings", is_logged=False,
               command="config|set", objects=["timeout", "maxclients"])
        change("CONFIG", "SET", "min-free-disk", "1mb", event="settings", objects=["min-free-disk"])
        change("CONFIG", "SET", "min-free-disk", "2mb", conn=near, node=leader, event="settings")
        error_of(admin, "CONFIG", "SET", "no-such-setting", SECRET)
        watch.expect(other, "settings", "failed", error="ERR", objects=None)
        error_of(admin, "CONFIG", "SET", "timeout", "1", SECRET, "2")  # a word is missing before it
        watch.expect(other, "settings", "failed", error="ERR", objects=["timeout"])
        sha = change("SCRIPT", "LOAD", f"return '{SECRET}'", event="scripts", command="script|load")
        assert c.lines(other)[-1]["objects"] == [sha.decode()]
        change("FUNCTION", "LOAD", f"#!lua name=lib\nredis.register_function('f', function() return '{SECRET}' end)",
               event="scripts", objects=["lib"])
        change("FUNCTION", "DELETE", "lib", event="scripts", objects=["lib"])
        change("HF.MEMBER", "ADD", "later", "127.0.0.1:9", event="members", command="hf.member|add",
               objects=["later", "127.0.0.1:9"])
        change("HF.MEMBER", "REMOVE", "later", conn=near, node=leader, event="members", objects=["later"])
        change("ACL", "SETUSER", "alice", "on", ">" + SECRET, "~orders:*", "+get", event="users",
               command="acl|setuser", objects=["alice"])
        alice = other.conn()
        alice.call("AUTH", "alice", SECRET)
        watch.expect(other, "login", user="alice", command="auth")
        alice.call("GET", "orders:1")
        assert error_of(alice, "GET", "wages").startswith("NOPERM")
        watch.expect(other, "denied", "refused", user="alice", command="get", reason="key", objects=["wages"])
        assert error_of(alice, "CONFIG", "SET", "timeout", SECRET).startswith("NOPERM")
        watch.expect(other, "denied", "refused", user="alice", command="config|set", reason="command",
                     objects=["config|set"])
        assert error_of(alice, "AUTH", "alice", SECRET + "x").startswith("WRONGPASS")
        watch.expect(other, "login", "failed", user="alice", error="WRONGPASS")
        change("ACL", "DELUSER", "bob", "alice", conn=near, node=leader, event="users", objects=["bob", "alice"])
        change("FLUSHDB", event="flush", command="flushdb")
        change("FLUSHALL", conn=near, node=leader, event="flush", command="flushall")

        before = end_of_log(watch.leader)[0]
        for words in (["MULTI"], ["SET", "k", SECRET], ["FLUSHALL"], ["EXEC"]):
            admin.call(*words)
        watch.expect(other, "flush", is_logged=True, before=before, command="flushall")

        # What stands inside may have been in the branch that did not run.
        before = end_of_log(watch.leader)[0]
        admin.call("HF.TXN", "IF", "1", "EXISTS", "k", "THEN", "1", "1", "FLUSHDB")
        watch.expect(other, "flush", "unknown", is_logged=True, before=before, command="flushdb", reason="hf.txn")

        backup = near.call("HF.BACKUP", "START", "RECORDS", "NONE")
        line = watch.expect(leader, "backup", is_logged=True, command="hf.backup|start")
        assert line["index"] == backup[backup.index(b"index") + 1], (backup, line)
        near.call("HF.BACKUP", "END", backup[backup.index(b"id") + 1])

        # Whoever does not wait for the answer is told all the same.
        gone = other.conn()
        gone.send("FLUSHALL")
        gone.close()
        wait_for("the line of a client that is gone", lambda: len(c.lines(other)) > watch.seen[other.number])
        watch.seen[other.number] += 1
        assert c.lines(other)[-1]["event"] == "flush"

        change("CONFIG", "SET", "cluster-requirepass", SECRET, event="settings", objects=["cluster-requirepass"])
        guest = leader.conn()
        assert error_of(guest, "AUTH", SECRET + "x").startswith("WRONGPASS")
        watch.expect(leader, "login", "failed", error="WRONGPASS", user="default", command="auth")
        assert error_of(guest, "AUTH", SECRET, "default").startswith("WRONGPASS")  # in the wrong order
        watch.expect(leader, "login", "failed", error="WRONGPASS", reason="unknown user")
        guest.call("AUTH", SECRET)
        watch.expect(leader, "login", user="default", command="auth")
        guest.call("HELLO", "3", "AUTH", "default", SECRET)
        watch.expect(leader, "login", user="default", command="hello")
        guest.call("HELLO", "3")

        watch.nothing_else()
        guest.send("SHUTDOWN")
        watch.expect(leader, "shutdown", user="default", command="shutdown")
        assert leader.wait_end() == 0
        for node in c.nodes:
            with open(node.audit, "rb") as f:
                assert SECRET.encode() not in f.read()


def test_a_node_joins():
    with Audited(1, room=1) as c:
        first, path = c.nodes[0], os.path.join(c.dir, "joined.log")
        joined = c.add("later", extra=["--audit-log", path])
        joined.audit = path
        wait_for("its vote", lambda: first.members().get("later", {}).get("role") == "voter")
        wait_for("the line of its vote", lambda: c.lines(joined))
        (join,), (vote,) = c.lines(first), c.lines(joined)
        assert (join["event"], join["command"], join["objects"]) == ("members", "join", ["later"]), join
        assert (vote["event"], vote["command"], vote["node"]) == ("members", "promote", "later"), vote
        assert 0 < join["index"] < vote["index"] and "client" not in join, (join, vote)


class SecureConn(Conn):
    """With the certificate of a client; folder: as `holdfast certificates` makes it."""

    def __init__(self, port, folder, client):
        super().__init__(port)
        context = ssl.create_default_context(cafile=os.path.join(folder, "ca.crt"))
        context.load_cert_chain(*(os.path.join(folder, f"client-{client}", f"client.{end}") for end in ("crt", "key")))
        self.sock = context.wrap_socket(self.sock, server_hostname="127.0.0.1")
        self.file = self.sock.makefile("rb")


def test_logins_by_certificate():
    port = free_ports(1)
    with tempfile.TemporaryDirectory(prefix="holdfast-audit-") as folder:
        code, out, err = tool("certificates", folder, "1=127.0.0.1", "--client", "alice", "--client", "bob")
        assert code == 0, out + err
        own = os.path.join(folder, "node-1")
        with Audited(1, extra=["--tls-port", str(port), "--tls-ca-cert-file", f"{own}/ca.crt", "--tls-cert-file",
                               f"{own}/node.crt", "--tls-key-file", f"{own}/node.key", "--tls-auth-clients-user",
                               "CN"]) as c:
            watch, admin = Watch(c), c.nodes[0].conn()
            admin.call("ACL", "SETUSER", "alice", "on", "~orders:*", "+get", "+acl|whoami")
            watch.expect(c.nodes[0], "users", is_logged=None, objects=["alice"])
            admin.call("ACL", "SETUSER", "default", "resetpass", ">" + SECRET)
            watch.expect(c.nodes[0], "users", is_logged=None, objects=["default"])
            alice = SecureConn(port, folder, "alice")
            watch.expect(c.nodes[0], "login", user="alice", certificate="alice")
            assert alice.call("ACL", "WHOAMI") == b"alice"
            assert error_of(alice, "GET", "wages").startswith("NOPERM")
            watch.expect(c.nodes[0], "denied", "refused", user="alice", certificate="alice", objects=["wages"])
            # No user has this name: the certificate is good for TLS only.
            bob = SecureConn(port, folder, "bob")
            assert error_of(bob, "GET", "wages").startswith("NOAUTH")
            admin.call("ACL", "SETUSER", "alice", "off")
            watch.expect(c.nodes[0], "users", is_logged=None, objects=["alice"])
            assert error_of(SecureConn(port, folder, "alice"), "GET", "orders:1").startswith("NOAUTH")
            watch.nothing_else()


def test_a_certificate_of_a_new_user_is_good_at_every_node():
    """A follower hears of a user with the next message of the leader, which may come after the user. Here the client
    comes first for certain, and says nothing before the user is there."""
    names = [f"user{i}" for i in range(6)]
    with tempfile.TemporaryDirectory(prefix="holdfast-audit-") as folder:
        code, out, err = tool("certificates", folder, "1=127.0.0.1", *(w for name in names for w in ("--client", name)))
        assert code == 0, out + err
        own, ports = os.path.join(folder, "node-1"), free_ports(3)
        c = Cluster(3, extra=["--tls-ca-cert-file", f"{own}/ca.crt", "--tls-cert-file", f"{own}/node.crt",
                              "--tls-key-file", f"{own}/node.key", "--tls-auth-clients-user", "CN"])
        for node in c.nodes:
            node.tls_port = ports + node.number - 1
            node.extra += ["--tls-port", str(node.tls_port)]
        with c:
            admin = c.leader().conn()
            for i, name in enumerate(names):
                conn = SecureConn(c.nodes[i % 3].tls_port, folder, name)
                admin.call("ACL", "SETUSER", name, "on", "~*", "+get", "+acl|whoami")
                assert conn.call("ACL", "WHOAMI") == name.encode()
                assert error_of(conn, "SET", "k", "v").startswith("NOPERM")
            # A certificate that names nobody: asked once, and then `default`.
            admin.call("ACL", "DELUSER", names[0])
            conn = SecureConn(c.followers()[0].tls_port, folder, names[0])
            assert conn.call("ACL", "WHOAMI") == b"default" and conn.call("SET", "k", "v") == "OK"


def test_a_file_of_users():
    with tempfile.NamedTemporaryFile("w", prefix="holdfast-users-") as file:
        file.write(f"user default on nopass ~* &* +@all\nuser alice on >{SECRET} ~* +get\n")
        file.flush()
        with Audited(1, extra=["--aclfile", file.name]) as c:
            watch = Watch(c)
            before = end_of_log(watch.leader)[0]
            c.nodes[0].call("ACL", "LOAD")
            watch.expect(c.nodes[0], "users", is_logged=True, before=before, command="acl|load")
            watch.nothing_else()


def test_a_restore_is_told_by_the_node_that_starts_on_it():
    with Audited(1) as c:
        node, path = c.nodes[0], os.path.join(c.dir, "backup")
        node.call("SET", "k", SECRET)
        code, out, err = tool("backup", "--out", path, *at(node))
        assert code == 0, out + err
        wait_for("the backup's line", lambda: [e["event"] for e in c.lines(node)] == ["backup"])
        index = c.lines(node)[0]["index"]
        node.stop()
        shutil.rmtree(node.dir)
        code, out, err = tool("restore", path, "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}")
        assert code == 0, out + err
        for _ in range(2):  # once
            node.start()
            node.wait_ready()
            node.stop()
        lines = c.lines(node)[1:]
        assert len(lines) == 1 and lines[0]["event"] == "restore", lines
        assert lines[0]["command"] == "holdfast restore" and lines[0]["index"] == index, (index, lines)


def test_connections_and_a_folder_that_vanishes():
    with Audited(1, extra=["--audit-connections", "yes"]) as c:
        node = c.nodes[0]
        conn = node.conn()
        address = f"127.0.0.1:{conn.sock.getsockname()[1]}"
        conn.close()

        def events():
            return [e["event"] for e in c.lines(node) if e.get("client") == address]

        wait_for("both lines", lambda: events() == ["connect", "disconnect"])
        shutil.rmtree(os.path.dirname(node.audit))
        node.call("FLUSHALL")
        wait_for("the loss to be counted", lambda: node.counter("audit_lines_lost_total") > 0)
        node.wait_log("the audit log cannot be written")
        os.mkdir(os.path.dirname(node.audit))
        node.call("FLUSHALL")
        wait_for("the lines that follow", lambda: any(e["event"] == "flush" for e in c.lines(node)))
        assert c.lines(node)[0]["event"] == "missing" and c.lines(node)[0]["lines"] > 0, c.lines(node)


if __name__ == "__main__":
    run_tests([test_each_event_is_a_line, test_a_node_joins, test_logins_by_certificate,
               test_a_certificate_of_a_new_user_is_good_at_every_node, test_a_file_of_users,
               test_a_restore_is_told_by_the_node_that_starts_on_it, test_connections_and_a_folder_that_vanishes])
