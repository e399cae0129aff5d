/* fence.c: the gaps that restores leave in the offsets of partitions. See fence.h. */
#include "topic/fence.h"

#include "batch/gaps.h"
#include "command/common_head.h"
#include "entry/entry.h"
#include "store/realms.h"
#include "topic/state.h"

/* The lost state may have had restores of a tenant, each of which has advanced its offsets by one step. */
#define REALM_STRIDE 32

static int64_t own_next_offset(const struct partition *p)
{
    return p->end > p->floor ? p->end : p->floor;
}

/* The last topic that may have had records in the lost state. */
static uint64_t last_fenced_id(struct hf_store *s, const struct catalog *c)
{
    if (hf_store_entered(s) != 0)
        return c->restored_id == UINT64_MAX ? UINT64_MAX : c->last_id;
    return hf_common_recovery(s).generation != 0 ? UINT64_MAX : c->last_id;
}

int64_t hf_topic_reach(struct hf_store *s)
{
    struct topic t = {0};
    struct partition p;
    int64_t end = catalog_get(s).offset_floor;

    while (topic_next(s, t.id + 1, &t))
        for (uint32_t i = 0; i < t.n_partitions; i++)
            if (partition_get(s, t.id, i, &p) && own_next_offset(&p) > end)
                end = own_next_offset(&p);
    return end;
}

static int64_t steps_taken(int64_t reach)
{
    return (reach + HF_OFFSET_STEP / 2) / HF_OFFSET_STEP;
}

void hf_topic_fence(struct hf_apply_ctx *cx, int64_t n_steps)
{
    struct catalog c = catalog_get(cx->store);

    c.restored_ms = cx->now_ms + 1; /* the entry has the time of the restored state */
    if (n_steps > 0) {
        int64_t stride = hf_store_entered(cx->store) != 0 ? REALM_STRIDE : 1;
        int64_t n_min = steps_taken(hf_topic_reach(cx->store)) + stride;

        c.restored_id = last_fenced_id(cx->store, &c);
        c.gap = 0;
        c.offset_floor = (n_steps * stride > n_min ? n_steps * stride : n_min) * HF_OFFSET_STEP;
    }
    catalog_put(cx, &c);
}

void hf_topic_fence_at(struct hf_apply_ctx *cx, struct hf_floor_time time)
{
    struct catalog c = catalog_get(cx->store);
    int64_t stride = hf_store_entered(cx->store) != 0 ? REALM_STRIDE : 1;

    c.restored_ms = cx->now_ms + 1;
    c.restored_id = last_fenced_id(cx->store, &c);
    c.gap = 0;
    c.offset_floor = hf_floor_after(hf_topic_reach(cx->store), time, stride * HF_OFFSET_STEP);
    catalog_put(cx, &c);
}

void hf_topic_fence_above(struct hf_apply_ctx *cx, int64_t reach)
{
    struct catalog c = catalog_get(cx->store);
    int64_t own = hf_topic_reach(cx->store), now_ms = cx->now_ms + hf_store_wall_offset_ms(cx->store);

    c.restored_ms = cx->now_ms + 1;
    c.restored_id = UINT64_MAX;
    c.gap = 0;
    reach = own > reach ? own : reach;
    c.offset_floor = (steps_taken(reach) + 1) * HF_OFFSET_STEP;
    /* An offset that overtakes the clock could be repeated after a restore. */
    if (hf_store_level(cx->store) >= HF_LEVEL_HISTORIES && reach / 1000 < now_ms && now_ms < c.offset_floor / 1000)
        c.offset_floor = now_ms * 1000;
    catalog_put(cx, &c);
}

/* The gap is added to the next offset instead of the end, so it also clears an earlier gap that no record has passed
 * (R452). */
void hf_topic_leave_gap(struct hf_apply_ctx *cx, int64_t n_offsets)
{
    struct catalog c = catalog_get(cx->store);
    struct topic t = {0};
    struct partition p;

    while (topic_next(cx->store, t.id + 1, &t)) {
        for (uint32_t i = 0; i < t.n_partitions; i++) {
            if (partition_get(cx->store, t.id, i, &p)) {
                p.floor = fence_next_offset(cx->store, &p) + n_offsets;
                partition_put(cx, &p);
            }
        }
    }
    c.gap_id = last_fenced_id(cx->store, &c);
    c.gap += n_offsets;
    catalog_put(cx, &c);
}

void fence_new_partition(struct hf_store *s, struct partition *p)
{
    struct catalog c = catalog_get(s);

    if (p->topic <= c.gap_id)
        p->floor = fence_next_offset(s, p) + c.gap;
}

/* Without this, the shard would refuse the next batch of such a producer, or repeat offsets (R318). */
void hf_topic_end_recovery(struct hf_apply_ctx *cx)
{
    unsigned before = hf_broker_enter(cx->store);
    struct catalog c = catalog_get(cx->store);

    if (c.restored_ms != 0) {
        c.restored_ms = cx->now_ms + 1;
        c.restored_id = c.restored_id < c.last_id ? c.restored_id : c.last_id;
        c.gap_id = c.gap_id < c.last_id ? c.gap_id : c.last_id;
        catalog_put(cx, &c);
        realms_end_recovery(cx, &c);
    }
    hf_store_select(cx->store, before);
}

int64_t fence_next_offset(struct hf_store *s, const struct partition *p)
{
    struct catalog c = catalog_get(s);
    int64_t next = own_next_offset(p);

    return p->topic <= c.restored_id && next < c.offset_floor ? c.offset_floor : next;
}

void fence_add_gap(struct hf_apply_ctx *cx, const struct partition *p, int64_t from)
{
    uint8_t name[8];

    hf_store_u64(name, (uint64_t)from);
    hf_store_stream_add(cx->store, PART(p, PART_GAPS), cx->revision, (uint64_t)p->end, hf_slice(name, sizeof name));
}

static bool put_gap(void *data, const struct hf_item *item)
{
    hf_buf_put_u64(data, hf_load_u64(item->name.ptr));
    hf_buf_put_u64(data, item_place(item));
    return true;
}

void fence_list_gaps(struct hf_store *s, const struct partition *p, struct hf_buf *out)
{
    out->len = 0;
    if (p->floor != 0 || p->end >= HF_OFFSET_STEP) /* spares the lookup of an absent row */
        hf_store_items_walk(s, PART(p, PART_GAPS), 0, UINT64_MAX, false, put_gap, out);
}

void hf_partition_gaps(struct hf_store *s, uint64_t topic, uint32_t partition, struct hf_buf *out)
{
    struct partition p;

    (void)partition_get(s, topic, partition, &p);
    fence_list_gaps(s, &p, out);
}

int64_t hf_partition_distance(struct hf_store *s, uint64_t topic, uint32_t partition, int64_t from, int64_t until)
{
    struct hf_buf gaps = {0};
    int64_t n;

    if (from >= until)
        return 0;
    hf_partition_gaps(s, topic, partition, &gaps);
    n = hf_gaps_distance(hf_buf_slice(&gaps), from, until);
    hf_buf_free(&gaps);
    return n;
}
