/* format.h: the parts of SQLite's file format that the engine and the SQLite extension read and write themselves. A
 * page has HF_PAGE_BYTES here, and may have any content. */
#ifndef HF_ENGINE_FORMAT_H
#define HF_ENGINE_FORMAT_H

#include "store/pages.h"

#define FILE_HEADER_BYTES 100
/* Offsets of numbers in page 1. */
#define CHANGE_COUNTER_OFFSET 24
#define SIZE_OFFSET           28 /* valid if the change counter equals the number at SIZE_VERSION_OFFSET */
#define FREE_TRUNK_OFFSET     32
#define FREE_COUNT_OFFSET     36
#define SCHEMA_COOKIE_OFFSET  40 /* incremented at each change of the schema */
#define SIZE_VERSION_OFFSET   92

/* The free pages are a list of trunks. Each has the numbers of further free pages, its leaves. A trunk and an overflow
 * page both begin with the number of the next one. */
#define TRUNK_COUNT_OFFSET  4
#define TRUNK_LEAVES_OFFSET 8
#define TRUNK_LEAVES_MAX    ((HF_PAGE_BYTES - TRUNK_LEAVES_OFFSET) / 4)
#define OVERFLOW_BYTES      (HF_PAGE_BYTES - 4)

/* SQLite never uses the page that begins at 1 GiB. */
#define LOCK_PAGE       ((1u << 30) / HF_PAGE_SIZE + 1)
#define BTREE_DEPTH_MAX 20

static inline uint32_t load_number(const uint8_t *at)
{
    return __builtin_bswap32(hf_load_u32(at));
}

static inline void store_number(uint8_t *at, uint32_t number)
{
    hf_store_u32(at, __builtin_bswap32(number));
}

/* Offsets are from the start of the page; 0 means that there is no such field. */
struct btree_page {
    const uint8_t *bytes;
    size_t header_at, pointers_at, last_child_at;
    uint32_t n_cells;
    bool is_table;
};

struct btree_cell {
    size_t at, size;
    size_t child_at, payload_at, overflow_at;
    size_t local_bytes;      /* of the payload, in this page */
    uint32_t overflow_bytes; /* the rest */
    uint64_t rowid;          /* in a table */
};

/* Offsets in the payload of a row of sqlite_schema. */
struct schema_row {
    uint64_t table_at; /* tbl_name, which ends at root_at */
    uint64_t root_at;
    size_t root_bytes; /* of rootpage; 0 if the object has no pages */
};

/* The columns of such a row. The texts have no zero byte, and NULL is empty. */
struct schema_record {
    struct hf_slice type, name, table, sql;
    uint32_t root;
};

/* A callback returns false to end the walk. */
struct schema_walk {
    bool (*read)(void *data, uint32_t number, uint8_t *out); /* must refuse invalid numbers, and end cycles */
    bool (*keep)(void *data, const void *bytes, size_t n);   /* receives (u64 rowid, bytes payload)* in parts */
    void *data;
    size_t n_rows; /* so far */
    int64_t last_rowid;
};

/* Returns NULL if page 1 describes the only format that the engine supports, or else a message. */
const char *header_fault(const uint8_t *header);

/* These functions return false if the page is malformed. */
bool btree_open(struct btree_page *p, uint32_t number, const uint8_t *bytes);
bool btree_cell(const struct btree_page *p, uint32_t i, struct btree_cell *out);
/* Copies the page, with zeros in place of its unused bytes. */
bool btree_copy_used(const struct btree_page *p, uint8_t *out);
bool btree_schema_row(const struct btree_page *p, const struct btree_cell *cell, struct schema_row *out);
bool hf_schema_record_parse(struct hf_slice payload, struct schema_record *out);
/* Makes a page 1 with this file header and these rows, which have the form of schema_walk.keep. Returns false if they
 * do not fit. */
bool btree_make_schema_page(const uint8_t *header, struct hf_slice rows, uint8_t *out);
/* Reads all rows of sqlite_schema. */
bool hf_schema_walk(struct schema_walk *w);

#endif
