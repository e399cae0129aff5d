/* stats.c: see stats.h. It is an ordinary read, so that it reaches the shard of its database. */
#include "sql/stats.h"

#include "command/args.h"
#include "command/rows.h"
#include "sql/internal.h"
#include "store/realms.h"

static uint32_t after_database(const struct hf_args *args)
{
    return args->n > 2 && hf_arg_is(args, 1, "DATABASE") ? 3 : 1;
}

struct hf_slice hf_sql_stats_database(const struct hf_args *args)
{
    return after_database(args) == 3 ? args->at[2] : hf_slice_str(HF_SQL_DEFAULT_DATABASE);
}

static bool has_leader(const struct hf_args *args)
{
    return args->n > after_database(args) && hf_arg_is(args, after_database(args), "LEADER");
}

static void read_stats(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    struct hf_slice name = hf_sql_stats_database(args);
    struct hf_pages_info info = {0};

    if (args->n != after_database(args) + has_leader(args))
        hf_reply_error(out, HF_ERR_SYNTAX);
    else if (hf_slice_eq(name, hf_slice_str(HF_SQL_DEFAULT_DATABASE)) ||
             (hf_store_entered(cx->store) == 0 && hf_pages_name_is_valid(name) &&
              hf_store_pages_info(cx->store, name, &info)))
        hf_reply_int(out, info.file);
    else
        hf_sql_reply_no_database(out, name);
}

bool hf_sql_stats_asks_leader(const struct hf_command *row, const struct hf_args *args)
{
    return row->read == read_stats && has_leader(args);
}

static void visit_stats(const struct hf_args *args, const struct hf_inside *inside)
{
    sql_visit_database(hf_sql_stats_database(args), inside);
}

static int32_t slot_of_stats(const struct hf_args *args)
{
    return hf_sql_database_slot(hf_sql_stats_database(args));
}

const struct hf_command hf_commands_sql_stats[] = {
    {
        .name = HF_COMMAND_SQL_STATS,
        .arity = -1,
        .flags = HF_CMD_READ | HF_CMD_NO_MULTI | HF_CMD_TENANT,
        .read = read_stats,
        .visit = visit_stats,
        .slot = slot_of_stats,
        HF_DOC(HF_GROUP_SQL, "0.7.0", "O(N log N) with N the number of statements and functions",
               "[DATABASE name:string] [LEADER]",
               "Returns one node's figures for a database: node, leader (1 or 0), seconds (since its start or CONFIG "
               "RESETSTAT), statements, running, writers and functions. A restricted user sees only its own "
               "statements, and the functions that it may call. The node is normally that of the client. With LEADER, "
               "or for another shard, it is the leader, which runs all writes."),
    },
    {.name = NULL},
};
