/* monitor.h: observes running scripts. It logs and counts those that are slow or exceed a limit, and interrupts them
 * when the node stops. Its clock never influences a result: after an interruption the caller discards the state. */
#ifndef HF_COMMAND_MONITOR_H
#define HF_COMMAND_MONITOR_H

#include "base/env.h"
#include "base/examples.h"
#include "base/stats.h"

#include <stdatomic.h>

#define HF_METRIC_SLOW_SCRIPTS       "scripts_slow_total"
#define HF_METRIC_SLOW_SCRIPTS_HELP  "Scripts and functions that ran for 100 ms or longer on this node"
#define HF_METRIC_ENDED_SCRIPTS      "scripts_ended_total"
#define HF_METRIC_ENDED_SCRIPTS_HELP "Scripts and functions that exceeded script-steps or script-memory"
#define HF_METRIC_BUSY_SCRIPTS       "scripts_busy"
#define HF_METRIC_BUSY_SCRIPTS_HELP  "Scripts and functions that have been running for 100 ms or longer on this node"

enum hf_crossing { HF_CROSSING_SCRIPT, HF_CROSSING_TRIGGER, HF_CROSSINGS };

struct hf_monitor {
    struct hf_env *env;
    struct hf_counter *slow, *ended, *crossings[HF_CROSSINGS];
    struct hf_gauge *busy;
    struct hf_examples *examples;
    _Atomic uint64_t interrupt_ns; /* boot clock */
    atomic_bool has_interrupted;
};

void hf_monitor_init(struct hf_monitor *m, struct hf_env *env, struct hf_stats *stats);
/* Selects the monitor for the scripts that the calling thread runs. The default is NULL, for none. */
void hf_monitor_attach(struct hf_monitor *m);
/* Interrupts all scripts that are running after this delay or start later. Any thread. */
void hf_monitor_interrupt(struct hf_monitor *m, uint64_t delay_ms);

/* Counts a script, or a transaction with rows of hf_commands, that has used another slot than its own (confine.h). */
void hf_monitor_count_crossing(enum hf_crossing what);
/* Returns the examples (map/breakage.h) of the node whose monitor is selected, or NULL. */
struct hf_examples *hf_monitor_examples(void);

/* One run of a script. The fields are private. */
struct hf_monitored {
    struct hf_monitor *monitor;
    struct hf_store *store;
    const char *name; /* borrowed until hf_monitored_end */
    uint64_t start_ns;
    bool is_slow, is_announced;
};

void hf_monitored_begin(struct hf_monitored *run, struct hf_store *store, const char *name);
/* Must be called regularly during the run. Returns false if the script must stop. */
bool hf_monitored_poll(struct hf_monitored *run);
/* limit: the name of the setting that the script exceeded, or NULL. */
void hf_monitored_end(struct hf_monitored *run, uint64_t steps, const char *limit);

#endif
