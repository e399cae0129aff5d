/* serve.c: the nodes of other shards that have dialed this one. They receive the view of its shard whenever that
 * changes, and the proxy runs their commands. */
#include "base/mem.h"
#include "mesh/internal.h"

#include <stdio.h>
#include <string.h>

/* Changes of the leader and of links are events. Other changes are found at this interval while there are guests. */
#define VIEW_MS 1000u
/* A PING finds them too, unless the view is younger than this. */
#define VIEW_FRESH_MS 50u
/* A healthy member sends a message once a second. */
#define MEMBER_SILENT_MS 3000u
/* An idle link between shards has a keepalive every 3 s. */
#define GUEST_SILENT_MS 4000u
/* Views keep their order only as urgent messages, which have this limit. */
#define VIEW_BYTES_MAX (16u << 10)

static void make_view(const struct hf_mesh *m, struct hf_view *view)
{
    struct hf_consensus_status status;

    hf_consensus_status(m->parts.consensus, &status);
    view->leader = hf_consensus_hears_leader(m->parts.consensus) ? status.leader_id : 0;
    view->term = status.term;
    view->level = hf_state_level(m->parts.state);
    view->n_members = status.n_members;
    for (uint32_t i = 0; i < status.n_members; i++) {
        const struct hf_consensus_member *from = &status.members[i];
        struct hf_view_member *to = &view->members[i];

        to->id = from->id;
        to->is_voter = strcmp(from->role, "voter") == 0;
        to->is_connected = from->is_connected && from->silence_ms < MEMBER_SILENT_MS;
        to->is_recent = from->silence_ms < HF_VIEW_RECENT_MS;
        snprintf(to->zone, sizeof to->zone, "%s", from->zone);
        memcpy(to->name, from->name, sizeof to->name);
        memcpy(to->address, from->address, sizeof to->address);
        snprintf(to->client_address, sizeof to->client_address, "%s",
                 hf_endpoints_find(&from->endpoints, HF_PROTOCOL_REDIS));
        snprintf(to->cluster_address, sizeof to->cluster_address, "%s",
                 hf_endpoints_find(&from->endpoints, HF_PROTOCOL_REDIS_CLUSTER));
        snprintf(to->kafka_addresses[0], sizeof to->kafka_addresses[0], "%s",
                 hf_endpoints_find(&from->endpoints, HF_PROTOCOL_KAFKA));
        snprintf(to->kafka_addresses[1], sizeof to->kafka_addresses[1], "%s",
                 hf_endpoints_find(&from->endpoints, HF_PROTOCOL_KAFKA_SECOND));
    }
}

/* Only host names of about 200 bytes make a view too large. The leader keeps its addresses for Kafka even then. */
static void encode_view(struct hf_view *view, struct hf_buf *out)
{
    hf_view_encode(view, out);
    if (out->len <= VIEW_BYTES_MAX)
        return;
    for (struct hf_view_member *m = view->members; m < view->members + view->n_members; m++)
        if (m->id != view->leader)
            memset(m->kafka_addresses, 0, sizeof m->kafka_addresses);
    out->len = 0;
    hf_view_encode(view, out);
}

/* A guest finds the outcome of a lost write in the entries after the last index that it knew when it sent the write.
 * Only the recent ones are available for that (dispatch/witness.c), and none from before the first split. The
 * guest may have applied that split before this node has, so the applied index would not do. */
static void send_index(const struct hf_mesh *m, struct hf_link *link)
{
    struct hf_consensus_status status;
    uint8_t bytes[8];

    hf_consensus_status(m->parts.consensus, &status);
    hf_store_u64(bytes, status.commit_index);
    hf_mesh_send(link, MESSAGE_INDEX, hf_slice(bytes, sizeof bytes));
}

static void refresh_index(struct hf_mesh *m)
{
    if (hf_mesh_now(m) - m->indexed_ms < VIEW_MS || m->index == hf_state_applied_index(m->parts.state))
        return;
    m->index = hf_state_applied_index(m->parts.state);
    m->indexed_ms = hf_mesh_now(m);
    HF_LIST_EACH (struct contact, guest, &m->guests, in_owner)
        send_index(m, guest->link);
}

static void refresh_view(struct hf_mesh *m)
{
    struct hf_buf bytes = {0};
    struct hf_view view;

    refresh_index(m);
    make_view(m, &view);
    encode_view(&view, &bytes);
    m->viewed_ms = hf_mesh_now(m);
    if (!hf_slice_eq(hf_buf_slice(&bytes), hf_buf_slice(&m->view)))
        HF_LIST_EACH (struct contact, guest, &m->guests, in_owner)
            hf_mesh_send(guest->link, MESSAGE_VIEW, hf_buf_slice(&bytes));
    hf_buf_free(&m->view);
    m->view = bytes;
    if (!hf_list_is_empty(&m->guests))
        m->parts.env->timer_start(m->parts.env, &m->view_timer, VIEW_MS);
}

static void on_view_timer(struct hf_timer *timer)
{
    refresh_view(timer->data);
}

static void on_view_task(struct hf_task *task)
{
    refresh_view(task->data);
}

void hf_mesh_on_change(struct hf_mesh *m)
{
    if (m == NULL)
        return;
    hf_outage_update(m);
    if (!hf_list_is_empty(&m->guests))
        m->parts.env->post(m->parts.env, &m->view_task);
}

void hf_guest_on_ping(struct hf_mesh *m, const struct contact *guest)
{
    if (hf_mesh_now(m) - m->viewed_ms >= VIEW_FRESH_MS)
        refresh_view(m);
    hf_mesh_send(guest->link, MESSAGE_PONG, hf_slice(NULL, 0));
}

struct contact *hf_guest_open(struct hf_mesh *m, struct hf_link *link)
{
    const struct hf_hello *theirs = hf_link_hello(link);
    struct contact *guest = hf_calloc(1, sizeof *guest);

    guest->link = link;
    guest->is_outdated = !hf_mesh_is_current(m, theirs);
    hf_link_set_data(link, guest);
    if (hf_list_is_empty(&m->guests))
        refresh_view(m);
    hf_list_append(&m->guests, &guest->in_owner);
    if (!hf_timer_is_active(&m->view_timer))
        m->parts.env->timer_start(m->parts.env, &m->view_timer, VIEW_MS);
    send_index(m, link);
    hf_mesh_send(link, MESSAGE_VIEW, hf_buf_slice(&m->view));
    hf_other_hurry(hf_mesh_other(m, theirs->shard), theirs->node_id);
    return guest;
}

void hf_guest_close(struct hf_mesh *m, struct contact *guest)
{
    hf_link_set_data(guest->link, NULL);
    hf_list_remove(&m->guests, &guest->in_owner);
    hf_guest_realms_free(&guest->realms);
    hf_free(guest);
}

bool hf_mesh_has_guest(const struct hf_mesh *m, uint64_t number)
{
    HF_LIST_EACH (const struct contact, guest, &m->guests, in_owner) {
        const struct hf_hello *h = hf_link_hello(guest->link);

        if (hf_node_number(h->shard, h->node_id) == number && !guest->is_outdated &&
            hf_link_silence_ms(guest->link) < GUEST_SILENT_MS)
            return true;
    }
    return false;
}

void hf_guests_check(struct hf_mesh *m)
{
    HF_LIST_EACH (struct contact, guest, &m->guests, in_owner)
        if (guest->is_outdated == hf_mesh_is_current(m, hf_link_hello(guest->link)))
            hf_link_close(guest->link);
}

void hf_guests_init(struct hf_mesh *m)
{
    m->view_timer = (struct hf_timer){.data = m, .cb = on_view_timer};
    m->view_task = (struct hf_task){.data = m, .cb = on_view_task};
}

void hf_guests_stop(struct hf_mesh *m)
{
    HF_LIST_EACH_SAFE (struct contact, guest, &m->guests, in_owner)
        hf_guest_close(m, guest);
    m->parts.env->timer_stop(m->parts.env, &m->view_timer);
    m->parts.env->unpost(m->parts.env, &m->view_task);
    hf_buf_free(&m->view);
}
