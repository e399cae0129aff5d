/* read_job.h: the work that readers.c gives to a thread: queries that run on one engine at one snapshot of one
 * database. */
#ifndef HF_TABLES_READ_JOB_H
#define HF_TABLES_READ_JOB_H

#include "base/sql_limits.h"
#include "base/sql_rights.h"
#include "dispatch/dispatch.h"
#include "engine/engine.h"
#include "pipeline/pipeline.h"
#include "store/pages.h"

#include <stdatomic.h>

enum hf_query_end {
    HF_QUERY_NOT_RUN = 0,
    HF_QUERY_DONE,
    HF_QUERY_UNREADABLE,   /* like DONE, but a follower forwards it, usually for a fault of its state */
    HF_QUERY_STOPPED,      /* it was canceled, has yielded or has exceeded the job's budget, and has no reply */
    HF_QUERY_NEEDS_WRITER, /* it has no reply */
};

struct hf_query {
    struct hf_dispatch_req *req;
    void *owner; /* equal for the queries of one lane, which are adjacent */
    const atomic_bool *is_canceled;
    struct hf_sql_rights rights;
    struct hf_slice user_name, database;
    uint64_t user;  /* hf_tables_user_of */
    bool may_check; /* hf_tables_may_check */
    /* out */
    enum hf_query_end end;
    struct hf_reply reply;
    struct hf_buf resumed; /* with NEEDS_WRITER in a deferred transaction: the pipeline with its reads */
    struct hf_buf calls;   /* from hf_call_stats_lend */
    enum hf_engine_pragma pragma;
    uint64_t duration_ns;
};

struct hf_read_job {
    struct hf_query *queries;
    uint32_t n;
    struct hf_env *env;
    struct hf_engine *engine;
    struct hf_pages *pages;
    uint64_t realm;
    struct hf_slice database;           /* in the first query */
    struct hf_pages_snapshot *snapshot; /* of `default`; the job replaces it with a later one of its database */
    struct hf_sql_limits limits;
    uint32_t level; /* the feature level of the cluster */
    uint64_t wall_ms;
    uint64_t budget_ns; /* of one query; 0 = none */
    /* The identity that a transaction gets in the results if it is open after a query. The job ends with that query. */
    uint64_t node, id, turn;
    /* The snapshot of the transaction that is open in the engine and that the only query continues, or NULL. */
    struct hf_pages_snapshot *continued;
    struct hf_slice reads;  /* if not empty, the engine does not have that transaction, and opens it from these */
    bool is_unread;         /* it then moves to `snapshot` */
    bool is_deferred;       /* it can move to the writer */
    const char *timeout;    /* as in hf_engine_caller, for the only query */
    bool shrinks;           /* an engine whose transaction stays open frees its caches */
    atomic_bool must_yield; /* set by the loop while the job runs; stops its query */
    /* out */
    const struct hf_query *opener; /* the query that has left a transaction open, or NULL */
    bool has_left_continued;       /* statements have run at `snapshot` instead */
    bool has_found_damage;         /* in the state database */
    /* private */
    struct hf_query *running;
    uint64_t start_ns, n_polls;
    bool has_page_failed, has_entered_continued;
};

/* On a reader's thread. After a query that is not DONE, the later ones of its owner are not run. Neither are those that
 * would make the job long. */
void hf_read_job_run(struct hf_read_job *job);

#endif
