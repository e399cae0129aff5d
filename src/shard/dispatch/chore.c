/* chore.c: see chore.h. The stint of the work that is not deferred ends with the dispatcher's run. */
#include "acl/tenants.h"
#include "dispatch/internal.h"

/* As for slow commands (client/throttle.c), a tenant has a quarter of the loop's time. The debt delays its heartbeats
 * too, so a backlog may take it only one second beyond the burst. */
#define TIME_PARTS  4u
#define OWED_NS_MAX (3000 * MS_NS)

uint64_t hf_chore_account(uint64_t realm, const struct hf_rights_user *user)
{
    return realm != 0 ? ~realm : hf_tenants_account(user);
}

void hf_chores_continue(struct hf_dispatcher *d)
{
    if (!hf_timer_is_active(&d->chores.timer))
        d->env->timer_start(d->env, &d->chores.timer, 0);
}

void hf_chore_append(struct hf_dispatcher *d, struct hf_chore *chore, uint64_t account)
{
    if (chore->node.user != NULL)
        return;
    chore->account = account;
    hf_fair_append(&d->chores.backlog, account, &chore->node);
    hf_tally_add(&d->chores.counts, account, 1);
    hf_chores_continue(d);
}

bool hf_chore_must_wait(const struct hf_dispatcher *d, uint64_t account)
{
    return (d->chores.stint.is_over || hf_tally_of(&d->chores.counts, account) != 0) && !d->is_stopped && !d->is_closed;
}

bool hf_chore_defer(struct hf_dispatcher *d, struct hf_chore *chore, uint64_t account, uint64_t items)
{
    if (hf_chores_are_pressed(d) && (chore->node.user != NULL || hf_chore_must_wait(d, account))) {
        hf_chore_append(d, chore, account);
        return true;
    }
    (void)hf_stint_count(&d->chores.stint, d->env, items);
    if (d->chores.stint.timed_items != 0)
        hf_dispatch_ask_run(d);
    return false;
}

void hf_chore_cancel(struct hf_dispatcher *d, struct hf_chore *chore)
{
    if (chore->node.user == NULL)
        return;
    hf_fair_remove(&d->chores.backlog, &chore->node);
    hf_tally_add(&d->chores.counts, chore->account, -1);
}

static void charge(const struct hf_dispatcher *d, uint64_t realm, uint64_t from_ns, uint64_t to_ns)
{
    struct hf_rights_tenant *t = NULL;
    uint64_t until_ns;

    if (realm != 0 && d->config.rights != NULL && d->home->turns.window.is_shared)
        t = hf_tenants_of_realm(d->config.rights, realm);
    if (t == NULL)
        return;
    until_ns = (t->busy_until_ns > from_ns ? t->busy_until_ns : from_ns) + TIME_PARTS * (to_ns - from_ns);
    if (until_ns <= to_ns + OWED_NS_MAX)
        t->busy_until_ns = until_ns;
}

void hf_chores_run(struct hf_dispatcher *d)
{
    struct hf_fair_queue *backlog = &d->chores.backlog;
    uint64_t began_ns = d->env->boot_ns(d->env), now_ns = began_ns;
    bool is_last = d->is_stopped || d->is_closed;
    size_t n_stuck = 0;

    d->chores.stint = (struct hf_stint){0};
    while (n_stuck < backlog->users.n && (is_last || (!d->chores.stint.is_over && now_ns - began_ns < HF_STINT_NS))) {
        struct hf_chore *chore = HF_FAIR_ITEM(struct hf_chore, hf_fair_first(backlog), node);
        uint64_t account = chore->account, realm = chore->realm, from_ns = now_ns;

        hf_chore_cancel(d, chore);
        if (chore->run(chore)) {
            n_stuck = 0;
        } else {
            hf_fair_prepend(backlog, account, &chore->node);
            hf_tally_add(&d->chores.counts, account, 1);
            n_stuck++;
        }
        hf_fair_end_turn(backlog, account);
        (void)hf_stint_count(&d->chores.stint, d->env, CHORE_ITEMS);
        now_ns = d->env->boot_ns(d->env);
        charge(d, realm, from_ns, now_ns);
    }
    if (backlog->users.n != 0)
        d->env->timer_start(d->env, &d->chores.timer, n_stuck >= backlog->users.n);
}
