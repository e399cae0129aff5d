/* commands.c: the table hf_commands in the program's SQLite. See commands.h. */
#include "extension/commands.h"

#include "base/sql_commands.h"
#include "extension/bytes.h"
#include "extension/file.h"
#include "extension/hash.h"

#include <stdarg.h>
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

struct mark {
    size_t len, n_rows;
};

struct table {
    sqlite3_vtab base;
    const struct host *host;
    struct owner *owner;
    sqlite3 *db;
    struct file *file; /* whose commit carries the rows; NULL before the first */
    struct bytes rows;
    size_t n_rows;
    struct bytes savepoints; /* struct mark, by level */
};

static int on_connect(sqlite3 *db, void *data, int argc, const char *const *argv, sqlite3_vtab **out, char **error)
{
    const struct host *host = ((const struct owner *)data)->host;
    struct table *t;
    int rc = host->api->declare_vtab(db, COMMANDS_DECLARATION);

    (void)argc, (void)argv, (void)error;
    if (rc == SQLITE_OK) /* allows it in triggers if trusted_schema is off */
        rc = host->api->vtab_config(db, SQLITE_VTAB_INNOCUOUS);
    if (rc != SQLITE_OK)
        return rc;
    t = malloc(sizeof *t);
    if (t == NULL)
        return SQLITE_NOMEM;
    *t = (struct table){.host = host, .owner = data, .db = db};
    *out = (sqlite3_vtab *)t;
    return SQLITE_OK;
}

static int on_disconnect(sqlite3_vtab *vtab)
{
    free(vtab);
    return SQLITE_OK;
}

/* ---- reading: the table is always empty ---------------------------------------------------------- */

static int on_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    (void)vtab;
    info->estimatedCost = 1;
    return SQLITE_OK;
}

static int on_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    (void)vtab;
    *out = malloc(sizeof **out);
    return *out != NULL ? SQLITE_OK : SQLITE_NOMEM;
}

static int on_close(sqlite3_vtab_cursor *cursor)
{
    free(cursor);
    return SQLITE_OK;
}

static int on_filter(sqlite3_vtab_cursor *cursor, int index, const char *name, int argc, sqlite3_value **argv)
{
    (void)cursor, (void)index, (void)name, (void)argc, (void)argv;
    return SQLITE_OK;
}

static int on_eof(sqlite3_vtab_cursor *cursor)
{
    (void)cursor;
    return 1;
}

/* ---- inserting ----------------------------------------------------------------------------------- */

__attribute__((format(printf, 3, 4))) static int fail(struct table *t, int rc, const char *format, ...)
{
    const sqlite3_api_routines *api = t->host->api;
    va_list args;

    api->free(t->base.zErrMsg);
    va_start(args, format);
    t->base.zErrMsg = api->mprintf(COMMANDS_TABLE ": %z", api->vmprintf(format, args));
    va_end(args);
    return rc;
}

/* R734: SQLite does not report which database's trigger inserts a row, and the databases may have different users. */
static int choose_file(struct table *t)
{
    const sqlite3_api_routines *api = t->host->api;
    struct file *chosen = NULL;
    const char *schema;

    for (int i = 0; (schema = api->db_name(t->db, i)) != NULL; i++) {
        struct file *f = api->txn_state(t->db, schema) == SQLITE_TXN_WRITE ? file_of(t->host, t->db, schema) : NULL;

        if (f != NULL && chosen != NULL)
            return fail(t, SQLITE_ERROR,
                        "the transaction has locked two Holdfast databases; open the one that it changes as the main "
                        "database, and attach the other with mode=ro");
        if (f != NULL)
            chosen = f;
    }
    if (chosen == NULL)
        return fail(t, SQLITE_ERROR, "the transaction has locked no Holdfast database; start it with BEGIN IMMEDIATE");
    t->file = chosen;
    return SQLITE_OK;
}

/* A number becomes its text, and NULL an empty word. */
static int put_word(struct table *t, sqlite3_value *value)
{
    const sqlite3_api_routines *api = t->host->api;
    int type = api->value_type(value);
    const void *bytes = type == SQLITE_BLOB ? api->value_blob(value) : api->value_text(value);
    size_t len = (size_t)api->value_bytes(value);
    char real[COMMANDS_REAL_BYTES];

    if (type == SQLITE_FLOAT) {
        len = hf_sql_real_word(real, api->value_double(value));
        bytes = real;
    }
    if (bytes == NULL && type != SQLITE_NULL && (type != SQLITE_BLOB || len != 0))
        return SQLITE_NOMEM;
    if (t->n_rows >= COMMANDS_MAX || t->rows.len + sizeof(uint32_t) + len > COMMANDS_BYTES_MAX)
        return fail(t, SQLITE_TOOBIG, COMMANDS_TOO_MANY, COMMANDS_MAX, COMMANDS_BYTES_MAX);
    bytes_put_slice(&t->rows, hf_slice(bytes, len));
    return t->rows.failed ? SQLITE_NOMEM : SQLITE_OK;
}

static int put_elements(struct table *t, sqlite3_stmt *split, uint32_t *n)
{
    const sqlite3_api_routines *api = t->host->api;
    int rc;

    while ((rc = api->step(split)) == SQLITE_ROW) {
        if (++*n > COMMANDS_WORDS_MAX)
            return fail(t, SQLITE_TOOBIG, COMMANDS_TOO_MANY_WORDS);
        rc = put_word(t, api->column_value(split, 0));
        if (rc != SQLITE_OK)
            return rc;
    }
    return rc == SQLITE_DONE ? SQLITE_OK : fail(t, rc, "%s", api->errmsg(t->db));
}

/* The statement is not kept, because some drivers finalize all that sqlite3_next_stmt returns. */
static int put_array(struct table *t, sqlite3_value *array, uint32_t *n)
{
    const sqlite3_api_routines *api = t->host->api;
    const char *json = api->value_type(array) == SQLITE_TEXT ? (const char *)api->value_text(array) : NULL;
    const char *problem = hf_sql_words_problem(json);
    sqlite3_stmt *split = NULL;
    int rc;

    if (problem != NULL)
        return fail(t, SQLITE_ERROR, "%s", problem);
    rc = api->prepare_v2(t->db, COMMANDS_SPLIT, -1, &split, NULL);
    if (rc == SQLITE_OK)
        rc = api->bind_text(split, 1, json, -1, SQLITE_STATIC);
    rc = rc == SQLITE_OK ? put_elements(t, split, n) : fail(t, rc, "%s", api->errmsg(t->db));
    api->finalize(split);
    return rc;
}

/* Appends a row in the format of hf_sql_put_command. */
static int put_row(struct table *t, sqlite3_value **columns, int n_columns)
{
    size_t start = t->rows.len;
    uint32_t n = 0;
    int rc = SQLITE_OK;

    while (n_columns > 1 && t->host->api->value_type(columns[n_columns - 1]) == SQLITE_NULL)
        n_columns--;
    bytes_put_u32(&t->rows, 0);
    if (n_columns == 1 || t->host->api->value_type(columns[0]) != SQLITE_NULL)
        rc = put_array(t, columns[0], &n);
    for (int i = 1; i < n_columns && rc == SQLITE_OK; i++, n++)
        rc = put_word(t, columns[i]);
    if (rc == SQLITE_OK && n == 0)
        rc = fail(t, SQLITE_ERROR, "a command needs at least one word");
    if (rc == SQLITE_OK) {
        const char *why = NULL;

        hf_store_u32(t->rows.data + start, n);
        rc = file_check_command(t->file, hf_slice(t->rows.data + start, t->rows.len - start), t->n_rows, &why);
        rc = rc != SQLITE_OK ? fail(t, rc, "%s", why) : rc;
    }
    if (rc != SQLITE_OK) {
        bytes_truncate(&t->rows, start);
        return rc;
    }
    t->n_rows++;
    return SQLITE_OK;
}

/* UPDATE and DELETE find no rows, so every call is an INSERT. */
static int on_update(sqlite3_vtab *vtab, int argc, sqlite3_value **argv, sqlite3_int64 *rowid)
{
    struct table *t = (struct table *)vtab;
    int rc = argc == 3 + COMMANDS_ARGS ? choose_file(t) : SQLITE_READONLY;

    *rowid = t->host->api->last_insert_rowid(t->db);
    return rc == SQLITE_OK ? put_row(t, argv + 2, argc - 2) : rc;
}

/* ---- transactions -------------------------------------------------------------------------------- */

/* A statement that has outlasted sqlite3_close keeps its own instance, whose rows would replace those of the other. */
static int on_begin(sqlite3_vtab *vtab)
{
    struct table *t = (struct table *)vtab;

    if (t->owner->has_joined)
        return fail(t, SQLITE_ERROR, "the transaction uses two instances of the table; open the connection again");
    t->owner->has_joined = true;
    return SQLITE_OK;
}

static int on_end(sqlite3_vtab *vtab)
{
    struct table *t = (struct table *)vtab;

    bytes_free(&t->rows);
    bytes_free(&t->savepoints);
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

/* Level -1 is a SAVEPOINT that began the transaction. */
static int on_release(sqlite3_vtab *vtab, int level)
{
    bytes_truncate(&((struct table *)vtab)->savepoints, level > 0 ? (size_t)level * sizeof(struct mark) : 0);
    return SQLITE_OK;
}

/* Of the savepoints that were set before the first row, SQLite reports only the innermost. */
static int on_savepoint(sqlite3_vtab *vtab, int level)
{
    struct table *t = (struct table *)vtab;
    struct mark mark = {t->rows.len, t->n_rows};

    on_release(vtab, level);
    while (level >= 0 && t->savepoints.len <= (size_t)level * sizeof mark && !t->savepoints.failed)
        bytes_put(&t->savepoints, &mark, sizeof mark);
    return t->savepoints.failed ? SQLITE_NOMEM : SQLITE_OK;
}

static int on_rollback_to(sqlite3_vtab *vtab, int level)
{
    struct table *t = (struct table *)vtab;
    struct mark mark = {0, 0};

    if (level >= 0 && (size_t)level * sizeof mark >= t->savepoints.len)
        return SQLITE_OK;
    if (level >= 0)
        memcpy(&mark, t->savepoints.data + (size_t)level * sizeof mark, sizeof mark);
    bytes_truncate(&t->rows, mark.len);
    t->n_rows = mark.n_rows;
    return on_release(vtab, level + 1);
}

static const sqlite3_module module = {
    .iVersion = 2,
    .xConnect = on_connect,
    .xBestIndex = on_best_index,
    .xDisconnect = on_disconnect,
    .xOpen = on_open,
    .xClose = on_close,
    .xFilter = on_filter,
    .xEof = on_eof,
    .xUpdate = on_update,
    .xBegin = on_begin,
    .xSync = on_sync,
    .xCommit = on_end,
    .xRollback = on_rollback,
    .xSavepoint = on_savepoint,
    .xRelease = on_release,
    .xRollbackTo = on_rollback_to,
};

/* ---- connections --------------------------------------------------------------------------------- */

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
