/* retention.c: the leader's duty for topics. A visit decides what to trim, close and expire; the commands that it
 * returns name what it has seen, and do nothing if that has changed. So the policy here may differ between releases. */
#include "topic/handlers.h"
#include "topic/visit.h"

#define PRODUCERS_A_VISIT   1024u
#define ROLLED_BYTES_A_STEP (8 << 20)
#define ROLL_COST_BYTES     (32 << 10) /* for the file */
#define ITEMS_A_TRIM        4096u
#define RECHECK_MS          250   /* after commands, which may have been lost or have left work */
#define SLACK_MS_MAX        60000 /* a busy partition is trimmed in steps of 1 % of its retention, at most this */

/* ---- what to trim -------------------------------------------------------------------------------- */

struct trim {
    int64_t expired_ms;  /* appends up to this time may go */
    int64_t excess;      /* and so may this many bytes */
    int64_t until;       /* but no open transaction */
    int64_t first;       /* result */
    uint32_t n_segments; /* result */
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

    ((struct trim *)data)->n_segments++;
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

static int64_t find_first(struct hf_visit *v, const struct topic *t, const struct partition *p)
{
    int64_t ms = t->settings[TOPIC_RETENTION_MS], bytes = t->settings[TOPIC_RETENTION_BYTES];
    struct trim trim = {.expired_ms = ms < 0 ? INT64_MIN : v->now_ms - ms,
                        .excess = bytes < 0 ? 0 : p->bytes - bytes,
                        .until = partition_stable(p),
                        .first = p->first};
    struct hf_slice blocks = PART(p, PART_BLOCKS);
    int64_t slack_ms = ms / 100 < SLACK_MS_MAX ? ms / 100 : SLACK_MS_MAX;

    if (p->bytes == 0 || !(t->settings[TOPIC_CLEANUP] & CLEANUP_DELETE))
        return p->first;
    if (!(ms >= 0 && hf_visit_is_due(v, p->oldest_ms + slack_ms, ms)) && (bytes < 0 || trim.excess <= bytes / 100))
        return p->first;
    hf_store_items_walk(v->store, PART(p, PART_SEGMENTS), 0, ITEMS_A_TRIM, false, take_segment, &trim);
    v->work += trim.n_segments; /* the commands of a step may share an entry */
    hf_store_items_walk(v->store, blocks, part_rank(v->store, blocks, trim.first), ITEMS_A_TRIM, false, take_block,
                        &trim);
    if (part_rank(v->store, blocks, trim.first) == hf_store_items(v->store, blocks))
        hf_store_items_walk(v->store, PART(p, PART_TAIL), 0, UINT64_MAX, false, take_batch, &trim);
    return trim.first;
}

/* ---- visits -------------------------------------------------------------------------------------- */

/* A tenant with few records has no file, unless compaction or the tier needs one. */
static bool must_roll(struct hf_visit *v, const struct topic *t, const struct partition *p)
{
    bool is_compacted = (t->settings[TOPIC_CLEANUP] & CLEANUP_COMPACT) != 0;
    int64_t open_ms = t->settings[TOPIC_SEGMENT_MS];

    if (v->subject.realm != 0 && p->bytes == p->tail_bytes && !is_compacted && !t->settings[TOPIC_IS_TIERED])
        return false;
    if (is_compacted && open_ms > t->settings[TOPIC_COMPACTION_LAG_MAX_MS])
        open_ms = t->settings[TOPIC_COMPACTION_LAG_MAX_MS];
    if (p->opened_ms == 0 || !hf_visit_is_due(v, p->opened_ms, open_ms))
        return false;
    if (!tail_is_kept(v->store, p))
        return true;
    hf_visit_again(v, v->now_ms + SLACK_MS_MAX); /* by then, the tenant may have room */
    return false;
}

static void check_partition(struct hf_visit *v, const struct topic *t, const struct partition *p)
{
    int64_t first = find_first(v, t, p);
    bool rolls = must_roll(v, t, p);

    if (first == p->first && !rolls)
        return;
    hf_reply_array(v->out, 6);
    hf_reply_bulk_str(v->out, "_topic-retain");
    hf_reply_int(v->out, (int64_t)t->id);
    hf_reply_int(v->out, (int64_t)t->revision);
    hf_reply_int(v->out, p->index);
    hf_reply_int(v->out, first);
    hf_reply_int(v->out, rolls ? p->opened_ms : 0);
    hf_visit_again(v, v->now_ms + RECHECK_MS);
    if (rolls) /* that writes the tail */
        v->work += (uint32_t)((p->tail_bytes + ROLL_COST_BYTES) * HF_VISIT_STEP_WORK / ROLLED_BYTES_A_STEP);
}

static void check_producers(struct hf_visit *v)
{
    struct hf_reply words = {0};
    int64_t id, used_ms;
    uint32_t n = 0;

    if (v->subject.realm != 0 && hf_slot_ownership(v->store, 0) != HF_OWNED)
        return;
    for (; n < PRODUCERS_A_VISIT && producer_at(v->store, n, &id, &used_ms) &&
           hf_visit_is_due(v, used_ms, HF_PRODUCER_IDLE_MS_MAX);
         n++) {
        hf_reply_int(&words, id);
        hf_reply_int(&words, used_ms);
    }
    if (n == 0)
        return;
    hf_reply_array(v->out, 1 + 2 * n);
    hf_reply_bulk_str(v->out, "_producer-expire");
    hf_buf_put(&v->out->buf, words.buf.data, words.buf.len);
    hf_reply_free(&words);
    hf_visit_again(v, v->now_ms + RECHECK_MS);
    v->work += n;
}

void hf_topic_visit_retention(struct hf_visit *v)
{
    struct partition p;
    struct topic t;

    if (v->subject.kind == HF_SUBJECT_REALM) {
        check_producers(v);
    } else if (visit_partition(v, NULL, &t, &p)) {
        topic_extend_retention(v->store, &t);
        check_partition(v, &t, &p);
    }
    /* A busy partition with a short retention would otherwise be trimmed for each batch. */
    if (v->due_ms < v->now_ms + RECHECK_MS)
        v->due_ms = v->now_ms + RECHECK_MS;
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
