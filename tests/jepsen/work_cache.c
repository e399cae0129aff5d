/* work_cache.c: clients that cache their reads and drop them on invalidation (CLIENT TRACKING).
 *
 * Invalidations arrive on a separate connection, as RESP2 requires. Before a client uses a cached value, it pings on
 * that connection, so that it has read all earlier invalidations. The node can thus bound the value's staleness under
 * any fault. If the client also waits until the node has applied what a new read saw, the value must be current.
 *
 * With --level the clients receive no invalidations, which demonstrates that the checker detects stale values. */
#include "jepsen/workload.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* The promise: docs/use/messages.md, "Caches in clients". */
#define BOUND_MS 5000

static const char channel[] = "__redis__:invalidate";

static void forget(struct hj_cache *cache)
{
    memset(cache->kept, 0, sizeof cache->kept);
}

/* Both connections are there, and the second one is told of what the first one reads. */
static bool prepare(struct hj_client *c, struct hj_cache *cache)
{
    struct hj_client *told = &cache->told;
    int64_t id;

    if (c->conn && told->conn && cache->connections == c->connections)
        return true;
    forget(cache);
    hj_disconnect(told);
    told->cluster = c->cluster;
    told->node = c->node;
    told->uses_cluster_port = c->uses_cluster_port;
    told->rng = c->rng;
    if (hj_ask(told, "CLIENT ID") != HJ_FATE_REPLY || told->reply->type != REDIS_REPLY_INTEGER)
        return false;
    id = told->reply->integer;
    if (hj_ask(told, "SUBSCRIBE %s", channel) != HJ_FATE_REPLY ||
        (!c->cluster->o->level && hj_ask(c, "CLIENT TRACKING ON REDIRECT %" PRId64, id) != HJ_FATE_REPLY))
        return false;
    cache->connections = c->connections;
    return true;
}

static bool is_text(const redisReply *r, const char *text)
{
    return r->type == REDIS_REPLY_STRING && strcmp(r->str, text) == 0;
}

static void drop(struct hj_cache *cache, const redisReply *key)
{
    for (unsigned i = 0; i < HJ_CACHED; i++)
        if (key->type == REDIS_REPLY_STRING && strcmp(key->str, cache->keys[i]) == 0)
            cache->kept[i] = cache->is_asked[i] = false;
}

/* Everything that the node has said so far. False: it does not answer. */
static bool listen(struct hj_cache *cache)
{
    enum hj_fate fate = hj_ask(&cache->told, "PING");

    while (fate == HJ_FATE_REPLY && cache->told.reply->type == REDIS_REPLY_ARRAY && cache->told.reply->elements > 1) {
        const redisReply *message = cache->told.reply, *what = message->element[message->elements - 1];

        if (is_text(message->element[0], "pong"))
            return true;
        if (what->type == REDIS_REPLY_NIL) {
            forget(cache);
            memset(cache->is_asked, 0, sizeof cache->is_asked);
        }
        for (size_t i = 0; what->type == REDIS_REPLY_ARRAY && i < what->elements; i++)
            drop(cache, what->element[i]);
        fate = hj_next(&cache->told);
    }
    hj_disconnect(&cache->told);
    forget(cache);
    return false;
}

/* During a repair, HF.WAIT succeeds before the node has applied the token (R70). */
static bool has_applied(struct hj_client *c, long long token)
{
    static const char name[] = "raft_applied_index:";
    const char *at = hj_ask(c, "INFO raft") == HJ_FATE_REPLY && c->reply->str ? strstr(c->reply->str, name) : NULL;

    return at && strtoll(at + strlen(name), NULL, 10) >= token;
}

/* The client's node has applied, and told, everything that was acknowledged before this. */
static bool catch_up(struct hj_client *c)
{
    int64_t value, version;
    long long token;
    char key[HJ_KEY_BYTES];

    snprintf(key, sizeof key, "k%s", c->cluster->o->tag);
    if (hj_get_version(c, "", key, &value, &version) != HJ_FATE_REPLY || hj_ask(c, "HF.TOKEN") != HJ_FATE_REPLY ||
        c->reply->type != REDIS_REPLY_INTEGER)
        return false;
    token = c->reply->integer;
    return hj_ask(c, "HF.WAIT %lld 1000", token) == HJ_FATE_REPLY && has_applied(c, token);
}

static void use_kept(struct hj_client *c, struct hj_cache *cache, unsigned slot)
{
    bool is_exact = hf_prng_below(&c->rng, 3) == 0;
    uint32_t op = hj_begin(c, is_exact ? HJ_READ : HJ_BREAD, cache->keys[slot], is_exact ? 0 : BOUND_MS, 0, 0);
    bool is_there = (!is_exact || catch_up(c)) && listen(cache) && cache->kept[slot];

    if (!is_there)
        snprintf(c->why, sizeof c->why, "it is no longer cached");
    hj_end(c, op, is_there ? HJ_FATE_REPLY : HJ_FATE_FAILED, cache->values[slot], cache->versions[slot]);
}

static void read_key(struct hj_client *c, struct hj_cache *cache, unsigned slot)
{
    const char *key = cache->keys[slot];
    char before[HJ_KEY_BYTES] = "";
    int64_t value, version;
    enum hj_fate fate;
    uint32_t op;

    if (cache->kept[slot]) {
        use_kept(c, cache, slot);
        return;
    }
    cache->is_asked[slot] = true;
    op = hj_begin(c, HJ_READ, key, 0, 0, 0);
    /* After a write, the leader answers the read, and the client's own node may report a change before the reply. */
    if (hf_prng_below(&c->rng, 2))
        snprintf(before, sizeof before, "SET k%s 1\n", c->cluster->o->tag);
    fate = hj_get_version(c, before, key, &value, &version);
    hj_end(c, op, fate, value, version);
    /* A message about the key may have overtaken the answer. */
    if (fate != HJ_FATE_REPLY || !listen(cache) || !cache->is_asked[slot])
        return;
    cache->kept[slot] = true;
    cache->values[slot] = value;
    cache->versions[slot] = version;
}

void hj_step_cache(struct hj_shared *s, struct hj_client *c, struct hj_worker *worker)
{
    struct hj_cache *cache = &worker->cache;
    char key[HJ_KEY_BYTES];
    unsigned slot = hj_choose_key(s, c, "k", HJ_CACHED, 0, key, sizeof key);

    snprintf(cache->keys[slot], sizeof cache->keys[slot], "%s", key);
    if (hf_prng_below(&c->rng, 20) == 0) {
        int64_t value = hj_new_value(s);
        uint32_t op = hj_begin(c, HJ_WRITE, key, value, 0, 0);

        hj_end(c, op, hj_ask(c, "SET %s %" PRId64, key, value), HJ_NIL, HJ_NIL);
    } else if (prepare(c, cache)) {
        read_key(c, cache, slot);
    } else {
        hj_disconnect(c);
    }
}
