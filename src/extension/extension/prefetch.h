/* prefetch.h: chooses the pages to fetch together with one that is not cached.
 *
 * A scan visits the children of an interior page in order, wherever they are in the file. Overflow pages and the backup
 * API follow the order of the file instead. In both cases, the window grows while the misses continue a run. */
#ifndef HF_EXTENSION_PREFETCH_H
#define HF_EXTENSION_PREFETCH_H

#include "extension/cache.h"

#define PREFETCH_PAGES_MAX HF_WIRE_READ_PAGES
#define PREFETCH_PARENTS   12u
#define PREFETCH_STREAMS   4u

/* The last window, in positions among the children of a page, or in page numbers. */
struct prefetch_run {
    int64_t low, high;
    uint32_t window; /* 0 = none */
};

/* A zeroed one is ready. */
struct prefetch {
    struct prefetch_parent {
        uint32_t number;
        struct prefetch_run run;
    } parents[PREFETCH_PARENTS]; /* the most recently used is first */
    uint32_t carried_window;     /* of the last run that has reached the end of its parent */
    struct prefetch_run streams[PREFETCH_STREAMS];
    unsigned next_stream;
};

struct prefetch_plan {
    struct hf_wire_range ranges[PREFETCH_PAGES_MAX];
    size_t n_ranges, n_pages;
};

/* Call it for each page that SQLite reads. The content is not trusted. */
void prefetch_note(struct prefetch *p, uint32_t number, const uint8_t *page);
/* The plan begins with page `number`. */
void prefetch_choose(struct prefetch *p, const struct cache_view *view, uint32_t number, struct prefetch_plan *plan);

#endif
