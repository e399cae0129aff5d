/* session.c: connections inside the process. Each has a stream that carries no bytes: it gives conn.c the usual control
 * over back-pressure and closing, while commands and replies bypass the parser and the encoder. */
#include "redis/session.h"

#include "base/assert.h"
#include "base/mem.h"
#include "redis/internal.h"
#include "sql/sql.h"
#include "tls/tls.h"

#include <stdio.h>

struct hf_net_session {
    struct hf_stream stream;
    struct hf_net_conn *conn;
    const struct hf_net_session_config *config; /* only while the session is being opened */
    const struct hf_net_session_events *events; /* NULL: the owner has closed the session */
    void *data;
    struct hf_task task;
    size_t unread;
    bool is_consumed_at_once;
    struct hf_buf certificate_name;
};

static struct hf_net_session *session_of(struct hf_stream *stream)
{
    return HF_CONTAINER_OF(stream, struct hf_net_session, stream);
}

static void on_task(struct hf_task *task)
{
    struct hf_net_session *s = task->data;

    if (!s->conn->is_closing) {
        if (s->events != NULL)
            s->events->on_ready(s->data);
        return;
    }
    if (s->events != NULL)
        s->events->on_close(s->data);
    s->stream.events->on_close(&s->stream, 0);
    hf_buf_free(&s->certificate_name);
    hf_free(s);
}

/* ---- the stream ----------------------------------------------------------------------------------- */

static size_t stream_queued(struct hf_stream *stream)
{
    return session_of(stream)->unread;
}

static size_t stream_unconfirmed(struct hf_stream *stream)
{
    (void)stream;
    return 0;
}

static void stream_read_stop(struct hf_stream *stream)
{
    (void)stream; /* hf_net_conn_take refuses commands meanwhile */
}

static void stream_read_start(struct hf_stream *stream)
{
    stream->env->post(stream->env, &session_of(stream)->task);
}

static void stream_close(struct hf_stream *stream, bool flush)
{
    (void)flush;
    stream->env->post(stream->env, &session_of(stream)->task);
}

static void stream_name(struct hf_stream *stream, bool peer, char *out, size_t cap)
{
    const struct hf_net_session_config *config = session_of(stream)->config;

    snprintf(out, cap, "%s", peer ? config->address : config->own_address);
}

/* Nothing is written, and a stream is reset only if output remains unconfirmed. */
static const struct hf_stream_ops stream_ops = {.queued = stream_queued,
                                                .unconfirmed = stream_unconfirmed,
                                                .read_stop = stream_read_stop,
                                                .read_start = stream_read_start,
                                                .close = stream_close,
                                                .name = stream_name};

/* ---- the session ---------------------------------------------------------------------------------- */

struct hf_net_session *hf_net_session_open(struct hf_net *net, const struct hf_net_session_config *config,
                                           const struct hf_net_session_events *events, void *data)
{
    struct hf_net_session *s;

    if (net->is_closing || !hf_clients_has_room(net->clients))
        return NULL;
    s = hf_malloc(sizeof *s);
    *s = (struct hf_net_session){.stream = {.ops = &stream_ops, .env = net->env},
                                 .config = config,
                                 .events = events,
                                 .data = data,
                                 .task = {.data = s, .cb = on_task}};
    s->conn = hf_net_conn_accept(net, &s->stream, s, true);
    hf_payer_take_over(hf_net_session_payer(s), s);
    s->conn->is_paced = config->is_paced;
    s->conn->login.is_for_operators = !config->serves_tenants;
    s->conn->client.lib_name = hf_strdup(config->program);
    s->conn->login.must_have_password = config->must_have_password;
    s->is_consumed_at_once = config->is_consumed_at_once;
    if (config->certificate != NULL) {
        hf_buf_put(&s->certificate_name, config->certificate->common_name.ptr, config->certificate->common_name.len);
        s->conn->client.certificate_name = hf_buf_slice(&s->certificate_name);
        s->conn->client.is_certificate_login = net->clients->config.is_certificate_login;
    }
    s->conn->login.is_remote |= config->is_forwarded;
    s->conn->login.has_certificate = config->certificate != NULL;
    if (config->is_forwarded || config->certificate != NULL)
        hf_login_reset(&s->conn->login);
    s->config = NULL;
    return s;
}

bool hf_net_session_run(struct hf_net_session *s, const struct hf_args *args)
{
    uint32_t former = hf_payer_use(s->conn->account.holder.payer);
    bool is_taken;

    HF_ASSERT(args->n != 0);
    is_taken = hf_net_conn_take(s->conn, args);
    (void)hf_payer_use(former);
    return is_taken;
}

void hf_net_session_deliver(struct hf_net_session *s, struct hf_buf *flat, enum hf_outcome outcome)
{
    if (s->events == NULL || flat->len == 0 || hf_reply_first_tag(hf_buf_slice(flat)) == HF_REPLY_PUSH)
        return;
    hf_net_conn_count_output(s->conn, flat->len);
    s->unread += s->is_consumed_at_once ? 0 : flat->len;
    s->events->on_reply(s->data, *flat, outcome);
    *flat = (struct hf_buf){0};
}

void hf_net_session_consumed(struct hf_net_session *s, size_t bytes, size_t kept_bytes)
{
    HF_ASSERT(bytes <= s->unread);
    s->unread -= bytes;
    s->conn->converted_bytes = kept_bytes;
    hf_account_update(&s->conn->account);
    if (s->unread == 0)
        s->stream.events->on_drain(&s->stream);
}

void hf_net_session_close(struct hf_net_session *s)
{
    s->events = NULL;
    s->unread = s->conn->converted_bytes = 0;
    s->stream.events->on_end(&s->stream);
}

void hf_net_session_kill(struct hf_net_session *s)
{
    s->events = NULL;
    s->conn->client.killed = true;
    hf_login_uncount(&s->conn->login);
    hf_net_conn_mark(s->conn);
}

void hf_net_session_touch(struct hf_net_session *s)
{
    s->conn->active_ms = s->stream.env->boot_ms(s->stream.env);
}

void hf_net_session_set_urgent(struct hf_net_session *s, bool is_urgent)
{
    s->conn->is_urgent = is_urgent;
}

void hf_net_session_set_level(struct hf_net_session *s, enum hf_read_level level, uint64_t bound_ms)
{
    s->conn->client.read_level = level;
    s->conn->client.bound_ms = bound_ms;
}

uint64_t hf_net_session_realm(const struct hf_net_session *s)
{
    return s->conn->client.realm;
}

uint32_t hf_net_session_payer(const struct hf_net_session *s)
{
    return s->conn->account.holder.payer;
}

bool hf_net_session_is_stalled(const struct hf_net_session *s)
{
    return s->conn->account.holder.is_stalled;
}

uint64_t hf_net_session_token(const struct hf_net_session *s)
{
    return s->conn->route != NULL ? hf_route_token(s->conn->route) : 0;
}

/* Whether the user may write some key of this kind in the SQL database of the command. */
static bool may_write_in(const struct hf_rights_user *user, const struct hf_command *row, const struct hf_args *args,
                         const char *kind)
{
    struct hf_slice name = hf_sql_database_name(args);
    char prefix[sizeof "{}:schema:" + HF_PAGES_NAME_MAX];

    if (hf_pages_is_default(name))
        return hf_rights_may_write_some(user, row, kind);
    snprintf(prefix, sizeof prefix, "{%.*s}:%s", (int)(name.len < HF_PAGES_NAME_MAX ? name.len : HF_PAGES_NAME_MAX),
             (const char *)name.ptr, kind);
    return hf_rights_may_write_some(user, row, prefix);
}

bool hf_net_session_may_try(const struct hf_net_session *s, struct hf_slice tenant, const struct hf_args *args)
{
    const struct hf_rights_user *user = s->conn->login.user;
    struct hf_reply none = {.discard = true};
    const struct hf_command *row = hf_command_resolve(args, &none);
    const struct hf_rights_tenant *t;

    if (row == NULL || user == NULL)
        return row != NULL;
    t = tenant.len != 0 ? hf_tenants_find(user->all, tenant) : NULL;
    if (tenant.ptr != NULL && (t == NULL || t->realm == 0 || !hf_tenants_may_use(user)))
        return false;
    if (strcmp(row->name, "sql.exec") == 0)
        return hf_rights_allow(user, row, args, NULL) &&
               (may_write_in(user, row, args, "table:") || may_write_in(user, row, args, "schema:"));
    if (strcmp(row->name, "hf.topic|create") == 0)
        return hf_rights_may_write_some(user, row, "topic:");
    return hf_tenants_allow_user(user, t != NULL ? t->realm : 0, row, args, NULL);
}

const struct hf_client *hf_net_session_client(const struct hf_net_session *s)
{
    return &s->conn->client;
}

const struct hf_login *hf_net_session_login(const struct hf_net_session *s)
{
    return &s->conn->login;
}

bool hf_net_session_needs_login(const struct hf_net_session *s)
{
    return hf_login_is_needed(&s->conn->login) && !s->conn->login.is_certificate_open;
}
