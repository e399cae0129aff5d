/* operation.h: the interface between OPERATE commands and the folders that carry them out. */
#ifndef HF_COMMAND_OPERATION_H
#define HF_COMMAND_OPERATION_H

#include "entry/entry.h"
#include "value/reply.h"

#include <stdbool.h>
#include <stdint.h>

/* One operator's request on its way. The provider of hf_operator_ops fills `reply` and calls hf_operation_done, now or
 * later, exactly once. */
struct hf_operation {
    void *data;
    void (*cb)(struct hf_operation *op); /* whoever started it (dispatch) */
    struct hf_reply reply;               /* out: one flat value, possibly an error */
    uint64_t index, term;                /* out: the last entry of the log that it has made or copied; 0 = none */
    void *impl;                          /* the provider's */
};
void hf_operation_done(struct hf_operation *op);

/* What OPERATE commands may ask; the arguments are borrowed for the call. */
struct hf_operator_ops {
    void *data;
    /* nodes are named by name or id; replies "+OK ..." with what was done, or an error that says why not. */
    void (*member)(void *data, struct hf_operation *op, enum hf_member_op what, struct hf_slice node,
                   struct hf_slice other);
    /* START: a map with id, index, term, bytes, digest (hex), level, read-index, live-only. READ: a bulk. */
    void (*backup_start)(void *data, struct hf_operation *op, bool is_stale);
    void (*backup_read)(void *data, struct hf_operation *op, uint64_t id, uint64_t offset, uint64_t n);
    void (*backup_end)(void *data, struct hf_operation *op, uint64_t id);
    /* HF.CHECK START: the number of the check. STATUS: a map. */
    void (*check_start)(void *data, struct hf_operation *op);
    void (*check_status)(void *data, struct hf_operation *op);
    /* CONFIG SET: n pairs, all or nothing. */
    void (*config_set)(void *data, struct hf_operation *op, const struct hf_slice *names, const struct hf_slice *values,
                       uint32_t n);
    /* ACL LOAD and SAVE: from and to this node's `aclfile`. */
    void (*users_load)(void *data, struct hf_operation *op);
    void (*users_save)(void *data, struct hf_operation *op);
    /* HF.COMPACT, which has a provider of its own. */
    void *compaction;
    void (*compact_start)(void *compaction, struct hf_operation *op);
    void (*compact_status)(void *compaction, struct hf_operation *op);
};

#endif
