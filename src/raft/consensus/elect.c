/* elect.c: elections on slow disks. A node must store its vote before it does anything else (R13), which takes two
 * consecutive syncs. An election needs that on the candidate and then on a voter. The core does not account for this
 * time, and would start the next election too early. The countermeasures are:
 *
 *   - The election timer is paused while term and vote are being stored.
 *   - A node that has stored them waits as long as the others need for theirs. Members report that time
 *     (HF_MSG_PACE). If a disk has become slower since, the delay of the reply shows it; while there is no reply, the
 *     estimate doubles with each attempt.
 *   - A candidate that times out runs another pre-vote before it starts the next term. libraft does not, so two nodes
 *     that store their votes at the same time would repeat that forever.
 *   - A node that has just voted grants no pre-vote to another candidate until the winner could have been heard.
 *   - A member with a slow disk lets members with faster disks campaign first.
 *
 * These rules only delay the core's timeouts. They neither grant nor shorten any vote or promise: lease promises (R7,
 * R10) delay the same timer, and the later deadline applies. The delays are bounded by the time after which a node
 * gives up on its disk. On a disk that syncs in milliseconds, they are milliseconds. */
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* A slow disk is probed at this interval, because there may be no other write that would show its recovery. */
#define PROBE_MS 30000u

bool hf_consensus_is_other_voter(const struct hf_consensus *c, const struct hf_other *o)
{
    const struct raft_server *s = o->id != 0 ? hf_consensus_server(c, o->id) : NULL;

    return s && s->role == RAFT_VOTER && hf_peers_link(c->peers, o->id, HF_CHANNEL_RAFT) != NULL;
}

/* Returns how long the other connected voters need until enough of them have stored their votes to form a majority with
 * ours. That is the time of the slowest among the fastest ones. */
static uint64_t others_vote_ms(const struct hf_consensus *c)
{
    uint64_t times[HF_MEMBERS_MAX];
    uint32_t n = 0, needed = hf_consensus_voters(c) / 2;

    for (uint32_t i = 0; i < c->n_others && n < HF_MEMBERS_MAX; i++) {
        uint64_t ms = c->others[i].vote_ms;
        uint32_t at = n;

        if (!hf_consensus_is_other_voter(c, &c->others[i]))
            continue;
        for (n++; at > 0 && times[at - 1] > ms; at--)
            times[at] = times[at - 1];
        times[at] = ms;
    }
    if (n == 0 || needed == 0)
        return 0;
    return times[(needed < n ? needed : n) - 1];
}

/* The limit on any estimate that is based on a single slow sync. */
static uint64_t few_timeouts_ms(const struct hf_consensus *c)
{
    return 4ull * c->config.election_timeout_ms;
}

/* Returns how long this node delays its campaign because another voter has a much faster disk. */
uint64_t hf_consensus_modesty_ms(const struct hf_consensus *c)
{
    uint64_t own = hf_journal_vote_usual_ms(c->journal), best = own, most = 2ull * c->config.election_timeout_ms;

    if (own < HF_VOTE_SLOW_MS)
        return 0;
    for (uint32_t i = 0; i < c->n_others; i++)
        if (c->others[i].has_pace && c->others[i].vote_ms < best && hf_consensus_is_other_voter(c, &c->others[i]))
            best = c->others[i].vote_ms;
    if (best * 2 > own)
        return 0;
    return own - best < most ? own - best : most;
}

/* Returns the time of a follower's or candidate's election timeout, including extensions. */
uint64_t hf_consensus_election_due_ms(const struct hf_consensus *c)
{
    const struct hf_pace *p = &c->pace;
    uint64_t due = raft_timeout(&c->raft);

    if (c->raft.election_timer_start == p->timer_start_ms)
        due += p->held_ms + p->others_ms;
    if (c->raft.election_timer_start == p->yields_timer_ms)
        due += p->yields_ms;
    return due;
}

/* Called right after the start. The time spent opening journal and state counts towards the first election timeout. At
 * least one heartbeat interval remains, in which an existing leader can be heard, plus a random part that keeps the
 * members' timeouts apart. */
void hf_consensus_count_opening(struct hf_consensus *c)
{
    uint64_t opening = c->raft.election_timer_start - c->locked_ms, timeout, left;

    if (c->raft.state != RAFT_FOLLOWER)
        return;
    timeout = raft_timeout(&c->raft) - c->raft.election_timer_start;
    left = c->config.heartbeat_ms + (timeout - c->config.election_timeout_ms) / 4;
    c->raft.election_timer_start -= opening + left < timeout ? opening : timeout - left;
    hf_consensus_arm(c);
}

/* A pre-vote request that arrived while this node still had a leader was denied, and its sender would take up to two
 * election timeouts to repeat it. Process it again now, as if the network had delayed it. */
static void hear_again(struct hf_consensus *c)
{
    struct raft_message m = {.type = RAFT_REQUEST_VOTE, .request_vote = c->pace.pre_vote_request};
    struct hf_buf buf = {0};

    if (c->pace.pre_vote_ms == 0 || hf_consensus_now(c) - c->pace.pre_vote_ms > c->config.election_timeout_ms ||
        m.request_vote.term != raft_current_term(&c->raft) + 1)
        return;
    hf_codec_put_message(&buf, &m);
    hf_consensus_dispatch(c, m.request_vote.candidate_id, HF_MSG_REQUEST_VOTE, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

/* Called at a follower's election timeout. Returns whether it lets others campaign first. If so, it forgets its leader
 * so that it can vote; otherwise the core would deny their requests until it campaigns itself. */
bool hf_consensus_yields(struct hf_consensus *c)
{
    const struct raft_server *self = hf_consensus_server(c, c->config.node_id);
    struct hf_pace *p = &c->pace;
    uint64_t ms;

    if (c->raft.state != RAFT_FOLLOWER || !self || self->role != RAFT_VOTER || c->install.is_active ||
        p->yields_timer_ms == c->raft.election_timer_start)
        return false;
    /* These nodes campaign only after the others have failed, which may lack some of their entries (R70, R797). */
    ms = c->suspension.is_active || (c->mute_term != 0 && c->mute_term == c->raft.current_term)
             ? 3ull * c->config.election_timeout_ms + 4 * others_vote_ms(c)
             : hf_consensus_modesty_ms(c);
    if (ms == 0)
        return false;
    p->yields_timer_ms = c->raft.election_timer_start;
    p->yields_ms = ms;
    c->raft.follower_state.current_leader.id = 0;
    c->leader_id = 0;
    hf_consensus_after_step(c);
    if (hf_consensus_can_step(c))
        hear_again(c);
    return true;
}

static bool is_campaigning(const struct hf_consensus *c)
{
    return c->raft.state == RAFT_CANDIDATE && !c->raft.candidate_state.in_pre_vote;
}

void hf_consensus_vote_begins(struct hf_consensus *c)
{
    c->pace.held_since_ms = hf_consensus_now(c);
}

/* Called when term and vote are durable, before the held messages are sent. */
void hf_consensus_vote_stored(struct hf_consensus *c)
{
    struct hf_pace *p = &c->pace;
    uint64_t now = hf_consensus_now(c), own = now - p->held_since_ms, others = others_vote_ms(c);

    if (c->raft.election_timer_start != p->timer_start_ms) {
        p->timer_start_ms = c->raft.election_timer_start;
        p->held_ms = 0;
    }
    p->stored_ms = now;
    p->held_ms += own;
    /* Their reports may be outdated: if our disk has become slow, all may have. Or it has stalled only once. */
    if (others < own)
        others = own < few_timeouts_ms(c) ? own : few_timeouts_ms(c);
    p->others_ms = others + others / 2; /* sync times vary */
    if (is_campaigning(c)) {
        p->asked_ms = now;
        p->asked_term = raft_current_term(&c->raft);
    }
    hf_consensus_tell_pace(c);
}

/* Called at a candidate's election timeout. A voter that has not replied may still be storing its vote. */
void hf_consensus_campaign_again(struct hf_consensus *c)
{
    uint64_t waited = hf_consensus_now(c) - c->pace.asked_ms;

    if (!is_campaigning(c))
        return;
    for (uint32_t i = 0; i < c->n_others; i++) {
        struct hf_other *o = &c->others[i];

        if (o->voted_term == c->pace.asked_term || !hf_consensus_is_other_voter(c, o) || 2 * waited <= o->vote_ms)
            continue;
        o->vote_ms = 2 * waited < HF_DISK_HUNG_EXIT_MS ? (uint32_t)(2 * waited) : HF_DISK_HUNG_EXIT_MS;
    }
    /* Return to the pre-vote phase. The timeout event that follows then starts an election that changes neither term
     * nor vote until a majority would vote for this node. */
    c->raft.candidate_state.in_pre_vote = true;
}

static bool have_all_answered(const struct hf_consensus *c)
{
    for (uint32_t i = 0; i < c->n_others; i++)
        if (c->others[i].voted_term != c->pace.asked_term && hf_consensus_is_other_voter(c, &c->others[i]))
            return false;
    return true;
}

/* Records a reply to a vote request, even a late one. */
void hf_consensus_note_vote(struct hf_consensus *c, uint64_t from, const struct raft_request_vote_result *m)
{
    struct hf_other *o = hf_consensus_other(c, from);
    uint64_t ms = hf_consensus_now(c) - c->pace.asked_ms;

    if (!o || m->pre_vote || c->pace.asked_term == 0 || m->term != c->pace.asked_term ||
        o->voted_term == c->pace.asked_term)
        return;
    o->voted_term = m->term;
    if (m->vote_granted && ms > o->vote_ms)
        o->vote_ms = ms < HF_DISK_HUNG_EXIT_MS ? (uint32_t)ms : HF_DISK_HUNG_EXIT_MS;
    if (is_campaigning(c) && have_all_answered(c))
        c->pace.others_ms = 0; /* won or lost: no reply is outstanding */
}

/* Whether to ignore a pre-vote request because this node has just stored a vote for another candidate. That candidate
 * may have won by now, and would soon lose its majority to the election for the next term. */
bool hf_consensus_awaits_winner(const struct hf_consensus *c, const struct raft_request_vote *m)
{
    const struct hf_pace *p = &c->pace;
    uint64_t voted_for = raft_voted_for(&c->raft);

    return m->pre_vote && voted_for != 0 && voted_for != m->candidate_id &&
           c->raft.election_timer_start == p->timer_start_ms &&
           hf_consensus_now(c) < p->stored_ms + p->others_ms + c->config.heartbeat_ms;
}

/* ---- disk speed --------------------------------------------------------------------------------------- */

void hf_consensus_send_pace(struct hf_consensus *c, uint64_t to)
{
    struct hf_buf buf = {0};
    struct hf_other *o = hf_consensus_other(c, to);
    uint64_t ms = hf_journal_vote_ms(c->journal);
    uint32_t pressure = hf_consensus_own_pressure(c);

    if (o)
        o->sent_pressure = pressure;
    hf_buf_put_u32(&buf, ms < HF_DISK_HUNG_EXIT_MS ? (uint32_t)ms : HF_DISK_HUNG_EXIT_MS);
    hf_buf_put_u16(&buf, (uint16_t)pressure);
    if (hf_peers_link(c->peers, to, HF_CHANNEL_RAFT))
        hf_consensus_send_simple(c, to, HF_MSG_PACE, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

void hf_consensus_on_pace(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint32_t ms = hf_read_u32(&r), pressure = hf_read_u16(&r);
    struct hf_other *o = hf_consensus_other(c, from);

    if (r.failed || !o)
        return;
    o->vote_ms = ms < HF_DISK_HUNG_EXIT_MS ? ms : HF_DISK_HUNG_EXIT_MS;
    o->has_pace = true;
    o->pressure = pressure;
}

/* Returns the time after which a write counts as hung (R23): two election timeouts, or four syncs of a disk that is
 * consistently slow. A single slow sync may have been a stall, so it extends the time only slightly. */
uint64_t hf_consensus_hung_ms(const struct hf_consensus *c)
{
    uint64_t ms = 2ull * c->config.election_timeout_ms, once_ms = 2 * hf_journal_vote_ms(c->journal);
    uint64_t always_ms = 2 * hf_journal_vote_usual_ms(c->journal);

    if (once_ms > few_timeouts_ms(c))
        once_ms = few_timeouts_ms(c);
    if (always_ms > HF_DISK_HUNG_EXIT_MS / 2)
        always_ms = HF_DISK_HUNG_EXIT_MS / 2;
    ms = ms > once_ms ? ms : once_ms;
    return ms > always_ms ? ms : always_ms;
}

void hf_consensus_describe_pace(const struct hf_consensus *c, char *out, size_t size)
{
    uint64_t ms = hf_journal_vote_usual_ms(c->journal);

    out[0] = 0;
    if (ms >= HF_VOTE_SLOW_MS)
        snprintf(out, size, "votes take %" PRIu64 " ms to store", ms);
}

/* Logs when the disk becomes slow, becomes slower still, or recovers. */
void hf_consensus_tell_pace(struct hf_consensus *c)
{
    struct hf_pace *p = &c->pace;
    uint64_t ms = hf_journal_vote_usual_ms(c->journal), now = hf_consensus_now(c);
    char text[64];

    if (ms >= HF_VOTE_SLOW_MS && ms >= 2 * p->logged_vote_ms) {
        hf_consensus_describe_pace(c, text, sizeof text);
        HF_LOG_WARN("consensus", text, "dir=%s reason=\"the disk syncs slowly, so elections take longer\"", c->dir);
        p->logged_vote_ms = ms;
    } else if (p->logged_vote_ms != 0 && ms < HF_VOTE_SLOW_MS) {
        HF_LOG_INFO("consensus", "votes are stored quickly again", "ms=%" PRIu64, ms);
        p->logged_vote_ms = 0;
    }
    if (p->logged_vote_ms == 0 || hf_consensus_leader(c) == 0) { /* an election would wait for the probe */
        p->probed_ms = now;
    } else if (now - p->probed_ms >= PROBE_MS) {
        p->probed_ms = now;
        hf_journal_probe(c->journal);
    }
}
