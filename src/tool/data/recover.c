/* recover.c: `holdfast recover`. datadir/offline.h describes the operation. This file has its prompts, and the part
 * that concerns the state: a log cannot skip indexes, so the journal is applied here and not by the node. */
#include "data/offline.h"

#include "base/crashpoint.h"
#include "base/drill.h"
#include "base/mem.h"
#include "command/stored_map.h"
#include "common/common.h"
#include "data/applied.h"
#include "data/discard.h"
#include "data/fence.h"
#include "data/recover_plan.h"
#include "data/recover_shard.h"
#include "datadir/identity.h"
#include "datadir/ownership.h"
#include "local/local.h"
#include "replay/applier.h"
#include "replay/replay.h"
#include "script/script.h"
#include "tool/options.h"
#include "uv/uv_env.h"

#include <inttypes.h>
#include <stdio.h>

/* With shards, the option must not raise one shard to a level that the nodes of the others may not support (R455). */
#define GAP_REFUSAL                                                                                                    \
    "--offset-gap needs feature level 7, which this shard has not reached, so other shards may not support it: omit "  \
    "the option"

struct recovery {
    const char *dir, *address;
    const char *applied; /* --compare */
    const char *plan;
    char *topics_dir;
    bool dry_run, is_sure;
    bool raises_level; /* for --offset-gap */
    struct hf_fence_options options;
    struct hf_fs *fs;
    struct applier applier;
    struct hf_discard discard;
    uint64_t last_index; /* that is kept */
    uint32_t level;      /* of the state */
    struct hf_fence fence;
    uint32_t shard;
    uint64_t stated_shards; /* --shards; 0 = not given */
    uint32_t known_shards;  /* after the recovery; 0 = the cluster has one shard */
    char why[HF_WHY_BYTES]; /* of the applier */
};

/* ---- the state -------------------------------------------------------------------------------------------- */

static int apply_entry(void *data, struct hf_log_entry *e)
{
    struct recovery *r = data;

    if (e->index > r->last_index || e->index <= hf_store_meta(r->applier.store)->applied_index)
        return 0;
    return applier_apply(&r->applier, e, HF_ENTRY_COMMANDS_MAX, &(struct hf_apply_notes){0});
}

/* Marks the state of one shard among several (map/recovery.h). */
static int mark_shard(struct recovery *r)
{
    struct hf_store *s = r->applier.store;
    const struct hf_store_meta *meta = hf_store_meta(s);
    struct hf_map *map = hf_stored_map(s);
    uint32_t n_shards = map ? map->n_shards : 1;
    struct hf_identity id;
    bool has_room;
    int rc;

    hf_free(map);
    if (hf_stored_shard(s) != r->shard || r->shard >= n_shards) {
        snprintf(r->why, sizeof r->why,
                 "this node had not received the state of shard %" PRIu32 " yet: use another one", r->shard);
        return HF_E_INVALID;
    }
    if (!hf_stored_is_sharded(s) && r->stated_shards <= 1 && hf_common_recovery(s).generation == 0)
        return 0;
    if (r->raises_level) { /* only the journal had the map */
        snprintf(r->why, sizeof r->why, GAP_REFUSAL);
        return HF_E_INVALID;
    }
    rc = hf_identity_load_unfinished(r->fs, r->dir, &id, r->why, sizeof r->why); /* it has the new incarnation */
    if (rc != 0)
        return rc;
    r->known_shards = n_shards > r->stated_shards ? n_shards : (uint32_t)r->stated_shards;
    hf_store_begin(s, meta->applied_index + 1, meta->applied_term, meta->log_time_ms);
    has_room = hf_common_begin_recovery(s, id.incarnation, (uint32_t)r->stated_shards);
    hf_store_end(s, hf_slice(id.incarnation, sizeof id.incarnation));
    if (!has_room)
        snprintf(r->why, sizeof r->why, "the state has too many settings");
    return has_room ? 0 : HF_E_INVALID;
}

static int apply_journal(struct recovery *r, const char *database, uint64_t *index)
{
    int rc = applier_open(&r->applier, database, r->fs, r->topics_dir, (uint64_t)HF_REPLAY_MEMORY_MB << 20, r->why);

    if (rc == 0)
        rc = hf_offline_visit_entries(r->fs, r->dir, apply_entry, r);
    if (rc != 0 && *r->why == 0)
        snprintf(r->why, sizeof r->why, "cannot read %s/journal: %s", r->dir, hf_strerror(rc));
    if (rc == 0)
        rc = applier_commit(&r->applier);
    if (rc == 0) {
        *index = hf_store_meta(r->applier.store)->applied_index;
        r->level = hf_store_level(r->applier.store);
    }
    if (rc == 0 && *index < r->last_index) {
        snprintf(r->why, sizeof r->why, "%s: damaged: it ends at index %" PRIu64 ", but it had index %" PRIu64,
                 database, *index, r->last_index);
        rc = HF_E_CORRUPT;
    }
    if (rc == 0)
        rc = mark_shard(r);
    if (rc == 0 && r->known_shards != 0)
        rc = applier_commit(&r->applier);
    applier_close(&r->applier);
    return rc;
}

static int advance(void *data, const char *database, uint64_t last_index, struct hf_slice configuration,
                   struct hf_offline_start *out, char *why, size_t why_size)
{
    struct recovery *r = data;
    uint64_t index = 0;
    int rc;

    r->last_index = r->discard.index != 0 ? r->discard.index - 1 : last_index;
    rc = apply_journal(r, database, &index);
    hf_crash_point("offline-recover-applied");
    if (index < last_index) /* other members may have applied the discarded entries, and issued their tokens */
        index = last_index;
    if (rc == 0)
        rc = hf_fence_state(database, &r->options, index, configuration, &r->fence, r->why, sizeof r->why);
    if (rc != 0)
        snprintf(why, why_size, "%s; remove the cause and run the same command again", r->why);
    r->fence.has_gap = r->fence.has_gap && r->known_shards == 0; /* there are no topics to report */
    *out = r->fence.start;
    out->level = r->discard.index != 0 ? r->level : 0;
    return rc;
}

static int prepare(void *data, const struct hf_offline_summary *summary, bool dry_run, char *why, size_t why_size)
{
    struct recovery *r = data;
    int rc = hf_discard_check(&r->discard, r->fs, r->dir, summary);

    if (rc == 0 && !dry_run)
        rc = hf_discard_begin(&r->discard);
    if (rc != 0)
        snprintf(why, why_size, "%s", r->discard.node.why);
    return rc;
}

/* ---- the command ------------------------------------------------------------------------------------------ */

static void print_recover_help(void)
{
    printf(
        "usage: holdfast recover --dir DIR [options]\n\n"
        "For a cluster that has PERMANENTLY lost more than half of its voters. Makes the node in DIR the only\n"
        "voter of a new incarnation of its cluster, so that it serves again and others can join it. Data that\n"
        "only the lost members had is gone, including acknowledged writes. Returning members refuse clients until\n"
        "they are repaired (holdfast repair). If the other members can be brought back, do that instead.\n\n"
        "Run it on the survivor with the most recent journal: compare the last term, and then the last entry,\n"
        "with holdfast inspect. Pass the line 'applied' of the other survivors to --compare, because a node that\n"
        "has returned from a disk snapshot can have the highest term. The node must be stopped.\n\n"
        "With several shards, it recovers the shard of this node. Run it for each shard that has lost its\n"
        "majority, start the nodes, and run holdfast rebalance. A shard without a survivor is restored from the\n"
        "archive or a backup with --shard; see below.\n\n"
        "With --before, it is for a cluster whose members all end or hang at one entry. It discards that entry\n"
        "and all later ones, lists their writes, and saves them in DIR/discarded-INDEX for holdfast log.\n\n"
        "      --dir DIR               its data directory; make a copy first\n"
        "      --plan WORD             as printed by holdfast rebalance --lost, for all nodes of the machine in DIR;\n"
        "                              cancel makes those that wait for a recovered node keep their data\n"
        "      --before INDEX          keep only the entries before this one\n"
        "      --compare ENTRY,...     refuse if the log lacks or contradicts one of these applied entries\n"
        "      --topics-dir DIR        the node's setting topics-dir (default: as at its last start)\n"
        "      --peer-address H:P      the new peer address of the node\n" HF_FENCE_HELP
        "      --shards N              for shard 0: the number of shards, if the node may have missed a split\n"
        "      --dry-run               only report what would be done and lost\n"
        "      --yes                   do not ask for confirmation\n\n"
        "When run as root, it assigns the files to the owner of DIR.\n\n"
        "Exit status: 0 success; 1 nothing was done, or it did not finish and must be run again; 2 invalid\n"
        "usage.\n\n");
    hf_recover_shard_help();
}

/* What has to be typed: enough of the cluster's id to know which one it is. */
#define CLUSTER_DIGITS 8

static void print_result(const struct recovery *r, uint64_t node_id)
{
    struct hf_buf out = {0};

    hf_buf_printf(&out, "%srecovered: node %" PRIu64 " is the only voter now.%s\n\n", hf_tool_drill_prefix(), node_id,
                  r->plan || *hf_tool_drill_prefix()
                      ? ""
                      : " Start it as before; wipe the others with\nholdfast repair before they join it.");
    if (r->discard.index != 0) {
        char *path = hf_discard_path(&r->discard);

        hf_buf_printf(&out, "The discarded entries are saved. To print them: holdfast log %s\n\n", path);
        hf_free(path);
    }
    if (r->shard != 0)
        hf_buf_printf(&out, "Shard %" PRIu32 " serves when it has reached shard 0.", r->shard);
    else if (r->known_shards != 0)
        hf_buf_printf(&out,
                      "Shard 0 serves when it has reached all shards. It knows %" PRIu32 " of them. If the cluster has "
                      "more,\nrepeat this command with --shards N before you start the node.",
                      r->known_shards);
    if (r->known_shards != 0)
        hf_buf_printf(&out, "\nholdfast rebalance then restores its voters.\n\n");
    hf_fence_describe(&r->fence, &out);
    hf_buf_put_u8(&out, '\n');
    fwrite(out.data, 1, out.len, stdout);
    hf_buf_free(&out);
}

static int check_shard(struct recovery *r, const struct hf_offline_summary *s, char *why, size_t why_size)
{
    struct hf_identity id;
    char reason[HF_WHY_BYTES];
    int rc = hf_identity_load_unfinished(r->fs, r->dir, &id, reason, sizeof reason);

    r->shard = s->shard;
    r->raises_level = rc == 0 && r->options.gap != 0 && id.level < HF_LEVEL_GAPS;
    if (rc != 0)
        snprintf(why, why_size, "%s", reason);
    else if (id.split_version != 0) /* a node of a canceled child could replace a later shard with that id */
        snprintf(
            why, why_size,
            "%s belongs to the new shard %" PRIu32 " of a split, and does not know whether that has finished. If it "
            "was canceled, the parent has the data: start the node, and it becomes idle. Otherwise recover another "
            "node of the shard, or restore a backup. Nothing was changed",
            r->dir, s->shard);
    else if (s->shard != 0 && r->stated_shards != 0)
        snprintf(why, why_size, "--shards is only for shard 0, and %s belongs to shard %" PRIu32, r->dir, s->shard);
    else if (r->raises_level && (s->shard != 0 || r->stated_shards > 1 || *r->discard.node.content.map != 0))
        snprintf(why, why_size, GAP_REFUSAL ". Nothing was changed");
    else
        return 0;
    return HF_E_INVALID;
}

static int print_loss(struct recovery *r, const struct hf_offline_summary *s, char *why, size_t why_size)
{
    struct hf_discard *d = &r->discard;
    uint64_t fatal_index = hf_stopped_fatal_index(&d->node);

    fprintf(stderr, "%s%s contains:\n", hf_tool_drill_prefix(), r->dir);
    hf_tool_print_summary(s, stderr);
    if (fatal_index != 0 && (d->index == 0 || d->index > fatal_index))
        fprintf(stderr,
                "\nWARNING: the last start of this node has ended at entry %" PRIu64
                ", which this recovery applies too.\n"
                "--before %" PRIu64 " discards it.\n",
                fatal_index, fatal_index);
    if (s->is_write_stopped && !s->has_conflict)
        fprintf(stderr,
                "\nWARNING: another member has applied entries that this node lacks. To keep them, recover that "
                "member instead.\n");
    if (d->index != 0 && !d->is_saved) {
        fprintf(stderr, "\nEntries %" PRIu64 " to %" PRIu64 " will be discarded, with these writes:\n", d->index,
                s->last_index);
        if (hf_stopped_list(&d->node, d->index) != 0) {
            snprintf(why, why_size, "%s", d->node.why);
            return HF_E_IO;
        }
    }
    fprintf(stderr, *hf_tool_drill_prefix()
                        ? "\ndrill: the following applies only to the copies. Production loses nothing.\n"
                        : "\nWARNING: writes that this node lacks will be lost.\n");
    hf_tool_print_wrapped(stderr, why);
    fprintf(stderr, "\n");
    return 0;
}

static int recover(struct recovery *r, const char *topics_dir)
{
    const struct hf_offline_advance state = {r, advance, prepare, r->discard.index};
    const enum hf_opener opener = r->dry_run ? HF_OPENER_READER : HF_OPENER_WRITER;
    const char *dir = r->dir;
    struct hf_offline_summary s = {0};
    struct hf_tool_world world;
    char why[HF_WHY_BYTES] = "", question[200], word[CLUSTER_DIGITS + 1];
    bool is_refused = false;
    int rc;

    if (!hf_ownership_check(dir, opener, why, sizeof why))
        return hf_tool_fail(HF_TOOL_FAILED, "%s", why);
    if (!hf_tool_world_open(&world))
        return HF_TOOL_FAILED;
    r->fs = world.env->fs;
    rc = hf_offline_recover(world.env, &world.loop, dir, r->address, world.seed, true, &state, &s, why, sizeof why);
    if (rc == 0)
        rc = check_shard(r, &s, why, sizeof why);
    if (rc == 0)
        rc = hf_tool_find_topics_dir(r->fs, dir, topics_dir, &r->topics_dir, why, sizeof why);
    if (rc == 0 && !hf_ownership_check(r->topics_dir, opener, why, sizeof why))
        rc = HF_E_PERM;
    if (rc == 0)
        rc = hf_applied_compare(r->fs, dir, r->discard.index != 0 ? r->discard.index - 1 : s.last_index, r->applied,
                                why, sizeof why);
    if (rc == 0)
        rc = print_loss(r, &s, why, sizeof why);
    if (rc == 0) {
        snprintf(word, sizeof word, "%.*s", CLUSTER_DIGITS, s.cluster_id);
        snprintf(question, sizeof question,
                 "%sType the first %d digits of the cluster's id (%s) to confirm:", hf_tool_drill_prefix(),
                 CLUSTER_DIGITS, word);
        if (r->dry_run)
            fprintf(stderr, "%sNothing was changed (--dry-run).\n", hf_tool_drill_prefix());
        else if (!r->is_sure && !hf_tool_confirm(question, word))
            is_refused = true;
        else
            rc = hf_offline_recover(world.env, &world.loop, dir, r->address, world.seed, false, &state, &s, why,
                                    sizeof why);
    }
    if (rc == 0 && !r->dry_run && !is_refused && hf_discard_end(&r->discard) != 0)
        hf_tool_error("%s", r->discard.node.why);
    hf_tool_world_close(&world);
    if (!r->dry_run)
        hf_tool_keep_owner(dir);
    if (!r->dry_run && rc != HF_E_FOREIGN && r->topics_dir)
        hf_tool_keep_owner(r->topics_dir);
    hf_free(r->topics_dir);
    hf_log_entry_unref(r->fence.start.entry);
    if (is_refused)
        return HF_TOOL_FAILED;
    if (rc != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "%s", why);
    if (!r->dry_run)
        print_result(r, s.node_id);
    return HF_TOOL_OK;
}

static int recover_chosen(const void *data, const char *dir, uint64_t n_shards)
{
    struct recovery r = *(const struct recovery *)data;

    r.dir = dir;
    r.stated_shards = n_shards;
    return recover(&r, NULL);
}

int hf_tool_recover(struct hf_tool *tool, int argc, char **argv)
{
    struct recovery r = {.address = "", .applied = ""};
    const char *topics_dir = NULL;
    const struct hf_option options[] = {
        {"--dir", .text = &r.dir},
        {"--plan", .text = &r.plan},
        {"--before", .number = &r.discard.index, .low = 2, .high = INT64_MAX},
        {"--compare", .text = &r.applied},
        {"--topics-dir", .text = &topics_dir},
        {"--peer-address", .text = &r.address},
        {"--shards", .number = &r.stated_shards, .low = 1, .high = HF_SHARDS_MAX},
        {"--dry-run", .flag = &r.dry_run},
        {"--yes", .flag = &r.is_sure},
        HF_FENCE_OPTIONS(&r.options),
        {0},
    };
    struct hf_fs fs;
    int code;

    for (int i = 1; i < argc; i++) {
        struct hf_slice name = hf_slice(argv[i], strcspn(argv[i], "="));

        if (hf_slice_is(name, "--shard") || hf_slice_is(name, "--from"))
            return hf_recover_shard(tool, argc, argv);
    }
    if (!hf_options_parse(NULL, options, argc, argv, print_recover_help, NULL, 0, &code))
        return code;
    if (!r.dir) {
        fprintf(stderr, "usage: holdfast recover --dir DIR [--dry-run] (see --help)\n");
        return HF_TOOL_USAGE;
    }
    if (*r.applied && !hf_applied_is_list(r.applied))
        return hf_tool_fail(HF_TOOL_USAGE,
                            "--compare needs INDEX:HASH,... as in the line 'applied' of holdfast inspect");
    if (r.plan && (topics_dir || *r.address || *r.applied || r.stated_shards != 0 || r.discard.index != 0))
        return hf_tool_fail(HF_TOOL_USAGE, "--plan cannot be combined with options for a single node");
    if (!hf_fence_check_options(&r.options))
        return HF_TOOL_USAGE;
    hf_uv_fs_init(&fs);
    if (hf_drill_is_copy(&fs, r.dir))
        hf_tool_enter_drill();
    hf_commands_init();
    if (!hf_script_reserve())
        return hf_tool_fail(HF_TOOL_FAILED, "cannot reserve the addresses that scripts need; check ulimit -v");
    return r.plan ? hf_recover_plan(r.dir, r.plan, r.dry_run, recover_chosen, &r) : recover(&r, topics_dir);
}
