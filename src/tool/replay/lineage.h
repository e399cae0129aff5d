/* lineage.h: finds out which histories of an archive are the shards of one cluster. */
#ifndef HF_REPLAY_LINEAGE_H
#define HF_REPLAY_LINEAGE_H

#include "archive/point.h"

struct hf_history {
    char name[HF_ARCHIVE_HISTORY_SIZE];
    bool is_sharded;               /* its cluster has had several shards */
    struct hf_archive_shard place; /* zero unless is_sharded */
    int place_rc;                  /* the error if `place` may exist, but cannot be read */
    size_t cluster;                /* equal in the histories of one cluster, also across the recovery of a shard */
    const struct hf_archive_catalog *catalog; /* NULL unless it is selected */
};

struct hf_lineage {
    struct hf_history *at;
    size_t n;
};

/* `names` is the result of hf_archive_histories. Fails only for an error of the store. Free out->at in either case. */
HF_MUST_CHECK int hf_lineage_load(const struct hf_archive *a, struct hf_slice names, struct hf_lineage *out,
                                  struct hf_object_call *call);
/* Returns NULL if the archive has no such history. */
struct hf_history *hf_lineage_find(const struct hf_lineage *l, const char *name);
/* Whether a recovery of its shard has begun a later history. */
bool hf_lineage_is_replaced(const struct hf_lineage *l, const struct hf_history *h);

#endif
