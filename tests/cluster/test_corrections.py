#!/usr/bin/env python3
"""Results that follow Redis. Those of feature level 9 stay those of the last release during the hold.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_corrections.py [part of a test's name ...]"""
from commands_dump import seal
from harness import HOLDFASTD, Cluster, run_tests, wait_for
from releases import old_server
from replies import outcomes

BIG = b"100000000000000000"
# The order of a set depends on the cluster's random seed. With this many members it is never sorted by chance.
MEMBERS = [b"b", b"a", *(b"%d" % n for n in range(50))]
SETUP = ("FLUSHALL", "ZADD big 1e17 m", "ZADD z -1 a 0 b 1 c 1 d 2 e", "SADD s " + b" ".join(MEMBERS).decode(),
         "ZADD edges -4611686018427387904 a 1700000000123456789 b 4611686018427387904 c 4611686018427388928 d 5e18 e")
# A command, in which _ is an empty argument, and the reply of Redis 8.
CASES = (
    ("ZSCORE big m", BIG), ("ZMSCORE big m", [BIG]), ("ZRANGE big 0 0 WITHSCORES", [b"m", BIG]),
    ("ZINCRBY big 1 m", BIG), ("ZADD big INCR 1 m", BIG), ("ZRANK big m WITHSCORE", [0, BIG]),
    ("ZSCAN big 0", [b"0", [b"m", BIG]]), ("ZRANDMEMBER big 1 WITHSCORES", [b"m", BIG]),
    ("ZUNION 1 big WITHSCORES", [b"m", BIG]), ("ZPOPMIN big", [b"m", BIG]), ("BZPOPMAX big 0", [b"big", b"m", BIG]),
    ("ZMPOP 1 big MIN", [b"big", [[b"m", BIG]]]),
    ("ZMSCORE edges a b c d e", [b"-4611686018427387904", b"1700000000123456768", b"4611686018427387904",
                                 b"4611686018427389000", b"5e+18"]),
    ("ZCOUNT z _ +inf", 4), ("ZCOUNT z ( 1e999", 3), ("ZRANGEBYSCORE z -inf _", [b"a", b"b"]),
    ("ZRANGE z _ -inf BYSCORE REV", [b"b", b"a"]), ("ZREMRANGEBYSCORE z _ 1", 3), ("ZRANGESTORE y z _ _ BYSCORE", 1),
    ("ZRANGE z [b [d BYLEX", [b"b", b"c", b"d"]), ("ZREVRANGEBYLEX z (e (b", [b"d", b"c"]), ("ZLEXCOUNT z [bb +", 3),
    ("ZRANGESTORE y z - [c BYLEX", 3), ("ZREMRANGEBYLEX z (a (e", 3),
    ("ZINTERCARD 0 z", "ERR at least 1 input key is needed for 'zintercard' command"),
    ("ZINTERCARD 2 z", "ERR syntax error"))
SCRIPT_CASES = (("SORT s BY nosort", sorted(MEMBERS)),
                ("SORT_RO s BY nosort DESC LIMIT 0 10", sorted(MEMBERS, reverse=True)[:10]))
IN_SCRIPT = ("EVAL", "return redis.pcall(unpack(ARGV))", 0)


def run(node, line, *prefix):
    conn = node.conn()
    commands = [setup.split() for setup in SETUP] + [[*prefix, *("" if w == "_" else w for w in line.split())]]
    conn.raw(b"".join(conn.encode(*words) for words in commands))
    reply = [conn.read() for _ in commands][-1]
    conn.close()
    return str(reply) if isinstance(reply, Exception) else reply


def test_results_are_those_of_redis():
    with Cluster(1) as c:
        node = c.nodes[0]
        for line, expected in CASES:
            assert run(node, line) == expected, line
        for line, expected in CASES + SCRIPT_CASES:
            assert run(node, line, *IN_SCRIPT) == expected, line
        assert run(node, "ZADD z _ m") == "ERR value is not a valid float"
        assert run(node, "COMMAND GETKEYS SORT s STORE a STORE b STORE c") == [b"s", b"c"]


def test_restore_estimates_what_the_groups_of_an_old_stream_have_read():
    with Cluster(1) as c:
        conn = c.nodes[0].conn()
        for entry in ("5-0", "6-0"):
            conn.call("XADD", "s", entry, "f", "v")
        # Before Redis 7.0 (type 15) a stream ends with its length, its last id and its groups, which have no counter.
        entries, found, _ = conn.call("DUMP", "s")[1:].rpartition(bytes([2, 6, 0, 5, 0, 0, 0, 2]))
        groups = bytes([2, 1]) + b"a" + bytes([5, 0, 0, 0, 1]) + b"b" + bytes([0, 0, 0, 0])
        conn.call("RESTORE", "old", 0, seal(bytes([15]) + entries + found[:3] + groups))
        assert [group[group.index(b"entries-read") + 1] for group in conn.call("XINFO", "GROUPS", "old")] == [1, 0]


def test_errors_are_counted_by_their_own_word():
    with Cluster(1) as c:
        node = c.nodes[0]
        node.call("XGROUP", "CREATE", "stream", "g", "$", "MKSTREAM")
        conn = node.conn()
        for words in (("XGROUP", "CREATE", "stream", "g", "$"), ("XPENDING", "stream", "absent"),
                      ("EVALSHA", "0" * 40, 0), ("RESTORE", "stream", 0, conn.call("DUMP", "stream"))):
            conn.send(*words)
            conn.read()
        counts = node.info("errorstats")
        for word in ("BUSYGROUP", "NOGROUP", "NOSCRIPT", "BUSYKEY"):
            assert counts.get(f"errorstat_{word}") == "count=1", counts


def test_numbers_versions_and_replicas_stay_below_level_9():
    commands = (("EVAL", "redis.call('SET', 'n', 19.99) return redis.call('GET', 'n')", 0),
                ("EVAL", "return type(cjson.decode_array_with_array_mt)", 0),
                ("HF.TOPIC", "CREATE", "t", "SET", "min.insync.replicas", 3), ("HF.PRODUCE", "t", "VALUE", 1),
                ("EVAL", "return redis.call('SET', 'address', tostring({}))", 0),
                ("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM"), ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"),
                ("HSET", "h", "a", 1, "b", 2), ("HPEXPIRE", "h", 1, "FIELDS", 1, "a"))
    with Cluster(3, binary=old_server()) as c:
        c.leader().call("CONFIG", "SET", "notify-keyspace-events", "KEAm")
        new = c.followers()[0]
        assert new.stop() == 0
        new.binary = HOLDFASTD
        new.start()
        c.settle()
        c.leader().call("HF.TRANSFER", new.name)
        assert c.leader() is new
        assert new.call("CONFIG", "GET", "notify-keyspace-events")[1] == b"AKE", "a stored m is ignored"
        replies = outcomes(new.conn(), *commands)
        assert replies[:4] == [b"19.989999999999998", b"nil", "OK", [0, 0]], replies
        wait_for("the expiry", lambda: new.call("HLEN", "h") == 1)
        assert new.stop() == 0
        new.binary = old_server()
        new.start()
        c.settle()
        c.same_digest()


if __name__ == "__main__":
    run_tests([test_numbers_versions_and_replicas_stay_below_level_9,
               test_results_are_those_of_redis, test_restore_estimates_what_the_groups_of_an_old_stream_have_read,
               test_errors_are_counted_by_their_own_word])
