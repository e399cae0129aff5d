#!/usr/bin/env python3
"""SQL.PAGES BEGIN, READ and END, and the permissions and logs of all subcommands. SQL.EXPORT is the reference.
Run: HOLDFASTD=build/holdfastd tests/cluster/test_sql_pages_read.py [part of a test's name ...]"""
import concurrent.futures
import contextlib
import functools
import json
import os
import random
import resource
import sqlite3
import threading

import restores
import tenants
from clusters import Audited
from harness import SUITE, Cluster, Conn, at, only_in_full, run_tests, tool, wait_for
from operations import SMALL, fill
from relay import Relays
from replies import checked_pipeline, error_of, new_user, outcome, pipeline
from shards import SLOTS, Sharded
from sql_pages import PAGE_BYTES, Pages, differences, file_of, size_of, to_image

PATIENT = ["--sql-idle-timeout", "600000", "--sql-transaction-timeout", "600000"]
INSERT = ("WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < {}) "
          "INSERT INTO t SELECT randomblob(3000) FROM c")
TOUCH = "UPDATE t SET v = randomblob(3000) WHERE rowid = 1"
REWRITE = "UPDATE t SET v = randomblob(3000)"  # of 100 rows: too large for its replaced bytes to be kept
NO_VERSION = bytes(24)
READS = [("BEGIN",), ("READ", NO_VERSION), ("END",)]
WRITES = [("LOCK", NO_VERSION, 0, 0), ("UNLOCK",), ("WRITE", ""), ("COMMIT", NO_VERSION, 0, 0, "", "", 1, 1, 0)]
SNAPSHOTS_MAX = 2048


@functools.cache
def cluster():
    c = SUITE.enter_context(Audited(3, PATIENT))
    c.settle()
    c.prevent_elections()
    return c


class Database:
    def __init__(self, node, name, n_rows=100):
        self.node, self.name = node, name
        if name != "default":
            node.call("SQL.DATABASE", "CREATE", name)
        self.run("CREATE TABLE t(v)", INSERT.format(n_rows))

    def words(self, statement):
        return "SQL.EXEC", "DATABASE", self.name, statement

    def run(self, *statements):
        for statement in statements:
            self.node.call(*self.words(statement))

    def export(self):
        data = b""
        while part := self.node.call("SQL.EXPORT", len(data) // PAGE_BYTES + 1, "DATABASE", self.name)[3]:
            data += part
        return [data[i:i + PAGE_BYTES] for i in range(0, len(data), PAGE_BYTES)]

    def client(self, node=None):
        return Pages((node or self.node).conn(), self.name)


class Cache:
    """Reads only the pages that BEGIN has made invalid."""

    def __init__(self, client):
        self.client, self.since, self.pages = client, [], {}
        self.refresh()

    def refresh(self):
        version, self.changed, attached = self.client.begin(*self.since)
        for number in list(self.pages) if self.changed is None else self.changed:
            del self.pages[number]
        self.pages.update(attached)
        numbers = range(1, size_of(version) + 1)
        missing = [n for n in numbers if n not in self.pages]
        for part in (missing[i:i + 256] for i in range(0, len(missing), 256)):
            self.pages.update(zip(part, self.client.read(version, *(word for n in part for word in (n, 1)))))
        self.since, self.pages = [version], {n: self.pages[n] for n in numbers}
        return list(self.pages.values())


def is_gone(client, version):
    return error_of(client, "READ", version, 1, min(size_of(version), 256)).startswith("SNAPSHOTGONE")


def wait_snapshots(node, n):
    wait_for(f"{n} snapshots", lambda: node.counter("sql_pages_snapshots") == n)


# ---- versions and changes ----------------------------------------------------------------------------------------

def test_every_node_and_level_returns_the_pages_and_their_changes():
    c = cluster()
    db = Database(c.leader(), "levels", 300)
    for node in c.nodes:
        client = db.client(node)
        for level in ["linearizable"], ["session"], ["bounded", 1], ["eventual"]:
            client.conn.call("HF.CONSISTENCY", *level)
            old, pages = client.begin(), db.export()
            assert old.changed is None and old.pages == {1: pages[0]} and client.read_all(old.version) == pages
            assert client.begin(old.version) == (old.version, [], {})
            client.conn.call(*db.words(TOUCH))
            if level[0] in ("bounded", "eventual"):
                db.client(node).begin()
            new = client.begin(old.version)
            changed = {n + 1: page for n, page in enumerate(db.export()) if page != pages[n]}
            assert changed and (new.changed, new.pages) == (list(changed), changed), (level, new.changed)
        assert client.read(new.version, 9, 2, 7, 1) == [pages[8], pages[9], pages[6]]
        assert client.read(new.version) == [] and client.end() == client.end() == "OK"


def test_a_cache_follows_every_kind_of_change():
    c = cluster()
    db = Database(c.leader(), "cached")
    caches = [Cache(db.client(node)) for node in (c.leader(), c.followers()[0])]

    def check(is_known):
        pages = db.export()
        for cache in caches:
            assert cache.refresh() == pages and (cache.changed is not None) == is_known

    for statements in ([REWRITE], [INSERT.format(1300)], ["DELETE FROM t WHERE rowid > 50", INSERT.format(1200)],
                       ["DELETE FROM t WHERE rowid % 20", "VACUUM"],
                       ["DELETE FROM t WHERE rowid > 100", "VACUUM", INSERT.format(90)]):
        db.run(*statements)
        check(True)
    conn, insert = db.node.conn(), db.words(INSERT.format(1))
    undone = ("MULTI",), ("HF.ATOMIC",), db.words(REWRITE), ("SET", "k", "x"), ("INCR", "k"), ("EXEC",)
    assert "EXECABORT" in repr(pipeline(conn, insert, *undone, insert, insert))
    check(True)
    assert len(caches[0].changed) < 10

    path = os.path.join(c.dir, "other.db")
    with contextlib.closing(sqlite3.connect(path)) as other:
        other.execute("CREATE TABLE t(v)")
    conn.call("SQL.DATABASE", "CREATE", "copy", "FROM", db.name)
    assert tool("import", path, *at(db.node), "--sql-database", db.name, "--existing", "replace")[0] == 0
    check(False)
    for source in ["FROM", "copy"], ["FROM", "copy"], []:
        old, = caches[0].since
        conn.call("SQL.DATABASE", "DROP", db.name)
        assert error_of(db.client(), "BEGIN").startswith("NODATABASE")
        conn.call("SQL.DATABASE", "CREATE", db.name, *source)
        check(False)
        assert is_gone(db.client(), old)


def test_a_snapshot_keeps_its_pages_and_does_not_block_the_writer():
    c = cluster()
    db = Database(c.leader(), "kept")
    client, pages = db.client(c.followers()[0]), db.export()
    version = client.begin().version
    db.run(REWRITE, "DROP TABLE t", "VACUUM")
    assert client.read_all(version) == pages
    client.end()
    assert is_gone(client, version)


def test_a_recent_version_is_reconstructed_on_any_connection():
    c = cluster()
    db, versions = Database(c.leader(), "recent"), {}
    for statement in TOUCH, INSERT.format(3), TOUCH, "DELETE FROM t WHERE rowid = 7", INSERT.format(1):
        versions[db.client().begin().version] = db.export()
        db.run(statement)
    for node in c.nodes:  # the followers have recorded nothing, and ask the leader
        assert {version: db.client(node).read_all(version) for version in versions} == versions
    client, (version, pages) = db.client(), versions.popitem()
    client.read(version)
    db.run(REWRITE)
    assert client.read_all(version) == pages and is_gone(db.client(), version)


def test_pages_of_two_versions_are_never_mixed():
    c = cluster()
    db, is_over = Database(c.leader(), "busy", 20), threading.Event()
    db.run("CREATE TABLE accounts AS SELECT 0 AS n, v FROM t", "CREATE INDEX by_n ON accounts(n)")
    clients = [db.client(node) for node in c.nodes]
    cache = Cache(db.client(c.followers()[0]))
    db.client().begin()

    def write():
        conn = db.node.conn()
        for i in range(250):  # fewer than the nodes remember
            move = f"UPDATE accounts SET n = n + iif(rowid = 1, 1, -1) WHERE rowid IN (1, {2 + i % 19})"
            checked_pipeline(conn, [db.words(move)] * 2)
            if is_over.is_set():
                break

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        for _ in range(20):
            pages = cache.refresh()
            assert [random.choice(clients).read(*cache.since, n + 1, 1)[0] for n in range(len(pages))] == pages
            with contextlib.closing(sqlite3.connect(":memory:")) as local:
                local.deserialize(to_image(pages))
                assert local.execute("SELECT sum(n) FROM accounts NOT INDEXED").fetchall() == [(0,)]
                assert local.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        is_over.set()
        writer.result()


def test_pipelined_requests_keep_their_order():
    c = cluster()
    db = Database(c.leader(), "order")
    begin, count = ("SQL.PAGES", "BEGIN", db.name), ("SQL.QUERY", "DATABASE", db.name, "SELECT count(*) FROM t")
    for node in c.nodes:
        version, pages = db.client(node).begin().version, b"".join(db.export()[:100])
        read = "SQL.PAGES", "READ", db.name, version, 1, 100
        replies = checked_pipeline(node.conn(), [count, begin, read, count, db.words(INSERT.format(1)), begin, read,
                                                 ("GET", "k"), ("HF.READ", "session", *begin)])
        assert replies[1][0] == version != replies[5][0] == replies[8][0] and replies[2] == replies[6] == pages
        conn = node.conn()
        conn.raw(Conn.encode(*read) * 20)
        conn.close()


def test_invalid_and_nested_requests_are_refused():
    c = cluster()
    db = Database(c.leader(), "invalid", 300)
    client = db.client(c.followers()[0])
    conn, version = client.conn, client.begin().version
    for ranges in [1], [0, 1], [1, 0], [1, 257], [1, 256, 1, 1], [size_of(version), 2], [2 ** 32 - 1, 2], ["x", 1]:
        assert error_of(client, "READ", version, *ranges).startswith("ERR"), ranges
    assert is_gone(client, version[:8] + bytes(16)) and client.begin(version[:8] + bytes(16)).changed is None
    for name in "", "absent", "x" * 1000, "~0000000000000001":
        for words in READS[:2]:
            assert error_of(Pages(conn, name), *words).startswith("NODATABASE"), name
    session = conn.call("HF.SESSION", "OPEN")
    for name, *args in READS + WRITES:
        words = ["SQL.PAGES", name, db.name, *("v" * 24 if arg == NO_VERSION else str(arg) for arg in args)]
        assert "EXECABORT" in repr(pipeline(conn, ("MULTI",), words, ("EXEC",))[2])
        for outer in ("HF.TXN", "THEN", 1, len(words)), ("HF.ONCE", session, 1), ("HF.FENCED", "lock", 1):
            assert "inside" in error_of(conn, *outer, *words), (outer, name)
        assert "not allowed from script" in error_of(conn, "EVAL", "return redis.call(unpack(ARGV))", 0, *words)
        assert "sql.pages" in error_of(conn, *db.words("INSERT INTO hf_commands(words) VALUES (?)"), json.dumps(words))


# ---- permissions and logs ----------------------------------------------------------------------------------------

def test_pages_need_their_own_permission_and_all_tables():
    node = cluster().leader()
    Database(node, "app", 1)
    for n, (name, rules, expected) in enumerate([
            ("default", "~* +@all", "rw"),
            ("default", "~* +@read +@write", ""),
            ("default", "~* +@all -@dangerous", ""),
            ("default", "~* +@all -@write", "r"),
            ("default", "~* +@all -sql.exec", "r"),
            ("default", "~* +@all -sql.query -sql.exec", ""),
            ("default", "~* +sql.pages", ""),
            ("default", "~* +@read +sql.pages", "r"),
            ("default", "%R~* +@all", "r"),
            ("default", "%W~* +@all", ""),
            ("default", "~table:t ~table:a* ~table:? ~table: ~schema:* +@all", ""),
            ("default", "~table:* ~schema:t +@all", "r"),
            ("default", "~table:* %W~schema:* +sql.exec +sql.pages", "rw"),
            ("default", "~* +sql.pages (~table:t +sql.exec)", ""),
            ("default", "~{app}:* +@all", ""),
            ("app", "~table:* ~schema:* ~{APP}:* +@all", ""),
            ("app", "~{app}:table:* ~{app}:schema:* +@all", ""),
            ("app", "%R~{app}:database %R~{app}:table:* +sql.query +sql.pages", "r"),
            ("app", "~{app}:database ~{app}:table:* +@all", "r"),
            ("app", "~{app}:* +@all", "rw")]):
        client = Pages(new_user(node, node, f"user{n}", *rules.split()), name)
        for letter, requests in ("r", READS), ("w", WRITES):
            for words in requests:
                assert ("NOPERM" not in str(outcome(client, *words))) == (letter in expected), (rules, words)
    assert "'sql.query'" in error_of(Pages(new_user(node, node, "lacking", "~*", "+sql.pages")), "BEGIN")


def test_a_snapshot_outlasts_neither_its_permission_nor_its_login():
    c = cluster()
    node = c.followers()[0]
    secret, public = Database(node, "secret", 1), Database(node, "public", 1)
    conn = new_user(node, node, "revoked", "~*", "+@all")
    version = Pages(conn, secret.name).begin().version
    node.call("ACL", "SETUSER", "revoked", "resetkeys", "~{public}:*")
    public.client().begin()
    other = secret.client()
    other.begin()
    other.conn.call("AUTH", "revoked", "password")
    for each in conn, other.conn:
        assert error_of(Pages(each, secret.name), "READ", version, 1, 1).startswith("NOPERM")
        assert is_gone(Pages(each, public.name), version)


def test_a_tenant_reads_only_its_own_pages():
    node = cluster().followers()[0]
    realms = [tenants.create(node, name) for name in "ab"]
    a, b = (Pages(tenants.login(node, name)) for name in "ab")
    empty = a.begin()
    assert size_of(empty.version) == 0 and empty.pages == {}
    Database(a.conn, "default", 1)
    version, changed, _ = a.begin(empty.version)
    assert changed is None and len(a.read_all(version)) == 2 and a.read(empty.version) == []
    assert size_of(b.begin(version).version) == 0 and is_gone(b, version) and is_gone(Pages(node.conn()), version)
    for conn in b.conn, node.conn():
        assert error_of(Pages(conn, f"~{realms[0]:016x}"), "BEGIN").startswith("NODATABASE")
    admin = Pages(node.conn())
    admin.conn.call("HF.TENANT", "USE", "a")
    assert admin.begin().version == version
    admin.conn.call("HF.TENANT", "USE", "b")
    assert is_gone(admin, version)
    Database(b.conn, "default", 1)
    replaced = b.begin().version
    tenants.switch(node, "b", *tenants.staged(node, "b"))  # as a restore does
    b = Pages(tenants.login(node, "b"))
    assert b.begin(replaced).changed is None and is_gone(b, replaced)
    node.call("HF.TENANT", "DROP", "a")
    tenants.create(node, "a")
    assert is_gone(Pages(tenants.login(node, "a")), version)
    with contextlib.suppress(ConnectionError):
        error_of(a, "READ", version, 1, 1)


def test_logs_show_the_database_but_no_pages():
    c = cluster()
    node = c.leader()
    db, model = Database(node, "logged", 1), Database(node, "model", 1)
    client, monitor, session = db.client(), node.conn(), node.call("HF.SESSION", "OPEN")
    node.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
    for seq, statement in enumerate(["UPDATE t SET v = 'private'", "CREATE TABLE private(v)"], 1):
        model.run(statement)
        version, after = client.begin().version, model.export()
        diffs = differences(db.export(), after)
        assert client.lock(version)[0]
        if seq == 2:
            monitor.call("MONITOR")
        client.commit(version, len(after), diffs, session, seq)
    shown = ["SQL.PAGES", "COMMIT", db.name, "(24 bytes)", "3", "0", f"({len(diffs)} bytes)", "",
             str(session), "2", "0"]
    assert monitor.read().endswith(" ".join(f'"{word}"' for word in shown))
    assert [word.decode() for word in client.conn.call("SLOWLOG", "GET", 1)[0][3]] == shown
    monitor.close()
    node.call("SQL.DATABASE", "DROP", model.name)
    wait_for("the audit log", lambda: "sql.database|drop" in str(c.lines(node)[-5:]))
    line, = (line for line in c.lines(node) if line.get("reason") == "pages" and line.get("database") == db.name)
    assert line["command"] == "sql.pages|commit", line


def test_top_and_the_metrics_count_the_pages():
    node = cluster().leader()
    node.call("SQL.DATABASE", "CREATE", "scanned", "FROM", Database(node, "source").name)
    client, before = Pages(node.conn(), "scanned"), node.counter("sql_pages_read_total")
    version = client.begin().version
    assert len(client.read_all(version)) == node.counter("sql_pages_read_total") - before
    wait_for("the database", lambda: [client.read_all(version) for _ in range(10)] and
             "scanned" in tool("top", *at(node), "--json", "--count", 100)[1])


def test_a_rate_limit_delays_reads_but_not_under_the_lock():
    node = cluster().leader()
    db = Database(node, "limited")
    client = Pages(new_user(node, node, "limited", "~*", "+@all", "byte-rate=20000"), db.name)
    version = client.begin().version
    assert client.lock(version)[0]
    client.read(version, 1, 50)
    client.read(version, 1, 100)
    assert "requests are delayed" not in node.log_text()
    client.conn.send("SQL.PAGES", "UNLOCK", db.name)  # its credit is used up
    node.wait_log("requests are delayed")
    node.call("ACL", "SETUSER", "limited", "byte-rate=0")
    assert client.conn.read() == "OK"


# ---- limits ------------------------------------------------------------------------------------------------------

def test_time_limits_and_a_disconnect_release_a_snapshot():
    with Cluster(1, PATIENT) as c:
        node = c.settle()
        db = Database(node, "default")
        client = db.client()
        for setting in "sql-idle-timeout", "sql-transaction-timeout":
            version = client.begin().version
            db.run(REWRITE)
            node.call("CONFIG", "SET", setting, 50)
            if setting == "sql-idle-timeout":
                wait_snapshots(node, 0)
            wait_for("its end", lambda: "SNAPSHOTGONE" in str(outcome(client, "READ", version, 9, 1)))
            version = client.begin().version
            wait_snapshots(node, 0)
            assert client.read_all(version) == db.export()
            node.call("CONFIG", "SET", setting, 600000)
        client.begin()
        wait_snapshots(node, 1)
        client.conn.close()
        wait_snapshots(node, 0)


def test_a_user_with_too_many_snapshots_loses_only_its_own():
    with Cluster(1, PATIENT) as c:
        node = c.settle()
        db = Database(node, "default")
        early, late = (Pages(new_user(node, node, "modest", "~*", "+@all")) for _ in range(2))
        version, pages = early.begin().version, db.export()
        db.run(*[REWRITE + " WHERE rowid <= 70"] * 4)
        greedy = [db.client() for _ in range(100)]
        for client in greedy:  # each needs almost 1 MB
            assert client.read(version, 9, 1) == [pages[8]]
        assert node.counter("sql_pages_snapshots") < 90 and node.counter("sql_pages_snapshots_displaced_total") > 0
        late.read(version)
        db.run(REWRITE)
        assert early.read_all(version) == late.read_all(version) == greedy[0].read_all(version) == pages
        assert is_gone(greedy[-1], version)


def test_thousands_of_connections_have_a_snapshot():
    only_in_full()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with Cluster(1, PATIENT) as c:
        db = Database(c.settle(), "default")
        clients, pages = [db.client() for _ in range(SNAPSHOTS_MAX + 200)], db.export()
        version, = {client.begin().version for client in clients}
        assert db.node.counter("sql_pages_snapshots") == SNAPSHOTS_MAX
        db.run(TOUCH)
        for client in clients:
            client.conn.send("SQL.PAGES", "READ", db.name, version, 1, 20)
        assert all(client.conn.read() == b"".join(pages[:20]) for client in clients)


# ---- faults ------------------------------------------------------------------------------------------------------

def test_a_transaction_continues_on_other_nodes():
    c = Cluster(3, PATIENT + SMALL)
    with Relays(c) as relays, c:
        db = Database(c.settle(), "default")
        lagging, other = c.followers()
        held, stale, waiting = (db.client(lagging) for _ in range(3))
        cache, old, old_pages = Cache(db.client(lagging)), held.begin().version, db.export()
        relays.isolate(lagging)
        db.run(TOUCH)
        new, new_pages = db.client(other).begin().version, db.export()
        assert held.read_all(old) == old_pages
        stale.conn.call("HF.CONSISTENCY", "eventual")
        assert stale.begin(new)[:2] == (old, None)
        waiting.conn.send("SQL.PAGES", "READ", db.name, new, 1, size_of(new))
        cache.client.conn.send("SQL.PAGES", "BEGIN", db.name)
        assert held.end() == "OK"
        relays.heal()
        assert waiting.conn.read() == b"".join(new_pages) and cache.client.conn.read()[0] == new

        assert held.begin().version == db.client().begin().version == new
        relays.isolate(lagging)
        relays.broken, relays.stalled = relays.stalled, set()
        db.run(TOUCH)
        index, file = int(db.node.info()["raft_last_index"]), lagging.state_file()
        wait_for("a shorter journal", lambda: fill(db.node, 50, 20000) and
                 int(db.node.info()["raft_first_index"]) > index + 1)
        relays.heal()
        c.same_digest()
        assert lagging.state_file() != file  # it has installed a copy
        assert cache.refresh() == db.export() and cache.changed is None
        assert held.read_all(new) == new_pages

        version, pages = db.client().begin().version, db.export()
        db.run(TOUCH)
        db.node.kill()
        db.node = c.leader()
        assert db.client(lagging).read_all(version) == db.client(other).read_all(version) == pages
        db.run(REWRITE)
        assert db.client(other).begin().version != version  # READ does not wait until a follower has applied it
        assert is_gone(db.client(other), version)


def test_a_restored_cluster_has_no_version_of_the_lost_history():
    with Cluster(1, PATIENT) as c:
        db = Database(c.settle(), "shop", 3)
        saved, pages, go_back = db.client().begin().version, db.export(), restores.backup(c)
        db.run(TOUCH)
        lost = db.client().begin().version
        go_back()
        db.node = c.leader()
        assert db.client().begin(lost)[:2] == (saved, None)
        for _ in range(2):  # the first has the counters of the lost version
            db.run(TOUCH)
            assert db.client().begin(lost).changed is None and is_gone(db.client(), lost)
            assert db.client().read_all(saved) == pages


def test_a_small_node_reads_from_its_disk_and_stops_during_scans():
    with Cluster(1, [*PATIENT, "--state-memory", "2mb"]) as c:
        node = c.settle()
        db = Database(node, "large", 1000)
        client = db.client()
        version = client.begin().version
        db.run(REWRITE)
        assert error_of(client, "READ", version, 700, 256).startswith("SNAPSHOTGONE")
        cache, conns = Cache(client), [node.conn() for _ in range(8)]
        assert cache.refresh() == db.export()
        for conn in conns:
            conn.raw(Conn.encode("SQL.PAGES", "READ", db.name, *cache.since, 1, 50) * 50)
        conns[0].read()
        assert node.stop() == 0


def test_a_transaction_continues_after_its_slot_has_moved():
    with Sharded(1, voters=1, extra=PATIENT, room=1) as c:
        node, upper = c.nodes[0], range(SLOTS // 2, SLOTS)
        same, changed = (Database(node, tenants.name_with_slot(upper, prefix)) for prefix in ("same", "changed"))
        clients = [same.client(), changed.client()]
        versions = [client.begin().version for client in clients]
        changed.run(REWRITE)
        owner, = c.members_of(c.split())
        pages = same.export()
        assert clients[0].read_all(versions[0]) == pages and is_gone(clients[1], versions[1])
        same.run(REWRITE)
        assert clients[0].read_all(versions[0]) == pages
        new = clients[0].begin(versions[0])
        assert file_of(new.version) == file_of(versions[0]) and len(new.changed) >= 100
        wait_snapshots(owner, 1)
        clients[0].conn.close()
        wait_snapshots(owner, 0)


if __name__ == "__main__":
    run_tests([f for name, f in list(globals().items()) if name.startswith("test_")])
