/* dump.h: the command table rows of DUMP and RESTORE. */
#ifndef HF_DUMP_DUMP_H
#define HF_DUMP_DUMP_H

#include "command/command.h"

extern const struct hf_command hf_commands_dump[];

#endif
