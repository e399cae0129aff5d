/* collect.c: runs one read in several shards. See collect.h. */
#include "route/collect.h"

#include "base/assert.h"
#include "base/mem.h"
#include "route/internal.h"

struct hf_collection {
    struct hf_router *router;
    hf_collect_cb *cb;
    void *data;
    uint32_t n_shards, n_missing;
    struct hf_timer timer;
    struct {
        struct hf_lane *lane; /* NULL = not asked */
        struct hf_reply reply;
    } shards[];
};

struct hf_dispatch_req *route_new_request(const struct hf_command *command, const struct hf_args *words)
{
    struct hf_dispatch_req *req;
    size_t bytes = 0;
    uint8_t *at;

    for (uint32_t i = 0; i < words->n; i++)
        bytes += words->at[i].len;
    req = hf_calloc(1, sizeof *req + words->n * sizeof *words->at + bytes);
    req->command = command;
    req->args = (struct hf_args){(struct hf_slice *)(void *)(req + 1), words->n};
    at = (uint8_t *)(req->args.at + words->n);
    for (uint32_t i = 0; i < words->n; at += words->at[i++].len) {
        req->args.at[i] = hf_slice(at, words->at[i].len);
        if (words->at[i].len != 0)
            memcpy(at, words->at[i].ptr, words->at[i].len);
    }
    return req;
}

void hf_collect_cancel(struct hf_collection *c)
{
    if (c == NULL)
        return;
    c->router->parts.env->timer_stop(c->router->parts.env, &c->timer);
    for (uint32_t i = 0; i < c->n_shards; i++) {
        if (c->shards[i].lane)
            hf_lane_close(c->shards[i].lane, NULL);
        hf_reply_free(&c->shards[i].reply);
    }
    hf_free(c);
}

static void finish(struct hf_collection *c)
{
    struct hf_slice replies[HF_SHARDS_MAX] = {0};

    for (uint32_t i = 0; i < c->n_shards; i++)
        if (hf_reply_first_tag(hf_buf_slice(&c->shards[i].reply.buf)) != HF_REPLY_ERROR)
            replies[i] = hf_buf_slice(&c->shards[i].reply.buf);
    c->cb(c->data, replies, c->n_shards);
    hf_collect_cancel(c);
}

static void on_timer(struct hf_timer *timer)
{
    finish(timer->data);
}

static void on_reply(struct hf_dispatch_req *req)
{
    struct hf_collection *c = req->data;

    c->shards[req->routed.seq].reply = req->reply;
    hf_free(req);
    if (--c->n_missing == 0)
        finish(c);
}

struct hf_collection *hf_collect(struct hf_router *r, const struct hf_args *words, uint64_t shards,
                                 enum hf_read_level level, hf_collect_cb *cb, void *data)
{
    const struct hf_command *command = hf_command_resolve_internal(words);
    uint32_t own = hf_mesh_shard(r->parts.mesh), n_known = r->layout != 0 ? r->layout : 1;
    uint32_t n = own < n_known ? n_known : own + 1; /* a pending child is not in the map */
    struct hf_collection *c = hf_calloc(1, sizeof *c + n * sizeof *c->shards);

    HF_ASSERT(command != NULL && (command->flags & HF_CMD_READ));
    c->router = r;
    c->cb = cb;
    c->data = data;
    c->n_shards = n;
    c->timer = (struct hf_timer){.data = c, .cb = on_timer};
    for (uint32_t i = 0; i < n; i++) {
        struct hf_dispatch_req *req;

        if (!(shards >> i & 1))
            continue;
        req = route_new_request(command, words);
        req->data = c;
        req->cb = on_reply;
        req->level = level;
        req->routed.seq = i;
        c->shards[i].lane = hf_lane_open(i == own ? r->parts.dispatcher : hf_mesh_dispatcher(r->parts.mesh, i));
        c->n_missing++;
        hf_lane_submit(c->shards[i].lane, req);
    }
    r->parts.env->timer_start(r->parts.env, &c->timer, c->n_missing != 0 ? HF_COLLECT_MS : 0);
    return c;
}
