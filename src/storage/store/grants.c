/* grants.c: the common part of leases and sessions (grants.h). All are in memory, can be found by id and visited in id
 * order, and end when log time reaches their expiry. Changes stay in memory until the next freeze (leases_freeze,
 * sessions_freeze), so a grant that is created and removed between two freezes is never written. Ids are revisions and
 * increase, so a new grant nearly always belongs at the end of the list. */
#include "store/internal.h"

#include "base/mem.h"

#include <string.h>

static bool has_lower_id(const void *a, const void *b)
{
    return ((const struct grant *)a)->id < ((const struct grant *)b)->id;
}

static bool ends_before(const void *a, const void *b)
{
    const struct grant *x = a, *y = b;

    return x->expires_at_ms != y->expires_at_ms ? x->expires_at_ms < y->expires_at_ms : x->id < y->id;
}

static const struct hf_heap_order by_id = {has_lower_id, offsetof(struct grant, heap_pos)};
static const struct hf_heap_order by_expiry = {ends_before, offsetof(struct grant, heap_pos)};

/* ---- lookup -------------------------------------------------------------------------------------- */

/* Ids differ in both their upper and their lower bits. The hash is a bijection, so equal hashes mean equal ids. */
static uint64_t hash_id(uint64_t id)
{
    uint64_t mixed = id * 0x9e3779b97f4a7c15ull;

    return mixed >> 32 | mixed << 32;
}

struct grant *grants_find(const struct grants *t, uint64_t id)
{
    return hf_table_find(&t->table, hash_id(id));
}

struct grant *grants_find_own(const struct hf_store *s, const struct grants *t, uint64_t id)
{
    struct grant *g = s->err == 0 ? grants_find(t, hf_store_grant_id(s, id)) : NULL;

    return g && !g->is_ended && g->owner->realm == s->realms.entered ? g : NULL;
}

struct grant *grants_from(const struct hf_store *s, const struct grants *t, uint64_t from)
{
    struct grant *g = grants_find_own(s, t, from);

    if (!g)
        g = HF_LIST_FIRST(struct grant, &grants_owner(t, s->realms.entered)->all, in_all);
    while (g && grant_shown_id(g) < from)
        g = grant_next(g);
    return g;
}

/* ---- owners -------------------------------------------------------------------------------------- */

const struct grant_owner *grants_owner(const struct grants *t, uint64_t realm)
{
    static const struct grant_owner empty;
    const struct grant_owner *owner = realm != 0 ? hf_table_find(&t->owners, hash_id(realm)) : &t->root;

    return owner ? owner : &empty;
}

struct grant_owner *grants_hold_owner(struct grants *t, uint64_t realm)
{
    struct grant_owner *owner = realm != 0 ? hf_table_find(&t->owners, hash_id(realm)) : &t->root;

    if (!owner) {
        owner = hf_calloc(1, sizeof *owner);
        owner->realm = owner->ended.owner = realm;
        hf_table_add(&t->owners, &owner->link, hash_id(realm));
    }
    return owner;
}

void grants_release_owner(struct grants *t, struct grant_owner *owner)
{
    if (owner == &t->root || owner->n != 0 || owner->result_bytes != 0)
        return;
    hf_table_remove(&t->owners, &owner->link);
    hf_heap_free(&owner->ended.items);
    hf_free(owner);
}

bool grants_have_room(const struct grants *t, uint64_t realm, uint32_t root_max)
{
    return realm != 0 ? t->n - t->root.n < HF_REALMS_GRANTS_MAX : t->root.n < root_max;
}

/* The sessions of nodes have a higher bit, and random ones below it. */
static bool is_in_realm(uint64_t id)
{
    return id / HF_LEASE_IN_REALM == 1;
}

bool grants_count_row(uint32_t n[2], uint64_t id, uint64_t realm, uint32_t root_max)
{
    if (id == 0 || id > INT64_MAX)
        return false;
    return realm != 0 ? is_in_realm(id) && ++n[1] <= HF_REALMS_GRANTS_MAX : ++n[0] <= root_max;
}

void grants_freeze_owners(const struct grants *t, struct hf_buf *steps, enum stmt put, enum stmt erase)
{
    for (uint32_t i = 0; i < t->n_removed; i++)
        if (is_in_realm(t->removed[i]))
            steps_put(steps, erase, "i", -(int64_t)t->removed[i]);
    for (uint32_t i = 0; i < t->dirty.n; i++) {
        const struct grant *g = t->dirty.at[i];

        if (g->owner->realm != 0 && !g->is_stored)
            steps_put(steps, put, "iiii", -(int64_t)g->id, (int64_t)g->owner->realm, INT64_C(0), INT64_C(0));
    }
}

/* ---- changes ------------------------------------------------------------------------------------- */

void grants_mark(struct grants *t, struct grant *g)
{
    if (g->dirty_pos != 0)
        return;
    if (t->dirty.n == t->dirty.cap) {
        t->dirty.cap = t->dirty.cap ? t->dirty.cap * 2 : 16;
        t->dirty.at = hf_realloc(t->dirty.at, t->dirty.cap * sizeof(struct grant *));
    }
    t->dirty.at[t->dirty.n++] = g;
    g->dirty_pos = t->dirty.n;
}

void grants_insert(struct grants *t, struct grant *g, uint64_t realm)
{
    struct grant_owner *owner = grants_hold_owner(t, realm);
    struct grant *before = HF_LIST_LAST(struct grant, &owner->all, in_all);

    HF_ASSERT(g->id != 0);
    HF_ASSERT(g->id <= INT64_MAX);
    HF_ASSERT(!g->is_ended);
    hf_table_add(&t->table, &g->link, hash_id(g->id));
    while (before && before->id > g->id)
        before = HF_LIST_PREV(struct grant, before, in_all);
    hf_list_insert_after(&owner->all, before ? &before->in_all : NULL, &g->in_all);
    g->owner = owner;
    owner->n++;
    owner->n_live++;
    t->n++;
    hf_heap_insert(&t->due, &by_expiry, g);
    grants_mark(t, g);
}

void grants_renew(struct grants *t, struct grant *g, int64_t ttl_ms, int64_t expires_at_ms)
{
    HF_ASSERT(!g->is_ended);
    g->ttl_ms = ttl_ms;
    if (g->expires_at_ms != expires_at_ms) {
        g->expires_at_ms = expires_at_ms;
        hf_heap_update(&t->due, &by_expiry, g);
    }
    grants_mark(t, g);
}

void grants_set_digest(struct grants *t, struct grant *g, uint64_t low, uint64_t high)
{
    t->digest[0] += low - g->digest[0];
    t->digest[1] += high - g->digest[1];
    g->digest[0] = low;
    g->digest[1] = high;
}

static void set_ended(struct grants *t, struct grant *g, bool is_ended)
{
    struct owned_heap *h = &g->owner->ended;
    const struct grant *first;

    g->is_ended = is_ended;
    (is_ended ? hf_heap_insert : hf_heap_remove)(&h->items, &by_id, g);
    first = hf_heap_first(&h->items);
    owners_update(&t->ended, h, first ? (int64_t)first->id : 0);
}

void grants_end(struct grants *t, struct grant *g)
{
    HF_ASSERT(!g->is_ended);
    hf_heap_remove(&t->due, &by_expiry, g);
    g->owner->n_live--;
    set_ended(t, g, true);
}

void grants_revive(struct grants *t, struct grant *g, int64_t ttl_ms, int64_t expires_at_ms)
{
    HF_ASSERT(g->is_ended);
    set_ended(t, g, false);
    g->owner->n_live++;
    g->ttl_ms = ttl_ms;
    g->expires_at_ms = expires_at_ms;
    hf_heap_insert(&t->due, &by_expiry, g);
    grants_mark(t, g);
}

struct grant *grants_end_due(struct grants *t, int64_t now_ms)
{
    struct grant *g = hf_heap_first(&t->due);

    if (!g || g->expires_at_ms > now_ms)
        return NULL;
    grants_end(t, g);
    return g;
}

static void dirty_remove(struct grants *t, struct grant *g)
{
    struct grant *last;

    if (g->dirty_pos == 0)
        return;
    last = t->dirty.at[--t->dirty.n];
    t->dirty.at[g->dirty_pos - 1] = last;
    last->dirty_pos = g->dirty_pos;
    g->dirty_pos = 0;
}

void grants_remove(struct grants *t, struct grant *g)
{
    if (g->is_stored) {
        if (t->n_removed == t->removed_cap) {
            t->removed_cap = t->removed_cap ? t->removed_cap * 2 : 16;
            t->removed = hf_realloc(t->removed, t->removed_cap * sizeof t->removed[0]);
        }
        t->removed[t->n_removed++] = g->id;
    }
    grants_set_digest(t, g, 0, 0);
    dirty_remove(t, g);
    g->owner->n_live -= !g->is_ended;
    if (g->is_ended)
        set_ended(t, g, false);
    else
        hf_heap_remove(&t->due, &by_expiry, g);
    hf_table_remove(&t->table, &g->link);
    hf_list_remove(&g->owner->all, &g->in_all);
    g->owner->n--;
    grants_release_owner(t, g->owner);
    t->n--;
}

void grants_written(struct grants *t)
{
    for (uint32_t i = 0; i < t->dirty.n; i++) {
        t->dirty.at[i]->dirty_pos = 0;
        t->dirty.at[i]->is_stored = true;
    }
    t->dirty.n = 0;
    t->n_removed = 0;
}

void grants_free(struct grants *t)
{
    for (struct grant_owner *owner = hf_table_first(&t->owners), *next; owner; owner = next) {
        next = hf_table_next(&t->owners, &owner->link);
        hf_heap_free(&owner->ended.items);
        hf_free(owner);
    }
    hf_table_free(&t->owners);
    hf_table_free(&t->table);
    hf_heap_free(&t->due);
    hf_heap_free(&t->ended);
    hf_heap_free(&t->root.ended.items);
    hf_free(t->dirty.at);
    hf_free(t->removed);
    memset(t, 0, sizeof *t);
}

/* ---- invariants ---------------------------------------------------------------------------------- */

void grants_check(const struct grants *t, int64_t now_ms)
{
    uint32_t n = 0, n_ended = 0, n_dirty = 0, n_live = t->root.n_live;

    for (const struct grant *g = grants_next(t, NULL); g; g = grants_next(t, g)) {
        n++;
        n_ended += g->is_ended;
        n_dirty += g->dirty_pos != 0;
        HF_ASSERT(!grant_next(g) || g->id < grant_next(g)->id);
        HF_ASSERT(grants_find(t, g->id) == g);
        HF_ASSERT(g->is_ended ? hf_heap_holds(&g->owner->ended.items, &by_id, g)
                              : hf_heap_holds(&t->due, &by_expiry, g));
        HF_ASSERT(g->is_ended == (g->expires_at_ms <= now_ms));
        HF_ASSERT(g->dirty_pos == 0 || t->dirty.at[g->dirty_pos - 1] == g);
        HF_ASSERT(g->dirty_pos != 0 || g->is_stored);
    }
    for (const struct grant_owner *o = hf_table_first(&t->owners); o; o = hf_table_next(&t->owners, &o->link))
        n_live += o->n_live;
    HF_ASSERT(n_live == t->due.n);
    HF_ASSERT(n == t->n);
    HF_ASSERT((n_ended == 0) == (t->ended.n == 0));
    HF_ASSERT(n - n_ended == t->due.n);
    HF_ASSERT(n_dirty == t->dirty.n);
}
