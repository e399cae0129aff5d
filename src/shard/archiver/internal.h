/* internal.h: declarations private to this folder.
 *
 *   archiver.c  opening and closing, settings, roles, and the hold on the journal
 *   target.c    an open archive, and the jobs that use it
 *   binding.c   the endpoint and the encryption that belong to the archive
 *   upload.c    writes log objects and the head
 *   divergence.c  a history with writes that this cluster lacks
 *   digests.c   the digests of the entries that are not archived yet
 *   check.c     tests of the store: for CONFIG SET, and periodically on followers
 *   notes.c     messages between the members
 *   status.c    the status, and HF.ARCHIVE STATUS
 *   requests.c  HF.ARCHIVE BASE and SYNC
 *   base.c      base backups
 *   segments.c  the segments of a base, which it shares with the preceding one
 *   shards.h    lists the files for several shards */
#ifndef HF_ARCHIVER_INTERNAL_H
#define HF_ARCHIVER_INTERNAL_H

#include "archive/archive.h"
#include "archiver/archiver.h"
#include "archiver/prune.h"
#include "base/backoff.h"
#include "base/worker.h"

/* The cluster's settings. */
struct policy {
    char url[HF_ARCHIVER_URL_BYTES];
    uint64_t interval_ms, base_interval_ms;
    uint64_t retention_ms; /* 0 = unlimited */
};

#define SETTING_STORE   "archive.store"
#define SETTING_WITNESS "archive.witness"

/* See binding.c. */
struct binding {
    bool is_recorded;
    char endpoint[HF_ARCHIVER_ENDPOINT_BYTES], key_id[HF_KEY_ID_SIZE]; /* "" = Amazon S3 or none; no encryption */
    char refusal[384];                                                 /* why this node must not use it; or "" */
};

/* This cluster's history in one archive. Jobs hold a reference, because the setting can change while they run. */
struct target {
    uint32_t refs;             /* loop thread */
    atomic_bool is_canceled;   /* its owner has given it up */
    struct hf_archive archive; /* its store is NULL until archiver_target_open has succeeded */
    struct hf_fs *fs;
    struct hf_object_config config;
    struct binding binding;
    char url[HF_ARCHIVER_URL_BYTES];
};

enum activity { ACTIVITY_LOG, ACTIVITY_BASE, ACTIVITY_PRUNE, ACTIVITY_CHECK, ACTIVITY_POINT, ACTIVITIES };

enum request_kind { REQUEST_BASE = 1, REQUEST_SYNC }; /* on the wire */

/* See digests.c. */
struct digests {
    uint8_t (*ring)[16];
    uint64_t first, next; /* the range of indexes that it contains */
};

/* See divergence.c. */
struct divergence {
    bool is_found;              /* by this node in its present role */
    bool is_fenced, is_fencing; /* `_other-history` was applied since; is in progress */
    struct hf_propose_req fence;
    char *setting;                      /* the value of SETTING_WITNESS, or NULL */
    uint64_t start_index;               /* the end of the journal at the start of this node */
    struct hf_archive_mark first_write; /* after that; index 0 = none yet */
};

/* What a follower has last reported to this leader. */
struct follower {
    uint64_t id, heard_ms;
    uint64_t first_index; /* of its journal */
};

#define FOLLOWERS_MAX 16u
#define TICK_MS       1000u

struct hf_archiver {
    struct hf_archiver_parts parts;
    struct hf_archiver_config config;
    struct policy policy;
    uint64_t led_term;      /* 0 = this node does not lead */
    uint64_t durable_index; /* of the state */
    bool is_stopped;
    /* On the leader, upload.c writes the fields of the log and the gap, and base.c the others. */
    struct hf_archiver_progress progress;
    struct hf_archiver_findings findings;
    struct hf_archiver_outlook outlook;
    char errors[ACTIVITIES][HF_ARCHIVER_ERROR_BYTES];
    struct bases *bases;

    struct hf_timer tick;
    uint64_t role_ms, led_ms; /* boot clock: the last change of role or archive; the end of the last term that it led */
    uint64_t since_index;     /* where the log of an empty history begins */
    int64_t since_offset_ms;  /* of the wall clock, at that index */
    struct digests digests;
    struct divergence divergence;
    struct upload *upload;     /* NULL = this node is not writing */
    uint64_t settled_index;    /* the limit of the last upload that this node has completed without leading */
    uint64_t parting_until_ms; /* the upload is the last one to the previous archive, and ends by then; or 0 */
    uint64_t awaited_index;    /* some member waits until this entry is archived */
    struct hf_worker uploader;
    struct {
        void (*done)(void *data); /* NULL = not draining */
        void *data;
        uint64_t index;
        struct hf_timer timer;
    } drain;

    /* binding.c */
    char *setting, *amendment; /* the values of config.archive and SETTING_STORE, or NULL */
    struct binding binding;    /* of policy.url */
    bool is_amending;
    struct hf_propose_req amend_req;
    struct hf_plan plan;

    /* notes.c */
    struct follower followers[FOLLOWERS_MAX];
    uint64_t leader_heard_ms;
    uint64_t delegated_index; /* the followers archive up to this index, which the leader's journal lacks; or 0 */

    /* requests.c */
    struct request *requests;
    uint64_t n_requests;
    uint64_t n_rounds; /* with a gate, that uploads have begun */

    /* check.c */
    struct hf_worker checker;
    struct check *checks;
    uint64_t check_due_ms;
    bool is_probed;

    /* shard.c */
    struct hf_archiver_summary summary;
    struct hf_command_hook hook;
    struct hf_list forwards;
    struct points *points;
};

/* archiver.c */
uint64_t archiver_boot_ms(const struct hf_archiver *a);
struct hf_journal *archiver_journal(const struct hf_archiver *a);
/* The last entry that is applied, and that the journal is known to contain in its committed form. */
uint64_t archiver_ready_index(const struct hf_archiver *a);
/* The leader that this node follows, or 0. */
uint64_t archiver_other_leader(const struct hf_archiver *a);
/* Acts on a change of the role, the settings or the progress. */
void archiver_review(struct hf_archiver *a);

/* upload.c */
/* Sets a->upload. With NO_LIMIT, this node must lead. Otherwise the upload only extends an existing run up to `limit`,
 * and then calls archiver_upload_end itself. */
#define NO_LIMIT UINT64_MAX
void archiver_upload_begin(struct hf_archiver *a, const char *url, uint64_t limit);
/* Cancels a->upload, if there is one, and clears it. Does not wait. */
void archiver_upload_end(struct hf_archiver *a);
uint64_t archiver_upload_limit(const struct upload *u);
struct target *archiver_upload_target(const struct upload *u);
/* The last entry that it knows to be archived, or 0. */
uint64_t archiver_upload_index(const struct upload *u);
bool archiver_upload_is_failing(const struct upload *u);
/* Writes the entries and the head without waiting for the interval. */
void archiver_upload_flush(struct upload *u);
void archiver_upload_on_commit(struct upload *u, const struct hf_log_entry *e);

/* binding.c */
/* Derives it from a->setting and a->amendment. */
struct binding archiver_binding_of(const struct hf_archiver *a);
/* For a binding that is not recorded: succeeds if the content of the open store fits this node's settings. Blocks. */
HF_MUST_CHECK int archiver_binding_recognize(const struct target *t, struct hf_object_call *call);
/* On the leader: records the binding if it is missing or outdated. */
void archiver_binding_tick(struct hf_archiver *a);
/* Does nothing while an earlier proposal is in progress. The caller repeats it until the setting has changed. */
void archiver_propose_setting(struct hf_archiver *a, const char *name, const char *value);

/* divergence.c */
bool archiver_has_diverged(const struct hf_archiver *a);
/* A committed write of this cluster that a diverged history lacks, even if the journal no longer has it; or index 0. */
struct hf_archive_mark archiver_witness(const struct hf_archiver *a);
void archiver_divergence_on_commit(struct hf_archiver *a, const struct hf_log_entry *e);
/* On the leader: the history has diverged, and ends at this index. */
void archiver_divergence_found(struct hf_archiver *a, uint64_t index);
/* On the leader: writes or deletes SETTING_WITNESS. */
void archiver_divergence_tick(struct hf_archiver *a);
void archiver_explain_divergence(const struct hf_archiver *a, const struct target *t, const struct hf_archive_log *last,
                                 char out[HF_ARCHIVER_ERROR_BYTES]);
/* Whether the history has diverged, and `url` is a destination such as the explanation names. */
bool archiver_is_sequel(struct hf_archiver *a, const char *url);

/* digests.c */
void archiver_digests_add(struct digests *d, uint64_t index, const uint8_t digest[16]);
/* NULL = unknown. */
const uint8_t *archiver_digests_find(const struct digests *d, uint64_t index);
void archiver_digests_clear(struct digests *d);

/* check.c */
void archiver_check_tick(struct hf_archiver *a);
/* Cancels the periodic check, and forgets its result. */
void archiver_check_reset(struct hf_archiver *a);
void archiver_check_stop(struct hf_archiver *a);

/* notes.c */
void archiver_notes_send(struct hf_archiver *a);
/* Whether a follower's journal has this entry, or it is too early to know. */
bool archiver_notes_may_follower_have(const struct hf_archiver *a, uint64_t index);
void archiver_notes_request(struct hf_archiver *a, uint64_t id, enum request_kind kind);
void archiver_notes_reply(struct hf_archiver *a, uint64_t member, uint64_t id, uint64_t result);

/* requests.c */
void archiver_operate_base(void *archiver, struct hf_operation *op);
void archiver_operate_sync(void *archiver, struct hf_operation *op);
/* On the leader: requests a base of this shard. */
void archiver_requests_base(struct hf_archiver *a);
/* On the leader: like SYNC, but only for this shard. It ends after the return. */
void archiver_requests_flush(struct hf_archiver *a, struct hf_operation *op);
void archiver_requests_take(struct hf_archiver *a, uint64_t member, uint64_t id, enum request_kind kind);
void archiver_requests_take_reply(struct hf_archiver *a, uint64_t id, uint64_t result);
/* This round has archived the log up to `index`, or with 0 it has failed. */
void archiver_requests_end_round(struct hf_archiver *a, uint64_t round, uint64_t index);
/* Fails the requests that are overdue at this time of the boot clock. */
void archiver_requests_expire(struct hf_archiver *a, uint64_t now_ms);

/* target.c */
struct target *archiver_target_new(const struct hf_archiver *a, const char *url);
/* Opens the store unless it is open, or this node refuses it. On a worker thread, because it may load a library. */
HF_MUST_CHECK int archiver_target_open(struct target *t, struct hf_object_call *call);
struct target *archiver_target_ref(struct target *t);
void archiver_target_unref(struct target *t); /* accepts NULL */
/* Returns the pause after one more failure. */
uint64_t archiver_back_off(struct hf_backoff *b);

/* status.c */
/* Records the result of an attempt: NULL, or the reason for its failure, which is logged and counted. */
void archiver_report(struct hf_archiver *a, enum activity activity, const char *why);
/* The cluster's wall clock. */
int64_t archiver_now_ms(const struct hf_archiver *a);
/* On the leader: derives the newest restorable moment from the other fields of the progress, and forgets a gap that
 * is older than the retention. */
void archiver_update_newest(struct hf_archiver *a);
/* Like hf_archiver_status, without the summary. */
void archiver_own_status(struct hf_archiver *a, struct hf_archiver_status *out);
/* HF.ARCHIVE STATUS. */
void archiver_operate_status(void *archiver, struct hf_operation *op);

/* base.c */
struct bases *archiver_bases_open(struct hf_archiver *a);
/* This node leads, and has found the end of the log in this archive: progress.run_index is valid, and the target is
 * open. A base of this run needs an index of at least run_index - 1. The log reaches any
 * applied index soon. `t` is borrowed. */
void archiver_bases_begin(struct bases *b, struct target *t);
/* It no longer leads, or the archive has changed. The target is canceled. Must not wait. */
void archiver_bases_end(struct bases *b);
/* The policy, durable_index, progress.run_index (after a gap) or progress.bases_requested has changed. */
void archiver_bases_wake(struct bases *b);
/* The archived log now ends with this object. */
void archiver_bases_on_log(struct bases *b, const struct hf_archive_log *last);
/* Whether this node writes the archive, and knows that a base leads to the end of the log. */
bool archiver_bases_lead_to_end(const struct bases *b);
/* Called after archiver_bases_end; ends the threads, before the snapshots are closed. */
void archiver_bases_stop(struct bases *b);
void archiver_bases_close(struct bases *b);

/* shard.c */
/* Whether a shard other than 0 exists, as far as this node knows. */
bool archiver_has_shards(const struct hf_archiver *a);
/* The child of a split that has not finished, or was canceled. It must not use the archive (R350). */
bool archiver_is_pending_child(const struct hf_archiver *a);
/* Zeroes *out if there is no map, and in a pending child. */
void archiver_describe_shard(const struct hf_archiver *a, struct hf_archive_shard *out);
/* Adds what a pruning must know about the other shards and the restore points. */
void archiver_limit_pruning(const struct hf_archiver *a, struct pruning *p);
/* The end of a note with the progress. */
void archiver_shard_put_note(const struct hf_archiver *a, struct hf_buf *note);
void archiver_shard_take_note(struct hf_archiver *a, struct hf_reader *in);
/* Passes HF.ARCHIVE BASE or SYNC to the leader of shard 0. */
void archiver_shard_forward(struct hf_archiver *a, struct hf_operation *op, enum request_kind kind);
void archiver_shard_open(struct hf_archiver *a);
void archiver_shard_review(struct hf_archiver *a);
void archiver_shard_tick(struct hf_archiver *a);
/* The archive was replaced. */
void archiver_shard_forget(struct hf_archiver *a);
void archiver_shard_stop(struct hf_archiver *a);

/* points.c */
/* The index in shard 0 of the last point that this leader has stored, or 0. */
uint64_t archiver_points_last_index(const struct hf_archiver *a);
void archiver_points_on_survey(struct hf_archiver *a, const struct point_survey *survey);
/* The interval has changed. */
void archiver_points_reschedule(struct hf_archiver *a);
void archiver_points_close(struct points *p);

#endif
