/* file_write.c: see file_write.h. */
#include "rdb/internal.h"

#include "base/assert.h"

enum { MARK_AUX = 250, MARK_SIZES = 251, MARK_EXPIRY_MS = 252, MARK_DATABASE = 254, MARK_END = 255 };
#define VALKEY_HASH_EXPIRY 22u
#define VALKEY_NO_EXPIRY   UINT64_MAX

static const struct {
    const char *magic;
    uint8_t stream_type;
} formats[] = {
    [HF_RDB_REDIS_7_0] = {"REDIS0010", TYPE_STREAM_2}, [HF_RDB_REDIS_7_2] = {"REDIS0011", TYPE_STREAM_3},
    [HF_RDB_VALKEY_9] = {"VALKEY080", TYPE_STREAM_3},  [HF_RDB_REDIS_7_4] = {"REDIS0012", TYPE_STREAM_3},
    [HF_RDB_REDIS_8_6] = {"REDIS0013", TYPE_STREAM_4}, [HF_RDB_REDIS_8_8] = {"REDIS0014", TYPE_STREAM_5},
};

void hf_rdb_put_file_head(struct hf_buf *out, enum hf_rdb_format format)
{
    hf_buf_put(out, formats[format].magic, strlen(formats[format].magic));
}

void hf_rdb_put_aux(struct hf_buf *out, const char *name, struct hf_slice value)
{
    hf_buf_put_u8(out, MARK_AUX);
    hf_rdb_put_text(out, hf_slice_str(name));
    hf_rdb_put_text(out, value);
}

void hf_rdb_put_database(struct hf_buf *out, unsigned database, uint64_t keys, uint64_t expiring)
{
    hf_buf_put_u8(out, MARK_DATABASE);
    hf_rdb_put_length(out, database);
    hf_buf_put_u8(out, MARK_SIZES);
    hf_rdb_put_length(out, keys);
    hf_rdb_put_length(out, expiring);
}

void hf_rdb_put_file_end(struct hf_buf *out, uint64_t crc)
{
    hf_buf_put_u8(out, MARK_END);
    hf_buf_put_u64(out, hf_rdb_crc64(crc, out->data, out->len));
}

void hf_rdb_put_key(struct hf_buf *out, enum hf_rdb_format format, const struct hf_rdb_record *record,
                    int64_t earliest_ms)
{
    HF_ASSERT(earliest_ms == 0 || format >= HF_RDB_VALKEY_9);
    if (record->expires_at_ms != 0) {
        hf_buf_put_u8(out, MARK_EXPIRY_MS);
        hf_buf_put_u64(out, (uint64_t)record->expires_at_ms);
    }
    if (record->kind == HF_RDB_STREAM)
        hf_buf_put_u8(out, formats[format].stream_type);
    else if (earliest_ms != 0)
        hf_buf_put_u8(out, format == HF_RDB_VALKEY_9 ? VALKEY_HASH_EXPIRY : TYPE_HASH_EXPIRY);
    else
        hf_buf_put_u8(out, hf_rdb_oldest_type(record->kind));
    hf_rdb_put_text(out, record->key);
    if (earliest_ms != 0 && format != HF_RDB_VALKEY_9)
        hf_buf_put_u64(out, (uint64_t)earliest_ms);
}

void hf_rdb_put_file_item(struct hf_buf *out, enum hf_rdb_format format, enum hf_rdb_kind kind,
                          const struct hf_rdb_item *item, int64_t earliest_ms)
{
    hf_rdb_put_item(out, kind, item, format == HF_RDB_VALKEY_9 ? 0 : earliest_ms);
    if (earliest_ms != 0 && format == HF_RDB_VALKEY_9)
        hf_buf_put_u64(out, item->expires_at_ms != 0 ? (uint64_t)item->expires_at_ms : VALKEY_NO_EXPIRY);
}
