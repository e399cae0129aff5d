/* drain.c: see drain.h. The leader repeats HF_MSG_DRAIN until the member returns its payload in HF_MSG_DRAINED. */
#include "members/drain.h"

#include "base/crashpoint.h"
#include "members/internal.h"

#define REPEAT_MS 50u

static void on_timer(struct hf_timer *timer)
{
    hf_members_operate_progress(timer->data);
}

void hf_members_set_drain(struct hf_consensus *c, bool (*drain)(void *data), void *data)
{
    c->membership->drain = drain;
    c->membership->drain_data = data;
    c->membership->drain_timer = (struct hf_timer){.data = c, .cb = on_timer};
}

bool hf_members_await_drain(struct hf_consensus *c, uint64_t id)
{
    struct hf_membership *m = c->membership;
    struct hf_operation_state *op = &m->operation;
    const struct hf_other *other = hf_consensus_other(c, id);
    uint8_t payload[8];

    if (op->drain_until_ms == 0)
        op->drain_until_ms = hf_consensus_now(c) + HF_DRAIN_MS;
    if (!m->drain || op->is_drained || hf_consensus_now(c) >= op->drain_until_ms || !other || other->level == 0 ||
        !hf_members_is_reachable(c, id))
        return false;
    if (!hf_timer_is_active(&m->drain_timer)) {
        hf_store_u64(payload, op->drain_until_ms);
        hf_consensus_send_simple(c, id, HF_MSG_DRAIN, hf_slice(payload, sizeof payload));
        c->env->timer_start(c->env, &m->drain_timer, REPEAT_MS);
    }
    return true;
}

void hf_members_on_drain(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    const struct hf_membership *m = c->membership;

    if (payload.len >= 8 && from == hf_consensus_leader(c) && (!m->drain || m->drain(m->drain_data)))
        hf_consensus_send_simple(c, from, HF_MSG_DRAINED, hf_slice(payload.ptr, 8));
}

void hf_members_on_drained(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_operation_state *op = &c->membership->operation;

    if (payload.len < 8 || !op->is_active || from != op->target || hf_load_u64(payload.ptr) != op->drain_until_ms)
        return;
    hf_crash_point("member-drained");
    op->is_drained = true;
    c->env->post(c->env, &c->membership->request_task);
}
