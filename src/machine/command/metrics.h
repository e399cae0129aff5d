/* metrics.h: the metrics that INFO reads by name, and the statistics of commands and errors. */
#ifndef HF_COMMAND_METRICS_H
#define HF_COMMAND_METRICS_H

#include "base/buf.h"
#include "base/stats.h"

#include <stdint.h>

/* Metrics that other folders maintain and INFO reads from the registry by name. An unregistered metric is reported as
 * 0. */
#define HF_METRIC_CONNECTIONS           "net_connections_total"          /* counter: connections accepted */
#define HF_METRIC_REJECTED              "net_connections_rejected_total" /* counter: refused because of maxclients */
#define HF_METRIC_INPUT_BYTES           "net_input_bytes_total"          /* counter */
#define HF_METRIC_OUTPUT_BYTES          "net_output_bytes_total"         /* counter */
#define HF_METRIC_COMMANDS              "commands_processed_total"       /* counter: commands read from clients */
#define HF_METRIC_ERRORS                "error_replies_total" /* counter: replies to clients that were errors */
#define HF_METRIC_OPS                   "commands_per_second" /* gauge: over about the last second */
#define HF_METRIC_TRACKING              "tracking_clients"    /* gauges: CLIENT TRACKING */
#define HF_METRIC_TRACKING_HELP         "Clients that receive invalidation messages for cached values"
#define HF_METRIC_TRACKED_KEYS          "tracking_keys"
#define HF_METRIC_TRACKED_KEYS_HELP     "Keys that tracking clients may have cached"
#define HF_METRIC_TRACKED_ITEMS         "tracking_items"
#define HF_METRIC_TRACKED_ITEMS_HELP    "Tracked keys, counted once per client"
#define HF_METRIC_TRACKED_PREFIXES      "tracking_prefixes"
#define HF_METRIC_TRACKED_PREFIXES_HELP "Key prefixes that clients track (BCAST)"
#define HF_METRIC_CHANNELS              "pubsub_channels" /* gauges */
#define HF_METRIC_CHANNELS_HELP         "Channels with subscribers on this node"
#define HF_METRIC_PATTERNS              "pubsub_patterns"
#define HF_METRIC_PATTERNS_HELP         "Channel patterns with subscribers on this node"
#define HF_METRIC_SHARD_CHANNELS        "pubsub_shard_channels"
#define HF_METRIC_SHARD_CHANNELS_HELP   "Shard channels with subscribers on this node"
#define HF_METRIC_HITS                  "keyspace_hits_total"    /* counter: sum of hf_read_ctx.hits */
#define HF_METRIC_MISSES                "keyspace_misses_total"  /* counter: sum of hf_read_ctx.misses */
#define HF_METRIC_EXPIRED               "keyspace_expired_total" /* counter: keys removed by expiry */
#define HF_METRIC_EVICTED               "keyspace_evicted_total" /* counter: keys removed by eviction */
/* Counters of shard/broker. */
#define HF_METRIC_APPENDED_RECORDS      "topic_appended_records_total"
#define HF_METRIC_APPENDED_RECORDS_HELP "Records appended to topics; every node counts all of them"
#define HF_METRIC_APPENDED_BYTES        "topic_appended_bytes_total"
#define HF_METRIC_APPENDED_BYTES_HELP   "Bytes of batches appended to topics; every node counts all of them"
#define HF_METRIC_FETCHED_RECORDS       "topic_fetched_records_total"
#define HF_METRIC_FETCHED_RECORDS_HELP  "Records that this node has read for consumers of topics"
#define HF_METRIC_FETCHED_BYTES         "topic_fetched_bytes_total"
#define HF_METRIC_FETCHED_BYTES_HELP    "Bytes that this node has read for consumers of topics"

/* Error replies by first word (INFO errorstats). The list of words is fixed, with "other" for the rest, so neither
 * clients nor other nodes can make it grow. */
#define HF_ERROR_WORDS 40
struct hf_error_stats {
    struct hf_counter *of[HF_ERROR_WORDS];
};
/* Registers error_replies_by_word_total{word="ERR"} and the others on the first call. Any thread. The call is slow, so
 * callers keep the result. */
struct hf_error_stats hf_error_stats(struct hf_stats *st);
const char *hf_error_word(uint32_t i);
/* Returns the word of a flat reply, or NULL if the reply is not an error. */
const char *hf_error_word_of(struct hf_slice flat);
/* Counts a flat reply if it is an error. Any thread. */
void hf_error_stats_count(const struct hf_error_stats *errors, struct hf_slice flat);

/* Per-command statistics. calls: the command ran. rejected: it was refused before it ran (wrong number of arguments, no
 * permission, refused by its plan, no leader). failed: it ran and returned an error. */
struct hf_command_stats {
    struct hf_counter *calls, *rejected, *failed;
    struct hf_histogram *duration_us;
};

/* Returns the metrics of the command with this id: command_calls_total{cmd="get"}, command_rejected_total,
 * command_failed_total and command_duration_us. The first call registers them. Any thread. The call searches the
 * registry, so callers keep the result. */
struct hf_command_stats hf_command_stats(struct hf_stats *st, uint16_t id);

#endif
