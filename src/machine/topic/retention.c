/* retention.c: the leader's duty for topics. _topic-due decides what to trim, close and expire; the commands that it
 * returns name what it has seen, and do nothing if that has changed. So the policy here may differ between releases. */
#include "topic/handlers.h"

#define PARTITIONS_A_ROUND   2048u
#define PRODUCERS_A_ROUND    1024u
#define ROLLED_BYTES_A_ROUND (8 << 20)
#define ROLL_COST_BYTES      (32 << 10) /* for the file */
#define ITEMS_A_TRIM         4096u
#define RECHECK_MS           250   /* after commands, which may have been lost or have left work */
#define RESCAN_MS            5000  /* a change during a scan of several rounds may concern a partition that is done */
#define SLACK_MS_MAX         60000 /* a busy partition is trimmed in steps of 1 % of its retention, at most this */

static int64_t later(int64_t time_ms, int64_t duration_ms)
{
    return hf_expiry_from_now(time_ms, duration_ms);
}

struct round {
    struct hf_store *store;
    int64_t now_ms;
    uint64_t topic; /* the cursor has this and the next two fields */
    uint32_t partition;
    int64_t due_ms; /* the earliest time at which a partition of this scan needs attention */
    struct hf_reply words;
    uint32_t n_words;
    int64_t rolled_bytes;
};

static bool is_due(struct round *r, int64_t time_ms)
{
    if (time_ms > r->now_ms && time_ms < r->due_ms)
        r->due_ms = time_ms;
    return time_ms <= r->now_ms;
}

/* ---- what to trim -------------------------------------------------------------------------------- */

struct trim {
    int64_t expired_ms; /* appends up to this time may go */
    int64_t excess;     /* and so may this many bytes */
    int64_t until;      /* but no open transaction */
    int64_t first;      /* result */
};

static bool takes(struct trim *t, int64_t last, int64_t bytes, int64_t last_ms)
{
    if (last >= t->until || (last_ms > t->expired_ms && bytes > t->excess))
        return false;
    t->first = last + 1;
    t->excess -= bytes;
    return true;
}

static bool take_segment(void *data, const struct hf_item *item)
{
    struct segment g = segment_decode(item);

    return takes(data, g.last, g.bytes, g.last_ms);
}

static bool take_block(void *data, const struct hf_item *item)
{
    struct block b = block_decode(item);

    return takes(data, b.last, b.at.length, b.last_ms);
}

static bool take_batch(void *data, const struct hf_item *item)
{
    struct tail_batch b = tail_decode(item);

    return takes(data, hf_batch_last_offset(&b.batch), (int64_t)b.batch.bytes.len, b.appended_ms);
}

static int64_t find_first(struct round *r, const struct topic *t, const struct partition *p)
{
    int64_t ms = t->settings[TOPIC_RETENTION_MS], bytes = t->settings[TOPIC_RETENTION_BYTES];
    struct trim trim = {.expired_ms = ms < 0 ? INT64_MIN : r->now_ms - ms,
                        .excess = bytes < 0 ? 0 : p->bytes - bytes,
                        .until = partition_stable(p),
                        .first = p->first};
    struct hf_slice blocks = PART(p, PART_BLOCKS);
    int64_t slack_ms = ms / 100 < SLACK_MS_MAX ? ms / 100 : SLACK_MS_MAX;

    if (p->bytes == 0 || !(t->settings[TOPIC_CLEANUP] & CLEANUP_DELETE))
        return p->first;
    if (!(ms >= 0 && is_due(r, later(later(p->oldest_ms, ms), slack_ms))) && (bytes < 0 || trim.excess <= bytes / 100))
        return p->first;
    hf_store_items_walk(r->store, PART(p, PART_SEGMENTS), 0, ITEMS_A_TRIM, false, take_segment, &trim);
    hf_store_items_walk(r->store, blocks, part_rank(r->store, blocks, trim.first), ITEMS_A_TRIM, false, take_block,
                        &trim);
    if (part_rank(r->store, blocks, trim.first) == hf_store_items(r->store, blocks))
        hf_store_items_walk(r->store, PART(p, PART_TAIL), 0, UINT64_MAX, false, take_batch, &trim);
    return trim.first;
}

/* ---- _topic-due ---------------------------------------------------------------------------------- */

static void check_partition(struct round *r, const struct topic *t, const struct partition *p)
{
    int64_t open_ms = t->settings[TOPIC_SEGMENT_MS], first = find_first(r, t, p);
    bool must_roll;

    if ((t->settings[TOPIC_CLEANUP] & CLEANUP_COMPACT) && open_ms > t->settings[TOPIC_COMPACTION_LAG_MAX_MS])
        open_ms = t->settings[TOPIC_COMPACTION_LAG_MAX_MS];
    must_roll = p->opened_ms != 0 && is_due(r, later(p->opened_ms, open_ms));
    if (first == p->first && !must_roll)
        return;
    hf_reply_int(&r->words, (int64_t)t->id);
    hf_reply_int(&r->words, (int64_t)t->revision);
    hf_reply_int(&r->words, p->index);
    hf_reply_int(&r->words, first);
    hf_reply_int(&r->words, must_roll ? p->opened_ms : 0);
    r->n_words += 5;
    /* Closing a segment writes its tail, so a round asks for a limited amount of it. */
    r->rolled_bytes += must_roll ? p->tail_bytes + ROLL_COST_BYTES : 0;
}

/* Returns false if partitions remain for the next round. */
static bool check_partitions(struct round *r)
{
    uint32_t n = 0;
    struct partition p;
    struct topic t;

    for (; topic_next(r->store, r->topic, &t); r->topic++, r->partition = 0) {
        if (t.id != r->topic)
            r->partition = 0;
        for (r->topic = t.id; r->partition < t.n_partitions; r->partition++) {
            if (++n > PARTITIONS_A_ROUND || r->rolled_bytes > ROLLED_BYTES_A_ROUND)
                return false;
            if (partition_get(r->store, t.id, r->partition, &p))
                check_partition(r, &t, &p);
        }
    }
    return true;
}

static void check_producers(struct round *r)
{
    int64_t id, used_ms;

    for (uint64_t i = 0; i < PRODUCERS_A_ROUND && producer_at(r->store, i, &id, &used_ms) &&
                         is_due(r, later(used_ms, HF_PRODUCER_IDLE_MS_MAX));
         i++) {
        hf_reply_int(&r->words, id);
        hf_reply_int(&r->words, used_ms);
        r->n_words += 2;
    }
}

/* Appends the command with the words so far, if there are any. Returns the number of commands. */
static uint32_t take_command(struct round *r, const char *name, struct hf_reply *to)
{
    if (r->n_words == 0)
        return 0;
    hf_reply_array(to, 1 + r->n_words);
    hf_reply_bulk_str(to, name);
    hf_buf_move(&to->buf, &r->words.buf);
    r->n_words = 0;
    is_due(r, r->now_ms + RECHECK_MS);
    return 1;
}

/* _topic-due now_ms cursor */
TOPIC_READ(topic_read_due)
{
    unsigned before = hf_broker_enter(cx->store);
    struct round r = {.store = cx->store, .now_ms = word_int(args, 1), .due_ms = INT64_MAX};
    struct hf_reader in = hf_reader(args->at[2]);
    struct hf_reply commands = {0};
    struct hf_buf cursor = {0};
    uint32_t n;
    bool is_done;

    if (has_more(&in)) {
        r.topic = hf_read_u64(&in);
        r.partition = hf_read_u32(&in);
        r.due_ms = hf_payload_int64(&in);
        is_due(&r, r.now_ms + RESCAN_MS);
    }
    is_done = check_partitions(&r);
    n = take_command(&r, "_topic-retain", &commands);
    if (is_done) {
        check_producers(&r);
        n += take_command(&r, "_producer-expire", &commands);
    } else {
        hf_buf_put_u64(&cursor, r.topic);
        hf_buf_put_u32(&cursor, r.partition);
        hf_buf_put_u64(&cursor, (uint64_t)r.due_ms);
    }
    hf_reply_array(out, 3);
    if (is_done && r.due_ms == INT64_MAX)
        hf_reply_int(out, -1);
    else
        hf_reply_int(out, !is_done ? 0 : r.due_ms - r.now_ms > RECHECK_MS ? r.due_ms - r.now_ms : RECHECK_MS);
    hf_reply_bulk(out, hf_buf_slice(&cursor));
    hf_reply_array(out, n);
    hf_buf_move(&out->buf, &commands.buf);
    hf_buf_free(&cursor);
    hf_reply_free(&commands);
    hf_reply_free(&r.words);
    hf_store_select(cx->store, before);
}

/* _topic-retain (topic-id revision partition first-offset opened_ms)* */
TOPIC_APPLY(topic_apply_retain)
{
    unsigned before = hf_broker_enter(cx->store);

    while (has_more(in)) {
        uint64_t id = hf_read_u64(in), revision = hf_read_u64(in), index = hf_read_u64(in);
        int64_t first = hf_payload_int64(in), opened_ms = hf_payload_int64(in);
        struct partition p;
        struct topic t;

        if (!topic_get_by_id(cx->store, id, &t) || t.revision != revision || index >= t.n_partitions ||
            !partition_get(cx->store, id, (uint32_t)index, &p))
            continue;
        partition_trim(cx, &p, first);
        if (opened_ms != 0 && opened_ms == p.opened_ms)
            partition_roll(cx, &t, &p);
        partition_put(cx, &p);
        partition_report(cx, &t, p.index);
    }
    hf_reply_ok(out);
    hf_store_select(cx->store, before);
}
