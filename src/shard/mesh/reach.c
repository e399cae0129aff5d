/* reach.c: finds the leader of another shard and keeps a link to it (R221).
 *
 * While the leader is not reached, all voters are dialed, and each reports its view whenever that changes. An election
 * is therefore noticed as soon as it ends. Then the other links are closed, each after its last reply.
 *
 * A leader that steps down reports that, and one that exits closes its link. One that is frozen or cut off does
 * neither, so a link that is in use and quiet is pinged. An idle link carries only keepalives. A wrong choice costs
 * time but not safety, because a node refuses commands for a term that it does not lead. */
#include "base/address.h"
#include "base/log.h"
#include "base/mem.h"
#include "dispatch/outage.h"
#include "entry/level.h"
#include "mesh/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define TICK_MS 100u
/* A link that is in use is pinged after this much silence. */
#define QUIET_MS 100u
/* A PING is overdue after this time plus twice the duration of the previous one, of which at most LATENCY_MS_MAX
 * count. */
#define OVERDUE_MS     200u
#define LATENCY_MS_MAX 400u
/* Commands in flight are not given up after less silence, however short no-leader-timeout is. */
#define ABANDON_MS_MIN 3000u

static struct contact *find_contact(const struct other *o, uint64_t id)
{
    HF_LIST_EACH (struct contact, c, &o->contacts, in_owner)
        if (c->id == id)
            return c;
    return NULL;
}

static void close_contact(struct contact *c)
{
    hf_shard_dial_close(c->dial);
    hf_list_remove(&c->other->contacts, &c->in_owner);
    hf_free(c->view);
    hf_free(c);
}

static void start_ticking(struct other *o)
{
    struct hf_env *env = o->m->parts.env;

    if (o->m->peers != NULL && !hf_timer_is_active(&o->timer))
        env->timer_start(env, &o->timer, TICK_MS);
}

/* ---- whom to dial -------------------------------------------------------------------------------- */

struct candidate {
    uint64_t id;
    const char *address;
};

struct candidates {
    uint32_t n;
    struct candidate items[3 * HF_SHARD_NODES_MAX];
};

static const struct candidate *find_candidate(const struct candidates *list, uint64_t id)
{
    for (uint32_t i = 0; i < list->n; i++)
        if (list->items[i].id == id)
            return &list->items[i];
    return NULL;
}

static void add_candidate(struct candidates *list, uint64_t id, const char *address)
{
    if (id != 0 && hf_address_port(address) >= 0 && !hf_address_is_any(address) && find_candidate(list, id) == NULL)
        list->items[list->n++] = (struct candidate){id, address};
}

static bool has_view(const struct other *o)
{
    HF_LIST_EACH (struct contact, c, &o->contacts, in_owner)
        if (c->view != NULL && !c->is_silent)
            return true;
    return false;
}

/* During a split, the child's nodes are still listed in the parent. */
static bool is_of_own_shard(const struct hf_mesh *m, const struct hf_map_node *node)
{
    uint32_t own = hf_mesh_shard(m);

    for (uint32_t i = 0; own == m->map->n_shards && i < m->map->shards[own].n_nodes; i++)
        if (m->map->shards[own].nodes[i].store_id == node->store_id)
            return true;
    return node->store_id == hf_peers_self(m->peers)->store_id;
}

static void add_members(const struct other *o, struct candidates *list)
{
    for (const struct hf_view_member *m = o->view.members; m < o->view.members + o->view.n_members; m++)
        if (m->is_voter || m->id == o->view.leader)
            add_candidate(list, m->id, m->address);
}

/* A recovered node may have a new address, which the map gets only through shard 0. */
static void add_recovered(const struct other *o, struct candidates *list)
{
    HF_LIST_EACH (struct contact, guest, &o->m->guests, in_owner) {
        const struct hf_hello *h = hf_link_hello(guest->link);

        if (h->shard == o->id && h->generation > o->m->map->shards[o->id].generation && !guest->is_outdated &&
            list->n < HF_SHARD_NODES_MAX)
            add_candidate(list, h->node_id, h->address);
    }
}

/* The map and the view can each be out of date, so the voters of both are dialed. Where their addresses differ, a view
 * counts only while its sender is connected. Learners are dialed while no voter responds: they may have been promoted.
 */
static void list_candidates(const struct other *o, struct candidates *list)
{
    const struct hf_map *map = o->m->map;
    const struct hf_map_shard *s;
    bool is_view_fresh = has_view(o);

    list->n = 0;
    if (o->is_reached || !hf_map_is_sharded(map) || o->id >= (o->is_wanted ? hf_map_n_listed(map) : map->n_shards))
        return;
    s = &map->shards[o->id];
    add_recovered(o, list);
    if (is_view_fresh)
        add_members(o, list);
    for (const struct hf_map_node *n = s->nodes; n < s->nodes + s->n_nodes; n++)
        if ((n->is_voter || o->view.leader == 0 || !is_view_fresh) && !is_of_own_shard(o->m, n))
            add_candidate(list, n->id, n->address);
    if (!is_view_fresh)
        add_members(o, list);
}

static bool is_awaited(const struct contact *c)
{
    return c->other->dispatcher != NULL && hf_dispatcher_awaits(c->other->dispatcher, c->id);
}

static bool is_needed(const struct contact *c, const struct candidates *list)
{
    const struct other *o = c->other;
    const struct candidate *wanted = find_candidate(list, c->id);

    if (c->link == NULL)
        return wanted != NULL && strcmp(wanted->address, c->address) == 0;
    if (is_awaited(c))
        return true;
    if (!hf_map_is_sharded(o->m->map) || o->id >= hf_map_n_listed(o->m->map))
        return false;
    return !o->is_reached || c->id == o->foreign.leader;
}

static void adjust_contacts(struct other *o)
{
    struct candidates list;

    list_candidates(o, &list);
    HF_LIST_EACH_SAFE (struct contact, c, &o->contacts, in_owner)
        if (!is_needed(c, &list))
            close_contact(c);
    for (const struct candidate *wanted = list.items; wanted < list.items + list.n; wanted++) {
        struct contact *c;

        if (find_contact(o, wanted->id) != NULL)
            continue;
        c = hf_calloc(1, sizeof *c);
        c->other = o;
        c->id = wanted->id;
        snprintf(c->address, sizeof c->address, "%s", wanted->address);
        hf_list_append(&o->contacts, &c->in_owner);
        c->dial = hf_shard_dial_open(o->m->peers, c->address, c);
    }
}

/* ---- who leads ----------------------------------------------------------------------------------- */

/* Within a term, the leader's own report counts most. */
static int rank_of(const struct contact *c)
{
    return c->view->leader == c->id ? 2 : c->view->leader != 0;
}

static bool is_better(const struct contact *a, const struct contact *b)
{
    if (a->is_silent != b->is_silent)
        return b->is_silent;
    if ((a->view->leader == 0) != (b->view->leader == 0) || a->view->term == b->view->term)
        return rank_of(a) > rank_of(b);
    return a->view->term > b->view->term;
}

static const struct contact *best_contact(const struct other *o)
{
    const struct contact *best = NULL;

    HF_LIST_EACH (struct contact, c, &o->contacts, in_owner)
        if (c->view != NULL && (best == NULL || is_better(c, best)))
            best = c;
    return best;
}

void hf_other_update(struct other *o)
{
    const struct contact *best = best_contact(o);
    struct hf_foreign_shard *f = &o->foreign;
    bool is_reached = best != NULL && !best->is_silent && best->view->leader == best->id;

    if (o->m->peers == NULL)
        return;
    if (best != NULL) {
        o->view = *best->view;
    } else {
        if (o->view.reporter != 0)
            o->view.lost_ms = hf_mesh_now(o->m);
        o->view.leader = 0;
        for (uint32_t i = 0; i < o->view.n_members; i++)
            o->view.members[i].is_connected = false;
    }
    o->view.reporter = best != NULL ? best->id : 0;
    if (is_reached && (f->leader != o->view.leader || f->term != o->view.term || !o->is_reached))
        HF_LOG_INFO("mesh", "linked to the leader of another shard",
                    "shard=%" PRIu32 " leader=%" PRIu64 " term=%" PRIu64, o->id, o->view.leader, o->view.term);
    if (is_reached != o->is_reached || f->leader != o->view.leader || f->term != o->view.term) {
        hf_mesh_announce(o->m);
        if (o->dispatcher != NULL)
            hf_dispatcher_on_role(o->dispatcher);
    }
    f->leader = o->view.leader;
    f->term = o->view.term;
    /* The view may be that of a member without a state yet. A leader below the floor makes commands wait. */
    f->level = hf_level_is_served(o->view.level) ? o->view.level : HF_LEVEL_FLOOR;
    o->is_reached = is_reached;
    f->lost_ns = hf_outage_since(o->m, o->id, f->lost_ns);
    adjust_contacts(o);
}

/* Returns true while a PING is unanswered, but not overdue. */
static bool watch(struct contact *c, bool is_used)
{
    uint64_t now_ms = hf_mesh_now(c->other->m), silence_ms = hf_link_silence_ms(c->link);
    uint64_t overdue_ms = OVERDUE_MS + 2 * c->latency_ms;

    if (c->pinged_ms == 0 && is_used && silence_ms >= QUIET_MS) {
        c->pinged_ms = now_ms;
        hf_mesh_send(c->link, MESSAGE_PING, hf_slice(NULL, 0));
    }
    c->is_silent = c->pinged_ms != 0 && now_ms - c->pinged_ms >= overdue_ms && silence_ms >= overdue_ms;
    return c->pinged_ms != 0 && !c->is_silent;
}

/* Ends the commands that were sent before the shard was down. The link itself would last much longer. */
static void abandon_silent(const struct other *o)
{
    HF_LIST_EACH (struct contact, c, &o->contacts, in_owner) {
        if (c->is_silent && is_awaited(c) && hf_dispatcher_is_down(o->dispatcher) &&
            hf_link_silence_ms(c->link) >= ABANDON_MS_MIN) {
            hf_link_close(c->link);
            return;
        }
    }
}

static void on_tick(struct hf_timer *timer)
{
    struct other *o = timer->data;
    bool goes_on = o->is_used;

    HF_LIST_EACH (struct contact, c, &o->contacts, in_owner)
        if (c->link != NULL && (watch(c, o->is_used || is_awaited(c)) || is_awaited(c)))
            goes_on = true;
    o->is_used = false;
    hf_other_update(o);
    abandon_silent(o);
    if (goes_on)
        start_ticking(o);
}

void hf_contact_on_message(struct contact *c, uint8_t type, struct hf_slice payload)
{
    if (type == MESSAGE_INDEX && payload.len == 8)
        hf_foreign_note_index(&c->other->foreign, hf_load_u64(payload.ptr));
    if (type == MESSAGE_PONG && c->pinged_ms != 0) {
        uint64_t ms = hf_mesh_now(c->other->m) - c->pinged_ms;

        c->latency_ms = ms < LATENCY_MS_MAX ? ms : LATENCY_MS_MAX;
        c->pinged_ms = 0;
        if (!c->is_silent)
            return;
        c->is_silent = false;
    } else if (type == MESSAGE_VIEW) {
        if (c->view == NULL)
            c->view = hf_calloc(1, sizeof *c->view);
        if (!hf_view_decode(payload, c->view)) {
            HF_LOG_WARN("mesh", "a malformed view: closing the link", "shard=%" PRIu32 " node=%" PRIu64, c->other->id,
                        c->id);
            hf_link_close(c->link);
            hf_free(c->view);
            c->view = NULL;
        }
    } else {
        return;
    }
    hf_other_update(c->other);
}

void hf_contact_on_down(struct contact *c)
{
    hf_free(c->view);
    c->view = NULL;
    c->link = NULL;
    c->pinged_ms = 0;
    c->is_silent = false;
    hf_other_update(c->other);
}

void hf_other_hurry(struct other *o, uint64_t member)
{
    const struct contact *c = find_contact(o, member);

    if (c != NULL)
        hf_shard_dial_hurry(c->dial);
    if (!o->is_wanted || !o->is_reached) {
        o->is_wanted = true;
        hf_other_update(o);
    }
}

void hf_other_set_incarnation(struct other *o, const uint8_t incarnation[16], uint32_t generation)
{
    o->generation = generation;
    if (memcmp(o->incarnation, incarnation, sizeof o->incarnation) == 0)
        return;
    memcpy(o->incarnation, incarnation, sizeof o->incarnation);
    o->view.n_members = 0;
    o->heard = (struct position){0};
    o->foreign.index = 0;
    if (o->dispatcher != NULL)
        hf_dispatcher_on_other_log(o->dispatcher);
    HF_LIST_EACH (struct contact, c, &o->contacts, in_owner) {
        hf_free(c->view);
        c->view = NULL;
        if (c->link != NULL)
            hf_link_close(c->link);
    }
}

/* ---- for the dispatcher -------------------------------------------------------------------------- */

static struct hf_link *link_to(struct hf_foreign_shard *shard, uint64_t member)
{
    const struct contact *c = find_contact(HF_CONTAINER_OF(shard, struct other, foreign), member);

    return c != NULL ? c->link : NULL;
}

static void on_use(struct hf_foreign_shard *shard)
{
    struct other *o = HF_CONTAINER_OF(shard, struct other, foreign);

    o->is_used = o->is_wanted = true;
    start_ticking(o);
}

struct other *hf_mesh_other(struct hf_mesh *m, uint32_t shard)
{
    struct other *o = m->others[shard];

    if (o != NULL)
        return o;
    o = m->others[shard] = hf_calloc(1, sizeof *o);
    o->foreign = (struct hf_foreign_shard){.link = link_to, .on_use = on_use};
    o->m = m;
    o->id = shard;
    o->timer = (struct hf_timer){.data = o, .cb = on_tick};
    return o;
}

void hf_other_stop(struct other *o)
{
    o->m->parts.env->timer_stop(o->m->parts.env, &o->timer);
    HF_LIST_EACH_SAFE (struct contact, c, &o->contacts, in_owner)
        close_contact(c);
    o->foreign.leader = 0;
    o->is_reached = false;
    if (o->dispatcher != NULL)
        hf_dispatcher_stop(o->dispatcher);
}
