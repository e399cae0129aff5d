/* tier.c: a tier in a directory that all nodes share. The store fails, and transfers stall. In the end it must have
 * every object that a shard needs, and no other. In odd seeds it is encrypted, and the counts of its key must be right.
 */
#include "apply/internal.h"
#include "base/assert.h"
#include "records/remote.h"
#include "records/tiered.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

#define DIRECTORY       "/tier"
#define KEY             "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define TURNS_PER_FAULT 400u /* on average, of 5 ms */
#define OUTAGE_MS       2000u

void hf_sim_tier_begin(struct sim *s, uint64_t grace_ms)
{
    struct hf_fs *fs;
    char why[256];

    s->tier.disk = hf_sim_disk_new();
    s->tier.grace_ms = grace_ms;
    hf_sim_disk_be_strict(s->tier.disk, s->seed);
    fs = hf_sim_disk_ops(s->tier.disk);
    if (fs->mkdir(fs, DIRECTORY) != 0)
        HF_UNREACHABLE();
    if (hf_object_store_open(fs, &(struct hf_object_config){.url = DIRECTORY}, &s->tier.objects, why, sizeof why) != 0)
        hf_fatal("%s", why);
}

void hf_sim_tier_encrypt(struct sim *s)
{
    char why[256];

    if (hf_keys_parse(hf_slice_str(KEY), "key", &s->tier.keys, why, sizeof why) != 0)
        hf_fatal("%s", why);
}

void hf_sim_tier_free(struct sim *s)
{
    hf_keys_free(s->tier.keys);
    if (s->tier.objects)
        s->tier.objects->close(s->tier.objects);
    hf_sim_disk_free(s->tier.disk);
}

void hf_sim_tier_set_down(struct sim *s, bool is_down)
{
    hf_sim_disk_fail(s->tier.disk, is_down ? HF_SIM_ANY : 0, is_down, HF_E_IO, is_down);
}

/* A name with a part that begins with a dot is that of a temporary file. */
static void count_object(void *data, const char *path, uint64_t size)
{
    (void)size;
    *(unsigned *)data += strstr(path, "/.") == NULL;
}

unsigned hf_sim_tier_count(const struct sim *s)
{
    unsigned n = 0;

    hf_sim_disk_each(s->tier.disk, count_object, &n);
    return n;
}

void hf_sim_tier_turn(struct sim *s)
{
    static const char *const executors[] = {"hf-tier-put", "hf-tier-get", "hf-tier-del"};
    uint64_t now = hf_sim_now_ms(s), kind, ms;
    struct node *n;

    if (!(s->faults & FAULT_TIER))
        return;
    hf_sim_draw_as(s, DRAW_TIER);
    if (s->is_healing || (s->tier.down_until_ms != 0 && now >= s->tier.down_until_ms)) {
        hf_sim_tier_set_down(s, false);
        s->tier.down_until_ms = 0;
    }
    if (s->is_healing || s->tier.down_until_ms != 0 || hf_prng_below(&s->prng, TURNS_PER_FAULT) != 0)
        return;
    n = hf_sim_leader_or(s, &s->nodes[hf_prng_below(&s->prng, s->n_all)]);
    kind = hf_prng_below(&s->prng, 3);
    ms = 1 + hf_prng_below(&s->prng, OUTAGE_MS);
    if (kind == 0 && hf_sim_fault(s, FAULT_TIER, "the tier is down for %" PRIu64 " ms", ms)) {
        hf_sim_tier_set_down(s, true);
        s->tier.down_until_ms = now + ms;
    } else if (kind == 1 && hf_sim_fault(s, FAULT_TIER, "operation %" PRIu64 " of the tier fails", 1 + ms % 30)) {
        hf_sim_disk_fail(s->tier.disk, HF_SIM_ANY, 1 + ms % 30, HF_E_IO, false);
    } else if (kind == 2 && hf_sim_is_up(n) &&
               hf_sim_fault(s, FAULT_TIER, "%s of node %u stalls for %" PRIu64 " ms", executors[ms % 3], n->number + 1,
                            ms)) {
        hf_sim_node_hang(n->fake, executors[ms % 3], now + ms);
    } else {
        return;
    }
    s->tier.has_failed = true;
}

/* ---- the final check ---------------------------------------------------------------------------------- */

/* Adds the objects that the shard's segments name to *n_needed. Returns false while it has work left. */
static bool check_shard(struct sim *s, const struct node *n, unsigned *n_needed)
{
    struct hf_store *store = hf_replica_state(n->node)->store;
    bool is_done = hf_abandoned_count(store) == 0;
    struct hf_segment segment = {0};
    struct hf_tiered_use use = {0};
    uint64_t n_encrypted = 0;

    while (hf_segment_next(store, segment.id + 1, &segment)) {
        char path[sizeof DIRECTORY + HF_SEGMENT_OBJECT_BYTES];
        uint8_t byte;

        is_done &= segment.place != HF_SEGMENT_UPLOADING;
        if (segment.place < HF_SEGMENT_UPLOADED)
            continue;
        ++*n_needed;
        n_encrypted += hf_tiered_key_id(segment.object, NULL);
        snprintf(path, sizeof path, DIRECTORY "/%s", segment.object);
        if (hf_sim_disk_look(s->tier.disk, path, hf_tiered_bytes(segment.object, segment.length) - 1, &byte, 1) != 1)
            hf_sim_complain(s, "the tier lacks an object that shard %u needs: %s", n->shard->id, segment.object);
    }
    (void)hf_tiered_use_at(store, 0, &use);
    if (use.n_objects != n_encrypted || use.n_unused > hf_abandoned_count(store))
        hf_sim_complain(s, "shard %u has %" PRIu64 " encrypted objects, but counts %" PRIu64 " and %" PRIu64 " unused",
                        n->shard->id, n_encrypted, use.n_objects, use.n_unused);
    hf_store_rest(store);
    return is_done;
}

void hf_sim_check_tier(struct sim *s)
{
    uint64_t deadline_ms = hf_sim_now_ms(s) + CONVERGE_MS;

    while (s->faults & FAULT_TIER && !s->is_broken) {
        unsigned n_needed = 0;
        bool is_done = true;

        for (unsigned i = 0; i < s->n_shards; i++) {
            const struct node *leader = hf_sim_leader_of(s, s->shards[i]);

            is_done &= !leader || check_shard(s, leader, &n_needed);
        }
        if (is_done && n_needed == hf_sim_tier_count(s)) {
            s->tally[TALLY_OBJECT] = n_needed;
            return;
        }
        if (hf_sim_now_ms(s) >= deadline_ms)
            hf_sim_complain(s, "the tier has %u objects, and the shards need %u%s", hf_sim_tier_count(s), n_needed,
                            is_done ? "" : "; uploads or deletions are not finished");
        hf_sim_world_run_until(s->world, hf_sim_now_ms(s) + 1000);
    }
}
