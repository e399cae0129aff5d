/* format.c: parses the pages of SQLite's B-trees. See format.h. The SQLite extension contains this file, so it cannot
 * abort. */
#include "engine/format.h"

#include <string.h>

#define CELL_BYTES_MIN    4
#define FREE_BLOCK_HEADER 4

enum { INDEX_INTERIOR = 2, TABLE_INTERIOR = 5, INDEX_LEAF = 10, TABLE_LEAF = 13 };
/* Offsets in the header of a page. */
enum { FREE_BLOCK_AT = 1, CELL_COUNT_AT = 3, CONTENT_AT = 5, FRAGMENTS_AT = 7, LEAF_HEADER_BYTES = 8 };
/* The types of columns in a record. */
enum { INTEGER_MAX = 6, ZERO = 8, FIRST_STRING = 12 };

static const uint8_t widths[INTEGER_MAX + 1] = {0, 1, 2, 3, 4, 6, 8};

static size_t load_offset(const uint8_t *at)
{
    return (size_t)at[0] << 8 | at[1];
}

static uint64_t read_varint(struct hf_reader *r)
{
    uint64_t value = 0;

    for (int i = 0; i < 8; i++) {
        uint8_t byte = hf_read_u8(r);

        value = value << 7 | (byte & 0x7f);
        if (byte < 0x80)
            return value;
    }
    return value << 8 | hf_read_u8(r);
}

const char *header_fault(const uint8_t *header)
{
    enum { PAGE_SIZE_AT = 16, VERSIONS_AT = 18, RESERVE_AT = 20, FRACTIONS_AT = 21, SCHEMA_FORMAT_AT = 44 };
    enum { VACUUM_ROOT_AT = 52, ENCODING_AT = 56, INCREMENTAL_AT = 64 };
    static const uint8_t fractions[] = {64, 32, 32};

    if (memcmp(header, "SQLite format 3", PAGE_SIZE_AT) != 0 ||
        memcmp(header + FRACTIONS_AT, fractions, sizeof fractions) != 0 || load_number(header + SCHEMA_FORMAT_AT) > 4)
        return "page 1 does not have the header of a SQLite database";
    if (load_offset(header + PAGE_SIZE_AT) != HF_PAGE_SIZE || header[RESERVE_AT] != HF_PAGE_RESERVE)
        return "the page size must be 4096, with 96 reserved bytes";
    if (header[VERSIONS_AT] != 1 || header[VERSIONS_AT + 1] != 1)
        return "WAL mode is not supported";
    if (load_number(header + VACUUM_ROOT_AT) != 0 || load_number(header + INCREMENTAL_AT) != 0)
        return "auto_vacuum is not supported";
    return load_number(header + ENCODING_AT) > 1 ? "the encoding must be UTF-8" : NULL;
}

static size_t end_of_pointers(const struct btree_page *p)
{
    return p->pointers_at + 2 * (size_t)p->n_cells;
}

bool btree_open(struct btree_page *p, uint32_t number, const uint8_t *bytes)
{
    size_t at = number == 1 ? FILE_HEADER_BYTES : 0;
    bool is_interior = bytes[at] == INDEX_INTERIOR || bytes[at] == TABLE_INTERIOR;

    *p = (struct btree_page){
        .bytes = bytes,
        .header_at = at,
        .pointers_at = at + LEAF_HEADER_BYTES + (is_interior ? 4 : 0),
        .last_child_at = is_interior ? at + LEAF_HEADER_BYTES : 0,
        .n_cells = (uint32_t)load_offset(bytes + at + CELL_COUNT_AT),
        .is_table = bytes[at] == TABLE_INTERIOR || bytes[at] == TABLE_LEAF,
    };
    return (is_interior || bytes[at] == INDEX_LEAF || bytes[at] == TABLE_LEAF) && end_of_pointers(p) <= HF_PAGE_BYTES;
}

static size_t local_bytes_of(uint64_t payload, bool is_table)
{
    size_t most = is_table ? HF_PAGE_BYTES - 35 : (HF_PAGE_BYTES - 12) * 64 / 255 - 23;
    size_t least = (HF_PAGE_BYTES - 12) * 32 / 255 - 23, filling;

    if (payload <= most)
        return (size_t)payload;
    filling = least + (size_t)((payload - least) % OVERFLOW_BYTES);
    return filling <= most ? filling : least;
}

bool btree_cell(const struct btree_page *p, uint32_t i, struct btree_cell *out)
{
    size_t at = load_offset(p->bytes + p->pointers_at + 2 * (size_t)i);
    bool is_interior = p->last_child_at != 0;
    uint64_t payload = 0;
    struct hf_reader r;

    *out = (struct btree_cell){.at = at, .child_at = is_interior ? at : 0};
    if (at < end_of_pointers(p) || at > HF_PAGE_BYTES - CELL_BYTES_MIN)
        return false;
    r = hf_reader(hf_slice(p->bytes + at, HF_PAGE_BYTES - at));
    if (is_interior)
        (void)hf_read_u32(&r);
    if (!is_interior || !p->is_table)
        payload = read_varint(&r);
    if (p->is_table)
        out->rowid = read_varint(&r);
    out->payload_at = HF_PAGE_BYTES - hf_reader_left(&r);
    out->local_bytes = local_bytes_of(payload, p->is_table);
    out->overflow_bytes = (uint32_t)(payload - out->local_bytes);
    out->overflow_at = payload > out->local_bytes ? out->payload_at + out->local_bytes : 0;
    out->size = out->payload_at - at + out->local_bytes + (out->overflow_at != 0 ? 4 : 0);
    return !r.failed && payload <= INT32_MAX && at + out->size <= HF_PAGE_BYTES;
}

/* The cells, free blocks and fragments must add up to the content area. Otherwise a byte in use could be erased. */
bool btree_copy_used(const struct btree_page *p, uint8_t *out)
{
    const uint8_t *header = p->bytes + p->header_at;
    size_t content_at = load_offset(header + CONTENT_AT), total = content_at + header[FRAGMENTS_AT];
    struct btree_cell cell;

    memset(out, 0, HF_PAGE_BYTES);
    memcpy(out, p->bytes, end_of_pointers(p));
    for (uint32_t i = 0; i < p->n_cells; i++) {
        if (!btree_cell(p, i, &cell) || cell.at < content_at)
            return false;
        memcpy(out + cell.at, p->bytes + cell.at, cell.size);
        total += cell.size > CELL_BYTES_MIN ? cell.size : CELL_BYTES_MIN;
    }
    for (size_t at = load_offset(header + FREE_BLOCK_AT), before = 0; at != 0; at = load_offset(p->bytes + at)) {
        if (at <= before || at < content_at || at > HF_PAGE_BYTES - FREE_BLOCK_HEADER)
            return false;
        memcpy(out + at, p->bytes + at, FREE_BLOCK_HEADER);
        total += load_offset(p->bytes + at + 2);
        before = at;
    }
    return total == HF_PAGE_BYTES;
}

/* A record begins with the size of its header and the type of each column. Three texts precede rootpage. */
bool btree_schema_row(const struct btree_page *p, const struct btree_cell *cell, struct schema_row *out)
{
    struct hf_reader r = hf_reader(hf_slice(p->bytes + cell->payload_at, cell->local_bytes));
    uint64_t type, payload = cell->local_bytes + cell->overflow_bytes;

    out->root_at = read_varint(&r);
    for (int i = 0; i < 3; i++) {
        type = read_varint(&r);
        if (type < FIRST_STRING || out->root_at > payload)
            return false;
        out->table_at = out->root_at;
        out->root_at += (type - FIRST_STRING) / 2;
    }
    type = read_varint(&r);
    out->root_bytes = type <= INTEGER_MAX ? widths[type] : 0;
    return !r.failed && (type <= INTEGER_MAX || type == ZERO) && out->root_at + out->root_bytes <= payload;
}

static struct hf_slice read_text(struct hf_reader *types, struct hf_reader *values)
{
    uint64_t type = read_varint(types);
    struct hf_slice text = hf_read_bytes(values, type > FIRST_STRING ? (size_t)(type - FIRST_STRING) / 2 : 0);

    if ((type != 0 && (type < FIRST_STRING || type % 2 == 0)) ||
        (text.len != 0 && memchr(text.ptr, 0, text.len) != NULL))
        values->failed = true;
    return text;
}

bool hf_schema_record_parse(struct hf_slice payload, struct schema_record *out)
{
    struct hf_reader start = hf_reader(payload), values = start;
    struct hf_reader types = hf_reader(hf_read_bytes(&values, (size_t)read_varint(&start)));
    uint64_t type, root = 0;

    (void)read_varint(&types);
    out->type = read_text(&types, &values);
    out->name = read_text(&types, &values);
    out->table = read_text(&types, &values);
    type = read_varint(&types);
    for (unsigned i = 0; type <= INTEGER_MAX && i < widths[type]; i++)
        root = root << 8 | hf_read_u8(&values);
    out->root = (uint32_t)root;
    out->sql = read_text(&types, &values);
    return !types.failed && !values.failed && (type <= INTEGER_MAX || type == ZERO) && root <= UINT32_MAX;
}

static void store_offset(uint8_t *at, size_t offset)
{
    at[0] = (uint8_t)(offset >> 8);
    at[1] = (uint8_t)offset;
}

/* SQLite accepts varints with leading zeros, so the size and the rowid always take two bytes. The rows are renumbered.
 */
bool btree_make_schema_page(const uint8_t *header, struct hf_slice rows, uint8_t *out)
{
    size_t pointer_at = FILE_HEADER_BYTES + LEAF_HEADER_BYTES, cell_at = HF_PAGE_BYTES, n = 0;

    memset(out, 0, HF_PAGE_BYTES);
    memcpy(out, header, FILE_HEADER_BYTES);
    for (struct hf_reader in = hf_reader(rows); hf_reader_left(&in) != 0; pointer_at += 2) {
        struct hf_slice payload;

        (void)hf_read_u64(&in);
        payload = hf_read_slice(&in);
        if (payload.len == 0 || pointer_at + 2 + 4 + payload.len > cell_at)
            return false;
        cell_at -= 4 + payload.len;
        n++;
        store_offset(out + pointer_at, cell_at);
        store_offset(out + cell_at, 0x8000 | (payload.len >> 7) << 8 | (payload.len & 0x7f));
        store_offset(out + cell_at + 2, 0x8000 | (n >> 7) << 8 | (n & 0x7f));
        memcpy(out + cell_at + 4, payload.ptr, payload.len);
    }
    out[FILE_HEADER_BYTES] = TABLE_LEAF;
    store_offset(out + FILE_HEADER_BYTES + CELL_COUNT_AT, n);
    store_offset(out + FILE_HEADER_BYTES + CONTENT_AT, cell_at);
    return true;
}

static bool walk_row(struct schema_walk *w, const uint8_t *leaf, const struct btree_cell *cell)
{
    uint32_t number = load_number(leaf + cell->overflow_at);
    uint8_t head[8 + 4], page[HF_PAGE_BYTES];

    if (w->n_rows++ != 0 && (int64_t)cell->rowid <= w->last_rowid)
        return false;
    w->last_rowid = (int64_t)cell->rowid;
    hf_store_u64(head, cell->rowid);
    hf_store_u32(head + 8, (uint32_t)cell->local_bytes + cell->overflow_bytes);
    if (!w->keep(w->data, head, sizeof head) || !w->keep(w->data, leaf + cell->payload_at, cell->local_bytes))
        return false;
    for (uint32_t left = cell->overflow_bytes, n; left != 0; left -= n, number = load_number(page)) {
        n = left < OVERFLOW_BYTES ? left : OVERFLOW_BYTES;
        if (!w->read(w->data, number, page) || !w->keep(w->data, page + 4, n))
            return false;
    }
    return true;
}

static bool walk_tree(struct schema_walk *w, uint32_t number, unsigned depth)
{
    uint8_t page[HF_PAGE_BYTES];
    struct btree_page p;
    struct btree_cell cell;

    if (depth == BTREE_DEPTH_MAX || !w->read(w->data, number, page) || !btree_open(&p, number, page) || !p.is_table)
        return false;
    for (uint32_t i = 0; i < p.n_cells; i++)
        if (!btree_cell(&p, i, &cell) ||
            !(cell.child_at != 0 ? walk_tree(w, load_number(page + cell.child_at), depth + 1)
                                 : walk_row(w, page, &cell)))
            return false;
    return p.last_child_at == 0 || walk_tree(w, load_number(page + p.last_child_at), depth + 1);
}

bool hf_schema_walk(struct schema_walk *w)
{
    return walk_tree(w, 1, 0);
}
