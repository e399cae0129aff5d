/* faults.c: schedules the faults. Each fault starts, lasts a while and ends; sometimes a fault of another kind overlaps
 * it. The seed determines all choices, but their timing relative to the cluster's activity depends on the machine. */
#include "jepsen/faults.h"

#include "base/assert.h"
#include "base/mem.h"
#include "jepsen/application.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ADVANCE_MS 20

const char *const hj_fault_names[HJ_F_COUNT] = {"kill", "pause", "partition", "clock", "member",
                                                "disk", "net",   "damage",    "client"};

uint64_t hj_dice(struct hj_faults *f, uint64_t n)
{
    return hf_prng_below(&f->rng, n);
}

void hj_wait_ms(struct hj_faults *f, int64_t ms)
{
    int64_t until = hj_now() + ms * HJ_MS;

    while (f->shards && !hj_interrupted) {
        hj_shards_advance(f->shards);
        if (hj_now() + ADVANCE_MS * HJ_MS >= until)
            break;
        hj_sleep_until(hj_now() + ADVANCE_MS * HJ_MS);
    }
    hj_sleep_until(until);
    hj_cluster_watch(f->cluster);
    hj_applications_watch(f->load);
}

int64_t hj_a_while(struct hj_faults *f)
{
    static const int64_t ms[] = {200, 500, 1000, 1500, 2500, 4000};

    return ms[hj_dice(f, 6)] * (int64_t)(70 + hj_dice(f, 60)) / 100;
}

unsigned hj_choose_node(struct hj_faults *f, bool *is_leader)
{
    struct hj_node *leader = hj_cluster_leader(f->cluster);
    unsigned chosen = (unsigned)hj_dice(f, f->cluster->n);

    if (leader && hj_dice(f, 2))
        chosen = (unsigned)(leader - f->cluster->nodes);
    *is_leader = leader == &f->cluster->nodes[chosen];
    return chosen;
}

struct hj_node *hj_choose_member(struct hj_faults *f, bool *is_leader)
{
    struct hj_node *node;

    do
        node = &f->cluster->nodes[hj_choose_node(f, is_leader)];
    while (!hj_is_member(f->cluster, node));
    return node;
}

const struct hj_node *hj_write_in_shard(struct hj_faults *f, const char *key, const char *value)
{
    static const char *const tags[] = {"{3}", "{1}", "{2}", "{a}", "{b}"}; /* of the shards, as they are split off */
    const struct hj_node *leader = hj_cluster_leader(f->cluster);
    char *command = hf_asprintf("SET %s%s %s", key, f->shards ? tags[f->cluster->shard] : "", value);
    char *answer = leader ? hj_ask_node(leader, f->o->password, 2000, command) : NULL;

    if (!answer)
        leader = NULL;
    hf_free(answer);
    hf_free(command);
    return leader;
}

void hj_name_nodes(struct hj_faults *f, unsigned nodes, char *text, size_t size)
{
    const struct hj_node *leader = hj_cluster_leader(f->cluster);

    *text = 0;
    for (unsigned i = 0; i < f->cluster->n; i++)
        if (nodes >> i & 1)
            snprintf(text + strlen(text), size - strlen(text), "%sn%u%s", *text ? " " : "", i + 1,
                     leader == &f->cluster->nodes[i] ? " (leader)" : "");
}

unsigned hj_choose_some(struct hj_faults *f, char *text, size_t size)
{
    unsigned n = f->cluster->n, wanted = 1, chosen = 0;
    bool is_leader;

    if (hj_dice(f, 3) == 0)
        wanted = 1 + (unsigned)hj_dice(f, (n - 1) / 2 ? (n - 1) / 2 : 1);
    if (hj_dice(f, 8) == 0)
        wanted = n;
    chosen = 1u << hj_choose_node(f, &is_leader);
    while ((unsigned)__builtin_popcount(chosen) < wanted)
        chosen |= 1u << hj_dice(f, n);
    hj_name_nodes(f, chosen, text, size);
    return chosen;
}

/* ---- partitions ---- */

enum shape {
    ISOLATE_LEADER = 0,
    MINORITY,
    ONE_WAY_TO,
    ONE_WAY_FROM,
    BRIDGE,
    RING,
    FLAPPING,
    EACH_ALONE,
    ONE_BY_ONE,
    SHAPES,
};

void hj_cut_sides(struct hj_cluster *c, unsigned side, bool to_side, bool from_side)
{
    for (unsigned a = 0; a < c->n; a++)
        for (unsigned b = 0; b < c->n; b++) {
            bool a_in = side >> a & 1, b_in = side >> b & 1;

            c->cut[a][b] = a != b && ((!a_in && b_in && to_side) || (a_in && !b_in && from_side));
        }
}

void hj_heal_links(struct hj_cluster *c)
{
    memset(c->cut, 0, sizeof c->cut);
    hj_cluster_links(c);
}

static enum shape begin_partition(struct hj_faults *f, unsigned *side, char *text, size_t size)
{
    struct hj_cluster *c = f->cluster;
    enum shape shape = (enum shape)hj_dice(f, SHAPES);
    struct hj_node *leader = hj_cluster_leader(c);
    unsigned first = leader && hj_dice(f, 3) ? (unsigned)(leader - c->nodes) : (unsigned)hj_dice(f, c->n);
    const char *which = leader && first == (unsigned)(leader - c->nodes) ? " (leader)" : "";

    /* Among three everybody is everybody's neighbour. */
    if (shape == RING && c->n < 4)
        shape = BRIDGE;
    *side = 1u << first;
    switch (shape) {
    case ISOLATE_LEADER:
        hj_cut_sides(c, *side, true, true);
        snprintf(text, size, "n%u%s alone", first + 1, which);
        break;
    case FLAPPING:
        hj_cut_sides(c, *side, true, true);
        snprintf(text, size, "n%u%s flapping", first + 1, which);
        break;
    case ONE_WAY_TO:
        hj_cut_sides(c, *side, true, false);
        snprintf(text, size, "n%u%s deaf", first + 1, which);
        break;
    case ONE_WAY_FROM:
        hj_cut_sides(c, *side, false, true);
        snprintf(text, size, "n%u%s mute", first + 1, which);
        break;
    case MINORITY:
        while ((unsigned)__builtin_popcount(*side) < (c->n - 1) / 2)
            *side |= 1u << hj_dice(f, c->n);
        hj_cut_sides(c, *side, true, true);
        snprintf(text, size, "minority with n%u%s", first + 1, which);
        break;
    case BRIDGE:
        /* The halves see each other only through one node. */
        *side = 0;
        for (unsigned i = 0; i < c->n / 2; i++)
            *side |= 1u << (first + 1 + i) % c->n;
        hj_cut_sides(c, *side, true, true);
        for (unsigned i = 0; i < c->n; i++)
            c->cut[first][i] = c->cut[i][first] = false;
        snprintf(text, size, "bridge over n%u%s", first + 1, which);
        break;
    case RING:
        /* Each sees only its neighbours. */
        for (unsigned a = 0; a < c->n; a++)
            for (unsigned b = 0; b < c->n; b++)
                c->cut[a][b] = a != b && (a + 1) % c->n != b && (b + 1) % c->n != a;
        snprintf(text, size, "ring: each node sees a different majority");
        break;
    case EACH_ALONE:
        for (unsigned a = 0; a < c->n; a++)
            for (unsigned b = 0; b < c->n; b++)
                c->cut[a][b] = a != b;
        snprintf(text, size, "each alone, ");
        hj_name_nodes(f, (1u << c->n) - 1, text + strlen(text), size - strlen(text));
        break;
    case ONE_BY_ONE:
        /* Links of one node after the other; see swizzle. */
        snprintf(text, size, "one node after the other, from n%u%s on", first + 1, which);
        break;
    case SHAPES:
        HF_UNREACHABLE();
    }
    hj_cluster_links(c);
    return shape;
}

static void flap(struct hj_faults *f, unsigned side, int64_t until)
{
    while (hj_now() < until && !hj_interrupted) {
        hj_wait_ms(f, 30 + (int64_t)hj_dice(f, 400));
        memset(f->cluster->cut, 0, sizeof f->cluster->cut);
        hj_cluster_links(f->cluster);
        hj_wait_ms(f, 30 + (int64_t)hj_dice(f, 400));
        hj_cut_sides(f->cluster, side, true, hj_dice(f, 3) != 0);
        hj_cluster_links(f->cluster);
    }
}

/* Nodes are cut off one by one, and come back in another order. */
static void swizzle(struct hj_faults *f, unsigned side)
{
    struct hj_cluster *c = f->cluster;
    unsigned off = side;

    for (bool is_back = false; !hj_interrupted; is_back = true) {
        unsigned wanted = is_back ? 0 : (1u << c->n) - 1;

        while (off != wanted && !hj_interrupted) {
            for (unsigned a = 0; a < c->n; a++)
                for (unsigned b = 0; b < c->n; b++)
                    c->cut[a][b] = a != b && ((off >> a & 1) || (off >> b & 1));
            hj_cluster_links(c);
            hj_wait_ms(f, 50 + (int64_t)hj_dice(f, 400));
            for (;;) {
                unsigned one = 1u << hj_dice(f, c->n);

                if ((off & one) == (wanted & one))
                    continue;
                off ^= one;
                break;
            }
        }
        if (is_back)
            return;
    }
}

/* ---- clocks ---- */

static void set_clocks(struct hj_faults *f, char *text, size_t size)
{
    const struct hj_node *leader = hj_cluster_leader(f->cluster);
    unsigned first = (unsigned)hj_dice(f, f->cluster->n);

    *text = 0;
    for (unsigned i = 0; i < f->cluster->n; i++) {
        static const int64_t ms[] = {20, 300, 2000, 15000, 120000};
        int64_t offset = ms[hj_dice(f, 5)] * (hj_dice(f, 2) ? 1 : -1);
        struct hj_node *node = &f->cluster->nodes[i];

        if (i != first && hj_dice(f, 2))
            continue;
        hj_node_clock(f->cluster, node, offset * HJ_MS);
        snprintf(text + strlen(text), size - strlen(text), "%sn%u%s %+" PRId64 " ms", *text ? ", " : "", i + 1,
                 node == leader ? " (leader)" : "", offset);
    }
}

bool hj_wait_caught_up(struct hj_faults *f, int64_t index, const struct hj_node *but, int64_t ms)
{
    int64_t until = hj_now() + ms * HJ_MS;

    while (hj_now() < until && !hj_interrupted) {
        bool all = true;

        for (unsigned i = 0; i < f->cluster->n && all; i++)
            all = &f->cluster->nodes[i] == but || !hj_is_member(f->cluster, &f->cluster->nodes[i]) ||
                  hj_node_applied(f->cluster, &f->cluster->nodes[i]) >= index;
        if (all)
            return true;
        hj_wait_ms(f, 50);
    }
    return false;
}

/* ---- the course ---- */

/* Some are to die once more, in the midst of something that is rarely met by chance. Only servers built for it do. */
static void end_kill(struct hj_faults *f, unsigned nodes)
{
    static const char *const points[] = {"compact-marker-saved",  "compact-journal-cut",  "truncate-suffix-sealed",
                                         "install-before-rename", "install-after-rename", "install-current-final",
                                         "install-journal-reset", "install-swapped",      "install-current-pending",
                                         "member-submitted",      "member-committed",     "join-told",
                                         "state-before-commit",   "state-committed",      "state-checkpointed"};

    for (unsigned i = 0; i < f->cluster->n; i++)
        if (nodes >> i & 1) {
            f->cluster->nodes[i].crash_at = hj_dice(f, 2) ? points[hj_dice(f, sizeof points / sizeof points[0])] : NULL;
            hj_node_start(f->cluster, &f->cluster->nodes[i]);
            if (hj_dice(f, 2))
                hj_wait_ms(f, (int64_t)hj_dice(f, 300));
        }
}

static void do_fault(struct hj_faults *f, enum hj_fault kind, unsigned depth);

/* Relays know the first members only, and a repair needs a majority without the damaged node. */
unsigned hj_possible(const struct hj_faults *f)
{
    if (f->cluster->mode == HJ_MODE_RELAY && f->o->shards)
        return f->o->faults & ~(1u << HJ_F_PARTITION | 1u << HJ_F_NET | 1u << HJ_F_MEMBER | 1u << HJ_F_DAMAGE);
    if (f->cluster->mode == HJ_MODE_RELAY)
        return f->o->faults & ~(1u << HJ_F_MEMBER | 1u << HJ_F_DAMAGE);
    return f->cluster->n < 3 ? f->o->faults & ~(1u << HJ_F_DAMAGE) : f->o->faults;
}

/* Damage needs all other nodes at first, and their data until it is repaired. With shards, a fault of members must
 * wait for the end of a split or a move. */
static bool goes_on_top(const struct hj_faults *f, enum hj_fault other, enum hj_fault kind)
{
    return other != kind && other != HJ_F_DAMAGE && !(other == HJ_F_MEMBER && (kind == HJ_F_DAMAGE || f->shards));
}

static enum hj_fault choose_kind(struct hj_faults *f)
{
    return (enum hj_fault)hj_dice(f, f->o->uses_extension ? HJ_F_COUNT : HJ_F_CLIENT);
}

void hj_last_for(struct hj_faults *f, enum hj_fault kind, int64_t ms, unsigned depth)
{
    int64_t until = hj_now() + ms * HJ_MS;

    if (depth == 0 && hj_dice(f, 3) == 0) {
        enum hj_fault other = choose_kind(f);

        if (goes_on_top(f, other, kind) && (hj_possible(f) >> other & 1)) {
            hj_wait_ms(f, ms / 4);
            do_fault(f, other, 1);
        }
    }
    if (hj_now() < until)
        hj_wait_ms(f, (until - hj_now()) / HJ_MS);
}

/* With Kafka's clients, the first pause stops the leader until they have continued at its successor (R160). */
static void pause_some(struct hj_faults *f, unsigned depth)
{
    struct hj_cluster *c = f->cluster;
    bool is_scripted = f->fired[HJ_F_PAUSE] == 1 && (c->o->workloads >> HJ_W_BROKER & 1);
    const struct hj_node *leader = is_scripted ? hj_cluster_leader(c) : NULL;
    char text[256];
    unsigned nodes = leader ? 1u << (leader - c->nodes) : hj_choose_some(f, text, sizeof text);

    hj_name_nodes(f, nodes, text, sizeof text);
    hj_load_note(f->load, HJ_NOTE_BEGIN, "pause", text);
    for (unsigned i = 0; i < c->n; i++)
        if (nodes >> i & 1)
            hj_node_pause(c, &c->nodes[i], true);
    if (leader)
        hj_wait_ms(f, 3000);
    else
        hj_last_for(f, HJ_F_PAUSE, hj_a_while(f), depth);
    for (unsigned i = 0; i < c->n; i++)
        if (nodes >> i & 1)
            hj_node_pause(c, &c->nodes[i], false);
    hj_load_note(f->load, HJ_NOTE_END, "pause", text);
}

static void do_fault(struct hj_faults *f, enum hj_fault kind, unsigned depth)
{
    struct hj_cluster *c = f->cluster;
    char text[256];
    unsigned nodes;

    f->fired[kind]++;
    if (f->shards && depth == 0)
        c->shard = (unsigned)hj_dice(f, f->o->shards);
    if (f->shards && (kind == HJ_F_MEMBER || kind == HJ_F_DAMAGE) && !hj_shards_suspend(f->shards))
        return;
    switch (kind) {
    case HJ_F_MEMBER:
        hj_member_fault(f, depth);
        break;
    case HJ_F_DISK:
        hj_disk_fault(f, depth);
        break;
    case HJ_F_DAMAGE:
        hj_damage_fault(f);
        break;
    case HJ_F_CLIENT:
        hj_client_fault(f, depth);
        break;
    case HJ_F_NET:
        hj_net_fault(f, depth);
        break;
    case HJ_F_KILL:
        nodes = hj_choose_some(f, text, sizeof text);
        hj_load_note(f->load, HJ_NOTE_BEGIN, "kill", text);
        for (unsigned i = 0; i < c->n; i++)
            if (nodes >> i & 1)
                hj_node_kill(c, &c->nodes[i], hj_dice(f, 6) ? SIGKILL : SIGTERM);
        hj_last_for(f, kind, hj_a_while(f) / 2, depth);
        end_kill(f, nodes);
        hj_load_note(f->load, HJ_NOTE_END, "kill", text);
        break;
    case HJ_F_PAUSE:
        pause_some(f, depth);
        break;
    case HJ_F_PARTITION: {
        enum shape shape = begin_partition(f, &nodes, text, sizeof text);

        hj_load_note(f->load, HJ_NOTE_BEGIN, "partition", text);
        if (shape == FLAPPING)
            flap(f, nodes, hj_now() + hj_a_while(f) * HJ_MS);
        else if (shape == ONE_BY_ONE)
            swizzle(f, nodes);
        else
            hj_last_for(f, kind, hj_a_while(f), depth);
        hj_heal_links(c);
        hj_load_note(f->load, HJ_NOTE_END, "partition", text);
        break;
    }
    case HJ_F_CLOCK:
        set_clocks(f, text, sizeof text);
        hj_load_note(f->load, HJ_NOTE_BEGIN, "clock", text);
        /* Strobing: to and fro. */
        if (hj_dice(f, 3) == 0)
            for (unsigned i = 0; i < 10 && !hj_interrupted; i++) {
                char ignored[256];

                hj_wait_ms(f, 50 + (int64_t)hj_dice(f, 150));
                set_clocks(f, ignored, sizeof ignored);
            }
        hj_last_for(f, kind, hj_a_while(f), depth);
        for (unsigned i = 0; i < c->n; i++)
            if (hj_dice(f, 2))
                hj_node_clock(c, &c->nodes[i], 0);
        hj_load_note(f->load, HJ_NOTE_END, "clock", text);
        break;
    case HJ_F_COUNT:
        HF_UNREACHABLE();
    }
}

unsigned hj_elections(const struct hj_faults *f, const char *fault)
{
    for (unsigned i = 0; i < HJ_F_COUNT; i++)
        if (strcmp(hj_fault_names[i], fault) == 0)
            return f->elections[i];
    return f->shards ? hj_shards_elections(f->shards, fault) : 0;
}

/* Whether a new term began while it lasted. */
static void count_election(struct hj_faults *f, enum hj_fault kind)
{
    int64_t term = hj_cluster_term(f->cluster);

    if (term > f->term && f->term)
        f->elections[kind]++;
    if (term > f->term)
        f->term = term;
}

/* What was asked for and has not happened yet. */
static unsigned never_fired(const struct hj_faults *f)
{
    unsigned kinds = hj_possible(f);

    for (unsigned i = 0; i < HJ_F_COUNT; i++)
        if (f->fired[i])
            kinds &= ~(1u << i);
    return kinds;
}

void hj_faults_run(struct hj_faults *f, int64_t until)
{
    unsigned left = 0;

    hf_prng_seed(&f->rng, f->o->seed);
    f->term = hj_cluster_term(f->cluster);
    hj_wait_ms(f, 500);
    while ((hj_now() < until || never_fired(f)) && !hj_interrupted) {
        bool is_late = hj_now() >= until;
        enum hj_fault kind;

        if (!hj_possible(f)) {
            hj_wait_ms(f, 100);
            continue;
        }
        /* Each kind once before any comes again; what had no turn when the time is over has it then. */
        if (is_late)
            left = never_fired(f);
        if (!left)
            left = hj_possible(f);
        do
            kind = choose_kind(f);
        while (!(left >> kind & 1));
        left &= ~(1u << kind);
        do_fault(f, kind, 0);
        if (!f->shards || kind == HJ_F_MEMBER)
            hj_settle_members(f);
        if (f->shards)
            hj_shards_resume(f->shards);
        count_election(f, kind);
        if (!is_late)
            hj_wait_ms(f, (int64_t)hj_dice(f, (uint64_t)(f->o->quiet_s * 1000) + 1));
    }
    hj_heal_links(f->cluster);
    for (unsigned i = 0; i < f->cluster->n; i++) {
        if (f->o->faults >> HJ_F_DISK & 1)
            hj_disk_rule(&f->cluster->nodes[i], NULL);
        if (f->o->faults >> HJ_F_CLOCK & 1)
            hj_node_clock(f->cluster, &f->cluster->nodes[i], 0);
        if (f->cluster->nodes[i].is_paused)
            hj_node_pause(f->cluster, &f->cluster->nodes[i], false);
        if (f->cluster->mode != HJ_MODE_FOREIGN)
            hj_node_start(f->cluster, &f->cluster->nodes[i]);
    }
}
