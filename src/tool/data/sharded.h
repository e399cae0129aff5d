/* sharded.h: stored states that are only one shard of their cluster. The functions that take a database file return 0,
 * or an hf_err with a reason in `why`. */
#ifndef HF_DATA_SHARDED_H
#define HF_DATA_SHARDED_H

#include "datadir/offline.h"
#include "map/map.h"
#include "store/store.h"

/* Reads the map of a database file, and the shard that has this state. *map is NULL if there is none; the caller frees
 * it. */
HF_MUST_CHECK int hf_sharded_read_map(const char *database, struct hf_map **map, uint32_t *shard, char *why,
                                      size_t why_size);
/* The slots whose data the state has: those of its shard, or all. */
void hf_sharded_slots(struct hf_store *s, struct hf_slots *out);
/* Fails if a state of an archive lacks one of the slots that its history should provide. */
HF_MUST_CHECK int hf_sharded_check_slots(struct hf_store *s, const struct hf_slots *slots, char *why, size_t why_size);
/* Checks a scratch database in that way for `needed`, and deletes its keys that are foreign or not in `kept`. */
HF_MUST_CHECK int hf_sharded_trim(const char *database, const struct hf_slots *needed, const struct hf_slots *kept,
                                  char *why, size_t why_size);

#endif
