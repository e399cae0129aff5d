/* metrics.c: counts the appends that this node applies. */
#include "command/metrics.h"
#include "broker/internal.h"
#include "command/feed.h"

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

void hf_broker_metrics_open(struct hf_broker *b)
{
    struct hf_broker_metrics *m = &b->metrics;
    struct hf_stats *stats = b->parts.stats;

    m->appended_records = hf_stats_counter(stats, HF_METRIC_APPENDED_RECORDS, NULL, HF_METRIC_APPENDED_RECORDS_HELP);
    m->appended_bytes = hf_stats_counter(stats, HF_METRIC_APPENDED_BYTES, NULL, HF_METRIC_APPENDED_BYTES_HELP);
    m->fetched_records = hf_stats_counter(stats, HF_METRIC_FETCHED_RECORDS, NULL, HF_METRIC_FETCHED_RECORDS_HELP);
    m->fetched_bytes = hf_stats_counter(stats, HF_METRIC_FETCHED_BYTES, NULL, HF_METRIC_FETCHED_BYTES_HELP);
    m->listener = (struct hf_feed_listener){.data = m, .on_feed = on_feed};
    hf_dispatcher_add_listener(b->parts.dispatcher, &m->listener);
}
