/* apply.c: encodes and applies the ops of ops.h. Each names the sum of the pages on which the leader built it, and does
 * nothing on other pages. Its reply is the fate, or an array of the client's reply and the fate. */
#include "sql/internal.h"

#include "command/budget.h"
#include "command/feed.h"
#include "command/nest.h"
#include "command/realm.h"
#include "pipeline/schema_events.h"
#include "sql/ops.h"
#include "sql/triggers.h"
#include "store/size.h"

/* ---- encoding ------------------------------------------------------------------------------------ */

static void put_sum(struct hf_buf *out, struct hf_pages_sum sum)
{
    hf_buf_put_u64(out, sum.half[0]);
    hf_buf_put_u64(out, sum.half[1]);
}

static struct hf_pages_sum read_sum(struct hf_reader *in)
{
    struct hf_pages_sum sum;

    sum.half[0] = hf_read_u64(in);
    sum.half[1] = hf_read_u64(in);
    return sum;
}

static void put_change(struct hf_buf *out, const struct hf_pages_change *change)
{
    put_sum(out, change->before);
    put_sum(out, change->after.sum);
    hf_buf_put_u32(out, change->after.n_pages);
    hf_buf_put_u64(out, change->ahead_id);
    hf_buf_put_slice(out, change->diffs);
}

struct hf_pages_change hf_sql_read_change(struct hf_reader *in)
{
    struct hf_pages_change change = {0};

    change.before = read_sum(in);
    change.after.sum = read_sum(in);
    change.after.n_pages = hf_read_u32(in);
    change.ahead_id = hf_read_u64(in);
    change.diffs = hf_read_slice(in);
    return change;
}

static void put_sender(struct hf_buf *out, const struct hf_sql_sender *sender)
{
    hf_buf_put_slice(out, sender->user);
    hf_buf_put_u8(out, sender->is_full);
}

static struct hf_sql_sender read_sender(struct hf_reader *in)
{
    struct hf_sql_sender sender = {.user = hf_read_slice(in)};

    sender.is_full = hf_read_u8(in) != 0;
    return sender;
}

static void put_database(struct hf_plan *plan, const struct hf_sql_database *database)
{
    if (database == NULL || hf_pages_is_default(database->name))
        return;
    plan->level = hf_realm_of_database(database->name) != 0 ? HF_LEVEL_TENANTS : HF_LEVEL_DATABASES;
    hf_buf_put_slice(&plan->payload, database->name);
    hf_buf_put_u32(&plan->payload, database->file);
}

struct hf_sql_database hf_sql_read_database(struct hf_reader *in)
{
    struct hf_sql_database database = {0};

    if (hf_reader_left(in) != 0) {
        database.name = hf_read_slice(in);
        database.file = hf_read_u32(in);
    }
    return database;
}

struct hf_sql_commit sql_read_commit(struct hf_reader *in)
{
    struct hf_sql_commit c;

    c.summary = hf_read_slice(in);
    c.sender = read_sender(in);
    c.change = hf_sql_read_change(in);
    c.change.fills_free_pages = c.summary.len == 0;
    c.commands = hf_read_slice(in);
    c.sender.database = hf_sql_read_database(in);
    return c;
}

static struct hf_buf *begin_plan(struct hf_plan *plan, uint16_t op)
{
    plan->op = op;
    plan->level = HF_LEVEL_SQL;
    plan->scripts_hash = 0;
    plan->payload.len = plan->refusal.buf.len = 0;
    return &plan->payload;
}

void hf_sql_plan_commit(struct hf_plan *plan, const struct hf_sql_commit *commit)
{
    struct hf_buf *out = begin_plan(plan, HF_OP_SQL);

    hf_buf_put_slice(out, commit->summary);
    put_sender(out, &commit->sender);
    put_change(out, &commit->change);
    hf_buf_put_slice(out, commit->commands);
    put_database(plan, &commit->sender.database);
    plan->scripts_hash = hf_sql_hash_scripts(0, commit->commands);
}

void hf_sql_plan_ahead(struct hf_plan *plan, const struct hf_sql_database *database, struct hf_pages_sum before,
                       const struct hf_pages_ahead *part)
{
    struct hf_buf *out = begin_plan(plan, HF_OP_SQL_AHEAD);

    put_sum(out, before);
    hf_buf_put_u64(out, part->id);
    hf_buf_put_u32(out, part->first);
    hf_buf_put_slice(out, part->pages);
    put_database(plan, database);
}

void hf_sql_plan_around(struct hf_plan *plan, const struct hf_sql_sender *sender, struct hf_pages_sum before,
                        struct hf_pages_sum expected, struct hf_slice command)
{
    struct hf_buf *out = begin_plan(plan, HF_OP_SQL_AROUND);

    put_sender(out, sender);
    put_sum(out, before);
    put_sum(out, expected);
    hf_buf_put(out, command.ptr, command.len);
    put_database(plan, &sender->database);
}

void hf_sql_put_result(struct hf_buf *out, const struct hf_pages_change *change, struct hf_slice commands,
                       struct hf_slice reply)
{
    put_change(out, change);
    hf_buf_put_slice(out, commands);
    hf_buf_put_slice(out, reply);
}

struct hf_slice hf_sql_planned_diffs(uint16_t op, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);

    if (op == HF_OP_SQL_ONCE)
        (void)hf_read_bytes(&in, HF_SQL_ONCE_BYTES);
    else if (op != HF_OP_SQL)
        return hf_slice(NULL, 0);
    (void)hf_read_slice(&in);
    (void)read_sender(&in);
    return hf_sql_read_change(&in).diffs;
}

struct hf_sql_database hf_sql_planned_database(uint16_t op, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);

    switch (op) {
    case HF_OP_SQL:
        (void)hf_read_slice(&in);
        (void)read_sender(&in);
        (void)hf_sql_read_change(&in);
        break;
    case HF_OP_SQL_ONCE:
        (void)hf_read_bytes(&in, HF_SQL_ONCE_BYTES);
        return sql_read_commit(&in).sender.database;
    case HF_OP_SQL_AROUND:
        (void)read_sender(&in);
        (void)hf_read_bytes(&in, 2 * sizeof(struct hf_pages_sum) + sizeof(uint16_t));
        break;
    case HF_OP_SQL_AHEAD:
        (void)hf_read_bytes(&in, sizeof(struct hf_pages_sum) + sizeof(uint64_t) + sizeof(uint32_t));
        break;
    case HF_OP_SQL_IMPORT_PAGES:
    case HF_OP_SQL_IMPORT_FINISH:
        (void)hf_read_bytes(&in, 1 + sizeof(uint64_t) + sizeof(uint32_t));
        (void)hf_read_slice(&in);
        return (struct hf_sql_database){.name = hf_read_slice(&in)};
    case HF_OP_SQL_CREATE:
    case HF_OP_SQL_COPY:
    case HF_OP_SQL_DROP:
    case HF_OP_SQL_ALTER:
    case HF_OP_SQL_DISMISS:
        return (struct hf_sql_database){.name = hf_read_slice(&in)};
    default:
        return (struct hf_sql_database){0};
    }
    (void)hf_read_slice(&in);
    return hf_sql_read_database(&in);
}

enum hf_sql_fate hf_sql_fate_of(struct hf_slice reply, struct hf_slice *inner)
{
    struct hf_reader in = hf_reader(reply);
    enum hf_reply_tag tag = hf_read_u8(&in);

    *inner = hf_slice(NULL, 0);
    if (tag == HF_REPLY_ARRAY) {
        (void)hf_read_u32(&in);
        *inner = hf_read_bytes(&in, hf_reader_left(&in) - 1 - sizeof(int64_t));
        (void)hf_read_u8(&in);
    } else if (tag != HF_REPLY_INT) { /* the replies of the entry were too large to keep */
        *inner = reply;
        return HF_SQL_DIVERTED;
    }
    return (enum hf_sql_fate)hf_read_u64(&in);
}

/* ---- applying ------------------------------------------------------------------------------------ */

static bool is_current(const struct hf_apply_ctx *cx, struct hf_pages_sum sum)
{
    return hf_pages_sum_eq(hf_store_pages_state(cx->store).sum, sum);
}

/* Returns false if the database was dropped or replaced, or its realm is not usable. In any case, the caller must
 * select `default` afterwards. */
static bool select_database(const struct hf_apply_ctx *cx, struct hf_sql_database database)
{
    uint64_t realm;

    if (database.name.len == 0)
        return true;
    realm = hf_realm_of_database(database.name);
    /* The tenant may have been dropped or restored while the write ran on the leader (R615). */
    if (realm != 0 && hf_realm_refusal(cx->store, realm, true) != NULL)
        return false;
    return hf_store_pages_select(cx->store, database.name) && hf_store_pages_selected(cx->store).file == database.file;
}

static void select_default(const struct hf_apply_ctx *cx)
{
    (void)hf_store_pages_select(cx->store, hf_slice(NULL, 0));
}

/* NULL ends it. These ops are never nested, so no other sender is in effect. */
static void set_sender(struct hf_apply_ctx *cx, const struct hf_sql_sender *sender)
{
    cx->user = sender ? sender->user : hf_slice(NULL, 0);
    hf_store_set_full(cx->store, sender && sender->is_full);
}

/* The change must match. The pages change last, so a failed command leaves none to undo. */
static bool commit(struct hf_apply_ctx *cx, const struct hf_pages_change *change, struct hf_slice commands,
                   struct hf_reader *in, struct hf_reply *error)
{
    struct hf_reader rows = hf_reader(commands);
    struct hf_slice events = hf_schema_events_take(&rows);
    /* The option is read here, because it may have been set while the transaction ran on the leader (R456). */
    bool runs =
        hf_reader_left(&rows) != 0 && !(hf_store_pages_selected(cx->store).options & HF_PAGES_DISCARDS_COMMANDS);

    if (runs && (hf_store_pages_selected(cx->store).options & HF_PAGES_REFUSES_COMMANDS)) {
        hf_reply_error(error,
                       "ERR this SQL database refuses the rows of hf_commands, as a copy does by default; choose with "
                       "SQL.DATABASE ALTER name COMMANDS RUN|DISCARD (the transaction was rolled back)");
        return false;
    }
    if (runs && !sql_apply_commands(cx, commands, in, error))
        return false;
    (void)hf_store_pages_patch(cx->store, change);
    hf_feed_part(cx->feed, change->diffs.ptr);
    if (rows.failed || (events.len != 0 && !hf_sql_triggers_apply(cx, events)))
        in->failed = true;
    return true;
}

static bool commit_in_realm(struct hf_apply_ctx *cx, const struct hf_sql_commit *c, struct hf_reader *in,
                            struct hf_reply *error)
{
    uint64_t realm = hf_realm_of_database(c->sender.database.name);
    bool is_committed;

    if (!hf_realm_enter(cx, realm, error))
        return false;
    is_committed = commit(cx, &c->change, c->commands, in, error);
    if (realm != 0)
        hf_realm_leave(cx);
    return is_committed;
}

static void apply_commit(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_reply error = {.discard = out->discard};
    struct hf_sql_commit c = sql_read_commit(in);

    if (!hf_reader_done(in))
        return;
    set_sender(cx, &c.sender);
    if (!select_database(cx, c.sender.database) || !hf_store_pages_match(cx->store, &c.change)) {
        hf_reply_int(out, HF_SQL_MISSED);
    } else if (commit_in_realm(cx, &c, in, &error)) {
        hf_reply_int(out, HF_SQL_APPLIED);
    } else {
        hf_reply_array(out, 2);
        hf_buf_put(&out->buf, error.buf.data, error.buf.len);
        hf_reply_int(out, HF_SQL_DIVERTED);
    }
    set_sender(cx, NULL);
    select_default(cx);
    hf_reply_free(&error);
}

static void apply_ahead(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_pages_sum before = read_sum(in);
    struct hf_pages_ahead part = {.id = hf_read_u64(in)};
    struct hf_sql_database database;
    bool is_stored;

    part.first = hf_read_u32(in);
    part.pages = hf_read_slice(in);
    database = hf_sql_read_database(in);
    if (part.id == 0 || part.pages.len % HF_PAGE_BYTES != 0)
        in->failed = true;
    if (!hf_reader_done(in))
        return;
    is_stored = select_database(cx, database) && is_current(cx, before) && hf_store_pages_put_ahead(cx->store, &part);
    hf_reply_int(out, is_stored ? HF_SQL_APPLIED : HF_SQL_MISSED);
    select_default(cx);
}

/* It does not count towards HF_NEST_DEPTH_MAX, which the command inside may have reached. For a tenant, that command is
 * `_in`, which enters the realm. */
static void apply_around(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    struct hf_sql_sender sender = read_sender(in);
    struct hf_pages_sum before = read_sum(in);
    struct hf_pages_sum expected = read_sum(in);
    const struct hf_command *row = hf_command_by_op(hf_read_u16(in));
    struct hf_reader inner = hf_reader(hf_read_slice(in));

    sender.database = hf_sql_read_database(in);
    if (row == NULL || !(row->flags & HF_CMD_WRAPS))
        in->failed = true;
    if (row == NULL || !hf_reader_done(in))
        return;
    if (!select_database(cx, sender.database) || !is_current(cx, before)) {
        select_default(cx);
        hf_reply_int(out, HF_SQL_MISSED);
        return;
    }
    hf_reply_array(out, 2);
    set_sender(cx, &sender);
    hf_apply_request(cx, row, &inner, out);
    set_sender(cx, NULL);
    hf_reply_int(out, is_current(cx, expected) ? HF_SQL_APPLIED : HF_SQL_DIVERTED);
    select_default(cx);
    in->failed = !hf_reader_done(&inner);
}

/* The leader has run the statement for every outcome of the conditions before it, but not for a failure of the commands
 * of an earlier statement. */
static void apply_results(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool is_found = false;

    (void)hf_read_slice(in);
    while (hf_reader_left(in) != 0 && !in->failed) {
        struct hf_pages_change change = hf_sql_read_change(in);
        struct hf_slice commands = hf_read_slice(in);
        struct hf_slice reply = hf_read_slice(in);

        in->failed = in->failed || !hf_reply_is_valid(reply);
        if (in->failed || is_found || !hf_store_pages_match(cx->store, &change))
            continue;
        is_found = true;
        if (commit(cx, &change, commands, in, out) && !out->discard)
            hf_buf_put(&out->buf, reply.ptr, reply.len);
    }
    if (!is_found)
        hf_reply_error(out, "TRANSACTION_ABORTED the statement was not executed, because an earlier statement of this "
                            "transaction was rolled back by a row of hf_commands");
}

/* ---- weights ------------------------------------------------------------------------------------- */

#define COMMANDS_WEIGHT 64u /* a guess, for each byte of the rows of hf_commands */

/* Reads a change and its commands. */
static void weigh_change(struct hf_weight *w, struct hf_reader *in)
{
    struct hf_reader rows;

    (void)hf_read_bytes(in, 2 * sizeof(struct hf_pages_sum) + sizeof(uint32_t) + sizeof(uint64_t));
    w->bytes += hf_pages_diff_count(hf_read_slice(in)) * HF_PAGE_SIZE;
    rows = hf_reader(hf_read_slice(in));
    w->bytes += hf_schema_events_take(&rows).len; /* a database has a bounded number of records */
    w->bytes += COMMANDS_WEIGHT * (uint64_t)hf_reader_left(&rows);
    w->is_open = w->is_open || hf_reader_left(&rows) != 0;
}

/* Without a summary, it is one of the bounded steps in which the leader fills or removes free pages. */
static void weigh_commit(struct hf_weight *w, struct hf_reader *in)
{
    bool has_summary = hf_read_slice(in).len != 0;

    (void)read_sender(in);
    weigh_change(w, in);
    w->is_exempt = !has_summary && !w->is_open;
    if (w->is_open)
        w->realm = hf_realm_of_database(hf_sql_read_database(in).name);
}

static void weigh_once(struct hf_weight *w, struct hf_reader *in)
{
    (void)hf_read_bytes(in, HF_SQL_ONCE_BYTES);
    weigh_commit(w, in);
    w->is_carrier = true;
}

static void weigh_around(struct hf_weight *w, struct hf_reader *in)
{
    (void)read_sender(in);
    (void)hf_read_bytes(in, 2 * sizeof(struct hf_pages_sum));
    hf_weigh_nested(w, in);
    w->is_carrier = true;
}

static void weigh_results(struct hf_weight *w, struct hf_reader *in)
{
    (void)hf_read_slice(in);
    while (hf_reader_left(in) != 0 && !in->failed) {
        weigh_change(w, in);
        (void)hf_read_slice(in);
    }
}

/* ---- rows ---------------------------------------------------------------------------------------- */

#define ROW(name_, op_, flags_, apply_, weigh_)                                                                        \
    {.name = (name_),                                                                                                  \
     .op = (op_),                                                                                                      \
     .level = HF_LEVEL_SQL,                                                                                            \
     .arity = 1,                                                                                                       \
     .flags = (flags_),                                                                                                \
     .apply = (apply_),                                                                                                \
     .weigh = (weigh_)}
/* The error of an atomic transaction names the client's command. */
#define RESULTS(name_, op_, level_, for_)                                                                              \
    {.name = (name_),                                                                                                  \
     .op = (op_),                                                                                                      \
     .level = (level_),                                                                                                \
     .arity = 1,                                                                                                       \
     .flags = HF_CMD_TENANT,                                                                                           \
     .stands_for = (for_),                                                                                             \
     .apply = apply_results,                                                                                           \
     .weigh = weigh_results}

/* They have no plan, so that no node accepts them as words. */
const struct hf_command hf_commands_sql_internal[] = {
    ROW("_sql", HF_OP_SQL, HF_CMD_NO_MULTI, apply_commit, weigh_commit),
    ROW("_sql-around", HF_OP_SQL_AROUND, HF_CMD_NO_MULTI, apply_around, weigh_around),
    RESULTS("_sql-results", HF_OP_SQL_RESULTS, HF_LEVEL_SQL, "sql.exec"),
    RESULTS("_sql-query-results", HF_OP_SQL_QUERY_RESULTS, HF_LEVEL_ATOMIC, "sql.query"),
    ROW("_sql-ahead", HF_OP_SQL_AHEAD, HF_CMD_NO_MULTI, apply_ahead, NULL),
    {.name = "_sql-copy",
     .op = HF_OP_SQL_COPY,
     .level = HF_LEVEL_DATABASES,
     .arity = 1,
     .flags = HF_CMD_NO_MULTI,
     .apply = sql_apply_copy},
    {.name = "_sql-realm",
     .op = HF_OP_SQL_REALM,
     .level = HF_LEVEL_TENANTS,
     .arity = 1,
     .flags = HF_CMD_NO_MULTI,
     .apply = sql_apply_realm},
    {.name = "_sql-migrations",
     .op = HF_OP_SQL_MIGRATIONS,
     .level = HF_LEVEL_TENANTS,
     .arity = 1,
     .flags = HF_CMD_NO_MULTI,
     .apply = sql_apply_migrations},
    {.name = "_sql-once",
     .op = HF_OP_SQL_ONCE,
     .level = HF_LEVEL_PAGES,
     .arity = 1,
     .flags = HF_CMD_NO_MULTI,
     .apply = sql_apply_once,
     .weigh = weigh_once},
    {.name = "_sql-refusal",
     .op = HF_OP_SQL_REFUSAL,
     .level = HF_LEVEL_PAGES,
     .arity = 1,
     .flags = HF_CMD_NO_MULTI,
     .apply = sql_apply_refusal},
    {.name = NULL},
};
