/* merge.h: iterates over several sets and sorted sets together. All are ordered by a position that depends only on the
 * member's name, so a merge needs one pass over each source and no record of the members already seen. */
#ifndef HF_TYPES_MERGE_H
#define HF_TYPES_MERGE_H

#include "base/buf.h"
#include "store/items.h"
#include "value/reply.h"

#include <stdint.h>

struct hf_merge_member;

struct hf_merge_source {
    struct hf_slice key; /* borrowed; names a set or a sorted set, or is absent */
    bool has_scores;
    uint64_t n; /* number of members; 0 = the source is not read */
    /* private */
    uint64_t cursor;
    uint32_t n_known, n_skip;  /* members at the cursor that were already read; how many of them remain to skip */
    bool is_passed, is_at_end; /* is_passed: scanned alongside the base source instead of searched */
    struct hf_buf bytes;
    struct hf_merge_member *at;
    uint32_t i, n_at, cap, bytes_max;
    uint32_t heap_position;
    struct hf_merge_source *next_searched;
};

struct hf_merge {
    struct hf_store *store;
    struct hf_merge_source *sources; /* owned by the caller; the private fields must be zero */
    uint32_t n_sources;
    /* private */
    struct hf_buf name;
    uint64_t position;
};

/* A merge holds a copy of one member of each source, however long. Call this for each key beforehand, with *bytes = 0
 * at first. Returns false, with the error in out, if the copies could exceed apply-memory. */
bool hf_merge_has_room(struct hf_store *s, struct hf_slice key, uint32_t n_sources, uint64_t *bytes,
                       struct hf_reply *out);
/* Visits each member of the union. Calls `add` (may be NULL) for each source that has the member, in source order, and
 * then `end`, which returns false to stop. */
void hf_merge_union(struct hf_merge *m, void (*add)(void *data, uint32_t source, double score),
                    bool (*end)(void *data, struct hf_slice name), void *data);
/* Visits each member of source `base`. Within cb, hf_merge_find reports whether another source has that member. */
void hf_merge_walk(struct hf_merge *m, uint32_t base, bool (*cb)(void *data, struct hf_slice name, double score),
                   void *data);
bool hf_merge_find(struct hf_merge *m, uint32_t source, double *score);
/* Visits each member of the first source that no other has. */
void hf_merge_difference(struct hf_merge *m, bool (*cb)(void *data, struct hf_slice name, double score), void *data);
void hf_merge_free(struct hf_merge *m); /* does not free the array of sources */

#endif
