/* login.c: the part of logins that is specific to the Redis front: submitting the news query (client/client.h), realms,
 * and closing the connections that exceed a limit, or that a change of users or passwords no longer allows. */
#include "redis/internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "local/client.h"

#include <inttypes.h>

void hf_net_login_ask_leader(struct hf_net_conn *c)
{
    struct hf_net_request *request = hf_net_request_new(c, NULL, 0, sizeof(struct hf_login_words));

    request->is_own = true;
    request->req.user = NULL;
    request->is_for_shard_0 = hf_login_query(&c->login, (void *)request->req.args.at, &request->req);
    hf_net_request_submit(c, request, true);
}

bool hf_net_login_is_excess(struct hf_net_conn *c, const struct hf_command *command, struct hf_reply *reply)
{
    const char *message;

    /* A large HTTP request logs in with a second session to continue a transaction, which must work at the limit. */
    if (c->session != NULL && (command->flags & HF_CMD_NO_AUTH))
        return false;
    message = hf_login_enter(&c->login, c->session != NULL ? NULL : command);
    if (message == NULL)
        return false;
    hf_reply_free(reply);
    hf_reply_errorf(reply, "%s %s", c->session != NULL ? "OVERLOADED" : "ERR", message);
    c->client.close_after_reply = true;
    return true;
}

void hf_net_login_on_excess(struct hf_login *l)
{
    struct hf_net_conn *c = HF_CONTAINER_OF(l, struct hf_net_conn, login);
    struct hf_reply reply = {0};

    c->client.killed |= c->session != NULL; /* its owner expects no reply */
    if (c->client.killed) {
        hf_net_conn_mark(c);
        return;
    }
    hf_reply_error(&reply, "ERR " HF_CLIENTS_FULL);
    c->client.close_after_reply = true;
    hf_net_request_answer(c, &reply, HF_OUTCOME_OVERLOADED, false);
    hf_reply_free(&reply);
}

enum hf_client_use hf_net_login_use_of(struct hf_login *l)
{
    struct hf_net_conn *c = HF_CONTAINER_OF(l, struct hf_net_conn, login);

    if (c->head != NULL || c->sync != NULL || hf_net_conn_input_bytes(c) + hf_net_conn_unread(c) != 0)
        return HF_USE_REQUEST;
    return c->txn != NULL || c->has_sql_writer || c->notify.n_subscriptions != 0 || c->client.is_monitor ? HF_USE_STATE
                                                                                                         : HF_USE_IDLE;
}

/* R596. Only a late login by a certificate can find commands in flight. */
void hf_net_login_on_realm_change(struct hf_login *l)
{
    struct hf_net_conn *c = HF_CONTAINER_OF(l, struct hf_net_conn, login);

    if (c->head != NULL) {
        c->client.killed = true;
        hf_net_conn_mark(c);
    } else {
        hf_net_requests_drop(c); /* closes the route, and with it an SQL transaction */
    }
    c->client.database = 0;
    c->client.is_monitor = c->has_sql_writer = false;
    hf_net_monitor_update(c);
    hf_client_drop_fieldsets(&c->client);
    hf_net_multi_forget(c);
    hf_notify_reset(&c->notify);
}

void hf_net_login_on_realm_end(struct hf_login *l)
{
    struct hf_net_conn *c = HF_CONTAINER_OF(l, struct hf_net_conn, login);

    c->net->have_rights_changed |= l->is_for_operators; /* for leave_dead_realm */
    hf_net_conn_mark(c);
}

/* Each request of the web interface names its tenant (R673), so a connection without state keeps its login. */
static void leave_dead_realm(struct hf_net_conn *c)
{
    bool has_state = c->head != NULL || c->txn != NULL || c->client.database != 0 || c->has_sql_writer;

    if (c->client.tenant == NULL || c->client.tenant->realm == c->client.realm)
        return;
    if (has_state || hf_login_use(&c->login, hf_slice(NULL, 0), 0) != NULL)
        c->client.killed = true;
    hf_net_conn_mark(c);
}

struct hf_net_request *hf_net_login_info(struct hf_net_conn *c, const struct hf_args *args)
{
    const struct hf_node_status *status = c->net->ops.status(c->net->ops.data);
    uint64_t limit = c->client.tenant->limits.rates.connections;
    struct hf_args words = {hf_malloc((args->n + 1) * sizeof *args->at), args->n + 1};
    struct hf_net_request *request;
    struct hf_buf facts = {0};

    hf_buf_put_u64(&facts, status->uptime_ms);
    hf_buf_put_u32(&facts, status->sqlite_version);
    hf_buf_put_u32(&facts, hf_login_count_realm(&c->login));
    hf_buf_put_u64(&facts, limit != 0 ? hf_min_u64(limit, status->maxclients) : status->maxclients);
    hf_buf_put_slice(&facts, hf_slice_str(status->cluster_id));
    memcpy(words.at + 1, args->at, args->n * sizeof *args->at);
    words.at[0] = hf_slice_str(HF_COMMAND_REALM_INFO);
    words.at[1] = hf_buf_slice(&facts);
    request = hf_net_request_copy(c, hf_command_internal(words.at[0]), &words);
    request->req.level = HF_READ_SESSION;
    hf_buf_free(&facts);
    hf_free(words.at);
    return request;
}

void hf_net_login_put_address(const struct hf_net_conn *c, struct hf_buf *out)
{
    if (c->client.tenant != NULL)
        hf_buf_printf(out, "%.*s@", (int)c->client.tenant->name_len, (const char *)c->client.tenant->name);
    hf_buf_put(out, c->client.addr, strlen(c->client.addr));
}

void hf_net_admit(struct hf_net *net)
{
    HF_LIST_EACH (struct hf_net_conn, c, &net->conns, in_conns) {
        if (hf_login_readmit(&c->login) && !c->client.authenticated &&
            (hf_client_listens(&c->client) || c->client.tracking.flags != 0 || c->client.is_monitor))
            c->client.killed = true;
        hf_net_conn_mark(c);
    }
}

static void close_revoked(struct hf_net_conn *c)
{
    HF_LOG_INFO("net", "client closed: its user was deleted, or may no longer use its channels or MONITOR",
                "client=%" PRIu64 " addr=%s", c->client.id, c->client.addr);
    c->client.killed = true;
    hf_net_conn_mark(c);
}

void hf_net_login_look(struct hf_net *net)
{
    net->have_rights_changed = false;
    HF_LIST_EACH (struct hf_net_conn, c, &net->conns, in_conns) {
        const struct hf_rights_user *user = c->login.user;

        if (c->login.is_for_operators)
            leave_dead_realm(c);
        if (!hf_login_has_changed(&c->login) || user->may_all)
            continue;
        if (user->acl == NULL || (user->tenant != c->client.tenant && !hf_tenants_may_use(user)) ||
            (c->client.is_monitor && !hf_net_monitor_is_allowed(c))) {
            close_revoked(c);
        } else if (c->notify.n_subscriptions != 0) {
            c->must_check_channels = true;
            hf_net_conn_mark(c);
        }
    }
}

bool hf_net_login_check_channels(struct hf_net_conn *c)
{
    const struct hf_rights_user *user = c->login.user;

    if (c->client.killed)
        return false;
    if (user != NULL && !user->may_all && (user->acl == NULL || !hf_notify_may_listen(&c->notify, user->acl)))
        close_revoked(c);
    else
        c->must_check_channels = false;
    return !c->client.killed;
}

static void on_change(void *data)
{
    struct hf_net *net = data;

    net->have_rights_changed = true;
    net->env->post(net->env, &net->task);
}

void hf_net_login_open(struct hf_net *net)
{
    if (net->clients->config.rights)
        hf_rights_on_change(net->clients->config.rights, on_change, net);
}
