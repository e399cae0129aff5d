/* write.c: building batches. */
#include "batch/batch.h"
#include "batch/codec.h"
#include "batch/layout.h"

#define VARINT_BYTES_MAX 10u

static uint64_t zigzag(int64_t value)
{
    return (uint64_t)value << 1 ^ -((uint64_t)value >> 63);
}

static size_t varint_bytes(int64_t value)
{
    return (size_t)(70 - __builtin_clzll(zigzag(value) | 1)) / 7;
}

static void put_varint(struct hf_buf *out, int64_t value)
{
    uint8_t *p = hf_buf_reserve(out, VARINT_BYTES_MAX);
    uint64_t rest = zigzag(value);

    for (; rest >= 0x80; rest >>= 7)
        *p++ = (uint8_t)(rest | 0x80);
    *p++ = (uint8_t)rest;
    out->len = (size_t)(p - out->data);
}

static size_t nullable_bytes(struct hf_slice s)
{
    return varint_bytes((int64_t)s.len) + s.len;
}

static void put_nullable(struct hf_buf *out, struct hf_slice s)
{
    put_varint(out, s.ptr == NULL ? -1 : (int64_t)s.len);
    if (s.ptr != NULL)
        hf_buf_put(out, s.ptr, s.len);
}

void hf_batch_begin_like(struct hf_batch_writer *writer, struct hf_buf *out, const struct hf_batch *original)
{
    *writer = (struct hf_batch_writer){out, out->len, *original};
    writer->header.count = 0;
    hf_buf_reserve(out, HF_BATCH_HEADER_BYTES);
    out->len += HF_BATCH_HEADER_BYTES;
}

void hf_batch_begin(struct hf_batch_writer *writer, struct hf_buf *out)
{
    const struct hf_batch empty = {
        .base_timestamp = -1, .max_timestamp = -1, .producer_id = -1, .producer_epoch = -1, .base_sequence = -1};

    hf_batch_begin_like(writer, out, &empty);
}

void hf_batch_add(struct hf_batch_writer *writer, int64_t timestamp, struct hf_slice key, struct hf_slice value,
                  const struct hf_record_header *headers, size_t header_count)
{
    struct hf_batch *batch = &writer->header;
    struct hf_buf *out = writer->out;
    int64_t time_delta;
    size_t len;

    if (batch->count == 0)
        batch->base_timestamp = timestamp;
    if (batch->count == 0 || timestamp > batch->max_timestamp)
        batch->max_timestamp = timestamp;
    batch->last_offset_delta = batch->count++ == 0 ? 0 : batch->last_offset_delta + 1;
    time_delta = (int64_t)((uint64_t)timestamp - (uint64_t)batch->base_timestamp);
    len = 1 + varint_bytes(time_delta) + varint_bytes(batch->last_offset_delta) + nullable_bytes(key) +
          nullable_bytes(value) + varint_bytes((int64_t)header_count);
    for (size_t i = 0; i < header_count; i++)
        len += nullable_bytes(headers[i].key) + nullable_bytes(headers[i].value);

    put_varint(out, (int64_t)len);
    hf_buf_put_u8(out, 0);
    put_varint(out, time_delta);
    put_varint(out, batch->last_offset_delta);
    put_nullable(out, key);
    put_nullable(out, value);
    put_varint(out, (int64_t)header_count);
    for (size_t i = 0; i < header_count; i++) {
        put_nullable(out, headers[i].key);
        put_nullable(out, headers[i].value);
    }
}

void hf_batch_keep(struct hf_batch_writer *writer, const struct hf_record *record)
{
    struct hf_batch *batch = &writer->header;

    if (batch->count++ == 0 || record->timestamp > batch->max_timestamp)
        batch->max_timestamp = record->timestamp;
    hf_buf_put(writer->out, record->bytes.ptr, record->bytes.len);
}

static void compress_records(struct hf_batch_writer *writer)
{
    size_t start = writer->start + HF_BATCH_HEADER_BYTES;
    struct hf_buf *out = writer->out, compressed = {0};

    hf_codec_compress(hf_batch_codec(&writer->header), hf_slice(out->data + start, out->len - start), &compressed);
    out->len = start;
    hf_buf_put(out, compressed.data, compressed.len);
    hf_buf_free(&compressed);
}

struct hf_slice hf_batch_finish(struct hf_batch_writer *writer)
{
    struct hf_batch *batch = &writer->header;
    uint8_t *p;

    if (batch->count == 0)
        batch->attributes &= (uint16_t)~HF_BATCH_CODEC_MASK;
    if (hf_batch_codec(batch) != HF_CODEC_NONE)
        compress_records(writer);
    p = writer->out->data + writer->start;
    batch->bytes = hf_slice(p, writer->out->len - writer->start);
    hf_batch_set_base_offset(p, batch->base_offset);
    store_be32(p + AT_LENGTH, (uint32_t)(batch->bytes.len - AT_LEADER_EPOCH));
    p[AT_MAGIC] = MAGIC;
    store_be16(p + AT_ATTRIBUTES, batch->attributes);
    store_be32(p + AT_LAST_OFFSET_DELTA, (uint32_t)batch->last_offset_delta);
    store_be64(p + AT_BASE_TIMESTAMP, (uint64_t)batch->base_timestamp);
    store_be64(p + AT_PRODUCER_ID, (uint64_t)batch->producer_id);
    store_be16(p + AT_PRODUCER_EPOCH, (uint16_t)batch->producer_epoch);
    store_be32(p + AT_BASE_SEQUENCE, (uint32_t)batch->base_sequence);
    store_be32(p + AT_COUNT, (uint32_t)batch->count);
    hf_batch_set_max_timestamp(p, batch->max_timestamp);
    return batch->bytes;
}

void hf_batch_put_marker(struct hf_buf *out, int64_t producer_id, int16_t producer_epoch, bool commit,
                         int64_t timestamp)
{
    const uint8_t key[4] = {0, 0, 0, commit}; /* i16 version, i16 type */
    const uint8_t value[6] = {0};             /* i16 version, i32 coordinator epoch */
    struct hf_batch_writer writer;

    hf_batch_begin(&writer, out);
    writer.header.attributes = HF_BATCH_TRANSACTIONAL | HF_BATCH_CONTROL;
    writer.header.producer_id = producer_id;
    writer.header.producer_epoch = producer_epoch;
    hf_batch_add(&writer, timestamp, hf_slice(key, sizeof key), hf_slice(value, sizeof value), NULL, 0);
    hf_batch_finish(&writer);
}
