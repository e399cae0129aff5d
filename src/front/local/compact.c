/* compact.c: the rows of HF.COMPACT, which replica/compaction.c implements. */
#include "command/operation.h"
#include "local/client.h"
#include "local/rows.h"

static void operate_compact_start(struct hf_operation *op, const struct hf_operator_ops *ops,
                                  const struct hf_args *args)
{
    (void)args;
    ops->compact_start(ops->compaction, op);
}

static void operate_compact_status(struct hf_operation *op, const struct hf_operator_ops *ops,
                                   const struct hf_args *args)
{
    (void)args;
    ops->compact_status(ops->compaction, op);
}

static const struct hf_command compact_subcommands[] = {
    {
        .name = "hf.compact|start",
        .arity = 2,
        .flags = HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN,
        .operate = operate_compact_start,
        .audit = {.kind = HF_AUDIT_BACKUP},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Starts a compaction of this node, which shrinks its database and erases deleted data from "
                           "its data directory, and returns the number of the compaction.",
                .since = "0.3.0",
                .complexity = "O(1); the compaction is O(N) in the size of the live data",
                .args = ""},
    },
    {
        .name = "hf.compact|status",
        .arity = 2,
        .flags = HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN,
        .operate = operate_compact_status,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns a map: step and copied-bytes of the current compaction, also of an automatic one; "
                           "the numbers of the last compaction that was requested and of the last that has ended, "
                           "with its result (none, ok, failed) and detail; the database's file-bytes and live-bytes; "
                           "needs-bytes, the size to expect of the new file; checksums (1 if the pages have them).",
                .since = "0.3.0",
                .complexity = "O(1)",
                .args = ""},
    },
    HF_ROW_HELP("hf.compact", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_compact[] = {
    {
        .name = "hf.compact",
        .arity = -2,
        .subcommands = compact_subcommands,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Reclaims this node's unused disk space; `holdfast compact` does so on all members.",
                .since = "0.3.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {.name = NULL},
};
