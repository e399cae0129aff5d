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

void hf_run_id(uint64_t node_id, char out[HF_RUN_ID_BYTES])
{
    snprintf(out, HF_RUN_ID_BYTES, "%040" PRIx64, node_id);
}

/* ---- slots --------------------------------------------------------------------------------------- */

/* CRC-16 with the polynomial 0x1021, from 0, highest bit first, half a byte at a time. */
static uint16_t crc16(struct hf_slice s)
{
    static const uint16_t table[16] = {0x0000, 0x1021, 0x2042, 0x3063, 0x4084, 0x50a5, 0x60c6, 0x70e7,
                                       0x8108, 0x9129, 0xa14a, 0xb16b, 0xc18c, 0xd1ad, 0xe1ce, 0xf1ef};
    uint16_t crc = 0;

    for (size_t i = 0; i < s.len; i++) {
        crc = (uint16_t)(crc << 4) ^ table[(crc >> 12) ^ (s.ptr[i] >> 4)];
        crc = (uint16_t)(crc << 4) ^ table[(crc >> 12) ^ (s.ptr[i] & 15)];
    }
    return crc;
}

uint32_t hf_key_slot(struct hf_slice key)
{
    const uint8_t *open = key.len != 0 ? memchr(key.ptr, '{', key.len) : NULL;

    if (open != NULL) {
        size_t left = key.len - (size_t)(open + 1 - key.ptr);
        const uint8_t *close = left != 0 ? memchr(open + 1, '}', left) : NULL;

        if (close != NULL && close != open + 1)
            key = hf_slice(open + 1, (size_t)(close - open - 1));
    }
    return crc16(key) % HF_KEY_SLOTS;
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
