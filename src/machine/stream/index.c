/* index.c: finds a group's pending entries by consumer and by time of delivery. See stream.h for the layout.
 *
 * Most entries are acknowledged soon, and should not pay for an index. So an index ends at some id, and a search reads
 * all pending entries after that. XREADGROUP extends the index when they become many, and that by time only with CLAIM.
 * A stream from an earlier release or a dump gains its indexes in the same way. */
#include "stream/stream.h"

#include "base/util.h"
#include "store/meter.h"
#include "types/collection.h"

/* Part of the replicated semantics. */
#define UNINDEXED_MAX 128u
#define CATCH_UP_MAX  8192u /* entries that a command indexes beyond those that it has delivered */
#define BATCH_BYTES   16384u

static uint64_t place_of(const struct stream_group *group, enum stream_index index)
{
    return HF_STREAM_INDEXES + STREAM_INDEXES * group->number + index;
}

bool stream_has_index(const struct stream_group *group, enum stream_index index)
{
    return group->index_end[index].ms != 0 || group->index_end[index].seq != 0;
}

/* ---- changing ------------------------------------------------------------------------------------ */

/* Sets `to` to the bytes by which the index orders the entry. Leaves it empty if the index has no such item. */
static void put_key(struct hf_buf *to, enum stream_index index, const struct stream_pending *p, struct hf_slice owner)
{
    to->len = 0;
    if (p == NULL || (index == STREAM_BY_OWNER && p->is_released))
        return;
    if (index == STREAM_BY_OWNER)
        stream_put_name(to, owner);
    else
        hf_buf_put_u64(to, __builtin_bswap64(p->is_released ? 0 : (uint64_t)p->delivered_ms + 1));
    stream_put_id(to, p->id);
}

/* Makes an item of a key, which ends with the id that the data begins with. */
static struct hf_slice finish_item(struct hf_buf *key, const struct stream_pending *p)
{
    key->len -= STREAM_ID_BYTES;
    stream_put_pending(key, p);
    return hf_buf_slice(key);
}

void stream_update_indexes(struct stream *st, const struct stream_group *group, const struct stream_slot *slot,
                           const struct stream_pending *pending, struct hf_slice consumer)
{
    struct hf_buf old = {0}, new = {0};

    for (enum stream_index index = 0; index < STREAM_INDEXES; index++) {
        uint64_t place = place_of(group, index);

        if (stream_id_cmp(slot->pending.id, group->index_end[index]) >= 0)
            continue;
        put_key(&old, index, slot->is_used ? &slot->pending : NULL, hf_buf_slice(&slot->owner));
        put_key(&new, index, pending, consumer);
        if (new.len != 0 && hf_slice_eq(hf_buf_slice(&old), hf_buf_slice(&new))) {
            hf_store_stream_set(st->store, st->key, st->version, stream_seek(st, place, &old), place,
                                finish_item(&new, pending));
            continue;
        }
        if (old.len != 0)
            hf_store_stream_cut(st->store, st->key, st->version, stream_seek(st, place, &old), 1);
        if (new.len != 0)
            hf_store_stream_add(st->store, st->key, st->version, place, finish_item(&new, pending));
    }
    hf_buf_free(&old);
    hf_buf_free(&new);
}

static bool copy_pending(void *data, const struct stream_pending *p, struct hf_slice owner)
{
    struct hf_buf *batch = data;

    stream_put_pending(batch, p);
    hf_buf_put_slice(batch, owner);
    return batch->len < BATCH_BYTES;
}

void stream_extend_index(struct stream *st, struct stream_group *group, enum stream_index index, uint64_t n)
{
    struct hf_buf batch = {0}, key = {0};
    struct hf_reader in = hf_reader(hf_slice(NULL, 0));
    uint64_t rank, end;

    if (hf_store_level(st->store) < HF_LEVEL_PENDING || (end = stream_count_pending(st, group)) <= UNINDEXED_MAX)
        return;
    rank = stream_rank_pending(st, group, group->index_end[index]);
    if (rank + UNINDEXED_MAX >= end)
        return;
    /* The index ends before the last of these entries, because no id may follow that one. */
    for (end = hf_min_u64(end, rank + n + CATCH_UP_MAX); rank < end; rank++) {
        struct stream_pending p;
        struct hf_slice record, owner;

        if (hf_reader_left(&in) == 0) {
            batch.len = 0;
            (void)stream_walk_pending(st, group, rank, end - rank, copy_pending, &batch);
            in = hf_reader(hf_buf_slice(&batch));
        }
        record = hf_read_bytes(&in, STREAM_PENDING_BYTES);
        owner = hf_read_slice(&in);
        if (in.failed) /* the store is poisoned */
            break;
        p = stream_load_pending(record.ptr);
        group->index_end[index] = p.id;
        if (rank + 1 == end || !hf_store_has_slack(st->store, owner.len))
            break;
        put_key(&key, index, &p, owner);
        if (key.len != 0)
            hf_store_stream_add(st->store, st->key, st->version, place_of(group, index), finish_item(&key, &p));
    }
    hf_buf_free(&batch);
    hf_buf_free(&key);
}

void stream_drop_indexes(struct stream *st, const struct stream_group *group)
{
    for (enum stream_index index = 0; index < STREAM_INDEXES; index++) {
        uint64_t first, end;

        if (!stream_has_index(group, index))
            continue;
        first = stream_seek(st, place_of(group, index), NULL);
        end = stream_seek(st, place_of(group, index) + 1, NULL);
        if (first < end)
            hf_store_stream_cut(st->store, st->key, st->version, first, end - first);
    }
}

void stream_drop_owned(struct stream *st, struct stream_group group, struct hf_slice who,
                       const struct stream_pendings *owned)
{
    struct hf_buf key = {0};
    uint64_t n = 0;

    while (n < owned->n && stream_id_cmp(owned->at[n].id, group.index_end[STREAM_BY_OWNER]) < 0)
        n++;
    if (n != 0) { /* in this index they are adjacent */
        put_key(&key, STREAM_BY_OWNER, &owned->at[0], who);
        hf_store_stream_cut(st->store, st->key, st->version, stream_seek(st, place_of(&group, STREAM_BY_OWNER), &key),
                            n);
        hf_buf_free(&key);
    }
    group.index_end[STREAM_BY_OWNER] = (struct stream_id){0, 0};
    for (uint64_t i = 0; i < owned->n; i++)
        stream_drop_pending(st, &group, owned->at[i].id);
}

/* ---- searching ----------------------------------------------------------------------------------- */

struct walk {
    uint64_t place;
    struct hf_slice prefix, owner; /* of all items that are wanted */
    stream_pending_cb cb;
    void *data;
    bool is_stopped;
};

static bool visit(void *data, const struct hf_item *item)
{
    struct walk *w = data;
    struct stream_pending p;

    if (item->position != w->place || item->name.len < STREAM_PENDING_BYTES || !hf_has_prefix(item->name, w->prefix))
        return false;
    p = stream_load_pending(item->name.ptr + item->name.len - STREAM_PENDING_BYTES);
    w->is_stopped = !w->cb(w->data, &p, w->owner);
    return !w->is_stopped;
}

void stream_walk_owned(const struct stream *st, const struct stream_group *group, struct hf_slice who,
                       struct stream_id first, stream_pending_cb cb, void *data)
{
    struct walk w = {.place = place_of(group, STREAM_BY_OWNER), .owner = who, .cb = cb, .data = data};

    if (stream_id_cmp(first, group->index_end[STREAM_BY_OWNER]) < 0) {
        struct hf_buf key = {0};

        put_key(&key, STREAM_BY_OWNER, &(struct stream_pending){.id = first}, who);
        w.prefix = hf_slice(key.data, key.len - STREAM_ID_BYTES);
        hf_store_items_walk(st->store, st->key, stream_seek(st, w.place, &key), UINT64_MAX, false, visit, &w);
        hf_buf_free(&key);
        first = group->index_end[STREAM_BY_OWNER];
    }
    if (!w.is_stopped)
        stream_walk_pending_from(st, group, first, UINT64_MAX, cb, data);
}

void stream_walk_by_time(const struct stream *st, const struct stream_group *group, uint64_t rank, uint64_t n,
                         stream_pending_cb cb, void *data)
{
    struct walk w = {.place = place_of(group, STREAM_BY_TIME), .cb = cb, .data = data};

    if (stream_has_index(group, STREAM_BY_TIME))
        hf_store_items_walk(st->store, st->key, stream_seek(st, w.place, NULL) + rank, n, false, visit, &w);
}

void stream_walk_untimed(const struct stream *st, const struct stream_group *group, stream_pending_cb cb, void *data)
{
    if (stream_has_index(group, STREAM_BY_TIME))
        stream_walk_pending_from(st, group, group->index_end[STREAM_BY_TIME], HF_ITEMS_WORK_MAX, cb, data);
    else
        (void)stream_walk_pending(st, group, 0, HF_ITEMS_WORK_MAX, cb, data);
}
