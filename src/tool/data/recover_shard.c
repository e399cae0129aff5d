/* recover_shard.c: the command `holdfast recover --shard`. It asks the running cluster for its map, and finds the slots
 * of the shard in the source. restore.c then fills the directory. */
#include "data/recover_shard.h"

#include "base/mem.h"
#include "base/util.h"
#include "command/stored_map.h"
#include "data/backup_set.h"
#include "data/restore.h"
#include "datadir/identity.h"
#include "local/local.h"
#include "tool/info.h"
#include "tool/shards.h"
#include "tool/times.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

/* Without a source, the shard is assumed to have used this many indexes. */
#define UNKNOWN_INDEX  (10 * HF_OFFLINE_INDEX_STEP)
#define CLUSTER_DIGITS 8 /* that confirm the command */

struct recovery {
    struct hf_restore_plan plan;
    struct hf_tool *tool;
    const char *join; /* only to refuse it */
    uint32_t shard;
    bool dry_run, is_sure;
    struct hf_map *map; /* of the running cluster */
    uint8_t cluster_id[16];
    uint64_t last_index; /* that the shard may have used */
    struct hf_buf report;
};

void hf_recover_shard_help(void)
{
    printf("usage: holdfast recover --shard N --from ARCHIVE|BACKUP|empty --dir DIR --name NAME --peer-address H:P\n\n"
           "For a shard that has PERMANENTLY lost all of its nodes. Creates its only voter in DIR, which must be\n"
           "missing or empty. The shard loses the writes that the source lacks; the other shards keep running and\n"
           "lose nothing. --server names one of their nodes. Afterwards start the node, and run holdfast rebalance.\n\n"
           "      --from SOURCE           the archive, a backup, or the word empty. A backup may be partial, or\n"
           "                              older than the shard\n"
           "      --dir DIR               the new data directory\n"
           "      --topics-dir DIR        directory for the records of topics, if the node has that setting\n"
           "      --name NAME             name of the node; it may be that of a lost one\n"
           "      --peer-address H:P      address at which its peers will reach it\n"
           "      --dry-run               only report what would be done and lost\n"
           "      --yes                   confirm that all former members are stopped for good\n"
           "      --quiet                 do not show progress\n\n"
           "The options of holdfast restore for tokens, offsets, archives, tiers and encryption apply too.\n\n%s",
           hf_tool_options_help);
}

/* ---- the running cluster ---------------------------------------------------------------------------------- */

static void note_index(struct recovery *r, uint64_t index)
{
    if (index > r->last_index)
        r->last_index = index;
}

/* Also sets the cluster's id. */
static bool ask_for_index(struct recovery *r, redisContext *link)
{
    redisReply *info = redisCommand(link, "INFO raft");
    char *id = r->tool->client.cluster;

    if (info && info->type == REDIS_REPLY_STRING) {
        hf_info_text(info, "raft_cluster_id", id, sizeof r->tool->client.cluster);
        note_index(r, hf_info_number(info, "raft_applied_index"));
    }
    freeReplyObject(info);
    return strlen(id) == 2 * sizeof r->cluster_id && hf_parse_hex(hf_slice_str(id), r->cluster_id);
}

static bool ask_for_map(struct recovery *r)
{
    redisReply *reply = redisCommand(r->tool->link, "HF.SHARD MAP");
    const char *server = r->tool->link_server;
    bool is_ok = false;

    if (reply && reply->type == REDIS_REPLY_STRING)
        r->map = hf_map_decode(hf_tool_bytes(reply));
    if (!reply || hf_tool_is_error(reply, NULL))
        hf_tool_error("cannot get the map from %s: %s", server, reply ? reply->str : hf_tool_trouble(r->tool->link));
    else if (!r->map || r->map->n_shards == 1)
        hf_tool_error("the cluster of %s has one shard: name a node of a running shard with --server, or use holdfast "
                      "restore",
                      server);
    else if (r->shard >= r->map->n_shards)
        hf_tool_error("the cluster has the shards 0 to %" PRIu32, r->map->n_shards - 1);
    else
        is_ok = true;
    freeReplyObject(reply);
    return is_ok;
}

/* The listing has a client address in an unreachable shard only while one of its members has a link. */
static bool is_lost(const struct hf_listing *l, uint32_t shard)
{
    for (const struct hf_listed_node *n = l->nodes; n < l->nodes + l->n_nodes; n++)
        if (n->shard == shard && *n->address)
            return false;
    return l->shards[shard].state == HF_LISTED_UNREACHABLE;
}

/* R480: the shard may have inherited the index of any other. */
static void note_indexes(struct recovery *r, const struct hf_listing *l)
{
    for (uint32_t k = 0; k < r->map->n_shards; k++) {
        const struct hf_listed_node *node = hf_listing_contact(l, k, NULL);
        char why[HF_WHY_BYTES];
        redisContext *link = node ? hf_tool_connect_member(r->tool, node->address, why, sizeof why) : NULL;

        note_index(r, r->map->shards[k].generation * HF_OFFLINE_INDEX_STEP);
        if (link)
            (void)ask_for_index(r, link);
        redisFree(link);
    }
}

static bool check_members(struct recovery *r)
{
    struct hf_listing *l = ask_for_index(r, r->tool->link) ? hf_listing_ask(r->tool->link) : NULL;
    bool is_ok = l && is_lost(l, r->shard);

    if (is_ok)
        note_indexes(r, l);
    else if (!l)
        hf_tool_error("%s does not answer INFO or HF.SHARD LIST; check the user's permissions", r->tool->link_server);
    else
        hf_tool_error("a member of shard %" PRIu32 " is running. If the majority is lost, stop that survivor and run "
                      "holdfast recover --dir on it, which keeps its data. Nothing was changed",
                      r->shard);
    hf_free(l);
    return is_ok;
}

/* The node gets a new id, so that no client or former member takes it for a lost one. */
static bool plan_node(struct recovery *r)
{
    struct hf_restore_plan *plan = &r->plan;
    uint32_t level = r->map->shards[r->shard].level;

    for (uint32_t k = 0; k < r->map->n_shards; k++) {
        const struct hf_map_shard *s = &r->map->shards[k];

        for (const struct hf_map_node *n = s->nodes; n < s->nodes + s->n_nodes; n++) {
            if (k == r->shard && n->id >= plan->id)
                plan->id = n->id + 1;
            if (k != r->shard && n->is_voter &&
                (strcmp(n->name, plan->name) == 0 || strcmp(n->address, plan->address) == 0))
                return hf_tool_fail(false, "shard %" PRIu32 " has the node %s at %s: choose another name and address",
                                    k, n->name, n->address);
        }
    }
    if (plan->id == strtoull(plan->name, NULL, 10)) /* a name must differ from the id */
        plan->id++;
    if (level > HF_LEVEL_MAX)
        return hf_tool_fail(false, "the shard has feature level %" PRIu32 ": use a later release of holdfast", level);
    if (plan->fence.gap != 0 && level < HF_LEVEL_GAPS)
        return hf_tool_fail(false, "--offset-gap needs feature level 7, which this shard had not reached");
    return true;
}

/* ---- the node --------------------------------------------------------------------------------------------- */

static void describe(struct recovery *r, const struct hf_restored *restored)
{
    const struct hf_restore_plan *plan = &r->plan;
    const struct hf_map_shard *other = &r->map->shards[r->shard == 0];
    struct hf_buf *out = &r->report;

    hf_buf_printf(out, "restored shard %" PRIu32 ", with %s as its only voter\n", r->shard, plan->name);
    if (plan->moment)
        hf_buf_printf(out, "%s\n", restored->proof);
    hf_buf_put_u8(out, '\n');
    hf_fence_describe(&restored->fence, out);
    hf_buf_printf(out, "\nIf a client has seen a higher token, repeat this command with --min-token.");
    hf_restore_put_records(restored, out);
    hf_buf_printf(out,
                  "\n\nStart the node as the owner of its directory, with its --listen and other settings:\n"
                  "  holdfastd --name %s --peer-listen %s --join ",
                  plan->name, plan->address);
    hf_tool_print_word(out, other->n_nodes != 0 ? other->nodes[0].address : plan->address);
    hf_buf_printf(out, " --dir ");
    hf_tool_print_word(out, plan->dir);
    if (plan->has_topics_dir) {
        hf_buf_printf(out, " --topics-dir ");
        hf_tool_print_word(out, plan->topics_dir);
    }
    hf_buf_printf(out, "\nIt serves when it has reached %s. holdfast rebalance then restores the voters.\n",
                  r->shard == 0 ? "all shards" : "shard 0");
}

static int make_shard(void *data, struct hf_tool_world *world, const char *state, struct hf_restored *restored,
                      char *why)
{
    struct recovery *r = data;
    const struct hf_restore_plan *plan = &r->plan;
    struct hf_offline_start *start = &restored->fence.start;
    struct hf_recovery mark = {0};
    struct hf_buf configuration = {0};
    char word[24];
    int rc;

    note_index(r, restored->index);
    note_index(r, plan->fence.token_min >> 16);
    /* R480: the first index in steps, rounded up. */
    mark.generation = (uint32_t)((r->last_index + 2 * HF_OFFLINE_INDEX_STEP - 1) / HF_OFFLINE_INDEX_STEP);
    snprintf(word, sizeof word, "%" PRIu64, world->seed);
    hf_cluster_id(word, NULL, 0, mark.incarnation);
    rc = hf_recover_state(state, world->env->fs, plan->topics_dir, r->map, r->shard, &mark, why);
    hf_offline_configuration(plan->id, plan->name, plan->address, world->seed, &configuration);
    if (rc == 0)
        rc = hf_fence_state(state, &plan->fence, r->last_index, hf_buf_slice(&configuration), &restored->fence, why,
                            HF_WHY_BYTES);
    hf_buf_free(&configuration);
    if (rc != 0)
        return rc;
    describe(r, restored);
    return hf_offline_create(world->env, &world->loop, plan->dir, plan->id, plan->name, plan->address, NULL,
                             &(struct hf_offline_start){.index = start->index,
                                                        .term = start->term,
                                                        .old_index = start->old_index,
                                                        .entry = start->entry,
                                                        .shard = r->shard,
                                                        .incarnation = mark.incarnation,
                                                        .cluster_id = r->cluster_id},
                             state, world->seed, why, HF_WHY_BYTES);
}

/* `time` is that of the source, or NULL without one. */
static int confirm_and_restore(struct recovery *r, const char *time)
{
    const struct hf_map_shard *s = &r->map->shards[r->shard];
    char question[100], word[CLUSTER_DIGITS + 1];
    int code;

    if (*hf_tool_drill_prefix())
        fprintf(stderr, "drill: the following applies only to the copies. Leave production running.\n");
    fprintf(stderr,
            "WARNING: shard %" PRIu32 " loses %s%s.\n"
            "A shard that is only cut off looks the same, and would keep serving its own clients.\n"
            "These members must be stopped for good:\n",
            r->shard, time ? "its writes after " : "all of its data", time ? time : "");
    for (const struct hf_map_node *n = s->nodes; n < s->nodes + s->n_nodes; n++)
        fprintf(stderr, "  %s at %s\n", n->name, n->address);
    if (r->dry_run) {
        fprintf(stderr, "Nothing was changed (--dry-run).\n");
        return HF_TOOL_OK;
    }
    snprintf(word, sizeof word, "%.*s", CLUSTER_DIGITS, r->tool->client.cluster);
    snprintf(question, sizeof question, "Type the first %d digits of the cluster's id (%s) to confirm:", CLUSTER_DIGITS,
             word);
    if (!r->is_sure && !hf_tool_confirm(question, word))
        return HF_TOOL_FAILED;
    code = hf_restore_node(&r->plan);
    if (code == HF_TOOL_OK)
        fwrite(r->report.data, 1, r->report.len, stdout);
    return code;
}

/* ---- the sources ------------------------------------------------------------------------------------------ */

static int refuse_other_cluster(void)
{
    return hf_tool_fail(HF_TOOL_FAILED, "the source is from another cluster, or from before a restore of this one: "
                                        "use --from empty, and then holdfast import");
}

/* Slots move only by splits, so all slots of the shard have always had one owner. */
static uint32_t first_slot(const struct recovery *r)
{
    uint32_t slot = 0;

    while (slot < HF_KEY_SLOTS - 1 && r->map->owners[slot] != r->shard)
        slot++;
    return slot;
}

/* R484: names a history of the running cluster unless the user has chosen one. That of another shard leaves the choice
 * among all histories of this one. */
static int choose_history(const struct recovery *r, struct hf_moment_options *from, char name[HF_ARCHIVE_HISTORY_SIZE])
{
    struct hf_moment_options probe = *from;
    struct hf_source source;
    bool is_chosen = from->history != NULL;
    int code;

    probe.skips_catalogs = probe.is_quiet = true;
    code = hf_source_open(NULL, &probe, &source);
    for (size_t i = 0; code == HF_TOOL_OK && i < source.lineage.n; i++)
        is_chosen = is_chosen || strstr(from->archive, source.lineage.at[i].name) != NULL;
    for (uint32_t i = 1; code == HF_TOOL_OK && !is_chosen && i <= r->map->n_shards; i++) {
        hf_format_hex(name, r->map->shards[(r->shard + i) % r->map->n_shards].incarnation, 16);
        is_chosen = hf_lineage_find(&source.lineage, name) != NULL;
        from->history = name;
    }
    if (code == HF_TOOL_OK && !is_chosen)
        code = hf_tool_fail(HF_TOOL_FAILED,
                            "%s has no current history of this cluster; --history selects an earlier one", source.url);
    hf_source_close(&source);
    return code;
}

static int from_archive(struct recovery *r)
{
    struct hf_moment_options from = r->plan.in.from;
    char history[HF_ARCHIVE_HISTORY_SIZE] = "", time[HF_TIME_SIZE];
    struct hf_slots wanted = {0};
    struct hf_source source;
    struct hf_cut *cut = NULL;
    int code;

    from.shard = NULL;
    code = choose_history(r, &from, history);
    if (code != HF_TOOL_OK)
        return code;
    code = hf_source_open(NULL, &from, &source);
    if (code == HF_TOOL_OK)
        code = hf_source_open_tier(&source, &from);
    source.shard = from.index || from.before || from.base != 0 ? r->shard : HF_SHARD_NONE;
    hf_slots_add(&wanted, first_slot(r));
    if (code == HF_TOOL_OK)
        code = hf_cut_for_slots(&source, &from, &wanted, &cut);
    if (code == HF_TOOL_OK && memcmp(cut->parts[0].moment.base->cluster_id, r->cluster_id, sizeof r->cluster_id) != 0)
        code = refuse_other_cluster();
    if (code == HF_TOOL_OK) {
        r->plan.tier = source.tier;
        r->plan.moment = &cut->parts[0].moment;
        code = confirm_and_restore(r, hf_time_format(r->plan.moment->time_ms, time));
    }
    hf_free(cut);
    hf_source_close(&source);
    return code;
}

/* Returns the shard that had the slots according to a backup file, or HF_SHARD_NONE after printing an error. */
static uint32_t owner_in(const struct recovery *r, const char *path)
{
    struct hf_state_input in = {
        .from = {.archive = path, .key_file = r->plan.in.from.key_file, .is_quiet = r->plan.in.from.is_quiet},
        .replay.tmp = hf_tool_tmp_dir(NULL),
        .needs_store = true};
    struct hf_show *show;
    struct hf_map *map;
    uint32_t owner;

    if (hf_tool_open_state(&in, &show) != HF_TOOL_OK)
        return HF_SHARD_NONE;
    map = hf_stored_map(hf_show_store(show));
    owner = map ? map->owners[first_slot(r)] : 0;
    hf_free(map);
    hf_show_close(show);
    return owner;
}

/* Returns NULL if the backup has no file of this shard. The caller frees the path. */
static char *file_of(const char *dir, uint32_t shard)
{
    char *path = hf_asprintf(HF_SET_FILE, dir, shard);

    if (access(path, F_OK) == 0)
        return path;
    hf_free(path);
    return NULL;
}

/* Each file verifies itself, so the other files and the manifest do not matter. */
static char *find_file(const struct recovery *r, const char *dir)
{
    char *path = file_of(dir, r->shard);
    uint32_t owner;

    if (path)
        return path;
    for (uint32_t k = r->shard; !path && k-- > 0;)
        path = file_of(dir, k);
    owner = path ? owner_in(r, path) : r->shard;
    hf_free(path);
    if (owner == HF_SHARD_NONE)
        return NULL;
    path = file_of(dir, owner);
    if (!path)
        hf_tool_error("%s lacks the file of shard %" PRIu32 ", which has the data: use another backup", dir, owner);
    return path;
}

static int from_backup(struct recovery *r)
{
    struct hf_moment_options *from = &r->plan.in.from;
    struct hf_backup_info info;
    char why[HF_WHY_BYTES], *path;
    int code;

    if (!hf_backup_use_key_file(from->key_file))
        return HF_TOOL_FAILED;
    path = hf_backup_set_is_one(from->archive) ? find_file(r, from->archive) : hf_strdup(from->archive);
    if (!path)
        return HF_TOOL_FAILED;
    from->archive = path;
    if (hf_backup_look(path, &info, why, sizeof why) != 0)
        code = hf_tool_fail(HF_TOOL_FAILED, "%s", why);
    else if (*info.cluster_id && strcmp(info.cluster_id, r->tool->client.cluster) != 0)
        code = refuse_other_cluster();
    else
        code = confirm_and_restore(r, info.created_at);
    hf_free(path);
    return code;
}

/* ---- the command ------------------------------------------------------------------------------------------ */

static bool is_archive(const char *source)
{
    return strcmp(source, "empty") != 0 && !hf_backup_set_is_one(source) && hf_source_is_archive(source);
}

static bool check_options(struct recovery *r)
{
    const struct hf_restore_plan *plan = &r->plan;
    const struct hf_moment_options *from = &plan->in.from;
    char host[HF_TOOL_SERVER_SIZE];
    int port;

    if (r->join)
        return hf_tool_fail(false, "use --server with the client address of a running node instead of --join; the "
                                   "command then prints the --join for holdfastd");
    if (!from->shard || !from->archive || !plan->dir || !plan->name || !plan->address)
        return hf_tool_fail(false, "restoring a shard needs --shard, --from, --dir, --name and --peer-address");
    if (!hf_member_name_is_good(hf_slice_str(plan->name)))
        return hf_tool_fail(false, "--name takes 1 to %u letters, digits, '.', '_' and '-'", HF_MEMBER_NAME_BYTES);
    if (!hf_reach_split_server(plan->address, host, sizeof host, &port) || !hf_address_is_dialable(plan->address) ||
        strpbrk(plan->address, ", "))
        return hf_tool_fail(false, "--peer-address must be a HOST:PORT that other nodes can connect to");
    if (!is_archive(from->archive) &&
        (hf_moment_is_given(from) || from->history || from->tier_url || plan->skips_damaged_records))
        return hf_tool_fail(false, "%s is not an archive, so the options for archives do not apply", from->archive);
    if (strcmp(from->archive, "empty") == 0 && (plan->fence.keeps_offsets || plan->fence.gap != 0))
        hf_tool_error(
            "warning: the offsets of an empty shard count from 0, not from the former ends of its partitions");
    return hf_moment_parse_shard(from, &r->shard) && hf_fence_check_options(&plan->fence);
}

static int run(struct recovery *r)
{
    if (!hf_tool_connect_any(r->tool))
        return HF_TOOL_NO_SERVER;
    if (!ask_for_map(r) || !plan_node(r) || !check_members(r))
        return HF_TOOL_FAILED;
    hf_commands_init();
    if (strcmp(r->plan.in.from.archive, "empty") != 0)
        return is_archive(r->plan.in.from.archive) ? from_archive(r) : from_backup(r);
    r->plan.in.from.archive = NULL;
    note_index(r, UNKNOWN_INDEX);
    return confirm_and_restore(r, NULL);
}

int hf_recover_shard(struct hf_tool *tool, int argc, char **argv)
{
    struct recovery r = {.plan = {.id = 1, .make_shard = make_shard}, .tool = tool};
    struct hf_restore_plan *plan = &r.plan;
    struct hf_restore_paths paths;
    const struct hf_option options[] = {
        {"--from", .text = &plan->in.from.archive},
        {"--dir", .text = &plan->dir},
        {"--topics-dir", .text = &plan->topics_dir},
        {"--name", .text = &plan->name},
        {"--peer-address", .text = &plan->address},
        {"--join", .text = &r.join},
        {"--dry-run", .flag = &r.dry_run},
        {"--yes", .flag = &r.is_sure},
        {"--quiet", .flag = &plan->in.from.is_quiet},
        {"--skip-damaged-records", .flag = &plan->skips_damaged_records},
        HF_FENCE_OPTIONS(&plan->fence),
        HF_MOMENT_OPTIONS(&plan->in.from),
        HF_TIER_OPTIONS(&plan->in.from),
        HF_REPLAY_MEMORY_OPTION(&plan->in.replay),
        {0},
    };
    int code;

    if (!hf_options_parse(tool, options, argc, argv, hf_recover_shard_help, NULL, 0, &code))
        return code;
    if (!check_options(&r) || !hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    plan->data = &r;
    hf_restore_set_paths(plan, &paths);
    code = run(&r);
    hf_free(r.map);
    hf_buf_free(&r.report);
    return code;
}
