#!/usr/bin/env python3
"""SQL.STATS and the metrics of functions.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_stats.py [part of a test's name ...]"""
import re

import tenants
from harness import Cluster, run_tests, wait_for
from replies import as_map, checked_pipeline, error_of, in_multi, new_user, outcomes
from shards import Sharded

DATABASE_MAX, NODE_MAX, SERIES_MAX = 1024, 16384, 1000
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


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
