/* export.h: writes a state as an RDB file that Redis and Valkey load, and reports what such a file cannot contain. The
 * output is only appended to, so it may be a pipe. Memory use depends on the largest single element, not on the number
 * of keys or the size of a collection. Any thread, which then owns the store; requires the command table. */
#ifndef HF_EXPORT_EXPORT_H
#define HF_EXPORT_EXPORT_H

#include "rdb/file_write.h"
#include "store/store.h"

/* Zero is what most servers load. */
struct hf_export_target {
    enum hf_rdb_format format;
    bool has_short_sizes; /* see hf_rdb_has_two_encodings */
};
/* Parses the release that is to load the file, such as "redis-8" or "valkey-9.1". Returns false for anything else, and
 * for a release before Redis 7.0. */
bool hf_export_parse_target(const char *text, struct hf_export_target *out);

enum hf_export_loss {
    HF_LOSS_FIELD_EXPIRY,
    HF_LOSS_PRODUCERS,
    HF_LOSS_RELEASED,
    HF_LOSS_PORTABILITY,
    HF_LOSS_LOCKS,
    HF_LOSS_LEASED_KEYS,
    HF_LOSS_LEASES,
    HF_LOSS_SESSIONS,
    HF_LOSS_TOPICS,
    HF_LOSS_TABLES,
    HF_LOSS_TIMERS,
    HF_LOSS_TENANTS,
    HF_LOSS_USERS,
    HF_LOSS_SCRIPTS,
    HF_LOSSES
};
#define HF_EXPORT_EXAMPLES_SIZE 320

/* The caller sets the members up to `write` and zeroes the others. */
struct hf_export {
    struct hf_export_target target;
    bool only_functions;
    /* The shards of a cluster are written to one file by consecutive calls. */
    bool follows_shard, precedes_shard;
    void *data;
    /* Receives the file in order. It is also called regularly with no bytes. An hf_err ends the export. */
    int (*write)(void *data, struct hf_slice bytes);
    /* Results, which `write` may read as progress. */
    uint64_t keys, libraries, bytes;
    uint64_t crc;              /* of these bytes */
    enum hf_rdb_format needed; /* the oldest format of Redis that represents all keys */
    struct {
        uint64_t n;
        char examples[HF_EXPORT_EXAMPLES_SIZE]; /* the first names, quoted and printable */
    } losses[HF_LOSSES];
};

/* Returns 0, the error of `write`, or that of the store, for which hf_store_error has the reason. The output of a
 * failed export lacks its end, so no server loads it. */
HF_MUST_CHECK int hf_export_rdb(struct hf_export *e, struct hf_store *store);

/* Zeroes the results, for another export. */
void hf_export_reset(struct hf_export *e);
/* If a newer format than the target is needed, makes that the target, resets `e` and returns true. */
bool hf_export_raise_format(struct hf_export *e);

/* The name of a loss in JSON, such as "field_expiry". */
const char *hf_export_loss_name(enum hf_export_loss loss);
/* Appends one line without its end: what was lost, examples, and the consequence. */
void hf_export_describe_loss(const struct hf_export *e, enum hf_export_loss loss, struct hf_buf *out);

#endif
