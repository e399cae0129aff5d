/* crashpoint.c: kills or stops the process at a named point, for tests. See crashpoint.h. */
#include "base/crashpoint.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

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

void hf_crash_point_reached(const char *name)
{
    /* One number for the whole process: only one point is ever named, and nothing of a node depends on it. */
    static atomic_ulong crash_times, pause_times;

    if (is_time("HOLDFAST_PAUSE_AT", name, &pause_times))
        kill(getpid(), SIGSTOP);
    if (!is_time("HOLDFAST_CRASH_AT", name, &crash_times))
        return;
    kill(getpid(), SIGKILL);
    /* Delivered before kill returns when no other thread can take it; else wait for it. */
    for (;;)
        pause();
}
