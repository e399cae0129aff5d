"""The cases of test_amplification_connections.py: what a connection can hold or wait for, and what ends the wait.

A case is a function of the number of connections and of the things that each one holds. It returns a Plan."""
import dataclasses
import functools
import gzip
import json
import struct

import kafka_wire
from crowds import DONE, PASSWORD, Hrana, Kafka, Page, Redis, Refusal, commands, kafka_request
from kafka_wire import FETCH, PRODUCE

LAST = b"is-last"
JOIN_GROUP, SYNC_GROUP = 11, 14
FOREVER_MS = 1800000
TIMEOUT_MS = 300


@dataclasses.dataclass
class Plan:
    hold: object           # a coroutine of a client; it ends when the state exists, or the request is on its way
    finish: object = None  # a coroutine that runs during the trigger, and ends when its effect has arrived
    prepare: list = ()     # commands of the crowd's user
    trigger: list = ()     # likewise
    operate: list = ()     # a trigger from the administrator
    waits: bool = False    # the trigger ends the state, so the crowd holds it again before it disconnects
    closes: bool = False   # the trigger closes the connections


@dataclasses.dataclass
class Case:
    name: str
    plan: object
    covers: list           # names of commands, Kafka APIs and HTTP routes
    connections: int = 2000
    things: int = 5000     # both at scale 1
    connections_max: int = 9000
    things_max: int = 60000
    client: type = Redis
    is_for_tenants: bool = True


CASES = {}


def case(covers="", *sizes, **options):
    def add(plan, name=None):
        name = name or plan.__name__
        CASES[name] = Case(name, plan, covers.split(",") if covers else [], *sizes, **options)
        return plan
    return add


def names(n, prefix="k"):
    return [f"{prefix}{i}" for i in range(n)]


def mset(keys):
    return "MSET", *(word for key in keys for word in (key, 1))


def asks(*all_words):
    data = commands(*all_words)
    return lambda c: c.ask(data)


def sends(*all_words):
    data = commands(*all_words)
    return lambda c: c.send(data)


def receives(text):
    return lambda c: c.until(text)


# ---- subscriptions and caches

@case("subscribe", 8000, 20000, things_max=10**6)
def messages(_, n):
    return Plan(asks(("SUBSCRIBE", "c")), receives(LAST),
                trigger=[("PUBLISH", "c", "x")] * n + [("PUBLISH", "c", LAST)])


def channels(subscribe, publish, suffix, _, n):
    return Plan(asks((subscribe, *(f"{name}.{suffix}" for name in names(n)))), receives(LAST),
                trigger=[(publish, f"{name}.", "x") for name in names(n)[:100]] + [(publish, "k0.", LAST)])


for each in ("subscribe", "publish", ""), ("ssubscribe", "spublish", ""), ("psubscribe", "publish", "*"):
    case(each[0])(functools.partial(channels, *each), each[0])


@case("subscribe", 5000, 10000)
def keyspace_events(_, n):
    return Plan(asks(("SUBSCRIBE", "__keyevent@0__:set")), receives(LAST),
                [("CONFIG", "SET", "notify-keyspace-events", "EA")], [mset([*names(n), LAST])])


@case("hf.watch")
def watched_names(_, n):
    return Plan(asks(*(("HF.WATCH", key) for key in (*names(n), LAST))), receives(LAST),
                trigger=[mset([*names(n), LAST])])


@case("hf.watch", 5000, 10000)
def watched_prefix(_, n):
    return Plan(asks(("HF.WATCH", "", "PREFIX")), receives(LAST), trigger=[mset(names(n)), mset([LAST])])


@case("client|tracking")
def tracked_keys(_, n):
    return Plan(asks(("CLIENT", "TRACKING", "ON"), ("MGET", *names(n))), asks(), trigger=[mset(names(n))])


@case("client|tracking")
def tracked_keys_flushed(n_connections, n):
    return Plan(tracked_keys(n_connections, n).hold, receives(b"invalidate"), [mset(names(n))], [("FLUSHALL",)])


@case("client|tracking", 5000, 10000)
def broadcast(_, n):
    return Plan(asks(("CLIENT", "TRACKING", "ON", "BCAST")), receives(b"invalidate"), trigger=[mset(names(n))])


@case("client|tracking", 60, 1000, things_max=1000)
def tracked_prefixes(n_connections, n):
    def hold(c):
        return c.ask(commands(("CLIENT", "TRACKING", "ON", "BCAST",
                               *(word for name in names(n) for word in ("PREFIX", f"{c.number}{name}.")))))
    return Plan(hold, receives(b"invalidate"),
                trigger=[mset(f"{i}{name}." for i in range(n_connections) for name in names(min(n, 50)))])


@case("monitor", 2000, 5000, is_for_tenants=False)
def monitor(_, n):
    return Plan(asks(("MONITOR",)), receives(LAST), trigger=[("SET", key, 1) for key in (*names(n), LAST)])


# ---- other ends of subscriptions

def ended_by(words, _, n):
    return Plan(asks(("SUBSCRIBE", *names(n))), receives(LAST), operate=words, closes=True)


case()(functools.partial(ended_by, [("CLIENT", "KILL", "USER", "busy")]), "killed")
case()(functools.partial(ended_by, [("HF.TENANT", "DROP", "busy")]), "tenant_dropped")
case(is_for_tenants=False)(functools.partial(ended_by, [("ACL", "SETUSER", "busy", "resetchannels")]), "rights_revoked")


@case(is_for_tenants=False)
def rights_narrowed(_, n):
    return Plan(asks(("SUBSCRIBE", *names(n))), operate=[("ACL", "SETUSER", "busy", "resetchannels", "&k*")])


@case()
def reset(_, n):
    return Plan(asks(("SUBSCRIBE", *names(n))), asks(("RESET",), ("AUTH", "busy", PASSWORD)))


# ---- transactions and options

@case("watch", things_max=4096)
def watch(_, n):
    return Plan(asks(("WATCH", *names(n))), asks(("MULTI",), ("SET", "k", 1), ("EXEC",)), trigger=[mset(names(n))])


@case("multi")
def multi(_, n):
    queued = b"MULTI\r\n" + commands(*(("EXISTS", key) for key in names(n)))

    async def hold(c):
        await c.ask(queued + b"MULTI\r\n", b"can not be nested\r\n")
        c.errors.clear()
    return Plan(hold, lambda c: c.ask(b"DISCARD\r\n" + commands()), waits=True)


@case("himport|prepare")
def fieldsets(_, n):
    return Plan(asks(("HIMPORT", "PREPARE", "f", *names(n))), asks(("HIMPORT", "DISCARDALL")), waits=True)


@case("himport|prepare", 300, 100, things_max=400)
def long_fieldsets(_, n):
    return Plan(asks(("HIMPORT", "PREPARE", "f", *names(n, "x" * 10000))))


@case("hello,auth,select,readonly,client|setname,client|setinfo,client|no-touch,client|reply,hf.consistency,hf.token",
      8000, 100, things_max=250)
def options(_, n):
    return Plan(asks(("AUTH", "busy", PASSWORD), ("SELECT", 1), ("READONLY",), ("CLIENT", "SETNAME", "x" * n),
                     ("CLIENT", "SETINFO", "LIB-NAME", "x" * n), ("CLIENT", "NO-TOUCH", "ON"),
                     ("CLIENT", "REPLY", "ON"), ("HF.CONSISTENCY", "SESSION"), ("HF.TOKEN", "ON")))


# ---- blocking commands

def pushes(key, n):
    return [("RPUSH", key, *range(n))]


def adds(key, n):
    return [("ZADD", key, *(word for i in range(n) for word in (i, i)))]


def appends(key, n):
    return [("XADD", key, "*", "f", "v")] * n


def blocked(words, trigger, n_connections, n):
    keys = names(n)
    return Plan(sends(words(keys)), receives(DONE), trigger=trigger(keys[-1], n_connections), waits=True)


for name, *each in (
        ("blpop", lambda keys: ("BLPOP", *keys, 0), pushes), ("brpop", lambda keys: ("BRPOP", *keys, 0), pushes),
        ("blmpop", lambda keys: ("BLMPOP", 0, len(keys), *keys, "LEFT"), pushes),
        ("bzpopmin", lambda keys: ("BZPOPMIN", *keys, 0), adds),
        ("bzpopmax", lambda keys: ("BZPOPMAX", *keys, 0), adds),
        ("bzmpop", lambda keys: ("BZMPOP", 0, len(keys), *keys, "MIN"), adds)):
    case(name)(functools.partial(blocked, *each), name)


@case("blpop")
def blpop_timeout(_, n):
    return Plan(sends(("BLPOP", *names(n), TIMEOUT_MS / 1000)), receives(DONE))


@case("xread")
def xread(_, n, before=()):
    return Plan(sends((*before, "XREAD", "BLOCK", 0, "STREAMS", *names(n), *["0"] * n)), receives(DONE),
                trigger=appends("k0", 1))


@case("hf.read")
def xread_at_a_level(n_connections, n):
    return xread(n_connections, n, ("HF.READ", "SESSION"))


@case("xreadgroup")
def xreadgroup(n_connections, n):
    return Plan(sends(("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "BLOCK", 0, "STREAMS", *names(n), *[">"] * n)),
                receives(DONE), [("XGROUP", "CREATE", key, "g", 0, "MKSTREAM") for key in names(n)],
                appends("k0", n_connections), waits=True)


def moves(words, n_connections, n):
    """These have one key, so the things are the commands that wait behind them."""
    return Plan(sends(words, *[("ECHO", "x")] * n), receives(DONE), trigger=pushes("k", n_connections), waits=True)


for each in ("blmove", "k", "target", "LEFT", "LEFT", 0), ("brpoplpush", "k", "target", 0):
    case(each[0], 2000, 500, things_max=1000)(functools.partial(moves, each), each[0])


@case("hf.wait", 2000, 500, things_max=1000)
def tokens(_, n):
    async def finish(c):
        await c.until(DONE)
        c.errors = [] if b"TIMEOUT" in b"".join(c.errors) else [c.errors]
    return Plan(sends(("HF.WAIT", 10**12, TIMEOUT_MS), *[("ECHO", "x")] * n), finish)


# ---- topics

PARTITIONS = {"connections": 3000, "things": 1000, "things_max": 10000}


def topic(n):
    return [("HF.TOPIC", "CREATE", "t", "PARTITIONS", n)]


def produces(n):
    return [("HF.PRODUCE", "t", "PARTITION", partition, "VALUE", LAST) for partition in range(min(n, 10))]


@case("hf.fetch", **PARTITIONS)
def native_fetch(_, n):
    return Plan(sends(("HF.FETCH", "t", *(word for i in range(n) for word in (i, 0)), "BLOCK", FOREVER_MS)),
                receives(DONE), topic(n), produces(n))


def fetch_request(n, wait_ms, session=0, epoch=-1):
    topics = [("t", [(i, -1, 0, -1, 1 << 20) for i in range(n)])] if n else []
    return kafka_request(FETCH, 11, -1, wait_ms, 1, 50 << 20, 0, session, epoch, topics, [], "")


async def fetched(c):
    if LAST not in await c.response():
        raise Refusal("the response has no record")


@case("Fetch,SaslHandshake,SaslAuthenticate", client=Kafka, **PARTITIONS)
def fetch(_, n):
    request = fetch_request(n, FOREVER_MS)
    return Plan(lambda c: c.send(request), fetched, topic(n), produces(n))


@case("Fetch", client=Kafka, **PARTITIONS)
def fetch_timeout(_, n):
    request = fetch_request(n, TIMEOUT_MS)
    return Plan(lambda c: c.send(request), Kafka.response, topic(n), waits=True)


@case("Fetch", client=Kafka, **PARTITIONS)
def fetch_session(_, n):
    first, full = fetch_request(n, 0, epoch=0), fetch_request(n, FOREVER_MS)

    async def hold(c):
        await c.send(first)
        session, = struct.unpack_from(">i", await c.response(), 6)
        await c.send(fetch_request(0, FOREVER_MS, session, 1) if session else full)
    return Plan(hold, fetched, topic(n), produces(n))


def producing(request, n_partitions):
    async def finish(c):
        if error := struct.unpack_from(">h", await c.response(), -22)[0]:
            raise Refusal(f"error {error} of Produce")
    return Plan(lambda c: c.send(request), finish, topic(n_partitions))


@case("Produce", 400, 100, client=Kafka, things_max=10000)
def produce(_, n):
    batch = kafka_wire.batch([b"x"])
    return producing(kafka_request(PRODUCE, 3, None, -1, 30000, [("t", [(i, batch) for i in range(n)])]), n)


@case("Produce", 400, 60000, client=Kafka)
def produce_compressed(_, n):
    plain = kafka_wire.batch([b"x" * 20] * n, attributes=1)
    data = plain[21:61] + gzip.compress(plain[61:])
    batch = struct.pack(">qiibI", 0, len(data) + 9, -1, 2, kafka_wire.crc32c(data)) + data
    return producing(kafka_request(PRODUCE, 3, None, -1, 30000, [("t", [(0, batch)])]), 1)


def join(c, n):
    """The metadata of a member has about 10 bytes for each topic. Groups have 100 members."""
    return kafka_request(JOIN_GROUP, 1, f"g{c.number // 100}", 60000, 60000, "", "test", [("p", b"x" * 10 * n)])


@case("JoinGroup", 3000, 100, client=Kafka)
def join_group(_, n):
    return Plan(lambda c: c.send(join(c, n)), lambda c: c.decoded(JOIN_GROUP, 1))


@case("SyncGroup", 3000, 100, client=Kafka)
def sync_group(_, n):
    """The members wait for their leader, which sends nothing."""
    async def hold(c):
        await c.send(join(c, n))
        _, generation, _, leader, member, _ = await c.decoded(JOIN_GROUP, 1)
        if member != leader:
            await c.send(kafka_request(SYNC_GROUP, 0, f"g{c.number // 100}", generation, member, []))
    return Plan(hold)


# ---- SQL

TABLES = {"connections": 200, "things": 1000, "things_max": 2000}


def tables(n):
    columns = ", ".join(f"column_{i} TEXT NOT NULL DEFAULT ''" for i in range(30))
    return [("SQL.EXEC", f"CREATE TABLE {name}(id INTEGER PRIMARY KEY, {columns})") for name in names(n, "t")]


def executes(*statements):
    return json.dumps([{"type": "execute", "stmt": {"sql": sql}} for sql in statements]).encode()


def runs(requests):
    async def run(c):
        await c.pipeline(requests)
        await c.results()
    return run


@case("POST /v2/pipeline,POST /v3/pipeline,sql.run", client=Hrana, **TABLES)
def read_transactions(_, n):
    return Plan(runs(executes("BEGIN TRANSACTION READONLY", "SELECT * FROM t0")), runs(executes("SELECT * FROM t1")),
                tables(n), [("SQL.EXEC", "CREATE TABLE IF NOT EXISTS another(x)")])


@case("POST /v3/pipeline", 200, 1000, client=Hrana, things_max=1024)
def stored_statements(_, n):
    requests = [{"type": "store_sql", "sql_id": i, "sql": f"SELECT '{'x' * 200}'"} for i in range(n)]
    return Plan(runs(json.dumps(requests).encode()), runs(b'[{"type":"execute","stmt":{"sql_id":0}}]'))


@case("POST /v3/pipeline", 200, 1000, client=Hrana)
def waiting_writers(_, n):
    requests = executes("BEGIN IMMEDIATE", *["UPDATE t0 SET id = 1"] * n, "ROLLBACK")
    return Plan(lambda c: c.pipeline(requests), Hrana.results, tables(1))


def unread(path, body, _, n):
    async def hold(c):
        await c.post(path, body)
        await c.headers()
    rows = f"WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT {n}) SELECT hex(zeroblob(500)) FROM c"
    return Plan(hold, None, [("SQL.EXEC", "CREATE TABLE t(x)"), ("SQL.EXEC", f"INSERT INTO t {rows}")])


case("POST /v3/cursor", 200, 1000, client=Hrana)(functools.partial(
    unread, "/v3/cursor", {"batch": {"steps": [{"stmt": {"sql": "SELECT * FROM t"}}]}}), "unread_cursors")
case("GET /dump", 200, 1000, client=Hrana)(functools.partial(unread, "/dump", None), "unread_dumps")


@case("sql.pages|begin,sql.pages|read", **TABLES)
def snapshots(_, n):
    return Plan(asks(("SQL.PAGES", "BEGIN", "default")), asks(("SQL.PAGES", "END", "default")), tables(n),
                [("SQL.EXEC", f"INSERT INTO {name} DEFAULT VALUES") for name in names(n, "t")], waits=True)


@case("sql.pages|lock,sql.pages|write", 200, 1000)
def locks(_, n):
    """Each one waits for the writer, and then sends pages that it never commits."""
    page = struct.pack("<IHHH", 2, 1, 0, 100) + b"x" * 100
    return Plan(sends(("SQL.PAGES", "LOCK", "default", bytes(24), 60000), ("SQL.PAGES", "WRITE", "default", page),
                      ("SQL.PAGES", "UNLOCK", "default"), *[("ECHO", "x")] * n), receives(DONE), tables(1))


# ---- the page

@case("", 64, 5000, client=Page, connections_max=64, is_for_tenants=False)
def page_sessions(_, n):
    held = [["CLIENT", "TRACKING", "ON"], ["MGET", *names(n)], ["HIMPORT", "PREPARE", "f", *names(n)],
            ["WATCH", *names(min(n, 4096))], ["MULTI"], ["EXISTS", *names(n)]]

    def run(all_words):
        body = json.dumps({"commands": all_words}).encode()

        async def post(c):
            await c.post("/ui/run", body)
            await c.response()
        return post
    return Plan(run(held), run([["EXEC"]]), trigger=[mset(names(n))], waits=True)


# ---- requests without a case

def spelled_out(text):
    """From "a b|c,d" to {"a", "b|c", "b|d"}."""
    return {f"{name}{bar}{sub}" for word in text.split() for name, bar, subs in [word.partition("|")]
            for sub in subs.split(",")}


# They end state, set a flag, or leave nothing in the connection after their reply. What they store is replicated, and
# counts towards the limits of the data. The data commands of Redis that cannot block are not listed.
STATELESS = spelled_out("""
    ping echo quit reset wait waitaof info time lastsave role shutdown readwrite asking publish spublish unsubscribe
    punsubscribe sunsubscribe exec discard unwatch eval evalsha fcall replconf himport|discard,discardall
    client|id,getname,info,list,kill,unblock,pause,unpause,no-evict,trackinginfo,caching,getredir
    pubsub|channels,numsub,numpat,shardchannels,shardnumsub config|get,set,resetstat,rewrite
    command|count,info,docs,list,getkeys,getkeysandflags debug|sleep,set-active-expire,digest memory|stats module|list
    slowlog|get,len,reset latency|latest,history,reset cluster|slots,shards,nodes,info,myid,keyslot,countkeysinslot
    sentinel|get-master-addr-by-name,master,masters,replicas,slaves,sentinels,ckquorum,myid
    script|load,exists,flush,kill,debug function|dump,list,stats,kill
    acl|setuser,deluser,getuser,list,users,dryrun,load,save,whoami,cat,genpass,log
    hf.unwatch hf.transfer hf.node hf.history hf.hotkeys hf.top hf.space hf.hreplace hf.getv hf.cas hf.atomic hf.txn
    hf.once hf.lock hf.unlock hf.fenced hf.produce hf.member|list,add,remove,promote,demote,replace,spare,accept-loss
    hf.member|choice hf.backup|read,end,point hf.compact|start,status hf.archive|status,base,sync hf.check|start,status
    hf.mrestore hf.upgrade|finalize,check hf.session|open,keepalive,close,info,list
    hf.lease|grant,keepalive,revoke,attach,info,list hf.tier|keys,status,segments,adopt hf.follow|claim,apply,end,list
    hf.topic|create,alter,delete,trim,restore,replace,list,describe,offsets,seek
    hf.group|commit,offset,offsets,list,describe,reset,delete
    hf.shard|list,map,assign,unassign,check,untagged,split,prefer,pin,stage,lock,unlock,spare,sizes
    hf.tenant|use,create,limit,drop,list,info,stage,complete,switch
    hf.timer|set,cancel,get,list,resume,restore
    sql.exec sql.query sql.stats sql.export sql.database|create,alter,drop,dismiss,list sql.import|pages,finish
    sql.pages|nodes,end,unlock,commit,check
    ListOffsets Metadata OffsetCommit OffsetFetch FindCoordinator Heartbeat LeaveGroup DescribeGroups ListGroups
    ApiVersions CreateTopics DeleteTopics DeleteRecords InitProducerId OffsetForLeaderEpoch AddPartitionsToTxn
    AddOffsetsToTxn EndTxn TxnOffsetCommit DescribeAcls CreateAcls DeleteAcls DescribeConfigs AlterConfigs
    AlterReplicaLogDirs DescribeLogDirs CreatePartitions CreateDelegationToken RenewDelegationToken
    ExpireDelegationToken DescribeDelegationToken DeleteGroups ElectLeaders IncrementalAlterConfigs
    AlterPartitionReassignments ListPartitionReassignments OffsetDelete DescribeClientQuotas AlterClientQuotas
    DescribeUserScramCredentials AlterUserScramCredentials DescribeCluster DescribeProducers DescribeTransactions
    ListTransactions ConsumerGroupHeartbeat ConsumerGroupDescribe
""") | {"POST /", "POST /v1/execute", "POST /v1/batch"}
# Only administrators can start a copy of the whole state.
FOR_ADMINISTRATORS = {"sync", "hf.backup|start"}
