/* call_stats.h: a node's figures for each function and each statement, which SQL.STATS, HF.TOP and the metrics report.
 * An engine's thread notes the calls in a buffer of their request. The loop counts that buffer when the request ends,
 * so a request that runs again counts once. Loop thread only, except for the functions that add a note. */
#ifndef HF_TABLES_CALL_STATS_H
#define HF_TABLES_CALL_STATS_H

#include "engine/engine.h"
#include "tables/tables.h"

/* At either limit, a new function replaces one that has had few calls recently. */
#define HF_CALL_STATS_MAX          16384u
#define HF_CALL_STATS_DATABASE_MAX 1024u
/* Likewise, a new statement replaces one that has taken little time. Each user's statements count separately. */
#define HF_STATEMENT_STATS_MAX          4096u
#define HF_STATEMENT_STATS_DATABASE_MAX 256u
/* The functions of the root, and the tenants, that have metrics. */
#define HF_CALL_STATS_SERIES_MAX 1000u

struct hf_call_stats;

struct hf_call_database {
    uint64_t realm;
    struct hf_slice name; /* for clients */
    uint32_t file;        /* a named database with a later one is another database */
    uint64_t found;       /* private, and 0 at first: saves the search if the struct is used again */
};

/* A running statement, or the holder of a writer. */
struct hf_activity {
    uint64_t realm;
    struct hf_slice database;
    const struct hf_rights_user *user; /* may be NULL */
    const struct hf_lane *lane;        /* likewise */
    const char *state;                 /* NULL unless it holds a writer */
    uint64_t held_ns;                  /* since when; boot clock */
    uint32_t n_waiting;                /* for that writer */
    bool is_running;
    struct hf_engine_statement statement;
};

/* Adds the hook of SQL.STATS to the dispatcher. `list` appends a struct hf_activity for each one on this node. */
struct hf_call_stats *hf_call_stats_open(const struct hf_tables_parts *parts,
                                         void (*list)(void *data, struct hf_buf *out), void *data);
void hf_call_stats_close(struct hf_call_stats *s);

/* Returns an empty buffer for the notes of a request, and takes one back, which may be zeroed. */
struct hf_buf hf_call_stats_lend(struct hf_call_stats *s);
void hf_call_stats_return(struct hf_call_stats *s, struct hf_buf *notes);
/* These take the arguments of hf_engine_caller.on_call and on_statement. Any thread. */
void hf_call_stats_note(struct hf_buf *notes, struct hf_slice function, enum hf_call_outcome outcome,
                        uint64_t elapsed_us);
void hf_call_stats_note_statement(struct hf_buf *notes, const struct hf_engine_statement *statement,
                                  uint64_t elapsed_ns, uint64_t rows, bool has_failed);
/* The request ends at now_ns. The time in which none of its statements ran is the wait of the first one. If it has
 * failed as a whole, its successful calls count as errors. */
void hf_call_stats_count(struct hf_call_stats *s, struct hf_call_database *database, const struct hf_dispatch_req *req,
                         struct hf_slice notes, uint64_t now_ns, bool has_failed);

/* Like hf_tables_reply_top. */
void hf_call_stats_reply_top(const struct hf_call_stats *s, uint32_t n_max, struct hf_reply *out);
/* For CONFIG RESETSTAT. Like hf_stats_mark, it does not affect the metrics. */
void hf_call_stats_mark(struct hf_call_stats *s);
/* Updates the metrics. */
void hf_call_stats_measure(const struct hf_call_stats *s);

#endif
