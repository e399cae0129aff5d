/* notices.c: a fixed table with one row for each kind, so that a frequent kind cannot displace a rare one. */
#include "base/notices.h"
#include "base/assert.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define KINDS_MAX 12u

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct hf_notice table[KINDS_MAX][HF_NOTICES_OF_KIND_MAX];

static struct hf_notice *find_place(const struct hf_notice *notice)
{
    struct hf_notice *oldest;
    unsigned kind = 0;

    while (table[kind][0].advice != NULL && strcmp(table[kind][0].advice, notice->advice) != 0) {
        kind++;
        HF_ASSERT(kind < KINDS_MAX);
    }
    oldest = table[kind];
    for (struct hf_notice *n = table[kind]; n < table[kind] + HF_NOTICES_OF_KIND_MAX; n++) {
        if (n->advice == NULL || (n->realm == notice->realm && strcmp(n->subject, notice->subject) == 0))
            return n;
        if (n->last_ms < oldest->last_ms)
            oldest = n;
    }
    return oldest;
}

void hf_notice(const char *advice, uint64_t realm, const char *format, ...)
{
    struct hf_notice notice = {.advice = advice, .realm = realm};
    struct timespec now;
    va_list args;

    clock_gettime(CLOCK_REALTIME, &now);
    notice.last_ms = (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
    va_start(args, format);
    vsnprintf(notice.subject, sizeof notice.subject, format, args);
    va_end(args);
    pthread_mutex_lock(&lock);
    *find_place(&notice) = notice;
    pthread_mutex_unlock(&lock);
}

void hf_notices_visit(hf_notice_cb *cb, void *data)
{
    for (unsigned i = 0; i < KINDS_MAX * HF_NOTICES_OF_KIND_MAX; i++) {
        struct hf_notice copy; /* cb may wait for the disk, and the loop thread takes the lock */

        pthread_mutex_lock(&lock);
        copy = table[i / HF_NOTICES_OF_KIND_MAX][i % HF_NOTICES_OF_KIND_MAX];
        pthread_mutex_unlock(&lock);
        if (copy.advice != NULL)
            cb(data, &copy);
    }
}
