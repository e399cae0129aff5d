/* rewrite.h: the online rewrite of the state database (store/rewrite.h): when it runs, and on which threads. It starts
 * by itself when most of the file is free, and when the file lacks checksums at feature level 5. Loop thread only. */
#ifndef HF_APPLY_REWRITE_H
#define HF_APPLY_REWRITE_H

#include "apply/apply.h"

struct hf_rewrite_events {
    void *data;
    /* The synced file `from` has the state at this index: make it the database that a start opens, and then call
     * hf_state_rewrite_placed. HF_E_AGAIN: ask again soon. After an error nothing has changed. */
    int (*place)(void *data, const char *from, uint64_t index);
    /* Follows each hf_state_rewrite_placed, when the state uses the new file or has failed. */
    void (*on_switched)(void *data);
    /* Disk space that a rewrite has to leave free. */
    uint64_t (*spare_bytes)(void *data);
    /* The rows of the new file do not have the digest, so those of the old one may not have it either. */
    void (*on_mismatch)(void *data);
};

struct hf_rewrite_policy {
    bool is_automatic;       /* for free space; checksums are added in any case */
    uint64_t free_bytes_min; /* less is not worth a rewrite; 0 = 4 MiB */
    uint64_t delay_ms;       /* for which most of the file must have been free; 0 = 10 s */
};

/* Nothing is rewritten before this call. */
void hf_state_enable_rewrite(struct hf_state *st, const struct hf_rewrite_events *events);
void hf_state_set_rewrite_policy(struct hf_state *st, const struct hf_rewrite_policy *policy);
void hf_state_rewrite_placed(struct hf_state *st, const char *path);

/* Whether further entries will delete rows that were flushed, or that had expired at this log time. */
bool hf_state_has_dead_rows(const struct hf_state *st, int64_t time_ms);
/* Requests a rewrite. The new file has nothing that was deleted up to the present durable index. */
void hf_state_rewrite(struct hf_state *st);

struct hf_rewrite_status {
    bool is_requested; /* the requested rewrite has not ended */
    const char *step;  /* "idle", "freeing", "copying", "verifying", "switching" or "removing" */
    uint64_t done_bytes, live_bytes, file_bytes;
    uint64_t needs_bytes; /* of free disk space, without spare_bytes */
    bool has_checksums;
    int err;         /* of the last rewrite that ended */
    const char *why; /* borrowed until the next turn of the loop */
};
struct hf_rewrite_status hf_state_rewrite_status(const struct hf_state *st);

#endif
