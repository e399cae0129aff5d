/* current.h: which entry and command the state thread is applying. Unless noted, loop thread only. */
#ifndef HF_APPLY_CURRENT_H
#define HF_APPLY_CURRENT_H

#include "apply/apply.h"
#include "entry/attempt.h"

/* Returns the entry, which is valid until the next event, or NULL. *command is as in a position (attempt.h). */
const struct hf_log_entry *hf_state_current(struct hf_state *st, uint32_t *command, uint64_t *elapsed_ms);
/* Makes the state thread maintain `attempt` for the entries up to last_index. Call before the loop runs. The record
 * must outlive the state. */
void hf_state_record_attempt(struct hf_state *st, volatile struct hf_attempt *attempt, uint64_t last_index);

/* ---- for the state thread ---- */

struct hf_current {
    _Atomic(const struct hf_log_entry *) entry;
    _Atomic uint64_t began_ns;
    _Atomic uint32_t command;
    volatile struct hf_attempt *attempt; /* NULL after last_index, because a store to it can wait for the disk */
    uint64_t last_index;
};

void current_begin(struct hf_state *st, const struct hf_log_entry *e);
void current_end(struct hf_state *st, const struct hf_log_entry *e, int err);

/* c may be NULL. */
static inline void current_set_command(struct hf_current *c, const struct hf_log_entry *e, uint32_t command)
{
    if (!c)
        return;
    atomic_store_explicit(&c->command, command, memory_order_relaxed);
    if (c->attempt)
        c->attempt->position = e->index << 16 | command;
}

#endif
