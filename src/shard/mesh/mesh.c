/* mesh.c: the newest map, the listeners, and the events of links. internal.h lists the other files. */
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "mesh/internal.h"

#include <inttypes.h>

/* A map that was requested from one node is requested from another after this time. */
#define ASK_MS 500u

void hf_mesh_send(struct hf_link *link, enum message type, struct hf_slice payload)
{
    /* A PING must not wait for large commands. Views keep their order, because all of them fit an urgent message. */
    if (hf_link_send(link, (uint8_t)type, type != MESSAGE_MAP, &payload, 1) != 0)
        hf_link_close(link);
}

static void each_link(struct hf_mesh *m, void (*visit)(struct hf_mesh *m, const struct contact *c))
{
    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++) {
        if (m->others[id] == NULL)
            continue;
        HF_LIST_EACH (struct contact, c, &m->others[id]->contacts, in_owner)
            if (c->link != NULL)
                visit(m, c);
    }
    HF_LIST_EACH (struct contact, guest, &m->guests, in_owner)
        visit(m, guest);
}

/* ---- listeners ----------------------------------------------------------------------------------- */

static void call_listeners(struct hf_mesh *m)
{
    hf_follow_update(m);
    HF_LIST_EACH_SAFE (struct hf_mesh_listener, listener, &m->listeners, in_mesh)
        listener->cb(listener->data);
}

static void on_news(struct hf_task *task)
{
    call_listeners(task->data);
}

void hf_mesh_announce(struct hf_mesh *m)
{
    m->parts.env->post(m->parts.env, &m->news_task);
}

void hf_mesh_add_listener(struct hf_mesh *m, struct hf_mesh_listener *listener)
{
    hf_list_append(&m->listeners, &listener->in_mesh);
}

void hf_mesh_remove_listener(struct hf_mesh *m, struct hf_mesh_listener *listener)
{
    hf_list_remove(&m->listeners, &listener->in_mesh);
}

/* ---- the map ------------------------------------------------------------------------------------- */

static struct stamp stamp_of(const struct hf_map *map)
{
    struct stamp stamp = {0};

    if (map != NULL)
        stamp = (struct stamp){map->shards[0].generation, map->version};
    return stamp;
}

static bool is_newer(struct stamp a, struct stamp b)
{
    return a.generation != b.generation ? a.generation > b.generation : a.version > b.version;
}

static void send_stamp(struct hf_mesh *m, const struct contact *c)
{
    struct stamp stamp = stamp_of(m->map);
    uint8_t bytes[12];

    hf_store_u32(bytes, stamp.generation);
    hf_store_u64(bytes + 4, stamp.version);
    hf_mesh_send(c->link, MESSAGE_STAMP, hf_slice(bytes, sizeof bytes));
}

static void follow_map(struct hf_mesh *m)
{
    hf_mesh_introduce(m);
    for (uint32_t id = 0; id < HF_SHARDS_MAX && m->map != NULL; id++) {
        const struct hf_map_shard *s = id < hf_map_n_listed(m->map) ? &m->map->shards[id] : NULL;
        struct other *o;

        if (id == hf_mesh_shard(m) || (s == NULL && m->others[id] == NULL))
            continue;
        o = hf_mesh_other(m, id);
        if (s != NULL && (s->generation >= o->generation || id >= m->map->n_shards))
            hf_other_set_incarnation(o, s->incarnation, s->generation);
        o->is_wanted = o->is_wanted && s != NULL;
        HF_LIST_EACH (struct contact, c, &o->contacts, in_owner)
            hf_shard_dial_hurry(c->dial);
        hf_other_update(o);
    }
    hf_outage_update(m);
    hf_guests_check(m);
    hf_relay_update(m);
    each_link(m, send_stamp);
}

/* Takes over the map. */
static void set_map(struct hf_mesh *m, struct hf_map *map)
{
    struct hf_map *old = m->map;

    m->map = map;
    if (m->peers != NULL)
        follow_map(m);
    call_listeners(m);
    hf_free(old);
}

void hf_mesh_on_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    struct hf_mesh *m = data;
    const struct hf_map *own = hf_state_map(m->parts.state);

    (void)value;
    if (hf_slice_is(name, HF_SETTING_OWN_SHARD))
        hf_mesh_announce(m);
    if (!hf_slice_is(name, HF_SETTING_MAP))
        return;
    if (own != NULL && !is_newer(stamp_of(m->map), stamp_of(own))) {
        set_map(m, hf_map_copy(own));
        return;
    }
    if (m->peers != NULL)
        hf_mesh_introduce(m);
    hf_recent_feed_update(m);
    call_listeners(m);
}

static void ask_for_map(struct hf_mesh *m, const struct contact *c)
{
    if (!is_newer(c->stamp, stamp_of(m->map)) || !is_newer(c->stamp, m->asked))
        return;
    m->asked = c->stamp;
    hf_mesh_send(c->link, MESSAGE_WANT, hf_slice(NULL, 0));
    m->parts.env->timer_start(m->parts.env, &m->ask_timer, ASK_MS);
}

static void ask_again(struct hf_mesh *m, const struct contact *c)
{
    if (hf_link_silence_ms(c->link) < 2 * ASK_MS)
        ask_for_map(m, c);
}

/* The node that was asked may be frozen, so only those that have been heard recently are asked now. */
static void on_ask_timer(struct hf_timer *timer)
{
    struct hf_mesh *m = timer->data;
    struct stamp asked = m->asked;

    m->asked = (struct stamp){0};
    each_link(m, ask_again);
    if (!hf_timer_is_active(timer) && is_newer(asked, stamp_of(m->map)))
        each_link(m, ask_for_map);
}

static void take_stamp(struct hf_mesh *m, struct contact *c, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);

    c->stamp.generation = hf_read_u32(&in);
    c->stamp.version = hf_read_u64(&in);
    if (in.failed)
        c->stamp = (struct stamp){0};
    ask_for_map(m, c);
}

static void send_map(const struct hf_mesh *m, const struct contact *c)
{
    struct hf_buf bytes = {0};

    /* If the queue is full of commands, the other side asks again. */
    if (m->map != NULL && hf_map_encode(m->map, &bytes) &&
        hf_link_send(c->link, MESSAGE_MAP, false, &(struct hf_slice){bytes.data, bytes.len}, 1) != 0)
        HF_LOG_DEBUG("mesh", "cannot send the map", "shard=%" PRIu32, hf_link_hello(c->link)->shard);
    hf_buf_free(&bytes);
}

static void take_map(struct hf_mesh *m, struct contact *c, struct hf_slice payload)
{
    struct hf_map *map = hf_map_decode(payload);

    c->stamp = stamp_of(map);
    if (is_newer(c->stamp, stamp_of(m->map)))
        set_map(m, map);
    else
        hf_free(map);
}

/* ---- links --------------------------------------------------------------------------------------- */

static void on_link_up(void *data, struct hf_link *link)
{
    struct hf_mesh *m = data;
    struct contact *c;

    hf_mesh_accept(m, hf_link_hello(link));
    c = hf_link_is_dialed(link) ? hf_link_data(link) : hf_guest_open(m, link);
    c->link = link;
    c->stream = 0;
    c->stamp = (struct stamp){0};
    hf_proxy_on_link_up(m->parts.proxy, link);
    send_stamp(m, c);
    if (c->other == NULL)
        hf_relay_greet(m, c);
}

static void on_link_down(void *data, struct hf_link *link)
{
    struct hf_mesh *m = data;
    struct contact *c = hf_link_data(link);

    hf_proxy_on_link_down(m->parts.proxy, link);
    if (c == NULL || c->link != link)
        return;
    if (c->other != NULL)
        hf_contact_on_down(c);
    else
        hf_guest_close(m, c);
}

static void on_message(void *data, struct hf_link *link, uint8_t type, struct hf_slice payload)
{
    struct hf_mesh *m = data;
    struct contact *c = hf_link_data(link);

    if (c == NULL)
        return;
    if (type == MESSAGE_PROXY && c->is_outdated)
        hf_link_close(link);
    else if (type == MESSAGE_PROXY)
        hf_proxy_on_message(m->parts.proxy, link, type, payload);
    else if (type == MESSAGE_STAMP)
        take_stamp(m, c, payload);
    else if (type == MESSAGE_CONSULT || type == MESSAGE_OPINION)
        hf_outage_on_message(m, c, type, payload);
    else if (type == MESSAGE_WANT)
        send_map(m, c);
    else if (type == MESSAGE_MAP)
        take_map(m, c, payload);
    else if (type == MESSAGE_PUBLISHED && c->other != NULL && c->view != NULL)
        hf_relay_receive(c->other, payload);
    else if (type == MESSAGE_FEED && c->other != NULL && c->view != NULL)
        hf_follow_receive(c->other, payload);
    else if (type == MESSAGE_FOLLOW && c->other == NULL)
        hf_guest_on_follow(m, c, payload);
    else if (type == MESSAGE_REALMS && c->other == NULL)
        hf_guest_realms_change(&c->realms, payload);
    else if (c->other != NULL)
        hf_contact_on_message(c, type, payload);
    else if (type == MESSAGE_PING)
        hf_guest_on_ping(m, c);
}

/* ---- the interface ------------------------------------------------------------------------------- */

struct hf_mesh *hf_mesh_open(const struct hf_mesh_parts *parts)
{
    struct hf_mesh *m = hf_calloc(1, sizeof *m);
    const struct hf_map *own = hf_state_map(parts->state);

    m->parts = *parts;
    m->map = own != NULL ? hf_map_copy(own) : NULL;
    m->news_task = (struct hf_task){.data = m, .cb = on_news};
    m->ask_timer = (struct hf_timer){.data = m, .cb = on_ask_timer};
    hf_guests_init(m);
    hf_relay_init(m);
    hf_recent_feed_init(m);
    return m;
}

void hf_mesh_start(struct hf_mesh *m)
{
    struct hf_shard_events events = {m, hf_mesh_on_hello, on_link_up, on_link_down, on_message, hf_mesh_on_refused};

    m->peers = hf_consensus_peers(m->parts.consensus);
    if (m->peers == NULL)
        return;
    hf_peers_serve_shards(m->peers, &events);
    follow_map(m);
}

void hf_mesh_stop(struct hf_mesh *m)
{
    if (m == NULL)
        return;
    m->peers = NULL;
    hf_outage_update(m);
    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++)
        if (m->others[id] != NULL)
            hf_other_stop(m->others[id]);
    hf_guests_stop(m);
    hf_relay_update(m);
    m->parts.env->timer_stop(m->parts.env, &m->ask_timer);
    m->parts.env->unpost(m->parts.env, &m->news_task);
}

void hf_mesh_close(struct hf_mesh *m)
{
    if (m == NULL)
        return;
    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++)
        if (m->others[id] != NULL)
            hf_dispatcher_close(m->others[id]->dispatcher);
    for (uint32_t id = 0; id < HF_SHARDS_MAX; id++)
        hf_free(m->others[id]);
    hf_free(m->map);
    hf_free(m);
}

const struct hf_map *hf_mesh_map(const struct hf_mesh *m)
{
    return m->map;
}

uint32_t hf_mesh_shard(const struct hf_mesh *m)
{
    return hf_consensus_shard(m->parts.consensus);
}

struct hf_dispatcher *hf_mesh_dispatcher(struct hf_mesh *m, uint32_t shard)
{
    struct other *o;

    HF_ASSERT(shard < HF_SHARDS_MAX);
    if (shard == hf_mesh_shard(m))
        return m->parts.dispatcher;
    o = hf_mesh_other(m, shard);
    if (o->dispatcher == NULL)
        o->dispatcher = hf_dispatcher_open_foreign(m->parts.dispatcher, &o->foreign);
    return o->dispatcher;
}

bool hf_mesh_reaches_leader(const struct hf_mesh *m, uint32_t shard)
{
    if (shard == hf_mesh_shard(m))
        return hf_consensus_hears_leader(m->parts.consensus);
    return m->others[shard] != NULL && m->others[shard]->is_reached;
}

const struct hf_view *hf_mesh_view(struct hf_mesh *m, uint32_t shard)
{
    struct other *o;

    HF_ASSERT(shard < HF_SHARDS_MAX && shard != hf_mesh_shard(m));
    o = hf_mesh_other(m, shard);
    o->foreign.on_use(&o->foreign);
    return &o->view;
}
