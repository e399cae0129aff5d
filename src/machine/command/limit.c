/* limit.c: implements limit.h. */
#include "command/limit.h"

#include "base/util.h"
#include "command/nest.h"
#include "command/ops.h"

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

struct hf_limit hf_limit_of(struct hf_store *s)
{
    struct hf_limit limit = {.bytes = number_of(s, "config.maxmemory", 0),
                             .samples = (uint32_t)number_of(s, "config.maxmemory-samples", 5),
                             .lfu_log_factor = (uint32_t)number_of(s, "config.lfu-log-factor", 10),
                             .lfu_decay_min = (uint32_t)number_of(s, "config.lfu-decay-time", 1)};
    struct hf_slice policy;

    if (!hf_store_setting_get(s, hf_slice_str("config.maxmemory-policy"), &policy))
        return limit;
    for (unsigned i = 0; hf_policy_names[i]; i++)
        if (hf_slice_is(policy, hf_policy_names[i]))
            limit.policy = (enum hf_policy)i;
    return limit;
}

enum hf_growth hf_row_growth(const struct hf_command *row)
{
    switch (row->op) {
    case HF_OP_EVAL:
    case HF_OP_EVALSHA:
    case HF_OP_FCALL:
        return HF_GROWTH_BY_SCRIPT;
    case HF_OP_LOCK:
    case HF_OP_LEASE_ATTACH:
    case HF_OP_XREADGROUP: /* as in Redis: consumers must be able to drain a stream */
        return HF_GROWTH_NONE;
    default:
        return (row->flags & HF_CMD_DENYOOM) && row->doc.group != HF_GROUP_TOPIC &&
                       (row->keys.first != 0 || row->keys.count_at != 0)
                   ? HF_GROWTH_DIRECT
                   : HF_GROWTH_NONE;
    }
}

static bool note_growth(void *data, const struct hf_command *row, const struct hf_args *args)
{
    enum hf_growth *most = data, growth = hf_row_growth(row);

    (void)args;
    if (growth > *most)
        *most = growth;
    return growth == HF_GROWTH_DIRECT;
}

enum hf_growth hf_command_growth(const struct hf_command *cmd, const struct hf_args *args)
{
    enum hf_growth most = HF_GROWTH_NONE;

    (void)hf_nested_find(cmd, args, note_growth, &most);
    return most;
}
