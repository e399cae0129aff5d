/* tenant.c: see tenant.h. Rows are copied item by item, with their versions. The file may be given to someone else, so
 * deleted rows of tables and trimmed records in tails are left out. */
#include "export/tenant.h"

#include "acl/caller.h"
#include "acl/tenant_record.h"
#include "base/util.h"
#include "command/realm.h"
#include "engine/erasure.h"
#include "records/records.h"
#include "script/script.h"
#include "store/items.h"
#include "store/long.h"
#include "store/realm_grants.h"
#include "store/realm_pages.h"
#include "timer/timer.h"
#include "topic/place.h"
#include "topic/realm.h"
#include "topic/remains.h"

#include <stdio.h>

#define SCAN_KEYS    1024u
#define SCAN_BYTES   (1u << 20)
#define PIECE_BYTES  (1u << 20) /* of a string */
#define PAGES_SERIES 1u

/* ---- keys ------------------------------------------------------------------------------------------------ */

struct key {
    struct hf_extraction *x;
    struct hf_slice name;
    struct hf_row row;
    uint64_t n_items;
    uint64_t n_omitted; /* at the start of a stream */
};

static bool copy_item(void *data, const struct hf_item *item)
{
    struct key *k = data;
    struct hf_store *to = k->x->to;

    if (k->row.type == HF_TYPE_LIST)
        hf_store_list_insert(to, k->name, k->row.version, k->n_items, item->value);
    else if (k->row.type == HF_TYPE_ZSET)
        (void)hf_store_score_put(to, k->name, k->row.version, item->name, hf_item_score(item));
    else if (k->row.type == HF_TYPE_STREAM)
        hf_store_stream_add(to, k->name, k->row.version, item->position, item->name);
    else
        (void)hf_store_item_put(to, k->name, k->row.type, k->row.version, item);
    k->n_items++;
    return hf_extraction_step(k->x);
}

static void copy_collection(struct key *k)
{
    struct hf_extraction *x = k->x;

    if (k->row.type == HF_TYPE_HASH || k->row.type == HF_TYPE_SET)
        (void)hf_store_items_visit(x->from, k->name, 0, UINT64_MAX, copy_item, k);
    else
        hf_store_items_walk(x->from, k->name, k->n_omitted, UINT64_MAX, false, copy_item, k);
    if (k->n_items != 0 && k->row.lease != 0)
        hf_store_attach(x->to, k->name, k->row.version, k->row.lease);
    else if (k->n_items != 0 && k->row.expires_at_ms != 0)
        hf_store_touch(x->to, k->name, k->row.version, k->row.expires_at_ms);
}

static void copy_string(struct key *k, const struct hf_string *string)
{
    struct hf_extraction *x = k->x;

    k->row.value = hf_store_read_start(x->from, string, PIECE_BYTES);
    hf_store_put(x->to, k->name, &k->row);
    for (uint64_t at = PIECE_BYTES; at < string->len && hf_extraction_step(x); at += PIECE_BYTES)
        hf_store_write_string(x->to, k->name, k->row.version, at,
                              hf_store_read_string(x->from, string, at, hf_min_u64(string->len - at, PIECE_BYTES)));
}

/* Returns the id of the copy, which belongs to the root. */
static uint64_t copy_lease(struct hf_extraction *x, uint64_t id)
{
    struct hf_lease lease;

    if (hf_store_lease_get(x->from, hf_store_grant_id(x->from, id), &lease) && hf_store_lease_put(x->to, &lease))
        return lease.id;
    hf_store_fail(x->to, HF_E_LIMIT, "the leases of the tenant do not fit into an export");
    return 0;
}

/* Adds a tail whose first batch is omitted to `tails`. */
static void copy_key(struct hf_extraction *x, struct hf_slice name, struct hf_buf *tails)
{
    struct key k = {.x = x, .name = name};
    struct hf_string string;

    if (hf_store_selected(x->from) == HF_DATABASE_BROKER &&
        (hf_slice_eq(name, HF_OWNERS_KEY) || hf_slice_eq(name, HF_REALM_MIGRATIONS_KEY))) /* they name users */
        return;
    if (hf_timers_is_row(name) && hf_store_selected(x->from) == HF_DATABASE_BROKER) /* see copy_timers */
        return;
    k.n_omitted = hf_store_selected(x->from) == HF_DATABASE_BROKER && hf_remains_are_in_tail(x->from, name);
    if (k.n_omitted != 0)
        hf_buf_put_slice(tails, name);
    if (!hf_store_find_string(x->from, name, &k.row, &string))
        return;
    if (k.row.lease != 0)
        k.row.lease = copy_lease(x, k.row.lease);
    if (k.row.type == HF_TYPE_STRING || k.row.type == HF_TYPE_LOCK)
        copy_string(&k, &string);
    else
        copy_collection(&k);
}

static bool collect_name(void *data, struct hf_slice name, const struct hf_row *row)
{
    struct hf_buf *names = data;

    (void)row;
    hf_buf_put_slice(names, name);
    return names->len < SCAN_BYTES;
}

static void complete_tails(struct hf_extraction *x, struct hf_slice tails)
{
    struct hf_apply_ctx cx = {.store = x->to, .revision = hf_store_meta(x->from)->applied_index << 16};

    for (struct hf_reader in = hf_reader(tails); hf_reader_left(&in) != 0 && hf_extraction_step(x);)
        if (hf_remains_copy_first_batch(x->from, &cx, hf_read_slice(&in)) != 0)
            hf_store_fail(x->to, HF_E_CORRUPT, "a batch of a topic is malformed");
}

static void copy_database(struct hf_extraction *x, unsigned database)
{
    struct hf_buf names = {0}, tails = {0};
    uint64_t cursor = 0;

    hf_store_select(x->from, database);
    hf_store_select(x->to, database);
    do {
        names.len = 0;
        cursor = hf_store_scan(x->from, cursor, SCAN_KEYS, collect_name, &names);
        for (struct hf_reader in = hf_reader(hf_buf_slice(&names)); hf_reader_left(&in) != 0 && hf_extraction_step(x);)
            copy_key(x, hf_read_slice(&in), &tails);
        hf_store_rest(x->from);
    } while (cursor != 0 && hf_extraction_step(x));
    complete_tails(x, hf_buf_slice(&tails));
    hf_buf_free(&names);
    hf_buf_free(&tails);
}

static bool copy_script(void *data, struct hf_slice name, struct hf_slice text)
{
    struct hf_extraction *x = data;

    if (!hf_script_copy_row(x->to, name, text))
        hf_store_fail(x->to, HF_E_LIMIT, "the tenant has more scripts than an export can contain");
    return hf_extraction_step(x);
}

/* ---- timers ---------------------------------------------------------------------------------------------- */

bool hf_export_is_owner(const char *tenant, struct hf_slice rules)
{
    char unrestricted[HF_TENANT_NAME_MAX + 40];

    snprintf(unrestricted, sizeof unrestricted, "on * tenant=%s ~\\* &\\* +@all", tenant);
    return hf_glob_match(hf_slice_str(unrestricted), rules, false);
}

bool hf_export_has_owner(struct hf_store *s, const char *tenant)
{
    struct hf_slice rules;

    return hf_store_user_get(s, hf_slice_str(tenant), &rules) && hf_export_is_owner(tenant, rules);
}

struct timers {
    struct hf_extraction *x;
    bool has_any;
};

/* The root orders its timers by slot, so the rows of a tenant cannot be copied. */
static bool copy_timer(void *data, const struct hf_stored_timer *t)
{
    struct timers *all = data;
    struct hf_stored_timer held = *t;

    held.state = HF_TIMER_HELD;
    hf_timer_put(all->x->to, t->revision, &held);
    all->has_any = true;
    return hf_extraction_step(all->x);
}

static void copy_timers(struct hf_extraction *x, const char *tenant)
{
    struct timers all = {.x = x};
    uint64_t cursor = 0;

    do {
        cursor = hf_timers_scan(x->from, cursor, SCAN_KEYS, copy_timer, &all);
        hf_store_rest(x->from);
    } while (cursor != 0 && hf_extraction_step(x));
    if (all.has_any && hf_export_has_owner(x->from, tenant))
        hf_store_setting_put(x->to, hf_slice_str(HF_EXPORT_OWNER), hf_slice_str(tenant));
}

/* ---- data outside the realm's rows ----------------------------------------------------------------------- */

/* The rows of partitions refer to segments by id, so the ids stay. Place 0 of the table has the next id. */
static void copy_segment(struct hf_extraction *x, uint64_t id)
{
    struct key k = {.x = x, .name = hf_slice_str(HF_SEGMENT_TABLE_KEY), .row = {.type = HF_TYPE_STREAM, .version = 1}};
    uint64_t first = hf_store_items_before(x->from, k.name, &(struct hf_bound){.place = id});
    uint64_t end = hf_store_items_before(x->from, k.name, &(struct hf_bound){.place = id, .is_after = true});

    if (first < end)
        hf_store_items_walk(x->from, k.name, first, end - first, false, copy_item, &k);
}

static void copy_segments(struct hf_extraction *x, uint64_t realm)
{
    struct hf_buf ids = {0};

    (void)hf_store_enter(x->from, realm);
    hf_broker_list_segments(x->from, &ids);
    (void)hf_store_enter(x->from, 0);
    hf_store_select(x->from, HF_DATABASE_BROKER);
    hf_store_select(x->to, HF_DATABASE_BROKER);
    if (ids.len != 0)
        copy_segment(x, 0);
    for (size_t at = 0; at < ids.len && hf_extraction_step(x); at += sizeof(uint64_t))
        copy_segment(x, hf_load_u64(ids.data + at));
    hf_buf_free(&ids);
}

struct source {
    struct hf_extraction *x;
    struct hf_pages_snapshot *snapshot;
};

static int read_page(void *data, uint32_t number, uint8_t *out)
{
    const struct source *s = data;

    return hf_extraction_step(s->x) ? hf_pages_read(s->snapshot, number, out) : HF_E_CANCELED;
}

/* Sets *copied to the state of the copy. */
static int put_pages(struct source *s, struct hf_pages_state *copied)
{
    uint8_t page[HF_PAGE_BYTES];
    struct hf_pages_ahead part = {.id = PAGES_SERIES, .is_new_file = true, .pages = hf_slice(page, sizeof page)};
    struct hf_pages_sum sum = {0};
    struct hf_erasure erasure;
    int err = hf_erasure_plan(&(struct hf_btree_source){read_page, s, s->snapshot->state.n_pages}, &erasure);

    while (err == 0 && copied->n_pages < s->snapshot->state.n_pages) {
        part.first = ++copied->n_pages;
        err = read_page(s, part.first, page);
        if (err != 0)
            break;
        hf_pages_sum_change(&sum, part.first, NULL, page);
        (void)hf_erasure_apply(&erasure, part.first, page);
        hf_pages_sum_change(&copied->sum, part.first, NULL, page);
        (void)hf_store_pages_put_ahead(s->x->to, &part); /* the switch fails without it */
    }
    hf_erasure_free(&erasure);
    return err == 0 && !hf_pages_sum_eq(sum, s->snapshot->state.sum) ? HF_E_CORRUPT : err;
}

static int copy_snapshot(struct hf_extraction *x, struct hf_pages_snapshot *snapshot)
{
    struct hf_pages_state copied = {0};
    int err = put_pages(&(struct source){x, snapshot}, &copied);

    if (!hf_extraction_step(x))
        return 0;
    if (err != 0)
        return err;
    if (copied.n_pages != 0 && !hf_store_pages_switch(x->to, PAGES_SERIES, copied))
        return HF_E_CORRUPT;
    (void)hf_store_pages_set_options(x->to, hf_slice_str(HF_PAGES_DEFAULT),
                                     (struct hf_pages_switches){.on = (uint8_t)snapshot->options});
    return 0;
}

static int copy_pages(struct hf_extraction *x, uint64_t realm)
{
    struct hf_pages_snapshot *snapshot = NULL;
    int err = hf_pages_open_realm(hf_store_pages(x->from), realm, true, &snapshot);

    if (err == 0)
        err = copy_snapshot(x, snapshot);
    if (err != 0)
        snprintf(x->why, x->why_size, "cannot read the SQL database: %s", hf_pages_strerror(err));
    hf_pages_release(snapshot);
    return err;
}

/* ---- the tenant ------------------------------------------------------------------------------------------ */

/* Finds the realm, and copies the only setting that a tenant has. */
static int read_record(struct hf_extraction *x, const char *name, uint64_t *realm)
{
    struct hf_tenant_record record;

    if (!hf_tenant_record_get(x->from, hf_slice_str(name), &record) || record.realm == 0) {
        snprintf(x->why, x->why_size, "no such tenant '%s'", name);
        return HF_E_NOENT;
    }
    if (hf_realm_refusal(x->from, record.realm, false) != NULL) {
        snprintf(x->why, x->why_size, "the data of the tenant '%s' is incomplete; restore it", name);
        return HF_E_NOENT;
    }
    *realm = record.realm;
    if (*record.limits.events)
        hf_store_setting_put(x->to, hf_slice_str(HF_EXPORT_EVENTS), hf_slice_str(record.limits.events));
    return 0;
}

int hf_export_past_tenant(struct hf_extraction *x, const char *name)
{
    uint64_t realm = 0;
    int err = read_record(x, name, &realm);

    if (err != 0)
        return err;
    (void)hf_store_enter(x->from, realm);
    for (unsigned database = 0; database <= HF_DATABASE_BROKER; database++)
        copy_database(x, database);
    copy_timers(x, name);
    hf_store_script_visit(x->from, hf_slice_str(""), copy_script, x);
    (void)hf_store_enter(x->from, 0);
    copy_segments(x, realm);
    hf_store_select(x->to, 0);
    return hf_extraction_step(x) ? copy_pages(x, realm) : 0;
}

/* R646: after a split, the parent keeps an outdated realm until its cleanup. */
int hf_export_tenant(struct hf_extraction *x, const char *name)
{
    if (hf_slot_ownership(x->from, hf_hash_slot(hf_slice_str(name))) != HF_OWNED) {
        snprintf(x->why, x->why_size, "the shard of this node does not serve the tenant '%s'", name);
        return HF_E_AGAIN;
    }
    return hf_export_past_tenant(x, name);
}
