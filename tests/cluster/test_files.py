#!/usr/bin/env python3
"""holdfast import of the files of Redis and Valkey: append-only files, gzip and pipes.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_files.py [part of a test's name ...]"""
import gzip
import os
import signal
import subprocess
import time

from commands_dump import content, seal
from harness import (CLEAN, HOLDFAST, PATIENCE, Cluster, Conn, ReplyError, at, need_crash_points, run_tests, tool,
                     wait_for)
from sources import Source, Writes, available

LATER = 4000000000000
REPLACE = "--existing", "replace"
EMPTY_BASE = b"REDIS0010\xfa\x08aof-base\xc0\x01\xff" + bytes(8)


def run(node, *args, code=0, stdin=b""):
    """Returns all output."""
    done = subprocess.run([HOLDFAST, "import", *args, *at(node), "--quiet"], input=stdin, env=CLEAN, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=PATIENCE * 4)
    assert done.returncode == code, done
    return done.stdout.decode()


def aof(*lines):
    return b"".join(Conn.encode(*line.split()) for line in lines)


def save(folder, files):
    os.makedirs(folder, exist_ok=True)
    for name, data in files.items():
        with open(os.path.join(folder, name), "wb") as f:
            f.write(data)
    return folder


def lasting_keys(server):
    """Without the keys and fields that are about to expire."""
    conn, found, soon = server.conn(), {}, time.time() * 1000 + 600000
    for database in 0, 1, 2, 15:
        conn.call("SELECT", database)
        for key in (key.decode() for key in conn.call("KEYS", "*") if not key.endswith(b":hash")):
            kind, expiry = conn.call("TYPE", key), conn.call("PEXPIRETIME", key)
            if kind != "none" and (expiry == -1 or expiry > soon):
                value = conn.call("XRANGE", key, "-", "+") if kind == "stream" else content(conn, key)
                found[database, key] = value[16:] if value[:4] == b"HYLL" else value  # without the cached count
    return found


def rewrite(source):
    source.call("BGREWRITEAOF")
    wait_for("the rewrite", lambda: all(int(source.info("persistence")[name]) == 0
                                        for name in ("aof_rewrite_in_progress", "aof_rewrite_scheduled")))


def test_directories_of_real_servers():
    with Cluster(1) as c:
        node = c.leader()
        for kind, preamble in zip(available(), ("yes", "no", "yes")):
            # With the default `everysec`, the server postpones a write while a sync is running.
            with Source(kind, ["--appendonly", "yes", "--appendfsync", "always", "--aof-timestamp-enabled", "yes",
                               "--aof-use-rdb-preamble", preamble]) as source:
                writes, folder = Writes(source), os.path.join(source.dir, "appendonlydir")
                for i in range(6):
                    writes.round()
                    if i == 2:
                        rewrite(source)
                node.call("FLUSHALL")
                node.call("FUNCTION", "FLUSH")
                base, = (name for name in os.listdir(folder) if ".base." in name)
                assert "lacks all later writes" in run(node, os.path.join(folder, base), code=1)
                assert "later commands imported" in run(node, folder)
                ours, theirs = lasting_keys(node), lasting_keys(source)
                for key in {(0, "counter"), *ours, *theirs}:
                    assert key in theirs and ours.get(key) == theirs[key], (kind, key, ours.get(key), theirs.get(key))


def test_dumps_of_valkey_and_pipes():
    with Cluster(1) as c, Source("valkey") as source:
        node = c.leader()
        source.call("HSET", "ticket", "seat", 12, "code", "x7")
        source.call("HPEXPIREAT", "ticket", LATER, "FIELDS", 1, "code")
        source.call("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 7 end)")
        node.call("RESTORE", "copy", 0, source.call("DUMP", "ticket"))
        node.call("FUNCTION", "RESTORE", source.call("FUNCTION", "DUMP"))
        node.call("EVAL", "return redis.call('RESTORE', 'script', 0, ARGV[1])", 0, source.call("DUMP", "ticket"))
        source.call("SAVE")
        with open(os.path.join(source.dir, "dump.rdb"), "rb") as f:
            dump = f.read()
        end_mark = b"0123456789" * 4  # as in the output of `redis-cli --rdb -`
        for data in dump + end_mark, gzip.compress(dump[:20]) + gzip.compress(dump[20:]):
            assert run(node, "-", *REPLACE, stdin=data).startswith("1 keys imported, 1 function libraries")
        assert "truncated" in run(node, "/dev/stdin", stdin=gzip.compress(dump)[:-3], code=1)
        assert "xz -dc" in run(node, "-", stdin=b"\xfd7zXZ\x00", code=1)
        for key in "ticket", "copy", "script":
            assert node.call("HPEXPIRETIME", key, "FIELDS", 2, "seat", "code") == [-1, LATER]
        for line in source.call("ACL", "LIST"):
            node.call("ACL", "SETUSER", "ann", "(+get alldbs)", *line.split()[2:])
        for words, error in ((("ACL", "SETUSER", "ann", "db=1,2"), "cannot be limited to databases"),
                             (("RESTORE", "x", 0, seal(source.call("DUMP", "ticket")[:-10], 12)), "newer releases")):
            try:
                raise AssertionError(node.call(*words))
            except ReplyError as e:
                assert error in str(e), e


def test_manifests_and_incomplete_files():
    manifest = (b"\xef\xbb\xbf# copied\r\nfile a.1.incr.aof seq 1 type h\r\n\r\nfile a.2.incr.aof seq 2 type i\r\n"
                b'file a.2.base.rdb seq 2 type b\r\nfile "a b.3.incr.aof" seq 3 type i startoffset 5\r\n')
    first = aof("SET lived 1 PXAT 1000", "INCR lived", "PERSIST lived", "SET gone 1 PXAT 1000", "SELECT 1", "INCR n")
    last = aof("INCR n") + b"#TS:5\r\n" + aof("MULTI", "INCR n", "INCR n")[:-4]
    files = {"a.manifest": manifest, "a.2.base.rdb": EMPTY_BASE, "a.2.incr.aof": first}
    with Cluster(1) as c:
        node, folder = c.leader(), save(os.path.join(c.dir, "aof"), files)
        assert "a b.3.incr.aof: No such file" in run(node, folder, code=1)
        save(folder, {"a b.3.incr.aof.gz": gzip.compress(last), "a.2.incr.aof": first[:-1]})
        assert "is not the last file" in run(node, folder, code=1)
        assert "damaged (byte 0)" in run(node, "-", stdin=first.replace(b"lived\r\n", b"lived??"), code=1)
        assert "lacks all later writes" in run(node, "-", stdin=EMPTY_BASE, code=1)
        assert run(node, "-", "--single-file", stdin=EMPTY_BASE) == "0 keys imported\n"
        save(folder, {"a.2.incr.aof": first})
        assert "lacks all earlier writes" in run(node, os.path.join(folder, "a.2.incr.aof"), code=1)
        assert "bytes are unusable; nothing was imported" in run(node, folder, code=1)
        assert "end with LF" in run(node, "-", "--allow-loss", stdin=first.replace(b"\r", b""), code=1)
        assert "as a whole" in run(node, folder, "--allow-loss", "--match", "n", code=2)
        assert "0 keys and 7 later commands would be imported" in run(node, folder, "--allow-loss", "--dry-run")
        assert node.call("DBSIZE") == 0
        for options in (), REPLACE:
            assert "inside a transaction" in run(node, os.path.join(folder, "a.manifest"), "--allow-loss", *options)
            assert node.call("MGET", "lived", "gone", "n") == [b"2", None, b"1"]
        for options in (), ("--keep",):
            assert "--existing replace" in run(node, folder, "--allow-loss", *options, code=1)
        assert "contains FLUSHALL" in run(node, "-", *REPLACE, stdin=EMPTY_BASE + aof("FLUSHALL"), code=1)
        assert "JSON.SET" in run(node, "-", *REPLACE, stdin=aof("INCR n", "JSON.SET n $ 5"), code=1)


def test_an_interrupted_replay_resumes():
    n = 80
    with Cluster(1) as c:
        node = c.leader()
        save(c.dir, {"a.aof": aof("SELECT 1") + aof(f"SET k {'x' * 60000}", "INCR n") * n})
        path = os.path.join(c.dir, "a.aof")
        conn = node.conn()
        conn.call("SELECT", 1)
        with subprocess.Popen([HOLDFAST, "import", path, *at(node), "--quiet"], env=CLEAN) as process:
            wait_for("the first commands", lambda: conn.call("EXISTS", "n"), every=0.001)
            process.send_signal(signal.SIGKILL)
        assert "resuming" in run(node, path) or process.returncode == 0
        assert int(conn.call("GET", "n")) == n


def test_an_rdb_file_replaces_no_key_and_resumes():
    need_crash_points()
    with Cluster(1) as c:
        node = c.leader()
        path = os.path.join(save(c.dir, {"a.rdb": b"REDIS0009\0\1a\1x\0\1b\1x\xff" + bytes(8)}), "a.rdb")
        node.call("SET", "b", "newer")
        assert '"b": it already exists' in run(node, path, code=1) and node.call("KEYS", "*") == [b"b"]
        node.call("DEL", "b")
        assert tool("import", path, *at(node), env={"HOLDFAST_CRASH_AT": "import-keys"})[0] == -signal.SIGKILL
        node.call("SET", "b", "newer")
        node.call("DEL", "a")
        assert "resuming" in run(node, path) and node.call("DBSIZE") == 2
        assert node.call("MGET", "a", "b") == [b"x", b"newer"]
        run(node, path, code=1)


def test_a_large_stream_keeps_pending_entries_that_were_deleted():
    n = 8400
    with Cluster(1) as c:
        node, path = c.leader(), os.path.join(c.dir, "a.rdb")
        node.call("EVAL", "for i = 1, ARGV[1] do redis.call('XADD', 's', i, 'f', 'v') end", 0, n)
        node.call("XGROUP", "CREATE", "s", "g", 0)
        node.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
        node.call("XTRIM", "s", "MINID", 8300)
        node.call("XDEL", "s", 8350)
        assert tool("export", "--rdb", path, *at(node))[0] == 0
        run(node, path, *REPLACE)
        assert (node.call("XPENDING", "s", "g")[0], node.call("XLEN", "s")) == (n, 100)


if __name__ == "__main__":
    run_tests([test_directories_of_real_servers, test_dumps_of_valkey_and_pipes, test_manifests_and_incomplete_files,
               test_an_interrupted_replay_resumes, test_an_rdb_file_replaces_no_key_and_resumes,
               test_a_large_stream_keeps_pending_entries_that_were_deleted])
