/* rewrite.h: schedules the online rewrite of the state database (store/rewrite.h) and assigns its steps to threads. A
 * rewrite starts automatically when most of the file is free, or when the file lacks checksums at feature level 5. Loop
 * thread only. */
#ifndef HF_APPLY_REWRITE_H
#define HF_APPLY_REWRITE_H

#include "apply/apply.h"

struct hf_rewrite_events {
    void *data;
    /* The synced file `from` contains the state at this index. The callback must make it the database that a restart
     * opens, and then call hf_state_rewrite_placed. It returns HF_E_AGAIN to be retried soon. After an error, nothing
     * has changed. */
    int (*place)(void *data, const char *from, uint64_t index);
    /* Called after each hf_state_rewrite_placed, once the state uses the new file or has failed. */
    void (*on_switched)(void *data);
    /* Returns the disk space that a rewrite must leave free. */
    uint64_t (*spare_bytes)(void *data);
    /* The rows of the new file do not match the digest, so those of the old file may not match either. */
    void (*on_mismatch)(void *data);
};

struct hf_rewrite_policy {
    bool is_automatic;       /* to reclaim free space; checksums are added regardless */
    uint64_t free_bytes_min; /* minimum free space that justifies a rewrite; 0 = 4 MiB */
    uint64_t delay_ms;       /* how long most of the file must have been free; 0 = 10 s */
};

/* No rewrite starts before this call. */
void hf_state_enable_rewrite(struct hf_state *st, const struct hf_rewrite_events *events);
void hf_state_set_rewrite_policy(struct hf_state *st, const struct hf_rewrite_policy *policy);
void hf_state_rewrite_placed(struct hf_state *st, const char *path);

/* Reports whether further entries will delete rows that were flushed, or that had expired at this log time. */
bool hf_state_has_dead_rows(const struct hf_state *st, int64_t time_ms);
/* Requests a rewrite. The new file contains nothing that was deleted up to the current durable index. */
void hf_state_rewrite(struct hf_state *st);

struct hf_rewrite_status {
    bool is_requested; /* the requested rewrite has not finished */
    const char *step;  /* "idle", "freeing", "copying", "verifying", "switching" or "removing" */
    uint64_t done_bytes, live_bytes, file_bytes;
    uint64_t needs_bytes; /* free disk space required, excluding spare_bytes */
    bool has_checksums;
    int err;         /* result of the last finished rewrite */
    const char *why; /* valid until the next loop iteration */
};
struct hf_rewrite_status hf_state_rewrite_status(const struct hf_state *st);

#endif
