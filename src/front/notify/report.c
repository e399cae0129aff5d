/* report.c: keeps this node's subscriber counts in the replicated state (types/publish.c).
 *
 * Topics whose counts have changed are queued and written to the log, one report at a time. A failed report is sent
 * again unchanged. Sessions have no lease, so nothing is written while no subscription changes. Instead the leader
 * ends the session of a node that it does not hear from, and a node that finds its session ended starts a new one
 * with all its counts.
 *
 * The reply to SUBSCRIBE or UNSUBSCRIBE is held until the report is applied, so that any later command on any node
 * sees the new count. The subscription itself takes effect immediately. If the report cannot be applied soon, the
 * reply is released anyway, because Sentinel clients subscribe precisely when there is no leader.
 *
 * The node has a session in every shard, so each state has the counts of the whole cluster
 * (R524). The sessions are independent, and a reply waits only briefly for those of other shards.
 *
 * The root makes the reports of all realms. Only the owner of a realm receives its counts, and delays its replies. */
#include "notify/internal.h"

#include "entry/level.h"
#include "local/client.h"
#include "local/route.h"

#include "base/assert.h"
#include "base/mem.h"
#include "command/hidden.h"
#include "command/status.h"
#include "command/subscription.h"
#include "store/subscribers.h"
#include "value/read.h"

#define REPORT_BYTES (256u << 10) /* a report ends with the first topic beyond this */
#define HOLD_MS      3000u        /* replies wait this long for a request to succeed */
#define POLL_MS      50u          /* while there is something to do, but no way to do it */
/* A new leader needs a moment to hear from everyone, and a broken link to come back. */
#define ABSENT_TICKS 2u

/* A node's session, as recorded in a state. */
struct reporter {
    uint64_t node, session, number;
    uint32_t n_absent; /* consecutive ticks at which this node led and did not hear from that one */
};

/* A topic whose count has yet to be reported to one shard. */
struct queued {
    struct hf_table_link link; /* with the hash of the topic */
    struct hf_list_node in_queue;
    struct hf_notify_topic *topic;
    uint64_t change; /* that queued it */
};

/* A shard that receives this node's reports. */
struct target {
    struct hf_list_node in_targets;
    struct hf_notify *nt;
    uint32_t shard;
    struct hf_lane *lane;
    bool is_busy;              /* a request is in flight */
    uint64_t waiting_since_ms; /* start of the first request since the last successful one; 0 = none */

    uint64_t node, session, number; /* of this node's last report; number 0 = no session */
    struct hf_buf report;           /* that report, until it is known to be applied */
    uint64_t report_change;         /* it covers all changes up to this one */
    uint64_t confirmed;             /* no reply waits for this shard up to this change */
    struct hf_list queue;
    struct hf_table queued;

    struct reporter *reporters;
    uint32_t n_reporters;
    bool are_reporters_known;
};

static hf_call_cb on_answer;

static void schedule(struct hf_notify *nt)
{
    if (!nt->is_closing)
        nt->config.env->post(nt->config.env, &nt->root->reports.task);
}

static bool is_own(const struct target *r)
{
    return r->shard == r->nt->shards.own;
}

static uint64_t bit_of(const struct target *r)
{
    return UINT64_C(1) << r->shard;
}

bool hf_notify_reports_are_on(struct hf_notify *nt)
{
    nt = nt->root;
    if (!nt->reports.is_on && hf_level_is_served(hf_notify_status(nt)->level)) {
        nt->reports.is_on = true;
        schedule(nt);
    }
    return nt->reports.is_on;
}

/* In Redis Cluster each node counts its own clients, and clients add the counts up. */
const struct hf_command *hf_notify_subscribers_row(struct hf_notify_conn *c, const struct hf_command *command)
{
    struct hf_notify *nt = c->nt;

    if (command->local == NULL || !(command->flags & HF_CMD_READ) || c->client->realm != 0)
        return command;
    if (c->client->is_cluster || !hf_notify_reports_are_on(nt) || hf_near_leader(hf_notify_status(nt)) == 0)
        return hf_command_local(command);
    return command;
}

/* ---- held replies -------------------------------------------------------------------------------- */

bool hf_notify_is_confirmed(const struct hf_notify *nt, uint64_t change)
{
    return change <= nt->held.confirmed;
}

static void hold_replies(struct hf_notify_conn *c)
{
    struct hf_notify_reports *r = &c->nt->root->reports;

    c->awaited.change = r->change;
    if (c->nt != c->nt->root && hf_list_is_empty(&c->nt->held.conns))
        hf_list_append(&r->holding, &c->nt->realm.in_holding);
    if (!c->awaited.is_held)
        hf_list_prepend(&c->nt->held.conns, &c->awaited.in_waiting);
    c->awaited.is_held = true;
}

void hf_notify_reports_hold(struct hf_notify_conn *c)
{
    c->nt->root->reports.change++;
    hold_replies(c);
    schedule(c->nt);
}

void hf_notify_reports_leave(struct hf_notify_conn *c)
{
    struct hf_notify *nt = c->nt;

    if (!c->awaited.is_held)
        return;
    hf_list_remove(&nt->held.conns, &c->awaited.in_waiting);
    if (nt != nt->root && hf_list_is_empty(&nt->held.conns))
        hf_list_remove(&nt->root->reports.holding, &nt->realm.in_holding);
    c->awaited.is_held = false;
}

static void release_replies(struct hf_notify *nt, uint64_t change)
{
    if (change <= nt->held.confirmed)
        return;
    nt->held.confirmed = change;
    HF_LIST_EACH_SAFE (struct hf_notify_conn, c, &nt->held.conns, awaited.in_waiting) {
        if (c->awaited.change <= change)
            hf_notify_reports_leave(c);
        c->nt->config.front->wake(c);
    }
}

/* ---- the queue ----------------------------------------------------------------------------------- */

static void enqueue(struct target *r, struct hf_notify_topic *t)
{
    struct queued *q = hf_calloc(1, sizeof *q);

    q->topic = t;
    q->change = r->nt->reports.change;
    hf_table_add(&r->queued, &q->link, t->link.hash);
    hf_list_append(&r->queue, &q->in_queue);
    t->reported.queued |= bit_of(r);
}

static void dequeue(struct target *r, struct hf_notify_topic *t)
{
    struct queued *q = hf_table_find(&r->queued, t->link.hash);

    while (q->topic != t)
        q = hf_table_find_next(&q->link);
    hf_table_remove(&r->queued, &q->link);
    hf_list_remove(&r->queue, &q->in_queue);
    hf_free(q);
    t->reported.queued &= ~bit_of(r);
}

static uint32_t count_for(const struct target *r, const struct hf_notify_topic *t)
{
    return t->nt == r->nt || t->nt->realm.feed.shard == r->shard ? t->n_counted : 0;
}

/* A topic that came and went between two reports leaves the queue, which therefore cannot grow without a leader. */
static void update_queue(struct target *r, struct hf_notify_topic *t)
{
    bool is_needed = count_for(r, t) != 0 || (t->reported.stored & bit_of(r));
    bool is_queued = (t->reported.queued & bit_of(r)) != 0;

    if (is_needed && !is_queued)
        enqueue(r, t);
    else if (!is_needed && is_queued)
        dequeue(r, t);
}

void hf_notify_reports_note(struct hf_notify_conn *c, struct hf_notify_topic *t)
{
    struct hf_notify *nt = c->nt->root;

    nt->reports.change++;
    nt->reports.has_news = true;
    HF_LIST_EACH (struct target, r, &nt->reports.targets, in_targets)
        update_queue(r, t);
    /* No client can publish in a Sentinel channel, so its count is not worth a wait for a leader that may be dead. */
    if (!c->is_closing && !hf_is_sentinel_channel(hf_notify_topic_name(t)) && hf_notify_reports_are_on(nt))
        hold_replies(c);
    schedule(nt);
}

static void requeue(void *data, struct hf_notify_topic *t)
{
    struct target *r = data;

    if (!hf_subscription_is_told(t->kind))
        return;
    t->reported.stored &= ~bit_of(r);
    update_queue(r, t);
    hf_notify_topic_release(t->nt, t);
}

/* The state has none of this node's counts, or not the expected ones. */
static void lose_session(struct target *r)
{
    r->number = 0;
    r->are_reporters_known = false;
    hf_notify_topics_visit(r->nt, requeue, r);
    HF_LIST_EACH (struct hf_notify, nt, &r->nt->realms.list, realm.in_realms)
        hf_notify_topics_visit(nt, requeue, r);
}

static void move_topic(void *data, struct hf_notify_topic *t)
{
    const struct hf_notify *root = data;

    HF_LIST_EACH (struct target, r, &root->reports.targets, in_targets)
        update_queue(r, t);
    hf_notify_topic_release(t->nt, t);
}

void hf_notify_reports_move(struct hf_notify *nt)
{
    hf_notify_topics_visit(nt, move_topic, nt->root);
    schedule(nt);
}

static void add_target(struct hf_notify *nt, uint32_t shard)
{
    struct target *r = hf_calloc(1, sizeof *r);

    r->nt = nt;
    r->shard = shard;
    hf_list_append(&nt->reports.targets, &r->in_targets);
    lose_session(r);
}

/* ---- requests ------------------------------------------------------------------------------------ */

enum request_kind { REQUEST_REPORT, REQUEST_END, REQUEST_REPORTERS };

struct request {
    struct target *target;
    enum request_kind kind;
};

static void submit(struct target *r, enum request_kind kind, struct hf_slice payload)
{
    struct hf_notify *nt = r->nt;
    struct hf_slice words[] = {hf_slice_str(kind == REQUEST_REPORTERS ? HF_COMMAND_REPORTERS : HF_COMMAND_SUBSCRIBERS),
                               payload};
    struct hf_call_spec call = {.words = {words, kind == REQUEST_REPORTERS ? 1 : 2},
                                .level = HF_READ_SESSION, /* this node's state, with the earlier requests */
                                .cb = on_answer,
                                .data = &(struct request){r, kind},
                                .data_size = sizeof(struct request)};

    if (!r->lane)
        r->lane = hf_lane_open(is_own(r) ? nt->config.dispatcher : hf_mesh_dispatcher(nt->config.mesh, r->shard));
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

static void put_count(struct target *r, const struct hf_notify_topic *t)
{
    if (t->nt == r->nt) {
        hf_notify_topic_put(&r->report, t);
        return;
    }
    hf_buf_put_u8(&r->report, (uint8_t)(HF_SUBSCRIBER_KINDS + t->kind));
    hf_buf_put_u32(&r->report, count_for(r, t));
    hf_buf_put_u32(&r->report, (uint32_t)sizeof(uint64_t) + t->len);
    hf_buf_put_u64(&r->report, t->nt->realm.feed.realm);
    hf_buf_put(&r->report, t->name, t->len);
}

static void make_report(struct target *r, uint64_t node)
{
    const struct queued *q;

    if (r->number == 0) {
        r->node = node;
        r->session = hf_prng_next(&r->nt->reports.prng);
    }
    put_header(&r->report, r->node, r->session, ++r->number);
    while ((q = HF_LIST_FIRST(struct queued, &r->queue, in_queue)) != NULL && r->report.len < REPORT_BYTES) {
        struct hf_notify_topic *t = q->topic;

        put_count(r, t);
        t->reported.stored = (t->reported.stored & ~bit_of(r)) | (count_for(r, t) != 0 ? bit_of(r) : 0);
        dequeue(r, t);
        hf_notify_topic_release(t->nt, t);
    }
    r->report_change = q ? q->change - 1 : r->nt->reports.change;
}

static void end_session(struct target *r, const struct reporter *reporter)
{
    struct hf_buf header = {0};

    put_header(&header, reporter->node, reporter->session, 0);
    submit(r, REQUEST_END, hf_buf_slice(&header));
    hf_buf_free(&header);
}

/* A session of an absent node, or of an earlier run or id of this one. A child inherits the sessions of its parent; the
 * first report replaces this node's, so that its subscribers are counted throughout. */
static const struct reporter *find_obsolete(const struct target *r, uint64_t node)
{
    for (uint32_t i = 0; i < r->n_reporters; i++) {
        const struct reporter *reporter = &r->reporters[i];

        if (reporter->node == node ? r->number == 0 && (is_own(r) || hf_list_is_empty(&r->queue))
                                   : reporter->n_absent >= ABSENT_TICKS || reporter->session == r->session)
            return reporter;
    }
    return NULL;
}

/* Absences continue, so that the sessions of all nodes of a lost machine end together. */
static void take_reporters(struct target *r, struct hf_slice bytes)
{
    struct reporter *old = r->reporters;
    uint32_t n_old = is_own(r) ? r->n_reporters : 0;
    struct hf_reader in = hf_reader(bytes);
    bool has_own = false;

    r->n_reporters = (uint32_t)(bytes.len / (3 * sizeof(uint64_t)));
    r->reporters = hf_calloc(r->n_reporters + 1, sizeof *r->reporters);
    for (uint32_t i = 0; i < r->n_reporters; i++) {
        struct reporter *reporter = &r->reporters[i];

        reporter->node = hf_read_u64(&in);
        reporter->session = hf_read_u64(&in);
        reporter->number = hf_read_u64(&in);
        has_own = has_own || (reporter->session == r->session && reporter->number == r->number);
        for (uint32_t j = 0; j < n_old; j++)
            if (old[j].session == reporter->session)
                reporter->n_absent = old[j].n_absent;
    }
    hf_free(old);
    if (r->number != 0 && !has_own)
        lose_session(r);
}

static void on_answer(void *data, struct hf_dispatch_req *req)
{
    const struct request *q = data;
    struct target *r = q->target;
    struct hf_reader in = hf_reader(hf_dispatch_reply(req));
    bool has_failed = hf_reply_first_tag(hf_dispatch_reply(req)) == HF_REPLY_ERROR;

    r->is_busy = false;
    if (!has_failed)
        r->waiting_since_ms = 0;
    if (has_failed || q->kind == REQUEST_END) {
        r->are_reporters_known = false;
    } else if (q->kind == REQUEST_REPORTERS) {
        take_reporters(r, hf_take_bulk(&in));
    } else {
        hf_buf_free(&r->report);
        if (hf_take_int(&in) == 0)
            lose_session(r);
        else if (r->report_change > r->confirmed)
            r->confirmed = r->report_change;
    }
    if (!has_failed)
        schedule(r->nt); /* otherwise the timer or the tick tries again */
}

/* ---- what to do next ----------------------------------------------------------------------------- */

/* The reporters are read only while no report is in doubt, so this node knows what it should find about itself. */
static void start_request(struct target *r, uint64_t node)
{
    const struct reporter *obsolete = find_obsolete(r, node);

    if (r->report.len != 0 || (!hf_list_is_empty(&r->queue) && r->are_reporters_known && !obsolete)) {
        if (r->report.len == 0)
            make_report(r, node);
        submit(r, REQUEST_REPORT, hf_buf_slice(&r->report));
    } else if (!r->are_reporters_known) {
        r->are_reporters_known = true; /* unless they change again meanwhile */
        submit(r, REQUEST_REPORTERS, hf_slice(NULL, 0));
    } else if (obsolete) {
        end_session(r, obsolete);
    }
}

/* Returns true if the shard lacks changes. */
static bool run_target(struct target *r, bool can_send, uint64_t node)
{
    struct hf_env *env = r->nt->config.env;
    bool has_changes = !hf_list_is_empty(&r->queue) || r->report.len != 0;

    if (can_send && !r->is_busy)
        start_request(r, node);
    if (!has_changes || !can_send ||
        env->boot_ms(env) - r->waiting_since_ms >= (is_own(r) ? HOLD_MS : HF_FOLLOW_HOLD_MS))
        r->confirmed = r->nt->reports.change;
    return has_changes;
}

static void release_realm(struct hf_notify *nt)
{
    uint64_t confirmed = nt->root->reports.change;

    /* Replies wait until the owner relays the realm, or their clients could miss a change (R607). */
    if (hf_realm_feed_is_awaited(&nt->realm.feed))
        return;
    HF_LIST_EACH (const struct target, r, &nt->root->reports.targets, in_targets)
        if (r->shard == nt->realm.feed.shard)
            confirmed = r->confirmed;
    release_replies(nt, confirmed);
}

static void run(struct hf_notify *nt)
{
    struct hf_notify_reports *all = &nt->reports;
    bool is_on = hf_notify_reports_are_on(nt), goes_on;
    const struct hf_node_status *status = hf_notify_status(nt);
    bool has_leader = hf_near_leader(status) != 0;
    uint64_t node = hf_node_number(nt->shards.own, status->node_id), confirmed;

    if (nt->is_closing)
        return;
    all->has_news = false;
    goes_on = nt->held.confirmed != all->change && hf_mesh_awaits_feeds(nt->config.mesh);
    confirmed = goes_on ? 0 : all->change;
    HF_LIST_EACH (struct target, r, &all->targets, in_targets) {
        bool can_send = is_on && (is_own(r) ? has_leader : hf_mesh_knows_leader(nt->config.mesh, r->shard));

        if (run_target(r, can_send, node) && (can_send || is_own(r)))
            goes_on = true;
        if (r->confirmed < confirmed)
            confirmed = r->confirmed;
    }
    release_replies(nt, confirmed);
    HF_LIST_EACH_SAFE (struct hf_notify, holding, &all->holding, realm.in_holding)
        release_realm(holding);
    if ((goes_on || !hf_list_is_empty(&all->holding)) && !hf_timer_is_active(&all->timer))
        nt->config.env->timer_start(nt->config.env, &all->timer, POLL_MS);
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
    HF_LIST_EACH (struct target, r, &nt->reports.targets, in_targets)
        if (is_own(r))
            r->are_reporters_known = false;
    schedule(nt);
}

void hf_notify_reports_wake(struct hf_notify *nt)
{
    for (; nt->reports.n_shards < nt->shards.n_relaying; nt->reports.n_shards++)
        if (nt->reports.n_shards != nt->shards.own)
            add_target(nt, nt->reports.n_shards);
    schedule(nt);
}

static bool is_present(const struct hf_notify *nt, const struct hf_node_status *status, uint64_t node)
{
    for (uint32_t i = 0; i < status->n_peers; i++)
        if (hf_node_number(nt->shards.own, status->peers[i].id) == node)
            return hf_member_answers(&status->peers[i]);
    return hf_mesh_has_guest(nt->config.mesh, node);
}

static void count_absences(struct target *r)
{
    const struct hf_node_status *status = hf_notify_status(r->nt);

    for (uint32_t i = 0; i < r->n_reporters; i++) {
        struct reporter *reporter = &r->reporters[i];

        reporter->n_absent =
            hf_node_is_leader(status) && !is_present(r->nt, status, reporter->node) ? reporter->n_absent + 1 : 0;
    }
}

void hf_notify_reports_tick(struct hf_notify *nt)
{
    HF_LIST_EACH (struct target, r, &nt->reports.targets, in_targets) {
        if (is_own(r) && r->n_reporters != 0)
            count_absences(r);
        else if (!is_own(r) && !r->is_busy &&
                 (nt->topics.n_here != 0 || (nt->realms.table.n != 0 && r->number != 0) ||
                  !hf_mesh_knows_leader(nt->config.mesh, r->shard)))
            r->are_reporters_known = false; /* no feed reports the end of that session, or a recovery */
    }
    run(nt);
}

/* ---- life ---------------------------------------------------------------------------------------- */

void hf_notify_reports_open(struct hf_notify *nt)
{
    hf_prng_seed(&nt->reports.prng, ~nt->config.seed);
    nt->reports.task = (struct hf_task){.data = nt, .cb = on_task};
    nt->reports.timer = (struct hf_timer){.data = nt, .cb = on_timer};
    add_target(nt, nt->shards.own);
}

void hf_notify_reports_free(struct hf_notify *nt)
{
    nt->config.env->unpost(nt->config.env, &nt->reports.task);
    nt->config.env->timer_stop(nt->config.env, &nt->reports.timer);
    HF_LIST_EACH_SAFE (struct target, r, &nt->reports.targets, in_targets) {
        if (r->lane)
            hf_lane_close(r->lane, NULL);
        HF_LIST_EACH_SAFE (struct queued, q, &r->queue, in_queue)
            hf_free(q);
        hf_table_free(&r->queued);
        hf_buf_free(&r->report);
        hf_free(r->reporters);
        hf_free(r);
    }
}
