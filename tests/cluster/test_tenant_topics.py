#!/usr/bin/env python3
"""Topics, groups and transactions of tenants. tests/clients/test_tenant_kafka.py has Kafka's real clients.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_tenant_topics.py [part of a test's name ...]"""
import functools
import gzip
import os
import select
import struct
import tempfile

import restores
import tenants
from archives import Directory, start_archive
from certificates import context as tls_context, settings as tls_settings
from fetch_sessions import Session
from harness import PATIENCE, SUITE, Cluster, at, free_ports, need_crash_points, run_tests, tool, wait_for
from kafka_clients import (ALTER, AUTHENTICATE, BROKER, COMMIT, DESCRIBE, END_TXN, HANDSHAKE, HEARTBEAT, JOIN,
                           MECHANISMS, SYNC, TOPIC, Login, Producer, ask, create, new, receive_fetch, send_fetch)
from kafka_wire import (FIND_COORDINATOR, INIT_PRODUCER_ID, LAYOUTS, METADATA, PRODUCE, Kafka, batch, batch_at, crc32c,
                        fields_of, zigzag)
from node_files import check as check_nodes, overwrite
from replies import as_map, error_of
from shards import Sharded
from tenants import password_of
from tiers import QUICK, check, files_of, objects_in, status, value

LEAVE, LIST_GROUPS, LOG_DIRS, LIST_TRANSACTIONS, CONSUMER_HEARTBEAT = 13, 16, 35, 66, 68
NO_TOPIC, NOT_LEADER, NOT_COORDINATOR, UNKNOWN_MEMBER, CLUSTER_DENIED, POLICY = 3, 6, 16, 25, 31, 44
INVALID_TXN_STATE, INVALID_MAPPING, STORAGE_ERROR, LOGIN_FAILED, UNKNOWN_ID = 48, 49, 56, 58, 100
INVALID_RECORD = 87
SEGMENT_FILE_BYTES = 4096
STEP = 10 ** 12  # HF_OFFSET_STEP
LOWER, UPPER = range(8192), range(8192, 16384)
PATIENT = ["--no-leader-timeout", "60000", "--no-leader-disconnect", "0"]


@functools.cache
def three_nodes():
    return SUITE.enter_context(Cluster().with_kafka()).prevent_elections()


def kafka(node, name):
    return Login(node, "PLAIN").enter(name, password_of(name)) if name else Kafka(node.kafka_port)


def new_tenant(node, name, *limits):
    tenants.create(node, name, *limits)
    return tenants.login(node, name)


def producer(node, tenant, name="x"):
    p = Producer(node, name)
    p.kafka.close()
    p.kafka = kafka(node, tenant)
    return p


def begin(node, tenant, record, name="x"):
    p = producer(node, tenant, name)
    assert p.init() == 0 and p.add(("t", [0])) == [0] and p.produce(record) == 0
    return p


def produce(conn, record, topic="t"):
    return conn.call("HF.PRODUCE", topic, "PARTITION", 0, "VALUE", record)[1]


def values(conn, offset=0, topic="t"):
    return [record[3] for record in conn.call("HF.FETCH", topic, 0, offset)[0][2]]


def join(k):
    error, generation, _, _, member, members = ask(k, JOIN, 3, 2, "g", 600000, 600000, "", "c", [("range", b"")])
    assert error == 0 and len(members) == 1 and ask(k, SYNC, 2, 1, "g", generation, member, [])[0] == 0
    return generation, member


def heartbeat(k, sender):
    return ask(k, HEARTBEAT, 2, 1, "g", *sender)[0]


def commit(k, offset, sender=(-1, ""), group="g"):
    return ask(k, COMMIT, 5, 3, group, *sender, [("t", [(0, offset, None)])])[0][0][1][0][1]


def wait_blocked(node, n):
    wait_for(f"{n} waiting requests", lambda: node.info("clients")["blocked_clients"] == str(n))


def fill(conn, n, *settings):
    """With blocks of 4,000 bytes, a segment has 8 records."""
    conn.call("HF.TOPIC", "CREATE", "t", "SET", "segment.bytes", 16000, *settings)
    assert [produce(conn, value(offset)) for offset in range(n)] == list(range(n))


def gzipped(record, count=1):
    """A batch of one record, whose header states `count`."""
    body = b"\0\0\0\1" + zigzag(len(record)) + record + b"\0"
    data = struct.pack(">hiqqqhii", 1, count - 1, 1, 1, -1, -1, -1, count) + gzip.compress(zigzag(len(body)) + body)
    return struct.pack(">qiibI", 0, len(data) + 9, -1, 2, crc32c(data)) + data


def test_compressed_batches_of_tenants_take_turns():
    """The quiet tenant's batch is malformed, so its response follows the check without a wait for the disk."""
    node, n = three_nodes().leader(), 24
    for name in "busy", "quiet":
        new_tenant(node, name).call("HF.TOPIC", "CREATE", "t", "PARTITIONS", n)
    large, small, quiet = gzipped(bytes(16 << 20)), gzipped(b"x", count=2), kafka(node, "quiet")
    for offset, n_producers in enumerate((n, 1)):
        producers = [kafka(node, "busy") for _ in range(n_producers)]
        for i, k in enumerate(producers):
            batches = [(partition, large) for partition in range(i, n, n_producers)]
            k.send(PRODUCE, 7, "shi[s[iy]]", (None, -1, 30000, [("t", batches)]))
        assert all(quiet.produce("t", 0, small)[0] == INVALID_RECORD for _ in range(3))
        assert len(select.select([k.sock for k in producers], [], [], 0)[0]) < n_producers / 2
        assert [r[1:3] for k in producers for r in k.receive("[s[ihqqq]]i")[0][0][1]] == [(0, offset)] * n


def test_consumers_that_leave_drop_their_waiting_fetches():
    node, n = three_nodes().leader(), 24
    conn = new_tenant(node, "leaving")
    conn.call("HF.TOPIC", "CREATE", "t")
    assert kafka(node, "leaving").produce("t", 0, gzipped(bytes(16 << 20))) == (0, 0)
    consumers = [tenants.login(node, "leaving") for _ in range(n)]
    before = node.counter("topic_fetched_records_total")
    for each in consumers:
        each.send("HF.FETCH", "t", 0, 0)
    assert select.select([each.sock for each in consumers], [], [], PATIENCE)[0]
    assert node.call("CLIENT", "KILL", "USER", "leaving") > n
    assert len(values(tenants.login(node, "leaving"))) == 1
    assert node.counter("topic_fetched_records_total") - before < n / 2


def test_equal_names_are_separate():
    c = three_nodes()
    node, names = c.followers()[0], ["red", "blue", ""]
    conns = [new_tenant(node, name) if name else node.conn() for name in names]
    clients = [kafka(node, name) for name in names]
    for n, k in enumerate(clients):
        assert create(k, new("t", n + 1), new(f"only{n}")) == [0, 0]
    members = [join(k) for k in clients]
    producers = [begin(node, name, b"of " + name.encode()) for name in names]
    ids = [k.ask(METADATA, 12, [(bytes(16), "t")], False, False)[4][0][2] for k in clients]
    for n, (name, conn, k, p) in enumerate(zip(names, conns, clients, producers)):
        assert {topic: len(t[1]) for topic, t in k.metadata()[2].items()} == {"t": n + 1, f"only{n}": 1}
        assert conn.call("HF.TOPIC", "LIST") == [b"only%d" % n, b"t"]
        assert k.fetch(f"only{(n + 1) % 3}", 0, 0)[0] == NO_TOPIC
        assert k.ask(METADATA, 12, [(ids[n - 1], None)], False, False)[4][0][0] == UNKNOWN_ID
        assert [heartbeat(k, members[n]), heartbeat(k, members[n - 1])] == [0, UNKNOWN_MEMBER]
        assert values(conn) == [] and p.add_group() == 0 and p.pend(10 + n) == [0] and p.end(True) == 0
        assert values(conn) == [b"of " + name.encode()]
        beat = k.ask(CONSUMER_HEARTBEAT, 0, "modern", "m", 0, None, None, 60000, ["t"], None, [])
        assert (beat[1], beat[7]) == (0, [(ids[n], list(range(n + 1)))])
        at_leader = kafka(c.leader(), name)
        assert [row[0] for row in at_leader.ask(LIST_GROUPS, 0)[1]] == ["g", "modern"]
        assert [row[:2] for row in at_leader.ask(LIST_TRANSACTIONS, 0, [], [])[3]] == [("x", p.id)]
    assert [conn.call("HF.GROUP", "OFFSET", "g", "t", 0) for conn in conns] == [10, 11, 12]
    assert conns[0].call("HF.TOPIC", "DELETE", "t") == 1 and node.call("FLUSHALL") == conns[1].call("FLUSHALL")
    assert [values(conn) for conn in conns[1:]] == [[b"of blue"], [b"of "]]
    assert not any(files_of(each) for each in c.nodes)
    c.same_digest()


def test_a_waiting_fetch_sees_only_its_tenant():
    node, names = three_nodes().followers()[0], ["early", "late"]
    waiting = []
    for name in names:
        conn, plain, session = new_tenant(node, name), kafka(node, name), Session(kafka(node, name), {("t", 0): 0})
        conn.call("HF.TOPIC", "CREATE", "t")
        assert session.poll() == {}
        session.send(wait_ms=600000)
        send_fetch(plain, ("t", 0, 0, 1000), wait_ms=600000)
        conn.send("HF.FETCH", "t", 0, "END", "BLOCK", 0)
        waiting.append((name, conn, plain, session))
    while waiting:
        wait_blocked(node, 3 * len(waiting))
        name, conn, plain, session = waiting.pop()
        assert kafka(node, name).produce("t", 0, batch([name.encode()])) == (0, 0)
        assert session.consume(session.receive()) == {("t", 0): [0]} and receive_fetch(plain) == [(0, [0])]
        assert conn.read()[0][2][0][3] == name.encode()


def test_scripts_transactions_and_triggers_append_in_the_realm():
    node = three_nodes().followers()[0]
    conn = new_tenant(node, "nested")
    script = "redis.call('HF.PRODUCE', 'n', 'VALUE', ARGV[1]) redis.call('HF.GROUP', 'COMMIT', 'n', 'n', 0, ARGV[2])"
    conn.call("EVAL", script, 0, "script", 1)
    error_of(conn, "EVAL", script, 0, "x" * 300000, "undone")
    for command in ["MULTI"], ["HF.PRODUCE", "n", "VALUE", "multi"], ["SET", "k", 1], ["EXEC"]:
        conn.call(*command)
    conn.call("SQL.EXEC", "CREATE TABLE r(v)")
    conn.call("SQL.EXEC", "CREATE TRIGGER r AFTER INSERT ON r BEGIN "
              "INSERT INTO hf_commands(words) VALUES (json_array('HF.PRODUCE', 'n', 'VALUE', new.v)); END")
    conn.call("SQL.EXEC", "INSERT INTO r VALUES ('trigger')")
    assert values(conn, topic="n") == [b"script", b"multi", b"trigger"]
    assert conn.call("HF.GROUP", "OFFSET", "n", "n", 0) == 1
    assert b"n" not in node.call("HF.TOPIC", "LIST") and node.call("HF.GROUP", "DESCRIBE", "n") is None


def example_of(field):
    if field[0] == "[":
        return [tuple(map(example_of, fields_of(field[1:-1])))]
    return [example_of(field[1:-1])] if field[0] == "{" else {"s": "/topics", "y": b"y"}.get(field, 1)


def flattened(response):
    return [leaf for part in response for leaf in (flattened(part) if isinstance(part, (list, tuple)) else [part])]


def test_apis_and_resources_of_the_cluster_are_refused():
    node = three_nodes().leader()
    produce(new_tenant(node, "curious"), "v")
    k = kafka(node, "curious")
    with open(os.path.join(os.path.dirname(__file__), "../golden/kafka/tenant.txt"), encoding="ascii") as f:
        refused = [int(line.split()[1]) for line in f if line.endswith(" no\n")]
    for key, version in (pair for pair in LAYOUTS if pair[0] in refused):
        response = k.ask(key, version, *map(example_of, fields_of(LAYOUTS[key, version][1])))
        assert CLUSTER_DENIED in flattened(response), (key, version, response)
    described = k.ask(DESCRIBE, 0, [(TOPIC, "t", None), (BROKER, "1", None), (BROKER, "", None)])[1]
    assert [(r[0], bool(r[4])) for r in described] == [(0, True), (CLUSTER_DENIED, False), (CLUSTER_DENIED, False)]
    changes = [(BROKER, "", [("num.partitions", 0, "7")]), (TOPIC, "t", [("retention.ms", 0, "-1")]),
               (32, "g", [("consumer.session.timeout.ms", 0, "50000")])]
    assert [r[0] for r in k.ask(ALTER, 0, changes, False)[1]] == [CLUSTER_DENIED, 0, 0]
    assert k.ask(METADATA, 8, [], False, True, False)[-1] & (3 << 10) == 0, "operations on the cluster's settings"


def test_a_login_binds_the_connection_until_the_tenant_ends():
    """R628"""
    c = three_nodes()
    produce(new_tenant(c.leader(), "bound"), "v", "mine")
    node = c.followers()[0]
    clients = [Login(node, mechanism).enter("bound", password_of("bound")) for mechanism in MECHANISMS]
    assert [list(k.metadata()[2]) for k in clients] == [["mine"]] * 3
    used = Kafka(node.kafka_port)
    assert "mine" not in used.metadata()[2] and used.ask(HANDSHAKE, 1, "PLAIN")[0] == 0
    assert used.ask(AUTHENTICATE, 1, f"\0bound\0{password_of('bound')}")[0] == LOGIN_FAILED and used.is_closed()

    node.call("ACL", "SETUSER", "reader", "tenant=bound", "on", ">pw", "%R~topic:mine", "+@all")
    reader = Login(node, "SCRAM-SHA-256").enter("reader", "pw")
    assert reader.fetch("mine", 0, 0)[2] == [(0, None, b"v")] and reader.produce("mine", 0, batch([b"x"]))[0] == 29
    c.leader().call("ACL", "SETUSER", "reader", "~topic:mine")
    assert reader.produce("mine", 0, batch([b"x"])) == (0, 1) and create(reader, new("other")) == [29]
    node.call("HF.TENANT", "DROP", "bound")
    tenants.create(node, "bound")
    assert all(k.is_closed() for k in clients + [reader]) and kafka(node, "bound").metadata()[2] == {}


def test_a_certificate_binds_the_connection():
    tls = tls_settings(free_ports(1), auth="optional") + ["--tls-auth-clients-user", "CN", "--kafka-tls", "yes"]
    with Cluster(1, extra=tls).with_kafka() as c:
        node, context = c.node(1), tls_context("alice")
        conn = new_tenant(node, "alice")
        tenants.create(node, "other")
        k = Kafka(node.kafka_port, wrap=lambda sock: context.wrap_socket(sock, server_hostname="localhost"))
        assert create(k, new("t")) == [0]
        assert (conn.call("HF.TOPIC", "LIST"), node.call("HF.TOPIC", "LIST")) == ([b"t"], [])
        assert k.ask(HANDSHAKE, 1, "PLAIN")[0] == 0
        assert k.ask(AUTHENTICATE, 1, f"\0other\0{password_of('other')}")[0] == LOGIN_FAILED and k.is_closed()


def test_partitions_and_groups_are_limited():
    node = three_nodes().leader()
    conn, k = new_tenant(node, "counted", "MAX-GROUPS", 2), kafka(node, "counted")
    assert create(k, new("t", 999), new("two", 2), new("one")) == [0, POLICY, 0]
    assert error_of(conn, "HF.PRODUCE", "more", "VALUE", 1) == "ERR a tenant can have at most 1000 partitions"
    assert [commit(k, 1, group=group) for group in "abca"] == [0, 0, POLICY, 0]
    assert error_of(conn, "HF.GROUP", "COMMIT", "c", "t", 0, 1) == "ERR the tenant has reached the limit of 2 groups"
    node.call("HF.TENANT", "LIMIT", "counted", "MAX-PARTITIONS", 5, "MAX-GROUPS", 3)
    assert conn.call("HF.TOPIC", "ALTER", "t", "SET", "retention.ms", 1000) == "OK" and commit(k, 1, group="c") == 0
    assert conn.call("HF.TOPIC", "DELETE", "t") == 1 and create(k, new("five", 5), new("four", 4)) == [POLICY, 0]


def test_records_count_towards_the_size_limit():
    with Cluster(1, extra=QUICK).with_kafka() as c:
        node = c.node(1)
        node.call("CONFIG", "SET", "topic-block-bytes", 4000)
        conn, other, k = new_tenant(node, "full"), new_tenant(node, "other"), kafka(node, "full")
        fill(conn, 48)
        sender = k.ask(INIT_PRODUCER_ID, 0, None, 0)[2:]
        assert k.produce("t", 0, batch([b"once"], *sender, 0)) == (0, 48)
        p = begin(node, "full", b"open")
        assert 96000 < tenants.info(node, "full")["topic-bytes"] - 6 * SEGMENT_FILE_BYTES < 110000
        node.call("HF.TENANT", "LIMIT", "full", "MAX-BYTES", 90000)

        for command in (["HF.PRODUCE", "t", "VALUE", 1], ["HF.TOPIC", "CREATE", "u"],
                        ["EVAL", "return redis.call('HF.PRODUCE', 't', 'VALUE', 1)", 0]):
            assert error_of(conn, *command).startswith("NOSPACE the tenant has reached"), command
        assert k.produce("t", 0, batch([b"new"], *sender, 1))[0] == STORAGE_ERROR
        assert k.produce("t", 0, batch([b"once"], *sender, 0)) == (0, 48), "a repetition needs no space"
        assert p.end(True) == 0 and commit(k, 7, join(k)) == 0 and produce(other, 1) == produce(node, 1) == 0
        assert conn.call("HF.TOPIC", "TRIM", "t", 0, 20) == 20 and produce(conn, "again") == 51
        assert conn.call("HF.TOPIC", "DELETE", "t") == 1 and tenants.info(node, "full")["topic-bytes"] < 5000
        wait_for("the files to be deleted", lambda: not files_of(node))

        other.call("HF.TOPIC", "CREATE", "keyed", "SET", "segment.bytes", 16000, "SET", "cleanup.policy", "compact")
        for n in range(48):
            other.call("HF.PRODUCE", "keyed", "KEY", "k", "VALUE", value(n))
        wait_for("compaction to free space",
                 lambda: tenants.info(node, "other")["topic-bytes"] < 10000 + SEGMENT_FILE_BYTES)


def import_topic(node, name):
    realm, hidden = tenants.staged(node, name)
    hidden.call("HF.TOPIC", "CREATE", "t")
    assert hidden.call("HF.TOPIC", "RESTORE", "t", 0, 5) == 5
    assert hidden.call("HF.TOPIC", "RESTORE", "t", 0, 5, batch_at(5, [b"a", b"b"])) == 7
    hidden.call("HF.GROUP", "COMMIT", "g", "t", 0, 6)
    return functools.partial(tenants.switch, node, name, realm, hidden)


def test_offsets_after_a_switch_are_above_those_of_the_old_realm():
    """R626"""
    node = three_nodes().leader()
    import_topic(node, "moved")()
    k = Login(node, "SCRAM-SHA-512").enter("moved", password_of("moved"))
    assert k.produce("t", 0, batch([b"c"])) == (0, 7), "a first import leaves no gap"

    switch, admin = import_topic(node, "moved"), node.conn()
    admin.call("HF.TENANT", "USE", "moved")
    admin.call("HF.TOPIC", "CREATE", "lost")
    admin.call("HF.TOPIC", "RESTORE", "lost", 0, 3 * STEP)
    assert k.produce("lost", 0, batch([b"during the import"])) == (0, 3 * STEP)
    switch()
    assert k.is_closed()
    conn = tenants.login(node, "moved")
    assert produce(conn, "new") == produce(conn, "new", "lost") == 4 * STEP
    assert values(conn, 5) == [b"a", b"b", b"new"] and values(conn, 8) == [b"new"]
    assert as_map(conn.call("HF.GROUP", "OFFSETS", "g")[0])["lag"] == 2
    for _ in range(2):
        tenants.switch(node, "moved", *tenants.staged(node, "moved"))
    assert produce(tenants.login(node, "moved"), "after two empty realms") == 6 * STEP


def test_a_restore_of_the_cluster_reaches_every_realm():
    """R627"""
    with Cluster(1).with_kafka() as c:
        node, names = c.node(1), ["busy", "idle"]
        node.call("CONFIG", "SET", "topic-block-bytes", 4000)
        for name in names:
            fill(new_tenant(node, name), 10)
        members, producers = [join(kafka(node, name)) for name in names], [begin(node, name, b"open") for name in names]
        go_back, small = restores.backup(c), os.path.join(c.dir, "small.zst")
        assert tool("backup", *at(node), "--out", small, "--records", "none")[0] == 0
        import_topic(node, "busy")()
        lost = produce(tenants.login(node, "busy"), "lost")
        go_back()

        producers[0].kafka = k = kafka(node, "busy")
        assert producers[0].produce(b"refused") == INVALID_TXN_STATE and producers[0].end(True) == INVALID_MAPPING
        assert commit(k, 11, members[0]) == UNKNOWN_MEMBER
        assert produce(tenants.login(node, "busy"), "new") > lost + STEP // 2
        k, conn = kafka(node, "idle"), tenants.login(node, "idle")
        wait_for("the leader to visit the idle tenant", lambda: heartbeat(k, members[1]) == UNKNOWN_MEMBER)
        assert as_map(conn.call("HF.TOPIC", "OFFSETS", "t")[0])["stable"] == 12
        check(conn, 0, 10)
        assert produce(new_tenant(node, "later"), "first") == 0

        restores.go_back(c, lambda _: ("restore", small))()
        for name in names:
            assert as_map(tenants.login(node, name).call("HF.TOPIC", "OFFSETS", "t")[0])["first"] == 10
            assert tenants.info(node, name)["topic-bytes"] < 5000


def test_the_archive_has_the_segments_of_tenants():
    with Directory() as store, Cluster(1) as c:
        node = c.node(1)
        node.call("CONFIG", "SET", "topic-block-bytes", 4000)
        fill(new_tenant(node, "in-base"), 10)
        start_archive(c, store)
        fill(new_tenant(node, "in-log"), 10)
        restores.archive(c)("--offset-gap", "100")
        for name in "in-base", "in-log":
            conn = tenants.login(node, name)
            check(conn, 0, 10)
            assert produce(conn, "new") == 110


def test_segments_are_repaired_and_clients_survive_a_failover():
    with Cluster(extra=QUICK).with_kafka() as c:
        leader, (damaged, other) = c.leader(), c.followers()
        leader.call("CONFIG", "SET", "topic-block-bytes", 4000)
        fill(new_tenant(leader, "acme"), 10)
        member, p = join(kafka(leader, "acme")), begin(leader, "acme", b"open")
        c.same_digest()
        damaged.stop()
        overwrite(min(entry.path for entry in os.scandir(os.path.join(damaged.dir, "topics"))), 1000, b"damage")
        assert tool("inspect", "--dir", damaged.dir)[0] == 1
        check_nodes(damaged.start().wait_ready())
        wait_for("the repair", lambda: damaged.info("integrity")["repaired_blocks"] == "1")
        assert check_nodes(damaged)[0] == 0

        leader.kill()
        p.kafka = kafka(c.leader(), "acme")
        assert p.end(True) == 0 and commit(p.kafka, 1, member) == 0
        check(tenants.login(damaged, "acme"), 0, 10)
        assert values(tenants.login(other, "acme"), 10) == [b"open"]


def test_a_split_keeps_the_objects_of_a_tenant_and_a_drop_deletes_them():
    """R305"""
    with tempfile.TemporaryDirectory() as tier, Sharded(1, voters=1, room=1, extra=QUICK + ["--tier-url", tier]) as c:
        parent, names = c.nodes[0], [tenants.name_with_slot(slots) for slots in (LOWER, UPPER)]
        wait_for("the tier", lambda: status(parent)["configured"])
        parent.call("CONFIG", "SET", "topic-block-bytes", 4000)
        conns = [new_tenant(parent, name) for name in names]
        for conn in conns:
            fill(conn, 20, "SET", "remote.storage.enable", "true", "SET", "local.retention.bytes", 1)
        wait_for("the closed segments to move", lambda: len(objects_in(tier)) == 4 and len(files_of(parent)) == 2)
        child = c.members_of(c.split())[0]
        wait_for("the foreign files to be deleted", lambda: len(files_of(parent)) == len(files_of(child)) == 1)
        assert status(parent)["unused-objects"] == 0 and len(objects_in(tier)) == 4
        for conn in conns:
            assert [produce(conn, value(offset)) for offset in range(20, 34)] == list(range(20, 34))
        wait_for("the uploads of both shards", lambda: len(objects_in(tier)) == 8)
        for name, conn, node, n_left in zip(names, conns, (parent, child), (4, 0)):
            check(conn, 0, 34)
            parent.call("HF.TENANT", "DROP", name)
            wait_for("the deletion", lambda: not files_of(node) and len(objects_in(tier)) == n_left)


def test_clients_follow_their_tenant_through_a_split():
    """R625, R629"""
    need_crash_points()
    with Sharded(1, voters=1, room=1, extra=PATIENT).with_kafka() as c:
        parent, name = c.nodes[0], tenants.name_with_slot(UPPER)
        conn, k, session = new_tenant(parent, name), kafka(parent, name), Session(kafka(parent, name), {("t", 1): 0})
        assert create(k, new("t", 4)) == [0] and session.poll() == {}
        member, ending, spanning = join(k), begin(parent, name, b"ending"), begin(parent, name, b"spanning", "y")
        child = c.add("b", ["--machine", "b"], start=False).start(env={"HOLDFAST_CRASH_AT": "fork-halted"})
        session.send(wait_ms=600000)
        plain, joining = kafka(parent, name), kafka(parent, name)
        send_fetch(plain, ("t", 1, 0, 1000), wait_ms=600000)
        conn.send("HF.FETCH", "t", 1, "END", "BLOCK", 0)
        joining.send(JOIN, 3, LAYOUTS[JOIN, 3][1], ("g", 600000, 600000, "", "c", [("range", b"")]))
        wait_blocked(parent, 4)
        c.begin_split(nodes=[child])
        child.wait_end()
        spanning.kafka = kafka(parent, name)
        for p in ending, spanning:
            p.kafka.send(END_TXN, 3, "sqh?", (p.name, p.id, p.epoch, True))
        k.send_produce("t", 1, batch([b"waiting"]))
        child.start()
        c.settle_shards(2)

        assert k.receive_produce() == (0, 0) and session.consume(session.receive()) == {("t", 1): [0]}
        assert receive_fetch(plain) == [(0, [0])] and conn.read()[0][2][0][3] == b"waiting"
        assert k.ask(LEAVE, 0, "g", member[1]) == (0,)
        _, error, generation, _, _, joined, _ = joining.receive(LAYOUTS[JOIN, 3][2])
        member = generation, joined
        assert error == 0 and ask(k, SYNC, 2, 1, "g", *member, [])[0] == 0
        assert [p.kafka.receive("ih")[1] for p in (ending, spanning)] == [0, NOT_COORDINATOR]
        leader = next(number for number, node in c.brokers().items() if node is child)
        wait_for("the new leader", lambda: k.metadata()[1:] == (leader, {"t": (0, [leader] * 4)}))
        assert {k.ask(FIND_COORDINATOR, 1, key, kind)[3] for key in ("g", "{b}") for kind in (0, 1)} == {leader}
        assert k.fetch("t", 0, 0)[0] == NOT_LEADER and heartbeat(k, member) == 0
        wait_for("the parent to refuse", lambda: kafka(parent, name).produce("t", 2, batch([b"x"]))[0] == NOT_LEADER)
        assert producer(parent, name).init() == NOT_COORDINATOR
        spanning.kafka = home = kafka(child, name)
        assert [len(each.ask(LIST_GROUPS, 0)[1]) for each in (k, home)] == [0, 1]
        assert [len(each.ask(LIST_TRANSACTIONS, 0, [], [])[3]) for each in (k, home)] == [0, 2]
        assert [len(each.ask(LOG_DIRS, 1, None)[1][0][2]) for each in (k, home)] == [0, 1]

        first = new_tenant(child, tenants.name_with_slot(LOWER))
        for each in conn, first:
            assert produce(each, "v", "by-use") == 0
            each.call("HF.TOPIC", "ALTER", "by-use", "PARTITIONS", 4, "SET", "placement.tag", "b")
            assert len(each.call("HF.FETCH", "by-use", 0, 0, 1, 0)) == 2
            assert each.call("HF.GROUP", "RESET", "{b}", "by-use", "END") == [1, 0, 0, 0]
            assert as_map(each.call("HF.GROUP", "LIST", "{")[0])["lag"] == 0
        parent.call("HF.TOPIC", "CREATE", "of-root", "PARTITIONS", 2)
        assert list(kafka(child, "").metadata()[2]) == ["of-root"]

        parent.kill()
        assert spanning.add_group("{b}") == 0 and spanning.end(True) == 0 and commit(home, 2, member) == 0
        assert [r[2] for r in home.fetch("t", 0, 0, is_committed=True)[2]] == [b"ending", b"spanning"]
        assert create(home, new("without-shard-0")) == [0] and home.ask(INIT_PRODUCER_ID, 0, None, 0)[1] == 0


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
