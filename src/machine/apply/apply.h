/* apply.h: the state machine. It decodes a committed entry, runs the apply handlers of its commands within one store
 * entry, and records the index and the digest. The new state and the replies depend only on the old state and the
 * entry.
 *
 * There are two layers. hf_apply_entry is synchronous and uses no threads. hf_state wraps it with a store on a
 * dedicated executor ("hf-state") and one FIFO queue of entries and reads. */
#ifndef HF_APPLY_APPLY_H
#define HF_APPLY_APPLY_H

#include "base/env.h"
#include "base/stats.h"
#include "command/command.h"
#include "command/status.h"
#include "entry/entry.h"
#include "map/map.h"
#include "records/records.h"
#include "store/store.h"
#include "value/claim.h"

/* ---- synchronous core ---------------------------------------------------------------------------- */

/* The replies to the commands of one entry, concatenated: the flat reply of command i is bytes[end[i-1] .. end[i]). A
 * reply that the pool refuses is replaced by an UNKNOWN error. The claims of the others last until the result is
 * freed. */
struct hf_apply_result {
    struct hf_reply_pool *pool; /* NULL = no limit */
    const uint64_t *accounts;   /* with a pool: of each command */
    bool is_spare;              /* the leader's replies are the ones heard; has accounts even without a pool */
    struct hf_buf claims;       /* private */
    struct hf_reply replies;    /* replies.discard is set if no client waits */
    uint32_t *end;
    uint32_t n, cap;
};
#define HF_APPLY_UNWANTED UINT64_MAX /* with is_spare, in place of an account: the reply stays empty */
void hf_apply_result_free(struct hf_apply_result *r);
struct hf_slice hf_apply_result_at(const struct hf_apply_result *r, uint32_t position);

/* Applies one entry of any type. Entries at or below the applied index are skipped (replay). result may be NULL. The
 * blocks of topics are discarded. Errors
 * are fatal for the node and are explained in `why`: HF_E_VERSION or HF_E_CORRUPT for an unknown op or a malformed
 * entry (none of it takes effect), or an error of the store. */
HF_MUST_CHECK int hf_apply_entry(struct hf_store *s, const struct hf_log_entry *e, struct hf_apply_result *result,
                                 char *why, size_t why_size);

/* How many expired objects an entry deletes (apply.c). Part of the replicated semantics. */
#define HF_APPLY_EXPIRE_MAX        20u  /* below HF_LEVEL_EXPIRY_PACE: in total */
#define HF_APPLY_EXPIRE_BASE       256u /* from that level on: of each kind, before its commands */
#define HF_APPLY_EXPIRE_PER_EXPIRY 2u   /* and after them, per expiry that they set */

/* ---- the state thread ---------------------------------------------------------------------------- */

struct hf_state;

/* A request to apply a committed entry. The caller allocates it and gets it back in cb. */
struct hf_state_entry {
    void *data;
    void (*cb)(struct hf_state_entry *req); /* if NULL, req is freed with hf_free */
    struct hf_log_entry *entry;             /* one reference, owned by req and dropped before cb */
    uint64_t *times_ns;          /* NULL, or receives the boot clock before each command and after the last */
    struct hf_state_read *reads; /* that run between its commands, in order (inline.c); their cb is not called */
    bool wants_replies;
    bool ends_job;                 /* cb does not wait for later requests */
    bool is_failed;                /* out: not applied, because the state has failed */
    struct hf_apply_result result; /* in: pool and accounts. Filled when wants_replies; owned by the caller in cb */
    struct hf_state_entry *next;   /* private */
    uint64_t given_ns;             /* private */
    uint8_t digest[16];            /* private: of the state after it */
};

/* A read request. args must stay valid until cb. */
struct hf_state_read {
    void *data;
    void (*cb)(struct hf_state_read *req);
    const struct hf_command *command;
    struct hf_args args;
    uint64_t realm;                      /* it runs there if that is usable (command/realm.h); 0 = the root */
    int64_t clock_ms;                    /* the leader's current log clock; 0 = use log time only (R4) */
    int64_t shown_clock_ms;              /* if clock_ms is 0: this node's estimate of the clock, for reporting remaining
                                          * time; 0 = none */
    uint64_t seed;                       /* for RANDOMKEY */
    bool may_wait, is_guess;             /* see hf_read_ctx */
    bool is_bounded;                     /* it limits its own work, and is never restarted as a long read */
    bool is_short;                       /* it only looks up a few short keys and items, so it may run on the loop */
    const struct hf_node_status *status; /* for INFO and similar commands; must stay valid until cb */
    struct hf_buf *spare;                /* NULL, or an empty buffer whose memory the reply may take over */
    struct hf_claim *claim;              /* for the reply; NULL = no limit */
    bool is_failed;                      /* out: no reply, because the state has failed or was swapped */
    struct hf_reply reply;               /* out; owned by the caller in cb. Empty if its claim was refused */
    uint64_t index;                      /* out: applied index of the state that was read */
    bool needs_tick;                     /* out: a key has expired by clock_ms but not by log time, and the reply is
                                          * empty; propose a tick, wait for it, and read again (R4) */
    bool needs_write;                    /* out: as in hf_read_ctx; there is no reply */
    const void *lane;                    /* reads with the same lane complete in order, and none sees an older state
                                          * than its predecessor; NULL = no ordering */
    uint64_t account;                    /* whose turn it takes (acl/tenants.h); 0 = the node's */
    uint64_t sender_realm;               /* whose limit of steps it has, if it has a lane */
    /* Unless NULL: called before cb, whenever the read has returned from the state thread, where it took tried_ns. */
    void (*on_tried)(struct hf_state_read *req, bool is_long);
    uint64_t tried_ns; /* in cb, it includes the time as a long read */
    /* Unless NULL, the request is a trial of these reads, instead of a command. They get no reply, and tried_ns is 0
     * from the first one on that is too long to run inline. */
    struct hf_state_read *tried;
    struct hf_state_read *next; /* in hf_state_entry.reads or `tried`; otherwise private */
    /* An inline read precedes the command at this position. Set is_failed, which remains if it has no reply. */
    uint32_t position;
    bool is_spare; /* another node has probably answered it */
    /* private */
    enum { HF_READ_NEW = 0, HF_READ_LONG, HF_READ_DONE, HF_READ_FAILED } phase;
    struct long_read *as_long;
};

struct hf_state_config {
    struct hf_store_config store;
    const char *records_dir; /* for segment files; NULL = HF_RECORDS_DIR_NAME beside the database. Copied */
    /* When the writer starts the next generation; see commit.c. */
    uint64_t commit_interval_ms;   /* after this time, if there is little to write (default 1000) */
    uint64_t commit_bytes_max;     /* at this many changed bytes; 0 = 7/16 of the store's memory */
    uint64_t commit_log_bytes_max; /* at this many bytes of entries not in the database; 0 = 192 MiB */
    uint64_t write_step_rows;      /* rows written per step; 0 = 8192 */
    uint64_t index_min;            /* an older database is rejected as damaged */
    uint64_t journal_last_index;   /* redo files restore the state up to this index at most */
    uint64_t redo_free_bytes_min;  /* disk space that redo files must leave free */
    uint64_t queue_bytes_max;      /* queued bytes at which hf_state_feed requests a pause; 0 = 128 MiB. Lower if memory
                                    * is short (room.h) */
    uint64_t reply_bytes_max;      /* see hf_state_set_reply_bytes; 0 = the default */
    bool reads_take_long;          /* for tests: treat every read as a long read */
    bool ends_with_process;        /* the process exits after hf_state_close; see hf_store_leave */
};

struct hf_state_events {
    /* Everything up to meta->applied_index is durable in SQLite (I4, R14). meta is borrowed for the call. */
    void (*on_durable)(void *data, const struct hf_store_meta *meta);
    /* Reports the value of a replicated setting ("" = deleted): every setting after open and after a swap, and then
     * each change. May be NULL. */
    void (*on_setting)(void *data, struct hf_slice name, struct hf_slice value);
    /* Reports the text of a user ("" = deleted): every user after open, and then each change, before the replies of the
     * entry that made it. May be NULL. */
    void (*on_user)(void *data, struct hf_slice name, struct hf_slice text);
    /* Reports the digest of the state at this index: from within hf_state_open, and then after each entry. May be
     * NULL. */
    void (*on_digest)(void *data, uint64_t index, const uint8_t digest[16]);
    /* The earliest expiry (log time in ms, 0 = none) has changed. */
    void (*on_next_due)(void *data, int64_t due_ms);
    /* Called after hf_state_feed returned false, once half of the queue is applied and more entries may follow. May be
     * NULL. */
    void (*on_room)(void *data);
    /* Delivers the requested feed records (command/feed.h), before the replies of their entries. May be NULL. */
    void (*on_feed)(void *data, struct hf_slice records);
    /* Replaces on_user after a swap or a loan: the name and text of all users, encoded by hf_buf_put_slice. */
    void (*on_users)(void *data, struct hf_slice list);
    /* The database is damaged, and the state has suspended itself. If NULL, on_failed is called instead. */
    void (*on_damaged)(void *data, const char *why);
    /* The store or an entry has failed; the node must stop. */
    void (*on_failed)(void *data, int err, const char *why);
    void *data;
};

/* Opens the store synchronously and starts the executor. *meta receives a copy of the database's metadata; its
 * configuration points into memory that the state owns until it is closed. hf_state_applied_index may be higher because
 * of redo files. */
HF_MUST_CHECK int hf_state_open(struct hf_env *env, const struct hf_state_config *config,
                                const struct hf_state_events *events, struct hf_stats *stats, struct hf_state **out,
                                struct hf_store_meta *meta, char *why, size_t why_size);
/* Replaces the current database with another one (an installed snapshot). Requests submitted earlier run on the old
 * database, later ones on the new one. The old database is closed without a commit, and its files are kept. The applied
 * index, expiry times and settings of the new one are reported through the events before cb. On failure, on_failed is
 * called (the node stops) and cb is not. */
struct hf_state_swap {
    void *data;
    void (*cb)(struct hf_state_swap *swap); /* loop thread */
    const char *path;                       /* valid until cb */
    struct hf_store_meta meta;              /* out: of the new database; configuration borrowed for cb */
    void *impl;                             /* private */
};
void hf_state_swap(struct hf_state *st, struct hf_state_swap *swap);
/* Stops using the database and closes it without a commit; store.is_blank opens a state in this condition. Entries in
 * progress or submitted later complete with is_failed and raise no events. Reads in progress may still succeed, and
 * later ones find nothing, so the caller must discard those that depend on the state. The reported index, level and
 * settings do not change. A swap requested after this call ends the suspension; an earlier swap still gets its cb. */
void hf_state_suspend(struct hf_state *st);
bool hf_state_is_suspended(const struct hf_state *st);
bool hf_state_has_failed(const struct hf_state *st); /* also while it is suspended */
/* Returns the name and value of each reported setting, encoded by hf_buf_put_slice. Valid until the next event. */
struct hf_slice hf_state_settings(const struct hf_state *st);
/* Return the map in the reported settings, or NULL, and the shard that has this state. on_setting reports
 * HF_SETTING_MAP after each change, which invalidates the previous map. */
const struct hf_map *hf_state_map(const struct hf_state *st);
uint32_t hf_state_shard(const struct hf_state *st);
/* Reports another member's settings and level at this index. From then on, the settings and users of the local database
 * are not reported, because they may be older. */
void hf_state_borrow(struct hf_state *st, uint64_t index, uint32_t level, struct hf_slice settings);
bool hf_state_is_borrowing(const struct hf_state *st);
/* Ends borrowing and reports everything, after the entries submitted so far. Those must reach the borrowed index. */
void hf_state_end_borrowing(struct hf_state *st);
/* Returns the index that the reported settings and users reflect: the borrowed index, or else the applied index. */
uint64_t hf_state_reported_index(const struct hf_state *st);
/* Return the path and VFS of the current database, for copying it. Loop thread; valid until a swap. */
const char *hf_state_path(const struct hf_state *st);
const char *hf_state_vfs(const struct hf_state *st);
/* Returns the source of snapshots of the SQL pages (store/pages.h). It outlives swaps and suspensions. */
struct hf_pages *hf_state_pages(const struct hf_state *st);
/* Call after hf_pages_read has returned HF_E_CORRUPT: the state thread then reports the damage, even if it is idle. */
void hf_state_check(struct hf_state *st);
/* Returns the segment files. They outlive swaps and suspensions. */
struct hf_records *hf_state_records(const struct hf_state *st);
/* Returns the cluster's feature level (setting "level") as of the last entry whose effects were reported. Loop
 * thread. */
uint32_t hf_state_level(const struct hf_state *st);
/* Sets the level that the cluster had when this node last ran. The level never decreases, but the database may predate
 * its increase; the entries since then are in the journal and are about to be replayed. */
void hf_state_set_level_before(struct hf_state *st, uint32_t level);
/* Gets the offset of the wall clock from log time, as of the same entry. Returns false and 0 if the log has not
 * recorded one yet. */
bool hf_state_wall_offset(const struct hf_state *st, int64_t *offset_ms);

/* These settings take effect from the next commit on. */
void hf_state_set_commit_interval(struct hf_state *st, uint64_t commit_interval_ms);
void hf_state_set_commit_log_bytes(struct hf_state *st, uint64_t bytes); /* at most 192 MiB */
/* Sets the size above which a read with a multi-value reply fails. The maximum and default is 4 GiB. */
void hf_state_set_reply_bytes(struct hf_state *st, uint64_t reply_bytes_max);
uint64_t hf_state_reply_bytes(const struct hf_state *st);

/* Tells whether several accounts use this node, in which case their slow reads give way to each other. */
void hf_state_set_shared(struct hf_state *st, bool is_shared);

/* Sets hf_feed_wants for the entries and reads submitted from now on. */
void hf_state_want_feed(struct hf_state *st, unsigned wants);

/* Finishes the queued work, commits as much as a short time allows, and closes the state. If many entries are queued,
 * as on a lagging node, they are left to the next start; their callbacks, and those of later reads, report a
 * failure. */
void hf_state_close(struct hf_state *st);

/* Submits a committed entry. Every node calls this for every entry, in log order. `claimed` is the request of the local
 * proposer that waits for the entry (its `entry` is filled in here), or NULL. Returns false if the queue is full; the
 * caller should then submit no more entries until on_room. */
bool hf_state_feed(struct hf_state *st, struct hf_log_entry *e, struct hf_state_entry *claimed);
/* Whether a committed entry of commands may be applied before the local journal has stored it. */
bool hf_state_may_precede_disk(const struct hf_log_entry *e);
/* Reports that the journal has stored the committed entries up to this index. The database and the redo files get no
 * state beyond it (R22). */
void hf_state_set_stored(struct hf_state *st, uint64_t index);
/* Returns the log time in ms as of the last entry whose cb was called. Loop thread. */
int64_t hf_state_time_ms(const struct hf_state *st);

/* Loop thread. Entries and reads share one strict FIFO order, except that a long read may see a later state. The work
 * submitted in one loop iteration becomes one job. */
void hf_state_apply(struct hf_state *st, struct hf_state_entry *req);
void hf_state_read(struct hf_state *st, struct hf_state_read *req);
/* Requests a commit soon (before a marker snapshot); on_durable follows. */
void hf_state_commit(struct hf_state *st);

/* Returns the index of the last entry whose cb was called. Loop thread. */
uint64_t hf_state_applied_index(const struct hf_state *st);
/* Returns how long the writer has gone without finishing a step, or 0 if it is idle. This detects a hung disk. Loop
 * thread. */
uint64_t hf_state_stall_ms(struct hf_state *st);
/* Reports whether applying has stopped because memory is full and the writer fails or has stalled for patience_ms. A
 * state that is merely busy, for example with a long script, is not stuck. Loop thread. */
bool hf_state_is_stuck(struct hf_state *st, uint64_t patience_ms);
/* Returns how far changes are ahead of the writer, on the scale of pressure.h. Loop thread. */
uint32_t hf_state_pressure(const struct hf_state *st);
uint64_t hf_state_queued_index(const struct hf_state *st);
uint64_t hf_state_queued_bytes(const struct hf_state *st);
/* Reports whether the queue or the memory is full; if so, on_room follows. */
bool hf_state_is_full(struct hf_state *st);

#endif
