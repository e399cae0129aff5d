/* rates.c: see rates.h. The buckets of the leader of shard 0 are those of the cluster. A node admits requests from its
 * own, reports what it has admitted, and lowers them to what the reply says is left. No request waits for a report, so
 * each node enforces the limits by itself while that leader is unreachable. */
#include "client/rates.h"

#include "base/mem.h"
#include "client/internal.h"
#include "command/usage.h"
#include "value/read.h"

#define INTERVAL_MS 50u
/* Older usage is not reported, because it would delay the user in all shards at once. */
#define AGE_MS_MAX 1000u

struct hf_rates {
    struct hf_clients *clients; /* NULL after hf_rates_stop */
    struct hf_mesh *mesh;
    struct hf_mesh_listener listener;
    struct hf_command_hook hook;
    struct hf_call *report; /* in flight; NULL = none */
    struct hf_timer timer;
    uint64_t sent_ms;
};

static uint64_t age_ms(const struct hf_rates *r)
{
    return r->clients->env->boot_ms(r->clients->env) - r->sent_ms;
}

static void on_usage(void *data)
{
    struct hf_rates *r = data;
    uint64_t ms = age_ms(r);

    if (r->report == NULL && !hf_timer_is_active(&r->timer))
        r->clients->env->timer_start(r->clients->env, &r->timer, ms < INTERVAL_MS ? INTERVAL_MS - ms : 0);
}

static void on_reported(void *data, struct hf_dispatch_req *req)
{
    struct hf_rates *r = data;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_slice credits = hf_take_bulk(&in);

    if (age_ms(r) > AGE_MS_MAX)
        hf_throttle_collect(r->clients, NULL);
    else if (!in.failed)
        hf_throttle_settle(r->clients, credits);
    if (!hf_list_is_empty(&r->clients->sharing.unreported))
        on_usage(r);
}

static void on_timer(struct hf_timer *timer)
{
    struct hf_rates *r = timer->data;
    struct hf_slice words[2] = {hf_slice_str(HF_COMMAND_RATES)};
    struct hf_buf usage = {0};

    hf_throttle_collect(r->clients, &usage);
    words[1] = hf_buf_slice(&usage);
    r->sent_ms = r->clients->env->boot_ms(r->clients->env);
    hf_lane_call(hf_lane_open(hf_mesh_dispatcher(r->mesh, 0)), &r->report,
                 &(struct hf_call_spec){.words = {words, 2}, .cb = on_reported, .data = r});
    hf_buf_free(&usage);
}

/* On the leader of shard 0, whose own usage is in its buckets already. */
static bool on_report(struct hf_command_hook *hook, struct hf_dispatch_req *req)
{
    const struct hf_rates *r = hook->data;
    struct hf_buf credits = {0};

    if (r->clients == NULL || req->data == r)
        return false;
    hf_throttle_charge(r->clients, req->args.at[1], &credits);
    req->reply.buf.len = 0;
    hf_reply_bulk(&req->reply, hf_buf_slice(&credits));
    hf_buf_free(&credits);
    return false;
}

static void stop_sharing(struct hf_rates *r)
{
    r->clients->sharing.on_usage = NULL;
    r->clients->env->timer_stop(r->clients->env, &r->timer);
    hf_throttle_collect(r->clients, NULL);
    hf_call_cancel(&r->report);
}

static void on_map(void *data)
{
    struct hf_rates *r = data;
    const struct hf_map *map = hf_mesh_map(r->mesh);

    if (map != NULL && map->n_shards > 1)
        r->clients->sharing.on_usage = on_usage;
    else
        stop_sharing(r);
}

struct hf_rates *hf_rates_open(struct hf_clients *clients, struct hf_mesh *mesh)
{
    struct hf_rates *r = hf_calloc(1, sizeof *r);

    r->clients = clients;
    r->mesh = mesh;
    r->timer = (struct hf_timer){.data = r, .cb = on_timer};
    r->listener = (struct hf_mesh_listener){.data = r, .cb = on_map};
    r->hook = (struct hf_command_hook){.data = r,
                                       .command = hf_command_internal(hf_slice_str(HF_COMMAND_RATES)),
                                       .is_for_leader = true,
                                       .on_reply = on_report};
    clients->sharing.data = r;
    hf_dispatcher_add_hook(hf_mesh_dispatcher(mesh, hf_mesh_shard(mesh)), &r->hook);
    hf_mesh_add_listener(mesh, &r->listener);
    on_map(r);
    return r;
}

void hf_rates_stop(struct hf_rates *r)
{
    if (r == NULL)
        return;
    hf_mesh_remove_listener(r->mesh, &r->listener);
    stop_sharing(r);
    r->clients = NULL;
}

void hf_rates_close(struct hf_rates *r)
{
    hf_free(r);
}
