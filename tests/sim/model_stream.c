/* model_stream.c: the model of streams. As with lists, the key's value is a serialization that each change rewrites. It
 * contains the last id, the entries, the groups with their consumers and pending entries, and the producer ids. See
 * model.h. */
#include "sim/model_stream.h"

#include "base/util.h"
#include "command/ops.h"
#include "store/store.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SEEN_MS  100000 /* for which an id of a producer is remembered, */
#define SEEN_MAX 100u   /* and how many of each */

/* Arrays are short: each insertion takes another one. */
void *model_open_gap(void *array, uint32_t *n, uint32_t place, size_t size)
{
    char *bytes = hf_realloc(array, (*n + 1) * size);

    memmove(bytes + (place + 1) * size, bytes + place * size, (*n - place) * size);
    ++*n;
    return bytes;
}

void model_close_gap(void *array, uint32_t *n, uint32_t place, uint32_t count, size_t size)
{
    char *bytes = array;

    *n -= count;
    if (count != 0)
        memmove(bytes + place * size, bytes + (place + count) * size, (*n - place) * size);
}

int model_stream_compare(struct model_id a, struct model_id b)
{
    return a.ms != b.ms ? (a.ms < b.ms ? -1 : 1) : a.seq < b.seq ? -1 : a.seq > b.seq;
}

/* ---- the value ---------------------------------------------------------------------------------------- */

static struct model_id read_id(struct hf_reader *in)
{
    struct model_id id = {hf_read_u64(in), 0};

    id.seq = hf_read_u64(in);
    return id;
}

struct model_id model_stream_read_id(struct hf_reader *in)
{
    struct model_id id = read_id(in);

    return (struct model_id){__builtin_bswap64(id.ms), __builtin_bswap64(id.seq)};
}

static void put_id(struct hf_buf *to, struct model_id id)
{
    hf_buf_put_u64(to, id.ms);
    hf_buf_put_u64(to, id.seq);
}

static struct model_group load_group(struct hf_reader *in)
{
    struct model_group g = {.name = hf_read_slice(in)};

    g.last = read_id(in);
    for (uint32_t n = hf_read_u32(in); n > 0; n--)
        INSERT(g.consumers, g.n_consumers, g.n_consumers, hf_read_slice(in));
    for (uint32_t n = hf_read_u32(in); n > 0; n--) {
        struct model_pending p = {.id = read_id(in)};

        p.who = hf_read_slice(in);
        p.delivered_ms = (int64_t)hf_read_u64(in);
        p.count = hf_read_u64(in);
        INSERT(g.pending, g.n_pending, g.n_pending, p);
    }
    return g;
}

struct model_stream model_stream_load(const struct model_row *r)
{
    struct hf_reader in = hf_reader(r ? hf_slice(r->value, r->len) : hf_slice(NULL, 0));
    struct model_stream st = {0};

    if (!r)
        return st;
    st.last = read_id(&in);
    st.n_entries = hf_read_u32(&in);
    st.entries = hf_calloc(st.n_entries + 1, sizeof *st.entries);
    for (uint32_t i = 0; i < st.n_entries; i++) {
        st.entries[i].id = read_id(&in);
        st.entries[i].fields = hf_read_slice(&in);
    }
    for (uint32_t n = hf_read_u32(&in); n > 0; n--)
        INSERT(st.groups, st.n_groups, st.n_groups, load_group(&in));
    for (uint32_t n = hf_read_u32(&in); n > 0; n--) {
        struct model_seen seen = {.producer = hf_read_slice(&in)};

        seen.name = hf_read_slice(&in);
        seen.id = read_id(&in);
        seen.until_ms = (int64_t)hf_read_u64(&in);
        INSERT(st.seen, st.n_seen, st.n_seen, seen);
    }
    return st;
}

void model_stream_free(struct model_stream *st)
{
    for (uint32_t i = 0; i < st->n_groups; i++) {
        hf_free(st->groups[i].consumers);
        hf_free(st->groups[i].pending);
    }
    hf_free(st->groups);
    hf_free(st->entries);
    hf_free(st->seen);
}

/* The key holds this from the present entry on, also when nothing is in it. */
void model_stream_keep(struct hf_model *m, struct hf_slice key, const struct model_stream *st, bool is_of_groups)
{
    const struct model_row *old = hf_model_row(m, key);
    struct model_row row = {.type = HF_TYPE_STREAM, .version = m->revision};
    struct hf_buf value = {0};

    if (old) {
        row.expires_at_ms = old->expires_at_ms;
        row.lease = old->lease;
        row.version = is_of_groups && m->level >= HF_LEVEL_REDIS_8 ? old->version : row.version;
    }
    put_id(&value, st->last);
    hf_buf_put_u32(&value, st->n_entries);
    for (uint32_t i = 0; i < st->n_entries; i++) {
        put_id(&value, st->entries[i].id);
        hf_buf_put_slice(&value, st->entries[i].fields);
    }
    hf_buf_put_u32(&value, st->n_groups);
    for (uint32_t i = 0; i < st->n_groups; i++) {
        const struct model_group *g = &st->groups[i];

        hf_buf_put_slice(&value, g->name);
        put_id(&value, g->last);
        hf_buf_put_u32(&value, g->n_consumers);
        for (uint32_t k = 0; k < g->n_consumers; k++)
            hf_buf_put_slice(&value, g->consumers[k]);
        hf_buf_put_u32(&value, g->n_pending);
        for (uint32_t k = 0; k < g->n_pending; k++) {
            put_id(&value, g->pending[k].id);
            hf_buf_put_slice(&value, g->pending[k].who);
            hf_buf_put_u64(&value, (uint64_t)g->pending[k].delivered_ms);
            hf_buf_put_u64(&value, g->pending[k].count);
        }
    }
    hf_buf_put_u32(&value, st->n_seen);
    for (uint32_t i = 0; i < st->n_seen; i++) {
        hf_buf_put_slice(&value, st->seen[i].producer);
        hf_buf_put_slice(&value, st->seen[i].name);
        put_id(&value, st->seen[i].id);
        hf_buf_put_u64(&value, (uint64_t)st->seen[i].until_ms);
    }
    hf_model_put(m, key, &row, hf_buf_slice(&value));
    hf_buf_free(&value);
}

/* ---- its parts ---------------------------------------------------------------------------------------- */

/* The first entry that is not before this id, or the number of entries. */
static uint32_t place_of(const struct model_stream *st, struct model_id id)
{
    uint32_t i = 0;

    while (i < st->n_entries && model_stream_compare(st->entries[i].id, id) < 0)
        i++;
    return i;
}

const struct model_stream_entry *model_stream_find_entry(const struct model_stream *st, struct model_id id)
{
    uint32_t i = place_of(st, id);

    return i < st->n_entries && model_stream_compare(st->entries[i].id, id) == 0 ? &st->entries[i] : NULL;
}

struct model_group *model_stream_find_group(const struct model_stream *st, struct hf_slice name)
{
    for (uint32_t i = 0; i < st->n_groups; i++)
        if (hf_slice_eq(st->groups[i].name, name))
            return &st->groups[i];
    return NULL;
}

/* Where it is pending, or would be. */
bool model_stream_find_pending(const struct model_group *g, struct model_id id, uint32_t *place)
{
    for (*place = 0; *place < g->n_pending && model_stream_compare(g->pending[*place].id, id) < 0; ++*place)
        ;
    return *place < g->n_pending && model_stream_compare(g->pending[*place].id, id) == 0;
}

/* ---- answers ------------------------------------------------------------------------------------------ */

void model_stream_reply_id(struct hf_reply *out, struct model_id id)
{
    char text[48];

    snprintf(text, sizeof text, "%" PRIu64 "-%" PRIu64, id.ms, id.seq);
    hf_reply_bulk_str(out, text);
}

/* Seven bits a byte, the lowest first. */
static uint32_t read_length(struct hf_reader *in)
{
    uint32_t n = 0, shift = 0;
    uint8_t byte;

    do {
        byte = hf_read_u8(in);
        n |= (uint32_t)(byte & 127) << shift;
        shift += 7;
    } while (byte & 128);
    return n;
}

void model_stream_reply_entry(struct hf_reply *out, const struct model_stream_entry *e)
{
    struct hf_reader in = hf_reader(e->fields);
    uint32_t n = read_length(&in);

    hf_reply_array(out, 2);
    model_stream_reply_id(out, e->id);
    hf_reply_array(out, n);
    while (n-- > 0)
        hf_reply_bulk(out, hf_read_bytes(&in, read_length(&in)));
}

/* ---- XADD, XTRIM, XDEL -------------------------------------------------------------------------------- */

struct trim {
    uint8_t kind; /* 1: down to a length, 2: up to an id */
    uint64_t length, limit;
    struct model_id id;
};

static struct trim read_trim(struct hf_model *m, struct hf_reader *in)
{
    struct trim t = {.kind = hf_read_u8(in)};

    if (hf_read_u8(in) != 0)
        m->problem = "a way of trimming that no client asks for";
    if (t.kind == 0)
        return t;
    t.length = hf_read_u64(in);
    t.id = model_stream_read_id(in);
    t.limit = hf_read_u64(in);
    return t;
}

static uint32_t trim(struct model_stream *st, const struct trim *t)
{
    uint32_t n = 0;

    if (t->kind == 1 && st->n_entries > t->length)
        n = st->n_entries - (uint32_t)t->length;
    else if (t->kind == 2)
        n = place_of(st, t->id);
    REMOVE(st->entries, st->n_entries, 0, n);
    return n;
}

/* The entry that this id of a producer stands for. */
static const struct model_seen *find_seen(struct hf_model *m, struct model_stream *st, struct hf_slice producer,
                                          struct hf_slice name)
{
    uint32_t n_of_producer = 0, oldest = 0;

    for (uint32_t i = st->n_seen; i > 0; i--) {
        const struct model_seen *seen = &st->seen[i - 1];

        if (!hf_slice_eq(seen->producer, producer) || seen->until_ms <= m->now_ms)
            continue;
        if (hf_slice_eq(seen->name, name))
            return seen;
        n_of_producer++;
        oldest = i - 1;
    }
    if (n_of_producer == SEEN_MAX)
        REMOVE(st->seen, st->n_seen, oldest, 1);
    return NULL;
}

static void run_xadd(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in), producer, name;
    struct model_id id = model_stream_read_id(in);
    const struct model_seen *seen = NULL;
    struct model_stream st;
    struct trim t;
    int64_t wall_ms = m->now_ms + m->offset_ms;

    producer = hf_read_slice(in);
    name = hf_read_slice(in);
    t = read_trim(m, in);
    if (hf_model_is_other_type(hf_model_row(m, key), HF_TYPE_STREAM, out))
        return;
    if (flags & HF_XADD_AUTO_SEQ)
        m->problem = "half an id, which no client gives";
    st = model_stream_load(hf_model_row(m, key));
    if (flags & HF_XADD_IDMP)
        seen = find_seen(m, &st, producer, name);
    if (flags & HF_XADD_AUTO_ID) {
        id = (struct model_id){wall_ms > 0 ? (uint64_t)wall_ms : 0, 0};
        if (model_stream_compare(id, st.last) <= 0)
            id = (struct model_id){st.last.ms, st.last.seq + 1};
    }
    if (!seen && model_stream_compare(id, st.last) <= 0) {
        hf_reply_error(out, "ERR");
        model_stream_free(&st);
        return;
    }
    if (seen) {
        model_stream_reply_id(out, seen->id);
    } else {
        st.last = id;
        INSERT(st.entries, st.n_entries, st.n_entries,
               (struct model_stream_entry){.id = id, .fields = hf_read_slice(in)});
        if (flags & HF_XADD_IDMP)
            INSERT(st.seen, st.n_seen, st.n_seen, (struct model_seen){producer, name, id, m->now_ms + SEEN_MS});
        (void)trim(&st, &t);
        model_stream_reply_id(out, id);
    }
    model_stream_keep(m, key, &st, false);
    model_stream_free(&st);
}

static void run_xtrim(struct hf_model *m, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct trim t = read_trim(m, in);
    struct model_stream st;
    uint32_t n;

    if (hf_model_is_other_type(hf_model_row(m, key), HF_TYPE_STREAM, out))
        return;
    st = model_stream_load(hf_model_row(m, key));
    n = trim(&st, &t);
    if (n > 0)
        model_stream_keep(m, key, &st, false);
    hf_reply_int(out, n);
    model_stream_free(&st);
}

/* XDEL, or with a group XACK. */
static void run_ids(struct hf_model *m, bool is_ack, struct hf_reader *in, struct hf_reply *out)
{
    uint8_t refs = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in), name = hf_read_slice(in);
    int64_t n_done = 0;
    struct model_group *g;
    struct model_stream st;

    if (refs != 0)
        m->problem = "a way of deleting that no client asks for";
    if (hf_model_is_other_type(hf_model_row(m, key), HF_TYPE_STREAM, out))
        return;
    st = model_stream_load(hf_model_row(m, key));
    g = model_stream_find_group(&st, name);
    for (uint32_t n = hf_read_u32(in), place; n > 0; n--) {
        struct model_id id = model_stream_read_id(in);

        if (is_ack && g && model_stream_find_pending(g, id, &place))
            REMOVE(g->pending, g->n_pending, place, 1);
        else if (!is_ack && model_stream_find_entry(&st, id))
            REMOVE(st.entries, st.n_entries, place_of(&st, id), 1);
        else
            continue;
        n_done++;
    }
    if (n_done > 0)
        model_stream_keep(m, key, &st, is_ack);
    hf_reply_int(out, n_done);
    model_stream_free(&st);
}

bool hf_model_run_stream(struct hf_model *m, uint16_t op, struct hf_reader *in, struct hf_reply *out)
{
    switch (op) {
    case HF_OP_XADD:
        run_xadd(m, in, out);
        return true;
    case HF_OP_XTRIM:
        run_xtrim(m, in, out);
        return true;
    case HF_OP_XDEL:
    case HF_OP_XACK:
        run_ids(m, op == HF_OP_XACK, in, out);
        return true;
    default:
        return model_stream_run_group(m, op, in, out);
    }
}

/* ---- reads -------------------------------------------------------------------------------------------- */

bool hf_model_read_stream(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out)
{
    bool is_range = hf_slice_is(args->at[0], "XRANGE"), is_length = hf_slice_is(args->at[0], "XLEN");
    const struct model_row *r;
    struct model_stream st;

    if (!is_range && !is_length && !hf_slice_is(args->at[0], "XPENDING"))
        return false;
    r = hf_model_row_at(m, args->at[1], index);
    if (hf_model_is_other_type(r, HF_TYPE_STREAM, out))
        return true;
    st = model_stream_load(r);
    if (is_length) {
        hf_reply_int(out, st.n_entries);
    } else if (is_range) { /* from - to + */
        hf_reply_array(out, st.n_entries);
        for (uint32_t i = 0; i < st.n_entries; i++)
            model_stream_reply_entry(out, &st.entries[i]);
    } else {
        model_stream_read_pending(&st, args, out);
    }
    model_stream_free(&st);
    return true;
}
