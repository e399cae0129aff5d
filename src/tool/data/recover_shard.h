/* recover_shard.h: `holdfast recover --shard`, which restores one shard of a running cluster. An earlier state of its
 * slots is treated as a survivor that is far behind (map/recovery.h). */
#ifndef HF_DATA_RECOVER_SHARD_H
#define HF_DATA_RECOVER_SHARD_H

#include "base/fs.h"
#include "map/recovery.h"
#include "tool/tools.h"

/* recover_shard.c. Returns the exit code. */
int hf_recover_shard(struct hf_tool *tool, int argc, char **argv);
void hf_recover_shard_help(void);

/* recover_state.c. Converts a closed database into the marked state of a shard of the cluster with this map. The
 * database is of that shard or of an ancestor, and is created if it is missing. Returns 0, or an hf_err with a reason
 * in `why` (HF_WHY_BYTES). */
HF_MUST_CHECK int hf_recover_state(const char *database, struct hf_fs *fs, const char *topics_dir,
                                   const struct hf_map *map, uint32_t shard, const struct hf_recovery *mark, char *why);

#endif
