/* metrics.h: the metrics that INFO reads by name, and the statistics of commands and errors. */
#ifndef HF_COMMAND_METRICS_H
#define HF_COMMAND_METRICS_H

#include "base/buf.h"
#include "base/stats.h"

#include <stdbool.h>
#include <stdint.h>

/* Metrics that INFO reads from the registry by name and that other folders count: whoever counts one registers it
 * under this name. One that nobody registered shows as 0. */
#define HF_METRIC_CONNECTIONS           "net_connections_total"          /* counter: connections accepted */
#define HF_METRIC_REJECTED              "net_connections_rejected_total" /* counter: refused over maxclients */
#define HF_METRIC_INPUT_BYTES           "net_input_bytes_total"          /* counter */
#define HF_METRIC_OUTPUT_BYTES          "net_output_bytes_total"         /* counter */
#define HF_METRIC_COMMANDS              "commands_processed_total"       /* counter: commands read from clients */
#define HF_METRIC_ERRORS                "error_replies_total" /* counter: replies to clients that were errors */
#define HF_METRIC_OPS                   "commands_per_second" /* gauge: over the last second or so */
#define HF_METRIC_TRACKING              "tracking_clients"    /* gauges: CLIENT TRACKING */
#define HF_METRIC_TRACKING_HELP         "Clients that are told when values that they keep are out of date"
#define HF_METRIC_TRACKED_KEYS          "tracking_keys"
#define HF_METRIC_TRACKED_KEYS_HELP     "Keys whose values such clients may keep"
#define HF_METRIC_TRACKED_ITEMS         "tracking_items"
#define HF_METRIC_TRACKED_ITEMS_HELP    "The same, each key counted once for each client"
#define HF_METRIC_TRACKED_PREFIXES      "tracking_prefixes"
#define HF_METRIC_TRACKED_PREFIXES_HELP "Prefixes of which such clients want to hear (BCAST)"
#define HF_METRIC_CHANNELS              "pubsub_channels" /* gauges */
#define HF_METRIC_CHANNELS_HELP         "Channels to which clients of this node listen"
#define HF_METRIC_PATTERNS              "pubsub_patterns"
#define HF_METRIC_PATTERNS_HELP         "Patterns of channels to which clients of this node listen"
#define HF_METRIC_SHARD_CHANNELS        "pubsub_shard_channels"
#define HF_METRIC_SHARD_CHANNELS_HELP   "Shard channels to which clients of this node listen"
#define HF_METRIC_HITS                  "keyspace_hits_total"    /* counter: sum of hf_read_ctx.hits */
#define HF_METRIC_MISSES                "keyspace_misses_total"  /* counter: sum of hf_read_ctx.misses */
#define HF_METRIC_EXPIRED               "keyspace_expired_total" /* counter: keys removed because they were due */

/* Error replies by their first word (INFO errorstats): a fixed list of words, "other" for the rest, so that neither
 * clients nor other nodes can make it grow. */
#define HF_ERROR_WORDS 34
struct hf_error_stats {
    struct hf_counter *of[HF_ERROR_WORDS];
};
/* Registers error_replies_by_word_total{word="ERR"} and so on at the first call. Any thread, but slow: callers keep the
 * result. */
struct hf_error_stats hf_error_stats(struct hf_stats *st);
const char *hf_error_word(uint32_t i);
/* Of a flat reply; NULL when it is no error. */
const char *hf_error_word_of(struct hf_slice flat);
/* Counts a flat reply that is an error; others are left alone. Any thread. */
void hf_error_stats_count(const struct hf_error_stats *errors, struct hf_slice flat);

/* What is counted for each command. rejected: refused before it ran (wrong number of arguments, not permitted,
 * refused by its plan, no leader); failed: ran and gave an error. calls counts those that ran. */
struct hf_command_stats {
    struct hf_counter *calls, *rejected, *failed;
    struct hf_histogram *duration_us;
};

/* The figures of the command with this id: command_calls_total{cmd="get"}, command_rejected_total,
 * command_failed_total and command_duration_us, registered at the first call. Any thread, but slow (it searches
 * the registry): callers keep the result. */
struct hf_command_stats hf_command_stats(struct hf_stats *st, uint16_t id);

#endif
