/* sender.c: see sender.h. */
#include "acl/sender.h"

#include "acl/rights_internal.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/realm.h"

/* ---- staged realms ------------------------------------------------------------------------------- */

/* Hashed by slot, which both the tenant and the id have. */
struct staged {
    struct hf_table_link link;
    const struct hf_rights_tenant *tenant;
    uint64_t realm;
};

static uint64_t hash_of_slot(uint32_t slot)
{
    return hf_hash64(&slot, sizeof slot, 0);
}

void acl_staged_set(struct hf_rights *r, const struct hf_rights_tenant *t, uint64_t realm)
{
    struct staged *s = hf_table_find(&r->staged, hash_of_slot(t->slot));

    while (s != NULL && s->tenant != t)
        s = hf_table_find_next(&s->link);
    if (s != NULL) {
        hf_table_remove(&r->staged, &s->link);
        hf_free(s);
    }
    if (realm == 0)
        return;
    s = hf_malloc(sizeof *s);
    *s = (struct staged){.tenant = t, .realm = realm};
    hf_table_add(&r->staged, &s->link, hash_of_slot(t->slot));
}

void acl_staged_free(struct hf_rights *r)
{
    for (struct staged *s; (s = hf_table_first(&r->staged)) != NULL; hf_free(s))
        hf_table_remove(&r->staged, &s->link);
    hf_table_free(&r->staged);
}

static const struct hf_rights_tenant *find_owner(const struct hf_rights *r, uint64_t realm)
{
    struct staged *s = hf_table_find(&r->staged, hash_of_slot(hf_realm_slot(realm)));

    while (s != NULL && s->realm != realm)
        s = hf_table_find_next(&s->link);
    return s != NULL ? s->tenant : hf_tenants_of_realm(r, realm);
}

/* ---- senders ------------------------------------------------------------------------------------- */

struct hf_slice hf_sender_in_realm(struct hf_rights *r, const struct hf_rights_user *user, uint64_t realm)
{
    const struct hf_rights_tenant *t = user != NULL && user->tenant != NULL ? user->tenant : find_owner(r, realm);
    struct hf_slice name = user != NULL && !hf_rights_is_default(user) ? hf_rights_name(user) : hf_slice_str("");
    struct hf_slice tenant = t != NULL ? hf_tenants_name(t) : hf_slice_str("");

    if (hf_slice_eq(name, tenant))
        return name;
    name.len = hf_min_u64(name.len, sizeof r->sender - 1 - tenant.len);
    memcpy(r->sender, name.ptr, name.len);
    r->sender[name.len] = ' ';
    memcpy(r->sender + name.len + 1, tenant.ptr, tenant.len);
    return hf_slice(r->sender, name.len + 1 + tenant.len);
}

struct hf_slice hf_sender_user(struct hf_slice sender)
{
    const uint8_t *space = sender.len != 0 ? memchr(sender.ptr, ' ', sender.len) : NULL;

    return space != NULL ? hf_slice(sender.ptr, (size_t)(space - sender.ptr)) : sender;
}

struct hf_slice hf_sender_tenant(struct hf_slice sender, uint64_t realm)
{
    size_t skipped = hf_sender_user(sender).len + 1;
    struct hf_slice name = skipped <= sender.len ? hf_slice(sender.ptr + skipped, sender.len - skipped) : sender;

    return realm != 0 && hf_tenant_is_name(name) && hf_hash_slot(name) == hf_realm_slot(realm) ? name
                                                                                               : hf_slice_str("");
}
