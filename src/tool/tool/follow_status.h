/* follow_status.h: prints the sources that the cluster follows, for `holdfast status`. `info` may be NULL. */
#ifndef HF_TOOL_FOLLOW_STATUS_H
#define HF_TOOL_FOLLOW_STATUS_H

#include "tool/tools.h"

void hf_follow_print_summary(const redisReply *info);
/* Appends an array. */
void hf_follow_print_json(struct hf_buf *out, const redisReply *info);

#endif
