/* merge.h: the members of several sets and sorted sets together. All of them are ordered alike, by the position that a
 * member's name has everywhere, so it takes one pass over each, and no memory for what was seen. */
#ifndef HF_TYPES_MERGE_H
#define HF_TYPES_MERGE_H

#include "base/buf.h"
#include "store/items.h"

#include <stdbool.h>
#include <stdint.h>

struct hf_merge_member;

struct hf_merge_source {
    struct hf_slice key; /* borrowed; of a set, a sorted set or nothing */
    bool has_scores;
    uint64_t n; /* members; 0 = none is looked for */
    /* private */
    uint64_t cursor;
    uint32_t n_known, n_skip;  /* members at the cursor that came before; those of them still to be passed */
    bool is_passed, is_at_end; /* passed: read on beside the walked one, not searched */
    struct hf_buf bytes;
    struct hf_merge_member *at;
    uint32_t i, n_at, cap;
    uint32_t heap_position;
};

struct hf_merge {
    struct hf_store *store;
    struct hf_merge_source *sources; /* the caller's, all zero but for the first fields */
    uint32_t n_sources;
    /* private */
    struct hf_buf name;
    uint64_t position;
};

/* Each member that any source has: `add` (may be NULL) for each source that has it, in their order, and then `end`,
 * which returns false to stop. */
void hf_merge_union(struct hf_merge *m, void (*add)(void *data, uint32_t source, double score),
                    bool (*end)(void *data, struct hf_slice name), void *data);
/* Each member of source `base`. Within cb hf_merge_find tells whether another source has it. */
void hf_merge_walk(struct hf_merge *m, uint32_t base, bool (*cb)(void *data, struct hf_slice name, double score),
                   void *data);
bool hf_merge_find(struct hf_merge *m, uint32_t source, double *score);
void hf_merge_free(struct hf_merge *m); /* not the sources themselves */

#endif
