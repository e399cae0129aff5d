/* open.c: see open.h. */
#include "base/open.h"

#include "base/diskwait.h"
#include "base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <time.h>

#define AGAIN_MS         10
#define TRIES_A_LOG_LINE 6000u /* a minute */

static thread_local bool may_wait;

void hf_open_may_wait(bool on)
{
    may_wait = on;
}

int hf_open(const char *path, int flags, int mode)
{
    const struct timespec pause = {.tv_nsec = AGAIN_MS * 1000000L};
    uint32_t tries = 0;
    int fd;

    hf_diskwait_check("open");
    while ((fd = open(path, flags, mode)) < 0) {
        if (errno == EINTR)
            continue;
        if (!may_wait || (errno != EMFILE && errno != ENFILE))
            return fd;
        if (tries++ % TRIES_A_LOG_LINE == 0)
            HF_LOG_WARN("fs", "waiting to open a file: out of file descriptors", "path=%s whose=%s", path,
                        errno == EMFILE ? "this process" : "this machine");
        nanosleep(&pause, NULL);
    }
    if (tries != 0)
        HF_LOG_INFO("fs", "the file that waited for a descriptor is open", "path=%s tries=%u", path, tries);
    return fd;
}
