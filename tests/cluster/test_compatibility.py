#!/usr/bin/env python3
"""What earlier releases computed and stored stays valid: a cluster of old and new nodes computes one state, and the
data directories and backups of each release open with all their content.
Run: HOLDFASTD=build/holdfastd [SEED=7] [ROUNDS=10] tests/cluster/test_compatibility.py [part of a test's name ...]"""
import os
import random
import subprocess

from commands_bits import Bits
from commands_collections import Hashes, Lists, Names, Sets, SortedSets
from commands_geo import Places
from commands_hyperlog import HyperLogLogs
from commands_news import Conditional
from commands_sort import Sorts
from commands_streams import Streams
from harness import CLEAN, HOLDFASTD, Cluster, at, run_tests, tool, wait_for
from lua_cases import CASES
from lua_scripts import random_script
from real_redis import command_table
from releases import finalize, for_each_release, levels_from, old_server, old_tool
from replies import answer

SEED = int(os.environ.get("SEED", "1"))
ROUNDS = int(os.environ.get("ROUNDS", "1"))
KINDS = (Hashes, Lists, Sets, SortedSets, Names, Bits,
         Places, Sorts, HyperLogLogs, Streams, Conditional)

# Runs a command and stores its reply, so that the digest of the state covers the reply.
RECORD = """local function text(v)
  if type(v) ~= 'table' then return tostring(v) end
  local parts = {tostring(v.err), tostring(v.ok)}
  for _, item in ipairs(v) do parts[#parts + 1] = text(item) end
  return '[' .. table.concat(parts, ',') .. ']'
end
return redis.call('RPUSH', 'replies', redis.sha1hex(text(redis.pcall(unpack(ARGV)))))"""

# Commands whose results change with feature level 5.
CORRECTED = (
    "ZADD z 1e17 a 1700000000000000000 b 2 c 1 d", "ZSCORE z a", "ZRANGE z 0 -1 WITHSCORES", "ZINCRBY z 1 b",
    ("ZRANGEBYSCORE", "z", "", "5"), ("ZCOUNT", "z", "(", "5"), ("ZREMRANGEBYSCORE", "z", "", "1"),
    "ZRANGE z [b [d BYLEX", "ZLEXCOUNT z [a [c", "ZRANGESTORE y z [b + BYLEX", "ZREMRANGEBYLEX z [b [c",
    "ZINTERCARD 0 z", "ZINTERCARD 2 z", "ZCOUNT z 0 1e999",
    "SADD s 3 10 2 b a", "SORT s BY nosort", "SORT s BY nosort STORE sorted", "SORT s ALPHA STORE first STORE second",
    "PUBLISH news hello", "SPUBLISH news hello", "PUBLISH +switch-master x", "PUBSUB NUMSUB news", "PUBSUB NUMPAT")
CORRECTED_SCRIPTS = (
    "redis.call('SET', 'changed', tostring(pcall(function() string.extra = 1 end)))",
    "redis.call('SET', 'changed', tostring(pcall(function() redis.call = nil end)))",
    "for i = 1, 500 do redis.call('SET', 'brief' .. i, i, 'PX', 1) end",
    "local n = 0 for i = 1, 5000000 do n = n + i end redis.call('SET', 'long', n)")


def feature_level(node):
    return int(node.info("members")["feature_level"])


def start_as(node, binary):
    node.binary = binary
    return node.start()


def test_old_and_new_nodes_compute_the_same_state():
    with Cluster(3, binary=old_server(4)) as c:
        assert c.nodes[0].stop() == 0
        new, old = start_as(c.nodes[0], HOLDFASTD).wait_ready(), c.nodes[1]
        subscriber = new.conn()
        subscriber.call("SUBSCRIBE", "news")
        for leader in (new, old):
            if c.leader() is not leader:
                c.leader().call("HF.TRANSFER", leader.name)
                wait_for("the handover", lambda: c.leader() is leader)
            conn = new.conn()
            conn.call("FLUSHALL")
            for line in CORRECTED:
                words = line.split() if isinstance(line, str) else line
                conn.call("EVAL", RECORD, 0, *words)
                answer(conn, "HF.ONCE", conn.call("HF.SESSION", "OPEN"), 1, "HF.TXN", "THEN", 1, len(words), *words)
                answer(conn, *words)
                c.same_digest()
            for script in CORRECTED_SCRIPTS:
                answer(conn, "EVAL", script, 0)
                conn.call("EVAL", RECORD, 0, "DBSIZE")
                c.same_digest()
            for words in CASES:
                answer(conn, "HF.ONCE", conn.call("HF.SESSION", "OPEN"), 1, *words)
            c.same_digest()
        conn, known = new.conn(), command_table(old.conn()).keys()
        for kind in KINDS:
            commands = kind(SEED, known, (8, 6))
            batch = [("EVAL", RECORD, 0, *commands.next()) for _ in range(300 * ROUNDS)]
            conn.raw(b"".join(conn.encode(*words) for words in [("FLUSHALL",), *batch]))
            assert not [reply for reply in (conn.read() for _ in range(len(batch) + 1)) if isinstance(reply, Exception)]
            c.same_digest()
        rng = random.Random(SEED)
        for i in range(100 * ROUNDS):
            answer(conn, "EVAL", random_script(rng), 1, "found", i)
        c.same_digest()
        assert conn.call("HLEN", "found") > 30 and feature_level(new) == 4


def fill(node, level):
    """Stores something of every kind that this level has. Returns commands whose replies depend on all of it."""
    conn = node.conn()
    session, lease = conn.call("HF.SESSION", "OPEN", 3600000), conn.call("HF.LEASE", "GRANT", 3600000)
    token = conn.call("HF.LOCK", "lock", 3600000)
    writes = [("SET", "binary", b"a\0b\xff"), ("SETRANGE", "long", 99999, "x"), ("SET", "due", "v", "EXAT", 4000000000),
              ("SET", "leased", "v"), ("HF.LEASE", "ATTACH", lease, "leased"), ("HF.ONCE", session, 1, "INCR", "once"),
              ("CONFIG", "SET", "commit-interval", 900)]
    checks = [("GET", "binary"), ("GET", "long"), ("EXPIRETIME", "due"), ("HF.GETV", "leased"), ("HF.LEASE", "LIST"),
              ("HF.ONCE", session, 1, "INCR", "once"), ("HF.FENCED", "lock", token, "GET", "once"), ("DBSIZE",),
              ("CONFIG", "GET", "commit-interval")]
    if level >= 4:
        many = [word for i in range(2000) for word in (i, f"member {i}")]
        sha = conn.call("SCRIPT", "LOAD", "return redis.call('GET', 'binary')")
        writes += [("HSET", "hash", *many), ("HEXPIREAT", "hash", 4000000000, "FIELDS", 1, 7), ("RPUSH", "list", *many),
                   ("SADD", "set", *many), ("ZADD", "sorted", *many), ("PFADD", "estimate", *many),
                   ("XADD", "stream", "1-1", "f", "v"), ("XGROUP", "CREATE", "stream", "group", 0),
                   ("XREADGROUP", "GROUP", "group", "consumer", "STREAMS", "stream", ">"),
                   ("COPY", "list", "list", "DB", 3), ("ACL", "SETUSER", "shop", "on", ">apple-tree", "~s*", "+@read"),
                   ("FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('Sell', function() return 1 end)\n"
                                        "redis.register_function('buy', function() return 2 end)")]
        checks += [("HGETALL", "hash"), ("HEXPIRETIME", "hash", "FIELDS", 1, 7), ("LRANGE", "list", 0, -1),
                   ("SMEMBERS", "set"), ("ZRANGE", "sorted", 0, -1, "WITHSCORES"), ("PFCOUNT", "estimate"),
                   ("XRANGE", "stream", "-", "+"), ("XPENDING", "stream", "group"), ("EVALSHA", sha, 0),
                   ("FCALL", "Sell", 0), ("FCALL", "buy", 0), ("SELECT", 3), ("LLEN", "list"), ("SELECT", 0),
                   ("AUTH", "shop", "apple-tree"), ("SCARD", "set")]
    for words in writes:
        conn.call(*words)
    return checks


def replies(node, checks):
    conn = node.conn()
    return [conn.call(*words) for words in checks]


def data_directories_open(level):
    """After a crash the new release applies the journal of the old one; after a clean stop it opens the database."""
    with Cluster(3, binary=old_server(level)) as c:
        checks = fill(c.leader(), level)
        expected = replies(c.leader(), checks)
        c.same_digest()
        c.nodes[0].kill()
        c.nodes[1].kill()
        assert c.nodes[2].stop() == 0
        for node in c.nodes:
            start_as(node, HOLDFASTD)
        c.settle()
        for node in c.nodes:
            assert replies(node, checks) == expected
        finalize(c.nodes)
        assert replies(c.leader(), checks) == expected
        c.same_digest()


def backups_are_restored_and_imported(level):
    with Cluster(1, binary=old_server(level)) as c:
        node, backup = c.nodes[0], os.path.join(c.dir, "backup.zst")
        checks = fill(node, level)
        expected = replies(node, checks)
        subprocess.run([old_tool(level), "backup", *at(node), "--out", backup], check=True, capture_output=True,
                       env=CLEAN)
        node.kill()
        node.dir, node.is_alone = os.path.join(c.dir, "restored"), True
        code, _, errors = tool("restore", backup, "--dir", node.dir, "--peer-address", f"127.0.0.1:{node.peer_port}")
        assert code == 0, errors
        start_as(node, HOLDFASTD)
        c.settle()
        assert replies(node, checks) == expected
        finalize(c.nodes)
        assert replies(node, checks) == expected

        node.call("FLUSHALL")
        code, _, errors = tool("import", backup, "--allow-loss", *at(node))
        assert code == 0, errors
        left_out = ("HF.GETV", "HF.FENCED", "DBSIZE")  # a lock, and the key of a lease
        kept = [(words, reply) for words, reply in zip(checks, expected) if words[0] not in left_out]
        assert replies(node, [words for words, _ in kept]) == [reply for _, reply in kept]


if __name__ == "__main__":
    run_tests([test_old_and_new_nodes_compute_the_same_state,
               *for_each_release(data_directories_open, levels_from(3)),
               *for_each_release(backups_are_restored_and_imported, levels_from(3))])
