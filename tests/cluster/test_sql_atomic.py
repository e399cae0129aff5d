#!/usr/bin/env python3
"""SQL together with keys, streams and topics: inside transactions, through hf_commands, and in the archive.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_atomic.py [part of a test's name ...]"""
import json
import random
import sqlite3

from archives import Directory, moment, start_archive, wait_archived
from harness import Cluster, ReplyError, at, run_tests, tool, wait_for
from hrana_wire import Stream, refusal
from replies import aborts, answer, in_multi, new_user, rows, subscribe, txn_branch


def fails(conn, prefix, *words):
    reply = answer(conn, *words)
    assert isinstance(reply, ReplyError) and str(reply).startswith(prefix), (words, reply)
    return str(reply)


def txn(condition, then, otherwise=()):
    return ("HF.TXN", "IF", 1, *condition, "THEN", *txn_branch(then), "ELSE", *txn_branch(otherwise))


def atomic(*commands):
    return ("HF.TXN", "ATOMIC", "THEN", *txn_branch(commands))


def command(*words):
    return ("SQL.EXEC", "INSERT INTO hf_commands VALUES (?)", json.dumps(words))


def check_replies(c, conn):
    statement = ("TYPES", "tifbn", "SELECT ? AS a, ? AS b, ? AS c, ? AS d, ? AS e", "x", -2**63, 0.1, b"\0\xff", "")
    columns = [b"a", b"b", b"c", b"d", b"e"]
    assert conn.call("SQL.QUERY", *statement) == [
        b"columns", columns, b"rows", [[b"x", -2**63, b"0.1", b"\0\xff", None]], b"changes", 0, b"last-rowid", 0]
    resp3 = c.nodes[0].conn()
    resp3.call("HELLO", 3)
    assert resp3.call("SQL.EXEC", *statement)[b"rows"] == [[b"x", -2**63, 0.1, b"\0\xff", None]]
    assert resp3.call("SQL.QUERY", "SELECT 9e999, 2.0")[b"rows"] == [[float("inf"), 2.0]]
    fails(conn, "SQLITE_ERROR no such table", "SQL.QUERY", "SELECT * FROM absent")
    fails(conn, "SQLITE_READONLY", "SQL.QUERY", "CREATE TABLE absent(a)")
    fails(conn, "SQL_MANY_STATEMENTS", "SQL.EXEC", "SELECT 1; SELECT 2")
    fails(conn, "ERR SQL is not allowed from script", "EVAL", "return redis.call('SQL.QUERY', 'SELECT 1')", 0)


def check_multi(c, conn):
    other = c.leader().conn()
    replies = in_multi(conn, ("SQL.EXEC", "CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)"), ("SELECT", 2),
                       ("SQL.EXEC", "INSERT INTO t VALUES (7, 'a')"), ("INCR", "n"), ("SELECT", 0),
                       ("SQL.QUERY", "SELECT last_insert_rowid(), v FROM t"))
    assert replies[3] == 1 and replies[5][3] == [[7, b"a"]], replies
    for name, statement, error in (("sql.exec", "INSERT INTO t(v) VALUES ('a')", "SQLITE_CONSTRAINT"),
                                   ("sql.exec", "BEGIN", "ERR"), ("sql.query", "DELETE FROM t", "SQLITE_READONLY")):
        aborts(in_multi(conn, ("SQL.EXEC", "INSERT INTO t(v) VALUES ('b')"), (name, statement)), 2, name, error)
    conn.call("WATCH", "w")
    other.call("SET", "w", 1)
    assert in_multi(conn, ("SQL.EXEC", "INSERT INTO t(v) VALUES ('watched')"), ("SET", "w", 2)) is None
    token = conn.call("HF.LOCK", "lock", 600000)
    fails(conn, "FENCED", "HF.FENCED", "lock", token + 1, "SQL.EXEC", "INSERT INTO t(v) VALUES ('fenced')")
    assert conn.call("HF.FENCED", "lock", token, "SQL.QUERY", "SELECT v FROM t")[3] == [[b"a"]]
    session = conn.call("HF.SESSION", "OPEN")
    for seq, value in (1, "'once'"), (2, "random()"):
        once = ("HF.ONCE", session, seq, "SQL.EXEC", f"INSERT INTO t(v) VALUES ({value}) RETURNING v")
        assert conn.call(*once) == other.call(*once)
    assert rows(conn, "SELECT count(*) FROM t") == [[3]]
    fenced = ("HF.FENCED", "lock", token, "SQL.EXEC", "DELETE FROM t")
    assert "more than 64 combinations" in str(in_multi(conn, ("SET", "w", 3), *[fenced] * 7))
    big = in_multi(conn, ("SQL.EXEC", "INSERT INTO t(v) VALUES (zeroblob(17e6)) RETURNING v"),
                   ("SQL.QUERY", "SELECT count(*) FROM t"))
    aborts(big, 1, "sql.exec", "RESPONSE_TOO_LARGE")
    assert rows(conn, "SELECT count(*) FROM t") == [[3]] and conn.call("GET", "w") == b"1"
    assert in_multi(conn, ("SQL.EXEC", "INSERT INTO t(v) VALUES (zeroblob(12e5))"))[0][5] == 1


def check_random_nesting(c, conn):
    """Conditions depend on earlier commands of the same transaction, and many transactions are in flight."""
    rng, keys = random.Random(1), set()
    model = sqlite3.connect(":memory:", isolation_level=None)
    token = conn.call("HF.LOCK", "fence", 600000)

    class Failed(Exception):
        pass

    def generate(depth):
        words, run = generate_any(depth)

        def run_checked():
            reply = run()
            if model.in_transaction and isinstance(reply, str) and reply != "OK":
                raise Failed
            return reply
        return words, run_checked

    def run_atomically(run):
        keys_before = set(keys)
        model.execute("SAVEPOINT s")
        try:
            return run()
        except Failed:
            model.execute("ROLLBACK TO s")
            keys.clear()
            keys.update(keys_before)
            return "EXECABORT"
        finally:
            model.execute("RELEASE s")

    def generate_any(depth):
        """Returns the words, and a function that runs them on the model."""
        kind, n, key = rng.randrange(8 if depth else 5), rng.randrange(12), f"k{rng.randrange(3)}"
        if kind < 4:
            text = (f"INSERT INTO m VALUES ({n}, (SELECT count(*) FROM m)) RETURNING v", "SELECT * FROM m",
                    f"DELETE FROM m WHERE id = {n} RETURNING v", "UPDATE m SET v = v + id")[kind]

            def run_sql():
                try:
                    return [list(row) for row in model.execute(text)]
                except sqlite3.IntegrityError:
                    return "SQLITE_CONSTRAINT"
            return ("SQL.QUERY" if kind == 1 else "SQL.EXEC", text), run_sql
        if kind == 4 and n % 2:
            return ("SET", key, 1), lambda: keys.add(key) or "OK"
        if kind == 4:
            return ("UNLINK", key), lambda: int(key in keys and not keys.remove(key))
        if kind == 5:
            words, run = generate(depth - 1)
            return ("HF.FENCED", "fence", token + n % 2, *words), lambda: "FENCED" if n % 2 else run()
        mode = ["ATOMIC"] * (kind == 6)
        branches = [[generate(depth - 1) for _ in range(rng.randrange(limit))] for limit in (4, 3)]
        is_atomic = mode or any(words[0] in ("SQL.EXEC", "HF.FENCED", "HF.TXN") for b in branches for words, _ in b)
        name, *rest = txn(("EXISTS", key), *([words for words, _ in branch] for branch in branches))

        def run_branch():
            return [int(key in keys), [run() for _, run in branches[key not in keys]]]
        return (name, *mode, *rest), lambda: run_atomically(run_branch) if is_atomic else run_branch()

    def simplify(reply):
        if isinstance(reply, list):
            return reply[3] if reply[0] == b"columns" else [reply[0], [simplify(inner) for inner in reply[1]]]
        return str(reply).split()[0] if isinstance(reply, ReplyError) else reply

    schema = "CREATE TABLE m(id INTEGER PRIMARY KEY, v)"
    conn.call("SQL.EXEC", schema)
    model.execute(schema)
    commands = [generate(2) for _ in range(300)]
    conn.raw(b"".join(conn.encode(*words) for words, _ in commands))
    for words, run in commands:
        reply, expected = simplify(conn.read()), run()
        assert reply == expected, (words, reply, expected)
    assert rows(conn, "PRAGMA integrity_check") == [[b"ok"]]


def check_commands(c, conn):
    blocked, listener = c.nodes[0].conn(), c.nodes[1].conn()
    conn.call("CONFIG", "SET", "notify-keyspace-events", "Eh")
    conn.call("HF.TOPIC", "CREATE", "changes")
    conn.call("SQL.EXEC", "CREATE TABLE orders(id INTEGER PRIMARY KEY, data)")
    conn.call("SQL.EXEC", """CREATE TRIGGER capture AFTER INSERT ON orders BEGIN
        INSERT INTO hf_commands(words) VALUES (json_array('XADD', 'orders', '*', 'row', json_object('id', new.id)));
        INSERT INTO hf_commands(words, arg1) VALUES (json_array('HF.PRODUCE', 'changes', 'VALUE'), new.data);
        INSERT INTO hf_commands(arg1, arg2, arg3, arg4) VALUES ('HSET', 'data', new.id, new.data);
        INSERT INTO hf_commands VALUES (json_array('INCR', 'count'));
    END""")
    listener.call("SUBSCRIBE", "__keyevent@0__:hset", "end")
    blocked.send("XREAD", "BLOCK", 0, "STREAMS", "orders", 0)
    insert = ("SQL.EXEC", "TYPES", "b", "INSERT INTO orders(data) VALUES (?)", b"\0\xff")

    conn.call("SET", "count", "text")
    assert "INCR in hf_commands" in fails(conn, "ERR value is not an integer", *insert)
    aborts(in_multi(conn, insert, ("SQL.QUERY", "SELECT * FROM orders"), ("DEL", "count")), 1, "sql.exec", "ERR value")
    assert conn.call("DEL", "count") == 1
    assert rows(conn, "SELECT * FROM orders") == [] and conn.call("EXISTS", "orders", "data") == 0
    fails(conn, "SQLITE_CONSTRAINT", "SQL.EXEC", "INSERT INTO orders VALUES (5, 'a'), (5, 'b')")

    conn.call("SELECT", 3)
    assert conn.call(*insert)[7] == 1
    conn.call("SELECT", 0)
    assert [fields for _, fields in blocked.read()[0][1]] == [[b"row", b'{"id":1}']]
    conn.call(*command("PUBLISH", "end", "now"))
    assert [listener.read()[-1] for _ in range(3)] == [2, b"data", b"now"]
    assert conn.call("HGETALL", "data") == [b"1", b"\0\xff"] and conn.call("GET", "count") == b"1"
    assert str(conn.call("HF.FETCH", "changes", 0, 0)).count(r"\x00\xff") == 1

    for words in (("GET", "k"), ("FLUSHALL",), ("SCRIPT", "FLUSH"), ("BLPOP", "k", 0), ("SQL.EXEC", "SELECT 1"),
                  ("ACL", "SETUSER", "u"), ("HF.TOPIC", "DELETE", "changes"), ("HF.LOCK", "l", 1000), ("_level", 9),
                  ("HF.TXN", "THEN", 0), ("SET", "k"), ("SET", "k", "v", "EX", 0), ()):
        fails(conn, "SQLITE_ERROR hf_commands: ", *command(*words))

    fails(conn, "ERR a key is NULL", "SQL.EXEC", "INSERT INTO hf_commands VALUES (json_array('INCR', 'n:' || NULL))")

    conn.call("ACL", "SETUSER", "clerk", "on", ">secret", "+@all", "~table:*", "~orders", "~topic:*", "~data")
    clerk = c.followers()[0].conn()
    clerk.call("AUTH", "clerk", "secret")
    fails(clerk, "NOPERM", *insert)
    aborts(in_multi(clerk, insert), 1, "sql.exec", "NOPERM")
    conn.call("ACL", "SETUSER", "clerk", "~count")
    clerk.call(*insert)

    conn.call("CONFIG", "SET", "maxmemory", 1)
    wait_for("the limit", lambda: str(answer(conn, "SET", "w", 1)).startswith("OOM"))
    fails(conn, "OOM", *insert)
    aborts(in_multi(conn, insert), 1, "sql.exec", "OOM")
    conn.call(*command("DEL", "data"))
    assert conn.call("SQL.EXEC", "UPDATE orders SET data = 'without commands'")[5] == 2
    assert conn.call("XLEN", "orders") == 2 and conn.call("EXISTS", "data") == 0

    conn.call("CONFIG", "SET", "maxmemory", 0, "min-free-disk", "1024gb")
    wait_for("the full disk", lambda: str(answer(conn, "SET", "w", 1)).startswith("NOSPACE"))
    fails(conn, "NOSPACE", *command("SET", "w", 2))
    fails(conn, "NOSPACE", *txn(("ABSENT", "data"), [command("SET", "w", 2)]))
    assert in_multi(conn, command("DEL", "w"), ("SQL.EXEC", "DELETE FROM orders"))[1][5] == 2


def test_rows_and_keys_change_together():
    with Cluster() as c:
        conn = c.followers()[0].conn()
        for check in check_replies, check_multi, check_random_nesting, check_commands:
            check(c, conn)
        c.same_digest()


ATOMIC = ("HF.ATOMIC",)
EVENT = ("HF.PRODUCE", "events", "VALUE", "placed")


def order(number):
    return ("SQL.EXEC", "INSERT INTO orders VALUES (?)", number)


def totals(conn):
    """The numbers of rows and events, and the count that the trigger keeps."""
    return (rows(conn, "SELECT count(*) FROM orders")[0][0], str(conn.call("HF.FETCH", "events", 0, 0)).count("placed"),
            int(conn.call("GET", "count") or 0))


def check_nothing_remains(c, conn):
    conn.call("CONFIG", "SET", "notify-keyspace-events", "Eg$l")
    conn.call("HF.TOPIC", "CREATE", "events")
    conn.call("SQL.EXEC", "CREATE TABLE orders(id INTEGER PRIMARY KEY)")
    conn.call("SQL.EXEC", """CREATE TRIGGER tally AFTER INSERT ON orders BEGIN
        INSERT INTO hf_commands VALUES (json_array('INCR', 'count')); END""")
    assert in_multi(conn, ATOMIC, order(1), EVENT)[0] == "OK"
    conn.call("SET", "text", "a")
    token, lease = conn.call("HF.LOCK", "held", 600000), conn.call("HF.LEASE", "GRANT", 600000)
    c.nodes[0].call("GET", "text")  # so that the node has applied the changes above
    listener = subscribe(c.nodes[0], "PSUBSCRIBE", "*")
    waiter, watcher = c.nodes[1].conn(), c.nodes[2].conn()
    waiter.send("BLPOP", "queue", 0)
    watcher.call("WATCH", "text")
    wait_for("the waiting client", lambda: c.leader().counter("dispatch_waiting") == 1)
    changes = [order(2), EVENT, ("HF.PRODUCE", "events", "VALUE", "placed" * 100000),
               ("HF.TOPIC", "CREATE", "new"), ("HF.PRODUCE", "new", "VALUE", 1),
               ("HF.GROUP", "COMMIT", "g", "events", 0, 1), ("SQL.EXEC", "CREATE TABLE more(v)"), ("PUBLISH", "c", 1),
               ("RPUSH", "queue", "lost"), ("HF.UNLOCK", "held", token), ("HF.LOCK", "other", 600000),
               ("HF.LEASE", "REVOKE", lease), ("EVAL", "return redis.call('APPEND', 'text', 'b')", 0), ("PING",),
               ("SELECT", 4), ("SET", "elsewhere", 1), ("SELECT", 0), ("SWAPDB", 0, 4), ("FLUSHALL",),
               ("HF.TOPIC", "DELETE", "events"), ("SET", "text", "c")]
    failures = {"SQLITE_CONSTRAINT": order(1), "WRONGTYPE": ("LLEN", "text"), "ERR value": ("INCR", "text"),
                "SQLITE_ERROR": ("SQL.QUERY", "SELECT * FROM absent"), "ERR syntax": ("SET", "k", "v", "LATER"),
                "SQL_CHANGES": ("SQL.EXEC", "CHANGES", 1, "DELETE FROM orders"),
                "ERR no": ("EVAL", "error('no', 0)", 0), "FENCED": ("HF.FENCED", "held", token, "DEL", "text"),
                "EXECABORT": ("HF.TXN", "THEN", 2, 2, "INCR", "n", 2, "INCR", "text")}
    for error, words in failures.items():
        aborts(in_multi(conn, ATOMIC, *changes, words, order(3)), len(changes) + 2, words[0].lower(), error)
    assert totals(conn) == (1, 1, 1) and conn.call("HF.TOPIC", "LIST") == [b"events"]
    assert sorted(conn.call("KEYS", "*")) == [b"count", b"held", b"text"] and conn.call("HF.GROUP", "LIST") == []
    assert conn.call("HF.LEASE", "KEEPALIVE", lease) and conn.call("HF.FENCED", "held", token, "GET", "text") == b"a"
    fails(conn, "SQLITE_ERROR no such table", "SQL.QUERY", "SELECT * FROM more")
    assert in_multi(watcher, ATOMIC, ("PUBLISH", "c", "first"), ("RPUSH", "queue", "kept")) == ["OK", 1, 1]
    assert listener.read()[-1] == b"first" and waiter.read() == [b"queue", b"kept"]
    watcher.call("WATCH", "text")
    conn.call("APPEND", "text", "b")
    assert in_multi(watcher, ATOMIC, order(1)) is None


def check_what_may_be_queued(c, conn):
    fails(conn, "ERR HF.ATOMIC must be the first", *ATOMIC)
    for first, second in ((("PING",), ATOMIC), (ATOMIC, ATOMIC), (ATOMIC, ("CLIENT", "SETNAME", "n")),
                          (ATOMIC, ("SELECT", 16))):
        conn.call("MULTI")
        conn.call(*first)
        fails(conn, "ERR", *second)
        fails(conn, "EXECABORT", "EXEC")
    assert "cannot be undone" in str(in_multi(conn, ATOMIC, ("FUNCTION", "FLUSH")))
    clerk = new_user(conn, c.nodes[0], "clerk", "+multi", "+exec", "+sql.exec", "+hf.produce", "~table:*", "~topic:*")
    aborts(in_multi(clerk, ATOMIC, EVENT, order(2)), 3, "sql.exec", "NOPERM")
    assert totals(conn) == (1, 1, 1)


def check_wrappers(c, conn):
    session, token = conn.call("HF.SESSION", "OPEN"), conn.call("HF.LOCK", "worker", 600000)
    once = [("HF.ONCE", session, seq, "HF.FENCED", "worker", token, *atomic(EVENT, order(2))) for seq in (1, 2)]
    first = conn.call(*once[0])
    assert len(first[1]) == 2 and c.leader().call(*once[0]) == first
    aborts(answer(conn, *once[1]), 2, "sql.exec", "SQLITE_CONSTRAINT")
    conn.call("SQL.EXEC", "DELETE FROM orders WHERE id = 2")
    aborts(answer(c.leader().conn(), *once[1]), 2, "sql.exec", "SQLITE_CONSTRAINT")
    aborts(in_multi(conn, ("DECR", "count"), atomic(order(2), EVENT, ("INCR", "text"))), 2, "hf.txn", "EXECABORT")
    assert in_multi(conn, ("DECR", "count"), order(2))[1][5] == 1 and totals(conn) == (2, 2, 2)


def check_demands(c, conn):
    conn.call("SQL.EXEC", "CREATE TABLE accounts(id INTEGER PRIMARY KEY, balance UNIQUE)")
    conn.call("SQL.EXEC", "CHANGES", 2, "INSERT INTO accounts VALUES (1, 36), (2, 5)")
    pay = ("SQL.EXEC", "CHANGES", 1, "TYPES", "i", "UPDATE accounts SET balance = balance - 10 WHERE balance >= ?", 10)
    # Each transaction is built on pages that an earlier one, which is still in flight, may not leave behind.
    requests = [words for i in range(40)
                for words in (("MULTI",), ATOMIC, pay, ("INCR", "paid" if i % 8 == 7 else "text"), ("EXEC",))]
    conn.raw(b"".join(conn.encode(*words) for words in requests))
    replies = [conn.read() for _ in requests][4::5]
    assert [i for i, reply in enumerate(replies) if isinstance(reply, list)] == [7, 15, 23], replies
    aborts(replies[-1], 2, "sql.exec", "SQL_CHANGES the statement would change 0 rows instead of 1")
    fails(conn, "SQL_CHANGES the statement would change 2 rows instead of 1", "SQL.EXEC", "CHANGES", 1,
          "DELETE FROM accounts")
    fails(conn, "SQL_CHANGES the statement would change 1 row instead of at least 2", "SQL.EXEC", "MINCHANGES", 2,
          *order(9)[1:])
    fails(conn, "SQL_CHANGES", "SQL.EXEC", "CHANGES", 1, "DROP TABLE accounts")
    fails(conn, "SQLITE_CONSTRAINT", "SQL.EXEC", "CHANGES", 2, "INSERT OR FAIL INTO accounts VALUES (3, 0), (4, 0)")
    double = ("SQL.EXEC", "MINCHANGES", 1, "UPDATE accounts SET balance = balance * 2")
    aborts(in_multi(conn, double, ("SQL.EXEC", "CHANGES", 0, "DELETE FROM accounts")), 2, "sql.exec", "SQL_CHANGES")
    assert in_multi(conn, double)[0][5] == 2
    assert rows(conn, "SELECT balance FROM accounts ORDER BY id") == [[12], [10]] and conn.call("GET", "paid") == b"3"
    assert totals(conn) == (2, 2, 2) and rows(conn, "PRAGMA integrity_check") == [[b"ok"]]


def check_above_maxmemory(c, conn):
    stream, session = Stream(c.followers()[0]), conn.call("HF.SESSION", "OPEN")
    grow, delete = (("EVAL", f"return redis.call('{name}', 'paid')", 0) for name in ("INCR", "DEL"))
    conn.call("CONFIG", "SET", "maxmemory", 1)
    wait_for("the limit", lambda: str(answer(conn, "SET", "w", 1)).startswith("OOM"))
    for statement in "BEGIN", "INSERT INTO accounts VALUES (3, 0)", "COMMIT", "DELETE FROM accounts WHERE id = 1":
        stream.sql(statement)
    assert tool("sql", *at(c.nodes[0]), "DELETE FROM accounts WHERE id = 2")[0] == 0
    assert refusal(stream.sql, "INSERT INTO orders VALUES (3)") == (200, "OOM")
    assert conn.call("HF.ONCE", session, 1, "SQL.EXEC", "DELETE FROM accounts RETURNING id")[3] == [[3]]
    for words in order(3), grow, ("HF.TXN", "THEN", *txn_branch([order(3)])):
        assert "failed: OOM" in str(in_multi(conn, EVENT, delete, ("SQL.EXEC", "DELETE FROM orders"), words))
        assert "failed: OOM" in fails(conn, "EXECABORT", "HF.TXN", "THEN", *txn_branch([EVENT, words]))
        assert "OOM" in fails(conn, "", "HF.ONCE", session, 3, *words)
    assert str(in_multi(conn, delete, grow)).startswith("EXECABORT Transaction discarded because of: OOM")
    fails(conn, "OOM", "HF.TXN", "THEN", *txn_branch([delete, grow]))
    aborts(in_multi(conn, ATOMIC, EVENT, order(3)), 3, "sql.exec", "OOM")
    assert totals(conn) == (2, 2, 2) and conn.call("HF.ONCE", session, 2, *delete) == 1
    # Other errors still concern only their command.
    replies = in_multi(conn, ("DEL", "held"), ("EVAL", "redis.call('DEL', 'text') error('no')", 0))
    assert replies[0] == 1 and isinstance(replies[1], ReplyError) and conn.call("EXISTS", "text"), replies
    conn.call("CONFIG", "SET", "maxmemory", 0, "sql-memory", "16mb")
    wait_for("the end of the limit", lambda: answer(conn, "SET", "w", 1) == "OK")
    assert conn.call("HF.ONCE", session, 3, *atomic(order(3), EVENT))[0] == 1
    large = ("SQL.EXEC", "INSERT INTO accounts VALUES (1, randomblob(5e7))")
    assert str(in_multi(conn, EVENT, large)).startswith("SQLITE_NOMEM the request was not executed")
    assert totals(conn) == (3, 3, 3)


def check_keys_do_not_wait_for_statements(c, conn):
    """A statement that is larger than maxmemory waits for the writer."""
    stream, large = Stream(c.leader()), c.leader().conn()
    conn.call("CONFIG", "SET", "maxmemory", "1mb", "sql-idle-timeout", 600000)
    stream.sql("BEGIN")
    large.send("SQL.EXEC", "INSERT INTO accounts VALUES (1, length(?))", "x" * 2000000)
    wait_for("the waiting statement", lambda: c.leader().counter("sql_write_queue") == 1)
    conn.call("SET", "w", 2)
    stream.sql("COMMIT")
    assert large.read()[5] == 1


def check_context_of_once(c, conn):
    clerk = new_user(conn, c.followers()[0], "scripter", "+@all", "~mine")
    session = clerk.call("HF.SESSION", "OPEN")
    clerk.call("SELECT", 5)
    clerk.call("HF.ONCE", session, 1, "SET", "mine", 1)
    assert clerk.call("GET", "mine") == b"1" and conn.call("EXISTS", "mine") == 0
    assert "permissions" in fails(clerk, "", "HF.ONCE", session, 2, "EVAL", "return redis.call('SET', 'text', 1)", 0)
    deepest = ("INCR", "mine")
    for _ in range(3):
        deepest = atomic(deepest)
    assert clerk.call("HF.ONCE", session, 3, *deepest)[1][0][1][0][1] == [2]


def test_an_error_undoes_the_whole_transaction():
    with Cluster().with_sql() as c:
        conn = c.prevent_elections().followers()[0].conn()
        for check in (check_nothing_remains, check_what_may_be_queued, check_wrappers, check_demands,
                      check_above_maxmemory, check_keys_do_not_wait_for_statements, check_context_of_once):
            check(c, conn)
        c.same_digest()
        conn.call("HF.PRODUCE", "events", "VALUE", "x")
        c.nodes[0].kill()
        c.nodes[0].start().wait_ready()
        c.same_digest()


def test_the_archive_restores_tables_to_a_moment():
    with Directory() as store, Cluster(1) as c:
        conn = c.leader().conn()
        conn.call("SQL.EXEC", "CREATE TABLE t(v)")
        conn.call("SQL.EXEC", "INSERT INTO t VALUES ('in the base')")
        start_archive(c, store)
        conn.call("SQL.EXEC", "INSERT INTO t VALUES (randomblob(12e5))")
        in_multi(conn, ("SQL.EXEC", "INSERT INTO t VALUES (random())"), command("SET", "k", "v"))
        index, digest = moment(c.leader())
        conn.call("SQL.EXEC", "DROP TABLE t")
        last = wait_archived(c)
        log = store.run("log", store.url)
        assert 'SQL "DROP TABLE t" PAGES' in log and "hf_commands" in store.run("log", store.url, "--key", "k"), log
        assert store.restored("--index", str(index)) == digest and store.restored() == last[1]
        assert "1200000" in store.run("sql", store.url, "--index", str(index), "SELECT max(length(v)) FROM t")


if __name__ == "__main__":
    run_tests([test_rows_and_keys_change_together, test_an_error_undoes_the_whole_transaction,
               test_the_archive_restores_tables_to_a_moment])
