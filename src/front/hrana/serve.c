/* serve.c: the stages of a request that need the node. Each function below ends the request or starts the next stage:
 *
 *   head -> (login, if the body is large) -> body -> login or ticket -> token -> SQL.RUN -> response */
#include "hrana/internal.h"

#include "base/base64.h"
#include "base/util.h"
#include "command/status.h"
#include "hrana/scan.h"
#include "tls/tls.h"

/* How long a session read waits for its token before it runs as a linearizable one. */
#define TOKEN_WAIT_MS "100"

static struct hf_slice field(const struct hf_hrana_conn *c, enum hf_http_field name)
{
    return hf_buf_slice(&c->call->http.fields[name]);
}

static void refuse_closed(struct hf_hrana_conn *c)
{
    hf_hrana_conn_refuse(c, 503, "CLOSED", "the node closed the connection; the request was not executed");
}

static void refuse_stranger(struct hf_hrana_conn *c)
{
    const char *protection = c->own != NULL ? hf_login_protection(hf_net_session_login(c->own->net)) : NULL;
    struct hf_slice message, code;

    if (protection == NULL) {
        hf_hrana_conn_refuse(c, 401, "NOAUTH", "authentication required: set authToken to USER:PASSWORD");
        return;
    }
    message = hf_slice_str(protection);
    code = hf_http_cut(&message, ' ');
    hf_hrana_call_refuse(c->call, hf_slice_is(code, "LOADING") ? 503 : 403, code, message);
    hf_hrana_conn_respond(c);
}

/* ---- SQL.RUN ----------------------------------------------------------------------------------------- */

/* The session that runs this request, or NULL if the node has closed it. */
static struct hf_hrana_session *session_of(const struct hf_hrana_conn *c)
{
    return c->is_in_transaction ? c->taken : c->own;
}

static void respond(struct hf_hrana_conn *c)
{
    const struct hf_hrana_exchange *x = &c->call->exchange;
    /* The error of a whole pipeline is repeated for each request. */
    size_t errors = hf_hrana_call_error(c->call).len * x->requests.len / 5;

    if (c->call->reply.len + errors + x->requests.len + x->baton.texts.len > HF_HRANA_SMALL_BYTES) {
        hf_hrana_conn_print(c);
        return;
    }
    if (hf_hrana_is_stateless(x)) /* the status depends on the results, and the loop counts it */
        hf_hrana_call_print(c->call);
    hf_hrana_conn_respond(c);
}

static void abort_stream(struct hf_sql_stream *stream)
{
    stream->transaction = HF_SQL_ABORTED;
    stream->node = stream->id = stream->turn = 0;
}

/* After a definite error the stream is as before. After UNKNOWN its transaction is given up. Some clients replace a
 * closed stream without notice, so it is closed only if the client expects no open transaction. */
static void on_results(struct hf_hrana_conn *c)
{
    struct hf_hrana_exchange *x = &c->call->exchange;
    struct hf_sql_stream *stream = &x->baton.stream;
    struct hf_hrana_session *s = session_of(c);
    bool expects_transaction = stream->transaction != HF_SQL_AUTOCOMMIT && !x->ends_transaction;
    bool is_known = hf_hrana_call_error(c->call).len != 0 ? c->outcome != HF_OUTCOME_UNKNOWN
                                                          : hf_results_stream(hf_hrana_call_results(c->call), stream);

    if (c->outcome == HF_OUTCOME_NEEDS_LOGIN) {
        hf_hrana_session_close(c->taken);
        refuse_stranger(c);
        return;
    }
    hf_hrana_session_note_token(c, s);
    x->baton.token = c->call->token;
    x->is_closed |= !is_known && !expects_transaction;
    if (is_known && !hf_hrana_is_open(stream)) {
        hf_hrana_session_release(c);
    } else if (is_known && !x->is_closed && s != NULL) {
        hf_hrana_session_park(s, x->baton.ticket);
    } else {
        hf_hrana_session_close(s);
        abort_stream(stream);
    }
    respond(c);
}

static void run(struct hf_hrana_conn *c)
{
    if (session_of(c) == NULL)
        refuse_closed(c);
    else if (!c->call->is_for_tenants && hf_net_session_realm(session_of(c)->net) != 0)
        hf_hrana_conn_refuse(c, 403, "NOPERM", "a tenant cannot use this endpoint");
    else if (c->call->dump != NULL)
        hf_hrana_download_begin(c);
    else
        hf_hrana_session_run_sql(session_of(c), on_results);
}

static void on_token(struct hf_hrana_conn *c)
{
    if (hf_hrana_call_error(c->call).len != 0)
        c->call->level = HF_READ_LINEARIZABLE;
    run(c);
}

/* A client spreads its requests over many connections, so a session read reflects all earlier responses of this port,
 * besides the token of its request and of its baton. */
static void await_token(struct hf_hrana_conn *c)
{
    uint64_t token = c->call->token > c->front->token ? c->call->token : c->front->token;

    if (c->call->exchange.step_count == 0 && c->call->dump == NULL) {
        hf_buf_free(&c->call->reply);
        respond(c);
    } else if (c->call->level != HF_READ_SESSION || token <= hf_net_session_token(c->own->net)) {
        run(c);
    } else {
        c->scratch.len = 0;
        hf_buf_printf(&c->scratch, "%llu", (unsigned long long)token);
        c->words[0] = hf_slice_str("HF.WAIT");
        c->words[1] = hf_buf_slice(&c->scratch);
        c->words[2] = hf_slice_str(TOKEN_WAIT_MS);
        hf_hrana_session_run(c->own, 3, on_token);
    }
}

/* ---- login ------------------------------------------------------------------------------------------- */

/* Reports whether the header Host has a name with a dot, as opposed to an IP address or a local name. */
static bool has_domain_name(const struct hf_hrana_conn *c)
{
    struct hf_slice rest = field(c, HF_HTTP_HOST), host = hf_http_cut(&rest, ':');
    bool has_dot = false, is_numeric = true;

    for (size_t i = 0; i < host.len; i++) {
        has_dot |= host.ptr[i] == '.';
        is_numeric &= host.ptr[i] == '.' || (host.ptr[i] >= '0' && host.ptr[i] <= '9');
    }
    return has_dot && !is_numeric;
}

/* A browser omits Origin from a GET for the page's own site, which DNS rebinding can point at this port. With TLS the
 * browser would reject the certificate. */
static bool may_be_browser(const struct hf_hrana_conn *c)
{
    return field(c, HF_HTTP_ORIGIN).len != 0 ||
           (c->call->dump != NULL && !hf_tls_is_stream(c->stream) && has_domain_name(c));
}

static void after_login(struct hf_hrana_conn *c)
{
    struct hf_hrana_session *s = c->own;

    if (s == NULL) {
        refuse_closed(c);
        return;
    }
    if (hf_net_session_needs_login(s->net)) {
        refuse_stranger(c);
        return;
    }
    s->identity.len = 0;
    hf_buf_put(&s->identity, c->identity.data, c->identity.len);
    hf_hrana_conn_set_owner(c, s);
    /* A large request waits before its body. One that continues a transaction does not get here with it. */
    c->lacks_memory = c->call->body_bytes_max == 0 && !hf_holder_may_read(&c->account.holder);
    if (c->lacks_memory)
        c->then = after_login;
    else if (c->is_complete)
        await_token(c);
    else
        hf_hrana_conn_read_body(c);
}

static void on_login(struct hf_hrana_conn *c)
{
    struct hf_slice message = hf_hrana_call_error(c->call), code = hf_http_cut(&message, ' ');

    if (code.len == 0) {
        after_login(c);
        return;
    }
    hf_hrana_call_refuse(c->call, hf_net_session_login_status(c->outcome), code, message);
    hf_hrana_conn_respond(c);
}

/* The credentials are USER:PASSWORD, or the password of `default` if it has no colon. */
static void send_password(struct hf_hrana_conn *c)
{
    struct hf_slice credentials = field(c, HF_HTTP_AUTHORIZATION), scheme = hf_http_cut(&credentials, ' ');

    c->scratch.len = 0;
    if (hf_slice_is(scheme, "Basic") && hf_base64_decode(&c->scratch, credentials)) {
        credentials = hf_buf_slice(&c->scratch);
    } else if (!hf_slice_is(scheme, "Bearer")) {
        hf_hrana_conn_refuse(c, 401, "NOAUTH", "the Authorization header must be `Bearer USER:PASSWORD` or `Basic`");
        return;
    }
    c->words[0] = hf_slice_str("AUTH");
    c->words[2] = credentials;
    c->words[1] = hf_http_cut(&c->words[2], ':');
    if (c->words[1].len == credentials.len) {
        c->words[1] = hf_slice_str("default");
        c->words[2] = credentials;
    }
    c->own->identity.len = 0;
    c->own->has_tried_password = true;
    c->own->users_era = hf_hrana_users_era(c->front);
    hf_hrana_session_run(c->own, 3, on_login);
}

/* Every request carries its credentials, so they are checked again after any change of users, also on an open
 * connection. */
static void log_in(struct hf_hrana_conn *c)
{
    bool has_password = field(c, HF_HTTP_AUTHORIZATION).len != 0, is_browser = may_be_browser(c);
    const struct hf_hrana_session *s = c->own;
    bool is_same = s != NULL && hf_hrana_session_has_identity(s, hf_buf_slice(&c->identity));
    bool is_current = s != NULL && s->users_era == hf_hrana_users_era(c->front);

    if (s == NULL || s->is_browser != is_browser || s->is_forwarded != c->call->http.is_forwarded ||
        (!has_password && (s->has_tried_password || (s->identity.len != 0 && !is_same) || !is_current))) {
        hf_hrana_session_open(c, is_browser);
        is_same = false;
    }
    if (c->own == NULL)
        hf_hrana_conn_refuse(c, 503, "OVERLOADED", "the node has too many clients or is stopping");
    else if (has_password && !(is_same && is_current))
        send_password(c);
    else
        after_login(c);
}

/* A web page can make a browser send requests to any address, and by DNS rebinding also under its own name. The
 * Origin of such a request must be the site that it is for, and it needs a user with a password. */
static bool check_origin(struct hf_hrana_conn *c)
{
    struct hf_slice site = field(c, HF_HTTP_ORIGIN), host = field(c, HF_HTTP_HOST);
    bool has_origin = site.len != 0;

    if (!may_be_browser(c))
        return true;
    (void)hf_http_cut(&site, '/');
    (void)hf_http_cut(&site, '/');
    if (has_origin && (site.len == 0 || !hf_slice_eq(site, host)))
        hf_hrana_conn_refuse(c, 403, "NOPERM", "the request comes from another site (Origin and Host differ)");
    else if (field(c, HF_HTTP_AUTHORIZATION).len == 0)
        hf_hrana_conn_refuse(
            c, 403, "NOPERM",
            has_origin
                ? "a request from a browser requires a user name and a password"
                : "a dump requires a user with a password if the URL has a domain name; otherwise use an IP address");
    else
        return true;
    return false;
}

static void find_identity(struct hf_hrana_conn *c)
{
    const struct hf_tls_certificate *certificate =
        hf_tls_is_stream(c->stream) ? hf_tls_stream_certificate(c->stream) : NULL;

    c->identity.len = 0;
    hf_buf_put_u8(&c->identity, may_be_browser(c));
    hf_buf_put_slice(&c->identity, field(c, HF_HTTP_AUTHORIZATION));
    if (certificate != NULL)
        hf_buf_put_slice(&c->identity, certificate->common_name);
}

/* ---- the request ------------------------------------------------------------------------------------- */

/* The stream must not continue as if it had no transaction. An HTTP error would prevent that too, but libSQL's Rust
 * core then keeps the baton, so that even its ROLLBACK would fail. */
static void lose_transaction(struct hf_hrana_conn *c)
{
    struct hf_hrana_exchange *x = &c->call->exchange;
    struct hf_buf head = {0};

    c->is_in_transaction = false;
    x->has_lost_transaction = true;
    abort_stream(&x->baton.stream);
    hf_pipeline_begin(&head, x->is_closed ? HF_PIPELINE_CLOSE : 0, &x->baton.stream);
    memcpy(x->pipeline.data, head.data, head.len);
    hf_buf_free(&head);
}

static void refuse_dropped_transaction(struct hf_hrana_conn *c)
{
    struct hf_hrana_baton *baton = &c->call->exchange.baton;
    struct hf_reply error = {0};

    if (hf_hrana_is_open(&baton->stream) && hf_hrana_session_take(c, baton->ticket))
        hf_hrana_session_close(c->taken);
    abort_stream(&baton->stream);
    hf_reply_error(
        &error, HF_SQL_TRANSACTION_ABORTED
        " the driver would close the stream in the middle of a "
        "transaction, so the transaction was rolled back; send ROLLBACK, and prepare statements after BEGIN");
    hf_buf_free(&c->call->reply);
    c->call->reply = error.buf;
    respond(c);
}

static void on_parsed(struct hf_hrana_conn *c)
{
    const struct hf_hrana_baton *baton = &c->call->exchange.baton;

    if (c->call->status != 0) {
        hf_hrana_conn_respond(c);
        return;
    }
    if (c->call->exchange.drops_transaction) {
        refuse_dropped_transaction(c);
        return;
    }
    c->is_in_transaction = hf_hrana_is_open(&baton->stream);
    if (c->is_in_transaction && !hf_hrana_session_take(c, baton->ticket))
        lose_transaction(c);
    if (c->is_in_transaction)
        run(c);
    else
        log_in(c);
}

/* Low disk space and a slow entry are ignored, because they affect all nodes together. */
static void check_health(struct hf_hrana_conn *c)
{
    const struct hf_local_ops *node = c->front->config.clients->node;
    const struct hf_node_status *status = node->status(node->data);

    if (status->unready & ~(uint32_t)(HF_UNREADY_DISK | HF_UNREADY_STALLED))
        hf_hrana_call_refuse(c->call, 503, hf_slice_str("NOT_READY"), hf_slice_str(status->problem));
    hf_hrana_conn_respond(c);
}

void hf_hrana_serve(struct hf_hrana_conn *c)
{
    const struct hf_hrana_call *call = c->call;

    if (call->progress == HF_HTTP_INVALID) {
        hf_hrana_conn_refuse(c, call->http.status, call->http.status == 413 ? "REQUEST_TOO_LARGE" : "PROTOCOL_ERROR",
                             call->http.fault);
        return;
    }
    if (!check_origin(c))
        return;
    find_identity(c);
    c->call->exchange.expansion_bytes_max = c->front->config.clients->config.memory_bytes_max / HF_HRANA_COPIES;
    c->is_complete = call->progress == HF_HTTP_COMPLETE;
    if (call->is_health_check && call->status == 200)
        check_health(c);
    else if (call->is_unparsed)
        hf_hrana_conn_work(c, hf_hrana_call_parse, on_parsed);
    else if (c->is_complete)
        on_parsed(c);
    else if (hf_hrana_call_is_large(call))
        log_in(c);
    else
        hf_hrana_conn_read_body(c);
}
