/* lag.c: on the leader, the number and the age of the entries that a member has not acknowledged.
 *
 * The leader keeps the times at which it appended some of its entries. When the table is full, the sample whose loss
 * causes the smallest relative error is dropped, so the table covers the whole term. */
#include "consensus/internal.h"

#define SAMPLE_INTERVAL_MS 10u

static void drop_sample(struct hf_lag_samples *s, uint64_t now_ms)
{
    uint64_t least_error = UINT64_MAX;
    uint32_t at = 1;

    for (uint32_t i = 1; i + 1 < s->n; i++) {
        uint64_t error = ((s->items[i + 1].ms - s->items[i - 1].ms) << 16) / (now_ms - s->items[i - 1].ms);

        if (error < least_error) {
            least_error = error;
            at = i;
        }
    }
    s->n--;
    memmove(&s->items[at], &s->items[at + 1], (s->n - at) * sizeof s->items[0]);
}

void hf_consensus_note_append(struct hf_consensus *c, uint64_t index)
{
    struct hf_lag_samples *s = &c->appended;
    uint64_t now_ms = hf_consensus_now(c);

    if (s->term != raft_current_term(&c->raft)) {
        s->term = raft_current_term(&c->raft);
        s->n = 0;
    }
    if (s->n != 0 && now_ms < s->items[s->n - 1].ms + SAMPLE_INTERVAL_MS)
        return;
    if (s->n == HF_LAG_SAMPLES)
        drop_sample(s, now_ms);
    s->items[s->n].index = index;
    s->items[s->n++].ms = now_ms;
}

/* Entries of earlier terms count as appended at the beginning of this term. */
uint64_t hf_consensus_lag_ms(const struct hf_consensus *c, uint64_t id)
{
    const struct hf_lag_samples *s = &c->appended;
    raft_index match = 0;
    uint32_t at = 0;

    if (!hf_consensus_is_leader(c) || s->term != raft_current_term(&c->raft) ||
        raft_match_index(&c->raft, id, &match) != 0 || match + 1 >= hf_journal_next_index(c->journal))
        return 0;
    while (at + 1 < s->n && s->items[at + 1].index <= match + 1)
        at++;
    return hf_consensus_now(c) - s->items[at].ms;
}

/* A leader knows nothing about the log of a member that has been absent since its election. It then counts from its
 * last entry at that time, so the result is at least 1. */
uint64_t hf_consensus_lag_entries(const struct hf_consensus *c, const struct hf_consensus_member *m)
{
    const struct hf_lag_samples *s = &c->appended;
    uint64_t next = hf_journal_next_index(c->journal);

    if (!hf_consensus_is_leader(c) || m->match_index + 1 >= next)
        return 0;
    if (m->match_index == 0 && !m->is_connected && s->term == raft_current_term(&c->raft) && s->n != 0)
        return next - s->items[0].index;
    return next - 1 - m->match_index;
}
