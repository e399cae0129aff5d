/* store.h: the replicated state: one SQLite database in WAL mode, and a row cache that holds all changes until they are
 * written. One thread at a time uses a store (the state thread, or the simulator's only thread), while another may
 * write the frozen changes. No SQL leaves src/storage.
 *
 * All functions use log time only: a key has expired once log time >= its expiry. Every change happens between
 * hf_store_begin and hf_store_end of one log entry. One SQLite transaction stores all changes up to an entry durably
 * (synchronous=FULL), so recovery opens the database and replays the log after applied_index (I3).
 *
 * Local errors never become replies (R15). An unexpected SQLite result poisons the store, hf_store_error returns the
 * cause, and the owner stops the node. */
#ifndef HF_STORE_STORE_H
#define HF_STORE_STORE_H

#include "base/buf.h"
#include "base/err.h"
#include "base/stats.h"
#include "base/util.h"
#include "disk/disk.h"

#include <stdatomic.h>
#include <stdint.h>

struct hf_store;

/* Opens or creates the database. Returns HF_E_CORRUPT if the header or the metadata is damaged, HF_E_VERSION for a
 * newer schema or feature level, HF_E_IO, HF_E_NOSPC or HF_E_LOCKED; `why` names the file, the cause and the remedy.
 * The time depends on the WAL, which is bounded, and not on the size of the state. */
HF_MUST_CHECK int hf_store_open(const struct hf_store_config *config, struct hf_stats *stats, struct hf_store **out,
                                char *why, size_t why_size);
/* Commits pending changes unless the store is poisoned, checkpoints, and closes. */
void hf_store_close(struct hf_store *s);
/* Discards all changes since the last commit and closes. For tests and poisoned stores. */
void hf_store_abandon(struct hf_store *s);
/* Like hf_store_abandon, for a process that is about to exit. The rows are not freed, because freeing millions takes
 * seconds. Allowed once per process. */
void hf_store_leave(struct hf_store *s);
/* Like hf_store_abandon, while the writer is working. Returns the writer; free it after hf_writer_work has returned. */
struct hf_writer *hf_store_abandon_at_work(struct hf_store *s);

/* Returns the error that poisoned the store, or 0. If text is not NULL, it receives a description that lives as long as
 * s. */
int hf_store_error(const struct hf_store *s, const char **text);

/* For an entry that cannot be applied: discards all changes since the last commit and poisons the store with err. */
void hf_store_fail(struct hf_store *s, int err, const char *text);

const struct hf_store_meta *hf_store_meta(const struct hf_store *s);

/* ---- applying one entry -------------------------------------------------------------------------- */

/* index must be applied_index + 1. stamp_ms advances log time, and never moves it back. */
void hf_store_begin(struct hf_store *s, uint64_t index, uint64_t term, int64_t stamp_ms);
/* Deletes at most n_max expired objects, in this order: keys by (expiry, key), keys of ended leases, items by (expiry,
 * key, item), sessions. Returns their number; a session, or a lease without keys, counts as one. Every entry below
 * HF_LEVEL_EXPIRY_PACE calls it once. */
unsigned hf_store_expire(struct hf_store *s, unsigned n_max);
/* The same with n_max for each of the four kinds, so that a backlog of keys does not delay leases and sessions. From
 * HF_LEVEL_STEPS on, long names end a kind earlier. */
void hf_store_expire_each(struct hf_store *s, uint64_t n_max);
/* The number of times this entry has written a key, item, lease or session with an expiry, including undone writes. */
uint64_t hf_store_expiries_set(const struct hf_store *s);
/* Records a configuration entry. The bytes are copied. */
void hf_store_set_configuration(struct hf_store *s, uint64_t index, struct hf_slice bytes);
/* entry_bytes are added to the history hash. */
void hf_store_end(struct hf_store *s, struct hf_slice entry_bytes);

/* ---- undoing ------------------------------------------------------------------------------------- */

/* hf_store_save sets a savepoint within an entry. hf_store_undo reverts all later changes of keys, items and leases;
 * hf_store_keep keeps them. Both end the innermost savepoint, and an outer one can still revert what an inner one has
 * kept. Savepoints do not cover the selected database and the scripts. Settings and sessions must not change meanwhile:
 * scripts and transactions cannot change settings, and a command's result is stored after it has finished. */
void hf_store_save(struct hf_store *s);
void hf_store_undo(struct hf_store *s);
void hf_store_keep(struct hf_store *s);
/* Reports whether a savepoint is set. */
bool hf_store_may_undo(const struct hf_store *s);

/* ---- rows ---------------------------------------------------------------------------------------- */

/* Selects the database for all functions on keys; initially 0. Equal keys in two databases are independent. */
void hf_store_select(struct hf_store *s, unsigned database);
unsigned hf_store_selected(const struct hf_store *s);
/* Exchanges the keys of two databases in O(1). */
void hf_store_swap_databases(struct hf_store *s, unsigned a, unsigned b);

struct hf_row {
    enum hf_type type;
    uint64_t version;      /* revision: log index << 16 | position of the command in its entry (R1) */
    int64_t expires_at_ms; /* log time; 0 = never. With a lease: its current end (put ignores it) */
    uint64_t lease;        /* the key lives as long as this lease; 0 = none */
    struct hf_slice value; /* borrowed until the next call on the store */
};

/* Longer keys must be refused before they are proposed: SQLite holds at most 10^9 bytes in one row, and a value may
 * have 512 MiB. */
#define HF_KEY_BYTES_MAX (256ull << 20)

/* Gets the row of a key. Returns false if the key is absent or has expired. */
bool hf_store_get(struct hf_store *s, struct hf_slice key, struct hf_row *row);
/* Like hf_store_get, without the value (TYPE, TTL, EXISTS). */
bool hf_store_peek(struct hf_store *s, struct hf_slice key, struct hf_row *row);
/* Inserts or replaces. row->value must not point into the store's memory. row->lease must be 0 or a live lease. */
void hf_store_put(struct hf_store *s, struct hf_slice key, const struct hf_row *row);
/* Changes only the version and the expiry, and detaches any lease. The key must be live. */
void hf_store_touch(struct hf_store *s, struct hf_slice key, uint64_t version, int64_t expires_at_ms);
/* Like hf_store_touch, but attaches the key to this lease, which must be live. */
void hf_store_attach(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t lease);
/* Returns false if the key was absent or had expired. An expired row is removed too. */
bool hf_store_del(struct hf_store *s, struct hf_slice key);
/* Deletes the keys of all databases except HF_DATABASE_BROKER in O(1). */
void hf_store_clear(struct hf_store *s);
/* Deletes the keys of the selected database. For many keys it takes O(1), and each later entry removes a few rows.
 * Returns false and does nothing if too few databases are unused, and the keys are too many to delete at once: more
 * than a million, or beyond bytes_max (steps.h). */
bool hf_store_clear_selected(struct hf_store *s, uint64_t bytes_max);
/* The number of rows in the selected database, including expired ones that are not deleted yet. */
uint64_t hf_store_count(const struct hf_store *s);
/* The number of keys with an expiry. */
uint64_t hf_store_count_expiring(const struct hf_store *s);
uint64_t hf_store_count_in(const struct hf_store *s, unsigned database, uint64_t *expiring); /* expiring may be NULL */
/* The earliest expiry of any key, item, lease or session, in log time; 0 = none. The result may be too early, but is
 * never too late. */
int64_t hf_store_next_due_ms(struct hf_store *s);
int64_t hf_store_log_time_ms(const struct hf_store *s);

/* Visits live keys in scan order from `cursor` (0 = the start), without loading values. cb returns false to stop after
 * this key, and must not call the store. At least `count` rows are visited if that many remain. All rows at one
 * position are visited together, so the returned cursor (0 = finished) never skips a key that is present throughout the
 * scan, on any node. */
typedef bool (*hf_store_visit_cb)(void *data, struct hf_slice key, const struct hf_row *row);
uint64_t hf_store_scan(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data);
/* Picks a live key, uniformly if rnd is random. Returns false if there is none. *key is borrowed. */
bool hf_store_random(struct hf_store *s, uint64_t rnd, struct hf_slice *key);

/* A counter of the keys, items and bytes read and changed, weighted by their approximate cost. The same command on the
 * same state adds the same amount on every node. */
uint64_t hf_store_work(const struct hf_store *s);

/* Prefetching, between entries. hf_store_expect records a key, which is borrowed until hf_store_read_ahead. That call
 * reads all recorded keys together, at a fraction of the cost of separate lookups. It stops early if another thread
 * sets *is_ending, which may be NULL. */
void hf_store_expect(struct hf_store *s, unsigned database, struct hf_slice key);
void hf_store_read_ahead(struct hf_store *s, const atomic_bool *is_ending);
/* Instead of that call: only loads cached rows into the processor's cache. */
void hf_store_prefetch(struct hf_store *s);
/* Returns whether recent lookups have waited for the disk, in which case prefetching pays even for a few keys. Call it
 * once per group of commands, always on the same thread. */
bool hf_store_is_cold(struct hf_store *s);

/* ---- changes of keys ----------------------------------------------------------------------------- */

/* A change of a key, for blocked clients and subscribers. */
struct hf_change {
    struct hf_slice key;
    uint64_t realm;             /* realms.h; 0 = the root */
    unsigned database;          /* number */
    bool is_all;                /* all keys of the database were deleted or replaced; `key` is not set */
    enum hf_type before, after; /* HF_TYPE_NONE = absent */
    bool has_expired;           /* the old value had expired, or is removed because it has */
    bool is_expiry_changed, has_expiry;
    uint64_t items_before, items; /* of a collection */
    uint64_t ended_lease;         /* with has_expired: the lease that the key was attached to, or 0 */
};
/* Turns the recording of changes on or off. Between entries. */
void hf_store_note_changes(struct hf_store *s, bool is_on);
/* Visits the changes recorded since the last call, in order, and discards them. cb must not call the store. */
void hf_store_take_changes(struct hf_store *s, void (*cb)(void *data, const struct hf_change *change), void *data);

/* ---- settings ------------------------------------------------------------------------------------ */

/* Replicated settings are a few named values, such as "level" and "config.heartbeat-ms". They are part of the digest,
 * to which an empty table adds nothing. They may change only between begin and end, and are copied. Values beyond these
 * limits must be refused before they are proposed. hf_store_clear does not affect them. */
#define HF_SETTING_NAME_MAX  64u
#define HF_SETTING_VALUE_MAX 4096u
#define HF_SETTINGS_MAX      256u
void hf_store_setting_put(struct hf_store *s, struct hf_slice name, struct hf_slice value); /* "" deletes */
/* Returns false if the setting is absent. The value is borrowed until the next call on the store. */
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
/* Visits in byte order of the names. cb must not call the store. */
void hf_store_setting_visit(struct hf_store *s, void (*cb)(void *data, struct hf_slice name, struct hf_slice value),
                            void *data);

/* Scripts and function libraries are named texts outside the keyspace. All are kept in memory. They are part of the
 * digest, to which an empty table adds nothing. They may change only between begin and end, and not under a savepoint,
 * and are copied. hf_store_clear does not affect them. */
#define HF_SCRIPT_NAME_MAX   257u
#define HF_SCRIPTS_MAX       16384u
#define HF_SCRIPTS_BYTES_MAX (64u << 20) /* of names and texts together */
/* Inserts or replaces. Returns false and does nothing if a limit would be exceeded. */
bool hf_store_script_put(struct hf_store *s, struct hf_slice name, struct hf_slice text);
/* Returns false if there is no such script. */
bool hf_store_script_delete(struct hf_store *s, struct hf_slice name);
/* Likewise. The text is borrowed until the next change of a script. */
bool hf_store_script_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text);
/* Visits the scripts with this prefix in byte order. cb returns false to stop, and must not change any script. */
void hf_store_script_visit(struct hf_store *s, struct hf_slice prefix,
                           bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data);

/* Users, each with a text of its rules (acl/acl.h). They are stored like scripts, but have separate limits. */
#define HF_USER_NAME_MAX   255u
#define HF_USERS_MAX       10000u
#define HF_USERS_BYTES_MAX (64u << 20) /* of names and texts together */
/* Inserts or replaces; "" deletes. Returns false and does nothing if a limit would be exceeded. */
bool hf_store_user_put(struct hf_store *s, struct hf_slice name, struct hf_slice text);
/* Returns false if there is no such user. The text is borrowed until the next change of a user or script. */
bool hf_store_user_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text);
/* Visits in byte order of the names. cb must not change any user. */
void hf_store_user_visit(struct hf_store *s, void (*cb)(void *data, struct hf_slice name, struct hf_slice text),
                         void *data);

/* The wall clock minus log time, which converts clients' absolute times. It is stored as a setting, and is 0 until
 * first written. It may change only between begin and end. */
#define HF_SETTING_OFFSET "clock.offset-ms"
void hf_store_set_wall_offset(struct hf_store *s, int64_t offset_ms);
int64_t hf_store_wall_offset_ms(struct hf_store *s);

/* ---- leases -------------------------------------------------------------------------------------- */

/* A lease is a common lifetime for the keys attached to it, whose expiry column holds the negated lease id. When the
 * lease expires or is revoked, all its keys expire at once. hf_store_expire then removes a few per entry, in (lease id,
 * key) order and after the keys with an expiry of their own, and removes the lease with its last key.
 *
 * Leases are kept in memory and in table `leases`. They are part of the digest, to which an empty table adds nothing,
 * and survive hf_store_clear. The first two functions may be called only between begin and end. */
#define HF_LEASES_MAX 65536u /* including ended leases that are not removed yet */
struct hf_lease {
    uint64_t id; /* the revision of its grant; never reused; < 2^63 */
    int64_t ttl_ms, expires_at_ms;
};
/* Inserts a lease, or replaces the live one with this id. Returns false if HF_LEASES_MAX exist. */
bool hf_store_lease_put(struct hf_store *s, const struct hf_lease *lease);
/* Ends the lease now. Returns false if it is not live. */
bool hf_store_lease_end(struct hf_store *s, uint64_t id);
/* Returns false if the lease is not live. */
bool hf_store_lease_get(struct hf_store *s, uint64_t id, struct hf_lease *out);
/* Visits live leases with id >= from in ascending order. cb returns false to stop, and must not call the store. */
void hf_store_lease_visit(struct hf_store *s, uint64_t from, bool (*cb)(void *data, const struct hf_lease *lease),
                          void *data);
/* Visits at most n_max live keys of the lease in byte order. cb must not call the store. */
void hf_store_lease_keys(struct hf_store *s, uint64_t id, uint32_t n_max, void (*cb)(void *data, struct hf_slice key),
                         void *data);

/* ---- sessions ------------------------------------------------------------------------------------ */

/* Client sessions and the results of their writes (Raft dissertation, section 6.3). They are kept in memory and in the
 * tables `sessions` and `results`, are part of the digest, and survive hf_store_clear. The limits below are part of the
 * replicated semantics. All functions treat an expired session as absent. hf_store_expire removes its rows, and counts
 * it as one of n_max. */
#define HF_SESSIONS_MAX              65536u
#define HF_SESSION_RESULTS_MAX       1024u         /* of one session */
#define HF_SESSION_RESULT_BYTES_MAX  (16u << 10)   /* of a longer reply, only its existence is kept */
#define HF_SESSIONS_RESULT_BYTES_MAX (64ull << 20) /* of all replies, plus the overhead for each */
#define HF_SESSION_RESULT_OVERHEAD   64u
struct hf_session {
    uint64_t id; /* the revision of its opening; never reused; < 2^63 */
    int64_t ttl_ms, expires_at_ms;
    uint64_t lowest_seq; /* the client has acknowledged all lower results, and they are deleted */
    uint32_t n_results;  /* out only */
};
struct hf_session_result {
    uint64_t seq;
    uint64_t hash[2];      /* of the command's words */
    struct hf_slice reply; /* flat; borrowed until the next call on the store that writes */
    bool is_dropped;       /* the reply was too long to be kept */
};
/* Inserts a session, or replaces the ttl, expiry and lowest_seq of a live one. lowest_seq may only increase, and
 * results below it are deleted. Returns false if HF_SESSIONS_MAX exist. */
bool hf_store_session_put(struct hf_store *s, const struct hf_session *session);
/* Deletes the session and its results. Returns false if it is not live. */
bool hf_store_session_close(struct hf_store *s, uint64_t id);
bool hf_store_session_get(struct hf_store *s, uint64_t id, struct hf_session *out);
void hf_store_session_visit(struct hf_store *s, uint64_t from, bool (*cb)(void *data, const struct hf_session *session),
                            void *data);
/* Whether the session can store one more result of any size, within HF_SESSION_RESULTS_MAX and
 * HF_SESSIONS_RESULT_BYTES_MAX. */
bool hf_store_session_has_room(struct hf_store *s, uint64_t id);
/* Stores a copy of a result. There must be room, the seq must be new, and seq >= lowest_seq. A reply longer than
 * HF_SESSION_RESULT_BYTES_MAX is stored as is_dropped. */
void hf_store_session_keep(struct hf_store *s, uint64_t id, const struct hf_session_result *result);
/* Deletes a result that the client has acknowledged, if it exists. */
void hf_store_session_forget(struct hf_store *s, uint64_t id, uint64_t seq);
bool hf_store_session_result(struct hf_store *s, uint64_t id, uint64_t seq, struct hf_session_result *out);
/* The numbers of live sessions and leases, for status reports. */
uint32_t hf_store_session_count(const struct hf_store *s);
uint32_t hf_store_lease_count(const struct hf_store *s);

/* ---- verification of closed files ---------------------------------------------------------------- */

/* The metadata of a database file. */
struct hf_store_info {
    struct hf_store_meta meta; /* its configuration points into `configuration` */
    struct hf_buf configuration;
    uint32_t level;       /* setting "level" (decimal digits), 1 when absent */
    uint64_t file_bytes;  /* of the main file */
    uint64_t broker_rows; /* in HF_DATABASE_BROKER */
};
void hf_store_info_free(struct hf_store_info *info);

/* Reads the metadata of a closed file, and verifies the whole file: quick_check, the digest recomputed from the rows,
 * and the counters. progress (may be NULL) receives the rows done and their total, and returns false to cancel
 * (HF_E_CANCELED). Any thread. */
HF_MUST_CHECK int hf_store_verify(const char *path, const char *vfs, struct hf_store_info *info,
                                  bool (*progress)(void *data, uint64_t done, uint64_t total), void *data, char *why,
                                  size_t why_size);
/* Like hf_store_verify, but checks neither the file's structure nor the expiry indexes. Use it for a file whose hash
 * matches that of a sound one. Any number of threads may call hf_store_digest_work at the same time; each takes ranges
 * of rows until none is left. All of them call progress, which may be NULL. */
struct hf_store_digest;
struct hf_store_digest *hf_store_digest_new(const char *path, const char *vfs,
                                            bool (*progress)(void *data, uint64_t done, uint64_t total), void *data);
HF_MUST_CHECK int hf_store_digest_work(struct hf_store_digest *d, char *why, size_t why_size);
/* After all workers have returned without an error: compares the result with the digest stored in the file. */
HF_MUST_CHECK int hf_store_digest_check(struct hf_store_digest *d, struct hf_store_info *info, char *why,
                                        size_t why_size);
void hf_store_digest_free(struct hf_store_digest *d);

/* ---- durability ---------------------------------------------------------------------------------- */

/* Changes stay in memory until the store freezes them into a generation and the writer (disk/disk.h) commits it. One
 * generation is written at a time, while the next one accumulates. The two sides may run on different threads:
 *
 *   state thread    hf_store_freeze, and later hf_store_settle
 *   writer thread   hf_writer_work, in between
 *
 * A single-threaded owner needs only hf_store_commit. */
struct hf_writer *hf_store_writer(struct hf_store *s);
/* Call between entries, when the writer is idle and the last generation is settled. Returns false if there is nothing
 * to write. */
bool hf_store_freeze(struct hf_store *s);
/* Ends the store's read transaction, so that the WAL can be reset, and invalidates all borrowed data. The owner must
 * call it after reads and entries, at least a few times a second. */
void hf_store_rest(struct hf_store *s);
/* Once the generation is durable: marks about n_max of its rows as clean. Returns true when all are settled. */
bool hf_store_settle(struct hf_store *s, uint64_t n_max);
/* The memory used by changes that are not frozen, and by those that are. */
uint64_t hf_store_changed_bytes(const struct hf_store *s);
uint64_t hf_store_frozen_bytes(const struct hf_store *s);
/* The memory that eviction cannot free: both of the above, and the hash tables. */
uint64_t hf_store_held_bytes(const struct hf_store *s);
/* The size of the existing pages that the next generation rewrites if each changed row is on another page. */
uint64_t hf_store_touched_bytes(const struct hf_store *s);
/* The limit for hf_store_held_bytes: changes_max of the configuration. */
uint64_t hf_store_memory_max(const struct hf_store *s);
/* Whether deleted collections remain to be freed. If so, freeze even if no entry was applied. */
bool hf_store_has_garbage(const struct hf_store *s);
/* Frees some of the memory that FLUSHALL has left. Returns false if none is left. */
bool hf_store_free_some(struct hf_store *s, uint64_t n_max);

/* Freezes, writes and settles all applied changes. Afterwards durable_index == applied_index. */
HF_MUST_CHECK int hf_store_commit(struct hf_store *s);
/* Whether hf_store_commit has nothing to do. */
bool hf_store_is_durable(const struct hf_store *s);
/* One step of hf_store_commit, of at most n_max rows. Returns true if no changes and no garbage are left, or the store
 * is poisoned. */
bool hf_store_commit_some(struct hf_store *s, uint64_t n_max);
/* Sets the gauge store_reusable_bytes to the free space in the file. */
#define HF_STORE_REUSABLE_HELP "Free space inside the state database, which new rows use first"
void hf_store_measure(struct hf_store *s);
/* Everything up to this index survives a power loss. */
uint64_t hf_store_durable_index(const struct hf_store *s);
/* The metadata as of the last commit, which a marker snapshot at durable_index records. */
const struct hf_store_meta *hf_store_durable_meta(const struct hf_store *s);
/* Runs PRAGMA quick_check, which is slow. Returns HF_E_CORRUPT with a description if it fails. */
HF_MUST_CHECK int hf_store_check(struct hf_store *s, char *why, size_t why_size);
/* Recomputes the digest from all rows and compares it with the incremental one. For tests and DEBUG. */
bool hf_store_digest_is_right(struct hf_store *s);

#endif
