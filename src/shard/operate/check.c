/* check.c: HF.CHECK, which starts a check of this node's data and reports its progress (integrity/scrub.h). */
#include "command/operation.h"
#include "operate/internal.h"

static void put_number(struct hf_reply *out, const char *name, int64_t n)
{
    hf_reply_bulk_str(out, name);
    hf_reply_int(out, n);
}

static void put_text(struct hf_reply *out, const char *name, const char *text)
{
    hf_reply_bulk_str(out, name);
    hf_reply_bulk_str(out, text);
}

void hf_operate_check_start(void *data, struct hf_operation *op)
{
    const struct hf_operator *o = data;

    hf_reply_int(&op->reply, (int64_t)hf_scrub_request(o->config.scrub));
    hf_operation_done(op);
}

void hf_operate_check_status(void *data, struct hf_operation *op)
{
    const struct hf_operator *o = data;
    struct hf_scrub_status status = hf_scrub_status(o->config.scrub);
    const struct hf_fault *fault = hf_integrity_fault(o->config.integrity);

    hf_reply_map(&op->reply, 9);
    put_text(&op->reply, "step", status.step);
    put_number(&op->reply, "percent", status.percent);
    put_number(&op->reply, "requested", (int64_t)status.requested);
    put_number(&op->reply, "ended", (int64_t)status.ended);
    put_text(&op->reply, "result", hf_scrub_result_name(status.result));
    put_text(&op->reply, "detail", status.detail);
    put_number(&op->reply, "last-completed", status.completed_ms / 1000);
    put_text(&op->reply, "condition", hf_fault_name(fault->kind));
    put_text(&op->reply, "reason", fault->kind != HF_FAULT_NONE ? fault->why : "");
    hf_operation_done(op);
}
