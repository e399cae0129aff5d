/* lags.c: the lags in the replies of HF.GROUP. With several shards, a lag is -1 if it includes a partition that this
 * shard does not serve. The client's node then completes the reply (shard/route/groups.c), with the help of
 *
 *   READ _group-commits group...    -> [[[topic, partition, offset]...]...], one list for each group
 *         The offset is -1 without a commit. The list of a group that this shard does not serve is null. */
#include "acl/caller.h"
#include "base/mem.h"
#include "command/stored_map.h"
#include "group/consumer.h"
#include "group/handlers.h"
#include "group/visit.h"
#include "store/meter.h"
#include "topic/place.h"
#include "topic/topic.h"

/* Merges the subscribed topics into the commits. Both are sorted. */
struct walk {
    const struct group *g;
    struct hf_caller *caller;
    bool (*cb)(void *data, const struct group_commit *commit);
    void *data;
    struct hf_slice *subscribed;
    size_t n_subscribed, n_passed;
    struct group_text topic;
    struct group_commit next; /* the next partition of that topic, without a commit */
    int32_t n_partitions;
    bool is_stopped;
};

static void visit_uncommitted(struct walk *w, int32_t until)
{
    if (w->next.at.partition >= until || (w->caller != NULL && hf_caller_is_confined(w->caller) &&
                                          !hf_acl_may_read_topic(w->caller->rules, w->next.at.topic)))
        return;
    for (; w->next.at.partition < until && !w->is_stopped; w->next.at.partition++)
        w->is_stopped = !w->cb(w->data, &w->next);
}

static void enter_topic(struct walk *w, struct hf_slice topic)
{
    struct hf_topic_info info;

    if (hf_slice_eq(topic, group_text(&w->topic)))
        return;
    visit_uncommitted(w, w->n_partitions);
    if (w->is_stopped || !hf_topic_find(w->g->store, topic, &info))
        info = (struct hf_topic_info){0};
    group_text_set(&w->topic, topic);
    w->next = (struct group_commit){.at = {.topic = group_text(&w->topic), .offset = -1}, .topic_id = info.id};
    w->n_partitions = (int32_t)info.n_partitions;
}

static bool visit_commit(void *data, const struct group_commit *commit)
{
    struct walk *w = data;

    while (w->n_passed < w->n_subscribed && hf_slice_cmp(w->subscribed[w->n_passed], commit->at.topic) <= 0)
        enter_topic(w, w->subscribed[w->n_passed++]);
    enter_topic(w, commit->at.topic);
    visit_uncommitted(w, commit->at.partition);
    w->next.at.partition = commit->at.partition + 1;
    w->is_stopped = w->is_stopped || !w->cb(w->data, commit);
    return !w->is_stopped;
}

static void add_subscribed(void *data, struct hf_slice topic, bool is_denied)
{
    if (!is_denied && hf_topic_name_is_valid(topic))
        hf_buf_put_slice(data, topic);
}

void group_partitions_visit(const struct group *g, struct hf_caller *caller,
                            bool (*cb)(void *data, const struct group_commit *commit), void *data)
{
    struct walk w = {.g = g, .caller = caller, .cb = cb, .data = data};
    struct hf_buf names = {0};

    if (hf_store_level(g->store) < HF_LEVEL_WHOLE_LAGS) {
        group_offsets_visit(g, cb, data);
        return;
    }
    if (g->n_members != 0 && hf_slice_eq(group_text(&g->type), GROUP_TYPE_CONSUMER))
        (void)group_subscriptions_visit(g, add_subscribed, &names);
    w.subscribed = group_sorted(&names, &w.n_subscribed);
    (void)hf_store_charge(g->store, hf_sort_steps(w.n_subscribed, names.len));
    group_offsets_visit(g, visit_commit, &w);
    while (w.n_passed < w.n_subscribed)
        enter_topic(&w, w.subscribed[w.n_passed++]);
    visit_uncommitted(&w, w.n_partitions);
    hf_free(w.subscribed);
    hf_buf_free(&names);
}

int64_t group_served_lag_of(const struct group *g, const struct group_commit *commit, int64_t *end)
{
    if (hf_partition_ownership(g->store, commit->topic_id, (uint32_t)commit->at.partition) == HF_OWNED)
        return group_lag_of(g, commit, end);
    *end = -1;
    return -1;
}

struct sum {
    const struct group *g;
    int64_t lag;
};

static bool add_lag(void *data, const struct group_commit *commit)
{
    struct sum *sum = data;
    int64_t end, lag = group_served_lag_of(sum->g, commit, &end);

    sum->lag = lag < 0 ? -1 : sum->lag + lag;
    return lag >= 0;
}

int64_t group_served_lag(const struct group *g, struct hf_caller *caller)
{
    struct sum sum = {g, 0};

    group_partitions_visit(g, caller, add_lag, &sum);
    return sum.lag;
}

struct listing {
    struct hf_reply *out;
    uint32_t n, n_partitions;
    uint64_t last_topic;
};

static bool reply_commit(void *data, const struct group_commit *commit)
{
    struct listing *l = data;

    hf_reply_array(l->out, 3);
    hf_reply_bulk(l->out, commit->at.topic);
    hf_reply_int(l->out, commit->at.partition);
    hf_reply_int(l->out, commit->at.offset);
    l->n++;
    return true;
}

static void reply_commits(const struct group *g, struct hf_reply *out)
{
    struct listing l = {.out = out};
    size_t mark = hf_reply_begin(out, HF_REPLY_ARRAY);

    group_partitions_visit(g, NULL, reply_commit, &l);
    hf_reply_end(out, mark, l.n);
}

static bool reply_topic(void *data, const struct group_commit *commit)
{
    struct listing *l = data;

    l->n_partitions++;
    if (commit->topic_id != l->last_topic) {
        hf_reply_bulk(l->out, commit->at.topic);
        l->last_topic = commit->topic_id;
        l->n++;
    }
    return true;
}

/* Returns the number of partitions. */
static uint32_t reply_lag(const struct group *g, struct hf_reply *out)
{
    struct listing topics = {.out = out};
    int64_t lag = group_served_lag(g, NULL);
    size_t mark;

    hf_reply_int(out, g->n_members);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    group_partitions_visit(g, NULL, reply_topic, &topics);
    hf_reply_end(out, mark, topics.n);
    if (lag >= 0)
        hf_reply_int(out, lag);
    else
        reply_commits(g, out);
    return topics.n_partitions;
}

void hf_group_visit_lag(struct hf_visit *v)
{
    struct group g;

    if (v->subject.kind != HF_SUBJECT_GROUP || group_ownership(v->store, v->subject.name) == HF_FOREIGN)
        return;
    group_open_to_read(&g, v->store, v->subject.name);
    if (g.exists)
        v->work += reply_lag(&g, v->out);
    v->work += (uint32_t)group_offsets_count(&g) + 2 * g.n_members;
    group_close(&g);
}

void group_read_commits(struct hf_read_ctx *cx, const struct hf_args *args, struct hf_reply *out)
{
    size_t start = out->buf.len;
    struct hf_slots slots;
    bool is_sharded = hf_stored_slots(cx->store, &slots);

    hf_reply_array(out, args->n - 1);
    for (uint32_t i = 1; i < args->n && !hf_read_is_too_long(cx, out, start); i++) {
        struct group g;

        if (is_sharded && !hf_slots_have(&slots, hf_group_slot(args->at[i]))) {
            hf_reply_null(out);
            continue;
        }
        group_open_to_read(&g, cx->store, args->at[i]);
        reply_commits(&g, out);
        group_close(&g);
    }
}
