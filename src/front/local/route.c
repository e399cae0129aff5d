/* route.c: see route.h. */
#include "local/route.h"

#include "base/address.h"
#include "command/status.h"
#include "local/client.h"

#include <inttypes.h>
#include <stdio.h>

/* ---- addresses ----------------------------------------------------------------------------------- */

bool hf_host_port_split(const char *address, struct hf_host_port *out)
{
    struct hf_host_port at = {hf_address_host(address), hf_address_port(address)};
    bool is_known = at.host.len != 0 && at.port >= 0;

    *out = is_known ? at : (struct hf_host_port){.host = hf_slice_str("")};
    return is_known;
}

const char *hf_peer_address(const struct hf_node_peer_status *peer)
{
    return peer->client_address[0] != '\0' ? peer->client_address : peer->address;
}

void hf_run_id(uint32_t shard, uint64_t node_id, char out[HF_RUN_ID_BYTES])
{
    snprintf(out, HF_RUN_ID_BYTES, "%040" PRIx64, hf_node_number(shard, node_id));
}

/* ---- members ------------------------------------------------------------------------------------- */

bool hf_member_answers(const struct hf_node_peer_status *member)
{
    return member->is_connected && member->last_contact_ms < HF_MEMBER_SILENT_MS;
}

uint64_t hf_near_leader(const struct hf_node_status *status)
{
    if (hf_node_is_leader(status))
        return status->node_id;
    for (uint32_t i = 0; i < status->n_peers; i++)
        if (status->peers[i].id == status->leader_id && hf_member_answers(&status->peers[i]))
            return status->leader_id;
    return 0;
}

uint32_t hf_near_voters(const struct hf_node_status *status, uint32_t *n_voters)
{
    uint32_t n_near = strcmp(status->self_role, "voter") == 0;

    *n_voters = n_near;
    for (uint32_t i = 0; i < status->n_peers; i++) {
        if (strcmp(status->peers[i].role, "voter") != 0)
            continue;
        ++*n_voters;
        n_near += hf_member_answers(&status->peers[i]);
    }
    return n_near;
}

static bool has_majority(const struct hf_node_status *status)
{
    uint32_t n_voters, n_near = hf_near_voters(status, &n_voters);

    return 2 * n_near > n_voters;
}

uint64_t hf_cluster_master(const struct hf_node_status *status)
{
    uint64_t leader = hf_near_leader(status);

    if (leader != 0)
        return hf_member_address(status, leader, true)[0] != '\0' ? leader : status->node_id;
    return has_majority(status) ? status->node_id : 0;
}

/* Without a leader, the reporter is the one node that is known to respond. */
static int rank_as_master(const struct hf_view *view, const struct hf_view_member *m)
{
    if (m->cluster_address[0] == '\0')
        return 0;
    if (!m->is_connected)
        return 1 + m->is_voter;
    return m->id == view->leader ? 6 : !m->is_voter ? 3 : m->id == view->reporter ? 5 : 4;
}

const struct hf_view_member *hf_view_master(const struct hf_view *view)
{
    const struct hf_view_member *best = NULL;
    int best_rank = 0;

    for (const struct hf_view_member *m = view->members; m < view->members + view->n_members; m++) {
        int rank = rank_as_master(view, m);

        if (rank > best_rank) {
            best = m;
            best_rank = rank;
        }
    }
    return best;
}

uint64_t hf_sentinel_master(const struct hf_node_status *status)
{
    uint64_t leader = hf_near_leader(status);

    return leader == 0 && has_majority(status) ? status->last_leader_id : leader;
}

const char *hf_member_address(const struct hf_node_status *status, uint64_t id, bool is_for_cluster)
{
    if (id == status->node_id)
        return is_for_cluster ? status->cluster_address : status->client_address;
    for (uint32_t i = 0; i < status->n_peers; i++)
        if (status->peers[i].id == id)
            return is_for_cluster ? status->peers[i].cluster_address : status->peers[i].client_address;
    return "";
}
