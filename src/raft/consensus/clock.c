/* clock.c: the exchange of clock readings between members.
 *
 *   HF_MSG_CLOCK  i64 wall clock in ms
 *                 i64 cluster clock in ms; 0 = unknown to the sender
 *                 u64 term of the leader from which the sender has that reading
 *                 u32 number of times that the sender saw its wall clock being set
 *
 * The message is sent with every status, on a new link, after the wall clock was set, before each vote, and when a
 * leader starts using its clock. So every node that has an entry stamped by a leader's clock knows that clock, and
 * every new leader has learned it from a voter.
 *
 * Each reported wall clock is stored with our boot clock at that moment, so setting our wall clock does not move the
 * others. A delayed message reports too early a time; therefore a reading moves back at once only if that clock was
 * set.
 *
 * No single wall clock is trusted. Log time is corrected only when a majority of the voters disagrees with it, and by
 * the smallest amount within that majority. A minority that is wrong or silent has no effect. */
#include "consensus/internal.h"

#include <inttypes.h>
#include <stdckdint.h>
#include <stdlib.h>

/* A wall clock that has not been reported for this long no longer counts. */
#define VOICE_MS (10ull * HF_STATUS_INTERVAL_MS)
/* How often a node checks its wall clock, and the largest change that counts as slewing rather than as a step. */
#define LOOK_MS 100u
#define STEP_MS 50
/* How far one message may move back a clock that was not set: our boot clock may be the faster one. */
#define BACK_MS 100
/* Times after the year 36812 are implausible, and could overflow here. */
#define WALL_MS_MAX (INT64_C(1) << 50)
/* A clock that is further than this from the median is logged... */
#define FAR_MS 1000
/* ... and logged again at this interval while it remains so. */
#define FAR_NEWS_MS 3600000u

void hf_consensus_send_clock(struct hf_consensus *c, uint64_t to)
{
    struct hf_buf buf = {0};
    uint64_t term = 0;

    hf_buf_put_u64(&buf, (uint64_t)c->env->wall_ms(c->env));
    hf_buf_put_u64(&buf, c->events.cluster_clock ? (uint64_t)c->events.cluster_clock(c->events.data, &term) : 0);
    hf_buf_put_u64(&buf, term);
    hf_buf_put_u32(&buf, c->wall_steps);
    if (hf_peers_link(c->peers, to, HF_CHANNEL_RAFT))
        hf_consensus_send_simple(c, to, HF_MSG_CLOCK, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

static void hear_wall(struct hf_consensus *c, struct hf_other *o, int64_t wall_ms, bool is_set)
{
    uint64_t now = hf_consensus_now(c);
    int64_t least_ms = o->wall_ms + (int64_t)(now - o->wall_heard_ms) - BACK_MS;

    if (wall_ms < -WALL_MS_MAX || wall_ms > WALL_MS_MAX)
        return;
    if (!is_set && o->wall_heard_ms != 0 && now - o->wall_heard_ms <= VOICE_MS && wall_ms < least_ms)
        wall_ms = least_ms;
    o->wall_ms = wall_ms;
    o->wall_heard_ms = now;
}

void hf_consensus_tell_clock(struct hf_consensus *c)
{
    for (uint32_t i = 0; i < c->n_others; i++)
        hf_consensus_send_clock(c, c->others[i].id);
}

static void look_at_clock(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;
    int64_t distance_ms = c->env->wall_ms(c->env) - (int64_t)hf_consensus_now(c);

    if (llabs(distance_ms - c->wall_distance_ms) > STEP_MS) {
        c->wall_steps++;
        c->wall_distance_ms = distance_ms;
        hf_consensus_tell_clock(c);
    }
    c->env->timer_start(c->env, &c->clock_timer, LOOK_MS);
}

void hf_consensus_start_clock(struct hf_consensus *c)
{
    c->clock_timer = (struct hf_timer){.data = c, .cb = look_at_clock, .is_lax = true};
    c->wall_steps = (uint32_t)c->env->boot_ns(c->env); /* differs from the count of the previous process */
    look_at_clock(&c->clock_timer);
}

void hf_consensus_on_clock(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    int64_t wall_ms = (int64_t)hf_read_u64(&r), clock_ms = (int64_t)hf_read_u64(&r);
    uint64_t term = hf_read_u64(&r);
    uint32_t steps = hf_read_u32(&r);
    struct hf_other *o = hf_consensus_other(c, from);

    if (!hf_reader_done(&r) || !o)
        return;
    hear_wall(c, o, wall_ms, steps != o->wall_steps);
    o->wall_steps = steps;
    if (clock_ms > 0 && c->events.on_cluster_clock)
        c->events.on_cluster_clock(c->events.data, clock_ms, term, from == hf_consensus_leader(c));
}

/* Computes the member's wall clock minus ours. Returns false if the member has not reported it recently. */
static bool wall_distance(const struct hf_consensus *c, const struct hf_other *o, int64_t *out)
{
    uint64_t now = hf_consensus_now(c);

    if (o->wall_heard_ms == 0 || now - o->wall_heard_ms > VOICE_MS)
        return false;
    *out = o->wall_ms + (int64_t)(now - o->wall_heard_ms) - c->env->wall_ms(c->env);
    return true;
}

/* Collects (wall clock - ours) of the voters recently heard from, including this node, in ascending order. */
static uint32_t voices(const struct hf_consensus *c, int64_t out[HF_MEMBERS_MAX], uint32_t *n_voters)
{
    uint32_t n = 0;

    *n_voters = 0;
    for (unsigned i = 0; i < c->raft.configuration.n && *n_voters < HF_MEMBERS_MAX; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        bool is_heard = s->id == c->config.node_id;
        int64_t v = 0;

        if (s->role != RAFT_VOTER)
            continue;
        ++*n_voters;
        for (uint32_t k = 0; k < c->n_others && !is_heard; k++)
            is_heard = c->others[k].id == s->id && wall_distance(c, &c->others[k], &v);
        if (!is_heard)
            continue;
        uint32_t at = n++;
        while (at > 0 && out[at - 1] > v) {
            out[at] = out[at - 1];
            at--;
        }
        out[at] = v;
    }
    return n;
}

int64_t hf_consensus_clock_offset_ms(const struct hf_consensus *c)
{
    int64_t v[HF_MEMBERS_MAX];
    uint32_t n_voters, n = voices(c, v, &n_voters);

    return n > 0 ? v[(n - 1) / 2] : 0;
}

int64_t hf_consensus_wall_ahead_ms(const struct hf_consensus *c, int64_t than_ms)
{
    int64_t v[HF_MEMBERS_MAX], ahead, behind, own;
    uint32_t n_voters, n = voices(c, v, &n_voters), majority = n_voters / 2 + 1;

    if (n_voters == 0 || n < majority || ckd_sub(&own, c->env->wall_ms(c->env), than_ms))
        return 0;
    if (!ckd_add(&ahead, own, v[n - majority]) && ahead > 0)
        return ahead;
    if (!ckd_add(&behind, own, v[majority - 1]) && behind < 0)
        return behind;
    return 0;
}

uint64_t hf_consensus_last_index(const struct hf_consensus *c)
{
    return hf_journal_next_index(c->journal) - 1;
}

static void judge(uint64_t member, int64_t ahead_ms, uint64_t now, uint64_t *news_ms)
{
    if (llabs(ahead_ms) <= FAR_MS) {
        if (*news_ms != 0)
            HF_LOG_INFO("consensus", "a member's wall clock is correct again", "member=%" PRIu64, member);
        *news_ms = 0;
    } else if (*news_ms == 0 || now - *news_ms > FAR_NEWS_MS) {
        HF_LOG_WARN("consensus",
                    "a member's wall clock is far from the others': check its time service; durations do not depend on "
                    "it, and absolute times (EXAT, EXPIREAT) follow the clocks of the majority",
                    "member=%" PRIu64 " ahead_by_ms=%" PRId64, member, ahead_ms);
        *news_ms = now;
    }
}

/* Called once a second. Every node logs every wrong clock, since that member's own log may go unread. */
void hf_consensus_watch_clocks(struct hf_consensus *c)
{
    uint64_t now = hf_consensus_now(c);
    int64_t median = hf_consensus_clock_offset_ms(c), v;

    hf_gauge_set(c->clock_gauge, -median);
    judge(c->config.node_id, -median, now, &c->clock_news_ms);
    for (uint32_t i = 0; i < c->n_others; i++)
        if (wall_distance(c, &c->others[i], &v))
            judge(c->others[i].id, v - median, now, &c->others[i].clock_news_ms);
}
