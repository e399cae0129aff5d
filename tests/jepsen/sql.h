/* sql.h: the SQL transactions of the workloads. */
#ifndef HF_JEPSEN_SQL_H
#define HF_JEPSEN_SQL_H

#include "jepsen/workload.h"

#include "pipeline/pipeline.h"

#define HJ_STATEMENTS_MAX 6u

struct hj_sql {
    char statements[HJ_STATEMENTS_MAX][256];
    uint32_t n;
    bool is_tagged; /* with shards, its database is HJ_SHARD_TAG */
    bool uses_extension;
    struct hf_sql_stream stream;
    char *values[HJ_STATEMENTS_MAX]; /* the first value of each statement's result as text, or NULL */
};

/* Decides whether the transaction runs in the client's application instead of the server. */
bool hj_sql_choose_extension(struct hj_client *c, struct hj_sql *t);
/* Through the extension, half of these are immediate. */
void hj_sql_add_begin(struct hj_client *c, struct hj_sql *t);
void hj_sql_add(struct hj_sql *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
void hj_sql_free(struct hj_sql *t);
/* Runs n statements in one request. Each requires the success of the one before. */
enum hj_fate hj_sql_run(struct hj_client *c, struct hj_sql *t, uint32_t first, uint32_t n, unsigned flags);
/* Runs statements of an open transaction, each in its own request. After a failure the transaction is abandoned. */
bool hj_sql_run_open(struct hj_client *c, struct hj_sql *t, uint32_t first, uint32_t end);
/* Runs the statements from `first` on, of which the last is COMMIT. */
enum hj_fate hj_sql_commit(struct hj_client *c, struct hj_sql *t, uint32_t first, bool is_interactive);

/* Returns the option that selects the database of tagged transactions. */
const char *hj_sql_database(const struct hj_client *c);
bool hj_sql_create_database(struct hj_client *c);
/* Repeats the attempt to create a workload's tables until it succeeds, or the time for recovery has passed. */
bool hj_sql_prepare(struct hj_client *c, bool (*attempt)(struct hj_client *c));

#endif
