/* temp.h: the temporary files of one engine: SQLite's journals, sorted runs and temporary tables, and the pages of
 * large transactions. They have no name, share one limit, and leave so much room on the disk that the node does not
 * refuse other writes because of them. */
#ifndef HF_ENGINE_TEMP_H
#define HF_ENGINE_TEMP_H

#include "base/fs.h"
#include "base/sql_limits.h"

#define TEMP_NO_SPACE "not enough disk space for temporary files; see min-free-disk and disk-reserve-for-keys"

struct temp_space {
    struct hf_fs *fs; /* NULL: files stay in memory */
    char *dir;
    bool adds_no_page; /* the writer's current request, so far */
    bool only_removes; /* its transaction consists of DELETE and DROP */
    /* private */
    uint64_t limit, used;
    uint64_t low_bytes, short_bytes; /* the free space below which all writes, or those of topics and tables, fail */
    uint64_t user, counted;          /* the part of `used` that is in the tally of the process */
    uint64_t yield_bytes;            /* the free space below which the files must go; 0 = none */
    uint64_t checked_ms;
};

/* Call it before each request. */
void temp_begin(struct temp_space *space, const struct hf_sql_limits *limits, uint64_t user);
/* The files that exist now belong to transactions that have ended, so they are no reason to end another one. */
static inline void temp_end_transaction(struct temp_space *space)
{
    space->yield_bytes = 0;
}
/* Reports whether other data has grown so much that the transaction must end and release its files. */
bool temp_must_yield(struct temp_space *space, uint64_t now_ms);
/* Accounts for more bytes on the disk. Returns HF_E_LIMIT or HF_E_NOSPC if they are not available. */
HF_MUST_CHECK int temp_charge(struct temp_space *space, uint64_t bytes);
/* Reports whether `bytes` more could be charged, and `other_bytes` written too, without using the reserve. */
bool temp_has_room(const struct temp_space *space, uint64_t bytes, uint64_t other_bytes);
/* Reports whether the store can receive this many bytes from the files, which remain until it has them all. */
bool temp_can_store(const struct temp_space *space, uint64_t bytes);
/* Creates a file whose bytes the caller charges. */
HF_MUST_CHECK int temp_create(struct temp_space *space, struct hf_file **out);
/* Closes such a file, which may be NULL, and returns its charge. */
void temp_destroy(struct temp_space *space, struct hf_file *file, uint64_t size, uint64_t charged);

/* A file that stays in memory while it is small. A zeroed one is empty. */
struct temp_file {
    struct hf_buf memory;
    struct hf_file *file;
    uint64_t size; /* charged once there is a file */
};

/* Stores the number of bytes before the end of the file in *got. */
HF_MUST_CHECK int temp_read(struct temp_space *space, struct temp_file *t, uint64_t offset, void *out, size_t n,
                            size_t *got);
HF_MUST_CHECK int temp_write(struct temp_space *space, struct temp_file *t, uint64_t offset, const void *bytes,
                             size_t n);
HF_MUST_CHECK int temp_truncate(struct temp_space *space, struct temp_file *t, uint64_t size);
/* Empties the file. The caller frees or reuses t->memory. */
void temp_clear(struct temp_space *space, struct temp_file *t);

#endif
