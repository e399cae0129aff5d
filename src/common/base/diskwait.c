/* diskwait.c: see diskwait.h. */
#include "base/diskwait.h"

#include "base/assert.h"

#include <execinfo.h>
#include <unistd.h>

#define FRAMES_MAX 32

static thread_local bool is_forbidden_here;
static thread_local unsigned n_allowed; /* of the reasons given and not taken back */

void hf_diskwait_forbid(bool is_forbidden)
{
    is_forbidden_here = is_forbidden;
}

void hf_diskwait_begin(const char *why)
{
    HF_ASSERT(*why != '\0');
    n_allowed++;
}

void hf_diskwait_end(void)
{
    HF_ASSERT(n_allowed > 0);
    n_allowed--;
}

void hf_diskwait_reached(const char *call)
{
    void *frames[FRAMES_MAX];

    if (!is_forbidden_here || n_allowed > 0)
        return;
    backtrace_symbols_fd(frames, backtrace(frames, FRAMES_MAX), STDERR_FILENO);
    hf_fatal("the loop thread waits for a disk: %s", call);
}
