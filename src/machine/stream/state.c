/* state.c: stores the metadata ("facts") and the entries of a stream. See stream.h for the layout. */
#include "stream/stream.h"

#include "base/assert.h"
#include "command/args.h"
#include "command/feed.h"
#include "store/meter.h"
#include "types/collection.h"

#include <string.h>

#define FACTS_BYTES 80u

bool stream_repeats_lookups(const struct stream *st)
{
    return hf_store_level(st->store) < HF_LEVEL_PENDING;
}

uint64_t stream_seek(const struct stream *st, uint64_t place, const struct hf_buf *name)
{
    struct hf_bound bound = {.place = place, .has_name = name != NULL};

    if (name)
        bound.name = hf_buf_slice(name);
    return hf_store_items_before(st->store, st->key, &bound);
}

/* ---- the facts ----------------------------------------------------------------------------------- */

static void put_facts(struct hf_buf *to, const struct stream_facts *f)
{
    stream_put_id(to, f->last);
    stream_put_id(to, f->deleted);
    hf_buf_put_u64(to, f->added);
    hf_buf_put_u64(to, f->next_group);
    hf_buf_put_u32(to, f->idmp_seconds);
    hf_buf_put_u32(to, f->idmp_ids);
    hf_buf_put_u64(to, f->next_seen);
    hf_buf_put_u64(to, f->n_seen);
    hf_buf_put_u64(to, f->n_repeated);
}

static void load_facts(const uint8_t *p, struct stream_facts *f)
{
    f->last = stream_load_id(p);
    f->deleted = stream_load_id(p + 16);
    f->added = hf_load_u64(p + 32);
    f->next_group = hf_load_u64(p + 40);
    f->idmp_seconds = hf_load_u32(p + 48);
    f->idmp_ids = hf_load_u32(p + 52);
    f->next_seen = hf_load_u64(p + 56);
    f->n_seen = hf_load_u64(p + 64);
    f->n_repeated = hf_load_u64(p + 72);
}

static void load(struct stream *st)
{
    struct hf_item item;

    st->facts = (struct stream_facts){.idmp_seconds = STREAM_IDMP_SECONDS, .idmp_ids = STREAM_IDMP_IDS};
    if (st->is_there && hf_store_item_at(st->store, st->key, 0, &item) && item.name.len == FACTS_BYTES)
        load_facts(item.name.ptr, &st->facts);
}

bool stream_open_to_write(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_reply *out, struct stream *st)
{
    *st = (struct stream){.store = cx->store, .key = key, .version = cx->revision, .now_ms = cx->now_ms};
    if (!hf_items_may_apply(cx, HF_TYPE_STREAM, key, out, &st->is_there))
        return false;
    load(st);
    return true;
}

bool stream_open_groups(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_reply *out, struct stream *st)
{
    struct hf_row row;

    if (!stream_open_to_write(cx, key, out, st))
        return false;
    if (hf_store_level(cx->store) >= HF_LEVEL_REDIS_8 && hf_store_peek(cx->store, key, &row))
        st->version = row.version;
    return true;
}

void stream_report(struct hf_apply_ctx *cx, uint16_t op)
{
    hf_feed_changes(cx->feed, cx->store, op, hf_slice(NULL, 0));
}

bool stream_open_to_read(struct hf_read_ctx *cx, struct hf_slice key, struct hf_reply *out, struct stream *st)
{
    int64_t now_ms = hf_store_log_time_ms(cx->store);

    *st = (struct stream){.store = cx->store, .key = key, .now_ms = now_ms};
    if (cx->shown_clock_ms > now_ms)
        st->now_ms = cx->shown_clock_ms;
    if (!hf_items_may_read(cx, HF_TYPE_STREAM, key, out, &st->is_there))
        return false;
    load(st);
    return true;
}

void stream_save(struct stream *st)
{
    uint8_t facts[FACTS_BYTES];
    struct hf_buf bytes = {facts, 0, sizeof facts};

    put_facts(&bytes, &st->facts);
    HF_ASSERT(bytes.len == FACTS_BYTES);
    if (st->is_there)
        hf_store_stream_set(st->store, st->key, st->version, 0, 0, hf_buf_slice(&bytes));
    else
        hf_store_stream_add(st->store, st->key, st->version, 0, hf_buf_slice(&bytes));
    st->is_there = true;
}

/* ---- entries ------------------------------------------------------------------------------------- */

static uint64_t place_of(struct stream_id id)
{
    return HF_STREAM_ENTRIES | (id.ms < HF_STREAM_ENTRIES ? id.ms : HF_STREAM_ENTRIES - 1);
}

/* Rank of the first entry among all items. */
static uint64_t first_entry(const struct stream *st)
{
    return stream_seek(st, HF_STREAM_ENTRIES, NULL);
}

uint64_t stream_length(const struct stream *st)
{
    return st->is_there ? hf_store_items(st->store, st->key) - first_entry(st) : 0;
}

static uint64_t seek_entry(const struct stream *st, struct stream_id id)
{
    uint8_t name[STREAM_ID_BYTES];
    struct hf_buf bytes = {name, 0, sizeof name};

    stream_put_id(&bytes, id);
    return stream_seek(st, place_of(id), &bytes);
}

uint64_t stream_rank(const struct stream *st, struct stream_id id)
{
    return st->is_there ? seek_entry(st, id) - first_entry(st) : 0;
}

uint64_t stream_count_after(const struct stream *st, struct stream_id id)
{
    if (!st->is_there || !stream_id_next(&id))
        return 0;
    if (stream_repeats_lookups(st))
        return stream_length(st) - stream_rank(st, id);
    return hf_store_items(st->store, st->key) - seek_entry(st, id);
}

static bool load_entry(const struct hf_item *item, struct stream_entry *out)
{
    if (item->position < HF_STREAM_ENTRIES || item->name.len < STREAM_ID_BYTES)
        return false;
    out->id = stream_load_id(item->name.ptr);
    out->fields = hf_slice(item->name.ptr + STREAM_ID_BYTES, item->name.len - STREAM_ID_BYTES);
    return true;
}

bool stream_entry_at(const struct stream *st, uint64_t rank, struct stream_entry *out)
{
    struct hf_item item;

    return st->is_there && hf_store_item_at(st->store, st->key, first_entry(st) + rank, &item) &&
           load_entry(&item, out);
}

bool stream_find_entry(const struct stream *st, struct stream_id id, struct stream_entry *out)
{
    struct hf_item item;

    if (stream_repeats_lookups(st))
        return stream_entry_at(st, stream_rank(st, id), out) && stream_id_cmp(out->id, id) == 0;
    return st->is_there && hf_store_item_at(st->store, st->key, seek_entry(st, id), &item) && load_entry(&item, out) &&
           stream_id_cmp(out->id, id) == 0;
}

bool stream_has(const struct stream *st, struct stream_id id)
{
    struct stream_entry entry;

    return stream_find_entry(st, id, &entry);
}

struct walk {
    stream_entry_cb cb;
    void *data;
};

static bool visit(void *data, const struct hf_item *item)
{
    const struct walk *w = data;
    struct stream_entry entry;

    return load_entry(item, &entry) && w->cb(w->data, &entry);
}

void stream_walk(const struct stream *st, uint64_t rank, uint64_t n, bool is_back, stream_entry_cb cb, void *data)
{
    struct walk w = {cb, data};

    if (st->is_there && n != 0)
        hf_store_items_walk(st->store, st->key, first_entry(st) + rank, n, is_back, visit, &w);
}

void stream_add(struct stream *st, struct stream_id id, struct hf_slice fields)
{
    struct hf_buf name = {0};

    hf_buf_reserve(&name, STREAM_ID_BYTES + fields.len);
    stream_put_id(&name, id);
    hf_buf_put(&name, fields.ptr, fields.len);
    hf_store_stream_add(st->store, st->key, st->version, place_of(id), hf_buf_slice(&name));
    hf_buf_free(&name);
}

void stream_cut(struct stream *st, uint64_t rank, uint64_t n)
{
    if (n != 0)
        hf_store_stream_cut(st->store, st->key, st->version, first_entry(st) + rank, n);
}

/* ---- fields -------------------------------------------------------------------------------------- */

/* Seven bits a byte, the lowest first; the highest bit says that more follow. */
static void put_length(struct hf_buf *to, uint64_t n)
{
    for (; n > 127; n >>= 7)
        hf_buf_put_u8(to, (uint8_t)(n | 128));
    hf_buf_put_u8(to, (uint8_t)n);
}

static uint64_t read_length(struct hf_reader *in)
{
    uint64_t n = 0;
    uint8_t byte = 128;

    for (unsigned shift = 0; byte > 127 && shift < 63; shift += 7) {
        byte = hf_read_u8(in);
        n |= (uint64_t)(byte & 127) << shift;
    }
    return n;
}

void stream_put_words(struct hf_buf *to, const struct hf_slice *words, uint32_t n)
{
    put_length(to, n);
    for (uint32_t i = 0; i < n; i++) {
        put_length(to, words[i].len);
        hf_buf_put(to, words[i].ptr, words[i].len);
    }
}

uint32_t stream_read_words(struct hf_slice fields, struct hf_buf *to)
{
    struct hf_reader in = hf_reader(fields);
    uint64_t n = read_length(&in);

    for (uint64_t i = 0; i < n; i++)
        hf_buf_put_slice(to, hf_read_bytes(&in, read_length(&in)));
    return (uint32_t)n;
}

void stream_reply_fields(struct hf_reply *out, struct hf_slice fields)
{
    struct hf_reader in = hf_reader(fields);
    uint64_t n = read_length(&in);

    hf_reply_array(out, (uint32_t)n);
    for (uint64_t i = 0; i < n; i++)
        hf_reply_bulk(out, hf_read_bytes(&in, read_length(&in)));
}

void stream_reply_entry(struct hf_reply *out, const struct stream_entry *entry)
{
    hf_reply_array(out, 2);
    stream_reply_id(out, entry->id);
    stream_reply_fields(out, entry->fields);
}

#define LISTED_ENTRY_STEPS 10u /* for formatting its id and its fields */

bool stream_list_entry(void *listing, const struct stream_entry *entry)
{
    struct stream_listing *l = listing;

    if (hf_read_is_too_long(l->cx, l->out, l->start) || !hf_store_charge(l->cx->store, LISTED_ENTRY_STEPS))
        return false;
    stream_reply_entry(l->out, entry);
    l->n++;
    return true;
}

uint64_t stream_added_upto(const struct stream *st, struct stream_id id)
{
    const struct stream_facts *f = &st->facts;
    uint64_t length = stream_length(st);
    struct stream_entry first = {0};
    int order;

    if (f->added == 0)
        return 0;
    if (length == 0 && stream_id_cmp(id, f->last) <= 0)
        return f->added;
    order = stream_id_cmp(id, f->last);
    if (order >= 0)
        return order == 0 ? f->added : STREAM_READ_IS_UNKNOWN;
    (void)stream_entry_at(st, 0, &first);
    /* Between the first entry and the last, deleted ones are not counted. */
    if (stream_id_cmp(f->deleted, (struct stream_id){0, 0}) == 0 || stream_id_cmp(f->deleted, first.id) < 0) {
        order = stream_id_cmp(id, first.id);
        if (order <= 0)
            return f->added - length + (order == 0);
    }
    return STREAM_READ_IS_UNKNOWN;
}
