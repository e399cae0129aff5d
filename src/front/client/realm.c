/* realm.c: the realm of a connection. A login or HF.TENANT USE sets it, and nothing else changes it: if the tenant is
 * dropped or gets another realm, the connection is closed (R597). For the web interface, the front decides that. */
#include "client/internal.h"

#include "base/assert.h"
#include "base/log.h"
#include "command/realm.h"
#include "command/status.h"

#include <inttypes.h>

#define ERR_PORT "NOPERM tenants cannot use the cluster port or the web interface"

void client_unlist(struct hf_login *l)
{
    struct hf_rights_tenant *t = l->client->tenant;

    if (t != NULL && hf_list_holds(&t->logins, &l->in_tenant))
        hf_list_remove(&t->logins, &l->in_tenant);
}

void client_bind(struct hf_login *l, struct hf_rights_tenant *tenant, uint64_t realm)
{
    struct hf_rights_tenant *before = l->client->tenant;

    HF_ASSERT(realm == 0 || tenant != NULL); /* the tenant ends the connection when the realm dies (R597) */
    if (realm == l->client->realm)
        return;
    client_unlist(l);
    l->client->realm = realm;
    l->client->tenant = tenant;
    if (tenant != NULL) {
        tenant->n_holders++;
        hf_list_append(&tenant->logins, &l->in_tenant);
    }
    if (l->on_realm_change != NULL)
        l->on_realm_change(l);
    hf_tenants_release(before);
}

const char *client_realm_denial(const struct hf_login *l, const struct hf_rights_user *user)
{
    uint64_t realm = user->tenant != NULL ? user->tenant->realm : 0;

    if (user->tenant != NULL && (l->on_realm_end == NULL || l->is_for_operators))
        return ERR_PORT;
    if (user->tenant != NULL && realm == 0)
        return "NOPERM the tenant of this user is still being imported";
    if (realm != l->client->realm && l->client->is_in_multi)
        return "NOPERM a login inside a transaction cannot change the tenant";
    return NULL;
}

const char *hf_login_use(struct hf_login *l, struct hf_slice name, uint64_t realm)
{
    struct hf_rights *rights = l->clients->config.rights;
    struct hf_rights_tenant *t;

    if (l->user == NULL || l->user->tenant != NULL || l->on_realm_end == NULL)
        return ERR_PORT;
    if (name.ptr == NULL) {
        client_bind(l, NULL, 0);
        return NULL;
    }
    t = hf_tenants_find(rights, name);
    if (realm == 0 && t != NULL)
        realm = t->realm;
    if (realm == 0 || !hf_tenant_is_name(name))
        return "ERR no such tenant";
    if (hf_realm_slot(realm) != hf_hash_slot(name) ||
        (hf_tenants_of_realm(rights, realm) != NULL && hf_tenants_of_realm(rights, realm) != t))
        return "ERR the realm does not belong to this tenant";
    t = hf_tenants_hold(rights, name);
    client_bind(l, t, realm);
    hf_tenants_release(t);
    return NULL;
}

bool hf_login_may_change_realm(const struct hf_login *l)
{
    return l->client->realm != 0 || (l->clients->config.rights && hf_tenants_count(l->clients->config.rights) != 0);
}

uint32_t hf_login_count_realm(const struct hf_login *l)
{
    uint32_t n = 0;

    HF_LIST_EACH (struct hf_login, other, &l->client->tenant->logins, in_tenant)
        n += other->client->realm == l->client->realm;
    return n;
}

void client_on_tenant(void *data, struct hf_rights_tenant *t, uint64_t old_realm)
{
    uint32_t n = 0;

    (void)data;
    if (old_realm == t->realm)
        return;
    HF_LIST_EACH_SAFE (struct hf_login, l, &t->logins, in_tenant) {
        if (l->client->realm != old_realm)
            continue;
        l->client->killed |= !l->is_for_operators;
        l->on_realm_end(l);
        n += l->client->killed;
    }
    if (n != 0)
        HF_LOG_INFO("net", "clients closed: their tenant was dropped or restored", "tenant=%.*s clients=%" PRIu32,
                    (int)t->name_len, (const char *)t->name, n);
}
