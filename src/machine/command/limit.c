/* limit.c: reads maxmemory and its policy from the settings. In a realm, its tenant's take their place. */
#include "command/limit.h"

#include "base/util.h"
#include "command/realm.h"
#include "command/stored_map.h"

#include <stdio.h>

const char *const hf_policy_names[] = {
    [HF_POLICY_NOEVICTION] = "noeviction",
    [HF_POLICY_ALLKEYS_LRU] = "allkeys-lru",
    [HF_POLICY_ALLKEYS_LFU] = "allkeys-lfu",
    [HF_POLICY_ALLKEYS_RANDOM] = "allkeys-random",
    [HF_POLICY_VOLATILE_LRU] = "volatile-lru",
    [HF_POLICY_VOLATILE_LFU] = "volatile-lfu",
    [HF_POLICY_VOLATILE_RANDOM] = "volatile-random",
    [HF_POLICY_VOLATILE_TTL] = "volatile-ttl",
    NULL,
};

static uint64_t number_of(struct hf_store *s, const char *setting, uint64_t if_none)
{
    struct hf_slice value;
    char text[HF_SETTING_VALUE_MAX + 1];
    uint64_t n;

    if (!hf_store_setting_get(s, hf_slice_str(setting), &value))
        return if_none;
    snprintf(text, sizeof text, "%.*s", (int)value.len, (const char *)value.ptr);
    return hf_parse_bytes(text, &n) ? n : if_none;
}

/* Before the shards exchange their sizes, each has the share of its slots. Rounds up, because 0 would mean no limit. */
static uint64_t own_share(struct hf_store *s, uint64_t bytes)
{
    uint64_t n_slots = bytes != 0 && hf_store_level(s) < HF_LEVEL_ISOLATION ? hf_stored_share(s) : HF_KEY_SLOTS;

    return bytes / HF_KEY_SLOTS * n_slots + (bytes % HF_KEY_SLOTS * n_slots + HF_KEY_SLOTS - 1) / HF_KEY_SLOTS;
}

struct hf_limit hf_limit_of(struct hf_store *s)
{
    struct hf_limit limit = {.bytes = own_share(s, number_of(s, "config.maxmemory", 0)),
                             .samples = (uint32_t)number_of(s, "config.maxmemory-samples", 5),
                             .lfu_log_factor = (uint32_t)number_of(s, "config.lfu-log-factor", 10),
                             .lfu_decay_min = (uint32_t)number_of(s, "config.lfu-decay-time", 1)};
    struct hf_realm_note note;
    struct hf_slice policy;

    if (hf_store_entered(s) != 0) {
        (void)hf_realm_note(s, hf_store_entered(s), &note);
        limit.bytes = note.max_bytes;
        limit.policy = (enum hf_policy)note.eviction;
        return limit;
    }

    if (!hf_store_setting_get(s, hf_slice_str("config.maxmemory-policy"), &policy))
        return limit;
    for (unsigned i = 0; hf_policy_names[i]; i++)
        if (hf_slice_is(policy, hf_policy_names[i]))
            limit.policy = (enum hf_policy)i;
    return limit;
}
