/* seen.c: remembers producer-assigned ids (XADD IDMP) for a limited time, so that a resent entry is not added twice.
 * Each id has two items (stream.h): one for lookup, and one that orders the producer's ids by age. */
#include "stream/stream.h"

#include "command/args.h"

#include <string.h>

#define PLACE_SEEN  2u
#define PLACE_ORDER 3u

static uint64_t first_at(const struct stream *st, uint64_t place)
{
    return hf_store_items_before(st->store, st->key, &(struct hf_bound){.place = place});
}

static void put_word(struct hf_buf *to, struct hf_slice word)
{
    hf_buf_put_u32(to, __builtin_bswap32((uint32_t)word.len));
    hf_buf_put(to, word.ptr, word.len);
}

/* The first item that begins with these bytes; item->name goes on behind them. */
static bool find(const struct stream *st, uint64_t place, struct hf_slice prefix, uint64_t *rank, struct hf_item *item)
{
    struct hf_bound bound = {.place = place, .name = prefix, .has_name = true};

    if (!st->is_there)
        return false;
    *rank = hf_store_items_before(st->store, st->key, &bound);
    if (!hf_store_item_at(st->store, st->key, *rank, item) || item->position != place || item->name.len < prefix.len ||
        memcmp(item->name.ptr, prefix.ptr, prefix.len) != 0)
        return false;
    item->name = hf_slice(item->name.ptr + prefix.len, item->name.len - prefix.len);
    return true;
}

static void cut_one(struct stream *st, uint64_t rank)
{
    hf_store_stream_cut(st->store, st->key, st->version, rank, 1);
}

/* The oldest id of this producer goes if it is too old, or in any case. False: nothing went. */
static bool forget_oldest(struct stream *st, struct hf_slice producer, bool is_any)
{
    struct hf_buf prefix = {0}, id = {0};
    struct hf_item item;
    uint64_t rank, other;
    bool goes;

    put_word(&prefix, producer);
    goes = find(st, PLACE_ORDER, hf_buf_slice(&prefix), &rank, &item) && item.name.len >= 16 &&
           (is_any || (int64_t)hf_load_u64(item.name.ptr + 8) <= st->now_ms);
    if (goes) {
        put_word(&id, producer);
        put_word(&id, hf_slice(item.name.ptr + 16, item.name.len - 16));
        cut_one(st, rank);
        if (find(st, PLACE_SEEN, hf_buf_slice(&id), &other, &item))
            cut_one(st, other);
    }
    hf_buf_free(&prefix);
    hf_buf_free(&id);
    return goes;
}

bool stream_is_seen(struct stream *st, struct hf_slice producer, struct hf_slice id, struct stream_id *entry)
{
    struct hf_buf prefix = {0};
    struct hf_item item;
    uint64_t rank;
    bool is_seen;

    while (forget_oldest(st, producer, false))
        ;
    put_word(&prefix, producer);
    put_word(&prefix, id);
    is_seen = find(st, PLACE_SEEN, hf_buf_slice(&prefix), &rank, &item) && item.name.len == STREAM_ID_BYTES;
    if (is_seen)
        *entry = stream_load_id(item.name.ptr);
    hf_buf_free(&prefix);
    return is_seen;
}

/* Older ids of the producer are forgotten too: Redis forgets them in order. */
void stream_forget_id(struct stream *st, struct hf_slice producer, struct hf_slice id)
{
    struct stream_id entry;

    while (stream_is_seen(st, producer, id, &entry) && forget_oldest(st, producer, true))
        ;
}

static uint64_t count_of(const struct stream *st, struct hf_slice producer)
{
    struct hf_buf prefix = {0};
    struct hf_bound bound = {.place = PLACE_ORDER, .has_name = true};
    uint64_t first, end;

    put_word(&prefix, producer);
    bound.name = hf_buf_slice(&prefix);
    first = hf_store_items_before(st->store, st->key, &bound);
    hf_buf_put_u64(&prefix, UINT64_MAX); /* behind the greatest number */
    bound.name = hf_buf_slice(&prefix);
    end = hf_store_items_before(st->store, st->key, &bound);
    hf_buf_free(&prefix);
    return end - first;
}

static void remember(struct stream *st, struct hf_slice producer, struct hf_slice id, struct stream_id entry,
                     int64_t until_ms)
{
    struct hf_buf seen = {0}, order = {0};

    put_word(&seen, producer);
    put_word(&seen, id);
    stream_put_id(&seen, entry);
    hf_store_stream_add(st->store, st->key, st->version, PLACE_SEEN, hf_buf_slice(&seen));
    put_word(&order, producer);
    hf_buf_put_u64(&order, __builtin_bswap64(st->facts.next_seen++));
    hf_buf_put_u64(&order, (uint64_t)until_ms);
    hf_buf_put(&order, id.ptr, id.len);
    hf_store_stream_add(st->store, st->key, st->version, PLACE_ORDER, hf_buf_slice(&order));
    hf_buf_free(&seen);
    hf_buf_free(&order);
}

static int64_t remembered_ms(const struct stream *st)
{
    return (int64_t)st->facts.idmp_seconds * 1000;
}

void stream_remember(struct stream *st, struct hf_slice producer, struct hf_slice id, struct stream_id entry)
{
    while (count_of(st, producer) >= st->facts.idmp_ids && forget_oldest(st, producer, true))
        ;
    remember(st, producer, id, entry, st->now_ms + remembered_ms(st));
    st->facts.n_seen++;
}

/* Ids of such entries are the time at which they were added. */
void stream_remember_again(struct stream *st, struct hf_slice producer, struct hf_slice id, struct stream_id entry)
{
    int64_t added_ms = entry.ms <= INT64_MAX ? hf_expiry_from_wall(st->store, (int64_t)entry.ms) : st->now_ms;

    added_ms = added_ms < 0 ? 0 : added_ms > st->now_ms ? st->now_ms : added_ms;
    remember(st, producer, id, entry, added_ms + remembered_ms(st));
}

void stream_forget_all(struct stream *st)
{
    uint64_t first = first_at(st, PLACE_SEEN), end = first_at(st, PLACE_ORDER + 1);

    if (first != end)
        hf_store_stream_cut(st->store, st->key, st->version, first, end - first);
}

struct count {
    struct hf_buf last;
    uint64_t n;
};

static bool count_producer(void *data, const struct hf_item *item)
{
    struct count *c = data;
    struct hf_reader in = hf_reader(item->name);
    struct hf_slice producer = hf_read_bytes(&in, __builtin_bswap32(hf_read_u32(&in)));

    if (c->n == 0 || !hf_slice_eq(hf_buf_slice(&c->last), producer)) {
        c->last.len = 0;
        hf_buf_put(&c->last, producer.ptr, producer.len);
        c->n++;
    }
    return true;
}

void stream_count_seen(const struct stream *st, uint64_t *producers, uint64_t *ids)
{
    uint64_t first = first_at(st, PLACE_SEEN), end = first_at(st, PLACE_SEEN + 1);
    struct count c = {0};

    if (first != end)
        hf_store_items_walk(st->store, st->key, first, end - first, false, count_producer, &c);
    *producers = c.n;
    *ids = end - first;
    hf_buf_free(&c.last);
}

struct listing {
    struct hf_buf words; /* producer and id of each */
    uint64_t n;
};

static bool list_seen(void *data, const struct hf_item *item)
{
    struct listing *l = data;
    struct hf_reader in = hf_reader(item->name);

    hf_buf_put_slice(&l->words, hf_read_bytes(&in, __builtin_bswap32(hf_read_u32(&in))));
    (void)hf_read_bytes(&in, 16); /* its number, and when it is forgotten */
    hf_buf_put_slice(&l->words, hf_slice(in.p, hf_reader_left(&in)));
    l->n++;
    return true;
}

void stream_walk_seen(const struct stream *st, stream_seen_cb cb, void *data)
{
    uint64_t first = first_at(st, PLACE_ORDER), end = first_at(st, PLACE_ORDER + 1), rank;
    struct listing l = {0};
    struct hf_reader words;
    struct hf_buf prefix = {0};
    bool goes_on = true;

    if (first != end)
        hf_store_items_walk(st->store, st->key, first, end - first, false, list_seen, &l);
    words = hf_reader(hf_buf_slice(&l.words));
    for (uint64_t i = 0; i < l.n && goes_on; i++) {
        struct hf_slice producer = hf_read_slice(&words), id = hf_read_slice(&words);
        struct hf_item item;

        prefix.len = 0;
        put_word(&prefix, producer);
        put_word(&prefix, id);
        if (find(st, PLACE_SEEN, hf_buf_slice(&prefix), &rank, &item) && item.name.len == STREAM_ID_BYTES)
            goes_on = cb(data, producer, id, stream_load_id(item.name.ptr));
    }
    hf_buf_free(&prefix);
    hf_buf_free(&l.words);
}
