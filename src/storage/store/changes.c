/* changes.c: records the keys that change, for notifications. A key that changes several times, as a collection does
 * for each item, has one record, at the position of its last change. */
#include "store/internal.h"

#include "base/mem.h"

#include <string.h>

/* Returns the database number that is mapped to this place. */
static unsigned number_of(const struct hf_store *s, unsigned place)
{
    unsigned number = 0;

    while (number < HF_DATABASES_MAX - 1 && s->places.of[number] != place)
        number++;
    return number;
}

/* The number of recent records searched for the same key. A command alternates between only a few keys. */
#define LOOKED_AT 4u

static struct noted *find(const struct changes *c, uint64_t realm, unsigned place, struct hf_slice key)
{
    for (uint32_t i = c->n; i != 0 && i + LOOKED_AT > c->n; i--) {
        struct noted *change = &c->at[i - 1];

        if (!change->is_all && !change->is_void && change->place == place && change->realm == realm &&
            hf_slice_eq(hf_slice(c->keys.data + change->key_at, change->key_len), key))
            return change;
    }
    return NULL;
}

static struct noted *append(struct changes *c, uint64_t realm, unsigned place, struct hf_slice key)
{
    if (c->n == c->cap) {
        c->cap = c->cap ? 2 * c->cap : 16;
        c->at = hf_realloc(c->at, c->cap * sizeof c->at[0]);
    }
    c->at[c->n] =
        (struct noted){.realm = realm, .key_at = c->keys.len, .key_len = (uint32_t)key.len, .place = (uint8_t)place};
    hf_buf_put(&c->keys, key.ptr, key.len);
    return &c->at[c->n++];
}

static uint64_t items_of(const struct row *r)
{
    struct item_sum sum;

    if (!type_has_items(row_type(r)) || row_type(r) == HF_TYPE_LONG)
        return 0;
    sum_read(row_value(r).ptr, &sum);
    return sum.count;
}

void changes_note(struct hf_store *s, const struct row *r, unsigned place, struct hf_slice name, bool is_gone)
{
    struct changes *c = &s->changes;
    uint64_t realm = s->realms.entered;
    struct noted *change;

    if (c->is_paused)
        return;
    change = find(c, realm, place, name);
    if (change && change != &c->at[c->n - 1]) {
        struct noted before = *change;

        change->is_void = true;
        change = append(c, realm, place, name);
        before.key_at = change->key_at;
        *change = before;
    } else if (!change) {
        change = append(c, realm, place, name);
        if (is_gone) {
            bool was_live = store_is_live(s, row_expires(r));

            change->before = was_live ? (uint8_t)type_shown(row_type(r)) : HF_TYPE_NONE;
            change->has_expired = !was_live;
            change->expired_before = row_expires(r);
            change->items_before = was_live ? items_of(r) : 0;
        }
    }
    change->after = is_gone ? HF_TYPE_NONE : (uint8_t)type_shown(row_type(r));
    change->expires_after = is_gone ? 0 : row_expires(r);
    change->items = is_gone ? 0 : items_of(r);
}

void changes_note_all(struct hf_store *s, unsigned database)
{
    struct changes *c = &s->changes;

    deletions_note_database(s, database);
    if (!c->is_on || c->is_paused)
        return;
    append(c, s->realms.entered, database, hf_slice(NULL, 0))->is_all = true;
}

void hf_store_note_changes(struct hf_store *s, bool is_on)
{
    HF_ASSERT(!s->in_entry);
    s->changes.is_on = is_on;
    changes_forget(&s->changes, 0);
}

void changes_forget(struct changes *c, uint32_t n)
{
    if (n < c->n)
        c->keys.len = c->at[n].key_at;
    c->n = n < c->n ? n : c->n;
}

void changes_free(struct changes *c)
{
    hf_free(c->at);
    hf_buf_free(&c->keys);
}

void hf_store_take_changes(struct hf_store *s, void (*cb)(void *data, const struct hf_change *change), void *data)
{
    struct changes *c = &s->changes;

    for (uint32_t i = 0; i < c->n; i++) {
        const struct noted *from = &c->at[i];
        struct hf_change change;

        if (from->is_void)
            continue;
        change =
            (struct hf_change){.key = hf_slice(c->keys.data + from->key_at, from->key_len),
                               .realm = from->realm,
                               .database = from->is_all || from->realm != 0 ? from->place : number_of(s, from->place),
                               .is_all = from->is_all,
                               .before = (enum hf_type)from->before,
                               .after = (enum hf_type)from->after,
                               .has_expired = from->has_expired,
                               .is_expiry_changed = from->expired_before != from->expires_after,
                               .has_expiry = from->expires_after != 0,
                               .items_before = from->items_before,
                               .items = from->items};
        if (from->has_expired && from->expired_before < 0)
            change.ended_lease = (uint64_t)-from->expired_before;

        cb(data, &change);
    }
    changes_forget(c, 0);
}
