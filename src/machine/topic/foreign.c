/* foreign.c: see foreign.h. */
#include "topic/foreign.h"

#include "topic/state.h"

#include <inttypes.h>
#include <stdio.h>

/* Of one part of the search. */
#define STEPS_MAX    1024u /* topics and partitions */
#define SEGMENTS_MAX 256u  /* also of one partition in one command */

#define CURSOR(id, index) ((id) * HF_TOPIC_PARTITIONS_MAX + (index))

static bool get_foreign(struct hf_store *s, const struct topic *t, uint32_t index, struct partition *out)
{
    return partition_ownership(s, t, index) == HF_FOREIGN && partition_get(s, t->id, index, out);
}

static uint64_t search(struct hf_store *s, uint64_t cursor, void (*cb)(void *data, struct hf_slice name), void *data)
{
    uint64_t from = cursor / HF_TOPIC_PARTITIONS_MAX, n_segments = 0;
    uint32_t n_steps = 0;
    struct topic t;

    for (uint64_t id = from; topic_next(s, id, &t); id = t.id + 1, n_steps++) {
        for (uint32_t i = t.id == from ? (uint32_t)(cursor % HF_TOPIC_PARTITIONS_MAX) : 0; i < t.n_partitions; i++) {
            struct partition p;
            char name[40];

            if (++n_steps > STEPS_MAX)
                return CURSOR(t.id, i);
            if (!get_foreign(s, &t, i, &p))
                continue;
            cb(data, hf_slice(name, (size_t)snprintf(name, sizeof name, "%" PRIu64 "-%" PRIu32, t.id, i)));
            if (p.bytes != p.tail_bytes)
                n_segments += hf_store_items(s, PART(&p, PART_SEGMENTS));
            if (n_segments > SEGMENTS_MAX)
                return CURSOR(t.id, i);
        }
    }
    return 0;
}

uint64_t hf_foreign_partitions(struct hf_store *s, uint64_t cursor, void (*cb)(void *data, struct hf_slice name),
                               void *data)
{
    unsigned before = hf_broker_enter(s);

    cursor = search(s, cursor, cb, data);
    hf_store_select(s, before);
    return cursor;
}

static bool drop(struct hf_apply_ctx *cx, struct partition *p)
{
    struct segment g;

    if (hf_store_items(cx->store, PART(p, PART_SEGMENTS)) > SEGMENTS_MAX &&
        segment_at(cx->store, p, SEGMENTS_MAX - 1, &g)) {
        partition_disown(cx, p, SEGMENTS_MAX);
        partition_trim(cx, p, g.last + 1);
        partition_put(cx, p);
        return false;
    }
    partition_disown(cx, p, SEGMENTS_MAX);
    partition_remove(cx, p);
    return true;
}

bool hf_foreign_partition_drop(struct hf_apply_ctx *cx, struct hf_slice name)
{
    unsigned before = hf_broker_enter(cx->store);
    struct partition p;
    struct topic t;
    uint32_t index;
    bool is_deleted =
        partition_parse_name(cx->store, name, &t, &index) && get_foreign(cx->store, &t, index, &p) && drop(cx, &p);

    hf_store_select(cx->store, before);
    return is_deleted;
}
