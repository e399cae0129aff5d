/* settings.c: the session timeout and the heartbeat interval of the consumer protocol. A group's own values override
 * those of the cluster. They are stored as two u32, of which 0 is no value. */
#include "group/handlers.h"

#include "group/consumer.h"
#include "topic/realm.h"
#include "topic/topic.h"

static struct group_timing own_timing(const struct group *g)
{
    struct hf_item item;

    if (!hf_store_item_get(g->store, GROUP_KEY_SETTINGS, g->name, &item) || item.value.len != 8)
        return (struct group_timing){0};
    return (struct group_timing){(int32_t)hf_load_u32(item.value.ptr), (int32_t)hf_load_u32(item.value.ptr + 4)};
}

static struct group_timing with_defaults(struct hf_store *s, struct group_timing t)
{
    if (t.session_ms == 0)
        t.session_ms = (int32_t)hf_topic_cluster_number(s, HF_DEFAULT_GROUP_SESSION_MS);
    if (t.interval_ms == 0)
        t.interval_ms = (int32_t)hf_topic_cluster_number(s, HF_DEFAULT_GROUP_INTERVAL_MS);
    return t;
}

/* The two values change independently, and no combination may expel members that work. */
struct group_timing group_timing(const struct group *g)
{
    struct group_timing t = with_defaults(g->store, own_timing(g));

    if (t.interval_ms > t.session_ms / 2)
        t.interval_ms = t.session_ms / 2;
    return t;
}

void group_read_settings(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    size_t start = out->buf.len;
    struct group g;

    hf_reply_array(out, args->n - 1);
    for (uint32_t i = 1; i < args->n && !hf_read_is_too_long(cx, out, start); i++) {
        group_open_to_read(&g, cx->store, args->at[i]);
        hf_reply_array(out, 2);
        if (group_name_is_valid(g.name)) {
            struct group_timing own = own_timing(&g);

            hf_reply_int(out, HF_KAFKA_NONE);
            hf_reply_array(out, 2);
            hf_topic_reply_override(g.store, HF_DEFAULT_GROUP_INTERVAL_MS, HF_GROUP_SETTING_INTERVAL, own.interval_ms,
                                    out);
            hf_topic_reply_override(g.store, HF_DEFAULT_GROUP_SESSION_MS, HF_GROUP_SETTING_SESSION, own.session_ms,
                                    out);
        } else {
            hf_reply_int(out, HF_KAFKA_INVALID_GROUP_ID);
            hf_reply_array(out, 0);
        }
        group_close(&g);
    }
}

/* Returns false if the value is out of range. */
static bool change(int32_t *own, int32_t value, enum hf_default_id id)
{
    if (value == HF_GROUP_SETTING_KEEP)
        return true;
    *own = value;
    return value == HF_GROUP_SETTING_RESET || (value >= hf_defaults[id].min && value <= hf_defaults[id].max);
}

static void reply_result(struct hf_reply *out, enum hf_kafka_error error, const char *message)
{
    hf_reply_array(out, 2);
    hf_reply_int(out, error);
    hf_reply_bulk_str(out, message);
}

static void store_timing(const struct group *g, struct group_timing own)
{
    uint8_t value[8];

    hf_store_u32(value, (uint32_t)own.session_ms);
    hf_store_u32(value + 4, (uint32_t)own.interval_ms);
    if (own.session_ms != 0 || own.interval_ms != 0)
        hf_store_item_put(g->store, GROUP_KEY_SETTINGS, HF_TYPE_HASH, g->cx->revision,
                          &(struct hf_item){.name = g->name, .value = hf_slice(value, sizeof value)});
    else
        hf_store_item_del(g->store, GROUP_KEY_SETTINGS, g->cx->revision, g->name);
}

static void alter(const struct group *g, struct group_timing wanted, bool only_validates, struct hf_reply *out)
{
    struct group_timing own = own_timing(g), all;
    bool is_new = own.session_ms == 0 && own.interval_ms == 0, sets = wanted.session_ms > 0 || wanted.interval_ms > 0;
    bool is_in_range = change(&own.session_ms, wanted.session_ms, HF_DEFAULT_GROUP_SESSION_MS) &&
                       change(&own.interval_ms, wanted.interval_ms, HF_DEFAULT_GROUP_INTERVAL_MS);

    all = with_defaults(g->store, own);
    if (!is_in_range) {
        reply_result(out, HF_KAFKA_INVALID_CONFIG, "A value is out of range.");
    } else if (sets && all.interval_ms >= all.session_ms) {
        reply_result(out, HF_KAFKA_INVALID_CONFIG,
                     HF_GROUP_SETTING_SESSION " must be greater than " HF_GROUP_SETTING_INTERVAL ".");
    } else if (sets && is_new &&
               hf_store_items(g->store, GROUP_KEY_SETTINGS) >=
                   hf_broker_count_max(g->store, HF_GROUPS_MAX, HF_COUNT_GROUPS)) {
        reply_result(out, HF_KAFKA_POLICY_VIOLATION,
                     hf_store_entered(g->store) != 0 ? "The tenant has the maximum number of groups with settings."
                                                     : "The cluster has the maximum number of groups with settings.");
    } else {
        if (!only_validates)
            store_timing(g, own);
        reply_result(out, HF_KAFKA_NONE, "");
    }
}

void group_apply_alter(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    bool only_validates;
    struct group g;
    uint32_t n;

    if (!group_payload_is(in, GROUP_SHAPE_ALTER))
        return;
    only_validates = hf_payload_int64(in) != 0;
    n = hf_read_u32(in);
    hf_reply_array(out, n);
    for (; n > 0; n--) {
        struct group_timing wanted;

        group_open(&g, cx, hf_read_slice(in));
        wanted.session_ms = (int32_t)hf_payload_int64(in);
        wanted.interval_ms = (int32_t)hf_payload_int64(in);
        if (group_name_is_valid(g.name))
            alter(&g, wanted, only_validates, out);
        else
            reply_result(out, HF_KAFKA_INVALID_GROUP_ID, "The name of the group is invalid.");
        group_close(&g);
    }
}
