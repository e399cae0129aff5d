/* unknown.c: fails a run in which a client receives an UNKNOWN without a cause.
 *
 * A node that stays up and in touch with its leader learns the outcome of every write. The exceptions are derived here
 * from what the simulator has seen of the node and the request. The cause that the node reports is not consulted.
 *
 * A node is in touch with a shard while it runs, has a link to the leader of one term, and nothing between the two is
 * blocked. That alone does not show that the shard has a majority and working disks, so time counts only in rounds: a
 * round ends when the leader, and the node if it is a member, have applied what the leader had when the round began. */
#include "apply/halt.h"
#include "command/nest.h"
#include "command/ops.h"
#include "command/slot.h"
#include "dispatch/internal.h"
#include "entry/marks.h"
#include "mesh/internal.h"
#include "replica/internal.h"
#include "sim/sim.h"
#include "transaction/ops.h"

#include <inttypes.h>
#include <string.h>

/* A node that has been in touch for this long and for STEADY_ROUNDS knows every earlier outcome. */
#define STEADY_MS 1000u
/* unknown-timeout and no-leader-timeout, on a clock that is fast. */
#define TIMEOUT_MIN_MS (UNKNOWN_TIMEOUT_MS - UNKNOWN_TIMEOUT_MS / 16)

static struct sim *watched; /* --wrap passes no context */

void hf_sim_unknown_watch(struct sim *s)
{
    watched = s;
}

static void each_request(struct sim *s, void (*cb)(struct sim *s, struct request *r, const void *data),
                         const void *data)
{
    const struct {
        struct client *first;
        unsigned n;
    } groups[] = {{s->clients, CLIENTS},
                  {s->consumers, GROUP_CLIENTS},
                  {s->producers, KAFKA_CLIENTS},
                  {&s->visitor, 1},
                  {&s->operator, 1}};

    for (size_t g = 0; g < sizeof groups / sizeof groups[0]; g++)
        for (struct client *c = groups[g].first; c < groups[g].first + groups[g].n; c++)
            for (unsigned i = 0; i < c->n_busy; i++)
                cb(s, c->busy[i], data);
}

/* ---- what happens to a request ------------------------------------------------------------------------ */

static struct shard *foreign_shard(const struct sim *s, struct hf_foreign_shard *foreign)
{
    return hf_sim_shard(s, HF_CONTAINER_OF(foreign, struct other, foreign)->id);
}

static void begin_attempt(struct sim *s, struct request *r, struct hf_link *link, uint64_t term)
{
    const struct node *n = &s->nodes[r->client->at];
    struct hf_foreign_shard *foreign = r->req.lane->d->foreign;
    struct shard *sh = foreign ? foreign_shard(s, foreign) : n->shard;
    /* A blocking command is repeated to learn what its earlier attempts have taken. */
    bool continues = r->req.command->waits && r->attempt.ms != 0;

    r->attempt = (struct hf_sim_attempt){.ms = continues ? r->attempt.ms : hf_sim_now_ms(s),
                                         .term = term,
                                         .link = link,
                                         .shard = sh,
                                         .steady_ms = sh ? n->touch[sh->number].steady_ms : 0,
                                         .is_forwarded = link != NULL,
                                         .is_foreign = foreign != NULL,
                                         .has_lost_link = continues && r->attempt.has_lost_link};
}

struct sending {
    const struct hf_proxy_call *call;
    struct hf_link *link;
    uint64_t term;
};

static void note_sending(struct sim *s, struct request *r, const void *data)
{
    const struct sending *sending = data;

    if (sending->call == &r->req.op.call)
        begin_attempt(s, r, sending->link, sending->term);
}

int __real_hf_proxy_send(struct hf_proxy *p, struct hf_link *link, uint64_t connection, uint64_t term,
                         const struct hf_args *args, struct hf_proxy_call *call);
int __wrap_hf_proxy_send(struct hf_proxy *p, struct hf_link *link, uint64_t connection, uint64_t term,
                         const struct hf_args *args, struct hf_proxy_call *call);

int __wrap_hf_proxy_send(struct hf_proxy *p, struct hf_link *link, uint64_t connection, uint64_t term,
                         const struct hf_args *args, struct hf_proxy_call *call)
{
    int rc = __real_hf_proxy_send(p, link, connection, term, args, call);

    if (watched && rc == 0)
        each_request(watched, note_sending, &(struct sending){call, link, term});
    return rc;
}

/* The leader's own writes are noticed within a turn. */
static void note_proposal(struct sim *s, struct request *r, const void *data)
{
    const struct hf_lane *lane = r->req.state == REQ_STARTED || r->req.state == REQ_DELAYED ? r->req.lane : NULL;

    (void)data;
    if (lane && (lane->kind == KIND_WRITE || lane->kind == KIND_SQL) &&
        (r->attempt.is_forwarded || r->attempt.term != lane->term))
        begin_attempt(s, r, NULL, lane->term);
}

static void note_lost_link(struct sim *s, struct request *r, const void *link)
{
    (void)s;
    r->attempt.has_lost_link |= r->attempt.link == link;
}

void __real_hf_proxy_on_link_down(struct hf_proxy *p, struct hf_link *link);
void __wrap_hf_proxy_on_link_down(struct hf_proxy *p, struct hf_link *link);

void __wrap_hf_proxy_on_link_down(struct hf_proxy *p, struct hf_link *link)
{
    if (watched)
        each_request(watched, note_lost_link, link);
    for (unsigned i = 0; watched && i < watched->n_all; i++)
        for (unsigned k = 0; k < watched->n_shards; k++)
            if (watched->nodes[i].touch[k].link == link)
                watched->nodes[i].touch[k].term = 0;
    __real_hf_proxy_on_link_down(p, link);
}

/* ---- what happens to a node --------------------------------------------------------------------------- */

static uint64_t applied_index(const struct node *n)
{
    return hf_state_applied_index(hf_replica_state(n->node));
}

struct delivery {
    const struct node *node;
    const struct hf_log_entry *entry;
};

static void note_lacking_spare(struct sim *s, struct request *r, const void *data)
{
    const struct delivery *to = data;
    const struct hf_proxy_call *call = &r->req.op.call;
    struct hf_marks_reader marks = hf_marks_reader(hf_slice(to->entry->data, to->entry->len));

    if (&s->nodes[r->client->at] != to->node || !r->attempt.is_forwarded)
        return;
    while (hf_marks_next(&marks))
        r->attempt.lacks_spare |=
            marks.mark.stream == call->stream_id && hf_proxy_number(call->sequence) - marks.mark.number < marks.count;
}

/* A repaired state builds no replies until it has caught up (R982), which concerns only the calls that these entries
 * mark. The first entry is a gap for all calls, because delivery has returned to the index of the copy. */
static void note_catching_up(struct sim *s, struct node *n, const struct hf_log_entry *e)
{
    if (n->delivery.catch_up_ms < n->delivery.gap_ms)
        n->delivery.gap_ms = hf_sim_now_ms(s);
    n->delivery.catch_up_ms = hf_sim_now_ms(s);
    if (e->type == HF_ENTRY_COMMAND)
        each_request(s, note_lacking_spare, &(struct delivery){n, e});
}

void hf_sim_note_delivery(struct sim *s, struct node *n, const struct hf_log_entry *e)
{
    if (e->index > n->delivery.index + 1)
        n->delivery.gap_ms = hf_sim_now_ms(s);
    if (n->node && !hf_healer_is_serving(n->node->healer))
        note_catching_up(s, n, e);
    if (e->term != n->delivery.term)
        n->delivery.term_index = e->index;
    n->delivery.index = e->index;
    n->delivery.term = e->term;
}

/* A copy takes the place of entries, and a state that is suspended, found wrong or halted for a fork computes no
 * replies. */
static void look_at_delivery(struct sim *s, struct node *n)
{
    const struct hf_state *st = hf_replica_state(n->node);

    if (applied_index(n) > n->delivery.index || hf_state_is_suspended(st) || hf_state_halt(st) ||
        hf_integrity_is_state_bad(hf_replica_integrity(n->node)))
        n->delivery.gap_ms = hf_sim_now_ms(s);
    if (applied_index(n) > n->delivery.index)
        n->delivery.index = applied_index(n);
    if (applied_index(n) >= n->delivery.term_index)
        n->delivery.applied_term = n->delivery.term;
}

static const struct hf_link *foreign_link(const struct node *n, const struct node *leader)
{
    struct other *o = n->node->mesh ? n->node->mesh->others[leader->shard->id] : NULL;

    return o && o->is_reached && o->foreign.leader == leader->id ? o->foreign.link(&o->foreign, leader->id) : NULL;
}

/* *link remains NULL if the node is the leader. */
static bool reaches(struct sim *s, const struct node *n, const struct node *leader, const struct hf_link **link)
{
    struct hf_consensus *c = hf_replica_consensus(n->node);

    if (!leader || !hf_sim_is_running(leader) || !hf_sim_is_running(n) ||
        hf_sim_world_is_cut(s->world, n->number, leader->number))
        return false;
    if (n == leader)
        return true;
    if (n->shard != leader->shard)
        *link = foreign_link(n, leader);
    else if (hf_consensus_term(c) == hf_consensus_term(hf_replica_consensus(leader->node)))
        *link = hf_consensus_proxy_link(c, hf_consensus_leader(c));
    return *link != NULL;
}

static void look_at_touch(struct sim *s, struct node *n, const struct shard *sh, const struct node *leader)
{
    struct hf_sim_touch *t = &n->touch[sh->number];
    const struct hf_link *link = NULL;
    uint64_t now = hf_sim_now_ms(s);
    uint64_t term = n->node && reaches(s, n, leader, &link) ? hf_consensus_term(hf_replica_consensus(leader->node)) : 0;

    if (term != 0)
        t->last_ms = now;
    if (term == 0 || term != t->term || link != t->link) {
        *t = (struct hf_sim_touch){
            .term = term, .link = link, .since_ms = now, .last_ms = t->last_ms, .steady_ms = t->steady_ms};
        return;
    }
    if (applied_index(leader) < t->awaited || (n->shard == sh && applied_index(n) < t->awaited))
        return;
    t->awaited = hf_consensus_last_index(hf_replica_consensus(leader->node));
    t->round_ms[t->n_rounds++ % STEADY_ROUNDS] = now;
    if (t->n_rounds >= STEADY_ROUNDS && now >= t->since_ms + STEADY_MS) {
        uint64_t began_ms = t->round_ms[t->n_rounds % STEADY_ROUNDS];

        t->steady_ms = began_ms < now - STEADY_MS ? began_ms : now - STEADY_MS;
    }
}

/* A node records no marks for other shards while it catches up after a repair. */
static uint64_t record_gap_ms(const struct node *n)
{
    return n->delivery.gap_ms > n->delivery.catch_up_ms ? n->delivery.gap_ms : n->delivery.catch_up_ms;
}

void hf_sim_unknown_turn(struct sim *s)
{
    if (!s->explains_unknown)
        return;
    each_request(s, note_proposal, NULL);
    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].node)
            look_at_delivery(s, &s->nodes[i]);
    for (unsigned k = 0; k < s->n_shards; k++) {
        const struct node *leader = hf_sim_leader_of(s, s->shards[k]);

        if (leader && record_gap_ms(leader) > s->shards[k]->leader_gap_ms)
            s->shards[k]->leader_gap_ms = record_gap_ms(leader);
        for (unsigned i = 0; i < s->n_all; i++)
            look_at_touch(s, &s->nodes[i], s->shards[k], leader);
    }
}

/* ---- the causes --------------------------------------------------------------------------------------- */

/* The log that the node has applied shows that the attempt has run, or that it never will. */
static bool is_decided(const struct node *n, const struct request *r)
{
    return !r->attempt.is_foreign && !r->req.command->waits && n->delivery.applied_term > r->attempt.term;
}

/* The whole timeout has passed, and the node was not steadily in touch with this shard in any part of it. */
static bool was_cut_off(const struct sim *s, const struct node *n, const struct shard *sh, uint64_t since_ms)
{
    uint64_t now = hf_sim_now_ms(s);

    return now >= since_ms + TIMEOUT_MIN_MS && n->touch[sh->number].steady_ms < now - TIMEOUT_MIN_MS;
}

/* The leader's own reply could not be expected any more. */
static bool is_reply_lost(struct sim *s, const struct node *n, const struct request *r)
{
    const struct hf_sim_attempt *a = &r->attempt;
    const struct node *leader = a->shard ? hf_sim_leader_of(s, a->shard) : NULL;

    return a->is_forwarded &&
           (a->has_lost_link || !leader || hf_consensus_term(hf_replica_consensus(leader->node)) != a->term ||
            leader->delivery.gap_ms >= a->ms || was_cut_off(s, n, a->shard, a->ms));
}

/* For another shard, the time limit begins when the node loses its leader, even before the attempt (R530). */
static bool is_shard_down(const struct sim *s, const struct node *n, const struct hf_sim_attempt *a)
{
    return a->is_foreign && hf_sim_now_ms(s) >= n->touch[a->shard->number].last_ms + TIMEOUT_MIN_MS;
}

/* A leader of another shard has no marks from before its start or its last gap. The client's node asks for those since
 * the last index that it has heard of, which is announced once a second. */
static bool lacks_record(struct sim *s, const struct request *r)
{
    const struct hf_sim_attempt *a = &r->attempt;
    const struct node *leader = a->shard ? hf_sim_leader_of(s, a->shard) : NULL;

    return !a->shard || a->shard->leader_gap_ms >= a->steady_ms || (leader && record_gap_ms(leader) >= a->steady_ms);
}

static bool has_lost_touch(const struct sim *s, const struct node *n, uint64_t since_ms)
{
    for (unsigned k = 0; k < s->n_shards; k++)
        if (hf_sim_has_nodes(s, s->shards[k]) &&
            (n->touch[k].term == 0 || n->touch[k].since_ms >= since_ms || was_cut_off(s, n, s->shards[k], since_ms)))
            return true;
    return false;
}

/* `data` is the outermost command. SQL reaches the common state only through a script in hf_commands, which only the
 * function `change` of work_timers.c queues for a client. A session may repeat the reply of an attempt that did. */
static bool may_change_common_state(void *data, const struct hf_command *row, const struct hf_args *args)
{
    struct hf_slice last = args->at[args->n - 1];

    if (row->flags & HF_CMD_SQL)
        return ((const struct hf_command *)data)->op == HF_OP_ONCE ||
               memmem(last.ptr, last.len, "CALL change(", strlen("CALL change(")) != NULL;
    return row->flags & HF_CMD_COMMON || row->doc.group == HF_GROUP_SCRIPTING || row->op == HF_OP_SETTING ||
           row->op == HF_OP_TRANSACTION_INIT || row->op == HF_OP_TRANSACTION_ADD || row->op == HF_OP_TRANSACTION_END;
}

/* The leader of shard 0 may keep its reply until the other shards have the change. */
static bool may_be_delayed(const struct sim *s, const struct request *r)
{
    return s->was_sharded && r->attempt.shard == s->shards[0] && r->realm == 0 &&
           hf_nested_find(r->req.command, &r->req.args, may_change_common_state, (void *)r->req.command);
}

/* The other shard's leader has not applied the entries that it had when the node reached it. */
static bool has_not_recovered(const struct sim *s, const struct node *n)
{
    for (unsigned k = 1; k < s->n_shards; k++)
        if (hf_sim_has_nodes(s, s->shards[k]) && n->touch[k].n_rounds <= 1)
            return true;
    return false;
}

/* A shard that has just returned still lacks earlier changes, so the leader does not wait for it. */
static bool is_unconfirmed(struct sim *s, const struct request *r)
{
    const struct node *leader = hf_sim_leader_of(s, s->shards[0]);

    return !leader || has_lost_touch(s, leader, r->attempt.ms - hf_min_u64(r->attempt.ms, STEADY_MS)) ||
           has_not_recovered(s, leader);
}

/* Returns TALLIES if there is none. */
static enum hf_sim_tally find_cause(struct sim *s, const struct node *n, const struct request *r)
{
    const struct hf_sim_attempt *a = &r->attempt;

    if (!(r->req.command->flags & HF_CMD_WRITE))
        return TALLIES;
    if (n->has_failed || n->is_ending || n->wants_restart)
        return TALLY_UNKNOWN_STOP;
    if (s->was_sharded && (r->slot == HF_SLOT_SEVERAL || r->slot == HF_SLOT_ALL) && has_lost_touch(s, n, r->started_ms))
        return TALLY_UNKNOWN_PARTS;
    if (!a->is_foreign && n->delivery.gap_ms >= (a->ms != 0 ? a->ms - TURN_MS : r->started_ms) &&
        (!a->is_forwarded || is_reply_lost(s, n, r)))
        return TALLY_UNKNOWN_GAP;
    if (a->ms == 0)
        return TALLIES;
    if (a->lacks_spare && is_reply_lost(s, n, r))
        return TALLY_UNKNOWN_GAP;
    if (a->is_foreign && lacks_record(s, r) && is_reply_lost(s, n, r))
        return TALLY_UNKNOWN_FOREIGN;
    if (may_be_delayed(s, r) && (is_reply_lost(s, n, r) || is_unconfirmed(s, r)))
        return TALLY_UNKNOWN_OPAQUE;
    if (a->shard && (was_cut_off(s, n, a->shard, a->ms) || is_shard_down(s, n, a)) && !is_decided(n, r))
        return TALLY_UNKNOWN_CUT;
    return TALLIES;
}

void hf_sim_explain_unknown(struct sim *s, struct request *r, struct hf_slice text)
{
    struct node *n = &s->nodes[r->client->at];
    const struct hf_sim_attempt *a = &r->attempt;
    uint64_t applied_term = n->delivery.applied_term;
    enum hf_sim_tally cause;

    if (!s->explains_unknown)
        return;
    if (a->ms == 0 && r->req.entry != 0) /* it was proposed and applied within one turn */
        r->attempt = (struct hf_sim_attempt){.ms = r->started_ms, .term = r->req.term, .shard = n->shard};
    look_at_delivery(s, n);
    n->delivery.applied_term = applied_term; /* the node has a turn to act on it */
    cause = find_cause(s, n, r);
    if (cause != TALLIES) {
        s->tally[cause]++;
        return;
    }
    hf_sim_complain(s,
                    "client %u at node %u: nothing explains the reply to %s, which was %s in term %" PRIu64
                    " at %" PRIu64 " ms; the node has applied term %" PRIu64 ", and was in touch at %" PRIu64
                    " ms: %.*s",
                    r->client->number, n->number + 1, r->bytes,
                    a->is_foreign     ? "sent to another shard"
                    : a->is_forwarded ? "forwarded"
                                      : "proposed",
                    a->term, a->ms, applied_term, a->shard ? n->touch[a->shard->number].steady_ms : 0, (int)text.len,
                    (const char *)text.ptr);
}
