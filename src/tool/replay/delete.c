/* delete.c: `holdfast archive delete`, which deletes the history of a cluster that no longer exists. */
#include "replay/subcommands.h"

#include "replay/moment.h"
#include "tool/stop.h"
#include "tool/times.h"

#include <inttypes.h>

#define SILENCE_MS 600000 /* after which a cluster that was not idle counts as stopped */

static void print_help(void)
{
    printf(
        "usage: holdfast archive delete [ARCHIVE] --history NAME [--all-shards] [--force] [options]\n\n"
        "Deletes one history of an archive with all of its objects, so that none of its moments can be restored.\n"
        "A history remains after its cluster was replaced by a restore or a recovery. NAME must have all 32 digits,\n"
        "as `holdfast archive status` and `holdfast archive list` print them. ARCHIVE is a directory or\n"
        "s3://BUCKET/PREFIX; the default is the archive of the cluster, whose own history is never deleted.\n"
        "After an interruption, run it again.\n\n"
        "      --history NAME          the history to delete\n"
        "      --all-shards            delete the histories of all shards of its cluster, which its restore points "
        "need\n"
        "      --force                 delete it even if its cluster may still be running, its head is unreadable, or\n"
        "                              this cluster has no base backup yet or reports lost records\n"
        "%s%s",
        strstr(hf_source_options_help, "      --key-file"), hf_tool_options_help);
}

/* An idle cluster writes its head only once an hour. */
static bool has_ended(struct hf_source *source, const struct hf_archive *a)
{
    char written[HF_TIME_SIZE], until[HF_TIME_SIZE];
    struct hf_archive_head head;
    int rc = hf_archive_head_get(a, &head, &source->call);
    int64_t until_ms;

    if (rc != 0)
        return rc == HF_E_NOENT ||
               hf_tool_fail(false,
                            "cannot determine whether its cluster is running: %s; nothing was deleted (see --force)",
                            source->call.why);
    until_ms = (head.idle_until_ms > head.complete_ms ? head.idle_until_ms : head.complete_ms);
    return until_ms < hf_time_now() - SILENCE_MS ||
           hf_tool_fail(false,
                        "history %s was last written at %s, so its cluster may still be running; nothing was deleted. "
                        "If that cluster is gone, add --force, or try again %d minutes after %s",
                        a->history, hf_time_format(head.complete_ms, written), SILENCE_MS / 60000,
                        hf_time_format(until_ms, until));
}

struct deletion {
    struct hf_source *source;
    const struct hf_history *named;
    bool has_all_shards, is_forced, is_json;
};

static bool includes(const struct deletion *d, const struct hf_history *h)
{
    return h == d->named || (d->has_all_shards && h->cluster == d->named->cluster);
}

static struct hf_archive archive_of(const struct deletion *d, const struct hf_history *h)
{
    struct hf_archive a = d->source->archive;

    memcpy(a.history, h->name, sizeof a.history);
    return a;
}

/* A restore point needs the histories of all shards. */
static bool spares_other_shards(const struct deletion *d)
{
    const struct hf_lineage *l = &d->source->lineage;
    const struct hf_history *h = d->named, *own = hf_lineage_find(l, d->source->own_history);
    bool is_replaced = hf_lineage_is_replaced(l, h) && !d->has_all_shards;
    size_t n_others = 0;

    for (const struct hf_history *other = l->at; other < l->at + l->n; other++)
        n_others += other->cluster == h->cluster && !includes(d, other);
    if (own && own->cluster == h->cluster && !is_replaced)
        return hf_tool_fail(false, "history %s is that of a shard of this cluster; nothing was deleted", h->name);
    if (h->place_rc != 0 && !d->is_forced)
        return hf_tool_fail(
            false, "cannot determine whether history %s is that of a shard: %s; nothing was deleted (see --force)",
            h->name, hf_strerror(h->place_rc));
    if (h->place_rc != 0)
        hf_tool_error("warning: history %s may be that of a shard, whose cluster then loses its restore points",
                      h->name);
    if (is_replaced && !d->is_forced)
        return hf_tool_fail(
            false,
            "without history %s, no shard can be restored to a point before the recovery of shard %" PRIu64
            "; nothing was deleted (see --force)",
            h->name, h->place.shard);
    if (is_replaced)
        hf_tool_error("warning: the restore points before the recovery of shard %" PRIu64 " can no longer be restored",
                      h->place.shard);
    return is_replaced || n_others == 0 ||
           hf_tool_fail(false,
                        "history %s is that of shard %" PRIu64
                        ", and no restore point of its cluster can be restored without it; nothing was deleted. "
                        "--all-shards deletes all %zu histories of that cluster",
                        h->name, h->place.shard, n_others + 1);
}

static bool may_delete(const struct deletion *d)
{
    struct hf_source *source = d->source;

    if (!spares_other_shards(d))
        return false;
    if (!d->is_forced && *source->own_history && !source->is_own_restorable)
        return hf_tool_fail(false, "this cluster has no base backup yet; nothing was deleted (see --force)");
    if (!d->is_forced && source->has_own_losses)
        return hf_tool_fail(false, "the tier of this cluster has lost records, of which that history may have "
                                   "the only copy; nothing was deleted (see --force)");
    for (size_t i = 0; !d->is_forced && i < source->lineage.n; i++) {
        struct hf_archive a = archive_of(d, &source->lineage.at[i]);

        if (includes(d, &source->lineage.at[i]) && !has_ended(source, &a))
            return false;
    }
    return true;
}

static bool delete_history(const struct deletion *d, const struct hf_history *h)
{
    struct hf_archive a = archive_of(d, h);
    uint64_t n_deleted = 0;

    if (hf_archive_remove_history(&a, &n_deleted, &d->source->call) != 0)
        return hf_tool_fail(false, "%s; %" PRIu64 " objects were deleted, and the same command deletes the rest",
                            hf_tool_is_stopped() ? "stopped" : d->source->call.why, n_deleted);
    if (d->is_json)
        printf("{\"history\":\"%s\",\"objects\":%" PRIu64 "}\n", h->name, n_deleted);
    else
        printf("deleted history %s: %" PRIu64 " objects\n", h->name, n_deleted);
    return true;
}

/* The named history goes last, so that the same command finds the others after an interruption. */
static int run(struct deletion *d, const char *history)
{
    const struct hf_lineage *l = &d->source->lineage;

    if (strcmp(history, d->source->own_history) == 0)
        return hf_tool_fail(HF_TOOL_FAILED, "history %s is that of this cluster; nothing was deleted", history);
    d->named = hf_lineage_find(l, history);
    if (!d->named)
        return hf_tool_fail(HF_TOOL_FAILED, "%s has no history %s", d->source->url, history);
    if (!may_delete(d))
        return HF_TOOL_FAILED;
    hf_tool_catch_signals();
    for (const struct hf_history *h = l->at; h < l->at + l->n; h++)
        if (h != d->named && includes(d, h) && !delete_history(d, h))
            return HF_TOOL_FAILED;
    return delete_history(d, d->named) ? HF_TOOL_OK : HF_TOOL_FAILED;
}

int hf_archive_delete_command(struct hf_tool *tool, int argc, char **argv)
{
    struct hf_moment_options o = {.may_lag = true, .skips_catalogs = true};
    struct hf_source source;
    struct deletion d = {.source = &source};
    const struct hf_option options[] = {
        HF_SOURCE_OPTIONS(&o), {"--all-shards", .flag = &d.has_all_shards}, {"--force", .flag = &d.is_forced}, {0}};
    int code = HF_TOOL_USAGE;

    if (!hf_options_parse(tool, options, argc, argv, print_help, &o.archive, 1, &code))
        return code;
    if (!o.history || !hf_archive_is_history(hf_slice_str(o.history)))
        return hf_tool_fail(HF_TOOL_USAGE,
                            "--history must name the history to delete, with all 32 digits in lower case");
    if (o.shard)
        return hf_tool_fail(HF_TOOL_USAGE, "--shard does not apply; --history names what is deleted");
    d.is_json = tool->style == HF_TOOL_JSON;
    if (!o.archive && !hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    code = hf_source_open(tool, &o, &source);
    if (code == HF_TOOL_OK)
        code = run(&d, o.history);
    hf_source_close(&source);
    return code;
}
