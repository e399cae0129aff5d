/* extension_jump.c: a busy handler that does not return, as after a Timeout in Ruby. */
#include <setjmp.h>
#include <sqlite3.h>
#include <stddef.h>

int abandon(sqlite3 *db, const char *sql, int n_calls);

static jmp_buf out;

static int jump(void *n_calls, int count)
{
    if (count == *(int *)n_calls)
        longjmp(out, 1);
    return 1;
}

/* Returns whether the handler has left the statement. The connection must have no mutex. */
int abandon(sqlite3 *db, const char *sql, int n_calls)
{
    static sqlite3_stmt *s;

    if (sqlite3_prepare_v2(db, sql, -1, &s, NULL) != SQLITE_OK)
        return 0;
    sqlite3_busy_handler(db, jump, &n_calls);
    if (setjmp(out) == 0) {
        sqlite3_step(s);
        return 0;
    }
    sqlite3_finalize(s);
    return sqlite3_busy_handler(db, NULL, NULL) == SQLITE_OK;
}
