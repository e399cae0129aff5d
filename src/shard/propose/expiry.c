/* expiry.c: on the leader, proposes a tick when the next key is due, so that it expires even if nothing is written. */
#include "propose/internal.h"

/* After a tick of our own failed. */
#define TICK_RETRY_MS 100u
/* The longest sleep towards a due time: until then the clocks may have been steered. */
#define TICK_SLEEP_MAX_MS 60000u

static void check_due(struct hf_proposer *p)
{
    int64_t now_ms;
    uint64_t sleep_ms;

    p->env->timer_stop(p->env, &p->due_timer);
    if (!p->leads || !p->is_clock_open || p->due_ms <= 0 || p->is_tick_pending)
        return;
    now_ms = hf_propose_clock_ms(p);
    if (p->due_ms <= now_ms) {
        if (hf_propose_tick(p, &p->tick) < 0) {
            p->env->timer_start(p->env, &p->due_timer, TICK_RETRY_MS);
            return;
        }
        p->is_tick_pending = true;
        hf_counter_add(p->ticks_total, 1);
        return;
    }
    sleep_ms = (uint64_t)(p->due_ms - now_ms);
    sleep_ms = sleep_ms > TICK_SLEEP_MAX_MS ? TICK_SLEEP_MAX_MS : sleep_ms;
    p->env->timer_start(p->env, &p->due_timer, sleep_ms);
}

static void on_due_timer(struct hf_timer *timer)
{
    check_due(timer->data);
}

/* After the state had its say: its news of the next due time comes in the same turn as the answer to the tick. */
static void on_due_task(struct hf_task *task)
{
    check_due(task->data);
}

static void on_tick(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_proposer *p = req->data;

    (void)reply;
    p->is_tick_pending = false;
    if (p->is_closed)
        return;
    if (fate == HF_FATE_APPLIED)
        p->env->post(p->env, &p->due_task);
    else if (p->leads)
        p->env->timer_start(p->env, &p->due_timer, TICK_RETRY_MS);
}

void hf_propose_on_next_due(struct hf_proposer *p, int64_t due_ms)
{
    p->due_ms = due_ms;
    p->env->post(p->env, &p->due_task);
}

void hf_propose_expiry_init(struct hf_proposer *p)
{
    p->tick = (struct hf_propose_req){.data = p, .cb = on_tick};
    p->due_task = (struct hf_task){.data = p, .cb = on_due_task};
    p->due_timer = (struct hf_timer){.data = p, .cb = on_due_timer};
}
