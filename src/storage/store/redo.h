/* redo.h: redo files. Changes wait in memory for a long time when the state is large, and to apply their entries again
 * at a start costs a lookup in the database for each. A redo file contains the changed rows themselves, so a start
 * copies them into memory and applies only the entries behind them.
 *
 * The journal stays what makes changes durable (I4). A redo file that is missing, cut short or damaged costs time and
 * nothing else (R48). This header has the bytes; apply/redo.c has the files.
 *
 * A file begins at a state, its base, and contains pieces. A piece has some of the rows that changed since they were
 * last saved, so making one holds up nobody for long. A piece that leaves no such row is a point: it also has all that
 * is not rows, and the pieces up to it are the state as of one entry. Freezing ends a file. */
#ifndef HF_STORE_REDO_H
#define HF_STORE_REDO_H

#include "store/store.h"

struct hf_redo_piece {
    struct hf_buf bytes;  /* the caller's */
    uint64_t base_index;  /* names the file */
    uint64_t point_index; /* the entry that it brings the state to; 0 = it is no point */
    bool is_first;        /* the file begins with it */
};

/* Report whether a piece is worth making now. It is not while few rows have changed or while they are large: then
 * their entries are applied again about as quickly. */
bool hf_store_redo_is_due(const struct hf_store *s);
/* Report whether the file lacks anything of the present state. False when there is no file and none is worth making. */
bool hf_store_redo_is_behind(const struct hf_store *s);
/* Entries of so many bytes were applied in one go: the next piece may be larger by what they have changed. Else a node
 * that lags would never complete a piece with all of its state, and a start would have to apply all of it again. */
void hf_store_redo_keep_up(struct hf_store *s, uint64_t entry_bytes);
/* Make the next piece, between entries, when one of the two above is true. is_last: a freezing or the end follows, so
 * it may be several times as large as usual. */
void hf_store_redo_piece(struct hf_store *s, bool is_last, struct hf_redo_piece *out);

struct hf_redo_source {
    void *data;
    /* Make the file with this base the one that is read, and return its size; 0 = there is none. */
    uint64_t (*open)(void *data, uint64_t base_index);
    /* Return false when not all n bytes can be read. */
    bool (*read)(void *data, uint64_t offset, void *buf, size_t n);
};

/* Right after hf_store_open: bring the state forward to the last point that follows from the database, is not beyond
 * entry index_max and fits into the memory. hf_store_meta then tells which; the files with a base below it are in use.
 * An error, with `why`, is one of the database, or HF_E_VERSION as from hf_store_open. */
HF_MUST_CHECK int hf_store_restore(struct hf_store *s, const struct hf_redo_source *source, uint64_t index_max,
                                   char *why, size_t why_size);

#endif
