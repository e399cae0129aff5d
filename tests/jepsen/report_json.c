/* report_json.c: writes the verdict as JSON. */
#include "jepsen/report.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SHOWN_OPS 40u

static void put_string(struct hf_buf *out, const char *text, size_t len)
{
    hf_buf_put_u8(out, '"');
    for (size_t i = 0; i < len && text[i]; i++) {
        unsigned char ch = (unsigned char)text[i];

        if (ch == '"' || ch == '\\')
            hf_buf_printf(out, "\\%c", ch);
        else if (ch < 0x20)
            hf_buf_printf(out, "\\u%04x", ch);
        else
            hf_buf_put_u8(out, ch);
    }
    hf_buf_put_u8(out, '"');
}

static void put_verdict(struct hf_buf *out, const char *name, const struct hj_history *h, const struct hj_verdict *v)
{
    hf_buf_printf(out, "{\"name\":\"%s\",\"result\":\"%s\",\"summary\":", name, hj_result_word(v->result));
    put_string(out, (const char *)v->summary.data, v->summary.len);
    hf_buf_printf(out, ",\"found\":%" PRIu64 ",\"anomalies\":[", v->found);
    for (uint32_t i = 0; i < v->n_anomalies; i++) {
        const struct hj_anomaly *a = &v->anomalies[i];

        hf_buf_printf(out, "%s{\"name\":", i ? "," : "");
        put_string(out, a->name, strlen(a->name));
        hf_buf_printf(out, ",\"text\":");
        put_string(out, a->text, strlen(a->text));
        hf_buf_printf(out, ",\"operations\":[");
        for (uint32_t j = 0; h && j < a->n_ops && j < SHOWN_OPS; j++) {
            struct hf_buf line = {0};

            hj_op_describe(h, a->ops[j], &line);
            hf_buf_printf(out, "%s", j ? "," : "");
            put_string(out, (const char *)line.data, line.len);
            hf_buf_free(&line);
        }
        hf_buf_printf(out, "]}");
    }
    hf_buf_printf(out, "]}");
}

void hj_report_json(const struct hj_outcome_of_run *r, struct hf_buf *out)
{
    const struct hj_availability *a = &r->availability;

    hf_buf_printf(out, "{\"verdict\":\"%s\",\"setting\":",
                  r->is_valid       ? "valid"
                  : r->is_undecided ? "undecided"
                                    : "invalid");
    put_string(out, r->setting, strlen(r->setting));
    hf_buf_printf(out, ",\"seed\":%" PRIu64 ",\"workloads\":[", r->o->seed);
    for (uint32_t i = 0; i < r->n; i++) {
        hf_buf_printf(out, "%s", i ? "," : "");
        put_verdict(out, r->histories[i]->workload, r->histories[i], &r->verdicts[i]);
    }
    hf_buf_printf(out, "],\"availability\":");
    put_verdict(out, "available", NULL, &r->available);
    hf_buf_printf(out,
                  ",\"ok\":%" PRIu64 ",\"failed\":%" PRIu64 ",\"unknown\":%" PRIu64
                  ",\"served\":%.4f,\"longest_gap_s\":%.3f,\"recovery_max_s\":%.3f,\"faults\":%u,\"fault_kinds\":[",
                  a->ok, a->fail, a->info, a->served, (double)a->longest_gap / 1e9, (double)a->recovery_max / 1e9,
                  a->n_faults);
    for (uint32_t i = 0; i < a->n_kinds; i++) {
        const struct hj_fault_count *c = &a->faults[i];

        hf_buf_printf(out,
                      "%s{\"fault\":\"%s\",\"times\":%u,\"at_leader\":%u,\"under_load\":%u,\"under_way\":%" PRIu64
                      ",\"unknown\":%" PRIu64 ",\"elections\":%u,\"outage_median_s\":%.3f,\"outage_max_s\":%.3f,"
                      "\"recovery_median_s\":%.3f,\"recovery_max_s\":%.3f}",
                      i ? "," : "", c->fault, c->n, c->on_leader, c->under_load, c->under_way, c->unknown,
                      hj_elections(r->faults, c->fault), (double)c->outage_median / 1e9, (double)c->outage_max / 1e9,
                      (double)c->recovery_median / 1e9, (double)c->recovery_max / 1e9);
    }
    hf_buf_printf(out, "],\"troubles\":");
    put_string(out, r->troubles, strlen(r->troubles));
    hf_buf_printf(out, ",\"doubt\":");
    put_string(out, r->doubt ? r->doubt : "", r->doubt ? strlen(r->doubt) : 0);
    hf_buf_printf(out, "}\n");
}
