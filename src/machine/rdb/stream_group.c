/* stream_group.c: reads a consumer group of a stream. The pending entries of the whole group come first, and then each
 * consumer lists its own. See internal.h. */
#include "rdb/internal.h"

#include "base/mem.h"

#include <stdlib.h>

struct pending {
    struct hf_rdb_stream_id id;
    int64_t delivered_ms;
    uint64_t count;
    enum { OWNER_MISSING, OWNER_CONSUMER, OWNER_NOBODY } owner;
    uint32_t consumer;
};

struct consumer {
    int64_t seen_ms, active_ms;
    uint64_t n_pending;
};

struct group {
    struct hf_rdb_stream_id last;
    uint64_t read, n_released;
    struct pending *pending; /* by id */
    uint64_t n_pending, cap;
    struct hf_rdb_names names; /* of the consumers */
    struct consumer *consumers;
    uint64_t consumers_cap;
};

static int compare(const void *a, const void *b)
{
    return hf_rdb_stream_id_cmp(((const struct pending *)a)->id, ((const struct pending *)b)->id);
}

static void read_pending(struct hf_rdb_stream_reading *r, struct group *g)
{
    for (uint64_t n = hf_rdb_take_length(&r->in); n > 0 && hf_rdb_stream_is_open(r); n--) {
        struct pending p = {.id = hf_rdb_take_stream_id(&r->in)};

        p.delivered_ms = (int64_t)hf_read_u64(&r->in);
        p.count = hf_rdb_take_length(&r->in);
        if (g->n_pending == g->cap) {
            g->cap = g->cap ? 2 * g->cap : 64;
            g->pending = hf_realloc(g->pending, g->cap * sizeof p);
        }
        g->pending[g->n_pending++] = p;
    }
    if (g->n_pending > 1)
        qsort(g->pending, g->n_pending, sizeof *g->pending, compare);
    for (uint64_t i = 1; i < g->n_pending; i++)
        if (compare(&g->pending[i - 1], &g->pending[i]) == 0)
            hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
}

/* A list of ids, each of which is pending and belongs to nobody yet. Returns how many. */
static uint64_t read_owned(struct hf_rdb_stream_reading *r, struct group *g, int owner, uint32_t consumer)
{
    uint64_t n_owned = 0;

    for (uint64_t n = hf_rdb_take_length(&r->in); n > 0 && hf_rdb_stream_is_open(r); n--, n_owned++) {
        struct pending wanted = {.id = hf_rdb_take_stream_id(&r->in)}, *p = NULL;

        if (g->n_pending != 0)
            p = bsearch(&wanted, g->pending, g->n_pending, sizeof wanted, compare);
        if (!p || p->owner != OWNER_MISSING) {
            hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
            return n_owned;
        }
        p->owner = owner;
        p->consumer = consumer;
    }
    return n_owned;
}

static void read_consumers(struct hf_rdb_stream_reading *r, struct group *g)
{
    struct hf_buf room = {0};
    struct hf_slice name;

    for (uint64_t n = hf_rdb_take_length(&r->in); n > 0 && hf_rdb_stream_is_open(r); n--) {
        struct consumer c;

        if (!hf_rdb_stream_take_text(r, &room, &name))
            break;
        c.seen_ms = (int64_t)hf_read_u64(&r->in);
        c.active_ms = r->type >= TYPE_STREAM_3 ? (int64_t)hf_read_u64(&r->in) : c.seen_ms;
        c.n_pending = read_owned(r, g, OWNER_CONSUMER, (uint32_t)g->names.n);
        if (g->names.n == g->consumers_cap) {
            g->consumers_cap = g->consumers_cap ? 2 * g->consumers_cap : 8;
            g->consumers = hf_realloc(g->consumers, g->consumers_cap * sizeof c);
        }
        g->consumers[g->names.n] = c;
        hf_rdb_names_add(&g->names, name);
    }
    hf_buf_free(&room);
}

/* ---- telling --------------------------------------------------------------------------------------------- */

static void set_word(struct hf_rdb_stream_reading *r, struct hf_slice word)
{
    r->words.len = 0;
    hf_buf_put_slice(&r->words, word);
    r->part.n_words = 1;
    r->n_bytes = word.len;
}

static void tell_group(struct hf_rdb_stream_reading *r, const struct group *g, struct hf_slice name)
{
    set_word(r, name);
    r->part.id = g->last;
    r->part.count = g->read;
    r->part.lacks_count = r->type < TYPE_STREAM_2;
    r->part.entries = g->n_released;
    if (!hf_rdb_stream_tell(r, HF_RDB_STREAM_GROUP))
        return;
    for (uint64_t i = 0; i < g->names.n; i++) {
        set_word(r, hf_rdb_names_get(&g->names, i));
        r->part.seen_ms = g->consumers[i].seen_ms;
        r->part.active_ms = g->consumers[i].active_ms;
        r->part.entries = g->consumers[i].n_pending;
        if (!hf_rdb_stream_tell(r, HF_RDB_STREAM_CONSUMER))
            return;
    }
    for (uint64_t i = 0; i < g->n_pending; i++) {
        const struct pending *p = &g->pending[i];
        bool is_owned = p->owner == OWNER_CONSUMER;

        set_word(r, is_owned ? hf_rdb_names_get(&g->names, p->consumer) : hf_slice(NULL, 0));
        r->part.consumer = is_owned ? p->consumer : HF_RDB_STREAM_NOBODY;
        r->part.id = p->id;
        r->part.delivered_ms = p->delivered_ms;
        r->part.count = p->count;
        if (!hf_rdb_stream_tell(r, HF_RDB_STREAM_PENDING))
            return;
    }
}

void hf_rdb_stream_read_group(struct hf_rdb_stream_reading *r, struct hf_slice name)
{
    struct group g = {.last = hf_rdb_take_stream_id_of_lengths(&r->in)};

    g.read = r->type >= TYPE_STREAM_2 ? hf_rdb_take_length(&r->in) : UINT64_MAX;
    read_pending(r, &g);
    read_consumers(r, &g);
    if (r->type >= TYPE_STREAM_5)
        g.n_released = read_owned(r, &g, OWNER_NOBODY, 0);
    for (uint64_t i = 0; i < g.n_pending; i++)
        if (g.pending[i].owner == OWNER_MISSING)
            hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
    if (!hf_rdb_names_are_unique(&g.names))
        hf_rdb_stream_fail(r, HF_RDB_DAMAGED);
    if (hf_rdb_stream_is_open(r))
        tell_group(r, &g, name);
    hf_free(g.pending);
    hf_free(g.consumers);
    hf_rdb_names_free(&g.names);
}
