/* string.c: the string commands. A plan handler encodes the arguments as ops.h specifies. An apply handler runs on
 * every node and sees only the state and the entry's log time and revision. A read handler runs after the read gate.
 *
 * Every write sets the version of its key to cx->revision. If a condition is not met, nothing changes. A key of another
 * type causes a WRONGTYPE error, except that SET and MSET replace any type but a lock. A command that keeps the expiry
 * of a key also keeps its lease. */
#include <stdckdint.h>

#include "command/args.h"
#include "command/feed.h"
#include "command/ops.h"
#include "command/rows.h"
#include "types/conditional.h"
#include "types/decimal.h"
#include "types/types.h"

#include "base/assert.h"
#include "base/util.h"
#include "store/hold.h"
#include "store/meter.h"

static bool is_wrong_type(const struct hf_row *row, struct hf_reply *out)
{
    if (row->type == HF_TYPE_STRING)
        return false;
    hf_reply_error(out, HF_ERR_WRONGTYPE);
    return true;
}

/* ---- SET and its kin ----------------------------------------------------------------------------- */

struct set_request {
    unsigned flags; /* hf_set_flags */
    struct hf_slice key, value, compare;
    int64_t expiry;
};

static int put_set(struct hf_plan *plan, const struct set_request *set)
{
    if (set->value.len > HF_STRING_BYTES_MAX)
        return hf_plan_refuse(plan, HF_ERR_STRING_SIZE);
    hf_buf_put_u16(&plan->payload, (uint16_t)set->flags);
    hf_plan_put_bytes(plan, set->key);
    hf_plan_put_bytes(plan, set->value);
    if (set->flags & (HF_SET_RELATIVE | HF_SET_ABSOLUTE))
        hf_plan_put_int64(plan, set->expiry);
    if (set->flags & HF_SET_COMPARES)
        hf_plan_put_bytes(plan, set->compare);
    if (set->flags & HF_SET_IFNE)
        hf_plan_needs(plan, HF_LEVEL_SET_IFNE);
    if (set->flags & HF_SET_BY_DIGEST)
        hf_plan_needs(plan, HF_LEVEL_COLLECTIONS);
    return 0;
}

/* The condition that argument i names, 0 when it names none. */
static unsigned set_condition(const struct hf_args *args, uint32_t i)
{
    return hf_arg_is(args, i, "NX") ? HF_SET_NX : hf_arg_is(args, i, "XX") ? HF_SET_XX : hf_arg_comparison(args, i);
}

static int plan_set(struct hf_plan *plan, const struct hf_args *args)
{
    const unsigned conditions = HF_SET_NX | HF_SET_XX | HF_SET_COMPARES;
    struct set_request set = {.key = args->at[1], .value = args->at[2]};
    const struct hf_expiry_unit *unit = NULL;
    uint32_t expiry_at = 0;

    /* An option may be repeated, as in Redis; two of a kind that differ may not be given together. */
    for (uint32_t i = 3; i < args->n; i++) {
        bool has_next = i + 1 < args->n;
        const struct hf_expiry_unit *u = hf_arg_expiry_unit(args, i);
        unsigned condition = set_condition(args, i);
        bool compares = (condition & HF_SET_COMPARES) != 0;

        if (condition != 0 && (set.flags & conditions & ~condition) == 0 && (has_next || !compares)) {
            set.flags |= condition;
            if (compares)
                set.compare = args->at[++i];
        } else if (hf_arg_is(args, i, "GET")) {
            set.flags |= HF_SET_GET;
        } else if (hf_arg_is(args, i, "KEEPTTL") && unit == NULL) {
            set.flags |= HF_SET_KEEPTTL;
        } else if (u != NULL && has_next && (unit == NULL || unit == u) && !(set.flags & HF_SET_KEEPTTL)) {
            set.flags |= u->is_absolute ? HF_SET_ABSOLUTE : HF_SET_RELATIVE;
            unit = u;
            expiry_at = ++i;
        } else {
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        }
    }
    /* Only now, as in Redis: a syntax error further on is told before a bad number. */
    if (unit != NULL) {
        int rc = hf_plan_expiry(plan, args, expiry_at, unit, &set.expiry);

        if (rc != 0)
            return rc;
    }
    return hf_plan_may_compare(plan, set.flags, set.compare) ? put_set(plan, &set) : HF_E_INVALID;
}

static int plan_setnx(struct hf_plan *plan, const struct hf_args *args)
{
    struct set_request set = {.flags = HF_SET_NX | HF_SET_COUNT, .key = args->at[1], .value = args->at[2]};

    return put_set(plan, &set);
}

static int plan_set_for(struct hf_plan *plan, const struct hf_args *args, bool is_seconds)
{
    const struct hf_expiry_unit unit = {.is_seconds = is_seconds};
    struct set_request set = {.flags = HF_SET_RELATIVE, .key = args->at[1], .value = args->at[3]};
    int rc = hf_plan_expiry(plan, args, 2, &unit, &set.expiry);

    return rc != 0 ? rc : put_set(plan, &set);
}

static int plan_setex(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_set_for(plan, args, true);
}

static int plan_psetex(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_set_for(plan, args, false);
}

static int plan_getset(struct hf_plan *plan, const struct hf_args *args)
{
    struct set_request set = {.flags = HF_SET_GET, .key = args->at[1], .value = args->at[2]};

    return put_set(plan, &set);
}

/* What SET may not replace, or not look at. To SET NX it is enough that there is something. */
static bool is_set_refused(unsigned flags, const struct hf_row *old, struct hf_reply *out)
{
    if ((flags & (HF_SET_GET | HF_SET_COMPARES)) || (old->type == HF_TYPE_LOCK && !(flags & HF_SET_NX)))
        return is_wrong_type(old, out);
    return false;
}

/* A value that nobody waits for is not read, but it must fit on every node alike. */
static void reply_value(struct hf_apply_ctx *cx, const struct hf_string *string, struct hf_reply *out)
{
    if (hf_store_fits(cx->store, string->len) && !out->discard)
        hf_reply_string(out, cx->store, string, 0, string->len);
}

static bool may_set(struct hf_apply_ctx *cx, const struct set_request *set, bool is_found,
                    const struct hf_string *string)
{
    if (set->flags & HF_SET_NX)
        return !is_found;
    if (set->flags & HF_SET_XX)
        return is_found;
    return !(set->flags & HF_SET_COMPARES) || hf_apply_compare(cx, set->flags, is_found ? string : NULL, set->compare);
}

static void apply_set(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct set_request set = {.flags = hf_read_u16(in)};
    struct hf_row old = {0}, row = {.type = HF_TYPE_STRING, .version = cx->revision};
    struct hf_string string = {0};
    bool is_found, may;

    set.key = hf_read_slice(in);
    set.value = hf_read_slice(in);
    if (set.flags & (HF_SET_RELATIVE | HF_SET_ABSOLUTE))
        set.expiry = hf_payload_int64(in);
    if (set.flags & HF_SET_COMPARES)
        set.compare = hf_read_slice(in);
    hf_apply_payload_end(in, "set");

    /* Not peek, because this leaves the row in the cache for the put that follows. */
    if ((set.flags & (HF_SET_NX | HF_SET_XX)) && !(set.flags & HF_SET_GET))
        is_found = hf_store_peek(cx->store, set.key, &old);
    else
        is_found = hf_store_find_string(cx->store, set.key, &old, &string);
    if (is_found && is_set_refused(set.flags, &old, out))
        return;
    may = may_set(cx, &set, is_found, &string);

    /* The reply first: it may copy the old value, which the store lends only until its next call. */
    if (set.flags & HF_SET_COUNT) {
        hf_reply_int(out, may);
    } else if (set.flags & HF_SET_GET) {
        if (is_found)
            reply_value(cx, &string, out);
        else
            hf_reply_null(out);
    } else if (may) {
        hf_reply_ok(out);
    } else {
        hf_reply_null(out);
    }
    if (!may)
        return;

    row.value = set.value;
    if ((set.flags & HF_SET_KEEPTTL) && is_found) {
        row.expires_at_ms = old.expires_at_ms;
        row.lease = old.lease;
    } else if (set.flags & HF_SET_RELATIVE) {
        row.expires_at_ms = hf_expiry_from_now(cx->now_ms, set.expiry);
    } else if (set.flags & HF_SET_ABSOLUTE) {
        row.expires_at_ms = hf_expiry_from_wall(cx->store, set.expiry);
    }
    if (row.expires_at_ms != 0 && hf_store_is_overdue(cx->store, row.expires_at_ms))
        hf_store_del(cx->store, set.key);
    else
        hf_store_put(cx->store, set.key, &row);
}

/* ---- GET and its kin ----------------------------------------------------------------------------- */

static void read_get(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_string string;
    struct hf_row row;

    if (!hf_read_row(cx, args->at[1], &row, &string))
        hf_reply_null(out);
    else if (string.len != 0)
        hf_reply_string(out, cx->store, &string, 0, string.len);
    else if (!is_wrong_type(&row, out))
        hf_reply_bulk(out, row.value);
}

static void read_mget(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    size_t start = out->buf.len;
    struct hf_string string;
    struct hf_row row;

    hf_reply_array(out, args->n - 1);
    for (uint32_t i = 1; i < args->n && !hf_read_is_too_long(cx, out, start); i++) {
        if (!hf_read_row(cx, args->at[i], &row, &string) || row.type != HF_TYPE_STRING)
            hf_reply_null(out);
        else if (string.len != 0)
            hf_reply_string(out, cx->store, &string, 0, string.len);
        else
            hf_reply_bulk(out, row.value);
    }
}

static void read_strlen(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_string string;
    struct hf_row row;

    if (!hf_read_string(cx, args->at[1], &row, &string))
        hf_reply_int(out, 0);
    else if (!is_wrong_type(&row, out))
        hf_reply_int(out, (int64_t)string.len);
}

static void read_getrange(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_string string;
    struct hf_row row;
    int64_t start, end, len;

    if (!hf_arg_int64(args, 2, &start) || !hf_arg_int64(args, 3, &end)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return;
    }
    if (!hf_read_string(cx, args->at[1], &row, &string)) {
        hf_reply_bulk_str(out, "");
        return;
    }
    if (is_wrong_type(&row, out))
        return;
    if (start < 0 && end < 0 && start > end) {
        hf_reply_bulk_str(out, "");
        return;
    }
    len = (int64_t)string.len;
    if (start < 0)
        start = start + len < 0 ? 0 : start + len;
    if (end < 0)
        end = end + len < 0 ? 0 : end + len;
    if (end >= len)
        end = len - 1;
    if (start > end || len == 0)
        hf_reply_bulk_str(out, "");
    else
        hf_reply_string(out, cx->store, &string, (uint64_t)start, (uint64_t)(end - start + 1));
}

static int plan_key(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    return 0;
}

static void apply_getdel(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct hf_string string;
    struct hf_row row;

    hf_apply_payload_end(in, "getdel");
    if (!hf_store_find_string(cx->store, key, &row, &string)) {
        hf_reply_null(out);
        return;
    }
    if (is_wrong_type(&row, out))
        return;
    reply_value(cx, &string, out);
    hf_store_del(cx->store, key);
}

static int plan_delifeq(struct hf_plan *plan, const struct hf_args *args)
{
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    return 0;
}

static void apply_delifeq(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in), value = hf_read_slice(in);
    struct hf_string string;
    struct hf_row row;
    bool is_found, is_it;

    if (!hf_reader_done(in))
        return;
    is_found = hf_store_find_string(cx->store, key, &row, &string);
    if (is_found && is_wrong_type(&row, out))
        return;
    is_it = is_found && hf_apply_compare(cx, HF_SET_IFEQ, &string, value);
    if (is_it)
        hf_store_del(cx->store, key);
    hf_reply_int(out, is_it);
}

static int plan_getex(struct hf_plan *plan, const struct hf_args *args)
{
    const struct hf_expiry_unit *unit = NULL;
    enum hf_expiry_kind kind = HF_EXPIRY_UNCHANGED;
    int64_t expiry = 0;
    uint32_t expiry_at = 0;

    for (uint32_t i = 2; i < args->n; i++) {
        const struct hf_expiry_unit *u = hf_arg_expiry_unit(args, i);

        if (hf_arg_is(args, i, "PERSIST") && unit == NULL) {
            kind = HF_EXPIRY_PERSIST;
        } else if (u != NULL && i + 1 < args->n && (unit == NULL || unit == u) && kind != HF_EXPIRY_PERSIST) {
            unit = u;
            kind = u->is_absolute ? HF_EXPIRY_ABSOLUTE : HF_EXPIRY_RELATIVE;
            expiry_at = ++i;
        } else {
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        }
    }
    if (unit != NULL) {
        int rc = hf_plan_expiry(plan, args, expiry_at, unit, &expiry);

        if (rc != 0)
            return rc;
    }
    hf_buf_put_u8(&plan->payload, (uint8_t)kind);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, expiry);
    return 0;
}

static void apply_getex(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint8_t kind = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in);
    int64_t expiry = hf_payload_int64(in);
    struct hf_string string;
    struct hf_row row;

    hf_apply_payload_end(in, "getex");
    if (!hf_store_find_string(cx->store, key, &row, &string)) {
        hf_reply_null(out);
        return;
    }
    if (is_wrong_type(&row, out))
        return;
    reply_value(cx, &string, out);
    if (kind == HF_EXPIRY_UNCHANGED)
        return;
    if (kind == HF_EXPIRY_PERSIST) {
        if (row.expires_at_ms != 0)
            hf_store_touch(cx->store, key, cx->revision, 0);
        return;
    }
    expiry =
        kind == HF_EXPIRY_RELATIVE ? hf_expiry_from_now(cx->now_ms, expiry) : hf_expiry_from_wall(cx->store, expiry);
    if (hf_store_is_overdue(cx->store, expiry))
        hf_store_del(cx->store, key);
    else
        hf_store_touch(cx->store, key, cx->revision, expiry);
}

/* ---- several keys -------------------------------------------------------------------------------- */

static int plan_mset(struct hf_plan *plan, const struct hf_args *args)
{
    if (args->n % 2 == 0)
        return hf_plan_refuse_arity(plan);
    hf_buf_put_u32(&plan->payload, (args->n - 1) / 2);
    for (uint32_t i = 1; i < args->n; i++)
        hf_plan_put_bytes(plan, args->at[i]);
    return 0;
}

static void set_pairs(struct hf_apply_ctx *cx, struct hf_reader *in, uint32_t n)
{
    struct hf_row row = {.type = HF_TYPE_STRING, .version = cx->revision};

    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice key = hf_read_slice(in);

        row.value = hf_read_slice(in);
        hf_store_put(cx->store, key, &row);
    }
}

/* The pairs are walked once without effect, so that a malformed payload stops the node before the first one: how many
 * of the keys are there, and how many of those are locks. */
static void count_taken(struct hf_apply_ctx *cx, struct hf_reader *in, uint32_t n, const char *command,
                        uint32_t *n_present, uint32_t *n_locks)
{
    *n_present = *n_locks = 0;
    for (uint32_t i = 0; i < n && !in->failed; i++) {
        struct hf_slice key = hf_read_slice(in);
        struct hf_string string;
        struct hf_row row;

        (void)hf_read_slice(in);
        if (hf_store_find_string(cx->store, key, &row, &string)) {
            ++*n_present;
            *n_locks += row.type == HF_TYPE_LOCK;
        }
    }
    hf_apply_payload_end(in, command);
}

static void apply_mset(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint32_t n = hf_read_u32(in), n_present, n_locks;
    struct hf_reader pairs = *in;

    count_taken(cx, in, n, "mset", &n_present, &n_locks);
    if (n_locks != 0) {
        hf_reply_error(out, HF_ERR_WRONGTYPE);
        return;
    }
    set_pairs(cx, &pairs, n);
    hf_reply_ok(out);
}

static void apply_msetnx(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint32_t n = hf_read_u32(in), n_present, n_locks;
    struct hf_reader pairs = *in;

    count_taken(cx, in, n, "msetnx", &n_present, &n_locks);
    if (n_present == 0)
        set_pairs(cx, &pairs, n);
    hf_reply_int(out, n_present == 0);
}

/* ---- parts of a value ---------------------------------------------------------------------------- */

static int plan_append(struct hf_plan *plan, const struct hf_args *args)
{
    if (args->at[2].len > HF_STRING_BYTES_MAX)
        return hf_plan_refuse(plan, HF_ERR_STRING_SIZE);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, args->at[2]);
    return 0;
}

/* Whether a write of n bytes at `at` would make the string too long. */
static bool is_too_long(uint64_t at, size_t n)
{
    return at > HF_STRING_BYTES_MAX || n > HF_STRING_BYTES_MAX - at;
}

static void apply_append(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct hf_slice value = hf_read_slice(in);
    struct hf_string string;
    struct hf_row row;

    hf_apply_payload_end(in, "append");
    if (hf_store_find_string(cx->store, key, &row, &string) && is_wrong_type(&row, out))
        return;
    if (is_too_long(string.len, value.len)) {
        hf_reply_error(out, HF_ERR_STRING_SIZE);
        return;
    }
    hf_reply_int(out, (int64_t)(string.len + value.len));
    hf_store_write_string(cx->store, key, cx->revision, string.len, value);
}

static int plan_setrange(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t offset;

    if (!hf_arg_int64(args, 2, &offset))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    if (offset < 0)
        return hf_plan_refuse(plan, HF_ERR_OFFSET);
    if (args->at[3].len != 0 && is_too_long((uint64_t)offset, args->at[3].len))
        return hf_plan_refuse(plan, HF_ERR_STRING_SIZE);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, offset);
    hf_plan_put_bytes(plan, args->at[3]);
    return 0;
}

static void apply_setrange(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint64_t offset = hf_read_u64(in);
    struct hf_slice value = hf_read_slice(in);
    struct hf_string string;
    struct hf_row row;

    hf_apply_payload_end(in, "setrange");
    if (hf_store_find_string(cx->store, key, &row, &string) && is_wrong_type(&row, out))
        return;
    if (value.len == 0) {
        hf_reply_int(out, (int64_t)string.len);
        return;
    }
    if (is_too_long(offset, value.len)) { /* entries of older releases may have it */
        hf_reply_error(out, HF_ERR_STRING_SIZE);
        return;
    }
    hf_reply_int(out, (int64_t)(offset + value.len > string.len ? offset + value.len : string.len));
    hf_store_write_string(cx->store, key, cx->revision, offset, value);
}

/* ---- numbers ------------------------------------------------------------------------------------- */

static int put_incr(struct hf_plan *plan, const struct hf_args *args, int64_t delta)
{
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, delta);
    return 0;
}

static int plan_incr(struct hf_plan *plan, const struct hf_args *args)
{
    return put_incr(plan, args, 1);
}

static int plan_decr(struct hf_plan *plan, const struct hf_args *args)
{
    return put_incr(plan, args, -1);
}

static int plan_incrby(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t delta;

    if (!hf_arg_int64(args, 2, &delta))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    return put_incr(plan, args, delta);
}

static int plan_decrby(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t delta;

    if (!hf_arg_int64(args, 2, &delta))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    if (delta == INT64_MIN)
        return hf_plan_refuse(plan, "ERR decrement would overflow");
    return put_incr(plan, args, -delta);
}

static void apply_incr(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    int64_t delta = hf_payload_int64(in);
    struct hf_string string;
    struct hf_row row = {0};
    int64_t value = 0;
    char text[24];

    hf_apply_payload_end(in, "incrby");
    if (hf_store_find_string(cx->store, key, &row, &string)) {
        if (is_wrong_type(&row, out))
            return;
        if (!hf_parse_int64(hf_store_read_start(cx->store, &string, sizeof text), &value)) {
            hf_reply_error(out, HF_ERR_NOT_INTEGER);
            return;
        }
    } else {
        row = (struct hf_row){0};
    }
    if (ckd_add(&value, value, delta)) {
        hf_reply_error(out, HF_ERR_OVERFLOW);
        return;
    }
    row.type = HF_TYPE_STRING;
    row.version = cx->revision;
    row.value = hf_slice(text, hf_format_int64(text, value));
    hf_store_put(cx->store, key, &row);
    hf_reply_int(out, value);
}

#define ERR_NAN "ERR increment would produce NaN or Infinity"

static int plan_incrbyfloat(struct hf_plan *plan, const struct hf_args *args)
{
    char text[HF_DECIMAL_TEXT_MAX];
    struct hf_decimal delta;

    switch (hf_decimal_parse(&delta, args->at[2])) {
    case HF_DECIMAL_OK:
        break;
    case HF_DECIMAL_INFINITE:
        return hf_plan_refuse(plan, ERR_NAN);
    case HF_DECIMAL_INVALID:
        return hf_plan_refuse(plan, HF_ERR_NOT_FLOAT);
    }
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, hf_slice(text, hf_decimal_format(&delta, text)));
    return 0;
}

static void apply_incrbyfloat(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    struct hf_slice delta_text = hf_read_slice(in);
    struct hf_decimal delta, value = {0};
    struct hf_string string;
    struct hf_row row = {0};
    char text[HF_DECIMAL_TEXT_MAX];

    hf_apply_payload_end(in, "incrbyfloat");
    if (hf_decimal_parse(&delta, delta_text) != HF_DECIMAL_OK)
        hf_fatal("apply: an incrbyfloat command has no number: this node cannot apply the log");
    if (hf_store_find_string(cx->store, key, &row, &string)) {
        if (is_wrong_type(&row, out))
            return;
        switch (hf_decimal_parse(&value, hf_store_read_start(cx->store, &string, HF_DECIMAL_INPUT_MAX + 1))) {
        case HF_DECIMAL_OK:
            break;
        case HF_DECIMAL_INFINITE:
            hf_reply_error(out, ERR_NAN);
            return;
        case HF_DECIMAL_INVALID:
            hf_reply_error(out, HF_ERR_NOT_FLOAT);
            return;
        }
    } else {
        row = (struct hf_row){0};
    }
    if (!hf_decimal_add(&value, &delta)) {
        hf_reply_error(out, ERR_NAN);
        return;
    }
    row.type = HF_TYPE_STRING;
    row.version = cx->revision;
    row.value = hf_slice(text, hf_decimal_format(&value, text));
    hf_store_put(cx->store, key, &row);
    hf_reply_bulk(out, row.value);
}

static void events_of_set(const struct hf_feed_record *r, struct hf_event events[2])
{
    if (r->detail[0] & (HF_SET_RELATIVE | HF_SET_ABSOLUTE))
        events[1] = (struct hf_event){HF_EVENTS_GENERIC, "expire"};
}

static void events_of_getex(const struct hf_feed_record *r, struct hf_event events[2])
{
    if (!r->change.has_expiry)
        events[0].name = "persist";
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_string[] = {
    {
        .name = "set",
        .op = HF_OP_SET,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ONE_KEY,
        .plan = plan_set,
        .apply = apply_set,
        HF_PLANNED(KEY, 2),
        HF_EVENT(STRING, "set"),
        .events.refine = events_of_set,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Sets the string value of a key, replacing any previous value and expiry. If a condition "
                           "(absent, present, value or digest equal or not equal) is not met, nothing changes.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args =
                    "key:key value:string [NX | XX | IFEQ comparison-value:string | IFNE comparison-value:string | "
                    "IFDEQ comparison-digest:string | IFDNE comparison-digest:string] [GET] [EX seconds:integer | PX "
                    "milliseconds:integer | EXAT unix-time-seconds:unix-time | PXAT "
                    "unix-time-milliseconds:unix-time | KEEPTTL]"},
    },
    {
        .name = "setnx",
        .op = HF_OP_SETNX,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_setnx,
        .apply = apply_set,
        HF_PLANNED(KEY, 2),
        HF_EVENT(STRING, "set"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Sets the string value of a key only when the key does not exist.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key value:string"},
    },
    {
        .name = "setex",
        .op = HF_OP_SETEX,
        .arity = 4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ONE_KEY,
        .plan = plan_setex,
        .apply = apply_set,
        HF_PLANNED(KEY, 2),
        HF_EVENT(STRING, "set"),
        .events.refine = events_of_set,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Sets the string value and the expiry in seconds of a key.",
                .since = "2.0.0",
                .complexity = "O(1)",
                .args = "key:key seconds:integer value:string"},
    },
    {
        .name = "psetex",
        .op = HF_OP_PSETEX,
        .arity = 4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ONE_KEY,
        .plan = plan_psetex,
        .apply = apply_set,
        HF_PLANNED(KEY, 2),
        HF_EVENT(STRING, "set"),
        .events.refine = events_of_set,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Sets the string value and the expiry in milliseconds of a key.",
                .since = "2.6.0",
                .complexity = "O(1)",
                .args = "key:key milliseconds:integer value:string"},
    },
    {
        .name = "getset",
        .op = HF_OP_GETSET,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_getset,
        .apply = apply_set,
        HF_PLANNED(KEY, 2),
        HF_EVENT(STRING, "set"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Returns the previous string value of a key after setting it to a new one.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key value:string"},
    },
    {
        .name = "get",
        .arity = 2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_get,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Returns the string value of a key.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "getdel",
        .op = HF_OP_GETDEL,
        .arity = 2,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_key,
        .apply = apply_getdel,
        HF_PLANNED(KEY, 0),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Returns the string value of a key and deletes the key.",
                .since = "6.2.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "delifeq",
        .op = HF_OP_DELIFEQ,
        .level = HF_LEVEL_LOCKS,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_delifeq,
        .apply = apply_delifeq,
        HF_PLANNED(KEY, 0),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Deletes a key if its value equals the argument. Returns 1 if it was deleted, otherwise 0. "
                           "Use it to release a lock acquired with SET NX.",
                .since = "9.0.0",
                .complexity = "O(1)",
                .args = "key:key value:string"},
    },
    {
        .name = "getex",
        .op = HF_OP_GETEX,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_getex,
        .apply = apply_getex,
        HF_PLANNED(KEY, 1),
        HF_EVENT(GENERIC, "expire"),
        .events.is_del_only = true,
        .events.refine = events_of_getex,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Returns the string value of a key and sets or removes its expiry.",
                .since = "6.2.0",
                .complexity = "O(1)",
                .args = "key:key [EX seconds:integer | PX milliseconds:integer | EXAT unix-time-seconds:unix-time | "
                        "PXAT unix-time-milliseconds:unix-time | PERSIST]"},
    },
    {
        .name = "mget",
        .arity = -2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ALL_KEYS,
        .read = read_mget,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Returns the string values of one or more keys at one point in time.",
                .since = "1.0.0",
                .complexity = "O(N) for N keys",
                .args = "key:key..."},
    },
    {
        .name = "mset",
        .op = HF_OP_MSET,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ALL_PAIRS,
        .plan = plan_mset,
        .apply = apply_mset,
        HF_PLANNED(PAIRS, 0),
        HF_EVENT(STRING, "set"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Atomically sets the string values of one or more keys.",
                .since = "1.0.1",
                .complexity = "O(N) for N keys",
                .args = "(key:key value:string)..."},
    },
    {
        .name = "msetnx",
        .op = HF_OP_MSETNX,
        .arity = -3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ALL_PAIRS,
        .plan = plan_mset,
        .apply = apply_msetnx,
        HF_PLANNED(PAIRS, 0),
        HF_EVENT(STRING, "set"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Sets the string values of one or more keys only when none of them exists.",
                .since = "1.0.1",
                .complexity = "O(N) for N keys",
                .args = "(key:key value:string)..."},
    },
    {
        .name = "append",
        .op = HF_OP_APPEND,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_append,
        .apply = apply_append,
        HF_PLANNED(KEY, 0),
        HF_EVENT(STRING, "append"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Appends to the string value of a key, creating it when it is absent.",
                .since = "2.0.0",
                .complexity = "O(N) in the length of the new value",
                .args = "key:key value:string"},
    },
    {
        .name = "strlen",
        .arity = 2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_strlen,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Returns the length of a string value.",
                .since = "2.2.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "getrange",
        .arity = 4,
        .flags = HF_CMD_READ,
        .keys = HF_ONE_KEY,
        .read = read_getrange,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Returns a part of the string value of a key.",
                .since = "2.4.0",
                .complexity = "O(N) in the length of the part",
                .args = "key:key start:integer end:integer"},
    },
    {
        .name = "substr",
        .arity = 4,
        .flags = HF_CMD_READ,
        .keys = HF_ONE_KEY,
        .read = read_getrange,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Returns a part of the string value of a key (older name of GETRANGE).",
                .since = "1.0.0",
                .complexity = "O(N) in the length of the part",
                .args = "key:key start:integer end:integer"},
    },
    {
        .name = "setrange",
        .op = HF_OP_SETRANGE,
        .arity = 4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_ONE_KEY,
        .plan = plan_setrange,
        .apply = apply_setrange,
        HF_PLANNED(KEY, 0),
        HF_EVENT(STRING, "setrange"),
        .doc = {.group = HF_GROUP_STRING,
                .summary =
                    "Overwrites a part of the string value of a key, padding it with zero bytes where it is shorter.",
                .since = "2.2.0",
                .complexity = "O(N) in the length of the new value",
                .args = "key:key offset:integer value:string"},
    },
    {
        .name = "incr",
        .op = HF_OP_INCR,
        .arity = 2,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_incr,
        .apply = apply_incr,
        HF_PLANNED(KEY, 0),
        HF_EVENT(STRING, "incrby"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Increments the integer value of a key by one. An absent key counts as 0.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "decr",
        .op = HF_OP_DECR,
        .arity = 2,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_decr,
        .apply = apply_incr,
        HF_PLANNED(KEY, 0),
        HF_EVENT(STRING, "incrby"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Like INCR, but decrements the value.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key"},
    },
    {
        .name = "incrby",
        .op = HF_OP_INCRBY,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_incrby,
        .apply = apply_incr,
        HF_PLANNED(KEY, 0),
        HF_EVENT(STRING, "incrby"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Increments the integer value of a key by a number. An absent key counts as 0.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key increment:integer"},
    },
    {
        .name = "decrby",
        .op = HF_OP_DECRBY,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_decrby,
        .apply = apply_incr,
        HF_PLANNED(KEY, 0),
        HF_EVENT(STRING, "incrby"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Like INCRBY, but decrements the value.",
                .since = "1.0.0",
                .complexity = "O(1)",
                .args = "key:key decrement:integer"},
    },
    {
        .name = "incrbyfloat",
        .op = HF_OP_INCRBYFLOAT,
        .arity = 3,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_incrbyfloat,
        .apply = apply_incrbyfloat,
        HF_PLANNED(KEY, 0),
        HF_EVENT(STRING, "incrbyfloat"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Increments the value of a key by a decimal number, in exact decimal arithmetic. An absent "
                           "key counts as 0.",
                .since = "2.6.0",
                .complexity = "O(1)",
                .args = "key:key increment:double"},
    },
    {.name = NULL},
};
