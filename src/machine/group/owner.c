/* owner.c: fences the commits that members send with HF.GROUP COMMIT. With a generation, the rules are those of
 * OffsetCommit. Many clients expose only the member's id; the member must then own the partition (R466). */
#include "group/handlers.h"

#include "group/consumer.h"
#include "group/rebalance.h"
#include "group/subscription.h"
#include "topic/topic.h"

/* The assignment is an i16 version, and an array of topics with arrays of partitions. */
static bool classic_owns(const struct group *g, struct hf_slice member, const struct hf_group_offset *offset)
{
    struct hf_reader in = hf_reader(group_extra_get(g, GROUP_ASSIGNMENT, member));

    if (!hf_slice_eq(group_text(&g->type), GROUP_TYPE_CONSUMER))
        return false;
    (void)hf_read_u16(&in);
    for (uint32_t n_topics = __builtin_bswap32(hf_read_u32(&in)); n_topics > 0 && !in.failed; n_topics--) {
        bool is_topic = hf_slice_eq(hf_read_bytes(&in, __builtin_bswap16(hf_read_u16(&in))), offset->topic);

        for (uint32_t n = __builtin_bswap32(hf_read_u32(&in)); n > 0 && !in.failed; n--)
            if (__builtin_bswap32(hf_read_u32(&in)) == (uint32_t)offset->partition && is_topic)
                return !in.failed;
    }
    return false;
}

/* It owns a partition until it has reported the revocation. */
static bool consumer_owns(const struct group *g, struct hf_slice member, const struct hf_group_offset *offset)
{
    struct hf_topic_info topic;
    struct consumer c;
    bool owns;

    if (!hf_topic_find(g->store, offset->topic, &topic) || (uint32_t)offset->partition >= topic.n_partitions)
        return false;
    consumer_load(g, member, &c);
    owns = !c.is_away && parts_find(&c.held, topic.id << 16 | (uint32_t)offset->partition) != SIZE_MAX;
    consumer_free(&c);
    return owns;
}

const char *group_commit_obstacle(const struct group *g, const struct hf_group_sender *sender,
                                  const struct hf_group_offset *offset)
{
    struct group_member m;

    if (group_find_member(g, sender->member, sender->instance, &m) != HF_KAFKA_NONE)
        return "the group has no such member";
    if (g->state == GROUP_COMPLETING)
        return "the group is rebalancing";
    if (sender->generation >= 0)
        return group_find_sender(g, sender, &m) == HF_KAFKA_NONE ? NULL : "the member has another generation";
    if (g->is_consumer ? consumer_owns(g, sender->member, offset) : classic_owns(g, sender->member, offset))
        return NULL;
    return "the partition is not assigned to the member";
}

bool group_subscriptions_visit(const struct group *g, void (*cb)(void *data, struct hf_slice topic, bool is_denied),
                               void *data)
{
    bool are_known = true;

    for (struct group_members it = {0}; group_members_next(g, &it);) {
        struct hf_slice id = group_text(&it.m.id);
        struct subscribed s;
        struct hf_reader in;

        /* A consumer's metadata begins with an i16 version and an array of topics, the same for all its protocols. */
        if (!g->is_consumer) {
            in = hf_reader(group_extra_get(g, GROUP_PROTOCOLS, id));
            (void)hf_read_slice(&in);
            in = hf_reader(hf_read_slice(&in));
            (void)hf_read_u16(&in);
            for (uint32_t n = __builtin_bswap32(hf_read_u32(&in)); n > 0 && !in.failed; n--)
                cb(data, hf_read_bytes(&in, __builtin_bswap16(hf_read_u16(&in))), false);
            are_known = are_known && !in.failed;
        }
        for (in = hf_reader(group_extra_get(g, GROUP_SUBSCRIPTION, id)); subscription_next(&in, &s);)
            cb(data, s.topic, s.kind & HF_BEAT_DENIED);
    }
    return are_known;
}
