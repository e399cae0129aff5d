/* login.c: who a client is, and what it may do.
 *
 * A connection is of one user: `default` until it says another one. The users are those that this node knows
 * (acl/rights.h). Before a password is judged, a command is refused, or a certificate is taken for nobody's, the leader
 * is asked whether there is news: rights that were just granted or revoked may not have reached this node. A
 * node without a usable state refuses a login unless another member has supplied users that are as recent.
 *
 * Until a leader has confirmed that no password is needed, a client that has given none cannot change anything.
 *
 * When the rights change, each connection is looked at once: those of a deleted user are closed, and those that listen
 * to what their user may not hear any more. Commands under way are dispatch's (dispatch/rights.c). */
#include "redis/internal.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/hidden.h"
#include "command/local_ops.h"
#include "command/status.h"

#include <inttypes.h>

#define NEWS_WAIT_MS 2000u

#define ERR_UNCONFIRMED                                                                                                \
    "NOLEADER No leader has reported to this node whether clients need a password; the command was not executed"
#define ERR_CATCHING_UP                                                                                                \
    "LOADING This node has not caught up with the users of its cluster; the command was not executed"

static struct hf_rights_user *default_user(const struct hf_net *net)
{
    return hf_rights_find(net->config.rights, hf_slice_str("default"));
}

bool hf_net_needs_login(const struct hf_net *net)
{
    const struct hf_local_ops *node = net->ops_data.node;
    const struct hf_rights_user *user;

    if (node->auth_required != NULL && node->auth_required(node->data))
        return true;
    if (net->config.rights == NULL)
        return false;
    user = default_user(net);
    return !hf_acl_user_is_on(user->acl) || hf_acl_user_needs_password(user->acl);
}

static void become(struct hf_net_conn *c, struct hf_rights_user *user)
{
    struct hf_rights_user *before = c->user;

    c->user = hf_rights_hold(user);
    c->client.user = hf_rights_name(user);
    c->rights_seen = user->changed;
    if (before)
        hf_rights_release(before);
}

/* It is whom its certificate names, if that is a user who is on. */
static void login_by_certificate(struct hf_net_conn *c)
{
    struct hf_rights_user *user;

    user = hf_rights_find(c->net->config.rights, c->client.certificate_name);
    if (user == NULL || !hf_acl_user_is_on(user->acl))
        return;
    become(c, user);
    c->client.authenticated = true;
    c->is_certificate_open = false;
    if (hf_audit_wants(HF_AUDIT_LOGIN))
        hf_net_audit_login(c, c->client.user, true, true);
}

void hf_net_login_begin(struct hf_net_conn *c)
{
    c->client.user = hf_slice_str("default");
    c->client.authenticated = !hf_net_needs_login(c->net);
    if (c->net->config.rights == NULL)
        return;
    become(c, default_user(c->net));
    c->is_certificate_open = c->client.is_certificate_login;
    if (c->is_certificate_open && !c->net->config.is_held) /* until then not all users may be known */
        login_by_certificate(c);
}

void hf_net_login_again(struct hf_net_conn *c)
{
    hf_net_login_begin(c);
    c->has_asked = false;
    if (!c->client.authenticated && (hf_client_listens(&c->client) || c->client.tracking.flags != 0))
        c->client.killed = true;
}

void hf_net_login_end(struct hf_net_conn *c)
{
    if (c->user)
        hf_rights_release(c->user);
    c->user = NULL;
    c->client.user = hf_slice(NULL, 0);
}

/* The passwords of the settings are those of `default`, besides the ones that ACL SETUSER gave it. */
static bool is_right(const struct hf_net *net, const struct hf_rights_user *user, struct hf_slice password)
{
    const struct hf_local_ops *node = net->ops_data.node;
    bool is_default = hf_rights_is_default(user), has_setting = node->auth_required && node->auth_required(node->data);

    if (is_default && has_setting) {
        bool is_own = node->auth(node->data, hf_rights_name(user), password) &&
                      !hf_rights_is_revoked(net->config.rights, password);
        bool is_users = hf_acl_user_needs_password(user->acl) && hf_acl_user_takes(user->acl, password);

        return hf_acl_user_is_on(user->acl) && (is_own || is_users);
    }
    return hf_acl_user_takes(user->acl, password);
}

/* The user, when name and password are right. */
static struct hf_rights_user *judge(const struct hf_net *net, struct hf_slice name, struct hf_slice password)
{
    struct hf_rights_user *user = hf_rights_find(net->config.rights, name), *any = default_user(net);

    if (user)
        return is_right(net, user, password) ? user : NULL;
    (void)is_right(net, any, password); /* takes as long */
    return NULL;
}

static bool is_known(const struct hf_net *net, struct hf_slice name)
{
    return net->config.rights ? hf_rights_find(net->config.rights, name) != NULL
                              : hf_slice_eq(name, hf_slice_str("default"));
}

bool hf_net_login(struct hf_net *net, struct hf_client *client, struct hf_slice name, struct hf_slice password)
{
    const struct hf_local_ops *node = net->ops_data.node;
    struct hf_net_conn *c = HF_CONTAINER_OF(client, struct hf_net_conn, client);
    struct hf_rights_user *user = NULL;
    bool is_in;

    if (net->config.rights)
        user = judge(net, name, password);
    is_in = net->config.rights ? user != NULL : node->auth(node->data, name, password);
    if (user)
        become(c, user);
    c->is_certificate_open = c->is_certificate_open && !is_in;
    client->authenticated = client->authenticated || is_in;
    if (!is_in)
        hf_net_refused_login(c, name);
    if (hf_audit_wants(HF_AUDIT_LOGIN))
        hf_net_audit_login(c, name, is_in || is_known(net, name), is_in);
    return is_in;
}

/* ---- is there news? ------------------------------------------------------------------------------- */

static bool find_password(const struct hf_command *command, const struct hf_args *args, struct hf_slice *name,
                          struct hf_slice *password)
{
    uint32_t at = 0;

    if (hf_slice_is(hf_slice_str(command->name), "auth"))
        at = args->n - 1;
    for (uint32_t i = 2; hf_slice_is(hf_slice_str(command->name), "hello") && i + 2 < args->n && at == 0; i++)
        if (hf_slice_is(args->at[i], "AUTH"))
            at = i + 2;
    if (at == 0)
        return false;
    *name = at > 1 ? args->at[at - 1] : hf_slice_str("default");
    *password = args->at[at];
    return true;
}

/* The client has given no password, the cluster may require one, and the command changes something. A node without
 * state also refuses what affects only its process, such as SHUTDOWN; one with state still gives out a backup. */
static bool needs_confirmation(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    const struct hf_net *net = c->net;

    if (!net->config.is_unconfirmed || !c->client.authenticated || c->user == NULL || c->user->acl == NULL ||
        hf_acl_user_needs_password(c->user->acl) || (hf_rights_is_default(c->user) && hf_net_needs_login(net)))
        return false;
    if (command->flags & HF_CMD_WRITE)
        return !hf_net_is_sent_away(c, command, args);
    if ((command->flags & (HF_CMD_READ | HF_CMD_NOGATE)) == HF_CMD_READ) /* the leader might answer it */
        return net->ops.status(net->ops.data)->leader_id != 0 && !hf_net_is_sent_away(c, command, args);
    if ((command->flags & HF_CMD_OPERATE) && strncmp(command->name, "hf.backup|", strlen("hf.backup|")) != 0)
        return true;
    return (command->flags & (HF_CMD_ADMIN | HF_CMD_OF_NODE | HF_CMD_READ)) == HF_CMD_ADMIN &&
           net->ops.status(net->ops.data)->applied_index == 0;
}

static bool is_confirmation_near(const struct hf_net *net)
{
    const struct hf_node_status *status = net->ops.status(net->ops.data);

    return status->leader_id != 0 && status->applied_index >= net->news_index;
}

static bool is_login(const struct hf_command *command, const struct hf_args *args)
{
    struct hf_slice name, password;

    return (command->flags & HF_CMD_NO_AUTH) && find_password(command, args, &name, &password);
}

/* The answer would be a refusal, or a login, by what is known here. */
static bool depends_on_news(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    if (command->flags & HF_CMD_NO_AUTH)
        return is_login(command, args);
    if (!c->client.authenticated)
        return false;
    if (hf_rights_needs_level(c->net->config.rights, command, args))
        return true;
    if (c->user->may_all)
        return false;
    c->allowed = hf_rights_allow(c->user, command, args, NULL) ? args : NULL;
    return c->allowed == NULL;
}

/* A read of the latest state: when its answer is here, so are the users that the leader had, unless this node lags so
 * far that the leader had to answer. */
static void ask_leader(struct hf_net_conn *c)
{
    static const char *const words[] = {HF_COMMAND_READ_SETTING, HF_PASSWORDS_CHANGED};
    struct hf_net_request *request = hf_net_request_new(c, hf_command_internal(hf_slice_str(words[0])), 2, 0);

    c->has_asked = true;
    request->is_own = true;
    request->req.user = NULL;
    for (uint32_t i = 0; i < 2; i++)
        request->req.args.at[i] = hf_slice_str(words[i]);
    hf_net_request_submit(c, request, true);
}

void hf_net_login_answered(const struct hf_net_request *request)
{
    struct hf_reader in = hf_reader(hf_buf_slice(&request->req.reply.buf));
    struct hf_net *net = request->conn->net;
    int64_t index;

    if (strcmp(request->req.command->name, HF_COMMAND_READ_SETTING) != 0 || hf_read_u8(&in) != HF_REPLY_ARRAY)
        return;
    (void)hf_read_u32(&in); /* two values: the index of the read, and the setting */
    (void)hf_read_u8(&in);
    net->news_index = hf_read_u64(&in);
    if (request->conn->news_index == 0) {
        request->conn->news_index = net->news_index;
        request->conn->news_deadline_ms = net->env->boot_ms(net->env) + NEWS_WAIT_MS;
    }
    if (hf_read_u8(&in) == HF_REPLY_BULK && hf_parse_int64(hf_read_slice(&in), &index) &&
        (uint64_t)index > net->revocation_index)
        net->revocation_index = (uint64_t)index;
}

static bool lacks_news(const struct hf_net_conn *c)
{
    return c->news_index != 0 && c->net->config.rights != NULL &&
           hf_rights_are_outdated(c->net->config.rights, c->news_index);
}

bool hf_net_login_must_wait(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    struct hf_net *net = c->net;
    bool knows_all = c->has_asked;

    c->has_asked = false;
    c->allowed = NULL;
    if (!knows_all)
        c->news_index = 0;
    if (lacks_news(c) && net->env->boot_ms(net->env) < c->news_deadline_ms) {
        ask_leader(c); /* takes about as long as the users do */
        return true;
    }
    if (net->config.refusal == NULL && needs_confirmation(c, command, args)) {
        /* Waits as long for a leader as any command does, and then for the confirmation, which follows at once.
         * After one wait in vain, the rest of a pipeline is refused without another. */
        c->has_asked = knows_all && !is_confirmation_near(net);
        if (c->has_asked)
            return false;
        ask_leader(c);
        return true;
    }
    if (c->user == NULL || (!knows_all && !c->is_certificate_open && !depends_on_news(c, command, args)))
        return false;
    if (!knows_all) {
        const struct hf_node_status *status = net->ops.status(net->ops.data);

        knows_all = status->leader_id == status->node_id;
        if (!knows_all && status->leader_id != 0 && net->config.refusal == NULL) {
            ask_leader(c);
            return true;
        }
    }
    if (c->is_certificate_open && knows_all) {
        c->is_certificate_open = false;
        login_by_certificate(c);
    }
    return false;
}

const char hf_net_no_rights[] =
    "LOADING This node's state is damaged, so it does not know the users and passwords of its "
    "cluster; the command was not executed";

const char *hf_net_login_refusal(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args)
{
    const struct hf_net *net = c->net;

    if (net->config.refusal != NULL &&
        ((command->flags & HF_CMD_NOGATE) == 0 || net->config.refusal == hf_net_no_rights))
        return net->config.refusal;
    if (needs_confirmation(c, command, args))
        return net->ops.status(net->ops.data)->leader_id == 0 ? ERR_UNCONFIRMED : ERR_CATCHING_UP;
    if (lacks_news(c) && is_login(command, args))
        return hf_net_no_rights;
    if (net->revocation_index != 0 && is_login(command, args) &&
        hf_rights_passwords(net->config.rights)->state.changed_index < net->revocation_index)
        return "LOADING This node has not caught up with a change of passwords; log in later or at another node";
    return NULL;
}

/* ---- may it? -------------------------------------------------------------------------------------- */

bool hf_net_may_run(struct hf_net_conn *c, const struct hf_command *command, const struct hf_args *args,
                    struct hf_reply *reply)
{
    struct hf_acl_refusal refusal;

    if (c->user != NULL && hf_rights_needs_level(c->net->config.rights, command, args) &&
        hf_rights_allow(c->user, command, args, NULL)) {
        hf_reply_error(reply, HF_ERR_REVOCATION_LEVEL);
        return false;
    }
    if (c->user == NULL || c->user->may_all || c->allowed == args || hf_rights_allow(c->user, command, args, &refusal))
        return true;
    hf_acl_refuse(hf_rights_name(c->user), &refusal, reply);
    hf_net_refused_note(c, &refusal, false);
    return false;
}

/* ---- changes -------------------------------------------------------------------------------------- */

void hf_net_login_look(struct hf_net *net)
{
    net->have_rights_changed = false;
    for (struct hf_net_conn *c = net->first; c != NULL; c = c->next) {
        if (c->user == NULL || c->user->changed <= c->rights_seen)
            continue;
        c->rights_seen = c->user->changed;
        if (c->user->may_all || (c->user->acl != NULL && hf_notify_may_listen(&c->notify, c->user->acl)))
            continue;
        HF_LOG_INFO("net", "client closed: its user was deleted, or may not listen to its channels any more",
                    "client=%" PRIu64 " addr=%s", c->client.id, c->client.addr);
        c->client.killed = true;
        hf_net_conn_mark(c);
    }
}

static void on_change(void *data)
{
    struct hf_net *net = data;

    net->have_rights_changed = true;
    net->env->post(net->env, &net->task);
}

void hf_net_login_open(struct hf_net *net)
{
    if (net->config.rights)
        hf_rights_on_change(net->config.rights, on_change, net);
}
