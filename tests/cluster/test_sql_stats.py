#!/usr/bin/env python3
"""SQL.STATS, the statements in `holdfast top` and the slow log, and the metrics of functions.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_stats.py [part of a test's name ...]"""
import json
import re

import tenants
from harness import Cluster, at, run_tests, tool, wait_for
from hrana_wire import CLOSE, Stream, execute
from replies import as_map, checked_pipeline, error_of, in_multi, new_user, outcomes
from shards import Sharded

DATABASE_MAX, NODE_MAX, SERIES_MAX = 1024, 16384, 1000
STATEMENTS_DATABASE_MAX, STATEMENTS_NODE_MAX = 256, 4096
COUNTING = "WITH RECURSIVE n(i) AS (SELECT {0} UNION ALL SELECT i + {0} FROM n LIMIT {1}) SELECT count(*) FROM n"
ENDLESS, COUNTED = COUNTING.format(1, 10**11), COUNTING.format("?", "?")
PROGRAM = """return {
  Add = function() return sql.exec('INSERT INTO t VALUES (1)') end,
  look = function() return sql.row('SELECT count(*) AS n FROM t').n end,
  refuse = function() sql.fail('no') end,
  crash = function() error('oops') end,
  bump = function(key) sql.exec('INSERT INTO t VALUES (1)') sql.command('INCR', key) end,
}"""


def named(database):
    return ("DATABASE", database) if database else ()


def deploy(conn, database=None, program=PROGRAM):
    conn.call("SQL.EXEC", *named(database), "CREATE TABLE IF NOT EXISTS t(x)")
    conn.call("SQL.EXEC", *named(database), "CALL hf_deploy('', ?)", program)


def stats(conn, *options):
    return as_map(conn.call("SQL.STATS", *options))


def counts(conn, *options):
    """{name: (calls, refusals, errors)}"""
    return {f["name"]: (f["calls"], f["refusals"], f["errors"])
            for f in map(as_map, stats(conn, *options)["functions"])}


def listed(conn, field, *options):
    return [as_map(row) for row in stats(conn, *options)[field]]


def statements(conn, *options):
    """{text: (calls, rows, errors)}"""
    return {s["statement"]: (s["calls"], s["rows"], s["errors"]) for s in listed(conn, "statements", *options)}


def top(node):
    status, out, err = tool("top", *at(node), "--json", "--count", 100)
    assert status == 0, err
    return json.loads(out)


def series(node, metric):
    found = re.findall(rf"(?m)^holdfast_function_{metric}_total{{(.*)}} (\S+)$", node.http("/metrics")[1])
    assert len(found) == len(dict(found))
    return {labels: float(value) for labels, value in found}


def test_each_node_counts_the_calls_that_it_has_run():
    with Cluster(3) as c:
        c.prevent_elections()
        leader, follower = c.leader(), c.followers()[0]
        conn = follower.conn()
        deploy(conn)
        outcomes(conn, *[("SQL.EXEC", f"CALL {name}()") for name in ("add", "ADD", "refuse", "crash", "missing")],
                 ("SQL.EXEC", "CHANGES", 2, "CALL add()"))
        c.settle(c.nodes)
        conn.call("HF.CONSISTENCY", "EVENTUAL")  # a follower may forward a linearizable read
        conn.call("SQL.QUERY", "CALL look()")
        in_multi(conn, ("SQL.EXEC", "CALL add()"), ("SQL.EXEC", "CALL look()"))
        expected = {"add": (4, 0, 1), "crash": (1, 0, 1), "look": (1, 0, 0), "refuse": (1, 1, 0)}
        assert list(counts(leader).items()) == list(expected.items()), counts(leader)
        assert counts(conn, "LEADER") == expected and counts(conn) == {"look": (1, 0, 0)}
        assert [(s["node"], s["leader"]) for s in (stats(conn), stats(conn, "leader"))] == [
            (str(follower.number), 0), (str(leader.number), 1)]
        add = 'database="default",function="add"'
        assert [series(leader, name)[add] for name in ("calls", "refusals", "errors")] == [4, 0, 1]
        assert round(series(leader, "seconds")[add] * 1e6) == as_map(stats(leader)["functions"][0])["time-us"] > 0

        # The writes behind one whose command fails run again.
        leader.call("SET", "text", "a")
        before = leader.counter("sql_reruns_total")
        outcomes(leader.conn(), *[("SQL.EXEC", "CALL bump(?)", "n" if i % 20 else "text") for i in range(200)])
        assert leader.counter("sql_reruns_total") > before and counts(leader)["bump"] == (200, 0, 10)

        leader.call("CONFIG", "RESETSTAT")
        leader.call("SQL.EXEC", "CALL add()")
        assert counts(leader) == {"add": (1, 0, 0)} and series(leader, "calls")[add] == 5
        for words in ("DATABASE",), ("LEADER", "DATABASE", "default"), ("DATABASE", "default", "x"):
            assert error_of(conn, "SQL.STATS", *words) == "ERR syntax error"


def test_users_and_tenants_see_only_their_own():
    with Cluster(1) as c:
        node = c.leader()
        node.call("SQL.DATABASE", "CREATE", "shop")
        for database in None, "shop":
            deploy(node, database)
            for name in "add", "look", "look":
                node.call("SQL.EXEC", *named(database), f"CALL {name}()")
        reader = new_user(node, node, "reader", "+@read", "%R~function:LOOK")
        assert counts(reader) == {"look": (2, 0, 0)}
        assert error_of(reader, "SQL.STATS", "DATABASE", "shop").startswith("NOPERM")
        writer = new_user(node, node, "writer", "+@all", "%R~{shop}:database", "%W~{shop}:function:add")
        assert counts(writer) == {} and counts(writer, "DATABASE", "shop") == {"add": (1, 0, 0)}

        for name in "one", "two":
            tenants.create(node, name)
        one, two = tenants.login(node, "one"), tenants.login(node, "two")
        deploy(one, program="return {private_a = function() end, private_b = function() end}")
        checked_pipeline(one, [("SQL.EXEC", "CALL private_a()"), ("SQL.QUERY", "CALL private_b()")])
        assert counts(one) == {"private_a": (1, 0, 0), "private_b": (1, 0, 0)} and counts(two) == {}
        assert error_of(one, "SQL.STATS", "DATABASE", "shop").startswith("NODATABASE")
        assert set(counts(node)) == {"add", "look"}
        assert series(node, "calls")['tenant="one"'] == 2 and "private_" not in node.http("/metrics")[1]

        node.call("HF.TENANT", "DROP", "one")
        tenants.create(node, "one")
        assert counts(tenants.login(node, "one")) == {} and 'tenant="one"' not in series(node, "calls")
        node.call("SQL.DATABASE", "DROP", "shop")
        assert error_of(node, "SQL.STATS", "DATABASE", "shop").startswith("NODATABASE")
        node.call("SQL.DATABASE", "CREATE", "shop")
        assert counts(node, "DATABASE", "shop") == {}
        deploy(node, "shop")
        for command in "SQL.EXEC", "SQL.QUERY":
            node.call(command, "DATABASE", "shop", "CALL look()")
        assert counts(node, "DATABASE", "shop") == {"look": (2, 0, 0)}

        node.call("CONFIG", "SET", "cluster-requirepass", "secret")
        wait_for("the password", lambda: node.counter("metrics_restricted"))
        assert series(node, "calls") == {}


def test_the_busiest_functions_stay():
    n = DATABASE_MAX + 200
    program = f"local app, f = {{}}, function() end for i = 0, {n} do app['f' .. i] = f end return app"
    databases = [f"d{i}" for i in range(NODE_MAX // DATABASE_MAX + 1)]
    with Cluster(1) as c:
        node = c.leader()
        conn = node.conn()
        deploy(conn)
        checked_pipeline(conn, [("SQL.QUERY", "CALL look()")] * 100)
        for database in databases:
            conn.call("SQL.DATABASE", "CREATE", database)
            deploy(conn, database, program)
            calls = [0] * 50 + list(range(1, n if database == "d0" else DATABASE_MAX))
            checked_pipeline(conn, [("SQL.QUERY", "DATABASE", database, f"CALL f{i}()") for i in calls])
            if database == "d0":
                assert len(counts(conn, "DATABASE", database)) == DATABASE_MAX
        kept = [counts(conn, "DATABASE", database) for database in databases]
        assert counts(conn) == {"look": (100, 0, 0)} and all(some["f0"] == (50, 0, 0) for some in kept)
        assert 1 + sum(map(len, kept)) == NODE_MAX
        calls = sorted(series(node, "calls").values(), reverse=True)
        assert calls == [100] + [50] * len(databases) + [1] * (SERIES_MAX - 1 - len(databases))


def test_another_shard_reports_its_leader():
    with Sharded(2, voters=1) as c:
        (near,), (far,) = c.members_of(0), c.members_of(1)
        database, tenant = c.key_in(1, "db"), tenants.name_in(c, 1)
        near.call("SQL.DATABASE", "CREATE", database)
        tenants.create(near, tenant)
        for conn, name in (near.conn(), database), (tenants.login(near, tenant), None):
            deploy(conn, name)
            conn.call("SQL.EXEC", *named(name), "CALL add()")
            conn.call("SQL.QUERY", *named(name), "CALL look()")
            assert stats(conn, *named(name))["node"] == far.name
            assert counts(conn, *named(name)) == {"add": (1, 0, 0), "look": (1, 0, 0)}
        rules = [f"%R~{{{database}}}:{name}" for name in ("database", "function:look")]
        user = new_user(near, near, "reader", "+@read", *rules)
        assert counts(user, "DATABASE", database, "LEADER") == {"look": (1, 0, 0)}


def test_statements_are_counted_without_their_literals():
    shapes = {
        "SELECT 'it''s; secret', x'AB' AS \"a b\", 1.5e-3 + .5 - 0xFF AS c2 /* secret */ -- secret":
            'SELECT ?, ... AS "a b", ? + ? - ? AS c2',
        "SELECT  x\nFROM t WHERE x IN ( 1,-2 , '3' );": "SELECT x FROM t WHERE x IN (?, ...)",
        "SELECT x FROM t WHERE x IN (4, 5)": "SELECT x FROM t WHERE x IN (?, ...)",
        "VALUES (1, 2), (3, 4), (5, 6)": "VALUES (?, ...), ...",
        "SELECT 'secret": "SELECT ?",
        "SELECT " + "x, " * 1000 + "x FROM t": "SELECT " + "x, " * 333 + "x, ...",
    }
    with Cluster(1).with_sql() as c:
        node = c.leader()
        conn = node.conn()
        deploy(conn)
        for sql, shape in shapes.items():
            node.call("CONFIG", "RESETSTAT")
            outcomes(conn, *[("SQL.QUERY", sql)] * 3)
            assert [(text, calls) for text, (calls, _, _) in statements(conn).items()] == [(shape, 3)], statements(conn)

        node.call("CONFIG", "RESETSTAT")
        outcomes(conn, *[("SQL.EXEC", f"INSERT INTO t VALUES ({i}), ({i})") for i in range(5)],
                 ("SQL.EXEC", "CHANGES", 1, "INSERT INTO t VALUES (?), (?2)", "a", "b"), ("SQL.EXEC", "CALL add()"),
                 ("SQL.QUERY", "SELECT * FROM t"), ("SQL.QUERY", "SELECT * FROM absent"),
                 ("SQL.QUERY", COUNTING.format(1, 500000)))  # it starts again on another thread
        in_multi(conn, ("SQL.EXEC", "DELETE FROM t WHERE x = 1"))
        stream = Stream(node)
        for sql in "BEGIN", "SELECT 1 FROM t", "UPDATE t SET x = 7", "COMMIT":  # the writer repeats the read
            stream.sql(sql)
        found = listed(conn, "statements")
        assert statements(conn) == {
            COUNTED: (1, 1, 0), "INSERT INTO t VALUES (?), ...": (6, 10, 1), "CALL add()": (1, 1, 0),
            "SELECT * FROM t": (1, 11, 0), "SELECT * FROM absent": (1, 0, 1), "DELETE FROM t WHERE x = ?": (1, 3, 0),
            "BEGIN": (1, 0, 0), "SELECT ? FROM t": (1, 8, 0), "UPDATE t SET x = ?": (1, 8, 0),
            "COMMIT": (1, 0, 0)}, found
        assert [s["time-us"] for s in found] == sorted((s["time-us"] for s in found), reverse=True)

        node.call("CONFIG", "RESETSTAT")
        stream.call({"type": "sequence", "sql": "SELECT 1; SELECT 2 AS a;" * 5000})
        assert sum(calls for calls, _, _ in statements(conn).values()) == 10000 and len(statements(conn)) == 3


def test_running_and_abandoned_statements_and_the_holder_of_a_writer():
    with Cluster(3).with_sql() as c:
        c.prevent_elections()
        leader, follower = c.leader(), c.followers()[0]
        leader.call("CONFIG", "SET", "sql-idle-timeout", 60000, "sql-transaction-timeout", 60000,
                    "sql-queue-timeout", 60000, "sql-statement-timeout", 60000)
        deploy(leader)
        holder, waiter, reader = Stream(leader), follower.conn(), Stream(leader)
        holder.sql("BEGIN IMMEDIATE"), holder.sql("INSERT INTO t VALUES ('secret')")
        waiter.send("SQL.EXEC", "DELETE FROM t")
        wait_for("the waiting write", lambda: listed(follower, "writers", "LEADER")[0]["waiting"] == 1)
        began_us = listed(leader, "writers")[0]["time-us"]
        reader.send(execute(ENDLESS), CLOSE)
        wait_for("the query", lambda: [r for r in listed(leader, "running") if r["time-us"] > 300000])
        report, (held,) = top(follower), listed(leader, "writers")
        assert [(r["node"], r["statement"]) for r in report["running"]] == [(str(leader.number), COUNTED)], report
        assert [(w["state"], w["statement"], w["user"], w["waiting"], w["client"]) for w in report["writers"]] == [
            ("idle in transaction", "INSERT INTO t VALUES (?)", "default", 1, held["client"])], report
        assert re.search(r"idle in transaction +default +default +INSERT", tool("top", *at(follower))[1])
        assert leader.call("CLIENT", "KILL", "ID", held["client"]) == 1 and as_map(waiter.read())["changes"] == 0
        deletion, = (s for s in listed(leader, "statements") if s["statement"] == "DELETE FROM t")
        assert deletion["wait-us"] >= held["time-us"] - began_us > deletion["time-us"] > 0

        waiter.send("SQL.EXEC", "INSERT INTO t " + ENDLESS)
        wait_for("the write", lambda: len(listed(leader, "running")) == 2)
        assert [(w["state"], w["statement"], w["client"]) for w in listed(leader, "writers")] == [
            ("running", "INSERT INTO t " + COUNTED, 0)]
        reader.http.close(), waiter.close()
        for text, node in (COUNTED, leader), ("INSERT INTO t " + COUNTED, follower):
            wait_for("the end of the statement", lambda: statements(leader).get(text) == (1, 0, 1))
            assert [e for e in node.call("SLOWLOG", "GET", -1) if e[3][-1].endswith(ENDLESS.encode())]
        assert max(e[2] for e in leader.call("SLOWLOG", "GET", -1) if ENDLESS.encode() in e[3]) > 300000
        assert listed(leader, "running") == listed(leader, "writers") == []

        c.settle(c.nodes)
        for node in c.nodes:
            conn = node.conn()
            conn.call("HF.CONSISTENCY", "EVENTUAL")
            conn.call("SQL.QUERY", "SELECT 1")
            assert statements(conn)["SELECT ?"] == (1, 1, 0)
        assert [(s["calls"], s["rows"]) for s in top(leader)["statements"] if s["statement"] == "SELECT ?"] == [(3, 3)]


def test_statements_and_slow_commands_are_private():
    def slow(conn):
        return {entry[3][-1].decode() for entry in conn.call("SLOWLOG", "GET", -1) if entry[3][0].startswith(b"SQL.Q")}

    with Cluster(1) as c:
        node = c.leader()
        node.call("CONFIG", "SET", "slowlog-log-slower-than", 0, "slowlog-max-len", 60)
        tenants.create(node, "one"), tenants.create(node, "two")
        conns = {"root": node.conn(), "restricted": new_user(node, node, "restricted", "+@read", "~app:*"),
                 "one": tenants.login(node, "one"), "two": tenants.login(node, "two"), "guest": node.conn()}
        conns["guest"].call("HF.TENANT", "USE", "one")
        for name, conn in conns.items():
            conn.call("SQL.QUERY", f"SELECT 1 AS {name}")
        for name, others in ("root", ["restricted"]), ("restricted", []), ("one", []), ("two", []), ("guest", ["one"]):
            assert set(statements(conns[name])) == {f"SELECT ? AS {each}" for each in [name, *others]}, name
        assert {(s.get("tenant"), s["user"]) for s in top(node)["statements"]} == {
            (None, "default"), (None, "restricted"), ("one", "one"), ("one", "default"), ("two", "two")}

        checked_pipeline(conns["two"], [("SET", "k", "v")] * 200)
        assert slow(conns["one"]) == {"SELECT 1 AS one"} and slow(conns["two"]) == set()
        assert slow(node) == {f"SELECT 1 AS {name}" for name in conns if name != "two"}
        assert conns["one"].call("SLOWLOG", "LEN") < 10 and node.call("SLOWLOG", "LEN") == 60
        assert error_of(conns["one"], "SLOWLOG", "RESET").startswith("NOPERM")

        for name in "root", "guest":
            conns[name].send("SQL.EXEC", "CREATE TABLE t AS " + ENDLESS)
        wait_for("the statements", lambda: len(top(node)["running"]) == 2)
        for name in "restricted", "one", "two":
            assert listed(conns[name], "running") == listed(conns[name], "writers") == []
        conns["two"].send("SQL.QUERY", ENDLESS)
        second = tenants.login(node, "two")
        wait_for("the tenant's query", lambda: [r["user"] for r in listed(second, "running")] == ["two"])
        conns["two"].close()
        wait_for("its entry", lambda: slow(second) == {ENDLESS})


def test_the_most_expensive_statements_stay():
    databases = [f"d{i}" for i in range(STATEMENTS_NODE_MAX // STATEMENTS_DATABASE_MAX + 1)]
    with Cluster(1) as c:
        conn = c.leader().conn()
        for database in databases:
            conn.call("SQL.DATABASE", "CREATE", database)
            queries = [COUNTING.format(1, 500000)] * (database == "d0") + [f"SELECT 1 AS c{i}" for i in range(300)]
            checked_pipeline(conn, [("SQL.QUERY", "DATABASE", database, query) for query in queries])
            if database == "d0":
                assert len(statements(conn, "DATABASE", database)) == STATEMENTS_DATABASE_MAX
        kept = [statements(conn, "DATABASE", database) for database in databases]
        assert sum(map(len, kept)) == STATEMENTS_NODE_MAX and COUNTED in kept[0]


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
