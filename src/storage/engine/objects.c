/* objects.c: reads sqlite_schema. See objects.h. */
#include "engine/objects.h"

#include "base/mem.h"
#include "base/util.h"
#include "store/page_set.h"

#include <sqlite3.h>
#include <stdlib.h>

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

/* The guard identifies a table by its name and by its root, so both must be unique. */
static void parse_rows(struct walk *w, struct objects *out)
{
    struct hf_reader rows = hf_reader(hf_buf_slice(&out->rows));
    struct hf_buf roots = {0};

    out->at = hf_calloc(w->n_rows + 1, sizeof *out->at);
    while (out->n < w->n_rows && expect(w, parse_row(&rows, &out->at[out->n]))) {
        uint32_t root = out->at[out->n++].root;

        if (root != 0 && expect(w, root != 1 && root <= w->n_pages && !page_set_has(&roots, root)))
            page_set_add(&roots, root);
    }
    hf_buf_free(&roots);
    qsort(out->at, out->n, sizeof *out->at, compare);
    for (size_t i = 1; i < out->n; i++)
        (void)expect(w, compare(&out->at[i - 1], &out->at[i]) != 0);
}

int objects_read(struct overlay *o, bool is_base, struct objects *out)
{
    struct walk w = {.o = o, .is_base = is_base, .rows = &out->rows};

    *out = (struct objects){0};
    walk_schema(&w);
    if (w.err == 0)
        parse_rows(&w, out);
    if (w.err != 0)
        objects_free(out);
    return w.err;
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
