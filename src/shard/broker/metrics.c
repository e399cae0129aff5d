/* metrics.c: counts the appends that this node applies, and on the leader reports the lag of consumer groups. */
#include "command/metrics.h"
#include "base/mem.h"
#include "base/series.h"
#include "broker/internal.h"
#include "command/feed.h"
#include "route/collect.h"
#include "value/read.h"

#include <stdlib.h>

#define GROUPS_MAX      1000u /* with series of their own: those with the greatest lag */
#define INTERVAL_MS     5000u
#define INTERVAL_MS_MAX 60000u
#define TIME_SHARE      100u /* the interval is this multiple of the time that a round takes */

struct group {
    struct hf_slice name;
    int64_t members, lag;
};

static void on_feed(void *data, struct hf_slice records)
{
    struct hf_broker_metrics *m = data;
    struct hf_reader in = hf_reader(records);
    struct hf_feed_record r;
    uint64_t index = 0;

    while (hf_feed_next_except_keys(&in, &index, &r)) {
        if (r.kind != HF_FEED_APPEND)
            continue;
        hf_counter_add(m->appended_records, r.append.records);
        hf_counter_add(m->appended_bytes, r.append.bytes);
    }
}

static int by_lag(const void *left, const void *right)
{
    const struct group *a = left, *b = right;

    return a->lag != b->lag ? (a->lag < b->lag ? 1 : -1) : hf_slice_cmp(a->name, b->name);
}

static void report(struct hf_stats *stats, const struct group *groups, uint32_t n_all)
{
    uint32_t n = n_all < GROUPS_MAX ? n_all : GROUPS_MAX;
    struct hf_sample *samples = hf_calloc(n + 1, sizeof *samples);

    for (uint32_t i = 0; i < n; i++)
        samples[i] = (struct hf_sample){groups[i].name, groups[i].lag};
    hf_stats_set_series(stats, "consumer_group_lag", "group",
                        "Sum of the distances from the committed offsets of a group to the end offsets; leader only",
                        samples, n);
    for (uint32_t i = 0; i < n; i++)
        samples[i].value = groups[i].members;
    hf_stats_set_series(stats, "consumer_group_members", "group", "Members of a consumer group; leader only", samples,
                        n);
    hf_gauge_set(hf_stats_gauge(stats, "consumer_groups", NULL, "Consumer groups; 0 except on the leader"), n_all);
    hf_free(samples);
}

/* Reads a row of _group-lags. The partitions of unreachable shards do not count. Without `ranges`, it appends the
 * topics that the lag depends on to `topics`. */
static struct group read_group(struct hf_reader *in, const struct hf_ranges *ranges, struct hf_buf *topics)
{
    struct group g = {0};
    struct hf_slice last = {0};

    hf_take_tuple(in, 3);
    g.name = hf_take_bulk(in);
    g.members = hf_take_int(in);
    if (hf_reply_first_tag(hf_slice(in->p, hf_reader_left(in))) == HF_REPLY_INT) {
        g.lag = hf_take_int(in);
        return g;
    }
    for (uint32_t n = hf_take_array(in); n != 0; n--) {
        const struct hf_range *range;
        struct hf_slice topic;
        int64_t partition, offset;

        hf_take_tuple(in, 3);
        topic = hf_take_bulk(in);
        partition = hf_take_int(in);
        offset = hf_take_int(in);
        if (topics != NULL && !hf_slice_eq(topic, last))
            hf_buf_put(topics, &topic, sizeof topic);
        last = topic;
        range = ranges != NULL ? hf_ranges_find(ranges, topic, partition) : NULL;
        if (range != NULL && __builtin_add_overflow(g.lag, hf_range_lag(range, offset), &g.lag))
            g.lag = INT64_MAX;
    }
    return g;
}

static void end_round(void *data, const struct hf_ranges *ranges)
{
    struct hf_broker *b = data;
    struct hf_broker_metrics *m = &b->metrics;
    uint64_t pause_ms = TIME_SHARE * (b->parts.env->boot_ms(b->parts.env) - m->began_ms);
    struct hf_reader in = hf_reader(hf_buf_slice(&m->groups));
    struct group *groups = hf_calloc((size_t)m->n_groups + 1, sizeof *groups);

    m->query = NULL;
    for (uint32_t i = 0; i < m->n_groups; i++)
        groups[i] = read_group(&in, ranges, NULL);
    qsort(groups, m->n_groups, sizeof *groups, by_lag);
    report(b->parts.stats, groups, m->n_groups);
    hf_free(groups);
    hf_buf_free(&m->groups);
    m->duty.settle_ms = pause_ms < INTERVAL_MS ? INTERVAL_MS : pause_ms < INTERVAL_MS_MAX ? pause_ms : INTERVAL_MS_MAX;
    /* A commit of offsets need not appear in the feed. */
    hf_duty_done(&m->duty, m->n_groups != 0 ? m->duty.settle_ms : HF_DUTY_IDLE);
}

static void collect_ranges(struct hf_broker *b)
{
    struct hf_broker_metrics *m = &b->metrics;
    struct hf_reader in = hf_reader(hf_buf_slice(&m->groups));
    struct hf_buf topics = {0};

    for (uint32_t i = 0; i < m->n_groups; i++)
        (void)read_group(&in, NULL, &topics);
    if (topics.len != 0)
        m->query = hf_collect_ranges(b->parts.router, (void *)topics.data, topics.len / sizeof(struct hf_slice),
                                     INTERVAL_MS, end_round, b);
    else
        end_round(b, NULL);
    hf_buf_free(&topics);
}

static hf_duty_cb on_lags;

static void ask_lags(struct hf_broker *b, int64_t cursor)
{
    char text[24];
    struct hf_slice words[] = {hf_slice_str("_group-lags"), hf_slice(text, hf_format_int64(text, cursor))};

    hf_duty_call(&b->metrics.duty, &(struct hf_args){words, 2}, on_lags, b);
}

static void on_lags(void *data, enum hf_outcome outcome, struct hf_slice reply)
{
    struct hf_broker *b = data;
    struct hf_broker_metrics *m = &b->metrics;
    struct hf_reader in = hf_reader(reply);
    struct hf_slice rows;
    int64_t cursor;

    if (outcome != HF_OUTCOME_REPLIED || b->term == 0 || hf_read_u8(&in) != HF_REPLY_ARRAY) {
        hf_buf_free(&m->groups);
        hf_duty_done(&m->duty, INTERVAL_MS);
        return;
    }
    (void)hf_read_bytes(&in, 4 + 1); /* up to the number of groups */
    m->n_groups += hf_read_u32(&in);
    rows = hf_read_bytes(&in, hf_reader_left(&in) - (1 + 8)); /* up to the cursor */
    hf_buf_put(&m->groups, rows.ptr, rows.len);
    cursor = hf_take_int(&in);
    if (cursor != 0)
        ask_lags(b, cursor);
    else
        collect_ranges(b);
}

static void run(struct hf_duty *duty)
{
    struct hf_broker *b = duty->data;

    b->metrics.began_ms = b->parts.env->boot_ms(b->parts.env);
    b->metrics.n_groups = 0;
    ask_lags(b, 0);
}

static void on_lead(struct hf_duty *duty, uint64_t term)
{
    struct hf_broker *b = duty->data;
    struct hf_broker_metrics *m = &b->metrics;

    if (term != 0)
        return;
    report(b->parts.stats, NULL, 0);
    if (m->query == NULL)
        return;
    hf_collect_ranges_cancel(m->query);
    m->query = NULL;
    hf_buf_free(&m->groups);
    hf_duty_done(duty, INTERVAL_MS);
}

void hf_broker_metrics_open(struct hf_broker *b)
{
    struct hf_broker_metrics *m = &b->metrics;
    struct hf_stats *stats = b->parts.stats;

    m->appended_records = hf_stats_counter(stats, HF_METRIC_APPENDED_RECORDS, NULL, HF_METRIC_APPENDED_RECORDS_HELP);
    m->appended_bytes = hf_stats_counter(stats, HF_METRIC_APPENDED_BYTES, NULL, HF_METRIC_APPENDED_BYTES_HELP);
    m->fetched_records = hf_stats_counter(stats, HF_METRIC_FETCHED_RECORDS, NULL, HF_METRIC_FETCHED_RECORDS_HELP);
    m->fetched_bytes = hf_stats_counter(stats, HF_METRIC_FETCHED_BYTES, NULL, HF_METRIC_FETCHED_BYTES_HELP);
    report(stats, NULL, 0);
    m->listener = (struct hf_feed_listener){.data = m, .on_feed = on_feed};
    hf_dispatcher_add_listener(b->parts.dispatcher, &m->listener);
    m->duty = (struct hf_duty){.data = b, .kinds = "g", .settle_ms = INTERVAL_MS, .run = run, .on_lead = on_lead};
    if (hf_command_internal(hf_slice_str("_group-lags")))
        hf_broker_add_duty(b, &m->duty);
}
