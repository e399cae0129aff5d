#!/usr/bin/env python3
"""Scripts and functions on real nodes: the same result in every process, and known to all after failures.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_scripts.py [part of a test's name ...]"""
import os
import random
import shutil

import in_tenant
from harness import Cluster, ReplyError, at, run_tests, tool, wait_for
from lua_cases import CASES
from lua_scripts import random_script, reply_or_error
from real_redis import redis_8

SEED = int(os.environ.get("HF_TEST_SEED", "1"))
ROUNDS = 20 if os.environ.get("HOLDFAST_LONG") else 1


def test_answers_are_those_of_redis():
    with redis_8() as redis, Cluster(1) as c:
        ours = c.nodes[0].conn()
        for words in CASES:
            got, expected = reply_or_error(ours, words), reply_or_error(redis, words)
            if words == ("FUNCTION", "DUMP"):  # it ends with the version of its format, and a checksum
                got, expected = got[:-10], expected[:-10]
            assert got == expected, f"{words}\n  here     {got}\n  in Redis {expected}"


def test_random_scripts_give_the_same_state_everywhere():
    """Each process has its memory elsewhere, and one of them other memory in use."""
    rng = random.Random(SEED)
    with Cluster(3) as c:
        c.nodes[0].call("CONFIG", "SET", "script-steps", 300000)
        clients = [node.conn() for node in c.nodes]
        ended = {"answered": 0}
        for i in range(400 * ROUNDS):
            script = random_script(rng)
            clients[0].send("EVAL_RO", "return string.rep('x', 1e6)", 0)
            clients[0].read()
            try:
                clients[i % 3].call("EVAL", script, 1, "found", i % 50)
                ended["answered"] += 1
            except ReplyError as e:
                word = "budget" if "the script was ended" in str(e) else str(e).split()[0]
                ended[word] = ended.get(word, 0) + 1
            if i % 50 == 49:
                c.same_digest()
        print(f"     {ended}")
        assert ended["answered"] > 100 and ended["budget"] > 0 and ended["ERR"] > 0 and ended["ODD"] > 0, ended


def test_scripts_are_known_after_failures():
    with Cluster(3, room=1) as c:
        sha = c.nodes[0].call("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])").decode()
        c.nodes[1].call("FUNCTION", "LOAD", "#!lua name=lib\n"
                        "redis.register_function('up', function(keys) return redis.call('INCR', keys[1]) end)")
        n = 0
        for _ in range(3):
            old = c.leader()
            old.kill()
            for node in c.nodes:
                if node.alive():
                    assert node.call("EVALSHA", sha, 1, "n") == n + 1
                    assert node.call("FCALL", "up", 1, "n") == n + 2
                    n += 2
            old.start().wait_ready()
            assert old.call("EVALSHA", sha, 1, "n") == n + 1
            n += 1
        # One that has lost everything gets a copy of the state.
        lost = c.nodes[0]
        lost.kill()
        code, _, err = tool("repair", "--dir", lost.dir, "--from-peers", "--yes")
        assert code == 0, err
        lost.start().wait_ready()
        assert lost.call("SCRIPT", "EXISTS", sha) == [1]
        assert lost.call("FCALL", "up", 1, "n") == n + 1
        c.same_digest()
        # All of it is in a backup.
        backup = os.path.join(c.dir, "backup.zst")
        code, _, err = tool("backup", "--quiet", "--out", backup, *at(c.nodes[1]))
        assert code == 0, err
        with Cluster(1) as restored:
            node = restored.nodes[0]
            node.stop()
            shutil.rmtree(node.dir)
            code, _, err = tool("restore", backup, "--dir", node.dir, "--peer-address",
                                f"127.0.0.1:{node.peer_port}")
            assert code == 0, err
            node.is_alone = True
            node.start().wait_ready()
            assert node.call("EVALSHA", sha, 1, "n") == n + 2
            assert node.call("FCALL", "up", 1, "n") == n + 3


def test_what_is_undone_is_told_to_nobody():
    with Cluster(3) as c:
        c.nodes[0].call("CONFIG", "SET", "script-steps", 2500000)
        c.nodes[0].call("CONFIG", "SET", "notify-keyspace-events", "KEA")
        listeners = [node.conn() for node in c.nodes]
        for listener in listeners:
            listener.call("PSUBSCRIBE", "*")
        waiting = c.nodes[1].conn()
        waiting.send("BLPOP", "queue", 0)
        wait_for("the client to stand in line", lambda: c.leader().counter("dispatch_waiting") == 1)
        client = c.nodes[2].conn()
        for end in "error('no')", "error(redis.error_reply('NO no'))", "while true do end":
            try:
                client.call("EVAL", f"redis.call('SET', 'k', 1) redis.call('PUBLISH', 'news', 'x') "
                                    f"redis.call('RPUSH', 'queue', 'x') {end}", 0)
                raise AssertionError("it has not failed")
            except ReplyError:
                pass
        client.call("EVAL", "redis.call('PUBLISH', 'news', 'first') redis.call('RPUSH', 'queue', 'first')", 0)
        assert waiting.read() == [b"queue", b"first"]
        for listener in listeners:
            message = listener.read()
            assert message[2:] == [b"news", b"first"], message


def load_function(conn, body, flags=""):
    conn.call("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nredis.register_function{function_name='f', "
              f"callback=function(keys) return redis.call({body}) end, flags={{{flags}}}}}")


def test_what_only_reads_leaves_the_log_alone():
    with Cluster(3) as c:
        clients = [node.conn() for node in c.nodes]
        sha = clients[0].call("SCRIPT", "LOAD", "#!lua flags=no-writes\nreturn redis.call('GET', KEYS[1])").decode()
        load_function(clients[1], "'GET', keys[1]", "'no-writes'")
        for database in 3, 0:
            for client in clients:
                client.call("SELECT", database)
            clients[2].call("SET", "n", database)
            c.same_digest()
            before = c.leader().info()["raft_last_index"]
            for client in clients:
                for _ in range(50):
                    assert client.call("EVALSHA", sha, 1, "n") == b"%d" % database
                    assert client.call("FCALL", "f", 1, "n") == b"%d" % database
            assert c.leader().info()["raft_last_index"] == before
        # A node that was away knows them as well.
        node = c.followers()[0]
        node.kill()
        node.start().wait_ready()
        clients = [node.conn() for node in c.nodes]
        if in_tenant.NAME:  # a start does not visit realms, so the node learns this from the first call
            assert node.call("EVALSHA", sha, 1, "n") == node.call("FCALL", "f", 1, "n")
        c.same_digest()
        before = c.leader().info()["raft_last_index"]
        assert node.call("EVALSHA", sha, 1, "n") == node.call("FCALL", "f", 1, "n") == b"0"
        assert c.leader().info()["raft_last_index"] == before
        # Another function takes the place of this one, again and again: no node calls the wrong one, and each client
        # sees what its own calls have done.
        n = 0
        for i in range(30):
            load_function(clients[i % 3], "'INCR', keys[1]")
            for client in clients:
                client.send("FCALL", "f", 1, "n")
                client.send("GET", "n")
                n += 1
                assert (client.read(), client.read()) == (n, b"%d" % n)
            load_function(clients[i % 3], "'GET', keys[1]", "'no-writes'")
            for client in clients:
                assert client.call("FCALL", "f", 1, "n") == b"%d" % n
        c.same_digest()


if __name__ == "__main__":
    run_tests([test_what_only_reads_leaves_the_log_alone,
               test_answers_are_those_of_redis, test_random_scripts_give_the_same_state_everywhere,
               test_scripts_are_known_after_failures, test_what_is_undone_is_told_to_nobody])
