/* backup_set.c: see backup_set.h. */
#include "data/backup_set.h"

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
#define MANIFEST_MISSING   "\npartial, without shards "
#define MANIFEST_BYTES_MAX (128u + HF_SET_LIST_BYTES)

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

const char *hf_backup_set_list_missing(const struct hf_backup_set *set, char separator, char out[HF_SET_LIST_BYTES])
{
    size_t n = 0;

    for (uint32_t shard = 0; shard < set->n_shards && shard < HF_SHARDS_MAX; shard++)
        if (hf_backup_set_lacks(set, shard))
            n += (size_t)snprintf(out + n, HF_SET_LIST_BYTES - n, "%" PRIu32 "%c", shard, separator);
    out[n != 0 ? n - 1 : 0] = 0;
    return out;
}

json_t *hf_backup_set_json(const struct hf_backup_set *set, const char *dir)
{
    json_t *missing = json_array();

    for (uint32_t shard = 0; shard < set->n_shards && shard < HF_SHARDS_MAX; shard++)
        if (hf_backup_set_lacks(set, shard))
            json_array_append_new(missing, json_integer(shard));
    return HF_JSON_OBJECT(JSON("directory", dir), JSON_FLAG("partial", set->missing != 0),
                          JSON("missing_shards", missing));
}

static size_t format_manifest(const struct hf_backup_set *set, char out[MANIFEST_BYTES_MAX])
{
    char list[HF_SET_LIST_BYTES];

    return (size_t)snprintf(out, MANIFEST_BYTES_MAX, MANIFEST_HEAD "%" PRIu64 MANIFEST_SHARDS "%" PRIu32 "%s%s\n",
                            set->point, set->n_shards, set->missing != 0 ? MANIFEST_MISSING : "",
                            hf_backup_set_list_missing(set, ',', list));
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

/* The caller detects invalid text by formatting the result. */
static uint64_t parse_missing(char *text)
{
    char *at = strstr(text, MANIFEST_MISSING);
    uint64_t missing = 0;

    if (!at)
        return 0;
    at += strlen(MANIFEST_MISSING);
    do
        missing |= UINT64_C(1) << (strtoul(at, &at, 10) % HF_SHARDS_MAX);
    while (*at++ == ',');
    return missing;
}

static bool read_manifest(const char *dir, struct hf_backup_set *out)
{
    char *path = hf_asprintf(HF_SET_MANIFEST, dir), text[MANIFEST_BYTES_MAX + 1] = "", again[MANIFEST_BYTES_MAX];
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    ssize_t n = fd >= 0 ? read(fd, text, MANIFEST_BYTES_MAX) : -1;
    const char *shards = strstr(text, MANIFEST_SHARDS);
    bool is_ok = false;

    *out = (struct hf_backup_set){.dir = dir, .point = strtoull(text + strlen(MANIFEST_HEAD), NULL, 10)};
    out->missing = parse_missing(text);
    if (shards)
        out->n_shards = (uint32_t)strtoul(shards + strlen(MANIFEST_SHARDS), NULL, 10);
    if (n < 0)
        hf_tool_error("cannot read %s: %s; the backup may be incomplete", path, strerror_r(errno, again, sizeof again));
    else if (format_manifest(out, again) != (size_t)n || strcmp(again, text) != 0 || out->n_shards < 2 ||
             out->n_shards > HF_SHARDS_MAX || (uint32_t)__builtin_popcountll(out->missing) >= out->n_shards)
        hf_tool_error("%s is damaged, or was written by a newer release", path);
    else
        is_ok = true;
    if (fd >= 0)
        close(fd);
    hf_free(path);
    return is_ok;
}

static bool refuse_partial(const struct hf_backup_set *set, const char *advice)
{
    char list[HF_SET_LIST_BYTES];

    return hf_tool_fail(false, "%s is a partial backup, without shard %s; %s", set->dir,
                        hf_backup_set_list_missing(set, ',', list), advice);
}

bool hf_backup_set_open_for(const char *dir, uint32_t shard, struct hf_backup_set *out)
{
    if (!read_manifest(dir, out))
        return false;
    if (shard == HF_SHARD_NONE ? out->missing == 0 : !hf_backup_set_lacks(out, shard))
        return true;
    return refuse_partial(out, "holdfast recover, import, export and sql read one of its shards with --shard N");
}

bool hf_backup_set_open(const char *dir, struct hf_backup_set *out)
{
    return hf_backup_set_open_for(dir, HF_SHARD_NONE, out);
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
    /* A partial point does not pass through the common log. */
    if (set->missing == 0 && (head.position != set->common_position || head.hash != set->common_hash))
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

int hf_backup_set_verify(const struct hf_tool *tool, const char *dir, const struct hf_backup_target *options)
{
    char *database = hf_asprintf("%s/shard.%ld.verify", options->tmp ? options->tmp : dir, (long)getpid());
    struct hf_backup_info info = {0};
    struct hf_backup_set set;
    char list[HF_SET_LIST_BYTES];
    bool is_sound = read_manifest(dir, &set);
    uint64_t n_remote = 0;

    if (is_sound && set.missing != 0 && !options->may_be_partial)
        is_sound = refuse_partial(&set, "--partial verifies the shards that it has");
    hf_tool_catch_signals();
    for (uint32_t shard = 0; is_sound && shard < set.n_shards; shard++) {
        is_sound = hf_backup_set_lacks(&set, shard) ||
                   hf_backup_set_unpack(&set, shard, database, NULL, &info, options->is_quiet);
        hf_tool_remove_database(database);
        n_remote += hf_backup_set_lacks(&set, shard) ? 0 : info.n_remote;
    }
    if (is_sound && n_remote != 0 && !options->may_be_partial)
        is_sound = hf_tool_fail(false, HF_BACKUP_LACKS_TIER, dir, n_remote);
    if (tool->style == HF_TOOL_JSON) {
        hf_json_print(
            HF_JSON_ADD(hf_backup_set_json(&set, dir), JSON_FLAG("sound", is_sound), JSON("shards", set.n_shards)));
    } else if (is_sound) {
        printf("%s is %s%s%s.\n  made        %s by holdfast %s, from cluster %s\n  shards      %" PRIu32
               ", at one restore point\n",
               dir,
               set.missing != 0 ? "a sound partial backup, without shard "
               : n_remote != 0  ? "a sound partial backup"
                                : "sound",
               hf_backup_set_list_missing(&set, ',', list), n_remote != 0 ? ", without the records in the tier" : "",
               info.created_at, info.version, info.cluster_id,
               set.n_shards - (uint32_t)__builtin_popcountll(set.missing));
    }
    hf_free(set.map);
    hf_free(database);
    return is_sound ? HF_TOOL_OK : HF_TOOL_FAILED;
}
