/* long_queue.c: decides which long reads run, and keeps the replies of a lane in order. See long_read.c.
 *
 * Accounts take turns, and each uses one reader at a time. If both readers are taken and a third account has a new
 * read, the younger of the running reads gives way once it turns out to be very long, and restarts in a later turn. A
 * short read thus never waits for a very long one to end, and the oldest read always ends (R840).
 *
 * A read that follows a long read in its lane is repeated after it, because it may have seen an older state. For the
 * same reason, a finished long read passes through the queue of the state thread once more, so that everything queued
 * before it returns first.
 *
 *     state thread --(too long)--> queue --> reader --(done)--> queue of the state thread --> reply */
#include "apply/internal.h"

#include "base/assert.h"
#include "base/mem.h"

struct long_read {
    struct hf_table_link link; /* in `lanes` */
    struct hf_fair_node in_queue;
    struct hf_state_read *req;
    struct hf_state_read *behind, **end; /* the later reads of its lane */
    uint64_t number;                     /* in the order of their first starts; 0 = it has not started */
};

/* A bijection. A read without a lane has one of its own. */
static uint64_t hash_of_lane(const struct hf_state_read *req)
{
    uint64_t product = (uintptr_t)(req->lane ? req->lane : req) * UINT64_C(0x9e3779b97f4a7c15);

    return product ^ product >> 32;
}

static struct long_read *read_at(struct hf_fair_node *node)
{
    return HF_FAIR_ITEM(struct long_read, node, in_queue);
}

/* ---- turns ----------------------------------------------------------------------------------------- */

static bool has_reader(const struct long_reads *t, uint64_t account)
{
    for (const struct long_reader *rd = t->readers; rd < t->readers + LONG_READERS; rd++)
        if (rd->req && rd->req->account == account)
            return true;
    return false;
}

/* Returns the first read of the first account that waits for a reader, or NULL. */
static struct long_read *find_next(const struct long_reads *t, bool must_be_new)
{
    for (struct hf_fair_node *node = hf_fair_first(&t->queue); node; node = hf_fair_next_user(node)) {
        struct long_read *l = read_at(node);

        if (!has_reader(t, l->req->account) && !(must_be_new && l->number != 0))
            return l;
    }
    return NULL;
}

static void run_next(struct hf_state *st)
{
    struct long_reads *t = &st->longs;
    struct long_reader *youngest = t->readers;

    for (struct long_reader *rd = t->readers; rd < t->readers + LONG_READERS; rd++) {
        struct long_read *l = rd->req ? rd->req->as_long : find_next(t, false);

        rd->is_wanted = false;
        if (!l) {
            youngest = NULL;
            continue;
        }
        if (!rd->req) {
            rd->req = l->req;
            l->number = l->number != 0 ? l->number : ++t->n_started;
            if (rd == t->readers)
                st->env->executor_submit(st->env, t->executor, &rd->job);
            else
                hf_worker_submit(st->env, &t->worker, &rd->job);
        }
        if (youngest && l->number > youngest->req->as_long->number)
            youngest = rd;
    }
    if (youngest && find_next(t, true))
        youngest->is_wanted = true;
}

static void on_run(struct hf_job *job)
{
    struct long_reader *rd = job->data;
    struct hf_state_read *req = rd->req;
    struct long_reads *t = &rd->st->longs;

    rd->req = NULL;
    if (t->is_closing)
        return;
    hf_fair_end_turn(&t->queue, req->account);
    if (req->phase != HF_READ_LONG) {
        hf_fair_remove(&t->queue, &req->as_long->in_queue);
        state_queue_read(rd->st, req);
    }
    run_next(rd->st);
}

static void add_long(struct hf_state *st, struct hf_state_read *req)
{
    struct long_read *l = req->as_long = hf_malloc(sizeof *l);

    *l = (struct long_read){.req = req, .end = &l->behind};
    hf_table_add(&st->longs.lanes, &l->link, hash_of_lane(req));
    hf_fair_append(&st->longs.queue, req->account, &l->in_queue);
    hf_counter_add(st->stats.long_reads, 1);
    run_next(st);
}

/* ---- replies --------------------------------------------------------------------------------------- */

static void answer(struct hf_state_read *req, bool is_done)
{
    req->is_failed = !is_done;
    if (!is_done)
        hf_reply_free(&req->reply);
    req->cb(req);
}

/* It is answered, and those behind it are asked again: before it, since its answer may bring the next of the lane. */
static void finish(struct hf_state *st, struct hf_state_read *req, bool is_done)
{
    bool may_ask = is_done && !st->longs.is_closing;
    struct hf_state_read *behind = req->as_long->behind, *next;

    hf_table_remove(&st->longs.lanes, &req->as_long->link);
    hf_free(req->as_long);
    for (struct hf_state_read *at = behind; at && may_ask; at = next) {
        next = at->next;
        state_queue_read(st, at);
    }
    answer(req, is_done);
    for (; behind && !may_ask; behind = next) {
        next = behind->next;
        answer(behind, false);
    }
}

static void put_behind(struct long_read *before, struct hf_state_read *req)
{
    hf_reply_free(&req->reply);
    req->next = NULL;
    req->phase = HF_READ_NEW;
    *before->end = req;
    before->end = &req->next;
}

void long_reads_deliver(struct hf_state *st, struct hf_state_read *req, bool is_done)
{
    bool is_long = req->phase == HF_READ_LONG;
    struct long_read *before;

    if (req->on_tried)
        req->on_tried(req, is_long);
    if (req->phase == HF_READ_DONE || req->phase == HF_READ_FAILED) {
        finish(st, req, is_done && req->phase == HF_READ_DONE);
        return;
    }
    before = st->longs.lanes.n != 0 ? hf_table_find(&st->longs.lanes, hash_of_lane(req)) : NULL;
    if (!is_done || ((is_long || before) && st->longs.is_closing))
        answer(req, false);
    else if (before)
        put_behind(before, req);
    else if (is_long)
        add_long(st, req);
    else
        answer(req, true);
}

/* ---- life ------------------------------------------------------------------------------------------ */

void hf_state_set_shared(struct hf_state *st, bool is_shared)
{
    st->longs.is_shared = is_shared;
}

int long_reads_open(struct hf_state *st)
{
    struct long_reads *t = &st->longs;

    hf_turns_init(&t->turns);
    for (struct long_reader *rd = t->readers; rd < t->readers + LONG_READERS; rd++) {
        rd->st = st;
        rd->job = (struct hf_job){.data = rd, .run = long_reads_run, .done = on_run};
    }
    t->worker.name = "hf-reader";
    return st->env->executor_open(st->env, t->worker.name, &t->executor);
}

void long_reads_close(struct hf_state *st)
{
    struct long_reads *t = &st->longs;
    struct hf_fair_node *node;

    t->is_closing = true;
    st->env->executor_close(st->env, t->executor);
    hf_worker_close(&t->worker);
    while ((node = hf_fair_first(&t->queue)) != NULL) {
        hf_fair_remove(&t->queue, node);
        finish(st, read_at(node)->req, false);
    }
}

void long_reads_free(struct hf_state *st)
{
    struct long_reads *t = &st->longs;

    HF_ASSERT(t->lanes.n == 0);
    hf_table_free(&t->lanes);
    hf_fair_free(&t->queue);
    hf_tally_clear(&t->slow_ns);
    hf_turns_free(&t->turns);
}
