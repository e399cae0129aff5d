/* call.c: commands of the node itself. It uses only the public functions of lanes. */
#include "base/assert.h"
#include "base/mem.h"
#include "dispatch/dispatch.h"

struct hf_call {
    struct hf_dispatch_req req; /* first: a closed lane frees the block by it */
    struct hf_lane *lane;
    struct hf_call **slot;
    hf_call_cb *cb;
    uint64_t data[];
};

struct hf_dispatch_req *hf_dispatch_new_request(const struct hf_command *command, const struct hf_args *words,
                                                size_t extra)
{
    size_t n_extra = (extra + sizeof *words->at - 1) / sizeof *words->at, bytes = 0; /* keeps the words aligned */
    struct hf_dispatch_req *req;
    uint8_t *at;

    for (uint32_t i = 0; i < words->n; i++)
        bytes += words->at[i].len;
    req = hf_calloc(1, sizeof *req + (n_extra + words->n) * sizeof *words->at + bytes);
    req->command = command;
    req->args = (struct hf_args){(struct hf_slice *)(void *)(req + 1) + n_extra, words->n};
    at = (uint8_t *)(req->args.at + words->n);
    for (uint32_t i = 0; i < words->n; at += words->at[i++].len) {
        req->args.at[i] = hf_slice(at, words->at[i].len);
        if (words->at[i].len != 0)
            memcpy(at, words->at[i].ptr, words->at[i].len);
    }
    return req;
}

static void on_reply(struct hf_dispatch_req *req)
{
    struct hf_call *c = HF_CONTAINER_OF(req, struct hf_call, req);

    hf_dispatch_format_error(req);
    if (c->slot != NULL) /* before cb, which may free the slot or use it again */
        hf_call_cancel(c->slot);
    c->cb(req->data, req);
    hf_reply_free(&req->reply);
    hf_free(c);
}

void *hf_lane_call(struct hf_lane *lane, struct hf_call **slot, const struct hf_call_spec *spec)
{
    const struct hf_command *command = spec->command ? spec->command : hf_command_internal(spec->words.at[0]);
    struct hf_dispatch_req *req =
        hf_dispatch_new_request(command, &spec->words, sizeof(struct hf_call) - sizeof *req + spec->data_size);
    struct hf_call *c = HF_CONTAINER_OF(req, struct hf_call, req);

    c->lane = lane;
    c->slot = slot;
    c->cb = spec->cb;
    req->data = spec->data_size != 0 ? memcpy(c->data, spec->data, spec->data_size) : spec->data;
    req->cb = on_reply;
    req->context.carrier.realm = spec->realm;
    req->level = spec->level;
    if (slot != NULL) {
        HF_ASSERT(*slot == NULL);
        *slot = c;
    }
    hf_lane_submit(lane, req);
    return req->data;
}

void hf_call_cancel(struct hf_call **slot)
{
    if (*slot != NULL)
        hf_lane_close((*slot)->lane, NULL);
    *slot = NULL;
}
