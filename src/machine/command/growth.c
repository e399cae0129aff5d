/* growth.c: determines whether a command may add data to keys. See limit.h. */
#include "command/limit.h"

#include "command/nest.h"
#include "command/ops.h"

enum hf_growth hf_row_growth(const struct hf_command *row)
{
    if ((row->flags & HF_CMD_SQL) && (row->flags & HF_CMD_WRITE)) /* through hf_commands */
        return HF_GROWTH_BY_SCRIPT;
    switch (row->op) {
    case HF_OP_EVAL:
    case HF_OP_EVALSHA:
    case HF_OP_FCALL:
        return HF_GROWTH_BY_SCRIPT;
    case HF_OP_LOCK:
    case HF_OP_LEASE_ATTACH:
    case HF_OP_XREADGROUP: /* as in Redis: consumers must be able to drain a stream */
        return HF_GROWTH_NONE;
    default:
        return (row->flags & HF_CMD_DENYOOM) && row->doc.group != HF_GROUP_TOPIC &&
                       (row->keys.first != 0 || row->keys.count_at != 0)
                   ? HF_GROWTH_DIRECT
                   : HF_GROWTH_NONE;
    }
}

static bool note_growth(void *data, const struct hf_command *row, const struct hf_args *args)
{
    enum hf_growth *most = data, growth = hf_row_growth(row);

    (void)args;
    if (growth > *most)
        *most = growth;
    return growth == HF_GROWTH_DIRECT;
}

enum hf_growth hf_command_growth(const struct hf_command *cmd, const struct hf_args *args)
{
    enum hf_growth most = HF_GROWTH_NONE;

    (void)hf_nested_find(cmd, args, note_growth, &most);
    return most;
}
