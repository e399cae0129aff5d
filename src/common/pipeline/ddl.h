/* ddl.h: finds the statements that change the schema in an SQL text, without SQLite. Thread-safe. */
#ifndef HF_PIPELINE_DDL_H
#define HF_PIPELINE_DDL_H

#include "base/sql_token.h"

/* The names are tokens of the text, possibly quoted. */
struct hf_ddl {
    const char *verb;         /* "create", "drop" or "alter" */
    const char *kind;         /* "table", "index", "view" or "trigger" */
    struct hf_slice name;     /* without its database */
    struct hf_slice new_name; /* of ALTER TABLE ... RENAME TO; otherwise empty */
};

/* Reports whether the first statement of the text is CREATE, DROP or ALTER. It reads only the first few words. */
bool hf_ddl_parse(struct hf_slice sql, struct hf_ddl *out);
/* Returns the token of the table in a CREATE TRIGGER statement. */
struct hf_slice hf_ddl_trigger_table(struct hf_slice sql);
/* Returns the text after the first statement. Each statement in the body of a trigger counts separately. */
struct hf_slice hf_ddl_skip(struct hf_slice sql);
/* Appends a name without its quotes. */
void hf_ddl_unquote(struct hf_slice name, struct hf_buf *out);

#endif
