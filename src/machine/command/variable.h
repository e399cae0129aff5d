/* variable.h: which commands can take long although their request is small. The leader proposes few of them until it
 * has measured some (dispatch/turns.h). This decides only when a command starts, never its result. */
#ifndef HF_COMMAND_VARIABLE_H
#define HF_COMMAND_VARIABLE_H

#include "command/command.h"
#include "command/ops.h"

static inline bool hf_command_is_variable(const struct hf_command *row)
{
    return (row->doc.group != HF_GROUP_STRING || row->flags & HF_CMD_READ) && !(row->categories & HF_CATEGORY_FAST) &&
           row->doc.group != HF_GROUP_TOPIC && row->doc.group != HF_GROUP_SQL && row->op != HF_OP_DEL &&
           row->waits == NULL;
}

#endif
