/* temp.h: the temporary files of one engine: SQLite's journals, sorted runs and temporary tables, and the pages of
 * large transactions. They have no name, share one limit, and leave room on the disk for the log and the store. */
#ifndef HF_ENGINE_TEMP_H
#define HF_ENGINE_TEMP_H

#include "base/fs.h"

struct temp_space {
    struct hf_fs *fs; /* NULL: files stay in memory */
    char *dir;
    uint64_t limit, used;
    uint64_t unchecked;   /* bytes charged since the free space was last checked */
    bool may_use_reserve; /* a write that has added no page, such as DELETE, may take half of the free space */
};

/* Accounts for more bytes on the disk. Returns HF_E_LIMIT or HF_E_NOSPC if they are not available. */
HF_MUST_CHECK int temp_charge(struct temp_space *space, uint64_t bytes);
/* Reports whether `bytes` more could be charged, and `other_bytes` written too, without using the reserve. */
bool temp_has_room(const struct temp_space *space, uint64_t bytes, uint64_t other_bytes);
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
