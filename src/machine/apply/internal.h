/* internal.h: what the files of this folder share and nobody else sees.
 *
 *   apply.c      one entry, synchronous
 *   settings.c   replicated settings: lists of them, their differences, the feature level
 *   state.c      the state thread
 *   long_read.c  reads that take long, on another thread
 *   ahead.c      reading the rows that commands will need
 *   redo.c       the files that spare a start most of the entries
 *   rewrite.c    when the database is rewritten, and on which threads
 *   commit.c     when changes go into the database: the writer's thread */
#ifndef HF_APPLY_INTERNAL_H
#define HF_APPLY_INTERNAL_H

#include "apply/apply.h"
#include "apply/long_read.h"
#include "apply/redo.h"
#include "apply/room.h"
#include "base/buf.h"
#include "command/feed.h"
#include "command/monitor.h"

#include <stdatomic.h>

/* As hf_apply_entry; the changes are told to `feed`, which may be NULL; *are_settings_changed becomes true (never
 * false) when the entry may have changed settings. */
HF_MUST_CHECK int hf_apply_entry_noting(struct hf_store *s, const struct hf_log_entry *e,
                                        struct hf_apply_result *result, struct hf_feed *feed,
                                        bool *are_settings_changed, char *why, size_t why_size);

/* All settings of a store in byte order of their names, as (u32 length, bytes) name, then value; *level is the feature
 * level among them. Replaces what was in out. */
void hf_settings_list(struct hf_store *s, struct hf_buf *out, uint32_t *level);
/* Tells what is in `now` and not, or with another value, in `before` (is_all: all of `now`), and "" for what is gone.
 */
void hf_settings_compare(const struct hf_buf *before, const struct hf_buf *now, bool is_all,
                         void (*cb)(void *data, struct hf_slice name, struct hf_slice value), void *data);
/* Before a store that was just opened is used. Refuses a state of a feature level above this release's: HF_E_VERSION.
 */
HF_MUST_CHECK int hf_accept_store(struct hf_store *s, const char *path, char *why, size_t why_size);

enum job_kind { JOB_ITEMS, JOB_KEYS, JOB_SWAP, JOB_SUSPEND, JOB_REPORT, JOB_FREEZE, JOB_SETTLE, JOB_FREE };

/* An entry or a read, by the lowest bit of its address. */
#define ITEM_IS_READ ((uintptr_t)1)

struct state_job {
    struct hf_job job;
    struct hf_state *st;
    enum job_kind kind;
    uintptr_t *items;
    uint32_t n, cap;
    uint64_t entry_bytes;
    struct hf_buf keys; /* KEYS: n of them, each as u8 database, u32 length, bytes */
    uint64_t database;  /* which one it was meant for when it was given in: counts swaps */
    struct hf_state_swap *swap;
    uint64_t submitted_ns;
    /* what the run found */
    uint32_t n_done;
    int err;
    bool has_all_users; /* feed.users is a complete list */
    bool is_damaged;    /* err is about the database */
    char why[512];
    int64_t next_due_ms, log_time_ms;
    uint64_t changed_bytes, frozen_bytes, held_bytes;
    uint64_t n_loaded;            /* rows of keys that have come from the database */
    uint64_t grown_bytes;         /* ITEMS: what they have added to the changes */
    bool has_changes;             /* that the database does not have */
    bool has_old;                 /* memory of before a FLUSHALL is still to be freed */
    bool is_frozen;               /* FREEZE: there was something */
    bool is_unfinished;           /* SETTLE: another job goes on */
    bool is_swapped;              /* SWAP: it was done ... */
    struct hf_writer *writer;     /* ... this is the new writer ... */
    struct hf_writer *old_writer; /* ... and that the one before, which may be at work */
    bool has_settings;            /* ITEMS, SWAP: `settings` and `level` are filled in */
    struct hf_buf settings;       /* as hf_settings_list writes them */
    uint32_t level;
    struct hf_redo_piece piece; /* without bytes: none was made */
    struct hf_feed feed;        /* ITEMS: what the entries have changed */
    struct hf_store_meta meta;  /* SETTLE: what is durable; SWAP: of the new database. Its configuration is in ... */
    struct hf_buf configuration;
    struct state_job *next; /* in the pool */
};

/* The way of changes into the database; see commit.c. The loop's. */
struct commits {
    uint64_t interval_ms, bytes_max, log_bytes_max, step_rows;
    struct hf_timer timer, retry_timer;
    struct hf_job job;            /* the writer's */
    struct hf_writer *writer;     /* of the present database */
    struct hf_writer *job_writer; /* what the job works on */
    enum hf_written written;      /* by the last job */
    uint64_t database;            /* that it was for */
    bool is_maintaining;          /* a FREEZE, SETTLE or FREE job is under way */
    bool is_writing;              /* from FREEZE on, until all is written */
    bool is_job_out;              /* the writer's thread has the job */
    bool is_committed;            /* while it is writing: only the checkpoint is left */
    bool is_unsettled;            /* committed, and not taken over by the store */
    bool awaits_reader;           /* the checkpoint waits until the state's thread sees that commit */
    bool is_retrying;             /* the last attempt to write failed */
    bool is_asked;                /* the next generation shall begin as soon as it can */
    uint64_t begun_ms, written_ms, pause_ms;
    uint64_t log_bytes_seen;       /* when the timer was started */
    uint64_t stepped_ms, progress; /* when the writer's thread was last seen to do something, and how far it was */
    uint64_t generation_bytes;     /* memory of the last one that was frozen */
    uint64_t log_bytes;            /* of entries since the last freezing */
    /* as the last job of the state's thread has seen it */
    uint64_t changed_bytes, frozen_bytes, held_bytes, memory_max;
    bool has_changes, has_old;
};

struct hf_state {
    struct hf_env *env;
    struct hf_state_events events;
    struct hf_executor *executor, *write_executor;
    struct room room;
    bool ends_with_process, reads_take_long;
    _Atomic uint64_t reply_bytes_max;
    _Atomic unsigned feed_wants; /* hf_feed_wants */
    atomic_bool is_in_hurry;     /* closing with many entries: the journal has them for the next start */

    struct hf_monitor monitor;

    /* the executor's thread, in its turn */
    struct hf_store_config store_config; /* but for the path */
    struct hf_stats *registry;
    struct hf_store *store; /* NULL after a swap that failed */
    bool is_blank;          /* the store stands in for a suspended one: its error is none */
    bool is_noting;         /* the store notes changes */
    bool is_stopped;        /* something failed, or the node is in a hurry to end: nothing more is run */
    int64_t log_time_ms;    /* as last seen */
    uint64_t log_moved_ms;  /* boot clock then */

    /* the loop's */
    char *path, *vfs;
    uint64_t database; /* counts swaps asked for */
    uint32_t level, level_before;
    struct hf_buf settings; /* as told, in the form of hf_settings_list */
    bool are_settings_told; /* false: those of open are not yet */
    struct hf_buf users;    /* of open, until they are told, as in hf_feed */

    struct hf_task task;
    struct state_job *open;     /* collects this turn's items */
    uint32_t n_out;             /* jobs with items that are under way */
    bool is_held;               /* the open one waits for these */
    struct state_job *expected; /* collects this turn's keys of commands that are not committed yet */
    uint32_t n_to_expect;       /* so many more of those are worth looking for */
    struct state_job *pool;     /* finished jobs, for reuse */
    struct commits commits;
    struct rewriter *rewriter;
    struct redo_files *redo;
    struct long_reads longs;
    bool is_failed, is_closing; /* is_failed: also while it is suspended */
    bool is_suspended;
    uint64_t borrowed_index;     /* 0 = settings and users are those of the database */
    uint64_t suspended_database; /* the last blank one: what jobs for earlier ones have found is void */
    bool wants_room;             /* on_room is owed */
    int64_t time_ms;
    int64_t reported_due_ms, first_due_ms;
    uint64_t applied_index, queued_index, queued_bytes;
    struct hf_buf configuration; /* as of open: hf_state_open's meta points here */

    struct {
        struct hf_counter *entries, *commands, *reads, *hits, *misses, *long_reads, *restarts;
        struct hf_histogram *wait_us, *run_us, *entry_us;
        struct hf_gauge *queued_bytes;
    } stats;
};

struct state_job *state_job_new(struct hf_state *st, enum job_kind kind);
void state_job_recycle(struct state_job *j);
/* Log time, and what has passed since it moved here: about what the leader's clock is now. */
int64_t state_guess_clock_ms(struct hf_state *st, uint64_t now_ms);
/* With the items of this turn of the loop. */
void state_queue_read(struct hf_state *st, struct hf_state_read *req);
void state_submit(struct hf_state *st, struct state_job *j);
/* The node must stop; told once. HF_E_CORRUPT suspends the state instead. */
void state_fail(struct hf_state *st, int err, const char *why);
/* Tells that more entries may come, if somebody waits for it and there is room. */
void state_give_room(struct hf_state *st);

/* On the state's thread, with many entries in a job: reads the rows that its items from this one on will need, as many
 * as the memory has room for. The item to do it again at. */
uint32_t state_read_ahead(struct state_job *j, uint32_t from);
/* On the state's thread: a job of kind KEYS. */
void state_read_expected(struct state_job *j);
/* At the end of the loop's turn. */
void state_submit_expected(struct hf_state *st);
/* A job that is done has read so many rows from the database. */
void state_note_loaded(struct hf_state *st, uint64_t n_rows);

void commit_start(struct hf_state *st, const struct hf_state_config *config);
/* Nothing more is begun. */
void commit_stop(struct hf_state *st);
/* After both threads have ended: commits what is left, as far as that is possible in a short time, and closes the
 * store. */
void commit_end(struct hf_state *st);
/* `next` writes from now on; NULL when the new database did not open. `old` may be at work: it ends behind that, on its
 * own thread. */
void commit_change_writer(struct hf_state *st, struct hf_writer *old, struct hf_writer *next);
void commit_on_job(struct hf_state *st, struct state_job *j); /* of the state's thread, is done */
void commit_on_turn(struct hf_state *st);                     /* of the loop */
/* Changes take as much memory as they may: no entry should come until some are written. */
bool commit_is_memory_full(const struct hf_state *st);

#endif
