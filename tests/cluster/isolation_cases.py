"""Valid requests for each command, Kafka API and HTTP route that a tenant may use. See test_tenant_isolation.py.

A name in braces is an attribute of the resident (isolation_residents.py) at whose data the request is aimed."""
import functools
import hashlib
import shlex

from hrana_wire import CLOSE, execute
from kafka_clients import BROKER, TOPIC, TRANSACTIONAL, new
from kafka_wire import batch

HOUR = 3600000
SCRIPT = "return redis.call('GET', 'string')"
SHA = hashlib.sha1(SCRIPT.encode()).hexdigest()
LIBRARY = ("#!lua name=lib\nredis.register_function{{function_name='f', flags={{'no-writes'}}, "
           "callback=function() return '{mark}' end}}")

# Every resident has these names. A case that mentions one runs without it, and again after these commands.
DATA = {
    "string": "SET string {mark} EXAT 4000000000",
    "number": "SET number 5",
    "hash": "HSET hash field {mark} ; HEXPIREAT hash 4000000000 FIELDS 1 field",
    "list": "RPUSH list {mark} item {mark}",
    "set": "SADD set item {mark}",
    "zset": "ZADD zset 1 item 1 {mark}",
    "geo": "GEOADD geo 1 1 item 1.1 1 {mark}",
    "hyper": "PFADD hyper {mark}",
    "stream": "XADD stream 1-1 f {mark} ; XADD stream 2-1 f {mark} ; XGROUP CREATE stream g 0 ; "
              "XREADGROUP GROUP g reader COUNT 1 STREAMS stream >",
    SHA: f'SCRIPT LOAD "{SCRIPT}"',
    "lib": f'FUNCTION LOAD REPLACE "{LIBRARY}"',
    "topic": "HF.TOPIC CREATE topic PARTITIONS 1 ; HF.PRODUCE topic VALUE {mark}",
    "group": "HF.PRODUCE topic VALUE {mark} ; HF.GROUP COMMIT group topic 0 1",
    "timer": "HF.TIMER SET timer AT 4000000000000 SET timer {mark}",
    "rows": "SQL.EXEC \"CREATE TABLE rows AS SELECT '{mark}' AS v\"",
    "code": "SQL.EXEC \"CALL hf_deploy('', 'return {{{mark} = function() end}}')\" ; SQL.EXEC 'CALL {mark}()'",
}
# What FLUSHALL leaves.
REMOVAL = {SHA: "SCRIPT FLUSH", "lib": "FUNCTION FLUSH", "topic": "HF.TOPIC DELETE topic ; HF.TOPIC DELETE fresh",
           "group": "HF.GROUP DELETE group ; HF.TOPIC DELETE topic", "rows": "SQL.EXEC 'DROP TABLE IF EXISTS rows'",
           "timer": "HF.TIMER CANCEL timer",
           "code": "SQL.EXEC 'ALTER TABLE hf_code RENAME TO code' ; SQL.EXEC 'DROP TABLE IF EXISTS code'"}

# "commands: arguments". After "#" come further names of DATA, and after "<" a command that must precede.
# Other clients are blocked on `queue`, `events` and `waited`, and are subscribed to `channel`.
COMMANDS = f"""
ping quit reset time role lolwut readonly readwrite hf.consistency hf.token multi unwatch module|list command:
client|id client|getname client|info client|list client|trackinginfo client|getredir acl|whoami acl|cat acl|genpass:
command|count command|list himport|discardall hf.unwatch script|kill function|kill:
echo client|setname: word
hello: 3
auth: {{login}} {{password}}
select: 1
wait: 0 1
waitaof: 0 0 1
hf.wait: 1
info: everything
config|get: *
slowlog|get slowlog|len:
config|set: notify-keyspace-events Kx
command|info command|docs: get
command|getkeys command|getkeysandflags: GET string
client|setinfo: LIB-NAME word
client|list client|kill: ID {{client}}
client|kill: ADDR {{address}}
client|kill: USER {{user}} TYPE pubsub
client|list client|kill: TYPE pubsub
client|unblock: {{client}}
client|no-evict client|no-touch client|reply: ON
client|tracking: ON REDIRECT {{client}}
client|caching: YES < CLIENT TRACKING ON OPTIN
exec discard hf.atomic: < MULTI

get getdel getex strlen digest dump del unlink exists touch type persist watch hf.getv bitcount delex: string
ttl pttl expiretime pexpiretime memory|usage object|encoding object|freq object|idletime object|refcount: string
expire pexpire expireat pexpireat: string 3900000000000
randomkey dbsize flushdb flushall: # string
keys: * # string
scan: 0 COUNT 1000 # string
rename renamenx copy: string fresh
copy: string string DB 1 REPLACE
move getbit bitpos: string 1
swapdb: 0 1 # string
restore: string 0 {{dumped}} REPLACE
hf.mrestore: REPLACE string 0 {{dumped}} fresh 0 {{dumped}}
set setnx getset append mset msetnx: string word
delifeq: string {{mark}}
setex psetex: string {HOUR} word
msetex: 1 string word
mget lcs: string number
getrange substr: string 0 -1
setrange setbit: string 0 1
bitop: OR number string
bitfield: string INCRBY u8 0 1
bitfield_ro: string GET u8 0
incr decr increx: number
incrby decrby incrbyfloat: number 2
hf.cas: string VALUE {{mark}} word
hf.read: linearizable GET string
hf.read: session GET string
hf.txn: THEN 2 2 GET string 2 DEL string

hgetall hkeys hvals hlen hrandfield: hash
hget hmget hdel hexists hstrlen: hash field
hset hmset hsetnx hf.hreplace hincrby hincrbyfloat: hash other 1
hscan: hash 0
hexpire hpexpire hexpireat hpexpireat: hash 3900000000 FIELDS 1 field
httl hpttl hexpiretime hpexpiretime hpersist hgetex hgetdel: hash FIELDS 1 field
hsetex: hash FIELDS 1 field word
himport|prepare: names field
himport|discard: names
himport|set: hash names word < HIMPORT PREPARE names field

lpop rpop llen: list
lpush rpush lpushx rpushx lpos: list item
rpush: queue item
lrem lset: list 0 item
ltrim lrange: list 0 1
lindex: list 0
linsert: list BEFORE item word
lmpop: 1 list LEFT
lmove lmovem: list queue LEFT LEFT
rpoplpush: list queue
blpop brpop: list 0.01
blmove: list queue LEFT LEFT 0.01
brpoplpush: list queue 0.01
blmpop: 0.01 1 list LEFT
sort sort_ro: list ALPHA GET * # string
sort: list ALPHA STORE queue

scard smembers sinter sunion sdiff: set
sadd spop srandmember: set 9
srem sismember smismember: set item
smove: set fresh item
sscan: set 0
sintercard: 1 set
sinterstore sunionstore sdiffstore: string set

zcard zpopmin zpopmax: zset
zadd zincrby: zset 2 item
zrem zscore zmscore zrank zrevrank: zset item
zrandmember: zset 9
zscan: zset 0
zrange zrevrange zrangebyscore zcount zremrangebyrank zremrangebyscore: zset 0 9
zrevrangebyscore: zset 9 0
zrangebylex zlexcount zremrangebylex: zset - +
zrevrangebylex: zset + -
zrangestore: string zset 0 9
zunion zinter zdiff zintercard: 1 zset
zunionstore zinterstore zdiffstore: string 1 zset
zmpop: 1 zset MAX
bzpopmin bzpopmax: zset 0.01
bzmpop: 0.01 1 zset MAX

pfadd: hyper word
pfcount: hyper
pfmerge: fresh hyper
geoadd: geo 2 2 item
geopos geohash geodist: geo item item
geosearch: geo FROMLONLAT 1 1 BYRADIUS 99 km
geosearchstore: string geo FROMLONLAT 1 1 BYRADIUS 99 km
georadius georadius_ro: geo 1 1 99 km
georadiusbymember georadiusbymember_ro: geo item 99 km

xlen xinfo|stream xinfo|groups: stream
xadd: stream 3-1 f word
xadd: events 3-1 f word
xtrim: stream MAXLEN 0
xdel xsetid: stream 2-1
xdelex: stream IDS 1 1-1
xcfgset: stream IDMP-DURATION 50
xidmprecord: stream p a 1-1
xrange: stream - +
xrevrange: stream + -
xread: BLOCK 10 STREAMS stream 0
xreadgroup: GROUP g reader BLOCK 10 STREAMS stream >
xgroup|create: stream other 0
xgroup|setid xgroup|createconsumer xack: stream g 1-1
xgroup|destroy xpending xinfo|consumers: stream g
xgroup|delconsumer: stream g reader
xackdel: stream g IDS 1 1-1
xnack: stream g FAIL IDS 1 1-1
xclaim xautoclaim: stream g other 0 1-1

publish spublish: channel word
subscribe unsubscribe ssubscribe sunsubscribe pubsub|numsub pubsub|shardnumsub: channel
psubscribe punsubscribe pubsub|channels pubsub|shardchannels: *
pubsub|numpat:
hf.watch: s PREFIX LIST # string

eval eval_ro: "{SCRIPT}" 0 # {SHA}
evalsha evalsha_ro: {SHA} 0 # string
script|load: "{SCRIPT}" # {SHA}
script|exists: {SHA}
script|flush: # {SHA}
script|debug: NO
fcall fcall_ro: f 0 # lib
function|load: REPLACE "{LIBRARY.replace('{mark}', 'word').replace(chr(10), '{newline}')}"
function|delete: lib
function|list: WITHCODE # lib
function|flush function|dump function|stats: # lib
function|restore: {{functions}} FLUSH # lib

hf.lease|grant hf.session|open: {HOUR}
hf.lease|list hf.session|list:
hf.lease|keepalive hf.lease|info hf.lease|revoke: {{lease}}
hf.lease|attach: {{lease}} fresh < SET fresh 1
hf.session|keepalive hf.session|info hf.session|close: {{session}}
hf.once: {{session}} 1 GETSET once word
hf.lock: lock {HOUR}
hf.lock: fresh LEASE {{lease}}
hf.unlock: lock {{token}}
hf.fenced: lock {{token}} GETDEL string

hf.timer|set: timer AT 4000000000000 DEL timer
hf.timer|get hf.timer|cancel hf.timer|resume: timer
hf.timer|list: 0 # timer

hf.topic|create: fresh # topic
hf.topic|list hf.group|list: # group
hf.topic|describe hf.topic|offsets hf.topic|delete: topic
hf.topic|alter: topic PARTITIONS 2
hf.topic|trim: topic 0 END
hf.topic|seek: topic 0
hf.topic|restore: fresh 0 5 # topic < HF.TOPIC CREATE fresh
hf.topic|replace: topic APPLY ""
hf.produce: topic VALUE word
hf.produce: waited VALUE word
hf.fetch: topic 0 FIRST
hf.group|commit: group topic 0 0
hf.group|offset: group topic 0
hf.group|offsets hf.group|describe hf.group|delete: group
hf.group|reset: group topic FIRST

sentinel|get-master-addr-by-name sentinel|master sentinel|ckquorum: mymaster
sentinel|replicas sentinel|slaves sentinel|sentinels: mymaster
sentinel|masters sentinel|myid:

sql.query: "SELECT * FROM rows"
sql.query: "SELECT name FROM sqlite_schema" # rows
sql.query: DATABASE {{database}} "SELECT * FROM rows"
sql.exec: "DELETE FROM rows RETURNING v"
sql.exec: DATABASE {{database}} "DELETE FROM rows RETURNING v"
sql.run: {{steps}} # rows
sql.stats: # code
sql.stats: DATABASE {{database}} LEADER # code
sql.pages|begin sql.pages|end sql.pages|unlock sql.pages|nodes: {{database}} # rows
sql.pages|check: {{database}} INCR k # rows
sql.pages|begin: default {{version}} # rows
sql.pages|read: default {{version}} 2 1 # rows
sql.pages|read: {{database}} {{version}} 2 1 # rows
sql.pages|lock: default {{version}} 10000 # rows
sql.pages|lock: {{database}} {{version}} 10000 # rows
sql.pages|write: {{database}} {{differences}} # rows < SQL.PAGES LOCK {{database}} {{version}} 10000
sql.pages|commit: default {{version}} 2 0 '' '' {{session}} 1 0 # rows
sql.pages|commit: {{database}} {{version}} 2 0 '' '' {{session}} 1 0 # rows
"""

# Commands without a successful case, and their errors.
ALWAYS_FAIL = {"script|kill": "NOTBUSY", "function|kill": "NOTBUSY", "object|freq": "ERR An LFU"}
# These have HF_CMD_TENANT only for administrators, after HF.TENANT USE.
AFTER_USE = {"sql.database|alter", "sql.database|dismiss", "sql.database|list", "sql.import|pages", "sql.import|finish",
             "sql.export", "hf.tenant|complete", "hf.timer|restore"}
# The numbers in these replies depend on the clock, the connection or the cluster.
VARYING = {"time", "hello", "client|id", "client|info", "wait", "waitaof", "hf.token", "hf.wait", "info",
           "object|idletime", "xinfo|consumers", "hf.watch", "acl|genpass", "sql.run", "sql.pages|nodes", "sql.stats",
           "sentinel|master", "sentinel|masters", "sentinel|sentinels", "sentinel|ckquorum", "sentinel|myid"}


def command_cases():
    """[(name, the rest of its line)]"""
    rows = [line.split(":", 1) for line in COMMANDS.splitlines() if line]
    return [(name, rest) for names, rest in rows for name in names.split()]


split = functools.cache(shlex.split)


def commands_of(text, values):
    """Splits commands at " ; " and into words, and replaces the names in braces."""
    def word_of(word):
        return values[word[1:-1]] if word[:1] == "{" else word.format(newline="\n", **values)
    return [[word_of(word) for word in split(line)] for line in text.split(" ; ") if line.strip()]


def kafka_cases(r):
    """[(API, version, *fields)], in an order in which all succeed for the resident itself."""
    member, producer, partitions = ("g", r.generation, r.member), ("x", r.producer, 0), [("t", [0])]
    offsets = [("t", [(0, 0, -1, "word")])]
    return [
        ("ApiVersions", 3, "test", "1"),
        ("DescribeCluster", 0, True),
        ("Metadata", 12, None, False, True),
        ("Metadata", 12, [(r.topic_id, None)], False, True),
        ("FindCoordinator", 4, 0, ["g"]),
        ("Fetch", 4, -1, 0, 1, 9999, 0, [("t", [(0, 0, 9999)])]),
        ("ListOffsets", 7, -1, 0, [("t", [(0, -1, -1)])]),
        ("OffsetForLeaderEpoch", 4, -1, [("t", [(0, -1, 0)])]),
        ("DescribeConfigs", 4, [(TOPIC, "t", None)], False, False),
        ("DescribeLogDirs", 4, None),
        ("DescribeProducers", 0, partitions),
        ("DescribeTransactions", 0, ["x"]),
        ("ListTransactions", 1, [], [], -1),
        ("ListGroups", 5, [], []),
        ("DescribeGroups", 5, ["g"], True),
        ("ConsumerGroupDescribe", 1, ["modern"], True),
        ("OffsetFetch", 9, [("g", None, -1, None)], False),
        ("ListPartitionReassignments", 0, 1000, None),
        ("AlterPartitionReassignments", 0, 1000, [("t", [(0, None)])]),
        ("Heartbeat", 4, *member, None),
        ("SyncGroup", 5, *member, None, None, None, []),
        ("OffsetCommit", 9, *member, None, offsets),
        ("AddPartitionsToTxn", 3, *producer, partitions),
        ("AddOffsetsToTxn", 3, *producer, "g"),
        ("TxnOffsetCommit", 3, "x", "g", r.producer, 0, r.generation, r.member, None, offsets),
        ("Produce", 11, "x", -1, 30000, [("t", [(0, batch([b"word"], r.producer, 0, 1, TRANSACTIONAL))])]),
        ("EndTxn", 3, *producer, True),
        ("Produce", 11, None, -1, 30000, [("t", [(0, batch([b"word"]))])]),
        ("JoinGroup", 9, "g", 600000, 600000, r.member, None, "c", [("range", b"word")], None),
        ("LeaveGroup", 5, "g", [(r.member, None, None)]),
        ("ConsumerGroupHeartbeat", 0, "modern", "m", -1, None, None, -1, None, None, None),
        ("OffsetDelete", 0, "g", [("t", [(0,)])]),
        ("DeleteGroups", 2, ["group"]),
        ("AlterConfigs", 2, [(TOPIC, "t", [("retention.ms", "-1")])], False),
        ("IncrementalAlterConfigs", 1, [(TOPIC, "t", [("retention.bytes", 0, "99999999")])], False),
        ("CreatePartitions", 3, [("t", 2, None)], 30000, False),
        ("DeleteRecords", 2, [("t", [(0, 1)])], 30000),
        ("DeleteTopics", 6, [("t", bytes(16))], 30000),
        ("CreateTopics", 4, [new("t")], 30000, False),
        ("InitProducerId", 4, "x", 600000, -1, -1),
        ("SaslHandshake", 1, "PLAIN"),
        ("SaslAuthenticate", 2, f"\0{r.user}\0wrong"),
    ]


# Their 16-bit fields are not all error codes, or they have no successful case.
KAFKA_NOT_ZERO = {"ApiVersions", "InitProducerId", "AlterPartitionReassignments", "SaslHandshake", "SaslAuthenticate"}


def refused_kafka_cases(r):
    any_rule = (1, None, 1, None, None, 1, 1)
    return [
        ("DescribeAcls", 3, *any_rule),
        ("CreateAcls", 3, [(TOPIC, "t", 3, f"User:{r.user}", "*", 3, 3)]),
        ("DeleteAcls", 3, [any_rule]),
        ("AlterReplicaLogDirs", 2, [("/topics", [("t", [0])])]),
        ("CreateDelegationToken", 2, [], -1),
        ("RenewDelegationToken", 2, b"token", 1),
        ("ExpireDelegationToken", 2, b"token", 1),
        ("DescribeDelegationToken", 2, None),
        ("ElectLeaders", 2, 0, [("t", [0])], 1000),
        ("DescribeClientQuotas", 1, [], False),
        ("AlterClientQuotas", 1, [([("user", r.user)], [("producer_byte_rate", 0x4130 << 48, False)])], False),
        ("DescribeUserScramCredentials", 0, None),
        ("AlterUserScramCredentials", 0, [(r.user, 1)], []),
        ("DescribeConfigs", 4, [(BROKER, "", None)], False, False),
        ("AlterConfigs", 2, [(BROKER, "", [("log.retention.ms", "99999999")])], False),
        ("IncrementalAlterConfigs", 1, [(BROKER, "", [("log.retention.ms", 0, "99999999")])], False),
    ]


def sql_bodies(sql, baton=None):
    """{route: the body of a request that runs this statement}"""
    steps = {"steps": [{"stmt": {"sql": sql}}]}
    requests = {"baton": baton, "requests": [execute(sql), CLOSE]}
    return {"/dump": None, "/": {"statements": [sql]}, "/v1/execute": {"stmt": {"sql": sql}},
            "/v1/batch": {"batch": steps}, "/v2/pipeline": requests, "/v3/pipeline": requests,
            "/v3/cursor": {"baton": baton, "batch": steps}}
