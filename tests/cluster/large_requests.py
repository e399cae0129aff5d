"""Small requests for large data, generated from the command table.

Random arguments follow the grammar of COMMAND DOCS, and are tried on a small sample of each kind of data. A command
keeps those that return, add or remove the most. A new command is therefore covered without a change here, unless it
needs a value that VALUES lacks."""
import collections
import dataclasses
import json
import random

from harness import ReplyError
from replies import pipeline

KEY, KEYS, N_KEYS, TARGET, TOPIC, LEASE = "<key>", "<keys>", "<numkeys>", "<target>", "<topic>", "<lease>"
ELEMENT_BYTES = 1000
SAMPLE_ELEMENTS = 20
ATTEMPTS = 40  # of each command on each kind
FUTURE_MS = 4 * 10**12


def element(i):
    return str(i).zfill(ELEMENT_BYTES)


# The commands that add these elements to a key.
KINDS = {
    "absent": lambda key, numbers: [],
    "string": lambda key, numbers: [("APPEND", key, "".join(map(element, numbers)))],
    "hash": lambda key, numbers: [("HSET", key, *(word for i in numbers for word in (i, element(i))))],
    "list": lambda key, numbers: [("RPUSH", key, *map(element, numbers))],
    "set": lambda key, numbers: [("SADD", key, *map(element, numbers))],
    "zset": lambda key, numbers: [("ZADD", key, *(word for i in numbers for word in (i, element(i))))],
    "stream": lambda key, numbers: [("XADD", key, f"{i + 1}-0", "f", element(i)) for i in numbers],
    "topic": lambda key, numbers: [("HF.PRODUCE", key, "VALUE", "".join(map(element, numbers)))],
    "table": lambda key, numbers: [("SQL.EXEC", "INSERT INTO t SELECT ?, 0, randomblob(?) FROM json_each(?)", key,
                                    ELEMENT_BYTES, json.dumps(list(numbers)))],
}
TABLES = ("CREATE TABLE t(k, n, v)", "CREATE INDEX t_k ON t(k)", "CREATE TABLE requests(words)",
          "CREATE TRIGGER run AFTER INSERT ON requests BEGIN INSERT INTO hf_commands(words) VALUES (new.words); END")
STATEMENTS = (f"UPDATE t SET n = n + 1 WHERE k = '{KEY}'", f"DELETE FROM t WHERE k = '{KEY}' RETURNING v",
              f"INSERT INTO t SELECT '{TARGET}', n, v FROM t WHERE k = '{KEY}'",
              f"SELECT v FROM t WHERE k = '{KEY}' ORDER BY v")

FORMS = {
    "alone": lambda commands: commands[:1],
    "pipelined": lambda commands: commands,
    "in MULTI": lambda commands: [("MULTI",), *commands, ("EXEC",)],
    "atomic": lambda commands: [("MULTI",), ("HF.ATOMIC",), *commands, ("EXEC",)],
    "in a script": lambda commands: [
        ("EVAL", "for _, words in ipairs(ARGV) do redis.pcall(unpack(cjson.decode(words))) end", 0,
         *map(json.dumps, commands))],
    "from a trigger": lambda commands: [
        ("SQL.EXEC", "INSERT INTO requests SELECT value FROM json_each(?)", json.dumps(commands))],
}

NUMBERS = (0, 1, 1, -1, 500000, 500000)
VALUES = {
    "topic": [TOPIC], "lease": [LEASE], "group": ["g"], "consumer": ["c"], "statement": STATEMENTS,
    "pattern": ["*", "#"], "offset": [0, 500000], "numkeys": [N_KEYS], "numfields": [1], "numids": [1], "field": [1],
    "partition": [0], "cursor": [0], "last-id": [f"{FUTURE_MS}-0"], "command": [("SET", "fired", element(1))],
    "encoding": ["u8"], "timeout": [0.001], "min-idle-time": [0], "id": ["1-0", "0", ">"],
    "start": [0, "-"], "min": [0, "-"], "stop": [-1, 0], "end": [-1, "+"], "max": [-1, "+", "+inf"],
    "unix-time-seconds": [FUTURE_MS // 1000], "unix-time-milliseconds": [FUTURE_MS], "lock": [TARGET],
    **dict.fromkeys(("seconds", "milliseconds", "ttl-ms", "radius", "width", "height"), [500000]),
    **dict.fromkeys(("member", "element", "pivot"), [element(1), "x"]),
    **dict.fromkeys(("longitude", "latitude"), [0]),
    **dict.fromkeys(("destination", "destkey", "dst", "newkey"), [TARGET]),
}


def filling(kind, key, n):
    """The commands that create a key with n elements."""
    if kind == "topic":
        yield "HF.TOPIC", "CREATE", key, "PARTITIONS", 1
    for first in range(0, n, 500):
        yield from KINDS[kind](key, range(first, min(first + 500, n)))
    if kind == "stream":
        yield "XGROUP", "CREATE", key, "g", 0
        for first in range(0, n // 2, 500):
            yield "XREADGROUP", "GROUP", "g", "c", "COUNT", min(500, n // 2 - first), "STREAMS", key, ">"


def prepare(conn):
    """Creates what all kinds share, and returns a lease."""
    for statement in TABLES:
        conn.call("SQL.EXEC", statement)
    return conn.call("HF.LEASE", "GRANT", 86400000)


@dataclasses.dataclass(frozen=True)
class Template:
    name: str
    kind: str
    words: tuple

    def command(self, keys, lease, target="target"):
        special = {KEYS: keys, N_KEYS: [len(keys) if KEYS in self.words else 1], TOPIC: keys[:1], LEASE: [lease]}
        return [str(each).replace(KEY, keys[0]).replace(TARGET, target)
                for word in self.words for each in special.get(word, [word])]

    def __str__(self):
        return f"{' '.join(word if len(word) < ELEMENT_BYTES else '<element>' for word in self.words)} on {self.kind}"


def draw(rng, argument):
    kind, name, flags = argument[b"type"], argument[b"name"].decode(), argument.get(b"flags", ())
    token = argument.get(b"token")
    if "optional" in flags and (rng.random() < 0.6 or token == b"BLOCK"):
        return
    if token:
        yield token.decode()
    if kind in (b"block", b"oneof"):
        children = argument[b"arguments"]
        for child in children if kind == b"block" else [rng.choice(children)]:
            yield from draw(rng, child)
    elif kind == b"key" and name not in VALUES:
        yield KEYS if "multiple" in flags else KEY
    elif kind != b"pure-token":
        value = rng.choice(VALUES.get(name, NUMBERS))
        yield from value if isinstance(value, tuple) else [str(value)]


def data_commands(conn):
    """{name: arguments} of the commands that read or write the state. The connection uses RESP3."""
    rows = [each for row in conn.call("COMMAND") for each in row[9] or [row]]
    names = {row[0] for row in rows if {"write", "readonly"} & set(row[2]) and "admin" not in row[2]}
    return {full.decode(): each.get(b"arguments", []) for name, doc in conn.call("COMMAND", "DOCS").items()
            for full, each in doc.get(b"subcommands", {name: doc}).items() if full in names}


def sample(kind):
    """The commands that leave only a small key k of this kind."""
    clear = {"topic": [("HF.TOPIC", "DELETE", "k")], "table": [("SQL.EXEC", "DELETE FROM t")]}.get(kind, [])
    return [("FLUSHALL",), *clear, *filling(kind, "k", SAMPLE_ELEMENTS)]


def effect(conn, template):
    """Roughly the bytes that it returns, adds and removes on a sample; None if it fails."""
    lease = conn.call("HF.LEASE", "GRANT", 60000) if LEASE in template.words else None
    *_, before, reply, after, target = pipeline(conn, *[
        *sample(template.kind), ("MEMORY", "USAGE", "k"), template.command(["k"], lease), ("MEMORY", "USAGE", "k"),
        ("MEMORY", "USAGE", "target")])
    if isinstance(reply, ReplyError):
        return None
    size = len(str(reply)) + abs((after or 0) - (before or 0)) + (target or 0)
    return size // ELEMENT_BYTES * ELEMENT_BYTES + (reply not in (0, None, [], [0]))


def kinds_of(words):
    if any(word in STATEMENTS for word in words):
        return ["table"]
    return ["topic"] if TOPIC in words else [kind for kind in KINDS if kind not in ("table", "topic")]


def templates(conn, name, arguments, seed):
    """The most demanding use of a command on each kind that it accepts, or with each SQL statement."""
    rng, best = random.Random(f"{seed} {name}"), {}
    drawn = {(*name.split("|"), *(word for each in arguments for word in draw(rng, each))) for _ in range(ATTEMPTS)}
    candidates = [Template(name, kind, words) for words in sorted(drawn) for kind in kinds_of(words)]
    rng.shuffle(candidates)
    failures = collections.Counter()
    for template in candidates:
        if best and template.kind not in (*best, "table") and failures[template.kind] >= 3:
            continue  # probably the wrong type
        size = effect(conn, template)
        failures[template.kind] += size is None
        use = next((word for word in template.words if word in STATEMENTS), template.kind)
        if size is not None and size > best.get(use, (-1,))[0]:
            best[use] = size, template
    found = [template for size, template in best.values()
             if template.kind != "absent" or size > ELEMENT_BYTES + 1 or len(best) == 1]
    return [template for template in found if {KEY, KEYS, *STATEMENTS} & set(template.words)] or found[:1]
