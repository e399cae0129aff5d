/* summary.c: see summary.h. */
#include "pipeline/summary.h"

#include "base/mem.h"
#include "pipeline/ddl.h"

#define SHAPE_SLOTS ((size_t)2 * HF_SUMMARY_ITEMS_MAX)

void hf_summary_condense(struct hf_slice sql, struct hf_buf *out)
{
    struct hf_ddl ddl;
    size_t room = hf_ddl_parse(sql, &ddl) ? HF_SUMMARY_DDL_BYTES_MAX : HF_SUMMARY_TEXT_BYTES_MAX, start = out->len;
    const uint8_t *end = NULL; /* of the previous token */

    for (struct hf_slice token; (token = hf_sql_token(&sql)).len != 0;) {
        struct hf_slice rest = sql;
        size_t n_spaces = out->len != start && token.ptr != end;

        if (token.ptr[0] == ';' && (out->len == start || hf_sql_token(&rest).len == 0))
            continue;
        hf_buf_put(out, " ", n_spaces);
        if (n_spaces + token.len > room) {
            room -= room != 0 ? n_spaces : 0;
            while (room != 0 && (token.ptr[room] & 0xc0) == 0x80)
                room--;
            hf_buf_put(out, token.ptr, room);
            hf_buf_put(out, "...", 3);
            return;
        }
        hf_buf_put(out, token.ptr, token.len);
        room -= n_spaces + token.len;
        end = token.ptr + token.len;
    }
}

/* FNV-1a; never 0. */
static uint64_t shape_of(struct hf_slice text)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);

    for (struct hf_slice token; (token = hf_sql_token(&text)).len != 0;) {
        if (token.ptr[0] == '\'' || (token.ptr[0] >= '0' && token.ptr[0] <= '9'))
            break;
        for (size_t i = 0; i < token.len; i++)
            hash = (hash ^ token.ptr[i]) * UINT64_C(0x100000001b3);
    }
    return hash != 0 ? hash : 1;
}

static bool admits(struct hf_summary *s, struct hf_slice text)
{
    struct hf_ddl ddl;
    uint64_t shape;
    size_t slot;

    if (s->n_items < HF_SUMMARY_ITEMS_MAX || hf_ddl_parse(text, &ddl))
        return true;
    if (s->n_shapes == HF_SUMMARY_ITEMS_MAX)
        return false;
    if (s->shapes == NULL)
        s->shapes = hf_calloc(SHAPE_SLOTS, sizeof *s->shapes);
    shape = shape_of(text);
    for (slot = shape % SHAPE_SLOTS; s->shapes[slot] != 0; slot = (slot + 1) % SHAPE_SLOTS)
        if (s->shapes[slot] == shape)
            return false;
    s->shapes[slot] = shape;
    s->n_shapes++;
    return true;
}

/* Counts the item in the last one, if that has the same text. */
static bool merge(struct hf_summary *s, struct hf_summary_item item)
{
    struct hf_summary_item last;
    struct hf_reader in;

    if (s->n_items == 0)
        return false;
    in = hf_reader(hf_slice(s->bytes.data + s->last, s->bytes.len - s->last));
    if (!hf_summary_next(&in, &last) || !hf_slice_eq(last.text, item.text))
        return false;
    hf_store_u64(s->bytes.data + s->last, last.count + item.count);
    return true;
}

static void add_item(struct hf_summary *s, struct hf_summary_item item)
{
    if (merge(s, item))
        return;
    if (item.text.len != 0 && !admits(s, item.text))
        item.text.len = 0;
    if (item.text.len == 0 && merge(s, item))
        return;
    if (s->n_items++ == 0)
        hf_buf_put_u8(&s->bytes, 0);
    s->last = s->bytes.len;
    hf_buf_put_u64(&s->bytes, item.count);
    hf_buf_put_slice(&s->bytes, item.text);
}

void hf_summary_add(struct hf_summary *s, struct hf_slice sql)
{
    s->text.len = 0;
    hf_summary_condense(sql, &s->text);
    add_item(s, (struct hf_summary_item){1, hf_buf_slice(&s->text)});
}

void hf_summary_move(struct hf_summary *s, struct hf_summary *from)
{
    struct hf_summary_item item;
    struct hf_reader items;

    if (s->n_items == 0) {
        struct hf_summary empty = *s;

        *s = *from;
        *from = empty;
    } else if (hf_summary_open(hf_buf_slice(&from->bytes), &items)) {
        while (hf_summary_next(&items, &item))
            add_item(s, item);
    }
    hf_summary_clear(from);
}

void hf_summary_clear(struct hf_summary *s)
{
    if (s->bytes.cap > HF_BUF_LARGE_BYTES)
        hf_buf_free(&s->bytes);
    hf_free(s->shapes);
    s->shapes = NULL;
    s->bytes.len = s->n_items = s->n_shapes = 0;
}

void hf_summary_free(struct hf_summary *s)
{
    hf_summary_clear(s);
    hf_buf_free(&s->bytes);
    hf_buf_free(&s->text);
}

bool hf_summary_open(struct hf_slice bytes, struct hf_reader *items)
{
    struct hf_reader in = hf_reader(bytes);
    struct hf_summary_item item;

    if (bytes.len < 2 || hf_read_u8(&in) != 0)
        return false;
    *items = in;
    while (hf_summary_next(&in, &item))
        continue;
    return !in.failed;
}

bool hf_summary_next(struct hf_reader *items, struct hf_summary_item *item)
{
    if (hf_reader_left(items) == 0)
        return false;
    item->count = hf_read_u64(items);
    item->text = hf_read_slice(items);
    return !items->failed;
}
