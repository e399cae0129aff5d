/* faults_disk.c: disks that fail, fill up or slow down, and processes that exit without a power loss.
 *
 * - Failed operation: one file of a node, or any file, returns EIO once or permanently; a failed sync loses some of its
 *   data. The node must stop, whatever it reports (on_node_failed in nodes.c). Its operator restarts it on a working
 *   disk.
 * - Full disk: little or no space is free for a while. With little space, no node may stop and service must resume by
 *   itself; with none, a node may stop.
 * - Slow disk: for some seconds each sync takes up to a second, on one node or on all. The cluster keeps working.
 *
 * Damaged files are in faults_damage.c. */
#include "base/assert.h"
#include "base/mem.h"
#include "consensus/internal.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define MIND_BYTES (512u << 10) /* min-free-disk */

uint64_t hf_sim_free_bytes_min(const struct sim *s)
{
    return s->faults & FAULT_FULL ? MIND_BYTES : 0;
}

struct hf_sim_disk *hf_sim_disk_of(const struct node *n)
{
    return n->fake ? hf_sim_node_fs(n->fake) : n->disk;
}

static const char *name_of(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash ? slash + 1 : path;
}

/* ---- a node stops ------------------------------------------------------------------------------------- */

static bool is_busy(const struct sim *s, const struct node *n)
{
    bool is_writing = false;

    for (unsigned i = 0; i < CLIENTS; i++)
        is_writing |= s->clients[i].n_busy > 0;
    return is_writing && n->node && hf_consensus_role(hf_replica_consensus(n->node)) == HF_ROLE_LEADER;
}

/* A node that started alone has no addresses in its settings. If it joins again, only its identity names the members
 * until it receives a configuration. Without that file it needs an operator. */
static bool has_lost_all_addresses(const struct sim *s, const struct node *n, const char *why)
{
    return s->n == 1 && !n->is_joiner && n->view.n == 0 && n->integrity.may_rejoin && strstr(why, "/identity") &&
           strstr(why, "knows no other member");
}

bool hf_sim_may_fail(struct sim *s, struct node *n, int err, const char *why)
{
    struct hf_sim_disk *f = hf_sim_disk_of(n);
    struct hf_sim_disk_failure last = {0};
    uint64_t failures = hf_sim_disk_failures(f, &last);

    if (err == HF_E_NOSPC && n->disk_trouble.is_crammed) {
        s->tally[TALLY_FULL_STOPPED]++;
        return true;
    }
    if (!s->heals && n->disk_trouble.damaged[0] && !n->node &&
        (err == HF_E_CORRUPT || err == HF_E_VERSION || err == HF_E_NOENT)) {
        if (!strstr(why, name_of(n->disk_trouble.damaged)))
            hf_sim_complain(s, "node %u was damaged in %s, and says: %s", n->number + 1, n->disk_trouble.damaged, why);
        s->tally[TALLY_ROT_FOUND]++;
        n->disk_trouble.needs_repair = true;
        return true;
    }
    if (err == HF_E_CORRUPT && (s->heals ? has_lost_all_addresses(s, n, why) : n->disk_trouble.damaged[0] && n->node)) {
        s->tally[TALLY_ROT_FOUND]++;
        n->disk_trouble.needs_repair = true;
        return true;
    }
    if (failures > 0) {
        s->tally[n->node ? TALLY_EIO_STOPPED : TALLY_EIO_START]++;
        s->tally[TALLY_EIO_LEADER] += is_busy(s, n);
        return true;
    }
    return false;
}

/* ---- failed operations -------------------------------------------------------------------------------- */

static void fail_disk(struct sim *s, struct node *n)
{
    static const char *const parts[] = {"",        "/journal/", ".seg",     "/vote",   ".db",
                                        ".db-wal", ".db",       "incoming", "/CURRENT"};
    static const int ops[] = {HF_SIM_SYNC, HF_SIM_WRITE, HF_SIM_READ, HF_SIM_SYNC | HF_SIM_WRITE | HF_SIM_READ};
    const char *part = parts[hf_prng_below(&s->prng, sizeof parts / sizeof parts[0])];
    int op = ops[hf_prng_below(&s->prng, sizeof ops / sizeof ops[0])];
    uint64_t count = 1 + hf_prng_below(&s->prng, 12), seed = hf_prng_next(&s->prng);
    bool is_sticky = hf_prng_below(&s->prng, 3) == 0;

    if (!hf_sim_disk_of(n) || n->has_failed ||
        !hf_sim_fault(s, FAULT_EIO, "%s of node %u fails: ops %d of *%s*, the %" PRIu64 "th%s", "disk", n->number + 1,
                      op, part, count, is_sticky ? " on" : ""))
        return;
    s->tally[TALLY_EIO]++;
    hf_sim_disk_fail_at(hf_sim_disk_of(n), op, part, count, HF_E_IO, is_sticky, seed);
}

/* What must not be believed after this went wrong: the node cannot go on. (SQLite's files are not among them: copies of
 * the state have a checkpoint of their own, which is written anew after it failed.) */
static bool is_vital(const struct hf_sim_disk_failure *last)
{
    return last->op == HF_SIM_SYNC && (strstr(last->path, "/journal/vote") || strstr(last->path, ".seg"));
}

/* After each turn of the world: who failed has stopped. */
static void check_failures(struct sim *s, struct node *n)
{
    struct hf_sim_disk_failure last = {0};
    uint64_t failures = n->node && !n->has_failed ? hf_sim_disk_failures(hf_sim_node_fs(n->fake), &last) : 0;

    if (failures > n->disk_trouble.seen && is_vital(&last))
        hf_sim_complain(s, "node %u goes on although a sync of %s failed", n->number + 1, last.path);
    if (failures > n->disk_trouble.seen)
        hf_sim_trace(s, "the disk of node %u failed: operation %d of %s", n->number + 1, last.op, last.path);
    n->disk_trouble.has_failed |= failures > n->disk_trouble.seen;
    n->disk_trouble.seen = failures;
}

/* ---- full disks --------------------------------------------------------------------------------------- */

static void fill(struct sim *s, struct node *n)
{
    bool is_crammed = hf_prng_below(&s->prng, 3) == 0;
    uint64_t low = is_crammed ? 0 : MIND_BYTES / 2, high = is_crammed ? MIND_BYTES / 4 : MIND_BYTES;
    uint64_t left = low + hf_prng_below(&s->prng, high - low), ms = 300 + hf_prng_below(&s->prng, 5000);

    if (!hf_sim_disk_of(n) || n->disk_trouble.full_until_ms != 0 ||
        !hf_sim_fault(s, FAULT_FULL, "the disk of node %u has %" PRIu64 " bytes left for %" PRIu64 " ms", n->number + 1,
                      left, ms))
        return;
    s->tally[TALLY_FULL]++;
    s->tally[TALLY_FULL_LEADER] += is_busy(s, n);
    n->disk_trouble.is_crammed = is_crammed;
    n->disk_trouble.full_until_ms = hf_sim_now_ms(s) + ms;
    hf_sim_disk_limit(hf_sim_disk_of(n), hf_sim_disk_used(hf_sim_disk_of(n)) + left);
}

/* An excused member receives the log in order to reach its deletions, and the entries may not fit (R932). */
static void watch_catching_up(struct sim *s, struct node *n)
{
    const struct node *leader = n->node && n->disk_trouble.full_until_ms != 0 ? hf_sim_leader_of(s, n->shard) : NULL;
    const struct hf_other *o = leader ? hf_consensus_other(hf_replica_consensus(leader->node), n->id) : NULL;

    if (o && o->room.excused_ms != 0 && o->room.catch_up_index > hf_consensus_last_index(hf_replica_consensus(n->node)))
        n->disk_trouble.is_crammed = true;
}

static void make_room(struct sim *s, struct node *n)
{
    if (n->disk_trouble.full_until_ms == 0 ||
        (hf_sim_now_ms(s) < n->disk_trouble.full_until_ms && !s->is_healing && hf_sim_disk_of(n)))
        return;
    hf_sim_trace(s, "the disk of node %u has space again", n->number + 1);
    n->disk_trouble.full_until_ms = 0;
    n->disk_trouble.is_crammed = false;
    if (hf_sim_disk_of(n))
        hf_sim_disk_limit(hf_sim_disk_of(n), 0);
}

/* ---- slow disks ----------------------------------------------------------------------------------------- */

static void slow_down(struct sim *s, const struct node *victim)
{
    bool is_all = hf_prng_below(&s->prng, 2) == 0;
    uint64_t sync_ms = 10 + hf_prng_below(&s->prng, hf_prng_below(&s->prng, 2) ? 1000 : 200);
    uint64_t ms = 1000 + hf_prng_below(&s->prng, 10000);
    char who[16];

    snprintf(who, sizeof who, is_all ? "each node" : "node %u", victim->number + 1);
    if (!hf_sim_fault(s, FAULT_SLOW, "syncs of %s take %" PRIu64 " ms for %" PRIu64 " ms", who, sync_ms, ms))
        return;
    for (unsigned i = 0; i < s->n_all; i++) {
        if (!is_all && &s->nodes[i] != victim)
            continue;
        s->tally[TALLY_SLOW]++;
        s->nodes[i].disk_trouble.sync_ms = sync_ms;
        s->nodes[i].disk_trouble.slow_until_ms = hf_sim_now_ms(s) + ms;
    }
}

/* Also of a node that was started meanwhile. */
static void keep_slow(const struct sim *s, const struct node *n)
{
    if (n->fake && s->faults & FAULT_SLOW)
        hf_sim_node_slow(
            n->fake, !s->is_healing && hf_sim_now_ms(s) < n->disk_trouble.slow_until_ms ? n->disk_trouble.sync_ms : 0);
}

/* ---- processes that end ------------------------------------------------------------------------------- */

static void kill_process(struct sim *s, struct node *n)
{
    uint64_t ms = 30 + hf_prng_below(&s->prng, 2000);

    if (!hf_sim_is_running(n) ||
        !hf_sim_fault(s, FAULT_KILL, "the process of node %u ends, for %" PRIu64 " ms", n->number + 1, ms))
        return;
    s->tally[TALLY_KILL]++;
    hf_sim_exit(s, n);
    n->restart_at_ms = hf_sim_now_ms(s) + ms;
}

/* ---- turns -------------------------------------------------------------------------------------------- */

void hf_sim_disk_turn(struct sim *s)
{
    struct node *n;
    unsigned dice;

    for (unsigned i = 0; i < s->n_all && !s->is_broken; i++) {
        check_failures(s, &s->nodes[i]);
        watch_catching_up(s, &s->nodes[i]);
        make_room(s, &s->nodes[i]);
        keep_slow(s, &s->nodes[i]);
        if (s->is_healing && hf_sim_disk_of(&s->nodes[i]))
            hf_sim_disk_fail(hf_sim_disk_of(&s->nodes[i]), 0, 0, 0, false);
    }
    if (s->is_healing || s->is_broken || !(s->faults & FAULTS_DISK))
        return;
    hf_sim_draw_as(s, DRAW_DISK);
    n = &s->nodes[hf_prng_below(&s->prng, s->n_all)];
    dice = (unsigned)hf_prng_below(&s->prng, 1500 * s->rarity[1]);
    if (hf_prng_below(&s->prng, 2) == 0)
        n = hf_sim_leader_or(s, n);
    if (dice < 5 && s->faults & FAULT_EIO)
        fail_disk(s, n);
    else if (dice >= 10 && dice < 13 && s->faults & FAULT_FULL)
        fill(s, n);
    else if (dice >= 20 && dice < 25 && s->faults & FAULT_KILL)
        kill_process(s, n);
    else if (dice >= 30 && dice < 35 && s->faults & FAULT_SLOW)
        slow_down(s, n);
}
