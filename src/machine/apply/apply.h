/* apply.h: the state machine. Decodes a committed entry, runs its commands' apply handlers inside one store
 * entry, records index, digest and history. Deterministic: state and entry in, state and replies out.
 *
 * Two layers: hf_apply_entry is synchronous and thread-free; hf_state wraps it with a store on an executor of
 * its own ("hf-state") and one FIFO queue of entries and reads. */
#ifndef HF_APPLY_APPLY_H
#define HF_APPLY_APPLY_H

#include "base/env.h"
#include "base/stats.h"
#include "command/command.h"
#include "command/status.h"
#include "entry/entry.h"
#include "store/store.h"

/* ---- synchronous core ---------------------------------------------------------------------------- */

/* Replies of one entry's commands, concatenated: command i's flat value is bytes[end[i-1] .. end[i]). Small commands
 * may have large replies, thousands of them in one entry: what goes beyond bytes_max is replaced by an UNKNOWN error
 * (the command was executed), except for the first reply and one very large one, of any size. */
#define HF_APPLY_REPLY_BYTES_MAX (256u << 20)
struct hf_apply_result {
    uint64_t bytes_max;      /* 0 = HF_APPLY_REPLY_BYTES_MAX */
    struct hf_reply replies; /* replies.discard = true when nobody waits */
    uint32_t *end;
    uint32_t n, cap;
};
void hf_apply_result_free(struct hf_apply_result *r);
struct hf_slice hf_apply_result_at(const struct hf_apply_result *r, uint32_t position);

/* Apply one entry of any type; entries <= applied_index are skipped (replay). result may be NULL. Errors are
 * fatal for the node: HF_E_VERSION / HF_E_CORRUPT (unknown op or malformed entry: nothing of it was applied),
 * or the store's. `why` explains. */
HF_MUST_CHECK int hf_apply_entry(struct hf_store *s, const struct hf_log_entry *e, struct hf_apply_result *result,
                                 char *why, size_t why_size);

/* How much of what has expired an entry deletes (apply.c). Part of the replicated semantics. */
#define HF_APPLY_EXPIRE_MAX        20u  /* below HF_LEVEL_EXPIRY_PACE: in all */
#define HF_APPLY_EXPIRE_BASE       256u /* from that level on: of each kind, before its commands ... */
#define HF_APPLY_EXPIRE_PER_EXPIRY 2u   /* ... and after them, for each expiry that they set */

/* ---- the state thread ---------------------------------------------------------------------------- */

struct hf_state;

/* A committed entry on its way through the state thread. Allocated by the caller, who gets it back in cb. */
struct hf_state_entry {
    void *data;
    void (*cb)(struct hf_state_entry *req); /* may be NULL: then the facade frees req with hf_free */
    struct hf_log_entry *entry;             /* one reference, owned by req until cb (dropped before cb) */
    bool wants_replies;
    bool is_failed;                /* out: the state failed before this was applied; the node stops */
    struct hf_apply_result result; /* filled when wants_replies; owned by the caller in cb */
    struct hf_state_entry *next;   /* private */
    uint64_t given_ns;             /* private */
    uint8_t digest[16];            /* private: of the state after it */
};

/* A read on its way. args must stay valid until cb. */
struct hf_state_read {
    void *data;
    void (*cb)(struct hf_state_read *req);
    const struct hf_command *command;
    struct hf_args args;
    int64_t clock_ms;                    /* the leader's log clock now; 0: judge by log time only (R4) */
    int64_t shown_clock_ms;              /* without the former: the clock as far as this node knows it, 0 = not at all:
                                          * for telling how much time is left */
    uint64_t seed;                       /* for RANDOMKEY */
    bool may_wait;                       /* see hf_read_ctx */
    const struct hf_node_status *status; /* for INFO and the like; stays valid until cb */
    bool is_failed;                      /* out: the state failed and there is no reply; the node stops */
    struct hf_reply reply;               /* out; owned by the caller in cb */
    uint64_t index;                      /* out: applied index of the state that it was answered from */
    bool needs_tick;                     /* out: met a key that is due by clock_ms but not by log time: reply is
                                          * empty; propose a tick, wait for it, then read again (R4) */
    bool needs_write;                    /* out: as in hf_read_ctx; there is no reply */
    const void *lane;                    /* answers to reads with the same one come in turn, and none from an older
                                          * state than the one before; NULL: that does not matter */
    /* private */
    enum { HF_READ_NEW = 0, HF_READ_LONG, HF_READ_DONE, HF_READ_FAILED } phase;
    bool is_queued;
    struct hf_state_read *next, *behind;
};

struct hf_state_config {
    struct hf_store_config store;
    /* When the writer begins with the next generation of changes; see commit.c. */
    uint64_t commit_interval_ms;   /* after this time, while there is little to write (default 1000) */
    uint64_t commit_bytes_max;     /* with this much changed in memory; 0 = 7/16 of the store's memory */
    uint64_t commit_log_bytes_max; /* with so many bytes of entries that are not in the database; 0 = 192 MiB */
    uint64_t write_step_rows;      /* rows that it writes in one step; 0 = 8192 */
    uint64_t index_min;            /* a database that is older is refused as damaged */
    uint64_t journal_last_index;   /* redo files bring the state no further at its opening */
    uint64_t redo_free_bytes_min;  /* they leave so much of the disk */
    uint64_t queue_bytes_max;      /* entries waiting to be applied, before hf_state_feed asks for a pause; 0 = 128 MiB.
                                    * Fewer when memory is short: room.h */
    uint64_t reply_bytes_max;      /* as hf_state_set_reply_bytes; 0 = its default */
    bool reads_take_long;          /* for tests: each one is taken for one that does */
    bool ends_with_process;        /* the process ends right after hf_state_close: see hf_store_leave */
};

struct hf_state_events {
    /* Everything up to meta->applied_index is durable in SQLite (I4, R14). Borrowed for the call. */
    void (*on_durable)(void *data, const struct hf_store_meta *meta);
    /* A replicated setting has this value from now on ("" = it is gone): each one that is there after open and after a
     * swap, then each change. May be NULL. */
    void (*on_setting)(void *data, struct hf_slice name, struct hf_slice value);
    /* A user has this text from now on ("" = is gone): each one that is there after open and after a swap, then each
     * change, before the answers to the entry that made it. May be NULL. */
    void (*on_user)(void *data, struct hf_slice name, struct hf_slice text);
    /* The digest of the state at this index: from inside hf_state_open, and then after each entry. May be NULL. */
    void (*on_digest)(void *data, uint64_t index, const uint8_t digest[16]);
    /* Earliest expiry (log time ms, 0 = none) changed. */
    void (*on_next_due)(void *data, int64_t due_ms);
    /* After hf_state_feed returned false: half of the queue is applied, more entries may come. May be NULL. */
    void (*on_room)(void *data);
    /* What entries have changed (command/feed.h), as far as it is wanted, before the answers to them are told. May be
     * NULL. */
    void (*on_feed)(void *data, struct hf_slice records);
    /* In place of on_user after a suspension: name and text of all users, as hf_buf_put_slice writes them. */
    void (*on_users)(void *data, struct hf_slice list);
    /* The database is damaged, and the state has suspended itself. NULL: that is on_failed. */
    void (*on_damaged)(void *data, const char *why);
    /* The store or an entry failed: the node must stop. */
    void (*on_failed)(void *data, int err, const char *why);
    void *data;
};

/* Opens the store synchronously and starts the executor. *meta is what the database has (copied, configuration pointing
 * into memory owned by the state until close); hf_state_applied_index may be further, by redo files. */
HF_MUST_CHECK int hf_state_open(struct hf_env *env, const struct hf_state_config *config,
                                const struct hf_state_events *events, struct hf_stats *stats, struct hf_state **out,
                                struct hf_store_meta *meta, char *why, size_t why_size);
/* Put another database in the place of the present one (an installed snapshot). Ordered with what was given in before
 * (which still runs on the old database) and after (on the new one). The old database is closed without a commit;
 * its files stay. Then applied index, due times and settings are those of the new one, told through the events before
 * cb. A failure is on_failed (the node stops) and cb never comes. */
struct hf_state_swap {
    void *data;
    void (*cb)(struct hf_state_swap *swap); /* loop thread */
    const char *path;                       /* valid until cb */
    struct hf_store_meta meta;              /* out: of the new database; configuration borrowed for cb */
    void *impl;                             /* private */
};
void hf_state_swap(struct hf_state *st, struct hf_state_swap *swap);
/* Stops using the database and closes it without a commit; store.is_blank opens a state in this condition. Entries that
 * are under way or given in later end with is_failed, and no event comes from them. Reads that are under way may still
 * succeed, and later ones find nothing: the caller must discard those that depend on the state. Index, level and
 * settings stay as they were told. A swap that is asked for after this call ends it; an earlier one still gets its cb.
 */
void hf_state_suspend(struct hf_state *st);
bool hf_state_is_suspended(const struct hf_state *st);
/* Name and value of each setting that was reported, as hf_buf_put_slice writes them. Valid until the next event. */
struct hf_slice hf_state_settings(const struct hf_state *st);
/* Reports another member's settings and level at this index. From now on, those of the database and its users are not
 * reported, since they may be older. */
void hf_state_borrow(struct hf_state *st, uint64_t index, uint32_t level, struct hf_slice settings);
bool hf_state_is_borrowing(const struct hf_state *st);
/* Ends that after the entries given in so far, which must reach the borrowed index, by reporting everything. */
void hf_state_end_borrowing(struct hf_state *st);
/* The index that the reported settings and users reflect: the borrowed one, or else the applied one. */
uint64_t hf_state_reported_index(const struct hf_state *st);
/* Path and VFS of the present database, for copies of it. Loop thread; valid until a swap. */
const char *hf_state_path(const struct hf_state *st);
const char *hf_state_vfs(const struct hf_state *st);
/* The cluster's feature level as of the last applied entry whose effects were told (setting "level"). Loop thread. */
uint32_t hf_state_level(const struct hf_state *st);
/* What it was when this node ran last. It never falls, and the database may be from before it rose: the entries since
 * then are in the journal, and applied again a moment later. */
void hf_state_set_level_before(struct hf_state *st, uint32_t level);
/* What the wall clock is ahead of log time, as of the same entry; false: the log has not said so yet (0 then). */
bool hf_state_wall_offset(const struct hf_state *st, int64_t *offset_ms);

/* Live: count from the next commit on. */
void hf_state_set_commit_interval(struct hf_state *st, uint64_t commit_interval_ms);
void hf_state_set_commit_log_bytes(struct hf_state *st, uint64_t bytes); /* at most 192 MiB */
/* Live: a read whose reply of many values grows longer ends with an error, so that no reply takes memory without a
 * bound. At most 4 GiB, which is the default. */
void hf_state_set_reply_bytes(struct hf_state *st, uint64_t reply_bytes_max);

/* hf_feed_wants: for entries and reads that are given in from now on. */
void hf_state_want_feed(struct hf_state *st, unsigned wants);

/* Finishes all queued work, commits what a short time is enough for, closes. When many entries wait, as on a node that
 * lags, they are left to the next start: their callbacks, and those of reads behind them, tell of a failure. */
void hf_state_close(struct hf_state *st);

/* Gives a committed entry to the state. Every node does this with every entry, in the order of the log. `claimed` is
 * the request of whoever proposed the entry and waits for it (its `entry` is filled in here); NULL = nobody here does.
 * False: so much is waiting that no further entry should come until on_room. */
bool hf_state_feed(struct hf_state *st, struct hf_log_entry *e, struct hf_state_entry *claimed);
/* Log time as of the last entry whose cb was delivered, ms. Loop thread. */
int64_t hf_state_time_ms(const struct hf_state *st);

/* Both: loop thread; strict FIFO over both kinds together, but for reads that take long: they see this state or a later
 * one. Work posted in one loop turn goes as one job. */
void hf_state_apply(struct hf_state *st, struct hf_state_entry *req);
void hf_state_read(struct hf_state *st, struct hf_state_read *req);
/* Loop thread: this planned command is on its way into the log, and the rows of its keys may be read meanwhile. The
 * payload is not kept. */
void hf_state_expect(struct hf_state *st, uint16_t op, struct hf_slice payload);
/* Ask for a commit soon (before a marker snapshot); on_durable follows. */
void hf_state_commit(struct hf_state *st);

/* Index of the last entry whose cb was delivered / that was given in; entry bytes queued and not yet applied
 * (back-pressure). Loop thread. */
uint64_t hf_state_applied_index(const struct hf_state *st);
/* For how long the writer has not finished a step, 0 = it has nothing to do: a hung disk shows here. Loop thread. */
uint64_t hf_state_stall_ms(struct hf_state *st);
/* Report whether no entry is applied because the memory is full, and the writer fails or has stalled for patience_ms. A
 * state that is merely busy, for example with a long script, is not stuck. Loop thread. */
bool hf_state_is_stuck(struct hf_state *st, uint64_t patience_ms);
/* How far changes are ahead of the writer, on the scale of pressure.h. Loop thread. */
uint32_t hf_state_pressure(const struct hf_state *st);
uint64_t hf_state_queued_index(const struct hf_state *st);
uint64_t hf_state_queued_bytes(const struct hf_state *st);
/* Whether the queue or the memory is full; if so, on_room follows. */
bool hf_state_is_full(struct hf_state *st);

#endif
