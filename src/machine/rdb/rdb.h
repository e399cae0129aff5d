/* rdb.h: reads and writes RDB, the format of Redis' DUMP payloads and dump.rdb files. The functions work on byte
 * slices, have no global state, and never allocate for a length that the input cannot fill.
 *
 * The reader accepts every encoding that Redis 2.8 to 8.10 and Valkey 7 to 9 write for strings, lists, sets, hashes,
 * sorted sets and streams. The writer uses the oldest encodings, which all of those releases read; for a stream, it
 * uses the oldest one that can represent it completely. */
#ifndef HF_RDB_RDB_H
#define HF_RDB_RDB_H

#include "base/buf.h"

#include <stdint.h>

#define HF_RDB_VERSION_MAX 15u /* of the format: Redis 8.10 */
#define HF_RDB_VALKEY_MIN  80u /* Valkey 9.0; earlier releases use the versions of Redis */
#define HF_RDB_VALKEY_MAX  82u
#define HF_RDB_SEAL_BYTES  10u /* the trailer of a DUMP payload: version and checksum */

/* The kind of a value. Streams have separate functions below. The kinds after HF_RDB_STREAM can be identified and
 * skipped, but not read. */
enum hf_rdb_kind {
    HF_RDB_STRING,
    HF_RDB_LIST,
    HF_RDB_SET,
    HF_RDB_HASH,
    HF_RDB_ZSET,
    HF_RDB_STREAM,
    HF_RDB_MODULE,
    HF_RDB_ARRAY,
    HF_RDB_UNKNOWN, /* from a newer release, or invalid */
};
enum hf_rdb_kind hf_rdb_kind(uint8_t type);
/* Returns a name such as "a stream". */
const char *hf_rdb_kind_name(enum hf_rdb_kind kind);

/* ---- values -------------------------------------------------------------------------------------------- */

/* A string or a list element has only a value; a set member has only a name. */
struct hf_rdb_item {
    struct hf_slice name, value; /* borrowed for the call */
    double score;                /* never NaN */
    int64_t expires_at_ms;       /* of a field, by the wall clock; 0 = never */
};
/* Returns false to stop reading. */
typedef bool (*hf_rdb_item_cb)(void *data, const struct hf_rdb_item *item);

enum hf_rdb_result {
    HF_RDB_OK = 0,
    HF_RDB_STOPPED,
    HF_RDB_DAMAGED,     /* no release of Redis writes this */
    HF_RDB_UNSUPPORTED, /* its kind cannot be read */
    HF_RDB_TOO_LARGE,   /* exceeds the limits */
};

struct hf_rdb_limits {
    uint64_t items_max;
    uint64_t bytes_max; /* of all strings, decompressed */
    bool is_legacy;     /* reject the encodings that members below HF_LEVEL_MOVING reject */
};

struct hf_rdb_content {
    enum hf_rdb_kind kind;
    uint64_t items;          /* at least one */
    uint64_t bytes;          /* of names, values and scores */
    uint64_t unpacked_bytes; /* of the compressed strings that were read, also if the result is an error */
};

/* Reads one value, which starts with its type byte and must fill `value` exactly. If cb is NULL, the value is only
 * validated and measured, and may be a stream. The result is the same on every machine. */
enum hf_rdb_result hf_rdb_read(struct hf_slice value, const struct hf_rdb_limits *limits, hf_rdb_item_cb cb, void *data,
                               struct hf_rdb_content *content);

/* To write a value, call begin and then put the announced number of items. earliest_ms must be the same in all calls: a
 * time no later than the expiry of any field, or 0 if no field expires. */
void hf_rdb_put_begin(struct hf_buf *out, enum hf_rdb_kind kind, uint64_t items, int64_t earliest_ms);
void hf_rdb_put_item(struct hf_buf *out, enum hf_rdb_kind kind, const struct hf_rdb_item *item, int64_t earliest_ms);

/* Turns the value that begins at `start` into a DUMP payload by appending the trailer. */
void hf_rdb_seal(struct hf_buf *out, size_t start);
/* Extracts the value from such a payload. Returns false if the version or the checksum is wrong. */
bool hf_rdb_unseal(struct hf_slice payload, struct hf_slice *value);
/* Whether an accepted payload has a version of Valkey 9 or later. */
bool hf_rdb_is_of_valkey(struct hf_slice payload);
/* Whether the type has the meaning that this module gives it: from 22 on, Redis and Valkey assign types differently. */
bool hf_rdb_is_type_of(uint8_t type, bool is_valkey);

/* Write a FUNCTION DUMP payload with any number of libraries. hf_rdb_unseal also accepts such a payload. */
void hf_rdb_put_library(struct hf_buf *out, struct hf_slice code);
void hf_rdb_seal_libraries(struct hf_buf *out);
/* Reads the next library, into `room` if it is compressed. Returns HF_RDB_UNSUPPORTED if something else follows. */
enum hf_rdb_result hf_rdb_take_library(struct hf_reader *in, uint64_t bytes_max, struct hf_buf *room,
                                       struct hf_slice *code);

/* The CRC-64 of Redis (Jones polynomial, reflected). Start with 0; chainable. */
uint64_t hf_rdb_crc64(uint64_t crc, const void *data, size_t n);

/* ---- files --------------------------------------------------------------------------------------------- */

struct hf_rdb_file {
    struct hf_reader in; /* the remaining input; save this and `database` to resume here later */
    uint64_t database;
    uint32_t version;
    uint64_t sum; /* the checksum of the first `summed` bytes */
    size_t summed;
    struct hf_rdb_template *templates; /* private: field names shared by several hashes */
    size_t n_templates, cap;
};

struct hf_rdb_record {
    enum hf_rdb_kind kind;
    struct hf_slice key;   /* borrowed until the next record */
    int64_t expires_at_ms; /* by the wall clock; 0 = never */
    uint64_t database;
    struct hf_slice rest; /* the value without its type */
    uint8_t type;
    struct hf_slice names; /* private */
};

enum hf_rdb_found {
    HF_RDB_KEY,
    HF_RDB_FUNCTIONS, /* a function library: pass record->rest to hf_rdb_take_library */
    HF_RDB_END,
    HF_RDB_BROKEN, /* the file is truncated or damaged */
    HF_RDB_NEWER,  /* record->type belongs to a newer release of Redis, or is HF_RDB_VALKEY_SLOT_IMPORT */
};
#define HF_RDB_VALKEY_SLOT_IMPORT 243u /* the file has a part of the keys of slots that were being migrated */

/* Returns false if the bytes are not an RDB file, or are from a newer release; `version` is set in the latter case. */
bool hf_rdb_file_open(struct hf_rdb_file *f, struct hf_slice bytes);
/* Finds a numeric auxiliary field, such as "aof-base" or "repl-stream-db", among those that precede the first key. */
bool hf_rdb_file_find_number(struct hf_slice bytes, const char *name, int64_t *value);
/* A compressed key is decoded into `room`, which the caller frees. */
enum hf_rdb_found hf_rdb_file_next(struct hf_rdb_file *f, struct hf_buf *room, struct hf_rdb_record *record);
/* Adds the bytes read so far to the checksum, so that hf_rdb_file_sum_is_right need not read them again. Optional. */
void hf_rdb_file_sum_up(struct hf_rdb_file *f, struct hf_slice bytes);
/* After HF_RDB_END: consumes the checksum and returns whether it is correct or disabled. */
bool hf_rdb_file_sum_is_right(struct hf_rdb_file *f, struct hf_slice bytes);
void hf_rdb_file_close(struct hf_rdb_file *f);
/* Appends the value of a record in the form that hf_rdb_read accepts. */
void hf_rdb_put_record(struct hf_buf *out, const struct hf_rdb_record *record);
/* Reads the value of a record in place. */
enum hf_rdb_result hf_rdb_read_record(const struct hf_rdb_record *record, const struct hf_rdb_limits *limits,
                                      hf_rdb_item_cb cb, void *data, struct hf_rdb_content *content);

/* ---- streams ------------------------------------------------------------------------------------------- */

struct hf_rdb_stream_id {
    uint64_t ms, seq;
};
int hf_rdb_stream_id_cmp(struct hf_rdb_stream_id a, struct hf_rdb_stream_id b);

/* The parts of a stream, in the order in which they are reported and written. */
enum hf_rdb_stream_what {
    HF_RDB_STREAM_ENTRY,    /* id, words: fields and values */
    HF_RDB_STREAM_FACTS,    /* id: the last id; deleted; entries; count: entries ever added */
    HF_RDB_STREAM_GROUP,    /* words: name; id: last delivered; count: entries up to it, UINT64_MAX = unknown; entries:
                               pending ones without a consumer (XNACK) */
    HF_RDB_STREAM_CONSUMER, /* in the last group; words: name; seen_ms, active_ms; entries: pending ones */
    HF_RDB_STREAM_PENDING,  /* in the last group, by id; delivered_ms; count: deliveries; consumer; words: its name */
    HF_RDB_STREAM_MEMORY,   /* idempotent producers (XADD IDMP), if the encoding has them; seconds and entries: how long
                               and how many ids are kept for each; count: ids ever kept; repeated: duplicates seen */
    HF_RDB_STREAM_SEEN,     /* words: a producer and one of its ids; id: the entry. By producer, in arrival order */
};
#define HF_RDB_STREAM_NOBODY UINT32_MAX

struct hf_rdb_stream_part {
    enum hf_rdb_stream_what what;
    struct hf_rdb_stream_id id, deleted;
    uint64_t entries, count, repeated;
    uint32_t seconds;
    uint32_t consumer;                        /* index in its group, or HF_RDB_STREAM_NOBODY */
    int64_t seen_ms, active_ms, delivered_ms; /* by the wall clock; active -1 = never */
    struct hf_slice words;                    /* each in the form of hf_read_slice; borrowed for the call */
    uint32_t n_words;
    bool lacks_count; /* GROUP: encoded before Redis 7.0, which estimates the count */
};
/* Returns false to stop reading. */
typedef bool (*hf_rdb_stream_cb)(void *data, const struct hf_rdb_stream_part *part);

/* Reports the parts of a stream, given without its type byte, as in a record. Use hf_rdb_read to measure one. */
enum hf_rdb_result hf_rdb_read_stream(uint8_t type, struct hf_slice rest, const struct hf_rdb_limits *limits,
                                      hf_rdb_stream_cb cb, void *data);

/* Choose the oldest encoding that can represent the stream. Only the last two store when a consumer was active. */
enum hf_rdb_stream_form {
    HF_RDB_STREAM_PLAIN,     /* Redis 7.0 */
    HF_RDB_STREAM_REMEMBERS, /* Redis 8.6: adds the ids of producers */
    HF_RDB_STREAM_RELEASES,  /* Redis 8.8: adds pending entries without a consumer */
};
/* To write a stream, call begin, put all parts, and call end, which frees the writer. Most of the output is appended to
 * `out` as the parts arrive. */
struct hf_rdb_stream_writer *hf_rdb_stream_begin(struct hf_buf *out, enum hf_rdb_stream_form form);
void hf_rdb_stream_put(struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part);
void hf_rdb_stream_end(struct hf_rdb_stream_writer *w);

#endif
