/* outage.h: distinguishes an outage of this node's shard from the isolation of this node. Loop thread only. */
#ifndef HF_MESH_OUTAGE_H
#define HF_MESH_OUTAGE_H

#include "mesh/mesh.h"

/* Reports whether this node has had no leader for longer than an election takes, and reaches leaders of other shards
 * that cannot reach one either. Its clients would gain nothing from another node. */
bool hf_mesh_serves_only_others(const struct hf_mesh *m);

#endif
