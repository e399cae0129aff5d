/* metrics.h: the status of the archive as gauges and as a section of INFO. Loop thread only. */
#ifndef HF_ARCHIVER_METRICS_H
#define HF_ARCHIVER_METRICS_H

#include "archiver/archiver.h"

/* Updates the gauges, and appends the lines of INFO. */
void hf_archiver_publish(const struct hf_archiver_status *status, struct hf_stats *stats, struct hf_buf *info);

#endif
