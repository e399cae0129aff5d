/* recovery.h: the mark that `holdfast recover` leaves in the state of one shard among several. The survivor's map,
 * users and leases may be outdated, so the shard serves nothing while the mark exists. It is deleted when the
 * shard's map names the new incarnation. Any thread. */
#ifndef HF_MAP_RECOVERY_H
#define HF_MAP_RECOVERY_H

#include "map/map.h"

#define HF_SETTING_RECOVERY "recovery.self" /* the fields of hf_recovery, separated by spaces */

struct hf_recovery {
    uint8_t incarnation[16];
    uint32_t generation; /* 0 = there is no mark */
    uint32_t n_shards;   /* for shard 0, as the operator has stated it; 0 = unknown */
};
void hf_recovery_format(const struct hf_recovery *r, struct hf_buf *out);
struct hf_recovery hf_recovery_parse(struct hf_slice value);
/* Finds the mark in a list of settings, like hf_map_decode. */
struct hf_recovery hf_recovery_find(struct hf_slice settings);

#endif
