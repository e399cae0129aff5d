/* local.h: the settings of the node that the service runs on this machine. */
#ifndef HF_TOOL_LOCAL_H
#define HF_TOOL_LOCAL_H

#include "config/config.h"

/* Reads the file that HOLDFAST_CONFIG names, or else that of the service, without the changes of CONFIG SET. Returns
 * NULL if it cannot be read. The result stays valid. */
const struct hf_config *hf_tool_local_settings(void);

#endif
