/* submit.c: the commands that the operator itself sends, in lanes of its own. */
#include "operate/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "common/common.h"

#include <string.h>

struct own_command {
    struct hf_dispatch_req req; /* first: a closed lane frees the block through it */
    hf_operate_cb *cb;
    struct hf_operator *o;
    struct hf_slice words[]; /* their bytes follow */
};

static void on_reply(struct hf_dispatch_req *req)
{
    struct own_command *c = (struct own_command *)(void *)req;
    struct hf_reader in;

    hf_dispatch_format_error(req);
    in = hf_reader(hf_buf_slice(&req->reply.buf));
    c->cb(req->data, req, hf_read_u8(&in) == HF_REPLY_ERROR ? hf_read_slice(&in) : hf_slice(NULL, 0));
    hf_reply_free(&req->reply);
    hf_free(c);
}

static void on_own_index(struct hf_dispatch_req *req)
{
    req->entry = req->index;
    if (req->outcome != HF_OUTCOME_REPLIED) {
        req->outcome = HF_OUTCOME_UNKNOWN;
        req->cause = HF_CAUSE_NONE;
        req->reply.buf.len = 0;
        hf_reply_error(&req->reply, "UNKNOWN outcome: the change was made, but the shard of this node has no leader");
    }
    on_reply(req);
}

/* The indexes of shard 0 mean nothing here. All shards have a successful change, so any later read includes it. */
static void on_common_reply(struct hf_dispatch_req *req)
{
    struct own_command *c = (struct own_command *)(void *)req;

    req->entry = req->term = 0;
    if (hf_reply_first_tag(hf_buf_slice(&req->reply.buf)) == HF_REPLY_ERROR) {
        on_reply(req);
        return;
    }
    hf_reply_free(&req->reply);
    c->words[0] = hf_slice_str(HF_COMMAND_COMMON_HEAD);
    *req = (struct hf_dispatch_req){
        .data = req->data, .cb = on_own_index, .command = hf_command_internal(c->words[0]), .args = {c->words, 1}};
    hf_lane_submit(c->o->lane, req);
}

static bool is_for_other_shard(const struct hf_operator *o, const struct hf_dispatch_req *req)
{
    if (hf_consensus_shard(o->consensus) == 0)
        return false;
    return req->command->op == HF_OP_SETTING ? hf_common_is_setting(req->args.at[1])
                                             : (req->command->flags & HF_CMD_COMMON) != 0;
}

void hf_operate_submit(struct hf_operator *o, const struct hf_slice *words, uint32_t n, hf_operate_cb *cb, void *data)
{
    size_t bytes = sizeof(struct own_command) + n * sizeof *words;
    struct hf_reply none = {.discard = true};
    struct own_command *c;
    uint8_t *at;

    for (uint32_t i = 0; i < n; i++)
        bytes += words[i].len;
    c = hf_calloc(1, bytes);
    at = (uint8_t *)(c->words + n);
    for (uint32_t i = 0; i < n; i++) {
        if (words[i].len != 0)
            memcpy(at, words[i].ptr, words[i].len);
        c->words[i] = hf_slice(at, words[i].len);
        at += words[i].len;
    }
    c->cb = cb;
    c->req.data = data;
    c->req.cb = on_reply;
    c->req.args = (struct hf_args){c->words, n};
    c->req.command = hf_command_internal(words[0]);
    if (c->req.command == NULL)
        c->req.command = hf_command_resolve(&c->req.args, &none);
    HF_ASSERT(c->req.command != NULL);
    if (!is_for_other_shard(o, &c->req)) {
        hf_lane_submit(o->lane, &c->req);
        return;
    }
    if (o->common_lane == NULL)
        o->common_lane = hf_lane_open(hf_mesh_dispatcher(o->mesh, 0));
    c->o = o;
    c->req.cb = on_common_reply;
    hf_lane_submit(o->common_lane, &c->req);
}
