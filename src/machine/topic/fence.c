/* fence.c: the gaps that restores leave in the offsets of partitions. See fence.h. */
#include "topic/fence.h"

#include "command/common_head.h"
#include "topic/state.h"

static int64_t greatest_end(struct hf_store *s)
{
    struct topic t = {0};
    struct partition p;
    int64_t end = 0;

    while (topic_next(s, t.id + 1, &t))
        for (uint32_t i = 0; i < t.n_partitions; i++)
            if (partition_get(s, t.id, i, &p) && p.end > end)
                end = p.end;
    return end;
}

void hf_topic_fence(struct hf_apply_ctx *cx, int64_t n_steps)
{
    struct catalog c = catalog_get(cx->store);

    c.restored_ms = cx->now_ms + 1; /* the entry has the time of the restored state */
    if (n_steps > 0) {
        int64_t end = greatest_end(cx->store);
        int64_t n_taken = ((end > c.offset_floor ? end : c.offset_floor) + HF_OFFSET_STEP / 2) / HF_OFFSET_STEP;

        c.restored_id = hf_common_recovery(cx->store).generation != 0 ? UINT64_MAX : c.last_id;
        c.offset_floor = (n_steps > n_taken ? n_steps : n_taken + 1) * HF_OFFSET_STEP;
    }
    catalog_put(cx, &c);
}

/* R318 */
void hf_topic_end_recovery(struct hf_apply_ctx *cx)
{
    unsigned before = hf_broker_enter(cx->store);
    struct catalog c = catalog_get(cx->store);

    if (c.restored_ms != 0) {
        c.restored_ms = cx->now_ms + 1;
        c.restored_id = c.restored_id < c.last_id ? c.restored_id : c.last_id;
        catalog_put(cx, &c);
    }
    hf_store_select(cx->store, before);
}

int64_t fence_next_offset(struct hf_store *s, const struct partition *p)
{
    struct catalog c = catalog_get(s);

    return p->topic <= c.restored_id && p->end < c.offset_floor ? c.offset_floor : p->end;
}

void fence_add_gap(struct hf_apply_ctx *cx, const struct partition *p, int64_t from)
{
    uint8_t name[8];

    hf_store_u64(name, (uint64_t)from);
    hf_store_stream_add(cx->store, PART(p, PART_GAPS), cx->revision, (uint64_t)p->end, hf_slice(name, sizeof name));
}

struct range {
    int64_t from, until;
    int64_t n_skipped;
};

static bool add_overlap(void *data, const struct hf_item *item)
{
    struct range *r = data;
    int64_t from = (int64_t)hf_load_u64(item->name.ptr), until = (int64_t)item_place(item);

    from = from > r->from ? from : r->from;
    until = until < r->until ? until : r->until;
    r->n_skipped += from < until ? until - from : 0;
    return true;
}

int64_t hf_partition_distance(struct hf_store *s, uint64_t topic, uint32_t partition, int64_t from, int64_t until)
{
    struct partition p = {.topic = topic, .index = partition};
    struct range r = {from, until, 0};

    if (from >= until)
        return 0;
    if (until >= HF_OFFSET_STEP)
        hf_store_items_walk(s, PART(&p, PART_GAPS), 0, UINT64_MAX, false, add_overlap, &r);
    return until - from - r.n_skipped;
}
