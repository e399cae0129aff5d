/* erasure.h: removes deleted rows from the pages of an SQL database while they are copied. Free pages and the unused
 * bytes of all others become zeros. Nothing moves, so rowids, indexes and the header stay as they are. Any thread. */
#ifndef HF_ENGINE_ERASURE_H
#define HF_ENGINE_ERASURE_H

#include "engine/btree.h"

struct hf_erasure {
    bool is_malformed; /* nothing is erased, because any byte may be needed to salvage the database */
    /* private */
    uint16_t *uses; /* by page number */
    uint32_t n_pages;
};

#define HF_ERASURE_WARNING "warning: the SQL database is malformed, so it is copied as it is, including deleted rows"

/* Reads each page that is in use once, and needs two bytes of memory for each page. Returns 0 or an error of `read`.
 * *out must be freed in either case. */
HF_MUST_CHECK int hf_erasure_plan(const struct hf_btree_source *source, struct hf_erasure *out);
/* Changes HF_PAGE_BYTES of a page of that source in place. Returns whether any byte has changed. */
bool hf_erasure_apply(const struct hf_erasure *e, uint32_t number, uint8_t *page);
void hf_erasure_free(struct hf_erasure *e); /* a zeroed one is allowed */

#endif
