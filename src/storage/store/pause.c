/* pause.c: records what a long read has seen, and checks whether it has changed. See pause.h.
 *
 * Each key that the read looks up is recorded with its version. Every change creates a new version, except the removal
 * of expired items, which is detected by their expiry time. Beyond NOTES_MAX keys the read depends on the whole state,
 * and any applied entry invalidates it.
 *
 * With that method, a scan of all keys would never finish while keys are being created and deleted. A scan therefore
 * returns the keys that existed at its start, by recording the first change of each key that it has not reached yet: a
 * key that is changed or deleted existed, and a key that is created did not. */
#include "store/pause.h"
#include "store/internal.h"

#include "base/mem.h"

#include <string.h>

#define NOTES_MAX   256u
#define TOUCHED_MAX (1u << 20) /* changed keys that a scan can track */

struct note {
    uint64_t hash, version; /* 0 = the key was absent */
    int64_t due_ms;         /* the key or one of its items expires then; 0 = never */
    size_t key_at;
    uint32_t key_len;
    unsigned database;
    uint64_t realm;
};

struct hf_notes {
    struct note at[NOTES_MAX];
    uint32_t n;
    struct hf_buf keys;
    uint64_t index;    /* any entry after this one invalidates the read; 0 = the notes suffice */
    struct scan *scan; /* the scan in progress */
    uint64_t realm;    /* that was entered at the pause */
    enum hf_realm_state state;
};

/* ---- keys that were looked up ---------------------------------------------------------------------- */

static struct note *find_note(struct hf_notes *t, uint64_t hash, struct hf_slice key)
{
    for (uint32_t i = t->n; i-- > 0;)
        if (t->at[i].hash == hash && hf_slice_eq(hf_slice(t->keys.data + t->at[i].key_at, t->at[i].key_len), key))
            return &t->at[i];
    return NULL;
}

void pauses_note_all(struct hf_store *s)
{
    if (s->pauses->notes->index == 0)
        s->pauses->notes->index = s->meta.applied_index;
}

void pauses_note(struct hf_store *s, uint64_t hash, struct hf_slice key, uint64_t version, int64_t due_ms)
{
    struct hf_notes *t = s->pauses->notes;
    struct note *note;

    if (t->index != 0 || find_note(t, hash, key))
        return;
    if (t->n == NOTES_MAX) {
        pauses_note_all(s);
        return;
    }
    note = &t->at[t->n++];
    *note = (struct note){.hash = hash,
                          .version = version,
                          .due_ms = due_ms,
                          .key_at = t->keys.len,
                          .key_len = (uint32_t)key.len,
                          .database = s->number,
                          .realm = s->realms.entered};
    hf_buf_put(&t->keys, key.ptr, key.len);
}

void pauses_note_row(struct hf_store *s, uint64_t hash, struct hf_slice key, const struct row *r)
{
    int64_t due_ms = 0;
    struct item_sum sum;

    if (!r || !store_is_live(s, row_expires(r))) {
        pauses_note(s, hash, key, 0, 0);
        return;
    }
    if (row_expires(r) > 0)
        due_ms = row_expires(r);
    if (type_has_items(row_type(r)) && r->value_len >= SUM_BYTES) {
        sum_read(row_value(r).ptr, &sum);
        if (sum.due != 0 && (due_ms == 0 || sum.due < due_ms))
            due_ms = sum.due;
    }
    pauses_note(s, hash, key, row_version(r), due_ms);
}

static bool still_holds(struct hf_store *s, const struct hf_notes *t)
{
    bool holds = t->index == 0 || t->index == s->meta.applied_index;

    for (uint32_t i = 0; i < t->n && holds; i++) {
        const struct note *note = &t->at[i];
        struct hf_row row;

        (void)hf_store_enter(s, note->realm);
        hf_store_select(s, note->database);
        if (!hf_store_peek(s, hf_slice(t->keys.data + note->key_at, note->key_len), &row))
            row.version = 0;
        holds = row.version == note->version && (note->due_ms == 0 || note->due_ms > s->meta.log_time_ms);
    }
    return holds && s->err == 0;
}

/* ---- keys that a scan has yet to reach ------------------------------------------------------------- */

struct touched {
    uint64_t hash;
    size_t key_at;
    struct hf_row row; /* type NONE: the key was absent */
    uint32_t key_len;
};

struct scan {
    unsigned place;
    uint8_t prefix[REALM_PREFIX_BYTES]; /* as in struct realms */
    uint64_t next;                      /* all earlier positions have been visited */
    int64_t time_ms;
    uint64_t n_ended; /* the count of ended leases at the start */
    bool is_lost;     /* more has changed than can be recorded */
    struct hf_buf keys;
    struct touched *at;
    uint32_t n, cap, n_shown;
    uint32_t *cells; /* open addressing by hash, 1-based, at most half full */
    unsigned bits;
};

static struct hf_slice touched_key(const struct scan *scan, const struct touched *t)
{
    return hf_slice(scan->keys.data + t->key_at, t->key_len);
}

/* Returns the cell that has the key, or the empty one where it belongs. */
static uint32_t *find_cell(const struct scan *scan, uint64_t hash, struct hf_slice key)
{
    uint32_t mask = (1u << scan->bits) - 1, i = (uint32_t)(hash >> 20) & mask;

    while (scan->cells[i] != 0) {
        const struct touched *t = &scan->at[scan->cells[i] - 1];

        if (t->hash == hash && hf_slice_eq(touched_key(scan, t), key))
            break;
        i = (i + 1) & mask;
    }
    return &scan->cells[i];
}

static void grow(struct scan *scan)
{
    scan->cap = scan->cap ? scan->cap * 2 : 512;
    scan->at = hf_realloc(scan->at, scan->cap * sizeof scan->at[0]);
    hf_free(scan->cells);
    scan->bits = scan->bits ? scan->bits + 1 : 10;
    scan->cells = hf_calloc((size_t)1 << scan->bits, sizeof scan->cells[0]);
    for (uint32_t i = 0; i < scan->n; i++)
        *find_cell(scan, scan->at[i].hash, touched_key(scan, &scan->at[i])) = i + 1;
}

struct scan *scan_begin(struct hf_store *s, uint64_t next)
{
    struct scan *scan;

    if (!s->pauses || !s->pauses->has_notes || s->pauses->notes->scan)
        return NULL;
    scan = hf_calloc(1, sizeof *scan);
    scan->place = s->selected;
    memcpy(scan->prefix, s->realms.prefix, sizeof scan->prefix);
    scan->next = next;
    scan->time_ms = s->meta.log_time_ms;
    scan->n_ended = grants_ends(&s->leases.t, s->realms.entered);
    s->pauses->notes->scan = scan;
    return scan;
}

static void scan_free(struct scan *scan)
{
    if (!scan)
        return;
    hf_buf_free(&scan->keys);
    hf_free(scan->at);
    hf_free(scan->cells);
    hf_free(scan);
}

void scan_end(struct hf_store *s, struct scan *scan)
{
    if (scan && s->pauses)
        s->pauses->notes->scan = NULL;
    scan_free(scan);
}

void scan_reached(struct scan *scan, uint64_t next)
{
    if (scan)
        scan->next = next;
}

bool scan_is_live(const struct scan *scan, const struct hf_row *row)
{
    return scan && row->lease == 0 && row->expires_at_ms > scan->time_ms;
}

/* Whether the scan has yet to reach this row. If so, sets the key that it would show. */
static bool is_ahead(const struct hf_store *s, const struct scan *scan, const struct row *r, struct hf_slice *key)
{
    *key = row_key(r);
    if (hash_database(r->hash) != scan->place || hash_group(r->hash, store_group_bits(s, scan->place)) < scan->next)
        return false;
    if (!row_is_in_realm(r))
        return scan->prefix[0] == 0;
    *key = name_of_key(*key);
    return memcmp(row_key(r).ptr, scan->prefix, sizeof scan->prefix) == 0;
}

void scan_touch(struct hf_store *s, const struct row *r, bool was_there)
{
    struct scan *scan = s->scan;
    struct touched *t;
    struct hf_slice key;
    uint32_t *cell;

    if (scan->is_lost || !is_ahead(s, scan, r, &key))
        return;
    if (scan->n == scan->cap)
        grow(scan);
    cell = find_cell(scan, r->hash, key);
    if (*cell != 0)
        return;
    t = &scan->at[scan->n++];
    *cell = scan->n;
    *t = (struct touched){.hash = r->hash, .key_at = scan->keys.len, .key_len = (uint32_t)key.len};
    hf_buf_put(&scan->keys, key.ptr, t->key_len);
    if (was_there && (store_judge(s, row_expires(r), &t->row) || scan_is_live(scan, &t->row))) {
        t->row.type = type_shown(row_type(r));
        t->row.version = row_version(r);
    }
    scan->is_lost = scan->n == TOUCHED_MAX;
}

void scan_lose(struct hf_store *s)
{
    if (s->scan && s->scan->prefix[0] == 0)
        s->scan->is_lost = true;
}

bool scan_has_touched(const struct scan *scan, uint64_t hash, struct hf_slice key)
{
    return scan && scan->n != 0 && *find_cell(scan, hash, key) != 0;
}

bool scan_show_touched(struct scan *scan, hf_store_visit_cb cb, void *data)
{
    bool go_on = true;

    while (scan && scan->n_shown < scan->n && go_on) {
        const struct touched *t = &scan->at[scan->n_shown++];

        if (t->row.type != HF_TYPE_NONE)
            go_on = cb(data, touched_key(scan, t), &t->row);
    }
    return go_on;
}

/* ---- pauses ---------------------------------------------------------------------------------------- */

void hf_store_begin_pauses(struct hf_store *s, struct hf_pauses *p, bool has_notes)
{
    HF_ASSERT(!s->pauses && !s->in_entry);
    p->is_over = false;
    p->has_notes = has_notes;
    if (has_notes)
        p->notes = hf_calloc(1, sizeof *p->notes);
    s->pauses = p;
}

void hf_store_end_pauses(struct hf_store *s, struct hf_pauses *p)
{
    s->pauses = NULL;
    store_report_work(s);
    if (!p->notes)
        return;
    scan_free(p->notes->scan);
    hf_buf_free(&p->notes->keys);
    hf_free(p->notes);
    p->notes = NULL;
}

void hf_store_pause(struct hf_store *s, struct hf_pauses *p)
{
    HF_ASSERT(s->pauses == p && p->has_notes);
    p->database = s->number;
    s->pauses = NULL;
    s->scan = p->notes->scan;
    p->notes->state = realms_head(&s->realms)->state;
    p->notes->realm = hf_store_enter(s, 0);
    hf_store_select(s, 0);
    hf_store_rest(s);
}

bool hf_store_resume(struct hf_store *s, struct hf_pauses *p)
{
    struct scan *scan = p->notes->scan;
    bool holds = still_holds(s, p->notes);

    (void)hf_store_enter(s, p->notes->realm);
    hf_store_select(s, p->database);
    if (scan &&
        (scan->is_lost || s->selected != scan->place || grants_ends(&s->leases.t, s->realms.entered) != scan->n_ended))
        holds = false;
    if (scan && scan->prefix[0] != 0 && memcmp(scan->prefix, s->realms.prefix, sizeof scan->prefix) != 0)
        holds = false;
    if (p->notes->realm != 0 && realms_head(&s->realms)->state != p->notes->state)
        holds = false;
    s->scan = NULL;
    s->pauses = p;
    return holds;
}

bool pauses_allow(struct hf_store *s)
{
    struct hf_pauses *p = s->pauses;

    if (!p->is_over && !p->may_go_on(p))
        p->is_over = true;
    return !p->is_over;
}

bool hf_store_may_go_on(struct hf_store *s)
{
    return !s->pauses || pauses_allow(s);
}
