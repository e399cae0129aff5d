/* kafka.c: see kafka.h. */
#include "sim/kafka.h"

#include "command/slot.h"

#define SLOT_BITS     14u
#define ABORTED_BYTES 16u

uint32_t hf_sim_partition_slot(const char *topic, uint32_t partition)
{
    uint32_t slot = hf_hash_slot(hf_slice_str(topic));

    for (unsigned bit = 0; bit < SLOT_BITS && topic[0] != '{'; bit++)
        slot += (partition >> bit & 1) << (SLOT_BITS - 1 - bit);
    return slot % HF_KEY_SLOTS;
}

uint32_t hf_sim_read_array(struct hf_reader *in)
{
    in->failed |= hf_read_u8(in) != HF_REPLY_ARRAY;
    return hf_read_u32(in);
}

int64_t hf_sim_read_int(struct hf_reader *in)
{
    in->failed |= hf_read_u8(in) != HF_REPLY_INT;
    return (int64_t)hf_read_u64(in);
}

struct hf_slice hf_sim_read_bulk(struct hf_reader *in)
{
    in->failed |= hf_read_u8(in) != HF_REPLY_BULK;
    return hf_read_slice(in);
}

bool hf_sim_parse_fetched(struct hf_slice reply, struct hf_sim_fetched *out)
{
    struct hf_reader in = hf_reader(reply);

    if (hf_sim_read_array(&in) != 1 || hf_sim_read_array(&in) != 6)
        return false;
    out->error = hf_sim_read_int(&in);
    out->first = hf_sim_read_int(&in);
    out->stable = hf_sim_read_int(&in);
    out->end = hf_sim_read_int(&in);
    out->aborted = hf_sim_read_bulk(&in);
    out->batches = hf_sim_read_bulk(&in);
    return !in.failed;
}

/* A transaction of its producer that began earlier is listed as aborted, and no marker has ended that. */
static bool is_aborted(const struct hf_sim_fetched *f, const struct hf_batch *batch)
{
    struct hf_slice rest = f->batches;
    struct hf_batch earlier;
    int64_t ended = -1;

    if (!(batch->attributes & HF_BATCH_TRANSACTIONAL))
        return false;
    while (hf_batch_next(&rest, &earlier) && earlier.base_offset < batch->base_offset)
        if (earlier.producer_id == batch->producer_id && hf_batch_marker(&earlier) == HF_MARKER_ABORT)
            ended = earlier.base_offset;
    for (size_t at = 0; at < f->aborted.len; at += ABORTED_BYTES) {
        int64_t producer = (int64_t)hf_load_u64(f->aborted.ptr + at);
        int64_t first = (int64_t)hf_load_u64(f->aborted.ptr + at + 8);

        if (producer == batch->producer_id && first > ended && first <= hf_batch_last_offset(batch))
            return true;
    }
    return false;
}

int64_t hf_sim_visit_fetched(const struct hf_sim_fetched *f, int64_t from,
                             void (*visit)(void *data, const struct hf_record *record), void *data)
{
    struct hf_slice rest = f->batches;
    struct hf_batch batch;

    while (hf_batch_next(&rest, &batch)) {
        struct hf_batch_reader reader;
        struct hf_record record;

        if (!(batch.attributes & HF_BATCH_CONTROL) && !is_aborted(f, &batch) &&
            hf_batch_open(&reader, &batch, NULL) == HF_BATCH_OK) {
            while (hf_batch_read(&reader, &record))
                if (record.offset >= from)
                    visit(data, &record);
        }
        from = hf_batch_last_offset(&batch) + 1;
    }
    return from;
}
