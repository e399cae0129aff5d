/* sqlite_file.h: converts an ordinary SQLite database to the format of the store's pages (store/pages.h). */
#ifndef HF_INSPECT_SQLITE_FILE_H
#define HF_INSPECT_SQLITE_FILE_H

#include "dialect/dialect.h"
#include "store/pages.h"

struct hf_sqlite_file_progress {
    /* Receives the bytes copied and an estimate of their total. Returning false cancels (HF_E_CANCELED). */
    bool (*report)(void *data, bool is_checking, uint64_t done, uint64_t total);
    /* Receives each table that needs a function, collation or module of its program, or has a value for which one of
     * its expressions fails, with SQLite's message. */
    void (*note_missing)(void *data, const char *table, const char *message);
    /* In such a database, receives each table whose check has ended at the limit of complaints, none of them damage. */
    void (*note_unfinished)(void *data, const char *table);
    void *data;
};
/* Copies one consistent state of the database, which other programs may be using, to the empty file `to`, and runs
 * integrity_check on the copy. Returns HF_E_INVALID for a database that one of the members could not use.
 * Messages call the database `name`. */
HF_MUST_CHECK int hf_sqlite_file_convert(const char *path, const char *name, const char *to,
                                         const struct hf_sqlite_file_progress *progress,
                                         const struct hf_dialect_members *members, char *why, size_t why_size);
/* A read-only connection to a database in WAL mode creates the files -wal and -shm, and cannot delete them. Call the
 * first function before it opens. If that returned false, call the second after it has closed. */
bool hf_sqlite_file_has_wal(const char *path);
void hf_sqlite_file_drop_wal(const char *path);
/* Writes HF_PAGE_BYTES: the only page of a database without tables. */
void hf_sqlite_file_empty_page(uint8_t *page);

#endif
