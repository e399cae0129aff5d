/* read.c: reading and validating the records of a batch. */
#include "batch/batch.h"
#include "batch/codec.h"
#include "batch/layout.h"

/* Reads a zigzag varint of at most `bits` bits. Clients differ in what they make of wider ones. */
static inline int64_t read_varint(struct hf_reader *r, unsigned bits)
{
    uint64_t value = 0;

    if (hf_reader_left(r) >= 2 && (r->p[0] & r->p[1]) < 0x80) { /* one or two bytes, as nearly all are */
        value = *r->p++;
        if (value >= 0x80)
            value = (value & 0x7f) | (uint64_t)*r->p++ << 7;
        return (int64_t)(value >> 1 ^ -(value & 1));
    }
    for (unsigned shift = 0; shift < bits && r->p != r->end; shift += 7) {
        uint64_t byte = *r->p++;

        if (shift + 7 > bits && byte >> (bits - shift) != 0)
            break;
        value |= (byte & 0x7f) << shift;
        if (byte < 0x80)
            return (int64_t)(value >> 1 ^ -(value & 1));
    }
    r->failed = true;
    return 0;
}

static inline struct hf_slice read_nullable(struct hf_reader *r)
{
    int64_t len = read_varint(r, 32);

    /* Any other negative length exceeds the input. */
    return len == -1 ? hf_slice(NULL, 0) : hf_read_bytes(r, (size_t)len);
}

static inline bool read_header(struct hf_reader *r, struct hf_record_header *header)
{
    header->key = read_nullable(r);
    header->value = read_nullable(r);
    return !r->failed && header->key.ptr != NULL;
}

static inline bool parse_record(struct hf_slice body, const struct hf_batch *batch, struct hf_record *record)
{
    struct hf_reader r = hf_reader(body);
    struct hf_record_header header;
    int64_t header_count;

    (void)hf_read_u8(&r); /* attributes, of which none is defined */
    record->timestamp = (int64_t)((uint64_t)batch->base_timestamp + (uint64_t)read_varint(&r, 64));
    if (batch->attributes & HF_BATCH_APPEND_TIME)
        record->timestamp = batch->max_timestamp;
    record->offset = (int64_t)((uint64_t)batch->base_offset + (uint64_t)read_varint(&r, 32));
    record->key = read_nullable(&r);
    record->value = read_nullable(&r);
    header_count = read_varint(&r, 32);
    record->header_count = (uint32_t)header_count;
    record->headers = hf_slice(r.p, hf_reader_left(&r));
    while (header_count > 0 && read_header(&r, &header))
        header_count--;
    return header_count == 0 && hf_reader_done(&r);
}

enum hf_batch_error hf_batch_open(struct hf_batch_reader *reader, const struct hf_batch *batch, struct hf_buf *scratch)
{
    struct hf_slice records =
        hf_slice(batch->bytes.ptr + HF_BATCH_HEADER_BYTES, batch->bytes.len - HF_BATCH_HEADER_BYTES);
    enum hf_batch_error error = HF_BATCH_OK;

    if (hf_batch_codec(batch) != HF_CODEC_NONE) {
        error = hf_codec_decompress(hf_batch_codec(batch), records, HF_BATCH_PLAIN_BYTES_MAX, scratch);
        records = hf_buf_slice(scratch);
    }
    *reader = (struct hf_batch_reader){*batch, records, batch->count, error != HF_BATCH_OK};
    return error;
}

bool hf_batch_read(struct hf_batch_reader *reader, struct hf_record *record)
{
    struct hf_reader r = hf_reader(reader->rest);
    struct hf_slice body;

    if (reader->failed || reader->left == 0) {
        reader->failed |= reader->rest.len != 0;
        return false;
    }
    body = read_nullable(&r);
    if (r.failed || body.len == 0 || !parse_record(body, &reader->batch, record)) {
        reader->failed = true;
        return false;
    }
    record->bytes = hf_slice(reader->rest.ptr, reader->rest.len - hf_reader_left(&r));
    reader->rest = hf_slice(r.p, hf_reader_left(&r));
    reader->left--;
    return true;
}

bool hf_record_next_header(struct hf_slice *rest, struct hf_record_header *header)
{
    struct hf_reader r = hf_reader(*rest);

    if (rest->len == 0 || !read_header(&r, header))
        return false;
    *rest = hf_slice(r.p, hf_reader_left(&r));
    return true;
}

enum hf_marker_kind hf_batch_marker(const struct hf_batch *batch)
{
    struct hf_batch_reader reader;
    struct hf_record record;
    struct hf_buf unused = {0};

    if (!(batch->attributes & HF_BATCH_CONTROL) || hf_batch_codec(batch) != HF_CODEC_NONE)
        return HF_MARKER_NONE;
    (void)hf_batch_open(&reader, batch, &unused);
    if (!hf_batch_read(&reader, &record) || record.key.len < 4 || load_be16(record.key.ptr + 2) > 1)
        return HF_MARKER_NONE;
    return load_be16(record.key.ptr + 2) == 1 ? HF_MARKER_COMMIT : HF_MARKER_ABORT;
}

static const char *header_problem(const struct hf_batch *batch)
{
    if (batch->attributes & HF_BATCH_CONTROL)
        return "a producer cannot send a control batch";
    if (batch->attributes & (HF_BATCH_APPEND_TIME | HF_BATCH_DELETE_HORIZON))
        return "a producer cannot set the append time or the delete horizon of a batch";
    if (batch->count - 1 != batch->last_offset_delta)
        return "the number of records does not match the last offset delta";
    if (batch->producer_id < -1)
        return "the producer id is negative";
    if (batch->producer_id >= 0 && (batch->producer_epoch < 0 || batch->base_sequence < 0))
        return "a batch with a producer id needs an epoch and a sequence number";
    if (batch->producer_id < 0 && (batch->attributes & HF_BATCH_TRANSACTIONAL))
        return "a transactional batch needs a producer id";
    return NULL;
}

static const char *records_problem(struct hf_batch_reader *reader, struct hf_batch_check *check)
{
    struct hf_record record;

    check->plain_bytes = reader->rest.len;
    check->max_timestamp = INT64_MIN;
    for (uint64_t offset = (uint64_t)check->batch.base_offset; hf_batch_read(reader, &record); offset++) {
        if ((uint64_t)record.offset != offset)
            return "the offsets of the records are not consecutive";
        if (record.timestamp > check->max_timestamp)
            check->max_timestamp = record.timestamp;
        check->has_keyless |= record.key.ptr == NULL;
    }
    return reader->failed ? "a record is malformed, or the number of records is wrong" : NULL;
}

static enum hf_batch_error refuse(struct hf_batch_check *check, enum hf_batch_error error, const char *problem)
{
    check->problem = problem;
    return error;
}

enum hf_batch_error hf_batch_check(struct hf_slice bytes, struct hf_buf *scratch, struct hf_batch_check *check)
{
    struct hf_batch_reader reader;
    enum hf_batch_error error;

    *check = (struct hf_batch_check){0};
    error = hf_batch_parse(bytes, &check->batch);
    if (error == HF_BATCH_OLD_FORMAT)
        return refuse(check, error, "only record format 2 (Kafka 0.11 and later) is supported");
    if (error != HF_BATCH_OK)
        return refuse(check, error, "the batch is truncated, or its header is malformed");
    if (check->batch.bytes.len != bytes.len)
        return refuse(check, HF_BATCH_INVALID, "a request must contain exactly one batch for each partition");
    if (load_be32(bytes.ptr + AT_CRC) != hf_batch_checksum(bytes.ptr))
        return refuse(check, HF_BATCH_CORRUPT, "the checksum of the batch is wrong");
    check->problem = header_problem(&check->batch);
    if (check->problem != NULL)
        return HF_BATCH_INVALID;
    error = hf_batch_open(&reader, &check->batch, scratch);
    if (error == HF_BATCH_TOO_LARGE)
        return refuse(check, error, "the batch exceeds 128 MiB after decompression");
    if (error == HF_BATCH_UNKNOWN_CODEC)
        return refuse(check, error, "the compression codec is unknown");
    if (error != HF_BATCH_OK)
        return refuse(check, error, "the batch cannot be decompressed");
    check->problem = records_problem(&reader, check);
    return check->problem != NULL ? HF_BATCH_INVALID : HF_BATCH_OK;
}
