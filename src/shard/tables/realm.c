/* realm.c: what a writer does for the database of a tenant. It creates the database before the first write, and learns
 * before each job how large it may be. Apply alone decides whether a write may still happen in the realm (R615). */
#include "acl/tenants.h"
#include "base/util.h"
#include "tables/writer.h"

static void on_probed(void *data)
{
    struct hf_sql_writer *s = data;

    if (s->realm.probe.is_failed) /* the timer tries again */
        s->realm.n_probed = 0;
    else
        hf_sql_writer_wake(s);
}

/* The errors must not overtake earlier writes, which may have to run again. */
static void refuse_waiting(struct hf_sql_writer *s, uint64_t n_arrived, const struct hf_reply *error)
{
    if (s->open.lane != NULL || HF_LIST_FIRST(struct hf_write, &s->writes, in_writes) != s->waiting) {
        hf_sql_writer_break(s);
        return;
    }
    while (s->waiting != NULL && s->waiting->number <= n_arrived) {
        hf_buf_put(&s->waiting->req->reply.buf, error->buf.data, error->buf.len);
        hf_sql_writer_reject(s, s->waiting);
    }
}

/* A leader that has been deposed may not know of the realm, so it answers only after a later entry (R125). */
static void report_unusable(struct hf_sql_writer *s)
{
    hf_reply_free(&s->realm.refusal); /* it does not apply to the writes of another tick */
    refuse_waiting(s, hf_min_u64(s->realm.n_probed, s->absence.n_confirmed), &s->realm.probe.error);
    if (s->waiting != NULL && !s->is_broken)
        hf_database_confirm(s);
}

/* A rewind also needs a probe, or a write that misses in an unusable realm would run again forever. */
bool hf_writer_realm_admit(struct hf_sql_writer *s, uint64_t *n_arrived)
{
    const struct hf_rights_tenant *tenant = hf_tables_live_tenant(s->waiting->req);
    struct hf_writer_realm *realm = &s->realm;

    s->job.allowance = (struct hf_sql_allowance){0};
    if (realm->probe.is_running || s->is_recording)
        return false;
    if (tenant != NULL && tenant->limits.max_bytes == 0 && s->job.engine != NULL && !s->needs_reset &&
        realm->migrations_term == s->all->term)
        return true;
    if (s->waiting->number > realm->n_probed) {
        realm->n_probed = s->n_arrived;
        hf_realm_probe_start(&realm->probe, s->all->parts.state, realm->id, true, on_probed, s);
        return false;
    }
    if (realm->probe.error.buf.len != 0) {
        report_unusable(s);
        return false;
    }
    s->job.allowance = realm->probe.allowance;
    realm->migrations.len = 0;
    hf_buf_put(&realm->migrations, realm->probe.migrations.data, realm->probe.migrations.len);
    realm->migrations_term = s->all->term;
    *n_arrived = realm->n_probed;
    return true;
}

static void on_created(struct hf_propose_req *creation, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_sql_writer *s = creation->data;

    s->absence.is_ticking = false;
    if (fate == HF_FATE_APPLIED && hf_reply_first_tag(reply) == HF_REPLY_ERROR)
        hf_buf_put(&s->realm.refusal.buf, reply.ptr, reply.len);
    hf_sql_writer_wake(s);
}

void hf_writer_realm_create(struct hf_sql_writer *s)
{
    struct hf_absence *absence = &s->absence;
    struct hf_plan plan = {0};
    enum hf_clearance clearance;

    if (s->realm.refusal.buf.len != 0)
        refuse_waiting(s, absence->n_arrived, &s->realm.refusal);
    hf_reply_free(&s->realm.refusal);
    if (s->waiting == NULL || absence->is_ticking)
        return;
    clearance = hf_dispatch_clear_sql(s->waiting->req, false);
    if (clearance == HF_CLEARANCE_NEVER) {
        hf_sql_writer_reject(s, s->waiting);
        hf_sql_writer_wake(s);
    }
    if (clearance != HF_CLEARANCE_NOW)
        return;
    hf_sql_plan_realm(&plan, s->realm.id);
    absence->tick = (struct hf_propose_req){.data = s, .cb = on_created};
    absence->n_arrived = s->n_arrived;
    absence->is_ticking = hf_propose(s->all->parts.proposer, &absence->tick, &plan) == 0;
    hf_plan_free(&plan);
}
