#!/usr/bin/env python3
"""`holdfast timer`, and what becomes of timers in every kind of restore, copy, import and export."""
import json
import pathlib

import restores
import tenants
from archives import Directory, start_archive, wait_archived
from harness import PATIENCE, Cluster, at, only_in_full, run_tests, tool, wait_for
from replies import checked_pipeline, execute_in, new_user, write_all
from shards import Machines, Sharded
from tool_runs import refuse, running, succeed

LATER_MS = 4102444800000
PERIOD_MS = 50
CODE = """local app = {}
function app.arm(name) sql.timer(name, sql.now(), 'ring', name) end
function app.ring(name)
  sql.exec('INSERT INTO rings VALUES (?)', name)
  sql.timer(name, sql.now() + %d, 'ring', name)
end
return app
""" % PERIOD_MS


def timer(node, *args):
    return succeed("timer", *at(node), *args)


def listed(node, *args):
    return {t["name"]: t for t in json.loads(timer(node, "list", "--json", *args))}


def states(node, *args):
    return {name: t["state"] for name, t in listed(node, *args).items()}


def hold(conn, name, due, *rest, user="default"):
    conn.call("HF.TIMER", "RESTORE", name, user, 0, "AT", due, *rest)


def inside(node, tenant):
    conn = node.conn()
    conn.call("HF.TENANT", "USE", tenant)
    return conn


def count(conn, key):
    return int(conn.call("GET", key) or 0)


def tick(conn, key="ticks"):
    """Returns when the timer has fired."""
    conn.call("HF.TIMER", "SET", key, "IN", 0, "EVERY", PERIOD_MS, "INCR", key)
    wait_for("the first tick", lambda: count(conn, key))


def stands_still(conn, read):
    """Whether the value is the same after a new timer has fired, which waits for several periods."""
    before, fired = read(), count(conn, "probe")
    conn.call("HF.TIMER", "SET", "probe", "IN", 4 * PERIOD_MS, "INCR", "probe")
    wait_for("a new timer", lambda: count(conn, "probe") > fired)
    return read() == before


def wait_growth(read):
    before = read()
    wait_for("a resumed timer", lambda: read() > before)


def deploy(conn, database="default"):
    execute_in(conn, database, "CREATE TABLE rings(name)")
    conn.call("SQL.EXEC", "DATABASE", database, "CALL hf_deploy('bell', ?)", CODE)
    execute_in(conn, database, "CALL arm('bell')")
    wait_for("the first call", lambda: rings(conn, database))


def rings(conn, database="default"):
    return execute_in(conn, database, "SELECT count(*) FROM rings")[0][0]


def test_timers_are_listed_shown_and_canceled():
    with Cluster(1) as c:
        node = c.node(1)
        assert listed(node) == {} and "timers" not in succeed("status", *at(node))
        node.call("SET", "text", "x")
        node.call("HF.TIMER", "SET", "a\n\x1b", "AT", LATER_MS, "EVERY", 1000, "SET", "a b", b"\xff" * 100)
        node.call("HF.TIMER", "SET", "bad", "IN", 0, "INCR", "text")
        wait_for("the failure", lambda: states(node, "--state", "failing") == {"bad": "failing"})
        first = listed(node, "a*")["a\n\x1b"]
        assert abs(first.pop("due_ms") - LATER_MS) < 1000
        assert first == {"name": "a\n\x1b", "every_ms": 1000, "command": ["SET", "a b", {"hex": "ff" * 100}],
                         "database": 0, "user": "default", "state": "pending", "failures": 0, "error": None}
        table = timer(node, "list")
        assert len(table.splitlines()) == 3 and r"a\x0a\x1b" in table and 'SET "a b" "\\xff' in table, table
        assert "INCR text -> ERR value is not an integer" in table and table.count("...") == 1, table
        assert "error:    ERR value is not an integer" in timer(node, "get", "bad")
        assert timer(node, "get", "a\n\x1b").count("\\xff") == 100
        wait_for("the warning", lambda: "warning: failing timers: 1; holdfast timer list --state failing shows" in
                 succeed("status", *at(node)))

        node.call("DEL", "text")
        assert timer(node, "resume") == "0 timers resumed\n"
        timer(node, "resume", "--state", "failing")
        wait_for("the retry", lambda: count(node, "text") == 1)
        assert timer(node, "cancel", "a\n\x1b") == "OK\n" and listed(node) == {}
        for verb in "get", "cancel":
            refuse("there is no timer 'bad'", "timer", *at(node), verb, "bad")
        for args in (), ("get",), ("get", "a", "--all"), ("list", "--state", "x"), ("list", "--all", "--tenant", "t"):
            assert tool("timer", *at(node), *args)[0] == 2, args
        new_user(node, node, "nobody", "+@all", "-hf.timer")
        refuse("NOPERM", "timer", *at(node), "resume", "--user", "nobody", "-a", "password")


def test_resume_selects_timers_and_tenants():
    with Cluster(1) as c:
        node, names = c.node(1), ("t1", "t2")
        for name in names:
            tenants.create(node, name)
            hold(inside(node, name), "once", 1, "INCR", "fired", user=name)
        write_all(node, (("HF.TIMER", "RESTORE", f"many:{i}", "default", 0, "AT", 1, "INCR", "many")
                         for i in range(2500)))
        hold(node, "old:once", 1, "INCR", "skipped")
        hold(node, "old:daily", 1, "EVERY", LATER_MS, "INCR", "skipped")
        wait_for("the count", lambda: json.loads(succeed("status", *at(node), "--json"))["timers"]["held"] == 2504)
        assert "held timers: 2504; they do not fire until you run holdfast timer resume --all" in \
            succeed("status", *at(node))
        assert [t["tenant"] for t in json.loads(timer(node, "list", "o*", "--all", "--json"))] == [None, None, *names]

        assert timer(node, "resume", "old:*", "--skip-overdue") == "2 timers resumed\n"
        assert states(node, "old:*") == {"old:daily": "pending"}
        for name in "gone:1", "gone:2":
            hold(inside(node, "t1"), name, 1, "INCR", "fired")
        node.call("HF.TIMER", "SET", "gone:3", "AT", LATER_MS, "INCR", "many")
        assert timer(node, "cancel", "--match", "gone:*", "--state", "held", "--all") == "2 timers canceled\n"
        refuse("there is no timer", "timer", *at(node), "cancel", "gone:*")
        assert timer(node, "cancel", "--match", "gone:*") == "1 timer canceled\n"
        assert timer(node, "resume", "--tenant", "t2") == "1 timer resumed\n"
        wait_for("the tenant's timer", lambda: count(inside(node, "t2"), "fired"))
        assert count(inside(node, "t1"), "fired") == count(node, "many") == 0
        assert json.loads(timer(node, "resume", "--all", "--json")) == {"resumed": 2501}
        wait_for("all timers", lambda: list(listed(node, "--all")) == ["old:daily"])
        assert [count(node, "many"), count(node, "skipped"), count(inside(node, "t1"), "fired")] == [2500, 0, 1]


def test_every_restore_holds_timers_and_keeps_code():
    with Directory() as store, Cluster(1) as c:
        node = c.node(1)
        assert "timers" not in restores.backup(c)()
        start_archive(c, store)
        tenants.create(node, "shop")
        tick(tenants.login(node, "shop"))
        deploy(node)
        for way in restores.archive, restores.backup, restores.survivor:
            assert "holdfast timer resume --all" in way(c)(), way
            shop = tenants.login(node, "shop")
            assert states(node, "--all") == {"bell": "held", "ticks": "held"}
            assert stands_still(node, lambda: (rings(node), count(shop, "ticks")))
            assert timer(node, "resume", "--all") == "2 timers resumed\n"
            wait_growth(lambda: rings(node))
            wait_growth(lambda: count(shop, "ticks"))


def creators(node, tenant):
    found = listed(node, "--tenant", tenant)
    assert {t["state"] for t in found.values()} == {"held"}, found
    return {name: t["user"] for name, t in found.items()}


def test_copies_of_a_tenant_have_held_timers_and_no_stronger_creators():
    with Directory() as store, Cluster(1) as c:
        node, export, backup = c.node(1), f"{c.dir}/shop.zst", f"{c.dir}/backup.zst"
        start_archive(c, store)
        tenants.create(node, "shop")
        shop = tenants.login(node, "shop")
        deploy(shop)
        clerk = new_user(node, node, "clerk", "tenant=shop", "+@all", "~clerk*")
        clerk.call("SELECT", 3)
        clerk.call("HF.TIMER", "SET", "clerk", "AT", LATER_MS, "EVERY", 7, "SET", "clerk", b"\0\xff")
        hold(inside(node, "shop"), "overdue", 1, "INCR", "clerk", user="clerk")
        original = listed(node, "--tenant", "shop")["clerk"]
        succeed("tenant", "export", "shop", "--out", export, *at(node))
        succeed("backup", "--out", backup, *at(node))
        succeed("backup", "verify", export)
        moment = "--index", wait_archived(c)[0], "--tmp", c.dir, *at(node)

        for name, *args in (("copy", "create", "copy", "--from", "shop"), ("file", "import", "file", export),
                            ("past", "import", "past", backup, "--from", "shop")):
            status, _, err = tool("tenant", *args, *at(node), "--password", tenants.password_of(name))
            assert status == 0 and f"3 imported timers are held until you run: holdfast timer resume --tenant {name}" \
                in err, err
            assert creators(node, name) == {"bell": name, "clerk": "clerk", "overdue": "clerk"}, name
            copied = listed(node, "--tenant", name)["clerk"]
            assert abs(copied["due_ms"] - LATER_MS) < 1000
            assert copied == {**original, "state": "held", "due_ms": copied["due_ms"]} and copied["database"] == 3
            conn = tenants.login(node, name)
            assert stands_still(conn, lambda: rings(conn))
            timer(node, "resume", "--tenant", name)
            wait_growth(lambda: rings(conn))
            wait_for("the refusal of another tenant's user",
                     lambda: "NOPERM" in (listed(node, "--tenant", name)["overdue"]["error"] or ""))
            assert count(conn, "clerk") == count(shop, "clerk") == 0

        shop.call("HF.TIMER", "SET", "later", "AT", LATER_MS, "INCR", "n")
        assert json.loads(succeed("tenant", "restore", "shop", "--yes", "--json", *moment))["timers"] == 3
        assert creators(node, "shop") == {"bell": "shop", "clerk": "clerk", "overdue": "clerk"}
        succeed("tenant", "import", "part", export, "--timer", "b*", *at(node))
        assert creators(node, "part") == {"bell": "part"}

        node.call("ACL", "SETUSER", "shop", "-flushall")
        succeed("tenant", "create", "weak", "--from", "shop", *at(node))
        assert creators(node, "weak")["bell"] == "shop"
        succeed("import", export, "--timer", "bell", *at(node))
        assert listed(node)["bell"]["user"] == "shop"

        restores.go_back(c, lambda _: ("restore", export))()
        assert states(node) == dict.fromkeys(["bell", "clerk", "overdue"], "held")
        node.call("ACL", "SETUSER", "shop", "on", "+@all", "~*")
        assert timer(node, "resume", "bell") == "1 timer resumed\n"
        wait_growth(lambda: rings(node))


def test_an_import_undoes_a_cancellation_and_reports_what_it_omits():
    with Directory() as store, Cluster(1) as c:
        node = c.node(1)
        start_archive(c, store)
        node.call("SQL.DATABASE", "CREATE", "app")
        deploy(node, "app")
        clerk = new_user(node, node, "clerk", "+@all", "~job:*")
        for name in "job:1", "job:2":
            clerk.call("HF.TIMER", "SET", name, "AT", LATER_MS, "SET", name, "old")
        moment = "--index", wait_archived(c)[0], *at(node), "--tmp", c.dir
        node.call("HF.TIMER", "CANCEL", "job:1")
        node.call("HF.TIMER", "SET", "job:2", "AT", LATER_MS, "SET", "job:2", "new")

        def jobs():
            return {name: (t["state"], t["user"], t["command"][2]) for name, t in listed(node, "job:*").items()}

        refuse("3 timers (--timer)", "import", *moment)
        refuse("the source has no such timer", "import", *moment, "--timer", "typo*")
        load = "import", *moment, "--timer", "job:*"
        refuse("already exists", *load, "--existing", "fail")
        assert 'create timer "job:1"' in succeed(*load, "--dry-run") and list(jobs()) == ["job:2"]
        new_user(node, node, "importer", "+@all", "~job:*", "~holdfast:*")
        assert tool(*load, "--user", "importer", "-a", "password")[0] == 1 and list(jobs()) == ["job:2"]
        assert "1 timers, 1 kept" in succeed(*load)
        assert jobs() == {"job:1": ("held", "clerk", "old"), "job:2": ("pending", "default", "new")}
        succeed(*load, "--existing", "replace")
        assert jobs() == dict.fromkeys(["job:1", "job:2"], ("held", "clerk", "old"))

        status, _, err = tool("import", *moment, "--sql-database", "app", "--existing", "replace")
        assert status == 0 and "1 timers (--timer '{app}:*')" in err, err
        succeed("database", "create", "live", "--from", "app", "--commands", "run", *at(node))
        status, _, err = tool("database", "create", "past", "--from", "app", *moment)
        assert status == 0 and "which a copy of a database does not get" in err, err
        assert list(listed(node, "{*")) == ["{app}:bell"]

        rdb = pathlib.Path(c.dir, "dump.rdb")
        assert "3 timers (" in refuse("--allow-loss", "export", *at(node), "--rdb", rdb)
        assert json.loads(succeed("export", *at(node), "--rdb", rdb, "--allow-loss", "--json"))["losses"]["timers"] == 3
        assert b"3 timers (" in rdb.read_bytes()
        refuse("need a backup or an archive", "import", rdb, "--timer", "*", *at(node), code=2)
        succeed("check", *at(node))


def test_timers_and_code_follow_a_split():
    with Sharded(1, voters=1, room=1) as c:
        node, backup = c.nodes[0], f"{c.dir}/backup"
        names = {f"{{k{i}}}" for i in range(40)}
        for name in names:
            hold(node, name, 1, "INCR", name)
        databases = "a", "b"  # in the upper and the lower half of the slots
        for name in databases:
            node.call("SQL.DATABASE", "CREATE", name)
            deploy(node, name)
        c.split()
        for name in databases:
            wait_growth(lambda: rings(node, name))
        assert sorted(t["name"] for t in json.loads(timer(node, "list", "{k*", "--json"))) == sorted(names)
        succeed("backup", "--out", backup, *at(node))
        for n in 1, 2:
            assert timer(node, "resume") == "40 timers resumed\n"
            wait_for("all timers", lambda: not listed(node, "{k*"))
            assert [count(node, name) for name in names] == [n] * 40
            assert json.loads(succeed("import", backup, "--timer", "{k*", "--json", *at(node)))["timers"] == 40


def test_a_restore_of_shards_holds_timers():
    only_in_full()
    with Machines(1, shards=2) as c:
        node, keys = c.nodes[0], ["{%s}" % c.key_in(shard) for shard in range(2)]
        for key in keys:
            tick(node, key)
        restores.backup_of_shards(c)()
        assert states(node) == dict.fromkeys(keys, "held")
        assert stands_still(node, lambda: [count(node, key) for key in keys])
        assert succeed("status", *at(node)).count("warning: held timers: 1;") == 2
        assert timer(node, "resume") == "2 timers resumed\n"
        for key in keys:
            wait_growth(lambda: count(node, key))


def test_many_timers_are_copied_and_resumed_through_a_failover():
    only_in_full()
    n = 30000
    with Cluster(3) as c:
        leader, follower = c.leader(), c.followers()[0]
        tenants.create(leader, "big")
        big = tenants.login(leader, "big")
        for start in range(0, n, 1000):
            names = range(start, start + 1000)
            checked_pipeline(big, [("HF.TIMER", "SET", i, "AT", LATER_MS, "INCR", i) for i in names])
        assert json.loads(succeed("tenant", "create", "copy", "--from", "big", "--json", *at(leader)))["timers"] == n
        copy = inside(follower, "copy")
        with running("timer", "resume", "--tenant", "copy", *at(leader), "--timeout", int(PATIENCE * 1000)) as process:
            wait_for("a part of the work", lambda: b"timers_pending:0" not in copy.call("INFO", "timers"), every=0.001)
            leader.kill()
            out, err = process.communicate(timeout=4 * PATIENCE)
            assert (process.returncode, out) == (0, f"{n} timers resumed\n"), (out, err)
        assert list(states(follower, "--tenant", "copy").values()) == ["pending"] * n


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
