/* archive.c: an archive in a directory that all nodes share. The store fails, and uploads stall. At the end the archive
 * must equal the committed log, and the last index must be restorable. */
#include "base/assert.h"
#include "command/hidden.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

#define TURNS_PER_FAULT 200u /* on average, of 5 ms */
#define TURNS_PER_SETUP 100u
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

    if (!leader || !hf_sim_is_up(leader) || hf_state_level(hf_replica_state(leader->node)) < HF_LEVEL_ARCHIVE)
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
    struct node *n = hf_sim_leader_or(s, &s->nodes[0]);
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

static void check_entry(struct sim *s, const struct hf_archive_entry *e)
{
    const struct shard *sh = s->shards[0];
    uint64_t index = e->entry->index;
    char digest[33];

    hf_format_hex(digest, e->digest, sizeof e->digest);
    if (index > hf_model_index(sh->model) || !hf_model_is_same(sh->model, e->entry))
        hf_sim_complain(s, "entry %" PRIu64 " of the archive was not committed", index);
    else if (e->has_digest && !(s->faults & FAULT_APPLY) && sh->digests[index % DIGESTS_MAX].index == index &&
             strcmp(sh->digests[index % DIGESTS_MAX].digest, digest) != 0)
        hf_sim_complain(s, "the archive has another digest than the nodes at index %" PRIu64, index);
}

static void check_catalog(struct sim *s, const struct hf_archive_catalog *c, uint64_t last_index)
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
            check_entry(s, &e);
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

void hf_sim_check_archive(struct sim *s, uint64_t last_index)
{
    const struct node *leader = hf_sim_leader_or(s, NULL);
    struct hf_archiver_status status;
    struct hf_archive_catalog catalog;
    struct hf_object_call call = {0};
    struct hf_archive archive;

    if (!s->archive.disk || !leader)
        return;
    hf_archiver_status(hf_replica_archiver(leader->node), &status);
    if (!*status.url)
        return;
    if (*status.error || status.progress.newest_index < last_index)
        hf_sim_complain(s, "the leader reports index %" PRIu64 " of %" PRIu64 " as restorable: %s",
                        status.progress.newest_index, last_index, status.error);
    archive = hf_sim_archive_open(s, leader);
    if (hf_archive_catalog_load(&archive, &catalog, &call) == 0)
        check_catalog(s, &catalog, last_index);
    else
        hf_sim_complain(s, "the archive cannot be read: %s", call.why);
    hf_archive_catalog_free(&catalog);
    archive.store->close(archive.store);
}
