/* pace.c: see pace.h; docs/internals/decisions/0013 has the measurements. These syncs only spread the work. SQLite's
 * own sync at the end makes a commit durable. */
#include "disk/pace.h"
#include "disk/file.h"

#include "base/sync_steps.h"

#include <stddef.h>
#include <time.h>

/* Scattered writes, such as those of a checkpoint, take much longer, so a step also ends after this many seeks. The
 * limit does not apply in a hurry, because the disk writes large batches faster. */
#define STEP_JUMPS  128u
#define REST_MAX_US 50000u
#define PAGE_BYTES  4096

struct pace {
    _Atomic uint64_t *n_writes; /* NULL: writes are not paced */
    atomic_bool *is_in_hurry;   /* set: do not pause between syncs */
    atomic_bool *is_ending;
    size_t ending_bytes; /* written since *is_ending was seen set */
    off_t next;          /* offset after the last write */
    struct hf_sync_steps steps;
    unsigned n_jumps;
};

static thread_local struct pace pace;

static bool is_in_hurry(const struct pace *p)
{
    return atomic_load_explicit(p->is_in_hurry, memory_order_relaxed);
}

static bool is_step(struct pace *p, size_t weight)
{
    return hf_sync_steps_add(&p->steps, weight) || (p->n_jumps >= STEP_JUMPS << p->steps.doublings && !is_in_hurry(p));
}

/* Leaves half of the disk's time to others, such as journals that sync on the same disk. */
void pace_rest(uint64_t step_us)
{
    uint64_t us = step_us < REST_MAX_US ? step_us : REST_MAX_US;
    struct timespec t = {.tv_nsec = (long)us * 1000};

    if (!is_in_hurry(&pace))
        nanosleep(&t, NULL);
}

/* Returns false if the sync failed. Linux reports lost pages only once, so SQLite's own sync would succeed. */
static bool send_off(struct pace *p, pace_sync_fn *sync, void *file)
{
    uint64_t took_us = 0;

    if (!sync(file, &took_us))
        return false;
    hf_sync_steps_done(&p->steps, took_us / 1000);
    p->n_jumps = 0;
    pace_rest(took_us);
    return true;
}

/* Estimates how many bytes the disk writes for n bytes at this offset. When SQLite recomputes the checksums in the WAL,
 * it writes a few bytes into each of many consecutive pages. */
static size_t weigh(const struct pace *p, size_t n, off_t at)
{
    return n < PAGE_BYTES && at == p->next + PAGE_BYTES ? n + PAGE_BYTES : n;
}

bool pace_wrote(off_t at, size_t n, pace_sync_fn *sync, void *file)
{
    struct pace *p = &pace;
    size_t weight = weigh(p, n, at);

    if (p->n_writes == NULL)
        return true;
    atomic_fetch_add_explicit(p->n_writes, 1, memory_order_relaxed);
    p->n_jumps += at != p->next && weight == n;
    if (atomic_load_explicit(p->is_ending, memory_order_relaxed))
        p->ending_bytes += weight;
    p->next = at + (off_t)n;
    if (is_step(p, weight) && !send_off(p, sync, file))
        return false;
    return true;
}

bool pace_is_refusing(void)
{
    return pace.ending_bytes > PACE_ENDING_BYTES;
}

void pace_begin(_Atomic uint64_t *n_writes, atomic_bool *is_in_hurry, atomic_bool *is_ending)
{
    pace.n_writes = n_writes;
    pace.is_in_hurry = is_in_hurry;
    pace.is_ending = is_ending;
}

/* The count of unsynced bytes carries over, because a step of the writer may be shorter than a sync step. */
bool pace_end(void)
{
    bool has_refused = pace_is_refusing();

    pace.ending_bytes = 0;
    pace.n_writes = NULL;
    return has_refused;
}
