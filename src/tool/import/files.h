/* files.h: the files of Redis as a source of `holdfast import`: an RDB file, an append-only file, or a directory of
 * them with a manifest. Functions that return false have printed the reason. */
#ifndef HF_IMPORT_FILES_H
#define HF_IMPORT_FILES_H

#include "import/internal.h"
#include "tool/input.h"

/* ---- rdb.c ----------------------------------------------------------------------------------------------- */

/* Validates the RDB data at the start of a mapped file, and returns its length, number of keys and checksum. */
bool import_check_rdb(const char *name, struct hf_slice bytes, size_t *len, uint64_t *n_keys, uint64_t *checksum);

/* ---- files.c --------------------------------------------------------------------------------------------- */

struct import_file {
    struct hf_slice bytes;
    size_t start, end; /* of the complete commands; RDB data precedes them */
};

struct import_files {
    const char *tmp;  /* in */
    bool is_single;   /* in: accept one file of several */
    bool allows_loss; /* in: accept an incomplete end */

    struct import_file *at; /* only the first can have RDB data */
    size_t n;
    struct hf_slice rdb; /* may be empty */
    uint64_t n_keys, n_commands;
    uint64_t checksum;   /* of the commands and the RDB data */
    const char *sweeper; /* a command among them that affects whole databases, or NULL */
};

/* Whether the path names a directory or a manifest, and not a single file. */
bool import_has_manifest(const char *path);
/* Opens and validates all files. It takes over the bytes of a single file from `in`, which it opens unless the caller
 * has. import_close_files is needed in either case. */
bool import_open_files(struct import_files *f, const char *path, struct hf_input *in);
void import_close_files(struct import_files *f);

/* ---- aof.c ----------------------------------------------------------------------------------------------- */

/* Loads the RDB data and replays the commands, or continues to. Returns the exit code. */
int import_aof(struct import *im, const struct import_files *f, const char *path);
/* Replays them into a temporary state instead, which becomes the source. */
bool import_open_aof(struct import *im, const struct import_files *f, const struct hf_replay_options *options,
                     struct import_source *source);

#endif
