/* probe_index.c: reads the definition of an index by its tokens. SQLite could not create it without the program's
 * functions, and does not report its expressions. See probe.h. */
#include "base/sql_token.h"
#include "engine/column.h"
#include "engine/preempt.h"
#include "engine/probe.h"

#define DEPTH_MAX          100u /* of parentheses, and of generated columns that use each other */
#define INTEGER_DIGITS_MAX 18u

#define SEPARATORS " , = < > ! and between case else end in is isnull notnull or then when "
#define OPERATORS  " | + - * / % glob like match regexp "

static struct hf_slice next(struct hf_slice *text)
{
    preempt_point();
    return hf_sql_token(text);
}

static struct hf_slice peek(struct hf_slice text)
{
    return hf_sql_token(&text);
}

static struct hf_slice between(const uint8_t *start, const uint8_t *end)
{
    return hf_slice(start, (size_t)(end - start));
}

static bool is_same(struct hf_slice a, struct hf_slice b)
{
    return a.len == b.len && sqlite3_strnicmp((const char *)a.ptr, (const char *)b.ptr, (int)a.len) == 0;
}

/* Each of the words is enclosed in spaces. */
static bool is_among(struct hf_slice token, const char *words)
{
    for (const char *p = words + 1, *end; (end = strchr(p, ' ')) != NULL; p = end + 1)
        if (is_same(token, hf_slice(p, (size_t)(end - p))))
            return true;
    return false;
}

static struct hf_slice unquote(struct hf_slice token)
{
    return token.len >= 2 && strchr("'\"`[", token.ptr[0]) != NULL ? hf_slice(token.ptr + 1, token.len - 2) : token;
}

/* Returns n_columns if the token does not name one. */
static uint32_t find_column(const struct probe_index *x, struct hf_slice token)
{
    uint32_t i = 0;

    while (i < x->n_columns && !is_same(unquote(x->columns[i].name), unquote(token)))
        i++;
    return i;
}

/* ---- columns ----------------------------------------------------------------------------------------- */

static void add_column(struct probe_index *x, struct hf_slice text)
{
    struct probe_column c = {.name = next(&text)};
    bool is_type = true;

    c.type = hf_slice(text.ptr, 0);
    for (struct hf_slice token, previous = {0}, inner; (token = next(&text)).len != 0; previous = token) {
        is_type &=
            !is_among(token, " ( as check collate constraint default generated not null primary references unique ");
        if (is_type)
            c.type = between(c.type.ptr, text.ptr);
        c.is_not_null |= hf_slice_is(previous, "not") && hf_slice_is(token, "null");
        c.is_unique |= hf_slice_is(token, "unique");
        if (!hf_slice_is(token, "("))
            continue;
        while (column_take_item(&text, &inner))
            continue;
        if (hf_slice_is(previous, "as"))
            c.expression = inner;
    }
    if (x->n_columns < PROBE_COLUMNS_MAX)
        x->columns[x->n_columns++] = c;
}

static void add_constraint(struct probe_index *x, struct hf_slice text)
{
    bool is_unique = false;

    for (struct hf_slice token; (token = next(&text)).len != 0;) {
        uint32_t i = find_column(x, token);

        is_unique = hf_slice_is(token, "unique") || (is_unique && !hf_slice_is(token, ")"));
        if (is_unique && i < x->n_columns)
            x->columns[i].is_unique = true;
    }
}

static void use_columns(struct probe_index *x, struct hf_slice text, unsigned depth)
{
    for (struct hf_slice token; depth < DEPTH_MAX && (token = next(&text)).len != 0;) {
        uint32_t i = find_column(x, token);

        if (i == x->n_columns || x->columns[i].is_used || is_among(peek(text), " ( . ") ||
            (token.ptr[0] == '\'' && depth != 0)) /* only a key can be written as a string */
            continue;
        x->columns[i].is_used = true;
        use_columns(x, x->columns[i].expression, depth + 1);
        x->used[x->n_used++] = &x->columns[i];
    }
}

/* Removes the text up to and including the first parenthesis, and returns the token before it. */
static struct hf_slice open_list(struct hf_slice *text)
{
    struct hf_slice name = hf_slice(text->ptr, 0);

    for (struct hf_slice token; (token = next(text)).len != 0 && token.ptr[0] != '(';)
        name = token;
    return name;
}

void probe_index_parse(struct probe_index *x, struct hf_slice table, struct hf_slice index)
{
    struct hf_slice item;

    x->table = open_list(&table);
    for (bool has_more = true; has_more;) {
        has_more = column_take_item(&table, &item);
        if (is_among(peek(item), " check constraint foreign primary unique "))
            add_constraint(x, item);
        else
            add_column(x, item);
    }
    add_column(x, hf_slice_str("rowid INT NOT NULL"));
    add_column(x, hf_slice_str("_rowid_ INT NOT NULL"));
    add_column(x, hf_slice_str("oid INT NOT NULL"));
    (void)open_list(&index);
    x->definition = index;
    use_columns(x, index, 0);
    for (uint32_t i = 0; i < x->n_columns && index.len == 0; i++)
        if (x->columns[i].is_unique && x->columns[i].expression.len != 0)
            use_columns(x, x->columns[i].name, 0);
}

/* ---- expressions ------------------------------------------------------------------------------------- */

struct visit {
    void (*cb)(void *data, struct hf_slice text, enum probe_role role);
    void *data;
};

static bool is_call(struct hf_slice previous, struct hf_slice token)
{
    return hf_slice_is(token, "(") && previous.len != 0 && !is_among(previous, SEPARATORS "( not ");
}

static bool is_real(struct hf_slice previous, struct hf_slice token, struct hf_slice rest)
{
    size_t n = 0;

    while (n < token.len && token.ptr[n] >= '0' && token.ptr[n] <= '9')
        n++;
    return n != 0 &&
           (n < token.len || n > INTEGER_DIGITS_MAX || hf_slice_is(previous, ".") || hf_has_prefix_str(rest, "."));
}

/* The file format fixes how values compare, so most conditions of partial indexes need no probe. */
static bool computes(struct hf_slice text)
{
    for (struct hf_slice token, previous = {0}; (token = next(&text)).len != 0; previous = token)
        if (is_call(previous, token) || (previous.len != 0 && is_among(token, OPERATORS)) ||
            is_real(previous, token, text))
            return true;
    return false;
}

static void visit_part(const struct visit *v, struct hf_slice text)
{
    if (computes(text))
        v->cb(v->data, between(peek(text).ptr, text.ptr + text.len), PROBE_PART);
}

static bool is_ascii_string(struct hf_slice token)
{
    for (size_t i = 0; i < token.len; i++)
        if (token.ptr[i] >= 0x80)
            return false;
    return hf_has_prefix_str(token, "'");
}

/* Visits each call and each operand of a comparison, up to the closing parenthesis. */
static void visit_parts(const struct visit *v, struct hf_slice *text, unsigned depth)
{
    const uint8_t *start = text->ptr, *end = start;
    bool is_arrow = false;

    for (struct hf_slice token, previous = {0}; (token = next(text)).len != 0 && token.ptr[0] != ')';
         previous = token) {
        is_arrow = token.ptr[0] == '>' && (is_arrow || hf_slice_is(previous, "-"));
        if (token.ptr[0] == '(' && depth < DEPTH_MAX)
            visit_parts(v, text, depth + 1);
        if (is_call(previous, token))
            visit_part(v, between(previous.ptr, text->ptr));
        if (hf_slice_is(token, "like") && !is_ascii_string(peek(*text)))
            visit_part(v, hf_slice_str("'\xc3\x89' LIKE '\xc3\xa9'"));
        if (!is_arrow && is_among(token, SEPARATORS)) {
            visit_part(v, between(start, end));
            start = text->ptr;
        }
        if (!hf_slice_is(token, "not")) /* as in NOT IN */
            end = text->ptr;
    }
    visit_part(v, between(start, end));
}

static void visit_whole(const struct visit *v, struct hf_slice text, enum probe_role role)
{
    if (!computes(text))
        return;
    v->cb(v->data, text, role);
    visit_parts(v, &text, 0);
}

void probe_index_visit(const struct probe_index *x, void (*cb)(void *data, struct hf_slice text, enum probe_role role),
                       void *data)
{
    const struct visit v = {cb, data};
    struct hf_slice text = x->definition, item;

    for (uint32_t i = 0; i < x->n_used; i++) {
        if (x->used[i]->expression.len == 0)
            continue;
        visit_whole(&v, x->used[i]->expression, PROBE_VALUE);
        cb(data, x->used[i]->name, PROBE_VALUE); /* its type may convert the value */
    }
    for (bool has_more = true; has_more;) {
        has_more = column_take_item(&text, &item);
        visit_whole(&v, column_without_order(item), PROBE_VALUE);
    }
    if (hf_slice_is(next(&text), "where") && !column_take_item(&text, &item))
        visit_whole(&v, item, PROBE_CONDITION);
}

/* ---- queries ----------------------------------------------------------------------------------------- */

static void append(sqlite3_str *out, struct hf_slice text)
{
    sqlite3_str_appendf(out, "%.*s", (int)text.len, (const char *)text.ptr);
}

/* Omits the qualifiers of columns. Every build accepts a string in double quotes in a schema, but not in a query. */
static void append_expression(const struct probe_index *x, struct hf_slice text, sqlite3_str *out)
{
    const uint8_t *start = text.ptr;

    for (struct hf_slice token, previous = {0}; (token = next(&text)).len != 0; previous = token, start = text.ptr) {
        struct hf_slice name = unquote(token);

        append(out, between(start, token.ptr));
        if (hf_slice_is(peek(text), ".") && (is_same(name, unquote(x->table)) || hf_slice_is(name, "main")))
            (void)next(&text);
        else if (token.ptr[0] == '"' && find_column(x, token) == x->n_columns && !hf_slice_is(peek(text), "(") &&
                 !hf_slice_is(previous, "collate"))
            sqlite3_str_appendf(out, "%.*Q", (int)name.len, (const char *)name.ptr);
        else
            append(out, token);
    }
}

static void append_column(const struct probe_index *x, const struct probe_column *c, unsigned parameter,
                          sqlite3_str *out)
{
    unsigned types = probe_column_types(c) & ~(1u << SQLITE_NULL);
    const char *cast = types == 1u << SQLITE_TEXT ? " AS TEXT" : types == 1u << SQLITE_FLOAT ? " AS REAL" : "";

    sqlite3_str_appendall(out, *cast != '\0' ? ", CAST(" : ", (");
    if (c->expression.len != 0)
        append_expression(x, c->expression, out);
    else
        sqlite3_str_appendf(out, "?%u", parameter);
    sqlite3_str_appendf(out, "%s) AS ", cast);
    append(out, c->name);
}

void probe_index_query(const struct probe_index *x, struct hf_slice text, enum probe_role role, sqlite3_str *out)
{
    unsigned n_parameters = 0, level = 0;

    sqlite3_str_appendall(out, "WITH hf_0 AS (SELECT 0");
    for (uint32_t i = 0; i < x->n_used; i++)
        if (x->used[i]->expression.len == 0)
            append_column(x, x->used[i], ++n_parameters, out);
    for (uint32_t i = 0; i < x->n_used; i++) {
        if (x->used[i]->expression.len == 0)
            continue;
        sqlite3_str_appendf(out, "), hf_%u AS (SELECT *", level + 1);
        append_column(x, x->used[i], 0, out);
        sqlite3_str_appendf(out, " FROM hf_%u", level++);
    }
    sqlite3_str_appendall(out, role == PROBE_CONDITION ? ") SELECT CASE WHEN (" : ") SELECT (");
    append_expression(x, text, out);
    sqlite3_str_appendf(out, ")%s FROM hf_%u", role == PROBE_CONDITION ? " THEN 1 END" : "", level);
}
