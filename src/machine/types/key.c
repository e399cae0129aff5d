/* key.c: the commands on keys of any type: existence, expiry, renaming, copying and scanning. */
#include "command/args.h"
#include "command/limit.h"
#include "command/ops.h"
#include "command/rows.h"
#include "command/stored_map.h"
#include "entry/entry.h"
#include "store/items.h"
#include "store/long.h"
#include "store/usage.h"
#include "types/collection.h"
#include "types/types.h"

#include "base/assert.h"
#include "base/util.h"
#include "command/carrier.h"
#include "command/emptying.h"
#include "command/feed.h"
#include "command/realm.h"
#include "store/hold.h"

#include <stdio.h>

/* ---- DEL, UNLINK, EXISTS, TOUCH, TYPE ------------------------------------------------------------ */

static int plan_keys(struct hf_plan *plan, const struct hf_args *args)
{
    hf_buf_put_u32(&plan->payload, args->n - 1);
    for (uint32_t i = 1; i < args->n; i++)
        hf_plan_put_bytes(plan, args->at[i]);
    return 0;
}

static void apply_del(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint32_t n = hf_read_u32(in);
    struct hf_reader all = *in;
    int64_t n_deleted = 0;

    for (uint32_t i = 0; i < n && !all.failed; i++)
        (void)hf_read_slice(&all);
    hf_apply_payload_end(&all, "del");
    for (uint32_t i = 1; i <= n; i++) {
        n_deleted += hf_store_del(cx->store, hf_read_slice(in));
        if (i % 4096 == 0) /* otherwise the changes would be in memory twice; UNLINK has the same events */
            hf_feed_changes(cx->feed, cx->store, HF_OP_DEL, hf_slice(NULL, 0));
    }
    hf_reply_int(out, n_deleted);
}

static int64_t count_existing(struct hf_read_ctx *cx, const struct hf_args *args)
{
    struct hf_row row;
    int64_t n = 0;

    for (uint32_t i = 1; i < args->n; i++)
        n += hf_read_peek(cx, args->at[i], &row);
    return n;
}

static void read_exists(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    cx->is_passive = true;
    hf_reply_int(out, count_existing(cx, args));
}

static void read_touch(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    cx->is_passive = false; /* despite CLIENT NO-TOUCH */
    hf_reply_int(out, count_existing(cx, args));
}

static void read_type(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_row row;

    cx->is_passive = true;
    hf_reply_status(out, hf_type_name(hf_read_peek(cx, args->at[1], &row) ? row.type : HF_TYPE_NONE));
}

/* ---- expiry -------------------------------------------------------------------------------------- */

/* A lock's version is the token of its holder, and its end is the holder's to change. */
static bool is_lock(const struct hf_row *row, struct hf_reply *out)
{
    if (row->type != HF_TYPE_LOCK)
        return false;
    hf_reply_error(out, HF_ERR_IS_LOCK);
    return true;
}

static int plan_expiry_of(struct hf_plan *plan, const struct hf_args *args, bool is_seconds, bool is_absolute)
{
    unsigned flags = is_absolute ? HF_EXPIRE_ABSOLUTE : 0;
    int64_t expiry;
    int rc;

    for (uint32_t i = 3; i < args->n; i++) {
        if (hf_arg_is(args, i, "NX")) {
            flags |= HF_EXPIRE_NX;
        } else if (hf_arg_is(args, i, "XX")) {
            flags |= HF_EXPIRE_XX;
        } else if (hf_arg_is(args, i, "GT")) {
            flags |= HF_EXPIRE_GT;
        } else if (hf_arg_is(args, i, "LT")) {
            flags |= HF_EXPIRE_LT;
        } else {
            hf_reply_errorf(&plan->refusal, "ERR Unsupported option %.*s",
                            (int)(args->at[i].len < 128 ? args->at[i].len : 128), (const char *)args->at[i].ptr);
            return HF_E_INVALID;
        }
    }
    if ((flags & HF_EXPIRE_NX) && (flags & (HF_EXPIRE_XX | HF_EXPIRE_GT | HF_EXPIRE_LT)))
        return hf_plan_refuse(plan, "ERR NX and XX, GT or LT options at the same time are not compatible");
    if ((flags & HF_EXPIRE_GT) && (flags & HF_EXPIRE_LT))
        return hf_plan_refuse(plan, "ERR GT and LT options at the same time are not compatible");
    rc = hf_plan_expiry_signed(plan, args, 2, is_seconds, is_absolute, &expiry);
    if (rc != 0)
        return rc;
    hf_buf_put_u8(&plan->payload, (uint8_t)flags);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, expiry);
    return 0;
}

static int plan_expire(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_expiry_of(plan, args, true, false);
}

static int plan_pexpire(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_expiry_of(plan, args, false, false);
}

static int plan_expireat(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_expiry_of(plan, args, true, true);
}

static int plan_pexpireat(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_expiry_of(plan, args, false, true);
}

static void apply_expire(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in);
    int64_t expiry = hf_payload_int64(in);
    struct hf_row row;

    hf_apply_payload_end(in, "expire");
    expiry =
        flags & HF_EXPIRE_ABSOLUTE ? hf_expiry_from_wall(cx->store, expiry) : hf_expiry_from_now(cx->now_ms, expiry);
    if (!hf_store_peek(cx->store, key, &row)) {
        hf_reply_int(out, 0);
        return;
    }
    if (is_lock(&row, out))
        return;
    if (!hf_expiry_may_change(flags, row.expires_at_ms, expiry)) {
        hf_reply_int(out, 0);
        return;
    }
    if (hf_store_is_overdue(cx->store, expiry))
        hf_store_del(cx->store, key);
    else
        hf_store_touch(cx->store, key, cx->revision, expiry);
    hf_reply_int(out, 1);
}

static int plan_key(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    return 0;
}

static void apply_persist(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct hf_row row;
    bool is_found, has_expiry;

    hf_apply_payload_end(in, "persist");
    is_found = hf_store_peek(cx->store, key, &row);
    if (is_found && is_lock(&row, out))
        return;
    has_expiry = is_found && row.expires_at_ms != 0;
    if (has_expiry)
        hf_store_touch(cx->store, key, cx->revision, 0);
    hf_reply_int(out, has_expiry);
}

/* -2: no such key, -1: no expiry, else the expiry or the time left. */
static int64_t expiry_of(struct hf_read_ctx *cx, struct hf_slice key, bool is_left)
{
    struct hf_row row;

    cx->is_passive = true;
    if (!hf_read_peek(cx, key, &row))
        return -2;
    if (row.expires_at_ms == 0)
        return -1;
    return is_left ? hf_read_left_ms(cx, row.expires_at_ms) : hf_expiry_to_wall(cx->store, row.expires_at_ms);
}

/* Half a second is rounded up, as in Redis, without overflow at the far end of time. */
static int64_t in_seconds(int64_t ms)
{
    return ms < 0 ? ms : ms / 1000 + (ms % 1000 >= 500);
}

static void read_ttl(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_reply_int(out, in_seconds(expiry_of(cx, args->at[1], true)));
}

static void read_pttl(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_reply_int(out, expiry_of(cx, args->at[1], true));
}

static void read_expiretime(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_reply_int(out, in_seconds(expiry_of(cx, args->at[1], false)));
}

static void read_pexpiretime(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    hf_reply_int(out, expiry_of(cx, args->at[1], false));
}

/* ---- the walk over all keys ---------------------------------------------------------------------- */

struct walk {
    struct hf_read_ctx *cx;
    struct hf_slice pattern;
    bool has_pattern;
    const struct hf_slice *type; /* NULL = any */
    struct hf_reply *out;
    size_t start; /* of the reply in out */
    uint32_t n;
    bool is_sharded; /* after a split, the store has keys of other slots for a while */
    struct hf_slots slots;
    enum hf_untagged untagged;
};

static bool is_foreign(const struct walk *w, struct hf_slice key)
{
    return w->is_sharded && !hf_slots_have(&w->slots, hf_key_slot(key, w->untagged));
}

static bool visit_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct walk *w = data;

    if (hf_read_is_due(w->cx, row->expires_at_ms) || hf_read_is_too_long(w->cx, w->out, w->start))
        return false;
    if (w->type != NULL && !hf_slice_is(*w->type, hf_type_name(row->type)))
        return true;
    if (w->has_pattern && !hf_match_counted(w->cx->store, w->pattern, key, false))
        return true;
    if (is_foreign(w, key))
        return true;
    hf_reply_bulk(w->out, key);
    w->n++;
    return true;
}

static void read_keys(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    bool is_all = args->at[1].len == 1 && args->at[1].ptr[0] == '*';
    struct walk w = {.cx = cx, .pattern = args->at[1], .has_pattern = !is_all, .out = out, .start = out->buf.len};
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);

    w.is_sharded = hf_stored_slots(cx->store, &w.slots);
    w.untagged = hf_stored_untagged(cx->store);
    hf_store_scan(cx->store, 0, UINT64_MAX, visit_key, &w);
    hf_reply_end(out, mark, w.n);
}

static void read_scan(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_reply found = {.claim = out->claim};
    struct walk w = {.cx = cx, .out = &found};
    uint64_t cursor;
    int64_t count = 10;
    size_t mark;
    char text[24];

    if (!hf_arg_cursor(args, 1, &cursor)) {
        hf_reply_error(out, HF_ERR_CURSOR);
        return;
    }
    for (uint32_t i = 2; i < args->n; i += 2) {
        bool has_next = i + 1 < args->n;

        if (hf_arg_is(args, i, "COUNT") && has_next) {
            if (!hf_arg_int64(args, i + 1, &count)) {
                hf_reply_error(out, HF_ERR_NOT_INTEGER);
                return;
            }
            if (count < 1) {
                hf_reply_error(out, HF_ERR_SYNTAX);
                return;
            }
        } else if (hf_arg_is(args, i, "MATCH") && has_next) {
            w.pattern = args->at[i + 1];
            w.has_pattern = !(w.pattern.len == 1 && w.pattern.ptr[0] == '*');
        } else if (hf_arg_is(args, i, "TYPE") && has_next) {
            w.type = &args->at[i + 1];
        } else {
            hf_reply_error(out, HF_ERR_SYNTAX);
            return;
        }
    }

    w.is_sharded = hf_stored_slots(cx->store, &w.slots);
    w.untagged = hf_stored_untagged(cx->store);
    mark = hf_reply_begin(&found, HF_REPLY_ARRAY);
    cursor = hf_store_scan(cx->store, cursor, (uint64_t)count, visit_key, &w);
    hf_reply_end(&found, mark, w.n);
    hf_reply_array(out, 2);
    snprintf(text, sizeof(text), "%llu", (unsigned long long)cursor);
    hf_reply_bulk_str(out, text);
    hf_reply_move(out, &found);
}

#define RANDOM_DRAWS_MAX 100u

static bool visit_first_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct walk *w = data;

    return w->n == 0 && visit_key(w, key, row) && w->n == 0;
}

static void read_randomkey(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct walk w = {.cx = cx, .out = out, .start = out->buf.len};
    struct hf_prng prng;
    uint32_t n_draws = 0;
    struct hf_slice key;
    struct hf_buf copy = {0};
    struct hf_row row;

    (void)args;
    w.is_sharded = hf_stored_slots(cx->store, &w.slots);
    w.untagged = hf_stored_untagged(cx->store);
    hf_prng_seed(&prng, cx->seed);
    do {
        if (n_draws == RANDOM_DRAWS_MAX)
            hf_store_scan(cx->store, 0, UINT64_MAX, visit_first_key, &w);
        if (n_draws == RANDOM_DRAWS_MAX ||
            !hf_store_random(cx->store, n_draws++ == 0 ? cx->seed : hf_prng_next(&prng), &key)) {
            if (w.n == 0)
                hf_reply_null(out);
            return;
        }
    } while (is_foreign(&w, key));
    /* The key is lent until the next call, and that is the look at its expiry. */
    hf_buf_put(&copy, key.ptr, key.len);
    if (hf_store_peek(cx->store, hf_buf_slice(&copy), &row))
        (void)hf_read_is_due(cx, row.expires_at_ms);
    hf_reply_bulk(out, hf_buf_slice(&copy));
    hf_buf_free(&copy);
}

/* Keys dead by log time and not yet deleted are counted, as in Redis; one that is due by the clock alone is not
 * shown before log time has reached it. */
static void read_dbsize(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    int64_t due = hf_store_next_due_ms(cx->store);

    (void)args;
    if (due != 0 && due <= cx->clock_ms && due > hf_store_log_time_ms(cx->store))
        cx->needs_tick = true;
    hf_reply_int(out, (int64_t)hf_store_count(cx->store));
}

/* ---- RENAME, COPY -------------------------------------------------------------------------------- */

static int plan_rename(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    return 0;
}

/* The new key gets value, expiry and lease of the old one, and a version of its own. A lock can be neither of the two:
 * there would be a second holder, or one whose token is no more. */
static void rename_key(struct hf_apply_ctx *cx, struct hf_slice from, struct hf_slice to)
{
    (void)hf_store_del(cx->store, to);
    hf_store_rename(cx->store, from, to, cx->revision);
}

static void apply_rename(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice from = hf_read_slice(in);
    struct hf_slice to = hf_read_slice(in);
    struct hf_row row, old;
    bool is_taken;

    hf_apply_payload_end(in, "rename");
    is_taken = hf_store_peek(cx->store, to, &old);
    if (!hf_store_peek(cx->store, from, &row)) {
        hf_reply_error(out, HF_ERR_NO_SUCH_KEY);
        return;
    }
    if (is_lock(&row, out) || (is_taken && is_lock(&old, out)))
        return;
    if (!hf_slice_eq(from, to))
        rename_key(cx, from, to);
    hf_reply_ok(out);
}

static void apply_renamenx(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice from = hf_read_slice(in);
    struct hf_slice to = hf_read_slice(in);
    struct hf_row row;
    bool may;

    hf_apply_payload_end(in, "renamenx");
    may = !hf_store_peek(cx->store, to, &row); /* false also when both are the same key */
    if (!hf_store_peek(cx->store, from, &row)) {
        hf_reply_error(out, HF_ERR_NO_SUCH_KEY);
        return;
    }
    if (is_lock(&row, out))
        return;
    if (may)
        rename_key(cx, from, to);
    hf_reply_int(out, may);
}

/* Of COPY's payload. */
enum copy_flags {
    COPY_REPLACES = 1,
    COPY_ELSEWHERE = 2, /* the number of the other database follows */
};

static int plan_copy(struct hf_plan *plan, const struct hf_args *args)
{
    bool is_replace = false, is_elsewhere;
    int64_t db = plan->database;

    for (uint32_t i = 3; i < args->n; i++) {
        if (hf_arg_is(args, i, "REPLACE")) {
            is_replace = true;
        } else if (hf_arg_is(args, i, "DB") && i + 1 < args->n) {
            if (!hf_arg_int64(args, ++i, &db))
                return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
            if (db < 0 || db >= HF_DATABASES_MAX)
                return hf_plan_refuse(plan, HF_ERR_DATABASE);
        } else {
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        }
    }
    is_elsewhere = db != plan->database;
    if (!is_elsewhere && hf_slice_eq(args->at[1], args->at[2]))
        return hf_plan_refuse(plan, "ERR source and destination objects are the same");
    hf_buf_put_u8(&plan->payload, (uint8_t)((is_replace ? COPY_REPLACES : 0) | (is_elsewhere ? COPY_ELSEWHERE : 0)));
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    if (is_elsewhere) {
        hf_plan_needs(plan, HF_LEVEL_COLLECTIONS);
        hf_buf_put_u8(&plan->payload, (uint8_t)db);
    }
    return 0;
}

static bool has_room_for_copy(struct hf_apply_ctx *cx, struct hf_slice from, struct hf_reply *out)
{
    struct hf_items_info items = {0};
    struct hf_string string = {0};
    struct hf_row row;

    if (hf_store_level(cx->store) < HF_LEVEL_COPY_LIMIT)
        return true;
    if (!hf_store_items_info(cx->store, from, &items))
        (void)hf_store_find_string(cx->store, from, &row, &string);
    return hf_apply_may_copy(cx, items.bytes + string.len, out);
}

/* `to` must be absent or may be replaced. False with the reply in out. */
static bool copy_key(struct hf_apply_ctx *cx, struct hf_slice from, const struct hf_row *row, struct hf_slice to,
                     struct hf_reply *out)
{
    if (row->type != HF_TYPE_STRING)
        return hf_items_copy(cx, from, row, to, out);
    hf_store_copy_string(cx->store, from, to, cx->revision);
    return true;
}

/* By way of a key beside the old one, whose name no client has chosen: the store copies within a database, and moves in
 * O(1). */
static bool copy_elsewhere(struct hf_apply_ctx *cx, struct hf_slice from, const struct hf_row *row, unsigned database,
                           struct hf_slice to, struct hf_reply *out)
{
    unsigned here = hf_store_selected(cx->store);
    struct hf_buf name = {0};
    struct hf_row old;
    bool is_copied;

    hf_buf_printf(&name, "copy %llu", (unsigned long long)cx->revision);
    while (hf_store_peek(cx->store, hf_buf_slice(&name), &old))
        hf_buf_put_u8(&name, 0);
    (void)hf_store_del(cx->store, hf_buf_slice(&name));
    is_copied = copy_key(cx, from, row, hf_buf_slice(&name), out);
    if (is_copied) {
        hf_store_select(cx->store, database);
        (void)hf_store_del(cx->store, to);
        hf_store_select(cx->store, here);
        hf_store_move(cx->store, hf_buf_slice(&name), database, to, cx->revision);
    }
    hf_buf_free(&name);
    return is_copied;
}

static void apply_copy(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint8_t flags = hf_read_u8(in);
    struct hf_slice from = hf_read_slice(in);
    struct hf_slice to = hf_read_slice(in);
    unsigned here = hf_store_selected(cx->store), there = flags & COPY_ELSEWHERE ? hf_read_u8(in) : here;
    bool is_taken, is_replace = flags & COPY_REPLACES;
    struct hf_row row, old;

    in->failed = in->failed || there >= HF_DATABASES_MAX;
    hf_apply_payload_end(in, "copy");
    if (hf_emptying_refuses(cx, there, out))
        return;
    hf_store_select(cx->store, there);
    is_taken = hf_store_peek(cx->store, to, &old);
    hf_store_select(cx->store, here);
    if (!hf_store_peek(cx->store, from, &row)) {
        hf_reply_int(out, 0);
        return;
    }
    if (is_lock(&row, out) || (is_taken && is_replace && is_lock(&old, out)))
        return;
    if (is_taken && !is_replace) {
        hf_reply_int(out, 0);
        return;
    }
    if (!has_room_for_copy(cx, from, out))
        return;
    if (there == here ? copy_key(cx, from, &row, to, out) : copy_elsewhere(cx, from, &row, there, to, out))
        hf_reply_int(out, 1);
}

/* ---- FLUSHDB, FLUSHALL --------------------------------------------------------------------------- */

static int plan_flush(struct hf_plan *plan, const struct hf_args *args)
{
    if (args->n > 2 || (args->n == 2 && hf_arg_switch(args, 1, "ASYNC", "SYNC") < 0))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    return 0;
}

/* The leader deletes the flushed keys of a realm. */
static void report_garbage(struct hf_apply_ctx *cx)
{
    if (hf_store_entered(cx->store) != 0)
        hf_feed_broker(cx->feed, HF_FEED_NAME_REALMS);
}

static void apply_flushall(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    hf_apply_payload_end(in, "flushall");
    report_garbage(cx);
    hf_store_clear(cx->store);
    hf_reply_ok(out);
}

static void apply_flushdb(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    hf_apply_payload_end(in, "flushdb");
    report_garbage(cx);
    if (hf_store_clear_selected(cx->store, cx->budget.bytes))
        hf_reply_ok(out);
    else if (hf_store_level(cx->store) >= HF_LEVEL_STEPS)
        hf_reply_error(out, "ERR nothing was deleted: nearly all databases contain keys or are being flushed, and this "
                            "one has too many to delete at once; use SCAN and UNLINK, or FLUSHALL for all databases");
    else
        hf_reply_error(out,
                       "ERR nothing was deleted: there are more than a million keys here, and all databases are in "
                       "use; use SCAN and UNLINK, or FLUSHALL for all databases");
}

/* ---- OBJECT -------------------------------------------------------------------------------------- */

/* What Redis would use for the value when freshly set. Nothing here is stored in different ways. */
static const char *encoding_name(struct hf_read_ctx *cx, const struct hf_row *row, const struct hf_string *string)
{
    int64_t v;

    if (row->type != HF_TYPE_STRING || string->len > 44)
        return "raw";
    return hf_parse_int64(hf_store_read_string(cx->store, string, 0, string->len), &v) ? "int" : "embstr";
}

static void read_object_encoding(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_string string;
    struct hf_row row;

    cx->is_passive = true;
    if (hf_read_string(cx, args->at[2], &row, &string))
        hf_reply_bulk_str(out, row.type == HF_TYPE_STRING || row.type == HF_TYPE_LOCK
                                   ? encoding_name(cx, &row, &string)
                                   : hf_items_encoding(cx, row.type, args->at[2]));
    else
        hf_reply_null(out);
}

#define POLICY_NOTE                                                                                                    \
    "Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."

/* Replies with null if the key is absent. */
static bool find_object(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_row row;

    cx->is_passive = true;
    if (hf_read_peek(cx, args->at[2], &row))
        return true;
    hf_reply_null(out);
    return false;
}

/* The use of keys differs between nodes. */
static bool may_show_use(const struct hf_read_ctx *cx)
{
    return !cx->is_in_entry && !cx->is_in_script;
}

static void read_object_freq(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    if (!find_object(cx, args, out))
        return;
    if (!hf_policy_is_lfu(hf_limit_of(cx->store).policy))
        hf_reply_error(out, "ERR An LFU maxmemory policy is not selected, access frequency not tracked. " POLICY_NOTE);
    else if (!may_show_use(cx))
        hf_reply_error(out, "ERR OBJECT FREQ is not available in scripts and transactions");
    else
        hf_reply_int(out, hf_store_use_of(cx->store, args->at[2]).frequency);
}

static void read_object_idletime(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    if (!find_object(cx, args, out))
        return;
    if (hf_policy_is_lfu(hf_limit_of(cx->store).policy))
        hf_reply_error(out, "ERR An LFU maxmemory policy is selected, idle time not tracked. " POLICY_NOTE);
    else
        hf_reply_int(out, may_show_use(cx) ? (int64_t)(hf_store_use_of(cx->store, args->at[2]).idle_ms / 1000) : 0);
}

static void read_object_refcount(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    if (find_object(cx, args, out))
        hf_reply_int(out, 1);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

static const struct hf_command object_subcommands[] = {
    {
        .name = "object|encoding",
        .arity = 3,
        .flags = HF_CMD_READ,
        .keys = HF_KEY_AT_2,
        .read = read_object_encoding,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Returns the encoding Redis would choose for the value of a key.",
                .since = "2.2.3",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "object|freq",
        .arity = 3,
        .flags = HF_CMD_READ,
        .keys = HF_KEY_AT_2,
        .read = read_object_freq,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Returns the logarithmic access frequency of a key. Requires an LFU maxmemory-policy.",
                .since = "4.0.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "object|idletime",
        .arity = 3,
        .flags = HF_CMD_READ,
        .keys = HF_KEY_AT_2,
        .read = read_object_idletime,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Returns the seconds since a key was last used, or 0 without an LRU maxmemory-policy.",
                .since = "2.2.3",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "object|refcount",
        .arity = 3,
        .flags = HF_CMD_READ,
        .keys = HF_KEY_AT_2,
        .read = read_object_refcount,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Returns 1 for a key that exists.",
                .since = "2.2.3",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    HF_ROW_HELP("object", HF_GROUP_GENERIC),
    {.name = NULL},
};

const struct hf_command hf_commands_key[] = {
    {
        .name = "del",
        .op = HF_OP_DEL,
        .arity = -2,
        .flags = HF_CMD_WRITE,
        .keys = HF_ALL_KEYS,
        .plan = plan_keys,
        .apply = apply_del,
        HF_PLANNED(KEYS, 0),
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Deletes one or more keys.",
                .since = "1.0.0",
                .complexity = "O(N) for N keys",
                .args = "key:key..."},
    },
    {
        .name = "unlink",
        .op = HF_OP_UNLINK,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ALL_KEYS,
        .plan = plan_keys,
        .apply = apply_del,
        HF_PLANNED(KEYS, 0),
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Deletes one or more keys (same as DEL).",
                .since = "4.0.0",
                .complexity = "O(N) for N keys",
                .args = "key:key..."},
    },
    {
        .name = "exists",
        .arity = -2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ALL_KEYS,
        .read = read_exists,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Counts how many of the named keys exist; a key named twice counts twice.",
                .since = "1.0.0",
                .complexity = "O(N) for N keys",
                .args = "key:key..."},
    },
    {
        .name = "touch",
        .arity = -2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ALL_KEYS,
        .read = read_touch,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Marks keys as used, for eviction, and counts how many of them exist.",
                .since = "3.2.1",
                .complexity = "O(N) for N keys",
                .args = "key:key..."},
    },
    {
        .name = "type",
        .arity = 2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_type,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Returns the type of the value at a key, or none.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "expire",
        .op = HF_OP_EXPIRE,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_expire,
        .apply = apply_expire,
        HF_PLANNED(KEY, 1),
        HF_EVENT(GENERIC, "expire"),
        .events.is_del_only = true,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Sets the expiry of a key in seconds from now.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key seconds:integer [NX | XX | GT | LT]"},
    },
    {
        .name = "pexpire",
        .op = HF_OP_PEXPIRE,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_pexpire,
        .apply = apply_expire,
        HF_PLANNED(KEY, 1),
        HF_EVENT(GENERIC, "expire"),
        .events.is_del_only = true,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Sets the expiry of a key in milliseconds from now.",
                .since = "2.6.0",
                .complexity = "O(1)",
                .args = "key:key milliseconds:integer [NX | XX | GT | LT]"},
    },
    {
        .name = "expireat",
        .op = HF_OP_EXPIREAT,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_expireat,
        .apply = apply_expire,
        HF_PLANNED(KEY, 1),
        HF_EVENT(GENERIC, "expire"),
        .events.is_del_only = true,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Sets the expiry of a key to a Unix time in seconds.",
                .since = "1.2.0",
                .complexity = "O(1)",
                .args = "key:key unix-time-seconds:unix-time [NX | XX | GT | LT]"},
    },
    {
        .name = "pexpireat",
        .op = HF_OP_PEXPIREAT,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_pexpireat,
        .apply = apply_expire,
        HF_PLANNED(KEY, 1),
        HF_EVENT(GENERIC, "expire"),
        .events.is_del_only = true,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Sets the expiry of a key to a Unix time in milliseconds.",
                .since = "2.6.0",
                .complexity = "O(1)",
                .args = "key:key unix-time-milliseconds:unix-time [NX | XX | GT | LT]"},
    },
    {
        .name = "persist",
        .op = HF_OP_PERSIST,
        .arity = 2,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_key,
        .apply = apply_persist,
        HF_PLANNED(KEY, 0),
        HF_EVENT(GENERIC, "persist"),
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Removes the expiry of a key.",
                .since = "2.2.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "ttl",
        .arity = 2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_ttl,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Returns the seconds until a key expires: -1 if it has no expiry, -2 if it does not exist.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "pttl",
        .arity = 2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_pttl,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Like TTL, but in milliseconds.",
                .since = "2.6.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "expiretime",
        .arity = 2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_expiretime,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Returns the Unix time in seconds at which a key expires: -1 if it has no expiry, -2 if it "
                           "does not exist.",
                .since = "7.0.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "pexpiretime",
        .arity = 2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_pexpiretime,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Like EXPIRETIME, but in milliseconds.",
                .since = "7.0.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "keys",
        .arity = 2,
        .flags = HF_CMD_READ | HF_CMD_SLOW_READ | HF_CMD_EVERY_SHARD,
        .read = read_keys,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Returns all keys that match a glob pattern.",
                .since = "1.0.0",
                .complexity = "O(N) for N keys in the database",
                .args = "pattern:pattern"},
    },
    {
        .name = "scan",
        .arity = -2,
        .flags = HF_CMD_READ | HF_CMD_SLOW_READ | HF_CMD_EVERY_SHARD,
        .read = read_scan,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Iterates over the keys. A key that exists throughout is returned at least once, even if "
                           "the iteration continues on another node.",
                .since = "2.8.0",
                .complexity = "O(1) per call, O(N) to iterate over N keys in the database",
                .args = "cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [TYPE type:string]"},
    },
    {
        .name = "randomkey",
        .arity = 1,
        .flags = HF_CMD_READ | HF_CMD_EVERY_SHARD,
        .read = read_randomkey,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Returns a random key.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "dbsize",
        .arity = 1,
        .flags = HF_CMD_READ | HF_CMD_FAST | HF_CMD_EVERY_SHARD,
        .read = read_dbsize,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Returns the number of keys.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "rename",
        .op = HF_OP_RENAME,
        .arity = 3,
        .flags = HF_CMD_WRITE,
        .keys = HF_TWO_KEYS,
        .plan = plan_rename,
        .apply = apply_rename,
        HF_EVENT(GENERIC, "rename_from"),
        .events.destination = "rename_to",
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Renames a key, replacing the destination. The key keeps its expiry.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key newkey:key"},
    },
    {
        .name = "renamenx",
        .op = HF_OP_RENAMENX,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_TWO_KEYS,
        .plan = plan_rename,
        .apply = apply_renamenx,
        HF_EVENT(GENERIC, "rename_from"),
        .events.destination = "rename_to",
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Renames a key only when the destination does not exist.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key newkey:key"},
    },
    {
        .name = "copy",
        .op = HF_OP_COPY,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_TWO_KEYS,
        .plan = plan_copy,
        .apply = apply_copy,
        HF_EVENT(GENERIC, "copy_to"),
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Copies the value and the expiry of a key to a new key.",
                .since = "6.2.0",
                .complexity = "O(N) in the length of the value",
                .args = "source:key destination:key [DB destination-db:integer] [REPLACE]"},
    },
    {
        .name = "flushdb",
        .op = HF_OP_FLUSHDB,
        .arity = -1,
        .flags = HF_CMD_WRITE | HF_CMD_EVERY_SHARD,
        .plan = plan_flush,
        .apply = apply_flushdb,
        .audit = {.kind = HF_AUDIT_FLUSH},
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Deletes all keys of the selected database.",
                .since = "1.0.0",
                .complexity = "O(N) for N keys in the database",
                .args = "[ASYNC | SYNC]"},
    },
    {
        .name = "flushall",
        .op = HF_OP_FLUSHALL,
        .arity = -1,
        .flags = HF_CMD_WRITE | HF_CMD_EVERY_SHARD,
        .plan = plan_flush,
        .apply = apply_flushall,
        .audit = {.kind = HF_AUDIT_FLUSH},
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Deletes all keys of all databases.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "[ASYNC | SYNC]"},
    },
    {
        .name = "object",
        .arity = -2,
        .flags = 0,
        .subcommands = object_subcommands,
        .doc = {.group = HF_GROUP_GENERIC,
                .summary = "Inspects the internal properties of a value.",
                .since = "2.2.3",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {.name = NULL},
};
