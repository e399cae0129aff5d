/* draft.h: the pages that a transaction has written. Each has PAGE_BYTES. Results are SQLite's codes. */
#ifndef HF_EXTENSION_DRAFT_H
#define HF_EXTENSION_DRAFT_H

#include "extension/format.h"
#include "extension/spill.h"

/* It is empty if only spill.host is set. */
struct draft {
    struct spill spill;
    uint32_t *numbers; /* in the order of the pages in `spill` */
    uint32_t *slots;   /* a hash table of positions in `numbers`, plus 1 */
    size_t n, n_slots;
};

bool draft_has(const struct draft *d, uint32_t number);
/* The draft must have the page. */
int draft_read(struct draft *d, uint32_t number, uint8_t *out);
int draft_write(struct draft *d, uint32_t number, const uint8_t *page);
void draft_clear(struct draft *d);

#endif
