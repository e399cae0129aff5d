/* commands.c: the virtual table hf_commands. See commands.h. */
#include "engine/commands.h"

#include "base/mem.h"
#include "engine/preempt.h"

#include <sqlite3.h>

struct mark {
    size_t len, events_len;
    uint32_t n;
};

struct commands {
    sqlite3 *db;
    const struct hf_engine_caller *caller;
    struct hf_buf rows; /* of the open transaction */
    uint32_t n_rows;
    struct hf_buf savepoints; /* struct mark, by level */
    struct hf_buf committed;
    uint32_t n_committed;
    struct hf_buf events, committed_events;
    bool has_joined; /* the open transaction */
};

struct table {
    sqlite3_vtab base;
    struct commands *commands;
    sqlite3_stmt *split;
};

static struct commands *commands_of(sqlite3_vtab *vtab)
{
    return ((struct table *)vtab)->commands;
}

static int on_connect(sqlite3 *db, void *data, int argc, const char *const *argv, sqlite3_vtab **out, char **error)
{
    struct table *t;
    /* A client's schema could declare a second table of this module, which would share the rows. */
    int rc =
        sqlite3_stricmp(argv[2], COMMANDS_TABLE) == 0 ? sqlite3_declare_vtab(db, COMMANDS_DECLARATION) : SQLITE_ERROR;

    (void)argc, (void)error;
    if (rc == SQLITE_OK) /* allows it in triggers; the rights of the statement's user apply to each command */
        rc = sqlite3_vtab_config(db, SQLITE_VTAB_INNOCUOUS);
    if (rc != SQLITE_OK)
        return rc;
    t = sqlite3_malloc(sizeof *t);
    if (t == NULL)
        return SQLITE_NOMEM;
    *t = (struct table){.commands = data};
    *out = &t->base;
    return SQLITE_OK;
}

static int on_disconnect(sqlite3_vtab *vtab)
{
    sqlite3_finalize(((struct table *)vtab)->split);
    sqlite3_free(vtab);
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
    *out = sqlite3_malloc(sizeof **out);
    return *out != NULL ? SQLITE_OK : SQLITE_NOMEM;
}

static int on_close(sqlite3_vtab_cursor *cursor)
{
    sqlite3_free(cursor);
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

static int fail(struct table *t, int rc, struct hf_slice message)
{
    sqlite3_free(t->base.zErrMsg);
    t->base.zErrMsg = sqlite3_mprintf(COMMANDS_TABLE ": %.*s", (int)message.len, (const char *)message.ptr);
    return rc;
}

static int fail_str(struct table *t, int rc, const char *message)
{
    return fail(t, rc, hf_slice_str(message));
}

/* A number becomes its text, and NULL an empty word. */
static int put_word(const struct table *t, struct hf_buf *words, sqlite3_value *value)
{
    int type = sqlite3_value_type(value);
    const void *bytes = type == SQLITE_BLOB ? sqlite3_value_blob(value) : sqlite3_value_text(value);
    size_t len = (size_t)sqlite3_value_bytes(value);
    char real[COMMANDS_REAL_BYTES];

    if (type == SQLITE_FLOAT && t->commands->caller->has_number_level) {
        len = hf_sql_real_word(real, sqlite3_value_double(value));
        bytes = real;
    }
    if (bytes == NULL && type != SQLITE_NULL && (type != SQLITE_BLOB || len != 0))
        return SQLITE_NOMEM;
    if (words->len + len > COMMANDS_BYTES_MAX)
        return SQLITE_TOOBIG;
    hf_buf_put_slice(words, hf_slice(bytes, len));
    return SQLITE_OK;
}

static int put_array(struct table *t, sqlite3_value *array, struct hf_buf *words, size_t *n)
{
    sqlite3 *db = t->commands->db;
    const char *json = sqlite3_value_type(array) == SQLITE_TEXT ? (const char *)sqlite3_value_text(array) : NULL;
    const char *problem = hf_sql_words_problem(json);
    int rc = SQLITE_OK;

    if (problem != NULL)
        return fail_str(t, SQLITE_ERROR, problem);
    if (t->split == NULL)
        rc = sqlite3_prepare_v3(db, COMMANDS_SPLIT, -1, SQLITE_PREPARE_PERSISTENT, &t->split, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_bind_text(t->split, 1, json, -1, SQLITE_STATIC);
    while (rc == SQLITE_OK && *n <= COMMANDS_WORDS_MAX && (rc = sqlite3_step(t->split)) == SQLITE_ROW) {
        rc = put_word(t, words, sqlite3_column_value(t->split, 0));
        ++*n;
    }
    if (*n > COMMANDS_WORDS_MAX)
        rc = fail_str(t, SQLITE_TOOBIG, COMMANDS_TOO_MANY_WORDS);
    else if (rc != SQLITE_DONE)
        rc = fail_str(t, rc, rc == SQLITE_NOMEM || rc == SQLITE_TOOBIG ? sqlite3_errstr(rc) : sqlite3_errmsg(db));
    sqlite3_reset(t->split);
    if (t->split != NULL)
        sqlite3_clear_bindings(t->split);
    return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

/* Takes the words of one row from `in`. */
static int put_row(struct commands *c, struct hf_reader *in, size_t n, struct hf_buf *error)
{
    struct hf_slice *words = hf_malloc((n + 1) * sizeof *words);
    size_t start = c->rows.len;
    int rc = SQLITE_OK;

    for (size_t i = 0; i < n; i++)
        words[i] = hf_read_slice(in);
    if (in->failed || !c->caller->command(c->caller->data, words, n, &c->rows, error)) {
        rc = SQLITE_ERROR;
    } else if (c->n_committed + c->n_rows >= COMMANDS_MAX || c->committed.len + c->rows.len > COMMANDS_BYTES_MAX) {
        hf_buf_printf(error, COMMANDS_TOO_MANY, COMMANDS_MAX, COMMANDS_BYTES_MAX);
        rc = SQLITE_TOOBIG;
    }
    if (rc == SQLITE_OK)
        c->n_rows++;
    else
        c->rows.len = start;
    hf_free(words);
    return rc;
}

static int add_row(struct table *t, struct hf_slice encoded, size_t n)
{
    struct hf_reader in = hf_reader(encoded);
    struct hf_buf error = {0};
    int rc = put_row(t->commands, &in, n, &error);

    if (rc != SQLITE_OK)
        (void)fail(t, rc, hf_buf_slice(&error));
    hf_buf_free(&error);
    return rc;
}

/* UPDATE and DELETE find no rows, so every call is an INSERT. */
static int on_update(sqlite3_vtab *vtab, int argc, sqlite3_value **argv, sqlite3_int64 *rowid)
{
    struct table *t = (struct table *)vtab;
    const struct hf_engine_caller *caller = t->commands->caller;
    struct preemption *preemption;
    struct hf_buf words = {0};
    size_t n = 0;
    int rc;

    *rowid = sqlite3_last_insert_rowid(t->commands->db);
    if (argc != 3 + COMMANDS_ARGS || caller->command == NULL)
        return fail_str(t, SQLITE_READONLY, "commands cannot be run here");
    while (argc > 3 && sqlite3_value_type(argv[argc - 1]) == SQLITE_NULL)
        argc--;
    preemption = preempt_suspend();
    rc = sqlite3_value_type(argv[2]) != SQLITE_NULL || argc == 3 ? put_array(t, argv[2], &words, &n) : SQLITE_OK;
    for (int i = 3; i < argc && rc == SQLITE_OK; i++, n++)
        rc = put_word(t, &words, argv[i]);
    if (rc == SQLITE_OK)
        rc = add_row(t, hf_buf_slice(&words), n);
    hf_buf_free(&words);
    preempt_resume(preemption);
    return rc;
}

/* ---- transactions -------------------------------------------------------------------------------- */

static void forget_rows(struct commands *c)
{
    if (c->rows.cap > HF_BUF_LARGE_BYTES)
        hf_buf_free(&c->rows);
    hf_buf_free(&c->events);
    c->has_joined = false;
    c->rows.len = c->savepoints.len = c->n_rows = 0;
}

static int on_forget(sqlite3_vtab *vtab)
{
    forget_rows(commands_of(vtab));
    return SQLITE_OK;
}

static int on_begin(sqlite3_vtab *vtab)
{
    forget_rows(commands_of(vtab));
    commands_of(vtab)->has_joined = true;
    return SQLITE_OK;
}

static int on_commit(sqlite3_vtab *vtab)
{
    struct commands *c = commands_of(vtab);

    hf_buf_move(&c->committed, &c->rows);
    c->n_committed += c->n_rows;
    if (c->events.len != 0)
        hf_buf_move(&c->committed_events, &c->events);
    return on_forget(vtab);
}

/* Level -1 is a SAVEPOINT that began the transaction. */
static int on_release(sqlite3_vtab *vtab, int level)
{
    struct commands *c = commands_of(vtab);
    size_t len = level > 0 ? (size_t)level * sizeof(struct mark) : 0;

    if (c->savepoints.len > len)
        c->savepoints.len = len;
    return SQLITE_OK;
}

/* Of the savepoints that were set before the first row, SQLite reports only the innermost. */
static int on_savepoint(sqlite3_vtab *vtab, int level)
{
    struct commands *c = commands_of(vtab);
    struct mark mark = {c->rows.len, c->events.len, c->n_rows};

    on_release(vtab, level);
    while (level >= 0 && c->savepoints.len <= (size_t)level * sizeof mark)
        hf_buf_put(&c->savepoints, &mark, sizeof mark);
    return SQLITE_OK;
}

static int on_rollback_to(sqlite3_vtab *vtab, int level)
{
    struct commands *c = commands_of(vtab);
    struct mark mark;

    if (level < 0)
        return on_begin(vtab);
    if ((size_t)level * sizeof mark < c->savepoints.len) {
        memcpy(&mark, c->savepoints.data + (size_t)level * sizeof mark, sizeof mark);
        c->rows.len = mark.len;
        c->n_rows = mark.n;
        c->events.len = mark.events_len;
    }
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
    .xCommit = on_commit,
    .xRollback = on_forget,
    .xSavepoint = on_savepoint,
    .xRelease = on_release,
    .xRollbackTo = on_rollback_to,
};

struct commands *commands_new(const struct hf_engine_caller *caller)
{
    struct commands *c = hf_calloc(1, sizeof *c);

    c->caller = caller;
    return c;
}

void commands_free(struct commands *c)
{
    hf_buf_free(&c->rows);
    hf_buf_free(&c->savepoints);
    hf_buf_free(&c->events);
    commands_drop(c);
    hf_free(c);
}

int commands_attach(struct commands *c, sqlite3 *db)
{
    c->db = db;
    forget_rows(c);
    return sqlite3_create_module(db, COMMANDS_TABLE, &module, c);
}

/* SQLite reports savepoints and the end of a transaction only after a statement of it has written to the table.
 * That is impossible if an imported table or view has its name, and the events are then omitted. */
int commands_add_events(struct commands *c, struct hf_slice events, bool is_in_transaction)
{
    int rc = SQLITE_OK;

    if (events.len != 0 && is_in_transaction && !c->has_joined)
        rc = sqlite3_exec(c->db, "DELETE FROM " COMMANDS_TABLE " WHERE 0", NULL, NULL, NULL);
    if (c->has_joined || !is_in_transaction)
        hf_buf_put(is_in_transaction ? &c->events : &c->committed_events, events.ptr, events.len);
    return rc == SQLITE_ERROR ? SQLITE_OK : rc;
}

int commands_add_rows(struct commands *c, struct hf_slice rows, struct hf_buf *error)
{
    struct hf_reader in = hf_reader(rows);
    int rc = SQLITE_OK;

    forget_rows(c);
    while (rc == SQLITE_OK && hf_reader_left(&in) != 0) {
        uint32_t n = hf_read_u32(&in);

        in.failed |= n == 0 || n > COMMANDS_WORDS_MAX + COMMANDS_ARGS || c->caller->command == NULL;
        rc = in.failed ? SQLITE_ERROR : put_row(c, &in, n, error);
    }
    if (in.failed)
        hf_buf_printf(error, "the rows are malformed");
    if (rc == SQLITE_OK) {
        hf_buf_move(&c->committed, &c->rows);
        c->n_committed += c->n_rows;
    }
    forget_rows(c);
    return rc;
}

size_t commands_event_bytes(const struct commands *c)
{
    return c->events.len + c->committed_events.len;
}

void commands_drop(struct commands *c)
{
    hf_buf_free(&c->committed_events);
    hf_buf_free(&c->committed);
    c->n_committed = 0;
}

bool commands_pending(const struct commands *c)
{
    return c->n_committed != 0 || c->committed_events.len != 0;
}

void commands_take(struct commands *c, struct hf_buf *out)
{
    if (c->committed_events.len != 0) {
        hf_buf_put_u32(out, 0);
        hf_buf_put_slice(out, hf_buf_slice(&c->committed_events));
        hf_buf_free(&c->committed_events);
    }
    hf_buf_move(out, &c->committed);
    c->n_committed = 0;
}
