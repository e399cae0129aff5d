#!/usr/bin/env python3
"""CALL: values, errors, transactions, deployments, permissions and limits of functions, and a failover.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_functions.py [part of a test's name ...]"""
import contextlib
import itertools
import json
import re
import sqlite3
import time
from concurrent.futures import ThreadPoolExecutor

import tenants
from clusters import Audited
from harness import Cluster, ReplyError, run_tests, wait_for
from hrana_wire import CLOSE, ENDLESS, Stream, execute, refusal
from replies import aborts, error_of, in_multi, new_user, outcome, pipeline, rows, txn_branch
from shards import Sharded
from sql_pages import Pages, differences, from_image, to_image

SCHEMA = ["CREATE TABLE accounts(name TEXT PRIMARY KEY, free INTEGER CHECK (free < 1000000))",
          "CREATE TABLE moves(id INTEGER PRIMARY KEY, note UNIQUE)",
          "INSERT INTO accounts VALUES ('a', 100), ('b', 0)"]
BANK = """local app = {}
local function pay(who, amount)
  if sql.exec('UPDATE accounts SET free = free + ?1 WHERE name = ?2 AND free + ?1 >= 0', amount, who) == 0 then
    sql.fail('no funds')
  end
end
function app.move(from, to, amount, note)
  pay(to, amount)
  sql.command('INCR', '{default}moves')
  pay(from, -amount)
  return sql.row('INSERT INTO moves(note) VALUES (?) RETURNING id', note).id
end
function app.balances() return sql.query('SELECT name, free FROM accounts ORDER BY name') end
function app.eval(text, ...) return (assert(loadstring(text))(...)) end
function app.later(name, ms, ...) sql.timer(name, ms and sql.now() + ms, 'move', ...) end
function app.whoAmI() return sql.user() end
return app
"""
UNTOUCHED = [[b"a", 100], [b"b", 0]]


def deploy(conn, source, *database, label="test"):
    return conn.call("SQL.EXEC", *database, "CALL hf_deploy(?, ?)", label, source)[3][0][0]


def install(conn, *database, source=BANK):
    for statement in SCHEMA:
        conn.call("SQL.EXEC", *database, statement)
    assert deploy(conn, source, *database) == 1
    return conn


def constant(value):
    return f"return {{version = function() return {value} end}}"


def evaluate(conn, lua, command="SQL.EXEC"):
    """Returns the columns and the rows, or the error."""
    reply = outcome(conn, command, "CALL eval(?)", lua)
    return reply if isinstance(reply, str) else ([name.decode() for name in reply[1]], reply[3])


def balances(conn, *database):
    return conn.call("SQL.QUERY", *database, "CALL balances()")[3]


def move(amount, note="NULL"):
    return f"CALL move('a', 'b', {amount}, {note})"


def test_values():
    with Cluster(1).with_sql() as c:
        conn = install(c.leader().conn())

        def result(lua):
            columns, [[value]] = evaluate(conn, "return " + lua)
            assert columns == ["result"]
            return value

        assert [result(lua) for lua in ("2^53", "-7", "true", "'x\\0y'", "0.5")] == [2 ** 53, -7, 1, b"x\0y", b"0.5"]
        assert evaluate(conn, "return nil") == evaluate(conn, "return {}") == ([], [])
        assert json.loads(result("{id = 2^53, list = {1, 0.1, 'é\"', false}, none = sql.query('SELECT 1 WHERE 0')}")) \
            == {"id": 2 ** 53, "list": [1, 0.1, 'é"', False], "none": []}
        assert [result(lua) for lua in ("{1, 2}", "{[2] = 1}", "{{}}")] == [b"[1,2]", b'{"2":1}', b"[{}]"]
        assert evaluate(conn, "return {{b = 1, a = 2}, {c = {3}}}") == (["a", "b", "c"], [[2, 1, None],
                                                                                          [None, None, b"[3]"]])
        assert evaluate(conn, "local r = sql.query('SELECT 1 z, NULL y') r[1].a = 2 return r") == (["z", "y", "a"],
                                                                                                   [[1, None, 2]])
        assert evaluate(conn, "return sql.query('SELECT 1 z, 2 y WHERE 0')") == (["z", "y"], [])
        assert result("sql.row('SELECT typeof(?) || typeof(?) || typeof(?) || typeof(?) || typeof(?) || typeof(?) t', "
                      "2.0, 2.5, '2', sql.blob('2'), nil, 1e300).t") == b"integerrealtextblobnullreal"
        assert result("sql.row('SELECT typeof(?) t', sql.row(\"SELECT x'00ff' b\").b).t") == b"blob"
        assert result("({[sql.blob('k')] = 'found'})[sql.row(\"SELECT x'6b' b\").b] .. #sql.blob('abc')") == b"found3"
        assert result(f"sql.row([[{ENDLESS.replace('count(*)', 'x')}]]).x") == 1
        assert abs(result("sql.now()") - time.time() * 1000) < 60000
        assert result("math.random(1e9)") != result("math.random(1e9)")
        for lua, error in {"sql.row('SELECT 9007199254740993')": "9007199254740993 is beyond 2^53",
                           "sql.exec('SELECT ?', 2^53 + 2)": "beyond 2^53",
                           "sql.exec('SELECT ?', 0/0)": "NaN",
                           "sql.exec('SELECT ?', {})": "a table is not a value",
                           "sql.exec('SELECT ?')": "ARGS_INVALID: wrong number",
                           "sql.row('SELECT 1 a, 2 a')": "two columns have the name 'a'",
                           "return {sql.blob('')}": "JSON cannot hold",
                           "local t = {} t.t = t return t": "100 levels",
                           "return print": "nonexistent global",
                           "redis.call('GET', 'k')": "cannot read keys",
                           "sql.command('GET', 'k')": "'get' can not be used",
                           "sql.command('SET', 'k', nil)": "cannot be nil"}.items():
            assert re.match("FUNCTION_ERROR eval v1.*" + re.escape(error), evaluate(conn, lua)), lua
        evaluate(conn, "sql.command('MSET', 'n', 2^53, 'f', 0.1, 'b', sql.blob('\\255'))")
        assert conn.call("MGET", "n", "f", "b") == [b"9007199254740992", b"0.1", b"\xff"]

        echo = "'return sql.query(\"SELECT quote(?), quote(?) a, quote(?) b, quote(?) c, quote(?) d\", ...)'"
        assert rows(conn, f"call /* c */ EVAL({echo}, -1.5e1, 'it''s)', x'00', NULL, 0x10);") == \
            [[b"-15", b"'it''s)'", b"X'00'", b"NULL", b"16"]]
        stream = Stream(c.leader())
        named = {"sql": "CALL eval('return select(2, ...)', :a, @b)",
                 "named_args": [{"name": name, "value": {"type": "text", "value": name}} for name in "ba"]}
        assert stream.call({"type": "execute", "stmt": named})[0]["result"]["rows"][0][0]["value"] == "b"
        described = stream.call({"type": "describe", "sql": "CALL move(:from, ?, 1, NULL)"})[0]["result"]
        assert [p["name"] for p in described["params"]] == [":from", None] and not described["is_readonly"]
        stream.call({"type": "sequence", "sql": f"{move(1)}; CALL balances(); {move(2)}"})
        assert balances(conn) == [[b"a", 97], [b"b", 3]]
        for text in "CALL", "CALL f", "CALL f(", "CALL f() x", "CALL f(1,)", 'CALL "f"()', "CALL f((SELECT 1))", \
                "CALL f(1 IN accounts)", "CALL " + "f" * 65 + "()":
            assert error_of(conn, "SQL.EXEC", text).startswith("SQLITE_ERROR"), text
        assert error_of(conn, "SQL.EXEC", "CALL f(); CALL f()").startswith("SQL_MANY_STATEMENTS")
        for words in ("CALL whoami(?)",), ("CALL whoami()", "x"):
            assert error_of(conn, "SQL.EXEC", *words).startswith("ARGS_INVALID wrong number")


def test_a_word_that_looks_like_a_number_needs_its_type():
    with Cluster(1) as c:
        conn = install(c.leader().conn())
        less = "CALL eval('local a, b = ... return a < b', ?, ?)"
        for command in "SQL.EXEC", "SQL.QUERY":
            assert re.match("ARGS_INVALID argument 1 .* put TYPES if ", error_of(conn, command, less, "9", "10.5"))
        assert error_of(conn, "HF.TIMER", "SET", "t", "IN", 1, "SQL.EXEC", less, 9, 10).startswith("ARGS_INVALID")
        assert [conn.call("SQL.EXEC", "TYPES", types, less, 9, 10)[3] for types in ("ii", "tt")] == [[[1]], [[0]]]
        assert conn.call("SQL.EXEC", less, "a", "b")[3] == [[1]]
        assert evaluate(conn, "return sql.row('SELECT ? > 10 a', '9').a") == (["result"], [[1]])  # Lua's types count


def test_errors_name_their_place():
    source = """local app = {}
local function down(n)
  if n == 0 then error('the bottom') end
  return 1 + down(n - 1)
end
function app.descend(n)
  local depth = down(n)
  return depth
end
function app.twice()
  sql.exec('INSERT INTO moves(note) VALUES (1)')
  sql.exec('INSERT INTO moves(note) VALUES (1)')
end
return app"""
    with Cluster(1) as c:
        conn = c.leader().conn()
        assert "no code has been deployed" in error_of(conn, "SQL.EXEC", "CALL f()")
        assert rows(conn, "CALL hf_functions()") == []
        install(conn, source="return {}")
        assert deploy(conn, "\ufeff" + source.replace("\n", "\r\n")) == 2
        assert rows(conn, "CALL hf_functions()") == [[b"descend", 6], [b"twice", 10]]
        assert error_of(conn, "SQL.EXEC", "CALL descend(1)") == \
            "FUNCTION_ERROR descend v2 line 3: the bottom (stack: down:3, down:4, descend:7)"
        assert error_of(conn, "SQL.QUERY", "CALL descend(50)").endswith("(stack: down:3, " + "down:4, " * 9 + "...)")
        assert error_of(conn, "SQL.EXEC", "CALL twice()") == "FUNCTION_ERROR twice v2 line 12: SQLITE_CONSTRAINT: " \
                                                             "UNIQUE constraint failed: moves.note (stack: twice:12)"
        assert error_of(conn, "SQL.QUERY", "CALL twice()").startswith("SQLITE_READONLY twice v2 line 11: ")
        assert error_of(conn, "SQL.EXEC", "CALL absent()") == "FUNCTION_ERROR absent v2: no such function"
        assert rows(conn, "SELECT count(*) FROM moves") == [[0]]
        for source, error in {"\n\nx = = 1": " line 3: unexpected symbol",
                              "\nfunction global() end": " line 2: cannot assign the global 'global'",
                              "local x": ": the program must return a table",
                              "sql.exec('DELETE FROM accounts')": " line 1: this can be used only inside a function",
                              "return {a = type, A = type}": ": the names of two functions differ only in case",
                              "return {hf_deploy = type}": ": names that begin with hf_",
                              "return {['a b'] = type}": ": the name of a function",
                              "\x1bLua": ": bytecode",
                              "while true do end": " line 1: it takes more than",
                              "return {}" + " " * 2 ** 20: ": the source is longer than 1 MiB"}.items():
            assert error_of(conn, "SQL.EXEC", "CALL hf_deploy('', ?)", source).startswith(
                "FUNCTION_ERROR hf_deploy" + error), source[:100]
        large = "local app = {}\n" + "".join(f"function app.f{i}(x) return x + {i} end\n" for i in range(24000))
        assert deploy(conn, large + "return app") == 3 and rows(conn, "CALL f23999(1)") == [[24000]]


def test_a_call_is_one_transaction():
    with Cluster(3).with_sql() as c:
        conn, stream = install(c.followers()[0].conn()), Stream(c.followers()[1])
        assert error_of(conn, "SQL.EXEC", move(101)) == "REFUSED no funds"
        assert evaluate(conn, "sql.exec('DELETE FROM accounts') pcall(sql.fail, 'no') return 1") == "REFUSED no"
        assert error_of(conn, "SQL.EXEC", "CHANGES", 2, move(1)).startswith("SQL_CHANGES")
        conn.call("SET", "{default}moves", "text")
        assert "INCR in hf_commands" in error_of(conn, "SQL.EXEC", move(1))
        conn.call("DEL", "{default}moves")
        for statement in "COMMIT", "ROLLBACK TO hf_call", "DROP TABLE moves", "PRAGMA foreign_keys = OFF", "CALL f()":
            assert "only SELECT, INSERT" in evaluate(conn, f"sql.exec('DELETE FROM accounts') sql.exec('{statement}')")
        lost = "sql.exec('DELETE FROM accounts') pcall(sql.exec, 'INSERT OR ROLLBACK INTO moves VALUES (1, 1), (1, 1)')"
        assert "SQLITE_CONSTRAINT" in evaluate(conn, lost + " sql.exec('DELETE FROM accounts')")
        conn.call("SQL.EXEC", "CREATE TABLE child(parent REFERENCES moves DEFERRABLE INITIALLY DEFERRED)")
        assert "FOREIGN KEY" in evaluate(conn, "sql.command('SET', 'k', 1) sql.exec('INSERT INTO child VALUES (9)')")
        aborts(in_multi(conn, ("SET", "k", 1), ("SQL.EXEC", move(1)), ("SQL.EXEC", move(100))),
               3, "sql.exec", "REFUSED")
        assert balances(conn) == UNTOUCHED and conn.call("DBSIZE") == 0

        assert conn.call("SQL.EXEC", move(1, "'x'")) == [b"columns", [b"result"], b"rows", [[1]], b"changes", 3,
                                                         b"last-rowid", 1]
        assert evaluate(conn, "local ok, e = pcall(sql.exec, [[INSERT INTO moves(note) VALUES ('y'), ('x')]]) "
                              "sql.exec([[INSERT INTO moves(note) VALUES ('y')]]) return e")[1][0][0].startswith(
            b"SQLITE_CONSTRAINT: UNIQUE")
        assert in_multi(conn, ("SQL.EXEC", move(1)), ("SQL.QUERY", "CALL balances()"))[1][3] == [[b"a", 98], [b"b", 2]]
        session = conn.call("HF.SESSION", "OPEN")
        once = "HF.ONCE", session, 1, "SQL.EXEC", move(1)
        assert conn.call(*once) == conn.call(*once)
        conn.call("HF.TXN", "IF", 1, "ABSENT", "{default}moves", "THEN", *txn_branch([("SQL.EXEC", move(50))]),
                  "ELSE", *txn_branch([("SQL.EXEC", move(1))]))

        # A failed call leaves the rest of its transaction, and takes its own commands with it.
        stream.sql("BEGIN IMMEDIATE")
        stream.sql(move(1))
        assert refusal(stream.sql, move(500)) == (200, "REFUSED")
        assert refusal(stream.sql, "CALL eval('sql.exec(\"DELETE FROM accounts\") while true do end')")[1] == \
            "FUNCTION_ERROR"
        stream.sql(move(1))
        assert balances(conn)[1] == [b"b", 4]
        stream.sql("COMMIT")
        stream.call(execute("BEGIN"), execute(move(1)), execute("ROLLBACK"))
        stream.sql("BEGIN")
        assert refusal(stream.sql, "CALL eval(?)", {"type": "text", "value": lost})[1] == "FUNCTION_ERROR"
        assert refusal(stream.sql, "COMMIT")[1] == "TRANSACTION_ABORTED"
        assert balances(conn) == [[b"a", 94], [b"b", 6]] and conn.call("GET", "{default}moves") == b"6"
        c.same_digest()


def test_calls_that_only_read_stay_on_their_node():
    with Cluster(3).with_sql() as c:
        leader, follower = c.leader(), c.followers()[0]
        conn, stream = install(follower.conn()), Stream(follower)
        leader.call("CONFIG", "SET", "sql-begin", "deferred")
        c.settle()
        stream.sql("BEGIN TRANSACTION READONLY")
        assert stream.sql("CALL balances()") == [["a", "100"], ["b", "0"]]
        conn.call("SQL.EXEC", move(1))
        assert deploy(conn, BANK.replace("ORDER BY name", "ORDER BY name DESC")) == 2
        assert stream.sql("CALL balances()") == [["a", "100"], ["b", "0"]]  # the code and the rows of its snapshot
        assert refusal(stream.sql, move(1))[1] == "SQLITE_READONLY"
        assert stream.call(execute("COMMIT"), execute("CALL balances()"))[1]["result"]["rows"][0][0]["value"] == "b"

        # A deferred transaction moves to the writer, which repeats the call.
        for is_changed in False, True:
            stream.call(execute("BEGIN"), execute("CALL balances()"))
            conn.call("SQL.EXEC", move(1) if is_changed else "INSERT INTO moves DEFAULT VALUES")
            if is_changed:
                assert refusal(stream.sql, move(1))[1] == "SQLITE_BUSY"
            else:
                stream.sql(move(1))
            stream.sql("ROLLBACK" if is_changed else "COMMIT")
        stream.call(CLOSE)
        assert balances(conn) == [[b"b", 3], [b"a", 97]]

        c.settle()
        writes = leader.counter("sql_writes_total")
        stream.call(execute("BEGIN TRANSACTION READONLY"), execute("CALL balances()"), execute("COMMIT"))
        assert balances(conn) and leader.counter("sql_writes_total") == writes
        stream.sql("CALL balances()")
        assert leader.counter("sql_writes_total") == writes + 1


def test_code_changes_with_its_transaction():
    with Cluster(3).with_sql() as c:
        conn, stream = c.leader().conn(), Stream(c.leader())
        followers = [node.conn() for node in c.followers()]

        def check(value):
            assert conn.call("SQL.EXEC", "CALL version()")[3] == [[value]]
            assert all(rows(other, "CALL version()") == [[value]] for other in (conn, *followers))

        def deployment(value):
            return f"CALL hf_deploy('{value}', '{constant(value)}')"

        assert [deploy(conn, constant(1)), deploy(conn, constant(1)), deploy(conn, constant(1), label="b")] == [1, 1, 2]
        check(1)
        for undo in ["ROLLBACK"], ["ROLLBACK TO s", "COMMIT"]:
            stream.call(execute("BEGIN"), execute("SAVEPOINT s"), execute(deployment(2)))
            assert stream.sql("CALL version()") == [["2"]]
            for statement in undo:
                stream.sql(statement)
                assert stream.sql("CALL version()") == [["1"]]
            check(1)
        aborts(in_multi(conn, ("SQL.EXEC", deployment(3)), ("SQL.EXEC", "CALL version()"), ("SQL.EXEC", "SELECT x")),
               3, "sql.exec", "SQLITE_ERROR")
        check(1)
        conn.call("SET", "text", "text")
        aborts(in_multi(conn, ("SQL.EXEC", deployment(4)), ("SQL.EXEC", "CALL version()"), ("INCR", "text")),
               3, "incr", "ERR")
        check(1)
        replies = in_multi(conn, ("SQL.EXEC", "CREATE TABLE t(v)"), ("SQL.EXEC", deployment(5)))
        assert replies[1][3] == [[3]]
        check(5)
        assert deploy(conn, rows(conn, "SELECT source FROM hf_code WHERE version = 1")[0][0]) == 4
        check(1)
        assert rows(conn, "SELECT version, label, user FROM hf_code WHERE version > 2 AND deployed_ms > 0") == \
            [[3, b"5", b"default"], [4, b"test", b"default"]]

        conn.call("SQL.EXEC", "CREATE TRIGGER forge AFTER INSERT ON t BEGIN DELETE FROM hf_code; END")
        for statement in ("DELETE FROM hf_code", "UPDATE HF_CODE SET source = ''", "INSERT INTO t VALUES (1)",
                          "INSERT INTO hf_code(label, source) VALUES ('', '')", "DROP TABLE hf_code",
                          "ALTER TABLE hf_code ADD x", "ALTER TABLE hf_code ALTER COLUMN source TO source INTEGER",
                          "CREATE INDEX i ON hf_code(label)",
                          "CREATE TRIGGER g AFTER INSERT ON hf_code BEGIN SELECT 1; END"):
            assert error_of(conn, "SQL.EXEC", statement).startswith("SQLITE_AUTH only CALL hf_deploy"), statement
        conn.call("SQL.EXEC", "DROP TRIGGER forge")

        # A client of pages changes the source, but neither the version nor the schema.
        pages = Pages(conn)
        version = pages.lock(pages.begin().version)[1].version
        before = pages.read_all(version)
        with contextlib.closing(sqlite3.connect(":memory:")) as db:
            db.deserialize(to_image(before))
            db.executescript(f"UPDATE hf_code SET source = '{constant(6)}'")
            after = from_image(db.serialize())
        pages.commit(version, len(after), differences(before, after), conn.call("HF.SESSION", "OPEN"), 1)
        check(6)
        conn.call("SQL.DATABASE", "CREATE", "copy", "FROM", "default")
        conn.call("SQL.EXEC", "ALTER TABLE hf_code RENAME TO former")
        assert "no code has been deployed" in error_of(conn, "SQL.EXEC", "CALL version()")
        assert conn.call("SQL.QUERY", "DATABASE", "copy", "CALL version()")[3] == [[6]]
        for statement in "ALTER TABLE former RENAME TO hf_code", "CREATE VIEW hf_code AS SELECT * FROM former":
            assert error_of(conn, "SQL.EXEC", statement).startswith("SQLITE_AUTH"), statement

        deploy(conn, "local n = 0 return {count = function() n = n + 1 return n end}")
        assert [conn.call("SQL.EXEC", "CALL count()")[3] for _ in range(2)] == [[[1]]] * 2


def test_permissions():
    with Audited(1) as c:
        node = c.leader()
        admin = install(node.conn())
        admin.call("SQL.DATABASE", "CREATE", "shop")
        install(admin, "DATABASE", "shop")
        admin.call("SQL.EXEC", "CREATE VIRTUAL TABLE docs USING fts5(name, content = accounts)")
        reader = new_user(admin, node, "reader", "+sql.query", "+sql.exec", "%R~function:*")
        teller = new_user(admin, node, "teller", "+@all", "%W~function:move", "%R~function:whoami", "~{shop}:database")

        # The functions have left these statements compiled.
        for query in "SELECT name, free FROM accounts ORDER BY name", "SELECT name FROM docs":
            for command in "SQL.QUERY", "SQL.EXEC":
                assert len(evaluate(reader, f"return sql.query('{query}')", command)[1]) == 2
                assert error_of(reader, command, query).startswith("SQLITE_AUTH")
        assert error_of(reader, "SQL.QUERY", "SELECT source FROM hf_code").startswith("SQLITE_AUTH")
        assert error_of(reader, "SQL.EXEC", move(1)) == 'SQLITE_AUTH no permission to write through "move"'
        for lua in "pcall(sql.exec, 'DELETE FROM accounts')", "pcall(sql.command, 'SET', 'k', 1)":
            assert evaluate(reader, lua).startswith("SQLITE_AUTH")
        assert error_of(teller, "SQL.QUERY", "CALL balances()") == 'SQLITE_AUTH no permission to call "balances"'
        assert error_of(teller, "SQL.EXEC", "DATABASE", "shop", move(1)).startswith("SQLITE_AUTH")
        assert re.match("NOPERM.*INCR in hf_commands", error_of(teller, "SQL.EXEC", move(1)))
        assert balances(admin) == UNTOUCHED
        admin.call("ACL", "SETUSER", "teller", "~{default}moves", "%W~{shop}:function:move")
        teller.call("SQL.EXEC", move(1).replace("move", "MOVE"))
        teller.call("SQL.EXEC", "DATABASE", "shop", move(1))
        for command in "SQL.EXEC", "SQL.QUERY":
            assert teller.call(command, "CALL whoami()")[3] == [[b"teller"]]
        assert [name for name, _ in rows(teller, "CALL hf_functions()")] == [b"move", b"whoami"]

        for i, rules in enumerate(["~function:* ~table:*", "~schema:* %R~table:*", "~schema:hf_code ~table:*",
                                   "~schema:* ~table:hf_code", "~{shop}:*"]):
            other = new_user(admin, node, f"other{i}", "+@all", *rules.split())
            assert error_of(other, "SQL.EXEC", "CALL hf_deploy('', 'return {}')").startswith("SQLITE_AUTH"), rules
            if "~schema:*" in rules:
                assert error_of(other, "SQL.EXEC", "ALTER TABLE hf_code RENAME TO x").startswith("SQLITE_AUTH")
        assert deploy(other, constant(1), "DATABASE", "shop") == 2
        assert deploy(new_user(admin, node, "owner", "+sql.exec", "~table:*", "%W~schema:*"), constant(1)) == 2
        wait_for("the line of the deployment", lambda: any(
            line.get("reason") == "deploy code" and line["user"] == "owner" and line["result"] == "ok"
            for line in c.lines(node)))


def test_a_limit_fails_only_its_call():
    with Cluster(1, extra=["--sql-total-memory", "1gb"]) as c:
        node = c.leader()
        conn = install(node.conn())

        def fails(lua, error, command="SQL.EXEC"):
            change = "sql.exec('DELETE FROM accounts') " if command == "SQL.EXEC" else ""
            reply = evaluate(conn, f"{change} pcall(function() {lua} end) return 1", command)
            assert re.match("FUNCTION_ERROR eval v1 line 14: .*" + error, str(reply)), (lua, reply)
            assert balances(conn) == UNTOUCHED

        hoard = "local t = {} for i = 1, %d do t[i] = ('x'):rep(1000):rep(1000) .. i end"
        for command in "SQL.EXEC", "SQL.QUERY":
            fails(hoard % 100, "67108864 bytes of Lua's memory", command)
        assert evaluate(conn, hoard % 30 + " return #t")[1] == [[30]]
        node.call("CONFIG", "SET", "sql-total-memory", "32mb")
        fails(hoard % 55, "sql-total-memory")
        node.call("CONFIG", "SET", "sql-total-memory", "1gb", "script-steps", 100000)
        fails("while true do end", "more than 100000 steps")
        fails("coroutine.wrap(function() while true do sql.row('SELECT 1') end end)()", "more than 100000 steps")
        node.call("CONFIG", "SET", "script-steps", 10 ** 12, "apply-steps", 10 ** 12, "sql-statement-timeout", 200)
        slow_like = "SELECT printf('%.*c', 20000000, 'a') LIKE '%' || printf('%.*c', 900, 'a') || 'b'"
        for lua in "while true do end", "while true do sql.row('SELECT 1') end", f"sql.row([[{ENDLESS}]])", \
                f"sql.row([[{slow_like}]])":
            fails(lua, "sql-statement-timeout")
        fails("while true do end", "sql-statement-timeout", "SQL.QUERY")
        node.call("CONFIG", "SET", "sql-statement-timeout", 30000, "sql-result-bytes", "1mb")
        for value in "t", "{t}":
            assert "sql-result-bytes" in evaluate(
                conn, f"local t, row = {{}}, {{v = ('x'):rep(10000)}} for i = 1, 1e6 do t[i] = row end return {value}")

        node.call("SQL.DATABASE", "CREATE", "small", "MAXBYTES", 100000)
        install(conn, "DATABASE", "small")
        grow = "CALL eval('pcall(sql.exec, \"INSERT INTO moves(note) VALUES (zeroblob(500000))\")')"
        assert re.match("SQLITE_FULL eval v1.*MAXBYTES", error_of(conn, "SQL.EXEC", "DATABASE", "small", grow))
        assert str(in_multi(conn, ("SET", "k", 1), ("SQL.EXEC", "DATABASE", "small", grow))).startswith("NOSPACE")
        conn.call("SQL.EXEC", "DATABASE", "small", move(1))


def test_timers_tenants_and_shards():
    with Sharded(2, voters=1) as c:
        node = c.nodes[0]
        root = node.conn()
        names = [tenants.name_in(c, shard) for shard in (0, 1)]
        for name in names:
            tenants.create(node, name, "MAX-STEPS", 5000000)
            root.call("SQL.DATABASE", "CREATE", name)
        places = [(tenants.login(node, name), (), "") for name in names] + \
                 [(root, ("DATABASE", name), f"{{{name}}}:") for name in names]
        for conn, database, prefix in places:
            install(conn, *database, source=BANK.replace("{default}", prefix))
            for call in ("later('kept', 3600000, 'a', 'b', 1, NULL)", "later('canceled', 3600000, 'a', 'b', 1, NULL)",
                         "later('canceled', NULL)", "later('due', 0, 'a', 'b', 7, x'00ff')"):
                conn.call("SQL.EXEC", *database, "CALL " + call)
        for conn, database, prefix in places:
            wait_for("the timer", lambda: conn.call("GET", prefix + "moves") == b"1")
            assert balances(conn, *database) == [[b"a", 93], [b"b", 7]]
            assert conn.call("SQL.QUERY", *database, "SELECT quote(note) FROM moves")[3] == [[b"X'00FF'"]]
            assert [conn.call("HF.TIMER", "GET", prefix + name) is not None for name in ("kept", "canceled", "due")] \
                == [True, False, False]
        tenant = places[1][0]
        assert rows(tenant, "CALL whoami()") == [[names[1].encode()]]
        assert "more than 5000000 steps" in evaluate(tenant, "while true do end")
        assert "no such function" in evaluate(tenant, "sql.timer('t', 0, 'absent')")
        assert error_of(root, "SQL.EXEC", *places[3][1], "CALL eval('sql.command(\"SET\", \"k\", 1)')").startswith(
            "CROSSSLOT")


def test_calls_take_effect_once_through_failovers():
    acknowledged = {}
    with Cluster(3) as c:
        install(c.leader().conn())
        for kill in range(2):
            c.settle()
            leader, followers, stops = c.leader(), c.followers(), False

            def run(client):
                conn = followers[client].conn()
                for n in itertools.takewhile(lambda _: not stops, itertools.count()):
                    notes = [f"n{kill}.{client}.{n}.{i}" for i in range(9)]
                    moves = itertools.cycle([("a", "b", 1), ("b", "a", 1), ("a", "b", 101)])
                    replies = pipeline(conn, *[("SQL.EXEC", "TYPES", "ttit", "CALL move(?, ?, ?, ?)", *args, note)
                                               for note, args in zip(notes, moves)])
                    assert [str(reply) for reply in replies[2::3]] == ["REFUSED no funds"] * 3, replies
                    assert sum(isinstance(reply, ReplyError) for reply in replies) == 3, replies
                    acknowledged.update({note.encode(): reply[3][0][0] for note, reply in zip(notes, replies)
                                         if not isinstance(reply, ReplyError)})

            def wait_progress():
                goal = len(acknowledged) + 300
                wait_for("calls", lambda: any(client.done() for client in clients) or len(acknowledged) >= goal)

            with ThreadPoolExecutor(2) as pool:
                clients = [pool.submit(run, client) for client in range(2)]
                try:
                    wait_progress()
                    leader.kill()
                    wait_progress()
                finally:
                    stops = True
            for client in clients:
                client.result()
            leader.start().wait_ready()
        assert dict(rows(leader, "SELECT note, id FROM moves")) == acknowledged
        assert balances(leader) == UNTOUCHED and int(leader.call("GET", "{default}moves")) == len(acknowledged)
        c.same_digest()


if __name__ == "__main__":
    run_tests([v for k, v in sorted(globals().items()) if k.startswith("test_")])
