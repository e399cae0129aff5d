/* floors.h: keeps the numbers that clients receive apart from those of another history: one that a restore, a recovery
 * or reverted disks have discarded (HF_LEVEL_HISTORIES).
 *
 * Lock tokens and offsets must be higher. They continue at the Unix time in microseconds, and count up by one from
 * there. No history issues a million of them per second, so a later time exceeds them all, even those of a history
 * about which the state knows nothing.
 *
 * Versions and the ids of leases and sessions are revisions, and a running log cannot skip indexes. They need only
 * differ, so the positions in each entry begin at a number that is drawn from the time. */
#ifndef HF_COMMAND_FLOORS_H
#define HF_COMMAND_FLOORS_H

#include "command/command.h"

/* A leader puts at most this many commands into an entry, which leaves room for the first position. */
#define HF_FLOORS_COMMANDS_MAX 32768u

struct hf_floor_time {
    int64_t now_us;
    int64_t age_us; /* of the state; negative if a clock is wrong */
};

/* The number at which to continue after `own`, the highest in the state. If that is ahead of the clock, the other
 * history may be further ahead, and `margin` is added. */
int64_t hf_floor_after(int64_t own, struct hf_floor_time time, int64_t margin);

/* Raises the tokens, also above those of a log that has reached `index`, and moves the positions of later entries.
 * Returns false and does nothing if `cause` is that of the last call with a cause other than 0. */
bool hf_floors_raise(struct hf_apply_ctx *cx, uint64_t cause, uint64_t index, struct hf_floor_time time);
/* The position of the first command in an entry. */
uint32_t hf_floors_first_position(struct hf_store *s);
/* The number of times that they were raised. Timers from before the last time are held. */
uint32_t hf_floors_histories(struct hf_store *s);
/* The token of a lock that the current command grants. */
uint64_t hf_floors_token(struct hf_apply_ctx *cx);
/* After a command that has claimed its revision (hf_apply_give_revision). */
void hf_floors_count_token(struct hf_store *s);

#endif
