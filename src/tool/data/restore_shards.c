/* restore_shards.c: `holdfast restore` of a backup of several shards (backup_set.h), or of a restore point in an
 * archive. The chosen shards become the nodes of one machine, as `processes` numbers them. All nodes are built in a
 * work folder, and then moved into place, the identity of node 0 last. An archive is first replayed in another folder,
 * from which an interrupted restore resumes.
 *
 * The machines of one restore share only its id and the address of shard 0. From these, each writes the same map, which
 * has no nodes in the other shards. Each shard then reports its node, and serves once the map lists it. */
#include "data/backup_set.h"
#include "data/offline.h"
#include "data/segments.h"

#include "base/address.h"
#include "base/mem.h"
#include "config/processes.h"
#include "datadir/identity.h"
#include "entry/entry.h"
#include "records/records.h"
#include "replay/applier.h"
#include "tool/times.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#define WORK_NAME      "restore.db" /* no new node starts in a directory with this entry */
#define REPLAYS_NAME   WORK_NAME ".work"
#define OPEN_FILES_MAX 16 /* while a folder is deleted */

struct restoring {
    const struct hf_restore_shards *plan;
    struct hf_backup_set set;
    struct hf_tool_world world;
    char *work, *replays;
    uint32_t shards[HF_SHARDS_MAX], n_nodes;     /* node i has shards[i] */
    struct hf_replay replayed[HF_PROCESSES_MAX]; /* `folder` is set until the node has taken the files */
    struct hf_buf remarks;                       /* paragraphs about the records of topics */
    struct hf_fence lowest;                      /* of all nodes, without its entry */
    char machine[HF_MAP_NAME_BYTES], id[HF_RESTORE_ID_DIGITS + 1];
    char why[HF_WHY_BYTES];
};

static bool fail_errno(const char *what, const char *path)
{
    char reason[128];

    return hf_tool_fail(false, "cannot %s %s: %s", what, path, strerror_r(errno, reason, sizeof reason));
}

/* ---- the options ----------------------------------------------------------------------------------------- */

bool hf_restore_make_id(char out[HF_RESTORE_ID_DIGITS + 1])
{
    uint64_t bits;

    if (getrandom(&bits, sizeof bits, 0) != (ssize_t)sizeof bits)
        return hf_tool_fail(false, "cannot get random bytes from the kernel");
    snprintf(out, HF_RESTORE_ID_DIGITS + 1, "%016" PRIx64, bits);
    return true;
}

/* A list of shards has the syntax of a list of slots. */
static bool choose_shards(struct restoring *r)
{
    const struct hf_restore_shards *plan = r->plan;
    struct hf_slots chosen = {0};
    bool is_valid = !plan->only || hf_slots_parse(hf_slice_str(plan->only), &chosen);

    for (uint32_t k = 0; k < r->set.n_shards; k++)
        if (!plan->only || hf_slots_have(&chosen, k))
            r->shards[r->n_nodes++] = k;
    if (!is_valid || (plan->only && hf_slots_count(&chosen) != r->n_nodes))
        return hf_tool_fail(false, "--only takes a list such as 0,2-3, and the source has the shards 0 to %" PRIu32,
                            r->set.n_shards - 1);
    if (r->n_nodes > HF_PROCESSES_MAX)
        return hf_tool_fail(false, "a machine runs at most %d nodes: divide the %" PRIu32 " shards with --only",
                            HF_PROCESSES_MAX, r->set.n_shards);
    if (plan->join && r->shards[0] == 0)
        return hf_tool_fail(false, "--join needs --only without shard 0, which is restored on the first machine");
    if (r->shards[0] != 0 && !(plan->join && plan->restore_id && *plan->name))
        return hf_tool_fail(false, "a machine without shard 0 needs --name, and the --join and --restore-id that the "
                                   "restore of shard 0 prints");
    return true;
}

/* Whether other nodes can connect to this address and to its next ports. */
static bool is_reachable(const char *address, uint32_t n_ports)
{
    char host[HF_TOOL_SERVER_SIZE];
    int port;

    return hf_reach_split_server(address, host, sizeof host, &port) && hf_address_is_dialable(address) &&
           !strpbrk(address, ", ") && (uint32_t)port + n_ports - 1 <= UINT16_MAX;
}

static bool check_options(struct restoring *r)
{
    const struct hf_restore_shards *plan = r->plan;
    const char *id = plan->restore_id;
    uint32_t last = r->n_nodes - 1;

    if (*plan->name)
        snprintf(r->machine, sizeof r->machine, "%s", plan->name);
    else
        snprintf(r->machine, sizeof r->machine, "%" PRIu64, plan->id);
    if (last != 0 && (size_t)snprintf(NULL, 0, "%s-%" PRIu32, r->machine, last) > HF_MEMBER_NAME_BYTES)
        return hf_tool_fail(false, "the name %s-%" PRIu32 " is too long", r->machine, last);
    if (plan->id >= HF_SHARD_IDS)
        return hf_tool_fail(false, "with several shards, --id must be below %u", HF_SHARD_IDS);
    if (plan->only && plan->id != 1)
        return hf_tool_fail(false, "with --only, every node has the id 1: use --name instead of --id");
    if (id && (strlen(id) != HF_RESTORE_ID_DIGITS || strspn(id, "0123456789abcdef") != HF_RESTORE_ID_DIGITS))
        return hf_tool_fail(false, "--restore-id takes %d hexadecimal digits", HF_RESTORE_ID_DIGITS);
    if (plan->join && (!is_reachable(plan->join, 1) || strcmp(plan->join, plan->address) == 0))
        return hf_tool_fail(false, "--join takes the --peer-address of shard 0, and this machine needs another one");
    if (!is_reachable(plan->address, r->n_nodes))
        return hf_tool_fail(false,
                            "--peer-address must be a HOST:PORT that other nodes can connect to, and the next %" PRIu32
                            " ports must exist",
                            last);
    return true;
}

/* ---- the new map ----------------------------------------------------------------------------------------- */

static const char *first_address(const struct restoring *r)
{
    return r->plan->join ? r->plan->join : r->plan->address;
}

/* Pins, preferred leaders and staged nodes name the former machines, and are dropped. A cleanup continues. */
static void renew_map(const struct restoring *r, struct hf_map *map)
{
    struct hf_map_node *first = map->shards[0].nodes;
    char word[64];

    for (uint32_t k = 0; k < map->n_shards; k++) {
        struct hf_map_shard *shard = &map->shards[k];
        uint8_t parent[16];

        memcpy(parent, shard->incarnation, sizeof parent);
        *shard = (struct hf_map_shard){.level = shard->level, .is_cleaning = shard->is_cleaning};
        snprintf(word, sizeof word, "%s %" PRIu64 " %" PRIu32, r->id, r->set.point, k);
        hf_cluster_id(word, NULL, 0, shard->incarnation);
        hf_incarnation_inherit(shard->incarnation, parent);
    }
    map->shards[0].n_nodes = 1;
    first->id = r->plan->id;
    first->is_voter = true;
    snprintf(first->address, sizeof first->address, "%s", first_address(r));
    map->version++;
}

/* Every shard gets the same settings outside the common log, so their positions remain equal. */
static int store_map(struct restoring *r, const char *database, struct hf_slice settings)
{
    struct applier a = {0};
    int rc = applier_open(&a, database, r->world.env->fs, NULL, (uint64_t)HF_REPLAY_MEMORY_MB << 20, r->why);

    if (rc == 0) {
        const struct hf_store_meta *meta = hf_store_meta(a.store);

        hf_store_begin(a.store, meta->applied_index + 1, meta->applied_term, meta->log_time_ms);
        for (struct hf_reader in = hf_reader(settings); hf_reader_left(&in) != 0;) {
            struct hf_slice name = hf_read_slice(&in);

            hf_store_setting_put(a.store, name, hf_read_slice(&in));
        }
        hf_store_end(a.store, settings);
        rc = applier_commit(&a);
    }
    applier_close(&a);
    return rc;
}

/* ---- the states ------------------------------------------------------------------------------------------ */

/* The directory of node i for --topics-dir, or NULL without that option. The caller frees it. */
static char *own_topics_dir(const struct restoring *r, uint32_t i)
{
    const char *dir = r->plan->topics_dir;

    return !dir ? NULL : i == 0 ? hf_strdup(dir) : hf_asprintf("%s/" HF_PROCESS_DIR, dir, i);
}

/* A replay recognizes its own files. */
static bool prepare_topics_dirs(const struct restoring *r)
{
    bool is_ok = true;

    for (uint32_t i = 0; is_ok && r->plan->topics_dir && i < r->n_nodes; i++) {
        char *dir = own_topics_dir(r, i), *owner = hf_asprintf("%s/owner", dir);

        if (access(owner, F_OK) == 0 || (!r->plan->point && hf_segment_files_exist(r->world.env->fs, dir)))
            is_ok = hf_tool_fail(
                false, "%s has the files of a node or of an earlier restore: empty it if no node uses it", dir);
        else if (mkdir(dir, 0750) != 0 && errno != EEXIST)
            is_ok = fail_errno("create", dir);
        hf_free(owner);
        hf_free(dir);
    }
    return is_ok;
}

static void empty_topics_dir(const struct restoring *r, uint32_t i)
{
    char *dir = own_topics_dir(r, i);

    if (dir)
        hf_segment_files_remove(r->world.env->fs, dir, NULL);
    hf_free(dir);
}

static int replay_shard(struct restoring *r, uint32_t i)
{
    char *folder = hf_asprintf("%s/shard-%" PRIu32, r->replays, r->shards[i]), *topics_dir = own_topics_dir(r, i);
    struct hf_replay_options options = r->plan->replay;
    int rc;

    options.dir = folder;
    options.topics_dir = topics_dir;
    rc = hf_replay(&r->plan->point->parts[r->shards[i]].moment, &options, &r->replayed[i], r->why, sizeof r->why);
    if (rc == 0)
        rc = hf_restore_shrink(r->replayed[i].database, r->why, sizeof r->why);
    if (rc != 0)
        hf_tool_error("shard %" PRIu32 ": %s", r->shards[i], r->why);
    else if (!r->plan->is_quiet)
        fprintf(stderr, "shard %" PRIu32 ": %s\n", r->shards[i], r->replayed[i].proof);
    hf_free(topics_dir);
    hf_free(folder);
    return rc;
}

/* After an error, the folders remain if another attempt can use them. */
static bool replay_shards(struct restoring *r)
{
    int rc = 0;

    if (mkdir(r->replays, 0700) != 0 && errno != EEXIST)
        return fail_errno("create", r->replays);
    for (uint32_t i = 0; rc == 0 && i < r->n_nodes; i++)
        rc = replay_shard(r, i);
    for (uint32_t i = 0; rc != 0 && i < r->n_nodes && r->replayed[i].folder; i++) {
        hf_replay_end(&r->replayed[i], !hf_archive_is_permanent(rc));
        if (hf_archive_is_permanent(rc))
            empty_topics_dir(r, i);
    }
    if (rc != 0)
        (void)rmdir(r->replays);
    return rc == 0;
}

static bool take_replayed(struct restoring *r, uint32_t i, const char *database, const char *topics_dir)
{
    const struct hf_replay *replay = &r->replayed[i];
    struct hf_fs *fs = r->world.env->fs;
    struct hf_buf remarks = {0};
    char name[32];
    bool is_ok;

    snprintf(name, sizeof name, "shard %" PRIu32, r->shards[i]);
    if (rename(replay->database, database) != 0)
        return fail_errno("move", replay->database);
    if (!r->plan->topics_dir && hf_segment_files_exist(fs, replay->topics_dir) &&
        rename(replay->topics_dir, topics_dir) != 0)
        return fail_errno("move", replay->topics_dir);
    is_ok = hf_backup_set_admit(&r->set, r->shards[i], database, name) &&
            (hf_segments_fit_moment(database, replay, &remarks, r->why, sizeof r->why) == 0 ||
             hf_tool_fail(false, "%s", r->why));
    if (remarks.len != 0) /* they begin with an empty line */
        hf_buf_printf(&r->remarks, "\n\nIn %s:%.*s", name, (int)remarks.len - 1, (const char *)remarks.data + 1);
    hf_buf_free(&remarks);
    return is_ok;
}

static bool unpack_shard(struct restoring *r, uint32_t i, const char *database, const char *topics_dir, uint64_t *index)
{
    struct hf_backup_info info;

    if (!hf_backup_set_unpack(&r->set, r->shards[i], database, topics_dir, &info, r->plan->is_quiet))
        return false;
    *index = info.index;
    if (info.records == HF_BACKUP_NO_RECORDS)
        hf_buf_printf(&r->remarks,
                      "\n\nThe backup omits the segments of shard %" PRIu32
                      ": each partition begins at its newest records.",
                      r->shards[i]);
    if (info.n_remote != 0)
        hf_buf_printf(&r->remarks,
                      "\n\n%" PRIu64 " segments of shard %" PRIu32
                      " are only in the tier: give the nodes its settings.",
                      info.n_remote, r->shards[i]);
    return hf_segments_fit_state(database, info.records, &info.index, r->why, sizeof r->why) == 0 ||
           hf_tool_fail(false, "%s", r->why);
}

/* ---- the nodes ------------------------------------------------------------------------------------------- */

static bool create_node(struct restoring *r, uint32_t i, const char *dir, const char *database, uint64_t index)
{
    const struct hf_restore_shards *plan = r->plan;
    char *name = i == 0 ? hf_strdup(plan->name) : hf_asprintf("%s-%" PRIu32, r->machine, i);
    char address[HF_TOOL_SERVER_SIZE], cluster_word[64];
    uint64_t id = i == 0 ? plan->id : 1, seed = r->world.seed + i;
    struct hf_buf settings = {0}, configuration = {0};
    struct hf_fence fence = {0};
    int rc = HF_E_INVALID;

    hf_address_with_port(address, sizeof address, plan->address, (unsigned)hf_address_port(plan->address) + i);
    snprintf(cluster_word, sizeof cluster_word, "%s %" PRIu64, r->id, r->set.point);
    snprintf(r->why, sizeof r->why, "the address of shard 0 has a character that the map cannot store");
    if (hf_map_encode(r->set.map, &settings))
        rc = store_map(r, database, hf_buf_slice(&settings));
    hf_offline_configuration(id, name, address, seed, &configuration);
    if (rc == 0)
        rc = hf_fence_state(database, &plan->fence, index > plan->last_index ? index : plan->last_index,
                            hf_buf_slice(&configuration), &fence, r->why, sizeof r->why);
    fence.start.old_index = index;
    fence.start.shard = r->shards[i];
    fence.start.incarnation = r->set.map->shards[r->shards[i]].incarnation;
    if (rc == 0)
        rc = hf_offline_create(r->world.env, &r->world.loop, dir, id, name, address,
                               *plan->cluster_word ? plan->cluster_word : cluster_word, &fence.start, database, seed,
                               r->why, sizeof r->why);
    r->lowest.has_gap = fence.has_gap;
    r->lowest.has_timers |= fence.has_timers;
    r->lowest.is_archive_suspended = fence.is_archive_suspended;
    if (i == 0 || fence.start.index < r->lowest.start.index)
        r->lowest.start.index = fence.start.index;
    hf_log_entry_unref(fence.start.entry);
    hf_buf_free(&settings);
    hf_buf_free(&configuration);
    hf_free(name);
    return rc == 0 || hf_tool_fail(false, "%s", r->why);
}

static bool build_node(struct restoring *r, uint32_t i)
{
    char *dir = hf_asprintf("%s/" HF_PROCESS_DIR, r->work, i), *database = hf_asprintf("%s/restore.db", dir);
    char *topics_dir = r->plan->topics_dir ? own_topics_dir(r, i) : hf_asprintf("%s/" HF_RECORDS_DIR_NAME, dir);
    uint64_t index = r->replayed[i].index;
    bool is_ok =
        (mkdir(dir, 0750) == 0 || fail_errno("create", dir)) &&
        (r->plan->point ? take_replayed(r, i, database, topics_dir) : unpack_shard(r, i, database, topics_dir, &index));

    if (is_ok && i == 0)
        renew_map(r, r->set.map);
    is_ok = is_ok && create_node(r, i, dir, database, index);
    hf_free(topics_dir);
    hf_free(database);
    hf_free(dir);
    return is_ok;
}

/* ---- the directory --------------------------------------------------------------------------------------- */

/* Returns false if `dir` has no entry other than those that begin with `except` and those that a restore ignores, or
 * cannot be listed. */
static bool find_entry(const char *dir, const char *except, char name[NAME_MAX + 1])
{
    DIR *d = opendir(dir);
    const struct dirent *e;

    *name = 0;
    while (d && !*name && (e = readdir(d)) != NULL)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
            strncmp(e->d_name, except, strlen(except)) != 0 && !hf_offline_is_ignored(e->d_name))
            snprintf(name, NAME_MAX + 1, "%s", e->d_name);
    if (d)
        closedir(d);
    return *name != 0;
}

static bool move_entry(const struct restoring *r, const char *dir, const char *name)
{
    char *from = hf_asprintf("%s/%s", dir, name), *to = hf_asprintf("%s/%s", r->plan->dir, name);
    struct hf_fs *fs = r->world.env->fs;
    int rc = fs->rename(fs, from, to);

    if (rc == 0)
        rc = fs->sync_dir(fs, r->plan->dir);
    if (rc != 0)
        hf_tool_error("cannot rename %s to %s: %s; empty %s, and repeat the restore", from, to, hf_strerror(rc),
                      r->plan->dir);
    hf_free(from);
    hf_free(to);
    return rc == 0;
}

static bool move_into_place(const struct restoring *r)
{
    char *first = hf_asprintf("%s/" HF_PROCESS_DIR, r->work, 0u), name[NAME_MAX + 1];
    bool is_ok = true;

    while (is_ok && find_entry(first, "identity", name))
        is_ok = move_entry(r, first, name);
    for (uint32_t i = 1; is_ok && i < r->n_nodes; i++) {
        snprintf(name, sizeof name, HF_PROCESS_DIR, i);
        is_ok = move_entry(r, r->work, name);
    }
    is_ok = is_ok && move_entry(r, first, "identity");
    hf_free(first);
    return is_ok;
}

static int delete_one(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st;
    (void)kind;
    (void)at;
    return remove(path);
}

static bool delete_folder(const char *path)
{
    return nftw(path, delete_one, OPEN_FILES_MAX, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT ||
           fail_errno("delete", path);
}

static void keep_owner(const struct restoring *r, const char *first)
{
    struct stat owner;

    hf_tool_keep_owner(first);
    for (uint32_t i = 1; geteuid() == 0 && i < r->n_nodes && stat(first, &owner) == 0; i++) {
        char *dir = hf_asprintf("%s/" HF_PROCESS_DIR, first, i);

        if (lchown(dir, owner.st_uid, owner.st_gid) != 0)
            (void)fail_errno("change the owner of", dir);
        hf_tool_keep_owner(dir);
        hf_free(dir);
    }
}

static bool fill_directory(struct restoring *r)
{
    char name[NAME_MAX + 1];
    bool is_ok;

    if (find_entry(r->plan->dir, WORK_NAME, name))
        return hf_tool_fail(false, "%s is not empty (it contains %s): a new cluster needs a new directory",
                            r->plan->dir, name);
    if (!r->plan->point && access(r->replays, F_OK) == 0)
        return hf_tool_fail(false, "%s remains from the restore of an archive: delete it first", r->replays);
    hf_tool_catch_signals();
    /* A restore that was killed has left its work folder. */
    if (!delete_folder(r->work) || !prepare_topics_dirs(r) || (r->plan->point && !replay_shards(r)))
        return false;
    is_ok = mkdir(r->work, 0750) == 0 || fail_errno("create", r->work);
    for (uint32_t i = 0; is_ok && i < r->n_nodes; i++)
        is_ok = build_node(r, i);
    is_ok = is_ok && move_into_place(r);
    for (uint32_t i = 0; i < r->n_nodes; i++) {
        if (r->replayed[i].folder)
            hf_replay_end(&r->replayed[i], false);
        if (!is_ok)
            empty_topics_dir(r, i);
    }
    (void)delete_folder(r->work);
    (void)delete_folder(r->replays);
    if (is_ok)
        keep_owner(r, r->plan->dir);
    if (is_ok && r->plan->topics_dir)
        keep_owner(r, r->plan->topics_dir);
    return is_ok;
}

/* The lock excludes a second restore and a supervisor. */
static bool lock_and_fill(struct restoring *r)
{
    int fd = open(r->plan->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_ok = false;

    if (fd < 0)
        return fail_errno("open", r->plan->dir);
    if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        hf_tool_error("another holdfast restore, or holdfastd, is using %s", r->plan->dir);
    else
        is_ok = fill_directory(r);
    close(fd);
    return is_ok;
}

static void put_cluster_word(const struct restoring *r, struct hf_buf *out)
{
    if (*r->plan->cluster_word) {
        hf_buf_printf(out, " --cluster-id ");
        hf_tool_print_word(out, r->plan->cluster_word);
    }
    hf_buf_put_u8(out, '\n');
}

static void put_instant(const struct restoring *r, struct hf_buf *out)
{
    char time[HF_TIME_SIZE];

    hf_buf_printf(out, "\nThey have the state at the restore point of %s.\n\n",
                  hf_time_format(r->plan->point->time_ms, time));
    hf_fence_describe(&r->lowest, out);
    hf_buf_printf(out, "\nKeys whose time to live has ended since that moment expire at the start.");
}

static void print_next(const struct restoring *r)
{
    const struct hf_restore_shards *plan = r->plan;
    struct hf_buf out = {0};

    hf_buf_printf(&out, "restored %" PRIu32 " of %" PRIu32 " shards into ", r->n_nodes, r->set.n_shards);
    hf_tool_print_word(&out, plan->dir);
    if (plan->point)
        put_instant(r, &out);
    hf_fence_describe_archive(&r->lowest, &out);
    hf_buf_put(&out, r->remarks.data, r->remarks.len);
    hf_buf_printf(&out, "\n\nStart the nodes, without --peers, with --listen and their other settings:\n  holdfastd ");
    if (plan->join)
        hf_buf_printf(&out, "--name %s --join %s --dir ", plan->name, plan->join);
    else
        hf_buf_printf(&out, "--id %" PRIu64 " --dir ", plan->id);
    hf_tool_print_word(&out, plan->dir);
    hf_buf_printf(&out, " --peer-listen %s --processes %" PRIu32, plan->address, r->n_nodes);
    if (plan->topics_dir) {
        hf_buf_printf(&out, " --topics-dir ");
        hf_tool_print_word(&out, plan->topics_dir);
    }
    put_cluster_word(r, &out);
    if (!plan->join && r->n_nodes < r->set.n_shards) {
        hf_buf_printf(&out, "Restore each other shard on one other machine:\n  holdfast restore ");
        hf_tool_print_word(&out, plan->from);
        if (plan->point) /* a running cluster adds later points */
            hf_buf_printf(&out, " --history %s --index 0:%" PRIu64,
                          plan->point->parts[0].moment.catalog->archive.history, plan->point->parts[0].moment.index);
        hf_buf_printf(&out, " --only SHARDS --dir DIR --name NAME --peer-address HOST:PORT --join %s --restore-id %s",
                      plan->address, r->id);
        hf_fence_put_options(&plan->fence, &out);
        put_cluster_word(r, &out);
    }
    hf_buf_printf(&out,
                  "Each shard has one voter. For three, provide idle nodes with a higher --processes, or on further\n"
                  "machines with --join %s, and run\n  holdfast rebalance --shards %" PRIu32 "\n",
                  first_address(r), r->set.n_shards);
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

int hf_restore_shards(const struct hf_restore_shards *plan)
{
    struct restoring r = {.plan = plan};
    struct hf_fs *fs;
    char *parent;
    bool is_made, is_ok;

    if (plan->point)
        r.set = (struct hf_backup_set){.n_shards = plan->point->n_parts};
    else if (!hf_backup_set_open(plan->from, &r.set))
        return HF_TOOL_FAILED;
    if (!choose_shards(&r) || !check_options(&r))
        return HF_TOOL_USAGE;
    if (plan->restore_id)
        memcpy(r.id, plan->restore_id, sizeof r.id);
    if ((!plan->restore_id && !hf_restore_make_id(r.id)) || !hf_tool_world_open(&r.world))
        return HF_TOOL_FAILED;
    fs = r.world.env->fs;
    r.work = hf_asprintf("%s/" WORK_NAME, plan->dir);
    r.replays = hf_asprintf("%s/" REPLAYS_NAME, plan->dir);
    parent = hf_asprintf("%s/..", plan->dir);
    is_made = mkdir(plan->dir, 0750) == 0;
    if (is_made ? fs->sync_dir(fs, parent) != 0 : errno != EEXIST)
        is_ok = fail_errno("create", plan->dir);
    else
        is_ok = lock_and_fill(&r);
    if (is_ok)
        print_next(&r);
    else if (is_made)
        (void)rmdir(plan->dir);
    hf_tool_world_close(&r.world);
    hf_free(parent);
    hf_free(r.work);
    hf_free(r.replays);
    hf_buf_free(&r.remarks);
    hf_free(r.set.map);
    return is_ok ? HF_TOOL_OK : HF_TOOL_FAILED;
}
