/* rows.h: the command table rows of the stream commands. */
#ifndef HF_STREAM_ROWS_H
#define HF_STREAM_ROWS_H

#include "command/command.h"

extern const struct hf_command hf_commands_stream[];
extern const struct hf_command hf_commands_stream_admin[];
extern const struct hf_command hf_commands_stream_read[];
extern const struct hf_command hf_commands_stream_pending[];
extern const struct hf_command hf_commands_stream_info[];

#endif
