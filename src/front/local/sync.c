/* sync.c: the rows of REPLCONF and SYNC, as far as `redis-cli --rdb` uses them. redis/sync.c sends the file. */
#include "command/args.h"
#include "command/operation.h"
#include "local/client.h"
#include "local/rows.h"

static void local_replconf(struct hf_local_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    bool is_rdb_only = cx->client->is_rdb_only, wants_functions = cx->client->wants_only_functions;

    if (args->n % 2 == 0) {
        hf_reply_error(out, HF_ERR_SYNTAX);
        return;
    }
    for (uint32_t i = 1; i < args->n; i += 2) {
        if (hf_arg_is(args, i, "rdb-only") && (hf_arg_is(args, i + 1, "0") || hf_arg_is(args, i + 1, "1"))) {
            is_rdb_only = hf_arg_is(args, i + 1, "1");
        } else if (hf_arg_is(args, i, "rdb-filter-only") && hf_arg_is(args, i + 1, "functions")) {
            wants_functions = true;
        } else if (hf_arg_is(args, i, "rdb-only") || hf_arg_is(args, i, "rdb-filter-only")) {
            hf_reply_error(out, "ERR rdb-only takes 0 or 1, and rdb-filter-only takes functions");
            return;
        } else if (!hf_arg_is(args, i, "capa")) {
            hf_reply_error(out, HF_ERR_NO_REPLICAS);
            return;
        }
    }
    cx->client->is_rdb_only = is_rdb_only;
    cx->client->wants_only_functions = wants_functions;
    hf_reply_ok(out);
}

/* The front end adds an argument if only the function libraries are wanted. */
static void operate_sync(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    ops->backup_start_rdb(ops->data, op, args->n > 1);
}

const struct hf_command hf_commands_sync[] = {
    {
        .name = "replconf",
        .arity = -1,
        .flags = HF_CMD_LOCAL | HF_CMD_LOADING | HF_CMD_ADMIN | HF_CMD_NO_MULTI | HF_CMD_OWN_CONNECTION,
        .local = local_replconf,
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "Sets the options of SYNC: rdb-only 1, and rdb-filter-only functions. Capabilities (capa) "
                           "are ignored, and the options of a replica are refused.",
                .since = "0.3.0",
                .complexity = "O(1)",
                .args = "[(option:string value:string)...]"},
    },
    {
        .name = "sync",
        .arity = 1,
        .flags = HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN | HF_CMD_OWN_CONNECTION | HF_CMD_ONE_SHARD,
        .operate = operate_sync,
        .audit = {.kind = HF_AUDIT_BACKUP},
        .doc = {.group = HF_GROUP_SERVER,
                .summary = "After REPLCONF rdb-only 1, sends all keys and function libraries as an RDB file in the "
                           "oldest format that represents them and closes the connection, for redis-cli --rdb. The "
                           "file contains every write that was "
                           "acknowledged before. No stream of commands follows.",
                .since = "0.3.0",
                .complexity = "O(N) in the size of the state",
                .args = ""},
    },
    {.name = NULL},
};
