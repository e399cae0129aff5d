/* prune.c: see prune.h. */
#include "archiver/prune.h"

#include "base/crashpoint.h"

#include <stdio.h>

/* One pass over the objects of a kind. */
struct pass {
    struct pruning *pruning;
    struct hf_object_call call;
    struct hf_archive_name base; /* the first one that stays, or that of the previous part */
    bool is_garbage;             /* the previous part */
    int rc;
};

static bool remove_object(struct pass *pass, const struct hf_archive_name *name)
{
    pass->rc = hf_archive_remove(pass->pruning->archive, name, &pass->call);
    pass->pruning->n_deleted += pass->rc == 0;
    return pass->rc == 0;
}

static int run_pass(struct pass pass, enum hf_archive_kind kind, bool (*visit)(void *, const struct hf_archive_name *),
                    struct hf_object_call *call)
{
    int rc;

    pass.call.is_canceled = call->is_canceled;
    rc = hf_archive_list(pass.pruning->archive, kind, 0, visit, &pass, call);
    if (pass.rc == 0)
        return rc;
    *call = pass.call;
    return pass.rc;
}

/* ---- bases --------------------------------------------------------------------------------------- */

static int take_survey(struct pruning *p, struct hf_archive_catalog *c, struct hf_object_call *call)
{
    struct survey *s = &p->survey;
    int rc = hf_archive_catalog_load(p->archive, c, call);

    if (rc != 0)
        return rc;
    p->has_survey = true;
    *s = (struct survey){.n_bases = c->n_bases, .n_damaged = c->n_unlisted_problems};
    if (c->n_bases != 0)
        s->newest = c->bases[c->n_bases - 1];
    if (c->n_ranges != 0) {
        s->oldest_index = c->ranges[0].first_index;
        s->oldest_ms = c->ranges[0].first_ms;
    }
    s->is_end_restorable = c->n_spans == 0 ? c->n_bases != 0
                                           : c->n_ranges != 0 && c->ranges[c->n_ranges - 1].last_index >=
                                                                     c->spans[c->n_spans - 1].last_index;
    for (size_t i = 0; i < c->n_problems; i++) {
        if (c->problems[i].rc != 0 && s->damage[0] == 0)
            snprintf(s->damage, sizeof s->damage, "%s", c->problems[i].text);
        s->n_damaged += c->problems[i].rc != 0;
    }
    return 0;
}

/* Finds the object with the entry at `index`, or the one after it if a run begins there. */
static int find_log_at(const struct hf_archive_catalog *c, uint64_t index, struct hf_archive_log *log,
                       struct hf_object_call *call)
{
    for (const struct hf_archive_span *s = c->spans; s < c->spans + c->n_spans; s++) {
        if (s->first_index <= index + 1 && index <= s->last_index)
            return hf_archive_log_find(&c->archive, s->first_sequence, s->last_sequence,
                                       index < s->first_index ? s->first_index : index, log, call);
    }
    return HF_E_NOENT;
}

/* Finds the last base before the horizon, and sets p->first_sequence. Log time is not affected by a jump of the wall
 * clocks, and the wall clocks recover from a wrong date at a start, which log time does not. */
static int find_first_kept(struct pruning *p, const struct hf_archive_catalog *c, struct hf_archive_name *out,
                           struct hf_object_call *call)
{
    int64_t retention_ms = (int64_t)p->retention_ms;

    for (size_t i = c->n_bases; i-- > 0;) {
        const struct hf_archive_base *base = &c->bases[i];
        struct hf_archive_log log;
        int rc;

        if (base->time_ms > p->wall_ms - retention_ms)
            continue;
        rc = find_log_at(c, base->index, &log, call);
        if (rc != 0 && !hf_archive_is_permanent(rc))
            return rc;
        if (rc == 0 && log.last_index >= base->index && log.last_ms - log.offset_ms <= p->log_ms - retention_ms) {
            *out = (struct hf_archive_name){.number = base->index, .id = base->id};
            p->first_sequence = log.sequence;
            break;
        }
    }
    return 0;
}

static bool expire_base(void *data, const struct hf_archive_name *name)
{
    struct pass *pass = data;

    if (name->number > pass->base.number || (name->number == pass->base.number && name->id >= pass->base.id))
        return false;
    if (!remove_object(pass, name))
        return false;
    hf_crash_point("archive-prune-manifest");
    return true;
}

int archiver_expire(struct pruning *p, struct hf_object_call *call)
{
    struct hf_archive_catalog catalog;
    struct pass pass = {.pruning = p};
    uint64_t n_deleted = p->n_deleted;
    int rc = take_survey(p, &catalog, call);

    p->first_sequence = 0;
    if (rc == 0 && p->retention_ms != 0)
        rc = find_first_kept(p, &catalog, &pass.base, call);
    hf_archive_catalog_free(&catalog);
    if (rc == 0 && p->first_sequence != 0)
        rc = run_pass(pass, HF_ARCHIVE_BASE, expire_base, call);
    if (rc == 0 && p->n_deleted != n_deleted) {
        rc = take_survey(p, &catalog, call);
        hf_archive_catalog_free(&catalog);
    }
    return rc;
}

/* ---- parts and log objects ----------------------------------------------------------------------- */

static bool sweep_part(void *data, const struct hf_archive_name *name)
{
    struct pass *pass = data;
    struct pruning *p = pass->pruning;

    if (atomic_load(&p->should_yield))
        return false;
    if (name->id > archiver_base_id(p->term, -1))
        return true;
    if (name->number != pass->base.number || name->id != pass->base.id) {
        struct hf_archive_base base;
        int rc = hf_archive_base_get(p->archive, name->number, name->id, &base, &pass->call);

        if (rc != 0 && !hf_archive_is_permanent(rc)) {
            pass->rc = rc;
            return false;
        }
        pass->base = *name;
        pass->is_garbage = rc == HF_E_NOENT;
    }
    if (!pass->is_garbage)
        return true;
    if (!remove_object(pass, name))
        return false;
    hf_crash_point("archive-prune-part");
    return true;
}

static bool sweep_log(void *data, const struct hf_archive_name *name)
{
    struct pass *pass = data;
    struct pruning *p = pass->pruning;

    if (name->number >= p->first_sequence || atomic_load(&p->should_yield) || !remove_object(pass, name))
        return false;
    hf_crash_point("archive-prune-log");
    return true;
}

int archiver_sweep(struct pruning *p, struct hf_object_call *call)
{
    struct pass pass = {.pruning = p};
    int rc = run_pass(pass, HF_ARCHIVE_PART, sweep_part, call);

    return rc == 0 && p->first_sequence != 0 ? run_pass(pass, HF_ARCHIVE_LOG, sweep_log, call) : rc;
}
