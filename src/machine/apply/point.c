/* point.c: see point.h. The state thread freezes a generation directly after the entry with `resume`, which requires an
 * idle writer. The wait for that entry therefore counts as a job of maintenance. The thread that takes `armed` ends
 * that job. */
#include "apply/point.h"

#include "apply/internal.h"
#include "apply/rewriter.h"
#include "common/common.h"

void point_check(struct state_job *j)
{
    struct hf_store *store = j->st->store;
    uint64_t id = atomic_load(&j->st->point.armed);
    struct hf_point p = id != 0 ? hf_common_point(store) : (struct hf_point){0};

    if (id == 0 || p.id != id || p.until_ms != 0 || !atomic_compare_exchange_strong(&j->st->point.armed, &id, 0))
        return;
    j->is_at_point = true;
    j->point_index = 0;
    if (p.index != hf_store_meta(store)->applied_index || hf_common_shards_if_clean(store) == 0)
        return;
    hf_store_rest(store);
    if (state_freeze(j))
        j->point_index = p.index;
}

void point_on_job(struct state_job *j)
{
    struct point *p = &j->st->point;

    j->st->commits.is_maintaining = false;
    if (p->step != HF_POINT_AWAITED)
        return;
    p->index = j->point_index;
    p->step = p->index != 0 ? HF_POINT_KEPT : HF_POINT_NONE;
}

void point_end(struct hf_state *st)
{
    if (atomic_exchange(&st->point.armed, 0) != 0)
        st->commits.is_maintaining = false;
    st->point.step = HF_POINT_NONE;
}

void point_go_on(struct hf_state *st)
{
    struct commits *c = &st->commits;

    if (st->point.step == HF_POINT_AWAITED && commit_is_memory_full(st)) /* the entry would never be applied */
        point_end(st);
    if (st->point.step != HF_POINT_WANTED || c->is_maintaining || c->is_writing || c->is_unsettled ||
        rewriter_is_at_work(st) || rewriter_holds_writer(st))
        return;
    st->point.step = HF_POINT_AWAITED;
    c->is_maintaining = true;
    atomic_store(&st->point.armed, st->point.id);
}

void hf_state_release_point(struct hf_state *st)
{
    point_end(st);
    if (!st->is_closing)
        st->env->post(st->env, &st->task);
}

void hf_state_await_point(struct hf_state *st, uint64_t id)
{
    hf_state_release_point(st);
    st->point.id = id;
    st->point.step = HF_POINT_WANTED;
}

enum hf_point_step hf_state_point(const struct hf_state *st, uint64_t *index)
{
    *index = st->point.index;
    return st->point.step;
}
