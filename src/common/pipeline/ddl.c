/* ddl.c: a tokenizer that agrees with SQLite's on spaces, comments, words and quotes. */
#include "pipeline/ddl.h"

static struct hf_slice take(struct hf_slice *text, size_t n)
{
    struct hf_slice taken = hf_slice(text->ptr, n);

    *text = hf_slice(text->ptr + n, text->len - n);
    return taken;
}

static void skip_comment(struct hf_slice *text, const char *end)
{
    const uint8_t *found = memmem(text->ptr + 2, text->len - 2, end, strlen(end));

    (void)take(text, found != NULL ? (size_t)(found - text->ptr) + strlen(end) : text->len);
}

static void skip_spaces(struct hf_slice *text)
{
    while (text->len != 0) {
        if (text->ptr[0] <= ' ')
            (void)take(text, 1);
        else if (hf_has_prefix_str(*text, "\xef\xbb\xbf"))
            (void)take(text, 3);
        else if (hf_has_prefix_str(*text, "--"))
            skip_comment(text, "\n");
        else if (hf_has_prefix_str(*text, "/*"))
            skip_comment(text, "*/");
        else
            return;
    }
}

static bool is_word_byte(uint8_t c)
{
    return c >= 0x80 || c == '_' || c == '$' || (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
}

/* The byte that ends a token which begins with this one, or 0 if it is no quote. */
static uint8_t closing_quote(uint8_t c)
{
    return c == '[' ? ']' : c == '\'' || c == '"' || c == '`' ? c : 0;
}

static size_t quoted_length(struct hf_slice text, uint8_t quote)
{
    for (size_t n = 1;; n++) {
        const uint8_t *found = memchr(text.ptr + n, quote, text.len - n);

        if (found == NULL)
            return text.len;
        n = (size_t)(found - text.ptr) + 1;
        if (quote == ']' || n == text.len || text.ptr[n] != quote)
            return n;
    }
}

struct hf_slice hf_ddl_token(struct hf_slice *text)
{
    size_t n = 1;

    skip_spaces(text);
    if (text->len == 0)
        return *text;
    if (closing_quote(text->ptr[0]) != 0)
        return take(text, quoted_length(*text, closing_quote(text->ptr[0])));
    while (is_word_byte(text->ptr[0]) && n < text->len && is_word_byte(text->ptr[n]))
        n++;
    return take(text, n);
}

/* Consumes the next token if it is this word. */
static bool skip_word(struct hf_slice *text, const char *word)
{
    struct hf_slice rest = *text;

    if (!hf_slice_is(hf_ddl_token(&rest), word))
        return false;
    *text = rest;
    return true;
}

static const char *skip_any(struct hf_slice *text, const char *const *words)
{
    while (*words != NULL && !skip_word(text, *words))
        words++;
    return *words;
}

bool hf_ddl_parse(struct hf_slice sql, struct hf_ddl *out)
{
    static const char *const verbs[] = {"create", "drop", "alter", NULL};
    static const char *const modifiers[] = {"temp", "temporary", "unique", "virtual", NULL};
    static const char *const kinds[] = {"table", "index", "view", "trigger", NULL};

    while (skip_word(&sql, ";"))
        continue;
    *out = (struct hf_ddl){.verb = skip_any(&sql, verbs)};
    if (out->verb == NULL)
        return false;
    (void)skip_any(&sql, modifiers);
    out->kind = skip_any(&sql, kinds);
    if (out->verb[0] != 'a' && skip_word(&sql, "if")) {
        (void)skip_word(&sql, "not");
        (void)skip_word(&sql, "exists");
    }
    out->name = hf_ddl_token(&sql);
    if (skip_word(&sql, "."))
        out->name = hf_ddl_token(&sql);
    if (skip_word(&sql, "rename") && skip_word(&sql, "to"))
        out->new_name = hf_ddl_token(&sql);
    return out->kind != NULL && out->name.len != 0;
}

/* ON is reserved, so it cannot occur earlier without quotes. */
struct hf_slice hf_ddl_trigger_table(struct hf_slice sql)
{
    struct hf_slice table;

    while (sql.len != 0 && !hf_slice_is(hf_ddl_token(&sql), "on"))
        continue;
    table = hf_ddl_token(&sql);
    return skip_word(&sql, ".") ? hf_ddl_token(&sql) : table;
}

struct hf_slice hf_ddl_skip(struct hf_slice sql)
{
    while (skip_word(&sql, ";"))
        continue;
    while (sql.len != 0 && !hf_has_prefix_str(hf_ddl_token(&sql), ";"))
        continue;
    return sql;
}

void hf_ddl_unquote(struct hf_slice name, struct hf_buf *out)
{
    uint8_t quote = name.len >= 2 ? closing_quote(name.ptr[0]) : 0;

    if (quote == 0) {
        hf_buf_put(out, name.ptr, name.len);
        return;
    }
    for (size_t i = 1; i + 1 < name.len; i += name.ptr[i] == quote ? 2 : 1)
        hf_buf_put_u8(out, name.ptr[i]);
}
