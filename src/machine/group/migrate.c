/* migrate.c: changes a group between the classic and the consumer protocol while it has members, and serves the classic
 * members of a consumer group. Such a member's generation is its epoch. It reconciles with each JoinGroup, which
 * reports the partitions that it still has, and receives its assignment with SyncGroup. */
#include "group/consumer.h"

#include "group/rebalance.h"
#include "group/subscription.h"

/* ---- the formats of classic consumers ------------------------------------------------------------ */

struct metadata {
    struct hf_buf subscription, owned;
    struct group_text rack;
};

static struct hf_slice read_string(struct hf_reader *in)
{
    int16_t len = (int16_t)__builtin_bswap16(hf_read_u16(in));

    return hf_read_bytes(in, len < 0 ? 0 : (size_t)len);
}

static struct hf_slice read_data(struct hf_reader *in)
{
    int32_t len = (int32_t)__builtin_bswap32(hf_read_u32(in));

    return hf_read_bytes(in, len < 0 ? 0 : (size_t)len);
}

/* Decodes the metadata of the first protocol. Returns false if it is malformed; it must be freed in any case. */
static bool metadata_read(const struct group *g, struct hf_slice protocols, struct metadata *out)
{
    struct hf_reader in = hf_reader(protocols);
    struct hf_buf copy = {0};
    int16_t version;

    *out = (struct metadata){0};
    (void)hf_read_slice(&in);
    parts_copy(&copy, hf_read_slice(&in));
    in = hf_reader(hf_buf_slice(&copy));
    version = (int16_t)__builtin_bswap16(hf_read_u16(&in));
    for (int32_t n = (int32_t)__builtin_bswap32(hf_read_u32(&in)); n > 0 && !in.failed; n--)
        subscription_add(&out->subscription, read_string(&in), HF_BEAT_NAMED);
    subscription_sort(&out->subscription);
    (void)read_data(&in);
    if (version >= 1)
        parts_decode(&out->owned, g->store, &in);
    if (version >= 3) {
        (void)hf_read_u32(&in);
        group_text_set(&out->rack, group_text_prefix(read_string(&in), HF_GROUP_NAME_MAX));
    }
    hf_buf_free(&copy);
    return !in.failed && version >= 0;
}

static void metadata_free(struct metadata *metadata)
{
    hf_buf_free(&metadata->subscription);
    hf_buf_free(&metadata->owned);
}

/* librdkafka returns a member's own data in its assignment, which is meaningless with these assignors. */
static bool is_standard(struct hf_slice protocol)
{
    return hf_slice_is(protocol, "range") || hf_slice_is(protocol, "roundrobin") || hf_slice_is(protocol, "sticky") ||
           hf_slice_is(protocol, "cooperative-sticky");
}

/* Returns false if the assignment is malformed, or has data that only the members' assignor could produce. */
static bool assignment_read(const struct group *g, struct hf_slice id, struct hf_buf *parts)
{
    struct hf_buf copy = {0};
    bool is_plain = true;

    parts_copy(&copy, group_extra_get(g, GROUP_ASSIGNMENT, id));
    if (copy.len != 0) {
        struct hf_reader in = hf_reader(hf_buf_slice(&copy));

        (void)hf_read_u16(&in);
        parts_decode(parts, g->store, &in);
        is_plain = (read_data(&in).len == 0 || is_standard(group_text(&g->protocol))) && !in.failed;
    }
    hf_buf_free(&copy);
    return is_plain;
}

/* ---- the change of the protocol ------------------------------------------------------------------ */

const char *migrate_obstacle(const struct group *g)
{
    bool is_plain = true;

    if (g->n_members != 0 && !hf_slice_eq(group_text(&g->type), GROUP_TYPE_CONSUMER))
        return "The group has classic members that are not consumers.";
    for (struct group_members it = {0}; group_members_next(g, &it);) {
        struct hf_slice id = group_text(&it.m.id);
        struct metadata metadata;

        is_plain &= metadata_read(g, group_extra_get(g, GROUP_PROTOCOLS, id), &metadata);
        metadata.owned.len = 0;
        is_plain &= assignment_read(g, id, &metadata.owned);
        metadata_free(&metadata);
    }
    return is_plain ? NULL : "The group has classic members with a custom assignor. Stop them first.";
}

/* Gives a member those of the partitions that no other one holds. */
static void adopt(struct group *g, const struct group_member *m, struct consumer *c, const struct hf_buf *parts)
{
    parts_copy(&c->target, hf_buf_slice(parts));
    (void)consumer_take_free(g, c);
    consumer_save(g, m, c);
}

static void convert_member(struct group *g, const struct group_member *m)
{
    struct hf_slice id = group_text(&m->id);
    struct consumer c = {.epoch = g->assignment_epoch, .is_classic = true};
    struct hf_buf parts = {0};

    (void)assignment_read(g, id, &parts);
    adopt(g, m, &c, &parts);
    hf_buf_free(&parts);
    consumer_free(&c);
}

/* A cooperative member keeps its partitions during a rebalance, when it may have no assignment, and until it has
 * revoked those that its assignment lacks. */
static void convert_subscription(struct group *g, const struct group_member *m)
{
    struct hf_slice id = group_text(&m->id);
    struct metadata metadata;
    struct consumer c;

    (void)metadata_read(g, group_extra_get(g, GROUP_PROTOCOLS, id), &metadata);
    consumer_load(g, id, &c);
    c.rack = metadata.rack;
    (void)consumer_subscribe(g, id, &c, hf_buf_slice(&metadata.subscription), hf_slice(NULL, 0));
    adopt(g, m, &c, &metadata.owned);
    group_extra_put(g, GROUP_TARGET, id, hf_buf_slice(&c.assigned));
    consumer_free(&c);
    metadata_free(&metadata);
}

/* Members that wait for a response receive their last generation, and then have to join again. */
void migrate_up(struct group *g)
{
    if (g->n_members != 0)
        group_stabilize(g);
    g->is_consumer = g->is_changed = true;
    g->assignment_epoch = g->generation;
    g->assign_ms = g->deadline_ms = 0;
    g->leader.len = 0;
    group_text_set(&g->type, GROUP_TYPE_CONSUMER);
    target_outdate(g);
    for (struct group_members it = {0}; group_members_next(g, &it);)
        convert_member(g, &it.m);
    for (struct group_members it = {0}; group_members_next(g, &it);)
        convert_subscription(g, &it.m);
}

/* A member with an older generation would be refused by a classic group, and lose its partitions without a commit. */
static bool have_all_synced(const struct group *g)
{
    for (struct group_members it = {0}; group_members_next(g, &it);) {
        struct consumer c;
        bool has_synced;

        consumer_load(g, group_text(&it.m.id), &c);
        has_synced = c.epoch == g->assignment_epoch && c.deadline_ms == 0;
        consumer_free(&c);
        if (!has_synced) {
            hf_buf_free(&it.ids);
            return false;
        }
    }
    return true;
}

bool migrate_down(struct group *g)
{
    if (!have_all_synced(g))
        return false;
    g->rebalance_ms = 0;
    for (struct group_members it = {0}; group_members_next(g, &it);) {
        consumer_forget(g, group_text(&it.m.id));
        g->leader = it.m.id;
        if (g->rebalance_ms < it.m.rebalance_ms)
            g->rebalance_ms = it.m.rebalance_ms;
    }
    target_forget_topics(g);
    g->is_consumer = false;
    g->generation = g->assignment_epoch;
    group_choose_protocol(g, &g->protocol);
    group_prepare(g);
    return true;
}

/* ---- classic members ----------------------------------------------------------------------------- */

static bool is_classic(const struct group *g, struct hf_slice id)
{
    return group_extra_get(g, GROUP_PROTOCOLS, id).len != 0;
}

enum hf_kafka_error migrate_check_join(const struct group *g, const struct group_member *m, bool is_replacing,
                                       struct hf_slice protocols)
{
    struct hf_slice id = group_text(&m->id);
    enum hf_kafka_error error = HF_KAFKA_NONE;
    struct metadata metadata;

    if (!m->is_invited && !is_replacing && !is_classic(g, id))
        return HF_KAFKA_UNKNOWN_MEMBER_ID;
    if (!metadata_read(g, protocols, &metadata))
        error = HF_KAFKA_INCONSISTENT_GROUP_PROTOCOL;
    else if (!consumer_fits(g, id, metadata.subscription.len))
        error = HF_KAFKA_GROUP_MAX_SIZE_REACHED;
    metadata_free(&metadata);
    return error;
}

void migrate_join(struct group *g, struct group_member *m, bool is_replacing, struct hf_slice protocols)
{
    struct metadata metadata;
    struct group_text id;
    struct consumer c;

    (void)metadata_read(g, protocols, &metadata);
    consumer_load(g, group_text(&m->id), &c);
    if (m->is_invited) {
        consumer_admit(g, m, &c);
    } else if (is_replacing) {
        group_make_id(g->cx, group_text(&m->instance), &id);
        consumer_replace(g, m, &c, group_text(&id));
    }
    consumer_set_classic(g, &c, true);
    group_set_protocols(g, group_text(&m->id), protocols);
    if (consumer_subscribe(g, group_text(&m->id), &c, hf_buf_slice(&metadata.subscription), hf_slice(NULL, 0)) &&
        is_replacing)
        c.assigned.len = 0;
    c.rack = metadata.rack;
    c.assignor = 0;
    target_approach(g, m, &c, &metadata.owned);
    c.deadline_ms = g->cx->now_ms + m->session_ms + m->rebalance_ms;
    consumer_save(g, m, &c);
    consumer_free(&c);
    metadata_free(&metadata);
}

int32_t migrate_generation(const struct group *g, struct hf_slice id, struct group_text *protocol)
{
    struct hf_reader in = hf_reader(group_extra_get(g, GROUP_PROTOCOLS, id));
    struct consumer c;

    group_text_set(protocol, hf_read_slice(&in));
    consumer_load(g, id, &c);
    consumer_free(&c);
    return c.epoch;
}

static enum hf_kafka_error check_generation(const struct consumer *c, int32_t generation)
{
    if (!c->is_classic)
        return HF_KAFKA_UNKNOWN_MEMBER_ID;
    return generation == c->epoch ? HF_KAFKA_NONE : HF_KAFKA_ILLEGAL_GENERATION;
}

/* A member that has partitions to revoke learns which from this response, and then joins again. */
enum hf_kafka_error migrate_sync(struct group *g, struct group_member *m, int32_t generation)
{
    enum hf_kafka_error error;
    struct consumer c;

    consumer_load(g, group_text(&m->id), &c);
    error = check_generation(&c, generation);
    if (error == HF_KAFKA_NONE && c.epoch != g->assignment_epoch && c.revoking.len == 0)
        error = HF_KAFKA_REBALANCE_IN_PROGRESS;
    if (error == HF_KAFKA_NONE) {
        if (c.revoking.len == 0)
            c.deadline_ms = 0;
        group_member_put(g, m);
        consumer_save(g, m, &c);
    }
    consumer_free(&c);
    return error;
}

static bool must_join(const struct group *g, struct hf_slice id, const struct consumer *c)
{
    if (c->epoch != g->assignment_epoch || c->revoking.len != 0 || target_misses_topics(g, id, c))
        return true;
    return c->settled_epoch != c->epoch && c->subscribed_epoch != group_epoch_after(c->epoch) &&
           !consumer_is_blocked(g, c);
}

enum hf_kafka_error migrate_heartbeat(const struct group *g, struct hf_slice id, int32_t generation)
{
    enum hf_kafka_error error;
    struct consumer c;

    consumer_load(g, id, &c);
    error = check_generation(&c, generation);
    if (error == HF_KAFKA_NONE && must_join(g, id, &c))
        error = HF_KAFKA_REBALANCE_IN_PROGRESS;
    consumer_free(&c);
    return error;
}
