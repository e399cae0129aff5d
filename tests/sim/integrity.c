/* integrity.c: the checks that apply when data is damaged (faults_damage.c).
 *
 * Damaged or outdated bytes must never reach a client, so the audit accepts no wrong reply for them. An incorrect apply
 * leaves a state that looks intact and is detected later. Until then the node is a suspect: a wrong reply is excused if
 * the suspect's state computed it, and its index must be in the range that the node later reports. A node with
 * undamaged data must report nothing. */
#include "apply/internal.h"
#include "base/mem.h"
#include "replica/internal.h"
#include "sim/sim.h"
#include "snapshot/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static struct sim *watched; /* --wrap passes no context */

void hf_sim_integrity_begin(struct sim *s)
{
    watched = s;
}

void hf_sim_integrity_free(struct sim *s)
{
    hf_buf_free(&s->earlier.bytes);
    watched = NULL;
}

static void mark(struct sim *s, struct node *n, enum harm harm)
{
    n->integrity.harm = harm;
    n->integrity.is_harmed_again = true;
    n->integrity.is_replaced = false;
    s->wiped_ms = hf_sim_now_ms(s);
    hf_sim_set_lost(s, n, true);
}

bool hf_sim_is_suspect(const struct node *n)
{
    return n->integrity.harm == HARM_APPLY;
}

/* A wrong state can be consistent in itself, so its copy passes every check. */
static void note_copy(struct sim *s, const struct node *from, uint64_t member)
{
    for (unsigned i = 0; i < s->n_all && from->integrity.harm == HARM_APPLY; i++) {
        struct node *n = &s->nodes[i];
        struct hf_consensus_status st = {.node_id = n->id};

        if (n->node)
            hf_consensus_status(hf_replica_consensus(n->node), &st);
        if (st.node_id != member || n->shard != from->shard)
            continue;
        mark(s, n, HARM_APPLY);
    }
}

static void note_copies(struct sim *s, const struct node *n)
{
    struct hf_snapshot_progress copies[NODES_MAX];
    uint32_t n_copies = n->node ? hf_snapshots_progress(hf_replica_snapshots(n->node), copies, NODES_MAX) : 0;

    for (uint32_t i = 0; i < n_copies && i < NODES_MAX; i++)
        if (copies[i].is_sending)
            note_copy(s, n, copies[i].member);
}

void hf_sim_harm(struct sim *s, struct node *n, enum harm harm)
{
    mark(s, n, harm);
    note_copies(s, n);
}

void __real_hf_snapshots_send(struct hf_snapshots *snapshots, uint64_t member, uint64_t at_least);
void __wrap_hf_snapshots_send(struct hf_snapshots *snapshots, uint64_t member, uint64_t at_least);

void __wrap_hf_snapshots_send(struct hf_snapshots *snapshots, uint64_t member, uint64_t at_least)
{
    for (unsigned i = 0; watched && i < watched->n_all; i++)
        if (watched->nodes[i].node && hf_replica_snapshots(watched->nodes[i].node) == snapshots)
            note_copy(watched, &watched->nodes[i], member);
    __real_hf_snapshots_send(snapshots, member, at_least);
}

static bool is_wrong_at(const struct sim *s, const struct shard *sh, uint64_t member, uint64_t index)
{
    for (unsigned i = 0; i < s->n_all; i++) {
        const struct node *n = &s->nodes[i];

        if (n->shard == sh && n->id == member)
            return n->integrity.wrong_index != 0 && n->integrity.wrong_index <= index;
    }
    return false;
}

/* Among the members that this node knows. They then outvote a learner with the right state (R68). */
static bool are_all_voters_wrong(const struct sim *s, const struct node *n)
{
    for (unsigned i = 0; i < n->view.n; i++)
        if (n->view.members[i].is_voter && !is_wrong_at(s, n->shard, n->view.members[i].id, UINT64_MAX))
            return false;
    return n->view.n != 0;
}

static void note_install(struct sim *s, struct node *n, uint64_t sender, uint64_t index)
{
    bool is_wrong = is_wrong_at(s, n->shard, sender, index);

    if (is_wrong)
        hf_sim_trace(s, "node %u takes a copy of a wrong state", n->number + 1);
    if (is_wrong && n->integrity.wrong_index == 0 && !are_all_voters_wrong(s, n) &&
        hf_integrity_fault(hf_replica_integrity(n->node))->kind == HF_FAULT_OUTVOTED)
        n->shard->has_misjudged = true;
    n->integrity.wrong_index = is_wrong ? index : 0;
}

const char *__real_hf_snapshots_take(struct hf_snapshots *snapshots);
const char *__wrap_hf_snapshots_take(struct hf_snapshots *snapshots);

/* The bytes are from next_member. `member` may be a later leader that has adopted the complete file. */
const char *__wrap_hf_snapshots_take(struct hf_snapshots *snapshots)
{
    for (unsigned i = 0; watched && i < watched->n_all; i++)
        if (watched->nodes[i].node && hf_replica_snapshots(watched->nodes[i].node) == snapshots)
            note_install(watched, &watched->nodes[i], snapshots->in.next_member, snapshots->in.held.info.index);
    return __real_hf_snapshots_take(snapshots);
}

/* Notes what the node knew when its state was replaced, regardless of what the healer decides. */
static void note_swap(struct node *n)
{
    struct hf_integrity *integrity = hf_replica_integrity(n->node);

    if (!hf_integrity_is_state_bad(integrity) &&
        (hf_integrity_fault(integrity)->kind == HF_FAULT_UNDECIDED || hf_compare_is_deciding(n->node->compare)))
        n->integrity.disputed_number = hf_consensus_file_number(hf_replica_consensus(n->node));
}

bool __real_hf_healer_keep_disputed(struct hf_healer *h);
bool __wrap_hf_healer_keep_disputed(struct hf_healer *h);

bool __wrap_hf_healer_keep_disputed(struct hf_healer *h)
{
    for (unsigned i = 0; watched && i < watched->n_all; i++)
        if (watched->nodes[i].node && watched->nodes[i].node->healer == h)
            note_swap(&watched->nodes[i]);
    return __real_hf_healer_keep_disputed(h);
}

/* ---- a wrong apply ------------------------------------------------------------------------------------ */

void hf_sim_misapply(struct sim *s, struct node *n)
{
    n->integrity.will_misapply = true;
    hf_sim_harm(s, n, HARM_APPLY);
}

void __real_hf_store_put(struct hf_store *store, struct hf_slice key, const struct hf_row *row);
void __wrap_hf_store_put(struct hf_store *store, struct hf_slice key, const struct hf_row *row);

void __wrap_hf_store_put(struct hf_store *store, struct hf_slice key, const struct hf_row *row)
{
    for (unsigned i = 0; watched && i < watched->n_all; i++) {
        struct node *n = &watched->nodes[i];
        struct hf_row wrong = *row;
        uint8_t *bytes;

        if (!n->integrity.will_misapply || watched->is_healing || !n->node ||
            hf_replica_state(n->node)->store != store || row->type != HF_TYPE_STRING || row->value.len == 0 ||
            hf_store_selected(store) == HF_DATABASE_BROKER)
            continue;
        hf_sim_trace(watched, "node %u stores a wrong value in %.*s", i + 1, (int)key.len, (const char *)key.ptr);
        watched->tally[TALLY_WRONG_APPLY]++;
        n->integrity.will_misapply = false;
        if (n->integrity.wrong_index == 0)
            n->integrity.wrong_index = hf_store_meta(store)->applied_index + 1;
        note_copies(watched, n);
        bytes = hf_memdup(row->value.ptr, row->value.len);
        bytes[row->value.len - 1] ^= 1;
        wrong.value.ptr = bytes;
        __real_hf_store_put(store, key, &wrong);
        hf_free(bytes);
        return;
    }
    __real_hf_store_put(store, key, row);
}

/* ---- which node computed an answer -------------------------------------------------------------------- */

static bool is_same_command(const struct hf_args *a, const struct hf_args *b)
{
    bool is_same = a->n == b->n;

    for (uint32_t i = 1; i < a->n && is_same; i++)
        is_same = hf_slice_eq(a->at[i], b->at[i]);
    return is_same;
}

/* Marks the waiting requests that equal `read`, or all writes if that is NULL. */
static void note_served(struct sim *s, const struct hf_state *st, const struct hf_args *read)
{
    unsigned nodes = 0;

    for (unsigned i = 0; i < s->n_all; i++)
        if (s->nodes[i].node && hf_replica_state(s->nodes[i].node) == st)
            nodes |= 1u << i;
    for (unsigned i = 0; i <= CLIENTS; i++) {
        const struct client *c = i < CLIENTS ? &s->clients[i] : &s->visitor;

        for (unsigned k = 0; k < c->n_busy; k++)
            if (read ? is_same_command(read, &c->busy[k]->req.args) : c->busy[k]->req.command->flags & HF_CMD_WRITE)
                c->busy[k]->served_by |= nodes;
    }
}

void hf_sim_note_entry(struct sim *s, const struct hf_state *st, const struct hf_state_entry *entry)
{
    note_served(s, st, NULL);
    for (const struct hf_state_read *read = entry->reads; read != NULL; read = read->next)
        note_served(s, st, &read->args);
}

void __real_hf_state_read(struct hf_state *st, struct hf_state_read *req);
void __wrap_hf_state_read(struct hf_state *st, struct hf_state_read *req);

void __wrap_hf_state_read(struct hf_state *st, struct hf_state_read *req)
{
    if (watched)
        note_served(watched, st, &req->args);
    for (unsigned i = 0; watched && i < watched->n_all; i++) {
        const struct node *n = &watched->nodes[i];

        if (n->node && hf_replica_state(n->node) == st && hf_sim_now_ms(watched) < n->reads_hang_until_ms)
            req->is_short = false;
    }
    __real_hf_state_read(st, req);
}

/* ---- reports ------------------------------------------------------------------------------------------ */

bool hf_sim_is_by_suspect(const struct sim *s, const struct request *r)
{
    /* A wrong apply spares HF_DATABASE_BROKER, so a suspect's replies about topics must be right. */
    if (r->req.command->doc.group == HF_GROUP_TOPIC)
        return false;
    for (unsigned i = 0; i < s->n_all; i++)
        if (r->served_by >> i & 1 && hf_sim_is_suspect(&s->nodes[i]))
            return true;
    return false;
}

static bool is_bad(const struct hf_fault *f)
{
    return f->kind > HF_FAULT_UNDECIDED;
}

/* A node that was outvoted during a read has passed it to the leader, which may be wrong too. */
static bool has_stopped_before(const struct node *n, uint64_t index)
{
    const struct hf_fault *f = n->node ? hf_integrity_fault(hf_replica_integrity(n->node)) : NULL;

    return f && f->kind == HF_FAULT_OUTVOTED && f->to_index < index;
}

bool hf_sim_excuse(struct sim *s, const struct request *r)
{
    for (unsigned i = 0; i < s->n_all; i++) {
        struct node *n = &s->nodes[i];
        uint64_t index = r->req.index;

        if (!(r->served_by >> i & 1) || !hf_sim_is_suspect(n) || has_stopped_before(n, index))
            continue;
        hf_sim_trace(s, "node %u has answered wrongly at index %" PRIu64, i + 1, index);
        s->tally[TALLY_WRONG_ANSWER]++;
        if (n->integrity.wrong_from == 0 || index < n->integrity.wrong_from)
            n->integrity.wrong_from = index;
        if (index > n->integrity.wrong_to)
            n->integrity.wrong_to = index;
        return true;
    }
    return false;
}

static void check_range(struct sim *s, struct node *n, const struct hf_fault *f)
{
    uint64_t from = n->integrity.wrong_from, to = n->integrity.wrong_to;

    if (from != 0 && (from < f->from_index || to > f->to_index))
        hf_sim_complain(
            s, "node %u answered wrongly at indexes %" PRIu64 "-%" PRIu64 " and reports %" PRIu64 "-%" PRIu64 ": %s",
            n->number + 1, from, to, f->from_index, f->to_index, f->why);
    n->integrity.wrong_from = n->integrity.wrong_to = 0;
}

/* Includes the failures of this turn, which faults_disk.c has not seen yet. */
static bool has_disk_failed(const struct node *n)
{
    return n->disk_trouble.has_failed || hf_sim_disk_failures(hf_sim_disk_of(n), NULL) > n->disk_trouble.seen;
}

/* A node that forks brings its disk to the child, so the mishaps are noted in every turn. */
static void note_mishaps(const struct node *n)
{
    if (!n->node)
        return;
    n->shard->mishaps |= (n->integrity.harm != HARM_NONE ? MISHAP_DAMAGE : 0) | (has_disk_failed(n) ? MISHAP_EIO : 0) |
                         (n->disk_trouble.full_until_ms != 0 ? MISHAP_FULL : 0);
}

unsigned hf_sim_mishaps(struct sim *s, const struct request *r)
{
    unsigned mishaps = 0;

    for (unsigned i = 0; i < s->n_all; i++)
        note_mishaps(&s->nodes[i]);
    for (unsigned i = 0; i < s->n_shards; i++) {
        const struct shard *sh = s->shards[i];

        if (r->slot < 0 || hf_sim_serves(sh, (uint32_t)r->slot, r->delivered[i]) ||
            hf_sim_serves(sh, (uint32_t)r->slot, UINT64_MAX))
            mishaps |= sh->mishaps;
    }
    return mishaps;
}

/* A failed sync may lose written bytes, and an unreadable page counts as damaged. A node that is cut off stays
 * undecided after the wrong one is repaired. */
static bool has_cause(const struct sim *s, const struct node *n, enum hf_fault_kind kind)
{
    if (kind == HF_FAULT_NONE || kind == HF_FAULT_UNDECIDED)
        return kind == HF_FAULT_NONE || s->tally[TALLY_WRONG_APPLY] != 0;
    return n->integrity.harm != HARM_NONE || (kind == HF_FAULT_STATE && has_disk_failed(n)) ||
           (kind == HF_FAULT_OUTVOTED && are_all_voters_wrong(s, n));
}

/* R69 */
static void check_disputed(struct sim *s, struct node *n)
{
    struct hf_fs *fs = hf_sim_node_env(n->fake)->fs;
    uint64_t number = n->integrity.disputed_number;
    struct hf_file *file;
    char path[64];

    if (number == 0 || hf_consensus_file_number(hf_replica_consensus(n->node)) == number)
        return;
    n->integrity.disputed_number = 0;
    if (hf_integrity_last(hf_replica_integrity(n->node))->kind != HF_FAULT_UNDECIDED)
        hf_sim_complain(s, "node %u replaced a disputed state without reporting it", n->number + 1);
    snprintf(path, sizeof path, "/n%u/damaged-%" PRIu64 ".db", n->number + 1, number);
    if (fs->open(fs, path, HF_FS_READ, &file) == 0)
        fs->close(fs, file);
    else if (n->disk_trouble.full_until_ms == 0 && !has_disk_failed(n))
        hf_sim_complain(s, "node %u replaced a disputed state without keeping it", n->number + 1);
}

static uint64_t confirmed_index(const struct node *n)
{
    return (uint64_t)hf_gauge_get(hf_stats_gauge(n->stats, "integrity_confirmed_index", NULL, ""));
}

/* The node is checked like any other again, and another node may be harmed. */
static void forget_harm(struct sim *s, struct node *n)
{
    hf_sim_trace(s, "node %u is whole again", n->number + 1);
    n->integrity.harm = HARM_NONE;
    n->integrity.is_replaced = false;
    n->integrity.wrong_index = 0;
    hf_sim_set_lost(s, n, false);
}

void hf_sim_check_reports(struct sim *s, struct node *n, bool is_last)
{
    const struct hf_fault *now = n->node && !n->is_ghost ? hf_integrity_fault(hf_replica_integrity(n->node)) : NULL;
    struct hf_fault *before = &n->integrity.fault;

    note_mishaps(n);
    if (!now)
        return;
    check_disputed(s, n);
    if (now->kind != before->kind) {
        hf_sim_trace(s, "node %u reports %s %s", n->number + 1, hf_fault_name(now->kind), now->why);
        /* Scripted cases damage files without recording it, but a wrong apply is always recorded. */
        if ((s->knows_harm || now->kind == HF_FAULT_OUTVOTED) && !has_cause(s, n, now->kind))
            hf_sim_complain(s, "node %u is healthy and reports %s: %s", n->number + 1, hf_fault_name(now->kind),
                            now->why);
        if (!is_bad(before) && is_bad(now))
            n->integrity.is_harmed_again = n->integrity.will_misapply;
        if (is_bad(before) && !is_bad(now)) {
            s->tally[TALLY_HEALED]++;
            check_range(s, n, hf_integrity_last(hf_replica_integrity(n->node)));
            n->integrity.is_replaced =
                !n->integrity.is_harmed_again && !n->integrity.may_rejoin && !n->integrity.has_bad_blocks;
        }
        *before = *now;
    }
    if (n->integrity.is_replaced && confirmed_index(n) != 0)
        forget_harm(s, n);
    if (!is_last)
        return;
    if (is_bad(now))
        check_range(s, n, now);
    /* The next process may apply the entry correctly, and cannot know of these answers. */
    n->integrity.wrong_from = n->integrity.wrong_to = 0;
    n->integrity.check = n->integrity.disputed_number = 0;
    before->kind = HF_FAULT_NONE;
}

/* ---- the end ------------------------------------------------------------------------------------------ */

static struct hf_slice digest_of(const struct node *n)
{
    const struct hf_store_meta *meta = hf_store_meta(hf_replica_state(n->node)->store);

    return hf_slice(meta->digest, sizeof meta->digest);
}

/* Damage in a place that nobody reads is found only by a scrub. */
static bool is_scrubbed(struct node *n)
{
    struct hf_scrub *scrub = hf_replica_scrub(n->node);
    struct hf_scrub_status status = hf_scrub_status(scrub);
    bool has_ended = status.ended >= n->integrity.check;

    if (n->integrity.check != 0 && has_ended && status.result == HF_SCRUB_OK)
        return true;
    if (has_ended)
        n->integrity.check = hf_scrub_request(scrub);
    return false;
}

static bool is_whole(struct sim *s, const struct shard *sh, char *why, size_t why_size)
{
    const struct node *leader = hf_sim_leader_of(s, sh);
    char fault[HF_FAULT_SUMMARY_BYTES];

    if (s->heals && (!leader || (!(s->faults & FAULT_MEMBERS) && hf_sim_has_dead_member(s, leader)))) {
        snprintf(why, why_size, "there is no leader, or a member that has joined again still has its old place");
        return false;
    }
    for (unsigned i = 0; i < s->n_all && s->heals; i++) {
        struct node *n = &s->nodes[i];

        if (!n->node || n->id == 0 || n->shard != sh)
            continue;
        if (hf_integrity_describe(hf_replica_integrity(n->node), fault))
            snprintf(why, why_size, "node %u is not repaired: %.700s", i + 1, fault);
        else if (!hf_slice_eq(digest_of(n), digest_of(leader)))
            snprintf(why, why_size, "the state of node %u differs from the leader's", i + 1);
        else if (!is_scrubbed(n))
            snprintf(why, why_size, "no scrub of node %u succeeds: %.700s", i + 1,
                     hf_scrub_status(hf_replica_scrub(n->node)).detail);
        else
            continue;
        return false;
    }
    return true;
}

bool hf_sim_is_whole(struct sim *s, char *why, size_t why_size)
{
    for (unsigned i = 0; i < s->n_shards; i++)
        if (hf_sim_has_nodes(s, s->shards[i]) && !is_whole(s, s->shards[i], why, why_size))
            return false;
    return true;
}

bool hf_sim_is_right_state_lost(struct sim *s, const struct shard *sh)
{
    const struct node *leader = hf_sim_leader_of(s, sh);

    return leader && !sh->has_misjudged && are_all_voters_wrong(s, leader);
}

void hf_sim_trust_all(struct sim *s)
{
    for (unsigned i = 0; i < s->n_all; i++)
        if (hf_sim_is_suspect(&s->nodes[i]) && !hf_sim_is_right_state_lost(s, s->nodes[i].shard))
            forget_harm(s, &s->nodes[i]);
}
