/* session.c: the clients inside the process that run the commands of HTTP requests and own their transactions. */
#include "hrana/internal.h"

#include "base/address.h"
#include "base/mem.h"
#include "tls/tls.h"

#include <openssl/crypto.h>

/* A parked session outlasts sql-idle-timeout by at least this time, so that a late request gets TRANSACTION_TIMEOUT. A
 * transaction that is deferred at that limit can last for a further sql-transaction-timeout. */
#define PARKED_EXTRA_MS 30000u

static void forget(struct hf_hrana_session *s)
{
    struct hf_env *env = s->front->config.env;
    struct hf_hrana_conn *c = s->conn;

    if (c == NULL)
        hf_table_remove(&s->front->parked, &s->link);
    else
        *(c->own == s ? &c->own : &c->taken) = NULL;
    env->timer_stop(env, &s->expiry);
    hf_buf_free(&s->identity);
    hf_free(s);
}

void hf_hrana_session_close(struct hf_hrana_session *s)
{
    if (s == NULL)
        return;
    hf_net_session_kill(s->net);
    forget(s);
}

/* ---- commands ---------------------------------------------------------------------------------------- */

static void deliver(struct hf_hrana_conn *c, struct hf_buf flat, enum hf_outcome outcome)
{
    hf_buf_free(&c->call->reply);
    hf_payer_take_over(c->account.holder.payer, flat.data);
    c->call->reply = flat;
    c->outcome = outcome;
    c->runner = NULL;
    hf_hrana_conn_count_memory(c);
    c->front->config.env->post(c->front->config.env, &c->task);
}

static void on_reply(void *data, struct hf_buf flat, enum hf_outcome outcome)
{
    deliver(((struct hf_hrana_session *)data)->conn, flat, outcome);
}

static void on_ready(void *data)
{
    struct hf_hrana_session *s = data;
    struct hf_hrana_conn *c = s->conn;

    if (c != NULL && c->runner == s && !c->is_sent)
        c->is_sent = hf_net_session_run(s->net, &(struct hf_args){c->words, c->word_count});
}

static void on_close(void *data)
{
    struct hf_hrana_session *s = data;
    struct hf_hrana_conn *c = s->conn;
    struct hf_reply error = {0};

    if (c != NULL && c->runner == s) {
        bool may_have_run = c->is_sent && c->words[c->word_count - 1].ptr == c->call->exchange.pipeline.data;

        hf_reply_error(&error, may_have_run
                                   ? "UNKNOWN outcome: the node closed the connection before the result arrived; the "
                                     "statements may have been executed; check before retrying"
                                   : "CLOSED the node closed the connection; the request was not executed");
        deliver(c, error.buf, may_have_run ? HF_OUTCOME_UNKNOWN : HF_OUTCOME_NO_LEADER);
    }
    forget(s);
    if (c != NULL)
        hf_hrana_conn_end(c);
}

void hf_hrana_session_run(struct hf_hrana_session *s, uint32_t word_count, hf_hrana_stage *then)
{
    struct hf_hrana_conn *c = s->conn;

    c->runner = s;
    c->word_count = word_count;
    c->then = then;
    c->is_sent = false;
    on_ready(s);
}

void hf_hrana_session_run_sql(struct hf_hrana_session *s, hf_hrana_stage *then)
{
    struct hf_hrana_conn *c = s->conn;
    const struct hf_hrana_exchange *x = &c->call->exchange;
    uint32_t n = 0;

    hf_net_session_set_level(s->net, c->call->level, c->call->bound_ms);
    /* All other writers would wait with a transaction that holds the writer. */
    hf_net_session_set_urgent(s->net, x->baton.stream.transaction == HF_SQL_OPEN_WRITE);
    c->words[n++] = hf_slice_str("SQL.RUN");
    if (x->database.len != 0) {
        c->words[n++] = hf_slice_str("DATABASE");
        c->words[n++] = hf_buf_slice(&x->database);
    }
    c->words[n++] = hf_buf_slice(&x->pipeline);
    hf_hrana_session_run(s, n, then);
}

void hf_hrana_session_note_token(struct hf_hrana_conn *c, const struct hf_hrana_session *s)
{
    if (s != NULL && hf_net_session_token(s->net) > c->front->token)
        c->front->token = hf_net_session_token(s->net);
    if (c->front->token > c->call->token)
        c->call->token = c->front->token;
}

static const struct hf_net_session_events events = {.on_reply = on_reply, .on_ready = on_ready, .on_close = on_close};

static void on_expiry(struct hf_timer *timer)
{
    hf_hrana_session_close(timer->data);
}

uint64_t hf_hrana_users_era(const struct hf_hrana *h)
{
    struct hf_rights *rights = h->config.clients->config.rights;

    return rights != NULL ? hf_rights_era(rights) + hf_rights_passwords(rights)->state.changed_index : 0;
}

void hf_hrana_session_open(struct hf_hrana_conn *c, bool is_browser)
{
    struct hf_hrana_session *s = hf_malloc(sizeof *s);
    char own_address[HF_HRANA_ADDRESS_BYTES];
    struct hf_net_session_config config = {
        .address = s->address,
        .own_address = own_address,
        .program = "hrana",
        .must_have_password = is_browser,
        .is_forwarded = c->call != NULL && c->call->http.is_forwarded,
        .serves_tenants = true,
        .is_consumed_at_once = true,
        .is_paced = true,
        .certificate = hf_tls_is_stream(c->stream) && !is_browser ? hf_tls_stream_certificate(c->stream) : NULL};

    hf_hrana_session_close(c->own);
    *s = (struct hf_hrana_session){.front = c->front,
                                   .conn = c,
                                   .users_era = hf_hrana_users_era(c->front),
                                   .is_browser = is_browser,
                                   .is_forwarded = config.is_forwarded,
                                   .expiry = {.data = s, .cb = on_expiry}};
    memcpy(s->address, c->address, sizeof s->address);
    hf_stream_name(c->stream, false, own_address, sizeof own_address);
    if (c->front->config.net != NULL)
        s->net = hf_net_session_open(c->front->config.net, &config, &events, s);
    if (s->net != NULL)
        c->own = s;
    else
        hf_free(s);
}

/* ---- open transactions ------------------------------------------------------------------------------- */

void hf_hrana_session_park(struct hf_hrana_session *s, uint64_t ticket[2])
{
    const struct hf_hrana_config *config = &s->front->config;
    uint64_t extra_ms =
        config->limits->transaction_ms > PARKED_EXTRA_MS ? config->limits->transaction_ms : PARKED_EXTRA_MS;

    *(s->conn->own == s ? &s->conn->own : &s->conn->taken) = NULL;
    s->conn = NULL;
    hf_payer_take_over(hf_net_session_payer(s->net), s);
    hf_payer_take_over(hf_net_session_payer(s->net), s->identity.data);
    for (unsigned i = 0; i < 2; i++)
        ticket[i] = s->ticket[i] = config->random();
    hf_table_add(&s->front->parked, &s->link, ticket[0]);
    config->env->timer_start(config->env, &s->expiry, config->limits->idle_ms + extra_ms);
}

bool hf_hrana_session_has_identity(const struct hf_hrana_session *s, struct hf_slice identity)
{
    return s->identity.len == identity.len && CRYPTO_memcmp(s->identity.data, identity.ptr, identity.len) == 0;
}

bool hf_hrana_session_take(struct hf_hrana_conn *c, const uint64_t ticket[2])
{
    struct hf_hrana_session *s = hf_table_find(&c->front->parked, ticket[0]);

    if (s == NULL || s->ticket[1] != ticket[1] || !hf_hrana_session_has_identity(s, hf_buf_slice(&c->identity)))
        return false;
    hf_table_remove(&c->front->parked, &s->link);
    c->front->config.env->timer_stop(c->front->config.env, &s->expiry);
    s->conn = c;
    c->taken = s;
    hf_hrana_conn_set_owner(c, s);
    return true;
}

/* A connection without a session saves a login by keeping this one, if logs would name the right host. */
void hf_hrana_session_release(struct hf_hrana_conn *c)
{
    if (c->taken == NULL)
        return;
    if (c->own == NULL && hf_slice_eq(hf_address_host(c->address), hf_address_host(c->taken->address))) {
        c->own = c->taken;
        c->taken = NULL;
    }
    hf_hrana_session_close(c->taken);
}
