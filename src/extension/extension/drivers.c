/* drivers.c: with a local file, commits and reads seldom fail, so many drivers mishandle such failures.
 *
 * SQLite rolls a transaction back by itself after SQLITE_IOERR or SQLITE_FULL. A driver that does not notice would
 * commit each statement of a later transaction alone, or never commit it (R723). Other drivers do not report the error
 * at all (R876). */
#include "extension/file_state.h"

#include <dlfcn.h>

#define PHP_REPORTS_FAILED_FETCH 80500u
#define PYTHON_HAS_AUTOCOMMIT    0x030c0000ul

/* ---- recognizing a driver ------------------------------------------------------------------------------ */

/* Returns a statement of the program with this verb, or NULL. */
static sqlite3_stmt *find_statement(const struct file *f, const char *verb, bool is_running)
{
    const sqlite3_api_routines *api = f->host->api;
    sqlite3_stmt *s = NULL;

    if (is_running && f->returning.stage == RETURNING_COMMITS) /* that COMMIT is the extension's own */
        return NULL;
    while (f->db != NULL && (s = api->next_stmt(*f->db, s)) != NULL)
        if ((!is_running || api->stmt_busy(s)) && file_has_verb(f, s, verb))
            break;
    return s;
}

/* `out` points to a pointer to a function. */
static bool find_function(const char *name, void *out)
{
    void *symbol = dlsym(RTLD_DEFAULT, name);

    memcpy(out, (const void *)&symbol, sizeof symbol);
    return symbol != NULL;
}

static bool has_pdo(void)
{
    return dlsym(RTLD_DEFAULT, "php_pdo_register_driver") != NULL;
}

static bool has_java(void)
{
    return dlsym(RTLD_DEFAULT, "JNI_CreateJavaVM") != NULL;
}

/* With autocommit=False, a connection is in a transaction from the start. A program's own BEGIN would be cached. */
static bool is_python_without_autocommit(const struct file *f)
{
    const unsigned long *version = dlsym(RTLD_DEFAULT, "Py_Version");

    return version != NULL && *version >= PYTHON_HAS_AUTOCOMMIT && !f->was_autocommit &&
           find_statement(f, "BEGIN", false) == NULL;
}

/* A program that sends no ROLLBACK after the error may know that its transaction has ended, as Go's pool does. Its
 * statements are then the same as those of one that does not, so only the driver tells them apart. */
static enum belief guess_belief(const struct file *f)
{
    sqlite3_stmt *commit = find_statement(f, "COMMIT", true);
    const char *sql = commit != NULL ? f->host->api->sql(commit) : NULL;

    if ((has_java() && (sql == NULL || strcmp(sql, "commit;") == 0)) || is_python_without_autocommit(f))
        return BELIEF_OPEN;
    /* PDO notices the rollback from PHP 8.4 on, but Laravel counts its transactions itself. */
    return has_pdo() && (sql == NULL || strcmp(sql, "COMMIT") == 0) ? BELIEF_NESTED : BELIEF_UNKNOWN;
}

/* ---- the driver's ROLLBACK succeeds -------------------------------------------------------------------- */

static bool is_rollback(const struct file *f, sqlite3_stmt *s)
{
    return file_has_verb(f, s, "ROLLBACK") && f->host->api->strlike("% TO %", f->host->api->sql(s), 0) != 0;
}

/* Runs before each statement. SQLite would answer ROLLBACK with an error, after which most drivers neither begin their
 * next transaction nor forget the last one. */
static int on_statement(unsigned event, void *data, void *statement, void *text)
{
    const struct host *host = data;
    sqlite3 *db = host->api->db_handle(statement);
    bool rolls_back = false, is_pending = false;
    const char *schema;

    (void)event, (void)text;
    for (int i = 0; (schema = host->api->db_name(db, i)) != NULL; i++) {
        struct file *f = file_of(host, db, schema);

        if (f == NULL || f->belief == BELIEF_RIGHT)
            continue;
        rolls_back = is_rollback(f, statement);
        if (rolls_back || file_has_verb(f, statement, "BEGIN"))
            f->belief = BELIEF_RIGHT;
        is_pending |= f->belief != BELIEF_RIGHT;
    }
    if (!is_pending)
        (void)host->api->trace_v2(db, 0, NULL, NULL);
    if (rolls_back && host->api->get_autocommit(db))
        (void)host->api->exec(db, "BEGIN", NULL, NULL, NULL);
    return 0;
}

/* SQLite has one trace callback for a connection, and cannot return it. That of the program is therefore lost. */
static void watch_statements(const struct file *f)
{
    if (f->host->api->trace_v2 != NULL)
        (void)f->host->api->trace_v2(*f->db, f->belief != BELIEF_RIGHT ? SQLITE_TRACE_STMT : 0, on_statement,
                                     (void *)(uintptr_t)f->host);
}

static void note_rollback(struct file *f)
{
    f->belief = guess_belief(f);
    watch_statements(f);
}

/* ---- errors that a driver does not report -------------------------------------------------------------- */

/* Before PHP 8.5, PDO's fetchAll takes an error for the end of the rows, and a request that only reads would never
 * learn of it. The exception takes effect when that function returns, like one from an SQL function written in PHP.
 * The message is SQLite's, because Laravel repeats a statement whose error mentions a lost connection. */
static void throw_in_fetch_all(const struct file *f, int code)
{
    unsigned (*version)(void); /* since PHP 8.3 */
    const char *(*running)(void);
    void *(*pdo_exception)(void);
    void *(*thread_state)(void); /* returns NULL in a thread that does not run PHP */
    void *(*php_throw)(void *type, const char *message, intptr_t code);
    const char *name;

    if (!find_function("php_pdo_get_exception", (void *)&pdo_exception) ||
        (find_function("tsrm_get_ls_cache", (void *)&thread_state) && thread_state() == NULL) ||
        (find_function("php_version_id", (void *)&version) && version() >= PHP_REPORTS_FAILED_FETCH))
        return;
    name = find_function("get_active_function_name", (void *)&running) ? running() : NULL;
    if (name != NULL && strcmp(name, "fetchAll") == 0 && find_function("zend_throw_exception", (void *)&php_throw))
        (void)php_throw(pdo_exception(), f->host->api->errstr(code), code);
}

/* ---- a failed statement leaves its transaction open ---------------------------------------------------- */

int drivers_keep_transaction(const struct file *f, int rc)
{
    return (rc & 0xff) == SQLITE_IOERR && f->db != NULL && !f->host->api->get_autocommit(*f->db) ? SQLITE_ABORT : rc;
}

/* The transaction must not commit, even after a query, in which a module can lose buffered changes. A write can leave a
 * tree half changed, so query_only prevents further writes, as SQLite does after SQLITE_CORRUPT. Only SQLite's rollback
 * can prevent the commit of another file. */
int drivers_fail_read(struct file *f, int rc)
{
    bool is_writing = f->db != NULL && file_running_write(f) != NULL;

    f->has_failed_read = true;
    if (drivers_keep_transaction(f, rc) == rc)
        return rc;
    if (!is_writing)
        return SQLITE_ABORT;
    if (!f->is_query_only && f->stage == WRITE_OPEN && !commit_writes_another_file(f, true))
        f->is_query_only = pragmas_compile(f, "PRAGMA query_only = 1");
    if (f->is_query_only)
        return SQLITE_ABORT;
    note_rollback(f);
    return rc;
}

void drivers_end_transaction(struct file *f)
{
    if (f->is_query_only)
        f->is_query_only = !pragmas_compile(f, "PRAGMA query_only = 0");
}

/* ---- the writes that a driver would misreport ---------------------------------------------------------- */

/* JDBC also misses the failure of the BEGIN that follows each of its commits. */
void drivers_note_failure(struct file *f, int code)
{
    sqlite3_stmt *begin = (code & 0xff) == SQLITE_IOERR ? find_statement(f, "BEGIN", true) : NULL;
    bool ends_write =
        code == SQLITE_INTERRUPT && !f->host->api->get_autocommit(*f->db) && file_running_write(f) != NULL;

    if (ends_write || find_statement(f, "COMMIT", true) != NULL || find_statement(f, "END", true) != NULL ||
        (begin != NULL && strncmp(f->host->api->sql(begin), "begin ", 6) == 0 && has_java()))
        note_rollback(f);
    throw_in_fetch_all(f, code);
}

static int refuse(struct file *f, int code)
{
    return file_fail(f, code,
                     "the write had no effect: the driver has missed the end of a failed transaction; roll that back "
                     "first, or open a new connection");
}

int drivers_check_write(struct file *f)
{
    bool is_alone = f->host->api->get_autocommit(*f->db) && find_statement(f, "BEGIN", true) == NULL;

    return f->belief == (is_alone ? BELIEF_OPEN : BELIEF_NESTED) ? refuse(f, SQLITE_ABORT) : SQLITE_OK;
}

/* A savepoint can also begin a transaction, which its RELEASE would commit alone. */
int drivers_check_commit(struct file *f)
{
    if (f->belief != BELIEF_RIGHT && find_statement(f, "COMMIT", true) != NULL)
        f->belief = BELIEF_RIGHT;
    return f->belief == BELIEF_OPEN ? refuse(f, SQLITE_IOERR_WRITE) : SQLITE_OK;
}
