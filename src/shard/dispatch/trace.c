/* trace.c: reports the spans of sampled commands that the dispatcher observes (trace/trace.h). */
#include "command/metrics.h"
#include "dispatch/internal.h"

void hf_dispatch_trace_stage(struct hf_dispatch_req *req, enum hf_trace_stage stage)
{
    uint64_t now_ns = req->lane->d->env->boot_ns(req->lane->d->env);

    hf_trace_tell(&(struct hf_trace_span){
        .trace = req->context.trace, .stage = stage, .start_ns = req->stage_ns, .end_ns = now_ns});
    req->stage_ns = now_ns;
}

void hf_dispatch_trace_end(const struct hf_dispatch_req *req, uint64_t now_ns)
{
    struct hf_reply error = {0};

    hf_cause_format(req->cause, req->detail, &error);
    hf_trace_tell(
        &(struct hf_trace_span){.trace = req->context.trace,
                                .stage = HF_TRACE_COMMAND,
                                .start_ns = req->started_ns,
                                .end_ns = now_ns,
                                .index = req->entry,
                                .name = (req->counts_as ? req->counts_as : req->command)->name,
                                .error = hf_error_word_of(hf_buf_slice(req->cause ? &error.buf : &req->reply.buf))});
    hf_reply_free(&error);
}
