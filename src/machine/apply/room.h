/* room.h: limits the bytes of entries queued for the state thread. Every queued entry is applied, even if memory is
 * full by then. A command of 100 bytes may change a row of that size, or a leaf of a large collection forty times as
 * large, so the limit is derived from the memory that recent entries used. Further entries stay in the journal. */
#ifndef HF_APPLY_ROOM_H
#define HF_APPLY_ROOM_H

#include <stdint.h>

struct room {
    uint64_t memory_max, queue_bytes_max;
    uint64_t growth;                     /* expected bytes of memory per byte of entry; at least 1 */
    uint64_t most;                       /* the highest such ratio since the last freeze; 0 = not yet computed */
    uint64_t entry_bytes, changed_bytes; /* accumulated since the last computation */
};

/* memory_max: the memory for rows. queue_bytes_max: an absolute upper limit. */
void room_init(struct room *r, uint64_t memory_max, uint64_t queue_bytes_max);
/* Records that entry_bytes of entries were applied and added changed_bytes to the changes in memory. */
void room_note_applied(struct room *r, uint64_t entry_bytes, uint64_t changed_bytes);
void room_note_frozen(struct room *r);
/* Returns the limit, given that held_bytes of the memory cannot be freed. */
uint64_t room_for_queue(const struct room *r, uint64_t held_bytes);

#endif
