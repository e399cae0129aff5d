/* merge.c: merges sets and sorted sets, reading each source in batches. See merge.h. */
#include "types/merge.h"

#include "base/heap.h"
#include "base/mem.h"
#include "base/util.h"
#include "command/args.h"
#include "command/budget.h"
#include "entry/entry.h"
#include "store/meter.h"

#include <inttypes.h>
#include <string.h>

/* Members read at once, of all sources together and of one. */
#define BATCHES_MAX   65536u
#define BATCH_MAX     512u
#define BATCH_MIN     8u
#define BATCH_BYTES   (1u << 20) /* names may be long */
#define BATCHES_BYTES (8u << 20)
/* A source with so many times the members of the walked one is searched: that costs less than to pass them all. */
#define PASS_MAX 8u
/* A difference asks every source for every member, unless that makes more than so many questions for each member. */
#define ASKED_MAX 8u

struct hf_merge_member {
    uint64_t position;
    double score;
    size_t name_at;
    uint32_t name_len;
};

bool hf_merge_has_room(struct hf_store *s, struct hf_slice key, uint32_t n_sources, uint64_t *bytes,
                       struct hf_reply *out)
{
    struct hf_items_info info;

    if (n_sources <= 2 || hf_store_level(s) < HF_LEVEL_WORK || !hf_store_items_info(s, key, &info))
        return true;
    *bytes += 2 * (uint64_t)info.longest; /* buffers grow by doubling */
    if (*bytes <= BATCHES_BYTES || hf_budget_of(s).bytes == 0 || *bytes <= hf_budget_of(s).bytes)
        return true;
    hf_reply_errorf(out, HF_ERR_BUDGET " (%" PRIu64 " bytes) for the longest member of each key",
                    hf_budget_of(s).bytes);
    return false;
}

static bool keep_member(void *data, const struct hf_item *item)
{
    struct hf_merge_source *s = data;

    if (s->n_skip != 0) {
        s->n_skip--;
        return true;
    }
    if (s->n_at == s->cap) {
        s->cap = s->cap ? s->cap * 2 : BATCH_MIN;
        s->at = hf_realloc(s->at, s->cap * sizeof s->at[0]);
    }
    s->at[s->n_at++] = (struct hf_merge_member){.position = item->position,
                                                .score = s->has_scores ? hf_item_score(item) : 1,
                                                .name_at = s->bytes.len,
                                                .name_len = (uint32_t)item->name.len};
    hf_buf_put(&s->bytes, item->name.ptr, item->name.len);
    return s->bytes.len < s->bytes_max;
}

/* The cursor does not pass a position before all of its members were visited. */
static void move_cursor(struct hf_merge_source *s, uint64_t cursor)
{
    if (cursor != s->cursor)
        s->n_known = 0;
    for (uint32_t i = s->n_at; i-- > 0 && s->at[i].position == cursor;)
        s->n_known++;
    s->n_skip = s->n_known;
    s->cursor = cursor;
    s->is_at_end = cursor == 0;
}

/* The number of batches counts for the steps of a script, so it depends on the feature level. */
static uint32_t batch_bytes(const struct hf_merge *m)
{
    uint32_t share = BATCHES_BYTES / m->n_sources;

    return share < BATCH_BYTES && hf_store_level(m->store) >= HF_LEVEL_BUDGET ? share : BATCH_BYTES;
}

/* The source's next member, NULL at its end. */
static const struct hf_merge_member *look(struct hf_merge *m, struct hf_merge_source *s)
{
    uint64_t n = BATCHES_MAX / m->n_sources;

    while (s->i == s->n_at && !s->is_at_end) {
        s->i = s->n_at = 0;
        s->bytes.len = 0;
        s->bytes_max = batch_bytes(m);
        n = n > BATCH_MAX ? BATCH_MAX : n < BATCH_MIN ? BATCH_MIN : n;
        move_cursor(s, hf_store_items_visit(m->store, s->key, s->cursor, n, keep_member, s));
    }
    return s->i < s->n_at ? &s->at[s->i] : NULL;
}

static struct hf_slice name_of(const struct hf_merge_source *s, const struct hf_merge_member *member)
{
    return hf_slice(s->bytes.data + member->name_at, member->name_len);
}

static int compare(uint64_t position, struct hf_slice name, uint64_t other, struct hf_slice other_name)
{
    return position != other ? (position > other) - (position < other) : hf_slice_cmp(name, other_name);
}

static void take_name(struct hf_merge *m, const struct hf_merge_source *s, const struct hf_merge_member *member)
{
    m->position = member->position;
    m->name.len = 0;
    hf_buf_put(&m->name, name_of(s, member).ptr, member->name_len);
}

/* ---- one source ------------------------------------------------------------------------------------ */

void hf_merge_walk(struct hf_merge *m, uint32_t base, bool (*cb)(void *data, struct hf_slice name, double score),
                   void *data)
{
    struct hf_merge_source *s = &m->sources[base];
    const struct hf_merge_member *member;
    bool go_on = s->n != 0;

    for (uint32_t i = 0; i < m->n_sources; i++)
        m->sources[i].is_passed = m->sources[i].n / PASS_MAX <= s->n;
    while (go_on && (member = look(m, s)) != NULL) {
        double score = member->score;

        take_name(m, s, member);
        s->i++;
        go_on = cb(data, hf_buf_slice(&m->name), score) && hf_store_charge(m->store, 1);
    }
}

bool hf_merge_find(struct hf_merge *m, uint32_t source, double *score)
{
    struct hf_merge_source *s = &m->sources[source];
    const struct hf_merge_member *member;
    struct hf_item item;
    int order = 1;

    if (!hf_store_charge(m->store, 1 + m->name.len / HF_BYTES_A_STEP) || s->n == 0)
        return false;
    if (!s->is_passed) {
        if (!hf_store_item_get(m->store, s->key, hf_buf_slice(&m->name), &item))
            return false;
        *score = s->has_scores ? hf_item_score(&item) : 1;
        return true;
    }
    while (order > 0 && (member = look(m, s)) != NULL) {
        order = compare(m->position, hf_buf_slice(&m->name), member->position, name_of(s, member));
        s->i += order > 0;
        if (order == 0)
            *score = member->score;
    }
    return order == 0;
}

/* ---- all sources ----------------------------------------------------------------------------------- */

/* Ties go to the earlier source in the array, so the order is total and independent of the heap's implementation. */
static bool is_before(const void *a, const void *b)
{
    const struct hf_merge_source *x = a, *y = b;
    int order = compare(x->at[x->i].position, name_of(x, &x->at[x->i]), y->at[y->i].position, name_of(y, &y->at[y->i]));

    return order != 0 ? order < 0 : x < y;
}

static const struct hf_heap_order by_member = {is_before, offsetof(struct hf_merge_source, heap_position)};

/* Compares the current member with the next one of the source. */
static int compare_current(const struct hf_merge *m, const struct hf_merge_source *s)
{
    return compare(m->position, hf_buf_slice(&m->name), s->at[s->i].position, name_of(s, &s->at[s->i]));
}

void hf_merge_union(struct hf_merge *m, void (*add)(void *data, uint32_t source, double score),
                    bool (*end)(void *data, struct hf_slice name), void *data)
{
    struct hf_heap heap = {0};
    uint64_t heap_steps = hf_sort_steps(m->n_sources, 0) / m->n_sources;
    struct hf_merge_source *s;
    bool go_on = true;

    for (uint32_t i = 0; i < m->n_sources; i++)
        if (m->sources[i].n != 0 && look(m, &m->sources[i]))
            hf_heap_insert(&heap, &by_member, &m->sources[i]);
    while (go_on && (s = hf_heap_first(&heap)) != NULL) {
        take_name(m, s, &s->at[s->i]);
        do {
            (void)hf_store_charge(m->store, heap_steps);
            if (add)
                add(data, (uint32_t)(s - m->sources), s->at[s->i].score);
            s->i++;
            if (look(m, s))
                hf_heap_update(&heap, &by_member, s);
            else
                hf_heap_remove(&heap, &by_member, s);
            s = hf_heap_first(&heap);
        } while (s && compare_current(m, s) == 0);
        go_on = end(data, hf_buf_slice(&m->name));
    }
    hf_heap_free(&heap);
}

/* ---- differences ----------------------------------------------------------------------------------- */

/* A member is looked for in the other sources in their order, up to the first that has it. If they are small, most of
 * them have already been read beyond that member. Those wait in a heap, so the store gets the same calls either way. */
struct difference {
    struct hf_merge *m;
    bool (*cb)(void *data, struct hf_slice name, double score);
    void *data;
    struct hf_heap due, ahead;
    uint64_t heap_steps; /* for a source's way through both */
};

static bool is_earlier(const void *a, const void *b)
{
    return a < b;
}

static const struct hf_heap_order by_place = {is_earlier, offsetof(struct hf_merge_source, heap_position)};

static bool ask_all(void *data, struct hf_slice name, double score)
{
    struct difference *d = data;
    double other;

    for (uint32_t i = 1; i < d->m->n_sources; i++)
        if (hf_merge_find(d->m, i, &other))
            return true;
    return d->cb(d->data, name, score);
}

static bool ask_due(void *data, struct hf_slice name, double score)
{
    struct difference *d = data;
    struct hf_merge *m = d->m;
    struct hf_merge_source *s, *searched = NULL;
    double other;

    while ((s = hf_heap_first(&d->ahead)) != NULL && compare_current(m, s) >= 0) {
        hf_heap_remove(&d->ahead, &by_member, s);
        hf_heap_insert(&d->due, &by_place, s);
    }
    while ((s = hf_heap_first(&d->due)) != NULL && !hf_merge_find(m, (uint32_t)(s - m->sources), &other)) {
        (void)hf_store_charge(m->store, d->heap_steps);
        hf_heap_remove(&d->due, &by_place, s);
        if (!s->is_passed) {
            s->next_searched = searched;
            searched = s;
        } else if (s->i < s->n_at) {
            hf_heap_insert(&d->ahead, &by_member, s);
        }
    }
    for (; searched != NULL; searched = searched->next_searched)
        hf_heap_insert(&d->due, &by_place, searched);
    return s != NULL || d->cb(d->data, name, score);
}

void hf_merge_difference(struct hf_merge *m, bool (*cb)(void *data, struct hf_slice name, double score), void *data)
{
    struct difference d = {
        .m = m, .cb = cb, .data = data, .heap_steps = 2 * hf_sort_steps(m->n_sources, 0) / m->n_sources};
    uint64_t n = m->sources[0].n, n_met = 0;
    bool are_small;

    for (uint32_t i = 0; i < m->n_sources; i++)
        n_met += hf_min_u64(m->sources[i].n, n);
    are_small = n_met * ASKED_MAX / m->n_sources < n;
    for (uint32_t i = 1; i < m->n_sources && are_small; i++)
        hf_heap_insert(&d.due, &by_place, &m->sources[i]);
    hf_merge_walk(m, 0, are_small ? ask_due : ask_all, &d);
    hf_heap_free(&d.due);
    hf_heap_free(&d.ahead);
}

void hf_merge_free(struct hf_merge *m)
{
    for (uint32_t i = 0; i < m->n_sources; i++) {
        hf_buf_free(&m->sources[i].bytes);
        hf_free(m->sources[i].at);
    }
    hf_buf_free(&m->name);
}
