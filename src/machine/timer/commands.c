/* commands.c: HF.TIMER, and the commands with which the leader fires a timer. command/timer_ops.h has their payloads.
 *
 * Every change gives a timer a new revision, and a firing names the one that the leader has read. A firing that is
 * repeated, or that follows a cancellation, therefore fails as a whole. */
#include "timer/timer.h"

#include "acl/caller.h"
#include "base/backoff.h"
#include "base/mem.h"
#include "command/args.h"
#include "command/budget.h"
#include "command/carrier.h"
#include "command/nest.h"
#include "command/realm_limit.h"
#include "command/rows.h"
#include "command/shortage.h"
#include "command/stored_map.h"
#include "command/timer_ops.h"
#include "sql/sql.h"
#include "topic/visit.h"

/* These are part of the replicated semantics. */
#define TIME_MS_MAX       INT64_C(253402300799999) /* the end of the year 9999; also of a delay and a period */
#define RETRY_MS_FIRST    1000u
#define RETRY_MS_MAX      3600000u
#define SHORT_ERROR_BYTES 64u /* that are stored while space is short */
#define LIST_COUNT        10
#define LIST_BYTES_MAX    (4u << 20) /* after which a reply of LIST ends early */

#define SET_SCHEDULE_AT     3u
#define RESTORE_SCHEDULE_AT 5u
#define FIRE_COMMAND_AT     3u

/* ---- changes ------------------------------------------------------------------------------------- */

static void put(struct hf_apply_ctx *cx, const struct hf_stored_timer *t)
{
    hf_timer_put(cx->store, cx->revision, t);
    hf_visit_report_timers(cx, hf_timer_queue_of(cx->store, t->name));
}

static bool cancel(struct hf_apply_ctx *cx, struct hf_slice name)
{
    bool is_found = hf_timer_delete(cx->store, cx->revision, name);

    if (is_found)
        hf_visit_report_timers(cx, hf_timer_queue_of(cx->store, name));
    return is_found;
}

static void arm(struct hf_apply_ctx *cx, struct hf_stored_timer t, enum hf_timer_state state)
{
    t.state = state;
    t.attempt_ms = t.due_ms > cx->now_ms ? t.due_ms : cx->now_ms;
    t.failures = 0;
    t.error = hf_slice_str("");
    put(cx, &t);
}

/* Ends the occurrence that is due. A periodic timer keeps its phase, and skips the periods that have passed. */
static void advance(struct hf_apply_ctx *cx, struct hf_stored_timer t)
{
    if (t.every_ms == 0) {
        (void)cancel(cx, t.name);
        return;
    }
    t.due_ms += ((cx->now_ms - t.due_ms) / t.every_ms + 1) * t.every_ms;
    arm(cx, t, HF_TIMER_PENDING);
}

/* ---- SET, RESTORE -------------------------------------------------------------------------------- */

/* The words from this one on are (AT time | IN delay) [EVERY period] command... */
static struct hf_args command_after(const struct hf_args *args, uint32_t at)
{
    at += hf_arg_is(args, at + 2, "EVERY") ? 4 : 2;
    return at < args->n ? (struct hf_args){args->at + at, args->n - at} : (struct hf_args){0};
}

static int plan_name(struct hf_plan *plan, struct hf_slice name)
{
    hf_plan_put_bytes(plan, name);
    if (name.len != 0 && name.len <= HF_TIMER_NAME_MAX)
        return 0;
    hf_reply_errorf(&plan->refusal, "ERR the name of a timer must have 1 to %u bytes", HF_TIMER_NAME_MAX);
    return -1;
}

/* Plans the command once, so that a mistake is reported now and not when the timer is due. */
static int check_command(struct hf_plan *plan, const struct hf_args *words)
{
    struct hf_plan trial = {.level_max = plan->level_max,
                            .cluster_level = plan->cluster_level,
                            .database = plan->database,
                            .realm = plan->realm};
    const struct hf_command *row;

    /* This bounds the recursion. A script or a function can set the next timer. */
    if (hf_arg_is(words, 0, "hf.timer") && !hf_arg_is(words, 1, "cancel"))
        return hf_plan_refuse(plan, "ERR the command of a timer cannot be HF.TIMER, except for CANCEL");
    row = hf_sql_plan_deferred(&trial, words, "hf.timer");
    if (row != NULL && plan->realm != 0 && !(row->flags & HF_CMD_TENANT))
        hf_realm_refuse_row(row, &trial.refusal);
    hf_buf_move(&plan->refusal.buf, &trial.refusal.buf);
    hf_plan_free(&trial);
    return plan->refusal.buf.len != 0 ? -1 : 0;
}

static int plan_timer(struct hf_plan *plan, const struct hf_args *args, uint32_t at)
{
    struct hf_args words = command_after(args, at);
    bool is_absolute = hf_arg_is(args, at, "AT");
    int64_t time_ms, every_ms = 0;
    size_t bytes = 0;

    if (!is_absolute && !hf_arg_is(args, at, "IN"))
        return hf_plan_refuse(plan, "ERR a timer needs AT or IN for its first time, before EVERY and the command");
    if (words.n == 0)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (!hf_arg_int64(args, at + 1, &time_ms) || time_ms < 0 || time_ms > TIME_MS_MAX)
        return hf_plan_refuse(plan, "ERR the time of a timer must be a non-negative integer of milliseconds, "
                                    "before the year 10000");
    if (hf_arg_is(args, at + 2, "EVERY") &&
        (!hf_arg_int64(args, at + 3, &every_ms) || every_ms < 1 || every_ms > TIME_MS_MAX))
        return hf_plan_refuse(plan, "ERR the period of a timer must be a positive integer of milliseconds");
    for (uint32_t i = 0; i < words.n; i++)
        bytes += sizeof(uint32_t) + words.at[i].len;
    if (bytes > HF_TIMER_COMMAND_BYTES_MAX) {
        hf_reply_errorf(&plan->refusal, "ERR the command of a timer is longer than %u bytes",
                        HF_TIMER_COMMAND_BYTES_MAX);
        return -1;
    }
    hf_buf_put_u8(&plan->payload, is_absolute);
    hf_plan_put_int64(plan, time_ms);
    hf_plan_put_int64(plan, every_ms);
    hf_buf_put_u32(&plan->payload, words.n);
    for (uint32_t i = 0; i < words.n; i++)
        hf_plan_put_bytes(plan, words.at[i]);
    return check_command(plan, &words);
}

static void apply_timer(struct hf_apply_ctx *cx, struct hf_stored_timer t, struct hf_reader *in, struct hf_reply *out)
{
    bool is_absolute = hf_read_u8(in) != 0;
    int64_t time_ms = hf_payload_int64(in);
    uint32_t n_words;

    t.every_ms = hf_payload_int64(in);
    t.command = hf_slice(in->p, hf_reader_left(in));
    n_words = hf_read_u32(in);
    for (uint32_t i = 0; i < n_words && !in->failed; i++)
        (void)hf_read_slice(in);
    in->failed |= n_words == 0 || t.name.len == 0 || t.name.len > HF_TIMER_NAME_MAX || t.user.len == 0 ||
                  t.database >= HF_DATABASES_MAX || (uint64_t)time_ms > TIME_MS_MAX ||
                  (uint64_t)t.every_ms > TIME_MS_MAX;
    if (!hf_reader_done(in))
        return;
    t.due_ms = is_absolute ? hf_expiry_from_wall(cx->store, time_ms) : hf_expiry_from_now(cx->now_ms, time_ms);
    arm(cx, t, t.state);
    hf_reply_ok(out);
}

static int plan_set(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_name(plan, args->at[2]) != 0 ? -1 : plan_timer(plan, args, SET_SCHEDULE_AT);
}

static void apply_set(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_stored_timer t = {.name = hf_read_slice(in),
                                .user = cx->user.len != 0 ? cx->user : hf_slice_str("default"),
                                .database = (uint8_t)hf_store_selected(cx->store)};

    apply_timer(cx, t, in, out);
}

static int plan_restore(struct hf_plan *plan, const struct hf_args *args)
{
    uint8_t before = plan->database;
    int64_t database;
    int rc;

    if (plan_name(plan, args->at[2]) != 0)
        return -1;
    if (args->at[3].len == 0 || args->at[3].len > HF_ACL_NAME_MAX)
        return hf_plan_refuse(plan, "ERR invalid user name");
    if (!hf_arg_int64(args, 4, &database) || database < 0 || database >= HF_DATABASES_MAX)
        return hf_plan_refuse(plan, HF_ERR_DATABASE);
    plan->database = (uint8_t)database;
    hf_plan_put_bytes(plan, args->at[3]);
    hf_buf_put_u8(&plan->payload, plan->database);
    rc = plan_timer(plan, args, RESTORE_SCHEDULE_AT);
    plan->database = before;
    return rc;
}

static void apply_restore(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_stored_timer t = {.name = hf_read_slice(in), .state = HF_TIMER_HELD};

    t.user = hf_read_slice(in);
    t.database = hf_read_u8(in);
    apply_timer(cx, t, in, out);
}

/* The command counts for permissions and for the slot. The row does not wrap it, because it does not run now. */
static void visit_set(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_args words = command_after(args, SET_SCHEDULE_AT);

    if (inside->on_command != NULL && words.n != 0)
        (void)inside->on_command(inside->data, &words);
}

/* ---- CANCEL, RESUME ------------------------------------------------------------------------------ */

static int plan_cancel(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_name(plan, args->at[2]);
}

static void apply_cancel(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_slice name = hf_read_slice(in);

    if (hf_reader_done(in))
        hf_reply_int(out, cancel(cx, name));
}

static int plan_resume(struct hf_plan *plan, const struct hf_args *args)
{
    bool skips = hf_arg_is(args, 3, "SKIP");

    if (args->n != 3u + skips)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put_u8(&plan->payload, skips);
    return plan_name(plan, args->at[2]);
}

static void apply_resume(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool skips = hf_read_u8(in) != 0;
    struct hf_slice name = hf_read_slice(in);
    struct hf_buf memory = {0};
    struct hf_stored_timer t;
    bool resumes = hf_reader_done(in) && hf_timer_get(cx->store, name, &memory, &t) && t.state != HF_TIMER_PENDING;

    if (resumes && skips && t.due_ms <= cx->now_ms)
        advance(cx, t);
    else if (resumes)
        arm(cx, t, HF_TIMER_PENDING);
    hf_reply_int(out, resumes);
    hf_buf_free(&memory);
}

/* ---- GET, LIST ----------------------------------------------------------------------------------- */

struct view {
    struct hf_caller caller;
    bool is_confined;
    int64_t offset_ms; /* of the wall clock */
    struct hf_reply *out;
    /* Of LIST. */
    const struct hf_slice *pattern;
    int state; /* -1 = any */
    bool is_sharded;
    struct hf_slots slots;
    enum hf_untagged untagged;
    uint32_t n;
};

static void open_view(struct view *v, struct hf_read_ctx *cx, const char *command)
{
    v->caller = hf_caller_open(cx->store, cx->user, command);
    v->is_confined = hf_caller_is_confined(&v->caller);
    v->offset_ms = hf_store_wall_offset_ms(cx->store);
}

/* The command and its error may contain any data of the creator, so the permission for the name does not suffice. */
static void reply_timer(const struct view *v, const struct hf_stored_timer *t)
{
    bool is_open = !v->is_confined || hf_slice_eq(t->user, v->caller.name);
    struct hf_reader words = hf_reader(t->command);
    uint32_t n_words = is_open ? hf_read_u32(&words) : 0;
    struct hf_reply *out = v->out;

    hf_reply_map(out, 9);
    hf_reply_bulk_str(out, "name");
    hf_reply_bulk(out, t->name);
    hf_reply_bulk_str(out, "due");
    hf_reply_int(out, t->due_ms + v->offset_ms);
    hf_reply_bulk_str(out, "every");
    hf_reply_int(out, t->every_ms);
    hf_reply_bulk_str(out, "command");
    hf_reply_array(out, n_words);
    for (; n_words != 0; n_words--)
        hf_reply_bulk(out, hf_read_slice(&words));
    hf_reply_bulk_str(out, "user");
    hf_reply_bulk(out, t->user);
    hf_reply_bulk_str(out, "state");
    hf_reply_bulk_str(out, hf_timer_state_names[t->state]);
    hf_reply_bulk_str(out, "failures");
    hf_reply_int(out, t->failures);
    hf_reply_bulk_str(out, "error");
    if (is_open && t->failures != 0)
        hf_reply_bulk(out, t->error);
    else
        hf_reply_null(out);
    hf_reply_bulk_str(out, "database");
    hf_reply_int(out, t->database);
}

static void read_get(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct view v = {.out = out};
    struct hf_buf memory = {0};
    struct hf_stored_timer t;

    open_view(&v, cx, "hf.timer|get");
    if (hf_timer_get(cx->store, args->at[2], &memory, &t))
        reply_timer(&v, &t);
    else
        hf_reply_null(out);
    hf_buf_free(&memory);
    hf_caller_close(&v.caller);
}

/* After a split, the store has the timers of other slots for a while. */
static bool list_timer(void *data, const struct hf_stored_timer *t)
{
    struct view *v = data;

    if ((v->state < 0 || v->state == (int)t->state) &&
        (!v->is_sharded || hf_slots_have(&v->slots, hf_key_slot(t->name, v->untagged))) &&
        hf_caller_may_read(&v->caller, t->name) &&
        (v->pattern == NULL || hf_match_counted(v->caller.store, *v->pattern, t->name, false))) {
        reply_timer(v, t);
        v->n++;
    }
    return v->out->buf.len < LIST_BYTES_MAX;
}

static int state_at(const struct hf_args *args, uint32_t i)
{
    int state = HF_TIMER_STATES - 1;

    while (state >= 0 && !hf_arg_is(args, i, hf_timer_state_names[state]))
        state--;
    return state;
}

/* Returns NULL or the error. */
static const char *parse_list(const struct hf_args *args, struct view *v, uint64_t *cursor, int64_t *count)
{
    if (!hf_arg_cursor(args, 2, cursor))
        return HF_ERR_CURSOR;
    for (uint32_t i = 3; i < args->n; i += 2) {
        if (i + 1 == args->n)
            return HF_ERR_SYNTAX;
        if (hf_arg_is(args, i, "MATCH"))
            v->pattern = &args->at[i + 1];
        else if (hf_arg_is(args, i, "STATE") && state_at(args, i + 1) >= 0)
            v->state = state_at(args, i + 1);
        else if (hf_arg_is(args, i, "STATE"))
            return "ERR the state of a timer is pending, failing or held";
        else if (!hf_arg_is(args, i, "COUNT") || !hf_arg_int64(args, i + 1, count) || *count < 1)
            return HF_ERR_SYNTAX;
    }
    return NULL;
}

static void read_list(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_reply found = {.claim = out->claim};
    struct view v = {.out = &found, .state = -1};
    int64_t count = LIST_COUNT;
    uint64_t cursor;
    const char *error = parse_list(args, &v, &cursor, &count);
    char text[24];
    size_t mark;

    if (error != NULL) {
        hf_reply_error(out, error);
        return;
    }
    open_view(&v, cx, "hf.timer|list");
    v.is_sharded = hf_stored_slots(cx->store, &v.slots);
    v.untagged = hf_stored_untagged(cx->store);
    mark = hf_reply_begin(&found, HF_REPLY_ARRAY);
    cursor = hf_timers_scan(cx->store, cursor, (uint64_t)count, list_timer, &v);
    hf_reply_end(&found, mark, v.n);
    hf_reply_array(out, 2);
    hf_reply_bulk(out, hf_slice(text, hf_format_int64(text, (int64_t)cursor)));
    hf_reply_move(out, &found);
    hf_caller_close(&v.caller);
}

/* ---- firing -------------------------------------------------------------------------------------- */

static int plan_revision(struct hf_plan *plan, const struct hf_args *args)
{
    uint64_t revision;

    if (!hf_arg_id(args, 2, &revision))
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_plan_put_bytes(plan, args->at[1]);
    hf_buf_put_u64(&plan->payload, revision);
    return 0;
}

/* Reads the name and the revision, and reports whether that timer may fire now. */
static bool read_due(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_buf *memory, struct hf_stored_timer *t)
{
    struct hf_slice name = hf_read_slice(in);
    uint64_t revision = hf_read_u64(in);

    return !in->failed && hf_timer_get(cx->store, name, memory, t) && t->revision == revision &&
           t->state != HF_TIMER_HELD && t->attempt_ms <= cx->now_ms;
}

static void apply_take(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_buf memory = {0};
    struct hf_stored_timer t;

    if (read_due(cx, in, &memory, &t)) {
        advance(cx, t);
        hf_reply_ok(out);
    } else {
        hf_reply_error(out, "ERR the timer has changed or is not due");
    }
    hf_buf_free(&memory);
}

static struct hf_args fired_command(const struct hf_args *args)
{
    return (struct hf_args){args->at + FIRE_COMMAND_AT, args->n - FIRE_COMMAND_AT};
}

/* The plan is that of an atomic EXEC, in which the leader already knows how to run SQL. */
static int plan_fire(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_args words = fired_command(args);

    plan->op = HF_OP_EXEC;
    hf_buf_put_u32(&plan->payload, 0); /* watched keys */
    hf_buf_put_u32(&plan->payload, 3);
    hf_buf_put_u16(&plan->payload, HF_OP_ATOMIC);
    hf_plan_put_bytes(plan, hf_slice("", 1));
    hf_buf_put_u16(&plan->payload, HF_OP_TIMER_TAKE);
    hf_buf_put_u32(&plan->payload, (uint32_t)(sizeof(uint32_t) + args->at[1].len + sizeof(uint64_t)));
    return plan_revision(plan, args) != 0 ? -1 : hf_plan_nested(plan, &words, HF_NEST_READS, "hf.timer");
}

static void visit_fire(const struct hf_args *args, const struct hf_inside *inside)
{
    struct hf_args words = fired_command(args);

    if (inside->on_command != NULL)
        (void)inside->on_command(inside->data, &words);
}

static int plan_failed(struct hf_plan *plan, const struct hf_args *args)
{
    int rc = plan_revision(plan, args);

    hf_plan_put_bytes(plan, hf_slice(args->at[3].ptr, hf_min_u64(args->at[3].len, HF_TIMER_ERROR_MAX)));
    return rc;
}

/* No limit refuses it, because the limit may be why the timer has failed. */
static void apply_failed(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool lacks_space = hf_store_is_full(cx->store) || (hf_shortage_get(cx->store).flags & HF_SHORTAGE_LOW);
    struct hf_buf memory = {0};
    struct hf_stored_timer t;
    bool is_due = read_due(cx, in, &memory, &t);

    t.error = hf_read_slice(in);
    if (is_due && hf_reader_done(in)) {
        t.error.len = hf_min_u64(t.error.len, lacks_space ? SHORT_ERROR_BYTES : HF_TIMER_ERROR_MAX);
        t.state = HF_TIMER_FAILING;
        t.attempt_ms = cx->now_ms + (int64_t)hf_backoff_ms(RETRY_MS_FIRST, RETRY_MS_MAX, t.failures);
        t.failures += t.failures != UINT32_MAX;
        put(cx, &t);
    }
    hf_reply_int(out, is_due);
    hf_buf_free(&memory);
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define WRITES(name_, op_, arity_, flags_, apply_)                                                                     \
    .name = (name_), .op = (op_), .level = HF_LEVEL_TIMERS, .arity = (arity_),                                         \
    .flags = HF_CMD_WRITE | HF_CMD_FAST | HF_CMD_TENANT | (flags_), .apply = (apply_)
#define DOC(complexity_, args_, summary_) HF_DOC(HF_GROUP_HOLDFAST, "0.7.0", complexity_, args_, summary_)
#define LOGARITHMIC                       "O(log(N)) for N timers"
#define SCHEDULE                                                                                                       \
    "(AT unix-time-milliseconds:integer | IN milliseconds:integer) [EVERY period:integer] command:string..."

static const struct hf_command subcommands[] = {
    {WRITES("hf.timer|set", HF_OP_TIMER_SET, -6, HF_CMD_DENYOOM, apply_set), .keys = HF_KEY_AT_2, .plan = plan_set,
     .weigh = hf_weigh_payload, .visit = visit_set, .secret.has_commands = true,
     DOC(LOGARITHMIC, "name:key " SCHEDULE,
         "Creates or replaces a timer, which runs the command exactly once when it is due, and with EVERY again after "
         "each period in milliseconds. The command is SQL.EXEC or one that the table hf_commands accepts. It runs in "
         "the selected database, with the permissions that this user has at that time, and is repeated until it "
         "succeeds.")},
    {WRITES("hf.timer|cancel", HF_OP_TIMER_CANCEL, 3, 0, apply_cancel), .keys = HF_KEY_AT_2, .plan = plan_cancel,
     DOC(LOGARITHMIC, "name:key", "Deletes a timer. Returns 1, or 0 if there is none.")},
    {.name = "hf.timer|get",
     .level = HF_LEVEL_TIMERS,
     .arity = 3,
     .flags = HF_CMD_READ | HF_CMD_FAST | HF_CMD_TENANT,
     .keys = HF_KEY_AT_2,
     .read = read_get,
     DOC(LOGARITHMIC, "name:key",
         "Returns nil, or a map of name, due (Unix milliseconds), every, command, user, state (pending, failing or "
         "held), failures, error and database. Only the timer's creator and users who may read all keys receive the "
         "command and the error.")},
    {.name = "hf.timer|list",
     .level = HF_LEVEL_TIMERS,
     .arity = -3,
     .flags = HF_CMD_READ | HF_CMD_EVERY_SHARD | HF_CMD_TENANT,
     .read = read_list,
     DOC("O(log(N) + M) for N timers and M the count",
         "cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [STATE state:string]",
         "Iterates like SCAN over the timers whose names the user may read. Returns the next cursor, and a map as "
         "from GET for each timer.")},
    {WRITES("hf.timer|resume", HF_OP_TIMER_RESUME, -3, 0, apply_resume), .keys = HF_KEY_AT_2, .plan = plan_resume,
     DOC(LOGARITHMIC, "name:key [SKIP]",
         "Releases a held timer, or retries a failing one now. With SKIP, an overdue timer does not fire: it is "
         "deleted, or continues with its next period. Returns 1, or 0 if the timer is pending or absent.")},
    {WRITES("hf.timer|restore", HF_OP_TIMER_RESTORE, -8, HF_CMD_DENYOOM | HF_CMD_ADMIN | HF_CMD_NO_MULTI,
            apply_restore),
     .keys = HF_KEY_AT_2, .plan = plan_restore, .secret.has_commands = true,
     DOC(LOGARITHMIC, "name:key user:string database:integer " SCHEDULE,
         "Like SET, but the timer is held, and has this creator and database. Imports use it. It needs all "
         "permissions.")},
    HF_ROW_HELP("hf.timer", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_timer[] = {
    {.name = "hf.timer",
     .arity = -2,
     .flags = HF_CMD_TENANT,
     .subcommands = subcommands,
     DOC("Depends on the subcommand", "", "Manages timers, which run a command at a time or periodically.")},
    {.name = NULL},
};

const struct hf_command hf_commands_timer_internal[] = {
    {.name = HF_COMMAND_TIMER_FIRE,
     .level = HF_LEVEL_TIMERS,
     .arity = -4,
     .flags = HF_CMD_WRITE | HF_CMD_WRAPS | HF_CMD_TENANT,
     .keys = HF_ONE_KEY,
     .plan = plan_fire,
     .visit = visit_fire},
    {WRITES("_timer-take", HF_OP_TIMER_TAKE, 3, 0, apply_take), .plan = plan_revision},
    {WRITES(HF_COMMAND_TIMER_FAILED, HF_OP_TIMER_FAILED, 4, 0, apply_failed), .keys = HF_ONE_KEY, .plan = plan_failed},
    {.name = NULL},
};
