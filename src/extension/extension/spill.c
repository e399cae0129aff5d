/* spill.c: a private file. See spill.h. */
#include "extension/spill.h"

#include "base/util.h"

#include <stdlib.h>
#include <unistd.h>

#define MEMORY_BYTES (UINT64_C(2) << 20)
#define REST_FLAGS                                                                                                     \
    (SQLITE_OPEN_TEMP_JOURNAL | SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_EXCLUSIVE |                   \
     SQLITE_OPEN_DELETEONCLOSE)

static void close_rest(struct spill *s)
{
    if (s->rest != NULL && s->rest->pMethods != NULL)
        s->rest->pMethods->xClose(s->rest);
    free(s->rest);
    s->rest = NULL;
}

static int open_rest(struct spill *s)
{
    sqlite3_vfs *local = s->host->local;
    int flags;

    if (s->rest != NULL)
        return s->owner == getpid() ? SQLITE_OK : SQLITE_IOERR_ACCESS;
    s->rest = calloc(1, (size_t)local->szOsFile);
    if (s->rest == NULL)
        return SQLITE_IOERR_NOMEM;
    s->owner = getpid();
    if (local->xOpen(local, NULL, s->rest, REST_FLAGS, &flags) == SQLITE_OK)
        return SQLITE_OK;
    close_rest(s);
    return SQLITE_IOERR_GETTEMPPATH;
}

static size_t part_in_memory(uint64_t offset, size_t n)
{
    return offset < MEMORY_BYTES ? (size_t)hf_min_u64(n, MEMORY_BYTES - offset) : 0;
}

int spill_read(struct spill *s, uint64_t offset, void *out, size_t n)
{
    size_t first = part_in_memory(offset, n);
    int rc = SQLITE_OK;

    if (first != 0)
        memcpy(out, s->memory.data + offset, first);
    if (first == n || (rc = open_rest(s)) != SQLITE_OK)
        return rc;
    rc = s->rest->pMethods->xRead(s->rest, (uint8_t *)out + first, (int)(n - first),
                                  (int64_t)(offset + first - MEMORY_BYTES));
    return rc == SQLITE_IOERR_SHORT_READ ? SQLITE_IOERR_READ : rc;
}

static bool extend(struct bytes *b, size_t len)
{
    size_t before = b->len;

    if (len <= before)
        return true;
    if (bytes_append(b, len - before) == NULL) {
        bytes_truncate(b, before);
        return false;
    }
    memset(b->data + before, 0, len - before);
    return true;
}

int spill_write(struct spill *s, uint64_t offset, const void *bytes, size_t n)
{
    size_t first = part_in_memory(offset, n);
    int rc = SQLITE_OK;

    if (!extend(&s->memory, (size_t)hf_min_u64(offset + n, MEMORY_BYTES)))
        return SQLITE_IOERR_NOMEM;
    if (first != 0)
        memcpy(s->memory.data + offset, bytes, first);
    if (first < n && (rc = open_rest(s)) == SQLITE_OK)
        rc = s->rest->pMethods->xWrite(s->rest, (const uint8_t *)bytes + first, (int)(n - first),
                                       (int64_t)(offset + first - MEMORY_BYTES));
    if (rc == SQLITE_OK && offset + n > s->size)
        s->size = offset + n;
    return rc;
}

int spill_truncate(struct spill *s, uint64_t size)
{
    int rc;

    if (size >= s->size)
        return SQLITE_OK;
    s->size = size;
    if (size <= MEMORY_BYTES) {
        close_rest(s);
        bytes_truncate(&s->memory, (size_t)size);
        return SQLITE_OK;
    }
    rc = open_rest(s);
    return rc != SQLITE_OK ? rc : s->rest->pMethods->xTruncate(s->rest, (int64_t)(size - MEMORY_BYTES));
}

void spill_clear(struct spill *s)
{
    close_rest(s);
    bytes_free(&s->memory);
    s->size = 0;
}
