/* rows.c: the SQL commands of clients. */
#include "sql/internal.h"

#include "command/args.h"
#include "command/nest.h"
#include "command/rows.h"
#include "sql/ops.h"

#include <stdio.h>

#define ERR_PLACE "ERR SQL can not be used here"

/* Only a statement inside another command is proposed in a form that derives from this plan. */
static int plan_statement(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_sql_demand demand = sql_demand_of(args);
    struct hf_buf scratch = {0};
    struct hf_slice pipeline;
    bool is_valid = hf_sql_request(args, &scratch, &pipeline, &plan->refusal);

    plan->op = HF_OP_SQL_STATEMENT;
    if (hf_sql_names_database(args))
        hf_plan_needs(plan, HF_LEVEL_DATABASES);
    if (is_valid)
        hf_plan_put_bytes(plan, pipeline);
    if (is_valid && demand.kind != HF_SQL_ANY_CHANGES) {
        hf_plan_needs(plan, HF_LEVEL_ATOMIC);
        hf_buf_put_u8(&plan->payload, (uint8_t)demand.kind);
        hf_plan_put_int64(plan, demand.rows);
    }
    hf_buf_free(&scratch);
    return is_valid ? 0 : -1;
}

/* The leader runs the statements in MULTI, HF.TXN, HF.ONCE and HF.FENCED, but not those of a followed source. */
static void apply_nothing(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    (void)cx;
    (void)hf_read_slice(in);
    (void)hf_sql_read_demand(in);
    hf_reply_error(out, ERR_PLACE);
}

static void read_nothing(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    (void)cx, (void)args;
    hf_reply_error(out, ERR_PLACE);
}

void sql_visit_database(struct hf_slice name, const struct hf_inside *inside)
{
    static thread_local char key[sizeof "{}:database" + HF_PAGES_NAME_MAX];          /* a refusal borrows it */
    int len = name.len < HF_PAGES_NAME_MAX ? (int)name.len : (int)HF_PAGES_NAME_MAX; /* no database has a longer one */

    if (inside->on_key == NULL || hf_slice_eq(name, hf_slice_str(HF_SQL_DEFAULT_DATABASE)))
        return;
    snprintf(key, sizeof key, "{%.*s}:database", len, (const char *)name.ptr);
    (void)inside->on_key(inside->data, hf_slice_str(key), false, 0);
}

static void visit_database(const struct hf_args *args, const struct hf_inside *inside)
{
    sql_visit_database(hf_sql_database_name(args), inside);
}

static int32_t slot_of_database(const struct hf_args *args)
{
    return hf_sql_database_slot(hf_sql_database_name(args));
}

#define DATABASE "[DATABASE name:string] "
#define ARGS     "[TYPES letters:string] statement:string [argument:string...]"

const struct hf_command hf_commands_sql[] = {
    {
        .name = "sql.exec",
        .op = HF_OP_SQL_STATEMENT,
        .level = HF_LEVEL_SQL,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_SQL | HF_CMD_TENANT,
        .audit = {.kind = HF_AUDIT_SCHEMA},
        .plan = plan_statement,
        .visit = visit_database,
        .slot = slot_of_database,
        .apply = apply_nothing,
        HF_DOC(HF_GROUP_SQL, "0.3.0", "Depends on the statement",
               DATABASE "[CHANGES rows:integer | MINCHANGES rows:integer] " ARGS,
               "Runs one SQL statement as a transaction. Returns a map of columns, rows, changes and last-rowid. The "
               "arguments are bound as text, or by one letter each: t (text), i (integer), f (float), b (blob) or n "
               "(NULL). A number needs its letter where it is compared without a typed column. The statement fails "
               "unless it changes exactly CHANGES rows, or at least MINCHANGES."),
    },
    {
        .name = "sql.query",
        .level = HF_LEVEL_SQL,
        .arity = -2,
        .flags = HF_CMD_READ | HF_CMD_SQL | HF_CMD_TENANT,
        .audit = {.kind = HF_AUDIT_SCHEMA},
        .plan = plan_statement,
        .visit = visit_database,
        .slot = slot_of_database,
        .read = read_nothing,
        HF_DOC(HF_GROUP_SQL, "0.3.0", "Depends on the statement", DATABASE ARGS,
               "Like SQL.EXEC, for a statement that only reads. It runs on the client's node, at the read level of the "
               "connection."),
    },
    {
        .name = HF_COMMAND_SQL_RUN,
        .level = HF_LEVEL_SQL,
        .arity = -2,
        .flags = HF_CMD_WRITE | HF_CMD_SQL | HF_CMD_NO_MULTI | HF_CMD_TENANT,
        .stands_for = "sql.query",
        .audit = {.kind = HF_AUDIT_SCHEMA},
        .plan = plan_statement,
        .visit = visit_database,
        .slot = slot_of_database,
        .read = read_nothing,
        .seems_to_read = sql_seems_to_read,
        HF_DOC(HF_GROUP_SQL, "0.3.0", "Depends on the statements", DATABASE "pipeline:string",
               "Runs several SQL statements in the binary form that `holdfast sql` and the HTTP port use, and returns "
               "their results in that form."),
    },
    {.name = NULL},
};
