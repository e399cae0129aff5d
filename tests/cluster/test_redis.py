#!/usr/bin/env python3
"""Holdfast beside a real redis-server of the same machine: what both know has the same form.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_redis.py [part of a test's name ...]"""
import os
import re

from harness import Cluster, Conn, ReplyError, Skip, run_tests
from real_redis import command_table, redis_server

# Values that tools and typing errors bring; each parameter takes some of them.
VALUES = ("yes", "no", "YES", "true", "0", "1", "-1", "007", "+5", "12", "64mb", "2KB", "1.5", "ten",
          "3600 1 60 1000", "3600", "0 1", "60 1 ", "KEA", "xE", "Q", "noeviction", "Volatile-TTL", "everysec",
          "always", "notice", "warning", "loud", "normal 0 0 0", "normal 64mb 32mb 60 replica 1gb 0 0",
          "pubsub 1 2 3 normal 5 0 0", "normal 0 0", "strangers 0 0 0", "normal -1 0 0", "normal 0 0 soon", "")
# Those with a limit or an effect of their own here, or a dangerous one there.
SETTINGS = {
    "port": "where the server listens", "bind": "where the server listens", "tls-port": "where the server listens",
    "dir": "the data directory",
    "logfile": "no other file is opened", "requirepass": "locks the test out", "maxclients": "has a limit here",
    "timeout": "closes the test's connection", "proto-max-bulk-len": "has a limit here",
    "client-query-buffer-limit": "has a limit here", "enable-debug-command": "fixed at the start",
    "hz": "Redis brings it into a range", "maxmemory-samples": "at most 64, as in later versions of Redis",
    "activedefrag": "depends on the memory allocator", "tls-replication": "fixed at the start",
}


def parameters(conn):
    words = [w.decode() for w in conn.call("CONFIG", "GET", "*")]
    return dict(zip(words[::2], words[1::2]))


def form(value):
    """What a tool would take it for."""
    for name, pattern in (("number", r"-?\d+"), ("yes or no", "yes|no"), ("path", "/.*"),
                          ("limits", r"([a-z]+ \d+ \d+ \d+ ?){3}")):
        if re.fullmatch(pattern, value):
            return name
    return "text"


def try_value(conn, name, value):
    """The value it has then, or None when it is refused."""
    try:
        conn.call("CONFIG", "SET", name, value)
    except ReplyError as e:
        assert str(e).startswith("ERR CONFIG SET failed"), e
        return None
    return conn.call("CONFIG", "GET", name)[1].decode()


def test_parameters_have_the_form_of_redis():
    with redis_server() as redis, Cluster(1) as c:
        ours = Conn(c.nodes[0].port)
        here, there = parameters(ours), parameters(redis)
        shared = sorted(here.keys() & there.keys())
        assert len(shared) > 50, shared
        odd = [f"{name}: '{here[name]}', Redis has '{there[name]}'" for name in shared
               if form(here[name]) != form(there[name])]
        assert here["replica-read-only"] == "no"
        for name in shared:
            if name in SETTINGS:
                continue
            for value in VALUES:
                if (name, value) == ("client-output-buffer-limit", "64mb"):
                    continue  # as in our first release, the hard limit of normal clients
                a, b = try_value(ours, name, value), try_value(redis, name, value)
                if name in ("replica-read-only", "slave-read-only") and a is not None:
                    assert a == "no"
                    a = b if b is not None else a
                if a != b:
                    odd.append(f"CONFIG SET {name} '{value}': {a!r}, Redis {b!r}")
        assert not odd, "\n" + "\n".join(odd)


def said_of(row):
    """Arity, flags, places of the keys, categories, and what becomes of each key."""
    keys = [dict(zip(spec[::2], spec[1::2])) for spec in row[8]]
    return {"arity": row[1], "flags": sorted(row[2]), "keys": row[3:6], "categories": sorted(row[6]),
            "key parts": [(sorted(k[b"flags"]), k[b"begin_search"], k[b"find_keys"]) for k in keys]}


def keys_and_flags(conn, words):
    try:
        return [(key, sorted(flags)) for key, flags in conn.call("COMMAND", "GETKEYSANDFLAGS", *words)]
    except ReplyError as e:
        return str(e)


def test_commands_are_described_as_redis_does():
    with redis_server() as redis, Cluster(1) as c:
        version = redis.call("INFO", "server").decode().split("redis_version:")[1].split()[0]
        if not version.startswith("7."):
            raise Skip(f"the descriptions are those of Redis 7, this is {version}")
        is_7_0 = version.startswith("7.0.")
        ours = Conn(c.nodes[0].port)
        here, there = command_table(ours), command_table(redis)
        shared = sorted(here.keys() & there.keys())
        assert len(shared) > 100, shared
        odd = []
        for name in shared:
            a, b = said_of(here[name]), said_of(there[name])
            if is_7_0 and name in ("command|getkeys", "command|getkeysandflags", "zrank", "zrevrank"):
                a["arity"] = b["arity"]  # 7.2 asks for a word less, or takes one more
            if is_7_0:  # later ones say more of who listens, and less of who waits
                a["flags"] = [f for f in a["flags"] if f != "denyoom" or not name.endswith("subscribe")]
                b["flags"] = [f for f in b["flags"] if f != "noscript" or "blocking" not in b["flags"]]
                if name.startswith("cluster|"):  # and run most of these while they load
                    a["flags"] = [f for f in a["flags"] if f != "loading" or f in b["flags"]]
            odd += [f"{name}: {what} {a[what]}, Redis {b[what]}" for what in a if a[what] != b[what]]
            if there[name][3] == 0 or (is_7_0 and name in ("zrank", "zrevrank")):
                continue
            words = name.split("|") + ["a", "1", "b", "2"]
            least = abs(there[name][1])
            for line in (words[:least], words[:least + 2], [*words[:least], "GET"]):
                if line in (["pfmerge", "a"], ["sunsubscribe"]):
                    continue  # Redis misses words here, but runs the command
                a, b = keys_and_flags(ours, line), keys_and_flags(redis, line)
                if a != b:
                    odd.append(f"GETKEYSANDFLAGS {' '.join(line)}: {a}, Redis {b}")
        assert not odd, "\n" + "\n".join(odd)


def test_slow_log():
    """The same commands in the same form, the latest first; passwords and transactions stay out of it."""
    lines = [("SET", "k", "v"), ("MGET", *["k"] * 40), ("SET", "long", "x" * 1000), ("GET", "k"),
             ("CONFIG", "SET", "requirepass", ""), ("PING",)]

    def slow_of(conn):
        conn.call("CONFIG", "SET", "slowlog-log-slower-than", "0")
        conn.call("SLOWLOG", "RESET")
        conn.call("CLIENT", "SETNAME", "me")
        for line in lines:
            conn.call(*line)
        got = conn.call("SLOWLOG", "GET", "-1")
        assert len(conn.call("SLOWLOG", "GET", "2")) == 2
        assert [e[0] for e in got] == sorted((e[0] for e in got), reverse=True)
        assert all(e[4].startswith(b"127.0.0.1:") for e in got)
        conn.call("CONFIG", "SET", "slowlog-max-len", "3")
        conn.call("PING")
        assert conn.call("SLOWLOG", "LEN") == 3
        conn.call("CONFIG", "SET", "slowlog-log-slower-than", "-1")
        conn.call("SLOWLOG", "RESET")
        conn.call("PING")
        assert conn.call("SLOWLOG", "LEN") == 0
        return [(e[3], e[5]) for e in got]

    with redis_server() as redis, Cluster(1) as c:
        conn = Conn(c.nodes[0].port)
        ours, theirs = slow_of(conn), slow_of(redis)
        conn.call("CONFIG", "SET", "slowlog-log-slower-than", "0")
        conn.call("CONFIG", "SET", "Cluster-RequirePass", "")
        assert conn.call("SLOWLOG", "GET", "1")[0][3][3] == b"(redacted)"
    # Redis also has the SLOWLOG RESET before them.
    assert ours[:len(lines)] == theirs[:len(lines)], (ours, theirs)


def test_missing_commands_are_listed():
    """In docs/reference/redis-commands.md, as the server reports them (the page is generated from the table)."""
    page = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../docs/reference/redis-commands.md")
    with open(page, encoding="utf-8") as f:
        listed = set(re.findall(r"`([A-Z_-]+(?: [A-Z-]+)?)`", f.read()))
    with redis_server() as redis:
        names = {name.replace("|", " ").upper() for name in command_table(redis)}
    assert names <= listed, f"not on the page: {sorted(names - listed)}"


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
