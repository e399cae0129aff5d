/* hold.c: keeps a topic empty while its tag is changed (retag.h).
 *
 * A hold is the text "ID-0-REVISION-SHARDS-COMMAND": the topic's first partition, its revision, the number of shards,
 * and the revision of the command that began it. */
#include "base/mem.h"
#include "command/stored_map.h"
#include "store/realms.h"
#include "topic/handlers.h"
#include "topic/retag.h"

#include <inttypes.h>

#define SETTING hf_slice_str(HF_SETTING_HOLD)

uint32_t hold_count_shards(struct hf_store *s)
{
    struct hf_map *map = hf_stored_map(s);
    uint32_t n = map != NULL ? map->n_shards : 1;

    hf_free(map);
    return n;
}

static void put_conditions(struct hf_store *s, const struct topic *t, struct hf_buf *out)
{
    hf_buf_printf(out, "%" PRIu64 "-0-%" PRIu64 "-%" PRIu32 "-", t->id, t->revision, hold_count_shards(s));
}

static bool is_current(struct hf_store *s, struct hf_slice hold)
{
    struct hf_slice value;

    return hf_store_setting_get(s, SETTING, &value) && hf_slice_eq(value, hold);
}

bool hold_has_topic(struct hf_store *s, uint64_t id)
{
    struct hf_slice value;
    struct topic t;
    uint32_t index;

    return hf_store_setting_get(s, SETTING, &value) && hf_store_entered(s) == 0 &&
           partition_parse_name(s, value, &t, &index) && t.id == id;
}

bool hold_refuses(struct hf_store *s, const struct topic *t, const struct partition *p, struct problem *problem)
{
    if (p->end != 0 || !hold_has_topic(s, t->id))
        return false;
    topic_fail(problem, HF_KAFKA_NOT_LEADER_OR_FOLLOWER,
               "nothing was executed: the tag of topic '%.*s' is being changed", t->name_len, (const char *)t->name);
    return true;
}

bool hold_is_unused(struct hf_store *s, const struct topic *t, struct problem *problem)
{
    struct partition p;

    for (uint32_t i = 0; i < t->n_partitions; i++)
        if (partition_get(s, t->id, i, &p) &&
            (p.end != 0 || p.floor != 0 || hf_store_items(s, PART(&p, PART_ENLISTED)) != 0))
            return topic_fail(problem, HF_KAFKA_INVALID_CONFIG,
                              "%s cannot be changed, because the cluster has several shards, and partition %u has had "
                              "records or is in a transaction: create a new topic with the tag",
                              HF_TOPIC_TAG_SETTING, i);
    return true;
}

bool hold_begin(struct hf_apply_ctx *cx, const struct topic *t, struct problem *result)
{
    struct hf_buf hold = {0};

    if (cluster_count_settings(cx->store) >= HF_SETTINGS_MAX)
        return topic_fail(result, HF_KAFKA_POLICY_VIOLATION, "a cluster can have at most %u settings", HF_SETTINGS_MAX);
    put_conditions(cx->store, t, &hold);
    hf_buf_printf(&hold, "%" PRIu64, cx->revision);
    hf_store_setting_put(cx->store, SETTING, hf_buf_slice(&hold));
    cx->are_settings_changed = true;
    *result = (struct problem){HF_KAFKA_NONE, ""};
    memcpy(result->text, hold.data, hold.len);
    hf_buf_free(&hold);
    return true;
}

/* After a split or a growth, there may be partitions in a shard that was not asked. */
bool hold_has_lasted(struct hf_store *s, struct hf_slice hold, struct topic *t, struct problem *problem)
{
    struct hf_buf start = {0};
    uint32_t index;
    bool has_lasted = is_current(s, hold) && partition_parse_name(s, hold, t, &index);

    if (has_lasted) {
        put_conditions(s, t, &start);
        has_lasted = hold.len > start.len && hf_slice_eq(hf_slice(hold.ptr, start.len), hf_buf_slice(&start));
    }
    hf_buf_free(&start);
    if (!has_lasted)
        topic_fail(problem, HF_KAFKA_NOT_LEADER_OR_FOLLOWER, HF_RETAG_INTERRUPTED);
    return has_lasted;
}

void hold_end(struct hf_apply_ctx *cx)
{
    hf_store_setting_put(cx->store, SETTING, hf_slice_str(""));
    cx->are_settings_changed = true;
}

TOPIC_READ(topic_read_unused)
{
    unsigned before = hf_broker_enter(cx->store);
    struct problem problem = {HF_KAFKA_NONE, ""};
    struct topic t;

    if (hold_has_lasted(cx->store, args->at[1], &t, &problem))
        (void)hold_is_unused(cx->store, &t, &problem);
    hf_reply_array(out, 2);
    hf_reply_int(out, problem.error);
    hf_reply_bulk_str(out, problem.text);
    hf_store_select(cx->store, before);
}

TOPIC_APPLY(topic_apply_release)
{
    if (is_current(cx->store, hf_read_slice(in)))
        hold_end(cx);
    hf_reply_ok(out);
}
