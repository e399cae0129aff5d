/* visit.h: the visits (topic/visit.h) of consumer groups. */
#ifndef HF_GROUP_VISIT_H
#define HF_GROUP_VISIT_H

#include "topic/visit.h"

hf_visit_list_cb hf_group_list;
/* Returns a _group-tick command, as an ARRAY, if that would change the group. It must also visit changed topics. */
hf_visit_cb hf_group_visit_timeouts;
/* For a group of this shard, returns INT members, an ARRAY of the topics that count in its lag, and INT lag. If a
 * partition is in another shard, [[topic, partition, offset]...] takes the place of the lag. */
hf_visit_cb hf_group_visit_lag;
/* Returns a value if the group exists. */
hf_visit_cb hf_group_visit_name;

#endif
