/* site_status.c: see site_status.h. */
#include "tool/site_status.h"

#include "tool/info.h"

#include <inttypes.h>
#include <stdio.h>

void hf_site_add(struct hf_site_status *site, const redisReply *info)
{
    struct hf_site_shard *s;

    if (!info || hf_info_field(info, "site_learners").len == 0 || hf_info_number(info, "shard") >= HF_SHARDS_MAX)
        return;
    s = &site->shards[hf_info_number(info, "shard")];
    *s = (struct hf_site_shard){true, hf_info_number(info, "site_learners"),
                                hf_info_number(info, "site_current_learners"),
                                hf_info_number(info, "site_lag_milliseconds")};
    site->learners += s->learners;
    site->current += s->current;
    site->current_max = s->current > site->current_max ? s->current : site->current_max;
    site->lag_ms = s->lag_ms > site->lag_ms ? s->lag_ms : site->lag_ms;
}

static void add_json(const struct hf_site_status *site, json_t *json)
{
    json_t *shards = json_array();

    for (const struct hf_site_shard *s = site->shards; s < site->shards + HF_SHARDS_MAX; s++)
        if (s->is_known)
            json_array_append_new(shards, HF_JSON_OBJECT(JSON("id", s - site->shards), JSON("learners", s->learners),
                                                         JSON("current", s->current), JSON("lag_ms", s->lag_ms)));
    HF_JSON_ADD(json, JSON("second_site", HF_JSON_OBJECT(JSON("lag_ms", site->lag_ms), JSON("shards", shards))));
}

static void print_text(const struct hf_site_status *site)
{
    printf("second site: %.3f s behind; %" PRIu64 " of %" PRIu64 " learners are current\n", (double)site->lag_ms / 1000,
           site->current, site->learners);
    for (const struct hf_site_shard *s = site->shards; s < site->shards + HF_SHARDS_MAX; s++) {
        if (s->is_known && s->current == 0)
            printf("warning: shard %td has no current copy at the second site: %s\n", s - site->shards,
                   s->learners == 0 ? "it has no learner there; run holdfast rebalance"
                                    : "its learners there are down or behind");
        else if (s->is_known && s->current < site->current_max)
            printf("warning: shard %td has fewer current learners at the second site than another: %" PRIu64
                   " instead of %" PRIu64 "\n",
                   s - site->shards, s->current, site->current_max);
    }
}

void hf_site_report(const struct hf_site_status *site, json_t *json)
{
    if (site->learners != 0 && json)
        add_json(site, json);
    else if (site->learners != 0)
        print_text(site);
}
