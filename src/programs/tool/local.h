/* local.h: the settings of the node that the service runs on this machine. */
#ifndef HF_TOOL_LOCAL_H
#define HF_TOOL_LOCAL_H

#include "config/config.h"

/* Returns NULL if there are none, or if they cannot be read. The result stays valid. */
const struct hf_config *hf_tool_local_settings(void);

#endif
