/* realms.c: see realms.h.
 *
 * rest = u64 staged realm, u8 flags, u32 for each count, u64 max_steps unless it is 0 */
#include "common/realms.h"

#include "base/invariant.h"
#include "base/mem.h"
#include "command/common_head.h"
#include "command/feed.h"
#include "command/stored_map.h"
#include "topic/realm.h"
#include "topic/visit.h"

#define IS_IMPORTED         1u
#define IS_STAGED_UNLIMITED 2u

/* ---- records ------------------------------------------------------------------------------------- */

struct hf_tenant hf_tenant_of(const struct hf_tenant_record *record)
{
    struct hf_reader in = hf_reader(record->rest);
    struct hf_tenant t = {.record = *record};
    unsigned flags;

    t.staged = hf_read_u64(&in);
    flags = hf_read_u8(&in);
    t.is_imported = (flags & IS_IMPORTED) != 0;
    t.is_staged_unlimited = (flags & IS_STAGED_UNLIMITED) != 0;
    for (unsigned i = 0; i < HF_COUNTS; i++)
        t.counts[i] = record->rest.len != 0 ? hf_read_u32(&in) : HF_REALM_COUNT_DEFAULT;
    t.max_steps = hf_tenant_record_steps(record);
    return t;
}

bool hf_tenant_get(struct hf_store *s, struct hf_slice name, struct hf_tenant *out)
{
    struct hf_tenant_record record;
    bool exists = hf_tenant_record_get(s, name, &record);

    if (!exists)
        record = (struct hf_tenant_record){.users = hf_slice_str(""), .rest = hf_slice_str("")};
    *out = hf_tenant_of(&record);
    return exists;
}

bool hf_tenant_put(struct hf_apply_ctx *cx, struct hf_slice name, const struct hf_tenant *t)
{
    struct hf_tenant_record record = t->record;
    struct hf_buf rest = {0};
    bool has_room;

    HF_INVARIANT(hf_store_entered(cx->store) == 0 && hf_stored_shard(cx->store) == 0); /* records are common state */
    hf_buf_put_u64(&rest, t->staged);
    hf_buf_put_u8(&rest,
                  (uint8_t)((t->is_imported ? IS_IMPORTED : 0) | (t->is_staged_unlimited ? IS_STAGED_UNLIMITED : 0)));
    for (unsigned i = 0; i < HF_COUNTS; i++)
        hf_buf_put_u32(&rest, t->counts[i]);
    if (t->max_steps != 0)
        hf_buf_put_u64(&rest, t->max_steps);
    record.rest = hf_buf_slice(&rest);
    has_room = hf_tenant_record_put(cx, name, &record);
    hf_buf_free(&rest);
    return has_room;
}

/* ---- what other features do when a realm changes -------------------------------------------------- */

/* The imported realm `new` has become live. `old` is about to die; it is 0 if this shard has none. */
static void on_switch(struct hf_apply_ctx *cx, uint64_t old, uint64_t new)
{
    hf_broker_realm_switch(cx, old, new);
    hf_visit_report_realm(cx, new);
}

/* The realm is about to die. Longer work belongs in tenant/delete.c. */
static void on_death(struct hf_apply_ctx *cx, uint64_t realm)
{
    hf_visit_report_realm(cx, realm);
}

/* ---- following the records ----------------------------------------------------------------------- */

static bool is_alive(struct hf_store *s, uint64_t realm)
{
    struct hf_realm head;

    return realm != 0 && hf_store_realm_get(s, realm, &head) && head.state != HF_REALM_DEAD;
}

bool hf_realms_end(struct hf_apply_ctx *cx, uint64_t realm, bool is_foreign)
{
    struct hf_realm_note note;

    if (!is_alive(cx->store, realm))
        return false;
    on_death(cx, realm);
    (void)hf_realm_note(cx->store, realm, &note);
    note.is_foreign = is_foreign;
    note.written_ms = cx->now_ms; /* the time of its end: a compaction waits only for older garbage */
    hf_realm_put(cx->store, realm, HF_REALM_DEAD, &note);
    hf_feed_broker(cx->feed, HF_FEED_NAME_REALMS);
    return true;
}

/* R586: both sides of a pending split keep the realms that wait. `map` is NULL with one shard. */
static bool keeps(struct hf_store *s, const struct hf_map *map, uint32_t slot)
{
    uint32_t own = hf_stored_shard(s);

    return map == NULL || map->owners[slot] == own || (own == map->n_shards && hf_map_is_waiting(map, slot));
}

/* Creates or updates a realm of the tenant. Returns true if that has made an import live. */
static bool put_realm(struct hf_apply_ctx *cx, struct hf_slice name, const struct hf_tenant *t,
                      enum hf_realm_state state)
{
    uint64_t realm = state == HF_REALM_LIVE ? t->record.realm : t->staged;
    struct hf_realm_note note;
    enum hf_realm_state before = hf_realm_note(cx->store, realm, &note);

    if (realm == 0 || realm > INT64_MAX || before == HF_REALM_DEAD)
        return false;
    if (before == HF_REALM_ABSENT) {
        note.is_complete = state == HF_REALM_LIVE && !t->is_imported;
        /* A recovered shard may have lost the first writes of this import (R585). */
        note.is_spoiled = state == HF_REALM_HIDDEN && hf_common_recovery(cx->store).generation != 0;
        note.written_ms = cx->now_ms;
    }
    if (state == HF_REALM_HIDDEN)
        hf_feed_broker(cx->feed, HF_FEED_NAME_REALMS);
    note.tenant = name;
    note.max_bytes = state == HF_REALM_HIDDEN && t->is_staged_unlimited ? 0 : t->record.limits.max_bytes;
    note.max_steps = t->max_steps;
    note.eviction = t->record.limits.eviction;
    memcpy(note.counts, t->counts, sizeof note.counts);
    hf_realm_put(cx->store, realm, state, &note);
    return before != HF_REALM_LIVE && state == HF_REALM_LIVE && t->is_imported;
}

static void follow(struct hf_apply_ctx *cx, const struct hf_map *map, struct hf_reader *noted)
{
    struct hf_slice name = hf_read_slice(noted);
    uint64_t live = hf_read_u64(noted), staged = hf_read_u64(noted);
    bool is_kept = keeps(cx->store, map, hf_hash_slot(name));
    struct hf_tenant t;

    if (hf_tenant_get(cx->store, name, &t) && is_kept) {
        (void)put_realm(cx, name, &t, HF_REALM_HIDDEN);
        if (put_realm(cx, name, &t, HF_REALM_LIVE))
            on_switch(cx, is_alive(cx->store, live) ? live : 0, t.record.realm);
    }
    if (live != t.record.realm && !t.is_imported && is_kept && is_alive(cx->store, live))
        hf_broker_realm_drop(cx, live);
    if (live != t.record.realm && live != t.staged)
        (void)hf_realms_end(cx, live, !is_kept);
    if (staged != t.record.realm && staged != t.staged)
        (void)hf_realms_end(cx, staged, !is_kept);
}

void hf_realms_note(struct hf_store *s, struct hf_slice name, struct hf_buf *noted)
{
    struct hf_tenant t;

    (void)hf_tenant_get(s, name, &t);
    hf_buf_put_slice(noted, name);
    hf_buf_put_u64(noted, t.record.realm);
    hf_buf_put_u64(noted, t.staged);
}

void hf_realms_follow(struct hf_apply_ctx *cx, struct hf_buf *noted)
{
    struct hf_map *map;

    if (noted->len == 0)
        return;
    HF_INVARIANT(hf_store_entered(cx->store) == 0); /* without the map, the shard would keep the realms of all slots */
    map = hf_stored_is_sharded(cx->store) ? hf_stored_map(cx->store) : NULL;
    for (struct hf_reader in = hf_reader(hf_buf_slice(noted)); hf_reader_left(&in) != 0;)
        follow(cx, map, &in);
    hf_free(map);
    hf_buf_free(noted);
}
