/* compact.c: the state's side of compaction (compact.h). The reads are policy, and may differ between releases.
 *
 * A tombstone or marker must outlast what it covers by delete.retention.ms, for consumers that have read the latter.
 * A partition therefore remembers the end of one pass that has left any, and its time: the horizon. */
#include "topic/compact.h"

#include "topic/handlers.h"
#include "topic/realm.h"
#include "topic/visit.h"

#define STEP_BYTES  (1 << 20)
#define STEP_BLOCKS 1024u

/* ---- visits -------------------------------------------------------------------------------------- */

struct survey {
    struct hf_visit *visit;
    int64_t stable, clean_end, lag_ms;
    int64_t until; /* results */
    int64_t clean_bytes, dirty_bytes;
};

static bool survey_segment(void *data, const struct hf_item *item)
{
    struct survey *v = data;
    struct segment g = segment_decode(item);

    if (g.last < v->clean_end) {
        v->clean_bytes += g.bytes;
        return true;
    }
    if (!g.is_closed || g.last >= v->stable || !hf_visit_is_due(v->visit, g.last_ms, v->lag_ms))
        return false;
    v->dirty_bytes += g.bytes;
    v->until = g.last + 1;
    return true;
}

static bool is_dirty(struct hf_visit *visit, const struct topic *t, const struct partition *p, const struct survey *v)
{
    struct block b;

    if (v->dirty_bytes == 0)
        return false;
    if ((double)v->dirty_bytes * RATIO_ONE >=
        (double)(v->clean_bytes + v->dirty_bytes) * (double)t->settings[TOPIC_DIRTY_RATIO])
        return true;
    return block_at(visit->store, p, part_rank(visit->store, PART(p, PART_BLOCKS), p->clean_end), &b) &&
           hf_visit_is_due(visit, b.first_ms, t->settings[TOPIC_COMPACTION_LAG_MAX_MS]);
}

/* A pass for tombstones alone covers nothing new. Otherwise it would leave new ones and cause the next pass, regardless
 * of min.cleanable.dirty.ratio. */
static bool make_plan(struct hf_visit *visit, const struct topic *t, const struct partition *p,
                      struct hf_compact_plan *out)
{
    struct survey v = {.visit = visit,
                       .stable = partition_stable(p),
                       .clean_end = p->clean_end,
                       .lag_ms = t->settings[TOPIC_COMPACTION_LAG_MIN_MS]};
    bool has_expired = p->horizon != 0 && hf_visit_is_due(visit, p->horizon_ms, t->settings[TOPIC_TOMBSTONE_MS]);
    int64_t retention_ms = t->settings[TOPIC_CLEANUP] & CLEANUP_DELETE ? t->settings[TOPIC_RETENTION_MS] : -1;

    if (p->bytes == p->tail_bytes)
        return false;
    hf_store_items_walk(visit->store, PART(p, PART_SEGMENTS), 0, UINT64_MAX, false, survey_segment, &v);
    if (!is_dirty(visit, t, p, &v)) {
        if (!has_expired)
            return false;
        v.until = p->clean_end;
    }
    *out = (struct hf_compact_plan){.topic = (int64_t)t->id,
                                    .revision = (int64_t)t->revision,
                                    .partition = p->index,
                                    .first = p->first,
                                    .clean_end = p->clean_end,
                                    .until = v.until,
                                    .horizon = has_expired ? p->horizon : 0,
                                    .block_bytes = topic_block_bytes(visit->store, t),
                                    .block_ms = retention_ms < 0 ? INT64_MAX : retention_ms / 10};
    return true;
}

static bool is_compacted(const struct topic *t)
{
    return (t->settings[TOPIC_CLEANUP] & CLEANUP_COMPACT) != 0;
}

void hf_topic_visit_compaction(struct hf_visit *v)
{
    struct hf_compact_plan plan;
    struct partition p;
    struct topic t;

    if (!visit_partition(v, is_compacted, &t, &p))
        return;
    topic_extend_retention(v->store, &t);
    if (!make_plan(v, &t, &p, &plan))
        return;
    hf_reply_bulk(v->out, hf_slice(&plan, sizeof plan));
    v->work += HF_VISIT_STEP_WORK;
}

/* ---- _compact-blocks ----------------------------------------------------------------------------- */

struct step {
    int64_t until; /* of the pass */
    int64_t next;  /* the offset after the last block */
    int64_t bytes;
    int64_t segment_last;
    uint32_t n;
    struct hf_buf blocks;
};

static bool has_room(const struct step *s)
{
    return s->bytes < STEP_BYTES && s->n < STEP_BLOCKS;
}

static bool list_block(void *data, const struct hf_item *item)
{
    struct step *s = data;
    struct block b = block_decode(item);
    struct hf_compact_block listed = {b.first, b.last, b.first_ms, b.last_ms, b.at};

    if (b.first >= s->until)
        return false;
    hf_buf_put(&s->blocks, &listed, sizeof listed);
    s->bytes += b.at.length;
    s->next = b.last + 1;
    s->n++;
    return b.last < s->segment_last && has_room(s);
}

/* Returns enum hf_compact_flags. */
static unsigned list_step(struct hf_store *store, const struct topic *t, const struct partition *p, struct step *s)
{
    struct hf_slice blocks = PART(p, PART_BLOCKS);
    int64_t half = segment_bytes_max(store, t) / 2, small = half < STEP_BYTES ? half : STEP_BYTES;
    uint64_t rank = part_rank(store, PART(p, PART_SEGMENTS), s->next);
    unsigned flags = 0;
    struct segment g;
    struct block b;

    for (; block_at(store, p, part_rank(store, blocks, s->next), &b) && b.first < s->until; rank++) {
        if (!segment_at(store, p, rank, &g) || (s->n != 0 && g.bytes >= small))
            return flags;
        flags = s->n != 0 ? HF_COMPACT_MERGES : 0;
        s->segment_last = g.last;
        hf_store_items_walk(store, blocks, part_rank(store, blocks, s->next), UINT64_MAX, false, list_block, s);
        flags |= s->next > g.last ? HF_COMPACT_ENDS_SEGMENT : 0;
        if (!(flags & HF_COMPACT_ENDS_SEGMENT) || g.bytes >= small || s->bytes >= small || !has_room(s))
            break;
    }
    if (!block_at(store, p, part_rank(store, blocks, s->next), &b) || b.first >= s->until)
        flags |= HF_COMPACT_ENDS_RANGE;
    return flags;
}

TOPIC_READ(topic_read_compact_blocks)
{
    unsigned before = hf_broker_enter(cx->store), flags = HF_COMPACT_ENDS_RANGE;
    struct step s = {.next = word_int(args, 3), .until = word_int(args, 4)};
    struct hf_buf aborted = {0};
    struct partition p;
    struct topic t;

    if (topic_get_by_id(cx->store, (uint64_t)word_int(args, 1), &t) &&
        partition_get_owned(cx->store, &t, (uint32_t)word_int(args, 2), &p))
        flags = list_step(cx->store, &t, &p, &s);
    if (s.n != 0) /* the first block may begin before `from` */
        transaction_list_ranges(cx->store, &p, ((const struct hf_compact_block *)(void *)s.blocks.data)->first, s.next,
                                &aborted);
    hf_reply_array(out, 3);
    hf_reply_int(out, flags);
    hf_reply_bulk(out, hf_buf_slice(&s.blocks));
    hf_reply_bulk(out, hf_buf_slice(&aborted));
    hf_buf_free(&s.blocks);
    hf_buf_free(&aborted);
    hf_store_select(cx->store, before);
}

/* ---- _compact-step ------------------------------------------------------------------------------- */

/* Checks that the partition has these blocks from the start of a segment on, and gets the range of their offsets. */
static bool find_old(struct hf_store *s, const struct partition *p, struct hf_slice old, int64_t *from, int64_t *until)
{
    uint64_t rank = part_rank(s, PART(p, PART_BLOCKS), *from);
    struct hf_reader in = hf_reader(old);
    struct block b, previous;
    struct segment g;

    if (old.len == 0 || !block_at(s, p, rank, &b) ||
        (rank != 0 && block_at(s, p, rank - 1, &previous) && previous.at.segment == b.at.segment))
        return false;
    for (*from = b.first; has_more(&in); rank++) {
        struct hf_block read;

        hf_block_read(&in, &read);
        if (in.failed || !block_at(s, p, rank, &b) || b.at.segment != read.segment || b.at.position != read.position ||
            memcmp(b.at.hash, read.hash, sizeof read.hash) != 0)
            return false;
    }
    *until = b.last + 1;
    return segment_at(s, p, part_rank(s, PART(p, PART_SEGMENTS), b.last), &g) && g.is_closed;
}

struct new_block {
    int64_t first_ms, last_ms;
    struct hf_slice batches;
    int64_t last;
};

/* Reads a block, and checks that its batches follow each other within [*from, until). Advances *from past them. */
static bool read_new(struct hf_reader *in, int64_t *from, int64_t until, struct new_block *out)
{
    struct hf_batch batch;
    struct hf_slice rest;

    out->first_ms = hf_payload_int64(in);
    out->last_ms = hf_payload_int64(in);
    out->batches = rest = hf_read_slice(in);
    while (hf_batch_next(&rest, &batch)) {
        if (batch.base_offset < *from || batch.base_offset >= until - batch.last_offset_delta)
            return false;
        *from = hf_batch_last_offset(&batch) + 1;
    }
    out->last = *from - 1;
    return !in->failed && out->batches.len != 0 && rest.len == 0;
}

static bool are_valid(struct hf_slice blocks, int64_t from, int64_t until)
{
    struct new_block b;

    for (struct hf_reader in = hf_reader(blocks); has_more(&in);)
        if (!read_new(&in, &from, until, &b))
            return false;
    return true;
}

/* Continues the preceding segment if compaction has written it and it has room. An object in the tier cannot grow. */
static void insert_block(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p, const struct new_block *b)
{
    uint64_t rank = part_rank(cx->store, PART(p, PART_SEGMENTS), b->last);
    struct hf_buf bytes = {0};
    struct hf_segment file;
    struct segment g;
    bool continues = rank != 0 && segment_at(cx->store, p, rank - 1, &g) && g.is_compacted &&
                     (g.file_bytes + (int64_t)b->batches.len <= segment_bytes_max(cx->store, t) ||
                      (g.is_charged && g.file_bytes < HF_SEGMENT_FILE_BYTES)) &&
                     hf_segment_get(cx->store, g.id, &file) && file.place == HF_SEGMENT_LOCAL;

    if (!continues)
        g = (struct segment){.is_closed = true, .is_compacted = true};
    hf_buf_put(&bytes, b->batches.ptr, b->batches.len);
    segment_add_block(cx, p, &g, &bytes, b->first_ms, b->last_ms);
    segment_put(cx, p, rank - continues, &g, !continues);
    p->bytes += (int64_t)b->batches.len;
}

static bool replace(struct hf_apply_ctx *cx, struct hf_reader *in)
{
    uint64_t id = hf_read_u64(in), revision = hf_read_u64(in), index = hf_read_u64(in);
    int64_t from = hf_payload_int64(in), until;
    struct hf_slice old = hf_read_slice(in), blocks = hf_read_slice(in);
    struct new_block b;
    struct partition p;
    struct topic t;

    if (in->failed || !topic_get_by_id(cx->store, id, &t) || t.revision != revision || !is_compacted(&t) ||
        index >= t.n_partitions || !partition_get_owned(cx->store, &t, (uint32_t)index, &p) ||
        !find_old(cx->store, &p, old, &from, &until) || !are_valid(blocks, from, until))
        return false;
    partition_cut_blocks(cx, &p, from, until);
    for (struct hf_reader each = hf_reader(blocks); has_more(&each) && read_new(&each, &from, until, &b);)
        if (b.last >= p.first) /* a trim may have advanced within the first block */
            insert_block(cx, &t, &p, &b);
    partition_find_oldest(cx->store, &p);
    partition_put(cx, &p);
    partition_report(cx, &t, p.index);
    return true;
}

TOPIC_APPLY(topic_apply_compact_step)
{
    unsigned before = hf_broker_enter(cx->store);

    hf_reply_int(out, replace(cx, in));
    hf_store_select(cx->store, before);
}

/* ---- _compact-end -------------------------------------------------------------------------------- */

static bool end_pass(struct hf_apply_ctx *cx, struct hf_reader *in)
{
    uint64_t id = hf_read_u64(in), index = hf_read_u64(in);
    int64_t clean_end = hf_payload_int64(in), until = hf_payload_int64(in), horizon = hf_payload_int64(in);
    bool has_tombstones = hf_read_u8(in) != 0;
    struct partition p;

    if (in->failed || index > UINT32_MAX || hf_partition_ownership(cx->store, id, (uint32_t)index) != HF_OWNED ||
        !partition_get(cx->store, id, (uint32_t)index, &p) || p.clean_end != clean_end || until < clean_end ||
        until > p.end)
        return false;
    p.clean_end = until;
    /* An earlier horizon stays until it has been used. */
    if (!has_tombstones || horizon == p.horizon) {
        p.horizon = has_tombstones ? until : 0;
        p.horizon_ms = has_tombstones ? cx->now_ms : 0;
    }
    /* Their records are gone. Their markers go later: a consumer skips a producer's records until it sees the marker.
     */
    part_cut(cx, PART(&p, PART_ABORTED), 0, until);
    partition_put(cx, &p);
    return true;
}

TOPIC_APPLY(topic_apply_compact_end)
{
    unsigned before = hf_broker_enter(cx->store);

    hf_reply_int(out, end_pass(cx, in));
    hf_store_select(cx->store, before);
}
