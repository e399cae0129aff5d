/* trace.c: the parts of sampled commands that dispatch sees, and the way of their traces to the leader. See
 * trace/trace.h. */
#include "base/util.h"
#include "command/carrier.h"
#include "command/metrics.h"
#include "dispatch/internal.h"

void hf_dispatch_trace_stage(struct hf_dispatch_req *req, enum hf_trace_stage stage)
{
    uint64_t now_ns = req->lane->d->env->boot_ns(req->lane->d->env);

    hf_trace_tell(
        &(struct hf_trace_span){.trace = req->trace, .stage = stage, .start_ns = req->stage_ns, .end_ns = now_ns});
    req->stage_ns = now_ns;
}

void hf_dispatch_trace_end(const struct hf_dispatch_req *req, uint64_t now_ns)
{
    hf_trace_tell(&(struct hf_trace_span){.trace = req->trace,
                                          .stage = HF_TRACE_COMMAND,
                                          .start_ns = req->started_ns,
                                          .end_ns = now_ns,
                                          .index = req->entry,
                                          .name = (req->counts_as ? req->counts_as : req->command)->name,
                                          .error = hf_error_word_of(hf_buf_slice(&req->reply.buf))});
}

struct hf_args hf_dispatch_words_before(struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = req->lane->d;
    struct hf_args as = hf_dispatch_as_words(req);
    size_t n;

    if (req->trace == 0 || hf_state_level(d->state) < HF_LEVEL_TRACES)
        return as;
    n = hf_format_int64(d->traced.number, (int64_t)req->trace);
    d->traced.words[0] = hf_slice_str(HF_COMMAND_TRACE);
    d->traced.words[1] = hf_slice(d->traced.number, n);
    for (uint32_t i = 0; i < as.n; i++)
        d->traced.words[2 + i] = as.at[i];
    return (struct hf_args){d->traced.words, 2 + as.n};
}

uint64_t hf_dispatch_take_trace(struct hf_args *args)
{
    int64_t trace;

    if (!hf_slice_is(args->at[0], HF_COMMAND_TRACE) || args->n < 3 || !hf_parse_int64(args->at[1], &trace) ||
        trace <= 0 || trace >> 56 != 0)
        return 0;
    *args = (struct hf_args){.at = args->at + 2, .n = args->n - 2};
    return (uint64_t)trace;
}
