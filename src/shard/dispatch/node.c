/* node.c: HF.NODE, which lets a client query any member about itself through the node to which it is connected. The
 * query uses the proxy (hf_proxy_ask), independently of lanes and of the leader. It changes nothing, so a missing reply
 * is a plain error. A query for a member of another shard is first forwarded to that shard's leader.
 *
 * Both nodes check the user's permissions. A node that has applied less than the client's node relies on that node's
 * check. */
#include "dispatch/node.h"
#include "base/mem.h"
#include "dispatch/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* A healthy node answers in some milliseconds. */
#define ANSWER_MS 2000u
/* KIND_LOCAL's destination; the others are in read.c. */
#define LOCAL_ASK 102u

/* A question on its way. It outlives the command that gave it up: the proxy still has the call. */
struct ask {
    struct hf_proxy_call call;
    struct hf_dispatcher *d;
    struct hf_dispatch_req *req; /* NULL: given up */
    struct hf_timer timer;
    char name[HF_NODE_NAME_BYTES];
};

/* ---- asking -------------------------------------------------------------------------------------- */

static void end_ask(struct ask *a)
{
    struct hf_dispatch_req *req = a->req;

    a->d->env->timer_stop(a->d->env, &a->timer);
    a->req = NULL;
    hf_dispatch_landed(req);
    hf_dispatch_finish(req, END_RAN);
}

static void on_answer(struct hf_proxy_call *call, enum hf_proxy_fate fate, struct hf_slice reply)
{
    struct ask *a = call->data;

    if (a->req != NULL) {
        struct hf_reply *out = &a->req->reply;

        if (fate != HF_PROXY_ANSWERED || !hf_reply_is_valid(reply))
            hf_reply_errorf(out, "ERR the connection to node %s was lost before its reply arrived", a->name);
        else
            hf_buf_put(&out->buf, reply.ptr, reply.len);
        end_ask(a);
    }
    hf_free(a);
}

static void on_timeout(struct hf_timer *timer)
{
    struct ask *a = timer->data;

    hf_reply_errorf(&a->req->reply, "TIMEOUT node %s did not reply within %u ms", a->name, ANSWER_MS);
    end_ask(a);
}

static enum hf_wait send_ask(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                             const struct hf_consensus_member *to)
{
    struct hf_link *link = hf_consensus_proxy_link(d->consensus, to->id);
    struct hf_request request = {0};
    struct ask *a;
    int rc = HF_E_CLOSED;

    a = hf_calloc(1, sizeof *a);
    a->d = d;
    a->call.data = a->timer.data = a;
    a->call.cb = on_answer;
    a->timer.cb = on_timeout;
    snprintf(a->name, sizeof a->name, "%s", to->name);
    hf_dispatch_name_user(req, &request);
    a->call.request = &request;
    if (link != NULL)
        rc = hf_proxy_ask(d->proxy, link, &(struct hf_args){.at = req->args.at + 2, .n = req->args.n - 2}, &a->call);
    if (rc != 0) {
        hf_dispatch_leave_queue(lane, req);
        hf_reply_errorf(&req->reply, "ERR node %s cannot be reached from this node", to->name);
        hf_dispatch_finish(req, END_REJECTED);
        hf_free(a);
        return WAIT_NOTHING;
    }
    hf_dispatch_take_off(lane, req, KIND_LOCAL, LOCAL_ASK, 0);
    a->req = req;
    d->env->timer_start(d->env, &a->timer, ANSWER_MS);
    return WAIT_NOTHING;
}

void hf_dispatcher_set_local_handler(struct hf_dispatcher *d, hf_local_handler *handler, void *data)
{
    d->local_handler = handler;
    d->local_data = data;
}

static void run_local(struct hf_dispatcher *d, const struct hf_command *command, const struct hf_args *args,
                      struct hf_slice user, struct hf_reply *reply)
{
    if (d->local_handler != NULL)
        d->local_handler(d->local_data, command, args, user, reply);
    else
        hf_reply_error(reply, "ERR this node does not serve clients yet");
}

static const struct hf_consensus_member *find_member(const struct hf_dispatcher *d,
                                                     const struct hf_consensus_status *status, struct hf_slice name)
{
    uint64_t shard = hf_node_take_shard(&name);
    char id[24];

    if (shard != UINT64_MAX && shard != hf_consensus_shard(d->consensus))
        return NULL;
    for (uint32_t i = 0; i < status->n_members; i++) {
        snprintf(id, sizeof id, "%" PRIu64, status->members[i].id);
        if (hf_slice_is(name, status->members[i].name) || hf_slice_eq(name, hf_slice_str(id)))
            return &status->members[i];
    }
    return NULL;
}

enum hf_wait hf_dispatch_start_ask(struct hf_dispatcher *d, struct hf_lane *lane, struct hf_dispatch_req *req,
                                   bool leads, uint64_t term)
{
    struct hf_args inner = {.at = req->args.at + 2, .n = req->args.n - 2};
    const struct hf_consensus_member *to;
    const struct hf_command *command;
    struct hf_consensus_status status;

    if (!hf_dispatch_may_start(lane, KIND_LOCAL, LOCAL_ASK, 0))
        return WAIT_LANE;
    command = hf_command_resolve_of_node(&inner, &req->reply);
    hf_consensus_status(d->consensus, &status);
    to = find_member(d, &status, req->args.at[1]);
    if (command != NULL && to == NULL)
        hf_reply_error(&req->reply, "ERR no member of the cluster has this name or id; see HF.MEMBER LIST");
    if (command == NULL || to == NULL) {
        hf_dispatch_leave_queue(lane, req);
        hf_dispatch_finish(req, END_REJECTED);
        return WAIT_NOTHING;
    }
    if (to->id != status.node_id)
        return send_ask(d, lane, req, to);
    if (command->flags & HF_CMD_READ) { /* goes on as what it asks for */
        req->counts_as = req->command;
        req->command = command;
        req->args = inner;
        return hf_dispatch_start_read(d, lane, req, leads, term);
    }
    if (lane->n_in_flight > 0)
        return WAIT_LANE;
    hf_dispatch_leave_queue(lane, req);
    run_local(d, command, &inner, req->user ? hf_rights_name(req->user) : hf_slice_str("default"), &req->reply);
    hf_dispatch_finish(req, END_RAN);
    return WAIT_NOTHING;
}

/* ---- being asked --------------------------------------------------------------------------------- */

static bool may_ask(struct hf_dispatcher *d, const struct hf_command *command, const struct hf_args *args,
                    struct hf_slice user, uint64_t user_index, struct hf_reply *reply)
{
    struct hf_acl_refusal refusal = {HF_ACL_COMMAND, command, hf_slice_str(command->name)};
    struct hf_rights_user *known;

    if (d->config.rights == NULL || hf_state_applied_index(d->state) < user_index)
        return true;
    known = hf_rights_find(d->config.rights, user);
    if (known != NULL && hf_rights_allow(known, command, args, &refusal))
        return true;
    hf_acl_refuse(user, &refusal, reply);
    return false;
}

const struct hf_command *hf_dispatch_take_ask(struct hf_dispatcher *d, const struct hf_args *args, struct hf_slice user,
                                              uint64_t user_index, struct hf_reply *reply)
{
    const struct hf_command *command = hf_command_resolve_of_node(args, reply);

    if (command == NULL || !may_ask(d, command, args, user, user_index, reply))
        return NULL;
    if (command->flags & HF_CMD_READ)
        return command;
    run_local(d, command, args, user, reply);
    return NULL;
}
