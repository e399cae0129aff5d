/* table.h: declarations shared by the files of `holdfast import --table`.
 *
 *   table.c          selects the tables, creates those that are absent, and checks the result
 *   table_add.c      --add, which uses the descriptions and plans of the others, but one transaction
 *   table_schema.c   describes a table, and derives the statements for its rows
 *   table_rows.c     compares and writes the rows, in batches
 *   table_sql.c      runs SQL on the source and on the cluster
 *
 * The import is an ordinary SQL client. Each batch is a transaction that drops the table's triggers, writes its rows
 * and creates the triggers again. Other clients therefore never see the table without them, and only a user who may
 * drop a trigger can avoid it. A batch may be repeated, so there is no position to resume from.
 *
 * A function that returns false has reported the error, or has set `is_stale`. */
#ifndef HF_IMPORT_TABLE_H
#define HF_IMPORT_TABLE_H

#include "import/internal.h"
#include "inspect/pages_db.h"

/* The result of a query, as texts. NULL is an empty text. */
struct grid {
    struct hf_buf cells; /* char * */
    uint32_t width, n_rows;
};
const char *grid_at(const struct grid *g, uint32_t row, uint32_t column);
void grid_free(struct grid *g);

enum table_kind {
    TABLE_ABSENT,
    TABLE_ORDINARY,
    TABLE_VIRTUAL,     /* FTS5 with its own content, or R*Tree */
    TABLE_DERIVED,     /* a view or fts5vocab */
    TABLE_EXTERNAL,    /* FTS5 with external content */
    TABLE_CONTENTLESS, /* FTS5 */
    TABLE_CODE,        /* hf_code, which only hf_deploy writes */
};

struct column {
    const char *name, *type;
    const char *collation; /* in the index of the primary key; otherwise "" */
    uint32_t key;          /* its position in the primary key, from 1; 0 = none */
    bool is_generated;
};

enum { OBJECT_TYPE, OBJECT_NAME, OBJECT_SQL };

struct table {
    enum table_kind kind;
    struct grid objects; /* the table, then its indexes and triggers in the order of their creation */
    struct column *columns;
    uint32_t n_columns, n_keys;
    const char *rowid; /* a name by which the rowid can be read, or NULL */
    bool is_without_rowid;
    bool is_key_rowid; /* INTEGER PRIMARY KEY, or the first column of an R*Tree */
    struct grid texts; /* of the columns */
};

/* The SQL for the rows of a table. The values that `select` returns from the source are the arguments of the others. */
struct row_statements {
    struct hf_buf select;
    struct hf_buf compare; /* returns no row if the key is absent, and otherwise whether the values are equal */
    struct hf_buf insert, update;
    struct hf_buf is_key; /* one byte for each argument */
};

/* The import of one table. */
struct table_import {
    struct import *im;
    struct hf_pages_db *db;
    const char *from, *to; /* its names in the source and in the cluster */
    struct table source, target;
    bool is_new;          /* the cluster does not have it yet; `target` describes what `before` creates */
    bool is_stale;        /* its schema in the cluster has changed, so the import must start over */
    struct hf_buf before; /* statements for the start of the next transaction, each as by hf_buf_put_slice */
    struct hf_buf after;  /* and for its end */
    struct row_statements sql;
    uint64_t n_written, n_different, n_failed; /* rows */
};

/* ---- table.c --------------------------------------------------------------------------------------------- */

/* Lists the tables and views of the source, and reports the patterns that match none. */
bool table_list(struct table_import *all, struct grid *names);
bool table_is_selected(const struct import *im, const char *name);
/* Fills `before` and `after` with the statements that create a described table. */
bool table_plan_new(struct table_import *t);
/* Describes the source's table. A plain copy of hf_code is an ordinary one. */
bool table_describe_source(struct table_import *t);
/* Appends the statement that rebuilds an FTS5 table from its external content. */
void table_put_rebuild(struct hf_buf *out, const char *name);
void table_end_import(struct table_import *t);

/* ---- table_sql.c ----------------------------------------------------------------------------------------- */

enum side { SOURCE, CLUSTER };

/* Steps for one request. Each runs only if the last step that was added as required has succeeded. */
struct steps {
    struct hf_buf bytes;
    uint32_t n, n_required; /* the latter counts up to the last required step */
};
void table_put_step(struct steps *steps, struct hf_slice sql, struct hf_slice args, bool is_required);
void table_put_text_arg(struct hf_buf *args, struct hf_slice text);
/* Sends the steps, with foreign keys off, until they are answered, and frees them. `results` points into the reply,
 * which the caller frees. Returns NULL for false. */
redisReply *table_send(struct table_import *t, struct steps *steps, struct hf_results *results);
/* `text` is the parameter ?1, or NULL. */
bool table_query(struct table_import *t, enum side side, const char *sql, const char *text, struct grid *out);
/* Runs a query that returns one count. */
bool table_count(struct table_import *t, enum side side, const char *sql, const char *text, uint64_t *out);
/* Counts the rows of the table in the source, if it has its own. */
bool table_count_rows(struct table_import *t, uint64_t *out);
/* Appends `before`, and then an identifier or a string in quotes. */
void table_put_name(struct hf_buf *out, const char *before, const char *name);
void table_put_string(struct hf_buf *out, const char *before, const char *text);
/* Returns the buffer as a C string. */
const char *table_text(struct hf_buf *buf);
/* These print a message about the table. table_fail also counts it as not imported, and returns false. */
void table_note(const struct table_import *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
bool table_fail(struct table_import *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
bool table_fail_step(struct table_import *t, const struct hf_step_result *result);

/* ---- table_schema.c -------------------------------------------------------------------------------------- */

/* Replaces the description in `out`, which may be zeroed. */
bool table_describe(struct table_import *t, enum side side, const char *name, struct table *out);
void table_free(struct table *table);
bool table_has_rows(const struct table *table);
/* Returns the token after a word in a CREATE statement, or an empty slice. */
struct hf_slice table_token_after(const char *sql, const char *word);
/* Reports whether the statement creates an FTS5 table with the option `content`, and appends its value. */
bool table_content_option(const char *sql, struct hf_buf *out);
/* Appends a CREATE TABLE with only the columns and the primary key of t->target, and adapts the description. */
void table_put_plain_copy(struct table_import *t, struct hf_buf *out);
/* Refuses a target whose columns do not fit those of the source. */
bool table_check_columns(struct table_import *t);
/* Replaces t->sql. */
void table_plan_rows(struct table_import *t);
void table_free_statements(struct row_statements *sql);

/* ---- table_rows.c ---------------------------------------------------------------------------------------- */

/* Copies the rows, if the table has any. `before` and `after` are in the transaction of the first batch. */
bool table_copy(struct table_import *t);

#endif
