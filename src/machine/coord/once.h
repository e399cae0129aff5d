/* once.h: the use of sessions outside HF.ONCE, and the internal command that renews them in shard 0. */
#ifndef HF_COORD_ONCE_H
#define HF_COORD_ONCE_H

#include "command/command.h"
#include "command/ops.h"

struct hf_once {
    uint64_t session, seq;
    uint64_t lowest;  /* ACK, 0 = none */
    uint64_t hash[2]; /* of the words of the command */
};

/* Renews the session. Returns true if the user's write must run now, and there is room for its reply. Otherwise it
 * appends the stored reply or an error. No savepoint may be open. */
bool hf_once_is_first(struct hf_apply_ctx *cx, const struct hf_once *once, struct hf_slice user, struct hf_reply *out);

/* `_sessions-used payload` returns an array with the time to live of each session, or 0 if it has ended or its user
 * may not use it. */
#define HF_COMMAND_SESSIONS_USED "_sessions-used"
#define HF_OP_SESSIONS_USED      (HF_OP_FIRST_PLACEMENT + 16) /* (u64 session, bytes user)... */

extern const struct hf_command hf_commands_internal_once[];

#endif
