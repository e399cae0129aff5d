/* upgrade.c: the rows of HF.UPGRADE. */
#include "command/operation.h"
#include "local/client.h"
#include "local/rows.h"
#include "script/script.h"

static void operate_finalize(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    (void)args;
    ops->finalize(ops->data, op);
}

static const struct hf_command upgrade_subcommands[] = {
    {
        .name = "hf.upgrade|finalize",
        .arity = 2,
        .flags = HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN,
        .operate = operate_finalize,
        .audit = {.kind = HF_AUDIT_MEMBERS},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Raises the feature level of this node's shard to that of its release, and returns the "
                           "level. Earlier releases then refuse the shard's data. Only the leader raises it; another "
                           "node returns TRYAGAIN until it has applied that change. Use `holdfast upgrade finalize`, "
                           "which first checks all shards and completes the archive.",
                .since = "0.6.0",
                .complexity = "One entry of the log",
                .args = ""},
    },
    {
        .name = "hf.upgrade|scripts",
        .arity = 3,
        .flags = HF_CMD_READ | HF_CMD_ADMIN | HF_CMD_NO_MULTI,
        .read = hf_script_read_returning,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns the next cursor, and the shard's scripts and libraries that may return an error: "
                           "tenant, kind, name, line number and line. The first and last cursor are 0.",
                .since = "0.7.0",
                .complexity = "O(N) with N their size",
                .args = "cursor:integer"},
    },
    HF_ROW_HELP("hf.upgrade", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_upgrade[] = {
    {
        .name = "hf.upgrade",
        .arity = -2,
        .subcommands = upgrade_subcommands,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Ends the hold of an upgrade, during which nodes can return to the previous release.",
                .since = "0.6.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {.name = NULL},
};
