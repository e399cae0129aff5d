/* target.c: computes the target assignment of a consumer group. See consumer.h. */
#include "group/consumer.h"

#include "base/mem.h"
#include "group/assignor.h"
#include "group/subscription.h"
#include "topic/lookup.h"

#include <stdlib.h>

/* After a computation, the group pauses in proportion to its size, so that the members of a large group can join or
 * leave without one computation each. Small groups do not pause. */
#define WORK_PER_PAUSE_MS 20u /* members, partitions, and these units of subscriptions: */
#define BYTES_PER_WORK    256u
#define PAUSE_MS_MIN      10u
#define PAUSE_MS_MAX      5000u

void target_outdate(struct group *g)
{
    /* The members have not seen an epoch without targets, so further changes can share it. */
    if (g->generation == g->assignment_epoch)
        g->generation = group_next_generation(g);
    g->is_changed = g->has_news = g->has_activity = true;
}

/* GROUP_TOPICS is a set in which a topic's number of partitions takes the place of a partition. */
static uint64_t topic_entry(const struct hf_topic_info *topic)
{
    return topic->id << 16 | topic->n_partitions;
}

bool target_has_current_topics(const struct group *g)
{
    struct hf_topics_version now = hf_topics_version(g->store);

    return hf_slice_eq(group_extra_get(g, GROUP_VERSION, hf_slice(NULL, 0)), hf_slice(now.bytes, sizeof now.bytes));
}

void target_forget_topics(struct group *g)
{
    group_extra_put(g, GROUP_TOPICS, hf_slice(NULL, 0), hf_slice(NULL, 0));
    group_extra_put(g, GROUP_VERSION, hf_slice(NULL, 0), hf_slice(NULL, 0));
}

bool target_misses_topics(const struct group *g, struct hf_slice id, const struct consumer *c)
{
    struct hf_buf known = {0}, subscription = {0}, target = {0};
    struct hf_topic_info topic;
    struct hf_slice name;
    bool misses;

    if (g->generation != g->assignment_epoch || target_has_current_topics(g))
        return false;
    parts_copy(&target, hf_buf_slice(&c->target));
    parts_drop_deleted(&target, g->store);
    misses = target.len != c->target.len;
    parts_copy(&known, group_extra_get(g, GROUP_TOPICS, hf_slice(NULL, 0)));
    parts_copy(&subscription, group_extra_get(g, GROUP_SUBSCRIPTION, id));
    for (struct hf_reader in = hf_reader(hf_buf_slice(&subscription));
         !misses && subscription_next_allowed(&in, &name);)
        misses = hf_topic_find(g->store, name, &topic) && parts_find(&known, topic_entry(&topic)) == SIZE_MAX;
    hf_buf_free(&known);
    hf_buf_free(&subscription);
    hf_buf_free(&target);
    return misses;
}

/* ---- the computation ----------------------------------------------------------------------------- */

struct candidate {
    struct hf_buf id, instance, subscription, target;
    /* Only in the first of the members with equal subscriptions. */
    struct hf_buf entries;
    uint32_t *topics;
    bool needs_visit; /* it is classic or away */
};

struct job {
    struct group *g;
    struct candidate *candidates;
    struct group_assignor_member *members;
    uint32_t n_members;
    struct hf_buf entries; /* of all subscribed topics */
    struct group_assignor_topic *topics;
    uint32_t votes[3]; /* by struct consumer.assignor */
    uint64_t work;
};

static int compare_candidates(const void *left, const void *right)
{
    const struct candidate *a = left, *b = right;
    int order = hf_slice_cmp(hf_buf_slice(&a->subscription), hf_buf_slice(&b->subscription));

    return order != 0 ? order : hf_slice_cmp(hf_buf_slice(&a->id), hf_buf_slice(&b->id));
}

static void load_members(struct job *j)
{
    j->candidates = hf_calloc(j->g->n_members, sizeof *j->candidates);
    j->members = hf_calloc(j->g->n_members, sizeof *j->members);
    for (struct group_members it = {0}; group_members_next(j->g, &it);) {
        struct candidate *to = &j->candidates[j->n_members++];
        struct consumer c;

        consumer_load(j->g, group_text(&it.m.id), &c);
        parts_copy(&to->id, group_text(&it.m.id));
        parts_copy(&to->instance, group_text(&it.m.instance));
        parts_copy(&to->target, hf_buf_slice(&c.target));
        parts_copy(&to->subscription, group_extra_get(j->g, GROUP_SUBSCRIPTION, group_text(&it.m.id)));
        to->needs_visit = c.is_classic || c.is_away;
        j->votes[c.assignor]++;
        j->work += 1 + to->subscription.len / BYTES_PER_WORK;
        consumer_free(&c);
    }
    qsort(j->candidates, j->n_members, sizeof *j->candidates, compare_candidates);
}

static bool repeats_subscription(const struct job *j, uint32_t i)
{
    return i > 0 &&
           hf_slice_eq(hf_buf_slice(&j->candidates[i].subscription), hf_buf_slice(&j->candidates[i - 1].subscription));
}

static void load_topics(struct job *j)
{
    struct hf_topic_info topic;
    struct hf_slice name;

    for (uint32_t i = 0; i < j->n_members; i++) {
        struct candidate *c = &j->candidates[i];

        if (repeats_subscription(j, i))
            continue;
        for (struct hf_reader in = hf_reader(hf_buf_slice(&c->subscription)); subscription_next_allowed(&in, &name);)
            if (hf_topic_find(j->g->store, name, &topic))
                hf_buf_put_u64(&c->entries, topic_entry(&topic));
        hf_buf_put(&j->entries, c->entries.data, c->entries.len);
    }
    j->work += parts_count(&j->entries);
    parts_sort(&j->entries);
    j->topics = hf_calloc(parts_count(&j->entries) + 1, sizeof *j->topics);
    for (size_t t = 0; t < parts_count(&j->entries); t++) {
        uint32_t n = part_index(parts_at(&j->entries, t));

        j->topics[t] = (struct group_assignor_topic){n, hf_calloc(n, sizeof(uint32_t))};
        for (uint32_t p = 0; p < n; p++)
            j->topics[t].owners[p] = GROUP_NO_OWNER;
        j->work += n;
    }
}

/* Returns NULL if nobody subscribes to the topic any more. */
static const struct group_assignor_topic *find_topic(const struct job *j, uint64_t id)
{
    size_t low = 0, high = parts_count(&j->entries);

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        uint64_t found = part_topic(parts_at(&j->entries, middle));

        if (found == id)
            return &j->topics[middle];
        if (found < id)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

static void describe_member(struct job *j, uint32_t i)
{
    struct group_assignor_member *member = &j->members[i];
    struct candidate *c = &j->candidates[i];

    if (repeats_subscription(j, i)) {
        *member = j->members[i - 1];
    } else {
        member->n_topics = (uint32_t)parts_count(&c->entries);
        member->topics = c->topics = hf_calloc(member->n_topics + 1, sizeof *c->topics);
        for (uint32_t t = 0; t < member->n_topics; t++)
            c->topics[t] = (uint32_t)parts_find(&j->entries, parts_at(&c->entries, t));
    }
    member->id = hf_buf_slice(&c->id);
    member->instance = hf_buf_slice(&c->instance);
    for (size_t k = 0; k < parts_count(&c->target); k++) {
        uint64_t part = parts_at(&c->target, k);
        const struct group_assignor_topic *topic = find_topic(j, part_topic(part));

        if (topic && part_index(part) < topic->n_partitions)
            topic->owners[part_index(part)] = i;
    }
}

static void store_targets(struct job *j)
{
    struct hf_buf *targets = hf_calloc(j->n_members, sizeof *targets);
    struct hf_topics_version version = hf_topics_version(j->g->store);

    for (size_t t = 0; t < parts_count(&j->entries); t++)
        for (uint32_t p = 0; p < j->topics[t].n_partitions; p++)
            if (j->topics[t].owners[p] != GROUP_NO_OWNER)
                hf_buf_put_u64(&targets[j->topics[t].owners[p]], part_topic(parts_at(&j->entries, t)) << 16 | p);
    for (uint32_t i = 0; i < j->n_members; i++) {
        if (!hf_slice_eq(hf_buf_slice(&targets[i]), hf_buf_slice(&j->candidates[i].target)))
            group_extra_put(j->g, GROUP_TARGET, j->members[i].id, hf_buf_slice(&targets[i]));
        hf_buf_free(&targets[i]);
    }
    hf_free(targets);
    group_extra_put(j->g, GROUP_TOPICS, hf_slice(NULL, 0), hf_buf_slice(&j->entries));
    group_extra_put(j->g, GROUP_VERSION, hf_slice(NULL, 0), hf_slice(version.bytes, sizeof version.bytes));
}

/* A member that is away has no partitions to revoke. A classic member must join again, and learns that from its next
 * heartbeat. */
static void visit(struct group *g, struct hf_slice id)
{
    struct group_member m;
    struct consumer c;

    if (!group_member_get(g, id, &m))
        return;
    consumer_load(g, id, &c);
    if (c.is_away)
        consumer_reconcile(g, &c, &(struct hf_buf){0});
    else if (c.deadline_ms == 0)
        c.deadline_ms = g->cx->now_ms + m.session_ms + m.rebalance_ms;
    consumer_save(g, &m, &c);
    consumer_free(&c);
}

static void job_free(struct job *j)
{
    for (uint32_t i = 0; i < j->n_members; i++) {
        struct candidate *c = &j->candidates[i];

        hf_buf_free(&c->id);
        hf_buf_free(&c->instance);
        hf_buf_free(&c->subscription);
        hf_buf_free(&c->target);
        hf_buf_free(&c->entries);
        hf_free(c->topics);
    }
    for (size_t t = 0; t < parts_count(&j->entries); t++)
        hf_free(j->topics[t].owners);
    hf_buf_free(&j->entries);
    hf_free(j->topics);
    hf_free(j->members);
    hf_free(j->candidates);
}

void target_update(struct group *g)
{
    enum group_assignor assignor = GROUP_ASSIGNOR_UNIFORM;
    struct job j = {.g = g};
    uint64_t pause_ms;

    if (g->generation == g->assignment_epoch || g->cx->now_ms < g->assign_ms)
        return;
    load_members(&j);
    load_topics(&j);
    for (uint32_t i = 0; i < j.n_members; i++)
        describe_member(&j, i);
    if (j.votes[1 + GROUP_ASSIGNOR_RANGE] > j.votes[1 + GROUP_ASSIGNOR_UNIFORM])
        assignor = GROUP_ASSIGNOR_RANGE;
    group_assign(assignor, j.topics, (uint32_t)parts_count(&j.entries), j.members, j.n_members);
    store_targets(&j);
    group_text_set(&g->protocol, hf_slice_str(group_assignor_name(assignor)));
    pause_ms = j.work / WORK_PER_PAUSE_MS;
    g->assign_ms =
        pause_ms < PAUSE_MS_MIN ? 0 : g->cx->now_ms + (int64_t)(pause_ms < PAUSE_MS_MAX ? pause_ms : PAUSE_MS_MAX);
    g->assignment_epoch = g->generation;
    g->n_settled = 0;
    g->is_changed = true;
    for (uint32_t i = 0; i < j.n_members; i++)
        if (j.candidates[i].needs_visit)
            visit(g, j.members[i].id);
    job_free(&j);
}

void target_approach(struct group *g, struct group_member *m, struct consumer *c, const struct hf_buf *owned)
{
    if (target_misses_topics(g, group_text(&m->id), c))
        target_outdate(g);
    group_member_put(g, m);
    consumer_save(g, m, c);
    consumer_free(c);
    target_update(g);
    consumer_load(g, group_text(&m->id), c);
    consumer_reconcile(g, c, owned);
}
