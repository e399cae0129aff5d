"""A tenant's data of each kind, in the shapes that make a request expensive. See test_amplification_work.py."""
import contextlib
import dataclasses
import functools
import hashlib
import json

from harness import Conn, ReplyError
from isolation_residents import API_KEYS
from kafka_clients import TRANSACTIONAL
from kafka_wire import LAYOUTS, batch
from replies import checked_pipeline
from tenants import fields_of

HOUR = 3600000
TENANT, PASSWORD = "large", "password"
RECORD_BYTES_MAX = 1000000
LONG_ELEMENTS = 2  # of a key, beside as many short ones


@dataclasses.dataclass(frozen=True)
class Shape:
    """The sizes of the data and of the request."""
    elements: int = 4  # of the main key, or the number of keys, partitions, leases and so on
    element_bytes: int = 0  # if not 0, some elements are this long, and differ only at their end
    name_bytes: int = 0  # of the main key, and of the group and the consumer of a stream
    word_bytes: int = 0  # of the elements and values in a request
    pattern_bytes: int = 0
    arguments: int = 1  # wherever the grammar allows several
    is_repeated: bool = False  # these arguments are all the same
    small_keys: int = 0  # beside the main key
    commands: int = 1  # in a transaction, script or statement

    def data(self):
        """Shapes that have the same result can use the same data."""
        return self.elements, self.element_bytes, self.name_bytes, self.small_keys

    def name(self, text):
        return text.rjust(self.name_bytes, "_")

    def value(self, i):
        return str(i).rjust(self.element_bytes if i < LONG_ELEMENTS else 0, "0")

    def members(self):
        """The one that requests name first is the last, and the long ones have a short twin."""
        short = map(str, range(self.elements - 1, -1, -1))
        return [*(self.value(i) for i in range(LONG_ELEMENTS) if self.element_bytes), *short]


# A cost that is the product of two sizes has 16 times the instructions for 4 times the scale.
SHAPES = {
    "many elements": lambda n: Shape(elements=n, commands=8),
    "many arguments": lambda n: Shape(elements=n, arguments=n // 2),
    "repeated arguments": lambda n: Shape(elements=n, arguments=n // 32, is_repeated=True),
    "many commands": lambda n: Shape(commands=n // 4),
    "long elements": lambda n: Shape(element_bytes=512 * n, commands=4),
    "long elements, repeated arguments": lambda n: Shape(element_bytes=128 * n, arguments=n // 32, is_repeated=True),
    "long elements and arguments": lambda n: Shape(element_bytes=128 * n, word_bytes=128 * n),
    "long names": lambda n: Shape(elements=n // 8, name_bytes=32 * n, word_bytes=32 * n, arguments=n // 16),
    "long patterns": lambda n: Shape(element_bytes=n, pattern_bytes=n // 4),
    "long patterns, many elements": lambda n: Shape(elements=n // 4, pattern_bytes=n // 4),
}


class Batch(bytes):
    def __new__(cls, n_records):
        self = super().__new__(cls, batch([b"v"] * n_records))
        self.n_values = n_records
        return self


def size_of(value):
    """(the number of its single values, their bytes)"""
    if isinstance(value, Batch):
        return value.n_values, len(value)
    if isinstance(value, (list, tuple, dict)):
        sizes = [size_of(part) for part in ([*value, *value.values()] if isinstance(value, dict) else value)]
        return 1 + sum(size[0] for size in sizes), sum(size[1] for size in sizes)
    return 1, len(value) if isinstance(value, (str, bytes)) else 0


def create_tenant(admin, *limits):
    admin.call("HF.TENANT", "CREATE", TENANT, PASSWORD, "MAX-LEASES", 10000, "MAX-SESSIONS", 10000,
               "MAX-PARTITIONS", 100000, "MAX-GROUPS", 100000, *limits)


class Tenant(contextlib.ExitStack):
    """The tenant with new data of one kind. `node` has the methods redis, kafka and http, which open connections."""

    def __init__(self, node, kind, shape):
        super().__init__()
        self.node, self.ids = node, {}
        with contextlib.closing(node.redis()) as admin:  # a new tenant would spend longer on its password
            row, realm = checked_pipeline(admin, [("HF.TENANT", "INFO", TENANT), ("HF.TENANT", "STAGE", TENANT)])
            admin.call("HF.TENANT", "USE", TENANT, "REALM", realm)
            receipt = admin.call("HF.TENANT", "COMPLETE")
        with contextlib.closing(node.redis()) as admin:
            admin.call("HF.TENANT", "SWITCH", TENANT, fields_of(row)["realm"], realm, receipt)
        self.conn = self.keep(self.redis())
        KINDS[kind](self, shape)

    def refill(self, kind, shape):
        """For a tenant that has only keys."""
        self.conn.call("FLUSHALL")
        KINDS[kind](self, shape)

    def keep(self, conn):
        return self.enter_context(contextlib.closing(conn))

    def redis(self):
        conn = self.node.redis()
        conn.call("HELLO", 3, "AUTH", TENANT, PASSWORD)
        return conn

    def kafka(self):
        conn = self.node.kafka()
        conn.ask(API_KEYS["SaslHandshake"], 1, "PLAIN")
        assert conn.ask(API_KEYS["SaslAuthenticate"], 2, f"\0{TENANT}\0{PASSWORD}")[0] == 0
        return conn

    def run(self, commands, conn=None):
        """Returns the replies, and skips messages."""
        conn, commands, replies = conn or self.conn, list(commands), []
        for first in range(0, len(commands), 500):
            conn.raw(b"".join(Conn.encode(*words) for words in (*commands[first:first + 500], ("ECHO", "the end"))))
            replies += iter(conn.read, b"the end")
        errors = [reply for reply in replies if isinstance(reply, ReplyError)]
        assert not errors, errors[0]
        return replies


# ---- keys

def flat(rows):
    return [word for row in rows for word in row]


def entries(key, shape):
    return [("XADD", key, f"{i + 1}-1", "f", shape.value(i)) for i in range(shape.elements)]


def stream(key, shape):
    """Half of the entries are pending."""
    group = shape.name("g")
    return [*entries(key, shape), ("XGROUP", "CREATE", key, group, 0),
            ("XREADGROUP", "GROUP", group, shape.name("c"), "COUNT", shape.elements // 2 + 1, "STREAMS", key, ">")]


def stream_with_consumers(key, shape):
    group = shape.name("g")
    return [*entries(key, shape), ("XGROUP", "CREATE", key, group, 0),
            *(("XREADGROUP", "GROUP", group, shape.value(i), "COUNT", 1, "STREAMS", key, ">")
              for i in range(shape.elements // 2))]


def stream_with_groups(key, shape):
    return [*stream(key, dataclasses.replace(shape, elements=shape.elements // 32 + 2)),
            *(("XGROUP", "CREATE", key, shape.value(i), "$") for i in range(shape.elements // 4))]


def stream_with_producers(key, shape):
    return [*stream(key, Shape(name_bytes=shape.name_bytes)), ("XCFGSET", key, "IDMP-MAXSIZE", 10000),
            *(("XADD", key, "IDMP", shape.value(i % 2 * i), i, "*", "f", 1) for i in range(shape.elements // 2))]


def hash_of(key, shape):
    return [("HSET", key, *flat((member, shape.value(int(member[-9:]))) for member in shape.members()))]


# The commands that create a key.
TYPES = {
    "absent": lambda key, shape: [],
    "string": lambda key, shape: [("SET", key, "1".rjust(max(shape.element_bytes, shape.elements), "0"))],
    "number": lambda key, shape: [("SET", key, 1)],
    "hash": hash_of,
    "expiring hash": lambda key, shape: [
        *hash_of(key, shape), ("HPEXPIRE", key, HOUR, "FIELDS", len(shape.members()), *shape.members())],
    "list": lambda key, shape: [("RPUSH", key, *shape.members())],
    "list of two values": lambda key, shape: [("RPUSH", key, *(i % 2 for i in range(shape.elements)))],
    "set": lambda key, shape: [("SADD", key, *shape.members())],
    "zset": lambda key, shape: [("ZADD", key, *flat(enumerate(shape.members())))],
    "zset with one score": lambda key, shape: [("ZADD", key, *flat((0, member) for member in shape.members()))],
    "geo": lambda key, shape: [("GEOADD", key, *flat((i / 1e4, 0, m) for i, m in enumerate(shape.members())))],
    "hyperloglog": lambda key, shape: [("PFADD", key, *range(shape.elements * 2))],
    "stream": stream,
    "stream with consumers": stream_with_consumers,
    "stream with groups": stream_with_groups,
    "stream with producers": stream_with_producers,
}


def fill_type(commands_of, t, shape):
    t.run(commands_of(shape.name("k"), shape))
    t.run(words for i in range(shape.small_keys) for words in commands_of(f"k{i + 1}", Shape(elements=1)))


def fill_keys(t, shape):
    t.run([("MSET", *flat((f"k{member}", 1) for member in shape.members()), shape.name("k"), 1)])


# ---- coordination, scripts and messages

def fill_leases(t, shape):
    """The first lease has all keys."""
    fill_keys(t, shape)
    lease, *_ = t.run([("HF.LEASE", "GRANT", HOUR)] * shape.elements)
    _, token = t.run([("HF.LEASE", "ATTACH", lease, *(f"k{member}" for member in shape.members())),
                      ("HF.LOCK", shape.name("lock"), "LEASE", lease)])
    t.ids.update({"<lease>": lease, "<token>": token})


def fill_timers(t, shape):
    """Their names and commands are cut to the limits."""
    t.run(("HF.TIMER", "SET", name[-1024:], "IN", HOUR, "SET", "k", shape.value(i)[-60000:])
          for i, name in enumerate((shape.name("k"), *(f"k{member}" for member in shape.members()))))


def fill_sessions(t, shape):
    """The first session has many results."""
    session, *_ = t.run([("HF.SESSION", "OPEN", HOUR)] * (shape.elements // 4))
    t.run(("HF.ONCE", session, i + 2, "GETSET", "k", shape.value(i)) for i in range(min(shape.elements // 4, 1000)))
    t.ids["<session>"] = session


def library(name, body=""):
    return (f"#!lua name=lib{name}\nredis.register_function{{function_name='f{name}', flags={{'no-writes'}}, "
            f"callback=function() return 1 end}} local text = '{body}'")


def fill_scripts(t, shape):
    scripts = [f"local text = '{shape.value(i)}' return 1" for i in range(shape.elements // 8 + 1)]
    t.run(("SCRIPT", "LOAD", script) for script in scripts)
    t.run(("FUNCTION", "LOAD", library(i, shape.value(i))) for i in range(shape.elements // 8 + 1))
    t.ids.update({"<sha>": hashlib.sha1(scripts[0].encode()).hexdigest(),
                  "<functions>": t.conn.call("FUNCTION", "DUMP")})


def fill_subscribers(t, shape):
    """No pattern matches a channel of the requests."""
    names = shape.members()
    t.run([("SUBSCRIBE", *names), ("SSUBSCRIBE", *names), ("PSUBSCRIBE", *(f"*{name}x" for name in names))],
          t.keep(t.redis()))


def fill_watchers(t, shape):
    """A client listens for changes of other keys. It has no patterns, which have a limit of their own (R870)."""
    fill_keys(t, shape)
    prefixes = [f"k{i}x" for i in range(shape.elements // 8 + 1)]
    t.run([("CONFIG", "SET", "notify-keyspace-events", "KEA")])
    t.run([("SUBSCRIBE", *(f"__keyspace@0__:{prefix}" for prefix in prefixes)),
           ("CLIENT", "TRACKING", "ON", "BCAST", *flat(("PREFIX", prefix) for prefix in prefixes)),
           *(("HF.WATCH", prefix, "PREFIX") for prefix in prefixes)], t.keep(t.redis()))


def fill_tables(t, shape):
    t.run([*(("SQL.EXEC", f"CREATE TABLE t{i}(v)") for i in range(shape.elements // 32 + 1)),
           ("SQL.EXEC", "INSERT INTO t0 SELECT value FROM json_each(?)", json.dumps(shape.members()))])
    t.ids["<version>"] = t.conn.call("SQL.PAGES", "BEGIN", "default")[0]


# ---- topics

def ask(conn, api, version, *fields):
    return conn.ask(API_KEYS[api], version, *fields)


def join(conn, member=""):
    conn.send(API_KEYS["JoinGroup"], 3, LAYOUTS[API_KEYS["JoinGroup"], 3][1],
              ("classic", HOUR // 2, HOUR // 2, member, "consumer", [("range", b"")]))


def joined(conn):
    error, generation, _, _, member, members = conn.receive(LAYOUTS[API_KEYS["JoinGroup"], 3][2])[1:]
    assert error == 0, error
    return generation, member, [each[0] for each in members]


def fill_broker(much, t, shape):
    """One of everything, and much of one thing. The groups and the transaction use all partitions of all topics."""
    n = {much: shape.elements // {"members": 32, "partitions": 1, "producers": 8, "records": 1}.get(much, 4) + 1}
    topics, partitions = [f"t{i}" for i in range(n.get("topics", 1))], list(range(n.get("partitions", 1)))
    t.run(("HF.TOPIC", "CREATE", topic, "PARTITIONS", len(partitions)) for topic in topics)
    t.run(("HF.PRODUCE", "t0", "PARTITION", 0, "VALUE", shape.value(i)[-RECORD_BYTES_MAX:])
          for i in range(n.get("records", 1)))
    t.run(("HF.GROUP", "COMMIT", f"g{i}", "t0", 0, 0) for i in range(n.get("groups", 1)))
    k = t.keep(t.kafka())
    ask(k, "OffsetCommit", 5, "g0", -1, "", [(topic, [(p, 0, "") for p in partitions]) for topic in topics])
    for i in reversed(range(n.get("members", 1))):
        _, error, _, _, epoch, *_ = ask(k, "ConsumerGroupHeartbeat", 0, "modern", f"m{i}", 0, None, None, HOUR, topics,
                                        None, [])
        assert error == 0, error
    join(k)
    generation, member, members = joined(k)
    if others := [t.keep(t.kafka()) for _ in range(1, n.get("members", 1))]:
        for other in others:
            join(other)
        while len(ask(k, "DescribeGroups", 0, ["classic"])[0][0][5]) <= len(others):
            pass
        join(k, member)
        generation, member, members = joined(k)
    assert ask(k, "SyncGroup", 2, "classic", generation, member, [(each, b"") for each in members])[1] == 0
    for i in reversed(range(n.get("producers", 1))):
        producer = ask(k, "InitProducerId", 1, f"x{i}", 900000)[2]
        ask(k, "AddPartitionsToTxn", 3, f"x{i}", producer, 0, [(topic, partitions) for topic in topics])
        assert k.produce("t0", 0, batch([b""], producer, 0, 0, TRANSACTIONAL), f"x{i}")[0] == 0
    ask(k, "AddOffsetsToTxn", 3, "x0", producer, 0, "g0")
    t.ids.update({"<producer>": producer, "<generation>": generation, "<classic member>": member, "<epoch>": epoch,
                  "<topic id>": ask(k, "Metadata", 12, [(bytes(16), "t0")], False, False)[4][0][2]})


BROKER_KINDS = ("partitions", "topics", "groups", "members", "producers", "records")
KINDS = {**{name: functools.partial(fill_type, commands_of) for name, commands_of in TYPES.items()},
         **{name: functools.partial(fill_broker, name) for name in BROKER_KINDS},
         "keys": fill_keys, "leases": fill_leases, "sessions": fill_sessions, "scripts": fill_scripts,
         "subscribers": fill_subscribers, "watchers": fill_watchers, "tables": fill_tables, "timers": fill_timers}
