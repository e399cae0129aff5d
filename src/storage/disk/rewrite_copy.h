/* rewrite_copy.h: copies the rows of a database to a new file, a few at a time. The new file has no free pages, and
 * therefore no deleted data. Sorted runs are merged into the table. Rows keep their rowids. */
#ifndef HF_DISK_REWRITE_COPY_H
#define HF_DISK_REWRITE_COPY_H

#include "disk/page.h"

/* Copies the live rows through a connection that is in a read transaction, omitting the trees in table `dropped`.
 * to_path must not exist. On success it is a synced file without a WAL; after an error the caller deletes it. */
int rewrite_copy(const struct refusal *from, const char *to_path, const char *vfs, bool with_checksums);

/* The B-trees that may be large, in the order in which they are copied. */
enum copy_part { COPY_KEYS, COPY_NODES, COPY_PAGES, COPY_BY_EXPIRY, COPY_BY_LEASE, COPY_DUE, COPY_PARTS };
#define COPY_TABLES (COPY_PAGES + 1) /* the first parts are tables with rowids; the others derive from `keys` */

struct ids {
    int64_t *at;
    size_t n, cap;
};
void ids_add(struct ids *ids, int64_t id);
/* Sorts them and removes duplicates. */
void ids_sort(struct ids *ids);

/* The same copy in steps. The source may change between two of them, if copier_sync has been called for every changed
 * row of `keys`, `nodes` and `pages` before the next copier_step and before copier_finish. After an error only
 * copier_close is allowed. */
struct copier {
    struct refusal from, to;
    const char *keys; /* the source of table `keys`; see run_view_open */
    const char *vfs;
    struct vfs_prints *prints; /* of the new file. The owner may take them before copier_close */
    enum copy_part part;       /* being copied; COPY_PARTS = finished */
    int64_t next;              /* first column of the first row that is not copied yet ... */
    struct hf_buf key;         /* ... and its second column, in an index */
    int64_t n_rows;            /* incremented by copier_step for each row; the owner may reset it */
    bool skips_dropped;        /* table `dropped`, the nodes below first_node and those in `skipped` are left out */
    struct page_filter pages;  /* with skips_dropped: garbage in table `pages` is left out too */
    int64_t first_node;
    struct ids skipped;
    size_t n_skipped;
    bool has_indexes;     /* the first copier_finish has created them */
    bool is_source_error; /* the error came from reading the source */
    sqlite3_stmt *select[COPY_PARTS], *insert[COPY_PARTS], *remove[COPY_TABLES];
};

/* `from` is copied; all texts are borrowed. copier_close must follow, also after an error. */
int copier_open(struct copier *c, const struct refusal *from, const char *keys, const char *to_path, const char *vfs,
                bool with_checksums);
/* Copies the next rows: *n_left of them, or fewer large ones. Subtracts their number. */
int copier_step(struct copier *c, int64_t *n_left);
/* Whether the copy has reached this row of one of the COPY_TABLES. */
bool copier_has_passed(const struct copier *c, enum copy_part part, int64_t id);
/* Copies the rows from `first` to `last` again, as far as the copy has reached them, and subtracts their number from
 * *n_left. A range of keys must consist of whole scan positions. */
int copier_sync(struct copier *c, enum copy_part part, int64_t first, int64_t last, int64_t *n_left);
/* After the last step: copies the small tables, syncs the file and closes it. */
int copier_finish(struct copier *c);
/* Opens a finished file again, for copier_sync and another copier_finish. */
int copier_reopen(struct copier *c);
void copier_close(struct copier *c);

#endif
