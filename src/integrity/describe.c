/* describe.c: the faults of integrity.h as text for operators. */
#include "integrity/integrity.h"

#include <inttypes.h>
#include <stdio.h>

static void describe_fault(const struct hf_fault *f, const char *action, char out[HF_FAULT_SUMMARY_BYTES])
{
    static const char *const titles[HF_FAULT_KINDS] = {"", "replicas differ", "the state has diverged",
                                                       "the state is damaged", "the journal is damaged"};
    char range[96] = "no wrong answers were given";

    if (f->from_index != 0)
        snprintf(range, sizeof range, "answers from index %" PRIu64 " to %" PRIu64 " may have been wrong",
                 f->from_index, f->to_index);
    snprintf(out, HF_FAULT_SUMMARY_BYTES, "%s: %s; %s%s%s", titles[f->kind], f->why, range, *action ? "; " : "",
             action);
}

bool hf_integrity_describe(struct hf_integrity *g, char out[HF_FAULT_SUMMARY_BYTES])
{
    const struct hf_fault *f = hf_integrity_fault(g);

    if (f->kind != HF_FAULT_NONE)
        describe_fault(f, hf_integrity_action(g), out);
    return f->kind != HF_FAULT_NONE;
}

static void put_fault(struct hf_buf *out, const char *prefix, const struct hf_fault *f)
{
    hf_buf_printf(out, "%s_status:%s\r\n", prefix, hf_fault_name(f->kind));
    hf_buf_printf(out, "%s_reason:%s\r\n", prefix, f->why);
    hf_buf_printf(out, "%s_suspect_from_index:%" PRIu64 "\r\n", prefix, f->from_index);
    hf_buf_printf(out, "%s_suspect_to_index:%" PRIu64 "\r\n", prefix, f->to_index);
    hf_buf_printf(out, "%s_detected_time:%" PRId64 "\r\n", prefix, f->found_ms / 1000);
}

void hf_integrity_put_info(struct hf_integrity *g, struct hf_buf *out)
{
    const struct hf_fault *last = hf_integrity_last(g);
    char summary[HF_FAULT_SUMMARY_BYTES];

    put_fault(out, "integrity", hf_integrity_fault(g));
    hf_buf_printf(out, "integrity_action:%s\r\n", hf_integrity_action(g));
    if (last->kind == HF_FAULT_NONE)
        return;
    put_fault(out, "integrity_last", last);
    describe_fault(last, "", summary);
    hf_buf_printf(out, "integrity_last_resolved_time:%" PRId64 "\r\nintegrity_last_summary:%s\r\n",
                  last->ended_ms / 1000, summary);
}
