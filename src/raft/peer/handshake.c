/* handshake.c: turns a stream into a link. Both sides identify themselves, prove that they know the cluster's secret if
 * they have one, and decide whether to accept each other. frame.h shows the sequence. */
#include "base/assert.h"
#include "base/log.h"
#include "peer/internal.h"
#include "tls/confirm.h"

#include <inttypes.h>
#include <stdio.h>

/* Reasons for refusing a node without the right secret or certificate. Both sides log them. */
#define NO_TLS      "the link must be encrypted"
#define NO_CERT     NO_TLS ": all nodes need tls-replication"
#define NO_PROOF    "no proof of the cluster's secret"
#define NO_SECRET   NO_PROOF ": all nodes need the same peer-secret"
#define WRONG_PROOF NO_PROOF ": its peer-secret differs, or it replays a recorded handshake"

/* Certificates replace the secret, so a cluster that has them can drop the secret node by node. */
static bool knows_secret(const struct hf_link *link)
{
    return hf_secrets_has_any(&link->p->secrets) && !hf_link_is_encrypted(link);
}

/* Whether the other side must prove that it knows the secret. */
static bool demands_proof(const struct hf_link *link)
{
    return knows_secret(link) && !link->p->config.secrets.is_optional;
}

/* Whether the other side has proved that it belongs to the cluster, or does not have to. */
static bool is_trusted(const struct hf_link *link)
{
    char why[256];

    return hf_link_is_encrypted(link) ? hf_link_is_certified(link, link->node_id, why, sizeof(why))
                                      : link->secret != NULL || !demands_proof(link);
}

/* The proofs cover both hellos. The dialer's comes first on both sides. */
static void note_hello(struct hf_link *link, struct hf_slice payload)
{
    if (knows_secret(link))
        hf_buf_put_slice(&link->hellos, payload);
}

/* ---- sending ------------------------------------------------------------------------------------- */

void hf_link_send_hello(struct hf_link *link)
{
    struct hf_peers *p = link->p;
    struct hf_hello self = p->config.self;
    struct hf_buf payload = {0};

    link->was_formed = self.is_formed;
    self.channel = link->channel;
    self.target_id = link->is_dialed ? link->node_id : 0;
    if (link->channel == HF_CHANNEL_SHARD)
        self.endpoints.n = 0;
    self.has_tls = p->encryption.tls != NULL && (link->dial == NULL || !link->dial->is_unfit);
    self.process_id = p->config.process_id;
    self.tenure_ms = hf_peers_tenure_ms(p);
    self.has_secret = knows_secret(link);
    if (self.has_secret)
        hf_secrets_nonce(&p->secrets, self.nonce);
    hf_hello_put(&payload, &self);
    HF_ASSERT(payload.len <= HF_HELLO_BYTES_MAX);
    note_hello(link, hf_buf_slice(&payload));
    hf_link_send_own(link, HF_FRAME_HELLO, hf_buf_slice(&payload));
    hf_buf_free(&payload);
}

/* Sends the listener's proof for the shared secret. `text` is the reason for a refusal, or empty. */
static void answer_proof(struct hf_link *link, struct hf_slice text)
{
    uint8_t proof[HF_PROOF_BYTES];
    struct hf_buf payload = {0};

    hf_proof_make(link->secret, HF_PROOF_OF_LISTENER, hf_buf_slice(&link->hellos), text, proof);
    hf_buf_put(&payload, proof, sizeof(proof));
    hf_buf_put(&payload, text.ptr, text.len);
    hf_link_send_own(link, HF_FRAME_PROOF, hf_buf_slice(&payload));
    hf_buf_free(&payload);
}

/* Refuses the link with a reason that both sides log. */
static void refuse(struct hf_link *link, const char *why)
{
    struct hf_slice text = hf_slice(why, strnlen(why, HF_REFUSE_BYTES_MAX));
    char line[HF_REFUSE_BYTES_MAX + 64];

    hf_counter_add(link->p->stats[link->channel].refused, !link->is_moving);
    if (link->state == LINK_PROVING && !link->is_dialed && link->secret != NULL)
        answer_proof(link, text);
    else
        hf_link_send_own(link, HF_FRAME_REFUSE, text);
    link->was_refused = true;
    snprintf(line, sizeof(line), "we refused it: %.*s", (int)HF_REFUSE_BYTES_MAX, why);
    hf_peers_end_link(link, true, line);
}

/* Whether a refusal concerns authentication or a suspected clone, and therefore implies nothing about membership. */
static bool is_about_proof(const char *why)
{
    static const char *const begins[] = {NO_PROOF, NO_TLS, HF_NOT_CERTIFIED, HF_TWO_PROCESSES};

    for (size_t i = 0; i < sizeof(begins) / sizeof(begins[0]); i++)
        if (strncmp(why, begins[i], strlen(begins[i])) == 0)
            return true;
    return false;
}

void hf_peers_on_disowned(struct hf_peers *p, hf_disowned_cb *cb)
{
    p->on_disowned = cb;
}

/* A link is answered only after the other side has passed all checks. */
static bool is_disowned(const struct hf_link *link, const char *why)
{
    char expected[HF_REFUSE_BYTES_MAX];

    snprintf(expected, sizeof(expected), "node %" PRIu64 HF_PEER_NOT_FIRST_SHARD, link->p->config.self.node_id);
    return link->channel == HF_CHANNEL_SHARD && link->state == LINK_ANSWERED && strcmp(why, expected) == 0;
}

void hf_link_was_refused(struct hf_link *link, struct hf_slice text)
{
    struct hf_peers *p = link->p;
    char why[HF_REFUSE_BYTES_MAX + 1], line[HF_REFUSE_BYTES_MAX + 64];
    uint64_t node_id = link->node_id;
    /* Any process at a member's address could claim that this node was removed, so it must be authenticated. */
    bool is_heard = is_trusted(link);

    if (!hf_refuse_decode(text, why, sizeof(why))) {
        hf_peers_end_link(link, false, "refusal longer than the limit");
        return;
    }
    if (p->on_disowned != NULL && is_disowned(link, why))
        p->on_disowned(p->events.data, &link->theirs, link->was_formed);
    if (is_heard && link->channel == HF_CHANNEL_SHARD && p->shard_events.on_refused != NULL)
        p->shard_events.on_refused(p->shard_events.data, link, why);
    link->was_refused = true;
    link->is_moving = link->dial != NULL && p->encryption.tls != NULL && !hf_link_is_encrypted(link) &&
                      strncmp(why, NO_TLS, strlen(NO_TLS)) == 0;
    snprintf(line, sizeof(line), "it refused us: %s", why);
    hf_peers_end_link(link, false, line);
    if (is_heard && !is_about_proof(why) && link->channel != HF_CHANNEL_SHARD)
        p->events.on_refused(p->events.data, node_id, why);
}

/* ---- receiving ----------------------------------------------------------------------------------- */

static void go_up(struct hf_link *link)
{
    struct hf_peers *p = link->p;
    struct hf_link *older = link->is_dialed ? NULL : hf_peers_older_link(link);

    if (older != NULL)
        hf_peers_retire_link(older, "replaced by a newer one");
    if (link->state == LINK_DEAD) /* the older link's on_link_down made the owner remove the node */
        return;
    if (!link->is_dialed)
        hf_peers_stranger_done(p);
    hf_buf_free(&link->hellos);
    hf_peers_forget_refusals(p, hf_link_address(link));
    link->state = LINK_UP;
    link->was_up = true;
    hf_link_extend_tenure(link);
    link->up_ms = link->ticked_ms = p->env->boot_ms(p->env);
    p->env->timer_start(p->env, &link->timer, p->config.keepalive_ms);
    link->was_plain = !hf_link_is_encrypted(link);
    hf_gauge_set(p->stats[link->channel].links, hf_gauge_get(p->stats[link->channel].links) + 1);
    hf_gauge_set(p->plain_links, hf_gauge_get(p->plain_links) + link->was_plain);
    if (link->is_dialed)
        link->dial->n_told = 0;
    HF_LOG_AT(link->channel == HF_CHANNEL_SHARD ? HF_LOG_DEBUG_LEVEL : HF_LOG_INFO_LEVEL, HF_PEER_LOG_MODULE, "link up",
              "node=%" PRIu64 " channel=%d dialed=%d encrypted=%d", link->node_id, (int)link->channel, link->is_dialed,
              !link->was_plain);
    if (link->is_dialed)
        hf_link_send_own(link, HF_FRAME_KEEPALIVE, hf_slice(NULL, 0));
    else if (hf_link_is_of_member(link))
        hf_peers_redial_soon(link);
    if (link->channel == HF_CHANNEL_SHARD)
        p->shard_events.on_link_up(p->shard_events.data, link);
    else
        p->events.on_link_up(p->events.data, link);
}

/* Validates a JOIN hello. Any member answers any other node, and so does an idle node: it is formed, but has no id. */
static bool is_join_for_us(const struct hf_link *link, const struct hf_hello *h, char *why, size_t why_size)
{
    const struct hf_hello *self = &link->p->config.self;
    bool is_of_other_shard = h->is_formed && self->is_formed && memcmp(h->incarnation, self->incarnation, 16) != 0;

    if ((h->node_id != 0 && h->node_id == self->node_id && !is_of_other_shard) || h->store_id == self->store_id) {
        snprintf(why, why_size, "node %" PRIu64 " is this node itself%s", h->node_id,
                 h->store_id == self->store_id ? "" : ": two nodes use the same id");
        return false;
    }
    if (link->is_dialed && h->node_id == 0 && !h->is_formed) {
        snprintf(why, why_size, "the node that was asked is no member itself");
        return false;
    }
    if (!link->is_dialed && self->node_id == 0 && !self->is_formed) {
        snprintf(why, why_size, "this node is no member itself");
        return false;
    }
    if (!link->is_dialed && h->target_id != 0) {
        snprintf(why, why_size, "a join request must not be addressed to node %" PRIu64, h->target_id);
        return false;
    }
    if (!link->is_dialed && hf_peers_count_joining(link->p) >= HF_PEER_JOIN_LINKS_MAX) {
        snprintf(why, why_size, "too many nodes ask to join at once");
        return false;
    }
    return true;
}

static bool is_shard_for_us(const struct hf_peers *p, const struct hf_hello *h, char *why, size_t why_size)
{
    if (p->config.self.node_id == 0 || p->shard_events.on_hello == NULL) {
        snprintf(why, why_size, "this node is no member yet");
        return false;
    }
    if (memcmp(h->cluster_id, p->config.self.cluster_id, sizeof(h->cluster_id)) != 0) {
        snprintf(why, why_size, "node %" PRIu64 " of shard %" PRIu32 " belongs to another cluster", h->node_id,
                 h->shard);
        return false;
    }
    return true;
}

/* Whether the hello's channel and node id fit this link. If not, sets `why`. */
static bool is_meant_for_us(const struct hf_link *link, const struct hf_hello *h, char *why, size_t why_size)
{
    const struct hf_hello *self = &link->p->config.self;

    if (link->is_dialed && h->channel != link->channel) {
        snprintf(why, why_size, "the answer is for another channel");
        return false;
    }
    if (h->channel == HF_CHANNEL_JOIN)
        return is_join_for_us(link, h, why, why_size);
    if (h->channel == HF_CHANNEL_SHARD)
        return is_shard_for_us(link->p, h, why, why_size);
    if (link->is_dialed && h->node_id != link->node_id) {
        snprintf(why, why_size, "expected node %" PRIu64 ", but this is node %" PRIu64, link->node_id, h->node_id);
        return false;
    }
    if (!link->is_dialed && self->node_id == 0) {
        snprintf(why, why_size, "this node is no member yet");
        return false;
    }
    if (!link->is_dialed && h->node_id == self->node_id) {
        snprintf(why, why_size, "node %" PRIu64 " is this node itself%s", h->node_id,
                 h->store_id == self->store_id ? "" : ": two nodes use the same id");
        return false;
    }
    return true;
}

static bool computes_alike(const struct hf_link *link, const struct hf_hello *h, char *why, size_t why_size)
{
    const struct hf_peer_probes *ours = &link->p->config.self.probes, *theirs = &h->probes;

    for (unsigned i = 0; i < ours->n && i < theirs->n; i++) {
        if (ours->hashes[i] != theirs->hashes[i]) {
            snprintf(why, why_size, HF_PEER_PROBE_REFUSAL " (probe %u): run the same build of holdfastd on all nodes",
                     i + 1);
            return false;
        }
    }
    return true;
}

/* Decides on the hello, after the other side has given any required proof. */
static void judge(struct hf_link *link, const struct hf_hello *h)
{
    struct hf_peers *p = link->p;
    char why[HF_REFUSE_BYTES_MAX + 1] = "not admitted";
    const char *clone;

    if (!is_meant_for_us(link, h, why, sizeof(why))) {
        refuse(link, why);
        return;
    }
    link->channel = h->channel;
    if (hf_link_is_encrypted(link) && !hf_link_is_certified(link, h->node_id, why, sizeof(why))) {
        refuse(link, why);
        return;
    }
    if (hf_link_is_encrypted(link))
        hf_tls_context_confirm(p->encryption.context);
    if (!computes_alike(link, h, why, sizeof(why))) {
        refuse(link, why);
        return;
    }
    /* Before the owner sees the hello, because it would follow the address of a clone. */
    if ((clone = hf_link_contest(link)) != NULL)
        refuse(link, clone);
    if (link->state == LINK_DEAD)
        return;
    if (h->channel == HF_CHANNEL_SHARD ? !p->shard_events.on_hello(p->shard_events.data, link, why, sizeof(why))
                                       : !p->events.on_hello(p->events.data, h, link->is_dialed, why, sizeof(why))) {
        if (link->state != LINK_DEAD)
            refuse(link, why);
        return;
    }
    if (link->state == LINK_DEAD) /* the owner closed it in on_hello */
        return;
    /* Checked last: a node that was removed long ago dials addresses that other members now have, and must learn of its
     * removal from them. */
    if (!link->is_dialed && hf_link_is_of_member(link) && h->target_id != p->config.self.node_id) {
        snprintf(why, sizeof why, "you expected node %" PRIu64 ", but this is node %" PRIu64, h->target_id,
                 p->config.self.node_id);
        refuse(link, why);
        return;
    }
    link->node_id = h->channel == HF_CHANNEL_SHARD ? 0 : h->node_id;
    link->reader.message_bytes_max = hf_link_message_bytes_max(link);
    link->reader.frame_bytes_max = HF_PEER_FRAME_BYTES;
    if (link->is_dialed) {
        go_up(link);
        return;
    }
    if (link->state == LINK_PROVING)
        answer_proof(link, hf_slice(NULL, 0));
    else
        hf_link_send_hello(link);
    link->state = LINK_ANSWERED;
}

static void take_hello(struct hf_link *link, struct hf_slice payload)
{
    struct hf_peers *p = link->p;
    char why[HF_REFUSE_BYTES_MAX + 1];
    struct hf_buf proofs = {0};
    int rc = hf_hello_decode(payload, &p->config.self, &link->theirs, why, sizeof(why));

    if (rc == HF_E_INVALID) {
        hf_peers_end_link(link, false, why);
        return;
    }
    if (rc != 0) {
        refuse(link, why);
        return;
    }
    if (p->encryption.tls != NULL && !hf_link_is_encrypted(link) &&
        (!p->encryption.is_optional || (!link->is_dialed && link->theirs.has_tls))) {
        link->is_moving = !link->is_dialed && link->theirs.has_tls;
        refuse(link, NO_CERT);
        return;
    }
    note_hello(link, payload);
    if (!link->theirs.has_secret || !knows_secret(link)) {
        if (demands_proof(link))
            refuse(link, NO_SECRET);
        else
            judge(link, &link->theirs);
        return;
    }
    if (link->is_dialed) {
        hf_proof_put_all(&proofs, &p->secrets, HF_PROOF_OF_DIALER, hf_buf_slice(&link->hellos));
        hf_link_send_own(link, HF_FRAME_PROOF, hf_buf_slice(&proofs));
        hf_buf_free(&proofs);
    } else {
        link->channel = link->theirs.channel;
        if (link->channel != HF_CHANNEL_SHARD)
            link->node_id = link->theirs.node_id; /* claimed, but not proved yet */
        hf_link_send_hello(link);
    }
    link->state = LINK_PROVING;
}

static void take_proof(struct hf_link *link, struct hf_slice payload)
{
    size_t len = link->is_dialed && payload.len > HF_PROOF_BYTES ? HF_PROOF_BYTES : payload.len;
    struct hf_slice text = hf_slice(payload.ptr + len, payload.len - len);

    if (len == 0 || len % HF_PROOF_BYTES != 0 || len > HF_PEER_SECRETS * HF_PROOF_BYTES) {
        hf_peers_end_link(link, false, "malformed proof");
        return;
    }
    link->secret = hf_proof_find(&link->p->secrets, link->is_dialed ? HF_PROOF_OF_LISTENER : HF_PROOF_OF_DIALER,
                                 hf_buf_slice(&link->hellos), text, hf_slice(payload.ptr, len));
    if (link->secret == NULL)
        refuse(link, WRONG_PROOF);
    else if (text.len != 0)
        hf_link_was_refused(link, text);
    else
        judge(link, &link->theirs);
}

bool hf_link_greet(struct hf_link *link, const struct hf_frame_message *m)
{
    if (link->state == LINK_HELLO && m->type == HF_FRAME_HELLO) {
        take_hello(link, m->payload);
        return true;
    }
    if (link->state == LINK_PROVING && m->type == HF_FRAME_PROOF) {
        take_proof(link, m->payload);
        return true;
    }
    if (link->state != LINK_ANSWERED || m->type == HF_FRAME_HELLO || m->type == HF_FRAME_PROOF) {
        hf_peers_end_link(link, false, "invalid handshake message");
        return true;
    }
    go_up(link);
    return link->state != LINK_UP;
}
