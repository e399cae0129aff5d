/* long.c: implements long.h. The row of a long string has the type HF_TYPE_LONG and holds the root of a tree of
 * numbered items (disk/tree_node.h). Chunk i holds the bytes from i * CHUNK_BYTES on, without trailing zeros; a chunk
 * of only zeros is omitted. The last item has no name and holds the length of the string. Equal strings thus have equal
 * items, however they were written. */
#include "store/long.h"
#include "entry/entry.h"
#include "store/internal.h"

#include <string.h>

/* The chunks of a longer read are not cached, because they would only evict other rows. */
#define KEPT_BYTES_MAX (8u * CHUNK_BYTES)

static uint64_t position_of_chunk(uint64_t number)
{
    return number + 1;
}

/* ---- reading ------------------------------------------------------------------------------------- */

/* Returns 0 if the store is poisoned. */
uint64_t long_length(struct hf_store *s, struct row *root)
{
    uint64_t len = 0;
    struct path p;

    if (tree_find_number(s, root, POSITION_LAST, &p) && p.item.outside == 0 && p.item.value_len == 8)
        len = hf_load_u64(p.item.value);
    if (len == 0 || len > HF_ITEM_BYTES_MAX) {
        store_damaged(s, "a long string has no length");
        return 0;
    }
    return len;
}

static void visit_chunks(struct hf_store *s, struct row *root, uint64_t from, uint64_t end, hf_piece_cb cb, void *data)
{
    uint64_t position = position_of_chunk(from / CHUNK_BYTES), done = from;
    bool is_kept = end - from <= KEPT_BYTES_MAX;
    struct path p;

    while (done < end && s->err == 0 && tree_find_from(s, root, position, &p)) {
        do {
            uint64_t begin = (p.item.position - 1) * CHUNK_BYTES, first = begin > from ? begin : from;
            struct hf_item item;

            if (begin >= end || !(is_kept ? tree_item(s, &p.item, &item) : tree_item_once(s, &p.item, &item)))
                return;
            done = hf_min_u64(begin + item.value.len, end);
            if (first < done)
                cb(data, first, hf_slice(item.value.ptr + (first - begin), done - first));
            position = p.item.position + 1;
        } while (tree_next(&p));
    }
}

struct copy {
    uint8_t *to;
    uint64_t at; /* the offset in the string that belongs there */
};

static void copy_piece(void *data, uint64_t at, struct hf_slice piece)
{
    struct copy *c = data;

    memset(c->to, 0, at - c->at);
    memcpy(c->to + (at - c->at), piece.ptr, piece.len);
    c->to += at - c->at + piece.len;
    c->at = at + piece.len;
}

/* Copies the bytes between `from` and `end`, and fills the gaps with zeros. */
static void read_chunks(struct hf_store *s, struct row *root, uint64_t from, uint64_t end, uint8_t *out)
{
    struct copy c = {out, from};

    visit_chunks(s, root, from, end, copy_piece, &c);
    memset(out + (c.at - from), 0, end - c.at);
}

/* Returns a row that is borrowed like s->loaded, or NULL if the store is poisoned. */
static struct row *read_part(struct hf_store *s, struct row *root, uint64_t from, uint64_t n)
{
    struct row *r;

    if (!hf_store_fits(s, n))
        return NULL;
    r = row_new(0, hf_slice(NULL, 0), (uint32_t)n);
    hf_store_u64(r->canon, row_version(root));
    hf_store_u64(r->canon + 8, (uint64_t)row_expires(root));
    r->canon[20] = HF_TYPE_STRING;
    r->value_len = (uint32_t)n;
    r->present = true;
    read_chunks(s, root, from, from + n, r->canon + CANON_HEADER);
    if (s->err != 0) {
        row_free(r);
        return NULL;
    }
    row_free(s->loaded);
    s->loaded = r;
    return r;
}

struct row *long_whole(struct hf_store *s, struct row *root)
{
    uint64_t len = long_length(s, root);
    struct row *r = len != 0 ? read_part(s, root, 0, len) : NULL;

    store_make_room(s, NULL); /* for the tree nodes on the paths to the chunks */
    return r;
}

bool hf_store_find_string(struct hf_store *s, struct hf_slice key, struct hf_row *row, struct hf_string *out)
{
    struct row *r;

    store_worked_on(s, key, WORK_FIND, 0);
    memset(out, 0, sizeof *out);
    if (!store_may_read(s))
        return false;
    store_make_room(s, NULL); /* may evict the rows that the previous call loaded */
    r = store_fetch(s, key);
    if (!r)
        return false;
    row->type = type_shown(row_type(r));
    row->version = row_version(r);
    row->value = hf_slice(NULL, 0);
    if (!store_judge(s, row_expires(r), row))
        return false;
    out->row = r;
    if (row_type(r) == HF_TYPE_LONG)
        out->len = long_length(s, r);
    else if (row_type(r) == HF_TYPE_STRING)
        out->len = r->value_len;
    return s->err == 0;
}

struct hf_slice hf_store_read_string(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t n)
{
    struct row *r = (struct row *)string->row;

    store_worked(s, string->is_paid ? 0 : n / WORK_BYTES);
    if (s->err != 0 || n == 0)
        return hf_slice(NULL, 0);
    HF_ASSERT(from <= string->len && n <= string->len - from);
    if (row_type(r) != HF_TYPE_LONG)
        return hf_slice(row_value(r).ptr + from, n);
    r = read_part(s, r, from, n);
    return r ? row_value(r) : hf_slice(NULL, 0);
}

void hf_store_read_string_to(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t n, uint8_t *to)
{
    struct row *r = (struct row *)string->row;

    store_worked(s, string->is_paid ? 0 : n / WORK_BYTES);
    if (s->err != 0 || n == 0)
        return;
    HF_ASSERT(from <= string->len && n <= string->len - from);
    if (row_type(r) != HF_TYPE_LONG && to != NULL)
        memcpy(to, row_value(r).ptr + from, n);
    else if (row_type(r) == HF_TYPE_LONG && hf_store_fits(s, n) && to != NULL)
        read_chunks(s, r, from, from + n, to);
}

bool hf_store_visit_string(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t n,
                           hf_piece_cb cb, void *data)
{
    struct row *r = (struct row *)string->row;

    store_worked(s, string->is_paid ? 0 : n / WORK_BYTES);
    if (s->err != 0 || n == 0)
        return s->err == 0;
    HF_ASSERT(from <= string->len && n <= string->len - from);
    if (row_type(r) != HF_TYPE_LONG)
        cb(data, from, hf_slice(row_value(r).ptr + from, n));
    else if (hf_store_fits(s, n)) /* as for a copy, which earlier releases make */
        visit_chunks(s, r, from, from + n, cb, data);
    else
        return false;
    return s->err == 0;
}

static size_t place_of_memo(const struct row *r)
{
    return (r->hash >> 32) % MEMOS_MAX;
}

void hf_store_remember(struct hf_store *s, const struct hf_string *string, int64_t number)
{
    const struct row *r = string->row;

    if (!s->in_entry)
        s->memos[place_of_memo(r)] = (struct memo){hf_store_entered(s), r->hash, row_version(r), number};
}

bool hf_store_recall(const struct hf_store *s, const struct hf_string *string, int64_t *number)
{
    const struct row *r = string->row;
    const struct memo *m = &s->memos[place_of_memo(r)];

    if (s->in_entry || m->realm != hf_store_entered(s) || m->hash != r->hash || m->version != row_version(r))
        return false;
    *number = m->number;
    return true;
}

/* ---- writing ------------------------------------------------------------------------------------- */

/* The key that is being written. Its row may be evicted after each item, so it is looked up again. */
struct target {
    uint64_t hash;
    struct hf_slice name, key; /* the caller's key, and the stored one */
    uint64_t version;
    struct hf_buf chunk;
};

static struct target target_of(struct hf_store *s, struct hf_slice name, uint64_t version)
{
    struct hf_slice key = store_other_key(s, name);

    return (struct target){.hash = hf_store_hash_key(s, key), .name = name, .key = key, .version = version};
}

bool long_is_due(struct hf_store *s, enum hf_type type, uint64_t len)
{
    return type == HF_TYPE_STRING && len >= HF_LONG_BYTES_MIN && hf_store_level(s) >= HF_LEVEL_CHUNKS;
}

/* The root must be subtracted from the state; this adds it again. An empty value removes the item. */
static void put_item(struct hf_store *s, const struct target *t, struct path *p, struct hf_slice name,
                     struct hf_slice value)
{
    struct hf_item item = {.name = name, .value = value};

    if (value.len != 0)
        tree_put(s, p, &item);
    else if (p->is_found)
        tree_remove(s, p);
    items_finish(s, p->at[0].row, t->version);
    store_make_room(s, NULL);
}

static void put_length(struct hf_store *s, const struct target *t, struct row *root, uint64_t len)
{
    uint8_t bytes[8];
    struct path p;

    if (!root)
        return;
    hf_store_u64(bytes, len);
    tree_find_number(s, root, POSITION_LAST, &p);
    if (s->err == 0)
        put_item(s, t, &p, hf_slice(NULL, 0), hf_slice(bytes, sizeof bytes));
}

static struct row *fetch_root(struct hf_store *s, const struct target *t)
{
    struct cell *cell = store_fetch_for_write(s, t->hash, t->key);

    if (!cell)
        return NULL;
    HF_ASSERT(row_type(cell->row) == HF_TYPE_LONG);
    store_subtract(s, cell->row);
    return cell->row;
}

static struct hf_slice without_zeros(struct hf_slice v)
{
    while (v.len != 0 && v.ptr[v.len - 1] == 0)
        v.len--;
    return v;
}

/* Overwrites the chunk with these bytes from offset `at` on. */
static void patch_chunk(struct hf_store *s, struct target *t, uint32_t number, uint32_t at, struct hf_slice bytes)
{
    struct row *root = store_may_change(s, 0) ? fetch_root(s, t) : NULL;
    struct hf_item old = {0};
    uint8_t name[4];
    struct path p;

    store_charge(s, WORK_CHANGE_ITEM + (2 * t->name.len + CHUNK_BYTES) / WORK_BYTES);
    if (!root)
        return;
    hf_store_u32(name, __builtin_bswap32(number));
    tree_find_number(s, root, position_of_chunk(number), &p);
    if (s->err != 0)
        return;
    if (at != 0 || (p.is_found && p.item.value_len > bytes.len)) {
        if (p.is_found && !tree_item(s, &p.item, &old))
            return;
        t->chunk.len = 0;
        hf_buf_put(&t->chunk, old.value.ptr, old.value.len);
        if (at + bytes.len > t->chunk.len) {
            size_t more = at + bytes.len - t->chunk.len;

            memset(hf_buf_reserve(&t->chunk, more), 0, more);
            t->chunk.len += more;
        }
        memcpy(t->chunk.data + at, bytes.ptr, bytes.len);
        bytes = hf_buf_slice(&t->chunk);
    }
    put_item(s, t, &p, hf_slice(name, sizeof name), without_zeros(bytes));
}

static void write_chunks(struct hf_store *s, struct target *t, uint64_t at, struct hf_slice bytes)
{
    while (bytes.len != 0 && s->err == 0) {
        uint32_t in_chunk = at % CHUNK_BYTES;
        size_t n = bytes.len < CHUNK_BYTES - in_chunk ? bytes.len : CHUNK_BYTES - in_chunk;

        patch_chunk(s, t, (uint32_t)(at / CHUNK_BYTES), in_chunk, hf_slice(bytes.ptr, n));
        bytes = hf_slice(bytes.ptr + n, bytes.len - n);
        at += n;
    }
}

/* Replaces the key's value (`old`, which may be NULL) with a string of zeros. */
static void make_string(struct hf_store *s, const struct target *t, struct cell *old, int64_t expires, uint64_t len)
{
    put_length(s, t, items_make_root(s, t->hash, t->key, old, HF_TYPE_LONG, t->version, expires), len);
}

static int64_t expires_of(const struct hf_row *row)
{
    return row->lease ? -(int64_t)row->lease : row->expires_at_ms;
}

void long_put(struct hf_store *s, struct hf_slice name, const struct hf_row *row)
{
    struct target t = target_of(s, name, row->version);
    struct cell *old = store_fetch_for_write(s, t.hash, t.key);

    if (s->err == 0)
        make_string(s, &t, old, expires_of(row), row->value.len);
    write_chunks(s, &t, 0, row->value);
    hf_buf_free(&t.chunk);
}

static void extend_long(struct hf_store *s, struct target *t, struct row *root, uint64_t at, struct hf_slice bytes)
{
    uint64_t len = long_length(s, root), end = at + bytes.len;

    if (end > len || bytes.len == 0) /* the version changes in any case */
        put_length(s, t, fetch_root(s, t), end > len ? end : len);
    write_chunks(s, t, at, bytes);
}

/* `old` has the attributes to keep from a row that may be absent or expired. `value` is a copy, and is modified. */
static void extend_row(struct hf_store *s, struct target *t, struct cell *cell, struct hf_row *old,
                       struct hf_buf *value, uint64_t at, struct hf_slice bytes)
{
    uint64_t len = at + bytes.len > value->len ? at + bytes.len : value->len;

    if (long_is_due(s, HF_TYPE_STRING, len)) {
        make_string(s, t, cell, expires_of(old), len);
        write_chunks(s, t, 0, hf_buf_slice(value));
        write_chunks(s, t, at, bytes);
        return;
    }
    old->value = bytes;
    if (bytes.len != len) {
        if (len > value->len) {
            memset(hf_buf_reserve(value, len - value->len), 0, len - value->len);
            value->len = len;
        }
        if (bytes.len != 0)
            memcpy(value->data + at, bytes.ptr, bytes.len);
        old->value = hf_buf_slice(value);
    }
    hf_store_put(s, t->name, old);
}

void hf_store_write_string(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t at,
                           struct hf_slice bytes)
{
    struct target t = target_of(s, key, version);
    struct hf_row old = {.type = HF_TYPE_STRING, .version = version};
    struct hf_buf value = {0};
    struct cell *cell;

    if (s->err != 0)
        return;
    HF_ASSERT(s->in_entry);
    HF_ASSERT(at <= HF_ITEM_BYTES_MAX && bytes.len <= HF_ITEM_BYTES_MAX - at);
    cell = store_fetch_for_write(s, t.hash, t.key);
    if (s->err != 0)
        return;
    if (!cell || !store_judge(s, row_expires(cell->row), &old)) {
        old.expires_at_ms = 0;
        old.lease = 0;
    } else if (row_type(cell->row) == HF_TYPE_LONG) {
        extend_long(s, &t, cell->row, at, bytes);
        hf_buf_free(&t.chunk);
        return;
    } else {
        const struct row *whole = store_whole(s, cell->row);

        if (!whole)
            return;
        HF_ASSERT(row_type(whole) == HF_TYPE_STRING);
        hf_buf_reserve(&value, whole->value_len + bytes.len);
        hf_buf_put(&value, row_value(whole).ptr, whole->value_len);
    }
    extend_row(s, &t, cell, &old, &value, at, bytes);
    hf_buf_free(&value);
    hf_buf_free(&t.chunk);
}

/* Copies each existing chunk to the other tree. Zeros that are omitted stay omitted. */
static void copy_chunks(struct hf_store *s, struct hf_slice from, struct target *to)
{
    uint64_t position = 1;
    struct hf_buf bytes = {0};
    struct path p;

    while (s->err == 0) {
        struct row *root = store_fetch(s, from);
        struct hf_item item;

        if (!root || !tree_find_from(s, root, position, &p) || p.item.position == POSITION_LAST ||
            !tree_item_once(s, &p.item, &item))
            break;
        position = p.item.position + 1;
        bytes.len = 0;
        hf_buf_put(&bytes, item.value.ptr, item.value.len);
        patch_chunk(s, to, (uint32_t)(position - 2), 0, hf_buf_slice(&bytes));
    }
    hf_buf_free(&bytes);
}

void hf_store_copy_string(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version)
{
    struct target t = target_of(s, to, version);
    struct hf_string string;
    struct hf_buf value = {0};
    struct hf_row row;

    if (!hf_store_find_string(s, from, &row, &string))
        return;
    HF_ASSERT(s->in_entry && row.type == HF_TYPE_STRING);
    if (row_type(string.row) == HF_TYPE_LONG) {
        struct cell *old = store_fetch_for_write(s, t.hash, t.key);

        if (s->err == 0)
            make_string(s, &t, old, expires_of(&row), string.len);
        copy_chunks(s, from, &t);
        hf_buf_free(&t.chunk);
        return;
    }
    hf_buf_put(&value, row_value(string.row).ptr, string.len);
    row.version = version;
    row.value = hf_buf_slice(&value);
    hf_store_put(s, to, &row);
    hf_buf_free(&value);
}
