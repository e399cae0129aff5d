/* protect.c: protected mode, which refuses a client on another machine that has neither a password nor a certificate.
 *
 * Tenants add two rules, because `default` can read all of them. Other machines never use that user without a password,
 * whatever the setting and the certificate. And a connection that has named a tenant does not become `default` without
 * one, so a client that ignores a failed login cannot write to the root. */
#include "client/internal.h"

#include "base/address.h"
#include "command/tenant_ops.h"

#define SET_PASSWORD                                                                                                   \
    "set a password with CONFIG SET requirepass on a loopback address, or restart a node with the setting "            \
    "requirepass (variable HOLDFAST_REQUIREPASS)"
#define ERR_PROTECTED                                                                                                  \
    "DENIED Holdfast is running in protected mode, so a client without a password can connect only to a loopback "     \
    "address. To accept other clients, " SET_PASSWORD ". If everyone who can reach this port is trusted, you can set " \
    "protected-mode to no instead"
#define ERR_USER                                                                                                       \
    "DENIED Holdfast is running in protected mode, so a user without a password can connect only to a loopback "       \
    "address. Set a password with ACL SETUSER"
#define ERR_TENANTS                                                                                                    \
    "DENIED This cluster has tenants, so the user default can connect without a password only to a loopback address. " \
    "Log in with a password, or " SET_PASSWORD
#define ERR_UNCONFIRMED                                                                                                \
    "LOADING No leader has reported the passwords of the cluster to this node, so it serves only loopback addresses; " \
    "the command was not executed"
#define ERR_OPEN_ROOT                                                                                                  \
    "ERR other machines can connect as the user default without a password, and could read all tenants: set a "        \
    "password with CONFIG SET requirepass first"

static bool has_tenants(const struct hf_clients *clients)
{
    return clients->config.rights != NULL && hf_tenants_count(clients->config.rights) != 0;
}

bool hf_clients_is_remote(const char *address)
{
    return *address != '/' && !hf_address_is_loopback(address); /* a Unix socket is named by its path */
}

bool hf_clients_guard_root(const struct hf_clients *clients)
{
    return has_tenants(clients) && !hf_clients_need_login(clients);
}

const char *client_protection(const struct hf_login *l, const struct hf_rights_user *user)
{
    const struct hf_clients *clients = l->clients;
    bool is_protected = clients->config.is_protected && !l->has_certificate, is_default;

    if (!l->is_remote || !(is_protected || has_tenants(clients)))
        return NULL;
    is_default = user == NULL || hf_rights_is_default(user);
    if (!is_protected && !is_default)
        return NULL;
    if (clients->config.is_unconfirmed)
        return ERR_UNCONFIRMED;
    return !is_default ? ERR_USER : has_tenants(clients) ? ERR_TENANTS : ERR_PROTECTED;
}

const char *hf_login_protection(const struct hf_login *l)
{
    const char *error;

    if (l->is_proven)
        return NULL;
    error = client_protection(l, l->user);
    /* Where `default` has a password, the client gets the usual request for it. */
    return error != NULL && (l->client->authenticated || !hf_clients_need_login(l->clients)) ? error : NULL;
}

/* An unknown name may be that of a tenant that was dropped, or that this node has not received yet. */
bool client_names_tenant(const struct hf_clients *clients, struct hf_slice name)
{
    const struct hf_rights_user *user;

    if (!has_tenants(clients))
        return false;
    user = hf_rights_find(clients->config.rights, name);
    return user == NULL || user->tenant != NULL;
}

const char *client_first_tenant_denial(const struct hf_clients *clients, const struct hf_command *command)
{
    if (command->op != HF_OP_TENANT_CREATE && command->op != HF_OP_TENANT_STAGE)
        return NULL;
    return has_tenants(clients) || hf_clients_need_login(clients) ? NULL : ERR_OPEN_ROOT;
}
