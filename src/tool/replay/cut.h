/* cut.h: the moment of a whole cluster, as one moment in the history of each shard. The functions print the choice or
 * the error on stderr, and return the exit code. */
#ifndef HF_REPLAY_CUT_H
#define HF_REPLAY_CUT_H

#include "map/map.h"
#include "replay/moment.h"

struct hf_cut_part {
    uint32_t shard;
    struct hf_slots slots; /* that this part provides. Its state may also contain data of others */
    struct hf_moment moment;
};

/* Free it with hf_free, also after an error. The parts borrow from the source. */
struct hf_cut {
    bool is_sharded; /* otherwise there is one part, with all slots */
    bool is_point;   /* a restore point. Part k is then shard k, and has no `slots` */
    int64_t time_ms; /* of the point, or of the moment; 0 = the latest */
    uint32_t n_parts;
    struct hf_cut_part parts[HF_SHARDS_MAX]; /* in the order of the shards */
};

/* Chooses one instant of all shards: the last restore point up to the moment, or the moment itself if the cluster had
 * not been split by then. */
int hf_cut_at_instant(struct hf_source *source, const struct hf_moment_options *options, struct hf_cut **out);
/* Chooses the moment in each shard that had one of these slots, or only in that of --shard. The parts need not be of
 * one instant. If `wanted` is NULL, the result has one part, and a cluster with several shards requires --shard. */
int hf_cut_for_slots(struct hf_source *source, const struct hf_moment_options *options, const struct hf_slots *wanted,
                     struct hf_cut **out);

#endif
