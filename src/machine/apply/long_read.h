/* long_read.h: reads that take long. Included by internal.h. */
#ifndef HF_APPLY_LONG_READ_H
#define HF_APPLY_LONG_READ_H

#include "base/env.h"
#include "base/turns.h"
#include "command/command.h"
#include "store/pause.h"

#include <stdatomic.h>

struct hf_state;
struct hf_state_read;

struct long_reads {
    /* Whoever has the turn may use the state's store, and what else is the executor's: it, or the one of long reads. */
    struct hf_turns turns;
    bool is_inside;  /* a read of the latter will go on in this store, and ... */
    bool must_leave; /* ... is not to */

    /* the state's thread */
    bool has_turn; /* kept for the next job */
    uint64_t turn_ns;
    _Atomic unsigned n_jobs; /* submitted to it, and not begun; the loop counts up */

    /* the loop's */
    struct hf_executor *executor;
    struct hf_job job;
    struct hf_state_read *first, *last; /* those found to be long, and not answered yet */
    struct hf_state_read *running;
    atomic_bool is_closing;
};

HF_MUST_CHECK int long_reads_open(struct hf_state *st);
/* Ends the one that runs. Those that are not in the queue of the state's thread fail. */
void long_reads_close(struct hf_state *st);
void long_reads_free(struct hf_state *st);
/* On the state's thread, around each job. */
void long_reads_take_turn(struct hf_state *st);
void long_reads_give_turn(struct hf_state *st);
/* On the state's thread: runs a read, or finds that it takes long. */
void long_reads_try(struct hf_state *st, struct hf_state_read *req, uint64_t now_ms);
/* On the state's thread: the store is about to go. Returns when no read is in it. */
void long_reads_leave(struct hf_state *st);
/* On the loop: a read has come back from the state's thread. */
void long_reads_deliver(struct hf_state *st, struct hf_state_read *req, bool is_done);

#endif
