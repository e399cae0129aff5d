/* limit.h: maxmemory and its policy. Only replicated settings determine them, so all nodes agree. */
#ifndef HF_COMMAND_LIMIT_H
#define HF_COMMAND_LIMIT_H

#include "command/command.h"

#define HF_ERR_OOM "OOM command not allowed when used memory > 'maxmemory'."

enum hf_policy {
    HF_POLICY_NOEVICTION = 0,
    HF_POLICY_ALLKEYS_LRU,
    HF_POLICY_ALLKEYS_LFU,
    HF_POLICY_ALLKEYS_RANDOM,
    HF_POLICY_VOLATILE_LRU,
    HF_POLICY_VOLATILE_LFU,
    HF_POLICY_VOLATILE_RANDOM,
    HF_POLICY_VOLATILE_TTL,
};
/* Indexed by enum hf_policy; NULL ends the list. */
extern const char *const hf_policy_names[];

static inline bool hf_policy_is_lfu(enum hf_policy policy)
{
    return policy == HF_POLICY_ALLKEYS_LFU || policy == HF_POLICY_VOLATILE_LFU;
}

struct hf_limit {
    uint64_t bytes; /* maxmemory, or below HF_LEVEL_ISOLATION the share of this shard's slots; 0 = no limit */
    enum hf_policy policy;
    uint32_t samples;                       /* maxmemory-samples, 1 to 64 */
    uint32_t lfu_log_factor, lfu_decay_min; /* lfu-log-factor and lfu-decay-time */
};

/* Reads the limit from the settings of the store. Deterministic. */
struct hf_limit hf_limit_of(struct hf_store *s);

/* Whether a command may add data to keys. Locks, leases, sessions, topics, users and scripts' code do not count. */
enum hf_growth {
    HF_GROWTH_NONE,
    HF_GROWTH_BY_SCRIPT, /* depends on what a script or an SQL statement calls */
    HF_GROWTH_DIRECT,
};
/* Of one row, without nested commands. Scripts apply it, so it is part of the replicated semantics. */
enum hf_growth hf_row_growth(const struct hf_command *row);
/* The highest of the command and those nested in it. */
enum hf_growth hf_command_growth(const struct hf_command *cmd, const struct hf_args *args);

#endif
