/* catalog.h: finds the indexes that may be computed, in the pages of sqlite_schema. The library needs them while SQLite
 * takes a lock or commits, when it cannot query that table. */
#ifndef HF_EXTENSION_CATALOG_H
#define HF_EXTENSION_CATALOG_H

#include "base/buf.h"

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

typedef int catalog_visit_fn(void *data, const struct catalog_index *index);

/* Omits only indexes that are certainly a list of ordinary columns. Returns the first result of a callback other than
 * SQLITE_OK, or SQLITE_CORRUPT, or SQLITE_NOMEM. */
int catalog_visit(const struct catalog_source *source, catalog_visit_fn *cb, void *data);

#endif
