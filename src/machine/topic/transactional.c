/* transactional.c: what a partition knows of transactions: the open ones, which bound its stable offset, and the
 * aborted ones, which consumers skip. machine/transaction begins and ends them. */
#include "topic/compact.h"
#include "topic/handlers.h"

struct enlisted {
    uint8_t producer[8];
    int64_t epoch;
    int64_t first; /* -1 = no batch yet */
};

static struct hf_slice name_of(const struct enlisted *e)
{
    return hf_slice(e->producer, sizeof e->producer);
}

static bool load(struct hf_store *s, const struct partition *p, int64_t producer, struct enlisted *out)
{
    struct hf_item item;

    *out = (struct enlisted){.first = -1};
    hf_store_u64(out->producer, (uint64_t)producer);
    if (!hf_store_item_get(s, PART(p, PART_ENLISTED), name_of(out), &item))
        return false;
    out->epoch = (int64_t)hf_load_u64(item.value.ptr);
    out->first = (int64_t)hf_load_u64(item.value.ptr + 8);
    return true;
}

static void save(struct hf_apply_ctx *cx, const struct partition *p, const struct enlisted *e)
{
    uint8_t value[16];

    hf_store_u64(value, (uint64_t)e->epoch);
    hf_store_u64(value + 8, (uint64_t)e->first);
    hf_store_item_put(cx->store, PART(p, PART_ENLISTED), HF_TYPE_HASH, cx->revision,
                      &(struct hf_item){.name = name_of(e), .value = hf_slice(value, sizeof value)});
}

bool hf_partition_enlist(struct hf_apply_ctx *cx, uint64_t topic, uint32_t partition, int64_t producer, int16_t epoch)
{
    struct partition p;
    struct enlisted e;

    if (!partition_get(cx->store, topic, partition, &p))
        return false;
    if (!load(cx->store, &p, producer, &e) || e.epoch != epoch) {
        e.epoch = epoch;
        save(cx, &p, &e);
    }
    return true;
}

enum hf_kafka_error transaction_check(struct hf_store *s, const struct partition *p, const struct hf_batch *batch)
{
    struct enlisted e;

    /* Consumers would take a plain batch within a transaction for a part of it. */
    if (!(batch->attributes & HF_BATCH_TRANSACTIONAL))
        return p->first_open >= 0 && load(s, p, batch->producer_id, &e) && e.first >= 0 ? HF_KAFKA_INVALID_TXN_STATE
                                                                                        : HF_KAFKA_NONE;
    if (!load(s, p, batch->producer_id, &e) || batch->producer_epoch > e.epoch)
        return HF_KAFKA_INVALID_TXN_STATE;
    return batch->producer_epoch < e.epoch ? HF_KAFKA_INVALID_PRODUCER_EPOCH : HF_KAFKA_NONE;
}

bool transaction_is_open(struct hf_store *s, const struct partition *p, int64_t producer, int16_t *epoch)
{
    struct enlisted e;

    if (p->first_open < 0 || !load(s, p, producer, &e) || e.first < 0)
        return false;
    *epoch = (int16_t)e.epoch;
    return true;
}

void transaction_note(struct hf_apply_ctx *cx, struct partition *p, const struct hf_batch *batch)
{
    struct enlisted e;

    if (!load(cx->store, p, batch->producer_id, &e) || e.first >= 0)
        return;
    e.first = p->end;
    save(cx, p, &e);
    hf_store_stream_add(cx->store, PART(p, PART_OPEN), cx->revision, (uint64_t)e.first, name_of(&e));
    if (p->first_open < 0)
        p->first_open = e.first;
}

static void close_open(struct hf_apply_ctx *cx, struct partition *p, int64_t first)
{
    struct hf_slice open = PART(p, PART_OPEN);
    struct hf_item item;

    hf_store_stream_cut(cx->store, open, cx->revision, part_rank(cx->store, open, first), 1);
    p->first_open = hf_store_item_at(cx->store, open, 0, &item) ? (int64_t)item_place(&item) : -1;
}

void hf_partition_end(struct hf_apply_ctx *cx, uint64_t topic, uint32_t partition, int64_t producer, int16_t epoch,
                      bool is_commit)
{
    struct hf_buf marker = {0};
    struct partition p;
    struct enlisted e;
    struct topic t;
    int64_t offset;

    if (!partition_get(cx->store, topic, partition, &p) || !load(cx->store, &p, producer, &e))
        return;
    hf_store_item_del(cx->store, PART(&p, PART_ENLISTED), cx->revision, name_of(&e));
    if (e.first < 0 || !topic_get_by_id(cx->store, topic, &t))
        return;
    hf_batch_put_marker(&marker, producer, epoch, is_commit, hf_expiry_to_wall(cx->store, cx->now_ms));
    offset = tail_append(cx, &t, &p, hf_buf_slice(&marker), -1);
    hf_buf_free(&marker);
    close_open(cx, &p, e.first);
    if (!is_commit) {
        uint8_t range[24];

        p.has_aborted = true;
        hf_store_u64(range, (uint64_t)producer);
        hf_store_u64(range + 8, (uint64_t)e.first);
        hf_store_u64(range + 16, (uint64_t)(p.first_open < 0 ? p.end : p.first_open));
        hf_store_stream_add(cx->store, PART(&p, PART_ABORTED), cx->revision, (uint64_t)offset,
                            hf_slice(range, sizeof range));
    }
    partition_put(cx, &p);
    partition_report(cx, &t, p.index);
}

static bool collect_enlisted(void *data, const struct hf_item *item)
{
    hf_buf_put(data, item->name.ptr, sizeof(int64_t));
    hf_buf_put(data, item->value.ptr, sizeof(int64_t));
    return true;
}

void transaction_abort_all(struct hf_apply_ctx *cx)
{
    struct hf_buf all = {0};
    struct topic t = {0};

    while (topic_next(cx->store, t.id + 1, &t)) {
        for (struct partition p = {.topic = t.id}; p.index < t.n_partitions; p.index++) {
            all.len = 0;
            if (partition_ownership(cx->store, &t, p.index) != HF_FOREIGN)
                hf_store_items_visit(cx->store, PART(&p, PART_ENLISTED), 0, UINT64_MAX, collect_enlisted, &all);
            for (struct hf_reader in = hf_reader(hf_buf_slice(&all)); has_more(&in);) {
                int64_t producer = hf_payload_int64(&in);

                hf_partition_end(cx, t.id, p.index, producer, (int16_t)hf_payload_int64(&in), false);
            }
        }
    }
    hf_buf_free(&all);
}

struct listing {
    int64_t until;
    bool has_markers;
    struct hf_buf *to;
};

/* A transaction that ends later began at or after the stable offset that this one has left. */
static bool list_one(void *data, const struct hf_item *item)
{
    const struct listing *l = data;
    struct hf_aborted a = {(int64_t)hf_load_u64(item->name.ptr), (int64_t)hf_load_u64(item->name.ptr + 8),
                           (int64_t)item_place(item)};

    if (a.first < l->until && l->has_markers)
        hf_buf_put(l->to, &a, sizeof a);
    else if (a.first < l->until)
        hf_buf_put(l->to, item->name.ptr, 16);
    return (int64_t)hf_load_u64(item->name.ptr + 16) < l->until;
}

static void list_aborted(struct hf_store *s, const struct partition *p, int64_t from, struct listing l)
{
    struct hf_slice key = PART(p, PART_ABORTED);

    if (p->has_aborted)
        hf_store_items_walk(s, key, part_rank(s, key, from), UINT64_MAX, false, list_one, &l);
}

void transaction_list_aborted(struct hf_store *s, const struct partition *p, int64_t from, int64_t until,
                              struct hf_buf *to)
{
    list_aborted(s, p, from, (struct listing){until, false, to});
}

void transaction_list_ranges(struct hf_store *s, const struct partition *p, int64_t from, int64_t until,
                             struct hf_buf *to)
{
    list_aborted(s, p, from, (struct listing){until, true, to});
}
