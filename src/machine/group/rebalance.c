/* rebalance.c: the phases of a group. A change of membership leads from any state to PREPARING. When all members have
 * joined, the generation rises and the group is COMPLETING, or EMPTY. The leader's assignment makes it STABLE. */
#include "group/rebalance.h"

#include "group/consumer.h"

#define RECHECK_MS_MIN 1000 /* of a rebalance that no member has joined */

/* ---- protocols ----------------------------------------------------------------------------------- */

static bool next_protocol(struct hf_reader *in, struct hf_slice *name, struct hf_slice *metadata)
{
    if (hf_reader_left(in) == 0)
        return false;
    *name = hf_read_slice(in);
    *metadata = hf_read_slice(in);
    return !in->failed;
}

bool group_protocols_find(struct hf_slice protocols, struct hf_slice protocol, struct hf_slice *metadata)
{
    struct hf_slice name, value;

    for (struct hf_reader in = hf_reader(protocols); next_protocol(&in, &name, &value);) {
        if (!hf_slice_eq(name, protocol))
            continue;
        if (metadata)
            *metadata = value;
        return true;
    }
    return false;
}

static uint32_t support_of(const struct group *g, struct hf_slice protocol)
{
    struct hf_slice value = group_extra_get(g, GROUP_SUPPORT, protocol);

    return value.len == 4 ? hf_load_u32(value.ptr) : 0;
}

static struct hf_buf copy_protocols(const struct group *g, struct hf_slice id)
{
    struct hf_slice protocols = group_extra_get(g, GROUP_PROTOCOLS, id);
    struct hf_buf copy = {0};

    hf_buf_put(&copy, protocols.ptr, protocols.len);
    return copy;
}

bool group_accepts(const struct group *g, struct hf_slice self, struct hf_slice protocols)
{
    struct hf_buf own = copy_protocols(g, self);
    uint32_t n_others = g->n_members - g->n_modern - (own.len != 0);
    struct hf_slice name, metadata;
    bool is_common = false;

    for (struct hf_reader in = hf_reader(protocols); !is_common && next_protocol(&in, &name, &metadata);)
        is_common = support_of(g, name) - group_protocols_find(hf_buf_slice(&own), name, NULL) == n_others;
    hf_buf_free(&own);
    return is_common;
}

static void add_support(struct group *g, struct hf_slice protocols, int delta)
{
    struct hf_slice name, metadata;
    size_t at = 0;

    for (struct hf_reader in = hf_reader(protocols); next_protocol(&in, &name, &metadata);) {
        if (!group_protocols_find(hf_slice(protocols.ptr, at), name, NULL)) {
            uint32_t n = support_of(g, name) + (uint32_t)delta;
            uint8_t value[4];

            hf_store_u32(value, n);
            group_extra_put(g, GROUP_SUPPORT, name, hf_slice(value, n == 0 ? 0 : sizeof value));
        }
        at = protocols.len - hf_reader_left(&in);
    }
}

void group_set_protocols(struct group *g, struct hf_slice id, struct hf_slice protocols)
{
    struct hf_buf old = copy_protocols(g, id);

    if (!hf_slice_eq(hf_buf_slice(&old), protocols)) {
        add_support(g, protocols, 1);
        add_support(g, hf_buf_slice(&old), -1);
        group_extra_put(g, GROUP_PROTOCOLS, id, protocols);
        g->bytes = g->bytes + protocols.len - old.len;
        g->is_changed = true;
    }
    hf_buf_free(&old);
}

struct ballot {
    struct hf_slice names[HF_GROUP_PROTOCOLS_MAX];
    uint32_t votes[HF_GROUP_PROTOCOLS_MAX];
    uint32_t n;
};

static void vote(struct ballot *b, struct hf_slice protocols)
{
    struct hf_slice name, metadata;

    for (struct hf_reader in = hf_reader(protocols); next_protocol(&in, &name, &metadata);) {
        for (uint32_t i = 0; i < b->n; i++) {
            if (hf_slice_eq(b->names[i], name)) {
                b->votes[i]++;
                return;
            }
        }
    }
}

/* The leader's order breaks a tie. */
void group_choose_protocol(const struct group *g, struct group_text *out)
{
    struct hf_buf of_leader = copy_protocols(g, group_text(&g->leader));
    struct hf_slice name, metadata;
    struct ballot b = {0};
    uint32_t best = 0;

    for (struct hf_reader in = hf_reader(hf_buf_slice(&of_leader)); next_protocol(&in, &name, &metadata);)
        if (b.n < HF_GROUP_PROTOCOLS_MAX && support_of(g, name) == g->n_members)
            b.names[b.n++] = name;
    for (struct group_members it = {0}; b.n > 1 && group_members_next(g, &it);)
        vote(&b, group_extra_get(g, GROUP_PROTOCOLS, group_text(&it.m.id)));
    for (uint32_t i = 1; i < b.n; i++)
        if (b.votes[i] > b.votes[best])
            best = i;
    group_text_set(out, b.names[best]);
    hf_buf_free(&of_leader);
}

/* ---- phases -------------------------------------------------------------------------------------- */

static bool has_joined(const struct group *g, const struct group_member *m)
{
    return g->state == GROUP_PREPARING && m->joined == group_next_generation(g);
}

bool group_member_is_waiting(const struct group *g, const struct group_member *m)
{
    return has_joined(g, m) || (g->state == GROUP_COMPLETING && m->synced == g->generation);
}

static void enter(struct group *g, enum group_state state)
{
    if (g->state == GROUP_PREPARING || g->state == GROUP_COMPLETING)
        g->released = g->cx->revision;
    g->state = state;
    g->n_joined = 0;
    g->gather_ms = 0;
    g->deadline_ms = g->cx->now_ms + g->rebalance_ms;
    g->is_changed = g->has_news = g->has_activity = true;
}

void group_prepare(struct group *g)
{
    if (g->state != GROUP_PREPARING)
        enter(g, GROUP_PREPARING);
}

void group_stabilize(struct group *g)
{
    enter(g, GROUP_STABLE);
}

static void complete(struct group *g)
{
    struct group_member leader;
    bool has_leader = group_member_get(g, group_text(&g->leader), &leader) && has_joined(g, &leader);

    g->rebalance_ms = 0;
    for (struct group_members it = {0}; group_members_next(g, &it);) {
        if (!has_leader && has_joined(g, &it.m)) {
            g->leader = it.m.id;
            has_leader = true;
        }
        if (g->rebalance_ms < it.m.rebalance_ms)
            g->rebalance_ms = it.m.rebalance_ms;
        group_extra_put(g, GROUP_ASSIGNMENT, group_text(&it.m.id), hf_slice(NULL, 0));
    }
    g->generation = group_next_generation(g);
    if (has_leader) {
        group_choose_protocol(g, &g->protocol);
    } else {
        g->leader.len = g->protocol.len = 0;
        g->active_ms = g->cx->now_ms;
    }
    enter(g, has_leader ? GROUP_COMPLETING : GROUP_EMPTY);
}

void group_try_complete(struct group *g)
{
    if (g->is_consumer)
        consumer_group_settle(g);
    else if (g->state == GROUP_PREPARING && g->n_joined == g->n_members && (g->gather_ms == 0 || g->n_members == 0))
        complete(g);
}

void group_remove(struct group *g, const struct group_member *m)
{
    struct hf_slice id = group_text(&m->id), none = hf_slice(NULL, 0);

    group_member_del(g, id);
    if (m->is_invited)
        return;
    group_set_protocols(g, id, none);
    group_extra_put(g, GROUP_ASSIGNMENT, id, none);
    if (m->instance.len != 0)
        group_extra_put(g, GROUP_HOLDER, group_text(&m->instance), none);
    g->has_news |= group_member_is_waiting(g, m);
    g->n_joined -= has_joined(g, m);
    g->n_members--;
    g->is_changed = true;
    if (g->is_consumer) {
        consumer_forget(g, id);
        target_outdate(g);
    } else {
        group_prepare(g);
    }
}

/* A static member that has not joined keeps its place until its session ends. */
static void end_joining(struct group *g)
{
    for (struct group_members it = {0}; group_members_next(g, &it);)
        if (!has_joined(g, &it.m) && it.m.instance.len == 0)
            group_remove(g, &it.m);
    if (g->n_joined != 0 || g->n_members == 0)
        complete(g);
    else
        g->deadline_ms = g->cx->now_ms + (g->rebalance_ms > RECHECK_MS_MIN ? g->rebalance_ms : RECHECK_MS_MIN);
}

static void end_syncing(struct group *g)
{
    group_prepare(g);
    for (struct group_members it = {0}; group_members_next(g, &it);)
        if (it.m.synced != g->generation)
            group_remove(g, &it.m);
    group_try_complete(g);
}

void group_check_deadline(struct group *g)
{
    if (g->is_consumer) {
        consumer_group_check_deadline(g);
        return;
    }
    if (g->state == GROUP_PREPARING && g->cx->now_ms >= g->deadline_ms) {
        end_joining(g);
    } else if (g->state == GROUP_COMPLETING && g->cx->now_ms >= g->deadline_ms) {
        end_syncing(g);
    } else if (g->gather_ms != 0 && g->cx->now_ms >= g->gather_ms) {
        g->gather_ms = 0;
        group_try_complete(g);
    } else {
        return;
    }
    g->is_changed = true;
}

/* ---- senders ------------------------------------------------------------------------------------- */

enum hf_kafka_error group_find_member(const struct group *g, struct hf_slice id, struct hf_slice instance,
                                      struct group_member *m)
{
    if (!group_name_is_valid(g->name))
        return HF_KAFKA_INVALID_GROUP_ID;
    if (instance.len != 0) {
        struct hf_slice holder = group_extra_get(g, GROUP_HOLDER, instance);

        if (holder.len == 0)
            return HF_KAFKA_UNKNOWN_MEMBER_ID;
        if (!hf_slice_eq(holder, id))
            return HF_KAFKA_FENCED_INSTANCE_ID;
    }
    return group_member_get(g, id, m) && !m->is_invited ? HF_KAFKA_NONE : HF_KAFKA_UNKNOWN_MEMBER_ID;
}

enum hf_kafka_error group_find_sender(const struct group *g, const struct hf_group_sender *sender,
                                      struct group_member *m)
{
    enum hf_kafka_error error = group_find_member(g, sender->member, sender->instance, m);

    if (error == HF_KAFKA_NONE && g->is_consumer)
        return consumer_check_epoch(g, sender->member, sender->generation);
    return error == HF_KAFKA_NONE && sender->generation != g->generation ? HF_KAFKA_ILLEGAL_GENERATION : error;
}
