/* file_write.h: the records of an RDB file, for a writer that only appends. This header extends rdb.h. */
#ifndef HF_RDB_FILE_WRITE_H
#define HF_RDB_FILE_WRITE_H

#include "rdb/rdb.h"

/* The newest format that a server release loads. Each format has everything that the one before it has. */
enum hf_rdb_format {
    HF_RDB_REDIS_7_0, /* all later releases of Redis and Valkey load it */
    HF_RDB_REDIS_7_2, /* adds when a consumer was last active; also Valkey 7.2 and 8 */
    HF_RDB_VALKEY_9,  /* adds the expiry of hash fields, in a form of its own */
    HF_RDB_REDIS_7_4, /* adds the expiry of hash fields */
    HF_RDB_REDIS_8_6, /* adds the ids of idempotent producers */
    HF_RDB_REDIS_8_8, /* adds pending entries without a consumer */
};

void hf_rdb_put_file_head(struct hf_buf *out, enum hf_rdb_format format);
/* Redis and Valkey log a field whose name begins with '%' when they load the file. */
void hf_rdb_put_aux(struct hf_buf *out, const char *name, struct hf_slice value);
/* The two counts only size the tables of the loading server. */
void hf_rdb_put_database(struct hf_buf *out, unsigned database, uint64_t keys, uint64_t expiring);
/* `crc` covers the bytes of the file that precede those in `out`. */
void hf_rdb_put_file_end(struct hf_buf *out, uint64_t crc);

/* Begins the record of a key. A string continues with its length and bytes, a stream with its entries, and any other
 * kind with its number of items. earliest_ms is as for hf_rdb_put_begin, and needs HF_RDB_VALKEY_9 or later. */
void hf_rdb_put_key(struct hf_buf *out, enum hf_rdb_format format, const struct hf_rdb_record *record,
                    int64_t earliest_ms);
void hf_rdb_put_file_item(struct hf_buf *out, enum hf_rdb_format format, enum hf_rdb_kind kind,
                          const struct hf_rdb_item *item, int64_t earliest_ms);

void hf_rdb_put_length(struct hf_buf *out, uint64_t n);
void hf_rdb_put_text(struct hf_buf *out, struct hf_slice text);

/* Whether a field name or value of this length has two encodings in a stream, of which no server reads both. Redis 8.8
 * and Valkey 9.1 have shortened the size that follows it by one byte, without a new version of the format. */
static inline bool hf_rdb_has_two_encodings(uint64_t len)
{
    return len == 16378 || len == 2097146 || len == 268435450;
}

/* Like hf_rdb_stream_begin, without the type byte, for exactly n entries and the facts after them. The caller may empty
 * `out` between two parts, and appends the groups itself. */
struct hf_rdb_stream_writer *hf_rdb_stream_begin_entries(struct hf_buf *out, uint64_t n, uint32_t per_pack,
                                                         bool has_short_sizes);

#endif
