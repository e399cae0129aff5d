/* stale.c: see stale.h. */
#include "broker/stale.h"

#include "base/mem.h"
#include "broker/internal.h"

#define TICK_MS 100u
/* After a stall, the accept queue is emptied, closed connections are noticed and the news of a leader arrive within
 * this many ticks. They are counted, not timed, because the node may still be slow. */
#define WAKING_TICKS 3u
/* Followers send each other a message every second. */
#define SILENCE_MS        2000u
#define RETRANSMIT_MS_MIN 500u
#define RETRANSMIT_MS_MAX 120000u

/* The requests that arrive before until_ms on connections that were opened by opened_ms. */
struct suspects {
    uint64_t opened_ms, until_ms;
};

struct hf_stale {
    struct hf_env *env;
    struct hf_consensus *consensus;
    struct hf_timer tick;
    uint64_t observed_ms;
    uint64_t term;       /* the last one with a known leader; 0 = none yet */
    bool is_own_term;    /* this node was that leader */
    uint64_t changed_ms; /* when another node was last found to lead a new term */
    uint64_t revision;
    bool is_deposed, is_cut_off;
    unsigned waking_ticks;
    struct {
        uint64_t began_ms, length_ms, term;
        bool is_active;
        struct suspects suspects;
    } absence; /* the latest */
    struct suspects refused;
};

static uint64_t max_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static bool leads(const struct hf_stale *s)
{
    return hf_consensus_role(s->consensus) == HF_ROLE_LEADER;
}

static void begin_absence(struct hf_stale *s, uint64_t now_ms, uint64_t unnoticed_ms)
{
    if (s->absence.is_active)
        return;
    s->absence.is_active = true;
    s->absence.began_ms = now_ms > unnoticed_ms ? now_ms - unnoticed_ms : 0;
    s->absence.term = s->term;
    s->absence.suspects.opened_ms = now_ms;
}

static void extend_absence(struct hf_stale *s, uint64_t now_ms)
{
    uint64_t pause_ms = now_ms - s->absence.began_ms + RETRANSMIT_MS_MIN;

    s->absence.length_ms = now_ms - s->absence.began_ms;
    s->absence.suspects.until_ms = now_ms + (pause_ms < RETRANSMIT_MS_MAX ? pause_ms : RETRANSMIT_MS_MAX);
    if (s->waking_ticks != 0)
        s->absence.suspects.opened_ms = now_ms;
    s->absence.is_active = s->waking_ticks != 0 || s->is_deposed || s->is_cut_off;
}

static void observe_leader(struct hf_stale *s, uint64_t now_ms)
{
    struct hf_consensus *c = s->consensus;
    uint64_t term = hf_consensus_term(c);

    /* The clock of a suspended virtual machine may not show the stall. */
    if (s->is_own_term && !s->is_deposed && (term != s->term || !leads(s)) &&
        hf_consensus_transfer_term(c) != s->term) {
        s->is_deposed = true;
        s->waking_ticks = WAKING_TICKS;
        begin_absence(s, now_ms, SILENCE_MS);
    }
    if (term == s->term || hf_consensus_leader(c) == 0)
        return;
    s->term = term;
    s->is_own_term = leads(s);
    s->is_deposed = false;
    s->revision = (s->is_own_term ? hf_consensus_last_index(c) : hf_consensus_deliverable_index(c)) << 16 | 0xffff;
    if (!s->is_own_term)
        s->changed_ms = now_ms;
}

/* Runs before every use of the state, because after a stall the sockets may be read before the tick is due. */
static uint64_t observe(struct hf_stale *s)
{
    uint64_t now_ms = s->env->boot_ms(s->env), gap_ms = now_ms - s->observed_ms;

    s->observed_ms = now_ms;
    if (gap_ms > HF_STALE_MS && s->term != 0) {
        s->waking_ticks = WAKING_TICKS;
        begin_absence(s, now_ms, gap_ms);
    }
    if (s->is_cut_off)
        begin_absence(s, now_ms, SILENCE_MS);
    observe_leader(s, now_ms);
    if (s->absence.is_active)
        extend_absence(s, now_ms);
    if (s->term != s->absence.term && !s->is_own_term) {
        s->refused.opened_ms = max_of(s->refused.opened_ms, s->absence.suspects.opened_ms);
        s->refused.until_ms = max_of(s->refused.until_ms, s->absence.suspects.until_ms);
    }
    return now_ms;
}

static bool hears_majority(const struct hf_stale *s)
{
    struct hf_consensus_status status;
    uint32_t n_voters = 0, n_heard = 0;

    hf_consensus_status(s->consensus, &status);
    for (const struct hf_consensus_member *m = status.members; m < status.members + status.n_members; m++) {
        if (strcmp(m->role, "voter") == 0) {
            n_voters++;
            n_heard += m->silence_ms < SILENCE_MS;
        }
    }
    return 2 * n_heard > n_voters;
}

static void on_tick(struct hf_timer *timer)
{
    struct hf_stale *s = timer->data;

    (void)observe(s);
    if (s->waking_ticks != 0)
        s->waking_ticks--;
    s->is_cut_off = s->term != 0 && !hears_majority(s);
    s->env->timer_start(s->env, timer, TICK_MS);
}

void hf_stale_watch(struct hf_broker *b)
{
    struct hf_env *env = b->parts.env;

    if (b->stale != NULL)
        return;
    b->stale = hf_malloc(sizeof *b->stale);
    *b->stale = (struct hf_stale){.env = env,
                                  .consensus = b->parts.consensus,
                                  .tick = {.data = b->stale, .cb = on_tick},
                                  .observed_ms = env->boot_ms(env)};
    on_tick(&b->stale->tick);
}

void hf_stale_on_role(struct hf_broker *b)
{
    if (b->stale != NULL)
        (void)observe(b->stale);
}

void hf_stale_stop(struct hf_broker *b)
{
    if (b->stale != NULL)
        b->stale->env->timer_stop(b->stale->env, &b->stale->tick);
}

struct hf_stale_client hf_stale_new_client(struct hf_broker *b)
{
    return (struct hf_stale_client){.opened_ms = observe(b->stale)};
}

struct hf_stale_request hf_stale_new_request(struct hf_broker *b)
{
    uint64_t now_ms = observe(b->stale);

    return (struct hf_stale_request){.received_ms = now_ms, .revision = b->stale->revision};
}

static bool is_among(struct suspects suspects, const struct hf_stale_client *client,
                     const struct hf_stale_request *request)
{
    return client->opened_ms <= suspects.opened_ms && request->received_ms < suspects.until_ms;
}

enum hf_clearance hf_stale_judge(struct hf_broker *b, struct hf_stale_client *client,
                                 const struct hf_stale_request *request)
{
    struct hf_stale *s = b->stale;
    bool has_waited = observe(s) - request->received_ms > HF_STALE_MS;
    bool is_suspect = is_among(s->absence.suspects, client, request);
    bool is_forwarded = !leads(s) || request->is_foreign || request->moved_ms >= request->received_ms;

    if (has_waited && request->received_ms <= max_of(s->changed_ms, request->elected_ms) && !request->is_guarded)
        client->is_refused = true;
    if (is_among(s->refused, client, request))
        client->is_refused = true;
    if (is_suspect && request->elected_ms > s->absence.began_ms)
        client->is_refused = true;
    if ((has_waited || is_suspect) && client->has_closed && !request->is_unanswered && is_forwarded)
        client->is_refused = true;
    if (is_suspect && s->absence.length_ms >= HF_STALE_LONG_MS && is_forwarded)
        client->is_refused = true;
    if (client->is_refused)
        return HF_CLEARANCE_NEVER;
    return is_suspect && s->waking_ticks != 0 ? HF_CLEARANCE_LATER : HF_CLEARANCE_NOW;
}
