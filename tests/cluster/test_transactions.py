#!/usr/bin/env python3
"""Transactions on real processes: MULTI, EXEC and WATCH through every node, one by one and in one packet, through
changes of the leader and with outcomes that nobody can know.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_transactions.py [part of a test's name ...]"""
import random
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import time

from harness import PATIENCE, Cluster, Conn, ReplyError, Skip, free_ports, run_tests, shared, tool, wait_for
from replies import pipeline
from shards import Sharded, slot_of

ACCOUNTS = 8
OPENING = 100


def transaction(conn, *commands):
    """MULTI, the commands and EXEC in one packet; EXEC's answer."""
    return pipeline(conn, ("MULTI",), *commands, ("EXEC",))[-1]


def until_done(what, attempt):
    """Repeat what certainly did not happen."""
    def run():
        reply = attempt()
        return [reply] if not (isinstance(reply, ReplyError) and str(reply).startswith("NOLEADER")) else None
    return wait_for(what, run)[0]


def is_unknown(reply):
    return isinstance(reply, ReplyError) and str(reply).startswith("UNKNOWN")


# ---- how it looks ------------------------------------------------------------------------------------------

# One list a connection. Not in it is what differs on purpose: an absent key has one version, however it became absent.
DIALOGS = [
    ["MULTI", "MULTI", "SET a 1", "EXEC", "EXEC", "DISCARD"],
    ["MULTI", "WATCH a", "SET a 1", "EXEC"],
    ["MULTI", "WATCH", "EXEC"],
    ["EXEC x", "MULTI", "SET a 1", "EXEC x", "EXEC"],
    ["MULTI x", "DISCARD x", "UNWATCH x", "WATCH"],
    ["MULTI", "DISCARD x", "EXEC"],
    ["MULTI", "nonsense", "SET a", "EXEC", "GET a"],
    ["MULTI", "UNWATCH", "PING", "ECHO x", "SELECT 0", "EXEC"],
    ["MULTI", "SET a 2", "RESET", "EXEC", "GET a"],
    ["MULTI", "SHUTDOWN NOSAVE", "EXEC"],
    ["MULTI", "MULTI x", "EXEC"],
    ["MULTI", "INCR a", "SET b x", "INCR b", "GET b", "SET b y EX 0", "STRLEN b", "EXEC"],
    ["WATCH a", "SET a 5", "MULTI", "EXEC", "MULTI", "GET a", "EXEC"],
    ["WATCH a", "MULTI", "SET a 6", "GET a", "DEL a", "GET a", "EXEC", "GET a"],
    ["WATCH a", "GET a", "APPEND a 1", "MULTI", "NONS", "EXEC"],
    ["WATCH a", "SET a 5", "MULTI", "DISCARD", "MULTI", "GET a", "EXEC"],
    ["WATCH a", "SET a 5", "UNWATCH", "MULTI", "GET a", "EXEC"],
    ["WATCH a", "EXPIRE a 100", "MULTI", "GET a", "EXEC"],
    ["WATCH a a", "MULTI", "GET a", "TTL a", "EXEC", "PERSIST a"],
    ["CLIENT REPLY SKIP", "MULTI", "PING", "EXEC", "PING", "PING"],
    ["MULTI", "AUTH x", "CLIENT KILL ID 99999", "EXEC"],
    ["MULTI", "CLIENT SETNAME me", "SET a 1", "CLIENT GETNAME", "EXEC", "CLIENT GETNAME"],
    ["MULTI", "RESET x", "EXEC"],
    ["MULTI", "MGET a none", "MSET a 1 b 2", "MGET a b", "EXISTS a b none", "EXEC"],
    ["MULTI", "QUIT"],
]


def talk(port, protocol, dialog, in_one_packet):
    """The bytes that come back."""
    with socket.create_connection(("127.0.0.1", port), PATIENCE) as s:
        lines = [f"{line}\r\n".encode() for line in ([f"HELLO {protocol}"] + dialog)]
        reader = s.makefile("rb")

        def answers_until(mark):
            if mark is not None:
                s.sendall(b"ECHO " + mark + b"\r\n")
            got = []
            while not got or got[-1] != (mark + b"\r\n" if mark else b""):
                got.append(reader.readline())
            return b"".join(got)

        s.sendall(lines[0])
        answers_until(b"begin")
        end = b"end" if dialog[-1] != "QUIT" else None
        if in_one_packet:
            s.sendall(b"".join(lines[1:]))
            return answers_until(end)
        out = b""
        for line in lines[1:]:
            s.sendall(line)
            # What is skipped has no line.
            out += reader.readline() if dialog[0] != "CLIENT REPLY SKIP" else b""
        return out + answers_until(end)


def test_answers_are_those_of_redis():
    """The same bytes for the same dialogs, through the leader and through a follower, in RESP2 and RESP3."""
    if shutil.which("redis-server") is None:
        raise Skip("no redis-server here")
    port = free_ports(1)
    with tempfile.TemporaryDirectory() as folder:
        redis = subprocess.Popen(["redis-server", "--port", str(port), "--save", "", "--dir", folder],
                                 stdout=subprocess.DEVNULL)
        try:
            wait_for("redis-server", lambda: Conn(port).call("PING") == "PONG")
            with Cluster(3) as c:
                for node in (c.leader(), c.followers()[0]):
                    for protocol in (2, 3):
                        for in_one_packet in (False, True):
                            Conn(port).call("FLUSHALL")
                            node.call("FLUSHALL")
                            for dialog in DIALOGS:
                                expected = talk(port, protocol, dialog, in_one_packet)
                                got = talk(node.port, protocol, dialog, in_one_packet)
                                assert got == expected, f"{dialog}: {got} where Redis says {expected}"
        finally:
            redis.kill()
            redis.wait()


def breaks_watch(conn, *commands, key="k"):
    replies = pipeline(conn, ("WATCH", key), *commands, ("MULTI",), ("EXEC",))
    assert replies[0] == "OK" and replies[-1] in (None, []), replies
    return replies[-1] is None


def test_watch_sees_a_key_that_came_and_went():
    script = "redis.call('SET', 'k', 1) redis.call('DEL', 'k')"
    with Cluster(3) as c:
        conn = c.followers()[0].conn()
        for end in ("DEL", "k"), ("RENAME", "k", "other"), ("MOVE", "k", 1), ("FLUSHDB",), ("FLUSHALL",):
            assert breaks_watch(conn, ("SET", "k", 1), end), end
        assert breaks_watch(conn, ("RPUSH", "k", 1), ("LPOP", "k"))
        assert breaks_watch(conn, ("EVAL", script, 0))
        assert not breaks_watch(conn, ("EVAL", script + " error('undone')", 0))
        assert not breaks_watch(conn, ("DEL", "k"), ("SELECT", 1), ("SET", "k", 1), ("DEL", "k"), ("SELECT", 0))
        for value in None, "here":
            pipeline(conn, ("SELECT", 1), ("SET", "k", "there"), ("SELECT", 0), *[("SET", "k", value)] * bool(value))
            assert breaks_watch(conn, ("SWAPDB", 0, 1), ("SWAPDB", 0, 1))
            assert not breaks_watch(conn, ("SWAPDB", 1, 2), ("SWAPDB", 1, 2))

        pipeline(conn, ("DEL", "k"), ("WATCH", "k"), ("SET", "k", 1, "PX", 1))
        wait_for("the expiry", lambda: not conn.call("EXISTS", "k"))
        assert transaction(conn) is None
        c.same_digest()


def test_watch_of_an_absent_key_ignores_other_deletions():
    old, new = ([f"{kind}{i}" for i in range(n)] for kind, n in (("old", 40000), ("new", 1000)))
    with Cluster(1) as c:
        conn = c.nodes[0].conn()
        conn.call("MSET", *(word for key in old for word in (key, 1)))
        watchers = [c.nodes[0].conn() for _ in range(50)]
        for i, watcher in enumerate(watchers):
            watcher.call("WATCH", f"absent{i}")
        pipeline(conn, ("DEL", *old), *[("MSET", *(word for key in new for word in (key, 1))), ("DEL", *new)] * 5)
        # Each fails with a probability of 1 in 2,000.
        assert sum(transaction(watcher) is None for watcher in watchers) <= 3


def test_watch_sees_a_field_that_expired():
    with Cluster(1) as c:
        conn = c.nodes[0].conn()
        # Fields that are due earlier delay the removal of the watched one by some entries.
        for backlog in 1, 5000:
            conn.call("HSET", "k", "short", 1, "long", 2)
            conn.call("HSET", "busy", *range(2 * backlog))
            while True:  # until WATCH precedes the expiry
                pipeline(conn, ("UNWATCH",), ("HSET", "k", "short", 1))
                version = conn.call("HF.TXN", "THEN", 2, 5 + backlog, "HPEXPIRE", "busy", 200, "FIELDS", backlog,
                                    *range(0, 2 * backlog, 2), 6, "HPEXPIRE", "k", 200, "FIELDS", 1, "short")[2]
                if pipeline(conn, ("WATCH", "k"), ("HEXISTS", "k", "short"))[1]:
                    break
            wait_for("the expiry", lambda: not conn.call("HEXISTS", "k", "short"))
            assert transaction(conn) is None
            assert conn.call("HF.TXN", "IF", 1, "VERSION", "k", "=", version, "THEN", 0)[0] == 0


def test_watch_of_an_absent_key_survives_restarts_and_copies():
    """The watchers' node stays. The others decide from their files: one from its own, and one from a copy."""
    with Cluster(3, room=1) as c:
        home, restarted = c.followers()
        watchers = {(key, node): home.conn() for key in ("went", "never") for node in ("restarted", "copy")}
        for (key, _), conn in watchers.items():
            conn.call("WATCH", key)
        pipeline(home.conn(), ("SET", "went", 1), ("DEL", "went"))
        c.same_digest()
        assert restarted.stop() == 0
        restarted.start()
        lost = next(node for node in c.nodes if node not in (home, restarted))
        c.settle()
        lost.kill()
        assert tool("repair", "--dir", lost.dir, "--from-peers", "--yes")[0] == 0
        lost.start()
        c.settle()
        for name, node in ("restarted", restarted), ("copy", lost):
            if c.leader() is not node:
                c.leader().call("HF.TRANSFER", node.name)
            c.settle()
            assert transaction(watchers["went", name], ("INCR", "wrong")) is None
            assert transaction(watchers["never", name], ("INCR", name)) == [1]
        c.same_digest()


def test_watch_of_an_absent_key_survives_a_split():
    with Sharded(1, voters=1, room=1) as c:
        watchers = {key: c.nodes[0].conn() for key in ("{a}went", "{a}never", "{a}later")}
        for key, conn in watchers.items():
            conn.call("WATCH", key)
        pipeline(c.nodes[0].conn(), ("SET", "{a}went", 1), ("DEL", "{a}went"))
        c.split(slots=str(slot_of("a")))
        pipeline(c.nodes[0].conn(), ("SET", "{a}later", 1), ("DEL", "{a}later"))
        assert [transaction(conn, ("INCR", "{a}n")) for conn in watchers.values()] == [None, [1], None]


def test_a_transaction_is_one_write():
    """All that it writes has one version; another connection's write to a watched key stops it, through any node."""
    with shared(3) as c:
        for node in c.nodes:
            conn, other = node.conn(), c.nodes[node.number % 3].conn()
            assert transaction(conn, ("SET", "x", 1), ("SET", "y", 2), ("INCRBY", "y", 5)) == ["OK", "OK", 7]
            assert conn.call("HF.GETV", "x")[1] == conn.call("HF.GETV", "y")[1]
            assert conn.call("WATCH", "x", "z") == "OK"
            assert other.call("SET", "z", 1) == "OK"
            assert transaction(conn, ("SET", "x", 2)) is None
            assert conn.call("GET", "x") == b"1"
            assert transaction(conn, ("SET", "x", 2)) == ["OK"], "a failed EXEC has forgotten the keys"
            replies = pipeline(conn, ("WATCH", "x"), ("GET", "x"), ("MULTI",), ("APPEND", "x", 0), ("PING",), ("EXEC",),
                               ("GET", "x"))
            assert replies == ["OK", b"2", "OK", "QUEUED", "QUEUED", [2, "PONG"], b"20"], replies
            other.call("DEL", "z")
            conn.close()
            other.close()
        c.same_digest()


def test_figures():
    with Cluster(3) as c:
        node = c.followers()[0]
        conn = node.conn()
        pipeline(conn, ("WATCH", "x", "y"), ("MULTI",), ("SET", "x", 1), ("SET", "y", 1), ("SET", "z", "z" * 10000))
        line = next(l for l in node.call("CLIENT", "LIST").decode().splitlines() if " watch=2 " in l)
        assert " flags=x " in line and " multi=3 " in line, line
        assert 10000 < int(re.search(r"multi-mem=(\d+)", line)[1]) < 40000, line
        assert conn.call("EXEC") == ["OK", "OK", "OK"]
        line = node.call("CLIENT", "LIST").decode().splitlines()[0]
        assert " flags=N " in line and " multi=-1 watch=0 " in line and " multi-mem=0 " in line, line
        stats = node.info("commandstats")
        for name in ("watch", "multi", "exec"):
            assert stats[f"cmdstat_{name}"].startswith("calls=1,"), stats
        conn.close()


def test_large_transactions():
    """Many commands, large values, and what is too large: refused as a whole, and the node goes on."""
    with shared(3) as c:
        conn = c.followers()[0].conn()
        replies = pipeline(conn, ("MULTI",), *[("INCRBY", f"n{i % 100}", i) for i in range(20000)], ("EXEC",))
        assert set(replies[1:-1]) == {"QUEUED"} and len(replies[-1]) == 20000
        assert replies[-1][-1] == sum(range(99, 20000, 100))
        value, much = "x" * (1 << 20), "x" * (20 << 20)
        reply = transaction(conn, ("SET", "big", value), ("STRLEN", "big"), ("APPEND", "big", "y"))
        assert reply == ["OK", 1 << 20, (1 << 20) + 1], reply
        replies = pipeline(conn, ("MULTI",), *[("SET", "big", much)] * 4, ("GET", "n1"), ("EXEC",), ("STRLEN", "big"))
        assert replies[1:4] == ["QUEUED"] * 3
        assert str(replies[4]).startswith("ERR the transaction is too large"), replies[4]
        assert str(replies[6]).startswith("EXECABORT") and replies[7] == (1 << 20) + 1
        conn.close()
        c.same_digest()


def test_copies_of_a_transaction_are_limited():
    """The string is all zeros but for one byte, so that the copies take no memory here."""
    with shared(3) as c:
        conn = c.nodes[0].conn()
        conn.call("SETRANGE", "k", (512 << 20) - 1, "x")
        first, second = transaction(conn, ("COPY", "k", "a"), ("COPY", "k", "b"))
        assert first == 1 and "not copied" in str(second), (first, second)
        assert conn.call("EXISTS", "a", "b") == 1
        c.same_digest()
        assert conn.call("COPY", "k", "b") == 1
        # If both are in one entry, the client cannot know that the first has used up the allowance.
        pipeline(conn, ("COPY", "k", "c"), ("MULTI",), ("INCR", "n"), ("COPY", "k", "d"), ("EXEC",))
        assert conn.call("EXISTS", "n", "d") != 1
        conn.close()


# ---- changes of the leader ---------------------------------------------------------------------------------

def test_watch_outlives_a_change_of_the_leader():
    """A key that was watched while one node led is judged rightly when another does."""
    with Cluster(3) as c:
        old = c.leader()
        before = {n: n.conn() for n in c.nodes}
        c.nodes[0].call("MSET", "same", 1, "early", 1, "late", 1)
        kept = {(n, key): n.conn() for n in c.nodes for key in ("same", "early", "late", "none")}
        for (n, key), conn in kept.items():
            assert conn.call("WATCH", key) == "OK"
        old.call("SET", "early", 1)     # the same value: another version all the same
        assert old.call("HF.TRANSFER").startswith("OK")
        new = wait_for("another leader", lambda: c.leader() if c.leader() is not old else None)
        new.call("SET", "late", 1)
        for (n, key), conn in kept.items():
            reply = until_done("EXEC", lambda conn=conn: transaction(conn, ("GET", key)))
            expected = {"same": [b"1"], "early": None, "late": None, "none": [None]}[key]
            assert reply == expected, f"{key} watched through node {n.number}: {reply}"
            conn.close()
        for conn in before.values():
            conn.close()


def test_watch_outlives_the_death_of_the_leader():
    with Cluster(3) as c:
        for round_ in range(3):
            old = c.leader()
            followers = c.followers()
            followers[0].call("MSET", "same", round_, "early", round_, "late", round_)
            kept = {(n, key): n.conn() for n in followers for key in ("same", "early", "late")}
            for (n, key), conn in kept.items():
                assert conn.call("WATCH", key) == "OK"
            old.call("SET", "early", round_)
            old.kill()
            c.leader().call("SET", "late", round_)
            for (n, key), conn in kept.items():
                reply = until_done("EXEC", lambda conn=conn: transaction(conn, ("INCR", f"done:{key}")))
                assert reply == ([round_ + 1] if key == "same" and n is followers[0] else
                                 [round_ + 1 + followers.index(n)] if key == "same" else None), (key, reply)
                conn.close()
            # The second follower's transaction counted as well.
            c.leader().call("SET", "done:same", round_ + 1)
            old.start()
            old.wait_ready()
        c.same_digest()


class Bank:
    """Transfers by many connections through every node; the total never changes, whatever is killed."""

    def __init__(self, cluster, workers=12):
        self.cluster, self.problems = cluster, []
        self.stopping = threading.Event()
        self.lock = threading.Lock()
        self.done = self.lost = self.unknown = self.audits = 0
        cluster.leader().call("MSET", *[word for i in range(ACCOUNTS) for word in (f"acct:{i}", OPENING)])
        self.threads = [threading.Thread(target=self.run, args=(i,), daemon=True) for i in range(workers)]
        for t in self.threads:
            t.start()

    def run(self, number):
        rng, conn = random.Random(number), None
        work = (self.audit, self.audit_outside, self.watched, self.watched_in_one_packet, self.unwatched)[number % 5]
        while not self.stopping.is_set():
            try:
                if conn is None:
                    conn = rng.choice(self.cluster.nodes).conn(timeout=10)
                work(conn, rng)
            except ReplyError as e:
                if str(e).startswith("UNKNOWN"):
                    self.count("unknown")
                elif not str(e).startswith(("NOLEADER", "EXECABORT", "OVERLOADED")):
                    self.problems.append(str(e))
                    return
                conn.close()    # a clean one: it may be in MULTI
                conn = None
            except (OSError, ConnectionError):
                self.count("unknown")
                if conn is not None:
                    conn.close()
                conn = None
                time.sleep(0.01)
            except Exception as e:  # noqa: BLE001 - whatever it is, the test fails with it
                self.problems.append(repr(e))
                return

    def count(self, what):
        with self.lock:
            setattr(self, what, getattr(self, what) + 1)

    def end(self, reply):
        if isinstance(reply, ReplyError):
            raise reply
        self.count("lost" if reply is None else "done")

    def watched(self, conn, rng):
        a, b = rng.sample(range(ACCOUNTS), 2)
        conn.call("WATCH", f"acct:{a}", f"acct:{b}")
        has, other = int(conn.call("GET", f"acct:{a}")), int(conn.call("GET", f"acct:{b}"))
        if has <= 0:
            conn.call("UNWATCH")
            return
        n = rng.randrange(has) + 1
        conn.call("MULTI")
        conn.call("SET", f"acct:{a}", has - n)
        conn.call("SET", f"acct:{b}", other + n)
        self.end(conn.call("EXEC"))

    def watched_in_one_packet(self, conn, rng):
        a, b = rng.sample(range(ACCOUNTS), 2)
        conn.call("HF.CONSISTENCY", *rng.choice([["linearizable"], ["session"], ["bounded", 1000], ["eventual"]]))
        watched, has, other = pipeline(conn, ("WATCH", f"acct:{a}", f"acct:{b}"), ("GET", f"acct:{a}"),
                                       ("GET", f"acct:{b}"))
        for reply in (watched, has, other):
            if isinstance(reply, ReplyError):
                raise reply
        if int(has) <= 0:
            conn.call("UNWATCH")
            return
        self.end(transaction(conn, ("SET", f"acct:{a}", int(has) - 1), ("SET", f"acct:{b}", int(other) + 1)))

    def unwatched(self, conn, rng):
        a, b = rng.sample(range(ACCOUNTS), 2)
        reply = transaction(conn, ("DECRBY", f"acct:{a}", 3), ("PING",), ("INCRBY", f"acct:{b}", 3))
        self.end(reply)
        assert reply[1] == "PONG"

    def check(self, values):
        total = sum(int(v) for v in values)
        assert total == ACCOUNTS * OPENING, f"the total is {total}: {values}"
        self.count("audits")

    def audit(self, conn, rng):
        reply = transaction(conn, *[("GET", f"acct:{i}") for i in rng.sample(range(ACCOUNTS), ACCOUNTS)])
        if isinstance(reply, ReplyError):
            raise reply
        self.check(reply)

    def audit_outside(self, conn, rng):
        level = rng.choice([["linearizable"], ["session"], ["bounded", 1000], ["eventual"]])
        self.check(conn.call("HF.READ", *level, "MGET", *[f"acct:{i}" for i in range(ACCOUNTS)]))

    def wait_done(self, n):
        target, audits = self.done + n, self.audits + n // 10

        def is_reached():
            assert not self.problems, self.problems[0]
            return self.done >= target and self.audits >= audits
        wait_for(f"{n} more transfers", is_reached, PATIENCE * 3)

    def stop(self):
        self.stopping.set()
        for t in self.threads:
            t.join(PATIENCE)
            assert not t.is_alive(), "a connection hangs"
        assert not self.problems, self.problems[0]
        assert self.lost > 0, "no two transfers ever met"


def test_bank_while_leaders_die():
    with Cluster(3) as c:
        bank = Bank(c)
        bank.wait_done(300)
        for _ in range(4):
            leader = c.leader()
            leader.kill()
            bank.wait_done(200)
            leader.start()
            bank.wait_done(100)
        bank.stop()
        print(f"     {bank.done} transfers, {bank.lost} lost to others, {bank.unknown} unknown, {bank.audits} audits")
        for n in c.nodes:
            n.wait_ready()
            bank.check(n.call("MGET", *[f"acct:{i}" for i in range(ACCOUNTS)]))
        c.same_digest()


def test_bank_while_leaders_are_stopped_and_move():
    with Cluster(3) as c:
        bank = Bank(c)
        bank.wait_done(200)
        for i in range(4):
            leader = c.leader()
            if i % 2 == 0:
                leader.pause()
                bank.wait_done(100)
                leader.resume()
            else:
                leader.call("HF.TRANSFER")
            bank.wait_done(200)
        bank.stop()
        c.same_digest()


def optimistic_increments(level, n_each):
    """Each successful EXEC added one: none is lost, whatever level the value was read at."""
    with Cluster(3) as c:
        c.leader().call("SET", "counter", 0)
        problems, won = [], []

        def run(number):
            conn, done = c.nodes[number % 3].conn(), 0
            try:
                conn.call("HF.CONSISTENCY", *level)
                while done < n_each:
                    watched, value = pipeline(conn, ("WATCH", "counter"), ("GET", "counter"))
                    assert watched == "OK", watched
                    reply = transaction(conn, ("SET", "counter", int(value) + 1))
                    assert reply in (None, ["OK"]), reply
                    done += reply is not None
                won.append(done)
            except Exception as e:  # noqa: BLE001 - whatever it is, the test fails with it
                problems.append(f"connection {number}: {e!r}")
            conn.close()

        threads = [threading.Thread(target=run, args=(i,), daemon=True) for i in range(6)]
        for t in threads:
            t.start()
        for t in threads:
            t.join(PATIENCE * 3)
            assert not t.is_alive(), "a connection hangs"
        assert not problems, problems[0]
        assert int(c.leader().call("GET", "counter")) == sum(won) == 6 * n_each


def test_no_increment_is_lost_with_eventual_reads():
    optimistic_increments(["eventual"], 25)


def test_no_increment_is_lost_with_bounded_reads():
    optimistic_increments(["bounded", 10000], 25)


def test_no_increment_is_lost_with_linearizable_reads():
    optimistic_increments(["linearizable"], 25)


# ---- outcomes that nobody knows ----------------------------------------------------------------------------

def both_or_none(c, keys, reply):
    """After an unknown outcome the transaction is there as a whole or not at all; on all nodes the same."""
    assert is_unknown(reply), reply
    values = c.leader().call("MGET", *keys)
    assert values in ([b"1", b"1"], [None, None]), values
    c.same_digest()
    return values[0] is not None


def test_exec_at_a_leader_that_lost_its_followers():
    with Cluster(3) as c:
        leader, followers = c.leader(), c.followers()
        conn = leader.conn(timeout=PATIENCE * 2)
        assert conn.call("WATCH", "a") == "OK"
        for n in followers:
            n.pause()
        conn.raw(b"".join(Conn.encode(*w) for w in [("MULTI",), ("CLIENT", "SETNAME", "never"), ("INCR", "a"),
                                                    ("INCR", "b"), ("EXEC",), ("PING",)]))
        for expected in ("OK", "QUEUED", "QUEUED", "QUEUED"):
            assert conn.read() == expected
        reply = conn.read()
        assert conn.read() == "PONG"
        assert conn.call("CLIENT", "GETNAME") is None, "a LOCAL command ran though the outcome is unknown"
        for n in followers:
            n.resume()
        happened = both_or_none(c, ["a", "b"], reply)
        # The keys are forgotten, and the connection goes on as a client expects.
        reply = until_done("EXEC", lambda: transaction(conn, ("INCR", "a"), ("INCR", "b")))
        assert reply == ([2, 2] if happened else [1, 1]), reply
        conn.close()


def test_exec_through_a_follower_whose_leader_stops():
    with Cluster(3) as c:
        leader, follower = c.leader(), c.followers()[0]
        conn = follower.conn(timeout=PATIENCE * 2)
        assert conn.call("SET", "warm", 1) == "OK"
        leader.pause()
        reply = transaction(conn, ("INCR", "a"), ("INCR", "b"))
        if is_unknown(reply):
            leader.resume()
            both_or_none(c, ["a", "b"], reply)
        else:
            assert reply == [1, 1] or str(reply).startswith("NOLEADER"), reply
            leader.resume()
        conn.close()
        c.same_digest()


def test_a_watch_that_found_no_leader_guards_nothing():
    """WATCH, MULTI and EXEC in one packet while there is no leader: the transaction must not run unguarded later."""
    with Cluster(3, extra=["--no-leader-timeout", "300"]) as c:
        followers = c.followers()
        leader = c.leader()
        conn = followers[0].conn()
        followers[1].kill()
        leader.kill()
        replies = pipeline(conn, ("WATCH", "k"), ("MULTI",), ("SET", "k", 1), ("EXEC",))
        assert str(replies[0]).startswith("NOLEADER"), replies
        assert replies[1:3] == ["OK", "QUEUED"] and str(replies[3]).startswith("EXECABORT"), replies
        leader.start()
        until_done("SET", lambda: pipeline(conn, ("SET", "other", 1))[0])
        assert wait_for("a leader", lambda: [conn.call("GET", "k")]) == [None]
        conn.close()


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
