/* fake.c: see fake.h. */
#include "fake.h"
#include "fake_dispatcher.h"

#include "base/assert.h"
#include "base/mem.h"
#include "command/status.h"
#include "redis/internal.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>

static struct fake *self(struct hf_env *env)
{
    return HF_CONTAINER_OF(env, struct fake, env);
}

/* ---- time and tasks ------------------------------------------------------------------------------ */

static uint64_t env_boot_ms(struct hf_env *env)
{
    return self(env)->now_ms;
}

static uint64_t env_boot_ns(struct hf_env *env)
{
    return self(env)->now_ms * 1000000;
}

static void env_timer_start(struct hf_env *env, struct hf_timer *t, uint64_t delay_ms)
{
    hf_timer_heap_insert(&self(env)->timers, t, self(env)->now_ms + delay_ms);
}

static void env_timer_stop(struct hf_env *env, struct hf_timer *t)
{
    hf_timer_heap_remove(&self(env)->timers, t);
}

static void env_post(struct hf_env *env, struct hf_task *task)
{
    struct hf_task **at = &self(env)->tasks;

    if (task->posted)
        return;
    task->posted = true;
    task->next = NULL;
    while (*at != NULL)
        at = &(*at)->next;
    *at = task;
}

static void env_unpost(struct hf_env *env, struct hf_task *task)
{
    for (struct hf_task **at = &self(env)->tasks; *at != NULL; at = &(*at)->next) {
        if (*at == task) {
            *at = task->next;
            task->posted = false;
            return;
        }
    }
}

/* ---- streams ------------------------------------------------------------------------------------- */

static int env_listen(struct hf_env *env, const char *address, const struct hf_listener_events *events, void *data,
                      struct hf_listener **out)
{
    struct fake *f = self(env);

    if (strcmp(address, "127.0.0.1:1") == 0)
        return HF_E_ADDRINUSE;
    if (f->is_listening) { /* the second one */
        f->cluster_listener = events;
        f->cluster_listener_data = data;
        *out = (struct hf_listener *)(void *)&f->cluster_listener;
        return 0;
    }
    f->listener = events;
    f->listener_data = data;
    f->is_listening = true;
    *out = (struct hf_listener *)(void *)f;
    return 0;
}

static void env_listener_close(struct hf_env *env, struct hf_listener *l)
{
    struct fake *f = self(env);

    if ((void *)l == (void *)&f->cluster_listener) {
        ck_assert_ptr_nonnull(f->cluster_listener);
        f->cluster_listener = NULL;
        return;
    }
    ck_assert_ptr_eq(l, f);
    ck_assert(f->is_listening);
    f->is_listening = false;
}

static struct fake_client *client_of(struct hf_stream *s)
{
    return HF_CONTAINER_OF(s, struct fake_client, stream);
}

static void take(struct fake_client *c)
{
    size_t n = c->queue.len < c->window ? c->queue.len : c->window;

    if (n == 0)
        return;
    hf_buf_put(&c->received, c->queue.data, n);
    hf_buf_consume(&c->queue, n);
    if (c->window != SIZE_MAX)
        c->window -= n;
}

static int env_stream_write(struct hf_stream *s, const uint8_t *bytes, size_t n)
{
    struct fake_client *c = client_of(s);

    ck_assert(!c->is_closing);
    c->n_writes++;
    hf_buf_put(&c->queue, bytes, n);
    take(c);
    if (c->queue.len != 0)
        c->wants_drain = true;
    return 0;
}

static size_t env_stream_queued(struct hf_stream *s)
{
    struct fake_client *c = client_of(s);

    if (c->reads_at_look != 0 && --c->reads_at_look == 0)
        fake_read_on(c, SIZE_MAX);
    return c->queue.len;
}

static size_t env_stream_unconfirmed(struct hf_stream *s)
{
    return client_of(s)->queue.len + client_of(s)->unconfirmed;
}

static void env_stream_read_stop(struct hf_stream *s)
{
    client_of(s)->is_stopped = true;
}

static void env_stream_read_start(struct hf_stream *s)
{
    client_of(s)->is_stopped = false;
}

static void env_stream_close(struct hf_stream *s, bool flush)
{
    struct fake_client *c = client_of(s);

    if (c->is_closing)
        return;
    c->is_closing = true;
    c->is_flushing = flush;
    if (!flush)
        c->queue.len = 0;
}

static void env_stream_reset(struct hf_stream *s)
{
    env_stream_close(s, false);
}

static void env_stream_name(struct hf_stream *s, bool peer, char *out, size_t cap)
{
    (void)s;
    snprintf(out, cap, "%s", peer ? "10.0.0.2:5000" : "10.0.0.1:7379");
}

static const struct hf_stream_ops stream_ops = {.write = env_stream_write,
                                                .queued = env_stream_queued,
                                                .unconfirmed = env_stream_unconfirmed,
                                                .read_stop = env_stream_read_stop,
                                                .read_start = env_stream_read_start,
                                                .close = env_stream_close,
                                                .reset = env_stream_reset,
                                                .name = env_stream_name};

static struct fake_client *connect_by(struct fake *f, const struct hf_listener_events *listener, void *data)
{
    struct fake_client *c = hf_calloc(1, sizeof *c);

    ck_assert(f->is_listening);
    c->fake = f;
    c->window = SIZE_MAX;
    c->stream.ops = &stream_ops;
    c->stream.env = &f->env;
    c->next = f->clients;
    f->clients = c;
    listener->on_accept(data, &c->stream);
    ck_assert_ptr_nonnull(c->stream.events);
    return c;
}

struct fake_client *fake_connect(struct fake *f)
{
    return connect_by(f, f->listener, f->listener_data);
}

struct fake_client *fake_connect_cluster(struct fake *f)
{
    ck_assert_ptr_nonnull(f->cluster_listener);
    return connect_by(f, f->cluster_listener, f->cluster_listener_data);
}

static void deliver(struct fake_client *c, const void *bytes, size_t n)
{
    uint8_t *copy = hf_memdup(bytes, n); /* gone right after the call: nothing may point into it */

    c->stream.events->on_data(&c->stream, copy, n);
    hf_free(copy);
}

void fake_send_bytes(struct fake_client *c, const void *bytes, size_t n)
{
    if (n == 0 || c->is_closing)
        return;
    if (c->is_stopped || c->unread.len != 0)
        hf_buf_put(&c->unread, bytes, n);
    else
        deliver(c, bytes, n);
}

void fake_send(struct fake_client *c, const char *text)
{
    fake_send_bytes(c, text, strlen(text));
}

static void end_stream(struct fake_client *c, int rc)
{
    c->is_closing = c->is_closed = true;
    c->stream.events->on_close(&c->stream, rc);
}

void fake_hang_up(struct fake_client *c)
{
    if (!c->is_closed)
        end_stream(c, 0);
}

void fake_break(struct fake_client *c)
{
    end_stream(c, HF_E_CONN);
}

void fake_end(struct fake_client *c)
{
    c->has_ended = true;
}

void fake_read_on(struct fake_client *c, size_t n)
{
    c->window = n;
    take(c);
}

/* Those that are due. */
static bool run_timers(struct fake *f)
{
    struct hf_timer *t;
    bool has_run = false;

    while ((t = hf_timer_heap_first(&f->timers)) != NULL && t->due_ms <= f->now_ms) {
        hf_timer_heap_remove(&f->timers, t);
        t->cb(t);
        has_run = true;
    }
    return has_run;
}

void fake_turn(struct fake *f)
{
    for (int round = 0; round < 100; round++) {
        bool is_quiet = !run_timers(f) && f->tasks == NULL;

        while (f->tasks != NULL) {
            struct hf_task *task = f->tasks;

            f->tasks = task->next;
            task->posted = false;
            task->cb(task);
        }
        for (struct fake_client *c = f->clients; c != NULL; c = c->next) {
            if (c->is_closed)
                continue;
            if (c->is_closing) {
                if (c->queue.len == 0) {
                    end_stream(c, 0);
                    is_quiet = false;
                }
                continue;
            }
            if (c->wants_drain && c->queue.len == 0) {
                c->wants_drain = false;
                c->stream.events->on_drain(&c->stream);
                is_quiet = false;
            }
            if (c->unread.len != 0 && !c->is_stopped) {
                struct hf_buf bytes = c->unread;

                memset(&c->unread, 0, sizeof c->unread);
                deliver(c, bytes.data, bytes.len);
                hf_buf_free(&bytes);
                is_quiet = false;
            } else if (c->has_ended && !c->is_end_told && !c->is_stopped) {
                c->is_end_told = true;
                c->stream.events->on_end(&c->stream);
                is_quiet = false;
            }
        }
        if (is_quiet)
            return;
    }
    ck_abort_msg("the loop does not come to rest");
}

void fake_advance(struct fake *f, uint64_t ms)
{
    for (uint64_t end = f->now_ms + ms; f->now_ms < end;) {
        f->now_ms++;
        fake_turn(f);
    }
}

void fake_expect(struct fake_client *c, const char *text)
{
    hf_buf_put_u8(&c->received, 0);
    ck_assert_str_eq((char *)c->received.data, text);
    c->received.len = 0;
}

/* ---- dispatcher ---------------------------------------------------------------------------------- */

struct hf_lane *hf_lane_open(struct hf_dispatcher *d)
{
    struct hf_lane *lane = hf_calloc(1, sizeof *lane);

    lane->fake = &d->fake;
    return lane;
}

static void remove_pending(struct fake *f, unsigned i)
{
    f->pending[i].lane->n--;
    memmove(f->pending + i, f->pending + i + 1, (f->n_pending - i - 1) * sizeof *f->pending);
    f->n_pending--;
}

static void free_request(struct hf_dispatch_req *req)
{
    hf_reply_free(&req->reply);
    hf_free(req);
}

/* The oldest one counts as in flight and is released at the end, the others are dropped at once. */
void hf_lane_close(struct hf_lane *lane, void (*release)(struct hf_dispatch_req *req))
{
    struct fake *f = lane->fake;
    bool is_first = true;

    if (release == NULL)
        release = free_request;
    for (unsigned i = 0; i < f->n_pending;) {
        struct hf_dispatch_req *req = f->pending[i].req;

        if (f->pending[i].lane != lane) {
            i++;
            continue;
        }
        remove_pending(f, i);
        if (is_first && f->n_orphans < 64) {
            f->orphans[f->n_orphans].req = req;
            f->orphans[f->n_orphans++].release = release;
        } else {
            f->n_released++;
            release(req);
        }
        is_first = false;
    }
    ck_assert_uint_eq(lane->n, 0);
    hf_free(lane);
}

void hf_lane_submit(struct hf_lane *lane, struct hf_dispatch_req *req)
{
    struct fake *f = lane->fake;

    if (f->n_pending == f->pending_cap) {
        f->pending_cap = f->pending_cap == 0 ? 16 : 2 * f->pending_cap;
        f->pending = hf_realloc(f->pending, f->pending_cap * sizeof *f->pending);
    }
    f->pending[f->n_pending].req = req;
    f->pending[f->n_pending++].lane = lane;
    lane->n++;
}

bool hf_lane_is_full(const struct hf_lane *lane)
{
    return lane->n >= lane->fake->lane_max;
}

void hf_lane_set_ready_cb(struct hf_lane *lane, void (*on_ready)(void *data), void *data)
{
    lane->on_ready = on_ready;
    lane->ready_data = data;
}

uint64_t hf_lane_token(const struct hf_lane *lane)
{
    return lane->token;
}

unsigned fake_pending(const struct fake *f)
{
    return f->n_pending;
}

void fake_answer(struct fake *f, unsigned position)
{
    struct hf_dispatch_req *req;
    struct hf_lane *lane;
    bool was_full, is_last;

    ck_assert_uint_lt(position, f->n_pending);
    req = f->pending[position].req;
    lane = f->pending[position].lane;
    was_full = hf_lane_is_full(lane);
    remove_pending(f, position);
    if (f->broken != NULL) {
        hf_reply_error(&req->reply, f->broken);
        req->outcome = f->outcome;
    } else {
        fake_run_command(f, &req->args, &req->reply);
        lane->token = req->index = ++f->index;
    }
    if (hf_slice_is(req->args.at[0], "take") && f->broken == NULL)
        req->taken = (struct hf_taken *)(void *)f;
    is_last = hf_slice_is(req->args.at[0], "_exec");
    req->cb(req);
    if (is_last && f->net == NULL) /* a command of the transaction closed everything */
        return;
    if (was_full && !hf_lane_is_full(lane))
        lane->on_ready(lane->ready_data);
}

const struct hf_dispatch_req *fake_req(const struct fake *f, unsigned position)
{
    ck_assert_uint_lt(position, f->n_pending);
    return f->pending[position].req;
}

void fake_expect_words(const struct fake *f, unsigned position, const char *text)
{
    const struct hf_args *args = &fake_req(f, position)->args;
    struct hf_buf words = {NULL, 0, 0};

    for (uint32_t i = 0; i < args->n; i++) {
        if (i != 0)
            hf_buf_put_u8(&words, ' ');
        hf_buf_put(&words, args->at[i].ptr, args->at[i].len);
    }
    hf_buf_put_u8(&words, 0);
    ck_assert_str_eq((char *)words.data, text);
    hf_buf_free(&words);
}

void fake_answer_all(struct fake *f)
{
    fake_turn(f);
    while (f->n_pending != 0) {
        fake_answer(f, 0);
        if (f->n_pending == 0)
            fake_turn(f);
    }
}

uint64_t fake_multi_bytes(const struct fake *f)
{
    return HF_LIST_LAST(struct hf_net_conn, &f->net->conns, in_conns)->client.multi_bytes;
}

/* ---- the world ----------------------------------------------------------------------------------- */

static void ops_config_get(void *data, struct hf_slice pattern,
                           void (*cb)(void *arg, const char *name, const char *value), void *arg)
{
    if (hf_slice_is(pattern, "tracking-table-max-keys"))
        cb(arg, "tracking-table-max-keys", ((struct fake *)data)->tracked_max);
    else
        cb(arg, "slowlog-log-slower-than", "-1");
}

static bool ops_auth_required(void *data)
{
    return ((struct fake *)data)->needs_auth;
}

static const struct hf_node_status *ops_status(void *data)
{
    struct fake *f = data;

    f->status.applied_index = f->applied;
    return &f->status;
}

static void ops_shutdown(void *data)
{
    struct fake *f = data;

    hf_net_close(f->net, NULL, NULL);
    f->net = NULL;
}

struct fake *fake_new(void)
{
    struct fake *f = hf_calloc(1, sizeof(struct hf_dispatcher));

    f->env = (struct hf_env){.boot_ms = env_boot_ms,
                             .boot_ns = env_boot_ns,
                             .timer_start = env_timer_start,
                             .timer_stop = env_timer_stop,
                             .post = env_post,
                             .unpost = env_unpost,
                             .listen = env_listen,
                             .listener_close = env_listener_close};
    f->config = (struct hf_net_config){
        .output_bytes_max = 100000,
        .pubsub_bytes_max = 100000,
        .output_soft_bytes = 10000,
        .pipeline_max = 100,
        .limits = {.bulk_bytes_max = 1 << 20, .query_bytes_max = 4 << 20, .args_max = 1000, .inline_bytes_max = 65536}};
    f->lane_max = 1000;
    f->now_ms = 1000;
    f->applied = UINT64_MAX;
    f->tracked_max = "0";
    f->ops.data = f;
    f->ops.auth_required = ops_auth_required;
    f->ops.config_get = ops_config_get;
    f->ops.shutdown = ops_shutdown;
    f->ops.status = ops_status;
    for (uint64_t i = 0; i < 2; i++)
        f->peers[i] = (struct hf_node_peer_status){
            .id = 2 + i, .address = "", .client_address = "", .cluster_address = "", .role = "voter", .name = ""};
    f->status = (struct hf_node_status){.is_serving = true,
                                        .leader_id = 2,
                                        .role = "follower",
                                        .self_role = "voter",
                                        .client_address = "",
                                        .cluster_address = "",
                                        .sentinel_name = "main",
                                        .n_peers = 2,
                                        .peers = f->peers};
    f->stats = hf_stats_new();
    f->all = hf_clients_open(&f->env, &(struct hf_clients_config){.clients_max = 100}, &f->ops, f->stats);
    return f;
}

void fake_open(struct fake *f)
{
    f->net = hf_net_open(&f->env, &f->config, f->all, (struct hf_dispatcher *)(void *)f, (struct hf_router *)(void *)f,
                         &f->ops, f->stats);
    ck_assert_int_eq(hf_net_listen(f->net, HF_NET_PORT_ORDINARY, "127.0.0.1:7379", false), 0);
}

static void on_net_closed(void *data)
{
    struct fake *f = data;

    ck_assert(!f->is_net_closed);
    f->is_net_closed = true;
}

void fake_free(struct fake *f)
{
    if (f->net != NULL) {
        hf_net_close(f->net, on_net_closed, f);
        ck_assert(!f->is_net_closed);
        for (struct fake_client *c = f->clients; c != NULL; c = c->next)
            fake_read_on(c, SIZE_MAX);
        fake_turn(f);
        ck_assert(f->is_net_closed);
    }
    ck_assert_uint_eq(f->n_pending, 0);
    ck_assert_ptr_null(f->tasks);
    ck_assert_ptr_null(hf_timer_heap_first(&f->timers));
    for (unsigned i = 0; i < f->n_orphans; i++)
        f->orphans[i].release(f->orphans[i].req);
    for (struct fake_client *c = f->clients, *next; c != NULL; c = next) {
        next = c->next;
        ck_assert(c->is_closed);
        hf_buf_free(&c->unread);
        hf_buf_free(&c->queue);
        hf_buf_free(&c->received);
        hf_free(c);
    }
    hf_clients_close(f->all);
    hf_free(f->pending);
    hf_timer_heap_free(&f->timers);
    hf_stats_free(f->stats);
    hf_free(f);
}
