/* follow.c: HF.FOLLOW, the server's side of `holdfast import --follow` and of the replay of an append-only file.
 *
 * Each source has a position, which is a replicated setting, so a FLUSHALL of the source does not delete it. A tool
 * claims the source with a random number, its run, and numbers its batches from 1. A batch is applied only if it is the
 * next one of the current run, and stores the position in the same command. A repeated batch, a batch that has
 * overtaken another, and the batch of a displaced tool therefore change nothing.
 *
 * Expiry is held (store/hold.h) while any source has a position. */
#include "command/follow.h"
#include "base/hash.h"
#include "command/args.h"
#include "command/carrier.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/rows.h"
#include "command/slot.h"
#include "command/stored_map.h"
#include "coord/coord.h"
#include "store/hold.h"

#include <inttypes.h>
#include <stdio.h>

#define PREFIX           "follow."
#define PREFIX_BYTES     (sizeof PREFIX - 1)
#define SETTING_BYTES    (PREFIX_BYTES + 16)
#define REASON_BYTES_MAX 300u
#define APPLY_WORDS      10u /* before the commands */

#define ERR_ENDED HF_FOLLOW_ENDED " nothing was executed: the cluster does not follow this source"
#define ERR_TAKEN HF_FOLLOW_TAKEN " nothing was executed: another run has claimed this source"

/* ---- positions ----------------------------------------------------------------------------------- */

struct position {
    struct hf_slice name;
    uint64_t run, seq;
    struct hf_slice id; /* empty while the snapshot is incomplete */
    uint64_t offset;
    uint64_t partial; /* commands after the offset that are applied, of a transaction that exceeds one batch */
    uint64_t database, source_offset;
    int64_t written_ms;     /* log time */
    struct hf_slice reason; /* the error that has stopped the run, or empty */
};

static void put_place(struct hf_buf *to, const struct position *p)
{
    hf_buf_put_slice(to, p->name);
    hf_buf_put_u64(to, p->run);
    hf_buf_put_u64(to, p->seq);
    hf_buf_put_slice(to, p->id);
    hf_buf_put_u64(to, p->offset);
    hf_buf_put_u64(to, p->partial);
    hf_buf_put_u64(to, p->database);
    hf_buf_put_u64(to, p->source_offset);
}

static struct position read_place(struct hf_reader *in)
{
    struct position p = {.name = hf_read_slice(in)};

    p.run = hf_read_u64(in);
    p.seq = hf_read_u64(in);
    p.id = hf_read_slice(in);
    p.offset = hf_read_u64(in);
    p.partial = hf_read_u64(in);
    p.database = hf_read_u64(in);
    p.source_offset = hf_read_u64(in);
    if (p.name.len > HF_FOLLOW_NAME_MAX || p.id.len > HF_FOLLOW_ID_MAX)
        in->failed = true;
    return p;
}

static struct position decode(struct hf_slice value)
{
    struct hf_reader in = hf_reader(value);
    struct position p = read_place(&in);

    p.written_ms = hf_payload_int64(&in);
    p.reason = hf_read_slice(&in);
    return p;
}

static struct hf_slice setting_of(struct hf_slice name, char text[SETTING_BYTES + 1])
{
    snprintf(text, SETTING_BYTES + 1, PREFIX "%016" PRIx64, hf_hash64(name.ptr, name.len, 0));
    return hf_slice(text, SETTING_BYTES);
}

static bool is_position(struct hf_slice setting)
{
    return setting.len == SETTING_BYTES && memcmp(setting.ptr, PREFIX, PREFIX_BYTES) == 0;
}

/* The slices of *p are borrowed until the next call on the store. */
static bool load(struct hf_store *s, struct hf_slice name, struct position *p)
{
    char text[SETTING_BYTES + 1];
    struct hf_slice value;

    if (!hf_store_setting_get(s, setting_of(name, text), &value))
        return false;
    *p = decode(value);
    return true;
}

static void save(struct hf_apply_ctx *cx, const struct position *p)
{
    char text[SETTING_BYTES + 1];
    struct hf_buf value = {0};

    put_place(&value, p);
    hf_buf_put_u64(&value, (uint64_t)cx->now_ms);
    hf_buf_put_slice(&value, p->reason);
    hf_store_setting_put(cx->store, setting_of(p->name, text), hf_buf_slice(&value));
    hf_buf_free(&value);
}

struct census {
    uint32_t settings, sources;
};

static void count_setting(void *data, struct hf_slice setting, struct hf_slice value)
{
    struct census *c = data;

    (void)value;
    c->settings++;
    c->sources += is_position(setting);
}

static struct census take_census(struct hf_store *s)
{
    struct census c = {0};

    hf_store_setting_visit(s, count_setting, &c);
    return c;
}

/* ---- HF.FOLLOW CLAIM ----------------------------------------------------------------------------- */

static bool take_number(const struct hf_args *args, uint32_t i, uint64_t *out)
{
    return hf_arg_cursor(args, i, out) && *out <= INT64_MAX;
}

static int check_name(struct hf_plan *plan, struct hf_slice name)
{
    bool is_valid = name.len != 0 && name.len <= HF_FOLLOW_NAME_MAX;

    for (size_t i = 0; i < name.len && is_valid; i++)
        is_valid = name.ptr[i] >= ' ' && name.ptr[i] != 127;
    if (is_valid)
        return 0;
    hf_reply_errorf(&plan->refusal, "ERR the name of a source must have 1 to %u bytes and no control characters",
                    HF_FOLLOW_NAME_MAX);
    return HF_E_INVALID;
}

static int plan_claim(struct hf_plan *plan, const struct hf_args *args)
{
    uint64_t run, previous;

    if (!hf_arg_id(args, 3, &run) || !take_number(args, 4, &previous))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_plan_put_bytes(plan, args->at[2]);
    hf_buf_put_u64(&plan->payload, run);
    hf_buf_put_u64(&plan->payload, previous);
    return check_name(plan, args->at[2]);
}

static void apply_claim(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_read_slice(in);
    uint64_t run = hf_read_u64(in), previous = hf_read_u64(in);
    struct census census = take_census(cx->store);
    struct position p = {.name = name};
    bool is_new;

    in->failed = in->failed || name.len > HF_FOLLOW_NAME_MAX;
    if (!hf_reader_done(in))
        return;
    if (hf_stored_is_sharded(cx->store)) { /* the first split may have begun since the plan */
        hf_reply_error(out, HF_ERR_ONE_SHARD);
        return;
    }
    is_new = !load(cx->store, name, &p);
    if (p.run == run) {
        hf_reply_ok(out);
    } else if (p.run != previous) { /* after the cut-over, a new snapshot would replace live data */
        hf_reply_error(out, is_new ? ERR_ENDED : ERR_TAKEN);
    } else if (is_new && (census.sources >= HF_FOLLOW_SOURCES_MAX || census.settings + 2 > HF_SETTINGS_MAX)) {
        hf_reply_errorf(out, "ERR the cluster already follows %" PRIu32 " sources, which is the limit", census.sources);
    } else {
        p.name = name;
        p.run = run;
        p.seq = 0;
        p.reason = hf_slice(NULL, 0);
        save(cx, &p);
        hf_store_hold_expiry(cx->store, true);
        hf_reply_ok(out);
    }
}

/* ---- HF.FOLLOW APPLY ----------------------------------------------------------------------------- */

/* Each command follows the number of its words. A negative number marks a command that is allowed to fail. */
static bool take_command(const struct hf_args *args, uint32_t *at, struct hf_args *words, bool *is_optional)
{
    int64_t n, left = (int64_t)args->n - *at - 1;

    if (!hf_arg_int64(args, *at, &n) || n == 0 || n > left || n < -left)
        return false;
    *is_optional = n < 0;
    *words = (struct hf_args){.at = args->at + *at + 1, .n = (uint32_t)(n < 0 ? -n : n)};
    *at += 1 + words->n;
    return true;
}

static bool is_select(const struct hf_args *words)
{
    return words->n == 2 && hf_slice_is(words->at[0], "select");
}

static struct hf_slice error_text(const struct hf_reply *reply)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&reply->buf));
    struct hf_slice text;

    (void)hf_read_u8(&in);
    text = hf_read_slice(&in);
    return hf_slice(text.ptr, text.len < REASON_BYTES_MAX ? text.len : REASON_BYTES_MAX);
}

static int refuse_command(struct hf_plan *plan, uint32_t number)
{
    struct hf_reply cause = plan->refusal;
    struct hf_slice text = error_text(&cause);

    plan->refusal = (struct hf_reply){0};
    hf_reply_errorf(&plan->refusal, HF_FOLLOW_REFUSED " %" PRIu32 " %.*s", number, (int)text.len, text.ptr);
    hf_reply_free(&cause);
    return HF_E_INVALID;
}

static int plan_commands(struct hf_plan *plan, const struct hf_args *args)
{
    size_t mark = plan->payload.len;
    uint32_t n = 0;

    hf_buf_put_u32(&plan->payload, 0);
    for (uint32_t at = APPLY_WORDS; at < args->n;) {
        struct hf_args words;
        uint64_t database;
        bool is_optional;

        if (!take_command(args, &at, &words, &is_optional))
            return hf_plan_refuse(plan, "ERR each command must follow the number of its words");
        if (is_select(&words)) {
            if (!take_number(&words, 1, &database) || database >= HF_DATABASES_MAX)
                return hf_plan_refuse(plan, HF_ERR_DATABASE);
            plan->database = (uint8_t)database;
            continue;
        }
        hf_buf_put_u8(&plan->payload, plan->database);
        hf_buf_put_u8(&plan->payload, is_optional);
        if (hf_plan_nested(plan, &words, HF_NEST_READS, "hf.follow") != 0)
            return refuse_command(plan, n);
        n++;
    }
    hf_store_u32(plan->payload.data + mark, n);
    return 0;
}

static int plan_apply(struct hf_plan *plan, const struct hf_args *args)
{
    struct position p = {.name = args->at[2], .id = args->at[5]};
    uint8_t database = plan->database;
    int rc;

    if (!hf_arg_id(args, 3, &p.run) || !hf_arg_id(args, 4, &p.seq) || !take_number(args, 6, &p.offset) ||
        !take_number(args, 7, &p.partial) || !take_number(args, 8, &p.database) ||
        !take_number(args, 9, &p.source_offset))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    if (p.id.len > HF_FOLLOW_ID_MAX)
        return hf_plan_refuse(plan, "ERR the replication id is too long");
    rc = check_name(plan, p.name);
    if (rc != 0)
        return rc;
    put_place(&plan->payload, &p);
    plan->database = 0;
    rc = plan_commands(plan, args);
    plan->database = database;
    return rc;
}

static void visit_apply(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_args words;
    bool is_optional;

    for (uint32_t at = APPLY_WORDS; at < args->n && take_command(args, &at, &words, &is_optional);)
        if (!inside->on_command || !inside->on_command(inside->data, &words))
            return;
}

/* Stops at the first error, and describes it in `reason`. Returns whether the last command was a read, whose reply is
 * then in `last`. */
static bool run_commands(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *last, struct hf_buf *reason)
{
    uint64_t copied_bytes = cx->copied_bytes;
    uint32_t n = hf_read_u32(in);
    bool is_read = false;

    for (uint32_t i = 0; i < n && !in->failed && reason->len == 0; i++) {
        unsigned database = hf_read_u8(in);
        bool is_optional = hf_read_u8(in) != 0;
        struct hf_reader op = *in;

        if (database >= HF_DATABASES_MAX) {
            in->failed = true;
            break;
        }
        is_read = hf_read_u16(&op) == HF_OP_READ;
        last->buf.len = 0;
        cx->copied_bytes = 0; /* whether a command succeeds must not depend on its batch */
        hf_store_select(cx->store, database);
        hf_apply_nested(cx, in, last);
        if (!is_optional && hf_reply_first_tag(hf_buf_slice(&last->buf)) == HF_REPLY_ERROR) {
            struct hf_slice text = error_text(last);

            hf_buf_printf(reason, "%" PRIu32 " %.*s", i, (int)text.len, text.ptr);
        }
    }
    cx->copied_bytes = copied_bytes;
    return is_read;
}

static void reply_stopped(struct hf_reply *out, struct hf_slice reason)
{
    hf_reply_errorf(out, HF_FOLLOW_STOPPED " %.*s", (int)reason.len, reason.ptr);
}

static void run_batch(struct hf_apply_ctx *cx, struct position *p, struct hf_reader *in, struct hf_reply *out)
{
    unsigned database = hf_store_selected(cx->store);
    struct hf_reply last = {0};
    struct hf_buf reason = {0};
    bool is_read;

    hf_store_set_following(cx->store, true);
    is_read = run_commands(cx, in, &last, &reason);
    hf_store_set_following(cx->store, false);
    hf_store_select(cx->store, database);
    if (reason.len != 0) {
        *p = (struct position){.name = p->name, .run = p->run, .seq = p->seq - 1, .reason = hf_buf_slice(&reason)};
        reply_stopped(out, p->reason);
    } else if (!is_read) {
        hf_reply_ok(out);
    } else if (!out->discard) {
        hf_buf_move(&out->buf, &last.buf);
    }
    save(cx, p);
    hf_reply_free(&last);
    hf_buf_free(&reason);
}

static void apply_apply(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct position next = read_place(in), now;
    struct hf_reader commands = *in;

    for (uint32_t n = hf_read_u32(in); n > 0 && !in->failed; n--) {
        (void)hf_read_u16(in);
        hf_skip_nested(in);
    }
    if (!hf_reader_done(in))
        return;
    if (!load(cx->store, next.name, &now)) {
        hf_reply_error(out, ERR_ENDED);
    } else if (now.run != next.run) {
        hf_reply_error(out, ERR_TAKEN);
    } else if (next.seq <= now.seq) {
        hf_reply_ok(out);
    } else if (now.reason.len != 0) {
        reply_stopped(out, now.reason);
    } else if (next.seq != now.seq + 1) {
        hf_reply_errorf(out, HF_FOLLOW_GAP " nothing was executed: batch %" PRIu64 " is the next one", now.seq + 1);
    } else {
        run_batch(cx, &next, &commands, out);
        in->failed = commands.failed;
    }
}

/* ---- HF.FOLLOW END ------------------------------------------------------------------------------- */

static int plan_end(struct hf_plan *plan, const struct hf_args *args)
{
    uint64_t run;

    if (args->n % 2 != 0)
        return hf_plan_refuse_arity(plan);
    hf_buf_put_u32(&plan->payload, args->n / 2 - 1);
    for (uint32_t i = 2; i < args->n; i += 2) {
        if (!hf_arg_id(args, i + 1, &run))
            return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
        hf_plan_put_bytes(plan, args->at[i]);
        hf_buf_put_u64(&plan->payload, run);
    }
    return 0;
}

static void apply_end(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint32_t n = hf_read_u32(in);
    struct hf_reader again = *in;
    char text[SETTING_BYTES + 1];
    bool is_taken = false;

    for (uint32_t i = 0; i < n && !in->failed; i++) {
        struct hf_slice name = hf_read_slice(in);
        uint64_t run = hf_read_u64(in);
        struct position p;

        is_taken = is_taken || (load(cx->store, name, &p) && p.run != run);
    }
    if (!hf_reader_done(in))
        return;
    if (is_taken) {
        hf_reply_error(out, ERR_TAKEN);
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        hf_store_setting_put(cx->store, setting_of(hf_read_slice(&again), text), hf_slice(NULL, 0));
        (void)hf_read_u64(&again);
    }
    if (take_census(cx->store).sources == 0)
        hf_store_hold_expiry(cx->store, false);
    hf_reply_ok(out);
}

/* ---- HF.FOLLOW LIST, INFO ------------------------------------------------------------------------ */

struct listing {
    int64_t now_ms;
    struct hf_reply *out;
    struct hf_buf *text;
    uint32_t n;
};

static struct listing begin_listing(const struct hf_read_ctx *cx)
{
    int64_t now_ms = hf_store_log_time_ms(cx->store);

    return (struct listing){.now_ms = now_ms > cx->shown_clock_ms ? now_ms : cx->shown_clock_ms};
}

static const char *phase_of(const struct position *p)
{
    return p->reason.len != 0 ? "stopped" : p->id.len != 0 ? "streaming" : "loading";
}

static uint64_t lag_of(const struct position *p)
{
    return p->source_offset > p->offset ? p->source_offset - p->offset : 0;
}

static uint64_t idle_ms_of(const struct position *p, const struct listing *l)
{
    return l->now_ms > p->written_ms ? (uint64_t)(l->now_ms - p->written_ms) : 0;
}

static void put_text(struct hf_reply *out, const char *name, struct hf_slice value)
{
    hf_reply_bulk_str(out, name);
    hf_reply_bulk(out, value);
}

static void put_number(struct hf_reply *out, const char *name, uint64_t value)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, (int64_t)value);
}

static void list_source(void *data, struct hf_slice setting, struct hf_slice value)
{
    const struct listing *l = data;
    struct position p;

    if (!is_position(setting))
        return;
    p = decode(value);
    hf_reply_map(l->out, 10);
    put_text(l->out, "name", p.name);
    put_text(l->out, "phase", hf_slice_str(phase_of(&p)));
    put_number(l->out, "run", p.run);
    put_text(l->out, "id", p.id);
    put_number(l->out, "offset", p.offset);
    put_number(l->out, "partial", p.partial);
    put_number(l->out, "database", p.database);
    put_number(l->out, "lag-bytes", lag_of(&p));
    put_number(l->out, "idle-ms", idle_ms_of(&p, l));
    put_text(l->out, "error", p.reason);
}

static void read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct listing l = begin_listing(cx);

    (void)args;
    l.out = out;
    hf_reply_array(out, take_census(cx->store).sources);
    hf_store_setting_visit(cx->store, list_source, &l);
}

static void print_source(void *data, struct hf_slice setting, struct hf_slice value)
{
    struct listing *l = data;
    struct position p;

    if (!is_position(setting))
        return;
    p = decode(value);
    hf_buf_printf(l->text,
                  "followed%" PRIu32 ":phase=%s,offset=%" PRIu64 ",lag_bytes=%" PRIu64 ",idle_ms=%" PRIu64
                  ",name=%.*s\r\n",
                  l->n++, phase_of(&p), p.offset, lag_of(&p), idle_ms_of(&p, l), (int)p.name.len, p.name.ptr);
}

void hf_follow_print_info(const struct hf_read_ctx *cx, struct hf_buf *text)
{
    struct listing l = begin_listing(cx);

    if (!hf_store_is_expiry_held(cx->store))
        return;
    l.text = text;
    hf_buf_printf(text, "expiry_held:1\r\nfollowed_sources:%" PRIu32 "\r\n", take_census(cx->store).sources);
    hf_store_setting_visit(cx->store, print_source, &l);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define WRITE(name_, op_, arity_, flags_, plan_, apply_)                                                               \
    .name = "hf.follow|" name_, .op = (op_), .level = HF_LEVEL_MOVING, .arity = (arity_),                              \
    .flags = HF_CMD_WRITE | HF_CMD_ADMIN | HF_CMD_NO_MULTI | HF_CMD_ONE_SHARD | (flags_), .plan = (plan_),             \
    .apply = (apply_)
#define DOC(...) HF_DOC(HF_GROUP_HOLDFAST, "0.3.0", __VA_ARGS__)

static const struct hf_command subcommands[] = {
    {WRITE("claim", HF_OP_FOLLOW_CLAIM, 5, 0, plan_claim, apply_claim),
     DOC("O(1)", "source:string run:integer previous-run:integer",
         "Starts following a source (previous-run 0), or takes over from another run. Expired keys are not deleted "
         "while a source is followed.")},
    {WRITE("apply", HF_OP_FOLLOW_APPLY, -(int)APPLY_WORDS, HF_CMD_WRAPS, plan_apply, apply_apply), .visit = visit_apply,
     DOC("That of the commands",
         "source:string run:integer seq:integer id:string offset:integer partial:integer db:integer "
         "source-offset:integer [numwords:integer word:string...]...",
         "Executes commands of a source and stores its position, if this is the next batch of the run.")},
    {WRITE("end", HF_OP_FOLLOW_END, -4, 0, plan_end, apply_end),
     DOC("O(N) for N sources", "(source:string run:integer)...",
         "Stops following these sources, unless another run has claimed one of them.")},
    {.name = "hf.follow|list",
     .arity = 2,
     .flags = HF_CMD_READ | HF_CMD_ADMIN | HF_CMD_NO_MULTI,
     .read = read_list,
     DOC("O(N) for N sources", "", "Returns a map for each followed source, with its position and lag.")},
    HF_ROW_HELP("hf.follow", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_follow[] = {
    {.name = "hf.follow",
     .arity = -2,
     .subcommands = subcommands,
     DOC("Depends on the subcommand", "", "Applies the writes of a Redis server. `holdfast import` uses it.")},
    {.name = NULL},
};
