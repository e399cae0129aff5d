/* split.c: see split.h. */
#include "shell/split.h"

#include "base/sql_token.h"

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

/* Returns true if the token ends a statement. */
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

bool hf_split_next(struct hf_split *s, struct hf_slice *line)
{
    const uint8_t *first = line->ptr;
    bool is_complete = false;

    while (line->len != 0 && !is_complete) {
        struct hf_slice token = hf_sql_token_in_line(line, &s->closing);

        if (s->state == SPLIT_START)
            first = hf_has_prefix_str(token, ";") ? line->ptr : token.ptr;
        is_complete = token.len != 0 && take_token(s, token);
    }
    hf_buf_put(&s->sql, first, (size_t)(line->ptr - first));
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
