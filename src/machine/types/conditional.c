/* conditional.c: conditional string writes: DELEX, MSETEX, INCREX and the comparisons of SET. Also DIGEST, which
 * returns a short value to compare with. If a condition is not met, nothing changes. */
#include "types/conditional.h"

#include "command/args.h"
#include "command/feed.h"
#include "command/rows.h"
#include "types/collection.h"
#include "types/decimal.h"
#include "types/types.h"

#include "base/hash.h"
#include "base/util.h"
#include "store/hold.h"

#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>

/* ---- comparisons --------------------------------------------------------------------------------- */

#define DIGEST_DIGITS     16u
#define DIGEST_PART_BYTES (1u << 20) /* of a long string are in memory at a time */

unsigned hf_arg_comparison(const struct hf_args *args, uint32_t i)
{
    static const struct {
        const char *word;
        unsigned flag;
    } comparisons[] = {{"IFEQ", HF_SET_IFEQ}, {"IFNE", HF_SET_IFNE}, {"IFDEQ", HF_SET_IFDEQ}, {"IFDNE", HF_SET_IFDNE}};

    for (size_t k = 0; k < sizeof comparisons / sizeof comparisons[0]; k++)
        if (hf_arg_is(args, i, comparisons[k].word))
            return comparisons[k].flag;
    return 0;
}

bool hf_plan_may_compare(struct hf_plan *plan, unsigned comparison, struct hf_slice with)
{
    uint64_t digest;
    bool is_digest = with.len == DIGEST_DIGITS && hf_parse_hex_u64(with, &digest);

    if (!(comparison & HF_SET_BY_DIGEST))
        return true;
    if (!is_digest)
        hf_plan_refuse(plan, "ERR must be exactly 16 hexadecimal characters");
    return is_digest;
}

/* XXH3 with 64 bits, the same on all machines. */
static void format_digest(struct hf_store *s, const struct hf_string *string, char text[DIGEST_DIGITS + 1])
{
    struct hf_hasher state;

    hf_hasher_start(&state, 0);
    for (uint64_t at = 0; at < string->len;) {
        uint64_t left = string->len - at;
        struct hf_slice part = hf_store_read_string(s, string, at, left < DIGEST_PART_BYTES ? left : DIGEST_PART_BYTES);

        if (part.len == 0)
            break; /* the store has failed, and says so */
        hf_hasher_add(&state, part.ptr, part.len);
        at += part.len;
    }
    snprintf(text, DIGEST_DIGITS + 1, "%016" PRIx64, hf_hasher_get64(&state));
}

bool hf_apply_compare(struct hf_apply_ctx *cx, unsigned comparison, const struct hf_string *string,
                      struct hf_slice with)
{
    bool is_equal = false;
    char digest[DIGEST_DIGITS + 1];

    if (string != NULL && (comparison & HF_SET_BY_DIGEST)) {
        format_digest(cx->store, string, digest);
        is_equal = hf_slice_is(with, digest); /* in any case */
    } else if (string != NULL) {
        /* No more of a long string than is needed. */
        is_equal = hf_slice_eq(hf_store_read_start(cx->store, string, with.len + 1), with);
    }
    return is_equal == ((comparison & (HF_SET_IFEQ | HF_SET_IFDEQ)) != 0);
}

static void read_digest(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    char digest[DIGEST_DIGITS + 1];
    struct hf_string string;
    struct hf_row row;

    if (!hf_read_string(cx, args->at[1], &row, &string)) {
        hf_reply_null(out);
    } else if (row.type != HF_TYPE_STRING) {
        hf_reply_error(out, HF_ERR_WRONGTYPE);
    } else {
        format_digest(cx->store, &string, digest);
        hf_reply_bulk_str(out, digest);
    }
}

/* ---- DELEX --------------------------------------------------------------------------------------- */

static int plan_delex(struct hf_plan *plan, const struct hf_args *args)
{
    unsigned comparison = hf_arg_comparison(args, 2);
    struct hf_slice with = {0};

    if (args->n != 2 && args->n != 4)
        return hf_plan_refuse_arity(plan);
    if (args->n == 4) {
        if (comparison == 0)
            return hf_plan_refuse(plan, "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
        with = args->at[3];
        if (!hf_plan_may_compare(plan, comparison, with))
            return HF_E_INVALID;
    }
    hf_buf_put_u16(&plan->payload, (uint16_t)comparison);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_bytes(plan, with);
    return 0;
}

static void apply_delex(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned comparison = hf_read_u16(in);
    struct hf_slice key = hf_read_slice(in), with = hf_read_slice(in);
    struct hf_string string;
    struct hf_row row;
    bool may;

    if (!hf_reader_done(in))
        return;
    may = hf_store_find_string(cx->store, key, &row, &string);
    if (may && comparison != 0) {
        if (row.type != HF_TYPE_STRING) {
            hf_reply_error(out, "ERR Key should be of string type if conditions are specified");
            return;
        }
        may = hf_apply_compare(cx, comparison, &string, with);
    }
    if (may)
        hf_store_del(cx->store, key);
    hf_reply_int(out, may);
}

/* ---- expiry -------------------------------------------------------------------------------------- */

/* How a write sets the expiry of what it puts. */
struct expiry {
    enum hf_expiry_kind kind;
    int64_t ms;
};

static int plan_expiry(struct hf_plan *plan, const struct hf_args *args, uint32_t at, const struct hf_expiry_unit *unit,
                       struct expiry *expiry)
{
    if (unit == NULL)
        return 0;
    expiry->kind = unit->is_absolute ? HF_EXPIRY_ABSOLUTE : HF_EXPIRY_RELATIVE;
    return hf_plan_expiry(plan, args, at, unit, &expiry->ms);
}

/* old: what the key holds, NULL = nothing. What would have expired is deleted. */
static void put_string(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_slice value, const struct expiry *expiry,
                       const struct hf_row *old)
{
    struct hf_row row = {.type = HF_TYPE_STRING, .version = cx->revision, .value = value};

    if (expiry->kind == HF_EXPIRY_UNCHANGED && old != NULL) {
        row.expires_at_ms = old->expires_at_ms;
        row.lease = old->lease;
    } else if (expiry->kind == HF_EXPIRY_RELATIVE) {
        row.expires_at_ms = hf_expiry_from_now(cx->now_ms, expiry->ms);
    } else if (expiry->kind == HF_EXPIRY_ABSOLUTE) {
        row.expires_at_ms = hf_expiry_from_wall(cx->store, expiry->ms);
    }
    if (row.expires_at_ms != 0 && hf_store_is_overdue(cx->store, row.expires_at_ms))
        hf_store_del(cx->store, key);
    else
        hf_store_put(cx->store, key, &row);
}

/* ---- MSETEX -------------------------------------------------------------------------------------- */

static int plan_msetex(struct hf_plan *plan, const struct hf_args *args)
{
    struct expiry expiry = {.kind = HF_EXPIRY_PERSIST};
    const struct hf_expiry_unit *unit = NULL;
    uint32_t expiry_at = 0, behind;
    unsigned condition = 0;
    int64_t n;
    int rc;

    if (!hf_arg_int64(args, 1, &n) || n < 1 || n > INT32_MAX)
        return hf_plan_refuse(plan, "ERR invalid numkeys value");
    if (n > (args->n - 2) / 2)
        return hf_plan_refuse(plan, "ERR wrong number of key-value pairs");
    behind = 2 + 2 * (uint32_t)n;
    /* As with SET, an option may be repeated, and two of a kind that differ may not be given together. */
    for (uint32_t i = behind; i < args->n; i++) {
        const struct hf_expiry_unit *u = hf_arg_expiry_unit(args, i);
        unsigned c = hf_arg_is(args, i, "NX") ? HF_SET_NX : hf_arg_is(args, i, "XX") ? HF_SET_XX : 0;

        if (c != 0 && (condition == 0 || condition == c)) {
            condition = c;
        } else if (hf_arg_is(args, i, "KEEPTTL") && unit == NULL) {
            expiry.kind = HF_EXPIRY_UNCHANGED;
        } else if (u != NULL && i + 1 < args->n && (unit == NULL || unit == u) && expiry.kind == HF_EXPIRY_PERSIST) {
            unit = u;
            expiry_at = ++i;
        } else {
            return hf_plan_refuse(plan, HF_ERR_SYNTAX);
        }
    }
    rc = plan_expiry(plan, args, expiry_at, unit, &expiry);
    if (rc != 0)
        return rc;
    hf_buf_put_u8(&plan->payload, (uint8_t)condition);
    hf_buf_put_u8(&plan->payload, (uint8_t)expiry.kind);
    hf_plan_put_int64(plan, expiry.ms);
    hf_buf_put_u32(&plan->payload, (uint32_t)n);
    for (uint32_t i = 2; i < behind; i++)
        hf_plan_put_bytes(plan, args->at[i]);
    return 0;
}

/* Whether all keys are as the condition wants them. *has_lock: one of them holds a lock. */
static bool are_keys_met(struct hf_apply_ctx *cx, unsigned condition, struct hf_reader pairs, uint32_t n,
                         bool *has_lock)
{
    bool is_met = true;

    *has_lock = false;
    for (uint32_t i = 0; i < n && is_met; i++) {
        struct hf_slice key = hf_read_slice(&pairs);
        struct hf_row row;
        bool is_found = hf_store_peek(cx->store, key, &row);

        (void)hf_read_slice(&pairs);
        *has_lock = *has_lock || (is_found && row.type == HF_TYPE_LOCK);
        is_met = condition == 0 || is_found == (condition == HF_SET_XX);
    }
    return is_met;
}

static void apply_msetex(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned condition = hf_read_u8(in);
    struct expiry expiry = {.kind = hf_read_u8(in)};
    uint32_t n;
    struct hf_reader pairs;
    bool has_lock, may;

    expiry.ms = hf_payload_int64(in);
    pairs = hf_payload_items(in, 2, &n);
    if (!hf_reader_done(in))
        return;
    may = are_keys_met(cx, condition, pairs, n, &has_lock);
    if (may && has_lock) {
        hf_reply_error(out, HF_ERR_WRONGTYPE);
        return;
    }
    for (uint32_t i = 0; i < n && may; i++) {
        struct hf_slice key = hf_read_slice(&pairs), value = hf_read_slice(&pairs);
        struct hf_row old;
        bool is_found = expiry.kind == HF_EXPIRY_UNCHANGED && hf_store_peek(cx->store, key, &old);

        put_string(cx, key, value, &expiry, is_found ? &old : NULL);
    }
    hf_reply_int(out, may);
}

/* ---- INCREX: arguments --------------------------------------------------------------------------- */

/* Places of arguments, 0 = not given. */
struct increx_words {
    uint32_t by, lower, upper, expiry;
    const struct hf_expiry_unit *unit;
    unsigned flags; /* hf_increx_flags */
    bool is_persistent;
};

/* The place to note for an option that a number follows. */
static uint32_t *number_of(const struct hf_args *args, uint32_t i, struct increx_words *w)
{
    if (hf_arg_is(args, i, "BYINT") || hf_arg_is(args, i, "BYFLOAT"))
        return &w->by;
    if (hf_arg_is(args, i, "LBOUND"))
        return &w->lower;
    if (hf_arg_is(args, i, "UBOUND"))
        return &w->upper;
    return hf_arg_expiry_unit(args, i) != NULL && !w->is_persistent ? &w->expiry : NULL;
}

/* Unlike those of SET, no option may be repeated. */
static bool parse_increx(const struct hf_args *args, struct increx_words *w)
{
    for (uint32_t i = 2; i < args->n; i++) {
        uint32_t *number = number_of(args, i, w);
        unsigned flag = hf_arg_is(args, i, "SATURATE") ? HF_INCREX_SATURATE
                        : hf_arg_is(args, i, "ENX")    ? HF_INCREX_ENX
                                                       : 0;

        if (number != NULL && *number == 0 && i + 1 < args->n) {
            if (number == &w->by && hf_arg_is(args, i, "BYFLOAT"))
                w->flags |= HF_INCREX_FLOAT;
            if (number == &w->expiry)
                w->unit = hf_arg_expiry_unit(args, i);
            *number = ++i;
        } else if (flag != 0 && !(w->flags & flag) && !(flag == HF_INCREX_ENX && w->is_persistent)) {
            w->flags |= flag;
        } else if (hf_arg_is(args, i, "PERSIST") && !w->is_persistent && w->unit == NULL &&
                   !(w->flags & HF_INCREX_ENX)) {
            w->is_persistent = true;
        } else {
            return false;
        }
    }
    return true;
}

#define ERR_BOUNDS "ERR LBOUND can't be greater than UBOUND"

static int plan_integers(struct hf_plan *plan, const struct hf_args *args, const struct increx_words *w)
{
    int64_t by = 1, lower = INT64_MIN, upper = INT64_MAX;

    if (w->by != 0 && !hf_arg_int64(args, w->by, &by))
        return hf_plan_refuse(plan, "ERR Increment is not an integer or out of range");
    if (w->lower != 0 && !hf_arg_int64(args, w->lower, &lower))
        return hf_plan_refuse(plan, "ERR LBOUND is not an integer or out of range");
    if (w->upper != 0 && !hf_arg_int64(args, w->upper, &upper))
        return hf_plan_refuse(plan, "ERR UBOUND is not an integer or out of range");
    if (lower > upper)
        return hf_plan_refuse(plan, ERR_BOUNDS);
    hf_plan_put_int64(plan, by);
    hf_plan_put_int64(plan, lower);
    hf_plan_put_int64(plan, upper);
    return 0;
}

/* A decimal number, or more or less than any. */
struct number {
    int infinite; /* -1, 1; 0: the decimal counts */
    struct hf_decimal decimal;
};

static bool parse_number(struct hf_slice text, struct number *number)
{
    enum hf_decimal_parse_result rc = hf_decimal_parse(&number->decimal, text);

    number->infinite = rc != HF_DECIMAL_INFINITE ? 0 : text.ptr[0] == '-' ? -1 : 1;
    return rc != HF_DECIMAL_INVALID;
}

static int compare_numbers(const struct number *a, const struct number *b)
{
    if (a->infinite != 0 || b->infinite != 0)
        return a->infinite - b->infinite;
    return hf_decimal_compare(&a->decimal, &b->decimal);
}

static void put_number(struct hf_plan *plan, const struct number *number)
{
    char text[HF_DECIMAL_TEXT_MAX];

    if (number->infinite != 0)
        hf_plan_put_bytes(plan, hf_slice_str(number->infinite < 0 ? "-inf" : "inf"));
    else
        hf_plan_put_bytes(plan, hf_slice(text, hf_decimal_format(&number->decimal, text)));
}

static int plan_decimals(struct hf_plan *plan, const struct hf_args *args, const struct increx_words *w)
{
    struct number by, lower = {.infinite = -1}, upper = {.infinite = 1};

    if (!parse_number(args->at[w->by], &by))
        return hf_plan_refuse(plan, "ERR Increment is not a valid float");
    if (by.infinite != 0)
        return hf_plan_refuse(plan, "ERR BYFLOAT increment cannot be Infinity");
    if (w->lower != 0 && !parse_number(args->at[w->lower], &lower))
        return hf_plan_refuse(plan, "ERR LBOUND is not a valid float");
    if (w->upper != 0 && !parse_number(args->at[w->upper], &upper))
        return hf_plan_refuse(plan, "ERR UBOUND is not a valid float");
    if (compare_numbers(&lower, &upper) > 0 || (w->lower != 0 && w->upper == 0 && lower.infinite > 0) ||
        (w->upper != 0 && w->lower == 0 && upper.infinite < 0))
        return hf_plan_refuse(plan, ERR_BOUNDS);
    put_number(plan, &by);
    put_number(plan, &lower);
    put_number(plan, &upper);
    return 0;
}

static int plan_increx(struct hf_plan *plan, const struct hf_args *args)
{
    struct increx_words w = {0};
    struct expiry expiry = {.kind = HF_EXPIRY_UNCHANGED};
    int rc;

    if (!parse_increx(args, &w))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if ((w.flags & HF_INCREX_ENX) && w.unit == NULL)
        return hf_plan_refuse(plan, "ERR ENX flag requires an expiration");
    if (w.is_persistent)
        expiry.kind = HF_EXPIRY_PERSIST;
    rc = plan_expiry(plan, args, w.expiry, w.unit, &expiry);
    if (rc != 0)
        return rc;
    hf_buf_put_u8(&plan->payload, (uint8_t)w.flags);
    hf_buf_put_u8(&plan->payload, (uint8_t)expiry.kind);
    hf_plan_put_int64(plan, expiry.ms);
    hf_plan_put_bytes(plan, args->at[1]);
    return w.flags & HF_INCREX_FLOAT ? plan_decimals(plan, args, &w) : plan_integers(plan, args, &w);
}

/* ---- INCREX: counting ---------------------------------------------------------------------------- */

enum { BY, LOWER, UPPER, N_NUMBERS };

/* Both reply with the new number and what was added, and return the length of its text; 0: the key stays as it is. */

static size_t count_integer(struct hf_slice text, const int64_t n[N_NUMBERS], bool saturates, char *out_text,
                            struct hf_reply *out)
{
    int64_t old, sum, added;
    bool is_outside;

    if (!hf_parse_int64(text, &old)) {
        hf_reply_error(out, HF_ERR_NOT_INTEGER);
        return 0;
    }
    is_outside = ckd_add(&sum, old, n[BY]);
    if (is_outside)
        sum = n[BY] < 0 ? INT64_MIN : INT64_MAX;
    is_outside = is_outside || sum < n[LOWER] || sum > n[UPPER];
    if (is_outside && !saturates)
        sum = old;
    else if (is_outside)
        sum = sum < n[LOWER] ? n[LOWER] : sum > n[UPPER] ? n[UPPER] : sum;
    if (ckd_sub(&added, sum, old)) {
        hf_reply_error(out, "ERR applied increment would overflow");
        return 0;
    }
    hf_reply_array(out, 2);
    hf_reply_int(out, sum);
    hf_reply_int(out, added);
    return is_outside && !saturates ? 0 : hf_format_int64(out_text, sum);
}

static size_t count_decimal(struct hf_slice text, const struct number n[N_NUMBERS], bool saturates, char *out_text,
                            struct hf_reply *out)
{
    struct number old, sum;
    struct hf_decimal added;
    char added_text[HF_DECIMAL_TEXT_MAX];
    bool is_outside;
    size_t len;

    if (!parse_number(text, &old) || old.infinite != 0) {
        hf_reply_error(out, old.infinite != 0 ? "ERR value cannot be Infinity" : HF_ERR_NOT_FLOAT);
        return 0;
    }
    sum = old;
    if (!hf_decimal_add(&sum.decimal, &n[BY].decimal))
        sum.infinite = n[BY].decimal.is_negative ? -1 : 1;
    is_outside = sum.infinite != 0 || compare_numbers(&sum, &n[LOWER]) < 0 || compare_numbers(&sum, &n[UPPER]) > 0;
    if (is_outside && !saturates)
        sum = old;
    else if (is_outside)
        sum = compare_numbers(&sum, &n[LOWER]) < 0 ? n[LOWER] : n[UPPER];
    added = old.decimal;
    hf_decimal_negate(&added);
    if (sum.infinite != 0 || !hf_decimal_add(&added, &sum.decimal)) {
        hf_reply_error(out, "ERR applied increment would be Infinity");
        return 0;
    }
    len = hf_decimal_format(&sum.decimal, out_text);
    hf_reply_array(out, 2);
    hf_reply_double_text(out, hf_slice(out_text, len));
    hf_reply_double_text(out, hf_slice(added_text, hf_decimal_format(&added, added_text)));
    return is_outside && !saturates ? 0 : len;
}

static void apply_increx(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = hf_read_u8(in);
    struct expiry expiry = {.kind = hf_read_u8(in)};
    struct number decimals[N_NUMBERS];
    int64_t integers[N_NUMBERS];
    bool is_decimal = (flags & HF_INCREX_FLOAT) != 0, saturates = (flags & HF_INCREX_SATURATE) != 0, is_found;
    struct hf_slice key, value = hf_slice_str("0");
    struct hf_string string;
    struct hf_row old;
    char text[HF_DECIMAL_TEXT_MAX];
    size_t len;

    expiry.ms = hf_payload_int64(in);
    key = hf_read_slice(in);
    for (int i = 0; i < N_NUMBERS && !in->failed; i++) {
        if (!is_decimal)
            integers[i] = hf_payload_int64(in);
        else if (!parse_number(hf_read_slice(in), &decimals[i]))
            in->failed = true;
    }
    if (!hf_reader_done(in))
        return;
    is_found = hf_store_find_string(cx->store, key, &old, &string);
    if (is_found && old.type != HF_TYPE_STRING) {
        hf_reply_error(out, HF_ERR_WRONGTYPE);
        return;
    }
    if (is_found)
        value = hf_store_read_start(cx->store, &string, HF_DECIMAL_INPUT_MAX + 1);
    len = is_decimal ? count_decimal(value, decimals, saturates, text, out)
                     : count_integer(value, integers, saturates, text, out);
    if (len == 0)
        return;
    if ((flags & HF_INCREX_ENX) && is_found && old.expires_at_ms != 0)
        expiry.kind = HF_EXPIRY_UNCHANGED;
    put_string(cx, key, hf_slice(text, len), &expiry, is_found ? &old : NULL);
}

static void events_of_msetex(const struct hf_feed_record *r, struct hf_event events[2])
{
    if (r->detail[1] == HF_EXPIRY_UNCHANGED || !r->change.has_expiry)
        return;
    events[1] = events[0]; /* the order is the reverse of SET's */
    events[0] = (struct hf_event){HF_EVENTS_GENERIC, "expire"};
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define EXPIRIES                                                                                                       \
    "EX seconds:integer | PX milliseconds:integer | EXAT unix-time-seconds:unix-time | PXAT "                          \
    "unix-time-milliseconds:unix-time"

const struct hf_command hf_commands_conditional[] = {
    {
        .name = "delex",
        .op = HF_OP_DELEX,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_delex,
        .apply = apply_delex,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Deletes a key, optionally only if its value or digest equals (IFEQ, IFDEQ) or differs from "
                           "(IFNE, IFDNE) the argument. Returns 1 if it was deleted, otherwise 0.",
                .since = "8.4.0",
                .complexity = "O(1), with a digest O(N) in the length of the string",
                .args = "key:key [IFEQ ifeq-value:string | IFNE ifne-value:string | IFDEQ ifdeq-digest:string | "
                        "IFDNE ifdne-digest:string]"},
    },
    {
        .name = "digest",
        .level = HF_LEVEL_COLLECTIONS,
        .arity = 2,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_digest,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Returns the digest of a string: XXH3 with 64 bits, as 16 hexadecimal digits.",
                .since = "8.4.0",
                .complexity = "O(N) in the length of the string",
                .args = "key:key"},
    },
    {
        .name = "msetex",
        .op = HF_OP_MSETEX,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -4,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM,
        .keys = HF_COUNTED_PAIRS(1),
        .plan = plan_msetex,
        .apply = apply_msetex,
        HF_EVENT(STRING, "set"),
        .events.refine = events_of_msetex,
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Sets several string keys with one expiry, optionally only if all of them exist (XX) or "
                           "none does (NX). Returns 1, or 0 if nothing was set.",
                .since = "8.4.0",
                .complexity = "O(N) for N keys",
                .args = "numkeys:integer (key:key value:string)... [NX | XX] [" EXPIRIES " | KEEPTTL]"},
    },
    {
        .name = "increx",
        .op = HF_OP_INCREX,
        .level = HF_LEVEL_COLLECTIONS,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_increx,
        .apply = apply_increx,
        HF_EVENT(STRING, "incrby"),
        .doc = {.group = HF_GROUP_STRING,
                .summary = "Increments the number at a key (by 1 by default) and returns the new value and the "
                           "increment applied. If the result is out of bounds, nothing changes and the increment is 0; "
                           "with SATURATE, it is clamped to the bound. ENX sets the expiry only if the key has none.",
                .since = "8.8.0",
                .complexity = "O(1)",
                .args = "key:key [BYFLOAT float:double | BYINT integer:integer] [LBOUND lowerbound:string] [UBOUND "
                        "upperbound:string] [SATURATE] [" EXPIRIES " | PERSIST] [ENX]"},
    },
    {.name = NULL},
};
