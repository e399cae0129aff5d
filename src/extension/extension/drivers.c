/* drivers.c: SQLite rolls a transaction back by itself after SQLITE_IOERR, and some drivers do not notice. They would
 * then commit each statement of a later transaction alone, or never commit it (R723). */
#include "extension/file_state.h"

#include <dlfcn.h>
#include <strings.h>

#define PHP_NOTICES_ROLLBACK 80400u

/* ---- a failed statement leaves its transaction open ---------------------------------------------------- */

int drivers_keep_transaction(const struct file *f, int rc)
{
    return (rc & 0xff) == SQLITE_IOERR && f->db != NULL && !f->host->api->get_autocommit(*f->db) ? SQLITE_ABORT : rc;
}

static bool is_writing(const struct file *f)
{
    const sqlite3_api_routines *api = f->host->api;

    for (sqlite3_stmt *s = NULL; (s = api->next_stmt(*f->db, s)) != NULL;)
        if (api->stmt_busy(s) && !api->stmt_readonly(s))
            return true;
    return false;
}

/* The transaction must not commit, even after a query, in which a module can lose buffered changes. A write can leave a
 * tree half changed, so query_only prevents further writes, as SQLite does after SQLITE_CORRUPT. Only SQLite's rollback
 * can prevent the commit of another file. */
int drivers_fail_read(struct file *f, int rc)
{
    f->has_failed_read = true;
    if (drivers_keep_transaction(f, rc) == rc)
        return rc;
    if (!is_writing(f))
        return SQLITE_ABORT;
    if (!f->is_query_only && f->stage == WRITE_OPEN && !commit_writes_another_file(f, true))
        f->is_query_only = pragmas_compile(f, "PRAGMA query_only = 1");
    return f->is_query_only ? SQLITE_ABORT : rc;
}

void drivers_end_transaction(struct file *f)
{
    if (f->is_query_only)
        f->is_query_only = !pragmas_compile(f, "PRAGMA query_only = 0");
}

/* ---- a failed commit cannot leave it open -------------------------------------------------------------- */

/* Returns the text of a running statement with this verb, or an empty one. */
static const char *find_running(const struct file *f, const char *verb)
{
    const sqlite3_api_routines *api = f->host->api;

    for (sqlite3_stmt *s = NULL; f->db != NULL && (s = api->next_stmt(*f->db, s)) != NULL;) {
        const char *sql = api->stmt_busy(s) ? api->sql(s) : NULL;

        if (sql != NULL && strncasecmp(sql, verb, strlen(verb)) == 0)
            return sql;
    }
    return "";
}

static bool has_old_pdo(void)
{
    void *symbol = dlsym(RTLD_DEFAULT, "php_version_id"); /* since PHP 8.3 */
    unsigned (*version)(void);

    memcpy((void *)&version, (const void *)&symbol, sizeof version);
    return dlsym(RTLD_DEFAULT, "php_pdo_register_driver") != NULL &&
           (version == NULL || version() < PHP_NOTICES_ROLLBACK);
}

/* The same statements are correct with other drivers, so these two are recognized by their runtime and spelling.
 * JDBC also misses the failure of the BEGIN that follows each of its commits. */
void drivers_note_failure(struct file *f, int code)
{
    const char *sql = find_running(f, "COMMIT");
    bool is_lost_begin = (code & 0xff) == SQLITE_IOERR && strncmp(find_running(f, "BEGIN"), "begin ", 6) == 0;

    if ((strcmp(sql, "commit;") == 0 || is_lost_begin) && dlsym(RTLD_DEFAULT, "JNI_CreateJavaVM") != NULL)
        f->unaware = DRIVER_JDBC;
    else if (strcmp(sql, "COMMIT") == 0 && has_old_pdo())
        f->unaware = DRIVER_PDO;
}

static int refuse(struct file *f, int code)
{
    return file_fail(f, code,
                     "the transaction had no effect: the driver has missed the end of an earlier one; open a "
                     "new connection");
}

/* PDO sends no further BEGIN, so this transaction is a savepoint that the program considers nested. */
int drivers_check_write(struct file *f)
{
    return f->unaware == DRIVER_PDO && !f->host->api->get_autocommit(*f->db) ? refuse(f, SQLITE_ABORT) : SQLITE_OK;
}

int drivers_check_commit(struct file *f)
{
    if (f->unaware != DRIVER_NONE && *find_running(f, "COMMIT") != '\0')
        f->unaware = DRIVER_NONE;
    return f->unaware == DRIVER_JDBC ? refuse(f, SQLITE_IOERR_WRITE) : SQLITE_OK;
}
