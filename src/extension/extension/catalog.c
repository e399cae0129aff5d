/* catalog.c: see catalog.h, and https://sqlite.org/fileformat.html */
#include "extension/catalog.h"

#include "base/sql_token.h"
#include "extension/host.h"
#include "extension/wire.h"

#define PAGE_BYTES        HF_WIRE_PAGE_BYTES
#define FILE_HEADER_BYTES 100u
#define LOCAL_BYTES_MAX   (PAGE_BYTES - 35)
#define LOCAL_BYTES_MIN   ((PAGE_BYTES - 12) * 32 / 255 - 23)
#define OVERFLOW_BYTES    (PAGE_BYTES - 4)
#define LIST_BYTES_MAX    (256u << 20) /* each index repeats the text of its table */

enum { INTERIOR = 5, LEAF = 13 };
enum { TYPE, NAME, TABLE, ROOT, SQL, N_FIELDS };

struct walk {
    const struct catalog_source *source;
    uint32_t reads_left;  /* ends the walk through pages that form a cycle */
    struct bytes pending; /* the u32 numbers of pages */
    struct bytes record;
    struct bytes plain, generating; /* tables: (u32 root, name, sql)*; the latter may have generated columns */
    struct bytes indexes;           /* (name, u32 root, table, sql)* */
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

static bool has_word(struct hf_slice sql, const char *word)
{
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

static struct hf_reader reader_at(struct hf_slice bytes, uint64_t offset)
{
    offset = offset < bytes.len ? offset : bytes.len;
    return hf_reader(hf_slice(bytes.ptr + offset, bytes.len - offset));
}

static uint32_t read_number(struct hf_reader *in, size_t n_bytes)
{
    uint32_t number = 0;

    for (size_t i = 0; i < n_bytes; i++)
        number = number << 8 | hf_read_u8(in);
    return number;
}

static uint64_t read_varint(struct hf_reader *in)
{
    uint64_t number = 0;

    for (int i = 0; i < 8; i++) {
        uint8_t byte = hf_read_u8(in);

        number = number << 7 | (byte & 0x7fu);
        if (byte < 0x80)
            return number;
    }
    return number << 8 | hf_read_u8(in);
}

static int read_page(struct walk *w, uint32_t number, uint8_t *out)
{
    if (w->reads_left == 0 || number == 0 || number > w->source->n_pages)
        return SQLITE_CORRUPT;
    w->reads_left--;
    return w->source->read(w->source->data, number, out);
}

static int read_record(struct walk *w, struct hf_reader *cell)
{
    uint64_t size = read_varint(cell);
    uint64_t local = size <= LOCAL_BYTES_MAX ? size : LOCAL_BYTES_MIN + (size - LOCAL_BYTES_MIN) % OVERFLOW_BYTES;
    uint8_t page[PAGE_BYTES];
    struct hf_slice part;
    uint32_t next;

    (void)read_varint(cell);
    part = hf_read_bytes(cell, local <= LOCAL_BYTES_MAX ? local : LOCAL_BYTES_MIN);
    next = part.len < size ? read_number(cell, 4) : 0;
    if (cell->failed || size == 0)
        return SQLITE_CORRUPT;
    bytes_truncate(&w->record, 0);
    bytes_put(&w->record, part.ptr, part.len);
    while (w->record.len < size && !w->record.failed) {
        int rc = read_page(w, next, page);

        if (rc != SQLITE_OK)
            return rc;
        next = __builtin_bswap32(hf_load_u32(page));
        bytes_put(&w->record, page + 4, OVERFLOW_BYTES);
    }
    return w->record.failed ? SQLITE_NOMEM : SQLITE_OK;
}

static int add_row(struct walk *w)
{
    static const uint8_t sizes[12] = {0, 1, 2, 3, 4, 6, 8, 8};
    struct hf_reader types = hf_reader(bytes_slice(&w->record));
    struct hf_reader values = reader_at(bytes_slice(&w->record), read_varint(&types));
    struct hf_slice fields[N_FIELDS];
    struct bytes *list = &w->indexes;

    for (int i = 0; i < N_FIELDS; i++) {
        uint64_t type = read_varint(&types);

        fields[i] = hf_read_bytes(&values, type < 12 ? sizes[type] : (type - 12) / 2);
    }
    if (types.failed || values.failed)
        return SQLITE_CORRUPT;
    if (is_same(fields[TYPE], hf_slice_str("index"))) {
        bytes_put_slice(list, fields[NAME]);
    } else if (is_same(fields[TYPE], hf_slice_str("table"))) {
        list = has_word(fields[SQL], "as") ? &w->generating : &w->plain;
    } else {
        return SQLITE_OK;
    }
    values = hf_reader(fields[ROOT]);
    bytes_put_u32(list, read_number(&values, fields[ROOT].len));
    bytes_put_slice(list, fields[TABLE]);
    bytes_put_slice(list, fields[SQL]);
    return list->failed ? SQLITE_NOMEM : SQLITE_OK;
}

static int add_cells(struct walk *w, struct hf_slice page, size_t header_at)
{
    struct hf_reader in = reader_at(page, header_at);
    uint8_t kind = hf_read_u8(&in);
    uint32_t n_cells = read_number(&in, 4) & 0xffff;
    int rc = kind == LEAF || kind == INTERIOR ? SQLITE_OK : SQLITE_CORRUPT;
    size_t n_bytes = 0; /* cells that overlap would multiply the page */

    (void)read_number(&in, 3);
    if (kind == INTERIOR)
        bytes_put_u32(&w->pending, read_number(&in, 4));
    for (uint32_t i = 0; i < n_cells && rc == SQLITE_OK; i++) {
        struct hf_reader cell = reader_at(page, read_number(&in, 2));
        size_t left = hf_reader_left(&cell);

        if (kind == INTERIOR)
            bytes_put_u32(&w->pending, read_number(&cell, 4));
        else if ((rc = read_record(w, &cell)) == SQLITE_OK)
            rc = add_row(w);
        n_bytes += left - hf_reader_left(&cell);
        if (in.failed || n_bytes > page.len)
            rc = SQLITE_CORRUPT;
    }
    return w->pending.failed ? SQLITE_NOMEM : rc;
}

static int read_schema(struct walk *w)
{
    uint8_t page[PAGE_BYTES];

    for (uint32_t number = 1;; number = hf_load_u32(w->pending.data + w->pending.len)) {
        int rc = read_page(w, number, page);

        if (rc == SQLITE_OK)
            rc = add_cells(w, hf_slice(page, sizeof page), number == 1 ? FILE_HEADER_BYTES : 0);
        if (rc != SQLITE_OK || w->pending.len == 0)
            return rc;
        w->pending.len -= 4;
    }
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

    for (struct hf_reader in = hf_reader(bytes_slice(&w.indexes)); rc == SQLITE_OK && hf_reader_left(&in) != 0;) {
        struct catalog_index index = {.name = hf_read_slice(&in)};
        struct hf_slice table;

        index.root = hf_read_u32(&in);
        table = hf_read_slice(&in);
        index.sql = hf_read_slice(&in);
        if (find_table(&w.generating, table, &index) || (may_compute(index.sql) && find_table(&w.plain, table, &index)))
            rc = put_index(out, &index);
    }
    bytes_free(&w.pending);
    bytes_free(&w.record);
    bytes_free(&w.plain);
    bytes_free(&w.generating);
    bytes_free(&w.indexes);
    return rc;
}
