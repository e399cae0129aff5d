/* trim.c: removes batches from the start of a partition. */
#include "topic/handlers.h"

#include "command/feed.h"
#include "records/remote.h"
#include "store/steps.h"
#include "topic/realm.h"

#define DROP_BYTES      8192u       /* a drop changes two leaves of the segment table */
#define DROPS_BYTES_MAX (16u << 20) /* in one entry; shard/reaper drops the further segments */

static bool add_block_bytes(void *data, const struct hf_item *item)
{
    *(int64_t *)data += block_decode(item).at.length;
    return true;
}

static bool add_tail_bytes(void *data, const struct hf_item *item)
{
    *(int64_t *)data += (int64_t)tail_decode(item).batch.bytes.len;
    return true;
}

static void refund(struct hf_store *s, int64_t block_bytes)
{
    hf_store_realm_charge(s, hf_store_entered(s), HF_CHARGE_RECORDS, -block_bytes);
}

static void drop_segment(struct hf_apply_ctx *cx, const struct segment *g)
{
    /* The offline tools have no budget, and no reaper. */
    if (cx->budget.bytes == 0 || hf_store_spend(cx->store, DROP_BYTES, DROPS_BYTES_MAX) ||
        hf_store_level(cx->store) < HF_LEVEL_STEPS)
        hf_segment_drop(cx->store, cx->records, cx->revision, g->id);
    else if (hf_segment_condemn(cx->store, cx->revision, g->id))
        hf_feed_broker(cx->feed, HF_FEED_NAME_REALMS);
    if (g->is_charged)
        refund(cx->store, HF_SEGMENT_FILE_BYTES);
}

/* Only the blocks of the last segment are visited, so the time does not depend on the number of blocks. */
void partition_cut_blocks(struct hf_apply_ctx *cx, struct partition *p, int64_t from, int64_t until)
{
    struct hf_slice blocks = PART(p, PART_BLOCKS), segments = PART(p, PART_SEGMENTS);
    uint64_t rank = part_rank(cx->store, segments, from);
    int64_t rest = from, bytes_before = p->bytes;
    struct segment g;

    for (; segment_at(cx->store, p, rank, &g); rank++) {
        uint64_t begin;
        int64_t bytes = 0;

        if (g.last < until) {
            drop_segment(cx, &g);
            p->bytes -= g.bytes;
            rest = g.last + 1;
            continue;
        }
        begin = part_rank(cx->store, blocks, rest);
        hf_store_items_walk(cx->store, blocks, begin, part_rank(cx->store, blocks, until) - begin, false,
                            add_block_bytes, &bytes);
        g.bytes -= bytes;
        p->bytes -= bytes;
        if (bytes != 0)
            segment_put(cx, p, rank, &g, false);
        break;
    }
    part_cut(cx, segments, from, until);
    part_cut(cx, blocks, from, until);
    refund(cx->store, bytes_before - p->bytes);
}

void partition_find_oldest(struct hf_store *s, struct partition *p)
{
    struct hf_item item;
    struct block b;

    if (block_at(s, p, 0, &b))
        p->oldest_ms = b.last_ms;
    else
        p->oldest_ms = hf_store_item_at(s, PART(p, PART_TAIL), 0, &item) ? tail_decode(&item).appended_ms : 0;
}

void partition_trim(struct hf_apply_ctx *cx, struct partition *p, int64_t offset)
{
    struct hf_slice tail = PART(p, PART_TAIL);
    int64_t bytes = 0;

    offset = offset < p->end ? offset : p->end;
    if (offset <= p->first)
        return;
    p->first = offset;
    partition_cut_blocks(cx, p, 0, offset);
    hf_store_items_walk(cx->store, tail, 0, part_rank(cx->store, tail, offset), false, add_tail_bytes, &bytes);
    part_cut(cx, tail, 0, offset);
    part_cut(cx, PART(p, PART_ABORTED), 0, offset);
    p->bytes -= bytes;
    p->tail_bytes -= bytes;
    partition_find_oldest(cx->store, p);
    if (p->bytes == 0)
        p->opened_ms = 0;
}

void partition_remove(struct hf_apply_ctx *cx, struct partition *p)
{
    static const enum part parts[] = {PART_TAIL,    PART_BLOCKS, PART_SEGMENTS, PART_OPEN,
                                      PART_ABORTED, PART_GAPS,   PART_ENLISTED};
    struct segment g;

    for (uint64_t rank = 0; p->bytes != p->tail_bytes && segment_at(cx->store, p, rank, &g); rank++)
        drop_segment(cx, &g);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        hf_store_del(cx->store, PART(p, parts[i]));
    hf_store_del(cx->store, PART(p, PART_ROW));
    refund(cx->store, p->bytes - p->tail_bytes);
}

/* A segment without the name of its object can be dropped without deleting what the other shard still reads (R305). */
void partition_disown(struct hf_apply_ctx *cx, const struct partition *p, uint64_t n)
{
    struct segment g;

    for (uint64_t rank = 0; rank < n && p->bytes != p->tail_bytes && segment_at(cx->store, p, rank, &g); rank++)
        hf_segment_make_local(cx->store, cx->revision, g.id);
}

static void drop_blocks(struct hf_apply_ctx *cx)
{
    struct topic t = {0};

    while (topic_next(cx->store, t.id + 1, &t)) {
        for (uint32_t i = 0; i < t.n_partitions; i++) {
            struct partition p;
            struct block last;

            if (!partition_get(cx->store, t.id, i, &p) ||
                !block_at(cx->store, &p, part_rank(cx->store, PART(&p, PART_BLOCKS), INT64_MAX) - 1, &last))
                continue;
            partition_trim(cx, &p, last.last + 1);
            partition_put(cx, &p);
        }
    }
}

void hf_topic_drop_blocks(struct hf_apply_ctx *cx)
{
    unsigned before = hf_broker_enter(cx->store);
    uint64_t realm = 0;

    do {
        drop_blocks(cx);
        realm = hf_store_realm_next(cx->store, HF_REALMS_BROKER, realm);
        (void)hf_store_enter(cx->store, realm);
    } while (realm != 0);
    hf_store_select(cx->store, before);
}

/* ---- commands ------------------------------------------------------------------------------------ */

/* HF.TOPIC TRIM topic partition offset|END */
TOPIC_PLAN(topic_plan_trim)
{
    int64_t index, offset = -1;

    if (!hf_arg_int64(args, 3, &index) ||
        (!hf_arg_is(args, 4, "END") && (!hf_arg_int64(args, 4, &offset) || offset < 0)))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_plan_put_bytes(plan, args->at[2]);
    hf_plan_put_int64(plan, index);
    hf_plan_put_int64(plan, offset);
    return 0;
}

/* Returns the first offset, or -1 with a problem. */
static int64_t trim(struct hf_apply_ctx *cx, struct hf_reader *in, struct problem *problem)
{
    struct hf_slice name = hf_read_slice(in);
    int64_t index = hf_payload_int64(in), offset = hf_payload_int64(in);
    struct partition p;
    struct topic t;

    if (!topic_require(cx->store, name, &t, problem) || !partition_require(cx->store, &t, index, &p, problem))
        return -1;
    if (t.settings[TOPIC_CLEANUP] == CLEANUP_COMPACT) {
        topic_fail(problem, HF_KAFKA_POLICY_VIOLATION, "a topic can be trimmed only if its cleanup.policy has delete");
        return -1;
    }
    if (offset < -1 || offset > p.end) {
        topic_fail(problem, HF_KAFKA_OFFSET_OUT_OF_RANGE, "the partition ends at offset %lld", (long long)p.end);
        return -1;
    }
    partition_trim(cx, &p, offset == -1 ? p.end : offset);
    partition_put(cx, &p);
    partition_report(cx, &t, p.index);
    return p.first;
}

TOPIC_APPLY(topic_apply_trim)
{
    unsigned before = hf_broker_enter(cx->store);
    struct problem problem;
    int64_t first = trim(cx, in, &problem);

    if (first < 0)
        topic_reply_problem(out, &problem);
    else
        hf_reply_int(out, first);
    hf_store_select(cx->store, before);
}

TOPIC_APPLY(topic_apply_trim_many)
{
    unsigned before = hf_broker_enter(cx->store);
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    uint32_t n = 0;

    for (; has_more(in); n++) {
        struct problem problem;
        int64_t first = trim(cx, in, &problem);

        hf_reply_array(out, 2);
        hf_reply_int(out, first < 0 ? problem.error : HF_KAFKA_NONE);
        hf_reply_int(out, first);
    }
    hf_reply_end(out, mark, n);
    hf_store_select(cx->store, before);
}
