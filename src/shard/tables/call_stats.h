/* call_stats.h: a node's figures for each function, which SQL.STATS and the metrics report. An engine's thread notes
 * the calls in a buffer of their request. The loop counts that buffer when the request ends, so a request that runs
 * again counts once. Loop thread only, except for hf_call_stats_note. */
#ifndef HF_TABLES_CALL_STATS_H
#define HF_TABLES_CALL_STATS_H

#include "pipeline/call.h"
#include "tables/tables.h"

/* At either limit, a new function replaces one that has had few calls recently. */
#define HF_CALL_STATS_MAX          16384u
#define HF_CALL_STATS_DATABASE_MAX 1024u
/* The functions of the root, and the tenants, that have metrics. */
#define HF_CALL_STATS_SERIES_MAX 1000u

struct hf_call_stats;

struct hf_call_database {
    uint64_t realm;
    struct hf_slice name; /* for clients */
    uint32_t file;        /* a named database with a later one is another database */
};

/* Adds the hook of SQL.STATS to the dispatcher. */
struct hf_call_stats *hf_call_stats_open(const struct hf_tables_parts *parts);
void hf_call_stats_close(struct hf_call_stats *s);

/* Takes the arguments of hf_engine_caller.on_call. Any thread. */
void hf_call_stats_note(struct hf_buf *notes, struct hf_slice function, enum hf_call_outcome outcome,
                        uint64_t elapsed_us);
/* If the request has failed as a whole, its successful calls count as errors. */
void hf_call_stats_count(struct hf_call_stats *s, struct hf_call_database database, struct hf_slice notes,
                         bool has_failed);

/* For CONFIG RESETSTAT. Like hf_stats_mark, it does not affect the metrics. */
void hf_call_stats_mark(struct hf_call_stats *s);
/* Updates the metrics. */
void hf_call_stats_measure(const struct hf_call_stats *s);

#endif
