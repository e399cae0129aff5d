#!/usr/bin/env python3
"""The locks, leases and sessions of tenants, their size limit, and eviction."""
from clusters import ShimCluster
from harness import Cluster, run_tests, wait_for
from replies import as_map, checked_pipeline, error_of, outcome, pipeline, rows
from shards import Sharded
from tenants import create, info, login, name_with_slot, staged, switch

HOUR_MS = 3600000
LIMIT = 100000
VALUE = "v" * 1000
FILL = "for i = 1, ARGV[1] do redis.call('SET', i, 'v') end"
LIBRARY = "#!lua name={0}\nredis.register_function('{0}', function(keys, args) return redis.call(unpack(args)) end)"


def tenant(node, name, *limits):
    create(node, name, *limits)
    return login(node, name)


def fill(conn, n, prefix="k", *options):
    checked_pipeline(conn, [("SET", f"{prefix}{i}", VALUE, *options) for i in range(n)])


def wait_for_eviction(node, name, limit):
    wait_for("the eviction", lambda: info(node, name)["bytes"] <= 0.9 * limit)
    assert info(node, name)["bytes"] > 0.7 * limit


class Worker:
    """Holds a lease, a lock and a session."""
    WRITES = ("INCR", "n"), ("SQL.EXEC", "INSERT INTO t VALUES (1)"), ("HF.PRODUCE", "t", "PARTITION", 0, "VALUE", "v")

    def __init__(self, conn):
        conn.call("SQL.EXEC", "CREATE TABLE t(v)")
        self.lease, self.session = conn.call("HF.LEASE", "GRANT", HOUR_MS), conn.call("HF.SESSION", "OPEN")
        self.token = conn.call("HF.LOCK", "lock", "LEASE", self.lease)
        self.replies = self.write(conn)
        assert conn.call("HF.LEASE", "ATTACH", self.lease, "n") == 1

    def write(self, conn):
        return [conn.call("HF.ONCE", self.session, seq, "HF.FENCED", "lock", self.token, *words)
                for seq, words in enumerate(self.WRITES, 1)]

    def check(self, conn):
        assert self.write(conn) == self.replies and rows(conn, "SELECT v FROM t") == [[1]]
        assert conn.call("HF.LEASE", "LIST") == [self.lease] and conn.call("HF.SESSION", "LIST") == [self.session]
        assert as_map(conn.call("HF.LEASE", "INFO", self.lease))["keys"] == [b"lock", b"n"]
        assert as_map(conn.call("HF.SESSION", "INFO", self.session))["results"] == 3
        assert conn.call("EVAL", "return redis.call('HF.LEASE', 'KEEPALIVE', ARGV[1] + 0)", 0, self.lease) == HOUR_MS

    def check_unknown(self, conn):
        for mark in 0, 1 << 61:
            lease, session = self.lease | mark, self.session | mark
            assert pipeline(conn, ("HF.LEASE", "INFO", lease), ("HF.SESSION", "INFO", session),
                            ("HF.LEASE", "REVOKE", lease), ("HF.SESSION", "CLOSE", session)) == [None, None, 0, 0]
            for words in (("HF.LEASE", "KEEPALIVE", lease), ("HF.LEASE", "ATTACH", lease, "n"),
                          ("HF.LOCK", "other", "LEASE", lease), ("HF.SESSION", "KEEPALIVE", session),
                          ("HF.ONCE", session, 1, "INCR", "n")):
                assert "EXPIRED" in error_of(conn, *words)


def test_leases_and_sessions_are_private_and_end_with_a_restore():
    with Cluster(1) as c:
        node = c.settle()
        conns = [tenant(node, "a", "MAX-LEASES", 1, "MAX-SESSIONS", 1), tenant(node, "b"), node.conn()]
        workers = [Worker(conn) for conn in conns]
        node.stop()
        node.start().wait_ready()
        conns = [login(node, "a"), login(node, "b"), node.conn()]
        for i, worker in enumerate(workers):
            worker.check_unknown(conns[i - 1])
            worker.check_unknown(conns[i - 2])
            worker.check(conns[i])
        assert "limit of 1 leases" in error_of(conns[0], "HF.LEASE", "GRANT", 1)
        assert "limit of 1 sessions" in error_of(conns[0], "HF.SESSION", "OPEN")
        assert conns[1].call("HF.LEASE", "REVOKE", workers[1].lease) == 1 and conns[1].call("EXISTS", "n", "lock") == 0
        switch(node, "a", *staged(node, "a"))
        restored = login(node, "a")
        workers[0].check_unknown(restored)
        assert Worker(restored).token > workers[0].token


def test_locks_sessions_and_eviction_continue_after_a_split():
    with Sharded(1, voters=1, room=1) as c:
        first = c.nodes[0]
        names = name_with_slot(range(8192), "near"), name_with_slot(range(8192, 16384), "far")
        workers = [Worker(tenant(first, name, "MAX-BYTES", LIMIT, "EVICTION", "allkeys-random")) for name in names]
        c.split()
        for name, worker in zip(names, workers):
            first.call("ACL", "SETUSER", f"{name}-2", "on", ">password", f"tenant={name}", "~own:*", "+@all")
            for node in c.nodes:
                conn = login(node, name)
                conn.call("SELECT", 1)
                fill(conn, 200)
                worker.check(conn)
                conn.call("AUTH", f"{name}-2", "password")
                assert error_of(conn, "HF.LEASE", "REVOKE", worker.lease).startswith("NOPERM")
                assert error_of(conn, "HF.SESSION", "CLOSE", worker.session).startswith("NOPERM")
                lease = conn.call("HF.LEASE", "GRANT", HOUR_MS)
                assert conn.call("HF.LOCK", "own:lock", "LEASE", lease) > worker.token
                assert conn.call("HF.LEASE", "LIST") == [lease] and conn.call("HF.LEASE", "REVOKE", lease) == 1
        assert first.call("HF.LEASE", "LIST") == [] == first.call("HF.SESSION", "LIST")


def test_a_full_tenant_cannot_grow_but_can_delete_and_renew():
    with Cluster(1) as c:
        node = c.settle()
        conn = tenant(node, "a", "MAX-BYTES", LIMIT)
        worker = Worker(conn)
        conn.call("FUNCTION", "LOAD", LIBRARY.format("run"))
        assert "NOSPACE" not in str(checked_pipeline(conn, [
            ("MULTI",), ("SET", "large", "v" * LIMIT), ("SET", "k", 1), ("RPUSH", "q", 1, 2, 3),
            ("HF.PRODUCE", "t", "VALUE", "v"), ("EXEC",)]))
        trigger = "SQL.EXEC", "INSERT INTO hf_commands(words) VALUES (?)"
        once = "HF.ONCE", worker.session, 4, "INCR", "k"
        for words in (("SET", "k", 2), ("SET", "k", VALUE, "XX", "EX", 99), ("HSET", "h", "f", "v"), once,
                      ("EVAL", "redis.call('INCR', 'k')", 0), ("FCALL", "run", 0, "INCR", "k"),
                      ("HF.TXN", "THEN", 2, 2, "DEL", "q", 2, "INCR", "k"), (*trigger, '["INCR", "k"]'),
                      ("FUNCTION", "LOAD", LIBRARY.format("more"))):
            assert "OOM" in error_of(conn, *words), words
        for words in ("INCR", "k"), ("FUNCTION", "LOAD", LIBRARY.format("more")), (*trigger, '["INCR", "k"]'):
            assert "OOM" in str(pipeline(conn, ("MULTI",), ("DEL", "q"), words, ("EXEC",))[-1])
            assert conn.call("LLEN", "q") == 3 and conn.call("GET", "k") == b"1"
        assert node.call("SET", "k", "root") == "OK" and conn.call("LMOVE", "q", "taken", "LEFT", "LEFT") == b"1"

        for script in "redis.call('DEL', 'none') ", "#!lua flags=allow-oom\n":
            replies = pipeline(conn, *[("EVAL", script + "redis.call('APPEND', 'large', ARGV[1])", 0, "v" * LIMIT)] * 6)
            assert str(replies[-1]).startswith("OOM") and info(node, "a")["bytes"] < 5 * LIMIT
        assert error_of(conn, "HF.LOCK", "new", 1000).startswith("OOM")
        worker.check(conn)
        checked_pipeline(conn, [("SET", "k", 1, "XX", "EX", 999), ("EXPIRE", "k", 999), ("BLPOP", "q", 0),
                                ("HF.GROUP", "COMMIT", "g", "t", 0, 1), ("HF.SESSION", "KEEPALIVE", worker.session),
                                ("FCALL", "run", 0, "LPOP", "q"), (*trigger, '["DEL", "taken"]'), ("DEL", "large")])
        assert conn.call(*once) == 2

        node.call("HF.TENANT", "LIMIT", "a", "EVICTION", "allkeys-lru")
        importer = staged(node, "a")[1]
        importer.call("SET", "large", "v" * LIMIT)
        assert error_of(importer, "SET", "k", 1).startswith("OOM") and importer.call("DBSIZE") == 1


def test_cached_scripts_cannot_grow_a_full_tenant_without_end():
    with Cluster(1) as c:
        node = c.settle()
        conn = tenant(node, "a", "MAX-BYTES", LIMIT)
        conn.call("SET", "large", "v" * LIMIT)
        scripts = [f"return {i} --" + "x" * 4 * LIMIT for i in range(5)]
        sha = conn.call("SCRIPT", "LOAD", scripts[0])
        assert [conn.call("EVAL", script, 0) for script in scripts] == list(range(5))
        assert error_of(conn, "SCRIPT", "LOAD", scripts[-1]).startswith("OOM")
        assert conn.call("SCRIPT", "LOAD", scripts[0]) == sha and info(node, "a")["bytes"] < LIMIT + (1 << 20)


def test_each_policy_evicts_only_the_tenants_keys():
    with Cluster(1) as c:
        node = c.settle()
        other, root = tenant(node, "other"), node.conn()
        root.call("CONFIG", "SET", "maxmemory", LIMIT, "maxmemory-policy", "allkeys-random")
        fill(other, 200)
        fill(root, 50)
        for policy in ("allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu",
                       "volatile-random", "volatile-ttl"):
            conn = tenant(node, policy, "MAX-BYTES", LIMIT, "EVICTION", policy)
            fill(conn, 20, "lasting")
            fill(conn, 250, "k", "EX", 9999)
            wait_for_eviction(node, policy, LIMIT)
            assert (len(conn.call("KEYS", "lasting*")) == 20) == policy.startswith("volatile")
        replies = pipeline(conn, *[("SET", f"lasting{i}", VALUE) for i in range(120)])
        assert str(replies[-1]).startswith("OOM") and conn.call("KEYS", "k*") == []
        conn = login(node, "allkeys-lru")
        checked_pipeline(conn, [("SETRANGE", i, 2000, "v") for i in range(100)])
        checked_pipeline(conn, [("SET", i, "v" * (LIMIT // 3)) for i in range(10)])
        assert root.call("DBSIZE") == 50
        fill(root, 200)
        root.call("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", 1000)
        assert error_of(root, "SET", "k", 1).startswith("OOM")
        assert other.call("DBSIZE") == 200 and other.call("EVAL", FILL, 0, 1) is None


def test_eviction_follows_a_lower_limit_and_a_failover():
    with Cluster(3) as c:
        leader = c.settle()
        follower = c.followers()[0]
        conn = tenant(follower, "a", "MAX-BYTES", 4 * LIMIT, "EVICTION", "allkeys-lfu")
        fill(conn, 300)
        hot = [f"k{i}" for i in range(5)]
        checked_pipeline(conn, [("APPEND", key, "v") for key in hot])
        leader.call("HF.TENANT", "LIMIT", "a", "MAX-BYTES", 2 * LIMIT)
        wait_for_eviction(leader, "a", 2 * LIMIT)
        assert conn.call("EXISTS", *hot) == len(hot)
        pipeline(leader.conn(), ("HF.TENANT", "LIMIT", "a", "MAX-BYTES", LIMIT), ("CLIENT", "PAUSE", HOUR_MS, "WRITE"))
        leader.kill()
        leader = c.leader()
        leader.call("CLIENT", "UNPAUSE")
        wait_for_eviction(leader, "a", LIMIT)
        leader.call("HF.TENANT", "LIMIT", "a", "MAX-BYTES", LIMIT // 2)
        fill(conn, 100, "new")
        wait_for_eviction(leader, "a", LIMIT // 2)
        c.same_digest(c.up())


def test_writes_wait_while_flushed_keys_exceed_the_limit():
    """R658. A step deletes 256 keys, and each is an entry."""
    with Cluster(1) as c:
        conn = tenant(c.settle(), "a", "MAX-BYTES", 1000)
        for _ in range(2):
            before = conn.call("HF.LOCK", "first", 1)
            conn.call("EVAL", FILL, 0, 40 * 256)
            conn.call("FLUSHALL")
            conn.call("SET", "k", "v")
            assert (conn.call("HF.LOCK", "second", 1) >> 16) - (before >> 16) > 40


def test_a_full_disk_refuses_growth_and_allows_deletion():
    with ShimCluster(1, ["--min-free-disk", "64mb"]) as c:
        node = c.settle()
        conn = tenant(node, "a")
        worker = Worker(conn)
        fill(conn, 200)
        node.rules(f"free * {20 << 20}")
        wait_for("the shortage", lambda: outcome(conn, "SET", "k", "v").startswith("NOSPACE"))
        assert "NOSPACE" in error_of(conn, "EVAL", FILL, 0, 1)
        node.call("HF.TENANT", "LIMIT", "a", "MAX-BYTES", LIMIT, "EVICTION", "allkeys-lru")
        wait_for_eviction(node, "a", LIMIT)
        checked_pipeline(conn, [("HF.LEASE", "KEEPALIVE", worker.lease), ("DEL", "n"), ("FLUSHALL",)])
        assert node.call("HF.TENANT", "DROP", "a") == 1


def test_r870_patterns_that_stall_the_loop_lose_their_subscribers():
    """Each event would take 10^10 comparisons."""
    with Cluster(1) as c:
        node = c.node(1)
        conn, other = tenant(node, "a"), tenant(node, "b")
        costly, plain, neighbour = login(node, "a"), login(node, "a"), login(node, "b")
        for each in conn, other:
            each.call("CONFIG", "SET", "notify-keyspace-events", "KEA")
        costly.call("PSUBSCRIBE", "*" + "0" * 100000 + "x")
        plain.call("SUBSCRIBE", "__keyevent@0__:set")
        neighbour.call("PSUBSCRIBE", "__keyspace*")
        conn.call("SET", "0" * 200000, 1)
        assert costly.file.read() == b""
        assert plain.read()[2] == b"0" * 200000
        other.call("SET", "k", 1)
        assert neighbour.read()[3] == b"set"


def test_r870_a_crowd_on_another_node_gets_all_messages_before_its_replies():
    with Cluster(2) as c:
        publisher = tenant(c.node(1), "a")
        c.settle()
        crowd = [login(c.node(2), "a") for _ in range(300)]
        for conn in crowd:
            conn.send("SUBSCRIBE", "0", "1")
        for conn in crowd:
            assert [conn.read()[2], conn.read()[2]] == [1, 2]
        reader = login(c.node(2), "a")
        assert pipeline(publisher, *[("PUBLISH", i // 3 % 2, i) for i in range(2000)]) == [len(crowd)] * 2000
        reader.call("GET", "k")  # the node has applied them now
        for conn in crowd[-1], crowd[0]:
            conn.send("UNSUBSCRIBE", "0")
            assert [int(conn.read()[2]) for _ in range(2000)] == list(range(2000))
            assert conn.read()[0] == b"unsubscribe"


def test_r870_the_commands_of_the_node_are_bounded():
    with Cluster(1) as c:
        conn = tenant(c.node(1), "a")
        slow = "COMMAND", "LIST", "FILTERBY", "PATTERN", "*[" + "#" * 200 + "]"
        replies = pipeline(conn, ["MULTI"], *[slow] * 1000, ["EXEC"])[-1]
        assert replies[:8] == [[]] * 8
        assert "can take 200 ms together" in str(replies[-1])


def test_r870_slow_commands_of_the_node_make_only_their_tenant_wait():
    with Cluster(1) as c:
        node = c.node(1)
        conn, other = tenant(node, "a"), tenant(node, "b")
        for _ in range(200):
            conn.send("COMMAND", "LIST", "FILTERBY", "PATTERN", "*[" + "#" * 2000 + "]")
        node.wait_log("rule=slow-commands")
        assert other.call("SET", "k", 1) == "OK"
        assert "user=b" not in "".join(line for line in node.log_text().splitlines() if "slow-commands" in line)


def test_r870_a_burst_of_watches_makes_only_their_tenant_wait():
    with Cluster(1) as c:
        node = c.node(1)
        conn = tenant(node, "a")
        first = conn.call("HF.WATCH", "absent")
        conn = login(node, "a")
        for _ in range(10):
            conn.call("EVAL", FILL, 0, 100000)
        watchers = [login(node, "a") for _ in range(400)]
        node.pause()
        for watcher in watchers:
            for _ in range(16):
                watcher.send("HF.WATCH", "absent", "FROM", first)
        node.resume()
        assert [watcher.read() for watcher in watchers] == [first] * len(watchers)

        def is_delayed():
            conn.send("PING")
            return "rule=slow-commands" in node.log_text()
        wait_for("the tenant to be charged for the searches", is_delayed)
        assert tenant(node, "b").call("SET", "k", 1) == "OK"


if __name__ == "__main__":
    run_tests([value for name, value in list(globals().items()) if name.startswith("test_")])
