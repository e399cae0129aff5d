/* sql_token.c: see sql_token.h. The checksums of migrations depend on where these tokens begin and end. */
#include "base/sql_token.h"

/* Returns the position after the open quote or block comment, or `end`. Doubled quotes do not close it. */
static const uint8_t *skip_enclosed(const uint8_t *at, const uint8_t *end, uint8_t *closing)
{
    for (const uint8_t *start = at; (at = memchr(at, *closing, (size_t)(end - at))) != NULL; at++) {
        if (*closing == '/' && (at == start || at[-1] != '*'))
            continue;
        if (*closing == '/' || *closing == ']' || at + 1 == end || at[1] != *closing) {
            *closing = 0;
            return at + 1;
        }
        at++;
    }
    return end;
}

static const uint8_t *skip_blanks(const uint8_t *at, const uint8_t *end, uint8_t *closing)
{
    while (at != end) {
        if (*closing != 0) {
            at = skip_enclosed(at, end, closing);
        } else if (*at == ' ' || (*at >= '\t' && *at <= '\r')) {
            at++;
        } else if (*at == '-' && end - at >= 2 && at[1] == '-') {
            at = memchr(at, '\n', (size_t)(end - at));
            at = at != NULL ? at : end;
        } else if (*at == '/' && end - at >= 2 && at[1] == '*') {
            *closing = '/';
            at += 2;
        } else if (*at == 0xef && end - at >= 3 && at[1] == 0xbb && at[2] == 0xbf) {
            at += 3;
        } else {
            break;
        }
    }
    return at;
}

struct hf_slice hf_sql_token_in_line(struct hf_slice *line, uint8_t *closing)
{
    const uint8_t *token, *at, *end;

    if (line->len == 0)
        return *line;
    end = line->ptr + line->len;
    at = token = skip_blanks(line->ptr, end, closing);
    while (at != end && hf_sql_is_word_byte(*at))
        at++;
    if (at == token && at != end && (*closing = hf_sql_closing_quote(*at++)) != 0)
        at = skip_enclosed(at, end, closing);
    *line = hf_slice(at, (size_t)(end - at));
    return hf_slice(token, (size_t)(at - token));
}

struct hf_slice hf_sql_token(struct hf_slice *text)
{
    return hf_sql_token_in_line(text, &(uint8_t){0});
}

struct hf_slice hf_sql_verb(struct hf_slice *text)
{
    struct hf_slice token;

    do
        token = hf_sql_token(text);
    while (token.len != 0 && token.ptr[0] == ';');
    return token;
}
