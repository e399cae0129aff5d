/* commands.c: the table hf_commands in the program's SQLite. See commands.h. */
#include "extension/commands.h"

#include "engine/commands_table.h"
#include "extension/bytes.h"
#include "extension/file.h"
#include "extension/hash.h"

#include <stdatomic.h>
#include <stdlib.h>

#define OWNER_BUCKETS 4093u

/* A connection that has the module. These are reused and never freed, so their lists need no lock. */
struct owner {
    _Atomic(sqlite3 *) db;
    const struct host *host;
    bool has_joined; /* the open transaction */
    struct owner *next;
};

struct table {
    struct hf_commands base;
    struct owner *owner;
    struct file *file; /* whose commit carries the rows; NULL before the first */
    struct bytes rows;
    size_t n_rows;
};

/* ---- inserting ----------------------------------------------------------------------------------- */

/* R734: SQLite does not report which database's trigger inserts a row, and the databases may have different users. */
static int choose_file(struct table *t)
{
    const sqlite3_api_routines *api = t->base.api;
    struct file *chosen = NULL;
    const char *schema;

    for (int i = 0; (schema = api->db_name(t->base.db, i)) != NULL; i++) {
        struct file *f =
            api->txn_state(t->base.db, schema) == SQLITE_TXN_WRITE ? file_of(t->owner->host, t->base.db, schema) : NULL;

        if (f != NULL && chosen != NULL)
            return hf_commands_fail(
                &t->base, SQLITE_ERROR,
                "the transaction has locked two Holdfast databases; open the one that it changes as the main "
                "database, and attach the other with mode=ro");
        if (f != NULL)
            chosen = f;
    }
    if (chosen == NULL)
        return hf_commands_fail(&t->base, SQLITE_ERROR,
                                "the transaction has locked no Holdfast database; start it with BEGIN IMMEDIATE");
    t->file = chosen;
    return SQLITE_OK;
}

static int put_word(struct hf_commands *base, struct hf_slice word)
{
    struct table *t = (struct table *)base;

    if (t->n_rows >= COMMANDS_MAX || t->rows.len + sizeof(uint32_t) + word.len > COMMANDS_BYTES_MAX)
        return hf_commands_fail(base, SQLITE_TOOBIG, COMMANDS_TOO_MANY, COMMANDS_MAX, COMMANDS_BYTES_MAX);
    bytes_put_slice(&t->rows, word);
    return t->rows.failed ? SQLITE_NOMEM : SQLITE_OK;
}

/* Appends a row in the format of hf_sql_put_command. */
static int on_update(sqlite3_vtab *vtab, int argc, sqlite3_value **argv, sqlite3_int64 *rowid)
{
    struct table *t = (struct table *)vtab;
    size_t start = t->rows.len;
    uint32_t n = 0;
    int rc = argc == 3 + COMMANDS_ARGS ? choose_file(t) : SQLITE_READONLY;

    *rowid = t->base.api->last_insert_rowid(t->base.db);
    bytes_put_u32(&t->rows, 0);
    if (rc == SQLITE_OK)
        rc = hf_commands_read(&t->base, argv, &n);
    if (rc == SQLITE_OK && n == 0)
        rc = hf_commands_fail(&t->base, SQLITE_ERROR, "a command needs at least one word");
    if (rc == SQLITE_OK) {
        const char *why = NULL;

        hf_store_u32(t->rows.data + start, n);
        rc = file_check_command(t->file, hf_slice(t->rows.data + start, t->rows.len - start), t->n_rows, &why);
        rc = rc != SQLITE_OK ? hf_commands_fail(&t->base, rc, "%s", why) : rc;
    }
    if (rc == SQLITE_OK)
        t->n_rows++;
    else
        bytes_truncate(&t->rows, start);
    return rc;
}

/* ---- transactions -------------------------------------------------------------------------------- */

/* A statement that has outlasted sqlite3_close keeps its own instance, whose rows would replace those of the other. */
static int on_begin(sqlite3_vtab *vtab)
{
    struct table *t = (struct table *)vtab;

    if (t->owner->has_joined)
        return hf_commands_fail(&t->base, SQLITE_ERROR,
                                "the transaction uses two instances of the table; open the connection again");
    t->owner->has_joined = true;
    return hf_commands_release(vtab, -1);
}

static int on_end(sqlite3_vtab *vtab)
{
    struct table *t = (struct table *)vtab;

    bytes_free(&t->rows);
    t->n_rows = 0;
    t->file = NULL;
    t->owner->has_joined = false;
    return SQLITE_OK;
}

/* R734: if statements remain, sqlite3_close rolls back only the virtual tables, and the rest can still commit. */
static int on_rollback(sqlite3_vtab *vtab)
{
    struct table *t = (struct table *)vtab;

    if (t->n_rows != 0)
        file_lose_commands(t->file);
    return on_end(vtab);
}

/* After SQLITE_BUSY the transaction continues, and this is called again, perhaps with fewer rows. */
static int on_sync(sqlite3_vtab *vtab)
{
    struct table *t = (struct table *)vtab;

    return t->file != NULL ? file_set_commands(t->file, bytes_slice(&t->rows)) : SQLITE_OK;
}

/* ---- connections --------------------------------------------------------------------------------- */

/* It keeps no statement, because some drivers finalize all that sqlite3_next_stmt returns. */
static int on_connect(sqlite3 *db, void *data, int argc, const char *const *argv, sqlite3_vtab **out, char **error)
{
    struct owner *o = data;
    const struct table initial = {{.api = o->host->api, .db = db, .put_word = put_word}, .owner = o};
    int rc = hf_commands_connect(&initial.base, sizeof initial, out);

    (void)argc, (void)argv, (void)error;
    if (rc == SQLITE_OK) {
        struct table *t = (struct table *)*out;

        t->base.lengths[0] = &t->rows.len;
        t->base.lengths[1] = &t->n_rows;
    }
    return rc;
}

static const sqlite3_module module = {COMMANDS_METHODS,        .xConnect = on_connect, .xUpdate = on_update,
                                      .xBegin = on_begin,      .xSync = on_sync,       .xCommit = on_end,
                                      .xRollback = on_rollback};

static struct owner *add_owner(_Atomic(struct owner *) *bucket, sqlite3 *db)
{
    struct owner *o;

    for (o = *bucket; o != NULL; o = o->next) {
        sqlite3 *none = NULL;

        if (o->db == NULL && atomic_compare_exchange_strong(&o->db, &none, db))
            return o;
    }
    o = calloc(1, sizeof *o);
    if (o == NULL)
        return NULL;
    o->db = db;
    while (!atomic_compare_exchange_weak(bucket, &o->next, o))
        continue;
    return o;
}

static void remove_owner(void *data)
{
    ((struct owner *)data)->db = NULL;
}

/* A second module would replace the first, and lose the rows of an open transaction. */
int commands_attached(const struct host *host, sqlite3 *db)
{
    static _Atomic(struct owner *) buckets[OWNER_BUCKETS];
    _Atomic(struct owner *) *bucket = &buckets[hash_number((uintptr_t)db) % OWNER_BUCKETS];
    struct owner *o;

    for (o = *bucket; o != NULL; o = o->next)
        if (o->db == db)
            return SQLITE_OK;
    o = add_owner(bucket, db);
    if (o == NULL)
        return SQLITE_NOMEM;
    o->host = host;
    return host->api->create_module_v2(db, COMMANDS_TABLE, &module, o, remove_owner);
}
