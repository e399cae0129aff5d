/* pages.h: the users' SQL databases, as pages in the store. The store does not interpret a page.
 *
 * The state thread changes pages by applying differences. All other threads read them through snapshots. The pages are
 * part of the digest and of every copy, hf_store_undo reverts their changes, and hf_store_clear does not affect them.
 * Changing them requires HF_LEVEL_SQL, or HF_LEVEL_DATABASES for a database other than `default`. */
#ifndef HF_STORE_PAGES_H
#define HF_STORE_PAGES_H

#include "base/buf.h"
#include "base/err.h"

#include <stdint.h>

struct hf_store;

/* SQLite's pages have HF_PAGE_SIZE bytes, of which the last HF_PAGE_RESERVE are unused. The store keeps the others, so
 * that one page of the users fits into one page of the state database. Page numbers begin at 1. */
#define HF_PAGE_SIZE    4096u
#define HF_PAGE_RESERVE 96u
#define HF_PAGE_BYTES   (HF_PAGE_SIZE - HF_PAGE_RESERVE)

/* The sum, modulo 2^64 in each half, of a 128-bit hash of the number and the bytes of each page. It identifies the
 * content of the database. A page of zeros adds nothing, so the sum of an empty database is zero. */
struct hf_pages_sum {
    uint64_t half[2];
};

static inline bool hf_pages_sum_eq(struct hf_pages_sum a, struct hf_pages_sum b)
{
    return a.half[0] == b.half[0] && a.half[1] == b.half[1];
}

struct hf_pages_state {
    uint32_t n_pages; /* 0 = no database has been created */
    struct hf_pages_sum sum;
};

/* ---- names (any thread) -------------------------------------------------------------------------- */

#define HF_PAGES_DEFAULT       "default"
#define HF_PAGES_NAME_MAX      128u
#define HF_PAGES_DATABASES_MAX 1000000u /* besides `default` */
#define HF_PAGES_NAME_RULE                                                                                             \
    "the name of an SQL database has 1 to 128 letters, digits, '-', '_' or '.', and begins with a letter or digit"

static inline bool hf_pages_name_is_valid(struct hf_slice name)
{
    for (size_t i = 0; i < name.len && i < HF_PAGES_NAME_MAX; i++) {
        uint8_t c = name.ptr[i], lower = c | 0x20;

        if ((lower < 'a' || lower > 'z') && (c < '0' || c > '9') && (i == 0 || (c != '-' && c != '_' && c != '.')))
            return false;
    }
    return name.len - 1 < HF_PAGES_NAME_MAX;
}

/* The functions of this file also accept an empty name for `default`. */
static inline bool hf_pages_is_default(struct hf_slice name)
{
    return name.len == 0 || hf_slice_eq(name, hf_slice_str(HF_PAGES_DEFAULT));
}

/* ---- differences (any thread) -------------------------------------------------------------------- */

/* Updates *sum for a page that changes from `before` to `after`. Each has HF_PAGE_BYTES, or is NULL for a page that is
 * past the end of the file. */
void hf_pages_sum_change(struct hf_pages_sum *sum, uint32_t number, const uint8_t *before, const uint8_t *after);
/* Appends the difference of one page to *out, and updates *sum. Appends nothing if the page is unchanged. `before` is
 * NULL for a page past the old end of the file. The format is u32 page number, u16 number of runs, and for each run u16
 * offset, u16 length and the new bytes. */
void hf_pages_diff(struct hf_buf *out, struct hf_pages_sum *sum, uint32_t number, const uint8_t *before,
                   const uint8_t *after);
/* Reads the next page of a list of differences. Returns false at the end, and sets in->failed if it is malformed. */
bool hf_pages_diff_next(struct hf_reader *in, uint32_t *number, struct hf_slice *runs);
/* The number of pages in such a list, which is not checked. */
static inline uint64_t hf_pages_diff_count(struct hf_slice diffs)
{
    uint64_t n = 0;

    for (size_t at = 6; at <= diffs.len; at += 6, n++)
        for (unsigned n_runs = hf_load_u16(diffs.ptr + at - 2); n_runs != 0 && at + 4 <= diffs.len; n_runs--)
            at += 4 + (size_t)hf_load_u16(diffs.ptr + at + 2);
    return n;
}

/* ---- databases (state thread; changes only between hf_store_begin and hf_store_end) -------------- */

/* The bits are permanent, and need HF_LEVEL_TRIGGERS. The store only keeps them. */
enum hf_pages_option {
    HF_PAGES_DISCARDS_COMMANDS = 1,  /* the rows of hf_commands do not run */
    HF_PAGES_RECURSIVE_TRIGGERS = 2, /* the default of that pragma is ON */
    HF_PAGES_REFUSES_COMMANDS = 4,   /* a transaction with such rows fails; needs HF_LEVEL_REBUILDS */
};
/* At most one of them is set. */
#define HF_PAGES_COMMANDS (HF_PAGES_DISCARDS_COMMANDS | HF_PAGES_REFUSES_COMMANDS)
/* The options to turn on and off. */
struct hf_pages_switches {
    uint8_t on, off;
};

static inline unsigned hf_pages_switched(unsigned options, struct hf_pages_switches switches)
{
    return (options | switches.on) & ~(unsigned)switches.off;
}

struct hf_pages_info {
    uint32_t file; /* changes with an import. No two databases ever use the same number */
    struct hf_pages_state state;
    uint64_t max_bytes; /* 0 = no limit. The store does not enforce it */
    unsigned options;   /* enum hf_pages_option */
};
/* Returns false if there is no such database, or the store is poisoned. */
bool hf_store_pages_info(struct hf_store *s, struct hf_slice name, struct hf_pages_info *out);
/* Visits the databases from this name on, in byte order and including `default`, until cb returns false. */
void hf_store_pages_visit(struct hf_store *s, struct hf_slice from,
                          bool (*cb)(void *data, struct hf_slice name, const struct hf_pages_info *info), void *data);

/* Returns HF_E_EXISTS, or HF_E_LIMIT if there are too many databases. It abandons an incomplete copy with this name. */
HF_MUST_CHECK int hf_store_pages_create(struct hf_store *s, struct hf_slice name, uint64_t max_bytes);
/* These return false if there is no such named database. */
bool hf_store_pages_drop(struct hf_store *s, struct hf_slice name);
bool hf_store_pages_set_limit(struct hf_store *s, struct hf_slice name, uint64_t max_bytes);
/* Also for `default`. */
bool hf_store_pages_set_options(struct hf_store *s, struct hf_slice name, struct hf_pages_switches switches);

/* Deletes the pages of `default`. Returns false if it has none. */
bool hf_store_pages_clear_default(struct hf_store *s);

/* A step of a copy. The copy follows the changes of its source, and becomes visible when it equals it. It is abandoned
 * HF_PAGES_AHEAD_MS after its last step. */
struct hf_pages_copy {
    struct hf_slice name, source;
    uint64_t max_bytes;
    uint64_t id;      /* not 0; the same for all steps */
    bool is_first;    /* it may begin the copy, and then abandons another one with this name */
    uint32_t n_pages; /* to copy at most; 0 abandons the copy */
    /* In the first step: how its options differ from those of the source. */
    struct hf_pages_switches switches;
};
/* Returns 0 if the copy is complete, also when a step is repeated, and HF_E_AGAIN if it needs more steps. It ends with
 * the errors of hf_store_pages_create, with HF_E_NOENT without a source, with HF_E_NOSPC if that exceeds max_bytes, and
 * with HF_E_CANCELED if it was abandoned. */
HF_MUST_CHECK int hf_store_pages_copy(struct hf_store *s, const struct hf_pages_copy *step);

/* Selects the database of the functions in the next section, which is `default` at the start of an entry. Returns false
 * and selects `default` if there is no such database. The functions above must not change the selected one. */
bool hf_store_pages_select(struct hf_store *s, struct hf_slice name);
struct hf_pages_info hf_store_pages_selected(const struct hf_store *s);
/* Empty for `default`. */
struct hf_slice hf_store_pages_selected_name(const struct hf_store *s);

/* ---- applying (state thread, between hf_store_begin and hf_store_end) ---------------------------- */

struct hf_pages_state hf_store_pages_state(const struct hf_store *s); /* also between entries */

/* The pages by which one change may grow or shrink the file, not counting pages sent ahead. */
#define HF_PAGES_RESIZE_MAX 65536u

/* One transaction. */
struct hf_pages_change {
    struct hf_pages_sum before;
    struct hf_pages_state after;
    uint64_t ahead_id;     /* the pages sent ahead with this id become part of the file first; 0 = none */
    struct hf_slice diffs; /* from hf_pages_diff, in any order. New pages that it omits are zeros */
    /* It changes only free pages, which few snapshots read. If memory is short, their former versions are dropped
     * instead of ending a snapshot. */
    bool fills_free_pages;
};
/* Whether the change was built on the current pages, and its pages sent ahead are present. */
bool hf_store_pages_match(const struct hf_store *s, const struct hf_pages_change *change);
/* Returns false and does nothing if the change does not match. A malformed change, or a wrong sum afterwards, poisons
 * the store. */
bool hf_store_pages_patch(struct hf_store *s, const struct hf_pages_change *change);

/* Consecutive whole pages that are stored before they become visible. They either continue the current file, for a
 * large transaction, or form a new file, for an import. A database has one series of each kind. A series is discarded
 * when another of its kind begins, or HF_PAGES_AHEAD_MS after its last part. A series for the current file is also
 * discarded when that file changes. */
#define HF_PAGES_AHEAD_MS (10 * 60 * 1000)
struct hf_pages_ahead {
    uint64_t id; /* of the series: not 0, and never used for other content */
    bool is_new_file;
    uint32_t first;        /* a series begins after the last page of the file, or at 1 in a new file */
    struct hf_slice pages; /* a multiple of HF_PAGE_BYTES; empty discards the series */
};
/* Returns false and does nothing if the part neither begins a series nor continues the one with its id. */
bool hf_store_pages_put_ahead(struct hf_store *s, const struct hf_pages_ahead *part);
/* Replaces the database with the new file of this series. Returns false and does nothing unless the series has exactly
 * this size and sum. */
bool hf_store_pages_switch(struct hf_store *s, uint64_t id, struct hf_pages_state expected);
/* The number of pages in the series for a new file, or 0 if it has another id. */
uint32_t hf_store_pages_received(const struct hf_store *s, uint64_t id);
/* Whether the current file came from this series. */
bool hf_store_pages_is_switched(const struct hf_store *s, uint64_t id);
/* Copies HF_PAGE_BYTES of a current page. Returns false if it is past the end, or the store is poisoned. */
bool hf_store_page_get(struct hf_store *s, uint32_t number, uint8_t *out);

/* Between entries: like hf_store_expect, for the pages that these differences change. Returns their memory. `file`
 * is that of a named database, or 0. */
uint64_t hf_store_pages_expect(struct hf_store *s, uint32_t file, struct hf_slice diffs);

/* ---- snapshots (any thread) ---------------------------------------------------------------------- */

/* The source of snapshots. That of a node is hf_state_pages, which remains valid when the store is replaced. */
struct hf_pages;
struct hf_pages *hf_pages_new(void);
struct hf_pages *hf_pages_ref(struct hf_pages *p);
void hf_pages_unref(struct hf_pages *p);
/* Borrowed; valid until the store is closed. */
struct hf_pages *hf_store_pages(struct hf_store *s);
/* Directly after opening: makes p, which no open store uses, the source of this store's snapshots. */
void hf_store_use_pages(struct hf_store *s, struct hf_pages *p);

/* The pages of one database after one entry. Several threads may read one snapshot at the same time. */
struct hf_pages_snapshot {
    uint64_t index; /* of that entry */
    /* Changes when an import or an installed copy replaces the database. SQLite's change counter cannot detect that, so
     * a connection must not be used with two epochs. No two databases have the same epoch. */
    uint64_t epoch;
    struct hf_pages_state state;
    uint32_t file;        /* as in hf_pages_info */
    uint64_t max_bytes;   /* likewise */
    uint64_t other_pages; /* the size of all other databases */
    unsigned options;     /* as in hf_pages_info */
};
/* Returns a snapshot of `default` after the last applied entry, which is at least hf_state_applied_index; it does not
 * wait for a disk. Returns NULL while there is no usable store. Release it soon: it keeps replaced pages in memory. */
struct hf_pages_snapshot *hf_pages_snapshot(struct hf_pages *p);
/* The same for any database. The snapshot remains readable if the database is dropped. Returns HF_E_NOENT if there is
 * none with this name, HF_E_CANCELED while there is no usable store, and the errors of hf_pages_read. Without may_wait,
 * it returns HF_E_AGAIN instead of reading the catalog from the disk. */
HF_MUST_CHECK int hf_pages_open(struct hf_pages *p, struct hf_slice name, bool may_wait,
                                struct hf_pages_snapshot **out);
struct hf_pages_snapshot *hf_pages_snapshot_ref(struct hf_pages_snapshot *snapshot);
/* NULL is allowed. A snapshot may outlive its store and its source. */
void hf_pages_release(struct hf_pages_snapshot *snapshot);

struct hf_pages_totals {
    uint64_t n_named, named_pages, default_pages;
    uint64_t version;   /* changes with any named database; 0 if there never was one */
    uint32_t next_file; /* all later files of named databases have this number or a higher one */
};
/* As of the last applied entry. */
struct hf_pages_totals hf_pages_totals(struct hf_pages *p);
/* Like hf_store_pages_visit, without `default`. It may wait for the disk, and has the errors of hf_pages_read. Until it
 * returns, it keeps the replaced pages of all databases. */
HF_MUST_CHECK int hf_pages_visit_named(struct hf_pages *p, struct hf_slice from,
                                       bool (*cb)(void *data, struct hf_slice name, const struct hf_pages_info *info),
                                       void *data);

/* Copies HF_PAGE_BYTES of a page, or zeros if it is past the end. It may wait for the disk. Errors:
 *
 *   HF_E_LIMIT     the snapshot is too old: replaced pages exceeded a quarter of the store's memory, and its database
 *                  had the largest part of them.
 *                  Also if only the version of this page was dropped; see fills_free_pages
 *   HF_E_CANCELED  the store was closed, or replaced by a copy
 *   HF_E_CORRUPT   the state database is damaged; the store fails at its next hf_store_rest (hf_state_check)
 *
 * Other errors, such as HF_E_IO, concern only this read. */
HF_MUST_CHECK int hf_pages_read(struct hf_pages_snapshot *snapshot, uint32_t number, uint8_t *out);
/* A message for users about an error of hf_pages_read. */
const char *hf_pages_strerror(int err);

#endif
