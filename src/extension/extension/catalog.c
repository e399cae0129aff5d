/* catalog.c: see catalog.h. */
#include "extension/catalog.h"

#include "base/sql_token.h"
#include "engine/format.h"
#include "extension/host.h"

#define LIST_BYTES_MAX (256u << 20) /* each index repeats the text of its table, and a malformed page its rows */

struct walk {
    const struct catalog_source *source;
    uint32_t reads_left; /* ends the walk through pages that form a cycle */
    int rc;
    struct bytes rows;
    struct bytes plain, generating; /* tables: (u32 root, name, sql)*; the latter may have generated columns */
};

/* ---- texts ------------------------------------------------------------------------------------------- */

static uint8_t fold(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? c | 0x20 : c;
}

static bool is_same(struct hf_slice a, struct hf_slice b)
{
    size_t n = 0;

    while (a.len == b.len && n < a.len && fold(a.ptr[n]) == fold(b.ptr[n]))
        n++;
    return a.len == b.len && n == a.len;
}

/* Each change of the schema searches all its texts, and this is far cheaper than finding their tokens. */
static bool has_letters(struct hf_slice sql, const char *word)
{
    size_t n = strlen(word);

    for (size_t at = 0; at + n <= sql.len; at++)
        if ((sql.ptr[at] | 0x20) == word[0] && (sql.ptr[at + 1] | 0x20) == word[1] &&
            (at + n == sql.len || !hf_sql_is_word_byte(sql.ptr[at + n])))
            return true;
    return false;
}

/* The word has at least two letters, in lower case. */
static bool has_word(struct hf_slice sql, const char *word)
{
    if (!has_letters(sql, word))
        return false;
    while (sql.len != 0)
        if (hf_slice_is(hf_sql_token(&sql), word))
            return true;
    return false;
}

/* Whether the text has more than names, keywords and commas between its first parenthesis and its last token. */
static bool may_compute(struct hf_slice sql)
{
    while (sql.len != 0 && !hf_slice_is(hf_sql_token(&sql), "("))
        continue;
    if (has_word(sql, "glob") || has_word(sql, "like") || has_word(sql, "match") || has_word(sql, "regexp"))
        return true;
    for (struct hf_slice token; (token = hf_sql_token(&sql)).len != 0 && sql.len != 0;)
        if (!hf_sql_is_word_byte(token.ptr[0]) && strchr("\"`[,", token.ptr[0]) == NULL)
            return true;
    return false;
}

/* ---- pages ------------------------------------------------------------------------------------------- */

static bool read_page(void *data, uint32_t number, uint8_t *out)
{
    struct walk *w = data;

    if (w->reads_left == 0 || number == 0 || number > w->source->n_pages)
        return false;
    w->reads_left--;
    w->rc = w->source->read(w->source->data, number, out);
    return w->rc == SQLITE_OK;
}

static bool keep(void *data, const void *bytes, size_t n)
{
    struct walk *w = data;

    bytes_put(&w->rows, bytes, n);
    w->rc = w->rows.failed || w->rows.len > LIST_BYTES_MAX ? SQLITE_NOMEM : SQLITE_OK;
    return w->rc == SQLITE_OK;
}

/* It skips malformed rows, which must not hide the others. */
static bool next_of_type(struct hf_reader *rows, const char *type, struct schema_record *out)
{
    while (hf_reader_left(rows) != 0) {
        (void)hf_read_u64(rows);
        if (hf_schema_record_parse(hf_read_slice(rows), out) && hf_slice_is(out->type, type))
            return true;
    }
    return false;
}

static int read_schema(struct walk *w)
{
    struct schema_record table;

    if (!hf_schema_walk(&(struct schema_walk){.read = read_page, .keep = keep, .data = w}))
        return w->rc != SQLITE_OK ? w->rc : SQLITE_CORRUPT;
    for (struct hf_reader in = hf_reader(bytes_slice(&w->rows)); next_of_type(&in, "table", &table);) {
        struct bytes *list = has_word(table.sql, "as") ? &w->generating : &w->plain;

        bytes_put_u32(list, table.root);
        bytes_put_slice(list, table.table);
        bytes_put_slice(list, table.sql);
    }
    return w->plain.failed || w->generating.failed ? SQLITE_NOMEM : SQLITE_OK;
}

/* ---- indexes ----------------------------------------------------------------------------------------- */

static bool find_table(const struct bytes *tables, struct hf_slice name, struct catalog_index *index)
{
    for (struct hf_reader in = hf_reader(bytes_slice(tables)); hf_reader_left(&in) != 0;) {
        bool is_found;

        index->table_root = hf_read_u32(&in);
        is_found = is_same(hf_read_slice(&in), name);
        index->table_sql = hf_read_slice(&in);
        if (is_found)
            return true;
    }
    return false;
}

static int put_index(struct bytes *out, const struct catalog_index *index)
{
    bytes_put_u32(out, index->root);
    bytes_put_u32(out, index->table_root);
    bytes_put_slice(out, index->name);
    bytes_put_slice(out, index->table_sql);
    bytes_put_slice(out, index->sql);
    return out->failed || out->len > LIST_BYTES_MAX ? SQLITE_NOMEM : SQLITE_OK;
}

bool catalog_next(struct hf_reader *list, struct catalog_index *out)
{
    out->root = hf_read_u32(list);
    out->table_root = hf_read_u32(list);
    out->name = hf_read_slice(list);
    out->table_sql = hf_read_slice(list);
    out->sql = hf_read_slice(list);
    return !list->failed;
}

int catalog_list(const struct catalog_source *source, struct bytes *out)
{
    struct walk w = {.source = source, .reads_left = source->n_pages};
    int rc = source->n_pages != 0 ? read_schema(&w) : SQLITE_OK;
    struct schema_record row;

    for (struct hf_reader in = hf_reader(bytes_slice(&w.rows)); rc == SQLITE_OK && next_of_type(&in, "index", &row);) {
        struct catalog_index index = {.root = row.root, .name = row.name, .sql = row.sql};

        if (find_table(&w.generating, row.table, &index) ||
            (may_compute(row.sql) && find_table(&w.plain, row.table, &index)))
            rc = put_index(out, &index);
    }
    bytes_free(&w.rows);
    bytes_free(&w.plain);
    bytes_free(&w.generating);
    return rc;
}
