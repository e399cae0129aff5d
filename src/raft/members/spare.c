/* spare.c: the leader replaces a voter that has been silent for spare-after with a spare, which is a learner with a
 * mark in the configuration.
 *
 * A replacement has two entries. The first demotes the voter and marks it as VACATED. The second promotes the spare,
 * and leaves the former voter as a spare. In this order the quorum never grows while one of the voters is dead. The
 * mark is the only record of an unfinished replacement, so any leader completes it, with the former voter if that
 * returns.
 *
 * Before the first entry, the leader asks the other members about the voter:
 *
 *   ASK_SILENCE   u64 id of the voter, u64 the leader's boot clock
 *   SILENCE       the same, and u64 ms since the sender last heard from the voter (UINT64_MAX = never) */
#include "audit/audit.h"
#include "consensus/zones.h"
#include "members/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define WITNESS_START_MS 2000u /* a node that has just started has not dialed the voter yet */
#define OPERATOR_HOLD_MS 5000u /* a joining node repeats its request for a vote every second */
#define FILL_PATIENCE_MS 5000u /* how long a vacancy waits for the best spare before it takes any */
#define FILL_CHECK_MS    20u

static const char no_spare[] = "no suitable spare is connected and has caught up";
static const char busy[] = "another membership change is in progress";

enum hf_member_mark hf_members_mark(const struct raft_server *s)
{
    struct hf_member m;

    return s->role == RAFT_STANDBY && hf_member_parse(s->id, s->address, &m) == 0 ? m.mark : HF_MARK_NONE;
}

static bool share_zone(const struct hf_consensus *c, uint64_t a, uint64_t b)
{
    return *hf_consensus_zone(c, a) && strcmp(hf_consensus_zone(c, a), hf_consensus_zone(c, b)) == 0;
}

/* A voter that has stopped following for lack of disk space is replaced like a silent one. */
static bool is_full(const struct hf_consensus *c, uint64_t id)
{
    return hf_consensus_excused_ms(c, id) != 0 && hf_members_is_reachable(c, id);
}

static bool is_missing(const struct hf_consensus *c, uint64_t id)
{
    return !hf_members_is_reachable(c, id) || is_full(c, id);
}

/* A leader counts only the time for which it has led. */
static uint64_t observed_silence_ms(const struct hf_consensus *c, uint64_t id)
{
    uint64_t silence_ms = is_full(c, id) ? hf_consensus_excused_ms(c, id) : hf_peers_silence_ms(c->peers, id);
    uint64_t led_ms = hf_consensus_now(c) - c->membership->spares.since_ms;

    return silence_ms < led_ms ? silence_ms : led_ms;
}

/* ---- choosing a spare --------------------------------------------------------------------------------- */

static bool is_usable_spare(struct hf_consensus *c, const struct raft_server *s)
{
    const struct hf_other *o = hf_consensus_other(c, s->id);

    return o && hf_members_mark(s) != HF_MARK_NONE && hf_members_is_reachable(c, s->id) && !(o->disk & HF_DISK_LOW) &&
           o->suspended_until_ms <= hf_consensus_now(c);
}

static unsigned voters_in_zone_of(const struct hf_consensus *c, uint64_t id)
{
    unsigned n = 0;

    for (unsigned i = 0; i < c->raft.configuration.n; i++)
        n += c->raft.configuration.servers[i].role == RAFT_VOTER &&
             share_zone(c, id, c->raft.configuration.servers[i].id);
    return n;
}

static bool is_beside_other_voter(const struct hf_consensus *c, uint64_t spare, uint64_t voter)
{
    char name[HF_MEMBER_NAME_BYTES + 1];
    const char *machine = hf_members_machine_of(c, hf_consensus_member_name(hf_consensus_server(c, spare), name));

    for (unsigned i = 0; *machine && i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (s->role == RAFT_VOTER && s->id != voter &&
            strcmp(machine, hf_members_machine_of(c, hf_consensus_member_name(s, name))) == 0)
            return true;
    }
    return false;
}

/* Lower is better: the voter itself, its zone, the zone with the fewest voters, a spare without a zone, and last one on
 * the machine of another voter. */
static unsigned rank_of(const struct hf_consensus *c, uint64_t spare, uint64_t voter)
{
    if (spare == voter)
        return 0;
    if (is_beside_other_voter(c, spare, voter))
        return 3 + HF_MEMBERS_MAX;
    if (share_zone(c, spare, voter))
        return 1;
    return 2 + (*hf_consensus_zone(c, spare) ? voters_in_zone_of(c, spare) : HF_MEMBERS_MAX);
}

/* Returns the best spare that has caught up, or 0. With is_patient, a better one that still lags is waited for. */
static uint64_t choose_spare(struct hf_consensus *c, uint64_t voter, bool is_patient)
{
    unsigned best = UINT32_MAX, best_lagging = UINT32_MAX;
    uint64_t chosen = 0;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        unsigned rank = rank_of(c, s->id, voter);

        if (!is_usable_spare(c, s) || rank >= best)
            continue;
        if (hf_members_is_caught_up(c, s)) {
            best = rank;
            chosen = s->id;
        } else if (rank < best_lagging) {
            best_lagging = rank;
        }
    }
    return is_patient && best_lagging < best ? 0 : chosen;
}

/* ---- confirmation by the other members ---------------------------------------------------------------- */

static struct hf_inquiry *inquiry_about(struct hf_consensus *c, uint64_t voter)
{
    const struct hf_other *o = hf_consensus_other(c, voter);

    return o ? &c->membership->spares.inquiries[o - c->others] : NULL;
}

static uint64_t bit_of(const struct hf_consensus *c, const struct hf_other *o)
{
    static_assert(sizeof c->others / sizeof c->others[0] <= 64, "a bit for each");
    return UINT64_C(1) << (o - c->others);
}

static void ask_members(struct hf_consensus *c, uint64_t voter, struct hf_inquiry *q)
{
    struct hf_buf buf = {0};

    *q = (struct hf_inquiry){.asked_ms = hf_consensus_now(c)};
    hf_buf_put_u64(&buf, voter);
    hf_buf_put_u64(&buf, q->asked_ms);
    for (uint32_t i = 0; i < c->n_others; i++)
        hf_consensus_send_note(c, c->others[i].id, HF_MSG_ASK_SILENCE, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

void hf_members_on_ask_silence(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint64_t voter = hf_read_u64(&r), asked_ms = hf_read_u64(&r);
    struct hf_buf buf = {0};

    if (r.failed || hf_consensus_now(c) - c->locked_ms < WITNESS_START_MS)
        return;
    hf_buf_put_u64(&buf, voter);
    hf_buf_put_u64(&buf, asked_ms);
    hf_buf_put_u64(&buf, voter == c->config.node_id ? 0 : hf_peers_silence_ms(c->peers, voter));
    hf_consensus_send_note(c, from, HF_MSG_SILENCE, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

/* Whether every connected member, and a majority of the voters, has confirmed the silence. The majority is one of the
 * present voters, because half of an even number would be a majority after the demotion. */
static bool is_confirmed(struct hf_consensus *c, const struct hf_inquiry *q)
{
    unsigned voters = 1;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        const struct hf_other *o = hf_consensus_other(c, s->id);

        if (o && (q->confirmed & bit_of(c, o)) != 0)
            voters += s->role == RAFT_VOTER;
        else if (o && hf_members_is_reachable(c, s->id))
            return false;
    }
    return !q->is_denied && voters > hf_consensus_voters(c) / 2;
}

/* ---- deciding ----------------------------------------------------------------------------------------- */

/* Whether a partition may have cut off the voter's zone. None of its members is connected then. Several that fell
 * silent together suggest a partition. A single one may just as well be dead, so it is replaced unless the majority
 * would come to depend on the spare's zone. A refused connection shows that its host can be reached. */
static bool may_be_partition(const struct hf_consensus *c, uint64_t voter, uint64_t spare)
{
    uint64_t together_ms = observed_silence_ms(c, voter) + c->membership->spares.after_ms + HF_AWAY_MS;
    unsigned voters = hf_consensus_voters(c);
    bool has_company = false;

    if (!*hf_consensus_zone(c, voter) || hf_peers_is_port_closed(c->peers, voter) || is_full(c, voter))
        return false;
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (s->role == RAFT_SPARE || s->id == voter || !share_zone(c, s->id, voter))
            continue;
        if (hf_members_is_reachable(c, s->id))
            return false;
        has_company |= observed_silence_ms(c, s->id) < together_ms;
    }
    return has_company || voters - (voters_in_zone_of(c, spare) + 1) <= voters / 2;
}

/* A learner that lacks the configuration may have been started in place of the voter, and cannot ask for that yet. */
static bool is_operator_at_work(struct hf_consensus *c)
{
    uint64_t operated_ms = c->membership->spares.operated_ms;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        raft_index match = 0;

        if (s->role == RAFT_STANDBY && hf_members_mark(s) == HF_MARK_NONE && hf_members_is_reachable(c, s->id) &&
            raft_match_index(&c->raft, s->id, &match) == 0 && match < c->raft.configuration_committed_index)
            return true;
    }
    return operated_ms != 0 && hf_consensus_now(c) - operated_ms < OPERATOR_HOLD_MS;
}

static bool is_due(const struct hf_consensus *c, const struct raft_server *s)
{
    const struct hf_spares *sp = &c->membership->spares;

    return sp->after_ms != 0 && s->role == RAFT_VOTER && is_missing(c, s->id) &&
           observed_silence_ms(c, s->id) >= sp->after_ms;
}

/* Returns the member whose vote is vacant, or 0. */
static uint64_t find_vacancy(const struct hf_consensus *c)
{
    for (unsigned i = 0; i < c->raft.configuration.n; i++)
        if (hf_members_mark(&c->raft.configuration.servers[i]) == HF_MARK_VACATED)
            return c->raft.configuration.servers[i].id;
    return 0;
}

/* Returns the obstacle to the first step, apart from the members' replies. Otherwise returns NULL and sets *spare. */
static const char *find_obstacle(struct hf_consensus *c, uint64_t voter, uint64_t *spare)
{
    *spare = choose_spare(c, voter, observed_silence_ms(c, voter) < 2 * c->membership->spares.after_ms);
    if (*spare == 0)
        return no_spare;
    if (may_be_partition(c, voter, *spare))
        return "its whole zone is unreachable, which may be a partition";
    if (!hf_members_may_change(c) || is_operator_at_work(c) || find_vacancy(c) != 0)
        return busy;
    return NULL;
}

/* The first step begins with the last reply, when the remaining voters are known to be alive. */
void hf_members_on_silence(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    const struct hf_spares *sp = &c->membership->spares;
    struct hf_reader r = hf_reader(payload);
    uint64_t voter = hf_read_u64(&r), asked_ms = hf_read_u64(&r), silence_ms = hf_read_u64(&r), spare;
    const struct raft_server *s = hf_consensus_server(c, voter);
    const struct hf_other *o = hf_consensus_other(c, from);
    struct hf_inquiry *q = inquiry_about(c, voter);

    if (r.failed || !o || !q || !s || q->asked_ms != asked_ms || sp->term != hf_consensus_term(c))
        return;
    if (is_full(c, voter))
        silence_ms = UINT64_MAX; /* the reply only shows that its sender is alive */
    if (silence_ms < sp->after_ms)
        q->is_denied = true;
    else
        q->confirmed |= bit_of(c, o);
    if (is_due(c, s) && is_confirmed(c, q) && !find_obstacle(c, voter, &spare) &&
        hf_members_begin_replacement(c, HF_MEMBER_VACATE, voter, spare))
        HF_LOG_WARN("consensus", "replacing a silent voter with a spare",
                    "member=%" PRIu64 " silence_ms=%" PRIu64 " spare=%" PRIu64, voter, observed_silence_ms(c, voter),
                    spare);
}

/* Asks the members about a voter that is due. Returns why it is still a voter; NULL at the first question. */
static const char *inquire(struct hf_consensus *c, uint64_t voter, struct hf_inquiry *q)
{
    uint64_t spare;
    const char *why = find_obstacle(c, voter, &spare);

    if (why) {
        *q = (struct hf_inquiry){0};
        return why;
    }
    if (q->asked_ms != 0)
        why = q->is_denied ? "another member has heard from it" : "too few members have confirmed that it is silent";
    /* A leadership transfer makes the ticks more frequent. */
    if (q->asked_ms == 0 || hf_consensus_now(c) - q->asked_ms >= HF_STATUS_INTERVAL_MS / 2)
        ask_members(c, voter, q);
    return why;
}

/* Begins the second step, or returns why that is overdue. It does not depend on the setting, since the cluster lacks a
 * voter until then. */
static const char *fill(struct hf_consensus *c, uint64_t voter)
{
    struct hf_spares *sp = &c->membership->spares;
    bool is_patient;
    uint64_t spare;

    if (sp->vacant_ms == 0)
        sp->vacant_ms = hf_consensus_now(c);
    is_patient = hf_consensus_now(c) - sp->vacant_ms < FILL_PATIENCE_MS;
    spare = choose_spare(c, voter, is_patient);
    if (spare != 0 && hf_members_may_change(c) && hf_members_begin_replacement(c, HF_MEMBER_FILL, voter, spare))
        return NULL;
    if (!is_patient)
        return spare == 0 ? no_spare : busy;
    c->env->timer_start(c->env, &sp->timer, FILL_CHECK_MS);
    return NULL;
}

/* Returns the reason why *voter has not been replaced although that is due, or NULL. */
static const char *take_next_step(struct hf_consensus *c, uint64_t *voter)
{
    const char *why = NULL, *reason;

    if ((*voter = find_vacancy(c)) != 0)
        return fill(c, *voter);
    c->membership->spares.vacant_ms = 0;
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        struct hf_inquiry *q = inquiry_about(c, s->id);

        if (q && !is_due(c, s)) {
            *q = (struct hf_inquiry){0};
        } else if (q && (reason = inquire(c, s->id, q)) != NULL) {
            *voter = s->id;
            why = reason;
        }
    }
    return why;
}

static void report(struct hf_consensus *c, uint64_t voter, const char *why)
{
    struct hf_spares *sp = &c->membership->spares;
    char name[HF_MEMBER_NAME_BYTES + 1];
    int64_t ready = 0;

    sp->warning[0] = 0;
    if (why == no_spare && sp->explanation)
        why = sp->explanation;
    if (why)
        snprintf(sp->warning, sizeof sp->warning, "voter %s has not been replaced: %s",
                 hf_consensus_member_name(hf_consensus_server(c, voter), name), why);
    if (why && why != sp->logged)
        HF_LOG_WARN("consensus", "a silent voter has not been replaced", "member=%" PRIu64 " reason=\"%s\"", voter,
                    why);
    sp->logged = why;
    for (unsigned i = 0; i < c->raft.configuration.n && hf_consensus_is_leader(c); i++)
        ready += is_usable_spare(c, &c->raft.configuration.servers[i]) &&
                 hf_members_is_caught_up(c, &c->raft.configuration.servers[i]);
    hf_gauge_set(sp->ready, ready);
    hf_gauge_set(sp->blocked, why != NULL);
}

void hf_members_check_spares(struct hf_consensus *c)
{
    struct hf_spares *sp = &c->membership->spares;
    const char *why = NULL;
    uint64_t voter = 0;

    if (c->is_closing || c->has_failed || !c->is_raft_open)
        return;
    if (hf_consensus_is_leader(c)) {
        if (sp->term != hf_consensus_term(c)) {
            sp->term = hf_consensus_term(c);
            sp->since_ms = hf_consensus_now(c);
            sp->vacant_ms = 0;
        }
        why = take_next_step(c, &voter);
    }
    report(c, voter, why);
}

void hf_members_replacement_committed(struct hf_consensus *c, const struct hf_operation_state *op)
{
    struct hf_spares *sp = &c->membership->spares;
    char voter[HF_MEMBER_NAME_BYTES + 1], spare[HF_MEMBER_NAME_BYTES + 1];
    struct hf_slice objects[] = {hf_slice_str(hf_consensus_member_name(hf_consensus_server(c, op->target), voter)),
                                 hf_slice_str(hf_consensus_member_name(hf_consensus_server(c, op->other), spare))};
    bool is_first = op->op == HF_MEMBER_VACATE;

    hf_audit_write(&(struct hf_audit_event){.kind = HF_AUDIT_MEMBERS,
                                            .command = is_first ? "demote" : "replace",
                                            .objects = objects,
                                            .n_objects = is_first ? 1 : 2,
                                            .index = op->done_index,
                                            .term = op->done_term});
    sp->vacant_ms = 0;
    if (is_first) {
        c->env->timer_start(c->env, &sp->timer, 0);
        return;
    }
    if (op->target == op->other)
        return;
    hf_counter_add(sp->promotions, 1);
    if (strcmp(hf_consensus_zone(c, op->target), hf_consensus_zone(c, op->other)) == 0)
        HF_LOG_WARN("consensus", "a spare has replaced a voter", "voter=%s spare=%s", voter, spare);
    else
        HF_LOG_WARN("consensus", "a spare of another zone has replaced a voter; check the layout",
                    "voter=%s voter_zone=%s spare=%s spare_zone=%s voters_in_spare_zone=%u", voter,
                    hf_consensus_zone(c, op->target), spare, hf_consensus_zone(c, op->other),
                    voters_in_zone_of(c, op->other));
}

static void on_timer(struct hf_timer *timer)
{
    hf_members_check_spares(timer->data);
}

void hf_members_spares_init(struct hf_consensus *c)
{
    struct hf_spares *sp = &c->membership->spares;

    sp->timer = (struct hf_timer){.data = c, .cb = on_timer};
    sp->ready = hf_stats_gauge(c->stats, "raft_spares_ready", NULL,
                               "On the leader: spares that are connected and have caught up");
    sp->blocked = hf_stats_gauge(c->stats, "raft_replacement_blocked", NULL,
                                 "On the leader: 1 if a silent voter is due for replacement but cannot be replaced");
    sp->promotions =
        hf_stats_counter(c->stats, "raft_replacements_total", NULL, "Voters that this node has replaced with a spare");
}

void hf_members_set_spare_after(struct hf_consensus *c, uint64_t after_ms)
{
    c->membership->spares.after_ms = after_ms;
}

void hf_members_explain_no_spare(struct hf_consensus *c, const char *why)
{
    c->membership->spares.explanation = why;
}

uint64_t hf_members_voter_without_spare(struct hf_consensus *c)
{
    uint64_t voter;

    if (!hf_consensus_is_leader(c) || c->membership->spares.term != hf_consensus_term(c))
        return 0;
    voter = find_vacancy(c);
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (is_usable_spare(c, s))
            return 0;
        if (voter == 0 && is_due(c, s))
            voter = s->id;
    }
    return voter;
}

bool hf_members_awaits_spare(const struct hf_consensus *c, uint64_t id)
{
    const struct raft_server *s = hf_consensus_server(c, id);

    return find_vacancy(c) != 0 ||
           (s && s->role == RAFT_VOTER && c->membership->spares.after_ms != 0 && is_missing(c, id));
}

const char *hf_members_spare_warning(const struct hf_consensus *c)
{
    return c->membership->spares.warning;
}
