/* spares.h: the settings for spare machines. They are common like the map, but separate from it, so that older releases
 * ignore them. Any thread. */
#ifndef HF_PLACEMENT_SPARES_H
#define HF_PLACEMENT_SPARES_H

#include "base/buf.h"

#define HF_SETTING_SPARES   "shard.spares"   /* machines, separated by commas */
#define HF_SETTING_RECRUITS "shard.recruits" /* for each shard with a recruit, a line of hf_recruit_put */

/* An idle node that the leader of a shard has assigned in order to replace a lost voter. A shard has at most one. */
struct hf_recruit {
    uint64_t store_id; /* 0 = there is none */
    uint64_t voter_id; /* the member that it replaces */
    uint64_t bytes;    /* of its copy */
};

struct hf_recruit hf_recruit_find(struct hf_slice recruits, uint32_t shard);
void hf_recruit_put(struct hf_buf *out, uint32_t shard, const struct hf_recruit *recruit);

/* Whether a list such as "e,f,g" has this name. */
bool hf_placement_lists(struct hf_slice list, const char *name);
/* Appends the list with or without this name. */
void hf_placement_edit_list(struct hf_slice list, struct hf_slice name, bool is_listed, struct hf_buf *out);

#endif
