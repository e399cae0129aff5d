/* realm_keyspaces.c: lists, flushes and deletes the keyspaces of a realm. Their rows are scattered among those of all
 * realms, so they are found through their directories. A flush gives the database a new keyspace, and the old one
 * remains as garbage. */
#include "store/internal.h"
#include "store/realm_garbage.h"

#define METERED_FLUSH_BYTES 64u
#define LISTED_BYTES_MAX    (4u << 20) /* of the names that one step deletes */

/* ---- listing ------------------------------------------------------------------------------------- */

struct listing {
    uint64_t n_left, bytes_max;
    struct hf_buf *names;
};

static bool add_name(void *data, uint64_t position, struct hf_slice name, const struct hf_row *row)
{
    struct listing *l = data;

    (void)position;
    (void)row;
    hf_buf_put_slice(l->names, name);
    l->n_left -= l->n_left != 0;
    return l->n_left != 0 && l->names->len < l->bytes_max;
}

static void list(struct hf_store *s, uint32_t keyspace, struct listing *l)
{
    (void)directory_visit(s, keyspace, 0, UINT64_MAX, add_name, l);
}

void keyspace_list(struct hf_store *s, unsigned database, struct hf_buf *names)
{
    list(s, realms_head(&s->realms)->keyspaces[database], &(struct listing){UINT64_MAX, UINT64_MAX, names});
}

/* ---- flushing ------------------------------------------------------------------------------------ */

/* The counter may wrap, so it skips the keyspaces that are in use. */
static uint32_t new_keyspace(struct hf_store *s, struct realm_head *h, struct hf_slice flushed)
{
    uint8_t name[sizeof(uint32_t)];
    struct hf_item item;
    uint32_t keyspace;

    do {
        keyspace = h->next_keyspace++;
        hf_store_u32(name, keyspace);
    } while (keyspace == KEYSPACE_OWN || realm_head_database(h, keyspace) != REALM_DATABASES ||
             hf_store_item_get(s, flushed, hf_slice(name, sizeof name), &item));
    return keyspace;
}

static void flush(struct hf_store *s, unsigned database)
{
    struct realm_head *h = realms_change(s);
    struct keyspace_sums *sums = &h->sums[database], *garbage = &h->sums[REALM_DATABASES];
    struct aside before = aside_begin(s, h->id, KEYSPACE_OWN);
    uint8_t bytes[OWN_NAME_BYTES], name[sizeof(uint32_t)];
    struct hf_slice flushed = own_name(bytes, OWN_FLUSHED, 0);

    hf_store_u32(name, h->keyspaces[database]);
    (void)hf_store_score_put(s, flushed, 0, hf_slice(name, sizeof name), (double)hf_store_log_time_ms(s));
    h->keyspaces[database] = new_keyspace(s, h, flushed);
    h->n_flushed++;
    garbage->keys += sums->keys;
    garbage->expiring += sums->expiring;
    garbage->bytes += sums->bytes;
    *sums = (struct keyspace_sums){0};
    aside_end(s, &before);
}

void keyspaces_flush(struct hf_store *s, unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++) {
        if (realms_head(&s->realms)->sums[i].keys == 0)
            continue;
        store_worked(s, WORK_CHANGE_ITEM);
        s->meter.now.bytes += METERED_FLUSH_BYTES;
        changes_note_all(s, i);
        flush(s, i);
    }
    databases_take_place(s);
}

void keyspaces_swap(struct hf_store *s, unsigned a, unsigned b)
{
    struct realm_head *h = realms_change(s);
    struct keyspace_sums sums = h->sums[a];
    uint32_t keyspace = h->keyspaces[a];

    h->keyspaces[a] = h->keyspaces[b];
    h->sums[a] = h->sums[b];
    h->keyspaces[b] = keyspace;
    h->sums[b] = sums;
    databases_take_place(s);
}

/* ---- deleting ------------------------------------------------------------------------------------ */

/* Deletes the first keys, within the limits of the listing, which it reduces. */
static void delete_keys(struct hf_store *s, uint32_t keyspace, struct listing *l)
{
    struct aside before = aside_begin(s, s->realms.entered, keyspace);
    struct hf_reader in;

    l->names->len = 0;
    list(s, keyspace, l);
    l->bytes_max -= hf_min_u64(l->bytes_max, l->names->len);
    in = hf_reader(hf_buf_slice(l->names));
    while (hf_reader_left(&in) != 0)
        (void)hf_store_del(s, hf_read_slice(&in));
    aside_end(s, &before);
}

/* The same for the oldest flushed keyspace, which counts as one more key when it has no others. */
static void delete_flushed(struct hf_store *s, struct listing *l)
{
    struct aside before = aside_begin(s, s->realms.entered, KEYSPACE_OWN);
    uint8_t bytes[OWN_NAME_BYTES], name[sizeof(uint32_t)];
    struct hf_slice flushed = own_name(bytes, OWN_FLUSHED, 0);
    struct hf_item item;

    if (!hf_store_item_at(s, flushed, 0, &item) || item.name.len != sizeof name) {
        store_damaged(s, "a flushed keyspace of a realm is missing");
    } else {
        memcpy(name, item.name.ptr, sizeof name);
        delete_keys(s, hf_load_u32(name), l);
        if (l->n_left != 0 && l->bytes_max != 0) {
            (void)hf_store_item_del(s, flushed, 0, hf_slice(name, sizeof name));
            realms_change(s)->n_flushed--;
            l->n_left--;
        }
    }
    aside_end(s, &before);
}

int64_t hf_store_realm_flushed_ms(struct hf_store *s, uint64_t id)
{
    struct aside before = aside_begin(s, id, KEYSPACE_OWN);
    uint8_t bytes[OWN_NAME_BYTES];
    int64_t flushed_ms = INT64_MAX;
    struct hf_item item;

    if (hf_store_item_at(s, own_name(bytes, OWN_FLUSHED, 0), 0, &item))
        flushed_ms = (int64_t)hf_item_score(&item);
    aside_end(s, &before);
    return flushed_ms;
}

bool hf_store_realm_delete_some(struct hf_store *s, uint64_t id, uint32_t n_max)
{
    struct hf_buf names = {0};
    struct listing l = {.n_left = n_max, .bytes_max = LISTED_BYTES_MAX, .names = &names};
    const struct realm_head *h;
    uint64_t previous;
    bool is_done;

    if (id == 0 || s->err != 0)
        return true;
    previous = hf_store_enter(s, id);
    h = realms_head(&s->realms);
    for (unsigned i = 0; h->state == HF_REALM_DEAD && i < REALM_DATABASES; i++)
        if (h->sums[i].keys != 0)
            flush(s, i);
    while (h->n_flushed != 0 && l.n_left != 0 && l.bytes_max != 0 && s->err == 0)
        delete_flushed(s, &l);
    is_done = h->n_flushed == 0;
    if (is_done && h->state == HF_REALM_DEAD)
        realm_head_init(realms_change(s), id);
    hf_buf_free(&names);
    (void)hf_store_enter(s, previous);
    return is_done;
}
