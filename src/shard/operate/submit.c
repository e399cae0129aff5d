/* submit.c: the commands that the operator itself sends, in lanes of its own. */
#include "dispatch/outage.h"
#include "operate/internal.h"

#include "base/assert.h"
#include "common/common.h"
#include "value/read.h"

struct caller {
    struct hf_operator *o;
    hf_operate_cb *cb;
    void *data;
};

static void on_reply(void *data, struct hf_dispatch_req *req)
{
    const struct caller *c = data;

    c->cb(c->data, req, hf_value_error(hf_dispatch_reply(req)));
}

static void on_own_index(void *data, struct hf_dispatch_req *req)
{
    req->entry = req->index;
    if (req->outcome != HF_OUTCOME_REPLIED) {
        req->outcome = HF_OUTCOME_UNKNOWN;
        req->cause = HF_CAUSE_NONE;
        req->reply.buf.len = 0;
        hf_reply_error(&req->reply, "UNKNOWN outcome: the change was made, but the shard of this node has no leader");
    }
    on_reply(data, req);
}

/* The indexes of shard 0 mean nothing here. All shards have a successful change, so any later read includes it. */
static void on_common_reply(void *data, struct hf_dispatch_req *req)
{
    struct caller *c = data;
    struct hf_slice word = hf_slice_str(HF_COMMAND_COMMON_HEAD);

    req->entry = req->term = 0;
    if (hf_reply_first_tag(hf_dispatch_reply(req)) == HF_REPLY_ERROR)
        on_reply(c, req);
    else
        hf_lane_call(
            c->o->lane, NULL,
            &(struct hf_call_spec){.words = {&word, 1}, .cb = on_own_index, .data = c, .data_size = sizeof *c});
}

static bool is_for_other_shard(const struct hf_operator *o, const struct hf_call_spec *call)
{
    if (hf_consensus_shard(o->consensus) == 0)
        return false;
    return call->command->op == HF_OP_SETTING ? hf_common_is_setting(call->words.at[1])
                                              : (call->command->flags & HF_CMD_COMMON) != 0;
}

void hf_operate_submit(struct hf_operator *o, struct hf_slice *words, uint32_t n, hf_operate_cb *cb, void *data)
{
    struct caller c = {o, cb, data};
    struct hf_call_spec call = {.words = {words, n}, .cb = on_reply, .data = &c, .data_size = sizeof c};

    call.command = hf_command_internal(words[0]);
    if (call.command == NULL)
        call.command = hf_command_resolve(&call.words, &(struct hf_reply){.discard = true});
    HF_ASSERT(call.command != NULL);
    if (!is_for_other_shard(o, &call)) {
        hf_lane_call(o->is_serving ? hf_lane_fail_fast(o->lane) : o->lane, NULL, &call);
        return;
    }
    if (o->common_lane == NULL)
        o->common_lane = hf_lane_fail_fast(hf_lane_trust(hf_lane_open(hf_mesh_dispatcher(o->mesh, 0))));
    call.cb = on_common_reply;
    hf_lane_call(o->common_lane, NULL, &call);
}

bool hf_operate_is_definite(enum hf_outcome outcome)
{
    return outcome == HF_OUTCOME_REPLIED || outcome == HF_OUTCOME_TOO_LARGE || outcome == HF_OUTCOME_NEEDS_LEVEL;
}
