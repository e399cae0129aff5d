#!/usr/bin/env python3
"""The way back: real Redis and Valkey servers load what `holdfast export --rdb` and `redis-cli --rdb` write.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_export.py [part of a test's name ...]"""
import glob
import json
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import HOLDFAST, PATIENCE, Cluster, Conn, Skip, at, run_tests, tool, wait_for  # noqa: E402
from node_files import read  # noqa: E402
from replies import checked_pipeline, error_of  # noqa: E402
from sources import PROGRAMS, Source, available  # noqa: E402

LIBRARY = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)"
LATER = 4_000_000_000_000  # Unix time in milliseconds
READS = {"string": ("GET",), "list": ("LRANGE", 0, -1), "set": ("SMEMBERS",), "hash": ("HGETALL",),
         "zset": ("ZRANGE", 0, -1, "WITHSCORES"), "stream": ("XRANGE", "-", "+")}


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def fill(node):
    """All types, and the lengths and numbers at which an encoding changes."""
    odd = [b"", b"\0\xff", "007", "-128", "32768", "-2147483649", "x" * 63, "y" * 64, "z" * 16383, "w" * 16384]
    many = range(2500)  # more than one page of a collection
    checked_pipeline(node.conn(), [
        *(["SET", word, word] for word in odd), ["SET", "expiring", "v", "PXAT", LATER],
        ["SETRANGE", "long", 1_200_000, "end"], ["RPUSH", "list", *odd, *many], ["SADD", "set", *odd, *many],
        ["HSET", "hash", *(w for word in [*odd, *many] for w in (word, word))], ["PEXPIREAT", "hash", LATER],
        ["ZADD", "zset", "-inf", "low", "inf", "high", *(w for i in many for w in (i / 7, i))],
        ["PFADD", "few", "a", "b"], ["PFADD", "many", *many], ["MSET", *(w for i in range(1100) for w in (f"k{i}", i))],
        *(["XADD", "stream", f"{i}-1", "n", i, *["more", "x"] * (i % 3)] for i in range(1, 251)),
        ["XDEL", "stream", "1-1", "100-1"], ["XGROUP", "CREATE", "stream", "g", 0],
        ["XGROUP", "CREATE", "stream", "new", "$"], ["XGROUP", "CREATECONSUMER", "stream", "g", "aidle"],
        *(["XREADGROUP", "GROUP", "g", who, "COUNT", 3, "STREAMS", "stream", ">"] for who in "bcbd"),
        ["XDEL", "stream", "3-1"], ["XGROUP", "CREATE", "empty", "g", 0, "MKSTREAM"],
        *(["XADD", "wide", f"{n}-0", "f", "v" * n] for n in (4095, 4096, 16377, 16379)),
        ["FUNCTION", "LOAD", LIBRARY], ["SELECT", 3], ["SET", "swapped", 3], ["SWAPDB", 3, 15]])


def describe_stream(conn, key):
    info = pairs(conn.call("XINFO", "STREAM", key))
    groups = [[group[name] for name in (b"name", b"last-delivered-id", b"entries-read")] +
              [[row[:2] + row[3:] for row in conn.call("XPENDING", key, group[b"name"], "-", "+", 1000)],
               [(c[b"name"], c[b"pending"]) for c in map(pairs, conn.call("XINFO", "CONSUMERS", key, group[b"name"]))]]
              for group in map(pairs, conn.call("XINFO", "GROUPS", key))]
    return [info[name] for name in (b"last-generated-id", b"max-deleted-entry-id", b"entries-added")], groups


def contents(server):
    conn, found = server.conn(), {}
    for database in (0, 3, 15):
        conn.call("SELECT", database)
        keys = conn.call("KEYS", "*")
        kinds = checked_pipeline(conn, [["TYPE", key] for key in keys])
        values = checked_pipeline(conn, [[READS[kind][0], key, *READS[kind][1:]] for key, kind in zip(keys, kinds)])
        for key, kind, value, end in zip(keys, kinds, values,
                                         checked_pipeline(conn, [["PEXPIRETIME", key] for key in keys])):
            value = (sorted(value) if kind == "set" else pairs(value) if kind == "hash" else
                     list(zip(value[::2], map(float, value[1::2]))) if kind == "zset" else
                     (value, describe_stream(conn, key)) if kind == "stream" else value)
            found[database, key] = kind, value, round(end, -4)  # the cluster's clock is adjusted meanwhile
    return found, server.call("PFCOUNT", "few", "many"), server.call("FCALL", "answer", 0)


@contextmanager
def loaded(kind, path):
    """Redis checks every encoding of the file."""
    server = Source(kind, ["--sanitize-dump-payload", "yes"])
    shutil.copy(path, os.path.join(server.dir, "dump.rdb"))
    with server:
        yield server


def export(*args):
    code, out, err = tool("export", *args, "--quiet", "--json", "--force")
    assert code == 0, err
    return json.loads(out), err


def cli(kind, node, *args):
    program = PROGRAMS[kind].removesuffix("-server") + "-cli"
    if not os.path.exists(program):
        raise Skip(f"no {program} here")
    return subprocess.run([program, "-p", str(node.port), *args], capture_output=True, timeout=PATIENCE * 2)


def test_every_server_loads_the_same_data_from_every_input():
    with Cluster(3) as c:
        node, path, other, backup = c.followers()[0], *(os.path.join(c.dir, n) for n in ("a.rdb", "b.rdb", "b.zst"))
        oldest = os.path.join(c.dir, "oldest.rdb")
        fill(node)
        expected = contents(node)
        result, err = export(*at(node), "--rdb", path)
        assert (result["keys"], result["libraries"], result["bytes"]) == (len(expected[0]), 1, len(read(path))), result
        assert not any(result["losses"].values()) and err == "", err
        assert read(path).startswith(b"REDIS0011")  # for the last activity of a consumer
        export(*at(node), "--rdb", oldest, "--target", "redis-7.0")
        for kind in available():
            with loaded(kind, oldest if kind == "redis7" else path) as server:
                assert contents(server) == expected, kind
            done = cli(kind, node, "--rdb", other)
            assert done.returncode == 0 and len(read(other)) == len(read(path)), done

        assert tool("backup", *at(node), "--quiet", "--out", backup)[0] == 0
        piped = subprocess.run([HOLDFAST, "export", backup, "--rdb", "-"], capture_output=True, timeout=PATIENCE)
        assert len(piped.stdout) == len(read(path)) and b"1 function library" in piped.stderr, piped.stderr
        node.stop()
        before = read(node.state_file())
        export(node.state_file(), "--rdb", other)
        assert len(read(other)) == len(read(path)) and read(node.state_file()) == before
        assert not glob.glob(os.path.join(c.dir, "*.state")) and not glob.glob(os.path.join(c.dir, "*.part"))

        node = c.leader()
        checked_pipeline(node.conn(), [["FLUSHALL"], ["FUNCTION", "FLUSH"]])
        code, _, err = tool("import", *at(node), other, "--quiet")
        assert code == 0 and contents(node) == expected, err


def test_losses_are_named_and_a_target_avoids_them():
    with Cluster(1) as c:
        node, path = c.node(1), os.path.join(c.dir, "dump.rdb")
        lease = node.call("HF.LEASE", "GRANT", 600_000)
        checked_pipeline(node.conn(), [
            ["SET", "leased", "v"], ["HF.LEASE", "ATTACH", lease, "leased"], ["HF.LOCK", "lock\x1b", 600_000],
            ["XADD", "wide", "1-1", "n" * 16378, "v" * 16378, "f", "w" * 2097146],
            ["HF.SESSION", "OPEN", 600_000], ["HF.TOPIC", "CREATE", "orders"], ["SCRIPT", "LOAD", "return 1"],
            ["SQL.EXEC", "CREATE TABLE t(x)"], ["HF.TIMER", "SET", "later", "AT", LATER, "INCR", "n"],
            ["HF.TENANT", "CREATE", "ada", "secret"], ["HSET", "h", "a", 1, "b", 2, "c", 3],
            ["HPEXPIREAT", "h", LATER, "FIELDS", 1, "a"], ["HPEXPIREAT", "h", LATER + 60_000, "FIELDS", 1, "c"],
            *(["XADD", "s", "IDMP", who, i, "*", "f", "v"] for who, i in ("p1", "p2", "q1")),
            ["XGROUP", "CREATE", "s", "g", 0], ["XREADGROUP", "GROUP", "g", "x", "STREAMS", "s", ">"]])
        first = node.call("XRANGE", "s", "-", "+")[0][0]
        node.call("XNACK", "s", "g", "FAIL", "IDS", 1, first)
        checked_pipeline(node.conn(), [["AUTH", "ada", "secret"], ["SET", "private", "v"], ["RESET"]])

        for out in path, "-":
            code, written, err = tool("export", *at(node), "--rdb", out)
            assert (code, written) == (1, "") and "1 topic" in err and "expiring" not in err, err
        assert not glob.glob(f"{path}*")
        result, err = export(*at(node), "--rdb", path, "--allow-loss", "--target", "redis-7.0")
        assert set(result["losses"].values()) == {1} and result["keys"] == 4, result
        for text in ('1 lock ("lock\\x1b")', '1 topic ("orders")', '1 user ("ada")', 'expiring fields ("h")'):
            assert text in err, err
        assert "1 SQL database" in err and "1 tenant: omitted" in err, err
        with loaded("redis7", path) as server:
            assert 0 < server.call("PTTL", "leased") <= 600_000 and server.call("HLEN", "h") == 3
            assert server.call("XPENDING", "s", "g")[3] == [[b"released", b"1"], [b"x", b"2"]]
            assert '1 topic ("orders")' in server.log_text()

        for kind, target in (("redis8", "redis-8"), ("redis8", "Redis-8.6.1"), ("valkey", "valkey-9.1")):
            if kind not in available():
                continue
            losses = export(*at(node), "--rdb", path, "--allow-loss", "--target", target)[0]["losses"]
            assert (losses["field_expiry"], losses["stream_producers"]) == (0, "8.6" not in target), losses
            assert losses["unportable_streams"] == (kind != "valkey"), losses
            with loaded(kind, path) as server:
                assert server.call("XRANGE", "wide", "-", "+") == node.call("XRANGE", "wide", "-", "+")
                ends = server.call("HPEXPIRETIME", "h", "FIELDS", 3, "a", "b", "c")
                assert [round(end, -4) for end in ends] == [LATER, 0, LATER + 60_000], ends
                if "8.6" in target:
                    assert server.call("XADD", "s", "IDMP", "p", 1, "*", "f", "v") == first

        before = describe_stream(node.conn(), "s")
        assert export(*at(node), "--rdb", path, "--allow-loss")[0]["losses"]["released_entries"] == 0
        node.call("DEL", "s")
        assert tool("import", *at(node), path, "--keep")[0] == 0 and describe_stream(node.conn(), "s") == before

        for words in (["--target", "redis-6.2"], ["--target", "8"], ["--out", path], [path, "--stale"], ["--at", "1h"]):
            assert tool("export", *at(node), "--rdb", path, *words)[0] == 2, words
        code, _, err = tool("export", *at(node), "--rdb", path)
        assert code == 1 and "--force" in err, err


def test_the_expiry_of_fields_is_kept_by_default():
    with Cluster(1) as c:
        node, path = c.node(1), os.path.join(c.dir, "dump.rdb")
        node.call("HSETEX", "h", "PXAT", LATER, "FIELDS", 1, "a", 1)
        code, _, err = tool("export", *at(node), "--rdb", path, "--target", "valkey-8")
        assert code == 1 and "expiring fields" in err and not os.path.exists(path), err
        assert "at least Redis 7.4" in tool("export", *at(node), "--rdb", path)[1]
        piped = subprocess.run([HOLDFAST, "export", *at(node), "--rdb", "-"], capture_output=True, timeout=PATIENCE)
        assert len(piped.stdout) == len(read(path))
        assert cli("redis8", node, "--rdb", f"{path}.sync").returncode == 0
        for file in path, f"{path}.sync":
            with loaded("redis8", file) as server:
                assert round(server.call("HPEXPIRETIME", "h", "FIELDS", 1, "a")[0], -4) == LATER


def test_sync_needs_the_right_serves_no_replica_and_waits_for_its_client():
    with Cluster(1) as c:
        node, path, audit = c.node(1), os.path.join(c.dir, "dump.rdb"), os.path.join(c.dir, "audit.log")
        node.stop()
        node.start("--audit-log", audit)
        c.settle()
        size = 24 << 20  # more than the buffers of a socket
        checked_pipeline(node.conn(), [["FUNCTION", "LOAD", LIBRARY], ["SETRANGE", "long", size, "end"],
                                       ["ACL", "SETUSER", "app", "on", ">a", "~*", "+@all", "-@admin"],
                                       ["ACL", "SETUSER", "copy", "on", ">c", "+sync", "+replconf"]])
        assert b"NOPERM" in cli("redis7", node, "--user", "app", "--pass", "a", "--rdb", path).stderr
        assert cli("redis7", node, "--user", "copy", "--pass", "c", "--functions-rdb", path).returncode == 0
        with loaded("redis7", path) as server:
            assert (server.call("DBSIZE"), server.call("FCALL", "answer", 0)) == (0, 42)
        wait_for("the audit line", lambda: any(b'"sync"' in line and b'"copy"' in line
                                               for line in read(audit).splitlines()))
        for words in (["PSYNC", "?", -1], ["SYNC"], ["REPLCONF", "listening-port", 1]):
            assert "Redis cannot be a replica" in error_of(node.conn(), *words), words

        def begin():
            conn = node.conn()
            conn.raw(Conn.encode("REPLCONF", "rdb-only", 1) + Conn.encode("SYNC") + Conn.encode("PING"))
            assert conn.read() == "OK"
            return conn

        def length(conn):
            return int(next(line for line in conn.file if line != b"\n")[1:])

        def is_released():
            return node.counter("backups_open") == 0 and not glob.glob(os.path.join(node.dir, "*.rdb"))

        slow = begin()
        total = length(slow)
        begin().close()
        wait_for("the second client's file to be released",
                 lambda: node.log_text().count("sending an RDB file") == 3 and node.counter("backups_open") == 1)
        assert node.counter("backup_bytes_total") < size < total
        rest = slow.file.read()
        assert len(rest) == total and rest.startswith(b"REDIS0010")
        wait_for("the file to be removed", is_released)

        stalled, waiting = begin(), begin()
        length(stalled)
        assert node.stop() == 0 and not glob.glob(os.path.join(node.dir, "*.rdb"))
        waiting.close()


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
