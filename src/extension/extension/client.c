/* client.c: see client.h. */
#include "extension/client.h"

#include "base/util.h"

#include <errno.h>
#include <holdfast/errors.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>

pthread_mutex_t client_mutex = PTHREAD_MUTEX_INITIALIZER;

void failure_set(struct failure *f, enum hf_wire_result result, const char *format, ...)
{
    struct failure next = {.result = result};
    va_list args;

    va_start(args, format);
    vsnprintf(next.why, sizeof next.why, format, args);
    va_end(args);
    for (char *p = next.why; *p; p++)
        if ((uint8_t)*p < ' ')
            *p = '?';
    *f = next;
}

enum hf_wire_result failure_classify(const char *error)
{
    static const struct {
        const char *code;
        enum hf_wire_result result;
    } codes[] = {
        {"SQLITE_BUSY", HF_WIRE_BUSY},
        {"SNAPSHOTGONE", HF_WIRE_LOST},
        {"LOCKLOST", HF_WIRE_LOST},
        {"TRANSACTION_TIMEOUT", HF_WIRE_LOST},
        {"TRANSACTION_ABORTED", HF_WIRE_LOST},
        {"SQLITE_ABORT", HF_WIRE_LOST},
        {"NOAUTH", HF_WIRE_DENIED},
        {"WRONGPASS", HF_WIRE_DENIED},
        {"NOPERM", HF_WIRE_DENIED},
        {"SQLITE_AUTH", HF_WIRE_DENIED},
        {"NODATABASE", HF_WIRE_NO_DATABASE},
        {"SQLITE_FULL", HF_WIRE_FULL},
        {HOLDFAST_NOSPACE, HF_WIRE_FULL},
        {"OOM", HF_WIRE_FULL},
    };

    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        if (holdfast_error_is(error, codes[i].code))
            return codes[i].result;
    return hf_reach_is_transient(error) ? HF_WIRE_UNAVAILABLE : HF_WIRE_REFUSED;
}

uint64_t client_now_us(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

bool client_wait(int fd, int events, uint64_t until_us, const struct hf_reach_interrupt *interrupt)
{
    for (;;) {
        uint64_t now_us = client_now_us(), left_us = until_us > now_us ? until_us - now_us : 0;
        uint64_t step_us = hf_min_u64(left_us, HF_REACH_INTERRUPT_MS * UINT64_C(1000));
        int n = ppoll(&(struct pollfd){.fd = fd, .events = (short)events}, 1,
                      &(struct timespec){.tv_nsec = (long)step_us * 1000}, NULL);

        if (n > 0 || (n == 0 ? step_us == left_us : errno != EINTR) || hf_reach_is_interrupted(interrupt))
            return n > 0;
    }
}

void client_lock(void)
{
    pthread_mutex_lock(&client_mutex);
}

void client_unlock(void)
{
    pthread_mutex_unlock(&client_mutex);
}
