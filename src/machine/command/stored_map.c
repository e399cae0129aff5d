/* stored_map.c: see stored_map.h. */
#include "command/stored_map.h"

#include "base/invariant.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/feed.h"
#include "map/invariants.h"
#include "store/realms.h"

#include <inttypes.h>
#include <stdio.h>

static_assert(HF_MAP_TEXT_BYTES_MAX <= HF_SETTING_VALUE_MAX, "a part of the map is a setting");

/* R583: a realm does not see the map. */
static inline bool get_setting(struct hf_store *s, const char *name, struct hf_slice *value)
{
    return hf_store_setting_get(s, hf_slice_str(name), value) && hf_store_entered(s) == 0;
}

bool hf_stored_is_sharded(struct hf_store *s)
{
    struct hf_slice value;

    return get_setting(s, HF_SETTING_OWN_SHARD, &value);
}

enum hf_untagged hf_stored_untagged(struct hf_store *s)
{
    struct hf_slice value;

    return get_setting(s, HF_SETTING_MAP, &value) ? hf_map_decode_untagged(value) : HF_UNTAGGED_SPREAD;
}

bool hf_stored_has_shard_rules(struct hf_store *s, enum hf_untagged *untagged)
{
    enum hf_untagged unused;
    struct hf_slice value;

    if (!hf_stored_is_sharded(s))
        return get_setting(s, HF_SETTING_SHARD_RULES, &value) &&
               hf_untagged_parse(value, untagged ? untagged : &unused);
    if (untagged)
        *untagged = hf_stored_untagged(s);
    return true;
}

uint32_t hf_stored_shard(struct hf_store *s)
{
    struct hf_slice value;
    int64_t id;

    if (!get_setting(s, HF_SETTING_OWN_SHARD, &value) || !hf_parse_int64(value, &id))
        return 0;
    return id >= 0 && id < HF_SHARDS_MAX ? (uint32_t)id : 0;
}

bool hf_stored_slots(struct hf_store *s, struct hf_slots *out)
{
    uint32_t shard = hf_stored_shard(s);
    struct hf_slice value;

    if (!hf_stored_is_sharded(s) || !get_setting(s, HF_SETTING_MAP, &value))
        return false;
    if (!hf_map_decode_slots(value, shard, out)) /* a child owns nothing until its split has finished */
        *out = (struct hf_slots){0};
    return true;
}

bool hf_stored_served_slots(struct hf_store *s, struct hf_slots *out)
{
    struct hf_map *m = hf_stored_is_sharded(s) ? hf_stored_map(s) : NULL;

    if (m == NULL)
        return false;
    hf_map_slots_of(m, hf_stored_shard(s), out);
    for (size_t i = 0; m->split.is_pending && i < sizeof out->bits; i++)
        out->bits[i] &= (uint8_t)~m->split.slots.bits[i];
    hf_free(m);
    return true;
}

/* Returns 0 unless the shard is deleting the data of another. */
static uint32_t slots_before_split(struct hf_store *s)
{
    uint32_t shard = hf_stored_shard(s), n = 0;
    struct hf_slice value;
    struct hf_map *m;

    if (!get_setting(s, HF_SETTING_CLEANUP, &value))
        return 0;
    for (size_t i = 0; i < value.len && value.ptr[i] != ' '; i++)
        n = 10 * n + (uint32_t)(value.ptr[i] - '0');
    m = hf_stored_map(s);
    if (m == NULL || shard >= m->n_shards || !m->shards[shard].is_cleaning)
        n = 0;
    hf_free(m);
    return n;
}

uint32_t hf_stored_share(struct hf_store *s)
{
    struct hf_slots slots;
    uint32_t n;

    if (!hf_stored_slots(s, &slots))
        return HF_KEY_SLOTS;
    n = slots_before_split(s);
    if (n < hf_slots_count(&slots)) /* a recovered shard may have joined the cleanup of other shards */
        n = hf_slots_count(&slots);
    return n != 0 ? n : HF_KEY_SLOTS; /* a pending child */
}

static void put_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    hf_buf_put_slice(data, name);
    hf_buf_put_slice(data, value);
}

struct hf_map *hf_stored_map(struct hf_store *s)
{
    struct hf_buf settings = {0};
    struct hf_map *m;

    if (hf_store_entered(s) != 0)
        return NULL;
    hf_store_setting_visit(s, put_setting, &settings);
    m = hf_map_decode(hf_buf_slice(&settings));
    hf_buf_free(&settings);
    return m;
}

static void put_if_changed(struct hf_store *s, struct hf_slice name, struct hf_slice value)
{
    struct hf_slice old;

    if (hf_store_setting_get(s, name, &old) ? !hf_slice_eq(old, value) : value.len != 0)
        hf_store_setting_put(s, name, value);
}

bool hf_stored_map_put(struct hf_apply_ctx *cx, struct hf_map *m)
{
    struct hf_buf settings = {0};
    struct hf_reader in;
    char child[24];

    HF_INVARIANT(hf_store_entered(cx->store) == 0 && hf_stored_shard(cx->store) == 0); /* it sets shard.self to 0 */
    m->version++;
    if (!hf_map_encode(m, &settings)) {
        m->version--;
        hf_buf_free(&settings);
        return false;
    }
    hf_map_check_invariants(m);
    for (in = hf_reader(hf_buf_slice(&settings)); hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in);

        put_if_changed(cx->store, name, hf_read_slice(&in));
    }
    hf_buf_free(&settings);
    snprintf(child, sizeof child, HF_SETTING_SHARD_PREFIX "%" PRIu32, hf_map_n_listed(m));
    put_if_changed(cx->store, hf_slice_str(child), hf_slice_str("")); /* of a canceled split */
    put_if_changed(cx->store, hf_slice_str(HF_SETTING_OWN_SHARD), hf_slice_str(hf_map_is_sharded(m) ? "0" : ""));
    cx->are_settings_changed = true;
    hf_feed_broker(cx->feed, HF_FEED_NAME_MAP);
    return true;
}
