/* operation.h: the interface between OPERATE commands and the folders that implement them. */
#ifndef HF_COMMAND_OPERATION_H
#define HF_COMMAND_OPERATION_H

#include "entry/entry.h"
#include "value/reply.h"
#include "value/value.h"

#include <stdint.h>

/* An operator's request in progress. The provider of hf_operator_ops fills in `reply` and calls hf_operation_done
 * exactly once, immediately or later. */
struct hf_operation {
    void *data;
    void (*cb)(struct hf_operation *op); /* set by the caller (dispatch) */
    struct hf_reply reply;               /* out: one flat value, possibly an error */
    uint64_t index, term;                /* out: the last log entry that it created or copied; 0 = none */
    void *impl;                          /* for the provider's use */
};
void hf_operation_done(struct hf_operation *op);

/* Which blocks of topics follow the database in a backup. */
enum hf_backup_records {
    HF_BACKUP_UNSPECIFIED = 0, /* only in a result: the state has none */
    HF_BACKUP_NO_RECORDS,
    HF_BACKUP_LOCAL_RECORDS,
    HF_BACKUP_ALL_RECORDS, /* also those that only the tier has */
};
/* "", "none", "local" or "all". */
static inline const char *hf_backup_records_name(enum hf_backup_records records)
{
    static const char *const names[] = {"", "none", "local", "all"};

    return names[records];
}
/* Ignores case. Returns HF_BACKUP_UNSPECIFIED for any other word. */
static inline enum hf_backup_records hf_backup_records_parse(struct hf_slice word)
{
    enum hf_backup_records records = HF_BACKUP_ALL_RECORDS;

    while (records != HF_BACKUP_UNSPECIFIED && !hf_slice_is(word, hf_backup_records_name(records)))
        records--;
    return records;
}

enum hf_backup_point_op {
    HF_BACKUP_POINT_PREPARE,
    HF_BACKUP_POINT_MAKE,
    HF_BACKUP_POINT_START,
    HF_BACKUP_POINT_CANCEL
};

/* The services for OPERATE commands. Arguments are borrowed for the duration of the call. */
struct hf_operator_ops {
    void *data;
    /* Nodes are identified by name or id. The reply is "+OK ..." with what was done, or an error with the reason. */
    void (*member)(void *data, struct hf_operation *op, enum hf_member_op what, struct hf_slice node,
                   struct hf_slice other);
    /* START returns a map of id, index, term, bytes, digest (hex), level, read-index and live-only, and for a state
     * with blocks also records, record-bytes and remote-segments. READ returns a bulk string. */
    void (*backup_start)(void *data, struct hf_operation *op, bool is_stale, enum hf_backup_records records);
    /* For SYNC: starts a backup whose bytes are an RDB file, and returns an array of its id and its size. */
    void (*backup_start_rdb)(void *data, struct hf_operation *op, bool only_functions);
    /* Like START with all records, for a state whose root has only the data of this tenant. With is_whole, it is
     * the state of this node's shard, from which the client extracts the tenant. */
    void (*backup_start_tenant)(void *data, struct hf_operation *op, struct hf_slice name, bool is_whole);
    void (*backup_read)(void *data, struct hf_operation *op, uint64_t id, uint64_t offset, uint64_t n);
    void (*backup_end)(void *data, struct hf_operation *op, uint64_t id);
    /* HF.BACKUP POINT. Its START returns the same map, and the others OK. `without` has bits of shards. */
    void (*backup_point)(void *data, struct hf_operation *op, enum hf_backup_point_op what, uint64_t id,
                         enum hf_backup_records records, uint64_t without);
    /* HF.CHECK START returns the number of the check. STATUS returns a map. */
    void (*check_start)(void *data, struct hf_operation *op);
    void (*check_status)(void *data, struct hf_operation *op);
    /* CONFIG SET with n pairs. All are validated before any takes effect. */
    void (*config_set)(void *data, struct hf_operation *op, const struct hf_slice *names, const struct hf_slice *values,
                       uint32_t n);
    /* ACL LOAD and ACL SAVE, using this node's `aclfile`. */
    void (*users_load)(void *data, struct hf_operation *op);
    void (*users_save)(void *data, struct hf_operation *op);
    /* HF.UPGRADE FINALIZE returns the feature level. */
    void (*finalize)(void *data, struct hf_operation *op);
    /* HF.COMPACT, which has a separate provider. */
    void *compaction;
    void (*compact_start)(void *compaction, struct hf_operation *op);
    void (*compact_status)(void *compaction, struct hf_operation *op);
    /* HF.ARCHIVE, likewise. */
    void *archiver;
    void (*archive_status)(void *archiver, struct hf_operation *op);
    void (*archive_base)(void *archiver, struct hf_operation *op);
    void (*archive_sync)(void *archiver, struct hf_operation *op);
    /* HF.SHARD, likewise. It receives the whole command. */
    void *shards;
    void (*shard)(void *shards, struct hf_operation *op, const struct hf_args *args);
};

#endif
