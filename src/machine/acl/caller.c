/* caller.c: see caller.h. */
#include "acl/caller.h"

#include "acl/internal.h"
#include "base/mem.h"
#include "command/args.h"
#include "command/carrier.h"
#include "command/ops.h"
#include "command/stored_map.h"
#include "command/timer_ops.h"
#include "store/lease_keys.h"

/* Of each list in hf_caller.related. */
#define RELATED_BYTES_MAX 8192u

bool hf_command_needs_caller(const struct hf_command *row)
{
    if (row->id == UINT16_MAX || (row->flags & HF_CMD_ADMIN))
        return false;
    if (row->doc.group == HF_GROUP_TOPIC)
        return (row->flags & HF_CMD_READ) &&
               (strcmp(row->name, "hf.topic|list") == 0 || hf_has_prefix_str(hf_slice_str(row->name), "hf.group|"));
    if (row->doc.group == HF_GROUP_SQL)
        return !(row->flags & HF_CMD_SQL) && strcmp(row->name, "sql.pages|check") == 0;
    return row->doc.group == HF_GROUP_HOLDFAST &&
           ((row->flags & HF_CMD_COMMON) || row->op == HF_OP_LEASE_ATTACH || row->op == HF_OP_LOCK ||
            row->op == HF_OP_TIMER_SET ||
            ((row->flags & HF_CMD_READ) && hf_has_prefix_str(hf_slice_str(row->name), "hf.timer|")));
}

struct hf_caller hf_caller_open(struct hf_store *s, struct hf_slice name, const char *command)
{
    struct hf_slice initial = hf_slice_str("default"), text;
    struct hf_caller c = {.store = s, .name = name.len != 0 ? name : initial, .command = command};

    c.is_unconfined =
        hf_store_level(s) < HF_LEVEL_OWNERS || (hf_slice_eq(c.name, initial) && !hf_store_user_get(s, initial, &text));
    return c;
}

void hf_caller_close(struct hf_caller *c)
{
    hf_acl_user_free(c->rules);
    hf_buf_free(&c->related[false]);
    hf_buf_free(&c->related[true]);
}

bool hf_caller_is_confined(struct hf_caller *c)
{
    struct hf_slice text;

    if (!c->is_unconfined && c->rules == NULL) {
        c->row = hf_command_find_full(hf_slice_str(c->command));
        c->rules = hf_store_user_get(c->store, c->name, &text) ? hf_acl_user_parse(text) : hf_acl_user_new();
        hf_acl_user_set_level(c->rules, hf_store_level(c->store));
        c->is_unconfined = hf_acl_reaches_all(c->rules, c->row, "");
    }
    return !c->is_unconfined;
}

bool hf_caller_may_read(const struct hf_caller *c, struct hf_slice key)
{
    size_t prefix_len;

    return c->is_unconfined || acl_reaches(c->rules, c->row, key, HF_ACCESS_READ, &prefix_len);
}

bool hf_caller_sees_topic(struct hf_caller *c, struct hf_slice topic)
{
    struct hf_buf key = {0};
    bool sees;

    if (!hf_caller_is_confined(c))
        return true;
    hf_buf_printf(&key, "topic:%.*s", (int)topic.len, (const char *)topic.ptr);
    sees = acl_reaches_object(c->rules, c->row, hf_buf_slice(&key));
    hf_buf_free(&key);
    return sees;
}

bool hf_acl_may_read_topic(const struct hf_acl_user *u, struct hf_slice topic)
{
    char *name = hf_asprintf("topic:%.*s", (int)topic.len, (const char *)topic.ptr);
    bool may = hf_acl_may_read_object(u, hf_slice_str(name));

    hf_free(name);
    return may;
}

/* ---- owners -------------------------------------------------------------------------------------- */

bool hf_caller_owns(struct hf_caller *c, uint64_t id)
{
    return hf_slice_eq(hf_owner_get(c->store, id), c->name);
}

bool hf_caller_may_use_session(struct hf_caller *c, uint64_t id)
{
    struct hf_session session;
    struct hf_slice owner;

    if (c->is_unconfined || !hf_store_session_get(c->store, id, &session))
        return true;
    owner = hf_owner_get(c->store, id);
    return (owner.len == 0 && id < HF_SESSION_OF_NODES) || hf_slice_eq(owner, c->name) || !hf_caller_is_confined(c);
}

/* ---- leases -------------------------------------------------------------------------------------- */

enum hf_lease_use hf_lease_use_of(const struct hf_command *row, const struct hf_args *args, uint64_t *id)
{
    uint32_t at = row->op == HF_OP_LOCK ? 3 : 2;

    if (row->doc.group != HF_GROUP_HOLDFAST || args->n <= at || !hf_arg_id(args, at, id))
        return HF_LEASE_UNUSED;
    if (row->op == HF_OP_LEASE_KEEPALIVE || row->op == HF_OP_LEASE_ATTACH ||
        (row->op == HF_OP_LOCK && hf_arg_is(args, 2, "LEASE")))
        return HF_LEASE_HOLD;
    if (strcmp(row->name, "hf.lease|info") == 0)
        return hf_arg_is(args, 4, "0") ? HF_LEASE_HOLD : HF_LEASE_REACH;
    return row->op == HF_OP_LEASE_REVOKE ? HF_LEASE_REACH : HF_LEASE_UNUSED;
}

static bool test_key(void *data, struct hf_slice key, size_t *prefix_len)
{
    const struct hf_caller *c = data;

    return acl_reaches(c->rules, c->row, key, acl_access_of(c->row), prefix_len);
}

static bool is_among(const struct hf_buf *names, struct hf_slice name)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(names)); hf_reader_left(&in) != 0;)
        if (hf_slice_eq(hf_read_slice(&in), name))
            return true;
    return false;
}

/* Otherwise anyone could revoke a lease that has no keys yet, or exclude its owner by attaching the first one (R421).
 */
static bool is_related_to_owner(struct hf_caller *c, uint64_t id)
{
    struct hf_slice name = hf_owner_get(c->store, id), text;
    uint8_t copy[HF_ACL_NAME_MAX];
    struct hf_acl_user *owner;
    bool is_related;

    if (name.len == 0 || name.len > sizeof copy || hf_slice_eq(name, c->name) || is_among(&c->related[true], name))
        return true;
    if (is_among(&c->related[false], name))
        return false;
    name.ptr = memcpy(copy, name.ptr, name.len);
    if (!hf_store_user_get(c->store, name, &text))
        return true;
    owner = hf_acl_user_parse(text);
    is_related = !acl_are_separate(owner, c->rules, c->row);
    hf_acl_user_free(owner);
    if (c->related[is_related].len < RELATED_BYTES_MAX)
        hf_buf_put_slice(&c->related[is_related], name);
    return is_related;
}

bool hf_caller_may_use_lease(struct hf_caller *c, uint64_t id, enum hf_lease_use use)
{
    enum hf_lease_keys keys;
    struct hf_lease lease;

    if (c->is_unconfined || !hf_store_lease_get(c->store, id, &lease) ||
        (use == HF_LEASE_HOLD && hf_caller_owns(c, id)) || !hf_caller_is_confined(c))
        return true;
    keys = hf_store_lease_test(c->store, id, test_key, c);
    return keys == HF_LEASE_EMPTY ? is_related_to_owner(c, id) : keys == HF_LEASE_PASSES;
}

bool hf_lease_refuses(struct hf_store *s, struct hf_slice user, const char *command, uint64_t id, enum hf_lease_use use,
                      struct hf_reply *out)
{
    struct hf_caller c = hf_caller_open(s, user, command);
    bool refuses = !hf_caller_may_use_lease(&c, id, use);

    hf_caller_close(&c);
    if (refuses)
        hf_reply_error(out, HF_ERR_FOREIGN_LEASE);
    return refuses;
}

bool hf_lease_refuses_script(struct hf_store *s, struct hf_slice user, const struct hf_command *row,
                             const struct hf_args *args, struct hf_reply *out)
{
    struct hf_lease lease;
    struct hf_caller c;
    bool refuses;
    uint64_t id;

    if (!(row->flags & HF_CMD_COMMON) || hf_lease_use_of(row, args, &id) == HF_LEASE_UNUSED)
        return false;
    c = hf_caller_open(s, user, row->name);
    refuses = !c.is_unconfined && hf_stored_is_sharded(s) && hf_store_lease_get(s, id, &lease) &&
              !hf_caller_owns(&c, id) && hf_caller_is_confined(&c);
    hf_caller_close(&c);
    if (refuses)
        hf_reply_error(out, "NOPERM With several shards, a script can use only the leases that its user has granted");
    return refuses;
}
