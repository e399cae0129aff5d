/* internal.h: declarations private to this folder.
 *
 *   archiver.c  opening and closing, settings, roles, and the hold on the journal
 *   target.c    an open archive, and the jobs that use it
 *   upload.c    writes log objects and the head
 *   digests.c   the digests of the entries that are not archived yet
 *   check.c     tests of the store: for CONFIG SET, and periodically on followers
 *   notes.c     messages between the members
 *   status.c    the status, and HF.ARCHIVE
 *   base.c      base backups */
#ifndef HF_ARCHIVER_INTERNAL_H
#define HF_ARCHIVER_INTERNAL_H

#include "archive/archive.h"
#include "archiver/archiver.h"

/* The cluster's settings. */
struct policy {
    char url[HF_ARCHIVER_URL_BYTES];
    uint64_t interval_ms, base_interval_ms;
    uint64_t retention_ms; /* 0 = unlimited */
};

/* This cluster's history in one archive. Jobs hold a reference, because the setting can change while they run. Only
 * `refs` and `is_canceled` change. */
struct target {
    uint32_t refs;           /* loop thread */
    atomic_bool is_canceled; /* its owner has given it up */
    struct hf_object_store *objects;
    const struct hf_keys *keys;
    char url[HF_ARCHIVER_URL_BYTES];
    char history[33];
};

/* Doubles the pause after each consecutive failure. Zero it after a success. */
struct backoff {
    uint64_t pause_ms;
};

enum activity { ACTIVITY_LOG, ACTIVITY_BASE, ACTIVITY_PRUNE, ACTIVITY_CHECK, ACTIVITIES };

struct hf_archiver {
    struct hf_archiver_parts parts;
    struct hf_archiver_config config;
    struct policy policy;
    uint64_t led_term;      /* 0 = this node does not lead */
    uint64_t durable_index; /* of the state */
    bool is_stopped;
    /* On the leader, upload.c writes the fields of the log and the gap, and base.c the others. */
    struct hf_archiver_progress progress;
    char errors[ACTIVITIES][HF_ARCHIVER_ERROR_BYTES];
    struct bases *bases;
};

/* target.c */
struct target *archiver_target_ref(struct target *t);
void archiver_target_unref(struct target *t); /* accepts NULL */
/* Submits a job, and starts the thread at its first use. */
void archiver_submit(struct hf_archiver *a, struct hf_executor **executor, const char *name, struct hf_job *job);
/* Returns the pause after one more failure. */
uint64_t archiver_back_off(struct backoff *b);

/* status.c */
/* Records the result of an attempt: NULL, or the reason for its failure, which is logged and counted. */
void archiver_report(struct hf_archiver *a, enum activity activity, const char *why);
/* The cluster's wall clock. */
int64_t archiver_now_ms(const struct hf_archiver *a);

/* base.c */
struct bases *archiver_bases_open(struct hf_archiver *a);
/* This node leads, and has found the end of the log in this archive: progress.run_index is valid, and may be greater
 * than the applied index by one. A base of this run needs an index of at least run_index - 1. The log reaches any
 * applied index soon. `t` is borrowed. */
void archiver_bases_begin(struct bases *b, struct target *t);
/* It no longer leads, or the archive has changed. The target is canceled. Must not wait. */
void archiver_bases_end(struct bases *b);
/* The policy, durable_index, progress.run_index (after a gap) or progress.bases_requested has changed. */
void archiver_bases_wake(struct bases *b);
/* Called after archiver_bases_end; ends the threads, before the snapshots are closed. */
void archiver_bases_stop(struct bases *b);
void archiver_bases_close(struct bases *b);

#endif
