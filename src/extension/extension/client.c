/* client.c: see client.h. */
#include "extension/client.h"

#include "reach/reach.h"

#include <holdfast/errors.h>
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

void client_lock(void)
{
    pthread_mutex_lock(&client_mutex);
}

void client_unlock(void)
{
    pthread_mutex_unlock(&client_mutex);
}
