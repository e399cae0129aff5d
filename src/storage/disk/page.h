/* page.h: a page of the users' SQL databases (store/pages.h) in memory and in table `pages`, and the head, which
 * determines the rows of that table that belong to the state, for named databases through their catalog. All other rows
 * are garbage: they are never read, are not part of the digest, and each member deletes them at its own speed. */
#ifndef HF_DISK_PAGE_H
#define HF_DISK_PAGE_H

#include "base/buf.h"
#include "base/list.h"
#include "base/table.h"
#include "disk/file.h"

#define PAGE_BYTES   4000u
#define PAGE_ROWS    16u /* writing a page costs about as much as writing this many small rows */
#define PAGE_CURRENT UINT64_MAX

enum page_status {
    PAGE_CLEAN,
    PAGE_CHANGED,
    PAGE_SAVED,  /* changed, and in a redo file */
    PAGE_FROZEN, /* owned by the writer's generation */
};

/* One version of a page. Its id, version and bytes do not change after the entry that created it. */
struct page {
    struct hf_table_link link;
    struct hf_list_node in_list;
    uint64_t id;
    uint64_t version; /* index of the entry that wrote it */
    uint64_t until;   /* index of the entry that replaced it, or PAGE_CURRENT */
    uint64_t term[2]; /* of the sum, if has_term; only for the state thread */
    uint32_t step;    /* its position among the versions that its entry has created */
    enum page_status status;
    bool is_in_table, has_term;
    uint8_t bytes[PAGE_BYTES];
};

static inline uint64_t page_id(uint32_t file, uint32_t number)
{
    return (uint64_t)file << 32 | number;
}

/* The files below PAGE_FILE_CATALOG belong to the database `default`, and those from PAGE_FILE_NAMED on to the named
 * ones. The rows of PAGE_FILE_NOTES are local to a member: each is a struct page_note, with its file as the number. */
#define PAGE_FILE_CATALOG 0x10000000u
#define PAGE_FILE_NOTES   (PAGE_FILE_CATALOG + 1)
#define PAGE_FILE_NAMED   (PAGE_FILE_CATALOG + 2)
#define PAGE_FILES_MAX    ((uint32_t)INT32_MAX - PAGE_FILE_NAMED)

/* The rows of a named database's file from `first` on are garbage, unless they were written after the entry `index`. A
 * later note for the file replaces it. `first` is 0 if the file has left the state. */
struct page_note {
    uint32_t file, first;
    uint64_t index;
};

/* Consecutive pages of one file, each of which has a row. */
struct page_run {
    uint32_t n;
    uint64_t sum[2];
    uint64_t id;     /* of the series that was sent ahead, or that the file came from; 0 = none */
    int64_t part_ms; /* log time of its last part */
};
#define PAGE_RUN_BYTES 36u
void page_run_write(const struct page_run *run, uint8_t out[PAGE_RUN_BYTES]);
struct page_run page_run_read(struct hf_reader *in);

enum page_run_kind {
    RUN_FILE,     /* the database */
    RUN_TAIL,     /* sent ahead; follows its last page */
    RUN_NEW_FILE, /* sent ahead; has the next file number */
    PAGE_RUNS,
};
/* Row 0 of PAGE_FILE_CATALOG (store/page_catalog.h). It is absent while n_files is 0. */
struct catalog_head {
    uint32_t n_pages, first_free;
    uint64_t sum[2];
    uint32_t n_files; /* that were ever used */
    uint32_t n_databases, n_copies;
    uint64_t database_pages;
    int64_t due_ms; /* no series expires before this log time; 0 = there is none */
    /* These are stored only if one is not 0. */
    uint32_t n_lost_triggers;
    uint32_t default_options;
};
#define CATALOG_HEAD_BYTES 60u /* at most */
/* Its first part is the row with id 0, which is absent or all zeros if the database `default` has no pages. */
struct page_head {
    uint32_t file;
    struct page_run runs[PAGE_RUNS];
    struct catalog_head catalog;
};
#define PAGE_HEAD_BYTES (4u + PAGE_RUNS * PAGE_RUN_BYTES)

/* The id of the first page of a run. */
static inline uint64_t page_run_start(const struct page_head *h, enum page_run_kind kind)
{
    return page_id(h->file + (kind == RUN_NEW_FILE), 1) + (kind == RUN_TAIL ? h->runs[RUN_FILE].n : 0);
}
/* Reports whether rows of table `pages` belong to the state. Zero it, and pass the rows in the order of their ids. */
struct page_filter {
    struct page_head head;
    struct hf_buf notes; /* struct page_note, by file */
    size_t at;
};
/* `row` has the columns id, version and bytes. */
bool page_is_live(struct page_filter *f, sqlite3_stmt *row);
/* Returns the length. */
size_t catalog_head_write(const struct catalog_head *h, uint8_t out[CATALOG_HEAD_BYTES]);
void page_head_write(const struct page_head *h, uint8_t out[PAGE_HEAD_BYTES]);
/* *is_stored is false if both rows are absent, or in a file of an earlier release the table. */
int page_head_load(const struct refusal *r, struct page_head *out, bool *is_stored);

/* The part of a generation that concerns pages. */
struct page_generation {
    struct page **at;
    uint32_t n, n_written, n_settled;
    bool has_garbage; /* the writer should delete garbage */
    struct page_head head;
    uint32_t oldest_file;  /* files from this one on may have snapshots */
    uint64_t pinned_index; /* snapshots may read the garbage of notes after this entry */
};

struct hf_writer;
/* Call at the start of each attempt to write the generation. */
void writer_begin_pages(struct hf_writer *w);
/* Writes pages worth about n_max rows, and after the last one deletes some garbage. Returns true when finished. */
bool writer_put_pages(struct hf_writer *w, uint64_t n_max);

#endif
