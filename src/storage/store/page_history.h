/* page_history.h: the recent changes of SQL databases, for clients that cache pages (SQL.PAGES). This header extends
 * pages.h. Any thread, unless stated otherwise.
 *
 * A node records only the databases that are watched, and only in memory. It may forget any part at any time, so
 * nothing that is replicated may depend on these functions. */
#ifndef HF_STORE_PAGE_HISTORY_H
#define HF_STORE_PAGE_HISTORY_H

#include "store/pages.h"

/* Of one database. At a limit, the older half is forgotten. */
#define HF_HISTORY_CHANGES_MAX  4096u
#define HF_HISTORY_NUMBERS_MAX  32768u     /* of changed pages, including repetitions */
#define HF_HISTORY_REPLACED_MAX (1u << 20) /* bytes; one change may use a quarter */
/* Of all databases. */
#define HF_HISTORY_FILES_MAX 8192u
#define HF_HISTORY_BYTES_MAX (32u << 20)

/* Identifies the content of a database, on all nodes. */
struct hf_pages_version {
    uint32_t file;
    struct hf_pages_state state;
};

static inline struct hf_pages_version hf_pages_version_of(const struct hf_pages_snapshot *snapshot)
{
    return (struct hf_pages_version){snapshot->file, snapshot->state};
}

static inline bool hf_pages_version_eq(struct hf_pages_version a, struct hf_pages_version b)
{
    return a.file == b.file && a.state.n_pages == b.state.n_pages && hf_pages_sum_eq(a.state.sum, b.state.sum);
}

/* Records the further changes of the snapshot's database. */
void hf_pages_watch(const struct hf_pages_snapshot *snapshot);
/* The same for the selected database. State thread. */
void hf_store_pages_watch(struct hf_store *s);
uint64_t hf_pages_history_bytes(struct hf_pages *p);

/* Fills the empty buffer with the ascending u32 numbers of the pages that both versions have, and that may differ.
 * Returns false if they are not known. */
bool hf_pages_changed_since(const struct hf_pages_snapshot *snapshot, struct hf_pages_version since,
                            struct hf_buf *numbers);
/* Like hf_pages_read, but returns HF_E_AGAIN instead of waiting for the disk. */
HF_MUST_CHECK int hf_pages_read_cached(struct hf_pages_snapshot *snapshot, uint32_t number, uint8_t *out);

/* Converts the pages of a snapshot to those of an earlier version. It never changes. */
struct hf_pages_rewind;
/* Returns NULL if the changes in between are not known. It can take milliseconds. */
struct hf_pages_rewind *hf_pages_rewind_new(const struct hf_pages_snapshot *snapshot, struct hf_pages_version to);
/* Returns false if the former content of this page was not kept. */
bool hf_pages_rewind(const struct hf_pages_rewind *r, uint32_t number, uint8_t *page);
/* These accept NULL. */
uint64_t hf_pages_rewind_bytes(const struct hf_pages_rewind *r);
void hf_pages_rewind_free(struct hf_pages_rewind *r);

#endif
