/* show_internal.h: what the files of show.h tell each other.
 *
 *   show.c         opening a file, running statements
 *   show_tables.c  the tables for users: SQLite's virtual tables over the rows of table `keys`
 *   show_stream.c  those of streams, whose items are of several kinds
 *   show_items.c   the items of one collection, read from the file
 *   show_export.c  the same tables as plain ones, in a file of their own */
#ifndef HF_INSPECT_SHOW_INTERNAL_H
#define HF_INSPECT_SHOW_INTERNAL_H

#include "disk/file.h"
#include "disk/row.h"
#include "inspect/show.h"
#include "store/items.h"

#include <sys/stat.h>

struct hf_show {
    sqlite3 *db;
    char *path;
    struct hf_store_info info;
    uint64_t key_seed;
    int numbers[HF_DATABASES_MAX]; /* of the database whose keys are in each place; -1 = they are deleted */
    int64_t wall_offset_ms;
    bool has_leases;   /* the file is not of a release without them */
    bool is_refused;   /* the statement being prepared does more than read */
    int fd, wal_fd;    /* to see whether they change; wal_fd -1 = none */
    struct stat as_of; /* as they were when it was opened */
    struct stat wal_as_of;
    uint64_t rows, rows_ahead; /* given out so far; those of the keys passed so far in other tables (export) */
};

/* ---- items --------------------------------------------------------------------------------------------- */

struct show_items {
    struct hf_show *show;
    sqlite3_stmt *node, *outside; /* NULL until one is needed */
    struct {
        struct hf_buf body;
        uint32_t next;    /* child, or place in the leaf */
    } at[HEIGHT_MAX + 1]; /* the root first */
    unsigned n;
    uint64_t from;
    uint64_t n_seen;  /* items since the start, the present one included */
    struct item item; /* the present one; its name and value are NULL when they lie outside of their leaf */
};
/* All return SQLite's codes; SQLITE_CORRUPT when the tree is damaged. */

/* The items of a collection's value, from this position on (0 = all). */
int show_items_start(struct show_items *w, enum hf_type type, struct hf_slice value, uint64_t from);
int show_items_next(struct show_items *w); /* SQLITE_ROW or SQLITE_DONE */
/* How many they are. */
int show_items_count(struct show_items *w, enum hf_type type, struct hf_slice value, uint64_t from, uint64_t *n);
/* Name and value of the present item, wherever they are; borrowed until the next call. */
int show_items_open(struct show_items *w, struct hf_slice *name, struct hf_slice *value);
/* The length of a long string with this value, or all of its bytes. */
int show_items_length(struct show_items *w, struct hf_slice value, uint64_t *out);
int show_items_string(struct show_items *w, struct hf_slice value, struct hf_buf *out);
void show_items_free(struct show_items *w);

/* ---- tables -------------------------------------------------------------------------------------------- */

/* What one item of a stream holds, or one field of it. */
struct show_part {
    struct hf_slice id, group, name, value; /* borrowed until the next one; group: its name */
    uint64_t count;
    int64_t times[2]; /* log time; 0 = never */
    struct hf_reader fields;
    uint64_t n_left, n; /* fields; the number of this one */
    uint64_t group_number;
    struct hf_buf groups; /* number and name of each group of this stream */
};

struct show_table;
struct show_cursor {
    sqlite3_vtab_cursor base;
    struct hf_show *show;
    const struct show_table *table;
    sqlite3_stmt *rows;
    int plan; /* that `rows` was made for */
    bool is_at_end, is_in_row;
    int64_t expires_at_ms; /* of the key, in log time; of a lease when that ends */
    struct show_items items;
    struct hf_slice name, value; /* of the item, once it was opened */
    bool is_open;
    struct show_part part; /* in tables of streams */
    struct hf_buf key;     /* the only one to show, and the database where it is looked for now */
    unsigned database;
    struct hf_buf wanted; /* name of the only item to show */
    uint64_t wanted_position;
};

struct show_column {
    const char *name, *type;
    void (*show)(struct show_cursor *c, sqlite3_context *cx);
    bool needs_value; /* of the key's row */
};
#define SHOW_COLUMNS_MAX 8
#define SHOW_TABLES_MAX  16
struct show_table {
    const char *name;
    const char *types;                            /* of the keys that are in it, as in SQL's IN (...) */
    bool has_items;                               /* a row for each item; else one for each key */
    bool has_names;                               /* the second column is the item's name, by which it is found */
    uint64_t place;                               /* of the items in a stream (items.h); 0 = in no stream */
    unsigned n_names;                             /* columns behind the key that tell the items apart */
    struct show_column columns[SHOW_COLUMNS_MAX]; /* the first is the key */
    const char *const *indexes;                   /* of an exported table, behind CREATE; NULL at the end */
};
extern const struct show_table show_tables[]; /* the last one has no name */

/* Makes them. SQLite's code. */
int show_create_tables(struct hf_show *s);
/* "(name TYPE, ...". */
void show_put_columns(struct hf_buf *out, const struct show_table *table);
/* Puts the key's column, and the last one of all tables. */
void show_key(struct show_cursor *c, sqlite3_context *cx);
void show_database(struct show_cursor *c, sqlite3_context *cx);
void show_put_bytes(sqlite3_context *cx, struct hf_slice bytes);
/* 0 = never, which is NULL. */
void show_put_time(const struct show_cursor *c, sqlite3_context *cx, int64_t log_time_ms);

/* Those of streams: the next row of this key, as show_items_next. */
int show_stream_start(struct show_cursor *c, struct hf_slice value);
int show_stream_next(struct show_cursor *c);
void show_stream_id(struct show_cursor *c, sqlite3_context *cx);
void show_stream_group(struct show_cursor *c, sqlite3_context *cx);
void show_stream_name(struct show_cursor *c, sqlite3_context *cx); /* of a field, group or consumer; NULL = of nobody */
void show_stream_value(struct show_cursor *c, sqlite3_context *cx);
void show_stream_number(struct show_cursor *c, sqlite3_context *cx);
void show_stream_count(struct show_cursor *c, sqlite3_context *cx);
void show_stream_time(struct show_cursor *c, sqlite3_context *cx);
void show_stream_active(struct show_cursor *c, sqlite3_context *cx);

/* Valid UTF-8 without a zero. */
bool show_is_text(struct hf_slice bytes);

/* ---- the rest ------------------------------------------------------------------------------------------- */

/* Tells what went wrong in SQLite; the hf_err. */
int show_fail(const struct hf_show *s, int sqlite_rc, char *why, size_t why_size);
/* HF_E_AGAIN when the file is not any more what it was. */
int show_check_unchanged(const struct hf_show *s, char *why, size_t why_size);
/* From here on, or no more, only statements that read are prepared. */
void show_restrict(struct hf_show *s, bool is_restricted);

#endif
