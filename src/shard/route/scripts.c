/* scripts.c: makes a script that EVAL has cached in one shard available to EVALSHA in the others (R541). The node keeps
 * the recent texts of its clients, and notes which shards have each script. Before it first sends a SHA-1 to a shard,
 * the command waits for these steps:
 *
 *   ASK      the shard, which usually has the script.
 *   REFRESH  this node's state, so that no text survives a SCRIPT FLUSH that has been acknowledged (R542).
 *   SEARCH   the other shards, if this node lacks the text.
 *   SUPPLY   the text to the shard.
 *
 * The command itself is unchanged, so its permissions and a retry in HF.ONCE are not affected. */
#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/feed.h"
#include "command/nest.h"
#include "common/common.h"
#include "route/internal.h"
#include "script/cache.h"
#include "value/read.h"

#define KNOWN_MAX       HF_SCRIPTS_MAX
#define TEXTS_BYTES_MAX (16u << 20)
/* A shard that has not replied to a search is left out of searches for this time. */
#define SILENT_MS 10000u
/* After an EVAL the shards are asked again, because they may have evicted the script. That happens once in this time,
 * unless the node has seen new scripts. */
#define TRUST_MS 1000u

struct known {
    struct hf_table_link link;
    struct hf_list_node in_use;
    uint8_t id[HF_SCRIPT_ID_BYTES];
    uint64_t shards;            /* that have it, as bits */
    uint64_t since_ms, n_added; /* when those were cleared, and known_scripts.n_added then */
    struct hf_buf text;
};

struct known_scripts {
    struct hf_table table;
    struct hf_list by_use; /* the least recent first */
    size_t bytes;
    uint64_t seed, n_added;
    uint64_t silent_until_ms[HF_SHARDS_MAX];
    const struct hf_command *eval, *evalsha, *evalsha_ro, *exists;
    struct hf_feed_listener listener;
};

enum step { ASK, REFRESH, SEARCH, SUPPLY };

struct supply {
    uint32_t shard;
    struct hf_buf ids;
    size_t at; /* of the current id */
    enum step step;
    struct hf_call *call;
    struct hf_collection *collection;
    uint64_t asked;              /* by that, as bits */
    struct hf_lane_result error; /* ends the command unless its reply is empty */
};

static uint64_t now_ms(const struct hf_router *r)
{
    return r->parts.env->boot_ms(r->parts.env);
}

/* ---- what the node knows ------------------------------------------------------------------------- */

static struct known *find(struct known_scripts *all, const uint8_t *id)
{
    struct known *k = hf_table_find(&all->table, hf_hash64(id, HF_SCRIPT_ID_BYTES, all->seed));

    while (k && memcmp(k->id, id, sizeof k->id) != 0)
        k = hf_table_find_next(&k->link);
    if (k) {
        hf_list_remove(&all->by_use, &k->in_use);
        hf_list_append(&all->by_use, &k->in_use);
    }
    return k;
}

static void forget(struct known_scripts *all, struct known *k)
{
    hf_table_remove(&all->table, &k->link);
    hf_list_remove(&all->by_use, &k->in_use);
    all->bytes -= k->text.cap;
    hf_buf_free(&k->text);
    hf_free(k);
}

static void shrink(struct known_scripts *all, size_t n_max)
{
    HF_LIST_EACH_SAFE (struct known, k, &all->by_use, in_use) {
        if (all->table.n <= n_max && all->bytes <= TEXTS_BYTES_MAX)
            break;
        forget(all, k);
    }
}

static struct known *remember(struct known_scripts *all, const uint8_t *id, struct hf_slice text)
{
    struct known *k;

    shrink(all, KNOWN_MAX);
    k = find(all, id);
    if (k == NULL) {
        k = hf_calloc(1, sizeof *k);
        memcpy(k->id, id, sizeof k->id);
        hf_buf_put(&k->text, text.ptr, text.len);
        hf_table_add(&all->table, &k->link, hf_hash64(id, HF_SCRIPT_ID_BYTES, all->seed));
        hf_list_append(&all->by_use, &k->in_use);
        all->bytes += k->text.cap;
        all->n_added++;
    }
    return k;
}

static void on_feed(void *data, struct hf_slice records)
{
    struct known_scripts *all = data;
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record record;
    uint64_t index = 0;

    while (all->table.n != 0 && hf_feed_next_except_keys(&in, &index, &record))
        if (record.kind == HF_FEED_GAP ||
            (record.kind == HF_FEED_BROKER && record.realm == 0 && hf_slice_eq(record.name, HF_FEED_NAME_SCRIPTS)))
            shrink(all, 0);
}

static struct known_scripts *scripts_of(struct hf_router *r)
{
    struct known_scripts *all = r->scripts;

    if (all != NULL)
        return all;
    all = r->scripts = hf_calloc(1, sizeof *all);
    all->seed = r->salt;
    all->eval = hf_command_by_op(HF_OP_EVAL);
    all->evalsha = hf_command_by_op(HF_OP_EVALSHA);
    all->evalsha_ro = hf_command_find(hf_slice_str("evalsha_ro"));
    all->exists = hf_command_find_full(hf_slice_str("script|exists"));
    all->listener = (struct hf_feed_listener){.data = all, .on_feed = on_feed};
    hf_dispatcher_add_listener(r->parts.dispatcher, &all->listener);
    return all;
}

void route_scripts_stop(struct hf_router *r)
{
    if (r->scripts == NULL)
        return;
    hf_dispatcher_remove_listener(r->parts.dispatcher, &r->scripts->listener);
    shrink(r->scripts, 0);
    hf_table_free(&r->scripts->table);
    hf_free(r->scripts);
    r->scripts = NULL;
}

static bool note_text(void *data, const struct hf_command *row, const struct hf_args *args)
{
    struct known_scripts *all = scripts_of(data);
    uint8_t id[HF_SCRIPT_ID_BYTES];
    struct known *k;

    if (row->op == HF_OP_SCRIPT_FLUSH) /* the next commands may precede its record in the feed */
        shrink(all, 0);
    if (row->id != all->eval->id || !hf_script_identify(args->at[1], id))
        return false;
    k = remember(all, id, args->at[1]);
    if (k->n_added != all->n_added || now_ms(data) - k->since_ms >= TRUST_MS) {
        k->shards = 0;
        k->since_ms = now_ms(data);
        k->n_added = all->n_added;
    }
    return false;
}

void route_scripts_note(struct hf_router *r, const struct hf_dispatch_req *req)
{
    (void)hf_nested_find(req->command, &req->args, note_text, r);
}

/* ---- the steps ----------------------------------------------------------------------------------- */

static const uint8_t *current_id(const struct supply *s)
{
    return s->ids.data + s->at;
}

static void next_script(struct supply *s)
{
    s->at += HF_SCRIPT_ID_BYTES;
    s->step = ASK;
}

static void on_call(void *data, struct hf_dispatch_req *req)
{
    struct hf_route *route = data;
    struct known_scripts *all = route->router->scripts;
    struct supply *s = route->supply;
    struct hf_slice reply = hf_dispatch_reply(req);

    if (req->outcome == HF_OUTCOME_UNKNOWN) {
        s->step = ASK;
    } else if (req->outcome != HF_OUTCOME_REPLIED) {
        s->error.outcome = req->outcome;
        hf_buf_move(&s->error.reply.buf, &req->reply.buf);
    } else if (hf_reply_first_tag(reply) == HF_REPLY_BULK) {
        struct known *k = remember(all, current_id(s), s->step == ASK ? hf_value_bulk(reply) : req->args.at[1]);

        k->shards |= UINT64_C(1) << s->shard;
        next_script(s);
    } else if (s->step == ASK) {
        s->step = REFRESH;
    } else { /* EVAL would not have cached it either */
        struct known *k = find(all, current_id(s));

        if (k)
            forget(all, k);
        next_script(s);
    }
    route_wake(route);
}

static void call(struct hf_route *route, const char *name, struct hf_slice argument)
{
    struct hf_slice words[] = {hf_slice_str(name), argument};
    bool may_lag = route->first->level != HF_READ_LINEARIZABLE;

    hf_lane_call(route_open_side_lane(route, route->supply->shard), &route->supply->call,
                 &(struct hf_call_spec){.words = {words, 2},
                                        .level = may_lag ? HF_READ_EVENTUAL : HF_READ_LINEARIZABLE,
                                        .cb = on_call,
                                        .data = route});
}

static void on_collected(void *data, const struct hf_slice *replies, uint32_t n_shards)
{
    struct hf_route *route = data;
    struct known_scripts *all = route->router->scripts;
    struct supply *s = route->supply;
    const struct known *k;

    s->collection = NULL;
    for (uint32_t i = 0; i < n_shards; i++) {
        if (hf_reply_first_tag(replies[i]) == HF_REPLY_BULK)
            (void)remember(all, current_id(s), hf_value_bulk(replies[i]));
        else if (replies[i].len == 0 && (s->asked >> i & 1))
            all->silent_until_ms[i] = now_ms(route->router) + SILENT_MS;
    }
    k = find(all, current_id(s));
    if (k) {
        s->step = SUPPLY;
        call(route, HF_COMMAND_SCRIPT_CACHE, hf_buf_slice(&k->text));
    } else if (s->step == REFRESH) {
        s->step = SEARCH;
    } else {
        next_script(s);
    }
    route_wake(route);
}

static void collect(struct hf_route *route, uint64_t shards, struct hf_slice sha)
{
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_SCRIPT_TEXT), sha};
    struct hf_router *r = route->router;
    struct supply *s = route->supply;

    s->asked = 0;
    for (uint32_t i = 0; i < HF_SHARDS_MAX; i++)
        if ((shards >> i & 1) && route_has_shard(r, i) && hf_mesh_reaches_leader(r->parts.mesh, i) &&
            now_ms(r) >= r->scripts->silent_until_ms[i])
            s->asked |= UINT64_C(1) << i;
    s->collection = hf_collect(r, &(struct hf_args){words, 2}, s->asked, HF_READ_LINEARIZABLE, on_collected, route);
}

static void begin_step(struct hf_route *route)
{
    const struct supply *s = route->supply;
    char sha[2 * HF_SCRIPT_ID_BYTES + 1];

    hf_format_hex(sha, current_id(s), HF_SCRIPT_ID_BYTES);
    if (s->step == ASK)
        call(route, HF_COMMAND_SCRIPT_TEXT, hf_slice_str(sha));
    else if (s->step == REFRESH)
        collect(route, UINT64_C(1) << hf_mesh_shard(route->router->parts.mesh), hf_slice_str(sha));
    else if (route_is_idle(route)) /* the EVAL may be in flight */
        collect(route, HF_SHARDS_EACH, hf_slice_str(sha));
}

static bool is_in_shard(struct known_scripts *all, const uint8_t *id, uint32_t shard)
{
    const struct known *k = find(all, id);

    return k != NULL && (k->shards >> shard & 1);
}

struct missing {
    struct known_scripts *all;
    uint32_t shard;
    struct hf_buf ids;
};

static void add_if_missing(struct missing *m, struct hf_slice sha)
{
    uint8_t id[HF_SCRIPT_ID_BYTES];

    if (sha.len == 2 * sizeof id && hf_parse_hex(sha, id) && !is_in_shard(m->all, id, m->shard) &&
        (m->ids.len == 0 || memcmp(m->ids.data + m->ids.len - sizeof id, id, sizeof id) != 0))
        hf_buf_put(&m->ids, id, sizeof id);
}

static bool list_missing(void *data, const struct hf_command *row, const struct hf_args *args)
{
    struct missing *m = data;

    if (row->id == m->all->evalsha->id || row == m->all->evalsha_ro)
        add_if_missing(m, args->at[1]);
    for (uint32_t i = 2; row == m->all->exists && i < args->n; i++)
        add_if_missing(m, args->at[i]);
    return false;
}

bool route_scripts_are_missing(struct hf_route *route, uint32_t shard)
{
    struct missing m = {.shard = shard};
    struct supply *s;

    if (!route_has_shard(route->router, shard))
        return false;
    m.all = scripts_of(route->router);
    if (route->supply && route->supply->shard != shard)
        route_scripts_free(route);
    if (route->supply == NULL) {
        (void)hf_nested_find(route->first->command, &route->first->args, list_missing, &m);
        if (m.ids.len == 0)
            return false;
        route->supply = hf_calloc(1, sizeof *route->supply);
        *route->supply = (struct supply){.shard = shard, .ids = m.ids};
    }
    s = route->supply;
    while (s->at < s->ids.len && !s->call && !s->collection && is_in_shard(m.all, current_id(s), shard))
        next_script(s);
    return s->at < s->ids.len;
}

bool route_scripts_supply(struct hf_route *route)
{
    struct supply *s = route->supply;
    struct hf_lane_result error = s->error;

    if (error.reply.buf.len != 0) {
        s->error = (struct hf_lane_result){0};
        route_deliver(route, &error);
        return true;
    }
    if (!s->call && !s->collection && route->fence == NULL) /* the fence may be SCRIPT LOAD or SCRIPT FLUSH */
        begin_step(route);
    return false;
}

void route_scripts_free(struct hf_route *route)
{
    struct supply *s = route->supply;

    hf_call_cancel(&s->call);
    hf_collect_cancel(s->collection);
    hf_reply_free(&s->error.reply);
    hf_buf_free(&s->ids);
    hf_free(s);
    route->supply = NULL;
}
