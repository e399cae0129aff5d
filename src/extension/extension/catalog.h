/* catalog.h: finds the indexes that may be computed, in the pages of sqlite_schema. The library needs them while SQLite
 * takes a lock or commits, when it cannot query that table. */
#ifndef HF_EXTENSION_CATALOG_H
#define HF_EXTENSION_CATALOG_H

#include "extension/bytes.h"

struct catalog_source {
    /* Copies HF_WIRE_PAGE_BYTES, and returns SQLite's result code. The pages may have any content. */
    int (*read)(void *data, uint32_t number, uint8_t *out);
    void *data;
    uint32_t n_pages;
};

struct catalog_index {
    uint32_t root, table_root;
    struct hf_slice name, table_sql;
    struct hf_slice sql; /* empty for the index of a constraint */
};

/* Appends all indexes except those that are certainly a list of ordinary columns. Returns SQLITE_OK, an error of the
 * source, SQLITE_CORRUPT or SQLITE_NOMEM. */
int catalog_list(const struct catalog_source *source, struct bytes *out);
/* Reads the next index of such a list. Returns false at its end. */
bool catalog_next(struct hf_reader *list, struct catalog_index *out);

#endif
