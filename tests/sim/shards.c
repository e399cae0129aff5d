/* shards.c: the Raft groups of the simulated cluster. Each has its own log, model and checks. A child shares everything
 * up to its fork with its parent, so an entry, a digest or a reply at such an index is checked there. */
#include "base/assert.h"
#include "base/mem.h"
#include "consensus/core.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <string.h>

static struct sim *watched; /* --wrap passes no context */

static struct shard *add_shard(struct sim *s)
{
    struct shard *sh = hf_calloc(1, sizeof *sh);

    HF_ASSERT(s->n_shards < SHARDS_MAX);
    sh->number = s->n_shards;
    sh->model = hf_model_new();
    sh->logs = hf_sim_logs_new();
    s->shards[s->n_shards++] = sh;
    return sh;
}

void hf_sim_shards_begin(struct sim *s)
{
    add_shard(s);
    for (unsigned i = 0; i < NODES_MAX; i++)
        s->nodes[i].shard = s->shards[0];
    watched = s;
}

void hf_sim_shards_free(struct sim *s)
{
    for (unsigned i = 0; i < s->n_shards; i++) {
        struct shard *sh = s->shards[i];

        for (size_t k = 0; k < sh->n_entries; k++)
            hf_log_entry_unref(sh->entries[k]);
        for (struct shard_map *m = sh->maps, *older; m; m = older) {
            older = m->older;
            hf_free(m->map);
            hf_free(m);
        }
        hf_free(sh->entries);
        hf_free(sh->delivered);
        hf_buf_free(&sh->feed_sums);
        hf_buf_free(&sh->positions);
        hf_sim_logs_free(sh->logs);
        hf_model_free(sh->model);
        hf_free(sh);
    }
    hf_buf_free(&s->common_digests);
    hf_sim_ownership_watch(NULL);
    watched = NULL;
}

/* ---- forks -------------------------------------------------------------------------------------------- */

static void keep_entry(struct shard *sh, struct hf_log_entry *e)
{
    if (sh->n_entries == sh->entries_cap) {
        sh->entries_cap = sh->entries_cap ? 2 * sh->entries_cap : 1024;
        sh->entries = hf_realloc(sh->entries, sh->entries_cap * sizeof(struct hf_log_entry *));
    }
    sh->entries[sh->n_entries++] = hf_log_entry_ref(e);
}

bool hf_sim_apply(struct sim *s, struct shard *sh, struct hf_log_entry *e, const char **why)
{
    const struct shard *first = hf_sim_shard_at(sh, e->index);
    const struct shard_map *m = hf_sim_map_at(sh, e->index - 1);

    if (s->may_split)
        keep_entry(sh, e);
    if (m && first->parent && e->index == first->fork_index + 1)
        hf_model_become_child(sh->model, s->shards[0]->model, first->id, m->position);
    hf_model_set_sharded(sh->model, m && hf_map_is_sharded(m->map));
    return hf_model_apply(sh->model, e, why);
}

static struct shard *fork_shard(struct sim *s, const struct node *n, const struct hf_identity *identity)
{
    struct shard *parent = n->shard, *child = add_shard(s);
    const char *why;

    hf_sim_trace(s, "shard %u forks from shard %u after index %" PRIu64, identity->shard, parent->id, n->fork_index);
    child->id = identity->shard;
    memcpy(child->incarnation, identity->incarnation, sizeof child->incarnation);
    child->parent = parent;
    child->fork_index = n->fork_index;
    memcpy(child->ids, parent->ids, sizeof child->ids);
    child->n_delivered = child->delivered_cap = parent->n_delivered;
    child->delivered = hf_memdup(parent->delivered, parent->n_delivered * sizeof *parent->delivered);
    while (child->n_delivered > 1 && child->delivered[child->n_delivered - 1].index > child->fork_index)
        child->n_delivered--;
    for (size_t i = 0; i < parent->n_entries && parent->entries[i]->index <= child->fork_index; i++) {
        hf_sim_logs_committed(child, parent->entries[i]);
        (void)hf_sim_apply(s, child, parent->entries[i], &why);
    }
    hf_sim_check_fork(s, child);
    return child;
}

struct shard *hf_sim_shard_at(struct shard *sh, uint64_t index)
{
    while (sh->parent && index <= sh->fork_index)
        sh = sh->parent;
    return sh;
}

struct shard *hf_sim_shard(const struct sim *s, uint32_t id)
{
    for (unsigned i = s->n_shards; i > 0; i--)
        if (s->shards[i - 1]->id == id)
            return s->shards[i - 1];
    return NULL;
}

/* ---- the shard of a node ------------------------------------------------------------------------------ */

static struct shard *find_shard(struct sim *s, const struct node *n, const struct hf_identity *identity)
{
    if (identity->shard == 0 && identity->is_formed)
        memcpy(s->shards[0]->incarnation, identity->incarnation, sizeof identity->incarnation);
    if (identity->shard == 0)
        return s->shards[0];
    for (unsigned i = 1; i < s->n_shards; i++)
        if (memcmp(s->shards[i]->incarnation, identity->incarnation, sizeof identity->incarnation) == 0)
            return s->shards[i];
    if (n->fork_index != 0)
        return fork_shard(s, n, identity);
    return identity->is_formed ? NULL : hf_sim_shard(s, identity->shard);
}

void hf_sim_place(struct node *n)
{
    struct sim *s = n->sim;
    struct shard *sh = n->consensus ? find_shard(s, n, &n->consensus->identity) : n->shard;

    if (!sh) {
        hf_sim_complain(s, "node %u is in a shard that has never forked", n->number + 1);
        return;
    }
    if (sh != n->shard && n->fork_index != 0 && (sh->parent != n->shard || sh->fork_index != n->fork_index))
        hf_sim_complain(s, "node %u forks after entry %" PRIu64 ", and another node after %" PRIu64, n->number + 1,
                        n->fork_index, sh->fork_index);
    if (sh != n->shard)
        n->fork_index = n->view.n = 0;
    n->shard = sh;
}

struct node *hf_sim_node_of(struct sim *s, const struct hf_env *env)
{
    for (unsigned i = 0; i < s->n_all; i++) {
        struct node *n = &s->nodes[i];

        if (n->fake && hf_sim_node_env(n->fake)->fs == env->fs) {
            hf_sim_place(n);
            return n;
        }
    }
    return NULL;
}

/* A replica applies entries before hf_replica_open returns, so its identity is needed earlier. */
int __real_hf_members_open(struct hf_env *env, const struct hf_consensus_config *config,
                           const struct hf_consensus_events *events, struct hf_stats *stats, struct hf_consensus **out,
                           char *why, size_t why_size);
int __wrap_hf_members_open(struct hf_env *env, const struct hf_consensus_config *config,
                           const struct hf_consensus_events *events, struct hf_stats *stats, struct hf_consensus **out,
                           char *why, size_t why_size);

int __wrap_hf_members_open(struct hf_env *env, const struct hf_consensus_config *config,
                           const struct hf_consensus_events *events, struct hf_stats *stats, struct hf_consensus **out,
                           char *why, size_t why_size)
{
    struct node *n = watched ? hf_sim_node_of(watched, env) : NULL;
    int rc = __real_hf_members_open(env, config, events, stats, out, why, why_size);

    if (n && rc == 0) {
        n->consensus = *out;
        hf_sim_place(n);
    }
    return rc;
}

void __real_hf_members_close(struct hf_consensus *c);
void __wrap_hf_members_close(struct hf_consensus *c);

void __wrap_hf_members_close(struct hf_consensus *c)
{
    for (unsigned i = 0; watched && i < watched->n_all; i++)
        if (watched->nodes[i].consensus == c)
            watched->nodes[i].consensus = NULL;
    __real_hf_members_close(c);
}

/* ---- members ------------------------------------------------------------------------------------------ */

struct node *hf_sim_leader_of(struct sim *s, const struct shard *sh)
{
    struct node *best = NULL;

    for (unsigned i = 0; i < s->n_all; i++) {
        struct node *n = &s->nodes[i];

        if (n->node && n->shard == sh && hf_consensus_role(n->consensus) == HF_ROLE_LEADER &&
            (!best || hf_consensus_term(n->consensus) > hf_consensus_term(best->consensus)))
            best = n;
    }
    return best;
}

/* A node that has lost its log deletes nothing unless it is admitted (R74), so it stops instead of becoming idle. */
static bool is_refused(const struct node *n)
{
    return !n->node && n->standing == STANDING_REMOVED && n->integrity.may_rejoin;
}

bool hf_sim_has_nodes(const struct sim *s, const struct shard *sh)
{
    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].shard == sh && s->nodes[i].id != 0 && !is_refused(&s->nodes[i]))
            return true;
    return sh->id == 0;
}

/* A learner's id is also that of a voter in the shard to which it forks. */
void hf_sim_set_lost(struct sim *s, const struct node *n, bool is_lost)
{
    for (unsigned i = 0; i < s->n_shards && n->id != 0 && n->id < IDS_MAX; i++) {
        struct holder *h = &s->shards[i]->ids[n->id];

        if (s->shards[i] == n->shard || (h->number == n->number && h->life == n->life + 1))
            h->is_lost = is_lost;
    }
}
