/* read.c: reads values of all kinds and encodings. See rdb.h. */
#include "rdb/internal.h"

#include "base/util.h"

#include <math.h>
#include <stdckdint.h>

#define SCORE_MINUS_INF 255u /* in place of the length of a score's text */
#define SCORE_INF       254u
#define NODE_PLAIN      1u /* a part of a list: one element, or a listpack */
#define NODE_PACKED     2u

struct reading {
    struct hf_reader in;
    const struct hf_rdb_limits *limits;
    hf_rdb_item_cb cb;
    void *data;
    struct hf_rdb_content *content;
    enum hf_rdb_result result;
    uint64_t bytes;        /* of all strings so far, unpacked */
    struct hf_buf room[2]; /* for two strings at a time */
};

/* Returns false, for the end of a function. */
static bool end_with(struct reading *r, enum hf_rdb_result result)
{
    if (r->result == HF_RDB_OK)
        r->result = result;
    return false;
}

static bool give(struct reading *r, const struct hf_rdb_item *item)
{
    struct hf_rdb_content *c = r->content;

    c->items++;
    c->bytes += item->name.len + item->value.len + (c->kind == HF_RDB_ZSET ? sizeof item->score : 0);
    if (c->items > r->limits->items_max || c->bytes > r->limits->bytes_max)
        return end_with(r, HF_RDB_TOO_LARGE);
    return !r->cb || r->cb(r->data, item) || end_with(r, HF_RDB_STOPPED);
}

/* ---- plain strings ----------------------------------------------------------------------------------------- */

/* room NULL: nobody looks at the text, only at its length. */
static bool take_from(struct reading *r, struct hf_reader *in, struct hf_buf *room, struct hf_slice *out)
{
    struct hf_rdb_text text = hf_rdb_take_text(in);

    if (in->failed)
        return end_with(r, HF_RDB_DAMAGED);
    r->bytes += text.len;
    if (r->bytes > r->limits->bytes_max)
        return end_with(r, HF_RDB_TOO_LARGE);
    r->content->unpacked_bytes += text.form == TEXT_PACKED ? text.len : 0;
    out->ptr = NULL;
    return (room ? hf_rdb_open_text(&text, room, out) : hf_rdb_check_text(&text, &out->len)) ||
           end_with(r, HF_RDB_DAMAGED);
}

static bool take(struct reading *r, unsigned room, struct hf_slice *out)
{
    return take_from(r, &r->in, r->cb ? &r->room[room] : NULL, out);
}

static bool take_score_text(struct reading *r, double *score)
{
    uint8_t len = hf_read_u8(&r->in);

    if (len >= SCORE_INF) {
        *score = len == SCORE_INF ? (double)INFINITY : -(double)INFINITY;
        return true;
    }
    return hf_rdb_parse_score(hf_read_bytes(&r->in, len), score) || end_with(r, HF_RDB_DAMAGED);
}

static bool take_score(struct reading *r, double *score)
{
    uint64_t bits = hf_read_u64(&r->in);

    memcpy(score, &bits, sizeof bits);
    return (!r->in.failed && !isnan(*score)) || end_with(r, HF_RDB_DAMAGED);
}

/* How long a field lives counts from the earliest expiry on, which has 1; 0 = it has none. */
static bool take_expiry(struct reading *r, int64_t earliest_ms, int64_t *expires_at_ms)
{
    uint64_t after = hf_rdb_take_length(&r->in);

    *expires_at_ms = 0;
    if (after == 0)
        return true;
    if (after > INT64_MAX || ckd_add(expires_at_ms, earliest_ms, (int64_t)after - 1) || *expires_at_ms <= 0)
        return end_with(r, HF_RDB_DAMAGED);
    return true;
}

/* Valkey stores the time itself, or -1 for none. */
static bool take_valkey_expiry(struct reading *r, int64_t *expires_at_ms)
{
    int64_t at = (int64_t)hf_read_u64(&r->in);

    *expires_at_ms = at == -1 ? 0 : at == 0 ? 1 : at;
    return (!r->in.failed && at >= -1) || end_with(r, HF_RDB_DAMAGED);
}

static bool take_item(struct reading *r, uint8_t type, int64_t earliest_ms, struct hf_rdb_item *item)
{
    switch (type) {
    case TYPE_SET:
        return take(r, 0, &item->name);
    case TYPE_ZSET_TEXT:
        return take(r, 0, &item->name) && take_score_text(r, &item->score);
    case TYPE_ZSET:
        return take(r, 0, &item->name) && take_score(r, &item->score);
    case TYPE_HASH_EXPIRY:
        return take_expiry(r, earliest_ms, &item->expires_at_ms) && take(r, 0, &item->name) && take(r, 1, &item->value);
    case TYPE_HASH_VALKEY:
        return take(r, 0, &item->name) && take(r, 1, &item->value) && take_valkey_expiry(r, &item->expires_at_ms);
    case TYPE_HASH:
        return take(r, 0, &item->name) && take(r, 1, &item->value);
    default:
        return take(r, 0, &item->value);
    }
}

static void read_items(struct reading *r, uint8_t type)
{
    int64_t earliest_ms = type == TYPE_HASH_EXPIRY ? (int64_t)hf_read_u64(&r->in) : 0;
    uint64_t n = type == TYPE_STRING ? 1 : hf_rdb_take_length(&r->in);

    for (; n > 0 && !r->in.failed; n--) {
        struct hf_rdb_item item = {0};

        if (!take_item(r, type, earliest_ms, &item) || !give(r, &item))
            return;
    }
}

/* ---- packed collections ------------------------------------------------------------------------------------ */

static bool next(struct reading *r, struct hf_rdb_pack *p, char number[HF_RDB_NUMBER_MAX], struct hf_slice *out)
{
    return hf_rdb_pack_next(p, number, out) == ENTRY_FOUND || end_with(r, HF_RDB_DAMAGED);
}

/* What stands behind the first entry of an item. */
static bool take_others(struct reading *r, struct hf_rdb_pack *p, bool has_expiry, char numbers[2][HF_RDB_NUMBER_MAX],
                        struct hf_rdb_item *item)
{
    struct hf_slice text;

    if (r->content->kind == HF_RDB_HASH) {
        if (!next(r, p, numbers[0], &item->value))
            return false;
        if (!has_expiry)
            return true;
        return next(r, p, numbers[1], &text) &&
               ((hf_parse_int64(text, &item->expires_at_ms) && item->expires_at_ms >= 0) ||
                end_with(r, HF_RDB_DAMAGED));
    }
    if (r->content->kind == HF_RDB_ZSET)
        return next(r, p, numbers[0], &text) && (hf_rdb_parse_score(text, &item->score) || end_with(r, HF_RDB_DAMAGED));
    return true;
}

static bool read_pack(struct reading *r, enum hf_rdb_form form, bool has_expiry)
{
    char numbers[3][HF_RDB_NUMBER_MAX];
    struct hf_slice bytes, first;
    struct hf_rdb_pack p;
    enum hf_rdb_entry found;

    if (!take_from(r, &r->in, &r->room[0], &bytes))
        return false;
    if (!hf_rdb_pack_open(&p, form, bytes, r->limits->is_legacy))
        return end_with(r, HF_RDB_DAMAGED);
    while ((found = hf_rdb_pack_next(&p, numbers[2], &first)) == ENTRY_FOUND) {
        struct hf_rdb_item item = {.name = first};

        if (r->content->kind == HF_RDB_LIST)
            item = (struct hf_rdb_item){.value = first};
        if (!take_others(r, &p, has_expiry, numbers, &item) || !give(r, &item))
            return false;
    }
    return found == ENTRY_NONE || end_with(r, HF_RDB_DAMAGED);
}

/* A long list is made of parts. */
static void read_parts(struct reading *r, uint8_t type)
{
    uint64_t n = hf_rdb_take_length(&r->in);

    for (; n > 0 && !r->in.failed; n--) {
        uint64_t node = type == TYPE_LIST_LISTPACKS ? hf_rdb_take_length(&r->in) : NODE_PACKED;
        struct hf_rdb_item item = {0};
        bool is_good;

        if (node == NODE_PACKED)
            is_good = read_pack(r, type == TYPE_LIST_LISTPACKS ? FORM_LISTPACK : FORM_ZIPLIST, false);
        else if (node == NODE_PLAIN)
            is_good = take(r, 0, &item.value) && give(r, &item);
        else
            is_good = end_with(r, HF_RDB_DAMAGED);
        if (!is_good)
            return;
    }
}

/* ---- hashes whose names come first ------------------------------------------------------------------------- */

/* The names of all fields, or their values: in a listpack, or as strings. */
struct column {
    bool is_packed;
    struct hf_rdb_pack pack;
    struct hf_reader *strings;
    uint64_t left; /* strings */
    struct hf_buf *room;
    char number[HF_RDB_NUMBER_MAX];
};

static bool open_column(struct reading *r, struct column *c)
{
    struct hf_slice bytes;

    c->is_packed = true;
    return take_from(r, &r->in, c->room, &bytes) &&
           (hf_rdb_pack_open(&c->pack, FORM_LISTPACK, bytes, r->limits->is_legacy) || end_with(r, HF_RDB_DAMAGED));
}

static enum hf_rdb_entry next_in_column(struct reading *r, struct column *c, struct hf_slice *out)
{
    if (c->is_packed)
        return hf_rdb_pack_next(&c->pack, c->number, out);
    if (c->left == 0)
        return ENTRY_NONE;
    c->left--;
    return take_from(r, c->strings, c->room, out) ? ENTRY_FOUND : ENTRY_DAMAGED;
}

static void read_columns(struct reading *r, uint8_t type)
{
    struct column names = {.room = &r->room[0]};
    struct column values = {.room = &r->room[1], .strings = &r->in, .left = UINT64_MAX};
    uint64_t form = hf_rdb_take_length(&r->in);
    struct hf_rdb_item item = {0};
    struct hf_reader strings;
    enum hf_rdb_entry found;
    struct hf_slice other;

    if (form == HF_RDB_NAMES_PLAIN) {
        names.left = hf_rdb_take_length(&r->in);
        strings = r->in;
        names.strings = &strings;
        for (uint64_t i = 0; i < names.left && !r->in.failed; i++)
            (void)hf_rdb_take_text(&r->in);
    } else if (form != HF_RDB_NAMES_LISTPACK || !open_column(r, &names)) {
        end_with(r, HF_RDB_DAMAGED);
        return;
    }
    /* Such a listpack begins with the number that the names had in the server that wrote it. */
    if (type == TYPE_HASH_NAMES_LISTPACK &&
        (!open_column(r, &values) || next_in_column(r, &values, &other) != ENTRY_FOUND)) {
        end_with(r, HF_RDB_DAMAGED);
        return;
    }
    while ((found = next_in_column(r, &names, &item.name)) == ENTRY_FOUND)
        if (next_in_column(r, &values, &item.value) != ENTRY_FOUND || !give(r, &item))
            break;
    if (found != ENTRY_NONE || (values.is_packed && next_in_column(r, &values, &other) != ENTRY_NONE))
        end_with(r, HF_RDB_DAMAGED);
}

/* ---- all of them ------------------------------------------------------------------------------------------- */

static void read_value(struct reading *r, uint8_t type)
{
    switch (type) {
    case TYPE_HASH_ZIPMAP:
        read_pack(r, FORM_ZIPMAP, false);
        break;
    case TYPE_SET_INTSET:
        read_pack(r, FORM_INTSET, false);
        break;
    case TYPE_LIST_ZIPLIST:
    case TYPE_ZSET_ZIPLIST:
    case TYPE_HASH_ZIPLIST:
        read_pack(r, FORM_ZIPLIST, false);
        break;
    case TYPE_HASH_EXPIRY_LISTPACK:
        (void)hf_read_u64(&r->in); /* the earliest expiry, which the fields have too */
        read_pack(r, FORM_LISTPACK, true);
        break;
    case TYPE_SET_LISTPACK:
    case TYPE_ZSET_LISTPACK:
    case TYPE_HASH_LISTPACK:
        read_pack(r, FORM_LISTPACK, false);
        break;
    case TYPE_LIST_ZIPLISTS:
    case TYPE_LIST_LISTPACKS:
        read_parts(r, type);
        break;
    case TYPE_HASH_NAMES_LISTPACK:
    case TYPE_HASH_NAMES_ARRAY:
        read_columns(r, type);
        break;
    default:
        read_items(r, type);
        break;
    }
}

static enum hf_rdb_result read_all(uint8_t type, struct hf_slice rest, const struct hf_rdb_limits *limits,
                                   hf_rdb_item_cb cb, void *data, struct hf_rdb_content *content)
{
    struct reading r = {.in = hf_reader(rest), .limits = limits, .cb = cb, .data = data, .content = content};

    *content = (struct hf_rdb_content){.kind = hf_rdb_kind(type)};
    if (type == TYPE_HASH_VALKEY && limits->is_legacy)
        content->kind = HF_RDB_UNKNOWN;
    if (content->kind == HF_RDB_STREAM && !cb)
        return hf_rdb_walk_stream(type, rest, limits, NULL, NULL, content);
    if (content->kind >= HF_RDB_STREAM)
        return HF_RDB_UNSUPPORTED;
    read_value(&r, type);
    if (!hf_reader_done(&r.in) || content->items == 0)
        end_with(&r, HF_RDB_DAMAGED);
    hf_buf_free(&r.room[0]);
    hf_buf_free(&r.room[1]);
    return r.result;
}

enum hf_rdb_result hf_rdb_read(struct hf_slice value, const struct hf_rdb_limits *limits, hf_rdb_item_cb cb, void *data,
                               struct hf_rdb_content *content)
{
    *content = (struct hf_rdb_content){0};
    if (value.len == 0)
        return HF_RDB_DAMAGED;
    return read_all(value.ptr[0], hf_slice(value.ptr + 1, value.len - 1), limits, cb, data, content);
}

enum hf_rdb_result hf_rdb_read_record(const struct hf_rdb_record *record, const struct hf_rdb_limits *limits,
                                      hf_rdb_item_cb cb, void *data, struct hf_rdb_content *content)
{
    struct hf_buf joined = {0};
    enum hf_rdb_result result;

    if (!record->names.ptr)
        return read_all(record->type, record->rest, limits, cb, data, content);
    hf_rdb_put_record(&joined, record);
    result = hf_rdb_read(hf_buf_slice(&joined), limits, cb, data, content);
    hf_buf_free(&joined);
    return result;
}
