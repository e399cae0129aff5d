/* page_catalog.h: the catalog of the named SQL databases. Private to this folder and its tests.
 *
 * The catalog is a B+tree in the pages of PAGE_FILE_CATALOG. It therefore has the versions, the cache, the undo and the
 * sum of all other pages, and any thread can read it at a snapshot. Its layout is part of the digest.
 *
 *   page     u8 height (0 = leaf), u16 number of used bytes, the entries in byte order of their keys, zeros
 *   entry    u8 length of the key, u8 length of the value, key, value
 *
 * Page 1 is the root. Above the leaves, a value is the u32 number of a child, and the first key of a page is ignored.
 * Pages are not merged. An empty one joins the free list, and then has only the u32 number of the next free page.
 *
 * A database has an entry with its name as the key. While it has pages that were sent ahead or copied, it has a second
 * one, whose key begins with CATALOG_BUSY, so that all such databases are adjacent. Likewise, the key of a struct
 * hf_trigger_record begins with CATALOG_LOST or CATALOG_DETACHED. */
#ifndef HF_STORE_PAGE_CATALOG_H
#define HF_STORE_PAGE_CATALOG_H

#include "disk/page.h"
#include "store/lost_triggers.h"
#include "store/pages.h"

#define CATALOG_BUSY     1u
#define CATALOG_LOST     2u
#define CATALOG_DETACHED 3u

struct page_name {
    uint8_t len, bytes[HF_PAGES_NAME_MAX];
};

static inline struct hf_slice page_name_slice(const struct page_name *name)
{
    return hf_slice(name->bytes, name->len);
}
struct page_name page_name_of(struct hf_slice name);

struct page_database {
    struct page_name name; /* empty for `default` */
    uint32_t file, new_file;
    struct page_run runs[PAGE_RUNS];
    uint64_t max_bytes;
    unsigned options;
    struct page_name source; /* not empty: it is hidden, and RUN_NEW_FILE equals the first pages of that database */
};

/* The id of the first page of a run. */
static inline uint64_t page_database_start(const struct page_database *db, enum page_run_kind kind)
{
    return page_id(kind == RUN_NEW_FILE ? db->new_file : db->file, 1) + (kind == RUN_TAIL ? db->runs[RUN_FILE].n : 0);
}
static inline bool page_database_is_busy(const struct page_database *db)
{
    return (db->runs[RUN_TAIL].id | db->runs[RUN_NEW_FILE].id) != 0;
}
static inline struct hf_pages_info page_database_info(const struct page_database *db)
{
    const struct page_run *run = &db->runs[RUN_FILE];

    return (struct hf_pages_info){db->file, {run->n, {{run->sum[0], run->sum[1]}}}, db->max_bytes, db->options};
}
struct page_database page_database_default(const struct page_head *head);
/* Makes RUN_NEW_FILE the database, and discards the other runs. */
void page_database_switch(struct page_database *db);

/* After an error, all functions do nothing. */
struct catalog {
    struct catalog_head head; /* a copy, which changes modify; the callbacks maintain its sum */
    int (*read)(struct catalog *c, uint32_t number, uint8_t *out);
    void (*write)(struct catalog *c, uint32_t number, const uint8_t *bytes); /* number <= head.n_pages + 1 */
    void *data;
    int err;           /* of `read`, or HF_E_CORRUPT */
    bool is_malformed; /* the error is not from `read` */
};
#define CATALOG_MALFORMED "the catalog of the SQL databases is invalid"

/* Returns false if there is no such entry, or after an error. */
bool page_catalog_get(struct catalog *c, struct hf_slice name, struct page_database *out);
/* Visits the databases from this name on, including hidden ones, until cb returns false. */
void page_catalog_visit(struct catalog *c, struct hf_slice from, bool (*cb)(void *data, const struct page_database *db),
                        void *data);
/* Appends a struct page_name for each busy database. With a source, it appends only the copies of that. */
void page_catalog_find_busy(struct catalog *c, const struct hf_slice *source, struct hf_buf *out);
/* Creates (old = NULL), changes or deletes (db = NULL) the entries of a database, and updates the counts in the head.
 */
void page_catalog_put(struct catalog *c, const struct page_database *old, const struct page_database *db);

/* As in lost_triggers.h. */
void page_catalog_visit_triggers(struct catalog *c, const struct hf_slice *database, bool is_lost, hf_trigger_cb cb,
                                 void *data);
void page_catalog_put_trigger(struct catalog *c, struct hf_slice database, const struct hf_trigger_record *record,
                              bool adds);
void page_catalog_forget_triggers(struct catalog *c, struct hf_slice database);

#endif
