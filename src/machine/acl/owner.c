/* owner.c: records the users that have created leases and sessions; see caller.h. HF_OWNERS_KEY is a hash from u64 ids
 * to names. Ids are revisions, so a lease and a session never share one. */
#include "acl/caller.h"

#include "base/hash.h"
#include "store/items.h"

/* An expiry leaves its record behind. Each new record examines this many others, so the hash stops growing when about a
 * third of it is outdated. */
#define SWEEP_RECORDS 3u

struct hf_slice hf_owner_get(struct hf_store *s, uint64_t id)
{
    unsigned before = hf_store_selected(s);
    struct hf_item item;
    uint8_t field[8];
    bool is_found;

    hf_store_u64(field, id);
    hf_store_select(s, HF_DATABASE_BROKER);
    is_found = hf_store_item_get(s, HF_OWNERS_KEY, hf_slice(field, sizeof field), &item);
    hf_store_select(s, before);
    return is_found ? item.value : hf_slice_str("");
}

static void sweep(struct hf_apply_ctx *cx, uint64_t random)
{
    uint64_t n = hf_store_items(cx->store, HF_OWNERS_KEY), id;
    struct hf_session session;
    struct hf_lease lease;
    struct hf_item item;
    uint8_t field[8];

    if (n == 0 || !hf_store_item_at(cx->store, HF_OWNERS_KEY, random % n, &item) || item.name.len != sizeof field)
        return;
    id = hf_load_u64(memcpy(field, item.name.ptr, sizeof field));
    if (!hf_store_lease_get(cx->store, id, &lease) && !hf_store_session_get(cx->store, id, &session))
        (void)hf_store_item_del(cx->store, HF_OWNERS_KEY, cx->revision, hf_slice(field, sizeof field));
}

void hf_owner_put(struct hf_apply_ctx *cx, uint64_t id, struct hf_slice name)
{
    unsigned before = hf_store_selected(cx->store);
    uint8_t field[8];
    struct hf_item item = {.name = {field, sizeof field}, .value = name};

    if (hf_store_level(cx->store) < HF_LEVEL_OWNERS || hf_slice_eq(hf_owner_get(cx->store, id), name))
        return;
    hf_store_u64(field, id);
    hf_store_select(cx->store, HF_DATABASE_BROKER);
    if (name.len == 0) {
        (void)hf_store_item_del(cx->store, HF_OWNERS_KEY, cx->revision, item.name);
    } else {
        for (unsigned i = 0; i < SWEEP_RECORDS; i++)
            sweep(cx, hf_hash64(field, sizeof field, i));
        (void)hf_store_item_put(cx->store, HF_OWNERS_KEY, HF_TYPE_HASH, cx->revision, &item);
    }
    hf_store_select(cx->store, before);
}
