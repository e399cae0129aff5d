/* sharded.h: finds out whether a stored state is only one shard of its cluster. */
#ifndef HF_DATA_SHARDED_H
#define HF_DATA_SHARDED_H

#include "datadir/offline.h"
#include "map/map.h"

/* Reads the map of a database file, and the shard that has this state. *map is NULL if there is none; the caller frees
 * it. Returns 0, or an hf_err with a reason in `why`. */
HF_MUST_CHECK int hf_sharded_read_map(const char *database, struct hf_map **map, uint32_t *shard, char *why,
                                      size_t why_size);

#endif
