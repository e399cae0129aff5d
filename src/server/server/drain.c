/* drain.c: takes the fronts through the phases of client/drain.h while the leader waits to remove this node. */
#include "server/server.h"

#include "base/log.h"
#include "members/drain.h"

/* The rest of the leader's patience is for the requests in flight. */
#define REDIRECT_MS (HF_DRAIN_MS - 1000u)
/* The node serves its clients again if it is still a member this long after the leader's last message. */
#define RESUME_MS 2000u

static bool run_phase(struct hf_server *s, enum hf_drain phase)
{
    bool has_ended = hf_net_drain(s->net, phase);

    s->drain = phase;
    return (s->kafka == NULL || hf_kafka_drain(s->kafka, phase)) && has_ended;
}

static void on_resume(struct hf_timer *timer)
{
    struct hf_server *s = timer->data;

    if (s->is_stopping)
        return;
    HF_LOG_INFO("main", "this node has not been removed, and serves its clients again", "%s", "");
    (void)run_phase(s, HF_DRAIN_NONE);
}

static bool drain(void *data)
{
    struct hf_server *s = data;
    uint64_t now_ms = s->env->boot_ms(s->env);

    if (s->is_stopping)
        return true;
    if (s->drain == HF_DRAIN_NONE) {
        HF_LOG_INFO("main", "this node is about to be removed, and sends its clients away", "%s", "");
        s->drain_began_ms = now_ms;
    }
    s->env->timer_start(s->env, &s->drain_timer, RESUME_MS);
    if (s->drain != HF_DRAIN_FINISH && !run_phase(s, HF_DRAIN_REDIRECT) && now_ms - s->drain_began_ms < REDIRECT_MS)
        return false;
    return run_phase(s, HF_DRAIN_FINISH);
}

void hf_server_open_drain(struct hf_server *s)
{
    s->drain_timer = (struct hf_timer){.data = s, .cb = on_resume};
    hf_members_set_drain(hf_replica_consensus(s->node), drain, s);
}
