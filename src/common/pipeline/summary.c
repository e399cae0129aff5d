/* summary.c: see summary.h. */
#include "pipeline/summary.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"
#include "pipeline/ddl.h"
#include "pipeline/pipeline.h"

#include <stdio.h>
#include <stdlib.h>

#define SHAPE_SLOTS ((size_t)2 * HF_SUMMARY_ITEMS_MAX)
/* With the other parts and the last value, these stay within HF_SUMMARY_CALL_BYTES_MAX. */
#define CALL_VALUES_BYTES  3072u
#define CALL_MESSAGE_BYTES 768u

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

    if (s->n_items < HF_SUMMARY_ITEMS_MAX || hf_ddl_parse(text, &ddl) || hf_has_prefix_str(text, HF_SUMMARY_CALL))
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

/* Appends the text until `out` has this length, and then "...". In a literal, quotes are doubled. */
static void put_cut(struct hf_buf *out, struct hf_slice text, size_t len_max, bool is_literal)
{
    for (size_t i = 0; i < text.len; i++) {
        if (out->len >= len_max + ((text.ptr[i] & 0xc0) == 0x80 ? 3 : 0)) { /* a character stays whole */
            hf_buf_put(out, "...", 3);
            return;
        }
        hf_buf_put_u8(out, text.ptr[i]);
        if (is_literal && text.ptr[i] == '\'')
            hf_buf_put_u8(out, '\'');
    }
}

static void put_integer(struct hf_buf *out, int64_t value)
{
    out->len += hf_format_int64((char *)hf_buf_reserve(out, 24), value);
}

static void put_literal(struct hf_buf *out, const struct hf_sql_value *value)
{
    char text[32];

    switch (value->type) {
    case HF_SQL_NULL:
        hf_buf_put(out, "NULL", 4);
        break;
    case HF_SQL_INTEGER:
        put_integer(out, value->integer);
        break;
    case HF_SQL_FLOAT:
        snprintf(text, sizeof text, "%.15g", value->real);
        hf_buf_printf(out, "%.*g", strtod(text, NULL) == value->real ? 15 : 17, value->real);
        break;
    case HF_SQL_TEXT:
        hf_buf_put_u8(out, '\'');
        put_cut(out, value->bytes, CALL_VALUES_BYTES, true);
        hf_buf_put_u8(out, '\'');
        break;
    case HF_SQL_BLOB:
        hf_buf_put(out, "x'", 2);
        for (size_t i = 0; i < value->bytes.len && out->len < CALL_VALUES_BYTES; i++)
            hf_buf_printf(out, "%02x", value->bytes.ptr[i]);
        hf_buf_printf(out, "%s'", out->len < CALL_VALUES_BYTES ? "" : "...");
        break;
    }
}

void hf_summary_describe_call(struct hf_buf *out, struct hf_slice name, struct hf_slice args, int64_t version,
                              const char *code, struct hf_slice message)
{
    struct hf_reader in = hf_reader(args);
    struct hf_sql_value value;
    struct hf_slice none;

    out->len = 0;
    hf_buf_put(out, HF_SUMMARY_CALL, strlen(HF_SUMMARY_CALL));
    hf_buf_put(out, name.ptr, name.len);
    hf_buf_put_u8(out, '(');
    while (out->len < CALL_VALUES_BYTES && hf_sql_arg_next(&in, &none, &value)) {
        put_literal(out, &value);
        hf_buf_put(out, ",", hf_reader_left(&in) != 0);
    }
    hf_buf_put(out, "...", hf_reader_left(&in) != 0 ? 3 : 0);
    hf_buf_put(out, ") v", version != 0 ? 3 : 1);
    if (version != 0)
        put_integer(out, version);
    if (code == NULL) {
        hf_buf_put(out, HF_SUMMARY_CALL_OK, strlen(HF_SUMMARY_CALL_OK));
        return;
    }
    hf_buf_printf(out, " -> %s ", code);
    put_cut(out, message, out->len + CALL_MESSAGE_BYTES, false);
}

void hf_summary_add_call(struct hf_summary *s, struct hf_slice text)
{
    add_item(s, (struct hf_summary_item){1, text});
}

/* The outcome begins with the first arrow outside the literals. */
static bool is_accepted_call(struct hf_slice text)
{
    struct hf_slice token;

    if (!hf_has_prefix_str(text, HF_SUMMARY_CALL))
        return false;
    do
        token = hf_sql_token(&text);
    while (token.len != 0 && token.ptr[0] != '>');
    return hf_slice_eq(text, hf_slice_str(" OK"));
}

/* Changes the outcome of the accepted calls from this offset on. */
static void undo_calls(struct hf_summary *s, size_t offset)
{
    struct hf_summary_item item;
    struct hf_buf tail = {0};

    if (offset >= s->bytes.len)
        return;
    hf_buf_put(&tail, s->bytes.data + offset, s->bytes.len - offset);
    s->bytes.len = offset;
    for (struct hf_reader in = hf_reader(hf_buf_slice(&tail)); hf_summary_next(&in, &item);) {
        if (is_accepted_call(item.text)) {
            s->text.len = 0;
            hf_buf_put(&s->text, item.text.ptr, item.text.len - strlen(HF_SUMMARY_CALL_OK));
            hf_buf_put(&s->text, HF_SUMMARY_CALL_UNDONE, strlen(HF_SUMMARY_CALL_UNDONE));
            item.text = hf_buf_slice(&s->text);
        }
        s->last = s->bytes.len;
        hf_buf_put_u64(&s->bytes, item.count);
        hf_buf_put_slice(&s->bytes, item.text);
    }
    hf_buf_free(&tail);
}

void hf_summary_move_undone_calls(struct hf_summary *s, struct hf_summary *from)
{
    struct hf_reader items = hf_reader(hf_slice(NULL, 0));
    struct hf_summary_item item;

    undo_calls(from, 1);
    (void)hf_summary_open(hf_buf_slice(&from->bytes), &items);
    while (hf_summary_next(&items, &item))
        if (hf_has_prefix_str(item.text, HF_SUMMARY_CALL))
            add_item(s, item);
    hf_summary_clear(from);
}

/* The name is the last token. */
static uint64_t hash_savepoint(struct hf_slice sql, struct hf_buf *scratch)
{
    struct hf_slice name = hf_sql_verb(&sql);

    for (struct hf_slice token; (token = hf_sql_token(&sql)).len != 0 && token.ptr[0] != ';';)
        name = token;
    scratch->len = 0;
    hf_ddl_unquote(name, scratch);
    for (size_t i = 0; i < scratch->len; i++)
        scratch->data[i] |= scratch->data[i] >= 'A' && scratch->data[i] <= 'Z' ? 0x20 : 0;
    return hf_hash64(scratch->data, scratch->len, 0);
}

void hf_summary_add_savepoint(struct hf_summary *s, struct hf_slice sql)
{
    struct hf_buf *stack = &s->savepoints;
    struct hf_slice rest = sql, verb = hf_sql_verb(&rest);
    uint64_t name = hash_savepoint(sql, &s->text);

    for (bool is_found = hf_slice_is(verb, "savepoint"); !is_found && stack->len != 0;) {
        stack->len -= 2 * sizeof(uint64_t);
        is_found = hf_load_u64(stack->data + stack->len) == name;
        if (is_found && hf_slice_is(verb, "rollback"))
            undo_calls(s, hf_load_u64(stack->data + stack->len + sizeof(uint64_t)));
    }
    hf_summary_add(s, sql);
    if (hf_slice_is(verb, "release"))
        return;
    hf_buf_put_u64(stack, name);
    hf_buf_put_u64(stack, s->bytes.len);
}

void hf_summary_clear(struct hf_summary *s)
{
    if (s->bytes.cap > HF_BUF_LARGE_BYTES)
        hf_buf_free(&s->bytes);
    hf_buf_free(&s->savepoints);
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
