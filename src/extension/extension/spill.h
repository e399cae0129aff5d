/* spill.h: a private file whose beginning is in memory, and whose rest is in one of SQLite's temporary files. Results
 * are SQLite's codes. A child of fork() cannot access the rest, because its parent still uses that file. */
#ifndef HF_EXTENSION_SPILL_H
#define HF_EXTENSION_SPILL_H

#include "extension/bytes.h"
#include "extension/host.h"

#include <sys/types.h>

/* It is empty if only `host` is set. */
struct spill {
    const struct host *host;
    uint64_t size;
    struct bytes memory;
    sqlite3_file *rest;
    pid_t owner; /* of `rest` */
};

/* The range must be within the size. */
int spill_read(struct spill *s, uint64_t offset, void *out, size_t n);
/* `n` is at most 64 KiB. A gap before `offset` contains zeros. */
int spill_write(struct spill *s, uint64_t offset, const void *bytes, size_t n);
/* Never extends the file. */
int spill_truncate(struct spill *s, uint64_t size);
/* Empties the file, and releases its resources. */
void spill_clear(struct spill *s);

#endif
