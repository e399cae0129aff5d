/* lags.c: the lags in the replies of HF.GROUP. With several shards, a lag is -1 if it includes a partition that this
 * shard does not serve. The client's node then completes the reply (shard/route/groups.c), with the help of
 *
 *   READ _group-commits group...    -> [[[topic, partition, offset]...]...], one list for each group
 *         The list of a group that this shard does not serve is null. */
#include "command/stored_map.h"
#include "group/handlers.h"
#include "group/visit.h"
#include "topic/place.h"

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

int64_t group_served_lag(const struct group *g)
{
    struct sum sum = {g, 0};

    group_offsets_visit(g, add_lag, &sum);
    return sum.lag;
}

struct listing {
    struct hf_reply *out;
    uint32_t n;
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

    group_offsets_visit(g, reply_commit, &l);
    hf_reply_end(out, mark, l.n);
}

static bool reply_topic(void *data, const struct group_commit *commit)
{
    struct listing *l = data;

    if (commit->topic_id != l->last_topic) {
        hf_reply_bulk(l->out, commit->at.topic);
        l->last_topic = commit->topic_id;
        l->n++;
    }
    return true;
}

static void reply_lag(const struct group *g, struct hf_reply *out)
{
    struct listing topics = {.out = out};
    int64_t lag = group_served_lag(g);
    size_t mark;

    hf_reply_int(out, g->n_members);
    mark = hf_reply_begin(out, HF_REPLY_ARRAY);
    group_offsets_visit(g, reply_topic, &topics);
    hf_reply_end(out, mark, topics.n);
    if (lag >= 0)
        hf_reply_int(out, lag);
    else
        reply_commits(g, out);
}

void hf_group_visit_lag(struct hf_visit *v)
{
    struct group g;

    if (v->subject.kind != HF_SUBJECT_GROUP || group_ownership(v->store, v->subject.name) == HF_FOREIGN)
        return;
    group_open_to_read(&g, v->store, v->subject.name);
    if (g.exists)
        reply_lag(&g, v->out);
    v->work += 2 * (uint32_t)group_offsets_count(&g);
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
