"""Random DUMP and RESTORE for test_types.py, with payloads in every form that Redis has written since 2.8, most of
which no server of today writes. Run as a program it writes them, and what a redis-server dumps, into a folder: the
inputs of tests/unit/rdb and tests/fuzz. Run: REDIS_SERVER=redis-server tests/cluster/commands_dump.py FOLDER"""
import os
import struct
import subprocess
import sys

from commands import Commands
from harness import CLEAN, HOLDFAST, wait_for
from real_redis import redis_server

# ---- the format ----------------------------------------------------------------------------------------------


def crc64(data):
    crc = 0
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x95ac9329ac4bc9b5 if crc & 1 else 0)
    return crc


def seal(value, version=6):
    value += struct.pack("<H", version)
    return value + struct.pack("<Q", crc64(value))


def length(n):
    if n < 64:
        return bytes([n])
    return bytes([0x40 | n >> 8, n & 255]) if n < 1 << 14 else b"\x80" + struct.pack(">I", n)


def text(s):
    return length(len(s)) + s


def packed(s):
    """LZF, with the repetitions of one byte."""
    out, at = b"", 0
    while at < len(s):
        n = 1
        while at and at + n < len(s) and n < 264 and s[at + n - 1] == s[at - 1]:
            n += 1
        if at and n > 3:
            n -= 1
            out += bytes([(n - 2) << 5, 0]) if n < 9 else bytes([7 << 5, n - 9, 0])
        else:
            n = 1
            out += b"\0" + s[at:at + 1]
        at += n
    return b"\xc3" + length(len(out)) + length(len(s)) + out


def number(s):
    """The number that a text is, as Redis takes it."""
    return int(s) if s and s.lstrip(b"-").isdigit() and str(int(s)).encode() == s else None


def ziplist(entries):
    out, before = b"", 0
    for s in entries:
        n = number(s)
        if n is None or abs(n) >= 1 << 63:
            head = bytes([len(s)]) if len(s) < 64 else struct.pack(">H", 0x4000 | len(s))
            entry = head + s
        elif 0 <= n <= 12:
            entry = bytes([0xf1 + n])
        elif -128 <= n < 128:
            entry = b"\xfe" + struct.pack("<b", n)
        elif -1 << 15 <= n < 1 << 15:
            entry = b"\xc0" + struct.pack("<h", n)
        elif -1 << 23 <= n < 1 << 23:
            entry = b"\xf0" + struct.pack("<i", n)[:3]
        elif -1 << 31 <= n < 1 << 31:
            entry = b"\xd0" + struct.pack("<i", n)
        else:
            entry = b"\xe0" + struct.pack("<q", n)
        entry = (bytes([before]) if before < 254 else b"\xfe" + struct.pack("<I", before)) + entry
        out, before = out + entry, len(entry)
    return struct.pack("<IIH", len(out) + 11, len(out) + 10 - before, len(entries)) + out + b"\xff"


def zipmap(pairs):
    out = bytes([len(pairs) // 2])
    for i, s in enumerate(pairs):
        out += bytes([len(s)]) if len(s) < 254 else b"\xfe" + struct.pack("<I", len(s))
        out += (b"\2" + s + b"??") if i % 2 else s  # two bytes that are not in use
    return out + b"\xff"


def listpack(entries):
    out = b""
    for s in entries:
        n = number(s)
        if n is None:
            entry = bytes([0x80 | len(s)]) if len(s) < 64 else struct.pack(">H", 0xe000 | len(s))
            entry += s
        elif 0 <= n < 128:
            entry = bytes([n])
        elif -4096 <= n < 4096:
            entry = struct.pack(">H", 0xc000 | n & 0x1fff)
        elif -1 << 31 <= n < 1 << 31:
            entry = b"\xf3" + struct.pack("<i", n)
        else:
            entry = b"\xf4" + struct.pack("<q", n)
        size = len(entry)
        out += entry + (bytes([size]) if size < 128 else bytes([size >> 7, size & 127 | 128]))
    return struct.pack("<IH", len(out) + 7, len(entries)) + out + b"\xff"


def intset(numbers, width):
    form = {2: "h", 4: "i", 8: "q"}[width]
    return struct.pack(f"<II{len(numbers)}{form}", width, len(numbers), *sorted(numbers))


def several(*parts):
    return length(len(parts)) + b"".join(parts)


def stream_value(kind):
    """Three entries, one of which is deleted, and a consumer that has the last one; kind: 1 to 3, what is newer each
    time. Later releases also write what they remember of producers."""
    def entry_id(ms, seq):
        return struct.pack(">QQ", ms, seq)
    pack = listpack([b"2", b"1", b"1", b"a", b"0", b"2", b"0", b"0", b"one", b"4", b"3", b"1", b"0", b"two", b"4",
                     b"0", b"2", b"0", b"1", b"b", b"3", b"6"])
    out = several(text(entry_id(5, 1)) + text(pack)) + length(2) + length(8) + length(0)
    if kind > 1:  # the first id, the last one that was deleted, entries ever added
        out += length(5) + length(1) + length(6) + length(1) + length(4)
    group = text(b"g") + length(7) + length(1) + (length(3) if kind > 1 else b"")
    group += several(entry_id(7, 1) + struct.pack("<Q", 1700000000000) + length(2))
    times = struct.pack("<Q", 1700000000001) + (struct.pack("<q", 1700000000000) if kind > 2 else b"")
    group += several(text(b"ann") + times + several(entry_id(7, 1)))
    return out + several(group)


LONG = b"long " * 60
LIST = [b"a", b"", b"12", b"13", b"-1", b"300", b"-70000", b"5000000", b"-3000000000", b"99999999999999", LONG, b"z"]
SCORES = [b"c", b"-3", b"a", b"1", b"b", b"2.5", b"d", b"1e+100"]
FIELDS = [b"name", b"ada", b"visits", b"17", b"empty", b"", b"5", b"long " * 20]

# name -> (value, the oldest version of the format that has it)
OLD = {
    "string": (b"\0" + text(b"hello"), 6),
    "string-empty": (b"\0" + text(b""), 6),
    "string-int8": (b"\0\xc0\xf6", 6),
    "string-int16": (b"\0\xc1" + struct.pack("<h", -300), 6),
    "string-int32": (b"\0\xc2" + struct.pack("<i", 70000), 6),
    "string-packed": (b"\0" + packed(b"a" * 500 + b"b" * 5 + b"cd"), 6),
    "list": (b"\1" + several(*map(text, LIST)), 6),
    "set": (b"\2" + several(text(b"a"), b"\xc0\7", packed(b"x" * 30)), 6),
    "zset-text": (b"\3" + several(text(b"a") + b"\3" + b"1.5", text(b"b") + b"\xfe", text(b"c") + b"\xff"), 6),
    "hash": (b"\4" + several(*[text(a) + text(b) for a, b in zip(FIELDS[::2], FIELDS[1::2])]), 6),
    "zset": (b"\5" + several(text(b"a") + struct.pack("<d", 0.1), text(b"b") + struct.pack("<d", -2)), 8),
    "hash-zipmap": (b"\x09" + text(zipmap([b"a", b"1", b"b", b"x" * 300])), 6),
    "list-ziplist": (b"\x0a" + text(ziplist(LIST)), 6),
    "set-intset-2": (b"\x0b" + text(intset([3, -7, 300], 2)), 6),
    "set-intset-4": (b"\x0b" + text(intset([3, 70000], 4)), 6),
    "set-intset-8": (b"\x0b" + packed(intset([0, 1 << 40], 8)), 6),
    "zset-ziplist": (b"\x0c" + text(ziplist(SCORES)), 6),
    "hash-ziplist": (b"\x0d" + text(ziplist(FIELDS)), 6),
    "list-quicklist": (b"\x0e" + several(text(ziplist(LIST)), packed(ziplist([b"a" * 60, b"2"]))), 7),
    "hash-listpack": (b"\x10" + text(listpack(FIELDS)), 10),
    "zset-listpack": (b"\x11" + text(listpack(SCORES)), 10),
    "list-quicklist-2": (b"\x12" + several(b"\2" + text(listpack(LIST)), b"\1" + text(LONG)), 10),
    "set-listpack": (b"\x14" + text(listpack([b"a", b"-4096", b"4095", b"b"])), 11),
    "hash-expiry": (b"\x18" + struct.pack("<Q", 4000000000000) + several(
        b"\0" + text(b"a") + text(b"1"), b"\1" + text(b"b") + text(b"2"), b"\x08" + text(b"c") + b"\xc0\3"), 12),
    "hash-expiry-listpack": (b"\x19" + struct.pack("<Q", 4000000000000) + text(listpack(
        [b"b", b"2", b"4000000000000", b"a", b"1", b"0"])), 12),
    # Of fields that many hashes share, as HIMPORT makes them: their names in a listpack, or as strings.
    "hash-names-listpack": (b"\x1d\0" + text(listpack([b"city", b"name"])) + text(listpack([b"1", b"rome", b"ada"])),
                            15),
    "stream": (b"\x0f" + stream_value(1), 9),
    "stream-2": (b"\x13" + stream_value(2), 10),
    "stream-3": (b"\x15" + stream_value(3), 11),
    "hash-names-strings": (b"\x1f\1" + several(text(b"city"), text(b"name")) + text(b"rome") + text(b"ada"), 15),
}

# ---- random commands -------------------------------------------------------------------------------------------


class Dumps(Commands):
    UNORDERED = ("SMEMBERS",)
    FORMAT = {(7, 0): 10, (7, 2): 11, (7, 4): 12, (8, 0): 12, (8, 2): 12, (8, 4): 12, (8, 6): 13, (8, 8): 14}

    def __init__(self, seed, known, version):
        super().__init__(seed, known, version)
        newest = self.FORMAT.get(version, 15)
        self.payloads = [seal(value, oldest) for value, oldest in OLD.values() if oldest <= newest]

    def kinds(self):
        return self.restore, self.restore, self.read, self.read, self.write

    def restore(self, key):
        payload = self.pick(self.payloads)
        if self.random.random() < 0.1:
            at = self.random.randrange(len(payload))
            payload = payload[:at] + bytes([payload[at] ^ 1 << self.random.randrange(8)]) + payload[at + 1:]
        options = self.pick(([], ["REPLACE"], ["REPLACE"], ["REPLACE", "IDLETIME", "7"], ["FREQ", "255", "replace"],
                             ["FREQ", "256"], ["IDLETIME", "1", "FREQ", "1"], ["IDLETIME", "-1"]))
        times = self.pick((["0"], ["0"], ["100000000"], ["-1"], ["x"], ["0", "ABSTTL"], ["1", "ABSTTL"],
                           ["4000000000000", "ABSTTL"]))
        return ["RESTORE", key, times[0], payload, *options, *times[1:]]

    def read(self, key):
        return self.pick((["TYPE", key], ["GET", key], ["LRANGE", key, "0", "-1"], ["SMEMBERS", key], ["HGETALL", key],
                          ["ZRANGE", key, "0", "-1", "WITHSCORES"], ["EXPIRETIME", key], ["EXISTS", key],
                          ["HPEXPIRETIME", key, "FIELDS", "3", "a", "b", "c"], ["DUMP", key],
                          ["XRANGE", key, "-", "+"], ["XPENDING", key, "g"], ["XINFO", "GROUPS", key]))

    def write(self, key):
        return self.pick((["SET", key, "7"], ["RPUSH", key, *self.some()], ["SADD", key, *self.some()],
                          ["ZADD", key, "1", "a"], ["HSET", key, "a", "1"], ["DEL", key]))

    def same(self, words, reply):
        if words[0] == "DUMP":  # the forms differ: exchange() looks at what they hold
            return reply is None
        if words[0] == "EXPIRETIME":  # a relative time counts from another moment on each side
            return reply if reply < 0 or reply == 4000000000 else "soon"
        if words[:2] == ["XINFO", "GROUPS"] and isinstance(reply, list):  # newer releases say more
            return [group[:10] for group in reply]
        if words[0] == "HGETALL" and isinstance(reply, list):
            return sorted(zip(reply[::2], reply[1::2]))
        if words[0] == "ZRANGE" and isinstance(reply, list):
            return [(name, float(score)) for name, score in zip(reply[::2], reply[1::2])]
        return super().same(words, reply)


# ---- from one server to the other ------------------------------------------------------------------------------

BIG = [str(i).encode() * (i % 40) for i in range(1000)]
DATA = [
    ["SET", "string", "x" * 100 + "y"], ["SET", "number", "-12"], ["SET", "bytes", bytes(range(256))],
    ["SET", "empty", ""], ["RPUSH", "list", *LIST], ["RPUSH", "list-big", *BIG], ["RPUSH", "list-plain", "p" * 10000],
    ["SADD", "set", "a", "b", "1"], ["SADD", "set-numbers", "1", "2", "70000"], ["SADD", "set-big", *BIG],
    ["ZADD", "zset", "1", "a", "0.1", "b", "-inf", "c", "1e300", "d"],
    ["ZADD", "zset-big", *[word for i, name in enumerate(BIG) for word in (str(i / 8), name)]],
    ["HSET", "hash", *FIELDS], ["HSET", "hash-big", *[word for name in BIG for word in (name, name)]],
]
FIELD_EXPIRY = [
    ["HSET", "hash-expiry", "a", "1", "b", "2"],
    ["HPEXPIREAT", "hash-expiry", "4000000000123", "FIELDS", "1", "a"],
    ["HSET", "hash-expiry-big", *[word for name in BIG for word in (name, "1")]],
    ["HPEXPIREAT", "hash-expiry-big", "4000000000000", "FIELDS", "2", "11", "222"],
    ["HPEXPIREAT", "hash-expiry-big", "4000000001000", "FIELDS", "1", "3333"],
]


def content(conn, key):
    """What a key holds, the same on any server."""
    kind = conn.call("TYPE", key)
    if kind == "string":
        return conn.call("GET", key)
    if kind == "list":
        return conn.call("LRANGE", key, 0, -1)
    if kind == "set":
        return sorted(conn.call("SMEMBERS", key))
    if kind == "zset":
        found = conn.call("ZRANGE", key, 0, -1, "WITHSCORES")
        return [(name, float(score)) for name, score in zip(found[::2], found[1::2])]
    if kind != "hash":
        return kind
    found = conn.call("HGETALL", key)
    times = [0] * (len(found) // 2)
    if key.startswith("hash-expiry"):
        times = conn.call("HPEXPIRETIME", key, "FIELDS", len(found) // 2, *found[::2])
    return sorted(zip(found[::2], found[1::2], times))


def data_for(redis):
    has_field_expiry = redis.call("COMMAND", "INFO", "HPEXPIREAT")[0] is not None
    return DATA + (FIELD_EXPIRY if has_field_expiry else [])


def exchange(ours, redis):
    """What one server dumps the other restores."""
    data = data_for(redis)
    for words in data:
        ours.call(*words)
        redis.call(*words)
    for key in sorted({words[1] for words in data}):
        wanted = content(redis, key)
        for one, other in ((ours, redis), (redis, ours)):
            assert other.call("RESTORE", key, 0, one.call("DUMP", key), "REPLACE") == "OK"
            assert content(other, key) == wanted, key
    exchange_streams(ours, redis)


# Entries that share their fields and others, deleted ones, and groups of which one has been read in part.
STREAM = [
    *(["XADD", "a stream", f"{1000 + i}-{i % 3 + 1}", "name", i, "n", i * i] for i in range(300)),
    ["XADD", "a stream", "5000-0", "only", "one", "more", "of", "its", "kind"],
    ["XDEL", "a stream", "1003-1", "1299-3"],
    ["XGROUP", "CREATE", "a stream", "read", "0"], ["XGROUP", "CREATE", "a stream", "new", "$"],
    ["XREADGROUP", "GROUP", "read", "ann", "COUNT", 10, "STREAMS", "a stream", ">"],
    ["XREADGROUP", "GROUP", "read", "bob", "COUNT", 5, "STREAMS", "a stream", ">"],
    ["XACK", "a stream", "read", "1001-2", "1002-3"], ["XGROUP", "CREATECONSUMER", "a stream", "read", "cid"],
    ["XGROUP", "CREATE", "no entries", "g", "0", "MKSTREAM"], ["XADD", "trimmed", "MAXLEN", 0, "7-7", "a", "b"],
]


# Ids of producers, and an entry that its consumer has given back: the releases that have them.
PRODUCERS = [["XADD", "seen", "IDMP", f"p{i % 2}", f"id {i % 5}", "*", "n", i] for i in range(8)]
RELEASED = [["XNACK", "a stream", "read", "FAIL", "IDS", 2, "1004-2", "1006-1"]]


def streams_for(redis):
    has = [reply is not None for reply in redis.call("COMMAND", "INFO", "XCFGSET", "XNACK")]
    return STREAM + (PRODUCERS if has[0] else []) + (RELEASED if has[1] else [])


def stream(conn, key):
    """All that a server tells of a stream: its entries, groups, consumers and pending entries."""
    def named(reply):
        return {name.decode(): [named(r) for r in value] if name in (b"groups", b"consumers") else value
                for name, value in zip(reply[::2], reply[1::2]) if not name.startswith(b"radix-tree")}
    return named(conn.call("XINFO", "STREAM", key, "FULL", "COUNT", 0))


# What older releases do not tell.
NEWER = {"active-time", "nacked-count", "idmp-duration", "idmp-maxsize", "pids-tracked", "iids-tracked", "iids-added",
         "iids-duplicates"}


def check_stream(ours, theirs, where=""):
    """Nothing differs between two answers of stream()."""
    assert ours.keys() ^ theirs.keys() <= NEWER, (where, ours.keys() ^ theirs.keys())
    for name in ours.keys() & theirs.keys():
        a, b = ours[name], theirs[name]
        if name in ("groups", "consumers"):
            assert len(a) == len(b), (where, name, a, b)
            for one, other in zip(a, b):
                check_stream(one, other, f"{where} {name} {one['name']}")
        elif name == "active-time" and a == -1:  # the oldest form does not have it
            assert b in (-1, theirs["seen-time"]), (where, b)
        elif name != "lag" or b is not None:  # Redis does not know it after deletions
            assert a == b, (where, name, a, b)


def exchange_streams(ours, redis):
    """The same for streams, which go on afterwards."""
    for words in streams_for(redis):
        ours.call(*words)
        redis.call(*words)
    # RESTORE takes no time that lies ahead of log time, which may be a millisecond behind the clock of Redis.
    seconds, us = map(int, redis.call("TIME"))
    wait_for("log time to be as far", lambda: int(ours.call("XADD", "log time", "*", "a", "b").split(b"-")[0]) >
             seconds * 1000 + us // 1000)
    ours.call("DEL", "log time")
    for key in sorted({words[1] for words in streams_for(redis) if words[0] == "XADD"} | {"no entries"}):
        ours.call("RESTORE", "copy", 0, redis.call("DUMP", key), "REPLACE")
        check_stream(stream(ours, "copy"), stream(redis, key), key)
        redis.call("RESTORE", "copy", 0, ours.call("DUMP", key), "REPLACE")
        check_stream(stream(ours, key), stream(redis, "copy"), key)
        for conn in (ours, redis):
            last = stream(conn, "copy")["last-generated-id"]
            added = conn.call("XADD", "copy", "*", "one", "more")
            assert conn.call("XRANGE", "copy", "(" + last.decode(), "+") == [[added, [b"one", b"more"]]]
            if key == "seen":  # what came before the dump is not added again
                assert conn.call("XADD", "copy", "IDMP", "p1", "id 3", "*", "n", 1) < added


def run_tool(*args):
    return subprocess.run([HOLDFAST, *args], capture_output=True, text=True, env=CLEAN, check=False)


def check_import(ours, redis, port):
    """`holdfast import` of what a redis-server saves, twice: also what is too large for one command."""
    data = data_for(redis)
    for words in data:
        redis.call(*words)
    redis.call("RPUSH", "list-large", *(str(i) * 9 for i in range(30000)))
    redis.call("SET", "string-large", "ab" * 1000000)
    redis.call("PEXPIREAT", "list-large", "4000000000000")
    redis.call("SET", "short-lived", "x", "PX", "1")
    # More than one command should have: entries, and pending ones.
    for i in range(1, 21):
        redis.call("XADD", "large", f"{i}-1", "name", str(i) * 50000)
    redis.call("XGROUP", "CREATE", "large", "g", "0")
    redis.call("XREADGROUP", "GROUP", "g", "ann", "COUNT", 9, "STREAMS", "large", ">")
    redis.call("XDEL", "large", "3-1", "20-1")
    redis.call("SELECT", "1")
    redis.call("SET", "other", "1")
    redis.call("SELECT", "0")
    redis.call("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('imported', function() return 'yes' end)")
    redis.call("SAVE")
    dump = os.path.join(redis.call("CONFIG", "GET", "dir")[1].decode(), "dump.rdb")
    ours.call("SET", "list", "to be replaced")
    for _ in range(2):
        done = run_tool("import", dump, "--server", f"127.0.0.1:{port}", "--quiet", "--existing", "replace")
        assert done.returncode == 0 and done.stderr == "", done
        # Those of database 0, and one of database 1.
        assert done.stdout.startswith(f"{len(redis.call('KEYS', '*')) + 1} keys imported"), done
    for key in [key.decode() for key in redis.call("KEYS", "*")]:
        if redis.call("TYPE", key) == "stream":
            check_stream(stream(ours, key), stream(redis, key), key)
        else:
            assert content(ours, key) == content(redis, key), key
            assert ours.call("PEXPIRETIME", key) == redis.call("PEXPIRETIME", key), key
    assert ours.call("KEYS", "holdfast:*") == []
    assert ours.call("FCALL", "imported", 0) == b"yes"
    ours.call("SELECT", "1")
    assert ours.call("GET", "other") == b"1"
    ours.call("SELECT", "0")
    with open(dump, "r+b") as f:
        f.seek(1000)
        f.write(b"????")
    done = run_tool("import", dump, "--server", f"127.0.0.1:{port}")
    assert done.returncode == 1 and "nothing was imported" in done.stderr, done


# Of each kind of record one or more, on the way to a key at the end.
OF_A_FILE = [
    ["SET", "k" * 40, "a name that is compressed"], ["SET", "expiring", "1", "PXAT", "4000000000000"],
    ["XADD", "stream", "1-1", "a", "1"], ["XADD", "stream", "2-1", "a", "2"], ["XGROUP", "CREATE", "stream", "g", "0"],
    ["XREADGROUP", "GROUP", "g", "c", "COUNT", "2", "STREAMS", "stream", ">"],
    ["FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)"], ["HSET", "hash", "a", "1"],
    ["SELECT", "3"], ["SET", "last", "1"],
]
OF_A_NEW_FILE = [
    ["XNACK", "stream", "g", "FAIL", "IDS", "1", "1-1"], ["ARSET", "array", "5", "a", "7", "2.5"],
    ["HPEXPIREAT", "hash", "4000000000000", "FIELDS", "1", "a"],
]


def save_file(redis):
    """The bytes of a small dump.rdb."""
    redis.call("FLUSHALL")
    is_new = redis.call("COMMAND", "INFO", "ARSET")[0] is not None
    for words in OF_A_FILE[:8] + (OF_A_NEW_FILE if is_new else []) + OF_A_FILE[8:]:
        redis.call(*words)
    redis.call("SAVE")
    with open(os.path.join(redis.call("CONFIG", "GET", "dir")[1].decode(), "dump.rdb"), "rb") as f:
        return f.read()


def main(folder):
    with redis_server(os.environ.get("REDIS_SERVER", "redis-server")) as redis:
        version = redis.call("INFO", "server").decode().split("redis_version:")[1].split(".")[0]
        for words in data_for(redis):
            if not words[1].endswith("big"):
                redis.call(*words)
        dumps = {f"redis-{version}-{key.decode()}": redis.call("DUMP", key) for key in redis.call("KEYS", "*")}
        dumps[f"redis-{version}.rdb"] = save_file(redis)
        redis.call("SELECT", "0")
        for words in streams_for(redis):
            if words in PRODUCERS:
                redis.call(*words)
        dumps.update({f"redis-{version}-{key}": redis.call("DUMP", key) for key in ("stream", "seen")
                      if redis.call("EXISTS", key)})
    dumps.update({f"old-{name}": seal(value, oldest) for name, (value, oldest) in OLD.items()})
    for name, payload in dumps.items():
        with open(os.path.join(folder, name), "wb") as f:
            f.write(payload)


if __name__ == "__main__":
    main(sys.argv[1])
