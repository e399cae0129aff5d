/* scripts.c: the named texts outside the keyspace: scripts, function libraries and users. Like settings, all are kept
 * in memory in byte order of their names. They can be long, so only changed ones are written. Their terms of the digest
 * have their own seed. A user's name is prefixed with a letter that no other name begins with. */
#include "store/internal.h"

#include "base/hash.h"
#include "base/mem.h"

#include <string.h>

struct script {
    uint64_t digest[2];
    uint32_t name_len, text_len;
    bool is_changed; /* since the last freeze */
    uint8_t bytes[]; /* name and text */
};

static struct hf_slice name_of(const struct script *e)
{
    return hf_slice(e->bytes, e->name_len);
}

static struct hf_slice text_of(const struct script *e)
{
    return hf_slice(e->bytes + e->name_len, e->text_len);
}

static bool is_user(struct hf_slice name)
{
    return name.len != 0 && name.ptr[0] == STORE_USER_LETTER;
}

static struct script_room *room_of(struct scripts *t, struct hf_slice name)
{
    return is_user(name) ? &t->users_room : &t->room;
}

/* `old` is the script that has this name, or NULL. */
static bool has_room(struct scripts *t, const struct script *old, struct hf_slice name, struct hf_slice text)
{
    struct script_room taken = *room_of(t, name);

    if (old) {
        taken.n--;
        taken.bytes -= old->name_len + old->text_len;
    }
    return taken.n < (is_user(name) ? HF_USERS_MAX : HF_SCRIPTS_MAX) && name.len - 1 < HF_SCRIPT_NAME_MAX &&
           taken.bytes + name.len + text.len <= (is_user(name) ? HF_USERS_BYTES_MAX : HF_SCRIPTS_BYTES_MAX);
}

static struct script *make(struct hf_slice name, struct hf_slice text)
{
    struct script *e = hf_malloc(sizeof *e + name.len + text.len);
    struct hf_hasher state;
    uint8_t length[4];
    struct hf_hash128 h;

    *e = (struct script){.name_len = (uint32_t)name.len, .text_len = (uint32_t)text.len};
    memcpy(e->bytes, name.ptr, name.len);
    memcpy(e->bytes + name.len, text.ptr, text.len);
    hf_store_u32(length, e->name_len);
    hf_hasher_start(&state, STORE_SCRIPT_SEED);
    hf_hasher_add(&state, length, sizeof length);
    hf_hasher_add(&state, e->bytes, name.len + text.len);
    h = hf_hasher_get128(&state);
    e->digest[0] = h.low64;
    e->digest[1] = h.high64;
    return e;
}

/* Returns the index of the name, or its insertion point. */
static uint32_t find(const struct scripts *t, struct hf_slice name, bool *is_there)
{
    uint32_t from = 0, to = t->n;

    *is_there = false;
    while (from < to && !*is_there) {
        uint32_t middle = (from + to) / 2;
        int order = hf_slice_cmp(name_of(t->at[middle]), name);

        if (order < 0)
            from = middle + 1;
        else
            to = middle;
        *is_there = order == 0;
    }
    return to;
}

static void count_in(struct settings *all, const struct script *e)
{
    struct script_room *room = room_of(&all->scripts, name_of(e));

    room->n++;
    room->bytes += e->name_len + e->text_len;
    all->digest[0] += e->digest[0];
    all->digest[1] += e->digest[1];
}

static void count_out(struct settings *all, const struct script *e)
{
    struct script_room *room = room_of(&all->scripts, name_of(e));

    room->n--;
    room->bytes -= e->name_len + e->text_len;
    all->digest[0] -= e->digest[0];
    all->digest[1] -= e->digest[1];
}

static void insert_at(struct settings *all, uint32_t i, struct script *e)
{
    struct scripts *t = &all->scripts;

    if (t->n == t->cap) {
        t->cap = t->cap ? 2 * t->cap : 16;
        t->at = hf_realloc(t->at, t->cap * sizeof t->at[0]);
    }
    memmove(&t->at[i + 1], &t->at[i], (t->n - i) * sizeof t->at[0]);
    t->at[i] = e;
    t->n++;
    count_in(all, e);
}

static void remove_at(struct settings *all, uint32_t i)
{
    struct scripts *t = &all->scripts;

    count_out(all, t->at[i]);
    hf_free(t->at[i]);
    t->n--;
    memmove(&t->at[i], &t->at[i + 1], (t->n - i) * sizeof t->at[0]);
}

void scripts_free(struct scripts *t)
{
    while (t->n != 0)
        hf_free(t->at[--t->n]);
    hf_free(t->at);
    hf_buf_free(&t->removed);
    *t = (struct scripts){0};
}

int scripts_load(const struct refusal *r, struct settings *out)
{
    sqlite3_stmt *st = NULL;
    int64_t is_there = 0;
    int err = 0, rc = disk_query_int(r->db, "SELECT count(*) FROM sqlite_schema WHERE name = 'scripts'", &is_there);

    if (rc == SQLITE_OK && !is_there)
        return 0;
    if (rc == SQLITE_OK)
        rc = sqlite3_prepare_v2(r->db, "SELECT name, text FROM scripts ORDER BY name", -1, &st, NULL);
    if (rc != SQLITE_OK)
        return disk_refuse_sqlite(r, (rc & 0xff) == SQLITE_ERROR ? SQLITE_CORRUPT : rc, "cannot read table scripts");
    while (err == 0 && (rc = sqlite3_step(st)) == SQLITE_ROW) {
        const void *name_ptr = sqlite3_column_blob(st, 0), *text_ptr = sqlite3_column_blob(st, 1);
        struct hf_slice name = hf_slice(name_ptr, (size_t)sqlite3_column_bytes(st, 0));
        struct hf_slice text = hf_slice(text_ptr, (size_t)sqlite3_column_bytes(st, 1));
        bool is_known = true;
        uint32_t i = find(&out->scripts, name, &is_known);

        if (is_known || !has_room(&out->scripts, NULL, name, text))
            err = disk_refuse(r, HF_E_CORRUPT, "table scripts has an invalid row");
        else
            insert_at(out, i, make(name, text));
    }
    if (err == 0 && rc != SQLITE_DONE)
        err = disk_refuse_sqlite(r, rc, "cannot read table scripts");
    sqlite3_finalize(st);
    return err;
}

void scripts_freeze(struct hf_store *s)
{
    struct scripts *t = &s->settings.scripts;
    struct hf_reader removed = hf_reader(hf_buf_slice(&t->removed));

    if (!t->is_changed)
        return;
    while (hf_reader_left(&removed) != 0)
        steps_put(&s->table_steps, STMT_SCRIPT_DELETE, "b", hf_read_slice(&removed));
    t->removed.len = 0;
    for (uint32_t i = 0; i < t->n; i++) {
        struct script *e = t->at[i];

        if (e->is_changed)
            steps_put(&s->table_steps, STMT_SCRIPT_PUT, "bb", name_of(e), text_of(e));
        e->is_changed = false;
    }
    t->is_changed = false;
}

/* ---- the interface ------------------------------------------------------------------------------- */

static void begin_change(struct hf_store *s)
{
    HF_ASSERT(s->in_entry);
    s->settings.scripts.is_changed = true;
    s->digest[0] -= s->settings.digest[0];
    s->digest[1] -= s->settings.digest[1];
}

static void end_change(struct hf_store *s)
{
    s->digest[0] += s->settings.digest[0];
    s->digest[1] += s->settings.digest[1];
}

/* `old` is the script that has this name, or NULL. */
static void report(struct hf_store *s, struct hf_slice name, const struct script *old, struct hf_slice text)
{
    if (is_user(name))
        hf_store_report_user(s, hf_slice(name.ptr + 1, name.len - 1));
    else if (s->watch)
        s->watch->on_script(s->watch->data, name, old ? text_of(old) : hf_slice("", 0), text);
}

bool hf_store_script_put(struct hf_store *s, struct hf_slice name, struct hf_slice text)
{
    struct scripts *t = &s->settings.scripts;
    struct script *e;
    bool is_there;
    uint32_t i;

    if (s->err != 0)
        return true;
    i = find(t, name, &is_there);
    if (!has_room(t, is_there ? t->at[i] : NULL, name, text))
        return false;
    report(s, name, is_there ? t->at[i] : NULL, text);
    meter_save_script(s, name);
    begin_change(s);
    e = make(name, text);
    e->is_changed = true;
    if (is_there) {
        count_out(&s->settings, t->at[i]);
        hf_free(t->at[i]);
        t->at[i] = e;
        count_in(&s->settings, e);
    } else {
        insert_at(&s->settings, i, e);
    }
    end_change(s);
    return true;
}

bool hf_store_script_delete(struct hf_store *s, struct hf_slice name)
{
    bool is_there;
    uint32_t i = find(&s->settings.scripts, name, &is_there);

    report(s, name, is_there ? s->settings.scripts.at[i] : NULL, hf_slice("", 0));
    if (!is_there || s->err != 0)
        return false;
    meter_save_script(s, name);
    begin_change(s);
    hf_buf_put_slice(&s->settings.scripts.removed, name);
    remove_at(&s->settings, i);
    end_change(s);
    return true;
}

bool hf_store_script_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text)
{
    bool is_there;
    uint32_t i = find(&s->settings.scripts, name, &is_there);

    if (is_there)
        *text = text_of(s->settings.scripts.at[i]);
    return is_there && s->err == 0;
}

void hf_store_script_visit(struct hf_store *s, struct hf_slice prefix,
                           bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data)
{
    const struct scripts *t = &s->settings.scripts;
    bool is_there;

    for (uint32_t i = find(t, prefix, &is_there); i < t->n && s->err == 0; i++) {
        struct hf_slice name = name_of(t->at[i]);

        if (name.len < prefix.len || memcmp(name.ptr, prefix.ptr, prefix.len) != 0 ||
            !cb(data, name, text_of(t->at[i])))
            return;
    }
}
