/* users.c: stores users and tenants among the scripts (scripts.c), with a reserved letter before each name. */
#include "store/users.h"

#include "entry/entry.h"
#include "store/internal.h"

#include <string.h>

static struct hf_slice user_name(struct hf_slice name, uint8_t stored[1 + HF_USER_NAME_MAX])
{
    HF_ASSERT(name.len <= HF_USER_NAME_MAX);
    stored[0] = STORE_USER_LETTER;
    if (name.len != 0)
        memcpy(stored + 1, name.ptr, name.len);
    return hf_slice(stored, 1 + name.len);
}

bool hf_store_user_put(struct hf_store *s, struct hf_slice name, struct hf_slice text)
{
    uint8_t stored[1 + HF_USER_NAME_MAX];

    if (text.len != 0)
        return scripts_put(s, user_name(name, stored), text);
    (void)scripts_delete(s, user_name(name, stored));
    return true;
}

bool hf_store_account_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text)
{
    uint8_t stored[1 + HF_USER_NAME_MAX];

    return name.len <= HF_USER_NAME_MAX && scripts_get(s, user_name(name, stored), text);
}

bool hf_store_user_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text)
{
    return !hf_store_is_tenant_name(name) && hf_store_account_get(s, name, text);
}

struct hf_users_room hf_store_users_limit(struct hf_store *s)
{
    if (hf_store_level(s) < HF_LEVEL_TENANTS)
        return (struct hf_users_room){HF_USERS_MAX, HF_USERS_BYTES_MAX};
    return (struct hf_users_room){HF_MANY_USERS_MAX, HF_MANY_USERS_BYTES_MAX};
}

struct user_visit {
    void (*cb)(void *data, struct hf_slice name, struct hf_slice text);
    void *data;
    bool has_tenants;
};

static bool visit_user(void *data, struct hf_slice stored, struct hf_slice text)
{
    const struct user_visit *v = data;
    struct hf_slice name = hf_slice(stored.ptr + 1, stored.len - 1);

    if (v->has_tenants || !hf_store_is_tenant_name(name))
        v->cb(v->data, name, text);
    return true;
}

static void visit_users(struct hf_store *s, struct user_visit v)
{
    uint8_t letter = STORE_USER_LETTER;

    scripts_visit(s, hf_slice(&letter, 1), hf_slice(&letter, 1), visit_user, &v);
}

void hf_store_user_visit(struct hf_store *s, void (*cb)(void *data, struct hf_slice name, struct hf_slice text),
                         void *data)
{
    visit_users(s, (struct user_visit){cb, data, false});
}

void hf_store_account_visit(struct hf_store *s, void (*cb)(void *data, struct hf_slice name, struct hf_slice text),
                            void *data)
{
    visit_users(s, (struct user_visit){cb, data, true});
}

struct tenant_visit {
    bool (*cb)(void *data, struct hf_slice name, struct hf_slice text);
    void *data;
};

static bool visit_tenant(void *data, struct hf_slice stored, struct hf_slice text)
{
    const struct tenant_visit *v = data;

    return v->cb(v->data, hf_slice(stored.ptr + 2, stored.len - 2), text);
}

void hf_store_tenant_visit(struct hf_store *s, struct hf_slice from,
                           bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data)
{
    uint8_t stored[2 + HF_USER_NAME_MAX] = {STORE_USER_LETTER, HF_TENANT_MARK};
    size_t len = from.len < HF_USER_NAME_MAX ? from.len : HF_USER_NAME_MAX;

    if (len != 0)
        memcpy(stored + 2, from.ptr, len);
    scripts_visit(s, hf_slice(stored, 2), hf_slice(stored, 2 + len), visit_tenant, &(struct tenant_visit){cb, data});
}
