/* cache.c: the blocks that this node has read from the tier, or is reading. A load does not depend on the read that has
 * caused it, so that read may stop waiting, and find the result at its next attempt. */
#include "tier/internal.h"

#include "base/mem.h"

#include <stdio.h>

#define QUEUED_MS_MAX   10000u /* limits the queues while each request takes as long as its timeout */
#define AHEAD_BYTES_MIN (512u << 10)
/* How long the result of a load is reserved for a reader that has stopped waiting. */
#define RESERVED_MS       10000u
#define RESERVED_ERROR_MS 1000u

/* One request for consecutive blocks. */
struct load {
    struct transfer transfer;
    struct cache *cache;
    uint64_t began_ms;
    char object[HF_SEGMENT_OBJECT_BYTES];
    uint32_t n;
    size_t length;
    struct hf_block blocks[RUN_BLOCKS];
    struct cached *entries[RUN_BLOCKS];
    uint8_t *bytes[RUN_BLOCKS]; /* the result; NULL for a block that is not intact */
};

struct cache {
    struct hf_tier *tier;
    struct pool *pool;
    void (*on_loaded)(void *data);
    void *data;
    struct hf_table table;
    struct hf_list order;      /* the entries of the table that are not loading, least recently used first */
    uint64_t bytes, bytes_max; /* of those */
    uint64_t ahead_bytes;      /* of the entries with is_ahead */
    uint32_t n_loads;
    uint64_t progress_ms;
    bool is_failing; /* the last load */
    struct hf_counter *read_bytes;
    struct hf_gauge *size;
};

static uint64_t now_ms(const struct cache *c)
{
    return c->tier->parts.env->boot_ms(c->tier->parts.env);
}

/* ---- entries ------------------------------------------------------------------------------------- */

static uint64_t hash_of(const struct hf_block *block)
{
    return (block->segment * UINT64_C(0x9e3779b97f4a7c15) + block->position) ^ hf_load_u64(block->hash);
}

static struct cached *find(const struct cache *c, const struct hf_block *block)
{
    struct cached *e = hf_table_find(&c->table, hash_of(block));

    while (e && (e->block.segment != block->segment || e->block.position != block->position ||
                 memcmp(e->block.hash, block->hash, sizeof block->hash) != 0))
        e = hf_table_find_next(&e->link);
    return e;
}

static uint64_t size_of(const struct cached *e)
{
    return sizeof *e + (e->bytes ? e->block.length : 0);
}

static void link_newest(struct cache *c, struct cached *e)
{
    hf_list_append(&c->order, &e->in_order);
    c->bytes += size_of(e);
}

static void unlink_entry(struct cache *c, struct cached *e)
{
    hf_list_remove(&c->order, &e->in_order);
    c->bytes -= size_of(e);
}

static void end_ahead(struct cache *c, struct cached *e)
{
    c->ahead_bytes -= e->is_ahead ? e->block.length : 0;
    e->is_ahead = false;
}

static void free_entry(struct cached *e)
{
    hf_free(e->bytes);
    hf_free(e);
}

/* The entry must not be loading. */
static void drop(struct cache *c, struct cached *e)
{
    end_ahead(c, e);
    unlink_entry(c, e);
    hf_table_remove(&c->table, &e->link);
    e->is_dropped = true;
    if (e->refs == 0)
        free_entry(e);
}

/* Of the reserved entries, the oldest ones stay, so that some reader always advances. */
static void trim(struct cache *c)
{
    uint64_t now = now_ms(c);

    HF_LIST_EACH_SAFE (struct cached, e, &c->order, in_order) {
        if (c->bytes <= c->bytes_max)
            break;
        if (e->refs == 0 && now >= e->reserved_until_ms)
            drop(c, e);
    }
    for (struct cached *e = HF_LIST_LAST(struct cached, &c->order, in_order), *next;
         e && e->in_order.prev && c->bytes > c->bytes_max; e = next) {
        next = HF_LIST_PREV(struct cached, e, in_order);
        if (e->refs == 0)
            drop(c, e);
    }
    hf_gauge_set(c->size, (int64_t)c->bytes);
}

/* ---- loads --------------------------------------------------------------------------------------- */

static void run_load(struct hf_job *job)
{
    struct load *l = job->data;
    struct transfer *x = &l->transfer;
    uint8_t *all, *at;

    if (now_ms(l->cache) - l->began_ms > QUEUED_MS_MAX) {
        snprintf(x->call.why, sizeof x->call.why, "the tier does not respond: earlier requests have taken too long");
        x->err = HF_E_TIMEOUT;
        return;
    }
    at = all = hf_calloc(1, l->length);
    x->err = tier_get(l->cache->tier, l->object, l->blocks, l->n, all, &x->call);
    for (uint32_t i = 0; i < l->n; at += l->blocks[i++].length) { /* damage of one block does not affect the others */
        if (x->err == 0 || hf_block_matches(&l->blocks[i], hf_slice(at, l->blocks[i].length)))
            l->bytes[i] = hf_memdup(at, l->blocks[i].length);
    }
    hf_free(all);
}

static void on_load_done(struct hf_job *job)
{
    struct load *l = job->data;
    struct cache *c = l->cache;

    c->n_loads--;
    c->is_failing = !tier_finish(c->tier, &l->transfer, OPERATION_READ);
    if (!c->is_failing) {
        hf_counter_add(c->read_bytes, l->length);
        c->progress_ms = now_ms(c);
    }
    for (uint32_t i = 0; i < l->n; i++) {
        struct cached *e = l->entries[i];

        e->is_loading = false;
        e->bytes = l->bytes[i];
        e->err = e->bytes ? 0 : l->transfer.err;
        link_newest(c, e);
        if (e->was_missed)
            e->reserved_until_ms = now_ms(c) + (e->err == 0 ? RESERVED_MS : RESERVED_ERROR_MS);
        else if (e->err != 0)
            drop(c, e);
    }
    hf_free(l);
    trim(c);
    c->on_loaded(c->data);
}

/* Adds the block to *load, which it creates if that is NULL. */
static struct cached *add_block(struct cache *c, struct load **load, const struct hf_block *block)
{
    struct load *l = *load ? *load : hf_calloc(1, sizeof *l);
    struct cached *e = hf_malloc(sizeof *e);

    *e = (struct cached){.block = *block, .is_loading = true};
    hf_table_add(&c->table, &e->link, hash_of(block));
    l->blocks[l->n] = *block;
    l->entries[l->n++] = e;
    l->length += block->length;
    *load = l;
    return e;
}

/* Does nothing if *load is NULL, and clears it. */
static void start_load(struct cache *c, struct load **load, uint64_t account, const char *object)
{
    struct load *l = *load;

    if (!l)
        return;
    *load = NULL;
    l->cache = c;
    l->began_ms = now_ms(c);
    snprintf(l->object, sizeof l->object, "%s", object);
    l->transfer = (struct transfer){.job = {.data = l, .run = run_load, .done = on_load_done, .account = account},
                                    .call.is_canceled = &c->tier->is_stopped};
    if (c->n_loads++ == 0)
        c->progress_ms = l->began_ms;
    tier_submit(c->tier, c->pool, &l->transfer);
}

/* ---- readers ------------------------------------------------------------------------------------- */

void tier_cache_get(struct cache *c, uint64_t account, const char *object, const struct hf_block *blocks, uint32_t n,
                    struct cached **out)
{
    struct load *load = NULL;

    for (uint32_t i = 0; i < n; i++) {
        struct cached *e = find(c, &blocks[i]);

        if (e && e->err != 0 && now_ms(c) >= e->reserved_until_ms) {
            drop(c, e);
            e = NULL;
        }
        if (e)
            start_load(c, &load, account, object);
        else
            e = add_block(c, &load, &blocks[i]);
        if (i > 0)
            e->streak = out[i - 1]->streak + blocks[i - 1].length;
        end_ahead(c, e);
        e->refs++;
        out[i] = e;
    }
    start_load(c, &load, account, object);
}

/* The window is twice what was read in sequence, and is filled when half of it is used up. */
void tier_cache_read_ahead(struct cache *c, uint64_t account, const char *object, const struct cached *last,
                           const struct hf_block *next, uint32_t n)
{
    uint64_t streak = last->streak + last->block.length, bytes = 0;
    uint64_t window = 2 * streak < AHEAD_BYTES_MIN ? AHEAD_BYTES_MIN : 2 * streak < RUN_BYTES ? 2 * streak : RUN_BYTES;
    struct load *load = NULL;
    struct cached *first;
    uint32_t i = 0;

    while (i < n && find(c, &next[i]))
        bytes += next[i++].length;
    if (2 * bytes >= window || 2 * i >= RUN_BLOCKS || c->is_failing)
        window = 0;
    for (; i < n && bytes < window && c->ahead_bytes + next[i].length <= c->bytes_max / 2 && !find(c, &next[i]); i++) {
        add_block(c, &load, &next[i])->is_ahead = true;
        c->ahead_bytes += next[i].length;
        bytes += next[i].length;
    }
    start_load(c, &load, account, object);
    if (n != 0 && (first = find(c, next)) != NULL)
        first->streak = streak;
}

void tier_cache_release(struct cache *c, struct cached *const *entries, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        struct cached *e = entries[i];

        if (!e)
            continue;
        e->refs--;
        e->was_missed = e->is_loading;
        if (e->is_dropped && e->refs == 0) {
            free_entry(e);
        } else if (!e->is_dropped && e->bytes) { /* an error stays reserved, for the other readers that poll */
            e->reserved_until_ms = 0;
            unlink_entry(c, e);
            link_newest(c, e);
        }
    }
    trim(c);
}

uint64_t tier_cache_progress_ms(const struct cache *c)
{
    return c->progress_ms;
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct cache *tier_cache_open(struct hf_tier *t, struct pool *pool, void (*on_loaded)(void *data), void *data)
{
    struct cache *c = hf_malloc(sizeof *c);

    *c = (struct cache){.tier = t,
                        .pool = pool,
                        .on_loaded = on_loaded,
                        .data = data,
                        .bytes_max = t->config.cache_bytes != 0 ? t->config.cache_bytes : HF_TIER_CACHE_BYTES};
    c->read_bytes = hf_stats_counter(t->parts.stats, "tier_read_bytes_total", NULL,
                                     "Bytes of blocks read from the tier for clients");
    c->size = hf_stats_gauge(t->parts.stats, "tier_cache_bytes", NULL, "Memory used by cached blocks of the tier");
    return c;
}

void tier_cache_close(struct cache *c)
{
    HF_LIST_EACH_SAFE (struct cached, e, &c->order, in_order)
        free_entry(e);
    hf_table_free(&c->table);
    hf_free(c);
}
