/* batch.c: the header of a batch. */
#include "batch/batch.h"

#include "base/util.h"
#include "batch/layout.h"

enum hf_batch_error hf_batch_parse(struct hf_slice bytes, struct hf_batch *batch)
{
    const uint8_t *p = bytes.ptr;
    uint32_t length;

    if (bytes.len <= AT_MAGIC)
        return HF_BATCH_CORRUPT;
    if (p[AT_MAGIC] != MAGIC)
        return p[AT_MAGIC] < MAGIC ? HF_BATCH_OLD_FORMAT : HF_BATCH_CORRUPT;
    length = load_be32(p + AT_LENGTH);
    if (length < HF_BATCH_HEADER_BYTES - AT_LEADER_EPOCH || length > bytes.len - AT_LEADER_EPOCH)
        return HF_BATCH_CORRUPT;
    *batch = (struct hf_batch){
        .bytes = hf_slice(p, AT_LEADER_EPOCH + (size_t)length),
        .base_offset = (int64_t)load_be64(p + AT_BASE_OFFSET),
        .base_timestamp = (int64_t)load_be64(p + AT_BASE_TIMESTAMP),
        .max_timestamp = (int64_t)load_be64(p + AT_MAX_TIMESTAMP),
        .producer_id = (int64_t)load_be64(p + AT_PRODUCER_ID),
        .last_offset_delta = (int32_t)load_be32(p + AT_LAST_OFFSET_DELTA),
        .base_sequence = (int32_t)load_be32(p + AT_BASE_SEQUENCE),
        .count = (int32_t)load_be32(p + AT_COUNT),
        .producer_epoch = (int16_t)load_be16(p + AT_PRODUCER_EPOCH),
        .attributes = load_be16(p + AT_ATTRIBUTES),
    };
    return batch->count < 0 || batch->last_offset_delta < 0 ? HF_BATCH_INVALID : HF_BATCH_OK;
}

bool hf_batch_next(struct hf_slice *rest, struct hf_batch *batch)
{
    if (hf_batch_parse(*rest, batch) != HF_BATCH_OK)
        return false;
    *rest = hf_slice(rest->ptr + batch->bytes.len, rest->len - batch->bytes.len);
    return true;
}

uint32_t hf_batch_checksum(const uint8_t *bytes)
{
    return hf_crc32c(0, bytes + AT_ATTRIBUTES, load_be32(bytes + AT_LENGTH) - (AT_ATTRIBUTES - AT_LEADER_EPOCH));
}

void hf_batch_set_base_offset(uint8_t *bytes, int64_t offset)
{
    store_be64(bytes + AT_BASE_OFFSET, (uint64_t)offset);
    store_be32(bytes + AT_LEADER_EPOCH, UINT32_MAX);
}

void hf_batch_set_max_timestamp(uint8_t *bytes, int64_t timestamp)
{
    store_be64(bytes + AT_MAX_TIMESTAMP, (uint64_t)timestamp);
    store_be32(bytes + AT_CRC, hf_batch_checksum(bytes));
}

void hf_batch_set_append_time(uint8_t *bytes, int64_t timestamp)
{
    store_be16(bytes + AT_ATTRIBUTES, (uint16_t)(load_be16(bytes + AT_ATTRIBUTES) | HF_BATCH_APPEND_TIME));
    hf_batch_set_max_timestamp(bytes, timestamp);
}
