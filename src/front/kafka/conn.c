/* conn.c: one Kafka connection. Its decoded requests wait in a queue until they may start as calls.
 * Responses leave in the order of the calls. Reading pauses while the queue is full, and no call starts while the
 * client has much to read, so the memory of a connection is bounded. */
#include "kafka/internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "kafka/fetch_session.h"

#include <inttypes.h>

#define QUEUED_BYTES_MAX (256u << 10) /* the memory of requests that wait */
#define CALL_BYTES_MAX   (8u << 20)   /* the frames of pipelined calls */
#define UNREAD_BYTES_MAX (256u << 10)
#define CALLS_A_WAKE     64u
#define TASK_ITEMS       32u /* of a stint */
#define ITEM_BYTES       16u
/* How long a client may be silent in the middle of a frame, or leave its responses unread. */
#define STALLED_MS 120000u
/* How long a client that has closed its side may wait for a response. */
#define ENDED_MS 10000u
/* The same if its last request waits for records or for a group. */
#define ENDED_BLOCKED_MS 1000u

static void note_activity(struct hf_kafka_conn *c)
{
    c->active_ms = c->session.env->boot_ms(c->session.env);
}

void hf_kafka_conn_wake(struct hf_kafka_conn *c)
{
    if (!c->is_closing)
        c->session.env->post(c->session.env, &c->task);
}

bool hf_kafka_conn_is_blocked(const struct hf_kafka_conn *c)
{
    return hf_route_is_blocked(c->route) || (c->first_call != NULL && c->first_call->state == HF_KAFKA_WAITING);
}

size_t hf_kafka_conn_input_bytes(const struct hf_kafka_conn *c)
{
    size_t bytes = c->waiting_bytes + c->call_bytes + hf_codec_buffered(c->stream) + c->account.reserved;

    for (const struct hf_kafka_flight *f = c->first_call; f != NULL; f = f->next)
        if (f->state != HF_KAFKA_WORKING) /* the worker may be allocating */
            bytes += f->call.arena.bytes + f->kept_arena.bytes;
    return bytes;
}

void hf_kafka_conn_complain(struct hf_kafka_conn *c, const char *problem, int key, int version)
{
    hf_counter_add(c->kafka->protocol_errors, 1);
    if (hf_kafka_may_warn(c->kafka))
        HF_LOG_WARN("kafka", "client closed", "problem=\"%s\" client=%" PRIu64 " addr=%s api_key=%d api_version=%d",
                    problem, c->session.client.id, c->session.client.addr, key, version);
}

/* ---- maxmemory-clients ---------------------------------------------------------------------------- */

/* The stream keeps all of a response until the kernel has accepted its end. */
static size_t measure(struct hf_account *a)
{
    const struct hf_kafka_conn *c = HF_CONTAINER_OF(a, struct hf_kafka_conn, account);
    size_t output = hf_stream_peek_queued(c->stream);

    if (output != 0 && output < c->largest_response_bytes)
        output = c->largest_response_bytes;
    return output + (c->is_closing ? a->reserved : hf_kafka_conn_input_bytes(c));
}

static void evict(struct hf_account *a)
{
    hf_stream_close(HF_CONTAINER_OF(a, struct hf_kafka_conn, account)->stream, false);
}

static const struct hf_rights_user *user_of(struct hf_account *a)
{
    return hf_login_user(&HF_CONTAINER_OF(a, struct hf_kafka_conn, account)->session.login);
}

static bool is_busy(struct hf_account *a)
{
    const struct hf_kafka_conn *c = HF_CONTAINER_OF(a, struct hf_kafka_conn, account);

    if (c->is_closing)
        return false;
    return c->first_call != NULL ? !hf_kafka_conn_is_blocked(c)
                                 : c->first_waiting != NULL && hf_stream_peek_queued(c->stream) == 0 &&
                                       !hf_login_is_throttled(&c->session.login);
}

static void resume(struct hf_account *a)
{
    hf_kafka_conn_wake(HF_CONTAINER_OF(a, struct hf_kafka_conn, account));
}

static const struct hf_account_ops account_ops = {"kafka", measure, evict, user_of, is_busy, resume};

/* The protocol has no error for a request that was not read. Earlier requests receive their responses first. */
static void reserve_frame(struct hf_kafka_conn *c)
{
    enum hf_room room = hf_account_reserve(&c->account, c->notice->size);

    if (room == HF_ROOM_WAIT)
        return;
    if (room == HF_ROOM_GRANTED) {
        hf_codec_send(c->stream, &c->notice->message);
    } else {
        hf_kafka_call_free(c->notice);
        hf_counter_add(c->session.clients->output_limit, 1);
        c->stale.has_closed = true;
    }
    c->notice = NULL;
}

/* ---- input ---------------------------------------------------------------------------------------- */

static void pause_if_full(struct hf_kafka_conn *c)
{
    bool is_full = c->waiting_bytes >= QUEUED_BYTES_MAX || c->session.clients->config.is_held ||
                   !hf_holder_may_read(&c->account.holder);

    if (is_full && !c->is_paused) {
        hf_stream_read_stop(c->stream);
    } else if (!is_full && c->is_paused) {
        hf_stream_read_start(c->stream);
        note_activity(c);
    }
    c->is_paused = is_full;
}

static const char *explain_length(uint32_t size, bool is_stranger)
{
    uint32_t first_byte = size >> 24;

    if (size >> 16 == 0x1603)
        return "it uses TLS on a port without TLS";
    if (first_byte == '*' || (first_byte >= 'A' && first_byte <= 'Z'))
        return "it does not speak Kafka's protocol";
    return is_stranger ? "its request is too large for a client that has not authenticated"
                       : "its request is too large";
}

static void on_message(struct hf_stream *s, struct hf_message *m)
{
    struct hf_kafka_conn *c = s->data;
    struct hf_kafka_flight *f = hf_kafka_flight_in(m);
    bool is_stranger = f->size > HF_KAFKA_STRANGER_REQUEST_BYTES_MAX && hf_login_is_needed(&c->session.login);

    if (is_stranger || f->size > HF_KAFKA_REQUEST_BYTES_MAX) {
        hf_kafka_conn_complain(c, explain_length(f->size, is_stranger), -1, -1);
        hf_kafka_call_free(f);
        hf_kafka_conn_close(c, true);
        return;
    }
    if (f->is_notice) {
        c->notice = f;
        hf_kafka_conn_wake(c);
        return;
    }
    c->account.reserved = 0;
    note_activity(c);
    f->stale = hf_stale_new_request(c->session.broker);
    *(c->first_waiting != NULL ? &c->last_waiting->next : &c->first_waiting) = f;
    c->last_waiting = f;
    c->waiting_bytes += m->bytes;
    c->n_flights++;
    hf_kafka_conn_wake(c);
    pause_if_full(c);
}

/* ---- calls ---------------------------------------------------------------------------------------- */

static bool is_pipelined(const struct hf_kafka_api *api)
{
    return api != NULL && (api->flags & HF_KAFKA_PIPELINED) != 0;
}

static bool is_stopping(const struct hf_kafka_conn *c)
{
    return c->kafka->done != NULL;
}

/* on_drain follows if it returns true. */
static bool has_much_unread(const struct hf_kafka_conn *c)
{
    return hf_stream_peek_queued(c->stream) > UNREAD_BYTES_MAX && hf_stream_queued(c->stream) > UNREAD_BYTES_MAX;
}

static bool may_start(struct hf_kafka_conn *c)
{
    const struct hf_kafka_flight *last = c->last_call;

    if (c->first_waiting == NULL || is_stopping(c) || c->session.clients->config.is_held || has_much_unread(c) ||
        !hf_holder_may_read(&c->account.holder))
        return false;
    if (c->first_call == NULL)
        return true;
    /* A split can refuse a batch, and a later request must not overtake its repetition. */
    if (c->session.n_moving != 0 || c->kafka->shards.is_parent)
        return false;
    if (!is_pipelined(last->call.api) || last->call.closes ||
        (last->state != HF_KAFKA_SUBMITTED && last->state != HF_KAFKA_ANSWERED))
        return false;
    if (c->call_bytes > HF_ACCOUNT_PRESSED_BYTES && hf_account_is_pressed(&c->account))
        return false;
    return c->call_bytes < CALL_BYTES_MAX && is_pipelined(c->first_waiting->call.api);
}

static void start_call(struct hf_kafka_conn *c)
{
    struct hf_kafka_flight *f = c->first_waiting;

    c->first_waiting = f->next;
    c->waiting_bytes -= f->message.bytes;
    c->call_bytes += f->size;
    f->next = NULL;
    f->conn = c;
    f->call.session = &c->session;
    f->call.number = ++c->session.client.commands;
    c->session.client.last_command_ms = c->active_ms;
    *(c->first_call != NULL ? &c->last_call->next : &c->first_call) = f;
    c->last_call = f;
    hf_kafka_call_start(f);
}

/* Returns false if a call has asked to close the connection. */
static bool send_responses(struct hf_kafka_conn *c)
{
    struct hf_message *first = NULL, **last = &first;
    struct hf_kafka_flight *f;
    bool closes = false;

    while (!closes && (f = c->first_call) != NULL && f->state == HF_KAFKA_ANSWERED) {
        hf_kafka_call_conclude(f);
        if (f->message.bytes > c->largest_response_bytes || (first == NULL && hf_stream_peek_queued(c->stream) == 0))
            c->largest_response_bytes = f->message.bytes;
        closes = f->call.closes;
        c->first_call = f->next;
        c->call_bytes -= f->size;
        c->n_flights--;
        *last = &f->message;
        last = &f->message.next;
    }
    if (first != NULL) {
        hf_codec_send(c->stream, first);
        note_activity(c);
        if (c->first_call != NULL)
            hf_kafka_wake(&c->first_call->call);
    }
    return !closes;
}

static bool has_lost_user(const struct hf_kafka_conn *c)
{
    return c->session.login.user != NULL && c->session.login.user->acl == NULL;
}

static void resume_woken(struct hf_kafka_conn *c)
{
    c->has_woken = false;
    for (struct hf_kafka_flight *f = c->first_call; f != NULL; f = f->next)
        if (f->is_woken)
            hf_kafka_call_resume(f);
}

static bool attend(struct hf_chore *chore)
{
    struct hf_kafka_conn *c = HF_CONTAINER_OF(chore, struct hf_kafka_conn, chore);
    uint32_t former = hf_payer_use(c->account.holder.payer);
    bool is_open = !c->session.client.killed && !has_lost_user(c);

    if (is_open && c->has_woken)
        resume_woken(c);
    is_open = is_open && send_responses(c);
    hf_account_update(&c->account);
    is_open &= !c->account.is_evicted;
    if (is_open && c->notice != NULL)
        reserve_frame(c);
    for (unsigned n = 0; is_open && may_start(c); n++) {
        if (n == CALLS_A_WAKE) {
            hf_kafka_conn_wake(c);
            break;
        }
        if (hf_login_is_limited(&c->session.login) && !hf_kafka_rates_admit(c))
            break;
        start_call(c);
    }
    if (!is_open)
        hf_kafka_conn_close(c, false);
    else if (c->stale.has_closed && c->first_waiting == NULL && c->first_call == NULL)
        hf_kafka_conn_close(c, true);
    else
        pause_if_full(c);
    (void)hf_payer_use(former);
    return true;
}

static struct hf_dispatcher *dispatcher_of(const struct hf_kafka_conn *c)
{
    return hf_broker_parts(c->session.broker)->dispatcher;
}

/* The work grows with the partitions of a request, and so with its size, except for the records of a producer. */
static void on_task(struct hf_task *task)
{
    struct hf_kafka_conn *c = task->data;
    const struct hf_kafka_flight *f = c->first_call != NULL ? c->first_call : c->first_waiting;
    uint64_t realm = c->session.client.realm,
             items = f != NULL && !is_pipelined(f->call.api) ? f->size / ITEM_BYTES : 0;

    c->chore.realm = items != 0 ? realm : 0;
    if (!hf_chore_defer(dispatcher_of(c), &c->chore, hf_chore_account(realm, c->session.login.user),
                        TASK_ITEMS + items))
        (void)attend(&c->chore);
}

static void kill_client(struct hf_login *l)
{
    l->client->killed = true;
    hf_kafka_conn_wake(HF_CONTAINER_OF(l, struct hf_kafka_conn, session.login));
}

/* on_end does not arrive while the queue of requests is full. */
static bool is_abandoned(struct hf_kafka_conn *c, uint64_t quiet_ms)
{
    bool is_blocked = hf_kafka_conn_is_blocked(c);

    if (c->session.n_moving != 0) /* such a call has a deadline, and its records may need no response */
        return false;
    if (quiet_ms < (is_blocked && c->first_waiting == NULL ? ENDED_BLOCKED_MS : ENDED_MS))
        return false;
    return c->stale.has_closed || ((is_blocked || hf_login_is_throttled(&c->session.login)) &&
                                   c->first_waiting != NULL && hf_clients_has_hung_up(c->stream));
}

void hf_kafka_conn_tick(struct hf_kafka_conn *c, uint64_t now_ms)
{
    uint64_t quiet_ms = now_ms > c->active_ms ? now_ms - c->active_ms : 0, idle_ms = c->kafka->config.idle_timeout_ms;
    size_t unread = hf_stream_peek_queued(c->stream);
    uint64_t received = hf_codec_received(c->stream);
    bool is_reading = !c->is_paused && c->n_flights < HF_KAFKA_FLIGHTS_MAX;
    bool is_stalled = (is_reading && hf_codec_buffered(c->stream) != 0) || unread != 0;

    hf_account_tick(&c->account);
    if (hf_account_is_waiting(&c->account) || unread != c->unread_at_tick || received != c->received_at_tick ||
        (hf_login_is_throttled(&c->session.login) && !c->stale.has_closed && !hf_clients_has_hung_up(c->stream))) {
        c->unread_at_tick = unread;
        c->received_at_tick = received;
        c->active_ms = now_ms;
        quiet_ms = 0;
    }
    if (hf_login_is_overdue(&c->session.login, now_ms) || has_lost_user(c) || (is_stalled && quiet_ms >= STALLED_MS) ||
        is_abandoned(c, quiet_ms) || (idle_ms != 0 && c->first_call == NULL && quiet_ms >= idle_ms))
        kill_client(&c->session.login); /* thousands may be due */
    else if (c->stale.is_refused)       /* only a new connection proves that a request is new */
        hf_kafka_conn_wind_down(c);
}

/* A producer would repeat an append whose response it has not seen. Some clients also discard a response that arrives
 * together with the end of the connection, so that follows one tick later. */
void hf_kafka_conn_wind_down(struct hf_kafka_conn *c)
{
    if (c->is_settled)
        hf_kafka_conn_close(c, true);
    else
        c->is_settled = c->first_call == NULL || !is_pipelined(c->first_call->call.api);
}

/* ---- life ----------------------------------------------------------------------------------------- */

/* Frees all but the stream. Calls that the route or the worker has are freed when they return. */
static void leave(struct hf_kafka_conn *c)
{
    c->is_closing = true;
    c->session.env->unpost(c->session.env, &c->task);
    hf_chore_cancel(dispatcher_of(c), &c->chore);
    for (struct hf_kafka_flight *f = c->first_call, *next; f != NULL; f = next) {
        next = f->next;
        hf_kafka_call_abandon(f);
    }
    hf_route_close(c->route, hf_kafka_call_release);
    for (struct hf_kafka_flight *f = c->first_waiting, *next; f != NULL; f = next) {
        next = f->next;
        hf_kafka_call_free(f);
    }
    if (c->notice != NULL)
        hf_kafka_call_free(c->notice);
    hf_fetch_sessions_leave(c);
    hf_login_leave(&c->session.login);
    hf_gauge_add(c->kafka->connected, -1);
    hf_list_remove(&c->kafka->conns, &c->in_conns);
}

void hf_kafka_conn_close(struct hf_kafka_conn *c, bool sends_answered)
{
    if (c->is_closing)
        return;
    if (sends_answered)
        (void)send_responses(c);
    leave(c);
    hf_stream_close(c->stream, true);
}

static void on_drain(struct hf_stream *s)
{
    hf_kafka_conn_wake(s->data);
}

static void on_admitted(struct hf_login *l)
{
    hf_kafka_conn_wake(HF_CONTAINER_OF(l, struct hf_kafka_conn, session.login));
}

static enum hf_client_use use_of(struct hf_login *l)
{
    const struct hf_kafka_conn *c = HF_CONTAINER_OF(l, struct hf_kafka_conn, session.login);

    return c->first_call != NULL || c->first_waiting != NULL || hf_stream_peek_queued(c->stream) != 0 ? HF_USE_REQUEST
                                                                                                      : HF_USE_IDLE;
}

/* Requests that have arrived still run: a producer with acks 0 closes as soon as it has sent its last one. */
static void on_end(struct hf_stream *s)
{
    struct hf_kafka_conn *c = s->data;

    c->stale.has_closed = true;
    note_activity(c);
    hf_kafka_conn_wake(c);
}

static void on_close(struct hf_stream *s, int rc)
{
    struct hf_kafka_conn *c = s->data;
    struct hf_kafka *kafka = c->kafka;

    (void)rc;
    if (!c->is_closing)
        leave(c);
    hf_account_close(&c->account);
    hf_login_free(&c->session.login);
    hf_free(c->session.sasl);
    hf_free(c);
    hf_kafka_stream_gone(kafka);
}

static const struct hf_stream_events events = {
    .on_message = on_message, .on_drain = on_drain, .on_close = on_close, .on_end = on_end};

void hf_kafka_conn_accept(struct hf_kafka *kafka, enum hf_kafka_listener listener, struct hf_stream *s)
{
    const struct hf_broker_parts *parts = hf_broker_parts(kafka->common.broker);
    uint64_t committed = hf_consensus_deliverable_index(parts->consensus) << 16 | 0xffff;
    struct hf_kafka_conn *c = hf_malloc(sizeof *c);

    *c = (struct hf_kafka_conn){.session = kafka->common,
                                .kafka = kafka,
                                .route = hf_route_open(kafka->router),
                                .task = {.data = c, .cb = on_task},
                                .chore.run = attend,
                                .listener = listener,
                                .stale = hf_stale_new_client(kafka->common.broker)};
    c->seen_revision = committed > kafka->noted_revision ? committed : kafka->noted_revision;
    hf_route_set_guard(c->route, hf_kafka_call_guard);
    c->stream = hf_kafka_wire_attach(c, s, &events);
    c->session.login.on_admitted = on_admitted;
    c->session.login.on_realm_end = c->session.login.on_excess = kill_client;
    c->session.login.use_of = use_of;
    hf_login_open(&c->session.login, c->session.clients, &c->session.client, c->stream);
    hf_account_open(&c->account, c->session.clients, &account_ops, c->session.client.addr);
    hf_codec_set_payer(c->stream, c->account.holder.payer);
    hf_payer_take_over(c->account.holder.payer, c);
    hf_route_set_holder(c->route, &c->account.holder);
    note_activity(c);
    hf_list_prepend(&kafka->conns, &c->in_conns);
    kafka->n_streams++;
    hf_gauge_add(kafka->connected, 1);
}
