"""The clients of the soak test. Each writes at a fixed rate and reads every acknowledged write back later. Most use
names that never repeat, and let their data expire or delete it."""
import collections
import contextlib
import http.client
import itertools
import random
import sqlite3
import threading
import time

import kafka_clients
import tenants
from extension import Connection, Program, uri
from fetch_sessions import Session
from harness import Conn, ReplyError
from hrana_wire import CLOSE, Refused, Stream, execute
from kafka_clients import COMMIT, JOIN, OFFSET_FETCH, SYNC, TRANSACTIONAL, Login, Producer
from kafka_wire import Kafka, batch

CONSUMER_HEARTBEAT, DELETE_GROUPS = 68, 42
OUT_OF_RANGE, NO_GROUP = 1, 69
READ_AFTER_S, KEPT_S, DAY_S = 40, 240, 86400
FAILURES = (OSError, ReplyError, Refused, kafka_clients.Refused, http.client.HTTPException, sqlite3.OperationalError)


def value(n):
    return random.Random(n).randbytes(500).hex().encode()


def need(error, *harmless):
    if error not in (0, *harmless):
        raise ReplyError(f"Kafka error {error}")


def create_topic(server, name, tag, settings=()):
    words = [word for pair in {"placement.tag": tag, **dict(settings)}.items() for word in ("SET", *pair)]
    server.call("HF.TOPIC", "CREATE", name, *words)


def log_in(node, tenant):
    """Without a tenant, the connection stays in the root."""
    conn = node.conn()
    if tenant:
        conn.call("AUTH", tenant, tenants.password_of(tenant))
    return conn


def listen(conn, key):
    for command in (("HELLO", 3), ("CLIENT", "TRACKING", "ON"), ("GET", key), ("WATCH", key), ("HF.WATCH", key),
                    ("SUBSCRIBE", key)):
        conn.call(*command)
    conn.send("BLPOP", key + ":list", 0)


class Sql(Stream):
    def __init__(self, node, database, tenant=None):
        super().__init__(node, tenant and f"{tenant}:{tenants.password_of(tenant)}", prefix=f"/db/{database}")

    def close(self):
        self.http.close()


class Sqlite(Connection):
    def __init__(self, program, path):
        super().__init__(program, program.connect(path).name)

    def close(self):
        """Closed connections would otherwise accumulate in the process, whose memory is judged."""
        super().close()
        self.program.run(f"del {self.name}")


class Workload(threading.Thread):
    """Uses the hash tag and the SQL database c.tags[shard], or the tenant of that name. write(conn, n) returns a
    receipt, which check(conn, n, receipt) gets later. remove(conn, n) follows, also if the write has failed."""
    PERIOD_S = 1

    def __init__(self, c, shard, is_in_tenant=False):
        super().__init__(name=f"{type(self).__name__} {shard}" + " in a tenant" * is_in_tenant, daemon=True)
        self.c, self.tag, self.nodes, self.members = c, c.tags[shard], c.nodes, c.shards[shard]
        self.tenant, self.database = (self.tag, "default") if is_in_tenant else (None, self.tag)
        self.random, self.kept, self.unread = random.Random(self.name), {}, collections.deque()
        self.acknowledged, self.verified, self.failures = 0, 0, collections.Counter()
        self.is_ending = False
        self.prepare()

    def prepare(self):
        pass

    def connect(self, node):
        return log_in(node, self.tenant)

    def call(self, *words):
        with contextlib.closing(log_in(self.members[0], self.tenant)) as conn:
            return conn.call(*words)

    def remove(self, conn, n):
        pass

    def attempt(self, action, *args):
        """A quarter of the attempts have a connection of their own. The other connections last until they fail."""
        node, is_brief = self.random.choice([n for n in self.nodes if n.alive()]), self.random.random() < 0.25
        try:
            with contextlib.ExitStack() as stack:
                conn = self.connect(node) if is_brief or node not in self.kept else self.kept.pop(node)
                stack.callback(conn.close)
                result = action(conn, *args)
                if not is_brief:
                    self.kept[node] = conn
                    stack.pop_all()
                return result
        except FAILURES as e:
            self.failures[str(e)[:40]] += 1
            return None

    def read_back(self, conn):
        while self.unread and self.unread[0][0] <= time.monotonic():
            due, n, receipt = self.unread[0]
            if receipt is not None:
                self.check(conn, n, receipt)
                self.verified += 1
                self.unread[0] = due, n, None
            self.remove(conn, n)
            self.unread.popleft()

    def run(self):
        for n in itertools.count(1):
            if not self.is_ending:
                receipt = self.attempt(self.write, n)
                self.acknowledged += receipt is not None
                self.unread.append((time.monotonic() + READ_AFTER_S, n, receipt))
            elif not self.unread:
                return
            self.attempt(self.read_back)
            time.sleep(self.PERIOD_S - time.monotonic() % self.PERIOD_S)


class Keys(Workload):
    def write(self, conn, n):
        key = f"{{{self.tag}}}:"
        commands = [("MULTI",), *(("SET", f"{key}{n}:{i}", value(n), "EX", KEPT_S) for i in range(4)),
                    ("XADD", key + "stream", "MAXLEN", 200, "*", "n", n), ("ZADD", key + "ranks", n, n),
                    ("ZREMRANGEBYRANK", key + "ranks", 0, -200), ("SPUBLISH", key + "news", n),
                    ("EVAL", "return redis.call('HSET', KEYS[1], ARGV[1], 1)", 1, key + "hash", n),
                    ("HEXPIRE", key + "hash", KEPT_S, "FIELDS", 1, n), ("EXEC",)]
        conn.raw(b"".join(conn.encode(*command) for command in commands))
        replies = [conn.read() for _ in commands][-1]
        if isinstance(replies, ReplyError):
            raise replies
        assert not any(isinstance(reply, ReplyError) for reply in replies), replies
        return [f"{key}{n}:{i}" for i in range(4)]

    def check(self, conn, n, keys):
        assert conn.call("MGET", *keys) == [value(n)] * 4, keys


class Overwrites(Workload):
    """Reuses its keys. They are numerous and never expire, so their changes pass through sorted runs."""
    PERIOD_S = 3
    GROUPS, KEYS = 20, 300

    def write(self, conn, n):
        keys = [f"{{{self.tag}}}/{n % self.GROUPS}/{i}" for i in range(self.KEYS)]
        conn.call("MSET", *(word for key in keys for word in (key, f"{n:020}")))
        return keys

    def check(self, conn, n, keys):
        values = set(map(int, conn.call("MGET", *keys)))
        assert len(values) == 1 and min(values) >= n, (n, values)


class Rows(Workload):
    def prepare(self):
        self.call("SQL.EXEC", "DATABASE", self.database, "CREATE TABLE t(n INTEGER PRIMARY KEY, v UNIQUE)")

    def connect(self, node):
        return Sql(node, self.database, self.tenant)

    def write(self, conn, n):
        conn.call(execute("BEGIN"), execute("INSERT INTO t VALUES (?, ?)", {"type": "integer", "value": str(n)},
                                            {"type": "text", "value": value(n).decode()}))
        return conn.call(execute(f"DELETE FROM t WHERE n < {n - KEPT_S}"), execute("COMMIT"), CLOSE)

    def check(self, conn, n, _):
        rows = conn.call(execute("SELECT v FROM t WHERE n = ?", {"type": "integer", "value": str(n)}), CLOSE)
        assert [row[0]["value"] for row in rows[0]["result"]["rows"]] == [value(n).decode()], n


class Pages(Workload):
    """One process uses the SQLite extension throughout, and shares its database with Rows. Large values fill the nodes'
    lists of recent changes within the warm-up."""
    COPIES = 8

    def prepare(self):
        self.call("SQL.EXEC", "DATABASE", self.database, "CREATE TABLE pages(n INTEGER PRIMARY KEY, v)")
        self.program = Program(self.nodes, HOLDFAST_CACHE_MB=4, HOLDFAST_QUIET=1, HOLDFAST_USER=self.tenant,
                               HOLDFAST_PASSWORD=self.tenant and tenants.password_of(self.tenant))

    def connect(self, node):
        return Sqlite(self.program, uri(self.database, nodes="leader" if node in self.members else "any"))

    def write(self, conn, n):
        key = f"{{{self.tag}}}:page:{n}"
        conn.execute("BEGIN IMMEDIATE")
        conn.execute("INSERT INTO pages VALUES (?, ?)", n, value(n) * self.COPIES)
        conn.execute("INSERT INTO hf_commands(words) VALUES (json_array('SET', ?, ?, 'EX', ?))", key, n, KEPT_S)
        conn.execute("DELETE FROM pages WHERE n < ?", n - KEPT_S)
        conn.execute("COMMIT")
        return key

    def check(self, conn, n, key):
        assert conn.execute("SELECT v FROM pages WHERE n = ?", n) == [(value(n) * self.COPIES,)], n
        assert self.call("GET", key) == b"%d" % n, key


class Records(Workload):
    """A record is in the tier when it is read."""
    SETTINGS = {"remote.storage.enable": "true", "local.retention.ms": 5000, "retention.ms": KEPT_S * 1000}

    def prepare(self):
        self.nodes, self.topic = self.members, self.name.replace(" ", "-")
        create_topic(self, self.topic, self.tag, {"segment.ms": 15000, **self.SETTINGS})

    def connect(self, node):
        if self.tenant:
            return Login(node, "PLAIN").enter(self.tenant, tenants.password_of(self.tenant))
        return Kafka(node.kafka_port)

    def write(self, conn, n):
        error, offset = conn.produce(self.topic, 0, batch([value(n)]))
        need(error)
        return offset

    def check(self, conn, n, offset):
        error, end, records = conn.fetch(self.topic, 0, offset, is_committed=True, max_bytes=1)
        need(error, OUT_OF_RANGE)
        if not records and error == 0 and offset < end:
            raise ReplyError("the tier is slow")
        assert [(r[0], r[2]) for r in records[:1]] == [(offset, value(n))], (self.topic, offset, error, end)


class Transactions(Records):
    """Keeps its transactional id, because an unused one stays for a week."""
    PERIOD_S = 2
    SETTINGS = {"cleanup.policy": "compact", "delete.retention.ms": 10000, "min.cleanable.dirty.ratio": 0.1}

    def write(self, conn, n):
        p = Producer(self.random.choice(self.c.shards[0][:2]), self.topic)
        with contextlib.closing(p.kafka):
            need(p.init(10000))
            for sequence, is_commit in enumerate((False, True)):
                need(*p.add((self.topic, [0])))
                data = batch([(b"%d" % (n % (KEPT_S // 2)), value(n))], p.id, p.epoch, sequence, TRANSACTIONAL)
                error, offset = conn.produce(self.topic, 0, data, p.name)
                need(error)
                need(p.end(is_commit))
        return offset


class Groups(Records):
    """Members of both protocols join, commit and fall silent."""
    PERIOD_S = 4
    SETTINGS = {}

    def write(self, conn, n):
        group = f"{{{self.tag}}}{n}"
        if n % 2:
            error, epoch, _, _, member, _ = conn.ask(JOIN, 1, group, 10000, 10000, "", "test", [("p", b"")])
            need(error)
            need(conn.ask(SYNC, 0, group, epoch, member, [(member, b"1")])[0])
        else:
            _, error, _, member, epoch, *_ = conn.ask(CONSUMER_HEARTBEAT, 0, group, f"m{n}", 0, None, None, 10000,
                                                      [self.topic], None, [])
            need(error)
        need(conn.ask(COMMIT, 9, group, epoch, member, None, [(self.topic, [(0, n, -1, "")])])[1][0][1][0][1])
        return group

    def check(self, conn, n, group):
        _, offset, _, error = conn.ask(OFFSET_FETCH, 1, group, [(self.topic, [0])])[0][0][1][0]
        need(error)
        assert offset == n, (group, offset)

    def remove(self, conn, n):
        need(conn.ask(DELETE_GROUPS, 0, [f"{{{self.tag}}}{n}"])[1][0][1], NO_GROUP)


class Names(Workload):
    """Users, topics and databases come and go."""
    PERIOD_S = 10

    def write(self, conn, n):
        name = f"{self.tag}-{n}"
        conn.call("ACL", "SETUSER", name, "on", f">{name}", f"~{name}", "+get")
        create_topic(conn, name, name)
        conn.call("HF.PRODUCE", name, "VALUE", value(n) * 10)
        conn.call("SQL.DATABASE", "CREATE", name)
        conn.call("SQL.EXEC", "DATABASE", name, f"CREATE TABLE t AS SELECT {n} AS n")
        return name

    def check(self, conn, n, name):
        assert conn.call("HF.FETCH", name, 0, 0)[0][2][0][3] == value(n) * 10, name
        assert conn.call("SQL.QUERY", "DATABASE", name, "SELECT n FROM t")[3] == [[n]], name

    def remove(self, conn, n):
        for command in (("ACL", "DELUSER"), ("HF.TOPIC", "DELETE"), ("SQL.DATABASE", "DROP")):
            try:
                conn.call(*command, f"{self.tag}-{n}")
            except ReplyError as e:
                if not str(e).startswith(("NOTOPIC", "NODATABASE")):
                    raise


class Tenants(Workload):
    """Tenants are created, used, flushed and dropped. Each has a lock, a session and a blocked listener at its end."""
    PERIOD_S = 10
    KEYS = 150  # several buckets of a directory

    def prepare(self):
        self.listeners = {}

    def name_of(self, n):
        return f"tenant-{self.tag}-{n}"

    def enter(self, name):
        return log_in(self.random.choice([node for node in self.nodes if node.alive()]), name)

    def write(self, conn, n):
        name = self.name_of(n)
        tenants.create(conn, name, "MAX-BYTES", "1mb", "REQUEST-RATE", 1000)
        with contextlib.closing(self.enter(name)) as user:
            user.call("MSET", *(word for i in range(self.KEYS) for word in (i, n)))
            user.call("SQL.EXEC", f"CREATE TABLE t AS SELECT {n} AS n")
            create_topic(user, "events", name, Records.SETTINGS)
            user.call("HF.PRODUCE", "events", "VALUE", value(n) * 10)
            user.call("HF.GROUP", "COMMIT", "group", "events", 0, 1)
            user.call("FLUSHALL")
            user.call("EVAL", f"redis.call('SET', 'key', {n}, 'EX', {DAY_S})", 0)
            user.call("HF.LOCK", "lock", "LEASE", user.call("HF.LEASE", "GRANT", DAY_S * 1000))
            user.call("HF.ONCE", user.call("HF.SESSION", "OPEN", DAY_S * 1000), 1, "INCR", "once")
        listener = self.listeners[n] = self.enter(name)
        listen(listener, "key")
        return name

    def check(self, conn, n, name):
        assert conn.call("HF.TENANT", "INFO", name), name
        with contextlib.closing(self.enter(name)) as user:
            assert sorted(user.call("KEYS", "*")) == [b"key", b"lock", b"once"], name
            assert user.call("MGET", "key", "once") == [b"%d" % n, b"1"], name
            assert user.call("SQL.QUERY", "SELECT n FROM t")[3] == [[n]], name
            assert user.call("HF.FETCH", "events", 0, 0)[0][2][0][3] == value(n) * 10, name
            assert user.call("HF.GROUP", "OFFSET", "group", "events", 0) == 1, name

    def remove(self, conn, n):
        conn.call("HF.TENANT", "DROP", self.name_of(n))
        if n in self.listeners:
            self.listeners.pop(n).close()


class Deserters(Workload):
    """Clients disconnect without releasing what they hold."""
    PERIOD_S = 2

    def write(self, conn, n):
        key, node = f"{{{self.tag}}}:left:{n}", self.random.choice(self.members[:2])
        leader = next((m for m in self.members[:2] if m.info()["raft_state"] == "leader"), node)
        with contextlib.closing(Conn(leader.cluster_port)) as redis:
            listen(redis, key)
            with contextlib.closing(Kafka(node.kafka_port)) as kafka, contextlib.closing(Sql(node, self.tag)) as sql:
                session = Session(kafka, {(self.tag, 0): 0})
                session.fetch()
                session.send(wait_ms=60000)
                sql.call({"type": "store_sql", "sql_id": 1, "sql": "SELECT 1"}, execute("SELECT 1"))
        conn.call("HF.LOCK", key + ":lock", "LEASE", conn.call("HF.LEASE", "GRANT", 10000))
        conn.call("HF.ONCE", conn.call("HF.SESSION", "OPEN", 10000), 1, "SET", key, n, "EX", KEPT_S)
        return key

    def check(self, conn, n, key):
        assert conn.call("GET", key) == b"%d" % n, key


WORKLOADS = (Keys, Overwrites, Rows, Pages, Records, Transactions, Groups, Names, Tenants, Deserters)
TENANT_WORKLOADS = (Keys, Rows, Pages, Records)
