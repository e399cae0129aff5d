/* warm.c: see warm.h. Each read first requests its page without blocking. On a miss, the kernel is advised to fetch the
 * surrounding piece of the file too. SQLite always gets the same bytes as from a plain read. */
#include "disk/warm.h"
#include "disk/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <sys/uio.h>

#define READ_BYTES_MAX 8192u /* longer reads are of whole files, which the kernel reads ahead itself */
/* A piece is not requested again for this long: it is still being read, or the page cache has no room for it. */
#define AGAIN_S     10u
#define N_MARKS     65536u
#define FILE_STRIDE 20011u /* keeps the marks of different files apart */

static _Atomic uint64_t file_bytes_max;
/* For each piece, the second from which it may be requested again. A collision only suppresses some read-ahead. */
static _Atomic uint32_t marks[N_MARKS];

static thread_local struct {
    uint64_t n_misses;
    bool never_waits, has_refused;
} thread;

static void ask_for_piece(int fd, off_t at)
{
    uint64_t piece = (uint64_t)at / WARM_PIECE_BYTES;
    uint32_t now_s = (uint32_t)(disk_now_us() / 1000000);
    _Atomic uint32_t *mark;
    struct stat st;

    if (fstat(fd, &st) != 0 || (uint64_t)st.st_size > atomic_load_explicit(&file_bytes_max, memory_order_relaxed))
        return;
    mark = &marks[((uint64_t)st.st_ino * FILE_STRIDE + piece) % N_MARKS];
    if (now_s < atomic_load_explicit(mark, memory_order_relaxed))
        return;
    atomic_store_explicit(mark, now_s + AGAIN_S, memory_order_relaxed);
    (void)posix_fadvise(fd, (off_t)(piece * WARM_PIECE_BYTES), WARM_PIECE_BYTES, POSIX_FADV_WILLNEED);
}

enum warm_read warm_read(int fd, void *bytes, size_t n, off_t at)
{
    struct iovec all = {bytes, n};
    ssize_t rc;

    if (n > READ_BYTES_MAX || atomic_load_explicit(&file_bytes_max, memory_order_relaxed) == 0)
        return WARM_NOT_READ;
    rc = preadv2(fd, &all, 1, at, RWF_NOWAIT);
    /* A short read does not imply the end of the file: Linux 5.9 and 5.10 even return 0 for an uncached page. */
    if (rc == (ssize_t)n)
        return WARM_READ;
    if (rc < 0 && errno != EAGAIN) /* some file systems do not support RWF_NOWAIT */
        return WARM_NOT_READ;
    thread.n_misses++;
    /* Only a thread that waits requests pieces, so the disk limits their rate. Hundreds of requests at once would delay
     * the journal's next sync. */
    if (!thread.never_waits) {
        ask_for_piece(fd, at);
        return WARM_NOT_READ;
    }
    (void)posix_fadvise(fd, at, (off_t)n, POSIX_FADV_WILLNEED); /* older kernels have not started the read */
    thread.has_refused = true;
    return WARM_REFUSED;
}

uint64_t warm_count_misses(void)
{
    return thread.n_misses;
}

void warm_never_wait(void)
{
    thread.never_waits = true;
    thread.has_refused = false;
}

bool warm_wait_again(void)
{
    thread.never_waits = false;
    return thread.has_refused;
}

void hf_store_set_warm_bytes(uint64_t bytes)
{
    atomic_store(&file_bytes_max, bytes);
}
