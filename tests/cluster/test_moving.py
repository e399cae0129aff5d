#!/usr/bin/env python3
"""A whole move from real Redis and Valkey servers: check, follow under random writes and faults, verify, cut over, and
the way back. The data is compared by this file's own code, which shares nothing with `holdfast import --verify`.
Run: HOLDFASTD=build/holdfastd [SEED=7] [FAULTS=3] tests/cluster/test_moving.py [part of a test's name ...]
FAULTS repeats the sequence of faults."""
import contextlib
import json
import os
import random
import subprocess
import tempfile

import certificates
from commands_hyperlog import HEADER_BYTES, registers
from harness import CLEAN, HOLDFAST, PATIENCE, Cluster, ReplyError, at, free_ports, pause, run_tests, tool, wait_for
from relay import Relay, relayed_user
from replies import as_raw_map
from sources import PROGRAMS, Source, SourceCluster, Writes, available

SEED, FAULTS = int(os.environ.get("SEED", "1")), int(os.environ.get("FAULTS", "1"))
SHORT_EXPIRY_S = 0.2  # the longest of those in sources.Rewritten
# As moving-from-redis.md lists them.
PERMISSIONS = ("+ping +info +config|get +module|list +command|info +acl|users +psync +replconf ~* +@read +select "
               "+function|list +client|pause +client|unpause +config|set").split()
LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"


# ---- the data of a server ----

def read_string(conn, key):
    value = conn.call("GET", key)
    is_hyperlog = value.startswith((b"HYLL\0", b"HYLL\1")) and len(value) > HEADER_BYTES
    return registers(value) if is_hyperlog else value


def read_hash(conn, key):
    found = conn.call("HGETALL", key)
    conn.send("HPEXPIRETIME", key, "FIELDS", len(found) // 2, *found[::2])
    times = conn.read()
    return sorted(zip(found[::2], found[1::2], [-1] * len(found) if isinstance(times, ReplyError) else times))


def read_sorted_set(conn, key):
    found = conn.call("ZRANGE", key, 0, -1, "WITHSCORES")
    return list(zip(found[::2], map(float, found[1::2])))


def read_stream(conn, key):
    """Without delivery counts, times and idle consumers, in which a replica of Redis differs too."""
    info = as_raw_map(conn.call("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    groups = [(g["name"], g["last-delivered-id"], [entry[:2] for entry in g["pending"]])
              for g in map(as_raw_map, info["groups"])]
    return info["entries"], info["last-generated-id"], info["entries-added"], groups


READERS = {"string": read_string, "hash": read_hash, "zset": read_sorted_set, "stream": read_stream,
           "list": lambda conn, key: conn.call("LRANGE", key, 0, -1),
           "set": lambda conn, key: sorted(conn.call("SMEMBERS", key))}


def data_of(*servers):
    """{(database, key): (type, expiry time, value)}, and the code of the libraries."""
    data = {}
    for server in servers:
        with contextlib.closing(server.conn()) as conn:
            for database in (int(name[2:]) for name in server.info("keyspace")):
                conn.call("SELECT", database)
                keys = conn.call("KEYS", "*")
                conn.raw(b"".join(conn.encode(command, key) for key in keys for command in ("TYPE", "PEXPIRETIME")))
                for key, kind, expiry in [(key, conn.read(), conn.read()) for key in keys]:
                    value = kind != "none" and READERS[kind](conn, key)
                    if value or kind == "string":  # a hash is empty if all its fields have expired
                        data[database, key] = kind, expiry, value
            for library in map(as_raw_map, conn.call("FUNCTION", "LIST", "WITHCODE")):
                data["library", library["library_name"]] = library["library_code"]
    return data


def assert_equal(expected, found):
    wrong = [f"{key}: expected {expected.get(key)!s:.700}\n    found {found.get(key)!s:.700}"
             for key in expected.keys() | found.keys() if expected.get(key) != found.get(key)]
    assert expected and not wrong, f"seed {SEED}, {len(wrong)} of {len(expected)} keys:\n" + "\n".join(wrong[:5])


def wait_short_expiries(server):
    def now():
        seconds, microseconds = server.call("TIME")
        return int(seconds) + int(microseconds) / 1e6
    end = now() + SHORT_EXPIRY_S
    wait_for("the short expiry times to pass", lambda: now() > end)


# ---- the tool ----

def servers(*ports):
    return "--server", ",".join(f"127.0.0.1:{port}" for port in ports)


def succeed_cleanly(*args, env=None):
    code, out, err = tool(*args, env=env)
    assert code == 0 and "Sanitizer" not in err and "runtime error" not in err, (args, code, out, err)
    return out


class Follower:
    """`holdfast import --follow`, for use in `with`."""

    def __init__(self, cluster, *args, env=None):
        self.cluster, self.args, self.env = cluster, args, env or {}
        self.log, self.proc = tempfile.TemporaryFile("a+"), None

    def __enter__(self):
        return self.start()

    def __exit__(self, kind, *_):
        self.kill()
        said = self.said()
        self.log.close()
        if kind:
            print(f"--- output of --follow\n{said[-3000:]}")
        assert "Sanitizer" not in said and "runtime error" not in said, said

    def start(self):
        self.proc = subprocess.Popen([HOLDFAST, "import", "--follow", *self.args], stdin=subprocess.DEVNULL,
                                     stdout=self.log, stderr=self.log, env={**CLEAN, **self.env})
        return self

    def kill(self):
        self.proc.kill()
        self.proc.wait()

    def said(self):
        self.log.seek(0)
        return self.log.read()

    def wait_for(self, *sources):
        """The cluster has what these servers have executed so far."""
        def has_all():
            assert self.proc.poll() is None, f"--follow ended with {self.proc.returncode}"
            rows = map(as_raw_map, self.cluster.up()[0].call("HF.FOLLOW", "LIST"))
            offsets = {row["id"].decode(): row["offset"] for row in rows}
            return all(offsets.get(source.info("replication")["master_replid"], -1) >= target
                       for source, target in targets)
        targets = [(source, int(source.info("replication")["master_repl_offset"])) for source in sources]
        wait_for("the cluster to reach the source", has_all, 2 * PATIENCE)


def full_loads(source):
    return int(source.info("stats")["sync_full"])


# ---- moves ----

def fail_over(cluster):
    leader = cluster.leader()
    leader.kill()
    cluster.leader()
    leader.start().wait_listening()


def move_with_faults(kind, is_diskless):
    options = ["--repl-backlog-size", "64mb", "--repl-diskless-sync", "yes" if is_diskless else "no"]
    chance = random.Random(SEED)
    with contextlib.ExitStack() as stack:
        source, c = stack.enter_context(Source(kind, options)), stack.enter_context(Cluster(3))
        upstream, *downstream = (stack.enter_context(Relay(server.port)) for server in (source, *c.nodes))
        direct = servers(*(node.port for node in c.nodes))
        writes = Writes(source, SEED)
        for _ in range(30):
            writes.round()
        follower = Follower(c, upstream.url, *servers(*(relay.port for relay in downstream)),
                            *relayed_user(c.leader()))

        def cut_source():
            n = upstream.n_accepted
            upstream.cut_after(chance.randrange(1, 5000))
            wait_for("a new connection to the source", lambda: upstream.n_accepted > n)

        def cut_cluster():
            n = sum(relay.n_accepted for relay in downstream)
            for relay in downstream:
                relay.cut_after(chance.randrange(1, 5000))
            wait_for("a new connection to the cluster", lambda: sum(relay.n_accepted for relay in downstream) > n)

        def kill_tool():
            follower.kill()
            writes.wait_rounds(8)  # keys whose expiry is refreshed meanwhile must survive
            follower.start()

        with writes:
            upstream.cut_after(3000)  # within the snapshot
            stack.enter_context(follower).wait_for(source)
            loads = full_loads(source)
            for fault in [cut_source, cut_cluster, kill_tool, lambda: fail_over(c)] * FAULTS:
                writes.wait_rounds(3)
                fault()
                follower.wait_for(source)
            assert full_loads(source) == loads, "a break caused a full load"

        wait_short_expiries(source)
        succeed_cleanly("import", "--verify", source.url, *direct)
        expected = data_of(source)
        assert expected[0, b"counter"][2] == str(writes.rounds).encode()
        succeed_cleanly("import", "--cut-over", upstream.url, *direct)
        assert follower.proc.wait(PATIENCE) == 0
        assert_equal(expected, data_of(c.leader()))
        c.same_digest()


def test_move_from_redis_7():
    move_with_faults("redis7", is_diskless=False)


def test_move_from_redis_8():
    move_with_faults("redis8", is_diskless=True)


def test_move_from_valkey():
    move_with_faults("valkey", is_diskless=True)


def test_move_from_a_redis_cluster():
    kind = "redis8" if PROGRAMS["redis8"] else "redis7"
    with SourceCluster(kind, extra=["--repl-backlog-size", "64mb"]) as source, Cluster(1) as c:
        node, shards = c.leader(), source.primaries
        assert "0 errors" in succeed_cleanly("import", "--check", source.url)
        writers = [Writes(shard, SEED + i, source.tag(shard)) for i, shard in enumerate(shards)]

        def write():
            for _ in range(8):
                for writer in writers:
                    writer.round()
        write()
        with Follower(c, source.url, *at(node)) as follower:
            write()
            follower.wait_for(*shards)
            shards[0].call("CLIENT", "KILL", "TYPE", "replica")
            shards[1].call("FLUSHALL")
            write()
            follower.wait_for(*shards)
            follower.kill()
            write()
            follower.start().wait_for(*shards)
            wait_short_expiries(shards[0])
            expected = data_of(*shards)
            succeed_cleanly("import", "--cut-over", source.url, *at(node))
            assert follower.proc.wait(PATIENCE) == 0
        assert_equal(expected, data_of(node))
        node.call("DEL", f"{writers[2].tag}counter")
        node.call("SET", "stray", "1")
        code, out, _ = tool("import", "--verify", source.url, *at(node))
        assert code == 1 and f"{len(expected)} keys in the source, 2 differences" in out, out


def test_move_with_tls_and_a_user():
    port, password = free_ports(1), "p@ss word"
    with Source("redis7", certificates.settings(port)) as source, Cluster(1) as c:
        node, url = c.leader(), f"rediss://127.0.0.1:{port}"
        source.call("ACL", "SETUSER", "mover", "on", f">{password}", *PERMISSIONS, "-psync")
        with open(os.path.join(source.dir, "password"), "w", encoding="ascii") as f:
            f.write(password + "\n")
        options = [url, "--source-user", "mover", "--source-password-file", f.name, *at(node),
                   "--source-cacert", certificates.path("ca.pem"), "--source-cert", certificates.path("alice.pem"),
                   "--source-key", certificates.path("alice.key")]
        code, out, _ = tool("import", "--check", *options)
        assert code == 1 and "error: permission +psync" in out, out
        source.call("ACL", "SETUSER", "mover", "+psync")
        assert "unchecked" not in succeed_cleanly("import", "--check", *options)
        assert full_loads(source) == 0, "the check has started a synchronization"

        with Follower(c, *options) as follower:
            with Writes(source, SEED) as writes:
                follower.wait_for(source)
                writes.wait_rounds(5)
            wait_short_expiries(source)
            succeed_cleanly("import", "--verify", *options)
            expected = data_of(source)
            succeed_cleanly("import", "--cut-over", *options)
            assert follower.proc.wait(PATIENCE) == 0
            assert password not in follower.said()
        assert_equal(expected, data_of(node))


def test_round_trip():
    """Out through a file, and in again from the server that has loaded it. Redis 7.0 provides the data, because all
    three servers have a form for it."""
    with Source() as origin, Cluster(1) as c:
        node, writes = c.leader(), Writes(origin, SEED)
        for _ in range(40):
            writes.round()
        origin.call("FUNCTION", "LOAD", LIBRARY)
        wait_short_expiries(origin)
        expected = data_of(origin)
        origin.call("SAVE")
        succeed_cleanly("import", os.path.join(origin.dir, "dump.rdb"), *at(node))
        for kind in available():
            destination = Source(kind)
            succeed_cleanly("export", "--rdb", os.path.join(destination.dir, "dump.rdb"), "--target", "redis-7.0",
                            *at(node))
            with destination:
                assert_equal(expected, data_of(destination))
                node.call("FLUSHALL")
                node.call("FUNCTION", "FLUSH")
                with Follower(c, destination.url, *at(node)) as follower:
                    follower.wait_for(destination)
                    succeed_cleanly("import", "--cut-over", destination.url, *at(node))
            assert_equal(expected, data_of(node))


# ---- --check ----

def check(source, *options):
    code, out, err = tool("import", "--check", source.url, "--json", *options)
    findings = {f["subject"]: f for f in json.loads(out or err)["findings"]}
    assert code == any(f["level"] == "error" for f in findings.values()), (code, out)
    return findings


def test_check():
    for kind in available():
        with Source(kind, ["--databases", "32", "--repl-backlog-size", "64mb"]) as source:
            source.call("SET", "k", "v")
            assert check(source) == {} and check(source) == {}, "a check must not report its own commands"

            conn = source.conn()
            for words in (["MEMORY", "DOCTOR"], ["MEMORY", "DOCTOR"], ["SAVE"], ["SELECT", 20], ["SET", "k", "v"],
                          ["SCRIPT", "LOAD", "return 1"], ["ACL", "SETUSER", "shop", "on", "nopass", "+info", "+ping"],
                          ["CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lfu",
                           "notify-keyspace-events", "Ex", "repl-backlog-size", "1mb"]):
                conn.call(*words)
            errors = {"command MEMORY DOCTOR", "database 20"}
            if kind == "redis8":
                conn.call("VADD", "vectors\x1b", "VALUES", 2, 1, 2, "a")
                errors |= {"command VADD", "type vectorset"}
            found = check(source)
            assert {name for name, f in found.items() if f["level"] == "error"} == errors, found
            assert found.keys() - errors == {"command SAVE", "setting maxmemory", "setting notify-keyspace-events",
                                             "setting repl-backlog-size", "ACL users", "cached scripts"}, found
            assert found["command MEMORY DOCTOR"]["count"] == 2 and "allkeys-lfu" in found["setting maxmemory"]["text"]
            assert "holdfast backup" in found["command SAVE"]["text"]
            assert "\x1b" not in tool("import", "--check", source.url)[1]
            assert full_loads(source) == 0


def test_check_of_a_restricted_server():
    with Source("redis7", ["--rename-command", "PSYNC", "", "--rename-command", "CONFIG", ""]) as source:
        found = check(source)
        assert found["permission +psync"]["level"] == "error" and "unchecked settings" in found, found
    assert tool("import", "--check", source.url)[0] == 3


# ---- --verify ----

def fill(server, has_field_expiry):
    """Values of several pages, each under many names, so that each can be changed in another way."""
    conn, many = server.conn(), range(100)
    values = {"string": [["SET", "x" * 20000]], "list": [["RPUSH", *many]], "set": [["SADD", *(f"m{i}" for i in many)]],
              "zset": [["ZADD", "-0", "zero", *(word for i in many for word in (i / 10, i))]],
              "hash": [["HSET", *(word for i in range(600) for word in (i, i))]], "hll": [["PFADD", *many]],
              "stream": [["XADD", f"1-{i + 1}", "n", i] for i in range(40)]}
    for name, commands in values.items():
        for key in (f"{name}:{i}" for i in range(5)):
            conn.raw(b"".join(conn.encode(command, key, *rest) for command, *rest in commands))
            assert not any(isinstance(conn.read(), ReplyError) for _ in commands)
            if name == "stream":
                conn.call("XGROUP", "CREATE", key, "g", "0")
                conn.call("XREADGROUP", "GROUP", "g", "ann", "COUNT", 39, "STREAMS", key, ">")
            if name == "hash" and has_field_expiry:
                conn.call("HEXPIREAT", key, 4000000000, "FIELDS", 1, 7)
    conn.call("EXPIREAT", "list:4", 4000000000)
    conn.call("FUNCTION", "LOAD", LIBRARY)
    return conn


CHANGES = [  # in the cluster, with the key and the kind of difference
    (["SETRANGE", "string:0", 19999, "y"], "string:0", "value"), (["DEL", "string:1"], "string:1", "missing"),
    (["EXPIREAT", "string:2", 4000000000], "string:2", "expiry"), (["SET", "list:0", "x"], "list:0", "type"),
    (["LMOVE", "list:1", "list:1", "LEFT", "RIGHT"], "list:1", "value"), (["PERSIST", "list:4"], "list:4", "expiry"),
    (["SREM", "set:0", "m99"], "set:0", "value"), (["ZINCRBY", "zset:0", "1e-9", 99], "zset:0", "value"),
    (["HSET", "hash:0", 599, "x"], "hash:0", "value"), (["PFADD", "hll:0", "new"], "hll:0", "value"),
    (["HEXPIREAT", "hash:1", 4000000001, "FIELDS", 1, 7], "hash:1", "field-expiry"),
    (["XDEL", "stream:0", "1-40"], "stream:0", "value"), (["XACK", "stream:1", "g", "1-39"], "stream:1", "groups"),
    (["XCLAIM", "stream:2", "g", "bob", 0, "1-30"], "stream:2", "groups"),
    (["XGROUP", "SETID", "stream:3", "g", "$"], "stream:3", "groups"),
    (["XSETID", "stream:4", "2-0"], "stream:4", "groups"), (["SET", "new\n\0", ""], "new\n\0", "extra"),
    (["FUNCTION", "LOAD", "REPLACE", LIBRARY + " "], "lib", "value"),
    (["FUNCTION", "LOAD", LIBRARY.replace("lib", "other").replace("'f'", "'g'")], "other", "extra"),
    (["COPY", "set:1", "copy", "DB", 9], "copy", "extra")]


def verify(source, node, *options):
    code, out, err = tool("import", "--verify", source.url, "--json", *at(node), *options)
    assert out, err
    result = json.loads(out)
    assert code == (result["differences"] != 0), (code, out, err)
    return result, {(row.get("key", row.get("library")), row["kind"]) for row in result["named"]}


def test_verify_finds_each_difference():
    with Cluster(1) as c:
        node = c.leader()
        for kind in available():
            with Source(kind, ["--databases", "32"]) as source:
                node.call("FLUSHALL")
                node.call("FUNCTION", "FLUSH")
                theirs, ours = fill(source, kind != "redis7"), fill(node, kind != "redis7")
                theirs.call("PFCOUNT", "hll:1")
                theirs.call("PFDEBUG", "TODENSE", "hll:2")
                with Relay(node.port) as relay:
                    relay.cut_after(150000)  # within the values
                    result, _ = verify(source, relay, *relayed_user(node))
                    assert relay.n_accepted == 2
                assert result == {"keys": 35, "function_libraries": 1, "differences": 0, "changing": 0, "named": []}

                for words, _, _ in CHANGES:
                    ours.call(*words)
                theirs.call("COPY", "set:1", "high", "DB", 20)
                _, found = verify(source, node)
                assert found == {("high", "missing"), *((key, what) for _, key, what in CHANGES)}, found
        with Source() as source:
            source.call("DEBUG", "POPULATE", 5000)
            code, out, _ = tool("import", "--verify", source.url, *at(node))
            assert code == 1 and "5038 differences (the first 100 are listed)" in out and out.count("\n") == 101, out


def test_verify_during_writes():
    """Keys that the source writes are no differences, whatever the lag, and they do not hide a real one."""
    with Source() as source, Cluster(1) as c:
        node = c.leader()
        source.call("SET", "cold", "1")
        with Follower(c, source.url, *at(node)) as follower:
            with Writes(source, SEED):
                follower.wait_for(source)
                node.call("SET", "cold", "2")
                _, found = verify(source, node)
            assert {key for key, what in found if what != "changing"} == {"cold"}, found

            pause(follower.proc)
            source.call("SET", "cold", "3")
            code, out, err = tool("import", "--verify", source.url, "--timeout", "2000", *at(node))
            assert code == 1 and "does not advance" in err, (code, out, err)


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_") and callable(v)])
