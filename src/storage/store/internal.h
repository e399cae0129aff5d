/* internal.h: the parts of the store and what they tell each other. Only src/storage/store and its unit tests include
 * it.
 *
 *   store.c        the seam: entries, rows, digest, history, counters
 *   cache.c        the rows in memory: tables, changes, eviction
 *   heap.c         those of them that expire
 *   undo.c         taking back what a command has done
 *   disk/connection.c           one connection to SQLite: statements and errors
 *   read.c         what the store reads of the database
 *   ahead.c        reading many keys before their turn, in the order of the database
 *   filter.c       which keys the database does not have
 *   generation.c   changes on their way into the database: frozen, handed to the writer, taken over
 *   writer.c       the writer: puts a generation into SQLite, commits, checkpoints
 *   redo.c         changed rows as pieces of redo files; restore.c reads them at a start
 *   pace.c         lets the writer share the disk and the processors
 *   gather.c       joins the writer's small writes to SQLite's log
 *   synced.c       a note of how much of SQLite's log is on the disk
 *   bulk_write.c   a run of rows written by one statement
 *   open.c         opening and closing, the schema, refusals
 *   settings.c     the replicated settings
 *   databases.c    which keys are those of which database
 *   grants.c       what leases and sessions have in common: found by id, ending at a time
 *   leases.c       leases
 *   sessions.c     sessions and the results that they keep
 *   changes.c      notes of the keys that change
 *   visit.c        scan order, random keys, the full digest
 *   pause.c        reads that let others use the store meanwhile
 *   expiry.c       what is due
 *   disk/tree_node.c         the bytes of collections; disk/tree_node.h describes them
 *   tree.c         B+trees of nodes: finding; tree_change.c changes them
 *   patch.c        small changes of leaves, kept without the leaf
 *   items.c        collections: what items.h promises
 *   long.c         long strings: what long.h promises
 *   dropped.c      trees whose key is gone, freed a few nodes at a time
 *   tree_check.c   the trees of a file, verified
 *   rewrite.c      a new file in place of the open one; rewrite_copy.c copies the rows
 *   hold.c         online copies
 *   verify.c  files that nobody has open: looking, verifying, another configuration
 *
 * Two threads work here. The state's thread applies entries and reads; all changes stay in memory. From time to time it
 * freezes them, and the writer's thread puts that generation into the database while the next one is made (R33). The
 * database is what the writer has committed last; whatever is newer is in the cache, where every lookup begins. So it
 * does not matter whether a reader sees the database from before or after a commit: the rows that differ are covered by
 * the cache until the generation is taken over. */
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
#include "store/pause.h"
#include "store/settings.h"
#include "store/store.h"
#include "store/subscribers.h"
#include "store/tree.h"

#include <sqlite3.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A row of the database that is due. */
struct due {
    int64_t at;
    unsigned database;
    size_t key_at, key_len; /* in due_index.keys */
};

/* An index of the database by expiry; see expiry.c. */
#define DUE_AHEAD 20u
struct due_index {
    enum stmt rows, next;
    int64_t due_ms; /* nothing that counts expires before this; 0 = nothing does at all */
    int64_t from_at;
    struct hf_buf from_key; /* all rows before this place are covered by the cache */
    struct due ahead[DUE_AHEAD];
    unsigned n, used;
    struct hf_buf keys;
};

/* What hf_store_undo has to put back beside rows. */
struct before {
    size_t steps_len;
    uint32_t n_changes;
    uint64_t next_dropped, nodes_made;
    struct hf_buf granted; /* leases before each change: id, ttl, expiry; the latter 0 = there was none alive */
    /* FLUSHALL: all that it throws away. */
    struct row_cache *cleared; /* one of old_caches, which has the rows; NULL = there was none */
    uint32_t n_rows;           /* of undo.rows, that were in it */
    bool is_cleared, hides_below;
    struct places places;
    struct hf_buf steps, leases; /* the latter: id and number of keys of each */
    uint64_t digest[2], settings_digest[2], keys, keys_expiring;
    struct database databases[HF_DATABASES_MAX];
    int64_t keys_due_ms, items_due_ms;
};

/* Keys that are to be read ahead, and what came of it. */
struct ahead {
    struct hf_slice *keys;
    struct row_ref *refs; /* by hash */
    uint32_t n, cap;
    int64_t *absent;      /* open addressing, at most half full: scan positions of which the database has no row */
    unsigned absent_bits; /* 0 = nothing is known */
    uint64_t n_misses;    /* of the page cache, when hf_store_is_cold was last asked */
    unsigned cold_turns;
};

/* See filter.c. */
struct bloom {
    uint64_t *words; /* NULL: there is none */
    uint32_t n_words;
    uint64_t n_rows;    /* about so many were added; it has room for one a byte */
    int64_t last_rowid; /* it has all rows up to here */
};
struct filter {
    struct bloom present, old;
    uint32_t rows_min;
    unsigned rest; /* absent keys until the next step */
};

struct noted {
    size_t key_at; /* in changes.keys */
    uint32_t key_len;
    uint8_t place; /* is_all: number */
    uint8_t before, after;
    bool is_all, has_expired;
    bool is_void; /* a later note has what it said */
    int64_t expired_before, expires_after;
    uint64_t items_before, items;
};
struct changes {
    bool is_on;
    bool is_paused; /* what changes now exists for nobody */
    struct noted *at;
    uint32_t n, cap;
    struct hf_buf keys;
};

enum redo_phase {
    REDO_NOT_YET,  /* too few rows have changed */
    REDO_WANTED,   /* however few: the file before is large */
    REDO_BEGUN,    /* the file has pieces */
    REDO_GIVEN_UP, /* until the next freezing: FLUSHALL has come */
};

/* The redo file that is being written; see redo.h. */
struct redo {
    uint32_t rows_min;
    enum redo_phase phase;
    uint64_t base_index, point_index;
    uint64_t link, checksum;            /* the latter of the last piece, or the seed */
    bool is_base_told;                  /* a piece says that the base is committed */
    size_t dropped_saved, tables_saved; /* bytes at the front of the store's steps */
    uint64_t bytes_more;                /* that the next piece may have */
};

struct hf_store {
    uint64_t key_seed; /* of the keys' hash: replicated, secret, set by the first log entry */
    struct connection c;
    struct hf_writer *writer;
    char *path;
    uint64_t memory_max;
    uint32_t level_max;
    struct hf_stats *own_stats; /* when none was given */

    int err; /* poisoned */
    char err_text[512];

    bool in_entry;
    bool is_reading;   /* a transaction is open */
    unsigned number;   /* of the database that keys are looked for in */
    unsigned selected; /* its place */
    struct places places;
    uint64_t emptied_upto; /* scan position */
    struct row_cache cache;
    struct before before;
    struct row_cache *old_caches; /* of FLUSHALL: freed a few rows at a time */
    /* The key that was last looked for in vain, in cache and database, unless a row was made since: a command that
     * looks before it writes asks SQLite once. */
    bool has_absent;
    uint64_t absent_hash;
    struct hf_buf absent_key;
    struct ahead ahead;
    struct filter filter;
    struct changes changes;
    struct hf_pauses *pauses; /* of the read that runs, NULL = it has none */
    struct scan *scan;        /* of one that pauses: it wants to know what happens to keys */
    struct row *loaded;       /* a row that is too large to be kept clean: lives until the next read, or a rest */
    struct hf_buf scratch;
    unsigned group_bits; /* STORE_GROUP_BITS; tests have less, to make collisions common */

    /* Changes since the last freezing, beside those of rows. */
    struct hf_buf dropped_steps; /* for table `dropped`; FLUSHALL and undoing take them back */
    struct hf_buf table_steps;   /* for the other small tables; nothing does */
    bool is_cleared;             /* all that is older is gone */
    bool hides_below;            /* nothing that the database has counts any more: the writer has yet to clear it */
    uint64_t nodes_made;
    struct redo redo;

    /* Collections. Ids of nodes are local: they differ from one member of the cluster to the next. */
    uint64_t position_mask;  /* all ones in 48 bits; likewise */
    uint32_t node_bytes_max; /* a node that grows beyond it is split */
    uint64_t next_node, next_dropped;
    bool has_garbage;   /* trees wait to be freed, as far as it is committed */
    struct hf_buf item; /* an item on its way into a leaf */
    struct hf_buf leaf; /* a leaf on its way into the cache, with its patch applied */

    struct hf_store_meta meta, durable_meta;
    struct hf_buf configuration, durable_configuration;
    struct settings settings;
    struct leases leases;
    struct sessions sessions;
    uint64_t work;
    uint64_t expiries_set; /* by this entry */
    uint64_t digest[2];    /* running sums of rows and settings; meta.digest is that and those of leases and sessions */
    uint64_t keys_expiring;
    struct database databases[HF_DATABASES_MAX];

    struct due_index due_keys, due_items, due_lease_keys;
    uint64_t due_lease; /* the one that the last index is about, 0 = none */

    struct {
        struct hf_gauge *dirty_bytes, *cache_bytes, *cache_rows, *reusable_bytes, *keys;
        struct hf_counter *hits, *misses, *expired;
    } stats;
};

#define STORE_KEY_SEED  0x486f6c6466617374ull /* until the first entry brings the cluster's own */
#define NODE_BYTES_MAX  4000u                 /* one node fills a page */
#define NODE_BYTES_MIN  400u
#define REDO_ROWS_MIN   (128u << 10) /* fewer are applied again in under a second */
#define FILTER_ROWS_MIN (128u << 10) /* fewer are in SQLite's cache of pages */

/* In the selected database. */
uint64_t hf_store_hash_key(const struct hf_store *s, struct hf_slice key);
/* Number of bits of a scan position. */
static inline unsigned store_group_bits(const struct hf_store *s, unsigned database)
{
    return group_bits_in(s->group_bits, database);
}

/* Where the rows of this hash's scan position begin. */
static inline int64_t store_first_rowid(const struct hf_store *s, uint64_t hash)
{
    unsigned database = hash_database(hash);

    return rowid_at(database, hash_group(hash, store_group_bits(s, database)), 0);
}

/* read.c. The first error counts, and poisons the store. */
void store_poison(struct hf_store *s, int sqlite_rc, const char *doing);
/* For what the database holds and cannot. */
void store_damaged(struct hf_store *s, const char *what);
/* NULL when poisoned, and when the database does not count (hides_below): then nothing is there. */
sqlite3_stmt *store_stmt(struct hf_store *s, enum stmt which);
bool store_step(struct hf_store *s, enum stmt which);
void store_done(struct hf_store *s, enum stmt which);
/* Loads a row into a detached `struct row`; NULL when it is absent (or poisoned). */
struct row *store_load(struct hf_store *s, uint64_t hash, struct hf_slice key);
/* ahead.c: is it known that the database has no row of this hash, which the cache does not have either? */
bool ahead_is_absent(const struct hf_store *s, uint64_t hash);
/* The database is about to have rows that the cache lacks. */
void ahead_forget(struct hf_store *s);
void ahead_free(struct hf_store *s);
/* filter.c: the same question. */
bool filter_is_absent(const struct hf_store *s, uint64_t hash);
/* A key has turned out to be absent. */
void filter_learn(struct hf_store *s);
/* Before the row is taken over. */
void filter_note_settled(struct hf_store *s, const struct row *r);
uint64_t filter_bytes(const struct filter *f);
void filter_free(struct filter *f);
/* From a statement whose columns are slot, type, version, expires_at, value. */
struct row *store_row_from_columns(sqlite3_stmt *st, uint64_t hash, struct hf_slice key);
/* Evicts clean rows until the cache is within its bound, as far as there are any. */
void store_make_room(struct hf_store *s, const struct row *keep);
void store_update_gauges(struct hf_store *s);

/* ---- generations and redo files --------------------------------------------------------------------------- */

/* generation.c: what has changed in the small tables (settings, leases, sessions, databases) becomes steps. */
void generation_freeze_tables(struct hf_store *s);
/* redo.c: the next piece begins a file at the present state. link: see redo_format.h. */
void redo_next_file(struct hf_store *s, uint64_t link, bool is_wanted);
/* After the steps were taken and before the rows are frozen: ends the file. */
void redo_freeze(struct hf_store *s);

/* ---- changes.c ------------------------------------------------------------------------------------------ */

/* The row leaves the state, or has joined it. */
void changes_note(struct hf_store *s, const struct row *r, bool is_gone);
/* The database has other keys. */
void changes_note_all(struct hf_store *s, unsigned database);
/* All but the first n. */
void changes_forget(struct changes *c, uint32_t n);
void changes_free(struct changes *c);

/* ---- pause.c -------------------------------------------------------------------------------------------- */

/* Whether the read that runs may go on. Nothing that was borrowed may be in use, in the store neither. */
bool pauses_allow(struct hf_store *s);
static inline bool store_may_read(struct hf_store *s)
{
    return !s->pauses || pauses_allow(s);
}
/* With notes: the read depends on the whole state, so no entry may be applied before it ends. */
void pauses_note_all(struct hf_store *s);
/* With notes: a key was looked for. Version 0: it is not there. */
void pauses_note(struct hf_store *s, uint64_t hash, struct hf_slice key, uint64_t version, int64_t due_ms);
void pauses_note_row(struct hf_store *s, uint64_t hash, struct hf_slice key, const struct row *r);
static inline bool store_has_notes(const struct hf_store *s)
{
    return s->pauses && s->pauses->has_notes;
}
/* A scan of all keys of the selected database from this position on. NULL, which all functions take: it has no pauses.
 */
struct scan *scan_begin(struct hf_store *s, uint64_t next);
void scan_end(struct hf_store *s, struct scan *scan);
/* All before this position is visited. */
void scan_reached(struct scan *scan, uint64_t next);
/* Whether a key that is dead by now was alive at the begin. */
bool scan_is_live(const struct scan *scan, const struct hf_row *row);
/* s->scan is there, and a row is about to change or go, or has come. */
void scan_touch(struct hf_store *s, const struct row *r, bool was_there);
/* Likewise many rows at once: the scan has to begin again. */
void scan_lose(struct hf_store *s);
bool scan_has_touched(const struct scan *scan, uint64_t hash, struct hf_slice key);
/* Visits what was there at the begin and is visited by nobody else. False: cb said stop. */
bool scan_show_touched(struct scan *scan, hf_store_visit_cb cb, void *data);

/* open.c: reloads table `meta` and the small tables into memory. */
int store_read_tables(const struct refusal *r, struct hf_store *s);

/* ---- databases.c ---------------------------------------------------------------------------------------- */

/* With each entry: deletes some keys of a database that was emptied. */
void databases_empty_some(struct hf_store *s);
/* At the end of an entry. */
void databases_end(struct hf_store *s);
/* By hf_store_clear: no database has keys. */
void databases_cleared(struct hf_store *s);
void databases_put_back(struct hf_store *s, const struct places *before);
/* As hf_store_scan, with the rows that have expired. */
uint64_t store_scan_present(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data);

/* ---- collections --------------------------------------------------------------------------------------- */

/* dropped.c: a row that leaves the logical state for good: its nodes are to be freed. */
void dropped_add(struct hf_store *s, const struct row *r);
/* Likewise a part of a tree; `first` is the first byte of its node. */
void dropped_add_child(struct hf_store *s, const struct child *child, uint8_t first);
void dropped_add_all(struct hf_store *s); /* hf_store_clear */

/* An empty collection in place of what the key holds (old, may be NULL). It is not the state's before items_finish. */
struct row *items_make_root(struct hf_store *s, uint64_t hash, struct hf_slice key, struct cell *old, enum hf_type type,
                            uint64_t version, int64_t expires);
/* The root has changed, and was subtracted before: the row is the state's again. */
void items_finish(struct hf_store *s, struct row *root, uint64_t version);

/* long.c: whether hf_store_put has to make chunks of it, and does. */
bool long_is_due(struct hf_store *s, enum hf_type type, uint64_t len);
void long_put(struct hf_store *s, struct hf_slice key, const struct hf_row *row);
/* The whole string as a row of its own, borrowed as s->loaded is; NULL when poisoned. */
struct row *long_whole(struct hf_store *s, struct row *root);

/* items.c: removes the item of this collection that expires first. False when the store is poisoned. */
bool items_remove_due(struct hf_store *s, struct row *root);

/* expiry.c: rows are about to be taken over: deleted ones are not covered by the cache any more, and not there. */
void expiry_settling(struct hf_store *s);
/* This one is clean from now on, so that the database's indexes tell when it is due. */
void expiry_note_settled(struct hf_store *s, const struct row *r);
void expiry_reset(struct hf_store *s); /* nothing is in the database */
void expiry_init(struct hf_store *s, int64_t keys_due_ms, int64_t items_due_ms);
void expiry_free(struct hf_store *s);

/* patch.c: replace n_old bytes of a node's row, which stays clean, and keep that in its patch. Return the row, which
 * may have moved, or NULL when nothing was done because it has to be changed as a whole. */
struct row *patch_splice(struct hf_store *s, struct row *leaf, uint32_t at, uint32_t n_old, struct hf_slice bytes);
/* Before a row is changed as a whole, or freed. */
void patch_drop(struct hf_store *s, const struct row *node);
/* Take all its changes for those of the present generation: no commit has any of them. */
void patch_claim_all(struct row *patch);

/* undo.c */
void undo_save(struct row_cache *c, const struct row *r); /* before it changes; a command may be undone */
/* Before everything is cleared; the rows will be in `cleared`. */
void undo_save_all(struct hf_store *s, struct row_cache *cleared);
void undo_save_lease(struct hf_store *s, uint64_t id); /* before it is granted, renewed or ended */
void undo_free(struct hf_store *s);

/* ---- work --------------------------------------------------------------------------------------------- */

/* What functions of the seam count for hf_store_work: about their time, in steps of 10 ns. Never by what the cache has,
 * or by how trees look, which differs between nodes. Part of the replicated semantics. */
#define WORK_FIND        15u
#define WORK_CHANGE      60u
#define WORK_FIND_ITEM   40u
#define WORK_CHANGE_ITEM 120u
#define WORK_VISIT       5u
#define WORK_VISIT_KEY   30u
#define WORK_BYTES       64u /* in a step */
static inline void store_worked(struct hf_store *s, uint64_t steps)
{
    s->work += steps;
}

/* ---- bookkeeping shared by store.c and others ------------------------------------------------------ */

static inline bool store_is_live(const struct hf_store *s, int64_t expires_at_ms)
{
    if (expires_at_ms < 0)
        return leases_is_live(&s->leases, (uint64_t)-expires_at_ms);
    return expires_at_ms == 0 || expires_at_ms > s->meta.log_time_ms;
}
/* Whether a row with this in its column is live, and what it shows of that. */
static inline bool store_judge(const struct hf_store *s, int64_t expires_at_ms, struct hf_row *row)
{
    const struct grant *lease;

    row->lease = 0;
    row->expires_at_ms = expires_at_ms;
    if (expires_at_ms >= 0)
        return expires_at_ms == 0 || expires_at_ms > s->meta.log_time_ms;
    row->lease = (uint64_t)-expires_at_ms;
    lease = grants_find(&s->leases.t, row->lease);
    row->expires_at_ms = lease ? lease->expires_at_ms : 0;
    return lease && !lease->is_ended;
}
/* The row leaves / joins the logical state: digest and counts. */
void store_subtract(struct hf_store *s, const struct row *r);
void store_add(struct hf_store *s, const struct row *r);
/* The row as it is now, dead or alive, from the cache or loaded into it; NULL when the key is absent. */
struct cell *store_fetch_for_write(struct hf_store *s, uint64_t hash, struct hf_slice key);
/* To be read only: a large string may be in s->loaded instead. */
struct row *store_fetch(struct hf_store *s, struct hf_slice key);
/* Asserts all invariants that hold between calls. Slow. */
void store_check(struct hf_store *s);

/* For tests: keep only some upper bits of the scan position, so that many keys share one. Right after open. */
void hf_store_narrow_groups(struct hf_store *s, unsigned bits);
/* For tests: small nodes, so that they are split and merged all the time. At least NODE_BYTES_MIN. After each open. */
void hf_store_shrink_nodes(struct hf_store *s, uint32_t bytes);

#endif
