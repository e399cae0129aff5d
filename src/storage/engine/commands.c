/* commands.c: the virtual table hf_commands. See commands.h. */
#include "engine/commands.h"

#include "base/mem.h"
#include "engine/preempt.h"
#include "engine/run.h"

#define SQLITE_CORE 1
#include <sqlite3ext.h>

struct commands {
    sqlite3 *db;
    const struct hf_engine_caller *caller;
    struct hf_buf rows; /* of the open transaction */
    size_t n_rows;
    struct hf_buf committed;
    size_t n_committed;
    struct hf_buf events, committed_events;
    bool has_joined; /* the open transaction */
};

struct table {
    struct hf_commands base;
    struct commands *commands;
    struct hf_buf words; /* of the row that is being inserted */
};

static struct commands *commands_of(sqlite3_vtab *vtab)
{
    return ((struct table *)vtab)->commands;
}

/* ---- inserting ----------------------------------------------------------------------------------- */

static int put_word(struct hf_commands *base, struct hf_slice word)
{
    struct hf_buf *words = &((struct table *)base)->words;

    if (words->len + word.len > COMMANDS_BYTES_MAX)
        return hf_commands_fail(base, SQLITE_TOOBIG, "%s", sqlite3_errstr(SQLITE_TOOBIG));
    hf_buf_put_slice(words, word);
    return SQLITE_OK;
}

static int put_words(struct commands *c, const struct hf_slice *words, size_t n, struct hf_buf *error)
{
    size_t start = c->rows.len;
    int rc = SQLITE_OK;

    if (!c->caller->command(c->caller->data, words, n, &c->rows, error)) {
        rc = SQLITE_ERROR;
    } else if (c->n_committed + c->n_rows >= COMMANDS_MAX || c->committed.len + c->rows.len > COMMANDS_BYTES_MAX) {
        hf_buf_printf(error, COMMANDS_TOO_MANY, COMMANDS_MAX, COMMANDS_BYTES_MAX);
        rc = SQLITE_TOOBIG;
    }
    if (rc == SQLITE_OK)
        c->n_rows++;
    else
        c->rows.len = start;
    return rc;
}

/* Takes the words of one row from `in`. */
static int put_row(struct commands *c, struct hf_reader *in, size_t n, struct hf_buf *error)
{
    struct hf_slice *words = hf_malloc((n + 1) * sizeof *words);
    int rc;

    for (size_t i = 0; i < n; i++)
        words[i] = hf_read_slice(in);
    rc = in->failed ? SQLITE_ERROR : put_words(c, words, n, error);
    hf_free(words);
    return rc;
}

int commands_add(struct commands *c, const struct hf_slice *words, size_t n, struct hf_buf *error)
{
    if (c->has_joined && c->caller->command != NULL)
        return put_words(c, words, n, error);
    hf_buf_printf(error, "commands cannot be run here");
    return SQLITE_ERROR;
}

static int on_update(sqlite3_vtab *vtab, int argc, sqlite3_value **argv, sqlite3_int64 *rowid)
{
    struct table *t = (struct table *)vtab;
    struct preemption *preemption;
    struct hf_buf error = {0};
    struct hf_reader in;
    uint32_t n = 0;
    int rc;

    *rowid = sqlite3_last_insert_rowid(t->commands->db);
    if (argc != 3 + COMMANDS_ARGS || t->commands->caller->command == NULL)
        return hf_commands_fail(&t->base, SQLITE_READONLY, "commands cannot be run here");
    preemption = preempt_suspend();
    t->base.rounds_reals = !t->commands->caller->has_number_level;
    t->base.has_rounded = false;
    rc = hf_commands_read(&t->base, argv, &n);
    if (t->base.has_rounded)
        run_notice(t->commands->caller,
                   "A REAL in a row of hf_commands will have up to 17 digits instead of 15. Where it names a key or a "
                   "member, use CAST(x AS TEXT).",
                   hf_slice_str("INSERT INTO hf_commands"));
    in = hf_reader(hf_buf_slice(&t->words));
    if (rc == SQLITE_OK && (rc = put_row(t->commands, &in, n, &error)) != SQLITE_OK)
        (void)hf_commands_fail(&t->base, rc, "%.*s", (int)error.len, (const char *)error.data);
    hf_buf_free(&error);
    hf_buf_free(&t->words);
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
    c->rows.len = c->n_rows = 0;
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
    return hf_commands_release(vtab, -1);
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

/* ---- connections --------------------------------------------------------------------------------- */

static int on_connect(sqlite3 *db, void *data, int argc, const char *const *argv, sqlite3_vtab **out, char **error)
{
#define OWN(name) .name = sqlite3_##name
    static const sqlite3_api_routines api = {
        OWN(bind_text),    OWN(clear_bindings), OWN(column_value), OWN(declare_vtab), OWN(errmsg),
        OWN(finalize),     OWN(free),           OWN(malloc),       OWN(mprintf),      OWN(prepare_v3),
        OWN(realloc64),    OWN(reset),          OWN(step),         OWN(value_blob),   OWN(value_bytes),
        OWN(value_double), OWN(value_text),     OWN(value_type),   OWN(vmprintf),     OWN(vtab_config),
    };
    struct commands *c = data;
    const struct table t = {{.api = &api,
                             .db = db,
                             .put_word = put_word,
                             .lengths = {&c->rows.len, &c->n_rows, &c->events.len},
                             .keeps_statement = true},
                            .commands = c};

    (void)argc, (void)error;
    /* A client's schema could declare a second table of this module, which would share the rows. */
    return sqlite3_stricmp(argv[2], COMMANDS_TABLE) == 0 ? hf_commands_connect(&t.base, sizeof t, out) : SQLITE_ERROR;
}

static const sqlite3_module module = {COMMANDS_METHODS,   .xConnect = on_connect, .xUpdate = on_update,
                                      .xBegin = on_begin, .xCommit = on_commit,   .xRollback = on_forget};

struct commands *commands_new(const struct hf_engine_caller *caller)
{
    struct commands *c = hf_calloc(1, sizeof *c);

    c->caller = caller;
    return c;
}

void commands_free(struct commands *c)
{
    hf_buf_free(&c->rows);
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
