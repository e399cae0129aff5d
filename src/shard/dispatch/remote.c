/* remote.c: clients of other nodes. Each has a lane here like any other; its commands arrive over the proxy, are
 * copied or given their message's buffer, and are never forwarded again: a command that is not for this node in this
 * term goes back as refused, which means that it did not happen. */
#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/carrier.h"
#include "dispatch/internal.h"

/* Bytes of other nodes' commands held here at most; beyond it they are answered with OVERLOADED. The window of
 * each stream keeps well-behaved nodes far below it. */
#define REMOTE_BYTES_MAX (UINT64_C(512) << 20)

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

void hf_dispatch_answer_remote(struct hf_dispatch_req *req)
{
    struct remote_req *r = HF_CONTAINER_OF(req, struct remote_req, req);

    if (req->outcome == OUTCOME_REFUSED)
        hf_proxy_refuse(req->lane->remote, r->sequence);
    else
        hf_proxy_answer_moved(req->lane->remote, r->sequence, req->index, &req->reply.buf);
    free_remote_req(req);
}

static void *open_remote(void *data, struct hf_proxy_remote *remote)
{
    struct hf_lane *lane = hf_lane_open(data);

    lane->is_remote = true;
    lane->remote = remote;
    return lane;
}

static void answer_error(struct hf_lane *lane, uint64_t sequence, const char *text)
{
    struct hf_reply reply = {0};

    hf_reply_error(&reply, text);
    hf_proxy_answer(lane->remote, sequence, 0, hf_buf_slice(&reply.buf));
    hf_reply_free(&reply);
}

/* The words are the proxy's, and the command keeps them. False: too much waits here; that is the answer. */
static bool submit_kept(struct hf_lane *lane, uint64_t sequence, uint64_t term, const struct hf_command *command,
                        const struct hf_args *args, struct hf_slice user, uint64_t user_index,
                        struct hf_dispatch_req **out)
{
    struct hf_dispatcher *d = lane->d;
    size_t head_bytes = sizeof(struct remote_req) + args->n * sizeof(struct hf_slice) + user.len, bytes = head_bytes;
    struct hf_buf message = {0};
    struct remote_req *r;
    bool is_kept;
    uint8_t *at;

    for (uint32_t i = 0; i < args->n; i++)
        bytes += args->at[i].len;
    if (d->remote_bytes > 0 && d->remote_bytes + bytes > REMOTE_BYTES_MAX) {
        hf_counter_add(d->overloaded_total, 1);
        answer_error(lane, sequence,
                     "OVERLOADED Too many commands wait at the leader; the command was not executed; retry later");
        return false;
    }
    is_kept = hf_proxy_take_words(lane->remote, &message);
    r = hf_malloc(is_kept ? head_bytes : bytes);
    memset(r, 0, sizeof *r);
    r->sequence = sequence;
    r->bytes = bytes;
    r->message = message;
    at = (uint8_t *)(r->words + args->n);
    memcpy(r->words, args->at, args->n * sizeof r->words[0]);
    for (uint32_t i = 0; i < args->n && !is_kept; i++) {
        if (args->at[i].len > 0)
            memcpy(at, args->at[i].ptr, args->at[i].len);
        r->words[i] = hf_slice(at, args->at[i].len);
        at += args->at[i].len;
    }
    r->req.command = command;
    r->req.args.at = r->words;
    r->req.args.n = args->n;
    r->req.term = term;
    if (user.len > 0)
        memcpy(at, user.ptr, user.len);
    r->req.user_name = hf_slice(at, user.len);
    r->req.user_index = user_index;
    d->remote_bytes += bytes;
    hf_lane_submit(lane, &r->req);
    *out = &r->req;
    return true;
}

/* HF.NODE. What reads is the node's own: no leader and no term matter. */
static void take_ask(struct hf_lane *lane, uint64_t sequence, const struct hf_args *args, struct hf_slice user,
                     uint64_t user_index)
{
    const struct hf_command *command = NULL;
    struct hf_dispatch_req *req;
    struct hf_reply reply = {0};

    if (hf_dispatch_take_ask(lane->d, args, user, user_index, &command, &reply))
        hf_proxy_answer(lane->remote, sequence, 0, hf_buf_slice(&reply.buf));
    else
        (void)submit_kept(lane, sequence, UINT64_MAX, command, args, hf_slice(NULL, 0), 0, &req);
    hf_reply_free(&reply);
}

static void take_command(void *state, uint64_t sequence, uint64_t term, const struct hf_args *args)
{
    struct hf_lane *lane = state;
    struct hf_dispatcher *d = lane->d;
    struct hf_reply error = {0};
    const struct hf_command *command;
    struct hf_args inner;
    struct hf_slice header = {0}, user = {0};
    int64_t user_index = 0;
    struct hf_dispatch_req *req;
    uint64_t trace;

    d->remote_came_ms = d->env->boot_ms(d->env);
    if (hf_slice_is(args->at[0], HF_COMMAND_LEAVE) || (hf_slice_is(args->at[0], HF_COMMAND_TELL) && args->n == 2)) {
        if (args->n == 1)
            hf_dispatch_leave(lane);
        for (const struct hf_feed_listener *l = d->listeners; l && args->n == 2; l = l->next)
            if (l->on_told)
                l->on_told(l->data, hf_proxy_remote_node(lane->remote), args->at[1]);
        hf_reply_ok(&error);
        hf_proxy_answer(lane->remote, sequence, 0, hf_buf_slice(&error.buf));
        hf_reply_free(&error);
        return;
    }
    inner = *args;
    args = &inner;
    trace = hf_dispatch_take_trace(&inner);
    if (hf_slice_is(inner.at[0], HF_COMMAND_AS) && inner.n > 3 && hf_parse_int64(inner.at[2], &user_index)) {
        user = inner.at[1];
        inner = (struct hf_args){.at = inner.at + 3, .n = inner.n - 3};
    }
    if (hf_slice_is(inner.at[0], HF_COMMAND_WAIT) && inner.n > 2) {
        header = inner.at[1];
        inner = (struct hf_args){.at = inner.at + 2, .n = inner.n - 2};
    }
    if (user.len == 0)
        user = hf_slice_str("default");
    if (hf_slice_is(inner.at[0], HF_COMMAND_NODE) && inner.n > 1) {
        inner = (struct hf_args){.at = inner.at + 1, .n = inner.n - 1};
        take_ask(lane, sequence, &inner, user, (uint64_t)user_index);
        return;
    }
    /* Also when it is not for us to run: resolving says the same everywhere, unless the releases differ. */
    command = hf_command_resolve(args, &error);
    if (command == NULL)
        command = hf_command_resolve_internal(args);
    if (command == NULL) {
        hf_proxy_answer(lane->remote, sequence, 0, hf_buf_slice(&error.buf));
        hf_reply_free(&error);
        return;
    }
    hf_reply_free(&error);
    if (!(command->flags & (HF_CMD_WRITE | HF_CMD_READ)) || (command->flags & HF_CMD_NOGATE)) {
        answer_error(lane, sequence, "ERR the command belongs to the node that its client is connected to");
        return;
    }
    if (!submit_kept(lane, sequence, term, command, args, user, (uint64_t)user_index, &req))
        return;
    req->trace = trace;
    if (header.len != 0) /* else it is as if its time were up at once */
        (void)hf_dispatch_take_wait(req, header);
}

/* ---- between listeners --------------------------------------------------------------------------- */

static void on_told(struct hf_proxy_call *call, enum hf_proxy_outcome outcome, struct hf_slice reply)
{
    (void)outcome;
    (void)reply;
    hf_free(call);
}

bool hf_dispatcher_tell(struct hf_dispatcher *d, uint64_t node, struct hf_slice bytes)
{
    struct hf_link *link = hf_consensus_proxy_link(d->consensus, node);
    struct hf_slice words[] = {hf_slice_str(HF_COMMAND_TELL), bytes};
    struct hf_proxy_call *call;

    if (link == NULL || hf_state_level(d->state) < HF_LEVEL_COLLECTIONS)
        return false;
    call = hf_calloc(1, sizeof *call);
    call->cb = on_told;
    /* Lanes have numbers from 1 on. */
    if (hf_proxy_send(d->proxy, link, 0, 0, &(struct hf_args){words, 2}, call) == 0)
        return true;
    hf_free(call);
    return false;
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
    struct hf_proxy_handler handler = {.data = d, .open = open_remote, .command = take_command, .close = close_remote};

    hf_proxy_set_handler(d->proxy, &handler);
}
