#!/usr/bin/env python3
"""Timers on real nodes: firing, failures, permissions, tenants, limits, restores and shards. The replies of HF.TIMER
are in tests/golden/command/timer.txt.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_timers.py [part of a test's name ...]"""
import contextlib
import time

import restores
import tenants
from clusters import Audited
from harness import Cluster, run_tests, shared, wait_for
from replies import as_map, error_of, execute_in, in_multi, new_user, outcome, pipeline, rows, txn_branch, write_all
from shards import Machines, Sharded
from tool_runs import succeed

HOUR = 3600000
LUA_SET = "return redis.call('HF.TIMER', 'SET', KEYS[1], 'IN', ARGV[1], 'INCR', KEYS[1])"


def get(conn, name):
    reply = conn.call("HF.TIMER", "GET", name)
    return reply and as_map(reply)


def listed(conn, *options):
    found, cursor = [], b"0"
    while True:
        cursor, timers = conn.call("HF.TIMER", "LIST", cursor, *options)
        found += map(as_map, timers)
        if cursor == b"0":
            return found


def names(conn, *options):
    return sorted(timer["name"] for timer in listed(conn, "COUNT", 100, *options))


def wait_gone(conn, *which):
    wait_for(f"{which or 'all timers'} to fire",
             lambda: not any(get(conn, name) for name in which) if which else not names(conn))


def wait_failure(conn, name, n=1):
    return wait_for(f"failure {n} of {name}", lambda: (timer := get(conn, name))["failures"] >= n and timer)


def counts(node):
    info = node.info("timers")
    return tuple(int(info[f"timers_{state}"]) for state in ("pending", "failing", "held"))


def wait_counts(node, *expected):
    wait_for(f"the counts {expected}", lambda: counts(node) == expected)


def pass_marker(conn, name="marker"):
    """Waits for a new timer, so that the leader has had the opportunity to fire those that were due before."""
    conn.call("HF.TIMER", "SET", name, "IN", 30, "DEL", name)
    wait_gone(conn, name)


@contextlib.contextmanager
def cluster():
    """Yields the shared cluster and a connection to a follower."""
    with shared(3) as c:
        conn = c.followers()[0].conn()
        yield c, conn
        write_all(c.leader(), (("HF.TIMER", "CANCEL", name) for name in names(c.leader())))
        wait_counts(c.leader(), 0, 0, 0)
        c.same_digest()


# ---- firing

def test_kinds_of_commands():
    with cluster() as (c, conn):
        conn.call("SQL.EXEC", "CREATE TABLE fired(n)")
        conn.call("HF.TOPIC", "CREATE", "fired")
        conn.call("SELECT", 3)
        start = time.monotonic()
        conn.call("HF.TIMER", "SET", "key", "IN", 200, "INCR", "n")
        conn.call("HF.TIMER", "SET", "script", "AT", 1, "EVAL", "redis.call('INCR', KEYS[1])", 1, "by script")
        conn.call("HF.TIMER", "SET", "record", "IN", 0, "HF.PRODUCE", "fired", "VALUE", "v")
        conn.call("HF.TIMER", "SET", "sql", "IN", 0, "SQL.EXEC", "TYPES", "i", "INSERT INTO fired VALUES (?)", 7)
        conn.call("HF.TIMER", "SET", "no change", "IN", 0, "SQL.EXEC", "SELECT 1")
        wait_gone(conn)
        assert time.monotonic() - start >= 0.199
        assert conn.call("MGET", "n", "by script") == [b"1", b"1"] and c.leader().call("DBSIZE") == 0
        assert rows(conn, "SELECT n FROM fired") == [[7]]
        assert [record[3] for record in conn.call("HF.FETCH", "fired", 0, "FIRST")[0][2]] == [b"v"]


def test_many_at_once():
    """There are more than a line has room for, in one queue and in many."""
    with cluster() as (c, conn):
        conn.call("SQL.EXEC", "CREATE TABLE once(n PRIMARY KEY)")
        due, fired = int(time.time() * 1000) + 500, c.leader().counter("timer_firings_total")
        write_all(c.leader(), (("HF.TIMER", "SET", f"{tag}{i}", "AT", due, *command)
                               for i in range(1500) for tag, command in (
                                   ("a", ("INCR", "n")), ("{b}", ("INCR", "n")),
                                   ("c", ("SQL.EXEC", "INSERT INTO once VALUES (?)", i)))))
        wait_for("all firings", lambda: c.leader().counter("timer_firings_total") == fired + 4500)
        assert conn.call("GET", "n") == b"3000" and rows(conn, "SELECT count(*) FROM once") == [[1500]]
        assert not names(conn)


def test_cancelling_races_with_firing():
    """Exactly one of the two takes effect, and the other is no failure."""
    with cluster() as (c, conn):
        leader, n = c.leader(), 200
        conn.call("SQL.EXEC", "CREATE TABLE raced(n)")
        failures, cancelled = leader.counter("timer_failures_total"), set()
        conn.call("EVAL", "for i = 1, ARGV[1] do redis.call('HF.TIMER', 'SET', i, 'IN', 0, 'SQL.EXEC', 'TYPES', 'i', "
                          "'INSERT INTO raced VALUES (?)', i) end", 0, n)
        for first in range(1, 21):
            some = range(first, n + 1, 20)
            replies = pipeline(conn, *(("HF.TIMER", "CANCEL", i) for i in some))
            cancelled |= {i for i, reply in zip(some, replies) if reply == 1}
        assert sorted([*cancelled, *(i for i, in rows(conn, "SELECT n FROM raced"))]) == list(range(1, n + 1))
        pass_marker(conn)
        assert conn.call("SQL.EXEC", "DELETE FROM raced")[5] == n - len(cancelled)  # it follows all firings
        assert leader.counter("timer_failures_total") == failures


def test_transactions():
    """A timer is set or cancelled only if its transaction succeeds."""
    with cluster() as (c, conn):
        conn.call("SET", "text", "text")
        conn.call("SQL.EXEC", "CREATE TABLE jobs(name, key)")
        conn.call("SQL.EXEC", "CREATE TRIGGER job AFTER INSERT ON jobs BEGIN INSERT INTO hf_commands VALUES "
                              "(json_array('HF.TIMER', 'SET', new.name, 'IN', 3600000, 'DEL', 'k')), "
                              "(json_array('HF.TIMER', 'CANCEL', 'old ' || new.name)), "
                              "(json_array('INCR', new.key)); END")
        lua = ("redis.call('HF.TIMER', 'SET', ARGV[1], 'IN', 3600000, 'DEL', 'k') "
               "redis.call('HF.TIMER', 'CANCEL', 'old ' .. ARGV[1]) return redis.call('INCR', ARGV[2])")

        def commands(name, key):
            return [("HF.TIMER", "SET", name, "IN", HOUR, "DEL", "k"), ("HF.TIMER", "CANCEL", f"old {name}"),
                    ("INCR", key)]
        ways = {"multi": lambda *a: in_multi(conn, *commands(*a)),
                "txn": lambda *a: outcome(conn, "HF.TXN", "THEN", *txn_branch(commands(*a))),
                "script": lambda *a: outcome(conn, "EVAL", lua, 0, *a),
                "trigger": lambda *a: outcome(conn, "SQL.EXEC", "INSERT INTO jobs VALUES (?, ?)", *a)}
        for name, run in ways.items():
            conn.call("HF.TIMER", "SET", f"old {name}", "IN", HOUR, "DEL", "k")
            assert "not an integer" in str(run(name, "text")) and names(conn, "MATCH", f"*{name}") == [f"old {name}"]
            run(name, "number")
            assert names(conn, "MATCH", f"*{name}") == [name]
        conn.call("FLUSHALL")
        wait_counts(c.leader(), len(ways), 0, 0)


def test_failure():
    with cluster() as (c, conn):
        conn.call("SET", "text", "text")
        conn.call("SQL.EXEC", "CREATE TABLE partial(n)")
        start = time.monotonic()
        conn.call("HF.TIMER", "SET", "lua", "IN", 0, "EVAL", "redis.call('INCR', 'n') redis.call('INCR', 'text')", 0)
        conn.call("HF.TIMER", "SET", "sql", "IN", 0, "SQL.EXEC", "INSERT INTO missing VALUES (1)")
        timer = wait_failure(conn, "lua", 2)
        assert time.monotonic() - start >= 0.999 and conn.call("GET", "n") is None
        assert timer["state"] == "failing" and timer["error"].startswith("ERR value is not an integer"), timer
        assert wait_failure(conn, "sql")["error"].startswith("SQLITE_ERROR no such table: missing")
        wait_counts(c.leader(), 0, 2, 0)
        assert names(conn, "STATE", "failing") == ["lua", "sql"] and not names(conn, "STATE", "pending")
        conn.call("DEL", "text")
        assert conn.call("HF.TIMER", "RESUME", "sql", "SKIP") == 1
        wait_gone(conn)
        assert conn.call("MGET", "n", "text") == [b"1", b"1"]


def test_timer_that_sets_itself():
    """It pauses for at least 4 ms."""
    with cluster() as (c, conn):
        lua = ("if redis.call('INCR', 'n') < 50 then "
               "redis.call('HF.TIMER', 'SET', 'loop', 'IN', 0, 'EVAL', ARGV[1], 0, ARGV[1]) end")
        start = time.monotonic()
        conn.call("EVAL", lua, 0, lua)
        wait_gone(conn, "loop")
        assert conn.call("GET", "n") == b"50" and time.monotonic() - start >= 49 * 0.003


def test_permissions():
    with cluster() as (c, admin):
        ann = new_user(admin, c.leader(), "ann", "+@read", "+@write", "+@scripting", "+@transaction", "+hf.timer",
                       "~ann:*", "%R~admin:seen")
        later = ("IN", HOUR, "INCR", "ann:n")
        assert error_of(ann, "HF.TIMER", "SET", "other", *later).startswith("NOPERM")
        assert error_of(ann, "HF.TIMER", "SET", "ann:t", "IN", 0, "INCR", "other").startswith("NOPERM")
        assert error_of(ann, "HF.TIMER", "RESTORE", "ann:t", "default", 0, *later).startswith("NOPERM")
        assert error_of(ann, "HF.TIMER", "CANCEL", "admin:seen").startswith("NOPERM")
        ann.call("HF.TIMER", "SET", "ann:alone", *later)
        in_multi(ann, ("HF.TIMER", "SET", "ann:multi", *later))
        ann.call("EVAL", LUA_SET, 1, "ann:script", HOUR)
        for name in ("admin:seen", "admin:hidden"):
            admin.call("HF.TIMER", "SET", name, "IN", 0, "EVAL", "return redis.error_reply('secret')", 0)
            wait_failure(admin, name)
        assert {t["name"]: (t["user"], len(t["command"]), t["error"]) for t in listed(ann)} == {
            "ann:alone": ("ann", 2, None), "ann:multi": ("ann", 2, None), "ann:script": ("ann", 2, None),
            "admin:seen": ("default", 0, None)}
        assert get(ann, "admin:seen")["command"] == [] and "secret" in get(admin, "admin:seen")["error"]
        assert "secret" not in str(in_multi(ann, ("HF.TIMER", "GET", "admin:seen"), ("HF.TIMER", "LIST", 0)))
        assert "secret" not in str(ann.call("EVAL", "return redis.call('HF.TIMER', 'LIST', 0)", 0))

        # Only the firing shows what a script or a statement uses.
        admin.call("SQL.EXEC", "CREATE TABLE private(n)")
        ann.call("HF.TIMER", "SET", "ann:lua", "IN", 0, "EVAL", "redis.call('SET', 'other', 1)", 0)
        ann.call("HF.TIMER", "SET", "ann:sql", "IN", 0, "SQL.EXEC", "INSERT INTO private VALUES (1)")
        assert "permissions" in wait_failure(ann, "ann:lua")["error"]
        assert "private" in wait_failure(ann, "ann:sql")["error"]
        assert admin.call("GET", "other") is None and rows(admin, "SELECT n FROM private") == []

        # RESUME by an administrator keeps the creator.
        for change, error in ((("SETUSER", "ann", "-incr"), "'incr'"),
                              (("SETUSER", "ann", "+incr", "-hf.timer|set"), "'hf.timer|set'"),
                              (("DELUSER", "ann"), "does not exist")):
            admin.call("HF.TIMER", "RESTORE", "ann:t", "ann", 0, "IN", 0, "INCR", "ann:n")
            admin.call("ACL", *change)
            assert admin.call("HF.TIMER", "RESUME", "ann:t") == 1
            timer = wait_failure(admin, "ann:t")
            assert timer["error"].startswith("NOPERM") and error in timer["error"], timer
        assert admin.call("GET", "ann:n") is None


def test_client_pause():
    with cluster() as (c, conn):
        start = time.monotonic()
        conn.call("HF.TIMER", "SET", "t", "IN", 300, "INCR", "n")
        conn.call("CLIENT", "PAUSE", 800, "WRITE")
        was_in_time = time.monotonic() - start < 0.29
        wait_gone(conn)
        assert time.monotonic() - start >= 0.79 or not was_in_time


def test_audit():
    with Audited(1) as c:
        node = c.nodes[0]
        tenants.create(node, "acme")
        tenants.login(node, "acme").call("EVAL", "redis.call('HF.TIMER', 'SET', 't', 'IN', 0, 'SQL.EXEC', ARGV[1])", 0,
                                         "CREATE TABLE made(n)")
        line, = wait_for("the line", lambda: [line for line in c.lines(node) if line.get("reason") == "create table"])
        assert (line["user"], line["tenant"], line["result"]) == ("acme", "acme", "ok") and line["index"], line


def test_failover():
    with Cluster(3) as c:
        leader = c.leader()
        leader.call("SQL.EXEC", "CREATE TABLE fired(n)")
        due = int(time.time() * 1000) + 300
        write_all(leader, (("HF.TIMER", "SET", f"{kind}{i}", "AT", due + 2 * i, *command) for i in range(1000)
                           for kind, command in (("key", ("RPUSH", "fired", i)),
                                                 ("sql", ("SQL.EXEC", "INSERT INTO fired VALUES (?)", i)))))
        for n, ending in ((100, "transfer"), (300, "stop"), (500, "kill")):
            leader = c.leader()
            wait_for("some firings", lambda: leader.call("LLEN", "fired") > n, every=0.002)
            if ending == "transfer":
                leader.call("HF.TRANSFER")
            elif ending == "stop":
                assert leader.stop() == 0
            else:
                leader.kill()
            if not leader.alive():
                leader.start().wait_ready()
        conn = leader.conn()
        wait_gone(conn)
        assert sorted(map(int, conn.call("LRANGE", "fired", 0, -1))) == list(range(1000))
        assert rows(conn, "SELECT count(*), count(DISTINCT n) FROM fired") == [[1000, 1000]]
        c.same_digest()


def test_outage_and_history():
    """A periodic timer fires once for the periods that it has missed, and keeps its phase."""
    with Cluster(1) as c:
        node, first = c.nodes[0], int(time.time() * 1000) - 10 * HOUR - 5000
        node.call("SET", "text", "text")
        node.call("HF.TIMER", "SET", "hourly", "AT", first, "EVERY", HOUR, "INCR", "hours")
        node.call("HF.TIMER", "SET", "failing", "IN", 0, "INCR", "text")
        wait_failure(node, "failing")
        node.call("HF.TIMER", "CANCEL", "failing")
        node.call("HF.TIMER", "SET", "once", "IN", 200, "INCR", "once")
        node.kill()
        node.start().wait_ready()
        wait_gone(node, "once")
        assert node.call("MGET", "hours", "once") == [b"1", b"1"]
        assert abs(get(node, "hourly")["due"] - (first + 11 * HOUR)) < 1000
        assert not c.stop_cleanly()
        log = succeed("log", node.dir)
        for text in (f"HF.TIMER SET hourly AT {first} EVERY {HOUR} INCR hours", "HF.TIMER CANCEL failing",
                     "default db0 INCR hours  # via HF.TIMER hourly",
                     '_TIMER-FAILED failing "ERR value is not an integer'):
            assert text in log, (text, log)


# ---- restores

def check_held(way):
    with Cluster(1) as c:
        node = c.nodes[0]
        tenants.create(node, "acme")
        for conn in (node, tenants.login(node, "acme")):
            conn.call("SET", "n", "text")
            conn.call("HF.TIMER", "SET", "later", "IN", HOUR, "INCR", "later")
            conn.call("HF.TIMER", "SET", "skipped", "IN", 0, "EVERY", HOUR, "INCR", "n")
            conn.call("HF.TIMER", "SET", "overdue", "IN", 0, "INCR", "n")
        wait_counts(node, 2, 4, 0)
        way(c)()
        wait_counts(node, 0, 0, 6)
        assert node.info("timers")["timers_held_in_tenants"] == "3"
        for conn in (node, tenants.login(node, "acme")):
            conn.call("DEL", "n")
            pass_marker(conn)
            assert names(conn, "STATE", "held") == ["later", "overdue", "skipped"] and conn.call("GET", "n") is None
            for words in (("later", "SKIP"), ("skipped", "SKIP"), ("overdue",)):
                assert conn.call("HF.TIMER", "RESUME", *words) == 1
            wait_gone(conn, "overdue")
            assert names(conn, "STATE", "pending") == ["later", "skipped"] and conn.call("GET", "n") == b"1"
        way(c)()
        wait_counts(node, 0, 0, 4)


def test_restore_holds():
    check_held(restores.backup)


def test_recover_holds():
    check_held(restores.survivor)


# ---- tenants and limits

def test_tenants():
    with cluster() as (c, root):
        leader = c.leader()
        tenants.create(leader, "one")
        one = tenants.login(leader, "one")
        for conn, value in ((root, "root"), (one, "one")):
            conn.call("HF.TIMER", "SET", "t", "IN", 0, "RPUSH", "fired", value)
        one.call("HF.TIMER", "SET", "sql", "IN", 0, "SQL.EXEC", "CREATE TABLE made(n)")
        wait_gone(one)
        wait_gone(root)
        assert [conn.call("LRANGE", "fired", 0, -1) for conn in (root, one)] == [[b"root"], [b"one"]]
        assert rows(one, "SELECT n FROM made") == []
        assert error_of(one, "HF.TIMER", "RESTORE", "t", "default", 0, "IN", 0, "DEL", "k").startswith("NOPERM")

        one.call("HF.TIMER", "SET", "old", "IN", HOUR, "DEL", "k")
        realm, staged = tenants.staged(leader, "one")
        staged.call("HF.TIMER", "SET", "new", "IN", 0, "INCR", "n")
        staged.call("HF.TIMER", "RESTORE", "held", "one", 2, "AT", 1, "INCR", "n")
        pass_marker(root)
        assert staged.call("GET", "n") is None and counts(leader) in ((1, 0, 0), (2, 0, 0))
        tenants.switch(leader, "one", realm, staged)
        one = tenants.login(leader, "one")
        wait_gone(one, "new")
        wait_counts(leader, 0, 0, 1)
        assert b"timers_held:1" in one.call("INFO", "timers") and get(one, "held")["database"] == 2
        one.call("HF.TIMER", "SET", "tick", "IN", 0, "EVERY", 1, "INCR", "n")
        leader.call("HF.TENANT", "DROP", "one")


def test_slow_tenants_delay_no_other():
    with cluster() as (c, root):
        leader = c.leader()
        for name in ("limited", "failing", "healthy"):
            tenants.create(leader, name)
        limited, failing, healthy = (tenants.login(leader, name) for name in ("limited", "failing", "healthy"))
        failing.call("SET", "n", "text")
        start, due = time.monotonic(), int(time.time() * 1000) + 1000
        for conn in (limited, failing):
            conn.call("EVAL", "for i = 1, 1500 do redis.call('HF.TIMER', 'SET', i, 'AT', ARGV[1], 'INCR', 'n') end", 0,
                      due)
        leader.call("HF.TENANT", "LIMIT", "limited", "request-rate", 20)
        before = leader.counter("timer_failures_total")
        wait_for("retries", lambda: leader.counter("timer_failures_total") > before + 1500)
        pass_marker(healthy)
        pass_marker(failing)
        fired, retries = int(limited.call("GET", "n")), leader.counter("timer_failures_total") - before - 1500
        elapsed = time.monotonic() - start
        assert 20 <= fired <= 20 * (elapsed + 1) and retries <= 512 + 100 * (elapsed + 1), (fired, retries, elapsed)
        for name in ("limited", "failing", "healthy"):
            leader.call("HF.TENANT", "DROP", name)


def test_slow_database_delays_no_other():
    """Its line is full, and its first statement runs until sql-statement-timeout."""
    with cluster() as (c, conn):
        endless = "INSERT INTO t WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n FROM c) SELECT max(n) FROM c"
        for name in ("slow", "quick"):
            conn.call("SQL.DATABASE", "CREATE", name)
            execute_in(conn, name, "CREATE TABLE t(n)")
        conn.call("HF.TIMER", "SET", "{slow}", "IN", 0, "SQL.EXEC", "DATABASE", "slow", endless)
        pass_marker(conn)
        write_all(c.leader(), (("HF.TIMER", "SET", f"{{slow}}{i}", "IN", 0, "SQL.EXEC", "DATABASE", "slow",
                                "INSERT INTO t VALUES (1)") for i in range(600)))
        conn.call("HF.TIMER", "SET", "{quick}", "IN", 0, "SQL.EXEC", "DATABASE", "quick", "INSERT INTO t VALUES (1)")
        wait_gone(conn, "{quick}")
        pass_marker(conn, "{slow}:in the same queue")
        assert get(conn, "{slow}")["failures"] == 0 and len(names(conn)) == 601


def test_limits():
    """At a limit, a timer cannot be set. It can be cancelled, and can delete data."""
    with Cluster(1) as c:
        node, large = c.nodes[0], "x" * 60000
        tenants.create(node, "small", "max-bytes", "1mb")
        small = tenants.login(node, "small")
        small.call("HF.TIMER", "SET", "grows", "IN", 0, "EVERY", 10, "INCR", "n")
        n = next(i for i in range(100) if outcome(small, "HF.TIMER", "SET", i, "IN", HOUR, "SET", "k", large) != "OK")
        assert 15 <= n <= 18 and error_of(small, "HF.TIMER", "SET", "t", "IN", 0, "DEL", "k").startswith("OOM")
        assert wait_failure(small, "grows")["error"].startswith("OOM")
        assert [small.call("HF.TIMER", "CANCEL", i) for i in range(n)] == [1] * n
        small.call("HF.TIMER", "RESUME", "grows")
        wait_for("the timer to recover", lambda: get(small, "grows")["state"] == "pending")
        node.call("HF.TENANT", "DROP", "small")

        for setting, full, error in (("maxmemory", 50000, "OOM"), ("min-free-disk", "1024gb", "NOSPACE")):
            node.call("MSET", "large", large, "other", large)
            for name, command in (("grows", ("INCR", "n")), ("deletes", ("DEL", "other")), ("spare", ("DEL", "n"))):
                node.call("HF.TIMER", "RESTORE", name, "default", 0, "IN", 0, *command)
            node.call("CONFIG", "SET", setting, full)
            wait_for("the limit", lambda: outcome(node, "HF.TIMER", "SET", "t", "IN", 0, "DEL", "k").startswith(error))
            assert [node.call("HF.TIMER", *words) for words in (("CANCEL", "spare"), ("RESUME", "grows"),
                                                                ("RESUME", "deletes"))] == [1, 1, 1]
            assert wait_failure(node, "grows")["error"].startswith(error)
            wait_gone(node, "deletes")
            node.call("CONFIG", "SET", setting, 0)
            wait_gone(node)
        assert node.call("MGET", "n", "other") == [b"2", None]


# ---- shards

def test_split():
    with Sharded(shards=1, voters=1, room=1) as c:
        node = c.nodes[0]
        tags = [f"{{{i}}}" for i in range(40)]
        node.call("HF.TOPIC", "CREATE", "tagged", "SET", "placement.tag", "a")
        node.call("HF.TIMER", "SET", "{a}:topic", "IN", 0, "EVERY", 20, "HF.PRODUCE", "tagged", "VALUE", "v")
        node.call("HF.TIMER", "RESTORE", "{a}:crossing", "default", 0, "IN", 0, "INCR", "{b}")
        for tag in tags:
            node.call("HF.TIMER", "SET", f"{tag}:later", "IN", HOUR, "DEL", tag)
        start = int(time.time() * 1000)
        write_all(node, (("HF.TIMER", "SET", f"{tag}:{i}", "AT", start + 30 * i, "RPUSH", tag, i)
                         for i in range(100) for tag in tags))
        node.call("HF.TIMER", "RESTORE", "{old}", "default", 0, "IN", 0, "INCR", "{b}")
        node.call("HF.TIMER", "RESUME", "{old}")
        node.call("HF.TIMER", "SET", "{new}", "IN", HOUR, "INCR", "{b}")
        node.call("HF.TIMER", "CANCEL", "{new}")
        wait_gone(node, "{old}")
        found = str(node.call("HF.SHARD", "CHECK"))
        assert "{old}" in found and "{new}" in found and "{a}" not in found, found
        c.split()
        wait_for("the firings", lambda: len(names(node)) == len(tags) + 2)
        for tag in tags:
            assert sorted(map(int, node.call("LRANGE", tag, 0, -1))) == list(range(100)), tag
        leaders = [c.members_of(shard)[0] for shard in (0, 1)]
        wait_for("the counts", lambda: [sum(n) for n in zip(*map(counts, leaders))] == [len(tags) + 1, 0, 1])
        assert all(counts(leader)[0] for leader in leaders)
        assert names(leaders[1], "MATCH", "*later") == sorted(f"{tag}:later" for tag in tags)
        end = node.call("HF.TOPIC", "OFFSETS", "tagged")
        wait_for("a record", lambda: node.call("HF.TOPIC", "OFFSETS", "tagged") != end)

        assert error_of(node, "HF.TIMER", "SET", "{a}", "IN", 0, "INCR", "{b}").startswith("CROSSSLOT")
        assert error_of(node, "HF.TIMER", "SET", "{b}", "IN", 0, "HF.PRODUCE", "tagged", "VALUE", 1).startswith("CROSS")
        assert error_of(node, "HF.TIMER", "SET", "{a}", "IN", 0, "SQL.EXEC", "SELECT 1").startswith("CROSSSLOT")
        node.call("HF.TIMER", "SET", "{a}:record", "IN", 0, "HF.PRODUCE", "tagged", "VALUE", 1)
        node.call("HF.TIMER", "SET", "{default}", "IN", 0, "SQL.EXEC", "CREATE TABLE t(n)")
        node.call("HF.TIMER", "RESUME", "{a}:crossing")
        assert wait_failure(node, "{a}:crossing")["error"].startswith("CROSSSLOT")
        wait_gone(node, "{a}:record", "{default}")


def test_restore_of_shards_holds():
    with Machines(1, shards=2) as c:
        tags = [f"{{{c.key_in(shard)}}}" for shard in (0, 1)]
        for tag in tags:
            c.call("HF.TIMER", "SET", tag, "IN", 0, "EVERY", 10, "INCR", tag)
        restores.backup_of_shards(c)()
        before = [c.call("GET", tag) for tag in tags]
        for tag in tags:
            pass_marker(c, f"{tag}:marker")
        assert names(c, "STATE", "held") == sorted(tags) and [c.call("GET", tag) for tag in tags] == before


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
