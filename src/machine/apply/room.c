/* room.c: computes the size limit of the apply queue. See room.h. */
#include "apply/room.h"

#define QUEUE_SHARE     16u          /* of the memory, for the entries themselves ... */
#define SHARE_BYTES_MIN (4u << 20)   /* ... unless that is very little */
#define QUEUE_BYTES_MIN (256u << 10) /* so that the thread does not wait for the loop */
#define SAMPLE_BYTES    (128u << 10) /* of entries: a single command says little */
#define GROWTH_AT_FIRST 16u

void room_init(struct room *r, uint64_t memory_max, uint64_t queue_bytes_max)
{
    uint64_t share = memory_max / QUEUE_SHARE > SHARE_BYTES_MIN ? memory_max / QUEUE_SHARE : SHARE_BYTES_MIN;

    *r = (struct room){.memory_max = memory_max,
                       .queue_bytes_max = queue_bytes_max < share ? queue_bytes_max : share,
                       .growth = GROWTH_AT_FIRST};
}

void room_note_applied(struct room *r, uint64_t entry_bytes, uint64_t changed_bytes)
{
    uint64_t seen;

    r->entry_bytes += entry_bytes;
    r->changed_bytes += changed_bytes;
    if (r->entry_bytes < SAMPLE_BYTES)
        return;
    seen = r->changed_bytes / r->entry_bytes + 1;
    r->most = seen > r->most ? seen : r->most;
    r->growth = seen > r->growth ? seen : r->growth;
    r->entry_bytes = r->changed_bytes = 0;
}

/* Late in a generation entries may change only what is changed already, and take no memory. Behind the freezing the
 * same entries copy all of it. So the estimate falls only here, to the most that a whole generation has seen. */
void room_note_frozen(struct room *r)
{
    if (r->most != 0)
        r->growth = r->most;
    r->most = 0;
}

uint64_t room_for_queue(const struct room *r, uint64_t held_bytes)
{
    uint64_t bytes = held_bytes < r->memory_max ? (r->memory_max - held_bytes) / r->growth : 0;

    if (bytes < QUEUE_BYTES_MIN)
        bytes = QUEUE_BYTES_MIN;
    return bytes < r->queue_bytes_max ? bytes : r->queue_bytes_max;
}
