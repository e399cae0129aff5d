/* write_job.h: the work that writer.c gives to the thread hf-sql: requests that run one after the other on the
 * writer's engine, each of which becomes one command for the log. */
#ifndef HF_TABLES_WRITE_JOB_H
#define HF_TABLES_WRITE_JOB_H

#include "base/env.h"
#include "dispatch/space.h"
#include "engine/engine.h"
#include "sql/once.h"
#include "sql/pages.h"
#include "sql/realm.h"
#include "sql/sql.h"

#include <stdatomic.h>

#define HF_WRITE_JOB_MAX 256u
/* After this time a job ends with its current request, and the waiting writes of other users go first. */
#define HF_WRITE_TURN_MS UINT64_C(20)
/* No further request runs while the overlay, or the plans and replies of unanswered requests, have this size. */
#define HF_WRITE_HELD_BYTES (UINT64_C(32) << 20)

/* What has become of a request on the thread. */
struct hf_write_result {
    int error;             /* of the pages or of a temporary file; the engine must be reset */
    struct hf_plan plan;   /* to propose */
    struct hf_reply reply; /* for the client, if the plan is applied; that of a nested request comes from the log */
    bool is_refused;       /* there is no plan, and the reply is an error; the engine must be reset */
    bool is_private;       /* there is no plan, because the request stayed within its open transaction */
    bool is_conditional;   /* apply may decline the plan even if it is built on the current pages */
    bool may_have_debts;   /* its SQL may have to wait for other shards (command/debts.h) */
    bool has_call;         /* it has changed no page, but needs an entry for the history */
    bool is_barrier;       /* no later request may run until the plan is applied */
    bool grows;            /* it needs disk space */
    bool stays_open;       /* the engine has a transaction */
    bool is_deferrable;    /* that transaction can move to the readers */
    bool is_read_only;     /* it does so at once */
    bool is_postponed;     /* the plan only has verified indexes; the request runs after it is applied */
    bool changes_schema;
    bool has_conflict;               /* hf_engine_has_conflict */
    uint64_t number;                 /* of the engine's last change; 0 = it has made none */
    struct hf_pages_sum before, sum; /* of the engine's pages before and afterwards */
    uint32_t n_ahead;                /* the pages to send before the plan */
    uint32_t n_reused, first_ahead;  /* of these, free pages come first, and then new ones from this number */
    struct hf_buf schemas;           /* the new ones, which every member must be able to parse */
    bool is_unreadable;              /* this SQLite cannot parse the current schema */
    bool needs_vacuum;               /* a step of VACUUM must follow before the client is answered */
    bool is_lagging;                 /* that step should precede other writes */
    bool has_other_statements;       /* the request is not just VACUUM */
    struct hf_buf calls;             /* from hf_call_stats_lend */
    enum hf_engine_pragma pragma;
    uint64_t duration_ns;
};

#define HF_ERR_LOCK_LOST                                                                                               \
    "LOCKLOST the transaction has lost its lock on the database, for example in a failover or at a time limit"

/* A write of SQL.PAGES. */
struct hf_page_write {
    struct hf_sql_pages_request args; /* in the request's payload. WRITE has the version of its lock */
    struct hf_sql_ticket ticket;      /* of COMMIT */
    bool is_first;                    /* the engine has no earlier part of its transaction */
};

/* One request. It borrows nothing from its client, who may be answered while it runs. */
struct hf_write_request {
    const struct hf_command *command;
    uint16_t op; /* the command as dispatch has planned it */
    struct hf_buf payload;
    struct hf_sql_sender sender;
    bool is_nested;              /* the statements are inside another command */
    struct hf_slice pipeline;    /* otherwise: in the payload */
    struct hf_sql_demand demand; /* likewise */
    struct hf_page_write *pages; /* NULL unless it is SQL.PAGES, which has no pipeline */
    struct hf_sql_rights rights;
    uint64_t user; /* hf_tables_user_of */
    enum hf_engine_migration migration;
    bool is_vacuuming;       /* its statements are applied, and each further run is a step of VACUUM */
    bool may_check;          /* hf_tables_may_check */
    bool may_see_all;        /* hf_dispatch_may_see_all */
    bool may_stay_open;      /* otherwise it is refused if it leaves a transaction open */
    bool continues;          /* the open transaction of the engine */
    const char *timeout;     /* hf_engine_caller.timeout */
    uint64_t id, turn;       /* of the transaction, if one is open afterwards */
    uint64_t ahead_id;       /* for pages that are sent ahead */
    atomic_bool is_canceled; /* its remaining statements fail */
    struct hf_write_result result;
};

/* Returns NULL for statements, and for the steps of VACUUM that follow a commit. */
static inline const struct hf_page_write *hf_page_write_of(const struct hf_write_request *request)
{
    return request->pages != NULL && !request->is_vacuuming ? request->pages : NULL;
}

struct hf_write_job {
    struct hf_env *env;
    struct hf_engine *engine;
    uint64_t node_id;
    struct hf_sql_limits limits;
    bool resets;       /* first drop the overlay */
    bool is_disk_full; /* hf_engine_caller.is_disk_full */
    struct hf_sql_room room;
    struct hf_sql_allowance allowance; /* of a tenant's database */
    bool shrinks;                      /* finally free the caches */
    uint32_t conditionals_max;         /* it ends after this many conditional plans */
    struct hf_dialect_members voters;  /* hf_engine_caller.voters */
    uint64_t term;
    uint32_t level;                     /* the feature level of the cluster */
    bool has_vacuum;                    /* a request is vacuuming, in this job or in the queue */
    struct hf_pages_snapshot *snapshot; /* NULL if n is 0 */
    uint64_t applied;                   /* the snapshot contains the engine's changes up to this number */
    uint64_t wall_ms;
    struct hf_write_request *requests[HF_WRITE_JOB_MAX];
    uint32_t n;
    /* shared with the loop while the job runs */
    atomic_bool is_canceled;
    atomic_uint n_finished; /* these requests belong to the loop again */
    atomic_uint pulse;      /* advances while the thread makes progress */
    /* out */
    uint64_t overlay_bytes;
    uint64_t last_user; /* of the last request that has run, in this job or an earlier one */
    /* private */
    struct hf_write_request *running;
    uint64_t verified_term, verified_change; /* in which the engine last verified indexes */
};

/* The sizes in pages to which a commit of SQL.PAGES can make its database grow; 0 = no limit. */
struct hf_page_room {
    uint32_t pages_max; /* unless it leaves fewer pages in use than before */
    uint32_t pages_cap;
};
/* Uses the job's snapshot and its limits of space. */
struct hf_page_room hf_write_job_page_room(const struct hf_write_job *job);

/* Runs the requests in order. It ends early after one that fails, is a barrier, leaves a transaction open or ends the
 * turn. */
void hf_write_job_run(struct hf_write_job *job);

#endif
