/* store.h: the replicated state in one SQLite database (WAL mode), behind a cache of rows that holds all changes until
 * they are written. One thread at a time uses a store (the state thread; in the simulator the only thread), and another
 * one may write what was frozen. SQL never leaves this folder.
 *
 * Log time: a key is dead once log time >= its expiry. All functions here judge by log time only.
 * Every mutation happens between hf_store_begin and hf_store_end of one log entry. One transaction of SQLite brings all
 * changes up to an entry (durable: synchronous=FULL). Recovery = open, look at applied_index, replay from there (I3).
 * Local errors never become replies (R15): after an unexpected SQLite result the store is poisoned, hf_store_error()
 * tells, the owner stops the node. */
#ifndef HF_STORE_STORE_H
#define HF_STORE_STORE_H

#include "base/buf.h"
#include "base/err.h"
#include "base/stats.h"
#include "base/util.h"
#include "disk/disk.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct hf_store;

/* Opens or creates. HF_E_CORRUPT (quick check of the header and meta failed), HF_E_VERSION (newer schema or feature
 * level), HF_E_IO, HF_E_NOSPC, HF_E_LOCKED; `why` says which file, what is known and what to do. The time it takes
 * depends on the WAL, which is bounded, and not on the size of the state. */
HF_MUST_CHECK int hf_store_open(const struct hf_store_config *config, struct hf_stats *stats, struct hf_store **out,
                                char *why, size_t why_size);
/* Commits what is pending (unless poisoned), checkpoints and closes. */
void hf_store_close(struct hf_store *s);
/* Drops everything since the last commit and closes (tests; a poisoned store). */
void hf_store_abandon(struct hf_store *s);
/* As abandon, when the process is about to end: it leaves the rows' memory to that, because to free millions of them
 * takes seconds. Once in a process. */
void hf_store_leave(struct hf_store *s);
/* As abandon, while the writer is at work: it is returned, and to be freed when hf_writer_work has returned. */
struct hf_writer *hf_store_abandon_at_work(struct hf_store *s);

/* 0, or the error that poisoned the store; *text (may be NULL) gets a description, static lifetime of s. */
int hf_store_error(const struct hf_store *s, const char **text);

/* The entry between begin and end cannot be applied: drops everything since the last commit and poisons the store
 * with err. */
void hf_store_fail(struct hf_store *s, int err, const char *text);

const struct hf_store_meta *hf_store_meta(const struct hf_store *s);

/* ---- applying one entry -------------------------------------------------------------------------- */

/* index must be applied_index + 1. stamp_ms moves log time forward (never back). */
void hf_store_begin(struct hf_store *s, uint64_t index, uint64_t term, int64_t stamp_ms);
/* Delete at most n_max of what is due: keys in (expiry, key) order first, those of ended leases, items in the order of
 * (expiry, key, item), sessions. Returns how many, a session or a lease without keys counted as one. Called once by
 * every entry below HF_LEVEL_EXPIRY_PACE. */
unsigned hf_store_expire(struct hf_store *s, unsigned n_max);
/* The same with n_max for each of the four kinds, so that a backlog of keys does not delay leases and sessions. */
void hf_store_expire_each(struct hf_store *s, uint64_t n_max);
/* How often this entry has written a key, item, lease or session that expires, undone writes included. */
uint64_t hf_store_expiries_set(const struct hf_store *s);
/* Remember a configuration entry (bytes copied). */
void hf_store_set_configuration(struct hf_store *s, uint64_t index, struct hf_slice bytes);
/* entry_bytes feed the history hash. */
void hf_store_end(struct hf_store *s, struct hf_slice entry_bytes);

/* ---- undoing ------------------------------------------------------------------------------------- */

/* From hf_store_save on, all changes of keys, their items and leases can be taken back, until hf_store_undo does so or
 * hf_store_keep lets them be. Within an entry; not nested. Settings and sessions may not change meanwhile: a script or
 * transaction cannot set the former, and the result of a command is kept when all of it is done. What is selected stays
 * so. */
void hf_store_save(struct hf_store *s);
void hf_store_undo(struct hf_store *s);
void hf_store_keep(struct hf_store *s);

/* ---- rows ---------------------------------------------------------------------------------------- */

/* All functions on keys work in this database, 0 at first. Equal keys of two databases have nothing in common. */
void hf_store_select(struct hf_store *s, unsigned database);
unsigned hf_store_selected(const struct hf_store *s);
/* Each gets the keys of the other, in O(1). */
void hf_store_swap_databases(struct hf_store *s, unsigned a, unsigned b);

struct hf_row {
    enum hf_type type;
    uint64_t version;      /* revision: log index << 16 | position of the command in its entry (R1) */
    int64_t expires_at_ms; /* log time; 0 = never. Of a key with a lease: when that ends as of now (ignored by put) */
    uint64_t lease;        /* the key lives as long as this lease, 0 = has none */
    struct hf_slice value; /* borrowed until the next call on the store */
};

/* Longer keys must be refused before they are proposed: SQLite holds at most 10^9 bytes in one row, and a value may
 * have 512 MiB. */
#define HF_KEY_BYTES_MAX (256ull << 20)

/* Live row of a key; false when absent or dead. */
bool hf_store_get(struct hf_store *s, struct hf_slice key, struct hf_row *row);
/* As get, but without the value (TYPE, TTL, EXISTS). */
bool hf_store_peek(struct hf_store *s, struct hf_slice key, struct hf_row *row);
/* Insert or replace; row->value may not point into the store's memory. row->lease must be 0 or a live lease. */
void hf_store_put(struct hf_store *s, struct hf_slice key, const struct hf_row *row);
/* Change version and expiry only; the key has no lease afterwards. The key must be live. */
void hf_store_touch(struct hf_store *s, struct hf_slice key, uint64_t version, int64_t expires_at_ms);
/* As touch; the key lives as long as this lease, which must be live. */
void hf_store_attach(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t lease);
/* False when it was absent or dead (a dead row is removed all the same). */
bool hf_store_del(struct hf_store *s, struct hf_slice key);
/* In all databases, in O(1). */
void hf_store_clear(struct hf_store *s);
/* In the selected one, in O(1) for many keys: they are deleted later, a few an entry. False, and nothing is done: there
 * are more than a million, and no database is unused. */
bool hf_store_clear_selected(struct hf_store *s);
/* Live and dead-but-present rows of the selected database. */
uint64_t hf_store_count(const struct hf_store *s);
/* Keys with an expiry. */
uint64_t hf_store_count_expiring(const struct hf_store *s);
uint64_t hf_store_count_in(const struct hf_store *s, unsigned database,
                           uint64_t *expiring); /* the latter may be NULL */
/* Earliest expiry in log time of any key, item, lease or session, 0 = none. May be earlier than the truth, never later.
 */
int64_t hf_store_next_due_ms(struct hf_store *s);
int64_t hf_store_log_time_ms(const struct hf_store *s);

/* Visit live keys in the store's scan order starting at cursor (0 = from the start); value is not loaded. cb
 * returns false to stop after this key (it must not call the store). At least `count` rows are visited when there are
 * as many; all rows of one cursor position are visited together, so the returned cursor (0 = finished) never skips a
 * key that is present throughout, on any node. */
typedef bool (*hf_store_visit_cb)(void *data, struct hf_slice key, const struct hf_row *row);
uint64_t hf_store_scan(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data);
/* A live key, each as likely as any other when rnd is random; false when there is none. key is borrowed. */
bool hf_store_random(struct hf_store *s, uint64_t rnd, struct hf_slice *key);

/* Grows with what is looked at and changed: keys, items, bytes, each as much as it costs about. The same command on the
 * same state adds as much on every node. */
uint64_t hf_store_work(const struct hf_store *s);

/* Many keys are about to be looked up: hf_store_expect notes each (borrowed until the next call of read_ahead), and
 * hf_store_read_ahead reads them together, which costs a fraction of reading each in its turn. Between entries.
 * It leaves the rest out when another thread sets *is_ending (NULL: none does). */
void hf_store_expect(struct hf_store *s, unsigned database, struct hf_slice key);
void hf_store_read_ahead(struct hf_store *s, const atomic_bool *is_ending);
/* Report whether lookups have lately waited for the disk: then even a few keys are better read ahead. Once for each
 * group of commands, always by the same thread. */
bool hf_store_is_cold(struct hf_store *s);

/* ---- changes of keys ----------------------------------------------------------------------------- */

/* What became of a key, for those who wait for it or listen. */
struct hf_change {
    struct hf_slice key;
    unsigned database;          /* number */
    bool is_all;                /* all keys of the database are gone, or others: there is no key */
    enum hf_type before, after; /* HF_TYPE_NONE: it is absent */
    bool has_expired;           /* what it held was dead already, or is removed for that */
    bool is_expiry_changed, has_expiry;
    uint64_t items_before, items; /* of a collection */
};
/* From now on changes are noted, or not. Between entries. */
void hf_store_note_changes(struct hf_store *s, bool is_on);
/* Visits what was noted since the last call, in order, and forgets it. cb must not call the store. */
void hf_store_take_changes(struct hf_store *s, void (*cb)(void *data, const struct hf_change *change), void *data);

/* ---- settings ------------------------------------------------------------------------------------ */

/* Replicated settings: a few named values that are the same on every node, part of the digest (an empty table changes
 * nothing in it). Names are short words ("level", "config.heartbeat-ms"). Written between begin and end only; copied;
 * larger or more ones must be refused before they are proposed. hf_store_clear leaves them alone. */
#define HF_SETTING_NAME_MAX  64u
#define HF_SETTING_VALUE_MAX 4096u
#define HF_SETTINGS_MAX      256u
void hf_store_setting_put(struct hf_store *s, struct hf_slice name, struct hf_slice value); /* "" deletes */
/* False when absent; the value is borrowed until the next call on the store. */
bool hf_store_setting_get(struct hf_store *s, struct hf_slice name, struct hf_slice *value);
/* The cluster's feature level (entry.h) at this point of the log. A malformed value is above every level. */
static inline uint32_t hf_store_level(struct hf_store *s)
{
    struct hf_slice value;
    int64_t level;

    if (!hf_store_setting_get(s, hf_slice_str("level"), &value))
        return 1;
    return hf_parse_int64(value, &level) && level >= 1 && level <= UINT32_MAX ? (uint32_t)level : UINT32_MAX;
}
/* In byte order of the names; cb must not call the store. */
void hf_store_setting_visit(struct hf_store *s, void (*cb)(void *data, struct hf_slice name, struct hf_slice value),
                            void *data);

/* Scripts and libraries of functions: named texts that are no keys. Part of the digest (none changes nothing in it); in
 * memory, all of them. hf_store_clear leaves them alone. Changed between begin and end only, not while a command may be
 * undone; copied. */
#define HF_SCRIPT_NAME_MAX   257u
#define HF_SCRIPTS_MAX       16384u
#define HF_SCRIPTS_BYTES_MAX (64u << 20) /* of names and texts together */
/* Insert or replace. False, and nothing is done: there is no room. */
bool hf_store_script_put(struct hf_store *s, struct hf_slice name, struct hf_slice text);
/* False when there is none. */
bool hf_store_script_delete(struct hf_store *s, struct hf_slice name);
/* Likewise; the text is borrowed until the next change of a script. */
bool hf_store_script_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text);
/* Those whose names begin like this, in byte order; cb returns false to stop, and must not change any. */
void hf_store_script_visit(struct hf_store *s, struct hf_slice prefix,
                           bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data);

/* Users and what they may do (acl/acl.h): a text for each name. They are kept like scripts, which cannot take their
 * room. */
#define HF_USER_NAME_MAX   255u
#define HF_USERS_MAX       10000u
#define HF_USERS_BYTES_MAX (64u << 20) /* of names and texts together */
/* Insert or replace; "" deletes. False, and nothing is done: there is no room. */
bool hf_store_user_put(struct hf_store *s, struct hf_slice name, struct hf_slice text);
/* False when there is none; the text is borrowed until the next change of a user or script. */
bool hf_store_user_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text);
/* In byte order of the names; cb must not change any. */
void hf_store_user_visit(struct hf_store *s, void (*cb)(void *data, struct hf_slice name, struct hf_slice text),
                         void *data);

/* What the wall clock is ahead of log time (store.h speaks of log time only): absolute times of clients are translated
 * by it. Kept as a setting; 0 until one was written. Written between begin and end only. */
#define HF_SETTING_OFFSET "clock.offset-ms"
void hf_store_set_wall_offset(struct hf_store *s, int64_t offset_ms);
int64_t hf_store_wall_offset_ms(struct hf_store *s);

/* ---- leases -------------------------------------------------------------------------------------- */

/* A lease is a common end of life of the keys that are attached to it: a row whose expiry column holds -(lease id).
 * Such a key is live while its lease is; when that ends (log time, or revoked) all its keys are dead at once, and
 * hf_store_expire removes them, a few an entry, in (lease id, key) order after those that are due by themselves, and
 * the lease's row with the last of them. Leases live in memory and in table `leases`, are part of the digest (none
 * changes nothing in it), and survive hf_store_clear, which removes only keys. All but the last three between begin and
 * end. */
#define HF_LEASES_MAX 65536u /* those that have ended and are not removed yet included */
struct hf_lease {
    uint64_t id; /* the revision of its grant; never reused; < 2^63 */
    int64_t ttl_ms, expires_at_ms;
};
/* Insert, or replace a live one of this id. False: HF_LEASES_MAX are there. */
bool hf_store_lease_put(struct hf_store *s, const struct hf_lease *lease);
/* Ends it now; false when there is none alive. */
bool hf_store_lease_end(struct hf_store *s, uint64_t id);
/* False when there is none alive by log time. */
bool hf_store_lease_get(struct hf_store *s, uint64_t id, struct hf_lease *out);
/* Live ones in ascending order of id, from the first >= from; cb returns false to stop and must not call the store. */
void hf_store_lease_visit(struct hf_store *s, uint64_t from, bool (*cb)(void *data, const struct hf_lease *lease),
                          void *data);
/* Its live keys in byte order, at most n_max; cb must not call the store. */
void hf_store_lease_keys(struct hf_store *s, uint64_t id, uint32_t n_max, void (*cb)(void *data, struct hf_slice key),
                         void *data);

/* ---- sessions ------------------------------------------------------------------------------------ */

/* Sessions of clients and the results of their writes (Raft dissertation 6.3). In memory and in tables `sessions` and
 * `results`; part of the digest; hf_store_clear leaves them alone. Bounded by the limits here, which are part of the
 * replicated semantics. A session that log time has passed does not exist any more for any function here;
 * hf_store_expire removes its rows (one session counts as one of n_max). */
#define HF_SESSIONS_MAX              65536u
#define HF_SESSION_RESULTS_MAX       1024u         /* of one session */
#define HF_SESSION_RESULT_BYTES_MAX  (16u << 10)   /* a longer reply is not kept, only that there was one */
#define HF_SESSIONS_RESULT_BYTES_MAX (64ull << 20) /* of all sessions: replies and HF_SESSION_RESULT_OVERHEAD each */
#define HF_SESSION_RESULT_OVERHEAD   64u
struct hf_session {
    uint64_t id; /* the revision of its opening; never reused; < 2^63 */
    int64_t ttl_ms, expires_at_ms;
    uint64_t lowest_seq; /* results below are dropped: their client has said that it has them */
    uint32_t n_results;  /* out only */
};
struct hf_session_result {
    uint64_t seq;
    uint64_t hash[2];      /* of the command's words */
    struct hf_slice reply; /* flat; borrowed until the next call on the store that writes */
    bool is_dropped;       /* the reply was too long to be kept */
};
/* Insert, or replace ttl, expiry and lowest_seq of a live one (which may only rise: results below are dropped). False:
 * HF_SESSIONS_MAX are there. */
bool hf_store_session_put(struct hf_store *s, const struct hf_session *session);
/* With its results; false when there is none alive. */
bool hf_store_session_close(struct hf_store *s, uint64_t id);
bool hf_store_session_get(struct hf_store *s, uint64_t id, struct hf_session *out);
void hf_store_session_visit(struct hf_store *s, uint64_t from, bool (*cb)(void *data, const struct hf_session *session),
                            void *data);
/* Whether one more result may be kept for this session, whatever its size (HF_SESSION_RESULTS_MAX, and room for the
 * longest reply under HF_SESSIONS_RESULT_BYTES_MAX). */
bool hf_store_session_has_room(struct hf_store *s, uint64_t id);
/* Keep a result; there must be room, none of this seq yet, and seq >= lowest_seq. reply longer than
 * HF_SESSION_RESULT_BYTES_MAX: is_dropped. Copied. */
void hf_store_session_keep(struct hf_store *s, uint64_t id, const struct hf_session_result *result);
/* One that the client has; absent ones do not matter. */
void hf_store_session_forget(struct hf_store *s, uint64_t id, uint64_t seq);
bool hf_store_session_result(struct hf_store *s, uint64_t id, uint64_t seq, struct hf_session_result *out);
/* Live sessions, live leases (status). */
uint32_t hf_store_session_count(const struct hf_store *s);
uint32_t hf_store_lease_count(const struct hf_store *s);

/* ---- copies and files at rest -------------------------------------------------------------------- */

/* What a database file says about itself. */
struct hf_store_info {
    struct hf_store_meta meta; /* its configuration points into `configuration` */
    struct hf_buf configuration;
    uint32_t level;      /* setting "level" (decimal digits), 1 when absent */
    uint64_t file_bytes; /* of the main file */
};
void hf_store_info_free(struct hf_store_info *info);

/* As inspect, and then everything that can be checked: quick_check, the digest recomputed from the rows and compared,
 * counters. Reads the whole file. progress (may be NULL) gets done and total rows and returns false to give up
 * (HF_E_CANCELED). Any thread. */
HF_MUST_CHECK int hf_store_verify(const char *path, const char *vfs, struct hf_store_info *info,
                                  bool (*progress)(void *data, uint64_t done, uint64_t total), void *data, char *why,
                                  size_t why_size);
/* As verify, without the structure of the file and the index of expiries: the digest recomputed from the rows, and the
 * counters. For a file whose bytes are known to be those of a sound one (their hash was compared). Any number of
 * threads work on it at the same time: each takes a share of the rows after the other until none is left. progress (may
 * be NULL) comes from all of them. */
struct hf_store_digest;
struct hf_store_digest *hf_store_digest_new(const char *path, const char *vfs,
                                            bool (*progress)(void *data, uint64_t done, uint64_t total), void *data);
HF_MUST_CHECK int hf_store_digest_work(struct hf_store_digest *d, char *why, size_t why_size);
/* When all that worked have returned, without an error: is it the digest that the file states? */
HF_MUST_CHECK int hf_store_digest_check(struct hf_store_digest *d, struct hf_store_info *info, char *why,
                                        size_t why_size);
void hf_store_digest_free(struct hf_store_digest *d);

/* ---- durability ---------------------------------------------------------------------------------- */

/* All changes stay in memory until the store freezes them and the writer puts them into the database: one generation at
 * a time, while the next one grows. The two may work on two threads:
 *
 *   the store's thread   hf_store_freeze, later hf_store_settle
 *   the writer's         hf_writer_work, in between
 *
 * A synchronous owner calls hf_store_commit alone. */
struct hf_writer *hf_store_writer(struct hf_store *s);
/* Between entries, when the writer has nothing to do and the last generation is taken over. False: there is nothing to
 * write. */
bool hf_store_freeze(struct hf_store *s);
/* The store reads nothing for now: whoever has the writer calls this a few times a second at least, after reads and
 * entries, so that the database's log can start again from its beginning. What reads have lent is gone then. */
void hf_store_rest(struct hf_store *s);
/* The generation is durable: takes over about n_max rows. True when it is done. */
bool hf_store_settle(struct hf_store *s, uint64_t n_max);
/* Memory of changes that are not with the writer yet, of those that are, and what rows may have in all. */
uint64_t hf_store_changed_bytes(const struct hf_store *s);
uint64_t hf_store_frozen_bytes(const struct hf_store *s);
/* All of memory_max that no eviction gives back: both of these, and the tables. */
uint64_t hf_store_held_bytes(const struct hf_store *s);
uint64_t hf_store_memory_max(const struct hf_store *s);
/* Collections that were deleted wait to be freed: freeze, even when no entry has come. */
bool hf_store_has_garbage(const struct hf_store *s);
/* Frees some of the memory that FLUSHALL has left; false when nothing is left. */
bool hf_store_free_some(struct hf_store *s, uint64_t n_max);

/* Freezes, writes and takes over all that was applied. Afterwards durable_index == applied_index. */
HF_MUST_CHECK int hf_store_commit(struct hf_store *s);
/* Whether there is nothing for hf_store_commit to do. */
bool hf_store_is_durable(const struct hf_store *s);
/* A part of it, of n_max rows at most. True when nothing is left to do, garbage included, or the store is poisoned. */
bool hf_store_commit_some(struct hf_store *s, uint64_t n_max);
/* Tells by the gauge store_reusable_bytes how much of the file is free for new rows. */
#define HF_STORE_REUSABLE_HELP "Free space inside the state database, which new rows take first"
void hf_store_measure(struct hf_store *s);
/* Everything up to this index survives a power loss. */
uint64_t hf_store_durable_index(const struct hf_store *s);
/* Meta as of the last commit (what a marker snapshot at durable_index states). */
const struct hf_store_meta *hf_store_durable_meta(const struct hf_store *s);
/* PRAGMA quick_check: HF_E_CORRUPT with text. Slow. */
HF_MUST_CHECK int hf_store_check(struct hf_store *s, char *why, size_t why_size);
/* Recompute the digest from all rows and compare with the incremental one (tests, DEBUG). */
bool hf_store_digest_is_right(struct hf_store *s);

#endif
