/* admit.c: the peer listener. It decides which nodes may connect, interprets refusals by other nodes, and passes links
 * and messages on to join.c or to consensus.
 *
 * A member is recognized by its store id, so a node with an empty directory is refused even if its node id is known
 * (R19). Nodes of another cluster or another incarnation are refused too (R20). */
#include "members/internal.h"
#include "members/refusals.h"
#include "peer/refusals.h"

#include "peer/clones.h"
#include "peer/shards.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The prefix of the refusal of a former member: "removed INDEX: ...", with the index of a configuration without it. */
#define REFUSAL_REMOVED "removed "
/* Its suffix in a cluster with a map, which that member may not have received. */
#define REFUSAL_NO_FORMING "no new cluster: "
#define REFUSAL_IDLE       ", and becomes idle"

/* Decides on a hello on the JOIN channel, where the dialer is not a member yet. */
static bool judge_join(struct hf_consensus *c, const struct hf_hello *theirs, bool is_dialed, char *why,
                       size_t why_size)
{
    static const uint8_t none[16];

    if (is_dialed) { /* this node is the one that joins */
        if (!theirs->is_formed) {
            snprintf(why, why_size, "node %" PRIu64 " is no member of a cluster itself", theirs->node_id);
            return false;
        }
        return true;
    }
    if (!c->identity.is_formed || !c->is_raft_open) {
        snprintf(why, why_size, "node %" PRIu64 " is no member of a formed cluster: join through another node",
                 c->config.node_id);
        return false;
    }
    if (memcmp(theirs->cluster_id, none, sizeof none) != 0 &&
        memcmp(theirs->cluster_id, c->identity.cluster_id, sizeof theirs->cluster_id) != 0) {
        snprintf(why, why_size, "this is another cluster");
        return false;
    }
    return true;
}

/* Builds a member from the hello of a formed node of this cluster. Returns false if the hello is not valid for that. */
static bool introduce(const struct hf_consensus *c, const struct hf_hello *theirs, struct hf_member *out)
{
    struct hf_member m = {.id = theirs->node_id, .store_id = theirs->store_id};
    char text[HF_MEMBER_TEXT_BYTES];

    memcpy(m.address, theirs->address, sizeof m.address);
    m.address[sizeof m.address - 1] = 0;
    hf_member_format(&m, text, sizeof text);
    return c->is_raft_open && theirs->is_formed && m.id != c->config.node_id && hf_member_parse(m.id, text, out) == 0;
}

/* Accepts a node whose id we know with another data directory, but only from an uncommitted change. That change may
 * have been rolled back before the first node got the id, which this node then got. It may be the leader now. */
static bool meet_another(struct hf_consensus *c, struct hf_other *o, const struct hf_hello *theirs)
{
    const struct raft_configuration *before = &c->raft.configuration_committed;
    struct hf_member m;

    if (!introduce(c, theirs, &m) || c->raft.configuration_uncommitted_index == 0)
        return false;
    for (unsigned i = 0; i < before->n; i++)
        if (before->servers[i].id == m.id && before->servers[i].role != RAFT_SPARE)
            return false;
    o->member = m;
    hf_peers_add(c->peers, o->id, m.address);
    return true;
}

/* Whether the member was listed when this node joined. Until it has a configuration, it knows no others. */
static bool is_in_identity(const struct hf_consensus *c, uint64_t id)
{
    for (uint32_t i = 0; i < c->identity.n_members; i++)
        if (c->identity.members[i].id == id)
            return true;
    return false;
}

/* Accepts a formed node of this cluster that was admitted after our configuration was written. It has a newer
 * configuration, and may be the only node that can send it to us. */
static struct hf_other *meet_newer(struct hf_consensus *c, const struct hf_hello *theirs)
{
    struct hf_member m;
    struct hf_other *o;
    uint32_t n = 0;

    if (!introduce(c, theirs, &m) || !hf_consensus_may_be_newer(c, m.id))
        return NULL;
    for (uint32_t i = 0; i < c->n_others; i++)
        n += hf_consensus_may_be_newer(c, c->others[i].id) && !is_in_identity(c, c->others[i].id);
    if (n >= HF_MEMBERS_MAX / 2)
        return NULL;
    o = hf_consensus_new_other(c, m.id);
    o->member = m;
    hf_peers_add(c->peers, o->id, m.address);
    o->is_added = true;
    return o;
}

/* A reserved id may already be in use without our knowledge. */
bool hf_members_has_removed(const struct hf_consensus *c, uint64_t id)
{
    const struct raft_server *s = hf_consensus_server(c, id);

    return c->is_raft_open && c->raft.configuration_uncommitted_index == 0 && id <= hf_consensus_id_max(c) &&
           (!s || hf_consensus_is_tombstone(s));
}

static bool judge_hello(void *data, const struct hf_hello *theirs, bool is_dialed, char *why, size_t why_size)
{
    struct hf_consensus *c = data;
    char prefix[HF_REFUSAL_PREFIX_BYTES];
    struct hf_other *o;

    if (theirs->channel == HF_CHANNEL_JOIN)
        return judge_join(c, theirs, is_dialed, why, why_size);
    o = hf_consensus_other(c, theirs->node_id);
    if (memcmp(theirs->cluster_id, c->identity.cluster_id, sizeof theirs->cluster_id) != 0) {
        snprintf(why, why_size, "node %" PRIu64 " belongs to another cluster", theirs->node_id);
        return false;
    }
    /* Checked first, or a child's node would take its removal from the parent for a removal from the child. */
    if (hf_consensus_was_member(c) && theirs->is_formed &&
        memcmp(theirs->incarnation, c->identity.incarnation, sizeof theirs->incarnation) != 0) {
        if (hf_members_has_map(c))
            snprintf(why, why_size, "%snode %" PRIu64 " belongs to another shard, or another incarnation of this one",
                     hf_members_refusal_prefix(c, theirs, prefix), theirs->node_id);
        else
            snprintf(why, why_size,
                     "%snode %" PRIu64 " belongs to another incarnation of this cluster: wipe the one that was not "
                     "recovered: holdfast repair --dir ITS-DIR --from-peers --join HOST:PORT",
                     hf_members_refusal_prefix(c, theirs, prefix), theirs->node_id);
        if (!is_dialed)
            hf_members_on_other_incarnation(c, theirs);
        return false;
    }
    if (c->config.no_forming && !c->identity.is_formed && !c->identity.is_joining && !theirs->is_formed) {
        /* The others would form the cluster as soon as they have this link. */
        snprintf(why, why_size, REFUSAL_NO_FORMING "node %" PRIu64 " has had data", c->config.node_id);
        return false;
    }
    if (!o)
        o = meet_newer(c, theirs);
    if (!o) {
        if (hf_members_has_removed(c, theirs->node_id))
            snprintf(why, why_size, REFUSAL_REMOVED "%" PRIu64 ": node %" PRIu64 " is not a member of this cluster%s",
                     (uint64_t)c->raft.configuration_committed_index, theirs->node_id,
                     hf_members_has_map(c) ? REFUSAL_IDLE : "");
        else
            snprintf(why, why_size, "node %" PRIu64 " is not a member of this cluster", theirs->node_id);
        return false;
    }
    if (hf_consensus_was_member(c) && o->member.store_id != theirs->store_id && !meet_another(c, o, theirs)) {
        snprintf(why, why_size,
                 "node %" PRIu64 " has %s data directory, not the one with which it was a member: it must be replaced "
                 "or repaired, not restarted empty",
                 theirs->node_id, theirs->is_formed ? "another" : "a new");
        return false;
    }
    if (!c->identity.is_formed && o->has_hello && o->member.store_id != theirs->store_id) {
        /* It was wiped while the cluster is forming, which is allowed until the first entry is written. */
        HF_LOG_WARN("consensus", "a node changed its data directory while the cluster was forming", "member=%" PRIu64,
                    theirs->node_id);
    }
    if (!hf_consensus_was_member(c))
        o->member.store_id = theirs->store_id;
    o->has_hello = true;
    o->hello_is_formed = theirs->is_formed;
    memcpy(o->hello_incarnation, theirs->incarnation, sizeof o->hello_incarnation);
    o->endpoints = theirs->endpoints;
    memcpy(o->hello_address, theirs->address, sizeof o->hello_address);
    o->hello_address[sizeof o->hello_address - 1] = 0;
    /* The member may have moved. The leader records that, but electing a leader may require this member. */
    if (!is_dialed && hf_consensus_was_member(c) && hf_address_is_dialable(o->hello_address))
        hf_peers_add(c->peers, o->id, o->hello_address);
    return true;
}

/* Whether to log a refusal. The member is redialed every second, and repeats its reason. */
static bool is_news(struct hf_other *o, uint64_t now, const char *why)
{
    if (!o)
        return true;
    if (o->refused_ms != 0 && now - o->refused_ms < HF_REFUSAL_NEWS_MS &&
        strncmp(o->refused, why, sizeof o->refused - 1) == 0)
        return false;
    o->refused_ms = now;
    snprintf(o->refused, sizeof o->refused, "%s", why);
    return true;
}

static void on_refused(void *data, uint64_t node_id, const char *why)
{
    struct hf_consensus *c = data;
    char *end;

    if (is_news(hf_consensus_other(c, node_id), hf_consensus_now(c), why))
        HF_LOG_WARN("consensus", "a member refuses this node", "member=%" PRIu64 " reason=\"%s\"", node_id, why);
    if (c->is_closing || c->has_failed ||
        (hf_consensus_was_member(c) && hf_consensus_other(c, node_id) &&
         hf_consensus_hears_of_recovery(c, node_id, why)))
        return;
    if (strstr(why, HF_PEER_PROBE_REFUSAL) == why || strstr(why, REFUSAL_NO_FORMING) == why) /* no repair would help */
        return;
    if (node_id != 0 && strncmp(why, HF_PEER_CLONE_REFUSAL, sizeof HF_PEER_CLONE_REFUSAL - 1) == 0) {
        hf_members_stop_clone(c);
        return;
    }
    if (hf_consensus_was_member(c) && strncmp(why, REFUSAL_REMOVED, sizeof REFUSAL_REMOVED - 1) == 0) {
        uint64_t index = strtoull(why + sizeof REFUSAL_REMOVED - 1, &end, 10);

        c->membership->leaving.is_told_of_map = strstr(why, REFUSAL_IDLE) != NULL;
        if (*end == ':')
            hf_members_on_removed(c, index, why);
        return;
    }
    c->membership->leaving.was_refused = true;
    if (node_id == 0) /* a join request, which join.c reports */
        hf_members_claim_refused(c, why);
    else if (!hf_consensus_was_member(c))
        hf_members_claim_empty(c);
    if (!hf_consensus_was_member(c) && node_id != 0 && !c->membership->claim.has_answer) {
        const struct hf_other *o = hf_consensus_other(c, node_id);
        size_t n = strcspn(why, ":");

        c->membership->is_shut_out = true;
        snprintf(c->problem, sizeof c->problem,
                 "member %" PRIu64
                 " refuses this node: %.*s; an empty directory cannot rejoin a cluster: holdfast repair "
                 "--dir DIR --from-peers --join %.50s",
                 node_id, (int)(n < 90 ? n : 90), why, o ? o->member.address : "HOST:PORT");
    }
}

static const char *name_of(void *data, uint64_t node_id)
{
    const struct hf_other *o = hf_consensus_other(data, node_id);

    return o ? o->member.name : NULL;
}

/* A member that the map does not list may be on any machine, if machines are in use. */
static const char *machine_of(void *data, const char *name)
{
    const struct hf_consensus *c = data;
    const char *machine = hf_members_machine_of(c, name);

    return *machine || !*c->config.machine ? machine : NULL;
}

const char *hf_members_machine_of(const struct hf_consensus *c, const char *name)
{
    const struct hf_map *map = c->events.map ? c->events.map(c->events.data) : NULL;
    uint32_t shard;
    const struct hf_map_node *node = map ? hf_map_find_node(map, hf_slice_str(name), &shard) : NULL;

    return node ? node->machine : "";
}

void hf_members_list_refusals(const struct hf_consensus *c, char *out, size_t cap)
{
    hf_peers_list_refusals(c->peers, out, cap);
}

static void on_link_up(void *data, struct hf_link *link)
{
    struct hf_consensus *c = data;

    HF_LOG_INFO("consensus", "link up", "member=%" PRIu64 " channel=%d dialed=%d", hf_link_node_id(link),
                (int)hf_link_channel(link), hf_link_is_dialed(link));
    if (hf_link_channel(link) == HF_CHANNEL_RAFT && !c->is_finishing_install)
        hf_members_try_form(c);
    if (hf_link_channel(link) == HF_CHANNEL_JOIN)
        hf_members_on_join_link(c, link, true);
    else
        hf_consensus_link_up(c, link);
    if (hf_link_channel(link) == HF_CHANNEL_RAFT)
        hf_members_send_ancestors(c, link);
}

static void on_link_down(void *data, struct hf_link *link)
{
    HF_LOG_INFO("consensus", "link down", "member=%" PRIu64 " channel=%d dialed=%d", hf_link_node_id(link),
                (int)hf_link_channel(link), hf_link_is_dialed(link));
    if (hf_link_channel(link) == HF_CHANNEL_JOIN)
        hf_members_on_join_link(data, link, false);
    else
        hf_consensus_link_down(data, link);
}

static void on_message(void *data, struct hf_link *link, uint8_t type, struct hf_slice payload)
{
    struct hf_consensus *c = data;

    if (c->is_closing || c->has_failed)
        return;
    if (hf_link_channel(link) == HF_CHANNEL_JOIN)
        hf_members_on_join_message(c, link, type, payload);
    else if (hf_link_channel(link) == HF_CHANNEL_RAFT && type == HF_MSG_ANCESTORS)
        hf_members_on_ancestors(c, payload);
    else
        hf_consensus_receive(c, link, type, payload);
}

static void on_progress(void *data, struct hf_link *link)
{
    hf_consensus_link_progress(data, link);
}

int hf_members_listen(struct hf_consensus *c, char *why, size_t why_size)
{
    struct hf_peers_config config = {.listen_address = c->listen_address,
                                     .process_id = hf_members_process_id(c->config.seed),
                                     .message_bytes_max = c->config.message_bytes_max,
                                     .secrets = c->config.secrets,
                                     .encryption = c->config.encryption};
    int rc;

    config.encryption.name_of = name_of;
    config.encryption.machine_of = machine_of;
    config.encryption.data = c;
    config.self = hf_consensus_hello(c);
    c->membership->peers_events.data = c;
    c->membership->peers_events.on_hello = judge_hello;
    c->membership->peers_events.on_refused = on_refused;
    c->membership->peers_events.on_link_up = on_link_up;
    c->membership->peers_events.on_link_down = on_link_down;
    c->membership->peers_events.on_message = on_message;
    c->membership->peers_events.on_progress = on_progress;
    rc = hf_peers_open(c->env, &config, &c->membership->peers_events, c->stats, &c->peers);
    if (rc < 0) {
        snprintf(why, why_size, "cannot listen for the other members on %s: %s", c->listen_address, hf_strerror(rc));
        return rc;
    }
    hf_peers_on_disowned(c->peers, hf_members_on_disowned);
    hf_consensus_members_changed(c);
    return 0;
}
