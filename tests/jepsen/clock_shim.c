/* clock_shim.c: an LD_PRELOAD library that skews a node's wall clock. The file HOLDFAST_CLOCK_FILE contains the offset
 * in nanoseconds (8 bytes), which the harness changes while the node runs. Monotonic clocks are not affected, because
 * they cannot be set on a real machine either. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *offset;

__attribute__((constructor)) static void map_offset(void)
{
    const char *path = getenv("HOLDFAST_CLOCK_FILE");
    int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    void *at;

    if (fd < 0)
        return;
    at = mmap(NULL, sizeof *offset, PROT_READ, MAP_SHARED, fd, 0);
    close(fd);
    if (at != MAP_FAILED)
        offset = at;
}

static int64_t off_by(void)
{
    return offset ? __atomic_load_n(offset, __ATOMIC_RELAXED) : 0;
}

static void shift(int64_t seconds, int64_t ns, int64_t *s, int64_t *n)
{
    int64_t all = seconds * 1000000000 + ns + off_by();

    *s = all / 1000000000;
    *n = all % 1000000000;
}

int clock_gettime(clockid_t clock, struct timespec *out)
{
    /* The next one in line is the C library's, which does not enter the kernel. */
    static int (*next)(clockid_t, struct timespec *);
    int rc;

    if (!next)
        *(void **)&next = dlsym(RTLD_NEXT, "clock_gettime");
    rc = next ? next(clock, out) : (int)syscall(SYS_clock_gettime, clock, out);
    if (rc == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        int64_t s, n;

        shift(out->tv_sec, out->tv_nsec, &s, &n);
        out->tv_sec = s;
        out->tv_nsec = n;
    }
    return rc;
}

int gettimeofday(struct timeval *out, void *zone)
{
    struct timespec now;

    (void)zone;
    if (clock_gettime(CLOCK_REALTIME, &now) != 0)
        return -1;
    out->tv_sec = now.tv_sec;
    out->tv_usec = now.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *out)
{
    struct timespec now;

    if (clock_gettime(CLOCK_REALTIME, &now) != 0)
        return -1;
    if (out)
        *out = now.tv_sec;
    return now.tv_sec;
}
