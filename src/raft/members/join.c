/* join.c: joining a cluster, asking for promotion, and being removed.
 *
 * A joining node dials one member after another on the JOIN channel. That member forwards the request to the leader
 * (change.c), which assigns a new id and adds the node as a learner. The reply contains the id and the members, and the
 * node stores them in its identity. From then on it is recognized by its store id, and receives the log or a copy of
 * the state like any other member. Repeating the request is harmless, because the leader knows the store id.
 *
 *   JOIN    u64 store id, then name, member to replace and peer address (each u32 length + bytes)
 *   JOINED  u8 code (enum hf_joined_code), u32 length + text; if admitted: u64 node id, 16 bytes cluster id, 16 bytes
 *           incarnation, u16 count, for each member u64 id, u32 length + configuration text, and u32 shard unless it is
 * 0
 *
 * A node learns of its removal from the leader (HF_MSG_REMOVED), from a member that refuses its hello, or from a
 * committed configuration in its own log. It records the removal in its identity, so that it never starts as that
 * member again, and stops. In a cluster with a map it becomes idle instead (leave.c). */
#include "audit/audit.h"
#include "base/backoff.h"
#include "base/crashpoint.h"
#include "base/names.h"
#include "members/internal.h"
#include "members/refusals.h"

#include <inttypes.h>
#include <stdio.h>

#define JOIN_INTERVAL_MS  500u
#define JOIN_PATIENCE_MS  10000u /* after this time without a reply, the next address is tried */
#define JOIN_REQUESTS_MAX 16u    /* concurrent join requests through this node */

struct hf_join { /* a node that joins through this one */
    struct hf_join *next;
    struct hf_consensus *c;
    struct hf_link *link; /* NULL: closed meanwhile */
    struct hf_member_request request;
};

/* ---- the joining node --------------------------------------------------------------------------------- */

/* The k-th address to try: those of a redirection, of `holdfast repair --join` and of the setting, then the members
 * that the directory remembers. The setting alone may name machines that are long gone, or this node itself. */
static bool address_at(const struct hf_consensus *c, uint32_t k, char out[256])
{
    struct hf_slice all[3 * HF_MEMBERS_MAX], self;
    struct hf_hello hello = hf_consensus_hello(c);
    const struct hf_identity *id = &c->identity;
    uint32_t n = 0, i = 0;
    const char *p = c->join;

    if (c->membership->choosing.is_waiting) {
        snprintf(out, 256, "%s", c->membership->choosing.awaited.action);
        return k == 0;
    }
    for (; n < c->membership->directions.n; n++)
        all[n] = hf_slice_str(c->membership->directions.items[n]);
    for (; i < id->n_members && id->members[i].id == 0; i++)
        all[n++] = hf_slice_str(id->members[i].address);
    for (size_t len; *p && n - i - c->membership->directions.n < HF_MEMBERS_MAX; p += len + (p[len] == ',')) {
        len = strcspn(p, ",");
        if (len > 0 && len < 256)
            all[n++] = hf_slice(p, len);
    }
    for (; i < id->n_members; i++)
        all[n++] = hf_slice_str(id->members[i].address);
    self = hf_slice_str(hello.address);
    for (i = 0; i < n; i++) {
        if ((all[i].len != self.len || memcmp(all[i].ptr, self.ptr, self.len) != 0) && k-- == 0) {
            snprintf(out, 256, "%.*s", (int)all[i].len, (const char *)all[i].ptr);
            return true;
        }
    }
    return false;
}

static uint32_t count_addresses(const struct hf_consensus *c)
{
    char address[256];
    uint32_t n = 0;

    while (address_at(c, n, address))
        n++;
    return n;
}

static void dial_next(struct hf_consensus *c)
{
    char address[256];

    c->membership->join_since_ms = hf_consensus_now(c);
    if (!address_at(c, c->membership->join_at, address)) {
        c->membership->join_at = 0;
        if (!address_at(c, 0, address)) {
            snprintf(c->problem, sizeof c->problem,
                     "no member is known through which to join: start with --join HOST:PORT");
            HF_LOG_WARN("consensus", "cannot join", "reason=\"%s\"", c->problem);
            return;
        }
    }
    if (!hf_members_is_claiming(c)) {
        snprintf(c->problem, sizeof c->problem, "joining through %.200s", address);
        HF_LOG_INFO("consensus", "joining", "by=%s", address);
    }
    hf_peers_dial_join(c->peers, address);
}

/* The member to replace refers to the cluster that this node comes from. In another cluster, such as a restored one,
 * that name or id belongs to a different node. */
static bool is_at_home(const struct hf_consensus *c, const uint8_t cluster_id[16])
{
    static const uint8_t none[16];

    return memcmp(c->identity.cluster_id, none, sizeof none) == 0 ||
           memcmp(c->identity.cluster_id, cluster_id, sizeof none) == 0;
}

static void ask(struct hf_consensus *c, struct hf_link *link)
{
    struct hf_hello self = hf_consensus_hello(c);
    struct hf_buf buf = {0};
    struct hf_slice bytes;

    hf_buf_put_u64(&buf, c->identity.store_id);
    if (!hf_members_is_claiming(c)) {
        hf_buf_put_slice(&buf, hf_slice_str(c->identity.name));
        hf_buf_put_slice(&buf,
                         hf_slice_str(is_at_home(c, hf_link_hello(link)->cluster_id) ? c->identity.replaces : ""));
    } else if (!hf_members_put_claim(c, &buf)) {
        hf_buf_free(&buf);
        return;
    }
    hf_buf_put_slice(&buf, hf_slice_str(self.address));
    bytes = hf_buf_slice(&buf);
    if (hf_link_send(link, HF_MSG_JOIN, true, &bytes, 1) < 0)
        HF_LOG_DEBUG("consensus", "join request not sent", "%s", "");
    hf_buf_free(&buf);
}

static bool is_asking(const struct hf_consensus *c)
{
    return ((c->identity.is_joining && c->membership->identity_next.node_id == 0) || hf_members_is_claiming(c)) &&
           !c->is_closing && !c->has_failed && !c->membership->leaving.is_active;
}

/* Reports that the address does not answer. The port may be wrong, which only the operator can know. */
static void tell_unreached(struct hf_consensus *c)
{
    const char *why = hf_peers_join_why(c->peers);
    char address[256];

    if (*why && address_at(c, c->membership->join_at, address))
        snprintf(c->problem, sizeof c->problem,
                 "cannot join through %.60s: %.90s; it must be the peer address of a member (its --peer-listen)",
                 address, why);
}

static void on_join_timer(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;
    bool is_unreached;

    if (!is_asking(c))
        return;
    if (c->membership->is_redirected) {
        c->membership->is_redirected = false;
        dial_next(c);
    }
    is_unreached = !hf_peers_join_link(c->peers) && *hf_peers_join_why(c->peers);
    if (hf_members_is_claiming(c))
        hf_members_claim_tick(c, count_addresses(c));
    else if (is_unreached)
        tell_unreached(c);
    /* The addresses of a claim were valid before, so a failure means that the member is down. */
    if (hf_consensus_now(c) - c->membership->join_since_ms > JOIN_PATIENCE_MS ||
        (is_unreached && (hf_members_is_claiming(c) || c->membership->join_at < c->membership->directions.n))) {
        c->membership->join_at++;
        dial_next(c);
    }
    if (hf_peers_join_link(c->peers))
        ask(c, hf_peers_join_link(c->peers));
    c->env->timer_start(c->env, timer, JOIN_INTERVAL_MS * 2);
}

void hf_members_join_begin(struct hf_consensus *c)
{
    c->membership->join_timer.data = c;
    c->membership->join_timer.cb = on_join_timer;
    dial_next(c);
    c->env->timer_start(c->env, &c->membership->join_timer, JOIN_INTERVAL_MS);
}

bool hf_members_read_admission(struct hf_reader *r, struct hf_identity *id)
{
    const uint8_t *cluster_id, *incarnation;
    uint64_t previous = 0;
    char text[HF_MEMBER_TEXT_BYTES];
    uint16_t n;

    id->node_id = hf_read_u64(r);
    cluster_id = hf_reader_take(r, 16);
    incarnation = hf_reader_take(r, 16);
    n = hf_read_u16(r);
    if (r->failed || id->node_id == 0 || n == 0 || n > HF_MEMBERS_MAX)
        return false;
    memcpy(id->cluster_id, cluster_id, 16);
    memcpy(id->incarnation, incarnation, 16);
    for (id->n_members = 0; id->n_members < n; id->n_members++) {
        uint64_t member = hf_read_u64(r);
        struct hf_slice s = hf_read_slice(r);

        if (r->failed || s.len >= sizeof text || member <= previous)
            return false;
        memcpy(text, s.ptr, s.len);
        text[s.len] = 0;
        if (hf_member_parse(member, text, &id->members[id->n_members]) < 0)
            return false;
        previous = member;
    }
    id->shard = hf_reader_left(r) != 0 ? hf_read_u32(r) : 0;
    return hf_reader_done(r) && id->shard < HF_SHARDS_MAX;
}

/* Handles the reply that admits this node. */
static void become_member(struct hf_consensus *c, struct hf_reader *r, const char *answer)
{
    struct hf_identity id = c->membership->identity_next;

    if (!hf_members_read_admission(r, &id))
        return;
    if (!is_at_home(c, id.cluster_id))
        id.replaces[0] = 0;
    if (hf_members_is_claiming(c) &&
        (c->membership->claim.is_lost || !id.is_joining || strstr(answer, HF_CLAIM_GRANTED))) {
        hf_members_claim_granted(c, &id, answer);
        return;
    }
    c->membership->claim.is_active = false;
    c->membership->identity_next = id;
    hf_members_save_identity(c);
}

/* The identity is durable first, because the others rely on a member knowing its id after a crash. */
void hf_members_joined(struct hf_consensus *c)
{
    struct hf_hello hello;
    char why[512];
    int rc;

    hf_crash_point("join-told");
    c->config.node_id = c->identity.node_id;
    c->problem[0] = 0;
    HF_LOG_INFO("consensus", "joined", "id=%" PRIu64 " members=%" PRIu32, c->identity.node_id, c->identity.n_members);
    c->env->timer_stop(c->env, &c->membership->join_timer);
    hf_peers_dial_join(c->peers, NULL);
    hello = hf_consensus_hello(c);
    hf_peers_update_self(c->peers, &hello);
    hf_consensus_members_changed(c);
    c->quiet_until_ms = hf_consensus_now(c) + HF_LEASE_MAX_MS;
    rc = hf_consensus_begin_raft(c, why, sizeof why);
    if (rc < 0)
        hf_consensus_fail(c, rc, "%s", why);
    else
        hf_members_ask_for_vote_soon(c);
}

/* New directions are followed at the next tick. The same ones again mean that their nodes cannot help. */
static void follow(struct hf_consensus *c, const struct hf_addresses *addresses)
{
    struct hf_membership *m = c->membership;
    bool is_same = addresses->n == m->directions.n;

    for (uint32_t i = 0; i < addresses->n && is_same; i++)
        is_same = strcmp(addresses->items[i], m->directions.items[i]) == 0;
    m->join_at = is_same ? m->join_at + 1 : 0;
    m->directions = *addresses;
    m->claim.without_log = 0;
    m->is_redirected = true;
    hf_peers_dial_join(c->peers, NULL);
    c->env->timer_start(c->env, &m->join_timer, JOIN_INTERVAL_MS / 5);
}

/* A repair has recorded the node's number in a new shard, whose split was then canceled. A number from the setting
 * `replaces` may be misspelled instead. */
static bool has_lost_its_shard(const struct hf_consensus *c, const char *refusal)
{
    int64_t number;

    return strstr(refusal, HF_NAME_UNKNOWN) == refusal && !*c->replaces &&
           hf_parse_int64(hf_slice_str(c->identity.replaces), &number) && number > HF_SHARD_IDS;
}

static void on_joined(struct hf_consensus *c, struct hf_slice payload)
{
    struct hf_addresses addresses;
    struct hf_reader r = hf_reader(payload);
    uint8_t code = hf_read_u8(&r);
    char text[512];

    if (!hf_members_take_text(&r, text, sizeof text) || !is_asking(c))
        return;
    /* A member without a leader may be partitioned, or removed without knowing it, so its reply does not count. */
    if (strstr(text, "NOLEADER") != text)
        c->membership->join_since_ms = hf_consensus_now(c);
    if (code == HF_JOINED_YES) {
        become_member(c, &r, text);
        return;
    }
    if (code == HF_JOINED_ELSEWHERE && hf_addresses_read(&r, &addresses)) {
        follow(c, &addresses);
        return;
    }
    if (code == HF_JOINED_IDLE && !c->membership->claim.is_lost && hf_addresses_read(&r, &addresses)) {
        hf_members_become_idle(c, &addresses, "the cluster has several shards");
        return;
    }
    if (has_lost_its_shard(c, text)) {
        hf_members_become_idle(c, NULL, "the shard in which it was to be repaired does not exist");
        return;
    }
    HF_LOG_WARN("consensus", "not admitted yet", "reason=\"%.200s\"", text);
    if (hf_members_is_claiming(c)) {
        hf_members_claim_denied(c, text);
        return;
    }
    snprintf(c->problem, sizeof c->problem, "joining: %.200s", text);
    if (strstr(text, HF_NAME_TAKEN) == text && !c->identity.replaces[0])
        hf_members_claim_empty(c);
}

/* ---- the member that receives the request ------------------------------------------------------------- */

static void answer(struct hf_consensus *c, struct hf_join *j, uint8_t code, const char *text, uint64_t node_id)
{
    struct hf_buf buf = {0};
    struct hf_slice bytes;
    uint16_t n = 0;

    hf_buf_put_u8(&buf, code);
    hf_buf_put_slice(&buf, hf_slice_str(text));
    if (code == HF_JOINED_YES) {
        hf_buf_put_u64(&buf, node_id);
        hf_buf_put(&buf, c->identity.cluster_id, 16);
        hf_buf_put(&buf, c->identity.incarnation, 16);
        for (unsigned i = 0; i < c->raft.configuration.n; i++)
            if (c->raft.configuration.servers[i].role != RAFT_SPARE && c->raft.configuration.servers[i].id != node_id)
                n++;
        hf_buf_put_u16(&buf, n);
        for (unsigned i = 0; i < c->raft.configuration.n; i++) {
            const struct raft_server *s = &c->raft.configuration.servers[i];

            if (s->role == RAFT_SPARE || s->id == node_id)
                continue;
            hf_buf_put_u64(&buf, s->id);
            hf_buf_put_slice(&buf, hf_slice_str(s->address));
        }
        if (c->identity.shard != 0)
            hf_buf_put_u32(&buf, c->identity.shard);
    }
    bytes = hf_buf_slice(&buf);
    if (j->link && hf_link_send(j->link, HF_MSG_JOINED, true, &bytes, 1) < 0)
        HF_LOG_DEBUG("consensus", "join answer not sent", "%s", ""); /* the node repeats its request */
    hf_buf_free(&buf);
}

static void on_request_done(struct hf_member_request *req, int rc, const char *text)
{
    struct hf_join *j = req->data;
    struct hf_consensus *c = j->c;

    if (!c->is_closing)
        answer(c, j,
               rc == 0              ? HF_JOINED_YES
               : rc == HF_E_TIMEOUT ? HF_JOINED_AGAIN
                                    : HF_JOINED_REFUSED,
               text, req->result_id);
    for (struct hf_join **at = &c->membership->joins; *at; at = &(*at)->next)
        if (*at == j) {
            *at = j->next;
            break;
        }
    hf_free(j);
}

/* Returns false if the request does not concern this shard. It has been answered then. */
static bool is_for_this_shard(const struct hf_consensus *c, const struct hf_join *j)
{
    const struct hf_member_request *req = &j->request;
    struct hf_located place = {0};
    enum hf_joined_code code = hf_members_place_join(c, req->node, req->other, req->store_id, &place);
    struct hf_buf buf = {0};

    if (code == HF_JOINED_YES)
        return true;
    hf_buf_put_u8(&buf, (uint8_t)code);
    hf_buf_put_slice(&buf, hf_slice_str(place.text));
    hf_addresses_put(&buf, &place.addresses);
    hf_locate_send_buf(j->link, HF_MSG_JOINED, &buf);
    return false;
}

/* A recovery has removed the other members from the map. The nodes of `processes` are named after their machine. */
static const char *machine_of_joiner(const struct hf_consensus *c, const struct hf_member_request *req,
                                     char buf[HF_NODE_NAME_BYTES])
{
    const char *machine = hf_members_machine_of(c, req->node);

    if (*machine || !*c->config.machine ||
        (strcmp(req->other, HF_SURVIVOR_MARK) != 0 && !(hf_members_last_ancestor(c) != 0 && hf_members_has_map(c))))
        return machine;
    hf_guess_machine(req->node, buf, HF_NODE_NAME_BYTES);
    return buf;
}

static void on_join(struct hf_consensus *c, struct hf_link *link, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    struct hf_join *j;
    char text[256], machine[HF_NODE_NAME_BYTES];
    unsigned n = 0;

    for (j = c->membership->joins; j; j = j->next) {
        n++;
        if (j->link == link)
            return; /* repeated while the request is in progress */
    }
    if (n >= JOIN_REQUESTS_MAX || !c->is_raft_open || !c->identity.is_formed)
        return;
    j = hf_calloc(1, sizeof *j);
    j->c = c;
    j->link = link;
    j->request.data = j;
    j->request.cb = on_request_done;
    j->request.op = HF_MEMBER_JOIN;
    j->request.timeout_ms = JOIN_PATIENCE_MS / 2;
    j->request.store_id = hf_read_u64(&r);
    if (!hf_members_take_text(&r, j->request.node, sizeof j->request.node) ||
        !hf_members_take_text(&r, j->request.other, sizeof j->request.other) ||
        !hf_members_take_text(&r, j->request.address, sizeof j->request.address) || !hf_reader_done(&r)) {
        hf_free(j);
        return;
    }
    /* A node that could join under another name could later impersonate that node. */
    if (!hf_link_certifies(link, j->request.node, machine_of_joiner(c, &j->request, machine))) {
        snprintf(text, sizeof text,
                 "ERR the certificate of this node is not for %s: start it with the --name that its certificate has",
                 j->request.node[0] ? j->request.node : "a node without a name");
        answer(c, j, HF_JOINED_REFUSED, text, 0);
        hf_free(j);
        return;
    }
    if (!is_for_this_shard(c, j)) {
        hf_free(j);
        return;
    }
    j->next = c->membership->joins;
    c->membership->joins = j;
    hf_members_operate(c, &j->request);
}

void hf_members_on_join_link(struct hf_consensus *c, struct hf_link *link, bool is_up)
{
    if (is_up && hf_link_is_dialed(link) && is_asking(c)) {
        hf_members_claim_heard(c, true);
        ask(c, link);
    } else if (is_up && hf_link_is_dialed(link) && c->is_raft_open) {
        hf_members_ask_place(c, link);
    }
    if (is_up)
        return;
    hf_members_roster_link_down(c, link);
    for (struct hf_join *j = c->membership->joins; j; j = j->next)
        if (j->link == link)
            j->link = NULL;
}

void hf_members_on_join_message(struct hf_consensus *c, struct hf_link *link, uint8_t type, struct hf_slice payload)
{
    if (type == HF_MSG_JOIN && !hf_link_is_dialed(link))
        on_join(c, link, payload);
    else if (type == HF_MSG_JOINED && hf_link_is_dialed(link))
        on_joined(c, payload);
    else if (type == HF_MSG_LOCATE && !hf_link_is_dialed(link))
        hf_members_on_locate(c, link, payload);
    else if (type == HF_MSG_LOCATED && hf_link_is_dialed(link))
        hf_members_on_located(c, link, payload);
}

void hf_members_join_close(struct hf_consensus *c)
{
    c->env->timer_stop(c->env, &c->membership->join_timer);
    c->env->timer_stop(c->env, &c->membership->vote_timer);
}

/* ---- promotion ----------------------------------------------------------------------------------------- */

static void on_self_answer(struct hf_member_request *req, int rc, const char *text)
{
    struct hf_consensus *c = req->data;

    c->membership->is_self_asking = false;
    if (rc == 0) {
        struct hf_slice objects[] = {hf_slice_str(req->node), hf_slice_str(req->other)};

        c->membership->may_be_demoted = false;
        if (req->index != 0)
            hf_audit_write(&(struct hf_audit_event){.kind = HF_AUDIT_MEMBERS,
                                                    .command = req->op == HF_MEMBER_REMOVE ? "remove"
                                                               : *req->other               ? "replace"
                                                                                           : "promote",
                                                    .objects = objects,
                                                    .n_objects = *req->other ? 2 : 1,
                                                    .index = req->index,
                                                    .term = req->term});
        return;
    }
    HF_LOG_DEBUG("consensus", "not promoted yet", "reason=\"%s\"", text);
    if (c->is_closing || c->membership->vote_wait_ms == 0 || c->membership->vote_wait_ms >= HF_STATUS_INTERVAL_MS)
        return; /* the status timer repeats the request */
    c->env->timer_start(c->env, &c->membership->vote_timer, c->membership->vote_wait_ms);
    c->membership->vote_wait_ms = (uint32_t)hf_backoff_ms(c->membership->vote_wait_ms, HF_STATUS_INTERVAL_MS, 1);
}

static void on_vote_timer(struct hf_timer *timer)
{
    struct hf_consensus *c = timer->data;

    c->env->post(c->env, &c->membership->request_task);
}

/* The node may have just caught up, so it does not wait for the status timer. */
void hf_members_ask_for_vote_soon(struct hf_consensus *c)
{
    c->membership->vote_timer.data = c;
    c->membership->vote_timer.cb = on_vote_timer;
    c->membership->vote_wait_ms = HF_VOTE_WAIT_MS;
    c->env->post(c->env, &c->membership->request_task);
}

/* R74: a running member is replaced only if the setting `replaces` requests it. */
static bool is_replaced_alive(const struct hf_consensus *c)
{
    int64_t id;

    if (*c->replaces || !hf_parse_int64(hf_slice_str(c->identity.replaces), &id) || id <= 0)
        return false;
    if (c->identity.shard != 0) /* it may be the member's number in the cluster */
        id %= HF_SHARD_IDS;
    return hf_peers_link(c->peers, (uint64_t)id, HF_CHANNEL_RAFT) != NULL;
}

/* R280: the node's log shows it as a voter, but may end before its demotion. */
static bool needs_confirmation(const struct hf_consensus *c, const struct raft_server *self)
{
    return c->membership->may_be_demoted && self->role == RAFT_VOTER &&
           (!hf_consensus_is_leader(c) || hf_members_may_change(c));
}

/* A node that joined as a future voter requests promotion until it is one. */
void hf_members_ask_for_vote(struct hf_consensus *c)
{
    struct hf_member_request *req = &c->membership->self_request;
    const struct raft_server *self = hf_consensus_server(c, c->config.node_id);

    if (!c->identity.wants_vote || c->identity.is_joining || c->membership->is_self_asking ||
        c->membership->is_removed_told || !self || (self->role != RAFT_STANDBY && !needs_confirmation(c, self)) ||
        hf_consensus_leader(c) == 0 || c->membership->damage.is_found || hf_members_mark(self) != HF_MARK_NONE)
        return;
    memset(req, 0, sizeof *req);
    req->data = c;
    req->cb = on_self_answer;
    req->timeout_ms = 10000;
    if (self->role == RAFT_VOTER) {
        req->op = HF_MEMBER_PROMOTE;
        snprintf(req->node, sizeof req->node, "%" PRIu64, c->config.node_id);
        req->other[0] = HF_CLAIM_MARK;
    } else if (is_replaced_alive(c)) {
        HF_LOG_WARN("consensus", "the member that this node was to replace is running, so this node leaves",
                    "member=%s", c->identity.replaces);
        req->op = HF_MEMBER_REMOVE;
        snprintf(req->node, sizeof req->node, "%" PRIu64, c->config.node_id);
    } else if (c->identity.replaces[0]) {
        req->op = HF_MEMBER_REPLACE;
        snprintf(req->node, sizeof req->node, "%s", c->identity.replaces);
        snprintf(req->other, sizeof req->other, "%" PRIu64, c->config.node_id);
    } else {
        req->op = HF_MEMBER_PROMOTE;
        snprintf(req->node, sizeof req->node, "%" PRIu64, c->config.node_id);
    }
    c->membership->is_self_asking = true;
    hf_members_operate(c, req);
}

/* ---- removal and other configuration changes ---------------------------------------------------------- */

void hf_members_on_removed(struct hf_consensus *c, uint64_t index, const char *by)
{
    const struct raft_server *self = hf_consensus_server(c, c->config.node_id);
    uint64_t known = c->raft.configuration_uncommitted_index ? c->raft.configuration_uncommitted_index
                                                             : c->raft.configuration_committed_index;

    if (c->membership->is_removed_told || !c->is_raft_open || c->identity.node_id == 0)
        return;
    if (c->conflict.is_active) /* an idle node deletes its data, which may be the last copy (R907) */
        return;
    /* The sender's configuration may be older than ours: this node may have been added since. */
    if (self && self->role != RAFT_SPARE && index <= known)
        return;
    c->membership->is_removed_told = true;
    c->membership->removed_index = index;
    HF_LOG_WARN("consensus", "removed", "index=%" PRIu64 " by=\"%s\"", index, by);
    if (hf_members_has_map(c) || c->membership->leaving.is_told_of_map) {
        hf_members_become_idle(c, NULL, "it was removed from its shard");
        return;
    }
    c->membership->identity_next.is_removed = true;
    hf_members_save_identity(c);
}

/* The node may stop only now that the removal is durable, so that it refuses to start again. */
void hf_members_removal_saved(struct hf_consensus *c)
{
    char text[256];

    snprintf(text, sizeof text, "node %s was removed from its cluster (configuration at index %" PRIu64 ")",
             HF_NODE_LABEL(c->config.node_id), c->membership->removed_index);
    snprintf(c->problem, sizeof c->problem, "%.250s", text);
    hf_members_operate_removed(c);
    if (c->events.on_removed)
        c->events.on_removed(c->events.data, text);
}

/* The identity keeps the members, so that a node finds them after it has lost its journal. Returns whether they have
 * changed. The address of a single node is left as it was created. */
static bool note_members(const struct hf_consensus *c, struct hf_identity *id)
{
    struct hf_member members[HF_MEMBERS_MAX];
    bool is_same = true;
    uint32_t n = 0;

    for (unsigned i = 0; i < c->raft.configuration.n && n < HF_MEMBERS_MAX; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (s->role == RAFT_SPARE || (n > 0 && s->id <= members[n - 1].id) ||
            hf_member_parse(s->id, s->address, &members[n]) != 0)
            continue;
        is_same = is_same && id->members[n].id == s->id && strcmp(id->members[n].address, members[n].address) == 0 &&
                  strcmp(id->members[n].name, members[n].name) == 0;
        n++;
    }
    if (n == id->n_members && (is_same || n == 1))
        return false;
    memcpy(id->members, members, n * sizeof members[0]);
    id->n_members = n;
    return true;
}

void hf_members_check_self(struct hf_consensus *c)
{
    const struct raft_server *self = hf_consensus_server(c, c->config.node_id);
    struct hf_identity *next = &c->membership->identity_next;
    bool is_changed = false;

    if (c->raft.configuration.n == 0 || c->raft.configuration_uncommitted_index != 0)
        return;
    if (!self || self->role == RAFT_SPARE) {
        if (c->membership->identity_next.is_formed)
            hf_members_on_removed(c, c->raft.configuration_committed_index, "the log");
        return;
    }
    if (next->is_joining) {
        next->is_joining = false;
        next->is_formed = true;
        is_changed = true;
    }
    if (next->wants_vote && self->role == RAFT_VOTER && !c->membership->damage.is_found &&
        !c->membership->may_be_demoted) {
        next->wants_vote = false;
        next->replaces[0] = 0;
        is_changed = true;
    }
    if (next->wants_vote && hf_members_mark(self) != HF_MARK_NONE) { /* the leader decides when a spare votes */
        next->wants_vote = false;
        next->replaces[0] = 0;
        is_changed = true;
    }
    if (next->is_assigned && self->role == RAFT_VOTER) {
        next->is_assigned = false;
        is_changed = true;
    }
    if (note_members(c, next) || is_changed)
        hf_members_save_identity(c);
}
