/* realms.c: enters realms, and keeps their heads, directories and lists consistent with their keys.
 *
 * A key changes while its caller holds cells of the cache, so no other row can change at that moment. Two heads are
 * therefore kept decoded, and changes of directories and lists are queued. All are written back before a savepoint,
 * before a directory or list is read, and at the end of the entry (R571). An undo thus only has to discard them. */
#include "store/internal.h"

#include "base/mem.h"
#include "store/realm_changes.h"

#include <string.h>

#define KEPT_BUFFER_BYTES (256u << 10)
#define METERED_TAG_BYTES 384u /* a queued change, and a bucket of a directory */

/* ---- prefixes ------------------------------------------------------------------------------------ */

struct aside aside_begin(struct hf_store *s, uint64_t realm, uint32_t keyspace)
{
    struct aside before = {.selected = s->selected, .work = s->work, .meter = s->meter.now, .pauses = s->pauses};

    memcpy(before.prefix, s->realms.prefix, sizeof before.prefix);
    realm_prefix(s->realms.prefix, realm, keyspace);
    s->selected = HF_DATABASE_BROKER;
    s->pauses = NULL;
    s->meter.now = (struct hf_meter){0};
    s->work.end = 0;
    meter_lift(s);
    return before;
}

void aside_end(struct hf_store *s, const struct aside *before)
{
    memcpy(s->realms.prefix, before->prefix, sizeof before->prefix);
    s->selected = before->selected;
    s->work = before->work;
    s->pauses = before->pauses;
    s->meter.now = before->meter;
    meter_enforce(s);
}

struct hf_slice realms_key(const struct realms *t, struct hf_buf *to, struct hf_slice name)
{
    to->len = 0;
    memcpy(hf_buf_reserve(to, REALM_PREFIX_BYTES + name.len), t->prefix, REALM_PREFIX_BYTES);
    if (name.len != 0)
        memcpy(to->data + REALM_PREFIX_BYTES, name.ptr, name.len);
    to->len = REALM_PREFIX_BYTES + name.len;
    return hf_buf_slice(to);
}

bool realms_show_key(const struct hf_store *s, unsigned place, struct hf_slice *key)
{
    if (!key_is_in_realm(place, *key))
        return s->realms.entered == 0;
    if (realm_of_key(*key) != s->realms.entered ||
        realm_head_database(realms_head(&s->realms), keyspace_of_key(*key)) == REALM_DATABASES)
        return false;
    *key = name_of_key(*key);
    return true;
}

/* ---- directories and lists ----------------------------------------------------------------------- */

static void queue(struct realms *t, struct queued_change c)
{
    hf_buf_put(&t->pending, &c, sizeof c);
}

void realms_note_key(struct hf_store *s, struct hf_slice key, bool is_new)
{
    uint32_t keyspace = keyspace_of_key(key);

    if (keyspace == KEYSPACE_OWN)
        return;
    if (meter_is_on(s))
        s->meter.now.bytes += METERED_TAG_BYTES + 2 * (uint64_t)key.len; /* with realms.keys */
    queue(&s->realms, (struct queued_change){.realm = realm_of_key(key),
                                             .n_keys = realm_head_keys(realms_head(&s->realms), keyspace),
                                             .number = keyspace,
                                             .tag = tag_of_hash(key_hash(s->key_seed, HF_DATABASE_BROKER, key)),
                                             .is_new = is_new});
}

static void queue_lists(struct realms *t, struct cached_head *h)
{
    unsigned lists = realm_head_lists(&h->now);

    for (unsigned list = 0; list < REALM_LISTS; list++)
        if ((lists ^ h->lists) >> list & 1)
            queue(t, (struct queued_change){
                         .realm = h->now.id, .number = list, .is_list = true, .is_new = lists >> list & 1});
    h->lists = lists;
}

static void change_list(struct hf_store *s, uint32_t list, uint64_t id, bool is_new)
{
    uint8_t bytes[OWN_NAME_BYTES];
    struct hf_slice row = own_name(bytes, OWN_LIST, list);

    if (is_new)
        hf_store_stream_add(s, row, 0, id, hf_slice("", 0));
    else
        hf_store_stream_cut(s, row, 0, hf_store_items_before(s, row, &(struct hf_bound){.place = id}), 1);
}

static void write_pending(struct hf_store *s)
{
    struct aside before = aside_begin(s, 0, KEYSPACE_OWN);
    struct queued_change c;

    for (size_t at = 0; at < s->realms.pending.len; at += sizeof c) {
        memcpy(&c, s->realms.pending.data + at, sizeof c);
        if (c.is_list)
            change_list(s, c.number, c.realm, c.is_new);
        else
            directory_change(s, &c);
    }
    s->realms.pending.len = 0;
    aside_end(s, &before);
}

/* ---- changed realms ------------------------------------------------------------------------------ */

static void note_changed(struct realms *t, uint64_t id)
{
    if (t->is_watched && hf_table_find(&t->changed, id) == NULL)
        hf_table_add(&t->changed, hf_malloc(sizeof(struct hf_table_link)), id);
}

static void take_changed(struct realms *t, struct hf_buf *ids)
{
    for (struct hf_table_link *link = hf_table_first(&t->changed), *next; link != NULL; link = next) {
        next = hf_table_next(&t->changed, link);
        if (ids != NULL)
            hf_buf_put_u64(ids, link->hash);
        hf_free(link);
    }
    hf_table_free(&t->changed);
}

bool hf_store_take_changed_realms(struct hf_store *s, struct hf_buf *ids)
{
    bool was_watched = s->realms.is_watched;

    s->realms.is_watched = true;
    take_changed(&s->realms, ids);
    return was_watched;
}

/* ---- heads --------------------------------------------------------------------------------------- */

struct head_row {
    uint8_t key[REALM_PREFIX_BYTES + OWN_NAME_BYTES];
    uint64_t hash;
    struct cell *cell; /* NULL = absent */
};

static void find_head(struct hf_store *s, uint64_t id, struct head_row *out)
{
    struct hf_slice key = hf_slice(out->key, sizeof out->key);

    realm_prefix(out->key, id, KEYSPACE_OWN);
    own_name(out->key + REALM_PREFIX_BYTES, OWN_HEAD, 0);
    out->hash = key_hash(s->key_seed, HF_DATABASE_BROKER, key);
    out->cell = s->err == 0 ? store_fetch_for_write(s, out->hash, key) : NULL;
    if (out->cell)
        out->cell->row->referenced = true;
}

static void read_head(struct hf_store *s, struct cached_head *h, uint64_t id)
{
    struct head_row row;

    meter_lift(s);
    find_head(s, id, &row);
    if (!row.cell)
        realm_head_init(&h->now, id);
    else if (!realm_head_read(&h->now, id, row_value(row.cell->row)))
        store_damaged(s, "the head of a realm is invalid");
    meter_enforce(s);
    h->lists = realm_head_lists(&h->now);
    h->is_changed = false;
    s->realms.is_used = true;
}

static void write_head(struct hf_store *s, struct cached_head *h)
{
    struct aside before = aside_begin(s, h->now.id, KEYSPACE_OWN);
    struct hf_buf *value = &s->realms.encoded;
    struct head_row row;

    value->len = 0;
    realm_head_write(&h->now, value);
    find_head(s, h->now.id, &row);
    if (h->now.state == HF_REALM_ABSENT) {
        if (row.cell) {
            store_subtract(s, row.cell->row);
            store_erase(s, row.cell);
        }
    } else if (s->err == 0 && (!row.cell || !hf_slice_eq(row_value(row.cell->row), hf_buf_slice(value)))) {
        store_add(s, items_replace_row(s, row.hash, hf_slice(row.key, sizeof row.key), row.cell, HF_TYPE_STRING, 0, 0,
                                       hf_buf_slice(value)));
    }
    queue_lists(&s->realms, h);
    note_changed(&s->realms, h->now.id);
    h->is_changed = false;
    aside_end(s, &before);
}

struct cached_head *realms_load(struct hf_store *s, uint64_t id)
{
    struct realms *t = &s->realms;
    struct cached_head *other = &t->heads[t->current ^ 1];

    if (realms_head(t)->id == id)
        return &t->heads[t->current];
    if (other->now.id == id)
        return other;
    if (other->is_changed)
        write_head(s, other);
    read_head(s, other, id);
    return other;
}

struct realm_head *realms_change(struct hf_store *s)
{
    struct cached_head *h = &s->realms.heads[s->realms.current];

    HF_ASSERT(s->err != 0 || (s->in_entry && s->realms.entered != 0 && h->now.state != HF_REALM_ABSENT));
    h->is_changed = true;
    return &h->now;
}

void realms_count(struct hf_store *s, const struct row *r, uint64_t sign)
{
    uint32_t keyspace = keyspace_of_key(row_key(r));
    struct realm_head *h;
    unsigned database;

    s->databases[SUMS_OF_REALMS].keys += sign;
    s->databases[SUMS_OF_REALMS].is_changed = true;
    if (keyspace == HF_DATABASE_BROKER) {
        s->databases[SUMS_OF_BROKERS].keys += sign;
        s->databases[SUMS_OF_BROKERS].is_changed = true;
    }
    if (keyspace == KEYSPACE_OWN || s->realms.is_undoing)
        return;
    h = realms_change(s);
    HF_ASSERT(realm_of_key(row_key(r)) == h->id);
    database = realm_head_database(h, keyspace);
    h->sums[database].keys += sign;
    h->sums[database].expiring += row_expires(r) != 0 ? sign : 0;
    h->sums[database].bytes += sign * (size_of_row(r) - REALM_PREFIX_BYTES);
    if (database >= HF_DATABASES_MAX)
        return;
    if (s->changes.is_on)
        changes_note(s, r, database, name_of_key(row_key(r)), sign != 1);
    if (s->usage)
        usage_note_change(s, r, sign != 1);
}

void realms_write_back(struct hf_store *s)
{
    for (unsigned i = 0; i < 2; i++)
        if (s->realms.heads[i].is_changed)
            write_head(s, &s->realms.heads[i]);
    if (s->realms.pending.len != 0)
        write_pending(s);
}

void realms_undone(struct hf_store *s)
{
    struct realms *t = &s->realms;

    t->pending.len = 0;
    memset(t->heads, 0, sizeof t->heads);
    (void)hf_store_enter(s, t->entered);
}

static void free_buffers(struct realms *t)
{
    hf_buf_free(&t->pending);
    hf_buf_free(&t->keys[0]);
    hf_buf_free(&t->keys[1]);
    hf_buf_free(&t->encoded);
    realm_scripts_forget(t);
}

void realms_rest(struct realms *t)
{
    if (t->pending.cap + t->keys[0].cap + t->keys[1].cap > KEPT_BUFFER_BYTES)
        free_buffers(t);
    else
        realm_scripts_forget(t);
}

void realms_free(struct realms *t)
{
    free_buffers(t);
    take_changed(t, NULL);
}

/* ---- the interface ------------------------------------------------------------------------------- */

uint64_t hf_store_enter(struct hf_store *s, uint64_t realm)
{
    struct realms *t = &s->realms;
    uint64_t previous = t->entered;

    if ((realm | previous) == 0)
        return 0;
    if (realm != 0)
        t->current = (unsigned)(realms_load(s, realm) - t->heads);
    t->entered = realm;
    t->prefix[0] = 0;
    databases_take_place(s);
    return previous;
}

uint64_t hf_store_entered(const struct hf_store *s)
{
    return s->realms.entered;
}

void hf_store_realm_put(struct hf_store *s, const struct hf_realm *realm)
{
    uint8_t record[HF_REALM_RECORD_MAX] = {0};
    struct cached_head *h;

    store_worked(s, WORK_CHANGE);
    if (s->err != 0)
        return;
    HF_ASSERT(s->in_entry && realm->id != 0 && realm->id <= INT64_MAX);
    HF_ASSERT(realm->state != HF_REALM_ABSENT && realm->record.len <= sizeof record);
    if (realm->record.len != 0) /* it may be in the head that is replaced next */
        memcpy(record, realm->record.ptr, realm->record.len);
    h = realms_load(s, realm->id);
    if (h->now.state != HF_REALM_DEAD)
        h->now.state = realm->state;
    h->now.slot = realm->slot;
    h->now.record_len = (uint16_t)realm->record.len;
    memcpy(h->now.record, record, realm->record.len);
    h->is_changed = true;
}

bool hf_store_realm_get(struct hf_store *s, uint64_t id, struct hf_realm *out)
{
    const struct realm_head *h = &realms_load(s, id)->now;

    *out = (struct hf_realm){id, h->slot, h->state, hf_slice(h->record, h->record_len)};
    return h->state != HF_REALM_ABSENT;
}

uint64_t hf_store_realm_next(struct hf_store *s, enum hf_realm_list list, uint64_t after)
{
    uint8_t bytes[OWN_NAME_BYTES];
    struct hf_slice row = own_name(bytes, OWN_LIST, list);
    struct aside before;
    struct hf_item item;
    uint64_t rank, id;

    realms_write_back(s);
    if (!store_has_realms(s))
        return 0;
    before = aside_begin(s, 0, KEYSPACE_OWN);
    rank = hf_store_items_before(s, row, &(struct hf_bound){.place = after, .is_after = true});
    id = hf_store_item_at(s, row, rank, &item) ? item.position : 0;
    aside_end(s, &before);
    return id;
}

uint64_t hf_store_realm_count(struct hf_store *s, enum hf_realm_list list)
{
    uint8_t bytes[OWN_NAME_BYTES];
    struct aside before;
    uint64_t n;

    realms_write_back(s);
    if (!store_has_realms(s))
        return 0;
    before = aside_begin(s, 0, KEYSPACE_OWN);
    n = hf_store_items(s, own_name(bytes, OWN_LIST, list));
    aside_end(s, &before);
    return n;
}

struct hf_realm_size hf_store_realm_size(struct hf_store *s, uint64_t id)
{
    const struct realm_head *h = &realms_load(s, id)->now;
    struct hf_realm_size size = {.broker_rows = h->sums[HF_DATABASE_BROKER].keys,
                                 .broker_bytes = h->sums[HF_DATABASE_BROKER].bytes,
                                 .script_bytes = h->sums[REALM_SCRIPTS].bytes,
                                 .garbage_keys = h->sums[REALM_DATABASES].keys,
                                 .garbage_bytes = h->sums[REALM_DATABASES].bytes};

    for (unsigned i = 0; i < HF_DATABASES_MAX; i++) {
        size.keys += h->sums[i].keys;
        size.expiring += h->sums[i].expiring;
        size.key_bytes += h->sums[i].bytes;
    }
    size.bytes = size.key_bytes + size.broker_bytes + size.script_bytes;
    for (unsigned i = 0; i < HF_CHARGES; i++) {
        size.charged[i] = h->charged[i];
        size.bytes += h->charged[i];
    }
    return size;
}

void hf_store_realm_charge(struct hf_store *s, uint64_t id, enum hf_realm_charge kind, int64_t bytes)
{
    struct cached_head *h = id != 0 && s->err == 0 ? realms_load(s, id) : NULL;
    uint64_t *charged;

    if (!h || h->now.state == HF_REALM_ABSENT)
        return;
    charged = &h->now.charged[kind];
    *charged = bytes < 0 && 0 - (uint64_t)bytes > *charged ? 0 : *charged + (uint64_t)bytes;
    h->is_changed = true;
}
