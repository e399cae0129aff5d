/* sizes.c: sums the partitions of topics, without the segments that are only in the tier. */
#include "topic/handlers.h"
#include "topic/visit.h"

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

void hf_topic_visit_size(struct hf_visit *v)
{
    uint64_t n_rows = 0;
    struct partition p;
    int64_t bytes = 0;
    struct topic t;

    if (!topic_get(v->store, v->subject.name, &t))
        return;
    for (uint32_t i = 0; i < t.n_partitions; i++)
        if (partition_ownership(v->store, &t, i) != HF_FOREIGN && partition_get(v->store, t.id, i, &p))
            bytes += local_bytes(v->store, &p, &n_rows);
    v->work += t.n_partitions + (uint32_t)n_rows;
    hf_reply_int(v->out, bytes);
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
