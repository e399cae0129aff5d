/* peer.c: the table of members and links: listening, accepting, dialing, redialing and replacing older links. */
#include "peer/peer.h"

#include "base/address.h"
#include "base/assert.h"
#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "peer/announce.h"
#include "peer/internal.h"

#include <inttypes.h>
#include <stdio.h>

static const char *const channel_labels[HF_CHANNELS] = {[HF_CHANNEL_RAFT] = "channel=\"raft\"",
                                                        [HF_CHANNEL_PROXY] = "channel=\"proxy\"",
                                                        [HF_CHANNEL_STATE] = "channel=\"state\"",
                                                        [HF_CHANNEL_JOIN] = "channel=\"join\"",
                                                        [HF_CHANNEL_SHARD] = "channel=\"shard\""};

/* ---- lists --------------------------------------------------------------------------------------- */

static void list_push(struct hf_link **list, struct hf_link *link)
{
    link->previous = NULL;
    link->next = *list;
    if (*list != NULL)
        (*list)->previous = link;
    *list = link;
}

static void list_remove(struct hf_link **list, struct hf_link *link)
{
    if (link->previous != NULL)
        link->previous->next = link->next;
    else
        *list = link->next;
    if (link->next != NULL)
        link->next->previous = link->previous;
    link->next = link->previous = NULL;
}

static struct member *find_member(const struct hf_peers *p, uint64_t id)
{
    for (struct member *m = p->members; m != NULL; m = m->next) {
        if (m->id == id)
            return m;
    }
    return NULL;
}

struct hf_link *hf_peers_older_link(const struct hf_link *link)
{
    for (struct hf_link *l = link->p->links; l != NULL; l = l->next) {
        if (l == link || l->state != LINK_UP || l->is_dialed || l->channel != link->channel)
            continue;
        /* Nodes that are not members are identified by their store id. */
        if (hf_link_is_of_member(link) ? l->node_id == link->node_id : l->theirs.store_id == link->theirs.store_id)
            return l;
    }
    return NULL;
}

uint32_t hf_peers_count_joining(const struct hf_peers *p)
{
    uint32_t n = 0;

    for (struct hf_link *l = p->links; l != NULL; l = l->next)
        n += l->channel == HF_CHANNEL_JOIN && !l->is_dialed && !l->is_exempt &&
             (l->state == LINK_UP || l->state == LINK_ANSWERED);
    return n;
}

/* ---- dialing ------------------------------------------------------------------------------------- */

static void redial_later(struct dial *dial, uint64_t base_ms)
{
    struct hf_peers *p = dial->p;
    /* Half of the delay is random, so that nodes that lost their links together do not redial together. */
    uint64_t delay_ms = base_ms / 2 + hf_prng_below(&p->prng, base_ms / 2 + 1);

    p->env->timer_start(p->env, &dial->timer, delay_ms);
}

static void back_off(struct dial *dial)
{
    uint64_t base_ms = dial->backoff_ms;

    dial->backoff_ms = hf_backoff_ms(base_ms, dial->p->config.redial_max_ms, 1);
    redial_later(dial, base_ms);
}

/* Whether the address refers to the machine that dials it. That is correct if all members are on one machine; otherwise
 * some node's --peers, --peer-listen or --peer-advertise is wrong. */
static bool leads_home(const char *address)
{
    return hf_address_is_loopback(address) || hf_address_is_any(address);
}

static const char *address_of(const struct dial *dial)
{
    const struct member *m = dial->member;

    if (dial->channel == HF_CHANNEL_SHARD)
        return ((const struct hf_shard_dial *)dial)->address;
    if (m == NULL)
        return dial->p->join_address;
    return dial->goes_to_origin && m->origin[0] != '\0' ? m->origin : m->address;
}

const char *hf_link_address(const struct hf_link *link)
{
    return link->dial != NULL ? address_of(link->dial) : link->theirs.address;
}

/* Limits the wait for a name lookup if the member's origin is known as an alternative. */
static void limit_name(struct dial *dial)
{
    struct hf_link *link = dial->link;

    if (dial->member != NULL && dial->member->origin[0] != '\0' && !dial->goes_to_origin &&
        !hf_timer_is_active(&link->timer))
        dial->p->env->timer_start(dial->p->env, &link->timer, HF_LINK_NAME_MS_MAX);
}

static void dial_now(struct dial *dial)
{
    struct hf_peers *p = dial->p;
    const char *address = address_of(dial);
    struct hf_link *link;
    int rc;

    HF_ASSERT(dial->link == NULL);
    link = hf_link_new(p, true);
    link->node_id = dial->member != NULL ? dial->member->id : 0;
    link->channel = dial->channel;
    if (dial->channel == HF_CHANNEL_SHARD)
        link->data = ((struct hf_shard_dial *)dial)->data;
    rc =
        hf_link_connect(link, address, p->encryption.tls != NULL && (!p->encryption.is_optional || dial->is_encrypted));
    if (rc != 0) {
        HF_LOG_WARN(HF_PEER_LOG_MODULE, "cannot dial", "node=%" PRIu64 " address=%s error=\"%s\"", link->node_id,
                    address, hf_strerror(rc));
        snprintf(dial->why, sizeof(dial->why), "%s", hf_strerror(rc));
        link->stream = NULL;
        hf_link_free(link);
        back_off(dial);
        return;
    }
    link->dial = dial;
    dial->link = link;
    list_push(&p->links, link);
    limit_name(dial);
}

static void redial_cb(struct hf_timer *timer)
{
    dial_now(timer->data);
}

/* Records the origin only if the address may be unusable. A numeric one is correct, or its member announces another. */
static void note_origin(struct member *m, const struct hf_link *link)
{
    int port = hf_address_port(m->address);
    char from[sizeof(m->origin)] = "";

    hf_stream_name(link->stream, true, from, sizeof(from));
    if (hf_address_port(from) < 0 || port < 0 || hf_address_is_name(from))
        return;
    if (hf_address_is_name(m->address) || (leads_home(m->address) && !leads_home(from)))
        hf_address_with_port(m->origin, sizeof(m->origin), from, (unsigned)port);
}

/* Only RAFT and PROXY are redialed, because the member may not support the optional channels. */
void hf_peers_redial_soon(const struct hf_link *link)
{
    struct hf_peers *p = link->p;
    struct member *m = find_member(p, link->node_id);

    if (m == NULL)
        return;
    note_origin(m, link);
    for (enum hf_channel c = HF_CHANNEL_RAFT; c <= HF_CHANNEL_PROXY; c++) {
        struct dial *dial = &m->dials[c];

        if (dial->link == NULL && hf_timer_is_active(&dial->timer)) {
            dial->is_encrypted = hf_link_is_encrypted(link);
            p->env->timer_start(p->env, &dial->timer, 0);
        } else if (dial->link != NULL && dial->link->state == LINK_CONNECTING)
            limit_name(dial);
    }
}

/*
 * Decides whether the next attempt is encrypted, if that is optional. If an attempt fails right after the other side
 * has requested TLS, the certificates are the cause. The two nodes then continue without encryption, which is logged.
 */
static void choose_encryption(struct dial *dial, const struct hf_link *link)
{
    if (link->is_moving)
        dial->is_encrypted = true;
    else if (!link->was_up)
        dial->is_encrypted = false;
    dial->is_unfit = !link->is_moving && !link->was_up && dial->was_asked;
    dial->was_asked = link->is_moving;
}

/* Schedules the next attempt of a probe. Returns false if the usual back-off applies. */
static bool hurry(struct dial *dial, uint64_t now)
{
    uint64_t delay_ms = HF_PEER_PROBE_MS;

    if (now >= dial->probe_until_ms)
        return false;
    if (!dial->is_port_closed) {
        if (dial->n_hurried == HF_PEER_PROBES_HURRIED)
            return false;
        delay_ms = (1u << dial->n_hurried++) - 1;
    }
    dial->p->env->timer_start(dial->p->env, &dial->timer, delay_ms);
    return true;
}

/* Schedules the next attempt after a dialed link has ended. */
static void dial_lost(struct dial *dial, const struct hf_link *link, uint64_t now)
{
    dial->link = NULL;
    dial->is_port_closed = link->is_port_closed;
    dial->is_unwelcome = link->was_refused;
    choose_encryption(dial, link);
    if (link->is_moving) {
        dial->p->env->timer_start(dial->p->env, &dial->timer, 0);
        return;
    }
    if (!link->was_up)
        dial->goes_to_origin = !dial->goes_to_origin && dial->member != NULL && dial->member->origin[0] != '\0';
    if (link->was_refused) {
        redial_later(dial, dial->p->config.refused_redial_ms);
        return;
    }
    if (link->was_up && now - link->up_ms >= HF_LINK_DIAL_PROVEN_MS)
        dial->backoff_ms = dial->p->config.redial_min_ms;
    if (!hurry(dial, now))
        back_off(dial);
}

/* ---- the end of a link --------------------------------------------------------------------------- */

/* Whether to log this reason. Repeating it at every redial would flood the log. */
static bool is_news(struct dial *dial, const char *why)
{
    uint32_t key = hf_crc32c(0, why, strlen(why));

    for (uint32_t i = 0; i < dial->n_told; i++)
        if (dial->told[i] == key)
            return false;
    if (dial->n_told == HF_PEER_REASONS_TOLD)
        return false;
    dial->told[dial->n_told++] = key;
    return true;
}

static void report_end(struct hf_link *link, const char *why)
{
    struct hf_peers *p = link->p;
    enum hf_log_level level = HF_LOG_DEBUG_LEVEL;
    char name[128] = "?", more[32] = "";
    uint32_t n_untold = 0;

    if (link->stream != NULL && link->state != LINK_CONNECTING)
        hf_stream_name(link->stream, true, name, sizeof(name));
    else if (link->dial != NULL)
        snprintf(name, sizeof(name), "%s", address_of(link->dial));
    if ((link->was_refused || link->has_tls_failed) && !link->is_moving)
        hf_peers_note_refusal(p, *hf_link_address(link) != '\0' ? hf_link_address(link) : name, link->is_dialed,
                              link->is_dialed ? link->node_id : 0, why);
    if (link->is_moving || (link->channel == HF_CHANNEL_SHARD && (link->was_up || (link->is_dialed && !link->dial)))) {
        level = HF_LOG_DEBUG_LEVEL;
    } else if (link->was_up) {
        level = HF_LOG_INFO_LEVEL;
    } else if (link->is_dialed) {
        if (!link->dial || is_news(link->dial, why))
            level = HF_LOG_WARN_LEVEL;
    } else if (hf_peers_tells_stranger(p, name, why, &n_untold)) {
        level = HF_LOG_WARN_LEVEL;
        if (n_untold > 0)
            snprintf(more, sizeof(more), " untold=%" PRIu32, n_untold);
    }
    HF_LOG_AT(level, HF_PEER_LOG_MODULE, link->was_up ? "link down" : "no link",
              "node=%" PRIu64 " channel=%d dialed=%d stream=%s why=\"%s\"%s", link->node_id, (int)link->channel,
              link->is_dialed, name, why, more);
}

void hf_peers_stranger_done(struct hf_peers *p)
{
    HF_ASSERT(p->n_strangers > 0);
    p->n_strangers--;
}

void hf_peers_end_link(struct hf_link *link, bool flush, const char *why)
{
    struct hf_peers *p = link->p;
    struct member *m;
    uint64_t now;

    if (link->state == LINK_DEAD)
        return;
    report_end(link, why);
    now = p->env->boot_ms(p->env);
    if (link->state == LINK_UP) {
        hf_gauge_set(p->stats[link->channel].links, hf_gauge_get(p->stats[link->channel].links) - 1);
        hf_gauge_set(p->plain_links, hf_gauge_get(p->plain_links) - link->was_plain);
        m = link->channel != HF_CHANNEL_JOIN ? find_member(p, link->node_id) : NULL;
        if (m != NULL && link->heard_ms > m->heard_ms)
            m->heard_ms = link->heard_ms;
    } else if (!link->is_dialed) {
        hf_peers_stranger_done(p);
        hf_counter_add(p->strangers_rejected, !link->is_moving);
    }
    if (link->dial != NULL)
        snprintf(link->dial->why, sizeof(link->dial->why), "%s", why);
    hf_link_detach(link, flush);
    link->state = LINK_DEAD;
    list_remove(&p->links, link);
    list_push(&p->dead, link);
    if (link->dial != NULL)
        dial_lost(link->dial, link, now);
    link->dial = NULL;
    p->env->post(p->env, &p->reaper);
}

void hf_peers_forget_link(struct hf_link *link)
{
    struct hf_peers *p = link->p;

    HF_ASSERT(!link->is_dialed && link->state == LINK_HELLO && link->stream == NULL);
    hf_peers_stranger_done(p);
    hf_link_detach(link, false);
    link->state = LINK_DEAD;
    list_remove(&p->links, link);
    list_push(&p->dead, link);
    p->env->post(p->env, &p->reaper);
}

static void tell_down(struct hf_link *link)
{
    struct hf_peers *p = link->p;

    if (!link->was_up)
        return;
    link->was_up = false;
    if (link->channel == HF_CHANNEL_SHARD)
        p->shard_events.on_link_down(p->shard_events.data, link);
    else
        p->events.on_link_down(p->events.data, link);
}

void hf_peers_retire_link(struct hf_link *link, const char *why)
{
    hf_peers_end_link(link, true, why);
    tell_down(link);
}

static void reap_cb(struct hf_task *task)
{
    struct hf_peers *p = task->data;
    struct hf_link *link;

    /* on_link_down may end further links; they join this list. */
    while ((link = p->dead) != NULL) {
        list_remove(&p->dead, link);
        tell_down(link);
        hf_link_free(link);
    }
}

/* ---- accepting ----------------------------------------------------------------------------------- */

static void on_accept(void *data, struct hf_stream *s)
{
    struct hf_peers *p = data;
    struct hf_link *link, *oldest = NULL;

    if (p->n_strangers >= p->config.strangers_max) {
        /* Close the oldest rather than the newest: a member sends its hello within a round trip, so the connection that
         * has waited longest is the least likely to be one. New links are at the front of the list. */
        for (struct hf_link *l = p->links; l != NULL; l = l->next) {
            if (!l->is_dialed && l->state != LINK_UP)
                oldest = l;
        }
        HF_ASSERT(oldest != NULL);
        hf_peers_end_link(oldest, false, "too many unidentified connections");
    }
    link = hf_link_new(p, false);
    p->n_strangers++;
    list_push(&p->links, link);
    hf_link_accepted(link, s);
}

static const struct hf_listener_events listener_events = {.on_accept = on_accept};

/* ---- the public interface ------------------------------------------------------------------------ */

static void set_default(uint64_t *field, uint64_t value)
{
    if (*field == 0)
        *field = value;
}

static void set_defaults(struct hf_peers_config *c)
{
    set_default(&c->queue_bytes_max, 32u << 20);
    set_default(&c->connect_timeout_ms, 500);
    set_default(&c->redial_min_ms, 50);
    set_default(&c->redial_max_ms, 500);
    set_default(&c->handshake_timeout_ms, 2000);
    set_default(&c->refused_redial_ms, 1000);
    set_default(&c->keepalive_ms, 1000);
    set_default(&c->silence_max_ms, 5000);
    if (c->strangers_max == 0)
        c->strangers_max = 64;
    c->listen_address = NULL;
    memset(c->secrets.known, 0, sizeof(c->secrets.known)); /* hf_peers has copies */
}

static void warn_of_loopback(struct hf_peers *p)
{
    const char *self = p->config.self.address;
    bool is_elsewhere = *self != '\0' && !leads_home(self);

    for (struct member *m = p->members; m != NULL; m = m->next)
        is_elsewhere = is_elsewhere || !leads_home(m->address);
    if (!is_elsewhere)
        return;
    for (struct member *m = p->members; m != NULL; m = m->next) {
        if (!m->is_warned && leads_home(m->address))
            HF_LOG_WARN(HF_PEER_LOG_MODULE,
                        "a member has a loopback or wildcard address: correct --peers, or start that member with "
                        "--peer-advertise",
                        "node=%" PRIu64 " address=%s", m->id, m->address);
        m->is_warned = leads_home(m->address);
    }
    if (p->members != NULL && !p->is_warned && leads_home(self))
        HF_LOG_WARN(
            HF_PEER_LOG_MODULE,
            "this node advertises a loopback or wildcard address: correct --peers, or start it with --peer-advertise",
            "address=%s", self);
    p->is_warned = leads_home(self);
}

static void set_self(struct hf_peers *p, const struct hf_hello *self)
{
    uint32_t shard = p->config.self.shard, generation = p->config.self.generation;

    HF_ASSERT(self->node_id != 0 || p->members == NULL); /* only a member dials other members */
    p->config.self = *self;
    hf_peers_set_shard(p, shard, generation);
    if (p->config.self.protocol_max == 0) {
        p->config.self.protocol_min = HF_PEER_PROTOCOL_MIN;
        p->config.self.protocol_max = HF_PEER_PROTOCOL_MAX;
    }
}

static void register_stats(struct hf_peers *p, struct hf_stats *st)
{
    for (int i = 0; i < HF_CHANNELS; i++) {
        struct channel_stats *c = &p->stats[i];
        const char *l = channel_labels[i];

        c->messages_sent = hf_stats_counter(st, "peer_messages_sent_total", l, "Messages sent to other nodes.");
        c->messages_received =
            hf_stats_counter(st, "peer_messages_received_total", l, "Messages received from other nodes.");
        c->bytes_sent = hf_stats_counter(st, "peer_bytes_sent_total", l, "Bytes written to other nodes.");
        c->bytes_received = hf_stats_counter(st, "peer_bytes_received_total", l, "Bytes read from other nodes.");
        c->dropped = hf_stats_counter(st, "peer_dropped_total", l, "Messages not sent because a queue was full.");
        c->refused = hf_stats_counter(st, "peer_refused_total", l, "Handshakes of other nodes that were refused.");
        c->links = hf_stats_gauge(st, "peer_links", l, "Links to and from other nodes that are up.");
    }
    p->plain_links = hf_stats_gauge(st, "peer_links_plain", NULL, "Links to and from other nodes without encryption.");
    p->clones_refused =
        hf_stats_counter(st, "peer_clones_refused_total", NULL,
                         "Links that were refused because two processes run with copies of one data directory.");
    p->strangers_rejected = hf_stats_counter(st, "peer_strangers_rejected_total", NULL,
                                             "Incoming streams that ended before they became a link.");
}

static void init_dial(struct dial *dial, struct hf_peers *p, struct member *m, enum hf_channel channel)
{
    dial->p = p;
    dial->member = m;
    dial->channel = channel;
    dial->timer.data = dial;
    dial->timer.cb = redial_cb;
    dial->backoff_ms = p->config.redial_min_ms;
    dial->n_told = 0;
    dial->goes_to_origin = dial->is_port_closed = false;
}

int hf_peers_open(struct hf_env *env, const struct hf_peers_config *config, const struct hf_peers_events *events,
                  struct hf_stats *stats, struct hf_peers **out)
{
    struct hf_peers *p = hf_calloc(1, sizeof(*p));
    int rc;

    HF_ASSERT(config->message_bytes_max > 0);
    p->env = env;
    p->config = *config;
    p->events = *events;
    p->reaper.data = p;
    p->reaper.cb = reap_cb;
    hf_secrets_init(&p->secrets, &config->secrets);
    hf_peers_encrypt(p, &config->encryption, &listener_events);
    set_defaults(&p->config);
    set_self(p, &config->self);
    init_dial(&p->join, p, NULL, HF_CHANNEL_JOIN);
    hf_prng_seed(&p->prng, config->self.store_id);
    register_stats(p, stats);
    rc = env->listen(env, config->listen_address, &listener_events, p, &p->listener);
    if (rc != 0) {
        hf_peers_end_encryption(p);
        hf_secrets_free(&p->secrets);
        hf_free(p);
        return rc;
    }
    *out = p;
    return 0;
}

static void free_member(struct hf_peers *p, struct member *m)
{
    for (int i = 0; i < HF_CHANNELS; i++)
        p->env->timer_stop(p->env, &m->dials[i].timer);
    hf_free(m->address);
    hf_free(m);
}

void hf_peers_close(struct hf_peers *p)
{
    struct hf_link *link;
    struct member *m;

    if (p == NULL)
        return;
    p->env->listener_close(p->env, p->listener);
    hf_peers_end_encryption(p);
    p->env->unpost(p->env, &p->reaper);
    while ((link = p->links) != NULL) {
        list_remove(&p->links, link);
        hf_link_detach(link, link->state == LINK_UP);
        hf_link_free(link);
    }
    while ((link = p->dead) != NULL) {
        list_remove(&p->dead, link);
        hf_link_free(link);
    }
    while ((m = p->members) != NULL) {
        p->members = m->next;
        free_member(p, m);
    }
    p->env->timer_stop(p->env, &p->join.timer);
    hf_free(p->join_address);
    for (int i = 0; i < HF_CHANNELS; i++)
        hf_gauge_set(p->stats[i].links, 0);
    hf_gauge_set(p->plain_links, 0);
    hf_secrets_free(&p->secrets);
    hf_free(p);
}

void hf_peers_update_self(struct hf_peers *p, const struct hf_hello *self)
{
    set_self(p, self);
    warn_of_loopback(p);
}

/* Ends a dial's current attempt or link without scheduling another. */
static void dial_stop(struct dial *dial, const char *why)
{
    struct hf_link *link = dial->link;

    dial->p->env->timer_stop(dial->p->env, &dial->timer);
    dial->link = NULL;
    if (link != NULL) {
        link->dial = NULL;
        hf_peers_end_link(link, true, why);
    }
}

void hf_peers_announce(struct hf_peers *p, const struct hf_hello *self)
{
    static const char why[] = "this node's addresses changed";

    hf_peers_update_self(p, self);
    /* A handshake that has begun could deliver the former hello after the new one. */
    for (struct hf_link *link = p->links, *next; link != NULL; link = next) {
        next = link->next;
        if (link->state != LINK_UP && link->sequence != 0 && hf_link_is_of_member(link))
            hf_peers_end_link(link, false, why);
    }
    for (struct member *m = p->members; m != NULL; m = m->next) {
        dial_stop(&m->dials[HF_CHANNEL_RAFT], why);
        dial_now(&m->dials[HF_CHANNEL_RAFT]);
    }
}

void hf_peers_add(struct hf_peers *p, uint64_t node_id, const char *address)
{
    struct member *m = find_member(p, node_id);

    HF_ASSERT(node_id != 0);
    HF_ASSERT(p->config.self.node_id != 0);
    HF_ASSERT(node_id != p->config.self.node_id);
    if (m != NULL && strcmp(m->address, address) == 0)
        return;
    if (m == NULL) {
        m = hf_calloc(1, sizeof(*m));
        m->id = node_id;
        m->next = p->members;
        p->members = m;
    }
    hf_free(m->address);
    m->address = hf_strdup(address);
    m->origin[0] = '\0';
    warn_of_loopback(p);
    for (int i = 0; i < HF_CHANNELS; i++) {
        struct dial *dial = &m->dials[i];

        init_dial(dial, p, m, (enum hf_channel)i);
        dial_stop(dial, "the member's address changed");
        if (i == HF_CHANNEL_RAFT || i == HF_CHANNEL_PROXY || (i == HF_CHANNEL_STATE && m->wants_state))
            dial_now(dial);
    }
}

void hf_peers_want_state(struct hf_peers *p, uint64_t node_id, bool is_wanted)
{
    struct member *m = find_member(p, node_id);
    struct dial *dial;

    if (m == NULL || m->wants_state == is_wanted)
        return;
    m->wants_state = is_wanted;
    dial = &m->dials[HF_CHANNEL_STATE];
    dial_stop(dial, "the state transfer has ended");
    init_dial(dial, p, m, HF_CHANNEL_STATE);
    if (is_wanted)
        dial_now(dial);
}

void hf_peers_dial_join(struct hf_peers *p, const char *address)
{
    uint32_t n_told = p->join.n_told;

    if (address != NULL && p->join_address != NULL && strcmp(address, p->join_address) == 0)
        return;
    dial_stop(&p->join, address != NULL ? "joining through another node" : "the attempt to join has ended");
    hf_free(p->join_address);
    p->join_address = address != NULL ? hf_strdup(address) : NULL;
    p->join.why[0] = '\0';
    init_dial(&p->join, p, NULL, HF_CHANNEL_JOIN);
    p->join.n_told = n_told; /* a node may try many addresses in one outage */
    if (address != NULL)
        dial_now(&p->join);
}

struct hf_link *hf_peers_join_link(struct hf_peers *p)
{
    struct hf_link *link = p->join.link;

    return link != NULL && link->state == LINK_UP ? link : NULL;
}

const char *hf_peers_join_why(const struct hf_peers *p)
{
    return p->join.why;
}

const char *hf_peers_why(const struct hf_peers *p, uint64_t node_id)
{
    const struct member *m = find_member(p, node_id);

    return m != NULL ? m->dials[HF_CHANNEL_RAFT].why : "";
}

void hf_peers_remove(struct hf_peers *p, uint64_t node_id)
{
    struct hf_link *next;

    for (struct member **at = &p->members; *at != NULL; at = &(*at)->next) {
        struct member *m = *at;

        if (m->id != node_id)
            continue;
        for (int i = 0; i < HF_CHANNELS; i++)
            dial_stop(&m->dials[i], "the member was removed");
        *at = m->next;
        free_member(p, m);
        break;
    }
    for (struct hf_link *link = p->links; link != NULL; link = next) {
        next = link->next;
        if (link->node_id == node_id && link->channel != HF_CHANNEL_JOIN)
            hf_peers_end_link(link, true, "the member was removed");
    }
}

void hf_peers_probe(struct hf_peers *p, uint64_t node_id, uint64_t ms)
{
    struct member *m = find_member(p, node_id);
    uint64_t now = p->env->boot_ms(p->env);
    struct dial *dial;

    if (m == NULL)
        return;
    dial = &m->dials[HF_CHANNEL_RAFT];
    dial->probe_until_ms = now + ms;
    if (now - dial->hurried_ms >= HF_LINK_DIAL_PROVEN_MS) {
        dial->hurried_ms = now;
        dial->n_hurried = 0;
    }
    if (dial->link == NULL && !dial->is_unwelcome && !hf_timer_is_due_by(&dial->timer, now + 1))
        (void)hurry(dial, now);
}

bool hf_peers_is_port_closed(const struct hf_peers *p, uint64_t node_id)
{
    const struct member *m = find_member(p, node_id);

    if (m == NULL || !m->dials[HF_CHANNEL_RAFT].is_port_closed)
        return false;
    for (const struct hf_link *link = p->links; link != NULL; link = link->next)
        if (link->state == LINK_UP && link->node_id == node_id && link->channel != HF_CHANNEL_JOIN)
            return false;
    return true;
}

struct hf_link *hf_peers_link(struct hf_peers *p, uint64_t node_id, enum hf_channel channel)
{
    struct member *m = find_member(p, node_id);
    struct hf_link *link = m != NULL ? m->dials[channel].link : NULL;

    return link != NULL && link->state == LINK_UP ? link : NULL;
}

uint64_t hf_peers_silence_ms(const struct hf_peers *p, uint64_t node_id)
{
    struct member *m = find_member(p, node_id);
    uint64_t heard_ms = m != NULL ? m->heard_ms : 0;

    for (struct hf_link *link = p->links; link != NULL; link = link->next) {
        /* The id on a JOIN link is not verified. */
        if (link->state == LINK_UP && link->node_id == node_id && link->channel != HF_CHANNEL_JOIN &&
            link->heard_ms > heard_ms)
            heard_ms = link->heard_ms;
    }
    return heard_ms == 0 ? UINT64_MAX : p->env->boot_ms(p->env) - heard_ms;
}

/* ---- other shards -------------------------------------------------------------------------------- */

void hf_peers_serve_shards(struct hf_peers *p, const struct hf_shard_events *events)
{
    p->shard_events = *events;
}

void hf_peers_set_shard(struct hf_peers *p, uint32_t shard, uint32_t generation)
{
    p->config.self.shard = shard;
    p->config.self.generation = generation;
}

const struct hf_hello *hf_peers_self(const struct hf_peers *p)
{
    return &p->config.self;
}

struct hf_shard_dial *hf_shard_dial_open(struct hf_peers *p, const char *address, void *data)
{
    struct hf_shard_dial *d = hf_calloc(1, sizeof(*d));

    d->address = hf_strdup(address);
    d->data = data;
    init_dial(&d->dial, p, NULL, HF_CHANNEL_SHARD);
    dial_now(&d->dial);
    return d;
}

void hf_shard_dial_close(struct hf_shard_dial *d)
{
    /* A link that has ended may still wait for its on_link_down. */
    for (struct hf_link *link = d->dial.p->dead; link != NULL; link = link->next)
        if (link->channel == HF_CHANNEL_SHARD && link->data == d->data)
            link->data = NULL;
    if (d->dial.link != NULL)
        d->dial.link->data = NULL;
    dial_stop(&d->dial, "it is no longer needed");
    hf_free(d->address);
    hf_free(d);
}

void hf_shard_dial_hurry(struct hf_shard_dial *d)
{
    struct hf_env *env = d->dial.p->env;

    if (d->dial.link == NULL)
        env->timer_start(env, &d->dial.timer, 0);
}
