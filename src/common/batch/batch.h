/* batch.h: record batches in Kafka's format 2, which is also how topics store their records. Integers are big-endian.
 *
 *    0 i64 base offset        17 u32 CRC-32C from 21 on   35 i64 max timestamp    57 i32 record count
 *    8 i32 length from 12 on  21 i16 attributes           43 i64 producer id      61 records, compressed as one
 *   12 i32 leader epoch       23 i32 last offset delta    51 i16 producer epoch
 *   16 i8  magic = 2          27 i64 base timestamp       53 i32 base sequence
 *
 * Thread-safe; no hidden state. Everything that involves no codec is deterministic and may be used while applying. */
#ifndef HF_BATCH_BATCH_H
#define HF_BATCH_BATCH_H

#include "base/buf.h"

#define HF_BATCH_HEADER_BYTES 61u
/* The size of a batch's records after decompression. */
#define HF_BATCH_PLAIN_BYTES_MAX (128u << 20)

enum hf_codec {
    HF_CODEC_NONE = 0,
    HF_CODEC_GZIP = 1,
    HF_CODEC_SNAPPY = 2,
    HF_CODEC_LZ4 = 3,
    HF_CODEC_ZSTD = 4,
};

/* Bits of `attributes`. */
#define HF_BATCH_CODEC_MASK     0x07u
#define HF_BATCH_APPEND_TIME    0x08u /* every record's timestamp is max_timestamp */
#define HF_BATCH_TRANSACTIONAL  0x10u
#define HF_BATCH_CONTROL        0x20u
#define HF_BATCH_DELETE_HORIZON 0x40u /* base_timestamp is the time after which tombstones may be removed */

/* The numbers are Kafka's error codes (topic/errors.h). */
enum hf_batch_error {
    HF_BATCH_OK = 0,
    HF_BATCH_CORRUPT = 2,     /* truncated, or the checksum is wrong; clients retry */
    HF_BATCH_TOO_LARGE = 10,  /* after decompression */
    HF_BATCH_OLD_FORMAT = 43, /* magic 0 or 1 */
    HF_BATCH_UNKNOWN_CODEC = 76,
    HF_BATCH_INVALID = 87, /* the checksum is right, but the contents are not */
};

/* The header of a batch. */
struct hf_batch {
    struct hf_slice bytes; /* the whole batch, borrowed */
    int64_t base_offset;
    int64_t base_timestamp, max_timestamp;
    int64_t producer_id; /* -1 = none */
    int32_t last_offset_delta;
    int32_t base_sequence;
    int32_t count; /* after compaction less than last_offset_delta + 1, and possibly 0 */
    int16_t producer_epoch;
    uint16_t attributes;
};

/* Parses the header of the first batch in `bytes`, in constant time. Checks only the magic, and that the batch is
 * complete and its counts are not negative. */
enum hf_batch_error hf_batch_parse(struct hf_slice bytes, struct hf_batch *batch);
/* Parses the first batch of `rest` and advances past it. Returns false at the end, and at bytes that are not a batch,
 * in which case `rest` is not empty. */
bool hf_batch_next(struct hf_slice *rest, struct hf_batch *batch);

static inline enum hf_codec hf_batch_codec(const struct hf_batch *batch)
{
    return (enum hf_codec)(batch->attributes & HF_BATCH_CODEC_MASK);
}

static inline int64_t hf_batch_last_offset(const struct hf_batch *batch)
{
    return (int64_t)((uint64_t)batch->base_offset + (uint64_t)batch->last_offset_delta);
}

/* The sequence number `n` records after `sequence`. Sequence numbers wrap at 2^31. */
static inline int32_t hf_batch_sequence_after(int32_t sequence, int32_t n)
{
    return (int32_t)(((uint32_t)sequence + (uint32_t)n) & INT32_MAX);
}

/* These change a parsed batch in place. */
/* Also sets the leader epoch to -1. The checksum covers neither, so only the first 16 bytes are needed. */
void hf_batch_set_base_offset(uint8_t *bytes, int64_t offset);
/* Both compute the checksum again. */
void hf_batch_set_max_timestamp(uint8_t *bytes, int64_t timestamp);
void hf_batch_set_append_time(uint8_t *bytes, int64_t timestamp);

/* ---- Validation ---- */

struct hf_batch_check {
    struct hf_batch batch;
    int64_t max_timestamp; /* of the records. If batch.max_timestamp differs, call hf_batch_set_max_timestamp */
    bool has_keyless;      /* a record has a null key, which a compacted topic refuses */
    size_t plain_bytes;    /* of the records after decompression */
    const char *problem;   /* a static sentence for the client if the result is not HF_BATCH_OK */
};

/* Checks that `bytes` are exactly one batch that a producer may send: the checksum, the header, and every record.
 * Decompresses into `scratch`, which the caller may reuse and must free; a batch without a codec does not touch it. */
enum hf_batch_error hf_batch_check(struct hf_slice bytes, struct hf_buf *scratch, struct hf_batch_check *check);

/* ---- Reading records ---- */

/* In keys and values, also those of headers, ptr == NULL means null, and an empty string has another ptr. */
struct hf_record {
    int64_t offset, timestamp;
    struct hf_slice key, value;
    uint32_t header_count;
    struct hf_slice headers; /* encoded; for hf_record_next_header */
    struct hf_slice bytes;   /* the whole encoded record */
};

struct hf_record_header {
    struct hf_slice key, value;
};

struct hf_batch_reader {
    struct hf_batch batch;
    struct hf_slice rest;
    int32_t left;
    bool failed; /* hf_batch_read stopped at a malformed record, or bytes follow the last one */
};

/* Begins to read the records of a batch. Does not verify the checksum. A compressed batch is decompressed into
 * `scratch`, whose contents are replaced; records then point into it. `scratch` may be NULL if there is no codec. */
enum hf_batch_error hf_batch_open(struct hf_batch_reader *reader, const struct hf_batch *batch, struct hf_buf *scratch);
/* Returns false after the last record, and if `failed` is set. */
bool hf_batch_read(struct hf_batch_reader *reader, struct hf_record *record);
/* Takes the next header from `rest`, which begins as a record's `headers`. Returns false at the end. */
bool hf_record_next_header(struct hf_slice *rest, struct hf_record_header *header);

/* ---- Building ---- */

/* Appends one batch to a buffer, which may already contain other bytes. */
struct hf_batch_writer {
    struct hf_buf *out;
    size_t start;           /* of the batch in `out` */
    struct hf_batch header; /* producer, sequence and attributes may be set at any time before hf_batch_finish */
};

/* Begins a batch with base offset 0 and without a producer. */
void hf_batch_begin(struct hf_batch_writer *writer, struct hf_buf *out);
/* The keys of headers must not be null. Raising header.last_offset_delta between two records leaves a gap. */
void hf_batch_add(struct hf_batch_writer *writer, int64_t timestamp, struct hf_slice key, struct hf_slice value,
                  const struct hf_record_header *headers, size_t header_count);
/* For compaction: begins a batch with the offsets, timestamps, producer and attributes of `original`, but no records.
 * hf_batch_keep then adds records that were read from `original`, in their order. */
void hf_batch_begin_like(struct hf_batch_writer *writer, struct hf_buf *out, const struct hf_batch *original);
void hf_batch_keep(struct hf_batch_writer *writer, const struct hf_record *record);
/* Compresses the records if header.attributes names a codec and there are any, and writes the header. Returns the
 * batch, which is valid until `out` changes. */
struct hf_slice hf_batch_finish(struct hf_batch_writer *writer);

/* Appends the control batch that ends a transaction in a partition, with base offset 0. */
void hf_batch_put_marker(struct hf_buf *out, int64_t producer_id, int16_t producer_epoch, bool commit,
                         int64_t timestamp);
enum hf_marker_kind { HF_MARKER_NONE, HF_MARKER_ABORT, HF_MARKER_COMMIT };
/* HF_MARKER_NONE for any other batch, and for a marker whose record was removed by compaction. */
enum hf_marker_kind hf_batch_marker(const struct hf_batch *batch);

/* ---- Partitioning ---- */

uint32_t hf_murmur2(struct hf_slice key);

/* The partition that Kafka's Java client chooses for a key. */
static inline uint32_t hf_partition_of_key(struct hf_slice key, uint32_t partitions)
{
    return (hf_murmur2(key) & INT32_MAX) % partitions;
}

#endif
