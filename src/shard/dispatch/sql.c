/* sql.c: writes that contain SQL. They start like any write, but shard/tables runs their statements and proposes the
 * result. */
#include "sql/sql.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/nest.h"
#include "dispatch/imports.h"
#include "dispatch/internal.h"
#include "pipeline/pipeline.h"
#include "sql/pages.h"

void hf_dispatcher_set_sql(struct hf_dispatcher *d, const struct hf_dispatch_sql *sql)
{
    d->sql = *sql;
}

bool hf_dispatcher_take_import(struct hf_dispatcher *d)
{
    bool has_import = d->has_import;

    d->has_import = false;
    return has_import;
}

static bool is_sql(void *data, const struct hf_command *row, const struct hf_args *args)
{
    (void)data;
    (void)args;
    return (row->flags & HF_CMD_SQL) != 0;
}

bool hf_dispatch_has_sql(const struct hf_dispatch_req *req)
{
    if (!(req->command->flags & HF_CMD_WRAPS))
        return is_sql(NULL, req->command, NULL);
    return hf_nested_find(req->command, &req->args, is_sql, NULL);
}

static bool is_pages(const struct hf_dispatch_req *req)
{
    return (req->command->flags & HF_CMD_SQL) && hf_sql_is_pages(&req->args);
}

uint64_t hf_dispatch_sql_writer(const struct hf_dispatch_req *req)
{
    struct hf_slice name;

    if (is_pages(req)) /* it is alone in flight, because it depends on the result of the previous one */
        return req->seq + 1;
    (void)hf_sql_find_database(req->command, &req->args, &name);
    return hf_dispatch_hash(hf_slice(name.ptr, hf_min_u64(name.len, UINT8_MAX + 1)));
}

enum hf_clearance hf_dispatch_clear_sql(struct hf_dispatch_req *req, bool grows)
{
    struct hf_dispatcher *d = req->lane->d;

    if ((req->user ? hf_dispatch_is_barred(d) : hf_dispatch_may_map_change(d)) || hf_dispatch_is_paused(req))
        return HF_CLEARANCE_LATER;
    if (hf_consensus_is_superseded(d->consensus)) {
        hf_dispatch_set_cause(req, HF_CAUSE_SUPERSEDED);
        return HF_CLEARANCE_NEVER;
    }
    if (hf_dispatch_is_foreign(req)) {
        hf_dispatch_set_misrouted(req);
        return HF_CLEARANCE_NEVER;
    }
    if (hf_dispatch_is_refused(req))
        return HF_CLEARANCE_NEVER;
    if (hf_dispatch_is_reverted(d)) {
        hf_dispatch_set_cause(req, HF_CAUSE_REVERTED);
        return HF_CLEARANCE_NEVER;
    }
    if (!grows || hf_dispatcher_lack(d, req->context.carrier.realm) != HF_LACKS_DISK)
        return HF_CLEARANCE_NOW;
    hf_dispatch_refuse_for_disk(req);
    return HF_CLEARANCE_NEVER;
}

int hf_dispatch_propose_sql(struct hf_dispatch_req *req, struct hf_propose_req *op, struct hf_plan *plan)
{
    op->trace = req->context.trace;
    op->user = hf_dispatch_sender(req);
    return hf_turns_delays_sql(req, plan) ? HF_E_BUSY : hf_turns_propose(req, op, plan);
}

void hf_dispatch_end_sql(struct hf_dispatch_req *req, enum hf_fate fate, uint64_t index)
{
    if (fate == HF_FATE_REFUSED) {
        hf_reply_free(&req->reply);
        req->queued_ns = req->lane->d->env->boot_ns(req->lane->d->env); /* it had a leader until now */
    }
    hf_dispatch_end_write(req, fate, index);
}

void hf_dispatch_fail_sql(struct hf_dispatch_req *req, enum hf_cause cause)
{
    if (cause != HF_CAUSE_NONE)
        hf_dispatch_set_cause(req, cause);
    else if (req->outcome != HF_OUTCOME_UNKNOWN && hf_dispatch_is_foreign(req)) /* the cleanup may have caused it */
        hf_dispatch_set_misrouted(req);
    hf_dispatch_end_write(req, HF_FATE_APPLIED, 0);
}

/* ---- deferred transactions ---------------------------------------------------------------------------- */

struct hf_resumed {
    struct hf_args original;
    struct hf_buf pipeline;
    struct hf_slice words[];
};

static bool is_run_as_write(const struct hf_dispatch_req *req)
{
    return (req->command->flags & HF_CMD_SQL) && req->command->seems_to_read != NULL &&
           req->lane->d->sql.defers != NULL;
}

bool hf_dispatch_defers_sql(const struct hf_dispatch_req *req)
{
    const struct hf_dispatch_sql *sql = &req->lane->d->sql;

    return is_run_as_write(req) && sql->defers(sql->data) && hf_sql_seems_to_defer(&req->args);
}

static struct hf_sql_stream stream_of(const struct hf_dispatch_req *req)
{
    struct hf_reader in = hf_reader(hf_sql_run_pipeline(&req->args));

    (void)hf_read_u16(&in); /* its version and flags */
    return hf_sql_stream_read(&in);
}

/* Only LOCK with a wait certainly begins a transaction. */
static bool may_hold_lock(const struct hf_args *args)
{
    struct hf_sql_pages_request request;

    return hf_sql_pages_parse(args, &request) == NULL && request.wait_ms == 0;
}

bool hf_dispatch_holds_writer(const struct hf_dispatch_req *req)
{
    if (is_pages(req))
        return may_hold_lock(&req->args);
    return is_run_as_write(req) && !req->needs_writer && stream_of(req).transaction == HF_SQL_OPEN_WRITE;
}

bool hf_dispatch_is_in_transaction(const struct hf_dispatch_req *req)
{
    enum hf_sql_transaction transaction;

    if (is_pages(req))
        return (req->command->flags & HF_CMD_WRITE) && may_hold_lock(&req->args);
    transaction = req->writer != NULL || is_run_as_write(req) ? stream_of(req).transaction : HF_SQL_AUTOCOMMIT;
    return transaction == HF_SQL_OPEN_READ || transaction == HF_SQL_OPEN_WRITE;
}

void hf_dispatch_follow_deferred(struct hf_dispatch_req *req)
{
    const struct hf_dispatch_sql *sql = &req->lane->d->sql;
    struct hf_sql_stream stream;

    if (!is_run_as_write(req) || req->needs_writer)
        return;
    stream = stream_of(req);
    if (stream.transaction != HF_SQL_OPEN_WRITE || !sql->has_deferred(sql->data, req->lane, stream.id))
        return;
    req->writer = req->command;
    req->command = hf_command_reader(req->writer);
}

void hf_dispatch_replace_pipeline(struct hf_dispatch_req *req, struct hf_buf *pipeline)
{
    struct hf_resumed *resumed = hf_calloc(1, sizeof *resumed + req->args.n * sizeof *resumed->words);

    hf_dispatch_restore_pipeline(req);
    resumed->original = req->args;
    hf_buf_move(&resumed->pipeline, pipeline);
    req->args.at = memcpy(resumed->words, req->args.at, req->args.n * sizeof *resumed->words);
    req->args.at[req->args.n - 1] = hf_buf_slice(&resumed->pipeline);
    req->resumed = resumed;
}

void hf_dispatch_restore_pipeline(struct hf_dispatch_req *req)
{
    if (req->resumed == NULL)
        return;
    req->args = req->resumed->original;
    hf_buf_free(&req->resumed->pipeline);
    hf_free(req->resumed);
    req->resumed = NULL;
}

void hf_dispatch_leave_sql(struct hf_lane *lane)
{
    struct hf_dispatcher *d = lane->d;
    struct hf_link *link;

    if (lane->has_run_sql)
        d->sql.leave(d->sql.data, lane);
    if (!lane->has_sent_sql || lane->kind != KIND_FORWARDED)
        return;
    /* If the message is lost, the statement runs to its end. */
    link = hf_dispatch_link(d, lane->node_id);
    if (link)
        (void)hf_proxy_leave(d->proxy, link, lane->id, lane->term);
}
