/* stop.h: the flag of hf_tool_is_stopped, for blocking calls that can be canceled. */
#ifndef HF_TOOL_STOP_H
#define HF_TOOL_STOP_H

#include <stdatomic.h>

const atomic_bool *hf_tool_stop_flag(void);

#endif
