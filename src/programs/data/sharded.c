/* sharded.c: see sharded.h. */
#include "data/sharded.h"

#include "command/stored_map.h"
#include "inspect/show.h"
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
