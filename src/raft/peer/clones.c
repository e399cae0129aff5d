/* clones.c: decides between two processes that present the same data directory.
 *
 * A hello from a new process usually means a restart, and the links of the former process may still be open after a
 * power loss. The newcomer's streams are therefore closed without a reason, which makes it redial soon, while the
 * holder of the links is challenged. If the holder stays silent, its links are dropped. If it answers, both processes
 * have run at the same time, and the one with the longer tenure is kept. Every member applies that rule, so they agree
 * even if the clone has reached some of them first. */
#include "peer/clones.h"

#include "base/address.h"
#include "base/log.h"
#include "base/names.h"
#include "peer/internal.h"

#include <inttypes.h>
#include <stdio.h>

#define TENURE_GAP_MS 10000u /* a process that has heard no member for this long loses its tenure */
#define WARNING_MS    3600000u

/* The payload of HF_FRAME_CHALLENGE and HF_FRAME_ALIVE. */
struct pair {
    uint8_t rival[8];     /* the process id of the newcomer */
    uint8_t tenure_ms[8]; /* of the sender */
};

/* ---- this process ---------------------------------------------------------------------------------- */

static uint64_t now_of(const struct hf_peers *p)
{
    return p->env->boot_ms(p->env);
}

uint64_t hf_peers_tenure_ms(const struct hf_peers *p)
{
    uint64_t now = now_of(p);

    return p->tenure_heard_ms != 0 && now - p->tenure_heard_ms < TENURE_GAP_MS ? now - p->tenure_began_ms : 0;
}

void hf_link_extend_tenure(const struct hf_link *link)
{
    struct hf_peers *p = link->p;

    if (link->state != LINK_UP || !hf_link_is_of_member(link))
        return;
    if (p->tenure_heard_ms == 0 || link->heard_ms - p->tenure_heard_ms >= TENURE_GAP_MS)
        p->tenure_began_ms = link->heard_ms;
    p->tenure_heard_ms = link->heard_ms;
}

static void send_pair(struct hf_link *link, uint8_t type, uint64_t rival)
{
    struct pair pair = {0};

    hf_store_u64(pair.rival, rival);
    hf_store_u64(pair.tenure_ms, hf_peers_tenure_ms(link->p));
    hf_link_send_own(link, type, hf_slice(&pair, sizeof pair));
}

void hf_link_take_challenge(struct hf_link *link, const struct hf_frame_message *m)
{
    const struct pair *pair = (const void *)m->payload.ptr;

    if (m->payload.len != sizeof *pair) {
        hf_peers_end_link(link, false, "malformed challenge");
    } else if (m->type == HF_FRAME_CHALLENGE) {
        send_pair(link, HF_FRAME_ALIVE, hf_load_u64(pair->rival));
    } else {
        link->contest.outlived = hf_load_u64(pair->rival);
        link->contest.tenure_ms = hf_load_u64(pair->tenure_ms);
        link->contest.answered_ms = link->heard_ms;
    }
}

/* ---- other processes ------------------------------------------------------------------------------- */

/* A link may date from before the cluster had formed. */
static const uint8_t *incarnation_of(const struct hf_link *l)
{
    return l->theirs.is_formed ? l->theirs.incarnation : l->p->config.self.incarnation;
}

/* Whether `l` belongs to another process with the same directory. A recovered copy has another incarnation, and is not
 * a clone. */
static bool is_holder(const struct hf_link *l, const struct hf_link *link)
{
    const struct hf_hello *a = &l->theirs, *b = &link->theirs;

    if (l == link || (l->state != LINK_UP && l->state != LINK_ANSWERED) || a->store_id != b->store_id ||
        a->node_id != b->node_id || memcmp(a->cluster_id, b->cluster_id, sizeof a->cluster_id) != 0 ||
        memcmp(incarnation_of(l), incarnation_of(link), sizeof a->incarnation) != 0)
        return false;
    return a->process_id != b->process_id;
}

enum sign { SIGN_DEAD, SIGN_AWAITED, SIGN_ALIVE };

static enum sign challenge(struct hf_link *l, uint64_t rival)
{
    struct contest *c = &l->contest;
    uint64_t now = now_of(l->p), keepalive_ms = l->p->config.keepalive_ms, wait_ms = keepalive_ms * 3 / 2;
    uint64_t period_ms = hf_link_patience(l) * keepalive_ms;
    bool is_late = now - l->ticked_ms > 2 * period_ms; /* this process was stalled, so input may be unread */

    if (c->asked_ms == 0 || (now - c->seen_ms > 3 * keepalive_ms && l->heard_ms >= c->asked_ms))
        *c = (struct contest){.asked_ms = now};
    c->seen_ms = now;
    if (!is_late &&
        (now - l->heard_ms >= period_ms + wait_ms || (l->heard_ms < c->asked_ms && now - c->asked_ms >= wait_ms)))
        return SIGN_DEAD;
    send_pair(l, HF_FRAME_CHALLENGE, rival);
    return c->answered_ms != 0 && c->outlived == rival ? SIGN_ALIVE : SIGN_AWAITED;
}

static bool has_longer_tenure(const struct hf_link *link, const struct hf_link *holder)
{
    const struct contest *c = &holder->contest;

    return link->theirs.tenure_ms > c->tenure_ms + (now_of(link->p) - c->answered_ms);
}

static void report(const struct hf_link *clone)
{
    struct hf_peers *p = clone->p;
    char from[128] = "?", who[128], text[sizeof p->clone_warning];
    uint64_t now = now_of(p);
    struct hf_slice host;

    hf_stream_name(clone->stream, true, from, sizeof from);
    host = hf_address_host(from);
    if (hf_link_is_of_member(clone))
        snprintf(who, sizeof who, "node %s", HF_NODE_LABEL(clone->theirs.node_id));
    else
        snprintf(who, sizeof who, "the node at %.80s", clone->theirs.address);
    snprintf(text, sizeof text, "a clone of %.100s on %.*s was refused: stop it, and delete its copy of the data", who,
             (int)hf_min_u64(host.len, 60), (const char *)host.ptr);
    if (strcmp(text, p->clone_warning) != 0 || now - p->clone_logged_ms >= HF_PEER_STRANGER_AGAIN_MS) {
        HF_LOG_WARN(HF_PEER_LOG_MODULE, "two processes run as one node", "problem=\"%s\"", text);
        p->clone_logged_ms = now;
    }
    memcpy(p->clone_warning, text, sizeof text);
    p->clone_ms = now;
    hf_counter_add(p->clones_refused, 1);
}

/* on_link_down may end further links, so each search starts again. Without process ids, a link is replaced only
 * when its successor comes up. */
static void drop_holders(const struct hf_link *link, const char *why)
{
    for (struct hf_link *l = link->p->links; l != NULL;) {
        if (is_holder(l, link) && l->theirs.process_id != link->theirs.process_id) {
            hf_peers_retire_link(l, why);
            l = link->p->links;
        } else {
            l = l->next;
        }
    }
}

const char *hf_link_contest(struct hf_link *link)
{
    const struct hf_link *alive = NULL;
    bool is_awaited = false;

    for (struct hf_link *l = link->p->links; l != NULL; l = l->next) {
        enum sign sign = is_holder(l, link) ? challenge(l, link->theirs.process_id) : SIGN_DEAD;

        is_awaited |= sign == SIGN_AWAITED;
        if (sign == SIGN_ALIVE)
            alive = l;
    }
    if (alive != NULL && !has_longer_tenure(link, alive)) {
        report(link);
        /* Without an answer there is no proof: the kernel of a dead process may still be sending its output. */
        return alive->theirs.process_id != 0 && hf_link_is_of_member(link) ? HF_PEER_CLONE_REFUSAL HF_TWO_PROCESSES
                                                                           : HF_TWO_PROCESSES;
    }
    if (alive != NULL)
        report(alive);
    if (alive == NULL && is_awaited)
        hf_peers_end_link(link, false, "the links of its former process are still open");
    else
        drop_holders(link, alive != NULL ? "it is a clone" : "replaced by a newer one");
    return NULL;
}

const char *hf_peers_clone_warning(const struct hf_peers *p)
{
    return p != NULL && now_of(p) - p->clone_ms < WARNING_MS ? p->clone_warning : "";
}
