/* compare.c: see compare.h.
 *
 * Twice a second a node asks all members for the sum of their trails (trail.h) over the indexes that it has applied
 * since the last comparison. Each reply also gives the range that the member covers, and the next range is chosen from
 * that, so a lagging member delays no other (R67).
 *
 * Only witnesses vote: voters whose state is not damaged, outvoted or an unconfirmed copy (R69). A node is outvoted
 * when the witnesses that agree on another sum are a majority of all voters (R68). It is confirmed when such a
 * majority, or every voter, has the same sum as the node.
 *
 * A difference without a verdict is a dispute. The question is repeated for one round, so that a slow member can still
 * decide it. Later rounds ask about a single index that all members have, because a restarted member lacks the disputed
 * range. If that gives no verdict either, the node is undecided. The empty file DIR/disputed exists during a
 * dispute, because a node that restarts may receive a copy before it has compared anything.
 *
 * Time is counted in ticks, so that members get their usual time to reply after this process was paused. */
#include "integrity/compare.h"

#include "base/mem.h"
#include "base/names.h"
#include "base/saved.h"
#include "datadir/identity.h"
#include "integrity/compare_wire.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define TICK_MS       500u
#define ROUND_TICKS   6u  /* a question without a verdict is repeated so often */
#define DISPUTE_TICKS 10u /* from a difference to the alarm */
#define SILENCE_TICKS 6u  /* a member that is silent for so long is not considered in the choice of a range */

/* ORIGIN is asked until the first confirmation of a state that was opened or installed. It is about the earliest common
 * index, so it confirms the state even if a member has gone wrong since. */
enum round_kind { ORIGIN, RECENT, ROUNDS };

struct round {
    struct hf_range range;
    uint64_t own_sum, begun_tick;
};

struct member {
    uint64_t id;
    bool is_voter;
    bool differs;                   /* in the last comparison with it that had no verdict */
    uint64_t heard_tick;            /* 0 = never */
    struct hf_digest_answer latest; /* to any question */
    bool has_sum[ROUNDS], is_witness[ROUNDS];
    uint64_t sum[ROUNDS];
};

struct hf_compare {
    struct hf_env *env;
    struct hf_integrity *integrity;
    struct hf_compare_events events;
    struct hf_timer timer;
    uint64_t tick;

    struct member others[HF_COMPARE_MEMBERS_MAX];
    uint32_t n_others, n_voters;
    bool is_voter;

    struct hf_trail trail;
    struct hf_saved unconfirmed; /* 1 while the state is a copy that no comparison has confirmed (R69) */
    bool is_outvoted;
    uint64_t confirmed_index; /* 0 = none since the state was opened or installed */
    uint64_t witness_index;   /* a copy was first confirmed there, and may have been wrong before */
    uint64_t settled_index;   /* ranges begin after it */
    uint64_t hurried_index;   /* of hf_compare_ask_now, whose repetition must not displace the regular rounds */
    struct round rounds[ROUNDS];
    struct dispute {
        struct hf_range range; /* none: there is no dispute */
        uint64_t begun_tick;
        bool has_converged; /* a member that differed agrees at a later index */
    } dispute;
    struct hf_saved disputed; /* 1 from the start of a dispute, possibly in an earlier process, until its end */
    bool is_keeping;          /* the disputed database was replaced, and is not set aside yet */

    struct hf_buf message;
    struct hf_gauge *confirmed_gauge;
};

static uint64_t lower(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t higher(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* ---- members ------------------------------------------------------------------------------------------ */

/* n_others if it is no member. */
static uint32_t position_of(const struct hf_compare *c, uint64_t id)
{
    uint32_t i = 0;

    while (i < c->n_others && c->others[i].id != id)
        i++;
    return i;
}

static void update_members(struct hf_compare *c)
{
    struct hf_compare_member now[HF_COMPARE_MEMBERS_MAX];
    struct member others[HF_COMPARE_MEMBERS_MAX];
    uint32_t n = c->events.members(c->events.data, now), n_others = 0;

    c->n_voters = 0;
    c->is_voter = false;
    for (uint32_t i = 0; i < n; i++) {
        uint32_t known = position_of(c, now[i].id);

        c->n_voters += now[i].is_voter;
        if (now[i].is_self) {
            c->is_voter = now[i].is_voter;
            continue;
        }
        others[n_others] = known < c->n_others ? c->others[known] : (struct member){.id = now[i].id};
        others[n_others++].is_voter = now[i].is_voter;
    }
    for (c->n_others = 0; c->n_others < n_others; c->n_others++)
        c->others[c->n_others] = others[c->n_others];
}

/* An undecided node may be the one that is right, and damage to a journal does not affect what has been applied. */
static bool is_sound(enum hf_fault_kind fault)
{
    return !hf_fault_spoils_state(fault);
}

static bool is_self_sound(const struct hf_compare *c)
{
    return !c->is_outvoted && !hf_integrity_is_state_bad(c->integrity);
}

static bool is_self_witness(const struct hf_compare *c)
{
    return c->is_voter && !c->unconfirmed.value;
}

static bool has_answered(const struct member *m, enum round_kind kind)
{
    return m->has_sum[kind] && is_sound(m->latest.fault);
}

static bool is_available(const struct hf_compare *c, const struct member *m)
{
    return m->is_voter && m->latest.offer.to != 0 && is_sound(m->latest.fault) &&
           c->tick - m->heard_tick < SILENCE_TICKS;
}

static uint32_t majority(const struct hf_compare *c)
{
    return c->n_voters / 2 + 1;
}

/* ---- verdicts ----------------------------------------------------------------------------------------- */

/* Of the other voters. */
static uint32_t count_with_sum(const struct hf_compare *c, enum round_kind kind, uint64_t sum, bool needs_witness)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < c->n_others; i++) {
        const struct member *m = &c->others[i];

        n += m->is_voter && has_answered(m, kind) && m->sum[kind] == sum && (m->is_witness[kind] || !needs_witness);
    }
    return n;
}

static bool is_confirmed(const struct hf_compare *c, enum round_kind kind)
{
    const struct round *r = &c->rounds[kind];

    return r->range.to != 0 && c->n_voters != 0 &&
           (count_with_sum(c, kind, r->own_sum, true) + is_self_witness(c) >= majority(c) ||
            count_with_sum(c, kind, r->own_sum, false) + c->is_voter == c->n_voters);
}

/* The number of witnesses in a majority with another sum, or 0. */
static uint32_t count_against(const struct hf_compare *c, enum round_kind kind)
{
    for (uint32_t i = 0; i < c->n_others; i++) {
        const struct member *m = &c->others[i];
        uint32_t n = count_with_sum(c, kind, m->sum[kind], true);

        if (m->sum[kind] != c->rounds[kind].own_sum && n >= majority(c))
            return n;
    }
    return 0;
}

static uint64_t first_suspect(const struct hf_compare *c, struct hf_range differing)
{
    return lower(c->confirmed_index + 1, differing.from);
}

static void set_confirmed(struct hf_compare *c, uint64_t index)
{
    c->confirmed_index = index;
    hf_gauge_set(c->confirmed_gauge, (int64_t)index);
}

static void judge(struct hf_compare *c, enum round_kind kind)
{
    struct hf_range range = c->rounds[kind].range;
    uint32_t against = count_against(c, kind);
    char why[HF_FAULT_TEXT_BYTES];

    if (!is_self_sound(c))
        return;
    if (against != 0) {
        snprintf(why, sizeof why,
                 "%" PRIu32 " of %" PRIu32 " voters agree on another state at or before index %" PRIu64, against,
                 c->n_voters, range.to);
        c->is_outvoted = true;
        hf_integrity_report(c->integrity, HF_FAULT_OUTVOTED,
                            first_suspect(c, c->dispute.range.to != 0 ? c->dispute.range : range), why);
    } else if (is_confirmed(c, kind)) {
        set_confirmed(c, higher(c->confirmed_index, range.to));
        if (c->unconfirmed.value)
            c->witness_index = range.from;
        hf_saved_set(&c->unconfirmed, 0);
    }
}

/* ---- disputes ----------------------------------------------------------------------------------------- */

static void report_undecided(struct hf_compare *c)
{
    struct hf_buf why = {0};
    uint32_t n = 0;

    for (uint32_t i = 0; i < c->n_others; i++)
        if (c->others[i].differs)
            hf_buf_printf(&why, "%s node %s", n++ ? " and" : "the state differs from that of",
                          HF_NODE_LABEL(c->others[i].id));
    hf_buf_printf(&why, "%s at or before index %" PRIu64 ", and no majority of the voters agrees",
                  n ? "" : "the state differed temporarily from that of another member", c->dispute.range.to);
    hf_buf_put_u8(&why, 0);
    hf_integrity_report(c->integrity, HF_FAULT_UNDECIDED, c->dispute.range.from, (const char *)why.data);
    hf_buf_free(&why);
}

static void end_dispute(struct hf_compare *c)
{
    c->dispute = (struct dispute){0};
    for (uint32_t i = 0; i < c->n_others; i++)
        c->others[i].differs = false;
    hf_saved_set(&c->disputed, c->is_keeping);
    if (hf_integrity_fault(c->integrity)->kind == HF_FAULT_UNDECIDED)
        hf_integrity_clear(c->integrity);
}

/* Returns whether any member differs. */
static bool note_differences(struct hf_compare *c)
{
    bool any = false;

    for (uint32_t i = 0; i < c->n_others; i++) {
        struct member *m = &c->others[i];

        if (!is_sound(m->latest.fault)) {
            m->differs = false;
        } else if (m->has_sum[RECENT]) {
            bool differs = m->sum[RECENT] != c->rounds[RECENT].own_sum;

            c->dispute.has_converged |= m->differs && !differs;
            m->differs = differs;
        }
        any |= m->differs;
    }
    return any;
}

/* Evaluates the answers to the RECENT question so far. Returns whether it is settled. */
static bool review(struct hf_compare *c)
{
    struct hf_range range = c->rounds[RECENT].range;
    bool any_differs = note_differences(c), was_disputed = c->dispute.range.to != 0;

    if (is_confirmed(c, RECENT) || (was_disputed && !any_differs)) {
        if (c->dispute.has_converged && !any_differs)
            report_undecided(c); /* one of the members was wrong for a while, which remains as the last fault */
        c->settled_index = higher(c->settled_index, higher(range.to, c->dispute.range.to));
        end_dispute(c);
        return true;
    }
    if (any_differs && !was_disputed) {
        c->dispute = (struct dispute){.range = {first_suspect(c, range), range.to}, .begun_tick = c->tick};
        hf_saved_set(&c->disputed, 1);
    }
    if (any_differs && c->tick - c->dispute.begun_tick >= DISPUTE_TICKS) {
        report_undecided(c);
        hf_integrity_set_action(c->integrity,
                                "nothing is replaced without a majority. Start the voters that are down. If that does "
                                "not decide it, choose the node whose data you "
                                "trust and run 'holdfast member demote NODE' for each other voter, unreachable ones "
                                "first; when they are repaired, run 'holdfast member promote NODE' for each");
    }
    return false;
}

/* ---- questions ---------------------------------------------------------------------------------------- */

static int by_end_descending(const void *a, const void *b)
{
    const struct hf_range *x = a, *y = b;

    if (x->to != y->to)
        return x->to < y->to ? 1 : -1;
    return (x->from > y->from) - (x->from < y->from);
}

/* The indexes that this node has in common with up to n_wanted voters that have reached index_min, those that are
 * furthest first. *n_found is how many voters that is. */
static struct hf_range common_range(const struct hf_compare *c, uint32_t n_wanted, uint64_t index_min,
                                    uint32_t *n_found)
{
    struct hf_range offers[HF_COMPARE_MEMBERS_MAX] = {0}, common = hf_trail_offer(&c->trail);
    uint32_t n = 0;

    for (uint32_t i = 0; i < c->n_others; i++)
        if (is_available(c, &c->others[i]) && c->others[i].latest.offer.to >= index_min)
            offers[n++] = c->others[i].latest.offer;
    qsort(offers, n, sizeof offers[0], by_end_descending);
    *n_found = 0;
    for (uint32_t i = 0; i < n && *n_found < n_wanted; i++) {
        struct hf_range both = {higher(common.from, offers[i].from), lower(common.to, offers[i].to)};

        if (both.from <= both.to) {
            common = both;
            ++*n_found;
        }
    }
    return common;
}

static struct hf_range choose_recent(const struct hf_compare *c)
{
    bool is_disputed = c->dispute.range.to != 0;
    uint32_t n_wanted = is_disputed ? c->n_others : majority(c) - is_self_witness(c), n_found;
    struct hf_range range = common_range(c, n_wanted, c->dispute.range.to, &n_found);

    if (n_found == 0 && n_wanted != 0 && c->n_voters > c->is_voter) /* this node may lag beyond their trails */
        range.from = range.to = range.to / HF_TRAIL_MARK_EVERY * HF_TRAIL_MARK_EVERY;
    range.from = is_disputed ? range.to : lower(higher(range.from, c->settled_index + 1), range.to);
    return range.to >= c->dispute.range.to ? range : (struct hf_range){0};
}

static struct hf_range choose_origin(const struct hf_compare *c)
{
    uint32_t n_found;
    uint64_t index = c->confirmed_index == 0 ? common_range(c, c->n_others, 0, &n_found).from : 0;

    return (struct hf_range){index, index};
}

static bool is_same(struct hf_range a, struct hf_range b)
{
    return a.from == b.from && a.to == b.to;
}

static void begin_round(struct hf_compare *c, enum round_kind kind, struct hf_range range)
{
    struct round *r = &c->rounds[kind];

    *r = (struct round){.begun_tick = c->tick};
    if (hf_trail_sum(&c->trail, range, &r->own_sum))
        r->range = range;
    for (uint32_t i = 0; i < c->n_others; i++)
        c->others[i].has_sum[kind] = false;
}

static void ask(struct hf_compare *c, enum round_kind kind)
{
    c->message.len = 0;
    hf_digest_question_put(&c->message, c->rounds[kind].range);
    for (uint32_t i = 0; i < c->n_others; i++)
        c->events.send(c->events.data, c->others[i].id, HF_MSG_DIGEST_QUESTION, hf_buf_slice(&c->message));
}

/* A majority that includes a copy may agree without confirming anything (R69). If another voter lacks the start of the
 * range, every later round would end the same way. That start is skipped, since this node cannot be outvoted on it. */
static void skip_undecidable(struct hf_compare *c)
{
    const struct round *r = &c->rounds[RECENT];

    if (c->dispute.range.to != 0 || count_with_sum(c, RECENT, r->own_sum, false) + c->is_voter < majority(c))
        return;
    for (uint32_t i = 0; i < c->n_others; i++) {
        const struct member *m = &c->others[i];

        if (is_available(c, m) && m->latest.offer.from > r->range.from)
            c->settled_index = higher(c->settled_index, lower(m->latest.offer.from - 1, r->range.to));
    }
}

static void advance(struct hf_compare *c)
{
    const struct round *recent = &c->rounds[RECENT];
    struct hf_range origin = choose_origin(c);

    if (!is_same(origin, c->rounds[ORIGIN].range))
        begin_round(c, ORIGIN, origin);
    if (review(c) || recent->range.to == 0 || c->tick - recent->begun_tick >= ROUND_TICKS) {
        skip_undecidable(c);
        begin_round(c, RECENT, choose_recent(c));
    }
}

static void on_tick(struct hf_timer *timer)
{
    struct hf_compare *c = timer->data;

    c->env->timer_start(c->env, timer, TICK_MS);
    c->tick++;
    judge(c, RECENT); /* a sole voter needs no answer */
    update_members(c);
    if (is_self_sound(c))
        advance(c);
    if (c->rounds[ORIGIN].range.to != 0)
        ask(c, ORIGIN);
    ask(c, RECENT); /* also without a range, for the rest of the answer */
}

/* ---- messages ----------------------------------------------------------------------------------------- */

static void answer(struct hf_compare *c, uint64_t member, struct hf_range range)
{
    const struct hf_fault *fault = hf_integrity_fault(c->integrity);
    struct hf_digest_answer a = {.asked = range,
                                 .offer = hf_trail_offer(&c->trail),
                                 .suspect = {fault->from_index, fault->to_index},
                                 .is_witness = !c->unconfirmed.value && range.from >= c->witness_index,
                                 .fault = fault->kind};

    a.has_sum = hf_trail_sum(&c->trail, range, &a.sum);
    c->message.len = 0;
    hf_digest_answer_put(&c->message, &a);
    c->events.send(c->events.data, member, HF_MSG_DIGEST_ANSWER, hf_buf_slice(&c->message));
}

static void take_answer(struct hf_compare *c, struct member *m, const struct hf_digest_answer *a)
{
    m->latest = *a;
    m->heard_tick = c->tick;
    for (enum round_kind kind = ORIGIN; kind < ROUNDS; kind++) {
        if (a->asked.to == 0 || !is_same(a->asked, c->rounds[kind].range))
            continue;
        m->has_sum[kind] = a->has_sum;
        m->is_witness[kind] = a->is_witness;
        m->sum[kind] = a->sum;
        judge(c, kind);
    }
}

void hf_compare_on_message(struct hf_compare *c, uint64_t member, uint8_t type, struct hf_slice payload)
{
    uint32_t position = position_of(c, member);
    struct hf_digest_answer a;
    struct hf_range range;

    if (type == HF_MSG_DIGEST_QUESTION && hf_digest_question_read(payload, &range))
        answer(c, member, range);
    else if (type == HF_MSG_DIGEST_ANSWER && position < c->n_others && hf_digest_answer_read(payload, &a))
        take_answer(c, &c->others[position], &a);
}

/* ---- the state ---------------------------------------------------------------------------------------- */

void hf_compare_on_digest(struct hf_compare *c, uint64_t index, const uint8_t digest[16])
{
    hf_trail_add(&c->trail, index, digest);
}

/* An install has created the file DIR/unconfirmed itself, so that no crash loses it. */
void hf_compare_on_swap(struct hf_compare *c, uint64_t index, const uint8_t digest[16])
{
    /* This node has computed the same state itself, as after a compaction. */
    if (!c->is_outvoted && hf_trail_has(&c->trail, index, digest)) {
        if (index != c->trail.last)
            hf_trail_add(&c->trail, index, digest);
        hf_saved_overwrite(&c->unconfirmed, c->unconfirmed.value);
        return;
    }
    hf_trail_clear(&c->trail);
    hf_trail_add(&c->trail, index, digest);
    hf_saved_overwrite(&c->unconfirmed, index != 0);
    c->is_outvoted = false;
    c->settled_index = 0;
    set_confirmed(c, 0);
    begin_round(c, ORIGIN, (struct hf_range){0});
    begin_round(c, RECENT, (struct hf_range){0});
    end_dispute(c);
}

bool hf_compare_check_dispute(struct hf_compare *c)
{
    if (is_self_sound(c) && c->dispute.range.to == 0)
        review(c); /* the answers since the last tick */
    return c->disputed.value;
}

void hf_compare_ask_now(struct hf_compare *c)
{
    if (!is_self_sound(c) || c->trail.last == c->hurried_index || hf_compare_check_dispute(c))
        return;
    c->hurried_index = c->trail.last;
    update_members(c);
    begin_round(c, RECENT, (struct hf_range){c->trail.last, c->trail.last});
    ask(c, RECENT);
}

bool hf_compare_is_saving(const struct hf_compare *c)
{
    return hf_saved_is_writing(&c->disputed);
}

void hf_compare_begin_keeping(struct hf_compare *c)
{
    c->is_keeping = true;
    if (!is_self_sound(c))
        return;
    if (c->dispute.range.to != 0)
        report_undecided(c);
    else
        hf_integrity_report(c->integrity, HF_FAULT_UNDECIDED, 1,
                            "the state differed from that of another member before the restart, and was replaced");
    end_dispute(c);
}

void hf_compare_end_keeping(struct hf_compare *c)
{
    c->is_keeping = false;
    hf_saved_set(&c->disputed, c->dispute.range.to != 0);
}

/* ---- life --------------------------------------------------------------------------------------------- */

static int write_flag(struct hf_fs *fs, const char *dir, const char *path, int64_t is_set)
{
    int rc = is_set ? hf_flag_create(fs, dir, path) : fs->unlink(fs, path);

    return rc == HF_E_NOENT ? 0 : rc;
}

static void open_flag(struct hf_compare *c, struct hf_saved *flag, const char *dir, const char *name)
{
    struct hf_fs *fs = c->env->fs;
    struct hf_file *file;

    hf_saved_open(flag, c->env, dir, name, write_flag);
    flag->value = fs->open(fs, flag->path, HF_FS_READ, &file) == 0;
    if (flag->value)
        fs->close(fs, file);
}

struct hf_compare *hf_compare_open(struct hf_env *env, const char *dir, struct hf_integrity *integrity,
                                   const struct hf_compare_events *events, struct hf_stats *stats)
{
    struct hf_compare *c = hf_calloc(1, sizeof *c);

    c->env = env;
    c->integrity = integrity;
    c->events = *events;
    c->confirmed_gauge = hf_stats_gauge(stats, "integrity_confirmed_index", NULL,
                                        "Highest index at which a majority of the voters has this node's digest");
    open_flag(c, &c->unconfirmed, dir, HF_UNCONFIRMED_NAME);
    open_flag(c, &c->disputed, dir, HF_DISPUTED_NAME);
    c->timer = (struct hf_timer){.data = c, .cb = on_tick, .is_lax = true};
    env->timer_start(env, &c->timer, TICK_MS);
    return c;
}

void hf_compare_close(struct hf_compare *c)
{
    if (!c)
        return;
    c->env->timer_stop(c->env, &c->timer);
    hf_saved_close(&c->unconfirmed);
    hf_saved_close(&c->disputed);
    hf_trail_clear(&c->trail);
    hf_buf_free(&c->message);
    hf_free(c);
}

bool hf_compare_is_confirmed(const struct hf_compare *c)
{
    return c->confirmed_index != 0 && !c->unconfirmed.value;
}

bool hf_compare_is_deciding(const struct hf_compare *c)
{
    return c->dispute.range.to != 0 && c->tick - c->dispute.begun_tick < DISPUTE_TICKS;
}

enum hf_fault_kind hf_compare_fault_of(const struct hf_compare *c, uint64_t member)
{
    uint32_t position = position_of(c, member);

    return position < c->n_others ? c->others[position].latest.fault : HF_FAULT_NONE;
}

void hf_compare_put_info(const struct hf_compare *c, struct hf_buf *out)
{
    hf_buf_printf(out, "integrity_confirmed_index:%" PRIu64 "\r\n", c->confirmed_index);
    for (uint32_t i = 0; i < c->n_others; i++) {
        const struct member *m = &c->others[i];

        hf_buf_printf(out,
                      "integrity_member%" PRIu64 ":status=%s,suspect_from_index=%" PRIu64 ",suspect_to_index=%" PRIu64
                      "\r\n",
                      m->id, m->heard_tick != 0 ? hf_fault_name(m->latest.fault) : "unknown", m->latest.suspect.from,
                      m->latest.suspect.to);
    }
}
