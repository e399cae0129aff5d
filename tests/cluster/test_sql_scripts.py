#!/usr/bin/env python3
"""Scripts in hf_commands: atomicity, permissions, budgets, shards and the archive.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_scripts.py [part of a test's name ...]"""
import json

from archives import Directory, start_archive, wait_archived
from harness import Cluster, run_tests, wait_for
from hrana_wire import Stream, execute
from replies import aborts, error_of, in_multi, new_user, outcome, pipeline, rows
from shards import Sharded

INCR = "return redis.call('INCR', KEYS[1])"
TOO_LONG = "ERR the scripts of this request together take more than the 1000000 steps"


def create(conn, *database):
    conn.call("SQL.EXEC", *database, "CREATE TABLE t(words)")
    conn.call("SQL.EXEC", *database,
              "CREATE TRIGGER run AFTER INSERT ON t BEGIN INSERT INTO hf_commands VALUES (new.words); END")


def insert(*commands, database=()):
    """A statement with a row for each command, which the trigger runs."""
    return ("SQL.EXEC", *database, "INSERT INTO t SELECT value FROM json_each(?)", json.dumps(commands))


def state(conn):
    return rows(conn, "SELECT count(*) FROM t"), conn.call("GET", "n")


def undone(conn, error, *commands):
    before = state(conn)
    text = error_of(conn, *insert(("EVAL", INCR, 1, "n"), *commands))
    assert text.startswith(error) and state(conn) == before, text


def check_calls(c, conn):
    sha = conn.call("SCRIPT", "LOAD", INCR).decode()
    conn.call("FUNCTION", "LOAD", f"#!lua name=l\nredis.register_function('f', function(KEYS) {INCR} end)")
    conn.call(*insert(("EVAL", INCR, 1, "n"), ("EVALSHA", sha, 1, "n"), ("FCALL", "f", 1, "n")))
    assert state(conn) == ([[3]], b"3")

    worker, push = c.leader().conn(), "redis.call('RPUSH', KEYS[1], #ARGV .. ARGV[#ARGV])"
    worker.send("BLPOP", "jobs", 0)
    wait_for("the worker", lambda: c.leader().info("clients")["blocked_clients"] == "1")
    undone(conn, "NOSCRIPT", ("EVAL", push, 1, "jobs", "undone"), ("EVALSHA", "0" * 40, 0))
    conn.call("SQL.EXEC", "INSERT INTO hf_commands(words, arg1) VALUES (?, x'00ff')",
              json.dumps(["EVAL", push, 1, "jobs", *range(999)]))
    assert worker.read() == [b"jobs", b"1000\0\xff"]

    undone(conn, "ERR Function not found", ("FCALL", "absent", 0))
    undone(conn, "ERR Error compiling", ("EVAL", "(", 0))
    undone(conn, "ERR no", ("EVAL", "redis.call('FLUSHALL') error('no', 0)", 0))
    undone(conn, "SOLD out", ("EVAL", "#!lua flags=no-writes\nreturn redis.error_reply('SOLD out')", 0))
    for words in ("EVAL", INCR), ("EVAL", INCR, 2, "n"), ("EVAL_RO", "return 1", 0), ("SCRIPT", "FLUSH"):
        undone(conn, "SQLITE_ERROR hf_commands: ", words)
    for text in "''", "'\\255\\0\"'", "('X'):rep(9999)":  # a script's error need not begin with a code
        words = json.dumps(["EVAL", f"return {{err = {text}}}", 0])
        request = execute("INSERT INTO t VALUES (?)", {"type": "text", "value": words})
        reply = Stream(c.followers()[0]).fetch("/v3/pipeline", {"requests": [request]})
        assert reply[0] < 500 and "rolled back" in str(reply), reply

    good, bad = insert(("FCALL", "f", 1, "n")), insert(("FCALL", "f", 1, "n"), ("FCALL", "absent", 0))
    assert str(pipeline(conn, ["MULTI"], good, bad, ["EXEC"])[-1]).startswith("EXECABORT")
    assert state(conn) == ([[3]], b"3")
    pipeline(conn, ["MULTI"], ["SELECT", 1], good, ["SELECT", 0], ["EXEC"])
    assert state(conn) == ([[4]], b"4")


def check_permissions(c, conn):
    clerk = new_user(conn, c.followers()[0], "clerk", "+@all", "-fcall", "-del", "~table:*", "~n")
    clerk.call(*insert(("EVAL", INCR, 1, "n")))
    hidden = ("EVAL", "redis.call('INCR', 'secret')", 0)
    for words in ("FCALL", "f", 1, "n"), ("EVAL", INCR, 1, "secret"), ("EVAL", "redis.call('DEL', 'n')", 0), hidden:
        undone(clerk, "NOPERM", words)
    assert "failed: NOPERM" in str(pipeline(clerk, ["MULTI"], insert(hidden), ["EXEC"])[-1])


def check_budgets(conn):
    conn.call("CONFIG", "SET", "apply-memory", "16mb")
    large = [("EVAL", "redis.call('SET', KEYS[1], ('x'):rep(1000):rep(1000))", 1, f"large{i}") for i in range(40)]
    conn.call(*insert(large[0]))
    undone(conn, "ERR the request needs more memory than apply-memory", *large)

    conn.call("CONFIG", "SET", "script-steps", 1000000)
    slow = ("EVAL", "for i = 1, 400000 do end", 0)
    assert all(isinstance(reply, list) for reply in pipeline(conn, *[insert(slow, slow)] * 5))
    undone(conn, TOO_LONG, slow, slow, slow)
    aborts(in_multi(conn, *[insert(slow)] * 3), 3, "sql.exec", TOO_LONG)
    assert len(in_multi(conn, *[insert(slow)] * 2, slow)) == 3
    undone(conn, TOO_LONG, *[("EVAL", "return", 0)] * 1000)
    conn.call("FUNCTION", "LOAD", f"#!lua name=slow\n{slow[1]} redis.register_function('g', function() end)")
    undone(conn, TOO_LONG, *[("FCALL", "g", 0)] * 4)

    conn.call("CONFIG", "SET", "maxmemory", 1)
    wait_for("the limit", lambda: "OOM" in str(outcome(conn, "SET", "k", 1)))
    undone(conn, "OOM")
    conn.call(*insert(("EVAL", "redis.call('DEL', 'n')", 0)))
    assert conn.call("GET", "n") is None


def test_scripts_and_rows_commit_together():
    with Directory() as store, Cluster(3).with_sql() as c:
        conn = c.prevent_elections().followers()[0].conn()
        create(conn)
        start_archive(c, store)
        check_calls(c, conn)
        check_permissions(c, conn)
        check_budgets(conn)
        c.same_digest()
        digest = wait_archived(c)[1]
        assert store.restored() == digest
        assert "FCALL f 1 n" in store.run("log", store.url, "--key", "n")


def test_scripts_stay_in_the_slot_of_their_database():
    with Sharded(voters=1) as c:
        conn, name = c.members_of(0)[0].conn(), c.key_in(1, "tenant")
        database, own = ("DATABASE", name), f"{{{name}}}n"
        conn.call("SQL.DATABASE", "CREATE", name)
        create(conn, *database)
        good = ("EVALSHA", conn.call("SCRIPT", "LOAD", INCR).decode(), 1, own)
        conn.call(*insert(good, database=database))
        for bad in ("EVAL", INCR, 1, c.key_in(1)), ("EVAL", "redis.pcall('INCR', 'other')", 1, own):
            assert error_of(conn, *insert(good, bad, database=database)).startswith("CROSSSLOT")
        assert conn.call("GET", own) == b"1" and len(conn.call("SQL.QUERY", *database, "SELECT * FROM t")[3]) == 1


if __name__ == "__main__":
    run_tests([test_scripts_and_rows_commit_together, test_scripts_stay_in_the_slot_of_their_database])
