/* metrics.h: the status of the archive as gauges and as a section of INFO. Loop thread only. */
#ifndef HF_ARCHIVER_METRICS_H
#define HF_ARCHIVER_METRICS_H

#include "archiver/archiver.h"

#define HF_ARCHIVER_GAUGES 20

/* Zero it, and set `stats`. The gauges are registered at their first update. */
struct hf_archiver_metrics {
    struct hf_stats *stats;
    struct hf_gauge *gauges[HF_ARCHIVER_GAUGES];
};

/* Updates the gauges, and appends the lines of INFO. */
void hf_archiver_publish(struct hf_archiver_metrics *m, const struct hf_archiver_status *status, struct hf_buf *info);

#endif
