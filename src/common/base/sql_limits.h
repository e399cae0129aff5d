/* sql_limits.h: the limits on users' SQL. Each field follows settings (server/config/table.c) that can change at run
 * time, so a job takes a copy when it starts. */
#ifndef HF_BASE_SQL_LIMITS_H
#define HF_BASE_SQL_LIMITS_H

#include <stdint.h>

#define HF_SCRIPT_STEPS_DEFAULT 500000000u

struct hf_sql_limits {
    uint64_t statement_ms;      /* sql-statement-timeout */
    uint64_t transaction_ms;    /* sql-transaction-timeout: from BEGIN to the end of an open transaction */
    uint64_t idle_ms;           /* sql-idle-timeout: between two requests of an open transaction */
    uint64_t queue_ms;          /* sql-queue-timeout: waiting for the writer or for a reader */
    uint64_t memory_bytes;      /* sql-memory: SQLite's allocations for one statement */
    uint64_t total_bytes;       /* sql-total-memory: all requests that run on this node; 0 = no limit */
    uint64_t result_bytes;      /* sql-result-bytes: the results of one request */
    uint64_t reply_bytes;       /* the reply to a query on the Redis port; 0 = no limit */
    uint64_t transaction_bytes; /* sql-transaction-bytes: the changes of one transaction to existing pages */
    uint64_t apply_bytes;       /* apply-memory, as it is in effect; 0 = none */
    uint64_t temporary_bytes;   /* sql-temp-bytes: the temporary files of one connection */
    uint64_t low_disk_bytes;    /* min-free-disk */
    uint64_t keys_disk_bytes;   /* disk-reserve-for-keys */
    uint64_t readers;           /* sql-readers: threads that run queries */
    uint64_t script_steps;      /* script-steps; 0 = its default */
    uint64_t tenant_steps;      /* apply-steps, as it is in effect for tenants; 0 = none */
    bool defers;                /* sql-begin deferred */
};

/* The size of one entry's changes that apply-memory allows. They exist three times: as pages, in the plan and in the
 * log. Smaller ones than the minimum endanger no leader, so apply decides. */
#define HF_SQL_CHANGES_BYTES_MIN (UINT64_C(4) << 20)
static inline uint64_t hf_sql_changes_max(const struct hf_sql_limits *limits)
{
    uint64_t bytes = limits->apply_bytes != 0 ? limits->apply_bytes / 3 : UINT64_MAX;

    return bytes > HF_SQL_CHANGES_BYTES_MIN ? bytes : HF_SQL_CHANGES_BYTES_MIN;
}

/* A function has the steps of a tenant's script, also in the root, because it holds the writer of its database. */
static inline uint64_t hf_sql_call_steps(const struct hf_sql_limits *limits, uint64_t max_steps)
{
    uint64_t script = limits->script_steps != 0 ? limits->script_steps : HF_SCRIPT_STEPS_DEFAULT;
    uint64_t tenant = max_steps != 0 ? max_steps : limits->tenant_steps;

    return tenant != 0 && tenant < script ? tenant : script;
}

/* The defaults of the settings, for programs that have no configuration. */
#define HF_SQL_LIMITS_DEFAULT                                                                                          \
    ((struct hf_sql_limits){.statement_ms = 30000,                                                                     \
                            .transaction_ms = 60000,                                                                   \
                            .idle_ms = 5000,                                                                           \
                            .queue_ms = 60000,                                                                         \
                            .memory_bytes = UINT64_C(512) << 20,                                                       \
                            .result_bytes = UINT64_C(128) << 20,                                                       \
                            .transaction_bytes = UINT64_C(256) << 20,                                                  \
                            .temporary_bytes = UINT64_C(256) << 30,                                                    \
                            .readers = 8})
#define HF_SQL_READERS_MAX 64u

#endif
