/* split.c: see split.h. */
#include "shell/split.h"

static bool is_word_byte(uint8_t c)
{
    return ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '$' || c >= 0x80;
}

static enum hf_statement_kind kind_of(struct hf_slice word)
{
    static const struct {
        const char *word;
        enum hf_statement_kind kind;
    } kinds[] = {
        {"insert", HF_STATEMENT_WRITE},      {"replace", HF_STATEMENT_WRITE}, {"update", HF_STATEMENT_WRITE},
        {"delete", HF_STATEMENT_WRITE},      {"create", HF_STATEMENT_WRITE},  {"drop", HF_STATEMENT_WRITE},
        {"alter", HF_STATEMENT_WRITE},       {"select", HF_STATEMENT_READ},   {"values", HF_STATEMENT_READ},
        {"explain", HF_STATEMENT_READ},      {"begin", HF_STATEMENT_BEGIN},   {"savepoint", HF_STATEMENT_BEGIN},
        {"commit", HF_STATEMENT_COMMIT},     {"end", HF_STATEMENT_COMMIT},    {"release", HF_STATEMENT_RELEASE},
        {"rollback", HF_STATEMENT_ROLLBACK},
    };

    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        if (hf_slice_is(word, kinds[i].word))
            return kinds[i].kind;
    return HF_STATEMENT_OTHER;
}

/* Takes any token but white space and comments. Returns true if it ends a statement. */
static bool take_token(struct hf_split *s, struct hf_slice token)
{
    if (token.ptr[0] == ';') {
        if (s->state != SPLIT_BODY && s->state != SPLIT_SEMICOLON)
            return s->state != SPLIT_START;
        s->state = SPLIT_SEMICOLON;
        return false;
    }
    switch (s->state) {
    case SPLIT_START:
        s->kind = kind_of(token);
        s->state = hf_slice_is(token, "create")    ? SPLIT_CREATE
                   : hf_slice_is(token, "explain") ? SPLIT_EXPLAIN
                                                   : SPLIT_PLAIN;
        break;
    case SPLIT_PLAIN:
        if (s->kind == HF_STATEMENT_ROLLBACK && hf_slice_is(token, "to"))
            s->kind = HF_STATEMENT_OTHER;
        break;
    case SPLIT_EXPLAIN:
        if (!hf_slice_is(token, "query") && !hf_slice_is(token, "plan"))
            s->state = hf_slice_is(token, "create") ? SPLIT_CREATE : SPLIT_PLAIN;
        break;
    case SPLIT_CREATE:
        if (!hf_slice_is(token, "temp") && !hf_slice_is(token, "temporary"))
            s->state = hf_slice_is(token, "trigger") ? SPLIT_BODY : SPLIT_PLAIN;
        break;
    case SPLIT_SEMICOLON:
        s->state = hf_slice_is(token, "end") ? SPLIT_END : SPLIT_BODY;
        break;
    case SPLIT_BODY:
    case SPLIT_END:
        s->state = SPLIT_BODY;
        break;
    }
    return false;
}

/* Returns the position after the open quote or comment, or `end`. A doubled quote closes one and opens the next. */
static const uint8_t *skip_enclosed(struct hf_split *s, const uint8_t *at, const uint8_t *end)
{
    size_t n = s->closing == '/' ? 2 : 1;
    const uint8_t *found =
        n == 2 ? memmem(at, (size_t)(end - at), "*/", 2) : memchr(at, s->closing, (size_t)(end - at));

    if (!found)
        return end;
    s->closing = 0;
    return found + n;
}

bool hf_split_next(struct hf_split *s, struct hf_slice *line)
{
    const uint8_t *at = line->ptr, *end = at + line->len, *first = at;
    bool is_complete = false;

    while (at < end && !is_complete) {
        const uint8_t *token = at;
        uint8_t c = *at, next = at + 1 < end ? at[1] : 0;

        if (s->closing) {
            at = skip_enclosed(s, at, end);
        } else if (c == '-' && next == '-') {
            at = end;
        } else if (c == '/' && next == '*') {
            s->closing = '/';
            at += 2;
        } else if (c == ' ' || (c >= '\t' && c <= '\r')) {
            at++;
        } else if (c == 0xef && next == 0xbb && at + 2 < end && at[2] == 0xbf) {
            at += 3; /* the byte order mark of a concatenated file */
        } else {
            do
                at++;
            while (at < end && is_word_byte(c) && is_word_byte(*at));
            s->closing = c == '[' ? ']' : c == '\'' || c == '"' || c == '`' ? c : 0;
            is_complete = take_token(s, hf_slice(token, (size_t)(at - token)));
        }
        if (s->state == SPLIT_START)
            first = at;
    }
    hf_buf_put(&s->sql, first, (size_t)(at - first));
    *line = hf_slice(at, (size_t)(end - at));
    return is_complete;
}

bool hf_split_end_line(struct hf_split *s, struct hf_text_stream *in)
{
    in->is_in_literal = s->closing != 0 && s->closing != '/';
    if (!in->is_in_literal) {
        s->has_cr = in->is_after_cr;
    } else if (hf_text_stream_had_lone_cr(in)) {
        s->sql.data[s->sql.len - 1] = '\r';
        return false;
    } else if (in->is_after_cr && !s->has_cr) {
        s->sql.data[s->sql.len - 1] = '\r';
        hf_buf_put_u8(&s->sql, '\n');
    }
    return true;
}

void hf_split_reset(struct hf_split *s)
{
    s->sql.len = 0;
    *s = (struct hf_split){.sql = s->sql, .has_cr = s->has_cr};
}
