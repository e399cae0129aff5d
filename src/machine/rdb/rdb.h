/* rdb.h: the format in which Redis keeps keys, in the payloads of DUMP and in files (dump.rdb), both ways. Works on
 * byte slices, has no state of its own, and takes no memory for a length that the bytes at hand cannot fill.
 *
 * Read is every form that Redis 2.8 to 8.10 writes for strings, lists, sets, hashes, sorted sets and streams. Written
 * are the oldest forms, which all of them read; of streams the oldest one that has all of them. */
#ifndef HF_RDB_RDB_H
#define HF_RDB_RDB_H

#include "base/buf.h"

#include <stdbool.h>
#include <stdint.h>

#define HF_RDB_VERSION_MAX 15u /* of the format: Redis 8.10 */
#define HF_RDB_SEAL_BYTES  10u /* what stands behind a value in a payload of DUMP: version and checksum */

/* What a value is. Streams have functions of their own, below; those behind them can be named and stepped over, not
 * read. */
enum hf_rdb_kind {
    HF_RDB_STRING,
    HF_RDB_LIST,
    HF_RDB_SET,
    HF_RDB_HASH,
    HF_RDB_ZSET,
    HF_RDB_STREAM,
    HF_RDB_MODULE,
    HF_RDB_ARRAY,
    HF_RDB_UNKNOWN, /* of a newer release, or nonsense */
};
enum hf_rdb_kind hf_rdb_kind(uint8_t type);
/* "a stream". */
const char *hf_rdb_kind_name(enum hf_rdb_kind kind);

/* ---- values -------------------------------------------------------------------------------------------- */

/* A string and an element of a list have a value only, a member of a set has a name only. */
struct hf_rdb_item {
    struct hf_slice name, value; /* borrowed for the call */
    double score;                /* never NaN */
    int64_t expires_at_ms;       /* of a field, by the wall clock; 0 = never */
};
/* False stops the reading. */
typedef bool (*hf_rdb_item_cb)(void *data, const struct hf_rdb_item *item);

enum hf_rdb_result {
    HF_RDB_OK = 0,
    HF_RDB_STOPPED,
    HF_RDB_DAMAGED,     /* no release of Redis writes this */
    HF_RDB_UNSUPPORTED, /* its kind cannot be read */
    HF_RDB_TOO_LARGE,   /* for the limits */
};

struct hf_rdb_limits {
    uint64_t items_max;
    uint64_t bytes_max; /* of all strings, unpacked */
};

struct hf_rdb_content {
    enum hf_rdb_kind kind;
    uint64_t items; /* at least one */
    uint64_t bytes; /* of names, values and scores */
};

/* Reads a value, its type first, which must be all of `value`. cb may be NULL: then it is only checked and measured,
 * and may be a stream. The same bytes give the same result on every machine. */
enum hf_rdb_result hf_rdb_read(struct hf_slice value, const struct hf_rdb_limits *limits, hf_rdb_item_cb cb, void *data,
                               struct hf_rdb_content *content);

/* Writes one: begin, then as many items as were told. earliest_ms: not after the expiry of any field, 0 = none expires;
 * the same for each call. */
void hf_rdb_put_begin(struct hf_buf *out, enum hf_rdb_kind kind, uint64_t items, int64_t earliest_ms);
void hf_rdb_put_item(struct hf_buf *out, enum hf_rdb_kind kind, const struct hf_rdb_item *item, int64_t earliest_ms);

/* Makes a payload of DUMP from the value that begins at `start`. */
void hf_rdb_seal(struct hf_buf *out, size_t start);
/* The value in such a payload; false when its version or checksum is wrong. */
bool hf_rdb_unseal(struct hf_slice payload, struct hf_slice *value);

/* Libraries of functions, of which FUNCTION DUMP has any number; the seal is unsealed like that of a value. */
void hf_rdb_put_library(struct hf_buf *out, struct hf_slice code);
void hf_rdb_seal_libraries(struct hf_buf *out);
/* The next one; `room` keeps it when it was compressed. UNSUPPORTED: it is something else. */
enum hf_rdb_result hf_rdb_take_library(struct hf_reader *in, uint64_t bytes_max, struct hf_buf *room,
                                       struct hf_slice *code);

/* CRC-64 as Redis has it (Jones; reflected, starts with 0). Chainable. */
uint64_t hf_rdb_crc64(uint64_t crc, const void *data, size_t n);

/* ---- files --------------------------------------------------------------------------------------------- */

struct hf_rdb_file {
    struct hf_reader in; /* what is left; this and the next may be saved, to go on from there again */
    uint64_t database;
    uint32_t version;
    struct hf_rdb_template *templates; /* private: names of fields that several hashes share */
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
    HF_RDB_FUNCTIONS, /* a library of functions: record->rest is for hf_rdb_take_library */
    HF_RDB_END,
    HF_RDB_BROKEN, /* the file ends here, or is damaged */
    HF_RDB_NEWER,  /* something that only a newer release of Redis knows, record->type */
};

/* False: the bytes are no file of Redis, or one of a newer release (version is set then). */
bool hf_rdb_file_open(struct hf_rdb_file *f, struct hf_slice bytes);
/* `room` keeps the key when it was compressed; the caller frees it. */
enum hf_rdb_found hf_rdb_file_next(struct hf_rdb_file *f, struct hf_buf *room, struct hf_rdb_record *record);
/* After HF_RDB_END: is the checksum that follows right, or was none made? Steps over it. */
bool hf_rdb_file_sum_is_right(struct hf_rdb_file *f, struct hf_slice bytes);
void hf_rdb_file_close(struct hf_rdb_file *f);
/* Appends the value of a record as hf_rdb_read takes it. */
void hf_rdb_put_record(struct hf_buf *out, const struct hf_rdb_record *record);
/* Reads it where it stands. */
enum hf_rdb_result hf_rdb_read_record(const struct hf_rdb_record *record, const struct hf_rdb_limits *limits,
                                      hf_rdb_item_cb cb, void *data, struct hf_rdb_content *content);

/* ---- streams ------------------------------------------------------------------------------------------- */

struct hf_rdb_stream_id {
    uint64_t ms, seq;
};

/* In the order in which they are told, and written. */
enum hf_rdb_stream_what {
    HF_RDB_STREAM_ENTRY,    /* id, words: fields and values */
    HF_RDB_STREAM_FACTS,    /* id: the last one; deleted; entries; count: those that were ever added */
    HF_RDB_STREAM_GROUP,    /* words: its name; id: read up to there; count: entries up to there, UINT64_MAX = not
                               known; entries: those pending that no consumer has (XNACK) */
    HF_RDB_STREAM_CONSUMER, /* of this group; words: its name; seen_ms, active_ms; entries: those pending */
    HF_RDB_STREAM_PENDING,  /* of this group, by id; delivered_ms, count: deliveries; consumer; words: its name */
    HF_RDB_STREAM_MEMORY,   /* what is remembered of producers (XADD IDMP): seconds, entries: ids of each; count: ids
                               ever remembered, repeated: those that came again. Only if the form has it */
    HF_RDB_STREAM_SEEN, /* words: a producer, and an id that it gave; id: the entry. In the order in which they came,
                           producer by producer */
};
#define HF_RDB_STREAM_NOBODY UINT32_MAX

struct hf_rdb_stream_part {
    enum hf_rdb_stream_what what;
    struct hf_rdb_stream_id id, deleted;
    uint64_t entries, count, repeated;
    uint32_t seconds;
    uint32_t consumer;                        /* number in its group, from 0 on, or HF_RDB_STREAM_NOBODY */
    int64_t seen_ms, active_ms, delivered_ms; /* by the wall clock; active -1 = never */
    struct hf_slice words;                    /* each as hf_read_slice takes it; borrowed for the call */
    uint32_t n_words;
    bool lacks_count; /* GROUP: the form is older than Redis 7.0, which estimates the count */
};
/* False stops the reading. */
typedef bool (*hf_rdb_stream_cb)(void *data, const struct hf_rdb_stream_part *part);

/* Tells the parts of a stream: a value behind its type, as a record has it. hf_rdb_read measures one. */
enum hf_rdb_result hf_rdb_read_stream(uint8_t type, struct hf_slice rest, const struct hf_rdb_limits *limits,
                                      hf_rdb_stream_cb cb, void *data);

/* The oldest form that has all of a stream. The time at which a consumer was active is in the latter two only. */
enum hf_rdb_stream_form {
    HF_RDB_STREAM_PLAIN,     /* of Redis 7.0 */
    HF_RDB_STREAM_REMEMBERS, /* ids of producers: 8.6 */
    HF_RDB_STREAM_RELEASES,  /* and pending entries that no consumer has: 8.8 */
};
/* Writes a value: begin, then all parts, then end, which frees the writer. `out` gets most of it as it comes. */
struct hf_rdb_stream_writer *hf_rdb_stream_begin(struct hf_buf *out, enum hf_rdb_stream_form form);
void hf_rdb_stream_put(struct hf_rdb_stream_writer *w, const struct hf_rdb_stream_part *part);
void hf_rdb_stream_end(struct hf_rdb_stream_writer *w);

#endif
