/* describe.c: the faults of integrity.h as text for operators. */
#include "integrity/integrity_internal.h"

#include <inttypes.h>
#include <stdio.h>

static void put_summary(struct hf_buf *out, const struct hf_fault *f, const char *action)
{
    static const char *const titles[HF_FAULT_KINDS] = {"", "replicas differ", "the state has diverged",
                                                       "the state is damaged", "the journal is damaged"};

    hf_buf_printf(out, "%s: %s; ", titles[f->kind], f->why);
    if (f->from_index == 0)
        hf_buf_printf(out, "no wrong answers were given");
    else
        hf_buf_printf(out, "answers from index %" PRIu64 " to %" PRIu64 " may have been wrong", f->from_index,
                      f->to_index);
    if (*action)
        hf_buf_printf(out, "; %s", action);
}

bool hf_integrity_describe(struct hf_integrity *g, char out[HF_FAULT_SUMMARY_BYTES])
{
    struct hf_buf text = {0};

    if (hf_integrity_fault(g)->kind == HF_FAULT_NONE)
        return false;
    if (g->state.fault.kind != HF_FAULT_NONE)
        put_summary(&text, &g->state.fault, g->state.action);
    if (g->journal.fault.kind != HF_FAULT_NONE) {
        hf_buf_printf(&text, "%s", text.len != 0 ? "; also, " : "");
        put_summary(&text, &g->journal.fault, g->journal.action);
    }
    snprintf(out, HF_FAULT_SUMMARY_BYTES, "%.*s", (int)text.len, (const char *)text.data);
    hf_buf_free(&text);
    return true;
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
    put_fault(out, "integrity", hf_integrity_fault(g));
    hf_buf_printf(out, "integrity_action:%s\r\n",
                  g->state.fault.kind != HF_FAULT_NONE ? g->state.action : g->journal.action);
    hf_buf_printf(out, "integrity_state_repairs:%" PRIu64 "\r\nintegrity_rejoins:%" PRIu64 "\r\n",
                  hf_counter_get(g->repaired[HF_REPAIR_STATE]), hf_counter_get(g->repaired[HF_REPAIR_REJOIN]));
    if (g->last.kind == HF_FAULT_NONE)
        return;
    put_fault(out, "integrity_last", &g->last);
    hf_buf_printf(out, "integrity_last_resolved_time:%" PRId64 "\r\nintegrity_last_summary:", g->last.ended_ms / 1000);
    put_summary(out, &g->last, "");
    hf_buf_printf(out, "\r\n");
}
