/* archive.c: an archive in a directory that all nodes share. The store fails, and uploads stall. At the end the archive
 * must equal the committed log of each shard, and the last indexes must be restorable. */
#include "base/assert.h"
#include "command/hidden.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

#define TURNS_PER_FAULT 200u /* on average, of 5 ms */
#define TURNS_PER_SETUP 100u
#define POINT_MS        45000u /* longer than the pause after void restore points */
/* With these, no member may be left that has the entries. */
#define FAULTS_OF_GAPS (FAULT_SHORT | FAULT_FULL | FAULT_WIPE | FAULT_ROT | FAULTS_HEALED)

void hf_sim_archive_begin(struct sim *s)
{
    struct hf_fs *fs;

    s->archive.disk = hf_sim_disk_new();
    hf_sim_disk_be_strict(s->archive.disk, s->seed);
    fs = hf_sim_disk_ops(s->archive.disk);
    if (fs->mkdir(fs, HF_SIM_ARCHIVE) != 0)
        HF_UNREACHABLE();
}

void hf_sim_archive_set_down(struct sim *s, bool is_down)
{
    hf_sim_disk_fail(s->archive.disk, is_down ? HF_SIM_ANY : 0, is_down, HF_E_IO, is_down);
}

static void submit(struct node *n, const char *text)
{
    struct request *r = hf_sim_new_request(text);

    r->req.cb = hf_sim_release_request;
    hf_lane_submit(n->probe_lane, &r->req);
}

static void set_up(struct sim *s)
{
    struct node *leader = hf_sim_leader_or(s, NULL);
    struct hf_archiver_status status;

    if (!leader || !hf_sim_is_up(leader) || hf_state_level(hf_replica_state(leader->node)) < HF_LEVEL_FLOOR)
        return;
    hf_archiver_status(hf_replica_archiver(leader->node), &status);
    if (*status.url)
        return;
    submit(leader, HF_COMMAND_SETTING " config.archive-interval 700");
    submit(leader, s->seed % 2 ? HF_COMMAND_SETTING " config.archive-retention 8"
                               : HF_COMMAND_SETTING " config.archive-retention 0");
    submit(leader, HF_COMMAND_SETTING " config.archive " HF_SIM_ARCHIVE);
}

static void inject(struct sim *s)
{
    struct node *n = hf_sim_leader_or(s, &s->nodes[s->may_split ? hf_prng_below(&s->prng, s->n_all) : 0]);
    uint64_t kind = hf_prng_below(&s->prng, 4), ms = hf_prng_below(&s->prng, 4000), op = 1 + ms % 60;

    if (kind == 0 && hf_sim_fault(s, FAULT_ARCHIVE, "the archive is down for %" PRIu64 " ms", ms)) {
        hf_sim_archive_set_down(s, true);
        s->archive.down_until_ms = hf_sim_now_ms(s) + ms;
    } else if (kind == 1 && hf_sim_fault(s, FAULT_ARCHIVE, "operation %" PRIu64 " of the archive fails", op)) {
        hf_sim_disk_fail(s->archive.disk, HF_SIM_ANY, op, HF_E_IO, false);
    } else if (kind == 2 && hf_sim_is_up(n) &&
               hf_sim_fault(s, FAULT_ARCHIVE, "uploads of node %u stall for %" PRIu64 " ms", n->number + 1, ms)) {
        hf_sim_node_hang(n->fake, "hf-archive", hf_sim_now_ms(s) + ms);
    } else if (kind == 3 && hf_sim_is_up(n) && hf_sim_fault(s, FAULT_ARCHIVE, "a base is requested")) {
        submit(n, "HF.ARCHIVE BASE");
    }
}

void hf_sim_archive_turn(struct sim *s)
{
    if (!(s->faults & FAULT_ARCHIVE))
        return;
    hf_sim_draw_as(s, DRAW_ARCHIVE);
    if (s->turn % TURNS_PER_SETUP == 0)
        set_up(s);
    if (s->is_healing || (s->archive.down_until_ms != 0 && hf_sim_now_ms(s) >= s->archive.down_until_ms)) {
        hf_sim_archive_set_down(s, false);
        s->archive.down_until_ms = 0;
    } else if (s->archive.down_until_ms == 0 && hf_prng_below(&s->prng, TURNS_PER_FAULT) == 0) {
        inject(s);
    }
}

/* ---- the final check ---------------------------------------------------------------------------------- */

static void check_entry(struct sim *s, const struct shard *sh, const struct hf_archive_entry *e)
{
    uint64_t index = e->entry->index;
    char digest[33];

    hf_format_hex(digest, e->digest, sizeof e->digest);
    if (index <= sh->fork_index)
        hf_sim_complain(s, "the history of shard %" PRIu32 " has entry %" PRIu64 " of its parent", sh->id, index);
    else if (index > hf_model_index(sh->model) || !hf_model_is_same(sh->model, e->entry))
        hf_sim_complain(s, "entry %" PRIu64 " of the archive was not committed", index);
    else if (e->has_digest && !(s->faults & FAULT_APPLY) && sh->digests[index % DIGESTS_MAX].index == index &&
             strcmp(sh->digests[index % DIGESTS_MAX].digest, digest) != 0)
        hf_sim_complain(s, "the archive has another digest than the nodes at index %" PRIu64, index);
}

static void check_catalog(struct sim *s, const struct shard *sh, const struct hf_archive_catalog *c,
                          uint64_t last_index)
{
    for (const struct hf_archive_problem *p = c->problems; p < c->problems + c->n_problems; p++) {
        if (p->rc != 0 || !(s->faults & FAULTS_OF_GAPS))
            hf_sim_complain(s, "the archive has a problem: %s", p->text);
    }
    for (const struct hf_archive_span *span = c->spans; span < c->spans + c->n_spans; span++) {
        struct hf_object_call call = {0};
        struct hf_archive_reader *r = hf_archive_reader_open(c, span->first_index, span->last_index, &call);
        struct hf_archive_entry e;
        int rc;

        while ((rc = hf_archive_reader_next(r, &e)) == 1)
            check_entry(s, sh, &e);
        if (rc != 0)
            hf_sim_complain(s, "the archive cannot be read: %s", call.why);
        hf_archive_reader_close(r);
    }
    if (c->n_ranges == 0 || c->ranges[c->n_ranges - 1].last_index < last_index)
        hf_sim_complain(s, "index %" PRIu64 " cannot be restored from the archive", last_index);
}

struct hf_archive hf_sim_archive_open(struct sim *s, const struct node *n)
{
    struct hf_consensus_status status;
    struct hf_archive archive = {0};
    char why[256];

    hf_consensus_status(hf_replica_consensus(n->node), &status);
    memcpy(archive.history, status.incarnation, sizeof archive.history);
    if (hf_object_store_open(hf_sim_disk_ops(s->archive.disk), &(struct hf_object_config){.url = HF_SIM_ARCHIVE},
                             &archive.store, why, sizeof why) != 0)
        hf_fatal("%s", why);
    return archive;
}

/* `archive` has the history of shard 0. */
static struct hf_archive history_of(struct hf_archive archive, const struct shard *sh)
{
    if (sh->parent)
        hf_format_hex(archive.history, sh->incarnation, sizeof sh->incarnation);
    return archive;
}

static void check_history(struct sim *s, const struct shard *sh, const struct hf_archive *archive, uint64_t last_index)
{
    struct hf_archive_catalog catalog;
    struct hf_object_call call = {0};

    if (hf_archive_catalog_load(archive, &catalog, &call) == 0)
        check_catalog(s, sh, &catalog, last_index);
    else
        hf_sim_complain(s, "the archive cannot be read: %s", call.why);
    hf_archive_catalog_free(&catalog);
}

/* Whether the last restorable point has these indexes. */
static bool has_point(const struct hf_archive *archive, const uint64_t *indexes, uint32_t n_shards)
{
    struct hf_archive_catalogs all = {.archive = *archive};
    struct hf_object_call call = {0};
    struct hf_archive_choice choice;
    bool has = hf_archive_point_find(&all, archive->history, INT64_MAX, NULL, &choice, &call) == 0 &&
               choice.point.n_shards == n_shards;

    for (uint32_t id = 0; has && id < n_shards; id++)
        has = choice.point.shards[id].index >= indexes[id];
    hf_archive_catalogs_free(&all);
    return has;
}

static void check_shards(struct sim *s, const struct hf_archive *archive, uint32_t n_shards)
{
    uint64_t indexes[HF_SHARDS_MAX], until_ms = hf_sim_now_ms(s) + POINT_MS;

    for (uint32_t id = 0; id < n_shards; id++)
        indexes[id] = hf_model_index(hf_sim_shard(s, id)->model);
    while (!s->is_broken && !has_point(archive, indexes, n_shards)) {
        if (hf_sim_now_ms(s) >= until_ms)
            hf_sim_complain(s, "no restore point has the last entries of all shards");
        hf_sim_world_run_until(s->world, hf_sim_now_ms(s) + 500);
    }
    for (uint32_t id = 0; id < n_shards && !s->is_broken; id++) {
        const struct shard *sh = hf_sim_shard(s, id);
        struct hf_archive own = history_of(*archive, sh);
        struct hf_archive_shard place;
        struct hf_object_call call = {0};

        check_history(s, sh, &own, indexes[id]);
        if (hf_archive_shard_get(&own, &place, &call) != 0 || place.shard != id ||
            strcmp(place.cluster, archive->history) != 0 ||
            (place.fork_index != 0 && place.fork_index != sh->fork_index))
            hf_sim_complain(s, "the history of shard %" PRIu32 " is not described correctly", id);
    }
}

static void check_canceled(struct sim *s, const struct hf_archive *archive, uint32_t n_shards)
{
    struct hf_object_call call = {0};
    struct hf_buf names = {0};

    if (hf_archive_histories(archive, &names, &call) != 0)
        hf_sim_complain(s, "the archive cannot be read: %s", call.why);
    for (unsigned i = 1; i < s->n_shards; i++) {
        const struct shard *sh = s->shards[i];
        struct hf_archive own = history_of(*archive, sh);

        if (sh->id < n_shards && hf_sim_shard(s, sh->id) == sh)
            continue;
        for (size_t at = 0; at < names.len; at += sizeof own.history)
            if (strcmp((const char *)names.data + at, own.history) == 0)
                hf_sim_complain(s, "the child of a canceled split has left a history in the archive");
    }
    hf_buf_free(&names);
}

void hf_sim_check_archive(struct sim *s, uint64_t last_index)
{
    const struct node *leader = hf_sim_leader_or(s, NULL);
    struct hf_archiver_status status;
    const struct hf_map *map;
    struct hf_archive archive;
    uint32_t n_shards;

    if (!s->archive.disk || !leader)
        return;
    hf_archiver_status(hf_replica_archiver(leader->node), &status);
    if (!*status.url)
        return;
    map = hf_state_map(hf_replica_state(leader->node));
    n_shards = map ? map->n_shards : 1;
    archive = hf_sim_archive_open(s, leader);
    if (n_shards > 1) {
        check_shards(s, &archive, n_shards);
    } else {
        if (*status.error || status.progress.newest_index < last_index)
            hf_sim_complain(s, "the leader reports index %" PRIu64 " of %" PRIu64 " as restorable: %s",
                            status.progress.newest_index, last_index, status.error);
        check_history(s, s->shards[0], &archive, last_index);
    }
    check_canceled(s, &archive, n_shards);
    archive.store->close(archive.store);
}
