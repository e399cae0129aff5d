/* parts.c: see parts.h. */
#include "group/parts.h"

#include "topic/lookup.h"

#include <stdlib.h>

size_t parts_topic_end(const struct hf_buf *set, size_t i)
{
    uint64_t topic = part_topic(parts_at(set, i));

    while (i < parts_count(set) && part_topic(parts_at(set, i)) == topic)
        i++;
    return i;
}

static int compare_parts(const void *a, const void *b)
{
    uint64_t x = hf_load_u64(a), y = hf_load_u64(b);

    return (x > y) - (x < y);
}

size_t parts_find(const struct hf_buf *set, uint64_t part)
{
    const uint8_t *found;
    uint8_t key[8];

    hf_store_u64(key, part);
    found = set->len != 0 ? bsearch(key, set->data, parts_count(set), 8, compare_parts) : NULL;
    return found ? (size_t)(found - set->data) / 8 : SIZE_MAX;
}

void parts_sort(struct hf_buf *set)
{
    size_t n = 0;

    if (set->len != 0)
        qsort(set->data, parts_count(set), 8, compare_parts);
    for (size_t i = 0; i < parts_count(set); i++)
        if (n == 0 || parts_at(set, i) != parts_at(set, n - 1))
            hf_store_u64(set->data + 8 * n++, parts_at(set, i));
    set->len = 8 * n;
}

void parts_copy(struct hf_buf *set, struct hf_slice from)
{
    set->len = 0;
    hf_buf_put(set, from.ptr, from.len);
}

void parts_add(struct hf_buf *set, const struct hf_buf *other)
{
    bool must_sort = set->len != 0 && other->len != 0;

    hf_buf_put(set, other->data, other->len);
    if (must_sort)
        parts_sort(set);
}

static void keep_if(struct hf_buf *set, const struct hf_buf *other, bool is_in_other)
{
    size_t n = 0, j = 0;

    for (size_t i = 0; i < parts_count(set); i++) {
        uint64_t part = parts_at(set, i);

        while (j < parts_count(other) && parts_at(other, j) < part)
            j++;
        if ((j < parts_count(other) && parts_at(other, j) == part) == is_in_other)
            hf_store_u64(set->data + 8 * n++, part);
    }
    set->len = 8 * n;
}

void parts_remove(struct hf_buf *set, const struct hf_buf *other)
{
    keep_if(set, other, false);
}

void parts_intersect(struct hf_buf *set, const struct hf_buf *other)
{
    keep_if(set, other, true);
}

bool parts_overlap(const struct hf_buf *a, const struct hf_buf *b)
{
    for (size_t i = 0; i < parts_count(a); i++)
        if (parts_find(b, parts_at(a, i)) != SIZE_MAX)
            return true;
    return false;
}

/* ---- with the names of topics -------------------------------------------------------------------- */

/* The partitions of one topic that exists. Zero it first. */
struct run {
    size_t first, end;
    struct hf_topic_names topic;
};

static bool next_run(const struct hf_buf *set, struct hf_store *store, struct run *run)
{
    while (run->end < parts_count(set)) {
        run->first = run->end;
        run->end = parts_topic_end(set, run->first);
        if (hf_topic_names_of(store, part_topic(parts_at(set, run->first)), &run->topic))
            return true;
    }
    return false;
}

void parts_drop_deleted(struct hf_buf *set, struct hf_store *store)
{
    size_t n = 0;

    for (struct run run = {0}; next_run(set, store, &run); n += run.end - run.first)
        memmove(set->data + 8 * n, set->data + 8 * run.first, 8 * (run.end - run.first));
    set->len = 8 * n;
}

void parts_reply(const struct hf_buf *set, struct hf_store *store, struct hf_reply *out)
{
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    for (struct run run = {0}; next_run(set, store, &run); n++) {
        hf_reply_array(out, 3);
        hf_reply_bulk(out, hf_slice(run.topic.uuid, sizeof run.topic.uuid));
        hf_reply_bulk(out, hf_slice(run.topic.name, run.topic.name_len));
        hf_reply_array(out, (uint32_t)(run.end - run.first));
        for (size_t i = run.first; i < run.end; i++)
            hf_reply_int(out, part_index(parts_at(set, i)));
    }
    hf_reply_end(out, mark, n);
}

/* Version 0, the topics, and null as the assignor's data. */
void parts_encode(const struct hf_buf *set, struct hf_store *store, struct hf_buf *to)
{
    size_t count_at = to->len + 2;
    uint32_t n = 0;

    hf_buf_put_u16(to, 0);
    hf_buf_put_u32(to, 0);
    for (struct run run = {0}; next_run(set, store, &run); n++) {
        hf_buf_put_u16(to, __builtin_bswap16((uint16_t)run.topic.name_len));
        hf_buf_put(to, run.topic.name, run.topic.name_len);
        hf_buf_put_u32(to, __builtin_bswap32((uint32_t)(run.end - run.first)));
        for (size_t i = run.first; i < run.end; i++)
            hf_buf_put_u32(to, __builtin_bswap32(part_index(parts_at(set, i))));
    }
    hf_store_u32(to->data + count_at, __builtin_bswap32(n));
    hf_buf_put_u32(to, UINT32_MAX);
}

static int32_t read_count(struct hf_reader *in)
{
    return (int32_t)__builtin_bswap32(hf_read_u32(in));
}

void parts_decode(struct hf_buf *set, struct hf_store *store, struct hf_reader *in)
{
    for (int32_t n_topics = read_count(in); n_topics > 0 && !in->failed; n_topics--) {
        struct hf_topic_info topic = {0};

        (void)hf_topic_find(store, hf_read_bytes(in, __builtin_bswap16(hf_read_u16(in))), &topic);
        for (int32_t n = read_count(in); n > 0 && !in->failed; n--) {
            uint32_t partition = __builtin_bswap32(hf_read_u32(in));

            if (partition < topic.n_partitions && !in->failed)
                hf_buf_put_u64(set, topic.id << 16 | partition);
        }
    }
    parts_sort(set);
}
