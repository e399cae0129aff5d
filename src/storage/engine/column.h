/* column.h: the text of libSQL's ALTER TABLE t ALTER COLUMN c TO c definition, and of a column in CREATE TABLE. It
 * finds where a definition begins and ends; SQLite parses its content. Thread-safe. */
#ifndef HF_ENGINE_COLUMN_H
#define HF_ENGINE_COLUMN_H

#include "base/buf.h"

/* The slices are parts of the statement. Names keep their quotes. */
struct column_change {
    struct hf_slice database, table, column; /* the database may be empty */
    struct hf_slice definition;              /* the type and the constraints; may be empty */
    struct hf_slice rest;                    /* the text after the statement */
    bool has_check;                          /* the definition contains a CHECK constraint */
    const char *fault;                       /* why the statement is invalid, or NULL */
};

/* Reports whether the first statement of the text has this form. */
bool column_parse_change(struct hf_slice sql, struct column_change *out);
/* Appends the CREATE TABLE statement with the new definition. Returns false if it does not have the column. */
bool column_replace(struct hf_slice create, const struct column_change *change, struct hf_buf *out);
/* Removes an item of a list, and the comma or closing parenthesis after it. Reports whether that was a comma. */
bool column_take_item(struct hf_slice *list, struct hf_slice *item);
/* Removes ASC or DESC from a key of an index. */
struct hf_slice column_without_order(struct hf_slice key);
/* Visits the stored generated columns of a CREATE TABLE statement. */
void column_visit_stored(struct hf_slice create,
                         void (*cb)(void *data, struct hf_slice name, struct hf_slice expression), void *data);

#endif
