/* long_read.h: long-running reads. Included by internal.h. */
#ifndef HF_APPLY_LONG_READ_H
#define HF_APPLY_LONG_READ_H

#include "base/env.h"
#include "base/shares.h"
#include "base/turns.h"
#include "base/worker.h"
#include "command/command.h"
#include "store/pause.h"

#include <stdatomic.h>

struct hf_state;
struct hf_state_read;

/* Each reader may hold an unfinished reply and the heap of a script, so there are as few as fairness allows. */
#define LONG_READERS 2u

/* A thread for long reads. */
struct long_reader {
    struct hf_job job;
    struct hf_state *st;
    struct hf_state_read *req; /* NULL = it is idle */
    atomic_bool is_wanted;     /* for the read of another account, if this one takes long */
    /* Its thread only; boot clock. */
    uint64_t began_ns; /* of the job, plus the time that it has waited since */
    uint64_t taken_ns; /* when it last took the store */
    uint64_t slice_ns;
};

struct long_reads {
    /* The thread that has the turn (state or reader) may use the store and the other data of the state thread. */
    struct hf_turns turns;
    unsigned n_inside;      /* paused long reads that will resume in this store */
    atomic_bool must_leave; /* they must abort instead */

    /* State thread only. */
    bool has_turn; /* kept for the next job */
    uint64_t turn_ns;
    _Atomic unsigned n_jobs; /* jobs submitted to it and not yet started; incremented by the loop */
    struct hf_tally slow_ns; /* of each account's slow reads, since its queue was last short */

    /* Loop thread only. */
    struct long_reader readers[LONG_READERS];
    struct hf_executor *executor; /* of the first reader */
    struct hf_worker worker;      /* of the second, which only a shared node needs */
    struct hf_fair_queue queue;   /* long reads that wait or run */
    struct hf_table lanes;        /* unanswered ones, by their lane */
    uint64_t n_started;
    atomic_bool is_closing, is_shared;
};

/* long_queue.c */
HF_MUST_CHECK int long_reads_open(struct hf_state *st);
/* Aborts the running read. Reads that are not in the queue of the state thread fail. */
void long_reads_close(struct hf_state *st);
void long_reads_free(struct hf_state *st);
/* On the loop: handles a read that has returned from the state thread. */
void long_reads_deliver(struct hf_state *st, struct hf_state_read *req, bool is_done);

/* long_read.c */
/* Called on the state thread before and after each job. */
void long_reads_take_turn(struct hf_state *st);
void long_reads_give_turn(struct hf_state *st);
/* On the state thread: runs a read of a job that was submitted at queued_ns, or classifies it as long. */
void long_reads_try(struct hf_state *st, struct hf_state_read *req, uint64_t queued_ns, uint64_t now_ms);
/* On the loop, while no other thread uses the store. Returns false if the read was aborted, without any effect. */
bool long_reads_try_briefly(struct hf_state *st, struct hf_state_read *req);
/* Runs a read without pauses, and returns its steps, including those of its reply, up to the limit. Returns UINT64_MAX
 * if it has no reply. A trial counts in no statistics. */
enum read_mode { READ_INLINE, READ_TRIAL, READ_BRIEF_TRIAL };
uint64_t long_reads_run_within(struct hf_state *st, struct hf_state_read *req, uint64_t limit_steps,
                               enum read_mode mode);
/* On the state thread, before the store is closed: waits until no read is using it. */
void long_reads_leave(struct hf_state *st);
/* The job of a reader. The phase of its read stays HF_READ_LONG if it has given way to another. */
void long_reads_run(struct hf_job *job);

#endif
