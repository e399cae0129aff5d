/* confirm.c: answers a request that only opens a transaction without a log entry, for which the writer would be held.
 *
 * Its reply is that of a read, so it needs the same proof (R125): after its arrival, this node has passed the gate, and
 * the state has applied all that was committed. The pages on which it ran must then be the applied ones. One proof
 * serves all writes in the queue. In any doubt, the request goes through the log, and apply decides. */
#include "tables/writer.h"

static void end_proof(struct hf_sql_writer *s, bool is_valid)
{
    s->proof.n_covered = s->proof.n_arrived;
    s->proof.is_valid = is_valid;
    hf_realm_probe_free(&s->proof.probe);
    hf_sql_writer_wake(s);
}

static void on_probed(void *data)
{
    struct hf_sql_writer *s = data;

    end_proof(s, !s->proof.probe.is_failed && s->proof.probe.error.buf.len == 0);
}

/* The entries are only queued for the state thread, so even the root needs the probe, which follows them. */
static void on_gate(struct hf_gate *gate, int rc)
{
    struct hf_sql_writer *s = gate->data;

    if (rc == 0)
        hf_realm_probe_start(&s->proof.probe, s->all->parts.state, s->realm.id, true, on_probed, s);
    else
        end_proof(s, false);
}

static bool only_opens(const struct hf_write_result *result)
{
    return result->stays_open && !result->is_conditional && !result->has_call &&
           hf_pages_sum_eq(result->before, result->sum);
}

enum hf_confirmation hf_confirm(struct hf_sql_writer *s, const struct hf_write *w)
{
    struct hf_proof *proof = &s->proof;
    struct hf_pages_snapshot *snapshot;
    bool is_current;

    if (!only_opens(&w->request.result))
        return HF_NEEDS_ENTRY;
    if (w->number > proof->n_covered && !hf_proof_is_running(proof)) {
        proof->n_arrived = s->n_arrived;
        proof->gate = (struct hf_gate){.data = s, .cb = on_gate};
        hf_consensus_gate(s->all->parts.consensus, &proof->gate);
    }
    if (w->number > proof->n_covered || s->n_proposed != 0)
        return HF_UNCONFIRMED;
    snapshot = hf_database_snapshot_with(s, w->request.result.sum);
    is_current = snapshot != NULL;
    hf_pages_release(snapshot);
    return proof->is_valid && is_current ? HF_CONFIRMED : HF_NEEDS_ENTRY;
}
