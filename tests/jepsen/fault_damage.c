/* fault_damage.c: makes one node at a time suffer a damaged file, a lost disk or an incorrect apply. The node must
 * repair itself without any command; to that end the nodes scrub once a second.
 *
 * Two cases are avoided, in which the guarantees are weaker. An entry is applied incorrectly only to a key that no
 * client reads. A journal that has lost its last writes can appear intact, so that damage is injected only after the
 * other nodes have all entries that the node has acknowledged. */
#include "jepsen/damage.h"
#include "jepsen/faults.h"

#include "base/mem.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#define GIVE_UP_MS 90000 /* for hangs, not for slow machines */
#define WRITES_MS  1200  /* longer than the interval between two commits of the database */
#define TRIES      20u   /* to find a place where the harm changes something */

struct damage {
    struct hj_faults *f;
    struct hj_node *node;
    int signal; /* that stops the node; 0: it keeps running */
    int64_t until;
    char text[192]; /* what was done; "" if nothing */
};

/* Waits a moment. False when the time is up. */
static bool goes_on(const struct damage *d)
{
    hj_wait_ms(d->f, 50);
    return hj_now() < d->until && !hj_interrupted;
}

static int64_t number_of(const struct damage *d, const char *command, const char *name)
{
    return hj_node_number(d->f->cluster, d->node, command, name);
}

/* Repeats a write until a leader accepts it. Returns an index that includes its effect; -1 when the time is up. */
static int64_t set(const struct damage *d, const char *key, const char *value)
{
    int64_t index;

    do {
        const struct hj_node *leader = hj_write_in_shard(d->f, key, value);

        index = leader ? hj_node_applied(d->f->cluster, leader) : -1;
    } while (index < 0 && goes_on(d));
    return index;
}

/* Raft survives a disk that silently forgets only if the others have every entry that the node has acknowledged. They
 * do when they have applied a later one. */
static bool stop(const struct damage *d, bool may_forget)
{
    int64_t index;

    if (d->signal != 0)
        hj_node_kill(d->f->cluster, d->node, d->signal);
    if (!may_forget)
        return true;
    index = set(d, "holdfast-jepsen", "damage");
    return index >= 0 && hj_wait_caught_up(d->f, index, d->node, GIVE_UP_MS);
}

static void damage_file(struct damage *d)
{
    enum hj_harm harm = (enum hj_harm)((d->f->damaged[HJ_DAMAGE_FILE] + d->f->o->seed) % HJ_HARMS);

    for (unsigned i = 0; i < TRIES && !*d->text && goes_on(d); i++) {
        struct hj_target target = {0};
        bool is_ready = hj_target_choose(&target, d->node->dir, &d->f->rng);
        size_t offset = 0;

        if (is_ready && harm == HJ_HARM_LOSE) {
            hj_node_start(d->f->cluster, d->node);
            hj_wait_ms(d->f, WRITES_MS);
        }
        if (is_ready && stop(d, harm != HJ_HARM_FLIP) && hj_target_harm(&target, harm, &d->f->rng, &offset))
            snprintf(d->text, sizeof d->text, "%s at %zu of %s", hj_harm_names[harm], offset, target.name);
        hj_target_free(&target);
    }
}

/* No client reads this key, so the histories stay valid. */
static void misapply(struct damage *d)
{
    char value[64];

    hj_node_wrong_text(d->node, value, sizeof value);
    if (set(d, "holdfast-jepsen-wrong", value) >= 0)
        snprintf(d->text, sizeof d->text, "an entry applied wrongly");
}

static bool copy_tree(const char *from, const char *to)
{
    const char *const argv[] = {"cp", "-aT", from, to, NULL};

    hj_remove_tree(to);
    return hj_run(-1, argv, NULL);
}

static void lose_disk(struct damage *d)
{
    char *copy = hf_asprintf("%s.old", d->node->dir);

    if (hj_dice(d->f, 2)) {
        stop(d, false);
        hj_remove_tree(d->node->dir);
        snprintf(d->text, sizeof d->text, "all files lost");
    } else if (stop(d, false) && copy_tree(d->node->dir, copy)) {
        hj_node_start(d->f->cluster, d->node);
        hj_wait_ms(d->f, WRITES_MS + hj_a_while(d->f) / 2);
        if (stop(d, true) && copy_tree(copy, d->node->dir))
            snprintf(d->text, sizeof d->text, "all files replaced by older copies");
    }
    hj_remove_tree(copy);
    hf_free(copy);
}

/* Until the node is a voter, a scrub that began after the damage has found nothing, and the others have confirmed
 * the node's digest. Of the scrubs that end from now on, only the first can have begun earlier. */
static bool wait_whole(const struct damage *d)
{
    int64_t index = set(d, "holdfast-jepsen", "whole"), scrubbed = -1;
    unsigned scrubs = 0;

    while (goes_on(d)) {
        int64_t time = number_of(d, "INFO integrity", "scrub_last_completed_time:");

        scrubs += scrubbed >= 0 && time > 0 && time != scrubbed;
        scrubbed = time >= 0 ? time : scrubbed;
        if (scrubs >= 2 && number_of(d, "INFO integrity", "integrity_status:ok") >= 0 &&
            number_of(d, "INFO integrity", "integrity_confirmed_index:") >= index &&
            number_of(d, "INFO members", "member_role:voter") >= 0)
            return true;
    }
    return false;
}

/* A database gets its checksums shortly after the cluster has formed. */
static void wait_for_checksums(const struct damage *d)
{
    while (number_of(d, "HF.COMPACT STATUS", "checksums:") != 1 && goes_on(d))
        continue;
}

void hj_damage_fault(struct hj_faults *f)
{
    static const enum hj_damage turns[] = {HJ_DAMAGE_DISK,  HJ_DAMAGE_FILE, HJ_DAMAGE_FILE,
                                           HJ_DAMAGE_APPLY, HJ_DAMAGE_FILE, HJ_DAMAGE_FILE};
    static void (*const causes[HJ_DAMAGES])(struct damage *) = {damage_file, misapply, lose_disk};
    enum hj_damage kind = turns[(f->fired[HJ_F_DAMAGE] + f->o->seed) % (sizeof turns / sizeof turns[0])];
    bool is_leader;
    struct hj_node *node = hj_choose_member(f, &is_leader);
    struct damage d = {.f = f, .node = node, .until = hj_now() + GIVE_UP_MS * HJ_MS};
    unsigned alarms = hj_node_alarms(node);
    const char *result = "it was harmless";
    char text[320];
    int64_t id;

    if (kind == HJ_DAMAGE_APPLY && f->o->restore == HJ_RESTORE_ARCHIVE) /* a leader would archive its wrong digests */
        kind = HJ_DAMAGE_FILE;
    wait_for_checksums(&d);
    id = number_of(&d, "INFO raft", "raft_node_id:");
    if (kind == HJ_DAMAGE_DISK || (kind == HJ_DAMAGE_FILE && hj_dice(f, 2)))
        d.signal = hj_dice(f, 2) ? SIGKILL : SIGTERM;
    snprintf(text, sizeof text, "n%u%s, %s", node->number, is_leader ? " (leader)" : "",
             d.signal ? "stopped" : "running");
    hj_load_note(f->load, HJ_NOTE_BEGIN, "damage", text);
    node->was_damaged = true;
    causes[kind](&d);
    f->damaged[kind] += *d.text != 0;
    hj_node_start(f->cluster, node);
    hj_last_for(f, HJ_F_DAMAGE, (int64_t)hj_dice(f, 1000), 0); /* other faults may hit the repair */
    d.until = hj_now() + GIVE_UP_MS * HJ_MS;
    if (!wait_whole(&d)) {
        result = "it was not repaired";
        hf_buf_printf(&f->cluster->troubles, "node %u was not repaired after: %s\n", node->number, d.text);
    } else if (hj_node_alarms(node) > alarms || number_of(&d, "INFO raft", "raft_node_id:") != id) {
        result = "it repaired itself";
        f->repaired[kind] += *d.text != 0;
    }
    snprintf(text, sizeof text, "n%u: %s; %s", node->number, *d.text ? d.text : "nothing was changed", result);
    hj_load_note(f->load, HJ_NOTE_END, "damage", text);
}
