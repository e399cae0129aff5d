/* info.h: the fields of a reply to INFO. */
#ifndef HF_TOOL_INFO_H
#define HF_TOOL_INFO_H

#include "tool/tools.h"

/* Returns the value of the line `name:value`, which is empty if there is no such line. */
struct hf_slice hf_info_field(const redisReply *info, const char *name);
/* Returns 0 unless the value is a positive number. */
uint64_t hf_info_number(const redisReply *info, const char *name);
void hf_info_text(const redisReply *info, const char *name, char *out, size_t cap);
bool hf_info_is_of_tenant(const redisReply *info);
/* Returns false and fills `why` if the reply names a release of Holdfast before HF_REACH_RELEASE_MIN. */
bool hf_info_check_release(const redisReply *info, const char *server, char *why, size_t why_size);
/* Returns the reason why a reply lacks the state of the node. */
const char *hf_info_problem(const redisReply *info);

/* A format that takes the zone. */
#define HF_CRITICAL_ZONE_WARNING "warning: the loss of zone %s would leave the voters without a majority\n"

#endif
