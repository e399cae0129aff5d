#!/usr/bin/env python3
"""Commands on the ordinary and SQL ports of a cluster with several shards, before, during and after splits. The tests
share one cluster with a node for each shard, and run in order.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_shards_route.py [part of a test's name ...]"""
import contextlib
import itertools
import json
import os
import subprocess
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import HOLDFAST, PATIENCE, Remote, at, free_ports, run_tests, tool, wait_for  # noqa: E402
from hrana_wire import Stream, execute, refusal  # noqa: E402
from kafka_wire import Kafka  # noqa: E402
from replies import error_of, error_raised_by, execute_in, outcomes  # noqa: E402
from shards import Sharded, slot_of  # noqa: E402

CURSOR_BITS = 44
CREATE_ACLS, TOPIC, LITERAL, READ, ALLOW = 30, 2, 3, 3, 3
TRIGGER = ("CREATE TRIGGER {0} AFTER INSERT ON {0} BEGIN "
           "INSERT INTO hf_commands(words) VALUES (json_array('INCR', '{1}')); END")


def names_in(first, last, prefix):
    return (name for name in (f"{prefix}{i}" for i in itertools.count()) if first <= slot_of(name) <= last)


def name_in(shard, prefix):
    """A name that is in this shard after both splits. Shard 2 is a child of shard 1."""
    return next(names_in(*((1, 8191), (8192, 12287), (12288, 16383))[shard], prefix))


def crossings(node):
    return {name[len("cross_slot_"):]: int(n) for name, n in node.info("shards").items() if name.startswith("cross_")}


def scan(node, cursor=0, calls=None):
    """Returns the keys, and the cursor after that many calls or at the end."""
    keys = []
    for _ in itertools.count() if calls is None else range(calls):
        cursor, found = node.call("SCAN", cursor, "MATCH", "k*", "COUNT", 50)
        keys += found
        if int(cursor) == 0:
            break
    return keys, int(cursor)


class Counters(threading.Thread):
    """Pipelines INCR and GET over all slots. Any error, loss, repetition or change of order fails it."""

    def __init__(self, node, prefix):
        super().__init__(daemon=True)
        self.conn, self.keys = node.conn(), [f"{prefix}{i}" for i in range(16)]
        self.rounds, self.is_over, self.failure = 0, False, None
        self.start()

    def run(self):
        try:
            while not self.is_over:
                steps = [(key, 3 * self.rounds + i) for i in (1, 2, 3) for key in self.keys]
                replies = outcomes(self.conn, *((word, key) for key, _ in steps for word in ("INCR", "GET")))
                assert replies == [reply for _, n in steps for reply in (n, b"%d" % n)], replies
                self.rounds += 1
        except (AssertionError, OSError) as e:
            self.failure = e

    def finish(self):
        rounds = self.rounds
        wait_for("two more rounds", lambda: self.rounds > rounds + 1 or self.failure)
        self.is_over = True
        self.join()
        self.conn.close()
        assert self.failure is None, self.failure


class World:
    """The cluster, which a test can ask to have at least some number of shards."""

    def __init__(self, stack):
        self.c = stack.enter_context(Sharded(1, 1, ["--no-leader-timeout", "30000", "--sql-idle-timeout", "60000"], 3)
                                     .with_sql().with_kafka())
        self.nodes = [self.c.nodes[0]]

    def learner(self, machine, shard):
        port = free_ports(1)
        node = self.c.add_idle(machine, ["--sql-listen", f"127.0.0.1:{port}"])
        node.sql_port = port
        self.c.assign([node], shard)
        return node

    def split(self, child=None):
        parent = len(self.nodes) - 1
        child = child or self.learner("bc"[parent], parent)
        self.c.retry("HF.SHARD", "SPLIT", parent, ("8192-16383", "12288-16383")[parent], child.name)
        self.c.settle_shards(parent + 2)
        self.nodes.append(child)
        for node in self.nodes:
            wait_for("the new map", lambda node=node: int(node.info("shards")["shards"]) == len(self.nodes))

    def with_shards(self, n):
        while len(self.nodes) < n:
            self.split()
        return self.nodes


def test_one_shard_counts_the_commands_on_several_slots():
    node = world.nodes[0]
    with contextlib.closing(node.conn()) as conn:
        outcomes(conn, ("MSET", "a", 1, "b", 2), ("MGET", "a", "b"), ("MGET", "a", "b"), ("MGET", "{a}1", "a"),
                 ("MULTI",), ("INCR", "a"), ("INCR", "b"), ("EXEC",), ("GET", "a"), ("SCAN", 0),
                 ("EVAL", "return redis.call('INCR', 'b')", 1, "a"), ("EVAL", "return redis.call('GET', 'a')", 1, "a"))
    execute_in(node, "default", "CREATE TABLE counted(x)")
    execute_in(node, "default", TRIGGER.format("counted", "b"))
    execute_in(node, "default", "INSERT INTO counted VALUES (1)")
    assert node.call("GET", "b") == b"5"
    assert crossings(node) == {"mset": 1, "mget": 2, "exec": 1, "script": 1, "trigger": 1}
    assert 'holdfast_cross_slot_commands_total{command="mget"} 2\n' in node.http("/metrics")[1]
    assert b"# Shards" not in node.call("INFO")
    node.call("CONFIG", "RESETSTAT")
    assert crossings(node) == {}


def test_clients_live_through_the_first_split():
    parent, child = world.nodes[0], world.learner("b", 0)
    moving, tenant, stream = name_in(1, "list"), name_in(1, "open"), name_in(1, "stream")
    keys = {b"k%d" % i for i in range(600)}
    popper, wide, reader, once = (parent.conn() for _ in range(4))
    outcomes(once, *(("SET", key, 1) for key in keys))
    seen, cursor = scan(parent, calls=3)
    session = once.call("HF.SESSION", "OPEN")
    assert once.call("HF.ONCE", session, 1, "INCR", name_in(1, "once")) == 1
    parent.call("SQL.DATABASE", "CREATE", tenant)
    transaction = Stream(parent, prefix=f"/db/{tenant}")
    transaction.call(execute("CREATE TABLE t(x)"), execute("BEGIN"), execute("INSERT INTO t VALUES (1)"))
    popper.send("BLPOP", moving, 0)
    wide.send("BLPOP", "q1", "q2", 0)
    reader.send("XREAD", "BLOCK", 0, "STREAMS", stream, "$")
    wait_for("the clients to block", lambda: parent.counter("dispatch_waiting") == 3)
    loads = [Counters(parent, prefix) for prefix in "pq"]
    world.split(child)
    for load in loads:
        load.finish()

    assert str(wide.read()).startswith("CROSSSLOT")
    parent.call("RPUSH", moving, "x")
    parent.call("XADD", stream, "1-1", "f", "v")
    assert popper.read() == [moving.encode(), b"x"] and reader.read() == [[stream.encode(), [[b"1-1", [b"f", b"v"]]]]]
    assert once.call("HF.ONCE", session, 1, "INCR", name_in(1, "once")) == 1
    assert refusal(transaction.sql, "INSERT INTO t VALUES (2)") == (200, "TRANSACTION_ABORTED")
    assert refusal(transaction.sql, "COMMIT")[0] == 200 and execute_in(child, tenant, "SELECT * FROM t") == []
    assert set(seen + scan(child, cursor)[0]) == keys
    assert b"# Shards" in child.call("INFO")
    for conn in (popper, wide, reader, once):
        conn.close()


def test_clients_of_another_shard_live_through_a_split():
    first = world.with_shards(2)[0]
    moving, stream, tenant = name_in(2, "list"), name_in(2, "stream"), name_in(2, "open")
    popper, reader = first.conn(), first.conn()
    first.call("SQL.DATABASE", "CREATE", tenant)
    transaction, plain = (Stream(first, prefix=f"/db/{tenant}") for _ in range(2))
    plain.call(execute("CREATE TABLE t(x)"), execute("INSERT INTO t VALUES (0)"))
    transaction.call(execute("BEGIN"), execute("INSERT INTO t VALUES (1)"))
    popper.send("BLPOP", moving, 0)
    reader.send("XREAD", "BLOCK", 0, "STREAMS", stream, "$")
    wait_for("the clients to block", lambda: world.nodes[1].counter("dispatch_waiting") == 2)
    loads = [Counters(node, f"second{i}-") for i, node in enumerate(world.nodes)]
    world.split()
    for load in loads:
        load.finish()

    first.call("RPUSH", moving, "x")
    first.call("XADD", stream, "1-1", "f", "v")
    assert popper.read() == [moving.encode(), b"x"] and reader.read()[0][0] == stream.encode()
    assert refusal(transaction.sql, "COMMIT") == (200, "TRANSACTION_ABORTED")
    assert plain.sql("SELECT * FROM t") == [["0"]]
    popper.close()
    reader.close()


def test_several_slots_fail_without_effect():
    node = world.with_shards(3)[1]
    a, b = itertools.islice(names_in(8192, 12287, "several"), 2)  # both in this node's shard
    node.call("SET", a, 1)
    for command in (("MSET", a, 2, b, 2), ("DEL", a, b), ("COPY", a, b), ("WATCH", a, b), ("SORT", a, "BY", "w*"),
                    ("HF.FENCED", b, 1, "INCR", a), ("HF.TXN", "IF", 1, "ABSENT", b, "THEN", 1, 2, "INCR", a),
                    ("HF.READ", "eventual", "MGET", a, b), ("EVAL", "return 1", 2, a, b),
                    ("SQL.DATABASE", "CREATE", "copy", "FROM", "default")):
        assert error_of(node, *command).startswith("CROSSSLOT"), command
    with contextlib.closing(node.conn()) as conn:
        for other in (("MGET", a, b), ("FLUSHALL",)):
            replies = outcomes(conn, ("MULTI",), ("INCR", a), other, ("EXEC",))
            assert replies[2].startswith("CROSSSLOT") and replies[3].startswith("EXECABORT"), (other, replies)
        for other in (("INCR", b), ("SCRIPT", "LOAD", "return 1")):
            replies = outcomes(conn, ("MULTI",), ("INCR", a), other, ("EXEC",))
            assert replies[3].startswith("CROSSSLOT"), (other, replies)
        assert outcomes(conn, ("WATCH", b), ("MULTI",), ("INCR", a), ("EXEC",))[3].startswith("CROSSSLOT")
        assert "several shards" in error_of(conn, "SWAPDB", 0, 1)
    assert (node.call("GET", a), node.call("GET", b)) == (b"1", None)


def test_a_script_uses_only_its_slot():
    node = world.with_shards(3)[0]
    key = name_in(2, "script")
    assert node.call("EVAL", "return redis.call('INCR', '{' .. KEYS[1] .. '}x')", 1, key) == 1
    for call in ("call('GET', 'other')", "pcall('SET', 'other', 1)", "call('FLUSHALL')", "call('DBSIZE')",
                 "call('HF.LEASE', 'GRANT', 1000)", "call('SORT', KEYS[1], 'BY', 'w*')"):
        script = f"redis.call('SET', KEYS[1], 1) redis.{call} return 1"
        assert error_of(node, "EVAL", script, 1, key).startswith("CROSSSLOT"), call
    assert error_of(node, "EVAL_RO", "return redis.call('GET', 'other')", 0).startswith("CROSSSLOT")
    assert node.call("GET", key) is None and node.call("GET", "other") is None
    assert error_of(node, "EVAL", "return {err = 'MISROUTED by me'}", 1, key) == "MISROUTED by me"
    with contextlib.closing(world.nodes[1].conn()) as conn:
        sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
        assert outcomes(conn, ("SCRIPT", "LOAD", "return 1"), ("EVALSHA", sha, 1, key)) == [sha.encode(), 1]


def test_a_tag_places_keys_and_a_database_together():
    nodes = world.with_shards(3)
    tenant = name_in(2, "acme")
    orders = f"{{{tenant}}}:orders"
    nodes[0].call("SQL.DATABASE", "CREATE", tenant)
    nodes[1].call("ACL", "SETUSER", tenant, "on", ">secret", f"~{{{tenant}}}*", f"~{{{tenant}}}:*", "+@read", "+@write",
                  "+@transaction")
    for statement in ("CREATE TABLE t(x)", "CREATE TABLE u(x)", TRIGGER.format("t", orders), TRIGGER.format("u", "b")):
        execute_in(nodes[1], tenant, statement)
    for n, node in enumerate(nodes, 1):
        with contextlib.closing(node.conn()) as conn:
            replies = outcomes(conn, ("AUTH", tenant, "secret"), ("WATCH", orders), ("MULTI",),
                               ("SQL.EXEC", "DATABASE", tenant, "INSERT INTO t VALUES (1)"), ("INCR", orders),
                               ("EXEC",))
            assert replies[-1][1] == 2 * n, replies
    assert error_raised_by(execute_in, nodes[0], tenant, "INSERT INTO u VALUES (1)").startswith("CROSSSLOT")
    assert execute_in(nodes[0], tenant, "SELECT count(*) FROM u") == [[0]]
    for n, node in enumerate(nodes, 4):
        stream = Stream(node, prefix=f"/db/{tenant}")
        stream.sql("BEGIN")
        assert stream.sql("SELECT count(*) FROM t") == [[str(n - 1)]]
        stream.sql("INSERT INTO t VALUES (2)")
        stream.sql("COMMIT")
        for other in nodes:
            later = Stream(other, prefix=f"/db/{tenant}/session")
            assert later.sql("SELECT count(*) FROM t") == [[str(n)]]
        assert stream.fetch("/dump")[1].count(b'INSERT INTO "t"') == n
    assert nodes[0].call("GET", orders) == b"9"


def test_session_reads_need_no_token():
    nodes = world.with_shards(3)
    with contextlib.closing(nodes[1].conn()) as conn:
        assert conn.call("HF.WAIT", 1 << 40, 60000) < 1 << 40
        for shard in range(3):
            nodes[0].call("SET", name_in(shard, "session"), shard)
            assert conn.call("HF.READ", "session", "GET", name_in(shard, "session")) == b"%d" % shard


def test_the_tool_and_kafka_work_through_any_node():
    nodes = world.with_shards(3)
    names = [name_in(shard, "tool") for shard in range(3)]
    for name in names:
        assert tool(*at(nodes[1]), "database", "create", name)[0] == 0
        done = tool(*at(nodes[1]), "sql", "--sql-database", name, "CREATE TABLE t(x); INSERT INTO t VALUES (7)")
        assert done[0] == 0, done
        done = subprocess.run([HOLDFAST, *at(nodes[2]), "sql", "--sql-database", name], text=True, timeout=PATIENCE,
                              input="BEGIN;\nUPDATE t SET x = 41 + 1;\nCOMMIT;\nSELECT x FROM t;\n", check=True,
                              capture_output=True)
        assert "42" in done.stdout, done
    assert set(names) <= {each["name"] for each in json.loads(tool(*at(nodes[2]), "database", "list", "--json")[1])}
    code, out, err = tool(*at(nodes[1]), "bench", "-n", "200", "-c", "2", "-P", "8", "-r", "100")
    assert code == 0, (out, err)
    nodes[2].call("ACL", "SETUSER", "reader", "on", ">secret")
    with contextlib.closing(Kafka(nodes[2].kafka_port)) as kafka:
        assert kafka.ask(CREATE_ACLS, 3, [(TOPIC, "t", LITERAL, "User:reader", "*", READ, ALLOW)])[1] == [(0, None)]
    assert any(b"topic:t" in line for line in nodes[1].call("ACL", "LIST"))


def test_commands_for_every_shard():
    nodes = world.with_shards(3)
    assert nodes[2].call("FLUSHALL") == "OK" and nodes[1].call("DBSIZE") == 0 and nodes[0].call("RANDOMKEY") is None
    only = name_in(2, "k")
    nodes[0].call("SET", only, 1)
    assert [node.call("RANDOMKEY") for node in nodes] == [only.encode()] * 3
    keys = sorted({b"k%d" % i for i in range(300)})
    with contextlib.closing(nodes[1].conn()) as conn:
        replies = outcomes(conn, *(("SET", key, 1) for key in keys), ("DBSIZE",), ("KEYS", "k*"), ("SELECT", 3),
                           ("SET", only, 1), ("DBSIZE",), ("FLUSHDB",), ("SET", "a", 1), ("KEYS", "*"))[len(keys):]
        assert replies[0] == len(keys) and sorted(replies[1]) == keys and replies[4:] == [1, "OK", "OK", [b"a"]]
    assert sorted(scan(nodes[2])[0]) == keys
    assert scan(nodes[0], 2 << CURSOR_BITS)[0] == scan(Remote(nodes[2].cluster_port))[0]
    assert sum(Remote(node.cluster_port).call("DBSIZE") for node in nodes) == len(keys)
    for cursor in (3 << CURSOR_BITS, "x"):
        assert error_of(nodes[1], "SCAN", cursor) == "ERR invalid cursor"
    assert error_of(nodes[1], "FLUSHALL", "NOW") == "ERR syntax error"

    names, listed, after = sorted(f"list{i}" for i in range(20)), [], b""
    for name in names:
        nodes[0].call("SQL.DATABASE", "CREATE", name)
    while after is not None:
        after, page = nodes[1].call("SQL.DATABASE", "LIST", "MATCH", "list*", "AFTER", after, "COUNT", 3)
        assert len(page) == 3 or after is None
        listed += [item[1].decode() for item in page]
    assert listed == names


if __name__ == "__main__":
    with contextlib.ExitStack() as exits:
        world = World(exits)
        try:
            run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
        except SystemExit as end:  # after a success, the cluster checks the logs of its nodes
            if end.code != 0:
                raise
