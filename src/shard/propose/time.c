/* time.c: the cluster's clock on this node (clock.h): following the leader's, taking it over after an election,
 * stamping entries, and logging the offset of the wall clocks. */
#include "base/assert.h"
#include "base/log.h"
#include "propose/internal.h"

#include <inttypes.h>
#include <stdckdint.h>

/* How often a leader that has nothing to write looks whether the wall clocks were set. */
#define WALL_LOOK_MS 100u
/* An implausible downtime within this is an ordinary difference between clocks. */
#define SKEW_MS 1000

static uint64_t boot_us(struct hf_proposer *p)
{
    return p->env->boot_ns(p->env) / 1000;
}

static int64_t leader_clock_ms(struct hf_proposer *p)
{
    HF_ASSERT(p->is_clock_open && p->clock.is_known);
    return hf_clock_now(&p->clock, boot_us(p));
}

/* By how much the log's idea of the wall clock is wrong, if by enough to correct it. */
static int64_t wall_error_ms(struct hf_proposer *p, int64_t now_ms)
{
    int64_t wall_ms, error_ms;

    if (ckd_add(&wall_ms, now_ms, p->wall_offset_ms))
        return 0;
    error_ms = hf_consensus_wall_ahead_ms(p->consensus, wall_ms);
    return error_ms > HF_CLOCK_TOLERANCE_MS || error_ms < -HF_CLOCK_TOLERANCE_MS ? error_ms : 0;
}

/* Nobody who is here has counted: the wall clocks must say how long all nodes were down. */
static void count_from_wall(struct hf_proposer *p, uint64_t now_us)
{
    int64_t last_ms = p->log_time_ms, ahead_ms, passed_ms;

    if (last_ms == 0) { /* an empty log begins now */
        hf_clock_set(&p->clock, p->env->wall_ms(p->env) + hf_consensus_clock_offset_ms(p->consensus), now_us);
        return;
    }
    ahead_ms = hf_consensus_wall_ahead_ms(p->consensus, last_ms + p->wall_offset_ms);
    passed_ms = hf_clock_passed_ms(ahead_ms);
    hf_clock_set(&p->clock, last_ms + passed_ms, now_us);
    if (passed_ms == ahead_ms || (ahead_ms >= -SKEW_MS && ahead_ms <= SKEW_MS))
        HF_LOG_INFO("propose", "log time resumes from the last entry and the wall clocks", "passed_ms=%" PRId64,
                    passed_ms);
    else
        HF_LOG_WARN("propose",
                    "the wall clocks do not say how long the cluster was down: log time resumes where it stopped, so "
                    "expiry is delayed by the downtime; check the nodes' time services",
                    "ahead_of_log_ms=%" PRId64, ahead_ms);
}

/* This node leads, and has the log that it leads with. */
static void open_clock(struct hf_proposer *p)
{
    uint64_t now_us = boot_us(p);

    p->is_clock_open = true;
    if (p->clock.is_known)
        hf_clock_raise(&p->clock, p->log_time_ms, now_us);
    else
        count_from_wall(p, now_us);
    p->clock_term = p->term; /* from here on this leader's clock is the cluster's */
    hf_consensus_tell_clock(p->consensus);
    p->env->timer_start(p->env, &p->wall_timer, WALL_LOOK_MS);
    p->env->post(p->env, &p->flush_task);
    p->env->post(p->env, &p->due_task);
}

int64_t hf_propose_clock_ms(struct hf_proposer *p)
{
    if (p->leads && p->is_clock_open)
        return leader_clock_ms(p);
    return hf_state_time_ms(p->state);
}

int64_t hf_propose_cluster_clock(struct hf_proposer *p, uint64_t *term)
{
    *term = p->clock_term;
    return p->clock.is_known ? hf_clock_now(&p->clock, boot_us(p)) : 0;
}

/* The clock of the latest leader is the cluster's, also when an earlier one had counted further: what was given a
 * duration since then goes by it. */
void hf_propose_on_cluster_clock(struct hf_proposer *p, int64_t clock_ms, uint64_t term, bool is_leader)
{
    uint64_t now_us = boot_us(p);

    /* This node knew of a later leader, whose clock may be another one: what the log has was given durations by that.
     */
    if ((p->leads && p->is_clock_open) || (!p->clock.is_known && term < p->log_term))
        return;
    if (!p->clock.is_known || term > p->clock_term) {
        hf_clock_set(&p->clock, clock_ms, now_us);
        p->clock_term = term;
    } else if (term == p->clock_term && is_leader) {
        hf_clock_hear(&p->clock, clock_ms, now_us);
    }
    hf_clock_raise(&p->clock, p->log_time_ms, now_us);
}

/* The last stamp that is in the log as far as this node knows. */
static void note_stamp(struct hf_proposer *p, int64_t stamp_ms)
{
    uint64_t now_us = boot_us(p);

    if (stamp_ms <= p->log_time_ms)
        return;
    p->log_time_ms = stamp_ms;
    hf_clock_raise(&p->clock, stamp_ms, now_us);
}

/* A wall clock that is set while nothing is written must be in the log too: that is all that will be known of the time
 * if all nodes stop now. */
static void on_wall_timer(struct hf_timer *timer)
{
    struct hf_proposer *p = timer->data;

    if (!p->leads)
        return;
    p->env->timer_start(p->env, &p->wall_timer, WALL_LOOK_MS);
    if (!p->is_wall_tick_pending && wall_error_ms(p, leader_clock_ms(p)) != 0)
        p->is_wall_tick_pending = hf_propose_tick(p, &p->wall_tick) == 0;
}

static void on_wall_tick(struct hf_propose_req *req, enum hf_fate fate, struct hf_slice reply)
{
    struct hf_proposer *p = req->data;

    (void)fate;
    (void)reply;
    p->is_wall_tick_pending = false;
}

int64_t hf_propose_stamp(struct hf_proposer *p, struct hf_entry_writer *writer)
{
    int64_t stamp_ms = leader_clock_ms(p), error_ms = wall_error_ms(p, stamp_ms);

    if (error_ms != 0) {
        HF_LOG_INFO("propose", "the wall clocks have changed: adjusting the offset for absolute times",
                    "by_ms=%" PRId64 " offset_ms=%" PRId64, error_ms, p->wall_offset_ms + error_ms);
        p->wall_offset_ms += error_ms;
        hf_entry_set_offset(writer, p->wall_offset_ms);
    }
    return stamp_ms;
}

void hf_propose_time_on_commit(struct hf_proposer *p, uint64_t term, const struct hf_entry_header *header, bool is_own)
{
    p->log_term = term;
    if (header)
        note_stamp(p, header->stamp_ms);
    if (header && header->has_offset && !is_own) /* ours are known, and later ones may be under way */
        p->wall_offset_ms = header->offset_ms;
    if (p->leads && !p->is_clock_open && term == p->term)
        open_clock(p);
}

void hf_propose_on_swap(struct hf_proposer *p, int64_t log_time_ms)
{
    note_stamp(p, log_time_ms);
    (void)hf_state_wall_offset(p->state, &p->wall_offset_ms);
}

void hf_propose_time_on_role(struct hf_proposer *p)
{
    p->is_clock_open = false;
    p->env->timer_stop(p->env, &p->wall_timer);
    /* With what is in the log and not known here the clock waits for the first entry of our own term. */
    if (p->leads && (p->clock.is_known || hf_consensus_last_index(p->consensus) <= hf_state_queued_index(p->state)))
        open_clock(p);
}

void hf_propose_time_init(struct hf_proposer *p, int64_t log_time_ms)
{
    p->log_time_ms = log_time_ms;
    p->log_term = hf_consensus_term(p->consensus);
    (void)hf_state_wall_offset(p->state, &p->wall_offset_ms);
    p->wall_tick = (struct hf_propose_req){.data = p, .cb = on_wall_tick};
    p->wall_timer = (struct hf_timer){.data = p, .cb = on_wall_timer, .is_lax = true};
}
