/* group.c: stores consumer groups, consumers and pending entries. See stream.h for the layout. */
#include "stream/stream.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

static uint64_t consumers_of(const struct stream_group *group)
{
    return HF_STREAM_CONSUMERS + 2 * group->number;
}

static uint64_t pending_of(const struct stream_group *group)
{
    return HF_STREAM_PENDING + 2 * group->number;
}

/* Rank of the first item of this place, among all. */
static uint64_t first_at(const struct stream *st, uint64_t place)
{
    return stream_seek(st, place, NULL);
}

/* ---- items with a name --------------------------------------------------------------------------- */

/* Groups and consumers: u32 length with the highest byte first, name, data. So the bytes before the data tell which one
 * it is. */
void stream_put_name(struct hf_buf *to, struct hf_slice name)
{
    hf_buf_put_u32(to, __builtin_bswap32((uint32_t)name.len));
    hf_buf_put(to, name.ptr, name.len);
}

/* *rank: of the item, or where it would be. `data` is borrowed until the next call on the store. */
static bool find_named(const struct stream *st, uint64_t place, struct hf_slice name, uint64_t *rank,
                       struct hf_slice *data)
{
    struct hf_buf prefix = {0};
    struct hf_item item;
    bool is_found;

    *rank = 0;
    if (!st->is_there)
        return false;
    stream_put_name(&prefix, name);
    *rank = stream_seek(st, place, &prefix);
    is_found = hf_store_item_at(st->store, st->key, *rank, &item) && item.position == place &&
               hf_has_prefix(item.name, hf_buf_slice(&prefix));
    if (is_found)
        *data = hf_slice(item.name.ptr + prefix.len, item.name.len - prefix.len);
    hf_buf_free(&prefix);
    return is_found;
}

/* Inserts or replaces. */
static void save_named(struct stream *st, uint64_t place, struct hf_slice name, const struct hf_buf *data)
{
    struct hf_slice old;
    struct hf_buf bytes = {0};
    uint64_t rank;
    bool is_there = find_named(st, place, name, &rank, &old);

    stream_put_name(&bytes, name);
    hf_buf_put(&bytes, data->data, data->len);
    if (is_there)
        hf_store_stream_set(st->store, st->key, st->version, rank, place, hf_buf_slice(&bytes));
    else
        hf_store_stream_add(st->store, st->key, st->version, place, hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
}

/* ---- lists of names ------------------------------------------------------------------------------ */

static bool note_name(void *data, const struct hf_item *item)
{
    struct stream_names *names = data;
    struct hf_reader in = hf_reader(item->name);
    uint32_t n = __builtin_bswap32(hf_read_u32(&in));

    hf_buf_put_slice(&names->bytes, hf_read_bytes(&in, n));
    hf_buf_put_slice(&names->bytes, hf_read_bytes(&in, hf_reader_left(&in)));
    names->n++;
    return true;
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

static void list_names(const struct stream *st, uint64_t place, struct stream_names *out)
{
    struct hf_reader in;

    *out = (struct stream_names){0};
    if (st->is_there) {
        uint64_t first = first_at(st, place), end = first_at(st, place + 1);

        if (first != end)
            hf_store_items_walk(st->store, st->key, first, end - first, false, note_name, out);
    }
    out->at = hf_malloc((out->n + 1) * sizeof out->at[0]);
    in = hf_reader(hf_buf_slice(&out->bytes));
    for (uint32_t i = 0; i < out->n; i++) {
        out->at[i] = hf_read_slice(&in);
        (void)hf_read_slice(&in);
    }
    qsort(out->at, out->n, sizeof out->at[0], compare_names);
}

/* The data of an item follows its name in the list's bytes. */
static struct hf_slice data_of(const struct stream_names *names, uint32_t i)
{
    const uint8_t *p = names->at[i].ptr + names->at[i].len;
    struct hf_reader in = hf_reader(hf_slice(p, names->bytes.len - (size_t)(p - names->bytes.data)));

    return hf_read_slice(&in);
}

uint64_t stream_count_names(const struct stream *st, const struct stream_group *group)
{
    uint64_t place = group ? consumers_of(group) : HF_STREAM_GROUPS;
    struct stream_names names;

    if (!stream_repeats_lookups(st))
        return first_at(st, place + 1) - first_at(st, place);
    list_names(st, place, &names);
    stream_free_names(&names);
    return names.n;
}

void stream_list_groups(const struct stream *st, struct stream_names *out)
{
    list_names(st, HF_STREAM_GROUPS, out);
}

void stream_list_consumers(const struct stream *st, const struct stream_group *group, struct stream_names *out)
{
    list_names(st, consumers_of(group), out);
}

bool stream_find_name(const struct stream_names *names, struct hf_slice name, uint32_t *i)
{
    const struct hf_slice *at = names->n ? bsearch(&name, names->at, names->n, sizeof name, compare_names) : NULL;

    if (at)
        *i = (uint32_t)(at - names->at);
    return at != NULL;
}

void stream_free_names(struct stream_names *names)
{
    hf_free(names->at);
    hf_buf_free(&names->bytes);
}

/* ---- groups -------------------------------------------------------------------------------------- */

static bool load_group(struct hf_slice data, struct stream_group *out)
{
    if (data.len != 40 && data.len != 72)
        return false;
    *out = (struct stream_group){.number = hf_load_u64(data.ptr),
                                 .last = stream_load_id(data.ptr + 8),
                                 .read = hf_load_u64(data.ptr + 24),
                                 .n_released = hf_load_u64(data.ptr + 32)};
    if (data.len == 72) {
        out->index_end[STREAM_BY_OWNER] = stream_load_id(data.ptr + 40);
        out->index_end[STREAM_BY_TIME] = stream_load_id(data.ptr + 56);
    }
    return true;
}

bool stream_find_group(const struct stream *st, struct hf_slice name, struct stream_group *out)
{
    struct hf_slice data;
    uint64_t rank;

    return find_named(st, HF_STREAM_GROUPS, name, &rank, &data) && load_group(data, out);
}

bool stream_listed_group(const struct stream *st, const struct stream_names *names, uint32_t i,
                         struct stream_group *out)
{
    return stream_repeats_lookups(st) ? stream_find_group(st, names->at[i], out) : load_group(data_of(names, i), out);
}

void stream_save_group(struct stream *st, struct hf_slice name, const struct stream_group *group)
{
    struct hf_buf data = {0};

    hf_buf_put_u64(&data, group->number);
    stream_put_id(&data, group->last);
    hf_buf_put_u64(&data, group->read);
    hf_buf_put_u64(&data, group->n_released);
    if (stream_has_index(group, STREAM_BY_OWNER) || stream_has_index(group, STREAM_BY_TIME)) {
        stream_put_id(&data, group->index_end[STREAM_BY_OWNER]);
        stream_put_id(&data, group->index_end[STREAM_BY_TIME]);
    }
    save_named(st, HF_STREAM_GROUPS, name, &data);
    hf_buf_free(&data);
}

void stream_drop_group(struct stream *st, struct hf_slice name, const struct stream_group *group)
{
    uint64_t rank, first = first_at(st, consumers_of(group)), end = first_at(st, pending_of(group) + 1);
    struct hf_slice data;

    if (first != end)
        hf_store_stream_cut(st->store, st->key, st->version, first, end - first);
    stream_drop_indexes(st, group);
    if (find_named(st, HF_STREAM_GROUPS, name, &rank, &data))
        hf_store_stream_cut(st->store, st->key, st->version, rank, 1);
}

/* ---- consumers ----------------------------------------------------------------------------------- */

static bool load_consumer(struct hf_slice data, struct stream_consumer *out)
{
    if (data.len != 24)
        return false;
    out->seen_ms = (int64_t)hf_load_u64(data.ptr);
    out->active_ms = (int64_t)hf_load_u64(data.ptr + 8);
    out->n_pending = hf_load_u64(data.ptr + 16);
    return true;
}

bool stream_find_consumer(const struct stream *st, const struct stream_group *group, struct hf_slice name,
                          struct stream_consumer *out)
{
    struct hf_slice data;
    uint64_t rank;

    return find_named(st, consumers_of(group), name, &rank, &data) && load_consumer(data, out);
}

bool stream_listed_consumer(const struct stream *st, const struct stream_group *group, const struct stream_names *names,
                            uint32_t i, struct stream_consumer *out)
{
    return stream_repeats_lookups(st) ? stream_find_consumer(st, group, names->at[i], out)
                                      : load_consumer(data_of(names, i), out);
}

static void put_consumer(struct hf_buf *to, const struct stream_consumer *consumer)
{
    hf_buf_put_u64(to, (uint64_t)consumer->seen_ms);
    hf_buf_put_u64(to, (uint64_t)consumer->active_ms);
    hf_buf_put_u64(to, consumer->n_pending);
}

void stream_save_consumer(struct stream *st, const struct stream_group *group, struct hf_slice name,
                          const struct stream_consumer *consumer)
{
    struct hf_buf data = {0};

    put_consumer(&data, consumer);
    save_named(st, consumers_of(group), name, &data);
    hf_buf_free(&data);
}

void stream_relieve_consumer(struct stream *st, const struct stream_group *group, struct hf_slice name)
{
    struct stream_consumer consumer;
    struct hf_buf bytes = {0};
    struct hf_slice data;
    uint64_t rank;

    if (!find_named(st, consumers_of(group), name, &rank, &data) || !load_consumer(data, &consumer))
        return;
    if (stream_repeats_lookups(st))
        (void)find_named(st, consumers_of(group), name, &rank, &data);
    consumer.n_pending--;
    stream_put_name(&bytes, name);
    put_consumer(&bytes, &consumer);
    hf_store_stream_set(st->store, st->key, st->version, rank, consumers_of(group), hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
}

void stream_drop_consumer(struct stream *st, const struct stream_group *group, struct hf_slice name)
{
    struct hf_slice data;
    uint64_t rank;

    if (find_named(st, consumers_of(group), name, &rank, &data))
        hf_store_stream_cut(st->store, st->key, st->version, rank, 1);
}

/* ---- pending entries ----------------------------------------------------------------------------- */

void stream_put_pending(struct hf_buf *to, const struct stream_pending *pending)
{
    stream_put_id(to, pending->id);
    hf_buf_put_u8(to, pending->is_released);
    hf_buf_put_u64(to, (uint64_t)pending->delivered_ms);
    hf_buf_put_u64(to, pending->count);
}

struct stream_pending stream_load_pending(const uint8_t *p)
{
    return (struct stream_pending){stream_load_id(p), p[16] != 0, (int64_t)hf_load_u64(p + 17), hf_load_u64(p + 25)};
}

static bool load_pending(const struct hf_item *item, struct stream_pending *out, struct hf_slice *consumer)
{
    if (item->name.len < STREAM_PENDING_BYTES)
        return false;
    *out = stream_load_pending(item->name.ptr);
    *consumer = hf_slice(item->name.ptr + STREAM_PENDING_BYTES, item->name.len - STREAM_PENDING_BYTES);
    return true;
}

uint64_t stream_count_pending(const struct stream *st, const struct stream_group *group)
{
    return first_at(st, pending_of(group) + 1) - first_at(st, pending_of(group));
}

static uint64_t seek_pending(const struct stream *st, const struct stream_group *group, struct stream_id id)
{
    uint8_t name[STREAM_ID_BYTES];
    struct hf_buf bytes = {name, 0, sizeof name};

    stream_put_id(&bytes, id);
    return stream_seek(st, pending_of(group), &bytes);
}

uint64_t stream_rank_pending(const struct stream *st, const struct stream_group *group, struct stream_id id)
{
    return seek_pending(st, group, id) - first_at(st, pending_of(group));
}

bool stream_pending_at(const struct stream *st, const struct stream_group *group, uint64_t rank,
                       struct stream_pending *out, struct hf_slice *consumer)
{
    struct hf_item item;

    return hf_store_item_at(st->store, st->key, first_at(st, pending_of(group)) + rank, &item) &&
           item.position == pending_of(group) && load_pending(&item, out, consumer);
}

struct walk {
    uint64_t place;
    stream_pending_cb cb;
    void *data;
    bool is_stopped;
};

static bool visit_pending(void *data, const struct hf_item *item)
{
    struct walk *w = data;
    struct stream_pending pending;
    struct hf_slice consumer;

    if (item->position != w->place)
        return false;
    w->is_stopped = load_pending(item, &pending, &consumer) && !w->cb(w->data, &pending, consumer);
    return !w->is_stopped;
}

bool stream_walk_pending(const struct stream *st, const struct stream_group *group, uint64_t rank, uint64_t n,
                         stream_pending_cb cb, void *data)
{
    uint64_t all = stream_count_pending(st, group);
    struct walk w = {.place = pending_of(group), .cb = cb, .data = data};

    if (n != 0 && rank < all)
        hf_store_items_walk(st->store, st->key, first_at(st, pending_of(group)) + rank, n < all - rank ? n : all - rank,
                            false, visit_pending, &w);
    return !w.is_stopped;
}

void stream_walk_pending_from(const struct stream *st, const struct stream_group *group, struct stream_id first,
                              uint64_t n, stream_pending_cb cb, void *data)
{
    struct walk w = {.place = pending_of(group), .cb = cb, .data = data};

    if (stream_repeats_lookups(st))
        (void)stream_walk_pending(st, group, stream_rank_pending(st, group, first), n, cb, data);
    else
        hf_store_items_walk(st->store, st->key, seek_pending(st, group, first), n, false, visit_pending, &w);
}

bool stream_find_slot(const struct stream *st, const struct stream_group *group, struct stream_id id,
                      struct stream_slot *out)
{
    struct hf_slice owner;
    struct hf_item item;

    for (int i = 0; i < 2 && stream_repeats_lookups(st); i++)
        (void)first_at(st, pending_of(group));
    out->rank = seek_pending(st, group, id);
    out->is_used = hf_store_item_at(st->store, st->key, out->rank, &item) && item.position == pending_of(group) &&
                   load_pending(&item, &out->pending, &owner) && stream_id_cmp(out->pending.id, id) == 0;
    out->pending.id = id;
    out->owner.len = 0;
    if (out->is_used)
        hf_buf_put(&out->owner, owner.ptr, owner.len);
    return out->is_used;
}

bool stream_find_pending(const struct stream *st, const struct stream_group *group, struct stream_id id,
                         struct stream_pending *out, struct hf_buf *consumer)
{
    struct stream_slot slot = {.owner = *consumer};

    if (stream_find_slot(st, group, id, &slot))
        *out = slot.pending;
    *consumer = slot.owner;
    return slot.is_used;
}

void stream_fill_slot(struct stream *st, const struct stream_group *group, struct stream_slot *slot,
                      const struct stream_pending *pending, struct hf_slice consumer)
{
    struct hf_buf bytes = {0};

    if (stream_repeats_lookups(st) && stream_find_slot(st, group, slot->pending.id, slot))
        (void)first_at(st, pending_of(group));
    if (pending) {
        stream_put_pending(&bytes, pending);
        hf_buf_put(&bytes, consumer.ptr, consumer.len);
    }
    if (pending && slot->is_used)
        hf_store_stream_set(st->store, st->key, st->version, slot->rank, pending_of(group), hf_buf_slice(&bytes));
    else if (pending)
        hf_store_stream_add(st->store, st->key, st->version, pending_of(group), hf_buf_slice(&bytes));
    else if (slot->is_used)
        hf_store_stream_cut(st->store, st->key, st->version, slot->rank, 1);
    hf_buf_free(&bytes);
    stream_update_indexes(st, group, slot, pending, consumer);
}

static void change_pending(struct stream *st, const struct stream_group *group, struct stream_id id,
                           const struct stream_pending *pending, struct hf_slice consumer)
{
    struct stream_slot slot = {.pending.id = id};

    if (!stream_repeats_lookups(st)) /* otherwise filling does it */
        (void)stream_find_slot(st, group, id, &slot);
    stream_fill_slot(st, group, &slot, pending, consumer);
    hf_buf_free(&slot.owner);
}

void stream_save_pending(struct stream *st, const struct stream_group *group, const struct stream_pending *pending,
                         struct hf_slice consumer)
{
    change_pending(st, group, pending->id, pending, consumer);
}

void stream_drop_pending(struct stream *st, const struct stream_group *group, struct stream_id id)
{
    change_pending(st, group, id, NULL, hf_slice(NULL, 0));
}

bool stream_acknowledge(struct stream *st, struct hf_slice name, struct stream_group *group, struct stream_id id)
{
    struct stream_slot slot = {0};
    bool is_there = stream_find_slot(st, group, id, &slot);

    if (is_there) {
        stream_fill_slot(st, group, &slot, NULL, hf_slice(NULL, 0));
        if (slot.pending.is_released) {
            group->n_released--;
            stream_save_group(st, name, group);
        } else {
            stream_relieve_consumer(st, group, hf_buf_slice(&slot.owner));
        }
    }
    hf_buf_free(&slot.owner);
    return is_there;
}
