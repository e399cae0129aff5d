/* tracking_foreign.c: CLIENT TRACKING on the ordinary port, for the keys of other shards (R522, R523).
 *
 * Their replies have no index, but are linearizable, so they reflect every change that had arrived when the command
 * was submitted. The node numbers the relayed changes, and each later one invalidates the key. */
#include "notify/internal.h"

#include "base/mem.h"

/* The latest changes of the keys that share a hash bucket. */
struct hf_notify_foreign_place {
    uint64_t number, origin;
    uint64_t other_number; /* of the latest one with another origin */
};

static struct hf_notify_foreign_place *place_of(struct hf_notify_tracking *tr, struct hf_slice key)
{
    if (tr->foreign.places == NULL) {
        tr->foreign.places = hf_calloc(tr->n_places, sizeof *tr->foreign.places);
        hf_payer_take_over(HF_PAYER_NODE, tr->foreign.places);
    }
    return &tr->foreign.places[hf_notify_tracked_hash(&tr->keys, key) & (tr->n_places - 1)];
}

/* The keys stay in the table, because it also has those of the cluster port. */
void hf_notify_foreign_gap(struct hf_notify *nt)
{
    nt->tracking.foreign.gap_number = ++nt->tracking.foreign.number;
    hf_notify_caches_empty(nt, HF_TO_ORDINARY_PORT);
}

void hf_notify_foreign_change(struct hf_notify *nt, const struct hf_feed_record *r)
{
    struct hf_notify_foreign_place *place;

    hf_notify_own_change(nt, r);
    if (r->change.is_all) {
        hf_notify_foreign_gap(nt);
        return;
    }
    if (nt->tracking.n_changes++ >= HF_NOTIFY_TRACKED_TOGETHER)
        return;
    place = place_of(&nt->tracking, r->change.key);
    if (place->origin != r->origin)
        place->other_number = place->number;
    place->origin = r->origin;
    place->number = ++nt->tracking.foreign.number;
    hf_notify_tracking_invalidate(nt, r, UINT64_MAX);
}

void hf_notify_foreign_end_feed(struct hf_notify *nt)
{
    if (nt->tracking.n_changes > HF_NOTIFY_TRACKED_TOGETHER)
        hf_notify_foreign_gap(nt);
    nt->tracking.n_changes = 0;
    hf_notify_tracking_end_feed(nt, 0);
}

bool hf_notify_foreign_is_old(const struct hf_notify_tracker *t, struct hf_slice key, uint32_t shard, uint64_t number)
{
    struct hf_notify_tracking *tr = &t->conn->nt->tracking;
    const struct hf_notify_foreign_place *place = place_of(tr, key);
    bool is_ignored = place->origin != 0 && place->origin == hf_notify_tracker_ignored(t);

    return (tr->foreign.lagging >> shard & 1) || tr->foreign.gap_number > number ||
           (is_ignored ? place->other_number : place->number) > number;
}

static bool is_lagging(struct hf_notify *nt, uint32_t shard)
{
    uint64_t lag_ms = hf_mesh_feed_lag_ms(nt->config.mesh, shard);

    if (lag_ms > nt->tracking.foreign.lag_ms)
        nt->tracking.foreign.lag_ms = lag_ms;
    return lag_ms >= HF_NOTIFY_TRACKING_BEHIND_MS;
}

/* The keys of a lagging shard are invalidated when they are read, so the other keys can be cached again. With BCAST,
 * a client may fill its cache through other connections. */
bool hf_notify_foreign_check_lag(struct hf_notify *nt, uint64_t now_ms)
{
    struct hf_notify_foreign *f = &nt->tracking.foreign;
    uint64_t before = f->lagging;

    f->lagging = f->lag_ms = 0;
    for (uint32_t shard = 0; shard < nt->shards.n_relaying; shard++)
        if (is_lagging(nt, shard))
            f->lagging |= UINT64_C(1) << shard;
    if (hf_notify_is_relayed(nt) && is_lagging(nt, nt->realm.feed.shard))
        f->lagging = UINT64_C(1) << nt->realm.feed.shard;
    if (f->lagging & ~before)
        hf_notify_foreign_gap(nt);
    else if (f->lagging != 0 && now_ms - f->emptied_ms >= HF_NOTIFY_TRACKING_BEHIND_MS)
        hf_notify_caches_empty(nt, HF_TO_ORDINARY_BROADCAST);
    else
        return false;
    f->emptied_ms = now_ms;
    return true;
}
