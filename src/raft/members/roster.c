/* roster.c: a member's replies to nodes that look for their shard, and the idle nodes that it knows.
 *
 * An idle node is sent on until it reaches the leader of shard 0, or a member of the shard that it is to join. It keeps
 * that link and repeats its question every second, so the roster is the set of those links. */
#include "entry/level.h"
#include "members/internal.h"
#include "peer/shards.h"

#include <inttypes.h>
#include <stdio.h>

/* An idle node notices a silent leader within this time, and then finds the next one. */
#define GATHER_MS 3000u

struct hf_asker { /* the data of its link */
    struct hf_link *link;
    struct hf_locate question;
    bool is_listed;
};

static const struct hf_map *map_of(const struct hf_consensus *c)
{
    return c->events.map ? c->events.map(c->events.data) : NULL;
}

/* ---- the roster --------------------------------------------------------------------------------------- */

/* Returns the position of the first listed node whose name is not less than `name`. */
static uint32_t position(const struct hf_roster *r, const char *name)
{
    uint32_t low = 0, high = r->n_listed;

    while (low < high) {
        uint32_t middle = (low + high) / 2;

        if (strcmp(r->listed[middle]->question.node.name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct hf_asker *find(const struct hf_roster *r, const char *name)
{
    uint32_t at = position(r, name);

    return at < r->n_listed && strcmp(r->listed[at]->question.node.name, name) == 0 ? r->listed[at] : NULL;
}

static void set_listed(struct hf_roster *r, struct hf_asker *asker, bool is_listed)
{
    uint32_t at = position(r, asker->question.node.name);

    if (asker->is_listed == is_listed)
        return;
    asker->is_listed = is_listed;
    if (!is_listed) {
        memmove(&r->listed[at], &r->listed[at + 1], (--r->n_listed - at) * sizeof(struct hf_asker *));
        return;
    }
    memmove(&r->listed[at + 1], &r->listed[at], (r->n_listed++ - at) * sizeof(struct hf_asker *));
    r->listed[at] = asker;
}

/* Returns NULL if the roster is full. */
static struct hf_asker *enter(struct hf_roster *r, struct hf_link *link, const struct hf_locate *q)
{
    struct hf_asker *asker = hf_link_data(link);

    if (!asker && r->n == HF_IDLE_NODES_MAX)
        return NULL;
    if (!r->all) {
        r->all = hf_calloc(HF_IDLE_NODES_MAX, sizeof(struct hf_asker *));
        r->listed = hf_calloc(HF_IDLE_NODES_MAX, sizeof(struct hf_asker *));
    }
    if (!asker) {
        asker = r->all[r->n++] = hf_calloc(1, sizeof *asker);
        asker->link = link;
        hf_link_set_data(link, asker);
        hf_link_exempt(link);
    }
    if (strcmp(asker->question.node.name, q->node.name) != 0)
        set_listed(r, asker, false);
    asker->question = *q;
    return asker;
}

void hf_members_roster_link_down(struct hf_consensus *c, struct hf_link *link)
{
    struct hf_roster *r = &c->membership->roster;
    struct hf_asker *asker = hf_link_data(link);
    uint32_t i = 0;

    if (!asker)
        return;
    set_listed(r, asker, false);
    while (r->all[i] != asker)
        i++;
    r->all[i] = r->all[--r->n];
    hf_link_set_data(link, NULL);
    hf_free(asker);
}

void hf_members_roster_free(struct hf_roster *r)
{
    for (uint32_t i = 0; i < r->n; i++)
        hf_free(r->all[i]);
    hf_free(r->all);
    hf_free(r->listed);
}

const struct hf_idle_node *hf_members_idle_at(const struct hf_consensus *c, uint32_t i)
{
    const struct hf_roster *r = &c->membership->roster;

    return i < r->n_listed ? &r->listed[i]->question.node : NULL;
}

const struct hf_idle_node *hf_members_find_idle(const struct hf_consensus *c, struct hf_slice name)
{
    const struct hf_asker *asker;
    char text[HF_NODE_NAME_BYTES];

    if (!hf_member_name_is_good(name))
        return NULL;
    snprintf(text, sizeof text, "%.*s", (int)name.len, (const char *)name.ptr);
    asker = find(&c->membership->roster, text);
    return asker ? &asker->question.node : NULL;
}

bool hf_members_knows_all_idle(const struct hf_consensus *c)
{
    const struct hf_roster *r = &c->membership->roster;

    return hf_consensus_is_leader(c) && r->term == hf_consensus_term(c) &&
           hf_consensus_now(c) - r->since_ms >= GATHER_MS;
}

/* ---- replies to idle nodes ---------------------------------------------------------------------------- */

/* Adds the members of this node's own configuration, beginning with the leader. */
static void add_own_shard(const struct hf_consensus *c, struct hf_addresses *list)
{
    uint64_t leader = hf_consensus_leader(c);
    struct hf_member m;

    for (int pass = 0; pass < 2; pass++) {
        for (unsigned i = 0; i < c->raft.configuration.n; i++) {
            const struct raft_server *s = &c->raft.configuration.servers[i];

            if (s->role != RAFT_SPARE && (s->id == leader) == (pass == 0) &&
                hf_member_parse(s->id, s->address, &m) == 0)
                hf_addresses_add(list, hf_slice_str(m.address));
        }
    }
}

static void send_to(const struct hf_consensus *c, uint32_t shard, struct hf_located *a)
{
    a->code = HF_LOCATED_ELSEWHERE;
    if (shard == c->identity.shard)
        add_own_shard(c, &a->addresses);
    hf_addresses_add_shard(&a->addresses, map_of(c), shard);
    if (a->addresses.n == 0) /* this node has not received a map yet */
        add_own_shard(c, &a->addresses);
}

static void refuse_name(const struct hf_locate *q, struct hf_located *a)
{
    a->code = HF_LOCATED_REFUSED;
    snprintf(a->text, sizeof a->text, "the cluster already has a node called %s: choose another --name", q->node.name);
}

/* Whether an idle node may take the place of the member that has its name. A node that has left a shard does so only
 * if it was to become a voter of that shard's child. Otherwise it could claim its former place in a stale map. */
static bool may_return(const struct hf_locate *q, uint32_t shard, uint64_t store_id, bool is_voter)
{
    return q->former_store_id == 0 || (q->former_store_id == store_id && is_voter && shard != q->shard);
}

/* Returns whether this node's own configuration decides. `is_mapped`: the map has the node in this shard. */
static bool judge_by_configuration(const struct hf_consensus *c, const struct hf_locate *q, bool is_mapped,
                                   struct hf_located *a)
{
    bool is_admitted = false, is_reserved = false, is_taken = false, is_former = false, was_voter = false;
    char name[HF_MEMBER_NAME_BYTES + 1];
    struct hf_member m;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (hf_consensus_is_tombstone(s) || hf_member_parse(s->id, s->address, &m) != 0 ||
            strcmp(hf_member_name(&m, name), q->node.name) != 0)
            continue;
        if (s->role == RAFT_SPARE) {
            is_reserved = true;
        } else if (m.store_id == q->node.store_id) {
            is_admitted = true; /* the reply was lost */
        } else if (may_return(q, c->identity.shard, m.store_id, s->role == RAFT_VOTER)) {
            is_former = true;
            was_voter = was_voter || s->role == RAFT_VOTER;
        } else {
            is_taken = is_taken || m.store_id != q->former_store_id;
        }
    }
    if (was_voter || (is_former && !is_mapped))
        a->code = HF_LOCATED_FORMER;
    else if (is_mapped || (is_admitted && map_of(c)))
        a->code = HF_LOCATED_ASSIGNED;
    else if (is_reserved || is_admitted)
        a->code = HF_LOCATED_RESERVED;
    else if (is_taken)
        refuse_name(q, a);
    else
        return false;
    return true;
}

/* Returns whether the name of the node belongs to a shard. */
static bool judge_by_name(const struct hf_consensus *c, const struct hf_locate *q, struct hf_located *a)
{
    const struct hf_map *map = map_of(c);
    uint32_t shard = 0;
    const struct hf_map_node *row = map ? hf_map_find_node(map, hf_slice_str(q->node.name), &shard) : NULL;

    if (!row || shard == c->identity.shard)
        return judge_by_configuration(c, q, row && row->store_id == q->node.store_id, a);
    if (shard == map->n_shards) {
        a->code = HF_LOCATED_WAIT;
        snprintf(a->text, sizeof a->text, "%s is a node of a split that is in progress", q->node.name);
    } else if (row->store_id == q->node.store_id ||
               (row->id != 0 && may_return(q, shard, row->store_id, row->is_voter))) {
        send_to(c, shard, a);
    } else if (row->id != 0 && row->store_id != q->former_store_id) {
        refuse_name(q, a);
    } else {
        return false;
    }
    return true;
}

/* The node remembers these addresses: the members of shard 0, and one of each other shard. */
static void list_node(const struct hf_consensus *c, struct hf_located *a)
{
    const struct hf_map *map = map_of(c);

    a->code = HF_LOCATED_LISTED;
    add_own_shard(c, &a->addresses);
    for (uint32_t i = 1; map && i < map->n_shards; i++)
        if (map->shards[i].n_nodes > 0 && map->shards[i].nodes[0].id != 0)
            hf_addresses_add(&a->addresses, hf_slice_str(map->shards[i].nodes[0].address));
}

static void judge_idle(const struct hf_consensus *c, const struct hf_link *link, const struct hf_locate *q,
                       struct hf_located *a)
{
    const struct hf_asker *holder = find(&c->membership->roster, q->node.name);
    struct hf_addresses own = {0};

    hf_addresses_add(&own, hf_slice_str(q->node.address));
    a->code = HF_LOCATED_REFUSED;
    if (!hf_member_name_is_good(hf_slice_str(q->node.name)) || !*q->node.machine || q->node.store_id == 0) {
        snprintf(a->text, sizeof a->text, "a node of a cluster with shards needs a name: start it with --name");
    } else if (own.n == 0) {
        snprintf(a->text, sizeof a->text, "other nodes cannot connect to %.100s: start this node with --peer-advertise",
                 q->node.address);
    } else if (!hf_link_certifies(link, q->node.name, q->node.machine)) {
        snprintf(a->text, sizeof a->text,
                 "the certificate of this node is not for %s: start it with the --name that its certificate has",
                 q->node.name);
    } else if (!hf_level_is_served(c->level)) {
        a->code = HF_LOCATED_WAIT;
        snprintf(a->text, sizeof a->text, "the cluster has not reached its feature level yet");
    } else if (judge_by_name(c, q, a)) {
        return;
    } else if (c->identity.shard != 0 || (!hf_consensus_is_leader(c) && hf_consensus_hears_leader(c))) {
        send_to(c, 0, a);
    } else if (!hf_consensus_is_leader(c)) {
        a->code = HF_LOCATED_WAIT;
        snprintf(a->text, sizeof a->text, "no leader is known");
    } else if (holder && holder->link != link) {
        refuse_name(q, a);
    } else {
        list_node(c, a);
    }
}

/* Unless `is_asked`, a node that remains listed gets no message. */
static void answer_idle(struct hf_consensus *c, struct hf_link *link, const struct hf_locate *q, bool is_asked)
{
    struct hf_roster *r = &c->membership->roster;
    struct hf_asker *asker = hf_link_data(link);
    struct hf_located a = {0};
    bool was_listed = asker && asker->is_listed;

    judge_idle(c, link, q, &a);
    if (a.code != HF_LOCATED_ELSEWHERE && (asker = enter(r, link, q)) == NULL && a.code < HF_LOCATED_ASSIGNED) {
        a = (struct hf_located){.code = HF_LOCATED_ELSEWHERE};
        snprintf(a.text, sizeof a.text, "a cluster has at most %u idle nodes", HF_IDLE_NODES_MAX);
    }
    if (asker)
        set_listed(r, asker, a.code == HF_LOCATED_LISTED);
    if (is_asked || !was_listed || a.code != HF_LOCATED_LISTED)
        hf_located_send(link, &a);
}

void hf_members_roster_review(struct hf_consensus *c)
{
    const struct hf_roster *r = &c->membership->roster;

    for (uint32_t i = 0; i < r->n; i++) {
        struct hf_locate q = r->all[i]->question;

        answer_idle(c, r->all[i]->link, &q, false);
    }
}

void hf_members_roster_on_step(struct hf_consensus *c)
{
    struct hf_roster *r = &c->membership->roster;

    if (r->term == c->reported_term && r->leader == c->reported_leader)
        return;
    r->term = c->reported_term;
    r->leader = c->reported_leader;
    r->since_ms = hf_consensus_now(c);
    hf_members_roster_review(c);
}

/* ---- replies to members ------------------------------------------------------------------------------- */

static void answer_member(const struct hf_consensus *c, struct hf_link *link, const struct hf_locate *q)
{
    const struct hf_hello *theirs = hf_link_hello(link);
    struct hf_located a = {0};

    if (memcmp(theirs->cluster_id, c->identity.cluster_id, 16) != 0)
        return;
    if (hf_split_is_canceled(map_of(c), q->shard, theirs->incarnation, q->split_version)) {
        a.code = HF_LOCATED_CANCELED;
    } else if (memcmp(theirs->incarnation, c->identity.incarnation, 16) == 0 && hf_members_has_map(c) &&
               hf_members_has_removed(c, theirs->node_id)) {
        a.code = HF_LOCATED_REMOVED;
        a.index = c->raft.configuration_committed_index;
    } else {
        send_to(c, q->split_version != 0 ? 0 : q->shard, &a);
        hf_addresses_add_shard(&a.addresses, map_of(c), q->shard);
    }
    hf_located_send(link, &a);
}

void hf_members_on_locate(struct hf_consensus *c, struct hf_link *link, struct hf_slice payload)
{
    struct hf_locate q;

    if (!hf_locate_decode(payload, &q) || !c->is_raft_open)
        return;
    if (q.is_member)
        answer_member(c, link, &q);
    else
        answer_idle(c, link, &q, true);
}

/* ---- requests to join --------------------------------------------------------------------------------- */

/* Finds a member or a reservation by its name, or by its store id if `name` is NULL. */
static bool is_in_configuration(const struct hf_consensus *c, const char *name, uint64_t store_id)
{
    char buf[HF_MEMBER_NAME_BYTES + 1];
    struct hf_member m;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (!hf_consensus_is_tombstone(s) && hf_member_parse(s->id, s->address, &m) == 0 &&
            (name ? strcmp(hf_member_name(&m, buf), name) == 0 : m.store_id == store_id))
            return true;
    }
    return false;
}

/* A node returns to the shard that has its name. Otherwise it goes to that of the member that it replaces. */
static uint32_t shard_of_join(const struct hf_consensus *c, const struct hf_map *map, const char *name,
                              const char *other)
{
    const struct hf_map_node *row;
    uint32_t shard;
    int64_t number;

    if ((row = hf_map_find_node(map, hf_slice_str(name), &shard)) != NULL && row->id != 0)
        return shard;
    if (is_in_configuration(c, name, 0))
        return c->identity.shard;
    if (!*other || *other == HF_CLAIM_MARK)
        return HF_SHARD_NONE;
    if (strcmp(other, HF_LEARNER_MARK) == 0)
        return 0;
    if (hf_parse_int64(hf_slice_str(other), &number) && number > 0 && number / HF_SHARD_IDS < map->n_shards)
        return (uint32_t)(number / HF_SHARD_IDS);
    return hf_map_find_node(map, hf_slice_str(other), &shard) ? shard : c->identity.shard;
}

enum hf_joined_code hf_members_place_join(const struct hf_consensus *c, const char *name, const char *other,
                                          uint64_t store_id, struct hf_located *a)
{
    const struct hf_map *map = map_of(c);
    uint32_t shard = HF_SHARD_NONE;

    if (strcmp(other, HF_SURVIVOR_MARK) == 0) { /* admission deletes its data, which may still be needed (R959) */
        const struct hf_membership *m = c->membership;

        snprintf(a->text, sizeof a->text, "TRYAGAIN the recovered shard does not serve yet");
        return m->choosing.is_recovering && m->choosing.is_recovering(m->guard_data) ? HF_JOINED_AGAIN : HF_JOINED_YES;
    }
    if (store_id != 0 && is_in_configuration(c, NULL, store_id))
        return HF_JOINED_YES;
    if (strcmp(other, HF_ASSIGNED_MARK) == 0) {
        const struct hf_map_node *row = map ? hf_map_find_node(map, hf_slice_str(name), &shard) : NULL;

        snprintf(a->text, sizeof a->text, "TRYAGAIN the map does not assign this node to shard %" PRIu32,
                 c->identity.shard);
        return row && row->store_id == store_id && shard == c->identity.shard ? HF_JOINED_YES : HF_JOINED_AGAIN;
    }
    if (!hf_map_is_sharded(map)) {
        snprintf(a->text, sizeof a->text, "TRYAGAIN the node that was asked has not received the map yet");
        return c->identity.shard == 0 ? HF_JOINED_YES : HF_JOINED_AGAIN;
    }
    shard = shard_of_join(c, map, name, other);
    if (shard == HF_SHARD_NONE) {
        snprintf(a->text, sizeof a->text, "%s: the cluster has several shards, so a new node is idle at first",
                 HF_CLAIM_UNKNOWN);
        send_to(c, 0, a);
        return HF_JOINED_IDLE;
    }
    if (shard == map->n_shards) {
        snprintf(a->text, sizeof a->text, "TRYAGAIN a split is in progress");
        return HF_JOINED_AGAIN;
    }
    /* After a removal or a recovery, the map follows the configuration. A refusal would end the claim for good. */
    if (shard == c->identity.shard && *other == HF_CLAIM_MARK && !is_in_configuration(c, name, 0)) {
        snprintf(a->text, sizeof a->text, "TRYAGAIN the map lists this node, but its shard does not");
        return HF_JOINED_AGAIN;
    }
    if (shard == c->identity.shard)
        return HF_JOINED_YES;
    snprintf(a->text, sizeof a->text, "TRYAGAIN this node belongs to shard %" PRIu32, shard);
    send_to(c, shard, a);
    return HF_JOINED_ELSEWHERE;
}
