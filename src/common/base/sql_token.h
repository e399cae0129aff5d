/* sql_token.h: the lexer of SQL. It agrees with SQLite's tokenizer on white space, comments, byte order marks, words
 * and quotes, except that a vertical tab is always white space, and an open comment may be empty. Any other byte is a
 * token of its own, so a number or an operator can have several. Thread-safe; it neither allocates nor aborts. */
#ifndef HF_BASE_SQL_TOKEN_H
#define HF_BASE_SQL_TOKEN_H

#include "base/buf.h"

/* Removes the next word, quoted text or other character, and returns it. At the end of the text it is empty. */
struct hf_slice hf_sql_token(struct hf_slice *text);
/* The same for the first token of a statement: it also skips semicolons. */
struct hf_slice hf_sql_verb(struct hf_slice *text);
/* The same for a text that arrives in lines. Between calls, *closing is the byte that ends an open quote, '/' in an
 * open block comment, or 0. The rest of such a quote is skipped. */
struct hf_slice hf_sql_token_in_line(struct hf_slice *line, uint8_t *closing);

static inline bool hf_sql_is_word_byte(uint8_t c)
{
    return ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '$' || c >= 0x80;
}

/* Returns the byte that ends a token which begins with this one, or 0 if it is no quote. */
static inline uint8_t hf_sql_closing_quote(uint8_t c)
{
    return c == '[' ? ']' : c == '\'' || c == '"' || c == '`' ? c : 0;
}

#endif
