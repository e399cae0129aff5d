/* logs.c: checks Raft's guarantees for logs and leaders (figure 3 of the paper) whenever a node writes an entry to its
 * journal, committed or not.
 *
 * - Log matching: if two logs have an entry with the same index and term, they are identical up to that entry. It
 *   suffices to check that, over the whole run, an index and term determine the content and the previous entry's term;
 *   the rest follows by induction.
 * - Leader completeness: the leader writes the first entry of its term, after everything committed in earlier terms so
 *   far. Following the terms back from that entry must reach the newest entry that any node has received as committed.
 * - Election safety: a term has one leader, which leads without interruption. This is sampled every few ms; a node that
 *   led for less time has written an entry of its own, which log matching covers. */
#include "base/mem.h"
#include "journal/internal.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <string.h>

#define BUCKETS   4096u
#define TERMS_MAX 1024u

struct written {
    struct written *next;
    uint64_t index, term;
    uint64_t before; /* term of the entry before, 0 = not known */
    uint64_t sum;
};

struct hf_sim_logs {
    struct written *buckets[BUCKETS];
    uint64_t term; /* the latest that an entry has */
    struct {
        uint64_t term, index; /* of the newest entry of that term that is committed */
    } committed[TERMS_MAX];
    struct {
        uint64_t term;
        unsigned number, start;
    } leaders[TERMS_MAX];
};

static struct sim *watched; /* --wrap hands nothing along */

static struct written *find(const struct hf_sim_logs *l, uint64_t index, uint64_t term)
{
    struct written *w = l->buckets[index % BUCKETS];

    while (w && (w->index != index || w->term != term))
        w = w->next;
    return w;
}

static uint64_t sum_of(const struct hf_log_entry *e)
{
    uint64_t sum[2];

    hf_model_sum((uint16_t)e->type, hf_slice(e->data, e->len), sum);
    return sum[0];
}

/* The newest entry that was committed in a term before this one. */
static void check_completeness(struct sim *s, const struct hf_sim_logs *l, const struct written *first)
{
    uint64_t index = 0, term = 0, at, before = first->before;

    for (unsigned i = 0; i < TERMS_MAX; i++)
        if (l->committed[i].term < first->term && l->committed[i].index > index) {
            index = l->committed[i].index;
            term = l->committed[i].term;
        }
    for (at = first->index - 1; at > index && before != 0; at--) {
        const struct written *w = find(l, at, before);

        before = w ? w->before : 0;
    }
    if (first->index <= index || (at == index && before != 0 && before != term))
        hf_sim_complain(s,
                        "the leader of term %" PRIu64 " begins at index %" PRIu64 " and its log lacks entry %" PRIu64
                        " of term %" PRIu64 ", which is committed",
                        first->term, first->index, index, term);
}

static void check_entry(struct sim *s, struct hf_sim_logs *l, const struct hf_log_entry *e, uint64_t before)
{
    struct written *w = find(l, e->index, e->term);
    uint64_t sum = sum_of(e);

    if (w) {
        if (w->sum != sum)
            hf_sim_complain(s, "two logs have different entries of term %" PRIu64 " at index %" PRIu64, e->term,
                            e->index);
        else if (w->before != 0 && before != 0 && w->before != before)
            hf_sim_complain(s,
                            "two logs have the same entry of term %" PRIu64 " at index %" PRIu64
                            ", and before it one of term %" PRIu64 " and one of term %" PRIu64,
                            e->term, e->index, w->before, before);
        if (w->before == 0)
            w->before = before;
        return;
    }
    w = hf_calloc(1, sizeof *w);
    *w = (struct written){l->buckets[e->index % BUCKETS], e->index, e->term, before, sum};
    l->buckets[e->index % BUCKETS] = w;
    if (e->term <= l->term)
        return;
    l->term = e->term;
    check_completeness(s, l, w);
}

void __real_hf_journal_append(struct hf_journal *j, struct hf_log_entry *const *entries, size_t n);
void __wrap_hf_journal_append(struct hf_journal *j, struct hf_log_entry *const *entries, size_t n);

void __wrap_hf_journal_append(struct hf_journal *j, struct hf_log_entry *const *entries, size_t n)
{
    struct node *node = watched && !watched->is_broken && n > 0 ? hf_sim_node_of(watched, j->env) : NULL;
    struct hf_log_entry *last = NULL;
    uint64_t before = 0;

    if (node && !node->consensus && entries[0]->index > 1) { /* only a fork writes before the node has started */
        if (node->fork_index == 0)
            node->fork_index = entries[0]->index - 1;
    } else if (node) {
        if (hf_journal_get(j, entries[0]->index - 1, &last) == 0) {
            before = last->term;
            hf_log_entry_unref(last);
        }
        for (size_t i = 0; i < n; i++) {
            check_entry(watched, hf_sim_shard_at(node->shard, entries[i]->index)->logs, entries[i], before);
            before = entries[i]->term;
        }
    }
    __real_hf_journal_append(j, entries, n);
}

void hf_sim_logs_committed(struct shard *sh, const struct hf_log_entry *e)
{
    struct hf_sim_logs *l = sh->logs;
    unsigned at = e->term % TERMS_MAX;

    if (l->committed[at].term == e->term && l->committed[at].index >= e->index)
        return;
    l->committed[at].term = e->term;
    l->committed[at].index = e->index;
}

void hf_sim_check_leaders(struct sim *s)
{
    for (unsigned i = 0; i < s->n_all; i++) {
        const struct node *n = &s->nodes[i];
        const struct hf_consensus *c = n->node ? hf_replica_consensus(n->node) : NULL;
        uint64_t term = c && hf_consensus_role(c) == HF_ROLE_LEADER ? hf_consensus_term(c) : 0;
        struct hf_sim_logs *l = n->shard->logs;
        unsigned at = term % TERMS_MAX;

        if (term == 0)
            continue;
        if (l->leaders[at].term != term) {
            l->leaders[at].term = term;
            l->leaders[at].number = i;
            l->leaders[at].start = n->starts;
        } else if (l->leaders[at].number != i || l->leaders[at].start != n->starts) {
            hf_sim_complain(s, "node %u leads in term %" PRIu64 ", which node %u led", i + 1, term,
                            l->leaders[at].number + 1);
        }
    }
}

void hf_sim_logs_watch(struct sim *s)
{
    watched = s;
}

struct hf_sim_logs *hf_sim_logs_new(void)
{
    return hf_calloc(1, sizeof(struct hf_sim_logs));
}

void hf_sim_logs_free(struct hf_sim_logs *l)
{
    for (unsigned i = 0; i < BUCKETS; i++)
        for (struct written *w = l->buckets[i], *next; w; w = next) {
            next = w->next;
            hf_free(w);
        }
    hf_free(l);
}
