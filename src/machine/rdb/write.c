/* write.c: writes values in the oldest encodings, and DUMP payloads. See rdb.h. */
#include "rdb/internal.h"

#include "base/assert.h"

/* What payloads say that they need: Redis refuses those of a version above its own. */
static uint16_t version_of(uint8_t type)
{
    if (type <= TYPE_ZSET)
        return 8; /* Redis 4.0 */
    if (type == TYPE_STREAM_2)
        return 10; /* 7.0 */
    if (type == TYPE_HASH_VALKEY)
        return HF_RDB_VALKEY_MIN;
    if (type <= TYPE_HASH_EXPIRY_LISTPACK)
        return 12; /* 7.4 */
    if (type == TYPE_STREAM_4)
        return 13; /* 8.6 */
    return type == TYPE_STREAM_5 ? 14 : HF_RDB_VERSION_MAX;
}

uint8_t hf_rdb_oldest_type(enum hf_rdb_kind kind)
{
    static const uint8_t types[] = {[HF_RDB_STRING] = TYPE_STRING,
                                    [HF_RDB_LIST] = TYPE_LIST,
                                    [HF_RDB_SET] = TYPE_SET,
                                    [HF_RDB_HASH] = TYPE_HASH,
                                    [HF_RDB_ZSET] = TYPE_ZSET};

    HF_ASSERT(kind < HF_RDB_STREAM);
    return types[kind];
}

void hf_rdb_put_begin(struct hf_buf *out, enum hf_rdb_kind kind, uint64_t items, int64_t earliest_ms)
{
    hf_buf_put_u8(out, earliest_ms != 0 ? TYPE_HASH_EXPIRY : hf_rdb_oldest_type(kind));
    if (earliest_ms != 0)
        hf_buf_put_u64(out, (uint64_t)earliest_ms);
    if (kind != HF_RDB_STRING)
        hf_rdb_put_length(out, items);
}

void hf_rdb_put_item(struct hf_buf *out, enum hf_rdb_kind kind, const struct hf_rdb_item *item, int64_t earliest_ms)
{
    uint64_t bits;

    if (earliest_ms != 0)
        hf_rdb_put_length(out, item->expires_at_ms != 0 ? (uint64_t)(item->expires_at_ms - earliest_ms) + 1 : 0);
    if (kind >= HF_RDB_SET)
        hf_rdb_put_text(out, item->name);
    if (kind == HF_RDB_ZSET) {
        memcpy(&bits, &item->score, sizeof bits);
        hf_buf_put_u64(out, bits);
    } else if (kind != HF_RDB_SET) {
        hf_rdb_put_text(out, item->value);
    }
}

void hf_rdb_seal(struct hf_buf *out, size_t start)
{
    hf_buf_put_u16(out, version_of(out->data[start]));
    hf_buf_put_u64(out, hf_rdb_crc64(0, out->data + start, out->len - start));
}

bool hf_rdb_is_of_valkey(struct hf_slice payload)
{
    uint16_t version = hf_load_u16(payload.ptr + payload.len - HF_RDB_SEAL_BYTES);

    return version >= HF_RDB_VALKEY_MIN && version <= HF_RDB_VALKEY_MAX;
}

bool hf_rdb_unseal(struct hf_slice payload, struct hf_slice *value)
{
    const uint8_t *seal;

    if (payload.len < HF_RDB_SEAL_BYTES)
        return false;
    *value = hf_slice(payload.ptr, payload.len - HF_RDB_SEAL_BYTES);
    seal = payload.ptr + value->len;
    return (hf_load_u16(seal) <= HF_RDB_VERSION_MAX || hf_rdb_is_of_valkey(payload)) &&
           hf_load_u64(seal + 2) == hf_rdb_crc64(0, payload.ptr, value->len + 2);
}
