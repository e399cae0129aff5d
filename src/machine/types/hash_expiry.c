/* hash_expiry.c: expiry of hash fields. Like a key, a field expires at a log time and is removed by hf_store_expire.
 * The key is deleted with its last field. */
#include "types/collection.h"

#include "command/args.h"
#include "command/feed.h"
#include "command/ops.h"
#include "command/rows.h"
#include "store/hold.h"
#include "types/types.h"

/* Redis keeps the end of a field in 46 bits: the year 4199. A relative one must stay below that with any clock of this
 * century, since the log time of the entry is not known yet. */
#define FIELD_TIME_MS_MAX ((1ll << 46) - 1)
#define CENTURY_END_MS    4102444800000ll

#define ERR_NO_FIELDS  "ERR missing FIELDS argument"
#define ERR_WORDS      "ERR wrong number of arguments"
#define ERR_TIME       "ERR invalid expire time, must be >= 0"
#define ERR_NO_TIME    "ERR missing expire time"
#define ERR_FIELDS_AT  "ERR Mandatory argument FIELDS is missing or not at the right position"
#define ERR_NUMFIELDS  "ERR Number of fields must be a positive integer"
#define ERR_MISMATCH   "ERR The `numfields` parameter must match the number of arguments"
#define ERR_ZERO       "ERR Parameter `numFields` should be greater than 0"
#define ERR_INVALID    "ERR invalid number of fields"
#define ERR_FEW        "ERR FIELDS requires at least numfields and one field argument"
#define ERR_TWICE      "ERR FIELDS keyword specified multiple times"
#define ERR_CONDITIONS "ERR Multiple condition flags specified"

/* What stands for a field in replies. */
enum field_state {
    FIELD_ABSENT = -2,
    FIELD_HAS_NO_EXPIRY = -1, /* TTL and its kin, HPERSIST */
    FIELD_REFUSED = 0,        /* the condition is not met */
    FIELD_CHANGED = 1,
    FIELD_DELETED = 2, /* the time is over */
};

/* ---- arguments ----------------------------------------------------------------------------------- */

static int plan_time(struct hf_plan *plan, const struct hf_args *args, uint32_t i, bool is_seconds, bool is_absolute,
                     int64_t *ms)
{
    int64_t max = is_absolute ? FIELD_TIME_MS_MAX : FIELD_TIME_MS_MAX - CENTURY_END_MS;

    if (!hf_arg_int64(args, i, ms))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    if (*ms < 0)
        return hf_plan_refuse(plan, ERR_TIME);
    if (*ms > (is_seconds ? max / 1000 : max))
        return hf_plan_refuse_expire(plan);
    if (is_seconds)
        *ms *= 1000;
    return 0;
}

struct fields {
    uint32_t from, n; /* arguments; n = 0: not seen yet */
};

/* FIELDS at argument *i; *i is the last word of it afterwards. */
static int plan_fields_at(struct hf_plan *plan, const struct hf_args *args, uint32_t *i, uint32_t per,
                          const char *bad_number, const char *few, struct fields *fields)
{
    int64_t n;

    if (fields->n != 0)
        return hf_plan_refuse(plan, ERR_TWICE);
    /* HEXPIRE and its kin count first, and word it so. */
    if (few != NULL && *i + 2 >= args->n)
        return hf_plan_refuse(plan, few);
    if (*i + 1 >= args->n)
        return hf_plan_refuse_arity(plan);
    if (!hf_arg_int64(args, *i + 1, &n) || n < 1 || n > INT32_MAX)
        return hf_plan_refuse(plan, bad_number);
    if (n * per > args->n - *i - 2)
        return hf_plan_refuse(plan, ERR_WORDS);
    *fields = (struct fields){.from = *i + 2, .n = (uint32_t)n * per};
    *i += 1 + fields->n;
    return 0;
}

static int plan_refuse_word(struct hf_plan *plan, struct hf_slice word)
{
    plan->refusal.buf.len = 0;
    hf_reply_errorf(&plan->refusal, "ERR unknown argument: %.*s", (int)(word.len < 128 ? word.len : 128),
                    (const char *)word.ptr);
    return HF_E_INVALID;
}

/* FIELDS n field... as the last arguments from `at` on, for commands without other options: NULL, or the error. */
static const char *fixed_fields(const struct hf_args *args, uint32_t at)
{
    int64_t n;

    if (!hf_arg_is(args, at, "FIELDS"))
        return ERR_FIELDS_AT;
    if (!hf_arg_int64(args, at + 1, &n) || n < 1)
        return ERR_NUMFIELDS;
    return n == args->n - at - 2 ? NULL : ERR_MISMATCH;
}

/* ---- HEXPIRE and its kin ------------------------------------------------------------------------- */

static unsigned condition_at(const struct hf_args *args, uint32_t i)
{
    if (hf_arg_is(args, i, "NX"))
        return HF_EXPIRE_NX;
    if (hf_arg_is(args, i, "XX"))
        return HF_EXPIRE_XX;
    if (hf_arg_is(args, i, "GT"))
        return HF_EXPIRE_GT;
    return hf_arg_is(args, i, "LT") ? HF_EXPIRE_LT : 0;
}

static int plan_expiry_of(struct hf_plan *plan, const struct hf_args *args, bool is_seconds, bool is_absolute)
{
    unsigned condition = 0;
    struct fields fields = {0};
    int64_t ms;
    int rc = plan_time(plan, args, 2, is_seconds, is_absolute, &ms);

    for (uint32_t i = 3; i < args->n && rc == 0; i++) {
        unsigned c = condition_at(args, i);

        if (c != 0)
            condition |= c;
        else if (hf_arg_is(args, i, "FIELDS"))
            rc = plan_fields_at(plan, args, &i, 1, ERR_ZERO, ERR_FEW, &fields);
        else
            rc = plan_refuse_word(plan, args->at[i]);
    }
    if (rc != 0)
        return rc;
    if (fields.n == 0)
        return hf_plan_refuse(plan, ERR_NO_FIELDS);
    if ((condition & (condition - 1)) != 0)
        return hf_plan_refuse(plan, ERR_CONDITIONS);
    hf_buf_put_u8(&plan->payload, (uint8_t)(condition | (is_absolute ? HF_EXPIRE_ABSOLUTE : 0)));
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, ms);
    return hf_plan_items(plan, args, fields.from, fields.n, 1);
}

static int plan_hexpire(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_expiry_of(plan, args, true, false);
}

static int plan_hpexpire(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_expiry_of(plan, args, false, false);
}

static int plan_hexpireat(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_expiry_of(plan, args, true, true);
}

static int plan_hpexpireat(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_expiry_of(plan, args, false, true);
}

/* The log time that a payload's expiry stands for: not 0, which would mean never. */
static int64_t end_of(struct hf_apply_ctx *cx, bool is_absolute, int64_t expiry)
{
    int64_t at = is_absolute ? hf_expiry_from_wall(cx->store, expiry) : hf_expiry_from_now(cx->now_ms, expiry);

    return at == 0 ? -1 : at;
}

static int64_t end_of_kind(struct hf_apply_ctx *cx, uint8_t kind, int64_t expiry)
{
    if (kind != HF_EXPIRY_RELATIVE && kind != HF_EXPIRY_ABSOLUTE)
        return 0;
    return end_of(cx, kind == HF_EXPIRY_ABSOLUTE, expiry);
}

/* Gives a field that is there another end, 0 = none; one that is over deletes it. */
static enum field_state change_expiry(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_slice name,
                                      const struct hf_item *old, int64_t expires_at_ms)
{
    struct hf_item item = {.name = name, .expires_at_ms = expires_at_ms};
    struct hf_buf value = {0};

    if (expires_at_ms != 0 && hf_store_is_overdue(cx->store, expires_at_ms)) {
        hf_store_item_del(cx->store, key, cx->revision, name);
        return FIELD_DELETED;
    }
    /* The store lends the value until its next call, and put is that call. */
    hf_buf_put(&value, old->value.ptr, old->value.len);
    item.value = hf_buf_slice(&value);
    hf_store_item_put(cx->store, key, HF_TYPE_HASH, cx->revision, &item);
    hf_buf_free(&value);
    return FIELD_CHANGED;
}

static void apply_hexpire(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned flags = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in);
    int64_t expiry = hf_payload_int64(in);
    uint32_t n;
    struct hf_reader fields = hf_payload_items(in, 1, &n);
    struct hf_item item;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return;
    expiry = end_of(cx, (flags & HF_EXPIRE_ABSOLUTE) != 0, expiry);
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice name = hf_read_slice(&fields);

        if (!is_there || !hf_store_item_get(cx->store, key, name, &item))
            hf_reply_int(out, FIELD_ABSENT);
        else if (!hf_expiry_may_change(flags, item.expires_at_ms, expiry))
            hf_reply_int(out, FIELD_REFUSED);
        else
            hf_reply_int(out, change_expiry(cx, key, name, &item, expiry));
    }
}

static int plan_fixed_fields(struct hf_plan *plan, const struct hf_args *args)
{
    const char *error = fixed_fields(args, 2);

    if (error != NULL)
        return hf_plan_refuse(plan, error);
    hf_plan_put_bytes(plan, args->at[1]);
    return hf_plan_items(plan, args, 4, args->n - 4, 1);
}

static void apply_hpersist(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint32_t n;
    struct hf_reader fields = hf_payload_items(in, 1, &n);
    struct hf_item item;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return;
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice name = hf_read_slice(&fields);

        if (!is_there || !hf_store_item_get(cx->store, key, name, &item))
            hf_reply_int(out, FIELD_ABSENT);
        else if (item.expires_at_ms == 0)
            hf_reply_int(out, FIELD_HAS_NO_EXPIRY);
        else
            hf_reply_int(out, change_expiry(cx, key, name, &item, 0));
    }
}

/* ---- HTTL and its kin ---------------------------------------------------------------------------- */

static void read_expiry_of(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out, bool is_left,
                           bool is_seconds)
{
    struct hf_item item;
    const char *error;
    bool is_there;

    if (!hf_items_may_read(cx, HF_TYPE_HASH, args->at[1], out, &is_there))
        return;
    error = fixed_fields(args, 2);
    if (error != NULL) {
        hf_reply_error(out, error);
        return;
    }
    hf_reply_array(out, args->n - 4);
    for (uint32_t i = 4; i < args->n; i++) {
        int64_t ms;

        if (!is_there || !hf_read_item(cx, args->at[1], args->at[i], &item)) {
            hf_reply_int(out, FIELD_ABSENT);
            continue;
        }
        if (item.expires_at_ms == 0) {
            hf_reply_int(out, FIELD_HAS_NO_EXPIRY);
            continue;
        }
        ms = is_left ? hf_read_left_ms(cx, item.expires_at_ms) : hf_expiry_to_wall(cx->store, item.expires_at_ms);
        /* Rounded up, unlike a key's. */
        hf_reply_int(out, is_seconds ? ms / 1000 + (ms % 1000 != 0) : ms);
    }
}

static void read_httl(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_expiry_of(cx, args, out, true, true);
}

static void read_hpttl(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_expiry_of(cx, args, out, true, false);
}

static void read_hexpiretime(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_expiry_of(cx, args, out, false, true);
}

static void read_hpexpiretime(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    read_expiry_of(cx, args, out, false, false);
}

/* ---- HGETEX, HGETDEL, HSETEX --------------------------------------------------------------------- */

/* Whether the values of these fields may stand in one reply; if not, out has the error. */
static bool may_return(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_reader fields, uint32_t n,
                       struct hf_reply *out)
{
    struct hf_item item;
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < n && n > 1; i++) {
        if (hf_store_item_get(cx->store, key, hf_read_slice(&fields), &item))
            bytes += item.value.len;
    }
    if (bytes <= HF_REPLY_BYTES_MAX)
        return true;
    hf_reply_errorf(out, "ERR nothing was done: the values are longer than %u bytes together", HF_REPLY_BYTES_MAX);
    return false;
}

struct options {
    unsigned condition; /* HF_SET_NX, HF_SET_XX */
    bool has_kind;
    enum hf_expiry_kind kind;
    int64_t expiry;
    struct fields fields;
};

/* EX, PX, EXAT or PXAT at argument *i; *i is the time afterwards. */
static int plan_unit_at(struct hf_plan *plan, const struct hf_args *args, uint32_t *i,
                        const struct hf_expiry_unit *unit, struct options *o)
{
    if (++*i == args->n)
        return hf_plan_refuse(plan, ERR_NO_TIME);
    o->kind = unit->is_absolute ? HF_EXPIRY_ABSOLUTE : HF_EXPIRY_RELATIVE;
    return plan_time(plan, args, *i, unit->is_seconds, unit->is_absolute, &o->expiry);
}

/* Options in any order, each checked where it stands, as in Redis. */
static int plan_options(struct hf_plan *plan, const struct hf_args *args, bool is_set, struct options *o)
{
    int rc = 0;

    for (uint32_t i = 2; i < args->n && rc == 0; i++) {
        const struct hf_expiry_unit *unit = hf_arg_expiry_unit(args, i);
        bool is_kind = unit != NULL || hf_arg_is(args, i, is_set ? "KEEPTTL" : "PERSIST");

        if (is_kind && o->has_kind) {
            rc = hf_plan_refuse(plan, is_set
                                          ? "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified"
                                          : "ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified");
        } else if (is_kind) {
            o->has_kind = true;
            o->kind = is_set ? HF_EXPIRY_UNCHANGED : HF_EXPIRY_PERSIST;
            if (unit != NULL)
                rc = plan_unit_at(plan, args, &i, unit, o);
        } else if (is_set && (hf_arg_is(args, i, "FNX") || hf_arg_is(args, i, "FXX"))) {
            if (o->condition != 0)
                rc = hf_plan_refuse(plan, "ERR Only one of FXX or FNX arguments can be specified");
            o->condition = hf_arg_is(args, i, "FNX") ? HF_SET_NX : HF_SET_XX;
        } else if (hf_arg_is(args, i, "FIELDS")) {
            rc = plan_fields_at(plan, args, &i, is_set ? 2 : 1, ERR_INVALID, NULL, &o->fields);
        } else {
            rc = plan_refuse_word(plan, args->at[i]);
        }
    }
    return rc == 0 && o->fields.n == 0 ? hf_plan_refuse(plan, ERR_NO_FIELDS) : rc;
}

static int plan_hgetex(struct hf_plan *plan, const struct hf_args *args)
{
    struct options o = {.kind = HF_EXPIRY_UNCHANGED};
    int rc = plan_options(plan, args, false, &o);

    if (rc != 0)
        return rc;
    hf_buf_put_u8(&plan->payload, (uint8_t)o.kind);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, o.expiry);
    return hf_plan_items(plan, args, o.fields.from, o.fields.n, 1);
}

static void apply_hgetex(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint8_t kind = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in);
    int64_t expiry = hf_payload_int64(in);
    uint32_t n;
    struct hf_reader fields = hf_payload_items(in, 1, &n);
    struct hf_item item;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return;
    if (is_there && !may_return(cx, key, fields, n, out))
        return;
    expiry = end_of_kind(cx, kind, expiry);
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice name = hf_read_slice(&fields);

        if (!is_there || !hf_store_item_get(cx->store, key, name, &item)) {
            hf_reply_null(out);
            continue;
        }
        hf_reply_bulk(out, item.value);
        if (kind != HF_EXPIRY_UNCHANGED && !(kind == HF_EXPIRY_PERSIST && item.expires_at_ms == 0))
            (void)change_expiry(cx, key, name, &item, expiry);
    }
}

static void apply_hgetdel(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice key = hf_read_slice(in);
    uint32_t n;
    struct hf_reader fields = hf_payload_items(in, 1, &n);
    struct hf_item item;
    bool is_there;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return;
    if (is_there && !may_return(cx, key, fields, n, out))
        return;
    hf_reply_array(out, n);
    for (uint32_t i = 0; i < n; i++) {
        struct hf_slice name = hf_read_slice(&fields);

        if (is_there && hf_store_item_get(cx->store, key, name, &item)) {
            hf_reply_bulk(out, item.value);
            hf_store_item_del(cx->store, key, cx->revision, name);
        } else {
            hf_reply_null(out);
        }
    }
}

static int plan_hsetex(struct hf_plan *plan, const struct hf_args *args)
{
    struct options o = {.kind = HF_EXPIRY_PERSIST};
    int rc = plan_options(plan, args, true, &o);

    if (rc != 0)
        return rc;
    hf_buf_put_u8(&plan->payload, (uint8_t)o.condition);
    hf_buf_put_u8(&plan->payload, (uint8_t)o.kind);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_plan_put_int64(plan, o.expiry);
    return hf_plan_items(plan, args, o.fields.from, o.fields.n, 2);
}

/* All fields must be there (XX), or none of them (NX). */
static bool is_condition_met(struct hf_apply_ctx *cx, unsigned condition, struct hf_slice key, struct hf_reader fields,
                             uint32_t n)
{
    struct hf_item item;

    for (uint32_t i = 0; i < n && condition != 0; i++) {
        struct hf_slice name = hf_read_slice(&fields);

        (void)hf_read_slice(&fields);
        if (hf_store_item_get(cx->store, key, name, &item) != (condition == HF_SET_XX))
            return false;
    }
    return true;
}

static void apply_hsetex(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned condition = hf_read_u8(in);
    uint8_t kind = hf_read_u8(in);
    struct hf_slice key = hf_read_slice(in);
    int64_t expiry = hf_payload_int64(in);
    uint32_t n;
    struct hf_reader fields = hf_payload_items(in, 2, &n);
    struct hf_item old;
    bool is_there, may;

    if (!hf_reader_done(in) || !hf_items_may_apply(cx, HF_TYPE_HASH, key, out, &is_there))
        return;
    may = is_condition_met(cx, condition, key, fields, n);
    expiry = end_of_kind(cx, kind, expiry);
    for (uint32_t i = 0; i < n && may; i++) {
        struct hf_item item = {.name = hf_read_slice(&fields), .expires_at_ms = expiry};

        item.value = hf_read_slice(&fields);
        if (kind == HF_EXPIRY_UNCHANGED && hf_store_item_get(cx->store, key, item.name, &old))
            item.expires_at_ms = old.expires_at_ms;
        if (item.expires_at_ms != 0 && hf_store_is_overdue(cx->store, item.expires_at_ms))
            hf_store_item_del(cx->store, key, cx->revision, item.name);
        else
            hf_store_item_put(cx->store, key, HF_TYPE_HASH, cx->revision, &item);
    }
    hf_reply_int(out, may);
}

/* An expiry time in the past deletes the fields. */
static void events_of_hexpire(const struct hf_feed_record *r, struct hf_event events[2])
{
    if (r->change.items < r->change.items_before)
        events[0].name = "hdel";
}

static void events_of_hgetex(const struct hf_feed_record *r, struct hf_event events[2])
{
    if (r->detail[0] == HF_EXPIRY_PERSIST)
        events[0].name = "hpersist";
    events_of_hexpire(r, events);
}

static void events_of_hsetex(const struct hf_feed_record *r, struct hf_event events[2])
{
    if (r->detail[1] == HF_EXPIRY_RELATIVE || r->detail[1] == HF_EXPIRY_ABSOLUTE)
        events[1] = (struct hf_event){HF_EVENTS_HASH, r->change.items < r->change.items_before ? "hdel" : "hexpire"};
}

/* ---- rows ---------------------------------------------------------------------------------------- */

const struct hf_command hf_commands_hash_expiry[] = {
    {
        .name = "hexpire",
        .op = HF_OP_HEXPIRE,
        .level = HF_LEVEL_HASHES,
        .arity = -6,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hexpire,
        .apply = apply_hexpire,
        HF_EVENT(HASH, "hexpire"),
        .events.refine = events_of_hexpire,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Sets the expiry of fields of a hash in seconds from now. Returns for each field 1: set, 0: "
                           "condition not met, 2: deleted, -2: no such field.",
                .since = "7.4.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key seconds:integer [NX | XX | GT | LT] FIELDS numfields:integer field:string..."},
    },
    {
        .name = "hpexpire",
        .op = HF_OP_HPEXPIRE,
        .level = HF_LEVEL_HASHES,
        .arity = -6,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hpexpire,
        .apply = apply_hexpire,
        HF_EVENT(HASH, "hexpire"),
        .events.refine = events_of_hexpire,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Like HEXPIRE, but in milliseconds.",
                .since = "7.4.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key milliseconds:integer [NX | XX | GT | LT] FIELDS numfields:integer field:string..."},
    },
    {
        .name = "hexpireat",
        .op = HF_OP_HEXPIREAT,
        .level = HF_LEVEL_HASHES,
        .arity = -6,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hexpireat,
        .apply = apply_hexpire,
        HF_EVENT(HASH, "hexpire"),
        .events.refine = events_of_hexpire,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Like HEXPIRE, but with a Unix time in seconds.",
                .since = "7.4.0",
                .complexity = "O(M log N) for M of N fields",
                .args =
                    "key:key unix-time-seconds:unix-time [NX | XX | GT | LT] FIELDS numfields:integer field:string..."},
    },
    {
        .name = "hpexpireat",
        .op = HF_OP_HPEXPIREAT,
        .level = HF_LEVEL_HASHES,
        .arity = -6,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hpexpireat,
        .apply = apply_hexpire,
        HF_EVENT(HASH, "hexpire"),
        .events.refine = events_of_hexpire,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Like HEXPIRE, but with a Unix time in milliseconds.",
                .since = "7.4.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key unix-time-milliseconds:unix-time [NX | XX | GT | LT] FIELDS numfields:integer "
                        "field:string..."},
    },
    {
        .name = "httl",
        .level = HF_LEVEL_HASHES,
        .arity = -5,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_httl,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns the seconds until fields of a hash expire: -1 if a field has no expiry, -2 if it "
                           "does not exist.",
                .since = "7.4.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key FIELDS numfields:integer field:string..."},
    },
    {
        .name = "hpttl",
        .level = HF_LEVEL_HASHES,
        .arity = -5,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_hpttl,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Like HTTL, but in milliseconds.",
                .since = "7.4.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key FIELDS numfields:integer field:string..."},
    },
    {
        .name = "hexpiretime",
        .level = HF_LEVEL_HASHES,
        .arity = -5,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_hexpiretime,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Like HTTL, but returns Unix times in seconds.",
                .since = "7.4.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key FIELDS numfields:integer field:string..."},
    },
    {
        .name = "hpexpiretime",
        .level = HF_LEVEL_HASHES,
        .arity = -5,
        .flags = HF_CMD_READ | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .read = read_hpexpiretime,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Like HTTL, but returns Unix times in milliseconds.",
                .since = "7.4.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key FIELDS numfields:integer field:string..."},
    },
    {
        .name = "hpersist",
        .op = HF_OP_HPERSIST,
        .level = HF_LEVEL_HASHES,
        .arity = -5,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_fixed_fields,
        .apply = apply_hpersist,
        HF_EVENT(HASH, "hpersist"),
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Removes the expiry of fields of a hash. Returns for each field 1: removed, -1: had none, "
                           "-2: no such field.",
                .since = "7.4.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key FIELDS numfields:integer field:string..."},
    },
    {
        .name = "hgetex",
        .op = HF_OP_HGETEX,
        .level = HF_LEVEL_HASHES,
        .arity = -5,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hgetex,
        .apply = apply_hgetex,
        HF_EVENT(HASH, "hexpire"),
        .events.refine = events_of_hgetex,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns the values of fields of a hash and changes or removes their expiry.",
                .since = "8.0.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key [EX seconds:integer | PX milliseconds:integer | EXAT unix-time-seconds:unix-time | "
                        "PXAT unix-time-milliseconds:unix-time | PERSIST] FIELDS numfields:integer field:string..."},
    },
    {
        .name = "hgetdel",
        .op = HF_OP_HGETDEL,
        .level = HF_LEVEL_HASHES,
        .arity = -5,
        .flags = HF_CMD_WRITE | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_fixed_fields,
        .apply = apply_hgetdel,
        HF_EVENT(HASH, "hdel"),
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Returns the values of fields of a hash and deletes them.",
                .since = "8.0.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key FIELDS numfields:integer field:string..."},
    },
    {
        .name = "hsetex",
        .op = HF_OP_HSETEX,
        .level = HF_LEVEL_HASHES,
        .arity = -6,
        .flags = HF_CMD_WRITE | HF_CMD_DENYOOM | HF_CMD_FAST,
        .keys = HF_ONE_KEY,
        .plan = plan_hsetex,
        .apply = apply_hsetex,
        HF_EVENT(HASH, "hset"),
        .events.refine = events_of_hsetex,
        .doc = {.group = HF_GROUP_HASH,
                .summary = "Sets fields of a hash with an expiry, optionally only if all of them exist (FXX) or none "
                           "does (FNX). Returns 1, or 0 if nothing was set.",
                .since = "8.0.0",
                .complexity = "O(M log N) for M of N fields",
                .args = "key:key [FNX | FXX] [EX seconds:integer | PX milliseconds:integer | EXAT "
                        "unix-time-seconds:unix-time | PXAT unix-time-milliseconds:unix-time | KEEPTTL] FIELDS "
                        "numfields:integer (field:string value:string)..."},
    },
    {.name = NULL},
};
