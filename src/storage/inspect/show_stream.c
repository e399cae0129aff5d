/* show_stream.c: the tables of streams. An entry has one row per field. Consumers and pending entries refer to their
 * group by number; the groups come first in the tree, so their names are known by then. stream/stream.h describes the
 * format. */
#include "inspect/show_internal.h"

#include <inttypes.h>
#include <stdio.h>

#define ID_BYTES 16u

/* ---- one item ------------------------------------------------------------------------------------------- */

/* A varint: seven bits per byte, least significant first. The high bit is set if more bytes follow. */
static uint64_t read_length(struct hf_reader *in)
{
    uint64_t n = 0;
    uint8_t byte = 128;

    for (unsigned shift = 0; byte > 127 && shift < 63; shift += 7) {
        byte = hf_read_u8(in);
        n |= (uint64_t)(byte & 127) << shift;
    }
    return n;
}

static struct hf_slice read_name(struct hf_reader *in)
{
    return hf_read_bytes(in, __builtin_bswap32(hf_read_u32(in)));
}

static void read_group(struct show_part *p, struct hf_reader *in)
{
    uint64_t number;

    p->name = read_name(in);
    number = hf_read_u64(in);
    p->id = hf_read_bytes(in, ID_BYTES);
    p->count = hf_read_u64(in); /* UINT64_MAX = not known */
    (void)hf_read_u64(in);
    if (hf_reader_left(in) != 0) /* where its indexes end */
        (void)hf_read_bytes(in, (size_t)2 * ID_BYTES);
    hf_buf_put_u64(&p->groups, number);
    hf_buf_put_slice(&p->groups, p->name);
}

static void read_consumer(struct show_part *p, struct hf_reader *in)
{
    p->name = read_name(in);
    p->times[0] = (int64_t)hf_read_u64(in);
    p->times[1] = (int64_t)hf_read_u64(in);
    p->count = hf_read_u64(in);
}

static void read_pending(struct show_part *p, struct hf_reader *in)
{
    bool is_released;

    p->id = hf_read_bytes(in, ID_BYTES);
    is_released = hf_read_u8(in) != 0;
    p->times[0] = (int64_t)hf_read_u64(in);
    p->count = hf_read_u64(in);
    p->name = hf_read_bytes(in, hf_reader_left(in));
    if (is_released)
        p->name.ptr = NULL;
}

static void read_field(struct show_part *p)
{
    p->name = hf_read_bytes(&p->fields, read_length(&p->fields));
    p->value = hf_read_bytes(&p->fields, read_length(&p->fields));
    p->n_left--;
    p->n++;
}

static bool find_group(struct show_part *p, uint64_t number)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&p->groups));

    if (p->group.ptr && p->group_number == number)
        return true;
    while (hf_reader_left(&in) > 0) {
        p->group_number = hf_read_u64(&in);
        p->group = hf_read_slice(&in);
        if (p->group_number == number)
            return true;
    }
    return false;
}

/* ---- rows ------------------------------------------------------------------------------------------------ */

int show_stream_start(struct show_cursor *c, struct hf_slice value)
{
    c->part.groups.len = 0;
    c->part.group.ptr = NULL;
    c->part.n_left = 0;
    return show_items_start(&c->items, HF_TYPE_STREAM, value,
                            c->table->place == HF_STREAM_ENTRIES ? HF_STREAM_ENTRIES : HF_STREAM_GROUPS);
}

/* Returns SQLITE_ROW, SQLITE_DONE if the item belongs to another table, or SQLITE_CORRUPT. */
static int take_item(struct show_cursor *c, uint64_t place)
{
    uint64_t wanted = c->table->place;
    struct show_part *p = &c->part;
    struct hf_reader in;
    struct hf_slice name, value;
    int rc = show_items_open(&c->items, &name, &value);

    if (rc != SQLITE_OK)
        return rc;
    in = hf_reader(name);
    if (place == HF_STREAM_GROUPS) {
        read_group(p, &in);
    } else if (place >= HF_STREAM_ENTRIES) {
        p->id = hf_read_bytes(&in, ID_BYTES);
        p->n_left = read_length(&in) / 2;
        p->n = 0;
        p->fields = in;
        read_field(p);
        return p->fields.failed ? SQLITE_CORRUPT : SQLITE_ROW;
    } else if (place < HF_STREAM_CONSUMERS || place % 2 != wanted % 2) {
        return SQLITE_DONE;
    } else if (!find_group(p, (place - HF_STREAM_CONSUMERS) / 2)) {
        return SQLITE_CORRUPT;
    } else if (wanted == HF_STREAM_CONSUMERS) {
        read_consumer(p, &in);
    } else {
        read_pending(p, &in);
    }
    if (!hf_reader_done(&in))
        return SQLITE_CORRUPT;
    return place == HF_STREAM_GROUPS && wanted != HF_STREAM_GROUPS ? SQLITE_DONE : SQLITE_ROW;
}

int show_stream_next(struct show_cursor *c)
{
    uint64_t last = c->table->place == HF_STREAM_GROUPS    ? HF_STREAM_GROUPS
                    : c->table->place == HF_STREAM_ENTRIES ? UINT64_MAX
                                                           : HF_STREAM_INDEXES - 1;
    int rc;

    if (c->part.n_left != 0) {
        read_field(&c->part);
        return c->part.fields.failed ? SQLITE_CORRUPT : SQLITE_ROW;
    }
    while ((rc = show_items_next(&c->items)) == SQLITE_ROW) {
        uint64_t place = c->items.item.position;

        if (place > last)
            return SQLITE_DONE;
        rc = take_item(c, place);
        if (rc != SQLITE_DONE)
            return rc;
    }
    return rc;
}

/* ---- columns --------------------------------------------------------------------------------------------- */

void show_stream_id(struct show_cursor *c, sqlite3_context *cx)
{
    const uint8_t *p = c->part.id.ptr;
    char text[48];
    int n = snprintf(text, sizeof text, "%" PRIu64 "-%" PRIu64, __builtin_bswap64(hf_load_u64(p)),
                     __builtin_bswap64(hf_load_u64(p + 8)));

    sqlite3_result_text(cx, text, n, SQLITE_TRANSIENT);
}

void show_stream_group(struct show_cursor *c, sqlite3_context *cx)
{
    show_put_bytes(cx, c->part.group);
}

void show_stream_name(struct show_cursor *c, sqlite3_context *cx)
{
    if (c->part.name.ptr)
        show_put_bytes(cx, c->part.name);
}

void show_stream_value(struct show_cursor *c, sqlite3_context *cx)
{
    show_put_bytes(cx, c->part.value);
}

void show_stream_number(struct show_cursor *c, sqlite3_context *cx)
{
    sqlite3_result_int64(cx, (int64_t)c->part.n - 1);
}

void show_stream_count(struct show_cursor *c, sqlite3_context *cx)
{
    if (c->part.count != UINT64_MAX)
        sqlite3_result_int64(cx, (int64_t)c->part.count);
}

void show_stream_time(struct show_cursor *c, sqlite3_context *cx)
{
    show_put_time(c, cx, c->part.times[0]);
}

void show_stream_active(struct show_cursor *c, sqlite3_context *cx)
{
    if (c->part.times[1] >= 0)
        show_put_time(c, cx, c->part.times[1]);
}
