/* access.c: how commands access their keys, as Redis key flags and as the rights that a user needs. */
#include "command/args.h"
#include "command/category.h"
#include "command/ops.h"
#include "command/redis.h"

#include <string.h>

/* Of the i-th key, from 0. One behind a word is where the result goes: the last specification tells. */
static const char *flags_of(const struct hf_command *row, uint32_t i)
{
    const struct hf_redis_row *redis = hf_redis_row_of(row->name);
    const char *flags;

    if (redis == NULL || redis->keys[0] == NULL)
        return (row->flags & HF_CMD_WRITE) && !(row->flags & HF_CMD_WRAPS) ? "RW access update" : "RO access";
    flags = redis->keys[i > 0 && redis->keys[1] != NULL];
    if (flags[0] != '?' && strncmp(flags, "STORE", 5) != 0)
        return flags;
    flags = redis->keys[2] != NULL ? redis->keys[2] : flags;
    return strchr(flags, ' ') + 1;
}

/* Redis takes some commands for neither: EXISTS tells nothing of the value. */
static uint8_t access_of(const char *flags)
{
    return (
        uint8_t)((strstr(flags, "access") != NULL ? HF_ACCESS_READ : 0) |
                 (strstr(flags, "update") != NULL || strstr(flags, "insert") != NULL || strstr(flags, "delete") != NULL
                      ? HF_ACCESS_WRITE
                      : 0));
}

void command_derive_access(struct hf_command *row)
{
    for (uint32_t i = 0; i < 2; i++)
        row->access[i] = access_of(flags_of(row, i));
    row->has_variable_access = strstr(flags_of(row, 0), "variable_flags") != NULL;
}

/* SET also reads its key when it has GET. BITFIELD writes unless it only has GET, and then its row is another one. */
static unsigned variable_access(const struct hf_command *cmd, const struct hf_args *args)
{
    if (cmd->flags & HF_CMD_READ)
        return HF_ACCESS_READ;
    if (cmd->op == HF_OP_DELEX)
        return HF_ACCESS_WRITE;
    if (cmd->op != HF_OP_SET)
        return HF_ACCESS_READ | HF_ACCESS_WRITE;
    for (uint32_t i = 3; i < args->n; i++)
        if (hf_arg_is(args, i, "GET"))
            return HF_ACCESS_READ | HF_ACCESS_WRITE;
    return HF_ACCESS_WRITE;
}

unsigned hf_command_access(const struct hf_command *cmd, const struct hf_args *args, uint32_t n)
{
    return cmd->has_variable_access ? variable_access(cmd, args) : cmd->access[n > 0];
}

const char *hf_command_key_flags(const struct hf_command *cmd, const struct hf_args *args, uint32_t n)
{
    if (args == NULL || !cmd->has_variable_access)
        return flags_of(cmd, n);
    switch (variable_access(cmd, args)) {
    case HF_ACCESS_READ:
        return "RO access";
    case HF_ACCESS_WRITE:
        return cmd->op == HF_OP_DELEX ? "RW delete" : "OW update";
    default:
        return "RW access update";
    }
}
