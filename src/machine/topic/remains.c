/* remains.c: see remains.h. */
#include "topic/remains.h"

#include "records/remote.h"
#include "topic/state.h"

/* Appends the batches without their records before this offset. As after a compaction, a batch keeps its range of
 * offsets. */
static int put_from(struct hf_buf *out, struct hf_slice batches, int64_t first)
{
    struct hf_buf scratch = {0};
    struct hf_batch batch;
    bool is_valid = true;

    while (is_valid && hf_batch_next(&batches, &batch)) {
        struct hf_batch_reader reader;
        struct hf_batch_writer writer;
        struct hf_record record;

        if (batch.base_offset >= first)
            hf_buf_put(out, batch.bytes.ptr, batch.bytes.len);
        if (batch.base_offset >= first || hf_batch_last_offset(&batch) < first)
            continue;
        is_valid = hf_batch_open(&reader, &batch, &scratch) == HF_BATCH_OK;
        if (!is_valid)
            break;
        hf_batch_begin_like(&writer, out, &batch);
        while (hf_batch_read(&reader, &record))
            if (record.offset >= first)
                hf_batch_keep(&writer, &record);
        (void)hf_batch_finish(&writer);
        is_valid = !reader.failed;
    }
    hf_buf_free(&scratch);
    return is_valid && batches.len == 0 ? 0 : HF_E_CORRUPT;
}

/* ---- tails --------------------------------------------------------------------------------------- */

static bool partition_of_tail(struct hf_store *s, struct hf_slice key, struct partition *out)
{
    return key.len == sizeof(struct part_key) && key.ptr[0] == 'p' && key.ptr[1] == PART_TAIL &&
           partition_get(s, hf_load_u64(key.ptr + 2), hf_load_u32(key.ptr + 10), out);
}

bool hf_remains_are_in_tail(struct hf_store *s, struct hf_slice key)
{
    struct partition p;
    struct hf_item item;

    return partition_of_tail(s, key, &p) && hf_store_item_at(s, key, 0, &item) &&
           tail_decode(&item).batch.base_offset < p.first;
}

int hf_remains_copy_first_batch(struct hf_store *from, struct hf_apply_ctx *to, struct hf_slice key)
{
    struct hf_buf name = {0};
    struct tail_batch old;
    struct partition p;
    struct hf_item item;
    int err;

    if (!partition_of_tail(to->store, key, &p) || !hf_store_item_at(from, key, 0, &item))
        return HF_E_CORRUPT;
    old = tail_decode(&item);
    hf_buf_put_u64(&name, (uint64_t)old.appended_ms);
    err = put_from(&name, old.batch.bytes, p.first);
    if (err == 0) {
        int64_t added = (int64_t)(name.len - sizeof(uint64_t)) - (int64_t)old.batch.bytes.len;

        hf_store_stream_add(to->store, key, to->revision, item_place(&item), hf_buf_slice(&name));
        p.bytes += added;
        p.tail_bytes += added;
        partition_put(to, &p);
    }
    hf_buf_free(&name);
    return err;
}

/* ---- segments ------------------------------------------------------------------------------------ */

/* A position among the segments of all partitions. Zero it before use. */
struct search {
    struct topic topic;
    uint32_t index;
    int64_t from; /* the offset after the previous segment */
    /* The result. */
    struct partition partition;
    struct segment segment;
};

/* A compaction that has not ended also leaves removed blocks in a segment that is not the first. */
static bool find_in_partition(struct hf_store *s, struct search *at)
{
    const struct partition *p = &at->partition;
    struct block b;

    for (; segment_at(s, p, part_rank(s, PART(p, PART_SEGMENTS), at->from), &at->segment);
         at->from = at->segment.last + 1)
        if (block_at(s, p, part_rank(s, PART(p, PART_BLOCKS), at->from), &b) &&
            (b.at.position != 0 || b.first < p->first))
            return true;
    return false;
}

static bool find_segment(struct hf_store *s, struct search *at)
{
    do {
        for (; at->index < at->topic.n_partitions; at->index++, at->from = 0)
            if (partition_get(s, at->topic.id, at->index, &at->partition) && find_in_partition(s, at))
                return true;
        at->index = 0;
    } while (topic_next(s, at->topic.id + 1, &at->topic));
    return false;
}

bool hf_remains_are_in_segments(struct hf_store *s)
{
    return find_segment(s, &(struct search){0});
}

static bool list_block(void *data, const struct hf_item *item)
{
    struct block b = block_decode(item);

    hf_buf_put(data, &b, sizeof b);
    return true;
}

static int add_block(struct hf_apply_ctx *cx, struct partition *p, struct segment *g, const struct block *old,
                     const struct hf_remains_blocks *blocks)
{
    struct hf_buf all = {0}, kept = {0};
    int err = blocks->read(blocks->data, &old->at, &all);

    if (err == 0)
        err = hf_block_matches(&old->at, hf_buf_slice(&all)) ? put_from(&kept, hf_buf_slice(&all), p->first)
                                                             : HF_E_CORRUPT;
    if (err == 0)
        err = kept.len != 0 ? blocks->write(blocks->data, hf_buf_slice(&kept)) : HF_E_CORRUPT;
    if (err == 0) {
        p->bytes += (int64_t)kept.len;
        segment_add_block(cx, p, g, &kept, old->first_ms, old->last_ms);
    }
    hf_buf_free(&all);
    hf_buf_free(&kept);
    return err;
}

static int replace_segment(struct hf_apply_ctx *cx, struct search *at, const struct hf_remains_blocks *blocks)
{
    struct partition *p = &at->partition;
    struct segment g = {.is_closed = at->segment.is_closed, .is_compacted = at->segment.is_compacted};
    struct hf_slice key = PART(p, PART_BLOCKS);
    int64_t until = at->segment.last + 1;
    uint64_t rank = part_rank(cx->store, key, at->from);
    struct hf_buf old = {0};
    int err = 0;

    hf_store_items_walk(cx->store, key, rank, part_rank(cx->store, key, until) - rank, false, list_block, &old);
    /* Otherwise a cluster that is restored from the export would delete the object of the original in the tier. */
    hf_segment_make_local(cx->store, cx->revision, at->segment.id);
    partition_cut_blocks(cx, p, at->from, until);
    for (size_t i = 0; i < old.len / sizeof(struct block) && err == 0; i++)
        err = add_block(cx, p, &g, (const struct block *)(const void *)old.data + i, blocks);
    if (g.id != 0)
        segment_put(cx, p, part_rank(cx->store, PART(p, PART_SEGMENTS), at->from), &g, true);
    partition_put(cx, p);
    hf_buf_free(&old);
    at->from = until;
    return err;
}

int hf_remains_replace_segments(struct hf_apply_ctx *cx, const struct hf_remains_blocks *blocks)
{
    struct search at = {0};
    int err = 0;

    while (err == 0 && find_segment(cx->store, &at))
        err = replace_segment(cx, &at, blocks);
    return err;
}
