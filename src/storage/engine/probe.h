/* probe.h: the SQL function hf_probe(table, index, library, verifies); see pipeline/probe_format.h.
 *
 *   probe_index.c     finds the expressions of an index, and the columns that they use
 *   probe_samples.c   chooses values for these columns
 *   probe.c           evaluates the expressions
 *
 * It can be preempted, so all its memory is SQLite's. */
#ifndef HF_ENGINE_PROBE_H
#define HF_ENGINE_PROBE_H

#include "base/buf.h"

#include <sqlite3.h>

#define PROBE_COLUMNS_MAX 2003u /* those of a table, and the names of its rowid */
#define PROBE_SAMPLES_MAX 256u

struct hf_engine;

int probe_add_function(struct hf_engine *e);

/* The slices are parts of the two statements. */
struct probe_column {
    struct hf_slice name, type;
    struct hf_slice expression; /* of a generated column */
    bool is_not_null, is_unique, is_used;
};

struct probe_index {
    struct hf_slice table;      /* its name */
    struct hf_slice definition; /* after the parenthesis that precedes the keys; empty for UNIQUE constraints */
    uint32_t n_columns, n_used;
    struct probe_column columns[PROBE_COLUMNS_MAX];
    const struct probe_column *used[PROBE_COLUMNS_MAX]; /* a generated one follows its inputs */
};

enum probe_role {
    PROBE_VALUE,
    PROBE_CONDITION,
    PROBE_PART, /* of either, whose differences a comparison would hide. It need not be a valid expression */
};

/* `x` must be zeroed. The statements may be any text. */
void probe_index_parse(struct probe_index *x, struct hf_slice table, struct hf_slice index);
/* Visits the expressions whose results may depend on the library. */
void probe_index_visit(const struct probe_index *x, void (*cb)(void *data, struct hf_slice text, enum probe_role role),
                       void *data);
/* Appends a query for the expression. Its parameters are the used columns that are not generated. */
void probe_index_query(const struct probe_index *x, struct hf_slice text, enum probe_role role, sqlite3_str *out);

struct probe_samples {
    uint32_t n;
    sqlite3_value *values[PROBE_SAMPLES_MAX];
};

/* The types of the values that a column is expected to have, as bits 1 << SQLITE_TEXT and so on. */
unsigned probe_column_types(const struct probe_column *column);
/* `s` must be zeroed, and must be freed even after an error. Returns SQLite's result code. */
int probe_samples_collect(struct probe_samples *s, sqlite3 *db, const struct probe_index *x);
/* Returns sample i of the column; they repeat. */
sqlite3_value *probe_sample(const struct probe_samples *s, unsigned types, uint32_t i);
void probe_samples_free(struct probe_samples *s);

#endif
