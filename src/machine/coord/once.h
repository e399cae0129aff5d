/* once.h: the internal command that renews, in shard 0, the sessions that HF.ONCE has used in any shard. */
#ifndef HF_COORD_ONCE_H
#define HF_COORD_ONCE_H

#include "command/command.h"
#include "command/ops.h"

/* `_sessions-used payload` returns an array with the time to live of each session, or 0 if it has ended or its user
 * may not use it. */
#define HF_COMMAND_SESSIONS_USED "_sessions-used"
#define HF_OP_SESSIONS_USED      (HF_OP_FIRST_PLACEMENT + 16) /* (u64 session, bytes user)... */

extern const struct hf_command hf_commands_internal_once[];

#endif
