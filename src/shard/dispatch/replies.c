/* replies.c: the commands whose replies the node's pool has refused (value/claim.h).
 *
 * A read waits, as do the later ones of its lane, and then runs again. The accounts take turns. Memory returns to the
 * pool from several threads, so the queue polls it. */
#include "acl/tenants.h"
#include "dispatch/internal.h"

#define POLL_MS     1u
#define WAIT_MS_MAX 10000u /* the last attempt follows */

static struct hf_lane *first_waiting(const struct hf_dispatcher *d)
{
    return HF_FAIR_ITEM(struct hf_lane, hf_fair_first(&d->replies.waiting), in_replies);
}

void hf_dispatch_wake_replies(struct hf_dispatcher *d)
{
    size_t n_refused = 0;

    d->env->timer_stop(d->env, &d->replies.timer);
    for (struct hf_lane *lane; n_refused < d->replies.waiting.users.n && (lane = first_waiting(d)) != NULL;) {
        struct hf_dispatch_req *req = lane->ticking;

        hf_fair_end_turn(&d->replies.waiting, req->claim.account);
        req->claim.cannot_wait = d->env->boot_ms(d->env) >= req->deadline_ms;
        if (d->is_stopped || lane->is_closed || hf_claim_promise(&req->claim) || req->claim.cannot_wait) {
            hf_fair_remove(&d->replies.waiting, &lane->in_replies);
            hf_dispatch_resume_read(lane);
        } else {
            n_refused++;
        }
    }
    if (first_waiting(d) != NULL)
        d->env->timer_start(d->env, &d->replies.timer, POLL_MS);
}

static void on_timer(struct hf_timer *timer)
{
    hf_dispatch_wake_replies(timer->data);
}

static void replace_reply(struct hf_dispatch_req *req, struct hf_reply *reply)
{
    bool is_write = (req->command->flags & HF_CMD_WRITE) != 0;

    hf_reply_free(reply);
    reply->claim = NULL;
    hf_claim_put_error(&req->claim, is_write, reply);
    if (is_write || hf_claim_is_possible(&req->claim))
        req->outcome = is_write ? HF_OUTCOME_UNKNOWN : HF_OUTCOME_OVERLOADED;
    hf_claim_release(&req->claim);
}

bool hf_dispatch_wait_for_memory(struct hf_dispatch_req *req)
{
    struct hf_dispatcher *d = req->lane->d;

    /* The command of a part holds the replies of its other parts, so it would wait for itself. */
    if (req->claim.cannot_wait || req->is_part || d->is_stopped || !hf_claim_is_possible(&req->claim)) {
        replace_reply(req, &req->op.read.reply);
        return false;
    }
    hf_counter_add(d->replies.waits_total, 1);
    req->deadline_ms = d->env->boot_ms(d->env) + WAIT_MS_MAX;
    req->lane->ticking = req;
    hf_fair_append(&d->replies.waiting, req->claim.account, &req->lane->in_replies);
    if (!hf_timer_is_active(&d->replies.timer))
        d->env->timer_start(d->env, &d->replies.timer, POLL_MS);
    return true;
}

void hf_dispatch_end_claim(struct hf_dispatch_req *req)
{
    struct hf_lane *lane = req->lane;
    bool is_kept = lane->is_remote && !lane->is_closed && req->end != END_MISROUTED;

    if (is_kept && req->reply.claim == NULL) { /* of a write or of SQL */
        hf_claim_release(&req->claim);
        req->claim = hf_dispatcher_claim(lane->d, req->user);
        req->reply = (struct hf_reply){.buf = req->reply.buf, .claim = &req->claim};
    }
    req->claim.cannot_wait = true;
    if (req->reply.claim != NULL && (is_kept ? hf_reply_is_refused(&req->reply) : req->claim.wanted_bytes != 0))
        replace_reply(req, &req->reply);
    if (!is_kept)
        hf_claim_release(&req->claim);
    req->claim.cannot_wait = false;
}

struct hf_claim hf_dispatcher_claim(const struct hf_dispatcher *d, const struct hf_rights_user *user)
{
    return (struct hf_claim){.pool = d->config.reply_pool, .account = hf_tenants_account(user), .cannot_wait = true};
}

void hf_dispatch_replies_init(struct hf_dispatcher *d)
{
    d->replies.timer = (struct hf_timer){.data = d, .cb = on_timer};
    d->replies.waits_total =
        hf_stats_counter(d->stats, "reply_memory_waits_total", NULL, "Reads that waited for memory for their replies");
}
