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
    return hf_store_items_before(st->store, st->key, &(struct hf_bound){.place = place});
}

/* ---- items with a name --------------------------------------------------------------------------- */

/* Groups and consumers: u32 length with the highest byte first, name, data. So the bytes before the data tell which one
 * it is. */
static void put_name(struct hf_buf *to, struct hf_slice name)
{
    hf_buf_put_u32(to, __builtin_bswap32((uint32_t)name.len));
    hf_buf_put(to, name.ptr, name.len);
}

/* *rank: of the item, or where it would be. `data` is borrowed until the next call on the store. */
static bool find_named(const struct stream *st, uint64_t place, struct hf_slice name, uint64_t *rank,
                       struct hf_slice *data)
{
    struct hf_buf prefix = {0};
    struct hf_bound bound = {.place = place, .has_name = true};
    struct hf_item item;
    bool is_found;

    *rank = 0;
    if (!st->is_there)
        return false;
    put_name(&prefix, name);
    bound.name = hf_buf_slice(&prefix);
    *rank = hf_store_items_before(st->store, st->key, &bound);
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

    put_name(&bytes, name);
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
    for (uint32_t i = 0; i < out->n; i++)
        out->at[i] = hf_read_slice(&in);
    qsort(out->at, out->n, sizeof out->at[0], compare_names);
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

bool stream_find_group(const struct stream *st, struct hf_slice name, struct stream_group *out)
{
    struct hf_slice data;
    uint64_t rank;

    if (!find_named(st, HF_STREAM_GROUPS, name, &rank, &data) || data.len != 40)
        return false;
    out->number = hf_load_u64(data.ptr);
    out->last = stream_load_id(data.ptr + 8);
    out->read = hf_load_u64(data.ptr + 24);
    out->n_released = hf_load_u64(data.ptr + 32);
    return true;
}

void stream_save_group(struct stream *st, struct hf_slice name, const struct stream_group *group)
{
    struct hf_buf data = {0};

    hf_buf_put_u64(&data, group->number);
    stream_put_id(&data, group->last);
    hf_buf_put_u64(&data, group->read);
    hf_buf_put_u64(&data, group->n_released);
    save_named(st, HF_STREAM_GROUPS, name, &data);
    hf_buf_free(&data);
}

void stream_drop_group(struct stream *st, struct hf_slice name, const struct stream_group *group)
{
    uint64_t rank, first = first_at(st, consumers_of(group)), end = first_at(st, pending_of(group) + 1);
    struct hf_slice data;

    if (first != end)
        hf_store_stream_cut(st->store, st->key, st->version, first, end - first);
    if (find_named(st, HF_STREAM_GROUPS, name, &rank, &data))
        hf_store_stream_cut(st->store, st->key, st->version, rank, 1);
}

/* ---- consumers ----------------------------------------------------------------------------------- */

bool stream_find_consumer(const struct stream *st, const struct stream_group *group, struct hf_slice name,
                          struct stream_consumer *out)
{
    struct hf_slice data;
    uint64_t rank;

    if (!find_named(st, consumers_of(group), name, &rank, &data) || data.len != 24)
        return false;
    out->seen_ms = (int64_t)hf_load_u64(data.ptr);
    out->active_ms = (int64_t)hf_load_u64(data.ptr + 8);
    out->n_pending = hf_load_u64(data.ptr + 16);
    return true;
}

void stream_save_consumer(struct stream *st, const struct stream_group *group, struct hf_slice name,
                          const struct stream_consumer *consumer)
{
    struct hf_buf data = {0};

    hf_buf_put_u64(&data, (uint64_t)consumer->seen_ms);
    hf_buf_put_u64(&data, (uint64_t)consumer->active_ms);
    hf_buf_put_u64(&data, consumer->n_pending);
    save_named(st, consumers_of(group), name, &data);
    hf_buf_free(&data);
}

void stream_drop_consumer(struct stream *st, const struct stream_group *group, struct hf_slice name)
{
    struct hf_slice data;
    uint64_t rank;

    if (find_named(st, consumers_of(group), name, &rank, &data))
        hf_store_stream_cut(st->store, st->key, st->version, rank, 1);
}

/* ---- pending entries ----------------------------------------------------------------------------- */

#define PENDING_BYTES (STREAM_ID_BYTES + 17u) /* before the name of the consumer */

static bool load_pending(const struct hf_item *item, struct stream_pending *out, struct hf_slice *consumer)
{
    const uint8_t *p = item->name.ptr;

    if (item->name.len < PENDING_BYTES)
        return false;
    out->id = stream_load_id(p);
    out->is_released = p[16] != 0;
    out->delivered_ms = (int64_t)hf_load_u64(p + 17);
    out->count = hf_load_u64(p + 25);
    *consumer = hf_slice(p + PENDING_BYTES, item->name.len - PENDING_BYTES);
    return true;
}

uint64_t stream_count_pending(const struct stream *st, const struct stream_group *group)
{
    return first_at(st, pending_of(group) + 1) - first_at(st, pending_of(group));
}

uint64_t stream_rank_pending(const struct stream *st, const struct stream_group *group, struct stream_id id)
{
    uint8_t name[STREAM_ID_BYTES];
    struct hf_buf bytes = {name, 0, sizeof name};
    struct hf_bound bound = {.place = pending_of(group), .has_name = true};

    stream_put_id(&bytes, id);
    bound.name = hf_buf_slice(&bytes);
    return hf_store_items_before(st->store, st->key, &bound) - first_at(st, pending_of(group));
}

bool stream_pending_at(const struct stream *st, const struct stream_group *group, uint64_t rank,
                       struct stream_pending *out, struct hf_slice *consumer)
{
    struct hf_item item;

    return hf_store_item_at(st->store, st->key, first_at(st, pending_of(group)) + rank, &item) &&
           item.position == pending_of(group) && load_pending(&item, out, consumer);
}

struct walk {
    stream_pending_cb cb;
    void *data;
    bool is_stopped;
};

static bool visit_pending(void *data, const struct hf_item *item)
{
    struct walk *w = data;
    struct stream_pending pending;
    struct hf_slice consumer;

    w->is_stopped = load_pending(item, &pending, &consumer) && !w->cb(w->data, &pending, consumer);
    return !w->is_stopped;
}

bool stream_walk_pending(const struct stream *st, const struct stream_group *group, uint64_t rank, uint64_t n,
                         stream_pending_cb cb, void *data)
{
    uint64_t all = stream_count_pending(st, group);
    struct walk w = {.cb = cb, .data = data};

    if (n != 0 && rank < all)
        hf_store_items_walk(st->store, st->key, first_at(st, pending_of(group)) + rank, n < all - rank ? n : all - rank,
                            false, visit_pending, &w);
    return !w.is_stopped;
}

bool stream_find_pending(const struct stream *st, const struct stream_group *group, struct stream_id id,
                         struct stream_pending *out, struct hf_buf *consumer)
{
    struct stream_pending found;
    struct hf_slice name;

    if (!stream_pending_at(st, group, stream_rank_pending(st, group, id), &found, &name) ||
        stream_id_cmp(found.id, id) != 0)
        return false;
    *out = found;
    consumer->len = 0;
    hf_buf_put(consumer, name.ptr, name.len);
    return true;
}

void stream_save_pending(struct stream *st, const struct stream_group *group, const struct stream_pending *pending,
                         struct hf_slice consumer)
{
    uint64_t rank = stream_rank_pending(st, group, pending->id);
    struct stream_pending old;
    struct hf_slice name;
    struct hf_buf bytes = {0};
    bool is_there = stream_pending_at(st, group, rank, &old, &name) && stream_id_cmp(old.id, pending->id) == 0;

    stream_put_id(&bytes, pending->id);
    hf_buf_put_u8(&bytes, pending->is_released);
    hf_buf_put_u64(&bytes, (uint64_t)pending->delivered_ms);
    hf_buf_put_u64(&bytes, pending->count);
    hf_buf_put(&bytes, consumer.ptr, consumer.len);
    if (is_there)
        hf_store_stream_set(st->store, st->key, st->version, first_at(st, pending_of(group)) + rank, pending_of(group),
                            hf_buf_slice(&bytes));
    else
        hf_store_stream_add(st->store, st->key, st->version, pending_of(group), hf_buf_slice(&bytes));
    hf_buf_free(&bytes);
}

bool stream_drop_pending(struct stream *st, const struct stream_group *group, struct stream_id id)
{
    uint64_t rank = stream_rank_pending(st, group, id);
    struct stream_pending pending;
    struct hf_slice name;

    if (!stream_pending_at(st, group, rank, &pending, &name) || stream_id_cmp(pending.id, id) != 0)
        return false;
    hf_store_stream_cut(st->store, st->key, st->version, first_at(st, pending_of(group)) + rank, 1);
    return true;
}

bool stream_acknowledge(struct stream *st, struct hf_slice name, struct stream_group *group, struct stream_id id)
{
    struct stream_consumer consumer;
    struct stream_pending pending;
    struct hf_buf owner = {0};
    bool is_there = stream_find_pending(st, group, id, &pending, &owner);

    if (is_there) {
        (void)stream_drop_pending(st, group, id);
        if (pending.is_released) {
            group->n_released--;
            stream_save_group(st, name, group);
        } else if (stream_find_consumer(st, group, hf_buf_slice(&owner), &consumer)) {
            consumer.n_pending--;
            stream_save_consumer(st, group, hf_buf_slice(&owner), &consumer);
        }
    }
    hf_buf_free(&owner);
    return is_there;
}
