/* databases.c: maps database numbers to places. The keys of each database are stored in one place, a range of rowids
 * (rowid_at in disk/row.h), and the setting "databases" holds the mapping. SWAPDB thus moves no keys, and FLUSHDB of
 * many keys gives the database another place. The old place is assigned to an unused database number. Each entry
 * deletes a few of its keys, and until all are gone that database appears empty ("emptying"). Database 0 is never used
 * for this, because commands in it do not select it.
 *
 * All of this is replicated: every node has the same mapping, and deletes the same keys in the same entry. */
#include "store/internal.h"

#include "base/mem.h"
#include "base/util.h"

#include <string.h>

#define SETTING      "databases"
#define EMPTIED_KEYS 256u       /* deleted by each entry */
#define FEW_KEYS     1024u      /* up to this many keys are deleted immediately */
#define KEYS_MAX     (1u << 20) /* the same limit if too few places are unused */

/* ---- the setting ----------------------------------------------------------------------------------- */

/* The value is the 16 places as hexadecimal digits, by database number, then "-" and the numbers being emptied. */
static void write_setting(struct hf_store *s)
{
    static const char digits[] = "0123456789abcdef";
    char text[2 * HF_DATABASES_MAX + 2];
    size_t len = 0;

    for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
        text[len++] = digits[s->places.of[i]];
    if (s->places.emptying != 0)
        text[len++] = '-';
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
        if (s->places.emptying >> i & 1)
            text[len++] = digits[i];
    if (len == HF_DATABASES_MAX && memcmp(text, digits, len) == 0)
        len = 0;
    settings_put(s, hf_slice_str(SETTING), hf_slice(text, len));
}

bool places_read(const struct settings *t, struct places *out)
{
    struct hf_slice text = settings_find(t, hf_slice_str(SETTING));
    uint32_t seen = 0;

    out->emptying = 0;
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
        out->of[i] = (uint8_t)i;
    if (text.len == 0)
        return true;
    if (text.len < HF_DATABASES_MAX || (text.len > HF_DATABASES_MAX && text.ptr[HF_DATABASES_MAX] != '-'))
        return false;
    for (size_t i = 0; i < text.len; i++) {
        int n = hf_is_lower_hex(hf_slice(text.ptr + i, 1)) ? hf_hex_digit(text.ptr[i]) : -1;

        if (i == HF_DATABASES_MAX)
            continue;
        if (n < 0)
            return false;
        if (i < HF_DATABASES_MAX) {
            out->of[i] = (uint8_t)n;
            seen |= 1u << n;
        } else {
            out->emptying = (uint16_t)(out->emptying | 1u << n);
        }
    }
    return seen == 0xffff && (out->emptying & 1) == 0;
}

/* ---- places ---------------------------------------------------------------------------------------- */

uint64_t databases_keys_at(const struct hf_store *s, unsigned place, uint64_t *expiring)
{
    struct database all = {.keys = s->meta.keys, .expiring = s->keys_expiring};

    if (place != 0)
        all = s->databases[place];
    if (place == HF_DATABASE_BROKER)
        all = (struct database){.keys = all.keys - s->databases[SUMS_OF_REALMS].keys};
    for (unsigned i = 1; place == 0 && i < HF_DATABASES_MAX; i++) {
        all.keys -= s->databases[i].keys;
        all.expiring -= s->databases[i].expiring;
    }
    if (expiring)
        *expiring = all.expiring;
    return all.keys;
}

static bool is_emptying(const struct hf_store *s, unsigned number)
{
    return s->places.emptying >> number & 1;
}

/* Returns a database number other than `but` and 0 whose place has no keys, or 0 if there is none. */
static unsigned find_unused(const struct hf_store *s, unsigned but)
{
    unsigned i = HF_DATABASES_MAX - 1;

    while (i != 0 && (i == but || is_emptying(s, i) || databases_keys_at(s, s->places.of[i], NULL) != 0))
        i--;
    return i;
}

/* Whether a place stays unused after one more gets keys. Reads of the databases being emptied need it. */
static bool has_spare(const struct hf_store *s, unsigned but)
{
    unsigned n = 0;

    for (unsigned i = 1; i < HF_DATABASES_MAX; i++)
        n += i != but && !is_emptying(s, i) && databases_keys_at(s, s->places.of[i], NULL) == 0;
    return n >= 2;
}

static void swap_places(struct hf_store *s, unsigned a, unsigned b)
{
    uint8_t place = s->places.of[a];

    deletions_note_database(s, a); /* the hashes of their keys change */
    deletions_note_database(s, b);
    s->places.of[a] = s->places.of[b];
    s->places.of[b] = place;
}

/* Reads of a database that is being emptied use a place without keys. databases_end ensures that one exists while any
 * database is being emptied. */
void databases_take_place(struct hf_store *s)
{
    if (s->realms.entered != 0) {
        s->selected = HF_DATABASE_BROKER;
        realm_prefix(s->realms.prefix, s->realms.entered, realms_head(&s->realms)->keyspaces[s->number]);
        return;
    }
    s->selected = store_place_of(s, is_emptying(s, s->number) ? find_unused(s, s->number) : s->number);
}

static void changed(struct hf_store *s)
{
    s->emptied_upto = 0;
    write_setting(s);
    databases_take_place(s);
}

/* ---- emptying -------------------------------------------------------------------------------------- */

static bool note_key(void *data, struct hf_slice key, const struct hf_row *row)
{
    (void)row;
    hf_buf_put_slice(data, key);
    return true;
}

static bool note_few_bytes(void *data, struct hf_slice key, const struct hf_row *row)
{
    return note_key(data, key, row) && ((struct hf_buf *)data)->len < STEP_NAMES_BYTES;
}

/* Deletes about n keys of a place. Returns true if none is left. */
static bool delete_some(struct hf_store *s, unsigned place, uint64_t n)
{
    unsigned before = s->selected;
    struct hf_buf keys = {0};
    struct hf_reader in;

    s->selected = place;
    s->changes.is_paused = true; /* clients already see them as deleted */
    s->emptied_upto = store_scan_present(s, s->emptied_upto, n, s->has_steps ? note_few_bytes : note_key, &keys);
    in = hf_reader(hf_buf_slice(&keys));
    while (hf_reader_left(&in) != 0)
        (void)hf_store_del(s, hf_read_slice(&in));
    hf_buf_free(&keys);
    s->changes.is_paused = false;
    s->selected = before;
    return s->err != 0 || databases_keys_at(s, place, NULL) == 0;
}

static void delete_all(struct hf_store *s, unsigned place)
{
    s->emptied_upto = 0;
    while (!delete_some(s, place, FEW_KEYS))
        ;
    s->emptied_upto = 0;
}

bool hf_store_spend(struct hf_store *s, uint64_t bytes, uint64_t bytes_max)
{
    if (s->spent_bytes + bytes > bytes_max)
        return false;
    s->spent_bytes += bytes;
    return true;
}

static bool count_name(void *left, struct hf_slice key, const struct hf_row *row)
{
    (void)row;
    return (*(int64_t *)left -= (int64_t)key.len) >= 0;
}

/* Deletes all keys of a place, unless they are too many. A vain count of names is spent too, so it is not repeated. */
static bool delete_within(struct hf_store *s, unsigned place, uint64_t bytes_max)
{
    uint64_t keys = databases_keys_at(s, place, NULL);
    bool is_limited = s->has_steps && bytes_max != 0;
    unsigned before = s->selected;
    int64_t left = 0;

    if (keys > KEYS_MAX || (is_limited && !hf_store_spend(s, keys * METERED_KEY_BYTES, bytes_max)))
        return false;
    if (is_limited) {
        left = (int64_t)(bytes_max - s->spent_bytes);
        s->selected = place;
        (void)store_scan_present(s, 0, UINT64_MAX, count_name, &left);
        s->selected = before;
        s->spent_bytes = bytes_max - (uint64_t)(left > 0 ? left : 0);
    }
    if (left >= 0)
        delete_all(s, place);
    return left >= 0;
}

void databases_empty_some(struct hf_store *s)
{
    unsigned number = 1;

    if (s->places.emptying == 0 || s->err != 0)
        return;
    while (!is_emptying(s, number))
        number++;
    if (!delete_some(s, s->places.of[number], EMPTIED_KEYS) || s->err != 0)
        return;
    s->places.emptying = (uint16_t)(s->places.emptying & ~(1u << number));
    changed(s);
}

void databases_end(struct hf_store *s)
{
    if (s->places.emptying == 0 || find_unused(s, 0) != 0)
        return;
    for (unsigned i = 1; i < HF_DATABASES_MAX; i++)
        if (is_emptying(s, i))
            delete_all(s, s->places.of[i]);
    s->places.emptying = 0;
    changed(s);
}

/* Prepares a database for a write: its remaining old keys move to an unused number, or else are deleted now. */
static void make_usable(struct hf_store *s, unsigned number)
{
    unsigned unused;

    if (!is_emptying(s, number))
        return;
    unused = find_unused(s, number);
    s->places.emptying = (uint16_t)(s->places.emptying & ~(1u << number));
    if (unused != 0) {
        swap_places(s, number, unused);
        s->places.emptying = (uint16_t)(s->places.emptying | 1u << unused);
    } else {
        delete_all(s, s->places.of[number]);
    }
    changed(s);
}

/* ---- the interface --------------------------------------------------------------------------------- */

void hf_store_select(struct hf_store *s, unsigned database)
{
    HF_ASSERT(database < PLACES_MAX);
    s->number = database;
    if (s->in_entry && s->err == 0 && s->realms.entered == 0)
        make_usable(s, database);
    databases_take_place(s);
}

unsigned hf_store_selected(const struct hf_store *s)
{
    return s->number;
}

uint64_t hf_store_count_in(const struct hf_store *s, unsigned database, uint64_t *expiring)
{
    HF_ASSERT(database < PLACES_MAX);
    if (s->realms.entered != 0) {
        const struct keyspace_sums *sums = &realms_head(&s->realms)->sums[database];

        if (expiring)
            *expiring = sums->expiring;
        return sums->keys;
    }
    if (!is_emptying(s, database))
        return databases_keys_at(s, store_place_of(s, database), expiring);
    if (expiring)
        *expiring = 0;
    return 0;
}

uint64_t hf_store_count(const struct hf_store *s)
{
    if (s->realms.entered != 0)
        return hf_store_count_in(s, s->number, NULL);
    return databases_keys_at(s, s->selected, NULL);
}

uint64_t hf_store_count_expiring(const struct hf_store *s)
{
    uint64_t n;

    (void)hf_store_count_in(s, s->number, &n);
    return n;
}

void hf_store_swap_databases(struct hf_store *s, unsigned a, unsigned b)
{
    if (s->err != 0)
        return;
    HF_ASSERT(s->in_entry);
    HF_ASSERT(a < HF_DATABASES_MAX && b < HF_DATABASES_MAX);
    changes_note_all(s, a);
    changes_note_all(s, b);
    if (s->realms.entered != 0) {
        keyspaces_swap(s, a, b);
        return;
    }
    swap_places(s, a, b);
    if (is_emptying(s, a) != is_emptying(s, b))
        s->places.emptying = (uint16_t)(s->places.emptying ^ (1u << a | 1u << b));
    make_usable(s, 0);
    changed(s);
}

bool hf_store_is_emptying(const struct hf_store *s)
{
    return s->places.emptying != 0 && s->has_steps && s->realms.entered == 0 && !s->is_following;
}

bool hf_store_reserve(struct hf_store *s, unsigned database, uint64_t bytes_max)
{
    if (!hf_store_is_emptying(s) || database == 0 || hf_store_count_in(s, database, NULL) != 0)
        return true;
    /* The selected database may get keys without another call. */
    for (unsigned i = 1; s->places.emptying != 0 && !has_spare(s, database != s->number ? s->number : 0); i++) {
        if (i == HF_DATABASES_MAX)
            return false;
        if (is_emptying(s, i) && delete_within(s, s->places.of[i], bytes_max)) {
            s->places.emptying = (uint16_t)(s->places.emptying & ~(1u << i));
            changed(s);
        }
    }
    return true;
}

bool hf_store_clear_selected(struct hf_store *s, uint64_t bytes_max)
{
    uint64_t keys, others = 0;
    unsigned unused;

    if (s->err != 0)
        return true;
    HF_ASSERT(s->in_entry && s->number != HF_DATABASE_BROKER);
    if (s->realms.entered != 0) {
        keyspaces_flush(s, s->number, s->number + 1);
        return true;
    }
    keys = hf_store_count(s);
    for (unsigned i = 0; i < HF_DATABASES_MAX; i++)
        others += i != s->number ? hf_store_count_in(s, i, NULL) : 0;
    if (others == 0) {
        hf_store_clear(s);
        return true;
    }
    if (keys == 0)
        return true;
    unused = !s->has_steps || has_spare(s, s->number) ? find_unused(s, s->number) : 0;
    if ((unused != 0 && keys > FEW_KEYS) || !delete_within(s, s->selected, bytes_max)) {
        if (unused == 0)
            return false;
        swap_places(s, s->number, unused);
        s->places.emptying = (uint16_t)(s->places.emptying | 1u << unused);
        changed(s);
    }
    changes_note_all(s, s->number);
    return true;
}

void databases_cleared(struct hf_store *s)
{
    if (s->places.emptying == 0)
        return;
    s->places.emptying = 0;
    changed(s);
}

void databases_put_back(struct hf_store *s, const struct places *before)
{
    if (memcmp(&s->places, before, sizeof *before) == 0)
        return;
    s->places = *before;
    changed(s);
}
