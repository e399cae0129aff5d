/* report.c: keeps this node's subscriber counts in the replicated state (types/publish.c).
 *
 * Topics whose counts have changed are queued and written to the log, one report at a time. A failed report is sent
 * again unchanged. Sessions have no lease, so nothing is written while no subscription changes. Instead the leader
 * ends the session of a node that it does not hear from, and a node that finds its session ended starts a new one
 * with all its counts.
 *
 * The reply to SUBSCRIBE or UNSUBSCRIBE is held until the report is applied, so that any later command on any node
 * sees the new count. The subscription itself takes effect immediately. If the report cannot be applied soon, the
 * reply is released anyway, because Sentinel clients subscribe precisely when there is no leader. */
#include "notify/internal.h"

#include "local/client.h"
#include "local/route.h"

#include "base/assert.h"
#include "base/mem.h"
#include "command/hidden.h"
#include "command/status.h"
#include "command/subscription.h"
#include "value/read.h"

#define REPORT_BYTES (256u << 10) /* a report ends with the first topic beyond this */
#define HOLD_MS      3000u        /* replies wait this long for a request to succeed */
#define POLL_MS      50u          /* while there is something to do, but no way to do it */
/* A new leader needs a moment to hear from everyone, and a broken link to come back. */
#define ABSENT_TICKS 2u

static hf_call_cb on_answer;

static void schedule(struct hf_notify *nt)
{
    if (!nt->is_closing)
        nt->config.env->post(nt->config.env, &nt->reports.task);
}

bool hf_notify_reports_are_on(struct hf_notify *nt)
{
    if (!nt->reports.is_on && hf_notify_status(nt)->level >= HF_LEVEL_SUBSCRIBERS) {
        nt->reports.is_on = true;
        schedule(nt);
    }
    return nt->reports.is_on;
}

/* In Redis Cluster each node counts its own clients, and clients add the counts up. */
const struct hf_command *hf_notify_subscribers_row(struct hf_notify_conn *c, const struct hf_command *command)
{
    struct hf_notify *nt = c->nt;

    if (command->local == NULL || !(command->flags & HF_CMD_READ))
        return command;
    if (c->client->is_cluster || !hf_notify_reports_are_on(nt) || hf_near_leader(hf_notify_status(nt)) == 0)
        return hf_command_local(command);
    return command;
}

/* ---- held replies -------------------------------------------------------------------------------- */

bool hf_notify_is_confirmed(const struct hf_notify *nt, uint64_t change)
{
    return change <= nt->reports.confirmed;
}

static void hold_replies(struct hf_notify_conn *c)
{
    struct hf_notify_reports *r = &c->nt->reports;

    c->awaited.change = r->change;
    if (!c->awaited.is_held)
        hf_list_prepend(&r->waiting, &c->awaited.in_waiting);
    c->awaited.is_held = true;
}

void hf_notify_reports_leave(struct hf_notify_conn *c)
{
    if (c->awaited.is_held)
        hf_list_remove(&c->nt->reports.waiting, &c->awaited.in_waiting);
    c->awaited.is_held = false;
}

static void release_replies(struct hf_notify_reports *r, uint64_t change)
{
    if (change <= r->confirmed)
        return;
    r->confirmed = change;
    HF_LIST_EACH_SAFE (struct hf_notify_conn, c, &r->waiting, awaited.in_waiting) {
        if (c->awaited.change <= change)
            hf_notify_reports_leave(c);
        c->nt->config.front->wake(c);
    }
}

/* ---- the queue ----------------------------------------------------------------------------------- */

static void enqueue(struct hf_notify_reports *r, struct hf_notify_topic *t)
{
    t->reported.change = r->change;
    hf_list_append(&r->queue, &t->reported.in_queue);
}

static void dequeue(struct hf_notify_reports *r, struct hf_notify_topic *t)
{
    hf_list_remove(&r->queue, &t->reported.in_queue);
    t->reported.change = 0;
}

/* A topic that came and went between two reports leaves the queue, which therefore cannot grow without a leader. */
static void update_queue(struct hf_notify_reports *r, struct hf_notify_topic *t)
{
    bool is_needed = t->n_counted != 0 || t->reported.is_in_state;

    if (is_needed && t->reported.change == 0)
        enqueue(r, t);
    else if (!is_needed && t->reported.change != 0)
        dequeue(r, t);
}

void hf_notify_reports_note(struct hf_notify_conn *c, struct hf_notify_topic *t)
{
    struct hf_notify *nt = c->nt;

    nt->reports.change++;
    nt->reports.has_news = true;
    update_queue(&nt->reports, t);
    /* No client can publish in a Sentinel channel, so its count is not worth a wait for a leader that may be dead. */
    if (!c->is_closing && !hf_is_sentinel_channel(hf_notify_topic_name(t)) && hf_notify_reports_are_on(nt))
        hold_replies(c);
    schedule(nt);
}

static void requeue(void *data, struct hf_notify_topic *t)
{
    struct hf_notify *nt = data;

    if (!hf_subscription_is_told(t->kind))
        return;
    t->reported.is_in_state = false;
    update_queue(&nt->reports, t);
    hf_notify_topic_release(nt, t);
}

/* The state has none of this node's counts, or not the expected ones. */
static void lose_session(struct hf_notify *nt)
{
    nt->reports.number = 0;
    nt->reports.are_reporters_known = false;
    hf_notify_topics_visit(nt, requeue, nt);
}

/* ---- requests ------------------------------------------------------------------------------------ */

enum request_kind { REQUEST_REPORT, REQUEST_END, REQUEST_REPORTERS };

struct request {
    struct hf_notify *nt;
    enum request_kind kind;
};

static void submit(struct hf_notify *nt, enum request_kind kind, struct hf_slice payload)
{
    struct hf_notify_reports *r = &nt->reports;
    struct hf_slice words[] = {hf_slice_str(kind == REQUEST_REPORTERS ? HF_COMMAND_REPORTERS : HF_COMMAND_SUBSCRIBERS),
                               payload};
    struct hf_call_spec call = {.words = {words, kind == REQUEST_REPORTERS ? 1 : 2},
                                .level = HF_READ_SESSION, /* this node's state, with the earlier requests */
                                .cb = on_answer,
                                .data = &(struct request){nt, kind},
                                .data_size = sizeof(struct request)};

    if (!r->lane)
        r->lane = hf_lane_open(nt->config.dispatcher);
    r->is_busy = true;
    if (r->waiting_since_ms == 0)
        r->waiting_since_ms = nt->config.env->boot_ms(nt->config.env);
    hf_lane_call(r->lane, NULL, &call);
}

static void put_header(struct hf_buf *to, uint64_t node, uint64_t session, uint64_t number)
{
    hf_buf_put_u64(to, node);
    hf_buf_put_u64(to, session);
    hf_buf_put_u64(to, number);
}

static void make_report(struct hf_notify *nt, uint64_t node)
{
    struct hf_notify_reports *r = &nt->reports;
    struct hf_notify_topic *t;

    if (r->number == 0)
        r->session = hf_prng_next(&r->prng);
    put_header(&r->report, node, r->session, ++r->number);
    while ((t = HF_LIST_FIRST(struct hf_notify_topic, &r->queue, reported.in_queue)) != NULL &&
           r->report.len < REPORT_BYTES) {
        hf_notify_topic_put(&r->report, t);
        t->reported.is_in_state = t->n_counted != 0;
        dequeue(r, t);
        hf_notify_topic_release(nt, t);
    }
    r->report_change = t ? t->reported.change - 1 : r->change;
}

static void end_session(struct hf_notify *nt, const struct hf_notify_reporter *reporter)
{
    struct hf_buf header = {0};

    put_header(&header, reporter->node, reporter->session, 0);
    submit(nt, REQUEST_END, hf_buf_slice(&header));
    hf_buf_free(&header);
}

/* A session of an absent node, or of an earlier run of this one. */
static const struct hf_notify_reporter *find_obsolete(const struct hf_notify_reports *r, uint64_t node)
{
    for (uint32_t i = 0; i < r->n_reporters; i++) {
        const struct hf_notify_reporter *reporter = &r->reporters[i];

        if (reporter->node == node ? r->number == 0 : reporter->n_absent >= ABSENT_TICKS)
            return reporter;
    }
    return NULL;
}

static void take_reporters(struct hf_notify *nt, struct hf_slice bytes)
{
    struct hf_notify_reports *r = &nt->reports;
    struct hf_reader in = hf_reader(bytes);
    bool has_own = false;

    r->n_reporters = (uint32_t)(bytes.len / (3 * sizeof(uint64_t)));
    hf_free(r->reporters);
    r->reporters = hf_calloc(r->n_reporters + 1, sizeof *r->reporters);
    for (uint32_t i = 0; i < r->n_reporters; i++) {
        struct hf_notify_reporter *reporter = &r->reporters[i];

        reporter->node = hf_read_u64(&in);
        reporter->session = hf_read_u64(&in);
        reporter->number = hf_read_u64(&in);
        has_own = has_own || (reporter->session == r->session && reporter->number == r->number);
    }
    if (r->number != 0 && !has_own)
        lose_session(nt);
}

static void on_answer(void *data, struct hf_dispatch_req *req)
{
    const struct request *q = data;
    struct hf_notify *nt = q->nt;
    struct hf_notify_reports *r = &nt->reports;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    bool has_failed = hf_reply_first_tag(hf_dispatch_reply(req)) == HF_REPLY_ERROR;

    r->is_busy = false;
    if (!has_failed)
        r->waiting_since_ms = 0;
    if (has_failed || q->kind == REQUEST_END) {
        r->are_reporters_known = false;
    } else if (q->kind == REQUEST_REPORTERS) {
        take_reporters(nt, hf_take_bulk(&in));
    } else {
        hf_buf_free(&r->report);
        if (hf_take_int(&in) != 0)
            release_replies(r, r->report_change);
        else
            lose_session(nt);
    }
    if (!has_failed)
        schedule(nt); /* otherwise the timer or the tick tries again */
}

/* ---- what to do next ----------------------------------------------------------------------------- */

/* The reporters are read only while no report is in doubt, so this node knows what it should find about itself. */
static void start_request(struct hf_notify *nt, uint64_t node)
{
    struct hf_notify_reports *r = &nt->reports;
    const struct hf_notify_reporter *obsolete = find_obsolete(r, node);

    if (r->report.len != 0 || (!hf_list_is_empty(&r->queue) && r->are_reporters_known && !obsolete)) {
        if (r->report.len == 0)
            make_report(nt, node);
        submit(nt, REQUEST_REPORT, hf_buf_slice(&r->report));
    } else if (!r->are_reporters_known) {
        r->are_reporters_known = true; /* unless they change again meanwhile */
        submit(nt, REQUEST_REPORTERS, hf_slice(NULL, 0));
    } else if (obsolete) {
        end_session(nt, obsolete);
    }
}

static void run(struct hf_notify *nt)
{
    struct hf_notify_reports *r = &nt->reports;
    bool is_on = hf_notify_reports_are_on(nt), has_changes = !hf_list_is_empty(&r->queue) || r->report.len != 0;
    const struct hf_node_status *status = hf_notify_status(nt);
    bool can_send = is_on && hf_near_leader(status) != 0;

    if (nt->is_closing)
        return;
    r->has_news = false;
    if (can_send && !r->is_busy)
        start_request(nt, status->node_id);
    if (!has_changes || !can_send || nt->config.env->boot_ms(nt->config.env) - r->waiting_since_ms >= HOLD_MS)
        release_replies(r, r->change);
    if (has_changes && !hf_timer_is_active(&r->timer))
        nt->config.env->timer_start(nt->config.env, &r->timer, POLL_MS);
}

static void on_task(struct hf_task *task)
{
    run(task->data);
}

static void on_timer(struct hf_timer *timer)
{
    run(timer->data);
}

/* No guarantee, since another report may be in flight. But it usually keeps a client that has just disconnected out of
 * the next count. */
void hf_notify_reports_flush(struct hf_notify *nt)
{
    if (nt->reports.has_news)
        run(nt);
}

void hf_notify_reports_refresh(struct hf_notify *nt)
{
    nt->reports.are_reporters_known = false;
    schedule(nt);
}

static bool is_present(const struct hf_node_status *status, uint64_t node)
{
    for (uint32_t i = 0; i < status->n_peers; i++)
        if (status->peers[i].id == node)
            return hf_member_answers(&status->peers[i]);
    return false;
}

void hf_notify_reports_tick(struct hf_notify *nt)
{
    struct hf_notify_reports *r = &nt->reports;
    const struct hf_node_status *status = hf_notify_status(nt);

    for (uint32_t i = 0; i < r->n_reporters; i++) {
        struct hf_notify_reporter *reporter = &r->reporters[i];

        reporter->n_absent =
            hf_node_is_leader(status) && !is_present(status, reporter->node) ? reporter->n_absent + 1 : 0;
    }
    run(nt);
}

/* ---- life ---------------------------------------------------------------------------------------- */

void hf_notify_reports_open(struct hf_notify *nt)
{
    hf_prng_seed(&nt->reports.prng, ~nt->config.seed);
    nt->reports.task = (struct hf_task){.data = nt, .cb = on_task};
    nt->reports.timer = (struct hf_timer){.data = nt, .cb = on_timer};
}

void hf_notify_reports_free(struct hf_notify *nt)
{
    struct hf_notify_reports *r = &nt->reports;

    nt->config.env->unpost(nt->config.env, &r->task);
    nt->config.env->timer_stop(nt->config.env, &r->timer);
    if (r->lane)
        hf_lane_close(r->lane, NULL);
    hf_buf_free(&r->report);
    hf_free(r->reporters);
}
