#!/usr/bin/env python3
"""Users' rights on real nodes: the same everywhere at once, for whatever waits, and through a failover.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_users.py [part of a test's name ...]"""
import threading

from harness import Cluster, ReplyError, run_tests, wait_for
from replies import answer, connect_as


def refused(got):
    return isinstance(got, ReplyError) and str(got).startswith("NOPERM")


def allow(node, name, *rules):
    assert node.call("ACL", "SETUSER", name, "on", ">pw", *rules) == "OK"


def test_a_user_is_the_same_on_all_nodes_at_once():
    with Cluster(3) as c:
        for i, node in enumerate(c.nodes * 3):
            name = f"u{i}"
            allow(node, name, "~mine:*", "+get", "+set", "+acl|whoami")
            # The others may not have heard of it yet: they ask before they refuse a password.
            for other in c.nodes:
                conn = connect_as(other, name, "pw")
                assert answer(conn, "ACL", "WHOAMI") == name.encode()
                assert answer(conn, "SET", "mine:a", "1") == "OK" and answer(conn, "GET", "mine:a") == b"1"
                for words in (("SET", "other", "1"), ("GET", "other"), ("DEL", "mine:a"), ("INFO",),
                              ("CONFIG", "GET", "*")):
                    assert refused(answer(conn, *words)), words
            got = answer(c.nodes[i % 3].conn(), "AUTH", name, "wrong")
            assert str(got).startswith("WRONGPASS"), got
        # What one node has acknowledged holds for the next command at any other.
        conns = [connect_as(n, "u0", "pw") for n in c.nodes]
        for i in range(30):
            rule, node = ("-set", "+set")[i % 2], c.nodes[i % 3]
            assert node.call("ACL", "SETUSER", "u0", rule) == "OK"
            for conn in conns:
                got = answer(conn, "SET", "mine:a", i)
                assert refused(got) if rule == "-set" else got == "OK", (i, rule, got)


BLOCKING = (("BLPOP", "jobs", 0), ("BRPOP", "jobs", 0), ("BLMPOP", 0, 1, "jobs", "LEFT"),
            ("BLMOVE", "jobs", "free", "LEFT", "RIGHT", 0), ("BRPOPLPUSH", "jobs", "free", 0), ("BZPOPMIN", "jobs", 0),
            ("BZPOPMAX", "jobs", 0), ("BZMPOP", 0, 1, "jobs", "MIN"), ("XREAD", "BLOCK", 0, "STREAMS", "jobs", "$"),
            ("XREADGROUP", "GROUP", "g", "me", "BLOCK", 0, "STREAMS", "events", ">"))


def waiting(c, node, name):
    """The connections of everything that waits when the rights to `jobs` and `events` are taken away."""
    blocked = [connect_as(node, name, "pw") for _ in BLOCKING]
    queued, watching, listening = (connect_as(node, name, "pw") for _ in range(3))
    answer(node.conn(), "XGROUP", "CREATE", "events", "g", "$", "MKSTREAM")
    for conn, words in zip(blocked, BLOCKING):
        conn.send(*words)
    for words in (("MULTI",), ("RPUSH", "jobs", "x"), ("GET", "free")):
        answer(queued, *words)
    assert answer(watching, "HF.WATCH", "jobs")
    answer(listening, "SUBSCRIBE", "jobs")
    wait_for("the clients to stand in line",
             lambda: b"blocked_clients:%d\r\n" % len(BLOCKING) in node.call("INFO", "clients"))
    return blocked, queued, watching, listening


def is_closed(conn):
    try:
        conn.read()
    except (ConnectionError, EOFError, OSError):
        return True
    return False


def check_revoked(c, node, name, conns, is_leader_lost=False):
    blocked, queued, watching, listening = conns
    for conn, words in zip(blocked, BLOCKING):
        got = conn.read()
        # A leader that is lost may have taken something for it.
        assert refused(got) or (is_leader_lost and str(got).startswith("UNKNOWN")), (words, got)
    assert refused(answer(queued, "EXEC"))
    assert is_closed(watching) and is_closed(listening)
    conn = connect_as(node, name, "pw")
    for words in (("LLEN", "jobs"), ("EVAL", "return redis.call('LLEN', 'jobs')", 0), ("EVAL", "return 1", 1, "jobs"),
                  ("HF.TXN", "THEN", "1", "2", "LLEN", "jobs"), ("HF.READ", "EVENTUAL", "LLEN", "jobs"),
                  ("WATCH", "jobs"), ("SUBSCRIBE", "jobs"), ("HF.WATCH", "jobs")):
        assert refused(answer(conn, *words)), words
    assert c.leader().call("LLEN", "jobs") == 0


def test_a_revoked_right_ends_what_waits():
    with Cluster(3) as c:
        for i, node in enumerate((c.leader(), c.followers()[0])):
            allow(node, f"u{i}", "~*", "&*", "+@all")
            conns = waiting(c, node, f"u{i}")
            assert c.followers()[1].call("ACL", "SETUSER", f"u{i}", "resetkeys", "~free", "resetchannels") == "OK"
            check_revoked(c, node, f"u{i}", conns)
        gone = connect_as(c.leader(), "u0", "pw")
        assert c.followers()[0].call("ACL", "DELUSER", "u0") == 1
        assert is_closed(gone)
        assert str(answer(c.leader().conn(), "AUTH", "u0", "pw")).startswith("WRONGPASS")


def test_a_revoked_right_stays_revoked_through_a_failover():
    with Cluster(3) as c:
        old, (a, b) = c.leader(), c.followers()
        allow(old, "u", "~*", "&*", "+@all")
        conns = waiting(c, a, "u")
        assert b.call("ACL", "SETUSER", "u", "resetkeys", "~free", "resetchannels") == "OK"
        old.kill()
        # What would still go to the old one would be UNKNOWN.
        wait_for("the next leader", lambda: a.call("SET", "free", 1) == "OK")
        check_revoked(c, a, "u", conns, is_leader_lost=True)


def test_who_logs_in_before_there_is_a_leader_stays_who_it_is():
    with Cluster(3) as c:
        allow(c.leader(), "u", "~mine", "+get", "+acl|whoami")
        c.same_digest()
        for node in c.nodes:
            node.stop()
        c.nodes[0].start()
        conn = wait_for("a login", lambda: connect_as(c.nodes[0], "u", "pw"))
        for node in c.nodes[1:]:
            node.start()
        c.settle()
        wait_for("the leader's word", lambda: answer(conn, "GET", "mine") is None)
        assert answer(conn, "ACL", "WHOAMI") == b"u" and refused(answer(conn, "GET", "other"))


def test_what_was_refused_is_told():
    with Cluster(1) as c:
        node = c.leader()
        allow(node, "u", "~a", "+get", "+eval", "+multi")
        conn = connect_as(node, "u", "pw")
        for words in (("GET", "b"), ("GET", "b"), ("SET", "a", 1), ("EVAL", "return redis.call('SET', 'a', 1)", 0),
                      ("AUTH", "u", "wrong"), ("MULTI",), ("DEL", "a")):
            answer(conn, *words)
        rows = [dict(zip(r[::2], r[1::2])) for r in node.call("ACL", "LOG")]
        assert [(r[b"reason"], r[b"context"], r[b"object"], r[b"count"]) for r in rows] == [
            (b"command", b"multi", b"del", 1), (b"auth", b"toplevel", b"AUTH", 1), (b"command", b"lua", b"set", 1),
            (b"command", b"toplevel", b"set", 1), (b"key", b"toplevel", b"b", 2)], rows
        assert all(r[b"username"] == b"u" and b" user=u " in r[b"client-info"] for r in rows)
        assert node.call("ACL", "LOG", "RESET") == "OK" and node.call("ACL", "LOG") == []


def test_names_of_keys_are_for_those_who_may_read_them():
    with Cluster(1) as c:
        node = c.leader()
        allow(node, "u", "~mine:*", "%W~other:*", "+@all")
        conn = connect_as(node, "u", "pw")
        conn.call("HELLO", 3)
        assert conn.call("CLIENT", "TRACKING", "ON", "BCAST") == "OK"
        for key in ("other:a", "mine:a", "secret"):
            node.call("SET", key, 1)
        assert conn.read() == [b"invalidate", [b"mine:a"]]


def test_a_way_back_in():
    with Cluster(3) as c:
        assert c.leader().call("ACL", "SETUSER", "default", "off") == "OK"
        node = c.nodes[0]
        wait_for("nobody to get in", lambda: str(answer(node.conn(), "GET", "a")).startswith("NOAUTH"))
        node.stop()
        node.start("--rescue-password", "let me in")
        for other in c.nodes:
            wait_for("default to get in", lambda: answer(other.conn(), "AUTH", "let me in") == "OK")
            assert answer(connect_as(other, "default", "let me in"), "SET", "a", 1) == "OK"
        assert "let me in" not in node.log_text()


def test_writes_keep_their_order_while_rights_change():
    """Each change holds up the writes behind it for a moment; none may overtake another, nor be lost."""
    with Cluster(3) as c:
        allow(c.leader(), "u", "~*", "+incr", "+get")
        done = threading.Event()
        failures = []

        def count(node, key):
            conn, last = connect_as(node, "u", "pw"), 0
            while not done.is_set() and not failures:
                for _ in range(50):
                    conn.send("INCR", key)
                for _ in range(50):
                    got = conn.read()
                    if got != last + 1:
                        failures.append((key, last, got))
                        return
                    last = got
            if answer(conn, "GET", key) != str(last).encode():
                failures.append((key, last, "at the end"))
        threads = [threading.Thread(target=count, args=(n, f"k{i}")) for i, n in enumerate(c.nodes * 2)]
        for t in threads:
            t.start()
        for i in range(100):
            c.nodes[i % 3].call("ACL", "SETUSER", f"other{i % 7}", ("on", "off")[i % 2], ("+get", "+@all")[i % 2])
        done.set()
        for t in threads:
            t.join()
        assert not failures, failures


def test_a_node_stops_cleanly_while_users_change():
    with Cluster(3) as c:
        admin, done = c.leader().conn(), threading.Event()

        def change():
            while not done.is_set():
                for i in range(20):
                    admin.send("ACL", "SETUSER", "app", ("on", "off")[i % 2])
                for _ in range(20):
                    admin.read()
        thread = threading.Thread(target=change)
        thread.start()
        try:
            node = c.followers()[0]
            for _ in range(3):
                assert node.stop() == 0
                node.start().wait_ready()
        finally:
            done.set()
            thread.join()


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
