#!/usr/bin/env python3
"""Consumer groups of streams: the work for a job does not grow with the idle consumers, nor that of a command with the
entries that it does not concern.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_stream_groups.py [part of a test's name ...]"""
import os
import random
import select

from harness import HOLDFASTD, PATIENCE, Cluster, ReplyError, run_tests, shared, wait_for
from real_redis import redis_8
from releases import finalize, old_server
from replies import checked_pipeline, outcomes, pipeline

HOUR_MS = 3600000
ADD = "for i = ARGV[1], ARGV[2] do redis.call('XADD', KEYS[1], i .. '-1', 'n', i) end"
RESTORE = ("EVAL", "redis.call('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[1]), 'REPLACE')", 2, "s", "t")


def call(conn, line):
    return conn.call(*line.split())


def spent(node, action):
    """The commands that the action puts into the log, and its steps there and in reads."""
    names = ("propose_commands_total", "work_steps_total")
    before = [node.counter(name) for name in names]
    action()
    return [node.counter(name) - n for name, n in zip(names, before)]


# ---- waiting -------------------------------------------------------------------------------------------------

class Crowd:
    """Blocked consumers, spread over the nodes."""

    def __init__(self, c):
        self.c, self.lines = c, {}

    def settle(self):
        leader = self.c.leader()
        wait_for("all to wait", lambda: leader.counter("dispatch_waiting") == len(self.lines), every=0.002)
        leader.call("SET", "barrier", 1)

    def join(self, n, options="COUNT 1", group="g", keys="s", nodes=None):
        nodes, joined = nodes or self.c.nodes, []
        for i in range(n):
            name, conn = f"c{len(self.lines)}", nodes[i % len(nodes)].conn()
            pipeline(conn, *(("XGROUP", "CREATECONSUMER", key, group, name) for key in keys.split()))
            self.lines[conn] = f"XREADGROUP GROUP {group} {name} {options} BLOCK 0 STREAMS {keys}" + " >" * len(
                keys.split())
            conn.send(*self.lines[conn].split())
            joined.append(conn)
        self.settle()
        return joined

    def replies(self, n, returns=False):
        """The next n replies by their connections."""
        got = {}
        while len(got) < n:
            waiting = {conn.sock: conn for conn in self.lines if conn not in got}
            ready = select.select(list(waiting), [], [], PATIENCE)[0]
            assert ready, f"only {len(got)} of {n} consumers were served"
            got[waiting[ready[0]]] = waiting[ready[0]].read()
        for conn in got:
            if returns:
                conn.send(*self.lines[conn].split())
            else:
                del self.lines[conn]
        self.settle()
        return got


def ids_of(replies):
    return sorted((key, entry[0]) for reply in replies.values() for key, entries in reply for entry in entries)


def test_a_job_costs_the_same_with_any_number_of_idle_consumers():
    def cost(c, crowd, groups, is_claimed):
        conn = c.leader().conn()

        def jobs():
            for _ in range(10):
                entry = call(conn, "XADD s * n 1")
                assert ids_of(crowd.replies(len(groups), returns=True)) == [(b"s", entry)] * len(groups)
                if is_claimed:
                    conn.call("XCLAIM", "s", "g", "lost", 0, entry, "IDLE", HOUR_MS - 20)
                    assert ids_of(crowd.replies(1, returns=True)) == [(b"s", entry)]
                pipeline(conn, *(("XACK", "s", group, entry) for group in groups))
        return spent(c.leader(), jobs)

    for options, groups in (("COUNT 1", "gh"), ("NOACK", "g"), (f"COUNT 5 CLAIM {HOUR_MS}", "g")):
        with shared(3) as c:
            crowd, costs = Crowd(c), []
            for group in groups:
                c.leader().call("XGROUP", "CREATE", "s", group, "$", "MKSTREAM")
            for n in 2, 38:
                for group in groups:
                    crowd.join(n, options, group)
                costs.append(cost(c, crowd, groups, "CLAIM" in options))
            assert all(many < 1.5 * few for few, many in zip(*costs)), (options, costs)


def test_no_consumer_sleeps_beside_an_entry():
    three = [(b"s", b"%d-1" % i) for i in (1, 2, 3)]
    fill = [("XADD", "t", f"{i}-1", "n", i) for i in (1, 2, 3)]
    add = ("EVAL", ADD, 1, "s", 1, 3)
    for commands in ([add], [add, ("XGROUP", "SETID", "s", "g", "$"), ("XGROUP", "SETID", "s", "g", 0)],
                     [*fill, ("XGROUP", "CREATE", "t", "g", 0), ("RENAME", "t", "s")]):
        with shared(3) as c:
            conn, crowd = c.leader().conn(), Crowd(c)
            call(conn, "XGROUP CREATE s g $ MKSTREAM")
            crowd.join(5)
            pipeline(conn, ("MULTI",), *commands, ("EXEC",))
            assert ids_of(crowd.replies(3)) == three
    with shared(3) as c:  # the first in line takes from another stream too, or fails
        conn, crowd = c.leader().conn(), Crowd(c)
        pipeline(conn, *(("XGROUP", "CREATE", key, "g", "$", "MKSTREAM") for key in "stu"))
        failing, both = crowd.join(1, keys="s u") + crowd.join(1, keys="t s")
        crowd.join(3)
        crowd.join(3, keys="t")
        pipeline(conn, ("MULTI",), add, *fill, ("DEL", "u"), ("EXEC",))
        got = crowd.replies(6)
        assert str(got.pop(failing)).startswith("NOGROUP") and both in got
        assert ids_of(got) == three + [(b"t", entry) for _, entry in three]


def test_a_claim_reaches_whoever_may_have_it():
    with shared(3) as c:
        conn, crowd = c.leader().conn(), Crowd(c)
        call(conn, "XGROUP CREATE s g $ MKSTREAM")
        crowd.join(2)
        crowd.join(2, f"COUNT 1 CLAIM {2 * HOUR_MS}")
        eager = crowd.join(2, f"COUNT 1 CLAIM {HOUR_MS}")
        # The second of them must take over the timer from the first.
        pipeline(conn, ("MULTI",), ("EVAL", ADD, 1, "s", 1, 2), "XREADGROUP GROUP g lost STREAMS s >".split(),
                 *(("XCLAIM", "s", "g", "lost", 0, f"{i}-1", "IDLE", HOUR_MS - 150 * i) for i in (1, 2)), ("EXEC",))
        assert set(crowd.replies(2)) == set(eager)
        call(conn, "XNACK s g FAIL IDS 2 1-1 2-1")
        assert ids_of(crowd.replies(2)) == [(b"s", b"1-1"), (b"s", b"2-1")]


def test_all_learn_that_their_group_is_gone():
    with shared(3) as c:
        conn, crowd = c.leader().conn(), Crowd(c)
        pipeline(conn, *(("XGROUP", "CREATE", "s", group, "$", "MKSTREAM") for group in "gh"))
        for line, clients in (("XGROUP DESTROY s g", crowd.join(9)), ("DEL s", crowd.join(9, "CLAIM 9999", "h"))):
            call(conn, line)
            got = crowd.replies(9)
            assert set(got) == set(clients) and all(str(reply).startswith("NOGROUP") for reply in got.values())


def test_each_entry_is_delivered_once_through_a_failover():
    with Cluster(3) as c:
        old, crowd = c.leader(), Crowd(c)
        survivor = c.followers()[0].conn()
        call(survivor, "XGROUP CREATE s g $ MKSTREAM")
        crowd.join(40, nodes=c.followers())
        survivor.send("EVAL", ADD, 1, "s", 1, 10)
        old.kill()
        if isinstance(survivor.read(), ReplyError) and call(survivor, "XLEN s") == 0:
            survivor.call("EVAL", ADD, 1, "s", 1, 10)
        assert ids_of(crowd.replies(10)) == sorted((b"s", b"%d-1" % i) for i in range(1, 11))
        commands, _ = spent(c.leader(), lambda: (call(survivor, "XADD s * n 1"), crowd.replies(1)))
        assert commands < 15, commands
        assert call(survivor, "XPENDING s g")[0] == 11


# ---- indexes and trimming ------------------------------------------------------------------------------------

def fill_group(conn, key, n):
    """The first 10 entries are acknowledged, `slow` has all but the last 20, and `last` has 10 of those."""
    conn.call("EVAL", ADD, 1, key, 1, n)
    call(conn, f"XGROUP CREATE {key} g 0")
    call(conn, f"XREADGROUP GROUP g slow COUNT {n - 20} STREAMS {key} >")
    call(conn, f"XREADGROUP GROUP g last COUNT 10 STREAMS {key} >")
    conn.call("XACK", key, "g", *(f"{i}-1" for i in range(1, 11)))


SEARCHES = ("XPENDING {} g - + 20 last", "XREADGROUP GROUP g last STREAMS {} 0",
            f"XREADGROUP GROUP g new COUNT 1 CLAIM {HOUR_MS} STREAMS {{}} >",
            "XREADGROUP GROUP g new COUNT 1 CLAIM 0 STREAMS {} >")
CHANGES = ("XADD {} MAXLEN ~ 100 LIMIT 1 ACKED * n 1", "XTRIM {} MAXLEN ~ 100 LIMIT 2 ACKED",
           "XDELEX {} ACKED IDS 2 5-1 50-1", "XACKDEL {} g ACKED IDS 1 60-1", "XGROUP DELCONSUMER {} g last",
           "XTRIM {} MINID 30 DELREF", "XINFO GROUPS {}")


def steps_of(node, key, lines):
    conn = node.conn()
    return [spent(node, lambda line=line: call(conn, line.format(key)))[1] for line in lines]


def test_commands_do_not_read_what_they_do_not_concern():
    with shared(1) as c:
        node, costs = c.nodes[0], []
        conn = node.conn()
        for key, n in ("a", 500), ("b", 8000):
            fill_group(conn, key, n)
            pipeline(conn, *(("XGROUP", "CREATECONSUMER", key, "g", i) for i in range(n // 10)))
            steps_of(node, key, SEARCHES)
            conn.call("COPY", key, key.upper())
            costs.append(steps_of(node, key.upper(), SEARCHES + CHANGES))
        assert all(0 < many < 1.5 * few for few, many in zip(*costs)), costs
        # The slowest group limits the search.
        call(conn, "XGROUP CREATE b late 0")
        assert steps_of(node, "b", ["XTRIM {} MAXLEN 0 ACKED"])[0] < 2000


def random_line(rng, top):
    group, who, count = rng.choice("gh"), rng.choice(("ann", "an", "bob")), rng.choice((1, 3, 50, 300))
    start = rng.randrange(top + 1)
    ids = [f"{i}-1" for i in range(start + 1, start + 1 + count, rng.choice((1, 1, 3)))]
    listed, refs = f"IDS {len(ids)} {' '.join(ids)}", rng.choice(("KEEPREF", "DELREF", "ACKED", "ACKED"))
    rare = (f"XGROUP DELCONSUMER s {group} {who}", f"XGROUP SETID s {group} {start}", f"XTRIM s MINID {start} {refs}",
            f"XGROUP DESTROY s {group}", f"XTRIM s MAXLEN {count + 500} {refs}", f"XDELEX s DELREF {listed}")
    return rng.choice((*[f"XREADGROUP GROUP {group} {who} COUNT {count} STREAMS s >"] * 3, rng.choice(rare),
                       f"XGROUP CREATE s {group} 0", f"XREADGROUP GROUP {group} {who} COUNT {count} STREAMS s {start}",
                       f"XACK s {group} {' '.join(ids)}", f"XCLAIM s {group} {who} 0 {' '.join(ids)} FORCE JUSTID",
                       f"XAUTOCLAIM s {group} {who} 0 {start} COUNT {count}", f"XNACK s {group} FAIL {listed}",
                       f"XDEL s {ids[0]}", f"XPENDING s {group} {start} + {count} {who}", f"XPENDING s {group}",
                       f"XTRIM s MAXLEN {max(top - start, 600)} ACKED", "XRANGE s - + COUNT 30", "XLEN s"))


def random_commands(n):
    rng, top = random.Random(int(os.environ.get("SEED", "1"))), 0
    for i in range(n):
        if i % 50 == 0:
            yield ("EVAL", ADD, 1, "s", top + 1, top + 300)
            top += 300
        yield random_line(rng, top).split()


def without_idle(words, reply):
    is_list = words[0] == "XPENDING" and len(words) > 3 and isinstance(reply, list)
    return [(entry, who, count) for entry, who, _, count in reply] if is_list else reply


def test_long_lists_of_pending_entries_are_those_of_redis():
    """XNACK needs Redis 8.8."""
    with redis_8("NEWEST_REDIS") as redis, shared(1) as c:
        conn = c.nodes[0].conn()
        for words in random_commands(1000):
            ours, theirs = (without_idle(words, outcomes(server, words)[0]) for server in (conn, redis))
            assert ours == theirs, (words[:8], ours, theirs)


def test_the_indexes_agree_with_the_pending_entries():
    """A restored stream has no indexes at first."""
    with shared(3) as c:
        conn, rng = c.leader().conn(), random.Random(2)
        for i, words in enumerate(random_commands(600)):
            outcomes(conn, words)
            if i % 10 != 9:
                continue
            group, count, idle_ms = rng.choice("gh"), rng.choice((1, 20, 400)), rng.choice((0, 0, HOUR_MS))
            lines = [f"XPENDING {{}} {group} - + 9999 {who}" for who in ("ann", "an", "bob")]
            lines += [f"XREADGROUP GROUP {group} bob COUNT {count} CLAIM {idle_ms} STREAMS {{}} >"] * 2
            lines += [f"XPENDING {{}} {group} - + 9999"]
            both = [line.format(key).split() for line in lines for key in "st"]
            replies = pipeline(conn, ("MULTI",), RESTORE, *both, ("EXEC",))[-1][1:]
            for line, indexed, plain in zip(lines, replies[::2], replies[1::2]):
                if isinstance(indexed, ReplyError) or indexed is None:
                    assert type(plain) is type(indexed), line
                elif line.startswith("XPENDING"):
                    assert without_idle(line.split(), indexed) == without_idle(line.split(), plain), line
                else:
                    assert [entry[0] for entry in indexed[0][1]] == [entry[0] for entry in plain[0][1]], line
        size = conn.call("MEMORY", "USAGE", "s")
        conn.call(*RESTORE)
        outcomes(conn, *(("XGROUP", "DESTROY", key, group) for key in "st" for group in "gh"))
        assert size > conn.call("MEMORY", "USAGE", "s") == conn.call("MEMORY", "USAGE", "t")
        c.same_digest()


def test_streams_of_the_last_release_keep_their_steps_and_then_gain_indexes():
    def steps(node, key):
        fill_group(node.conn(), key, 3000)
        more = ("XREADGROUP GROUP g new COUNT 3 STREAMS {} >", "XACK {} g 70-1 7-1", "XCLAIM {} g new 0 80-1 8-1 FORCE",
                "XAUTOCLAIM {} g other 0 0 COUNT 9", "XNACK {} g FAIL IDS 1 90-1", "XPENDING {} g",
                "XINFO CONSUMERS {} g", "XINFO STREAM {}", "XINFO STREAM {} FULL")
        conn = node.conn()
        # The write puts a read into the log. Otherwise the read would restart, and count twice, if it is delayed.
        return [spent(node, lambda line=line: checked_pipeline(conn, [
            ("MULTI",), ("SET", "k", "v"), ("DEL", "k"), line.format(key).split(), ("EXEC",)]))[1]
            for line in SEARCHES + CHANGES + more]

    def own_steps(node, keys):
        """The counter includes the node's periodic reads, which can only add to it."""
        return list(map(min, *(steps(node, key) for key in keys)))

    with Cluster(1, binary=old_server()) as c:
        node = c.nodes[0]
        old = own_steps(node, "abc")
        assert node.stop() == 0
        node.binary = HOLDFASTD
        node.start()
        c.settle()
        new = own_steps(node, "def")
        assert new == old, (new, old)
        finalize(c.nodes)
        first, second = steps_of(node, "a", SEARCHES), steps_of(node, "a", SEARCHES)
        assert first[0] > 10000 and max(second) < 4000, (first, second)


if __name__ == "__main__":
    run_tests([test_a_job_costs_the_same_with_any_number_of_idle_consumers, test_no_consumer_sleeps_beside_an_entry,
               test_a_claim_reaches_whoever_may_have_it, test_all_learn_that_their_group_is_gone,
               test_each_entry_is_delivered_once_through_a_failover,
               test_commands_do_not_read_what_they_do_not_concern, test_the_indexes_agree_with_the_pending_entries,
               test_long_lists_of_pending_entries_are_those_of_redis,
               test_streams_of_the_last_release_keep_their_steps_and_then_gain_indexes])
