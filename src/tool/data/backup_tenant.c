/* backup_tenant.c: see backup_tenant.h. */
#include "data/backup_tenant.h"

#include "base/mem.h"
#include "tool/client.h"
#include "tool/shards.h"

#include <string.h>

struct fetch {
    struct hf_tool *tool;
    const char *name;
    const struct hf_backup_target *target;
    struct hf_backup_info *info;
    uint64_t file_bytes;
    bool is_transient; /* a failure of this round may pass */
    bool lacks_space;  /* a member has had no room for its copy */
    bool is_whole;     /* as in hf_backup_source */
    char why[HF_WHY_BYTES / 2];
};

static enum hf_backup_outcome fetch_from(struct fetch *f, const char *node)
{
    struct hf_backup_source source = {
        .tool = f->tool, .node = node, .tenant = f->name, .is_whole = f->is_whole, .is_quiet = f->target->is_quiet};
    enum hf_backup_outcome outcome;

    *f->info = (struct hf_backup_info){0};
    if (!hf_backup_start(&source, f->info, f->why, sizeof f->why)) {
        f->is_transient |= source.is_transient;
        f->lacks_space |= source.lacks_space;
        return HF_BACKUP_SOURCE_FAILED;
    }
    /* The file may be given to the tenant. */
    f->info->cluster_id[0] = 0;
    f->info->node_id = 0;
    hf_tool_catch_signals();
    outcome = hf_backup_save(&source, f->target, f->info, &f->file_bytes, f->why, sizeof f->why);
    hf_backup_end(&source);
    if (outcome == HF_BACKUP_SOURCE_FAILED && !hf_tool_is_stopped())
        hf_tool_error("%s", f->why);
    return outcome;
}

/* Followers come first. The address of the connection is the last resort, because the members' own addresses may be
 * unreachable from this machine. */
static enum hf_backup_outcome try_members(struct fetch *f, const struct hf_listing *l)
{
    enum hf_backup_outcome outcome = HF_BACKUP_SOURCE_FAILED;
    uint32_t shard = hf_listing_owner(l, hf_hash_slot(W(f->name)));
    bool has_tried_own = false;

    f->is_transient = l->shards[shard].state != HF_LISTED_SERVING;
    snprintf(f->why, sizeof f->why, "shard %u is unreachable", (unsigned)shard);
    for (uint32_t i = 0; i < 2 * l->n_nodes && outcome == HF_BACKUP_SOURCE_FAILED && !hf_tool_is_stopped(); i++) {
        const struct hf_listed_node *m = &l->nodes[i < l->n_nodes ? i : i - l->n_nodes];
        bool is_leader = strcmp(m->name, l->shards[shard].leader) == 0;

        if (m->shard != shard || !m->is_connected || !*m->address || is_leader != (i >= l->n_nodes) ||
            !(m->is_ready || is_leader))
            continue;
        has_tried_own |= strcmp(m->address, f->tool->link_server) == 0;
        outcome = fetch_from(f, m->address);
    }
    if (outcome == HF_BACKUP_SOURCE_FAILED && l->n_shards == 1 && !has_tried_own && !hf_tool_is_stopped())
        outcome = fetch_from(f, f->tool->link_server);
    return outcome;
}

static enum hf_backup_outcome try_round(struct fetch *f)
{
    enum hf_backup_outcome outcome = HF_BACKUP_FAILED;
    struct hf_tool_request r = {0};
    struct hf_listing *l;

    hf_tool_add(&r, WORDS(W("HF.SHARD"), W("LIST")));
    (void)hf_tool_send(f->tool, &r, HF_TOOL_ALWAYS);
    l = hf_listing_parse(r.replies[0]);
    if (l)
        outcome = try_members(f, l);
    else
        snprintf(f->why, sizeof f->why, "cannot list the shards: %.900s",
                 hf_tool_is_error(r.replies[0], NULL) ? r.replies[0]->str : f->tool->client.why);
    if (outcome == HF_BACKUP_SOURCE_FAILED && f->lacks_space && !f->is_whole && !hf_tool_is_stopped()) {
        if (!f->target->is_quiet)
            hf_tool_error("no member has disk space for a copy of the tenant, so its whole shard is fetched");
        f->is_whole = true;
        outcome = try_members(f, l);
    }
    hf_free(l);
    hf_tool_request_free(&r);
    return outcome;
}

int hf_backup_tenant(struct hf_tool *tool, const char *name, const struct hf_backup_target *target,
                     struct hf_backup_info *info, uint64_t *file_bytes)
{
    struct fetch f = {.tool = tool, .name = name, .target = target, .info = info};
    struct hf_tool_outage outage = {0};
    enum hf_backup_outcome outcome;

    if (!hf_tool_may_write(target->path, target->replace))
        return HF_TOOL_FAILED;
    if (!tool->client.has_connected && !hf_tool_open(tool))
        return HF_TOOL_NO_SERVER;
    do {
        outcome = try_round(&f);
        snprintf(tool->client.why, sizeof tool->client.why, "%s", f.why);
    } while (outcome == HF_BACKUP_SOURCE_FAILED && f.is_transient && hf_tool_pause(tool, &outage));
    *file_bytes = f.file_bytes;
    return outcome == HF_BACKUP_SAVED ? HF_TOOL_OK : hf_tool_fail(HF_TOOL_FAILED, "%s", f.why);
}
