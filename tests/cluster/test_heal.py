#!/usr/bin/env python3
"""A node whose state is damaged or outvoted replaces it with a copy from another member, and forwards meanwhile.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_heal.py [part of a test's name ...]"""
import contextlib
import glob
import os
import signal

from harness import Cluster, Load, need_crash_points, run_tests, wait_for
from replies import error_of

NO_REPAIR = ["--auto-repair", "no"]
EXIT_FAILED = 70
SERVES = "serves from its state again"


@contextlib.contextmanager
def cluster(n=3, extra=()):
    """Node N applies a command that contains `wrong-on-N.` wrongly."""
    need_crash_points()
    c = Cluster(n, extra=extra)
    for node in c.nodes:
        node.env["HOLDFAST_WRONG_APPLY"] = f"wrong-on-{node.number}."
    with c:
        yield c


def has_fault(node, kind):
    return node.counter(f'integrity_fault{{kind="{kind}"}}') == 1


def repairs(node):
    return node.counter('repairs_total{kind="state"}')


def files(node, pattern):
    return sorted(os.path.basename(p) for p in glob.glob(os.path.join(node.dir, pattern)))


def outvote(c, node):
    """Returns the right value of the key `victim`."""
    value = f"wrong-on-{node.number}."
    c.leader().call("SET", "victim", value)
    return value.encode()


def outvote_and_wait(c, node):
    value = outvote(c, node)
    wait_for("the verdict", lambda: has_fault(node, "outvoted") and files(node, "*-verdict"))
    return value


def destroy_database(node):
    assert node.stop() == 0
    with open(node.state_file(), "r+b") as f:
        f.write(bytes(100))
    for name in files(node, "state-*.db-wal"):
        os.unlink(os.path.join(node.dir, name))


def wait_healed(node, times=1):
    wait_for(f"node {node.number} to serve again", lambda: node.log_text().count(SERVES) >= times and node.is_ready())


def assert_closed(conn):
    try:
        reply = conn.read()
    except ConnectionError:
        return
    raise AssertionError(f"the connection is open: {reply}")


def test_a_follower_and_the_leader_heal_under_load():
    with cluster() as c:
        leader, follower = c.leader(), c.followers()[0]
        term, old = follower.info()["raft_term"], os.path.basename(follower.state_file())
        load = Load(c, writers=6).start()
        try:
            load.wait_acks(100)
            outvote(c, follower)
            wait_healed(follower)
            load.wait_acks(100)
            assert (load.unknown, load.refused) == (0, 0)
            assert follower.info()["raft_term"] == term
            outvote(c, leader)
            wait_healed(leader)
            load.wait_acks(100)
        finally:
            load.stop()
        load.verify()
        assert load.refused == 0 and int(leader.info()["raft_term"]) > int(term)
        c.same_digest()
        assert follower.info("integrity")["integrity_last_status"] == "outvoted" and repairs(follower) == 1
        assert "installing a copy" not in follower.log_text(), "the journal was reset"
        wait_for("the old files to go", lambda: files(follower, old + "*") == [])
        assert files(follower, "damaged-*.db") == [old.replace("state", "damaged")]


def test_a_read_that_finds_a_damaged_page_gets_the_right_value():
    with cluster() as c:
        bad, conn = c.followers()[0], c.leader().conn()
        conn.raw(b"".join(conn.encode("SET", f"k{i}", f"balance=1000-of-{i}-" + "x" * 200) for i in range(2000)))
        assert all(conn.read() == "OK" for _ in range(2000))
        c.same_digest()
        assert bad.stop() == 0
        for name in files(bad, "state-*.db") + files(bad, "state-*.db-wal"):
            with open(os.path.join(bad.dir, name), "r+b") as f:
                content = f.read().replace(b"balance=1000-of-777-", b"balance=9000-of-777-")
                f.seek(0)
                f.write(content)
        bad.start()
        assert wait_for("an answer", lambda: bad.call("HF.READ", "eventual", "GET", "k777"))[:12] == b"balance=1000"
        wait_healed(bad)
        assert bad.info("integrity")["integrity_last_status"] == "state-damaged"
        c.same_digest()


def test_clients_of_a_node_without_a_state():
    with cluster(3, NO_REPAIR) as c:
        leader, (bad, other) = c.leader(), c.followers()
        popper, reader, subscriber, watcher, tracker = (bad.conn() for _ in range(5))
        popper.send("BLPOP", "queue", 0)
        reader.send("XREAD", "BLOCK", 0, "STREAMS", "stream", "$")
        subscriber.call("SUBSCRIBE", "channel")
        watcher.call("HELLO", 3)
        watcher.call("HF.WATCH", "watched")
        tracker.call("HELLO", 3)
        tracker.call("CLIENT", "TRACKING", "ON")
        tracker.call("GET", "tracked")
        wait_for("both to block", lambda: int(bad.info("clients")["blocked_clients"]) == 2)
        value = outvote_and_wait(c, bad)

        assert_closed(subscriber)
        assert_closed(watcher)
        assert tracker.read() == [b"invalidate", None]
        leader.call("RPUSH", "queue", "job")
        assert popper.read() == [b"queue", b"job"]
        leader.call("XADD", "stream", "5-5", "field", "value")
        assert reader.read() == [[b"stream", [[b"5-5", [b"field", b"value"]]]]]
        for level in (["linearizable"], ["session"], ["BOUNDED", 60000], ["eventual"]):
            assert bad.call("HF.READ", *level, "GET", "victim") == value
        assert bad.call("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, "victim") == value
        assert popper.call("WATCH", "counter") == popper.call("MULTI") == "OK"
        assert (popper.call("INCR", "counter"), popper.call("EXEC")) == ("QUEUED", [1])
        assert bad.call("INFO", "everything")

        bad.kill()
        bad.start()
        assert wait_for("an answer", lambda: bad.call("HF.READ", "eventual", "GET", "victim")) == value
        assert has_fault(bad, "outvoted") and "auto-repair" in bad.info("integrity")["integrity_action"]
        other.kill()
        assert bad.call("SET", "two", "are a majority") == "OK"
        bad.call("CONFIG", "SET", "auto-repair", "yes")
        wait_healed(bad)
        c.same_digest(c.up())


def test_users_and_passwords_come_from_other_members():
    with cluster(3, NO_REPAIR) as c:
        bad, others, admin = c.followers()[0], [c.leader(), c.followers()[1]], c.leader().conn()
        admin.call("ACL", "SETUSER", "app", "on", ">first", "~app:*", "+@all")
        admin.call("ACL", "SETUSER", "former", "on", ">pw", "~*", "+@all")
        admin.call("ACL", "SETUSER", "default", ">secret")
        destroy_database(bad)
        for node in others:
            node.pause()
        bad.start().wait_listening()
        for command in (["GET", "key"], ["INFO"], ["SHUTDOWN"], ["AUTH", "app", "first"]):
            assert error_of(bad, *command).startswith("LOADING")
        for node in others:
            node.resume()

        app, former, root = (bad.conn() for _ in range(3))
        wait_for("a login", lambda: app.call("AUTH", "app", "first"))
        wait_for("a write", lambda: app.call("SET", "app:key", 1))
        assert error_of(app, "GET", "key").startswith("NOPERM")
        assert error_of(bad, "INFO").startswith("NOAUTH")
        assert former.call("AUTH", "former", "pw") == root.call("AUTH", "secret") == "OK"
        admin.call("ACL", "SETUSER", "app", "resetpass", ">second")
        assert error_of(bad, "AUTH", "app", "first").startswith("WRONGPASS")
        assert bad.call("AUTH", "app", "second") == "OK"
        admin.call("ACL", "DELUSER", "former")
        assert_closed(former)

        # The copy is older than the next user, whose client stays connected.
        bad.kill()
        bad.start("--auto-repair", "yes", env={"HOLDFAST_PAUSE_AT": "heal-received"})
        wait_for("the copy", bad.is_paused)
        admin.call("ACL", "SETUSER", "late", "on", ">pw", "~*", "+@all")
        bad.resume()
        late = bad.conn()
        wait_for("a login", lambda: late.call("AUTH", "late", "pw"))
        wait_healed(bad)
        assert late.call("GET", "app:key") == b"1"
        admin.call("ACL", "DELUSER", "late")
        assert_closed(late)


def test_a_crash_at_each_step_loses_nothing():
    with cluster(3, NO_REPAIR) as c:
        bad = c.followers()[0]
        load = Load(c, writers=2).start()
        try:
            value = outvote_and_wait(c, bad)
            bad.kill()
            for point in ("heal-verdict-saved", "heal-set-aside", "heal-received", "install-after-rename",
                          "install-current-pending"):
                bad.start("--auto-repair", "yes", env={"HOLDFAST_CRASH_AT": point})
                assert bad.wait_end() == -signal.SIGKILL, point
            assert files(bad, "unconfirmed"), "CURRENT names the copy, which must not vote yet (R69)"
            bad.start().wait_ready()
            load.wait_acks(50)
        finally:
            load.stop()
        load.verify()
        c.same_digest()
        assert bad.call("HF.READ", "eventual", "GET", "victim") == value and repairs(bad) == 1


def test_a_node_that_fails_again_and_again_is_reported():
    with cluster(3, ["--auto-repair-limit", "1"]) as c:
        bad = c.followers()[0]
        outvote(c, bad)
        wait_healed(bad)
        destroy_database(bad)
        bad.start()
        wait_for("the reason", lambda: "auto-repair-limit" in bad.http("/readyz")[1])
        assert repairs(bad) == 1 and wait_for("an answer", lambda: bad.call("GET", "victim"))
        bad.call("CONFIG", "SET", "auto-repair-limit", 0)
        wait_healed(bad, 2)
        assert repairs(bad) == 2


def test_one_sound_member_is_enough_and_none_is_not():
    with cluster() as c:
        c.leader().call("SET", "key", "value")
        c.same_digest()
        for node in c.nodes[:2]:
            destroy_database(node)
        os.unlink(c.node(1).state_file())
        for node in c.nodes[:2]:
            node.start()
        for node in c.nodes[:2]:
            wait_healed(node)
            assert node.call("HF.READ", "eventual", "GET", "key") == b"value"
        c.same_digest()

        c.expects_fatal = True
        for node in c.nodes:
            destroy_database(node)
        for node in c.nodes:
            node.start()
        for node in c.nodes:
            assert node.wait_end() == EXIT_FAILED
            assert "no member of the cluster has a usable state" in node.log_text()


def test_a_single_node_stops_and_keeps_its_file():
    with cluster(1) as c:
        node, c.expects_fatal = c.node(1), True
        destroy_database(node)
        before = files(node, "*.db")
        code, text = node.run()
        assert code == EXIT_FAILED and "only member" in text and "holdfast restore" in text, text
        assert "--from-peers" not in text
        assert files(node, "*.db") == before


if __name__ == "__main__":
    run_tests([f for name, f in sorted(globals().items()) if name.startswith("test_") and callable(f)])
