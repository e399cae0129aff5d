/* search.c: finds the blocks and batches that may contain the record for a time. Timestamps come from clients and may
 * fall, so the search skips segments and blocks by their greatest timestamp instead of bisecting.
 *
 * A piece that reaches beyond the first or the stable offset may owe its timestamp to a record that does not count. It
 * is therefore returned together with the best piece that lies within the range. */
#include "topic/handlers.h"

#include "base/mem.h"
#include "base/table.h"

struct search {
    struct fetched_writer writer;
    int64_t from, until;
    int64_t time;     /* pieces without a timestamp from this one on are skipped */
    bool is_greatest; /* a first pass, which returns nothing and raises `time` to the greatest within the range */
    bool wants_last;  /* the second pass, which continues to the end of the range */
    bool is_done;
};

/* Reports whether the piece is to be returned. */
static bool consider(struct search *s, int64_t first, int64_t last, int64_t max_timestamp)
{
    bool is_within = first >= s->from && last < s->until;

    s->is_done = first >= s->until;
    if (s->is_done || max_timestamp < s->time)
        return false;
    if (s->is_greatest) {
        s->time = is_within ? max_timestamp : s->time;
        return false;
    }
    if (is_within && s->wants_last) {
        /* Only a piece at the end of the range can have a greater one. */
        s->is_done = max_timestamp == INT64_MAX;
        s->time = max_timestamp + !s->is_done;
    } else {
        s->is_done = is_within;
    }
    return true;
}

static bool consider_block(void *data, const struct hf_item *item)
{
    struct search *s = data;
    struct block b = block_decode(item);

    if (consider(s, b.first, b.last, b.max_timestamp))
        fetched_add_block(&s->writer, &b.at);
    return !s->is_done;
}

static bool consider_batch(void *data, const struct hf_item *item)
{
    struct search *s = data;
    struct hf_batch batch = tail_decode(item).batch;

    if (consider(s, batch.base_offset, hf_batch_last_offset(&batch), batch_max_timestamp(&batch)))
        fetched_add_batch(&s->writer, batch.bytes);
    return !s->is_done;
}

static void scan(struct hf_store *store, const struct partition *p, struct search *s)
{
    struct hf_slice blocks = PART(p, PART_BLOCKS);
    int64_t next = 0;
    struct segment g;

    s->is_done = false;
    for (uint64_t i = 0; !s->is_done && segment_at(store, p, i, &g); i++, next = g.last + 1) {
        uint64_t rank;

        if (g.max_timestamp < s->time)
            continue;
        /* Timestamps usually rise, and the first pass would then visit every block. */
        if (s->is_greatest && g.bytes == g.file_bytes && i != 0 && g.last < s->until) {
            s->time = g.max_timestamp;
            continue;
        }
        rank = part_rank(store, blocks, next);
        hf_store_items_walk(store, blocks, rank, part_rank(store, blocks, g.last + 1) - rank, false, consider_block, s);
    }
    if (!s->is_done)
        hf_store_items_walk(store, PART(p, PART_TAIL), 0, UINT64_MAX, false, consider_batch, s);
}

static void search(struct hf_store *store, const struct partition *p, bool is_committed, int64_t time,
                   struct hf_reply *out)
{
    struct search s = {.from = p->first, .until = is_committed ? partition_stable(p) : p->end};

    fetched_begin(&s.writer, out, HF_KAFKA_NONE, p->index, p, time == HF_TIME_END ? s.until : s.from, s.until);
    if (time == HF_TIME_GREATEST) {
        s.is_greatest = true;
        scan(store, p, &s);
        s.is_greatest = false;
        s.wants_last = true;
        scan(store, p, &s);
    } else if (time >= 0) {
        s.time = time;
        scan(store, p, &s);
    }
    fetched_end(&s.writer, hf_slice(NULL, 0));
}

/* A search makes the node decode a block, so a command may search each partition only once, as in Kafka. */
static bool is_first_search(struct hf_table *searched, struct hf_table_link *links, const struct partition *p)
{
    uint64_t unique = p->topic * (HF_TOPIC_PARTITIONS_MAX + 1) + p->index;

    if (hf_table_find(searched, unique) != NULL)
        return false;
    hf_table_add(searched, &links[searched->n], unique);
    return true;
}

TOPIC_READ(topic_read_offsets)
{
    struct hf_table searched = {0};
    struct hf_table_link *links;
    size_t start = out->buf.len;
    unsigned before;

    if (!words_match(&(struct hf_args){args->at, 2}, 1, "f") || !words_match(args, 2, "bii")) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    before = hf_broker_enter(cx->store);
    links = hf_calloc(args->n / 3 + 1, sizeof *links);
    hf_reply_array(out, (args->n - 2) / 3);
    for (uint32_t i = 2; i < args->n && !hf_read_is_too_long(cx, out, start); i += 3) {
        int64_t index = word_int(args, i + 1), time = word_int(args, i + 2);
        struct problem problem = {HF_KAFKA_UNKNOWN_TOPIC_OR_PARTITION, ""};
        struct fetched_writer w;
        struct partition p;
        struct topic t;

        if (time < HF_TIME_GREATEST) {
            problem.error = HF_KAFKA_UNSUPPORTED_VERSION;
        } else if (topic_get(cx->store, args->at[i], &t) && partition_require(cx->store, &t, index, &p, &problem)) {
            if (time == HF_TIME_END || time == HF_TIME_FIRST || is_first_search(&searched, links, &p)) {
                search(cx->store, &p, word_int(args, 1) != 0, time, out);
                continue;
            }
            problem.error = HF_KAFKA_INVALID_REQUEST;
        }
        fetched_begin(&w, out, problem.error, index, NULL, -1, -1);
        fetched_end(&w, hf_slice(NULL, 0));
    }
    hf_table_free(&searched);
    hf_free(links);
    hf_store_select(cx->store, before);
}

/* HF.TOPIC SEEK topic time */
TOPIC_READ(topic_read_seek)
{
    unsigned before = hf_broker_enter(cx->store);
    size_t start = out->buf.len;
    struct problem problem;
    struct partition p;
    struct topic t;
    int64_t time;

    if (!hf_arg_int64(args, 3, &time) || time < 0) {
        hf_reply_error(out, "ERR the time must be in milliseconds since 1970");
    } else if (!topic_require(cx->store, args->at[2], &t, &problem)) {
        topic_reply_problem(out, &problem);
    } else {
        hf_reply_array(out, t.n_partitions);
        for (uint32_t i = 0; i < t.n_partitions && !hf_read_is_too_long(cx, out, start); i++) {
            struct fetched_writer w;

            if (partition_get_owned(cx->store, &t, i, &p)) {
                search(cx->store, &p, true, time, out);
            } else { /* it becomes -1, which the client's node replaces (shard/route/merge.c) */
                fetched_begin(&w, out, HF_KAFKA_NOT_LEADER_OR_FOLLOWER, i, NULL, -1, -1);
                fetched_end(&w, hf_slice(NULL, 0));
            }
        }
    }
    hf_store_select(cx->store, before);
}
