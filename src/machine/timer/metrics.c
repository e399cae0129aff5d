/* metrics.c: registers the metrics of timers. */
#include "timer/timer.h"

#include <stdio.h>

struct hf_timer_metrics hf_timer_metrics(struct hf_stats *stats)
{
    struct hf_timer_metrics m;
    char labels[48];

    for (unsigned i = 0; i < 2 * HF_TIMER_STATES; i++) {
        snprintf(labels, sizeof labels, "state=\"%s\",owner=\"%s\"", hf_timer_state_names[i / 2],
                 i % 2 ? "tenants" : "root");
        m.timers[i % 2][i / 2] =
            hf_stats_gauge(stats, "timers", labels, "Timers of this shard; 0 except on the leader");
    }
    m.firings = hf_stats_counter(stats, "timer_firings_total", NULL, "Timers that this node has fired as the leader");
    m.failures = hf_stats_counter(stats, "timer_failures_total", NULL,
                                  "Failures of the commands of timers that this node has recorded as the leader");
    m.lateness_us = hf_stats_histogram(stats, "timer_lateness_seconds", NULL,
                                       "Time from when a timer was due until its command was applied, without retries");
    return m;
}
