/* stored_map.h: the map (map/map.h) in the replicated state. For the thread that has the store. */
#ifndef HF_COMMAND_STORED_MAP_H
#define HF_COMMAND_STORED_MAP_H

#include "command/command.h"
#include "map/map.h"

/* It is copied with the map, and exists from the end of a split to the end of its cleanup. It has numbers, separated by
 * spaces: that of the slots of both sides, or 0 after `cancel`; the parent; and the store ids of the child's nodes. */
#define HF_SETTING_CLEANUP "shard.cleanup"

#define HF_SETTING_SHARD_RULES "config.shard-rules"

/* The name of the HF_FEED_BROKER record for a change of the map, by which any partition may have left or resumed. */
#define HF_FEED_NAME_MAP hf_slice("t*", 2)

/* hf_map_is_sharded, at the cost of looking up one setting. */
bool hf_stored_is_sharded(struct hf_store *s);
/* The choice in the map, also before the first split. */
enum hf_untagged hf_stored_untagged(struct hf_store *s);
/* Reports whether commands must follow the rules of several shards: there are several, or HF_SETTING_SHARD_RULES is
 * set. If so, it sets *untagged, unless that is NULL. */
bool hf_stored_has_shard_rules(struct hf_store *s, enum hf_untagged *untagged);
/* The shard that has this state. */
uint32_t hf_stored_shard(struct hf_store *s);
/* Gets the slots of that shard, including those that wait for a split. Returns false if it is not sharded. */
bool hf_stored_slots(struct hf_store *s, struct hf_slots *out);
/* The same without the slots that wait, for duties that must leave those alone. */
bool hf_stored_served_slots(struct hf_store *s, struct hf_slots *out);
/* The number of slots that determines the shard's share of a limit. It falls only when a cleanup has ended (R214). */
uint32_t hf_stored_share(struct hf_store *s);
/* Returns NULL if there is no map. The caller frees it. */
struct hf_map *hf_stored_map(struct hf_store *s);
/* In shard 0: raises the version and stores the map. Returns false and changes nothing if hf_map_encode fails. */
bool hf_stored_map_put(struct hf_apply_ctx *cx, struct hf_map *m);

#endif
