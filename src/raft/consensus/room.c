/* room.c: members that are short of disk space. A shortage restricts writes only if the cluster needs that member: a
 * learner never counts, and a voter does not while the voters that are better off form a majority (R930).
 *
 * Such a member is "excused" once its disk is low. The leader sends it heartbeats, but no entries and no copy, and it
 * still votes. To Raft this is message loss, so no decision here affects safety. The leader alone withholds entries, so
 * the member resumes without a message, and no consent outlasts a term. Every node evaluates the same rule, so that a
 * new leader begins with the right result. */
#include "consensus/internal.h"

#include <inttypes.h>
#include <limits.h>

#define FLAG_EXCUSED 1u
/* The leader repeats HF_MSG_ROOM every HF_STATUS_INTERVAL_MS. */
#define EXCUSE_VALID_MS (3u * HF_STATUS_INTERVAL_MS)
/* A member that is silent for this long is down, and its disk does not fill up. */
#define REPORT_VALID_MS (10u * HF_STATUS_INTERVAL_MS)
/* A voter that has not acknowledged an entry after this time cannot stand in for another. */
#define LAG_MAX_MS 2000u
/* Writes wait during a transfer, so one that has failed is not repeated sooner. */
#define HANDOVER_RETRY_MS 10000u
/* Disks often become low together. A node waits this long for the reports of the others before it disturbs clients. */
#define GRACE_MS 300u
#define ANY_STEP UINT_MAX

/* HF_MSG_ROOM. A later release may append fields. */
struct room_message {
    uint8_t data_bytes[8];  /* the size of the sender's data */
    uint8_t flags;          /* FLAG_EXCUSED: the sender leads, and has excused the receiver */
    uint8_t users_index[8]; /* by which the last change of users or passwords was applied */
};

/* Follows it if the sender leads. Heartbeats do not tell this, because they name only entries that the member has. */
struct room_commit {
    uint8_t term[8], commit_index[8];
};

static bool is_voter(const struct hf_consensus *c, uint64_t id)
{
    const struct raft_server *s = c->is_raft_open ? hf_consensus_server(c, id) : NULL;

    return s && s->role == RAFT_VOTER;
}

/* Whether the member is a voter that acknowledges entries. Followers hear from each other only through reports. */
static bool is_working(const struct hf_consensus *c, const struct hf_other *o)
{
    uint64_t silence_max_ms =
        2ull * c->config.election_timeout_ms + (hf_consensus_is_leader(c) ? 0 : HF_STATUS_INTERVAL_MS);
    uint64_t lag_ms = hf_consensus_lag_ms(c, o->id);

    return hf_consensus_is_other_voter(c, o) && hf_peers_silence_ms(c->peers, o->id) < silence_max_ms &&
           !o->needs_copy && hf_consensus_now(c) >= o->suspended_until_ms &&
           (lag_ms <= LAG_MAX_MS || lag_ms <= hf_consensus_hung_ms(c));
}

static bool is_better_off(uint8_t disk, unsigned flags, unsigned step)
{
    return !(disk & (flags | HF_DISK_LOW)) && disk / HF_DISK_STEP < step;
}

/* Whether a majority of the voters works, has room, has none of these flags, and is below this step. */
static bool has_majority(const struct hf_consensus *c, unsigned flags, unsigned step)
{
    uint32_t n;

    if (!c->is_raft_open)
        return false;
    n = is_voter(c, c->config.node_id) && !c->suspension.is_active && is_better_off(c->disk, flags, step);
    for (const struct hf_other *o = c->others; o < c->others + c->n_others; o++)
        n += is_better_off(o->disk, flags, step) && is_working(c, o);
    return n > hf_consensus_voters(c) / 2;
}

static bool is_dispensable(const struct hf_consensus *c, const struct hf_other *o, unsigned flags, unsigned step)
{
    return !is_voter(c, o->id) || has_majority(c, flags, step);
}

/* ---- which shortages count ---------------------------------------------------------------------------- */

static bool is_low_for_long(const struct hf_consensus *c)
{
    return (c->disk & HF_DISK_CRITICAL) ||
           ((c->disk & HF_DISK_LOW) && hf_consensus_now(c) - c->room.low_ms >= GRACE_MS);
}

/* A leader with a low disk must refuse writes unless it is handing over, in which case they wait for its successor. */
static bool counts_here(const struct hf_consensus *c, unsigned flags, unsigned step)
{
    if (c->disk & HF_DISK_LOW)
        return (hf_consensus_is_leader(c) && is_low_for_long(c) && !c->is_transferring) ||
               !has_majority(c, 0, ANY_STEP);
    return !has_majority(c, flags, step);
}

static bool counts(const struct hf_consensus *c, const struct hf_other *o, unsigned flags, unsigned step)
{
    return o->room.excused_ms == 0 && hf_consensus_now(c) - o->wall_heard_ms <= REPORT_VALID_MS &&
           !is_dispensable(c, o, flags, step);
}

unsigned hf_consensus_disk_step(const struct hf_consensus *c, uint64_t *node_id)
{
    unsigned step = c->disk / HF_DISK_STEP;

    if (step != 0 && !counts_here(c, 0, step))
        step = 0;
    *node_id = c->config.node_id;
    for (const struct hf_other *o = c->others; o < c->others + c->n_others; o++) {
        if (o->disk / HF_DISK_STEP > step && counts(c, o, 0, o->disk / HF_DISK_STEP)) {
            step = o->disk / HF_DISK_STEP;
            *node_id = o->id;
        }
    }
    return step;
}

uint64_t hf_consensus_find_disk(const struct hf_consensus *c, enum hf_disk_flags flag)
{
    if ((c->disk & flag) && counts_here(c, flag, ANY_STEP))
        return c->config.node_id;
    for (const struct hf_other *o = c->others; o < c->others + c->n_others; o++)
        if ((o->disk & flag) && counts(c, o, flag, ANY_STEP))
            return o->id;
    return 0;
}

/* ---- reports ------------------------------------------------------------------------------------------ */

static void send_room(struct hf_consensus *c, const struct hf_other *o)
{
    struct {
        struct room_message room;
        struct room_commit commit;
    } m = {.room.flags = hf_consensus_is_leader(c) && o->room.excused_ms != 0 ? FLAG_EXCUSED : 0};

    hf_store_u64(m.room.data_bytes, c->room.data_bytes);
    hf_store_u64(m.room.users_index, c->room.users_index);
    hf_store_u64(m.commit.term, c->raft.current_term);
    hf_store_u64(m.commit.commit_index, c->commit_index);
    hf_consensus_send_note(c, o->id, HF_MSG_ROOM, hf_slice(&m, hf_consensus_is_leader(c) ? sizeof m : sizeof m.room));
}

void hf_consensus_send_room(struct hf_consensus *c, uint64_t to)
{
    const struct hf_other *o = hf_consensus_other(c, to);

    if (o && ((c->disk | o->disk) & HF_DISK_LOW))
        send_room(c, o);
}

void hf_consensus_on_room(struct hf_consensus *c, uint64_t from, struct hf_slice payload)
{
    struct hf_reader in = hf_reader(payload);
    const struct room_message *m = (const void *)hf_reader_take(&in, sizeof *m);
    const struct room_commit *commit = (const void *)hf_reader_take(&in, sizeof *commit);
    struct hf_other *o = hf_consensus_other(c, from);

    if (!m || !o)
        return;
    o->room.data_bytes = hf_load_u64(m->data_bytes);
    if (from != hf_consensus_leader(c))
        return;
    c->room.excused_until_ms = m->flags & FLAG_EXCUSED ? hf_consensus_now(c) + EXCUSE_VALID_MS : 0;
    if (m->flags & FLAG_EXCUSED)
        c->room.needed_index = hf_load_u64(m->users_index);
    if (commit)
        hf_consensus_note_told(c, hf_load_u64(commit->term), hf_load_u64(commit->commit_index));
}

void hf_consensus_note_told(struct hf_consensus *c, uint64_t term, uint64_t index)
{
    if (term != c->raft.current_term || index <= hf_consensus_told_index(c))
        return;
    c->room.told_term = term;
    c->room.told_index = index;
}

uint64_t hf_consensus_told_index(const struct hf_consensus *c)
{
    return c->room.told_term == c->raft.current_term ? c->room.told_index : 0;
}

bool hf_consensus_has_low_member(const struct hf_consensus *c)
{
    for (const struct hf_other *o = c->others; o < c->others + c->n_others; o++)
        if ((o->disk & HF_DISK_LOW) && hf_consensus_now(c) - o->wall_heard_ms <= REPORT_VALID_MS)
            return true;
    return false;
}

void hf_consensus_announce_users(struct hf_consensus *c, uint64_t index)
{
    if (c->room.users_index == index)
        return;
    c->room.users_index = index;
    for (const struct hf_other *o = c->others; o < c->others + c->n_others; o++)
        if (o->room.excused_ms != 0 && hf_consensus_is_leader(c))
            send_room(c, o);
}

bool hf_consensus_lacks_users(const struct hf_consensus *c, uint64_t applied_index)
{
    return applied_index < c->room.needed_index;
}

uint64_t hf_consensus_excused_ms(const struct hf_consensus *c, uint64_t id)
{
    for (const struct hf_other *o = c->others; o < c->others + c->n_others; o++)
        if (o->id == id && o->room.excused_ms != 0)
            return hf_consensus_now(c) - o->room.excused_ms + 1;
    return 0;
}

bool hf_consensus_is_excused(const struct hf_consensus *c)
{
    return is_low_for_long(c) && !hf_consensus_is_leader(c) && hf_consensus_now(c) < c->room.excused_until_ms;
}

/* ---- the leader's decisions --------------------------------------------------------------------------- */

void hf_consensus_let_catch_up(struct hf_consensus *c)
{
    for (struct hf_other *o = c->others; o < c->others + c->n_others; o++)
        o->room.catch_up_index = c->commit_index;
}

/* If the cluster's own data has filled the disk, only the entries that delete it can make room (R932). A member whose
 * disk is critical receives them only if they are few. */
static bool should_catch_up(const struct hf_consensus *c, struct hf_other *o)
{
    raft_index match = 0;

    if (!hf_consensus_is_leader(c) || raft_match_index(&c->raft, o->id, &match) != 0)
        return false;
    if (o->room.data_bytes > c->room.data_bytes + c->room.slack_bytes)
        o->room.catch_up_index = c->commit_index;
    if (match >= o->room.catch_up_index)
        return false;
    return !(o->disk & HF_DISK_CRITICAL) || (match + 1 >= hf_journal_first_index(c->journal) &&
                                             hf_journal_bytes_after(c->journal, match) <= c->room.slack_bytes);
}

static void review_member(struct hf_consensus *c, struct hf_other *o)
{
    bool is_low = o->disk & HF_DISK_LOW, is_excused = is_low && is_dispensable(c, o, 0, ANY_STEP);
    bool was_withheld = o->room.is_withheld;

    if (!is_low)
        o->room.data_bytes = 0;
    /* A copy that has begun continues, because the member has accepted its size. */
    o->room.is_withheld = is_excused && !should_catch_up(c, o) && !o->needs_copy;
    if (was_withheld && !o->room.is_withheld)
        hf_consensus_send_held(c);
    if (is_excused == (o->room.excused_ms != 0))
        return;
    o->room.excused_ms = is_excused ? hf_consensus_now(c) : 0;
    if (!hf_consensus_is_leader(c))
        return;
    if (is_excused)
        HF_LOG_WARN("consensus", "a member stops following until it has disk space", "member=%" PRIu64, o->id);
    else
        HF_LOG_INFO("consensus", "a member follows again", "member=%" PRIu64 " reason=\"%s\"", o->id,
                    is_low ? "the majority needs it" : "it has disk space");
    send_room(c, o);
}

static void hand_over(struct hf_consensus *c)
{
    const struct hf_other *best = NULL;

    if (!is_low_for_long(c) || !hf_consensus_is_leader(c) || c->is_transferring ||
        hf_consensus_now(c) < c->room.handover_ms || !has_majority(c, 0, ANY_STEP))
        return;
    for (const struct hf_other *o = c->others; o < c->others + c->n_others; o++)
        if (!(o->disk & HF_DISK_LOW) && o->level != 0 && is_working(c, o) &&
            (!best || hf_consensus_successor_rank(c, o) < hf_consensus_successor_rank(c, best)))
            best = o;
    if (!best)
        return;
    c->room.handover_ms = hf_consensus_now(c) + HANDOVER_RETRY_MS;
    HF_LOG_WARN("consensus", "transferring leadership because disk space is low", "to=%" PRIu64, best->id);
    hf_consensus_transfer(c, best->id, 2ull * c->config.election_timeout_ms, NULL, NULL);
}

void hf_consensus_review_disks(struct hf_consensus *c)
{
    if (!c->is_raft_open || !hf_consensus_can_step(c))
        return;
    if (!hf_consensus_is_leader(c))
        c->room.handover_ms = 0;
    for (struct hf_other *o = c->others; o < c->others + c->n_others; o++)
        review_member(c, o);
    hand_over(c);
}

void hf_consensus_set_disk(struct hf_consensus *c, uint8_t flags, uint64_t data_bytes, uint64_t slack_bytes)
{
    c->room.data_bytes = data_bytes;
    c->room.slack_bytes = slack_bytes;
    if (c->disk == flags)
        return;
    if (!(c->disk & HF_DISK_LOW))
        c->room.low_ms = hf_consensus_now(c);
    c->disk = flags;
    hf_consensus_send_status(c); /* immediately: a disk can fill up within one interval */
}
