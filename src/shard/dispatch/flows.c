/* flows.c: the users that share this node, and their flows; see turns.h. */
#include "acl/tenants.h"
#include "base/assert.h"
#include "base/mem.h"
#include "dispatch/internal.h"

/* The node counts as shared for this long after two parties have alternated within this time. */
#define SHARED_NS (10000 * MS_NS)
/* A flow with fewer unanswered bytes is forwarded even if others have filled the window of the link. */
#define LIGHT_BYTES (256u << 10)

void hf_flows_release(struct sharer *s)
{
    struct turns *t = &s->d->turns;
    uint64_t charged_ns = 0;

    HF_ASSERT(s->n_holders != 0);
    if (--s->n_holders != 0)
        return;
    for (unsigned i = 0; i < FLOW_KINDS; i++) {
        hf_turns_forget(t, &s->flows[i]);
        if (s->flows[i].charged_ns > charged_ns)
            charged_ns = s->flows[i].charged_ns;
    }
    if (charged_ns > t->served_ns + t->window.goal_ns) /* a new connection does not cancel the debt */
        hf_costs_of_new(t, s)->charged_ns = charged_ns;
    hf_table_remove(&t->sharers, &s->link);
    hf_free(s);
}

void hf_flows_unbind(struct hf_lane *lane)
{
    if (lane->turn.user)
        hf_rights_release(lane->turn.user);
    if (lane->turn.sharer)
        hf_flows_release(lane->turn.sharer);
}

void hf_flows_bind(struct hf_lane *lane, struct hf_rights_user *user)
{
    uint64_t hash = hf_tenants_account(user);
    struct sharer *s = hf_table_find(&lane->d->turns.sharers, hash);

    if (s == NULL) {
        s = hf_calloc(1, sizeof *s);
        s->d = lane->d;
        hf_table_add(&lane->d->turns.sharers, &s->link, hash);
        for (unsigned i = 0; i < FLOW_KINDS; i++) {
            s->flows[i].sharer = s;
            if (i != FLOW_CONTROL && lane->d->turns.costs != NULL)
                s->flows[i].charged_ns = hf_costs_of_new(&lane->d->turns, s)->charged_ns;
        }
    }
    s->n_holders++;
    hf_flows_unbind(lane);
    lane->turn.sharer = s;
    lane->turn.user = user ? hf_rights_hold(user) : NULL;
}

/* A single change is only a succession, such as a bulk load after an operator has created its user. */
void hf_flows_alternate(struct turns *t, struct alternation *a, uint64_t party)
{
    if (a->changed_ns != 0 && t->now_ns - a->changed_ns < SHARED_NS)
        t->shared_until_ns = t->now_ns + SHARED_NS;
    if (a->last != 0)
        a->changed_ns = t->now_ns;
    a->last = party;
}

/* Blocked calls count only against further ones. Otherwise they could exclude the write for which they wait. */
bool hf_flows_is_light(struct hf_dispatch_req *req)
{
    struct hf_flow *flow = &req->lane->turn.sharer->flows[hf_costs_kind(req->command)];

    req->turn.flow = flow;
    return flow->forwarded_bytes[false] + (req->waiter != NULL ? flow->forwarded_bytes[true] : 0) < LIGHT_BYTES;
}
