/* internal.h: what the files of snapshot share.
 *
 *   snapshot.c    opening, closing, routing messages, timers, progress
 *   local_copy.c  holding, sharing, reading and deleting copies, and moving them to separate files
 *   source.c      transfers to members
 *   target.c      receiving and verifying a copy
 *   lend.c        lists and sends blocks at the request of a member
 *   fill.c        finds the blocks of a list that this node lacks, and fetches them
 *   rounds.c      the target's rounds of fills before a copy
 *   mend.c        fills that repair damaged segments
 *   survey.c      finds short and missing segment files after a start
 *   backup_blocks.c  the blocks that follow the database in a backup
 *   wire.c        messages
 *   hash.c        the hash of a file
 *
 * Every call, message, completed job and timer only records what changed and posts one task (hf_snapshots_poke). That
 * task does whatever is now possible, and is the only place that calls the owner, except for may_receive, which a
 * message calls directly. So no event comes from inside a function of snapshot.h, and what the owner does in an event
 * cannot invalidate a loop here.
 *
 * Memory is bounded. A transfer holds HF_COPY_READ_BYTES_MAX of the file, and has at most HF_COPY_QUEUE_BYTES_MAX
 * unsent in its link. The target holds at most two buffers of the window's size. */
#ifndef HF_SNAPSHOT_INTERNAL_H
#define HF_SNAPSHOT_INTERNAL_H

#include "base/hash.h"
#include "base/mem.h"
#include "base/sync_steps.h"
#include "base/table.h"
#include "base/util.h"
#include "base/worker.h"
#include "inspect/blocks.h"
#include "inspect/extract.h"
#include "inspect/scrub.h"
#include "snapshot/fill.h"
#include "snapshot/snapshot.h"
#include "snapshot/wire.h"

#include <stdatomic.h>

#define HF_COPY_LOG              "snapshot"
#define HF_COPY_STEP_BYTES       (8u << 20)   /* moved to a copy's own file per job; other jobs wait meanwhile */
#define HF_COPY_PIECE_BYTES      (512u << 10) /* per write within such a job */
#define HF_COPY_CHUNK_BYTES      (252u << 10) /* whole pages; fits one peer frame with its header */
#define HF_COPY_READ_BYTES_MAX   (4 * HF_COPY_CHUNK_BYTES) /* read from a copy per job */
#define HF_COPY_QUEUE_BYTES_MAX  (2u << 20)                /* reading pauses while a link has this much unsent */
#define HF_COPY_WINDOW_BYTES_MAX (64u << 20)               /* upper limit, whatever is configured or requested */
#define HF_COPY_HOLD_WAL_BYTES   (256u << 20)              /* default of hold_wal_bytes */
#define HF_COPY_HOLD_WAL_TIMES   4u                        /* maximum multiple of that for a large database */
#define HF_COPY_FILES_MAX        3u                        /* copies at one time: one per index still being read */
#define HF_COPY_ATTEMPTS_MAX     10u                       /* copies per transfer that may turn out too old */
#define HF_COPY_RETRY_MS         500u /* delay after such a copy, or while there is no live database */
#define HF_COPY_RESTARTS_MAX     2u   /* after a hash mismatch */
#define HF_COPY_TICK_MS          1000u
#define HF_COPY_LINK_RETRY_MS    50u /* delay when a link's queue is full */

/* An info that owns its configuration. */
struct hf_held_info {
    struct hf_snapshot_info info;
    struct hf_buf room;
};
void hf_held_info_set(struct hf_held_info *h, const struct hf_snapshot_info *info);
void hf_held_info_free(struct hf_held_info *h);

/* The rate of a transfer, sampled at each tick, and the last tenth that was logged. */
struct hf_speed {
    uint64_t start_ms, start_bytes; /* of the current run */
    uint64_t last_ms, last_bytes, rate;
    unsigned tenth;
};
void hf_speed_start(struct hf_speed *v, uint64_t now_ms, uint64_t bytes);
void hf_speed_tick(struct hf_speed *v, uint64_t now_ms, uint64_t bytes);
/* Returns true once for each further tenth of `total`. */
bool hf_speed_is_tenth(struct hf_speed *v, uint64_t done, uint64_t total);
/* The mean rate of the run, in MB per second. */
double hf_speed_mean(const struct hf_speed *v, uint64_t now_ms, uint64_t bytes);

/* ---- copies -------------------------------------------------------------------------------------- */

struct copy {
    struct copy *next;
    struct hf_snapshots *s;
    uint64_t number;
    char *path, *live;
    bool is_making;              /* a job is taking the hold on the live database */
    bool is_ready;               /* can be read */
    bool is_held;                /* ready, and reads go to the live database's main file */
    bool is_settling;            /* held, and jobs are moving it to its own file */
    bool is_removed;             /* a job is deleting it */
    bool is_suspect;             /* unreadable, or a target found it damaged; not given out again */
    struct hf_copy_wants wants;  /* options for the job that prepares it */
    bool is_prepared;            /* that job was started */
    bool is_clean;               /* its result: `hold` reads a rewritten file, not the live database */
    bool has_blocks;             /* of a copy for a backup; set by the job that takes the hold */
    struct hf_extract_spec part; /* with `fill`: it has only this part, and serves only the first request */
    bool is_spent;               /* it has served that request */
    struct hf_records_hold files;
    struct hf_throttle throttle;
    uint32_t users;
    uint64_t idle_ms; /* when the last user left */
    struct hf_held_info held;
    uint64_t started_ms, held_ms, ready_ms, settle_ms;
    bool has_result;            /* the job that took the hold, or moved a part, has finished */
    bool is_looking;            /* a job is measuring the WAL */
    uint64_t wal_bytes_before;  /* size of the WAL when the hold began; earlier commits may have enlarged it */
    _Atomic uint64_t wal_bytes; /* its growth since then, as last measured */
    struct hf_job job, look_job;
    /* Owned by the job while it runs. */
    int rc;
    char why[256];
    /* Owned by the executor. Reads use `hold` until `file` is complete. */
    struct hf_store_hold *hold;
    struct hf_file *file;
    uint64_t bytes, settled;
    struct hf_sync_steps steps;
    /* The reader that reaches the next unhashed byte updates the hash. */
    struct hf_hasher hash;
    uint64_t hashed;
};

struct hf_snapshot_reader {
    struct hf_snapshot_reader *next; /* of s->readers */
    struct hf_snapshots *s;          /* NULL if that was closed first */
    struct copy *copy;
    struct hf_held_info held;
    struct hf_snapshot_read *read; /* in progress */
    struct hf_job job;
    uint8_t *buf;
    size_t cap, n, got;
    int rc;
    /* backup_blocks.c */
    struct hf_snapshot_request *request; /* until the blocks are counted */
    struct hf_snapshot_blocks blocks;
    struct hf_buf pages;                         /* a struct page_start for each page of the list */
    struct hf_block_list list;                   /* one page */
    uint64_t list_start, list_end, loaded_start; /* offsets within the blocks */
    struct hf_records_read loading;
    struct hf_buf loaded;
    char why[256];
};

/* ---- source -------------------------------------------------------------------------------------- */

enum send_phase {
    SEND_LOOKING = 1,
    SEND_SEGMENTS,
    SEND_COPYING,
    SEND_CONNECTING,
    SEND_OFFERED,
    SEND_SENDING,
    SEND_VERIFYING,
    SEND_DELIVERED
};

struct transfer {
    struct transfer *next;
    struct hf_snapshots *s;
    uint64_t member, at_least;
    enum send_phase phase;
    unsigned attempts;
    struct copy *copy;    /* from SEND_CONNECTING on; counted in `users` */
    struct hf_link *link; /* in SEND_SEGMENTS once that is sent, and from SEND_OFFERED on */
    uint64_t offer, window, sent, acked;
    uint64_t verify_done, verify_total;
    uint64_t progress_ms; /* time of the last progress; a new link alone does not count */
    uint64_t served_ms;   /* for hf_source_may_send */
    struct hf_speed speed;
    struct hf_held_info delivered; /* the copy that the target last confirmed; index 0 = none */
    bool owes_delivered;
    bool is_ended; /* removed from the list; freed when its job finishes */
    bool has_hash; /* of the whole file */
    uint8_t hash[16];
    /* reading; the job owns the fields from n on while it runs */
    struct hf_job job;
    bool is_reading, is_stale; /* stale: the running read is no longer wanted */
    bool is_hashing;           /* reading only for the hash */
    uint64_t reserved;         /* rate limit tokens taken for the read */
    struct copy *reading;      /* counted in `users` */
    uint8_t *buf;
    uint64_t offset;
    size_t n;
    int rc;
    bool read_has_hash;
    uint8_t read_hash[16];
    char *live; /* SEND_LOOKING */
    bool has_blocks;
};

struct owed_failure {
    struct owed_failure *next;
    uint64_t member;
    char why[256];
};

/* ---- target -------------------------------------------------------------------------------------- */

enum receive_phase {
    RECEIVE_NONE = 1,
    RECEIVE_OPENING,   /* an empty file is created; then WANT 0 */
    RECEIVE_GOING,     /* bytes are arriving */
    RECEIVE_CHECKING,  /* END has arrived; the rest is written, and the hash compared */
    RECEIVE_VERIFYING, /* synced and read as a database */
    RECEIVE_VERIFIED,  /* waits to be taken */
};

enum receive_job { JOB_NONE = 0, JOB_OPEN, JOB_WRITE, JOB_VERIFY, JOB_CONCLUDE, JOB_REMOVE };

struct incoming {
    enum receive_phase phase;
    uint64_t member; /* the sender */
    uint64_t store_id, epoch, counter;
    struct hf_held_info held; /* as offered */
    struct hf_link *link;     /* NULL = disconnected */
    uint64_t offer, window;
    bool owes_want; /* send WANT once nothing is left to write */
    uint64_t received, written;
    uint8_t hash[16]; /* from END */
    unsigned restarts;
    uint64_t progress_ms;
    struct hf_speed speed;
    /* The newest offer that waits for the running job. */
    bool has_next;
    struct hf_transfer_wire next;
    struct hf_held_info next_held;
    struct hf_link *next_link;
    uint64_t next_member, next_store_id;
    bool is_filling; /* the database is verified, and s->fill fetches its remaining blocks */
    /* writing */
    struct hf_buf filling, writing;
    bool is_dropped; /* the job's result is no longer wanted; remove the file */
    enum receive_job doing;
    struct hf_job job;
    int rc;
    char why[256];
    struct hf_file *file;
    struct hf_hasher running;
    struct hf_sync_steps steps;
    _Atomic bool cancel;
    _Atomic uint64_t verify_done, verify_total;
    /* Owned by the second executor, which does the last sync and part of the verification. */
    struct hf_job verify_job;
    struct hf_store_digest *digest;
    unsigned verifiers; /* unfinished jobs */
    int sync_rc;
    char sync_why[256];
};

struct rounds {
    struct hf_link *link; /* NULL = none are in progress */
    uint64_t offer;
    uint64_t fetched_before; /* in the previous round */
    uint64_t used_ms;        /* when s->fill last worked; 0 = it remembers nothing */
};

/* ---- repair -------------------------------------------------------------------------------------- */

struct damage {
    struct hf_table_link link;
    struct damage *next;
    uint64_t segment;
    uint64_t n_blocks; /* that were bad at the last check */
    uint64_t member;   /* asked last */
    uint64_t not_before_ms;
    unsigned attempts;
};

struct mender {
    struct hf_table by_segment;
    struct damage *first, *last; /* waiting */
    struct damage *current;
    uint64_t n_blocks; /* the sum over all */
    struct hf_fill fill;
    struct hf_records_hold files;
};

struct survey {
    struct hf_timer timer;
    /* These belong to the job. */
    struct hf_job job;
    char *path;
    struct hf_block_list list;
    struct hf_buf short_segments; /* u64 ids */
};

/* ---- all of it ----------------------------------------------------------------------------------- */

struct hf_snapshots {
    struct hf_env *env;
    struct hf_snapshots_config config; /* owns its strings */
    struct hf_snapshots_events events;
    struct hf_worker worker, syncer; /* syncer syncs and verifies in parallel with worker */
    struct hf_link *(*link_of)(void *data, uint64_t member);
    void *link_of_data;
    bool is_closing;
    struct hf_task task;
    struct hf_timer tick;  /* every second while there is any work */
    struct hf_timer retry; /* shorter delays: rate limit, full link, another attempt at a copy */
    uint64_t retry_at_ms;
    char *incoming_path;
    /* copies */
    uint64_t epoch, last_number;
    struct copy *copies;
    uint32_t n_copies;
    uint64_t copy_not_before_ms;
    uint64_t free_bytes_min;
    bool is_doubted;                      /* a target refused a copy as damaged, so the next one is verified first */
    struct hf_snapshot_request *requests; /* linked through impl, in order */
    struct hf_snapshot_reader *readers;
    /* source */
    struct transfer *transfers;
    struct owed_failure *failures;
    uint64_t last_offer, pin;
    int64_t tokens; /* bytes that may be sent now; negative = overdrawn */
    uint64_t tokens_ns;
    uint64_t reserved_for, reserved_until_ms; /* the member that has the tokens to itself */
    bool is_lenders_turn;                     /* to take tokens */
    struct lender *lenders;
    /* target */
    struct incoming in;
    struct rounds rounds;
    struct hf_fill fill;
    uint64_t last_request;
    struct mender mender;
    struct survey survey;
    struct {
        struct hf_counter *copies, *settled, *copies_failed, *sent_bytes, *received_bytes;
        struct hf_counter *send_started, *send_completed, *send_failed;
        struct hf_counter *receive_started, *receive_completed, *receive_failed;
        struct hf_counter *repaired_blocks;
        struct hf_gauge *damaged_blocks;
    } stats;
};

static inline uint64_t hf_snapshots_now(const struct hf_snapshots *s)
{
    return s->env->boot_ms(s->env);
}

/* ---- snapshot.c ---------------------------------------------------------------------------------- */

/* Schedules the work task for later in this turn. */
void hf_snapshots_poke(struct hf_snapshots *s);
/* Schedules it within `ms` at the latest. */
void hf_snapshots_poke_in(struct hf_snapshots *s, uint64_t ms);
/* Removes a database file and SQLite's auxiliary files. Any thread. */
int hf_snapshots_unlink(struct hf_fs *fs, const char *path);
/* Returns the size of a segment's file, or 0 after an error. Any thread. */
uint64_t hf_snapshots_measure_segment(const struct hf_snapshots *s, uint64_t segment);
/* Sends one whole message. Returns the link's errors, such as HF_E_CLOSED and HF_E_BUSY. */
HF_MUST_CHECK int hf_snapshots_say(struct hf_link *link, const struct hf_transfer_wire *w);
/* Sends FAILED. If that is not possible, the other end times out. */
void hf_snapshots_say_failed(struct hf_link *link, uint64_t offer, enum hf_transfer_reason reason, const char *why);

/* ---- local_copy.c -------------------------------------------------------------------------------------- */

/* Returns the newest ready copy with index >= at_least and adds a user to it; NULL if there is none. */
struct copy *hf_copies_acquire(struct hf_snapshots *s, uint64_t at_least);
void hf_copies_release(struct copy *c);
struct copy *hf_copies_making(const struct hf_snapshots *s);
/* Starts, continues, abandons and deletes copies, and creates the requested readers. */
void hf_copies_work(struct hf_snapshots *s);
/* Measures the WAL's growth while a copy is held. */
void hf_copies_tick(struct hf_snapshots *s);
/* Reads exactly n bytes of a ready copy, on the executor. HF_E_CORRUPT: the file is too short, or a page is damaged. */
HF_MUST_CHECK int hf_copies_read(struct copy *c, uint64_t offset, void *buf, size_t n);
/* Reports that a read of a copy failed with rc. */
void hf_copies_unreadable(struct copy *c, int rc);
/* Call before the executors are closed. */
void hf_copies_cancel(struct hf_snapshots *s);
/* Call after the executors are closed. */
void hf_copies_close(struct hf_snapshots *s);

/* Completes the current read of a reader. */
void hf_reader_finish(struct hf_snapshot_reader *r, int rc);

/* ---- backup_blocks.c ----------------------------------------------------------------------------- */

/* Counts the blocks that a new reader includes, and then passes the reader to the request. */
void hf_reader_count_blocks(struct hf_snapshot_reader *r, struct hf_snapshot_request *req);
/* Fills r->buf for the current read, which begins after the database. */
void hf_reader_read_blocks(struct hf_snapshot_reader *r);

/* ---- lend.c -------------------------------------------------------------------------------------- */

/* Takes LIST and READ. */
void hf_lend_message(struct hf_snapshots *s, struct hf_link *link, const struct hf_transfer_wire *w);
/* With NULL: all links. */
void hf_lend_link_down(struct hf_snapshots *s, struct hf_link *link);
void hf_lend_work(struct hf_snapshots *s);

/* ---- rounds.c ------------------------------------------------------------------------------------ */

/* Takes SEGMENTS and FAILED. */
void hf_rounds_message(struct hf_snapshots *s, struct hf_link *link, const struct hf_transfer_wire *w);
/* Ends the rounds, if any, and lets their source continue. */
void hf_rounds_finish(struct hf_snapshots *s);
void hf_rounds_link_down(struct hf_snapshots *s, struct hf_link *link);
void hf_rounds_work(struct hf_snapshots *s);
void hf_rounds_tick(struct hf_snapshots *s, uint64_t now_ms);

/* ---- mend.c -------------------------------------------------------------------------------------- */

void hf_mend_open(struct hf_snapshots *s, struct hf_stats *stats);
void hf_mend_work(struct hf_snapshots *s);
/* Call after the executors are closed. */
void hf_mend_close(struct hf_snapshots *s);

/* ---- survey.c ------------------------------------------------------------------------------------ */

void hf_survey_open(struct hf_snapshots *s);
/* Call after the executors are closed. */
void hf_survey_close(struct hf_snapshots *s);

/* ---- source.c ------------------------------------------------------------------------------------ */

/* Whether the rate limit allows sending to this member now. If not, the work task runs again when it may. *served_ms is
 * the time at which this sender was last allowed to; it is initially 0, and the call updates it. */
bool hf_source_may_send(struct hf_snapshots *s, uint64_t member, uint64_t *served_ms);
/* Whether some transfer waits for a copy. */
bool hf_source_wants_copy(const struct hf_snapshots *s);
/* Gives each waiting transfer a suitable ready copy, if there is one. */
void hf_source_take_copies(struct hf_snapshots *s);
/* Reports that a copy is ready or, if `why` is not NULL, that it failed. */
void hf_source_copied(struct hf_snapshots *s, const char *why);
/* Reports progress on a copy, so that the transfers that wait for it do not time out. */
void hf_source_copy_progress(struct hf_snapshots *s);
/* Whether a transfer has yet to read from it. */
bool hf_source_reads(const struct copy *c);
void hf_source_link_down(struct hf_snapshots *s, struct hf_link *link);
void hf_source_message(struct hf_snapshots *s, struct hf_link *link, const struct hf_transfer_wire *w);
void hf_source_work(struct hf_snapshots *s);
void hf_source_tick(struct hf_snapshots *s, uint64_t now_ms);
/* Delivers the pending events to the owner. */
void hf_source_tell(struct hf_snapshots *s);
uint32_t hf_source_progress(const struct hf_snapshots *s, struct hf_snapshot_progress *out, uint32_t n);
void hf_source_shut_down(struct hf_snapshots *s);

/* ---- target.c ------------------------------------------------------------------------------------ */

void hf_target_open(struct hf_snapshots *s);
void hf_target_link_down(struct hf_snapshots *s, struct hf_link *link);
void hf_target_message(struct hf_snapshots *s, struct hf_link *link, const struct hf_transfer_wire *w);
void hf_target_work(struct hf_snapshots *s);
void hf_target_tick(struct hf_snapshots *s, uint64_t now_ms);
bool hf_target_is_busy(const struct hf_snapshots *s);
uint32_t hf_target_progress(const struct hf_snapshots *s, struct hf_snapshot_progress *out, uint32_t n);
void hf_target_close(struct hf_snapshots *s);

#endif
