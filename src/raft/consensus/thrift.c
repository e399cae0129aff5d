/* thrift.c: a busy leader sends each entry at once only to as many voters as a commit needs. The others get several
 * entries in one message a few milliseconds later, which saves them most of their wake-ups and syncs.
 *
 * This only delays messages, as any network may: what counts as committed stays the core's business. The voters that
 * are served at once are those that have acknowledged the most. If one of them stalls, the others get what was put off
 * within DELAY_MS, overtake it and take its place. */
#include "consensus/internal.h"

#define DELAY_MS 4u
/* Entries that come further apart than this go to all at once. */
#define BUSY_MS 2u
/* A member that lacks more is catching up, and gets entries as fast as it takes them. */
#define LAG_ENTRIES_MAX 128u
/* So much is worth a message and a sync of its own. */
#define BYTES_MAX (64u << 10)
/* A member that has asked for a read index is served at once for so long: its clients wait for the entries. */
#define READER_MS 1000u

static bool is_voter(const struct hf_consensus *c, uint64_t id)
{
    const struct raft_server *s = hf_consensus_server(c, id);

    return s && s->role == RAFT_VOTER;
}

static uint64_t match_of(const struct hf_consensus *c, const struct hf_other *o)
{
    raft_index match = 0;

    return raft_match_index(&c->raft, o->id, &match) == 0 ? match : 0;
}

static bool has_readers(const struct hf_other *o, uint64_t now_ms)
{
    return o->asked_ms != 0 && now_ms - o->asked_ms < READER_MS;
}

/* Whether a majority is there without this member: voters that have all that is committed and are ahead of it. Between
 * equals the place decides, so that two never count on each other. */
static bool is_spared(const struct hf_consensus *c, const struct hf_other *o)
{
    uint64_t own = match_of(c, o);
    uint32_t n = is_voter(c, c->config.node_id);

    if (own + LAG_ENTRIES_MAX < c->commit_index)
        return false;
    for (const struct hf_other *v = c->others; v < c->others + c->n_others; v++) {
        uint64_t match = v->id != 0 && is_voter(c, v->id) ? match_of(c, v) : 0;

        n += match >= c->commit_index && (match > own || (match == own && v < o));
    }
    return n > hf_consensus_voters(c) / 2;
}

void hf_consensus_thrift_submit(struct hf_consensus *c, const struct hf_log_entry *e)
{
    struct hf_thrift *t = &c->thrift;
    uint64_t now_ms = hf_consensus_now(c);
    bool is_busy = !t->is_quiet && now_ms - t->submitted_ms < BUSY_MS && e->type == HF_ENTRY_COMMAND;
    /* What is due soon leaves with this entry: then all members have the same chance to be the first. */
    bool is_due = t->bytes + e->len >= BYTES_MAX || (t->bytes != 0 && now_ms - t->begun_ms >= DELAY_MS - 1);
    bool has_any = false;

    t->submitted_ms = now_ms;
    t->bytes += e->len;
    for (struct hf_other *o = c->others; o < c->others + c->n_others; o++) {
        o->is_put_off = is_busy && !is_due && o->id != 0 && !has_readers(o, now_ms) && is_spared(c, o);
        has_any |= o->is_put_off;
    }
    if (!has_any) {
        t->bytes = 0;
        c->env->timer_stop(c->env, &t->timer);
    } else if (!hf_timer_is_active(&t->timer)) {
        t->begun_ms = now_ms;
        c->env->timer_start(c->env, &t->timer, DELAY_MS);
    }
}

void hf_consensus_thrift_end(struct hf_consensus *c)
{
    if (c->thrift.bytes == 0)
        return;
    c->thrift.bytes = 0;
    c->env->timer_stop(c->env, &c->thrift.timer);
    for (struct hf_other *o = c->others; o < c->others + c->n_others; o++) {
        if (o->is_put_off)
            o->waiting.leader_commit = c->commit_index;
        o->is_put_off = false;
    }
    hf_consensus_send_held(c);
}

static void on_timer(struct hf_timer *timer)
{
    hf_consensus_thrift_end(timer->data);
}

void hf_consensus_thrift_init(struct hf_consensus *c)
{
    c->thrift.timer = (struct hf_timer){.data = c, .cb = on_timer};
}
