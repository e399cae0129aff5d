/* source.c: turns a backup or a moment of an archive into an open store. See internal.h. */
#include "import/internal.h"

#include "base/mem.h"
#include "data/segments.h"
#include "inspect/blocks.h"
#include "replay/replay.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define FOLDERS_MAX 100u /* concurrent imports of one backup */

static bool open_store(struct import_source *s, const char *database)
{
    struct hf_store_config config = {.path = database, .level_max = HF_LEVEL_MAX};
    char why[HF_WHY_BYTES];

    s->stats = hf_stats_new();
    if (hf_store_open(&config, s->stats, &s->store, why, sizeof why) == 0)
        return true;
    s->store = NULL;
    return hf_tool_fail(false, "%s", why);
}

/* The names repeat, so that the next import cleans up after one that was killed. */
static bool claim_folder(struct import_source *s, const char *path, const char *tmp)
{
    const char *slash = strrchr(path, '/');
    char reason[128];
    struct stat st;

    for (unsigned i = 1; i <= FOLDERS_MAX; i++) {
        char *folder = tmp ? hf_asprintf("%s/%s.import-%u", tmp, slash ? slash + 1 : path, i)
                           : hf_asprintf("%s.import-%u", path, i);

        if (mkdir(folder, 0700) != 0 && errno != EEXIST) {
            hf_tool_error("cannot create %s: %s%s", folder, strerror_r(errno, reason, sizeof reason),
                          tmp ? "" : "; --tmp DIR unpacks the backup elsewhere");
            hf_free(folder);
            return false;
        }
        s->folder_fd = open(folder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (s->folder_fd >= 0 && flock(s->folder_fd, LOCK_EX | LOCK_NB) == 0 && fstat(s->folder_fd, &st) == 0 &&
            st.st_uid == geteuid() && st.st_nlink != 0) {
            s->folder = folder;
            return true;
        }
        if (s->folder_fd >= 0)
            close(s->folder_fd);
        hf_free(folder);
    }
    return hf_tool_fail(false, "all directories for unpacking %s are in use; choose another with --tmp DIR", path);
}

static void empty_folder(struct import_source *s)
{
    hf_tool_remove_database(s->database);
    hf_segment_files_remove(&s->fs, s->segments, NULL);
    (void)rmdir(s->segments);
}

bool import_open_backup(struct import_source *s, const char *path, const char *tmp, const struct import_plan *plan)
{
    struct hf_backup_info info;
    char why[HF_WHY_BYTES];

    hf_uv_fs_init(&s->fs);
    if (!claim_folder(s, path, hf_backup_tmp(tmp)))
        return false;
    s->database = hf_asprintf("%s/state.db", s->folder);
    s->topics_dir = s->segments = hf_asprintf("%s/topics", s->folder);
    empty_folder(s);
    if (hf_segments_unpack(path, s->database, &s->fs, plan->topic_patterns.len != 0 ? s->segments : NULL, &info,
                           plan->is_quiet, why, sizeof why) == 0)
        return open_store(s, s->database);
    return hf_tool_fail(false, "%s; nothing was imported", why);
}

bool import_open_moment(struct import_source *s, const struct hf_moment *moment,
                        const struct hf_replay_options *options)
{
    struct hf_replay *replay = hf_calloc(1, sizeof *replay);
    char why[HF_WHY_BYTES];

    hf_uv_fs_init(&s->fs);
    if (hf_replay(moment, options, replay, why, sizeof why) != 0) {
        hf_tool_error("%s; nothing was imported", why);
        hf_free(replay);
        return false;
    }
    if (!options->is_quiet)
        hf_tool_error("%s", replay->proof);
    s->replay = replay;
    s->topics_dir = replay->topics_dir;
    return open_store(s, replay->database);
}

void import_close(struct import_source *s, bool will_resume)
{
    if (s->tables)
        hf_pages_db_close(s->tables);
    if (s->store)
        hf_store_close(s->store);
    if (s->stats)
        hf_stats_free(s->stats);
    if (s->replay)
        hf_replay_end(s->replay, will_resume);
    if (s->folder) {
        empty_folder(s);
        (void)rmdir(s->folder);
        close(s->folder_fd);
    }
    hf_free(s->replay);
    hf_free(s->folder);
    hf_free(s->database);
    hf_free(s->segments);
}
