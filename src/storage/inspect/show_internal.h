/* show_internal.h: declarations shared by the files that implement show.h.
 *
 *   show.c         opens a file and runs statements
 *   show_tables.c  the user tables: virtual tables over the rows of table `keys`
 *   show_stream.c  the tables of streams, whose items are of several kinds
 *   show_items.c   reads the items of one collection from the file
 *   show_pages.c   attaches the users' SQL database
 *   show_export.c  writes the user tables to a new file as ordinary tables */
#ifndef HF_INSPECT_SHOW_INTERNAL_H
#define HF_INSPECT_SHOW_INTERNAL_H

#include "disk/file.h"
#include "disk/row.h"
#include "inspect/show.h"
#include "store/items.h"

#include <sys/stat.h>

struct hf_show {
    sqlite3 *db;
    struct hf_store *store;   /* has taken over db, or NULL */
    struct show_pages *pages; /* NULL unless hf_show_attach_tables has found any */
    char *path;
    struct hf_store_info info;
    uint64_t key_seed;
    int numbers[HF_DATABASES_MAX]; /* the database number in each place; -1 = its keys are being deleted */
    int64_t wall_offset_ms;
    const char *keys;  /* from run_view_open */
    bool has_leases;   /* the file has the table `leases` */
    bool is_refused;   /* the statement being prepared is not read-only */
    int fd, wal_fd;    /* to detect changes; wal_fd -1 = no WAL */
    struct stat as_of; /* at the time of opening */
    struct stat wal_as_of;
    uint64_t rows, rows_ahead; /* for export: rows returned, and rows that the keys seen have in other tables */
};

void show_pages_free(struct show_pages *p); /* after db is closed; NULL allowed */

/* ---- items --------------------------------------------------------------------------------------------- */

struct show_items {
    sqlite3 *db;
    sqlite3_stmt *node, *outside; /* NULL until one is needed */
    struct {
        struct hf_buf body;
        uint32_t next;    /* index of a child, or offset in the leaf */
    } at[HEIGHT_MAX + 1]; /* the root first */
    unsigned n;
    uint64_t from;
    uint64_t n_seen;  /* items since the start, including the current one */
    struct item item; /* the current item; name and value are NULL if they are outside the leaf */
};
/* All return SQLite's result codes, and SQLITE_CORRUPT if the tree is damaged. */

/* Starts iterating over the items of a collection's value, from this position (0 = all). */
int show_items_start(struct show_items *w, enum hf_type type, struct hf_slice value, uint64_t from);
int show_items_next(struct show_items *w); /* SQLITE_ROW or SQLITE_DONE */
/* Counts the same items. */
int show_items_count(struct show_items *w, enum hf_type type, struct hf_slice value, uint64_t from, uint64_t *n);
/* Returns the name and value of the current item, even a large one. They are borrowed until the next call. */
int show_items_open(struct show_items *w, struct hf_slice *name, struct hf_slice *value);
/* Given the value of a long string's row, these return its length and its content. */
int show_items_length(struct show_items *w, struct hf_slice value, uint64_t *out);
int show_items_string(struct show_items *w, struct hf_slice value, struct hf_buf *out);
void show_items_free(struct show_items *w);

/* ---- tables -------------------------------------------------------------------------------------------- */

/* The content of one stream item, or of one field of an entry. */
struct show_part {
    struct hf_slice id, group, name, value; /* borrowed until the next part; `group` is a name */
    uint64_t count;
    int64_t times[2]; /* log time; 0 = never */
    struct hf_reader fields;
    uint64_t n_left, n; /* fields left; the number of this one */
    uint64_t group_number;
    struct hf_buf groups; /* number and name of each group of this stream */
};

struct show_table;
struct show_cursor {
    sqlite3_vtab_cursor base;
    struct hf_show *show;
    const struct show_table *table;
    sqlite3_stmt *rows;
    int plan; /* the query plan that `rows` was prepared for */
    bool is_at_end, is_in_row;
    int64_t expires_at_ms; /* of the key or its lease, in log time */
    struct show_items items;
    struct hf_slice name, value; /* of the item, once it was opened */
    bool is_open;
    struct show_part part; /* in tables of streams */
    struct hf_buf key;     /* the key that the query selects; `database` is the one being searched */
    unsigned database;
    struct hf_buf wanted; /* the item name that the query selects */
    uint64_t wanted_position;
};

struct show_column {
    const char *name, *type;
    void (*show)(struct show_cursor *c, sqlite3_context *cx);
    bool needs_value; /* needs the value column of the key's row */
};
#define SHOW_COLUMNS_MAX 8
#define SHOW_TABLES_MAX  16
struct show_table {
    const char *name;
    const char *types;                            /* the key types, as a list for SQL's IN (...) */
    bool has_items;                               /* a row for each item; else one for each key */
    bool has_names;                               /* the second column is the item's name, by which it is found */
    uint64_t place;                               /* of its items within a stream (items.h); 0 = not a stream table */
    unsigned n_names;                             /* columns after the key that identify an item */
    struct show_column columns[SHOW_COLUMNS_MAX]; /* the first is the key */
    const char *const *indexes;                   /* for export, the text after CREATE; ends with NULL */
};
extern const struct show_table show_tables[]; /* the last one has no name */

/* Creates the virtual tables. Returns SQLite's result code. */
int show_create_tables(struct hf_show *s);
/* Appends "(name TYPE, ...". */
void show_put_columns(struct hf_buf *out, const struct show_table *table);
/* The first and the last column of every table. */
void show_key(struct show_cursor *c, sqlite3_context *cx);
void show_database(struct show_cursor *c, sqlite3_context *cx);
void show_put_bytes(sqlite3_context *cx, struct hf_slice bytes);
/* A time of 0 means never, and becomes NULL. */
void show_put_time(const struct show_cursor *c, sqlite3_context *cx, int64_t log_time_ms);

/* The tables of streams. show_stream_next advances to the key's next row, and returns the same codes as
 * show_items_next. */
int show_stream_start(struct show_cursor *c, struct hf_slice value);
int show_stream_next(struct show_cursor *c);
void show_stream_id(struct show_cursor *c, sqlite3_context *cx);
void show_stream_group(struct show_cursor *c, sqlite3_context *cx);
void show_stream_name(struct show_cursor *c, sqlite3_context *cx); /* of a field, group or consumer, or NULL */
void show_stream_value(struct show_cursor *c, sqlite3_context *cx);
void show_stream_number(struct show_cursor *c, sqlite3_context *cx);
void show_stream_count(struct show_cursor *c, sqlite3_context *cx);
void show_stream_time(struct show_cursor *c, sqlite3_context *cx);
void show_stream_active(struct show_cursor *c, sqlite3_context *cx);

/* Whether the bytes are valid UTF-8 without a NUL. */
bool show_is_text(struct hf_slice bytes);

/* ---- the rest ------------------------------------------------------------------------------------------- */

/* Describes SQLite's error in `why` and returns the hf_err. */
int show_fail(const struct hf_show *s, int sqlite_rc, char *why, size_t why_size);
/* Sets whether only read-only statements can be prepared. */
void show_restrict(struct hf_show *s, bool is_restricted);

#endif
