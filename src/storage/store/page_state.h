/* page_state.h: the state thread's part of the SQL pages. Private to this folder and its tests. */
#ifndef HF_STORE_PAGE_STATE_H
#define HF_STORE_PAGE_STATE_H

#include "base/stats.h"
#include "store/page_cache.h"

#define PAGES_UNSAVED_MAX 2048u /* with more, replaying entries is cheaper than writing the redo file */

struct settings;

/* A version that the current entry has created, and the one that it replaced in memory, or NULL. */
struct page_step {
    struct page *made, *replaced;
    bool was_free;
    bool is_dropped; /* the replaced version was clean, and has left the memory */
};

struct page_state {
    struct hf_pages *shared;
    char *vfs;
    struct page_list unsaved, saved; /* changed pages, by whether a redo file has them */
    uint32_t n_frozen;
    struct page_step *steps;
    uint32_t n_steps, cap_steps;
    uint32_t n_replaced;           /* clean versions that the current entry has replaced */
    struct page_database selected; /* if it has a name; otherwise `default` is selected */
    struct page_note *notes;       /* of the current entry; their index is not set */
    uint32_t n_notes, cap_notes;
    uint64_t pinned_note_index; /* that of the writer, as of the last settled generation */
    bool is_entry_changing;     /* the current entry has changed a page or the head */
    bool has_garbage;           /* table `pages` may have garbage that no generation was asked to delete */
    uint32_t collected_file;    /* the last generation was asked to delete all files before this one */
    uint64_t claimed_bytes;     /* the memory that rows must leave to pages */
    struct hf_buf expected;     /* u64 ids of pages to prefetch */
    struct {
        struct hf_gauge *database_bytes, *databases, *lost_triggers, *cache_bytes;
        struct hf_counter *misses, *expired;
    } stats;
};

/* ---- pages.c ------------------------------------------------------------------------------------- */

/* Loads the head into the settings, and adds it to their digest. */
int pages_load_head(const struct refusal *r, struct settings *out);
/* Called at the end of each entry. */
void pages_end_entry(struct hf_store *s, uint64_t index);
void pages_save(struct hf_store *s);
void pages_undo(struct hf_store *s);
void pages_read_ahead(struct hf_store *s, const atomic_bool *is_ending);

/* Copies a page of the state. Returns false if the store is poisoned. */
bool pages_get(struct hf_store *s, uint64_t id, uint8_t *out);
/* Overwrites a page, and updates the sum of its run. Unless it is new, it must be part of the state. */
void pages_put(struct hf_store *s, uint64_t id, const uint8_t *bytes, bool is_new, uint64_t sum[2]);
void pages_set_head(struct hf_store *s, const struct page_head *head);
void pages_expect(struct hf_store *s, uint64_t id);

/* ---- page_databases.c ---------------------------------------------------------------------------- */

struct page_database pages_selected(const struct hf_store *s);
/* Stores the changed state of the selected database. */
void pages_update(struct hf_store *s, const struct page_database *db);
/* Returns 0 if all numbers have been used. */
uint32_t pages_new_file(struct hf_store *s);
/* Repeats a change of the selected database, which is stored already, in its incomplete copies. NULL means that the
 * file was replaced. */
void pages_mirror(struct hf_store *s, const struct hf_pages_change *change);
/* Discards the series and copies that were abandoned. */
void pages_expire(struct hf_store *s);

/* ---- page_commit.c ------------------------------------------------------------------------------- */

void pages_init(struct hf_store *s, const char *vfs, struct hf_stats *stats);
/* Allows snapshots, after the small tables have been loaded. */
void pages_open(struct hf_store *s, bool is_closed_file);
/* Discards all pages in memory, and ends all snapshots. */
void pages_forget(struct hf_store *s);
void pages_free(struct hf_store *s);
/* Between entries: divides the memory between rows and pages, and fails the store if a reader has found damage. */
void pages_rest(struct hf_store *s);
uint64_t pages_changed_bytes(const struct page_state *t);
/* The memory that eviction cannot free. */
uint64_t pages_held_bytes(const struct page_state *t);
bool pages_have_garbage(const struct page_state *t);
/* Converts a change of the head to a step. */
void pages_freeze_head(struct hf_store *s);
void pages_freeze(struct hf_store *s, struct page_generation *out);
/* Returns true when all are settled. */
bool pages_settle(struct hf_store *s, struct page_generation *g, uint64_t n_max);
/* Appends the unsaved pages to a point of a redo file, and marks them as saved. */
void pages_put_redo(struct hf_store *s, struct hf_buf *out);
/* Reads the output of pages_put_redo; pages_restore makes them changed pages. */
struct hf_slice pages_read_redo(struct hf_reader *in);
void pages_restore(struct hf_store *s, struct hf_slice pages);

/* ---- page_check.c -------------------------------------------------------------------------------- */

/* The difference between the rows and what the state expects. */
struct page_sums {
    struct hf_pages_sum sum;
    uint64_t n;
};
/* Adds one of n_shares parts of the rows that belong to the state. report is called regularly, and cancels the check by
 * returning an error. */
int pages_add_rows(const struct refusal *r, const struct page_head *head, unsigned share, unsigned n_shares,
                   struct page_sums *sums, int (*report)(void *data), void *data);
/* Checks the total of all shares. */
int pages_check_sums(const struct refusal *r, const struct page_sums *sums);

#endif
