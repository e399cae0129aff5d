"""The requests of a tenant as templates, which can be sent in any size. See test_amplification_work.py.

A word in angle brackets stands for a value of PLACES. A list in a template is repeated as often as the shape says."""
import dataclasses
import itertools
import random
import re
import shlex
import struct

from commands_dump import packed, seal
from growing_data import BROKER_KINDS, HOUR, PASSWORD, TENANT, Batch, library
from kafka_clients import TOPIC, TRANSACTIONAL
from kafka_wire import batch
from large_requests import FUTURE_MS

DRAWS = 60


def word(shape, i):
    """Only an argument that is not repeated is long."""
    return str(i or 0).rjust(shape.word_bytes if i is None or shape.arguments == 1 else 0, "0")


def pattern(shape, _):
    """It fails at its end, after each byte of an element."""
    return "*" if shape.pattern_bytes == 0 else "*" + "[0-9]".rjust(shape.pattern_bytes, "0") + "x"


def packed_dump(shape, _):
    """A list whose elements take a hundredth of their size. The bytes 1, 1 are an element of a listpack."""
    n = 64 * shape.elements
    return seal(b"\x12\1\2" + packed(struct.pack("<IH", 2 * n + 7, 65535) + b"\1" * (2 * n) + b"\xff"), 10)


# The argument is the number of the repetition, or None outside lists.
PLACES = {
    "<key>": lambda shape, i: f"k{i}" if i else shape.name("k"),
    "<target>": lambda shape, i: f"target{i}" if i else shape.name("target"),
    "<lock>": lambda shape, i: shape.name("lock"),
    "<group>": lambda shape, i: shape.name("g"),
    "<consumer>": lambda shape, i: shape.name("c"),
    "<word>": word,
    "<new>": lambda shape, i: word(shape, i) + "x",
    "<pattern>": pattern,
    "<class>": lambda shape, i: "*[" + "x" * shape.pattern_bytes + "y]",
    "<by>": lambda shape, i: "k*" + "x" * shape.pattern_bytes,
    "<lex>": lambda shape, i: "[" + word(shape, i),
    "<id>": lambda shape, i: f"{(i or 0) + 1}-1",
    "<i>": lambda shape, i: i or 0,
    "<n>": lambda shape, i: shape.elements,
    "<-n>": lambda shape, i: -shape.arguments if shape.is_repeated else -shape.elements,
    "<2n>": lambda shape, i: 2 * shape.elements,
    "<half>": lambda shape, i: shape.elements // 2,
    "<far>": lambda shape, i: 256 * shape.elements + 4000 * shape.element_bytes,
    "<count>": lambda shape, i: shape.arguments,
    "<count+2>": lambda shape, i: shape.arguments + 2,
    "<topic>": lambda shape, i: f"t{i or 0}",
    "<new topic>": lambda shape, i: f"new{i or 0}",
    "<topic group>": lambda shape, i: f"g{i or 0}",
    "<member>": lambda shape, i: f"m{i or 0}",
    "<transaction>": lambda shape, i: f"x{i or 0}",
    "<regex>": lambda shape, i: "t.*" if shape.pattern_bytes == 0 else "(t|.)" * (shape.pattern_bytes // 8),
    "<library>": lambda shape, i: library(0, word(shape, i)),
    "<source>": lambda shape, i: "local n = 0 " + "n = n + 1 " * shape.elements,
    "<packed dump>": packed_dump,
    "<batch>": lambda shape, i: Batch(shape.elements if shape.arguments == 1 else 1),
}


@dataclasses.dataclass(frozen=True)
class Template:
    protocol: str  # redis, kafka, or the port of an HTTP route
    name: str
    kind: str  # of its data
    parts: tuple  # its commands; the version and the fields of a Kafka request; the body of an HTTP request

    def __str__(self):
        return f"{self.name} {str(self.parts)[1:-1].replace(chr(39), '').replace(', ', ' ')[:200]} on {self.kind}"

    def has(self, *places):
        return any(place in str(self.parts) for place in places)

    def sized(self, shape):
        """The shape with the keys that its arguments name."""
        has_keys = any("<key>" in part for words in self.parts if isinstance(words, tuple)
                       for part in words if isinstance(part, list))
        return dataclasses.replace(shape, small_keys=(shape.arguments - 1) * (has_keys and not shape.is_repeated))

    def can_nest(self):
        return self.protocol == "redis" and len(self.parts) == 1

    def fits(self, shape):
        """Whether the shape can make a difference."""
        if shape.pattern_bytes:
            return self.has("<pattern>", "<class>", "<by>", "<regex>")
        if shape.name_bytes:
            return self.has("<key>", "<word>", "<new>", "<lock>") and self.kind not in BROKER_KINDS
        if shape.element_bytes and self.kind in ("absent", "number", "hyperloglog", *BROKER_KINDS[:-1]):
            return False
        if shape.element_bytes and self.kind == "watchers" and not self.has("<key>", "<word>", "<new>"):
            return False
        if shape.word_bytes:
            return self.has("<word>", "<new>", "<lex>", "<library>")
        return shape.arguments == 1 or has_list(self.parts) or self.has("<-n>")


def has_list(part):
    values = part.values() if isinstance(part, dict) else part if isinstance(part, tuple) else ()
    return isinstance(part, list) or any(map(has_list, values))


def filled(part, tenant, shape, i=None):
    if isinstance(part, list):
        return [filled(each, tenant, shape, 0 if shape.is_repeated else k)
                for k in range(shape.arguments) for each in part]
    if isinstance(part, tuple):
        return tuple(filled(each, tenant, shape, i) for each in part)
    if isinstance(part, dict):
        return {name: filled(each, tenant, shape, i) for name, each in part.items()}
    if part == "<dump>":
        return tenant.conn.call("DUMP", shape.name("k"))
    if part == "<transactional batch>":
        return batch([b"v"], tenant.ids["<producer>"], 0, 1, TRANSACTIONAL)
    return PLACES[part](shape, i) if part in PLACES else tenant.ids.get(part, part)


def commands_of(template, tenant, shape):
    return [[word for part in command for word in (part if isinstance(part, list) else [part])]
            for command in filled(template.parts, tenant, shape)]


# ---- commands from the grammar

STREAMS = ("stream", "stream with consumers", "stream with groups", "stream with producers")
COLLECTIONS = ("string", "hash", "expiring hash", "list", "set", "zset", *STREAMS[1:])
# The kinds of data, by the name of a command, its first word or its group in COMMAND DOCS. The first is the usual one.
KINDS = {
    "generic": ("string", "expiring hash", "stream with groups"), "string": ("string", "number", "absent"),
    "bitmap": ("string", "absent"), "hash": ("hash", "expiring hash"), "list": ("list",), "set": ("set",),
    "lrem": ("list", "list of two values"),
    "sorted-set": ("zset", "zset with one score"), "geo": ("geo",), "hyperloglog": ("hyperloglog",), "stream": STREAMS,
    "pubsub": ("subscribers",), "scripting": ("scripts",),
    "connection": ("watchers",), "server": ("watchers",),
    "info": ("watchers", "topics"), "transactions": ("keys",), "holdfast": ("keys",),
    "cluster": ("keys",), "hf.lease": ("leases",), "hf.lock": ("leases",), "hf.unlock": ("leases",),
    "hf.fenced": ("leases",), "hf.session": ("sessions",), "hf.once": ("sessions",), "hf.getv": ("string",),
    "hf.cas": ("string",), "hf.timer": ("timers",), "hf.watch": ("watchers",), "mset": ("string", "watchers"),
    **dict.fromkeys(("memory", "object", "dump", "restore", "copy", "rename", "move"), COLLECTIONS),
    "del": (*COLLECTIONS, "leases", "watchers"),
    **dict.fromkeys(("sql.exec", "sql.query", "sql.pages"), ("tables",)),
    **dict.fromkeys(("sort", "sort_ro"), ("list", "set", "zset")),
    **dict.fromkeys(("keys", "scan", "randomkey", "dbsize", "flushdb", "flushall", "swapdb"),
                    ("keys", "leases", "watchers", "hash")),
    **dict.fromkeys(("zunion", "zinter", "zdiff", "zintercard", "zunionstore", "zinterstore", "zdiffstore"),
                    ("zset", "set")),
}
# By the name of an argument. Others are numbers, or elements if they are strings.
NUMBERS = ("<n>", "<half>", "<-n>", 0, 1)
VALUES = {
    **dict.fromkeys(("destination", "destkey", "dst", "newkey"), ["<target>"]),
    **dict.fromkeys(("numkeys", "numfields", "numids"), ["<count>"]),
    **dict.fromkeys(("pattern", "library-name-pattern", "parameter"), ["<pattern>", "<class>"]),
    **dict.fromkeys(("start", "min"), [0, "-", "-inf", "<lex>"]),
    **dict.fromkeys(("stop", "end", "max"), [-1, "+", "+inf", "<half>"]),
    **dict.fromkeys(("seconds", "milliseconds", "ttl-ms", "radius", "width", "height"), [500000]),
    **dict.fromkeys(("longitude", "latitude", "cursor", "min-idle-time", "weight"), [0]),
    **dict.fromkeys(("increment", "decrement", "db", "destination-db", "index2", "bit"), [1]),
    **dict.fromkeys(("last-id", "lastid"), [f"{FUTURE_MS}-0"]),
    **dict.fromkeys(("member", "field", "element"), ["<word>", "<new>"]),
    "unix-time-seconds": [FUTURE_MS // 1000], "unix-time-milliseconds": [FUTURE_MS, 1], "timeout": [0.001],
    "offset": [0, "<half>", "<far>"], "encoding": ["u8"], "id": ["<id>", 0, ">"], "threshold": [0, f"{FUTURE_MS}-0"],
    "value": ["<word>", 1], "group": ["<group>"], "consumer": ["<consumer>", "<word>"], "type": ["string"],
    "index1": [0], "lease": ["<lease>"], "session": ["<session>"], "lock": ["<lock>", "<target>"], "token": ["<token>"],
    "sha1": ["<sha>"], "function": ["f0"], "library-name": ["lib0"], "function-code": ["<library>"],
    "topic": ["<topic>", "<new topic>"], "partition": ["<i>"], "database": ["default"], "score": ["<i>"],
    "section": ["everything"], "command-name": ["get"], "category": ["read"], "protover": [3],
    "master-name": ["mymaster"],
}
VALUES_IN = {"topic": {"group": ["<topic group>", "modern"], "name": ["retention.ms"], "value": [HOUR, "<word>"],
                       "setting": ["retention.ms"], "offset": [0, 1], "milliseconds": [0]},
             "xgroup|create": {"group": ["<new>"]}, "lrem": {"count": [0, "<-n>"], "element": ["<word>"]},
             "sort": {"pattern": ["<by>", "#"]}, "sort_ro": {"pattern": ["<by>", "#"]}}


def draw(rng, argument, values):
    kind, name, flags = argument[b"type"], argument[b"name"].decode(), argument.get(b"flags", ())
    token = [argument[b"token"].decode()] if b"token" in argument else []
    if "optional" in flags and (rng.random() < 0.5 or token == ["BLOCK"]):
        return []
    if kind in (b"block", b"oneof"):
        children = argument[b"arguments"]
        words = [word for child in (children if kind == b"block" else [rng.choice(children)])
                 for word in draw(rng, child, values)]
    else:
        usual = {b"key": ["<key>"], b"string": ["<word>"], b"pattern": ["<pattern>"]}.get(kind, NUMBERS)
        words = [] if kind == b"pure-token" else [rng.choice(values.get(name, usual))]
    if "multiple" not in flags:
        return token + words
    return [token + words] if "multiple_token" in flags else [*token, words]


def broker_kinds_of(name):
    words = {"groups": "group|offset(?!s$|for)|deletet|c.delete", "members": "group|heartbeat|offset(commit|delete)",
             "producers": "produce|txn|transaction|^fetch",
             "records": "produce$|^(hf.)?fetch|listoffsets|records|topic"}
    return [kind for kind in BROKER_KINDS if re.search(words.get(kind, ""), name.lower())]


def kinds_of(name, group):
    if group == "topic":
        return broker_kinds_of(name)
    return next(KINDS[key] for key in (name, name.split("|")[0], group) if key in KINDS)


def drawn(name, group, arguments, seed):
    """Candidates, of which many are invalid."""
    rng, values = random.Random(f"{seed} {name}"), {**VALUES, **VALUES_IN.get(group, {}), **VALUES_IN.get(name, {})}
    commands = [(*name.split("|"), *(word for each in arguments for word in draw(rng, each, values)))
                for _ in range(DRAWS)]
    return list({str(command): (command,) for command in commands}.values())


# ---- commands whose arguments have a structure that the grammar does not describe

LUA = [
    "local t = {} for i = 1, n do t[2^52 + i * (2^32 - 1)] = true end",
    "local t = {} for i = 1, n do t[i] = i end for i = 1, n do t[next(t)] = nil end",
    "local t = {} for i = 1, n do table.insert(t, 1, i) end for i = 1, n do table.remove(t, 1) end",
    "local t = {} for i = 1, n do t[i] = -i end table.sort(t) table.concat(t) table.maxn(t)",
    "local s = '' for i = 1, n do s = s .. 'some text' end",
    "local t, pad = {}, string.rep('0', n) for i = 1, n / 4 do t[pad .. i] = i end",
    "local a, b = string.rep('a', 16 * n), string.rep('a', 16 * n) .. 'b' for i = 1, n / 8 do local c = a < b end",
    "local s = string.rep('0', 16 * n) for i = 1, n / 32 do tonumber(s) s:upper() s:reverse() redis.sha1hex(s) end",
    "local s = string.rep('a', n / 4) s:find('a*b') s:find(s:sub(n / 8) .. 'b', 1, true) s:gsub('a', s)",
    "local t = {} for i = 1, n do t[i] = {i} end cjson.decode(cjson.encode(t)) cmsgpack.unpack(cmsgpack.pack(t))",
    "local t = {} for i = 1, n do t[i] = {} end for i = 1, n / 64 do collectgarbage() end",
    "local t = {} for i = 1, n / 4 do t[i] = i end for i = 1, n / 4 do select('#', unpack(t)) end",
    "for i = 1, n do pcall(error, i) redis.pcall('GET') string.format('%g', i) end",
]
# "names: arguments", with further commands after " ; ".
WRITTEN = "\n".join(f'eval eval_ro: "local n = tonumber(ARGV[1]) {text}" 0 <n>' for text in LUA) + f"""
eval eval_ro: "return #ARGV" <count> [ <key> ] [ <word> ]
eval eval_ro: <source> 0
script|load: <source>
script|debug: NO
function|restore: <functions> REPLACE
restore: <target> 0 <dump>
restore: <target> 1 '<packed dump>' ABSTTL
hf.mrestore: REPLACE [ <target> 0 <dump> ]
hf.mrestore: KEEP [ <target> 1 '<packed dump>' ]
hello: 3 AUTH {TENANT} {PASSWORD} SETNAME name
auth: {TENANT} {PASSWORD}
config|set: [ notify-keyspace-events KEA ]
client|reply: ON
client|caching: < CLIENT TRACKING ON OPTIN ; CLIENT CACHING YES
client|tracking: ON BCAST PREFIX <new>
client|tracking: ON BCAST [ PREFIX <new> ]
client|tracking: ON ; MGET [ <key> ] ; DEL [ <key> ]
subscribe unsubscribe: < SUBSCRIBE [ <new> ] ; UNSUBSCRIBE [ <new> ]
psubscribe punsubscribe: < PSUBSCRIBE [ <new> ] ; PUNSUBSCRIBE [ <new> ]
ssubscribe sunsubscribe: < SSUBSCRIBE [ <new> ] ; SUNSUBSCRIBE [ <new> ]
command|getkeys command|getkeysandflags: MSET [ <key> 1 ]
multi watch exec hf.atomic: < WATCH [ <key> ] ; MULTI ; HF.ATOMIC ; DEL [ <key> ] ; EXEC
discard unwatch: < WATCH [ <key> ] ; UNWATCH ; MULTI ; DEL [ <key> ] ; DISCARD
himport|prepare himport|discard: < HIMPORT PREPARE f [ <new> ] ; HIMPORT DISCARD f
himport|set: < HIMPORT PREPARE f [ <new> ] ; HIMPORT SET <key> f [ 1 ]
hf.txn: ATOMIC IF <count> [ VALUE <key> != <word> ] THEN <count> [ 3 APPEND <key> 1 ]
hf.read: session MGET [ <key> ]
hf.wait: 1
config|get: maxmemory
config|get: [ <pattern> ]
command|list: FILTERBY ACLCAT read
command|list: FILTERBY PATTERN <class>
hf.watch: <key> PREFIX LIST
hf.watch: <key> PREFIX FROM 1
hf.once: <session> 1 MSET [ <key> 1 ]
hf.once: <session> 2000 ACK 2000 SET <key> 1
hf.fenced: <lock> <token> MSET [ <key> 1 ]
hf.timer|set: <key> IN 500000 MSET [ <key> 1 ]
hf.topic|replace: <topic> APPLY ""
hf.topic|restore: < HF.TOPIC CREATE new ; HF.TOPIC RESTORE new 0 0 <batch>
wait: 0 1
waitaof: 0 0 1
sql.exec: "INSERT INTO t0 SELECT v FROM t0"
sql.exec: "DELETE FROM t0 RETURNING v"
sql.exec: "INSERT INTO hf_commands(words) SELECT json_array('SADD', 's', v) FROM t0"
sql.query: "SELECT v, ? FROM t0" <word>
sql.pages|read: < SQL.PAGES BEGIN default ; SQL.PAGES READ default <version> [ 1 1 ]
sql.pages|begin: default <version>
sql.pages|check: default SET k v
sql.pages|lock: default <version> 1000
"""
# These are never refused. Later entries delete their keys, a few hundred at a time.
DELETING_LATER = {"flushall", "flushdb", "hf.lease|revoke"}
# These change the data, but leave it fit for the next case.
KEEPING = {"hf.produce", "hf.group|commit", "hf.group|reset", "OffsetCommit", "TxnOffsetCommit", "AddOffsetsToTxn",
           "AddPartitionsToTxn", "SyncGroup", "AlterConfigs", "IncrementalAlterConfigs"}
# Why a command has no case.
EXEMPT = {
    **dict.fromkeys(("script|kill", "function|kill", "object|freq"), "it always fails at once"),
    "sql.run": "it is SQL.EXEC with the binary form of a request, which the routes of the SQL port send",
    **dict.fromkeys(("sql.pages|write", "sql.pages|commit"), "it handles only the pages that it contains"),
}
# Templates whose work on the loop thread counts no steps, and the limit that bounds it instead.
BOUNDED = {
    r"^hf.watch .* FROM ": "watch-history",
    r"^(config.get|command.list) .*<(pattern|class)>": "INQUIRY_WORDS_MAX and INQUIRY_BYTES_MAX",
    r"^swapdb .* on watchers": "client-output-buffer-limit, because it sends a message for each watch",
    r"^client.tracking .*\[PREFIX": "HF_TRACKING_PREFIXES_MAX, which are compared with each other",
}


def parsed(text):
    """Yields the commands."""
    for line in text.split(" ; "):
        levels = [[]]
        for part in shlex.split(line):
            if part == "[":
                levels.append([])
            else:
                part = levels.pop() if part == "]" else part
                levels[-1].append(part)
        yield tuple(levels[0])


def written():
    """{name: the parts of its templates}. After "<" come whole commands."""
    found = {}
    for names, rest in (line.split(": ", 1) for line in WRITTEN.splitlines()):
        for name in names.split():
            text = rest[2:] if rest.startswith("< ") else f"{name.replace('|', ' ')} {rest}"
            found.setdefault(name, []).append(tuple(parsed(text)))
    return found


# ---- Kafka

def each_list(part):
    """Yields the request once for each of its lists, with the other lists as single elements."""
    def count(part):
        return isinstance(part, list) + sum(map(count, part)) if isinstance(part, (list, tuple)) else 0

    def only(part, chosen, numbers):
        if not isinstance(part, (list, tuple)):
            return part
        is_chosen = isinstance(part, list) and next(numbers) == chosen
        return (list if is_chosen else tuple)(only(each, chosen, numbers) for each in part)
    return [only(part, chosen, itertools.count()) for chosen in range(max(1, count(part)))]


def partitions(*fields):
    return [("<topic>", [("<i>", *fields)])]


NUMBERED = [("<topic>", ["<i>"])]
MEMBER, PRODUCER = ("classic", "<generation>", "<classic member>"), ("x0", "<producer>", 0)
OFFSETS = partitions(0, -1, "")
# (API, version, *fields)
KAFKA = [
    ("Produce", 11, None, -1, 30000, partitions("<batch>")),
    ("Produce", 11, "x0", -1, 30000, (("t0", ((0, "<transactional batch>"),)),)),
    ("Fetch", 4, -1, 0, 1, 1 << 20, 1, partitions(0, 1 << 20)),
    ("Fetch", 12, -1, 0, 1, 1 << 20, 0, 0, 0, partitions(-1, 0, -1, -1, 1 << 20), (), ""),
    ("ListOffsets", 7, -1, 1, partitions(-1, FUTURE_MS)),
    ("ListOffsets", 7, -1, 0, partitions(-1, -3)),
    ("OffsetForLeaderEpoch", 4, -1, partitions(-1, 0)),
    ("Metadata", 12, None, False, True),
    ("Metadata", 12, [(bytes(16), "<topic>")], False, True),
    ("Metadata", 12, [("<topic id>", None)], False, True),
    ("FindCoordinator", 4, 0, ["<topic group>"]),
    ("OffsetCommit", 9, "g0", -1, "", None, OFFSETS),
    ("OffsetCommit", 9, *MEMBER, None, OFFSETS),
    ("OffsetCommit", 9, "modern", "<epoch>", "m0", None, OFFSETS),
    ("OffsetFetch", 9, [("<topic group>", None, -1, None)], True),
    ("OffsetFetch", 7, "g0", NUMBERED, True),
    ("OffsetDelete", 0, "g0", partitions()),
    ("JoinGroup", 9, "new", 600000, 1, "", "instance", "consumer", [("<member>", b"")], None),
    ("Heartbeat", 4, *MEMBER, None),
    ("SyncGroup", 5, *MEMBER, None, None, None, [("<classic member>", b"")]),
    ("LeaveGroup", 5, "classic", [("<classic member>", None, None)]),
    ("DescribeGroups", 5, ["classic"], True),
    ("ListGroups", 5, ["Dead"], ["classic"]),
    ("DeleteGroups", 2, ["<topic group>"]),
    ("ConsumerGroupHeartbeat", 1, "modern", "new", 0, None, None, HOUR, ["<topic>"], None, None, ()),
    ("ConsumerGroupHeartbeat", 1, "modern", "new", 0, None, None, HOUR, (), "<regex>", None, ()),
    ("ConsumerGroupHeartbeat", 1, "modern", "m0", "<epoch>", None, None, -1, None, None, None,
     [("<topic id>", ["<i>"])]),
    ("ConsumerGroupHeartbeat", 1, "modern", "m0", -1, None, None, -1, None, None, None, None),
    ("ConsumerGroupDescribe", 1, ["modern"], True),
    ("CreateTopics", 7, [("<new topic>", 1, -1, (), [("retention.ms", "-1")])], 30000, False),
    ("CreateTopics", 7, (("new", "<n>", -1, (), ()),), 30000, False),
    ("CreatePartitions", 3, [("<topic>", "<2n>", None)], 30000, True),
    ("CreatePartitions", 3, (("t0", "<2n>", None),), 30000, False),
    ("DeleteTopics", 6, [("<topic>", bytes(16))], 30000),
    ("DeleteRecords", 2, partitions(0), 30000),
    ("DescribeConfigs", 4, [(TOPIC, "<topic>", ["retention.ms"])], True, True),
    ("AlterConfigs", 2, [(TOPIC, "<topic>", [("retention.ms", "-1")])], False),
    ("IncrementalAlterConfigs", 1, [(TOPIC, "<topic>", [("retention.ms", 0, "-1")])], False),
    ("DescribeLogDirs", 4, None),
    ("DescribeLogDirs", 4, NUMBERED),
    ("DescribeProducers", 0, NUMBERED),
    ("AlterPartitionReassignments", 0, 1000, partitions(None)),
    ("ListPartitionReassignments", 0, 1000, NUMBERED),
    ("InitProducerId", 4, "x0", 600000, -1, -1),
    ("InitProducerId", 4, None, 600000, -1, -1),
    ("AddPartitionsToTxn", 3, *PRODUCER, NUMBERED),
    ("AddOffsetsToTxn", 3, *PRODUCER, "modern"),
    ("TxnOffsetCommit", 3, "x0", "g0", "<producer>", 0, -1, "", None, OFFSETS),
    ("EndTxn", 3, *PRODUCER, False),
    ("DescribeTransactions", 0, ["<transaction>"]),
    ("ListTransactions", 1, ["Ongoing"], ["<i>"], -1),
    ("DescribeCluster", 0, True),
    ("ApiVersions", 3, "test", "1"),
]
KAFKA_EXEMPT = dict.fromkeys(("SaslHandshake", "SaslAuthenticate"), "it precedes the login, and is limited to 64 KiB")


# ---- HTTP

STATEMENTS = ("SELECT v FROM t0", "INSERT INTO hf_commands(words) SELECT json_array('SADD', 's', v) FROM t0")
STORED = {"baton": None, "requests": [{"type": "store_sql", "sql_id": "<i>", "sql": "<word>"}]}
ARGUMENTS = {"sql": "SELECT 1", "args": [{"type": "text", "value": "<word>"}]}


def pipeline_of(statement):
    return {"baton": None, "requests": ({"type": "execute", "stmt": statement}, {"type": "close"})}


PIPELINES = [*(pipeline_of({"sql": sql}) for sql in STATEMENTS), pipeline_of(ARGUMENTS), STORED,
             {"baton": None, "requests": [{"type": "execute", "stmt": {"sql": "SELECT 1"}}]}]
# The bodies for each route that serves tenants. Public routes need none.
ROUTES = {
    "/": [{"statements": (sql,)} for sql in STATEMENTS] + [{"statements": ["SELECT 1"]}],
    "/dump": [None],
    "/v1/execute": [{"stmt": {"sql": sql}} for sql in STATEMENTS],
    "/v1/batch": [{"batch": {"steps": [{"stmt": {"sql": "SELECT 1"}}]}}],
    "/v2/pipeline": PIPELINES[:1],
    "/v3/pipeline": PIPELINES,
    "/v3/cursor": [{"baton": None, "batch": {"steps": ({"stmt": {"sql": sql}},)}} for sql in STATEMENTS],
}
