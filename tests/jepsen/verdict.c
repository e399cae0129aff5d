/* verdict.c: checks the histories of a run, and reports the verdict as text and as an exit code. */
#include "jepsen/run.h"

#include <inttypes.h>
#include <stdio.h>

#define PRINTED 3u /* anomalies of a workload; the report has more */

void hj_judge(struct hj_outcome_of_run *r, double recover_s)
{
    for (uint32_t i = 0; i < r->n; i++)
        hj_check(r->histories[i], &r->verdicts[i]);
    hj_availability(r->histories, r->n, &r->availability);
    hj_check_available(&r->availability, (int64_t)(recover_s * 1e9), &r->available);
    r->is_valid = r->available.result == HJ_VALID && !*r->troubles && !r->doubt;
    r->is_undecided = r->doubt != NULL;
    for (uint32_t i = 0; i < r->n; i++) {
        r->is_valid &= r->verdicts[i].result == HJ_VALID;
        r->is_undecided |= r->verdicts[i].result == HJ_UNDECIDED;
    }
    for (uint32_t i = 0; i < r->n; i++)
        if (r->verdicts[i].result == HJ_INVALID)
            r->is_undecided = false;
    if (r->available.result == HJ_INVALID || *r->troubles)
        r->is_undecided = false;
}

void hj_outcome_free(struct hj_outcome_of_run *r)
{
    for (uint32_t i = 0; i < r->n; i++)
        hj_verdict_free(&r->verdicts[i]);
    hj_verdict_free(&r->available);
}

void hj_print_verdict(FILE *to, const char *name, const struct hj_history *h, const struct hj_verdict *v)
{
    static const char *const words[] = {"valid", "INVALID", "undecided"};

    fprintf(to, "%-9s %s: %.*s\n", name, words[v->result], (int)v->summary.len, (const char *)v->summary.data);
    for (uint32_t i = 0; i < v->n_anomalies && i < PRINTED; i++) {
        const struct hj_anomaly *a = &v->anomalies[i];

        fprintf(to, "  %s: %s\n", a->name, a->text);
        for (uint32_t j = 0; h && j < a->n_ops && j < 20; j++) {
            struct hf_buf line = {0};
            const struct hj_op *op = &h->ops[a->ops[j]];

            hj_op_describe(h, a->ops[j], &line);
            fprintf(to, "    #%u %.6f..", a->ops[j], (double)op->begin / 1e9);
            if (op->outcome == HJ_OK)
                fprintf(to, "%.6f", (double)op->end / 1e9);
            fprintf(to, " %.*s\n", (int)(line.len < 300 ? line.len : 300), (const char *)line.data);
            hf_buf_free(&line);
        }
    }
    if (v->found > PRINTED)
        fprintf(to, "  and %" PRIu64 " more\n", v->found - PRINTED);
}

/* How often each fault struck while it mattered. */
static void print_faults(FILE *to, const struct hj_outcome_of_run *r)
{
    for (uint32_t i = 0; i < r->availability.n_kinds; i++) {
        const struct hj_fault_count *c = &r->availability.faults[i];

        fprintf(to,
                "%-9s %u times: %u at the leader, %u with operations in flight (%" PRIu64 ", %" PRIu64
                " of unknown outcome), %u with an election; nothing succeeded for %.2f s (at most %.2f), and for %.2f "
                "s after its end (at most %.2f)\n",
                c->fault, c->n, c->on_leader, c->under_load, c->under_way, c->unknown,
                hj_elections(r->faults, c->fault), (double)c->outage_median / 1e9, (double)c->outage_max / 1e9,
                (double)c->recovery_median / 1e9, (double)c->recovery_max / 1e9);
    }
}

/* Returns the reason for a verdict other than valid, or NULL. */
static const char *print_outcome(FILE *to, const struct hj_outcome_of_run *r)
{
    const char *bad = r->is_undecided ? r->doubt : NULL;

    fprintf(to, "%s\n", r->setting);
    for (uint32_t i = 0; i < r->n; i++) {
        hj_print_verdict(to, r->histories[i]->workload, r->histories[i], &r->verdicts[i]);
        if (!bad && r->verdicts[i].n_anomalies)
            bad = r->verdicts[i].anomalies[0].name;
        if (r->is_undecided && !bad)
            bad = r->verdicts[i].doubt;
    }
    hj_print_verdict(to, "available", NULL, &r->available);
    print_faults(to, r);
    fputs(r->troubles, to);
    if (!bad && r->available.n_anomalies)
        bad = r->available.anomalies[0].name;
    return bad;
}

int hj_tell(const struct hj_outcome_of_run *r)
{
    const struct hj_options *o = r->o;
    FILE *to = o->json ? stderr : stdout;
    const char *bad = print_outcome(to, r), *bad_restored = r->restored ? print_outcome(to, r->restored) : NULL;

    if (!bad)
        bad = bad_restored;
    if (!bad && *r->troubles)
        bad = hf_has_prefix_str(hf_slice_str(r->troubles), "application") ? "problem with an application"
                                                                          : "problem with a node";
    fprintf(to, "report: %s/report.html\n", o->dir);
    fprintf(to, "verdict: %s%s%s\n",
            r->is_valid       ? "valid"
            : r->is_undecided ? "undecided"
                              : "INVALID",
            bad ? ": " : "", bad ? bad : "");
    return r->is_valid ? HJ_EXIT_VALID : r->is_undecided ? HJ_EXIT_UNDECIDED : HJ_EXIT_INVALID;
}
