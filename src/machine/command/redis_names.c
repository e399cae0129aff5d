/* redis_names.c: the names of all Redis 8 commands, including those that Holdfast lacks. They are used for the
 * comparison page and to accept ACL rules that were written for Redis. */
#include "command/redis.h"

#include <string.h>
#include <strings.h>

const struct hf_redis_group hf_redis_groups[] = {
    {"Strings", "append decr decrby delex digest get getdel getex getrange getset incr incrby incrbyfloat increx lcs "
                "mget mset msetex msetnx psetex set setex setnx setrange strlen substr"},
    {"Bitmaps", "bitcount bitfield bitfield_ro bitop bitpos getbit setbit"},
    {"HyperLogLog", "pfadd pfcount pfdebug pfmerge pfselftest"},
    {"Hashes", "hdel hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex himport himport|discard "
               "himport|discardall himport|help himport|prepare himport|set hincrby hincrbyfloat hkeys hlen hmget "
               "hmset hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetex hsetnx hstrlen "
               "httl hvals"},
    {"Lists", "blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmovem lmpop lpop lpos lpush lpushx "
              "lrange lrem lset ltrim rpop rpoplpush rpush rpushx"},
    {"Sets", "sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove spop "
             "srandmember srem sscan sunion sunionstore"},
    {"Sorted sets",
     "bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore "
     "zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore "
     "zrank zrem zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore "
     "zrevrank zscan zscore zunion zunionstore"},
    {"Geospatial indexes",
     "geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro "
     "geosearch geosearchstore"},
    {"Streams", "xack xackdel xadd xautoclaim xcfgset xclaim xdel xdelex xgroup xgroup|create xgroup|createconsumer "
                "xgroup|delconsumer xgroup|destroy xgroup|help xgroup|setid xidmprecord xinfo xinfo|consumers "
                "xinfo|groups xinfo|help xinfo|stream xlen xnack xpending xrange xread xreadgroup xrevrange xsetid "
                "xtrim"},
    {"Keys", "copy del dump exists expire expireat expiretime keys migrate move object object|encoding object|freq "
             "object|help object|idletime object|refcount persist pexpire pexpireat pexpiretime pttl randomkey "
             "rename renamenx restore scan sort sort_ro touch ttl type unlink wait waitaof"},
    {"Transactions", "discard exec multi unwatch watch"},
    {"Publish and subscribe",
     "psubscribe publish pubsub pubsub|channels pubsub|help pubsub|numpat pubsub|numsub "
     "pubsub|shardchannels pubsub|shardnumsub punsubscribe spublish ssubscribe subscribe sunsubscribe "
     "unsubscribe"},
    {"Scripts and functions",
     "eval eval_ro evalsha evalsha_ro fcall fcall_ro function function|delete function|dump function|flush "
     "function|help function|kill function|list function|load function|restore function|stats script "
     "script|debug script|exists script|flush script|help script|kill script|load"},
    {"Connections", "auth client client|caching client|getname client|getredir client|help client|id client|info "
                    "client|kill client|list client|no-evict client|no-touch client|pause client|reply client|setinfo "
                    "client|setname client|tracking client|trackinginfo client|unblock client|unpause echo hello ping "
                    "quit reset select"},
    {"The server",
     "acl acl|cat acl|deluser acl|dryrun acl|genpass acl|getuser acl|help acl|list acl|load acl|log "
     "acl|save acl|setuser acl|users acl|whoami bgrewriteaof bgsave command command|count command|docs "
     "command|getkeys command|getkeysandflags command|help command|info command|list config config|get "
     "config|help config|resetstat config|rewrite config|set dbsize debug failover flushall flushdb "
     "hotkeys hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop info lastsave latency "
     "latency|doctor latency|graph latency|help latency|histogram latency|history latency|latest "
     "latency|reset lolwut memory memory|doctor memory|help memory|malloc-stats memory|purge memory|stats "
     "memory|usage module module|help module|list module|load module|loadex module|unload monitor psync "
     "replconf replicaof restore-asking role save shutdown slaveof slowlog slowlog|get slowlog|help "
     "slowlog|len slowlog|reset swapdb sync time trimslots"},
    {"Redis Cluster",
     "asking cluster cluster|addslots cluster|addslotsrange cluster|bumpepoch "
     "cluster|count-failure-reports cluster|countkeysinslot cluster|delslots cluster|delslotsrange "
     "cluster|failover cluster|flushslots cluster|forget cluster|getkeysinslot cluster|help cluster|info "
     "cluster|keyslot cluster|links cluster|meet cluster|migration cluster|myid cluster|myshardid "
     "cluster|nodes cluster|replicas cluster|replicate cluster|reset cluster|saveconfig "
     "cluster|set-config-epoch cluster|setslot cluster|shards cluster|slaves cluster|slot-stats "
     "cluster|slots cluster|syncslots readonly readwrite"},
    {"Arrays", "arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset "
               "arnext arop arring arscan arseek arset"},
    {"Vector sets", "vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim"},
    {NULL, NULL},
};

const char hf_valkey_names[] =
    "client|capa client|import-source cluster|cancelslotmigrations cluster|flushslot cluster|getslotmigrations "
    "cluster|migrateslots clusterscan commandlog commandlog|get commandlog|help commandlog|len commandlog|reset "
    "delifeq script|show";

/* Categories of Redis 8 whose commands Holdfast does not have. */
static const char categories[] = "array bloom cms cuckoo json search tdigest timeseries topk";

static bool has_word(const char *words, struct hf_slice word)
{
    while (*words != '\0') {
        size_t n = strcspn(words, " ");

        if (n == word.len && strncasecmp(words, (const char *)word.ptr, n) == 0)
            return true;
        words += n + (words[n] == ' ');
    }
    return false;
}

bool hf_redis_has_command(struct hf_slice name)
{
    for (const struct hf_redis_group *group = hf_redis_groups; group->title != NULL; group++)
        if (has_word(group->names, name))
            return true;
    return false;
}

bool hf_redis_has_category(struct hf_slice name)
{
    return has_word(categories, name);
}
