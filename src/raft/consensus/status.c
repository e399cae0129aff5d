/* status.c: how this node describes itself: to other nodes in its hello, and to its owner in the status. */
#include "base/address.h"
#include "base/names.h"
#include "consensus/internal.h"
#include "consensus/zones.h"

#include <inttypes.h>
#include <stdio.h>

enum hf_role hf_consensus_role(const struct hf_consensus *c)
{
    if (c->has_failed)
        return HF_ROLE_UNAVAILABLE;
    /* Deposed, but the new term is not stored yet. The owner is notified afterwards, but must not treat this node as
     * the leader meanwhile: its requests would be refused and retried in a loop until the write finishes. */
    if (c->role == HF_ROLE_LEADER && c->raft.state != RAFT_LEADER)
        return HF_ROLE_FOLLOWER;
    return c->role;
}

uint64_t hf_consensus_term(const struct hf_consensus *c)
{
    return c->is_raft_open ? raft_current_term(&c->raft) : c->recovered.term;
}

uint64_t hf_consensus_own_term_index(const struct hf_consensus *c)
{
    return c->own_term_index;
}

bool hf_consensus_hears_leader(const struct hf_consensus *c)
{
    uint64_t heard_ms = c->append_heard_ms > c->progress_ms ? c->append_heard_ms : c->progress_ms;

    return hf_consensus_is_leader(c) ||
           (hf_consensus_leader(c) != 0 && hf_consensus_now(c) - heard_ms <= 2ull * c->config.election_timeout_ms);
}

/* The identity may still request a promotion that is already committed. */
static bool awaits_vote(const struct hf_consensus *c)
{
    const struct raft_configuration *conf =
        c->raft.configuration_uncommitted_index != 0 ? &c->raft.configuration_committed : &c->raft.configuration;

    for (unsigned i = 0; i < conf->n; i++)
        if (conf->servers[i].id == c->config.node_id && conf->servers[i].role == RAFT_VOTER)
            return false;
    return c->identity.wants_vote || c->identity.is_joining;
}

static const char *role_name(int role)
{
    return role == RAFT_VOTER ? "voter" : role == RAFT_STANDBY ? "standby" : "spare";
}

/* A wildcard address is useless to clients, so the host of the peer address replaces it. If that is a wildcard too, the
 * endpoint is left out. */
static void resolve_endpoints(const char *peer_address, const struct hf_endpoints *announced, struct hf_endpoints *out)
{
    for (const struct hf_endpoint *e = announced->items; e < announced->items + announced->n; e++) {
        int port = hf_address_port(e->address);
        char address[sizeof e->address] = "";

        if (port < 0 || hf_address_is_dialable(e->address))
            memcpy(address, e->address, sizeof address);
        else if (hf_address_port(peer_address) >= 0 && hf_address_is_dialable(peer_address))
            hf_address_with_port(address, sizeof address, peer_address, (unsigned)port);
        hf_endpoints_add(out, e->protocol, address);
    }
}

/* Explains why no leader is known. A member that refuses this node may have given the reason. Or the others cannot
 * reach it: the listen address is announced only on request (--peer-advertise), since there may be NAT between them. */
static void tell_why_alone(const struct hf_consensus *c, char *problem, size_t size)
{
    struct hf_hello self = hf_consensus_hello(c);
    int announced = hf_address_port(self.address), listens = hf_address_port(c->listen_address);

    for (uint32_t i = 0; i < c->n_others; i++) {
        const struct hf_other *o = &c->others[i];

        if (o->refused_ms == 0 || hf_consensus_now(c) - o->refused_ms > 2ull * HF_REFUSAL_NEWS_MS ||
            hf_peers_link(c->peers, o->id, HF_CHANNEL_RAFT))
            continue;
        snprintf(problem, size, "member %s refuses this node: %s", HF_NODE_LABEL(o->id), o->refused);
        return;
    }
    if (announced >= 0 && listens >= 0 && announced != listens && !*c->peer_address)
        snprintf(problem, size,
                 "no leader is known; other members expect this node at %.60s, but it listens on %.60s: if it has "
                 "moved, start it with --peer-advertise",
                 self.address, c->listen_address);
}

void hf_consensus_status(const struct hf_consensus *c, struct hf_consensus_status *out)
{
    size_t used = 0;

    memset(out, 0, sizeof *out);
    out->role = hf_consensus_role(c);
    out->node_id = c->config.node_id;
    out->term = hf_consensus_term(c);
    out->leader_id = hf_consensus_leader(c);
    out->first_index = hf_journal_first_index(c->journal);
    out->last_index = hf_journal_next_index(c->journal) - 1;
    out->commit_index = c->commit_index;
    out->delivered_index = c->delivered_index;
    out->durable_index = c->durable_index;
    out->snapshot_index = c->marker.index;
    out->journal_bytes = hf_journal_disk_bytes(c->journal);
    out->journal_tail_bytes = hf_journal_tail_bytes(c->journal);
    out->is_formed = c->identity.is_formed;
    out->has_lease = hf_consensus_has_lease(c);
    hf_format_hex(out->cluster_id, c->identity.cluster_id, sizeof c->identity.cluster_id);
    hf_format_hex(out->incarnation, c->identity.incarnation, sizeof c->identity.incarnation);
    snprintf(out->problem, sizeof out->problem, "%s", hf_consensus_is_superseded(c) ? HF_SUPERSEDED_TEXT : c->problem);
    hf_consensus_describe_pace(c, out->pace, sizeof out->pace);
    out->conflict_index = c->conflict.applied_index;
    hf_consensus_describe_stop(c, out->stopped_by, out->stop, sizeof out->stop);
    if (!out->problem[0] && c->conflict.is_active)
        hf_consensus_describe_conflict(c, out->problem, sizeof out->problem);
    if (!out->problem[0] && c->is_disk_hung)
        snprintf(out->problem, sizeof out->problem, "a write to the disk under %.180s is stalled", c->dir);
    if (!out->problem[0] && c->is_raft_open && out->leader_id == 0)
        tell_why_alone(c, out->problem, sizeof out->problem);
    if (!out->problem[0] && c->install.is_active)
        snprintf(out->problem, sizeof out->problem, "installing a copy of the state at index %" PRIu64,
                 c->install.marker.index);
    if (c->identity.name[0])
        snprintf(out->name, sizeof out->name, "%s", c->identity.name);
    else
        snprintf(out->name, sizeof out->name, "%" PRIu64, c->config.node_id);
    if (!c->is_raft_open)
        return;
    out->journal_bytes_max = hf_consensus_journal_bytes_max(c);
    out->is_installing = c->install.is_active;
    out->awaits_vote = awaits_vote(c);
    for (unsigned i = 0; i < c->raft.configuration.n && out->n_members < 16; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (hf_consensus_is_tombstone(s))
            continue;
        struct hf_consensus_member *m = &out->members[out->n_members++];
        struct hf_member parsed;
        raft_index match = 0;

        m->id = s->id;
        m->role = role_name(s->role);
        hf_consensus_member_name(s, m->name);
        snprintf(m->zone, sizeof m->zone, "%s", hf_consensus_zone(c, s->id));
        m->silence_ms = UINT64_MAX;
        if (hf_member_parse(s->id, s->address, &parsed) == 0) {
            snprintf(m->address, sizeof m->address, "%s", parsed.address);
            m->is_spare = parsed.mark != HF_MARK_NONE;
        }
        if (s->role == RAFT_VOTER && used < sizeof out->voters)
            used += (size_t)snprintf(out->voters + used, sizeof out->voters - used, "%s%" PRIu64, used ? "," : "",
                                     (uint64_t)s->id);
        if (s->id == c->config.node_id) {
            resolve_endpoints(m->address, &c->config.endpoints, &m->endpoints);
            m->is_connected = true;
            m->level = HF_LEVEL_MAX;
            m->silence_ms = 0;
            m->match_index = out->last_index;
            continue;
        }
        for (uint32_t k = 0; k < c->n_others; k++)
            if (c->others[k].id == s->id) {
                resolve_endpoints(m->address, &c->others[k].endpoints, &m->endpoints);
                m->level = c->others[k].level;
            }
        m->is_connected = hf_peers_link(c->peers, s->id, HF_CHANNEL_RAFT) != NULL;
        m->silence_ms = hf_peers_silence_ms(c->peers, s->id);
        if (hf_consensus_is_leader(c) && raft_match_index(&c->raft, s->id, &match) == 0)
            m->match_index = match;
        m->lag_entries = hf_consensus_lag_entries(c, m);
        m->lag_ms = hf_consensus_lag_ms(c, s->id);
    }
}

/* The address at which the others reach this node: peer_address if set, else that in the configuration or the list. */
static void self_address(const struct hf_consensus *c, char out[256])
{
    struct hf_member m;

    snprintf(out, 256, "%s", *c->peer_address ? c->peer_address : c->listen_address);
    if (*c->peer_address)
        return;
    for (uint32_t i = 0; i < c->identity.n_members; i++)
        if (c->identity.members[i].id == c->config.node_id && c->config.node_id != 0)
            snprintf(out, 256, "%s", c->identity.members[i].address);
    for (unsigned i = 0; c->is_raft_open && i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (s->id == c->config.node_id && hf_member_parse(s->id, s->address, &m) == 0)
            snprintf(out, 256, "%s", m.address);
    }
}

struct hf_hello hf_consensus_hello(const struct hf_consensus *c)
{
    struct hf_hello h = {.protocol_min = HF_PEER_PROTOCOL_MIN, .protocol_max = HF_PEER_PROTOCOL_MAX};
    /* A repaired node that was given join addresses accepts whichever cluster answers there. */
    bool joins_any = c->identity.is_joining && c->identity.node_id == 0 && c->identity.n_members > 0 &&
                     c->identity.members[0].id == 0;

    if (!joins_any)
        memcpy(h.cluster_id, c->identity.cluster_id, sizeof h.cluster_id);
    memcpy(h.incarnation, c->identity.incarnation, sizeof h.incarnation);
    h.node_id = c->config.node_id;
    h.store_id = c->identity.store_id;
    h.probes = c->config.probes;
    h.is_formed = hf_consensus_was_member(c);
    self_address(c, h.address);
    resolve_endpoints(h.address, &c->config.endpoints, &h.endpoints);
    /* A wildcard cannot be dialed. All of them are sent in one spelling. */
    if (!hf_address_is_dialable(h.address) && hf_address_port(h.address) >= 0)
        hf_address_join(h.address, sizeof h.address, "0.0.0.0", (unsigned)hf_address_port(h.address));
    return h;
}

uint32_t hf_consensus_shard(const struct hf_consensus *c)
{
    return c->identity.shard;
}
