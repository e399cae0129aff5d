/* lookup.c: see lookup.h. */
#include "topic/lookup.h"

#include "topic/state.h"

bool hf_topic_names_of(struct hf_store *s, uint64_t id, struct hf_topic_names *out)
{
    struct topic t;

    if (!topic_get_by_id(s, id, &t))
        return false;
    topic_uuid(&t, out->uuid);
    memcpy(out->name, t.name, t.name_len);
    out->name_len = t.name_len;
    return true;
}

uint64_t hf_topics_after(struct hf_store *s, uint64_t id, hf_store_item_cb cb, void *data)
{
    struct hf_slice key = hf_slice_str("t#");

    hf_store_items_walk(s, key, hf_store_items_before(s, key, &(struct hf_bound){.place = id + 1}), UINT64_MAX, false,
                        cb, data);
    return catalog_get(s).last_id;
}

struct hf_topics_version hf_topics_version(struct hf_store *s)
{
    struct catalog c = catalog_get(s);
    struct hf_topics_version version = {0};

    hf_store_u64(version.bytes, c.last_id);
    hf_store_u32(version.bytes + 8, c.n_partitions);
    hf_store_u32(version.bytes + 12, (uint32_t)catalog_count(s));
    return version;
}
