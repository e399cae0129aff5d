/* drop.c: deletes the rows of the groups that a split has left in the wrong shard. Nothing else reads or changes such a
 * group, so its rows may go in any order. state.h lists them. */
#include "group/state.h"

static bool is_kind(struct hf_slice key, const char *kind)
{
    return key.len >= 2 && memcmp(key.ptr, kind, 2) == 0;
}

/* Returns an empty name unless the row belongs to one group. */
static struct hf_slice name_in(struct hf_slice key)
{
    size_t at = is_kind(key, "cp") ? 2 + sizeof(int64_t) : key.len;

    if (is_kind(key, "gr") || is_kind(key, "mm") || is_kind(key, "mx") || is_kind(key, "co") || is_kind(key, "cn"))
        at = 2;
    return at < key.len ? hf_slice(key.ptr + at, key.len - at) : hf_slice("", 0);
}

bool hf_group_row_is_foreign(struct hf_slice key, const struct hf_slots *own)
{
    struct hf_slice name = name_in(key);

    return name.len != 0 ? !hf_slots_have(own, hf_group_slot(name)) : hf_slice_eq(key, GROUP_KEY_SETTINGS);
}

static bool drop_settings(struct hf_apply_ctx *cx, const struct hf_slots *own)
{
    struct hf_buf names = {0};
    bool has_dropped = false;

    hf_store_items_visit(cx->store, GROUP_KEY_SETTINGS, 0, UINT64_MAX, group_collect_name, &names);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&names)); hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in);

        if (!hf_slots_have(own, hf_group_slot(name)))
            has_dropped |= hf_store_item_del(cx->store, GROUP_KEY_SETTINGS, cx->revision, name);
    }
    hf_buf_free(&names);
    return has_dropped;
}

bool hf_group_drop_row(struct hf_apply_ctx *cx, struct hf_slice key, const struct hf_slots *own)
{
    struct group g = {.store = cx->store, .cx = cx, .name = name_in(key)};

    if (g.name.len == 0)
        return drop_settings(cx, own);
    if (is_kind(key, "gr")) {
        hf_store_item_del(cx->store, GROUP_KEY_TICKS, cx->revision, g.name);
        hf_store_item_del(cx->store, GROUP_KEY_CHANGES, cx->revision, g.name);
    } else if (is_kind(key, "mm")) {
        group_uncount_members(&g);
    }
    return hf_store_del(cx->store, key);
}
