/* collect.c: runs one read in several shards. See collect.h. */
#include "route/collect.h"

#include "base/assert.h"
#include "base/mem.h"
#include "route/internal.h"

struct asked {
    struct hf_collection *c;
    struct hf_call *call;
    struct hf_reply reply;
};

struct hf_collection {
    struct hf_router *router;
    hf_collect_cb *cb;
    void *data;
    uint32_t n_shards, n_missing;
    struct hf_timer timer;
    struct asked shards[];
};

void hf_collect_cancel(struct hf_collection *c)
{
    if (c == NULL)
        return;
    c->router->parts.env->timer_stop(c->router->parts.env, &c->timer);
    for (uint32_t i = 0; i < c->n_shards; i++) {
        hf_call_cancel(&c->shards[i].call);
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

static void on_reply(void *data, struct hf_dispatch_req *req)
{
    struct asked *a = data;

    a->reply = req->reply;
    req->reply = (struct hf_reply){0};
    if (--a->c->n_missing == 0)
        finish(a->c);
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
        struct asked *a = &c->shards[i];

        if (!(shards >> i & 1))
            continue;
        a->c = c;
        c->n_missing++;
        hf_lane_call(hf_lane_fail_fast(hf_lane_open(hf_mesh_dispatcher(r->parts.mesh, i))), &a->call,
                     &(struct hf_call_spec){.words = *words, .level = level, .cb = on_reply, .data = a});
    }
    r->parts.env->timer_start(r->parts.env, &c->timer, c->n_missing != 0 ? HF_COLLECT_MS : 0);
    return c;
}
