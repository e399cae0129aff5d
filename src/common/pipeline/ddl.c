/* ddl.c: see ddl.h. */
#include "pipeline/ddl.h"

/* Consumes the next token if it is this word. */
static bool skip_word(struct hf_slice *text, const char *word)
{
    struct hf_slice rest = *text;

    if (!hf_slice_is(hf_sql_token(&rest), word))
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
    out->name = hf_sql_token(&sql);
    if (skip_word(&sql, "."))
        out->name = hf_sql_token(&sql);
    if (skip_word(&sql, "rename") && skip_word(&sql, "to"))
        out->new_name = hf_sql_token(&sql);
    return out->kind != NULL && out->name.len != 0;
}

/* ON is reserved, so it cannot occur earlier without quotes. */
struct hf_slice hf_ddl_trigger_table(struct hf_slice sql)
{
    struct hf_slice table;

    while (sql.len != 0 && !hf_slice_is(hf_sql_token(&sql), "on"))
        continue;
    table = hf_sql_token(&sql);
    return skip_word(&sql, ".") ? hf_sql_token(&sql) : table;
}

struct hf_slice hf_ddl_skip(struct hf_slice sql)
{
    while (skip_word(&sql, ";"))
        continue;
    while (sql.len != 0 && !hf_has_prefix_str(hf_sql_token(&sql), ";"))
        continue;
    return sql;
}

void hf_ddl_unquote(struct hf_slice name, struct hf_buf *out)
{
    uint8_t quote = name.len >= 2 ? hf_sql_closing_quote(name.ptr[0]) : 0;

    if (quote == 0) {
        hf_buf_put(out, name.ptr, name.len);
        return;
    }
    for (size_t i = 1; i + 1 < name.len; i += name.ptr[i] == quote ? 2 : 1)
        hf_buf_put_u8(out, name.ptr[i]);
}
