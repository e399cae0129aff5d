/* objects.c: reads sqlite_schema. See objects.h. */
#include "engine/objects.h"

#include "base/mem.h"
#include "base/util.h"
#include "store/page_set.h"

#include <sqlite3.h>
#include <stdlib.h>

#define ADDED_MAX 64u /* more rarely fit into one page */

struct walk {
    struct overlay *o;
    bool is_base;
    uint32_t n_pages;
    struct hf_buf visited;  /* a page set */
    struct hf_buf *numbers; /* may be NULL */
    struct hf_buf *rows;    /* (u64 rowid, bytes payload)*; may be NULL */
    size_t n_rows;
    int err; /* the first */
};

/* ---- pages ------------------------------------------------------------------------------------------- */

/* Returns whether the walk can continue. */
static bool expect(struct walk *w, bool is_well_formed)
{
    if (!is_well_formed && w->err == 0)
        w->err = HF_E_INVALID;
    return w->err == 0;
}

static bool visit(void *data, uint32_t number, uint8_t *out)
{
    struct walk *w = data;
    const uint8_t *page = out;

    if (!expect(w, number != 0 && number <= w->n_pages && !page_set_has(&w->visited, number)))
        return false;
    page_set_add(&w->visited, number);
    if (w->numbers != NULL)
        hf_buf_put_u32(w->numbers, number);
    w->err = w->is_base ? overlay_read_base(w->o, number, out, &page) : overlay_read(w->o, number, out, &page);
    if (w->err == 0 && page != out)
        memcpy(out, page, HF_PAGE_BYTES);
    return w->err == 0;
}

static bool keep(void *data, const void *bytes, size_t n)
{
    struct walk *w = data;

    if (w->rows != NULL && w->rows->len + n > OBJECTS_BYTES_MAX)
        w->err = HF_E_LIMIT;
    else if (w->rows != NULL)
        hf_buf_put(w->rows, bytes, n);
    return w->err == 0;
}

static void walk_schema(struct walk *w)
{
    struct schema_walk walk = {.read = visit, .keep = keep, .data = w};

    w->n_pages = w->is_base ? overlay_taken_state(w->o).n_pages : overlay_size(w->o);
    (void)expect(w, w->n_pages == 0 || hf_schema_walk(&walk));
    w->n_rows = walk.n_rows;
    hf_buf_free(&w->visited);
}

int objects_list_pages(struct overlay *o, struct hf_buf *numbers)
{
    struct walk w = {.o = o, .is_base = true, .numbers = numbers};

    numbers->len = 0;
    walk_schema(&w);
    return w.err;
}

bool objects_are_malformed(struct overlay *o)
{
    struct walk w = {.o = o};

    walk_schema(&w);
    o->source_err = 0;
    return w.err == HF_E_INVALID;
}

/* ---- rows -------------------------------------------------------------------------------------------- */

static bool parse_row(struct hf_reader *rows, struct object *out)
{
    static const char *const kinds[] = {"table", "view", "index", "trigger"};
    struct schema_record record;
    uint64_t rowid = hf_read_u64(rows);

    if (!hf_schema_record_parse(hf_read_slice(rows), &record))
        return false;
    for (unsigned i = 0; i <= OBJECT_TRIGGER; i++) {
        if (hf_slice_eq(record.type, hf_slice_str(kinds[i]))) {
            *out = (struct object){(enum object_kind)i, record.name, record.table, record.sql, record.root, rowid};
            return true;
        }
    }
    return false;
}

static int compare(const void *left, const void *right)
{
    const struct object *a = left, *b = right;
    int order = (a->kind == OBJECT_TRIGGER) - (b->kind == OBJECT_TRIGGER);

    if (order == 0)
        order = sqlite3_strnicmp((const char *)a->name.ptr, (const char *)b->name.ptr,
                                 (int)hf_min_u64(a->name.len, b->name.len));
    return order != 0 ? order : (a->name.len > b->name.len) - (a->name.len < b->name.len);
}

int objects_read(struct overlay *o, bool is_base, struct objects *out, struct hf_buf *numbers)
{
    struct walk w = {.o = o, .is_base = is_base, .numbers = numbers, .rows = &out->rows};

    *out = (struct objects){0};
    walk_schema(&w);
    out->n = w.n_rows;
    out->n_pages = w.n_pages;
    if (w.err != 0)
        objects_free(out);
    return w.err;
}

/* The guard identifies a table by its name and by its root, so both must be unique. */
bool objects_parse(struct objects *all)
{
    struct hf_reader rows = hf_reader(hf_buf_slice(&all->rows));
    struct hf_buf roots = {0};
    bool is_ok = true;

    all->at = hf_calloc(all->n + 1, sizeof *all->at);
    for (size_t i = 0; i < all->n && is_ok; i++) {
        uint32_t root = parse_row(&rows, &all->at[i]) ? all->at[i].root : 1;

        is_ok = root != 1 && root <= all->n_pages && !page_set_has(&roots, root);
        if (is_ok && root != 0)
            page_set_add(&roots, root);
    }
    hf_buf_free(&roots);
    if (is_ok)
        qsort(all->at, all->n, sizeof *all->at, compare);
    for (size_t i = 1; i < all->n && is_ok; i++)
        is_ok = compare(&all->at[i - 1], &all->at[i]) != 0;
    if (!is_ok)
        objects_free(all);
    return is_ok;
}

static bool has_prefix(struct hf_slice name, struct hf_slice prefix)
{
    return name.len >= prefix.len &&
           sqlite3_strnicmp((const char *)name.ptr, (const char *)prefix.ptr, (int)prefix.len) == 0;
}

/* A virtual table makes shadow tables of those whose names begin with its own. */
static bool affects(const struct object *former, const struct object *added)
{
    bool is_virtual = former->kind == OBJECT_TABLE && former->root == 0;

    return (former->root != 0 && former->root == added->root) ||
           (former->name.len == added->name.len && has_prefix(added->name, former->name)) ||
           ((former->name.len == added->table.len || is_virtual) && has_prefix(added->table, former->name));
}

bool objects_narrow(const struct objects *before, const struct objects *after, struct objects *kept_before,
                    struct objects *kept_after)
{
    struct hf_slice former_rows = hf_buf_slice(&before->rows), added_rows;
    struct object added[ADDED_MAX], former;
    size_t n_added = after->n - before->n;
    struct hf_reader in;

    if (after->n <= before->n || n_added > ADDED_MAX || after->rows.len < former_rows.len ||
        !hf_slice_eq(former_rows, hf_slice(after->rows.data, former_rows.len)))
        return false;
    added_rows = hf_slice(after->rows.data + former_rows.len, after->rows.len - former_rows.len);
    in = hf_reader(added_rows);
    for (size_t i = 0; i < n_added; i++)
        if (!parse_row(&in, &added[i]))
            return false;
    for (in = hf_reader(former_rows); hf_reader_left(&in) != 0;) {
        const uint8_t *row = in.p;
        bool is_kept;

        if (!parse_row(&in, &former))
            return false;
        is_kept = former.sql.len != 0 && has_prefix(former.name, hf_slice_str("sqlite_")); /* the statistics */
        for (size_t i = 0; i < n_added && !is_kept; i++)
            is_kept = affects(&former, &added[i]);
        if (is_kept)
            hf_buf_put(&kept_before->rows, row, (size_t)(in.p - row));
        kept_before->n += is_kept;
    }
    hf_buf_put(&kept_after->rows, kept_before->rows.data, kept_before->rows.len);
    hf_buf_put(&kept_after->rows, added_rows.ptr, added_rows.len);
    kept_after->n = kept_before->n + n_added;
    kept_after->n_pages = kept_before->n_pages = after->n_pages;
    return objects_parse(kept_before) && objects_parse(kept_after);
}

void objects_free(struct objects *all)
{
    hf_buf_free(&all->rows);
    hf_free(all->at);
    *all = (struct objects){0};
}

const struct object *objects_find(const struct objects *all, struct hf_slice name, bool is_trigger)
{
    const struct object key = {.kind = is_trigger ? OBJECT_TRIGGER : OBJECT_TABLE, .name = name};

    return all->n != 0 ? bsearch(&key, all->at, all->n, sizeof key, compare) : NULL;
}
