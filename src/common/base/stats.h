/* stats.h: the registry of counters, gauges and latency histograms that INFO, /metrics and the status report read. Each
 * node has its own registry; tests run several in one process. A metric is registered once and then updated with
 * relaxed atomics, so any thread may update or read it without a lock. */
#ifndef HF_BASE_STATS_H
#define HF_BASE_STATS_H

#include "base/buf.h"

#include <stdatomic.h>
#include <stdint.h>

struct hf_stats;

struct hf_counter {
    _Atomic uint64_t v;
};
struct hf_gauge {
    _Atomic int64_t v;
};
/* Log-linear buckets of microseconds, 4 for each power of two, from 0 to 2^32 us (71 minutes). Longer times are counted
 * in the last bucket. */
#define HF_HISTOGRAM_BUCKETS 124
struct hf_histogram {
    _Atomic uint64_t count, sum_us, max_us;
    _Atomic uint64_t bucket[HF_HISTOGRAM_BUCKETS];
};

struct hf_stats *hf_stats_new(void);
void hf_stats_free(struct hf_stats *st);

/* Registers a metric under a Prometheus name without the prefix "holdfast_" ("raft_elections_total"), or returns the
 * existing one. `name` and `help` must be static. `labels` is NULL or a text such as `cmd="get"`, and is copied. The
 * result is valid as long as the registry. Thread-safe. */
struct hf_counter *hf_stats_counter(struct hf_stats *st, const char *name, const char *labels, const char *help);
struct hf_gauge *hf_stats_gauge(struct hf_stats *st, const char *name, const char *labels, const char *help);
struct hf_histogram *hf_stats_histogram(struct hf_stats *st, const char *name, const char *labels, const char *help);

static inline void hf_counter_add(struct hf_counter *c, uint64_t n)
{
    atomic_fetch_add_explicit(&c->v, n, memory_order_relaxed);
}
static inline uint64_t hf_counter_get(const struct hf_counter *c)
{
    return atomic_load_explicit(&c->v, memory_order_relaxed);
}
static inline void hf_gauge_set(struct hf_gauge *g, int64_t v)
{
    atomic_store_explicit(&g->v, v, memory_order_relaxed);
}
static inline void hf_gauge_add(struct hf_gauge *g, int64_t n)
{
    atomic_fetch_add_explicit(&g->v, n, memory_order_relaxed);
}

static inline int64_t hf_gauge_get(const struct hf_gauge *g)
{
    return atomic_load_explicit(&g->v, memory_order_relaxed);
}
void hf_histogram_record(struct hf_histogram *h, uint64_t us);
/* Returns the upper bound, in microseconds, of the bucket that contains quantile q (0 to 1), or 0 if there are no
 * samples. */
uint64_t hf_histogram_quantile(const struct hf_histogram *h, double q);

/* Calls cb for each registered histogram of this name, with its labels. cb must not register a metric. Thread-safe. */
void hf_stats_histograms(struct hf_stats *st, const char *name,
                         void (*cb)(void *arg, const char *labels, const struct hf_histogram *h), void *arg);

/* Implements CONFIG RESETSTAT: the functions below then report only what was recorded after this call. The metrics
 * themselves are not reset, because Prometheus would interpret a decrease as a restart. Thread-safe; a concurrent
 * update may count as before or after the mark. */
void hf_stats_mark(struct hf_stats *st);
/* These two accept only metrics that belong to a registry. */
uint64_t hf_counter_since_mark(const struct hf_counter *c);
/* Fills *out with the samples since the mark. Its max_us covers all samples. */
void hf_histogram_since_mark(const struct hf_histogram *h, struct hf_histogram *out);

/* Appends all metrics in the Prometheus text format 0.0.4, in order of registration and grouped by name. A histogram
 * whose name ends in _seconds is reported in seconds, and any other in microseconds. */
void hf_stats_prometheus(struct hf_stats *st, struct hf_buf *out);

/* Registered by consensus. INFO and `holdfast status` also use it. */
#define HF_METRIC_CLOCK      "clock_ahead_ms"
#define HF_METRIC_CLOCK_HELP "This node's wall clock minus the median of the voters' wall clocks"

#endif
