/* realm.c: see realm.h. */
#include "topic/realm.h"

#include "base/hash.h"
#include "command/args.h"
#include "command/common_head.h"
#include "command/feed.h"
#include "command/realm_limit.h"
#include "command/shortage.h"
#include "records/remote.h"
#include "topic/fence.h"
#include "topic/state.h"
#include "topic/visit.h"

/* In the root, from the first write of any realm on: (i64 log time, i64 steps, i64 offsets)... */
#define RESTORES_KEY  hf_slice_str("r!")
#define RESTORE_BYTES 24u
/* In the root: the u64 id of the last realm that existed at the end of a recovery of the shard. */
#define RECOVERED_KEY hf_slice_str("r<")
/* In a realm: the u64 number of those that it has applied, or that precede its first row. */
#define APPLIED_KEY hf_slice_str("r=")

/* A tenant can choose its offsets, and must not raise those of others beyond the precision of a double. */
#define SHARED_REACH_MAX (4096 * HF_OFFSET_STEP)
#define DROPPED_MAX      64u /* names in one slot */
#define NO_REACH         (-1)
#define RELEASED_MAX     256u /* segments and partitions in one step */

/* ---- limits -------------------------------------------------------------------------------------- */

static uint64_t max_bytes(struct hf_store *s)
{
    struct hf_realm_note note;

    (void)hf_realm_note(s, hf_store_entered(s), &note);
    return note.max_bytes;
}

uint32_t hf_broker_count_max(struct hf_store *s, uint32_t of_root, enum hf_realm_count count)
{
    struct hf_realm_note note;

    if (hf_store_entered(s) == 0)
        return of_root;
    (void)hf_realm_note(s, hf_store_entered(s), &note);
    return note.counts[count] < of_root ? note.counts[count] : of_root;
}

bool hf_broker_realm_is_full(struct hf_store *s)
{
    uint64_t realm = hf_store_entered(s), limit = realm != 0 ? max_bytes(s) : 0;

    return limit != 0 && hf_store_realm_size(s, realm).bytes >= limit;
}

bool hf_broker_realm_is_overfull(struct hf_store *s)
{
    uint64_t realm = hf_store_entered(s), limit = realm != 0 ? max_bytes(s) : 0;

    return limit != 0 && hf_store_realm_size(s, realm).bytes > limit + hf_realm_margin(limit);
}

static int64_t measure_tails(struct hf_store *s)
{
    struct topic t = {0};
    uint64_t bytes = 0;

    while (topic_next(s, t.id + 1, &t))
        for (struct partition p = {.topic = t.id}; p.index < t.n_partitions; p.index++)
            bytes += hf_store_key_size(s, PART(&p, PART_TAIL));
    return (int64_t)bytes;
}

bool hf_broker_realm_refuses(struct hf_store *s, enum hf_broker_data kind, int64_t added_bytes, int64_t *tail_bytes)
{
    struct hf_realm_size size;
    struct hf_shortage shortage;
    uint64_t limit, margin, rows_bytes;

    if (hf_store_entered(s) == 0)
        return false;
    size = hf_store_realm_size(s, hf_store_entered(s));
    limit = max_bytes(s);
    if (hf_store_level(s) < HF_LEVEL_SHARES)
        return limit != 0 && size.broker_bytes > limit + HF_TENANT_BROKER_EXCESS_BYTES;
    if (added_bytes <= 0)
        return false;
    rows_bytes = size.broker_bytes + (uint64_t)added_bytes;
    margin = kind * hf_realm_margin(limit);
    shortage = hf_shortage_get(s);
    if (limit == 0 || size.bytes + (uint64_t)added_bytes <= limit + margin)
        margin = UINT64_MAX;
    if (shortage.flags & HF_SHORTAGE_DIVIDED)
        margin = hf_min_u64(margin, shortage.max_bytes + (uint64_t)kind * HF_TENANT_BROKER_SHORTAGE_BYTES);
    if (rows_bytes <= margin)
        return false;
    if (*tail_bytes < 0)
        *tail_bytes = measure_tails(s);
    return rows_bytes > margin + (uint64_t)*tail_bytes;
}

/* ---- restores of the cluster --------------------------------------------------------------------- */

static void put_string(struct hf_apply_ctx *cx, struct hf_slice key, struct hf_slice value)
{
    hf_store_put(cx->store, key, &(struct hf_row){.type = HF_TYPE_STRING, .version = cx->revision, .value = value});
}

/* Returns their number, or -1 without the row. Appends them to `to` unless that is NULL. */
static int64_t load_restores(struct hf_store *s, struct hf_buf *to)
{
    uint64_t realm = hf_store_enter(s, 0);
    struct hf_row row;
    int64_t n = hf_store_get(s, RESTORES_KEY, &row) ? (int64_t)(row.value.len / RESTORE_BYTES) : -1;

    if (n > 0 && to != NULL)
        hf_buf_put(to, row.value.ptr, row.value.len);
    (void)hf_store_enter(s, realm);
    return n;
}

static int64_t count_applied(struct hf_store *s)
{
    struct hf_row row;

    return hf_store_get(s, APPLIED_KEY, &row) ? (int64_t)hf_load_u64(row.value.ptr) : 0;
}

static bool has_rows(struct hf_store *s)
{
    return hf_store_realm_size(s, hf_store_entered(s)).broker_rows != 0;
}

/* Each write in a realm reads the one row, and each entry the other. Absent rows would not be cached. */
static void create_root_rows(struct hf_apply_ctx *cx)
{
    uint64_t realm = hf_store_enter(cx->store, 0);
    struct catalog c = catalog_get(cx->store);

    put_string(cx, RESTORES_KEY, hf_slice_str(""));
    catalog_put(cx, &c);
    (void)hf_store_enter(cx->store, realm);
}

void hf_broker_note_restore(struct hf_apply_ctx *cx, int64_t n_steps, int64_t n_offsets)
{
    unsigned before = hf_broker_enter(cx->store);
    struct hf_buf restores = {0};

    if (load_restores(cx->store, &restores) >= 0) {
        hf_buf_put_u64(&restores, (uint64_t)cx->now_ms);
        hf_buf_put_u64(&restores, (uint64_t)n_steps);
        hf_buf_put_u64(&restores, (uint64_t)n_offsets);
        put_string(cx, RESTORES_KEY, hf_buf_slice(&restores));
        hf_visit_report_realm(cx, 0); /* the leader may have visited the realms before this entry */
    }
    hf_buf_free(&restores);
    hf_store_select(cx->store, before);
}

/* Returns 0 if there is none. */
static uint64_t find_last_realm(struct hf_store *s)
{
    uint64_t last = hf_store_realm_next(s, HF_REALMS_ALL, 0);

    for (uint64_t high = INT64_MAX; last != 0 && last < high;) {
        uint64_t middle = last + (high - last) / 2, next = hf_store_realm_next(s, HF_REALMS_ALL, middle);

        if (next != 0)
            last = next;
        else
            high = middle;
    }
    return last;
}

/* The common log cannot supply a tenant's lost topics. The last realm is recorded, so that topics which are created
 * again in the realms up to it also skip the gap, and reuse no offsets (R678). */
void realms_end_recovery(struct hf_apply_ctx *cx, const struct catalog *root)
{
    uint64_t last = find_last_realm(cx->store);
    uint8_t value[8];

    if (last == 0)
        return;
    hf_store_u64(value, last);
    put_string(cx, RECOVERED_KEY, hf_slice(value, sizeof value));
    if (load_restores(cx->store, NULL) > 0)
        return;
    create_root_rows(cx); /* no realm of the source had written, so only the root has noted the recovery */
    hf_broker_note_restore(
        cx, hf_floors_first_position(cx->store) != 0 ? -root->offset_floor : root->offset_floor / HF_OFFSET_STEP, 0);
    if (root->gap != 0)
        hf_broker_note_restore(cx, 0, root->gap);
}

/* Whether a recovery may have lost whole topics of the entered realm. */
static bool is_recovered(struct hf_store *s)
{
    uint64_t realm = hf_store_enter(s, 0);
    struct hf_row row;
    bool is = hf_common_recovery(s).generation != 0 ||
              (hf_store_get(s, RECOVERED_KEY, &row) && realm <= hf_load_u64(row.value.ptr));

    (void)hf_store_enter(s, realm);
    return is;
}

bool hf_broker_realm_is_behind(struct hf_store *s)
{
    unsigned before = hf_broker_enter(s);
    int64_t n = hf_store_entered(s) != 0 ? load_restores(s, NULL) : 0;
    bool is_behind = n > 0 && has_rows(s) && count_applied(s) < n;

    hf_store_select(s, before);
    return is_behind;
}

/* The fence needs the time of the restore, by which it recognizes the producers that precede it. */
static void leave_gap(struct hf_apply_ctx *cx, const uint8_t restore[RESTORE_BYTES])
{
    int64_t now_ms = cx->now_ms, n_offsets = (int64_t)hf_load_u64(restore + 16);
    int64_t n_steps = (int64_t)hf_load_u64(restore + 8);

    if ((n_steps != 0 || n_offsets != 0) && is_recovered(cx->store)) {
        struct catalog c = catalog_get(cx->store);

        c.restored_ms = (int64_t)hf_load_u64(restore) + 1; /* without it, the id is not stored */
        c.restored_id = UINT64_MAX;
        catalog_put(cx, &c);
    }
    cx->now_ms = (int64_t)hf_load_u64(restore);
    if (n_steps < 0)
        hf_topic_fence_at(cx, (struct hf_floor_time){-n_steps, n_offsets});
    else if (n_offsets != 0)
        hf_topic_leave_gap(cx, n_offsets);
    else
        hf_topic_fence(cx, n_steps);
    cx->now_ms = now_ms;
}

void hf_broker_realm_apply_restores(struct hf_apply_ctx *cx, void (*end_clients)(struct hf_apply_ctx *cx))
{
    unsigned before = hf_broker_enter(cx->store);
    struct hf_buf restores = {0};
    int64_t n = hf_store_entered(cx->store) != 0 ? load_restores(cx->store, &restores) : 0;
    int64_t n_applied = count_applied(cx->store);

    if (n_applied < n) {
        bool is_affected = has_rows(cx->store) || is_recovered(cx->store);
        uint8_t value[8];

        hf_store_u64(value, (uint64_t)n);
        put_string(cx, APPLIED_KEY, hf_slice(value, sizeof value)); /* first, because end_clients writes too */
        if (is_affected)
            end_clients(cx);
        for (size_t at = (size_t)n_applied * RESTORE_BYTES; is_affected && at < restores.len; at += RESTORE_BYTES)
            leave_gap(cx, restores.data + at);
    }
    hf_buf_free(&restores);
    hf_store_select(cx->store, before);
}

/* Groups and transactions depend on this folder, so they are reached through the table of ops. */
void hf_broker_realm_catch_up(struct hf_apply_ctx *cx)
{
    unsigned before = hf_broker_enter(cx->store);
    int64_t n = load_restores(cx->store, NULL);

    if (n < 0) {
        create_root_rows(cx);
    } else if (n > 0 && count_applied(cx->store) < n) {
        struct hf_reader in = hf_reader(hf_slice_str(""));

        hf_command_by_op(HF_OP_REALM_RESTORED)->apply(cx, &in, &(struct hf_reply){.discard = true});
    }
    hf_store_select(cx->store, before);
}

/* ---- the end of a realm -------------------------------------------------------------------------- */

/* Returns the previous realm. */
static uint64_t enter(struct hf_apply_ctx *cx, uint64_t realm)
{
    if (cx->feed != NULL)
        cx->feed->realm = realm;
    return hf_store_enter(cx->store, realm);
}

/* Enters the realm. Returns NO_REACH if it has never had a topic. */
static int64_t measure_reach(struct hf_apply_ctx *cx, uint64_t realm)
{
    struct catalog c;

    (void)enter(cx, realm);
    c = catalog_get(cx->store);
    if (realm == 0 || (c.last_id == 0 && c.offset_floor == 0 && !is_recovered(cx->store)))
        return NO_REACH;
    hf_broker_realm_catch_up(cx);
    return hf_topic_reach(cx->store);
}

/* R651: a row of the root for each slot has (u64 hash of a name, i64 reach) for its dropped tenants. In a full row, the
 * last entry serves all further names, but one with a reach above SHARED_REACH_MAX gets a row of its own. */
struct dropped {
    uint8_t key[2 + sizeof(uint32_t)], own_key[2 + sizeof(uint64_t)];
    uint8_t entries[DROPPED_MAX][2 * sizeof(uint64_t)];
    size_t n, at; /* `at` is the entry of the tenant */
};

/* Enters the root. Returns the greater of `reach` and the recorded one, and puts it in d. */
static int64_t merge_dropped(struct hf_apply_ctx *cx, uint64_t realm, int64_t reach, struct dropped *d)
{
    struct hf_realm_note note;
    struct hf_row row;
    uint64_t hash;

    (void)enter(cx, 0);
    (void)hf_realm_note(cx->store, realm, &note);
    hash = hf_hash64(note.tenant.ptr, note.tenant.len, 0);
    *d = (struct dropped){.key = {'r', '-'}, .own_key = {'r', '-'}};
    hf_store_u64(d->own_key + 2, hash);
    hf_store_u32(d->key + 2, hf_realm_slot(realm));
    if (hf_store_get(cx->store, hf_slice(d->key, sizeof d->key), &row)) {
        d->n = hf_min_u64(row.value.len / sizeof d->entries[0], DROPPED_MAX);
        memcpy(d->entries, row.value.ptr, d->n * sizeof d->entries[0]);
    }
    while (d->at < d->n && d->at < DROPPED_MAX - 1 && hf_load_u64(d->entries[d->at]) != hash)
        d->at++;
    if (d->at == d->n)
        d->n++;
    else if ((int64_t)hf_load_u64(d->entries[d->at] + sizeof hash) > reach)
        reach = (int64_t)hf_load_u64(d->entries[d->at] + sizeof hash);
    if (hf_store_get(cx->store, hf_slice(d->own_key, sizeof d->own_key), &row) &&
        (int64_t)hf_load_u64(row.value.ptr) > reach)
        reach = (int64_t)hf_load_u64(row.value.ptr);
    hf_store_u64(d->entries[d->at], hash);
    hf_store_u64(d->entries[d->at] + sizeof hash, (uint64_t)reach);
    return reach;
}

void hf_broker_realm_drop(struct hf_apply_ctx *cx, uint64_t realm)
{
    uint64_t outer = hf_store_entered(cx->store);
    unsigned before = hf_broker_enter(cx->store);
    int64_t reach = measure_reach(cx, realm);
    struct dropped d;

    if (reach != NO_REACH) {
        reach = merge_dropped(cx, realm, reach, &d);
        if (d.at == DROPPED_MAX - 1 && reach > SHARED_REACH_MAX)
            put_string(cx, hf_slice(d.own_key, sizeof d.own_key),
                       hf_slice(d.entries[d.at] + sizeof(uint64_t), sizeof reach));
        else
            put_string(cx, hf_slice(d.key, sizeof d.key), hf_slice(d.entries, d.n * sizeof d.entries[0]));
    }
    hf_store_select(cx->store, before);
    (void)enter(cx, outer);
}

void hf_broker_realm_switch(struct hf_apply_ctx *cx, uint64_t old, uint64_t realm)
{
    uint64_t outer = hf_store_entered(cx->store);
    unsigned before = hf_broker_enter(cx->store);
    struct dropped d;
    int64_t reach = merge_dropped(cx, realm, measure_reach(cx, old), &d);

    if (reach != NO_REACH) {
        (void)enter(cx, realm);
        hf_broker_realm_catch_up(cx);
        hf_topic_fence_above(cx, reach);
    }
    hf_store_select(cx->store, before);
    (void)enter(cx, outer);
}

/* Returns false if the step has ended before the last segment. */
static bool release_topic(struct hf_apply_ctx *cx, const struct topic *t, bool keeps_objects, uint32_t *n_left)
{
    struct partition p;
    struct segment g;

    for (uint32_t i = 0; i < t->n_partitions; i++) {
        if (!partition_get(cx->store, t->id, i, &p))
            continue;
        for (; p.bytes != p.tail_bytes && segment_at(cx->store, &p, 0, &g); --*n_left) {
            if (*n_left == 0)
                return false;
            if (keeps_objects)
                partition_disown(cx, &p, 1);
            partition_cut_blocks(cx, &p, 0, g.last + 1);
            partition_put(cx, &p);
        }
    }
    *n_left -= t->n_partitions < *n_left ? t->n_partitions : *n_left;
    return true;
}

bool hf_broker_realm_release(struct hf_apply_ctx *cx, uint64_t realm, bool keeps_objects)
{
    uint64_t outer = enter(cx, realm);
    unsigned before = hf_broker_enter(cx->store);
    uint64_t n_abandoned = hf_abandoned_count(cx->store);
    uint32_t n_left = RELEASED_MAX;
    struct topic t;
    bool has_topic;

    HF_ASSERT(realm != 0);
    while ((has_topic = topic_next(cx->store, 1, &t)) && n_left != 0 && release_topic(cx, &t, keeps_objects, &n_left))
        topic_remove(cx, &t);
    hf_store_select(cx->store, before);
    (void)enter(cx, outer);
    if (hf_abandoned_count(cx->store) != n_abandoned) /* wakes the duty that deletes them */
        hf_feed_broker(cx->feed, hf_slice_str("o!"));
    return !has_topic;
}

static bool put_id(void *data, const struct hf_item *item)
{
    hf_buf_put_u64(data, segment_decode(item).id);
    return true;
}

void hf_broker_list_segments(struct hf_store *s, struct hf_buf *ids)
{
    unsigned before = hf_broker_enter(s);
    struct topic t = {0};

    while (topic_next(s, t.id + 1, &t))
        for (struct partition p = {.topic = t.id}; p.index < t.n_partitions; p.index++)
            hf_store_items_walk(s, PART(&p, PART_SEGMENTS), 0, UINT64_MAX, false, put_id, ids);
    hf_store_select(s, before);
}
