/* nodes.c: the nodes of the simulated cluster: starting, stopping, their disks, and the checks of running nodes. */
#include "base/assert.h"
#include "base/mem.h"
#include "datadir/offline.h"
#include "sim/sim.h"
#include "store/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define JOURNAL_SLACK (64u << 10)

bool hf_sim_is_running(const struct node *n)
{
    return (n->node || n->idle) && n->resume_at_ms == 0 && !n->has_failed;
}

bool hf_sim_is_up(const struct node *n)
{
    return n->node && hf_sim_is_running(n);
}

/* ---- start and end ------------------------------------------------------------------------------------ */

static void on_node_failed(void *data, int err, const char *why)
{
    struct node *n = data;

    if (n->has_failed || n->is_ending)
        return;
    n->has_failed = true;
    /* It was removed and had not heard of it. members.c checks that. */
    n->knows_it_is_removed |= strstr(why, "is not a former member") != NULL;
    if (!n->knows_it_is_removed && !hf_sim_may_fail(n->sim, n, err, why))
        hf_sim_complain(n->sim, "node %u stopped: %s (%s)", n->number + 1, why, hf_strerror(err));
    hf_sim_trace(n->sim, "node %u ends: %s (%s)", n->number + 1, why, hf_strerror(err));
    hf_sim_node_halt(n->fake);
}

static void on_node_restart(void *data, bool has_failed)
{
    struct node *n = data;

    if (n->has_failed || n->is_ending)
        return;
    n->wants_restart = true;
    n->has_failed = has_failed;
    if (has_failed)
        hf_sim_node_halt(n->fake);
}

static void on_node_removed(void *data, const char *why)
{
    struct node *n = data;

    hf_sim_trace(n->sim, "node %u: %s", n->number + 1, why);
    n->knows_it_is_removed = true;
}

/* Where a node that joins may ask: the members that run now, from a random one on. */
static void list_members(struct sim *s, struct node *joiner, char *out, size_t size)
{
    unsigned from = (unsigned)hf_prng_below(&s->prng, s->n_all);
    size_t used = 0;

    out[0] = 0;
    joiner->may_ask = 0;
    for (unsigned i = 0; i < s->n_all; i++) {
        const struct node *n = &s->nodes[(from + i) % s->n_all];

        if (n != joiner && n->standing == STANDING_MEMBER && n->view.n > 0 && !n->is_ghost && used < size) {
            used += (size_t)snprintf(out + used, size - used, "%sn%u:1", used ? "," : "", n->number + 1);
            joiner->may_ask |= 1u << n->number;
        }
    }
    if (used == 0 && s->may_split) { /* the cluster has not formed yet */
        snprintf(out, size, "n1:1");
        joiner->may_ask = 1;
    }
}

void hf_sim_set_sizes(const struct sim *s, struct hf_replica_config *c)
{
    c->free_bytes_min = hf_sim_free_bytes_min(s);
    c->consensus.message_bytes_max = 4u << 20;
    c->consensus.journal_segment_bytes = 8u << 10;
    c->consensus.journal_tail_bytes = 4u << 10;
    c->consensus.journal_retain_bytes = 2u << 10;
    c->consensus.journal_max_bytes = s->journal_max;
    c->consensus.journal_pin_bytes = s->journal_pin;
    c->consensus.snapshot_journal_bytes = 4u << 10;
    c->snapshot_rate = s->snapshot_rate;
    c->snapshot_chunk_bytes = s->chunk_bytes;
    c->snapshot_window_bytes = 4 * s->chunk_bytes;
    c->state.store.memory_max = 64u << 10;
    c->state.store.page_cache_bytes = 256u << 10;
    c->state.store.filter_rows_min = s->seed % 4 == 0 ? 0 : 1;
    c->state.store.redo_rows_min = s->seed % 3 == 0 ? 0 : 1 + (uint32_t)(s->seed / 3 % 4);
    c->state.commit_interval_ms = 500;
    c->state.commit_log_bytes_max = 16u << 10;
    c->state.write_step_rows = 5;
    c->state.reads_take_long = s->seed % 4 == 3;
    if (s->faults & FAULT_UPKEEP)
        c->rewrite = (struct hf_rewrite_policy){.is_automatic = true, .free_bytes_min = 8u << 10, .delay_ms = 500};
    if (s->faults & (FAULT_UPKEEP | FAULT_LOST)) /* its checkpoints are the writes that get lost */
        c->scrub.period_ms = 3000;
    if (s->archive.disk)
        c->archive = (struct hf_archiver_config){.fs = hf_sim_disk_ops(s->archive.disk), .object_bytes = 4u << 10};
    c->tier = (struct hf_tier_config){.objects = s->tier.objects, .grace_ms = s->tier.grace_ms, .keys = s->tier.keys};
    c->proposer.entry_bytes_max = 64u << 10;
    c->proposer.entries_in_flight = s->seed % 5 == 4 ? 4 : 0;
    c->proposer.queue_bytes_max = 1u << 20;
    c->proposer.unknown_timeout_ms = UNKNOWN_TIMEOUT_MS;
    c->state.queue_bytes_max = 1u << 20;
    c->dispatch.no_leader_timeout_ms = UNKNOWN_TIMEOUT_MS;
    c->dispatch.read_wait_ms = 100;
    c->dispatch.users_age_ms = 5000;
    c->dispatch.lane_queue_max = 64;
    c->limits.bulk_bytes_max = 1u << 20;
    c->limits.query_bytes_max = 2u << 20;
    c->limits.args_max = 1024;
    c->limits.inline_bytes_max = 64u << 10;
}

/* The trees of hashes get several levels only with small nodes, and their shape may differ from member to member. */
int __real_hf_store_open(const struct hf_store_config *config, struct hf_stats *stats, struct hf_store **out, char *why,
                         size_t why_size);
int __wrap_hf_store_open(const struct hf_store_config *config, struct hf_stats *stats, struct hf_store **out, char *why,
                         size_t why_size);

int __wrap_hf_store_open(const struct hf_store_config *config, struct hf_stats *stats, struct hf_store **out, char *why,
                         size_t why_size)
{
    static const uint32_t sizes[] = {NODE_BYTES_MIN, 2 * NODE_BYTES_MIN, NODE_BYTES_MAX};
    int rc = __real_hf_store_open(config, stats, out, why, why_size);
    unsigned number;

    if (rc == 0 && config->vfs && sscanf(config->vfs, "sim-%u", &number) == 1)
        hf_store_shrink_nodes(*out, sizes[number % 3]);
    return rc;
}

static bool repair(struct sim *s, struct node *n);
static void note_rejoin(struct sim *s, struct node *n);
static void note_idle(struct sim *s, struct node *n);

static void free_outside(struct node *n)
{
    hf_sim_node_free(n->fake);
    n->fake = NULL;
    hf_sim_vfs_free(n->vfs);
    hf_stats_free(n->stats);
}

static void note_removed(struct sim *s, struct node *n)
{
    s->removals++;
    n->standing = STANDING_REMOVED;
    n->view.n = 0;
}

void hf_sim_start(struct sim *s, struct node *n)
{
    struct hf_replica_config c;
    char dir[32], listen[32], client[32], members[256], join[256] = "", vfs[64], why[512];
    size_t used = 0;
    int rc;

    if (n->disk_trouble.needs_repair && !repair(s, n))
        return;
    n->has_failed = n->is_ending = n->wants_restart = false;
    n->disk_trouble.seen = n->disk ? hf_sim_disk_failures(n->disk, NULL) : 0;
    n->fake = hf_sim_node_new(s->world, n->number);
    if (n->disk)
        hf_sim_node_set_fs(n->fake, n->disk);
    n->disk = NULL;
    n->stats = hf_stats_new();
    n->received_before_heal = 0;
    memset(&n->delivery, 0, sizeof n->delivery);
    snprintf(vfs, sizeof vfs, "sim-%u", n->number);
    n->vfs = hf_sim_vfs_new(vfs, hf_sim_node_env(n->fake)->fs);
    snprintf(dir, sizeof dir, "/n%u", n->number + 1);
    snprintf(listen, sizeof listen, "n%u:1", n->number + 1);
    snprintf(client, sizeof client, "n%u:2", n->number + 1);
    for (unsigned i = 0; i < s->n; i++)
        used += (size_t)snprintf(members + used, sizeof members - used, "%s%u=n%u:1", i ? "," : "", i + 1, i + 1);
    memset(&c, 0, sizeof c);
    hf_sim_set_sizes(s, &c);
    if (s->sizes)
        s->sizes(s, &c);
    if (n->is_joiner)
        list_members(s, n, join, sizeof join);
    c.consensus.dir = dir;
    c.consensus.node_id = n->is_joiner ? 0 : n->number + 1;
    c.consensus.listen_address = listen;
    hf_endpoints_add(&c.consensus.endpoints, HF_PROTOCOL_REDIS, client);
    c.consensus.members = n->is_joiner ? "" : members;
    c.consensus.cluster_id = "";
    c.consensus.name = n->name;
    snprintf(c.consensus.machine, sizeof c.consensus.machine, "%s", s->may_split ? n->name : "");
    c.consensus.join = n->is_joiner ? join : "";
    c.consensus.replaces = n->replaces;
    c.consensus.seed = s->seed * 1000 + n->number * 100 + ++n->starts;
    if (s->seed % 4 == 3) { /* the nodes of some clusters have to know a secret */
        c.consensus.secrets.known[0] = "known in this simulation";
        hf_store_u64(c.consensus.secrets.seed, c.consensus.seed);
    }
    hf_sim_choose_clock(s, n, &c.consensus);
    c.proposer.seed = c.consensus.seed + 7;
    c.dispatch.seed = c.consensus.seed + 13;
    c.state.store.vfs = hf_sim_vfs_name(n->vfs);
    c.on_failed = on_node_failed;
    c.failed_data = n;
    c.repair.is_enabled = s->heals;
    c.on_restart = on_node_restart;
    c.restart_data = n;
    c.on_removed = on_node_removed;
    c.removed_data = n;
    n->knows_it_is_removed = false;
    rc = hf_replica_open(hf_sim_node_env(n->fake), &c, n->stats, &n->node, why, sizeof why);
    if (rc == 0 && n->standing == STANDING_REMOVED && !n->integrity.may_rejoin)
        hf_sim_complain(s, "node %u starts although it was removed", n->number + 1);
    if (rc < 0) {
        n->node = NULL;
        /* It had written that down, and crashed before it could say so. members.c looks whether it is true. */
        if (n->standing == STANDING_MEMBER && strstr(why, "was removed from its cluster"))
            note_removed(s, n);
        if (n->standing != STANDING_REMOVED && !hf_sim_may_fail(s, n, rc, why))
            hf_sim_complain(s, "node %u does not start: %s (%s)", n->number + 1, why, hf_strerror(rc));
        hf_sim_trace(s, "node %u does not start: %s (%s)", n->number + 1, why, hf_strerror(rc));
        n->disk = hf_sim_node_take_fs(n->fake);
        hf_sim_disk_fail(n->disk, 0, 0, 0, false);
        n->restart_at_ms = hf_sim_now_ms(s) + 500;
        free_outside(n);
        return;
    }
    n->restart_at_ms = 0;
    if (hf_replica_is_idle(n->node)) {
        note_idle(s, n);
        return;
    }
    note_rejoin(s, n);
    hf_replica_set_spare_after(n->node, hf_sim_spare_after_ms(s));
    hf_sim_listen(n);
    n->probe_lane = hf_lane_open(hf_replica_dispatcher(n->node));
    n->is_probing = n->is_transferring = false;
}

void hf_sim_start_idle(struct sim *s, struct node *n)
{
    n->is_joiner = true;
    n->standing = STANDING_MEMBER;
    hf_sim_start(s, n);
}

static uint64_t gates_by_lease(const struct node *n)
{
    return hf_counter_get(hf_stats_counter(n->stats, "raft_read_gates_by_lease_total", NULL, ""));
}

enum way { WAY_CLEAN, WAY_EXIT, WAY_CRASH };

static void take_down(struct sim *s, struct node *n, enum way way)
{
    struct hf_sim_disk *disk = NULL;

    s->by_lease += gates_by_lease(n);
    s->tally[TALLY_LOOP_READ] += hf_counter_get(hf_stats_counter(n->stats, "state_loop_reads_total", NULL, ""));
    s->tally[TALLY_REPLACEMENT] += hf_counter_get(hf_stats_counter(n->stats, "raft_replacements_total", NULL, ""));
    s->tally[TALLY_FAST_ELECTION] += hf_counter_get(hf_stats_counter(n->stats, "raft_fast_elections_total", NULL, ""));
    hf_sim_check_reports(s, n, true);
    n->is_ending = true;
    if (way == WAY_CRASH)
        hf_sim_node_crash(n->fake, &disk);
    if (way == WAY_EXIT)
        hf_sim_node_exit(n->fake, &disk);
    hf_sim_abandon_all(s, n);
    if (n->idle)
        hf_replica_close(n->idle);
    if (n->node) {
        hf_lane_close(n->probe_lane, hf_sim_release_request);
        hf_replica_close(n->node);
    }
    n->node = n->idle = NULL;
    if (way == WAY_CLEAN) {
        /* The disk is what its owner left. */
        disk = hf_sim_node_take_fs(n->fake);
        hf_sim_disk_fail(disk, 0, 0, 0, false);
    }
    free_outside(n);
    n->disk = disk;
    n->resume_at_ms = 0;
    if (n->knows_it_is_removed && !n->is_ghost)
        note_removed(s, n);
}

void hf_sim_stop(struct sim *s, struct node *n, bool is_crash)
{
    take_down(s, n, is_crash ? WAY_CRASH : WAY_CLEAN);
}

void hf_sim_exit(struct sim *s, struct node *n)
{
    take_down(s, n, WAY_EXIT);
}

void hf_sim_reap(struct sim *s)
{
    for (unsigned i = 0; i < s->n_all; i++) {
        struct node *n = &s->nodes[i];

        if (!n->fake || !(n->has_failed || n->wants_restart))
            continue;
        hf_sim_draw_as(s, DRAW_END + i % ENDS);
        if (n->wants_restart) {
            hf_sim_trace(s, "node %u restarts itself", i + 1);
            take_down(s, n, n->has_failed ? WAY_EXIT : WAY_CLEAN);
            hf_sim_start(s, n);
            continue;
        }
        take_down(s, n, hf_prng_below(&s->prng, 3) == 0 ? WAY_CRASH : WAY_EXIT);
        n->restart_at_ms = hf_sim_now_ms(s) + 50 + hf_prng_below(&s->prng, 2000);
    }
}

/* The directory is another node's from now on. */
static void begin_life(struct sim *s, struct node *n)
{
    hf_sim_set_lost(s, n, true);
    if (n->id != 0)
        n->old_id = n->id;
    n->id = 0;
    n->view.n = 0;
    n->life++;
    n->fork_index = 0;
    n->generation = n->n_installs = 0;
    n->was_voter = false;
    n->disk_trouble.damaged[0] = 0;
    n->disk_trouble.needs_repair = n->disk_trouble.has_failed = false;
    memset(&n->integrity, 0, sizeof n->integrity);
}

/* It joins as a learner that does not ask for a vote. */
static void note_idle(struct sim *s, struct node *n)
{
    hf_sim_trace(s, "node %u is idle", n->number + 1);
    s->tally[TALLY_IDLE] += n->id != 0;
    n->idle = n->node;
    n->node = NULL;
    begin_life(s, n);
    n->shard = s->shards[0];
    n->is_ghost = false;
    n->was_voter = n->was_demoted = true;
}

/* A node that the cluster has admitted again starts with a new id. */
static void note_rejoin(struct sim *s, struct node *n)
{
    uint64_t first_id = n->is_joiner ? 0 : n->number + 1;
    struct hf_consensus_status st;

    hf_consensus_status(hf_replica_consensus(n->node), &st);
    if (!s->heals || st.node_id == 0 || st.node_id == (n->is_ghost ? first_id : n->id) || (n->id == 0 && !n->is_ghost))
        return;
    hf_sim_trace(s, "node %u has joined again with the id %" PRIu64, n->number + 1, st.node_id);
    if (s->knows_harm && !n->is_ghost && !n->integrity.may_rejoin)
        hf_sim_complain(s, "node %u has given up its log and vote, which were intact", n->number + 1);
    s->tally[TALLY_REJOINED]++;
    s->wiped_ms = hf_sim_now_ms(s);
    begin_life(s, n);
    n->is_ghost = false;
}

void hf_sim_wipe(struct sim *s, struct node *n)
{
    if (n->fake)
        hf_sim_stop(s, n, true);
    hf_sim_disk_free(n->disk);
    n->disk = NULL;
    begin_life(s, n);
    n->is_ghost = false;
    n->standing = STANDING_WIPED;
}

static int rejoin(struct sim *s, struct node *n, char *why, size_t why_size)
{
    struct hf_sim_node *fake = hf_sim_node_new(s->world, n->number);
    struct hf_sim_disk *survivor;
    char dir[32], join[256];
    /* An assigned node is a learner even before it has received a configuration that lists it. */
    bool is_learner = n->standing == STANDING_MEMBER && n->was_demoted;
    int rc;

    for (unsigned i = 0; i < n->view.n; i++)
        if (n->view.members[i].id == n->id)
            is_learner = !n->view.members[i].is_voter;
    is_learner &= n->was_voter; /* somebody wanted it to be one */
    snprintf(dir, sizeof dir, "/n%u", n->number + 1);
    list_members(s, n, join, sizeof join);
    hf_sim_disk_fail(n->disk, 0, 0, 0, false); /* nobody repairs on a disk that fails */
    hf_sim_node_set_fs(fake, n->disk);
    rc = hf_offline_rejoin(hf_sim_node_env(fake), dir, "", join, s->seed * 1000 + n->number * 100 + ++n->starts, why,
                           why_size);
    /* What it did is durable. */
    survivor = hf_sim_disk_crash(hf_sim_node_fs(fake), &s->prng);
    hf_sim_node_free(fake);
    n->disk = survivor;
    begin_life(s, n);
    n->was_voter = is_learner;
    n->standing = STANDING_MEMBER;
    return rc;
}

/* Not even who it is can be read any more. */
static void give_up_on(struct sim *s, struct node *n, const char *why)
{
    hf_sim_trace(s, "node %u cannot be repaired and is wiped: %s", n->number + 1, why);
    hf_sim_wipe(s, n);
    n->restart_at_ms = hf_sim_now_ms(s) + 100;
}

bool hf_sim_rejoin(struct sim *s, struct node *n)
{
    bool is_damaged = n->disk_trouble.damaged[0] != 0;
    char why[512];
    int rc = rejoin(s, n, why, sizeof why);

    if (rc < 0 && !is_damaged)
        hf_sim_complain(s, "node %u cannot be repaired: %s", n->number + 1, why);
    if (rc < 0 && is_damaged)
        give_up_on(s, n, why);
    return rc == 0;
}

/* Of a directory that is damaged, as far as it can be read. False: not now, or it is wiped and joins in another turn.
 */
static bool repair(struct sim *s, struct node *n)
{
    bool has_member = false;
    char why[512];

    for (unsigned i = 0; i < s->n_all; i++)
        has_member |= &s->nodes[i] != n && hf_sim_is_up(&s->nodes[i]) && s->nodes[i].view.n > 0;
    if (!has_member)
        return false;
    s->wipes++;
    s->wiped_ms = hf_sim_now_ms(s);
    if (rejoin(s, n, why, sizeof why) == 0) {
        hf_sim_trace(s, "node %u is repaired from its peers", n->number + 1);
        return true;
    }
    give_up_on(s, n, why);
    return false;
}

/* ---- what is watched ---------------------------------------------------------------------------------- */

/* A raft id belongs to one data directory for ever. */
static void check_id(struct sim *s, struct node *n, uint64_t id)
{
    if (id == 0 || id >= IDS_MAX)
        return;
    if (n->shard->ids[id].life == 0) {
        n->shard->ids[id].number = n->number;
        n->shard->ids[id].life = n->life + 1;
    } else if (n->shard->ids[id].number != n->number || n->shard->ids[id].life != n->life + 1) {
        hf_sim_complain(s, "the id %" PRIu64 " belongs to node %u and to node %u", id, n->shard->ids[id].number + 1,
                        n->number + 1);
    }
    n->id = id;
}

static void look_at(struct sim *s, struct node *n)
{
    struct hf_consensus_status st;

    hf_consensus_status(hf_replica_consensus(n->node), &st);
    hf_sim_place(n);
    note_rejoin(s, n);
    if (n->is_ghost) {
        if (st.is_formed || st.role != HF_ROLE_UNAVAILABLE)
            hf_sim_complain(s, "node %u lost its disk and takes part again as what it was", n->number + 1);
        return;
    }
    check_id(s, n, st.node_id);
    /* A rewrite of the database begins a generation too. */
    if (n->generation != 0 && hf_consensus_file_number(hf_replica_consensus(n->node)) > n->generation &&
        hf_counter_get(hf_stats_counter(n->stats, "raft_state_installs_total", NULL, "")) > n->n_installs) {
        n->n_installs++;
        s->installs++;
    }
    n->generation = hf_consensus_file_number(hf_replica_consensus(n->node));
    /* Segments that are cut off wait for a disk that may hang here. */
    if (st.journal_bytes_max != 0 && st.journal_bytes > st.journal_bytes_max + JOURNAL_SLACK)
        hf_sim_complain(s, "the journal of node %u has %" PRIu64 " bytes and should have %" PRIu64 " at most",
                        n->number + 1, st.journal_bytes, st.journal_bytes_max);
    n->view.n = n->view.n_spares = 0;
    for (uint32_t i = 0; i < st.n_members && i < 16; i++) {
        bool is_voter = strcmp(st.members[i].role, "voter") == 0;

        if (strcmp(st.members[i].role, "spare") == 0)
            continue;
        n->view.members[n->view.n].id = st.members[i].id;
        n->view.members[n->view.n++].is_voter = is_voter;
        n->view.n_spares += st.members[i].is_spare;
        for (unsigned k = 0; k < s->n_all; k++) {
            if (s->nodes[k].id != st.members[i].id || s->nodes[k].shard != n->shard)
                continue;
            s->nodes[k].was_voter |= is_voter || st.members[i].is_spare;
            s->nodes[k].was_demoted |= st.members[i].is_spare;
        }
    }
}

void hf_sim_watch(struct sim *s)
{
    for (unsigned i = 0; i < s->n_all; i++) {
        struct node *n = &s->nodes[i];

        if (!hf_sim_is_up(n))
            continue;
        look_at(s, n);
        if (!n->knows_it_is_removed || n->is_ghost)
            continue;
        hf_sim_trace(s, "node %u is removed and stops", i + 1);
        hf_sim_stop(s, n, false);
    }
}

static void check_leases(struct sim *s, const struct shard *sh)
{
    uint64_t leading = 0; /* the latest term of a leader */
    unsigned at = 0;

    for (unsigned i = 0; i < s->n_all; i++) {
        const struct hf_consensus *c = s->nodes[i].shard == sh ? s->nodes[i].consensus : NULL;

        if (c && hf_consensus_role(c) == HF_ROLE_LEADER && hf_consensus_term(c) > leading) {
            leading = hf_consensus_term(c);
            at = i;
        }
    }
    for (unsigned i = 0; i < s->n_all && leading != 0; i++) {
        const struct hf_consensus *c = s->nodes[i].shard == sh ? s->nodes[i].consensus : NULL;

        if (c && hf_consensus_term(c) < leading && hf_consensus_has_lease(c))
            hf_sim_complain(s, "node %u leads in term %" PRIu64 " although node %u has a lease", at + 1, leading,
                            i + 1);
    }
}

void hf_sim_check_leases(struct sim *s)
{
    for (unsigned i = 0; i < s->n_shards && s->has_leases; i++)
        check_leases(s, s->shards[i]);
}

uint64_t hf_sim_gates_by_lease(const struct sim *s)
{
    uint64_t n = s->by_lease;

    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].node)
            n += gates_by_lease(&s->nodes[i]);
    return n;
}

struct file_check {
    struct sim *s;
    const struct node *n;
    char state[32];
};

static void check_file(void *data, const char *name)
{
    static const char *const records[] = {"CURRENT", "identity", "lineage", "lock", "repairs", "scrubbed", "topics"};
    struct file_check *f = data;
    bool is_state = strncmp(name, f->state, strlen(f->state)) == 0;
    bool is_reserve = hf_sim_free_bytes_min(f->s) > 0 && strcmp(name, "ballast") == 0;
    /* A failed sync may damage the state. Even without auto-repair, a copy replaces it if the node falls behind. */
    bool is_kept = (f->s->heals || f->n->disk_trouble.has_failed) && strncmp(name, "damaged-", strlen("damaged-")) == 0;

    /* A crash leaves the temporary file of a record until that is replaced again. */
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
        size_t n = strlen(records[i]);

        is_kept |= strncmp(name, records[i], n) == 0 && (name[n] == 0 || strcmp(name + n, ".tmp") == 0);
    }
    /* The confirmation of a copy may need every voter. */
    is_kept |=
        (strcmp(name, "unconfirmed") == 0 || strcmp(name, "disputed") == 0) && hf_sim_has_dead_member(f->s, f->n);
    if (!is_state && !is_reserve && !is_kept)
        hf_sim_complain(f->s, "node %u left the file %s behind", f->n->number + 1, name);
}

void hf_sim_check_files(struct sim *s, struct node *n)
{
    struct file_check f = {.s = s, .n = n};
    struct hf_fs *fs = hf_sim_node_env(n->fake)->fs;
    char dir[32];

    snprintf(dir, sizeof dir, "/n%u", n->number + 1);
    snprintf(f.state, sizeof f.state, "state-%" PRIu64 ".db", hf_consensus_file_number(hf_replica_consensus(n->node)));
    if (fs->list(fs, dir, check_file, &f) < 0)
        hf_sim_complain(s, "the directory of node %u cannot be read", n->number + 1);
}

/* ---- digests ------------------------------------------------------------------------------------------ */

static bool info_field(struct hf_slice text, const char *name, char *out, size_t cap)
{
    const char *at = memmem(text.ptr, text.len, name, strlen(name));
    size_t n = 0;

    if (!at)
        return false;
    for (at += strlen(name); n + 1 < cap && at < (const char *)text.ptr + text.len && *at != '\r' && *at != '\n'; at++)
        out[n++] = *at;
    out[n] = 0;
    return true;
}

static void on_probe(struct hf_dispatch_req *req)
{
    struct request *r = (struct request *)(void *)req;
    struct sim *s = r->probe->sim;
    struct hf_slice flat = hf_buf_slice(&req->reply.buf);
    struct hf_reader in = hf_reader(hf_slice(flat.ptr + 1, flat.len - 1));
    char index_text[32], digest[40];

    r->probe->is_probing = false;
    struct hf_slice text = hf_read_slice(&in);
    if (!info_field(text, "raft_applied_index:", index_text, sizeof index_text) ||
        !info_field(text, "raft_digest:", digest, sizeof digest)) {
        hf_sim_complain(s, "INFO raft has no applied index or digest");
    } else if (!hf_sim_is_suspect(r->probe)) {
        uint64_t index = strtoull(index_text, NULL, 10);
        struct shard *sh = hf_sim_shard_at(r->probe->shard, index);

        hf_sim_note(index, digest, strlen(digest));
        if (sh->digests[index % DIGESTS_MAX].index == index && index > 0) {
            if (strcmp(sh->digests[index % DIGESTS_MAX].digest, digest) != 0)
                hf_sim_complain(s, "node %u has digest %s at index %" PRIu64 ", another had %s", r->probe->number + 1,
                                digest, index, sh->digests[index % DIGESTS_MAX].digest);
        } else {
            sh->digests[index % DIGESTS_MAX].index = index;
            snprintf(sh->digests[index % DIGESTS_MAX].digest, 40, "%s", digest);
        }
    }
    hf_sim_release_request(req);
}

void hf_sim_probe(struct sim *s, struct node *n)
{
    struct request *r;

    if (!hf_sim_is_up(n) || n->is_probing || s->is_broken)
        return;
    n->is_probing = true;
    r = hf_sim_new_request("INFO raft");
    r->req.cb = on_probe;
    r->probe = n;
    hf_lane_submit(n->probe_lane, &r->req);
}
