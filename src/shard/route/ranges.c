/* ranges.c: collects the offsets and sizes of partitions with `_partitions` (topic/ranges.c). See collect.h. */
#include "base/mem.h"
#include "batch/gaps.h"
#include "route/collect.h"
#include "route/internal.h"
#include "topic/topic.h"
#include "value/read.h"

#include <stdlib.h>

/* Each topic of a reply adds an entry with this partition, so that a topic without any range is noticed. */
#define NO_PARTITION UINT32_MAX

struct hf_ranges_query {
    struct hf_router *router;
    hf_ranges_cb *cb;
    void *data;
    struct hf_dispatch_req *read; /* has the words */
    struct hf_collection *collection;
    uint64_t deadline_ms;
    struct hf_timer timer;
};

/* Returns false and appends nothing if the reply is malformed. */
static bool take_ranges(struct hf_slice reply, uint32_t shard, struct hf_buf *all)
{
    struct hf_reader in = hf_reader(reply);
    size_t start = all->len;

    for (uint32_t n_topics = hf_take_array(&in); n_topics != 0 && !in.failed; n_topics--) {
        struct hf_range r = {.shard = shard, .partition = NO_PARTITION};

        hf_take_tuple(&in, 4);
        r.topic = hf_take_bulk(&in);
        r.topic_id = (uint64_t)hf_take_int(&in);
        r.n_partitions = (uint32_t)hf_take_count(&in, HF_TOPIC_PARTITIONS_MAX);
        hf_buf_put(all, &r, sizeof r);
        for (uint32_t n = hf_take_array(&in); n != 0 && !in.failed; n--) {
            hf_take_tuple(&in, 6);
            r.partition = (uint32_t)hf_take_count(&in, (int64_t)r.n_partitions - 1);
            r.first = hf_take_count(&in, INT64_MAX);
            r.stable = hf_take_count(&in, INT64_MAX);
            r.end = hf_take_count(&in, INT64_MAX);
            r.bytes = hf_take_count(&in, INT64_MAX);
            r.gaps = hf_take_bulk(&in);
            hf_buf_put(all, &r, sizeof r);
        }
    }
    if (in.failed)
        all->len = start;
    return !in.failed;
}

static int compare_positions(const void *left, const void *right)
{
    const struct hf_range *a = left, *b = right;
    int order = hf_slice_cmp(a->topic, b->topic);

    return order != 0 ? order : (a->partition > b->partition) - (a->partition < b->partition);
}

/* Both sides of a split may report a partition. The child has the higher id and the later state. */
static int compare_ranges(const void *left, const void *right)
{
    const struct hf_range *a = left, *b = right;
    int order = compare_positions(a, b);

    return order != 0 ? order : (a->shard < b->shard) - (a->shard > b->shard);
}

/* Keeps one range for each partition of the newest definition of each topic. */
static void select_ranges(struct hf_range *all, size_t n, struct hf_ranges *out)
{
    for (size_t from = 0, until; from < n; from = until) {
        struct hf_range newest = all[from];
        size_t first = out->n;

        for (until = from; until < n && hf_slice_eq(all[until].topic, newest.topic); until++)
            if (all[until].topic_id > newest.topic_id ||
                (all[until].topic_id == newest.topic_id && all[until].n_partitions > newest.n_partitions))
                newest = all[until];
        for (size_t i = from; i < until; i++) {
            if (all[i].topic_id != newest.topic_id || all[i].partition == NO_PARTITION ||
                (out->n != first && all[out->n - 1].partition == all[i].partition))
                continue;
            all[out->n] = all[i];
            all[out->n++].n_partitions = newest.n_partitions;
        }
        out->is_complete &= out->n - first == newest.n_partitions;
    }
}

struct hf_ranges ranges_read(const struct hf_slice *replies, uint32_t n_shards, struct hf_buf *memory)
{
    struct hf_ranges ranges = {0};
    struct hf_range *all;
    size_t n;

    for (uint32_t i = 0; i < n_shards; i++) {
        if (take_ranges(replies[i], i, memory))
            ranges.is_complete = true;
        else
            ranges.failed |= UINT64_C(1) << i;
    }
    ranges.at = all = (struct hf_range *)(void *)memory->data;
    n = memory->len / sizeof *all;
    if (n != 0)
        qsort(all, n, sizeof *all, compare_ranges);
    select_ranges(all, n, &ranges);
    return ranges;
}

static void on_replies(void *data, const struct hf_slice *replies, uint32_t n_shards)
{
    struct hf_ranges_query *q = data;
    struct hf_env *env = q->router->parts.env;
    struct hf_buf memory = {0};
    struct hf_ranges ranges = ranges_read(replies, n_shards, &memory);

    q->collection = NULL;
    if (!ranges.is_complete && ranges.failed == 0 && env->boot_ms(env) < q->deadline_ms) {
        env->timer_start(env, &q->timer, ROUTE_RETRY_MS);
    } else {
        q->cb(q->data, &ranges);
        hf_collect_ranges_cancel(q);
    }
    hf_buf_free(&memory);
}

static void ask(struct hf_timer *timer)
{
    struct hf_ranges_query *q = timer->data;

    q->collection = hf_collect(q->router, &q->read->args, HF_SHARDS_EACH, HF_READ_LINEARIZABLE, on_replies, q);
}

static int compare_names(const void *a, const void *b)
{
    return hf_slice_cmp(*(const struct hf_slice *)a, *(const struct hf_slice *)b);
}

struct hf_ranges_query *hf_collect_ranges(struct hf_router *r, const struct hf_slice *topics, size_t n,
                                          uint64_t patience_ms, hf_ranges_cb *cb, void *data)
{
    struct hf_ranges_query *q = hf_calloc(1, sizeof *q);
    struct hf_args words = {hf_calloc(n + 1, sizeof *words.at), 1};

    words.at[0] = hf_slice_str("_partitions");
    for (size_t i = 0; i < n; i++)
        words.at[i + 1] = topics[i];
    qsort(words.at + 1, n, sizeof *words.at, compare_names);
    for (size_t i = 1; i <= n; i++)
        if (i == 1 || !hf_slice_eq(words.at[i], words.at[words.n - 1]))
            words.at[words.n++] = words.at[i];
    *q = (struct hf_ranges_query){.router = r,
                                  .cb = cb,
                                  .data = data,
                                  .read = hf_dispatch_new_request(NULL, &words, 0),
                                  .deadline_ms = r->parts.env->boot_ms(r->parts.env) + patience_ms,
                                  .timer = {.data = q, .cb = ask}};
    hf_free(words.at);
    ask(&q->timer);
    return q;
}

void hf_collect_ranges_cancel(struct hf_ranges_query *q)
{
    if (q == NULL)
        return;
    q->router->parts.env->timer_stop(q->router->parts.env, &q->timer);
    hf_collect_cancel(q->collection);
    hf_free(q->read);
    hf_free(q);
}

const struct hf_range *hf_ranges_find(const struct hf_ranges *ranges, struct hf_slice topic, int64_t partition)
{
    struct hf_range key = {.topic = topic, .partition = (uint32_t)partition};

    if (ranges->n == 0 || partition < 0 || partition >= HF_TOPIC_PARTITIONS_MAX)
        return NULL;
    return bsearch(&key, ranges->at, ranges->n, sizeof key, compare_positions);
}

/* As hf_partition_distance. */
int64_t hf_range_lag(const struct hf_range *range, int64_t offset)
{
    return hf_gaps_distance(range->gaps, offset > range->first ? offset : range->first, range->end);
}
