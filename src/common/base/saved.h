/* saved.h: a number that is written to a small file in the background whenever it has changed. Changes during a write
 * are combined. A failed write is logged and not repeated. Loop thread only. */
#ifndef HF_BASE_SAVED_H
#define HF_BASE_SAVED_H

#include "base/worker.h"

/* Runs on the thread HF_THREAD_FILES. `path` is the file in `dir`. */
typedef int hf_saved_write_fn(struct hf_fs *fs, const char *dir, const char *path, int64_t value);

struct hf_saved {
    int64_t value; /* the owner sets it directly only after reading the file, before any other call */
    char *path;
    /* private */
    struct hf_env *env;
    const char *dir;
    hf_saved_write_fn *write;
    struct hf_worker worker;
    struct hf_job job;
    int64_t job_value;
    bool is_writing, is_outdated;
};

/* `dir` is borrowed. */
void hf_saved_open(struct hf_saved *s, struct hf_env *env, const char *dir, const char *name, hf_saved_write_fn *write);
void hf_saved_set(struct hf_saved *s, int64_t value);
/* Writes the file even if the value is unchanged, for when something else has changed the file. */
void hf_saved_overwrite(struct hf_saved *s, int64_t value);
bool hf_saved_is_writing(const struct hf_saved *s);
/* Completes the writes. Accepts a zeroed object. */
void hf_saved_close(struct hf_saved *s);

#endif
