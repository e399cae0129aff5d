/* retagger.c: see retagger.h. The state checks each step, so a step may be lost or late. A hold that no request uses
 * is released, also one of an earlier leader. */
#include "distributor/retagger.h"

#include "base/mem.h"
#include "dispatch/delay.h"
#include "topic/ops.h"
#include "topic/retag.h"
#include "value/read.h"

#define RETRY_MS 100u
#define READ_MS  5000u /* for the reply of one shard */

#define ERR_UNREACHABLE "nothing was executed: a shard of the topic has not confirmed that it has no records"

struct job {
    struct hf_list_node in_list;
    struct hf_dispatch_req *req;
    struct hf_buf all;                 /* its changes */
    struct hf_reader changes, results; /* what remains of those, and of the state's reply */
    struct hf_reply reply;
};

struct retagger {
    struct hf_env *env;
    struct hf_state *state;
    struct hf_mesh *mesh;
    uint64_t led_term;
    bool is_stopped;
    struct hf_list jobs;
    struct hf_call *call;
    struct hf_timer timer, deadline;
    /* Of the first job. */
    struct hf_slice change;
    struct hf_buf hold;
    uint64_t unasked; /* shards */
};

static void schedule(struct retagger *r, uint64_t ms)
{
    if (!r->is_stopped)
        r->env->timer_start(r->env, &r->timer, ms);
}

static bool needs_steps(struct hf_slice result)
{
    struct hf_reader in = hf_reader(result);

    hf_take_tuple(&in, 2);
    (void)hf_take_int(&in);
    return hf_slice_eq(hf_take_bulk(&in), hf_slice_str(HF_RETAG_NEEDED)) ||
           hf_slice_eq(hf_value_error(result), hf_slice_str("ERR " HF_RETAG_NEEDED));
}

static void submit(struct retagger *r, struct hf_slice *words, uint32_t n, hf_call_cb *cb)
{
    hf_lane_call(hf_lane_open_as_leader(hf_mesh_dispatcher(r->mesh, 0), r->led_term), &r->call,
                 &(struct hf_call_spec){.words = {words, n}, .cb = cb, .data = r});
}

/* ---- one change ---------------------------------------------------------------------------------- */

static void end_change(struct retagger *r, enum hf_kafka_error error, struct hf_slice message)
{
    struct job *j = HF_LIST_FIRST(struct job, &r->jobs, in_list);

    if (error == HF_KAFKA_REQUEST_TIMED_OUT && j->req->command->op == OP_ALTER)
        j->req->outcome = HF_OUTCOME_UNKNOWN;
    hf_retag_reply(j->req->command, error, message, &j->reply);
    schedule(r, 0);
}

/* Reads the beginning of a step's reply. After a failure, it ends the change and returns false. */
static bool has_succeeded(struct retagger *r, struct hf_reader *in, struct hf_slice *text)
{
    enum hf_kafka_error error;

    (void)hf_take_array(in);
    error = (enum hf_kafka_error)hf_take_int(in);
    *text = hf_take_bulk(in);
    if (in->failed)
        end_change(r, HF_KAFKA_NOT_LEADER_OR_FOLLOWER, hf_slice_str(ERR_UNREACHABLE));
    else if (error != HF_KAFKA_NONE)
        end_change(r, error, *text);
    return !in->failed && error == HF_KAFKA_NONE;
}

static void on_retagged(void *data, struct hf_dispatch_req *req)
{
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_slice text;

    if (req->outcome == HF_OUTCOME_UNKNOWN)
        end_change(data, HF_KAFKA_REQUEST_TIMED_OUT, hf_value_error(hf_dispatch_reply(req)));
    else if (has_succeeded(data, &in, &text))
        end_change(data, HF_KAFKA_NONE, text);
}

static void on_unused(void *data, struct hf_dispatch_req *req);

/* Shard 0 checks its own partitions in the last step. */
static void ask_next(struct retagger *r)
{
    struct hf_slice words[] = {hf_slice_str("_topic-unused"), hf_buf_slice(&r->hold), r->change};
    uint32_t shard = 1;

    while (shard < HF_SHARDS_MAX && !(r->unasked >> shard & 1))
        shard++;
    if (r->led_term == 0) {
        end_change(r, HF_KAFKA_NOT_LEADER_OR_FOLLOWER, hf_slice_str(HF_RETAG_INTERRUPTED));
    } else if (shard == HF_SHARDS_MAX) {
        words[0] = hf_slice_str("_topic-retag");
        submit(r, words, 3, on_retagged);
    } else {
        r->unasked &= ~(UINT64_C(1) << shard);
        r->env->timer_start(r->env, &r->deadline, READ_MS);
        hf_lane_call(hf_lane_open(hf_mesh_dispatcher(r->mesh, shard)), &r->call,
                     &(struct hf_call_spec){.words = {words, 2}, .cb = on_unused, .data = r});
    }
}

static void on_unused(void *data, struct hf_dispatch_req *req)
{
    struct retagger *r = data;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_slice text;

    r->env->timer_stop(r->env, &r->deadline);
    if (has_succeeded(r, &in, &text))
        ask_next(r);
}

static void on_deadline(struct hf_timer *timer)
{
    struct retagger *r = timer->data;

    hf_call_cancel(&r->call);
    end_change(r, HF_KAFKA_NOT_LEADER_OR_FOLLOWER, hf_slice_str(ERR_UNREACHABLE));
}

static void on_held(void *data, struct hf_dispatch_req *req)
{
    struct retagger *r = data;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    struct hf_slice hold;

    if (!has_succeeded(r, &in, &hold))
        return;
    r->hold.len = 0;
    hf_buf_put(&r->hold, hold.ptr, hold.len);
    r->unasked = (uint64_t)hf_take_int(&in);
    ask_next(r);
}

/* ---- requests ------------------------------------------------------------------------------------ */

static void end_job(struct retagger *r, struct job *j)
{
    hf_list_remove(&r->jobs, &j->in_list);
    j->req->reply.buf.len = 0;
    hf_buf_put(&j->req->reply.buf, j->reply.buf.data, j->reply.buf.len);
    hf_delay_end(j->req);
    hf_reply_free(&j->reply);
    hf_buf_free(&j->all);
    hf_free(j);
}

static void continue_job(struct retagger *r, struct job *j)
{
    struct hf_slice result;

    if (hf_reader_left(&j->changes) == 0) {
        end_job(r, j);
        return;
    }
    result = hf_take_value(&j->results);
    r->change = hf_read_slice(&j->changes);
    if (!needs_steps(result))
        hf_buf_put(&j->reply.buf, result.ptr, result.len);
    else if (r->led_term == 0)
        end_change(r, HF_KAFKA_NOT_LEADER_OR_FOLLOWER, hf_slice_str(HF_RETAG_INTERRUPTED));
    else
        submit(r, (struct hf_slice[]){hf_slice_str("_topic-hold"), r->change}, 2, on_held);
}

static void continue_jobs(struct retagger *r)
{
    while (r->call == NULL && !hf_list_is_empty(&r->jobs))
        continue_job(r, HF_LIST_FIRST(struct job, &r->jobs, in_list));
}

static void on_released(void *data, struct hf_dispatch_req *req)
{
    (void)req;
    continue_jobs(data);
    schedule(data, RETRY_MS);
}

/* The release precedes the reply of a refused change, so that its client can produce at once. */
static void on_turn(struct hf_timer *timer)
{
    struct retagger *r = timer->data;
    struct hf_reader in = hf_reader(hf_state_settings(r->state));

    while (r->led_term != 0 && r->call == NULL && hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in), hold = hf_read_slice(&in);

        if (hf_slice_is(name, HF_SETTING_HOLD))
            submit(r, (struct hf_slice[]){hf_slice_str("_topic-release"), hold}, 2, on_released);
    }
    continue_jobs(r);
}

static bool has_work(const struct hf_dispatch_req *req)
{
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    uint32_t n = req->command->op == OP_ALTER_MANY ? hf_take_array(&in) : req->command->op == OP_ALTER;

    while (n != 0 && !needs_steps(hf_take_value(&in)))
        n--;
    return n != 0;
}

void retagger_finish(struct retagger *r, struct hf_dispatch_req *req)
{
    struct job *j;

    if (!has_work(req)) {
        hf_delay_end(req);
        return;
    }
    j = hf_calloc(1, sizeof *j);
    j->req = req;
    hf_retag_list_changes(req->command, &req->args, &j->all);
    j->changes = hf_reader(hf_buf_slice(&j->all));
    j->results = hf_reader(hf_dispatch_reply(req));
    if (req->command->op == OP_ALTER_MANY)
        hf_reply_array(&j->reply, hf_take_array(&j->results));
    hf_list_append(&r->jobs, &j->in_list);
    schedule(r, 0);
}

/* ---- life ---------------------------------------------------------------------------------------- */

struct retagger *retagger_open(struct hf_env *env, struct hf_state *state, struct hf_mesh *mesh)
{
    struct retagger *r = hf_calloc(1, sizeof *r);

    r->env = env;
    r->state = state;
    r->mesh = mesh;
    r->timer = (struct hf_timer){.data = r, .cb = on_turn};
    r->deadline = (struct hf_timer){.data = r, .cb = on_deadline};
    return r;
}

void retagger_update(struct retagger *r, uint64_t led_term)
{
    r->led_term = led_term;
    if (led_term != 0)
        schedule(r, 0);
}

void retagger_stop(struct retagger *r)
{
    r->is_stopped = true;
    r->env->timer_stop(r->env, &r->timer);
    r->env->timer_stop(r->env, &r->deadline);
    hf_call_cancel(&r->call);
}

void retagger_close(struct retagger *r)
{
    HF_LIST_EACH_SAFE (struct job, j, &r->jobs, in_list) {
        j->req->outcome = HF_OUTCOME_UNKNOWN;
        j->reply.buf.len = 0;
        hf_reply_error(&j->reply, "UNKNOWN outcome: the leader of shard 0 has stopped");
        end_job(r, j);
    }
    hf_buf_free(&r->hold);
    hf_free(r);
}
