/* tenants.c: see tenants.h. A user can be reported before its tenant, so the table also contains the tenants that are
 * only held. */
#include "acl/rights_internal.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"
#include "map/slots.h"
#include "store/users.h"

static uint64_t hash_of_name(struct hf_slice name)
{
    return hf_hash64(name.ptr, name.len, 0);
}

static uint64_t hash_of_realm(uint64_t realm)
{
    return hf_hash64(&realm, sizeof realm, 0);
}

uint64_t hf_tenants_account(const struct hf_rights_user *u)
{
    if (u == NULL)
        return 0;
    return u->tenant != NULL ? ~u->tenant->link.hash : u->link.hash;
}

static struct hf_rights_tenant *find_any(const struct hf_rights *r, struct hf_slice name)
{
    struct hf_rights_tenant *t = hf_table_find(&r->tenants, hash_of_name(name));

    while (t != NULL && !hf_slice_eq(hf_tenants_name(t), name))
        t = hf_table_find_next(&t->link);
    return t;
}

struct hf_rights_tenant *hf_tenants_find(const struct hf_rights *r, struct hf_slice name)
{
    struct hf_rights_tenant *t = find_any(r, name);

    return t != NULL && t->exists ? t : NULL;
}

struct hf_rights_tenant *hf_tenants_of_realm(const struct hf_rights *r, uint64_t realm)
{
    for (struct hf_table_link *at = hf_table_find(&r->realms, hash_of_realm(realm)); at; at = hf_table_find_next(at)) {
        struct hf_rights_tenant *t = HF_CONTAINER_OF(at, struct hf_rights_tenant, by_realm);

        if (t->realm == realm)
            return t;
    }
    return NULL;
}

struct hf_rights_tenant *hf_tenants_next(const struct hf_rights *r, const struct hf_rights_tenant *t)
{
    struct hf_rights_tenant *next = t != NULL ? hf_table_next(&r->tenants, &t->link) : hf_table_first(&r->tenants);

    while (next != NULL && !next->exists)
        next = hf_table_next(&r->tenants, &next->link);
    return next;
}

uint32_t hf_tenants_count(const struct hf_rights *r)
{
    return r->n_tenants;
}

struct hf_rights_tenant *hf_tenants_hold(struct hf_rights *r, struct hf_slice name)
{
    struct hf_rights_tenant *t = find_any(r, name);

    if (t == NULL) {
        HF_ASSERT(hf_tenant_is_name(name));
        t = hf_calloc(1, sizeof *t + name.len);
        t->all = r;
        t->slot = (uint16_t)hf_hash_slot(name);
        t->name_len = (uint8_t)name.len;
        memcpy(t->name, name.ptr, name.len);
        hf_table_add(&r->tenants, &t->link, hash_of_name(name));
    }
    t->n_holders++;
    return t;
}

void hf_tenants_release(struct hf_rights_tenant *t)
{
    HF_ASSERT(t == NULL || t->n_holders > 0);
    if (t == NULL || --t->n_holders > 0 || t->exists)
        return;
    /* Every user and every login is a holder. */
    HF_ASSERT(hf_list_is_empty(&t->users) && hf_list_is_empty(&t->logins) && t->n_connections == 0);
    if (t->all != NULL)
        hf_table_remove(&t->all->tenants, &t->link);
    acl_owners_release(t->owners);
    hf_free(t->throttle);
    hf_free(t);
}

void hf_tenants_on_change(struct hf_rights *r, hf_tenants_cb *cb, void *data)
{
    acl_listen(r, (struct acl_listener){.on_tenant = cb, .data = data});
}

bool hf_tenants_may_use(const struct hf_rights_user *u)
{
    bool may = u->may_all;

    for (uint32_t i = 0; !may && u->acl != NULL && i < u->acl->n; i++)
        may = acl_may_run_named(&u->acl->selectors[i], HF_COMMAND_TENANT_USE);
    return may;
}

/* Another node identifies the user by its name, which may have been given to a user of another tenant since. The state
 * refuses a realm that belongs to no tenant any more, with a clearer error. */
static bool may_be_in(const struct hf_rights_user *u, uint64_t realm, const struct hf_command *command)
{
    if (u->tenant == NULL)
        return realm == 0 || hf_tenants_may_use(u);
    if (realm == 0)
        return command->special == HF_SPECIAL_WAIT;
    return realm == u->tenant->realm || hf_tenants_of_realm(u->all, realm) == NULL;
}

bool hf_tenants_allow_user(const struct hf_rights_user *u, uint64_t realm, const struct hf_command *command,
                           const struct hf_args *args, struct hf_acl_refusal *refusal)
{
    if (!may_be_in(u, realm, command)) {
        if (refusal != NULL)
            *refusal = (struct hf_acl_refusal){HF_ACL_COMMAND, command, hf_slice_str(command->name)};
        return false;
    }
    if (realm != 0 && u->tenant == NULL && !hf_tenants_is_use(command) && !hf_tenants_allow(command, args, refusal))
        return false;
    return hf_rights_allow(u, command, args, refusal);
}

void acl_tenants_set(struct hf_rights *r, struct hf_slice name, struct hf_slice text)
{
    struct hf_rights_tenant *t = hf_tenants_hold(r, name);
    struct hf_tenant_record record;
    uint64_t old_realm = t->realm;

    r->n_tenants -= t->exists;
    t->exists = hf_tenant_record_decode(text, &record);
    r->n_tenants += t->exists;
    if (t->realm != 0)
        hf_table_remove(&r->realms, &t->by_realm);
    t->realm = t->exists ? record.realm : 0;
    if (t->realm != 0)
        hf_table_add(&r->realms, &t->by_realm, hash_of_realm(t->realm));
    t->limits = t->exists ? record.limits : (struct hf_tenant_limits){0};
    t->max_steps = t->exists ? hf_tenant_record_steps(&record) : 0;
    acl_staged_set(r, t, t->exists && record.rest.len >= sizeof(uint64_t) ? hf_load_u64(record.rest.ptr) : 0);
    t->changed = ++r->era;
    HF_LIST_EACH (struct hf_rights_user, u, &t->users, in_tenant)
        acl_update_is_limited(u);
    for (uint32_t i = 0; i < r->n_listeners; i++)
        if (r->listeners[i].on_tenant != NULL)
            r->listeners[i].on_tenant(r->listeners[i].data, t, old_realm);
    hf_tenants_release(t);
}

void acl_tenants_list(const struct hf_rights *r, struct hf_buf *out)
{
    struct hf_buf text = {0};

    for (const struct hf_rights_tenant *t = hf_tenants_next(r, NULL); t != NULL; t = hf_tenants_next(r, t)) {
        hf_buf_put_u32(out, 1u + t->name_len);
        hf_buf_put_u8(out, HF_TENANT_MARK);
        hf_buf_put(out, t->name, t->name_len);
        text.len = 0;
        hf_tenant_record_encode(&(struct hf_tenant_record){.realm = t->realm, .limits = t->limits}, &text);
        hf_buf_put_slice(out, hf_buf_slice(&text));
    }
    hf_buf_free(&text);
}

void acl_tenants_drop_older(struct hf_rights *r, uint64_t era)
{
    for (struct hf_rights_tenant *t = hf_tenants_next(r, NULL), *next; t != NULL; t = next) {
        next = hf_tenants_next(r, t);
        if (t->changed <= era)
            acl_tenants_set(r, hf_tenants_name(t), hf_slice("", 0));
    }
}
