/* outage.c: records since when this node has lacked the leader of each shard (dispatch/outage.h). While it lacks its
 * own, it consults the leaders of the others:
 *
 *   CONSULT  from the dialer; empty
 *   OPINION  the reply: u8 1 if the listener reaches the leader of the dialer's shard */
#include "mesh/outage.h"

#include "dispatch/outage.h"
#include "mesh/internal.h"

/* No event reports that the leader of a learner has become silent. */
#define WATCH_MS   1000u
#define CONSULT_MS 250u
/* A link that is not in use is pinged after it has missed a keepalive. */
#define SUSPECT_MS 5000u
/* Longer than an election, and shorter than three readiness probes of Kubernetes. */
#define ELECTION_NS UINT64_C(3000000000)

uint64_t hf_outage_since(const struct hf_mesh *m, uint32_t shard, uint64_t lost_ns)
{
    /* The child of a pending split is not expected to have a leader. */
    if (m->map == NULL || m->map->n_shards < 2 || shard >= m->map->n_shards || hf_mesh_reaches_leader(m, shard))
        return 0;
    return lost_ns != 0 ? lost_ns : m->parts.env->boot_ns(m->parts.env);
}

static void watch(struct other *o)
{
    struct hf_link *link = o->is_reached ? o->foreign.link(&o->foreign, o->foreign.leader) : NULL;
    bool consults = link != NULL && o->m->outage.lost_ns != 0;

    if (consults || (link != NULL && hf_link_silence_ms(link) >= SUSPECT_MS))
        o->foreign.on_use(&o->foreign);
    if (consults)
        hf_mesh_send(link, MESSAGE_CONSULT, hf_slice(NULL, 0));
    else
        o->opinion = OPINION_NONE;
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_mesh *m = timer->data;

    m->outage.lost_ns = hf_outage_since(m, hf_mesh_shard(m), m->outage.lost_ns);
    hf_dispatcher_set_lost(m->parts.dispatcher, m->outage.lost_ns);
    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++)
        if (m->others[id] != NULL)
            watch(m->others[id]);
    m->parts.env->timer_start(m->parts.env, timer, m->outage.lost_ns != 0 ? CONSULT_MS : WATCH_MS);
}

void hf_outage_update(struct hf_mesh *m)
{
    m->outage.timer.data = m;
    m->outage.timer.cb = on_timer;
    if (m->peers == NULL)
        m->parts.env->timer_stop(m->parts.env, &m->outage.timer);
    else if (m->map != NULL && m->map->n_shards > 1)
        m->parts.env->timer_start(m->parts.env, &m->outage.timer, 0);
}

void hf_outage_on_message(struct hf_mesh *m, const struct contact *c, uint8_t type, struct hf_slice payload)
{
    if (type == MESSAGE_CONSULT && c->other == NULL) {
        struct other *o = hf_mesh_other(m, hf_link_hello(c->link)->shard);
        uint8_t is_reached = o->is_reached;

        o->foreign.on_use(&o->foreign);
        if (!c->is_outdated)
            hf_mesh_send(c->link, MESSAGE_OPINION, hf_slice(&is_reached, 1));
    } else if (type == MESSAGE_OPINION && c->other != NULL && payload.len != 0) {
        c->other->opinion = payload.ptr[0] != 0 ? OPINION_REACHED : OPINION_LOST;
    }
}

bool hf_mesh_serves_only_others(const struct hf_mesh *m)
{
    bool is_confirmed = false;

    if (m->outage.lost_ns == 0 || (m->parts.env->boot_ns(m->parts.env) - m->outage.lost_ns < ELECTION_NS &&
                                   !hf_dispatcher_is_down(m->parts.dispatcher)))
        return false;
    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++) {
        enum opinion opinion = m->others[id] != NULL ? m->others[id]->opinion : OPINION_NONE;

        if (opinion == OPINION_REACHED)
            return false;
        is_confirmed |= opinion == OPINION_LOST;
    }
    return is_confirmed;
}
