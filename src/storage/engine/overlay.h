/* overlay.h: the database as an engine sees it: a source of pages, under layers of pages that the engine has written.
 *
 * From the top: the layer of SQLite's current transaction, those of committed transactions that were not taken, and
 * those of changes that were taken and are not yet applied. A large layer keeps its pages in a temporary file.
 *
 * The *base* is the state after the last change that was taken. A page is *spare* if its content has no meaning there:
 * it is past the end, or a leaf of the free list. A large change sends its spare pages ahead. */
#ifndef HF_ENGINE_OVERLAY_H
#define HF_ENGINE_OVERLAY_H

#include "base/list.h"
#include "base/table.h"
#include "engine/engine.h"
#include "engine/format.h"
#include "engine/temp.h"

struct layer;

struct overlay {
    struct hf_engine_source source;
    bool is_readable; /* the source is valid now */
    int source_err;   /* of its last failed read */
    struct temp_space *space;
    struct layer *open;   /* of the current transaction; NULL until it writes */
    struct layer *layers; /* committed, the newest first */
    uint64_t number;      /* of the last change */
    uint64_t pages;       /* in memory */
    bool has_first;       /* `first` is page 1 of the source */
    bool is_large;        /* the next change is, so `free_leaves` has those of the base */
    struct hf_buf free_leaves;
    struct hf_list conditionals;               /* the unapplied changes of overlay_note_conditional, the oldest first */
    struct hf_table by_sum;                    /* the same, by the sum before them */
    const struct hf_engine_observer *observer; /* of overlay_take, or NULL */
    uint8_t first[HF_PAGE_BYTES];
    uint8_t scratch[2][HF_PAGE_BYTES];
};

/* Sets the source, and drops the pages of the changes up to `applied`. */
void overlay_use(struct overlay *o, const struct hf_engine_source *source, uint64_t applied);
/* Drops everything after the change `number`; 0 drops all. */
void overlay_rewind(struct overlay *o, uint64_t number);
/* Keeps later changes apart from the last one, so that overlay_rewind can return to it. */
void overlay_seal(struct overlay *o);

/* The state after the last change. */
struct hf_pages_state overlay_taken_state(const struct overlay *o);
bool overlay_has_untaken(const struct overlay *o);
/* The number of pages after the last commit, and with the current transaction. */
uint32_t overlay_committed_size(const struct overlay *o);
uint32_t overlay_size(const struct overlay *o);

/* Sets *page to HF_PAGE_BYTES that are valid until the next call. They may be at `buffer`, which has that size. */
HF_MUST_CHECK int overlay_read(struct overlay *o, uint32_t number, uint8_t *buffer, const uint8_t **page);
HF_MUST_CHECK int overlay_write(struct overlay *o, uint32_t number, const uint8_t *page);
/* A transaction that ends below overlay_committed_size must be taken before another one begins. */
void overlay_truncate(struct overlay *o, uint32_t n_pages);
/* The current transaction must have written. Pages that it has not written keep their content, or are zeros. */
void overlay_extend(struct overlay *o, uint32_t n_pages);
void overlay_commit(struct overlay *o);
void overlay_rollback(struct overlay *o);

/* Reports whether a transaction has written the page since the base. */
bool overlay_is_written(const struct overlay *o, uint32_t number);
/* Only after overlay_measure. */
bool overlay_is_spare(const struct overlay *o, uint32_t number);
/* Like overlay_read. */
HF_MUST_CHECK int overlay_read_base(struct overlay *o, uint32_t number, uint8_t *buffer, const uint8_t **page);
/* Gives the page its content of the base, in the current transaction. */
HF_MUST_CHECK int overlay_restore(struct overlay *o, uint32_t number);
/* Adds the free pages of the current state to two page sets, which may be the same. HF_E_INVALID means that the free
 * list is malformed. */
HF_MUST_CHECK int overlay_list_free(struct overlay *o, struct hf_buf *trunks, struct hf_buf *leaves);

/* Call it before each commit. Returns true if the differences of the next change, with the current transaction,
 * certainly have at most `limit` bytes, and have grown little since overlay_measure. It reads no page. */
bool overlay_is_small(struct overlay *o, uint64_t limit);
/* Returns the bound of those differences after overlay_is_small. */
uint64_t overlay_estimate(const struct overlay *o);
struct overlay_changes {
    uint64_t bytes, n_pages;
};
/* Returns the size of those differences. Up to `goal` bytes it may be an overestimate, and above `limit` an
 * underestimate. */
HF_MUST_CHECK int overlay_measure(struct overlay *o, bool may_send_ahead, uint64_t goal, uint64_t limit,
                                  struct overlay_changes *out);
/* Fills all of *change but its commands, and appends its differences to `diffs`, which must be empty. Returns
 * HF_E_INVALID if the sum afterwards is that of another state on which the next change may be applied (R696). */
HF_MUST_CHECK int overlay_take(struct overlay *o, bool may_send_ahead, struct hf_buf *diffs,
                               struct hf_engine_change *change);
/* Call it after overlay_take if the change can fail when it is applied. */
void overlay_note_conditional(struct overlay *o, const struct hf_engine_change *change);
HF_MUST_CHECK int overlay_read_ahead(struct overlay *o, uint64_t change, uint32_t first, uint32_t n,
                                     struct hf_buf *out);
HF_MUST_CHECK int overlay_read_reused(struct overlay *o, uint64_t change, uint32_t position, struct hf_buf *diffs,
                                      struct hf_pages_change *part);

#endif
