#!/usr/bin/env python3
"""No command ends a node. Arguments follow the grammar of COMMAND DOCS and have extreme values, and each command also
runs nested in the others. Unlike tests/fuzz/fuzz_command.c, this reaches the assertions of the real store.
Run: HOLDFASTD=build/holdfastd [SEED=7] [ROUNDS=100] tests/cluster/test_extremes.py [part of a test's name ...]"""
import contextlib
import itertools
import json
import os
import random

from harness import PATIENCE, Cluster, ReplyError, run_tests

SEED = int(os.environ.get("SEED", "1"))
ROUNDS = int(os.environ.get("ROUNDS", "100" if os.environ.get("HOLDFAST_LONG") else "3"))

INTEGERS = (0, 1, 1, 2, 2, 3, -1, -2, 255, 256, 4000, 2**32, 2**53 + 1, 2**62, 2**63 - 1, -2**63, 1 - 2**63, 2**64 - 1)
DOUBLES = (0, 1, -1, 0.5, 85.05112878, 180, "-0", "inf", "-inf", "nan", "1e308", "-1e308", "5e-324", "1e4000", "(1")
TEXTS = ("a", "a", "b", "t", "g", "", "\0", "*", "-", "+", "$", ">", "[a", "0-1", "1-1", f"{2**64 - 1}-{2**64 - 1}",
         "i64", "#1", "k:*->a", "x" * 64, "x" * 256, "x" * 5000)
FIXTURE = ("SET k:string 10", "SETRANGE k:long 99999 x", "HSET k:hash a 1 b 2", "HEXPIRE k:hash 900 FIELDS 1 b",
           "RPUSH k:list a b 3", "SADD k:set a b 3", "ZADD k:zset 1 a inf b -inf t", "GEOADD k:geo 180 85 a 0 0 b",
           "PFADD k:hll a", "XADD k:stream 1-1 a b", "XADD k:stream 2-1 a b", "XGROUP CREATE k:stream g 0",
           "XREADGROUP GROUP g a COUNT 1 STREAMS k:stream >", "HF.TOPIC CREATE t", "HF.PRODUCE t VALUE a")
KEYS = (*sorted({word for line in FIXTURE for word in line.split() if word.startswith("k:")}), "absent", "")
# These stop or stall the node, or revoke the test's access, on purpose.
EXCLUDED = ("shutdown", "client|pause", "client|kill", "config|set", "acl|deluser", "acl|load")
# These may never reply, or change the form of later replies.
ON_OWN_CONNECTION = ("wait", "waitaof", "hf.wait", "hf.watch", "hf.fetch", "hf.lock", "hf.read", "hf.consistency",
                     "monitor", "sync", "multi", "quit", "reset", "hello", "auth", "client|reply", "client|tracking",
                     "select", "watch", "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe",
                     "sunsubscribe", "hf.unwatch", "hf.token")


def grammars(conn):
    """{name: arguments} of all commands and subcommands."""
    found = {}
    for name, doc in conn.call("COMMAND", "DOCS").items():
        for full, each in doc.get(b"subcommands", {name: doc}).items():
            found[full.decode()] = each.get(b"arguments", [])
    return {name: arguments for name, arguments in found.items() if name not in EXCLUDED}


class Generator:
    def __init__(self, conn, seed):
        self.conn, self.rng, self.ids, self.key = conn, random.Random(seed), {}, None

    def reset(self):
        """Removes what earlier commands left, so that most keys have their own type."""
        for words in ("SELECT", 0), ("FLUSHALL",), ("HF.TOPIC", "DELETE", "t"), *map(str.split, FIXTURE):
            self.conn.call(*words)
        call = self.conn.call
        self.ids = {b"lease": call("HF.LEASE", "GRANT", 60000), b"session": call("HF.SESSION", "OPEN", 60000),
                    b"token": call("HF.LOCK", "lock", 60000), b"serialized-value": call("DUMP", "k:stream"),
                    b"topic": "t", b"group": "g"}

    def value(self, argument):
        rng, kind, name = self.rng, argument[b"type"], argument[b"name"]
        if name in self.ids and rng.random() < 0.8:
            return self.ids[name]
        if kind == b"key":
            return self.key if rng.random() < 0.8 else rng.choice(KEYS)
        if name.startswith(b"num") and rng.random() < 0.8:
            return 1
        pools = {b"integer": [INTEGERS], b"unix-time": [INTEGERS], b"double": [DOUBLES]}
        return rng.choice(rng.choice(pools.get(kind, [TEXTS, TEXTS, INTEGERS, DOUBLES])))

    def words(self, argument):
        rng, kind, flags = self.rng, argument[b"type"], argument.get(b"flags", ())
        if "optional" in flags and rng.random() < 0.6:
            return
        for i in range(rng.choice((1, 1, 2)) if "multiple" in flags else 1):
            if b"token" in argument and (i == 0 or "multiple_token" in flags):
                yield argument[b"token"]
            if kind in (b"block", b"oneof"):
                children = argument[b"arguments"]
                for child in children if kind == b"block" else [rng.choice(children)]:
                    yield from self.words(child)
            elif kind != b"pure-token":
                yield self.value(argument)

    def command(self, name, arguments):
        by_prefix = {"geo": "geo", "pf": "hll", "h": "hash", "l": "list", "s": "set", "z": "zset", "x": "stream"}
        own = next((f"k:{kind}" for prefix, kind in by_prefix.items() if name.lstrip("b").startswith(prefix)), None)
        self.key = own if own and self.rng.random() < 0.7 else self.rng.choice(KEYS)
        return [*name.split("|"), *(word for argument in arguments for word in self.words(argument))]

    def nestings(self, words):
        """Lists of commands. The script fails after the command, so that the store must undo it."""
        texts = json.dumps([w.decode("latin-1") if isinstance(w, bytes) else str(w) for w in words])
        script = ("EVAL", "redis.pcall(unpack(ARGV)) error('undo')", 0, *words)
        yield [script]
        yield [("MULTI",), words, script, ("EXEC",), ("DISCARD",)]
        yield [("HF.ONCE", self.ids[b"session"], self.rng.randrange(1, 2**40), "HF.TXN", "THEN", 1, len(words), *words)]
        yield [("HF.FENCED", "lock", self.ids[b"token"], *words)]
        yield [("SQL.EXEC", "INSERT INTO hf_commands(words) VALUES (?), ('[\"INCR\", \"k:list\"]')", texts)]
        yield [("HF.FOLLOW", "CLAIM", "source", 1, 0),
               ("HF.FOLLOW", "APPLY", "source", 1, 1, "0" * 40, 1, 0, 0, 1, len(words), *words),
               ("HF.FOLLOW", "END", "source", 1)]


def connect(node):
    conn = node.conn()
    conn.call("HELLO", 3)
    return conn


def send_and_leave(node, commands):
    with contextlib.closing(node.conn()) as conn:
        conn.raw(b"".join(conn.encode(*words) for words in commands))


def is_accepted(conn, words):
    conn.send(*words)
    return not isinstance(conn.read(), ReplyError)


def test_every_command_with_extreme_arguments():
    with Cluster(1, ["--client-output-buffer-limit", "normal 4mb 0 0"]) as c:
        node, accepted = c.leader(), set()
        generator = Generator(connect(node), SEED)
        known = grammars(generator.conn)
        blocking = {row[0].decode() for row in generator.conn.call("COMMAND") if "blocking" in row[2]}
        for i, name in enumerate(sorted(known) * ROUNDS):
            if i % 10 == 0:
                generator.reset()
            words = generator.command(name, known[name])
            nested = list(generator.nestings(words))
            try:
                if name in blocking or name in ON_OWN_CONNECTION:
                    for commands in *nested, [words]:
                        send_and_leave(node, commands)
                    node.call("EXISTS", "k:string")
                    continue
                for commands in nested:
                    for each in commands:
                        is_accepted(generator.conn, each)
                if is_accepted(generator.conn, words):
                    accepted.add(name)
            except OSError as e:
                # The server closes a connection whose reply exceeds the limit.
                assert isinstance(e, ConnectionError) and node.alive(), f"{e}: {str(words)[:300]}"
                generator.conn = connect(node)
        assert len(accepted) > len(known) * 0.6, f"only {len(accepted)} of {len(known)} commands were ever accepted"
        node.kill()  # the journal must be applicable again
        node.start().wait_ready()


def test_small_requests_do_not_build_huge_replies():
    with Cluster(1) as c:
        conn, entry = c.leader().conn(PATIENCE * 4), b"x" * (32 << 20)  # ASan takes seconds for each command
        for n in 1, 2, 3:
            conn.call("XADD", "s", f"{n}-0", "f", entry)
        conn.call("XGROUP", "CREATE", "s", "g", 0)
        (_, entries), = conn.call("XREADGROUP", "GROUP", "g", "a", "STREAMS", "s", "s", ">", ">")
        assert len(entries) == 2
        assert len(conn.call("XREADGROUP", "GROUP", "g", "a", "STREAMS", "s", ">")[0][1]) == 1
        assert len(conn.call("XCLAIM", "s", "g", "b", 0, *["1-0"] * 200)) == 2
        cursor, entries, _ = conn.call("XAUTOCLAIM", "s", "g", "c", 0, 0)
        assert (cursor, len(entries)) == (b"3-0", 2)
        assert len(conn.call("XAUTOCLAIM", "s", "g", "d", 0, 0, "JUSTID")[1]) == 3

        for subcommand in "DOCS", "INFO":
            assert not is_accepted(conn, ["COMMAND", subcommand, *["set"] * 4097])
        conn.call("CONFIG", "SET", "slowlog-log-slower-than", 0, "slowlog-max-len", 256)
        for _ in range(256):
            conn.call("EXISTS", *["k" * 128] * 31)
        for words in ("CONFIG", "SET", "slowlog-log-slower-than", -1), ("MULTI",), *[("SLOWLOG", "GET", -1)] * 100:
            conn.call(*words)
        conn.call("SELECT", 1)
        conn.call("SET", "k", "v")
        replies = conn.call("EXEC")
        assert "not executed" in str(replies[99]) and replies[100:] == ["OK", "OK"] and conn.call("GET", "k") == b"v"


def test_the_keys_of_xread_are_found_in_one_pass():
    """A search for STREAMS from each argument would take minutes for the last request."""
    short = [words for n in range(3, 9) for words in itertools.product((b"STREAMS", b"k"), repeat=n)]
    with Cluster(1) as c, contextlib.closing(c.leader().conn()) as conn:
        for words in *short, (b"COUNT", b"1") * 100000 + (b"STREAMS",) + (b"k",) * 200000:
            rest = words[words.index(b"STREAMS") + 1:] if b"STREAMS" in words else ()
            conn.send("COMMAND", "GETKEYS", "XREAD", *words)
            reply = conn.read()
            assert ([] if isinstance(reply, ReplyError) else reply) == list(rest[:len(rest) // 2]), words[:9]


if __name__ == "__main__":
    run_tests([test_every_command_with_extreme_arguments, test_small_requests_do_not_build_huge_replies,
               test_the_keys_of_xread_are_found_in_one_pass])
