/* crashpoint.c: kills or stops the process at a named point, for tests. See crashpoint.h. */
#include "base/crashpoint.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define HOLD_POLL_MS 5

/* Whether the variable names this point, and it is reached as often as that says. */
static bool is_time(const char *variable, const char *name, atomic_ulong *times)
{
    const char *at = getenv(variable);
    size_t n = strlen(name);
    unsigned long wanted = 1;

    if (at == NULL || strncmp(at, name, n) != 0 || (at[n] != '\0' && at[n] != ':'))
        return false;
    if (at[n] == ':')
        wanted = strtoul(at + n + 1, NULL, 10);
    return atomic_fetch_add(times, 1) + 1 == wanted;
}

static void hold(const char *name)
{
    const char *dir = getenv("HOLDFAST_HOLD_DIR");
    char path[PATH_MAX];
    pid_t pid;
    int fd;

    if (dir == NULL)
        return;
    snprintf(path, sizeof path, "%s/%s", dir, name);
    fd = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (fd < 0)
        return;
    pid = getpid();
    if (write(fd, &pid, sizeof pid) == sizeof pid)
        while (access(path, F_OK) == 0)
            (void)poll(NULL, 0, HOLD_POLL_MS);
    close(fd);
}

void hf_crash_point_reached(const char *name)
{
    /* One number for the whole process: only one point is ever named, and nothing of a node depends on it. */
    static atomic_ulong crash_times, pause_times;

    hold(name);
    if (is_time("HOLDFAST_PAUSE_AT", name, &pause_times))
        kill(getpid(), SIGSTOP);
    if (!is_time("HOLDFAST_CRASH_AT", name, &crash_times))
        return;
    kill(getpid(), SIGKILL);
    /* Delivered before kill returns when no other thread can take it; else wait for it. */
    for (;;)
        pause();
}
