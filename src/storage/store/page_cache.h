/* page_cache.h: the SQL pages in memory, which the state thread shares with the threads that read snapshots. Private to
 * this folder and its tests.
 *
 * The table has the current version of each changed, frozen or recently used page, and each replaced version that a
 * snapshot can see. A page that it lacks for some snapshot has therefore not changed since that snapshot, and the state
 * database has it, unless the snapshot lists it as dropped. The mutex is never held while a file is read, and entries
 * that change no page do not take it. */
#ifndef HF_STORE_PAGE_CACHE_H
#define HF_STORE_PAGE_CACHE_H

#include "base/stats.h"
#include "disk/connection.h"
#include "store/page_catalog.h"

#include <pthread.h>
#include <stdatomic.h>

#define PAGES_KEPT_SHARE 4u /* of the memory, for replaced versions */

struct page_list {
    struct hf_list pages;
    uint32_t n;
};

/* While the name is looked up, the file of a snapshot is PAGE_FILE_CATALOG, and it sees the pages of all files. */
struct snapshot {
    struct hf_pages_snapshot shown; /* must be first */
    struct hf_pages *pages;
    struct hf_list_node in_snapshots;
    struct page_list kept; /* the replaced versions for which this is the newest snapshot that sees them */
    struct hf_buf dropped; /* a page set: the versions that it sees were not kept */
    atomic_uint n_refs;
    bool is_outdated; /* its file, of a named database, may have left the state */
    int err;          /* not 0: it has left the list, and reading fails */
};

struct page_reader {
    struct connection c;
    struct page_reader *next;
};

struct hf_pages {
    atomic_uint n_refs;
    atomic_bool is_usable, is_damaged;
    _Atomic uint64_t index;        /* of the last applied entry */
    _Atomic uint64_t bytes_max;    /* the part of the memory that rows do not use */
    _Atomic uint32_t n_allocated;  /* pages in memory, including spare ones */
    _Atomic uint32_t n_clean;      /* clean.n */
    _Atomic uint32_t oldest_file;  /* of `default`: that of its oldest snapshot, or else the current one */
    _Atomic uint64_t pinned_index; /* that of the oldest outdated snapshot, or UINT64_MAX */
    struct page_history *history;  /* page_recorder.h; it has a mutex of its own */

    pthread_mutex_t mutex; /* protects the following, the links and status of pages, and snapshots */
    struct hf_table table;
    struct page_list clean;   /* current versions, least recently used first; spare memory precedes them */
    struct hf_list snapshots; /* oldest first */
    uint32_t n_kept;
    struct page_head head; /* as of `index` */
    uint32_t n_cleared;    /* the upper half of each epoch */
    uint64_t memory_max;
    struct page_reader *idle;
    struct hf_counter *misses, *expired; /* of the current store */
    char damage[512];
    /* page_sizes.c */
    struct hf_buf resized;
    size_t published_bytes; /* of `resized`; the rest belongs to the current entry */
    uint32_t n_cleared_seen;

    pthread_rwlock_t disk; /* shared while a thread reads the database; protects the following */
    char *path, *vfs;
    struct connection *closed; /* the only connection of a store on a closed file, or NULL */
};

static inline struct page *page_list_first(const struct page_list *list)
{
    return HF_LIST_FIRST(struct page, &list->pages, in_list);
}

/* Call it without the mutex when a named database is created (old = NULL), changed or deleted (db = NULL). */
void pages_note_size(struct hf_pages *p, const struct page_database *old, const struct page_database *db);

void page_list_append(struct page_list *list, struct page *page);
void page_list_remove(struct page_list *list, struct page *page);
/* Reads a row of table `pages` through a statement that is ready. Returns false after an error of the connection; an
 * absent row, or one with a version above version_max, is damage. */
bool page_load(struct connection *c, uint64_t id, uint64_t version_max, uint64_t *version, uint8_t *bytes);

/* ---- with the mutex held ------------------------------------------------------------------------- */

/* Returns the version that the state after this index has, or NULL. PAGE_CURRENT - 1 selects the current one. */
struct page *page_find(const struct hf_pages *p, uint64_t id, uint64_t index);
/* Adds a current version that is in no list. It may evict a clean page. Its bytes are not initialized. */
struct page *page_add(struct hf_pages *p, uint64_t id, uint64_t version, enum page_status status);
/* Adds a version that was read from the database. */
struct page *page_add_clean(struct hf_pages *p, uint64_t id, uint64_t version, const uint8_t *bytes);
void page_enter_clean(struct hf_pages *p, struct page *page);
void page_leave_clean(struct hf_pages *p, struct page *page);
/* Discards a version that is in no list. A frozen one must be discarded again when it is settled. */
void page_discard(struct hf_pages *p, struct page *page);
/* Keeps a replaced version, which is in no list, if a snapshot sees it; otherwise discards it. Versions
 * of free pages may use only half of the memory for kept ones. */
void page_retire(struct hf_pages *p, struct page *page, bool was_free);
/* Call instead of page_retire if the replaced version was discarded. The snapshots of its file cannot read it then. */
void page_retire_dropped(struct hf_pages *p, uint64_t id);
/* Marks the snapshots that read this file of a named database, which has left the state. */
void pages_outdate(struct hf_pages *p, uint32_t file);
/* Makes this head visible to new snapshots, and ends old ones if too many versions are kept. */
void pages_publish(struct hf_pages *p, const struct page_head *head, uint64_t index);

/* ---- without it ---------------------------------------------------------------------------------- */

/* Frees clean pages until the memory is within bytes_max. */
void pages_trim(struct hf_pages *p);
/* Sets the database that snapshots read, or with two NULLs none. Waits for the reads of single pages that are in
 * progress, and closes their connections. */
void pages_set_database(struct hf_pages *p, const char *path, const char *vfs, struct connection *closed);
/* Ends all snapshots and frees all pages except frozen ones. */
void pages_clear(struct hf_pages *p);

#endif
