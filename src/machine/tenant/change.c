/* change.c: the writes of HF.TENANT. Except for COMPLETE, they change only records and users, in shard 0. The realms
 * follow in the shard that has them (common/realms.h). */
#include "base/invariant.h"
#include "command/stored_map.h"
#include "coord/users.h"
#include "tenant/internal.h"

#define SERIAL_KEY hf_slice_str("#realms") /* in HF_DATABASE_BROKER: u64, the last serial number */

#define ERR_NO_ROOM    "ERR there is no room for another tenant"
#define ERR_NOT_STAGED "ERR HF.TENANT COMPLETE needs a staged realm; select it with HF.TENANT USE"

struct change {
    struct hf_apply_ctx *cx;
    struct hf_slice name;
    struct hf_tenant tenant;
    bool has_record;
    struct hf_reply *out;
};

/* Reads the name, and runs a handler for the rest of the payload. */
static void apply(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out,
                  void (*handler)(struct change *c, struct hf_reader *in))
{
    struct change c = {.cx = cx, .name = hf_read_slice(in), .out = out};
    struct hf_buf noted = {0};

    if (!hf_tenant_is_name(c.name)) {
        in->failed = true;
        return;
    }
    hf_realms_note(cx->store, c.name, &noted);
    c.has_record = hf_tenant_get(cx->store, c.name, &c.tenant);
    handler(&c, in);
    hf_realms_follow(cx, &noted);
}

static void refuse(struct change *c, const char *before, const char *after)
{
    hf_reply_errorf(c->out, "ERR %s '%.*s'%s", before, (int)c->name.len, (const char *)c->name.ptr, after);
}

static bool store(struct change *c)
{
    if (hf_tenant_put(c->cx, c->name, &c->tenant))
        return true;
    hf_reply_error(c->out, ERR_NO_ROOM);
    return false;
}

/* R580: the id is at least the first revision of this entry, and a restore or recovery raises the index. */
static uint64_t new_realm(struct change *c)
{
    struct hf_store *s = c->cx->store;
    uint64_t serial = (c->cx->revision >> 16 << 16) / HF_KEY_SLOTS;
    unsigned before = hf_store_selected(s);
    struct hf_realm known;
    struct hf_row row;
    uint8_t value[8];
    uint64_t realm;

    hf_store_select(s, HF_DATABASE_BROKER);
    if (hf_store_get(s, SERIAL_KEY, &row) && row.value.len == sizeof value && hf_load_u64(row.value.ptr) >= serial)
        serial = hf_load_u64(row.value.ptr) + 1;
    hf_store_u64(value, serial);
    hf_store_put(s, SERIAL_KEY,
                 &(struct hf_row){.type = HF_TYPE_STRING, .version = 1, .value = hf_slice(value, sizeof value)});
    hf_store_select(s, before);
    realm = serial * HF_KEY_SLOTS + hf_hash_slot(c->name);
    HF_INVARIANT(!hf_store_realm_get(s, realm, &known)); /* a reused id would reach the data of another realm */
    return realm;
}

static int plan_name(struct hf_plan *plan, const struct hf_args *args)
{
    if (!hf_tenant_is_name(args->at[2]))
        return hf_plan_refuse(plan, "ERR invalid tenant name: it has 1 to 64 letters, digits, '-', '_' or '.', begins "
                                    "with a letter or digit, and is not 'default'");
    hf_plan_put_bytes(plan, args->at[2]);
    return 0;
}

/* ---- the first user ------------------------------------------------------------------------------ */

static int plan_password(struct hf_plan *plan, struct hf_slice password)
{
    char hash[HF_ACL_HASH_CHARS + 1];

    if (password.len == 0)
        return hf_plan_refuse(plan, "ERR the password of a tenant cannot be empty");
    hf_acl_hash(password, hash);
    hf_plan_put_bytes(plan, hf_slice_str(hash));
    return 0;
}

static bool refuses_user(struct change *c)
{
    struct hf_slice text;

    if (!hf_store_user_get(c->cx->store, c->name, &text))
        return false;
    refuse(c, "user", " already exists");
    return true;
}

/* Stores the record of a tenant that had no live realm, and creates its user; or does neither. */
static bool store_with_user(struct change *c, struct hf_slice hash)
{
    struct hf_tenant old;

    (void)hf_tenant_get(c->cx->store, c->name, &old);
    if (!store(c))
        return false;
    if (hf_users_create_for_tenant(c->cx, c->name, hash, c->out))
        return true;
    (void)hf_tenant_get(c->cx->store, c->name, &c->tenant);
    old.record.users = c->tenant.record.users;
    if (c->has_record)
        (void)hf_tenant_put(c->cx, c->name, &old); /* it has fitted before */
    else
        hf_tenant_record_delete(c->cx, c->name);
    return false;
}

/* ---- CREATE, LIMIT, DROP ------------------------------------------------------------------------- */

int tenant_plan_create(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_name(plan, args) != 0 || plan_password(plan, args->at[3]) != 0 ? -1 : tenant_plan_limits(plan, args, 4);
}

/* A new tenant keeps nothing of an unfinished import. */
static void read_first_limits(struct change *c, struct hf_reader *in)
{
    if (c->tenant.record.realm == 0)
        c->tenant = hf_tenant_of(&(struct hf_tenant_record){.users = c->tenant.record.users, .rest = hf_slice_str("")});
    tenant_read_limits(in, &c->tenant);
}

static void create(struct change *c, struct hf_reader *in)
{
    struct hf_slice hash = hf_read_slice(in);

    read_first_limits(c, in);
    in->failed = in->failed || !hf_acl_is_hash(hash);
    if (in->failed)
        return;
    if (c->tenant.record.realm != 0) {
        refuse(c, "tenant", " already exists");
    } else if (!refuses_user(c)) {
        c->tenant.record.realm = new_realm(c);
        if (store_with_user(c, hash))
            hf_reply_int(c->out, (int64_t)c->tenant.record.realm);
    }
}

void tenant_apply_create(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply(cx, in, out, create);
}

int tenant_plan_limit(struct hf_plan *plan, const struct hf_args *args)
{
    return plan_name(plan, args) != 0 ? -1 : tenant_plan_limits(plan, args, 3);
}

static void limit(struct change *c, struct hf_reader *in)
{
    tenant_read_limits(in, &c->tenant);
    if (!c->has_record)
        refuse(c, "no such tenant", "");
    else if (!in->failed && store(c))
        hf_reply_ok(c->out);
}

void tenant_apply_limit(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply(cx, in, out, limit);
}

int tenant_plan_drop(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t realm = 0;

    if (args->n != 3 && (args->n != 5 || !hf_arg_is(args, 3, "REALM") || !hf_arg_int64(args, 4, &realm) || realm < 1))
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    if (plan_name(plan, args) != 0)
        return -1;
    hf_plan_put_int64(plan, realm);
    return 0;
}

static void drop(struct change *c, struct hf_reader *in)
{
    uint64_t staged = hf_read_u64(in);

    if (!hf_reader_done(in) || !c->has_record || (staged != 0 && staged != c->tenant.staged)) {
        hf_reply_int(c->out, 0);
        return;
    }
    c->tenant.staged = 0;
    if (staged == 0 || c->tenant.record.realm == 0)
        hf_users_drop_tenant(c->cx, c->name);
    else if (!store(c))
        return;
    hf_reply_int(c->out, 1);
}

void tenant_apply_drop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply(cx, in, out, drop);
}

/* ---- STAGE, COMPLETE, SWITCH --------------------------------------------------------------------- */

int tenant_plan_stage(struct hf_plan *plan, const struct hf_args *args)
{
    bool is_oversized = args->n > 3 && hf_arg_is(args, 3, "OVERSIZE");

    if (plan_name(plan, args) != 0)
        return -1;
    if (args->n > 3)
        hf_buf_put_u8(&plan->payload, is_oversized);
    return tenant_plan_limits(plan, args, is_oversized ? 4 : 3);
}

static void stage(struct change *c, struct hf_reader *in)
{
    bool is_oversized = hf_reader_left(in) != 0 && hf_read_u8(in) != 0;
    bool has_limits = hf_reader_left(in) != 0;

    read_first_limits(c, in);
    if (!hf_reader_done(in) || (c->tenant.record.realm == 0 && refuses_user(c)))
        return;
    if (has_limits && c->tenant.record.realm != 0) { /* an import sets the limits only of a new tenant (R653) */
        refuse(c, "tenant", " already exists");
        return;
    }
    c->tenant.is_staged_unlimited = is_oversized;
    c->tenant.staged = new_realm(c);
    if (store(c))
        hf_reply_int(c->out, (int64_t)c->tenant.staged);
}

void tenant_apply_stage(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply(cx, in, out, stage);
}

/* Shard 0 cannot see the mark in another shard. The receipt keeps a client that has omitted COMPLETE from destroying
 * the old realm; it is no secret. */
static int64_t receipt_of(uint64_t realm)
{
    return (int64_t)(realm * UINT64_C(0x9e3779b97f4a7c15) >> 34) + 1;
}

int tenant_plan_complete(struct hf_plan *plan, const struct hf_args *args)
{
    (void)args;
    return plan->realm != 0 ? 0 : hf_plan_refuse(plan, ERR_NOT_STAGED);
}

void tenant_apply_complete(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t realm = hf_store_entered(cx->store);
    struct hf_realm_note note;

    if (!hf_reader_done(in) || hf_realm_note(cx->store, realm, &note) != HF_REALM_HIDDEN) {
        hf_reply_error(out, ERR_NOT_STAGED);
        return;
    }
    note.is_complete = true;
    hf_realm_put(cx->store, realm, HF_REALM_HIDDEN, &note);
    hf_reply_int(out, receipt_of(realm));
}

int tenant_plan_switch(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t old, new, receipt;

    if (plan_name(plan, args) != 0)
        return -1;
    if (!hf_arg_int64(args, 3, &old) || !hf_arg_int64(args, 4, &new) || !hf_arg_int64(args, 5, &receipt) || old < 0 ||
        new < 1)
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    if (args->n != (old == 0 ? 7 : 6))
        return hf_plan_refuse(plan, "ERR a new tenant, whose old realm is 0, needs a password, and no other takes one");
    if (receipt != receipt_of((uint64_t)new))
        return hf_plan_refuse(plan,
                              "ERR this is not the receipt that HF.TENANT COMPLETE has returned for the new realm");
    hf_plan_put_int64(plan, old);
    hf_plan_put_int64(plan, new);
    if (old == 0)
        return plan_password(plan, args->at[6]);
    hf_plan_put_bytes(plan, hf_slice_str(""));
    return 0;
}

static bool refuses_switch(struct change *c, uint64_t old, uint64_t new)
{
    struct hf_realm_note note;

    if (!c->has_record)
        refuse(c, "no such tenant", "");
    else if (c->tenant.record.realm != old)
        refuse(c, "tenant", old == 0 ? " already exists" : " has another live realm");
    else if (c->tenant.staged != new)
        refuse(c, "the new realm is not staged for tenant", ": it has expired or was replaced");
    else if (!hf_stored_is_sharded(c->cx->store) &&
             (hf_realm_note(c->cx->store, new, &note) != HF_REALM_HIDDEN || !note.is_complete))
        refuse(c, "the new realm of tenant", " is not complete");
    else
        return old == 0 && refuses_user(c);
    return true;
}

static void switch_realms(struct change *c, struct hf_reader *in)
{
    uint64_t old = hf_read_u64(in), new = hf_read_u64(in);
    struct hf_slice hash = hf_read_slice(in);

    in->failed = in->failed || new == 0 || (old == 0 && !hf_acl_is_hash(hash));
    if (!hf_reader_done(in))
        return;
    if (c->tenant.record.realm == new) {
        hf_reply_ok(c->out);
    } else if (!refuses_switch(c, old, new)) {
        c->tenant.record.realm = new;
        c->tenant.staged = 0;
        c->tenant.is_imported = true;
        if (old == 0 ? store_with_user(c, hash) : store(c))
            hf_reply_ok(c->out);
    }
}

void tenant_apply_switch(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    apply(cx, in, out, switch_realms);
}
