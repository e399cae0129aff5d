/* split.h: finds the statements in SQL text that arrives line by line. A semicolon ends a statement unless it is in a
 * quoted text, a comment or the body of a trigger, as for sqlite3_complete. Each byte is examined once. */
#ifndef HF_SHELL_SPLIT_H
#define HF_SHELL_SPLIT_H

#include "base/text.h"

/* What the first words of a statement show about its effect. */
enum hf_statement_kind {
    HF_STATEMENT_OTHER, /* may write, and may return many rows */
    HF_STATEMENT_READ,
    HF_STATEMENT_WRITE,
    HF_STATEMENT_BEGIN,    /* also SAVEPOINT */
    HF_STATEMENT_COMMIT,   /* also END */
    HF_STATEMENT_RELEASE,  /* commits if the savepoint began the transaction */
    HF_STATEMENT_ROLLBACK, /* of the whole transaction */
};

/* A zeroed one is ready. Free `sql` after use. */
struct hf_split {
    struct hf_buf sql; /* the current statement, from its first token */
    enum hf_statement_kind kind;
    uint8_t closing; /* what ends the open quote, '/' in a block comment, or 0 */
    /* private */
    bool has_cr; /* the last line that ended outside quotes ended with CR or CRLF */
    enum { SPLIT_START, SPLIT_PLAIN, SPLIT_EXPLAIN, SPLIT_CREATE, SPLIT_BODY, SPLIT_SEMICOLON, SPLIT_END } state;
};

/* Consumes `line` up to the end of the next statement and returns true, or all of it and returns false. A line includes
 * its terminator. After true, call hf_split_reset. */
bool hf_split_next(struct hf_split *s, struct hf_slice *line);
/* Call it after each line of a stream, which was passed with LF. Within quotes, it restores the bytes of the input, but
 * CRLF stays LF in a file with such line endings, as in sqlite3. Returns false if the terminator was a quoted CR. */
bool hf_split_end_line(struct hf_split *s, struct hf_text_stream *in);
/* Discards the current statement. */
void hf_split_reset(struct hf_split *s);

#endif
