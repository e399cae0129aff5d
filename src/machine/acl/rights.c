/* rights.c: the loop thread's table of users. */
#include "acl/rights.h"

#include "acl/rights_internal.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/ops.h"
#include "entry/entry.h"
#include "store/users.h"

static const char default_name[] = "default";

static uint32_t hash_of(struct hf_slice name)
{
    return hf_crc32c(0, name.ptr, name.len);
}

struct hf_rights_user *hf_rights_find(struct hf_rights *r, struct hf_slice name)
{
    struct hf_rights_user *u = hf_table_find(&r->users, hash_of(name));

    while (u && !hf_slice_eq(hf_rights_name(u), name))
        u = hf_table_find_next(&u->link);
    return u;
}

static struct hf_rights_user *add(struct hf_rights *r, struct hf_slice name)
{
    struct hf_rights_user *u = hf_calloc(1, sizeof *u + name.len);

    u->all = r;
    u->n_holders = 1; /* the table */
    u->name_len = (uint32_t)name.len;
    if (name.len != 0)
        memcpy(u->name, name.ptr, name.len);
    hf_table_add(&r->users, &u->link, hash_of(name));
    return u;
}

/* The category @admin would not do, because +@read and +@write grant some of its commands. */
static bool is_administrator(const struct hf_acl_user *acl)
{
    for (const struct acl_selector *s = acl->selectors; s < acl->selectors + acl->n; s++)
        if (s->has_all_commands || acl_may_run_named(s, "client|kill") || acl_may_run_named(s, "config|set") ||
            acl_may_run_named(s, "hf.member|list"))
            return true;
    return false;
}

void acl_update_is_limited(struct hf_rights_user *u)
{
    const struct hf_acl_rates *shared = u->tenant != NULL ? &u->tenant->limits.rates : &u->rates;

    u->is_limited = (u->rates.requests | u->rates.bytes | shared->requests | shared->bytes) != 0;
}

/* Takes over `acl`. */
static void give(struct hf_rights_user *u, struct hf_acl_user *acl, uint64_t era)
{
    acl_owners_remove(u);
    hf_acl_user_free(u->acl);
    u->acl = acl;
    u->may_all = acl != NULL && hf_acl_user_may_all(acl);
    u->is_administrator = acl != NULL && u->tenant == NULL && is_administrator(acl);
    u->rates = acl != NULL ? hf_acl_user_rates(acl) : (struct hf_acl_rates){0};
    u->changed = era;
    acl_update_is_limited(u);
    acl_owners_add(u);
}

void hf_rights_release(struct hf_rights_user *u)
{
    HF_ASSERT(u->n_holders > 0);
    if (--u->n_holders > 0)
        return;
    hf_acl_user_free(u->acl);
    hf_tenants_release(u->tenant);
    hf_free(u->throttle);
    hf_free(u);
}

static void drop(struct hf_rights *r, struct hf_rights_user *u)
{
    hf_table_remove(&r->users, &u->link);
    if (u->tenant != NULL)
        hf_list_remove(&u->tenant->users, &u->in_tenant);
    give(u, NULL, r->era);
    hf_rights_release(u);
}

struct hf_rights *hf_rights_open(void)
{
    struct hf_rights *r = hf_calloc(1, sizeof *r);

    r->era = 1;
    r->level = HF_LEVEL_MAX;
    give(add(r, hf_slice_str(default_name)), hf_acl_user_default(), r->era);
    return r;
}

void hf_rights_close(struct hf_rights *r)
{
    if (r == NULL)
        return;
    for (struct hf_rights_user *u = hf_table_first(&r->users), *next; u; u = next) {
        next = hf_table_next(&r->users, &u->link);
        drop(r, u);
    }
    r->n_listeners = 0;
    acl_tenants_drop_older(r, UINT64_MAX);
    for (struct hf_rights_tenant *t = hf_table_first(&r->tenants); t; t = hf_table_next(&r->tenants, &t->link))
        t->all = NULL;
    acl_owners_release(r->owners);
    hf_table_free(&r->realms);
    acl_staged_free(r);
    hf_table_free(&r->tenants);
    hf_table_free(&r->users);
    hf_free(r);
}

/* `u` is the user that has this name, or NULL. If its tenant differs, it was deleted in entries that a copy of the
 * state has replaced. Such a copy reports all users, so an unchanged one is not parsed again. */
static void define(struct hf_rights *r, struct hf_rights_user *u, struct hf_slice name, struct hf_slice text,
                   bool is_after_gap)
{
    struct hf_hash128 hash = hf_hash128(text.ptr, text.len);
    struct hf_acl_user *acl;
    struct hf_slice tenant;

    if (u != NULL && u->acl->text_hash[0] == hash.low64 && u->acl->text_hash[1] == hash.high64) {
        u->changed = r->era;
        return;
    }
    acl = hf_acl_user_parse(text);
    hf_acl_user_set_level(acl, r->level);
    acl->text_hash[0] = hash.low64;
    acl->text_hash[1] = hash.high64;
    tenant = hf_acl_user_tenant(acl);
    if (u != NULL && (!hf_slice_eq(hf_acl_user_tenant(u->acl), tenant) ||
                      (is_after_gap && hf_acl_user_seems_recreated(name, u->acl, acl)))) {
        drop(r, u);
        u = NULL;
    }
    if (u == NULL)
        u = add(r, name);
    if (tenant.len != 0 && u->tenant == NULL) {
        u->tenant = hf_tenants_hold(r, tenant);
        hf_list_append(&u->tenant->users, &u->in_tenant);
    }
    give(u, acl, r->era);
}

static void tell_listeners(const struct hf_rights *r)
{
    for (uint32_t i = 0; i < r->n_listeners; i++)
        if (r->listeners[i].on_user != NULL)
            r->listeners[i].on_user(r->listeners[i].data);
}

static void set_user(struct hf_rights *r, struct hf_slice name, struct hf_slice text, bool is_after_gap)
{
    struct hf_rights_user *u = hf_rights_find(r, name);
    bool is_default = hf_slice_eq(name, hf_slice_str(default_name)), existed = u != NULL;
    bool was_told = is_default ? r->is_default_told : existed;

    r->era++;
    if (is_default)
        r->is_default_told = text.len != 0;
    if (text.len != 0)
        define(r, u, name, text, is_after_gap);
    else if (is_default)
        give(u, hf_acl_user_default(), r->era);
    else if (u)
        drop(r, u);
    r->n_told += (uint32_t)(text.len != 0) - (uint32_t)was_told;
    if (existed) /* nothing refers to a new user */
        tell_listeners(r);
}

void hf_rights_set(struct hf_rights *r, struct hf_slice name, struct hf_slice text)
{
    if (!hf_store_is_tenant_name(name))
        set_user(r, name, text, false);
    else if (hf_tenant_is_name(hf_slice(name.ptr + 1, name.len - 1)))
        acl_tenants_set(r, hf_slice(name.ptr + 1, name.len - 1), text);
}

static bool has_key_patterns(const struct hf_acl_user *acl)
{
    for (const struct acl_selector *s = acl->selectors; s < acl->selectors + acl->n; s++)
        if (s->grants[HF_RESOURCE_KEY].patterns.n != 0)
            return true;
    return false;
}

/* The rules are parsed again, because SQL threads may be reading the present ones. */
void hf_rights_set_level(struct hf_rights *r, uint32_t level)
{
    bool differs = (level < HF_LEVEL_PREFIXES) != (r->level < HF_LEVEL_PREFIXES);
    uint64_t era = r->era + 1;
    struct hf_buf text = {0};

    r->level = level;
    if (!differs)
        return;
    for (struct hf_rights_user *u = hf_table_first(&r->users); u; u = hf_table_next(&r->users, &u->link)) {
        struct hf_acl_user *acl;

        if (!has_key_patterns(u->acl))
            continue;
        text.len = 0;
        hf_acl_user_describe(u->acl, &text);
        acl = hf_acl_user_parse(hf_buf_slice(&text));
        hf_acl_user_set_level(acl, level);
        memcpy(acl->text_hash, u->acl->text_hash, sizeof acl->text_hash);
        give(u, acl, ++r->era); /* an era of its own, since it identifies the user's permissions on tables */
    }
    hf_buf_free(&text);
    if (r->era >= era)
        tell_listeners(r);
}

static bool is_told(const struct hf_rights *r, const struct hf_rights_user *u)
{
    return r->is_default_told || !hf_rights_is_default(u);
}

void hf_rights_list(const struct hf_rights *r, struct hf_buf *out)
{
    struct hf_buf text = {0};

    acl_tenants_list(r, out);
    for (const struct hf_rights_user *u = hf_table_first(&r->users); u; u = hf_table_next(&r->users, &u->link)) {
        if (!is_told(r, u))
            continue;
        text.len = 0;
        hf_acl_user_describe(u->acl, &text);
        hf_buf_put_slice(out, hf_rights_name(u));
        hf_buf_put_slice(out, hf_buf_slice(&text));
    }
    hf_buf_free(&text);
}

void hf_rights_replace(struct hf_rights *r, struct hf_slice list)
{
    struct hf_reader in = hf_reader(list);
    uint64_t era = r->era;

    while (hf_reader_left(&in) != 0) {
        struct hf_slice name = hf_read_slice(&in), text = hf_read_slice(&in);

        if (hf_store_is_tenant_name(name))
            hf_rights_set(r, name, text);
        else
            set_user(r, name, text, true);
    }
    for (struct hf_rights_user *u = hf_table_first(&r->users), *next; u; u = next) {
        next = hf_table_next(&r->users, &u->link);
        if (u->changed <= era && is_told(r, u))
            hf_rights_set(r, hf_rights_name(u), hf_slice("", 0));
    }
    acl_tenants_drop_older(r, era);
}

bool hf_rights_are_outdated(const struct hf_rights *r, uint64_t index)
{
    return r->are_outdated != NULL && r->are_outdated(r->supplier, index);
}

void hf_rights_set_supplier(struct hf_rights *r, bool (*are_outdated)(void *data, uint64_t index), void *data)
{
    r->are_outdated = are_outdated;
    r->supplier = data;
}

uint64_t hf_rights_era(const struct hf_rights *r)
{
    return r->era;
}

bool hf_rights_has_users(const struct hf_rights *r)
{
    return r->n_told != 0;
}

size_t hf_rights_count(const struct hf_rights *r)
{
    return r->users.n;
}

void acl_listen(struct hf_rights *r, struct acl_listener listener)
{
    HF_ASSERT(r->n_listeners < ACL_LISTENERS_MAX);
    r->listeners[r->n_listeners++] = listener;
}

void hf_rights_on_change(struct hf_rights *r, void (*cb)(void *data), void *data)
{
    acl_listen(r, (struct acl_listener){.on_user = cb, .data = data});
}

void hf_rights_remove_callback(struct hf_rights *r, const void *data)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < r->n_listeners; i++) {
        if (r->listeners[i].data != data)
            r->listeners[n++] = r->listeners[i];
    }
    r->n_listeners = n;
}

bool hf_rights_is_default(const struct hf_rights_user *u)
{
    return hf_slice_eq(hf_rights_name(u), hf_slice_str(default_name));
}

/* ACL SAVE writes the passwords of the settings as those of `default`, which is no difference. */
static void describe(const struct hf_rights *r, const struct hf_rights_user *u, struct hf_slice text,
                     struct hf_buf *out)
{
    struct hf_acl_user *shown;

    out->len = 0;
    if (!hf_rights_is_default(u)) {
        hf_buf_put(out, text.ptr, text.len);
        return;
    }
    shown = hf_acl_user_parse(text);
    hf_passwords_add_to(&r->passwords.state, shown);
    hf_acl_user_describe(shown, out);
    hf_acl_user_free(shown);
}

/* ACL LOAD keeps such a user although the file lacks it. */
static bool is_named_after_tenant(const struct hf_rights_user *u)
{
    return u->tenant != NULL && hf_slice_eq(hf_rights_name(u), hf_tenants_name(u->tenant));
}

bool hf_rights_differ(struct hf_rights *r, struct hf_slice users)
{
    struct hf_reader in = hf_reader(users);
    struct hf_buf ours = {0}, theirs = {0};
    bool differ = false, has_default = false;
    uint32_t n = 0;

    for (const struct hf_rights_user *u = hf_table_first(&r->users); u; u = hf_table_next(&r->users, &u->link))
        n += is_named_after_tenant(u);
    while (hf_reader_left(&in) != 0 && !differ) {
        const struct hf_rights_user *u = hf_rights_find(r, hf_read_slice(&in));

        differ = u == NULL;
        if (differ)
            break;
        n += !is_named_after_tenant(u);
        has_default = has_default || hf_rights_is_default(u);
        theirs.len = 0;
        hf_acl_user_describe(u->acl, &theirs);
        describe(r, u, hf_buf_slice(&theirs), &ours);
        describe(r, u, hf_read_slice(&in), &theirs);
        differ = !hf_slice_eq(hf_buf_slice(&ours), hf_buf_slice(&theirs));
    }
    hf_buf_free(&ours);
    hf_buf_free(&theirs);
    return differ || n + !has_default != r->users.n || (!has_default && r->is_default_told);
}

void hf_rights_show_default(struct hf_rights *r, struct hf_reply *out)
{
    struct hf_buf text = {0};
    struct hf_acl_user *shown;

    hf_acl_user_describe(hf_rights_find(r, hf_slice_str(default_name))->acl, &text);
    shown = hf_acl_user_parse(hf_buf_slice(&text));
    hf_passwords_add_to(&r->passwords.state, shown);
    hf_acl_user_show(shown, out);
    hf_acl_user_free(shown);
    hf_buf_free(&text);
}

struct hf_rights_passwords *hf_rights_passwords(struct hf_rights *r)
{
    return &r->passwords;
}

bool hf_rights_is_revoked(const struct hf_rights *r, struct hf_slice password)
{
    char hash[HF_ACL_HASH_CHARS + 1];

    if (!r->passwords.is_own_revoked)
        return false;
    hf_acl_hash(password, hash);
    return strcmp(hash, r->passwords.own) == 0 && strcmp(hash, r->passwords.state.cluster) != 0;
}

bool hf_rights_allow(const struct hf_rights_user *u, const struct hf_command *command, const struct hf_args *args,
                     struct hf_acl_refusal *refusal)
{
    struct hf_acl_refusal unused;

    if (u->tenant != NULL && !acl_suits_realm(command, args, true, refusal))
        return false;
    if (u->may_all || (u->acl != NULL && command->flags & HF_CMD_ANY_USER))
        return true;
    if (u->acl == NULL) {
        if (refusal)
            *refusal = (struct hf_acl_refusal){HF_ACL_COMMAND, command, hf_slice_str(command->name)};
        return false;
    }
    return hf_acl_check_request(u->acl, command, args, refusal ? refusal : &unused) == HF_ACL_ALLOWED;
}

bool hf_rights_may_write_some(const struct hf_rights_user *u, const struct hf_command *command, const char *prefix)
{
    return u == NULL || u->may_all ||
           (u->acl != NULL && command != NULL && acl_may_write_some(u->acl, command, prefix));
}
