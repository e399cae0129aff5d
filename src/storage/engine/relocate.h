/* relocate.h: moves the pages that a committing transaction has changed to spare pages (overlay.h), which can be sent
 * ahead. Their former places become free pages with their former content, so they have no differences. */
#ifndef HF_ENGINE_RELOCATE_H
#define HF_ENGINE_RELOCATE_H

#include "engine/vacuum.h"

struct relocation {
    struct overlay *overlay; /* its current transaction has written all its pages, and has been measured */
    struct vacuum *vacuum;
    uint32_t pages_max; /* the database does not grow beyond this size */
    bool reads_all;     /* also the unchanged leaves and overflow pages */
    bool lacks_room;    /* out: that has kept a page in its place */
};

/* Moves the pages whose differences have at least `bytes_min`. These remain: the schema, the roots, and overflow pages
 * that are referenced from an unchanged page, except with `reads_all`. SQLite must drop its cache afterwards. After an
 * error the transaction must be rolled back; HF_E_INVALID means that the database is malformed. */
HF_MUST_CHECK int relocate(struct relocation *r, size_t bytes_min);

#endif
