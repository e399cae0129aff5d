/* interrupt.c: whether the program has called sqlite3_interrupt. */
#include "extension/file_state.h"

#define HAS_IS_INTERRUPTED 3041000

/* Earlier releases report the flag only by failing a statement, and one that the library ran could clear it. Their
 * sqlite3_interrupt sets one byte of the connection, so a spare connection shows which. Returns 0 on failure. */
static size_t find_flag(const sqlite3_api_routines *api)
{
    uint8_t before[CONNECTION_BYTES];
    sqlite3 *db = NULL;
    size_t size = 0, at = 0;

    if (api->open(":memory:", &db) == SQLITE_OK && api->msize(db) <= sizeof before) {
        size = api->msize(db);
        memcpy(before, db, size);
        api->interruptx(db);
    }
    while (at < size && before[at] == ((const uint8_t *)db)[at])
        at++;
    (void)api->close(db);
    return at < size ? at : 0;
}

static bool is_flag_set(const struct file *f)
{
    static thread_local const sqlite3_api_routines *known;
    static thread_local size_t offset;
    const sqlite3_api_routines *api = f->host->api;
    int (*is_interrupted)(sqlite3 *);

    if (api->libversion_number() >= HAS_IS_INTERRUPTED) {
        /* The header may end with db_name, which value_encoding and is_interrupted follow. */
        memcpy((void *)&is_interrupted,
               (const char *)api + offsetof(sqlite3_api_routines, db_name) + 2 * sizeof is_interrupted,
               sizeof is_interrupted);
        return is_interrupted(*f->db) != 0;
    }
    if (known != api && (offset = find_flag(api)) == 0) {
        known = NULL;
        return false;
    }
    known = api;
    return __atomic_load_n((const uint8_t *)*f->db + offset, __ATOMIC_RELAXED) != 0;
}

static bool has_running_statement(const struct file *f)
{
    sqlite3_stmt *s = NULL;

    while ((s = f->host->api->next_stmt(*f->db, s)) != NULL && !f->host->api->stmt_busy(s))
        continue;
    return s != NULL;
}

void interrupt_begin(struct file *f)
{
    f->has_old_interrupt = is_flag_set(f);
}

bool interrupt_is_due(void *file)
{
    const struct file *f = file;

    return f->db != NULL && is_flag_set(f) && (!f->has_old_interrupt || has_running_statement(f));
}
