#!/usr/bin/env python3
"""apply-memory: requests that need too much memory have no effect, and the others succeed on nodes with little of it.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_budget.py [part of a test's name ...]"""
import contextlib
import os
import subprocess

import kafka_wire
from clusters import cap
from harness import PATIENCE, Cluster, ReplyError, only_in_full, run_tests, wait_for
from replies import pipeline
from shards import Sharded
from tenants import create, login

MIB = 1 << 20
BITMAPS = "for i = 1, ARGV[2] do redis.pcall('SETBIT', ARGV[1] .. i, 500000, 1) end return 1"  # of 61 KiB each
DELETE_TOPICS, MESSAGE_TOO_LARGE = 20, 10


@contextlib.contextmanager
def capped(n, mib, *extra):
    extra = ("--unknown-timeout", "60000", *extra)  # these tests can saturate a shared disk for seconds
    cluster = Cluster(n, extra=["--election-timeout", "3000", *extra] if n > 1 else extra)
    for node in cluster.nodes:
        cap(node, mib)
    with cluster as c:
        yield c, c.leader().conn(10 * PATIENCE)


@contextlib.contextmanager
def unchanged(leader):
    """The digest includes the offset of the wall clocks, which a leader adjusts if a busy machine delays messages."""
    logged = len(leader.log_text())
    leader.call("DEL", "absent")  # earlier adjustments are applied first
    before = leader.info()["raft_digest"]
    yield
    assert leader.info()["raft_digest"] == before or "adjusting the offset" in leader.log_text()[logged:]


def multi(conn, commands):
    return pipeline(conn, ("MULTI",), *commands, ("EXEC",))[-1]


def setbits(n, prefix="seen:"):
    return [("SETBIT", f"{prefix}{i}", 500000, 1) for i in range(n)]


def is_refused(reply):
    return isinstance(reply, ReplyError) and "more memory than apply-memory allows" in str(reply)


def numbers(n):
    return f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {n})"


def add_documents(conn, thousands):
    conn.call("CONFIG", "SET", "sql-statement-timeout", 300000)
    conn.call("SQL.EXEC", "CREATE TABLE documents(id INTEGER PRIMARY KEY, state, body)")
    for _ in range(thousands):
        conn.call("SQL.EXEC", f"{numbers(1000)} INSERT INTO documents(state, body) SELECT 2, randomblob(3500) FROM n")


def budget(node):
    return int(node.info("stats")["apply_memory"])


def test_a_refused_request_has_no_effect_on_any_node_or_in_a_replay():
    cluster = Cluster(3).with_kafka()
    cluster.node(1).extra += ["--state-memory", "1mb"]
    for node in cluster.nodes[1:]:
        node.extra += ["--commit-interval", "60000"]
    with cluster as c:
        c.prevent_elections()
        leader = c.leader()
        conn, kafka = leader.conn(), kafka_wire.Kafka(leader.kafka_port)
        kafka.metadata("t", create=True)
        add_documents(conn, 1)
        conn.call("SQL.EXEC", "CREATE TABLE visits(name)")
        conn.call("SQL.EXEC", "CREATE TRIGGER mark AFTER INSERT ON visits BEGIN "
                  "INSERT INTO hf_commands(words) VALUES (json_array('SETBIT', new.name, 500000, 1)); END")
        conn.call("SET", "long", b"x" * MIB)
        conn.call("SADD", "set", *(f"{i:0900}" for i in range(1000)))
        pipeline(conn, *setbits(20, "old:"))
        session, dump = conn.call("HF.SESSION", "OPEN", 600000), conn.call("DUMP", "long")
        conn.call("CONFIG", "SET", "apply-memory", "256kb")
        library = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
        update = ("SQL.EXEC", "UPDATE documents SET state = 3 WHERE id < 200")
        requests = [("COPY", "long", "to"), ("COPY", "set", "to"), ("SUNIONSTORE", "to", "set"), ("GETDEL", "long"),
                    ("ZUNIONSTORE", "to", 1, "set"), ("SORT", "set", "ALPHA", "STORE", "to"),
                    ("RESTORE", "to", 0, dump), ("MSET", *range(4000)), ("EVAL", BITMAPS, 0, "s", 10), update,
                    ("EVAL", "local t = {} for i = 1, 40 do t[i] = string.rep(i, 5e5) end", 0),
                    ("HF.TXN", "THEN", 10, *(word for command in setbits(10) for word in (4, *command))),
                    ("SQL.EXEC", f"{numbers(10)} INSERT INTO visits SELECT i FROM n")]
        for request in requests:
            load = [] if "." in request[0] else [("FUNCTION", "LOAD", library)]  # an atomic transaction refuses it
            with unchanged(leader):
                for reply in (pipeline(conn, request)[0],
                              multi(conn, [("DEL", "old:0"), *load, request, ("INCR", "n")]),
                              multi(conn, [("HF.ATOMIC",), ("EXPIRE", "old:1", 1000), request])):
                    assert is_refused(reply), (request[0], str(reply)[:300])
        with unchanged(leader):
            assert kafka.produce("t", 0, kafka_wire.batch([b"x" * 300000]))[0] == MESSAGE_TOO_LARGE
        c.settle()
        assert {int(node.info("stats")["apply_refusals"]) for node in c.nodes} == {3 * len(requests) + 1}

        once = ("HF.ONCE", session, 1, "COPY", "long", "to")
        assert is_refused(pipeline(conn, once)[0])
        written, read = multi(conn, [("INCR", "n"), ("GET", "long")])  # only the leader reads
        for reply in pipeline(conn, ("SORT_RO", "set", "ALPHA"), ("ZUNION", 1, "set")):
            assert "apply-memory" in str(reply)
        assert written == 1 and "apply-memory" in str(read)
        assert len(multi(conn, setbits(1) * 100 + [("DEL", f"old:{i}") for i in range(20)])) == 120
        conn.call("CONFIG", "SET", "apply-memory", 1)
        assert conn.call("DEL", "set", *range(4000)) == 1
        conn.call("CONFIG", "SET", "apply-memory", 0)
        assert conn.call(*once) == 1
        conn.call(*update)
        replaying = c.node(3 if leader is c.node(2) else 2)
        replaying.kill()
        replaying.start()
        c.settle()
        c.same_digest()


def test_a_command_that_no_meter_stops_is_refused_before_the_log():
    with Cluster(2).with_kafka() as c:
        c.prevent_elections()
        leader, many = c.leader(), range(10000)
        leader.call("CONFIG", "SET", "apply-memory", "1mb")
        leader.call("SET", 0, 1)
        session = leader.call("HF.SESSION", "OPEN")
        requests = [("DEL", *many), ("UNLINK", *many), ("HF.ONCE", session, 1, "DEL", *many), ("BLPOP", *many, 0),
                    ("LMPOP", len(many), *many, "LEFT"), ("ACL", "DELUSER", *many), ("DEL", 0, "k" * 2 * MIB),
                    ("HF.FOLLOW", "APPLY", "s", 1, 1, "", 0, 0, 0, 0, *(2, "DEL", 0) * 70000)]
        for node in c.nodes:
            conn, kafka = node.conn(), kafka_wire.Kafka(node.kafka_port)
            for reply in *pipeline(conn, *requests), multi(conn, [("DEL", *range(100))] * 100):
                assert is_refused(reply) and str(reply).endswith("send it in smaller parts"), reply
            assert str(reply).startswith("EXECABORT")
            errors = {error for _, error in kafka.ask(DELETE_TOPICS, 1, [f"t{i}" for i in many], 30000)[1]}
            assert errors == {MESSAGE_TOO_LARGE}, errors
        c.settle()
        assert sorted(int(node.info("stats")["apply_refusals"]) for node in c.nodes) == [0, 2 * (len(requests) + 2)]
        assert leader.call("EXISTS", 0) == 1


def test_deletions_of_any_size_leave_a_small_node_alive():
    only_in_full()
    with capped(1, 200, "--state-memory", "16mb", "--entry-bytes", "8mb") as (c, conn):
        create(c.leader(), "acme")
        conn, n = login(c.leader(), "acme"), budget(c.leader()) // 560
        conn.sock.settimeout(10 * PATIENCE)
        for first in range(0, 2 * n, 10000):
            conn.call("MSET", *(word for key in range(first, min(first + 10000, 2 * n)) for word in (key, 1)))
        assert is_refused(pipeline(conn, ("DEL", *range(2 * n)))[0])
        assert pipeline(conn, ("DEL", *range(n)), ("UNLINK", *range(n, 2 * n)), ("DBSIZE",)) == [n, n, 0]


def release_everything(key_mib, state_mib):
    with capped(1, 150, "--state-memory", f"{state_mib}mb") as (c, conn):
        node, name = c.leader(), "k" * 2 * MIB
        n = 100 * key_mib
        for i in range(key_mib):
            pipeline(conn, *[("RPUSH", key, *[b"%10000d" % i] * 100) for key in ("deleted", "trimmed", "jobs")],
                     ("APPEND", "string", b"x" * MIB))
        lease = conn.call("HF.LEASE", "GRANT", 600000)
        token = conn.call("HF.LOCK", name + "lock", 600000)
        conn.call("SET", name, 1)
        conn.call("CONFIG", "SET", "apply-memory", 1)
        assert pipeline(conn, ("DEL", "deleted"), ("UNLINK", "string"), ("DEL", name), ("LTRIM", "trimmed", 200, 201),
                        ("HF.UNLOCK", name + "lock", token), ("LLEN", "trimmed")) == [1, 1, 1, "OK", 1, 2]
        assert conn.call("HF.LEASE", "KEEPALIVE", lease) > 0
        for words in ("LPOP", "jobs", 300), ("LMPOP", 1, "jobs", "RIGHT", "COUNT", 300):
            assert is_refused(pipeline(conn, words)[0])
        assert len(conn.call("LPOP", "jobs", 100)) == 100 and conn.call("LLEN", "jobs") == n - 100
        assert len(conn.call("LPOP", "trimmed", 10**9)) == 2

        # The client does not read, so that its element still waits behind a large reply when it disconnects.
        conn.call("CONFIG", "SET", "apply-memory", 0)
        conn.call("SET", "large", b"x" * 8 * MIB)
        conn.call("CONFIG", "SET", "apply-memory", 1)
        with contextlib.closing(node.conn()) as gone:
            gone.raw(gone.encode("GET", "large") + gone.encode("BLPOP", "jobs", 0))
            wait_for("the pop", lambda: conn.call("LLEN", "jobs") == n - 101)
        wait_for("the return of the element", lambda: conn.call("LLEN", "jobs") == n - 100)


def test_what_releases_memory_or_a_lock_succeeds_under_any_limit():
    release_everything(3, 32)


def test_the_same_with_more_data_than_the_node_has_memory():
    only_in_full()
    release_everything(50, 16)


def test_ticks_and_the_common_log_are_never_refused():
    with Sharded(2, voters=1) as c:
        child = c.named("a-1")
        assert budget(child) > MIB
        c.call("SET", "a", 1, "PX", 3000)  # in the child
        c.call("CONFIG", "SET", "apply-memory", 1)
        assert is_refused(pipeline(child.conn(), ("SET", "a", 2))[0])
        c.call("ACL", "SETUSER", "late", "on", ">secret", "+@all")
        assert child.call("AUTH", "late", "secret") == "OK"
        wait_for("the key to be deleted", lambda: c.call("DBSIZE") == 0)
        c.call("CONFIG", "SET", "apply-memory", 0)
        assert child.call("SET", "a", 3) == "OK"


def test_the_default_follows_the_smallest_member():
    cluster = Cluster(3, extra=["--state-memory", "64mb", "--election-timeout", "3000"])
    for node, mib in zip(cluster.nodes, (1000, 1000, 600)):
        cap(node, mib)
    with cluster as c:
        assert {budget(node) for node in c.nodes} == {179 * MIB}
        c.kill_all()
        for node in c.nodes[:2]:
            node.start()
        c.settle()
        c.leader().call("SET", "clock", 1, "PX", 2100)
        wait_for("two checks of the leader", lambda: c.leader().call("GET", "clock") is None)
        assert budget(c.leader()) == 179 * MIB
        cap(c.node(3), 700)
        c.node(3).start()
        wait_for("the budget to rise", lambda: budget(c.leader()) == 213 * MIB)


def test_pipelines_of_small_requests_with_much_data_succeed():
    with capped(1, 300, "--state-memory", "16mb") as (c, conn):
        assert is_refused(multi(conn, setbits(24000)))
        assert pipeline(conn, *setbits(5000) + [("DBSIZE",)]) == [0] * 5000 + [5000]
        assert pipeline(conn, *[("FLUSHALL",)] * 12000) == ["OK"] * 12000
        flushing = ("EVAL", "redis.call('FLUSHALL') " + BITMAPS, 0, "f", 24000)
        assert all(map(is_refused, pipeline(conn, *[flushing] * 4)))
        scripts = [("EVAL", BITMAPS, 0, f"{i}:", 900) for i in range(8)]
        replies = pipeline(conn, *[command for script in scripts for command in (script, ("INCR", "n"))])
        assert replies[0] == 1 and replies[1::2] == list(range(1, 9)), replies
        assert all(reply == 1 or str(reply).startswith("TRYAGAIN") for reply in replies[::2]), replies
        assert conn.call("DBSIZE") == 1 + 900 * replies[::2].count(1)


def change_expiries(n, state_mib):
    with capped(1, 600, "--state-memory", f"{state_mib}mb") as (c, conn):
        node, value = c.node(1), b"v" * 50000
        for first in range(0, n, 50):
            pipeline(conn, *[("SET", i, value) for i in range(first, first + 50)])
        peak = node.rss(is_peak=True)
        assert multi(conn, [("HF.ATOMIC",)] + [("EXPIRE", i, 9000) for i in range(n)]) == ["OK"] + [1] * n
        undone = multi(conn, [("HF.ATOMIC",)] + [("DEL", i) for i in range(1, n)] + [("INCR", 0)])
        assert "not an integer" in str(undone)
        assert node.rss(is_peak=True) - peak < n * len(value) / 3, (peak, node.rss(is_peak=True))
        assert node.stop() == 0
        node.start().wait_ready()
        assert node.call("GET", n - 1) == value and node.call("TTL", n - 1) > 0


def test_r370_an_expiry_or_a_deletion_keeps_no_value_in_memory():
    change_expiries(3000, 8)  # caches add up to about 20 MB at any size


def test_an_atomic_expiry_of_400_mb():
    only_in_full()
    change_expiries(8000, 64)


def test_a_transaction_with_24000_bitmaps():
    only_in_full()
    with capped(3, 1024, "--state-memory", "128mb") as (c, conn):
        conn.call("CONFIG", "SET", "maxmemory", "200mb")
        assert is_refused(multi(conn, setbits(24000))) and conn.call("DBSIZE") == 0
        assert multi(conn, setbits(3000)) == [0] * 3000
        c.same_digest()


def test_an_atomic_update_of_300_mb():
    only_in_full()
    with capped(1, 600, "--state-memory", "64mb", "--sql-total-memory", "300mb") as (c, conn):
        def update(n):
            statement = f"UPDATE documents SET state = 3 WHERE id <= {n}"
            return multi(conn, [("HF.ATOMIC",), ("SQL.EXEC", statement), ("INCR", "version")])
        add_documents(conn, 75)
        assert is_refused(update(75000))
        assert update(40000)[-1] == 1
        conn.call("SQL.EXEC", "UPDATE documents SET state = 4")
        conn.call("SQL.EXEC", "DELETE FROM documents WHERE state = 4")


def test_the_default_state_memory_follows_a_large_machine():
    """The default apply-memory is a third of what state-memory leaves."""
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "perf", "machine_shim.c")
    for shares, state_mib in (1, 5120), (4, 1280):
        c = Cluster(1, ["--state-memory-shares", str(shares)])
        shim, node = os.path.join(c.dir, "machine.so"), c.nodes[0]
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", shim, source], check=True)
        node.env.update(LD_PRELOAD=shim, HF_MACHINE_GB="40")
        with c:
            wait_for("the default", lambda: int(node.info("stats")["apply_memory"]) >> 20
                     == (40960 - state_mib) // 3 + 1)


if __name__ == "__main__":
    run_tests([v for k, v in list(globals().items()) if k.startswith("test_") and callable(v)])
