#!/usr/bin/env python3
"""maxmemory without eviction: the size and the OOM error.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_limit.py [part of a test's name ...]"""
from harness import Cluster, ReplyError, run_tests
from replies import error_of

OOM = "OOM command not allowed when used memory > 'maxmemory'."
LIMIT = 200_000
WRITE = "return redis.call('SET', 'new', 'v')"


def size(node):
    return int(node.info("memory")["used_memory_dataset"])


def fill(node, n):
    """Pipelines n values of 1000 bytes. Returns the number that were stored."""
    conn, stored = node.conn(), 0
    conn.raw(b"".join(conn.encode("SET", f"key:{i}", "v" * 1000) for i in range(n)))
    for _ in range(n):
        try:
            reply = conn.read()
        except ReplyError as e:
            reply = e
        stored += reply == "OK"
        assert reply == "OK" or str(reply) == OOM, reply
    conn.close()
    return stored


def scripts_follow_their_flags(conn):
    assert error_of(conn, "EVAL", WRITE, 0).startswith(OOM)
    assert error_of(conn, "EVALSHA", conn.call("SCRIPT", "LOAD", "#!lua\nreturn 1"), 0) == OOM
    assert conn.call("EVAL", "#!lua flags=no-writes\nreturn 1", 0) == 1
    assert conn.call("EVAL", "return redis.call('DEL', 'absent')", 0) == 0
    assert conn.call("EVAL", "redis.call('DEL', 'absent') " + WRITE, 0) == "OK"  # not stopped halfway
    assert conn.call("EVALSHA", conn.call("SCRIPT", "LOAD", "#!lua flags=allow-oom\n" + WRITE), 0) == "OK"
    conn.call("FUNCTION", "LOAD", f"""#!lua name=lib
        local function write() {WRITE} end
        redis.register_function('plain', write)
        redis.register_function{{function_name='allowed', callback=write, flags={{'allow-oom'}}}}""")
    assert error_of(conn, "FCALL", "plain", 0) == OOM
    assert conn.call("FCALL", "allowed", 0) == "OK"
    conn.call("MULTI")
    conn.call("SELECT", 1)
    conn.call("EVAL", "return redis.pcall('SET', 'new', 'v').err", 0)
    conn.call("SELECT", 0)
    assert conn.call("EXEC")[1] == OOM.encode()


def test_noeviction_refuses_only_what_adds_data():
    with Cluster(3) as c:
        follower = c.followers()[0]
        conn = follower.conn()
        conn.call("XGROUP", "CREATE", "stream", "g", "$", "MKSTREAM")
        conn.call("XADD", "stream", "*", "f", "v")
        assert conn.call("CONFIG", "SET", "maxmemory", LIMIT) == "OK"
        stored = fill(follower, 1000)
        c.same_digest()
        assert LIMIT < size(follower) < LIMIT * 1.1 and {size(n) for n in c.nodes} == {size(follower)}
        assert size(follower) == sum(conn.call("MEMORY", "USAGE", key) for key in conn.call("KEYS", "*"))
        stats = conn.call("MEMORY", "STATS")
        stats = dict(zip(stats[::2], stats[1::2]))
        assert (stats[b"dataset.bytes"], stats[b"keys.count"]) == (size(follower), stored + 1)
        assert int(follower.info("memory")["used_memory"]) == size(follower)

        session = conn.call("HF.SESSION", "OPEN")
        for command in (["SET", "new", "v"], ["MSETEX", 1, "new", "v"], ["HF.CAS", "new", "VERSION", 0, "v"],
                        ["BLMOVE", "a", "b", "LEFT", "LEFT", 0], ["HF.ONCE", session, 1, "INCR", "new"],
                        ["HF.TXN", "THEN", 1, 2, "INCR", "new"]):
            assert error_of(conn, *command) == OOM, command
        conn.call("MULTI")
        conn.call("DEL", "key:0")
        conn.call("SET", "new", "v")
        assert error_of(conn, "EXEC") == "EXECABORT Transaction discarded because of: " + OOM
        assert conn.call("EXISTS", "key:0", "new") == 1
        scripts_follow_their_flags(conn)

        assert conn.call("HF.LOCK", "lock", 60000) > 0
        assert conn.call("HF.LEASE", "ATTACH", conn.call("HF.LEASE", "GRANT", 60000), "key:1") == 1
        conn.call("HF.TOPIC", "CREATE", "topic")
        conn.call("HF.PRODUCE", "topic", "VALUE", "record")
        assert conn.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">")
        assert conn.call("EXPIRE", "key:2", 1000) == 1
        c.same_digest()

        c.leader().kill()  # the next leader has the same limit and size
        assert error_of(c.leader(c.up()).conn(), "SET", "new", "v") == OOM
        assert conn.call("DEL", *(f"key:{i}" for i in range(50))) == 50
        assert conn.call("HF.ONCE", session, 1, "SET", "new", "v") == "OK"


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
