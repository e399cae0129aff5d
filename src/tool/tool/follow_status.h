/* follow_status.h: prints the sources that the cluster follows, for `holdfast status`. `info` may be NULL. */
#ifndef HF_TOOL_FOLLOW_STATUS_H
#define HF_TOOL_FOLLOW_STATUS_H

#include "tool/json.h"
#include "tool/tools.h"

void hf_follow_print_summary(const redisReply *info);
json_t *hf_follow_json(const redisReply *info);

#endif
