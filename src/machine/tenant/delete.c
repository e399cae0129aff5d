/* delete.c: deletes dead realms, flushed keys and condemned segments in bounded steps, which the leader proposes
 * (shard/reaper). */
#include "base/invariant.h"
#include "base/mem.h"
#include "command/common_head.h"
#include "command/feed.h"
#include "command/stored_map.h"
#include "records/remote.h"
#include "store/realm_garbage.h"
#include "store/realm_grants.h"
#include "store/realm_pages.h"
#include "tenant/internal.h"
#include "topic/realm.h"

#define STEP_ROWS       256u
#define STEP_REALMS     8u
#define STEP_VISITS_MAX 1024u /* including realms that wait */

/* The keys are flushed first, so that the end of their leases causes no events. */
static bool end_grants(struct hf_store *s, uint64_t realm)
{
    bool is_done;

    if (hf_store_realm_size(s, realm).keys != 0)
        (void)hf_store_realm_delete_some(s, realm, 0);
    (void)hf_store_enter(s, realm);
    is_done = hf_store_leases_end_some(s, STEP_ROWS) && hf_store_sessions_close_some(s, STEP_ROWS);
    (void)hf_store_enter(s, 0);
    return is_done;
}

/* Releases a part of what a dead realm has outside its rows. Returns true if nothing is left. */
static bool release_some(struct hf_apply_ctx *cx, uint64_t realm, bool is_foreign)
{
    hf_store_realm_drop_pages(cx->store, realm);
    return hf_broker_realm_release(cx, realm, is_foreign) && end_grants(cx->store, realm);
}

static struct hf_map *map_of(struct hf_store *s)
{
    return hf_stored_is_sharded(s) ? hf_stored_map(s) : NULL;
}

/* R586. A pending child owns nothing yet, and the map of a recovered shard may be outdated. */
static bool waits(struct hf_store *s, const struct hf_map *map, uint64_t realm)
{
    return map != NULL && (hf_map_is_waiting(map, hf_realm_slot(realm)) || hf_stored_shard(s) >= map->n_shards ||
                           hf_common_recovery(s).generation != 0);
}

static bool is_elsewhere(struct hf_store *s, const struct hf_map *map, uint64_t realm)
{
    return map != NULL && map->owners[hf_realm_slot(realm)] != hf_stored_shard(s);
}

/* Returns true if the realm has no more garbage. */
static bool delete_some(struct hf_apply_ctx *cx, const struct hf_map *map, uint64_t realm)
{
    struct hf_realm_note note;

    if (hf_realm_note(cx->store, realm, &note) == HF_REALM_DEAD &&
        !release_some(cx, realm, note.is_foreign || is_elsewhere(cx->store, map, realm)))
        return false;
    return hf_store_realm_delete_some(cx->store, realm, STEP_ROWS);
}

int tenant_plan_delete(struct hf_plan *plan, const struct hf_args *args)
{
    int64_t after;

    if (!hf_arg_int64(args, 1, &after) || after < 0)
        return hf_plan_refuse(plan, HF_ERR_NOT_INTEGER);
    hf_plan_put_int64(plan, after);
    return 0;
}

/* Realms take turns, so that a large one does not delay the others. */
void tenant_apply_delete(struct hf_apply_ctx *cx, struct hf_reader *in, struct hf_reply *out)
{
    uint64_t realm = hf_read_u64(in);
    struct hf_map *map;

    if (!hf_reader_done(in))
        return;
    HF_INVARIANT(hf_store_entered(cx->store) == 0); /* without the map, no realm would wait for a split (R586) */
    if (hf_segments_reap(cx->store, cx->records, cx->revision, STEP_ROWS) != 0)
        hf_feed_broker(cx->feed, hf_slice_str("o!")); /* wakes the duty that deletes their objects */
    map = map_of(cx->store);
    if (hf_store_realm_next(cx->store, HF_REALMS_GARBAGE, realm) == 0)
        realm = 0;
    for (unsigned n = 0, n_visits = 0; n < STEP_REALMS && n_visits < STEP_VISITS_MAX; n_visits++) {
        realm = hf_store_realm_next(cx->store, HF_REALMS_GARBAGE, realm);
        if (realm == 0)
            break;
        if (!waits(cx->store, map, realm))
            n += delete_some(cx, map, realm) ? 1 : STEP_REALMS;
    }
    hf_free(map);
    hf_reply_int(out, (int64_t)realm);
}

bool hf_realms_are_reaped(struct hf_store *s, int64_t until_ms, uint64_t *cursor)
{
    for (unsigned n = 0; n < STEP_VISITS_MAX; n++) {
        uint64_t realm = hf_store_realm_next(s, HF_REALMS_GARBAGE, *cursor);
        struct hf_realm_note note;

        if (realm == 0)
            return true;
        if ((hf_realm_note(s, realm, &note) == HF_REALM_DEAD && note.written_ms <= until_ms) ||
            hf_store_realm_flushed_ms(s, realm) <= until_ms)
            break;
        *cursor = realm;
    }
    return false;
}

static bool can_delete(struct hf_store *s, const struct hf_map *map)
{
    uint64_t realm = 0;

    for (unsigned n = 0; n < STEP_VISITS_MAX && (realm = hf_store_realm_next(s, HF_REALMS_GARBAGE, realm)) != 0; n++)
        if (!waits(s, map, realm))
            return true;
    return false;
}

static uint64_t find_abandoned(struct hf_store *s, const struct hf_map *map, int64_t now_ms, struct hf_realm_note *note)
{
    uint64_t realm = 0;

    for (unsigned n = 0; n < STEP_VISITS_MAX && (realm = hf_store_realm_next(s, HF_REALMS_HIDDEN, realm)) != 0; n++)
        if (!waits(s, map, realm) && !is_elsewhere(s, map, realm) && hf_realm_note(s, realm, note) == HF_REALM_HIDDEN &&
            now_ms - note->written_ms >= HF_STAGED_IDLE_MS)
            return realm;
    return 0;
}

struct hf_realms_due hf_realms_due(struct hf_store *s, int64_t now_ms)
{
    struct hf_realms_due due = {.has_hidden = hf_store_realm_count(s, HF_REALMS_HIDDEN) != 0};
    struct hf_map *map = map_of(s);
    struct hf_realm_note note;

    due.can_delete = can_delete(s, map) || hf_segments_reap(s, NULL, 0, 0) != 0;
    due.abandoned = find_abandoned(s, map, now_ms, &note);
    if (due.abandoned != 0)
        memcpy(due.tenant, note.tenant.ptr, hf_min_u64(note.tenant.len, HF_TENANT_NAME_MAX));
    hf_free(map);
    return due;
}
