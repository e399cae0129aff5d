/* sizes.c: sums the partitions of topics, without the segments that are only in the tier. See sizes.h. */
#include "topic/sizes.h"

#include "topic/handlers.h"
#include "topic/tier.h"

#define ROWS_A_STEP 1024u /* a step ends with the topic that reaches this number */

static bool is_remote(struct hf_store *s, const struct segment *g)
{
    struct hf_segment file;

    return hf_segment_get(s, g->id, &file) && file.place == HF_SEGMENT_REMOTE;
}

/* Segments leave the local disks in order, so the local ones are the last. */
static int64_t local_bytes(struct hf_store *s, const struct partition *p, uint64_t *n_rows)
{
    int64_t bytes = p->tail_bytes;
    struct segment g;

    if (p->bytes == p->tail_bytes || !segment_at(s, p, 0, &g) || !is_remote(s, &g))
        return p->bytes;
    for (uint64_t n = hf_store_items(s, PART(p, PART_SEGMENTS)); segment_at(s, p, n - 1, &g) && !is_remote(s, &g);
         n--) {
        bytes += g.bytes;
        ++*n_rows;
    }
    return bytes;
}

uint64_t hf_topic_measure(struct hf_store *s, uint64_t from, struct hf_buf *out)
{
    bool has_had_tier = *hf_tier_state(s).owner != '\0', has_more = true;
    unsigned before = hf_broker_enter(s);
    uint64_t n_rows = 0;
    struct topic t;

    while (n_rows < ROWS_A_STEP && (has_more = topic_next(s, from, &t))) {
        struct partition p;
        int64_t bytes = 0;

        for (uint32_t i = 0; i < t.n_partitions; i++)
            if (partition_ownership(s, &t, i) != HF_FOREIGN && partition_get(s, t.id, i, &p))
                bytes += has_had_tier ? local_bytes(s, &p, &n_rows) : p.bytes;
        n_rows += 1 + t.n_partitions;
        hf_buf_put_slice(out, topic_name(&t));
        hf_buf_put_u64(out, (uint64_t)bytes);
        from = t.id + 1;
    }
    hf_store_select(s, before);
    return has_more ? from : 0;
}

TOPIC_READ(topic_read_sizes)
{
    uint64_t n_rows = 0;
    unsigned before;

    if (!words_match(args, 1, "bi")) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    before = hf_broker_enter(cx->store);
    hf_reply_array(out, args->n / 2);
    for (uint32_t i = 1; i < args->n; i += 2) {
        struct problem problem;
        struct partition p;
        struct topic t;
        bool exists = topic_get(cx->store, args->at[i], &t) &&
                      partition_require(cx->store, &t, word_int(args, i + 1), &p, &problem);

        hf_reply_int(out, exists ? local_bytes(cx->store, &p, &n_rows) : -1);
    }
    hf_store_select(cx->store, before);
}
