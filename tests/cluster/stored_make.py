#!/usr/bin/env python3
"""Makes the fixtures of a release in tests/stored, with the programs of that release.

    tests/cluster/stored_make.py RELEASE BUILD [FIXTURE[=EARLIER_BUILD]...]

Without FIXTURE it makes those that every release has. tests/stored/README.md lists the commands."""
import contextlib
import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

import tiers
from archives import moment, status, wait_archived
from commands_bits import Bits
from commands_collections import Hashes, Lists, Names, Sets, SortedSets
from commands_geo import Places
from commands_hyperlog import HyperLogLogs
from commands_news import Conditional
from commands_sort import Sorts
from commands_streams import Streams
from harness import CLEAN, Cluster, at, wait_for
from kafka_clients import JOIN, SYNC, TRANSACTIONAL, Producer, ask
from kafka_wire import INIT_PRODUCER_ID, Kafka, batch
from lua_cases import CASES
from lua_scripts import random_script, store_golden_results
from real_redis import command_table
from releases import level
from replies import answer, checked_pipeline, pipeline, write_all
from stored import ARCHIVE, KEY_FILE, TIER, answers, cluster_here, machine_here, pack, scratch
from stores import BUCKET, KEY, SECRET, Cloud
from tenant_data import FAR_SECONDS, Tenant
from tenant_sample import Sample
from tenants import login, name_in, password_of

HOUR = 3600000
# Runs a command and stores its reply, so that the digest of the state covers the reply.
RECORD = """local function text(v)
  if type(v) ~= 'table' then return tostring(v) end
  local parts = {tostring(v.err), tostring(v.ok)}
  for _, item in ipairs(v) do parts[#parts + 1] = text(item) end
  return '[' .. table.concat(parts, ',') .. ']'
end
local reply = text(select(2, pcall(redis.acl_check_cmd, unpack(ARGV))) == true) .. text(redis.pcall(unpack(ARGV)))
redis.call('SELECT', 0)
return redis.call('RPUSH', 'replies', redis.sha1hex(reply):sub(1, 6))"""
# A later level has changed the results of these. _ is an empty argument.
CORRECTED = """ZADD z 1e17 a 1700000000000000000 b 2 c 1 d; ZSCORE z a; ZRANGE z 0 -1 WITHSCORES; ZINCRBY z 1 b;
    ZMSCORE z a b; ZRANK z a WITHSCORE; ZSCAN z 0; ZUNION 1 z WITHSCORES; ZRANGEBYSCORE z _ 5; ZCOUNT z ( 5;
    ZRANGE z _ -inf BYSCORE REV; ZRANGESTORE y z _ _ BYSCORE; ZREMRANGEBYSCORE z _ 1; ZRANGE z [b [d BYLEX;
    ZREVRANGEBYLEX z (e (b; ZLEXCOUNT z [a [c; ZRANGESTORE y z [b + BYLEX; ZREMRANGEBYLEX z [b [c; ZINTERCARD 0 z;
    ZINTERCARD 2 z; ZCOUNT z 0 1e999; ZPOPMAX z; SADD s 3 10 2 b a; SORT s BY nosort; SORT s BY nosort STORE copy;
    SORT s ALPHA STORE first STORE second; PUBLISH news hello; SPUBLISH news hello; PUBLISH +switch-master x;
    PUBSUB NUMSUB news; PUBSUB NUMPAT; SQL.EXEC VACUUM; HF.GROUP COMMIT other t 0 1 MEMBER m"""
CORRECTED_SCRIPTS = (
    "for i = 1, 3e6 do end", "cjson.decode('[1' .. string.rep(string.rep(' ', 3e3), 3e3) .. ']')",
    "redis.call = nil", "cjson.encode = 1", "string.rep = 1", "redis = 1", "_G = {}", "KEYS = {}",
    "getmetatable(_G).__index = {}", "getmetatable(bit).x = 1", "table.insert(math, 1)",
    "for i = 1, 500 do redis.call('SET', 'brief' .. i, i, 'PX', 1) end",
    "local t = {} for i = 1, 16384 do t[i] = {} end collectgarbage('setpause', 0) collectgarbage('setstepmul', 0) "
    "collectgarbage() for i = 1, 100 do local x = {} end")
# The result shows addresses, the order of long keys, and the state of the collector.
LAYOUT = """local t, seen = {}, {}
for i = 1, 300 do t[i .. string.rep('-', 90)] = i t[{}] = i end
for _, v in pairs(t) do seen[#seen + 1] = v end
redis.call('SET', 'layout', tostring(t) .. tostring(redis.call) .. collectgarbage('count') .. table.concat(seen))"""
SCHEMA = ("CREATE TABLE orders(id INTEGER PRIMARY KEY, note TEXT UNIQUE)",
          "CREATE TABLE lines(parent REFERENCES orders ON DELETE CASCADE)",
          "CREATE VIRTUAL TABLE notes USING fts5(note)", "CREATE VIRTUAL TABLE places USING rtree(id, low, high)",
          """CREATE TRIGGER ordered AFTER INSERT ON orders BEGIN
                 INSERT INTO lines VALUES (new.id);
                 INSERT INTO notes VALUES (new.note);
                 INSERT INTO places VALUES (new.id, new.id, new.id + 1);
                 INSERT INTO hf_commands VALUES (json_array('RPUSH', 'ordered', new.note));
             END""")
COUNTS = """SELECT (SELECT count(*) FROM orders WHERE note LIKE 'order %') AS a, (SELECT count(*) FROM lines) AS b,
    (SELECT count(*) FROM notes('order')) AS c, (SELECT count(*) FROM places WHERE low >= 0) AS d"""


def run(server, *args):
    """Runs the tool beside this server."""
    subprocess.run([server[:-1], *map(str, args)], check=True, stdout=subprocess.DEVNULL, env=CLEAN)


def asked(node, **groups):
    """Groups of questions, each with the node's answers, none of which is an error."""
    found = {name: list(zip(questions, answers(node, questions))) for name, questions in groups.items()}
    assert "ReplyError" not in str(found), found
    return found


def change_server(c, nodes, server):
    for node in nodes:
        assert node.stop() == 0
        node.binary = server
        node.start()
    c.settle()


def write_keys(node):
    """Returns the questions about what `holdfast import` copies, and those about the rest."""
    conn, known = node.conn(), level(node)
    writes = [("SET", "binary", b"a\0b\xff"), ("SETRANGE", "long", 99999, "x"), ("INCRBY", "number", 7),
              ("SET", "due", "v", "EXAT", FAR_SECONDS), ("SET", "gone", 1), ("DEL", "gone")]
    keys, rest = [("MGET", "binary", "long", "number", "due", "gone")], [("EXPIRETIME", "due")]
    if known >= 2:
        rest += [("CONFIG", "GET", "commit-interval")]
    if known >= 4:
        many = [word for i in range(300) for word in (i, f"member {i}")]
        writes += [("HSET", "hash", *many), ("HEXPIREAT", "hash", FAR_SECONDS, "FIELDS", 1, 7), ("SADD", "set", *many),
                   ("RPUSH", "list", *many), ("ZADD", "sorted", *many), ("PFADD", "estimate", *many),
                   ("XADD", "stream", "1-1", "f", "v"), ("XGROUP", "CREATE", "stream", "group", 0),
                   ("XREADGROUP", "GROUP", "group", "consumer", "STREAMS", "stream", ">"),
                   ("COPY", "list", "list", "DB", 3), ("ACL", "SETUSER", "shop", "on", ">apple-tree", "~s*", "+@read"),
                   ("FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('Sell', function() return 1 end)")]
        keys += [("HGETALL", "hash"), ("LRANGE", "list", 0, -1), ("SORT_RO", "set", "ALPHA"), ("PFCOUNT", "estimate"),
                 ("ZRANGE", "sorted", 0, -1, "WITHSCORES"), ("XRANGE", "stream", "-", "+"), ("FCALL", "Sell", 0),
                 ("XPENDING", "stream", "group"), ("SELECT", 3), ("LLEN", "list"), ("SELECT", 0)]
        sha = conn.call("SCRIPT", "LOAD", "return redis.call('GET', 'binary')").decode()
        rest += [("HEXPIRETIME", "hash", "FIELDS", 1, 7), ("EVALSHA", sha, 0), ("SMEMBERS", "set")]
    checked_pipeline(conn, writes)
    if known >= 3:
        session, lease = conn.call("HF.SESSION", "OPEN", HOUR), conn.call("HF.LEASE", "GRANT", HOUR)
        once = "HF.ONCE", session, 1, "INCR", "once"
        checked_pipeline(conn, [("SET", "leased", "v"), ("HF.LEASE", "ATTACH", lease, "leased"), once,
                                ("MULTI",), ("INCR", "number"), ("INCR", "binary"), ("EXEC",)])
        rest += [("HF.GETV", "leased"), ("HF.LEASE", "LIST"), once,
                 ("HF.FENCED", "lock", conn.call("HF.LOCK", "lock", HOUR), "GET", "once")]
    if known >= 9:
        for name, when in ("waiting", ("AT", FAR_SECONDS * 1000)), ("fired", ("IN", 0, "EVERY", 1000 * HOUR)):
            conn.call("HF.TIMER", "SET", name, *when, "INCR", "fired")
        wait_for("the timer", lambda: conn.call("GET", "fired"))
        rest += [("GET", "fired"), ("EVAL", "return redis.call('HF.TIMER', 'GET', 'waiting')[8]", 0)]
    return keys, rest + [("AUTH", "shop", "apple-tree"), ("SCARD", "set")] * (known >= 4)


def write_results(node):
    """Stores the results of commands and scripts, including the errors for commands of later releases."""
    with Cluster(1) as today:
        later = command_table(today.nodes[0].conn()).keys()
    conn, subscriber = node.conn(), node.conn()
    subscriber.call("SUBSCRIBE", "news")
    known, sha = command_table(conn).keys(), conn.call("SCRIPT", "LOAD", RECORD)
    conn.call("SELECT", 5)
    corrected = [["" if word == "_" else word for word in line.split()] for line in CORRECTED.split(";")]
    commands = corrected + [name.split("|") for name in sorted(later - known)]
    for kind in Hashes, Lists, Sets, SortedSets, Names, Bits, Places, Sorts, HyperLogLogs, Streams, Conditional:
        source = kind(1, known, (8, 6))
        commands += [source.next() for _ in range(60)]
    leaving = ("FLUSHALL", "SWAPDB", "MOVE", "COPY", "SELECT")  # they would reach the other databases
    checked_pipeline(conn, [("EVALSHA", sha, 0, *words) for words in commands if str(words[0]).upper() not in leaving])
    conn.call("FLUSHDB")
    session = conn.call("HF.SESSION", "OPEN", HOUR)
    for n, words in enumerate(corrected, 1):
        answer(conn, "HF.ONCE", session, n, "HF.TXN", "THEN", 1, len(words), *words)
    for script in CORRECTED_SCRIPTS:
        answer(conn, "EVAL", f"{script} redis.call('INCR', 'completed')", 0)
        checked_pipeline(conn, [("EVALSHA", sha, 0, "GET", "completed"), ("EVALSHA", sha, 0, "DBSIZE")])
    conn.call("FLUSHDB")
    subscriber.close()
    wait_for("the end of the subscription", lambda: conn.call("PUBSUB", "NUMSUB", "news")[1] == 0)
    return [("LRANGE", "replies", 0, -1)]


def write_topics_and_tables(node):
    """Leaves a member in a group and a transaction open. Returns the questions, and the identities of the clients."""
    for topic in "once", "open":
        node.call("HF.TOPIC", "CREATE", topic)
    for statement in SCHEMA:
        node.call("SQL.EXEC", statement)
    kafka, p = Kafka(node.kafka_port), Producer(node, "x")
    idempotent = kafka.call(INIT_PRODUCER_ID, 0, "si", (None, 60000), "ihqh")[2:]
    for n in range(3):
        node.call("SQL.EXEC", f"INSERT INTO orders(note) VALUES ('order {n}')")
        assert kafka.produce("once", 0, batch([b"%d" % n], *idempotent, n)) == (0, n)
    node.call("HF.GROUP", "COMMIT", "offsets", "t", 0, 2)
    _, generation, _, _, member, _ = ask(kafka, JOIN, 3, 2, "readers", 600000, 600000, "", "consumer",
                                         [("range", b"m")])
    assert ask(kafka, SYNC, 2, 1, "readers", generation, member, [(member, b"a")]) == (0, b"a") and p.init() == 0
    for n, value in enumerate([b"aborted", b"pending"]):
        assert p.add(("open", [0])) == [0]
        assert p.kafka.produce("open", 0, batch([value], p.id, p.epoch, n, TRANSACTIONAL), p.name)[0] == 0
        assert p.end(False) == 0 if value == b"aborted" else p.add_group() == 0 and p.pend(3) == [0]
    questions = [("SQL.QUERY", COUNTS), ("SQL.QUERY", "PRAGMA integrity_check"), ("LRANGE", "ordered", 0, -1),
                 ("HF.GROUP", "OFFSET", "offsets", "t", 0), ("HF.GROUP", "OFFSET", "g", "t", 0)]
    return questions, {"idempotent": idempotent, "member": [generation, member], "producer": [p.id, p.epoch]}


def questions_of_tenant(tenant):
    read = "local t = {} for i = 1, ARGV[2] do t[i] = redis.call('GET', ARGV[1] .. i - 1) end return t"
    return [("EVAL_RO", read, 0, f"{tenant.group}:", len(tenant.values)), ("MGET", *tenant.expiring[:5]),
            ("EXPIRETIME", tenant.expiring[0]), ("SQL.QUERY", "DATABASE", tenant.name, "SELECT * FROM steps"),
            ("HF.GROUP", "OFFSET", tenant.group, tenant.name, 0)]


def questions_of_sample(name):
    return [("AUTH", name, password_of(name)), ("MGET", "step0", "step1", "n"), ("LRANGE", "steps", 0, -1),
            ("SQL.QUERY", "SELECT * FROM steps"), ("HF.GROUP", "OFFSET", "group", "steps", 0)]


def write_tenant(node):
    """The scripts of a transaction share their steps (R588), so the second one has no effect."""
    Sample(node, "acme")
    node.call("CONFIG", "SET", "script-steps", 5000000)
    loop = "for i = 1, 3e6 do end "
    pipeline(login(node, "acme"), ("MULTI",), ("EVAL_RO", loop, 0), ("EVAL", loop + "redis.call('INCR', 'n')", 0),
             ("EXEC",))
    return questions_of_sample("acme")


def three_nodes(server, options=()):
    c = cluster_here(3, ["--election-timeout", "3000", *options], server)
    c.nodes[0].extra += ["--commit-interval", "60000"]
    return c


def stop_committing(c):
    """Returns the leader. It is not node 1, which therefore applies entries without replying."""
    if level(c.nodes[0]) >= 2:
        if c.leader() is c.nodes[0]:
            c.nodes[0].call("HF.TRANSFER", 2)
        c.settle().call("CONFIG", "SET", "commit-interval", 60000)
    return c.leader()


def freeze(c):
    """Node 1 crashes with an unapplied journal. The others stop, so their databases have this release's result."""
    c.same_digest(c.up())
    digest = moment(c.nodes[0])[1]
    c.nodes[0].kill()
    for node in c.up():
        assert node.stop() == 0
    return digest


@contextlib.contextmanager
def in_a_copy():
    """For a backup, which would apply the journal of the original. Yields the path of the original."""
    original = os.getcwd()
    with scratch():
        shutil.copytree(original, ".", dirs_exist_ok=True)
        yield original


def make_cluster(server):
    """Three nodes with every kind of data, and their backups, archive, tier and export."""
    with Cluster(1, binary=server) as probe:
        known = level(probe.nodes[0])
    options = ["--tier-url", TIER] * (known >= 5)
    c, facts, named = three_nodes(server, options), {"level": known, "nodes": 3, "options": options}, []
    for node in c.nodes[1:] if known >= 6 else ():
        node.extra += ["--state-memory", "2mb"]
    if known >= 5:
        os.mkdir("archive")
        os.mkdir("tier")
        c.with_kafka()
    with c:
        if known >= 5:
            c.leader().call("CONFIG", "SET", "archive", ARCHIVE, "archive-interval", 500, "commit-interval", 50)
            wait_archived(c)
            tiers.create_tiered(c, "local.retention.bytes", 16000)
            tiers.produce(c.leader(), 0, 30)
            wait_for("a segment that is only in the tier", lambda: tiers.segments(c.leader())[0]["state"] == "remote")
        if known >= 6:
            tenant = Tenant("shop", c.leader())
            tenant.step(c.leader(), c.leader())
            tenant.make_runs(c.nodes[1:])
            named = questions_of_tenant(tenant)
        node = stop_committing(c)
        if known >= 5:
            questions, facts["clients"] = write_topics_and_tables(node)
            named += questions
        results = write_results(node) if known >= 4 else []
        keys, rest = write_keys(node)
        of_tenant = write_tenant(node) if known >= 7 else []
        facts.update(asked(node, keys=keys + results, rest=named + rest, tenant=of_tenant))
        if known >= 5:
            facts["archived"] = wait_archived(c)
        facts["digest"] = freeze(c)

    with in_a_copy() as saved, cluster_here(3, options, server) as c:
        node = c.nodes[2]
        run(server, "backup", "--out", f"{saved}/backup", "--node", f"127.0.0.1:{node.port}", *at(node))
        facts["backup"] = moment(node)[1]
        if known >= 7:
            run(server, "tenant", "export", "acme", "--out", f"{saved}/export", *at(node))
            run(server, "database", "link", "shop", f"{saved}/link.db", *at(node))
    return facts


def make_scripts(server):
    """Results that depend on the address of Lua's memory, which is another one under AddressSanitizer."""
    with three_nodes(server) as c:
        node, rng = stop_committing(c), random.Random(1)
        conn = node.conn()
        for words in CASES:
            answer(conn, "HF.ONCE", conn.call("HF.SESSION", "OPEN", HOUR), 1, *words)
        conn.call("EVAL", LAYOUT, 0)
        for i in range(25):
            answer(conn, "EVAL", random_script(rng), 1, "found", i)
        conn.call("CONFIG", "SET", "script-steps", 50000000)
        keys = store_golden_results(node, "golden")
        facts = asked(node, keys=[("GET", "layout"), ("HGETALL", "found"), ("MGET", *keys)])
        return {"level": level(node), "nodes": 3, **facts, "digest": freeze(c)}


def make_shards(server):
    """Two shards on one machine, which has crashed, with their backup and archive."""
    os.mkdir("archive")
    with machine_here(server, shards=2) as c:
        node, keys, groups = c.nodes[0], [c.key_in(0), c.key_in(1)], {}
        node.call("CONFIG", "SET", "archive", ARCHIVE, "archive-interval", 500)
        wait_for("a restore point", lambda: node.call("HF.ARCHIVE", "SYNC"))
        node.call("CONFIG", "SET", "commit-interval", 60000)
        node.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+fcall")
        node.call("FUNCTION", "LOAD", "#!lua name=read\nredis.register_function('read', "
                  "function(keys) return redis.call('GET', keys[1]) end)")
        node.call("HF.TOPIC", "CREATE", "t", "PARTITIONS", 2)
        for shard, key in enumerate(keys):
            node.call("SET", key, shard)
            node.call("HF.PRODUCE", "t", "PARTITION", shard, "VALUE", key)
            node.call("SQL.DATABASE", "CREATE", key)
            node.call("SQL.EXEC", "DATABASE", key, f"CREATE TABLE t AS SELECT {shard} AS shard")
            if level(node) >= 7:
                groups[f"tenant{shard}"] = questions_of_sample(Sample(node, name_in(c, shard)).name)
        groups["keys"] = [*(("SQL.QUERY", "DATABASE", key, "SELECT * FROM t") for key in keys),
                          ("AUTH", "app", "secret"), *(("FCALL", "read", 1, key) for key in keys)]
        facts = {"level": level(node), "records": keys, **asked(node, **groups)}
        wait_for("a restore point", lambda: node.call("HF.ARCHIVE", "SYNC"))
        c.machines[0].kill()
    with in_a_copy() as saved, machine_here(server) as c:
        c.settle_shards(2)
        run(server, "backup", "--out", f"{saved}/backup", *at(c.nodes[0]))
    return facts


def make_encrypted(server):
    """An encrypted backup and an encrypted archive."""
    os.mkdir("archive")
    os.rename(tiers.key_options(".")[1], "key")
    with Cluster(1, ["--archive-key-file", KEY_FILE], binary=server) as c:
        node = c.leader()
        node.call("CONFIG", "SET", "archive", ARCHIVE, "archive-interval", 100)
        wait_archived(c)
        node.call("SET", "secret", "value")
        node.call("HF.PRODUCE", "t", "VALUE", "record")
        run(server, "backup", "--out", "backup", "--key-file", "key", *at(node))
        return {"archived": wait_archived(c)}


def make_low_level(server, earlier):
    """0.1.0 stays at level 1 or 2 beside a member that runs an earlier commit. That member's directory is omitted."""
    c = three_nodes(server)
    c.nodes[2].binary = earlier
    with c:
        node = stop_committing(c)
        keys, rest = write_keys(node)
        facts = {"level": level(node), "nodes": 2, **asked(node, keys=keys, rest=rest), "digest": freeze(c)}
    shutil.rmtree("node3")
    return facts


def make_upgraded(server, earlier, is_finalized=False):
    """Three nodes that were upgraded from the previous release."""
    with three_nodes(earlier) as c:
        keys, rest = write_keys(c.leader())
        tenant = write_tenant(c.leader())
        change_server(c, c.nodes, server)
        node = stop_committing(c)
        if is_finalized:
            run(server, "upgrade", "finalize", "--yes", *at(node))
        node.call("INCR", "number")
        facts = asked(node, keys=keys, rest=rest, tenant=tenant)
        return {"level": level(node), "nodes": 3, **facts, "digest": freeze(c)}


def make_obsolete(server):
    """What 0.2.0 stored and later releases refuse or avoid: a limit without effect, names of functions that differ in
    case, and a backup with free pages."""
    with cluster_here(1, binary=server) as c:
        node = c.leader()
        node.call("CONFIG", "SET", "maxmemory", 1000, "maxmemory-policy", "allkeys-lru")
        node.call("FUNCTION", "LOAD", "#!lua name=old\n" + "\n".join(
            f"redis.register_function('{f}', function() return '{f}' end)" for f in ("twin", "TWIN", "cut\\0off")))
        for commands in ([("SET", f"key:{i}", "x" * 3000) for i in range(500)],
                         [("DEL", f"key:{i}") for i in range(10, 500)]):
            write_all(node, commands)
            change_server(c, c.nodes, server)
        run(server, "backup", "--out", "backup", *at(node))
        assert node.stop() == 0
    return {}


def make_indexes(server):
    """Indexes on expressions for which the SQLite 3.40 of this release computed NULL."""
    with cluster_here(1, binary=server) as c:
        for statement in ("CREATE TABLE d(x)", "CREATE INDEX e ON d(strftime('%F', x))",
                          "INSERT INTO d VALUES ('2026-01-01')", "CREATE INDEX f ON d(unixepoch(x, 'subsec'))"):
            c.leader().call("SQL.EXEC", statement)
        assert c.nodes[0].stop() == 0
    return {}


def make_setup(server):
    """The directory of `holdfast setup`."""
    run(server, "setup", "--out", "setup", "--tls", *(f"198.51.100.{i}" for i in (1, 2, 3)))
    return {}


def make_bucket(server):
    """A node of 0.3.0, which did not record the endpoint, and the objects of its encrypted archive."""
    os.rename(tiers.key_options(".")[1], "key")
    keys = "--archive-access-key", KEY, "--archive-secret-key", SECRET, "--archive-key-file", KEY_FILE
    with Cloud() as cloud, cluster_here(1, ["--archive-endpoint", cloud.endpoint, *keys], server) as c:
        c.leader().call("CONFIG", "SET", "archive", f"s3://{BUCKET}/old", "archive-interval", 100)
        wait_archived(c)
        assert c.nodes[0].stop() == 0
        for name in cloud.names():
            Path("objects", name).parent.mkdir(parents=True, exist_ok=True)
            Path("objects", name).write_bytes(cloud.objects[name])
    return {}


def make_reverted(server):
    """A node that has returned to a snapshot. Its log and the archive's end with the same bytes, because the barriers
    of 0.5.0 contain no random number. The write before them differs."""
    os.mkdir("archive")
    with cluster_here(1, binary=server) as c:
        node, ends = c.leader(), []
        node.call("CONFIG", "SET", "archive", ARCHIVE, "archive-interval", 100)
        wait_archived(c)
        assert node.stop() == 0
        shutil.copytree("node1", "snapshot")
        for value in "lost", "else":
            node.start().wait_ready().call("SET", "k", value)
            change_server(c, c.nodes, server)
            ends.append((moment(node)[0], node.info()["raft_term"]))
            if value == "lost":
                wait_for("the barrier", lambda: status(node)["newest-index"] >= ends[0][0])
            assert node.stop() == 0
            if value == "lost":
                shutil.rmtree("node1")
                os.rename("snapshot", "node1")
                os.rename("archive", "absent")
        os.rename("absent", "archive")
        assert ends[0] == ends[1], ends
    return {}


MAKERS = {"cluster": make_cluster, "scripts": make_scripts, "shards": make_shards, "encrypted": make_encrypted,
          "level-1": make_low_level, "level-2": make_low_level, "held-at-level-7": make_upgraded,
          "finalized": lambda *servers: make_upgraded(*servers, is_finalized=True), "obsolete": make_obsolete,
          "indexes": make_indexes, "setup": make_setup, "bucket": make_bucket, "reverted": make_reverted}


def main(release, build, *fixtures):
    for fixture in fixtures or ("cluster", "scripts", "shards", "encrypted"):
        name, *earlier = fixture.split("=")
        servers = [os.path.abspath(f"{folder}/holdfastd") for folder in (build, *earlier)]
        with scratch():
            pack(f"{release}/{name}", MAKERS[name](*servers))
        print(f"made {release}/{name}", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:]) if len(sys.argv) > 2 else sys.exit(__doc__)
