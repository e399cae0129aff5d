/* submit.c: the commands that the operator itself sends, in a lane of its own. */
#include "operate/internal.h"

#include "base/assert.h"
#include "base/mem.h"

#include <string.h>

struct own_command {
    struct hf_dispatch_req req; /* first: a closed lane frees the block through it */
    hf_operate_cb *cb;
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
    hf_lane_submit(o->lane, &c->req);
}
