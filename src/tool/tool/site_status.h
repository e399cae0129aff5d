/* site_status.h: what `holdfast status` reports about a second site. Without one, it reports nothing. */
#ifndef HF_TOOL_SITE_STATUS_H
#define HF_TOOL_SITE_STATUS_H

#include "map/map.h"
#include "tool/json.h"
#include "tool/tools.h"

/* Initially zero. */
struct hf_site_status {
    struct hf_site_shard {
        bool is_known; /* it has a leader */
        uint64_t learners, current, lag_ms;
    } shards[HF_SHARDS_MAX];
    uint64_t learners, current, current_max, lag_ms; /* of all shards */
};

/* Adds a shard from the INFO of its leader, which may be NULL. */
void hf_site_add(struct hf_site_status *site, const redisReply *info);
/* Prints the report if `json` is NULL, and otherwise adds it to that object. */
void hf_site_report(const struct hf_site_status *site, json_t *json);

#endif
