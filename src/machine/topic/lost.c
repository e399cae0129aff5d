/* lost.c: see lost.h. */
#include "topic/lost.h"

#include "command/realm.h"
#include "topic/state.h"

#include <inttypes.h>
#include <stdio.h>

#define REST_BYTES       40u /* for the end of a list that is too long */
#define SHORT_NAME_BYTES 180 /* of a topic, which leaves room for the name of its tenant */

/* Consecutive lost segments of a partition. */
struct loss {
    struct topic topic;
    struct partition partition;
    uint64_t rank; /* of the first */
    int64_t first, last;
};

static bool is_listed(struct hf_slice ids, uint64_t id)
{
    size_t low = 0, high = ids.len / 8;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (hf_load_u64(ids.ptr + 8 * middle) < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low < ids.len / 8 && hf_load_u64(ids.ptr + 8 * low) == id;
}

/* Finds the first loss of l->partition that begins at or after this offset. */
static bool find_loss(struct hf_store *s, struct hf_slice ids, int64_t from, struct loss *l)
{
    const struct partition *p = &l->partition;
    struct segment g;
    struct block b;

    l->rank = part_rank(s, PART(p, PART_SEGMENTS), from);
    for (; segment_at(s, p, l->rank, &g) && !is_listed(ids, g.id); l->rank++)
        from = g.last + 1;
    if (!block_at(s, p, part_rank(s, PART(p, PART_BLOCKS), from), &b))
        return false;
    l->first = b.first > p->first ? b.first : p->first;
    l->last = -1;
    for (uint64_t rank = l->rank; segment_at(s, p, rank, &g) && is_listed(ids, g.id); rank++)
        l->last = g.last;
    return l->last >= 0;
}

static void visit_realm(struct hf_store *s, struct hf_slice ids, void (*visit)(void *data, struct loss *l), void *data)
{
    struct loss l = {0};

    while (topic_next(s, l.topic.id + 1, &l.topic)) {
        for (uint32_t i = 0; i < l.topic.n_partitions; i++) {
            if (!partition_get(s, l.topic.id, i, &l.partition))
                continue;
            for (int64_t from = 0; find_loss(s, ids, from, &l); from = l.last + 1)
                visit(data, &l);
        }
    }
}

/* `visit` runs in the realm of the loss. */
static void visit_losses(struct hf_store *s, struct hf_slice ids, void (*visit)(void *data, struct loss *l), void *data)
{
    uint64_t outer = hf_store_entered(s), realm = 0;
    unsigned before = hf_broker_enter(s);

    for (bool is_done = ids.len == 0; !is_done; is_done = realm == 0) {
        (void)hf_store_enter(s, realm);
        if (realm == 0 || hf_store_realm_size(s, realm).charged[HF_CHARGE_RECORDS] != 0)
            visit_realm(s, ids, visit, data);
        realm = hf_store_realm_next(s, HF_REALMS_BROKER, realm);
    }
    hf_store_select(s, before);
    (void)hf_store_enter(s, outer);
}

/* ---- describing ---------------------------------------------------------------------------------- */

struct text {
    struct hf_store *store;
    char *out;
    size_t size, n;
    uint64_t n_omitted;
};

static void add_range(void *data, struct loss *l)
{
    struct text *t = data;
    uint64_t realm = hf_store_entered(t->store);
    int name_len = realm != 0 && l->topic.name_len > SHORT_NAME_BYTES ? SHORT_NAME_BYTES : l->topic.name_len;
    struct hf_realm_note note;
    char range[HF_LOST_TEXT_MIN];
    size_t n = (size_t)snprintf(
        range, sizeof range, "%soffsets %" PRId64 " to %" PRId64 " of topic %.*s, partition %" PRIu32,
        t->n != 0 ? ", and " : "", l->first, l->last, name_len, (const char *)l->topic.name, l->partition.index);

    if (realm != 0 && hf_realm_note(t->store, realm, &note) != HF_REALM_ABSENT)
        n += (size_t)snprintf(range + n, sizeof range - n, ", of tenant %.*s", SHOWN(note.tenant));
    if (t->n_omitted != 0 || t->n + n + REST_BYTES > t->size) {
        t->n_omitted++;
        return;
    }
    memcpy(t->out + t->n, range, n + 1);
    t->n += n;
}

void hf_lost_describe(struct hf_store *s, struct hf_slice ids, char *out, size_t size)
{
    struct text t = {.store = s, .out = out, .size = size};

    *out = 0;
    visit_losses(s, ids, add_range, &t);
    if (t.n_omitted != 0)
        snprintf(out + t.n, size - t.n, ", and %" PRIu64 " more ranges", t.n_omitted);
}

/* ---- dropping ------------------------------------------------------------------------------------ */

/* Without its marker, a consumer would take the producer's later records for a part of the aborted transaction. */
static void forget_aborted(struct hf_apply_ctx *cx, const struct loss *l)
{
    struct hf_slice key = PART(&l->partition, PART_ABORTED);
    uint64_t rank = part_rank(cx->store, key, l->first);
    struct hf_item item;

    while (hf_store_item_at(cx->store, key, rank, &item) && (int64_t)item_place(&item) <= l->last) {
        int64_t marker = (int64_t)item_place(&item);

        if ((int64_t)hf_load_u64(item.name.ptr + 8) >= l->first)
            part_cut(cx, key, marker, marker + 1);
        else
            rank++;
    }
}

static void drop(void *data, struct loss *l)
{
    struct hf_apply_ctx *cx = data;

    if (l->rank == 0) {
        partition_trim(cx, &l->partition, l->last + 1);
    } else {
        partition_cut_blocks(cx, &l->partition, l->first, l->last + 1);
        forget_aborted(cx, l);
    }
    partition_put(cx, &l->partition);
}

void hf_lost_drop(struct hf_apply_ctx *cx, struct hf_slice ids)
{
    visit_losses(cx->store, ids, drop, cx);
}
