/* patch.h: the writer's engine takes a transaction that a client's own SQLite has run, as differences of pages. They
 * are untrusted. The caller checks the permissions and the file number.
 *
 *     hf_engine_patch(e, &caller, base, diffs, &result);            for each part of a large transaction
 *     hf_engine_commit_patch(e, &caller, &commit, &result);
 *     err = hf_engine_take(e, &change);                             before anything else runs
 *
 * Earlier transactions must have been taken. From the first part on, hf_engine_in_transaction is true, and
 * hf_engine_rollback drops the parts. Both functions return false if they refuse the transaction, which is then rolled
 * back. The engine remains usable. */
#ifndef HF_ENGINE_PATCH_H
#define HF_ENGINE_PATCH_H

#include "engine/engine.h"

struct hf_patch_commit {
    struct hf_pages_state base; /* on which the client has run the transaction */
    uint32_t n_pages;           /* afterwards */
    uint32_t n_parts;           /* the preceding calls of hf_engine_patch */
    struct hf_slice diffs;      /* the last part; may be empty */
    struct hf_slice commands;   /* as from hf_sql_put_command; the caller's `command` checks each row */
};

struct hf_patch_result {
    /* After a refusal: the text of an error reply. It begins with a code such as SQLITE_FULL or SQLITE_CORRUPT. */
    char error[512];
    bool is_stale; /* the reason is that `base` is not the current state, or that parts are missing */
    /* After a commit: */
    bool is_exact;     /* the pages are the client's, except for the fields of the header that the leader owns */
    bool needs_vacuum; /* the client has compacted the database, and hf_engine_vacuum must release the unused pages */
};

/* The state after the last change that was taken. Does not read the source. */
struct hf_pages_state hf_engine_state(const struct hf_engine *e);
/* `diffs` is as from hf_pages_diff, in any order. It refers to the pages after the earlier parts; those past the end
 * are zeros. */
HF_MUST_CHECK bool hf_engine_patch(struct hf_engine *e, const struct hf_engine_caller *caller,
                                   struct hf_pages_state base, struct hf_slice diffs, struct hf_patch_result *out);
HF_MUST_CHECK bool hf_engine_commit_patch(struct hf_engine *e, const struct hf_engine_caller *caller,
                                          const struct hf_patch_commit *commit, struct hf_patch_result *out);

/* The size beyond which no commit of this caller can make the database grow, not even a deletion. */
uint64_t hf_engine_pages_cap(const struct hf_engine_caller *caller);

#endif
