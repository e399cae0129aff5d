/* series.h: series whose labels come and go, such as one for each consumer group. They are part of a registry of
 * stats.h, and are replaced all at once. */
#ifndef HF_BASE_SERIES_H
#define HF_BASE_SERIES_H

#include "base/stats.h"

struct hf_sample {
    struct hf_slice label; /* any bytes. Those that are not printable ASCII, and `"`, `\` and `%`, are shown as %XX */
    int64_t value;
};

/* Replaces all series of a gauge that has one label. The strings must be static, and the labels distinct. n may be 0.
 * Thread-safe. */
void hf_stats_set_series(struct hf_stats *st, const char *name, const char *label_name, const char *help,
                         const struct hf_sample *samples, size_t n);
/* The same for a counter with any labels. It takes over their lines, which are in the text format of Prometheus. */
void hf_stats_set_counters(struct hf_stats *st, const char *name, const char *help, struct hf_buf *lines);

/* Calls cb for each counter of this name, with its labels and its value since the mark. Otherwise like the next. */
void hf_stats_counters(struct hf_stats *st, const char *name, void (*cb)(void *arg, const char *labels, uint64_t value),
                       void *arg);

/* Calls cb for each counter and gauge without labels whose name has this prefix, which must not be empty. The value of
 * a counter is that since the mark. cb must not register a metric. Thread-safe. */
void hf_stats_values(struct hf_stats *st, const char *prefix, void (*cb)(void *arg, const char *name, int64_t value),
                     void *arg);
/* Appends those metrics as lines of INFO, ignoring the mark, and the sum and the count of such histograms. */
void hf_stats_put_info(struct hf_stats *st, const char *prefix, struct hf_buf *out);

#endif
