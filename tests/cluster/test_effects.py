#!/usr/bin/env python3
"""Holdfast beside Redis 8: random commands and scripts raise the same keyspace events, break the same WATCH, and pass
the same numbers. test_types.py compares the replies of commands.
Run: HOLDFASTD=build/holdfastd REDIS_8=path [SEED=7] [ROUNDS=100] tests/cluster/test_effects.py [part of a name ...]"""
import functools
import os
import re

from commands_bits import Bits
from commands_collections import Hashes, Lists, Sets, SortedSets
from commands_geo import Places
from commands_hyperlog import HyperLogLogs
from commands_sort import Sorts
from commands_streams import Streams
from commands_strings import Scripts, Strings
from harness import SUITE, Cluster, Conn, run_tests
from real_redis import command_table, redis_8
from replies import error_of, outcome, pipeline

SEED, ROUNDS = int(os.environ.get("SEED", "1")), int(os.environ.get("ROUNDS", "6"))


class Server:
    def __init__(self, port):
        self.conn, self.listener = Conn(port), Conn(port)
        self.conn.call("CONFIG", "SET", "notify-keyspace-events", "EAn")
        self.listener.call("PSUBSCRIBE", "*")

    def events(self):
        """Those before the next message in the channel `end`."""
        found = []
        while (message := self.listener.read())[2] != b"end":
            found.append((message[2].decode().split(":")[1], message[3].decode()))
        # Redis raises `new` for the destination of RENAME before the event of its source.
        return sorted(found, key=lambda event: event[0] != "new")

    def effects(self, batch):
        """For each watched key and command: the reply, whether EXEC has failed, and the events."""
        replies = pipeline(self.conn, *(command for key, words in batch for command in (
            ("WATCH", key), words, ("MULTI",), ("EXEC",), ("PUBLISH", "end", ""))))
        return [(reply, done is None, self.events()) for reply, done in zip(replies[1::5], replies[3::5])]


@functools.cache
def servers():
    """Holdfast and Redis."""
    redis = SUITE.enter_context(redis_8())
    return Server(SUITE.enter_context(Cluster(1)).nodes[0].port), Server(int(redis.call("CONFIG", "GET", "port")[1]))


def is_known_difference(words, ours, theirs):
    """Holdfast goes by a command's net changes."""
    if words[0] in ("LTRIM", "PFCOUNT"):  # in Redis they count as writes even if they leave the value as it is
        return ours == (False, [])
    if words[0] == "BITFIELD":  # in Redis, an operation that fails can extend the string unnoticed
        return "FAIL" in words and ours[0] and not theirs[0]
    return words[0] == "HSETEX" and any(name == "hdel" for name, _ in theirs[1])  # its fields have expired already


def is_same_value(ours, theirs):
    """Redis sometimes gives a fraction 16 or 17 digits although fewer identify it."""
    if isinstance(theirs, bytes) and re.fullmatch(rb"-?(?=.*\.)[0-9.]{17,}(e.*)?", theirs):
        return float(ours) == float(theirs) and len(ours) <= len(theirs)
    return str(ours) == str(theirs)


def compare(kind):
    ours, redis = servers()
    commands = kind(SEED, command_table(redis.conn).keys(), (8, 6))
    for server in ours, redis:
        server.conn.call("FLUSHALL")
    n_failed = n_events = 0
    for _ in range(ROUNDS):
        batch = [commands.next() for _ in range(100)]
        batch = [(commands.pick([w for w in words if w in list(commands.KEYS)] or ["h"]), words) for words in batch]
        for (key, words), (reply, *a), (expected, *b) in zip(batch, ours.effects(batch), redis.effects(batch)):
            case = f"seed {SEED}: WATCH {key}, {words}"
            if kind is Scripts and words[0] == "EVAL" and "odd" not in words:
                pairs = zip(reply, expected, strict=True) if isinstance(expected, list) else [(reply, expected)]
                assert all(is_same_value(*pair) for pair in pairs), f"{case}: {reply}, Redis {expected}"
            assert a == b or is_known_difference(words, tuple(a), b), f"{case}: {a}, Redis {b}"
            n_failed += a[0]
            n_events += len(a[1])
    assert n_failed > ROUNDS and n_events > ROUNDS


def test_strings():
    for kind in Strings, Bits, HyperLogLogs:
        compare(kind)


def test_collections():
    for kind in Hashes, Lists, Sets, SortedSets, Places, Sorts:
        compare(kind)


def test_streams():
    compare(Streams)


def test_scripts():
    compare(Scripts)


def test_expired_fields():
    found = []
    for server in servers():
        pipeline(server.conn, ("DEL", "h"), ("HSET", "h", "a", 1, "b", 2), ("PUBLISH", "end", ""))
        server.events()
        for field, n_events in ("a", 2), ("b", 3):
            pipeline(server.conn, ("MULTI",), ("HPEXPIRE", "h", 20, "FIELDS", 1, field), ("EXEC",))
            found += [server.listener.read()[2].decode().split(":")[1] for _ in range(n_events)]
    assert found == ["hexpire", "hexpired", "hexpire", "hexpired", "del"] * 2, found


def test_misses_are_refused():
    conn = servers()[0].conn
    assert "keymiss" in error_of(conn, "CONFIG", "SET", "notify-keyspace-events", "KEAm")
    assert conn.call("CONFIG", "GET", "notify-keyspace-events")[1] == b"AnE"


def test_empty_json_arrays():
    option = "cjson.decode_array_with_array_mt"
    again = "return cjson.encode(cjson.decode(ARGV[1]))"
    texts = ("[]", "{}", '[[],{},[[]],"[{\\"[",{"{\\\\":[]},[1,[]],"{\\"\\":true,\\"\\":true}"]',
             '[{"":true},[]]', "[[],")
    cases = [(f"{option}({value}) {again}", text) for value in ("true", "'on'", "false") for text in texts]
    cases += [(f"{option}(true) {script}", "") for script in (
        f"return tostring({option}())", "return cjson.encode(getmetatable(cjson.decode('[]')))",
        "local t = cjson.decode('[]') t[1] = 5 return cjson.encode(t)", "return cjson.encode({{}, cjson.decode('[]')})",
        "return cjson.encode(setmetatable({}, {__is_cjson_array = true}))", f"{option}(3)",
        "pcall(cjson.decode, '[[') return cjson.encode({})", "getmetatable(cjson.decode('[]')).x = 1")]
    for script, text in cases:
        ours, theirs = (outcome(server.conn, "EVAL", script, 0, text) for server in servers())
        assert ours == theirs, (script, text, ours, theirs)


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
