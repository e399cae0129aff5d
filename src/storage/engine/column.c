/* column.c: see column.h. */
#include "engine/column.h"

#include "pipeline/ddl.h"

static bool has_open_quote(struct hf_slice token)
{
    uint8_t closing = 0;

    (void)hf_sql_token_in_line(&token, &closing);
    return closing != 0;
}

static void put_lowercase_name(struct hf_slice token, struct hf_buf *out)
{
    hf_ddl_unquote(token, out);
    for (size_t i = 0; i < out->len; i++)
        out->data[i] |= out->data[i] >= 'A' && out->data[i] <= 'Z' ? 0x20 : 0;
}

static bool is_same_name(struct hf_slice a, struct hf_slice b)
{
    struct hf_buf x = {0}, y = {0};
    bool is_same;

    put_lowercase_name(a, &x);
    put_lowercase_name(b, &y);
    is_same = hf_slice_eq(hf_buf_slice(&x), hf_buf_slice(&y));
    hf_buf_free(&x);
    hf_buf_free(&y);
    return is_same;
}

struct item {
    struct hf_slice text; /* from its first token to its last */
    struct hf_slice end;  /* the token after it; empty at the end of the text */
    bool is_complete;     /* all its quotes and parentheses are closed */
    bool has_check;
};

/* Removes the tokens up to a semicolon, or up to a comma or closing parenthesis that is outside of parentheses. */
static struct item take_item(struct hf_slice *text)
{
    struct item item = {.text = hf_slice(text->ptr, 0), .is_complete = true};
    size_t depth = 0;

    while ((item.end = hf_sql_token(text)).len != 0) {
        uint8_t c = item.end.ptr[0];

        if (c == ';' || (depth == 0 && (c == ',' || c == ')')))
            break;
        depth = c == '(' ? depth + 1 : c == ')' ? depth - 1 : depth;
        item.is_complete = !has_open_quote(item.end);
        item.has_check |= hf_slice_is(item.end, "check");
        if (item.text.len == 0)
            item.text.ptr = item.end.ptr;
        item.text.len = (size_t)(item.end.ptr - item.text.ptr) + item.end.len;
    }
    item.is_complete &= depth == 0;
    return item;
}

bool column_take_item(struct hf_slice *list, struct hf_slice *item)
{
    struct item taken = take_item(list);

    *item = taken.text;
    return hf_slice_is(taken.end, ",");
}

static bool takes_word(struct hf_slice *text, const char *word)
{
    return hf_slice_is(hf_sql_token(text), word);
}

bool column_parse_change(struct hf_slice sql, struct column_change *out)
{
    struct hf_slice text = sql, token, new_name;
    struct item item;

    if (!hf_slice_is(hf_sql_verb(&text), "alter") || !takes_word(&text, "table"))
        return false;
    *out = (struct column_change){.table = hf_sql_token(&text)};
    token = hf_sql_token(&text);
    if (hf_slice_is(token, ".")) {
        out->database = out->table;
        out->table = hf_sql_token(&text);
        token = hf_sql_token(&text);
    }
    if (!hf_slice_is(token, "alter") || !takes_word(&text, "column"))
        return false;
    out->column = hf_sql_token(&text);
    if (!takes_word(&text, "to"))
        return false;
    new_name = hf_sql_token(&text);
    item = take_item(&text);
    out->definition = item.text;
    out->has_check = item.has_check;
    out->rest = text;
    if (memchr(sql.ptr, 0, sql.len - text.len) != NULL)
        out->fault = "the SQL text contains a zero byte";
    else if (new_name.len == 0 || has_open_quote(new_name) || !is_same_name(out->column, new_name))
        out->fault = "the name of the column must be repeated after TO; to rename a column, use RENAME COLUMN";
    else if (!item.is_complete)
        out->fault = "a quote or parenthesis in the definition of the column is not closed";
    else if (item.end.len != 0 && item.end.ptr[0] != ';')
        out->fault = "ALTER COLUMN takes the definition of exactly one column";
    return true;
}

/* Columns precede the constraints of the table, so the first item that begins with the name is the column. */
bool column_replace(struct hf_slice create, const struct column_change *change, struct hf_buf *out)
{
    struct hf_slice text = create, token;

    do
        token = hf_sql_token(&text);
    while (token.len != 0 && token.ptr[0] != '(');
    while (token.len != 0 && (token.ptr[0] == '(' || token.ptr[0] == ',')) {
        struct hf_slice name = hf_sql_token(&text);
        size_t name_end = create.len - text.len, end;
        struct item item = take_item(&text);

        token = item.end;
        if (!is_same_name(name, change->column))
            continue;
        end = (size_t)(item.text.ptr - create.ptr) + item.text.len;
        hf_buf_put(out, create.ptr, name_end);
        hf_buf_put(out, " ", change->definition.len != 0);
        hf_buf_put(out, change->definition.ptr, change->definition.len);
        hf_buf_put(out, create.ptr + end, create.len - end);
        return true;
    }
    return false;
}

struct hf_slice column_without_order(struct hf_slice key)
{
    struct hf_slice rest = key, last = {0};

    while (rest.len != 0)
        last = hf_sql_token(&rest);
    return hf_slice_is(last, "asc") || hf_slice_is(last, "desc") ? hf_slice(key.ptr, (size_t)(last.ptr - key.ptr))
                                                                 : key;
}

void column_visit_stored(struct hf_slice create,
                         void (*cb)(void *data, struct hf_slice name, struct hf_slice expression), void *data)
{
    struct hf_slice token;

    do
        token = hf_sql_token(&create);
    while (token.len != 0 && token.ptr[0] != '(');
    while (token.len != 0 && (token.ptr[0] == '(' || token.ptr[0] == ',')) {
        struct hf_slice name = hf_sql_token(&create);
        struct item item = take_item(&create);

        token = item.end;
        while (item.text.len != 0) {
            struct hf_slice expression;

            if (!takes_word(&item.text, "as") || !takes_word(&item.text, "("))
                continue;
            expression = take_item(&item.text).text;
            if (takes_word(&item.text, "stored"))
                cb(data, name, expression);
        }
    }
}
