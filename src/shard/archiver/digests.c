/* digests.c: the digests of the state after the most recent entries. Every member keeps them, because any of them may
 * write the next log object. Older entries, and those applied before a restart, are archived without a digest. */
#include "archiver/internal.h"

#include "base/mem.h"

#define RING_INDEXES (1u << 17) /* 2 MiB */

void archiver_digests_add(struct digests *d, uint64_t index, const uint8_t digest[16])
{
    if (!d->ring)
        d->ring = hf_malloc(RING_INDEXES * sizeof *d->ring);
    if (index != d->next)
        d->first = index;
    else if (index - d->first == RING_INDEXES)
        d->first++;
    d->next = index + 1;
    memcpy(d->ring[index % RING_INDEXES], digest, sizeof *d->ring);
}

const uint8_t *archiver_digests_find(const struct digests *d, uint64_t index)
{
    return index >= d->first && index < d->next ? d->ring[index % RING_INDEXES] : NULL;
}

void archiver_digests_clear(struct digests *d)
{
    hf_free(d->ring);
    *d = (struct digests){0};
}
