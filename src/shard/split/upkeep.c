/* upkeep.c: the leader of a shard adds and removes temporary learners without an operator.
 *
 * For a lost voter, it assigns an idle node of a spare machine, the recruit, and marks it as a spare. members/spare.c
 * then moves the vote, and whichever of the two has none in the end is removed. The leader also removes the learners of
 * a rebalance if their disks are low, or if the tool has disappeared.
 *
 * A round surveys this shard, and shard 0 if necessary, and takes at most one step. It derives that from the applied
 * state, so a failed step needs no handling, and a new leader continues. */
#include "base/log.h"
#include "base/mem.h"
#include "split/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define ROUND_MS  1000u
#define ABSENT_MS 30000u /* after which another node is recruited */
/* Without the lock. A running tool does not renew it while it waits for a reply, by default for up to 30 s each. */
#define ABANDONED_MS 120000u

static uint32_t own_shard(const struct hf_splitter *s)
{
    return hf_consensus_shard(s->parts.consensus);
}

/* Returns NULL without a map. */
static const struct hf_map_shard *own_entry(const struct hf_splitter *s)
{
    const struct hf_map *map = hf_state_map(s->parts.state);

    return map && own_shard(s) < map->n_shards ? &map->shards[own_shard(s)] : NULL;
}

static struct hf_recruit own_recruit(const struct hf_splitter *s)
{
    return hf_recruit_find(split_setting(s, HF_SETTING_RECRUITS), own_shard(s));
}

static void explain(struct hf_splitter *s, const char *why)
{
    hf_members_explain_no_spare(s->parts.consensus, why);
}

static bool has_lasted(const struct hf_splitter *s, bool holds, uint64_t *end_ms, uint64_t limit_ms)
{
    if (!holds || *end_ms == 0)
        *end_ms = holds ? s->env->boot_ms(s->env) + limit_ms : 0;
    return holds && s->env->boot_ms(s->env) >= *end_ms;
}

static const struct survey_member *surveyed(const struct hf_splitter *s, uint64_t id, uint64_t store_id)
{
    const struct survey *v = &s->upkeep.own;

    for (const struct survey_member *m = v->members; m < v->members + v->n_members; m++)
        if (id != 0 ? m->node.id == id : m->node.store_id == store_id)
            return m;
    return NULL;
}

/* ---- steps --------------------------------------------------------------------------------------- */

static void on_submitted(void *data, struct hf_dispatch_req *req)
{
    struct hf_slice error = hf_value_error(hf_dispatch_reply(req));

    (void)data;
    if (error.len != 0)
        HF_LOG_INFO("shards", "a change of the map has failed", "reason=\"%.*s\"", (int)error.len,
                    (const char *)error.ptr);
}

static void submit(struct hf_splitter *s, enum hf_placement_op op, struct hf_map_step *step)
{
    step->shard = own_shard(s);
    split_call_step(s, op, step, &s->upkeep.call, on_submitted, s);
}

static void on_changed(struct hf_member_request *req, int rc, const char *text)
{
    (void)rc;
    (void)text;
    ((struct hf_splitter *)req->data)->upkeep.is_changing = false;
}

/* The request has no time to wait, during which the learner could become a voter. */
static void change_member(struct hf_splitter *s, enum hf_member_op op, uint64_t id, const char *other)
{
    struct upkeep *u = &s->upkeep;

    if (!hf_members_may_change(s->parts.consensus))
        return;
    u->is_changing = true;
    u->change = (struct hf_member_request){.data = s, .cb = on_changed, .op = (int)op};
    snprintf(u->change.node, sizeof u->change.node, "%" PRIu64, id);
    snprintf(u->change.other, sizeof u->change.other, "%s", other);
    hf_members_operate(s->parts.consensus, &u->change);
}

static void dismiss(struct hf_splitter *s, const struct hf_map_node *node, const char *why)
{
    HF_LOG_WARN("shards", "removing a learner", "name=%s reason=\"%s\"", node->name, why);
    if (node->id != 0)
        change_member(s, HF_MEMBER_REMOVE, node->id, "");
    else
        submit(s, HF_OP_SHARD_UNASSIGN, &(struct hf_map_step){.text = hf_slice_str(node->name)});
}

/* ---- lost voters --------------------------------------------------------------------------------- */

/* Returns the member for which a node should be recruited, or 0. */
static uint64_t lost_voter(const struct hf_splitter *s)
{
    return own_recruit(s).store_id == 0 ? hf_members_voter_without_spare(s->parts.consensus) : 0;
}

static void assign(struct hf_splitter *s, const struct recruit_search *h, const struct hf_idle_node *idle)
{
    struct hf_map_step step = {0};
    struct hf_buf text = {0};

    if (h->map->version == 0)
        step.entry = h->map->shards[0];
    survey_add_idle(&step.entry, idle);
    hf_recruit_put(&text, h->shard, &(struct hf_recruit){idle->store_id, h->voter->id, h->bytes});
    step.text = hf_buf_slice(&text);
    HF_LOG_WARN("shards", "assigning an idle node to replace a silent voter", "voter=%s node=%s machine=%s",
                h->voter->name, idle->name, idle->machine);
    submit(s, HF_OP_SHARD_RECRUIT, &step);
    hf_buf_free(&text);
}

/* `first` is the survey of shard 0. Returns the obstacle, or NULL. */
static const char *recruit(struct hf_splitter *s, const struct survey *first, const struct survey_member *voter)
{
    const struct survey *v = &s->upkeep.own;
    struct hf_map *map = hf_map_decode(first->settings);
    struct recruit_search h = {.shard = own_shard(s),
                               .bytes = v->bytes,
                               .free_bytes_min = v->free_bytes_min,
                               .idle = first->idle,
                               .idle_topics = first->idle_topics,
                               .topics_bytes = v->topics_bytes,
                               .spares = hf_settings_find(first->settings, HF_SETTING_SPARES),
                               .recruits = hf_settings_find(first->settings, HF_SETTING_RECRUITS)};
    struct hf_idle_node idle;
    const char *why;

    if (map == NULL) {
        map = hf_map_new();
        survey_to_entry(v, NULL, &(struct hf_cleanup){0}, 0, &map->shards[0]);
    }
    h.map = map;
    h.voter = h.shard < map->n_shards ? split_find_store(&map->shards[h.shard], voter->node.store_id) : NULL;
    if (h.voter == NULL || h.voter->id == 0 || !first->knows_all_idle)
        why = "the leader of shard 0 does not know all nodes yet";
    else if (map->shards[h.shard].n_nodes == HF_SHARD_NODES_MAX || v->id_max >= HF_SHARD_IDS - 1)
        why = "the shard cannot take another member";
    else if ((why = recruit_choose(&h, &idle)) == NULL)
        assign(s, &h, &idle);
    hf_free(map);
    return why;
}

/* Returns why a recruit without a vote must leave, or NULL. Both members may be NULL. */
static const char *judge_recruit(struct hf_splitter *s, const struct survey_member *m, const struct survey_member *old)
{
    if (m && (m->flags & MEMBER_DISK_LOW))
        return "its disk space is low";
    if (has_lasted(s, !m || !(m->flags & MEMBER_CONNECTED), &s->upkeep.absent_ms, ABSENT_MS))
        return "it is not connected";
    return old && hf_members_awaits_spare(s->parts.consensus, old->node.id) ? NULL : "it is no longer needed";
}

static void tend_recruit(struct hf_splitter *s, const struct hf_recruit *r)
{
    const struct survey_member *m = surveyed(s, 0, r->store_id), *old = surveyed(s, r->voter_id, 0);
    const struct hf_map_node *node = m ? &m->node : split_find_store(own_entry(s), r->store_id);
    const char *why;

    explain(s, "a node of a spare machine is receiving its copy");
    if (m && m->node.is_voter && old && (old->flags & MEMBER_SPARE)) {
        const struct hf_map_node *mapped = split_find_store(own_entry(s), old->node.store_id);

        /* Its machine becomes a spare, unless the list has no room. */
        if (mapped && s->upkeep.offered != r->store_id &&
            !hf_placement_lists(split_setting(s, HF_SETTING_SPARES), mapped->machine)) {
            s->upkeep.offered = r->store_id;
            submit(s, HF_OP_SHARD_SPARE, &(struct hf_map_step){.number = 1, .text = hf_slice_str(mapped->machine)});
        } else {
            dismiss(s, &old->node, "it has been replaced");
        }
    } else if (node == NULL || node->is_voter || (m == NULL && node->id != 0)) {
        s->upkeep.absent_ms = 0;
        submit(s, HF_OP_SHARD_RECRUIT, &(struct hf_map_step){.number = r->store_id});
    } else if ((why = judge_recruit(s, m, old)) != NULL) {
        dismiss(s, node, why);
    } else if (m && (m->flags & (MEMBER_READY | MEMBER_SPARE)) == MEMBER_READY) {
        change_member(s, HF_MEMBER_DEMOTE, node->id, "spare");
    }
}

/* ---- the learners of a rebalance ----------------------------------------------------------------- */

static bool is_staged(const struct hf_map_shard *entry, const struct hf_map_node *node)
{
    return !node->is_voter && hf_placement_lists(hf_slice_str(entry->staged), node->name);
}

/* Returns a staged learner that has these flags, or NULL. */
static const struct hf_map_node *find_staged(const struct hf_splitter *s, unsigned flags)
{
    const struct hf_map_shard *entry = own_entry(s);
    const struct survey *v = &s->upkeep.own;

    for (const struct survey_member *m = v->members; entry && m < v->members + v->n_members; m++)
        if (is_staged(entry, &m->node) && (m->flags & (flags | MEMBER_SPARE)) == flags &&
            m->node.store_id != own_recruit(s).store_id)
            return &m->node;
    return NULL;
}

/* The intended number of voters remains recorded while the shard has another, so that the tool can correct that. */
static void undo_stage(struct hf_splitter *s, const struct hf_map_shard *entry)
{
    const struct hf_map_node *node = find_staged(s, 0);
    uint32_t n_voters = 0;

    for (const struct hf_map_node *n = entry->nodes; !node && n < entry->nodes + entry->n_nodes; n++)
        if (n->id == 0 && is_staged(entry, n) && n->store_id != own_recruit(s).store_id)
            node = n;
    for (uint32_t i = 0; i < s->upkeep.own.n_members; i++)
        n_voters += s->upkeep.own.members[i].node.is_voter;
    if (node)
        dismiss(s, node, "the rebalance that added it was interrupted");
    else if (n_voters == entry->staged_voters)
        submit(s, HF_OP_SHARD_STAGE, &(struct hf_map_step){0});
}

/* ---- rounds -------------------------------------------------------------------------------------- */

static bool has_stage(const struct hf_splitter *s)
{
    const struct hf_map_shard *entry = own_entry(s);

    return entry && entry->staged_voters != 0;
}

static bool may_act(const struct hf_splitter *s)
{
    const struct hf_map *map = hf_state_map(s->parts.state);

    return s->upkeep.call == NULL && !s->upkeep.is_changing && !recovery_is_active(s) &&
           /* A surveyed learner may vote by now. */
           hf_members_change_index(s->parts.consensus) <= s->upkeep.index &&
           (map == NULL || (own_entry(s) && !(map->split.is_pending && map->split.parent == own_shard(s))));
}

static void on_first_surveyed(void *data, struct hf_dispatch_req *req)
{
    struct hf_splitter *s = data;
    const struct survey_member *voter = surveyed(s, lost_voter(s), 0);
    struct hf_slice owner;
    struct survey first;
    const char *why = NULL;
    bool is_abandoned;

    if (!survey_decode(hf_dispatch_reply(req), &first))
        why = "shard 0, which assigns idle nodes, cannot be reached";
    else if (hf_shard_lock_parse(hf_settings_find(first.settings, HF_SETTING_SHARD_LOCK), &owner) > first.time_ms)
        why = "a rebalance is running";
    is_abandoned = has_lasted(s, !why && has_stage(s), &s->upkeep.abandoned_ms, ABANDONED_MS);
    if (voter && may_act(s))
        explain(s, why ? why : recruit(s, &first, voter));
    if (is_abandoned && may_act(s))
        undo_stage(s, own_entry(s));
}

static void on_surveyed(void *data, struct hf_dispatch_req *req)
{
    struct hf_splitter *s = data;
    struct hf_recruit r = own_recruit(s);
    const struct hf_map_node *full;

    if (!survey_decode(hf_dispatch_reply(req), &s->upkeep.own) || !may_act(s))
        return;
    if ((full = find_staged(s, MEMBER_DISK_LOW)) != NULL)
        dismiss(s, full, "its disk space is low"); /* it would never catch up */
    else if (r.store_id != 0)
        tend_recruit(s, &r);
    if (may_act(s) && (has_stage(s) || lost_voter(s) != 0))
        survey_call(hf_lane_open(hf_mesh_dispatcher(s->parts.mesh, 0)), SURVEY_MAP, NULL, &s->upkeep.call,
                    on_first_surveyed, s);
}

static void count_spare_nodes(struct hf_splitter *s)
{
    struct hf_slice spares = split_setting(s, HF_SETTING_SPARES);
    const struct hf_idle_node *idle;
    int64_t n = 0;

    for (uint32_t i = 0; (idle = hf_members_idle_at(s->parts.consensus, i)) != NULL; i++)
        n += hf_placement_lists(spares, idle->machine);
    hf_gauge_set(s->upkeep.spare_nodes, n);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_splitter *s = timer->data;
    struct upkeep *u = &s->upkeep;
    const struct hf_map *map = hf_state_map(s->parts.state);
    bool is_replacing = own_recruit(s).store_id != 0 || lost_voter(s) != 0;

    upkeep_wake(s);
    count_spare_nodes(s);
    if (!is_replacing)
        explain(s, NULL);
    /* During a split, no round observes the lock. */
    if (!has_stage(s) || (map && map->split.is_pending && map->split.parent == own_shard(s)))
        u->abandoned_ms = 0;
    if (u->call != NULL || !(is_replacing || has_stage(s)))
        return;
    u->index = hf_state_applied_index(s->parts.state);
    if (may_act(s))
        survey_call(hf_lane_open_as_leader(s->parts.dispatcher, s->term), 0, NULL, &u->call, on_surveyed, s);
}

void upkeep_wake(struct hf_splitter *s)
{
    if (s->is_stopped)
        return;
    if (s->term != 0 && !hf_timer_is_active(&s->upkeep.timer) &&
        (hf_state_map(s->parts.state) != NULL || split_setting(s, HF_SETTING_SPARES).len != 0))
        s->env->timer_start(s->env, &s->upkeep.timer, ROUND_MS);
}

void upkeep_reset(struct hf_splitter *s)
{
    s->env->timer_stop(s->env, &s->upkeep.timer);
    hf_call_cancel(&s->upkeep.call);
    hf_gauge_set(s->upkeep.spare_nodes, 0);
    s->upkeep.absent_ms = s->upkeep.abandoned_ms = 0;
}

void upkeep_open(struct hf_splitter *s)
{
    s->upkeep.timer = (struct hf_timer){.data = s, .cb = on_timer, .is_lax = true};
    s->upkeep.spare_nodes = hf_stats_gauge(s->parts.stats, "shard_spare_nodes", NULL,
                                           "On the leader of shard 0: idle nodes of spare machines");
}
