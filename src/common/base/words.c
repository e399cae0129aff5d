/* words.c: see words.h. */
#include "base/words.h"

#include "base/util.h"

static bool is_separator(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* As in Redis, VT and FF are skipped before a word and accepted after a closing quote, but do not end a bare word. */
static bool is_space(uint8_t c)
{
    return is_separator(c) || c == '\v' || c == '\f';
}

/* Reads what follows a backslash inside double quotes. At least one byte is left. */
static uint8_t read_escape(struct hf_reader *r)
{
    static const char letters[] = "nrtba", meanings[] = "\n\r\t\b\a";
    uint8_t c = *r->p++;
    const char *letter = memchr(letters, c, sizeof letters - 1);

    if (c == 'x' && hf_reader_left(r) >= 2 && hf_parse_hex(hf_slice(r->p, 2), &c))
        r->p += 2;
    return letter ? (uint8_t)meanings[letter - letters] : c;
}

static enum hf_word read_quoted(struct hf_reader *r, struct hf_buf *out)
{
    uint8_t quote = *r->p++;

    while (r->p != r->end) {
        uint8_t c = *r->p++;

        if (c == quote)
            return r->p == r->end || is_space(*r->p) ? HF_WORD_FOUND : HF_WORD_GLUED;
        if (c == '\\' && r->p != r->end && (quote == '"' || *r->p == '\''))
            c = read_escape(r);
        hf_buf_put_u8(out, c);
    }
    return HF_WORD_UNCLOSED;
}

enum hf_word hf_words_next(struct hf_slice *line, struct hf_buf *out)
{
    struct hf_reader r = hf_reader(*line);
    enum hf_word found = HF_WORD_FOUND;
    const uint8_t *start;

    while (r.p != r.end && is_space(*r.p))
        r.p++;
    if (r.p == r.end)
        return HF_WORD_NONE;
    for (start = r.p; r.p != r.end && !is_separator(*r.p) && *r.p != '"' && *r.p != '\'';)
        r.p++;
    hf_buf_put(out, start, (size_t)(r.p - start));
    if (r.p != r.end && !is_separator(*r.p))
        found = read_quoted(&r, out);
    *line = hf_slice(r.p, hf_reader_left(&r));
    return found;
}
