/* tier_status.h: reports the keys of the tier, for `holdfast status`. `keys` is a node's reply to HF.TIER KEYS. It may
 * be NULL, or an error from the previous release or for a user without the permission. */
#ifndef HF_TOOL_TIER_STATUS_H
#define HF_TOOL_TIER_STATUS_H

#include "tool/json.h"
#include "tool/tools.h"

/* Returns the key that the node lacks as a sentence, or "". */
const char *hf_tier_status_error(const redisReply *keys);

/* Prints a line for each key that objects need or that encrypts new ones. */
void hf_tier_status_print(const redisReply *keys);
/* Prints a warning if the node lacks a key, or would encrypt with another key than the node that has replied `first`.
 */
void hf_tier_status_print_node(uint64_t id, const redisReply *keys, const redisReply *first);

/* An array, or null. */
json_t *hf_tier_status_json(const redisReply *keys);
void hf_tier_status_add_node_json(json_t *node, const redisReply *keys);

#endif
