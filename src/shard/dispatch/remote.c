/* remote.c: the clients of other nodes, each of which has an ordinary lane here. Their commands arrive through the
 * proxy and are copied, or keep the buffer of their message. They are never forwarded again: a command that is not
 * meant for this node in this term is refused, which means that it was not executed.
 *
 * A forwarded write arrives in take_command, takes the path of a local one from hf_lane_submit on, and its reply leaves
 * through hf_dispatch_answer_remote. */
#include "acl/tenants.h"
#include "base/assert.h"
#include "base/mem.h"
#include "dispatch/wait.h"

/* Bytes of other nodes' commands held here at most; beyond it they are answered with OVERLOADED. The window of
 * each stream keeps well-behaved nodes far below it. */
#define REMOTE_BYTES_MAX (UINT64_C(512) << 20)
/* A command up to this size is accepted beyond that limit if its client has no other. */
#define SMALL_BYTES 4096u

struct remote_req {
    struct hf_dispatch_req req; /* first: the lane releases the block by it */
    uint64_t sequence;
    size_t bytes;
    struct hf_buf message; /* has the words of a large command; those of others follow `words` */
    struct hf_slice words[];
};

static void free_remote_req(struct hf_dispatch_req *req)
{
    struct remote_req *r = HF_CONTAINER_OF(req, struct remote_req, req);

    HF_ASSERT(req->lane->d->remote_bytes >= r->bytes);
    req->lane->d->remote_bytes -= r->bytes;
    hf_reply_free(&req->reply);
    hf_buf_free(&r->message);
    hf_free(r);
}

uint64_t hf_dispatch_remote_number(const struct hf_dispatch_req *req)
{
    return hf_proxy_number(((const struct remote_req *)req)->sequence);
}

/* The reply carries the index that it reflects, which becomes the client's token for later reads. on_forwarded in
 * start.c receives it on the client's node. */
void hf_dispatch_answer_remote(struct hf_dispatch_req *req)
{
    struct remote_req *r = HF_CONTAINER_OF(req, struct remote_req, req);

    HF_ASSERT(req->state == REQ_DONE && req->lane->remote != NULL);
    hf_dispatch_format_error(req);
    if (req->end == END_REFUSED)
        hf_proxy_refuse(req->lane->remote, r->sequence);
    else
        hf_proxy_answer(req->lane->remote, r->sequence, req->index, &req->reply.buf);
    if (req->claim.held_bytes != 0)
        hf_proxy_keep_claim(req->lane->remote, &req->claim);
    free_remote_req(req);
}

/* ---- the node's memory -------------------------------------------------------------------------------- */

static struct hf_lane *lane_of(struct hf_holder *h)
{
    return HF_CONTAINER_OF(h, struct hf_lane, remote_holder);
}

/* The user is bound only when a command starts. */
static uint64_t holder_owner(struct hf_holder *h)
{
    const struct hf_lane *lane = lane_of(h);
    const struct hf_dispatch_req *first = lane->waiting.first;

    if (first == NULL || first->user != NULL || first->context.user.len == 0 || lane->d->config.rights == NULL)
        return hf_tenants_account(first != NULL && first->user != NULL ? first->user : lane->turn.user);
    return hf_tenants_account(hf_rights_find(lane->d->config.rights, first->context.user));
}

static bool holder_is_busy(struct hf_holder *h)
{
    return lane_of(h)->is_closed || (lane_of(h)->n != 0 && !hf_lane_is_blocked(lane_of(h)));
}

/* The connection is another node's, so only what it keeps here ends. */
static void holder_end(struct hf_holder *h)
{
    struct hf_lane *lane = lane_of(h);
    struct hf_dispatch_req *req;

    h->is_ended = false;
    hf_dispatch_fail_blocked(lane, HF_CAUSE_NO_MEMORY);
    if (lane->n_in_flight != 0 || lane->inlining.is_on_trial)
        return;
    while ((req = lane->waiting.first) != NULL && (req->waiter == NULL || !req->waiter->is_uncertain)) {
        hf_dispatch_leave_queue(lane, req);
        hf_dispatch_fail(req, HF_CAUSE_NO_MEMORY);
    }
    hf_dispatch_leave_sql(lane);
}

static const struct hf_holder_ops holder_ops = {holder_owner, holder_is_busy, holder_end, NULL};

/* ---- the proxy's handler ------------------------------------------------------------------------------ */

static void *open_remote(void *data, struct hf_proxy_remote *remote)
{
    struct hf_lane *lane = hf_lane_open(data);

    lane->is_remote = true;
    lane->is_from_other_shard = hf_proxy_is_from_other_shard(remote);
    lane->remote = remote;
    lane->holder = &lane->remote_holder;
    hf_holder_open(lane->holder, lane->d->config.holders, &holder_ops);
    hf_payer_take_over(lane->holder->payer, lane);
    return lane;
}

/* Answers a call that never enters the lane, and frees the reply. */
static void answer_now(struct hf_lane *lane, uint64_t sequence, struct hf_reply *reply)
{
    hf_proxy_answer(lane->remote, sequence, 0, &reply->buf);
    hf_reply_free(reply);
}

/* Submits a copy of the command, whose request and arguments belong to the proxy. The role and the term are checked
 * only when it starts, since they may change while it waits. */
static void submit_copy(struct hf_lane *lane, uint64_t sequence, uint64_t term, const struct hf_command *command,
                        const struct hf_request *request, const struct hf_args *args)
{
    struct hf_dispatcher *d = lane->d;
    size_t head_bytes =
        sizeof(struct remote_req) + args->n * sizeof(struct hf_slice) + request->user.len + request->carrier.user.len;
    size_t bytes = head_bytes;
    struct hf_buf message = {0};
    struct remote_req *r;
    uint32_t former;
    bool is_kept;
    uint8_t *at;

    for (uint32_t i = 0; i < args->n; i++)
        bytes += args->at[i].len;
    if (d->remote_bytes > 0 && d->remote_bytes + bytes > REMOTE_BYTES_MAX && (lane->n != 0 || bytes > SMALL_BYTES)) {
        struct hf_reply error = {0};

        hf_counter_add(d->overloaded_total, 1);
        hf_cause_format(HF_CAUSE_LEADER_BUSY, 0, &error);
        answer_now(lane, sequence, &error);
        return;
    }
    is_kept = hf_proxy_take_words(lane->remote, &message);
    former = hf_payer_use(hf_lane_payer(lane));
    hf_payer_take_over(hf_payer, message.data);
    r = hf_malloc(is_kept ? head_bytes : bytes);
    memset(r, 0, sizeof *r);
    r->sequence = sequence;
    r->bytes = bytes;
    r->message = message;
    at = (uint8_t *)(r->words + args->n);
    for (uint32_t i = 0; i < args->n; i++)
        r->words[i] = is_kept ? args->at[i] : hf_dispatch_copy(&at, args->at[i]);
    r->req.command = command;
    r->req.args = (struct hf_args){r->words, args->n};
    r->req.term = term;
    r->req.context = *request; /* hf_lane_submit consumes request->wait */
    r->req.context.user = hf_dispatch_copy(&at, request->user);
    r->req.context.carrier.user = hf_dispatch_copy(&at, request->carrier.user);
    d->remote_bytes += bytes;
    hf_lane_submit(lane, &r->req);
    (void)hf_payer_use(former);
}

static struct hf_lane *note_arrival(void *state)
{
    struct hf_lane *lane = state;

    lane->d->remote_came_ms = lane->d->env->boot_ms(lane->d->env);
    return lane;
}

static struct hf_slice user_of(const struct hf_request *request)
{
    return request->user.len != 0 ? request->user : hf_slice_str("default");
}

/* Receives a forwarded command. Its words are resolved and checked again, because the other node may have another
 * release. An invalid command gets an error, as it would from a client. */
static void take_command(void *state, uint64_t sequence, uint64_t term, const struct hf_request *request,
                         const struct hf_args *args)
{
    struct hf_lane *lane = note_arrival(state);
    struct hf_request named = *request;
    struct hf_reply error = {0};
    /* Even if this node does not lead: all nodes of a release resolve a command in the same way. */
    const struct hf_command *command = hf_command_resolve(args, &error);

    if (command == NULL)
        command = hf_command_resolve_internal(args);
    if (command == NULL) {
        answer_now(lane, sequence, &error);
        return;
    }
    hf_reply_free(&error);
    if (!(command->flags & (HF_CMD_WRITE | HF_CMD_READ)) ||
        ((command->flags & HF_CMD_NOGATE) && command->special != HF_SPECIAL_NODE)) {
        hf_reply_error(&error, "ERR the command can run only on the node that its client is connected to");
        answer_now(lane, sequence, &error);
        return;
    }
    named.user = user_of(request);
    lane->stream_id = hf_proxy_stream_id(lane->remote);
    submit_copy(lane, sequence, term, command, &named, args);
}

/* HF.NODE. Such a read is about this node, so the leader and the term do not matter. */
static void take_ask(void *state, uint64_t sequence, const struct hf_request *request, const struct hf_args *args)
{
    struct hf_lane *lane = note_arrival(state);
    struct hf_reply reply = {0};
    const struct hf_command *read = hf_dispatch_take_ask(lane->d, args, user_of(request), request->user_index, &reply);

    if (read)
        submit_copy(lane, sequence, UINT64_MAX, read, &(struct hf_request){0}, args);
    else
        answer_now(lane, sequence, &reply);
}

static void take_leave(void *state)
{
    struct hf_lane *lane = note_arrival(state);

    if (hf_lane_is_blocked(lane))
        hf_dispatch_leave(lane);
    else if (lane->n > 0) /* not a late CLIENT UNBLOCK */
        hf_dispatch_leave_sql(lane);
}

static void take_abandon(void *state)
{
    hf_dispatch_abandon(note_arrival(state));
}

static void take_tell(void *state, uint64_t node, struct hf_slice bytes)
{
    const struct hf_lane *lane = state;

    for (const struct hf_feed_listener *l = lane->d->listeners; l; l = l->next)
        if (l->on_told && !lane->is_from_other_shard)
            l->on_told(l->data, node, bytes);
}

bool hf_dispatcher_tell(struct hf_dispatcher *d, uint64_t node, struct hf_slice bytes)
{
    struct hf_link *link = hf_consensus_proxy_link(d->consensus, node);

    return link != NULL && hf_proxy_tell(d->proxy, link, bytes);
}

uint32_t hf_dispatcher_linked_nodes(struct hf_dispatcher *d, uint64_t *ids, uint32_t n_max)
{
    struct hf_consensus_status status;
    uint32_t n = 0;

    hf_consensus_status(d->consensus, &status);
    for (uint32_t i = 0; i < status.n_members && n < n_max; i++)
        if (status.members[i].id != status.node_id && hf_consensus_proxy_link(d->consensus, status.members[i].id))
            ids[n++] = status.members[i].id;
    return n;
}

static void close_remote(void *state)
{
    struct hf_lane *lane = state;

    lane->remote = NULL;
    hf_lane_close(lane, free_remote_req);
}

uint64_t hf_dispatcher_remotes_quiet_ms(const struct hf_dispatcher *d)
{
    if (d->remote_bytes > 0)
        return 0;
    return d->remote_came_ms == 0 ? UINT64_MAX : d->env->boot_ms(d->env) - d->remote_came_ms;
}

void hf_dispatch_serve_remotes(struct hf_dispatcher *d)
{
    struct hf_proxy_handler handler = {.data = d,
                                       .open = open_remote,
                                       .command = take_command,
                                       .ask = take_ask,
                                       .leave = take_leave,
                                       .abandon = take_abandon,
                                       .tell = take_tell,
                                       .fence = hf_dispatch_take_fence,
                                       .inquiry = hf_witness_answer,
                                       .close = close_remote};

    hf_proxy_set_handler(d->proxy, &handler);
}
