/* internal.h: declarations private to this folder.
 *
 *   apply.c     applies one entry, synchronously
 *   settings.c  lists and compares replicated settings; the feature level
 *   state.c     the state thread
 *   long_read.c long-running reads, on a separate thread
 *   brief.c     short reads, on the loop
 *   inline.c    reads between the commands of an entry
 *   stall.c     interrupts the queue while memory is short
 *   ahead.c     reads ahead the rows that commands will need
 *   redo.c      redo files, which let a restart skip most entries
 *   halt.c      stops the state of a learner that is to fork
 *   current.c   publishes the entry that is being applied
 *   outline.c   names the commands and the user of an entry
 *   point.c     commits the state of a restore point
 *   rewrite.c   schedules the rewrite of the database
 *   commit.c    schedules writes to the database; the writer thread */
#ifndef HF_APPLY_INTERNAL_H
#define HF_APPLY_INTERNAL_H

#include "apply/apply.h"
#include "apply/current.h"
#include "apply/halt.h"
#include "apply/limit.h"
#include "apply/long_read.h"
#include "apply/point.h"
#include "apply/redo.h"
#include "apply/replay.h"
#include "apply/room.h"
#include "base/buf.h"
#include "command/feed.h"
#include "command/monitor.h"
#include "records/owner.h"

#include <stdatomic.h>

/* Replaces `out` with all settings of the store, sorted by name in byte order; each name and value is a u32 length and
 * bytes. Sets *level to the feature level. */
void hf_settings_list(struct hf_store *s, struct hf_buf *out, uint32_t *level);
/* Calls cb for each setting in `now` that is new or changed since `before` (for all of them if is_all), and with "" for
 * each deleted setting. */
void hf_settings_compare(const struct hf_buf *before, const struct hf_buf *now, bool is_all,
                         void (*cb)(void *data, struct hf_slice name, struct hf_slice value), void *data);

/* inline.c */
struct inline_reads {
    struct hf_state *st;
    struct hf_state_read *next;
    struct hf_tally excess; /* the steps of each account's long ones */
};
/* Runs the next reads that have this position. */
void inline_run(struct inline_reads *all, uint32_t position);
/* Returns true if all reads of the trial were short. A brief trial runs on the loop, and may be repeated. */
bool inline_try(struct hf_state *st, struct hf_state_read *trial, bool is_brief);

enum job_kind { JOB_ITEMS, JOB_SWAP, JOB_SUSPEND, JOB_REPORT, JOB_FREEZE, JOB_SETTLE, JOB_FREE, JOB_MEASURE };

/* An item is an entry or a read; the lowest bit of its address distinguishes them. */
#define ITEM_IS_READ ((uintptr_t)1)

struct state_job {
    struct hf_job job;
    struct hf_state *st;
    enum job_kind kind;
    uintptr_t *items;
    uint32_t n, cap;
    uint64_t entry_bytes;
    uint64_t database; /* the database that it was submitted for; counts swaps */
    struct hf_state_swap *swap;
    uint64_t submitted_ns, disk_room;
    bool is_resumed; /* it has the items that earlier jobs have left */
    bool is_check;   /* for hf_state_check */
    /* Results. */
    bool is_cut; /* the rest must be submitted again */
    uint64_t reply_bytes;
    uint32_t n_done;
    int err;
    bool has_all_users; /* feed.users is a complete list */
    bool is_damaged;    /* err concerns the database */
    char why[512];
    int64_t next_due_ms, log_time_ms;
    uint64_t changed_bytes, disk_demand, frozen_bytes, held_bytes;
    uint64_t grown_bytes;         /* ITEMS: bytes added to the changes */
    bool has_changes;             /* not yet in the database */
    bool is_run_due;              /* see store/runs.h */
    bool has_old;                 /* memory from before a FLUSHALL remains to be freed */
    bool is_frozen;               /* FREEZE: there were changes to freeze */
    bool is_unfinished;           /* SETTLE: another job must continue */
    bool is_swapped;              /* SWAP: it succeeded */
    struct hf_writer *writer;     /* SWAP: the new writer */
    struct hf_writer *old_writer; /* SWAP: the previous writer, which may still be busy */
    bool has_settings;            /* ITEMS, SWAP: `settings` and `level` are filled in */
    struct hf_buf settings;       /* in the format of hf_settings_list */
    uint32_t level;
    struct hf_limit limit; /* with has_settings */
    struct hf_size size;
    struct hf_redo_piece piece;        /* empty if none was created */
    struct hf_feed feed;               /* ITEMS: the changes of the entries */
    struct hf_records_changes records; /* ITEMS, SWAP: blocks to write and files to delete */
    struct hf_store_meta meta; /* SETTLE: what is durable; SWAP: of the new database. Its configuration points into the
                                * next field */
    struct hf_buf configuration;
    struct hf_halt *halt;   /* ITEMS, SWAP: the state has halted in this job */
    bool is_at_point;       /* ITEMS: it has applied the `resume` that was awaited */
    uint64_t point_index;   /* with is_at_point: of the generation that it has frozen; 0 = none */
    struct state_job *next; /* in the pool */
};

/* The state of writing to the database; see commit.c. Loop thread only. */
struct commits {
    uint64_t interval_ms, bytes_max, log_bytes_max, step_rows;
    struct hf_timer timer, retry_timer, cut_timer;
    struct hf_job job;            /* the writer's job */
    struct hf_records_sync sync;  /* of the blocks that the frozen generation names */
    struct hf_writer *writer;     /* of the current database */
    struct hf_writer *job_writer; /* the writer that the job uses */
    enum hf_written written;      /* by the last job */
    uint64_t database;            /* the database that the job was for */
    bool is_maintaining;          /* a FREEZE, SETTLE or FREE job is in progress */
    bool is_writing;              /* from FREEZE until everything is written */
    bool awaits_blocks;           /* while writing: that sync has not finished */
    bool is_job_out;              /* the writer thread has the job */
    bool is_committed;            /* while writing: only the checkpoint remains */
    bool is_unsettled;            /* committed, but not yet taken over by the store */
    bool awaits_reader;           /* the checkpoint waits until the state thread sees that commit */
    bool is_retrying;             /* the last attempt to write failed */
    bool is_asked;                /* the next generation should begin as soon as possible */
    bool is_cut_due;              /* the same, even without changes, so that the WAL is truncated */
    bool may_be_empty;            /* is_cut_due for the job that freezes */
    uint64_t stored_index;        /* the journal has the entries up to here ... */
    uint64_t generation_index;    /* ... and must have these before the frozen generation is written */
    uint64_t begun_ms, written_ms, pause_ms;
    uint64_t log_bytes_seen;       /* when the timer was started */
    uint64_t stepped_ms, progress; /* when the writer last made progress, and how far it was */
    uint64_t free_bytes_min;       /* that sorted runs leave on the disk; read by the job that freezes */
    uint64_t generation_bytes;     /* memory of the last frozen generation */
    uint64_t generation_demand;    /* disk space that it may need ... */
    uint64_t generation_room;      /* ... and the limit of that when it was frozen */
    uint64_t log_bytes;            /* of entries since the last freeze */
    /* As reported by the last job of the state thread. */
    uint64_t changed_bytes, disk_demand, frozen_bytes, held_bytes, memory_max;
    bool has_changes, has_old, is_run_due;
};

/* See halt.c. The last two fields belong to the loop thread, and the others are constant. */
struct halting {
    uint64_t store_id; /* 0 = the state never halts */
    uint32_t shard;
    bool (*can_fork)(const struct hf_map *map, struct hf_slice configuration);
    void (*on_halt)(void *data);
    void *data;
    struct hf_halt *halt;
    uint64_t database; /* that has halted */
};

/* See point.c. Only `armed` is shared with the state thread. */
struct point {
    _Atomic uint64_t armed; /* the id, until the state thread has reached the point */
    uint64_t id, index;
    enum hf_point_step step;
};

/* See stall.c. */
struct stall {
    bool is_cutting;        /* belongs to the state thread, and the others to the loop */
    struct state_job *rest; /* NULL = the queue is not interrupted */
    bool owes_report;       /* a REPORT job was cut */
};

struct hf_state {
    struct hf_env *env;
    struct hf_state_events events;
    struct hf_executor *executor, *write_executor;
    struct room room;
    bool ends_with_process, reads_take_long;
    _Atomic uint64_t reply_bytes_max;
    _Atomic unsigned feed_wants; /* hf_feed_wants */
    atomic_bool is_in_hurry;     /* closing with many queued entries, which the next start replays */

    struct hf_monitor monitor;
    struct hf_pages *pages;
    struct halting halting;
    struct hf_current current;
    struct point point;
    struct stall stall;

    /* Owned by the thread that has the turn (long_read.h). */
    struct hf_store_config store_config; /* except for the path */
    struct hf_stats *registry;
    struct hf_store *store; /* NULL after a failed swap */
    bool is_blank;          /* the store is a placeholder during a suspension; its error is ignored */
    bool is_halted;         /* no entry or read runs */
    bool is_noting;         /* the store records changes */
    bool is_stopped;        /* after a failure or a hurried close, nothing more runs */
    int64_t log_time_ms;    /* as last seen */
    uint64_t log_moved_ms;  /* boot clock when it last advanced */

    /* Loop thread only. */
    char *path, *vfs;
    uint64_t database; /* counts requested swaps */
    uint32_t level, level_before;
    struct hf_buf settings; /* as reported, in the format of hf_settings_list */
    struct hf_map *map;     /* in `settings`; NULL = none */
    uint32_t shard;         /* likewise */
    bool are_settings_told; /* false until the initial settings are reported */
    struct hf_buf users;    /* the initial users until they are reported, as in hf_feed */

    struct hf_limit limit;
    struct hf_size size;
    bool is_measuring; /* a MEASURE job is in progress */

    struct hf_task task;
    struct state_job *open; /* collects the items of this loop iteration */
    uint32_t n_out;         /* item jobs in progress */
    uint32_t n_users;       /* jobs of any kind that the state thread has not returned */
    bool is_held;           /* the open job waits for those */
    struct state_job *pool; /* finished jobs, for reuse */
    struct commits commits;
    struct rewriter *rewriter;
    struct redo_files *redo;
    struct hf_records *records;
    struct long_reads longs;
    bool is_failed, is_closing; /* is_failed is also set during a suspension */
    bool is_suspended;
    uint64_t borrowed_index;     /* 0 = settings and users are those of the database */
    uint64_t suspended_database; /* the last blank database; results of jobs for earlier ones are void */
    bool wants_room;             /* on_room is pending */
    int64_t time_ms;
    int64_t reported_due_ms, first_due_ms;
    uint64_t applied_index, queued_index, queued_bytes;
    struct hf_buf configuration; /* as of open; the meta of hf_state_open points here */

    struct {
        struct hf_counter *entries, *commands, *reads, *hits, *misses, *brief_reads, *long_reads, *restarts,
            *over_steps;
        struct hf_histogram *wait_us, *run_us, *entry_us;
        struct hf_gauge *queued_bytes, *size_bytes, *limit_bytes, *cache_bytes;
        struct hf_gauge *disk_free_bytes; /* set by the replica; 0 = unknown */
    } stats;
};

struct state_job *state_job_new(struct hf_state *st, enum job_kind kind);
void state_job_recycle(struct state_job *j);
void state_job_push(struct state_job *j, uintptr_t item);
/* Items that were not run fail; with is_void, all entries do. */
void state_deliver_items(struct state_job *j, bool is_void);
/* Estimates the leader's clock: log time plus the time since it last advanced on this node. */
int64_t state_guess_clock_ms(struct hf_state *st, uint64_t now_ms);
/* Queues a read with the items of this loop iteration. */
void state_queue_read(struct hf_state *st, struct hf_state_read *req);
void state_submit(struct hf_state *st, struct state_job *j);
/* Reports once that the node must stop. HF_E_CORRUPT suspends the state instead. */
void state_fail(struct hf_state *st, int err, const char *why);
/* Calls on_room if it is pending and there is room. */
void state_give_room(struct hf_state *st);

/* On the loop: runs the first reads of the open job if that is cheap and safe, and delivers them if they are all. */
void brief_run(struct hf_state *st);

/* On the state thread, for a job with many entries: reads ahead the rows for the items starting at `from`, as far as
 * memory allows; without uses_disk, only into the processor's cache. Returns the item at which to call it again. */
uint32_t state_read_ahead(struct state_job *j, uint32_t from, bool uses_disk);

/* On the state thread, before each job and each entry: set and return j->is_cut. */
bool stall_cuts_job(struct state_job *j);
bool stall_cuts_entry(struct state_job *j);
/* Takes the items that a cut job has not run, unless its database is being replaced or closed. */
void stall_take_rest(struct state_job *j);
/* Fails the items that wait for such a database. */
void stall_abandon(struct hf_state *st);
void stall_go_on(struct hf_state *st);

/* On the thread that has the store: sets is_halted, and returns a description if it is true. */
struct hf_halt *halt_check(struct hf_state *st);
/* Takes j->halt. */
void halt_report(struct state_job *j);
void halt_free(struct hf_halt *halt);

/* On the state thread: freezes a generation, and returns whether there were changes. */
bool state_freeze(struct state_job *j);
/* On the state thread, after an entry that has changed settings. */
void point_check(struct state_job *j);
void point_on_job(struct state_job *j); /* with is_at_point */
void point_go_on(struct hf_state *st);
void point_end(struct hf_state *st);

void commit_start(struct hf_state *st, const struct hf_state_config *config);
/* Stops starting new work. */
void commit_stop(struct hf_state *st);
/* Called after both threads have ended: commits what remains, as far as a short time allows, and closes the store. */
void commit_end(struct hf_state *st);
/* Switches to the writer `next`, which is NULL if the new database failed to open. `old` may be busy; it is closed
 * afterwards, on its own thread. */
void commit_change_writer(struct hf_state *st, struct hf_writer *old, struct hf_writer *next);
void commit_on_job(struct hf_state *st, struct state_job *j); /* a job of the state thread is done */
void commit_on_turn(struct hf_state *st);                     /* once per loop iteration */
/* Reports whether changes or blocks have reached their limit in memory or on the disk, so that no entry should be
 * applied until some are written. */
bool commit_is_memory_full(const struct hf_state *st);
/* On the state thread: the disk space that the next generation may need. */
uint64_t commit_disk_demand(const struct hf_store *store);
/* The limit of that, or UINT64_MAX. */
uint64_t commit_disk_room(const struct hf_state *st);

#endif
