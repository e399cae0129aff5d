/* room.h: how many bytes of entries may wait for the state's thread. All that waits is applied, also when memory is
 * full by then. And a command of a hundred bytes may change a row of that size, or a leaf of a large collection with
 * forty times as much. So the limit follows from what the last entries have taken. The others stay in the journal. */
#ifndef HF_APPLY_ROOM_H
#define HF_APPLY_ROOM_H

#include <stdint.h>

struct room {
    uint64_t memory_max, queue_bytes_max;
    uint64_t growth;                     /* bytes of memory that a byte of an entry is expected to take; at least 1 */
    uint64_t most;                       /* that it has taken since the last freezing; 0 = not reckoned yet */
    uint64_t entry_bytes, changed_bytes; /* since that was reckoned */
};

/* memory_max: for rows. queue_bytes_max: a limit that holds in any case. */
void room_init(struct room *r, uint64_t memory_max, uint64_t queue_bytes_max);
/* Entries of so many bytes were applied, and the changes in memory have grown by so many. */
void room_note_applied(struct room *r, uint64_t entry_bytes, uint64_t changed_bytes);
void room_note_frozen(struct room *r);
/* Return the limit while held_bytes of the memory cannot be freed. */
uint64_t room_for_queue(const struct room *r, uint64_t held_bytes);

#endif
