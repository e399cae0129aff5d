/* drop.c: finds the data that a split has left in the wrong shard, and deletes it. The leader names that data from an
 * earlier state, so every node checks again that it is foreign. */
#include "base/invariant.h"
#include "command/args.h"
#include "command/stored_map.h"
#include "common/realms.h"
#include "group/group.h"
#include "placement/internal.h"
#include "store/pages.h"
#include "store/scatter.h"
#include "timer/timer.h"
#include "topic/foreign.h"
#include "topic/place.h"

/* Of one part of the search. Each takes a few milliseconds. */
#define KEYS_MAX          1024u
#define REALMS_MAX        128u
#define DATABASES_MAX     128u
#define PAYLOAD_BYTES_MAX (256u << 10) /* exceeded by the last key */

#define TRANSACTION_ROWS 'x' /* the first byte of their keys. Producers stay in every shard */

struct owner {
    struct hf_slots slots;
    enum hf_untagged untagged;
    bool is_first; /* shard 0 */
};

/* Returns false if nothing may be deleted: there is one shard, or this is a child whose split has not finished. */
static bool find_owner(struct hf_store *s, struct owner *out)
{
    out->is_first = hf_stored_shard(s) == 0;
    out->untagged = hf_stored_untagged(s);
    return hf_stored_slots(s, &out->slots) && hf_slots_count(&out->slots) != 0;
}

/* R210: the slots of a parent include those that wait. */
static bool is_foreign(const struct owner *owner, unsigned kind, struct hf_slice name)
{
    if (kind == HF_DROP_BROKER)
        return (!owner->is_first && name.len != 0 && name.ptr[0] == TRANSACTION_ROWS) ||
               hf_group_row_is_foreign(name, &owner->slots) || hf_timers_is_row(name);
    if (kind == HF_DROP_PARTITION) /* topic/foreign.h checks these */
        return true;
    if (kind == HF_DROP_REALM)
        return !hf_slots_have(&owner->slots, hf_realm_slot(hf_load_u64(name.ptr)));
    if (kind == HF_DROP_SETTING)
        return !owner->is_first && hf_slice_eq(name, hf_slice_str(HF_SETTING_SHARD_LOCK));
    return !hf_slots_have(&owner->slots, kind == HF_DROP_SQL ? hf_hash_slot(name) : hf_key_slot(name, owner->untagged));
}

/* ---- the search ---------------------------------------------------------------------------------- */

struct visit {
    struct hf_drop_search *search;
    struct owner owner;
    struct hf_buf *out;
    uint32_t n_databases;
};

static void note(struct visit *v, struct hf_slice name)
{
    if (!is_foreign(&v->owner, v->search->kind, name))
        return;
    hf_buf_put_u8(v->out, (uint8_t)v->search->kind);
    hf_buf_put_slice(v->out, name);
}

static bool visit_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    struct visit *v = data;

    (void)row;
    note(v, key);
    return v->out->len < PAYLOAD_BYTES_MAX;
}

static bool visit_database(void *data, struct hf_slice name, const struct hf_pages_info *info)
{
    struct visit *v = data;

    (void)info;
    if (v->n_databases++ == DATABASES_MAX) {
        hf_buf_put(&v->search->name, name.ptr, name.len);
        return false;
    }
    note(v, name);
    return true;
}

/* These return true if the kind has more to search. */
static bool search_keys(struct visit *v, struct hf_store *s)
{
    unsigned selected = hf_store_selected(s);

    hf_store_select(s, v->search->kind);
    v->search->cursor = hf_store_scan_scattered(s, v->search->cursor, KEYS_MAX, visit_key, v);
    hf_store_select(s, selected);
    return v->search->cursor != 0;
}

static bool search_databases(struct visit *v, struct hf_store *s)
{
    struct hf_buf from = v->search->name;

    v->search->name = (struct hf_buf){0};
    hf_store_pages_visit(s, from.len != 0 ? hf_buf_slice(&from) : hf_slice_str(""), visit_database, v);
    hf_buf_free(&from);
    return v->search->name.len != 0;
}

static void visit_partition(void *data, struct hf_slice name)
{
    note(data, name);
}

static bool search_partitions(struct visit *v, struct hf_store *s)
{
    v->search->cursor = hf_foreign_partitions(s, v->search->cursor, visit_partition, v);
    return v->search->cursor != 0;
}

static bool search_realms(struct visit *v, struct hf_store *s)
{
    uint8_t name[8];

    for (unsigned n = 0; n < REALMS_MAX; n++) {
        v->search->cursor = hf_store_realm_next(s, HF_REALMS_ALL, v->search->cursor);
        if (v->search->cursor == 0)
            return false;
        hf_store_u64(name, v->search->cursor);
        note(v, hf_slice(name, sizeof name));
    }
    return true;
}

void hf_drop_search_some(struct hf_drop_search *search, struct hf_store *s, struct hf_buf *out)
{
    struct visit v = {.search = search, .out = out};
    struct hf_slice value;
    bool has_more = false;

    if (!find_owner(s, &v.owner)) {
        search->kind = HF_DROP_END;
        return;
    }
    while (search->kind <= HF_DROP_BROKER && search->cursor == 0 && hf_store_count_in(s, search->kind, NULL) == 0)
        search->kind++;
    if (search->kind <= HF_DROP_BROKER)
        has_more = search_keys(&v, s);
    else if (search->kind == HF_DROP_SQL)
        has_more = search_databases(&v, s);
    else if (search->kind == HF_DROP_PARTITION)
        has_more = search_partitions(&v, s);
    else if (search->kind == HF_DROP_REALM)
        has_more = search_realms(&v, s);
    else if (hf_store_setting_get(s, hf_slice_str(HF_SETTING_SHARD_LOCK), &value))
        note(&v, hf_slice_str(HF_SETTING_SHARD_LOCK));
    if (!has_more && search->kind < HF_DROP_END)
        search->kind++;
}

/* ---- deleting ------------------------------------------------------------------------------------ */

static bool read_item(struct hf_reader *in, unsigned *kind, struct hf_slice *name)
{
    if (in->failed || hf_reader_left(in) == 0)
        return false;
    *kind = hf_read_u8(in);
    *name = hf_read_slice(in);
    in->failed = in->failed || *kind >= HF_DROP_END || (*kind == HF_DROP_SQL && !hf_pages_name_is_valid(*name)) ||
                 (*kind == HF_DROP_REALM && name->len != sizeof(uint64_t));
    return !in->failed;
}

int placement_plan_drop(struct hf_plan *plan, const struct hf_args *args)
{
    struct hf_reader in = hf_reader(args->at[1]);
    struct hf_slice name;
    unsigned kind;

    while (read_item(&in, &kind, &name))
        if (kind == HF_DROP_REALM)
            hf_plan_needs(plan, HF_LEVEL_TENANTS);
    if (in.failed)
        return hf_plan_refuse(plan, HF_ERR_SYNTAX);
    hf_buf_put(&plan->payload, args->at[1].ptr, args->at[1].len);
    return 0;
}

/* Checks is_foreign with the function that commands use: the shard neither serves the slot nor waits for it (R210). */
static bool has_left(struct hf_store *s, uint32_t slot)
{
    const char *error;

    return hf_slot_ownership(s, slot) == HF_FOREIGN || hf_store_error(s, &error) != 0;
}

static bool drop(struct hf_apply_ctx *cx, const struct owner *owner, unsigned kind, struct hf_slice name)
{
    HF_INVARIANT(kind >= HF_DROP_BROKER || has_left(cx->store, hf_key_slot(name, owner->untagged)));
    HF_INVARIANT(kind != HF_DROP_SQL || has_left(cx->store, hf_hash_slot(name)));
    HF_INVARIANT(kind != HF_DROP_REALM || has_left(cx->store, hf_realm_slot(hf_load_u64(name.ptr))));
    if (kind == HF_DROP_SQL)
        return hf_pages_is_default(name) ? hf_store_pages_clear_default(cx->store)
                                         : hf_store_pages_drop(cx->store, name);
    if (kind == HF_DROP_PARTITION)
        return hf_foreign_partition_drop(cx, name);
    if (kind == HF_DROP_REALM) /* shard/reaper deletes its rows, and the compaction waits for that */
        return hf_realms_end(cx, hf_load_u64(name.ptr), true);
    if (kind == HF_DROP_SETTING) {
        hf_store_setting_put(cx->store, name, hf_slice_str(""));
        cx->are_settings_changed = true;
        return true;
    }
    hf_store_select(cx->store, kind);
    if (kind == HF_DROP_BROKER && hf_group_row_is_foreign(name, &owner->slots))
        return hf_group_drop_row(cx, name, &owner->slots);
    if (kind == HF_DROP_BROKER && hf_timers_is_row(name))
        return hf_timers_drop_foreign(cx, &owner->slots, owner->untagged);
    return hf_store_del(cx->store, name);
}

static void ignore_change(void *data, const struct hf_change *change)
{
    (void)data;
    (void)change;
}

void placement_apply_drop(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    unsigned selected = hf_store_selected(cx->store), kind;
    struct owner owner;
    bool may_drop = find_owner(cx->store, &owner);
    struct hf_slice name;
    int64_t n = 0;

    while (read_item(in, &kind, &name))
        if (may_drop && is_foreign(&owner, kind, name))
            n += drop(cx, &owner, kind, name);
    hf_store_select(cx->store, selected);
    hf_store_take_changes(cx->store, ignore_change, NULL); /* the keys still exist for clients, in the other shard */
    hf_reply_int(out, n);
}
