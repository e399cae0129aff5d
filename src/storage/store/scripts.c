/* scripts.c: the named texts outside the keyspace: scripts, function libraries and users. Like settings, all are kept
 * in memory in byte order of their names. They can be long, so only changed ones are written. Their terms of the digest
 * have their own seed. A user's name is prefixed with a letter that no other name begins with. */
#include "store/internal.h"

#include "base/hash.h"
#include "base/mem.h"
#include "store/users.h"

#include <string.h>

#define BLOCK_SCRIPTS 256u

struct script {
    uint64_t digest[2];
    struct hf_list_node in_changed;
    uint32_t name_len, text_len;
    uint8_t bytes[]; /* name and text */
};

/* A part of the sorted table, so that an insertion moves few pointers. It is never empty. */
struct script_block {
    uint32_t n;
    struct script *at[BLOCK_SCRIPTS];
};

struct position {
    uint32_t block, i;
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
    if (!is_user(name))
        return &t->room;
    return hf_store_is_tenant_name(hf_slice(name.ptr + 1, name.len - 1)) ? &t->tenants_room : &t->users_room;
}

/* `old` is the script that has this name, or NULL. The users' limits also bound the bytes of the tenants' records. */
static bool has_room(struct scripts *t, struct hf_users_room users, const struct script *old, struct hf_slice name,
                     struct hf_slice text)
{
    const struct script_room *room = room_of(t, name);
    struct script_room taken = *room, limit = {HF_SCRIPTS_MAX, HF_SCRIPTS_BYTES_MAX};

    if (room == &t->users_room)
        limit = (struct script_room){users.n, users.bytes};
    else if (room == &t->tenants_room)
        limit = (struct script_room){HF_TENANTS_MAX, UINT64_MAX};
    if (old) {
        taken.n--;
        taken.bytes -= old->name_len + old->text_len;
    }
    return taken.n < limit.n && name.len - 1 < HF_SCRIPT_NAME_MAX && taken.bytes + name.len + text.len <= limit.bytes;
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

/* Returns the script of this name, or NULL. *at is its position, or its insertion point. */
static struct script *find(const struct scripts *t, struct hf_slice name, struct position *at)
{
    const struct script_block *b;

    *at = (struct position){0};
    if (t->n_blocks == 0)
        return NULL;
    for (uint32_t to = t->n_blocks; to - at->block > 1;) {
        uint32_t middle = (at->block + to) / 2;

        if (hf_slice_cmp(name_of(t->blocks[middle]->at[0]), name) <= 0)
            at->block = middle;
        else
            to = middle;
    }
    b = t->blocks[at->block];
    for (uint32_t to = b->n; at->i < to;) {
        uint32_t middle = (at->i + to) / 2;
        int order = hf_slice_cmp(name_of(b->at[middle]), name);

        if (order == 0) {
            at->i = middle;
            return b->at[middle];
        }
        if (order < 0)
            at->i = middle + 1;
        else
            to = middle;
    }
    return NULL;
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

static struct script_block *add_block(struct scripts *t, uint32_t i)
{
    t->blocks = hf_realloc(t->blocks, (t->n_blocks + 1) * sizeof t->blocks[0]);
    memmove(&t->blocks[i + 1], &t->blocks[i], (t->n_blocks - i) * sizeof t->blocks[0]);
    t->n_blocks++;
    t->blocks[i] = hf_calloc(1, sizeof(struct script_block));
    return t->blocks[i];
}

static void insert_at(struct settings *all, struct position at, struct script *e)
{
    struct scripts *t = &all->scripts;
    struct script_block *b = t->n_blocks != 0 ? t->blocks[at.block] : add_block(t, 0);

    memmove(&b->at[at.i + 1], &b->at[at.i], (b->n - at.i) * sizeof b->at[0]);
    b->at[at.i] = e;
    if (++b->n == BLOCK_SCRIPTS) {
        struct script_block *upper = add_block(t, at.block + 1);

        upper->n = b->n = BLOCK_SCRIPTS / 2;
        memcpy(upper->at, &b->at[b->n], upper->n * sizeof b->at[0]);
    }
    count_in(all, e);
}

static void discard(struct settings *all, struct script *e)
{
    count_out(all, e);
    if (hf_list_holds(&all->scripts.changed, &e->in_changed))
        hf_list_remove(&all->scripts.changed, &e->in_changed);
    hf_free(e);
}

static void remove_at(struct settings *all, struct position at)
{
    struct scripts *t = &all->scripts;
    struct script_block *b = t->blocks[at.block];

    discard(all, b->at[at.i]);
    b->n--;
    memmove(&b->at[at.i], &b->at[at.i + 1], (b->n - at.i) * sizeof b->at[0]);
    if (b->n != 0)
        return;
    hf_free(b);
    t->n_blocks--;
    memmove(&t->blocks[at.block], &t->blocks[at.block + 1], (t->n_blocks - at.block) * sizeof t->blocks[0]);
}

void scripts_free(struct scripts *t)
{
    while (t->n_blocks != 0) {
        struct script_block *b = t->blocks[--t->n_blocks];

        while (b->n != 0)
            hf_free(b->at[--b->n]);
        hf_free(b);
    }
    hf_free(t->blocks);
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
        struct hf_users_room users = {HF_MANY_USERS_MAX, HF_MANY_USERS_BYTES_MAX};
        struct position at;

        if (find(&out->scripts, name, &at) != NULL || !has_room(&out->scripts, users, NULL, name, text))
            err = disk_refuse(r, HF_E_CORRUPT, "table scripts has an invalid row");
        else
            insert_at(out, at, make(name, text));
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
    const struct script *e;

    while (hf_reader_left(&removed) != 0)
        steps_put(&s->table_steps, STMT_SCRIPT_DELETE, "b", hf_read_slice(&removed));
    t->removed.len = 0;
    while ((e = HF_LIST_POP(struct script, &t->changed, in_changed)) != NULL)
        steps_put(&s->table_steps, STMT_SCRIPT_PUT, "bb", name_of(e), text_of(e));
}

/* ---- the interface ------------------------------------------------------------------------------- */

static void begin_change(struct hf_store *s)
{
    HF_ASSERT(s->in_entry);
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
    struct hf_slice before = old ? text_of(old) : hf_slice("", 0);

    if (s->watch == NULL)
        return;
    if (is_user(name))
        s->watch->on_user(s->watch->data, hf_slice(name.ptr + 1, name.len - 1), before, text);
    else
        s->watch->on_script(s->watch->data, name, before, text);
}

bool scripts_put(struct hf_store *s, struct hf_slice name, struct hf_slice text)
{
    struct scripts *t = &s->settings.scripts;
    struct position at;
    struct script *e, *old = find(t, name, &at);

    if (s->err != 0)
        return true;
    if (!has_room(t, hf_store_users_limit(s), old, name, text))
        return false;
    report(s, name, old, text);
    meter_save_script(s, name);
    begin_change(s);
    e = make(name, text);
    hf_list_append(&t->changed, &e->in_changed);
    if (old != NULL) {
        discard(&s->settings, old);
        t->blocks[at.block]->at[at.i] = e;
        count_in(&s->settings, e);
    } else {
        insert_at(&s->settings, at, e);
    }
    end_change(s);
    return true;
}

bool scripts_delete(struct hf_store *s, struct hf_slice name)
{
    struct position at;
    const struct script *old = find(&s->settings.scripts, name, &at);

    report(s, name, old, hf_slice("", 0));
    if (old == NULL || s->err != 0)
        return false;
    meter_save_script(s, name);
    begin_change(s);
    hf_buf_put_slice(&s->settings.scripts.removed, name);
    remove_at(&s->settings, at);
    end_change(s);
    return true;
}

bool scripts_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text)
{
    struct position at;
    const struct script *e = find(&s->settings.scripts, name, &at);

    if (e != NULL)
        *text = text_of(e);
    return e != NULL && s->err == 0;
}

void scripts_visit(struct hf_store *s, struct hf_slice prefix, struct hf_slice from,
                   bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data)
{
    const struct scripts *t = &s->settings.scripts;
    struct position at;

    for ((void)find(t, from, &at); at.block < t->n_blocks; at.block++, at.i = 0) {
        for (; at.i < t->blocks[at.block]->n; at.i++) {
            const struct script *e = t->blocks[at.block]->at[at.i];

            if (s->err != 0 || e->name_len < prefix.len || memcmp(e->bytes, prefix.ptr, prefix.len) != 0 ||
                !cb(data, name_of(e), text_of(e)))
                return;
        }
    }
}

bool hf_store_script_put(struct hf_store *s, struct hf_slice name, struct hf_slice text)
{
    return s->realms.entered != 0 ? realm_script_put(s, name, text) : scripts_put(s, name, text);
}

bool hf_store_script_delete(struct hf_store *s, struct hf_slice name)
{
    return s->realms.entered != 0 ? realm_script_delete(s, name) : scripts_delete(s, name);
}

bool hf_store_script_get(struct hf_store *s, struct hf_slice name, struct hf_slice *text)
{
    return s->realms.entered != 0 ? realm_script_get(s, name, text) : scripts_get(s, name, text);
}

void hf_store_script_visit(struct hf_store *s, struct hf_slice prefix,
                           bool (*cb)(void *data, struct hf_slice name, struct hf_slice text), void *data)
{
    if (s->realms.entered != 0)
        realm_script_visit(s, prefix, cb, data);
    else
        scripts_visit(s, prefix, prefix, cb, data);
}
