#!/usr/bin/env python3
"""Answers that take long: they are of one moment, whatever is written meanwhile, in the order of their pipeline, and
they let others use the state.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_long.py [part of a test's name ...]"""
import contextlib
import os
import threading

import tenants
from harness import Cluster, Conn, ReplyError, run_tests, wait_for
from replies import error_of

MEMBERS = int(os.environ.get("HF_TEST_MEMBERS", "60000"))  # a multiple of AT_ONCE
AT_ONCE = 5000
ROUNDS = 3
STEPS_MIN = 5000000


def fill(node):
    conn = node.conn()
    for i in range(0, MEMBERS, AT_ONCE):
        names = range(i, i + AT_ONCE)
        assert conn.call("SADD", "a", *names) == AT_ONCE
        assert conn.call("MSET", *[word for n in names for word in (f"key:{n}", "v")]) == "OK"
    conn.close()


class Mover:
    """Moves members and renames keys until the end: how many there are never changes. counts: how often."""

    def __init__(self, node):
        self.node, self.n, self.error, self.stopping = node, 0, None, threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        wait_for("the first moves", lambda: self.n > 10)
        return self

    def __exit__(self, *exc):
        self.stopping.set()
        self.thread.join()
        assert self.error is None, self.error

    def run(self):
        try:
            conn = self.node.conn()
            while not self.stopping.is_set():
                i = self.n * 7919 % MEMBERS
                there, back = ("a", "b") if self.n // MEMBERS % 2 == 0 else ("b", "a")
                assert conn.call("SMOVE", there, back, i) == 1
                assert conn.call("RENAME", f"key:{i}", f"other:{i}") == "OK"
                assert conn.call("RENAME", f"other:{i}", f"key:{i}") == "OK"
                self.n += 1
            conn.close()
        except Exception as e:  # pylint: disable=broad-except
            self.error = e


def test_long_answers_are_of_one_moment():
    with Cluster(3) as c:
        leader, follower = c.leader(), c.followers()[0]
        fill(leader)
        with Mover(leader) as mover:
            for node in (leader, follower):
                before, moved = node.counter("state_long_reads_total"), mover.n
                conn = node.conn()
                for _ in range(ROUNDS):
                    union = conn.call("SUNION", "a", "b")
                    assert len(union) == len(set(union)) == MEMBERS, len(union)
                    keys = conn.call("KEYS", "*")
                    assert len(keys) == len(set(keys)) == MEMBERS + 2, len(keys)
                conn.close()
                assert node.counter("state_long_reads_total") > before, "no answer took long"
                assert mover.n > moved, "nothing was written meanwhile"


def test_a_pipeline_sees_time_go_forwards():
    with Cluster(1) as c:
        node = c.node(1)
        fill(node)
        with Mover(node):
            stopping = threading.Event()

            def count():
                conn = node.conn()
                while not stopping.is_set():
                    conn.call("INCR", "counter")
                conn.close()

            counting = threading.Thread(target=count)
            counting.start()
            try:
                conn = node.conn()
                words = (("GET", "counter"), ("SUNION", "a", "b"), ("GET", "counter"), ("KEYS", "key:1*"),
                         ("GET", "counter"), ("SET", "mine", "v"), ("KEYS", "mine"), ("DEL", "mine"), ("KEYS", "mine"))
                for _ in range(20):
                    conn.sock.sendall(b"".join(Conn.encode(*w) for w in words))
                    answers = [conn.read() for _ in words]
                    seen = [int(answers[i] or 0) for i in (0, 2, 4)]
                    assert seen == sorted(seen), seen
                    assert answers[6] == [b"mine"] and answers[8] == [], answers[5:]
                conn.close()
            finally:
                stopping.set()
                counting.join()


def test_a_long_read_elsewhere_leaves_writes_in_their_database():
    with Cluster(3) as c:
        leader = c.leader()
        conn = leader.conn()
        assert conn.call("SELECT", 3) == "OK"
        for i in range(0, MEMBERS, AT_ONCE):
            assert conn.call("RPUSH", "list", *range(i, i + AT_ONCE)) == i + AT_ONCE
            assert conn.call("ZADD", "board", *[n for n in range(i, i + AT_ONCE) for _ in "sm"]) == AT_ONCE
        stopping, n = threading.Event(), [0]

        def write():
            other = leader.conn()
            while not stopping.is_set():
                assert other.call("SET", f"key:{n[0]}", "v") == "OK"
                n[0] += 1
            other.close()

        writing = threading.Thread(target=write)
        writing.start()
        try:
            for _ in range(ROUNDS):
                assert len(conn.call("SORT", "list", "ALPHA")) == MEMBERS
                assert len(conn.call("ZUNION", 1, "board")) == MEMBERS
                assert len(conn.call("DUMP", "list")) > MEMBERS
        finally:
            stopping.set()
            writing.join()
        assert leader.counter("state_long_reads_total") > 0, "no answer took long"
        assert conn.call("DBSIZE") == 2
        assert leader.call("DBSIZE") == n[0]
        c.same_digest()
        conn.close()


@contextlib.contextmanager
def repeating(conn, *words):
    stopping = threading.Event()

    def repeat():
        while not stopping.is_set():
            conn.call(*words)

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()


def test_only_work_without_a_pause_has_the_limit_of_steps():
    with Cluster(1) as c:
        node = c.node(1)
        tenants.create(node, "slow", "MAX-STEPS", STEPS_MIN)
        tenants.create(node, "other")
        conn = tenants.login(node, "slow")
        keys = [f"key:{i}" for i in range(400)] * 1000
        conn.call("SET", keys[0], 0)
        for i in range(0, 200000, AT_ONCE):
            conn.call("RPUSH", "list", *range(i, i + AT_ONCE))

        def read(*words):
            before = node.counter("work_steps_total")
            reply = conn.call(*words)
            steps = node.counter("work_steps_total") - before
            assert steps > STEPS_MIN, steps
            return reply

        with repeating(tenants.login(node, "other"), "INCR", keys[0]), \
                repeating(tenants.login(node, "slow"), "INCR", "unrelated"):
            assert read("EXISTS", *keys) == 1000
            assert read("SORT_RO", "list", "LIMIT", 7, 1) == [b"7"]
        assert node.counter("state_long_read_restarts_total") == 0
        assert node.counter("work_refusals_total") == 0

        # With GET, it keeps the store while it sorts.
        assert "max-steps" in str(error_of(conn, "SORT_RO", "list", "LIMIT", 7, 1, "GET", "#"))
        assert node.counter("work_refusals_total") == 1

        # It is refused once the writes have restarted it too often.
        def is_refused():
            try:
                assert conn.call("EXISTS", *keys) == 1000
            except ReplyError as e:
                assert f"max-steps allows ({STEPS_MIN})" in str(e), e
                return True
            return False

        with repeating(tenants.login(node, "slow"), "INCR", keys[0]):
            wait_for("a refusal", is_refused)
        assert not is_refused()


def test_a_node_that_stops_does_not_wait_for_them():
    with Cluster(1) as c:
        node = c.node(1)
        fill(node)
        conns = [node.conn() for _ in range(10)]
        for conn in conns:
            conn.sock.sendall(Conn.encode("KEYS", "*") * 20)
        wait_for("a long answer", lambda: node.counter("state_long_reads_total") > 0)
        assert node.stop() == 0
        for conn in conns:
            conn.close()
        node.start().wait_ready()
        assert node.call("DBSIZE") == MEMBERS + 1


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
