/* model.c: the model's states and read commands. See model.h. */
#include "base/assert.h"
#include "base/mem.h"
#include "command/ops.h"
#include "map/slots.h"
#include "sim/model_private.h"
#include "store/store.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define KEY_SEED 0x486f6c6466617374u /* "Holdfast" */

static void sum_bytes(uint64_t seed, struct hf_slice bytes, uint64_t sum[2])
{
    XXH128_hash_t h = XXH3_128bits_withSeed(bytes.ptr, bytes.len, seed);

    sum[0] = h.low64;
    sum[1] = h.high64;
}

void hf_model_sum(uint16_t op, struct hf_slice payload, uint64_t sum[2])
{
    sum_bytes(op, payload, sum);
}

/* ---- life --------------------------------------------------------------------------------------------- */

struct hf_model *hf_model_new(void)
{
    return hf_calloc(1, sizeof(struct hf_model));
}

static void free_things(struct model_thing *t)
{
    while (t) {
        struct model_thing *next = t->next;

        for (struct model_result *r = t->results, *after; r; r = after) {
            after = r->next;
            hf_buf_free(&r->reply);
            hf_free(r);
        }
        hf_free(t->spans);
        hf_free(t);
        t = next;
    }
}

void hf_model_free(struct hf_model *m)
{
    for (struct model_key *k = m->newest_key, *next; k; k = next) {
        next = k->newer;
        for (uint32_t i = 0; i < k->n; i++)
            hf_free(k->rows[i].value);
        hf_free(k->rows);
        hf_free(k->name);
        hf_free(k);
    }
    hf_free(m->mortals);
    hf_buf_free(&m->functions);
    hf_buf_free(&m->absences);
    hf_model_free_taken(m);
    hf_model_free_hashes(m);
    free_things(m->leases);
    free_things(m->sessions);
    for (uint64_t i = m->first; m->index > 0 && i <= m->index; i++) {
        struct model_entry *e = &m->entries[i - m->first];

        for (uint32_t c = 0; c < e->n; c++)
            hf_reply_free(&e->commands[c].reply);
        hf_free(e->commands);
    }
    hf_free(m->entries);
    hf_free(m);
}

uint64_t hf_model_index(const struct hf_model *m)
{
    return m->index;
}

/* ---- states ------------------------------------------------------------------------------------------- */

int64_t hf_model_log_time_at(const struct hf_model *m, uint64_t index)
{
    return index >= m->first && index <= m->index ? m->entries[index - m->first].log_time_ms : m->now_ms;
}

struct model_thing *hf_model_thing(struct model_thing *first, uint64_t id)
{
    while (first && first->id < id)
        first = first->next;
    return first && first->id == id ? first : NULL;
}

const struct model_span *hf_model_span_at(struct hf_model *m, const struct model_thing *t, uint64_t index)
{
    const struct model_span *best = NULL;

    for (uint32_t i = t->n; i > 0 && !best; i--)
        if (t->spans[i - 1].index <= index)
            best = &t->spans[i - 1];
    return best && !best->is_ended && (best->is_held || hf_model_log_time_at(m, index) < best->expires_at_ms) ? best
                                                                                                              : NULL;
}

static struct model_key *find_key(struct hf_model *m, struct hf_slice name, bool is_added)
{
    struct model_key **at = &m->keys[XXH3_64bits(name.ptr, name.len) % MODEL_BUCKETS], *k;

    for (k = *at; k; k = k->next)
        if (k->len == name.len && memcmp(k->name, name.ptr, name.len) == 0)
            return k;
    if (!is_added)
        return NULL;
    k = hf_calloc(1, sizeof *k);
    k->name = hf_malloc(name.len + 1);
    memcpy(k->name, name.ptr, name.len);
    k->len = name.len;
    k->next = *at;
    *at = k;
    k->newer = m->newest_key;
    m->newest_key = k;
    return k;
}

static const struct model_row *row_of(struct hf_model *m, const struct model_key *k, uint64_t index)
{
    const struct model_row *r = NULL;

    for (uint32_t i = k->n; i > 0 && !r; i--)
        if (k->rows[i - 1].index <= index)
            r = &k->rows[i - 1];
    if (!r || r->type == HF_TYPE_NONE)
        return NULL;
    if (r->lease != 0) {
        const struct model_thing *t = hf_model_thing(m->leases, r->lease);

        return t && hf_model_span_at(m, t, index) ? r : NULL;
    }
    return r->expires_at_ms == 0 || hf_model_log_time_at(m, index) < r->expires_at_ms ? r : NULL;
}

const struct model_row *hf_model_row_at(struct hf_model *m, struct hf_slice key, uint64_t index)
{
    const struct model_key *k = find_key(m, key, false);

    return k ? row_of(m, k, index) : NULL;
}

int64_t hf_model_end_of(struct hf_model *m, const struct model_row *r, uint64_t index)
{
    const struct model_thing *t = r->lease != 0 ? hf_model_thing(m->leases, r->lease) : NULL;

    return t ? hf_model_span_at(m, t, index)->expires_at_ms : r->expires_at_ms;
}

const struct model_row *hf_model_row(struct hf_model *m, struct hf_slice key)
{
    return hf_model_row_at(m, key, m->revision >> 16);
}

void hf_model_bury(struct model_key *k)
{
    struct model_hash *hash = k->is_there ? k->rows[k->n - 1].hash : NULL;

    k->is_there = false;
    if (hash && hash->key == k)
        hash->key = NULL;
}

static void list_as_mortal(struct hf_model *m, struct model_key *k)
{
    if (k->is_mortal)
        return;
    k->is_mortal = true;
    if (m->n_mortals == m->mortals_cap) {
        m->mortals_cap = m->mortals_cap ? 2 * m->mortals_cap : 64;
        m->mortals = hf_realloc(m->mortals, m->mortals_cap * sizeof(struct model_key *));
    }
    m->mortals[m->n_mortals++] = k;
}

void hf_model_put(struct hf_model *m, struct hf_slice key, const struct model_row *row, struct hf_slice value)
{
    struct model_key *k = find_key(m, key, true);
    uint64_t index = m->revision >> 16;
    char *copy = hf_malloc(value.len + 1);
    struct model_row *r;

    if (value.len > 0)
        memcpy(copy, value.ptr, value.len);
    hf_model_bury(k);
    k->is_there = row->type != HF_TYPE_NONE;
    if (row->hash)
        row->hash->key = k;
    if (row->expires_at_ms != 0 || row->lease != 0 || row->hash)
        list_as_mortal(m, k);
    if (k->n == 0 || k->rows[k->n - 1].index != index) {
        if (k->n == k->cap) {
            k->cap = k->cap ? 2 * k->cap : 8;
            k->rows = hf_realloc(k->rows, k->cap * sizeof *k->rows);
        }
        memset(&k->rows[k->n++], 0, sizeof *k->rows);
    }
    r = &k->rows[k->n - 1];
    hf_free(r->value);
    *r = *row;
    r->index = index;
    r->value = copy;
    r->len = value.len;
}

struct model_span *hf_model_change(struct hf_model *m, struct model_thing *t)
{
    uint64_t index = m->revision >> 16;

    if (t->n == 0 || t->spans[t->n - 1].index != index) {
        if (t->n == t->cap) {
            t->cap = t->cap ? 2 * t->cap : 4;
            t->spans = hf_realloc(t->spans, t->cap * sizeof *t->spans);
        }
        if (t->n > 0)
            t->spans[t->n] = t->spans[t->n - 1];
        else
            memset(&t->spans[0], 0, sizeof t->spans[0]);
        t->spans[t->n++].index = index;
    }
    return &t->spans[t->n - 1];
}

struct model_thing *hf_model_add(struct hf_model *m, struct model_thing **first, struct model_thing **last)
{
    struct model_thing *t = hf_calloc(1, sizeof *t);

    t->id = m->revision;
    if (*last)
        (*last)->next = t;
    else
        *first = t;
    *last = t;
    return t;
}

/* ---- entries ------------------------------------------------------------------------------------------ */

static void sum_entry(const struct hf_log_entry *e, uint64_t sum[2])
{
    sum_bytes(e->term << 8 | (uint64_t)e->type, hf_slice(e->data, e->len), sum);
}

bool hf_model_is_same(const struct hf_model *m, const struct hf_log_entry *e)
{
    uint64_t sum[2];

    if (e->index < m->first)
        return true; /* nobody has told what that was */
    sum_entry(e, sum);
    return memcmp(sum, m->entries[e->index - m->first].sum, sizeof sum) == 0;
}

/* The writes of HF.SESSION have a carrier with only their user, who may do everything here. */
static void unwrap_session(uint16_t *op, struct hf_slice *payload)
{
    struct hf_reader in = hf_reader(*payload);
    uint16_t inner;

    if (*op != HF_OP_IN || hf_read_u8(&in) != 0x40)
        return;
    (void)hf_read_slice(&in);
    inner = hf_read_u16(&in);
    if (inner >= HF_OP_SESSION_OPEN && inner <= HF_OP_SESSION_CLOSE) {
        *op = inner;
        *payload = hf_read_slice(&in);
    }
}

static void keep_command(struct hf_model *m, struct hf_model_command *c, uint16_t op, struct hf_slice payload)
{
    struct hf_model_command **at;

    struct hf_reader in = hf_reader(payload);

    c->op = op;
    if (op == HF_OP_TAKE) { /* clients know what is inside of it */
        (void)hf_read_bytes(&in, 16);
        (void)hf_read_slice(&in);
        op = hf_read_u16(&in);
        payload = hf_read_slice(&in);
    }
    hf_model_sum(op, payload, c->sum);
    at = &m->by_sum[c->sum[0] % MODEL_BUCKETS];
    c->next = *at;
    *at = c;
}

/* Not for the ops of placement, because the cleanup after a split names the keys of other shards. */
static int32_t find_app_slot(struct hf_slice payload)
{
    const uint8_t *end = memmem(payload.ptr, payload.len, HF_MODEL_APP, strlen(HF_MODEL_APP));
    const uint8_t *start = end ? memrchr(payload.ptr, '{', (size_t)(end - payload.ptr)) : NULL;

    return start ? (int32_t)hf_hash_slot(hf_slice(start, (size_t)(end + 1 - start))) : -1;
}

void hf_model_on_position(struct hf_model *m, void (*cb)(void *data, struct hf_model *m, uint32_t position), void *data)
{
    m->on_position = cb;
    m->position_data = data;
}

bool hf_model_apply(struct hf_model *m, const struct hf_log_entry *e, const char **why)
{
    struct hf_entry_reader reader;
    struct model_entry *entry;
    struct hf_slice payload;
    uint16_t op;

    if (m->index == 0)
        m->first = e->index;
    HF_ASSERT(m->index == 0 || e->index == m->index + 1);
    if (e->index - m->first >= m->cap) {
        m->cap = m->cap ? 2 * m->cap : 1024;
        m->entries = hf_realloc(m->entries, m->cap * sizeof *m->entries);
    }
    m->index = e->index;
    m->term = e->term;
    entry = &m->entries[e->index - m->first];
    memset(entry, 0, sizeof *entry);
    sum_entry(e, entry->sum);
    entry->log_time_ms = m->now_ms;
    entry->offset_ms = m->offset_ms;
    m->revision = e->index << 16;
    if (e->index == 1)
        m->key_seed = XXH3_64bits_withSeed(e->data, e->len, KEY_SEED);
    if (e->type != HF_ENTRY_COMMAND) {
        hf_model_expire(m);
        return true;
    }
    if (hf_entry_decode(&reader, hf_slice(e->data, e->len)) != 0) {
        *why = "an entry that cannot be read";
        return false;
    }
    if (reader.header.stamp_ms > m->now_ms)
        m->now_ms = entry->log_time_ms = reader.header.stamp_ms;
    if (reader.header.has_offset)
        m->offset_ms = entry->offset_ms = reader.header.offset_ms;
    hf_model_expire(m);
    if (reader.header.count > 0)
        entry->commands = hf_calloc(reader.header.count, sizeof *entry->commands);
    while (hf_entry_next(&reader, &op, &payload)) {
        struct hf_model_command *c = &entry->commands[entry->n];

        if (m->on_position)
            m->on_position(m->position_data, m, entry->n);
        c->index = e->index;
        c->position = entry->n++;
        m->revision = e->index << 16 | c->position;
        hf_prng_seed(&m->prng, reader.header.seed + c->position * UINT64_C(0x9e3779b97f4a7c15));
        unwrap_session(&op, &payload);
        keep_command(m, c, op, payload);
        c->app_slot = op >= HF_OP_FIRST_PLACEMENT && op < HF_OP_FIRST_TENANT ? -1 : find_app_slot(payload);
        if (c->app_slot < 0)
            hf_model_run(m, op, payload, &c->reply);
    }
    if (m->on_position)
        m->on_position(m->position_data, m, entry->n);
    *why = m->problem;
    return m->problem == NULL;
}

struct hf_model_command *hf_model_commands(struct hf_model *m, const uint64_t sum[2])
{
    struct hf_model_command *c = m->by_sum[sum[0] % MODEL_BUCKETS];

    while (c && (c->sum[0] != sum[0] || c->sum[1] != sum[1]))
        c = c->next;
    return c;
}

void hf_model_visit(struct hf_model *m, uint64_t after, void (*cb)(void *data, const struct hf_model_command *c),
                    void *data)
{
    for (uint64_t i = after < m->first ? m->first : after + 1; m->index > 0 && i <= m->index; i++)
        for (uint32_t c = 0; c < m->entries[i - m->first].n; c++)
            cb(data, &m->entries[i - m->first].commands[c]);
}

int hf_model_type(struct hf_model *m, struct hf_slice key)
{
    const struct model_row *r = hf_model_row_at(m, key, m->index);

    return r ? r->type : HF_TYPE_NONE;
}

void hf_model_keys(struct hf_model *m, bool (*cb)(void *data, struct hf_slice key), void *data)
{
    for (const struct model_key *k = m->newest_key; k; k = k->newer)
        if (!cb(data, hf_slice(k->name, k->len)))
            return;
}

/* ---- reads -------------------------------------------------------------------------------------------- */

static void put_value(struct hf_reply *out, const struct model_row *r)
{
    if (r && (r->type == HF_TYPE_STRING || r->type == HF_TYPE_LOCK))
        hf_reply_bulk(out, hf_slice(r->value, r->len));
    else
        hf_reply_null(out);
}

/* No client counts from the end. */
static void put_range(struct hf_reply *out, const struct model_row *r, const struct hf_args *args)
{
    int64_t from = 0, last = 0, len = r ? (int64_t)r->len : 0;

    (void)hf_parse_int64(args->at[2], &from);
    (void)hf_parse_int64(args->at[3], &last);
    last = last < len ? last : len - 1;
    hf_reply_bulk(out, from <= last ? hf_slice(r->value + from, (size_t)(last - from + 1)) : hf_slice("", 0));
}

static uint64_t id_of(struct hf_slice word)
{
    char text[32];

    snprintf(text, sizeof text, "%.*s", (int)(word.len < 31 ? word.len : 31), (const char *)word.ptr);
    return strtoull(text, NULL, 10);
}

static void put_named(struct hf_reply *out, const char *name, uint64_t v)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, (int64_t)v);
}

static int by_name(const void *a, const void *b)
{
    const struct model_key *x = *(const struct model_key *const *)a, *y = *(const struct model_key *const *)b;
    int order = memcmp(x->name, y->name, x->len < y->len ? x->len : y->len);

    return order != 0 ? order : (x->len > y->len) - (x->len < y->len);
}

static void put_lease_keys(struct hf_model *m, uint64_t id, uint64_t index, struct hf_reply *out)
{
    const struct model_key *keys[256];
    size_t n = 0;

    for (const struct model_key *k = m->newest_key; k; k = k->newer) {
        const struct model_row *r = row_of(m, k, index);

        if (r && r->lease == id && n < 256)
            keys[n++] = k;
    }
    qsort(keys, n, sizeof keys[0], by_name);
    hf_reply_array(out, (uint32_t)n);
    for (size_t i = 0; i < n; i++)
        hf_reply_bulk(out, hf_slice(keys[i]->name, keys[i]->len));
}

static void read_thing(struct hf_model *m, bool is_lease, uint64_t id, uint64_t index, struct hf_reply *out)
{
    const struct model_thing *t = hf_model_thing(is_lease ? m->leases : m->sessions, id);
    const struct model_span *span = t ? hf_model_span_at(m, t, index) : NULL;

    if (!span) {
        hf_reply_null(out);
        return;
    }
    hf_reply_map(out, is_lease ? 4 : 5);
    put_named(out, "id", id);
    put_named(out, "ttl-ms", (uint64_t)span->ttl_ms);
    put_named(out, "remaining-ms", 0); /* not compared: by a clock that is not known here */
    if (is_lease) {
        hf_reply_bulk_str(out, "keys");
        put_lease_keys(m, id, index, out);
    } else {
        put_named(out, "lowest-seq", span->lowest_seq);
        put_named(out, "results", span->n_results);
    }
}

static void read_list(struct hf_model *m, const struct model_thing *t, uint64_t index, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    for (; t; t = t->next)
        if (hf_model_span_at(m, t, index)) {
            hf_reply_int(out, (int64_t)t->id);
            n++;
        }
    hf_reply_end(out, mark, n);
}

static const char *type_name(const struct model_row *r)
{
    static const char *const names[] = {
        [HF_TYPE_STRING] = "string", [HF_TYPE_LOCK] = "hf-lock", [HF_TYPE_HASH] = "hash",     [HF_TYPE_SET] = "set",
        [HF_TYPE_LIST] = "list",     [HF_TYPE_ZSET] = "zset",    [HF_TYPE_STREAM] = "stream",
    };

    return r ? names[r->type] : "none";
}

/* Scripted cases ask only while no key is dead and yet to be removed. */
static int64_t count_keys(struct hf_model *m, uint64_t index)
{
    int64_t n = 0;

    for (const struct model_key *k = m->newest_key; k; k = k->newer)
        n += row_of(m, k, index) != NULL;
    return n;
}

static bool is_word(const struct hf_args *args, uint32_t i, const char *word)
{
    return i < args->n && hf_slice_is(args->at[i], word);
}

bool hf_model_read(struct hf_model *m, uint64_t index, const struct hf_args *args, struct hf_reply *out)
{
    const struct model_row *r = args->n > 1 ? hf_model_row_at(m, args->at[1], index) : NULL;

    if (is_word(args, 0, "GET")) {
        if (r && r->type != HF_TYPE_STRING)
            hf_reply_error(out, "WRONGTYPE");
        else
            put_value(out, r);
    } else if (is_word(args, 0, "STRLEN") || is_word(args, 0, "GETRANGE")) {
        if (r && r->type != HF_TYPE_STRING)
            hf_reply_error(out, "WRONGTYPE");
        else if (is_word(args, 0, "STRLEN"))
            hf_reply_int(out, r ? (int64_t)r->len : 0);
        else
            put_range(out, r, args);
    } else if (is_word(args, 0, "MGET")) {
        hf_reply_array(out, args->n - 1);
        for (uint32_t i = 1; i < args->n; i++) {
            r = hf_model_row_at(m, args->at[i], index);
            put_value(out, r && r->type == HF_TYPE_STRING ? r : NULL);
        }
    } else if (is_word(args, 0, "HF.GETV")) {
        hf_reply_array(out, 2);
        put_value(out, r);
        hf_reply_int(out, r ? (int64_t)r->version : 0);
    } else if (is_word(args, 0, "EXISTS")) {
        int64_t n = 0;

        for (uint32_t i = 1; i < args->n; i++)
            n += hf_model_row_at(m, args->at[i], index) != NULL;
        hf_reply_int(out, n);
    } else if (is_word(args, 0, "PTTL") || is_word(args, 0, "PEXPIRETIME")) {
        int64_t end = r ? hf_model_end_of(m, r, index) : 0;

        if (end == 0)
            hf_reply_int(out, r ? -1 : -2);
        else if (is_word(args, 0, "PTTL"))
            hf_reply_int(out, MODEL_SOME_TIME);
        else
            hf_reply_int(out, end + m->entries[index - m->first].offset_ms);
    } else if (is_word(args, 0, "DBSIZE")) {
        hf_reply_int(out, count_keys(m, index));
    } else if (is_word(args, 0, "OBJECT") && is_word(args, 1, "ENCODING")) {
        return hf_model_read_encoding(hf_model_row_at(m, args->at[2], index), index, out);
    } else if (is_word(args, 0, "TYPE")) {
        hf_reply_status(out, type_name(r));
    } else if (is_word(args, 0, "_versions")) {
        uint64_t absent = m->redis_8_index != 0 && index >= m->redis_8_index ? UINT64_C(1) << 62 | index : 0;

        hf_reply_array(out, args->n - 1);
        for (uint32_t i = 1; i < args->n; i++) {
            r = hf_model_row_at(m, args->at[i], index);
            hf_reply_int(out, (int64_t)(r ? r->version : absent));
        }
    } else if ((is_word(args, 0, "HF.LEASE") || is_word(args, 0, "HF.SESSION")) && is_word(args, 1, "INFO")) {
        read_thing(m, is_word(args, 0, "HF.LEASE"), id_of(args->at[2]), index, out);
    } else if ((is_word(args, 0, "HF.LEASE") || is_word(args, 0, "HF.SESSION")) && is_word(args, 1, "LIST")) {
        read_list(m, is_word(args, 0, "HF.LEASE") ? m->leases : m->sessions, index, out);
    } else {
        return hf_model_read_hash(m, index, args, out) || hf_model_read_items(m, index, args, out) ||
               hf_model_read_stream(m, index, args, out) || hf_model_read_function(m, index, args, out);
    }
    return true;
}

/* ---- comparing ---------------------------------------------------------------------------------------- */

static size_t first_word(struct hf_slice s)
{
    const void *blank = memchr(s.ptr, ' ', s.len);

    return blank ? (size_t)((const char *)blank - (const char *)s.ptr) : s.len;
}

bool hf_model_equal(struct hf_slice flat, struct hf_slice expected)
{
    struct hf_reader a = hf_reader(flat), b = hf_reader(expected);
    bool is_left = false; /* the next integer is the rest of a time to live */

    while (!hf_reader_done(&a) && !hf_reader_done(&b)) {
        uint8_t tag = hf_read_u8(&a);
        struct hf_slice x, y;
        int64_t v, w;

        if (tag != hf_read_u8(&b))
            return false;
        switch ((enum hf_reply_tag)tag) {
        case HF_REPLY_ERROR:
            x = hf_read_slice(&a);
            y = hf_read_slice(&b);
            if (first_word(x) != first_word(y) || memcmp(x.ptr, y.ptr, first_word(x)) != 0)
                return false;
            break;
        case HF_REPLY_STATUS:
        case HF_REPLY_BULK:
        case HF_REPLY_DOUBLE:
        case HF_REPLY_VERBATIM:
        case HF_REPLY_BIGNUM:
            x = hf_read_slice(&a);
            y = hf_read_slice(&b);
            if (!hf_slice_eq(x, y))
                return false;
            is_left = x.len == 12 && memcmp(x.ptr, "remaining-ms", 12) == 0;
            break;
        case HF_REPLY_INT:
            v = (int64_t)hf_read_u64(&a);
            w = (int64_t)hf_read_u64(&b);
            if (v != w && !is_left && !(w == MODEL_SOME_TIME && v >= 0))
                return false;
            is_left = false;
            break;
        case HF_REPLY_NULL:
        case HF_REPLY_NULL_ARRAY:
            break;
        case HF_REPLY_ARRAY:
        case HF_REPLY_SET:
        case HF_REPLY_PUSH:
        case HF_REPLY_MAP:
        case HF_REPLY_ATTRIBUTE:
        case HF_REPLY_PAIRS:
        case HF_REPLY_TABLE:
            if (hf_read_u32(&a) != hf_read_u32(&b))
                return false;
            break;
        case HF_REPLY_ROW:
            break;
        case HF_REPLY_BOOL:
            if (hf_read_u8(&a) != hf_read_u8(&b))
                return false;
            break;
        }
        if (a.failed || b.failed)
            return false;
    }
    return hf_reader_done(&a) && hf_reader_done(&b);
}
