/* restore.c: copies a partition with its offsets, for `holdfast import`: the functions that read the original, and
 * HF.TOPIC RESTORE. The copy has gaps in place of markers and aborted batches, as after compaction. */
#include "topic/handlers.h"

#include "topic/fence.h"
#include "topic/realm.h"

#include <inttypes.h>

#define AT_CRC     17u
#define AT_CHECKED 21u

/* ---- the original -------------------------------------------------------------------------------- */

bool hf_partition_piece(struct hf_store *s, uint64_t topic, uint32_t partition, int64_t offset, struct hf_piece *out,
                        int64_t *last)
{
    struct partition p = {.topic = topic, .index = partition};
    struct hf_slice tail = PART(&p, PART_TAIL);
    struct hf_item item;
    struct block b;

    if (block_at(s, &p, part_rank(s, PART(&p, PART_BLOCKS), offset), &b)) {
        *out = (struct hf_piece){.block = b.at};
        *last = b.last;
        return true;
    }
    if (!hf_store_item_at(s, tail, part_rank(s, tail, offset), &item))
        return false;
    *out = (struct hf_piece){.batches = tail_decode(&item).batch.bytes};
    *last = (int64_t)item_place(&item);
    return true;
}

struct search {
    const struct hf_batch *batch;
    bool is_found;
};

static bool find_open(void *data, const struct hf_item *item)
{
    struct search *s = data;

    if ((int64_t)item_place(item) > s->batch->base_offset)
        return false;
    s->is_found = (int64_t)hf_load_u64(item->name.ptr) == s->batch->producer_id;
    return !s->is_found;
}

bool hf_partition_has_committed(struct hf_store *s, uint64_t topic, uint32_t partition, const struct hf_batch *batch)
{
    struct search search = {.batch = batch};
    struct hf_buf aborted = {0};
    struct partition p;

    if (batch_records(batch) == 0 || !(batch->attributes & HF_BATCH_TRANSACTIONAL))
        return batch_records(batch) != 0;
    if (!partition_get(s, topic, partition, &p))
        return false;
    hf_store_items_walk(s, PART(&p, PART_OPEN), 0, UINT64_MAX, false, find_open, &search);
    transaction_list_aborted(s, &p, batch->base_offset, batch->base_offset + 1, &aborted);
    for (size_t at = 0; at < aborted.len && !search.is_found; at += 16)
        search.is_found = (int64_t)hf_load_u64(aborted.data + at) == batch->producer_id;
    hf_buf_free(&aborted);
    return !search.is_found;
}

/* ---- HF.TOPIC RESTORE topic partition offset [batches [GAP]] ------------------------------------- */

/* Whether apply can rely on the headers. Only the first batch may begin before `offset`. */
static bool are_in_order(struct hf_slice batches, int64_t offset)
{
    struct hf_batch batch;
    int64_t base_min = 0;

    while (hf_batch_next(&batches, &batch)) {
        if (batch.base_offset < base_min || batch.base_offset > TOPIC_OFFSET_MAX || batch.last_offset_delta < 0 ||
            batch.count - 1 > batch.last_offset_delta || hf_batch_last_offset(&batch) < offset ||
            batch.producer_id != -1 || (batch.attributes & (HF_BATCH_TRANSACTIONAL | HF_BATCH_CONTROL)))
            return false;
        base_min = hf_batch_last_offset(&batch) + 1;
    }
    return batches.len == 0 && offset >= 0 && offset <= TOPIC_OFFSET_MAX;
}

/* The loop thread must not decompress, so only the checksum protects compressed records. */
static bool is_intact(const struct hf_batch *batch)
{
    const uint8_t *bytes = batch->bytes.ptr;
    int64_t next = batch->base_offset;
    struct hf_batch_reader reader;
    struct hf_record record;

    if (hf_crc32c(0, bytes + AT_CHECKED, batch->bytes.len - AT_CHECKED) !=
        __builtin_bswap32(hf_load_u32(bytes + AT_CRC)))
        return false;
    if (hf_batch_codec(batch) != HF_CODEC_NONE)
        return hf_batch_codec(batch) <= HF_CODEC_ZSTD;
    if (hf_batch_open(&reader, batch, NULL) != HF_BATCH_OK)
        return false;
    for (; hf_batch_read(&reader, &record); next = record.offset + 1)
        if (record.offset < next || record.offset > hf_batch_last_offset(batch))
            return false;
    return !reader.failed;
}

TOPIC_PLAN(topic_plan_restore)
{
    struct hf_slice batches = args->n > 5 ? args->at[5] : hf_slice(NULL, 0);
    struct hf_batch batch;
    int64_t index, offset;

    if (args->n > 7 || (args->n == 7 && !hf_arg_is(args, 6, "GAP")))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (!hf_arg_int64(args, 3, &index) || !hf_arg_int64(args, 4, &offset) || offset < 0 || offset > TOPIC_OFFSET_MAX)
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    if (batches.len > HF_TOPIC_BATCH_BYTES_MAX)
        return hf_plan_refuse(plan, "ERR the batches are larger than 64 MiB");
    if (!are_in_order(batches, offset))
        return hf_plan_refuse(plan, "ERR expected record batches without a producer, in the order of their offsets");
    for (struct hf_slice rest = batches; hf_batch_next(&rest, &batch);)
        if (!is_intact(&batch))
            return hf_plan_refuse(plan, "ERR a record batch is damaged");
    hf_plan_put_bytes(plan, args->at[2]);
    hf_plan_put_int64(plan, index);
    hf_plan_put_int64(plan, offset);
    hf_plan_put_bytes(plan, batches);
    if (args->n == 7) {
        hf_plan_needs(plan, HF_LEVEL_GAPS);
        hf_buf_put_u8(&plan->payload, 1);
    }
    return 0;
}

static void restore(struct hf_apply_ctx *cx, const struct topic *t, struct partition *p, int64_t offset,
                    struct hf_slice batches, bool follows_gap, struct hf_reply *out)
{
    bool is_empty = p->first == p->end && p->bytes == 0 && p->first_open < 0;
    struct hf_batch batch;

    if (hf_batch_parse(batches, &batch) == HF_BATCH_OK ? offset != p->end || (batch.base_offset < offset && !is_empty)
                                                       : offset < p->end || !is_empty) {
        hf_reply_errorf(out,
                        "FENCED nothing was restored: the partition begins at offset %" PRId64 " and ends at %" PRId64,
                        p->first, p->end);
        return;
    }
    if (batches.len == 0)
        p->first = p->end = offset;
    for (; hf_batch_next(&batches, &batch); follows_gap = false) {
        int64_t end = p->end;

        p->end = batch.base_offset;
        if (follows_gap && p->end > end) {
            p->floor = p->floor > p->end ? p->floor : p->end; /* for fence_list_gaps */
            fence_add_gap(cx, p, end);
        } else if (p->end - end >= HF_OFFSET_STEP / 2 && hf_store_level(cx->store) >= HF_LEVEL_RESTORES) {
            fence_add_gap(cx, p, end); /* only a restore leaves a gap of this size in the original */
        }
        (void)tail_append(cx, t, p, batch.bytes, -1);
    }
    partition_put(cx, p);
    partition_report(cx, t, p->index);
    hf_reply_int(out, p->end);
}

TOPIC_APPLY(topic_apply_restore)
{
    struct hf_slice name = hf_read_slice(in);
    int64_t index = hf_payload_int64(in), offset = hf_payload_int64(in);
    struct hf_slice batches = hf_read_slice(in);
    bool follows_gap = has_more(in) && hf_read_u8(in) != 0;
    struct problem problem;
    struct partition p;
    struct topic t;
    unsigned before;

    if (!are_in_order(batches, offset))
        in->failed = true;
    if (!hf_reader_done(in))
        return;
    before = hf_broker_enter_to_write(cx);
    if (batches.len != 0 && hf_broker_realm_is_full(cx->store))
        hf_reply_error(out, "NOSPACE " HF_TENANT_FULL);
    else if (topic_require(cx->store, name, &t, &problem) && partition_require(cx->store, &t, index, &p, &problem) &&
             !hold_refuses(cx->store, &t, &p, &problem))
        restore(cx, &t, &p, offset, batches, follows_gap, out);
    else
        topic_reply_problem(out, &problem);
    hf_store_select(cx->store, before);
}
