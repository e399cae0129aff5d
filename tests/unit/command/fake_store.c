/* fake_store.c: implements store.h on a sorted array. This is the reference model for the real store and the command
 * handlers, simple enough to verify by reading. It implements only what commands use. */
#include "store/deletions.h"
#include "store/hold.h"
#include "store/items.h"
#include "store/long.h"
#include "store/pause.h"
#include "store/store.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"

#include <check.h>
#include <stdio.h>

struct fake_row {
    struct hf_slice key;   /* owned */
    struct hf_row row;     /* value owned */
    struct hf_item *items; /* of a collection, in the order of their positions; names and values owned */
    size_t n_items;
};

struct fake_setting {
    char name[HF_SETTING_NAME_MAX + 1];
    uint8_t value[HF_SETTING_VALUE_MAX];
    size_t n;
};

struct fake_lease {
    struct hf_lease lease;
    bool is_ended; /* before its time, and still has keys */
};

struct fake_session {
    struct hf_session session;
    struct hf_session_result *results; /* session.n_results, in order of seq; replies owned */
};

struct shelf {
    struct fake_row *rows; /* in key order */
    size_t n;
};

struct fake_script {
    struct hf_slice name, text; /* owned */
};

struct savepoint {
    struct savepoint *outer;
    struct shelf rows[HF_DATABASE_BROKER + 1]; /* copies */
    struct fake_lease *leases;
    size_t n_leases, graves_len;
};

struct hf_store {
    struct fake_row *rows; /* of the selected database */
    size_t n;
    struct shelf others[HF_DATABASE_BROKER + 1]; /* and of those that are not */
    unsigned selected;
    struct fake_lease *leases; /* in order of id */
    size_t n_leases;
    struct fake_session **sessions; /* in order of id */
    size_t n_sessions;
    struct fake_setting *settings; /* in order of the names */
    size_t n_settings;
    struct fake_script *scripts; /* in order of the names */
    size_t n_scripts;
    struct savepoint *saved; /* the innermost */
    struct hf_store_meta meta;
    struct hf_buf lent;   /* what get and random lend: overwritten by every call, so that a late use is seen */
    struct hf_buf graves; /* of each removed row: database, version, key */
    uint64_t swapped[HF_DATABASES_MAX];
    bool is_applying;
};

static struct hf_slice own(struct hf_slice s)
{
    return hf_slice(s.len ? hf_memdup(s.ptr, s.len) : NULL, s.len);
}

static void end_loans(struct hf_store *s)
{
    hf_buf_free(&s->lent);
}

int hf_store_open(const struct hf_store_config *config, struct hf_stats *stats, struct hf_store **out, char *why,
                  size_t why_size)
{
    (void)config;
    (void)stats;
    (void)why;
    (void)why_size;
    *out = hf_calloc(1, sizeof(**out));
    return 0;
}

static void remove_item(struct fake_row *r, size_t i)
{
    hf_free((void *)(uintptr_t)r->items[i].name.ptr);
    hf_free((void *)(uintptr_t)r->items[i].value.ptr);
    memmove(&r->items[i], &r->items[i + 1], (r->n_items - i - 1) * sizeof(r->items[0]));
    r->n_items--;
}

static void remove_at(struct hf_store *s, size_t i)
{
    hf_buf_put_u8(&s->graves, (uint8_t)s->selected);
    hf_buf_put_u64(&s->graves, s->rows[i].row.version);
    hf_buf_put_slice(&s->graves, s->rows[i].key);
    while (s->rows[i].n_items > 0)
        remove_item(&s->rows[i], s->rows[i].n_items - 1);
    hf_free(s->rows[i].items);
    hf_free((void *)(uintptr_t)s->rows[i].key.ptr);
    hf_free((void *)(uintptr_t)s->rows[i].row.value.ptr);
    memmove(&s->rows[i], &s->rows[i + 1], (s->n - i - 1) * sizeof(s->rows[0]));
    s->n--;
}

void hf_store_select(struct hf_store *s, unsigned database)
{
    s->others[s->selected] = (struct shelf){s->rows, s->n};
    s->rows = s->others[database].rows;
    s->n = s->others[database].n;
    s->selected = database;
}

void hf_store_fail(struct hf_store *s, int err, const char *text)
{
    (void)s;
    ck_abort_msg("%s (%d)", text, err);
}

unsigned hf_store_selected(const struct hf_store *s)
{
    return s->selected;
}

static void remove_up_to(struct hf_store *s, unsigned last_database)
{
    unsigned before = s->selected;

    for (unsigned i = 0; i <= last_database; i++) {
        hf_store_select(s, i);
        while (s->n > 0)
            remove_at(s, s->n - 1);
    }
    hf_store_select(s, before);
}

/* ---- undoing: everything is copied ------------------------------------------------------------------ */

static struct fake_row copy_row(const struct fake_row *from)
{
    struct fake_row to = {.key = own(from->key), .row = from->row, .n_items = from->n_items};

    to.row.value = own(from->row.value);
    to.items = hf_malloc((to.n_items + 1) * sizeof(to.items[0]));
    for (size_t i = 0; i < to.n_items; i++) {
        to.items[i] = from->items[i];
        to.items[i].name = own(from->items[i].name);
        to.items[i].value = own(from->items[i].value);
    }
    return to;
}

static void end_savepoint(struct hf_store *s, struct savepoint *ended)
{
    s->saved = ended->outer;
    hf_free(ended);
}

void hf_store_save(struct hf_store *s)
{
    unsigned before = s->selected;

    s->saved = hf_memdup(&(struct savepoint){.outer = s->saved, .graves_len = s->graves.len}, sizeof *s->saved);
    for (unsigned i = 0; i <= HF_DATABASE_BROKER; i++) {
        hf_store_select(s, i);
        s->saved->rows[i] = (struct shelf){hf_malloc((s->n + 1) * sizeof(s->rows[0])), s->n};
        for (size_t at = 0; at < s->n; at++)
            s->saved->rows[i].rows[at] = copy_row(&s->rows[at]);
    }
    hf_store_select(s, before);
    s->saved->n_leases = s->n_leases;
    s->saved->leases = hf_malloc((s->n_leases + 1) * sizeof(s->leases[0]));
    if (s->n_leases != 0)
        memcpy(s->saved->leases, s->leases, s->n_leases * sizeof(s->leases[0]));
}

/* The copies become the state. */
void hf_store_undo(struct hf_store *s)
{
    unsigned before = s->selected;

    remove_up_to(s, HF_DATABASE_BROKER);
    for (unsigned i = 0; i <= HF_DATABASE_BROKER; i++) {
        hf_store_select(s, i);
        hf_free(s->rows);
        s->rows = s->saved->rows[i].rows;
        s->n = s->saved->rows[i].n;
    }
    hf_store_select(s, before);
    hf_free(s->leases);
    s->leases = s->saved->leases;
    s->n_leases = s->saved->n_leases;
    s->graves.len = s->saved->graves_len;
    end_savepoint(s, s->saved);
}

bool hf_store_may_undo(const struct hf_store *s)
{
    return s->saved != NULL;
}

/* The copies are thrown away, by way of the state. */
void hf_store_keep(struct hf_store *s)
{
    unsigned before = s->selected;
    size_t graves_len = s->graves.len;

    for (unsigned i = 0; i <= HF_DATABASE_BROKER; i++) {
        struct shelf now;

        hf_store_select(s, i);
        now = (struct shelf){s->rows, s->n};
        s->rows = s->saved->rows[i].rows;
        s->n = s->saved->rows[i].n;
        while (s->n > 0)
            remove_at(s, s->n - 1);
        hf_free(s->rows);
        s->rows = now.rows;
        s->n = now.n;
    }
    hf_store_select(s, before);
    s->graves.len = graves_len;
    hf_free(s->saved->leases);
    end_savepoint(s, s->saved);
}

/* ---- scripts ---------------------------------------------------------------------------------------- */

static size_t script_place(const struct hf_store *s, struct hf_slice name, bool *is_there)
{
    size_t i = 0;

    while (i < s->n_scripts && hf_slice_cmp(s->scripts[i].name, name) < 0)
        i++;
    *is_there = i < s->n_scripts && hf_slice_eq(s->scripts[i].name, name);
    return i;
}

bool hf_store_script_delete(struct hf_store *s, struct hf_slice name)
{
    bool is_there;
    size_t i = script_place(s, name, &is_there);

    if (!is_there)
        return false;
    hf_free((void *)(uintptr_t)s->scripts[i].name.ptr);
    hf_free((void *)(uintptr_t)s->scripts[i].text.ptr);
    memmove(&s->scripts[i], &s->scripts[i + 1], (s->n_scripts - i - 1) * sizeof(s->scripts[0]));
    s->n_scripts--;
    return true;
}

bool hf_store_script_put(struct hf_store *s, struct hf_slice name, struct hf_slice text)
{
    struct fake_script script = {own(name), own(text)};
    bool is_there;
    size_t i;

    (void)hf_store_script_delete(s, name);
    i = script_place(s, script.name, &is_there);
    s->scripts = hf_realloc(s->scripts, (s->n_scripts + 1) * sizeof(s->scripts[0]));
    memmove(&s->scripts[i + 1], &s->scripts[i], (s->n_scripts - i) * sizeof(s->scripts[0]));
    s->scripts[i] = script;
    s->n_scripts++;
    return true;
}

bool hf_store_script_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text)
{
    bool is_there;
    size_t i = script_place(s, name, &is_there);

    if (is_there)
        *text = s->scripts[i].text;
    return is_there;
}

void hf_store_script_visit(struct hf_store *s, struct hf_slice prefix,
                           bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data)
{
    for (size_t i = 0; i < s->n_scripts; i++) {
        struct hf_slice name = s->scripts[i].name;

        if (name.len >= prefix.len && memcmp(name.ptr, prefix.ptr, prefix.len) == 0 &&
            !cb(data, name, s->scripts[i].text))
            return;
    }
}

uint64_t hf_store_work(const struct hf_store *s)
{
    (void)s;
    return 0;
}

/* Nobody waits for the end of a read. */
bool hf_store_may_go_on(struct hf_store *s)
{
    (void)s;
    return true;
}

/* ---- closing ---------------------------------------------------------------------------------------- */

static void remove_session(struct hf_store *s, size_t i);

void hf_store_close(struct hf_store *s)
{
    while (s->n_scripts > 0)
        (void)hf_store_script_delete(s, s->scripts[0].name);
    hf_free(s->scripts);
    end_loans(s);
    remove_up_to(s, HF_DATABASE_BROKER);
    for (unsigned i = 0; i <= HF_DATABASE_BROKER; i++)
        if (i != s->selected)
            hf_free(s->others[i].rows);
    while (s->n_sessions > 0)
        remove_session(s, s->n_sessions - 1);
    hf_free(s->sessions);
    hf_free(s->leases);
    hf_free(s->rows);
    hf_free(s->settings);
    hf_buf_free(&s->graves);
    hf_free(s);
}

void hf_store_abandon(struct hf_store *s)
{
    hf_store_close(s);
}

int hf_store_error(const struct hf_store *s, const char **text)
{
    (void)s;
    (void)text;
    return 0;
}

static uint64_t mix(uint64_t sum, uint64_t v)
{
    return (sum ^ v) * 0x9e3779b97f4a7c15u + (sum >> 29);
}

/* A digest that depends on every logical row and not on their order of arrival. */
const struct hf_store_meta *hf_store_meta(const struct hf_store *s)
{
    struct hf_store *mine = (struct hf_store *)(uintptr_t)s;
    uint64_t sum = 0;

    for (size_t i = 0; i < s->n; i++) {
        const struct fake_row *r = &s->rows[i];
        uint64_t h = hf_crc32c(0, r->key.ptr, r->key.len);

        h = h << 32 | hf_crc32c((uint32_t)h, r->row.value.ptr, r->row.value.len);
        sum += (h ^ r->row.version) * 0x9e3779b97f4a7c15u + (uint64_t)r->row.expires_at_ms +
               mix(r->row.lease, r->row.type);
        for (size_t k = 0; k < r->n_items; k++) {
            const struct hf_item *item = &r->items[k];

            sum += mix(mix(mix(h, hf_crc32c(0, item->name.ptr, item->name.len)),
                           hf_crc32c(0, item->value.ptr, item->value.len)),
                       (uint64_t)item->expires_at_ms);
        }
    }
    for (size_t i = 0; i < s->n_leases; i++) {
        const struct fake_lease *l = &s->leases[i];

        sum += mix(mix(mix(l->lease.id, (uint64_t)l->lease.ttl_ms), (uint64_t)l->lease.expires_at_ms), l->is_ended);
    }
    for (size_t i = 0; i < s->n_sessions; i++) {
        const struct fake_session *f = s->sessions[i];
        uint64_t h = mix(mix(f->session.id, (uint64_t)f->session.ttl_ms), (uint64_t)f->session.expires_at_ms);

        sum += mix(h, f->session.lowest_seq);
        for (uint32_t k = 0; k < f->session.n_results; k++) {
            const struct hf_session_result *r = &f->results[k];

            sum += mix(mix(mix(mix(h, r->seq), r->hash[0]), r->hash[1]),
                       r->is_dropped ? UINT64_MAX : hf_crc32c(0, r->reply.ptr, r->reply.len));
        }
    }
    hf_store_u64(mine->meta.digest, sum);
    mine->meta.keys = s->n;
    return &s->meta;
}

void hf_store_begin(struct hf_store *s, uint64_t index, uint64_t term, int64_t stamp_ms)
{
    HF_ASSERT(!s->is_applying);
    HF_ASSERT(index == s->meta.applied_index + 1);
    s->is_applying = true;
    s->meta.applied_index = index;
    s->meta.applied_term = term;
    if (stamp_ms > s->meta.log_time_ms)
        s->meta.log_time_ms = stamp_ms;
}

/* Thousands of leases and sessions are looked for, so each half that can not hold the id is left out. */
static struct fake_lease *find_lease(const struct hf_store *s, uint64_t id)
{
    size_t from = 0, to = s->n_leases;

    while (from < to) {
        size_t i = (from + to) / 2;

        if (s->leases[i].lease.id == id)
            return &s->leases[i];
        if (s->leases[i].lease.id < id)
            from = i + 1;
        else
            to = i;
    }
    return NULL;
}

static bool is_lease_alive(const struct hf_store *s, const struct fake_lease *l)
{
    return !l->is_ended && l->lease.expires_at_ms > s->meta.log_time_ms;
}

static bool is_dead(const struct hf_store *s, const struct fake_row *r)
{
    if (r->row.lease != 0)
        return !is_lease_alive(s, find_lease(s, r->row.lease));
    return r->row.expires_at_ms != 0 && hf_store_is_overdue(s, r->row.expires_at_ms);
}

/* The first key of a lease, s->n when it has none. */
static size_t first_key_of(const struct hf_store *s, uint64_t lease)
{
    size_t i = 0;

    while (i < s->n && s->rows[i].row.lease != lease)
        i++;
    return i;
}

static void remove_lease(struct hf_store *s, struct fake_lease *l)
{
    size_t i = (size_t)(l - s->leases);

    memmove(l, l + 1, (s->n_leases - i - 1) * sizeof(*l));
    s->n_leases--;
}

static bool is_item_dead(const struct hf_store *s, const struct hf_item *item)
{
    return item->expires_at_ms != 0 && hf_store_is_overdue(s, item->expires_at_ms);
}

/* The field that expired first, and its key when it was the last one. */
static bool expire_item(struct hf_store *s)
{
    struct fake_row *row = NULL;
    size_t at = 0;

    for (size_t i = 0; i < s->n; i++) {
        struct fake_row *r = &s->rows[i];

        for (size_t k = 0; k < r->n_items; k++) {
            if (is_item_dead(s, &r->items[k]) &&
                (row == NULL || r->items[k].expires_at_ms < row->items[at].expires_at_ms)) {
                row = r;
                at = k;
            }
        }
    }
    if (row == NULL)
        return false;
    remove_item(row, at);
    if (row->n_items == 0)
        remove_at(s, (size_t)(row - s->rows));
    else if (hf_store_level(s) >= 9)
        row->row.version = HF_EXPIRY_VERSION(s->meta.applied_index);
    return true;
}

/* One key of a lease that has ended, or the lease itself once it has none, or a session. */
static bool expire_one(struct hf_store *s)
{
    for (size_t i = 0; i < s->n_leases; i++) {
        struct fake_lease *l = &s->leases[i];
        size_t key = first_key_of(s, l->lease.id);

        if (is_lease_alive(s, l))
            continue;
        if (key < s->n)
            remove_at(s, key);
        if (first_key_of(s, l->lease.id) == s->n)
            remove_lease(s, l);
        return true;
    }
    for (size_t i = 0; i < s->n_sessions; i++) {
        if (s->sessions[i]->session.expires_at_ms <= s->meta.log_time_ms) {
            remove_session(s, i);
            return true;
        }
    }
    return false;
}

unsigned hf_store_expire(struct hf_store *s, unsigned n_max)
{
    unsigned n = 0;

    end_loans(s);
    for (; n < n_max; n++) {
        size_t first = s->n;

        for (size_t i = 0; i < s->n; i++) {
            if (s->rows[i].row.lease == 0 && is_dead(s, &s->rows[i]) &&
                (first == s->n || s->rows[i].row.expires_at_ms < s->rows[first].row.expires_at_ms))
                first = i;
        }
        if (first < s->n)
            remove_at(s, first);
        else if (!expire_item(s) && !expire_one(s))
            break;
    }
    return n;
}

void hf_store_end(struct hf_store *s, struct hf_slice entry_bytes)
{
    (void)entry_bytes;
    HF_ASSERT(s->is_applying);
    s->is_applying = false;
    end_loans(s);
}

/* Position of the key, or where it would be inserted. */
static size_t position(const struct hf_store *s, struct hf_slice key, bool *is_there)
{
    size_t i = 0;

    while (i < s->n && hf_slice_cmp(s->rows[i].key, key) < 0)
        i++;
    *is_there = i < s->n && hf_slice_eq(s->rows[i].key, key);
    return i;
}

bool hf_store_peek(struct hf_store *s, struct hf_slice key, struct hf_row *row)
{
    bool is_there;
    size_t i = position(s, key, &is_there);

    end_loans(s);
    if (!is_there || is_dead(s, &s->rows[i]))
        return false;
    *row = s->rows[i].row;
    row->value = hf_slice(NULL, 0);
    if (row->lease != 0)
        row->expires_at_ms = find_lease(s, row->lease)->lease.expires_at_ms;
    return true;
}

bool hf_store_get(struct hf_store *s, struct hf_slice key, struct hf_row *row)
{
    bool is_there;
    size_t i = position(s, key, &is_there);

    if (!hf_store_peek(s, key, row))
        return false;
    hf_buf_put(&s->lent, s->rows[i].row.value.ptr, s->rows[i].row.value.len);
    row->value = hf_buf_slice(&s->lent);
    return true;
}

/* Puts a row where the search for its key has ended. */
static struct fake_row *insert_at(struct hf_store *s, size_t i, const struct fake_row *row)
{
    s->rows = hf_realloc(s->rows, (s->n + 1) * sizeof(s->rows[0]));
    memmove(&s->rows[i + 1], &s->rows[i], (s->n - i) * sizeof(s->rows[0]));
    s->rows[i] = *row;
    s->n++;
    return &s->rows[i];
}

void hf_store_put(struct hf_store *s, struct hf_slice key, const struct hf_row *row)
{
    bool is_there;
    size_t i = position(s, key, &is_there);
    struct fake_row new_row = {.row = *row};

    HF_ASSERT(s->is_applying);
    HF_ASSERT(row->type == HF_TYPE_STRING || row->type == HF_TYPE_LOCK);
    /* Only a lock that its holder extends keeps its version. */
    HF_ASSERT(row->version >> 16 == s->meta.applied_index ||
              (row->type == HF_TYPE_LOCK && is_there && s->rows[i].row.version == row->version));
    HF_ASSERT(row->lease == 0 || is_lease_alive(s, find_lease(s, row->lease)));
    end_loans(s);
    if (row->lease != 0)
        new_row.row.expires_at_ms = 0;
    new_row.key = own(key);
    new_row.row.value = own(row->value);
    if (is_there)
        remove_at(s, i);
    (void)insert_at(s, i, &new_row);
}

void hf_store_touch(struct hf_store *s, struct hf_slice key, uint64_t version, int64_t expires_at_ms)
{
    bool is_there;
    size_t i = position(s, key, &is_there);

    HF_ASSERT(s->is_applying);
    HF_ASSERT(is_there);
    HF_ASSERT(!is_dead(s, &s->rows[i]));
    end_loans(s);
    s->rows[i].row.version = version;
    s->rows[i].row.expires_at_ms = expires_at_ms;
    s->rows[i].row.lease = 0;
}

void hf_store_attach(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t lease)
{
    bool is_there;
    size_t i = position(s, key, &is_there);

    HF_ASSERT(is_lease_alive(s, find_lease(s, lease)));
    hf_store_touch(s, key, version, 0);
    s->rows[i].row.lease = lease;
}

bool hf_store_del(struct hf_store *s, struct hf_slice key)
{
    bool is_there, was_dead;
    size_t i = position(s, key, &is_there);

    HF_ASSERT(s->is_applying);
    end_loans(s);
    if (!is_there)
        return false;
    was_dead = is_dead(s, &s->rows[i]);
    remove_at(s, i);
    return !was_dead;
}

uint64_t hf_store_last_written(struct hf_store *s, struct hf_slice key)
{
    bool is_there;
    size_t i = position(s, key, &is_there);
    uint64_t last = is_there ? s->rows[i].row.version : 0;

    for (struct hf_reader in = hf_reader(hf_buf_slice(&s->graves)); hf_reader_left(&in) != 0;) {
        unsigned database = hf_read_u8(&in);
        uint64_t version = hf_read_u64(&in);

        if (hf_slice_eq(hf_read_slice(&in), key) && database == s->selected && version > last)
            last = version;
    }
    return last >> 16;
}

/* A flush leaves graves instead. */
uint64_t hf_store_last_replaced(const struct hf_store *s)
{
    return s->swapped[s->selected];
}

void hf_store_clear(struct hf_store *s)
{
    HF_ASSERT(s->is_applying);
    end_loans(s);
    remove_up_to(s, HF_DATABASES_MAX - 1);
}

bool hf_store_clear_selected(struct hf_store *s, uint64_t bytes_max)
{
    (void)bytes_max;
    HF_ASSERT(s->is_applying);
    end_loans(s);
    while (s->n > 0)
        remove_at(s, s->n - 1);
    return true;
}

void hf_store_swap_databases(struct hf_store *s, unsigned a, unsigned b)
{
    unsigned before = s->selected;
    struct shelf shelf;

    HF_ASSERT(s->is_applying);
    end_loans(s);
    s->swapped[a] = s->swapped[b] = hf_store_level(s) >= 9 ? s->meta.applied_index : 0;
    hf_store_select(s, a);
    hf_store_select(s, b);
    shelf = s->others[a];
    s->others[a] = (struct shelf){s->rows, s->n};
    s->rows = shelf.rows;
    s->n = shelf.n;
    hf_store_select(s, before);
}

uint64_t hf_store_count(const struct hf_store *s)
{
    return s->n;
}

uint64_t hf_store_count_in(const struct hf_store *s, unsigned database, uint64_t *expiring)
{
    if (expiring)
        *expiring = database == s->selected ? hf_store_count_expiring(s) : 0;
    return database == s->selected ? s->n : s->others[database].n;
}

uint64_t hf_store_count_expiring(const struct hf_store *s)
{
    uint64_t n = 0;

    for (size_t i = 0; i < s->n; i++)
        n += s->rows[i].row.expires_at_ms != 0 || s->rows[i].row.lease != 0;
    return n;
}

int64_t hf_store_next_due_ms(struct hf_store *s)
{
    int64_t due = 0;

    for (size_t i = 0; i < s->n; i++) {
        int64_t at = s->rows[i].row.expires_at_ms;

        if (at != 0 && (due == 0 || at < due))
            due = at;
        for (size_t k = 0; k < s->rows[i].n_items; k++) {
            at = s->rows[i].items[k].expires_at_ms;
            if (at != 0 && (due == 0 || at < due))
                due = at;
        }
    }
    for (size_t i = 0; i < s->n_leases; i++) {
        if (due == 0 || s->leases[i].lease.expires_at_ms < due)
            due = s->leases[i].lease.expires_at_ms;
    }
    for (size_t i = 0; i < s->n_sessions; i++) {
        if (due == 0 || s->sessions[i]->session.expires_at_ms < due)
            due = s->sessions[i]->session.expires_at_ms;
    }
    return due;
}

int64_t hf_store_log_time_ms(const struct hf_store *s)
{
    return s->meta.log_time_ms;
}

/* The cursor is the number of the next row, so it is only right while nothing changes: enough for the tests. */
uint64_t hf_store_scan(struct hf_store *s, uint64_t cursor, uint64_t count, hf_store_visit_cb cb, void *data)
{
    end_loans(s);
    for (; cursor < s->n && count > 0; cursor++, count--) {
        struct hf_row row = s->rows[cursor].row;

        row.value = hf_slice(NULL, 0);
        if (!is_dead(s, &s->rows[cursor]) && row.lease != 0)
            row.expires_at_ms = find_lease(s, row.lease)->lease.expires_at_ms;
        if (!is_dead(s, &s->rows[cursor]) && !cb(data, s->rows[cursor].key, &row))
            return cursor + 1;
    }
    return cursor < s->n ? cursor : 0;
}

bool hf_store_random(struct hf_store *s, uint64_t rnd, struct hf_slice *key)
{
    end_loans(s);
    for (size_t i = 0; i < s->n; i++) {
        const struct fake_row *r = &s->rows[(rnd + i) % s->n];

        if (is_dead(s, r))
            continue;
        hf_buf_put(&s->lent, r->key.ptr, r->key.len);
        *key = hf_buf_slice(&s->lent);
        return true;
    }
    return false;
}

/* ---- parts of strings ---------------------------------------------------------------------------- */

/* What get has lent is the string. */
struct hf_slice hf_store_read_string(struct hf_store *s, const struct hf_string *string, uint64_t from, uint64_t n)
{
    HF_ASSERT(from + n <= string->len && string->len == s->lent.len);
    if (n == 0)
        return hf_slice(NULL, 0);
    return hf_slice(s->lent.data + from, n);
}

/* ---- collections --------------------------------------------------------------------------------- */

/* Of a live collection, else NULL. */
static struct fake_row *collection(const struct hf_store *s, struct hf_slice key)
{
    bool is_there;
    size_t i = position(s, key, &is_there);

    return is_there && !is_dead(s, &s->rows[i]) && s->rows[i].n_items > 0 ? &s->rows[i] : NULL;
}

/* Any order will do that is not the one of the names: nobody may count on that. Never 0. */
static uint64_t position_of(struct hf_slice name)
{
    return (uint64_t)hf_crc32c(1, name.ptr, name.len) + 1;
}

/* Place of the item, or where it would be inserted. */
static size_t item_place(const struct fake_row *r, struct hf_slice name, bool *is_there)
{
    size_t i = 0;

    while (i < r->n_items &&
           (position_of(r->items[i].name) < position_of(name) ||
            (position_of(r->items[i].name) == position_of(name) && hf_slice_cmp(r->items[i].name, name) < 0)))
        i++;
    *is_there = i < r->n_items && hf_slice_eq(r->items[i].name, name);
    return i;
}

static void lend(struct hf_store *s, const struct hf_item *item, struct hf_item *out)
{
    end_loans(s);
    hf_buf_put(&s->lent, item->name.ptr, item->name.len);
    hf_buf_put(&s->lent, item->value.ptr, item->value.len);
    *out = *item;
    out->name = hf_slice(s->lent.data, item->name.len);
    out->value = hf_slice(item->value.len == 0 ? NULL : s->lent.data + item->name.len, item->value.len);
}

bool hf_store_items_info(struct hf_store *s, struct hf_slice key, struct hf_items_info *out)
{
    const struct fake_row *r = collection(s, key);

    end_loans(s);
    if (r == NULL)
        return false;
    *out = (struct hf_items_info){.count = r->n_items};
    for (size_t i = 0; i < r->n_items; i++) {
        const struct hf_item *item = &r->items[i];
        size_t longest = item->name.len > item->value.len ? item->name.len : item->value.len;

        out->bytes += item->name.len + item->value.len;
        if (longest > out->longest)
            out->longest = longest;
        if (item->expires_at_ms != 0 && (out->due_ms == 0 || item->expires_at_ms < out->due_ms))
            out->due_ms = item->expires_at_ms;
    }
    return true;
}

uint64_t hf_store_items(struct hf_store *s, struct hf_slice key)
{
    struct hf_items_info info;

    return hf_store_items_info(s, key, &info) ? info.count : 0;
}

bool hf_store_item_get(struct hf_store *s, struct hf_slice key, struct hf_slice name, struct hf_item *out)
{
    const struct fake_row *r = collection(s, key);
    bool is_there = false;
    size_t i = r == NULL ? 0 : item_place(r, name, &is_there);

    end_loans(s);
    if (!is_there || is_item_dead(s, &r->items[i]))
        return false;
    lend(s, &r->items[i], out);
    return true;
}

/* Whether a member of a sorted set comes before a bound. */
static bool is_before(const struct hf_item *item, const struct hf_bound *bound)
{
    uint64_t place = hf_load_u64(item->value.ptr);
    int order;

    if (place != bound->place || !bound->has_name)
        return place < bound->place || (place == bound->place && bound->is_after);
    order = hf_slice_cmp(item->name, bound->name);
    return order < 0 || (order == 0 && bound->is_after);
}

static uint64_t count_before(const struct fake_row *r, const struct hf_bound *bound)
{
    uint64_t n = 0;

    for (size_t i = 0; i < r->n_items; i++)
        n += is_before(&r->items[i], bound);
    return n;
}

/* NULL: there are fewer. */
static const struct hf_item *item_of_rank(const struct fake_row *r, uint64_t rank)
{
    if (rank >= r->n_items || r->row.type != HF_TYPE_ZSET)
        return rank < r->n_items ? &r->items[rank] : NULL;
    for (size_t i = 0; i < r->n_items; i++) {
        struct hf_bound bound = {hf_load_u64(r->items[i].value.ptr), r->items[i].name, true, false};

        if (count_before(r, &bound) == rank)
            return &r->items[i];
    }
    HF_UNREACHABLE();
}

bool hf_store_item_rank(struct hf_store *s, struct hf_slice key, struct hf_slice name, uint64_t *rank)
{
    const struct fake_row *r = collection(s, key);
    bool is_there = false;
    size_t i = r == NULL ? 0 : item_place(r, name, &is_there);

    end_loans(s);
    if (is_there)
        *rank = count_before(r, &(struct hf_bound){hf_load_u64(r->items[i].value.ptr), name, true, false});
    return is_there;
}

uint64_t hf_store_items_before(struct hf_store *s, struct hf_slice key, const struct hf_bound *bound)
{
    const struct fake_row *r = collection(s, key);

    end_loans(s);
    return r == NULL ? 0 : count_before(r, bound);
}

void hf_store_items_walk(struct hf_store *s, struct hf_slice key, uint64_t rank, uint64_t n, bool is_back,
                         hf_store_item_cb cb, void *data)
{
    const struct fake_row *r = collection(s, key);

    end_loans(s);
    for (; r != NULL && n != 0 && rank < r->n_items; n--) {
        if (!cb(data, item_of_rank(r, rank)))
            break;
        rank = is_back ? rank - 1 : rank + 1; /* below 0 it is behind all */
    }
}

bool hf_store_item_at(struct hf_store *s, struct hf_slice key, uint64_t rank, struct hf_item *out)
{
    const struct fake_row *r = collection(s, key);

    end_loans(s);
    if (r == NULL || rank >= r->n_items || is_item_dead(s, item_of_rank(r, rank)))
        return false;
    lend(s, item_of_rank(r, rank), out);
    return true;
}

uint64_t hf_store_items_visit(struct hf_store *s, struct hf_slice key, uint64_t cursor, uint64_t count,
                              hf_store_item_cb cb, void *data)
{
    const struct fake_row *r = collection(s, key);
    uint64_t n = 0;

    end_loans(s);
    for (size_t i = 0; r != NULL && i < r->n_items; i++) {
        uint64_t at = position_of(r->items[i].name);

        if (at < cursor)
            continue;
        if (n >= count && at != position_of(r->items[i - 1].name))
            return at;
        n++;
        r->items[i].position = at;
        if (!is_item_dead(s, &r->items[i]) && !cb(data, &r->items[i]))
            return i + 1 < r->n_items ? at + 1 : 0;
    }
    return 0;
}

/* The row of a collection of this type, which is made if need be, and gets this version. */
static struct fake_row *open_row(struct hf_store *s, struct hf_slice key, enum hf_type type, uint64_t version)
{
    bool is_there;
    size_t i = position(s, key, &is_there);
    struct fake_row *r;

    HF_ASSERT(s->is_applying);
    HF_ASSERT(version >> 16 == s->meta.applied_index || type == HF_TYPE_STREAM);
    if (is_there && is_dead(s, &s->rows[i])) {
        remove_at(s, i);
        is_there = false;
    }
    r = is_there ? &s->rows[i] : insert_at(s, i, &(struct fake_row){.key = own(key), .row = {.type = type}});
    HF_ASSERT(r->row.type == type);
    r->row.version = version;
    return r;
}

static void insert_item(struct fake_row *r, size_t i, const struct hf_item *item)
{
    r->items = hf_realloc(r->items, (r->n_items + 1) * sizeof(r->items[0]));
    memmove(&r->items[i + 1], &r->items[i], (r->n_items - i) * sizeof(r->items[0]));
    r->items[i] = *item;
    r->n_items++;
}

void hf_store_list_insert(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank,
                          struct hf_slice value)
{
    struct hf_item item = {.value = own(value)};
    struct fake_row *r = open_row(s, key, HF_TYPE_LIST, version);

    end_loans(s);
    insert_item(r, rank < r->n_items ? rank : r->n_items, &item);
}

void hf_store_list_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n)
{
    struct fake_row *r = open_row(s, key, HF_TYPE_LIST, version);

    end_loans(s);
    HF_ASSERT(rank + n <= r->n_items);
    for (; n != 0; n--)
        remove_item(r, rank);
    if (r->n_items == 0)
        remove_at(s, (size_t)(r - s->rows));
}

void hf_store_list_set(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, struct hf_slice value)
{
    struct hf_item item = {.value = own(value)};
    struct fake_row *r = open_row(s, key, HF_TYPE_LIST, version);

    end_loans(s);
    remove_item(r, rank);
    insert_item(r, rank, &item);
}

bool hf_store_score_put(struct hf_store *s, struct hf_slice key, uint64_t version, struct hf_slice name, double score)
{
    uint8_t value[8];
    struct hf_item item = {.name = name, .value = hf_slice(value, sizeof(value))};

    hf_store_u64(value, hf_score_order(score));
    return hf_store_item_put(s, key, HF_TYPE_ZSET, version, &item);
}

/* Items of a stream stand in their order. */
void hf_store_stream_add(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t place,
                         struct hf_slice name)
{
    uint8_t value[8];
    struct fake_row *r = open_row(s, key, HF_TYPE_STREAM, version);
    struct hf_item item = {.name = own(name), .position = place};

    hf_store_u64(value, place);
    item.value = own(hf_slice(value, sizeof(value)));
    end_loans(s);
    insert_item(r, count_before(r, &(struct hf_bound){place, item.name, true, false}), &item);
}

void hf_store_stream_cut(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t n)
{
    struct fake_row *r = open_row(s, key, HF_TYPE_STREAM, version);

    end_loans(s);
    HF_ASSERT(rank + n <= r->n_items);
    for (; n != 0; n--)
        remove_item(r, rank);
    if (r->n_items == 0)
        remove_at(s, (size_t)(r - s->rows));
}

void hf_store_stream_set(struct hf_store *s, struct hf_slice key, uint64_t version, uint64_t rank, uint64_t place,
                         struct hf_slice name)
{
    struct fake_row *r = open_row(s, key, HF_TYPE_STREAM, version);

    end_loans(s);
    HF_ASSERT(rank < r->n_items);
    remove_item(r, rank);
    hf_store_stream_add(s, key, version, place, name);
}

bool hf_store_item_put(struct hf_store *s, struct hf_slice key, enum hf_type type, uint64_t version,
                       const struct hf_item *item)
{
    struct hf_item new_item = *item;
    struct fake_row *r = open_row(s, key, type, version);
    bool is_there;
    size_t i;

    new_item.name = own(item->name);
    new_item.value = own(item->value);
    end_loans(s);
    i = item_place(r, item->name, &is_there);
    if (is_there) {
        bool was_dead = is_item_dead(s, &r->items[i]);

        remove_item(r, i);
        is_there = !was_dead;
    }
    insert_item(r, i, &new_item);
    return !is_there;
}

bool hf_store_item_del(struct hf_store *s, struct hf_slice key, uint64_t version, struct hf_slice name)
{
    struct fake_row *r = collection(s, key);
    bool is_there = false, was_dead;
    size_t i = r == NULL ? 0 : item_place(r, name, &is_there);

    HF_ASSERT(s->is_applying);
    end_loans(s);
    if (!is_there)
        return false;
    was_dead = is_item_dead(s, &r->items[i]);
    remove_item(r, i);
    if (!was_dead)
        r->row.version = version;
    if (r->n_items == 0)
        remove_at(s, (size_t)(r - s->rows));
    return !was_dead;
}

void hf_store_move(struct hf_store *s, struct hf_slice from, unsigned database, struct hf_slice to, uint64_t version)
{
    unsigned before = s->selected;
    bool is_there;
    size_t i = position(s, from, &is_there);
    struct fake_row row;

    HF_ASSERT(s->is_applying);
    HF_ASSERT(is_there);
    end_loans(s);
    row = s->rows[i];
    hf_free((void *)(uintptr_t)row.key.ptr);
    memmove(&s->rows[i], &s->rows[i + 1], (s->n - i - 1) * sizeof(s->rows[0]));
    s->n--;
    row.key = own(to);
    row.row.version = version;
    hf_store_select(s, database);
    i = position(s, to, &is_there);
    HF_ASSERT(!is_there);
    (void)insert_at(s, i, &row);
    hf_store_select(s, before);
}

void hf_store_rename(struct hf_store *s, struct hf_slice from, struct hf_slice to, uint64_t version)
{
    hf_store_move(s, from, s->selected, to, version);
}

/* ---- settings ------------------------------------------------------------------------------------ */

static size_t setting_place(const struct hf_store *s, struct hf_slice name, bool *is_there)
{
    char text[HF_SETTING_NAME_MAX + 1];
    size_t i = 0;

    snprintf(text, sizeof(text), "%.*s", (int)name.len, (const char *)name.ptr);
    while (i < s->n_settings && strcmp(s->settings[i].name, text) < 0)
        i++;
    *is_there = i < s->n_settings && strcmp(s->settings[i].name, text) == 0;
    return i;
}

void hf_store_setting_put(struct hf_store *s, struct hf_slice name, struct hf_slice value)
{
    bool is_there;
    size_t i = setting_place(s, name, &is_there);
    struct fake_setting *at;

    HF_ASSERT(s->is_applying);
    HF_ASSERT(value.len <= HF_SETTING_VALUE_MAX);
    if (value.len == 0 && !is_there)
        return;
    if (value.len == 0) {
        memmove(&s->settings[i], &s->settings[i + 1], (s->n_settings - i - 1) * sizeof(s->settings[0]));
        s->n_settings--;
        return;
    }
    if (!is_there) {
        HF_ASSERT(s->n_settings < HF_SETTINGS_MAX);
        s->settings = hf_realloc(s->settings, (s->n_settings + 1) * sizeof(s->settings[0]));
        memmove(&s->settings[i + 1], &s->settings[i], (s->n_settings - i) * sizeof(s->settings[0]));
        s->n_settings++;
    }
    at = &s->settings[i];
    snprintf(at->name, sizeof(at->name), "%.*s", (int)name.len, (const char *)name.ptr);
    memcpy(at->value, value.ptr, value.len);
    at->n = value.len;
}

bool hf_store_setting_get(struct hf_store *s, struct hf_slice name, struct hf_slice *value)
{
    bool is_there;
    size_t i = setting_place(s, name, &is_there);

    end_loans(s);
    if (!is_there)
        return false;
    hf_buf_put(&s->lent, s->settings[i].value, s->settings[i].n);
    *value = hf_buf_slice(&s->lent);
    return true;
}

void hf_store_setting_visit(struct hf_store *s, void (*cb)(void *data, struct hf_slice name, struct hf_slice value),
                            void *data)
{
    end_loans(s);
    for (size_t i = 0; i < s->n_settings; i++)
        cb(data, hf_slice_str(s->settings[i].name), hf_slice(s->settings[i].value, s->settings[i].n));
}

/* When there are so many, room is made for as many again: and 0 is one of them. */
static bool is_power_of_two(size_t n)
{
    return (n & (n - 1)) == 0;
}

/* ---- leases -------------------------------------------------------------------------------------- */

bool hf_store_lease_put(struct hf_store *s, const struct hf_lease *lease)
{
    struct fake_lease *l = find_lease(s, lease->id);

    HF_ASSERT(s->is_applying);
    end_loans(s);
    if (l == NULL) {
        if (s->n_leases == HF_LEASES_MAX)
            return false;
        HF_ASSERT(lease->id >> 16 == s->meta.applied_index);
        if (is_power_of_two(s->n_leases))
            s->leases = hf_realloc(s->leases, (2 * s->n_leases + 1) * sizeof(*s->leases));
        l = &s->leases[s->n_leases++];
    } else {
        HF_ASSERT(is_lease_alive(s, l));
    }
    *l = (struct fake_lease){.lease = *lease};
    return true;
}

bool hf_store_lease_end(struct hf_store *s, uint64_t id)
{
    struct fake_lease *l = find_lease(s, id);

    HF_ASSERT(s->is_applying);
    end_loans(s);
    if (l == NULL || !is_lease_alive(s, l))
        return false;
    l->is_ended = true;
    if (first_key_of(s, id) == s->n)
        remove_lease(s, l);
    return true;
}

bool hf_store_lease_get(struct hf_store *s, uint64_t id, struct hf_lease *out)
{
    struct fake_lease *l = find_lease(s, id);

    end_loans(s);
    if (l == NULL || !is_lease_alive(s, l))
        return false;
    *out = l->lease;
    return true;
}

void hf_store_lease_visit(struct hf_store *s, uint64_t from, bool (*cb)(void *data, const struct hf_lease *lease),
                          void *data)
{
    end_loans(s);
    for (size_t i = 0; i < s->n_leases; i++) {
        if (s->leases[i].lease.id >= from && is_lease_alive(s, &s->leases[i]) && !cb(data, &s->leases[i].lease))
            return;
    }
}

void hf_store_lease_keys(struct hf_store *s, uint64_t id, uint32_t n_max, void (*cb)(void *data, struct hf_slice key),
                         void *data)
{
    end_loans(s);
    for (size_t i = 0; i < s->n && n_max > 0; i++) {
        if (s->rows[i].row.lease == id && !is_dead(s, &s->rows[i])) {
            cb(data, s->rows[i].key);
            n_max--;
        }
    }
}

uint32_t hf_store_lease_count(const struct hf_store *s)
{
    uint32_t n = 0;

    for (size_t i = 0; i < s->n_leases; i++)
        n += is_lease_alive(s, &s->leases[i]);
    return n;
}

/* ---- sessions ------------------------------------------------------------------------------------ */

static void forget_results(struct fake_session *f, uint64_t below)
{
    uint32_t n = 0;

    while (n < f->session.n_results && f->results[n].seq < below)
        hf_free((void *)(uintptr_t)f->results[n++].reply.ptr);
    f->session.n_results -= n;
    if (f->session.n_results > 0)
        memmove(f->results, f->results + n, f->session.n_results * sizeof(f->results[0]));
}

static void remove_session(struct hf_store *s, size_t i)
{
    forget_results(s->sessions[i], UINT64_MAX);
    hf_free(s->sessions[i]->results);
    hf_free(s->sessions[i]);
    memmove(&s->sessions[i], &s->sessions[i + 1], (s->n_sessions - i - 1) * sizeof(s->sessions[0]));
    s->n_sessions--;
}

/* Those that log time has passed are not there for anyone. */
static struct fake_session *find_session(const struct hf_store *s, uint64_t id, size_t *at)
{
    size_t from = 0, to = s->n_sessions;

    while (from < to) {
        struct fake_session *f = s->sessions[ *at = (from + to) / 2];

        if (f->session.id == id)
            return f->session.expires_at_ms > s->meta.log_time_ms ? f : NULL;
        if (f->session.id < id)
            from = *at + 1;
        else
            to = *at;
    }
    return NULL;
}

bool hf_store_session_put(struct hf_store *s, const struct hf_session *session)
{
    size_t i;
    struct fake_session *f = find_session(s, session->id, &i);
    uint32_t n_results;

    HF_ASSERT(s->is_applying);
    end_loans(s);
    if (f == NULL) {
        if (s->n_sessions == HF_SESSIONS_MAX)
            return false;
        HF_ASSERT(session->id >> 16 == s->meta.applied_index);
        if (is_power_of_two(s->n_sessions))
            s->sessions = hf_realloc(s->sessions, (2 * s->n_sessions + 1) * sizeof(s->sessions[0]));
        f = s->sessions[s->n_sessions++] = hf_calloc(1, sizeof(*f));
    }
    HF_ASSERT(session->lowest_seq >= f->session.lowest_seq);
    n_results = f->session.n_results;
    f->session = *session;
    f->session.n_results = n_results;
    forget_results(f, session->lowest_seq);
    return true;
}

bool hf_store_session_close(struct hf_store *s, uint64_t id)
{
    size_t i;

    HF_ASSERT(s->is_applying);
    end_loans(s);
    if (find_session(s, id, &i) == NULL)
        return false;
    remove_session(s, i);
    return true;
}

bool hf_store_session_get(struct hf_store *s, uint64_t id, struct hf_session *out)
{
    size_t i;
    struct fake_session *f = find_session(s, id, &i);

    end_loans(s);
    if (f == NULL)
        return false;
    *out = f->session;
    return true;
}

void hf_store_session_visit(struct hf_store *s, uint64_t from, bool (*cb)(void *data, const struct hf_session *session),
                            void *data)
{
    end_loans(s);
    for (size_t i = 0; i < s->n_sessions; i++) {
        const struct hf_session *session = &s->sessions[i]->session;

        if (session->id >= from && session->expires_at_ms > s->meta.log_time_ms && !cb(data, session))
            return;
    }
}

bool hf_store_session_has_room(struct hf_store *s, uint64_t id)
{
    size_t i;
    struct fake_session *f = find_session(s, id, &i);
    uint64_t bytes = 0;

    end_loans(s);
    for (i = 0; i < s->n_sessions; i++) {
        for (uint32_t k = 0; k < s->sessions[i]->session.n_results; k++)
            bytes += s->sessions[i]->results[k].reply.len + HF_SESSION_RESULT_OVERHEAD;
    }
    return f != NULL && f->session.n_results < HF_SESSION_RESULTS_MAX &&
           bytes + HF_SESSION_RESULT_BYTES_MAX + HF_SESSION_RESULT_OVERHEAD <= HF_SESSIONS_RESULT_BYTES_MAX;
}

void hf_store_session_keep(struct hf_store *s, uint64_t id, const struct hf_session_result *result)
{
    size_t i;
    struct fake_session *f = find_session(s, id, &i);
    uint32_t at = 0;

    HF_ASSERT(s->is_applying);
    HF_ASSERT(f != NULL);
    HF_ASSERT(hf_store_session_has_room(s, id));
    HF_ASSERT(result->seq >= f->session.lowest_seq);
    while (at < f->session.n_results && f->results[at].seq < result->seq)
        at++;
    HF_ASSERT(at == f->session.n_results || f->results[at].seq != result->seq);
    f->results = hf_realloc(f->results, (f->session.n_results + 1) * sizeof(f->results[0]));
    memmove(&f->results[at + 1], &f->results[at], (f->session.n_results - at) * sizeof(f->results[0]));
    f->session.n_results++;
    f->results[at] = *result;
    f->results[at].is_dropped = result->reply.len > HF_SESSION_RESULT_BYTES_MAX;
    f->results[at].reply = f->results[at].is_dropped ? hf_slice(NULL, 0) : own(result->reply);
}

void hf_store_session_forget(struct hf_store *s, uint64_t id, uint64_t seq)
{
    size_t i;
    struct fake_session *f = find_session(s, id, &i);

    for (uint32_t at = 0; f != NULL && at < f->session.n_results; at++) {
        if (f->results[at].seq != seq)
            continue;
        hf_free((void *)(uintptr_t)f->results[at].reply.ptr);
        f->session.n_results--;
        memmove(&f->results[at], &f->results[at + 1], (f->session.n_results - at) * sizeof(f->results[0]));
        return;
    }
}

/* Nobody here wants to know. */
void hf_store_take_changes(struct hf_store *s, void (*cb)(void *data, const struct hf_change *change), void *data)
{
    (void)s;
    (void)cb;
    (void)data;
}

bool hf_store_session_result(struct hf_store *s, uint64_t id, uint64_t seq, struct hf_session_result *out)
{
    size_t i;
    struct fake_session *f = find_session(s, id, &i);

    end_loans(s);
    for (uint32_t k = 0; f != NULL && k < f->session.n_results; k++) {
        if (f->results[k].seq != seq)
            continue;
        *out = f->results[k];
        hf_buf_put(&s->lent, out->reply.ptr, out->reply.len);
        out->reply = hf_buf_slice(&s->lent);
        return true;
    }
    return false;
}

uint32_t hf_store_session_count(const struct hf_store *s)
{
    uint32_t n = 0;

    for (size_t i = 0; i < s->n_sessions; i++)
        n += s->sessions[i]->session.expires_at_ms > s->meta.log_time_ms;
    return n;
}

uint64_t hf_store_durable_index(const struct hf_store *s)
{
    return s->meta.applied_index;
}

bool hf_store_digest_is_right(struct hf_store *s)
{
    (void)s;
    return true;
}
