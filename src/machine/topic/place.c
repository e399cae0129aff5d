/* place.c: see place.h. */
#include "topic/place.h"

#include "command/stored_map.h"
#include "map/recovery.h"
#include "store/realms.h"
#include "topic/state.h"

#define SLOT_BITS 14u
static_assert(HF_KEY_SLOTS == 1u << SLOT_BITS && HF_TOPIC_PARTITIONS_MAX <= HF_KEY_SLOTS, "a slot for each partition");

uint32_t hf_placement_slot(const struct hf_placement *p, uint32_t partition)
{
    uint32_t reversed = 0;

    if (p->is_tagged)
        return p->slot;
    for (unsigned i = 0; i < SLOT_BITS; i++)
        reversed = reversed << 1 | (partition >> i & 1);
    return (p->slot + reversed) % HF_KEY_SLOTS;
}

struct hf_placement topic_placement(const struct topic *t)
{
    bool is_tagged = t->settings[TOPIC_TAG_SLOT] != TOPIC_NO_TAG;

    return (struct hf_placement){is_tagged ? (uint32_t)t->settings[TOPIC_TAG_SLOT] : hf_hash_slot(topic_name(t)),
                                 is_tagged, t->n_partitions};
}

bool hf_topic_placement(struct hf_store *s, struct hf_slice name, struct hf_placement *out)
{
    unsigned before = hf_broker_enter(s);
    struct topic t;
    bool exists = topic_get(s, name, &t);

    if (exists)
        *out = topic_placement(&t);
    hf_store_select(s, before);
    return exists;
}

static bool is_recovering(struct hf_store *s)
{
    struct hf_slice value;

    return hf_store_setting_get(s, hf_slice_str(HF_SETTING_RECOVERY), &value);
}

/* The map of a restored shard lists none of its nodes at first. Each node has a line after the first. */
static bool is_accepted(struct hf_store *s, uint32_t shard)
{
    char name[32] = HF_SETTING_SHARD_PREFIX;
    size_t n = strlen(HF_SETTING_SHARD_PREFIX);
    struct hf_slice value;

    n += hf_format_int64(name + n, shard);
    return hf_store_setting_get(s, hf_slice(name, n), &value) && memchr(value.ptr, '\n', value.len) != NULL;
}

static enum hf_ownership ownership_in_root(struct hf_store *s, uint32_t slot)
{
    enum hf_ownership ownership = HF_OWNED;
    struct hf_slice map;

    if (hf_stored_is_sharded(s) && hf_store_setting_get(s, hf_slice_str(HF_SETTING_MAP), &map)) {
        uint32_t shard = hf_stored_shard(s);

        ownership = hf_map_decode_ownership(map, shard, slot);
        if (ownership == HF_OWNED && !is_accepted(s, shard))
            return HF_WAITING;
    }
    /* A recovered shard may have missed a split, so it serves nothing until the map names its incarnation. */
    return ownership == HF_OWNED && is_recovering(s) ? HF_WAITING : ownership;
}

/* All data of a realm has the realm's slot. */
enum hf_ownership hf_slot_ownership(struct hf_store *s, uint32_t slot)
{
    enum hf_ownership ownership;
    struct hf_realm realm;

    if (hf_store_entered(s) == 0)
        return ownership_in_root(s, slot);
    if (!hf_store_realm_get(s, hf_store_entered(s), &realm) || realm.state == HF_REALM_DEAD)
        return HF_FOREIGN;
    (void)hf_store_enter(s, 0);
    ownership = ownership_in_root(s, realm.slot);
    (void)hf_store_enter(s, realm.id);
    return ownership;
}

enum hf_ownership partition_ownership(struct hf_store *s, const struct topic *t, uint32_t index)
{
    struct hf_placement placement;

    if (hf_store_entered(s) != 0)
        return hf_slot_ownership(s, 0);
    if (!hf_stored_is_sharded(s))
        return is_recovering(s) ? HF_WAITING : HF_OWNED;
    placement = topic_placement(t);
    return hf_slot_ownership(s, hf_placement_slot(&placement, index));
}

enum hf_ownership hf_partition_ownership(struct hf_store *s, uint64_t topic, uint32_t partition)
{
    enum hf_ownership ownership = HF_FOREIGN;
    unsigned before;
    struct topic t;

    if (!hf_stored_is_sharded(s))
        return hf_slot_ownership(s, 0);
    before = hf_broker_enter(s);
    if (topic_get_by_id(s, topic, &t))
        ownership = partition_ownership(s, &t, partition);
    hf_store_select(s, before);
    return ownership;
}

uint64_t topic_shards(struct hf_store *s, const struct topic *t)
{
    struct hf_placement placement = topic_placement(t);
    struct hf_slice map;
    uint64_t shards = 0;

    if (!hf_stored_is_sharded(s) || !hf_store_setting_get(s, hf_slice_str(HF_SETTING_MAP), &map))
        return 0;
    for (uint32_t i = 0; i < (placement.is_tagged ? 1 : t->n_partitions); i++)
        shards |= UINT64_C(1) << hf_map_decode_owner(map, hf_placement_slot(&placement, i));
    return shards;
}

static bool take_number(struct hf_slice *rest, int64_t *out)
{
    const uint8_t *end = rest->len != 0 ? memchr(rest->ptr, '-', rest->len) : NULL;
    struct hf_slice field = hf_slice(rest->ptr, end != NULL ? (size_t)(end - rest->ptr) : rest->len);

    *rest = end != NULL ? hf_slice(end + 1, rest->len - field.len - 1) : hf_slice_str("");
    return hf_parse_int64(field, out);
}

bool partition_parse_name(struct hf_store *s, struct hf_slice text, struct topic *t, uint32_t *index)
{
    int64_t id, number;

    if (!take_number(&text, &id) || !take_number(&text, &number) || !topic_get_by_id(s, (uint64_t)id, t) ||
        number >= t->n_partitions)
        return false;
    *index = (uint32_t)number;
    return true;
}
