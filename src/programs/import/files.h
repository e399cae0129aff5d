/* files.h: the files of Redis as a source of `holdfast import`: an RDB file, an append-only file, or a directory of
 * them with a manifest. Functions that return false have printed the reason. */
#ifndef HF_IMPORT_FILES_H
#define HF_IMPORT_FILES_H

#include "import/internal.h"

/* ---- input.c --------------------------------------------------------------------------------------------- */

/* Maps a file, which may be empty; "-" is the standard input. A pipe or a gzip file is first copied to a file without a
 * name in the directory `tmp`, which may be NULL. */
bool import_map(const char *path, const char *tmp, struct hf_slice *bytes);
void import_unmap(struct hf_slice bytes);
/* Lets the pages of a mapped file before `at` leave memory. *released starts at 0; the bytes remain readable. */
void import_release(struct hf_slice bytes, size_t at, size_t *released);

/* ---- rdb.c ----------------------------------------------------------------------------------------------- */

/* Validates the RDB data at the start of a mapped file, and returns its length, number of keys and checksum. */
bool import_check_rdb(const char *name, struct hf_slice bytes, size_t *len, uint64_t *n_keys, uint64_t *checksum);

/* ---- files.c --------------------------------------------------------------------------------------------- */

struct import_file {
    struct hf_slice bytes;
    size_t start, end; /* of the complete commands; RDB data precedes them */
};

struct import_files {
    const char *tmp; /* in */
    bool is_single;  /* in: accept one file of several */

    struct import_file *at; /* only the first can have RDB data */
    size_t n;
    struct hf_slice rdb; /* may be empty */
    uint64_t n_keys, n_commands;
    uint64_t checksum;   /* of the commands and the RDB data */
    const char *sweeper; /* a command among them that affects whole databases, or NULL */
};

/* Opens and validates all files. import_close_files is needed in either case. */
bool import_open_files(struct import_files *f, const char *path);
void import_close_files(struct import_files *f);

/* ---- aof.c ----------------------------------------------------------------------------------------------- */

/* Loads the RDB data and replays the commands, or continues to. Returns the exit code. */
int import_aof(struct import *im, const struct import_files *f, const char *path);

#endif
