/* scrub.h: verification of a database file, live or closed, and copies that contain only its live rows. All functions
 * block and may be called on any thread.
 *
 * Errors: HF_E_CORRUPT is damage. HF_E_CANCELED: the throttle was canceled. HF_E_AGAIN: the WAL has grown too much
 * during the hold; close it and try again later. */
#ifndef HF_INSPECT_SCRUB_H
#define HF_INSPECT_SCRUB_H

#include "base/fs.h"
#include "inspect/inspect.h"

#include <stdatomic.h>

/* Limits the rate of one of the functions below at a time, reports its progress, and cancels it. */
struct hf_throttle {
    const char *vfs; /* SQLite VFS or NULL */
    struct hf_fs *fs;
    const char *dir;         /* of the database */
    uint64_t free_bytes_min; /* a rewrite leaves this much of the disk free */
    /* Any thread may use these meanwhile. */
    _Atomic uint64_t rate_bytes; /* per second; 0 = unlimited. Ignored once the WAL grows quickly (R65) */
    _Atomic uint64_t read_bytes;
    _Atomic uint32_t permille; /* an estimate of the progress */
    atomic_bool is_canceled;
};

/* Verifies the checksum of every page from *offset on, including free ones, and advances *offset. The hold ends after
 * the first pages, and h can then only be closed. HF_E_AGAIN: a new hold must resume at *offset. */
HF_MUST_CHECK int hf_store_check_pages(struct hf_store_hold *h, uint64_t *offset, struct hf_throttle *t, char *why,
                                       size_t why_size);
/* Verifies SQLite's B-trees and its list of free pages. */
HF_MUST_CHECK int hf_store_check_structure(struct hf_store_hold *h, struct hf_throttle *t, char *why, size_t why_size);
/* Recomputes and verifies the digest, counters, collections and indexes from the rows. */
HF_MUST_CHECK int hf_store_check_rows(struct hf_store_hold *h, struct hf_throttle *t, char *why, size_t why_size);

struct hf_copy_wants {
    bool is_clean;    /* live rows only, if the disk has the space; verified in any case */
    bool is_verified; /* all three checks of the held file, even if it has checksums or is rewritten */
};

/* Prepares a hold to be read as a copy. If a clean copy is wanted or most of the file is free, the live rows are
 * written to the new file clean_path and verified there. Then *is_clean is true, the database is no longer held, and h
 * reads the new file, which the caller deletes after closing h. Otherwise a held file without checksums is verified. */
HF_MUST_CHECK int hf_store_hold_prepare(struct hf_store_hold *h, const char *clean_path, struct hf_copy_wants wants,
                                        struct hf_throttle *t, bool *is_clean, char *why, size_t why_size);

/* For tools: progress (may be NULL) returns false to cancel. */
typedef bool hf_store_progress_cb(void *data, uint64_t done, uint64_t total);

/* What users have stored besides keys and topics. */
struct hf_store_content {
    uint64_t sql_pages, named_databases; /* the pages are those of all SQL databases */
    uint32_t scripts, users, tenants;    /* the scripts include function libraries */
    bool is_blank;                       /* with HF_E_CORRUPT: the file is an SQLite database without tables */
    /* The settings that a reader of the journal needs. */
    int64_t wall_offset_ms;
    char map[HF_SETTING_VALUE_MAX + 1]; /* "" = none */
};
/* Runs all three checks on the database of a stopped node, with its WAL if it has one. Nothing is written. *info must
 * be freed even after an error. */
HF_MUST_CHECK int hf_store_scrub_stopped(const char *path, bool is_quick, struct hf_store_info *info,
                                         struct hf_store_content *content, hf_store_progress_cb *progress, void *data,
                                         char *why, size_t why_size);
/* Whether more than half of a closed file is free, and enough to justify a rewrite. */
bool hf_store_is_mostly_free(const char *path);
/* Writes the live rows of a closed file to a new one, and verifies them there. The caller deletes clean_path. */
HF_MUST_CHECK int hf_store_clean(const char *path, const char *clean_path, hf_store_progress_cb *progress, void *data,
                                 char *why, size_t why_size);

#endif
