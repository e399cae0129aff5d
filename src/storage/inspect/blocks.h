/* blocks.h: reads the segment table (records/records.h) from a database file, a page of blocks at a time. The functions
 * block, and may be called on any thread. */
#ifndef HF_INSPECT_BLOCKS_H
#define HF_INSPECT_BLOCKS_H

#include "inspect/inspect.h"
#include "records/records.h"

/* Zero it, and set the first two groups. */
struct hf_block_list {
    uint32_t n_max;        /* blocks in one page */
    uint64_t last_segment; /* 0 = set by the first page to the newest one, so that a growing table has an end */
    bool with_remote;      /* include the segments that only the tier must have */
    /* Where the next page begins. */
    uint64_t segment, position;
    /* The last page, in the order of segment and position. */
    struct hf_block *blocks;
    uint32_t n;
    uint64_t n_remote; /* segments that it has left out */
    bool is_last;
};
void hf_block_list_free(struct hf_block_list *list);

/* Each function reads the next page. This one reads the last commit of a running store, so two pages may belong to
 * different states. */
HF_MUST_CHECK int hf_block_list_live(struct hf_block_list *list, const char *path, const char *vfs, char *why,
                                     size_t why_size);
/* Reads a copy, or the database of a stopped node. Nothing is written. */
HF_MUST_CHECK int hf_block_list_closed(struct hf_block_list *list, const char *path, const char *vfs, char *why,
                                       size_t why_size);
HF_MUST_CHECK int hf_block_list_held(struct hf_block_list *list, struct hf_store_hold *hold, char *why,
                                     size_t why_size);

#endif
