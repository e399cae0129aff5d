/* backup_set.c: see backup_set.h. */
#include "data/backup_set.h"

#include "base/json.h"
#include "base/mem.h"
#include "command/stored_map.h"
#include "common/common.h"
#include "data/segments.h"
#include "inspect/show.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MANIFEST_HEAD      "holdfast backup of shards, format 1\npoint "
#define MANIFEST_SHARDS    "\nshards "
#define MANIFEST_BYTES_MAX 128u

/* ---- the manifest ---------------------------------------------------------------------------------------- */

bool hf_backup_set_is_one(const char *dir)
{
    char *manifest = hf_asprintf(HF_SET_MANIFEST, dir), *first = hf_asprintf(HF_SET_FILE, dir, 0u);
    bool is_one = access(manifest, F_OK) == 0 || access(first, F_OK) == 0;

    hf_free(manifest);
    hf_free(first);
    return is_one;
}

void hf_backup_set_delete(const char *dir)
{
    for (uint32_t i = 0; i <= HF_SHARDS_MAX; i++) {
        char *path = i == 0 ? hf_asprintf(HF_SET_MANIFEST, dir) : hf_asprintf(HF_SET_FILE, dir, i - 1);

        (void)unlink(path);
        hf_free(path);
    }
    (void)rmdir(dir);
}

static size_t format_manifest(const struct hf_backup_set *set, char out[MANIFEST_BYTES_MAX])
{
    return (size_t)snprintf(out, MANIFEST_BYTES_MAX, MANIFEST_HEAD "%" PRIu64 MANIFEST_SHARDS "%" PRIu32 "\n",
                            set->point, set->n_shards);
}

static bool sync_path(const char *dir, const char *name)
{
    char *path = hf_asprintf("%s/%s", dir, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool is_ok = fd >= 0 && fsync(fd) == 0;

    if (fd >= 0)
        close(fd);
    hf_free(path);
    return is_ok;
}

bool hf_backup_set_write_manifest(const struct hf_backup_set *set)
{
    char *path = hf_asprintf(HF_SET_MANIFEST, set->dir), text[MANIFEST_BYTES_MAX], reason[128];
    size_t n = format_manifest(set, text);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool is_ok = fd >= 0 && write(fd, text, n) == (ssize_t)n && fsync(fd) == 0 && sync_path(set->dir, ".") &&
                 sync_path(set->dir, "..");

    if (!is_ok) {
        hf_tool_error("cannot write %s: %s", path, strerror_r(errno, reason, sizeof reason));
        (void)unlink(path);
    }
    if (fd >= 0)
        close(fd);
    hf_free(path);
    return is_ok;
}

bool hf_backup_set_open(const char *dir, struct hf_backup_set *out)
{
    char *path = hf_asprintf(HF_SET_MANIFEST, dir), text[MANIFEST_BYTES_MAX + 1] = "", again[MANIFEST_BYTES_MAX];
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    ssize_t n = fd >= 0 ? read(fd, text, MANIFEST_BYTES_MAX) : -1;
    const char *shards = strstr(text, MANIFEST_SHARDS);
    bool is_ok = false;

    *out = (struct hf_backup_set){.dir = dir, .point = strtoull(text + strlen(MANIFEST_HEAD), NULL, 10)};
    if (shards)
        out->n_shards = (uint32_t)strtoul(shards + strlen(MANIFEST_SHARDS), NULL, 10);
    if (n < 0)
        hf_tool_error("cannot read %s: %s; the backup may be incomplete", path, strerror_r(errno, again, sizeof again));
    else if (format_manifest(out, again) != (size_t)n || strcmp(again, text) != 0 || out->n_shards < 2 ||
             out->n_shards > HF_SHARDS_MAX)
        hf_tool_error("%s is damaged, or was written by a newer release", path);
    else
        is_ok = true;
    if (fd >= 0)
        close(fd);
    hf_free(path);
    return is_ok;
}

/* ---- the files ------------------------------------------------------------------------------------------- */

/* Whether the shard's own map gives it the same slots as the map of the set. */
static bool has_its_slots(const struct hf_backup_set *set, uint32_t shard, struct hf_store *s)
{
    struct hf_slots own, expected;

    hf_map_slots_of(set->map, shard, &expected);
    return hf_stored_slots(s, &own) && memcmp(&own, &expected, sizeof own) == 0;
}

/* Returns 0 without a map, and during a split. */
static uint32_t count_shards(struct hf_store *s)
{
    struct hf_map *m = hf_stored_map(s);
    uint32_t n = m && !m->split.is_pending ? m->n_shards : 0;

    hf_free(m);
    return n;
}

/* Returns NULL if the state belongs to the set. */
static const char *find_mismatch(struct hf_backup_set *set, uint32_t shard, struct hf_store *s)
{
    struct hf_common_head head = hf_common_head(s);
    struct hf_point point = hf_common_point(s);

    if (!set->dir && !set->map)
        set->point = point.id;
    if (point.id != set->point || point.index != hf_store_meta(s)->applied_index)
        return set->dir ? "is not at the restore point of the manifest" : "is not at that restore point";
    if (hf_stored_shard(s) != shard)
        return "has the state of another shard";
    if (count_shards(s) != set->n_shards)
        return "has another number of shards than the manifest";
    if (set->map == NULL) {
        set->map = hf_stored_map(s);
        set->common_position = head.position;
        set->common_hash = head.hash;
    }
    if (head.position != set->common_position || head.hash != set->common_hash)
        return "has other users, settings or leases than the other shards";
    return has_its_slots(set, shard, s) ? NULL : "leaves a slot without exactly one owner";
}

bool hf_backup_set_admit(struct hf_backup_set *set, uint32_t shard, const char *database, const char *name)
{
    char why[HF_WHY_BYTES] = "";
    struct hf_show *show = NULL;
    const char *mismatch;

    if (hf_show_open_store(database, HF_LEVEL_MAX, &show, why, sizeof why) != 0)
        return hf_tool_fail(false, "%s", why);
    mismatch = find_mismatch(set, shard, hf_show_store(show));
    hf_show_close(show);
    return !mismatch || hf_tool_fail(false, "%s %s", name, mismatch);
}

bool hf_backup_set_unpack(struct hf_backup_set *set, uint32_t shard, const char *database, const char *topics_dir,
                          struct hf_backup_info *info, bool is_quiet)
{
    char *path = hf_asprintf(HF_SET_FILE, set->dir, shard), why[HF_WHY_BYTES] = "";
    struct hf_fs fs;
    bool is_ok;

    hf_uv_fs_init(&fs);
    if (hf_segments_unpack(path, database, &fs, topics_dir, info, is_quiet, why, sizeof why) != 0 ||
        hf_backup_check(path, database, info, is_quiet, why, sizeof why) != 0)
        is_ok = hf_tool_fail(false, "%s", why);
    else
        is_ok = hf_backup_set_admit(set, shard, database, path);
    hf_free(path);
    return is_ok;
}

int hf_backup_set_verify(const struct hf_tool *tool, const char *dir, const char *tmp, bool is_quiet)
{
    char *database = hf_asprintf("%s/shard.%ld.verify", tmp ? tmp : dir, (long)getpid());
    struct hf_backup_info info = {0};
    struct hf_backup_set set;
    struct hf_buf out = {0};
    bool is_sound = hf_backup_set_open(dir, &set);

    hf_tool_catch_signals();
    for (uint32_t shard = 0; is_sound && shard < set.n_shards; shard++) {
        is_sound = hf_backup_set_unpack(&set, shard, database, NULL, &info, is_quiet);
        hf_tool_remove_database(database);
    }
    if (tool->style == HF_TOOL_JSON) {
        hf_buf_printf(&out, "{");
        hf_json_member(&out, "directory", dir, HF_JSON_TOOL);
        hf_buf_printf(&out, ",\"sound\":%s,\"shards\":%" PRIu32 "}\n", is_sound ? "true" : "false", set.n_shards);
    } else if (is_sound) {
        hf_buf_printf(&out,
                      "%s is sound.\n  made        %s by holdfast %s, from cluster %s\n  shards      %" PRIu32
                      ", at one restore point\n",
                      dir, info.created_at, info.version, info.cluster_id, set.n_shards);
    }
    if (out.len != 0)
        fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
    hf_free(set.map);
    hf_free(database);
    return is_sound ? HF_TOOL_OK : HF_TOOL_FAILED;
}
