/* folder.c: see folder.h. */
#include "replay/folder.h"

#include "base/mem.h"
#include "base/util.h"
#include "inspect/blocks.h"
#include "tool/tools.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHECKPOINT_VERSION 1u
#define FOLDERS_MAX        1000u /* for one user and history, in one temporary directory */

/* Returns HF_E_LOCKED if another process uses the folder, or if a private one is accessible to another user. */
static int lock_folder(struct work_folder *w, bool is_private, char *why)
{
    char reason[128];
    struct stat st;

    if (mkdir(w->dir, 0700) != 0 && errno != EEXIST) {
        snprintf(why, HF_WHY_BYTES, "cannot create the work folder %s: %s", w->dir,
                 strerror_r(errno, reason, sizeof reason));
        return HF_E_IO;
    }
    w->lock = open(w->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC | (is_private ? O_NOFOLLOW : 0));
    if (w->lock < 0) {
        snprintf(why, HF_WHY_BYTES, "cannot open the work folder %s: %s", w->dir,
                 strerror_r(errno, reason, sizeof reason));
        return is_private ? HF_E_LOCKED : HF_E_IO;
    }
    /* Without links, its previous user has just deleted it. */
    if ((flock(w->lock, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) && fstat(w->lock, &st) == 0 &&
        st.st_nlink != 0 && (!is_private || (st.st_uid == geteuid() && (st.st_mode & 077) == 0)))
        return 0;
    snprintf(why, HF_WHY_BYTES, "the work folder %s is in use by another process or user", w->dir);
    close(w->lock);
    return HF_E_LOCKED;
}

/* The name is predictable, so that the next run finds the folder. */
static int lock_temporary(struct work_folder *w, const char *tmp, const char *history, char *why)
{
    int rc = HF_E_LOCKED;

    tmp = hf_tool_tmp_dir(tmp);
    for (unsigned i = 1; i <= FOLDERS_MAX && rc == HF_E_LOCKED; i++) {
        hf_free(w->dir);
        w->dir = hf_asprintf("%s/holdfast-replay-%.12s-%u-%u", tmp, history, (unsigned)geteuid(), i);
        rc = lock_folder(w, true, why);
    }
    return rc;
}

static void load_checkpoint(struct work_folder *w, struct work_checkpoint *out)
{
    uint8_t *bytes = NULL;
    size_t n = 0;

    memset(out, 0, sizeof *out);
    if (hf_fs_read_small(&w->fs, w->checkpoint_path, 2 * sizeof *out, &bytes, &n) != 0)
        return;
    if (n == sizeof *out && hf_load_u64(bytes) == CHECKPOINT_VERSION)
        memcpy(out, bytes, n);
    out->proof[sizeof out->proof - 1] = 0;
    hf_free(bytes);
}

int work_open(const char *history, const struct hf_replay_options *options, struct work_folder **out, char *why)
{
    struct work_folder *w = hf_calloc(1, sizeof *w);
    struct work_checkpoint *c = &w->checkpoint, found;
    int rc;

    hf_uv_fs_init(&w->fs);
    w->dir = options->dir ? hf_strdup(options->dir) : NULL;
    rc = w->dir ? lock_folder(w, false, why) : lock_temporary(w, options->tmp, history, why);
    if (rc != 0) {
        hf_free(w->dir);
        hf_free(w);
        return rc;
    }
    w->database = hf_asprintf("%s/state.db", w->dir);
    w->checkpoint_path = hf_asprintf("%s/checkpoint", w->dir);
    w->is_topics_dir_own = !options->topics_dir;
    w->topics_dir =
        w->is_topics_dir_own ? hf_asprintf("%s/" HF_RECORDS_DIR_NAME, w->dir) : hf_strdup(options->topics_dir);
    w->records = options->needs_records ? w->topics_dir : NULL;
    w->needs_all_extents = options->needs_records && !options->tier && !options->drill;
    c->version = CHECKPOINT_VERSION;
    snprintf(c->history, sizeof c->history, "%s", history);
    c->records_hash = w->is_topics_dir_own ? w->records != NULL
                                           : UINT64_C(1) << 32 | hf_crc32c(0, w->topics_dir, strlen(w->topics_dir));
    c->records_hash |= options->tier ? UINT64_C(1) << 33 : 0; /* files are deleted that no base has */
    load_checkpoint(w, &found);
    if (found.records_hash != c->records_hash && !w->is_topics_dir_own &&
        hf_segment_files_exist(&w->fs, w->topics_dir)) {
        snprintf(why, HF_WHY_BYTES, "%s has the files of a node or of an earlier restore: empty it if no node uses it",
                 w->topics_dir);
        work_close(w, found.stage != WORK_UNUSABLE);
        return HF_E_EXISTS;
    }
    if (found.records_hash == c->records_hash && memcmp(found.history, c->history, sizeof c->history) == 0 &&
        access(w->database, F_OK) == 0)
        memcpy(c, &found, sizeof found);
    *out = w;
    return 0;
}

int work_save(struct work_folder *w, enum work_stage stage, char *why)
{
    int rc;

    w->checkpoint.stage = stage;
    rc = hf_fs_write_small(&w->fs, w->checkpoint_path, &w->checkpoint, sizeof w->checkpoint);
    if (rc != 0)
        snprintf(why, HF_WHY_BYTES, "cannot write %s: %s", w->checkpoint_path, hf_strerror(rc));
    return rc;
}

int work_clear(struct work_folder *w, char *why)
{
    int rc = work_save(w, WORK_UNUSABLE, why);

    if (rc == 0) {
        hf_tool_remove_database(w->database);
        hf_segment_files_remove(&w->fs, w->topics_dir, NULL);
    }
    return rc;
}

void work_close(struct work_folder *w, bool keep)
{
    if (!keep) {
        char *unfinished = hf_asprintf("%s.tmp", w->checkpoint_path);

        (void)unlink(w->checkpoint_path);
        (void)unlink(unfinished);
        hf_free(unfinished);
        hf_tool_remove_database(w->database);
        if (w->is_topics_dir_own) {
            hf_segment_files_remove(&w->fs, w->topics_dir, NULL);
            (void)rmdir(w->topics_dir);
        }
        (void)rmdir(w->dir);
    }
    close(w->lock);
    hf_free(w->dir);
    hf_free(w->database);
    hf_free(w->topics_dir);
    hf_free(w->checkpoint_path);
    hf_free(w);
}
