/* vacuum.h: the steps of VACUUM. They erase the unused bytes of all pages, and move the last pages of the database into
 * free ones until none is free. Other transactions may run between two steps. */
#ifndef HF_ENGINE_VACUUM_H
#define HF_ENGINE_VACUUM_H

#include "engine/overlay.h"

/* What the steps so far have learned about the pages. A zeroed one knows nothing. */
struct vacuum {
    struct hf_buf parents, marks; /* 5 bytes for each page */
    uint32_t lowest_leaf;         /* no leaf of the free list has a lower number */
    uint32_t n_owed;              /* pages that others have written, and for which no step has made up yet */
    uint32_t n_scans;             /* steps that have not completed the scan, less one for each write of others */
};

/* Call it if the database has changed in a way that vacuum_note_write has not seen, or if a step was lost. */
void vacuum_clear(struct vacuum *v);
/* Call it for each page that another transaction writes, whether or not that commits. */
void vacuum_note_write(struct vacuum *v, uint32_t number);
/* Runs one step as a transaction of the overlay, which must have no layers. After an error it has no effect on the
 * overlay, and v is cleared. HF_E_INVALID means that the database is malformed. */
HF_MUST_CHECK int vacuum_step(struct vacuum *v, struct overlay *o, enum hf_engine_progress *progress);

#endif
