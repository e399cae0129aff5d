/* sharded.c: see sharded.h. */
#include "data/sharded.h"

#include "base/mem.h"
#include "command/stored_map.h"
#include "inspect/show.h"
#include "placement/step.h"
#include "tool/tools.h"

int hf_sharded_read_map(const char *database, struct hf_map **map, uint32_t *shard, char *why, size_t why_size)
{
    struct hf_show *show;
    int rc = hf_show_open_store(database, HF_LEVEL_MAX, &show, why, why_size);

    *map = NULL;
    if (rc != 0)
        return rc;
    *map = hf_stored_map(hf_show_store(show));
    *shard = hf_stored_shard(hf_show_store(show));
    hf_show_close(show);
    return 0;
}

struct splits {
    bool is_pending, has_finished;
};

static void follow_splits(void *data, uint16_t op)
{
    struct splits *s = data;

    s->has_finished = s->has_finished || (s->is_pending && op == HF_OP_SHARD_FINISH);
    s->is_pending = op == HF_OP_SHARD_SPLIT || (s->is_pending && op != HF_OP_SHARD_CANCEL);
}

/* The caller's next step reports a file that cannot be read. */
bool hf_sharded_is_directory(struct hf_fs *fs, const char *dir, const struct hf_offline_summary *s)
{
    struct splits splits = {0};
    struct hf_show *show;
    struct hf_map *map;
    char why[HF_WHY_BYTES];
    uint64_t index;

    if (s->shard != 0)
        return true;
    if (hf_show_open_store(s->state_path, HF_LEVEL_MAX, &show, why, sizeof why) != 0)
        return false;
    map = hf_stored_map(hf_show_store(show));
    index = hf_show_info(show)->meta.applied_index;
    hf_show_close(show);
    if (map)
        splits = (struct splits){map->split.is_pending, map->n_shards > 1};
    hf_free(map);
    if (hf_offline_visit_ops(fs, dir, index, follow_splits, &splits) != 0)
        return splits.has_finished;
    return splits.is_pending || splits.has_finished;
}
