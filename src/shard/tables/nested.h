/* nested.h: runs the SQL statements inside MULTI, HF.TXN, HF.ONCE or HF.FENCED, on the writer's thread. */
#ifndef HF_TABLES_NESTED_H
#define HF_TABLES_NESTED_H

#include "engine/engine.h"
#include "sql/sql.h"

/* The combinations of conditions for which the statements of one command are run. */
#define NESTED_PATHS_MAX 64u
/* The replies of its statements, which are part of the entry. */
#define NESTED_REPLY_BYTES_MAX (16u << 20)

struct nested_result {
    bool grows;          /* it needs disk space */
    bool is_barrier;     /* it can end at pages that the overlay does not know, so no write may follow it yet (R696) */
    bool may_have_debts; /* its statements may have to wait for other shards (command/debts.h) */
};

/* Replaces `plan`, the usual plan of such a command, with its HF_OP_SQL_AROUND. The engine must have no transaction and
 * nothing to take. Afterwards its overlay has the changes of the case that all conditions are true.
 *
 * Returns 0, HF_E_LIMIT with plan->refusal set, or an error of hf_engine_take. Unless the plan is proposed, the engine
 * must be reset. */
HF_MUST_CHECK int nested_run(struct hf_engine *engine, const struct hf_engine_caller *caller,
                             const struct hf_sql_sender *sender, struct hf_plan *plan, struct nested_result *out);

/* Passes the rows of hf_commands in any plan of the writer to hf_dispatch_meter_rows. Loop thread. */
struct hf_dispatch_req;
void nested_meter_rows(const struct hf_dispatch_req *req, uint16_t op, struct hf_slice payload);

#endif
