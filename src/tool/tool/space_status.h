/* space_status.h: prints what uses the space, for `holdfast status`. `space` is the reply of HF.SPACE. It may be NULL,
 * or an error for a user without the permission. */
#ifndef HF_TOOL_SPACE_STATUS_H
#define HF_TOOL_SPACE_STATUS_H

#include "tool/json.h"
#include "tool/tools.h"

/* Prints nothing for a cluster that has only keys and refuses no writes. */
void hf_space_print_summary(const redisReply *space);
/* An object, or null. */
json_t *hf_space_json(const redisReply *space);

#endif
