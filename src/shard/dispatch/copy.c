/* copy.c: on the leader, proposes the steps of SQL.DATABASE CREATE ... FROM, one after the other. The command stays in
 * flight until the last one. If a step is refused, the command returns to its lane, and later begins a new copy. */
#include "base/crashpoint.h"
#include "dispatch/internal.h"
#include "sql/sql.h"

static void on_abandoned(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    (void)reply;
    hf_dispatch_end_write(op->data, HF_FATE_APPLIED, fate == HF_FATE_APPLIED ? op->index : 0);
}

void hf_dispatch_on_copy_step(struct hf_propose_req *op, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_dispatch_req *req = op->data;
    struct hf_plan plan = {0};
    uint64_t id = fate == HF_FATE_APPLIED ? hf_sql_incomplete_copy(reply) : 0;
    bool abandons;

    if (id == 0) {
        hf_dispatch_end_write(req, fate, op->index);
        return;
    }
    hf_crash_point("sql-copy-step");
    req->reply.buf.len = 0;
    abandons = hf_dispatch_check_space(req) == HF_SPACE_REFUSE;
    hf_sql_plan_copy(&plan, &req->args, id, abandons);
    *op = (struct hf_propose_req){.data = req,
                                  .cb = abandons ? on_abandoned : hf_dispatch_on_copy_step,
                                  .user = hf_dispatch_sender(req),
                                  .reply = abandons ? NULL : &req->reply.buf};
    if (hf_propose(req->lane->d->proposer, op, &plan) != 0)
        hf_dispatch_end_write(req, abandons ? HF_FATE_APPLIED : HF_FATE_REFUSED, 0);
    hf_plan_free(&plan);
}
