/* writer.h: the leader's writers of SQL tables, one for each database in use. Loop thread only. */
#ifndef HF_TABLES_WRITER_H
#define HF_TABLES_WRITER_H

#include "base/list.h"
#include "base/shares.h"
#include "base/table.h"
#include "base/worker.h"
#include "tables/connection.h"
#include "tables/probe.h"
#include "tables/readers.h"
#include "tables/tables.h"
#include "tables/versions.h"
#include "tables/write_job.h"

#define HF_EXPIRED_MAX 1024u
/* The writers that run statements at the same time. Beyond that, a user that has no thread gets one, until as many
 * users have threads. */
#define HF_WRITER_THREADS_MAX 64u

enum hf_write_stage {
    HF_WRITE_WAITING,
    HF_WRITE_RUNNING, /* the job has it */
    HF_WRITE_RAN,
    HF_WRITE_PROPOSED,
    HF_WRITE_MISSED, /* it did not happen, and waits for the rewind */
};

struct hf_write {
    struct hf_write_request request;
    struct hf_list_node in_writes;
    struct hf_sql_writer *writer;
    struct hf_dispatch_req *req; /* NULL: it has ended while the job has it */
    enum hf_write_stage stage;
    uint64_t term, queued_ms;
    uint64_t number;             /* in the order of arrival */
    uint32_t file_max;           /* a database with a newer file is not the one that it was sent to */
    uint64_t user_era;           /* hf_rights_user.changed when it ran */
    uint64_t held_bytes;         /* its part of the writer's */
    struct hf_sql_stream stream; /* of the request */
    bool is_abandoned;           /* its client has gone */
    bool is_in_window;           /* it counts in n_conditional */
    bool has_overtaken;          /* an older write, as it was its user's turn */
    struct hf_reply reply;       /* while it is vacuuming */
    bool is_partly_applied;      /* it is vacuuming, and had other statements */
    struct hf_propose_req proposal;
    char user[]; /* of the sender */
};

/* The transaction that holds the writer between the requests of its client. */
struct hf_open_transaction {
    const struct hf_lane *lane;   /* NULL: there is none */
    struct hf_rights_user *owner; /* held; may be NULL */
    uint64_t id, turn, user, user_era;
    uint64_t began_ms, idle_since_ms;
    struct hf_pages_sum sum;            /* of the pages on which it runs */
    struct hf_pages_snapshot *snapshot; /* of those, if it is a lock, or idle and deferrable; may be NULL */
    bool is_deferrable;                 /* it has only read, so it can release the writer */
    bool is_read_only;                  /* it does so at once */
    bool is_idle;                       /* none of its requests is unanswered */
    bool is_lock;                       /* of SQL.PAGES */
    bool has_left;                      /* the lane may have been freed */
    bool has_parts;                     /* the engine has pages of that lock */
    struct hf_page_room room;           /* when that lock was granted */
    uint64_t keep_ms; /* not 0: the lock was stale, and others wait only this long for its next request */
};

/* The pages of the first unproposed write that are being sent ahead. */
struct hf_pages_sender {
    struct hf_job job;
    struct hf_buf pages;
    uint64_t number, id;
    struct hf_sql_database database;
    struct hf_pages_sum before;
    uint32_t first, n; /* the part that the job reads; `first` is 0 for reused pages */
    int error;
    struct hf_plan plan; /* a part that is not proposed yet, if it has a payload */
    uint32_t n_read;     /* pages */
    uint32_t n_proposed; /* parts whose fate is open */
};

/* A search of the catalog that has to read the disk. */
struct hf_database_lookup {
    struct hf_job job;
    uint64_t n_arrived, applied; /* of the writer, when it began */
    bool is_done;
    int error;
    struct hf_pages_snapshot *snapshot;
};

/* The confirmation that this node is still the leader, before it reports that a database does not exist or has
 * another version. In a realm, the tick also serves to create the database. */
struct hf_absence {
    struct hf_propose_req tick;
    bool is_ticking;
    uint64_t n_arrived, n_confirmed; /* the writes that precede the tick; that precede an applied one */
};

/* That the applied state was current at some time after the first n_covered writes had arrived; see confirm.c. */
struct hf_proof {
    struct hf_gate gate;
    struct hf_realm_probe probe;
    uint64_t n_arrived, n_covered; /* the writes that precede the last proof; that precede a finished one */
    bool is_valid;                 /* the finished one has succeeded */
};

static inline bool hf_proof_is_running(const struct hf_proof *proof)
{
    return proof->n_arrived != proof->n_covered;
}

/* Of a tenant's database. */
struct hf_writer_realm {
    uint64_t id; /* 0 = the root */
    struct hf_realm_probe probe;
    uint64_t n_probed;        /* the writes that precede the probe; 0 after a job has used it */
    struct hf_reply refusal;  /* of the database's creation */
    struct hf_buf migrations; /* its remembered pragmas, including a change that is in the log */
    uint64_t migrations_term; /* in which only this writer has changed them since they were read; 0 = none */
};

/* The databases in which this leader has found a fault of an index. */
struct hf_index_faults {
    struct hf_table by_name;
    struct hf_timer timer, scan_timer;
    char scan_from[HF_PAGES_NAME_MAX + 1]; /* the next database whose record is read */
    bool has_scanned_all;                  /* a catalog of several steps, in this term */
    struct hf_counter *verified_total, *rebuilt_total;
    struct hf_gauge *gauge;
};

/* What the writers share for SQL.PAGES. */
struct hf_page_locks {
    struct hf_list refusals; /* that are not proposed yet */
    struct hf_timer refusal_timer;
    struct hf_counter *current_total, *stale_total, *busy_total, *committed_total, *repeated_total, *refused_total;
    struct hf_histogram *wait_us;
};

/* What the writers share. */
struct hf_sql_writers {
    struct hf_tables_parts parts;
    const struct hf_sql_limits *limits;
    struct hf_versions *versions;
    struct hf_readers *readers;
    struct hf_call_stats *call_stats;
    struct hf_prng prng;
    bool is_stopped;
    uint64_t term; /* that this node leads; 0 = none */

    struct hf_table by_name;
    struct hf_list active, idle; /* each writer is in one; the first idle one has been so for the longest */
    uint32_t n_idle;
    struct hf_timer idle_timer;
    struct hf_worker closer; /* frees engines */

    struct hf_executor *spare_threads[2 * HF_WRITER_THREADS_MAX];
    uint32_t n_spare_threads;
    struct hf_tally lent_threads;
    struct hf_fair_queue thread_queue;

    bool is_settled; /* all entries are applied, except for those of the proposed writes */
    bool is_ticking, is_tick_outdated;
    struct hf_propose_req tick;

    uint64_t queued_bytes, held_bytes; /* of all requests; of their results */
    struct hf_tally kept;              /* the writers' kept_bytes */
    struct hf_tally open;              /* transactions */
    const struct hf_write *checked;    /* versions.h checks one schema at a time */
    bool is_recording;                 /* each record of a pragma builds on the previous one */
    struct {
        uint64_t id;
        const char *message;
    } expired[HF_EXPIRED_MAX]; /* the last transactions that a time limit has ended */
    unsigned n_expired;
    struct hf_index_faults index_faults;
    struct hf_page_locks locks;

    struct hf_counter *writes_total, *reruns_total, *timeouts_total, *ahead_total, *conflicts_total, *deferrals_total;
    struct hf_gauge *queue_gauge, *open_gauge;
    struct hf_histogram *run_us;
};

/* The writer of one database. */
struct hf_sql_writer {
    struct hf_table_link link;
    struct hf_sql_writers *all;
    struct hf_slice database; /* its name in the store */
    struct hf_slice shown;    /* its name for clients and their permissions */
    struct hf_writer_realm realm;
    struct hf_list_node in_all;
    struct hf_fair_node in_thread_queue;
    bool is_idle;
    uint64_t idle_since_ms;
    struct hf_executor *thread; /* borrowed for one job, or NULL */
    uint64_t thread_user;       /* for whom it has or awaits the thread */
    struct hf_task step_task;
    struct hf_timer timer;
    uint64_t poll_ms; /* of the active timer */

    struct hf_sql_connection *connection; /* has the engine of `job`; NULL before the first job */
    uint64_t kept_bytes;                  /* the memory that its engine kept after the last job */
    uint64_t last_user;                   /* of the last request that a finished job has run */
    uint64_t turn_began_ms;

    /* The database */
    struct hf_database_lookup lookup;
    struct hf_absence absence;
    bool is_absent;
    bool may_be_replaced; /* by an import, since its unproposed writes have run */
    uint64_t checked_ms;

    /* All writes, in the order of execution: proposed or missed, then ran, running and waiting. */
    struct hf_list writes;
    struct hf_write *unproposed, *waiting; /* the first that has not got further */
    uint32_t n_writes, n_proposed, n_vacuuming, n_page_writes;
    uint64_t n_arrived;
    uint64_t held_bytes; /* of their results */

    /* The overlay */
    uint64_t applied;        /* the number of the engine's last change that is applied */
    struct hf_pages_sum sum; /* after that change */
    uint64_t epoch;
    bool is_broken;         /* it has a change that did not happen; nothing runs or is proposed until the rewind */
    bool needs_reset;       /* the next job drops it */
    bool needs_tidying;     /* a job is due even without requests, to release memory and files */
    bool has_barrier;       /* nothing runs until all proposed writes have ended */
    uint32_t n_conditional; /* the conditional writes that have run and have not ended */
    uint32_t window;        /* their limit; at least 1 */
    uint32_t n_toward_growth;

    bool is_busy; /* the thread has `job`, or that of the sender or the lookup */
    struct hf_job thread_job;
    struct hf_write_job job;
    uint32_t n_collected;
    uint64_t running_since_ms; /* of the job's current request */
    uint64_t pulse_ms;         /* when the job was last seen to make progress */
    unsigned pulse;

    struct hf_open_transaction open;
    struct hf_proof proof;
    struct hf_pages_sender sender;
    struct hf_propose_req recording; /* of a pragma; see migrations.h */
    bool is_recording;
    uint64_t recorded_id; /* the ahead_id of its write; 0 after a failure */
    char name[];
};

/* writers.c. The contracts are those of tables.h and of hf_dispatch_sql. */
struct hf_sql_writers *hf_sql_writers_open(const struct hf_tables_parts *parts, const struct hf_sql_limits *limits,
                                           struct hf_versions *versions, struct hf_readers *readers,
                                           struct hf_call_stats *call_stats);
void hf_sql_writers_write(struct hf_sql_writers *all, struct hf_dispatch_req *req, struct hf_plan *plan, uint64_t term);
void hf_sql_writers_leave(struct hf_sql_writers *all, const struct hf_lane *lane);
void hf_sql_writers_on_role(struct hf_sql_writers *all, uint64_t led_term);
void hf_sql_writers_stop(struct hf_sql_writers *all);
void hf_sql_writers_close(struct hf_sql_writers *all);
void hf_sql_writers_wake(struct hf_sql_writers *all);
/* The log may have changes that the pages lack, as after an election or an unknown fate. */
void hf_sql_writers_unsettle(struct hf_sql_writers *all);
/* Returns false until those changes are applied, which wakes the writers. */
bool hf_sql_writers_settle(struct hf_sql_writers *all);
/* Sets s->thread. Returns HF_E_BUSY if the writer is woken when it is its turn, or the error of the first thread. */
HF_MUST_CHECK int hf_sql_writer_take_thread(struct hf_sql_writer *s);
void hf_sql_writer_return_thread(struct hf_sql_writer *s);
/* The writer has nothing to do. It may be freed at once. */
void hf_sql_writer_rest(struct hf_sql_writer *s);
/* Returns NULL if the database has no writer. */
struct hf_sql_writer *hf_sql_writers_find(const struct hf_sql_writers *all, struct hf_slice database);

/* Reports whether the writer should free its caches after a job, and whether the user may keep a transaction open. */
bool hf_sql_writer_must_shrink(const struct hf_sql_writer *s);
bool hf_sql_writer_may_stay_open(const struct hf_sql_writer *s, uint64_t user);

/* writer.c */
void hf_sql_writer_init(struct hf_sql_writer *s);
void hf_sql_writer_write(struct hf_sql_writer *s, struct hf_dispatch_req *req, struct hf_plan *plan, uint64_t term);
void hf_sql_writer_leave(struct hf_sql_writer *s, const struct hf_lane *lane);
/* Returns the writes that are not proposed, and interrupts the job. */
void hf_sql_writer_stop(struct hf_sql_writer *s);
/* Schedules a look at everything that may be able to proceed. */
void hf_sql_writer_wake(struct hf_sql_writer *s);
/* The overlay has a change that did not happen. */
void hf_sql_writer_break(struct hf_sql_writer *s);
/* Gives a job to s->thread. Its callback must clear is_busy. */
void hf_sql_writer_submit(struct hf_sql_writer *s, struct hf_job *job);
/* Takes over last_user from the job, and measures kept_bytes. */
void hf_sql_writer_note_user(struct hf_sql_writer *s);
struct hf_page_room hf_sql_writer_page_room(const struct hf_sql_writer *s, struct hf_pages_snapshot *snapshot);
/* Ends a write that has succeeded. Its reply is set, and `index` is that of its entry, or 0. */
void hf_sql_writer_answer(struct hf_sql_writer *s, struct hf_write *w, uint64_t index);
/* Ends a write that has not run. Its reply is set. */
void hf_sql_writer_reject(struct hf_sql_writer *s, struct hf_write *w);
/* Ends a write that is not proposed with an error of the pages or of a temporary file. */
void hf_sql_writer_fail(struct hf_sql_writer *s, struct hf_write *w, int error);

static inline uint64_t hf_sql_writer_now_ms(const struct hf_sql_writer *s)
{
    return s->all->parts.env->boot_ms(s->all->parts.env);
}

/* database.c */
void hf_database_on_arrival(const struct hf_sql_writer *s, struct hf_write *w);
/* Returns a snapshot at which the writes up to the number *n_arrived may run. Returns NULL if there is none now, and
 * may then have used s->thread or ended writes. */
struct hf_pages_snapshot *hf_database_open(struct hf_sql_writer *s, uint64_t *n_arrived);
/* Returns a snapshot if the applied pages have this sum, are those of the writer's file, and need no lookup. */
struct hf_pages_snapshot *hf_database_snapshot_with(const struct hf_sql_writer *s, struct hf_pages_sum sum);
/* Releases the result of a lookup that is not used. */
void hf_database_forget(struct hf_sql_writer *s);
/* Binds a waiting write to the snapshot's database, or ends it and returns false. */
bool hf_database_admit(struct hf_sql_writer *s, struct hf_write *w, const struct hf_pages_snapshot *snapshot);
/* Call it before each proposal. Returns false if the write must wait for an import, or run again after it. */
bool hf_database_is_current(struct hf_sql_writer *s);
/* Asks for a tick that raises absence.n_confirmed, and wakes the writer. */
void hf_database_confirm(struct hf_sql_writer *s);
/* Ends the job or the open transaction if its database has been dropped. */
void hf_database_watch(struct hf_sql_writer *s, uint64_t now_ms);

/* realm.c */
/* Reports whether the waiting writes may run now, and may lower the number of the last one. It may end writes. */
bool hf_writer_realm_admit(struct hf_sql_writer *s, uint64_t *n_arrived);
/* The database does not exist, and all writes are waiting. */
void hf_writer_realm_create(struct hf_sql_writer *s);

/* open.c */
void hf_open_set(struct hf_sql_writer *s, struct hf_open_transaction open);
/* Reports whether this new write is the next request of the open transaction, and so passes the queue. */
bool hf_open_admit(struct hf_sql_writer *s, const struct hf_write *w);
/* The write has run; it has been answered. */
void hf_open_on_ran(struct hf_sql_writer *s, const struct hf_write *w);
void hf_open_on_answered(struct hf_sql_writer *s, const struct hf_write *w);
/* Rolls the transaction back, if there is one. */
void hf_open_end(struct hf_sql_writer *s);
/* Appends who keeps `w` waiting, if its user may know that. */
void hf_open_describe(const struct hf_sql_writer *s, const struct hf_write *w, struct hf_buf *out);
/* Appends a struct hf_activity if a request or a transaction holds the writer. */
void hf_open_list(const struct hf_sql_writer *s, struct hf_buf *out);
/* Returns the message for a transaction that a time limit has ended recently, or NULL. */
const char *hf_open_timeout(const struct hf_sql_writer *s, const struct hf_sql_stream *stream);
void hf_open_check_time(struct hf_sql_writer *s, uint64_t now_ms);

/* confirm.c */
enum hf_confirmation { HF_NEEDS_ENTRY, HF_UNCONFIRMED, HF_CONFIRMED };
/* Decides whether the first unproposed write may be answered without an entry. HF_UNCONFIRMED wakes the writer later.
 */
enum hf_confirmation hf_confirm(struct hf_sql_writer *s, const struct hf_write *w);

/* lock.c, for the writes of SQL.PAGES */
void hf_locks_init(struct hf_sql_writers *all);
/* Like hf_open_admit. It also sets request.pages. */
bool hf_lock_admit(struct hf_sql_writer *s, struct hf_write *w);
/* Ends a new write and returns true, unless it has to wait in the queue. */
bool hf_lock_answer_at_once(struct hf_sql_writer *s, struct hf_write *w);
/* The write is the first one. Returns true if it needs a job; otherwise it may have ended. */
bool hf_lock_take_turn(struct hf_sql_writer *s, struct hf_write *w, struct hf_pages_snapshot *snapshot);
void hf_lock_expire_waiting(struct hf_sql_writer *s, uint64_t now_ms);
void hf_lock_on_ran(struct hf_sql_writer *s, const struct hf_write *w);
/* Like hf_dispatch_fail_sql. It also ends the lock. */
void hf_lock_fail(struct hf_sql_writer *s, const struct hf_write *w, enum hf_cause cause);
void hf_lock_count_commit(struct hf_sql_writers *all, struct hf_slice reply, bool is_applied);

/* refusal.c */
/* Like hf_dispatch_fail_sql for a COMMIT, but the client is answered later. It keeps nothing of the write. */
void hf_refusal_start(const struct hf_write *w, enum hf_cause cause);
/* The callback of refusal_timer. It returns the refusals of other terms to their lanes. */
void hf_refusals_advance(struct hf_timer *timer);

/* index_faults.c */
void hf_index_faults_init(struct hf_sql_writers *all);
/* Call it after each job. */
void hf_index_faults_update(const struct hf_sql_writer *s);
void hf_index_faults_clear(struct hf_sql_writers *all);

/* ahead.c */
/* Sends the next pages of the first unproposed write. Returns true once all are applied. */
bool hf_ahead_send(struct hf_sql_writer *s, struct hf_write *w);
/* Forgets the write. No part may be outstanding. */
void hf_ahead_reset(struct hf_sql_writer *s);

#endif
