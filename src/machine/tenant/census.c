/* census.c: see census.h. */
#include "tenant/census.h"

#include "base/heap.h"
#include "base/mem.h"
#include "base/table.h"
#include "command/realm.h"
#include "command/stored_map.h"
#include "store/realm_changes.h"

#define STEP_REALMS 128u

struct counted {
    struct hf_table_link link; /* the hash is the realm's id, whose low bits are a hash slot */
    struct hf_census_sums sums;
    double fullness; /* 1 = near its limit */
    uint32_t positions[HF_CENSUS_ORDERS];
};

struct hf_census {
    struct hf_table realms;
    struct hf_heap heaps[HF_CENSUS_ORDERS];
    struct hf_census_sums totals;
    struct hf_slots slots;
    struct hf_buf changed; /* u64 ids that this round has yet to read */
    bool is_scanning;
    uint64_t scanned; /* the last id */
};

static bool is_larger(const void *left, const void *right)
{
    const struct counted *a = left, *b = right;

    return a->sums.bytes != b->sums.bytes ? a->sums.bytes > b->sums.bytes : a->link.hash < b->link.hash;
}

static bool is_fuller(const void *left, const void *right)
{
    const struct counted *a = left, *b = right;

    return a->fullness > b->fullness || (a->fullness >= b->fullness && is_larger(a, b));
}

static const struct hf_heap_order orders[HF_CENSUS_ORDERS] = {
    {is_larger, offsetof(struct counted, positions[HF_CENSUS_LARGEST])},
    {is_fuller, offsetof(struct counted, positions[HF_CENSUS_FULLEST])},
};

static bool is_ranked(const struct counted *r, int order)
{
    return (order == HF_CENSUS_LARGEST ? r->sums.n_live : r->sums.max_bytes) != 0;
}

/* `sign` is 1 or UINT64_MAX. */
static void add_sums(struct hf_census_sums *to, const struct hf_census_sums *from, uint64_t sign)
{
    to->n_realms += sign * from->n_realms;
    to->n_live += sign * from->n_live;
    to->keys += sign * from->keys;
    to->bytes += sign * from->bytes;
    to->max_bytes += sign * from->max_bytes;
    to->n_near_limit += sign * from->n_near_limit;
    to->key_bytes += sign * from->key_bytes;
    to->sql_bytes += sign * from->sql_bytes;
    to->staged_bytes += sign * from->staged_bytes;
    to->garbage_bytes += sign * from->garbage_bytes;
}

static void forget(struct hf_census *c, uint64_t realm)
{
    struct counted *r = hf_table_find(&c->realms, realm);

    if (r == NULL)
        return;
    for (int i = 0; i < HF_CENSUS_ORDERS; i++)
        if (is_ranked(r, i))
            hf_heap_remove(&c->heaps[i], &orders[i], r);
    add_sums(&c->totals, &r->sums, UINT64_MAX);
    hf_table_remove(&c->realms, &r->link);
    hf_free(r);
}

/* A tenant that evicts is normally at 90 % of its limit. */
static void set_live(struct counted *r, const struct hf_realm_size *size, const struct hf_realm_note *note)
{
    uint64_t near_bytes = note->max_bytes - (note->eviction == 0 ? note->max_bytes / 10 : 0);

    r->fullness = near_bytes != 0 ? (double)size->bytes / (double)near_bytes : 0;
    r->sums.n_live = 1;
    r->sums.keys = size->keys;
    r->sums.bytes = size->bytes;
    r->sums.max_bytes = note->max_bytes;
    r->sums.n_near_limit = r->fullness >= 1;
}

static void count(struct hf_census *c, struct hf_store *s, uint64_t realm)
{
    struct hf_realm_size size = hf_store_realm_size(s, realm);
    struct hf_realm_note note;
    enum hf_realm_state state = hf_realm_note(s, realm, &note);
    struct counted *r;

    forget(c, realm);
    if (state == HF_REALM_ABSENT)
        return;
    r = hf_calloc(1, sizeof *r);
    r->sums = (struct hf_census_sums){.n_realms = 1, .garbage_bytes = size.garbage_bytes};
    if (state == HF_REALM_DEAD || !hf_slots_have(&c->slots, hf_realm_slot(realm))) {
        r->sums.garbage_bytes += size.bytes;
    } else {
        r->sums.key_bytes = size.key_bytes;
        r->sums.sql_bytes = size.charged[HF_CHARGE_PAGES];
        if (state == HF_REALM_HIDDEN)
            r->sums.staged_bytes = size.bytes;
        else
            set_live(r, &size, &note);
    }
    hf_table_add(&c->realms, &r->link, realm);
    add_sums(&c->totals, &r->sums, 1);
    for (int i = 0; i < HF_CENSUS_ORDERS; i++)
        if (is_ranked(r, i))
            hf_heap_insert(&c->heaps[i], &orders[i], r);
}

static void free_parts(struct hf_census *c)
{
    for (int i = 0; i < HF_CENSUS_ORDERS; i++)
        hf_heap_free(&c->heaps[i]);
    for (struct counted *r = hf_table_first(&c->realms), *next; r != NULL; r = next) {
        next = hf_table_next(&c->realms, &r->link);
        hf_free(r);
    }
    hf_table_free(&c->realms);
    hf_buf_free(&c->changed);
}

/* With another store or other slots, any realm may have changed. */
static void begin_round(struct hf_census *c, struct hf_store *s)
{
    struct hf_slots slots;

    if (!hf_stored_slots(s, &slots))
        memset(&slots, 0xff, sizeof slots);
    if (hf_store_take_changed_realms(s, &c->changed) && memcmp(&slots, &c->slots, sizeof slots) == 0)
        return;
    free_parts(c);
    *c = (struct hf_census){.slots = slots, .is_scanning = true};
}

/* Returns 0 at the end of the round. */
static uint64_t next_realm(struct hf_census *c, struct hf_store *s)
{
    if (c->is_scanning) {
        c->scanned = hf_store_realm_next(s, HF_REALMS_ALL, c->scanned);
        c->is_scanning = c->scanned != 0;
        return c->scanned;
    }
    if (c->changed.len == 0)
        return 0;
    c->changed.len -= sizeof(uint64_t);
    return hf_load_u64(c->changed.data + c->changed.len);
}

uint32_t hf_census_step(struct hf_census *c, struct hf_store *s)
{
    uint32_t n = 0;

    if (hf_census_is_complete(c))
        begin_round(c, s);
    for (uint64_t realm; n < STEP_REALMS && (realm = next_realm(c, s)) != 0; n++)
        count(c, s, realm);
    return n;
}

bool hf_census_is_complete(const struct hf_census *c)
{
    return !c->is_scanning && c->changed.len == 0;
}

struct hf_census_sums hf_census_totals(const struct hf_census *c)
{
    return c->totals;
}

struct hf_census_sums hf_census_of(const struct hf_census *c, uint64_t realm)
{
    const struct counted *r = hf_table_find(&c->realms, realm);

    return r != NULL ? r->sums : (struct hf_census_sums){0};
}

uint32_t hf_census_rank(struct hf_census *c, enum hf_census_order order, uint64_t realms[HF_CENSUS_RANKS])
{
    uint32_t n = 0;

    for (struct counted *r; n < HF_CENSUS_RANKS && (r = hf_heap_first(&c->heaps[order])) != NULL; n++) {
        realms[n] = r->link.hash;
        hf_heap_remove(&c->heaps[order], &orders[order], r);
    }
    for (uint32_t i = 0; i < n; i++)
        hf_heap_insert(&c->heaps[order], &orders[order], hf_table_find(&c->realms, realms[i]));
    return n;
}

struct hf_census *hf_census_open(void)
{
    return hf_calloc(1, sizeof(struct hf_census));
}

void hf_census_close(struct hf_census *c)
{
    free_parts(c);
    hf_free(c);
}
