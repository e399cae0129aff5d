#!/usr/bin/env python3
"""An error undoes a transaction or script that has a write that Redis lacks. Others behave as in Redis.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_whole.py [part of a test's name ...]"""
import re

from harness import HOLDFASTD, Cluster, ReplyError, at, run_tests, tool, wait_for
from releases import LAST_LEVEL, finalize, level, old_server
from replies import aborts, answer, in_multi, rows, txn_branch

COUNT, WRONG = ("INCR", "count"), ("INCR", "text")
RECORD, ROW = ("HF.PRODUCE", "events", "VALUE", "v"), ("SQL.EXEC", "INSERT INTO t VALUES (1)")
INCR, PRODUCE = "redis.call('INCR', 'count') ", "redis.call('HF.PRODUCE', 'events', 'VALUE', 'v') "
DENY = "return redis.error_reply('DENIED wrong password')"


def prepare(conn):
    conn.call("HF.TOPIC", "CREATE", "events", "PARTITIONS", 1)
    conn.call("SQL.EXEC", "CREATE TABLE t(n CHECK (n > 0))")
    conn.call("SET", "text", "a")
    return conn.call("HF.LOCK", "lock", 600000)


def totals(conn):
    end = conn.call("HF.TOPIC", "OFFSETS", "events")[0]
    return int(conn.call("GET", "count") or 0), end[end.index(b"end") + 1], len(rows(conn, "SELECT * FROM t"))


def script(text):
    return "EVAL", text, 0


def check_transactions(conn, token):
    own_writes = (ROW, RECORD, ("HF.GROUP", "COMMIT", "g", "events", 0, 0), ("HF.FENCED", "lock", token, *COUNT),
                  ("HF.CAS", "new", "VERSION", 0, 1), ("HF.LOCK", "new", 1000), ("HF.UNLOCK", "lock", token),
                  ("HF.TXN", "THEN", *txn_branch([COUNT])), script(PRODUCE))
    for write in own_writes:
        aborts(in_multi(conn, COUNT, write, ("PING",), WRONG), 4, "incr", "ERR value")
        aborts(in_multi(conn, ("LLEN", "text"), COUNT, WRONG, write), 1, "llen", "WRONGTYPE")
        aborts(in_multi(conn, ("SELECT", 0), WRONG, ("SELECT", 1), write), 2, "incr", "ERR value")
        aborts(answer(conn, "HF.TXN", "THEN", *txn_branch([write, COUNT, WRONG])), 3, "incr", "ERR value")
    aborts(in_multi(conn, COUNT, ("SQL.EXEC", "INSERT INTO t VALUES (-1)"), RECORD), 2, "sql.exec", "SQLITE_CONSTRAINT")
    aborts(in_multi(conn, COUNT, ("HF.FENCED", "lock", token + 1, *ROW)), 2, "hf.fenced", "FENCED")
    aborts(in_multi(conn, RECORD, ("SET", "k", "v", "EX", 0)), 2, "set", "ERR invalid expire")
    plain = "THEN", *txn_branch([COUNT, WRONG])
    for words in (("HF.TXN", "IF", 1, "LOCK", "lock", token, *plain), ("HF.FENCED", "lock", token, "HF.TXN", *plain),
                  ("HF.TXN", *plain, "ELSE", *txn_branch([RECORD]))):
        aborts(answer(conn, *words), 2, "incr", "ERR value")
    for commands in (RECORD, ("SELECT", 16)), (("CLIENT", "SETNAME", "a b"), RECORD):
        conn.call("MULTI")
        conn.call(*commands[0])
        assert isinstance(answer(conn, *commands[1]), ReplyError) and str(answer(conn, "EXEC")).startswith("EXECABORT")
    assert "cannot be undone" in str(in_multi(conn, RECORD, ("FUNCTION", "FLUSH")))
    assert totals(conn) == (0, 0, 0) and conn.call("EXISTS", "lock", "new") == 1
    assert conn.call("HF.GROUP", "OFFSET", "g", "events", 0) is None

    assert in_multi(conn, COUNT, RECORD) == [1, [0, 0]], "the replies are those of the client's commands"
    assert in_multi(conn, ("HF.ATOMIC",), COUNT, RECORD) == ["OK", 2, [0, 1]]
    assert conn.call("HF.TXN", "THEN", *txn_branch([("HF.ATOMIC",), RECORD]))[1] == ["OK", [0, 2]]
    replies = in_multi(conn, COUNT, ("SQL.QUERY", "SELECT 1"), ("HF.GETV", "text"), script(INCR), WRONG)
    assert isinstance(replies[4], ReplyError) and totals(conn) == (4, 3, 0), replies
    assert isinstance(conn.call("HF.TXN", *plain)[1][1], ReplyError) and totals(conn) == (5, 3, 0)
    conn.call("DEL", "count")


def check_scripts(conn, token):
    def adds(words):
        before = totals(conn)
        assert isinstance(answer(conn, *words), ReplyError), words
        return tuple(after - earlier for after, earlier in zip(totals(conn), before))

    conn.call("FUNCTION", "LOAD", f"#!lua name=l\nredis.register_function('deny', function() {INCR}{DENY} end)")
    session = conn.call("HF.SESSION", "OPEN")
    for words in (script(INCR + DENY), script(INCR + "return {err = 'x'}"), ("FCALL", "deny", 0),
                  script(INCR + "return redis.pcall('INCR', 'text')"), ("HF.ONCE", session, 1, *script(INCR + DENY))):
        assert adds(words) == (1, 0, 0), words
    for words in (script(INCR + "error(redis.error_reply('DENIED'))"), script(INCR + "redis.call('INCR', 'text')"),
                  script(INCR + PRODUCE + DENY),
                  script(INCR + "return redis.pcall('HF.PRODUCE', 'events', 'PARTITION', 9, 'VALUE', 1)"),
                  script(INCR + "return redis.error_reply('TRYAGAIN later')"),
                  ("HF.ONCE", session, 1, *script(INCR + DENY)), ("HF.FENCED", "lock", token, *script(INCR + DENY)),
                  ("SQL.EXEC", "INSERT INTO hf_commands(arg1, arg2, arg3) VALUES ('EVAL', ?, 0)", INCR + DENY)):
        assert adds(words) == (0, 0, 0), words
    assert str(in_multi(conn, script(INCR + DENY), COUNT)[0]).startswith("DENIED") and totals(conn)[0] == 7
    aborts(in_multi(conn, ("HF.ATOMIC",), script(INCR + DENY)), 2, "eval", "DENIED")
    assert totals(conn)[0] == 7


def check_comparisons(conn):
    for stored, sign, given, is_true in ((99, ">", 100, 0), (99, "<", 100, 1), (-5, "<", -3, 1), ("9.5", "<", 10, 1),
                                         ("1.10", ">", "1.1", 0), ("1.10", "=", "1.1", 0), ("1e5", "<", "2e3", 1),
                                         ("99a", ">", 100, 1), (2**64 + 1, ">", 2**64, 1), ("", "<", 0, 1)):
        conn.call("SET", "balance", stored)
        assert conn.call("HF.TXN", "IF", 1, "VALUE", "balance", sign, given, "THEN", 0)[0] == is_true, stored


def test_errors_undo_what_redis_lacks():
    with Cluster() as c:
        conn = c.prevent_elections().followers()[0].conn()
        token = prepare(conn)
        check_transactions(conn, token)
        check_scripts(conn, token)
        check_comparisons(conn)
        c.same_digest()
        c.nodes[0].kill()
        c.nodes[0].start().wait_ready()
        c.same_digest()


def test_the_rules_begin_when_the_upgrade_is_finalized():
    c = Cluster(1)
    node = c.node(1)
    c.binary = node.binary = old_server()
    with c:
        wait_for("the level of the release", lambda: level(node) == LAST_LEVEL)
        prepare(node.conn())
        listed = node.call("SCRIPT", "LOAD", INCR + "\n" + DENY).decode()
        for harmless in INCR, INCR + "error(redis.error_reply('DENIED'))", "#!lua flags=no-writes\n" + DENY:
            node.call("SCRIPT", "LOAD", harmless)
        node.call("HF.TENANT", "CREATE", "acme", "secret")
        tenant = node.conn()
        tenant.call("AUTH", "acme", "secret")
        tenant.call("FUNCTION", "LOAD",
                    "#!lua name=l\nredis.register_function('f', function() return {err='\x1b'} end)")
        assert node.stop() == 0
        node.binary = HOLDFASTD
        conn = node.start().wait_ready().conn()

        assert len(in_multi(conn, RECORD, WRONG)) == 2 and isinstance(answer(conn, *script(INCR + DENY)), ReplyError)
        assert totals(conn) == (0, 1, 0)
        code, _, errors = tool("upgrade", "finalize", *at(node))
        assert code != 0 and level(node) == LAST_LEVEL and "raise the error" in errors and "\x1b" not in errors, errors
        found = set(re.findall(r"  (.*), line (\d+): ", errors))
        assert len(found) == 3 and found > {(f"script {listed}", "2"), ("tenant acme: library l", "2")}, errors
        finalize([node])
        aborts(in_multi(conn, RECORD, WRONG), 2, "incr", "ERR")
        assert isinstance(answer(conn, *script(INCR + DENY)), ReplyError)
        node.kill()
        assert totals(node.start().wait_ready().conn()) == (1, 1, 0)


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
