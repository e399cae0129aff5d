/* backup_file.h: the backup file. In format version 1, the zstd program alone can read it:
 *
 *   skippable frame 0x184D2A50   u32 magic, u32 n, n bytes: the header, one JSON object (see below)
 *   one zstd frame               the SQLite database, byte for byte, with content size and content checksum
 *   skippable frame 0x184D2A51   u32 magic, u32 n, n bytes: one JSON object with "database_bytes",
 *                                "database_xxh3_128", "file_bytes" and "file_xxh3_128" (canonical XXH3-128 in hex;
 *                                "file" is everything before this frame), in this order, without spaces, and a line
 *                                feed. No other spelling is accepted, because no checksum covers these bytes
 *
 * Nothing follows, so `zstd -dc FILE` yields the database. The header has the members "holdfast_backup" (the format
 * version, 1), "index", "term", "level", "bytes", "digest" and "history" (both hex; "history" is optional),
 * "cluster_id", "node_id", "created_at" (UTC) and "holdfast_version".
 *
 * Format 2 is used only for a state that has segments. Its header adds "records" ("none", "local" or "all"),
 * "record_bytes" and "remote_segments", and these frames follow the database:
 *
 *   skippable frames 0x184D2A52  u32 magic, u32 n, n bytes: one zstd frame with the next 1 byte to 4 MiB of the blocks,
 *                                which are concatenated in the order of the database's segment table
 *
 * An encrypted backup is such a file, sealed as a whole (cipher.h) with the context "backup". */
#ifndef HF_DATA_BACKUP_FILE_H
#define HF_DATA_BACKUP_FILE_H

#include "cipher/cipher.h"
#include "command/operation.h"
#include "tool/tools.h"

struct hf_backup_info {
    uint64_t index, term, level, bytes, node_id;
    char digest[33], history[33]; /* hex; history may be "" */
    char cluster_id[40], created_at[24], version[32];
    char key_id[HF_KEY_ID_SIZE]; /* "" = not encrypted; hf_backup_create ignores it */
    enum hf_backup_records records;
    uint64_t record_bytes;
    uint64_t n_remote; /* segments that HF_BACKUP_LOCAL_RECORDS has left in the tier */
};

/* Receives bytes in order. `write` returns 0, or a negative number with a reason. */
struct hf_backup_sink {
    void *data;
    int (*write)(void *data, const void *bytes, size_t n, char *why, size_t why_size);
};

/* ---- encryption ---------------------------------------------------------------------------------------- */

/* Handles the option --key-file; NULL has no effect. All backups that this process then writes are encrypted, and all
 * that it reads must be. Prints an error and returns false if the file cannot be used. */
bool hf_backup_use_key_file(const char *path);
/* The ID of the key that encrypts, or NULL. */
const char *hf_backup_key_id(void);
/* The directory for temporary files, given the option --tmp; NULL = next to the backup. With a key file it is never
 * NULL, because the place of an encrypted backup may not be trusted with its content. */
const char *hf_backup_tmp(const char *tmp);

/* ---- writing ------------------------------------------------------------------------------------------- */

struct hf_backup_writer;

/* Creates PATH.part. An incomplete file of that name is overwritten, a complete one is renamed to PATH.part.old, and
 * one that another process is writing is an error. Returns 0, or -1 with a reason in `why`. */
int hf_backup_create(const char *path, const struct hf_backup_info *info, int level, struct hf_backup_writer **out,
                     char *why, size_t why_size);
/* Takes the database, and then the blocks. One call must not have bytes of both. */
int hf_backup_write(struct hf_backup_writer *w, const void *bytes, size_t n, char *why, size_t why_size);
/* Completes the file, syncs it, renames it and syncs the directory. An existing file of that name is an error unless
 * `replace` is set. Always frees the writer. After an error, PATH.part is deleted, unless it contains the complete
 * backup; `why` then says so. */
int hf_backup_finish(struct hf_backup_writer *w, bool replace, uint64_t *file_bytes, char *why, size_t why_size);
void hf_backup_abandon(struct hf_backup_writer *w);

/* ---- reading ------------------------------------------------------------------------------------------- */

/* Whether the path is a regular file that begins like a backup, encrypted or not. */
bool hf_backup_is_one(const char *path);
/* Reads only the header. */
int hf_backup_look(const char *path, struct hf_backup_info *info, char *why, size_t why_size);
/* Reads the whole backup, verifies all checksums, and writes the database to the new file `to`, which is synced, or
 * deleted after an error. When the database is complete, the blocks are passed to `records`, which may be NULL. */
int hf_backup_unpack(const char *path, const char *to, const struct hf_backup_sink *records,
                     struct hf_backup_info *info, bool is_quiet, char *why, size_t why_size);
/* Verifies the unpacked database with SQLite's integrity check and compares the digest of all rows with the header.
 * Returns 0, or an hf_err with a reason in `why`. Defined in backup.c. */
int hf_backup_check(const char *path, const char *database, const struct hf_backup_info *info, bool is_quiet, char *why,
                    size_t why_size);

#endif
