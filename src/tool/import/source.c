/* source.c: turns a backup or a moment of an archive into an open store for each shard. See internal.h. */
#include "import/internal.h"

#include "base/mem.h"
#include "data/backup_set.h"
#include "data/backup_tenant.h"
#include "data/segments.h"
#include "data/sharded.h"
#include "group/group.h"
#include "inspect/blocks.h"
#include "replay/replay.h"
#include "store/realms.h"
#include "topic/place.h"
#include "topic/topic.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define FOLDERS_MAX        100u        /* concurrent imports of one backup */
#define SHARD_MEMORY_BYTES (16u << 20) /* of each store but the first */
#define COPY_LEVEL         (-1)        /* of compression, for a file that is unpacked at once */

/* ---- slots ----------------------------------------------------------------------------------------------- */

/* A pattern has one slot if it is a name, or has a complete hash tag before its first special character. */
static bool add_slot_of_pattern(struct hf_slots *slots, struct hf_slice pattern, enum hf_untagged untagged)
{
    size_t n = 0;

    while (n < pattern.len && !strchr("*?[\\", pattern.ptr[n]))
        n++;
    hf_slots_add(slots, hf_key_slot(hf_slice(pattern.ptr, n), untagged));
    return n == pattern.len || hf_has_hash_tag(hf_slice(pattern.ptr, n));
}

void import_wanted_slots(const struct import *im, enum hf_untagged untagged, struct hf_slots *out)
{
    const struct import_plan *p = im->plan;
    bool wants_all = p->topic_patterns.len != 0 || p->group_patterns.len != 0 || p->timer_patterns.len != 0 ||
                     (p->has_keys && p->key_patterns.len == 0);

    *out = (struct hf_slots){0};
    if (p->tenant) {
        hf_slots_add(out, hf_hash_slot(W(p->tenant)));
        return;
    }
    for (struct hf_reader in = hf_reader(hf_buf_slice(&p->key_patterns)); !wants_all && hf_reader_left(&in) != 0;)
        wants_all = !add_slot_of_pattern(out, hf_read_slice(&in), untagged);
    if (p->has_functions || p->has_users || p->has_settings)
        hf_slots_add(out, 0);
    if (p->has_tables || p->table_patterns.len != 0)
        hf_slots_add(out, hf_hash_slot(W(import_source_database(im))));
    if (wants_all)
        memset(out, 0xFF, sizeof *out);
}

/* Returns whether any slot remains. */
static bool intersect(struct hf_slots *slots, const struct hf_slots *with)
{
    for (size_t i = 0; i < sizeof slots->bits; i++)
        slots->bits[i] &= with->bits[i];
    return hf_slots_count(slots) != 0;
}

const struct import_shard *import_shard_of(const struct import_source *s, uint32_t slot)
{
    for (const struct import_shard *shard = s->shards; shard < s->shards + s->n_shards; shard++)
        if (hf_slots_have(&shard->slots, slot))
            return shard;
    return NULL;
}

/* The shards of a moment need not be at one instant, so the topic of another shard may be an earlier one of that name.
 */
const struct import_shard *import_shard_of_partition(const struct import_source *s, struct hf_slice topic,
                                                     uint32_t partition, uint64_t *id)
{
    const struct import_shard *shard;
    struct hf_partition_offsets offsets;
    struct hf_placement placement;
    struct hf_topic_info info;

    *id = 0;
    (void)hf_broker_enter(s->store);
    if (!hf_topic_find(s->store, topic, &info) || !hf_topic_placement(s->store, topic, &placement))
        return NULL;
    shard = import_shard_of(s, hf_placement_slot(&placement, partition));
    if (shard) {
        (void)hf_broker_enter(shard->store);
        *id = hf_partition_offsets(shard->store, info.id, partition, &offsets) ? info.id : 0;
    }
    return shard;
}

void import_list_groups(const struct import_source *s, struct hf_buf *out)
{
    for (const struct import_shard *shard = s->shards; shard < s->shards + s->n_shards; shard++) {
        redisReply *groups = import_read(shard->store, WORDS(W("HF.GROUP"), W("LIST")));

        for (size_t i = 0; i < groups->elements; i++) {
            struct hf_slice name = hf_tool_bytes(hf_tool_field(groups->element[i], "name"));

            if (import_shard_of(s, hf_group_slot(name)) == shard)
                hf_buf_put_slice(out, name);
        }
        freeReplyObject(groups);
    }
}

/* ---- opening --------------------------------------------------------------------------------------------- */

static struct import_shard *add_shard(struct import_source *s)
{
    if (!s->shards) {
        hf_uv_fs_init(&s->fs);
        s->shards = hf_calloc(HF_SHARDS_MAX, sizeof *s->shards);
    }
    return &s->shards[s->n_shards++];
}

static bool open_store(struct import_source *s, struct import_shard *shard, const char *database)
{
    struct hf_store_config config = {
        .path = database, .level_max = HF_LEVEL_MAX, .memory_max = s->store ? SHARD_MEMORY_BYTES : 0};
    char why[HF_WHY_BYTES];

    shard->stats = hf_stats_new();
    if (hf_store_open(&config, shard->stats, &shard->store, why, sizeof why) != 0) {
        shard->store = NULL;
        return hf_tool_fail(false, "%s", why);
    }
    s->store = s->shards[0].store;
    hf_sharded_slots(shard->store, &shard->slots);
    return true;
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

static void delete_files(struct import_source *s, struct import_shard *shard)
{
    hf_tool_remove_database(shard->database);
    hf_segment_files_remove(&s->fs, shard->segments, NULL);
    (void)rmdir(shard->segments);
}

static struct import_shard *add_unpacked(struct import_source *s)
{
    struct import_shard *shard = add_shard(s);

    shard->database = hf_asprintf("%s/state%.0" PRIu32 ".db", s->folder, s->n_shards - 1);
    shard->topics_dir = shard->segments = hf_asprintf("%s/topics%.0" PRIu32, s->folder, s->n_shards - 1);
    delete_files(s, shard);
    return shard;
}

static bool unpack(struct import_source *s, const char *path, const struct import_plan *plan)
{
    struct import_shard *shard = add_unpacked(s);
    struct hf_backup_info info;
    char why[HF_WHY_BYTES];

    if (hf_segments_unpack(path, shard->database, &s->fs, plan->topic_patterns.len != 0 ? shard->segments : NULL, &info,
                           plan->is_quiet, why, sizeof why) == 0)
        return open_store(s, shard, shard->database);
    return hf_tool_fail(false, "%s; nothing was imported", why);
}

bool import_open_backup(struct import_source *s, const char *path, const char *tmp, const struct import_plan *plan)
{
    return claim_folder(s, path, hf_backup_tmp(tmp)) && unpack(s, path, plan);
}

int import_open_current(struct import_source *s, struct hf_tool *tool, const char *tenant, const char *tmp,
                        const struct import_plan *plan)
{
    struct hf_backup_target target = {
        .level = COPY_LEVEL, .replace = true, .is_quiet = plan->is_quiet, .is_raw_allowed = true};
    struct hf_backup_info info;
    uint64_t file_bytes;
    char *path;
    int code;

    if (!claim_folder(s, "holdfast-tenant", hf_tool_tmp_dir(tmp)))
        return HF_TOOL_FAILED;
    target.path = path = hf_asprintf("%s/export.zst", s->folder);
    code = hf_backup_tenant(tool, tenant, &target, &info, &file_bytes);
    if (code == HF_TOOL_OK && !unpack(s, path, plan))
        code = HF_TOOL_FAILED;
    (void)unlink(path);
    hf_free(path);
    return code;
}

/* The first file is always opened, because it has the map. */
bool import_open_backup_set(struct import_source *s, const char *dir, const char *tmp, const struct import_plan *plan,
                            const struct hf_slots *wanted, uint32_t only)
{
    char *beside = hf_asprintf("%s/shards", dir);
    struct hf_backup_set set;
    bool is_ok = hf_backup_set_open_for(dir, only, &set) && claim_folder(s, beside, hf_backup_tmp(tmp));

    if (is_ok && only != HF_SHARD_NONE && only >= set.n_shards)
        is_ok = hf_tool_fail(false, "%s has the shards 0 to %" PRIu32, dir, set.n_shards - 1);
    for (uint32_t id = 0; is_ok && id < set.n_shards; id++) {
        struct import_shard *shard;
        struct hf_backup_info info;
        struct hf_slots slots = {0};

        if (set.map)
            hf_map_slots_of(set.map, id, &slots);
        if (only != HF_SHARD_NONE ? id != only : set.map && !intersect(&slots, wanted))
            continue;
        shard = add_unpacked(s);
        is_ok = (hf_backup_set_unpack(&set, id, shard->database, plan->topic_patterns.len != 0 ? shard->segments : NULL,
                                      &info, plan->is_quiet) ||
                 hf_tool_fail(false, "nothing was imported")) &&
                open_store(s, shard, shard->database);
    }
    hf_free(set.map);
    hf_free(beside);
    return is_ok;
}

bool import_open_scratch(struct import_source *s, const struct hf_replay_options *options,
                         bool (*fill)(void *data, struct import_scratch *scratch), void *data)
{
    struct import_scratch *scratch;
    struct import_shard *shard;

    if (!claim_folder(s, "holdfast-aof", hf_tool_tmp_dir(options->tmp)))
        return false;
    s->is_scratch = true;
    shard = add_unpacked(s);
    scratch = import_scratch_open(shard->database, &s->fs, options->memory_mb);
    if (!scratch || !import_scratch_close(scratch, fill(data, scratch)))
        return hf_tool_fail(false, "nothing was imported");
    return open_store(s, shard, shard->database);
}

static bool open_part(struct import_source *s, const struct hf_cut_part *part, const struct hf_slots *wanted,
                      const struct hf_replay_options *options)
{
    struct hf_replay *replay = hf_calloc(1, sizeof *replay);
    struct import_shard *shard;
    char why[HF_WHY_BYTES];

    if (hf_replay(&part->moment, options, replay, why, sizeof why) != 0) {
        hf_free(replay);
        return hf_tool_fail(false, "%s; nothing was imported", why);
    }
    if (!options->is_quiet)
        hf_tool_error("%s", replay->proof);
    shard = add_shard(s);
    shard->replay = replay;
    shard->topics_dir = replay->topics_dir;
    if (!open_store(s, shard, replay->database))
        return false;
    shard->slots = part->slots;
    (void)intersect(&shard->slots, wanted);
    return hf_sharded_check_slots(shard->store, &shard->slots, why, sizeof why) == 0 ||
           hf_tool_fail(false, "%s; nothing was imported", why);
}

bool import_open_cut(struct import_source *s, const struct hf_cut *cut, const struct hf_slots *wanted,
                     const struct hf_replay_options *options)
{
    for (uint32_t i = 0; i < cut->n_parts; i++)
        if (!open_part(s, &cut->parts[i], wanted, options))
            return false;
    return true;
}

static void close_shard(struct import_source *s, struct import_shard *shard, bool will_resume)
{
    if (shard->store) {
        (void)hf_store_enter(shard->store, 0);
        hf_store_close(shard->store);
    }
    if (shard->stats)
        hf_stats_free(shard->stats);
    if (shard->replay)
        hf_replay_end(shard->replay, will_resume);
    if (shard->database)
        delete_files(s, shard);
    hf_free(shard->replay);
    hf_free(shard->database);
    hf_free(shard->segments);
}

void import_keep_shard(struct import_source *s, const struct import_shard *kept)
{
    struct import_shard only = *kept;

    for (struct import_shard *shard = s->shards; shard < s->shards + s->n_shards; shard++)
        if (shard != kept)
            close_shard(s, shard, false);
    memset(&only.slots, 0xFF, sizeof only.slots);
    s->shards[0] = only;
    s->n_shards = 1;
    s->store = only.store;
}

void import_close(struct import_source *s, bool will_resume)
{
    if (s->tables)
        hf_pages_db_close(s->tables);
    for (struct import_shard *shard = s->shards; shard && shard < s->shards + s->n_shards; shard++)
        close_shard(s, shard, will_resume);
    if (s->folder) {
        (void)rmdir(s->folder);
        close(s->folder_fd);
    }
    hf_free(s->shards);
    hf_free(s->folder);
}
