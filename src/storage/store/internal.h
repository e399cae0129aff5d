/* internal.h: the structure of a store, and the functions that its files share. Private to this folder and its tests.
 *
 *   store.c        entries, rows, the digest and the counters
 *   open.c         opening and closing
 *   cache.c        the rows in memory: hash tables, changes, eviction
 *   heap.c         the changed rows that expire
 *   undo.c         savepoints
 *   meter.c        the count of the memory that a request needs
 *   read.c         lookups in the database
 *   ahead.c        prefetching many keys in rowid order
 *   filter.c       the Bloom filter
 *   generation.c   freezing changes for the writer, and settling them after the commit
 *   runs.c         the limits of sorted runs, and their part of settling
 *   redo.c         writing redo files; restore.c reads them at a start
 *   settings.c     replicated settings; also offset.c, scripts.c, users.c and subscribers.c
 *   databases.c    the places of the numbered databases
 *   realms.c       realms; also realm_directory.c, realm_format.c, realm_keyspaces.c and realm_scripts.c
 *   size.c         the size of keys and values
 *   grants.c       the common part of leases.c and sessions.c
 *   changes.c      the record of changed keys; watch.c reports changes of the small tables
 *   deletions.c    what WATCH must know of deleted keys
 *   visit.c        scans, random keys, the full digest
 *   sample.c       candidates for eviction; usage.c records the use of keys
 *   pause.c        long reads that pause for other work
 *   expiry.c       deleting what has expired; turns.c shares that among the root and the realms
 *   tree.c         lookups in B+trees; tree_change.c changes them
 *   patch.c        small changes of leaves, kept without the leaf
 *   items.c        collections; bulk.c changes many items at once
 *   long.c         long strings
 *   dropped.c      queues the trees of deleted collections for the writer
 *   pages.c        changes of the users' SQL pages; page_diff.c has their format
 *   page_databases.c  named SQL databases; page_catalog.c is their B+tree
 *   page_cache.c   those pages in memory, and snapshots
 *   page_commit.c  their share of the memory, and their part of generations and redo files
 *   page_check.c   their verification
 *   verify.c       verification of a whole file; tree_check.c verifies its trees
 *   rewrite.c      replaces the open file with a compact one
 *
 * The state thread applies entries and serves reads, and keeps all changes in memory. Periodically it freezes them, and
 * the writer thread stores that generation while the next one accumulates (R33). The database has the writer's last
 * commit. Everything newer is in the cache, where every lookup begins. It therefore does not matter whether a read sees
 * the database before or after a commit: the rows that differ stay in the cache until the generation is settled. */
#ifndef HF_STORE_INTERNAL_H
#define HF_STORE_INTERNAL_H

#include "base/assert.h"
#include "base/buf.h"
#include "base/stats.h"
#include "disk/tree_node.h"
#include "disk/wal.h"
#include "disk/writer.h"
#include "store/cache.h"
#include "store/grants.h"
#include "store/items.h"
#include "store/meter.h"
#include "store/page_state.h"
#include "store/pause.h"
#include "store/realm_state.h"
#include "store/settings.h"
#include "store/steps.h"
#include "store/store.h"
#include "store/subscribers.h"
#include "store/tree.h"
#include "store/watch.h"

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

/* A stored row that has expired. */
struct due {
    int64_t at;
    unsigned database;
    size_t key_at, key_len; /* in due_index.keys */
};

/* A cursor in one of the database's expiry indexes; see expiry.c. */
#define DUE_AHEAD 20u
struct due_index {
    enum stmt rows, next;
    int64_t due_ms; /* no current row expires before this time; 0 = none expires */
    int64_t from_at;
    struct hf_buf from_key; /* all rows before the cursor have newer versions in the cache */
    struct due ahead[DUE_AHEAD];
    unsigned n, used;
    struct hf_buf keys;
    bool skips_root; /* during a hold, due_ms and the cursor apply only to the rows of realms */
    bool is_lane;    /* it has only the rows of `owner`. Otherwise it may lack those of the owners with a lane */
    uint64_t owner;
    struct due_index *lane; /* owned; the first or next one */
};

/* Everything that the first FLUSHALL after a savepoint discards. */
struct flushed {
    struct row_cache *rows; /* the entry of old_caches that has them; NULL = there was no FLUSHALL */
    uint32_t n_rows;        /* how many of undo.rows belong to it */
    bool is_cleared, hides_below;
    struct hf_buf steps, leases; /* leases: the id and the number of keys of each */
    uint64_t digest[2], settings_digest[2], keys, keys_expiring;
    struct database databases[HF_DATABASES_MAX];
    int64_t keys_due_ms, items_due_ms;
};

/* A savepoint: the state that hf_store_undo restores besides rows. */
struct before {
    struct before *outer;           /* owned; NULL = this is the only one */
    uint32_t mark;                  /* undo.mark while it is the innermost */
    uint32_t n_rows, n_broker_rows; /* in undo.rows; they belong to outer savepoints */
    size_t steps_len, broker_steps_len, deletions_len;
    uint32_t n_changes, n_page_steps, n_page_notes;
    uint64_t next_dropped, nodes_made;
    struct page_head page_head;
    struct places places;
    struct hf_buf granted; /* id, ttl, expiry and realm of leases before each change; expiry 0 = not live */
    struct flushed flushed;
};

#define DELETION_BLOCKS 600u
struct deletions {
    bool is_on;                       /* this entry began at HF_LEVEL_REDIS_8 */
    uint8_t *cells;                   /* NULL = all are 0 */
    struct hf_buf undo;               /* offset and bytes of the cells that have changed under a savepoint */
    bool is_changed[DELETION_BLOCKS]; /* since the last freeze */
};

/* The keys to prefetch, and the result of the last prefetch. */
struct ahead {
    struct expected *keys;
    struct row_ref *refs; /* by hash */
    uint32_t n, cap;
    int64_t *absent;      /* scan positions without a stored row; open addressing, at most half full */
    unsigned absent_bits; /* 0 = nothing is known */
    uint64_t n_misses;    /* page cache misses at the last call of hf_store_is_cold */
    unsigned cold_turns;
};

/* See filter.c. */
struct bloom {
    uint64_t *words; /* NULL = no filter */
    uint32_t n_words;
    uint64_t n_rows;    /* approximate number of rows added; the capacity is one per byte */
    int64_t last_rowid; /* the filter covers all rows up to this one */
};
struct filter {
    struct bloom present, old;
    uint32_t rows_min;
    unsigned rest; /* absent keys until the next step */
};

struct noted {
    uint64_t realm;
    size_t key_at; /* in changes.keys */
    uint32_t key_len;
    uint8_t place; /* with is_all or a realm: the database number */
    uint8_t before, after;
    bool is_all, has_expired;
    bool is_void; /* superseded by a later record */
    int64_t expired_before, expires_after;
    uint64_t items_before, items;
};
struct changes {
    bool is_on;
    bool is_paused; /* the current changes are invisible to clients */
    struct noted *at;
    uint32_t n, cap;
    struct hf_buf keys;
};

enum redo_phase {
    REDO_NOT_YET,  /* too few rows have changed */
    REDO_WANTED,   /* regardless of their number, because the previous file is large */
    REDO_BEGUN,    /* the file has pieces */
    REDO_GIVEN_UP, /* until the next freeze, because of FLUSHALL */
};

/* The redo file that is being written; see redo.h. */
struct redo {
    uint32_t rows_min;
    enum redo_phase phase;
    uint64_t base_index, point_index;
    uint64_t link, checksum;                          /* checksum: of the last piece, or the seed */
    bool is_base_told;                                /* a piece records that the base is committed */
    size_t dropped_saved, broker_saved, tables_saved; /* bytes at the start of the store's steps that are in the file */
    uint64_t bytes_more;                              /* extra size allowed for the next piece */
    uint64_t bytes_since_point;
    bool is_outpaced; /* rows change again faster than they are saved, so no point would be reached */
};

/* See runs.c. The index belongs to the writer, which may outlive the store. */
struct store_runs {
    uint64_t keys_min, rows_min;      /* of a state, and of a generation, that has runs */
    uint64_t free_bytes, spare_bytes; /* on the disk; spare_bytes 0 = no run is written */
    uint64_t n_entries, n_pages;      /* of all stored runs */
    uint64_t memory_bytes;            /* of the index */
    bool takes_expiring;              /* see struct run_limits */
    bool freezes_early;               /* the last generation would have gained nothing from growing */
    bool has_garbage;                 /* a generation without rows would merge or delete some */
};

/* See meter.c. */
struct meter {
    struct hf_meter now;
    uint64_t began, reported; /* values of work.steps: when `now` was set, and in HF_METRIC_STEPS */
    struct metered_key *keys; /* those counted in this entry; open addressing */
    uint32_t n_keys, n_slots;
    uint64_t epoch;
    struct hf_buf scripts; /* as they were before each change */
};

/* A brief read; see pause.h. */
struct brief {
    struct hf_pauses *pauses;                  /* NULL = none is running */
    struct hf_buf used;                        /* the hashes of the keys that it has found */
    struct hf_counter lookups, *hits, *misses; /* the first replaces the others in the store's statistics */
};

/* See hf_store_remember. */
#define MEMOS_MAX 2048u
struct memo {
    uint64_t realm, hash, version; /* of the row; a tenant from another shard can have any versions */
    int64_t number;
};

struct hf_store {
    uint64_t key_seed; /* seed of the key hash: replicated, secret, set by the first log entry */
    struct connection c;
    struct hf_writer *writer;
    char *path;
    uint64_t memory_max, changes_max;
    uint32_t level_max;
    struct hf_stats *own_stats; /* when none was given */

    int err; /* poisoned */
    char err_text[512];

    bool in_entry;
    bool is_following; /* hold.h */
    bool is_full;      /* see hf_store_set_full */
    bool is_reading;   /* a transaction is open */
    unsigned number;   /* of the selected database */
    unsigned selected; /* its place */
    struct places places;
    uint64_t emptied_upto;   /* scan position */
    struct row_cache cache;  /* of the numbered databases; FLUSHALL replaces it */
    struct row_cache broker; /* of HF_DATABASE_BROKER and of all realms */
    struct page_state pages;
    struct before before;         /* the innermost savepoint */
    uint32_t n_savepoints;        /* since the store was opened */
    struct row_cache *old_caches; /* left by FLUSHALL; freed a few rows at a time */
    uint64_t old_bytes;           /* of all that have joined that list since it was empty */
    /* The last key that was found neither in the cache nor in the database, unless a row was created since. A command
     * that reads a key before it writes it thus queries SQLite only once. */
    bool has_absent;
    uint64_t absent_hash;
    struct hf_buf absent_key;
    struct meter meter;
    struct brief brief;
    struct ahead ahead;
    struct filter filter;
    struct store_runs runs;
    struct changes changes;
    struct deletions deletions;
    const struct hf_store_watch *watch; /* borrowed; may be NULL */
    struct hf_usage *usage;             /* borrowed; may be NULL */
    struct hf_pauses *pauses;           /* of the running read; NULL = none */
    struct hf_list paused;              /* the notes of paused reads, which are notified of changes */
    struct row *loaded;                 /* a clean row too large to cache; valid until the next read or hf_store_rest */
    bool is_read_once;                  /* then all strings are treated like that */
    struct hf_buf scratch;
    unsigned group_bits; /* STORE_GROUP_BITS; tests use fewer to provoke collisions */

    /* Changes since the last freeze, other than rows. */
    struct hf_buf dropped_steps; /* for table `dropped`; FLUSHALL and undo discard them */
    struct hf_buf broker_steps;  /* the same for the broker's trees; only undo discards them */
    struct hf_buf table_steps;   /* for the other small tables; never discarded */
    bool is_cleared;             /* FLUSHALL has deleted all older rows */
    bool hides_below;            /* the root's stored keys are obsolete, but are not deleted yet */
    uint64_t nodes_made;
    struct redo redo;

    /* Collections. The ids of tree nodes are local and differ between members. */
    uint64_t position_mask;  /* 48 one bits; tests use fewer */
    uint32_t node_bytes_max; /* a larger tree node is split */
    uint64_t next_node, next_broker_node, next_dropped;
    uint64_t first_new_node, first_new_broker_node; /* from these on, they were created after the last freeze */
    bool has_garbage;                               /* committed trees remain to be freed */
    struct hf_buf item;                             /* an item being inserted into a leaf */
    struct hf_buf leaf;                             /* a leaf being loaded, with its patch applied */

    struct hf_store_meta meta, durable_meta;
    struct hf_buf configuration, durable_configuration;
    struct settings settings;
    struct leases leases;
    struct sessions sessions;
    struct work_count work;
    uint64_t expiries_set;   /* by this entry */
    uint64_t expiring_bytes; /* the names of the keys among them */
    int64_t names_left;      /* bytes that the running step of expiry may still delete */
    uint64_t spent_bytes;    /* by this entry; see steps.h */
    bool has_steps;          /* this entry began at HF_LEVEL_STEPS */
    uint64_t digest[2];      /* of keys and settings; meta.digest adds leases, sessions and the broker's rows */
    uint64_t keys_expiring;
    struct database databases[SUMS_MAX];
    struct realms realms;

    struct due_index due_keys, due_items, due_lease_keys;
    bool takes_turns;   /* in this entry; see turns.h */
    uint64_t due_lease; /* the lease that due_lease_keys refers to; 0 = none */

    struct {
        struct hf_gauge *dirty_bytes, *cache_bytes, *cache_rows, *reusable_bytes, *run_bytes, *keys;
        struct hf_counter *hits, *misses, *expired, *evicted, *over_budget, *over_steps, *steps;
    } stats;
    struct memo memos[MEMOS_MAX];
};

#define STORE_KEY_SEED   0x486f6c6466617374ull /* until the first entry sets the cluster's seed */
#define NODE_BYTES_MAX   4000u                 /* one tree node fills a page */
#define NODE_BYTES_MIN   400u
#define STEP_NAMES_BYTES (1u << 20)   /* of the keys that a step lists or deletes; exceeded by the last one */
#define REDO_ROWS_MIN    (128u << 10) /* fewer rows are replayed in under a second */
#define FILTER_ROWS_MIN  4096u        /* a smaller filter would soon be full */

static inline struct row_cache *store_cache_at(struct hf_store *s, unsigned place)
{
    return place == HF_DATABASE_BROKER ? &s->broker : &s->cache;
}
/* The cache of the selected database. */
static inline struct row_cache *store_cache(struct hf_store *s)
{
    return store_cache_at(s, s->selected);
}
static inline struct row_cache *store_cache_of(struct hf_store *s, const struct row *r)
{
    return row_is_brokers(r) ? &s->broker : &s->cache;
}
static inline unsigned store_place_of(const struct hf_store *s, unsigned database)
{
    return database == HF_DATABASE_BROKER ? database : s->places.of[database];
}
/* Sums over both caches. */
static inline uint64_t store_changed_rows(const struct hf_store *s)
{
    return (uint64_t)s->cache.changed.n + s->broker.changed.n;
}
static inline uint64_t store_changed_row_bytes(const struct hf_store *s)
{
    return s->cache.changed_bytes + s->broker.changed_bytes;
}
static inline uint64_t store_cached_rows(const struct hf_store *s)
{
    return s->cache.keys.n + s->cache.nodes.n + s->broker.keys.n + s->broker.nodes.n;
}

static inline bool store_has_realms(const struct hf_store *s)
{
    return s->databases[SUMS_OF_REALMS].keys != 0;
}
/* The keys of the root, and all rows of realms. */
static inline uint64_t store_all_keys(const struct hf_store *s)
{
    return s->meta.keys + s->databases[SUMS_OF_REALMS].keys;
}
/* Returns the stored key for a caller's key in the selected database (R570). It is valid until the next call. */
static inline struct hf_slice store_key(struct hf_store *s, struct hf_slice name)
{
    return s->realms.prefix[0] == 0 ? name : realms_key(&s->realms, &s->realms.keys[0], name);
}
/* The same with a second buffer. */
static inline struct hf_slice store_other_key(struct hf_store *s, struct hf_slice name)
{
    return s->realms.prefix[0] == 0 ? name : realms_key(&s->realms, &s->realms.keys[1], name);
}

/* The hash of a stored key in the selected database. */
uint64_t hf_store_hash_key(const struct hf_store *s, struct hf_slice key);
/* Number of bits of a scan position. */
static inline unsigned store_group_bits(const struct hf_store *s, unsigned database)
{
    return group_bits_in(s->group_bits, database);
}

/* The first rowid of this hash's scan position. */
static inline int64_t store_first_rowid(const struct hf_store *s, uint64_t hash)
{
    unsigned database = hash_database(hash);

    return rowid_at(database, hash_group(hash, store_group_bits(s, database)), 0);
}

/* read.c: poisons the store. Only the first error is kept. */
void store_poison(struct hf_store *s, int sqlite_rc, const char *doing);
/* Poisons the store because the database has invalid content. */
void store_damaged(struct hf_store *s, const char *what);
/* Returns NULL if the store is poisoned or hides_below applies; the caller then treats the table as empty. */
sqlite3_stmt *store_stmt(struct hf_store *s, enum stmt which);
/* The same for a statement that reads another place than the selected one. */
sqlite3_stmt *store_stmt_at(struct hf_store *s, enum stmt which, unsigned place);
bool store_step(struct hf_store *s, enum stmt which);
void store_done(struct hf_store *s, enum stmt which);
/* Loads a detached row. Returns NULL if the key is absent or the store is poisoned. */
struct row *store_load(struct hf_store *s, uint64_t hash, struct hf_slice key);
/* Loads a detached, whole copy of a ROW_BARE or ROW_STUB. Returns NULL if the store is poisoned. */
struct row *store_load_whole(struct hf_store *s, const struct row *r);
/* The same, borrowed like s->loaded. A whole row is returned itself. */
struct row *store_whole(struct hf_store *s, struct row *r);
/* ahead.c: for a hash that is not in the cache, whether the database is known to have no such row. */
bool ahead_is_absent(const struct hf_store *s, uint64_t hash);
/* Call before the database gets rows that the cache may lack. */
void ahead_forget(struct hf_store *s);
void ahead_free(struct hf_store *s);
/* filter.c: the same as ahead_is_absent, by the Bloom filter. */
bool filter_is_absent(const struct hf_store *s, uint64_t hash);
/* Call after a lookup has found nothing; extends the filter. */
void filter_learn(struct hf_store *s);
/* Call before the row is settled. */
void filter_note_settled(struct hf_store *s, const struct row *r);
uint64_t filter_bytes(const struct filter *f);
void filter_free(struct filter *f);
/* Creates a row from a statement whose columns are `slot`, `type`, `version`, `expires_at` and `value`. */
struct row *store_row_from_columns(sqlite3_stmt *st, uint64_t hash, struct hf_slice key);
struct row *store_row_from_run(const struct run_row *from, uint64_t hash);
/* Evicts clean rows until the cache is within its limit or none are left. */
void store_make_room(struct hf_store *s, const struct row *keep);
void store_update_gauges(struct hf_store *s);

/* ---- generations and redo files --------------------------------------------------------------------------- */

/* generation.c: converts the changes of the small tables (settings, leases, sessions, databases) to steps. */
void generation_freeze_tables(struct hf_store *s);
/* redo.c: makes the next piece begin a file at the current state. For `link`, see redo_format.h. */
void redo_next_file(struct hf_store *s, uint64_t link, bool is_wanted);
/* Ends the file. Call it after the steps are taken and before the rows are frozen. */
void redo_freeze(struct hf_store *s);

/* runs.c */
int store_load_runs(const struct refusal *r, struct hf_store *s);
/* After the rewrite, whose file has no runs. */
void store_forget_runs(struct hf_store *s);
/* Whether the read transaction sees any of the runs in the index. */
bool store_sees_runs(struct hf_store *s);
/* Like runs_get, within the read transaction. */
bool store_get_from_runs(struct hf_store *s, int64_t *first, struct hf_slice key, struct run_row *out);
struct run_limits store_run_limits(const struct hf_store *s);
/* Adds about n_max entries to the index, before any row is settled. Returns true when it has all. */
bool store_settle_runs(struct hf_store *s, struct generation *gen, uint64_t n_max);

/* ---- changes.c ------------------------------------------------------------------------------------------ */

/* Records that the row is about to leave the state, or has entered it. `place` is as in struct noted. */
void changes_note(struct hf_store *s, const struct row *r, unsigned place, struct hf_slice name, bool is_gone);
/* Records that all keys of the database were deleted or replaced. */
void changes_note_all(struct hf_store *s, unsigned database);
/* Discards all records except the first n. */
void changes_forget(struct changes *c, uint32_t n);
void changes_free(struct changes *c);

/* deletions.c. The first function requires s->deletions.is_on. `database` is a number, in the entered realm. */
void deletions_note_key(struct hf_store *s, const struct row *r);
void deletions_note_database(struct hf_store *s, unsigned database);
void deletions_undo(struct deletions *d, size_t len);
void deletions_freeze(struct hf_store *s);
int deletions_load(const struct refusal *r, struct hf_store *s);
void deletions_free(struct deletions *d);

/* usage.c: like changes_note. Requires s->usage. */
void usage_note_change(struct hf_store *s, const struct row *r, bool is_gone);
void usage_note_read(struct hf_store *s, uint64_t hash);

static inline bool meter_is_spent(const struct hf_store *s)
{
    return s->work.steps > s->work.end - 1;
}

/* ---- pause.c -------------------------------------------------------------------------------------------- */

/* Whether the running read may continue. No borrowed data may be in use, even inside the store. */
bool pauses_allow(struct hf_store *s);
static inline bool store_may_read(struct hf_store *s)
{
    if (meter_is_spent(s) && !hf_store_fits(s, 0))
        return false;
    return !s->pauses || pauses_allow(s);
}
/* What a read can depend on, besides the hash of a key and the number of a lease. */
#define NOTED_ROOT             UINT64_MAX /* all its keys, which FLUSHALL deletes at once */
#define NOTED_SUBSCRIBERS      (UINT64_MAX - 1)
#define NOTED_KEYS_OF(realm)   (UINT64_MAX - 2 - (realm))
#define NOTED_LEASES_OF(realm) (UINT64_C(1) << 63 | (realm))
/* These three require notes. `expires` is the expiry column of the key, or 0 if it is absent. */
void pauses_note_id(struct hf_store *s, uint64_t id);
void pauses_note(struct hf_store *s, uint64_t hash, int64_t expires);
void pauses_note_row(struct hf_store *s, uint64_t hash, const struct row *r);
/* The paused reads that have noted this id must restart. */
void pauses_touch_id(struct hf_store *s, uint64_t id);
/* Call before a row changes or is deleted, and after one is created. */
void pauses_touch(struct hf_store *s, const struct row *r, bool was_there);
static inline bool store_has_notes(const struct hf_store *s)
{
    return s->pauses && s->pauses->has_notes;
}
/* Begins a scan of the selected database at this position. Returns NULL if the read has no pauses; the other functions
 * accept NULL. */
struct scan *scan_begin(struct hf_store *s, uint64_t next);
void scan_end(struct hf_store *s, struct scan *scan);
/* Records that all earlier positions have been visited. */
void scan_reached(struct scan *scan, uint64_t next);
/* Whether a key that has expired by now was live when the scan began. */
bool scan_is_live(const struct scan *scan, const struct hf_row *row);
bool scan_has_touched(const struct scan *scan, uint64_t hash, struct hf_slice key);
/* Visits the keys that existed when the scan began and that it has not visited otherwise. Returns false if cb did. */
bool scan_show_touched(struct scan *scan, hf_store_visit_cb cb, void *data);

/* open.c: reloads table `meta` and the small tables into memory. */
int store_read_tables(const struct refusal *r, struct hf_store *s);

/* ---- databases.c ---------------------------------------------------------------------------------------- */

/* The number of keys in a place. expiring may be NULL. */
uint64_t databases_keys_at(const struct hf_store *s, unsigned place, uint64_t *expiring);
/* Derives the place, and in a realm the prefix, from the selected number. */
void databases_take_place(struct hf_store *s);
/* Called for each entry: deletes some keys of a flushed database. */
void databases_empty_some(struct hf_store *s);
/* Called at the end of each entry. */
void databases_end(struct hf_store *s);
/* Called by hf_store_clear: no database has keys. */
void databases_cleared(struct hf_store *s);
void databases_put_back(struct hf_store *s, const struct places *before);
/* Visits the live keys at the positions from `from` to before `to`. */
void store_scan_between(struct hf_store *s, uint64_t from, uint64_t to, hf_store_visit_cb cb, void *data);
/* Like hf_store_scan, but includes expired rows. */
uint64_t store_scan_present(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data);

/* ---- size.c --------------------------------------------------------------------------------------------- */

/* Of a collection or a long string, only the first SUM_BYTES of the value are read; of a string, only its length. */
uint64_t size_of(enum hf_type type, uint64_t key_len, struct hf_slice value);
uint64_t size_of_row(const struct row *r);
/* A row of a numbered database enters (sign 1) or leaves (sign -1) the state. */
void size_count(struct hf_store *s, const struct row *r, uint64_t sign);
/* Requires the key counts of all places. */
int size_load(const struct refusal *r, struct hf_store *s);
void size_freeze(struct hf_store *s);

/* ---- collections --------------------------------------------------------------------------------------- */

/* dropped.c: queues the tree nodes of a row that is being deleted, for the writer to free. */
void dropped_add(struct hf_store *s, const struct row *r);
/* The same for a subtree; `first` is the first byte of its top tree node. */
void dropped_add_child(struct hf_store *s, const struct child *child, uint8_t first);
void dropped_add_all(struct hf_store *s); /* hf_store_clear */
/* Deletes one cached tree node. A new one leaves no tombstone. */
void dropped_erase_node(struct hf_store *s, struct cell *cell);
/* From now on, all existing tree nodes may be in the database. */
void dropped_forget_new(struct hf_store *s);

/* Subtracts the key's row (`old`, which may be NULL) from the state. The caller must add the returned row. */
struct row *items_replace_row(struct hf_store *s, uint64_t hash, struct hf_slice key, struct cell *old,
                              enum hf_type type, uint64_t version, int64_t expires, struct hf_slice value);
/* Replaces the key's value (`old`, which may be NULL) with an empty collection. It enters the state with
 * items_finish. */
struct row *items_make_root(struct hf_store *s, uint64_t hash, struct hf_slice key, struct cell *old, enum hf_type type,
                            uint64_t version, int64_t expires);
/* Adds a root that was subtracted and then changed to the state again. */
void items_finish(struct hf_store *s, struct row *root, uint64_t version);

/* long.c: whether hf_store_put must store this value in chunks; long_put does so. */
bool long_is_due(struct hf_store *s, enum hf_type type, uint64_t len);
void long_put(struct hf_store *s, struct hf_slice name, const struct hf_row *row);
/* Returns the whole string as one row, borrowed like s->loaded, or NULL if the store is poisoned. */
struct row *long_whole(struct hf_store *s, struct row *root);
uint64_t long_length(struct hf_store *s, struct row *root);

/* items.c: removes the item of this collection that expires first. Returns false if the store is poisoned. */
bool items_remove_due(struct hf_store *s, struct row *root);

/* expiry.c: call before rows are settled. Deleted rows then leave the cache, and are gone from the database. */
void expiry_settling(struct hf_store *s);
/* The row becomes clean, so from now on its expiry is found through the database's indexes. */
void expiry_note_settled(struct hf_store *s, const struct row *r);
void expiry_reset(struct hf_store *s); /* the root has no keys */
void expiry_init(struct hf_store *s, int64_t keys_due_ms, int64_t items_due_ms);
void expiry_free(struct hf_store *s);

/* patch.c: replaces n_old bytes of a leaf, which stays clean, and records the change in its patch. Returns the row,
 * which may have moved. Returns NULL and does nothing if the leaf must be changed as a whole. */
struct row *patch_splice(struct hf_store *s, struct row *leaf, uint32_t at, uint32_t n_old, struct hf_slice bytes);
/* Call before a row is changed as a whole or freed. */
void patch_drop(struct hf_store *s, const struct row *node);
/* Treats all changes in the patch as part of the current generation, so that none counts as committed. */
void patch_claim_all(struct row *patch);

/* undo.c */
void undo_save(struct row_cache *c, const struct row *r); /* before the row changes under a savepoint */
/* Call before FLUSHALL moves the rows to `cleared`. */
void undo_save_all(struct hf_store *s, struct row_cache *cleared);
void undo_save_lease(struct hf_store *s, uint64_t id); /* before it is granted, renewed or ended */

/* ---- meter.c ------------------------------------------------------------------------------------------ */

#define METER_ERROR         1 /* in s->err while the meter is exceeded; real errors are negative */
#define METERED_ANY_RANK    UINT64_MAX
#define METERED_KEY_BYTES   384u /* a row, its cell, a savepoint's stub, and the record in meter.c */
#define METERED_PAGE_BYTES  4200u
#define METERED_CLEAR_BYTES (36u << 10)
enum metered_change { METERED_VALUE, METERED_EXPIRY, METERED_DELETION };

static inline bool meter_is_on(const struct hf_store *s)
{
    return s->meter.now.limit_bytes != 0;
}
/* Call only where the state is consistent, before a change that adds this many bytes. */
static inline bool store_may_change(struct hf_store *s, uint64_t bytes)
{
    return s->err == 0 && (!meter_is_on(s) || hf_store_fits(s, bytes));
}
/* Between these two, the store works although the meter is exceeded. */
static inline void meter_lift(struct hf_store *s)
{
    if (s->err == METER_ERROR)
        s->err = 0;
}
static inline void meter_enforce(struct hf_store *s)
{
    if (s->meter.now.is_exceeded && s->err == 0)
        s->err = METER_ERROR;
}
/* Aborts the running read if it is brief and `is_excessive`. The store then behaves as with an exceeded meter. */
static inline bool brief_refuses(struct hf_store *s, bool is_excessive)
{
    if (!s->brief.pauses || !is_excessive)
        return false;
    s->err = METER_ERROR;
    return s->brief.pauses->is_over = true;
}
/* These three require meter_is_on. The last two are called before the change; item NULL = it is removed. */
void meter_count_row(struct meter *m, const struct row *r, enum metered_change change);
void meter_count_item(struct meter *m, const struct path *p, const struct hf_item *item);
void meter_count_leaf(struct meter *m, const struct row *root, uint64_t rank, uint64_t rewritten_bytes);
/* Likewise before n scattered items are removed, and before the collection is copied. */
void meter_count_leaves(struct meter *m, const struct row *root, uint64_t n);
void meter_count_copy(struct meter *m, const struct row *root);
/* Call before a script changes. */
void meter_save_script(struct hf_store *s, struct hf_slice name);
/* Call when another collection gets this key. */
void meter_forget_tree(struct meter *m, uint64_t hash);
void meter_forget_keys(struct meter *m);
void meter_free(struct meter *m);

/* ---- work --------------------------------------------------------------------------------------------- */

/* The weights for hf_store_work, which approximate the time in units of 10 ns. They are part of the replicated
 * semantics, so they must not depend on the cache or on the shape of trees, which differ between nodes. */
#define WORK_FIND        15u
#define WORK_CHANGE      60u
#define WORK_FIND_ITEM   40u
#define WORK_CHANGE_ITEM 120u
#define WORK_VISIT       5u
#define WORK_VISIT_KEY   30u
#define WORK_BYTES       HF_BYTES_A_STEP
static inline void store_worked(struct hf_store *s, uint64_t steps)
{
    s->work.steps += steps;
}
/* The same for work that hf_store_work omits, because scripts of earlier releases do not pay for it. */
static inline void store_charge(struct hf_store *s, uint64_t steps)
{
    s->work.steps += steps;
    s->work.charged += steps;
}
/* For a call that hashes and compares this key, and that reads or writes so many bytes of values. */
static inline void store_worked_on(struct hf_store *s, struct hf_slice key, uint64_t steps, uint64_t bytes)
{
    store_worked(s, steps);
    store_charge(s, (2 * key.len + bytes) / WORK_BYTES);
}
static inline void store_report_work(struct hf_store *s)
{
    hf_counter_add(s->stats.steps, s->work.steps - s->meter.reported);
    s->meter.reported = s->work.steps;
}

/* ---- bookkeeping shared by store.c and others ------------------------------------------------------ */

static inline bool store_is_overdue(const struct hf_store *s, int64_t expires_at_ms)
{
    return expires_at_ms <= (s->is_following ? 0 : s->meta.log_time_ms);
}
static inline bool store_is_live(const struct hf_store *s, int64_t expires_at_ms)
{
    if (expires_at_ms < 0)
        return leases_is_live(&s->leases, (uint64_t)-expires_at_ms);
    return expires_at_ms == 0 || !store_is_overdue(s, expires_at_ms);
}
/* Whether a row with this value in its expiry column is live. Sets the lease and the expiry of *row. */
static inline bool store_judge(const struct hf_store *s, int64_t expires_at_ms, struct hf_row *row)
{
    const struct grant *lease;

    row->lease = 0;
    row->expires_at_ms = expires_at_ms;
    if (expires_at_ms >= 0)
        return expires_at_ms == 0 || !store_is_overdue(s, expires_at_ms);
    row->lease = (uint64_t)-expires_at_ms;
    lease = grants_find(&s->leases.t, row->lease);
    row->expires_at_ms = lease ? lease->expires_at_ms : 0;
    if (row->expires_at_ms >= HF_HELD_MS) {
        row->expires_at_ms -= HF_HELD_MS;
        if (row->expires_at_ms <= s->meta.log_time_ms)
            row->expires_at_ms = s->meta.log_time_ms + 1;
    }
    return lease && !lease->is_ended;
}
/* One half of meta.digest. */
static inline uint64_t store_digest(const struct hf_store *s, unsigned half)
{
    return s->digest[half] + s->leases.t.digest[half] + s->sessions.t.digest[half] +
           s->databases[HF_DATABASE_BROKER].digest[half];
}
/* Update the digest and the counters when a row leaves or enters the logical state. */
void store_subtract(struct hf_store *s, const struct row *r);
void store_add(struct hf_store *s, const struct row *r);
/* Returns the cell of the key's row, even an expired one, and loads it if necessary. Returns NULL if the key is
 * absent. A string may be ROW_BARE. */
struct cell *store_fetch_for_write(struct hf_store *s, uint64_t hash, struct hf_slice key);
/* Returns a cell for an absent key of the selected place, which the caller must set. */
static inline struct cell *store_create(struct hf_store *s, uint64_t hash, struct hf_slice key, size_t value_len)
{
    struct cell *cell = cache_find(store_cache(s), hash, key); /* a tombstone has the rowid */

    if (key_is_in_realm(s->selected, key))
        realms_note_key(s, key, true);
    return cell ? cell : cache_insert(store_cache(s), row_new(hash, key, (uint32_t)value_len));
}
/* Deletes a key that is subtracted. */
static inline void store_erase(struct hf_store *s, struct cell *cell)
{
    if (row_is_in_realm(cell->row))
        realms_note_key(s, row_key(cell->row), false);
    if (s->deletions.is_on)
        deletions_note_key(s, cell->row);
    cache_erase(store_cache_at(s, hash_database(cell->hash)), cell);
}
/* For reading only, and for a caller's key: a large string may be returned in s->loaded. */
struct row *store_fetch(struct hf_store *s, struct hf_slice key);
static inline bool store_may_see_lease(const struct hf_store *s, uint64_t id)
{
    return ((id & HF_LEASE_IN_REALM) != 0) == (s->realms.entered != 0);
}
/* Outside savepoints: frees the old caches at once if FLUSHALL leaves them faster than the owner frees them. */
#define OLD_SLACK_BYTES (16u << 20)
static inline void store_limit_old_caches(struct hf_store *s)
{
    if (s->old_bytes > s->memory_max + OLD_SLACK_BYTES)
        while (hf_store_free_some(s, UINT64_MAX))
            continue;
}
/* Asserts all invariants that hold between calls. Slow. */
void store_check(struct hf_store *s);

/* For tests, right after opening: uses fewer bits for the scan position, so that many keys share one. */
void hf_store_narrow_groups(struct hf_store *s, unsigned bits);
/* For tests, after each opening: uses small tree nodes, which split and merge often. At least NODE_BYTES_MIN. */
void hf_store_shrink_nodes(struct hf_store *s, uint32_t bytes);

#endif
