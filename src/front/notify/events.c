/* events.c: keyspace events, as Redis tells them (notify-keyspace-events): what a command did to a key, published in
 * channels that are named after the key and after the event. They follow from the feed, so every node tells them, in
 * the order of the log. */
#include "redis/internal.h"

#include "command/ops.h"

#include <stdio.h>

enum class {
    CLASS_KEYSPACE = 1 << 0,
    CLASS_KEYEVENT = 1 << 1,
    CLASS_GENERIC = 1 << 2,
    CLASS_STRING = 1 << 3,
    CLASS_LIST = 1 << 4,
    CLASS_SET = 1 << 5,
    CLASS_HASH = 1 << 6,
    CLASS_ZSET = 1 << 7,
    CLASS_EXPIRED = 1 << 8,
    CLASS_STREAM = 1 << 9,
    CLASS_NEW = 1 << 10,
};

uint32_t hf_net_event_classes(const char *letters)
{
    static const struct {
        char letter;
        uint32_t classes;
    } known[] = {
        {'K', CLASS_KEYSPACE},
        {'E', CLASS_KEYEVENT},
        {'g', CLASS_GENERIC},
        {'$', CLASS_STRING},
        {'l', CLASS_LIST},
        {'s', CLASS_SET},
        {'h', CLASS_HASH},
        {'z', CLASS_ZSET},
        {'x', CLASS_EXPIRED},
        {'t', CLASS_STREAM},
        {'n', CLASS_NEW},
        {'A', CLASS_GENERIC | CLASS_STRING | CLASS_LIST | CLASS_SET | CLASS_HASH | CLASS_ZSET | CLASS_EXPIRED |
                  CLASS_STREAM},
    };
    uint32_t classes = 0;

    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (strchr(letters, known[i].letter))
            classes |= known[i].classes;
    /* Without one of these there is no channel for them. */
    return classes & (CLASS_KEYSPACE | CLASS_KEYEVENT) ? classes : 0;
}

/* What the commands do to a key that is there afterwards, and to one that lost elements. `second`: of commands that
 * take from one key and give to another, what the latter gets. */
static const struct {
    uint32_t class;
    const char *event, *second;
} events[HF_OP_MAX + 1] = {
    [HF_OP_SET] = {CLASS_STRING, "set", NULL},
    [HF_OP_SETNX] = {CLASS_STRING, "set", NULL},
    [HF_OP_SETEX] = {CLASS_STRING, "set", NULL},
    [HF_OP_PSETEX] = {CLASS_STRING, "set", NULL},
    [HF_OP_GETSET] = {CLASS_STRING, "set", NULL},
    [HF_OP_MSET] = {CLASS_STRING, "set", NULL},
    [HF_OP_MSETNX] = {CLASS_STRING, "set", NULL},
    [HF_OP_MSETEX] = {CLASS_STRING, "set", NULL},
    [HF_OP_HF_CAS] = {CLASS_STRING, "set", NULL},
    [HF_OP_APPEND] = {CLASS_STRING, "append", NULL},
    [HF_OP_SETRANGE] = {CLASS_STRING, "setrange", NULL},
    [HF_OP_INCR] = {CLASS_STRING, "incrby", NULL},
    [HF_OP_DECR] = {CLASS_STRING, "incrby", NULL},
    [HF_OP_INCRBY] = {CLASS_STRING, "incrby", NULL},
    [HF_OP_DECRBY] = {CLASS_STRING, "incrby", NULL},
    [HF_OP_INCREX] = {CLASS_STRING, "incrby", NULL},
    [HF_OP_INCRBYFLOAT] = {CLASS_STRING, "incrbyfloat", NULL},
    [HF_OP_SETBIT] = {CLASS_STRING, "setbit", NULL},
    [HF_OP_BITFIELD] = {CLASS_STRING, "setbit", NULL},
    [HF_OP_BITOP] = {CLASS_STRING, "set", NULL},
    [HF_OP_PFADD] = {CLASS_STRING, "pfadd", NULL},
    [HF_OP_PFMERGE] = {CLASS_STRING, "pfadd", NULL},
    [HF_OP_EXPIRE] = {CLASS_GENERIC, "expire", NULL},
    [HF_OP_PEXPIRE] = {CLASS_GENERIC, "expire", NULL},
    [HF_OP_EXPIREAT] = {CLASS_GENERIC, "expire", NULL},
    [HF_OP_PEXPIREAT] = {CLASS_GENERIC, "expire", NULL},
    [HF_OP_PERSIST] = {CLASS_GENERIC, "persist", NULL},
    [HF_OP_RENAME] = {CLASS_GENERIC, "rename_from", "rename_to"},
    [HF_OP_RENAMENX] = {CLASS_GENERIC, "rename_from", "rename_to"},
    [HF_OP_MOVE] = {CLASS_GENERIC, "move_from", "move_to"},
    [HF_OP_COPY] = {CLASS_GENERIC, "copy_to", NULL},
    [HF_OP_RESTORE] = {CLASS_GENERIC, "restore", NULL},
    [HF_OP_SORT] = {CLASS_LIST, "sortstore", NULL},
    [HF_OP_HSET] = {CLASS_HASH, "hset", NULL},
    [HF_OP_HMSET] = {CLASS_HASH, "hset", NULL},
    [HF_OP_HSETNX] = {CLASS_HASH, "hset", NULL},
    [HF_OP_HREPLACE] = {CLASS_HASH, "hset", NULL},
    [HF_OP_HSETEX] = {CLASS_HASH, "hset", NULL},
    [HF_OP_HDEL] = {CLASS_HASH, "hdel", NULL},
    [HF_OP_HGETDEL] = {CLASS_HASH, "hdel", NULL},
    [HF_OP_HINCRBY] = {CLASS_HASH, "hincrby", NULL},
    [HF_OP_HINCRBYFLOAT] = {CLASS_HASH, "hincrbyfloat", NULL},
    [HF_OP_HEXPIRE] = {CLASS_HASH, "hexpire", NULL},
    [HF_OP_HPEXPIRE] = {CLASS_HASH, "hexpire", NULL},
    [HF_OP_HEXPIREAT] = {CLASS_HASH, "hexpire", NULL},
    [HF_OP_HPEXPIREAT] = {CLASS_HASH, "hexpire", NULL},
    [HF_OP_HGETEX] = {CLASS_HASH, "hexpire", NULL},
    [HF_OP_HPERSIST] = {CLASS_HASH, "hpersist", NULL},
    [HF_OP_LPUSH] = {CLASS_LIST, "lpush", NULL},
    [HF_OP_LPUSHX] = {CLASS_LIST, "lpush", NULL},
    [HF_OP_RPUSH] = {CLASS_LIST, "rpush", NULL},
    [HF_OP_RPUSHX] = {CLASS_LIST, "rpush", NULL},
    [HF_OP_LPOP] = {CLASS_LIST, "lpop", NULL},
    [HF_OP_RPOP] = {CLASS_LIST, "rpop", NULL},
    [HF_OP_BLPOP] = {CLASS_LIST, "lpop", NULL},
    [HF_OP_BRPOP] = {CLASS_LIST, "rpop", NULL},
    [HF_OP_LREM] = {CLASS_LIST, "lrem", NULL},
    [HF_OP_LTRIM] = {CLASS_LIST, "ltrim", NULL},
    [HF_OP_LSET] = {CLASS_LIST, "lset", NULL},
    [HF_OP_LINSERT] = {CLASS_LIST, "linsert", NULL},
    [HF_OP_SADD] = {CLASS_SET, "sadd", NULL},
    [HF_OP_SREM] = {CLASS_SET, "srem", NULL},
    [HF_OP_SPOP] = {CLASS_SET, "spop", NULL},
    [HF_OP_SMOVE] = {CLASS_SET, "srem", "sadd"},
    [HF_OP_SINTERSTORE] = {CLASS_SET, "sinterstore", NULL},
    [HF_OP_SUNIONSTORE] = {CLASS_SET, "sunionstore", NULL},
    [HF_OP_SDIFFSTORE] = {CLASS_SET, "sdiffstore", NULL},
    [HF_OP_ZADD] = {CLASS_ZSET, "zadd", NULL},
    [HF_OP_GEOADD] = {CLASS_ZSET, "zadd", NULL},
    [HF_OP_ZINCRBY] = {CLASS_ZSET, "zincr", NULL},
    [HF_OP_ZREM] = {CLASS_ZSET, "zrem", NULL},
    [HF_OP_ZREMRANGEBYRANK] = {CLASS_ZSET, "zremrangebyrank", NULL},
    [HF_OP_ZREMRANGEBYSCORE] = {CLASS_ZSET, "zremrangebyscore", NULL},
    [HF_OP_ZREMRANGEBYLEX] = {CLASS_ZSET, "zremrangebylex", NULL},
    [HF_OP_ZPOPMIN] = {CLASS_ZSET, "zpopmin", NULL},
    [HF_OP_ZPOPMAX] = {CLASS_ZSET, "zpopmax", NULL},
    [HF_OP_BZPOPMIN] = {CLASS_ZSET, "zpopmin", NULL},
    [HF_OP_BZPOPMAX] = {CLASS_ZSET, "zpopmax", NULL},
    [HF_OP_ZRANGESTORE] = {CLASS_ZSET, "zrangestore", NULL},
    [HF_OP_ZUNIONSTORE] = {CLASS_ZSET, "zunionstore", NULL},
    [HF_OP_ZINTERSTORE] = {CLASS_ZSET, "zinterstore", NULL},
    [HF_OP_ZDIFFSTORE] = {CLASS_ZSET, "zdiffstore", NULL},
    [HF_OP_GEOSEARCHSTORE] = {CLASS_ZSET, "geosearchstore", NULL},
    [HF_OP_GEORADIUS] = {CLASS_ZSET, "georadiusstore", NULL},
    [HF_OP_GEORADIUSBYMEMBER] = {CLASS_ZSET, "georadiusstore", NULL},
    [HF_OP_XADD] = {CLASS_STREAM, "xadd", NULL},
    [HF_OP_XTRIM] = {CLASS_STREAM, "xtrim", NULL},
    [HF_OP_XDEL] = {CLASS_STREAM, "xdel", NULL},
    [HF_OP_XDELEX] = {CLASS_STREAM, "xdel", NULL},
    [HF_OP_XACKDEL] = {CLASS_STREAM, "xdel", NULL},
    [HF_OP_XSETID] = {CLASS_STREAM, "xsetid", NULL},
    [HF_OP_XGROUP_CREATE] = {CLASS_STREAM, "xgroup-create", NULL},
    [HF_OP_XGROUP_SETID] = {CLASS_STREAM, "xgroup-setid", NULL},
    [HF_OP_XGROUP_DESTROY] = {CLASS_STREAM, "xgroup-destroy", NULL},
    [HF_OP_XGROUP_CREATECONSUMER] = {CLASS_STREAM, "xgroup-createconsumer", NULL},
    [HF_OP_XGROUP_DELCONSUMER] = {CLASS_STREAM, "xgroup-delconsumer", NULL},
};

static void tell(struct hf_net *net, const struct hf_feed_record *r, uint32_t class, const char *event)
{
    uint32_t wanted = net->config.events;
    struct hf_buf channel = {0};

    if (!(wanted & class))
        return;
    if (wanted & CLASS_KEYSPACE) {
        hf_buf_printf(&channel, "__keyspace@%u__:", r->change.database);
        hf_buf_put(&channel, r->change.key.ptr, r->change.key.len);
        hf_net_deliver(net, hf_buf_slice(&channel), hf_slice_str(event), false);
        channel.len = 0;
    }
    if (wanted & CLASS_KEYEVENT) {
        hf_buf_printf(&channel, "__keyevent@%u__:%s", r->change.database, event);
        hf_net_deliver(net, hf_buf_slice(&channel), r->change.key, false);
    }
    hf_buf_free(&channel);
}

/* Commands whose payload says at which ends they work. */
static bool tell_ends(struct hf_net *net, const struct hf_feed_record *r)
{
    static const char *const pops[] = {"lpop", "rpop"}, *const pushes[] = {"lpush", "rpush"};
    bool is_less = r->change.items<r->change.items_before, is_more = r->change.items> r->change.items_before;

    switch (r->op) {
    case HF_OP_LMOVE:
    case HF_OP_RPOPLPUSH:
    case HF_OP_BLMOVE:
    case HF_OP_BRPOPLPUSH:
    case HF_OP_LMOVEM:
        if (!is_less)
            tell(net, r, CLASS_LIST, pushes[r->detail[1] != 0]);
        if (!is_more)
            tell(net, r, CLASS_LIST, pops[r->detail[0] != 0]);
        return true;
    case HF_OP_LMPOP:
    case HF_OP_BLMPOP:
        tell(net, r, CLASS_LIST, pops[r->detail[0] != 0]);
        return true;
    case HF_OP_ZMPOP:
    case HF_OP_BZMPOP:
        tell(net, r, CLASS_ZSET, r->detail[0] != 0 ? "zpopmax" : "zpopmin");
        return true;
    default:
        return false;
    }
}

/* Commands that did more, or something else, than their name says: by their payload (ops.h), and by what became of the
 * elements. */
static const char *event_of(const struct hf_feed_record *r)
{
    bool is_less = r->change.items < r->change.items_before;

    switch (r->op) {
    case HF_OP_ZADD:
        return r->detail[0] & HF_ZADD_INCR ? "zincr" : "zadd";
    case HF_OP_HEXPIRE:
    case HF_OP_HPEXPIRE:
    case HF_OP_HEXPIREAT:
    case HF_OP_HPEXPIREAT:
        return is_less ? "hdel" : "hexpire";
    case HF_OP_HGETEX:
        return is_less ? "hdel" : r->detail[0] == HF_EXPIRY_PERSIST ? "hpersist" : "hexpire";
    default:
        return events[r->op].event;
    }
}

static void tell_more(struct hf_net *net, const struct hf_feed_record *r)
{
    switch (r->op) {
    case HF_OP_SET:
    case HF_OP_SETEX:
    case HF_OP_PSETEX:
        if (r->detail[0] & (HF_SET_RELATIVE | HF_SET_ABSOLUTE))
            tell(net, r, CLASS_GENERIC, "expire");
        break;
    case HF_OP_MSETEX:
        if (r->detail[1] != HF_EXPIRY_UNCHANGED && r->change.has_expiry)
            tell(net, r, CLASS_GENERIC, "expire");
        break;
    case HF_OP_HSETEX:
        if (r->detail[1] > HF_EXPIRY_PERSIST)
            tell(net, r, CLASS_HASH, "hexpire");
        break;
    case HF_OP_XADD:
        if (r->change.items <= r->change.items_before)
            tell(net, r, CLASS_STREAM, "xtrim");
        break;
    default:
        break;
    }
}

/* Commands that replace a key say nothing of what it held, but for its end. */
static bool replaces(uint16_t op)
{
    switch (op) {
    case HF_OP_SINTERSTORE:
    case HF_OP_SUNIONSTORE:
    case HF_OP_SDIFFSTORE:
    case HF_OP_ZRANGESTORE:
    case HF_OP_ZUNIONSTORE:
    case HF_OP_ZINTERSTORE:
    case HF_OP_ZDIFFSTORE:
    case HF_OP_GEOSEARCHSTORE:
    case HF_OP_GEORADIUS:
    case HF_OP_GEORADIUSBYMEMBER:
    case HF_OP_SORT:
    case HF_OP_BITOP:
    case HF_OP_EXPIRE:
    case HF_OP_PEXPIRE:
    case HF_OP_EXPIREAT:
    case HF_OP_PEXPIREAT:
        return true;
    default:
        return false;
    }
}

void hf_net_tell_events(struct hf_net *net, const struct hf_feed_record *r)
{
    const struct hf_change *c = &r->change;
    bool is_there = c->after != HF_TYPE_NONE, was_there = c->before != HF_TYPE_NONE;
    uint32_t class = r->op <= HF_OP_MAX ? events[r->op].class : 0;
    const char *second = class ? events[r->op].second : NULL;

    if (c->is_all)
        return;
    if (c->has_expired)
        tell(net, r, CLASS_EXPIRED, "expired");
    if (!was_there && !is_there)
        return;
    if (!was_there)
        tell(net, r, CLASS_NEW, "new");
    if (r->op == 0 && is_there) /* fields of it have passed their time */
        tell(net, r, CLASS_HASH, "hexpired");
    if (r->op == HF_OP_GETEX) {
        class = CLASS_GENERIC;
        if (is_there)
            tell(net, r, class, c->has_expiry ? "expire" : "persist");
    } else if (second) {
        bool is_source = !is_there || (class != CLASS_GENERIC && c->items < c->items_before);

        tell(net, r, class, is_source ? events[r->op].event : second);
        if (class == CLASS_GENERIC)
            return;
    } else if (!tell_ends(net, r) && class != 0 && (is_there || (class != CLASS_STRING && !replaces(r->op)))) {
        tell(net, r, class, event_of(r));
        tell_more(net, r);
    }
    if (!is_there)
        tell(net, r, CLASS_GENERIC, "del");
}
