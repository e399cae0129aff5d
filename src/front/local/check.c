/* check.c: the rows of HF.CHECK, which operate/check.c implements. */
#include "command/operation.h"
#include "local/client.h"
#include "local/rows.h"

static void operate_check_start(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    (void)args;
    ops->check_start(ops->data, op);
}

static void operate_check_status(struct hf_operation *op, const struct hf_operator_ops *ops, const struct hf_args *args)
{
    (void)args;
    ops->check_status(ops->data, op);
}

static const struct hf_command check_subcommands[] = {
    {
        .name = "hf.check|start",
        .arity = 2,
        .flags = HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN,
        .operate = operate_check_start,
        .audit = {.kind = HF_AUDIT_BACKUP},
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Starts a check of all data on this node's disk, without the limit of scrub-rate, and "
                           "returns the number of the check.",
                .since = "0.3.0",
                .complexity = "O(1); the check is O(N) in the size of the data directory",
                .args = ""},
    },
    {
        .name = "hf.check|status",
        .arity = 2,
        .flags = HF_CMD_OPERATE | HF_CMD_LOADING | HF_CMD_ADMIN,
        .operate = operate_check_status,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Returns a map: step and percent of the current scrub or check; the numbers of the last "
                           "check that was requested and of the last that has ended, with its result (none, ok, "
                           "damaged, failed) and detail; last-completed (Unix time); the node's condition and its "
                           "reason.",
                .since = "0.3.0",
                .complexity = "O(1)",
                .args = ""},
    },
    HF_ROW_HELP("hf.check", HF_GROUP_HOLDFAST),
    {.name = NULL},
};

const struct hf_command hf_commands_check[] = {
    {
        .name = "hf.check",
        .arity = -2,
        .subcommands = check_subcommands,
        .doc = {.group = HF_GROUP_HOLDFAST,
                .summary = "Checks this node's data for damage; `holdfast check` does so on all members.",
                .since = "0.3.0",
                .complexity = "Depends on the subcommand",
                .args = ""},
    },
    {.name = NULL},
};
