/* timer_ops.h: the ops of HF.TIMER, in the notation of ops.h. Feature level 9.
 *
 * timer = u8 is absolute, i64 time, i64 period (0 = once), (bytes word)* */
#ifndef HF_COMMAND_TIMER_OPS_H
#define HF_COMMAND_TIMER_OPS_H

#include "command/ops.h"

enum {
    HF_OP_TIMER_SET = HF_OP_FIRST_TENANT + 37, /* bytes name, timer */
    HF_OP_TIMER_RESTORE,                       /* bytes name, bytes user, u8 database, timer */
    HF_OP_TIMER_CANCEL,                        /* bytes name */
    HF_OP_TIMER_RESUME,                        /* u8 skips, bytes name */
    HF_OP_TIMER_TAKE,                          /* bytes name, u64 revision; in an atomic EXEC, before the command */
    HF_OP_TIMER_FAILED,                        /* bytes name, u64 revision, bytes error */
};

/* `_timer-fire name revision command...` is an atomic transaction that deletes or advances the timer, and runs the
 * command. Unless the revision is current and due, its first part fails. */
#define HF_COMMAND_TIMER_FIRE "_timer-fire"

#endif
