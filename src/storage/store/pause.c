/* pause.c: records what a long read has seen, and checks whether it has changed. See pause.h.
 *
 * The read records an id for each thing that it looks up: the hash of a key, or the number of its lease. While it
 * pauses, every change is compared with these ids. Expiry is detected by the earliest expiry time, and a flushed or
 * swapped database by its place. Beyond IDS_MAX keys the read depends on all keys of its realm.
 *
 * With that method, a scan of all keys would never finish while keys are being created and deleted. A scan therefore
 * returns the keys that existed at its start, by recording the first change of each key that it has not reached yet: a
 * key that is changed or deleted existed, and a key that is created did not. */
#include "store/pause.h"
#include "store/internal.h"

#include "base/mem.h"

#include <string.h>

#define IDS_MAX     (1u << 20)
#define SPACES_MAX  64u
#define TOUCHED_MAX (1u << 20) /* changed keys that a scan can track */

/* A database that was read, and where it was stored. */
struct space {
    uint64_t realm;
    unsigned number, place;
    uint8_t prefix[REALM_PREFIX_BYTES];
};

struct hf_notes {
    struct hf_list_node in_paused;
    uint64_t *ids; /* open addressing, at most half full; 0 = empty */
    uint32_t n_ids, n_spaces;
    unsigned bits;
    struct space spaces[SPACES_MAX];
    int64_t due_ms; /* a key or an item expires then */
    bool is_changed;
    struct scan *scan; /* the scan in progress */
    uint64_t realm;    /* that was entered at the pause */
    enum hf_realm_state state;
};

/* ---- keys that were looked up ---------------------------------------------------------------------- */

/* Returns the cell that has the id, or the empty one where it belongs. A collision only causes a restart. */
static uint64_t *find_id(const struct hf_notes *t, uint64_t id)
{
    uint64_t i = id * UINT64_C(0x9e3779b97f4a7c15) >> (64 - t->bits);

    while (t->ids[i] != 0 && t->ids[i] != id)
        i = (i + 1) & ((1u << t->bits) - 1);
    return &t->ids[i];
}

static void grow_ids(struct hf_notes *t)
{
    uint64_t *old = t->ids;
    size_t n_old = old ? (size_t)1 << t->bits : 0;

    t->bits = old ? t->bits + 1 : 6;
    t->ids = hf_calloc((size_t)1 << t->bits, sizeof *old);
    for (size_t i = 0; i < n_old; i++)
        if (old[i] != 0)
            *find_id(t, old[i]) = old[i];
    hf_free(old);
}

void pauses_note_id(struct hf_store *s, uint64_t id)
{
    struct hf_notes *t = s->pauses->notes;
    uint64_t *cell = find_id(t, id += id == 0);

    t->n_ids += *cell == 0;
    *cell = id;
    if (t->n_ids > 1u << (t->bits - 1))
        grow_ids(t);
}

void pauses_touch_id(struct hf_store *s, uint64_t id)
{
    HF_LIST_EACH (struct hf_notes, t, &s->paused, in_paused)
        t->is_changed |= *find_id(t, id + (id == 0)) != 0;
}

static void note_space(struct hf_store *s)
{
    struct hf_notes *t = s->pauses->notes;
    struct space *space;

    for (uint32_t i = t->n_spaces; i-- > 0;)
        if (t->spaces[i].realm == s->realms.entered && t->spaces[i].number == s->number)
            return;
    if (s->realms.entered == 0)
        pauses_note_id(s, NOTED_ROOT);
    if (t->n_spaces == SPACES_MAX) { /* only a read of several realms has so many */
        t->is_changed = true;
        return;
    }
    space = &t->spaces[t->n_spaces++];
    *space = (struct space){.realm = s->realms.entered, .number = s->number, .place = s->selected};
    memcpy(space->prefix, s->realms.prefix, sizeof space->prefix);
}

static void note_due(struct hf_notes *t, int64_t due_ms)
{
    if (due_ms > 0 && due_ms < t->due_ms)
        t->due_ms = due_ms;
}

void pauses_note(struct hf_store *s, uint64_t hash, int64_t expires)
{
    note_space(s);
    pauses_note_id(s, s->pauses->notes->n_ids < IDS_MAX - 1 ? hash : NOTED_KEYS_OF(s->realms.entered));
    if (expires < 0)
        pauses_note_id(s, (uint64_t)-expires);
    note_due(s->pauses->notes, expires);
}

void pauses_note_row(struct hf_store *s, uint64_t hash, const struct row *r)
{
    bool is_live = r && store_is_live(s, row_expires(r));
    struct item_sum sum;

    pauses_note(s, hash, is_live ? row_expires(r) : 0);
    if (is_live && type_has_items(row_type(r)) && r->value_len >= SUM_BYTES) {
        sum_read(row_value(r).ptr, &sum);
        note_due(s->pauses->notes, sum.due);
    }
}

static bool still_holds(struct hf_store *s, const struct hf_notes *t)
{
    bool holds = !t->is_changed && t->due_ms > s->meta.log_time_ms;

    for (const struct space *space = t->spaces; space < t->spaces + t->n_spaces && holds; space++) {
        (void)hf_store_enter(s, space->realm);
        hf_store_select(s, space->number);
        holds = s->selected == space->place &&
                (space->realm == 0 || memcmp(space->prefix, s->realms.prefix, sizeof space->prefix) == 0);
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
    bool is_lost; /* more has changed than can be recorded */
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
    note_space(s);
    scan = hf_calloc(1, sizeof *scan);
    scan->place = s->selected;
    memcpy(scan->prefix, s->realms.prefix, sizeof scan->prefix);
    scan->next = next;
    scan->time_ms = s->meta.log_time_ms;
    pauses_note_id(s, NOTED_LEASES_OF(s->realms.entered));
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

static void scan_touch(struct hf_store *s, struct scan *scan, const struct row *r, bool was_there)
{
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

void pauses_touch(struct hf_store *s, const struct row *r, bool was_there)
{
    pauses_touch_id(s, r->hash);
    pauses_touch_id(s, NOTED_KEYS_OF(row_is_in_realm(r) ? realm_of_key(row_key(r)) : 0));
    HF_LIST_EACH (struct hf_notes, t, &s->paused, in_paused)
        if (t->scan)
            scan_touch(s, t->scan, r, was_there);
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
    if (has_notes) {
        p->notes = hf_calloc(1, sizeof *p->notes);
        p->notes->due_ms = INT64_MAX;
        grow_ids(p->notes);
    }
    s->pauses = p;
    if (p->is_brief) {
        s->brief = (struct brief){.pauses = p, .used = s->brief.used, .hits = s->stats.hits, .misses = s->stats.misses};
        s->stats.hits = s->stats.misses = &s->brief.lookups;
    }
}

static void end_brief(struct hf_store *s, bool is_done)
{
    struct brief *b = &s->brief;

    meter_lift(s);
    b->pauses = NULL;
    s->stats.hits = b->hits;
    s->stats.misses = b->misses;
    hf_counter_add(b->hits, is_done ? hf_counter_get(&b->lookups) : 0);
    for (size_t at = 0; is_done && at < b->used.len; at += sizeof(uint64_t))
        usage_note_read(s, hf_load_u64(b->used.data + at));
    b->used.len = 0;
    if (is_done)
        return;
    s->meter.reported = s->work.steps;
    (void)hf_store_enter(s, 0);
    realms_undone(s); /* a head that could not be loaded would stay cached as that of an absent realm (R1031) */
}

void hf_store_end_pauses(struct hf_store *s, struct hf_pauses *p)
{
    s->pauses = NULL;
    if (p->is_brief)
        end_brief(s, !p->is_over);
    store_report_work(s);
    if (!p->notes)
        return;
    scan_free(p->notes->scan);
    hf_free(p->notes->ids);
    hf_free(p->notes);
    p->notes = NULL;
}

void hf_store_pause(struct hf_store *s, struct hf_pauses *p)
{
    HF_ASSERT(s->pauses == p && p->has_notes);
    p->database = s->number;
    s->pauses = NULL;
    hf_list_append(&s->paused, &p->notes->in_paused);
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
    if (scan && scan->is_lost)
        holds = false;
    if (p->notes->realm != 0 && realms_head(&s->realms)->state != p->notes->state)
        holds = false;
    hf_list_remove(&s->paused, &p->notes->in_paused);
    s->pauses = p;
    return holds;
}

struct hf_store_place hf_store_step_out(struct hf_store *s)
{
    HF_ASSERT(s->realms.entered == 0 && (s->in_entry || s->err != 0));
    if (s->realms.is_used && s->err == 0) /* the read may need their rows, and cannot write them */
        realms_write_back(s);
    s->in_entry = false;
    return (struct hf_store_place){s->number, s->selected};
}

void hf_store_step_in(struct hf_store *s, struct hf_store_place place)
{
    s->in_entry = s->err == 0;
    s->number = place.number;
    s->selected = place.selected;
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
