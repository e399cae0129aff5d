/* journal.c: the rollback journal. SQLite needs it for ROLLBACK and savepoints. It is never needed for recovery,
 * because only a commit changes the database. */
#include "extension/file_state.h"

#include "base/util.h"

struct journal {
    sqlite3_file base;
    struct file *database; /* NULL if the program's own VFS wraps it */
    struct spill spill;
};
static_assert(sizeof(struct journal) <= FILE_HANDLE_BYTES, "a journal fits into SQLite's handle");

static struct spill *spill_of(sqlite3_file *handle)
{
    return &((struct journal *)handle)->spill;
}

static int checked(sqlite3_file *handle, int rc)
{
    struct file *f = ((struct journal *)handle)->database;

    return f != NULL ? file_check_draft(f, rc) : rc;
}

static int journal_close(sqlite3_file *handle)
{
    spill_clear(spill_of(handle));
    return SQLITE_OK;
}

static int journal_read(sqlite3_file *handle, void *out, int amount, sqlite3_int64 offset)
{
    struct file *f = ((struct journal *)handle)->database;
    struct spill *s = spill_of(handle);
    uint64_t at = (uint64_t)offset;
    size_t wanted = (size_t)amount, n = at < s->size ? (size_t)hf_min_u64(wanted, s->size - at) : 0;
    int rc = checked(handle, spill_read(s, at, out, n));

    if (f != NULL && amount > 1) /* commit.c reads the first byte */
        f->is_rolling_back = true;
    memset((uint8_t *)out + n, 0, wanted - n);
    return rc == SQLITE_OK && n < wanted ? SQLITE_IOERR_SHORT_READ : rc;
}

static int journal_write(sqlite3_file *handle, const void *bytes, int amount, sqlite3_int64 offset)
{
    struct file *f = ((struct journal *)handle)->database;
    int rc = SQLITE_OK;

    if (f != NULL && amount == PAGE_STRIDE && offset != 0) { /* a page is about to be changed */
        f->is_rolling_back = false;
        rc = foresight_check_writer(f);
    }
    return rc != SQLITE_OK ? rc
                           : checked(handle, spill_write(spill_of(handle), (uint64_t)offset, bytes, (size_t)amount));
}

static int journal_truncate(sqlite3_file *handle, sqlite3_int64 size)
{
    return checked(handle, spill_truncate(spill_of(handle), (uint64_t)size));
}

static int journal_size(sqlite3_file *handle, sqlite3_int64 *out)
{
    *out = (sqlite3_int64)spill_of(handle)->size;
    return SQLITE_OK;
}

static int journal_control(sqlite3_file *handle, int op, void *argument)
{
    (void)handle;
    (void)op;
    (void)argument;
    return SQLITE_NOTFOUND;
}

static const sqlite3_io_methods methods = {
    .iVersion = 1,
    .xClose = journal_close,
    .xRead = journal_read,
    .xWrite = journal_write,
    .xTruncate = journal_truncate,
    .xSync = file_ignore,
    .xFileSize = journal_size,
    .xLock = file_ignore,
    .xUnlock = file_ignore,
    .xCheckReservedLock = file_is_reserved,
    .xFileControl = journal_control,
    .xSectorSize = file_sector_size,
    .xDeviceCharacteristics = file_characteristics,
};

int file_open_journal(const struct host *host, const char *name, sqlite3_file *out, int flags, int *out_flags)
{
    struct file *database = file_from(host->api->database_file_object(name));

    *(struct journal *)out = (struct journal){.base.pMethods = &methods, .database = database, .spill.host = host};
    if (out_flags != NULL)
        *out_flags = flags;
    return SQLITE_OK;
}
