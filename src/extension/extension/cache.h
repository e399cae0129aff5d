/* cache.h: the process's pages, for all databases and versions. Thread-safe.
 *
 * The versions of a database that the process has seen form a path, on which each step lists the pages that may
 * differ. A cached page is valid for an interval of that path. A step with unknown changes begins a new path, whose
 * *epoch* is unique in the process. Replies to different threads arrive in any order, so a step can go back in time. */
#ifndef HF_EXTENSION_CACHE_H
#define HF_EXTENSION_CACHE_H

#include "extension/format.h"

struct cache; /* one database, as one login sees it */

struct cache_view {
    struct hf_wire_version version;
    uint64_t epoch; /* 0 = there is no version */
    uint64_t position;
    uint64_t n_commits;    /* the version includes at least this many of the first commits that cache_latest counts */
    uint64_t confirmed_us; /* see hf_wire_snapshot */
};

/* The first call sets the size for the process. Unless spare_bytes is NULL, a full cache grows beyond that size while
 * it is smaller than its databases, and than a quarter of what that function returns. Returns NULL without memory. */
struct cache *cache_open(uint64_t login, const char *database, size_t pages_max, uint64_t (*spare_bytes)(void));
/* Accepts NULL. The pages remain for later connections. */
void cache_close(struct cache *c);

/* Returns the end of the path, and the number of this process's commits. */
struct cache_view cache_latest(struct cache *c, uint64_t *n_commits);
/* Returns the most recently confirmed view that includes all those commits. Its confirmed_us is 0 if there is none. */
struct cache_view cache_confirmed(struct cache *c);
/* Forgets that view, so that a statement that it has failed can succeed when it is repeated (R1027). */
void cache_doubt(struct cache *c);
/* Returns the view of a snapshot whose changes refer to `base`, and stores its pages. */
struct cache_view cache_advance(struct cache *c, const struct cache_view *base, const struct hf_wire_snapshot *snapshot,
                                uint64_t n_commits);
/* The same for a commit of this process, which it counts. */
struct cache_view cache_commit(struct cache *c, const struct cache_view *base, const struct hf_wire_snapshot *snapshot);
/* Counts a commit whose pages or outcome are unknown. */
void cache_count_commit(struct cache *c);
/* Ends the path. */
void cache_forget(struct cache *c);

/* Copies PAGE_BYTES unless `out` is NULL. Returns false if the page is not cached. */
bool cache_get(const struct cache_view *view, uint32_t number, uint8_t *out);
void cache_put(struct cache *c, const struct cache_view *view, uint32_t number, const uint8_t *page);
/* The number of pages of all databases. */
size_t cache_size(void);

#endif
