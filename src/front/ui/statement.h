/* statement.h: lets the page tell blobs from texts, which SQL.QUERY and SQL.EXEC both return as strings. The statement
 * is sent as SQL.RUN, which needs the same permissions and keeps the types. Any thread. */
#ifndef HF_UI_STATEMENT_H
#define HF_UI_STATEMENT_H

#include "base/buf.h"
#include "value/value.h"

/* The caller zeroes it first, and frees the pipeline. */
struct hf_ui_statement {
    struct hf_slice words[4];
    struct hf_buf pipeline;
};

/* If the command is a valid SQL.QUERY or SQL.EXEC with only a database and a statement, replaces it with words that
 * point into `statement`, and returns true. */
bool hf_ui_statement_rewrite(struct hf_args *args, struct hf_ui_statement *statement);
/* Replaces the flat reply to those words with that of the original command, where a blob is an array of one string. */
void hf_ui_statement_convert(struct hf_buf *flat);

#endif
