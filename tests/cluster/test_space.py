#!/usr/bin/env python3
"""One kind of data does not stop the others: size limits, the reserve for keys, workers on a low disk, and the reports
of what uses the space.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_space.py [part of a test's name ...]"""
import json
import tempfile

from clusters import MIB, ShimCluster
from harness import Cluster, ReplyError, at, run_tests, tool, wait_for
from hrana_wire import Refused, Stream
from kafka_clients import COMMIT, HEARTBEAT, JOIN, SYNC
from kafka_wire import INIT_PRODUCER_ID, PRODUCE, Kafka, batch
from replies import as_map, error_of, new_user, outcome, pipeline, rows
from tiers import QUICK, create_tiered, value

STORAGE_ERROR = 56
RECORD = "x" * 10000
PRODUCE_SCRIPT = "return redis.call('HF.PRODUCE', ARGV[1], 'VALUE', ARGV[2])"


def space(conn, *count):
    return as_map(conn.call("HF.SPACE", *count))


def names(conn, kind):
    return [name.decode() for name, _ in space(conn)[f"largest-{kind}"]]


def is_refused(conn, *words):
    return str(outcome(conn, *words)).startswith("NOSPACE")


def fill(conn, *words):
    """Repeats a write until it is refused. Returns the number of writes and the error."""
    for n in range(1000):
        try:
            conn.call(*words)
        except ReplyError as e:
            assert str(e).startswith(("NOSPACE", "SQLITE_FULL")), e
            return n, str(e)
    raise AssertionError(f"{words!r:.100} was never refused")


def is_refused_whole(conn, *words):
    """Whether a plain MULTI fails with this command, and leaves nothing of the others."""
    replies = pipeline(conn, ["MULTI"], ["DEL", "witness"], words, ["EXEC"], ["EXISTS", "witness"])
    return isinstance(replies[3], ReplyError) and "NOSPACE" in str(replies[3]) and replies[4] == 1


def produce_to(kafka, *topics):
    """[(error, message)] of one request with a batch for each topic."""
    response = kafka.ask(PRODUCE, 8, None, -1, 30000, [(topic, [(0, batch([b"v"]))]) for topic in topics])
    return [(partitions[0][1], partitions[0][-1]) for _, partitions in response[0]]


def check_limit_of_one_topic(c, conn):
    conn.call("CONFIG", "SET", "topic-max-bytes", "100kb")
    c.settle()
    conn.call("HF.PRODUCE", "small", "VALUE", "v")
    n, error = fill(conn, "HF.PRODUCE", "big", "VALUE", RECORD)
    assert n == 11, n
    assert error.startswith("NOSPACE topic 'big' has reached topic-max-bytes (100.0 KiB): lower its retention"), error
    assert "Space used: keys" in error and "largest topic 'big' 108." in error, error
    assert fill(conn, "EVAL", PRODUCE_SCRIPT, 0, "scripted", RECORD)[0] == 11
    conn.call("HF.PRODUCE", "small", "VALUE", "v")

    conn.call("SQL.EXEC", "CREATE TABLE orders(data)")
    conn.call("SQL.EXEC", "CREATE TRIGGER publish AFTER INSERT ON orders BEGIN "
              "INSERT INTO hf_commands(words) VALUES (json_array('HF.PRODUCE', 'big', 'VALUE', new.data)); END")
    session = conn.call("HF.SESSION", "OPEN")
    writes = (["HF.PRODUCE", "big", "VALUE", "v"], ["EVAL", PRODUCE_SCRIPT, 0, "big", "v"],
              ["SQL.EXEC", "INSERT INTO orders VALUES ('v')"])
    for seq, words in enumerate(writes, 1):
        assert is_refused(conn, *words) and is_refused_whole(conn, *words), words
        assert is_refused(conn, "HF.ONCE", session, seq, *words), words
    assert rows(conn, "SELECT count(*) FROM orders") == [[0]]

    kafka = Kafka(c.followers()[0].kafka_port)
    (error, message), = produce_to(kafka, "big")
    assert error == STORAGE_ERROR and "topic-max-bytes" in message, message
    (error, message), other = produce_to(kafka, "big", "small")
    assert error == STORAGE_ERROR and "holdfast status" in message and other == (0, None), message
    producer = kafka.ask(INIT_PRODUCER_ID, 1, None, 1000)[2]
    first = batch([b"a"], producer, 0, 0)
    assert kafka.produce("big", 0, first)[0] == STORAGE_ERROR

    assert tool("transfer", *at(c.leader()))[0] == 0
    c.settle()
    assert all(is_refused(conn, *words) for words in writes)
    conn.call("HF.TOPIC", "TRIM", "big", 0, "END")
    assert Kafka(c.leader().kafka_port).produce("big", 0, first) == (0, 11)
    for seq, words in enumerate(writes, 1):  # a refusal has not used the number
        conn.call("HF.ONCE", session, seq, *words)
    assert rows(conn, "SELECT count(*) FROM orders") == [[1]]
    conn.call("SQL.EXEC", "DROP TABLE orders")


def check_limit_of_all_topics(c, conn):
    conn.call("CONFIG", "SET", "topic-max-bytes", 0, "topic-total-max-bytes", "150kb")
    c.settle()
    n, error = fill(conn, "HF.PRODUCE", "big", "VALUE", RECORD)
    assert n == 5 and "topic-total-max-bytes" in error, (n, error)
    assert is_refused(conn, "HF.PRODUCE", "small", "VALUE", "v")
    assert is_refused(conn, "EVAL", PRODUCE_SCRIPT, 0, "new", "v") and b"new" not in conn.call("HF.TOPIC", "LIST")
    conn.call("HF.TOPIC", "DELETE", "scripted")
    conn.call("HF.PRODUCE", "small", "VALUE", "v")
    fill(conn, "HF.PRODUCE", "big", "VALUE", RECORD)
    conn.call("HF.TOPIC", "ALTER", "big", "SET", "retention.ms", 1)
    wait_for("retention to make room", lambda: not is_refused(conn, "HF.PRODUCE", "small", "VALUE", "v"))


def check_limit_of_tables(c, conn):
    conn.call("CONFIG", "SET", "sql-max-bytes", "400kb")
    c.settle()
    conn.call("SQL.EXEC", "CREATE TABLE blobs(data)")
    conn.call("SQL.EXEC", "CREATE TABLE notes(data)")
    conn.call("SQL.EXEC", "INSERT INTO notes VALUES (1)")
    conn.call("SQL.EXEC", "CREATE TABLE deleted(data)")
    conn.call("SQL.EXEC", "CREATE TRIGGER keep AFTER DELETE ON notes BEGIN "
              "INSERT INTO deleted VALUES (randomblob(50000)); END")
    insert = "SQL.EXEC", "INSERT INTO blobs VALUES (randomblob(10000))"
    n, error = fill(conn, *insert)
    assert n > 30 and error.startswith("SQLITE_FULL the tables cannot grow beyond sql-max-bytes (400.0 KiB)"), error
    assert 380 << 10 < space(c.leader())["tables"] <= 400 << 10
    assert is_refused_whole(conn, *insert)
    stream = Stream(c.followers()[0])
    for statements in [insert[1]], ["BEGIN", insert[1], "DELETE FROM deleted", "COMMIT"]:
        try:
            for statement in statements:
                stream.sql(statement)
            raise AssertionError("it was not refused")
        except Refused as e:
            assert e.args[1] == "SQLITE_FULL" and "sql-max-bytes" in e.args[2], e
    assert is_refused(conn, "SQL.IMPORT", "PAGES", 1, 101, b"\0" * 4000, "REPLACE")
    conn.call("SQL.EXEC", "DELETE FROM notes")  # a deletion may need pages
    conn.call("SQL.EXEC", "DELETE FROM blobs WHERE rowid <= 5")
    conn.call(*insert)
    conn.call("SQL.EXEC", "DROP TABLE blobs")
    conn.call("SQL.EXEC", "VACUUM")
    assert space(c.leader())["tables"] < 100 << 10


def test_size_limits():
    with Cluster(3).with_kafka().with_sql() as c:
        c.prevent_elections()
        c.settle()
        conn = c.followers()[0].conn()
        conn.call("SET", "witness", 1)
        for check in check_limit_of_one_topic, check_limit_of_all_topics, check_limit_of_tables:
            check(c, conn)
        c.same_digest()


def test_records_in_the_tier_do_not_count():
    with tempfile.TemporaryDirectory() as tier, Cluster(1, extra=[*QUICK, "--tier-url", tier,
                                                                  "--topic-max-bytes", "40kb"]) as c:
        node = c.settle()
        create_tiered(c, "local.retention.bytes", -1)
        produce = "HF.PRODUCE", "t", "VALUE", value(0)
        assert fill(node, *produce)[0] == 20
        node.stop()
        node.start().wait_ready()
        assert is_refused(node, *produce)
        node.call("HF.TOPIC", "ALTER", "t", "SET", "local.retention.bytes", 0)
        wait_for("the segments to leave", lambda: space(node)["topics"] < 10000)
        node.call(*produce)
        assert as_map(node.call("HF.TOPIC", "DESCRIBE", "t"))["bytes"] > 40 << 10


def check_reserve(c, conn, full):
    full.rules(f"free * {150 * MIB}")
    wait_for("the reserve", lambda: len(space(c.leader())["refusals"]) == 2)
    error = error_of(conn, "HF.PRODUCE", "t", "VALUE", "v")
    assert error.startswith(f"NOSPACE the disk of node {full.number} has only the reserve for keys left"), error
    assert "disk-reserve-for-keys" in fill(conn, "SQL.EXEC", "INSERT INTO t VALUES (randomblob(10000))")[1]
    assert is_refused(conn, "EVAL", PRODUCE_SCRIPT, 0, "t", "v") and is_refused(conn, "HF.TOPIC", "CREATE", "u")
    assert produce_to(Kafka(full.kafka_port), "t")[0][0] == STORAGE_ERROR
    assert conn.call("SET", "k", RECORD) == "OK" and conn.call("EVAL", "return redis.call('INCR', 'n')", 0) == 1
    assert full.http("/readyz")[0] == 200 and c.leader().counter("space_reserve_reached") == 1
    code, out, _ = tool("status", *at(full))
    assert code == 0 and f"warning: the disk of node {full.number} has only the reserve" in out, out


def check_kafka_group(node):
    kafka = Kafka(node.kafka_port)
    error, generation, _, _, member, _ = kafka.ask(JOIN, 1, "g", 30000, 30000, "", "consumer", [("range", b"")])
    assert error == 0 and kafka.ask(SYNC, 0, "g", generation, member, [(member, b"")])[0] == 0
    assert kafka.ask(HEARTBEAT, 0, "g", generation, member)[0] == 0
    assert kafka.fetch("t", 0, 0)[2] == [(0, None, b"v")]
    assert kafka.ask(COMMIT, 2, "g", generation, member, -1, [("t", [(0, 1, "")])])[0] == [("t", [(0, 0)])]


def check_workers(c, conn, full):
    take = "local job = redis.call('LPOP', 'list') redis.call('HSET', 'active', job, ARGV[1]) return job"
    extend = "if redis.call('GET', 'mutex') == 'me' then return redis.call('PEXPIRE', 'mutex', 600000) end"
    conn.call("RPUSH", "list", *"abcdefg")
    conn.call("ZADD", "delayed", 1, "a")
    conn.call("XADD", "jobs", "1-1", "a", 1)
    conn.call("SET", "mutex", "me", "PX", 600000)
    token = conn.call("HF.LOCK", "leader", 600000, "OWNER", "me")

    full.rules(f"free * {40 * MIB}")
    wait_for("the low disk", lambda: is_refused(conn, "SET", "k", "v") and not is_refused(conn, "EVAL", extend, 0))
    lease, session = conn.call("HF.LEASE", "GRANT", 600000), conn.call("HF.SESSION", "OPEN")
    renewals = (["HF.LEASE", "KEEPALIVE", lease], ["HF.SESSION", "KEEPALIVE", session],
                ["SET", "mutex", "me", "IFEQ", "me", "PX", 600000], ["SET", "mutex", "me", "XX", "EX", 600],
                ["PEXPIRE", "mutex", 600000], ["EVALSHA", conn.call("SCRIPT", "LOAD", extend), 0],
                ["HF.LOCK", "leader", 600000, "OWNER", "me"])
    for words in (*renewals, ["XGROUP", "CREATE", "jobs", "g", 0], ["XGROUP", "CREATECONSUMER", "jobs", "g", "w"],
                  ["XREADGROUP", "GROUP", "g", "w", "BLOCK", 0, "STREAMS", "jobs", ">"],
                  ["XCLAIM", "jobs", "g", "other", 0, "1-1"], ["XAUTOCLAIM", "jobs", "g", "w", 0, 0],
                  ["HF.ONCE", session, 1, "HF.FENCED", "leader", token, "XACK", "jobs", "g", "1-1"],
                  ["XDEL", "jobs", "1-1"], ["BLPOP", "list", 0], ["BLMOVE", "list", "taken", "LEFT", "LEFT", 0],
                  ["RPOPLPUSH", "list", "taken"], ["LREM", "taken", 1, "b"], ["BZPOPMIN", "delayed", 0],
                  ["EVAL", take, 0, "now"], ["HF.LOCK", "new", "LEASE", lease], ["HF.LEASE", "ATTACH", lease, "k"]):
        assert conn.call(*words), words
    check_kafka_group(full)
    for words in (["RPUSH", "list", "h"], ["SET", "other", "me", "NX", "PX", 1000], ["SET", "mutex", "me", "XX"],
                  ["SET", "mutex", RECORD, "XX", "EX", 600], ["EVAL", "return redis.call('INCR', 'n')", 0],
                  ["EVAL", take, 0, RECORD * 2], ["EVAL", "redis.call('DEL', 'n') " + PRODUCE_SCRIPT, 0, "t", "v"]):
        assert is_refused(conn, *words) and is_refused_whole(conn, *words), words
    assert conn.call("LRANGE", "list", 0, -1) == [b"d", b"e", b"f"] and conn.call("GET", "n") == b"1"
    error = error_of(conn, "SET", "k", "v")
    assert error.startswith(f"NOSPACE the disk of node {full.number} is nearly full") and "largest topic 't'" in error

    full.rules(f"free * {10 * MIB}")
    wait_for("the critical level", lambda: is_refused(conn, "HF.LEASE", "GRANT", 1))
    assert is_refused(conn, "HF.LOCK", "newer", 1000) and is_refused(conn, "EVAL", take, 0, "now")
    assert all(conn.call(*words) for words in renewals) and conn.call("LMOVE", "list", "taken", "LEFT", "LEFT") == b"d"
    assert conn.call("HF.ONCE", conn.call("HF.SESSION", "OPEN"), 1, "DEL", "n") == 1


def test_a_disk_fills_up():
    with ShimCluster(extra=["--min-free-disk", "64mb", "--disk-reserve-for-keys", "100mb"]).with_kafka() as c:
        c.prevent_elections()
        c.settle()
        full, other = c.followers()
        other.call("HF.MEMBER", "DEMOTE", other.number)  # so that the majority needs the full node
        conn = other.conn()
        conn.call("SET", "witness", 1)
        conn.call("HF.PRODUCE", "t", "VALUE", "v")
        conn.call("SQL.EXEC", "CREATE TABLE t(data)")
        check_reserve(c, conn, full)
        check_workers(c, conn, full)
        full.rules()
        wait_for("all writes", lambda: not is_refused(conn, "EVAL", PRODUCE_SCRIPT, 0, "t", "v"))
        conn.call("SQL.EXEC", "INSERT INTO t VALUES (randomblob(10000))")
        c.same_digest()


def test_the_remedies_resume_writes_at_the_reserve():
    with ShimCluster(1, ["--min-free-disk", "64mb", "--disk-reserve-for-keys", "1gb", "--auto-compact", "no"]) as c:
        node = c.settle()

        def set_free(n_bytes, n_refusals):
            node.rules(f"free * {n_bytes}")
            wait_for(f"{n_refusals} refusals", lambda: len(space(node)["refusals"]) == n_refusals)

        set_free(1087 * MIB, 2)
        assert "drop a table and run holdfast compact" in error_of(node, "HF.PRODUCE", "t", "VALUE", "v")
        set_free(1110 * MIB, 0)
        node.call("SQL.EXEC", "CREATE TABLE big AS SELECT randomblob(3000000)")
        node.call("CONFIG", "SET", "disk-reserve-for-keys", "8mb")
        set_free(71 * MIB, 2)
        node.call("SQL.EXEC", "DROP TABLE big")
        node.call("SQL.EXEC", "VACUUM")
        set_free(71 * MIB, 0)
        node.call("HF.PRODUCE", "t", "VALUE", "v")


def insert_rows(conn, table, n, expression):
    conn.call("SQL.EXEC", f"WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT {n}) "
              f"INSERT INTO {table} SELECT {expression} FROM c")


def test_the_largest_topics_and_tables_are_reported():
    odd = 'a "b\n\x1b<i>'
    with Cluster(1) as c:
        node = c.settle()
        conn = node.conn()
        expected = {}
        for name, definition, n, expression in (("wide", "(a)", 1500, "randomblob(5000)"),
                                                ("indexed", "(a UNIQUE)", 5000, "hex(randomblob(50))"),
                                                ("secret", "(a PRIMARY KEY) WITHOUT ROWID", 100, "randomblob(2000)"),
                                                (odd, "(a)", 1, "x")):
            quoted = '"' + name.replace('"', '""') + '"'
            before = space(conn)["tables"] or 4096
            conn.call("SQL.EXEC", f"CREATE TABLE {quoted}{definition}")
            insert_rows(conn, quoted, n, expression)
            expected[name.encode()] = space(conn)["tables"] - before
        conn.call("SQL.EXEC", "CREATE VIEW v AS SELECT 1")
        for topic, n in ("public", 1), ("hidden", 3):
            conn.call("HF.PRODUCE", topic, "VALUE", RECORD * n)
        wait_for("the tables to be measured", lambda: len(names(conn, "tables")) == 4)
        found = space(conn)
        assert [name for name, _ in found["largest-tables"]] == list(expected)
        assert all(abs(size - expected[name]) <= expected[name] / 20 for name, size in found["largest-tables"]), found
        assert found["largest-topics"][0] == [b"hidden", as_map(conn.call("HF.TOPIC", "DESCRIBE", "hidden"))["bytes"]]
        assert found["refusals"] == [] and len(space(conn, 1)["largest-tables"]) == 1
        assert space(conn, 0)["largest-topics"] == [] and error_of(conn, "HF.SPACE", -1).startswith("ERR count")
        assert as_map(conn.call("HF.NODE", 1, "HF.SPACE"))["topics"] == found["topics"]

        conn.call("CONFIG", "SET", "topic-max-bytes", 1, "sql-max-bytes", 1)
        user = new_user(conn, node, "user", "+@all", "~topic:public", "~table:INDEXED")
        assert names(user, "topics") == ["public"] and names(user, "tables") == ["indexed"]
        for text in (str(space(user)), error_of(user, "HF.PRODUCE", "public", "VALUE", "v"),
                     error_of(user, "SQL.EXEC", "INSERT INTO indexed VALUES (randomblob(10000))")):
            assert "max-bytes" in text and "hidden" not in text and "wide" not in text, text
        assert "largest table 'wide'" in error_of(conn, "SQL.EXEC", "INSERT INTO indexed VALUES (randomblob(10000))")

        out = tool("status", *at(node))[1]
        assert "space used: keys" in out and "largest topics: hidden 30.1 kB, public 10.1 kB\n" in out, out
        assert ' a "b\\x0a\\x1b<i> 4.1 kB\n' in out, out
        assert "warning: topic 'hidden' has reached topic-max-bytes" in out, out
        shown = json.loads(tool("status", *at(node), "--json")[1])["space"]
        assert shown["largest_tables"][3] == {"name": odd, "bytes": 4096} and len(shown["refusals"]) == 3, shown
        metrics = node.http("/metrics")[1]
        for line in (f'used_bytes{{kind="topics"}} {found["topics"]}', 'topic_bytes{topic="hidden"} 30',
                     'table_bytes{table="a %22b%0A%1B<i>"} 4096', 'limit_bytes{setting="sql-max-bytes"} 1'):
            assert f"\nholdfast_space_{line}" in metrics, line

        conn.call("SQL.EXEC", "DROP TABLE wide")
        wait_for("the free pages", lambda: space(conn)["free-in-tables"] == expected[b"wide"])
        assert "wide" not in names(conn, "tables")


if __name__ == "__main__":
    run_tests([f for name, f in sorted(globals().items()) if name.startswith("test_") and callable(f)])
