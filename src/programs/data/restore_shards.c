/* restore_shards.c: `holdfast restore` of a backup of several shards (backup_set.h). Shard K becomes node K of one
 * machine, as `processes` numbers them. All nodes are built in the folder DIR/restore.shards, and then moved into
 * place, the identity of node 0 last. */
#include "data/backup_set.h"
#include "data/offline.h"

#include "base/address.h"
#include "base/mem.h"
#include "config/processes.h"
#include "datadir/identity.h"
#include "entry/entry.h"
#include "replay/applier.h"
#include "replay/replay.h"

#include <dirent.h>
#include <errno.h>
#include <ftw.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define WORK_NAME      "restore.shards"
#define OPEN_FILES_MAX 16 /* while a folder is deleted */

struct restoring {
    const struct hf_restore_shards *plan;
    struct hf_backup_set set;
    struct hf_tool_world world;
    char *work;
    char machine[HF_MAP_NAME_BYTES], cluster_word[24];
    char why[HF_WHY_BYTES];
};

static bool fail_errno(const char *what, const char *path)
{
    char reason[128];

    return hf_tool_fail(false, "cannot %s %s: %s", what, path, strerror_r(errno, reason, sizeof reason));
}

/* ---- the new map ----------------------------------------------------------------------------------------- */

static bool check_options(struct restoring *r)
{
    const struct hf_restore_shards *plan = r->plan;
    uint32_t last = r->set.n_shards - 1;
    char host[HF_TOOL_SERVER_SIZE];
    int port;

    if (*plan->name)
        snprintf(r->machine, sizeof r->machine, "%s", plan->name);
    else
        snprintf(r->machine, sizeof r->machine, "%" PRIu64, plan->id);
    if ((size_t)snprintf(NULL, 0, "%s-%" PRIu32, r->machine, last) > HF_MEMBER_NAME_BYTES)
        return hf_tool_fail(false, "the name %s-%" PRIu32 " is too long", r->machine, last);
    if (plan->id >= HF_SHARD_IDS)
        return hf_tool_fail(false, "with several shards, --id must be below %u", HF_SHARD_IDS);
    if (!hf_tool_split_server(plan->address, host, sizeof host, &port) || !hf_address_is_dialable(plan->address) ||
        (uint32_t)port + last > UINT16_MAX)
        return hf_tool_fail(false,
                            "--peer-address must be a HOST:PORT that other nodes can connect to, and the next %" PRIu32
                            " ports must exist",
                            last);
    return true;
}

/* Pins, preferred leaders and staged nodes name the former machines, and are dropped. */
static void renew_map(const struct restoring *r, struct hf_map *map)
{
    for (uint32_t k = 0; k < map->n_shards; k++) {
        struct hf_map_shard *shard = &map->shards[k];
        struct hf_map_node *node = shard->nodes;
        uint32_t level = shard->level;

        memset(shard, 0, sizeof *shard);
        shard->level = level;
        shard->n_nodes = 1;
        node->id = k == 0 ? r->plan->id : 1;
        node->is_voter = true;
        hf_offline_derive_ids(r->world.seed + k, &node->store_id, shard->incarnation);
        memcpy(node->machine, r->machine, sizeof node->machine);
        memcpy(node->name, r->machine, sizeof node->name);
        if (k != 0)
            snprintf(node->name + strlen(r->machine), sizeof node->name - strlen(r->machine), "-%" PRIu32, k);
        hf_address_with_port(node->address, sizeof node->address, r->plan->address,
                             (unsigned)hf_address_port(r->plan->address) + k);
    }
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

/* ---- the nodes ------------------------------------------------------------------------------------------- */

static bool create_node(struct restoring *r, uint32_t k, const char *dir, const char *database, uint64_t index)
{
    const struct hf_map_node *node = r->set.map->shards[k].nodes;
    const char *name = k == 0 ? r->plan->name : node->name;
    struct hf_buf settings = {0}, configuration = {0};
    struct hf_fence fence = {0};
    int rc = HF_E_INVALID;

    snprintf(r->why, sizeof r->why, "--peer-address has a character that the map cannot store");
    if (hf_map_encode(r->set.map, &settings))
        rc = store_map(r, database, hf_buf_slice(&settings));
    hf_offline_configuration(node->id, name, node->address, r->world.seed + k, &configuration);
    if (rc == 0)
        rc = hf_fence_state(database, &r->plan->fence, index, hf_buf_slice(&configuration), &fence, r->why,
                            sizeof r->why);
    fence.start.old_index = index;
    fence.start.shard = k;
    if (rc == 0)
        rc = hf_offline_create(r->world.env, &r->world.loop, dir, node->id, name, node->address,
                               *r->plan->cluster_word ? r->plan->cluster_word : r->cluster_word, &fence.start, database,
                               r->world.seed + k, r->why, sizeof r->why);
    hf_log_entry_unref(fence.start.entry);
    hf_buf_free(&settings);
    hf_buf_free(&configuration);
    return rc == 0 || hf_tool_fail(false, "%s", r->why);
}

static bool build_node(struct restoring *r, uint32_t k)
{
    char *dir = hf_asprintf("%s/" HF_PROCESS_DIR, r->work, k), *database = hf_asprintf("%s/restore.db", dir);
    struct hf_backup_info info;
    bool is_ok = (mkdir(dir, 0750) == 0 || fail_errno("create", dir)) &&
                 hf_backup_set_unpack(&r->set, k, database, &info, r->plan->is_quiet);

    if (is_ok && k == 0) {
        renew_map(r, r->set.map);
        r->set.map->version++;
    }
    is_ok = is_ok && create_node(r, k, dir, database, info.index);
    hf_free(database);
    hf_free(dir);
    return is_ok;
}

/* ---- the directory --------------------------------------------------------------------------------------- */

/* Returns false if `dir` has no entry other than `except` and those that a restore ignores, or cannot be listed. */
static bool find_entry(const char *dir, const char *except, char name[NAME_MAX + 1])
{
    DIR *d = opendir(dir);
    const struct dirent *e;

    *name = 0;
    while (d && !*name && (e = readdir(d)) != NULL)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 && strcmp(e->d_name, except) != 0 &&
            !hf_offline_is_ignored(e->d_name))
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
    for (uint32_t k = 1; is_ok && k < r->set.n_shards; k++) {
        snprintf(name, sizeof name, HF_PROCESS_DIR, k);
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

static void keep_owner(const struct restoring *r)
{
    struct stat owner;

    hf_tool_keep_owner(r->plan->dir);
    for (uint32_t k = 1; geteuid() == 0 && k < r->set.n_shards && stat(r->plan->dir, &owner) == 0; k++) {
        char *dir = hf_asprintf("%s/" HF_PROCESS_DIR, r->plan->dir, k);

        if (lchown(dir, owner.st_uid, owner.st_gid) != 0)
            (void)fail_errno("change the owner of", dir);
        hf_tool_keep_owner(dir);
        hf_free(dir);
    }
}

/* Creating the work folder also excludes a second restore. */
static bool fill_directory(struct restoring *r)
{
    char name[NAME_MAX + 1];
    bool is_ok = true;

    if (find_entry(r->plan->dir, "", name))
        return hf_tool_fail(false, "%s is not empty (it contains %s): a new cluster needs a new directory",
                            r->plan->dir, name);
    if (mkdir(r->work, 0750) != 0)
        return fail_errno("create", r->work);
    hf_tool_catch_signals();
    for (uint32_t k = 0; is_ok && k < r->set.n_shards; k++)
        is_ok = build_node(r, k);
    is_ok = is_ok && move_into_place(r);
    if (nftw(r->work, delete_one, OPEN_FILES_MAX, FTW_DEPTH | FTW_PHYS) != 0)
        (void)fail_errno("delete", r->work);
    if (is_ok)
        keep_owner(r);
    return is_ok;
}

static void print_next(const struct restoring *r)
{
    const struct hf_restore_shards *plan = r->plan;
    uint32_t n = r->set.n_shards;
    struct hf_buf out = {0};

    hf_buf_printf(&out, "restored %" PRIu32 " shards into ", n);
    hf_tool_print_word(&out, plan->dir);
    hf_buf_printf(&out,
                  "\n\nStart the nodes, without --peers, with --listen and their other settings:\n"
                  "  holdfastd --id %" PRIu64 " --dir ",
                  plan->id);
    hf_tool_print_word(&out, plan->dir);
    hf_buf_printf(&out, " --peer-listen %s --processes %" PRIu32 "\n", plan->address,
                  n < HF_PROCESSES_MAX ? n : HF_PROCESSES_MAX);
    for (uint32_t k = HF_PROCESSES_MAX; k < n; k++) {
        hf_buf_printf(&out, "  holdfastd --id 1 --machine %s --dir ", r->machine);
        hf_tool_print_word(&out, plan->dir);
        hf_buf_printf(&out, "/" HF_PROCESS_DIR " --peer-listen %s\n", k, r->set.map->shards[k].nodes->address);
    }
    hf_buf_printf(&out,
                  "Each shard has one voter. Add machines with --join %s and --processes, and run\n"
                  "  holdfast rebalance\n",
                  plan->address);
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

int hf_restore_shards(const struct hf_restore_shards *plan)
{
    struct restoring r = {.plan = plan};
    struct hf_fs *fs;
    char *parent;
    bool is_made, is_ok;

    if (!hf_backup_set_open(plan->from, &r.set))
        return HF_TOOL_FAILED;
    if (!check_options(&r))
        return HF_TOOL_USAGE;
    if (!hf_tool_world_open(&r.world))
        return HF_TOOL_FAILED;
    fs = r.world.env->fs;
    snprintf(r.cluster_word, sizeof r.cluster_word, "%016" PRIx64, r.world.seed);
    r.work = hf_asprintf("%s/" WORK_NAME, plan->dir);
    parent = hf_asprintf("%s/..", plan->dir);
    is_made = mkdir(plan->dir, 0750) == 0;
    if (is_made ? fs->sync_dir(fs, parent) != 0 : errno != EEXIST)
        is_ok = fail_errno("create", plan->dir);
    else
        is_ok = fill_directory(&r);
    if (is_ok)
        print_next(&r);
    else if (is_made)
        (void)rmdir(plan->dir);
    hf_tool_world_close(&r.world);
    hf_free(parent);
    hf_free(r.work);
    hf_free(r.set.map);
    return is_ok ? HF_TOOL_OK : HF_TOOL_FAILED;
}
