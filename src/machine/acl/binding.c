/* binding.c: the rule tenant=NAME. See binding.h. */
#include "acl/binding.h"

#include "acl/internal.h"
#include "base/mem.h"
#include "command/feed.h"
#include "store/users.h"

#define RULE_BYTES (sizeof ACL_TENANT_RULE - 1)

/* ---- the rule ------------------------------------------------------------------------------------ */

bool acl_is_tenant_rule(struct hf_slice word)
{
    return word.len >= RULE_BYTES && hf_slice_is(hf_slice(word.ptr, RULE_BYTES), ACL_TENANT_RULE);
}

static struct hf_slice name_in(struct hf_slice word)
{
    return hf_slice(word.ptr + RULE_BYTES, word.len - RULE_BYTES);
}

enum acl_problem acl_tenant_plain(struct hf_slice word, struct hf_buf *out)
{
    hf_buf_put(out, ACL_TENANT_RULE, RULE_BYTES);
    hf_buf_put(out, name_in(word).ptr, name_in(word).len);
    return hf_tenant_is_name(name_in(word)) ? ACL_FINE : ACL_BAD_TENANT;
}

enum acl_problem acl_tenant_apply(struct hf_acl_user *u, struct hf_slice word)
{
    struct hf_slice name = name_in(word);

    if (!hf_tenant_is_name(name))
        return ACL_BAD_TENANT;
    hf_free(u->tenant);
    u->tenant = memcpy(hf_calloc(1, name.len + 1), name.ptr, name.len);
    return ACL_FINE;
}

struct hf_slice hf_acl_user_tenant(const struct hf_acl_user *u)
{
    return hf_slice_str(u->tenant != NULL ? u->tenant : "");
}

struct hf_slice hf_binding_tenant(struct hf_slice text)
{
    for (struct hf_slice word; acl_next_word(&text, &word);)
        if (acl_is_tenant_rule(word))
            return name_in(word);
    return hf_slice("", 0);
}

/* ---- the state ----------------------------------------------------------------------------------- */

bool hf_binding_check(struct hf_store *s, struct hf_slice name, struct hf_slice text, struct hf_buf *error)
{
    struct hf_slice tenant = hf_binding_tenant(text), old;
    struct hf_tenant_record record;

    if (hf_store_is_tenant_name(name))
        hf_buf_printf(error, "Usernames can't contain spaces or null characters");
    else if (tenant.len != 0 && hf_slice_eq(name, hf_slice_str("default")))
        hf_buf_printf(error, "the user 'default' cannot belong to a tenant");
    else if (tenant.len != 0 && !hf_tenant_record_get(s, tenant, &record))
        hf_buf_printf(error, "tenant '%.*s' does not exist", (int)tenant.len, (const char *)tenant.ptr);
    else if (hf_store_user_get(s, name, &old) && !hf_slice_eq(hf_binding_tenant(old), tenant))
        hf_buf_printf(error,
                      "the rule tenant= of user '%.*s' cannot be added, changed or removed; delete the user first",
                      (int)name.len, (const char *)name.ptr);
    else
        return true;
    return false;
}

bool hf_binding_has_room(struct hf_slice tenant, uint32_t n_users, struct hf_buf *error)
{
    if (n_users > HF_TENANT_USERS_MAX)
        hf_buf_printf(error, "tenant '%.*s' cannot have more than %u users", (int)tenant.len, (const char *)tenant.ptr,
                      HF_TENANT_USERS_MAX);
    return n_users <= HF_TENANT_USERS_MAX;
}

/* Copies the users of the record except this one, and returns their number. */
static uint32_t copy_others(const struct hf_tenant_record *record, struct hf_slice name, struct hf_buf *out)
{
    uint32_t n = 0;

    for (struct hf_reader in = hf_reader(record->users); hf_reader_left(&in) != 0 && !in.failed;) {
        struct hf_slice other = hf_read_slice(&in);

        if (hf_slice_eq(other, name))
            continue;
        hf_buf_put_slice(out, other);
        n++;
    }
    return n;
}

static bool store_user(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice text)
{
    if (!hf_store_user_put(cx->store, name, text))
        return false;
    hf_feed_user(cx->feed, name, text);
    return true;
}

bool hf_binding_put_user(struct hf_apply_ctx *cx, struct hf_slice name, struct hf_slice text, struct hf_buf *error)
{
    struct hf_slice tenant = hf_binding_tenant(text), old;
    struct hf_tenant_record record;
    struct hf_buf users = {0};
    bool is_done;

    if (!hf_binding_check(cx->store, name, text, error))
        return false;
    if (!hf_tenant_record_get(cx->store, tenant, &record) || hf_store_user_get(cx->store, name, &old))
        return store_user(cx, name, text);
    is_done = hf_binding_has_room(tenant, copy_others(&record, name, &users) + 1, error) && store_user(cx, name, text);
    if (is_done) {
        hf_buf_put_slice(&users, name);
        record.users = hf_buf_slice(&users);
        (void)hf_tenant_record_put(cx, tenant, &record); /* only a new record needs room */
    }
    hf_buf_free(&users);
    return is_done;
}

bool hf_binding_delete_user(struct hf_apply_ctx *cx, struct hf_slice name)
{
    struct hf_tenant_record record;
    struct hf_buf users = {0};
    struct hf_slice text;

    if (!hf_store_user_get(cx->store, name, &text))
        return false;
    if (hf_tenant_record_get(cx->store, hf_binding_tenant(text), &record)) {
        (void)copy_others(&record, name, &users);
        record.users = hf_buf_slice(&users);
        (void)hf_tenant_record_put(cx, hf_binding_tenant(text), &record);
        hf_buf_free(&users);
    }
    return store_user(cx, name, hf_slice("", 0));
}
