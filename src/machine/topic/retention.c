/* retention.c: the leader's duty for topics. _topic-due decides what to trim, close and expire; the commands that it
 * returns name what it has seen, and do nothing if that has changed. So the policy here may differ between releases. */
#include "topic/handlers.h"

#define PARTITIONS_A_ROUND   2048u
#define PRODUCERS_A_ROUND    1024u
#define ROLLED_BYTES_A_ROUND (8 << 20)
#define ROLL_COST_BYTES      (32 << 10) /* for the file */
#define ITEMS_A_TRIM         4096u
#define RECHECK_MS           250   /* after commands, which may have been lost or have left work */
#define RESCAN_MS            5000  /* a change during a sweep of several rounds may concern a partition that is done */
#define SLACK_MS_MAX         60000 /* a busy partition is trimmed in steps of 1 % of its retention, at most this */

struct round {
    struct sweep sweep;
    struct hf_reply words;
    uint32_t n_words;
    int64_t rolled_bytes;
};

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

static int64_t find_first(struct sweep *r, const struct topic *t, const struct partition *p)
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
    if (!(ms >= 0 && sweep_is_due(r, p->oldest_ms + slack_ms, ms)) && (bytes < 0 || trim.excess <= bytes / 100))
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
    int64_t open_ms = t->settings[TOPIC_SEGMENT_MS], first = find_first(&r->sweep, t, p);
    bool must_roll;

    if ((t->settings[TOPIC_CLEANUP] & CLEANUP_COMPACT) && open_ms > t->settings[TOPIC_COMPACTION_LAG_MAX_MS])
        open_ms = t->settings[TOPIC_COMPACTION_LAG_MAX_MS];
    must_roll = p->opened_ms != 0 && sweep_is_due(&r->sweep, p->opened_ms, open_ms);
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

static void check_producers(struct round *r)
{
    int64_t id, used_ms;

    for (uint64_t i = 0; i < PRODUCERS_A_ROUND && producer_at(r->sweep.store, i, &id, &used_ms) &&
                         sweep_is_due(&r->sweep, used_ms, HF_PRODUCER_IDLE_MS_MAX);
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
    sweep_is_due(&r->sweep, r->sweep.now_ms, RECHECK_MS);
    return 1;
}

static int64_t time_to_next_round(const struct sweep *sweep)
{
    if (!sweep->is_done)
        return 0;
    if (sweep->due_ms == INT64_MAX)
        return -1;
    return sweep->due_ms - sweep->now_ms > RECHECK_MS ? sweep->due_ms - sweep->now_ms : RECHECK_MS;
}

/* _topic-due now_ms cursor */
TOPIC_READ(topic_read_due)
{
    unsigned before = hf_broker_enter(cx->store);
    struct hf_reply commands = {0};
    struct round r = {0};
    struct partition p;
    uint32_t n;

    sweep_begin(&r.sweep, cx->store, word_int(args, 1), args->at[2], PARTITIONS_A_ROUND);
    if (args->at[2].len != 0)
        sweep_is_due(&r.sweep, r.sweep.now_ms, RESCAN_MS);
    while (r.rolled_bytes <= ROLLED_BYTES_A_ROUND && sweep_next(&r.sweep, NULL, &p))
        check_partition(&r, &r.sweep.topic, &p);
    n = take_command(&r, "_topic-retain", &commands);
    if (r.sweep.is_done) {
        check_producers(&r);
        n += take_command(&r, "_producer-expire", &commands);
    }
    hf_reply_array(out, 3);
    hf_reply_int(out, time_to_next_round(&r.sweep));
    sweep_reply_cursor(&r.sweep, out);
    hf_reply_array(out, n);
    hf_buf_move(&out->buf, &commands.buf);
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
            !partition_get_owned(cx->store, &t, (uint32_t)index, &p))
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
