/* progress.c: see progress.h. */
#include "replica/progress.h"

#include "base/mem.h"
#include "command/status.h"

#include <inttypes.h>
#include <stdio.h>

/* After this time without a leader, the node must catch up again. An ordinary failover is shorter. */
#define ABSENCE_MS 5000u
#define WATCH_MS   1000u
#define RETRY_MS   50u

struct hf_progress {
    struct hf_env *env;
    struct hf_consensus *consensus;
    struct hf_state *state;
    struct hf_timer timer;
    struct hf_read_index request;
    bool is_asking;
    uint64_t goal;       /* the index to apply; 0 = not known yet */
    uint64_t copy_index; /* of the last copy that was offered */
    uint64_t contact_ms; /* when the node last had a leader */
};

static bool was_absent(const struct hf_progress *p)
{
    return p->env->boot_ms(p->env) - p->contact_ms >= ABSENCE_MS;
}

static void on_index(struct hf_read_index *request, int rc)
{
    struct hf_progress *p = request->data;

    p->is_asking = false;
    if (rc == 0)
        p->goal = request->index;
    if (p->goal == 0)
        p->env->timer_start(p->env, &p->timer, RETRY_MS);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_progress *p = timer->data;

    p->env->timer_start(p->env, timer, WATCH_MS);
    if (was_absent(p))
        p->goal = 0;
    if (!hf_consensus_hears_leader(p->consensus))
        return;
    p->contact_ms = p->env->boot_ms(p->env);
    if (p->goal != 0 || p->is_asking)
        return;
    p->is_asking = true;
    hf_consensus_read_index(p->consensus, &p->request, WATCH_MS);
}

struct hf_progress *hf_progress_open(struct hf_env *env, struct hf_consensus *consensus, struct hf_state *state)
{
    struct hf_progress *p = hf_calloc(1, sizeof *p);

    p->env = env;
    p->consensus = consensus;
    p->state = state;
    p->timer = (struct hf_timer){.data = p, .cb = on_timer, .is_lax = true};
    p->request = (struct hf_read_index){.data = p, .cb = on_index};
    env->timer_start(env, &p->timer, WATCH_MS);
    return p;
}

void hf_progress_close(struct hf_progress *p)
{
    if (p != NULL)
        p->env->timer_stop(p->env, &p->timer);
    hf_free(p);
}

void hf_progress_on_leader(struct hf_progress *p)
{
    if (p->goal == 0 || was_absent(p))
        p->env->timer_start(p->env, &p->timer, 0);
}

void hf_progress_restart(struct hf_progress *p)
{
    p->goal = 0;
    hf_progress_on_leader(p);
}

void hf_progress_on_offer(struct hf_progress *p, uint64_t index)
{
    p->copy_index = index;
}

void hf_progress_on_swap(struct hf_progress *p)
{
    if (p->copy_index == 0) /* a rewritten database */
        return;
    p->copy_index = 0;
    hf_progress_restart(p);
}

uint32_t hf_progress_check(const struct hf_progress *p, char *why, size_t why_size)
{
    uint64_t applied = hf_state_applied_index(p->state);

    if (applied < p->copy_index) {
        snprintf(why, why_size, "the node is receiving a copy of the state");
        return HF_UNREADY_BEHIND | HF_UNREADY_COPY;
    }
    if (p->goal == 0 || was_absent(p))
        snprintf(why, why_size, "the node is catching up: no leader has confirmed the commit index yet");
    else if (applied < p->goal)
        snprintf(why, why_size, "the node is catching up: it has applied index %" PRIu64 " of %" PRIu64, applied,
                 p->goal);
    else
        return 0;
    return HF_UNREADY_BEHIND;
}
