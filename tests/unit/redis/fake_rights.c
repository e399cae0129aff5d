/* fake_rights.c: stubs of the permission checks. Only test_rates.c has a user, which may do everything. */
#include "acl/tenants.h"

#include "base/assert.h"
#include "command/client.h"
#include "common/common.h"
#include "local/client.h"

#include <string.h>

bool hf_acl_user_is_on(const struct hf_acl_user *u)
{
    (void)u;
    HF_UNREACHABLE();
}

bool hf_acl_user_needs_password(const struct hf_acl_user *u)
{
    (void)u;
    HF_UNREACHABLE();
}

bool hf_acl_user_takes(const struct hf_acl_user *u, struct hf_slice password)
{
    (void)u;
    (void)password;
    HF_UNREACHABLE();
}

void hf_acl_hash(struct hf_slice password, char out[HF_ACL_HASH_CHARS + 1])
{
    (void)password;
    *out = 0;
    HF_UNREACHABLE();
}

bool hf_acl_user_has_hash(const struct hf_acl_user *u, struct hf_slice hash)
{
    (void)u;
    (void)hash;
    HF_UNREACHABLE();
}

void hf_acl_refuse(struct hf_slice user_name, const struct hf_acl_refusal *refusal, struct hf_reply *out)
{
    (void)user_name;
    (void)refusal;
    (void)out;
    HF_UNREACHABLE();
}

bool hf_acl_may_read(const struct hf_acl_user *u, struct hf_slice key)
{
    (void)u;
    (void)key;
    HF_UNREACHABLE();
}

bool hf_acl_may_listen(const struct hf_acl_user *u, enum hf_subscription kind, struct hf_slice name)
{
    (void)u;
    (void)kind;
    (void)name;
    HF_UNREACHABLE();
}

uint64_t hf_rights_era(const struct hf_rights *r)
{
    (void)r;
    return 1;
}

void hf_rights_on_change(struct hf_rights *r, void (*cb)(void *data), void *data)
{
    (void)r;
    (void)cb;
    (void)data;
    HF_UNREACHABLE();
}

void hf_rights_remove_callback(struct hf_rights *r, const void *data)
{
    (void)r;
    (void)data;
    HF_UNREACHABLE();
}

struct hf_rights_user *hf_rights_find(struct hf_rights *r, struct hf_slice name)
{
    (void)r;
    (void)name;
    HF_UNREACHABLE();
}

void hf_rights_release(struct hf_rights_user *u)
{
    (void)u;
}

bool hf_rights_is_default(const struct hf_rights_user *u)
{
    (void)u;
    return true;
}

bool hf_rights_may_write_some(const struct hf_rights_user *u, const struct hf_command *command, const char *prefix)
{
    (void)u;
    (void)command;
    (void)prefix;
    return true;
}

bool hf_rights_allow(const struct hf_rights_user *u, const struct hf_command *command, const struct hf_args *args,
                     struct hf_acl_refusal *refusal)
{
    (void)u;
    (void)command;
    (void)args;
    (void)refusal;
    HF_UNREACHABLE();
}

void hf_client_describe(struct hf_buf *b, const struct hf_client *c, uint64_t now_ms)
{
    (void)c;
    hf_buf_printf(b, "%llu\n", (unsigned long long)now_ms);
}

struct hf_rights_passwords *hf_rights_passwords(struct hf_rights *r)
{
    (void)r;
    HF_UNREACHABLE();
}

bool hf_rights_is_revoked(const struct hf_rights *r, struct hf_slice password)
{
    (void)r;
    (void)password;
    HF_UNREACHABLE();
}

bool hf_rights_are_outdated(const struct hf_rights *r, uint64_t index)
{
    (void)r;
    (void)index;
    return false;
}

size_t hf_rights_count(const struct hf_rights *r)
{
    (void)r;
    return 1;
}

bool hf_common_progress_decode(struct hf_slice bytes, struct hf_common_progress *out)
{
    (void)bytes;
    (void)out;
    HF_UNREACHABLE();
}

uint64_t hf_tenants_account(const struct hf_rights_user *u)
{
    return (uintptr_t)u;
}

void hf_tenants_release(struct hf_rights_tenant *t)
{
    (void)t;
}

struct hf_rights_tenant *hf_tenants_find(const struct hf_rights *r, struct hf_slice name)
{
    (void)r;
    (void)name;
    HF_UNREACHABLE();
}

struct hf_rights_tenant *hf_tenants_of_realm(const struct hf_rights *r, uint64_t realm)
{
    (void)r;
    (void)realm;
    HF_UNREACHABLE();
}

struct hf_rights_tenant *hf_tenants_hold(struct hf_rights *r, struct hf_slice name)
{
    (void)r;
    (void)name;
    HF_UNREACHABLE();
}

uint32_t hf_tenants_count(const struct hf_rights *r)
{
    (void)r;
    HF_UNREACHABLE();
}

void hf_tenants_on_change(struct hf_rights *r, hf_tenants_cb *cb, void *data)
{
    (void)r;
    (void)cb;
    (void)data;
    HF_UNREACHABLE();
}

bool hf_tenant_is_name(struct hf_slice name)
{
    (void)name;
    HF_UNREACHABLE();
}

bool hf_tenants_may_use(const struct hf_rights_user *u)
{
    (void)u;
    HF_UNREACHABLE();
}

bool hf_tenants_allow_user(const struct hf_rights_user *u, uint64_t realm, const struct hf_command *command,
                           const struct hf_args *args, struct hf_acl_refusal *refusal)
{
    (void)u;
    (void)realm;
    (void)command;
    (void)args;
    (void)refusal;
    HF_UNREACHABLE();
}
