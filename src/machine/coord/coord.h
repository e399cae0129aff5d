/* coord.h: the command table rows of transactions, sessions, leases, locks and users. */
#ifndef HF_COORD_COORD_H
#define HF_COORD_COORD_H

#include "command/command.h"

extern const struct hf_command hf_commands_txn[];
extern const struct hf_command hf_commands_once[];
extern const struct hf_command hf_commands_lease[];
extern const struct hf_command hf_commands_lock[];
extern const struct hf_command hf_commands_user[];

/* Rows that clients cannot name (hf_command_internal). */
extern const struct hf_command hf_commands_internal_txn[];
extern const struct hf_command hf_commands_internal_user[];

#endif
