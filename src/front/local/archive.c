/* archive.c: the rows of HF.ARCHIVE, which shard/archiver implements. */
#include "command/operation.h"
#include "local/client.h"
#include "local/rows.h"

static void operate_archive_status(struct hf_operation *op, const struct hf_operator_ops *ops,
                                   const struct hf_args *args)
{
    (void)args;
    ops->archive_status(ops->archiver, op);
}

static void operate_archive_base(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    (void)args;
    ops->archive_base(ops->archiver, op);
}

static void operate_archive_sync(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    (void)args;
    ops->archive_sync(ops->archiver, op);
}

static const struct hf_command archive_subcommands[] = {
    {
        .name = "hf.archive|status",
        .arity = 2,
        .flags = HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN,
        .operate = operate_archive_status,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns a map: archive and history; index and time of the newest and the oldest restorable "
                           "moment, of the end of the archived log and of the last base; the last gap; the leader's "
                           "error, and this node's own (node-error). Times are Unix times in milliseconds, and 0 means "
                           "none. With several shards, the newest moment is the last restore point, and the map also "
                           "has the state of each shard and the obstacle to the next point.",
                .since = "0.3.0",
                .complexity = "O(1)",
                .args = ""},
    },
    {
        .name = "hf.archive|base",
        .arity = 2,
        .flags = HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN,
        .operate = operate_archive_base,
        .audit = {.kind = HF_AUDIT_BACKUP},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary =
                    "Requests a base backup of every shard now, and returns the number of the request. The attempt "
                    "has ended when bases-ended of HF.ARCHIVE STATUS reaches that number.",
                .since = "0.3.0",
                .complexity = "O(1); the base is O(N) in the size of the state",
                .args = ""},
    },
    {
        .name = "hf.archive|sync",
        .arity = 2,
        .flags = HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN,
        .operate = operate_archive_sync,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary =
                    "Waits up to 10 seconds until every write that was acknowledged before is in the archive, "
                    "and returns the last archived index. With several shards, it waits for a restore point, and "
                    "returns its index in shard 0.",
                .since = "0.3.0",
                .complexity = "O(N) in the size of the entries that are not archived yet",
                .args = ""},
    },
    HF_ROW_HELP("hf.archive", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_archive[] = {
    {
        .name = "hf.archive",
        .arity = -2,
        .subcommands = archive_subcommands,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Inspects and controls the continuous backup, which CONFIG SET archive turns on.",
                .since = "0.3.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {.name = NULL},
};
