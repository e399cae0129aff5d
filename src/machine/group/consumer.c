/* consumer.c: stores the members of consumer groups, and reconciles them with their targets. See consumer.h. */
#include "group/consumer.h"

#include "group/rebalance.h"
#include "group/subscription.h"
#include "topic/realm.h"
#include "topic/topic.h"

#define NONE hf_slice(NULL, 0)

/* ---- the partitions that members hold ------------------------------------------------------------ */

/* The value of GROUP_HELD: a bit for each partition of a topic, without zero bytes at the end. */
struct bitmap {
    uint8_t topic[8];
    uint8_t bits[(HF_TOPIC_PARTITIONS_MAX + 7) / 8];
};

static void bitmap_get(const struct group *g, uint64_t topic, struct bitmap *b)
{
    struct hf_slice value;

    hf_store_u64(b->topic, topic);
    value = group_extra_get(g, GROUP_HELD, hf_slice(b->topic, sizeof b->topic));
    memset(b->bits, 0, sizeof b->bits);
    if (value.len != 0)
        memcpy(b->bits, value.ptr, value.len);
}

/* Sets or clears the bits of the partitions that are in `set` and not in `except`. */
static void mark(struct group *g, const struct hf_buf *set, const struct hf_buf *except, bool is_held)
{
    struct hf_buf parts = {0};
    struct bitmap b;

    parts_copy(&parts, hf_buf_slice(set));
    parts_remove(&parts, except);
    for (size_t i = 0; i < parts_count(&parts);) {
        size_t len = sizeof b.bits;

        bitmap_get(g, part_topic(parts_at(&parts, i)), &b);
        for (size_t end = parts_topic_end(&parts, i); i < end; i++) {
            uint32_t index = part_index(parts_at(&parts, i));
            uint8_t bit = (uint8_t)(1u << index % 8);

            b.bits[index / 8] = (uint8_t)(is_held ? b.bits[index / 8] | bit : b.bits[index / 8] & ~bit);
        }
        while (len > 0 && b.bits[len - 1] == 0)
            len--;
        group_extra_put(g, GROUP_HELD, hf_slice(b.topic, sizeof b.topic), hf_slice(b.bits, len));
    }
    hf_buf_free(&parts);
}

/* Returns the partitions of the target that other members hold. */
static struct hf_buf find_blocked(const struct group *g, const struct consumer *c)
{
    struct hf_buf wanted = {0}, blocked = {0};
    struct bitmap b;

    parts_copy(&wanted, hf_buf_slice(&c->target));
    parts_remove(&wanted, &c->held);
    for (size_t i = 0; i < parts_count(&wanted);) {
        bitmap_get(g, part_topic(parts_at(&wanted, i)), &b);
        for (size_t end = parts_topic_end(&wanted, i); i < end; i++) {
            uint32_t index = part_index(parts_at(&wanted, i));

            if (b.bits[index / 8] >> index % 8 & 1)
                hf_buf_put_u64(&blocked, parts_at(&wanted, i));
        }
    }
    hf_buf_free(&wanted);
    return blocked;
}

bool consumer_is_blocked(const struct group *g, const struct consumer *c)
{
    struct hf_buf blocked = find_blocked(g, c);
    bool is_blocked = blocked.len != 0;

    hf_buf_free(&blocked);
    return is_blocked;
}

/* ---- rows ---------------------------------------------------------------------------------------- */

static struct hf_buf encode(const struct consumer *c)
{
    struct hf_buf value = {0};

    hf_buf_put_u32(&value, (uint32_t)c->epoch);
    hf_buf_put_u32(&value, (uint32_t)c->known_epoch);
    hf_buf_put_u32(&value, (uint32_t)c->commit_epoch);
    hf_buf_put_u32(&value, (uint32_t)c->subscribed_epoch);
    hf_buf_put_u32(&value, (uint32_t)c->settled_epoch);
    hf_buf_put_u8(&value, c->is_classic);
    hf_buf_put_u8(&value, c->is_away);
    hf_buf_put_u8(&value, c->assignor);
    hf_buf_put_u64(&value, (uint64_t)c->deadline_ms);
    hf_buf_put_u64(&value, c->seen);
    hf_buf_put_slice(&value, group_text(&c->rack));
    hf_buf_put_slice(&value, hf_buf_slice(&c->assigned));
    hf_buf_put_slice(&value, hf_buf_slice(&c->revoking));
    return value;
}

static bool is_settled(const struct group *g, const struct consumer *c)
{
    return c->settled_epoch != 0 && c->settled_epoch == g->assignment_epoch;
}

void consumer_load(const struct group *g, struct hf_slice id, struct consumer *c)
{
    struct hf_reader in;

    *c = (struct consumer){0};
    parts_copy(&c->target, group_extra_get(g, GROUP_TARGET, id));
    parts_copy(&c->stored, group_extra_get(g, GROUP_CONSUMER, id));
    in = hf_reader(hf_buf_slice(&c->stored));
    c->epoch = (int32_t)hf_read_u32(&in);
    c->known_epoch = (int32_t)hf_read_u32(&in);
    c->commit_epoch = (int32_t)hf_read_u32(&in);
    c->subscribed_epoch = (int32_t)hf_read_u32(&in);
    c->settled_epoch = (int32_t)hf_read_u32(&in);
    c->is_classic = hf_read_u8(&in) != 0;
    c->is_away = hf_read_u8(&in) != 0;
    c->assignor = hf_read_u8(&in);
    c->deadline_ms = hf_payload_int64(&in);
    c->seen = hf_read_u64(&in);
    group_text_set(&c->rack, hf_read_slice(&in));
    parts_copy(&c->assigned, hf_read_slice(&in));
    parts_copy(&c->revoking, hf_read_slice(&in));
    parts_add(&c->held, &c->assigned);
    parts_add(&c->held, &c->revoking);
    c->is_counted = is_settled(g, c);
}

void consumer_free(struct consumer *c)
{
    hf_buf_free(&c->assigned);
    hf_buf_free(&c->revoking);
    hf_buf_free(&c->target);
    hf_buf_free(&c->held);
    hf_buf_free(&c->stored);
}

bool consumer_is_changed(const struct consumer *c)
{
    struct hf_buf value = encode(c);
    bool is_changed = !hf_slice_eq(hf_buf_slice(&value), hf_buf_slice(&c->stored));

    hf_buf_free(&value);
    return is_changed;
}

static void note_deadline(struct group *g, int64_t deadline_ms)
{
    if (deadline_ms != 0 && (g->deadline_ms == 0 || deadline_ms < g->deadline_ms)) {
        g->deadline_ms = deadline_ms;
        g->has_news = true;
    }
}

void consumer_save(struct group *g, const struct group_member *m, struct consumer *c)
{
    struct hf_buf held = {0}, assignment = {0};

    if (c->revoking.len != 0 && c->deadline_ms == 0)
        c->deadline_ms = g->cx->now_ms + m->rebalance_ms;
    if (!consumer_is_changed(c))
        return;
    parts_add(&held, &c->assigned);
    parts_add(&held, &c->revoking);
    mark(g, &c->held, &held, false);
    mark(g, &held, &c->held, true);
    hf_buf_free(&c->held);
    c->held = held;
    hf_buf_free(&c->stored);
    c->stored = encode(c);
    group_extra_put(g, GROUP_CONSUMER, group_text(&m->id), hf_buf_slice(&c->stored));
    parts_encode(&c->assigned, g->store, &assignment);
    group_extra_put(g, GROUP_ASSIGNMENT, group_text(&m->id), hf_buf_slice(&assignment));
    hf_buf_free(&assignment);
    g->n_settled = g->n_settled - c->is_counted + is_settled(g, c);
    c->is_counted = is_settled(g, c);
    note_deadline(g, c->deadline_ms);
    g->is_changed = true;
}

/* ---- reconciliation ------------------------------------------------------------------------------ */

/* Nothing waits for the partitions of a deleted topic. A member has not been told of them since, so it may have
 * reported their revocation already. */
static bool must_wait_for_revocation(const struct group *g, struct consumer *c, const struct hf_buf *owned)
{
    parts_drop_deleted(&c->revoking, g->store);
    if (c->revoking.len != 0 && (!owned || parts_overlap(&c->revoking, owned)))
        return true;
    c->revoking.len = 0;
    return false;
}

bool consumer_take_free(const struct group *g, struct consumer *c)
{
    struct hf_buf blocked = find_blocked(g, c);
    bool has_all = blocked.len == 0;

    parts_add(&c->assigned, &c->target);
    parts_remove(&c->assigned, &blocked);
    hf_buf_free(&blocked);
    return has_all;
}

/* A member loses partitions only when it enters a new epoch, which fences its delayed commits. */
void consumer_reconcile(const struct group *g, struct consumer *c, const struct hf_buf *owned)
{
    bool has_revoked = c->revoking.len != 0, has_lost;

    if (is_settled(g, c) || must_wait_for_revocation(g, c, owned))
        return;
    c->deadline_ms = 0;
    parts_copy(&c->revoking, hf_buf_slice(&c->assigned));
    parts_remove(&c->revoking, &c->target);
    parts_intersect(&c->assigned, &c->target);
    has_lost = has_revoked || c->revoking.len != 0;
    if (must_wait_for_revocation(g, c, owned)) {
        if (has_revoked && c->epoch != g->assignment_epoch)
            c->commit_epoch = c->epoch = group_epoch_after(c->epoch);
        return;
    }
    c->epoch = g->assignment_epoch;
    if (has_lost)
        c->commit_epoch = c->epoch;
    /* A target from before the member's last change of subscription may have topics that it must not receive. */
    if (c->subscribed_epoch != group_epoch_after(c->epoch) && consumer_take_free(g, c))
        c->settled_epoch = g->assignment_epoch;
}

enum hf_kafka_error consumer_check_epoch(const struct group *g, struct hf_slice id, int32_t epoch)
{
    enum hf_kafka_error error = HF_KAFKA_NONE;
    struct consumer c;

    consumer_load(g, id, &c);
    if (c.is_classic && epoch != c.epoch)
        error = HF_KAFKA_ILLEGAL_GENERATION;
    else if (!c.is_classic && (c.is_away || !group_epoch_is_within(epoch, c.commit_epoch, c.epoch)))
        error = HF_KAFKA_STALE_MEMBER_EPOCH;
    consumer_free(&c);
    return error;
}

/* ---- membership ---------------------------------------------------------------------------------- */

void consumer_admit(struct group *g, struct group_member *m, struct consumer *c)
{
    m->is_invited = false;
    if (m->instance.len != 0)
        group_extra_put(g, GROUP_HOLDER, group_text(&m->instance), group_text(&m->id));
    g->n_members++;
    g->n_modern++;
    g->state = GROUP_STABLE;
    target_outdate(g);
    c->subscribed_epoch = g->generation;
}

static void move_extra(struct group *g, enum group_extra kind, struct hf_slice from, struct hf_slice to)
{
    struct hf_buf copy = {0};

    parts_copy(&copy, group_extra_get(g, kind, from));
    group_extra_put(g, kind, from, NONE);
    group_extra_put(g, kind, to, hf_buf_slice(&copy));
    hf_buf_free(&copy);
}

void consumer_replace(struct group *g, struct group_member *m, struct consumer *c, struct hf_slice id)
{
    static const enum group_extra kinds[] = {GROUP_CONSUMER, GROUP_TARGET, GROUP_SUBSCRIPTION, GROUP_PATTERN,
                                             GROUP_ASSIGNMENT};

    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        move_extra(g, kinds[i], group_text(&m->id), id);
    group_set_protocols(g, group_text(&m->id), NONE);
    group_member_del(g, group_text(&m->id));
    group_text_set(&m->id, id);
    group_extra_put(g, GROUP_HOLDER, group_text(&m->instance), id);
    c->is_away = false;
}

void consumer_set_classic(struct group *g, struct consumer *c, bool is_classic)
{
    g->n_modern = g->n_modern + c->is_classic - is_classic;
    g->is_changed = true;
    c->is_classic = is_classic;
}

static size_t subscribed_bytes(const struct group *g, struct hf_slice id)
{
    size_t bytes = group_extra_get(g, GROUP_SUBSCRIPTION, id).len;

    return bytes + group_extra_get(g, GROUP_PATTERN, id).len;
}

bool consumer_fits(const struct group *g, struct hf_slice id, size_t bytes)
{
    return group_may_replace(g, subscribed_bytes(g, id), bytes);
}

static void put_subscription(struct group *g, struct hf_slice id, struct hf_slice subscription, struct hf_slice pattern)
{
    g->bytes = g->bytes - subscribed_bytes(g, id) + subscription.len + pattern.len;
    g->is_changed = true;
    group_extra_put(g, GROUP_SUBSCRIPTION, id, subscription);
    group_extra_put(g, GROUP_PATTERN, id, pattern);
}

bool consumer_subscribe(struct group *g, struct hf_slice id, struct consumer *c, struct hf_slice subscription,
                        struct hf_slice pattern)
{
    bool is_same = subscription_allows_same(group_extra_get(g, GROUP_SUBSCRIPTION, id), subscription);

    put_subscription(g, id, subscription, pattern);
    if (!is_same) {
        target_outdate(g);
        c->subscribed_epoch = g->generation;
    }
    return !is_same;
}

void consumer_forget(struct group *g, struct hf_slice id)
{
    struct consumer c;

    consumer_load(g, id, &c);
    mark(g, &c.held, &(struct hf_buf){0}, false);
    g->n_modern -= !c.is_classic;
    g->n_settled -= c.is_counted;
    consumer_free(&c);
    put_subscription(g, id, NONE, NONE);
    group_extra_put(g, GROUP_CONSUMER, id, NONE);
    group_extra_put(g, GROUP_TARGET, id, NONE);
}

/* ---- the group ----------------------------------------------------------------------------------- */

void consumer_group_settle(struct group *g)
{
    if (g->state == GROUP_EMPTY)
        return;
    if (g->n_members == 0) {
        target_forget_topics(g);
        g->state = GROUP_EMPTY;
        g->assignment_epoch = g->generation;
        g->assign_ms = g->deadline_ms = 0;
        g->active_ms = g->cx->now_ms;
        g->is_changed = true;
    } else if (g->n_modern != 0 || !migrate_down(g)) {
        target_update(g);
    }
}

void consumer_group_check_deadline(struct group *g)
{
    if (g->deadline_ms != 0 && g->cx->now_ms >= g->deadline_ms) {
        g->deadline_ms = 0;
        g->is_changed = true;
        for (struct group_members it = {0}; group_members_next(g, &it);) {
            struct consumer c;

            consumer_load(g, group_text(&it.m.id), &c);
            if (c.deadline_ms != 0 && g->cx->now_ms >= c.deadline_ms)
                group_remove(g, &it.m);
            else
                note_deadline(g, c.deadline_ms);
            consumer_free(&c);
        }
    }
    consumer_group_settle(g);
}
