#!/usr/bin/env python3
"""Topics, groups, open transactions, tables, a tier and an archive of the last release, through a rolling
upgrade, a return to that release, a crash and a restore.
Run: HOLDFASTD=build/holdfastd [MINIO=path] tests/cluster/test_upgrade_data.py [part of a test's name ...]"""
import os
import subprocess

import tiers
from archives import Bucket, Directory, start_archive, take_base, wait_archived
from harness import CLEAN, HOLDFASTD, Cluster, at, run_tests, wait_for
from hrana_wire import Stream
from kafka_clients import COMMIT, HEARTBEAT, JOIN, SYNC, TRANSACTIONAL, Producer, ask
from kafka_wire import API_VERSIONS, INIT_PRODUCER_ID, Kafka, batch
from releases import LAST_LEVEL, finalize, level, old_server, old_tool
from replies import checked_pipeline, rows
from stores import BUCKET, KEY, SECRET
from tenant_data import CHANGED, FAR_SECONDS, KEYS, OPTIONS as TENANT_OPTIONS, Tenant
from tool_runs import succeed

SCHEMA = ("CREATE TABLE orders(id INTEGER PRIMARY KEY, note TEXT UNIQUE)",
          "CREATE TABLE lines(parent REFERENCES orders ON DELETE CASCADE)",
          "CREATE VIRTUAL TABLE notes USING fts5(note)",
          "CREATE VIRTUAL TABLE places USING rtree(id, low, high)",
          """CREATE TRIGGER ordered AFTER INSERT ON orders BEGIN
                 INSERT INTO lines VALUES (new.id);
                 INSERT INTO notes VALUES (new.note);
                 INSERT INTO places VALUES (new.id, new.id, new.id + 1);
             END""")
COUNTS = """SELECT (SELECT count(*) FROM orders WHERE note LIKE 'order %'), (SELECT count(*) FROM lines),
                   (SELECT count(*) FROM notes('order')), (SELECT count(*) FROM places WHERE low >= 0)"""
RECORDS = 10  # of each step; a segment has 8


def old_cluster(n, store):
    """The tier is in the same kind of store as the archive."""
    store.encrypt()
    if isinstance(store, Bucket):
        options = ["--tier-url", f"{store.minio.endpoint}/{BUCKET}/tier", "--tier-access-key", KEY,
                   "--tier-secret-key", SECRET]
    else:
        options = ["--tier-url", os.path.join(store.scratch, "tier")]
        os.mkdir(options[1])
    extra = [*TENANT_OPTIONS, *options, *store.node_options]
    return Cluster(n, extra, binary=old_server()).with_kafka().with_sql()


def values(node, topic, *options):
    return [record[3] for record in node.call("HF.FETCH", topic, 0, 0, *options)[0][2]]


class Content:
    """Topics, tables and keys. A group has a member, and a transaction is open until finish()."""

    def __init__(self, c, store):
        self.c, self.steps, self.moments = c, 0, []
        start_archive(c, store)
        tiers.create_tiered(c, "local.retention.bytes", 16000)
        node = c.leader()
        for topic in "once", "open":
            node.call("HF.TOPIC", "CREATE", topic)
        for statement in SCHEMA:
            node.call("SQL.EXEC", statement)
        self.tenant = Tenant("tenant", node)

        kafka = Kafka(node.kafka_port)
        self.idempotent = kafka.call(INIT_PRODUCER_ID, 0, "si", (None, 60000), "ihqh")[2:]
        error, self.generation, _, _, self.member, _ = ask(
            kafka, JOIN, 3, 2, "readers", 600000, 600000, "", "consumer", [("range", b"m")])
        assert error == 0
        assert ask(kafka, SYNC, 2, 1, "readers", self.generation, self.member, [(self.member, b"a")]) == (0, b"a")

        self.producer = p = Producer(node, "x")
        assert p.init() == 0
        for value in b"aborted", b"pending":
            assert p.add(("open", [0])) == [0]
            data = batch([value], p.id, p.epoch, p.sequence, TRANSACTIONAL)
            assert p.kafka.produce("open", 0, data, p.name)[0] == 0
            p.sequence += 1
            assert p.end(False) == 0 if value == b"aborted" else p.add_group() == 0 and p.pend(3) == [0]

    def step(self, through):
        """Changes every kind of data through this node, and checks the result on all nodes."""
        n = self.steps
        self.steps += 1
        tiers.produce(through, n * RECORDS, self.steps * RECORDS)
        Stream(through).sql(f"INSERT INTO orders(note) VALUES ('order {n}')")
        kafka = Kafka(through.kafka_port)
        for _ in range(2):  # the second is a repetition
            assert kafka.produce("once", 0, batch([b"%d" % n], *self.idempotent, n)) == (0, n)
        assert ask(kafka, COMMIT, 5, 3, "readers", self.generation, self.member,
                   [("t", [(0, self.steps, None)])]) == ([("t", [(0, 0)])],)
        self.tenant.step(through, through)
        self.moments.append(wait_archived(self.c))
        for node in self.c.nodes:
            self.check(node)
        self.c.same_digest()

    def wait_stored(self):
        """Some records are only in the tier, and some keys are in sorted runs."""
        self.tenant.make_runs(self.c.nodes)
        wait_for("a segment that is only in the tier", lambda: tiers.segments(self.c.leader())[0]["state"] == "remote")

    def check(self, node):
        tiers.check(node, 0, self.steps * RECORDS)
        assert rows(node, COUNTS) == [[self.steps] * 4]
        assert values(node, "once") == [b"%d" % n for n in range(self.steps)]
        assert node.call("HF.GROUP", "OFFSET", "readers", "t", 0) == self.steps
        assert values(node, "open") == [] and values(node, "open", "UNCOMMITTED") == [b"aborted", b"pending"]
        assert node.call("HF.GROUP", "OFFSET", "g", "t", 0) is None
        self.tenant.check(node)

    def finish(self, node):
        """The member is still in its generation, and the transaction that the old release opened commits."""
        self.producer.kafka = kafka = Kafka(node.kafka_port)
        kafka.call(API_VERSIONS, 0, "", (), "h[hhh]")
        assert ask(kafka, HEARTBEAT, 2, 1, "readers", self.generation, self.member) == (0,)
        assert self.producer.end(True) == 0
        assert values(node, "open") == [b"pending"] and node.call("HF.GROUP", "OFFSET", "g", "t", 0) == 3
        assert rows(node, "PRAGMA integrity_check") == [[b"ok"]]

    def check_fenced(self, node):
        """After a restore, the member must join again, and the transaction is aborted."""
        self.producer.kafka = kafka = Kafka(node.kafka_port)
        assert ask(kafka, HEARTBEAT, 2, 1, "readers", self.generation, self.member) != (0,)
        assert self.producer.end(True) != 0 and values(node, "open") == []
        self.tenant.check_fenced(node)
        assert rows(node, "PRAGMA integrity_check") == [[b"ok"]]

    def check_archive(self, store, moments):
        """The tool prints the digest of the moment; the restored database differs by what the new cluster needs."""
        for index, digest in moments:
            assert f"digest {digest}" in store.run("restore", store.url, "--index", index, "--dir",
                                                   f"{store.scratch}/{index}", "--peer-address", "127.0.0.1:1")
        store.run("archive", "verify", store.url)


def restart_as(node, binary):
    assert node.stop() == 0
    node.binary = binary
    node.start()
    node.cluster.settle()


def lead(c, node):
    if c.leader() is not node:
        c.leader().call("HF.TRANSFER", node.name)
    assert c.settle() is node


def wait_held_level(c):
    c.settle()
    assert all(level(node) == LAST_LEVEL for node in c.nodes)


def rolling_upgrade(store):
    with old_cluster(3, store) as c:
        content = Content(c, store)
        first, second, third = c.nodes
        for node in c.nodes:
            content.step(node)
        content.wait_stored()

        restart_as(first, HOLDFASTD)
        for leader, follower in (second, first), (first, second):
            lead(c, leader)
            content.step(follower)
        take_base(c)
        restart_as(first, old_server())  # it reads what the new release wrote below the new level
        lead(c, first)
        content.step(first)
        subprocess.run([old_tool(), "archive", "verify", store.url, *store.tool_options], check=True,
                       stdout=subprocess.DEVNULL, env={**CLEAN, **store.env, "TMPDIR": store.scratch})
        assert any("/segments/" in name for name in store.names())

        for node in c.nodes:
            assert level(node) == LAST_LEVEL
            restart_as(node, HOLDFASTD)
        wait_held_level(c)
        lead(c, third)
        content.step(second)
        take_base(c)
        assert any("/segments/" in name for name in store.names())
        finalize(c.nodes)
        content.step(first)
        content.finish(third)
        content.check_archive(store, [content.moments[0], content.moments[4], *content.moments[-2:], wait_archived(c)])


def test_rolling_upgrade_in_a_directory():
    with Directory() as store:
        rolling_upgrade(store)


def test_rolling_upgrade_in_a_bucket():
    old_server()  # if the release cannot be built, the test is skipped before minio starts
    with Bucket() as store:
        rolling_upgrade(store)


def test_the_new_release_applies_the_journal_of_the_old_one():
    with Directory() as store, old_cluster(3, store) as c:
        content = Content(c, store)
        for node in c.nodes:
            content.step(node)
        content.wait_stored()
        c.leader().call("CONFIG", "SET", "commit-interval", 60000)
        content.step(c.leader())
        for node in c.nodes:
            node.kill()
        for node in c.nodes:
            node.binary = HOLDFASTD
            node.start()
        wait_held_level(c)
        content.step(c.followers()[0])
        finalize(c.nodes)
        content.step(c.leader())
        content.finish(c.leader())
        content.check_archive(store, content.moments[-3:])


def test_a_backup_and_an_archive_of_the_old_release_are_restored():
    with Directory() as store, old_cluster(1, store) as c:
        content, node, backup = Content(c, store), c.nodes[0], os.path.join(c.dir, "backup.zst")
        for _ in range(3):
            content.step(node)
        content.wait_stored()
        wait_archived(c)
        subprocess.run([old_tool(), "backup", *at(node), "--out", backup], check=True, capture_output=True,
                       env=CLEAN)
        node.binary, node.is_alone = HOLDFASTD, True
        node.kill()
        sources = {"backup": [backup], "archive": [store.url, *store.tool_options]}
        for name, source in sources.items():  # before a restored node adds its own history to the archive
            succeed("restore", *source, "--dir", f"{c.dir}/{name}", "--peer-address", f"127.0.0.1:{node.peer_port}",
                    "--keep-archive")
        for name in sources:
            node.kill()
            node.dir = f"{c.dir}/{name}"
            node.start()
            wait_held_level(c)
            content.check(node)
            wait_archived(c)  # the new history needs a base before the upgrade can be finalized
            finalize(c.nodes)
            content.check(node)
            content.check_fenced(node)


def test_keys_in_sorted_runs_of_the_old_release_expire():
    """The table has an older value of each key, which must not return when the key expires."""
    def names(kind):
        return [f"key{n}" for n in range(kind, KEYS, KEYS // CHANGED)]

    def commit(*commands):
        checked_pipeline(node.conn(), [["MULTI"], *commands, ["EXEC"]])
        index = int(node.info()["raft_applied_index"])
        wait_for("a commit", lambda: node.counter("state_durable_index") >= index)

    def wait_deleted(*kinds):
        gone = [key for kind in kinds for key in names(kind)]
        wait_for("the deletion of the keys", lambda: node.call("DBSIZE") == KEYS - len(gone))
        assert node.call("EXISTS", *gone) == 0
        assert set(checked_pipeline(node.conn(), [["EXPIRETIME", key] for key in names(far)])) == {FAR_SECONDS}
        assert set(node.call("MGET", *names(far))) == {b"new"}
        succeed("check", *at(node))

    with Cluster(1, TENANT_OPTIONS, binary=old_server()) as c:
        node, (far, soon, leased, leased_longer) = c.leader(), range(4)
        leases = {kind: node.call("HF.LEASE", "GRANT", 3600000) for kind in (leased, leased_longer)}
        for first in range(0, KEYS, 500):
            commit(*(["SET", f"key{n}", f"the value {n} without an expiry"] for n in range(first, first + 500)))
        commit(*(["SET", key, "new", "EXAT", FAR_SECONDS] for key in names(far)),
               *(["HF.LEASE", "ATTACH", lease, key] for kind, lease in leases.items() for key in names(kind)),
               *(["SET", key, "new", "PX", 2000] for key in names(soon)))
        node.kill()
        in_table = succeed("sql", node.state_file(),
                           f"SELECT count(*) FROM main.keys NOT INDEXED WHERE expires_at = {FAR_SECONDS * 1000}")
        assert int(in_table) < len(names(far)), "no sorted run has a key that expires"
        node.binary = HOLDFASTD
        node.start()
        wait_held_level(c)
        node.call("HF.LEASE", "REVOKE", leases[leased])
        wait_deleted(soon, leased)
        finalize(c.nodes)
        node.call("HF.LEASE", "REVOKE", leases[leased_longer])
        wait_deleted(soon, leased, leased_longer)


if __name__ == "__main__":
    run_tests([test for name, test in list(globals().items()) if name.startswith("test_")])
