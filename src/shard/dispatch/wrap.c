/* wrap.c: converts a request to the commands of the state machine (command/carrier.h). The log has no place for a
 * context, so a command that needs one is planned or read inside _in, _in-read, _wait, _look or _give-back. */
#include "acl/caller.h"
#include "base/mem.h"
#include "command/realm.h"
#include "dispatch/internal.h"

/* req->wrapped has the name and header of a blocking command's wrapper, the name and carrier of _in, the client's
 * arguments, and then the bytes of the carrier. */
#define WAIT_WORDS 2u
#define IN_WORDS   2u

void hf_dispatch_wrap_init(struct hf_dispatcher *d)
{
    d->in = hf_command_internal(hf_slice_str(HF_COMMAND_IN));
    d->in_read = hf_command_internal(hf_slice_str(HF_COMMAND_IN_READ));
}

/* Copies the arguments each time, because XREAD replaces its ids. */
static struct hf_slice *copy_arguments(struct hf_dispatch_req *req)
{
    size_t n = WAIT_WORDS + IN_WORDS + req->args.n;

    if (req->wrapped == NULL) {
        uint32_t former = hf_payer_use(hf_lane_payer(req->lane));

        req->wrapped =
            hf_malloc(n * sizeof *req->wrapped + HF_CARRIER_BYTES + HF_ACL_NAME_MAX + req->context.carrier.user.len);
        (void)hf_payer_use(former);
    }
    return memcpy(req->wrapped + WAIT_WORDS + IN_WORDS, req->args.at, req->args.n * sizeof *req->wrapped);
}

static bool may_need_caller(const struct hf_dispatch_req *req)
{
    return req->command->doc.group >= HF_GROUP_HOLDFAST;
}

/* The node that runs a command names its user (R422). The dispatcher of another shard has no state. */
static struct hf_slice caller_of(const struct hf_dispatch_req *req)
{
    const struct hf_dispatcher *d = req->lane->d;
    bool is_default = req->user == NULL || hf_rights_is_default(req->user);

    if (d->config.rights == NULL || !hf_command_needs_caller(req->command) ||
        (req->command->flags & HF_CMD_NO_MULTI ? d->state == NULL : is_default))
        return hf_slice(NULL, 0);
    return is_default ? hf_slice_str("default") : hf_rights_name(req->user);
}

const struct hf_command *hf_dispatch_wrap(struct hf_dispatch_req *req, struct hf_args *out)
{
    const struct hf_command *in = req->command->flags & HF_CMD_READ ? req->lane->d->in_read : req->lane->d->in;
    struct hf_slice *at, caller = {0};
    struct hf_carrier context;
    uint8_t *carrier;

    *out = req->args;
    if (may_need_caller(req))
        caller = caller_of(req);
    if (caller.len == 0 && !hf_carrier_is_needed(&req->context.carrier))
        return req->command;
    context = req->context.carrier;
    if (caller.len != 0)
        context.user = caller;
    at = copy_arguments(req);
    carrier = (uint8_t *)(at + req->args.n);
    *out = (struct hf_args){at - IN_WORDS, req->args.n + IN_WORDS};
    out->at[0] = hf_slice_str(in->name);
    out->at[1] = hf_slice(carrier, hf_carrier_print(&context, carrier));
    return in;
}

/* Most commands of tenants need only the realm. They take a short cut with the same result, which has no words. */
static bool needs_only_realm(const struct hf_dispatch_req *req)
{
    struct hf_carrier rest = req->context.carrier;

    rest.realm = 0;
    return req->context.carrier.realm != 0 && !hf_carrier_is_needed(&rest) && !may_need_caller(req) &&
           (req->command->flags & (HF_CMD_TENANT | HF_CMD_WRAPS | HF_CMD_NOGATE | HF_CMD_SQL)) == HF_CMD_TENANT;
}

void hf_dispatch_wrap_read(struct hf_dispatch_req *req, struct hf_state_read *read)
{
    if (needs_only_realm(req)) {
        read->command = req->command;
        read->args = req->args;
        read->realm = req->context.carrier.realm;
    } else {
        read->command = hf_dispatch_wrap(req, &read->args);
    }
}

struct hf_args hf_dispatch_wrap_wait(struct hf_dispatch_req *req, const struct hf_command *wrapper,
                                     const struct hf_buf *header)
{
    uint32_t n = header ? WAIT_WORDS : 1;
    struct hf_args args;

    if (hf_dispatch_wrap(req, &args) == req->command)
        args.at = copy_arguments(req);
    args = (struct hf_args){args.at - n, args.n + n};
    args.at[0] = hf_slice_str(wrapper->name);
    if (header)
        args.at[1] = hf_buf_slice(header);
    return args;
}

int hf_dispatch_plan(struct hf_dispatch_req *req)
{
    struct hf_args args;
    const struct hf_command *command;

    req->lane->d->plan.cluster_level = hf_dispatch_level(req->lane->d);
    if (!may_need_caller(req) && !hf_carrier_is_needed(&req->context.carrier))
        return hf_command_plan(req->command, &req->lane->d->plan, &req->args);
    if (needs_only_realm(req) && req->turn.bytes <= HF_BUF_LARGE_BYTES)
        return hf_realm_plan(req->context.carrier.realm, req->command, &req->lane->d->plan, &req->args);
    command = hf_dispatch_wrap(req, &args);
    return hf_command_plan(command, &req->lane->d->plan, &args);
}
