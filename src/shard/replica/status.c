/* status.c: collects the status of a node from its parts, and decides whether the node is ready. */
#include "base/mem.h"
#include "consensus/zones.h"
#include "entry/level.h"
#include "map/recovery.h"
#include "members/refusals.h"
#include "mesh/outage.h"
#include "replica/internal.h"
#include "tables/tables.h"

#include <inttypes.h>
#include <stdio.h>

#define COPIES_MAX 8u

/* One allocation: the public structure, followed by everything that it points to. */
struct status_block {
    struct hf_node_status status;
    struct hf_consensus_status consensus;
    struct hf_node_peer_status peers[16];
    struct hf_node_copy_status copies[COPIES_MAX];
    char data_dir[512];
    char problem[HF_FAULT_SUMMARY_BYTES + HF_SPACE_PROBLEM_BYTES + HF_STOP_TEXT_BYTES + 4];
    char spares[256], clone[256];
    char zone[HF_ZONE_BYTES], critical_zone[HF_ZONE_BYTES], leader_zones[HF_LEADER_ZONES_MAX * HF_ZONE_BYTES];
    char preference[200];
    char lines[]; /* of INFO */
};

static void fill_copies(struct hf_replica *node, struct status_block *b)
{
    struct hf_snapshot_progress progress[COPIES_MAX];
    uint32_t n = hf_snapshots_progress(node->snapshots, progress, COPIES_MAX);

    b->status.n_copies = n < COPIES_MAX ? n : COPIES_MAX;
    b->status.copies = b->copies;
    for (uint32_t i = 0; i < b->status.n_copies; i++) {
        const struct hf_snapshot_progress *p = &progress[i];

        b->copies[i] = (struct hf_node_copy_status){.member = p->member,
                                                    .is_sending = p->is_sending,
                                                    .phase = p->phase,
                                                    .index = p->index,
                                                    .done_bytes = p->done_bytes,
                                                    .total_bytes = p->total_bytes,
                                                    .bytes_per_second = p->bytes_per_second};
    }
}

static void fill_zones(const struct hf_consensus *c, struct status_block *b)
{
    snprintf(b->zone, sizeof b->zone, "%s", hf_consensus_zone(c, b->consensus.node_id));
    snprintf(b->critical_zone, sizeof b->critical_zone, "%s", hf_consensus_critical_zone(c));
    snprintf(b->leader_zones, sizeof b->leader_zones, "%s", hf_consensus_leader_zones(c));
    hf_consensus_describe_preference(c, b->preference, sizeof b->preference);
    b->status.zone = b->zone;
    b->status.critical_zone = b->critical_zone;
    b->status.leader_zones = b->leader_zones;
    b->status.preference = b->preference;
}

static void fill_members(const struct hf_replica *node, struct status_block *b)
{
    struct hf_node_status *s = &b->status;

    s->peers = b->peers;
    for (uint32_t i = 0; i < b->consensus.n_members; i++) {
        const struct hf_consensus_member *m = &b->consensus.members[i];

        if (m->id == s->leader_id) {
            s->leader_address = m->address;
            s->leader_client_address = hf_endpoints_find(&m->endpoints, HF_PROTOCOL_REDIS);
        }
        if (m->id == s->node_id) {
            s->client_address = hf_endpoints_find(&m->endpoints, HF_PROTOCOL_REDIS);
            s->cluster_address = hf_endpoints_find(&m->endpoints, HF_PROTOCOL_REDIS_CLUSTER);
            s->self_role = m->role;
            s->is_spare = m->is_spare;
            s->peer_address = m->address;
            continue;
        }
        b->peers[s->n_peers++] =
            (struct hf_node_peer_status){.id = m->id,
                                         .address = m->address,
                                         .client_address = hf_endpoints_find(&m->endpoints, HF_PROTOCOL_REDIS),
                                         .cluster_address = hf_endpoints_find(&m->endpoints, HF_PROTOCOL_REDIS_CLUSTER),
                                         .sentinel_address = hf_endpoints_find(&m->endpoints, HF_PROTOCOL_SENTINEL),
                                         .role = m->role,
                                         .name = m->name,
                                         .level = m->level,
                                         .sqlite_version = hf_tables_sqlite_version(node->tables, m->id),
                                         .is_spare = m->is_spare,
                                         .zone = m->zone,
                                         .lag_entries = m->lag_entries,
                                         .lag_ms = m->lag_ms,
                                         .is_connected = m->is_connected,
                                         .match_index = m->match_index,
                                         .last_contact_ms = m->silence_ms};
    }
}

/* Returns the reason why the node cannot pass commands to a leader, or NULL if it can. */
static const char *find_isolation(struct hf_replica *node, const struct hf_consensus_status *c)
{
    if (*c->problem)
        return c->problem;
    if (node->has_failed)
        return "the node has failed";
    if (c->leader_id == 0)
        return "no leader is known";
    if (!hf_consensus_hears_leader(node->consensus))
        return "the last known leader is silent";
    if (c->leader_id != c->node_id && hf_consensus_proxy_link(node->consensus, c->leader_id) == NULL)
        return "the node has no connection to the leader";
    return NULL;
}

/* The definition of readiness. The server adds only that it admits clients and is not stopping. */
static void fill_readiness(struct hf_replica *node, struct status_block *b)
{
    struct hf_node_status *s = &b->status;
    char fault[HF_FAULT_SUMMARY_BYTES], lag[128] = "";
    const char *why = find_isolation(node, &b->consensus), *space = hf_space_problem(node->space);
    bool is_damaged = hf_integrity_is_state_bad(node->integrity) ||
                      hf_integrity_journal_fault(node->integrity)->kind != HF_FAULT_NONE;

    s->is_serving = s->leader_id != 0 && !*b->consensus.problem && !node->has_failed && !is_damaged;
    s->serves_only_others = !node->has_failed && !is_damaged && !hf_consensus_is_superseded(node->consensus) &&
                            hf_mesh_serves_only_others(node->mesh);
    for (uint32_t k = 0; k < s->n_shards; k++)
        if (k != s->shard && !hf_mesh_reaches_leader(node->mesh, k))
            s->shards_unreached |= UINT64_C(1) << k;
    s->unready = hf_progress_check(node->progress, lag, sizeof lag);
    if (s->unready == 0 && !hf_level_is_served(s->level)) {
        s->unready = HF_UNREADY_BEHIND;
        snprintf(lag, sizeof lag, "the state has feature level %" PRIu32 ", and the leader has not raised it yet",
                 s->level);
    }
    if (hf_space_is_excused(node->space)) {
        s->unready |= HF_UNREADY_BEHIND;
        lag[0] = 0; /* it is not catching up */
    }
    if (why != NULL || is_damaged || b->consensus.awaits_vote)
        s->unready |= HF_UNREADY_SERVICE;
    if (why == NULL)
        why = !*lag && b->consensus.awaits_vote ? "the node is waiting to become a voter" : lag;
    if (hf_integrity_describe(node->integrity, fault)) {
        s->unready |= is_damaged ? HF_UNREADY_SERVICE : HF_UNREADY_DIFFERS;
        why = fault;
    }
    if (hf_space_is_low(node->space))
        s->unready |= HF_UNREADY_DISK;
    else if (*why)
        space = "";
    /* A leader that has stopped writes stays ready: it serves reads, and the command that lifts the stop. */
    snprintf(b->problem, sizeof b->problem, "%s%s%s%s%s", b->consensus.stop,
             *b->consensus.stop && (*why || *space) ? "; " : "", why, *why && *space ? "; " : "", space);
    s->problem = b->problem;
}

static struct status_block *new_status_block(struct hf_replica *node)
{
    struct hf_buf lines = {0};
    struct hf_archiver_status archive;
    struct status_block *b;
    size_t n_integrity;

    hf_integrity_put_info(node->integrity, &lines);
    if (hf_members_last_ancestor(node->consensus) != 0)
        hf_buf_printf(&lines, "integrity_recovered:1\r\n");
    hf_compare_put_info(node->compare, &lines);
    hf_scrub_put_info(node->scrub, &lines);
    hf_snapshots_put_info(node->snapshots, &lines);
    n_integrity = lines.len;
    hf_archiver_status(node->archiver, &archive);
    hf_archiver_publish(&node->archive_metrics, &archive, &lines);
    b = hf_calloc(1, sizeof *b + lines.len);
    memcpy(b->lines, lines.data, lines.len);
    b->status.integrity = hf_slice(b->lines, n_integrity);
    b->status.archive = hf_slice(b->lines + n_integrity, lines.len - n_integrity);
    hf_buf_free(&lines);
    return b;
}

struct hf_node_status *hf_replica_status_new(struct hf_replica *node)
{
    static const char *const roles[] = {"unavailable", "follower", "candidate", "leader"};
    struct status_block *b = new_status_block(node);
    struct hf_node_status *s = &b->status;

    hf_consensus_status(node->consensus, &b->consensus);
    snprintf(b->data_dir, sizeof b->data_dir, "%s", node->dir);
    s->node_id = b->consensus.node_id;
    s->cluster_id = b->consensus.cluster_id;
    s->role = roles[b->consensus.role];
    s->term = b->consensus.term;
    s->leader_id = b->consensus.leader_id;
    s->last_leader_id = s->leader_id != 0 ? s->leader_id : node->last_leader_id;
    s->leader_address = s->leader_client_address = "";
    s->client_address = s->cluster_address = "";
    s->self_role = s->peer_address = "";
    s->name = b->consensus.name;
    s->machine = *node->config.consensus.machine ? node->config.consensus.machine : s->name;
    s->shard = hf_consensus_shard(node->consensus);
    s->n_shards = hf_mesh_map(node->mesh) ? hf_mesh_map(node->mesh)->n_shards : 1;
    s->level = hf_state_level(node->state);
    s->level_max = HF_LEVEL_MAX;
    s->journal_bytes_max = b->consensus.journal_bytes_max;
    fill_copies(node, b);
    fill_zones(node->consensus, b);
    hf_replica_measure_site(node, &b->consensus);
    s->first_index = b->consensus.first_index;
    s->last_index = b->consensus.last_index;
    s->commit_index = b->consensus.commit_index;
    s->applied_index = hf_state_applied_index(node->state);
    if (s->commit_index < s->applied_index) /* after a start, until a leader reports the commit index */
        s->commit_index = s->applied_index;
    s->users_index = hf_state_reported_index(node->state);
    s->durable_index = node->durable_index;
    s->snapshot_index = b->consensus.snapshot_index;
    s->voters = b->consensus.voters;
    s->has_lease = b->consensus.has_lease;
    s->conflict_index = b->consensus.conflict_index;
    s->stopped_by = b->consensus.stopped_by;
    s->sqlite_version = hf_tables_sqlite_version(node->tables, 0);
    fill_members(node, b);
    s->journal_bytes = b->consensus.journal_bytes;
    s->journal_tail_bytes = b->consensus.journal_tail_bytes;
    s->disk_free_bytes = hf_space_free_bytes(node->space);
    s->last_commit_ms = node->last_commit_ms;
    s->config_file = "";
    s->data_dir = b->data_dir;
    s->stats = node->stats;
    hf_gauge_set(node->applied_gauge, (int64_t)s->applied_index);
    fill_readiness(node, b);
    snprintf(b->spares, sizeof b->spares, "%s", hf_members_spare_warning(node->consensus));
    s->warning = *b->spares ? b->spares : b->consensus.pace;
    snprintf(b->clone, sizeof b->clone, "%s", hf_members_clone_warning(node->consensus));
    if (!*s->warning)
        s->warning = b->clone;
    if (s->n_shards > 1 && hf_recovery_find(hf_state_settings(node->state)).generation != 0)
        s->warning = "the shard was recovered, and serves no commands until it has reached the other shards";
    if (hf_members_recovery_warning(node->consensus))
        s->warning = hf_members_recovery_warning(node->consensus);
    return s;
}
