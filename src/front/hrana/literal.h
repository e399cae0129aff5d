/* literal.h: writes names and values as SQL text that SQLite and its shell read back exactly. Thread-safe. */
#ifndef HF_HRANA_LITERAL_H
#define HF_HRANA_LITERAL_H

#include "pipeline/pipeline.h"

/* The part of a text or a blob that remains to be written. */
struct hf_literal {
    struct hf_slice rest;
    bool is_hex;
    const char *end; /* NULL: the literal is complete */
};

void hf_literal_put_name(struct hf_buf *out, struct hf_slice name);
/* Appends a constant expression. */
void hf_literal_put(struct hf_buf *out, struct hf_sql_value value);
/* The same in pieces of bounded size: call hf_literal_continue while literal->end is not NULL. Borrows the bytes. */
void hf_literal_begin(struct hf_literal *literal, struct hf_buf *out, struct hf_sql_value value);
void hf_literal_continue(struct hf_literal *literal, struct hf_buf *out);

#endif
