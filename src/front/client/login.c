/* login.c: authenticates clients and checks their permissions.
 *
 * A connection belongs to one user: `default`, until it logs in as another. The users are those that this node knows
 * (acl/rights.h), but a recent grant or revocation may not have reached it. Before it checks a password, refuses a
 * command or concludes that a certificate names no user, the node therefore sends a news query to the leader. A node
 * without a usable state refuses a login unless another member has supplied users that are as recent as the reply. A
 * node that cannot confirm its users still accepts them, but answers other logins with a temporary error (news.c).
 *
 * Until a leader has confirmed that no password is needed, a client that has given none cannot change anything.
 *
 * Commands in flight when the rights change are checked again by dispatch/rights.c. */
#include "client/internal.h"

#include "base/build_options.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/status.h"

#include <stdlib.h>

#define INQUIRY_WORDS_MAX 128u
#define INQUIRY_BYTES_MAX 4096u
#define LEADER_GONE_MS    2000u

#define ERR_UNCONFIRMED                                                                                                \
    "NOLEADER No leader has reported to this node whether clients need a password; the command was not executed"
#define ERR_CATCHING_UP                                                                                                \
    "LOADING This node has not caught up with the users of its cluster; the command was not executed"
#define ERR_STOPPED                                                                                                    \
    "LOADING This node has stopped following because its disk space is low, and may have missed a change of users or " \
    "passwords; the command was not executed"
#define ERR_WAS_TENANT "NOPERM a connection that has named a tenant cannot become the user default without a password"
#define ERR_IN_DOUBT                                                                                                   \
    "LOADING This node cannot verify the login: either it is wrong, or the node has not caught up with the users of "  \
    "its cluster; try again, or at another node"

static struct hf_rights_user *default_user(const struct hf_clients *clients)
{
    return hf_rights_find(clients->config.rights, hf_slice_str("default"));
}

bool hf_clients_need_login(const struct hf_clients *clients)
{
    const struct hf_local_ops *node = clients->node;
    const struct hf_rights_user *user;

    if (node->auth_required != NULL && node->auth_required(node->data))
        return true;
    if (clients->config.rights == NULL)
        return false;
    user = default_user(clients);
    return !hf_acl_user_is_on(user->acl) || hf_acl_user_needs_password(user->acl);
}

static void become(struct hf_login *l, struct hf_rights_user *user)
{
    struct hf_rights_user *before = l->user;

    hf_login_stop_waiting(l); /* the queue belongs to the former user */
    if (user != before)
        hf_login_uncount(l);
    client_bind(l, user->tenant, user->tenant != NULL ? user->tenant->realm : 0);
    l->certificate_denial = NULL;
    hf_free(l->unconfirmed_hash);
    l->unconfirmed_hash = NULL;
    l->user = hf_rights_hold(user);
    l->client->user = hf_rights_name(user);
    l->rights_seen = user->changed;
    if (before)
        hf_rights_release(before);
}

/* Logs in as the user that the certificate names, if that user is enabled. */
static void login_by_certificate(struct hf_login *l)
{
    struct hf_rights_user *user;

    user = hf_rights_find(l->clients->config.rights, l->client->certificate_name);
    l->has_named_tenant |= user != NULL && user->tenant != NULL;
    l->client->authenticated &= !l->has_named_tenant;
    if (user == NULL || !hf_acl_user_is_on(user->acl))
        return;
    l->certificate_denial = client_realm_denial(l, user);
    if (l->certificate_denial != NULL)
        return;
    become(l, user);
    l->client->authenticated = l->is_proven = true;
    l->is_certificate_open = false;
    if (hf_audit_wants(HF_AUDIT_LOGIN))
        hf_login_audit_attempt(l, l->client->user, true, true);
}

/* In a build for tests, HOLDFAST_LOGIN_AS names a user who replaces `default` while that needs no password. */
static struct hf_rights_user *first_user(const struct hf_login *l)
{
#if HF_CRASH_POINTS
    const char *name = l->is_implicit ? getenv("HOLDFAST_LOGIN_AS") : NULL;
    struct hf_rights_user *user = name != NULL ? hf_rights_find(l->clients->config.rights, hf_slice_str(name)) : NULL;

    if (user != NULL && client_realm_denial(l, user) == NULL)
        return user;
#endif
    return default_user(l->clients);
}

void hf_login_reset(struct hf_login *l)
{
    l->client->user = hf_slice_str("default");
    l->is_implicit = !hf_clients_need_login(l->clients);
    l->is_proven = false;
    l->client->authenticated = l->is_implicit && !l->has_named_tenant && client_protection(l, NULL) == NULL;
    if (l->clients->config.rights == NULL)
        return;
    become(l, first_user(l));
    l->is_certificate_open = l->client->is_certificate_login;
    if (l->is_certificate_open && !l->clients->config.is_held) /* until then, some users may be unknown */
        login_by_certificate(l);
}

/* Reports whether the client has logged in as `default` with a password that this node no longer accepts. */
static bool is_password_void(const struct hf_login *l)
{
    const char *hash = l->unconfirmed_hash;
    const struct hf_rights_passwords *p;

    if (hash == NULL)
        return false;
    p = hf_rights_passwords(l->clients->config.rights);
    return !hf_acl_user_has_hash(l->user->acl, hf_slice_str(hash)) && strcmp(hash, p->state.cluster) != 0 &&
           (strcmp(hash, p->own) != 0 || p->is_own_revoked);
}

bool hf_login_readmit(struct hf_login *l)
{
    if ((l->user != NULL && !hf_rights_is_default(l->user)) || (l->unconfirmed_hash != NULL && !is_password_void(l)))
        return false;
    if (l->client->realm != 0) { /* the client must not continue in the root */
        l->client->killed |= (l->is_implicit || is_password_void(l)) && hf_clients_need_login(l->clients);
        return false;
    }
    hf_login_reset(l);
    l->news.is_continued = false;
    return true;
}

static bool needs_password(const struct hf_clients *clients, const struct hf_rights_user *user)
{
    return user == NULL || hf_rights_is_default(user) ? hf_clients_need_login(clients)
                                                      : hf_acl_user_needs_password(user->acl);
}

bool hf_login_lacks_password(const struct hf_login *l)
{
    return l->must_have_password && l->client->authenticated && !needs_password(l->clients, l->user);
}

/* The passwords of the settings are those of `default`, besides the ones that ACL SETUSER gave it. */
static bool is_right(const struct hf_clients *clients, const struct hf_rights_user *user, struct hf_slice password)
{
    const struct hf_local_ops *node = clients->node;
    bool is_default = hf_rights_is_default(user), has_setting = node->auth_required && node->auth_required(node->data);

    if (is_default && has_setting) {
        bool is_own = node->auth(node->data, hf_rights_name(user), password) &&
                      !hf_rights_is_revoked(clients->config.rights, password);
        bool is_users = hf_acl_user_needs_password(user->acl) && hf_acl_user_takes(user->acl, password);

        return hf_acl_user_is_on(user->acl) && (is_own || is_users);
    }
    return hf_acl_user_takes(user->acl, password);
}

/* Returns the user if name and password are right. */
static struct hf_rights_user *judge(const struct hf_clients *clients, struct hf_slice name, struct hf_slice password)
{
    struct hf_rights_user *user = hf_rights_find(clients->config.rights, name), *any = default_user(clients);

    if (user)
        return is_right(clients, user, password) ? user : NULL;
    (void)is_right(clients, any, password); /* so that an unknown user takes as long */
    return NULL;
}

bool hf_clients_has_user(const struct hf_clients *clients, struct hf_slice name)
{
    return clients->config.rights ? hf_rights_find(clients->config.rights, name) != NULL
                                  : hf_slice_eq(name, hf_slice_str("default"));
}

/* Returns the error for a login whose password is right, but which this connection may not make. */
static const char *find_denial(const struct hf_login *l, const struct hf_rights_user *user)
{
    const char *denial = client_realm_denial(l, user);

    if (denial != NULL || needs_password(l->clients, user))
        return denial;
    return l->has_named_tenant && hf_rights_is_default(user) ? ERR_WAS_TENANT : client_protection(l, user);
}

static bool end_attempt(struct hf_login *l, struct hf_slice name, struct hf_rights_user *user, bool is_in)
{
    const struct hf_clients *clients = l->clients;
    bool names_tenant = client_names_tenant(clients, name);

    l->has_named_tenant |= names_tenant;
    l->denial = user != NULL ? find_denial(l, user) : NULL;
    if (l->is_in_doubt && (!is_in || l->denial != NULL))
        l->denial = ERR_IN_DOUBT;
    if (l->denial != NULL)
        is_in = false;
    else if (user)
        become(l, user);
    l->is_certificate_open = l->is_certificate_open && !is_in;
    l->client->authenticated = l->client->authenticated || is_in;
    if (is_in) {
        l->is_implicit = !hf_clients_need_login(clients);
        l->is_proven = needs_password(clients, user);
    } else {
        hf_refused_login(l, name);
        if (names_tenant && hf_rights_is_default(l->user))
            l->client->authenticated = l->is_proven = false;
    }
    if (hf_audit_wants(HF_AUDIT_LOGIN))
        hf_login_audit_attempt(l, name, is_in || hf_clients_has_user(clients, name), is_in);
    return is_in;
}

bool hf_login_with_password(struct hf_login *l, struct hf_slice name, struct hf_slice password)
{
    const struct hf_clients *clients = l->clients;
    const struct hf_local_ops *node = clients->node;
    struct hf_rights_user *user = clients->config.rights ? judge(clients, name, password) : NULL;
    bool is_in =
        end_attempt(l, name, user, clients->config.rights ? user != NULL : node->auth(node->data, name, password));

    if (is_in && user != NULL && hf_rights_is_default(user) && l->is_proven && clients->config.is_unconfirmed) {
        l->unconfirmed_hash = hf_malloc(HF_ACL_HASH_CHARS + 1);
        hf_acl_hash(password, l->unconfirmed_hash);
    }
    return is_in;
}

bool hf_login_with_proof(struct hf_login *l, struct hf_slice name, struct hf_slice hash)
{
    struct hf_rights *rights = l->clients->config.rights;
    struct hf_rights_user *user = rights ? hf_rights_find(rights, name) : NULL;

    if (user && !(hf_acl_user_is_on(user->acl) && hf_acl_user_has_hash(user->acl, hash)))
        user = NULL;
    return end_attempt(l, name, user, user != NULL);
}

/* ---- news queries --------------------------------------------------------------------------------- */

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

/* The cluster may have replaced the password in this node's configuration. So a client that has only that password
 * does not reach the leader before the confirmation. */
static bool has_doubtful_password(const struct hf_login *l, const struct hf_command *command)
{
    const struct hf_clients *clients = l->clients;

    return l->unconfirmed_hash != NULL && !hf_acl_user_has_hash(l->user->acl, hf_slice_str(l->unconfirmed_hash)) &&
           (command->flags & (HF_CMD_READ | HF_CMD_WRITE | HF_CMD_OPERATE)) && !(command->flags & HF_CMD_NOGATE) &&
           clients->node->status(clients->node->data)->leader_id != 0;
}

/* The client has given no password, the cluster may require one, and the command changes something. A node without
 * state also refuses what affects only its process, such as SHUTDOWN; one with state still gives out a backup. */
static bool needs_confirmation(const struct hf_login *l, const struct hf_command *command, bool is_redirected)
{
    const struct hf_clients *clients = l->clients;

    if (!clients->config.is_unconfirmed || !l->client->authenticated || l->user == NULL || l->user->acl == NULL)
        return false;
    /* The node learns of a password shortly before the confirmation, which logs such a client out. */
    if (hf_rights_is_default(l->user) ? !l->is_implicit && hf_clients_need_login(clients)
                                      : hf_acl_user_needs_password(l->user->acl))
        return !is_redirected && has_doubtful_password(l, command);
    if (command->flags & HF_CMD_WRITE)
        return !is_redirected;
    if ((command->flags & (HF_CMD_READ | HF_CMD_NOGATE)) == HF_CMD_READ) /* the leader might answer it */
        return clients->node->status(clients->node->data)->leader_id != 0 && !is_redirected;
    /* No leader will come after the loss of a site. A choice has no effect until an operator carries out its plan. */
    if (strcmp(command->name, "hf.member|choice") == 0)
        return false;
    if ((command->flags & HF_CMD_OPERATE) && strncmp(command->name, "hf.backup|", strlen("hf.backup|")) != 0)
        return true;
    return (command->flags & (HF_CMD_ADMIN | HF_CMD_OF_NODE | HF_CMD_READ)) == HF_CMD_ADMIN &&
           clients->node->status(clients->node->data)->applied_index == 0;
}

static bool is_login(const struct hf_command *command, const struct hf_args *args)
{
    struct hf_slice name, password;

    return (command->flags & HF_CMD_NO_AUTH) && find_password(command, args, &name, &password);
}

/* Reports whether the command is a login, or would be refused according to what this node knows. */
static bool depends_on_news(struct hf_login *l, const struct hf_command *command, const struct hf_args *args)
{
    if (command->flags & HF_CMD_NO_AUTH)
        return is_login(command, args);
    if (!l->client->authenticated)
        return false;
    if (hf_tenants_is_use(command))
        return true;
    if (l->user->may_all)
        return false;
    l->allowed = hf_tenants_allow_user(l->user, l->client->realm, command, args, NULL) ? args : NULL;
    return l->allowed == NULL;
}

/* Reports whether the command is a login, or needs one by the certificate, for which this node has no usable user. */
static bool would_fail(const struct hf_login *l, const struct hf_command *command, const struct hf_args *args)
{
    const struct hf_rights_user *user;
    struct hf_slice name, password;

    if (!(command->flags & HF_CMD_NO_AUTH))
        return l->is_certificate_open && hf_login_is_needed(l);
    if (!find_password(command, args, &name, &password))
        return false;
    user = judge(l->clients, name, password);
    return user == NULL || (user->tenant != NULL && user->tenant->realm == 0);
}

/* R934: a node that has stopped following would accept a revoked login, and forward commands in that user's name. */
static bool has_missed_users(const struct hf_clients *clients)
{
    return clients->config.rights != NULL && hf_rights_are_outdated(clients->config.rights, 0);
}

static bool lacks_news(const struct hf_login *l)
{
    return l->news.index != 0 && l->clients->config.rights != NULL &&
           hf_rights_are_outdated(l->clients->config.rights, l->news.index);
}

/* A voter forgets a silent leader when it begins an election. A learner never does, so logins would wait in vain. */
static bool has_leader_to_ask(const struct hf_node_status *s)
{
    for (uint32_t i = 0; i < s->n_peers && (s->unready & HF_UNREADY_SERVICE); i++)
        if (s->peers[i].id == s->leader_id && strcmp(s->self_role, "standby") == 0)
            return s->peers[i].last_contact_ms < LEADER_GONE_MS;
    return s->leader_id != 0;
}

bool hf_login_must_wait(struct hf_login *l, const struct hf_command *command, const struct hf_args *args,
                        bool is_redirected)
{
    struct hf_clients *clients = l->clients;
    bool knows_all = l->news.is_continued;

    l->news.is_continued = false;
    l->allowed = NULL;
    if (!knows_all)
        l->news.index = l->news.asked = 0;
    if (has_missed_users(clients))
        return false;
    if (lacks_news(l) && clients->env->boot_ms(clients->env) < l->news.deadline_ms)
        return client_ask(l, HF_QUERY_NEWS); /* another query takes about as long as the users do to arrive */
    if (clients->config.refusal == NULL && needs_confirmation(l, command, is_redirected)) {
        /* Waits as long for a leader as any command does, and then for the confirmation, which follows at once.
         * After one wait in vain, the rest of a pipeline is refused without another. */
        (void)client_ask(l, HF_QUERY_NEWS);
        return !knows_all || client_is_confirmation_near(l);
    }
    if (l->user == NULL || (!knows_all && !l->is_certificate_open && !depends_on_news(l, command, args)))
        return false;
    if (!knows_all) {
        const struct hf_node_status *status = clients->node->status(clients->node->data);

        knows_all = status->leader_id == status->node_id;
        if (!knows_all && has_leader_to_ask(status) && clients->config.refusal == NULL)
            return client_ask(l, HF_QUERY_NEWS);
    }
    if (l->is_certificate_open && knows_all)
        login_by_certificate(l);
    if (!l->is_challenged) {
        l->is_in_doubt = false;
        if (would_fail(l, command, args) && client_must_confirm(l))
            return true;
    }
    if (knows_all && !l->is_in_doubt)
        l->is_certificate_open = false;
    return false;
}

const char hf_clients_no_rights[] =
    "LOADING This node's state is damaged, so it does not know the users and passwords of its "
    "cluster; the command was not executed";

const char *hf_login_refusal(const struct hf_login *l, const struct hf_command *command, const struct hf_args *args,
                             bool is_redirected)
{
    const struct hf_clients *clients = l->clients;

    if (clients->config.refusal != NULL &&
        ((command->flags & HF_CMD_NOGATE) == 0 || clients->config.refusal == hf_clients_no_rights))
        return clients->config.refusal;
    /* `holdfast status` needs PING and INFO. */
    if (has_missed_users(clients) && !(command->flags & HF_CMD_NOGATE) && strcmp(command->name, "ping") != 0) {
        l->client->close_after_reply = true;
        return ERR_STOPPED;
    }
    if (needs_confirmation(l, command, is_redirected))
        return clients->node->status(clients->node->data)->leader_id == 0 ? ERR_UNCONFIRMED : ERR_CATCHING_UP;
    if (lacks_news(l) && is_login(command, args))
        return hf_clients_no_rights;
    if (clients->revocation_index != 0 && is_login(command, args) &&
        hf_rights_passwords(clients->config.rights)->state.changed_index < clients->revocation_index)
        return "LOADING This node has not caught up with a change of passwords; log in later or at another node";
    if (l->is_in_doubt && !(command->flags & HF_CMD_NO_AUTH) && would_fail(l, command, args))
        return ERR_IN_DOUBT;
    if (l->certificate_denial != NULL && !(command->flags & HF_CMD_NO_AUTH))
        return l->certificate_denial;
    return NULL;
}

/* ---- permissions ---------------------------------------------------------------------------------- */

/* CONFIG GET, CLIENT LIST and COMMAND visit a table for each argument, on the thread that serves all tenants. */
static bool is_long_inquiry(const struct hf_command *command, const struct hf_args *args)
{
    size_t bytes = 0;

    if (!(command->flags & HF_CMD_LOCAL) ||
        !((command->flags & HF_CMD_ADMIN) || command->doc.group == HF_GROUP_SERVER) ||
        hf_has_prefix_str(hf_slice_str(command->name), "command|getkeys"))
        return false;
    for (uint32_t i = 0; i < args->n; i++)
        bytes += args->at[i].len;
    return args->n > INQUIRY_WORDS_MAX || bytes > INQUIRY_BYTES_MAX;
}

bool hf_login_may_run(struct hf_login *l, const struct hf_command *command, const struct hf_args *args,
                      struct hf_reply *reply)
{
    struct hf_acl_refusal refusal;
    const char *denial;

    if (l->client->realm != 0 && is_long_inquiry(command, args)) {
        hf_reply_errorf(reply, "ERR in a tenant, '%s' can have %u words and %u bytes", command->name, INQUIRY_WORDS_MAX,
                        INQUIRY_BYTES_MAX);
        return false;
    }
    if (l->user != NULL && !(l->user->may_all && l->client->realm == 0) && l->allowed != args &&
        !hf_tenants_allow_user(l->user, l->client->realm, command, args, &refusal)) {
        hf_acl_refuse(hf_rights_name(l->user), &refusal, reply);
        hf_login_note_refusal(l, &refusal);
        return false;
    }
    denial = l->clients->config.admits_others ? client_first_tenant_denial(l->clients, command) : NULL;
    if (denial != NULL)
        hf_reply_error(reply, denial);
    return denial == NULL;
}

bool hf_login_has_changed(struct hf_login *l)
{
    if (l->user == NULL || l->user->changed <= l->rights_seen)
        return false;
    l->rights_seen = l->user->changed;
    return true;
}
