/* change.c: membership changes. Operators and joining nodes request them, and the leader carries them out one server at
 * a time (Raft dissertation 4.1 to 4.3), each as a log entry.
 *
 * A request waits on its node until that node leads, or is forwarded to the leader:
 *
 *   OPERATE    u64 request, u8 op, then node, other and address (each u32 length + bytes), u64 store id
 *   OPERATED   u64 request, u8 code (0 done, 1 refused without effect, 2 not the leader: retry, 3 unknown),
 *              u32 length + text, u64 node id (of a node that joined; with code 2, of a member that REPLACE has already
 *              removed; otherwise 0), u64 index and u64 term of its last entry (or 0)
 *
 * A change requires that the leader has committed an entry of its own term (the single-server rule needs that, and
 * libraft does not check it), that no other change is uncommitted, and that a majority of the future voters is
 * connected and needs no copy of the state.
 *
 * Ids are never reused (R19): a new id is above the highest in the configuration. When the member with the highest id
 * is removed, it therefore remains as a tombstone until there is a higher id. A tombstone has the role RAFT_SPARE: it
 * has neither log nor vote. The core tracks followers by position unless their number changes, so a change never
 * removes one server and adds another at the same time.
 *
 * A RAFT_SPARE with a name and store id 0 is reserved for a node that will join under that name (member add). What
 * operators call a spare is a learner with a mark (spare.c). */
#include "audit/audit.h"
#include "base/crashpoint.h"
#include "base/names.h"
#include "entry/level.h"
#include "members/edit.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The codes of OPERATED. */
enum { CODE_DONE = 0, CODE_REFUSED = 1, CODE_NOT_LEADER = 2, CODE_UNKNOWN = 3 };

#define TEXT_MAX             512
#define OPERATION_TIMEOUT_MS 20000u /* a change that is not committed by then is reported as UNKNOWN */
#define TRANSFER_TIMEOUT_MS  5000u
#define DEPOSED_PATIENCE_MS  2000u /* how long to wait for the reply of a deposed leader */

#define LACKS_SPACE "ERR %s has stopped following, because its disk space is low: free some space on it"
#define NAME_TAKEN                                                                                                     \
    HF_NAME_TAKEN "%s (id %" PRIu64 ") already: choose another --name, or join in its place with --replaces %s"

/* ---- the leader's part -------------------------------------------------------------------------------- */

struct place { /* in the log */
    uint64_t index, term;
};
static const struct place nowhere;

static void answer_forwarded(struct hf_consensus *c, uint64_t to, uint64_t request, int code, const char *text,
                             uint64_t node_id, struct place place)
{
    struct hf_buf buf = {0};

    hf_buf_put_u64(&buf, request);
    hf_buf_put_u8(&buf, (uint8_t)code);
    hf_buf_put_slice(&buf, hf_slice_str(text));
    hf_buf_put_u64(&buf, node_id);
    hf_buf_put_u64(&buf, place.index);
    hf_buf_put_u64(&buf, place.term);
    hf_consensus_send_simple(c, to, HF_MSG_OPERATED, hf_buf_slice(&buf));
    hf_buf_free(&buf);
}

static void unlink_request(struct hf_consensus *c, struct hf_member_request *req)
{
    for (struct hf_member_request **at = &c->membership->requests; *at; at = &(*at)->next)
        if (*at == req) {
            *at = req->next;
            c->membership->n_requests--;
            return;
        }
}

/* A refusal means that nothing happened, which is untrue of a REPLACE that has already removed the old member. */
static void describe_half_done(const char *refusal, char out[TEXT_MAX])
{
    snprintf(out, TEXT_MAX, "UNKNOWN the old member was removed, but the new one was not promoted:%.400s",
             refusal + strcspn(refusal, " "));
}

/* Completes a request that was made on this node. */
static void answer_own(struct hf_consensus *c, struct hf_member_request *req, int code, const char *text,
                       uint64_t node_id, struct place place)
{
    char copy[TEXT_MAX];

    if (code == CODE_REFUSED && req->is_half_done) {
        code = CODE_UNKNOWN;
        describe_half_done(text, copy);
    } else {
        snprintf(copy, sizeof copy, "%s", text);
    }
    unlink_request(c, req);
    req->result_id = node_id;
    req->index = place.index;
    req->term = place.term;
    req->cb(req, code == CODE_DONE ? 0 : code == CODE_UNKNOWN ? HF_E_TIMEOUT : HF_E_INVALID, copy);
}

/* Prepares a request for a retry after CODE_NOT_LEADER. `removed` is the member that a REPLACE has already removed, or
 * 0. In that case only the promotion remains, and the next leader would not know the old member's name. */
static void retry_own(struct hf_member_request *req, uint64_t removed)
{
    req->sent_to = 0;
    req->step = 0;
    if (removed == 0 || req->op != HF_MEMBER_REPLACE)
        return;
    req->op = HF_MEMBER_PROMOTE;
    req->is_half_done = true;
    snprintf(req->node, sizeof req->node, "%.*s", HF_MEMBER_NAME_BYTES, req->other);
}

/* Audits joins and the leader's own changes. An operator's change is audited on the node that received it. */
static void audit_own(const struct hf_consensus *c, const struct hf_operation_state *op)
{
    const struct raft_server *s = hf_consensus_server(c, op->target);
    char name[HF_MEMBER_NAME_BYTES + 1];
    struct hf_slice object;

    if (op->done_index == 0 || op->op == HF_MEMBER_NAME || (op->op != HF_MEMBER_JOIN && (op->own || op->is_forwarded)))
        return;
    snprintf(name, sizeof name, "%" PRIu64, op->target);
    object = hf_slice_str(s ? hf_consensus_member_name(s, name) : name);
    hf_audit_write(&(struct hf_audit_event){.kind = HF_AUDIT_MEMBERS,
                                            .command = op->op == HF_MEMBER_JOIN   ? "join"
                                                       : op->op == HF_MEMBER_MOVE ? "move"
                                                                                  : "remove",
                                            .objects = &object,
                                            .n_objects = 1,
                                            .index = op->done_index,
                                            .term = op->done_term});
}

static void finish(struct hf_consensus *c, int code, const char *text, uint64_t node_id)
{
    struct hf_operation_state op = c->membership->operation;
    struct place place = {op.done_index, op.done_term};
    char half_done[TEXT_MAX];

    if (text == c->membership->operation.text)
        text = op.text;
    memset(&c->membership->operation, 0, sizeof c->membership->operation);
    if (code == CODE_REFUSED && op.done_index != 0) {
        code = CODE_UNKNOWN;
        describe_half_done(text, half_done);
        text = half_done;
    }
    if (code == CODE_NOT_LEADER && op.op == HF_MEMBER_REPLACE && op.step == 1)
        node_id = op.target;
    if (code != CODE_NOT_LEADER)
        HF_LOG_INFO("consensus", "membership", "result=\"%s\"", text);
    if (op.op < HF_MEMBER_MOVE && (op.done_index != 0 || op.op == HF_MEMBER_PROMOTE || op.op == HF_MEMBER_REPLACE))
        c->membership->spares.operated_ms = hf_consensus_now(c);
    if (code == CODE_DONE && (op.op == HF_MEMBER_VACATE || op.op == HF_MEMBER_FILL))
        hf_members_replacement_committed(c, &op);
    else if (code == CODE_DONE)
        audit_own(c, &op);
    if (op.is_forwarded)
        answer_forwarded(c, op.from, op.request, code, text, node_id, place);
    else if (op.own && code == CODE_NOT_LEADER)
        retry_own(op.own, node_id);
    else if (op.own)
        answer_own(c, op.own, code, text, node_id, place);
    c->env->post(c->env, &c->membership->request_task);
}

static bool is_possible(const struct hf_consensus *c, const struct edit *edit, char *why, size_t why_size)
{
    struct raft_configuration next;
    bool is = hf_members_compose(c, edit, &next) == 0 && hf_members_keeps_quorum(c, &next, why, why_size);

    raft_configuration_close(&next);
    return is;
}

void hf_members_set_guard(struct hf_consensus *c, enum hf_members_verdict (*guard)(void *data, uint64_t store_id),
                          void *data)
{
    c->membership->guard = guard;
    c->membership->guard_data = data;
}

static enum hf_members_verdict ask_guard(const struct hf_consensus *c, uint64_t store_id)
{
    return c->membership->guard ? c->membership->guard(c->membership->guard_data, store_id) : HF_MEMBERS_FREE;
}

/* Submits the edited configuration; the operation then waits for its commit. On a refusal, returns false and `why`. */
static bool submit_edit(struct hf_consensus *c, const struct edit *edit, char *why, size_t why_size)
{
    struct raft_configuration next;
    struct raft_buffer buf;
    struct hf_log_entry *e;
    int rv, rc;

    if (ask_guard(c, 0) != HF_MEMBERS_FREE) {
        snprintf(why, why_size, "TRYAGAIN the members of a shard cannot change while it is being split");
        return false;
    }
    rv = hf_members_compose(c, edit, &next);
    if (rv != 0) {
        snprintf(why, why_size, "ERR the change is not possible: %s", raft_strerror(rv));
        raft_configuration_close(&next);
        return false;
    }
    if (!hf_members_keeps_quorum(c, &next, why, why_size)) {
        raft_configuration_close(&next);
        return false;
    }
    if (next.n > HF_MEMBERS_MAX) {
        snprintf(why, why_size, "ERR a cluster has at most %d members", HF_MEMBERS_MAX);
        raft_configuration_close(&next);
        return false;
    }
    rv = raft_configuration_encode(&next, &buf);
    raft_configuration_close(&next);
    HF_ASSERT(rv == 0 && buf.len <= UINT32_MAX);
    e = hf_log_entry_new(HF_ENTRY_CONFIGURATION, 0, 0, (uint32_t)buf.len);
    memcpy(e->data, buf.base, buf.len);
    raft_free(buf.base);
    rc = hf_consensus_submit_entry(c, e, &c->membership->operation.index, &c->membership->operation.term);
    if (rc < 0) {
        hf_log_entry_unref(e);
        c->membership->operation.index = 0;
        snprintf(why, why_size, "ERR another membership change is in progress: try again");
        return false;
    }
    hf_crash_point("member-submitted");
    return true;
}

enum vote { VOTE_NOT, VOTE_SOON, VOTE_NOW };

/*
 * Decides whether a learner may be promoted. It must be connected, lag only slightly, and have the newest
 * configuration, which shows that it is a member. VOTE_SOON: it lacks only that configuration, which arrives shortly.
 */
static enum vote may_vote(struct hf_consensus *c, const struct raft_server *s, char *why, size_t why_size)
{
    char name[HF_MEMBER_NAME_BYTES + 1];
    raft_index match = 0;
    struct hf_member m;

    hf_consensus_member_name(s, name);
    if (s->role == RAFT_SPARE) {
        snprintf(why, why_size, "ERR %s has not joined yet: start a node with --join and --name %s", name, name);
        return VOTE_NOT;
    }
    if (s->role == RAFT_STANDBY && hf_member_parse(s->id, s->address, &m) == 0 &&
        ask_guard(c, m.store_id) == HF_MEMBERS_LEAVING) {
        snprintf(why, why_size, "ERR %s is leaving this shard after a split", name);
        return VOTE_NOT;
    }
    if (!hf_members_is_reachable(c, s->id)) {
        snprintf(why, why_size, "ERR %s is not connected", name);
        return VOTE_NOT;
    }
    if (hf_consensus_excused_ms(c, s->id) != 0) {
        snprintf(why, why_size, LACKS_SPACE, name);
        return VOTE_NOT;
    }
    if (raft_match_index(&c->raft, s->id, &match) != 0 || match + 1 < hf_journal_first_index(c->journal) ||
        hf_journal_bytes_after(c->journal, match) > HF_PROMOTE_LAG_BYTES) {
        snprintf(why, why_size,
                 "ERR %s lags: it is at index %" PRIu64 " of %" PRIu64 "; try again when it has caught up", name,
                 (uint64_t)match, hf_journal_next_index(c->journal) - 1);
        return VOTE_NOT;
    }
    return match < c->raft.configuration_committed_index ? VOTE_SOON : VOTE_NOW;
}

bool hf_members_is_caught_up(struct hf_consensus *c, const struct raft_server *s)
{
    char why[TEXT_MAX];

    return may_vote(c, s, why, sizeof why) == VOTE_NOW;
}

static void on_stepped_aside(void *data, int rc)
{
    struct hf_consensus *c = data;

    if (c->is_closing || !c->membership->operation.is_active)
        return;
    if (c->membership->operation.op == HF_MEMBER_TRANSFER) {
        char text[TEXT_MAX];

        snprintf(text, sizeof text, "OK leadership was handed over%s", hf_consensus_choice_note(c, c->transfer_target));
        if (rc == 0)
            finish(c, CODE_DONE, text, 0);
        else if (rc == HF_E_NOENT)
            finish(c, CODE_REFUSED, "ERR no connected voter can become the leader", 0);
        else if (c->has_sent_transfer) /* the target may still receive TimeoutNow */
            finish(c, CODE_UNKNOWN, "UNKNOWN leadership was not handed over in time, but may still be", 0);
        else
            finish(c, CODE_REFUSED, "ERR leadership was not handed over in time: this node remains the leader", 0);
        return;
    }
    if (rc == 0)
        finish(c, CODE_NOT_LEADER, "", 0); /* the new leader carries it out */
    else
        finish(c, CODE_REFUSED, "ERR this node is the leader and could not step down: transfer leadership first", 0);
}

/* Runs one step of the operation: submits an edit, waits for the learner, or finishes. */
static void advance(struct hf_consensus *c)
{
    struct hf_operation_state *op = &c->membership->operation;
    const struct raft_server *s = hf_consensus_server(c, op->target);
    struct edit edit = {.kind = EDIT_SET, .id = op->target, .role = RAFT_VOTER};
    char name[HF_MEMBER_NAME_BYTES + 1] = "", text[TEXT_MAX] = "";
    enum vote vote = VOTE_NOW;

    if (s)
        hf_consensus_member_name(s, name);
    switch (op->op) {
    case HF_MEMBER_REMOVE:
        edit.kind = EDIT_DROP;
        break;
    case HF_MEMBER_DEMOTE:
        edit.role = RAFT_STANDBY;
        edit.mark = op->mark;
        break;
    case HF_MEMBER_PROMOTE:
        if (s)
            vote = may_vote(c, s, text, sizeof text);
        break;
    case HF_MEMBER_REPLACE: {
        const struct raft_server *other = hf_consensus_server(c, op->other);

        snprintf(text, sizeof text, "ERR the new member does not exist");
        vote = other ? may_vote(c, other, text, sizeof text) : VOTE_NOT;
        if (op->step == 0 && s && !hf_consensus_is_tombstone(s)) {
            edit.kind = EDIT_DROP; /* first, so that the quorum does not grow while a voter is dead */
        } else {
            op->step = 1;
            edit.id = op->other;
        }
        break;
    }
    default:
        HF_UNREACHABLE();
    }
    if (vote == VOTE_NOW && ask_guard(c, 0) == HF_MEMBERS_UNDECIDED)
        vote = VOTE_SOON;
    op->awaits_member = vote == VOTE_SOON;
    if (vote != VOTE_NOW) {
        if (vote == VOTE_NOT)
            finish(c, CODE_REFUSED, text, 0);
        return;
    }
    if ((op->op == HF_MEMBER_REMOVE || op->op == HF_MEMBER_DEMOTE || (op->op == HF_MEMBER_REPLACE && op->step == 0)) &&
        edit.id == c->config.node_id && c->raft.state == RAFT_LEADER && hf_consensus_voters(c) > 1) {
        op->index = 0;
        if (!is_possible(c, &edit, text, sizeof text)) /* avoids a needless leadership transfer */
            finish(c, CODE_REFUSED, text, 0);
        else
            hf_consensus_transfer(c, 0, TRANSFER_TIMEOUT_MS, on_stepped_aside, c);
        return;
    }
    op->awaits_member = edit.kind == EDIT_DROP && ask_guard(c, 0) == HF_MEMBERS_FREE &&
                        is_possible(c, &edit, text, sizeof text) && hf_members_await_drain(c, edit.id);
    if (!op->awaits_member && !submit_edit(c, &edit, text, sizeof text))
        finish(c, CODE_REFUSED, text, 0);
}

static const char *fate(const struct hf_consensus *c)
{
    return hf_members_has_map(c) ? "becomes idle" : "stops";
}

/* Replies to a member that requested its own removal or replacement, before its links are closed. */
void hf_members_operate_leaving(struct hf_consensus *c, uint64_t id)
{
    struct hf_operation_state *op = &c->membership->operation;
    char other[HF_MEMBER_NAME_BYTES + 1], text[TEXT_MAX];
    const struct raft_server *s;

    if (!op->is_active || !op->is_forwarded || op->from != id || op->target != id)
        return;
    snprintf(text, sizeof text, "%s", op->text);
    s = op->op == HF_MEMBER_REPLACE ? hf_consensus_server(c, op->other) : NULL;
    if (s && s->role != RAFT_VOTER)
        snprintf(text, sizeof text, "OK member %s was removed, and %s; %s becomes a voter in its place",
                 HF_NODE_LABEL(id), fate(c), hf_consensus_member_name(s, other));
    answer_forwarded(c, op->from, op->request, CODE_DONE, text, 0, (struct place){op->index, op->term});
    op->is_forwarded = false;
}

/* Called when the configuration entry of the current step is committed and has been passed to the core. */
static void on_step_committed(struct hf_consensus *c)
{
    struct hf_operation_state *op = &c->membership->operation;
    uint64_t target = op->target;
    int what = op->op;

    hf_crash_point("member-committed");
    op->done_index = op->index;
    op->done_term = op->term;
    op->index = 0;
    if (what == HF_MEMBER_REPLACE && op->step == 0) {
        op->step = 1;
        advance(c);
        return;
    }
    finish(c, CODE_DONE, op->text, what == HF_MEMBER_JOIN ? target : 0);
}

/* An operation can begin if this node is an established leader and no other change or transfer is in progress. */
enum readiness { READY, WAIT, BUSY };

static enum readiness is_ready(const struct hf_consensus *c)
{
    if (!hf_consensus_is_leader(c) || !hf_consensus_can_step(c) || c->own_term_index == 0 ||
        c->commit_index < c->own_term_index || c->delivered_index < c->own_term_index || hf_consensus_is_mute(c))
        return WAIT;
    if (!hf_level_is_served(c->level)) /* it is about to rise */
        return WAIT;
    if (c->membership->operation.op == HF_MEMBER_NAME) /* operators cannot foresee it, and it ends soon */
        return WAIT;
    if (c->membership->operation.is_active || c->is_transferring || c->raft.configuration_uncommitted_index != 0)
        return BUSY;
    return ask_guard(c, 0) == HF_MEMBERS_UNDECIDED ? WAIT : READY;
}

bool hf_members_may_change(const struct hf_consensus *c)
{
    return is_ready(c) == READY;
}

struct ask { /* a request as the leader sees it */
    int op;
    const char *node, *other, *address;
    uint64_t store_id;
    bool is_claim; /* the node has been recognized as the member `other` */
};

/* A node that started alone needs no dialable address until other nodes join. */
static const struct raft_server *find_undialable(const struct hf_consensus *c)
{
    struct hf_member m;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (s->role != RAFT_SPARE && hf_member_parse(s->id, s->address, &m) == 0 && !hf_address_is_dialable(m.address))
            return s;
    }
    return NULL;
}

/* Returns the connected member with this address. A successor may have taken the address of one that is away. */
static const struct raft_server *find_at(const struct hf_consensus *c, const char *address)
{
    struct hf_member m;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (s->role != RAFT_SPARE && hf_members_is_reachable(c, s->id) && hf_member_parse(s->id, s->address, &m) == 0 &&
            strcmp(m.address, address) == 0)
            return s;
    }
    return NULL;
}

/* Whether the joining node is the member that it replaces. A founder's name may not be recorded. */
static bool is_returning(const struct raft_server *old, const struct ask *ask)
{
    char name[HF_MEMBER_NAME_BYTES + 1];
    struct hf_member m;

    return ask->is_claim || strcmp(hf_consensus_member_name(old, name), ask->node) == 0 ||
           (hf_member_parse(old->id, old->address, &m) == 0 && !m.name[0] && strcmp(m.address, ask->address) == 0);
}

/* Begins to add a joining node. For a claim, the operation already has the text of its reply. */
static void begin_join(struct hf_consensus *c, const struct ask *ask)
{
    const struct raft_server *old = *ask->other ? hf_members_find_replaced(c, ask->other, ask->node) : NULL,
                             *same = NULL;
    const struct raft_server *self = NULL, *hidden;
    struct hf_member m = {.store_id = ask->store_id}, known;
    struct edit edit = {.kind = EDIT_ADD, .role = RAFT_STANDBY};
    char text[HF_MEMBER_TEXT_BYTES], why[TEXT_MAX], name[HF_MEMBER_NAME_BYTES + 1];

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];

        if (s->role != RAFT_SPARE && hf_member_parse(s->id, s->address, &known) == 0 && known.store_id == ask->store_id)
            self = s;
        else if (*ask->node && s != old && !hf_consensus_is_tombstone(s) && !(same && same->role == RAFT_VOTER) &&
                 strcmp(hf_consensus_member_name(s, name), ask->node) == 0)
            same = s;
    }
    /* The request is repeated because the first reply was lost. If that reply was to a claim, it must claim again. */
    if (self && (*ask->other || !same || same->role != RAFT_VOTER)) {
        finish(c, CODE_DONE, *c->membership->operation.text ? c->membership->operation.text : "OK is a member",
               self->id);
        return;
    }
    if (ask->store_id == 0 || !hf_address_is_dialable(ask->address) ||
        (*ask->node && !hf_member_name_is_good(hf_slice_str(ask->node)))) {
        snprintf(why, sizeof why,
                 "ERR a joining node needs a valid name and an address that the others can connect to "
                 "(--peer-advertise), not %.200s",
                 ask->address);
        finish(c, CODE_REFUSED, why, 0);
        return;
    }
    if (*ask->other && !old && !hf_members_had(c, ask->other) && strcmp(ask->other, ask->node) != 0) {
        snprintf(why, sizeof why, HF_NAME_UNKNOWN "%.64s that could be replaced: correct --replaces", ask->other);
        finish(c, CODE_REFUSED, why, 0);
        return;
    }
    if ((hidden = find_undialable(c)) != NULL) {
        snprintf(why, sizeof why,
                 "ERR a new node could not reach member %s at %.100s: restart that member with --peer-advertise "
                 "HOST:PORT first",
                 hf_consensus_member_name(hidden, name),
                 hf_member_parse(hidden->id, hidden->address, &known) == 0 ? known.address : "?");
        finish(c, CODE_REFUSED, why, 0);
        return;
    }
    /* A spare that returns without its data remains a spare: its vote may have gone to another member. */
    if (old && hf_members_mark(old) != HF_MARK_NONE && is_returning(old, ask))
        m.mark = HF_MARK_SPARE;
    /* A learner with that name that is away was never promoted: its directory was wiped again. drop_shadowed removes it
     * once the new one has joined. */
    if (same && same->role == RAFT_STANDBY && !hf_members_is_reachable(c, same->id))
        same = NULL;
    if (same && same->role != RAFT_SPARE) {
        snprintf(why, sizeof why, NAME_TAKEN, ask->node, (uint64_t)same->id, ask->node);
        finish(c, CODE_REFUSED, why, 0);
        return;
    }
    snprintf(m.address, sizeof m.address, "%s", ask->address);
    snprintf(m.name, sizeof m.name, "%s", ask->node);
    edit.id = same ? same->id : hf_members_choose_id(c, ask->node);
    if (same)
        edit.kind = EDIT_SET; /* an id was reserved for it */
    m.id = edit.id;
    hf_member_format(&m, text, sizeof text);
    edit.address = text;
    c->membership->operation.target = edit.id;
    if (!*c->membership->operation.text)
        snprintf(c->membership->operation.text, sizeof c->membership->operation.text,
                 "OK %s joined as a learner with the id %" PRIu64, *ask->node ? ask->node : "a node", edit.id);
    if (!submit_edit(c, &edit, why, sizeof why))
        finish(c, CODE_REFUSED, why, 0);
}

/* A node that has lost its log (claim.c) is recognized by its name, or by its former id if the member has no name or
 * the same address. A node that knows neither is recognized by its address alone. */
static bool is_claimed(const struct hf_member *m, const struct ask *ask)
{
    char name[HF_MEMBER_NAME_BYTES + 1];
    bool is_same_address = strcmp(m->address, ask->address) == 0;

    if (!*ask->node)
        return is_same_address;
    return strcmp(hf_member_name(m, name), ask->node) == 0 ||
           ((!m->name[0] || is_same_address) && m->id == strtoull(ask->other + 1, NULL, 10));
}

/* If several members match, a connected one comes first, then a voter, then the latest. Last comes the learner that
 * this claim has already added: if the reply was lost, drop_shadowed may have removed its predecessor since. */
static const struct raft_server *find_claimed(const struct hf_consensus *c, const struct ask *ask,
                                              struct hf_member *out)
{
    const struct raft_server *found = NULL;
    int best = -1;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        int rank = 2 * hf_members_is_reachable(c, s->id) + (s->role == RAFT_VOTER);
        struct hf_member m;

        if (s->role == RAFT_SPARE || hf_member_parse(s->id, s->address, &m) != 0 || !is_claimed(&m, ask))
            continue;
        if (m.store_id == ask->store_id)
            rank = -1;
        if (rank < best || (rank < 0 && s->role == RAFT_VOTER))
            continue;
        found = s;
        best = rank;
        *out = m;
    }
    return found;
}

/* R74: a claim never replaces a member that is running. A claim from another address may be a mistake, so the member
 * must have been silent for longer than a restart takes. */
static void begin_claim(struct hf_consensus *c, const struct ask *ask)
{
    struct hf_member member;
    const struct raft_server *old = find_claimed(c, ask, &member);
    uint64_t silence_ms = old && old->id != c->config.node_id ? hf_peers_silence_ms(c->peers, old->id) : 0;
    char id[24], why[TEXT_MAX];
    struct ask join = *ask;

    if (!old) {
        snprintf(why, sizeof why,
                 HF_CLAIM_UNKNOWN ": no member is called %.64s. To add it, start it with --join on an "
                                  "empty directory",
                 ask->node);
    } else if (hf_members_is_reachable(c, old->id) && silence_ms < HF_STATUS_INTERVAL_MS) {
        snprintf(why, sizeof why, NAME_TAKEN, ask->node, (uint64_t)old->id, ask->node);
    } else if (hf_members_is_reachable(c, old->id) ||
               (strcmp(member.address, ask->address) != 0 &&
                (silence_ms < HF_AWAY_MS || hf_consensus_now(c) - c->locked_ms < HF_AWAY_MS))) {
        snprintf(why, sizeof why, "ERR member %.64s at %.100s may be restarting: try again", ask->node, member.address);
    } else {
        snprintf(id, sizeof id, "%" PRIu64, (uint64_t)old->id);
        snprintf(c->membership->operation.text, sizeof c->membership->operation.text, HF_CLAIM_GRANTED "%s %s",
                 old->role == RAFT_VOTER ? "voter" : "learner", id);
        join.other = id;
        join.is_claim = true;
        begin_join(c, &join);
        return;
    }
    finish(c, CODE_REFUSED, why, 0);
}

static void begin_add(struct hf_consensus *c, const struct ask *ask)
{
    struct hf_member m = {.id = hf_consensus_id_max(c) + 1}, list[HF_MEMBERS_MAX];
    struct edit edit = {.kind = EDIT_ADD, .role = RAFT_SPARE, .id = m.id};
    char text[HF_MEMBER_TEXT_BYTES], why[TEXT_MAX], checked[300], name[HF_MEMBER_NAME_BYTES + 1];
    const struct raft_server *taken_by;
    uint32_t n;

    snprintf(checked, sizeof checked, "1=%.256s", ask->other);
    if (!hf_member_name_is_good(hf_slice_str(ask->node)) || hf_parse_int64(hf_slice_str(ask->node), &(int64_t){0})) {
        finish(c, CODE_REFUSED, "ERR a name has 1 to 64 letters, digits, '.', '_' or '-', and is not a number", 0);
        return;
    }
    if (hf_members_parse(checked, list, &n, why, sizeof why) != 0 || n != 1) {
        finish(c, CODE_REFUSED, "ERR the address must be host:port, at which other members reach the node", 0);
        return;
    }
    if (hf_members_find(c, ask->node)) {
        snprintf(why, sizeof why, "ERR there is a member called %.64s already", ask->node);
        finish(c, CODE_REFUSED, why, 0);
        return;
    }
    if ((taken_by = find_at(c, list[0].address)) != NULL) {
        snprintf(why, sizeof why, "ERR %s (id %" PRIu64 ") already has the address %.200s: the new node needs another",
                 hf_consensus_member_name(taken_by, name), (uint64_t)taken_by->id, list[0].address);
        finish(c, CODE_REFUSED, why, 0);
        return;
    }
    snprintf(m.address, sizeof m.address, "%s", list[0].address);
    snprintf(m.name, sizeof m.name, "%s", ask->node);
    hf_member_format(&m, text, sizeof text);
    edit.address = text;
    snprintf(c->membership->operation.text, sizeof c->membership->operation.text,
             "OK a place for %s is reserved (id %" PRIu64 "): start the node with --join and --name %s", m.name, m.id,
             m.name);
    if (!submit_edit(c, &edit, why, sizeof why))
        finish(c, CODE_REFUSED, why, 0);
}

/* A node that joined to replace another requests its promotion, by its own id, until it is a voter. The member that it
 * replaces existed when it joined. */
static bool asks_for_itself(const struct hf_operation_state *op, const char *other)
{
    char id[24];

    snprintf(id, sizeof id, "%" PRIu64, op->other);
    return op->is_forwarded && op->from == op->other && strcmp(other, id) == 0;
}

/* Returns false if the operation has ended. */
static bool prepare_demote(struct hf_consensus *c, const struct ask *ask, const struct raft_server *s, const char *name)
{
    struct hf_operation_state *op = &c->membership->operation;
    bool is_damaged = *ask->other == HF_CLAIM_MARK, is_spare = strcmp(ask->other, "spare") == 0;
    const char *role = is_spare ? "spare" : "learner";

    op->mark = is_spare ? HF_MARK_SPARE : HF_MARK_NONE;
    if (s->role == RAFT_SPARE) {
        snprintf(op->text, sizeof op->text, "ERR %s has not joined yet", name);
        finish(c, CODE_REFUSED, op->text, 0);
        return false;
    }
    if (s->role == RAFT_STANDBY && (is_damaged || hf_members_mark(s) == op->mark)) {
        snprintf(op->text, sizeof op->text, "OK %s is already a %s", name, role);
        finish(c, CODE_DONE, op->text, 0);
        return false;
    }
    /* R76: a member with a damaged journal requests its own demotion. */
    if (is_damaged && (c->membership->damage.is_found || hf_consensus_voters(c) < 3)) {
        finish(c, CODE_REFUSED, "ERR the cluster currently needs this voter", 0);
        return false;
    }
    snprintf(op->text, sizeof op->text, "OK %s (id %" PRIu64 ") is a %s now%s", name, op->target, role,
             is_spare && c->membership->spares.after_ms == 0 ? "; set spare-after to enable replacements" : "");
    return true;
}

/* Begins the operation, which is already marked as active. It finishes immediately or is left waiting. */
static void begin(struct hf_consensus *c, const struct ask *ask)
{
    struct hf_operation_state *op = &c->membership->operation;
    const struct raft_server *s = *ask->node ? hf_members_find(c, ask->node) : NULL, *other;
    char name[HF_MEMBER_NAME_BYTES + 1] = "", other_name[HF_MEMBER_NAME_BYTES + 1] = "", why[TEXT_MAX];

    if (ask->op == HF_MEMBER_JOIN) {
        struct hf_located place = {0};
        struct ask join = *ask;
        bool is_survivor = strcmp(ask->other, HF_SURVIVOR_MARK) == 0;

        if (is_survivor)
            snprintf(op->text, sizeof op->text, HF_CLAIM_GRANTED "learner 0");
        if (is_survivor || strcmp(ask->other, HF_ASSIGNED_MARK) == 0 || strcmp(ask->other, HF_LEARNER_MARK) == 0)
            join.other = "";
        /* The member that has forwarded the request may have an older map. */
        if (hf_members_place_join(c, ask->node, ask->other, ask->store_id, &place) != HF_JOINED_YES)
            finish(c, CODE_REFUSED, "TRYAGAIN the map of the leader does not place this node in its shard", 0);
        else if (*ask->other == HF_CLAIM_MARK)
            begin_claim(c, ask);
        else
            begin_join(c, &join);
        return;
    }
    if (ask->op == HF_MEMBER_ADD) {
        begin_add(c, ask);
        return;
    }
    /* Release 0.6.0 sends and expects it in this form. */
    if (ask->op == HF_MEMBER_PROMOTE && strcmp(ask->other, "accept-loss") == 0) {
        finish(c, hf_consensus_lift_stop(c, why, sizeof why) ? CODE_DONE : CODE_REFUSED, why, 0);
        return;
    }
    if (!s && !(ask->op == HF_MEMBER_TRANSFER && !*ask->node) && ask->op != HF_MEMBER_REPLACE) {
        snprintf(why, sizeof why, "ERR there is no member called %.64s: see HF.MEMBER LIST", ask->node);
        finish(c, CODE_REFUSED, why, 0);
        return;
    }
    if (s)
        hf_consensus_member_name(s, name);
    op->target = s ? s->id : 0;
    switch (ask->op) {
    case HF_MEMBER_REMOVE:
        snprintf(op->text, sizeof op->text, "OK %s (id %" PRIu64 ") was removed", name, op->target);
        break;
    case HF_MEMBER_PROMOTE:
        if (s->role == RAFT_VOTER) {
            snprintf(why, sizeof why, "OK %s is already a voter", name);
            finish(c, CODE_DONE, why, 0);
            return;
        }
        if (*ask->other == HF_CLAIM_MARK) { /* R280: it asks only whether it is a voter */
            finish(c, CODE_REFUSED, "ERR this member has been demoted", 0);
            return;
        }
        snprintf(op->text, sizeof op->text, "OK %s (id %" PRIu64 ") is a voter now", name, op->target);
        break;
    case HF_MEMBER_DEMOTE:
        if (!prepare_demote(c, ask, s, name))
            return;
        break;
    case HF_MEMBER_REPLACE:
        other = hf_members_find(c, ask->other);
        if (!other) {
            snprintf(why, sizeof why, "ERR there is no other member called %.64s: let it join first (--join)",
                     ask->other);
            finish(c, CODE_REFUSED, why, 0);
            return;
        }
        op->other = other->id;
        hf_consensus_member_name(other, other_name);
        if (!s && (s = hf_members_find_replaced(c, ask->node, other_name)) != NULL) {
            hf_consensus_member_name(s, name);
            op->target = s->id;
        }
        if (!s && !hf_members_had(c, ask->node) && !asks_for_itself(op, ask->other)) {
            snprintf(why, sizeof why, "ERR there is no member called %.64s: see HF.MEMBER LIST%s%s", ask->node,
                     other->role == RAFT_VOTER ? "" : "; if it was already removed, promote ",
                     other->role == RAFT_VOTER ? "" : other_name);
            finish(c, CODE_REFUSED, why, 0);
            return;
        }
        if (s && s->id != other->id && other->role == RAFT_VOTER) {
            snprintf(why, sizeof why, "ERR %s is already a voter and cannot replace another: remove %s instead",
                     other_name, name);
            finish(c, CODE_REFUSED, why, 0);
            return;
        }
        if (!s || s->id == other->id) { /* the old member is gone; the new one may even have its name */
            if (other->role == RAFT_VOTER) {
                snprintf(why, sizeof why, "OK %s was already replaced", ask->node);
                finish(c, CODE_DONE, why, 0);
                return;
            }
            op->op = HF_MEMBER_PROMOTE;
            op->target = other->id;
        }
        snprintf(op->text, sizeof op->text, "OK %s (id %" PRIu64 ") is a voter in place of %s", other_name, op->other,
                 s ? name : ask->node);
        break;
    case HF_MEMBER_TRANSFER:
        if (s && s->id == c->config.node_id) {
            hf_consensus_keep_leadership(c);
            snprintf(why, sizeof why, "OK %s is already the leader%s", name, hf_consensus_choice_note(c, s->id));
            finish(c, CODE_DONE, why, 0);
            return;
        }
        if (s && (s->role != RAFT_VOTER || !hf_members_is_reachable(c, s->id))) {
            snprintf(why, sizeof why, "ERR %s is not a connected voter", name);
            finish(c, CODE_REFUSED, why, 0);
            return;
        }
        if (s && hf_consensus_excused_ms(c, s->id) != 0) {
            snprintf(why, sizeof why, LACKS_SPACE, name);
            finish(c, CODE_REFUSED, why, 0);
            return;
        }
        hf_consensus_transfer_for(c, HF_TRANSFER_OPERATOR, op->target, TRANSFER_TIMEOUT_MS, on_stepped_aside, c);
        return;
    default:
        finish(c, CODE_REFUSED, "ERR unknown request", 0);
        return;
    }
    advance(c);
}

static void start_operation(struct hf_consensus *c, const struct ask *ask, struct hf_member_request *own, uint64_t from,
                            uint64_t request)
{
    memset(&c->membership->operation, 0, sizeof c->membership->operation);
    c->membership->operation.is_active = true;
    c->membership->operation.op = ask->op;
    c->membership->operation.own = own;
    c->membership->operation.is_forwarded = own == NULL && from != 0;
    c->membership->operation.from = from;
    c->membership->operation.request = request;
    c->membership->operation.deadline_ms = hf_consensus_now(c) + OPERATION_TIMEOUT_MS;
    begin(c, ask);
}

/* Checks whether the active operation has been committed, has lost its leader, or has timed out. */
static void check_operation(struct hf_consensus *c)
{
    struct hf_operation_state *op = &c->membership->operation;

    if (!op->is_active)
        return;
    if (op->index == 0) {
        if (op->awaits_member && !hf_consensus_is_leader(c))
            finish(c, CODE_NOT_LEADER, "", 0); /* the next leader carries it out or continues it */
        else if (op->awaits_member && hf_consensus_can_step(c) && hf_consensus_now(c) <= op->deadline_ms)
            advance(c);
        else if (op->awaits_member && op->step == 0 && hf_consensus_now(c) > op->deadline_ms)
            finish(c, CODE_REFUSED, "ERR the member is not accepting entries: nothing was changed", 0);
        else if (!c->is_transferring && hf_consensus_now(c) > op->deadline_ms)
            finish(c, CODE_UNKNOWN, "UNKNOWN the change timed out: check HF.MEMBER LIST before retrying", 0);
        return;
    }
    if (!hf_consensus_is_leader(c) || raft_current_term(&c->raft) != op->term) {
        finish(c, CODE_UNKNOWN, "UNKNOWN leadership was lost during the change: check HF.MEMBER LIST before retrying",
               0);
        return;
    }
    if (c->delivered_index >= op->index && c->raft.configuration_uncommitted_index == 0 && hf_consensus_can_step(c)) {
        on_step_committed(c);
        return;
    }
    if (hf_consensus_now(c) > op->deadline_ms)
        finish(c, CODE_UNKNOWN, "UNKNOWN the change is not committed yet: check HF.MEMBER LIST before retrying", 0);
}

/* Sets up an operation that the leader starts itself. */
static struct hf_operation_state *start_own(struct hf_consensus *c, int op, uint64_t target)
{
    c->membership->operation = (struct hf_operation_state){
        .is_active = true, .op = op, .target = target, .deadline_ms = hf_consensus_now(c) + OPERATION_TIMEOUT_MS};
    return &c->membership->operation;
}

bool hf_members_begin_replacement(struct hf_consensus *c, int what, uint64_t voter, uint64_t spare)
{
    struct hf_operation_state *op = start_own(c, what, voter);
    struct edit vacate = {.kind = EDIT_SET, .id = voter, .role = RAFT_STANDBY, .mark = HF_MARK_VACATED};
    struct edit fill = {.kind = EDIT_SET, .id = spare, .role = RAFT_VOTER};
    char why[TEXT_MAX];

    op->other = spare;
    if (what == HF_MEMBER_VACATE)
        snprintf(op->text, sizeof op->text, "OK member %s is a spare now", HF_NODE_LABEL(voter));
    else
        snprintf(op->text, sizeof op->text, "OK member %s is a voter now", HF_NODE_LABEL(spare));
    if (submit_edit(c, what == HF_MEMBER_VACATE ? &vacate : &fill, why, sizeof why))
        return true;
    memset(op, 0, sizeof *op);
    return false;
}

/* Records the new address of a member that announces one other than the configured one. Its store id was verified. */
static void follow_moved(struct hf_consensus *c)
{
    char text[HF_MEMBER_TEXT_BYTES];

    if (is_ready(c) != READY)
        return;
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        struct hf_hello self = hf_consensus_hello(c);
        const struct hf_other *o = hf_consensus_other(c, s->id);
        const char *says = s->id == c->config.node_id ? self.address : o && o->has_hello ? o->hello_address : "";
        struct edit edit = {.kind = EDIT_SET, .id = s->id, .role = s->role, .address = text};
        struct hf_member m;
        char why[TEXT_MAX];

        if (s->role == RAFT_SPARE || !*says || !hf_address_is_dialable(says) ||
            hf_member_parse(s->id, s->address, &m) != 0 || strcmp(m.address, says) == 0)
            continue;
        snprintf(m.address, sizeof m.address, "%s", says);
        hf_member_format(&m, text, sizeof text);
        start_own(c, HF_MEMBER_MOVE, s->id);
        snprintf(c->membership->operation.text, sizeof c->membership->operation.text,
                 "OK member %s now has the address %.100s", HF_NODE_LABEL(s->id), says);
        if (!submit_edit(c, &edit, why, sizeof why))
            memset(&c->membership->operation, 0, sizeof c->membership->operation); /* retried at the next call */
        return;
    }
}

/* Records the announced names of all founders in one change. */
static void record_names(struct hf_consensus *c)
{
    bool has_news = false;
    char why[TEXT_MAX];

    if (is_ready(c) != READY)
        return;
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        const char *name = hf_members_missing_name(c, s);

        if (*name && !hf_members_is_ambiguous(c, name)) {
            has_news = true;
        } else if (*name && !c->membership->is_name_conflict_logged) {
            c->membership->is_name_conflict_logged = true;
            HF_LOG_WARN("consensus", "a member is known only by its id, because its name is not unique",
                        "member=%" PRIu64 " name=%s", (uint64_t)s->id, name);
        }
    }
    if (!has_news)
        return;
    snprintf(start_own(c, HF_MEMBER_NAME, 0)->text, sizeof c->membership->operation.text,
             "OK the names of the founders are recorded");
    if (!submit_edit(c, &(struct edit){.kind = EDIT_NAMES}, why, sizeof why))
        memset(&c->membership->operation, 0, sizeof c->membership->operation);
}

/* A node that was admitted twice may have kept the lower id (R922). The later learner then never connects, which is
 * certain enough once the members have been the same for a while. */
static bool has_never_come(const struct hf_consensus *c, const struct raft_server *s)
{
    return hf_peers_silence_ms(c->peers, s->id) == UINT64_MAX &&
           hf_consensus_now(c) - c->membership->steady_since_ms >= HF_AWAY_MS;
}

/* Whether t is the same node as s, after the loss of its data. A spare may have returned under another name. */
static bool succeeds(const struct hf_consensus *c, const struct raft_server *t, const struct raft_server *s)
{
    char name[HF_MEMBER_NAME_BYTES + 1], other[HF_MEMBER_NAME_BYTES + 1];
    struct hf_member later, earlier;

    if (t == s || (t->id < s->id && !(hf_members_is_reachable(c, t->id) && has_never_come(c, s))) ||
        t->role == RAFT_SPARE || hf_member_parse(t->id, t->address, &later) != 0 ||
        hf_member_parse(s->id, s->address, &earlier) != 0)
        return false;
    return strcmp(hf_member_name(&later, name), hf_member_name(&earlier, other)) == 0 ||
           (later.mark != HF_MARK_NONE && earlier.mark != HF_MARK_NONE && strcmp(later.address, earlier.address) == 0);
}

/* Removes a learner that is away and has a successor. It remains from a node that was wiped while it was a learner. */
static void drop_shadowed(struct hf_consensus *c)
{
    if (is_ready(c) != READY) {
        c->membership->steady_since_ms = hf_consensus_now(c);
        return;
    }
    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        const struct raft_server *s = &c->raft.configuration.servers[i];
        struct edit edit = {.kind = EDIT_DROP, .id = s->id};
        bool is_shadowed = false;
        char why[TEXT_MAX];

        if (s->role != RAFT_STANDBY || hf_peers_silence_ms(c->peers, s->id) < HF_AWAY_MS ||
            hf_members_mark(s) == HF_MARK_VACATED)
            continue;
        for (unsigned k = 0; k < c->raft.configuration.n; k++)
            is_shadowed |= succeeds(c, &c->raft.configuration.servers[k], s);
        if (!is_shadowed || !is_possible(c, &edit, why, sizeof why))
            continue;
        start_own(c, HF_MEMBER_REMOVE, s->id);
        snprintf(c->membership->operation.text, sizeof c->membership->operation.text,
                 "OK learner %s was removed: its node has joined again", HF_NODE_LABEL(s->id));
        if (!submit_edit(c, &edit, why, sizeof why)) /* finish() would repeat it at once, and starve the loop */
            memset(&c->membership->operation, 0, sizeof c->membership->operation);
        return;
    }
}

/* ---- requests made on this node ----------------------------------------------------------------------- */

static void forward(struct hf_consensus *c, struct hf_member_request *req, uint64_t leader)
{
    struct hf_buf buf = {0};

    hf_buf_put_u64(&buf, req->id);
    hf_buf_put_u8(&buf, (uint8_t)req->op);
    hf_buf_put_slice(&buf, hf_slice_str(req->node));
    hf_buf_put_slice(&buf, hf_slice_str(req->other));
    hf_buf_put_slice(&buf, hf_slice_str(req->address));
    hf_buf_put_u64(&buf, req->store_id);
    hf_consensus_send_simple(c, leader, HF_MSG_OPERATE, hf_buf_slice(&buf));
    hf_buf_free(&buf);
    req->sent_to = leader;
    req->sent_term = hf_consensus_term(c);
    req->reply_deadline_ms = req->deadline_ms;
}

static void place(struct hf_consensus *c, struct hf_member_request *req)
{
    struct ask ask = {
        .op = req->op, .node = req->node, .other = req->other, .address = req->address, .store_id = req->store_id};
    uint64_t leader = hf_consensus_leader(c), now = hf_consensus_now(c);

    if (req->step < 0) {
        answer_own(c, req, CODE_REFUSED, "ERR too many membership requests are waiting on this node: try again later",
                   0, nowhere);
        return;
    }
    if (hf_consensus_is_leader(c)) {
        switch (is_ready(c)) {
        case READY:
            req->sent_to = c->config.node_id;
            start_operation(c, &ask, req, 0, 0);
            return;
        case BUSY:
            answer_own(c, req, CODE_REFUSED, "ERR a membership change or leadership transfer is in progress: try again",
                       0, nowhere);
            return;
        case WAIT:
            break;
        }
    } else if (leader != 0 && hf_peers_link(c->peers, leader, HF_CHANNEL_RAFT)) {
        forward(c, req, leader);
        return;
    }
    if (now > req->deadline_ms)
        answer_own(c, req, CODE_REFUSED, "NOLEADER no leader was found in time: nothing was changed", 0, nowhere);
}

/* Checks a request that was sent to the leader and has no reply yet. */
static void watch(struct hf_consensus *c, struct hf_member_request *req)
{
    uint64_t now = hf_consensus_now(c);

    if (req->sent_to == c->config.node_id)
        return; /* the active operation completes it */
    /* The leader may have stepped down for this very request, in which case its reply follows shortly. The next leader
     * then has the rest of the request's timeout. */
    if (req->sent_term != 0 && hf_consensus_term(c) != req->sent_term) {
        req->sent_term = 0;
        req->reply_deadline_ms = hf_min_u64(req->deadline_ms, now + DEPOSED_PATIENCE_MS);
    }
    if (now > req->reply_deadline_ms || !hf_peers_link(c->peers, req->sent_to, HF_CHANNEL_RAFT))
        answer_own(c, req, CODE_UNKNOWN, "UNKNOWN the leader did not answer: check HF.MEMBER LIST before retrying", 0,
                   nowhere);
}

void hf_members_operate_progress(struct hf_consensus *c)
{
    struct hf_member_request *req, *next;

    if (c->is_closing || c->has_failed || !c->is_raft_open)
        return;
    check_operation(c);
    for (req = c->membership->requests; req; req = next) {
        next = req->next;
        if (req->sent_to == 0)
            place(c, req);
        else
            watch(c, req);
    }
    follow_moved(c);
    record_names(c);
    drop_shadowed(c);
    hf_members_ask_for_vote(c);
}

static void on_request_task(struct hf_task *task)
{
    hf_members_operate_progress(task->data);
}

void hf_members_operate_init(struct hf_consensus *c)
{
    struct hf_prng p;

    /* Request numbers begin at random, because the leader may still reply to a request of the previous process. */
    hf_prng_seed(&p, c->config.seed ^ UINT64_C(0x6f70657261746500));
    c->membership->next_request = hf_prng_next(&p) >> 2;
    c->membership->request_task.data = c;
    c->membership->request_task.cb = on_request_task;
}

void hf_members_operate(struct hf_consensus *c, struct hf_member_request *req)
{
    req->id = ++c->membership->next_request;
    req->deadline_ms = hf_consensus_now(c) + req->timeout_ms;
    req->sent_to = 0;
    req->step = c->membership->n_requests < HF_REQUESTS_MAX ? 0 : -1;
    req->result_id = 0;
    req->is_half_done = false;
    req->next = c->membership->requests;
    c->membership->requests = req;
    c->membership->n_requests++;
    c->env->post(c->env, &c->membership->request_task);
}

/* Completes the requests for this node's own removal, before it stops. */
void hf_members_operate_removed(struct hf_consensus *c)
{
    struct hf_member_request *req, *next;
    char id[24], text[TEXT_MAX];

    snprintf(id, sizeof id, "%" PRIu64, c->config.node_id);
    for (req = c->membership->requests; req; req = next) {
        next = req->next;
        if ((req->op != HF_MEMBER_REMOVE && req->op != HF_MEMBER_REPLACE) ||
            (strcmp(req->node, id) != 0 && strcmp(req->node, c->identity.name) != 0))
            continue;
        if (req->op == HF_MEMBER_REMOVE)
            snprintf(text, sizeof text, "OK %s was removed, and %s", req->node, fate(c));
        else
            snprintf(text, sizeof text, "OK %s was removed, and %s; %s becomes a voter in its place", req->node,
                     fate(c), req->other);
        answer_own(c, req, CODE_DONE, text, 0, nowhere);
    }
}

void hf_members_operate_close(struct hf_consensus *c)
{
    c->env->unpost(c->env, &c->membership->request_task);
    c->membership->operation.is_active = false;
    while (c->membership->requests)
        answer_own(c, c->membership->requests, c->membership->requests->sent_to != 0 ? CODE_UNKNOWN : CODE_REFUSED,
                   c->membership->requests->sent_to != 0
                       ? "UNKNOWN this node is stopping: check HF.MEMBER LIST before retrying"
                       : "ERR this node is stopping: nothing was changed",
                   0, nowhere);
}

/* ---- between nodes ------------------------------------------------------------------------------------ */

bool hf_members_take_text(struct hf_reader *r, char *out, size_t size)
{
    struct hf_slice s = hf_read_slice(r);

    if (r->failed || s.len >= size)
        return false;
    for (size_t i = 0; i < s.len; i++)
        if (s.ptr[i] < 0x20 || s.ptr[i] > 0x7e)
            return false;
    if (s.len)
        memcpy(out, s.ptr, s.len);
    out[s.len] = 0;
    return true;
}

void hf_members_on_operate(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint64_t request = hf_read_u64(&r);
    char node[HF_NODE_NAME_BYTES], other[256], address[256];
    struct ask ask = {.op = hf_read_u8(&r), .node = node, .other = other, .address = address};

    if (!hf_members_take_text(&r, node, sizeof node) || !hf_members_take_text(&r, other, sizeof other) ||
        !hf_members_take_text(&r, address, sizeof address))
        return;
    ask.store_id = hf_read_u64(&r);
    if (!hf_reader_done(&r) || !hf_consensus_knows(c, from) || ask.op < HF_MEMBER_JOIN || ask.op > HF_MEMBER_TRANSFER)
        return;
    if (!hf_consensus_is_leader(c)) {
        answer_forwarded(c, from, request, CODE_NOT_LEADER, "", 0, nowhere);
        return;
    }
    switch (is_ready(c)) {
    case READY:
        start_operation(c, &ask, NULL, from, request);
        return;
    case BUSY:
        answer_forwarded(c, from, request, CODE_REFUSED,
                         "ERR a membership change or leadership transfer is in progress: try again", 0, nowhere);
        return;
    case WAIT: /* a new leader that is not ready; the sender retries */
        answer_forwarded(c, from, request, CODE_NOT_LEADER, "", 0, nowhere);
        return;
    }
}

void hf_members_on_operated(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader r = hf_reader(payload);
    uint64_t request = hf_read_u64(&r), node_id;
    uint8_t code = hf_read_u8(&r);
    struct place place = nowhere;
    char text[TEXT_MAX];

    if (!hf_members_take_text(&r, text, sizeof text))
        return;
    node_id = hf_read_u64(&r);
    if (hf_reader_left(&r) != 0) {
        place.index = hf_read_u64(&r);
        place.term = hf_read_u64(&r);
    }
    if (!hf_reader_done(&r) || code > CODE_UNKNOWN)
        return;
    for (struct hf_member_request *req = c->membership->requests; req; req = req->next) {
        if (req->id != request || req->sent_to != from)
            continue;
        if (code == CODE_NOT_LEADER)
            retry_own(req, node_id); /* resent by the next progress call, until its deadline */
        else
            answer_own(c, req, code, text, node_id, place);
        return;
    }
}
