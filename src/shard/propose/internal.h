/* internal.h: the proposer's state, private to this folder.
 *
 *   propose.c   batches, from a planned command to its reply
 *   time.c      the cluster's clock on this node, using the arithmetic of clock.c
 *   expiry.c    ticks for keys that are due
 *   gather.c    how long a batch stays open */
#ifndef HF_PROPOSE_INTERNAL_H
#define HF_PROPOSE_INTERNAL_H

#include "base/list.h"
#include "propose/clock.h"
#include "propose/gather.h"
#include "propose/propose.h"

struct hf_proposer {
    struct hf_env *env;
    struct hf_proposer_config config;
    struct hf_consensus *consensus;
    struct hf_state *state;
    struct hf_prng prng;

    bool leads, is_stalled, is_closed;
    bool is_pausing; /* members cannot write their state fast enough; the open batch keeps collecting */
    uint64_t term;

    struct batch *open;
    struct hf_list queued, pending, applying, spare;
    uint32_t n_spare, n_window;
    struct hf_gather gather;
    uint64_t queued_bytes;

    /* The cluster's clock, kept on every node. The first leader after all nodes were down needs the last time in the
     * log, so it cannot read the clock until it has the whole log (is_clock_open). */
    struct hf_clock clock;
    uint64_t clock_term; /* of the leader from which the clock was taken */
    uint64_t log_term;   /* of the latest committed entry; initially this node's term */
    bool is_clock_open;
    int64_t wall_offset_ms; /* the wall clock minus this clock, according to the log */
    struct hf_timer wall_timer;
    struct hf_propose_req wall_tick;
    bool is_wall_tick_pending;
    int64_t log_time_ms; /* of the committed entries */

    int64_t due_ms;
    struct hf_propose_req tick;
    bool is_tick_pending;

    struct hf_task flush_task, due_task;
    struct hf_timer unknown_timer, retry_timer, due_timer, pause_timer, gather_timer;

    struct hf_counter *entries_total, *commands_total, *unknown_total, *ticks_total, *pauses_total;
    struct hf_histogram *commands_per_entry, *commit_us;
    struct hf_gauge *queue_gauge;
};

/* time.c */
void hf_propose_time_init(struct hf_proposer *p, int64_t log_time_ms);
/* This node has become the leader of a new term, or has ceased to be the leader. */
void hf_propose_time_on_role(struct hf_proposer *p);
/* An entry of this term is committed. header is NULL if it has none; is_own means that it was proposed here. */
void hf_propose_time_on_commit(struct hf_proposer *p, uint64_t term, const struct hf_entry_header *header, bool is_own);
/* Returns the time for an entry, and writes a new offset to it if the wall clocks were set. Needs is_clock_open. */
int64_t hf_propose_stamp(struct hf_proposer *p, struct hf_entry_writer *writer);

/* expiry.c */
void hf_propose_expiry_init(struct hf_proposer *p);

#endif
