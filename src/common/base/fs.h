/* fs.h: the file operations on which durability depends, as a table of functions, so that the simulator can lose, tear,
 * delay and fail them. Used by the journal, the small metadata files and, through a VFS in the simulator, SQLite.
 *
 * Any thread may call these functions, but only one thread at a time may use a file. They return 0 or a negative
 * hf_err, and distinguish HF_E_NOSPC from HF_E_IO. */
#ifndef HF_BASE_FS_H
#define HF_BASE_FS_H

#include "base/buf.h"
#include "base/err.h"

#include <stddef.h>
#include <stdint.h>

struct hf_file; /* opaque */

enum hf_fs_flags {
    HF_FS_READ = 0,         /* read only */
    HF_FS_WRITE = 1 << 0,   /* read and write */
    HF_FS_CREATE = 1 << 1,  /* create if missing */
    HF_FS_EXCL = 1 << 2,    /* with CREATE: HF_E_EXISTS if the file exists */
    HF_FS_PRIVATE = 1 << 3, /* with CREATE: only the owner may read a new file */
};

struct hf_fs {
    HF_MUST_CHECK int (*open)(struct hf_fs *fs, const char *path, int flags, struct hf_file **out);
    void (*close)(struct hf_fs *fs, struct hf_file *f);
    /* Reads n bytes, or fewer at the end of the file, and stores the number in *got. */
    HF_MUST_CHECK int (*read)(struct hf_fs *fs, struct hf_file *f, uint64_t offset, void *buf, size_t n, size_t *got);
    /* Writes all n bytes or fails; after a failure any part may have been written. */
    HF_MUST_CHECK int (*write)(struct hf_fs *fs, struct hf_file *f, uint64_t offset, const void *buf, size_t n);
    /* Makes the data and the size durable (fdatasync). Callers must stop after a failure and never retry, because the
     * data may already be lost. */
    HF_MUST_CHECK int (*sync)(struct hf_fs *fs, struct hf_file *f);
    HF_MUST_CHECK int (*truncate)(struct hf_fs *fs, struct hf_file *f, uint64_t size);
    /* Allocates blocks for [0, size) and extends the file with zeros (posix_fallocate). */
    HF_MUST_CHECK int (*allocate)(struct hf_fs *fs, struct hf_file *f, uint64_t size);
    HF_MUST_CHECK int (*size)(struct hf_fs *fs, struct hf_file *f, uint64_t *out);
    /* Takes an exclusive advisory lock until the file is closed. Returns HF_E_LOCKED if another process holds it. */
    HF_MUST_CHECK int (*lock)(struct hf_fs *fs, struct hf_file *f);

    HF_MUST_CHECK int (*mkdir)(struct hf_fs *fs, const char *path);                  /* HF_E_EXISTS */
    HF_MUST_CHECK int (*rename)(struct hf_fs *fs, const char *from, const char *to); /* replaces `to` */
    HF_MUST_CHECK int (*unlink)(struct hf_fs *fs, const char *path);                 /* HF_E_NOENT */
    HF_MUST_CHECK int (*sync_dir)(struct hf_fs *fs, const char *path);               /* makes the entries durable */
    /* Calls cb for each name in the directory except . and .., in byte order (implementations sort). */
    HF_MUST_CHECK int (*list)(struct hf_fs *fs, const char *path, void (*cb)(void *data, const char *name), void *data);
    HF_MUST_CHECK int (*free_bytes)(struct hf_fs *fs, const char *path, uint64_t *out); /* for this user */

    /* For directories that several machines share. */
    /* Creates and opens a file in `dir` whose name no other call has used or will use. Only its owner may read it,
     * and the group if is_for_group is set. The caller frees *path. */
    HF_MUST_CHECK int (*create_unique)(struct hf_fs *fs, const char *dir, bool is_for_group, char **path,
                                       struct hf_file **out);
    /* Renames atomically unless `to` exists (HF_E_EXISTS). A crash may leave both names. */
    HF_MUST_CHECK int (*rename_new)(struct hf_fs *fs, const char *from, const char *to);
    HF_MUST_CHECK int (*rmdir)(struct hf_fs *fs, const char *path); /* fails unless it is empty */
    /* Like list, but in any order and with constant memory. */
    HF_MUST_CHECK int (*scan)(struct hf_fs *fs, const char *path, void (*cb)(void *data, const char *name, bool is_dir),
                              void *data);
};

/* Replaces a small file atomically: writes `path`.tmp, syncs it, renames it and syncs the directory. */
HF_MUST_CHECK int hf_fs_replace(struct hf_fs *fs, const char *path, struct hf_slice content);
/* The same for a file that only its owner may read. */
HF_MUST_CHECK int hf_fs_replace_private(struct hf_fs *fs, const char *path, struct hf_slice content);
/* Appends a whole file to out. */
HF_MUST_CHECK int hf_fs_read_all(struct hf_fs *fs, const char *path, size_t n_max, struct hf_buf *out);
/* Like hf_fs_replace, but appends a CRC-32C trailer that hf_fs_read_small verifies. */
HF_MUST_CHECK int hf_fs_write_small(struct hf_fs *fs, const char *path, const void *data, size_t n);
/* Reads such a file of at most n_max bytes. The caller frees *out. Errors include HF_E_NOENT and HF_E_CORRUPT. */
HF_MUST_CHECK int hf_fs_read_small(struct hf_fs *fs, const char *path, size_t n_max, uint8_t **out, size_t *n);

/* Deletes a possibly large file that is not open elsewhere, after truncating it in steps. Freeing a gigabyte at once
 * can delay the syncs of other files by 200 ms. */
HF_MUST_CHECK int hf_fs_unlink_large(struct hf_fs *fs, const char *path);
/* Performs one such step. Returns false if the file has at most `bytes` left or an error occurred; the caller should
 * then unlink it. */
bool hf_fs_shrink(struct hf_fs *fs, const char *path, uint64_t bytes);

#endif
